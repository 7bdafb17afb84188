//! Mirrors whose source is Klamm.

mod cluster;
mod ending;
mod groups;
mod interruptions;
mod logins;
mod pair;
mod promotion;
mod queues;
mod records;
mod rounds;
mod stops;
mod topics;
