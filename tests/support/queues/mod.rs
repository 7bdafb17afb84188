//! Brokers, requests and load for share groups.

pub mod queue;
pub mod share_nodes;
pub mod share_requests;
pub mod share_session;
