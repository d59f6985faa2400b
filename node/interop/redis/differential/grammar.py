"""Expands patterns of commands to random arguments.

A pattern consists of words. `<name>` is a placeholder, `(A|B)` is one of the alternatives, and `[A|B]` is one of them or
nothing. `...` repeats the preceding part one to three times.
"""

import random
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache

TOKEN = re.compile(r"\.\.\.|[][()|]|[^][()|\s.]+")

# Each function returns the arguments that replace its placeholder.
Placeholders = Mapping[str, Callable[[], list[bytes]]]


@dataclass
class Choice:
    """Alternatives, each of which is a list of parts."""

    alternatives: list[list["Part"]]
    is_optional: bool = False
    repeats: bool = False


Part = str | Choice


def alternatives(tokens: Iterator[str]) -> list[list[Part]]:
    """Parses the tokens up to the next closing bracket."""
    found: list[list[Part]] = [[]]
    for token in tokens:
        if token in (")", "]"):
            break
        if token == "|":
            found.append([])
        elif token == "...":
            found[-1].append(Choice([[found[-1].pop()]], repeats=True))
        elif token in ("(", "["):
            found[-1].append(Choice(alternatives(tokens), is_optional=token == "["))
        else:
            found[-1].append(token)
    return found


@cache
def parse(pattern: str) -> Choice:
    return Choice(alternatives(iter(TOKEN.findall(pattern))))


def expand(pattern: str, chance: random.Random, placeholders: Placeholders) -> list[bytes]:
    """Returns random arguments that fit the pattern. Raises KeyError for an unknown placeholder."""

    def arguments(part: Part) -> list[bytes]:
        if isinstance(part, str):
            return placeholders[part[1:-1]]() if part.startswith("<") else [part.encode()]
        if part.is_optional and chance.random() < 0.55:
            return []
        times = chance.randint(1, 3) if part.repeats else 1
        return [word for _ in range(times) for inner in chance.choice(part.alternatives) for word in arguments(inner)]

    return arguments(parse(pattern))
