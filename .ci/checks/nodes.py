"""Runs nodes and the command line in a temporary folder, for the checks that read their output."""

import contextlib
import http.client
import os
import shlex
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO

# Only a failure takes this long, even on a busy machine.
TIMEOUT_SECONDS = 120


def wait_until(what: str, holds: Callable[[], object]) -> None:
    """Ends the check if the condition does not become true in time."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not holds():
        if deadline < time.monotonic():
            raise SystemExit(f"error: waited {TIMEOUT_SECONDS} s for {what}")
        time.sleep(0.05)


@dataclass
class Node:
    """A process and its addresses."""

    process: subprocess.Popen[bytes]
    log: Path
    grpc: str
    peer: str
    redis: str
    http: str

    def get(self, path: str) -> str | None:
        """A page of its HTTP server; None unless the status is 200."""
        if self.process.poll() is not None:
            raise SystemExit(f"error: a node has stopped:\n{self.log.read_text()}")
        connection = http.client.HTTPConnection(self.http, timeout=TIMEOUT_SECONDS)
        with contextlib.closing(connection), contextlib.suppress(ConnectionError):
            connection.request("GET", path)
            response = connection.getresponse()
            if response.status == 200:
                return response.read().decode()
        return None

    def stop(self) -> None:
        """Stops the node, which writes a checkpoint first."""
        self.process.terminate()
        self.process.wait(TIMEOUT_SECONDS)


class Programs:
    """The programs of one build. They see neither the variables nor the profiles of the user."""

    def __init__(self, build: Path, cleanup: contextlib.ExitStack) -> None:
        self.build = build.absolute()
        self.cleanup = cleanup
        self.folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        # The endpoint is a closed port until `use` is called, so no verb can reach a node of the user at the default port.
        self.environment = {"PATH": os.defpath, "HOME": str(self.folder), "MILLSTREAM_ENDPOINTS": self.reserve_address()}
        self.environment["TMPDIR"] = str(self.folder)

    def reserve_address(self) -> str:
        """A socket that is bound but does not listen keeps the port from being assigned again, and a node can still bind it."""
        reserved = self.cleanup.enter_context(socket.socket())
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{reserved.getsockname()[1]}"

    def spawn(self, program: str, arguments: list[str], out: IO[bytes], err: IO[bytes]) -> subprocess.Popen[bytes]:
        """Starts a process that does not outlive the check."""
        command = [str(self.build / program), *arguments]
        process = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdin=subprocess.PIPE, stdout=out, stderr=err)
        self.cleanup.enter_context(process)
        self.cleanup.callback(process.kill)
        return process

    def start(self, data: str, flags: str = "") -> Node:
        """Starts a node with this data directory, and waits until it runs."""
        grpc, peer, redis, web = (self.reserve_address() for _ in range(4))
        command = [f"--data-dir={data}", *shlex.split(flags)]
        command += [f"--listen={grpc}", f"--peer-listen={peer}", f"--resp-listen={redis}", f"--http-listen={web}"]
        # A busy machine must not cause an election.
        command += ["--election-ms=30000-60000", "--log-reserve-bytes=0", "--log-segment-bytes=65536"]
        log = self.folder / f"{data}.log"
        with log.open("wb") as file:
            process = self.spawn("millstream-node", command, file, file)
        node = Node(process, log, grpc, peer, redis, web)
        wait_until(f"the start of the node in {data}", lambda: node.get("/livez") is not None)
        return node

    def use(self, node: Node) -> None:
        """Waits until the node serves, and sends later commands to it."""
        wait_until("a node that serves", lambda: node.get("/readyz") is not None)
        self.environment["MILLSTREAM_ENDPOINTS"] = node.grpc

    def run(self, line: str, stdin: str = "", exit_codes: tuple[int, ...] = (0,), prompt: str = "") -> str:
        """Runs a command that begins with the name of a program, and returns its output. Another exit code ends the check.

        The command gets its input after it has printed `prompt`.
        """
        program, *arguments = shlex.split(line)
        if program == "millstream":
            arguments = ["--output=json", f"--timeout={TIMEOUT_SECONDS}s", *arguments]
        output, errors = self.folder / "stdout", self.folder / "stderr"
        with output.open("wb") as out, errors.open("wb") as err:
            process = self.spawn(program, arguments, out, err)
        wait_until(f"{prompt} from: {line}", lambda: prompt.encode() in output.read_bytes() or process.poll() is not None)
        process.communicate(stdin.encode(), 2 * TIMEOUT_SECONDS)
        if process.returncode not in exit_codes:
            raise SystemExit(f"error: exit code {process.returncode} of: {line}\n{output.read_text()}{errors.read_text()}")
        return output.read_text()


@contextlib.contextmanager
def programs_in(build: Path) -> Iterator[Programs]:
    """Kills the nodes and deletes their files at the end."""
    with contextlib.ExitStack() as cleanup:
        yield Programs(build, cleanup)
