//! Conclusions from signs of life and their absence. Nothing here does I/O or reads a clock.

pub(super) mod cause;
pub(super) mod link;
pub(super) mod newer_leaders;
pub(super) mod suspicions;
