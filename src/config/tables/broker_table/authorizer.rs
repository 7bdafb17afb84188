//! The broker's settings of ACLs, sorted by name.
//!
//! Only `authorizer.class.name` is in Kafka's own table. The others belong to its `StandardAuthorizer`.

use crate::config::tables::setting::Setting;
use crate::config::tables::value::Kind;

pub(super) static SETTINGS: &[Setting] = &[
    authorizer_setting(
        "allow.everyone.if.no.acl.found",
        Kind::Boolean,
        "Whether every client may use a resource that has no ACLs. If it is not set, only super users may.",
    ),
    Setting::new(
        "authorizer.class.name",
        Kind::String,
        Some(""),
        "Enables ACLs: org.apache.kafka.metadata.authorizer.StandardAuthorizer, or its predecessor AclAuthorizer. \
         If it is empty, every client may do everything.",
    ),
    authorizer_setting(
        "super.users",
        Kind::String,
        "The users that ACLs do not restrict, as User:NAME, separated by semicolons.",
    ),
];

const fn authorizer_setting(name: &'static str, kind: Kind, documentation: &'static str) -> Setting {
    Setting::new(name, kind, None, documentation).shown_when_set()
}
