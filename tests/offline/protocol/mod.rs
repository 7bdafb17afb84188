//! Every supported version of every API, tested with a raw client: a valid request with its response, and the errors.
//!
//! * There is one file for each family of APIs. Each test creates its own topics.
//! * A test names each KIP that Klamm supports.
//! * All tests also run against Apache Kafka (`KLAMM_TEST_BOOTSTRAP`, see `docs/internals/testing.md`). Where Klamm differs on purpose, the
//!   test calls `Broker::is_klamm` and gives the reason.
//! * All tests also run against three nodes; see `tests/offline/three_nodes`.

mod alterations;
mod api_versions;
mod cluster;
mod connections;
mod failures;
mod features;
mod groups;
mod internal_topics;
mod log_dirs;
mod log_lines;
mod metadata;
mod offsets;
mod placement;
mod quorum;
mod records;
mod security;
mod settings;
mod share_groups;
mod topics;
mod transactions;

use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::wait_until;

/// Starts a broker and connects to it.
fn connect() -> (Broker, Client) {
    let broker = Broker::start();
    let client = Client::connect(broker.address());
    (broker, client)
}
