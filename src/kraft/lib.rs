//! KRaft: how the nodes of a cluster agree on its metadata.
//!
//! `quorum` keeps the metadata log, `controller` decides what is appended to it, and `membership` is the side of a broker. `liveness`
//! detects failed nodes. `migration` converts data directories from and to Apache Kafka.
//!
//! Metadata is always stored as Kafka's metadata log. A `Controller` uses a pure function to turn a command and the current image into
//! records. `kraft::quorum` appends them, and `metadata::Replay` builds the new image. A broker uses its `Membership` to get the image, to
//! create topics and to get producer ids.
//!
//! Nodes can be set up in these ways:
//!
//! * **A single broker** is both broker and controller, and has no controller listener (decision 0003). Its `Membership` calls the
//!   controller directly (`broker/membership/direct.rs`). Unlike a broker of a cluster, a single broker:
//!   * sends no heartbeats;
//!   * applies a metadata change before it responds to the request for that change;
//!   * refuses to unregister itself;
//!   * starts without eligible leader replicas (`docs/internals/decisions/0008-features.md`).
//! * **The controller of a cluster** (`process.roles=controller`) decides metadata changes and appends them to the metadata log. The
//!   brokers run on other nodes. `server/api/cluster/metadata_log.rs` serves the committed log to the brokers, and
//!   `server/api/cluster/members.rs` handles their registrations, heartbeats and ISR changes.
//! * **Several controllers** replicate the metadata log, and their leader decides the changes. `kraft/quorum/elections.rs` has the election
//!   timers, `joining.rs` and `voters.rs` add and remove members, and `peers/` tracks the addresses and identities of the other
//!   controllers. The quorum's messages travel in Envelope requests, with the listener's TLS and logins
//!   (`broker/controllers/other_controllers.rs`).
//! * **A combined node** has both roles. Unlike a single broker, it has a controller listener, so other nodes can join. Its broker and its
//!   controller share one image. While that controller is active, the broker reaches it through a socket pair.
//! * **A broker of a cluster** follows its controllers, which may be Apache Kafka's (decision 0015). Its `Membership` uses Kafka's
//!   requests: `kraft::membership` follows the controllers' metadata log, stores what they have committed, registers the broker and sends
//!   heartbeats. Requests that only controllers answer are forwarded to them unchanged.
//!
//! If a broker of a cluster restarts while no controller responds, it normally serves clients with its stored metadata. That metadata might
//! name outdated leaders, so the restarted broker rejects writes to replicated partitions until a controller returns. In some cases
//! (`docs/operations/cluster-setup.md`), such as after a power failure, it serves no clients until then.
//!
//! `kraft::liveness` pings the active controller and probes brokers that may have failed. On its verdict,
//! `kraft/controller/cluster/detection.rs` ends the session of a failed broker early (decision 0020).
//!
//! `kraft::migration` converts data directories from and to Apache Kafka, without copying records. `kraft/controller/takeover/` and
//! `server/api/cluster/hand_over.rs` replace the controllers of a running cluster: Kafka's with Klamm's, and the reverse (decision 0016).
//!
//! Request handlers get a `NodeContext` on every node. Only a broker also has `Services`, which holds the coordinators. Most code is the
//! same on a single broker and in a cluster: only `broker` distinguishes the two.
//!
//! *Deliberately absent*: skipping of invalid metadata records. A record that is unreadable or contradicts the image normally stops the
//! broker, because its image would otherwise differ from those of other nodes. There are a few exceptions: for example, the broker ignores
//! unreadable control records, changes to unknown brokers, settings of unknown resources, and quotas or passwords of unknown kinds.

#![forbid(unsafe_code)]

pub mod controller;
pub mod liveness;
pub mod membership;
pub mod migration;
pub mod quorum;
pub mod rebuild;

use klamm_base::{record, runtime, system, types};
use klamm_client as client;
use klamm_config as config;
use klamm_protocol::{metadata, peers, quota, wire};
use klamm_storage as storage;
