"""Consumers of kafka-python or librdkafka with their default settings, which log all that they do. `DiagnosisMember.java` is the same for Java.

Arguments: CLIENT HOST:PORT. Each line of standard input starts a member; `Stage.start_member` in `diagnosis_run.py` writes its words.
Each line of standard output is an event, as JSON. A member is a forked process, so it starts cheaply and can crash alone.
"""

import gc
import importlib
import json
import math
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterable
from typing import Any

CLIENT, BOOTSTRAP = sys.argv[1:]
library: Any = importlib.import_module({"kafka-python": "kafka", "librdkafka": "confluent_kafka"}[CLIENT])


class Member:
    """The application. A subclass adds the client."""

    def __init__(self, words: dict[str, str]) -> None:
        self.words = words
        self.consumer: Any = None
        self.close_at = time.time() + float(words["stop_seconds"]) if words["stop"] == "close" else math.inf

    def subscribe(self) -> None:
        raise NotImplementedError

    def poll(self) -> list[tuple[int, int]]:
        raise NotImplementedError

    def send_commit(self, offsets: dict[int, int]) -> None:
        raise NotImplementedError

    def run(self) -> None:
        self.log("start", client_id=self.words["client_id"])
        self.subscribe()
        if self.words["stop"] == "crash":
            threading.Timer(float(self.words["stop_seconds"]), self.crash).start()
        while (called := time.time()) < self.close_at:
            if records := self.poll():
                self.log("batch", called=called)
                self.process(records)
        self.close()

    def process(self, records: list[tuple[int, int]]) -> None:
        # The time for a record includes its commit. Otherwise, a slow broker could make a healthy member exceed its poll interval.
        due = time.time()
        for partition, offset in records:
            self.log("begin", partition=partition, offset=offset)
            if f"{partition}:{offset}" == self.words["bad_record"]:
                self.fail()
            due += float(self.words["record_seconds"])
            time.sleep(max(0, due - time.time()))
            self.log("end", partition=partition, offset=offset)
            if self.words["commits"] == "record":
                self.commit({partition: offset + 1})
        if self.words["commits"] == "batch":
            self.commit({partition: offset + 1 for partition, offset in records})

    def commit(self, offsets: dict[int, int]) -> None:
        try:
            self.send_commit(offsets)
        except Exception as error:
            # A rebalance refuses commits, and the next poll completes it.
            self.log("refused", error=repr(error))
        else:
            for partition, offset in offsets.items():
                self.log("committed", partition=partition, offset=offset)

    def fail(self) -> None:
        self.log("fault")
        match self.words["fault"]:
            case "hang":
                threading.Event().wait()
            case "crash":
                self.crash()
            case "close":
                self.close()

    def crash(self) -> None:
        self.log("crash")
        os._exit(1)

    def close(self) -> None:
        self.log("close")
        self.consumer.close()
        self.log("closed")
        os._exit(0)

    def log_partitions(self, event: str, partitions: Iterable[Any]) -> None:
        self.log(event, partitions=[each.partition for each in partitions])

    def log(self, event: str, **fields: object) -> None:
        # A short write to a pipe is atomic, so the lines of the members do not mix.
        line = json.dumps({"time": time.time(), "group": self.words["group"], "member": self.words["member"], "event": event, **fields})
        os.write(1, line.encode() + b"\n")


class KafkaPython(Member):
    def subscribe(self) -> None:
        log_partitions = self.log_partitions

        class Listener(library.ConsumerRebalanceListener):
            def on_partitions_assigned(self, assigned: Iterable[Any]) -> None:
                log_partitions("assigned", assigned)

            def on_partitions_revoked(self, revoked: Iterable[Any]) -> None:
                log_partitions("revoked", revoked)

        self.consumer = library.KafkaConsumer(
            bootstrap_servers=BOOTSTRAP,
            group_id=self.words["group"],
            client_id=self.words["client_id"],
            auto_offset_reset=self.words["reset"],
            enable_auto_commit=self.words["commits"] == "auto",
        )
        self.consumer.subscribe([self.words["topic"]], listener=Listener())

    def poll(self) -> list[tuple[int, int]]:
        # If a join completes between two polls, kafka-python 3.0 can lose it and spin without heartbeats. A long poll outlasts the join.
        seconds = min(120, max(0, self.close_at - time.time()))
        return [(record.partition, record.offset) for records in self.consumer.poll(timeout_ms=seconds * 1000).values() for record in records]

    def send_commit(self, offsets: dict[int, int]) -> None:
        topic = self.words["topic"]
        self.consumer.commit({library.TopicPartition(topic, index): library.OffsetAndMetadata(offset, "", -1) for index, offset in offsets.items()})


class Librdkafka(Member):
    def subscribe(self) -> None:
        self.consumer = library.Consumer(
            {
                "bootstrap.servers": BOOTSTRAP,
                "group.id": self.words["group"],
                "group.protocol": self.words["protocol"],
                "client.id": self.words["client_id"],
                "auto.offset.reset": self.words["reset"],
                "enable.auto.commit": self.words["commits"] == "auto",
            }
        )
        self.consumer.subscribe(
            [self.words["topic"]],
            on_assign=lambda _, partitions: self.log_partitions("assigned", partitions),
            on_revoke=lambda _, partitions: self.log_partitions("revoked", partitions),
        )

    def poll(self) -> list[tuple[int, int]]:
        messages = self.consumer.consume(50, 1) if self.words["commits"] == "batch" else [self.consumer.poll(1)]
        return [(message.partition(), message.offset()) for message in messages if message is not None and not message.error()]

    def send_commit(self, offsets: dict[int, int]) -> None:
        partitions = [library.TopicPartition(self.words["topic"], index, offset) for index, offset in offsets.items()]
        for result in self.consumer.commit(offsets=partitions, asynchronous=False):
            if result.error:
                raise library.KafkaException(result.error)


def main() -> None:
    os.setpgid(0, 0)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    # Otherwise, the garbage collector of each member writes to the pages that they share.
    gc.freeze()
    for line in sys.stdin:
        if os.fork() == 0:
            member = (KafkaPython if CLIENT == "kafka-python" else Librdkafka)(dict(word.split("=") for word in line.split()))
            try:
                member.run()
            except Exception:
                member.log("error", error=traceback.format_exc()[-2000:])
            os._exit(1)
    os.killpg(os.getpid(), signal.SIGKILL)


main()
