-- Sets up the script environment. Runs once per interpreter, while `_G` is still unmodified.
local native = ...
local G = _G
local error, getmetatable, rawset, setmetatable, type = error, getmetatable, rawset, setmetatable, type
local ipairs, newproxy, rawget, setfenv = ipairs, newproxy, rawget, setfenv
local pcall, xpcall, resume, tostring, text_of = pcall, xpcall, coroutine.resume, tostring, table.concat
local byte, format = string.byte, string.format

for _, name in ipairs(native.removed) do
    G[name] = nil
end

-- Native functions raise error objects. Convert them to strings before the script sees them.
local function caught(ok, ...)
    if ok then
        return true, ...
    end
    return false, native.caught((...))
end

function G.pcall(...)
    return caught(pcall(...))
end

-- A script that has exceeded a limit must be terminated, even if its error handler failed or was
-- never called.
local function handled(ok, ...)
    if not ok then
        native.caught((...))
    end
    return ok, ...
end

function G.xpcall(f, handler)
    return handled(xpcall(f, function(err)
        return handler(native.caught(err))
    end))
end

function G.coroutine.resume(...)
    return caught(resume(...))
end

function G.loadstring(text, name)
    for position, value in ipairs({ text or false, name }) do
        if type(value) ~= "string" and type(value) ~= "number" then
            local got = type(position == 1 and text or position == 2 and name or nil)
            error(native.locate(format("bad argument #%d to '?' (string expected, got %s)", position, got)), 0)
        end
    end
    if byte(text) == 27 then
        return nil, "attempt to load chunk with wrong mode"
    end
    return native.compile(text, name or text)
end

function G.load(read, name)
    local parts = {}
    for part in read do
        if part == "" then
            break
        end
        parts[#parts + 1] = part
    end
    return G.loadstring(text_of(parts), name or "=(load)")
end

-- Real memory addresses vary between runs, so each object is assigned a sequential fake address on
-- first use.
local numbers, count = setmetatable({}, { __mode = "k" }), 0
function G.tostring(...)
    local value = ...
    local kind = type(value)
    if kind == "number" and value ~= value then
        return "-nan"
    elseif value == native.null then
        return "userdata: (nil)"
    elseif kind ~= "table" and kind ~= "function" and kind ~= "userdata" and kind ~= "thread" then
        return tostring(...)
    end
    local meta = getmetatable(value)
    if type(meta) == "table" and meta.__tostring then
        return tostring(value)
    end
    if not numbers[value] then
        count = count + 1
        numbers[value] = count
    end
    return format("%s: 0x7f%010x", kind, numbers[value] * 64)
end

-- Memory usage depends on the platform, so always report zero.
function G.collectgarbage()
    return 0
end
G.gcinfo = G.collectgarbage
if G.print then
    function G.print() end
end

-- Finalizers are unsafe: they run with hooks disabled, which bypasses the budget, and they also run
-- while the interpreter is closing (CVE-2024-46981). Scripts therefore get a stand-in for a proxy's
-- real metatable. The real one forwards every metamethod except `__gc` to the stand-in.
if G.newproxy then
    local events = { "add", "sub", "mul", "div", "mod", "pow", "unm", "concat", "len", "lt", "le", "call" }
    function G.newproxy(kind)
        local proxy = newproxy(kind)
        if kind == true then
            local meta, stand_in = getmetatable(proxy), {}
            for _, event in ipairs(events) do
                local key = "__" .. event
                meta[key] = function(...)
                    return stand_in[key](...)
                end
            end
            function meta.__eq(a, b)
                return stand_in.__eq and stand_in.__eq(a, b)
            end
            function meta.__tostring(self)
                return stand_in.__tostring(self)
            end
            function meta.__index(self, key)
                local index = stand_in.__index
                if type(index) == "function" then
                    return index(self, key)
                end
                return index[key]
            end
            function meta.__newindex(self, key, value)
                local index = stand_in.__newindex
                if type(index) == "function" then
                    return index(self, key, value)
                end
                index[key] = value
            end
            meta.__metatable = stand_in
        end
        return proxy
    end
end

G.rawset, G.setmetatable = native.rawset, native.setmetatable
G.string.rep = native.rep
G.math.random, G.math.randomseed = native.random, native.randomseed
for name, value in pairs(native.globals) do
    G[name] = value
end

-- Prevent scripts from adding fields to the globals or the standard libraries.
local function protect(t, meta)
    meta.__newindex = function()
        error("Attempt to modify a readonly table", 2)
    end
    setmetatable(t, meta)
    native.protect(t)
end

for _, name in ipairs({ "redis", "server", "string", "table", "math", "coroutine", "os" }) do
    if G[name] then
        protect(G[name], {})
    end
end

-- Bundled libraries are created lazily on first access.
local function made(name)
    local library = native.library(name)
    if library then
        rawset(G, name, library)
    end
    return library
end

local function missing(name)
    return "Script attempted to access nonexistent global variable '" .. tostring(name) .. "'"
end

protect(G, {
    __index = function(_, name)
        local library = made(name)
        if library then
            return library
        end
        error(missing(name), 2)
    end,
})

-- A library can only access `native.api` while it is loading. Its registered functions can access
-- the normal script globals.
protect(native.api, {
    __index = function(_, member)
        error(missing(member), 2)
    end,
})
local is_loaded, library_globals = false, {}
protect(library_globals, {
    __index = function(_, global)
        local value
        if is_loaded then
            value = rawget(G, global)
            if value == nil then
                value = made(global)
            end
        elseif global == "redis" or global == "server" and native.globals.server then
            value = native.api
        end
        if value == nil then
            error(missing(global), 2)
        end
        return value
    end,
})

-- Resets the sandbox's own state, and returns the function to run. For a library, that function
-- loads it and then calls its function `name`, unless `name` is empty.
local function prepare(main, keys, arguments, name)
    if count > 0 then
        numbers, count = setmetatable({}, { __mode = "k" }), 0
    end
    -- Functions receive their keys and arguments as parameters instead of globals.
    rawset(G, "KEYS", not name and keys or nil)
    rawset(G, "ARGV", not name and arguments or nil)
    if not name then
        return main
    end
    local callbacks = {}
    native.callbacks, is_loaded = callbacks, false
    setfenv(main, library_globals)
    return function()
        main()
        is_loaded = true
        if name ~= "" then
            local result = callbacks[name](keys, arguments)
            return result
        end
    end
end

return xpcall, prepare
