//! Mirrors whose source is Klamm.

mod cluster;
mod groups;
mod interruptions;
mod logins;
mod pair;
mod promotion;
mod records;
mod stops;
mod topics;
