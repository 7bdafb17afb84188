//! The steps, with one file for each family of APIs.

pub mod acls;
pub mod client_metrics;
pub mod clients;
pub mod cluster;
pub mod configs;
pub mod consumers;
pub mod groups;
pub mod guarded;
pub mod guarded_shares;
pub mod metadata;
pub mod placement;
pub mod producing;
pub mod reading;
pub mod share_fetch;
pub mod share_groups;
pub mod share_states;
pub mod streams_groups;
pub mod tokens;
pub mod topics;
pub mod transactions;
