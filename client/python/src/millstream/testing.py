"""A real node for tests. For pytest, see `millstream.pytest_plugin`."""

import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from ._blocking import Client
from ._errors import MillstreamError, UnavailableError
from ._options import Options

START_SECONDS = 60.0


@contextmanager
def node() -> Iterator[str]:
    """Runs a new cluster of one node on loopback, and yields its endpoint. Its data is deleted afterwards.

    The program is `millstream-node` in the PATH, or the file in MILLSTREAM_NODE. Raises UnavailableError if it does not start.
    """
    program = shutil.which(os.environ.get("MILLSTREAM_NODE") or "millstream-node")
    if program is None:
        raise UnavailableError("millstream-node is not in the PATH; install it, or set MILLSTREAM_NODE to its file")
    # The settings of a real node, such as its archive, must not apply.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MILLSTREAM_")}
    with ExitStack() as stack:
        log = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="millstream-"))) / "log"
        with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
            endpoint, peer = (f"127.0.0.1:{listener.getsockname()[1]}" for listener in (first, second))
        flags = [f"--data-dir={log.parent}/data", f"--listen={endpoint}", f"--peer-listen={peer}", "--resp-listen=none"]
        with log.open("wb") as output:
            process = subprocess.Popen([program, *flags], env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        stack.callback(process.wait)
        stack.callback(process.kill)
        deadline = time.monotonic() + START_SECONDS
        while not _is_ready(endpoint):
            if process.poll() is not None or deadline < time.monotonic():
                raise UnavailableError(f"{program} has not started: {log.read_text(errors='replace')[-2000:]}")
            time.sleep(0.02)
        yield endpoint


def _is_ready(endpoint: str) -> bool:
    try:
        with Client(Options(endpoints=endpoint, timeout=1)) as client:
            client.delete_stream("none")
    except MillstreamError:
        return False
    return True
