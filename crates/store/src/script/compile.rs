//! Compiles user scripts and the sandbox's own Lua code.

use std::sync::OnceLock;

use mlua::chunk::ChunkMode;
use mlua::{Error, Function, IntoLuaMulti as _, Lua, LuaOptions, Result, StdLib, Value};

use super::budget::{HEAP_MAX, SOURCE_BYTE_COST, ScriptBudget};
use super::bytecode;

/// The chunk name of the sandbox's own Lua code.
pub(super) const SANDBOX_CHUNK_NAME: &str = "=sandbox";

/// The metering functions that instrumented code calls. See [`bytecode`].
pub(super) type OperandMeters = (Function, Function, Function);

/// An instrumented main function.
pub(super) struct CompiledScript {
    pub(super) function: Function,
    /// True if running the function cannot change the interpreter. See [`bytecode::is_isolated`].
    pub(super) is_isolated: bool,
}

/// Checks the syntax of a script, and returns the compiler's message if it is invalid.
pub(super) fn check_syntax(text: &[u8], name: &str) -> std::result::Result<(), String> {
    let lua = Lua::new_with(StdLib::NONE, LuaOptions::new()).map_err(message)?;
    lua.set_memory_limit(HEAP_MAX).map_err(message)?;
    parse(&lua, text, name).map_err(message)?;
    Ok(())
}

/// Compiles Lua source code, and inserts calls to `meters` that charge for expensive operations.
/// The inner error is the message for source that does not compile. The outer error is a failure of
/// the interpreter, such as an exceeded limit.
pub(super) fn compile_metered(
    lua: &Lua,
    text: &[u8],
    name: &str,
    meters: OperandMeters,
) -> Result<std::result::Result<CompiledScript, String>> {
    /// The peak memory needed to instrument a chunk, as a multiple of the chunk's size.
    const MEMORY_FACTOR: usize = 16;

    let budget = ScriptBudget::from_lua(lua);
    budget.spend(text.len().saturating_mul(SOURCE_BYTE_COST).saturating_add(name.len()))?;
    let strip_debug_info = false;
    let chunk = match parse(lua, text, name) {
        Err(error @ Error::SyntaxError { .. }) => return Ok(Err(message(error))),
        parsed => parsed?.dump(strip_debug_info),
    };

    budget.spend(chunk.len() * SOURCE_BYTE_COST)?;
    budget.check_buffer(lua, chunk.len() * MEMORY_FACTOR)?;
    let is_isolated = bytecode::is_isolated(&chunk);
    let Some(instrumented) = bytecode::instrument(&chunk) else {
        return Ok(Err("function or expression too complex".to_owned()));
    };

    let mut meters = meters.into_lua_multi(lua)?;
    if instrumented.has_empty_loop {
        // An empty infinite loop spends the whole budget at once. The instruction count hook then
        // raises the error, as it does for any other loop.
        let exhaust = lua.create_function(move |_, ()| {
            budget.exhaust();
            Ok(())
        })?;
        meters.push_back(Value::Function(exhaust));
    }

    // Calling the instrumented chunk with the meters returns the script's main function.
    let function =
        lua.load(instrumented.bytes).set_name(name).set_mode(ChunkMode::Binary).call(meters)?;
    Ok(Ok(CompiledScript { function, is_isolated }))
}

/// Compiles source text. Precompiled bytecode is rejected because Lua does not verify it.
fn parse(lua: &Lua, text: &[u8], name: &str) -> Result<Function> {
    // The parser does not protect the chunk name from the garbage collector (CVE-2025-49844). Strings are interned, so
    // this reference keeps the parser's copy alive.
    let _anchor = lua.create_string(name)?;
    lua.load(text).set_name(name).set_mode(ChunkMode::Text).into_function()
}

fn message(error: Error) -> String {
    match error {
        Error::SyntaxError { message, .. } | Error::MemoryError(message) => message,
        other => other.to_string(),
    }
}

/// A Lua chunk that belongs to the sandbox. It is compiled once and loaded into every interpreter.
pub(super) struct SandboxChunk {
    source: &'static str,
    bytecode: OnceLock<Vec<u8>>,
}

impl SandboxChunk {
    pub(super) const fn new(source: &'static str) -> SandboxChunk {
        SandboxChunk { source, bytecode: OnceLock::new() }
    }

    pub(super) fn load(&self, lua: &Lua) -> Result<Function> {
        let bytecode = match self.bytecode.get() {
            Some(bytecode) => bytecode,
            None => {
                // Parse in a separate interpreter, so that the first script starts with the same
                // heap as all later scripts.
                let parser = Lua::new_with(StdLib::NONE, LuaOptions::new())?;
                let bytecode =
                    parse(&parser, self.source.as_bytes(), SANDBOX_CHUNK_NAME)?.dump(false);
                self.bytecode.get_or_init(|| bytecode)
            }
        };
        lua.load(bytecode.as_slice())
            .set_name(SANDBOX_CHUNK_NAME)
            .set_mode(ChunkMode::Binary)
            .into_function()
    }
}
