//! How much disk space appends may take.

pub(crate) mod disk_reserve;
pub(crate) mod size_limit;
