"""The image for production as the Kafka service of large applications: each starts twice, passes its health check, and keeps a record.

The steps of the Dockerfile run on a machine of their own. The settings are those that the applications' Compose files give their broker.
"""

import re
from dataclasses import dataclass

from harness import case, cases_for
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.admin import NewTopic
from machine import REPOSITORY, Machine, blocks, main, mount

USER = "1000:0"
COMBINED = "KAFKA_PROCESS_ROLES=controller,broker KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER "
SINGLE = "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 "


@dataclass
class Service:
    variables: str
    health: str
    command: str = "/etc/kafka/docker/run"
    volume: str = "/var/lib/kafka/data"
    record_bytes: int = 100


def plain(*names: str) -> str:
    return ",".join(f"{name}:PLAINTEXT" for name in [*names, "CONTROLLER"])


SERVICES = {
    "Sentry": Service(
        COMBINED
        + f"""KAFKA_NODE_ID=1001 KAFKA_CONTROLLER_QUORUM_VOTERS=1001@127.0.0.1:29093 CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qk
        KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:29092,INTERNAL://0.0.0.0:9093,EXTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:29093
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:29092,INTERNAL://kafka:9093,EXTERNAL://kafka:9092
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={plain("PLAINTEXT", "INTERNAL", "EXTERNAL")} KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_LOG_RETENTION_HOURS=3
        KAFKA_MESSAGE_MAX_BYTES=50000000 KAFKA_MAX_REQUEST_SIZE=50000000 CONFLUENT_SUPPORT_METRICS_ENABLE=false
        KAFKA_LOG4J_LOGGERS=kafka.log=WARN,state.change.logger=WARN KAFKA_LOG4J_ROOT_LOGLEVEL=WARN KAFKA_TOOLS_LOG4J_LOGLEVEL=WARN""",
        health="nc -z localhost 9092",
        record_bytes=5_000_000,
    ),
    "DataHub": Service(
        COMBINED.replace("controller,broker", "'controller, broker'")
        + f"""KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:39092 KAFKA_INTER_BROKER_LISTENER_NAME=BROKER
        KAFKA_LISTENERS=BROKER://broker:29092,EXTERNAL://broker:9092,CONTROLLER://broker:39092
        KAFKA_ADVERTISED_LISTENERS=BROKER://broker:29092,EXTERNAL://localhost:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={plain("BROKER", "EXTERNAL")}
        KAFKA_LOG4J_LOGGERS=org.apache.kafka.image.loader.MetadataLoader=WARN""",
        health="nc -z broker 9092 && klamm cluster info | grep -F -- $(cat /var/lib/kafka/data/clusterID)",
        # It keeps a file of its own in the data directory.
        command="""id=/var/lib/kafka/data/clusterID
        [ -f $id ] || { /bin/kafka-storage random-uuid >$id; kafka-storage format --ignore-formatted -t $(cat $id) -c /etc/kafka/kafka.properties; }
        CLUSTER_ID=$(cat $id) /etc/confluent/docker/run""",
    ),
    "Akvorado": Service(
        COMBINED
        + SINGLE
        + f"""KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093 KAFKA_LISTENERS=CLIENT://:9092,CONTROLLER://:9093
        KAFKA_ADVERTISED_LISTENERS=CLIENT://kafka:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={plain("CLIENT")} KAFKA_INTER_BROKER_LISTENER_NAME=CLIENT
        KAFKA_DELETE_TOPIC_ENABLE=true KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 KAFKA_LOG_DIRS=/var/lib/kafka/data
        KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR=1 KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR=1""",
        health="/opt/kafka/bin/kafka-topics.sh --list --bootstrap-server kafka:9092",
    ),
    "Jaeger": Service(
        COMBINED
        + SINGLE
        + f"""KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9094 KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9094
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={plain("PLAINTEXT")}
        KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT KAFKA_AUTO_CREATE_TOPICS_ENABLE=true KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
        CLUSTER_ID=test_kafka_cluster_id""",
        health="/opt/kafka/bin/kafka-topics.sh --list --bootstrap-server localhost:9092",
    ),
    "ThingsBoard": Service(
        (
            COMBINED
            + f"""KAFKA_NODE_ID=0 KAFKA_CONTROLLER_QUORUM_VOTERS=0@kafka:9093 KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093
            KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={plain("PLAINTEXT")}
            KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT KAFKA_AUTO_CREATE_TOPICS_ENABLE=false KAFKA_LOG_RETENTION_BYTES=1073741824
            KAFKA_SEGMENT_BYTES=268435456"""
        ).replace("KAFKA_", "KAFKA_CFG_"),
        health="klamm health",
        volume="/bitnami/kafka/data",
    ),
    "the OpenTelemetry demo": Service(
        COMBINED
        + SINGLE
        + f"""KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@0.0.0.0:9093 KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={plain("PLAINTEXT")} CLUSTER_ID=ckjPoprWQzOf0-FuNkGfFQ
        KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 KAFKA_AUTO_CREATE_TOPICS_ENABLE=true KAFKA_METADATA_LOG_SEGMENT_MS=15000
        KAFKA_METADATA_MAX_RETENTION_MS=60000 KAFKA_METADATA_LOG_MAX_RECORD_BYTES_BETWEEN_SNAPSHOTS=2800
        KAFKA_OPTS='-javaagent:/tmp/agent.jar -Dotel.jmx.target.system=kafka-broker' KAFKA_HEAP_OPTS='-Xmx400m -Xms400m'""",
        health="nc -z kafka 9092",
    ),
}


def build_image(machine: Machine) -> None:
    # What Debian's image lacks.
    machine.run(r"sed -i '/^klamm:/d; /^[^:]*:[^:]*:1000:/d' /etc/passwd; rm -rf /usr/bin/nc /etc/kafka /opt/kafka /var/lib/{kafka,klamm}")
    dockerfile = (REPOSITORY / "config/docker/Dockerfile").read_text().replace("\\\n", " ")
    for step in dockerfile.split(" AS production\n")[1].split("\nFROM ")[0].splitlines():
        kind, _, rest = step.partition(" ")
        if kind == "RUN":
            machine.run(rest)
        elif kind == "COPY" and not rest.startswith("--from"):
            source, target = rest.split()
            machine.write(target, (REPOSITORY / source).read_text(), (REPOSITORY / source).stat().st_mode)
        elif kind == "ENV":
            name, value = rest.split("=", 1)
            machine.variables[name] = machine.run(f"echo {value}").strip()


def check(service: Service, bootstrap: str = "localhost:9092") -> None:
    with Machine("kafka", "broker", "redpanda") as machine:
        build_image(machine)
        mount("--bind", machine.path(service.volume), machine.path(service.volume))
        start = f"cd /var/lib/kafka/data\nexport {' '.join(service.variables.split())}\n{service.command}"
        machine.start(start, USER)
        machine.run(service.health, USER)
        admin = KafkaAdminClient(bootstrap_servers=bootstrap)
        admin.create_topics([NewTopic("events", 1, 1)])
        admin.close()
        producer = KafkaProducer(bootstrap_servers=bootstrap, max_request_size=2 * service.record_bytes + 1000)
        producer.send("events", bytes(service.record_bytes)).get(timeout=60)
        producer.close()
        machine.kill()
        assert any(machine.path(service.volume).glob("events-0/*.log"))
        machine.start(start, USER)
        consumer = KafkaConsumer("events", bootstrap_servers=bootstrap, group_id="application", auto_offset_reset="earliest")
        assert next(consumer).value == bytes(service.record_bytes)
        consumer.close()


@cases_for("the broker of {} starts", SERVICES)  # type: ignore[misc]
def starts(name: str) -> None:
    check(SERVICES[name])


@case
def the_manual_replaces_redpanda() -> None:
    [text] = [text for _, _, text in blocks("operations/containers.md") if text.startswith("redpanda:")]
    variables = " ".join(f"{name}={value}" for name, value in re.findall(r'^ +([A-Z_]+): "?([^\s"]+)', text, re.MULTILINE))
    check(Service(variables, health="curl -f redpanda:8081/subjects && klamm topic list -b redpanda:9092"), "localhost:19092")


main()
