"""confluent-kafka (librdkafka) in share groups whose records wait: backoff, dead letters, quotas, delay per message and order per key.

The broker allows locks of one second, measures quotas over two seconds, and limits the client `throttled` to 20,000 bytes a second.
"""

import time
from contextlib import ExitStack

from confluent_kafka import KafkaException, Message, TopicPartition
from confluent_kafka.admin import NewTopic, OffsetSpec, ResourceType
from confluent_kafka_base import admin, created_topic, delivered, now_ms, producer, read_all
from confluent_kafka_share import REJECT, RELEASE, acknowledge, configure, expect_nothing_left, join, new_group, once, poll, receive, seen, take, write
from harness import case, expect_error, main, new_topic

DELIVER_AT = "deliver-at"


def dead_letter_topic() -> str:
    name = "dlq." + new_topic()
    admin().create_topics([NewTopic(name, 1, 1, config={"errors.deadletterqueue.group.enable": "true"})])[name].result(20)
    return name


def headers(message: Message) -> dict[str, str]:
    return {name: value.decode() for name, value in message.headers()}


def origin(topic: str, partition: int, offset: int, group: str) -> dict[str, str]:
    """The headers that say where a dead letter comes from."""
    return {"__dlq.errors." + name: str(value) for name, value in {"topic": topic, "partition": partition, "offset": offset, "group": group}.items()}


def reason(deliveries: int, message: str) -> dict[str, str]:
    """The headers that say why a record has failed."""
    return {"__dlq.errors.delivery.count": str(deliveries), "__dlq.errors.message": message}


@case
def an_exponential_backoff_doubles_and_lets_other_records_pass() -> None:
    topic, group = created_topic(), new_group(share_release_backoff_mode="exponential", share_release_backoff_ms=200)
    write(topic, "failing")
    with join(group, topic) as member:
        messages = receive(member)
        for count, backoff in [(2, 0.2), (3, 0.4), (4, 0.8)]:
            released = time.monotonic()
            acknowledge(member, messages, failing=RELEASE)
            messages = receive(member)
            assert seen(messages) == [("failing", count)]
            assert time.monotonic() - released >= 0.8 * backoff, "the jitter is at most 20 %"
        configure(ResourceType.GROUP, group, share_release_backoff_mode="fixed", share_release_backoff_ms=60000)
        acknowledge(member, messages, failing=RELEASE)
        write(topic, "other")
        assert take(member, 1) == once("other")


@case
def a_dead_letter_says_where_and_why_a_record_failed() -> None:
    topic, letters = created_topic(partitions=2), dead_letter_topic()
    group = new_group(errors_deadletterqueue_topic_name=letters, share_delivery_count_limit=2)
    write(topic, "fine", "rejected", "poison", key="key", partition=1)
    with join(group, topic) as member:
        assert take(member, 4, rejected=REJECT, poison=RELEASE) == [*once("fine", "rejected", "poison"), ("poison", 2)]
    rejected, poison = read_all(letters, 2, fetch_wait_max_ms=10)
    first, second = headers(rejected), headers(poison)
    assert 0 < int(first.pop("__dlq.errors.timestamp")) <= int(second.pop("__dlq.errors.timestamp")) <= poison.timestamp()[1]
    assert first == {**origin(topic, 1, 1, group), **reason(1, "Offset rejected by client.")}
    assert second == {**origin(topic, 1, 2, group), **reason(2, "Offset delivery count exceeded the threshold.")}
    assert (rejected.key(), rejected.value()) == (None, None)


@case
def a_copied_dead_letter_has_the_key_value_headers_and_timestamp() -> None:
    topic, letters, timestamp = created_topic(), dead_letter_topic(), now_ms() - 60000
    group = new_group(errors_deadletterqueue_topic_name=letters, errors_deadletterqueue_copy_record_enable="true")
    client = producer(compression_type="zstd")
    delivered(client, topic, ["fine" * 100, "rejected"], key="key", headers={"trace": "7"}, timestamp=timestamp)
    with join(group, topic) as member:
        take(member, 2, rejected=REJECT)
    [letter] = read_all(letters, 1, fetch_wait_max_ms=10)
    assert (letter.key(), letter.value(), letter.timestamp()[1]) == (b"key", b"rejected", timestamp)
    assert headers(letter) == {"trace": "7", **origin(topic, 0, 1, group), **reason(1, "Offset rejected by client.")}


@case
def a_dead_letter_is_held_until_its_topic_accepts_it() -> None:
    topic, letters = created_topic(), dead_letter_topic()
    # The backoff outlasts the five attempts after which errors.deadletterqueue.failure.action=archive gives up.
    backoff = {"share_release_backoff_mode": "fixed", "share_release_backoff_ms": 2500}
    group = new_group(errors_deadletterqueue_topic_name=letters, errors_deadletterqueue_copy_record_enable="true", **backoff)
    configure(ResourceType.TOPIC, letters, errors_deadletterqueue_group_enable="false")
    write(topic, "rejected", "released")
    with join(group, topic) as member:
        assert take(member, 2, rejected=REJECT, released=RELEASE) == once("rejected", "released")
        assert take(member, 1) == [("released", 2)]
    [end] = admin().list_offsets({TopicPartition(letters, 0): OffsetSpec.latest()}).values()
    assert end.result(20).offset == 0
    configure(ResourceType.TOPIC, letters, errors_deadletterqueue_group_enable="true")
    assert read_all(letters, 1, fetch_wait_max_ms=10)[0].value() == b"rejected"
    expect_nothing_left(group, topic)


@case
def a_dead_letter_topic_that_cannot_work_is_refused() -> None:
    closed = dead_letter_topic()
    configure(ResourceType.TOPIC, closed, errors_deadletterqueue_group_enable="false")
    causes = {"dlq.missing": "the topic does not exist", created_topic(): "must start with 'dlq.'", closed: "errors.deadletterqueue.group.enable=true"}
    for name, cause in causes.items():
        error = expect_error(KafkaException, lambda name=name: new_group(errors_deadletterqueue_topic_name=name))
        assert cause in error.args[0].str(), error


@case
def a_fetch_quota_uses_up_no_delivery() -> None:
    topic, group = created_topic(), new_group(share_record_lock_duration_ms=1000, share_delivery_count_limit=2)
    values = [str(number).ljust(2000) for number in range(40)]
    delivered(producer(batch_num_messages=1), topic, values)
    first_counts: dict[str, int] = {}
    began = time.monotonic()
    with join(group, topic, client_id="throttled", share_acknowledgement_mode="implicit") as member:
        while len(first_counts) < len(values):
            for value, count in seen(receive(member)):
                first_counts.setdefault(value, count)
        assert time.monotonic() - began > 1, "the quota did not apply"
    assert first_counts == dict(once(*values))


@case
def a_delayed_record_is_never_early_and_holds_up_no_other() -> None:
    topic, group, client = created_topic(), new_group(share_delivery_time_header=DELIVER_AT), producer()
    began = now_ms()
    times = {"tomorrow": began + 86400000, "past": began - 1000, "malformed": "soon", **{str(n): began + 1200 - 40 * n for n in range(20)}}
    for value, due in times.items():
        client.produce(topic, value, headers={DELIVER_AT: str(due)})
    delivered(client, topic, ["plain"])
    arrived: dict[str, int] = {}
    with join(group, topic) as member:
        while len(arrived) < len(times):
            messages = receive(member)
            arrived.update({value: now_ms() for value, _ in seen(messages)})
            acknowledge(member, messages)
    assert set(arrived) == {"plain", *times} - {"tomorrow"}
    early = {value: due - arrived[value] for value, due in times.items() if value in arrived and isinstance(due, int) and arrived[value] < due}
    assert not early, early
    with join(new_group(), topic) as member:
        assert take(member, 1)[0] == ("tomorrow", 1), "other groups ignore the header"


@case
def a_held_key_holds_back_only_its_own_records() -> None:
    topic, group, client = created_topic(), new_group(share_record_order="key"), producer()
    write(topic, "a1", "a2", "a3", key="a")
    with join(group, topic) as one:
        held = receive(one)
        assert seen(held) == once("a1")
        delivered(client, topic, ["b1", "b2"], key="b")
        with join(group, topic) as other:
            assert [take(other, 1), take(other, 1)] == [once("b1"), once("b2")]
            write(topic, "no", "key")
            assert take(other, 1) == once("no", "key")
        acknowledge(one, held, a1=RELEASE)
        assert [take(one, 1, a2=REJECT) for _ in range(3)] == [[("a1", 2)], once("a2"), once("a3")]


@case
def members_finish_the_records_of_each_key_in_order() -> None:
    topic, group, client = created_topic(), new_group(share_record_order="key"), producer(compression_type="lz4")
    keys, each = "abcdefgh", 10
    for number in range(each):
        for key in keys:
            client.produce(topic, key + str(number), key)
    assert client.flush(20) == 0
    finished: dict[str, list[int]] = {key: [] for key in keys}
    with ExitStack() as stack:
        members = [stack.enter_context(join(group, topic)) for _ in range(3)]
        while any(len(numbers) < each for numbers in finished.values()):
            held = [(member, poll(member, 0.01)) for member in members]
            in_flight = [message.key() for _, messages in held for message in messages]
            assert len(in_flight) == len(set(in_flight)), in_flight
            for member, messages in held:
                failing = {value: RELEASE for value, count in seen(messages) if count == 1 and (ord(value[0]) + int(value[1:])) % 4 == 0}
                for value, _ in seen(messages):
                    finished[value[0]] += [] if value in failing else [int(value[1:])]
                if messages:
                    acknowledge(member, messages, **failing)
    assert finished == {key: list(range(each)) for key in keys}


main()
