//! Common settings of libraries that share a properties file with a Java client. They have no effect in this client.

/// Settings of Confluent's serializers and deserializers.
const OF_SERIALIZERS: &[&str] = &[
    "auto.register.schemas",
    "avro.reflection.allow.null",
    "avro.remove.java.properties",
    "avro.use.logical.type.converters",
    "context.name.strategy",
    "derive.type",
    "id.compatibility.strict",
    "json.fail.invalid.schema",
    "json.fail.unknown.properties",
    "json.key.type",
    "json.value.type",
    "key.subject.name.strategy",
    "latest.cache.size",
    "latest.cache.ttl.sec",
    "latest.compatibility.strict",
    "max.schemas.per.subject",
    "normalize.schemas",
    "reference.subject.name.strategy",
    "schema.reflection",
    "skip.known.types",
    "specific.avro.key.type",
    "specific.avro.reader",
    "specific.avro.value.type",
    "specific.protobuf.key.type",
    "specific.protobuf.value.type",
    "use.latest.version",
    "use.latest.with.metadata",
    "use.schema.id",
    "value.subject.name.strategy",
];

/// Settings of Kafka Streams.
const OF_STREAMS: &[&str] = &[
    "application.id",
    "application.server",
    "cache.max.bytes.buffering",
    "commit.interval.ms",
    "default.deserialization.exception.handler",
    "default.key.serde",
    "default.production.exception.handler",
    "default.timestamp.extractor",
    "default.value.serde",
    "num.standby.replicas",
    "num.stream.threads",
    "processing.guarantee",
    "replication.factor",
    "state.dir",
    "statestore.cache.max.bytes",
    "topology.optimization",
];

/// Whether a library has this setting.
pub(super) fn contains(name: &str) -> bool {
    OF_SERIALIZERS.contains(&name) || OF_STREAMS.contains(&name)
}
