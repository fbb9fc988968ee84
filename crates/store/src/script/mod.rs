//! The Lua interpreter for scripts and functions.
//!
//! Every call gets a fresh interpreter, so no state leaks between calls. Scripts have no access to
//! clocks, files or memory addresses, which keeps them deterministic.

mod bits;
mod budget;
mod bytecode;
mod compile;
mod error;
mod json;
mod library;
mod msgpack;
mod numbers;
mod packed;
mod pattern;
mod server;
mod stack;
#[cfg(test)]
mod tests;
mod values;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use mlua::{Function, Lua, LuaOptions, LuaString, StdLib, Table, Value};

pub use self::budget::WORK_MAX;
pub use self::numbers::ScriptRandom;

pub use self::library::is_name;

use self::budget::{
    CALL_COST, COMMAND_COST, COPIED_BYTES, OUT_OF_MEMORY, ScriptBudget, TRACEBACK_COST,
};
use self::compile::{OperandMeters, SandboxChunk};
use self::error::ScriptError;
use crate::keys::library::LibraryFunction;
use crate::resp::Args;
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::text::log::Level;

const STRICT_SANDBOX: Since = Since::redis(7, 0);
/// Since Redis 7.0, errors are tables with an `err` field, and their text starts with an error
/// code.
const STRUCTURED_ERRORS: Since = Since::redis(7, 0);
/// Since Valkey 9.0, script errors omit the digest, and the error for a killed script names the
/// command that killed it.
const REWORDED_ERRORS: Since = Since::valkey(9, 0);

/// The server interface available to a running script.
pub trait ScriptHost {
    /// Executes a command. Returns an error if the script is not allowed to run it.
    fn call(&mut self, command: Args) -> Result<Reply, String>;
    /// Returns an estimate of the bytes that commands have scanned or allocated since the last call.
    fn take_processed_bytes(&mut self) -> u64;
    /// Reports the current size of the Lua heap to the host, and returns the new heap limit.
    fn heap_allowance(&mut self, heap: u64) -> u64;
    /// Returns true if one of the script's commands was rejected for exceeding the memory budget.
    fn is_out_of_memory(&self) -> bool;
    /// Returns true if the client's ACL user may run `command`.
    fn allows(&self, command: &Args) -> Result<bool, String>;
    fn log(&mut self, level: Level, text: &[u8]);
    /// Enables or disables replication of the script's subsequent writes.
    fn set_replication(&mut self, enabled: bool);
}

/// The execution mode of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScriptMode {
    /// Run the source as an EVAL script.
    Script,
    /// Load the source as a library and collect the functions it registers.
    Library,
    /// Load the source as a library and call one of its functions.
    Function,
}

/// A script invocation with its keys and arguments.
#[derive(Debug, Clone, Copy)]
pub struct ScriptCall<'a> {
    pub mode: ScriptMode,
    pub text: &'a [u8],
    /// The SHA1 digest shown in error messages, or the function name for FCALL.
    pub digest: &'a str,
    pub keys: &'a [Vec<u8>],
    pub arguments: &'a [Vec<u8>],
    /// The release whose API and errors are modelled.
    pub release: Release,
    /// The script's work budget. One unit corresponds to roughly one Lua instruction.
    pub work: u64,
}

/// The outcome of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScriptEnding {
    /// The script returned a value or raised an error.
    Finished,
    /// The script exhausted its work budget. The client gets the same reply as for a killed script.
    Endless,
    /// The script exceeded the simulation's memory budget.
    OutOfMemory,
}

/// The size of the dedicated script stack. Using a separate stack makes the recursion limits in Lua
/// and [`budget`] safe on any thread.
const STACK_BYTES: usize = 32 << 20;

static METERED: SandboxChunk = SandboxChunk::new(include_str!("metered.lua"));
static SANDBOX: SandboxChunk = SandboxChunk::new(include_str!("sandbox.lua"));

/// The state of a running script, shared with the `redis.*` callbacks.
struct ScriptRun<'a> {
    call: ScriptCall<'a>,
    host: RefCell<&'a mut dyn ScriptHost>,
    random: &'a Cell<ScriptRandom>,
    /// True if the script has switched to RESP3 replies.
    uses_resp3: Cell<bool>,
    budget: Rc<ScriptBudget>,
    /// Addresses of the read-only tables.
    protected: RefCell<BTreeSet<usize>>,
    /// The functions registered by the library being loaded.
    registered: RefCell<Vec<LibraryFunction>>,
    /// The validation error, if the library ran successfully but was rejected.
    refusal: RefCell<Option<String>>,
}

/// Checks the syntax of a script, and returns the compiler's message if it is invalid.
pub fn check(text: &[u8]) -> Result<(), String> {
    compile::check_syntax(text, ScriptMode::Script.chunk_name())
}

impl ScriptMode {
    fn chunk_name(self) -> &'static str {
        if self == ScriptMode::Script { "@user_script" } else { "@user_function" }
    }
}

/// Runs a script. Its syntax must already have been checked.
pub fn run(
    call: ScriptCall<'_>,
    host: &mut dyn ScriptHost,
    random: &Cell<ScriptRandom>,
) -> (Reply, ScriptEnding) {
    let run = ScriptRun::new(call, host, random);
    (run.reply(), run.ending())
}

/// Loads a library and returns its functions. On failure, returns the error message to send to the
/// client.
pub fn functions_of(
    call: ScriptCall<'_>,
    host: &mut dyn ScriptHost,
    random: &Cell<ScriptRandom>,
) -> (Result<Vec<LibraryFunction>, String>, ScriptEnding) {
    let run = ScriptRun::new(call, host, random);
    let functions = match run.reply() {
        Reply::Error(error) => Err(error),
        _ => run.refusal.take().map_or_else(|| Ok(run.registered.take()), Err),
    };
    (functions, run.ending())
}

impl<'a> ScriptRun<'a> {
    fn new(
        call: ScriptCall<'a>,
        host: &'a mut dyn ScriptHost,
        random: &'a Cell<ScriptRandom>,
    ) -> ScriptRun<'a> {
        let kill_message = match (REWORDED_ERRORS.is_in(call.release), call.mode) {
            (true, ScriptMode::Script) => "Script killed by user with SCRIPT KILL.",
            (true, _) => "Script killed by user with FUNCTION KILL.",
            (false, _) => "Script killed by user with SCRIPT KILL...",
        };
        ScriptRun {
            call,
            host: RefCell::new(host),
            random,
            uses_resp3: Cell::new(false),
            budget: Rc::new(ScriptBudget::new(call.work, kill_message)),
            protected: RefCell::default(),
            registered: RefCell::default(),
            refusal: RefCell::default(),
        }
    }
}

impl ScriptRun<'_> {
    fn reply(&self) -> Reply {
        stacker::grow(STACK_BYTES, || self.execute()).unwrap_or_else(|error| {
            let error = ScriptError::from(&error);
            // Outside a protected call, an error can only come from an exceeded limit or a failed
            // allocation.
            let _ = self.check_limits(error.text.as_bytes());
            Reply::err(error.text)
        })
    }

    fn ending(&self) -> ScriptEnding {
        let is_heap_over_budget = self.budget.is_out_of_memory() && self.budget.is_heap_reduced();
        if is_heap_over_budget || self.host.borrow().is_out_of_memory() {
            ScriptEnding::OutOfMemory
        } else if self.budget.is_spent() {
            ScriptEnding::Endless
        } else {
            ScriptEnding::Finished
        }
    }

    /// Reports the heap size to the host, and caps the heap at the run's remaining memory budget.
    fn share_memory(&self, lua: &Lua) -> mlua::Result<()> {
        let mut host = self.host.borrow_mut();
        if host.is_out_of_memory() {
            return Err(self.budget.run_out_of_memory());
        }
        self.budget.limit_heap(lua, host.heap_allowance(lua.used_memory() as u64))
    }

    fn execute(&self) -> mlua::Result<Reply> {
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::new())?;
        self.budget.install(&lua)?;
        self.share_memory(&lua)?;
        lua.scope(|scope| {
            let native = lua.create_table()?;
            self.set_sandbox_options(&lua, &native)?;
            let locate = |lua: &Lua, error: Value| {
                let message: LuaString = lua.unpack(self.caught(lua, error)?)?;
                lua.create_string(stack::locate(lua, &message.as_bytes()))
            };
            native.raw_set("locate", scope.create_function(locate)?)?;
            let meters = install_meters(&lua, &native)?;
            native.raw_set("library", budget::function(&lua, library)?)?;
            native
                .raw_set("random", scope.create_function(|lua, args| self.random(lua, &args))?)?;
            let seed = |_: &Lua, seed: f64| {
                self.budget.spend(CALL_COST)?;
                self.random.set(ScriptRandom::seeded(numbers::truncated(seed)));
                Ok(())
            };
            native.raw_set("randomseed", scope.create_function(seed)?)?;
            native
                .raw_set("caught", scope.create_function(|lua, error| self.caught(lua, error))?)?;
            let protect = |_: &Lua, table: Table| {
                self.protected.borrow_mut().insert(table.to_pointer() as usize);
                Ok(())
            };
            native.raw_set("protect", scope.create_function(protect)?)?;
            native.raw_set("rep", scope.create_function(|lua, args| self.repeat(lua, args))?)?;
            native
                .raw_set("rawset", scope.create_function(|lua, args| self.raw_set(lua, args))?)?;
            let set_metatable = scope.create_function(|lua, args| self.set_metatable(lua, args))?;
            native.raw_set("setmetatable", set_metatable)?;
            native.raw_set("globals", server::globals(self, &lua, scope)?)?;

            let mode = self.call.mode;
            let mut script =
                match compile::metered(&lua, self.call.text, mode.chunk_name(), meters)? {
                    Ok(script) => script,
                    Err(error) if mode == ScriptMode::Script => return Ok(Reply::err(error)),
                    Err(error) => {
                        return Ok(Reply::err(format!("Error compiling function: {error}")));
                    }
                };
            let (protected_call, open): (Function, Function) = SANDBOX.load(&lua)?.call(native)?;
            let describe = |lua: &Lua, error: Value| Ok(self.describe(lua, &error));
            let describe = scope.create_function(describe)?;
            if mode != ScriptMode::Script {
                let callbacks = lua.create_table()?;
                let api = self.library_api(&lua, scope, &callbacks)?;
                let load = open.call((script, api, callbacks, self.call.digest))?;
                script = load;
            }
            let outcome: (bool, Value) = protected_call.call((script, describe))?;
            // The error handler is not called for a failed allocation.
            if let (false, Value::String(error)) = &outcome {
                let _ = self.check_limits(&error.as_bytes());
            }
            Ok(match outcome {
                (true, value) => {
                    values::reply(&lua, &value, self.call.release, self.uses_resp3.get())?
                }
                _ if self.budget.is_out_of_memory() => Reply::err(OUT_OF_MEMORY),
                (false, Value::String(error)) => {
                    Reply::Error(error.to_string_lossy().replace(['\r', '\n'], " "))
                }
                (false, _) => Reply::err("the script failed"),
            })
        })
    }

    /// Checks the script's limits after an error. `message` is the error text.
    fn check_limits(&self, message: &[u8]) -> mlua::Result<()> {
        match message == OUT_OF_MEMORY.as_bytes() {
            true => Err(self.budget.run_out_of_memory()),
            false => self.budget.spend(COMMAND_COST + message.len() / COPIED_BYTES),
        }
    }

    /// Implements `string.rep`, which must be metered because one call can do unbounded work.
    fn repeat(&self, lua: &Lua, (text, times): (LuaString, f64)) -> mlua::Result<LuaString> {
        let times = usize::try_from(numbers::truncated(times)).unwrap_or_default();
        let length = text.as_bytes().len().saturating_mul(times);
        self.budget.check_buffer(lua, length)?;
        // The string is built here and then copied into the heap.
        self.budget.spend(CALL_COST + 2 * length / COPIED_BYTES)?;
        lua.create_string(text.as_bytes().repeat(times))
    }

    /// Passes the release-specific settings and the call's arguments to the sandbox.
    fn set_sandbox_options(&self, lua: &Lua, native: &Table) -> mlua::Result<()> {
        let release = self.call.release;
        let mut removed = vec!["dofile", "loadfile", "require", "module", "package"];
        if STRICT_SANDBOX.is_in(release) {
            removed.extend(["getfenv", "setfenv", "newproxy", "print"]);
        }
        native.raw_set("removed", removed)?;
        if self.call.mode == ScriptMode::Function {
            native.raw_set("keys", server::sequence(lua, self.call.keys)?)?;
            native.raw_set("arguments", server::sequence(lua, self.call.arguments)?)?;
        }
        native.raw_set("null", Value::NULL)
    }

    /// Implements `math.random([from,] [to])`.
    fn random(&self, lua: &Lua, args: &mlua::Variadic<f64>) -> mlua::Result<f64> {
        self.budget.spend(CALL_COST * (1 + args.len()))?;
        let mut random = self.random.get();
        let part = random.next();
        self.random.set(random);
        let (from, to) = match args[..] {
            [] => return Ok(part),
            [to] => (1.0, to.trunc()),
            [from, to] => (from.trunc(), to.trunc()),
            _ => return Err(ScriptError::located(lua, "wrong number of arguments")),
        };
        match from <= to {
            true => Ok((part * (to - from + 1.0)).floor() + from),
            false => Err(error::argument(lua, args.len(), "random", "interval is empty")),
        }
    }

    /// Converts an error to the value that `pcall` returns to the script.
    fn caught(&self, lua: &Lua, error: Value) -> mlua::Result<Value> {
        let error = match (ScriptError::of(&error), &error) {
            (Some(error), _) => {
                self.budget.spend(TRACEBACK_COST)?;
                Value::String(lua.create_string(error.text)?)
            }
            (None, Value::Table(table)) if STRUCTURED_ERRORS.is_in(self.call.release) => {
                let text = table.raw_get::<Value>("err")?;
                if text.is_string() { text } else { error }
            }
            (None, _) => error,
        };
        let Value::String(message) = &error else {
            return self.check_limits(&[]).map(|()| error);
        };
        self.check_limits(&message.as_bytes())?;
        match stack::without_sandbox(lua, &message.as_bytes()) {
            Some(message) => lua.create_string(message).map(Value::String),
            None => Ok(error),
        }
    }

    fn is_protected(&self, table: &Table) -> bool {
        self.protected.borrow().contains(&(table.to_pointer() as usize))
    }

    fn raw_set(&self, _: &Lua, (table, key, value): (Table, Value, Value)) -> mlua::Result<Table> {
        self.budget.spend(CALL_COST)?;
        if self.is_protected(&table) {
            return Err(ScriptError::plain("Attempt to modify a readonly table"));
        }
        table.raw_set(key, value)?;
        Ok(table)
    }

    fn set_metatable(
        &self,
        lua: &Lua,
        (table, meta): (Table, Option<Table>),
    ) -> mlua::Result<Table> {
        self.budget.spend(CALL_COST)?;
        if self.is_protected(&table) {
            return Err(ScriptError::plain("Attempt to modify a readonly table"));
        }
        let before = table.metatable().map(|meta| meta.raw_get::<Value>("__metatable"));
        if before.transpose()?.is_some_and(|protection| !protection.is_nil()) {
            return Err(ScriptError::located(lua, "cannot change a protected metatable"));
        }
        table.set_metatable(meta)?;
        Ok(table)
    }

    /// Formats an uncaught script error for the client.
    fn describe(&self, lua: &Lua, error: &Value) -> String {
        let location = stack::error_location(lua);
        let text = match (ScriptError::of(error), error) {
            (Some(own), _) => own,
            (None, Value::String(text)) => {
                let bytes = text.as_bytes();
                let moved = stack::without_sandbox(lua, &bytes);
                let text = String::from_utf8_lossy(moved.as_deref().unwrap_or(&bytes));
                ScriptError { text: text.into_owned(), is_coded: false }
            }
            (None, error) => self.describe_value(error),
        };
        let _ = self.check_limits(text.text.as_bytes());
        let digest = self.call.digest;
        if self.call.mode == ScriptMode::Library {
            let code = if text.is_coded { "" } else { "ERR " };
            return format!("ERR Error registering functions: {code}{}", text.text);
        }
        if !STRUCTURED_ERRORS.is_in(self.call.release) {
            let location =
                if matches!(error, Value::Table(_) | Value::Nil) { HANDLER } else { &location };
            return format!(
                "ERR Error running script (call to f_{digest}): {location}: {}",
                text.text
            );
        }
        let code = if text.is_coded { "" } else { "ERR " };
        let script = match REWORDED_ERRORS.is_in(self.call.release) {
            true => String::new(),
            false => format!("{digest}, "),
        };
        format!("{code}{} script: {script}on {location}.", text.text)
    }

    /// Formats an error value that is not a string.
    fn describe_value(&self, error: &Value) -> ScriptError {
        if !STRUCTURED_ERRORS.is_in(self.call.release) {
            let kind = error.type_name();
            let text =
                format!("{}: attempt to concatenate local 'err' (a {kind} value)", &HANDLER[1..]);
            return ScriptError { text, is_coded: false };
        }
        let text = match error {
            Value::Table(table) => table.raw_get::<Option<String>>("err").ok().flatten(),
            _ => None,
        };
        let is_coded = text.is_some();
        let text = text.unwrap_or_else(|| error.to_string().unwrap_or_default());
        ScriptError { text, is_coded }
    }
}

/// The location that Redis 6.2 reports when its error handler fails on a non-string error.
const HANDLER: &str = "@err_handler_def:9";

/// Wraps Lua's library functions so that their cost is charged to the script's budget. Returns the
/// metering functions that instrumented code calls.
fn install_meters(lua: &Lua, native: &Table) -> mlua::Result<OperandMeters> {
    native.raw_set("COPIED_BYTES", COPIED_BYTES)?;
    native.raw_set("HOOK_PERIOD", budget::HOOK_PERIOD)?;
    let spend = |lua: &Lua, units: f64| ScriptBudget::of(lua).spend(units as usize);
    native.raw_set("spend", lua.create_function(spend)?)?;
    let to_int = |_: &Lua, number: f64| Ok(numbers::truncated(number) as i32);
    native.raw_set("to_int", budget::function(lua, to_int)?)?;
    pattern::register(lua, native)?;
    let meters: OperandMeters = METERED.load(lua)?.call(native)?;
    let shared = meters.clone();
    let compile = move |lua: &Lua, (text, name): (LuaString, LuaString)| {
        let name = name.to_string_lossy();
        // Lua treats the chunk name as a C string, so truncate it at the first NUL.
        let name = name.split('\0').next().unwrap_or_default();
        // A syntax error is returned to the script as `nil, message`.
        compile::metered(lua, &text.as_bytes(), name, shared.clone())
    };
    native.raw_set("compile", budget::function(lua, compile)?)?;
    Ok(meters)
}

/// Builds a library (`bit`, `cjson`, `cmsgpack` or `struct`) on first use.
fn library(lua: &Lua, name: Value) -> mlua::Result<Option<Table>> {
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
