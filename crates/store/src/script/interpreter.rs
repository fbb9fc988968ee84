//! Builds a sandboxed interpreter and runs compiled scripts in it.

use std::rc::Rc;

use mlua::state::{GcIncParams, GcMode};
use mlua::{
    FromLuaMulti, Function, IntoLuaMulti, Lua, LuaOptions, LuaString, StdLib, Table, Value,
};

use super::bridge::HostJournal;
use super::budget::{self, BYTES_PER_WORK_UNIT, OUT_OF_MEMORY, SMALL_HEAP, ScriptBudget};
use super::compile::{self, CompiledScript, OperandMeters, SandboxChunk};
use super::error::ScriptError;
use super::state::ScriptRun;
use super::{
    ScriptCall, ScriptMode, ScriptRandom, ScriptTermination, bits, format, json, library, msgpack,
    numbers, packed, pattern, server, values,
};
use crate::keys::library::LibraryFunction;
use sim_core::resp3::Reply;
use sim_core::{Release, Since};

const STRICT_SANDBOX: Since = Since::redis(7, 0);

static METERED_CHUNK: SandboxChunk = SandboxChunk::new(include_str!("metered.lua"));
static SANDBOX: SandboxChunk = SandboxChunk::new(include_str!("sandbox.lua"));

/// The results of one call.
pub(super) struct ScriptOutcome {
    pub(super) reply: Reply,
    pub(super) termination: ScriptTermination,
    pub(super) rng: ScriptRandom,
    /// The functions that a library registered, or the reason why they were rejected.
    pub(super) functions: Result<Vec<LibraryFunction>, String>,
}

/// A Lua state with the script API of one release.
pub(super) struct LuaInterpreter {
    pub(super) run: Rc<ScriptRun>,
    meters: OperandMeters,
    /// Lua's own `xpcall`.
    protected_call: Function,
    /// Resets the sandbox for a call, and returns the function to run.
    prepare: Function,
    /// The error handler.
    error_handler: Function,
    pub(super) lua: Lua,
}

impl LuaInterpreter {
    /// Creates a sandboxed Lua state with the script API of `release`.
    pub(super) fn new(release: Release) -> mlua::Result<LuaInterpreter> {
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::new())?;
        let run = Rc::new(ScriptRun::new(release));
        run.budget.install(&lua)?;
        lua.set_app_data(release);

        // `native` passes everything that is implemented in Rust to the sandbox's Lua code.
        let native = lua.create_table()?;
        let mut removed_globals = vec!["dofile", "loadfile", "require", "module", "package"];
        if STRICT_SANDBOX.is_in(release) {
            removed_globals.extend(["getfenv", "setfenv", "newproxy", "print"]);
        }
        native.raw_set("removed", removed_globals)?;
        native.raw_set("null", Value::NULL)?;

        install_replacements(&run, &lua, &native)?;
        let meters = install_meters(&lua, &native)?;
        native.raw_set("library", budget::metered_function(&lua, bundled_library)?)?;
        native.raw_set("globals", server::globals(&run, &lua)?)?;
        library::install(&run, &lua, &native)?;

        // Running the sandbox's code sets up the environment, and returns its two entry points.
        let (protected_call, prepare) = SANDBOX.load(&lua)?.call(native)?;
        let error_handler =
            bind(&run, &lua, |run, lua, error: Value| Ok(run.format_uncaught_error(lua, &error)))?;
        Ok(LuaInterpreter { run, meters, protected_call, prepare, error_handler, lua })
    }

    /// Compiles the source of a call. The inner `Result` holds the message of a syntax error.
    pub(super) fn compile(
        &self,
        call: ScriptCall<'_>,
    ) -> mlua::Result<Result<CompiledScript, String>> {
        compile::compile_metered(&self.lua, call.text, call.mode.chunk_name(), self.meters.clone())
    }

    /// Compiles and runs a script with its full work and memory budget.
    pub(super) fn run_once(
        self,
        call: ScriptCall<'_>,
        journal: &mut HostJournal<'_>,
        random: ScriptRandom,
    ) -> ScriptOutcome {
        self.run.begin(call, call.instruction_budget, random);
        let reply = self.compile_and_execute(call, journal);
        self.outcome(reply, journal)
    }

    fn compile_and_execute(
        &self,
        call: ScriptCall<'_>,
        journal: &mut HostJournal<'_>,
    ) -> mlua::Result<Reply> {
        self.run.budget.limit_heap(&self.lua, journal.first_heap_allowance)?;
        let script = match self.compile(call)? {
            Ok(script) => script,
            Err(error) if call.mode == ScriptMode::Script => return Ok(Reply::err(error)),
            Err(error) => return Ok(Reply::err(format!("Error compiling function: {error}"))),
        };

        self.postpone_gc()?;
        self.execute(call, &script.function, journal)
    }

    /// Schedules the next garbage collection for when the heap reaches [`SMALL_HEAP`]. A collection
    /// clears weak tables and can change the order of `pairs`, and a reused interpreter never
    /// collects during a call.
    fn postpone_gc(&self) -> mlua::Result<()> {
        const DEFAULT_GC_PAUSE: usize = 200;

        // The pause is relative to the live heap, and takes effect at the end of a cycle.
        self.lua.gc_collect()?;
        self.set_gc_pause((SMALL_HEAP * 100 / self.lua.used_memory()).max(DEFAULT_GC_PAUSE));
        self.lua.gc_collect()?;
        self.set_gc_pause(DEFAULT_GC_PAUSE);
        Ok(())
    }

    fn set_gc_pause(&self, percent: usize) {
        self.lua.gc_set_mode(GcMode::Incremental(GcIncParams::default().pause(percent as _)));
    }

    /// Runs a compiled script or function library.
    pub(super) fn execute(
        &self,
        call: ScriptCall<'_>,
        script: &Function,
        journal: &mut HostJournal<'_>,
    ) -> mlua::Result<Reply> {
        let LuaInterpreter { lua, run, .. } = self;
        let keys = server::to_lua_array(lua, call.keys)?;
        let arguments = server::to_lua_array(lua, call.arguments)?;
        let function_name = if call.mode == ScriptMode::Script { None } else { Some(call.digest) };
        let main: Function = self.prepare.call((script, keys, arguments, function_name))?;

        let (succeeded, result): (bool, Value) = run
            .host
            .connect(lua, journal, || self.protected_call.call((main, &self.error_handler)))?;
        if succeeded {
            return values::to_reply(lua, &result, call.release, run.uses_resp3.get());
        }

        // The error handler is not called for a failed allocation, so record that in the budget here.
        if let Value::String(error) = &result {
            let _ = run.check_limits(&error.as_bytes());
        }
        if run.budget.is_out_of_memory() {
            return Ok(Reply::err(OUT_OF_MEMORY));
        }

        let Value::String(error) = result else { return Ok(Reply::err("the script failed")) };
        Ok(Reply::Error(error.to_string_lossy().replace(['\r', '\n'], " ")))
    }

    /// Collects the results of the call that has just ended.
    pub(super) fn outcome(
        &self,
        reply: mlua::Result<Reply>,
        journal: &HostJournal<'_>,
    ) -> ScriptOutcome {
        let run = &self.run;
        let budget = &self.run.budget;
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) => {
                // Outside a protected call, an error can only come from an exceeded limit or a
                // failed allocation. Record it in the budget, which determines the ending.
                let error = ScriptError::from(&error);
                let _ = run.check_limits(error.text.as_bytes());
                Reply::err(error.text)
            }
        };

        // Reaching Lua's fixed heap limit is an ordinary script error. Only a lower limit, imposed
        // by the simulation's memory budget, counts as running out of memory.
        let is_heap_over_budget = budget.is_out_of_memory() && budget.is_heap_reduced();
        let termination = if is_heap_over_budget || journal.is_out_of_memory() {
            ScriptTermination::OutOfMemory
        } else if budget.is_exhausted() {
            ScriptTermination::BudgetExceeded
        } else {
            ScriptTermination::Finished
        };

        // A library yields its registered functions, or the first deferred registration error.
        let functions = match run.validation_error.take() {
            Some(refusal) => Err(refusal),
            None => Ok(run.registered_functions.take()),
        };
        ScriptOutcome { reply, termination, rng: run.random.get(), functions }
    }
}

/// Creates a Lua function that has access to the state of the running script.
pub(super) fn bind<A: FromLuaMulti, R: IntoLuaMulti>(
    run: &Rc<ScriptRun>,
    lua: &Lua,
    body: impl Fn(&ScriptRun, &Lua, A) -> mlua::Result<R> + 'static,
) -> mlua::Result<Function> {
    let run = Rc::clone(run);
    lua.create_function(move |lua, args| body(&run, lua, args))
}

/// Defines the native functions with which the sandbox replaces parts of the standard library.
fn install_replacements(run: &Rc<ScriptRun>, lua: &Lua, native: &Table) -> mlua::Result<()> {
    if cfg!(windows) {
        native.raw_set("expand_integers", lua.create_function(format::expand_integers)?)?;
    }
    native.raw_set("locate", bind(run, lua, ScriptRun::relocate_error)?)?;
    native.raw_set("random", bind(run, lua, |run, lua, args| run.random(lua, &args))?)?;
    native.raw_set("randomseed", bind(run, lua, ScriptRun::seed_random)?)?;
    native.raw_set("caught", bind(run, lua, ScriptRun::pcall_error_value)?)?;
    native.raw_set("protect", bind(run, lua, ScriptRun::make_readonly)?)?;
    native.raw_set("rep", bind(run, lua, ScriptRun::string_rep)?)?;
    native.raw_set("rawset", bind(run, lua, ScriptRun::raw_set)?)?;
    native.raw_set("setmetatable", bind(run, lua, ScriptRun::set_metatable)?)
}

/// Wraps Lua's library functions so that their cost is charged to the script's budget. Returns the
/// metering functions that instrumented code calls.
fn install_meters(lua: &Lua, native: &Table) -> mlua::Result<OperandMeters> {
    native.raw_set("COPIED_BYTES", BYTES_PER_WORK_UNIT)?;
    native.raw_set("HOOK_PERIOD", budget::HOOK_PERIOD)?;
    let spend = |lua: &Lua, units: f64| ScriptBudget::from_lua(lua).spend(units as usize);
    native.raw_set("spend", lua.create_function(spend)?)?;
    let to_int = |_: &Lua, number: f64| Ok(numbers::truncate_to_i64(number) as i32);
    native.raw_set("to_int", budget::metered_function(lua, to_int)?)?;
    pattern::register(lua, native)?;

    let meters: OperandMeters = METERED_CHUNK.load(lua)?.call(native)?;
    native.raw_set("compile", compile_function(lua, meters.clone())?)?;
    Ok(meters)
}

/// Creates the function with which scripts compile more code, so that this code is metered too.
fn compile_function(lua: &Lua, meters: OperandMeters) -> mlua::Result<Function> {
    budget::metered_function(lua, move |lua, (text, name): (LuaString, LuaString)| {
        let name = name.to_string_lossy();
        // Lua treats the chunk name as a C string, so truncate it at the first NUL.
        let name = name.split('\0').next().unwrap_or_default();
        // A syntax error is returned to the script as `nil, message`.
        let compiled = compile::compile_metered(lua, &text.as_bytes(), name, meters.clone())?;
        Ok(compiled.map(|script| script.function))
    })
}

/// Builds a library (`bit`, `cjson`, `cmsgpack` or `struct`) on first use.
fn bundled_library(lua: &Lua, name: Value) -> mlua::Result<Option<Table>> {
    let Value::String(name) = name else { return Ok(None) };
    let make = match &*name.as_bytes() {
        b"bit" => bits::library,
        b"cjson" => json::library,
        b"cmsgpack" => msgpack::library,
        b"struct" => packed::library,
        _ => return Ok(None),
    };
    make(lua).map(Some)
}
