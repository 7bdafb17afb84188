//! The commands about clients: their users, rules, quotas and metrics.

pub(super) mod acl;
pub(super) mod metrics;
pub(super) mod quota;
pub(super) mod user;
