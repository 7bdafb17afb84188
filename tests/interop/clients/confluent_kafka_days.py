"""Clients of confluent-kafka (librdkafka) on ordinary days. See `ordinary_days.py`."""

import functools
import itertools
import math
import queue
import threading
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from deadlocks import use_unless_deadlocked
from ordinary_days import COPIES, FINISH, IN_FLIGHT_MAX, JOB_SECONDS, LOGS, ORDERS, PARTITIONS, PAUSE_SECONDS, SESSION_MS, Ledger, fail, report, run

SECONDS = 20
HANG_SECONDS = 8
JOIN_SECONDS = 15


def settings(servers: str) -> dict[str, Any]:
    def on_error(error: KafkaError) -> None:
        if error.fatal():
            fail("fatal error: %s" % error)

    return {"bootstrap.servers": servers, "error_cb": on_error, "reconnect.backoff.max.ms": 1000}


def consumer(servers: str, group: str) -> Consumer:
    reading = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest", "session.timeout.ms": SESSION_MS}
    return Consumer({**settings(servers), **reading})


def poll(client: Consumer) -> list[Message]:
    messages = client.consume(1000, 2 * PAUSE_SECONDS)
    for error in filter(None, (message.error() for message in messages)):
        assert not error.fatal(), error
        if error.code() == KafkaError.NOT_COORDINATOR and "Failed to fetch committed offsets" in error.str():
            # librdkafka never asks again (its issue 5586).
            client.assign([TopicPartition(one.topic, one.partition) for one in client.assignment()])
    return [message for message in messages if message.error() is None]


def never_joins(client: Consumer, subscribed_at: float) -> bool:
    """librdkafka 2.16 asks a broker for the topics before its first join. If that broker leaves the metadata, it waits without a retry."""
    is_stuck = time.monotonic() > subscribed_at + JOIN_SECONDS and not client.memberid()
    if is_stuck:
        print("replaced a consumer that has no member id", flush=True)
    return is_stuck


def write(servers: str) -> None:
    client = Producer({**settings(servers), "enable.idempotence": True})
    sent, delivered = [0 for _ in PARTITIONS], [0 for _ in PARTITIONS]

    def on_delivery(error: KafkaError | None, message: Message) -> None:
        assert error is None, error
        delivered[message.partition()] += 1

    while not FINISH.wait(PAUSE_SECONDS):
        for index in (index for index in PARTITIONS if sent[index] < delivered[index] + IN_FLIGHT_MAX):
            client.produce(ORDERS, b"%d" % sent[index], partition=index, on_delivery=on_delivery)
            sent[index] += 1
        client.poll(0)
        report(sum(delivered))
    assert client.flush(SECONDS) == 0


def commit(client: Consumer, ledger: Ledger, messages: list[Message]) -> None:
    """Commits the offsets after these messages with their leader epochs, and reads them back."""
    last = {(one.topic(), one.partition()): one for one in messages}
    offsets = [TopicPartition(*place, one.offset() + 1, leader_epoch=one.leader_epoch()) for place, one in last.items()]
    for one in offsets:
        ledger.attempt((one.topic, one.partition), one.offset)
    try:
        for one in client.commit(offsets=offsets, asynchronous=False):
            if one.error is None:
                ledger.acknowledge((one.topic, one.partition), one.offset)
        compare(client, ledger)
    except KafkaException as failure:
        assert not failure.args[0].fatal(), failure


def compare(client: Consumer, ledger: Ledger) -> None:
    places = [TopicPartition(topic, index) for topic in (ORDERS, LOGS) for index in PARTITIONS]
    for one in client.committed(places, 2):
        if one.error is None:
            ledger.compare((one.topic, one.partition), one.offset)


def read(group: str, seconds: float, servers: str) -> None:
    """Each member leaves so many seconds after its first record."""
    ledger = Ledger()

    def be_member(client: Consumer) -> None:
        client.subscribe([ORDERS, LOGS])
        subscribed_at, until = time.monotonic(), math.inf
        while time.monotonic() < until and not FINISH.is_set() and not never_joins(client, subscribed_at):
            messages = poll(client)
            for one in messages:
                ledger.read((one.topic(), one.partition()), one.offset(), int(one.value()))
            if messages:
                subscribed_at, until = math.inf, min(until, time.monotonic() + seconds)
                commit(client, ledger, messages)
        client.close()

    for members in itertools.takewhile(lambda _: not FINISH.is_set(), itertools.count(1)):
        use_unless_deadlocked(lambda: consumer(servers, group), be_member)
        report(members)


def retry(call: Callable[[], None]) -> None:
    """Raises only errors that require an abort, and fatal ones."""
    while True:
        try:
            return call()
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


class Hang(Exception):
    """librdkafka 2.16 keeps a group's coordinator in a cache after that broker has left the metadata, and never connects to it again."""


def send_offsets(writer: Producer, offsets: list[TopicPartition], group: object) -> None:
    """Raises `Hang` if the call does not return."""
    results: queue.Queue[KafkaException | None] = queue.Queue()

    def send() -> None:
        try:
            retry(lambda: writer.send_offsets_to_transaction(offsets, group, SECONDS))
            results.put(None)
        except KafkaException as failure:
            results.put(failure)

    threading.Thread(target=send, daemon=True).start()
    try:
        if failure := results.get(timeout=HANG_SECONDS):
            raise failure
    except queue.Empty:
        raise Hang from None


def copy(servers: str) -> None:
    """Writes the offset of each order to the same partition of `copies`, exactly once. Its producer is replaced only after a `Hang`."""
    # Without this strategy, a single broker's restart causes one too.
    writing = {**settings(servers), "transactional.id": "copy", "metadata.recovery.strategy": "none"}
    writers: list[Producer] = []
    commits = itertools.count(1)

    def add_writer() -> None:
        writers.append(Producer(writing))
        retry(lambda: writers[-1].init_transactions(SECONDS))

    def transact(reader: Consumer, writer: Producer, messages: list[Message]) -> None:
        writer.begin_transaction()
        for one in messages:
            writer.produce(COPIES, b"%d" % one.offset(), partition=one.partition())
        ends = {one.partition(): one.offset() + 1 for one in messages}
        send_offsets(writer, [TopicPartition(ORDERS, *end) for end in ends.items()], reader.consumer_group_metadata())
        retry(lambda: writer.commit_transaction(SECONDS))

    def copy_until_abort(reader: Consumer) -> None:
        reader.subscribe([ORDERS])
        writer, subscribed_at = writers[-1], time.monotonic()
        try:
            while not FINISH.is_set() and not never_joins(reader, subscribed_at):
                if messages := poll(reader):
                    subscribed_at = math.inf
                    transact(reader, writer, messages)
                    report(next(commits))
        except Hang:
            print("replaced a producer that hangs inside librdkafka", flush=True)
            add_writer()
        except KafkaException as failure:
            assert failure.args[0].txn_requires_abort(), failure
            writer.flush(SECONDS)
            retry(lambda: writer.abort_transaction(SECONDS))
        reader.close()

    add_writer()
    while not FINISH.is_set():
        use_unless_deadlocked(lambda: consumer(servers, "copy"), copy_until_abort)


def check_copies(servers: str) -> None:
    client = Consumer({**settings(servers), "group.id": "check", "enable.auto.commit": False, "enable.partition.eof": True})
    for index in PARTITIONS:
        _, end = client.get_watermark_offsets(TopicPartition(ORDERS, index), SECONDS)
        client.assign([TopicPartition(COPIES, index, OFFSET_BEGINNING)])
        copied: list[int] = []
        while (message := client.poll(SECONDS)) and message.error() is None:
            copied.append(int(message.value()))
        wrong = next(((at, one) for at, one in enumerate(copied) if at != one), None)
        assert wrong is None and len(copied) == end, "partition %d: %d copies of %d orders; the first wrong one: %r" % (index, len(copied), end, wrong)
        print("partition %d: %d orders were copied once" % (index, end))


member, job = functools.partial(read, "librdkafka-member", math.inf), functools.partial(read, "librdkafka-job", JOB_SECONDS)
run({"write": write, "member": member, "job": job, "copy": copy, "check": check_copies})
