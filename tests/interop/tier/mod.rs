//! Object storage with a real S3 server: MinIO, behind a proxy that injects faults.

mod bucket;
mod clients;
mod failover;
mod faults;
mod kills;
mod proxy;
mod steps;
mod waits;
