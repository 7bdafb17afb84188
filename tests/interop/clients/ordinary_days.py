"""What the clients of `tests/system/ordinary_days/` share.

`python PROGRAM ROLE HOST:PORT,…` runs until its standard input ends. It prints `done N` after each step, and exits with 1 at the first
fatal error or anomaly. The values of a partition are numbered from 0.
"""

import collections
import faulthandler
import logging
import os
import sys
import threading
import traceback
from collections.abc import Callable

# Each has three partitions. Only those of `logs` have no other replica.
ORDERS, LOGS, COPIES = "orders", "logs", "copies"
PARTITIONS = range(3)
PAUSE_SECONDS = 0.1
IN_FLIGHT_MAX = 5
# A job joins its group, reads for so long, and leaves.
JOB_SECONDS = 1.0
SESSION_MS = 10000
# A reader without a record for so long prints its threads and the end of its log.
STALL_SECONDS = 45

Place = tuple[str, int]
FINISH = threading.Event()


class RecentLog(logging.Handler):
    """Explains a reader that has stalled."""

    def __init__(self) -> None:
        super().__init__()
        self.setFormatter(logging.Formatter("%(asctime)s %(name)s %(message)s"))
        self.lines: collections.deque[str] = collections.deque(maxlen=60)
        self.progress = threading.Event()

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(self.format(record))

    def print_at_stall(self) -> None:
        while self.progress.wait(STALL_SECONDS):
            self.progress.clear()
        print("no record for %d s" % STALL_SECONDS, *list(self.lines), sep="\n", flush=True)
        faulthandler.dump_traceback(sys.stdout)


class Ledger:
    """What the only member of a group has read and committed."""

    def __init__(self) -> None:
        self.log = RecentLog()
        logging.basicConfig(level="INFO", handlers=[self.log])
        threading.Thread(target=self.log.print_at_stall, daemon=True).start()
        self.last: dict[Place, tuple[int, int]] = {}
        # The acknowledged commit, and all attempts since. −1 stands for none.
        self.commits: dict[Place, set[int]] = {}

    def read(self, place: Place, offset: int, number: int) -> None:
        """A record may come again, because a commit has failed or librdkafka has written it twice."""
        self.log.progress.set()
        end, highest = self.last.get(place, (0, -1))
        assert offset <= end, "%r: offset %d follows %d" % (place, offset, end - 1)
        assert number <= highest + 1, "%r: record %d follows %d" % (place, number, highest)
        self.last[place] = (max(end, offset + 1), max(highest, number))

    def attempt(self, place: Place, offset: int) -> None:
        self.commits.setdefault(place, {-1}).add(offset)

    def acknowledge(self, place: Place, offset: int) -> None:
        self.commits[place] = {offset}

    def compare(self, place: Place, stored: int | None) -> None:
        offset, expected = -1 if stored is None else max(stored, -1), self.commits.get(place, {-1})
        assert offset in expected, "%r: the commit %r came back as %d" % (place, expected, offset)


def fail(what: str) -> None:
    print(what, flush=True)
    os._exit(1)


def report(steps: int) -> None:
    print("done %d" % steps, flush=True)


def run(roles: dict[str, Callable[[str], None]]) -> None:
    def await_end() -> None:
        sys.stdin.read()
        FINISH.set()

    threading.excepthook = lambda failure: fail("".join(traceback.format_exception(failure.exc_type, failure.exc_value, failure.exc_traceback)))
    threading.Thread(target=await_end, daemon=True).start()
    worker = threading.Thread(target=roles[sys.argv[1]], args=(sys.argv[2],))
    worker.start()
    worker.join()
    sys.stdout.flush()
    # A client that has deadlocked must not keep the program alive.
    os._exit(0)
