"""A machine for one case: this one's files under an overlay, with `klamm` in /usr/bin, and the loopback of a network namespace.

The program must be the first process of its own PID, mount and network namespaces, so that nothing outlives it. Its first argument is an
empty directory, and `klamm` is in the PATH.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import harness

REPOSITORY = Path(__file__).resolve().parents[3]
SCRATCH = Path(sys.argv[1])
WAIT_SECONDS = 120


def main() -> None:
    assert os.getpid() == 1, "this program needs namespaces of its own; run: cargo test --test system installed"
    os.umask(0o022)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    harness.CASE_SECONDS = 2 * WAIT_SECONDS
    harness.main()


def mount(*arguments: str | Path) -> None:
    subprocess.run(["mount", "--no-mtab", *arguments], check=True)


class Machine:
    """At the end of its `with` block, its processes are killed. If the block fails, their output is printed."""

    def __init__(self, *names: str) -> None:
        self.directory = Path(tempfile.mkdtemp(dir=SCRATCH))
        mount("-t", "tmpfs", "tmpfs", self.directory)
        self.root, upper, work = (self.directory / name for name in ["root", "upper", "work"])
        for path in [self.root, upper, work]:
            path.mkdir()
        mount("-t", "overlay", "overlay", "-o", f"lowerdir=/,upperdir={upper},workdir={work}", self.root)
        for path in map(Path, ["/dev", "/proc"]):
            mount("--rbind", path, self.path(path))
        mount("-t", "tmpfs", "tmpfs", self.path("/tmp"))
        self.show(Path(str(shutil.which("klamm"))), "/usr/bin/klamm")
        self.write("/etc/hosts", f"127.0.0.1 localhost {os.uname().nodename} {' '.join(names)}\n")
        # For the clients in this program.
        mount("--bind", self.path("/etc/hosts"), "/etc/hosts")
        self.variables = {"PATH": "/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin", "HOME": "/tmp"}
        self.processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Machine:
        return self

    def __exit__(self, error: object, *_details: object) -> None:
        self.kill()
        if error and self.processes:
            print((self.directory / "log").read_text()[-5000:])

    def path(self, inside: str | Path) -> Path:
        return self.root / str(inside).lstrip("/")

    def write(self, inside: str, text: str, mode: int | None = None) -> None:
        self.path(inside).parent.mkdir(parents=True, exist_ok=True)
        self.path(inside).write_text(text)
        if mode:
            self.path(inside).chmod(mode)

    def show(self, source: Path, inside: str | Path) -> None:
        """Makes a file or directory visible, which may be on another file system."""
        (self.path(inside) if source.is_dir() else self.path(inside).parent).mkdir(parents=True, exist_ok=True)
        self.path(inside).touch()
        mount("--bind", "-o", "ro", source, self.path(inside))

    def command(self, script: str, user: str) -> list[str]:
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return ["chroot", f"--userspec={user}", str(self.root), "env", "-i", "-C", "/tmp", *variables, "bash", "-eo", "pipefail", "-c", script]

    def run(self, script: str, user: str = "0:0") -> str:
        result = subprocess.run(self.command(script, user), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=WAIT_SECONDS)
        assert result.returncode == 0, f"{script}\n{result.stdout}{result.stderr}"
        return result.stdout

    def start(self, script: str, user: str = "0:0") -> None:
        """Starts a broker, and waits until it is ready."""
        log = self.directory / "log"
        with log.open("w") as file:
            process = subprocess.Popen(self.command(script, user), stdin=subprocess.DEVNULL, stdout=file, stderr=file, start_new_session=True)
        self.processes.append(process)
        harness.eventually(lambda: " ready in " in log.read_text() or process.poll() is not None, WAIT_SECONDS)
        assert process.poll() is None, script

    def kill(self) -> None:
        for process in self.processes:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        # Also the orphans, one of which may be the broker.
        with contextlib.suppress(ChildProcessError):
            while True:
                os.wait()


def blocks(page: str) -> Iterator[tuple[str, str, str]]:
    """The text before each code block of a page of the manual, the block's language, and its text."""
    parts = (REPOSITORY / "docs" / page).read_text().split("```")
    for before, block in zip(parts[:-1:2], parts[1::2], strict=True):
        language, text = block.split("\n", 1)
        yield before, language, text
