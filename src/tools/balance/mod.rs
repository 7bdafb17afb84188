//! A cluster as its operator sees it: what is wrong, what each node holds, whether a node may stop, and which moves would even out the load.
//!
//! Pure code. The command line fills an [`Overview`] from Kafka's responses, and the console from the broker's metadata.

mod health;
mod overview;
pub mod plan;
#[cfg(test)]
mod tests;

pub use health::{BrokerFault, Cause, Diagnosis, IllPartition, Impact, QuorumResponse, Survey};
pub use overview::{BrokerState, NodeSummary, Overview, PartitionState, is_caught_up};
pub use plan::{Goals, Move, plan, plan_replicas};
