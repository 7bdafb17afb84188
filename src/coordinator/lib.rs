//! The group coordinator, whose state is in the internal topic `__consumer_offsets`, the [transaction coordinator](transaction), and
//! the [share coordinator](share).
//!
//! A request runs in three steps, which `runtime/result.rs` describes: decide, append, apply. `runtime/mod.rs` runs them for all coordinators.
//!
//! Invariants:
//! * A client sees nothing that is not replicated, neither replies nor offsets.
//! * Waiting requests are futures. A thousand waiting members need no thread and no polling.
//!
//! A group uses the classic protocol (`group/classic/`), the consumer protocol of KIP-848 (`group/consumer/`), the share protocol of
//! KIP-932 (`group/share/`) or the streams protocol of KIP-1071 (`group/streams/`). The last three are variants of `group/modern.rs`, and
//! `group/mod.rs` holds any of the four.
//!
//! Called by `server::api`, and by `broker`, which runs the tasks of each coordinator.
//!
//! Source: `CoordinatorRuntime`.

#![forbid(unsafe_code)]

mod group;
pub mod re2j;
mod runtime;
pub mod share;
pub mod transaction;

use klamm_base::{record, system, types};
use klamm_client as client;
use klamm_config as config;
use klamm_partition as partition;
use klamm_protocol::{metadata, wire};

pub use crate::types::GroupKind;
pub use group::classic::{
    Claim, DescribedMember, GroupState, JoinReply, JoinRequest, LeavingMember, Protocol, SyncRequest,
};
pub use group::consumer::{DescribedConsumer, DescribedConsumerGroup, HeartbeatRequest};
pub use group::coordinator::GroupCoordinator;
pub use group::error::{DetailedGroupError, GroupError};
pub use group::modern::HeartbeatAction;
pub use group::offset_requests::{Committers, Stability};
pub use group::offsets::restored::RestoredOffsets;
pub use group::schema::CommittedOffset;
pub use group::shard::mirrored::CopiedOffsets;
pub use group::shard::{Commit, ListedGroup};
pub use group::share::{DescribedShareMember, SHARE_ASSIGNOR, ShareHeartbeat};
pub use group::streams::{
    CopartitionGroup, DescribedStreamsMember, EndpointPartitions, InternalTopic, STREAMS_ASSIGNOR, StatusCode,
    StreamsHeartbeat, StreamsReply, Subtopology, TASKS_MAX, TaskId, TaskOffsets, Tasks, Topology, UserEndpoint,
    by_subtopology,
};
pub use runtime::shard::Unavailable;
