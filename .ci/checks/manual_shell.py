"""A bash whose commands each write to a terminal of their own."""

import contextlib
import ctypes
import os
import re
import shlex
import signal
import subprocess
import termios
import threading
import tty
from collections.abc import Iterator
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
# Follows the output of a command on its terminal, so all output has arrived when the exit code has.
PRINT_STATUS = r"printf '\0exit %d\0' $?"
STATUS = re.compile(rb"\0exit (\d+)\0")


class Terminal:
    def __init__(self) -> None:
        self._reader, self._writer = os.openpty()
        tty.setraw(self._writer)
        termios.tcsetwinsize(self._writer, (50, 200))
        self.path = os.ttyname(self._writer)
        self.status: int | None = None
        self.finished = threading.Event()
        self._data = b""
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        # Linux reports EIO when the last writer has closed the terminal.
        with contextlib.suppress(OSError):
            while data := os.read(self._reader, 65536):
                # Later output comes from a job that the command has started with "&".
                if self.status is None:
                    self._data += data
                    if status := STATUS.search(self._data):
                        self.status = int(status[1])
                        os.close(self._writer)
                        self.finished.set()
        os.close(self._reader)

    def output(self) -> str:
        text = STATUS.split(self._data)[0].decode(errors="replace")
        # Without colours, and without progress lines that were overwritten.
        text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", text)
        return "\n".join(line.rstrip("\r").rpartition("\r")[2] for line in text.split("\n"))


class Shell:
    def __init__(self, folder: Path) -> None:
        for name in ("home", "tmp", "page"):
            (folder / name).mkdir()
        environment = {name: os.environ[name] for name in ("PATH", "PYTHONPATH") if name in os.environ}
        environment |= {"HOME": f"{folder}/home", "TMPDIR": f"{folder}/tmp", "LANG": "C.UTF-8", "TZ": "UTC"}
        environment |= {"TERM": "dumb", "NO_COLOR": "1", "PAGER": "cat", "PYTHONDONTWRITEBYTECODE": "1"}
        self._bash = subprocess.Popen(
            ["bash", "--norc"],
            cwd=folder / "page",
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            bufsize=0,
            start_new_session=True,
        )
        # Job control gives each job a process group, for Ctrl-C and for `kill %1`.
        self._send("set -m")

    def _send(self, line: str) -> None:
        assert self._bash.stdin
        self._bash.stdin.write(f"{line}\n".encode())

    def run(self, command: str, seconds: float) -> Terminal:
        """The status of the result is None if the command has not ended in time."""
        terminal = Terminal()
        self._send(f"{{ eval {shlex.quote(command)}; {PRINT_STATUS}; }} </dev/null &>{terminal.path}")
        terminal.finished.wait(seconds)
        return terminal

    def start(self, script: str) -> tuple[Terminal, int]:
        """Starts a script in the background. Returns its terminal and its process group."""
        assert self._bash.stdout
        terminal = Terminal()
        job = f"trap : INT; (set -e; eval {shlex.quote(script)}); {PRINT_STATUS}"
        self._send(f"({job}) </dev/null &>{terminal.path} & disown; echo $!")
        return terminal, int(self._bash.stdout.readline())


def children() -> Iterator[int]:
    for status in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{os.getpid()}\n".encode() in (status / "status").read_bytes():
                yield int(status.name)


@contextlib.contextmanager
def killing_descendants() -> Iterator[None]:
    """Makes this process the parent of its orphaned descendants, such as daemons, and kills all descendants at the end."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    try:
        yield
    finally:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
        while remaining := list(children()):
            for child in remaining:
                with contextlib.suppress(ProcessLookupError, ChildProcessError):
                    os.kill(child, signal.SIGKILL)
                    os.waitpid(child, 0)
