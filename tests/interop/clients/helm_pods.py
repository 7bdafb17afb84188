"""Runs rendered objects in place of Kubernetes: each pod has a network namespace and a root directory, and runs as the image's user.

* The program must be the first process of its own PID, mount and network namespaces, so that nothing outlives it.
* A pod can write only to its volume. Names are lines in /etc/hosts, and external Services are rules of nftables.
* Scheduling and network policies are not simulated, and a container that has exited is not started again.
"""

import http.client
import os
import re
import shutil
import ssl
import subprocess
import tempfile
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from harness import eventually
from helm_base import NAMESPACE, SCRATCH, Object, Objects, of_kind, run, selects

USER = 1000
# Hosts 0 to 4 run the nodes with these IDs.
JOB_HOST = 5
WAIT_SECONDS = 60
HOSTS_FILE = SCRATCH / "hosts"


def pod_address(host: int) -> str:
    return f"10.78.0.{10 + host}"


def external_address(host: int) -> str:
    """The address of a pod's machine, and of its load balancer."""
    return f"10.78.0.{100 + host}"


def build_network() -> None:
    assert os.getpid() == 1, "this program needs namespaces of its own; run: cargo test --test system helm"
    os.umask(0o022)
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    HOSTS_FILE.touch()
    run("mount", "--bind", HOSTS_FILE, "/etc/hosts")
    run("ip", "-batch", "-", text="link set lo up\nlink add hub up address 02:00:00:00:00:01 type bridge\naddress add 10.78.0.1/24 dev hub\n")
    for host in range(JOB_HOST + 1):
        run("ip", "-batch", "-", text=f"netns add pod{host}\nlink add port{host} up master hub type veth peer name eth0 netns pod{host}\n")
        run("ip", "-n", f"pod{host}", "-batch", "-", text=f"link set lo up\nlink set eth0 up\naddress add {pod_address(host)}/24 dev eth0\n")


def expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\$|\$\((\w+)\)", lambda match: variables[match[1]] if match[1] else "$", text)


class Pod:
    """A started pod with one container."""

    def __init__(self, cluster: Cluster, host: int, spec: Object) -> None:
        self.cluster = cluster
        self.host = host
        [self.container] = spec["containers"]
        self.root = Path(tempfile.mkdtemp(prefix=f"pod-{host}-", dir=cluster.directory))
        self.mount_image()
        self.mount_volumes(spec)
        self.variables = {"PATH": "/image:/usr/bin:/bin"}
        for entry in self.container["env"]:
            value = expand(entry["value"], self.variables) if "value" in entry else self.resolve(entry["valueFrom"])
            if value is not None:
                self.variables[entry["name"]] = value
        with (self.root / "log").open("w") as log:
            command = [expand(word, self.variables) for word in self.container["command"]]
            self.process = subprocess.Popen(self.inside(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def bind(self, source: Path, path: str) -> None:
        target = self.root / path.lstrip("/")
        (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
        target.touch()
        run("mount", "--no-mtab", "--bind", source, target)

    def mount_image(self) -> None:
        self.root.chmod(0o755)
        for path in map(Path, ["/usr", "/bin", "/lib", "/lib64", "/proc", "/dev/null", "/dev/urandom", "/dev/stdin"]):
            if path.is_symlink():
                (self.root / path.relative_to("/")).symlink_to(os.readlink(path))
            elif path.exists():
                self.bind(path, str(path))
        self.bind(HOSTS_FILE, "/etc/hosts")
        self.bind(Path(str(shutil.which("klamm"))), "/image/klamm")

    def mount_volumes(self, spec: Object) -> None:
        volumes = {volume["name"]: volume for volume in spec.get("volumes", [])}
        for mount in self.container.get("volumeMounts", []):
            volume = volumes.get(mount["name"])
            if volume is None:
                self.bind(self.cluster.volume(self.host), mount["mountPath"])
                continue
            directory = self.root / mount["mountPath"].lstrip("/")
            directory.mkdir(parents=True)
            if "emptyDir" not in volume:
                files = self.cluster.secrets[volume["secret"]["secretName"]] if "secret" in volume else self.cluster.config_maps[volume["configMap"]["name"]]
                for name, text in files.items():
                    (directory / name).write_text(text)

    def resolve(self, source: Object) -> str | None:
        [(kind, reference)] = source.items()
        if kind == "fieldRef":
            label = re.fullmatch(r"metadata\.labels\['(.*)'\]", reference["fieldPath"])
            fields = {"metadata.namespace": NAMESPACE, "status.hostIP": external_address(self.host)}
            return self.cluster.labels(self.host).get(label[1], "") if label else fields[reference["fieldPath"]]
        stored = {"secretKeyRef": self.cluster.secrets, "configMapKeyRef": self.cluster.config_maps}[kind]
        value = stored.get(reference["name"], {}).get(reference["key"])
        assert value is not None or reference.get("optional"), reference
        return value

    def inside(self, command: Iterable[str]) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return ["nsenter", f"--net=/run/netns/pod{self.host}", "chroot", f"--userspec={USER}:0", str(self.root), "env", "-i", *variables, *command]

    def execute(self, command: str) -> str:
        return run(*self.inside(["sh", "-c", command]))

    def get(self, request: Object) -> bool:
        """Whether a request in the form of a probe succeeds. Like the kubelet, this accepts any certificate."""
        assert self.process.poll() is None, f"node {self.host} has exited"
        [port] = [port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"]]
        connection = http.client.HTTPConnection(pod_address(self.host), port, timeout=5)
        if request.get("scheme", "").upper() == "HTTPS":
            connection = http.client.HTTPSConnection(pod_address(self.host), port, timeout=5, context=ssl._create_unverified_context())
        try:
            with closing(connection):
                connection.request("GET", request["path"])
                return connection.getresponse().status == 200
        except OSError:
            return False

    def is_ready(self) -> bool:
        return self.get(self.container["readinessProbe"]["httpGet"]) and self.get(self.container["livenessProbe"]["httpGet"])

    def log(self) -> str:
        return (self.root / "log").read_text()

    def stop(self) -> None:
        if "lifecycle" in self.container:
            run(*self.inside(self.container["lifecycle"]["preStop"]["exec"]["command"]))
        self.process.terminate()
        assert self.process.wait(WAIT_SECONDS) == 0

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()


class Cluster:
    """A StatefulSet with its volumes, Secrets and ConfigMaps. If its `with` block fails, it prints the logs."""

    def __init__(self, objects: Objects) -> None:
        self.directory = Path(tempfile.mkdtemp(dir=SCRATCH))
        self.secrets: dict[str, dict[str, str]] = {}
        self.config_maps: dict[str, dict[str, str]] = {}
        self.zones: list[str] = []
        self.pods: dict[int, Pod] = {}
        self.apply(objects)

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, error: object, *_details: object) -> None:
        self.kill()
        if error:
            for host, pod in self.pods.items():
                print(f"--- pod {host}\n{pod.log()[-5000:]}")

    def apply(self, objects: Objects) -> None:
        """Replaces the objects. Running pods are not changed."""
        hooks = {name: found for name, found in objects.items() if "helm.sh/hook" in found["metadata"].get("annotations", {})}
        self.hooks = sorted(hooks.values(), key=lambda hook: int(hook["metadata"]["annotations"]["helm.sh/hook-weight"]))
        self.objects = {name: found for name, found in objects.items() if name not in hooks}
        self.config_maps.update({found["metadata"]["name"]: found["data"] for found in of_kind(self.objects, "ConfigMap")})
        [stateful_set] = of_kind(objects, "StatefulSet")
        self.name = stateful_set["metadata"]["name"]
        self.spec = stateful_set["spec"]
        self.nodes = range(self.spec["replicas"])
        self.publish_services()

    def labels(self, node: int) -> dict[str, str]:
        zone = {"topology.kubernetes.io/zone": self.zones[node]} if self.zones else {}
        return {**self.spec["template"]["metadata"]["labels"], "apps.kubernetes.io/pod-index": str(node), **zone}

    def publish_services(self) -> None:
        hosts = ["127.0.0.1 localhost"]
        rules = ["add table ip services", "flush table ip services", "add chain ip services output { type nat hook output priority -100; }"]
        for service in of_kind(self.objects, "Service"):
            name = service["metadata"]["name"]
            spec = service["spec"]
            for node in (node for node in self.nodes if selects(spec["selector"], self.labels(node))):
                if name == self.spec["serviceName"]:
                    hosts.append(f"{pod_address(node)} {self.name}-{node}.{name}.{NAMESPACE}.svc")
                elif "type" not in spec:
                    hosts.append(f"{pod_address(node)} {name}.{NAMESPACE}.svc {name}")
                else:
                    [port] = spec["ports"]
                    match = f"ip daddr {external_address(node)} tcp dport {port.get('nodePort', port['port'])}"
                    rules.append(f"add rule ip services output {match} dnat to {pod_address(node)}:{port['port']}")
                    host = service["metadata"].get("annotations", {}).get("external-dns.alpha.kubernetes.io/hostname", name)
                    hosts.append(f"{external_address(node)} {host}")
        HOSTS_FILE.write_text("\n".join(hosts) + "\n")
        run("nft", "--file", "-", text="\n".join(rules) + "\n")

    def volume(self, node: int) -> Path:
        [claim] = self.spec["volumeClaimTemplates"]
        path = self.directory / f"{claim['metadata']['name']}-{self.name}-{node}"
        if not path.exists():
            (path / "lost+found").mkdir(parents=True)
            os.chown(path, USER, USER)
        return path

    def lose_volumes(self, *nodes: int) -> None:
        for node in nodes:
            self.pods[node].kill()
            shutil.rmtree(self.volume(node))

    def create_pod(self, node: int) -> Pod:
        self.pods[node] = Pod(self, node, self.spec["template"]["spec"])
        return self.pods[node]

    def start(self, *nodes: int) -> None:
        for pod in [self.create_pod(node) for node in nodes]:
            eventually(pod.is_ready, WAIT_SECONDS)

    def expect_refusal(self, node: int, message: str) -> None:
        pod = self.create_pod(node)
        assert pod.process.wait(WAIT_SECONDS) != 0 and message in pod.log()

    def install(self) -> None:
        self.start(*self.nodes)
        self.run_hooks()

    def run_hooks(self) -> None:
        for hook in self.hooks:
            if hook["kind"] == "Job":
                self.pods[JOB_HOST] = Pod(self, JOB_HOST, hook["spec"]["template"]["spec"])
                assert self.pods[JOB_HOST].process.wait(WAIT_SECONDS) == 0
            else:
                self.config_maps[hook["metadata"]["name"]] = hook["data"]

    def restart(self, *nodes: int) -> None:
        for node in nodes:
            self.pods[node].stop()
            self.start(node)

    def kill(self) -> None:
        for pod in self.pods.values():
            pod.kill()
