"""Random sequences with two subscribers and a publisher."""

import random

from grammar import expand
from resp import Reply
from steps import Command, Listen, Pipeline, Step

CHANNELS = [b"news", b"n1", b"n2", b"other", b"\xff\x00\r\n"]
PATTERNS = [b"*", b"n*", b"n?", b"n[12]", b"news", b"\xff*", b"none"]

SUBSCRIBER = [
    "(SUBSCRIBE|SSUBSCRIBE) <channel>...",
    "(SUBSCRIBE <channel>...|PSUBSCRIBE <pattern>...)",
    "((UNSUBSCRIBE|SUNSUBSCRIBE) [<channel>...]|PUNSUBSCRIBE [<pattern>...])",
    "(PING [text]|GET key|SUBSCRIBE|WHAT|RESET|HELLO 4|PUBSUB NUMPAT|(PUBLISH|SPUBLISH) <channel> <message>)",
]
PUBLISH = "(PUBLISH|PUBLISH|SPUBLISH) <channel> <message>"
INSPECT = "PUBSUB ((CHANNELS|SHARDCHANNELS) [<pattern> [[x]]]|(NUMSUB|SHARDNUMSUB) [<channel>...]|NUMPAT [[x]]|what)"
SCRIPT = b"return {redis.call(unpack(ARGV)), redis.call('incr', 'key'), redis.call(unpack(ARGV))}"


def sequence(chance: random.Random, commands: int) -> list[Step]:
    placeholders = {
        "channel": lambda: [chance.choice(CHANNELS)],
        "pattern": lambda: [chance.choice(PATTERNS)],
        "message": lambda: [chance.choice((b"", b"\x00\xff", b"%d" % chance.randrange(1000), b"long" * 5000))],
    }

    def command(pattern: str) -> Command:
        return Command(expand(pattern, chance, placeholders))

    steps: list[Step] = [Pipeline([command("HELLO (2|3)")], connection) for connection in range(3)]
    for _ in range(commands // 3):
        if chance.random() < 0.55:
            subscriber = chance.choice((1, 2))
            steps += [Listen([command(chance.choice(SUBSCRIBER))], subscriber), Listen([], 3 - subscriber)]
            continue
        publications = [
            [command(INSPECT)],
            [command(PUBLISH), command(PUBLISH)],
            [command("MULTI"), command(PUBLISH), command("INCR key"), command(PUBLISH), command("(EXEC|EXEC|DISCARD)")],
            [Command([chance.choice((b"EVAL", b"EVAL_RO")), SCRIPT, b"0", *command(PUBLISH).arguments])],
        ]
        steps += [Pipeline(chance.choice(publications)), Listen([], 1), Listen([], 2)]
    return steps


def in_order(commands: list[Command], replies: list[Reply]) -> bytes:
    """Joins what a subscriber has received, without the order that Redis leaves unspecified.

    That is the order of the patterns that match one message, and of the channels that a command without arguments leaves.
    """
    if commands and len(commands[0].arguments) == 1 and all(len(reply.items or []) == 3 for reply in replies):
        kinds, names, counts = ([(reply.items or [])[at].raw for reply in replies] for at in range(3))
        return b"".join([*(reply.kind for reply in replies), *kinds, *sorted(names), *counts])

    def pattern(reply: Reply) -> bytes:
        items = reply.items or []
        return items[1].raw if len(items) == 4 else b""

    return b"".join(reply.raw for reply in sorted(replies, key=pattern))
