//! Tiering and backup: what a broker writes to its bucket, and what it deletes there and on its disk.
//!
//! Invariants:
//! * only the cluster that has claimed a bucket writes to it, and offloads segments;
//! * a segment leaves a disk only after that replica has found its records in the bucket;
//! * an object is deleted only if its offsets are below the log start, or if objects that exist have them too.
//!
//! | work | runs on | file |
//! |---|---|---|
//! | get and renew the right to write | every broker | `ownership.rs` |
//! | back up the metadata; remove deleted topics | the unfenced broker with the lowest id | `custodian.rs` |
//! | upload, apply retention, sweep | the leader of each partition | `replica/` |
//! | offload segments; start a new replica | each replica | `replica/` |
//! | restore, verify | the command line | `restore/`, `verify.rs` |

mod context;
mod custodian;
mod deletions;
mod failure;
mod lease;
mod ownership;
mod portable;
pub mod query;
mod replica;
pub mod report;
pub mod restore;
mod scheduler;
pub mod verify;
