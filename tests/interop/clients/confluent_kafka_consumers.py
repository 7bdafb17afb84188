"""confluent-kafka in groups of the consumer protocol (KIP-848): each assignor, static members, regular expressions, and groups that change
their protocol while they read."""

from confluent_kafka import Consumer, ConsumerGroupState, ConsumerGroupTopicPartitions, ConsumerGroupType, TopicPartition
from confluent_kafka.admin import ConsumerGroupDescription, NewTopic
from confluent_kafka_base import admin, created_topic, dotted, numbered, read, shares
from confluent_kafka_base import member as classic_member
from harness import BOOTSTRAP, case, cases_for, eventually, main, new_topic


def member(group: str, **settings: object) -> Consumer:
    """A consumer of the new protocol; `_` in a setting's name stands for `.`."""
    fixed = {"bootstrap.servers": BOOTSTRAP, "group.id": group, "auto.offset.reset": "earliest", "group.protocol": "consumer"}
    return Consumer({**fixed, **dotted(settings)})


def described(group: str) -> ConsumerGroupDescription:
    return admin().describe_consumer_groups([group])[group].result(10)


@case
def a_member_of_the_new_protocol_goes_on_where_its_group_stopped() -> None:
    topic, group = created_topic(), new_topic()
    numbered(topic, 10)
    client = member(group)
    client.subscribe([topic])
    assert read(client, 10) == list(range(10))
    assert described(group).type == ConsumerGroupType.CONSUMER
    client.close()
    assert described(group).state == ConsumerGroupState.EMPTY
    numbered(topic, 5, start=10)
    client = member(group)
    client.subscribe([topic])
    assert read(client, 5) == list(range(10, 15))
    client.close()
    assert admin().delete_consumer_groups([group])[group].result(10) is None


@cases_for("members of the new protocol share by {} and take over from each other", ["uniform", "range"])
def sharing(assignor: str) -> None:
    topic, group = created_topic(partitions=6), new_topic()
    numbered(topic, 60, partitions=6)
    clients = [member(group, group_remote_assignor=assignor) for _ in range(3)]
    for client in clients:
        client.subscribe([topic])
    held = eventually(lambda: shares(clients, 6), seconds=25)
    assert [len(each) for each in held] == [2, 2, 2], held
    clients.pop().close()
    assert sorted(len(each) for each in eventually(lambda: shares(clients, 6), seconds=25)) == [3, 3]
    for client in clients:
        client.close()


@case
def a_static_member_of_the_new_protocol_comes_back_to_its_partitions() -> None:
    topic, group, revoked = created_topic(partitions=4), new_topic(), []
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
def a_regular_expression_finds_topics_that_come_later() -> None:
    prefix, group = new_topic(), new_topic()
    client = member(group)
    client.subscribe(["^%s-.*" % prefix])
    client.poll(0.2)
    topic = created_topic()
    numbered(topic, 1)
    admin().create_topics([NewTopic(prefix + "-late", 1, 1)])[prefix + "-late"].result(10)
    numbered(prefix + "-late", 3)
    assert read(client, 3) == [0, 1, 2]
    assert [tp.topic for tp in client.assignment()] == [prefix + "-late"]
    client.close()


@case
def a_group_changes_its_protocol_while_it_reads() -> None:
    topic, group = created_topic(partitions=4), new_topic()
    old = classic_member(group, partition_assignment_strategy="cooperative-sticky")
    old.subscribe([topic])
    eventually(lambda: shares([old], 4), seconds=25)
    assert described(group).type == ConsumerGroupType.CLASSIC
    new = member(group)
    new.subscribe([topic])
    eventually(lambda: shares([old, new], 4), seconds=25)
    assert described(group).type == ConsumerGroupType.CONSUMER
    numbered(topic, 8, partitions=4)
    values: set[int] = set()

    def have_read_all() -> bool:
        values.update(int(message.value()) for message in (old.poll(0.1), new.poll(0.1)) if message)
        return len(values) == 8

    eventually(have_read_all)
    new.close()
    eventually(lambda: shares([old], 4), seconds=25)
    assert described(group).type == ConsumerGroupType.CLASSIC
    old.close()


@case
def offsets_of_the_new_protocol_are_committed_and_found() -> None:
    topic, group = created_topic(partitions=2), new_topic()
    numbered(topic, 10, partitions=2)
    client = member(group, enable_auto_commit=False)
    client.subscribe([topic])
    read(client, 10)
    (told,) = client.commit(offsets=[TopicPartition(topic, 1, 3, metadata="said beside it")], asynchronous=False)
    assert (told.offset, told.error) == (3, None)
    found = admin().list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(10)
    assert [(each.partition, each.offset) for each in found.topic_partitions] == [(1, 3)]
    client.close()


main()
