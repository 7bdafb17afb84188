"""A broker for tests that speaks Apache Kafka's wire protocol.

    with klamm.Broker(topics={"orders": 3, "payments": 1}) as broker:
        producer = KafkaProducer(bootstrap_servers=broker.bootstrap)

Each is a process of its own, `klamm dev`, on free ports and with its data in memory. Any number of them run side by side.
"""

import http.client
import json
import mmap
import os
import subprocess
import sys
import sysconfig
import tempfile
import threading
import weakref
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import TracebackType
from typing import Self
from urllib.parse import quote, urlencode

__all__ = ["Broker", "BrokerError", "Cluster", "Node"]

START_SECONDS = 30
STOP_SECONDS = 10
REQUEST_SECONDS = 120


class BrokerError(Exception):
    """What a broker could not do, with what it wrote to standard error."""


# Each new process is added to these lists.
_observers: list[list[_Process]] = []


class _Process:
    """A process of `klamm dev`. It ends with `stop`, with the `with` block, or with this Python process, however that ends."""

    bootstrap: str
    """Where clients find it, as HOST:PORT, or several of these with commas."""
    console: str
    """Where people find it, as a URL."""
    schema_registry: str
    """The URL of its schema registry, or several of these with commas."""
    authority: str | None
    """The file with the certificate by which clients trust it, if it speaks TLS."""

    def __init__(self, options: list[str]) -> None:
        command = [_program(), "dev", "--json", "--exit-with-stdin", *options]
        # A file takes whatever the broker writes, without a thread that reads it.
        self._log = tempfile.TemporaryFile()
        weakref.finalize(self, self._log.close)
        # In a session of its own Ctrl-C does not reach it, and the end of a test still finds it.
        self._process = subprocess.Popen(
            command,
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._log,
            start_new_session=True,
            creationflags=getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0),
        )
        _running.add(self)
        assert self._process.stdout is not None
        limit = threading.Timer(START_SECONDS, self._process.kill)
        limit.start()
        try:
            with self._process.stdout as output:
                line = output.readline()
        finally:
            limit.cancel()
            limit.join()
        if not line:
            self._end()
            raise BrokerError(f"the broker did not start:\n{self.log}")
        found = self._addresses = json.loads(line)
        self.bootstrap, self.console, self.authority = found["brokers"], found["console"], found["authority"]
        self.schema_registry = found["schema_registry"]
        for started in _observers:
            started.append(self)

    @property
    def log(self) -> str:
        """What the broker has written to standard error."""
        if not os.fstat(self._log.fileno()).st_size:
            return ""
        # A `read` would move the position at which the broker writes.
        with mmap.mmap(self._log.fileno(), 0, access=mmap.ACCESS_READ) as contents:
            return contents[:].decode(errors="replace")

    def _request(self, method: str, url: str, path: str) -> str:
        connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=REQUEST_SECONDS)
        try:
            connection.request(method, path, headers={"X-Requested-By": "klamm"})
            response = connection.getresponse()
            answer = response.read().decode()
        except OSError as error:
            raise BrokerError(f"the broker does not answer: {error}\n{self.log}") from error
        finally:
            connection.close()
        if response.status >= http.HTTPStatus.MULTIPLE_CHOICES:
            raise BrokerError(f"the broker refused the request: {answer}\n{self.log}")
        return answer

    def fail_next(self, api: str, fault: str, *, topic: str | None = None, client: str | None = None, until_cleared: bool = False) -> None:
        """Makes the next request of an API fail: `fail_next("Produce", "NOT_ENOUGH_REPLICAS")`.

        `fault` is the name of an error, a delay such as "500ms", "disconnect", or "lose-response".
        `topic` and `client`, a client id, select the request. With `until_cleared`, all such requests fail until `clear_faults`.
        """
        given = {"api": api, "fault": fault, "topic": topic, "client": client, "until": "cleared" if until_cleared else None}
        self._change_faults("POST", "?" + urlencode({name: value for name, value in given.items() if value is not None}))

    def clear_faults(self) -> None:
        """Removes all faults of `fail_next`."""
        self._change_faults("DELETE", "")

    def _change_faults(self, method: str, query: str) -> None:
        control = self._addresses.get("control")
        self._request(method, control or self.console, ("/fail-next" if control else "/api/v1/dev/fail-next") + query)

    def stop(self) -> None:
        """Ends the broker; nothing stays of it."""
        if self._end() != 0:
            raise BrokerError(f"the broker failed:\n{self.log}")

    def _end(self) -> int:
        # On Windows, this would be a kill, which leaves the data behind.
        if sys.platform != "win32":
            self._process.terminate()
        self._let_go()
        try:
            return self._process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            return self._process.wait()

    def _let_go(self) -> None:
        """Closes the pipe by whose end the broker knows that its Python process is gone."""
        assert self._process.stdin is not None
        self._process.stdin.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()


class Broker(_Process):
    """A running broker."""

    def __init__(
        self,
        topics: Mapping[str, int | Mapping[str, object] | None] | Iterable[str] | None = None,
        settings: Mapping[str, object] | None = None,
        *,
        tls: bool = False,
        users: Mapping[str, str] | None = None,
    ) -> None:
        """Starts a broker; when this returns, it serves clients.

        `topics` names the topics to create. A mapping also has their partitions, or None for `num.partitions`,
        or their settings, as in `{"users": {"partitions": 3, "cleanup.policy": "compact"}}`.
        `settings` have their names in server.properties. With `tls` its listener is encrypted; with `users`, names and
        their passwords, clients have to log in, by PLAIN or SCRAM.
        """
        super().__init__(_options(topics, settings, tls, users))

    def reset(self) -> None:
        """Deletes all topics, records, groups and transactions, and creates the initial topics again."""
        self._request("POST", self.console, "/api/v1/dev/reset")


class Cluster(_Process):
    """A running cluster, whose nodes a test can stop, kill and cut off."""

    nodes: list[Node]
    """All nodes, whether they run or not. Their ids begin at 1."""

    def __init__(
        self,
        topics: Mapping[str, int | Mapping[str, object] | None] | Iterable[str] | None = None,
        settings: Mapping[str, object] | None = None,
        *,
        tls: bool = False,
        users: Mapping[str, str] | None = None,
        nodes: int = 3,
    ) -> None:
        """Starts 2 to 9 nodes. The other arguments are those of `Broker`."""
        if nodes == 1:
            raise BrokerError("a cluster has at least two nodes; for one, use klamm.Broker")
        super().__init__([f"--nodes={nodes}", *_options(topics, settings, tls, users)])
        self.nodes = [Node(self, node["id"], node["address"], node["console"]) for node in self._addresses["nodes"]]

    def leader(self, topic: str, partition: int = 0) -> Node:
        """The node that leads a partition. During a failover, this waits for the new one."""
        return self.nodes[int(self._control("GET", f"/leader/{quote(topic, safe='')}/{partition}")) - 1]

    def _control(self, method: str, path: str) -> str:
        return self._request(method, self._addresses["control"], path)


class Node:
    """A node of a `Cluster`. It keeps its addresses and its data when it restarts."""

    def __init__(self, cluster: Cluster, id: int, address: str, console: str) -> None:
        self._cluster, self.id, self.address, self.console = cluster, id, address, console

    def __repr__(self) -> str:
        return f"<node {self.id} at {self.address}>"

    def stop(self) -> None:
        """Stops it as SIGTERM does: it hands its partitions over first."""
        self._cluster._control("POST", f"/nodes/{self.id}/stop")

    def kill(self) -> None:
        """Ends it as `kill -9` does."""
        self._cluster._control("POST", f"/nodes/{self.id}/kill")

    def restart(self) -> None:
        """Starts it again, after stopping it if it runs. With a majority of the nodes, waits until it is in sync."""
        self._cluster._control("POST", f"/nodes/{self.id}/restart")

    def cut_off(self) -> None:
        """Cuts it off from clients and other nodes. Its connections stay open, but nothing arrives."""
        self._cluster._control("POST", f"/nodes/{self.id}/cut-off")

    def reconnect(self) -> None:
        """Undoes `cut_off`. With a majority of the nodes, waits until it is in sync."""
        self._cluster._control("POST", f"/nodes/{self.id}/reconnect")


def _options(
    topics: Mapping[str, int | Mapping[str, object] | None] | Iterable[str] | None,
    settings: Mapping[str, object] | None,
    tls: bool,
    users: Mapping[str, str] | None,
) -> list[str]:
    options = []
    if not isinstance(topics, Mapping):
        topics = dict.fromkeys([topics] if isinstance(topics, str) and topics else topics or [])
    for name, wanted in topics.items():
        keys = wanted if isinstance(wanted, Mapping) else {} if wanted is None else {"partitions": wanted}
        options.append(":".join([f"--topics={name}", *_assignments(keys)]))
    options += [f"--override={setting}" for setting in _assignments(settings or {})]
    options += ["--tls"] if tls else []
    for name, password in (users or {}).items():
        # The broker would take the rest of the name as a part of the password.
        if ":" in name:
            raise BrokerError(f"cannot create user {name!r}: its name must not contain a colon")
        options.append(f"--sasl={name}:{password}")
    return options


def _assignments(settings: Mapping[str, object]) -> list[str]:
    return [f"{name}={str(value).lower() if isinstance(value, bool) else value}" for name, value in settings.items()]


_running: weakref.WeakSet[_Process] = weakref.WeakSet()


def _forked() -> None:
    """A forked process, such as one of `multiprocessing`, does not keep the brokers of a parent that is gone."""
    for broker in _running:
        broker._let_go()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_forked)


def _program() -> str:
    """The command that came with this module."""
    packages = Path(__file__).resolve().parents[1]
    # Beside the module after `pip install --target`; in the environment of the module; in that of the interpreter.
    folders = [packages / "bin", packages / "../../../bin", Path(sysconfig.get_path("scripts"))]
    name = "klamm"
    if sys.platform == "win32":
        name = "klamm.exe"
        # In an environment, and after `pip install --user`.
        folders[1:2] = [packages / "../../Scripts", packages / "../Scripts"]
    for folder in folders:
        if (folder / name).is_file():
            return str(folder / name)
    places = ", ".join(map(str, folders))
    raise BrokerError(f"the command klamm is in none of {places}: install the package klamm again")
