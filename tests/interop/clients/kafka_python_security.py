"""kafka-python logs in: by each mechanism over TLS and without, by certificates, and with what is wrong.

The environment says where the listeners and the certificates are (tests/interop/clients/security.rs).
"""

# First: it makes kafka-python importable under Python 3.12 and later.
from kafka_python_base import VERSION

# isort: split
import os
from typing import Any

from harness import case, cases_for, expect_error, main, new_topic
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.errors import KafkaError

Settings = dict[str, Any]

FOLDER = os.environ["KLAMM_TEST_FOLDER"]
AUTHORITY = os.path.join(FOLDER, "authority.pem")
ALICE = {"sasl_plain_username": "alice", "sasl_plain_password": "alice-secret"}
CAROL = {"sasl_plain_username": "carol", "sasl_plain_password": "carol-secret"}


def token_provider() -> object:
    """What kafka-python asks for a token: a subclass of one of its classes, whose place has changed."""
    if VERSION >= (3,):
        from kafka.net.sasl.oauth import AbstractTokenProvider
    elif VERSION >= (2, 1):
        from kafka.sasl.oauth import AbstractTokenProvider
    else:
        from kafka.oauth.abstract import AbstractTokenProvider

    def token(_self: object) -> str:
        with open(os.path.join(FOLDER, "token"), encoding="utf-8") as file:
            return file.read()

    return type("Provider", (AbstractTokenProvider,), {"token": token, "extensions": lambda _self: {}})()


def listener(protocol: str, **settings: object) -> Settings:
    """The settings of a client of this listener."""
    trusted = {"ssl_cafile": AUTHORITY} if "SSL" in protocol else {}
    return {"bootstrap_servers": os.environ["KLAMM_TEST_" + protocol], "security_protocol": protocol, **trusted, **settings}


def use(settings: Settings) -> None:
    """Creates a topic, writes to it and reads from it."""
    topic, values = new_topic(), [b"one", b"x" * 300000]
    admin = KafkaAdminClient(**settings)
    admin.create_topics([NewTopic(topic, 1, 1)])
    admin.close()
    producer = KafkaProducer(max_block_ms=15000, **settings)
    for future in [producer.send(topic, value, partition=0) for value in values]:
        future.get(timeout=20)
    producer.close(timeout=5)
    consumer = KafkaConsumer(group_id=None, consumer_timeout_ms=15000, **settings)
    consumer.assign([TopicPartition(topic, 0)])
    consumer.seek_to_beginning()
    assert [next(consumer).value for _ in values] == values
    consumer.close()


@cases_for("logs in by {0[1]} at {0[0]}", [(p, m) for p in ("SASL_SSL", "SASL_PLAINTEXT") for m in ("SCRAM-SHA-256", "SCRAM-SHA-512")])
def scram(values: tuple[str, str]) -> None:
    protocol, mechanism = values
    use(listener(protocol, sasl_mechanism=mechanism, **ALICE))


@case
def logs_in_by_a_password() -> None:
    use(listener("SASL_SSL", sasl_mechanism="PLAIN", **CAROL))


@case
def logs_in_by_a_token() -> None:
    use(listener("SASL_SSL", sasl_mechanism="OAUTHBEARER", sasl_oauth_token_provider=token_provider()))


@case
def logs_in_by_a_certificate() -> None:
    client = os.path.join(FOLDER, "client.pem")
    use(listener("SSL", ssl_certfile=client, ssl_keyfile=client))


@cases_for("is refused with a wrong password by {}", ["PLAIN", "SCRAM-SHA-256"])
def wrong_password(mechanism: str) -> None:
    wrong = {**(CAROL if mechanism == "PLAIN" else ALICE), "sasl_plain_password": "wrong"}
    # From 3.0 on it tries until it is told how long.
    patience = {"bootstrap_timeout_ms": 1000} if VERSION >= (3,) else {}
    settings = listener("SASL_SSL", sasl_mechanism=mechanism, **wrong, **patience)
    expect_error((KafkaError,), lambda: KafkaAdminClient(**settings).list_topics())


main()
