"""confluent-kafka (librdkafka) uses everything that a cluster stores while its nodes fail.

* `python confluent_kafka_faults.py HOST:PORT,… TOPIC PARTITIONS` runs until its standard input ends. Beside the producers of
  `confluent_kafka_failover.py`, a classic group and a consumer group read and commit, and an administrator creates topics and ACLs.
* It prints `problem: …` for each anomaly and exits with 1.
* `python confluent_kafka_faults.py plant` shows that each kind of anomaly is found.
"""

import logging
import os
import re
import sys
import threading
import time
import traceback
from collections import Counter
from pathlib import Path

import anomalies
from confluent_kafka import OFFSET_END, Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AclBinding, AclBindingFilter, AclOperation, AclPermissionType, AdminClient, NewTopic, ResourcePatternType, ResourceType
from confluent_kafka_failover import SECONDS, TRANSACTORS, Work, plant, problems
from deadlocks import use_unless_deadlocked

PROTOCOLS = ["classic", "consumer"]
# A member is replaced after this time, so that the group often continues from its commits.
MEMBER_SECONDS = 8
ACLS_PER_TOPIC = 40
HAS_KAFKA = os.environ.get("HAS_KAFKA") == "true"
# A commit that takes this long may have timed out.
SLOW_COMMIT_SECONDS = 0.9
# The time within which a broker of Apache Kafka may store such a commit after later ones.
LATE_COMMIT_SECONDS = 5
# Leaves the processor to others, in measurements and long runs.
IS_LIGHT = os.environ.get("IS_LIGHT") == "true"
# The longest wait of a fetch.
WAIT_MS = 500 if IS_LIGHT else 100
# The folder of the cluster.
NODES = Path(os.environ.get("NODES", "."))


def member_log(group: str) -> logging.Logger:
    """The log of a group's members, in the folder of the cluster. It shows which offsets they committed, and which they were given."""
    logger, file = logging.Logger(group), logging.FileHandler(NODES / ("group-%s.log" % group))
    file.setFormatter(logging.Formatter("%(created).3f %(message)s"))
    logger.addHandler(file)
    return logger


class Resets(logging.Handler):
    """Finds in the log of a member that a leader has rejected its first offset. The first record then says nothing about the commit."""

    def __init__(self, runs: dict[int, anomalies.Run]) -> None:
        super().__init__()
        self.runs = runs

    def emit(self, record: logging.LogRecord) -> None:
        line = re.search(r"\[(\d+)\]: offset reset \(at offset (\d+) ", record.getMessage())
        run = self.runs.get(int(line[1])) if line else None
        if line and run and not run.records and run.reset_from is None:
            run.reset_from = int(line[2])


class Everything(Work):
    """Producers, consumers and an administrator."""

    PAUSE = 0.2 if IS_LIGHT else 0.02
    # A broker of Apache Kafka that gains a partition can reject one request as a follower and the next one for its sequence number.
    ALLOWS_NEW_EPOCHS = HAS_KAFKA

    def __init__(self, servers: str, topic: str, partitions: int) -> None:
        super().__init__(servers, topic, partitions)
        self.reads = anomalies.Reads()
        self.reading = {**self.common, "enable.auto.commit": False, "auto.offset.reset": "earliest", "fetch.min.bytes": 5000, "fetch.wait.max.ms": WAIT_MS}
        self.readers: dict[str, Consumer] = {}
        self.commits = {protocol: [0] * partitions for protocol in PROTOCOLS}
        self.admin = AdminClient(self.common)
        self.topics: set[str] = set()
        self.acls: set[str] = set()
        self.refusals: Counter[str] = Counter()

    def before_end(self, name: str, number: int, is_commit: bool) -> None:
        """Reads within the transaction."""
        if name not in self.readers:
            self.readers[name] = Consumer({**self.reading, "group.id": "unused"})
            self.readers[name].assign([TopicPartition(self.topic, partition, OFFSET_END) for partition in range(self.partitions)])
        values = [message.value().decode() for message in self.readers[name].consume(10000, 1 if IS_LIGHT else 0.1) if message.error() is None]
        self.reads.sources["%s %d" % (name, number)] = [value for value in values if not value.startswith("plain")]
        if is_commit:
            self.reads.commit_times["%s %d" % (name, number)] = time.monotonic()

    def consume(self, protocol: str) -> None:
        """Reads as the only member of a group, at least until it has committed for each partition."""
        committed, reached = self.commits[protocol], [0] * self.partitions
        runs: dict[int, anomalies.Run] = {}
        late: list[tuple[float, TopicPartition]] = []
        logger = member_log(protocol)
        logger.addHandler(Resets(runs))

        def assigned(_: Consumer, places: list[TopicPartition]) -> None:
            for index in (place.partition for place in places):
                runs[index] = anomalies.Run(index, committed[index], reached[index])
                self.reads.runs.append(runs[index])

        def is_done() -> bool:
            return self.is_over.is_set() and (all(committed) or time.monotonic() > self.last + SECONDS)

        session = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000} if protocol == "classic" else {}

        def create() -> Consumer:
            return Consumer({**self.reading, **session, "group.id": protocol, "group.protocol": protocol, "debug": "cgrp"}, logger=logger)

        def be_member(client: Consumer) -> None:
            client.subscribe([self.topic], on_assign=assigned)
            until, due = time.monotonic() + MEMBER_SECONDS, 0.0
            has_uncommitted = False
            while time.monotonic() < until and not is_done():
                # Also without a further record: a member can read all that are left between two commits.
                if has_uncommitted and time.monotonic() > due:
                    self.commit(client, committed, late)
                    logger.info("acknowledged commits: %r", committed)
                    has_uncommitted, due = False, time.monotonic() + 0.2
                message = client.poll(0.1)
                if message is None or message.error() is not None:
                    continue
                run = runs[message.partition()]
                if not run.records:
                    logger.info("partition %d starts at %d; the last commit was %d", run.partition, message.offset(), run.committed)
                run.records.append((message.offset(), message.value().decode(), time.monotonic()))
                reached[message.partition()] = max(reached[message.partition()], message.offset() + 1)
                has_uncommitted = True
            client.close()

        while not is_done():
            use_unless_deadlocked(create, be_member)

    @staticmethod
    def commit(client: Consumer, committed: list[int], late: list[tuple[float, TopicPartition]]) -> None:
        """Raises `committed` to the offsets that the group must have from now on. `late` has those that may still replace them."""
        # These calls keep Python's lock, so a deadlock of this client would stop all others.
        began, positions = time.monotonic(), client.position(client.assignment()) if HAS_KAFKA else []
        try:
            places = client.commit(asynchronous=False)
        except KafkaException:
            places = []
        ended = time.monotonic()
        late[:] = [(since, place) for since, place in late if began < since + LATE_COMMIT_SECONDS]
        if HAS_KAFKA and ended > began + SLOW_COMMIT_SECONDS:
            late += [(ended, place) for place in positions if place.offset >= 0]
        for place in places:
            if place.error is None and place.offset >= 0:
                committed[place.partition] = min([place.offset] + [other.offset for _, other in late if other.partition == place.partition])

    def administer(self) -> None:
        number = 0
        while not self.is_over.wait(3 if IS_LIGHT else 0.3):
            name, number = "created-%d" % number, number + 1
            acl = AclBinding(ResourceType.TOPIC, name, ResourcePatternType.LITERAL, "User:reader", "*", AclOperation.READ, AclPermissionType.ALLOW)
            try:
                if len(self.acls) >= ACLS_PER_TOPIC * len(self.topics):
                    self.admin.create_topics([NewTopic(name, 1)], request_timeout=3, operation_timeout=3)[name].result()
                    self.topics.add(name)
                self.admin.create_acls([acl], request_timeout=3)[acl].result()
                self.acls.add(name)
            except KafkaException as failure:
                self.refusals[failure.args[0].str()[:60]] += 1

    def missing_metadata(self) -> list[str]:
        """The acknowledged topics and ACLs that a broker does not list now."""
        lost = ["lost topic: " + name for name in self.topics - set(self.admin.list_topics(timeout=SECONDS).topics)]
        every = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
        return lost + ["lost ACL: " + name for name in self.acls - {acl.name for acl in self.admin.describe_acls(every, request_timeout=SECONDS).result()}]

    def losses(self) -> list[str]:
        """The acknowledged topics, ACLs and offsets that are missing."""
        # Any broker may answer, from its own copy of the metadata. A majority acknowledges a change, so that copy can still lack the last ones.
        deadline = time.monotonic() + SECONDS
        while (lost := self.missing_metadata()) and time.monotonic() < deadline:
            time.sleep(0.1)
        for group, committed in self.commits.items():
            client = Consumer({**self.reading, "group.id": group})
            stored = client.committed([TopicPartition(self.topic, partition) for partition in range(self.partitions)], timeout=SECONDS)
            lost += ["lost commit: %r of group %s" % (place, group) for place in stored if place.offset < committed[place.partition]]
            client.close()
        return lost


def main(servers: str, topic: str, partitions: int) -> int:
    # The test shows only the standard output.
    sys.excepthook = lambda kind, error, trace: traceback.print_exception(kind, error, trace, file=sys.stdout)
    work = Everything(servers, topic, partitions)
    threading.excepthook = lambda failure: work.failures.append("a client failed: %r" % failure.exc_value)
    threads = [threading.Thread(target=work.write), threading.Thread(target=work.administer)]
    threads += [threading.Thread(target=work.transact, args=("transactor-%d" % number,)) for number in range(TRANSACTORS)]
    threads += [threading.Thread(target=work.consume, args=(protocol,)) for protocol in PROTOCOLS]
    work.until_told(threads)
    log = work.read()
    found = work.failures + problems(work.history, log) + anomalies.anomalies(work.reads, log) + work.losses()
    for problem in found[:50]:
        print("problem: %s" % problem)
    ended = [is_committed for _, is_committed in work.history.transactions.values()]
    polled = sum(len(run.records) for run in work.reads.runs)
    print(
        "%d records, %d polled; %d transactions committed, %d aborted, %d unknown; %d topics, %d ACLs; slowest record %.1f s"
        % (len(log), polled, ended.count(True), ended.count(False), ended.count(None), len(work.topics), len(work.acls), work.slowest)
    )
    print("errors of the administrator: %r" % dict(work.refusals))
    return 1 if found or not log else 0


if __name__ == "__main__":
    if sys.argv[1] == "plant":
        print("%d faults found" % (plant() + anomalies.plant()))
        sys.exit()
    status = main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
    sys.stdout.flush()
    # Not sys.exit: a client thread that does not end must not keep a finished program alive.
    os._exit(status)
