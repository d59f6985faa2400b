"""Tests what each rule of stated.py accepts and what it does not. Run by run.sh --self-test."""

import unittest

from compare import Difference, Pairs, find_difference, view
from resp import Reply
from stated import APART, RULES, Asked, Past


def reply(text: bytes) -> Reply:
    """Parses a complete reply."""
    made, rest = parsed(text)
    assert rest == b"", rest
    return made


def parsed(text: bytes) -> tuple[Reply, bytes]:
    line, rest = text.split(b"\r\n", 1)
    kind, raw = line[:1], line + b"\r\n"
    if kind == b"$" and line != b"$-1":
        length = int(line[1:]) + 2
        return Reply(raw + rest[:length], kind), rest[length:]
    if kind in b"*%" and line != b"*-1":
        items: list[Reply] = []
        for _ in range(int(line[1:]) * (2 if kind == b"%" else 1)):
            item, rest = parsed(rest)
            items.append(item)
        return Reply(raw + b"".join(item.raw for item in items), kind, items), rest
    return Reply(raw, kind), rest


def bulk(text: str) -> bytes:
    return b"$%d\r\n%s\r\n" % (len(text), text.encode())


def array(*items: bytes | str | int) -> bytes:
    def one(item: bytes | str | int) -> bytes:
        if isinstance(item, bytes):
            return item
        return b":%d\r\n" % item if isinstance(item, int) else bulk(item)

    return b"*%d\r\n" % len(items) + b"".join(one(item) for item in items)


IDMP = ("idmp-duration", 100, "idmp-maxsize", 10000, "pids-tracked", 0, "iids-tracked", 0, "iids-added", 0)


def stream(length: int, added: int, deleted: str, first: str, lag: bytes | int) -> bytes:
    """XINFO STREAM FULL of a stream with the last id 9-0 and a group at 5-0."""
    group = array("name", "g", "last-delivered-id", "5-0", "entries-read", b"$-1\r\n", "lag", lag)
    head = ("length", length, "last-generated-id", "9-0", "max-deleted-entry-id", deleted, "entries-added", added)
    return array(*head, "recorded-first-entry-id", first, "groups", array(group))


class Stated(unittest.TestCase):
    """Each test has a command, the reply of Redis, the other reply, and previous commands."""

    def outcome(self, command: str, expected: bytes, got: bytes, *before: str) -> str | None:
        """`apart`, `same`, or None for a difference that no rule explains."""
        past = Past()
        for line in before:
            request, _, answer = line.encode().partition(b" -> ")
            words = request.split(b" ")
            past.note(words)
            past.note_done(words, answer + b"\r\n")
        words = command.encode("latin1").split(b" ")
        past.note(words)
        asked = Asked(words, view(words, reply(expected)), view(words, reply(got)), Difference("", b"", b""), past)
        while difference := find_difference(asked.expected, asked.got, Pairs()):
            asked.difference = difference
            outcomes = [outcome for rule in RULES if (outcome := rule.apply(asked))]
            if not outcomes:
                return None
            if outcomes[0] == APART:
                return "apart"
        return "same"

    def test_equal_and_unequal(self) -> None:
        self.assertEqual(self.outcome("XLEN s", b":1\r\n", b":1\r\n"), "same")
        self.assertIsNone(self.outcome("XLEN s", b":1\r\n", b":2\r\n"))
        self.assertIsNone(self.outcome("XRANGE s - +", b"*-1\r\n", b"*0\r\n"))

    def test_idempotency_fields(self) -> None:
        plain = array("length", 1, "recorded-first-entry-id", "1-0", "groups", 0)
        good = array("length", 1, "recorded-first-entry-id", "1-0", *IDMP, "iids-duplicates", 0, "groups", 0)
        used = array("length", 1, "recorded-first-entry-id", "1-0", *IDMP, "iids-duplicates", 1, "groups", 0)
        elsewhere = array("length", 1, *IDMP, "iids-duplicates", 0, "recorded-first-entry-id", "1-0", "groups", 0)
        self.assertEqual(self.outcome("XINFO STREAM s", plain, good), "same")
        self.assertIsNone(self.outcome("XINFO STREAM s", plain, used))
        self.assertIsNone(self.outcome("XINFO STREAM s", plain, elsewhere))

    def test_sums(self) -> None:
        self.assertEqual(self.outcome("INCRBYFLOAT a 1e3", bulk("1002.51000000000000001"), bulk("1002.51")), "apart")
        self.assertIsNone(self.outcome("INCRBYFLOAT a 1e3", bulk("1002.51000000000000001"), bulk("1002.52")))
        self.assertIsNone(self.outcome("INCRBYFLOAT a 1e3", bulk("1002"), bulk("1002.0")))

    def test_texts_of_errors(self) -> None:
        named, plain = b"-ERR wrong number of arguments for 'hgetex' command\r\n", b"-ERR wrong number of arguments\r\n"
        self.assertEqual(self.outcome("HGETEX h EX 5 FIELDS", named, plain), "same")
        self.assertIsNone(self.outcome("HGETEX h", named, plain))
        syntax, no_float = b"-ERR syntax error\r\n", b"-ERR value is not a valid float\r\n"
        self.assertEqual(self.outcome("ZINCRBY z XX 1", syntax, no_float), "same")
        self.assertIsNone(self.outcome("ZINCRBY z what 1", syntax, no_float))
        self.assertIsNone(self.outcome("ZINCRBY z XX 1", syntax, bulk("1")))
        self.assertEqual(self.outcome("HGETEX h a\0b", b"-ERR unknown: a\r\n", b"-ERR unknown: a\0b\r\n"), "same")
        self.assertIsNone(self.outcome("HGETEX h ab", b"-ERR unknown: a\r\n", b"-ERR unknown: ab\r\n"))
        self.assertEqual(self.outcome("HGETEX h a\0\r\n", b"-ERR unknown: a\r\n", b"-ERR unknown: a\0  \r\n"), "same")
        in_script = (error.replace(b"\r\n", b" script: 1\r\n") for error in (syntax, no_float))
        self.assertEqual(self.outcome("ZINCRBY z NX 1", *in_script), "same")

    def test_stars_and_the_empty_name(self) -> None:
        self.assertEqual(self.outcome("KEYS **", array("s1"), array("", "s1")), "same")
        self.assertIsNone(self.outcome("KEYS *", array("s1"), array("", "s1")))
        self.assertIsNone(self.outcome("KEYS **", array("s1"), array("s1", "s2")))
        self.assertIsNone(self.outcome("KEYS **", array("", "s1"), array("s1")))

    def test_refused_producer(self) -> None:
        for last, outcome in ((f"{2**64 - 1}-{2**64 - 1}", "same"), ("9-0", None)):
            replies = (array("length", 1, "last-generated-id", last, "pids-tracked", count) for count in (1, 0))
            self.assertEqual(self.outcome("XINFO STREAM s", *replies), outcome)

    def test_consumers(self) -> None:
        row = ("name", "c", "pending", 0, "idle", 5)
        ours, busy = array(*row, "inactive", -1), array("name", "c", "pending", 1, "idle", 5, "inactive", 5)
        claim = "XCLAIM s g c 0 1-0"
        self.assertEqual(self.outcome("XINFO CONSUMERS s g", array(array(*row)), array(ours)), "same")
        self.assertEqual(self.outcome("XINFO CONSUMERS s g", array(), array(ours), claim), "same")
        self.assertIsNone(self.outcome("XINFO CONSUMERS s g", array(), array(ours)))
        self.assertIsNone(self.outcome("XINFO CONSUMERS s g", array(), array(busy), claim))
        self.assertEqual(self.outcome("XGROUP CREATECONSUMER s g c", b":1\r\n", b":0\r\n", claim), "same")
        self.assertIsNone(self.outcome("XGROUP CREATECONSUMER s g c", b":0\r\n", b":1\r\n", claim))

    def test_times(self) -> None:
        def row(idle: int, count: int) -> bytes:
            return array(array("1-0", "c", idle, count))

        self.assertEqual(self.outcome("XPENDING s g - + 9", row(5, 1), row(99, 1)), "same")
        self.assertIsNone(self.outcome("XPENDING s g - + 9", row(5, 1), row(5000, 1)))
        self.assertIsNone(self.outcome("XPENDING s g - + 9", row(5, 1), row(5, 2)))

    def test_lag(self) -> None:
        full, deletion = "XINFO STREAM s FULL", "XDEL s 1-0"
        null = b"$-1\r\n"
        # 5-0 is before the last deleted entry, so the lag is unknown. If none of the remaining entries was delivered,
        # it is the length.
        unknown = stream(3, 9, "7-0", "6-0", 4), stream(3, 9, "7-0", "6-0", null), stream(3, 9, "7-0", "6-0", 3)
        self.assertEqual(self.outcome(full, unknown[0], unknown[1], deletion), "same")
        self.assertIsNone(self.outcome(full, unknown[0], unknown[2], deletion))
        self.assertIsNone(self.outcome(full, unknown[0], unknown[1]))
        behind = stream(2, 9, "1-0", "8-0", 4), stream(2, 9, "1-0", "8-0", 2), stream(2, 9, "1-0", "8-0", 3)
        self.assertEqual(self.outcome(full, behind[0], behind[1], deletion), "same")
        self.assertIsNone(self.outcome(full, behind[0], behind[2], deletion))

    def test_texts(self) -> None:
        before = b"-ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.\r\n"
        group = b"-ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified.\r\n"
        self.assertEqual(self.outcome("XREADGROUP GROUP g c STREAMS a b 0", before, group), "same")
        self.assertIsNone(self.outcome("XREAD STREAMS a b 0", before, group))

    def test_claim_after_history(self) -> None:
        read = "XREADGROUP GROUP g c CLAIM 0 STREAMS a b "
        self.assertEqual(self.outcome(read + "0 >", array(1), array(2)), "apart")
        self.assertIsNone(self.outcome(read + "> 0", array(1), array(2)))
        self.assertIsNone(self.outcome(read + "> >", array(1), array(2)))

    def test_negative_lag(self) -> None:
        self.assertEqual(self.outcome("XINFO GROUPS s", array(array("lag", -1)), array(array("lag", 0))), "same")
        self.assertIsNone(self.outcome("XINFO GROUPS s", array(array("lag", 1)), array(array("lag", 0))))

    def test_names(self) -> None:
        refused, long = b"-ERR a name of 1025 bytes is longer than 1024\r\n", "k" * 1025
        self.assertEqual(self.outcome(f"XADD {long} 1-0 f v", bulk("1-0"), refused), "apart")
        self.assertEqual(self.outcome(f"XLEN {long}", b":0\r\n", refused), "same")
        self.assertIsNone(self.outcome("XADD \xff 1-0 f v", bulk("1-0"), refused))

    def test_bytes_in_errors(self) -> None:
        expected = b"-NOGROUP 'g\xff'\r\n"
        self.assertEqual(self.outcome("XPENDING s g\xff", expected, "-NOGROUP 'g\ufffd'\r\n".encode()), "same")
        self.assertIsNone(self.outcome("XPENDING s g\xff", expected, b"-NOGROUP 'g'\r\n"))

    def test_order_and_expiries(self) -> None:
        self.assertEqual(self.outcome("HGETALL h", array("a", "1", "b", "2"), array("b", "2", "a", "1")), "same")
        self.assertIsNone(self.outcome("HGETALL h", array("a", "1", "b", "2"), array("b", "1", "a", "2")))
        self.assertIsNone(self.outcome("LRANGE l 0 -1", array("a", "b"), array("b", "a")))
        self.assertIsNone(self.outcome("SRANDMEMBER s", bulk("a"), b"$-1\r\n"))
        self.assertEqual(self.outcome("TTL k", b":100\r\n", b":99\r\n"), "same")
        self.assertIsNone(self.outcome("TTL k", b":100\r\n", b":90\r\n"))
        self.assertIsNone(self.outcome("TTL k", b":-1\r\n", b":-2\r\n"))

    def test_first_error(self) -> None:
        self.assertEqual(self.outcome("XREAD STREAMS k x", b"-WRONGTYPE a\r\n", b"-ERR b\r\n"), "same")
        self.assertIsNone(self.outcome("LINDEX k x", b"-WRONGTYPE a\r\n", b"-ERR b\r\n"))
        self.assertIsNone(self.outcome("XLEN k", b"-WRONGTYPE a\r\n", b":0\r\n"))

    def test_negative_zero(self) -> None:
        self.assertEqual(self.outcome("ZSCORE z a", bulk("-0"), bulk("0")), "same")
        self.assertIsNone(self.outcome("GET k", bulk("-0"), bulk("0")))

    def test_watch(self) -> None:
        self.assertEqual(self.outcome("EXEC", array(1), b"*-1\r\n", "WATCH s", "XSETID s 1-0"), "apart")
        self.assertIsNone(self.outcome("EXEC", array(1), b"*-1\r\n", "WATCH s", "XACK s g 1-0"))
        self.assertIsNone(self.outcome("EXEC", array(1), b"*-1\r\n", "WATCH s", "XLEN s"))
        self.assertIsNone(self.outcome("EXEC", b"*-1\r\n", array(1), "WATCH s", "XADD s 1-0 f v"))

    def test_watch_of_a_key_that_is_created_and_emptied(self) -> None:
        for before, after, outcome in ((0, 0, "apart"), (0, 1, None), (1, 0, None), (1, 1, None)):
            past = "WATCH z", f"EXISTS z -> :{before}", "ZADD z 1 a", "ZPOPMIN z", f"EXISTS z -> :{after}"
            self.assertEqual(self.outcome("EXEC", b"*-1\r\n", array(), *past), outcome)
        for past in (
            ("WATCH z k", "EXISTS z -> :0", "SET k 1", "GET z", "EXISTS z -> :0", "DEL z -> +QUEUED"),
            ("WATCH k", "EXISTS k -> :1", "DEL k", "EXISTS k -> :0"),
        ):
            self.assertIsNone(self.outcome("EXEC", b"*-1\r\n", array(), *past))
        self.assertEqual(self.outcome("EXEC", b"*-1\r\n", array(), "WATCH s", "XADD s 1-0 f v", "DEL s"), "apart")

    def test_watch_of_a_string_that_a_failed_write_extends(self) -> None:
        for result, outcome in (("$-1", "apart"), ("_", "apart"), (":0", None)):
            past = "WATCH k", f"BITFIELD k OVERFLOW FAIL INCRBY u8 0 300 -> *1\r\n{result}"
            self.assertEqual(self.outcome("EXEC", array(), b"*-1\r\n", *past), outcome)
            self.assertIsNone(self.outcome("EXEC", b"*-1\r\n", array(), *past))

    def test_blocks(self) -> None:
        self.assertEqual(self.outcome("XTRIM s MAXLEN ~ 5", b":0\r\n", b":1\r\n", "XDEL s 1-0"), "apart")
        self.assertIsNone(self.outcome("XTRIM s MAXLEN ~ 5", b":0\r\n", b":1\r\n"))
        self.assertIsNone(self.outcome("XTRIM s MAXLEN 5", b":0\r\n", b":1\r\n", "XDEL s 1-0"))


if __name__ == "__main__":
    unittest.main()
