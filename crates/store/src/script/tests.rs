//! Tests of the script sandbox and its resource limits.

use super::budget::OUT_OF_MEMORY;
use super::*;

/// Replies to every command with its arguments.
struct Echo {
    heap_allowance: u64,
}

impl ScriptHost for Echo {
    fn call(&mut self, command: Args) -> Result<Reply, String> {
        Ok(match command[0].as_slice() {
            b"many" => Reply::Array(vec![Reply::bulk("x"); 20_000]),
            _ => Reply::Array(command.into_iter().map(Reply::Bulk).collect()),
        })
    }

    fn take_processed_bytes(&mut self) -> u64 {
        0
    }

    fn heap_allowance(&mut self, _: u64) -> u64 {
        self.heap_allowance
    }

    fn is_out_of_memory(&self) -> bool {
        false
    }

    fn allows(&self, _: &Args) -> Result<bool, String> {
        Ok(true)
    }

    fn log(&mut self, _: Level, _: &[u8]) {}

    fn set_replication(&mut self, _: bool) {}
}

const REDIS_6: Release = Release::Redis(6, 2, 14);
const REDIS_7: Release = Release::Redis(7, 0, 15);
/// A small budget keeps the tests fast.
const WORK: u64 = 5_000_000;

fn execute(
    text: &str,
    release: Release,
    instruction_budget: u64,
    heap: u64,
) -> (Reply, ScriptTermination) {
    let (goal, text) = (ScriptMode::Script, text.as_bytes());
    let call = ScriptCall {
        mode: goal,
        text,
        digest: "",
        keys: &[],
        arguments: &[],
        release,
        instruction_budget,
    };
    run(call, &mut Echo { heap_allowance: heap }, &Cell::new(ScriptRandom::seeded(0)))
}

fn eval(text: &str) -> Reply {
    execute(text, REDIS_7, WORK_MAX, u64::MAX).0
}

#[track_caller]
fn assert_endless(text: &str) {
    let (reply, termination) = execute(text, REDIS_7, WORK, u64::MAX);
    assert_eq!(termination, ScriptTermination::BudgetExceeded, "{text}: {reply:?}");
    assert!(
        reply.error().is_some_and(|error| error.contains("killed by user")),
        "{text}: {reply:?}"
    );
}

#[track_caller]
fn assert_error(text: &str, message: &str) {
    let reply = eval(text);
    assert!(reply.error().is_some_and(|error| error.contains(message)), "{text}: {reply:?}");
}

fn check_kill_is_final(spin: &str) {
    for body in [
        "",
        "pcall(spin)",
        "xpcall(spin, spin)",
        "xpcall(spin, function() end)",
        "xpcall(error, spin)",
        "coroutine.resume(coroutine.create(spin))",
        "pcall(coroutine.wrap(spin))",
        "pcall(table.sort, {1, 2, 3}, spin)",
        "pcall(string.gsub, 'x', 'x', spin)",
        "pcall(load, spin)",
        "redis.pcall('ping')",
    ] {
        assert_endless(&format!("local function spin() {spin} end while true do {body} end"));
    }
}

#[test]
#[ignore = "slow"]
fn short_coroutines_are_charged() {
    // None of the coroutines runs long enough to trigger the instruction hook.
    assert_endless(
        "local function f(n) if n > 0 then for i = 1, 9 do coroutine.wrap(f)(n - 1) end end end f(30)",
    );
}

#[test]
fn a_script_cannot_catch_the_kill_and_continue() {
    check_kill_is_final("while true do end");
}

#[test]
#[ignore = "slow"]
fn a_script_cannot_catch_the_kill_of_a_counted_loop() {
    check_kill_is_final("while KEYS do end");
}

#[test]
fn an_empty_loop_ends_like_any_other_infinite_loop() {
    for text in [
        "while true do BODY end",
        "local a = 1\nwhile 1 do BODY end",
        "local a = 1 local function f()\nif a then while 1 do BODY end end end\nf()",
        "coroutine.wrap(function() while true do BODY end end)()",
    ] {
        for release in [REDIS_6, REDIS_7] {
            let counted = execute(&text.replace("BODY", "local x = 1"), release, 100_000, u64::MAX);
            assert_eq!(counted.1, ScriptTermination::BudgetExceeded);
            assert_eq!(execute(&text.replace("BODY", ""), release, WORK_MAX, u64::MAX), counted);
        }
    }
    assert_eq!(eval("if KEYS[1] then while true do end end return 1"), Reply::Int(1));
    assert_eq!(eval("while KEYS[1] do end repeat until KEYS return 1"), Reply::Int(1));
}

/// The loops are too short to exhaust the budget on instruction count alone, so this only passes if
/// the operations themselves are charged.
fn check_large_operations(stride: usize) {
    const SETUP: &str = "local s = ('1'):rep(400000) local z = s .. 'z' \
        local t = {} for i = 1, 7000 do t[i] = i end";
    let cheap =
        execute(&format!("{SETUP} for i = 1, 2000 do local x = #s end"), REDIS_7, WORK, u64::MAX);
    assert_eq!(cheap, (Reply::Nil, ScriptTermination::Finished));
    let operations = [
        "local x = s .. 'a'",
        "local x = s < z",
        "local x = s >= z",
        "loadstring('local s = ... return s .. s')(s)",
        "s:rep(2)",
        "s:upper()",
        "s:lower()",
        "s:reverse()",
        "s:sub(2)",
        "s:byte(1, 7000)",
        "('%q'):format(s)",
        "s:find('z', 1, true)",
        "s:find('z')",
        "s:match('%a')",
        "s:gmatch('%a')()",
        "s:gfind('%a')()",
        "s:gsub('%a', '')",
        "('x'):gsub('x', s)",
        "('x'):gsub('x', {x = s})",
        "tonumber(s)",
        "unpack(t)",
        "table.concat(t)",
        "table.concat({s, s})",
        "table.sort(t)",
        "table.sort({s, z})",
        "table.insert(t, 1, 0)",
        "table.remove(t, 1)",
        "table.maxn(t)",
        "table.foreach(t, math.randomseed)",
        "table.foreachi(t, math.randomseed)",
        "pcall(error, s)",
        "loadstring(s)",
        "cjson.encode(t)",
        "cjson.encode(s)",
        "pcall(cjson.decode, z)",
        "cmsgpack.pack(t)",
        "cmsgpack.pack(s)",
        "struct.pack('s', s)",
        "pcall(struct.unpack, 's', s)",
        "redis.sha1hex(s)",
        "redis.status_reply(redis.error_reply(s).err)",
        "redis.log(redis.LOG_DEBUG, s)",
        "redis.call('echo', s)",
        "redis.call('many')",
        "redis.acl_check_cmd('get', s)",
    ];
    for operation in operations.into_iter().step_by(stride) {
        assert_endless(&format!("{SETUP} for i = 1, 2000 do {operation} end"));
    }
    assert_endless(
        "local function f(n, ...) if n > 0 then return f(n - 1, n, ...) end end f(9000)",
    );
}

#[test]
fn operations_on_large_values_are_charged() {
    check_large_operations(10);
}

#[test]
#[ignore = "slow"]
fn all_operations_on_large_values_are_charged() {
    check_large_operations(1);
}

fn check_expensive_operations(stride: usize) {
    const SHARED: &str = "local t = {} for i = 1, 60 do t = {t, t, t, t} end";
    let texts = [
        "return ('a'):rep(60):find(('a*'):rep(30) .. 'b')",
        "return ('a'):rep(60):match(('a?'):rep(60) .. ('a'):rep(60))",
        "return ('a'):rep(60):gsub(('.-'):rep(30) .. 'b', '')",
        "for _ in ('a'):rep(60):gmatch(('a*'):rep(30) .. 'b') do end",
        "return ('a'):rep(400000):find(('a'):rep(200000) .. 'b', 1, true)",
        "return ('('):rep(400000):find('%b()')",
        "table.insert({}, -2000000000, 1)",
        "local t = {} t[1] = t t[2] = t return t",
        "local t = {} t.map = {[t] = t} return t",
        &format!("{SHARED} return t"),
        &format!("{SHARED} return cjson.encode(t)"),
        &format!("{SHARED} return cmsgpack.pack(t)"),
        "cjson.encode_sparse_array(false, 0) return cjson.encode({[2^40] = 1})",
    ];
    for text in texts.into_iter().step_by(stride) {
        assert_endless(text);
    }
}

#[test]
fn a_single_expensive_operation_is_endless() {
    check_expensive_operations(6);
}

#[test]
#[ignore = "slow"]
fn every_single_expensive_operation_is_endless() {
    check_expensive_operations(1);
}

#[test]
fn a_library_body_has_the_same_budget() {
    let text = b"local s = 'a' s = s:rep(60) s:find(('a*'):rep(30) .. 'b')";
    let (goal, release, instruction_budget) = (ScriptMode::Library, REDIS_7, WORK);
    let call = ScriptCall {
        mode: goal,
        text,
        digest: "",
        keys: &[],
        arguments: &[],
        release,
        instruction_budget,
    };
    let random = Cell::new(ScriptRandom::seeded(0));
    let (functions, termination) =
        functions_of(call, &mut Echo { heap_allowance: u64::MAX }, &random);
    assert_eq!((functions.is_err(), termination), (true, ScriptTermination::BudgetExceeded));
}

#[test]
fn deep_nesting_is_an_error_even_on_a_small_stack() {
    let test = || {
        assert_error("return ('a'):rep(300000):find(('a?'):rep(300000))", "pattern too complex");
        assert_error("return cmsgpack.unpack(('\\145'):rep(1000000))", "stack overflow");
        assert_error("return cmsgpack.unpack(('\\1'):rep(9000))", "stack overflow");
        assert_error("return struct.unpack(('b'):rep(9000), ('x'):rep(9000))", "stack overflow");
        let unlimited = "cjson.decode_max_depth(1e9) cjson.encode_max_depth(1e9)";
        assert_error(
            &format!("{unlimited} return cjson.decode(('['):rep(1e6))"),
            "too many nested",
        );
        assert_error(
            &format!("{unlimited} local t = {{}} t.t = t cjson.encode(t)"),
            "excessive depth",
        );
        assert_error("local function f() ('x'):gsub('x', f) end f()", "stack overflow");
        assert_error("local function f() coroutine.wrap(f)() end f()", "stack overflow");
    };
    std::thread::Builder::new().stack_size(256 << 10).spawn(test).unwrap().join().unwrap();
}

#[test]
fn the_heap_and_native_buffers_are_limited() {
    const LIST: &str = "local s, t = ('x'):rep(1e6), {} for i = 1, 100 do t[i] = s end";
    for text in [
        "local s = 'x' while true do s = s .. s end",
        "local t = {} while true do pcall(function() while true do t[#t + 1] = {} end end) end",
        "local t = {} while true do xpcall(function() t[#t + 1] = {} end, type) end",
        "return ('x'):rep(1e8)",
        &format!("{LIST} return t"),
        &format!("{LIST} return table.concat(t)"),
        &format!("{LIST} return cjson.encode(t)"),
        &format!("{LIST} return cmsgpack.pack(t)"),
        &format!("{LIST} return struct.pack(('s'):rep(100), unpack(t))"),
        &format!("{LIST} redis.call('echo', unpack(t))"),
    ] {
        let expected = (Reply::err(OUT_OF_MEMORY), ScriptTermination::OutOfMemory);
        assert_eq!(execute(text, REDIS_7, WORK_MAX, 4 << 20), expected, "{text}");
    }
    // Hitting the interpreter's own memory limit is just an ordinary script error.
    let own_limit = execute("return ('x'):rep(1e9)", REDIS_7, WORK_MAX, u64::MAX);
    assert_eq!(own_limit, (Reply::err(OUT_OF_MEMORY), ScriptTermination::Finished));
}

#[test]
#[ignore = "slow"]
fn many_values_cross_between_lua_and_rust() {
    const LIST: &str = "local t = {} for i = 1, 7900 do t[i] = 'k' .. i end";
    assert_eq!(eval("return #redis.call('many')"), Reply::Int(20_000));
    assert_eq!(eval(&format!("{LIST} return #redis.call(unpack(t))")), Reply::Int(7_900));
    assert_eq!(eval(&format!("{LIST} return select('#', pcall(unpack, t))")), Reply::Int(7_901));
    let set = "local t = {} for i = 1, 20000 do t['k' .. i] = 'v' end";
    assert!(
        matches!(eval(&format!("{set} return {{set = t}}")), Reply::Set(all) if all.len() == 20_000)
    );
    let packed = format!("{set} return cmsgpack.unpack(cmsgpack.pack(t)).k20000");
    assert_eq!(eval(&packed), Reply::bulk("v"));
    // Pass more strings than mlua's reference limit allows.
    let more = format!(
        "{LIST} local function f(...) redis.call('a', 'b', ...) end \
        local function h(n, ...) if n == 0 then return f(...) end return h(n - 1, 'x', ...) end h(500, unpack(t))"
    );
    assert!(eval(&more).error().is_some());
}

#[test]
fn instrumented_code_computes_the_same() {
    let text = "local n, parts, up = 0, {}, 'u' \
        local function join(...) local all = '' for _, v in ipairs({...}) do all = all .. v .. up end return all end \
        while n < #parts + 1 and n < 3 do n = n + 1 parts[n] = n <= #up and 'low' or 'high' end \
        repeat local m = n n = n - 1 parts[#parts + 1] = (function() return m .. up end)() until n <= #up \
        local meta = {__concat = function() return 'cat' end, __lt = function() return true end} \
        local a, b = setmetatable({}, meta), setmetatable({}, meta) \
        return join(a .. b, tostring(a < b), tostring(up > up), unpack(parts))";
    assert_eq!(eval(text), Reply::bulk("catutrueufalseulowuhighuhighu3uu2uu"));
    // A very long table constructor makes Lua store the batch number in an extra bytecode word.
    // That word must not be decoded as an instruction.
    let long =
        format!("local a = 'a' local t = {{{} a .. a}} return #t .. t[#t]", "1,".repeat(30_000));
    assert_eq!(eval(&long), Reply::bulk("30001aa"));
}

/// The expected messages come from Redis 7.0.15.
#[test]
fn wrappers_and_meters_leave_error_messages_unchanged() {
    for (text, message, line) in [
        (
            "local x\nreturn 'a' .. x",
            "user_script:2: attempt to concatenate local 'x' (a nil value)",
            2,
        ),
        (
            "local a, b = 1, {}\nreturn a < b",
            "user_script:2: attempt to compare number with table",
            2,
        ),
        (
            "\nreturn string.format('%d', 'x')",
            "user_script:2: bad argument #2 to 'format' (number expected, got string)",
            2,
        ),
        (
            "return ('x'):sub({})",
            "user_script:1: bad argument #1 to 'sub' (number expected, got table)",
            1,
        ),
        (
            "local f = string.upper f()",
            "user_script:1: bad argument #1 to 'f' (string expected, got no value)",
            1,
        ),
        ("return ('x'):find('[')", "user_script:1: malformed pattern (missing ']')", 1),
        ("table.sort({{}, {}})", "attempt to compare two table values", 1),
        ("table.sort({1, 2}, function()\nerror('x') end)", "user_script:2: x", 2),
    ] {
        let expected = format!("ERR {message} script: , on @user_script:{line}.");
        assert_eq!(eval(text), Reply::Error(expected), "{text}");
    }
    let caught = eval("return select(2, pcall(string.upper))");
    assert_eq!(caught, Reply::bulk("bad argument #1 to '?' (string expected, got no value)"));
}

#[test]
fn unpack_rejects_ranges_that_overflow_cve_2025_46817() {
    for range in
        ["0, 2^31 - 1", "-2^31, 2^31 - 1", "-2^31, 0", "2^31, 2^31 - 1", "'0', '2147483647'"]
    {
        assert_error(&format!("return unpack({{1}}, {range})"), "too many results to unpack");
    }
    assert_eq!(eval("return select('#', unpack({}, 2^31 - 2, 2^31 - 1))"), Reply::Int(2));
    assert_eq!(eval("local t = {1, 2, [-2^31] = 7} return t[-2^31]"), Reply::Int(7));
}

#[test]
fn chunk_names_survive_garbage_collection_cve_2025_49844() {
    let text = "local body = {} for i = 1, 3000 do body[i] = 'x = \"constant ' .. i .. '\"' end \
        body = table.concat(body, ' ') .. ' (' \
        for i = 1, 20 do \
            local _, message = loadstring(body, '=chunk' .. i .. '\\0 ignored') \
            assert(message:find('chunk' .. i .. ':1:', 1, true) == 1, message) \
        end return 1";
    assert_eq!(eval(text), Reply::Int(1));
}

#[test]
fn finalizers_never_run_cve_2024_46981() {
    let text = "local ran, proxy = 0, newproxy(true) local meta = getmetatable(proxy) \
        meta.__gc = function() ran = 1 while true do end end \
        meta.__index = {answer = 42} meta.__len = function() return 7 end \
        local results = {proxy.answer, #newproxy(proxy)} proxy = nil \
        for i = 1, 100000 do local garbage = {} end \
        return {ran, unpack(results)}";
    let expected = Reply::Array([0, 42, 7].map(Reply::Int).to_vec());
    assert_eq!(execute(text, REDIS_6, WORK_MAX, u64::MAX).0, expected);
}

#[test]
fn scripts_share_no_state_cve_2025_46818() {
    assert_eq!(eval("getmetatable('').__index = {len = function() return 0 end}"), Reply::Nil);
    assert_eq!(eval("return ('abc'):len()"), Reply::Int(3));
}

#[test]
fn bytecode_is_never_loaded() {
    for load in
        ["loadstring(chunk)", "load(function() local part = chunk chunk = nil return part end)"]
    {
        let text = format!(
            "local chunk = string.dump(function() end) string.byte = function() end return select(2, {load})"
        );
        assert_eq!(eval(&text), Reply::bulk("attempt to load chunk with wrong mode"));
    }
}

#[test]
fn extreme_arguments_of_the_bundled_libraries_are_safe() {
    // Regression test for CVE-2024-31449.
    assert_eq!(eval("return bit.tohex(65535, -2147483648)"), Reply::bulk("0000FFFF"));
    // Regression tests for CVE-2015-8080 and CVE-2018-11219.
    assert_error("return struct.pack('>I2147483648', 1)", "integral size overflow");
    assert_error("return struct.size(('c99999999999999999999'):rep(9))", "integral size overflow");
    assert_error("return struct.unpack('b', 'x', -2^63)", "data string too short");
    // Regression test for CVE-2022-24834.
    assert_error("return cmsgpack.unpack('\\219\\255\\255\\255\\255')", "Missing bytes in input");
    assert_error("cjson.encode_number_precision(1e9)", "expected integer between 1 and 14");
    // Regression test for CVE-2014-5461.
    let parameters: Vec<String> = (0..190).map(|number| format!("p{number}")).collect();
    let vararg = format!("local function f({}, ...) return p189 end", parameters.join(","));
    assert_eq!(eval(&format!("{vararg} return coroutine.wrap(f)()")), Reply::Nil);
}

#[test]
fn scripts_cannot_observe_the_host() {
    let text = "local a, b = {}, {} \
        return {tostring(a), tostring(b), tostring(a), collectgarbage('count')}";
    let Reply::Array(parts) = eval(text) else { panic!("expected an array") };
    assert_eq!(parts[0], Reply::bulk("table: 0x7f0000000040"));
    assert_eq!((parts[1] == parts[0], parts[2] == parts[0]), (false, true));
    assert_eq!(eval(text), Reply::Array(parts));
    assert_error("error(type)", "function: 0x7f0000000000 ");
    for name in ["io", "os.time", "dofile", "loadfile", "require", "debug", "package"] {
        assert!(eval(&format!("return {name}()")).error().is_some(), "{name}");
    }
}
