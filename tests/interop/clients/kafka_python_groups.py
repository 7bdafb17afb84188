"""kafka-python in consumer groups: the tutorial's consumer, commits, rebalances, and what an administrator sees."""

import threading

# First: it makes kafka-python 2.0.2 importable under Python 3.12 and later.
from kafka_python_base import VERSION, admin, consumer, created_topic, producer, read, send_all
import kafka
from kafka import ConsumerRebalanceListener, KafkaConsumer, TopicPartition
from kafka.structs import OffsetAndMetadata

from harness import BOOTSTRAP, case, eventually, expect_error, main, new_topic

# A rebalance that waits for a member is noticed by its next heartbeat.
QUICK = dict(heartbeat_interval_ms=200, session_timeout_ms=6000, auto_offset_reset="earliest")


def numbered(topic, count, partitions=1, start=0):
    """Sends b"<start>", b"<start + 1>", …, one partition after the other."""
    with producer() as client:
        for i in range(start, start + count):
            client.send(topic, b"%d" % i, partition=i % partitions)
        client.flush(timeout=20)


def numbers(records):
    return sorted(int(record.value) for record in records)


def offset_and_metadata(offset, metadata=""):
    """Its fields grew with the versions."""
    return OffsetAndMetadata(offset, metadata, -1) if "leader_epoch" in OffsetAndMetadata._fields else OffsetAndMetadata(offset, metadata)


@case
def the_tutorials_consumer_goes_on_where_it_stopped():
    topic, group = created_topic(), new_topic()
    numbered(topic, 10)
    with consumer(topic, group_id=group, **QUICK) as client:
        assert numbers(read(client, 10)) == list(range(10))
    numbered(topic, 5, start=10)
    with consumer(topic, group_id=group, **QUICK) as client:
        assert numbers(read(client, 5)) == list(range(10, 15))


@case
def auto_commit_remembers_while_the_consumer_runs():
    topic, group = created_topic(), new_topic()
    numbered(topic, 10)
    with consumer(topic, group_id=group, auto_commit_interval_ms=100, **QUICK) as client:
        read(client, 10)
        tp = TopicPartition(topic, 0)

        def committed():
            client.poll(timeout_ms=50)
            return client.committed(tp) == 10

        eventually(committed)


@case
def a_manual_commit_is_what_counts():
    topic, group = created_topic(), new_topic()
    tp = TopicPartition(topic, 0)
    numbered(topic, 10)
    with consumer(topic, group_id=group, enable_auto_commit=False, **QUICK) as client:
        read(client, 10)
        assert client.committed(tp) is None
        client.commit({tp: offset_and_metadata(4, "said beside it")})
        assert client.committed(tp) == 4
    with consumer(topic, group_id=group, enable_auto_commit=False, **QUICK) as client:
        assert numbers(read(client, 6)) == list(range(4, 10))


@case
def commit_async_tells_its_callback():
    topic, group, told = created_topic(), new_topic(), []
    tp = TopicPartition(topic, 0)
    numbered(topic, 3)
    with consumer(topic, group_id=group, enable_auto_commit=False, **QUICK) as client:
        read(client, 3)
        client.commit_async({tp: offset_and_metadata(2)}, callback=lambda offsets, outcome: told.append((offsets, outcome)))

        def is_told():
            client.poll(timeout_ms=50)
            return told

        eventually(is_told)
        assert client.committed(tp) == 2
    assert not isinstance(told[0][1], Exception), told


@case
def an_assigning_consumer_may_keep_its_offsets_in_a_group():
    topic, group = created_topic(), new_topic()
    tp = TopicPartition(topic, 0)
    numbered(topic, 6)
    with consumer(group_id=group, enable_auto_commit=False, auto_offset_reset="earliest") as client:
        client.assign([tp])
        assert numbers(read(client, 3)) == [0, 1, 2]
        client.commit({tp: offset_and_metadata(3)})
    with consumer(group_id=group, enable_auto_commit=False, auto_offset_reset="earliest") as client:
        client.assign([tp])
        assert numbers(read(client, 3)) == [3, 4, 5]


@case
def seek_and_pause_work_for_a_member():
    topic, group = created_topic(partitions=2), new_topic()
    numbered(topic, 10, partitions=2)
    with consumer(topic, group_id=group, **QUICK) as client:
        read(client, 10)
        client.seek(TopicPartition(topic, 1), 3)
        client.pause(TopicPartition(topic, 0))
        assert numbers(read(client, 2)) == [7, 9]
        client.resume(TopicPartition(topic, 0))
        client.seek(TopicPartition(topic, 0), 4)
        assert numbers(read(client, 1)) == [8]


class Listener(ConsumerRebalanceListener):
    def __init__(self):
        self.calls = []

    def on_partitions_revoked(self, revoked):
        self.calls.append(("revoked", {tp.partition for tp in revoked}))

    def on_partitions_assigned(self, assigned):
        self.calls.append(("assigned", {tp.partition for tp in assigned}))


class Member(threading.Thread):
    """A consumer that polls in a thread of its own: kafka-python waits within poll() until all members have joined."""

    def __init__(self, topic, group, listener):
        super().__init__(daemon=True)
        self.client = KafkaConsumer(bootstrap_servers=BOOTSTRAP, group_id=group, **QUICK)
        self.client.subscribe([topic], listener=listener)
        self.is_over, self.share = threading.Event(), []
        self.start()

    def run(self):
        while not self.is_over.is_set():
            # Longer than a rebalance: kafka-python 3.0 forgets an assignment that arrives after the poll that asked for it.
            self.client.poll(timeout_ms=1000)
            self.share = sorted(tp.partition for tp in self.client.assignment())
        self.client.close()

    def leave(self):
        self.is_over.set()
        self.join()


@case
def three_consumers_share_the_partitions_and_take_over_from_each_other():
    topic, group = created_topic(partitions=4), new_topic()
    listeners = [Listener() for _ in range(3)]
    members = [Member(topic, group, listener) for listener in listeners]

    def is_shared():
        """Nothing is missing, nothing is there twice, and everybody has something."""
        shares = [member.share for member in members]
        return all(shares) and sorted(sum(shares, [])) == [0, 1, 2, 3]

    while members:
        eventually(is_shared, seconds=25)
        members.pop().leave()
    calls = listeners[0].calls
    assert ("assigned", {0, 1, 2, 3}) in calls and calls[0][0] == "revoked", calls


@case
def an_administrator_sees_groups_and_their_offsets():
    topic, group = created_topic(), new_topic()
    numbered(topic, 7)
    with consumer(topic, group_id=group, client_id="watched", **QUICK) as client:
        read(client, 7)
        client.commit()
        with admin() as administrator:
            listed = administrator.list_consumer_groups() if VERSION < (3,) else administrator.list_groups()
            assert group in str(listed), listed
            offsets = administrator.list_consumer_group_offsets(group) if VERSION < (3,) else administrator.list_group_offsets(group)
            assert "offset=7" in str(offsets) or "7" in str(offsets), offsets
    if VERSION >= (2, 3):
        with admin() as administrator:
            delete = administrator.delete_consumer_groups if VERSION < (3,) else administrator.delete_groups
            delete([group])
            listed = administrator.list_consumer_groups() if VERSION < (3,) else administrator.list_groups()
            assert group not in str(listed), listed


main()
