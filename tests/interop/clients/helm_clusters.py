"""Runs the commands that the Helm chart renders, with librdkafka as the client. See `helm_pods.py`."""

import sys
from contextlib import closing

import harness
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource
from confluent_kafka.cimpl import NewTopic
from harness import case, case_unless, eventually, expect_error, main
from helm_base import ALL_FEATURES, DATA, NAMESPACE, CommandError, Object, of_kind, parse, plain_manifests, render, run
from helm_pods import WAIT_SECONDS, Cluster, build_network, external_address

PARTITIONS = 3
INSIDE = {"bootstrap.servers": "klamm:9092"}
LOGINS = {"users": "alice:alice-secret\nbob:bob-secret\n", "node-password": "bm9kZQ+/=="}
ALICE = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "alice-secret"}
FOUNDED_BEFORE = "the cluster was founded before"

named_case = case_unless(len(sys.argv) < 3, "slow cases run only when a filter names them")


class Orders:
    """A new topic, and the records that it must have."""

    def __init__(self, settings: Object) -> None:
        self.settings = settings
        self.values: set[bytes] = set()
        admin = AdminClient(settings)
        admin.create_topics([NewTopic("orders", PARTITIONS)])["orders"].result()
        self.description = admin.describe_cluster().result()
        self.check()

    def check(self) -> None:
        """Writes to each partition, and reads all records so far from the same cluster."""
        producer = Producer({**self.settings, "enable.idempotence": True})
        for partition in range(PARTITIONS):
            value = b"%d" % len(self.values)
            self.values.add(value)
            producer.produce("orders", value, partition=partition)
        assert producer.flush(WAIT_SECONDS) == 0
        assert producer.list_topics(timeout=WAIT_SECONDS).cluster_id == self.description.cluster_id
        with closing(Consumer({**self.settings, "group.id": "billing", "enable.auto.commit": False, "fetch.wait.max.ms": 10})) as consumer:
            consumer.assign([TopicPartition("orders", partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
            assert {record.value() for record in consumer.consume(len(self.values), WAIT_SECONDS)} == self.values
            consumer.commit(asynchronous=False)


def issue_certificate(cluster: Cluster) -> Object:
    """Creates the Secret that the Certificate asks for. Returns the setting with which clients trust it."""
    [certificate] = of_kind(cluster.objects, "Certificate")
    spec = certificate["spec"]
    files = cluster.directory
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    run(*new, "-subj", "/CN=authority", "-keyout", files / "ca.key", "-out", files / "ca.crt")
    new += ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in spec["dnsNames"])]
    new += ["-subj", f"/CN={spec['commonName']}"]
    run(*new, "-CA", files / "ca.crt", "-CAkey", files / "ca.key", "-keyout", files / "tls.key", "-out", files / "tls.crt")
    cluster.secrets[spec["secretName"]] = {name: (files / name).read_text() for name in ["ca.crt", "tls.crt", "tls.key"]}
    return {"ssl.ca.location": str(files / "ca.crt")}


def count_voters(cluster: Cluster) -> int:
    return cluster.pods[0].execute("klamm cluster").count("broker,controller")


@case
def all_features_work_together() -> None:
    with Cluster(render(ALL_FEATURES, release="shop")) as cluster:
        trust = issue_certificate(cluster)
        cluster.secrets["shop-klamm-auth"] = {**LOGINS, "node-password": "secret\n"}
        cluster.expect_refusal(0, "no label topology.kubernetes.io/zone")
        cluster.zones = ["a", "b", "c"]
        cluster.expect_refusal(0, "node-password must consist of")
        cluster.secrets["shop-klamm-auth"] = LOGINS
        cluster.install()

        outside: Object = {"bootstrap.servers": "kafka-1.example.com:9094", "security.protocol": "SASL_SSL", **trust, **ALICE}
        orders = Orders(outside)
        nodes = sorted((node.host, node.port, node.rack) for node in orders.description.nodes)
        assert nodes == [(f"kafka-{node}.example.com", 9094, zone) for node, zone in enumerate(cluster.zones)], nodes
        error = expect_error(KafkaException, Orders, {**outside, "sasl.username": "bob", "sasl.password": "bob-secret"})
        assert "AUTHORIZATION_FAILED" in str(error), error
        admin = AdminClient(outside)
        [settings] = [future.result() for future in admin.describe_configs([ConfigResource("broker", "1")]).values()]
        assert [settings[name].value for name in ["log.retention.ms", "auto.create.topics.enable", "num.partitions"]] == ["1209600000", "false", "4"]
        [endpoint] = cluster.objects["ServiceMonitor/shop-klamm"]["spec"]["endpoints"]
        assert cluster.pods[0].get({**endpoint, "path": "/metrics"})

        cluster.pods[0].stop()
        cluster.lose_volumes(0)
        cluster.start(0)
        orders.settings = {**outside, "bootstrap.servers": f"shop-klamm.{NAMESPACE}.svc:9092"}
        orders.check()


@case
def a_single_node_does_not_start_again_without_its_data() -> None:
    with Cluster(render({"replicas": 1, "auth": {"enabled": True}, "external": {"enabled": True, "type": "NodePort"}})) as cluster:
        cluster.secrets["klamm-auth"] = LOGINS
        cluster.install()
        orders = Orders({"bootstrap.servers": f"{external_address(0)}:30090", "security.protocol": "SASL_PLAINTEXT", **ALICE})
        cluster.expect_refusal(1, "the release has replicas=1")
        cluster.restart(0)
        orders.check()
        cluster.lose_volumes(0)
        cluster.expect_refusal(0, FOUNDED_BEFORE)
        del cluster.config_maps["klamm-founded"]
        cluster.start(0)


@named_case
def slow_a_released_cluster_is_adopted_and_survives_lost_volumes() -> None:
    with Cluster(parse((DATA / "released.yaml").read_text())) as cluster:
        cluster.install()
        orders = Orders(INSIDE)
        cluster.apply(plain_manifests())
        cluster.restart(2)
        cluster.apply(render({}))
        cluster.run_hooks()
        cluster.restart(1)

        cluster.lose_volumes(0)
        cluster.start(0)
        orders.check()

        cluster.lose_volumes(0, 1, 2)
        others = [cluster.create_pod(node) for node in (1, 2)]
        eventually(lambda: all("waiting for other controllers" in pod.log() for pod in others), WAIT_SECONDS)
        cluster.expect_refusal(0, FOUNDED_BEFORE)


@named_case
def slow_one_node_grows_to_five_and_shrinks_to_three() -> None:
    with Cluster(render({"replicas": 1})) as cluster:
        cluster.install()
        orders = Orders(INSIDE)
        Producer({**INSIDE, "transactional.id": "billing"}).init_transactions(WAIT_SECONDS)
        cluster.pods[0].execute("klamm config set broker '' min.insync.replicas=1")
        cluster.apply(render({"replicas": 3}))
        cluster.start(1, 2)
        cluster.restart(0)
        remedy = "klamm config set topic __transaction_state min.insync.replicas=1"
        assert remedy in cluster.pods[0].execute("! klamm cluster rebalance --replicas 3 --yes 2>&1")
        cluster.pods[0].execute(remedy)
        cluster.pods[0].execute("klamm cluster rebalance --replicas 3 --yes && klamm config set broker '' min.insync.replicas=2")
        orders.check()

        cluster.apply(render({"replicas": 5}))
        cluster.start(3, 4)
        cluster.restart(2, 1, 0)
        cluster.pods[0].execute("klamm cluster rebalance --yes")
        assert count_voters(cluster) == 5
        orders.check()

        cluster.pods[0].execute("klamm cluster rebalance --drain 3 --drain 4 --yes && klamm cluster remove-controller 3 && klamm cluster remove-controller 4")
        cluster.pods[4].stop()
        cluster.pods[3].stop()
        cluster.apply(render({"replicas": 3, "removedNodes": [3, 4]}))
        cluster.restart(2, 1, 0)
        cluster.pods[0].execute("klamm cluster unregister 3 && klamm cluster unregister 4")
        assert count_voters(cluster) == 3
        orders.check()


@named_case
def slow_new_nodes_join_a_single_node_with_logins_before_it_restarts() -> None:
    with Cluster(render({"replicas": 1, "auth": {"enabled": True}})) as cluster:
        cluster.secrets["klamm-auth"] = LOGINS
        cluster.install()
        cluster.apply(render({"replicas": 3, "auth": {"enabled": True}}))
        cluster.start(1, 2)
        cluster.restart(0)
        assert len(Orders({**INSIDE, "security.protocol": "SASL_PLAINTEXT", **ALICE}).description.nodes) == 3


@named_case
def slow_the_first_node_rejoins_after_a_crash_of_all_and_the_loss_of_its_volume() -> None:
    with Cluster(render({})) as cluster:
        cluster.install()
        orders = Orders(INSIDE)
        cluster.kill()
        cluster.lose_volumes(0)
        cluster.expect_refusal(0, FOUNDED_BEFORE)
        cluster.start(1, 2)
        cluster.start(0)
        orders.check()


@named_case
def slow_a_reinstall_with_too_few_nodes_erases_nothing() -> None:
    with Cluster(render({"replicas": 5})) as cluster:
        cluster.install()
        orders = Orders(INSIDE)
        cluster.kill()
        cluster.apply(render({"replicas": 1}))
        alone = cluster.create_pod(0)
        eventually(lambda: "waiting for other controllers" in alone.log(), WAIT_SECONDS)
        assert not alone.is_ready()
        cluster.kill()
        cluster.apply(render({"replicas": 5}))
        cluster.install()
        orders.check()


@named_case
def slow_the_last_volume_is_recovered_during_maintenance() -> None:
    with Cluster(render({})) as cluster:
        cluster.install()
        orders = Orders(INSIDE)
        cluster.kill()
        cluster.lose_volumes(0, 1)
        cluster.expect_refusal(0, FOUNDED_BEFORE)
        cluster.apply(render({"maintenance": True}))
        cluster.create_pod(2).execute("klamm cluster recover --data-dir /var/lib/kafka/data/klamm --yes")
        cluster.kill()
        cluster.apply(render({}))
        cluster.start(2, 1)
        cluster.start(0)
        cluster.pods[0].execute("klamm cluster elect --yes")
        orders.check()


@named_case
def slow_tls_and_then_logins_are_added_with_a_restart_of_all_nodes() -> None:
    with Cluster(render({})) as cluster:
        cluster.install()
        orders = Orders(INSIDE)
        cluster.kill()
        cluster.apply(render({"tls": ALL_FEATURES["tls"]}))
        orders.settings = {**INSIDE, "security.protocol": "SSL", **issue_certificate(cluster)}
        cluster.install()
        cluster.restart(2)
        orders.check()
        without_certificate = "klamm cluster -X ssl.ca.location=/etc/klamm/tls/ca.crt -b SSL://klamm-0.$DOMAIN"
        cluster.pods[0].execute(f"{without_certificate}:9092")
        expect_error(CommandError, cluster.pods[0].execute, f"{without_certificate}:9091")

        cluster.kill()
        cluster.apply(render({"tls": ALL_FEATURES["tls"], "auth": {"enabled": True}}))
        cluster.secrets["klamm-auth"] = LOGINS
        cluster.install()
        orders.settings.update({"security.protocol": "SASL_SSL", **ALICE})
        orders.check()


harness.CASE_SECONDS = 200
build_network()
main()
