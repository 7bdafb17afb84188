"""kafka-python writes in transactions, which it can from 2.1 on."""

# First: it makes kafka-python importable under Python 3.12 and later.
from kafka_python_base import VERSION, consumer, created_topic, producer, read, read_all, send_all

# isort: split

import exactly_once
from harness import case, expect_error, main, new_topic
from kafka import TopicPartition
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata


@case
def committed_records_are_read_and_aborted_ones_are_not() -> None:
    topic = created_topic()
    with producer(transactional_id=new_topic()) as client:
        client.init_transactions()
        for number in range(6):
            client.begin_transaction()
            client.send(topic, b"%d" % number, partition=0).get(timeout=20)
            if number % 2 == 0:
                client.commit_transaction()
            else:
                client.abort_transaction()
    committed = read_all(topic, 3, isolation_level="read_committed")
    assert [record.value for record in committed] == [b"0", b"2", b"4"]
    everything = read_all(topic, 6, isolation_level="read_uncommitted")
    assert [record.value for record in everything] == [b"%d" % number for number in range(6)]


@case
def the_second_producer_of_a_name_shuts_out_the_first() -> None:
    topic, name = created_topic(), new_topic()
    with producer(transactional_id=name) as first, producer(transactional_id=name) as second:
        first.init_transactions()
        first.begin_transaction()
        first.send(topic, b"of the first", partition=0).get(timeout=20)
        second.init_transactions()
        expect_error(KafkaError, first.commit_transaction)
        second.begin_transaction()
        second.send(topic, b"of the second", partition=0)
        second.commit_transaction()
    assert [record.value for record in read_all(topic, 1, isolation_level="read_committed")] == [b"of the second"]


@case
def each_record_has_one_result_whatever_is_aborted() -> None:
    source, sink, group = created_topic(), created_topic(), new_topic()
    with producer(linger_ms=5) as plain:
        for key, value in exactly_once.given():
            plain.send(source, value, key, partition=0)
        plain.flush(timeout=20)
    partition = TopicPartition(source, 0)
    settings = {"group_id": group, "enable_auto_commit": False, "isolation_level": "read_committed"}
    with consumer(**settings) as reader, producer(transactional_id=new_topic(), linger_ms=5) as client:
        reader.assign([partition])
        reader.seek(partition, 0)
        client.init_transactions()

        def take(count: int) -> list[exactly_once.Pair]:
            records = read(reader, min(count, exactly_once.RECORDS - reader.position(partition)))
            return [(record.key, record.value) for record in records]

        def write(results: list[exactly_once.Pair]) -> None:
            client.begin_transaction()
            for key, value in results:
                client.send(sink, value, key, partition=0)
            # Without it an abort of kafka-python 2.3 waits for ever.
            client.flush(timeout=20)
            offset = OffsetAndMetadata(reader.position(partition), "", -1)
            member = reader.group_metadata() if VERSION >= (3, 0) else group
            client.send_offsets_to_transaction({partition: offset}, member)

        def end(is_committed: bool) -> None:
            if is_committed:
                return client.commit_transaction()
            client.abort_transaction()
            reader.seek(partition, reader.committed(partition) or 0)

        exactly_once.copy(take, write, end)
        assert reader.committed(partition) == exactly_once.RECORDS
    send_all(sink, [b"the end"])
    results = read_all(sink, exactly_once.RECORDS + 1, isolation_level="read_committed")
    exactly_once.check([(record.key, record.value) for record in results[:-1]])


main()
