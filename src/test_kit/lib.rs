//! What the unit tests of several crates share. It is only ever a dev-dependency: it brings an allocator that counts.

pub mod caps;
pub mod golden;
pub mod source;
