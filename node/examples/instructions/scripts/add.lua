-- Adds a job to a queue, with 10 calls. ARGV: the packed description, the data, the packed options.
local call = redis.call
local description, options = cmsgpack.unpack(ARGV[1]), cmsgpack.unpack(ARGV[3])
local prefix, name, timestamp = description[1], description[3], description[4]

local id = call("INCR", KEYS[4]) .. ""
local events_max = call("HGET", KEYS[3], "opts.maxLenEvents") or 10000
if call("EXISTS", prefix .. id) == 1 then
    return -1
end
call("HMSET", prefix .. id, "name", name, "data", ARGV[2], "opts", cjson.encode(options), "timestamp", timestamp,
    "delay", options.delay or 0, "priority", options.priority or 0)
call("XADD", KEYS[8], "*", "event", "added", "jobId", id, "name", name)

local queue = call("HMGET", KEYS[3], "paused", "concurrency", "max", "duration")
call("LLEN", KEYS[7])
call("LPUSH", queue[1] and KEYS[2] or KEYS[1], id)
call("ZADD", KEYS[9], 0, "0")
call("XADD", KEYS[8], "MAXLEN", "~", events_max, "*", "event", "waiting", "jobId", id)
return id
