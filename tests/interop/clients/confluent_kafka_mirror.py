"""Writes transactions to a source until standard input ends, then compares what consumers get from it and from its mirror.

The arguments are the servers of both. `tests/interop/mirror/sources.rs` creates the topics, kills brokers and compares the bytes.
Each transaction writes to all partitions, and commits offsets of a group. Every third one is aborted.
"""

import select
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

SOURCE, MIRROR = sys.argv[1:3]
PARTITIONS = range(2)
RECORDS_PER_BATCH = 5
TIMEOUT_SECONDS = 120
# After this time, a new producer replaces one whose call has not returned.
CALL_SECONDS = 30
QUICK_RETRIES = {"reconnect.backoff.max.ms": 500, "retry.backoff.max.ms": 300, "topic.metadata.refresh.interval.ms": 1000}


class Record(NamedTuple):
    offset: int
    key: bytes
    value: bytes | None


def connect(servers: str) -> Consumer:
    settings = {"group.id": "billing", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    return Consumer({"bootstrap.servers": servers, "isolation.level": "read_committed", **settings, **QUICK_RETRIES})


def write(group: object) -> set[int]:
    """Returns the numbers of the acknowledged transactions."""
    admin = AdminClient({"bootstrap.servers": SOURCE, **QUICK_RETRIES})
    committed: set[int] = set()
    producer = None
    number = 0
    # The last transaction must be complete.
    while not select.select([sys.stdin], [], [], 0.05)[0] or number not in committed:
        number += 1
        try:
            if producer is None:
                producer = Producer({"bootstrap.servers": SOURCE, "transactional.id": "load", "compression.type": "lz4", **QUICK_RETRIES})
                producer.init_transactions(CALL_SECONDS)
            producer.begin_transaction()
            write_batches(producer, number)
            offsets = [TopicPartition("ledger", partition, len(committed), f"transaction {number}") for partition in PARTITIONS]
            producer.send_offsets_to_transaction(offsets, group, CALL_SECONDS)
            if is_aborted(number):
                producer.abort_transaction(CALL_SECONDS)
                # Often inside a batch. A request may fail during an election; the comparison checks that some have succeeded.
                admin.delete_records([TopicPartition("trimmed", partition, len(committed) * RECORDS_PER_BATCH) for partition in PARTITIONS])
            else:
                producer.commit_transaction(CALL_SECONDS)
                committed.add(number)
            print("done", number, flush=True)
        except KafkaException as error:
            print(f"transaction {number} failed: {error}", flush=True)
            assert number < max(committed, default=0) + 10, "the source accepts no transactions"
            producer = None
    return committed


def is_aborted(number: int) -> bool:
    return number % 3 == 0


def write_batches(producer: Producer, number: int) -> None:
    value = b"%d" % number
    for partition in PARTITIONS:
        for topic in ["ledger", "trimmed", "expiring", "compacted"]:
            # Later transactions overwrite these keys, but each key has its last value in another place of the log.
            for key in range(number, number + RECORDS_PER_BATCH):
                producer.produce(topic, value, b"%d" % key, partition)
        if number % 4 == 0:
            producer.produce("compacted", None, b"%d" % (number // 2), partition)
    # An abort would discard the records that are not sent yet.
    producer.flush(CALL_SECONDS)


def read(consumer: Consumer, topic: str, partition: int) -> list[Record]:
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
    records: list[Record] = []
    while True:
        record = consumer.poll(TIMEOUT_SECONDS)
        assert record is not None, f"{topic}-{partition} has no end"
        if record.error() is not None:
            assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
            consumer.unassign()
            return records
        records.append(Record(record.offset(), record.key(), record.value()))


def compare_records(sides: list[Consumer], topic: str, partition: int, committed: set[int]) -> None:
    there, here = (read(side, topic, partition) for side in sides)
    name = f"{topic}-{partition}"
    numbers = {int(record.value) for record in here if record.value is not None}
    assert max(committed) in numbers, f"{name} lacks the last transaction"
    assert not any(map(is_aborted, numbers)), f"{name} has aborted records: {numbers}"
    if topic == "compacted":
        assert last_values(here) == last_values(there), f"{name} differs: {set(here) ^ set(there)}"
        assert max(len(here), len(there)) < len(committed) * RECORDS_PER_BATCH, f"{name} is not compacted on both sides"
        return
    assert here == there, f"{name} differs: {set(here) ^ set(there)}"
    if topic == "ledger":
        assert committed <= numbers, f"{name} lacks {committed - numbers}"
    else:
        assert min(committed) not in numbers, f"{name} still has its first records"


def last_values(records: list[Record]) -> dict[bytes, Record]:
    return {record.key: record for record in records}


def compare_offsets(sides: list[Consumer], expected: tuple[int, str]) -> None:
    for side in sides:
        for found in side.committed([TopicPartition("ledger", partition) for partition in PARTITIONS], TIMEOUT_SECONDS):
            assert (found.offset, found.metadata) == expected, f"{found} with {found.metadata!r} is not {expected}"


def eventually(check: Callable[..., None], *arguments: object) -> None:
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return check(*arguments)
        except (AssertionError, KafkaException):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def main() -> None:
    # The test shows only standard output.
    sys.stderr = sys.stdout
    member = connect(SOURCE)
    # Creates the topic of the offsets, so that the first transaction finds a coordinator.
    eventually(member.committed, [TopicPartition("ledger", 0)], CALL_SECONDS)
    committed = write(member.consumer_group_metadata())
    sides = [connect(SOURCE), connect(MIRROR)]
    for topic in ["ledger", "trimmed", "compacted", "expiring"]:
        for partition in PARTITIONS:
            eventually(compare_records, sides, topic, partition, committed)
    eventually(compare_offsets, sides, (len(committed) - 1, f"transaction {max(committed)}"))
    print(f"both sides have {len(committed)} committed transactions")


main()
