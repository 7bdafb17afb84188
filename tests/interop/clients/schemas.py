"""Writes and reads records with the serializers of confluent-kafka and a schema registry.

    schemas.py REGISTRY BROKERS write   registers the schemas, and writes one record to each topic
    schemas.py REGISTRY BROKERS read    checks that the second record of each topic equals the first
"""

import datetime
import decimal
import json
import sys
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format, timestamp_pb2

CUSTOMER = {"type": "record", "name": "Customer", "namespace": "shop", "fields": [{"name": "name", "type": "string"}]}
ORDER = {
    "type": "record",
    "name": "Order",
    "namespace": "shop",
    "fields": [
        {"name": "id", "type": "long"},
        {"name": "customer", "type": "shop.Customer"},
        {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "day", "type": {"type": "int", "logicalType": "date"}},
        {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["OPEN", "PAID"]}},
        {"name": "note", "type": ["null", "string"], "default": None},
        {"name": "weights", "type": {"type": "array", "items": "double"}},
        {"name": "flags", "type": {"type": "map", "values": "boolean"}},
        {"name": "hash", "type": {"type": "fixed", "name": "Hash", "size": 2}},
    ],
}
AVRO_ORDER = {
    "id": -9007199254740993,
    "customer": {"name": "Zoë"},
    "total": decimal.Decimal("-120.50"),
    "at": datetime.datetime(2026, 12, 24, 18, 30, 0, 250000, tzinfo=datetime.UTC),
    "day": datetime.date(2026, 12, 24),
    "state": "PAID",
    "note": "gift",
    "weights": [0.1, 2.0],
    "flags": {"fast": True},
    "hash": b"\xff\x00",
}
JSON_SCHEMA = {
    "$schema": "http://json-schema.org/draft-07/schema#",
    "title": "Order",
    "type": "object",
    "properties": {"id": {"type": "integer"}, "note": {"type": "string"}},
}
# The record has a nested type of the second message, so that its indexes are not the short form.
PROTO_FILE = """
name: "order.proto" package: "shop" syntax: "proto3" dependency: "google/protobuf/timestamp.proto"
message_type { name: "Unused" }
message_type {
  name: "Shop"
  nested_type {
    name: "Order"
    field { name: "order_id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL }
    field { name: "items" number: 2 type: TYPE_STRING label: LABEL_REPEATED }
    field { name: "at" number: 3 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
    field { name: "paid" number: 4 type: TYPE_BOOL label: LABEL_OPTIONAL }
  }
}
"""
PROTO_ORDER = {"order_id": 7, "items": ["tea", "cup"], "at": "2026-12-24T18:30:00Z"}


def protobuf_class() -> type:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    pool.AddSerializedFile(text_format.Parse(PROTO_FILE, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Shop.Order"))


def write(registry: SchemaRegistryClient, brokers: str) -> None:
    registry.register_schema("customer", Schema(json.dumps(CUSTOMER), "AVRO"))
    order = Schema(json.dumps(ORDER), "AVRO", [SchemaReference("shop.Customer", "customer", 1)])
    message = protobuf_class()
    producer = Producer({"bootstrap.servers": brokers})
    keys = AvroSerializer(registry, '"string"')
    records: list[tuple[str, Any, Any]] = [
        ("avro", AvroSerializer(registry, order), AVRO_ORDER),
        ("protobuf", ProtobufSerializer(message, registry), json_format.ParseDict(PROTO_ORDER, message())),
        ("json", JSONSerializer(json.dumps(JSON_SCHEMA), registry), {"note": "gift", "id": 7}),
    ]
    for topic, serializer, value in records:
        key = keys("k1", SerializationContext(topic, MessageField.KEY))
        producer.produce(topic, serializer(value, SerializationContext(topic, MessageField.VALUE)), key, partition=0)
    assert producer.flush(20) == 0


def read(registry: SchemaRegistryClient, brokers: str) -> None:
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": "unused", "enable.auto.commit": False})
    keys = AvroDeserializer(registry)
    deserializers: dict[str, Any] = {
        "avro": AvroDeserializer(registry),
        "protobuf": ProtobufDeserializer(protobuf_class()),
        "json": JSONDeserializer(json.dumps(JSON_SCHEMA)),
    }
    for topic, deserializer in deserializers.items():
        consumer.assign([TopicPartition(topic, 0, 0)])
        first, second = (
            (
                keys(record.key(), SerializationContext(topic, MessageField.KEY)),
                deserializer(record.value(), SerializationContext(topic, MessageField.VALUE)),
            )
            for record in consumer.consume(2, 20)
        )
        assert first == second, (topic, first, second)
        print(topic, "is equal")
    consumer.close()


if __name__ == "__main__":
    url, address, action = sys.argv[1:]
    {"write": write, "read": read}[action](SchemaRegistryClient({"url": url}), address)
