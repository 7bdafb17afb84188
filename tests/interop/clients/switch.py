"""Starts a client for each line of standard input. `tests/interop/mirror/clients.rs` describes the roles and the output."""

import os
import sys
import threading
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field

# No timeout of a client may end before that of the test.
TIMEOUT_MS = 600_000
PAUSE_SECONDS = 0.05


@dataclass
class Task:
    role: str
    name: str
    servers: str
    topic: str
    finish: threading.Event = field(default_factory=threading.Event)

    def report(self, event: str, value: object = "") -> None:
        # One write, because threads share the output.
        os.write(sys.stdout.fileno(), f"{self.name} {event} {value}\n".encode())


Role = Callable[[Task], None]


def run(roles: dict[str, Role]) -> None:
    tasks: dict[str, Task] = {}
    for line in sys.stdin:
        role, name, *arguments = line.split()
        if role == "finish":
            tasks[name].finish.set()
        else:
            tasks[name] = Task(role, name, arguments[0], arguments[1])
            threading.Thread(target=perform, args=(roles[role], tasks[name]), daemon=True).start()


def perform(role: Role, task: Task) -> None:
    try:
        role(task)
    except Exception as error:
        traceback.print_exc()
        task.report("ended", repr(error))
    else:
        task.report("ended")
