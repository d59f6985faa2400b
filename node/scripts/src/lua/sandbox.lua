-- Builds the read-only globals of scripts and libraries, and returns the entry points for engine.rs.
-- Scripts get only what is listed here. They cannot reach the globals of this file.

-- `standard` is the result of standard.lua.
local native, standard = ...

local error, pcall, xpcall, select, type, tostring, rawget = error, pcall, xpcall, select, type, tostring, rawget
local find, match, sub = string.find, string.match, string.sub
local resume = coroutine.resume

local function pick(source, names)
    local result = {}
    for name in string.gmatch(names, "%S+") do
        result[name] = assert(source[name], name)
    end
    return result
end

local function freeze(value)
    if type(value) == "table" and not table.isfrozen(value) then
        table.freeze(value)
        freeze(getmetatable(value))
        for _, field in next, value do
            freeze(field)
        end
    end
    return value
end

local strict = {
    __index = function(_, name)
        error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
    end,
}

local globals = pick(_G, [[assert error gcinfo getmetatable ipairs next pairs rawequal rawget rawset select setmetatable
    tonumber tostring type]])
globals._G = globals
globals._VERSION = "Lua 5.1"

-- Errors

-- Tells whether a stack could not grow. The text is the same for a lack of memory as for too many values in one call.
local function is_stack_error(text)
    return find(text, "stack overflow (", 1, true)
        or find(text, "too many results to unpack$")
        or find(text, "too many %a+ to resume$")
end

-- Every caught error passes through this function before a script sees it. It aborts the script if memory is exhausted.
local function caught(err)
    if err == "not enough memory" or err == "memory allocation error: block too big" then
        native.abort_for_memory()
    elseif type(err) == "string" and #err < 256 then
        if is_stack_error(err) and not native.has_memory_for_stack() then
            native.abort_for_memory()
        end
        local position = match(err, "^(.*)attempt to modify a readonly table$")
        if position then
            return position .. "Attempt to modify a readonly table"
        end
    end
    return err
end

local function results(ok, ...)
    if ok then
        return true, ...
    end
    return false, caught((...))
end

local function pcall_results(ok, ...)
    if ok then
        return true, ...
    end
    local err = caught((...))
    if type(err) ~= "table" then
        return false, err
    end
    local text = rawget(err, "err")
    if type(text) == "string" or type(text) == "number" then
        return false, text
    end
    return false, err, text
end

-- A failed handler hides its error. Those of this file fail only for a lack of memory, or at the greatest depth of calls.
local function xpcall_results(ok, ...)
    if not ok and ... == "error in error handling" and not native.has_memory_for_stack() then
        native.abort_for_memory()
    end
    return results(ok, ...)
end

function globals.pcall(...)
    return pcall_results(pcall(...))
end

function globals.xpcall(body, handler)
    return xpcall_results(xpcall(body, function(err)
        local _, result = results(pcall(handler, caught(err)))
        return result
    end))
end

local function raise(text)
    error({ err = "ERR " .. text })
end

-- The standard libraries of Lua 5.1

function globals.loadstring(source)
    return native.compile(source, globals)
end

function globals.load(reader)
    local pieces, piece = {}, reader()
    while piece and piece ~= "" do
        pieces[#pieces + 1], piece = piece, reader()
    end
    return globals.loadstring(table.concat(pieces))
end

globals.os = pick(os, "clock")

function globals.collectgarbage(option)
    return option == "count" and gcinfo() or 0
end

globals.coroutine = pick(coroutine, "create running status yield")

function globals.coroutine.resume(...)
    return results(resume(...))
end

local function wrap_results(ok, ...)
    if not ok then
        error(caught((...)), 0)
    end
    return ...
end

function globals.coroutine.wrap(body)
    local thread = coroutine.create(body)
    return function(...)
        return wrap_results(resume(thread, ...))
    end
end

for name, value in next, standard do
    globals[name] = value
end

getmetatable("").__index = globals.string
freeze(getmetatable(""))

globals.bit = native.bit
globals.cjson = native.cjson
globals.cmsgpack = native.cmsgpack
globals.struct = native.struct

-- The redis library

local redis = {
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
    REDIS_VERSION = native.version,
    REDIS_VERSION_NUM = native.version_number,
    call = native.call,
    pcall = native.pcall,
    acl_check_cmd = native.acl_check_cmd,
}
globals.redis = redis
globals.server = redis

function redis.error_reply(...)
    local text = ...
    if select("#", ...) ~= 1 or type(text) ~= "string" then
        return { err = "ERR wrong number or type of arguments" }
    end
    text = sub(text, 1, 1) == "-" and sub(text, 2) or text
    text = match(text, "^(.*[^\r\n])") or ""
    return { err = find(text, " ", 1, true) and text or "ERR " .. text }
end

function redis.status_reply(...)
    local text = ...
    if select("#", ...) ~= 1 or type(text) ~= "string" then
        return { err = "ERR wrong number or type of arguments" }
    end
    return { ok = text }
end

local function as_text(value)
    return type(value) == "number" and tostring(value) or type(value) == "string" and value or nil
end

function redis.sha1hex(...)
    if select("#", ...) ~= 1 then
        raise("wrong number of arguments")
    end
    return native.sha1(as_text((...)) or "")
end

function redis.log(level, ...)
    level = tonumber(level)
    if select("#", ...) == 0 then
        raise("redis.log() requires two arguments or more.")
    elseif not level then
        raise("First argument must be a number (log level).")
    elseif not (0 <= level and level < 4) then
        raise("Invalid log level.")
    end
    local values, words = { ... }, {}
    for index = 1, select("#", ...) do
        words[#words + 1] = as_text(values[index])
    end
    native.log(level, table.concat(words, " "))
end

function redis.setresp(...)
    if select("#", ...) ~= 1 then
        raise("redis.setresp() requires one argument.")
    end
    local version = tonumber((...))
    if version ~= 2 and version ~= 3 then
        raise("RESP version must be 2 or 3.")
    end
    native.setresp(version)
end

-- All writes are replicated, whatever the flags are.
function redis.set_repl(...)
    if select("#", ...) ~= 1 then
        raise("redis.set_repl() requires one argument.")
    end
    local flags = tonumber((...)) or 0
    if not (0 <= flags and flags < 4) then
        raise("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
    end
end

function redis.replicate_commands()
    return true
end

-- These two behave as in Redis outside a debugging session.
function redis.breakpoint()
    return false
end

function redis.debug() end

freeze(setmetatable(globals, strict))

-- Function libraries

-- The calls of register_function while a library's code runs, and nil at other times.
local registered

local ARGUMENT_TYPES = {
    function_name = { "string", "function_name argument given to redis.register_function must be a string" },
    description = { "string", "description argument given to redis.register_function must be a string" },
    callback = { "function", "callback argument given to redis.register_function must be a function" },
    flags = { "table", "flags argument to redis.register_function must be a table representing function flags" },
}

local function named_arguments(arguments)
    if type(arguments) ~= "table" then
        raise("calling redis.register_function with a single argument is only applicable to Lua table "
            .. "(representing named arguments).")
    end
    local result = {}
    for name, value in next, arguments do
        if type(name) ~= "string" then
            raise("named argument key given to redis.register_function is not a string")
        end
        name = string.lower(name)
        local expected = ARGUMENT_TYPES[name] or raise("unknown argument given to redis.register_function")
        if type(value) ~= expected[1] then
            raise(expected[2])
        end
        result[name] = value
    end
    if not result.function_name then
        raise("redis.register_function must get a function name argument")
    elseif not result.callback then
        raise("redis.register_function must get a callback argument")
    end
    return result
end

local loader = pick(redis, "log LOG_DEBUG LOG_VERBOSE LOG_NOTICE LOG_WARNING REDIS_VERSION REDIS_VERSION_NUM")

function loader.register_function(...)
    local count, name, callback = select("#", ...), ...
    if not registered then
        raise("redis.register_function can only be called on FUNCTION LOAD command")
    elseif count == 1 then
        registered[#registered + 1] = named_arguments(name)
    elseif count ~= 2 then
        raise("wrong number of arguments to redis.register_function")
    elseif type(name) ~= "string" then
        raise("first argument to redis.register_function must be a string")
    elseif type(callback) ~= "function" then
        raise("second argument to redis.register_function must be a function")
    else
        registered[#registered + 1] = { function_name = name, callback = callback }
    end
end

setmetatable(loader, strict)
local loading_globals = freeze(setmetatable({ redis = loader, server = loader, __length = standard.__length }, strict))

-- A library sees only the loader while its code runs, and all globals while one of its functions runs.
local library_metatable = {}
local library_globals = table.freeze(setmetatable({}, library_metatable))

local function list_functions(library)
    local functions = {}
    registered, library_metatable.__index = functions, loading_globals
    library()
    registered, library_metatable.__index = nil, globals
    return functions[1] and functions
end

local function run_function(library, name, keys, arguments)
    for _, registration in ipairs(list_functions(library)) do
        if registration.function_name == name then
            return registration.callback(keys, arguments)
        end
    end
    raise("Function not found")
end

-- Entry points

-- Returns the text of an error reply, and the innermost position in the user's code.
local function describe(err)
    err = caught(err)
    local position
    for level = 2, 20 do
        local source, line = debug.info(level, "sl")
        if source and source ~= "[C]" and source ~= "sandbox" then
            position = source .. ":" .. line
            break
        end
    end
    if type(err) == "table" then
        return { as_text(rawget(err, "err")) or "ERR unknown error", position }
    end
    local text = tostring(err)
    return { "ERR " .. (position and string.gsub(text, "^sandbox:%d+", position) or text), position }
end

-- Returns true and the result of the body, or false, the text of the error and its position.
local function run(body, ...)
    registered = nil
    local ok, result = xpcall(body, describe, ...)
    if ok then
        return true, result
    elseif type(result) == "table" then
        return false, result[1], result[2]
    end
    local _, err = xpcall_results(false, result)
    return false, "ERR " .. tostring(err)
end

return {
    globals = globals,
    library_globals = library_globals,
    run_script = run,
    run_function = function(...)
        return run(run_function, ...)
    end,
    list_functions = function(...)
        return run(list_functions, ...)
    end,
}
