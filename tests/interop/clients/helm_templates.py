"""Checks what the Helm chart renders, and what it refuses. `.ci/linters` checks the schemas."""

import json
import re
import shutil
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import yaml
from harness import case, expect_error, main
from helm_base import ALL_FEATURES, CHART, DATA, NAMESPACE, REPOSITORY, SCRATCH, CommandError, Object, of_kind, parse, plain_manifests, render, run, selects

MANUAL = REPOSITORY / "docs/operations/kubernetes.md"
KINDS = {
    "v1": ["ConfigMap", "PersistentVolumeClaim", "Service"],
    "apps/v1": ["StatefulSet"],
    "networking.k8s.io/v1": ["NetworkPolicy"],
    "policy/v1": ["PodDisruptionBudget"],
}


def expect_refusal(message: str, values: Object, *options: str, release: str = "klamm") -> None:
    error = expect_error(CommandError, lambda: render(values, *options, release=release))
    assert message in str(error), error


@contextmanager
def api_server(*stored: Object) -> Iterator[list[str]]:
    """Serves these objects to Helm's `lookup`, and yields the options that lead Helm there."""
    groups = [{"name": version.split("/")[0], "versions": [{"groupVersion": version, "version": "v1"}]} for version in KINDS if version != "v1"]
    pages: dict[str, Object] = {"/version": {"gitVersion": "v1.35.0"}, "/api": {"versions": ["v1"]}, "/apis": {"groups": groups}}
    for version, kinds in KINDS.items():
        resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in kinds]
        pages["/api/v1" if version == "v1" else f"/apis/{version}"] = {"groupVersion": version, "resources": resources}
    for kind in KINDS["v1"]:
        path = f"/api/v1/namespaces/{NAMESPACE}/{kind.lower()}s"
        items = [found for found in stored if found["kind"] == kind]
        pages[path] = {"apiVersion": "v1", "kind": f"{kind}List", "items": items}
        pages.update({f"{path}/{found['metadata']['name']}": found for found in items})

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            page = pages.get(self.path.split("?")[0])
            self.send_response_only(200 if page else 404)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(page or {}).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        try:
            yield ["--dry-run=server", "--disable-openapi-validation", f"--kube-apiserver=http://127.0.0.1:{server.server_port}"]
        finally:
            server.shutdown()


@case
def the_chart_has_the_version_of_the_program() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    tag = yaml.safe_load((CHART / "values.yaml").read_text())["image"]["tag"]
    assert {chart["version"], chart["appVersion"], tag} == {run("klamm", "--version").split()[1]}


@case
def the_plain_manifests_are_generated_from_the_chart() -> None:
    output = SCRATCH / "manifests"
    output.mkdir()
    run(REPOSITORY / "config/helm/manifests", output)
    generated = parse("---\n".join(file.read_text() for file in output.iterdir()))
    assert generated == plain_manifests(), "run config/helm/manifests"


@case
def names_selectors_and_volume_claims_are_the_released_ones() -> None:
    released = parse((DATA / "released.yaml").read_text())
    fixed = ["selector", "podSelector", "clusterIP", "serviceName", "podManagementPolicy", "volumeClaimTemplates", "persistentVolumeClaimRetentionPolicy"]
    for objects in [plain_manifests(), render({**ALL_FEATURES, "persistence": {}})]:
        for name, found in released.items():
            for field in fixed:
                assert objects[name]["spec"].get(field) == found["spec"].get(field), (name, field)


@case
def subcharts_select_only_their_own_pods() -> None:
    parent = SCRATCH / "parent"
    shutil.copytree(CHART, parent / "charts/klamm")
    dependencies = [{"name": "klamm", "version": "*", "alias": alias, "condition": f"{alias}.enabled"} for alias in ["klamm", "audit", "unused"]]
    (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}))
    (parent / "templates").mkdir()
    client = 'kind: ConfigMap\nmetadata: {name: client}\ndata:\n  brokers: {{ include "klamm.bootstrapServers" .Subcharts.klamm }}'
    (parent / "templates/client.yaml").write_text(client)
    objects = render({"global": {"stage": "test"}, "klamm": ALL_FEATURES, "unused": {"enabled": False}}, release="shop", chart=parent)
    assert objects["ConfigMap/client"]["data"]["brokers"] == f"shop-klamm.{NAMESPACE}.svc:9092"
    objects.update(plain_manifests())
    pods = {found["metadata"]["name"]: found["spec"]["template"]["metadata"]["labels"] for found in of_kind(objects, "StatefulSet")}
    assert set(pods) == {"klamm", "shop-klamm", "shop-audit"}
    for name in pods:
        assert [other for other, labels in pods.items() if selects(objects[f"Service/{name}"]["spec"]["selector"], labels)] == [name]


@case
def only_the_ports_for_clients_and_metrics_are_open_to_all() -> None:
    rules = render(ALL_FEATURES)["NetworkPolicy/klamm"]["spec"]["ingress"]
    is_open = {port["port"]: "from" not in rule for rule in rules for port in rule["ports"]}
    assert is_open == {9091: False, 9092: True, 9093: False, 9094: True, 9644: True}


@case
def unsafe_and_mistyped_values_are_refused() -> None:
    external = {"enabled": True, "allowAnonymous": True}
    expect_refusal("replicas", {"replicas": 2})
    expect_refusal("replicaCount", {"replicaCount": 3})
    expect_refusal("at most 52", {"fullnameOverride": "a" * 53})
    expect_refusal("no text in YAML", {"fullnameOverride": "no"})
    expect_refusal("selects the pods", {"podLabels": {"app.kubernetes.io/name": "kafka"}})
    expect_refusal("need tls.enabled", {"tls": {"secretName": "certificate"}})
    expect_refusal("need auth.enabled", {"auth": {"secretName": "users"}})
    expect_refusal("auth.superUsers", {"auth": {"enabled": True, "acls": True}})
    expect_refusal("would let anyone", {"external": {"enabled": True, "type": "NodePort"}})
    expect_refusal("a name of its own", {"external": {**external, "host": "kafka.example.com"}})
    expect_refusal("a name in the certificate", {"external": {**external, "type": "NodePort"}, "tls": {"enabled": True}})
    expect_refusal("firstNodePort", {"external": {"firstNodePort": 30092}})
    expect_refusal("the chart manages it", {"settings": {"controller.quorum.voters": "0@localhost:9093"}})
    expect_refusal("the chart manages it", {"extraEnv": [{"name": "KAFKA_METADATA_LOG_DIR", "value": "/tmp"}]})
    expect_refusal("the chart manages it", {"config": '[kafka]\n"metadata.log.dir" = "/tmp"'})
    expect_refusal("lock out", {"auth": {"enabled": True, "acls": True, "superUsers": ["a"]}, "settings": {"super.users": "User:b"}})
    expect_refusal("in quotes", {"settings": {"log.retention.ms": 2**63 - 1}})
    expect_refusal("firstNodePort", {"external": {"firstNodePort": None}})
    expect_refusal("node ports", {"external": {**external, "type": "NodePort", "loadBalancerSourceRanges": ["10.0.0.0/8"]}})
    expect_refusal("hide the data", {"extraVolumeMounts": [{"name": "other", "mountPath": "/var/lib/kafka/data/klamm"}]})


@case
def nodes_with_volume_claims_must_be_removed_first() -> None:
    claims = [{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": f"data-klamm-{node}"}} for node in range(5)]
    with api_server(*claims) as options:
        render({"replicas": 5}, *options)
        expect_refusal("leaves out node 3", {}, *options)
        expect_refusal("leaves out node 4", {"removedNodes": [3]}, *options)
        render({"removedNodes": [3, 4]}, *options)


@case
def a_founded_cluster_keeps_its_name() -> None:
    unrelated = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "unrelated"}}
    with api_server(unrelated, render({})["ConfigMap/klamm-founded"]) as options:
        assert not of_kind(render({}, *options), "Job")
        expect_refusal("would found a second cluster", {"fullnameOverride": "kafka"}, *options)
        assert of_kind(render({}, *options, release="other"), "Job")
        assert "ConfigMap/klamm-founded" not in render({}, *options)
        continued = render({"fullnameOverride": "klamm"}, *options, release="other")
    with api_server(continued["ConfigMap/klamm-founded"]) as options:
        expect_refusal("would found a second cluster", {}, *options, release="other")


@case
def the_pods_use_a_service_account() -> None:
    nodes = render({"serviceAccountName": "bucket-writer"})["StatefulSet/klamm"]
    assert nodes["spec"]["template"]["spec"]["serviceAccountName"] == "bucket-writer"


@case
def the_hook_has_the_pod_settings_of_the_nodes_except_those_that_keep_them_apart() -> None:
    affinity: Object = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}
    values = {**ALL_FEATURES, "podLabels": {"team": "shop", "mesh": "off"}, "affinity": {**ALL_FEATURES["affinity"], **affinity}}
    pod = render(values)["Job/klamm-founding"]["spec"]["template"]
    assert pod["metadata"] == {"labels": {"mesh": "off"}, "annotations": {"owner": "shop"}}
    assert (pod["spec"]["affinity"], pod["spec"]["nodeSelector"]) == (affinity, {"disk": "ssd"})


@case
def the_certificate_has_all_names_of_the_service() -> None:
    names = render(ALL_FEATURES)["Certificate/klamm"]["spec"]["dnsNames"]
    assert {"klamm", "klamm.sales", "klamm.sales.svc", "klamm.sales.svc.cluster.local"} <= set(names)


@case
def topics_become_a_variable() -> None:
    nodes = render({"topics": {"a": {"partitions": 6, "retention.ms": 1209600000}, "b": {}}})["StatefulSet/klamm"]
    variable = {"name": "KAFKA_CREATE_TOPICS", "value": "a:partitions=6:retention.ms=1209600000\nb"}
    assert variable in nodes["spec"]["template"]["spec"]["containers"][0]["env"]
    expect_refusal("a/b", {"topics": {"a/b": {}}})


@case
def the_service_leads_to_the_registry() -> None:
    objects = render({"registry": {"enabled": True}})
    variables = objects["StatefulSet/klamm"]["spec"]["template"]["spec"]["containers"][0]["env"]
    assert {"name": "KLAMM_REGISTRY_LISTEN", "value": ":8081"} in variables
    assert {"name": "registry", "port": 8081} in objects["Service/klamm"]["spec"]["ports"]
    assert {"port": 8081} in objects["NetworkPolicy/klamm"]["spec"]["ingress"][0]["ports"]


@case
def the_service_takes_records_over_http_with_logins_or_by_choice() -> None:
    expect_refusal("ingest.allowAnonymous=true", {"ingest": {"enabled": True}})
    for more, is_open in [({"allowAnonymous": True}, True), ({}, False)]:
        objects = render({"ingest": {"enabled": True, **more}, "auth": {"enabled": not is_open}})
        variables = objects["StatefulSet/klamm"]["spec"]["template"]["spec"]["containers"][0]["env"]
        assert {"name": "KLAMM_INGEST_LISTEN", "value": ":8082"} in variables
        assert ({"name": "KLAMM_INGEST_OPEN", "value": "true"} in variables) == is_open
        assert {"name": "ingest", "port": 8082} in objects["Service/klamm"]["spec"]["ports"]
        assert {"port": 8082} in objects["NetworkPolicy/klamm"]["spec"]["ingress"][0]["ports"]


@case
def passwords_of_tls_listeners_go_over_http_only_by_choice() -> None:
    secured: Object = {"auth": {"enabled": True}, "tls": {"enabled": True}}
    doors: list[Object] = [
        {"registry": {"enabled": True}},
        {"ingest": {"enabled": True}},
        {"config": "[admin]\nacls = true"},
        {"extraEnv": [{"name": "KLAMM_ADMIN_USERS", "value": "ada"}]},
    ]
    for door in doors:
        expect_refusal("console.tls=true", {**secured, **door})
        nodes = render({**secured, **door, "console": {"tls": False}})["StatefulSet/klamm"]
        assert {"name": "KLAMM_ADMIN_TLS", "value": "false"} in nodes["spec"]["template"]["spec"]["containers"][0]["env"]
    render(secured)


@case
def the_notes_send_serializers_to_their_kafka_login() -> None:
    values = {"registry": {"enabled": True}, "auth": {"enabled": True}, "tls": {"enabled": True}, "console": {"tls": True}}
    with api_server() as options:
        printed = run("helm", "install", "klamm", CHART, "--namespace", NAMESPACE, "--values=-", *options, text=json.dumps(values))
    notes = printed.split("NOTES:")[1]
    assert f"schema.registry.url=https://klamm.{NAMESPACE}.svc:8081" in notes and "user.info=KAFKA_USER:PASSWORD" in notes, notes


@case
def the_values_in_the_manual_are_valid() -> None:
    examples = [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", MANUAL.read_text(), re.DOTALL)]
    assert examples
    for values in examples:
        if "dependencies" not in values:
            render(values)


main()
