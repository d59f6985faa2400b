"""Random sequences of writes, with a subscriber to their keyspace notifications."""

import random

from steps import Command, Listen, Pipeline, Step
from value_sequence import ValueSequence

# Without the class m, which Millstream does not offer.
CLASSES = [b"KEA", b"EA", b"EAnoc", b"KAn", b"Eg", b"E$l", b"Kshz", b"Et", b"A"]


def sequence(chance: random.Random, version: tuple[int, ...], commands: int) -> list[Step]:
    made = ValueSequence(chance, version, is_one_node=False)
    steps: list[Step] = [
        Pipeline([Command([b"CONFIG", b"SET", b"notify-keyspace-events", chance.choice(CLASSES)])]),
        Listen([Command([b"PSUBSCRIBE", b"__key*__:*"])], 1),
    ]
    batches = [made.values.beginning()]
    for _ in range(commands // 2):
        batches.append(made.commands(1, 3) if chance.random() < 0.9 else [[b"MULTI"], *made.commands(1, 3), [b"EXEC"]])
    for batch in batches:
        steps += [made.pipeline(batch), Listen([], 1)]
    return steps
