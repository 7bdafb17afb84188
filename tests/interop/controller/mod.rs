//! Apache Kafka's brokers and tools in clusters whose controller is Klamm.

mod beside_kafka;
#[path = "../../support/shared/controller_kills.rs"]
mod failpoint;
mod kills;
mod queues;
mod several;
