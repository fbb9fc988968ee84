//! The Lua interpreter for scripts and functions.
//!
//! Every call gives the result that it would give in a new interpreter, so no state leaks between
//! calls. `reuse` avoids the cost of building one. Scripts have no access to clocks, files or
//! memory addresses, which keeps them deterministic.

mod arguments;
mod bits;
mod bridge;
mod budget;
mod bytecode;
mod compile;
mod error;
mod format;
mod interpreter;
mod json;
mod library;
mod msgpack;
mod numbers;
mod packed;
mod pattern;
mod reuse;
mod server;
mod stack;
mod state;
#[cfg(test)]
mod tests;
mod values;

use std::cell::Cell;

pub use self::budget::WORK_MAX;
pub use self::numbers::ScriptRandom;

pub use self::library::is_valid_name;

use self::bridge::HostJournal;
use self::error::ScriptError;
use self::interpreter::{LuaInterpreter, ScriptOutcome};
use crate::keys::library::LibraryFunction;
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_core::{Args, Release, Since};

/// Since Redis 7.0, errors are tables with an `err` field, and their text starts with an error
/// code.
const STRUCTURED_ERRORS: Since = Since::redis(7, 0);
/// The error for a killed script names the command that killed it.
const ERROR_NAMES_KILL_COMMAND: Since = Since::valkey(9, 0);
const ERRORS_OMIT_DIGEST: Since = Since::valkey(9, 1);

/// The server interface available to a running script.
pub trait ScriptHost {
    /// Executes a command. Returns an error if the script is not allowed to run it.
    fn call(&mut self, command: Args) -> Result<Reply, String>;
    /// Returns an estimate of the bytes that commands have scanned or allocated since the last call.
    fn take_processed_bytes(&mut self) -> u64;
    /// Reports the part of the Lua heap that counts against the memory budget, and returns its new
    /// limit.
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
    pub instruction_budget: u64,
}

/// The outcome of a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScriptTermination {
    /// The script returned a value or raised an error.
    Finished,
    /// The script exhausted its work budget. The client gets the same reply as for a killed script.
    BudgetExceeded,
    /// The script exceeded the simulation's memory budget.
    OutOfMemory,
}

/// The size of the dedicated script stack. Using a separate stack makes the recursion limits in Lua
/// and [`budget`] safe on any thread.
const STACK_BYTES: usize = 32 << 20;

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
) -> (Reply, ScriptTermination) {
    let mut journal = HostJournal::new(host);
    let outcome = reuse::try_run_cached(call, &mut journal, random.get())
        .unwrap_or_else(|| run_in_new_interpreter(call, journal, random.get()));
    random.set(outcome.rng);
    (outcome.reply, outcome.termination)
}

/// Loads a library and returns its functions. On failure, returns the error message to send to the
/// client.
pub fn functions_of(
    call: ScriptCall<'_>,
    host: &mut dyn ScriptHost,
    random: &Cell<ScriptRandom>,
) -> (Result<Vec<LibraryFunction>, String>, ScriptTermination) {
    let outcome = run_in_new_interpreter(call, HostJournal::new(host), random.get());
    let functions = match outcome.reply {
        Reply::Error(error) => Err(error),
        _ => outcome.functions,
    };
    (functions, outcome.termination)
}

/// Runs a script from the start. The requests already in `journal` are not executed again.
fn run_in_new_interpreter(
    call: ScriptCall<'_>,
    mut journal: HostJournal<'_>,
    rng: ScriptRandom,
) -> ScriptOutcome {
    journal.rewind();
    let mut outcome = stacker::grow(STACK_BYTES, || match LuaInterpreter::new(call.release) {
        Ok(interpreter) => interpreter.run_once(call, &mut journal, rng),
        Err(error) => ScriptOutcome {
            reply: Reply::err(ScriptError::from(&error).text),
            termination: ScriptTermination::Finished,
            rng,
            functions: Ok(Vec::new()),
        },
    });

    // The journal holds the requests of an abandoned earlier attempt, if any. A script that ends
    // without repeating all of them has taken another path.
    if outcome.termination == ScriptTermination::Finished && !journal.is_replayed() {
        outcome.reply = Reply::err(bridge::REPLAY_DIVERGED);
    }
    outcome
}
