"""kafka-python writes and reads, and prints each success. See `pauses.py`."""

import itertools
import time

from kafka import KafkaConsumer, KafkaProducer
from kafka.errors import KafkaConnectionError
from pauses import INTERVAL, IS_TUNED, PARTITIONS, SERVERS, TOPIC, report, run

TUNED = {"request_timeout_ms": 2000, "metadata_max_age_ms": 1000}
SETTINGS = {"bootstrap_servers": SERVERS.split(","), **(TUNED if IS_TUNED else {})}


def write() -> None:
    producer = KafkaProducer(**SETTINGS)
    for number in itertools.count():
        for partition in range(PARTITIONS):
            sent = producer.send(TOPIC, b"%d" % number, partition=partition)
            sent.add_callback(lambda stored, number=number: report("write", stored.partition, number))
            sent.add_errback(lambda error: report("error", repr(error)))
        time.sleep(INTERVAL)


def read() -> None:
    consumer = KafkaConsumer(TOPIC, group_id=TOPIC, auto_offset_reset="earliest", **SETTINGS)
    while True:
        try:
            for record in consumer:
                report("read", record.partition, record.value.decode(), record.offset)
        except KafkaConnectionError as error:
            # A reader that has ended would count as a pause of the broker in all later rows.
            report("error", repr(error))
            time.sleep(INTERVAL)


run(write, read)
