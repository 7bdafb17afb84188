"""Follows pages of the manual on a machine of their own.

* `sh` blocks run in bash. The lines of a `text` block must be in the output of the block before it.
* Other blocks are saved under the last name in backticks before them.
"""

import os
import re
import shutil
import socket
import ssl
import sys
from collections.abc import Callable
from pathlib import Path

from harness import case
from kafka import KafkaConsumer, KafkaProducer
from machine import REPOSITORY, Machine, blocks, main


def follow(machine: Machine, page: str, run: Callable[[str], str] | None = None, end: str = "\0") -> str:
    """Stops before the heading `end`, and returns the last output."""
    output = ""
    for before, language, text in blocks(page):
        if end in before:
            break
        if language == "sh":
            output = (run or machine.run)(text)
        elif language == "text":
            assert re.search(".*".join(map(re.escape, text.splitlines())), output, re.DOTALL), f"{output}\nlacks\n{text}"
        else:
            name = re.findall(r"`([^`]+)`", before)[-1]
            machine.write(os.path.join("/tmp", name), text)
    return output


def check_strictly(authority: Path, name: str, port: int) -> None:
    """Python's default context has `VERIFY_X509_STRICT`."""
    context = ssl.create_default_context(cafile=authority)
    context.wrap_socket(socket.create_connection(("127.0.0.1", port)), server_hostname=name).close()


@case
def the_python_service_bills_replays_and_is_tested() -> None:
    with Machine() as machine:
        for prefix in {sys.prefix, sys.base_prefix} - {"/usr"}:
            machine.show(Path(prefix), prefix)
        # As after `pip install --target`.
        shutil.copytree(REPOSITORY / "config/python/klamm", machine.path("/site/klamm"))
        machine.path("/site/bin").symlink_to("/usr/bin")
        machine.variables.update(PATH=f"{sys.prefix}/bin:{machine.variables['PATH']}", PYTHONPATH="/site", PYTEST_PLUGINS="klamm.pytest_plugin")
        machine.start("cd $(mktemp -d) && python -m klamm")
        # pytest would also search the environment, if that is below /tmp.
        machine.write("/tmp/pytest.ini", "[pytest]\ntestpaths = test_shop.py\n")
        follow(machine, "guide/python-service.md")


@case
def the_secure_server_runs_with_the_rights_of_the_service() -> None:
    with Machine("kafka.example.com") as machine:
        debian = REPOSITORY / "config/debian"
        machine.write("/etc/klamm/klamm.toml", (debian / "klamm.toml").read_text())
        machine.run(f"set configure\n{(debian / 'postinst').read_text()}")
        unit = dict(re.findall(r"^(\w+)=(.*)", (debian / "klamm.service").read_text(), re.MULTILINE))

        def run(text: str) -> str:
            commands, systemctl, _ = text.partition("systemctl enable --now klamm\n")
            output = machine.run(commands)
            if systemctl:
                machine.run(f"install -d -o {unit['User']} -m {unit['StateDirectoryMode']} /var/lib/{unit['StateDirectory']}")
                machine.start(f"cd / && umask {unit['UMask']} && exec {unit['ExecStart']}", f"{unit['User']}:{unit['User']}")
            return output

        follow(machine, "guide/secure-server.md", run)
        assert 'topic="orders"' in machine.path("/tmp/metrics.txt").read_text()
        assert machine.run("find /etc/klamm -type f -perm /o+r -printf '%f\\n' | sort").split() == ["broker.crt", "broker.csr", "ca.pem", "ca.srl", "names"]
        authority = machine.path("/etc/klamm/ca.pem")
        check_strictly(authority, "kafka.example.com", 9093)
        shop = {
            "bootstrap_servers": "kafka.example.com:9093",
            "security_protocol": "SASL_SSL",
            "ssl_cafile": str(authority),
            "sasl_mechanism": "SCRAM-SHA-512",
            "sasl_plain_username": "shop",
            "sasl_plain_password": machine.run("sed -n s/^shop://p /etc/klamm/users").strip(),
        }
        producer, consumer = KafkaProducer(**shop), KafkaConsumer("orders", group_id="billing", auto_offset_reset="earliest", **shop)
        producer.send("orders", b"again").get(timeout=60)
        assert [next(consumer).value, next(consumer).value] == [b"hello", b"again"]
        producer.close()
        consumer.close()


@case
def the_recipe_for_certificates_passes_strict_checks() -> None:
    with Machine() as machine:
        follow(machine, "operations/security.md", end="Clients need the CA certificate")
        machine.start("klamm serve --config klamm.toml")
        check_strictly(machine.path("/tmp/ca.pem"), "localhost", 9093)


@case
def the_benchmark_shows_a_rate_and_the_brokers_time() -> None:
    with Machine() as machine:
        archives = os.environ["KAFKA_ARCHIVES"]
        machine.show(Path(archives), "/archives")
        tool = f"exec {shutil.which('java')} -cp '/archives/*' org.apache.kafka.tools.ProducerPerformance \"$@\""
        machine.write("/usr/bin/kafka-producer-perf-test.sh", f"#!/bin/sh\n{tool}\n", 0o755)
        machine.start("klamm")
        larger = re.findall(r"`(--command-property [^`]*)`", (REPOSITORY / "docs/guide/benchmark.md").read_text())[0]
        output = follow(machine, "guide/benchmark.md", lambda text: machine.run(text.replace("2000000", f"20000 {larger}")))
        before, after = map(float, re.findall(r"^process_cpu_seconds_total (.*)", output, re.MULTILINE))
        assert "20000 records sent" in output and after > before, output


main()
