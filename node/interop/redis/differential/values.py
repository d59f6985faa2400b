"""Random commands on keys, strings, hashes, lists, sets and sorted sets, for a few keys, so that they affect each other."""

import random
from collections.abc import Callable
from functools import partial

from grammar import expand

EXPIRY = "EX <seconds>|PX <ms>|EXAT <at>|PXAT <at_ms>"
SCAN = "0 [MATCH <pattern>] COUNT 1000"
LIMIT = "[LIMIT <index> <index>]"
FIELD_EXPIRY = "(HEXPIRE <hash> <seconds>|HPEXPIRE <hash> <ms>|HEXPIREAT <hash> <at>|HPEXPIREAT <hash> <at_ms>)"
CONDITION = "(IFEQ|IFNE) <value>|(IFDEQ|IFDNE) <digest>"
BITS = "<bit_type> <bit_offset>"
COMBINE = "[WEIGHTS <weights>] [AGGREGATE (SUM|MIN|MAX)]"

# In the notation of grammar.py. The first pattern of each type adds data, and is chosen more often.
PATTERNS = {
    "key": [
        "(EXPIRE <key> <seconds>|PEXPIRE <key> <ms>|EXPIREAT <key> <at>|PEXPIREAT <key> <at_ms>) [NX|XX|GT|LT] [XX|GT|LT]",
        "(TTL|PTTL|EXPIRETIME|PEXPIRETIME) <key>",
        "(PERSIST|TYPE) <key>",
        "(RENAME|RENAMENX) <key> <key>",
        "COPY <key> <key> [DB <db>] [REPLACE]",
        "MOVE <key> <db>",
        "(EXISTS|TOUCH|DEL|UNLINK) <key>...",
        "(DBSIZE|RANDOMKEY|KEYS <pattern>)",
        f"SCAN {SCAN} [TYPE (string|hash|list|set|zset|stream|ZSET|what)]",
        "(OBJECT (ENCODING|REFCOUNT|IDLETIME|FREQ) <key>|MEMORY USAGE <key> [SAMPLES <count>])",
    ],
    "string": [
        f"SET <string> <value> [NX|XX] [GET] [{EXPIRY}|KEEPTTL]",
        f"SET <string> <value> (NX|XX|GET|{EXPIRY}|KEEPTTL|PERSIST)...",
        "(SETNX|GETSET|APPEND) <string> <value>",
        "(SETEX <string> <seconds>|PSETEX <string> <ms>) <value>",
        "(MSET|MSETNX) (<string> <value>)...",
        "(GET|GETDEL|STRLEN) <string>",
        f"GETEX <string> [{EXPIRY}|PERSIST] [PERSIST|KEEPTTL|EX <seconds>]",
        "MGET <key>...",
        "((INCR|DECR) <string>|(INCRBY|DECRBY) <string> <integer>)",
        "INCRBYFLOAT <string> <increment>",
        "(GETRANGE|SUBSTR) <string> <index> <index>",
        "SETRANGE <string> <count> <value>",
        f"SET <string> <value> ({CONDITION}) [GET] [{EXPIRY}|KEEPTTL] [[NX|XX|{CONDITION}]]",
        f"(DELEX <string> [{CONDITION}]|DIGEST <string>)",
        f"MSETEX (1|2 <string> <value>) <string> <value> [NX|XX] [{EXPIRY}|KEEPTTL]",
        "(SETBIT <string> <bit_offset> (0|1|1|<count>)|GETBIT <string> <bit_offset>)",
        "(BITCOUNT <string> [<index> <index> [BYTE|BIT]]|BITPOS <string> (0|1) [<index> [<index> [BYTE|BIT]]])",
        f"BITFIELD <string> ([OVERFLOW (WRAP|SAT|FAIL)] (GET {BITS}|(SET|INCRBY) {BITS} <integer>))...",
        f"BITFIELD_RO <string> [(GET {BITS}|GET {BITS}|SET {BITS} 1)...]",
    ],
    "hash": [
        "(HSET|HMSET) <hash> (<member> <value>)...",
        "HSETNX <hash> <member> <value>",
        "(HGET|HEXISTS|HSTRLEN) <hash> <member>",
        "(HMGET|HDEL) <hash> <member>...",
        "(HGETALL|HKEYS|HVALS|HLEN) <hash>",
        "HINCRBY <hash> <member> <integer>",
        "HINCRBYFLOAT <hash> <member> <increment>",
        "HRANDFIELD <hash> [<index> [WITHVALUES]]",
        f"HSCAN <hash> {SCAN} [NOVALUES]",
        f"{FIELD_EXPIRY} [NX|XX|GT|LT] FIELDS <members>",
        f"{FIELD_EXPIRY} FIELDS <members> [NX|XX|GT|LT]",
        "(HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME|HPERSIST|HGETDEL) <hash> FIELDS <members>",
        f"HGETEX <hash> [{EXPIRY}|PERSIST] FIELDS <members>",
        f"HSETEX <hash> [FNX|FXX] [{EXPIRY}|KEEPTTL] FIELDS (1|2 <member> <value>) <member> <value>",
    ],
    "list": [
        "(LPUSH|RPUSH) <list> <member>...",
        "(LPUSHX|RPUSHX) <list> <member>...",
        "(LPOP|RPOP) <list> [<count>]",
        "(LLEN <list>|LINDEX <list> <index>)",
        "(LRANGE|LRANGE|LTRIM) <list> <index> <index>",
        "(LSET|LREM) <list> <index> <member>",
        "LINSERT <list> (BEFORE|AFTER) <member> <member>",
        "LPOS <list> <member> [RANK <index>] [COUNT <count>] [MAXLEN <count>]",
        "(RPOPLPUSH <list> <list>|LMOVE <list> <list> (LEFT|RIGHT) (LEFT|RIGHT))",
        "(LMPOP|BLMPOP <timeout>) <lists> (LEFT|RIGHT) [COUNT <count>]",
        "(BLPOP|BRPOP) <list>... <timeout>",
        "(BRPOPLPUSH <list> <list>|BLMOVE <list> <list> (LEFT|RIGHT) (LEFT|RIGHT)) <timeout>",
    ],
    "set": [
        "SADD <set> <member>...",
        "(SREM|SMISMEMBER) <set> <member>...",
        "((SCARD|SMEMBERS) <set>|SISMEMBER <set> <member>)",
        "SMOVE <set> <set> <member>",
        "(SUNION|SINTER|SDIFF) <set>...",
        "(SUNIONSTORE|SINTERSTORE|SDIFFSTORE) <set> <set>...",
        "SINTERCARD <sets> [LIMIT <count>]",
        "(SRANDMEMBER <set> [<index>]|SPOP <set> <count>)",
        f"SSCAN <set> {SCAN}",
    ],
    "zset": [
        "ZADD <zset> (<score> <member>)...",
        "ZADD <zset> [NX|XX] [GT|LT] [CH] (<score> <member>)...",
        "(ZADD <zset> [NX|XX] [GT|LT] [CH] INCR|ZINCRBY <zset>) <score> <member>",
        "(ZREM|ZMSCORE) <zset> <member>...",
        "(ZCARD <zset>|ZSCORE <zset> <member>|(ZRANK|ZREVRANK) <zset> <member> [WITHSCORE])",
        "(ZCOUNT|ZREMRANGEBYSCORE) <zset> <bound> <bound>",
        "ZREMRANGEBYRANK <zset> <index> <index>",
        f"ZRANGE <zset> (<index> <index>|<bound> <bound> BYSCORE {LIMIT}) [REV] [WITHSCORES]",
        f"ZRANGESTORE <zset> <zset> (<index> <index>|<bound> <bound> BYSCORE {LIMIT}) [REV]",
        f"(ZRANGE|ZREVRANGE) <zset> <index> <index> [WITHSCORES] [{LIMIT}]",
        f"(ZRANGEBYSCORE|ZREVRANGEBYSCORE) <zset> <bound> <bound> [WITHSCORES] {LIMIT}",
        "(ZPOPMIN|ZPOPMAX) <zset> [<count>]",
        "(BZPOPMIN|BZPOPMAX) <zset>... <timeout>",
        "(ZMPOP|BZMPOP <timeout>) <zsets> (MIN|MAX) [COUNT <count>]",
        f"(ZUNION|ZINTER) <zsets> {COMBINE} [WITHSCORES]",
        f"(ZUNIONSTORE|ZINTERSTORE) <zset> <zsets> {COMBINE}",
        "(ZDIFF <zsets> [WITHSCORES]|ZDIFFSTORE <zset> <zsets>|ZINTERCARD <zsets> [LIMIT <count>])",
        "ZRANDMEMBER <zset> [<index> [WITHSCORES]]",
        f"ZSCAN <zset> {SCAN}",
    ],
    # Ranges of names are defined only if all scores are equal, so these commands have a key of their own.
    "names": [
        "ZADD names (0 <member>)...",
        "(ZLEXCOUNT|ZREMRANGEBYLEX) names <name_bound> <name_bound>",
        f"(ZRANGEBYLEX|ZREVRANGEBYLEX) names <name_bound> <name_bound> {LIMIT}",
        f"(ZRANGE|ZRANGESTORE <zset>) names <name_bound> <name_bound> BYLEX [REV] {LIMIT} [[WITHSCORES]]",
    ],
}

KEYS = {
    "string": [b"a1", b"a2", b"\xff\x00a"],
    "hash": [b"h1", b"h2"],
    "list": [b"l1", b"l2", b"l\r\n\xfe"],
    "set": [b"e1", b"e2", b"e3"],
    "zset": [b"z1", b"z2", b"z 3"],
}
ALL_KEYS = [key for keys in KEYS.values() for key in keys] + [b"s1", b"s2", b"missing", b""]

I64_MAX, I64_MIN = b"9223372036854775807", b"-9223372036854775808"
EXTREMES = I64_MAX + b" " + I64_MIN + b" 9223372036854775808 x '' 1.0 +1 01"
# For each placeholder, its usual words and its rare words. A tab stands for a space, and `''` for the empty string.
WORDS = {
    "member": (b"a b c d e 1 2 10", b"'' -3 01 \xff\x00 a\tb " + b"long" * 40),
    "value": (b"v hello 0 1 -7 2.5 100", b"'' \xff\x00\r\n \t1 1\t 1e3 inf 007 " + b"long" * 700),
    "integer": (b"1 2 -5 0 1000", EXTREMES + b" -9223372036854775807"),
    # Sums of these are exact in binary, so that the precision of Redis's processor does not matter.
    "increment": (b"1 0.5 -2.25 1e3 0 -1", b"inf -inf nan x '' \t1 +1.5 .5 5. 1e -0 0x10"),
    "score": (b"0 1 2 3 -1 1.5 2.5 0.25", b"inf -inf +inf nan x '' \t1 1e20 1e999 1e-999 -0 Infinity 9007199254740993 0x10"),
    "bound": (b"-inf +inf -inf +inf 0 1 2 (1 (2 2.5 (0 5", b"(-inf (+inf ( '' x nan [1 ((1 1e999 -1e999 \t1 1\t -0 0x2"),
    "name_bound": (b"- + - + [a [b (b (d [e [1 (10", b"[ ( '' a +a -a [\xff"),
    "index": (b"0 0 1 2 3 -1 -1 -2 -4 7 -9", b"100 -100 64 -65 130 1000 " + EXTREMES),
    "count": (b"0 1 1 2 3 5", b"-1 70 200 " + EXTREMES),
    # The digests of `v` and `hello`.
    "digest": (b"f7042be43fb80714 9555e8555c62dcfd", b"F7042BE43FB80714 0 x ''"),
    "bit_type": (b"u1 u8 i8 i5 u16 i32 u63 i64", b"u64 i65 u0 I8 x8 ''"),
    "bit_offset": (b"0 1 7 8 13 100 #0 #1 #3", b"-1 #-1 # x '' 4294967296 30000 " + EXTREMES),
    "db": (b"0 0 1 15", b"16 -1 x 4294967296"),
    "timeout": (b"0.001 0.002", b"-1 x '' inf nan 1e30 -0.1 1e-3"),
    "pattern": (b"* * a* ?1 [a-e]* *\xff*", b"'' [^a] \\a 1*"),
    "at": (b"4000000000 4000000001 5000000000", b"1 0 -1 9223372036854775 9223372036854776 " + EXTREMES),
    "at_ms": (b"4000000000000 4000000000499 4000000000500", b"1 0 -1 " + EXTREMES),
}
# Words that make a command invalid or unusual.
OPTIONS = b"NX XX GT LT CH INCR GET EX PX KEEPTTL COUNT MATCH LIMIT WITHSCORES WITHVALUES REV BYSCORE WEIGHTS AGGREGATE LEFT MIN"
JUNK = OPTIONS.split() + [b"0", b"1", b"-1", b"2", b"x", b"", b"1.5", I64_MAX, I64_MIN]

# Keys with a shorter life could expire during a run, in seconds or milliseconds.
LIFE_MIN = 1_000_000
LIFE_SECOND = {b"EXPIRE", b"PEXPIRE", b"SETEX", b"PSETEX", b"HEXPIRE", b"HPEXPIRE"}
TIMEOUT_FIRST = {b"BLMPOP", b"BZMPOP"}
TIMEOUT_LAST = {b"BLPOP", b"BRPOP", b"BRPOPLPUSH", b"BLMOVE", b"BZPOPMIN", b"BZPOPMAX"}


class ValueCommands:
    """Generates commands from PATTERNS. Each instance prefers some types, so that their values have time to grow."""

    def __init__(self, chance: random.Random) -> None:
        self.chance = chance
        self.kinds = chance.sample(list(PATTERNS), chance.randint(1, 3))
        # The number of keys in the last counted list of keys.
        self.counted = 1
        self.placeholders: dict[str, Callable[[], list[bytes]]] = {
            "seconds": self.life,
            "ms": self.life,
            "members": self.counted_members,
            "key": lambda: self.key(self.chance.choice(self.kinds)),
            "weights": lambda: [self.chance.choice((b"1", b"2", b"0", b"-1", b"0.5", b"inf")) for _ in range(self.counted)],
        }
        for name in WORDS:
            self.placeholders[name] = partial(self.word, name)
        for kind in KEYS:
            self.placeholders[kind] = partial(self.key, kind)
            self.placeholders[kind + "s"] = partial(self.counted_keys, kind)

    def expand(self, pattern: str) -> list[bytes]:
        return expand(pattern, self.chance, self.placeholders)

    def command(self) -> list[bytes]:
        patterns = PATTERNS[self.chance.choice(self.kinds if self.chance.random() < 0.85 else ["key", *PATTERNS])]
        return self.expand(patterns[0] if self.chance.random() < 0.2 else self.chance.choice(patterns))

    def beginning(self) -> list[list[bytes]]:
        """Commands that create values of the preferred types."""
        return [self.expand(PATTERNS[kind][0]) for kind in self.kinds for _ in range(4)]

    def fill(self) -> list[bytes]:
        """A command that adds enough items for several pages, or for an index."""
        kind = self.chance.choice([kind for kind in self.kinds if kind in KEYS and kind != "string"] or ["list"])
        first = self.chance.randrange(100)
        members = [b"%d" % number for number in range(first, first + self.chance.choice((65, 127, 129, 260)))]
        self.chance.shuffle(members)
        if kind in ("hash", "zset"):
            members = [word for member in members for word in (b"%d" % (int(member) % 7), member)[:: 1 if kind == "zset" else -1]]
        return [{"hash": b"HSET", "list": b"RPUSH", "set": b"SADD", "zset": b"ZADD"}[kind], *self.key(kind), *members]

    def contents(self) -> list[list[bytes]]:
        """Commands that read the values of the preferred types completely."""
        reads = {"string": "GET", "hash": "HGETALL", "list": "LRANGE 0 -1", "set": "SMEMBERS", "zset": "ZRANGE 0 -1 WITHSCORES"}
        commands = [[b"KEYS", b"*"]]
        for kind in self.kinds:
            for key in KEYS.get(kind, []):
                name, *rest = reads[kind].encode().split()
                commands += [[name, key, *rest], [b"PTTL", key]]
        return commands

    def word(self, name: str) -> list[bytes]:
        usual, rare = WORDS[name]
        word = self.chance.choice((usual if self.chance.random() < 0.9 else rare).split(b" "))
        return [b"" if word == b"''" else word.replace(b"\t", b" ")]

    def key(self, kind: str) -> list[bytes]:
        return [self.chance.choice(KEYS.get(kind, ALL_KEYS) if self.chance.random() < 0.9 else ALL_KEYS)]

    def counted_keys(self, kind: str) -> list[bytes]:
        self.counted = self.chance.randint(1, 3)
        kinds = ("zset", "zset", "set") if kind == "zset" else (kind,)
        return [b"%d" % self.counted, *(self.key(self.chance.choice(kinds))[0] for _ in range(self.counted))]

    def counted_members(self) -> list[bytes]:
        count = self.chance.randint(1, 3)
        return [b"%d" % count, *(self.word("member")[0] for _ in range(count))]

    def life(self) -> list[bytes]:
        """A relative expiry. Two of them are almost never close, so that GT and LT do not depend on the speed of the run."""
        if self.chance.random() < 0.9:
            return [b"%d" % (self.chance.randrange(100, 100_000) * 10_000)]
        return [self.chance.choice((b"0", b"-1", b"x", I64_MAX, I64_MIN, b"9223372036854775", b"-9223372036854776"))]


def is_between(word: bytes, low: float, high: float) -> bool:
    """Returns true if the word is a number, and low <= number < high."""
    try:
        return low <= float(word) < high
    except ValueError:
        return False


def bounded(arguments: list[bytes]) -> list[bytes]:
    """Changes a command so that it waits briefly, scans everything at once, and has no effect that depends on time or chance."""
    safe = list(arguments)
    name = safe[0].upper()
    for at, word in enumerate(safe[1:], 1):
        before = safe[at - 1].upper()
        is_life = before in (b"EX", b"PX") or (at == 2 and name in LIFE_SECOND)
        if is_life and word.isdigit() and is_between(word, 1, LIFE_MIN):
            safe[at] = b"%d" % (LIFE_MIN + int(word))
        is_timeout = (at == 1 and name in TIMEOUT_FIRST) or (at == len(safe) - 1 and name in TIMEOUT_LAST)
        if is_timeout and (is_between(word, 0.01, 9e15) or is_between(word, -0.001, 0.001)):
            safe[at] = b"0.001"
    if name in (b"SCAN", b"HSCAN", b"SSCAN", b"ZSCAN"):
        cursor = 1 if name == b"SCAN" else 2
        if cursor < len(safe) and (safe[cursor] == b"" or safe[cursor].lstrip(b"-").isdigit()):
            safe[cursor] = b"0"
        for at in range(cursor + 1, len(safe)):
            if safe[at - 1].upper() == b"COUNT" and safe[at].isdigit() and int(safe[at]) > 0:
                safe[at] = b"10000"
        if cursor < len(safe):
            safe[cursor + 1 : cursor + 1] = [b"COUNT", b"10000"]
    # For a value near the least number, Redis's own subtraction overflows, and it saturates at the maximum.
    if name == b"BITFIELD" and b"SAT" in (word.upper() for word in safe):
        safe = [b"%d" % -(2**62) if word.startswith(b"-922337203") else word for word in safe]
    # Redis sends two replies if the digest is invalid.
    if name == b"SET" and {b"IFDEQ", b"IFDNE"} & {word.upper() for word in safe}:
        words = [b"", *(word.upper() for word in safe)]
        pairs = zip(words, safe, strict=False)
        safe = [word.ljust(16, b"0")[:16] if before in (b"IFDEQ", b"IFDNE") else word for before, word in pairs]
    # Redis truncates this index to 32 bits in a small list.
    if name == b"LSET":
        safe = [b"2147483647" if word in (I64_MAX, I64_MIN) else word for word in safe]
    # scripts.py pops single members and puts them back.
    if name == b"SPOP" and (len(safe) == 2 or (len(safe) == 3 and safe[2].isdigit() and is_between(safe[2], 1, 10_000))):
        safe[2:] = [b"10000"]
    return safe
