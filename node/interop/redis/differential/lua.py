"""Runs the programs of lua_programs.py on a Redis and on another server, and compares their results.

run.sh in this folder starts it. The exit code is 1 if a program that succeeds on Redis fails or has another result on the other
server. The wording of errors is not compared.
"""

import argparse
import random
import sys
from collections import Counter

from differential import address
from lua_programs import program
from resp import Connection, Reply, encode

# Shows results without the conversions under test: numbers with all digits, and tables in the order of their keys.
FRAME = """local function program() PROGRAM end
local function show(value)
    if type(value) == 'number' then return value ~= value and 'nan' or string.format('%.17g', value) end
    if type(value) == 'string' then return '"' .. value .. '"' end
    if type(value) ~= 'table' then return type(value) == 'boolean' and tostring(value) or type(value) end
    local items = {}
    for key, item in next, value do table.insert(items, show(key) .. '=' .. show(item)) end
    table.sort(items)
    return '{' .. table.concat(items, ', ') .. '}'
end
local function all(...) return select('#', ...) .. ' ' .. show({...}) end
return all(program())"""
BATCH = 200
SHOWN_MAX = 40

EQUAL = "equal"
ACCEPTED = "fail only on Redis"
REFUSED = "fail only on the other server"
DIFFERENT = "have another result"


def outcome(expected: Reply, got: Reply) -> str:
    if expected.is_error:
        return EQUAL if got.is_error else ACCEPTED
    if got.is_error:
        return REFUSED
    return EQUAL if expected.raw == got.raw else DIFFERENT


def run(server: Connection, programs: list[str]) -> list[Reply]:
    server.send(b"".join(encode([b"EVAL", FRAME.replace("PROGRAM", text).encode(), b"0"]) for text in programs))
    replies = []
    for text in programs:
        replies.append(server.read())
        if replies[-1].is_gone:
            sys.exit(f"the server at port {server.port} has not answered: {text}")
    return replies


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--redis", type=address, required=True, help="HOST:PORT of a Redis 8.8")
    parser.add_argument("--against", type=address, required=True, help="HOST:PORT of the other server")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--programs", type=int, default=20_000)
    options = parser.parse_args()
    chance = random.Random(options.seed)
    redis, other = Connection(*options.redis, wait_s=30), Connection(*options.against, wait_s=30)
    counts: Counter[str] = Counter()
    for done in range(0, options.programs, BATCH):
        programs = [program(chance) for _ in range(min(BATCH, options.programs - done))]
        for text, expected, got in zip(programs, run(redis, programs), run(other, programs), strict=True):
            kind = outcome(expected, got)
            counts[kind] += 1
            if kind in (REFUSED, DIFFERENT) and counts[kind] <= SHOWN_MAX:
                print(f"{text}\n  redis: {expected.text[:200]!r}\n  other: {got.text[:200]!r}")
    results = ", ".join(f"{counts[kind]} {kind}" for kind in (EQUAL, DIFFERENT, REFUSED, ACCEPTED))
    print(f"{options.programs} Lua programs: {results}")
    return 1 if counts[DIFFERENT] or counts[REFUSED] else 0


if __name__ == "__main__":
    sys.exit(main())
