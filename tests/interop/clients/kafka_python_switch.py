"""Clients of kafka-python that move to a mirror. See `switch.py`."""

import itertools
import logging
import os

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaConnectionError
from switch import PAUSE_SECONDS, TIMEOUT_MS, Task, run


def consume(task: Task) -> None:
    settings = {"bootstrap_servers": task.servers.split(","), "auto_offset_reset": "earliest"}
    if task.role == "tail":
        consumer = KafkaConsumer(**settings)
        partition = TopicPartition(task.topic, 0)
        consumer.assign([partition])
        consumer.seek_to_end(partition)
        assert consumer.position(partition) is not None
        task.report("ready")
    else:
        consumer = KafkaConsumer(task.topic, group_id=task.name, auto_commit_interval_ms=200, **settings)
        # Without metadata, it assigns nothing and joins again. If `poll` returns during that join, the library never completes it.
        consumer.topics()
    while not task.finish.is_set():
        try:
            records = consumer.poll(500)
        except KafkaConnectionError:
            # The library raises it whenever no broker is reachable, also during the restart of a single one.
            continue
        for record in itertools.chain.from_iterable(records.values()):
            task.report("read", int(record.value))
    consumer.close()


def produce(task: Task) -> None:
    producer = KafkaProducer(bootstrap_servers=task.servers, enable_idempotence=True, delivery_timeout_ms=TIMEOUT_MS)
    for number in itertools.count():
        sent = producer.send(task.topic, b"%d" % number)
        sent.add_callback(lambda _, number=number: task.report("wrote", number))
        sent.add_errback(lambda error: task.report("ended", repr(error)))
        if task.finish.wait(PAUSE_SECONDS):
            break
    producer.flush()
    producer.close()


def transact(task: Task) -> None:
    producer = KafkaProducer(bootstrap_servers=task.servers, transactional_id=task.name, transaction_timeout_ms=TIMEOUT_MS)
    producer.init_transactions()
    producer.begin_transaction()
    producer.send(task.topic, b"0").get()
    producer.commit_transaction()
    producer.begin_transaction()
    if task.role == "open":
        producer.send(task.topic, b"1").get()
    task.report("ready")
    task.finish.wait()
    producer.send(task.topic, b"2").get()
    producer.commit_transaction()
    producer.close()


logging.basicConfig(level=os.environ.get("KLAMM_TEST_CLIENT_LOG", "WARNING"), format="%(asctime)s %(name)s %(message)s")
run({"classic": consume, "tail": consume, "idempotent": produce, "idle": transact, "open": transact})
