#!/usr/bin/env python3
"""Measures the README's first two commands in a fresh clone of a commit. Needs Linux and an idle machine.

Usage: deploy/bench/first_build.py [--release] [--keep DIR] COMMIT

The crates are downloaded before the clock starts. With --release, it measures only `run.sh --release`.
"""

import argparse
import contextlib
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COMPILERS = {"rustc", "cc1", "cc1plus"}
TIME_LIMIT_SECONDS = 5400
SAMPLE_SECONDS = 1.0
# A compiler that uses less than this number of cores leaves the other cores idle.
ONE_CORE = 1.3


@dataclass
class Compiler:
    """A sample of a running compiler."""

    crate: str
    cpu_seconds: float
    peak_bytes: int


def compilers(session: int) -> dict[int, Compiler]:
    """Returns the compilers among the processes of a command, by process id."""
    found = {}
    for path in Path("/proc").glob("[0-9]*"):
        # The process may end while it is read.
        with contextlib.suppress(OSError):
            name, _, rest = (path / "stat").read_text().partition("(")[2].rpartition(")")
            fields = rest.split()
            if name not in COMPILERS or int(fields[3]) != session:
                continue
            crate = re.search(r"--crate-name\0(\w+)", (path / "cmdline").read_text())
            peak = re.search(r"VmHWM:\s*(\d+)", (path / "status").read_text())
            cpu_seconds = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
            found[int(path.name)] = Compiler(crate[1] if crate else name, cpu_seconds, int(peak[1]) * 1024 if peak else 0)
    return found


def cpu_of_children() -> float:
    """Returns the CPU seconds of the commands that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(command: list[str], clone: Path, log: Path, until: str | None = None) -> None:
    """Runs a command until it ends or prints `until`, and prints a row of the table."""
    environment = {name: value for name, value in os.environ.items() if name != "CARGO_TARGET_DIR"}
    started, cpu_before = time.monotonic(), cpu_of_children()
    longest_alone, peak, alone_since = (0.0, "none"), (0, "none"), started
    before: dict[int, Compiler] = {}
    with (
        log.open("w") as output,
        subprocess.Popen(command, cwd=clone, env=environment, stdout=output, stderr=output, start_new_session=True) as process,
    ):
        try:
            while process.poll() is None and not (until and until in log.read_text(errors="replace")):
                time.sleep(SAMPLE_SECONDS)
                now, running = time.monotonic(), compilers(process.pid)
                if now - started > TIME_LIMIT_SECONDS:
                    sys.exit(f"error: {command[0]} has not ended within {TIME_LIMIT_SECONDS} s")
                peak = max([peak, *((compiler.peak_bytes, compiler.crate) for compiler in running.values())])
                used = sum(it.cpu_seconds for it in running.values()) - sum(it.cpu_seconds for it in before.values())
                if len(running) == 1 and running.keys() == before.keys() and used < ONE_CORE * SAMPLE_SECONDS:
                    longest_alone = max(longest_alone, (now - alone_since, next(iter(running.values())).crate))
                else:
                    alone_since = now
                before = running
            elapsed, status = time.monotonic() - started, process.poll()
        finally:
            process.terminate()
    print(
        f"| `{' '.join(command)}` | {elapsed:.0f} | {cpu_of_children() - cpu_before:.0f} "
        f"| {longest_alone[0]:.0f} ({longest_alone[1]}) | {peak[0] / 1e9:.2f} ({peak[1]}) |",
        flush=True,
    )
    if status:
        sys.exit(f"error: the command has failed:\n{log.read_text(errors='replace')[-3000:]}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    parser.add_argument("--release", action="store_true", help="measure the optimised build")
    parser.add_argument("--keep", type=Path, help="a new directory in which the clone and the logs stay")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        directory = (arguments.keep or Path(temporary)).resolve()
        clone = directory / "millstream"
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, clone], check=True)
        subprocess.run(["git", "checkout", "--quiet", "--detach", arguments.commit], cwd=clone, check=True)
        subprocess.run(["cargo", "fetch", "--quiet", "--locked"], cwd=clone, check=True)
        print("| command | seconds | CPU seconds | one compiler alone on one core, seconds | memory of a compiler, GB |")
        print("|---|--:|--:|--:|--:|")
        first = ["deploy/local/run.sh", *(["--release"] if arguments.release else [])]
        measure(first, clone, directory / "run.log", until="Talk to them")
        if not arguments.release:
            measure(["cargo", "test", "--workspace"], clone, directory / "test.log")


if __name__ == "__main__":
    main()
