//! Converts an ACL to its entry in a CreateAcls request.

use crate::metadata::Acl;
use crate::text;
use kafka_protocol::messages::create_acls_request::AclCreation;

/// The entry that creates `acl`.
pub fn acl_creation(acl: &Acl) -> AclCreation {
    AclCreation::default()
        .with_resource_type(acl.resource_type.code())
        .with_resource_name(text(&acl.resource_name))
        .with_resource_pattern_type(acl.pattern_type.code())
        .with_principal(text(&acl.principal))
        .with_host(text(&acl.host))
        .with_operation(acl.operation.code())
        .with_permission_type(acl.permission.code())
}
