//! What a deletion costs beyond the obvious. The command line and the console say it before they ask for a confirmation.

use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;

/// What is lost with the records of a topic that has a special purpose.
pub fn for_topic(name: &str) -> Option<&'static str> {
    (name == SCHEMAS_TOPIC)
        .then_some("This topic holds all schemas of the registry. Records that need them become unreadable.")
}

/// What is lost with the offsets of a group that has a special purpose.
pub fn for_group(id: &str) -> Option<&'static str> {
    (id == REDRIVE_GROUP).then_some(
        "The offsets of klamm-redrive record which dead letters were sent back. Without them, the next redrive sends those again.",
    )
}

/// What remains of a deleted user whom ACLs name.
pub const ACLS_REMAIN: &str = "The user's ACLs remain, and apply to a later user with this name.";
