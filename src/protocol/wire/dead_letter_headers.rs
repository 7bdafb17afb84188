//! The names of the headers of a dead letter (KIP-1191). All values are text.

/// The consumer group whose committed offsets store which dead letters were sent back. They do not expire.
pub const REDRIVE_GROUP: &str = "klamm-redrive";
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
/// The timestamp of the record, in a dead letter without content. It distinguishes the record from a later one at the same offset. Only Klamm
/// writes it.
pub const TIMESTAMP: &str = "__dlq.errors.timestamp";
/// The start of the key that a dead letter gets in a compacted topic if it has none. If it has no value either, it gets the same as its value.
pub const PLACEHOLDER: &str = "__dlq.errors.placeholder:";
/// How often a record was sent back from a dead-letter topic. Only Klamm writes it.
pub const REDRIVE_COUNT: &str = "__dlq.redrive.count";
/// The timestamp that a record had before it was first sent back. Only Klamm writes it.
pub const REDRIVE_TIMESTAMP: &str = "__dlq.redrive.timestamp";
