"""Runs the examples of Markdown pages. Started by .ci/manual, whose header has the rules."""

import argparse
import contextlib
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from manual_page import DIRECTIVE, Command, Failure, Step, difference, matches, steps
from manual_shell import Shell, Terminal, killing_descendants

DOCS = Path(__file__).resolve().parents[2] / "docs"
PARALLEL_PAGES = 3
RETRY_SECONDS = 0.2
# A page may send these on purpose. Any other signal is a crash.
SENT_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGKILL)
DEFAULT_PORTS = [6379, 7379, *range(7420, 7490)]


def failure(command: Command, terminal: Terminal, problem: str) -> Failure:
    output = terminal.output()
    if command.output and not matches(command.output, output):
        output = difference(command.output, output)
    return Failure(command.line, f"{problem}\n$ {command.text}\n{output[-8000:]}")


def problem_of(command: Command, terminal: Terminal, fails: bool) -> str | None:
    if terminal.status is None:
        return "the command did not end within the time limit"
    if (terminal.status != 0) != fails:
        return f"unexpected exit code {terminal.status}"
    if command.output is None:
        return "redis-cli printed an error" if not fails and "(error) " in terminal.output() else None
    return None if matches(command.output, terminal.output()) else "the output differs"


@dataclass
class Job:
    """A block that runs in the background."""

    command: Command
    limit: float
    may_fail: bool
    terminal: Terminal
    group: int

    def check(self) -> None:
        deadline = time.monotonic() + self.limit
        while True:
            status = self.terminal.status
            if status and status - 128 not in SENT_SIGNALS and not self.may_fail:
                raise failure(self.command, self.terminal, f"unexpected exit code {status}")
            if matches(f"{self.command.output} ...", self.terminal.output()):
                return
            if status is not None or time.monotonic() > deadline:
                raise failure(self.command, self.terminal, "the output differs")
            self.terminal.finished.wait(RETRY_SECONDS)

    def stop(self) -> None:
        self.check()
        if self.terminal.status is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.group, signal.SIGINT)
        if not self.terminal.finished.wait(self.limit):
            raise failure(self.command, self.terminal, "Ctrl-C did not end the command")


class Runner:
    def __init__(self, shell: Shell, limit: float, verbose: bool) -> None:
        self.shell, self.limit, self.verbose = shell, limit, verbose
        self.jobs: list[Job] = []
        self.commands = 0

    def run(self, command: Command, limit: float, retry: bool = False, fails: bool = False) -> None:
        self.commands += 1
        deadline = time.monotonic() + limit
        while problem := problem_of(command, terminal := self.shell.run(command.text, limit), fails):
            if not retry or time.monotonic() >= deadline:
                raise failure(command, terminal, problem)
            time.sleep(RETRY_SECONDS)
        if self.verbose:
            print(f"$ {command.text}\n{terminal.output()}".rstrip())

    def start(self, command: Command, limit: float, may_fail: bool = False) -> Job:
        self.commands += 1
        self.jobs.append(Job(command, limit, may_fail, *self.shell.start(command.text)))
        return self.jobs[-1]

    def step(self, step: Step) -> None:
        limit = float(step.directives.get("timeout", self.limit))
        fails = "fails" in step.directives
        match step.directives:
            case {"cluster": flags}:
                self.start(Command(step.line, f"millstream dev --output json {flags}", '..."endpoints"'), limit).check()
            case {"run": text}:
                self.run(Command(step.line, text, "..."), limit)
            case {"stop": _}:
                if not self.jobs:
                    raise Failure(step.line, "nothing runs in the background")
                self.jobs.pop().stop()
            case {"file": name}:
                content = shlex.quote("\n".join(step.lines))
                self.run(Command(step.line, f"mkdir -p {Path(name).parent} && printf '%s\\n' {content} >{name}"), limit)
            case {"background": later}:
                commands = step.commands()
                script = "\n".join(command.text for command in commands)
                output = "".join(command.output or "" for command in commands)
                job = self.start(Command(step.line + 1, script, output), limit, fails)
                if not later:
                    job.check()
            case _:
                commands = step.commands()
                for command in commands:
                    self.run(command, limit, "retry" in step.directives, fails and command is commands[-1])


def run_page(page: Path, limit: float, verbose: bool) -> bool:
    started = time.monotonic()
    with tempfile.TemporaryDirectory() as folder, killing_descendants():
        runner = Runner(Shell(Path(folder)), limit, verbose)
        passed = True
        try:
            for step in list(steps(page.read_text())):
                if reason := step.directives.get("skip"):
                    print(f"{page}:{step.line}: not run: {reason}")
                else:
                    runner.step(step)
            for job in runner.jobs:
                job.check()
        except Failure as error:
            print(f"{page}:{error.line}: error: {error.message}")
            passed = False
        if verbose or not passed:
            for job in runner.jobs:
                print(f"{page}:{job.command.line}: in the background:\n$ {job.command.text}\n{job.terminal.output()[-2000:]}")
    print(f"{'ok' if passed else 'FAILED'} {page}: {runner.commands} commands in {time.monotonic() - started:.0f} s")
    return passed


def namespace_prefix() -> list[str]:
    """The words that run a command in a new network namespace, or none if this user cannot create one."""
    for options in (["--net"], ["--net", "--map-root-user"]):
        prefix = ["unshare", *options, "sh", "-c", 'PATH=$PATH:/usr/sbin ip link set lo up && exec "$@"', "sh"]
        with contextlib.suppress(FileNotFoundError):
            if subprocess.run([*prefix, "true"], capture_output=True).returncode == 0:
                return prefix
    return []


def require_free_ports() -> None:
    """The examples delete data, so they must never reach a server that the user runs."""
    for port in DEFAULT_PORTS:
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            sys.exit(f"error: the examples need port {port}. Stop the server that uses it")


def default_pages() -> list[Path]:
    summary = (DOCS / "SUMMARY.md").read_text()
    end_of_tasks = summary.index("\n# Explanation\n")
    pages = []
    for link in re.finditer(r"\]\((.+\.md)\)", summary):
        page = Path(os.path.relpath(DOCS / link[1]))
        if link.start() < end_of_tasks or any(map(DIRECTIVE.fullmatch, page.read_text().splitlines())):
            pages.append(page)
    return pages


def run_pages(pages: list[Path], limit: float, verbose: bool) -> bool:
    prefix = namespace_prefix()
    if not prefix:
        print("cannot create network namespaces with unshare and ip, so the pages run one after the other", flush=True)
        require_free_ports()
    command = [*prefix, sys.executable, "-B", __file__, "--child", f"--limit={limit}", *(["--verbose"] if verbose else [])]

    def run(page: Path) -> bool:
        result = subprocess.run([*command, page], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        print(result.stdout, end="", flush=True)
        return result.returncode == 0

    with ThreadPoolExecutor(PARALLEL_PAGES if prefix else 1) as pool, killing_descendants():
        failed = [str(page) for page, passed in zip(pages, pool.map(run, pages), strict=True) if not passed]
    print(f"failed: {' '.join(failed)}" if failed else f"pages passed: {len(pages)}")
    return not failed


def main() -> bool:
    parser = argparse.ArgumentParser(prog=".ci/manual")
    parser.add_argument("pages", nargs="*", type=Path)
    parser.add_argument("--verbose", action="store_true")
    parser.add_argument("--limit", type=float, default=60)
    parser.add_argument("--child", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    # A background job inherits an ignored SIGINT. With a handler here, the commands of a page get the default action again.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    pages = arguments.pages or default_pages()
    for page in pages:
        if not page.is_file():
            parser.error(f"{page} is not a file")
    if arguments.child:
        return run_page(pages[0], arguments.limit, arguments.verbose)
    return run_pages(pages, arguments.limit, arguments.verbose)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
