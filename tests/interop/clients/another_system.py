"""Real clients against the program for another system, through everything that renames or removes open files.

The arguments are its command: `python another_system.py wine klamm.exe`. `.ci/ports wine` runs it.
"""

import json
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from urllib.request import Request, urlopen

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from kafka import KafkaConsumer, TopicPartition

COMMAND = sys.argv[1:]
SECONDS = 60
SETTINGS = ["log.segment.bytes=1048576", "log.retention.check.interval.ms=200", "log.cleaner.backoff.ms=200", "log.segment.delete.delay.ms=200"]
# On Windows, the last name is that of a device.
TOPICS = {"kept": {}, "aged": {"retention.bytes": "2000000"}, "table": {"cleanup.policy": "compact"}, "aux.events": {}}
KEYS = 10
RECORDS = 600

running: list[subprocess.Popen[str]] = []


def wait_until(what: str, is_so: Callable[[], bool]) -> None:
    deadline = time.monotonic() + SECONDS
    while not is_so():
        assert time.monotonic() < deadline, what
        time.sleep(0.1)
    print(what)


def start(folder: Path, *arguments: str) -> str:
    """Returns the first line of the output."""
    with open(folder / "log", "a") as log:
        process = subprocess.Popen([*COMMAND, *arguments], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
    running.append(process)
    assert process.stdout
    return process.stdout.readline()


def serve(folder: Path, data: str) -> str:
    ready = start(folder, "serve", "--listen=127.0.0.1:0", "--admin-listen=", f"--data-dir={data}", *(f"--override={one}" for one in SETTINGS))
    return re.findall(r"PLAINTEXT://([\d.:]+)", ready)[0]


def write(address: str, topic: str, numbers: range) -> None:
    errors: list[object] = []
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "batch.size": 100_000})
    for number in numbers:
        producer.produce(topic, b"%10000d" % number, b"%d" % (number % KEYS), on_delivery=lambda error, _: errors.append(error))
    producer.flush(SECONDS)
    assert errors == [None] * len(numbers), errors


def read(address: str, topic: str) -> list[int]:
    consumer = KafkaConsumer(bootstrap_servers=address, auto_offset_reset="earliest", consumer_timeout_ms=SECONDS * 1000)
    partition = TopicPartition(topic, 0)
    consumer.assign([partition])
    last = consumer.end_offsets([partition])[partition] - 1
    numbers: list[int] = []
    while numbers[-1:] != [last]:
        record = next(consumer)
        assert int(record.value) == record.offset
        numbers.append(record.offset)
    consumer.close()
    return numbers


def check(address: str, count: int) -> None:
    assert read(address, "kept") == read(address, "aux.events") == list(range(count))
    wait_until("retention has deleted records", lambda: read(address, "aged")[0] > count - RECORDS * 3 // 4)
    wait_until("compaction has removed records", lambda: len(read(address, "table")) < RECORDS // 2)
    assert read(address, "table")[-KEYS:] == list(range(count - KEYS, count))


def single_broker(folder: Path) -> None:
    address = serve(folder, "data")
    admin = AdminClient({"bootstrap.servers": address})
    for done in admin.create_topics([NewTopic(name, 1, config=settings) for name, settings in TOPICS.items()]).values():
        done.result(SECONDS)
    write(address, "kept", range(RECORDS))
    read(address, "kept")
    admin.delete_topics(["kept"])["kept"].result(SECONDS)
    wait_until("the deleted topic has no folder", lambda: not list((folder / "data").glob("kept-*")))
    del admin
    for count, end in [(RECORDS, signal.SIGKILL), (2 * RECORDS, signal.SIGINT)]:
        for topic in TOPICS:
            write(address, topic, range(count - RECORDS, count))
        check(address, count)
        running[-1].send_signal(end)
        assert (running[-1].wait(SECONDS) == 0) == (end == signal.SIGINT)
        address = serve(folder, "data")
        check(address, count)
    subprocess.run([*COMMAND, "backup", "data", "copy"], cwd=folder, check=True, timeout=SECONDS)
    subprocess.run([*COMMAND, "log", "verify", "copy"], cwd=folder, check=True, timeout=SECONDS)
    check(serve(folder, "copy"), 2 * RECORDS)
    assert not re.search("ERROR|could not", (folder / "log").read_text())


def cluster(folder: Path) -> None:
    found = json.loads(start(folder, "dev", "--nodes=3", "--json", "--exit-with-stdin", "--topics=orders"))
    steps = [f"{node}/{action}" for node in (1, 2, 3) for action in ("kill", "restart")]
    for number, step in enumerate(steps):
        urlopen(Request(f"{found['control']}/nodes/{step}", b"", {"X-Requested-By": "test"}), timeout=SECONDS).close()
        write(found["brokers"], "orders", range(number, number + 1))
    assert read(found["brokers"], "orders") == list(range(len(steps)))
    running[-1].communicate(timeout=SECONDS)
    assert running[-1].returncode == 0


def main() -> None:
    for case in (single_broker, cluster):
        with tempfile.TemporaryDirectory() as folder:
            try:
                case(Path(folder))
                print(f"{case.__name__}: ok")
            except BaseException:
                print(Path(folder, "log").read_text())
                raise
            finally:
                for process in running:
                    process.kill()
                    process.wait()


if __name__ == "__main__":
    main()
