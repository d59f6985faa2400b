"""Faults that are inserted into the replies of the second server, to test the comparison."""

from resp import Reply


def longer(command: list[bytes], reply: Reply) -> Reply:
    """XLEN returns one more from three entries on."""
    if command[0].upper() == b"XLEN" and reply.kind == b":" and int(reply.text) >= 3:
        return Reply(b":%d\r\n" % (int(reply.text) + 1), b":")
    return reply


def lost_cursor(command: list[bytes], reply: Reply) -> Reply:
    """XAUTOCLAIM always returns the cursor 0-0."""
    if command[0].upper() == b"XAUTOCLAIM" and reply.items and reply.items[0].text != b"0-0":
        first = Reply(b"$3\r\n0-0\r\n", b"$")
        raw = reply.raw.replace(reply.items[0].raw, first.raw, 1)
        return Reply(raw, reply.kind, [first, *reply.items[1:]])
    return reply


def wrong_null(command: list[bytes], reply: Reply) -> Reply:
    """A null array instead of a null string, or the reverse. Most clients do not distinguish them."""
    if reply.raw == b"*-1\r\n" and command[0].upper() == b"XREADGROUP":
        return Reply(b"$-1\r\n", b"$")
    return reply


def wrong_text(command: list[bytes], reply: Reply) -> Reply:
    """One letter of an error message is changed."""
    if reply.raw.startswith(b"-BUSYGROUP"):
        return Reply(reply.raw.replace(b"Consumer Group", b"consumer group"), b"-")
    return reply


def lost_expiry(command: list[bytes], reply: Reply) -> Reply:
    """PTTL reports that no key expires."""
    if command[0].upper() == b"PTTL" and reply.kind == b":" and int(reply.text) > 0:
        return Reply(b":-1\r\n", b":")
    return reply


STREAM_PLANTS = {"longer": longer, "lost-cursor": lost_cursor, "wrong-null": wrong_null, "wrong-text": wrong_text}
PLANTS = STREAM_PLANTS | {"lost-expiry": lost_expiry}
