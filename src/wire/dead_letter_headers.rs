//! The names of the headers of a dead letter (KIP-1191). All values are text.

/// The start of all names that Kafka uses.
pub const PREFIX: &str = "__dlq.errors.";
/// The topic of the record that failed.
pub const TOPIC: &str = "__dlq.errors.topic";
/// Its partition.
pub const PARTITION: &str = "__dlq.errors.partition";
/// Its offset.
pub const OFFSET: &str = "__dlq.errors.offset";
/// The share group in which it failed.
pub const GROUP: &str = "__dlq.errors.group";
/// How often it was delivered.
pub const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
/// Why it failed.
pub const MESSAGE: &str = "__dlq.errors.message";
/// How often a record was sent back from a dead-letter topic. Only Klamm writes it.
pub const REDRIVE_COUNT: &str = "__dlq.redrive.count";
