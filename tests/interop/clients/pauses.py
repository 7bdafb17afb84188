"""What `confluent_kafka_pauses.py` and `kafka_python_pauses.py` share.

`tests/system/failover/pause_table/clients.rs` describes their arguments and their output.
"""

import os
import sys
import threading
from collections.abc import Callable

SERVERS, TOPIC = sys.argv[1:3]
PARTITIONS = int(sys.argv[3])
INTERVAL = int(sys.argv[4]) / 1000
IS_TUNED = sys.argv[5] == "tuned"


def report(*words: object) -> None:
    """Prints a line with a single write, so that the lines of threads do not mix."""
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def run(*works: Callable[[], None]) -> None:
    """Runs each function in a thread, until the standard input ends."""
    threading.excepthook = lambda failure: report("error", repr(failure.exc_value))
    for work in works:
        threading.Thread(target=work).start()
    sys.stdin.read()
    os._exit(0)
