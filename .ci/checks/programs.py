"""Compares verbs, flags, arguments and environment variables with a baseline: `programs.py BASELINE PROGRAM...`.

The source is the output of --help, so a flag or verb that is kept under its old name needs a visible alias. Only the connection
options may be hidden, by verbs that do not use them. Such a verb must still accept them.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import baseline

# Verbs that --help does not list.
HIDDEN = ["man-pages"]
CONNECTION_OPTIONS = {
    "millstream": ["--endpoints", "--profile", "--timeout", "--user", "--password-file", "--tls-ca", "--tls-cert", "--tls-key"]
}
# The first line of a flag or of a positional argument.
PARAMETER = re.compile(r"^(?:  (?:(-\w), |    )(--[\w-]+)(\S*(?: [<\[]\S+)*)|  ([<\[]\S+))", re.MULTILINE)


def help_of(program: Path, verbs: list[str]) -> str | None:
    """The long help of a verb; None if there is no such verb."""
    done = subprocess.run([program, *verbs, "--help"], capture_output=True, text=True, timeout=60, env={}, check=False)
    return done.stdout if done.returncode == 0 else None


def listed(label: str, text: str) -> list[str]:
    """The words of a list such as `[aliases: a, b]`."""
    return [word for words in re.findall(rf"\[{label}: ([^\]]+)\]", text) for word in words.split(", ")]


def parameters(text: str) -> Iterator[str]:
    """The facts about the flags and positional arguments in a help text."""
    found = list(PARAMETER.finditer(text))
    position = 0
    for match, end in zip(found, [*(match.start() for match in found[1:]), len(text)], strict=True):
        short, flag, value, argument = match.groups()
        body = text[match.end() : end]
        if argument:
            position += 1
            names = [f"argument {position}"]
        else:
            names = [name for name in (flag, short, *listed("alias(?:es)?", body)) if name]
        choices = listed("possible values", body) + re.findall(r"^ {10}- ([\w-]+)(?::|$)", body, re.MULTILINE)
        for name in names:
            if argument or not value.startswith(" <"):
                yield name
            if value:
                yield f"{name} VALUE"
            if (argument or value).endswith("..."):
                yield f"{name} repeated"
            yield from (f"{name} = {choice}" for choice in choices)
            yield from (f"{name} from {variable}" for variable in re.findall(r"\[env: (\w+)", body))


def required(text: str) -> list[str]:
    """The flags and positional arguments that the usage line shows outside of brackets."""
    usage = re.sub(r"\[[^\]]*\]|<COMMAND>", "", text.partition("Usage: ")[2].partition("\n")[0])
    # A choice such as `<KEY|--match <PATTERN>>` is one argument, however many alternatives it has.
    usage = re.sub(r"([<|]--[\w-]+) <[^>]*>", r"\1", usage)
    flags: list[str] = re.findall(r" (--[\w-]+)", usage)
    arguments = re.findall(r"<\S+", re.sub(r" --[\w-]+( <\S+)?", "", usage))
    return flags + [f"argument {position + 1}" for position in range(len(arguments))]


def hidden_options(program: Path, verbs: list[str], shown: list[str], of_program: list[str]) -> Iterator[str]:
    """The facts about the connection options that a verb accepts without showing them."""
    for flag in CONNECTION_OPTIONS.get(program.name, []):
        # An unknown flag is an error even before --help.
        if f"{flag} VALUE" not in shown and help_of(program, [*verbs, f"{flag}=0"]) is not None:
            yield from (fact for fact in of_program if fact.startswith(f"{flag} "))


def facts(program: Path, verbs: list[str], of_program: list[str]) -> Iterator[str]:
    """The facts about a verb and the verbs below it. `of_program` has those about the flags of the whole program."""
    text = help_of(program, verbs)
    if text is None:
        return
    name = " ".join([program.name, *verbs])
    yield name
    shown = list(parameters(text))
    yield from (f"{name}: {fact}" for fact in [*shown, *hidden_options(program, verbs, shown, of_program)])
    yield from (f"{name}{baseline.REQUIRES}{parameter}" for parameter in required(text))
    # Some variables have no flag.
    yield from (f"{program.name}: variable {found}" for found in re.findall(r"\b(?:MILLSTREAM_\w+|NO_COLOR)\b", text))
    # The verbs are the lists between the usage and the options, under any headings.
    lists = text.partition("Usage: ")[2].partition("\nOptions:\n")[0]
    commands = "".join(re.findall(r"^\w[\w ]*:\n((?:  [a-z].*\n)+)", lists, re.MULTILINE))
    below = re.findall(r"^  ([\w-]+)", commands, re.MULTILINE) + listed("alias(?:es)?", commands)
    for verb in below + ([] if verbs else HIDDEN):
        if verb != "help":
            yield from facts(program, [*verbs, verb], of_program if verbs else shown)


def describe(programs: list[Path]) -> set[str]:
    """The facts about these programs."""
    return {fact for path in programs for fact in facts(path.absolute(), [], [])}


if __name__ == "__main__":
    sys.exit(baseline.main(describe, baseline.removed_or_required))
