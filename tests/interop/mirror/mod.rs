//! Mirrors with Apache Kafka as the source, and real clients that switch to a mirror.

pub mod clients;
mod side;
mod sources;
mod switch;
