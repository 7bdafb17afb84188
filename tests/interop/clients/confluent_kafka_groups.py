"""confluent-kafka in consumer groups: each assignor, static members, commits, and taking over from each other."""

import time

from confluent_kafka import KafkaException, TopicPartition

from confluent_kafka_base import created_topic, member, numbered, read, shares
from harness import case, cases_for, eventually, main, new_topic


@case
def a_member_goes_on_where_its_group_stopped():
    topic, group = created_topic(), new_topic()
    numbered(topic, 10)
    client = member(group)
    client.subscribe([topic])
    assert read(client, 10) == list(range(10))
    client.close()
    numbered(topic, 5, start=10)
    client = member(group)
    client.subscribe([topic])
    assert read(client, 5) == list(range(10, 15))
    client.close()


@cases_for("members share by {} and take over from each other", ["range", "roundrobin", "cooperative-sticky"])
def sharing(strategy):
    topic, group = created_topic(partitions=6), new_topic()
    numbered(topic, 60, partitions=6)
    clients = [member(group, partition_assignment_strategy=strategy) for _ in range(3)]
    for client in clients:
        client.subscribe([topic])
    held = eventually(lambda: shares(clients, 6), seconds=25)
    assert [len(each) for each in held] == [2, 2, 2], held
    clients.pop().close()
    assert sorted(len(each) for each in eventually(lambda: shares(clients, 6), seconds=25)) == [3, 3]
    for client in clients:
        client.close()


@case
def a_static_member_comes_back_to_its_partitions_without_a_rebalance():
    topic, group, revoked = created_topic(partitions=4), new_topic(), []
    numbered(topic, 8, partitions=4)
    first, second = (member(group, group_instance_id=name) for name in ("one", "two"))
    first.subscribe([topic], on_revoke=lambda _client, partitions: revoked.append(partitions))
    second.subscribe([topic])
    before = eventually(lambda: shares([first, second], 4), seconds=25)
    revoked.clear()
    second.close()
    second = member(group, group_instance_id="two")
    second.subscribe([topic])
    assert eventually(lambda: shares([first, second], 4), seconds=25) == before
    assert revoked == [], "the other one noticed"
    first.close()
    second.close()


@case
def commits_are_told_and_found_again():
    topic, group = created_topic(partitions=2), new_topic()
    numbered(topic, 10, partitions=2)
    client = member(group, enable_auto_commit=False)
    client.subscribe([topic])
    read(client, 10)
    (told,) = client.commit(offsets=[TopicPartition(topic, 1, 3, metadata="said beside it")], asynchronous=False)
    assert (told.offset, told.error) == (3, None)
    found = client.committed([TopicPartition(topic, 0), TopicPartition(topic, 1)], timeout=10)
    assert [each.offset for each in found] == [-1001, 3], found
    assert found[1].metadata == "said beside it"
    client.close()


@case
def a_commit_of_a_former_generation_is_refused():
    topic, group = created_topic(), new_topic()
    numbered(topic, 4)
    client = member(group, enable_auto_commit=False)
    client.subscribe([topic])
    read(client, 4)
    client.commit(asynchronous=False)
    other = member(group, enable_auto_commit=False)
    try:
        # An assigning consumer beside members: nobody may undo what they commit.
        other.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
    except KafkaException as error:
        assert error.args[0].name() in ("UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION"), error
    else:
        raise AssertionError("the commit was taken")
    (found,) = client.committed([TopicPartition(topic, 0)], timeout=10)
    assert found.offset == 4
    other.close()
    client.close()


main()
