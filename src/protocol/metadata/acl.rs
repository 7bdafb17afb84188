//! ACLs: which principals may perform which operations on which resources, and from where.
//!
//! Invariants: ACLs are equal if all of their fields are. The codes are those of Kafka's requests and records.
//!
//! Source: `AccessControlEntryRecord.json`, `org.apache.kafka.common.acl`, `org.apache.kafka.common.resource`.

use serde::{Deserialize, Serialize};

macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($(#[$each:meta])* $variant:ident = $code:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum $name { $($(#[$each])* $variant = $code,)+ }

        impl $name {
            /// All values.
            pub const ALL: &[$name] = &[$($name::$variant,)+];

            /// The value with this code.
            pub fn from_code(code: i8) -> Option<$name> {
                $name::ALL.iter().copied().find(|each| each.code() == code)
            }

            /// Its code in Kafka's requests and records.
            pub fn code(self) -> i8 {
                self as i8
            }
        }
    };
}

numbered! {
    /// The type of a resource.
    ResourceType {
        /// Topics, by name.
        Topic = 2,
        /// Groups, by name.
        Group = 3,
        /// The cluster, whose resource name is `kafka-cluster`.
        Cluster = 4,
        /// Transactional ids.
        TransactionalId = 5,
        /// Delegation tokens. Klamm does not support them.
        DelegationToken = 6,
        /// Users for whom others create delegation tokens.
        User = 7,
    }
}

numbered! {
    /// How the resource name of an ACL is matched.
    PatternType {
        /// The names are equal, or that of the ACL is `*`.
        Literal = 3,
        /// The name of the resource starts with that of the ACL.
        Prefixed = 4,
    }
}

numbered! {
    /// An operation on a resource.
    Operation {
        /// All operations.
        All = 2,
        /// Read records.
        Read = 3,
        /// Append records.
        Write = 4,
        /// Create a topic.
        Create = 5,
        /// Delete a topic.
        Delete = 6,
        /// Change a topic or the cluster.
        Alter = 7,
        /// See that a resource exists.
        Describe = 8,
        /// Requests between brokers.
        ClusterAction = 9,
        /// Read settings.
        DescribeConfigs = 10,
        /// Change settings.
        AlterConfigs = 11,
        /// Produce as an idempotent producer.
        IdempotentWrite = 12,
        /// Create delegation tokens for another user.
        CreateTokens = 13,
        /// Read the delegation tokens of another user.
        DescribeTokens = 14,
        /// Let another system decide the end of a transaction (KIP-939).
        TwoPhaseCommit = 15,
    }
}

numbered! {
    /// Whether an ACL allows or denies an operation.
    Permission {
        /// Denied, even if other ACLs allow it.
        Deny = 2,
        /// Allowed.
        Allow = 3,
    }
}

/// An ACL. ACLs are sorted by their fields in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Acl {
    /// The type of the resource.
    pub resource_type: ResourceType,
    /// The name of the resource, a prefix, or `*` for all.
    pub resource_name: String,
    /// How the name is matched.
    pub pattern_type: PatternType,
    /// The principal, such as `User:alice`, or `User:*` for all.
    pub principal: String,
    /// The client's address, or `*` for all.
    pub host: String,
    /// The operation.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

impl Acl {
    /// A value that sorts before all ACLs whose pattern has this type and name, or equals the first.
    pub(super) fn first_of(resource_type: ResourceType, name: &str) -> Acl {
        Acl {
            resource_type,
            resource_name: name.to_owned(),
            pattern_type: PatternType::Literal,
            principal: String::new(),
            host: String::new(),
            operation: Operation::All,
            permission: Permission::Deny,
        }
    }
}
