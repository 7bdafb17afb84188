//! Mirrors with Apache Kafka as the source, and real clients that switch to a mirror.

mod clients;
mod relay;
mod side;
mod sources;
mod switch;
