//! The command line with Apache Kafka, real clients and other programs.

mod everyday;
mod queues;
mod schemas;
