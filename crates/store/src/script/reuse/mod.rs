//! Runs short scripts in an interpreter that the thread keeps, together with their compiled code.
//!
//! Building an interpreter takes a hundred times as long as a typical script. The kept one is only
//! a cache: an attempt either gives exactly the result of a new interpreter, or is abandoned.
//!
//! - Only [isolated](super::bytecode::is_isolated) scripts are attempted, so the globals and
//!   libraries never change.
//! - Earlier scripts do affect the heap size and the instruction counter. An attempt therefore has
//!   far lower limits than a new interpreter, and is abandoned when it reaches one.
//! - Neither interpreter collects garbage during a script that stays within those limits.
//!
//! After an abandoned attempt, the script starts again in a new interpreter, where
//! [`HostJournal`] supplies the replies to the commands that have already been executed.

#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::BTreeMap;

use mlua::{Function, RegistryKey};

use super::bridge::HostJournal;
use super::budget::{HEAP_MAX, SMALL_HEAP};
use super::interpreter::{LuaInterpreter, ScriptOutcome};
use super::{STACK_BYTES, ScriptCall, ScriptMode, ScriptRandom, ScriptTermination, WORK_MAX};

/// The work limit for compiling a script, and again for running it.
const ATTEMPT_WORK_MAX: u64 = WORK_MAX / 200;
/// The heap limit of an attempt. The margin covers the small differences between the heaps of two
/// interpreters that run the same script.
const ATTEMPT_HEAP_MAX: usize = SMALL_HEAP - (256 << 10);
/// The heap that one attempt may allocate.
const GROWTH_MAX: usize = 512 << 10;
/// The garbage that triggers a collection between two calls.
const GARBAGE_MAX: usize = 128 << 10;
/// The memory for cached scripts, above which all of them are evicted.
const CACHE_MAX: usize = 1 << 20;
const SOURCE_MAX: usize = 64 << 10;
/// The free stack with which an attempt stays on the caller's stack, because mapping a new one
/// takes longer than a short script. The deepest recursion needs less than 4 MB in optimised code.
const STACK_NEEDED: usize = if cfg!(debug_assertions) { STACK_BYTES } else { 6 << 20 };

thread_local! {
    /// One interpreter for each release that has run a script on this thread.
    static KEPT: RefCell<Vec<CachedInterpreter>> = const { RefCell::new(Vec::new()) };
}

/// Compiled code by its source. `None` marks a source that needs a new interpreter.
type CompiledSources = BTreeMap<Box<[u8]>, Option<RegistryKey>>;

struct CachedInterpreter {
    scripts: CompiledSources,
    libraries: CompiledSources,
    source_bytes: usize,
    /// The heap size after the last collection.
    live_heap: usize,
    interpreter: LuaInterpreter,
}

/// Tries to run a script in the kept interpreter. Returns `None` if it needs a new one.
pub(super) fn try_run_cached(
    call: ScriptCall<'_>,
    journal: &mut HostJournal<'_>,
    random: ScriptRandom,
) -> Option<ScriptOutcome> {
    if call.instruction_budget < WORK_MAX || call.text.len() > SOURCE_MAX {
        return None;
    }

    stacker::maybe_grow(STACK_NEEDED, STACK_BYTES, || {
        KEPT.try_with(|pool| try_run_in_pool(pool, call, journal, random)).ok().flatten()
    })
}

/// Runs a script in the pool's interpreter for its release, which is created if necessary. Returns
/// `None` if the caller has to run the script in a new interpreter instead.
fn try_run_in_pool(
    pool: &RefCell<Vec<CachedInterpreter>>,
    call: ScriptCall<'_>,
    journal: &mut HostJournal<'_>,
    random: ScriptRandom,
) -> Option<ScriptOutcome> {
    let mut pool = pool.try_borrow_mut().ok()?;

    // The interpreter is removed while it runs, so that a panic or a failure discards it.
    let mut kept = match pool.iter().position(|kept| kept.interpreter.run.release == call.release) {
        Some(index) => pool.swap_remove(index),
        None => CachedInterpreter::new(call).ok()?,
    };
    let outcome = kept.run(call, journal, random);

    let is_reusable = kept.collect_if_due().is_ok();
    if is_reusable {
        pool.push(kept);
    }
    outcome
}

impl CachedInterpreter {
    fn new(call: ScriptCall<'_>) -> mlua::Result<CachedInterpreter> {
        let mut kept = CachedInterpreter {
            scripts: BTreeMap::new(),
            libraries: BTreeMap::new(),
            source_bytes: 0,
            live_heap: 0,
            interpreter: LuaInterpreter::new(call.release)?,
        };
        kept.collect_garbage()?;
        Ok(kept)
    }

    /// Tries to run a script in this reused interpreter, with reduced work and heap limits. Returns
    /// `None` if the result might differ from a new interpreter's, where the script must then run.
    fn run(
        &mut self,
        call: ScriptCall<'_>,
        journal: &mut HostJournal<'_>,
        random: ScriptRandom,
    ) -> Option<ScriptOutcome> {
        /// More than any allocation whose failure native code ignores.
        const HEADROOM: usize = 16 << 10;

        let script = self.get_or_compile(call, random)?;
        let LuaInterpreter { lua, run, .. } = &self.interpreter;
        let heap_limit = (lua.used_memory() + GROWTH_MAX).min(ATTEMPT_HEAP_MAX);
        run.begin(call, ATTEMPT_WORK_MAX, random);
        run.budget.limit_first_attempt(lua, heap_limit).ok()?;

        let reply = self.interpreter.execute(call, &script, journal).ok()?;
        let outcome = self.interpreter.outcome(Ok(reply), journal);

        // Close to the heap limit, an allocation may have failed without ending the script.
        let has_headroom = lua.used_memory() + HEADROOM < heap_limit;
        if outcome.termination != ScriptTermination::Finished || !has_headroom {
            return None;
        }
        Some(outcome)
    }

    /// Returns the compiled script from the cache, compiling it if necessary. Returns `None` if the
    /// script needs a new interpreter, and caches that result too.
    fn get_or_compile(&mut self, call: ScriptCall<'_>, random: ScriptRandom) -> Option<Function> {
        /// The approximate size of a cache entry without its source.
        const ENTRY_BYTES: usize = 64;

        let LuaInterpreter { lua, run, .. } = &self.interpreter;
        let cache = match call.mode {
            ScriptMode::Script => &mut self.scripts,
            ScriptMode::Library | ScriptMode::Function => &mut self.libraries,
        };
        if let Some(cached) = cache.get(call.text) {
            let key = cached.as_ref()?;
            return lua.registry_value(key).ok();
        }

        run.begin(call, ATTEMPT_WORK_MAX, random);
        run.budget.limit_first_attempt(lua, ATTEMPT_HEAP_MAX).ok()?;
        // Only an isolated script, which cannot change globals or libraries, may share a Lua state.
        let function = match self.interpreter.compile(call) {
            Ok(Ok(script)) if script.is_isolated => Some(script.function),
            _ => None,
        };

        // Cache a registry key instead of the handle: mlua has a fixed number of slots for handles,
        // which scripts need for their arguments.
        let key = function.as_ref().and_then(|function| lua.create_registry_value(function).ok());
        cache.insert(call.text.into(), key);
        self.source_bytes += call.text.len() + ENTRY_BYTES;
        function
    }

    fn collect_if_due(&mut self) -> mlua::Result<()> {
        if self.live_heap.max(self.source_bytes) > CACHE_MAX {
            self.scripts.clear();
            self.libraries.clear();
            self.source_bytes = 0;
            self.interpreter.lua.expire_registry_values();
        } else if self.interpreter.lua.used_memory() < self.live_heap + GARBAGE_MAX {
            return Ok(());
        }
        self.collect_garbage()
    }

    /// Collects all garbage, and leaves the collector stopped.
    fn collect_garbage(&mut self) -> mlua::Result<()> {
        let lua = &self.interpreter.lua;
        lua.set_memory_limit(HEAP_MAX)?;
        lua.gc_collect()?;
        lua.gc_stop();
        self.live_heap = lua.used_memory();
        Ok(())
    }
}
