//! What all other crates stand on.
//!
//! | module | has |
//! |---|---|
//! | [`system`] | the calls that differ between Linux, macOS and Windows |
//! | [`types`] | offsets, epochs, ids and names; JSONPaths and regular expressions from users |
//! | [`runtime`] | clock, disk, log lines, metrics, and permits for blocking work |
//! | [`record`] | record batches: parse, validate, build, compress, compact |
//!
//! Only `system` depends on the operating system (`docs/internals/ports.md`).
//!
//! Tests replace `Clock` and `Disk`, for example to record, delay or fail the writes and syncs of data files. Simulations of a cluster also
//! replace the network, threads and random ids. Several brokers can run in one process, where they share little more than log levels and
//! spare read buffers.
//!
//! A disk can hang. Partition logs and coordinator shards hold locks while they write, so they use `DiskMutex` and `DiskRwLock`. After
//! waiting 5 ms for such a lock, a worker thread hands its other tasks to another thread. In a cluster, `disk_monitor.rs` detects the hang
//! by timing writes and syncs.
//!
//! Health checks, metrics and DescribeLogDirs ask for the data directory's free space. That query hands its worker's other tasks to another
//! thread. Only one such query runs at a time, and the others fail after waiting at most two seconds. The query also fails if the data
//! directory was replaced, for example by a mount.

#![deny(unsafe_code)]

pub mod record;
pub mod runtime;
pub mod system;
pub mod types;
