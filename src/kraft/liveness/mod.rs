//! Signs of life between the nodes of a cluster, which show a failure long before a session expires.
//!
//! Invariants:
//! * each node pings only the active controller, and only one whose registration says that it responds;
//! * pings are sent and answered on a thread that never touches a disk. It starts with the first ping, so a single node has none;
//! * nothing here changes metadata. A wrong result can move leaders, but cannot lose a record that was acknowledged with `acks=all`.
//!
//! `kraft::controller` judges the brokers, and `broker` passes the loss of the active controller on. Decision 0020 has the design.

mod examinations;
mod messages;
mod pings;
mod thread;

pub use examinations::Examinations;
pub use messages::{Case, Finding, Ping, Pong, decode, encode};
pub use pings::{Loss, Pinger, Predecessor, Target, Witness};
pub use thread::Liveness;

use std::time::Duration;

/// The number of connections on which a node pings. One may be waiting for a retransmission.
pub const LANES: u8 = 2;
/// The interval of a node's pings, on all its connections together.
pub const PING_INTERVAL: Duration = Duration::from_millis(200);
/// The silence after which other brokers examine a node.
pub const SUSPICIOUS_SILENCE: Duration = Duration::from_millis(700);
/// The silence after which a node counts as failed.
pub const SILENCE_MAX: Duration = Duration::from_millis(1400);
/// An observer whose timer is later than this may have missed signs of life, and counts all silences from zero.
pub const LATENESS_MAX: Duration = Duration::from_millis(250);

/// The first attempts to connect follow each other quickly, because a dying process closes its listener last or first.
const QUICK_ATTEMPTS: u32 = 10;
const QUICK_PAUSE: Duration = Duration::from_millis(25);
/// The pause between later attempts.
const PAUSE: Duration = Duration::from_millis(250);
