-- Returns the libraries math, string and table of Lua 5.1, and `unpack`. Each function here corrects a difference of Luau's.

local native = ...

local type, select, tonumber, rawget, rawset, rawlen, unpack = type, select, tonumber, rawget, rawset, rawlen, unpack
local byte, find, format, gmatch, gsub = string.byte, string.find, string.format, string.gmatch, string.gsub
local match, rep, sub = string.match, string.rep, string.sub
local concat, insert, remove, sort = table.concat, table.insert, table.remove, table.sort
local ldexp, log, modf = math.ldexp, math.log, math.modf

local function pick(source, names)
    local result = {}
    for name in gmatch(names, "%S+") do
        result[name] = assert(source[name], name)
    end
    return result
end

local math = pick(math, [[abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp huge log10 max min modf pi pow rad sin
    sinh sqrt tan tanh]])
local string = pick(string, "char len lower reverse upper")
local table = pick(table, "foreach foreachi getn maxn")

-- A position in a string has 64 bits in Lua 5.1, and 32 in Luau.
local function position(value)
    local number = value and tonumber(value)
    return number and number >= 2 ^ 31 and number < 2 ^ 63 and 2 ^ 31 - 1 or value
end

-- Of another integer, Lua 5.1 keeps the lowest 32 bits.
local function int(value)
    local number = value and tonumber(value)
    if not number or (number > -2 ^ 31 and number < 2 ^ 31) then
        return value
    end
    return number > -2 ^ 63 and number < 2 ^ 63 and (modf(number) % 2 ^ 32 + 2 ^ 31) % 2 ^ 32 - 2 ^ 31 or 0
end

-- math

math.mod = math.fmod
math.random = native.random
math.randomseed = native.randomseed

function math.log(number)
    return log(number)
end

function math.ldexp(number, exponent)
    return ldexp(number, int(exponent))
end

-- string

local function before_zero(text)
    return match(text, "^%Z*")
end

local LETTERS = { ["%g"] = "g", ["%G"] = "G" }

-- A pattern ends at a zero byte, and has no class %g.
local function for_luau(pattern)
    if type(pattern) == "string" and find(pattern, "[%zgG]") then
        return (gsub(before_zero(pattern), "%%.", LETTERS))
    end
    return pattern
end

-- A search that would begin after the end of the text begins at the end.
local function start_in(text, start)
    start = position(start)
    local number = start and tonumber(start)
    if number and number > 1 and number < 2 ^ 63 and (type(text) == "string" or type(text) == "number") then
        return math.min(number, string.len(text) + 1)
    end
    return start
end

function string.sub(text, first, last)
    return sub(text, position(first), position(last))
end

function string.byte(text, first, last)
    return byte(text, position(first), position(last))
end

function string.rep(text, count)
    return rep(text, int(count))
end

function string.find(text, pattern, start, plain)
    start = start_in(text, start)
    if type(pattern) ~= "string" then
        return find(text, pattern, start, plain)
    elseif not plain and find(pattern, "^[^%z%^$*+?.(%[%%-]*[%^$*+?.(%[%%-]") then
        return find(text, for_luau(pattern), start)
    elseif #pattern > 32 then
        -- Luau's search for plain text takes quadratic time and cannot be interrupted.
        return native.find(text, pattern, start)
    end
    return find(text, pattern, start, true)
end

function string.match(text, pattern, start)
    return match(text, for_luau(pattern), start_in(text, start))
end

function string.gmatch(text, pattern)
    return gmatch(text, for_luau(pattern))
end

string.gfind = string.gmatch

local function unescape(character)
    return character == "" and "\0" or not find(character, "[%d%%]") and character
end

-- In a replacement, % can precede any character. At the end it stands for a zero byte.
function string.gsub(text, pattern, replacement, count)
    if type(replacement) == "string" and find(replacement, "%", 1, true) then
        replacement = gsub(replacement, "%%(.?)", unescape)
    end
    return gsub(text, for_luau(pattern), replacement, int(count))
end

-- Each formatted value ends at its first zero byte, except for a string of 100 bytes or more without a precision.
function string.format(template, ...)
    local result = format(template, ...)
    if not find(result, "\0", 1, true) then
        return result
    end
    local values, used = { ... }, 0
    return (gsub(template, "%%[-+ #%d.]*.", function(directive)
        if directive == "%%" then
            return "%"
        end
        used = used + 1
        local value = values[used]
        if find(directive, "^[^.]*s$") and type(value) == "string" and #value >= 100 then
            return value
        end
        return before_zero(format(directive, value))
    end))
end

-- table

function table.concat(list, separator, first, last)
    return concat(list, separator, int(first), int(last))
end

function table.remove(list, index)
    return remove(list, int(index))
end

-- An index below 1 also moves the elements from there on.
function table.insert(list, ...)
    if select("#", ...) ~= 2 then
        return insert(list, ...)
    end
    local index, value = int((...)), select(2, ...)
    local first = modf(tonumber(index) or 1)
    if first < 1 then
        for moved = rawlen(list), first, -1 do
            rawset(list, moved + 1, rawget(list, moved))
        end
    end
    insert(list, index, value)
end

local function less(a, b)
    return a < b
end

-- Luau's sort can be interrupted only in a comparison function.
function table.sort(list, compare)
    sort(list, compare or less)
end

return {
    math = math,
    string = string,
    table = table,
    unpack = function(list, first, last)
        return unpack(list, int(first), int(last))
    end,
    -- source.rs replaces `#value` with `__length ^ value`.
    __length = setmetatable({}, {
        __pow = function(_, value)
            return type(value) == "table" and rawlen(value) or #value
        end,
    }),
}
