"""confluent-kafka (librdkafka) consumes in share groups: acknowledgements, locks, members, and logs that change under a group.

The broker allows locks of one second, and its log cleaner runs often.
"""

import time
from contextlib import ExitStack

from confluent_kafka import KafkaError, ShareConsumer, TopicPartition
from confluent_kafka.admin import NewTopic, ResourceType
from confluent_kafka_base import admin, created_topic, delivered, now_ms, producer, read_all
from confluent_kafka_share import REJECT, RELEASE, acknowledge, configure, expect_nothing_left, join, new_group, once, poll, receive, seen, take, write
from harness import case, eventually, main, new_topic


@case
def only_a_released_record_comes_back() -> None:
    topic, group = created_topic(), new_group()
    write(topic, "accepted", "released", "rejected")
    with join(group, topic) as member:
        assert take(member, 3, released=RELEASE, rejected=REJECT) == once("accepted", "released", "rejected")
        assert take(member, 1) == [("released", 2)]
    expect_nothing_left(group, topic)


@case
def the_next_poll_accepts_records_implicitly() -> None:
    topic, group = created_topic(), new_group()
    write(topic, "first")
    with join(group, topic, share_acknowledgement_mode="implicit") as member:
        assert seen(receive(member)) == once("first")
        write(topic, "second")
        assert seen(receive(member)) == once("second")
        assert list(member.commit_sync(20).values()) == [None]
    expect_nothing_left(group, topic)


@case
def a_member_that_closes_releases_its_records() -> None:
    topic, group = created_topic(), new_group(share_record_lock_duration_ms=60000)
    write(topic, "held")
    with join(group, topic) as member:
        assert seen(receive(member)) == once("held")
    with join(group, topic) as member:
        assert take(member, 1) == [("held", 2)]


@case
def another_member_gets_a_record_whose_lock_has_expired() -> None:
    topic, group = created_topic(), new_group(share_record_lock_duration_ms=1000)
    write(topic, "slow")
    began = time.monotonic()
    with join(group, topic) as slow:
        [held] = receive(slow)
        # The second delivery must not expire on a busy machine.
        configure(ResourceType.GROUP, group, share_record_lock_duration_ms=30000)
        with join(group, topic) as other:
            again = receive(other)
            assert seen(again) == [("slow", 2)]
            assert time.monotonic() - began >= 1
            slow.acknowledge(held)
            [refusal] = slow.commit_sync(20).values()
            assert refusal.args[0].code() == KafkaError.INVALID_RECORD_STATE, refusal
            acknowledge(other, again)
    expect_nothing_left(group, topic)


@case
def a_record_is_delivered_up_to_the_limit() -> None:
    topic, group = created_topic(), new_group(share_delivery_count_limit=3)
    write(topic, "poison")
    with join(group, topic) as member:
        assert take(member, 3, poison=RELEASE) == [("poison", 1), ("poison", 2), ("poison", 3)]
    expect_nothing_left(group, topic)


@case
def a_whole_batch_is_acquired_despite_a_lower_limit_of_records() -> None:
    topic, group = created_topic(), new_group()
    write(topic, *"abcde")
    write(topic, *"fg")
    with join(group, topic, max_poll_records=2) as member:
        assert take(member, 1) == once(*"abcde")
        assert take(member, 1) == once(*"fg")


@case
def a_held_record_does_not_stop_its_partition() -> None:
    topic, group = created_topic(), new_group(share_partition_max_record_locks=100)
    write(topic, "stuck")
    with join(group, topic) as stuck:
        assert seen(receive(stuck)) == once("stuck")
        values = [str(number) for number in range(300)]
        delivered(producer(batch_num_messages=20), topic, values)
        with join(group, topic) as other:
            assert take(other, 300) == once(*values)


@case
def each_group_gets_each_record_once_and_all_members_take_part() -> None:
    topic, groups = created_topic(partitions=2), [new_group(), new_group()]
    client = producer()
    written: list[str] = []
    with ExitStack() as stack:
        members: list[tuple[str, ShareConsumer, list[str]]] = [(group, stack.enter_context(join(group, topic)), []) for group in groups for _ in range(3)]

        def of_group(wanted: str) -> list[str]:
            return sorted(value for group, _, values in members if group == wanted for value in values)

        # Which member gets a record depends on the assignment and on timing, so records are written until each has had some.
        while not all(values for _, _, values in members) or any(len(of_group(group)) < len(written) for group in groups):
            for _, member, values in members:
                for partition in (0, 1) if not values else ():
                    written.append(str(len(written)))
                    delivered(client, topic, written[-1:], partition=partition)
                if messages := poll(member, 0.02):
                    acknowledge(member, messages)
                    values += [value for value, _ in seen(messages)]
        assert [of_group(group) for group in groups] == [sorted(written)] * 2


@case
def a_group_begins_at_the_end_by_default() -> None:
    topic, client = created_topic(), producer()
    write(topic, "old")
    with join(new_topic(), topic) as member:
        while not (messages := poll(member)):
            delivered(client, topic, ["new"])
        assert set(seen(messages)) == {("new", 1)}


@case
def a_group_begins_at_records_of_an_age() -> None:
    topic, group = created_topic(), new_group(share_auto_offset_reset="by_duration:PT1H")
    write(topic, "old", timestamp=now_ms() - 2 * 3600 * 1000)
    write(topic, "recent")
    with join(group, topic) as member:
        assert take(member, 1) == once("recent")


@case
def the_first_record_arrives_before_the_second_heartbeat() -> None:
    topic, group = created_topic(), new_group(share_heartbeat_interval_ms=15000)
    write(topic, "first")
    began = time.monotonic()
    with join(group, topic) as member:
        assert seen(receive(member)) == once("first")
        waited = time.monotonic() - began
    print("the first record arrived after %d ms" % (waited * 1000))
    assert waited < 10


@case
def read_committed_skips_aborted_transactions_and_waits_for_open_ones() -> None:
    topic, committed, uncommitted = created_topic(), new_group(share_isolation_level="read_committed"), new_group()
    client = producer(transactional_id=new_topic())
    client.init_transactions(20)
    for value, end in [("committed", client.commit_transaction), ("aborted", client.abort_transaction)]:
        client.begin_transaction()
        delivered(client, topic, [value])
        end(20)
    write(topic, "before")
    client.begin_transaction()
    delivered(client, topic, ["open"])
    write(topic, "behind")
    with join(uncommitted, topic) as member:
        assert take(member, 5) == once("committed", "aborted", "before", "open", "behind")
    with join(committed, topic) as member:
        assert take(member, 2) == once("committed", "before")
        assert poll(member, 0.3) == []
        client.commit_transaction(20)
        assert take(member, 2) == once("open", "behind")
    expect_nothing_left(committed, topic)


@case
def a_compacted_topic_delivers_the_records_that_are_left() -> None:
    topic = created_topic(cleanup_policy="compact", segment_ms="60000", min_cleanable_dirty_ratio="0.01")
    group, client, earlier = new_group(), producer(linger_ms=10000), now_ms() - 3600 * 1000
    client.list_topics(topic, timeout=10)
    # The first batch loses its first, a middle and its last record; the second disappears.
    for number, keys in enumerate(["abcde", "x", "acex"]):
        for key in keys:
            client.produce(topic, key + str(number), key, partition=0, timestamp=earlier)
        assert client.flush(20) == 0
    write(topic, "rolled", key="z")
    eventually(lambda: read_all(topic, 1, fetch_wait_max_ms=10)[0].offset() == 1)
    with join(group, topic) as member:
        assert take(member, 7) == once("b0", "d0", "a2", "c2", "e2", "x2", "rolled")
    write(topic, "last", key="y")
    with join(group, topic) as member:
        assert take(member, 1) == once("last")


@case
def a_group_continues_behind_deleted_records() -> None:
    topic, group = created_topic(), new_group()
    write(topic, "released")
    with join(group, topic) as member:
        assert take(member, 1, released=RELEASE) == once("released")
    write(topic, "deleted", "kept")
    for future in admin().delete_records([TopicPartition(topic, 0, 2)]).values():
        assert future.result(20).low_watermark == 2
    with join(group, topic) as member:
        assert take(member, 1) == once("kept")
    expect_nothing_left(group, topic)


@case
def a_member_reads_a_recreated_topic_from_its_beginning() -> None:
    topic, group = created_topic(), new_group(share_heartbeat_interval_ms=200)
    write(topic, "old", "older")
    with join(group, topic) as member:
        assert take(member, 2) == once("old", "older")
        admin().delete_topics([topic])[topic].result(20)
        admin().create_topics([NewTopic(topic, 1, 1)])[topic].result(20)
        write(topic, "new")
        # Until it has its new assignment, the client may report the missing topic.
        messages = eventually(lambda: [message for message in member.poll(0.1) if message.error() is None], 20)
        assert [(message.offset(), message.value()) for message in messages] == [(0, b"new")]
        acknowledge(member, messages)


main()
