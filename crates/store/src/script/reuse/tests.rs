//! Checks that no call can tell the kept interpreter from a new one.

use std::cell::Cell;

use super::*;
use crate::script::{ScriptHost, run, run_in_new_interpreter};
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_core::{Args, Release};

/// Records every interaction. A command returns the number of interactions so far.
#[derive(Debug, Default, PartialEq)]
struct TracingHost(Vec<String>);

impl ScriptHost for TracingHost {
    fn call(&mut self, command: Args) -> Result<Reply, String> {
        self.0.push(String::from_utf8_lossy(&command.join(&b' ')).into_owned());
        Ok(match command[0].as_slice() {
            b"large" => Reply::Bulk(vec![b'x'; SMALL_HEAP + 1]),
            b"fail" => Reply::err("failed"),
            b"null" => Reply::Nil,
            _ => Reply::Int(self.0.len() as i64),
        })
    }

    fn take_processed_bytes(&mut self) -> u64 {
        0
    }

    fn heap_allowance(&mut self, heap: u64) -> u64 {
        self.0.push(format!("heap {heap}"));
        3 << 20
    }

    fn is_out_of_memory(&self) -> bool {
        false
    }

    fn allows(&self, _: &Args) -> Result<bool, String> {
        Ok(true)
    }

    fn log(&mut self, _: Level, text: &[u8]) {
        self.0.push(format!("log {text:?}"));
    }

    fn set_replication(&mut self, enabled: bool) {
        self.0.push(format!("replication {enabled}"));
    }
}

const RELEASES: [Release; 2] = [Release::Redis(6, 2, 3), Release::Valkey(9, 1, 2)];
const SEED: ScriptRandom = ScriptRandom(7);

/// Scripts that run in the kept interpreter. Most of them report some state.
const SHORT: [&str; 16] = [
    "return redis.call('set', KEYS[1], ARGV[1])",
    "KEYS[2] = 'more' ARGV.x = 1 return {#KEYS, #ARGV}",
    "return {('abc'):len(), string.upper('a'), math.floor(1.5), bit.band(3, 1), type(tostring)}",
    "return cjson.encode({1 / 3, cjson.decode('[[1]]'), cjson.null})",
    "return {tostring({}), tostring(type), collectgarbage('count')}",
    "math.randomseed(5) return math.random(1000)",
    "return math.random(1000)",
    "redis.setresp(3) redis.set_repl(redis.REPL_NONE) return true",
    "return {type(redis.call('null')), true}",
    "return redis.call('fail')",
    "local t = setmetatable({}, {__mode = 'v'}) for i = 1, 2000 do t[i] = {} end return #t",
    "local t, order = {}, {} for i = 1, 50 do t['k' .. i] = i end \
     for i = 1, 50, 2 do t['k' .. i] = nil end for i = 1, 2000 do local garbage = {} end \
     for i = 49, 1, -2 do t['k' .. i] = i end for k in pairs(t) do order[#order + 1] = k end \
     return order",
    "return coroutine.wrap(function() coroutine.yield(redis.call('ping')) end)()",
    "redis.register_function('f', function(keys, args) return redis.call('get', keys[1]) end)",
    "local n = 0 redis.register_function('f', function() n = n + 1 return n end)",
    "redis.register_function('f', function() return KEYS end)",
];

/// Scripts that try to change the interpreter.
const INVASIVE: [&str; 14] = [
    "tostring = nil",
    "string.upper = nil",
    "local s = string s.len = nil",
    "local s = string local len = s.len s.len = nil",
    "local t = {math} t[1].floor = nil",
    "(nil or bit).band = nil",
    "_G.type = nil",
    "getmetatable('').__index = {}",
    "getfenv(0).redis.call = nil",
    "loadstring('math.random = nil')()",
    "table.insert(math, 1)",
    "cjson.encode_number_precision(3)",
    "cjson['decode_max' .. '_depth'](1)",
    "redis.register_function('f', function() redis.call = nil end)",
];

/// Isolated scripts that exceed a limit of the attempt after executing commands.
const LONG: [&str; 6] = [
    "redis.call('a', math.random(99)) redis.log(0, 'b') for i = 1, 3e6 do end return redis.call('c')",
    "local t = {} while true do t[#t + 1] = ('x'):rep(9000) .. redis.call('incr') end",
    "for i = 1, 400 do pcall(function() redis.call('incr', #(('x'):rep(9000) .. i)) end) end",
    "redis.call('a') return #redis.call('large')",
    "local n = 0 local function f() n = n + 1 f() end redis.call('a') pcall(f) return n",
    "local t = setmetatable({}, {__mode = 'v'}) for i = 1, 5e4 do t[i] = {} end return #t",
];

fn with_call<R>(text: &str, release: Release, body: impl FnOnce(ScriptCall<'_>) -> R) -> R {
    let is_library = text.contains("register_function");
    body(ScriptCall {
        mode: if is_library { ScriptMode::Function } else { ScriptMode::Script },
        text: text.as_bytes(),
        digest: "f",
        keys: &[b"key".to_vec()],
        arguments: &[b"argument".to_vec()],
        release,
        instruction_budget: WORK_MAX,
    })
}

type Observed = (Reply, ScriptTermination, ScriptRandom, TracingHost);

fn observe(call: ScriptCall<'_>) -> Observed {
    let (mut host, random) = (TracingHost::default(), Cell::new(SEED));
    let (reply, termination) = run(call, &mut host, &random);
    (reply, termination, random.get(), host)
}

fn observe_new(call: ScriptCall<'_>) -> Observed {
    let mut host = TracingHost::default();
    let outcome = run_in_new_interpreter(call, HostJournal::new(&mut host), SEED);
    (outcome.reply, outcome.termination, outcome.rng, host)
}

fn is_reused(call: ScriptCall<'_>) -> bool {
    try_run_cached(call, &mut HostJournal::new(&mut TracingHost::default()), SEED).is_some()
}

#[test]
fn only_short_isolated_scripts_use_the_kept_interpreter() {
    let constants: Vec<String> = (0..300).map(|number| format!("'c{number}'")).collect();
    let many_constants = format!("local t = {{{}}} return redis.call('a')", constants.join(","));
    for release in RELEASES {
        for text in SHORT.into_iter().chain([many_constants.as_str()]) {
            assert!(with_call(text, release, is_reused), "{text}");
        }
        for text in INVASIVE.into_iter().chain(LONG) {
            assert!(!with_call(text, release, is_reused), "{text}");
        }
    }
}

fn check_independence(texts: &[&str]) {
    let cases = texts.iter().flat_map(|&text| RELEASES.map(|release| (text, release)));
    let cases: Vec<_> = cases
        .map(|(text, release)| (text, release, with_call(text, release, observe_new)))
        .collect();
    let check = |stride: usize| {
        for step in 0..2 * cases.len() {
            let (text, release, expected) = &cases[step * stride % cases.len()];
            assert_eq!(&with_call(text, *release, observe), expected, "{text}");
        }
    };
    std::thread::scope(|scope| {
        for stride in [1, 7, cases.len() - 1] {
            scope.spawn(move || check(stride));
        }
    });
}

#[test]
fn results_do_not_depend_on_earlier_calls() {
    check_independence(&[&SHORT[..], &INVASIVE[..4]].concat());
}

#[test]
#[ignore = "slow"]
fn results_do_not_depend_on_any_kind_of_earlier_call() {
    check_independence(&[&SHORT[..], &INVASIVE, &LONG].concat());
}

#[test]
fn the_cache_stays_small() {
    let padding = "x".repeat(5_000);
    for number in 0..600 {
        let text = format!("return #'{padding}{number}' + {number}");
        let expected = 5_000 + number.to_string().len() as i64 + number;
        assert_eq!(with_call(&text, RELEASES[0], observe).0, Reply::Int(expected));
    }
    KEPT.with_borrow(|all| {
        assert!((1..300).contains(&all[0].scripts.len()));
        assert!(all[0].interpreter.lua.used_memory() < SMALL_HEAP);
    });
}

#[test]
fn a_restart_that_takes_another_path_executes_nothing() {
    let mut host = TracingHost::default();
    let mut journal = HostJournal::new(&mut host);
    with_call("redis.call('a')", RELEASES[0], |call| try_run_cached(call, &mut journal, SEED));
    let restart = |call: ScriptCall<'_>| run_in_new_interpreter(call, journal, SEED);
    let outcome = with_call("pcall(redis.call, 'b') redis.call('c')", RELEASES[0], restart);
    assert!(outcome.reply.error().is_some_and(|error| error.ends_with("is not modelled")));
    assert_eq!(host.0, ["heap 0", "heap 0", "a", "heap 0"]);
}
