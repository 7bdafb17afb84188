"""Detects a deadlock inside librdkafka 2.16, after which `commit` and `close` never return.

A broker leaves the metadata while a consumer validates its offsets there. That broker's thread then waits for the lock of a partition in
`rd_kafka_toppar_undelegate`, and the main thread for that of the client in `rd_kafka_toppar_handle_OffsetForLeaderEpoch`. A client that
merely waits for a broker does not count: its main thread wakes every second.
"""

import threading
from contextlib import suppress
from pathlib import Path
from typing import Callable, Set, Tuple

# A main thread that sleeps for so long is deadlocked.
SECONDS = 15
# Each deadlock excuses one client.
EXCUSED: Set[Tuple[str, ...]] = set()


def sleeping_main_threads() -> Set[Tuple[str, ...]]:
    """The id of each, and how often it has run."""
    found = set()
    for task in Path("/proc/self/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            status = (task / "status").read_text().splitlines()
            if "Name:\trdk:main" in status and "State:\tS (sleeping)" in status:
                found.add((task.name, *(line for line in status if "ctxt_switches" in line)))
    return found


def run_unless_deadlocked(use_client: Callable[[], None]) -> None:
    """Waits until the function returns, or its client never will."""
    thread = threading.Thread(target=use_client, daemon=True)
    thread.start()
    thread.join(SECONDS)
    while thread.is_alive():
        before = sleeping_main_threads()
        thread.join(SECONDS)
        deadlocked = (before & sleeping_main_threads()) - EXCUSED
        if deadlocked and thread.is_alive():
            EXCUSED.add(deadlocked.pop())
            print("gave up a client that has deadlocked inside librdkafka", flush=True)
            return
