"""Runs verbs, and records the key paths and types of their JSON output."""

import itertools
import json
import re
import shlex
from collections.abc import Iterator
from typing import Any

from nodes import Programs, wait_until

TYPES = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object", type(None): "null"}


def shape(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """The paths in a value as jq writes them, with their types."""
    yield path or ".", TYPES[type(value)]
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from shape(inner, f"{path}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from shape(inner, f"{path}[]")


class Recorder:
    """Collects the shapes for each verb. A flag without a value, such as --full, makes a variant with shapes of its own."""

    def __init__(self, programs: Programs, verbs: set[str]) -> None:
        self.programs = programs
        self.verbs = verbs
        self.covered: set[str] = set()
        self.facts: set[str] = set()

    def run(self, line: str, stdin: str = "", exit_codes: tuple[int, ...] = (0,), prompt: str = "") -> list[Any]:
        """Runs a verb, by default of `millstream`, and returns its lines."""
        if not line.startswith("millstream-node "):
            line = f"millstream {line}"
        verb = max((verb for verb in self.verbs if f"{line} ".startswith(f"{verb} ")), key=len, default=None)
        if verb is None:
            raise SystemExit(f"error: --help does not show the verb of: {line}")
        variant = " ".join([verb, *(word for word in shlex.split(line) if re.fullmatch(r"--[\w-]+", word))])
        output = self.programs.run(line, stdin, exit_codes, prompt)
        is_indented = output.startswith(("{\n", "[\n"))
        if not is_indented:
            self.facts.add(f"{variant}: one value in each line")
        try:
            values = [json.loads(text) for text in ([output] if is_indented else output.splitlines())]
        except json.JSONDecodeError:
            raise SystemExit(f"error: the output is not JSON: {line}\n{output}") from None
        for value in values:
            self.covered.add(verb)
            # Each event of `migrate` has its own keys. Only a slow run reports its progress.
            event = value.get("event") if isinstance(value, dict) else None
            if event != "progress":
                self.record(f"{variant} ({event})" if event else variant, value)
        return values

    def record(self, name: str, value: Any) -> None:
        """Null only shows that a key exists: whether a value is already known can depend on timing."""
        for path, kind in shape(value):
            self.facts.add(f"{name}: {path}")
            if kind != "null":
                self.facts.add(f"{name}: {path}: {kind}")

    def run_all(self, *lines: str) -> None:
        """Runs verbs one after the other."""
        for line in lines:
            self.run(line)

    def repeat(self, line: str, *paths: str) -> None:
        """Repeats a verb until it prints a value at each path. `{ms}` in the line is a duration that grows with each attempt.

        The verb may report a problem or a node that does not answer, because a busy machine can cause both.
        """
        durations = (min(50 << attempt, 10_000) for attempt in itertools.count())

        def is_complete() -> bool:
            values = self.run(line.format(ms=next(durations)), exit_codes=(0, 1, 3))
            return set(paths) <= {path for value in values for path, kind in shape(value) if kind != "null"}

        wait_until(f"{', '.join(paths)} in the output of: {line}", is_complete)
