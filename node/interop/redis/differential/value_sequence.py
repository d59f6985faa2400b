"""Random sequences of commands on values, with scripts, transactions, blocked clients, expiries and several databases."""

import random

import values
from scripts import ScriptCommands
from steps import OVERLAP_MS, Command, Overlap, Pipeline, Step, cuts
from streams import StreamCommands
from words import bounded

# Blocking commands and the commands that may serve them.
LIST_POPS = "((BLPOP|BRPOP) [l2] w <wait>|BLMPOP <wait> 2 l2 w LEFT [COUNT 2]|(BRPOPLPUSH w l1|BLMOVE w l1 LEFT RIGHT) <wait>)"
SORTED_POPS = "((BZPOPMIN|BZPOPMAX) [z2] w <wait>|BZMPOP <wait> 1 w (MIN|MAX) [COUNT 2])"
LIST_FILLS = "(RPUSH w <member>...|RPUSH w a b|LMOVE l1 w LEFT LEFT|RENAME l1 w|COPY l1 w|CLIENT UNBLOCK <client> [ERROR])"
SORTED_FILLS = "(ZADD w (<score> <member>)...|ZINCRBY w 1 a|ZUNIONSTORE w 1 z1|ZRANGESTORE w z1 0 -1|RENAME z1 w)"
# Commands that the limit on memory refuses, and others.
AT_THE_LIMIT = "((SET|LPUSH|SADD|HDEL|SREM|ZREM) <key> a|(INCR|GET|LPOP|DEL|PERSIST) <key>|ZADD <zset> 1 a|COPY <key> w)"


class ValueSequence:
    """Generates one sequence from one random generator."""

    def __init__(self, chance: random.Random, level: tuple[int, ...], is_one_node: bool) -> None:
        self.chance = chance
        self.values = values.ValueCommands(chance)
        self.scripts = ScriptCommands(self.values)
        self.streams = StreamCommands(chance, level)
        self.script_share = chance.choice((0, 0.05, 0.4))
        self.stream_share = 0.2 if "key" in self.values.kinds else 0.01
        # Each node numbers its own clients.
        client = b"{client:1}" if is_one_node else b"{client:2}"
        self.values.placeholders |= {"wait": lambda: [b"%g" % (OVERLAP_MS / 1000)], "client": lambda: [client]}

    def make(self, commands: int) -> list[Step]:
        first = [[b"HELLO", self.chance.choice((b"2", b"3"))], [b"SELECT", self.chance.choice((b"0", b"0", b"1", b"15"))]]
        steps: list[Step] = [self.pipeline(first, connection) for connection in range(3)]
        steps.append(self.pipeline([[b"SCRIPT", b"FLUSH"], [b"FUNCTION", b"FLUSH"], *self.values.beginning()]))
        if self.chance.random() < 0.3:
            steps.append(self.pipeline([self.values.fill(), self.values.fill()]))
        while commands > 0:
            made = self.steps()
            commands -= sum(len(step.commands) for step in made)
            steps += made
        return [*steps, self.pipeline(self.values.contents())]

    def steps(self) -> list[Pipeline | Overlap]:
        roll = self.chance.random()
        if roll < 0.06:
            return [self.pipeline([[b"MULTI"], *self.commands(0, 6), [b"EXEC"]])]
        if roll < 0.16:
            watch = self.values.expand("WATCH <key>...")
            # For the rule `watch` of stated.py: many commands can delete a key.
            exists = [[b"EXISTS", key] for key in watch[1:]]
            return [
                self.pipeline([watch, *exists]),
                self.pipeline(self.commands(1, 2), self.chance.choice((0, 1))),
                self.pipeline([*exists, [b"MULTI"], *self.commands(0, 2), [b"EXEC"]]),
            ]
        if roll < 0.18:
            return [self.pipeline([[b"DEL", b"w"]]), self.overlap()]
        if roll < 0.20:
            # The pop lets the time pass. EXISTS makes Redis delete the key, which DBSIZE would count otherwise.
            key = self.values.expand("<key>")[0]
            return [self.pipeline([[b"PEXPIRE", key, b"3"], [b"BLPOP", b"never", b"0.01"], [b"EXISTS", key]])]
        if roll < 0.22:
            return [self.pipeline([[b"SADD", b"single", b"a"], [b"SPOP", b"single"], [b"SPOP", b"single"]])]
        if roll < 0.23:
            return [self.out_of_memory()]
        return [self.pipeline(self.commands(1, 1) if roll < 0.6 else self.commands(2, 8))]

    def pipeline(self, commands: list[list[bytes]], connection: int = 0) -> Pipeline:
        return Pipeline([Command(arguments) for arguments in commands], connection, cuts(self.chance))

    def commands(self, least: int, most: int) -> list[list[bytes]]:
        return [self.command() for _ in range(self.chance.randint(least, most))]

    def command(self) -> list[bytes]:
        if self.chance.random() < self.script_share:
            return self.scripts.command()
        if self.chance.random() < self.stream_share:
            return bounded(self.streams.command())
        if self.chance.random() < 0.015:
            return self.values.expand("(SELECT <db>|SELECT <db>|SELECT <db>|FLUSHDB [ASYNC])")
        arguments = self.values.command()
        if self.chance.random() < 0.08:
            self.spoil(arguments)
        if self.chance.random() < 0.1:
            arguments = [word.lower() if word.isupper() else word for word in arguments]
        arguments = values.bounded(arguments)
        roll = self.chance.random()
        if roll < 0.02:
            return [b"COMMAND", b"GETKEYS", *arguments]
        return self.scripts.wrapped(arguments) if roll < 0.12 else arguments

    def spoil(self, arguments: list[bytes]) -> None:
        """Removes, inserts or replaces one argument. The keys of ranges of names stay, see values.PATTERNS."""
        first = arguments.index(b"names") + 1 if b"names" in arguments else 1
        if arguments[:2] != [b"ZADD", b"names"]:
            at = self.chance.randint(first, len(arguments))
            removed, added = self.chance.choice(((1, 0), (0, 1), (1, 1), (len(arguments), 0)))
            arguments[at : at + removed] = self.chance.choices(values.JUNK, k=added)

    def out_of_memory(self) -> Pipeline:
        """Valid commands on values while the limit on memory is exceeded: alone, in a script and in a transaction."""
        first, second, third = (self.values.expand(AT_THE_LIMIT) for _ in range(3))
        commands = [first, self.scripts.wrapped(second), [b"MULTI"], [b"DEL", b"a1"], third, [b"EXEC"]]
        # Only Redis has stored the script.
        commands.append([b"SCRIPT", b"FLUSH"])
        return self.pipeline([[b"CONFIG", b"SET", b"maxmemory", b"1"], *commands, [b"CONFIG", b"SET", b"maxmemory", b"0"]])

    def overlap(self) -> Overlap:
        """Blocked pops of the key `w`, and commands that serve them."""
        pops, fills, enough = self.chance.choice(
            ((LIST_POPS, LIST_FILLS, "RPUSH w a b c d"), (SORTED_POPS, SORTED_FILLS, "ZADD w 1 a 2 b 3 c 4 d"))
        )
        expand = self.values.expand
        fill = expand(fills)
        inner = self.chance.choice(
            [
                [fill],
                [fill],
                [fill if fill[0] == b"CLIENT" else self.scripts.wrapped(fill)],
                [[b"MULTI"], expand(enough), expand("(DEL w|TYPE w)"), [b"EXEC"]],
                [expand("SET w v"), expand("DEL w")],
            ]
        )
        blocked = [Command(expand(pops)) for _ in range(self.chance.randint(1, 2))]
        commands = [Command(arguments) for arguments in [*inner, expand(enough)]]
        return Overlap(blocked, commands, hangs_up=self.chance.random() < 0.1)
