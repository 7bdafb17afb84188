//! Runs the protocol tests and the scenarios of the differential test against three nodes.
//!
//! * `differences.toml` lists every difference from a single broker with its reason. An entry that no longer differs fails the test.
//! * Tests that need nodes of their own, and the slow ones in that file, run only with `KLAMM_TEST_NODES=3`.

mod responses;
mod suite;
mod table;
