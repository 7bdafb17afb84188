//! The commands about clients: their connections, users, rules, quotas and metrics.

pub(super) mod acl;
mod list;
pub(super) mod metrics;
pub(super) mod quota;
pub(super) mod user;
