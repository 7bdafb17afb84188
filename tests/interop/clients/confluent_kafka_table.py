"""confluent-kafka (librdkafka) keeps a table in a compacted topic."""

from confluent_kafka import OFFSET_BEGINNING, TopicPartition

from confluent_kafka_base import consumer, created_topic, next_messages, producer
from harness import case, main
from table import SETTINGS, keep_a_table


@case
def a_table_is_rebuilt_from_a_compacted_topic():
    topic, writer = created_topic(**SETTINGS), producer(enable_idempotence=True, linger_ms=5, compression_type="lz4")

    def write(updates):
        for key, value in updates:
            writer.produce(topic, value, key, partition=0)
        assert writer.flush(20) == 0

    def read():
        reader = consumer()
        reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        try:
            while True:
                (message,) = next_messages(reader, 1)
                yield message.key(), message.value()
        finally:
            reader.close()

    keep_a_table(write, read)


main()
