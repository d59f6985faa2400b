"""The costliest known use of each command. A new command needs a line in CASES, or a place in CONSTANT.

A line is one round of requests, separated by " ; ". It must be possible to repeat it. A word with `$` stands for the
arguments that `placeholders` gives it. The cases may change the keys `t` and `u`, and must leave the others as they are. With a
leading `!`, the case is expected to get errors.
"""

import functools

# A search for these takes longest: the first is in the hour that the clocks skip, the second never fires, and the last two
# fire every few years.
SKIPPED_HOUR = "* * 2 * 3 0L"
NO_SUCH_DAY = "0 0 31 2,4,6,9,11 *"
RARE_DAY = "0 0 29 2 +MON"
RARE_HOUR = "* * 2 24-31 3 +SUN"
LIBRARY = """#!lua name=library
redis.register_function{function_name = 'f', callback = function(_, arguments) return #arguments end, flags = {'no-writes'}}"""
DECLARE = f"""for n = 1, 100 do
  redis.pcall('XSCHEDULE', 'REPEAT', 't', n, 'TZ', 'Europe/Berlin', 'CRON', '{SKIPPED_HOUR}', 'a', 1)
end"""


@functools.cache
def placeholders(items: int) -> dict[str, list[str | bytes]]:
    """`items` is the length of the large collections, and about the number of the arguments of a long request."""
    names = [f"m{n}" for n in range(items)]
    half = names[: items // 2]
    return {
        "$n": [str(items)],
        "$-n": [str(-items)],
        "$names": [*names],
        "$counted-names": [str(items), *names],
        "$pairs": [word for name in half for word in (name, "1")],
        "$counted-pairs": [str(len(half)), *(word for name in half for word in (name, "1"))],
        "$scored": [word for name in half for word in ("1", name)],
        "$keys": [*names[:10_000]],
        "$watched": [*names[:1_000]],
        "$ids": [f"{n}-0" for n in range(1, 100_000, 10)],
        "$fields": [word for name in names[:16_384] for word in (name, "1")],
        "$bit-reads": ["GET", "u8", "#1"] * (items // 3),
        "$bit-writes": ["INCRBY", "u8", "#1", "1"] * (items // 4),
        "$value": [b"x" * min(300 * items, 60 << 20)],
        "$entry": [b"x" * 1_000_000],
        "$long": ["a" * 1_000],
        # It almost matches a name of many a's at each position.
        "$pattern": ["*" + "a" * 500 + "b"],
        "$patterns": [f"*{'a' * 100}b{n}" for n in range(500)],
        "$classes": [f"*{n}[^" + "!-~" * 330 + "]" for n in range(60)],
        "$ranges": [f"*{'[ -~]' * 200}{n}" for n in range(60)],
        "$key-patterns": [f"~*{'a' * 100}b{n}" for n in range(999)],
        "$filter": ["FILTER", "k", "IN", "1000", *map(str, range(1_000))],
        "$skipped-hour": [SKIPPED_HOUR],
        "$no-such-day": [NO_SUCH_DAY],
        "$rare-day": [RARE_DAY],
        "$library": [LIBRARY],
        "$script": ["return 1"],
        "$sha": ["e0e1f9fabfc9d4800c877a703b823ac0578ff8db"],
        "$declare": [DECLARE],
        "$call": ["return #redis.call(unpack(ARGV))"],
    }


def data(items: int) -> list[list[object]]:
    """The requests that create the keys of the cases."""
    words = placeholders(items)
    long_names = [f"{'a' * 1_000}{n}" for n in range(items // 40)]
    requests: list[list[object]] = [
        ["SET", "string", *words["$value"]],
        ["RPUSH", "list", *words["$names"]],
        ["SADD", "set", *words["$names"]],
        ["SADD", "long-set", *long_names],
        ["HSET", "long-hash", "field", b"a" * (40 * items)],
        ["ZADD", "long-zset", *(word for name in long_names for word in (1, name))],
        ["MSET", *(word for name in long_names for word in (name, 1))],
        ["MSET", *(word for n in range(items // 2) for word in (f"key:{n}", 1))],
        ["XKEYFIELD", "stream", "k", "MKSTREAM"],
        ["FUNCTION", "LOAD", *words["$library"]],
        ["ACL", "SETUSER", "team", "on", "nopass", "+@all", "~team:*"],
        ["ACL", "SETUSER", "patterns", "on", "nopass", "+@all", *words["$key-patterns"], "~*"],
    ]
    for start in range(0, items, 100_000):
        names = words["$names"][start : start + 100_000]
        requests.append(["HSET", "hash", *(word for name in names for word in (name, 1))])
        requests.append(["ZADD", "zset", *(word for name in names for word in (1, name))])
    for stream, length in [("stream", min(items // 2, 100_000)), ("short", min(items // 5, 40_000))]:
        requests += [["XADD", stream, f"{n}-0", "k", "a"] for n in range(1, length + 1)]
        requests += [["XGROUP", "CREATE", stream, "g", 0], ["XREADGROUP", "GROUP", "g", "c", "STREAMS", stream, ">"]]
    requests += [["XGROUP", "CREATE", "groups", n, 0, "MKSTREAM"] for n in range(min(items // 10, 20_000))]
    requests += [["XGROUP", "CREATECONSUMER", "groups", 0, n] for n in range(min(items // 10, 20_000))]
    for n in range(min(items // 30, 1_000)):
        requests.append(["XSCHEDULE", "REPEAT", "cron", n, "TZ", "Europe/Berlin", "CRON", [RARE_DAY, RARE_HOUR][n % 2], "a", 1])
    requests += [["XSCHEDULE", "ADD", "later", "DELAY", 86_400_000, "a", "x" * 1_000] for _ in range(min(items // 20, 10_000))]
    return requests


CASES = """
APPEND t $value ; DEL t
SET t $value GET
SETEX t 100 $value
PSETEX t 100000 $value
SETNX t $value
GETSET t $value
SETRANGE t 60000000 x ; DEL t
GET string
MGET string string string string
MGET $names
GETRANGE string 0 -1
SUBSTR string 0 -1
DIGEST string
COPY string t ; GETDEL t
COPY string t ; GETEX t PERSIST
COPY string t ; DELEX t IFDNE 0123456789abcdef
! INCR string ; DECR string ; INCRBY string 1 ; DECRBY string 1 ; INCRBYFLOAT string 1
! INCRBYFLOAT t $value
SELECT 1 ; MSET $pairs ; FLUSHDB
SELECT 1 ; MSETNX $pairs ; FLUSHDB
SELECT 1 ; MSETEX $counted-pairs EX 100 ; FLUSHDB
BITCOUNT string
BITPOS string 1 -1 0 ; BITPOS string 0
SETBIT t 480000000 1 ; DEL t
BITFIELD t $bit-writes
BITFIELD_RO string $bit-reads

HSET t $pairs ; DEL t
HMSET t $pairs ; DEL t
HSETNX t field $value
HSETEX t PX 1 FIELDS $counted-pairs
COPY hash t REPLACE ; HDEL t $names
COPY hash t REPLACE ; HGETDEL t FIELDS $counted-names
COPY hash t REPLACE ; HGETEX t EX 100 FIELDS $counted-names
COPY hash t REPLACE ; HEXPIRE t 100 FIELDS $counted-names ; HPERSIST t FIELDS $counted-names
COPY hash t REPLACE ; HPEXPIRE t 1 FIELDS $counted-names
COPY hash t REPLACE ; HEXPIREAT t 1 FIELDS $counted-names
COPY hash t REPLACE ; HPEXPIREAT t 1 FIELDS $counted-names
HTTL hash FIELDS $counted-names ; HPTTL hash FIELDS $counted-names
HEXPIRETIME hash FIELDS $counted-names ; HPEXPIRETIME hash FIELDS $counted-names
! HINCRBY long-hash field 1 ; HINCRBYFLOAT long-hash field 1
HGET long-hash field
HEXISTS hash $value ; HSTRLEN hash $value
HMGET hash $names
HGETALL hash
HKEYS hash ; HVALS hash
HRANDFIELD hash -2000000 WITHVALUES
HSCAN hash 0 COUNT $n

RPUSH t $names ; LPUSHX t $names ; DEL t
LPUSH t $names ; RPUSHX t $names ; DEL t
COPY list t REPLACE ; LPOP t $n
COPY list t REPLACE ; RPOP t $n
COPY list t REPLACE ; LMPOP 1 t LEFT COUNT $n
COPY list t REPLACE ; BLMPOP 1 1 t LEFT COUNT $n
RPUSH t $value ; LMOVE t u LEFT LEFT ; RPOPLPUSH u t ; LINDEX t 0 ; BLPOP t 1
RPUSH t $value ; BLMOVE t u LEFT LEFT 1 ; BRPOPLPUSH u t 1 ; BRPOP t 1
COPY list t ; LSET t 100 $value
COPY list t ; LINSERT t BEFORE missing x
COPY list t ; LREM t 0 missing
COPY list t REPLACE ; LTRIM t 1 1
LPOS list missing COUNT 0
LRANGE list 0 -1

SADD t $names ; DEL t
COPY set t REPLACE ; SREM t $names
COPY set t REPLACE ; SPOP t $n
SADD t $value ; SMOVE t u $value
SISMEMBER set $value
SMISMEMBER set $names
SMEMBERS set
SRANDMEMBER set -4000000
SSCAN set 0 COUNT $n
SSCAN long-set 0 COUNT 5000 MATCH $pattern
SUNION set set set
SINTER set set set
SDIFF set long-set
SINTERCARD 3 set set set
SUNIONSTORE t set set set
SINTERSTORE t set set set
SDIFFSTORE t set long-set

ZADD t $scored ; DEL t
ZINCRBY t 1 $value
COPY zset t REPLACE ; ZREM t $names
COPY zset t REPLACE ; ZPOPMIN t $n
COPY zset t REPLACE ; ZPOPMAX t $n
COPY zset t REPLACE ; ZMPOP 1 t MIN COUNT $n
COPY zset t REPLACE ; BZMPOP 1 1 t MIN COUNT $n
ZADD t 1 $value 2 a ; BZPOPMIN t 1 ; BZPOPMAX t 1
COPY zset t REPLACE ; ZREMRANGEBYRANK t 1 -2
COPY zset t REPLACE ; ZREMRANGEBYSCORE t 0 2
COPY zset t REPLACE ; ZREMRANGEBYLEX t - +
ZSCORE zset $value ; ZRANK zset $value ; ZREVRANK zset $value
ZCOUNT zset -inf +inf ; ZLEXCOUNT zset - +
ZMSCORE zset $names
ZRANGE zset 0 -1 WITHSCORES ; ZREVRANGE zset 0 -1 WITHSCORES
ZRANGEBYSCORE zset -inf +inf ; ZREVRANGEBYSCORE zset +inf -inf
ZRANGEBYLEX zset - + ; ZREVRANGEBYLEX zset + -
ZRANGESTORE t zset 0 -1
ZRANDMEMBER zset -2000000 WITHSCORES
ZSCAN long-zset 0 COUNT 5000 MATCH $pattern
ZUNION 3 zset set zset WITHSCORES
ZINTER 3 zset set zset WITHSCORES
ZDIFF 2 zset long-zset WITHSCORES
ZINTERCARD 3 zset set zset
ZUNIONSTORE t 3 zset set zset
ZINTERSTORE t 3 zset set zset
ZDIFFSTORE t 2 zset long-zset

KEYS *
KEYS $pattern
SCAN 0 COUNT 10000 MATCH $pattern
AUTH team x ; RANDOMKEY
AUTH team x ; MULTI ; RANDOMKEY ; EXEC
AUTH patterns x ; KEYS a*
AUTH patterns x ; SCAN 0 COUNT 20000
AUTH patterns x ; MGET $long $long $long $long
DEL $keys ; UNLINK $keys
EXISTS $keys ; TOUCH $keys
WATCH $watched ; UNWATCH
COPY zset t ; RENAME t u ; RENAMENX u t ; MOVE t 1 ; SELECT 1 ; FLUSHDB ; SELECT 0
COPY zset t ; EXPIRE t 0 ; COPY zset t ; PEXPIRE t 0 ; COPY zset t ; EXPIREAT t 1 ; COPY zset t ; PEXPIREAT t 1

XADD t * $fields
XADD t MAXLEN 1 * a $entry
! XADD stream IFKEYLAST 0 * k a
COPY short t REPLACE ; XDEL t $ids
COPY short t REPLACE ; XDELEX t DELREF IDS 10000 $ids
COPY short t REPLACE ; XACKDEL t g ACKED IDS 10000 $ids
COPY short t REPLACE ; XACK t g $ids
COPY short t REPLACE ; XTRIM t MAXLEN 0 ACKED ; XTRIM t MAXLEN 0 DELREF
COPY short t REPLACE ; XKEYFIELD t k
COPY short t REPLACE ; XACK t g $ids ; XKEYFIELD t k ; XCOMPACT t KEEP 1 TOMBSTONE f v LIFETIME 1
XKEYFIELD t k MKSTREAM ; XADD t * k a ; XERASE t a
COPY short t REPLACE ; XGROUP DELCONSUMER t g c
COPY short t REPLACE ; XGROUP DESTROY t g
COPY short t REPLACE ; XGROUP CREATE t h 0 ; XREADGROUP GROUP h c STREAMS t >
COPY short t REPLACE ; XGROUP CREATE t h 0 ; XGROUP POLICY t h ORDERBY k ; XREADGROUP GROUP h c STREAMS t > ; \
    XINFO WAITING t h 0 10000 ; XGROUP SETID t h 0
COPY short t REPLACE ; XGROUP CREATE t h 0 ; XGROUP POLICY t h $filter ; XREADGROUP GROUP h c STREAMS t >
COPY short t REPLACE ; XGROUP QUEUE t g DELETEFINISHED
COPY short t REPLACE ; XGROUP POLICY t g LEASE 60000 ; XEXTEND t g c $ids ; XGROUP PAUSE t g ; XGROUP RESUME t g
COPY short t REPLACE ; XGROUP POLICY t g LEASE 60000 DEADLETTER u ; XFAIL t g c reason FATAL $ids ; XADD u * a 1 ; \
    XREDRIVE u t g COUNT 10000
XREADGROUP GROUP g c STREAMS stream 0
XCLAIM stream g c 0 $ids
XAUTOCLAIM stream g c 0 0 COUNT 10000
COPY short t REPLACE ; XNACK t g FAIL IDS 10000 $ids
COPY short t REPLACE ; XCAPACITY t MAXUNFINISHED 100000 ; XINFO CAPACITY t ; XCFGSET t IDMP-MAXSIZE 10000 ; \
    XIDMPRECORD t $long $long 1-0 ; XSETID t 200000-0
XRANGE stream - + ; XREVRANGE stream + -
XHISTORY stream a
XREAD STREAMS stream stream stream 0 0 0
XPENDING stream g ; XPENDING stream g - + 100000 ; XPENDING stream g IDLE 100000000 - + 10
XINFO STREAM stream FULL COUNT 0
XINFO STREAM groups FULL COUNT 0
XINFO GROUPS groups ; XINFO CAPACITY groups
XINFO CONSUMERS groups 0
XADD groups MAXLEN 0 ACKED * a 1
XSCHEDULE ADD t NAME a DELAY 60000 a $entry ; XSCHEDULE TRIGGER t a
XSCHEDULE CANCEL later $ids ; XSCHEDULE RUN later $ids
XSCHEDULE LIST later COUNT 10000
! XSCHEDULE REPEAT t a TZ Europe/Berlin CRON $skipped-hour a 1
! XSCHEDULE REPEAT t a TZ Europe/Berlin CRON $no-such-day a 1
XSCHEDULE REPEAT t a CRON $rare-day a $entry ; XSCHEDULE PAUSE t a ; XSCHEDULE RESUME t a ; XSCHEDULE DEL t a
XSCHEDULE NAMES cron COUNT 1000
SET t 1 ; XSCHEDULE NAMES cron COUNT 1000
XDEFAULTS SET g* POLICY LEASE 1000 ; XDEFAULTS PREVIEW g* 0 ; XDEFAULTS LIST ; XDEFAULTS DEL g*
XGROUP CREATE t g 0 MKSTREAM ; XDEFAULTS SET t POLICY $filter ; XDEFAULTS APPLY t 0 ; XDEFAULTS DEL t ; DEL t
XQUOTA SET key: MAXKEYS 1000000 ; XQUOTA LIST ; XQUOTA DEL key:

PUBLISH channel $value ; SPUBLISH channel $value
PSUBSCRIBE $patterns ; PUBLISH $long a ; PUBLISH $long a ; PUBLISH $long a ; PUBLISH $long a ; PUBSUB NUMPAT
PSUBSCRIBE $patterns ; PUNSUBSCRIBE
PSUBSCRIBE $classes ; PUBLISH 0123456789 a ; PUBLISH 0123456789 a ; PUBLISH 0123456789 a ; PUNSUBSCRIBE
PSUBSCRIBE $ranges ; PUBLISH $long a ; PUBLISH $long a ; PUBLISH $long a ; PUNSUBSCRIBE
SUBSCRIBE $keys ; PUBSUB CHANNELS $pattern ; UNSUBSCRIBE
SSUBSCRIBE $keys ; PUBSUB SHARDCHANNELS $pattern ; SUNSUBSCRIBE
PUBSUB NUMSUB $names ; PUBSUB SHARDNUMSUB $names

EVAL $declare 0
EVAL $call 0 XSCHEDULE NAMES cron COUNT 1000
EVAL $call 0 KEYS $pattern
EVAL $script 0 $names ; EVAL_RO $script 0 $value
SCRIPT LOAD $script ; EVALSHA $sha 0 $names ; EVALSHA_RO $sha 0 $value
FCALL f 0 $names ; FCALL_RO f 0 $value
SCRIPT EXISTS $names ; SCRIPT FLUSH
FUNCTION LOAD REPLACE $library ; FUNCTION LIST LIBRARYNAME $pattern ; FUNCTION DUMP ; FUNCTION DELETE library ; FUNCTION FLUSH
! FUNCTION RESTORE $value

MULTI ; SINTERCARD 3 set set set ; SINTERCARD 3 set set set ; SINTERCARD 3 set set set ; SINTERCARD 3 set set set ; EXEC
MULTI ; HGETALL hash ; LRANGE list 0 -1 ; ZRANGE zset 0 -1 WITHSCORES ; SMEMBERS set ; EXEC
MULTI ; KEYS $pattern ; KEYS * ; SSCAN long-set 0 COUNT 5000 MATCH $pattern ; BITCOUNT string ; DIGEST string ; EXEC
MULTI ; XSCHEDULE NAMES cron COUNT 1000 ; XSCHEDULE NAMES cron COUNT 1000 ; XSCHEDULE NAMES cron COUNT 1000 ; EXEC
MULTI ; SADD t $names ; DISCARD

PING $value ; ECHO $value
! AUTH team $value ; AUTH nobody $value ; HELLO 3 AUTH nobody $value
ACL SETUSER other reset $key-patterns ; ACL GETUSER other ; ACL LIST ; ACL DELUSER other
ACL DRYRUN patterns MGET $keys
! CLIENT SETNAME $value ; CLIENT SETINFO LIB-NAME $value
CLIENT LIST ; CLIENT INFO ; INFO everything
COMMAND ; COMMAND DOCS ; COMMAND LIST FILTERBY PATTERN $pattern
COMMAND INFO $watched ; COMMAND GETKEYS MGET $names
CONFIG GET $keys
CONFIG GET $classes $ranges
LATENCY HISTOGRAM $names ; LATENCY RESET $names
! CLUSTER KEYSLOT $value
SLOWLOG GET -1
FLUSHALL
"""

# The work of these depends neither on their arguments nor on the data. The subcommands HELP are like them.
CONSTANT = """
STRLEN string ; GETBIT string 1 ; HLEN hash ; LLEN list ; SCARD set ; ZCARD zset ; XLEN stream ; TYPE set ; DBSIZE
TTL set ; PTTL set ; EXPIRETIME set ; PEXPIRETIME set ; PERSIST set ; MEMORY USAGE set
OBJECT ENCODING set ; OBJECT FREQ set ; OBJECT IDLETIME set ; OBJECT REFCOUNT set
XGROUP CREATECONSUMER stream g c ; XINFO POLICY stream g ; XINFO KEYFIELD stream
FUNCTION KILL ; FUNCTION STATS ; SCRIPT KILL
ACL CAT ; ACL GENPASS 4096 ; ACL LOG 1000 ; ACL USERS ; ACL WHOAMI
CLIENT GETNAME ; CLIENT ID ; CLIENT KILL ID 0 ; CLIENT NO-EVICT on ; CLIENT NO-TOUCH on ; CLIENT REPLY ON ; CLIENT UNBLOCK 0
COMMAND COUNT ; CONFIG SET slowlog-max-len 128 ; LATENCY HISTORY command ; LATENCY LATEST ; MODULE LIST ; SLOWLOG LEN ; \
    SLOWLOG RESET
ASKING ; READONLY ; READWRITE ; ROLE ; TIME ; WAIT 0 0 ; WAITAOF 0 0 0 ; RESET
CLUSTER INFO ; CLUSTER MYID ; CLUSTER MYSHARDID ; CLUSTER NODES ; CLUSTER REPLICAS a ; CLUSTER SLAVES a ; \
    CLUSTER SHARDS ; CLUSTER SLOTS
SENTINEL CKQUORUM a ; SENTINEL GET-MASTER-ADDR-BY-NAME a ; SENTINEL MASTER a ; SENTINEL MASTERS ; SENTINEL MYID
SENTINEL REPLICAS a ; SENTINEL SENTINELS a ; SENTINEL SLAVES a
CONFIG RESETSTAT ; QUIT
"""
