"""A broker for tests that speaks Apache Kafka's wire protocol.

    with klamm.Broker(topics={"orders": 3, "payments": 1}) as broker:
        producer = KafkaProducer(bootstrap_servers=broker.bootstrap)

Each is a process of its own, `klamm dev`, on free ports and with its data in memory. Any number of them run side by side.
"""

from __future__ import annotations

import http.client
import json
import os
import select
import subprocess
import sysconfig
import tempfile
import weakref
from collections.abc import Iterable, Mapping
from pathlib import Path
from types import TracebackType
from urllib.parse import urlencode

__all__ = ["Broker", "BrokerError"]

START_SECONDS = 30
STOP_SECONDS = 10
REQUEST_SECONDS = 30


class BrokerError(Exception):
    """What a broker could not do, with what it wrote to standard error."""


class Broker:
    """A running broker. It ends with `stop`, with the `with` block, or with this Python process, however that ends."""

    bootstrap: str
    """Where clients find it, as HOST:PORT."""
    console: str
    """Where people find it, as a URL."""
    authority: str | None
    """The file with the certificate by which clients trust it, if it speaks TLS."""

    def __init__(
        self,
        topics: Mapping[str, int | None] | Iterable[str] | None = None,
        settings: Mapping[str, object] | None = None,
        *,
        tls: bool = False,
        users: Mapping[str, str] | None = None,
    ) -> None:
        """Starts a broker; when this returns, it serves clients.

        `topics` names the topics to create. A mapping also has their partitions, or None for `num.partitions`.
        `settings` have their names in server.properties. With `tls` its listener is encrypted; with `users`, names and
        their passwords, clients have to log in, by PLAIN or SCRAM.
        """
        command = [_program(), "dev", "--json", "--exit-with-stdin"]
        if not isinstance(topics, Mapping):
            topics = dict.fromkeys([topics] if isinstance(topics, str) and topics else topics or [])
        for name, partitions in topics.items():
            command.append(f"--topics={name}" if partitions is None else f"--topics={name}:{partitions}")
        for name, value in (settings or {}).items():
            command.append(f"--override={name}={str(value).lower() if isinstance(value, bool) else value}")
        command += ["--tls"] if tls else []
        command += [f"--sasl={name}:{password}" for name, password in (users or {}).items()]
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
        )
        _running.add(self)
        assert self._process.stdout is not None
        with self._process.stdout as output:
            ready = select.poll()
            ready.register(output, select.POLLIN)
            line = output.readline() if ready.poll(START_SECONDS * 1000) else b""
        if not line:
            self._end()
            raise BrokerError(f"the broker did not start:\n{self.log}")
        found = json.loads(line)
        self.bootstrap, self.console, self.authority = found["brokers"], found["console"], found["authority"]

    @property
    def log(self) -> str:
        """What the broker has written to standard error."""
        # Not by `read`: the broker writes where this file is read.
        return os.pread(self._log.fileno(), os.fstat(self._log.fileno()).st_size, 0).decode(errors="replace")

    def reset(self) -> None:
        """Deletes all topics, records, groups and transactions, and creates the initial topics again."""
        self._post("reset")

    def fail_next(self, api: str, fault: str) -> None:
        """Makes the next request of an API fail, whichever client sends it: `fail_next("Produce", "NOT_ENOUGH_REPLICAS")`.

        `fault` is the name of an error, a delay such as "500ms", or "disconnect".
        """
        self._post("fail-next?" + urlencode({"api": api, "fault": fault}))

    def _post(self, path: str) -> None:
        connection = http.client.HTTPConnection(self.console.removeprefix("http://"), timeout=REQUEST_SECONDS)
        try:
            connection.request("POST", f"/api/v1/dev/{path}", headers={"X-Requested-By": "klamm"})
            response = connection.getresponse()
            answer = response.read().decode()
        except OSError as error:
            raise BrokerError(f"the broker does not answer: {error}\n{self.log}") from error
        finally:
            connection.close()
        if response.status != http.HTTPStatus.NO_CONTENT:
            raise BrokerError(f"the broker refused the request: {answer}\n{self.log}")

    def stop(self) -> None:
        """Ends the broker; nothing stays of it."""
        if self._end() != 0:
            raise BrokerError(f"the broker failed:\n{self.log}")

    def _end(self) -> int:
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

    def __enter__(self) -> Broker:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()


_running: weakref.WeakSet[Broker] = weakref.WeakSet()


def _forked() -> None:
    """A forked process, such as one of `multiprocessing`, does not keep the brokers of a parent that is gone."""
    for broker in _running:
        broker._let_go()


os.register_at_fork(after_in_child=_forked)


def _program() -> str:
    """The command that came with this module."""
    packages = Path(__file__).resolve().parents[1]
    # Beside the module after `pip install --target`; in the environment of the module; in that of the interpreter.
    folders = [packages / "bin", packages / "../../../bin", Path(sysconfig.get_path("scripts"))]
    for folder in folders:
        if (folder / "klamm").is_file():
            return str(folder / "klamm")
    places = ", ".join(map(str, folders))
    raise BrokerError(f"the command klamm is in none of {places}: install the package klamm again")
