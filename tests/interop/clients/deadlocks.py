"""Detects a deadlock inside librdkafka 2.16, after which `commit` and `close` never return.

A broker leaves the metadata while a consumer validates its offsets there. That broker's thread then waits for the lock of a partition in
`rd_kafka_toppar_undelegate`, and the main thread for that of the client in `rd_kafka_toppar_handle_OffsetForLeaderEpoch`. A client that
merely waits for a broker does not count: its main thread wakes every second.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from confluent_kafka import Consumer

# A main thread that sleeps for so long is deadlocked.
SECONDS = 15
THREADS = Path("/proc/self/task")


def wakeups(threads: set[Path]) -> list[str]:
    """How often the main threads among these have run."""
    counts = []
    for thread in sorted(threads):
        with suppress(FileNotFoundError, ProcessLookupError):
            status = (thread / "status").read_text().splitlines()
            if "Name:\trdk:main" in status:
                counts.append(repr([thread.name] + [line for line in status if "ctxt_switches" in line]))
    return counts


def use_unless_deadlocked(create: Callable[[], Consumer], use: Callable[[Consumer], None]) -> None:
    """Waits until `use` returns, or never will."""
    others = set(THREADS.iterdir())
    user = threading.Thread(target=use, args=(create(),), daemon=True)
    own = set(THREADS.iterdir()) - others
    user.start()
    while user.is_alive():
        before = wakeups(own)
        user.join(SECONDS)
        if user.is_alive() and set(before).intersection(wakeups(own)):
            print("gave up a client that has deadlocked inside librdkafka", flush=True)
            return
