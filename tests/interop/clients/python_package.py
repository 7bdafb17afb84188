"""What the Python package does for a test suite; run by pytest where its wheel is installed, by tests/interop/clients/package.rs."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import klamm as package
import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.errors import MessageSizeTooLargeError, TopicAuthorizationFailedError

# Clients wait that long before they ask for what they do not know yet.
QUICK = {"retry_backoff_ms": 5}


@pytest.fixture(scope="session")
def klamm_options() -> dict[str, Any]:
    return {"topics": {"orders": 3, "payments": None}, "settings": {"num.partitions": 2}}


def send(broker: package.Broker, topic: str, value: bytes) -> int:
    producer = KafkaProducer(bootstrap_servers=broker.bootstrap, **QUICK)
    try:
        return producer.send(topic, value, partition=0).get(10).offset
    finally:
        producer.close()


def read(broker: package.Broker, topic: str, group: str | None = None) -> bytes:
    settings = {"auto_offset_reset": "earliest", "consumer_timeout_ms": 10_000, "group_id": group, **QUICK}
    consumer = KafkaConsumer(bootstrap_servers=broker.bootstrap, **settings)
    try:
        consumer.assign([TopicPartition(topic, 0)])
        value = next(consumer).value
        if group:
            consumer.commit()
        return value
    finally:
        consumer.close()


@pytest.mark.parametrize("number", range(100))
def test_each_test_has_a_broker_of_its_own(klamm: package.Broker, number: int) -> None:
    value = b"%d" % number
    assert send(klamm, "orders", value) == 0
    assert read(klamm, "orders") == value


@pytest.mark.parametrize("number", range(3))
def test_the_broker_of_the_session_is_empty_in_each_test(klamm_session: package.Broker, number: int) -> None:
    consumer = KafkaConsumer(bootstrap_servers=klamm_session.bootstrap, group_id="g", **QUICK)
    assert consumer.topics() == {"orders", "payments"}
    assert [len(consumer.partitions_for_topic(topic)) for topic in ("orders", "payments")] == [3, 2]
    assert consumer.committed(TopicPartition("orders", 0)) is None
    consumer.close()
    send(klamm_session, "others", b"of this test")
    assert send(klamm_session, "orders", b"%d" % number) == 0
    assert read(klamm_session, "orders", "g") == b"%d" % number


@pytest.mark.asyncio
async def test_a_test_may_be_a_coroutine(klamm: package.Broker) -> None:
    async with AIOKafkaProducer(bootstrap_servers=klamm.bootstrap, **QUICK) as producer:
        await producer.send_and_wait("orders", b"one", partition=0)
    settings = {"auto_offset_reset": "earliest", "group_id": "g", **QUICK}
    async with AIOKafkaConsumer("orders", bootstrap_servers=klamm.bootstrap, **settings) as consumer:
        assert (await consumer.getone()).value == b"one"


def test_threads_start_and_stop_brokers_side_by_side() -> None:
    def use(number: int) -> str:
        with package.Broker(topics={"t": 1}) as broker:
            assert (send(broker, "t", b"%d" % number), read(broker, "t")) == (0, b"%d" % number)
            return broker.bootstrap

    with ThreadPoolExecutor(8) as threads:
        assert len(list(threads.map(use, range(16)))) == 16


def test_clients_speak_tls_and_log_in() -> None:
    with package.Broker(tls=True, users={"alice": 'al"ice\\', "bob": "b=b;"}) as broker:
        for name, password, mechanism in [("alice", 'al"ice\\', "PLAIN"), ("bob", "b=b;", "SCRAM-SHA-256")]:
            producer = KafkaProducer(
                bootstrap_servers=broker.bootstrap,
                security_protocol="SASL_SSL",
                ssl_cafile=broker.authority,
                sasl_mechanism=mechanism,
                sasl_plain_username=name,
                sasl_plain_password=password,
                **QUICK,
            )
            producer.send("orders", name.encode()).get(10)
            producer.close()


@pytest.mark.parametrize("topics", [["orders"], ("orders",), "orders"])
def test_topics_need_only_their_names(topics: Iterable[str]) -> None:
    with package.Broker(topics=topics) as broker:
        consumer = KafkaConsumer(bootstrap_servers=broker.bootstrap, **QUICK)
        assert consumer.topics() == {"orders"}
        consumer.close()


def test_a_failed_test_shows_the_log_of_its_broker(tmp_path: Path) -> None:
    tests = ["def test_a(klamm): assert False", "def test_b(klamm_session): assert False", "def test_c(klamm): pass"]
    tests += ["import pytest\n@pytest.fixture\ndef app(klamm_session): assert False", "def test_d(app): pass"]
    tests += ["from klamm import Broker\ndef test_e():\n with Broker(): assert False"]
    (tmp_path / "test_it.py").write_text("\n".join(tests))
    ran = subprocess.run([sys.executable, "-m", "pytest", "-rP"], cwd=tmp_path, capture_output=True, timeout=60)
    shown = ran.stdout.decode()
    assert shown.count("Captured log of klamm") == 4, shown
    assert shown.count("console at /") == 2, "the start of the session's broker is not part of a test"


def test_a_broker_that_does_not_start_fails_one_test(tmp_path: Path) -> None:
    options = "import pytest\n@pytest.fixture\ndef klamm_options(): return {'settings': {'num.partition': 3}}"
    (tmp_path / "test_it.py").write_text(f"{options}\ndef test_a(klamm): pass\ndef test_b(): pass")
    shown = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, timeout=60).stdout.decode()
    assert "1 passed, 1 error" in shown and "did you mean 'num.partitions'" in shown, shown


def test_topics_have_their_settings_also_after_a_reset() -> None:
    with package.Broker({"small": {"partitions": 2, "max.message.bytes": "1KiB"}}) as broker:
        for _ in range(2):
            with pytest.raises(MessageSizeTooLargeError):
                send(broker, "small", bytes(2000))
            broker.reset()


@pytest.mark.parametrize("fixture", ["klamm", "klamm_cluster"])
def test_a_lost_response_causes_a_duplicate_unless_the_producer_is_idempotent(request: pytest.FixtureRequest, fixture: str) -> None:
    broker = request.getfixturevalue(fixture)
    for partition, is_idempotent, offset in [(0, False, 1), (1, True, 0)]:
        producer = KafkaProducer(bootstrap_servers=broker.bootstrap, enable_idempotence=is_idempotent, acks="all", retries=9, **QUICK)
        broker.fail_next("Produce", "lose-response")
        assert producer.send("orders", b"one", partition=partition).get(60).offset == offset
        producer.close()


@pytest.mark.parametrize("fixture", ["klamm", "klamm_cluster"])
def test_a_fault_hits_only_its_topic_or_client_until_it_is_cleared(request: pytest.FixtureRequest, fixture: str) -> None:
    broker = request.getfixturevalue(fixture)
    producer = KafkaProducer(bootstrap_servers=broker.bootstrap, client_id="shop", enable_idempotence=False, acks="all", linger_ms=50)
    broker.fail_next("Produce", "TOPIC_AUTHORIZATION_FAILED", topic="orders", client="shop", until_cleared=True)
    for offset in range(2):
        refused, accepted = (producer.send(topic, b"one", partition=0) for topic in ["orders", "payments"])
        with pytest.raises(TopicAuthorizationFailedError):
            refused.get(60)
        assert accepted.get(60).offset == send(broker, "orders", b"two") == offset
    broker.clear_faults()
    consumer = KafkaConsumer("orders", bootstrap_servers=broker.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=60_000)
    assert next(consumer).value == b"two"
    # The consumer has a fetch session now. Followers are not affected, so the write succeeds.
    broker.fail_next("Fetch", "TOPIC_AUTHORIZATION_FAILED", topic="orders", until_cleared=True)
    with pytest.raises(TopicAuthorizationFailedError):
        list(consumer)
    assert producer.send("orders", b"three", partition=0).get(60).offset == 2
    assert read(broker, "payments") == b"one"
    consumer.close()
    producer.close()
    with pytest.raises(package.BrokerError, match="only with Produce and Fetch"):
        broker.fail_next("Heartbeat", "disconnect", topic="orders")


def test_a_colon_in_the_name_of_a_user_is_refused() -> None:
    with pytest.raises(package.BrokerError, match="cannot create user 'a:b'"):
        package.Broker(users={"a:b": "c"})


def test_an_error_says_what_the_broker_said() -> None:
    with pytest.raises(package.BrokerError, match="did you mean 'num.partitions'"):
        package.Broker(settings={"num.partition": 3})
    with pytest.raises(package.BrokerError, match="topic a/b"):
        package.Broker(topics={"a/b": 1})
    broker = package.Broker()
    os.kill(broker._process.pid, signal.SIGKILL)
    broker._process.wait()
    with pytest.raises(package.BrokerError, match="does not answer"):
        broker.reset()
    with pytest.raises(package.BrokerError, match="console at /"):
        broker.stop()


# Its child goes on when it is killed itself, as a worker of `multiprocessing` may.
OWNER = """
import os, signal, time, klamm
broker = klamm.Broker()
child = os.fork()
if child == 0:
    os.close(1)
    time.sleep(60)
print(broker._process.pid, child, flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


def is_running(process: int) -> bool:
    """Reads /proc, because conda-forge's Python has no `os.pidfd_open`."""
    try:
        return "State:\tZ" not in Path(f"/proc/{process}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return False


def test_a_broker_ends_with_a_process_that_is_killed() -> None:
    owner = subprocess.run([sys.executable, "-c", OWNER], stdout=subprocess.PIPE, timeout=20)
    broker, child = map(int, owner.stdout.split())
    try:
        deadline = time.monotonic() + 10
        while is_running(broker):
            assert time.monotonic() < deadline, "it goes on"
            time.sleep(0.02)
    finally:
        os.kill(child, signal.SIGKILL)


def test_the_next_request_fails_on_demand(klamm: package.Broker) -> None:
    klamm.fail_next("Produce", "TOPIC_AUTHORIZATION_FAILED")
    with pytest.raises(TopicAuthorizationFailedError):
        send(klamm, "orders", b"refused")
    assert send(klamm, "orders", b"accepted") == 0
    with pytest.raises(package.BrokerError, match="is not a supported API"):
        klamm.fail_next("Produce&fault=1s", "disconnect")


@pytest.mark.parametrize(("fault", "repair"), [("stop", "restart"), ("kill", "restart"), ("cut_off", "reconnect")])
def test_no_record_is_lost_when_leaders_fail(klamm_cluster: package.Cluster, fault: str, repair: str) -> None:
    values = [b"%d" % number for number in range(3)]
    for value in values:
        leader = klamm_cluster.leader("orders")
        getattr(leader, fault)()
        successor = klamm_cluster.leader("orders")
        assert successor is not leader
        producer = KafkaProducer(bootstrap_servers=successor.address, enable_idempotence=True, request_timeout_ms=2000)
        producer.send("orders", value, partition=0).get(60)
        producer.close()
        getattr(leader, repair)()
    consumer = KafkaConsumer("orders", bootstrap_servers=klamm_cluster.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=60_000)
    assert [next(consumer).value for _ in values] == values
    consumer.close()
    assert "panicked" not in klamm_cluster.log


def test_a_cluster_with_logins_keeps_its_records_when_all_nodes_are_killed() -> None:
    with package.Cluster(["orders"], tls=True, users={"alice": "secret"}) as cluster:
        settings = {"bootstrap_servers": cluster.bootstrap, "security_protocol": "SASL_SSL", "ssl_cafile": cluster.authority}
        settings.update(sasl_mechanism="SCRAM-SHA-256", sasl_plain_username="alice", sasl_plain_password="secret")
        producer = KafkaProducer(acks="all", **settings)
        producer.send("orders", b"one").get(60)
        producer.close()
        for node in cluster.nodes:
            node.kill()
        with pytest.raises(package.BrokerError, match="node 1 is down"):
            cluster.nodes[0].kill()
        for node in cluster.nodes:
            node.restart()
        consumer = KafkaConsumer("orders", auto_offset_reset="earliest", consumer_timeout_ms=60_000, **settings)
        assert next(consumer).value == b"one"
        consumer.close()


def test_all_records_are_readable_when_the_last_node_has_restarted(klamm_cluster: package.Cluster) -> None:
    producer = KafkaProducer(bootstrap_servers=klamm_cluster.bootstrap, acks="all")
    producer.send("orders", b"one", partition=0).get(60)
    producer.close()
    for node in klamm_cluster.nodes:
        node.kill()
    for node in klamm_cluster.nodes:
        node.restart()
    # This query does not try again.
    query = ["kcat", "-Q", "-b", klamm_cluster.bootstrap, "-t", "orders:0:-1"]
    assert subprocess.run(query, capture_output=True, timeout=60).stdout.strip() == b"orders [0] offset 1"


def test_a_follower_has_caught_up_after_a_short_cut(klamm_cluster: package.Cluster) -> None:
    leader, follower, _ = klamm_cluster.nodes
    admin = KafkaAdminClient(bootstrap_servers=leader.address)
    admin.create_topics([NewTopic("pair", replica_assignments={0: [leader.id, follower.id]})])
    admin.close()
    producer = KafkaProducer(bootstrap_servers=leader.address, acks=1, retries=100, request_timeout_ms=2000)
    producer.send("pair", b"before").get(60)
    follower.cut_off()
    offset = producer.send("pair", b"during").get(60).offset
    follower.reconnect()
    leader.kill()
    assert producer.send("pair", b"after").get(60).offset > offset
    producer.close()
