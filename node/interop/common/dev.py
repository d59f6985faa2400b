"""Runs `millstream dev` as a user's tests do. MILLSTREAM_CLI names the program."""

import json
import os
import select
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import redis
from launcher import ENVIRONMENT, start
from redis.backoff import NoBackoff
from redis.retry import Retry

CLI = [os.environ["MILLSTREAM_CLI"], "--output=json"]
# Only a failure takes this long, even on a busy machine.
TIMEOUT_SECONDS = 120


def connect(address: str, timeout: float = TIMEOUT_SECONDS, **options: Any) -> redis.Redis:
    """A client that sends only the commands of its caller, each of them once. `options` are those of redis-py."""
    host, port = address.split(":")
    options |= {"protocol": 2, "driver_info": None, "retry": Retry(NoBackoff(), 0), "decode_responses": True}
    return redis.Redis(host, int(port), socket_timeout=timeout, **options)


def run(folder: Path, *arguments: object, **variables: str) -> subprocess.CompletedProcess[str]:
    """Runs `millstream` in `folder`, which also gets its temporary files."""
    environment = ENVIRONMENT | {"TMPDIR": str(folder)} | variables
    command = [*CLI, *map(str, arguments)]
    return subprocess.run(command, cwd=folder, env=environment, input="", capture_output=True, text=True, timeout=300)


class Dev:
    """A cluster that serves until `stack` closes. The nodes and all verbs get the `variables`."""

    def __init__(self, stack: ExitStack, folder: Path, *options: object, **variables: str) -> None:
        self.folder = folder
        log = folder / "dev.log"
        environment = ENVIRONMENT | {"TMPDIR": str(folder)} | variables
        self.process: subprocess.Popen[bytes] = start(
            stack, [*CLI, "dev", *options], log, stdout=subprocess.PIPE, cwd=folder, env=environment
        )
        assert self.process.stdout
        output = stack.enter_context(self.process.stdout)
        stack.callback(self.stop)
        if not select.select([output], [], [], TIMEOUT_SECONDS)[0] or not (line := output.readline()):
            raise RuntimeError(f"the cluster did not start:\n{log.read_text()}")
        status = json.loads(line)
        self.data_dir: Path = folder / status["data_dir"]
        self.endpoints: str = status["endpoints"]
        self._variables = variables | {"MILLSTREAM_LOCAL_DIR": str(self.data_dir), "MILLSTREAM_ENDPOINTS": self.endpoints}
        # By their numbers, as they were at the start.
        self.nodes: dict[int, Any] = {node["node"]: node for node in status["nodes"]}

    def stop(self) -> int:
        """Returns the exit code."""
        self.process.terminate()
        return self.process.wait(TIMEOUT_SECONDS)

    def attempt(self, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a verb of `millstream` on this cluster."""
        return run(self.folder, *line.split(), **self._variables)

    def do(self, line: str) -> Any:
        """Runs a verb that must succeed, and returns the first line of its output."""
        done = self.attempt(line)
        if done.returncode != 0:
            raise RuntimeError(f"exit code {done.returncode} of `{line}`: {done.stderr}")
        return json.loads(done.stdout.splitlines()[0])

    def pid(self, node: int) -> int | None:
        """None while the node is down."""
        try:
            return int((self.data_dir / f"{node}.pid").read_text())
        except FileNotFoundError:
            return None

    def leader(self) -> int | None:
        """The number of the leader, if all other nodes are followers in its term."""
        nodes = self.do("dev status")["nodes"]
        others = [node for node in nodes if node["role"] != "follower"]
        is_settled = [node["role"] for node in others] == ["leader"] and len({node["term"] for node in nodes}) == 1
        return others[0]["node"] if is_settled else None
