-- Completes a job and takes the next one, with 20 calls.
-- ARGV: the id, the time, the field and the value of the result, the new state, whether to take a job, the prefix, the packed options.
local call = redis.call
local id, timestamp, prefix, options = ARGV[1], ARGV[2], ARGV[7], cmsgpack.unpack(ARGV[8])
local job = KEYS[12]

call("EXISTS", job)
call("SCARD", job .. ":dependencies")
if call("GET", job .. ":lock") == options.token then
    options.had_lock = true
end
call("DEL", job .. ":lock")
local attributes = call("HMGET", job, "parentKey", "parent", "deid")
call("LREM", KEYS[2], -1, id)
local events_max = call("HGET", KEYS[9], "opts.maxLenEvents") or 10000
call("XTRIM", KEYS[4], "MAXLEN", "~", events_max)
call("HINCRBY", job, "atm", 1)
if not attributes[1] and options.keepJobs.count ~= 0 then
    call("ZADD", KEYS[11], timestamp, id)
    call("HSET", job, ARGV[3], ARGV[4], "finishedOn", timestamp)
end
call("XADD", KEYS[4], "*", "event", ARGV[5], "jobId", id, ARGV[3], ARGV[4], "prev", "active")

local queue = call("HMGET", KEYS[9], "paused", "concurrency", "max", "duration")
local due = call("ZRANGEBYSCORE", KEYS[7], 0, (tonumber(timestamp) + 1) * 0x1000 - 1, "LIMIT", 0, 1000)
if queue[1] or #due > 0 or ARGV[6] ~= "1" then
    return 0
end
local next_id = call("RPOPLPUSH", KEYS[1], KEYS[2])
local next_job = prefix .. next_id
call("SET", next_job .. ":lock", options.token, "PX", options.lockDuration)
call("XADD", KEYS[4], "*", "event", "active", "jobId", next_id, "prev", "waiting")
call("HMSET", next_job, "processedOn", timestamp, "pb", options.name)
call("HINCRBY", next_job, "ats", 1)
return { call("HGETALL", next_job), next_id, 0, 0 }
