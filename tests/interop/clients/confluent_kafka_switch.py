"""Clients of librdkafka that move to a mirror. See `switch.py`."""

import itertools

from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from switch import PAUSE_SECONDS, TIMEOUT_MS, Task, run


def consume(task: Task) -> None:
    settings = {"bootstrap.servers": task.servers, "group.id": task.name, "auto.offset.reset": "earliest"}
    if task.role == "tail":
        consumer = Consumer({**settings, "enable.auto.commit": False, "enable.partition.eof": True})
        consumer.assign([TopicPartition(task.topic, 0, OFFSET_END)])
    else:
        consumer = Consumer({**settings, "group.protocol": task.role, "auto.commit.interval.ms": 200})
        consumer.subscribe([task.topic])
    while not task.finish.is_set():
        record = consumer.poll(0.1)
        if record is None:
            continue
        if record.error() is None:
            task.report("read", int(record.value()))
        elif record.error().code() == KafkaError._PARTITION_EOF:
            task.report("ready")
        else:
            raise KafkaException(record.error())
    consumer.close()


def produce(task: Task) -> None:
    def acknowledge(error: KafkaError | None, record: Message) -> None:
        if error is not None:
            raise KafkaException(error)
        task.report("wrote", int(record.value()))

    producer = Producer({"bootstrap.servers": task.servers, "enable.idempotence": True, "delivery.timeout.ms": TIMEOUT_MS})
    for number in itertools.count():
        producer.produce(task.topic, b"%d" % number, on_delivery=acknowledge)
        if task.finish.wait(PAUSE_SECONDS):
            break
        producer.poll(0)
    producer.flush()


def transact(task: Task) -> None:
    producer = Producer({"bootstrap.servers": task.servers, "transactional.id": task.name, "transaction.timeout.ms": TIMEOUT_MS})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(task.topic, b"0")
    producer.commit_transaction()
    producer.begin_transaction()
    if task.role == "open":
        producer.produce(task.topic, b"1")
        producer.flush()
    task.report("ready")
    task.finish.wait()
    producer.produce(task.topic, b"2")
    producer.commit_transaction()


run({"classic": consume, "consumer": consume, "tail": consume, "idempotent": produce, "idle": transact, "open": transact})
