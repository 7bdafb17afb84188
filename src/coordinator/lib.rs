//! The group coordinator, whose state is in the internal topic `__consumer_offsets`, the [transaction coordinator](transaction), and
//! the [share coordinator](share).
//!
//! Invariants:
//! * A client sees nothing that is not replicated, neither replies nor offsets.
//! * Waiting requests are futures. A thousand waiting members need no thread and no polling.
//!
//! Called by `server::api`, and by `broker`, which runs the tasks of each coordinator.
//!
//! Source: `CoordinatorRuntime`.
//!
//! An operation that changes stored state runs in three steps, under the lock of its shard (`coordinator/runtime/`):
//!
//! 1. **Decide** computes records and a reply, without I/O.
//! 2. **Append** writes all of the records or none.
//! 3. **Apply** updates the state from the records. No other code changes stored state, live or at replay.
//!
//! The reply is sent when the records are replicated. By default, in-sync followers apply the committed records too, so that they can take
//! over quickly (`standby.rs`).
//!
//! * **Classic groups** (`group/classic/`): a member that joins or leaves normally starts a rebalance. Requests wait as futures: JoinGroup
//!   for the other members, and SyncGroup for the group leader's assignment.
//! * **Consumer groups** (`group/consumer/`, KIP-848): each heartbeat compares a member's partitions with its target assignment, and moves
//!   the member one step closer to that target. Partitions are revoked before another member gets them. A group can switch between the
//!   classic and the consumer protocol while it runs, and then has members of both protocols for a while.
//! * **Share groups** (`group/share/`, KIP-932): several members can have the same partition, so nothing has to be revoked first, and a
//!   member gets its whole target assignment with its next heartbeat. The share coordinator (`coordinator/share/`) stores how far a group
//!   has consumed each partition. Other code reaches that coordinator, on this broker or another, through `StateStore`.
//! * **Streams groups** (`group/streams/`, KIP-1071): like consumer groups, with tasks instead of partitions. The tasks follow from the
//!   topology that the first member sends. The coordinator only reports which internal topics are missing; the heartbeat's handler in
//!   `server::api` creates them with the member's permissions.
//! * **Transactions** (`transaction/`): the coordinator stores the partitions and the outcome of each transaction, then writes a marker to
//!   each partition. `storage` tracks open transactions, which hold back the last stable offset. Offsets that a transaction commits become
//!   visible with its marker.
//!
//! Consumer, share and streams groups all use the generic struct `ModernGroup`, which has their epochs, members and deadlines. The enum
//! `Group` holds a group of any kind, and dispatches records and requests to the code for that kind.
//!
//! *Deliberately absent*: a timer for each member. A group's timer is set for the earliest deadline in the group.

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
pub use group::history::{FirstCommit, Loss, LostMember, RebalanceLoop};
pub use group::modern::HeartbeatAction;
pub use group::offset_requests::{Committers, Stability};
pub use group::offsets::restored::RestoredOffsets;
pub use group::schema::CommittedOffset;
pub use group::shard::{Activity, Commit, ListedGroup};
pub use group::share::{DescribedShareMember, SHARE_ASSIGNOR, ShareHeartbeat};
pub use group::streams::{
    CopartitionGroup, DescribedStreamsMember, EndpointPartitions, InternalTopic, STREAMS_ASSIGNOR, StatusCode,
    StreamsHeartbeat, StreamsReply, Subtopology, TASKS_MAX, TaskId, TaskOffsets, Tasks, Topology, UserEndpoint,
    by_subtopology,
};
pub use runtime::shard::Unavailable;
