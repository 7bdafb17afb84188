//! Whether another node is alive. Signs of life show a failure long before a session expires.
//!
//! | module | job |
//! |---|---|
//! | `pings` | each node's contact with the active controller |
//! | `prober` | every request that tests another broker |
//! | `rules` | turns their results into verdicts of the controller, and into a leader's failed links. Pure |
//! | `health` | [`PeerHealth`]: a broker's view of the others, which replication and the server read |
//! | `leases` | a leader's proof that it has not been replaced |
//! | [`timings`] | all intervals and timeouts |
//!
//! Invariants:
//! * each node pings only the active controller, and only one whose registration says that it responds;
//! * pings are sent and answered on a thread that never touches a disk. It starts with the first ping, so a single node has none;
//! * nothing here changes metadata. A wrong result can move leaders, but cannot lose a record that was acknowledged with `acks=all`.
//!
//! `kraft::controller` carries out the verdicts, and `broker` passes the loss of the active controller on. Decision 0020 has the design.

mod health;
mod leases;
mod messages;
mod pings;
mod prober;
mod rules;
mod thread;
pub mod timings;

pub use health::{PeerHealth, Silence};
pub use leases::{Grantor, Leases};
pub use messages::{Case, DiskStatus, Finding, Ping, Pong, decode, encode};
pub use pings::{Loss, Pinger, Predecessor, Target, Witness};
pub(crate) use prober::Examinations;
pub use prober::{Links, Prober};
pub use rules::cause::FailoverCause;
pub use rules::link::{Link, OtherEnd};
pub use rules::newer_leaders::NewerLeaders;
pub use rules::suspicions::OpenConnection;
pub(crate) use rules::suspicions::{Sign, Suspicions};
pub use thread::Liveness;
