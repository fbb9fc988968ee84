//! The work and memory limits of one script run.
//!
//! One unit of work is roughly one VM instruction. Native code is charged at the rates below, so
//! the budget limits CPU time without using a clock.

use std::cell::Cell;
use std::rc::Rc;

use mlua::{FromLuaMulti, Function, HookTriggers, IntoLuaMulti, Lua, MultiValue, Result, VmState};

use super::error::ScriptError;

/// The work budget of a script. A script that exceeds it is treated as an infinite loop.
pub const WORK_MAX: u64 = 400_000_000;
/// The maximum Lua heap size. This also keeps tokens below the 1 GB at which the lexer's counters
/// overflow (CVE-2025-46819).
pub(super) const HEAP_MAX: usize = 512 << 20;
/// The part of the heap that does not count against the memory budget. A script that stays below
/// this size is also never interrupted by the garbage collector.
pub(super) const SMALL_HEAP: usize = 2 << 20;
/// The recursion limit for native code, such as nested JSON, MessagePack or pattern backtracking.
pub(super) const DEPTH_MAX: usize = 2_000;
/// The maximum number of values that a Lua C function can return (`LUAI_MAXCSTACK`).
pub(super) const RESULTS_MAX: usize = 8_000;
/// Lua's message for a failed allocation.
pub(super) const OUT_OF_MEMORY: &str = "not enough memory";

/// The number of instructions between two calls of the count hook.
pub(super) const HOOK_PERIOD: u32 = 1_000;
/// The cost of calling a Rust function.
pub(super) const CALL_COST: usize = 40;
/// The cost of converting one value between Lua and Rust.
pub(super) const VALUE_COST: usize = 40;
/// The cost of creating or opening a table in Rust.
pub(super) const TABLE_COST: usize = 200;
/// The base cost of a command, a log line or a caught error.
pub(super) const COMMAND_COST: usize = 200;
/// The cost of the traceback that mlua builds whenever a Rust function returns an error.
pub(super) const TRACEBACK_COST: usize = 800;
/// The cost of compiling one byte of source.
pub(super) const SOURCE_BYTE_COST: usize = 10;
/// The number of bytes copied per unit of work. Parsing and hashing cost one unit per byte.
pub(super) const BYTES_PER_WORK_UNIT: usize = 32;

/// A script's remaining work budget and heap limit.
#[derive(Debug)]
pub(super) struct ScriptBudget {
    remaining: Cell<u64>,
    heap_limit: Cell<usize>,
    is_out_of_memory: Cell<bool>,
    /// True if the limits are those of a first attempt in a reused interpreter.
    is_first_attempt: Cell<bool>,
    /// The error message for a killed script.
    kill_message: Cell<&'static str>,
}

impl Default for ScriptBudget {
    fn default() -> ScriptBudget {
        ScriptBudget {
            remaining: Cell::new(WORK_MAX),
            heap_limit: Cell::new(HEAP_MAX),
            is_out_of_memory: Cell::new(false),
            is_first_attempt: Cell::new(false),
            kill_message: Cell::new(""),
        }
    }
}

impl ScriptBudget {
    pub(super) fn reset(&self, work: u64, kill_message: &'static str) {
        self.remaining.set(work);
        self.is_out_of_memory.set(false);
        self.kill_message.set(kill_message);
    }

    /// Installs the instruction hook that charges this budget, and registers the budget for
    /// [`ScriptBudget::from_lua`].
    pub(super) fn install(self: &Rc<Self>, lua: &Lua) -> Result<()> {
        lua.set_app_data(Rc::clone(self));
        let budget = Rc::clone(self);
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(HOOK_PERIOD), move |_, _| {
            budget.spend(HOOK_PERIOD as usize).map(|()| VmState::Continue)
        })
    }

    pub(super) fn from_lua(lua: &Lua) -> Rc<ScriptBudget> {
        Rc::clone(&lua.app_data_ref().expect("the budget is installed before any Lua code runs"))
    }

    /// Deducts `units` from the work budget. Once the work or memory limit is exceeded, every later
    /// call fails too, so a script cannot catch the error and keep running.
    pub(super) fn spend(&self, units: usize) -> Result<()> {
        if self.is_out_of_memory.get() {
            return Err(ScriptError::plain(OUT_OF_MEMORY));
        }
        self.remaining.set(self.remaining.get().saturating_sub(units as u64));
        if self.is_exhausted() { Err(ScriptError::plain(self.kill_message.get())) } else { Ok(()) }
    }

    pub(super) fn exhaust(&self) {
        self.remaining.set(0);
    }

    pub(super) fn remaining(&self) -> u64 {
        self.remaining.get()
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.remaining.get() == 0
    }

    /// Limits the heap to [`SMALL_HEAP`] plus the host's allowance, or to [`HEAP_MAX`] if that is
    /// less. An attempt keeps its own limit, which is lower.
    pub(super) fn limit_heap(&self, lua: &Lua, allowance: u64) -> Result<()> {
        if self.is_first_attempt() {
            return Ok(());
        }
        let allowance = usize::try_from(allowance).unwrap_or(usize::MAX);
        self.set_heap_limit(lua, allowance.saturating_add(SMALL_HEAP).min(HEAP_MAX))
    }

    /// Limits the heap of an attempt to `bytes`.
    pub(super) fn limit_first_attempt(&self, lua: &Lua, bytes: usize) -> Result<()> {
        self.is_first_attempt.set(true);
        self.set_heap_limit(lua, bytes)
    }

    fn set_heap_limit(&self, lua: &Lua, limit: usize) -> Result<()> {
        self.heap_limit.set(limit);
        lua.set_memory_limit(limit).map(drop)
    }

    pub(super) fn is_first_attempt(&self) -> bool {
        self.is_first_attempt.get()
    }

    /// Checks that a buffer outside the Lua heap also fits within the heap limit.
    pub(super) fn check_buffer(&self, lua: &Lua, bytes: usize) -> Result<()> {
        if lua.used_memory().saturating_add(bytes) > self.heap_limit.get() {
            return Err(self.mark_out_of_memory());
        }
        Ok(())
    }

    /// Ends the script because an allocation has failed.
    pub(super) fn mark_out_of_memory(&self) -> mlua::Error {
        self.is_out_of_memory.set(true);
        ScriptError::plain(OUT_OF_MEMORY)
    }

    pub(super) fn is_out_of_memory(&self) -> bool {
        self.is_out_of_memory.get()
    }

    /// Returns true if the heap limit comes from the run's memory budget rather than from [`HEAP_MAX`].
    pub(super) fn is_heap_reduced(&self) -> bool {
        self.heap_limit.get() < HEAP_MAX
    }
}

/// Creates a Lua function whose calls and arguments are charged to the budget.
pub(super) fn metered_function<A: FromLuaMulti, R: IntoLuaMulti>(
    lua: &Lua,
    body: impl Fn(&Lua, A) -> Result<R> + 'static,
) -> Result<Function> {
    let budget = ScriptBudget::from_lua(lua);
    lua.create_function(move |lua, args: MultiValue| {
        budget.spend(call_cost(&args))?;
        body(lua, A::from_lua_args(args, 1, None, lua)?)
    })
}

/// Returns the cost of passing these arguments to a Rust function.
pub(super) fn call_cost(args: &MultiValue) -> usize {
    CALL_COST + args.len() * VALUE_COST / 4
}
