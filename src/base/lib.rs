//! What all other crates stand on.
//!
//! | module | has |
//! |---|---|
//! | [`system`] | the calls that differ between Linux, macOS and Windows |
//! | [`types`] | offsets, epochs, ids and names |
//! | [`runtime`] | clock, disk, log lines, metrics, and permits for blocking work |
//! | [`record`] | record batches: parse, validate, build, compress, compact |

#![deny(unsafe_code)]

pub mod record;
pub mod runtime;
pub mod system;
pub mod types;
