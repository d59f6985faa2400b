"""The differences from Redis that node/tests/docs/conformance.md and docs/reference/redis.md document, with one narrow rule for each.

A rule is applied to the first position where two replies differ. It either removes what it explains from both replies,
and the comparison continues with the rest; or it decides that the two servers hold different data from now on, and the
sequence ends. No rule accepts a whole reply. Each rule names the table row that documents it, and a run fails at the
start if that row does not exist.

Most rules are about changes after Redis 7.0. Such a rule applies only if the Redis in the comparison is older than
`since`.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field

from compare import Difference, Leaf, Node, View
from scripts import unwrapped

EXPLAINED = "explained"
APART = "apart"

Version = tuple[int, ...]
# Key, group and consumer.
Consumers = set[tuple[bytes, bytes, bytes]]


@dataclass
class Past:
    """The effects of the previous commands of a sequence, as far as rules need them."""

    # Named by commands that create the consumer since 7.2, even if it receives nothing.
    consumers: Consumers = field(default_factory=set)
    # Streams that lost entries or whose counters were set.
    counted_anew: set[bytes] = field(default_factory=set)
    # Watched keys with the names of the commands that changed them since.
    watched: dict[bytes, set[bytes]] = field(default_factory=dict)
    # For each watched key, the commands on it before MULTI: the reply of Redis for an EXISTS, and otherwise the name.
    history: dict[bytes, list[bytes]] = field(default_factory=dict)
    # A write of BITFIELD to a watched key has failed. It still creates or extends the string, but Redis tells no watcher.
    has_overflowed: bool = False

    def note(self, command: list[bytes]) -> None:
        name = command[0].upper() if command else b""
        words = [word.upper() for word in command]
        if name in (b"XCLAIM", b"XAUTOCLAIM") and len(command) > 3:
            self.consumers.add((command[1], command[2], command[3]))
        elif name == b"XREADGROUP" and b"GROUP" in words and b"STREAMS" in words:
            at, keys = words.index(b"GROUP"), words.index(b"STREAMS") + 1
            for key in command[keys:]:
                self.consumers.add((key, *command[at + 1 : at + 3]))
        if name == b"XGROUP" and b"ENTRIESREAD" in words and len(command) > 2:
            self.counted_anew.add(command[2])
        for key, happened in self.watched.items():
            if key in command or name in (b"FLUSHALL", b"FLUSHDB"):
                happened.add(name)
        if name == b"WATCH":
            for key in command[1:]:
                self.watched.setdefault(key, set())

    def note_done(self, command: list[bytes], reply: bytes) -> None:
        """Updates the state after the replies have been compared. `reply` is that of Redis."""
        words = [word.upper() for word in command]
        if len(command) > 1 and words[0] == b"BITFIELD" and command[1] in self.watched:
            self.has_overflowed |= b"\n$-1\r\n" in reply or b"\n_\r\n" in reply
        if command and words[0] != b"WATCH" and reply != b"+QUEUED\r\n":
            for key in self.watched:
                if key in command or words[0] in (b"FLUSHALL", b"FLUSHDB"):
                    self.history.setdefault(key, []).append(reply if command == [b"EXISTS", key] else words[0])
        if len(command) > 1 and (
            words[0] in (b"XDEL", b"XDELEX", b"XACKDEL", b"XTRIM", b"XSETID")
            or (words[0] == b"XADD" and (b"MAXLEN" in words or b"MINID" in words))
        ):
            self.counted_anew.add(command[1])
        if command and command[0].upper() in (b"EXEC", b"DISCARD", b"UNWATCH", b"RESET"):
            self.watched.clear()
            self.history.clear()
            self.has_overflowed = False

    def may_be_missing_again(self, key: bytes) -> bool:
        """Whether a watched key may have been created and deleted again, for example by ZADD and ZPOPMIN."""
        history = self.history.get(key, [])
        if len(history) < 2 or not (history[0].startswith(b":") and history[-1].startswith(b":")):
            return bool(DELETIONS.intersection(history))
        names = [name for name in history if not name.startswith(b":")]
        has_two_steps = len(names) > 1 or b"EVAL" in names or b"EVALSHA" in names
        return history[0] == history[-1] == b":0\r\n" and has_two_steps


@dataclass
class Asked:
    """A command, both replies, their first difference, and the previous commands."""

    command: list[bytes]
    expected: View
    got: View
    difference: Difference
    past: Past
    # The commands of its transaction, if there is one.
    transaction: list[list[bytes]] | None = None

    def is_named(self, *names: bytes) -> bool:
        return [word.upper() for word in self.command[: len(names)]] == list(names)

    def said(self, expected: bytes, got: bytes) -> bool:
        return self.difference.expected == expected and self.difference.got == got

    def settled(self) -> str | None:
        return EXPLAINED if self.difference.settle() else None


@dataclass
class Rule:
    """A documented difference from versions of Redis before `since`."""

    name: str
    row: str
    since: Version
    apply: Callable[[Asked], str | None]


def nodes(view: View) -> list[Node]:
    """A view and all aggregates in it."""
    if isinstance(view, Leaf):
        return []
    return [view] + [found for item in view.items for found in nodes(item)]


def text_of(node: View, name: bytes) -> bytes | None:
    """The value with this name, if it is a single one."""
    if isinstance(node, Leaf) or node.names is None or name not in node.names:
        return None
    value = node.items[node.names.index(name)]
    return value.reply.text if isinstance(value, Leaf) else None


def number(view: View) -> int | None:
    return int(view.reply.text) if isinstance(view, Leaf) and view.reply.kind == b":" else None


def drop_fields(view: View, after: bytes, fields: dict[bytes, Callable[[int], bool]]) -> bool:
    """Removes these fields from every map that has all of them after the given one, with valid values."""
    dropped = False
    wanted = list(fields)
    for node in nodes(view):
        if node.names is None or after not in node.names:
            continue
        at = node.names.index(after) + 1
        values = [number(item) for item in node.items[at : at + len(wanted)]]
        if node.names[at : at + len(wanted)] != wanted:
            continue
        if all(value is not None and fields[name](value) for name, value in zip(wanted, values)):
            del node.names[at : at + len(wanted)]
            del node.items[at : at + len(wanted)]
            dropped = True
    return dropped


def idempotency_fields(asked: Asked) -> str | None:
    fields: dict[bytes, Callable[[int], bool]] = {
        b"idmp-duration": lambda value: value == 100,
        b"idmp-maxsize": lambda value: value == 10000,
    }
    for name in (b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates"):
        fields[name] = lambda value: value == 0
    if asked.is_named(b"XINFO", b"STREAM") and drop_fields(asked.got, b"recorded-first-entry-id", fields):
        return EXPLAINED
    return None


def released_count(asked: Asked) -> str | None:
    fields: dict[bytes, Callable[[int], bool]] = {b"nacked-count": lambda value: value == 0}
    if asked.is_named(b"XINFO", b"STREAM") and drop_fields(asked.got, b"pel-count", fields):
        return EXPLAINED
    return None


def active_time(asked: Asked) -> str | None:
    after, name = (b"seen-time", b"active-time") if asked.is_named(b"XINFO", b"STREAM") else (b"idle", b"inactive")
    fields: dict[bytes, Callable[[int], bool]] = {name: lambda value: value >= -1}
    if asked.is_named(b"XINFO") and drop_fields(asked.got, after, fields):
        return EXPLAINED
    return None


def unbalanced(asked: Asked) -> str | None:
    text = b"-ERR Unbalanced %s list of streams: for each stream key an ID%s must be specified.\r\n"
    now = {
        b"XREAD": text % (b"'xread'", b", '+', or '$'"),
        b"XREADGROUP": text % (b"'xreadgroup'", b" or '>'"),
    }
    name = asked.command[0].upper()
    return asked.settled() if name in now and asked.said(text % (b"XREAD", b" or '$'"), now[name]) else None


def last_entry(asked: Asked) -> str | None:
    """7.0 does not accept `+` as an id, so nothing was read or changed."""
    invalid = b"-ERR Invalid stream ID specified as stream command argument\r\n"
    if asked.is_named(b"XREAD") and b"+" in asked.command and asked.difference.expected == invalid:
        # The other reply has more than one value here, so the sequence ends.
        return asked.settled() or APART
    meaningless = b"-ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history"
    if asked.is_named(b"XREADGROUP") and asked.difference.got.startswith(meaningless):
        return asked.settled() if asked.difference.expected == invalid else None
    return None


def consumers_made(asked: Asked) -> str | None:
    """Consumers without pending entries. 7.0 creates a consumer only when it receives an entry."""
    past = asked.past.consumers
    path = asked.difference.path
    if asked.is_named(b"XGROUP", b"CREATECONSUMER") and asked.said(b":1\r\n", b":0\r\n"):
        return asked.settled() if tuple(asked.command[2:5]) in past else None
    if asked.is_named(b"XINFO", b"GROUPS") and path.endswith("/consumers") and isinstance(asked.got, Node):
        group = text_of(asked.got.items[int(path.split("/")[1])], b"name")
        possible = sum(1 for key, name, _ in past if key == asked.command[2] and name == group)
        more = int(asked.difference.got[1:-2]) - int(asked.difference.expected[1:-2])
        return asked.settled() if 0 < more <= possible else None
    if asked.is_named(b"XINFO", b"CONSUMERS") and isinstance(asked.expected, Node) and isinstance(asked.got, Node):
        return drop_consumers(asked.expected, asked.got, asked.command[2], asked.command[3], past)
    if asked.is_named(b"XINFO", b"STREAM") and "/consumers" in path:
        group_at = int(path.split("/")[2])
        group, expected, got = None, asked.expected, asked.got
        for step in (b"groups", group_at, b"consumers"):
            if isinstance(step, int):
                group = text_of(got.items[step], b"name")
            expected, got = (
                side.items[step if isinstance(step, int) else side.names.index(step)] for side in (expected, got)
            )
        return drop_consumers(expected, got, asked.command[2], group or b"", past)
    return None


def drop_consumers(expected: Node, got: Node, key: bytes, group: bytes, past: Consumers) -> str | None:
    there = {text_of(consumer, b"name") for consumer in expected.items}
    kept: list[View] = []
    for consumer in got.items:
        name = text_of(consumer, b"name")
        has_nothing = b"0" in (text_of(consumer, b"pel-count"), text_of(consumer, b"pending"))
        if name in there or not has_nothing or (key, group, name) not in past:
            kept.append(consumer)
    dropped = len(kept) < len(got.items)
    got.items[:] = kept
    return EXPLAINED if dropped else None


GROUP_GONE = b"-NOGROUP the consumer group this client was blocked on no longer exists\r\n"


def sequence_exhausted(asked: Asked) -> str | None:
    before = b"-ERR Elements are too large to be stored\r\n"
    now = b"-ERR The ID specified in XADD is equal or smaller than the target stream top item\r\n"
    return asked.settled() if asked.is_named(b"XADD") and asked.said(before, now) else None


def woken_for_nothing(asked: Asked) -> str | None:
    """7.0 wakes a reader when any group of the stream is destroyed, and returns nothing if entries were deleted."""
    words = [word.upper() for word in asked.command]
    if not asked.is_named(b"XREADGROUP") or b"BLOCK" not in words:
        return None
    empty = re.fullmatch(r"(/\d+)+/length", asked.difference.path) and asked.difference.expected.startswith(b"0: ")
    return APART if empty and asked.past.counted_anew & set(asked.command) else None


def woken_by_deletion(asked: Asked) -> str | None:
    gone = b"-NOGROUP No such key '"
    before = (b"-UNBLOCKED the stream key no longer exists\r\n", GROUP_GONE)
    if asked.is_named(b"XREADGROUP") and asked.difference.expected in before:
        return asked.settled() if asked.difference.got.startswith(gone) else None
    return None


def deleted_id_kept(asked: Asked) -> str | None:
    """XSETID below the greatest deleted id. 7.0 only checks the id given in the command."""
    below = b"-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id\r\n"
    if not asked.is_named(b"XSETID") or asked.difference.got != below:
        return None
    if asked.difference.expected == b"+OK\r\n":
        return APART
    # Errors of checks that are made later.
    later = (
        b"-ERR The ID specified in XSETID is smaller than the target stream top item\r\n",
        b"-ERR The entries_added specified in XSETID is smaller than the target stream length\r\n",
    )
    return asked.settled() if asked.difference.expected in later else None


def counters(asked: Asked) -> str | None:
    """entries-read and lag of a group whose stream lost entries or had its counters set. In XINFO STREAM FULL, the lag
    must match the other counters."""
    name = asked.difference.path.rsplit("/", 1)[-1]
    is_info = asked.is_named(b"XINFO", b"GROUPS") or asked.is_named(b"XINFO", b"STREAM")
    if not is_info or name not in ("lag", "entries-read") or asked.command[2] not in asked.past.counted_anew:
        return None
    if not re.fullmatch(rb":\d+\r\n|\$-1\r\n|_\r\n", asked.difference.got):
        return None
    if name == "lag" and asked.is_named(b"XINFO", b"STREAM"):
        group = asked.got.items[asked.got.names.index(b"groups")].items[int(asked.difference.path.split("/")[2])]
        if not lag_follows(asked.got, group):
            return None
    return asked.settled()


def blocks(asked: Asked) -> str | None:
    """Number of entries removed by `~` from a stream that lost some before: Redis's nodes count deleted entries, blocks
    do not."""
    is_trim = asked.is_named(b"XTRIM") and asked.difference.expected[:1] == asked.difference.got[:1] == b":"
    return APART if is_trim and b"~" in asked.command and asked.command[1] in asked.past.counted_anew else None


def claim_after_history(asked: Asked) -> str | None:
    """CLAIM for a stream that follows one with an id. Redis ignores it there, so other entries may be delivered."""
    words = [word.upper() for word in asked.command]
    if not asked.is_named(b"XREADGROUP") or b"CLAIM" not in words or b"STREAMS" not in words:
        return None
    streams = words[words.index(b"STREAMS") + 1 :]
    ids = streams[len(streams) // 2 :]
    is_after_history = any(id_ != b">" and b">" in ids[at:] for at, id_ in enumerate(ids))
    return APART if is_after_history and isinstance(asked.got, Node) else None


def negative_lag(asked: Asked) -> str | None:
    """After XSETID has lowered entries-added below entries-read."""
    is_lag = asked.is_named(b"XINFO") and asked.difference.path.endswith("/lag")
    is_cut = asked.difference.expected.startswith(b":-") and asked.difference.got == b":0\r\n"
    return asked.settled() if is_lag and is_cut else None


ABOUT_NAMES = {b"KEYS", b"SCAN", b"DBSIZE"}


def names_after(asked: Asked) -> str | None:
    """Queries about keys in a transaction are answered with the state at its end."""
    name = asked.command[0].upper()
    if asked.transaction is None or name not in ABOUT_NAMES:
        return None
    if all(command[0].upper() in ABOUT_NAMES for command in asked.transaction):
        return None
    asked.got = asked.expected
    return EXPLAINED


NAME_REFUSED = re.compile(rb"-(ERR|EXECABORT Transaction discarded because of:) a name of \d+ bytes is longer than 1024\r\n")


def names(asked: Asked) -> str | None:
    """Long names, which every command refuses here."""
    if not NAME_REFUSED.fullmatch(asked.difference.got) or asked.difference.path:
        return None
    if not asked.is_named(b"EXEC") and not any(len(word) > 1024 for word in asked.command[1:]):
        return None
    # The data differ from now on, unless Redis also refuses the command or finds nothing.
    nothing = (b":0\r\n", b"*0\r\n", b"$-1\r\n", b"*-1\r\n", b"_\r\n", b"+none\r\n")
    if asked.difference.expected.startswith(b"-") or asked.difference.expected in nothing:
        return asked.settled()
    return APART


def bytes_in_errors(asked: Asked) -> str | None:
    """An error is UTF-8, so it has U+FFFD for other bytes of a name."""
    expected, got = asked.difference.expected, asked.difference.got
    if not expected.startswith(b"-"):
        return None
    # Redis ends an argument at a zero byte. The rest of it can have spaces, which also replace line breaks.
    texts = (got, re.sub(rb"\0[^' \r]*", b"", got), re.sub(rb"\0[^'\r]*", b"", got))
    return asked.settled() if expected.decode(errors="replace").encode() in texts else None


def option_as_increment(asked: Asked) -> str | None:
    """Redis parses ZINCRBY like ZADD, so it takes such an increment for an option, and then lacks an argument."""
    options = (b"NX", b"XX", b"GT", b"LT", b"CH", b"INCR")
    words = [word.upper() for word in unwrapped(asked.command)]
    if len(words) != 4 or words[0] != b"ZINCRBY" or words[2] not in options:
        return None
    # The error of a script continues with the place of the call.
    in_our_words = asked.difference.expected.replace(b"ERR syntax error", b"ERR value is not a valid float")
    return asked.settled() if in_our_words == asked.difference.got else None


def stars_and_empty_name(asked: Asked) -> str | None:
    """In Redis, `*` matches the empty name, but `**` does not."""
    words = unwrapped(asked.command)
    if words[0].upper() not in (b"KEYS", b"SCAN") or not any(re.fullmatch(rb"\*\*+", word) for word in words[1:]):
        return None
    for node in nodes(asked.got):
        for item in node.items:
            if isinstance(item, Leaf) and item.reply.raw == b"$0\r\n\r\n":
                node.items.remove(item)
                return EXPLAINED
    return None


def missing_field_count(asked: Asked) -> str | None:
    """FIELDS is the last argument. Only Redis names the command in the error."""
    error = b"-ERR wrong number of arguments%s\r\n"
    is_same = any(asked.said(error % b" for '%s' command" % name, error % b"") for name in (b"hgetex", b"hsetex"))
    return asked.settled() if is_same and asked.command[-1].upper() == b"FIELDS" else None


def refused_producer(asked: Asked) -> str | None:
    """Redis counts the producer of an append that it has refused because the stream has no id left."""
    if asked.difference.path != "/pids-tracked" or stream_id(text_of(asked.got, b"last-generated-id")) != (2**64 - 1,) * 2:
        return None
    return asked.settled() if int(asked.difference.got[1:]) < int(asked.difference.expected[1:]) else None


def first_error(asked: Asked) -> str | None:
    """A stream command that has a key of another type and a second fault. Redis may find the other one first."""
    codes = {reply.split(b" ")[0] for reply in (asked.difference.expected, asked.difference.got)}
    is_wrong_type = codes in ({b"-WRONGTYPE", b"-ERR"}, {b"-WRONGTYPE", b"-NOGROUP"})
    return asked.settled() if is_wrong_type and asked.command[0].upper().startswith(b"X") else None


def negative_zero(asked: Asked) -> str | None:
    """Redis keeps the score -0 in large sorted sets. A negative weight reverses the sign."""
    zeros = ({b"$2\r\n-0\r\n", b"$1\r\n0\r\n"}, {b",-0\r\n", b",0\r\n"})
    is_sorted_set = asked.command[0].upper().startswith((b"Z", b"BZ", b"EVAL"))
    return asked.settled() if is_sorted_set and {asked.difference.expected, asked.difference.got} in zeros else None


def exact_sums(asked: Asked) -> str | None:
    """A sum is exact here, while Redis rounds it to 64 binary digits."""
    if not unwrapped(asked.command)[0].upper().endswith(b"INCRBYFLOAT"):
        return None
    expected, got = (NUMBER.fullmatch(reply) for reply in (asked.difference.expected, asked.difference.got))
    return APART if expected and got and len(expected[1]) >= 17 and float(expected[1]) == float(got[1]) else None


NUMBER = re.compile(rb"\$\d+\r\n(-?\d+(\.\d+)?)\r\n")
OF_SETTINGS = {b"XSETID", b"XCFGSET"}
DELETIONS = {b"DEL", b"UNLINK", b"FLUSHALL", b"FLUSHDB"}


def watch(asked: Asked) -> str | None:
    """XSETID and XCFGSET also count as changes of a watched stream. Creating and deleting it in one commit does not."""
    null = (b"*-1\r\n", b"_\r\n")
    if not asked.is_named(b"EXEC") or asked.difference.path:
        return None
    happened = set().union(*asked.past.watched.values())
    is_change = happened & OF_SETTINGS or asked.past.has_overflowed
    if asked.difference.got in null and isinstance(asked.expected, Node) and is_change:
        return APART
    was_deleted = any(map(asked.past.may_be_missing_again, asked.past.watched))
    if asked.difference.expected in null and isinstance(asked.got, Node) and was_deleted:
        return APART
    return None


def stream_id(text: bytes | None) -> tuple[int, int]:
    ms, _, sequence = (text or b"0-0").partition(b"-")
    return int(ms), int(sequence)


def lag_follows(stream: Node, group: Node) -> bool:
    """Whether the lag is what Redis 8 computes from the other counters."""
    length, added = int(text_of(stream, b"length") or 0), int(text_of(stream, b"entries-added") or 0)
    last = stream_id(text_of(stream, b"last-generated-id"))
    deleted = stream_id(text_of(stream, b"max-deleted-entry-id"))
    first = stream_id(text_of(stream, b"recorded-first-entry-id"))
    at = stream_id(text_of(group, b"last-delivered-id"))
    read, lag = (text_of(group, name) for name in (b"entries-read", b"lag"))
    return (lag or None) == as_text(expected_lag(length, added, last, deleted, first, at, read))


def as_text(number_: int | None) -> bytes | None:
    return None if number_ is None else b"%d" % max(number_, 0)


Id = tuple[int, int]


def expected_lag(length: int, added: int, last: Id, deleted: Id, first: Id, at: Id, read: bytes | None) -> int | None:
    if added == 0 or length == 0:
        return 0
    if at < first and deleted < first:
        return length
    if read and not (deleted != (0, 0) and at <= deleted):
        return added - int(read)
    if at != (0, 0) and at < deleted:
        return None
    if at >= last:
        return 0 if at == last else None
    if deleted == (0, 0) or deleted < first:
        return {True: length, False: length - 1}[at < first] if at <= first else None
    return None


# Not in any version of Redis.
NEVER = (1000,)

RULES = [
    Rule("idmp fields of XINFO STREAM", "XINFO STREAM idmp fields", (8, 6), idempotency_fields),
    Rule("nacked-count of XINFO STREAM FULL", "XINFO STREAM FULL nacked-count", (8, 8), released_count),
    Rule("active-time and inactive of XINFO", "XINFO CONSUMERS inactive", (7, 2), active_time),
    Rule("consumers that got nothing", "XINFO CONSUMERS inactive", (7, 2), consumers_made),
    Rule("readers woken by a deletion", "XREADGROUP BLOCK", (7, 2), woken_by_deletion),
    Rule("readers woken for nothing", "XREADGROUP BLOCK", (7, 2), woken_for_nothing),
    Rule("text of XADD ms-* without a number left", "XADD `ms-*`", (8, 2), sequence_exhausted),
    Rule("XREAD +", "XREAD `+`", (7, 4), last_entry),
    Rule("text of unbalanced lists", "XREAD `+`", (7, 4), unbalanced),
    Rule("XSETID below a deleted id", "XSETID", (7, 2), deleted_id_kept),
    Rule("names of streams, groups and consumers", "names of streams, groups and consumers", NEVER, names),
    Rule("bytes of names in errors", "names of streams, groups and consumers", NEVER, bytes_in_errors),
    Rule("WRONGTYPE or another error", "WRONGTYPE", NEVER, first_error),
    Rule("sums with many digits", "INCRBYFLOAT, HINCRBYFLOAT", NEVER, exact_sums),
    Rule("FIELDS without a number", "HGETEX, HSETEX", NEVER, missing_field_count),
    Rule("the producer of a refused append", "XINFO STREAM", NEVER, refused_producer),
    Rule("an option as the increment", "scores", NEVER, option_as_increment),
    Rule("`**` and the empty name", "patterns", NEVER, stars_and_empty_name),
    Rule("the score -0", "scores", NEVER, negative_zero),
    Rule("what ~ removes after deletions", "XADD MAXLEN `~`", NEVER, blocks),
    Rule("CLAIM after a history id", "XREADGROUP CLAIM", NEVER, claim_after_history),
    Rule("negative lag", "XINFO GROUPS entries-read, lag", NEVER, negative_lag),
    Rule("names asked for in a transaction", "MULTI, EXEC", NEVER, names_after),
    Rule("what WATCH notices", "WATCH", NEVER, watch),
    Rule("entries-read and lag after deletions", "XINFO GROUPS entries-read, lag", (8, 3), counters),
]


def rules_for(version: Version) -> list[Rule]:
    """The rules that apply to a comparison with this version of Redis."""
    return [rule for rule in RULES if version < rule.since]


def missing_rows(pages: str) -> list[str]:
    """The documented rows that rules refer to but that do not exist in `pages`."""
    return [rule.row for rule in RULES if f"\n| {rule.row} |" not in pages]
