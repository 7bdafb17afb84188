"""Up to twenty confluent-kafka consumers that come, pause, leave and die while records are produced.

Nothing is lost, no offset goes back, no partition has two owners, and the group settles. `KLAMM_TEST_SECONDS` says how long they do so,
`KLAMM_TEST_SEED` what they do.
"""

import os
import random
import signal
import subprocess
import sys
import tempfile
import time

from confluent_kafka import ConsumerGroupState, ConsumerGroupTopicPartitions, KafkaException

import harness
from confluent_kafka_base import admin, created_topic, producer
from harness import BOOTSTRAP, cases_for, eventually, main, new_topic

SECONDS = int(os.environ.get("KLAMM_TEST_SECONDS", "6"))
SEED = int(os.environ.get("KLAMM_TEST_SEED") or os.environ.get("KLAMM_TEST_SLICE") or time.time_ns())
PARTITIONS, MEMBERS = 12, 20
# Who dies is noticed by the end of its session.
SETTLES_WITHIN = 6 + 5
harness.CASE_SECONDS = SECONDS + 3 * SETTLES_WITHIN


class Group:
    """What is seen of it from outside."""

    def __init__(self, topic, strategies):
        self.topic, self.name = topic, new_topic()
        self.strategies, self.started = strategies.split(" and "), 0
        self.log = tempfile.TemporaryFile()
        self.members, self.stopped, self.committed = [], [], {}

    def start(self):
        program = os.path.join(os.path.dirname(__file__), "confluent_kafka_member.py")
        strategy = self.strategies[self.started % len(self.strategies)]
        self.started += 1
        arguments = [sys.executable, "-B", program, BOOTSTRAP, self.name, self.topic, strategy]
        self.members.append(subprocess.Popen(arguments, stdout=self.log))

    def change(self, dice):
        """Lets something happen to one of them."""
        what = dice.choice(["come", "come", "come", "leave", "die", "pause"])
        if what == "come" or len(self.members) < 2:
            if len(self.members) + len(self.stopped) < MEMBERS:
                self.start()
            return
        member = self.members.pop(dice.randrange(len(self.members)))
        if what == "pause":
            member.send_signal(signal.SIGSTOP)
            self.stopped.append(member)
        else:
            member.terminate() if what == "leave" else member.kill()
        if len(self.stopped) > 3:
            self.wake(self.stopped.pop(0))

    def wake(self, member):
        member.send_signal(signal.SIGCONT)
        self.members.append(member)

    def owners(self):
        """The partitions that the members own, none of them twice; `None` during a rebalance."""
        try:
            described = admin().describe_consumer_groups([self.name])[self.name].result(10)
        except KafkaException:
            return None  # Nobody has joined yet.
        held = [tp.partition for member in described.members for tp in member.assignment.topic_partitions]
        assert len(held) == len(set(held)), "two own the same: %r" % described.members
        return held if described.state == ConsumerGroupState.STABLE else None

    def look_at_offsets(self):
        """No committed offset goes back."""
        wanted = [ConsumerGroupTopicPartitions(self.name)]
        for tp in admin().list_consumer_group_offsets(wanted)[self.name].result(10).topic_partitions:
            before, self.committed[tp.partition] = self.committed.get(tp.partition, 0), tp.offset
            assert tp.offset >= before, "partition %d went from %d to %d" % (tp.partition, before, tp.offset)

    def read(self):
        """Every value that any of them wrote down."""
        size = os.fstat(self.log.fileno()).st_size
        return {int(line) for line in os.pread(self.log.fileno(), size, 0).splitlines()}


KINDS = ["range", "cooperative-sticky", "consumer", "cooperative-sticky and consumer"]


@cases_for("a group of members with {} survives those that come and go", KINDS)
def churn(strategies):
    print("KLAMM_TEST_SEED=%d" % SEED)
    dice, client, sent = random.Random(SEED), producer(linger_ms=5), 0
    group = Group(created_topic(partitions=PARTITIONS), strategies)
    group.start()
    try:
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            for sent in range(sent + 1, sent + 51):
                client.produce(group.topic, b"%d" % sent, partition=sent % PARTITIONS)
            client.poll(0.1)
            group.change(dice)
            group.owners()
            group.look_at_offsets()
        assert client.flush(20) == 0, "not everything was delivered"
        while group.stopped:
            group.wake(group.stopped.pop())
        changed = time.monotonic()
        eventually(lambda: len(group.owners() or []) == PARTITIONS, seconds=SETTLES_WITHIN)
        print("settled after %.1f s with %d members" % (time.monotonic() - changed, len(group.members)))
        eventually(lambda: group.read() == set(range(1, sent + 1)), seconds=SETTLES_WITHIN)

        def is_committed():
            group.look_at_offsets()
            return sum(group.committed.values()) == sent

        eventually(is_committed)
    finally:
        for member in group.members + group.stopped:
            member.kill()


main()
