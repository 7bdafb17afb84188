"""confluent-kafka (librdkafka) works with a cluster whose brokers are exchanged one by one, and must not notice.

* `python confluent_kafka_swap.py HOST:PORT,… TOPIC PARTITIONS` works until its standard input ends: an idempotent producer writes numbers
  to each partition, another one the same number to two partitions in a transaction, and a group reads all of it.
* A record that is not acknowledged in time, a transaction that does not commit, and whatever is not there once and in its place in the
  end, or not read by the group, is printed as `problem: …`, and the exit status is 1.
"""

import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException
from confluent_kafka_failover import SECONDS, Found, Work, problems

GROUP = "swap"
"""A record that takes longer has failed: less than any client waits by default."""
PRODUCE_SECONDS = 20


class Swap(Work):
    """All who work."""

    WRITING = {"message.timeout.ms": PRODUCE_SECONDS * 1000}

    def __init__(self, servers: str, topic: str, partitions: int) -> None:
        super().__init__(servers, topic, partitions)
        self.consumed: set[tuple[int, int, str]] = set()
        self.again = 0
        self.expected: Found | None = None

    def fail(self, what: str) -> None:
        """Ends all of it."""
        self.failures.append(what)
        self.is_over.set()

    def transact(self, name: str) -> None:
        """Writes each number to two partitions at once."""
        client, number = self.transactor(name), 0
        if client is None:
            return self.fail("%s cannot begin" % name)
        while not self.is_over.is_set():
            both = (number % self.partitions, (number + 1) % self.partitions)
            try:
                client.begin_transaction()
                for partition in both:
                    client.produce(self.topic, b"%s %d" % (name.encode(), number), partition=partition)
                self.end(client.commit_transaction)
            except KafkaException as failure:
                return self.fail("transaction %d: %s" % (number, failure))
            self.history.transactions[name, number] = (both, True)
            self.note()
            number += 1

    def consume(self) -> None:
        """Reads as a member of a group, until it has what there is in the end."""
        client = Consumer({**self.common, "group.id": GROUP, "isolation.level": "read_committed", "auto.offset.reset": "earliest"})
        client.subscribe([self.topic])
        deadline: float | None = None
        while self.expected is None or len(self.consumed) < len(self.expected):
            if self.expected is not None:
                deadline = deadline or time.monotonic() + SECONDS
                if time.monotonic() > deadline:
                    break
            for message in client.consume(1000, 0.2):
                if message.error() is None:
                    record = (message.partition(), message.offset(), message.value().decode())
                    self.again += record in self.consumed
                    self.consumed.add(record)
        client.close()


def main(servers: str, topic: str, partitions: int) -> int:
    work = Swap(servers, topic, partitions)
    writing: list[threading.Thread] = [threading.Thread(target=work.write), threading.Thread(target=work.transact, args=("transactor",))]
    reading = threading.Thread(target=work.consume)
    reading.start()
    work.until_told(writing)
    found = work.read()
    work.expected = found
    reading.join()
    said = work.failures + problems(work.history, found)
    missed = set(found) - work.consumed
    if missed or work.consumed - set(found):
        said.append("the group did not read %r, and read otherwise %r" % (sorted(missed)[:5], sorted(work.consumed - set(found))[:5]))
    for problem in said:
        print("problem: %s" % problem)
    print(
        "%d records, %d transactions; slowest acknowledgement %.1f s; the group read all, %d records again"
        % (len(found), len(work.history.transactions), work.slowest, work.again),
        flush=True,
    )
    return 1 if said or not found else 0


if __name__ == "__main__":
    status = main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
    sys.stdout.flush()
    # Not sys.exit: a client thread that does not end must not keep a finished program alive.
    os._exit(status)
