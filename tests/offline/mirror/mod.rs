//! Mirrors whose source is Klamm.

mod cluster;
mod groups;
mod pair;
mod promotion;
mod records;
mod stops;
mod topics;
