//! Copies ACLs and client quotas.
//!
//! Invariants:
//! * rules are only added. A quota that exists here keeps its value;
//! * ACLs of the cluster resource are not copied: they name the source's brokers and operators, and could lock ours out.

use crate::client::{Destination, Error, Router, check};
use crate::metadata::{Operation, Permission};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, CreateAclsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The value of a filter's field that matches all.
const ANY: i8 = 1;
/// `ResourceType`: topic, group and transactional id.
const COPIED_RESOURCES: [i8; 3] = [2, 3, 5];
const RULES_PER_REQUEST: usize = 2000;

/// The fields are in this order so that rules that deny are created before those that allow.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AclRule {
    permission: i8,
    resource_type: i8,
    name: StrBytes,
    pattern_type: i8,
    principal: StrBytes,
    host: StrBytes,
    operation: i8,
}

impl AclRule {
    pub(super) fn is_copied(&self) -> bool {
        COPIED_RESOURCES.contains(&self.resource_type)
    }
}

impl fmt::Display for AclRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if Permission::from_code(self.permission) == Some(Permission::Deny) { "may not" } else { "may" };
        let operation = Operation::from_code(self.operation).map_or("use".into(), |one| format!("{one:?}"));
        write!(f, "{} {verb} {operation} {}", self.principal, self.name)
    }
}

/// The values of each entity, which is a list of types and names.
type Quotas = BTreeMap<BTreeMap<StrBytes, Option<StrBytes>>, BTreeMap<StrBytes, f64>>;

pub(super) async fn copy_acls(from: &Router, to: &Router) -> Result<(), Error> {
    let wanted = read_acls(from, "the source").await?;
    let present = read_acls(to, "this cluster").await?;
    let missing: Vec<AclCreation> =
        wanted.difference(&present).filter(|rule| rule.is_copied()).cloned().map(creation).collect();
    let mut result = Ok(());
    for rules in missing.chunks(RULES_PER_REQUEST) {
        let request = CreateAclsRequest::default().with_creations(rules.to_vec());
        for one in to.ask(Destination::Controller, |_| request).await?.results {
            result = result.and(check(one.error_code, one.error_message.as_deref(), "this cluster"));
        }
    }
    result
}

pub(super) async fn copy_quotas(from: &Router, to: &Router) -> Result<(), Error> {
    let present = read_quotas(to, "this cluster").await?;
    let mut missing = Vec::new();
    for (entity, mut values) in read_quotas(from, "the source").await? {
        values.retain(|key, _| present.get(&entity).is_none_or(|known| !known.contains_key(key)));
        if !values.is_empty() {
            let entity = entity
                .into_iter()
                .map(|(kind, name)| EntityData::default().with_entity_type(kind).with_entity_name(name));
            let operations = values.into_iter().map(|(key, value)| OpData::default().with_key(key).with_value(value));
            missing.push(EntryData::default().with_entity(entity.collect()).with_ops(operations.collect()));
        }
    }
    let mut result = Ok(());
    for entries in missing.chunks(RULES_PER_REQUEST) {
        let request = AlterClientQuotasRequest::default().with_entries(entries.to_vec());
        for one in to.ask(Destination::Controller, |_| request).await?.entries {
            result = result.and(check(one.error_code, one.error_message.as_deref(), "this cluster"));
        }
    }
    result
}

/// `cluster` names it in errors.
pub(super) async fn read_acls(router: &Router, cluster: &str) -> Result<BTreeSet<AclRule>, Error> {
    let request = DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY);
    let response = router.ask(Destination::AnyBroker, |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), cluster)?;
    let mut rules = BTreeSet::new();
    for resource in response.resources {
        rules.extend(resource.acls.into_iter().map(|acl| AclRule {
            permission: acl.permission_type,
            resource_type: resource.resource_type,
            name: resource.resource_name.clone(),
            pattern_type: resource.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
        }));
    }
    Ok(rules)
}

/// `cluster` names it in errors.
pub(super) async fn read_quotas(router: &Router, cluster: &str) -> Result<Quotas, Error> {
    let response = router.ask(Destination::AnyBroker, |_| DescribeClientQuotasRequest::default()).await?;
    check(response.error_code, response.error_message.as_deref(), cluster)?;
    let entries = response.entries.into_iter().flatten().map(|entry| {
        let entity = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
        (entity.collect(), entry.values.into_iter().map(|value| (value.key, value.value)).collect())
    });
    Ok(entries.collect())
}

fn creation(rule: AclRule) -> AclCreation {
    AclCreation::default()
        .with_permission_type(rule.permission)
        .with_resource_type(rule.resource_type)
        .with_resource_name(rule.name)
        .with_resource_pattern_type(rule.pattern_type)
        .with_principal(rule.principal)
        .with_host(rule.host)
        .with_operation(rule.operation)
}
