//! What a broker does with its partitions in the background.
//!
//! | module | has |
//! |---|---|
//! | [`replication`] | followers, and changes of ISRs |
//! | [`share_partition`] | queues: how a partition's leader delivers records to share groups |
//! | [`health`] | a broker's findings, for the console and `klamm cluster health` |
//! | [`applications`] | the progress of groups, for their diagnosis |
//! | [`recovery`] | the state of a broker's data, and its part in the commands that repair them |
//! | [`mirror`] | copies of other clusters' topics and offsets |
//! | [`tier`] | uploads to a bucket, offloading, backup and restore |
//!
//! # `replication`
//!
//! This module copies partitions that other brokers lead, and asks the controllers to change ISRs. A follower truncates its log by leader
//! epochs, never to the high watermark, and appends the leader's batches byte for byte. `Partition::continuation` decides whether fetched
//! records continue a follower's log, or whether that log must first be truncated or restarted at another offset. Truncated records that
//! may have been committed are set aside (`docs/operations/durability.md`).
//!
//! For partitions without a leader, brokers report their log ends, so that Klamm's controller can elect the best replica (decision 0018).
//!
//! The module also handles failures that leave the broker running:
//!
//! * If the disk is full or hangs, `disk.rs` reports that to the controllers, so that other replicas take over. `directories.rs` reports a
//!   failure of an individual log for the same purpose.
//! * A broker that is cut off from the controllers can miss the election of a new leader. `outdated.rs` therefore asks other brokers for
//!   newer leader epochs.
//! * `links.rs` probes the links between brokers. If a link fails, a leader can shrink its ISR or give up its leadership.
//! * Transaction and share coordinators must reach the leaders of all partitions. If a link fails, the brokers at both ends therefore stop
//!   leading partitions of `__transaction_state` and `__share_group_state` where possible, and a third broker takes over
//!   (`links/coordinators.rs`).
//!
//! # `share_partition`
//!
//! The leader of a partition hands out its records to a share group. `Window`, a state machine without I/O, tracks the offset ranges that
//! the group has not finished. A fetch asks the window where to read, and returns the records that it can lock for its member. An
//! acknowledgement changes the window at once, and its response waits until the share coordinator has replicated the change (decision
//! 0017). Each share partition has one task that expires locks, wakes one waiting fetch at a time, and writes dead letters.
//!
//! *Deliberately absent*: copies of waiting records. These records are tracked by offset, and read from the log again for delivery. To
//! avoid decompressing a large batch for each delivery, `batch_cache.rs` caches up to 64 MiB of batches for a few seconds.
//!
//! # `mirror`
//!
//! The leader of a mirrored partition fetches from another cluster as a consumer, and appends the batches as a follower would (decision
//! 0021). Group coordinators copy the offsets of their groups. The unfenced broker with the lowest id creates the topics and copies their
//! settings.
//!
//! A mirrored topic keeps its state in the internal settings `mirror.*`, and the controller validates changes to them. `klamm mirror
//! promote` changes these settings and waits for the brokers to act on them.
//!
//! # `tier`
//!
//! `remote` reads and writes the objects of a bucket, and caches their records. Below the local log start offset, `Partition::read` serves
//! from that cache, or starts a download that wakes the waiting fetches.
//!
//! `tier` decides what the bucket stores. A partition's leader uploads records and deletes obsolete objects, and each replica can delete
//! local segments that the bucket has. `Ownership` prevents a cloned cluster from writing to the original's bucket (decision 0022).
//!
//! *Deliberately absent*: object storage on the path of a Produce request.

#![forbid(unsafe_code)]

pub mod applications;
pub mod health;
pub mod mirror;
pub mod recovery;
pub mod replication;
pub mod share_partition;
pub mod tier;

use klamm_base::{record, runtime, system, types};
use klamm_client as client;
use klamm_config as config;
use klamm_coordinator as coordinator;
use klamm_kraft as kraft;
use klamm_partition as partition;
use klamm_partition::remote;
use klamm_protocol::{metadata, peers, quota, wire};
use klamm_storage as storage;
