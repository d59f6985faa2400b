"""Shortens a sequence that causes a difference, by removing commands as long as the difference remains."""

import time
from collections.abc import Callable
from dataclasses import replace

from steps import Broken, Command, Overlap, Pipeline, Step

Shows = Callable[[list[Step]], bool]


def shrink(steps: list[Step], shows: Shows, seconds: float) -> list[Step]:
    """The shortest sequence found within this time. `shows` returns whether a sequence causes the difference."""
    deadline = time.monotonic() + seconds
    apart = separate(steps)
    best = fewer_steps(apart if shows(apart) else steps, shows, deadline)
    best = fewer_steps(unblocked(best, shows, deadline), shows, deadline)
    return fewer_steps(fewer_words(best, shows, deadline), shows, deadline)


def fewer_steps(steps: list[Step], shows: Shows, deadline: float) -> list[Step]:
    """Removes steps that are not needed: first halves, then quarters, down to single steps."""
    best = steps
    size = max(len(best) // 2, 1)
    while True:
        at = 0
        removed = False
        while at < len(best):
            if time.monotonic() >= deadline:
                return best
            shorter = best[:at] + best[at + size :]
            if shorter and shows(shorter):
                best = shorter
                removed = True
            else:
                at += size
        if size == 1 and not removed:
            return best
        size = max(size // 2, 1)


def separate(steps: list[Step]) -> list[Step]:
    """Splits pipelines into single commands."""
    apart: list[Step] = []
    for step in steps:
        if isinstance(step, Pipeline):
            apart += [Pipeline([command], step.connection) for command in step.commands]
        else:
            apart.append(step)
    return apart


def unblocked(steps: list[Step], shows: Shows, deadline: float) -> list[Step]:
    """Removes the commands that run while others block, and the blocking commands, if they are not needed."""
    best = steps
    for step in steps:
        if not isinstance(step, Overlap):
            continue
        kept: Step = step
        for command in step.blocked[:0:-1]:
            if isinstance(kept, Overlap):
                fewer = replace(kept, blocked=[other for other in kept.blocked if other is not command])
                best, kept = swapped(best, kept, fewer, shows, deadline)
        for command in step.commands:
            if isinstance(kept, Overlap):
                fewer = replace(kept, commands=[other for other in kept.commands if other is not command])
                best, kept = swapped(best, kept, fewer, shows, deadline)
        best, kept = swapped(best, kept, Pipeline(step.commands), shows, deadline)
    return separate(best)


def swapped(steps: list[Step], old: Step, new: Step, shows: Shows, deadline: float) -> tuple[list[Step], Step]:
    """Replaces `old` by `new` if the difference remains. Also returns the step that is in the sequence now."""
    changed = [new if step is old else step for step in steps]
    if time.monotonic() < deadline and shows(changed):
        return changed, new
    return steps, old


def fewer_words(steps: list[Step], shows: Shows, deadline: float) -> list[Step]:
    """Removes arguments of single commands that are not needed, two or one at a time, starting with the last."""
    best = steps
    for step in steps:
        if not isinstance(step, Pipeline) or len(step.commands) != 1 or step.commands[0].wire is not None:
            continue
        plain: Step = Pipeline([Command(step.commands[0].arguments)], step.connection)
        best, kept = swapped(best, step, plain, shows, deadline)
        for width in (2, 1):
            at = len(step.commands[0].arguments) - width
            while at > 0 and isinstance(kept, Pipeline):
                words = kept.commands[0].arguments
                fewer = Pipeline([Command(words[:at] + words[at + width :])], step.connection)
                before = kept
                if at + width <= len(words):
                    best, kept = swapped(best, kept, fewer, shows, deadline)
                at -= width if kept is not before else 1
    return best
