//! Runs the protocol tests and the scenarios of the differential test against three nodes.
//!
//! * `differences.toml` lists every difference from a single broker with its reason. An entry that no longer differs fails the test.
//! * Tests that need nodes of their own, and the slow ones in that file, run only with `KLAMM_TEST_NODES=3`.
//!
//! `three_nodes` starts the test binary again for each protocol test. Tests that call `Broker::start` share one
//! cluster. A test needs its own cluster if it uses other settings or restarts its broker.
//!
//! Tests connect to node 1, a broker that leads the topics of `Topic::create` and coordinates groups. Node 2 is the
//! active controller. Tests rarely need to choose a node: `Client::call` sends transaction coordinator requests to node
//! 2, and share coordinator requests to node 3. After a request for the controller, it waits until all brokers have the
//! new metadata.

mod responses;
mod suite;
mod table;
