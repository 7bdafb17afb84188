//! The notice that a change was made, on the page to which its form leads.
//!
//! Invariant: the address has only the key of a notice, so a link cannot put its own text on a page.

/// The field of the query with the key.
pub(in crate::console) const FIELD: &str = "done";

/// A change that was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum Done {
    AclAdded,
    AclDeleted,
    PasswordSaved,
    UserDeleted,
    QuotaSet,
    QuotaDeleted,
    OffsetsReset,
    GroupDeleted,
    PartitionsAdded,
    RecordsDeleted,
    TopicDeleted,
    TransactionAborted,
}

const NOTICES: [(Done, &str); 12] = [
    (Done::AclAdded, "The ACL was added."),
    (Done::AclDeleted, "The ACL was deleted."),
    (Done::PasswordSaved, "The password was saved."),
    (Done::UserDeleted, "The user was deleted."),
    (Done::QuotaSet, "The quota was set."),
    (Done::QuotaDeleted, "The quota was deleted."),
    (Done::OffsetsReset, "The offsets were reset."),
    (Done::GroupDeleted, "The group was deleted."),
    (Done::PartitionsAdded, "The partitions were added."),
    (Done::RecordsDeleted, "All records were deleted."),
    (Done::TopicDeleted, "The topic was deleted."),
    (Done::TransactionAborted, "The transaction was aborted."),
];

impl Done {
    /// The address of `page` with this notice.
    pub(in crate::console) fn at(self, page: &str) -> String {
        format!("{page}{}{FIELD}={self:?}", if page.contains('?') { '&' } else { '?' })
    }

    /// The text of the notice with this key.
    pub(in crate::console) fn notice(key: &str) -> Option<&'static str> {
        NOTICES.iter().find(|(done, _)| format!("{done:?}") == key).map(|(_, text)| *text)
    }
}
