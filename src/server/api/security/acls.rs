//! DescribeAcls (key 29), versions 1–3; CreateAcls (key 30), versions 1–3; DeleteAcls (key 31), versions 1–3 (KIP-140, KIP-290).
//!
//! As in Kafka, a broker without an authorizer returns SECURITY_DISABLED for each ACL or filter. A request that itself calls a type,
//! operation or permission unknown closes the connection, also as in Kafka. Once a change is acknowledged, it applies to every request.
//!
//! Source: `AclApis`, `AclControlManager`, `DescribeAclsRequest`, `CreateAclsRequest`, `DeleteAclsRequest`.

use crate::api::errors::{ApiError, CLUSTER_AUTHORIZATION_FAILED, controller_error};
use crate::api::{Call, NodeContext, RequestError};
use crate::kraft::controller::{AclFilter, PatternFilter};
use crate::metadata::{Acl, AddressRange, METADATA_VERSION_ADDRESS_RANGES, PatternType, Permission, ResourceType};
use crate::security::{CLUSTER_NAME, Operation, Resource};
use crate::wire::ErrorCode;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use kafka_protocol::protocol::StrBytes;
use std::borrow::Cow;
use std::sync::Arc;

/// Kafka's `UNKNOWN` of every enumeration.
const UNKNOWN: i8 = 0;
/// In a filter: any value.
const ANY: i8 = 1;
/// In a filter: all patterns that match the resource name.
const MATCH: i8 = 2;

pub(crate) async fn describe(
    context: &NodeContext,
    call: &Call<'_>,
    request: DescribeAclsRequest,
) -> Result<DescribeAclsResponse, RequestError> {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_resource_name_filter(request.resource_name_filter)
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_principal_filter(request.principal_filter)
        .with_host_filter(request.host_filter)
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    check(&numbers(&filter))?;
    if let Err((code, text)) =
        permitted(context, call, Operation::Describe, "No Authorizer is configured on the broker")
    {
        return Ok(DescribeAclsResponse::default()
            .with_error_code(code.code())
            .with_error_message(Some(text_of(text))));
    }
    let image = context.image();
    // No ACL matches a filter with an invalid value.
    let filter = parse_filter(&filter).ok();
    let found: Vec<&Acl> = image
        .acls
        .iter()
        .map(|acl| &**acl)
        .filter(|acl| filter.as_ref().is_some_and(|filter| filter.matches(acl)))
        .collect();
    let pattern = |acl: &&Acl| (acl.resource_type, acl.pattern_type, acl.resource_name.clone());
    let resources = found.chunk_by(|one, next| pattern(one) == pattern(next)).map(described);
    Ok(DescribeAclsResponse::default().with_resources(resources.collect()))
}

/// All ACLs of one pattern.
fn described(acls: &[&Acl]) -> DescribeAclsResource {
    let first = acls.first().expect("a pattern has at least one ACL");
    let described = acls.iter().map(|acl| {
        AclDescription::default()
            .with_principal(text_of(acl.principal.clone()))
            .with_host(text_of(acl.host.clone()))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    });
    DescribeAclsResource::default()
        .with_resource_type(first.resource_type.code())
        .with_resource_name(text_of(first.resource_name.clone()))
        .with_pattern_type(first.pattern_type.code())
        .with_acls(described.collect())
}

pub(crate) async fn create(
    context: &NodeContext,
    call: &Call<'_>,
    request: CreateAclsRequest,
) -> Result<CreateAclsResponse, RequestError> {
    for acl in &request.creations {
        check(&[acl.resource_type, acl.resource_pattern_type, acl.operation, acl.permission_type])?;
    }
    let parsed: Vec<Result<Acl, ApiError<Cow<'static, str>>>> =
        match permitted(context, call, Operation::Alter, "No Authorizer is configured.") {
            Ok(()) => request
                .creations
                .iter()
                .map(|acl| parse(acl).map_err(invalid).and_then(|acl| check_host(acl, context)))
                .collect(),
            Err(refused) => vec![Err(refused); request.creations.len()],
        };
    let valid: Vec<Acl> = parsed.iter().flatten().cloned().collect();
    let created = if valid.is_empty() {
        Ok(())
    } else {
        async { context.controller()?.create_acls(&valid).await.map(drop) }.await
    };
    if created.is_ok() {
        valid.iter().for_each(|acl| call.log_change("created ACL", summary(acl)));
    }
    let created = created.map_err(|e| (controller_error(&e), Cow::from(e.to_string())));
    let results = parsed.into_iter().map(|parsed| match parsed.and_then(|_| created.clone()) {
        Ok(()) => AclCreationResult::default(),
        Err((code, text)) => {
            AclCreationResult::default().with_error_code(code.code()).with_error_message(Some(text_of(text)))
        }
    });
    Ok(CreateAclsResponse::default().with_results(results.collect()))
}

pub(crate) async fn delete(
    context: &NodeContext,
    call: &Call<'_>,
    request: DeleteAclsRequest,
) -> Result<DeleteAclsResponse, RequestError> {
    request.filters.iter().try_for_each(|filter| check(&numbers(filter)))?;
    let parsed: Vec<Result<AclFilter, ApiError<Cow<'static, str>>>> =
        match permitted(context, call, Operation::Alter, "No Authorizer is configured.") {
            Ok(()) => request.filters.iter().map(|filter| parse_filter(filter).map_err(invalid)).collect(),
            Err(refused) => vec![Err(refused); request.filters.len()],
        };
    let valid: Vec<AclFilter> = parsed.iter().flatten().cloned().collect();
    let deleted = if valid.is_empty() {
        Ok(Vec::new())
    } else {
        async { context.controller()?.delete_acls(&valid).await.map(|decided| decided.reply) }.await
    };
    deleted.iter().flatten().flatten().for_each(|acl| call.log_change("deleted ACL", summary(acl)));
    let deleted = deleted.map_err(|e| (controller_error(&e), Cow::from(e.to_string())));
    let mut deleted = deleted.map(Vec::into_iter);
    let results = parsed.into_iter().map(|parsed| {
        let matching = parsed.and_then(|_| match &mut deleted {
            Ok(deleted) => Ok(deleted.next().expect("there is one result for each valid filter")),
            Err(refused) => Err(refused.clone()),
        });
        match matching {
            Ok(acls) => DeleteAclsFilterResult::default()
                .with_error_message(None)
                .with_matching_acls(acls.iter().map(matching_acl).collect()),
            Err((code, text)) => {
                DeleteAclsFilterResult::default().with_error_code(code.code()).with_error_message(Some(text_of(text)))
            }
        }
    });
    Ok(DeleteAclsResponse::default().with_filter_results(results.collect()))
}

fn summary(acl: &Acl) -> String {
    let Acl { permission, principal, host, operation, pattern_type, resource_type, resource_name, .. } = acl;
    format!(
        "{permission:?} {principal} from {host} to {operation:?} {pattern_type:?} {resource_type:?} {resource_name}"
    )
}

fn matching_acl(acl: &Arc<Acl>) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(text_of(acl.resource_name.clone()))
        .with_pattern_type(acl.pattern_type.code())
        .with_principal(text_of(acl.principal.clone()))
        .with_host(text_of(acl.host.clone()))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}

/// Authorizes the client, and checks that the broker has an authorizer. `disabled` is Kafka's message if it has none.
fn permitted(
    context: &NodeContext,
    call: &Call<'_>,
    operation: Operation,
    disabled: &'static str,
) -> Result<(), ApiError<Cow<'static, str>>> {
    call.authorize(operation, Resource::Cluster).map_err(|code| (code, CLUSTER_AUTHORIZATION_FAILED.into()))?;
    if context.authorizer.is_on() { Ok(()) } else { Err((ErrorCode::SecurityDisabled, disabled.into())) }
}

fn check(numbers: &[i8]) -> Result<(), RequestError> {
    if numbers.contains(&UNKNOWN) { Err(RequestError::UnknownInAcl) } else { Ok(()) }
}

fn numbers(filter: &DeleteAclsFilter) -> [i8; 4] {
    [filter.resource_type_filter, filter.pattern_type_filter, filter.operation, filter.permission_type]
}

fn invalid(text: String) -> ApiError<Cow<'static, str>> {
    (ErrorCode::InvalidRequest, text.into())
}

fn text_of(text: impl Into<String>) -> StrBytes {
    StrBytes::from_string(text.into())
}

fn check_host(acl: Acl, context: &NodeContext) -> Result<Acl, ApiError<Cow<'static, str>>> {
    match acl.host.as_str() {
        "" => Err(invalid("Host pattern cannot be null or empty".into())),
        host if !host.contains('/') => Ok(acl),
        _ if context.image().metadata_version() < METADATA_VERSION_ADDRESS_RANGES => {
            let text = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
            Err((ErrorCode::UnsupportedVersion, text.into()))
        }
        host if AddressRange::parse(host).is_none() => {
            Err(invalid(format!("Invalid CIDR notation '{host:.100}': write it as 10.0.0.0/8 or 2001:db8::/32")))
        }
        _ => Ok(acl),
    }
}

/// Parses an ACL, or returns Kafka's error message.
fn parse(wanted: &AclCreation) -> Result<Acl, String> {
    let name = wanted.resource_name.to_string();
    let resource_type = ResourceType::from_code(wanted.resource_type);
    if resource_type == Some(ResourceType::Cluster) && name != CLUSTER_NAME {
        return Err(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
    }
    if name.is_empty() {
        return Err("Invalid empty resource name".into());
    }
    // Only filters may have these values.
    let other = |what: &str, code: i8| {
        let name = match code {
            ANY => "ANY",
            MATCH if what == "patternType" => "MATCH",
            _ => "UNKNOWN",
        };
        format!("Invalid {what} {name}")
    };
    let acl = Acl {
        resource_type: resource_type.ok_or_else(|| other("resourceType", wanted.resource_type))?,
        resource_name: name,
        pattern_type: PatternType::from_code(wanted.resource_pattern_type)
            .ok_or_else(|| other("patternType", wanted.resource_pattern_type))?,
        operation: Operation::from_code(wanted.operation).ok_or_else(|| other("operation", wanted.operation))?,
        permission: Permission::from_code(wanted.permission_type)
            .ok_or_else(|| other("permissionType", wanted.permission_type))?,
        principal: wanted.principal.to_string(),
        host: wanted.host.to_string(),
    };
    if !acl.principal.contains(':') {
        return Err(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal type from the principal \
             name)",
            acl.principal
        ));
    }
    if acl.host.is_empty() {
        return Err("Host pattern cannot be null or empty".into());
    }
    Ok(acl)
}

/// Parses a filter, or returns Kafka's error message for an unknown value.
fn parse_filter(filter: &DeleteAclsFilter) -> Result<AclFilter, String> {
    fn one<T>(code: i8, found: Option<T>, unknown: &str) -> Result<Option<T>, String> {
        if code == ANY { Ok(None) } else { found.map(Some).ok_or_else(|| unknown.into()) }
    }
    const PATTERN: &str = "Unknown patternFilter.";
    const ENTRY: &str = "Unknown entryFilter.";
    let text = |text: &Option<StrBytes>| text.as_ref().map(ToString::to_string);
    Ok(AclFilter {
        resource_type: one(filter.resource_type_filter, ResourceType::from_code(filter.resource_type_filter), PATTERN)?,
        resource_name: text(&filter.resource_name_filter),
        pattern: match filter.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Only(PatternType::from_code(code).ok_or(PATTERN)?),
        },
        operation: one(filter.operation, Operation::from_code(filter.operation), ENTRY)?,
        permission: one(filter.permission_type, Permission::from_code(filter.permission_type), ENTRY)?,
        principal: text(&filter.principal_filter),
        host: text(&filter.host_filter),
    })
}
