"""Writes the first inputs and a dictionary for each fuzz target: `seeds.py FOLDER`.

Most inputs come from the fixtures of the tests and from the reference, so new rows and commands get theirs by themselves.
`<<3*ab>>` stands for `ababab` (src/repetition.rs).
"""

import random
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SEPARATOR = b"~~~~"
NUMBERS = ["0", "-1", "2147483647", "4294967296", "1e308", "nan", "inf"]
NUMBERS += ["9223372036854775807", "-9223372036854775808", "18446744073709551615"]
# The keys of src/commands.rs, by the ACL category of their commands.
KEYS = {"@stream": "s", "@hash": "h", "@list": "l", "@set": "t", "@sortedset": "z"}
VALUES = {"group": "p", "consumer": "c", "field": "f", "member": "a", "name": "a", "end": "+", "ms": "1000", "encoding": "u8"}
VALUES |= {"expression": "*/5\t1-3\tL\t*\tFRI#2", "time-zone": "Europe/Berlin", "condition": "f IN 2 a b", "pattern": "[a-z]*"}

RESP = [b"0*2\r\n$4\r\nECHO\r\n$1\r\na\r\n", b"1*2\r\n$3\r\nSET\r\n$17\r\n<<17*a>>\r\nPING\r\n", b"0SET \"a\\x41\\n\" 'b\\''\n"]
RESP += [b"0*100000\r\n<<100000*$1\r\na\r\n>>", b"0<<70000*a>>", b"0<<99999**1\r\n>>"]
RESP += [b"0*1\r\n$3000\r\n<<3000*a>>\r\n", b"0GET / HTTP/1.1\r\n"]
LUA = [
    b"local t = {1, a = 0x1F, ['\\x41\\z\\0'] = [==[\r\n]==]} --[[ c ]] return #t.__len .. \"\\65\" -- d",
    b"for k, v in pairs(KEYS) do if k then break elseif not v then repeat until 1 else while 2 ^ -3 do end end end",
    b"local function f(a, ...) for i = 1, 2 do a:b(...) end return function() return a and f end end",
    b"return <<250*(>>a<<250*<<700*.b>>)>>",
    b"return <<5000*{>>",
    b"return <<190*function() return >>1<<190* end>>",
    b"return a<<99999*+a>>",
    b"return a<<99999*..a>>",
    b"return a<<99999*()>>",
    b"return <<99999*not >>a",
    b"if a then <<20000*elseif a then >> end",
    b"<<900*do >><<900*end >>",
    b"--[<<99999*=>>[ <<99999*[=>>",
    b"__len = <<99999*#>>a",
    # The compiler also accepts what Luau has added to the language.
    b"type T<A> = {[A]: (number, ...any) -> typeof(a)?} | 'a' local a: T<b> = if a then `x{a}'` else a :: any a ..= 1 // 0b1",
    b"@native local function f<A...>(...: A...) repeat continue until a end",
    b"return if a then a <<20000*elseif a then a >>else a",
    b"local a: a<<99999*?>> = <<900*`{>>a<<900*}`>>",
    b"local a: <<20000*() -> >>a",
]
JSON = [b'0{"a": [1, -2.5e3, true, false, null, "\\u00e9\\ud83d\\ude00\\n"], "b": {}}']
JSON += [b"0[0x1f, nan, -inf]", b"1\x82\x01\x01\x64\x02"]
JSON += [b"0<<200*[>><<200*]>>", b'0<<99999*{"a":>>', b"0[<<99999*1,>>1]", b"0<<99999*9>>", b'0"<<99999*\\u0041>>"']
MSGPACK = [b"\2\1\x82\xa1a\x93\x01\xc3\xc0\xcb\x40\x09\x21\xfb\x54\x44\x2d\x18\xd1\x80\x00"]
MSGPACK += [b"\1\1\xdd\xff\xff\xff\xff", b"\1\1\xdb\0\0\0\1a"]
MSGPACK += [b"\1\1<<200*\x91>>\1", b"\1\1<<99999*\x81>>", b"\1\1<<1000001*\1>>"]
STRUCT = [b">!4bHi3I16lfdxc2s\n1\n<<80*a>>\0", b"Bc0 <T\n2\n\0\2ab<<8*c>>", b"<<1000001*b>>\n1\n<<1000001*a>>"]
STRUCT += [b"c<<99999*9>>\n1\n", b"!1073741824bi32\n1\n"]
PACKS = [b"\1\0\1\0ab\1\0\xff\xffc" + SEPARATOR + b"\x86\x01\x0b\x02\xf5\x41a\x41c"]
# A version, and CBOR that is nested or endless.
NESTED = [b"\1<<99999*\x81>>", b"\1<<99999*\x9f>>", b"\1\x9b<<8*\xff>>", b"\1<<99999*\xc1>>"]


def example(syntax: str, key: str, chance: random.Random) -> str:
    """Returns a request with the syntax of a command in the reference."""

    def choose(group: re.Match[str]) -> str:
        is_omitted = group[0].startswith("[") and chance.random() < 0.6
        return "" if is_omitted else chance.choice(group[0][1:-1].split("\\|"))

    replaced = 1
    while replaced:
        syntax, replaced = re.subn(r"\[[^][<>]*\]|<[^][<>]*>", choose, syntax)
    values = VALUES | dict.fromkeys(["key", "source", "destination"], key)
    return " ".join(values.get(word, "1") if word[0].islower() else word for word in syntax.split() if word != "...")


def documented_commands() -> Iterator[tuple[str, list[str]]]:
    """The syntax of each command, and its ACL categories with those of its section."""
    for section in (ROOT / "docs/reference/commands.md").read_text().split("\n## "):
        introduction = section.partition("\n|")[0]
        for syntax, rest in re.findall(r"^\| `([A-Z][^`]*)`(.*)", section, re.MULTILINE):
            yield syntax, re.findall(r"@\w+", introduction + rest)


def commands() -> Iterator[bytes]:
    chance = random.Random(1)
    for syntax, categories in documented_commands():
        key = next((key for category, key in KEYS.items() if category in categories), "k")
        for _ in range(4):
            yield f"{example(syntax, key, chance)}\n6000".encode()
        for number in NUMBERS:
            words = example(syntax, key, chance).split(" ")
            words = [chance.choice([word, number]) if word.isdigit() else word for word in words]
            yield f"{' '.join(words)}\n6000".encode()
    for path in sorted((ROOT / "node/streams/tests/values").glob("*.txt")):
        requests = re.findall(rb"^(\w.*?) => ", path.read_bytes(), re.MULTILINE)
        yield from (b"\n".join(requests[start : start + 8]) for start in range(0, len(requests), 8))
    yield b"ACL HELP\nXGROUP HELP\nXINFO HELP\nOBJECT HELP"
    yield b"XQUOTA SET s MAXBYTES 9\nMULTI\nXACK s g 1\nXADD s * f a\nLPOP l\nEXEC"
    yield b"ACL SETUSER u on >a ~k* %R~s &c +@all -xgroup|create (+get) max-connections=5 max-write-rate=1MiB"
    yield from (b"XADD s *<<9999* f a>>", b"XACK s g<<9999* 1>>", b"SET <<99999*k>> 1", b"KEYS <<9999*[*>>")


def fixtures() -> Iterator[list[list[bytes]]]:
    """Yields the lines of each fixture of the state machine: a word, and the bytes after it."""
    for path in sorted((ROOT / "node/streams/tests/fixtures").glob("version-*")):
        yield [[word.encode(), *map(bytes.fromhex, rest)] for word, *rest in map(str.split, path.read_text().splitlines())]


HTTP = [
    b'/Append\n{"stream": "s", "fields": {"a": "b", "n": [1.5, {"c": null}], "r": {"$base64": "/w=="}},'
    b' "id": {"explicit": "1-0"}}',
    b'/Append\n{"fields": [["a", "b"], ["a", "\\ud83d\\ude00"]], "request": {"key": "k"}, "trim": {"maxLength": "5"}}',
    b'/Read\n{"streams": [{"stream": "s", "after": "0-0"}], "wait": "1.5s", "options": {"consistency": "CONSISTENCY_LOCAL"}}',
    b'/Batch\n{"operations": [{"setHashFields": {"fields": {"a": null}}}], "guards": [{"stream": "s", "absent": true}]}',
    b'/Range\n\x12\x27\x0a\x02\x08\x01\x12\x0b\x0a\x01a\x12\x06[1, 2]\x12\x14\x0a\x0bjson-fields\x12\x05["a"]',
]


def main(folder: Path) -> None:
    stores = [[line[1:] for line in lines if line[0] == b"row"] for lines in fixtures()]
    rows = [row for store in stores for row in store]
    # One row of each kind, to follow the first row of a store.
    kinds = {row[0][0]: row[0] for row in rows}
    seeds = {
        "resp": RESP,
        "commands": list(commands()),
        "http": HTTP,
        "lua": LUA,
        "cjson": JSON,
        "cmsgpack": MSGPACK,
        "struct": STRUCT,
        "rows": [SEPARATOR.join(part for row in store for part in row) for store in stores]
        + [SEPARATOR.join([*rows[0], key, value]) for key in kinds.values() for value in NESTED],
        "blocks": [row[1] + SEPARATOR + row[1] for row in rows if row[0][0] == 240] + PACKS,
        "log": [line[1] for lines in fixtures() for line in lines if line[0] in (b"log", b"outcome")] + NESTED,
    }
    for target, inputs in seeds.items():
        (folder / target).mkdir(parents=True)
        for number, content in enumerate(sorted(set(inputs))):
            (folder / target / str(number)).write_bytes(content)
        words = {word.decode() for content in inputs for word in re.findall(rb"\b[A-Za-z_-]{2,24}\b", content)}
        (folder / f"{target}.dict").write_text("".join(f'"{word}"\n' for word in [*sorted(words), *NUMBERS, "<<999*", ">>"]))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
