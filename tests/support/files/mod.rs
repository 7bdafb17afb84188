//! Creates, reads and damages data directories.

pub mod cleaner;
pub mod damage;
pub mod directory;
pub mod memory_directory;
