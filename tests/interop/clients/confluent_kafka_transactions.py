"""confluent-kafka (librdkafka) writes in transactions."""


import exactly_once
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, Producer, TopicPartition
from confluent_kafka_base import consumer, created_topic, delivered, next_messages, producer, read_all
from harness import case, expect_error, main, new_topic

SECONDS = 20


def transactor(name: str) -> Producer:
    client = producer(transactional_id=name)
    client.init_transactions(SECONDS)
    return client


@case
def committed_records_are_read_and_aborted_ones_are_not() -> None:
    topic, client = created_topic(), transactor(new_topic())
    for number in range(6):
        client.begin_transaction()
        client.produce(topic, b"%d" % number, partition=0)
        if number % 2 == 0:
            client.commit_transaction(SECONDS)
        else:
            client.flush(SECONDS)
            client.abort_transaction(SECONDS)
    committed = read_all(topic, 3, isolation_level="read_committed")
    assert [message.value() for message in committed] == [b"0", b"2", b"4"]
    everything = read_all(topic, 6, isolation_level="read_uncommitted")
    assert [message.value() for message in everything] == [b"%d" % number for number in range(6)]


@case
def the_second_producer_of_a_name_shuts_out_the_first() -> None:
    topic, name = created_topic(), new_topic()
    first = transactor(name)
    first.begin_transaction()
    first.produce(topic, b"of the first", partition=0)
    first.flush(SECONDS)
    second = transactor(name)
    error = expect_error(KafkaException, first.commit_transaction, SECONDS).args[0]
    assert error.fatal(), str(error)
    second.begin_transaction()
    second.produce(topic, b"of the second", partition=0)
    second.commit_transaction(SECONDS)
    assert [message.value() for message in read_all(topic, 1)] == [b"of the second"]


@case
def each_record_has_one_result_whatever_is_aborted() -> None:
    source, sink, group = created_topic(), created_topic(), new_topic()
    plain = producer()
    for key, value in exactly_once.given():
        plain.produce(source, value, key, partition=0)
    assert plain.flush(SECONDS) == 0
    reader: Consumer = consumer(group_id=group, isolation_level="read_committed", auto_offset_reset="earliest")
    reader.assign([TopicPartition(source, 0, OFFSET_BEGINNING)])
    client = transactor(new_topic())

    def read(count: int) -> list[exactly_once.Pair]:
        left = exactly_once.RECORDS - max(0, reader.position([TopicPartition(source, 0)])[0].offset)
        messages: list[Message] = next_messages(reader, min(count, left))
        return [(message.key(), message.value()) for message in messages]

    def write(results: list[exactly_once.Pair]) -> None:
        client.begin_transaction()
        for key, value in results:
            client.produce(sink, value, key, partition=0)
        position = reader.position([TopicPartition(source, 0)])
        client.send_offsets_to_transaction(position, reader.consumer_group_metadata(), SECONDS)

    def end(is_committed: bool) -> None:
        if is_committed:
            return client.commit_transaction(SECONDS)
        client.abort_transaction(SECONDS)
        committed = reader.committed([TopicPartition(source, 0)], SECONDS)[0].offset
        reader.seek(TopicPartition(source, 0, max(0, committed)))

    exactly_once.copy(read, write, end)
    committed = reader.committed([TopicPartition(source, 0)], SECONDS)[0].offset
    assert committed == exactly_once.RECORDS, committed
    reader.close()
    delivered(plain, sink, [b"the end"])
    results = read_all(sink, exactly_once.RECORDS + 1, isolation_level="read_committed")
    exactly_once.check([(message.key(), message.value()) for message in results[:-1]])


@case
def a_consumer_whose_assignment_grows_waits_for_pending_offsets() -> None:
    """If the offset with UNSTABLE_OFFSET_COMMIT is −1, librdkafka applies `auto.offset.reset` here."""
    topic, group, client = created_topic(2), new_topic(), transactor(new_topic())
    delivered(producer(), topic, [b"copied", b"next"])
    reader: Consumer = consumer(group_id=group, auto_offset_reset="earliest")
    client.begin_transaction()
    client.send_offsets_to_transaction([TopicPartition(topic, 0, 1)], reader.consumer_group_metadata(), SECONDS)
    for partition in range(2):
        reader.incremental_assign([TopicPartition(topic, partition)])
        assert reader.poll(1.5) is None
    client.commit_transaction(SECONDS)
    assert next_messages(reader, 1)[0].value() == b"next"
    reader.close()


main()
