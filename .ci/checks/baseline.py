"""Compares the facts about an interface, one in each line, with those of an earlier version."""

import argparse
from collections.abc import Callable
from pathlib import Path

# Returns the incompatible differences between the earlier and the present facts.
Breaks = Callable[[set[str], set[str]], list[str]]
# Between an item and something that its users must provide. Such a fact may disappear.
REQUIRES = ": requires "


def removed(before: set[str], now: set[str]) -> list[str]:
    """The earlier facts that no longer hold."""
    return [f"removed or changed: {fact}" for fact in sorted(before - now)]


def removed_or_required(before: set[str], now: set[str]) -> list[str]:
    """What was removed, and what an earlier item requires in addition."""
    added = [fact for fact in sorted(now - before) if REQUIRES in fact and fact.partition(REQUIRES)[0] in before]
    offered = {fact for fact in before if REQUIRES not in fact}
    return removed(offered, now) + [f"new: {fact}" for fact in added]


def main(describe: Callable[[list[Path]], set[str]], breaks: Breaks = removed) -> int:
    """Runs `[--write] BASELINE INPUT...` and returns the exit code. `describe` returns the facts about the inputs."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--write", action="store_true", help="replace the baseline")
    parser.add_argument("baseline", type=Path)
    parser.add_argument("inputs", type=Path, nargs="+")
    options = parser.parse_args()
    now = describe(options.inputs)
    if options.write:
        options.baseline.write_text("".join(f"{fact}\n" for fact in sorted(now)))
    before = set(options.baseline.read_text().splitlines())
    found = breaks(before, now)
    for line in found:
        print(line)
    print(f"{options.baseline.stem}: {len(before)} lines compared, {len(found)} incompatible")
    return 1 if found else 0
