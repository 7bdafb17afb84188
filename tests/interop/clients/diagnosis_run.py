"""Plays the scenes of a seed against a broker, and saves what the clients did and what Klamm said. `diagnosis_judge.py` compares the two.

The argument is a JSON object with `seed`, `groups`, `directory`, the addresses `broker` and `console`, and in `programs` the commands of
`klamm` and of each client's members. The directory gets `scenes.jsonl`, `events.jsonl`, `samples.jsonl` and the clients' `errors.log`.
"""

import itertools
import json
import os
import queue
import struct
import subprocess
import sys
import threading
import time
import traceback
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from diagnosis_scenes import AFTERMATH_SECONDS, BURST_SECONDS, POLL_INTERVAL, START_SECONDS, Scene, choose_scenes

# The last fault begins 20 seconds after the last burst, and its alarm is due a minute after the poll interval.
RUN_SECONDS = START_SECONDS + BURST_SECONDS + 20 + POLL_INTERVAL + 60 + 15
OFFSETS_TOPIC = "__consumer_offsets"

ARGUMENTS = json.loads(sys.argv[1])
BROKER = ARGUMENTS["broker"]
DIRECTORY = Path(ARGUMENTS["directory"])


class Log:
    """A file with a JSON object on each line, for any thread."""

    def __init__(self, name: str) -> None:
        self.file = (DIRECTORY / name).open("ab", buffering=0)

    def write(self, **fields: object) -> None:
        self.file.write(json.dumps(fields).encode() + b"\n")


class Stage:
    """Starts the members of the scenes, and starts them again after their end, as a supervisor would."""

    def __init__(self, scenes: list[Scene], events: Log) -> None:
        self.scenes = {scene.group: scene for scene in scenes}
        self.events = events
        self.errors = (DIRECTORY / "errors.log").open("ab")
        self.shared = {client: self.start_program(client) for client in {scene.client for scene in scenes}}

    def start_program(self, client: str) -> subprocess.Popen[bytes]:
        """The program ends with its standard input, and so at the latest with this process."""
        command = [*ARGUMENTS["programs"][client], BROKER]
        program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors)
        later(0, self.follow, program)
        return program

    def start_member(self, scene: Scene, slot: int, start: int) -> None:
        stop = {"restarts": "close", "is killed once": "crash"}.get(scene.plot, "never") if slot == start == 0 else "never"
        fault = {"crashes": "crash", "crashes and closes": "close"}.get(scene.plot, "hang")
        words = {
            "group": scene.group,
            "member": f"{slot}.{start}",
            "client_id": scene.client_ids[slot],
            "topic": scene.subscription,
            "protocol": scene.protocol,
            "reset": "latest" if scene.plot == "starts at the end" else "earliest",
            "commits": scene.commits,
            "record_seconds": scene.record_seconds,
            "bad_record": ":".join(map(str, scene.bad_record)) if scene.bad_record else "none",
            "fault": fault,
            "stop": stop,
            "stop_seconds": scene.stop_seconds,
        }
        program = self.start_program("java") if scene.client == "java" and "crash" in (stop, fault) else self.shared[scene.client]
        assert program.stdin
        os.write(program.stdin.fileno(), " ".join(f"{name}={value}" for name, value in words.items()).encode() + b"\n")

    def follow(self, program: subprocess.Popen[bytes]) -> None:
        assert program.stdout
        for line in program.stdout:
            # Java's logging also writes to standard output.
            (self.events.file if line.startswith(b"{") else self.errors).write(line)
            if b'"event": "crash"' in line or b'"event": "closed"' in line:
                event = json.loads(line)
                scene = self.scenes[event["group"]]
                slot, start = map(int, event["member"].split("."))
                later(scene.restart_seconds, self.start_member, scene, slot, start + 1)
        program.wait()


class Writer:
    """Writes the records of the scenes, and logs between which two times each became readable."""

    def __init__(self, scenes: list[Scene], events: Log) -> None:
        self.scenes = scenes
        self.events = events
        admin = AdminClient({"bootstrap.servers": BROKER})
        for creation in admin.create_topics([NewTopic(scene.topic, len(scene.backlog)) for scene in scenes], operation_timeout=120).values():
            creation.result()
        self.producer = Producer({"bootstrap.servers": BROKER, "enable.idempotence": True})
        for scene in scenes:
            self.write(scene, scene.backlog)
        assert self.producer.flush(120) == 0

    def run(self) -> None:
        began = time.time()
        for second in range(RUN_SECONDS):
            for scene in self.scenes:
                age = second - int(scene.start_seconds)
                if age == BURST_SECONDS:
                    self.write(scene, scene.burst)
                elif age > BURST_SECONDS and scene.trickle_seconds and age % scene.trickle_seconds == 0:
                    turn = age // scene.trickle_seconds % len(scene.backlog)
                    self.write(scene, [int(partition == turn) for partition in range(len(scene.backlog))])
            assert self.producer.flush(120) == 0
            time.sleep(max(0, began + second + 1 - time.time()))

    def write(self, scene: Scene, counts: list[int]) -> None:
        for partition, count in enumerate(counts):
            for _ in range(count):
                self.producer.produce(scene.topic, b"order", partition=partition, on_delivery=partial(self.log, scene, time.time()))
        self.producer.poll(0)

    def log(self, scene: Scene, sent: float, error: KafkaError | None, message: Message) -> None:
        assert error is None, error
        self.events.write(time=time.time(), group=scene.group, event="written", earliest=sent, partition=message.partition(), offset=message.offset())


def log_commits(events: Log) -> None:
    """Logs each changed commit in the offsets topic. A client that hangs or crashes cannot report the commits of its background thread."""
    reader = Consumer({"bootstrap.servers": BROKER, "group.id": "unused", "enable.auto.commit": False, "fetch.min.bytes": 1 << 20, "fetch.wait.max.ms": 200})
    while not (partitions := reader.list_topics(OFFSETS_TOPIC, timeout=60).topics[OFFSETS_TOPIC].partitions):
        time.sleep(0.2)
    reader.assign([TopicPartition(OFFSETS_TOPIC, partition, OFFSET_BEGINNING) for partition in partitions])
    known: dict[bytes, int] = {}
    while True:
        if (message := reader.poll(1)) is None:
            continue
        assert not message.error(), message.error()
        key, value = message.key(), message.value()
        # Keys of version 1 are commits. Their values begin with a version and the offset.
        if key and value and key.startswith(b"\0\1") and known.get(key) != (offset := struct.unpack_from(">q", value, 2)[0]):
            known[key] = offset
            group = key[4 : 4 + int.from_bytes(key[2:4])].decode()
            events.write(
                time=time.time(), group=group, event="commit", earliest=message.timestamp()[1] / 1000, partition=int.from_bytes(key[-4:]), offset=offset
            )


class Sampler:
    """Asks the console and the commands, and logs each reply with the times of its request and its arrival."""

    def __init__(self) -> None:
        self.samples = Log("samples.jsonl")
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def start(self, groups: list[str], end: float) -> None:
        def repeat(seconds: float, ask: Callable[[Any], None], questions: Iterable[object]) -> None:
            for question in itertools.cycle(questions):
                if (asked := time.time()) > end:
                    return
                ask(question)
                time.sleep(max(0, asked + seconds - time.time()))

        for part in (groups[::2], groups[1::2]):
            later(0, repeat, 20 / max(1, len(part)), self.load, [f"/group?id={group}" for group in part])
        later(0, repeat, 5, self.load, ["/groups"])
        later(0, repeat, 10, self.load, ["/"])
        later(0, repeat, 20, self.run, [["cluster", "health"]])
        later(0, repeat, 60, self.run, [["lag"]])
        later(0, repeat, 1, self.run, [[*command, group] for group in groups for command in (["lag"], ["group", "describe"])])

    def load(self, path: str) -> None:
        asked = time.time()
        request = urllib.request.Request(f"http://{ARGUMENTS['console']}{path}", headers={"Accept": "application/json"})
        try:
            response = self.opener.open(request, timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            page = json.load(response)
        page.pop("charts", None)
        self.samples.write(asked=asked, answered=time.time(), path=path, status=response.status, page=page)

    def run(self, arguments: list[str]) -> None:
        asked = time.time()
        command = [*ARGUMENTS["programs"]["klamm"], *arguments, "--brokers", BROKER]
        # The user's own home may have a profile for another cluster.
        result = subprocess.run(command, env={"HOME": str(DIRECTORY)}, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=RUN_SECONDS)
        self.samples.write(asked=asked, answered=time.time(), command=arguments, status=result.returncode, output=result.stdout, errors=result.stderr)


failures: queue.Queue[str] = queue.Queue()


def later(seconds: float, function: Callable[..., None], *arguments: object) -> None:
    """Calls a function in a thread of its own. Its exception ends the run."""

    def call() -> None:
        time.sleep(seconds)
        try:
            function(*arguments)
        except Exception:
            failures.put(traceback.format_exc())

    threading.Thread(target=call, daemon=True).start()


def main() -> None:
    scenes = choose_scenes(ARGUMENTS["seed"], ARGUMENTS["groups"])
    (DIRECTORY / "scenes.jsonl").write_text("".join(json.dumps(asdict(scene)) + "\n" for scene in scenes))
    events = Log("events.jsonl")
    stage = Stage(scenes, events)
    later(0, Writer(scenes, events).run)
    later(0, log_commits, events)
    for scene in scenes:
        for slot in range(len(scene.client_ids)):
            later(scene.start_seconds, stage.start_member, scene, slot, 0)
    Sampler().start([scene.group for scene in scenes], time.time() + RUN_SECONDS)
    try:
        print(failures.get(timeout=RUN_SECONDS + AFTERMATH_SECONDS), file=sys.stderr, flush=True)
        os._exit(1)
    except queue.Empty:
        events.write(time=time.time(), event="finish")
        # The threads are still inside librdkafka, which an orderly exit would wait for.
        os._exit(0)


main()
