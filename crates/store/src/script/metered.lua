-- Wraps the variable-cost C functions in Lua's standard library so that they are charged to the
-- script's budget. Returns the metering functions for instrumented code (see bytecode.rs).
--
-- The wrappers only use upvalues, because scripts can modify the libraries. In Redis 6.2, they can
-- also change a function's environment.
local native = ...
local error, next, pcall, rawget, select, tonumber, type = error, next, pcall, rawget, select, tonumber, type
local spend, locate, to_int, COPIED_BYTES = native.spend, native.locate, native.to_int, native.COPIED_BYTES
local string, table, coroutine = string, table, coroutine

-- Calls into Rust are slow, so small charges are batched.
local debt = 0
local function charge(units)
    debt = debt + units
    if debt > 1000 then
        units, debt = debt, 0
        spend(units)
    end
end

-- Handles the results of calling a C function through `pcall`. An error is rethrown as if the
-- script had called the function directly.
local function check(ok, ...)
    if ok then
        return ...
    end
    error(locate((...)), 0)
end

local function length(value)
    return type(value) == "string" and #value or 0
end

local function is_text(value)
    local kind = type(value)
    return kind == "string" or kind == "number"
end

-- Converts an argument to an integer, like `luaL_optint`. Returns the default for invalid
-- arguments, since the C function will reject them anyway.
local function int(value, default)
    value = tonumber(value)
    if not value then
        return default
    elseif value % 1 == 0 and value > -2 ^ 31 and value < 2 ^ 31 then
        return value
    end
    return to_int(value)
end

-- Replaces a function with a wrapper that first calls `meter` with the same arguments.
-- `select(1, ...)` prevents a tail call, which would drop the stack frame that `locate` needs.
local function wrap(library, name, meter)
    local original = library[name]
    library[name] = function(...)
        meter(...)
        return select(1, check(pcall(original, ...)))
    end
end

local function compare(a, b)
    if type(a) == "string" and type(b) == "string" then
        charge((#a < #b and #a or #b) / 4)
    end
end

-- Strings

local function per_byte(text)
    charge(length(text))
end
wrap(string, "lower", per_byte)
wrap(string, "upper", per_byte)
wrap(string, "reverse", per_byte)

-- Only Windows needs this replacement (see format.rs).
if native.expand_integers then
    local format, expand_integers = string.format, native.expand_integers
    function string.format(...)
        local ok, text = pcall(format, expand_integers(...))
        if not ok then
            error(text, 0)
        end
        return text
    end
end

wrap(string, "format", function(...)
    local values, units = { ... }, 0
    for i = 1, select("#", ...) do
        local value = values[i]
        units = units + (type(value) == "string" and #value / 4 or 40)
    end
    charge(units)
end)

local sub, byte, dump = string.sub, string.byte, string.dump
function string.sub(...)
    local ok, part = pcall(sub, ...)
    if not ok then
        check(ok, part)
    elseif #part > COPIED_BYTES then
        charge(#part / COPIED_BYTES)
    end
    return part
end

local function counted(...)
    charge(select("#", ...) * 4)
    return ...
end

function string.byte(...)
    local text, first, last = ...
    if last == nil and type(text) == "string" and type(first) == "number" then
        return byte(text, first)
    end
    return counted(check(pcall(byte, ...)))
end

function string.dump(...)
    local chunk = check(pcall(dump, ...))
    charge(#chunk)
    return chunk
end

function _G.tonumber(...)
    local value, base = ...
    if type(value) == "string" and #value > COPIED_BYTES then
        charge(#value)
    elseif value ~= nil and base == nil then
        return tonumber(value)
    end
    return (check(pcall(tonumber, ...)))
end

-- Patterns (pattern.rs)

local charge_find, charge_gmatch, charge_gsub = native.charge_find, native.charge_gmatch, native.charge_gsub
wrap(string, "find", function(text, pattern, init, plain)
    if is_text(text) and is_text(pattern) then
        charge_find(text, pattern, tonumber(init) or 1, not not plain)
    end
end)

wrap(string, "match", function(text, pattern, init)
    if is_text(text) and is_text(pattern) then
        charge_find(text, pattern, tonumber(init) or 1)
    end
end)

local gmatch, gsub = string.gmatch, string.gsub
function string.gmatch(...)
    local iterate, from, text, pattern = check(pcall(gmatch, ...)), 0, ...
    return function()
        from = charge_gmatch(text, pattern, from)
        return select(1, check(pcall(iterate)))
    end
end
string.gfind = string.gmatch

local function copied(value)
    charge(length(value) / COPIED_BYTES)
    return value
end

function string.gsub(...)
    local text, pattern, replacement, most = ...
    if is_text(text) and is_text(pattern) and (most == nil or tonumber(most)) then
        local matches, matched = charge_gsub(text, pattern, int(most, 2 ^ 31))
        -- Each `%0` in the replacement takes two bytes and expands to the whole match.
        charge(length(text) / COPIED_BYTES + length(replacement) * (matches + matched / COPIED_BYTES / 2))
        -- Callbacks are called without `pcall`, so that their errors keep the original line number.
        if type(replacement) == "function" then
            return gsub(text, pattern, function(...)
                return (copied((replacement(...))))
            end, most)
        elseif type(replacement) == "table" then
            return gsub(text, pattern, function(key)
                return (copied(replacement[key]))
            end, most)
        end
    end
    return select(1, check(pcall(gsub, ...)))
end

-- Tables

-- The C function overflows an `int` when it computes the size of a huge range (CVE-2025-46817).
wrap(_G, "unpack", function(list, first, last)
    if type(list) == "table" then
        local count = int(last, #list) - int(first, 1) + 1
        if count > 8000 then
            check(false, "too many results to unpack")
        elseif count > 0 then
            charge(count * 4)
        end
    end
end)

local function shift(list, position)
    if type(list) == "table" then
        local count = #list - int(position, #list)
        charge(count > 0 and count or 0)
    end
end

local insert, remove, sort = table.insert, table.remove, table.sort
function table.insert(...)
    local list, position = ...
    if select("#", ...) == 2 and type(list) == "table" then
        return insert(list, position)
    end
    shift(list, position)
    check(pcall(insert, ...))
end

function table.remove(...)
    local list, position = ...
    if position == nil and type(list) == "table" then
        return remove(list)
    elseif int(position, 0) > 0 then
        shift(list, position)
    end
    return select(1, check(pcall(remove, ...)))
end

wrap(table, "concat", function(list, separator, first, last)
    if type(list) == "table" then
        local bytes, gap = 0, length(separator)
        for i = int(first, 1), int(last, #list) do
            local value = rawget(list, i)
            local kind = type(value)
            if kind == "string" then
                bytes = bytes + #value + gap * 8
            elseif kind == "number" then
                bytes = bytes + 40 * COPIED_BYTES + gap * 8
            else
                break
            end
        end
        charge(bytes / COPIED_BYTES)
    end
end)

wrap(table, "maxn", function(list)
    if type(list) == "table" then
        for _ in next, list do
        end
    end
end)

-- These functions loop in C, so they can only be metered through their callback. Wrap it in a Lua
-- function so that the instruction hook fires.
local function in_lua(callback)
    return function(a, b)
        return (callback(a, b))
    end
end

for _, name in next, { "foreach", "foreachi" } do
    local original = table[name]
    table[name] = function(...)
        local list, callback = ...
        if type(list) == "table" and type(callback) == "function" then
            return original(list, in_lua(callback))
        end
        check(pcall(original, ...))
    end
end

local function numbers_ascending(a, b)
    return a < b
end

local function ascending(a, b)
    compare(a, b)
    return a < b
end

function table.sort(...)
    local list, less = ...
    if type(list) ~= "table" or less ~= nil and type(less) ~= "function" then
        check(pcall(sort, ...))
    end
    sort(list, less and in_lua(less) or type(rawget(list, 1)) == "number" and numbers_ascending or ascending)
end

-- Each coroutine has its own instruction counter and may finish before the hook fires.
local function new_counter()
    charge(native.HOOK_PERIOD)
end
wrap(coroutine, "create", new_counter)
wrap(coroutine, "wrap", new_counter)

local function concat_operand(value)
    if type(value) ~= "string" then
        charge(20)
    elseif #value > COPIED_BYTES then
        charge(#value / COPIED_BYTES)
    end
end

local function vararg(...)
    charge(select("#", ...) * 2)
end

return concat_operand, compare, vararg
