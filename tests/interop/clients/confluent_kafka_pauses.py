"""confluent-kafka (librdkafka) writes and reads, and prints each success. See `pauses.py`."""

import itertools
import threading
import time

from confluent_kafka import Consumer, KafkaError, Message, Producer
from pauses import INTERVAL, IS_TUNED, PARTITIONS, SERVERS, TOPIC, report, run

TUNED = {"socket.timeout.ms": 2000, "topic.metadata.refresh.interval.ms": 1000}
SETTINGS = {"bootstrap.servers": SERVERS, **(TUNED if IS_TUNED else {})}


def acknowledged(error: KafkaError | None, message: Message) -> None:
    if error is None:
        report("write", message.partition(), message.value().decode())
    else:
        report("error", error)


def write() -> None:
    producer = Producer(SETTINGS)

    def poll() -> None:
        while True:
            producer.poll(1)

    threading.Thread(target=poll).start()
    for number in itertools.count():
        for partition in range(PARTITIONS):
            producer.produce(TOPIC, b"%d" % number, partition=partition, on_delivery=acknowledged)
        time.sleep(INTERVAL)


def read() -> None:
    consumer = Consumer({**SETTINGS, "group.id": TOPIC, "auto.offset.reset": "earliest"})
    consumer.subscribe([TOPIC])
    while True:
        message = consumer.poll(1)
        if message is not None and message.error() is None:
            report("read", message.partition(), message.value().decode(), message.offset())


run(write, read)
