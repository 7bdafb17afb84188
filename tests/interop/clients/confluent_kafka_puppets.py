"""Consumers and a transactional producer that do what a test says, for the diagnosis of groups.

`confluent_kafka_puppets.py BOOTSTRAP` reads a JSON list from each line of its input: a function of this file, and its arguments.
It prints `done` after each.
"""

import json
import sys
import time
from typing import Any

import confluent_kafka_share as share
from confluent_kafka import Consumer, KafkaError, Producer, ShareConsumer
from confluent_kafka_base import admin, consumer, delivered, producer
from harness import eventually

consumers: dict[str, Consumer] = {}
assignments: dict[str, int] = {}
producers: dict[str, Producer] = {}
share_consumers: list[ShareConsumer] = []


def join(client: str, group: str, topic: str, settings: dict[str, Any]) -> None:
    """Starts a consumer that commits only when it is told to, and waits for its assignment without taking a record."""
    assignments[client] = 0

    def pause(member: Consumer, partitions: list) -> None:
        if settings.get("group.protocol") == "consumer":
            member.incremental_assign(partitions)
        else:
            member.assign(partitions)
        member.pause(partitions)
        assignments[client] += 1

    fixed = {"client.id": client, "group.id": group, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 20}
    if settings.get("group.protocol") != "consumer":
        fixed["heartbeat.interval.ms"] = 100
    consumers[client] = consumer(**{**fixed, **settings})
    consumers[client].subscribe([topic], on_assign=pause)
    eventually(lambda: [member.poll(0.02) for member in consumers.values()] and assignments[client])


def read(client: str, count: int) -> None:
    """Reads records, and commits after the last."""
    member = consumers[client]
    member.resume(member.assignment())
    for _ in range(count):
        message = eventually(lambda: member.poll(0.1))
        assert message.error() is None, message.error()
    member.commit(message, asynchronous=False)


def read_a_new_record(client: str, topic: str) -> None:
    """Writes records until a consumer that starts at the end gets the last of them, and commits after it."""
    member, writer = consumers[client], producer()
    member.resume(member.assignment())
    eventually(lambda: delivered(writer, topic, [b"new"]) and member.poll(0.5))
    while member.poll(0.2):
        pass
    member.commit(asynchronous=False)


def work_too_long(client: str, rounds: int, seconds: float) -> None:
    """Needs this time for a record, and polls only then."""
    for _ in range(rounds):
        before = assignments[client]
        time.sleep(seconds)
        eventually(lambda before=before: [consumers[client].poll(0.05)] and assignments[client] > before)


def close(client: str) -> None:
    consumers.pop(client).close()


def subscribe_to_unknown(client: str, group: str, topic: str, protocol: str) -> None:
    """Starts a consumer of a topic that does not exist. One with the classic protocol has then received the broker's error."""
    if protocol == "share":
        share_consumers.append(share.join(group, topic, client_id=client))
        return
    consumers[client] = consumer(client_id=client, group_id=group, group_protocol=protocol)
    consumers[client].subscribe([topic])
    if protocol == "classic":
        (message,) = eventually(lambda: consumers[client].consume(1, 0.1))
        assert message.error().code() == KafkaError.UNKNOWN_TOPIC_OR_PART, message.error()


def look_up(topic: str) -> None:
    """Asks once for a topic that does not exist, as an administrator does. librdkafka then repeats the request by itself."""
    error = admin().list_topics(topic, timeout=20).topics[topic].error
    assert error.code() == KafkaError.UNKNOWN_TOPIC_OR_PART, error


def fail_in_queue(group: str, topic: str, deliveries: int) -> None:
    """Takes this many deliveries from a queue. Rejects the record `bad`, releases `slow`, and accepts the others."""
    with share.join(group, topic) as member:
        share.take(member, deliveries, bad=share.REJECT, slow=share.RELEASE)


def begin(transactional_id: str, topic: str) -> None:
    """Writes a record in a transaction, which stays open."""
    if transactional_id not in producers:
        producers[transactional_id] = producer(transactional_id=transactional_id, transaction_timeout_ms=900000)
        producers[transactional_id].init_transactions(20)
    producers[transactional_id].begin_transaction()
    delivered(producers[transactional_id], topic, [b"in a transaction"])


def commit(transactional_id: str) -> None:
    producers[transactional_id].commit_transaction(20)


def abort(transactional_id: str) -> None:
    producers[transactional_id].abort_transaction(20)


for line in sys.stdin:
    name, *arguments = json.loads(line)
    globals()[name](*arguments)
    print("done", flush=True)
