"""Reads the examples of a Markdown page, and compares their output. The header of .ci/manual has the rules."""

import difflib
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field

DIRECTIVE = re.compile(r"\s*<!--\s*test:\s*(\S+)\s*(.*?)\s*-->\s*")
FENCE = re.compile(r"( *)(`{3,})\s*(\w*)[^`]*")
ACTIONS = {"cluster", "run", "stop"}
ARGUMENTS = {
    "cluster": ".*",
    "run": ".+",
    "stop": "",
    "file": r"\S+",
    "background": "|later",
    "retry": "",
    "fails": "",
    "timeout": r"\d+",
    "skip": ".+",
}
DURATION = r"\d+(\.\d+)?( ?(ns|µs|us|ms|s|min)|[mhd])"
VARIABLE = [
    (r"\b\d{13}-\d+\b", "<id>"),
    (r"\b\d{13}\b|\b(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(\.\d+)?Z?", "<time>"),
    (rf"\b{DURATION}( ?{DURATION})*\b", "<duration>"),
]


@dataclass
class Failure(Exception):
    line: int
    message: str


@dataclass
class Command:
    line: int
    text: str
    output: str | None = None


@dataclass
class Step:
    """A block with its directives, or a directive that needs no block."""

    line: int
    directives: dict[str, str]
    language: str = ""
    lines: list[str] = field(default_factory=list)

    def commands(self) -> list[Command]:
        commands: list[Command] = []
        console = self.language == "console"
        complete = True
        for number, line in enumerate(self.lines, self.line + 1):
            if not complete:
                commands[-1].text += "\n" + line
            elif console and line.startswith("$ "):
                commands.append(Command(number, line[2:], ""))
            elif console:
                if not commands:
                    raise Failure(number, 'a console block must begin with "$ "')
                commands[-1].output = f"{commands[-1].output}{line}\n"
                continue
            elif line.strip() and not line.lstrip().startswith("#"):
                commands.append(Command(number, line))
            else:
                continue
            complete = is_complete(commands[-1].text)
        if not complete:
            raise Failure(commands[-1].line, "bash cannot parse this command")
        return commands


def is_complete(command: str) -> bool:
    # An unfinished here-document gives only a warning, so the exit code is not enough.
    check = subprocess.run(["bash", "-n"], input=command, text=True, capture_output=True)
    return not command.endswith("\\") and check.returncode == 0 and "here-document" not in check.stderr


def steps(page: str) -> Iterator[Step]:
    directives: dict[str, str] = {}
    lines = enumerate(page.splitlines(), 1)
    for number, line in lines:
        if directive := DIRECTIVE.fullmatch(line):
            name, argument = directive.groups()
            if name not in ARGUMENTS or not re.fullmatch(ARGUMENTS[name], argument):
                raise Failure(number, f"invalid directive, see .ci/manual --help: {line}")
            if name in ACTIONS:
                yield Step(number, {name: argument})
            else:
                directives[name] = argument
        elif fence := FENCE.fullmatch(line):
            indent, mark, language = fence.groups()
            step = Step(number, directives, language)
            for _, content in lines:
                if content.strip() == mark:
                    break
                step.lines.append(content.removeprefix(indent))
            else:
                raise Failure(number, "the block has no end")
            if language in ("sh", "bash", "shell", "console") or directives.keys() & {"file", "skip"}:
                yield step
            elif directives:
                raise Failure(number, "only sh and console blocks can run")
            directives = {}
        elif re.match(r"\s*<!--\s*test\b", line):
            raise Failure(number, "a directive must be one whole line")
        elif directives and line.strip():
            raise Failure(number, f"a block must follow the directive: {', '.join(directives)}")
    if directives:
        raise Failure(len(page.splitlines()), f"a block must follow the directive: {', '.join(directives)}")


def normalise(text: str) -> str:
    for pattern, name in VARIABLE:
        text = re.sub(pattern, name, text)
    return " ".join(text.split())


def matches(expected: str, actual: str) -> bool:
    first, *others = (re.escape(part.strip()) for part in normalise(expected).split("..."))
    # Atomic groups keep a mismatch with many wildcards fast.
    pattern = first + "".join(f"(?>.*?{part})" for part in others[:-1]) + "".join(f".*{part}" for part in others[-1:])
    return re.fullmatch(pattern, normalise(actual)) is not None


def difference(expected: str, actual: str) -> str:
    """A diff in which lines that differ only in what `matches` ignores are unchanged."""
    real = actual.splitlines()
    shown = [
        next((other for other in real if line.strip(". ") and matches(line, other)), line) for line in expected.splitlines()
    ]
    return "\n".join(difflib.unified_diff(shown, real, "the page", "the real output", lineterm=""))
