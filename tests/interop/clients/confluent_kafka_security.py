"""confluent-kafka (librdkafka) logs in: by each mechanism over TLS, by certificates, and with what is wrong.

The environment says where the listeners and the certificates are (tests/interop/clients/security.rs).
"""

import logging
import os
import time
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from harness import case, cases_for, eventually, expect_error, main, new_topic

Settings = dict[str, Any]

FOLDER = os.environ["KLAMM_TEST_FOLDER"]
ALICE = {"sasl.username": "alice", "sasl.password": "alice-secret"}
CAROL = {"sasl.username": "carol", "sasl.password": "carol-secret"}


def listener(protocol: str, settings: Settings) -> Settings:
    """The settings of a client of this listener."""
    trusted = {"ssl.ca.location": os.path.join(FOLDER, "authority.pem")} if "SSL" in protocol else {}
    return {"bootstrap.servers": os.environ["KLAMM_TEST_" + protocol], "security.protocol": protocol, **trusted, **settings}


def use(settings: Settings) -> None:
    """Creates a topic, writes to it and reads from it."""
    topic, values = new_topic(), [b"one", b"x" * 300000]
    admin = AdminClient(settings)
    admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(20)
    producer = Producer({**settings, "message.timeout.ms": 15000})
    for value in values:
        producer.produce(topic, value, partition=0)
    assert producer.flush(20) == 0
    consumer = Consumer({**settings, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    read: list[bytes] = []
    while len(read) < len(values):
        message = consumer.poll(15)
        assert message is not None and message.error() is None, message and message.error()
        read.append(message.value())
    consumer.close()
    assert read == values


@cases_for("logs in by {}", ["SCRAM-SHA-256", "SCRAM-SHA-512"])
def scram(mechanism: str) -> None:
    use(listener("SASL_SSL", {"sasl.mechanisms": mechanism, **ALICE}))


@case
def logs_in_by_a_password() -> None:
    use(listener("SASL_SSL", {"sasl.mechanisms": "PLAIN", **CAROL}))


def token(_config: str) -> tuple[str, float]:
    """A token, and when it ends."""
    with open(os.path.join(FOLDER, "token"), encoding="utf-8") as file:
        return file.read(), time.time() + 3000


@case
def logs_in_by_a_token() -> None:
    settings = listener("SASL_SSL", {"sasl.mechanisms": "OAUTHBEARER", "oauth_cb": token})
    producer, topic = Producer({**settings, "message.timeout.ms": 15000}), new_topic()
    # Its callback is called by poll alone.
    eventually(lambda: producer.poll(0.1) is not None and producer.list_topics(timeout=5).brokers)
    producer.produce(topic, b"one")
    assert producer.flush(20) == 0


@case
def logs_in_by_a_certificate() -> None:
    client = os.path.join(FOLDER, "client.pem")
    use(listener("SSL", {"ssl.certificate.location": client, "ssl.key.location": client}))


def complaint(settings: Settings) -> str:
    """What the client says of why it cannot connect."""
    lines: list[str] = []
    handler = logging.Handler()
    handler.emit = lambda record: lines.append(record.getMessage())  # type: ignore[method-assign]
    logger = logging.Logger("complaints")
    logger.addHandler(handler)
    admin = AdminClient(settings, logger=logger)
    expect_error((KafkaException,), lambda: admin.list_topics(timeout=2))
    eventually(lambda: admin.poll(0.1) is not None and lines)
    return " ".join(lines)


@cases_for("is told that its password is wrong by {}", ["PLAIN", "SCRAM-SHA-512"])
def wrong_password(mechanism: str) -> None:
    wrong = {**(CAROL if mechanism == "PLAIN" else ALICE), "sasl.password": "wrong"}
    told = complaint(listener("SASL_SSL", {"sasl.mechanisms": mechanism, **wrong}))
    expected = "Invalid username or password" if mechanism == "PLAIN" else "invalid credentials with SASL mechanism SCRAM-SHA-512"
    assert expected in told, told


@case
def hears_of_a_listener_of_another_kind() -> None:
    plain_at_tls = {"bootstrap.servers": os.environ["KLAMM_TEST_SSL"], "security.protocol": "PLAINTEXT"}
    told = complaint(plain_at_tls)
    assert "connection closed by peer" in told and "in state APIVERSION_QUERY" in told, told
    tls_at_plain = {"bootstrap.servers": os.environ["KLAMM_TEST_PLAINTEXT"], "security.protocol": "SSL"}
    told = complaint(tls_at_plain)
    assert "connection closed by peer" in told and "in state SSL_HANDSHAKE" in told, told


main()
