//! Object storage with real servers: MinIO and Azurite, behind a proxy that injects faults.

mod bucket;
mod clients;
mod failover;
mod faults;
mod kills;
mod proxy;
mod server;
mod steps;
mod waits;
