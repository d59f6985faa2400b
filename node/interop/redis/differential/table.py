"""Compares the command tables of two servers, and checks that the sequences contain every command on values."""

import random
from collections.abc import Iterable
from dataclasses import dataclass

import values
from resp import Connection, Reply

# Groups of COMMAND DOCS.
GROUPS = {b"generic", b"string", b"hash", b"list", b"set", b"sorted-set", b"scripting", b"pubsub", b"bitmap"}
CATEGORIES = [b"keyspace", b"string", b"hash", b"list", b"set", b"sortedset", b"scripting", b"pubsub", b"blocking", b"read"]
CATEGORIES += [b"bitmap"]
# The commands of Redis 7.2 in these groups that Millstream does not offer.
ABSENT = {b"dump", b"restore", b"migrate", b"sort", b"sort_ro", b"lcs", b"bitop", b"script|debug"}
# Their replies describe the server, so they are not compared.
NOT_GENERATED = {b"wait", b"waitaof", b"object|help", b"script|help", b"function|help", b"pubsub|help"}
# Users that may read some keys of values.KEYS and write others.
USERS = {b"differential-r": [b"%R~*"], b"differential-w": [b"%W~*"], b"differential-rw": [b"%R~*1", b"%W~*2", b"~*3"]}


@dataclass
class Row:
    """A command or a subcommand."""

    group: bytes
    since: tuple[int, ...]


def fields(reply: Reply) -> dict[bytes, Reply]:
    items = reply.items or []
    return {name.text: value for name, value in zip(items[::2], items[1::2], strict=True)}


def rows(docs: Reply) -> dict[bytes, Row]:
    """The rows in a reply of COMMAND DOCS, by their names."""
    found = {}
    for name, reply in fields(docs).items():
        doc = fields(reply)
        since = tuple(int(part) for part in doc[b"since"].text.split(b".")) if b"since" in doc else ()
        found[name] = Row(doc[b"group"].text, since)
        if b"subcommands" in doc:
            found |= rows(doc[b"subcommands"])
    return found


def description(server: Connection, name: bytes) -> list[bytes]:
    """The arity, flags, key positions and ACL categories of a command."""
    (info,) = server.ask(b"COMMAND", b"INFO", name).items or []
    return [item.raw for item in (info.items or [])[1:7]]


def permission_problems(redis: Connection, other: Connection) -> list[str]:
    """Compares which commands the USERS may execute."""
    commands = values.ValueCommands(random.Random(0))
    samples = [commands.expand(pattern) for patterns in values.PATTERNS.values() for pattern in patterns for _ in range(6)]
    # In Redis, the pattern * does not match the empty key.
    samples = [sample for sample in samples if b"" not in sample]
    # See docs/operations/security.md.
    samples = [sample for sample in samples if sample[0].upper() != b"BITFIELD" or {b"SET", b"INCRBY"} & set(sample)]
    problems = []
    for user, rules in USERS.items():
        for server in (redis, other):
            server.ask(b"ACL", b"SETUSER", user, b"+@all", *rules)
        for sample in samples:
            expected, got = (server.ask(b"ACL", b"DRYRUN", user, *sample).raw for server in (redis, other))
            if (expected == b"+OK\r\n") != (got == b"+OK\r\n"):
                problems.append(f"ACL DRYRUN with {rules} of {sample}: {expected!r} | {got!r}")
        for server in (redis, other):
            server.ask(b"ACL", b"DELUSER", user)
    return problems


def problems(redis: Connection, other: Connection, generated: Iterable[list[bytes]]) -> list[str]:
    """Returns one line for each difference of the tables, and for each command that is not among `generated`."""
    expected, got = (rows(server.ask(b"COMMAND", b"DOCS")) for server in (redis, other))
    required = {name for name, row in expected.items() if row.group in GROUPS and row.since < (7, 3)} - ABSENT
    found = [f"{name.decode()} is missing" for name in sorted(required - set(got))]
    names = {b"|".join(command[:words]).lower() for command in generated for words in (1, 2)}
    # A Redis as the other server has further commands.
    offered = required if set(expected) == set(got) else {name for name, row in got.items() if row.group in GROUPS}
    for name in sorted(offered & set(got)):
        if name not in names | NOT_GENERATED:
            found.append(f"{name.decode()} is never generated")
        if (left := description(redis, name)) != (right := description(other, name)):
            found.append(f"COMMAND INFO {name.decode()}: {left} | {right}")
    for category in CATEGORIES:
        members = [{item.text for item in server.ask(b"ACL", b"CAT", category).items or []} for server in (redis, other)]
        if different := (members[0] ^ members[1]) & set(expected) & set(got):
            found.append(f"ACL CAT {category.decode()} differs in {sorted(different)}")
    return found + permission_problems(redis, other)
