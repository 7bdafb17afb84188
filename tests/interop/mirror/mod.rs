//! Mirrors with Apache Kafka as the source, and real clients that switch to a mirror.

pub mod clients;
mod relay;
mod side;
mod sources;
mod switch;
