"""Installs the packages of a release for this machine, outside the checkout, and writes and reads a first record with each.

With --system on Linux, it also installs the Debian package, starts its service, and runs both images. That needs sudo and Docker, and
is for a machine that is thrown away afterwards.
"""

import argparse
import contextlib
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

SECONDS = 300
MACHINE = {"amd64": "x86_64", "arm64": "aarch64"}.get(platform.machine().lower(), platform.machine())
ARCHIVE = {"Linux": "linux.tar.gz", "Darwin": "macos.tar.gz", "Windows": "windows.zip"}[platform.system()]
FIXTURE_TEST = """
from kafka import KafkaConsumer, KafkaProducer

def test_a_record_arrives(klamm):
    KafkaProducer(bootstrap_servers=klamm.bootstrap).send("greetings", b"hello").get(timeout=60)
    consumer = KafkaConsumer("greetings", bootstrap_servers=klamm.bootstrap, auto_offset_reset="earliest", consumer_timeout_ms=60000)
    assert next(consumer).value == b"hello"
"""


def run(*command: str | Path, text: str = "") -> str:
    result = subprocess.run(command, input=text.encode(), stdout=subprocess.PIPE, timeout=SECONDS, check=False)
    if result.returncode != 0:
        sys.exit(f"{result.stdout.decode()}{' '.join(map(str, command))} has ended with {result.returncode}")
    return result.stdout.decode()


def find(packages: Path, pattern: str) -> Path:
    return next(packages.glob(pattern), None) or sys.exit(f"{packages} has no {pattern}")


def write_and_read(klamm: list[str], address: str) -> None:
    run(*klamm, "produce", "greetings", "-b", address, text="hello\n")
    read = run(*klamm, "consume", "greetings", "--exit", "-b", address)
    if read.split() != ["hello"]:
        sys.exit(f"{' '.join(klamm)} has read {read!r}")


def serve_first_record(klamm: list[str]) -> None:
    with subprocess.Popen([*klamm, "dev", "--json", "--exit-with-stdin"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as broker:
        assert broker.stdout
        ready = broker.stdout.readline() or sys.exit(f"{' '.join(klamm)} did not start")
        write_and_read(klamm, json.loads(ready)["brokers"])


def install_archive(packages: Path) -> str:
    shutil.unpack_archive(find(packages, f"klamm-*-{MACHINE}-{ARCHIVE}"), "archive")
    program = os.path.abspath("archive/klamm")
    serve_first_record([program])
    return program


def install_wheel(packages: Path) -> None:
    run(sys.executable, "-m", "venv", "environment")
    python = os.path.abspath("environment/Scripts/python" if os.name == "nt" else "environment/bin/python")
    pip = [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    run(*pip, "--no-index", "--find-links", packages, "klamm")
    serve_first_record([python, "-m", "klamm"])
    run(*pip, "pytest", "kafka-python")
    Path("test_fixture.py").write_text(FIXTURE_TEST)
    run(python, "-m", "pytest", "test_fixture.py")


def install_debian_package(packages: Path) -> None:
    run("sudo", "apt-get", "install", "--yes", find(packages, f"klamm_*_{run('dpkg', '--print-architecture').strip()}.deb"))
    run("sudo", "systemctl", "start", "klamm")
    write_and_read(["/usr/bin/klamm"], "localhost:9092")
    run("sudo", "systemctl", "stop", "klamm")


def run_images(packages: Path, program: str, checkout: Path) -> None:
    run(checkout / "config/release/images", packages, "klamm-trial", "--load")
    for image in set(run("docker", "images", "--quiet", "klamm-trial").split()):
        container = run("docker", "run", "--detach", "--publish", "127.0.0.1:9092:9092", image).strip()
        run("docker", "exec", container, "cub", "kafka-ready", "-b", "localhost:9092", "1", "60")
        write_and_read([program], "localhost:9092")
        run("docker", "rm", "--force", "--volumes", container)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("packages", type=Path)
    parser.add_argument("--system", action="store_true")
    arguments = parser.parse_args()
    packages, checkout = arguments.packages.resolve(), Path(__file__).resolve().parents[2]
    with tempfile.TemporaryDirectory() as work, contextlib.chdir(work):
        program = install_archive(packages)
        install_wheel(packages)
        if arguments.system and platform.system() == "Linux":
            install_debian_package(packages)
            run_images(packages, program, checkout)
    print(f"{platform.system()} on {MACHINE}: the packages work")


main()
