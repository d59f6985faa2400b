"""Random commands on scripts and functions."""

import hashlib

from grammar import expand
from values import ValueCommands

# These scripts execute their arguments as a command.
WRAPPERS = [
    b"return redis.call(unpack(ARGV))",
    b"return redis.pcall(unpack(ARGV))",
    b"redis.setresp(3) return redis.call(unpack(ARGV))",
    b"#!lua flags=no-writes\nreturn redis.call(unpack(ARGV))",
]

# Each script has a pattern for its arguments, beginning with the number of keys.
SCRIPTS = [
    (b"return {KEYS, ARGV, #KEYS}", "(0|1|2|-1|x) <key> <value>..."),
    (b"if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0", "1 <string> <value>"),
    (b"redis.call('set', KEYS[1], 'written') return redis.call('incr', KEYS[1])", "1 <string>"),
    (b"redis.call('rpush', KEYS[1], ARGV[1]) error('after a write')", "1 <list> <member>"),
    (b"redis.call('select', ARGV[1]) return redis.call('incr', KEYS[1])", "1 <string> <db>"),
    (b"return {redis.call('zadd', KEYS[1], 2^52 + 1, 'n'), redis.call('zincrby', KEYS[1], 1/4, 'q')}", "1 <zset>"),
    (b"return {tonumber(redis.call('zscore', KEYS[1], ARGV[1])), 3.99, true, false, 'x'}", "1 <zset> <member>"),
    (b"redis.setresp(3) return {redis.call('zscore', KEYS[1], ARGV[1]), type(redis.call('get', 'none'))}", "1 <zset> <member>"),
    (b"local r = redis.pcall('incr', KEYS[1]) return {type(r), type(r) == 'table' and r.err}", "1 <key>"),
    (b"return {redis.call('type', KEYS[1]).ok, redis.call('ping'), redis.call('echo', 7), #redis.call('time')}", "1 <key>"),
    (b"return cjson.encode({ARGV, redis.call('lrange', KEYS[1], 0, 3)})", "1 <list> <value>..."),
    (b"return {cmsgpack.unpack(cmsgpack.pack(ARGV, #ARGV, -2^40))}", "0 <value>..."),
    (b"return {redis.sha1hex(ARGV[1]), bit.tohex(bit.bxor(#ARGV[1], 255)), struct.pack('>I2', #ARGV[1])}", "0 <value>"),
    (b"local t = {} for i = 1, 6 do t[i] = tostring(#ARGV[1] / (i * 7)) end return t", "0 <value>"),
    (b"return {1700000000000 .. '', 2.5 .. '', tostring(2^53), table.concat({1, -0.5}, ' '), ('%d'):format(2^53)}", "0"),
    (b"return redis.error_reply(ARGV[1])", "0 (a|ERR|-X)"),
    (b"return {{ok = ARGV[1]}, {map = {a = 1}}, {set = {a = true}}, {double = 2.5}, {big_number = '12'}}", "0 (a|OK)"),
    (b"return redis.pcall(unpack(ARGV))", "0 (MULTI|WATCH a|EVAL x 0|WHAT|GET|SUBSCRIBE a|WAIT 0 0|SCRIPT FLUSH|OBJECT WHAT)"),
    (b"redis.call('xadd', KEYS[1], 'MAXLEN', 3, '7-*', 'f', 1) return redis.call('xrange', KEYS[1], '-', '+')", "1 (s3|<key>)"),
    # The results of the following scripts do not depend on the random choices or the cursors of a server.
    (
        b"""local before, popped = redis.call('scard', KEYS[1]), redis.call('spop', KEYS[1], ARGV[1])
        popped[#popped + 1] = redis.call('spop', KEYS[1]) or nil
        local left = redis.call('scard', KEYS[1])
        return {before, #popped, left, #popped > 0 and redis.call('sadd', KEYS[1], unpack(popped))}""",
        "1 <set> <count>",
    ),
    (
        b"""local seen, distinct, chosen = {}, 0, redis.call(ARGV[1], KEYS[1], ARGV[3])
        for _, name in ipairs(chosen) do
            local found = redis.call(ARGV[2], KEYS[1], name)
            assert(found and found ~= 0)
            distinct, seen[name] = distinct + (seen[name] and 0 or 1), true
        end
        return {#chosen, tonumber(ARGV[3]) < 0 or distinct}""",
        "1 (<set> SRANDMEMBER SISMEMBER|<hash> HRANDFIELD HEXISTS|<zset> ZRANDMEMBER ZSCORE) (1|2|3|100|-3|-100)",
    ),
    (
        b"""local cursor, seen, count, step = 0, {}, 0, tonumber(ARGV[2])
        repeat
            local page = redis.call(ARGV[1], KEYS[1], cursor, 'COUNT', 7)
            cursor = tonumber(page[1])
            for i = 1, #page[2], step do count, seen[page[2][i]] = count + (seen[page[2][i]] and 0 or 1), true end
        until cursor == 0
        return count""",
        "1 (<set> SSCAN 1|<hash> HSCAN 2|<zset> ZSCAN 2)",
    ),
]

LIBRARIES = [
    b"#!lua name=one\nredis.register_function('push', function(k, args) return redis.call('rpush', k[1], unpack(args)) end)",
    b"#!lua name=one\nredis.register_function('push', function(k, args) return redis.call('lpush', k[1], unpack(args)) end)",
    b"""#!lua name=two
    local function last(keys) return redis.call('lindex', keys[1], -1) end
    redis.register_function{function_name = 'last', callback = last, flags = {'no-writes'}, description = 'd'}""",
    b"""#!lua name=three
    local function pop(keys) return redis.call('lpop', keys[1]) end
    redis.register_function{function_name = 'last', callback = pop, flags = {'no-writes', 'allow-oom'}}""",
    b"#!lua name=empty\nlocal unused",
    b"return 1",
]

PATTERNS = [
    "(EVAL|EVAL|EVAL_RO) <script> <arguments>",
    "EVAL <script> <arguments>",
    "(EVALSHA|EVALSHA_RO) <sha> <arguments>",
    "(SCRIPT LOAD <script>|SCRIPT EXISTS <sha>...)",
    "FUNCTION LOAD [REPLACE] <library>",
    "(FCALL|FCALL|FCALL_RO) (push|last|PUSH|none) (1|1|1|1|x|-1|9) <list> <member>...",
    "(FUNCTION LIST [LIBRARYNAME (o*|t*|x)] [WITHCODE]|FUNCTION DELETE (one|two|none)|FUNCTION (STATS|DUMP))",
    "((SCRIPT|FUNCTION) (FLUSH [SYNC|ASYNC|what]|KILL|what)|FUNCTION RESTORE invalid-payload [FLUSH|APPEND|REPLACE|what])",
]


class ScriptCommands:
    """Generates commands from PATTERNS. Each instance uses a few scripts, so that EVALSHA finds some of them."""

    def __init__(self, values: ValueCommands) -> None:
        self.values = values
        self.scripts = values.chance.sample(SCRIPTS, 4)

    def command(self) -> list[bytes]:
        chance = self.values.chance
        script, arguments = chance.choice(self.scripts)
        placeholders = self.values.placeholders | {
            "script": lambda: [script],
            "sha": lambda: [hashlib.sha1(script).hexdigest().encode()],
            "arguments": lambda: self.values.expand(arguments),
            "library": lambda: [chance.choice(LIBRARIES)],
        }
        return expand(chance.choice(PATTERNS), chance, placeholders)

    def wrapped(self, command: list[bytes]) -> list[bytes]:
        """A script that executes this command."""
        return [b"EVAL", self.values.chance.choice(WRAPPERS), b"0", *command]


def unwrapped(command: list[bytes]) -> list[bytes]:
    """The command that a script of WRAPPERS executes, or else the command itself."""
    return command[3:] if len(command) > 3 and command[1] in WRAPPERS else command
