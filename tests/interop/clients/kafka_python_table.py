"""kafka-python keeps a table in a compacted topic."""

# First: it makes kafka-python 2.0.2 importable under Python 3.12 and later.
from kafka_python_base import consumer, created_topic, producer
from kafka import TopicPartition

from harness import case, main
from table import SETTINGS, keep_a_table


@case
def a_table_is_rebuilt_from_a_compacted_topic():
    topic = created_topic(**SETTINGS)

    def write(updates):
        with producer(linger_ms=5, compression_type="gzip") as client:
            for key, value in updates:
                client.send(topic, value, key, partition=0)
            client.flush(timeout=20)

    def read():
        with consumer() as client:
            client.assign([TopicPartition(topic, 0)])
            client.seek_to_beginning(TopicPartition(topic, 0))
            for record in client:
                yield record.key, record.value

    keep_a_table(write, read)


main()
