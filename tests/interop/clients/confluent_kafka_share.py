"""What the confluent-kafka programs for share groups have in common: groups, members, and how they receive and acknowledge.

A broker delivers the lowest available offsets first. So a case proves that records do not come back by writing one more record, which must
be the next to arrive.
"""

import time
from collections.abc import Iterable

from confluent_kafka import AcknowledgeType, Message, ShareConsumer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from confluent_kafka_base import admin, delivered, dotted, producer
from harness import BOOTSTRAP, new_topic

ACCEPT, RELEASE, REJECT = AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT
RECEIVE_SECONDS = 20


def configure(kind: ResourceType, name: str, **settings: object) -> None:
    """Changes settings of a group or topic; `_` in a setting's name stands for `.`."""
    entries = [ConfigEntry(key, str(value), incremental_operation=AlterConfigOpType.SET) for key, value in dotted(settings).items()]
    for future in admin().incremental_alter_configs([ConfigResource(kind, name, incremental_configs=entries)]).values():
        future.result(20)


def new_group(**settings: object) -> str:
    """The name of a new group that reads topics from their beginning."""
    name = new_topic()
    configure(ResourceType.GROUP, name, **{"share_auto_offset_reset": "earliest", **settings})
    return name


def join(group: str, topic: str, **settings: object) -> ShareConsumer:
    """A member that acknowledges explicitly, unless the settings say otherwise."""
    fixed = {"bootstrap.servers": BOOTSTRAP, "group.id": group, "share.acknowledgement.mode": "explicit", "fetch.wait.max.ms": 100}
    # Each share consumer would log a warning that it is a preview.
    member = ShareConsumer({**fixed, "log_level": 3, **dotted(settings)})
    member.subscribe([topic])
    return member


def write(topic: str, *values: str, **arguments: object) -> None:
    """Writes the values as one batch."""
    client = producer(linger_ms=10000)
    client.list_topics(topic, timeout=10)
    delivered(client, topic, list(values), **arguments)


def poll(member: ShareConsumer, seconds: float = 0.1) -> list[Message]:
    """The messages of one poll, none of which may be an error."""
    messages = list(member.poll(seconds))
    assert all(message.error() is None for message in messages), [str(message.error()) for message in messages]
    return messages


def receive(member: ShareConsumer) -> list[Message]:
    """The messages of the next poll that has some."""
    deadline = time.monotonic() + RECEIVE_SECONDS
    while not (messages := poll(member)):
        assert time.monotonic() < deadline, "no message arrived"
    return messages


def acknowledge(member: ShareConsumer, messages: Iterable[Message], **kinds: AcknowledgeType) -> None:
    """Acknowledges the messages, each in the way that `kinds` has for its value or else as accepted. The broker must confirm that."""
    for message in messages:
        member.acknowledge(message, kinds.get(message.value().decode(), ACCEPT))
    results = member.commit_sync(RECEIVE_SECONDS)
    assert results and not any(results.values()), results


def seen(messages: Iterable[Message]) -> list[tuple[str, int]]:
    """The value and the delivery count of each message."""
    return [(message.value().decode(), message.delivery_count()) for message in messages]


def take(member: ShareConsumer, count: int, **kinds: AcknowledgeType) -> list[tuple[str, int]]:
    """Receives and acknowledges at least `count` messages, and returns their values and delivery counts."""
    taken: list[tuple[str, int]] = []
    while len(taken) < count:
        messages = receive(member)
        acknowledge(member, messages, **kinds)
        taken += seen(messages)
    return taken


def once(*values: str) -> list[tuple[str, int]]:
    """The first deliveries of these values."""
    return [(value, 1) for value in values]


def expect_nothing_left(group: str, topic: str) -> None:
    """Checks that a new member gets no earlier record. The group's other members must be closed."""
    write(topic, "last")
    with join(group, topic) as member:
        assert (taken := take(member, 1)) == once("last"), taken
