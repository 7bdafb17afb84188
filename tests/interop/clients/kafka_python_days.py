"""Clients of kafka-python on ordinary days. See `ordinary_days.py`."""

import functools
import itertools
import math
import time
from contextlib import suppress
from typing import Any

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import CommitFailedError, KafkaConnectionError, KafkaError, KafkaTimeoutError, RebalanceInProgressError
from ordinary_days import FINISH, IN_FLIGHT_MAX, JOB_SECONDS, LOGS, ORDERS, PARTITIONS, PAUSE_SECONDS, SESSION_MS, Ledger, fail, report, run

# The library raises these whenever no broker is reachable, also during the restart of a single one.
UNREACHABLE = (KafkaConnectionError, KafkaTimeoutError)


def settings(servers: str) -> dict[str, Any]:
    return {"bootstrap_servers": servers.split(","), "reconnect_backoff_max_ms": 1000}


def write(servers: str) -> None:
    client = KafkaProducer(enable_idempotence=True, **settings(servers))
    sent, delivered = [0 for _ in PARTITIONS], [0 for _ in PARTITIONS]

    def on_delivery(index: int, _: object) -> None:
        delivered[index] += 1

    while not FINISH.wait(PAUSE_SECONDS):
        for index in (index for index in PARTITIONS if sent[index] < delivered[index] + IN_FLIGHT_MAX):
            with suppress(*UNREACHABLE):
                result = client.send(LOGS, b"%d" % sent[index], partition=index)
                result.add_callback(on_delivery, index).add_errback(lambda error: fail("a record has failed: %r" % error))
                sent[index] += 1
        report(sum(delivered))
    client.close()


def commit(client: KafkaConsumer, ledger: Ledger, records: dict[TopicPartition, list[Any]]) -> None:
    offsets = {place: OffsetAndMetadata(some[-1].offset + 1, "", some[-1].leader_epoch) for place, some in records.items()}
    for place, one in offsets.items():
        ledger.attempt(place, one.offset)
    try:
        client.commit(offsets)
        for place, one in offsets.items():
            ledger.acknowledge(place, one.offset)
    except KafkaError as error:
        assert error.retriable or isinstance(error, (CommitFailedError, RebalanceInProgressError, *UNREACHABLE)), repr(error)


def be_member(client: KafkaConsumer, ledger: Ledger, seconds: float) -> None:
    until = math.inf
    while time.monotonic() < until and not FINISH.is_set():
        with suppress(*UNREACHABLE):
            records = client.poll(2000 * PAUSE_SECONDS)
            for place, some in records.items():
                for one in some:
                    ledger.read(place, one.offset, int(one.value))
            if records:
                until = min(until, time.monotonic() + seconds)
                commit(client, ledger, records)
                for place in records:
                    ledger.compare(place, client.committed(place))


def read(group: str, seconds: float, servers: str) -> None:
    """Each member leaves so many seconds after its first record."""
    ledger, members = Ledger(), itertools.count(1)
    reading = {"group_id": group, "enable_auto_commit": False, "auto_offset_reset": "earliest", "session_timeout_ms": SESSION_MS}
    while not FINISH.wait(PAUSE_SECONDS):
        with suppress(*UNREACHABLE):
            client = KafkaConsumer(ORDERS, LOGS, **reading, **settings(servers))
            # Without metadata, it assigns nothing and joins again. If `poll` returns during that join, the library never completes it.
            client.topics()
            be_member(client, ledger, seconds)
            client.close()
            report(next(members))


member, job = functools.partial(read, "kafka-python-member", math.inf), functools.partial(read, "kafka-python-job", JOB_SECONDS)
run({"write": write, "member": member, "job": job})
