"""Producers of confluent-kafka (librdkafka) for a cluster whose nodes fail, and the ledger of what was acknowledged.

* One idempotent producer for each partition writes numbers. Transactional producers write each number to two partitions.
* No idempotent producer writes to several partitions: if one of them rejects a sequence number, librdkafka starts a new epoch for all, and
  can write a batch twice (its issue 4953), with Apache Kafka too.
* It also starts a new epoch if a request is rejected for its sequence number because an earlier one has failed. Where a test allows that,
  the records that were under way at this moment may exist once more.
* At the end, each acknowledged record must exist once, in order and at its offset. Aborted records must not.
"""

import faulthandler
import logging
import random
import re
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

TRANSACTORS = 2
"""So many records of a partition wait for their acknowledgement."""
UNDER_WAY_MAX = 50
SECONDS = 60
LEADER_CHANGES = {KafkaError.NOT_LEADER_FOR_PARTITION, KafkaError.LEADER_NOT_AVAILABLE, KafkaError.OFFSET_NOT_AVAILABLE}

"""Partition and offset, and what lies there."""
Found = list[tuple[int, int, str]]


@dataclass
class History:
    """What was acknowledged."""

    """By partition: the offsets of the numbers 0, 1, 2 …; `None` where the client only learnt that it is there."""
    written: dict[int, list[int | None]] = field(default_factory=dict)
    """By name and number: the two partitions, and whether it was committed; `None` where nobody knows."""
    transactions: dict[tuple[str, int], tuple[tuple[int, int], bool | None]] = field(default_factory=dict)
    """By partition: the numbers that were under way each time that the producer started a new epoch."""
    resent: dict[int, list[range]] = field(default_factory=dict)


def without_resent(there: list[tuple[int, int]], resent: list[range]) -> list[tuple[int, int]]:
    """Removes from numbers and offsets the first attempt of what a producer has sent again in a new epoch."""
    kept: list[tuple[int, int]] = []
    unused = list(resent)
    for number, offset in there:
        if kept and number <= kept[-1][0]:
            epoch = next((numbers for numbers in unused if number in numbers and kept[-1][0] in numbers), None)
            if epoch is not None:
                unused.remove(epoch)
                kept = [earlier for earlier in kept if earlier[0] < number]
        kept.append((number, offset))
    return kept


def problems(history: History, found: Found) -> list[str]:
    """The differences between the ledger and the log."""
    said: list[str] = []
    plain: dict[int, list[tuple[int, int]]] = {}
    transactional: dict[tuple[str, int], list[int]] = {}
    last: dict[tuple[int, str], int] = {}
    for partition, offset, value in found:
        writer, number = value.split(" ")
        if writer == "plain":
            plain.setdefault(partition, []).append((int(number), offset))
            continue
        transactional.setdefault((writer, int(number)), []).append(partition)
        if last.get((partition, writer), -1) > int(number):
            said.append("partition %d: %s %s comes too late" % (partition, writer, number))
        last[partition, writer] = int(number)
    for partition, offsets in history.written.items():
        there = without_resent(plain.get(partition, []), history.resent.get(partition, []))
        known = dict(there)
        expected = [(number, known.get(number, -1) if offset is None else offset) for number, offset in enumerate(offsets)]
        if there == expected:
            continue
        lost, more = sorted(set(expected) - set(there)), sorted(set(there) - set(expected))
        said.append("partition %d: not there %r, there otherwise %r, %d of %d records" % (partition, lost[:5], more[:5], len(there), len(expected)))
    for key, (partitions, is_committed) in history.transactions.items():
        seen = sorted(transactional.pop(key, []))
        allowed: list[list[int]] = [sorted(partitions)] if is_committed is not False else []
        if not is_committed:
            allowed.append([])
        if seen not in allowed:
            said.append("transaction %s %d (committed: %s) of partitions %r is in %r" % (*key, is_committed, partitions, seen))
    said.extend("transaction %s %d was never begun" % key for key in transactional)
    return said


def end_offset(client: Consumer, partition: TopicPartition) -> int:
    """The high watermark. librdkafka does not ask again if the leader has just changed, which the last fault can still cause."""
    deadline = time.monotonic() + SECONDS
    while True:
        try:
            return int(client.get_watermark_offsets(partition, timeout=SECONDS)[1])
        except KafkaException as failure:
            if failure.args[0].code() not in LEADER_CHANGES or time.monotonic() > deadline:
                raise
            client.list_topics(partition.topic, timeout=SECONDS)


class NewEpochs(logging.Handler):
    """Finds in the log of a producer that it starts a new epoch after a rejected sequence number."""

    def __init__(self, found: Callable[[], None]) -> None:
        super().__init__()
        self.found = found
        self.ended: set[str] = set()

    def emit(self, record: logging.LogRecord) -> None:
        # Each rejected request has such a line, with the producer ID and epoch that end.
        line = re.search(r"for (PID\S+) epoch bump .*: skipped sequence numbers", record.getMessage())
        if line and line[1] not in self.ended:
            self.ended.add(line[1])
            self.found()


class Work:
    """The producers."""

    # Seconds between two numbers.
    PAUSE = 0.002
    # Further settings of the idempotent producers.
    WRITING: dict[str, int] = {"message.timeout.ms": 0, "topic.metadata.refresh.interval.ms": 1000, "max.in.flight": 5}
    ALLOWS_NEW_EPOCHS = False

    def __init__(self, servers: str, topic: str, partitions: int) -> None:
        self.common = {"bootstrap.servers": servers, "socket.timeout.ms": 5000, "reconnect.backoff.max.ms": 500}
        self.topic, self.partitions = topic, partitions
        self.history = History(written={partition: [] for partition in range(partitions)})
        self.is_over = threading.Event()
        self.failures: list[str] = []
        self.done = 0
        self.last, self.pause, self.slowest = time.monotonic(), 0.0, 0.0

    def note(self) -> None:
        """Something was acknowledged."""
        now = time.monotonic()
        self.pause, self.last, self.done = max(self.pause, now - self.last), now, self.done + 1

    def write(self) -> None:
        """Writes numbers to all partitions, in the order in which they are acknowledged."""
        sent = [0] * self.partitions
        clients = [self.producer(partition, sent) for partition in range(self.partitions)]
        since: dict[tuple[int, int], float] = {}

        def acknowledged(error: KafkaError | None, message: Message) -> None:
            if error is not None:
                self.failures.append("partition %d: %s" % (message.partition(), error))
                self.is_over.set()
                return
            offsets = self.history.written[message.partition()]
            if message.value() != b"plain %d" % len(offsets):
                self.failures.append("partition %d: %r is acknowledged before %d" % (message.partition(), message.value(), len(offsets)))
            self.slowest = max(self.slowest, time.monotonic() - since.pop((message.partition(), len(offsets))))
            offsets.append(message.offset())
            self.note()

        while not self.is_over.is_set():
            for partition, client in enumerate(clients):
                if sent[partition] - len(self.history.written[partition]) < UNDER_WAY_MAX:
                    since[partition, sent[partition]] = time.monotonic()
                    client.produce(self.topic, b"plain %d" % sent[partition], partition=partition, on_delivery=acknowledged)
                    sent[partition] += 1
                client.poll(0)
            time.sleep(self.PAUSE)
        if sum(client.flush(SECONDS) for client in clients) > 0:
            self.failures.append("not everything was acknowledged in the end")

    def producer(self, partition: int, sent: list[int]) -> Producer:
        settings = {**self.common, "enable.idempotence": True, "linger.ms": 1, **self.WRITING}
        if not self.ALLOWS_NEW_EPOCHS:
            return Producer(settings)
        resent, logger = self.history.resent.setdefault(partition, []), logging.Logger("producer")
        logger.addHandler(NewEpochs(lambda: resent.append(range(len(self.history.written[partition]), sent[partition]))))
        return Producer({**settings, "debug": "eos"}, logger=logger)

    def transact(self, name: str) -> None:
        """Writes each number to two partitions at once, or to none."""
        chance, number = random.Random(name), 0
        client: Producer | None = None
        while not self.is_over.is_set():
            if client is None:
                client = self.transactor(name)
                continue
            partitions = chance.sample(range(self.partitions), 2)
            is_to_be = chance.randrange(4) != 0
            key, both = (name, number), (partitions[0], partitions[1])
            number += 1
            self.history.transactions[key] = (both, None)
            try:
                client.begin_transaction()
                for partition in both:
                    client.produce(self.topic, b"%s %d" % (name.encode(), key[1]), partition=partition)
                self.before_end(name, key[1], is_to_be)
                if is_to_be:
                    self.end(client.commit_transaction)
                else:
                    # An abort drops batches that wait for a retry, and librdkafka reuses their sequence numbers even if they were stored.
                    client.flush(SECONDS)
                    self.end(client.abort_transaction)
                self.history.transactions[key] = (both, is_to_be)
                self.note()
            except KafkaException as failure:
                error = failure.args[0]
                if error.txn_requires_abort():
                    try:
                        self.end(client.abort_transaction)
                        self.history.transactions[key] = (both, False)
                        continue
                    except KafkaException:
                        pass
                # The next producer with this name aborts the transaction.
                client = None
        if client is None:
            self.transactor(name)

    def before_end(self, name: str, number: int, is_commit: bool) -> None:
        """Runs in each transaction after its writes."""

    def transactor(self, name: str) -> Producer | None:
        client = Producer({**self.common, "transactional.id": name, "transaction.timeout.ms": 20000, "message.timeout.ms": 15000})
        try:
            client.init_transactions(SECONDS)
            return client
        except KafkaException:
            return None

    def end(self, way: object) -> None:
        """Commits or aborts, and asks again as long as that may help."""
        assert callable(way)
        while True:
            try:
                return way(SECONDS)
            except KafkaException as failure:
                if not failure.args[0].retriable():
                    raise

    def until_told(self, threads: list[threading.Thread]) -> None:
        """Lets these work until the standard input ends, and tells how much was acknowledged."""
        for thread in threads:
            thread.start()

        def tell() -> None:
            while not self.is_over.wait(0.1):
                print("done %d" % self.done, flush=True)

        threading.Thread(target=tell).start()
        sys.stdin.read()
        # After a failed test, the cluster is gone and clients would retry without end. A client that hangs shows where.
        faulthandler.dump_traceback_later(5 * SECONDS, file=sys.stdout, exit=True)
        self.is_over.set()
        for thread in threads:
            thread.join()

    def read(self) -> Found:
        """All committed records."""
        client = Consumer({**self.common, "group.id": "unused", "enable.auto.commit": False, "isolation.level": "read_committed", "auto.offset.reset": "error"})
        ends = {partition: end_offset(client, TopicPartition(self.topic, partition)) for partition in range(self.partitions)}
        client.assign([TopicPartition(self.topic, partition, OFFSET_BEGINNING) for partition in ends])
        found, deadline = [], time.monotonic() + SECONDS
        while any(place.offset < ends[place.partition] for place in client.position([TopicPartition(self.topic, partition) for partition in ends])):
            if time.monotonic() > deadline:
                self.failures.append("the end of the log is not reached: an open transaction is left")
                break
            for message in client.consume(1000, 0.2):
                if message.error() is None:
                    found.append((message.partition(), message.offset(), message.value().decode()))
        client.close()
        return found


def plant() -> int:
    """Plants a fault of each kind, and returns their number."""
    history = History(written={0: [0, 1, 3], 1: [1, 2]}, transactions={("t", 0): ((0, 1), True), ("t", 1): ((0, 1), False), ("t", 2): ((0, 1), None)})
    right: Found = [(0, 0, "plain 0"), (0, 1, "plain 1"), (0, 2, "t 0"), (0, 3, "plain 2"), (1, 0, "t 0"), (1, 1, "plain 0"), (1, 2, "plain 1")]
    assert problems(history, right) == []
    without_offset = History(written={0: [0, None, 3], 1: [1, 2]}, transactions=history.transactions)
    assert problems(without_offset, right) == []
    assert problems(without_offset, [found for found in right if found != (0, 1, "plain 1")]) != []
    both = [*right, (0, 9, "t 2"), (1, 9, "t 2")]
    assert problems(history, both) == []
    faults = {
        "a record is lost": right[1:],
        "the last record is lost": right[:-1],
        "a record is there twice": [*right, (1, 3, "plain 1")],
        "two records changed places": [(0, 0, "plain 1"), (0, 1, "plain 0"), *right[2:]],
        "a record is elsewhere": [*right[:3], (0, 4, "plain 2"), *right[4:]],
        "a record was never sent": [*right, (1, 3, "plain 2")],
        "a committed transaction is lost": [found for found in right if found[2] != "t 0"],
        "half of a transaction is lost": [found for found in right if found != (1, 0, "t 0")],
        "a transaction is there twice": [*right, (0, 5, "t 0"), (1, 5, "t 0")],
        "an aborted transaction is there": [*right, (0, 5, "t 1"), (1, 5, "t 1")],
        "half of an unknown transaction is there": [*right, (0, 5, "t 2")],
        "transactions changed places": [(0, 1, "t 2"), (1, 1, "t 2"), *right],
    }
    missed = [name for name, found in faults.items() if not problems(history, found)]
    assert not missed, missed
    # A new epoch explains one repetition of the records that were under way, and nothing else.
    twice = [(0, 0), (1, 1), (2, 2), (1, 3), (2, 4)]
    assert without_resent(twice, [range(1, 3)]) == [(0, 0), (1, 3), (2, 4)]
    assert without_resent(twice, [range(2, 3)]) == [(0, 0), (1, 1), (2, 2), (1, 3), (2, 4)]
    assert without_resent([*twice, (2, 5)], [range(1, 3)]) == [(0, 0), (1, 3), (2, 4), (2, 5)]
    return len(faults)
