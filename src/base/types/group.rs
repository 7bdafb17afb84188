//! IDs of groups, group members and transactional producers, and the kinds of groups.
//!
//! Invariants: like in Kafka, any text is a valid group ID, even an empty one. An empty member ID means that none was assigned yet.

use super::name::shortened;
use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;
use uuid::Uuid;

macro_rules! text {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The ID as a string.
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// Java's `String.hashCode`, with which Kafka selects the partition that stores the state of this ID.
            #[allow(dead_code, reason = "member IDs select no partition")]
            pub fn java_hash(&self) -> i32 {
                let next = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
                self.0.encode_utf16().fold(0, next)
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> $name {
                $name(text.into())
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text! {
    /// The ID of a consumer group. Cheap to clone.
    GroupId
}

text! {
    /// The ID that a transactional producer keeps across restarts. Cheap to clone.
    TransactionalId
}

text! {
    /// The ID that the coordinator assigned to a group member, or an empty one. Cheap to clone.
    MemberId
}

impl MemberId {
    /// A new ID that starts with the client ID, like Kafka's. A long prefix is shortened, so that requests and records can hold the ID.
    pub fn random(prefix: &str) -> MemberId {
        let suffix = format!("-{}", Uuid::new_v4());
        let prefix = shortened(prefix, i16::MAX as usize - suffix.len());
        MemberId(format!("{prefix}{suffix}").into())
    }

    /// Whether an ID was assigned.
    pub fn is_some(&self) -> bool {
        !self.0.is_empty()
    }
}

/// The protocol of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupKind {
    /// A member, the leader, assigns partitions.
    Classic,
    /// The coordinator assigns partitions.
    Consumer,
    /// Members share partitions, and acknowledge single records.
    Share,
    /// The coordinator assigns the tasks of a Kafka Streams application.
    Streams,
}

impl GroupKind {
    /// All kinds.
    pub const ALL: [GroupKind; 4] = [GroupKind::Classic, GroupKind::Consumer, GroupKind::Share, GroupKind::Streams];

    /// Kafka's name of the group type.
    pub fn name(self) -> &'static str {
        match self {
            GroupKind::Classic => "classic",
            GroupKind::Consumer => "consumer",
            GroupKind::Share => "share",
            GroupKind::Streams => "streams",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_id_fits_into_a_string_of_the_protocol() {
        assert!(MemberId::random("app").as_str().starts_with("app-"));
        assert_eq!(MemberId::random(&"x".repeat(32_767)).as_str().len(), 32_767);
        assert_eq!(MemberId::random(&"😀".repeat(8_191)).as_str().len(), 32_765);
    }

    #[test]
    fn the_hash_of_a_group_id_matches_java() {
        // The output of "…".hashCode() in Java.
        assert_eq!(GroupId::from("").java_hash(), 0);
        assert_eq!(GroupId::from("my-group").java_hash(), -1_906_497_762);
        assert_eq!(GroupId::from("größe😀").java_hash(), 423_021_364);
        assert_eq!(GroupId::from("polygenelubricants").java_hash(), i32::MIN);
    }
}
