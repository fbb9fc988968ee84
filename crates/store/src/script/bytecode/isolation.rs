//! Proves from its bytecode that a script cannot change the interpreter for later scripts.
//!
//! All state that outlives a call is in the global table, the libraries and their metatables. A
//! script that never holds a reference to one of those tables can neither modify them nor observe
//! their layout.

use super::{CONSTANT_BIT, ChunkReader, HEADER_BYTES, LuaPrototype, op};

/// The globals that belong to one call, and the functions that never return a shared table or
/// compile code.
const SAFE_GLOBALS: [&str; 20] = [
    "ARGV",
    "KEYS",
    "_VERSION",
    "assert",
    "collectgarbage",
    "error",
    "ipairs",
    "next",
    "pairs",
    "pcall",
    "rawequal",
    "rawget",
    "rawset",
    "select",
    "setmetatable",
    "tonumber",
    "tostring",
    "type",
    "unpack",
    "xpcall",
];

/// The libraries that contain only constants and functions without lasting state.
const STATELESS_LIBRARIES: [&str; 10] =
    ["bit", "cmsgpack", "coroutine", "math", "os", "redis", "server", "string", "struct", "table"];

/// Returns true if the chunk assigns no global, and uses a library only to read a named member.
pub(in crate::script) fn is_isolated(chunk: &[u8]) -> bool {
    let main = chunk.get(HEADER_BYTES..).and_then(|body| ChunkReader(body).prototype());
    main.is_some_and(|main| main.is_isolated())
}

impl LuaPrototype<'_> {
    fn is_isolated(&self) -> bool {
        for (pc, instruction) in self.code.iter().enumerate() {
            match instruction.op() {
                op::SETGLOBAL => return false,
                op::GETGLOBAL if !self.is_safe_read(pc) => return false,
                _ => {}
            }
        }
        self.children.iter().all(Self::is_isolated)
    }

    /// Returns true if the GETGLOBAL instruction at `pc` exposes no shared state.
    fn is_safe_read(&self, pc: usize) -> bool {
        match self.string_constant(self.code[pc].bx()).unwrap_or_default() {
            // The other members of `cjson` change its settings.
            "cjson" => matches!(self.accessed_member(pc), Some("decode" | "encode" | "null")),
            name if STATELESS_LIBRARIES.contains(&name) => self.accessed_member(pc).is_some(),
            name => SAFE_GLOBALS.contains(&name),
        }
    }

    /// Recognises the bytecode for `table.member`, where instruction `pc` loads the table. Returns
    /// the member's name, provided that its value overwrites the table in the same register.
    fn accessed_member(&self, pc: usize) -> Option<&str> {
        let table_register = self.code.get(pc)?.a();
        let next = *self.code.get(pc + 1)?;

        // Only the first 256 constants fit in an operand. Later ones are loaded into a register.
        let (read, name_constant) = if next.op() == op::LOADK && next.a() != table_register {
            let name_register = next.a();
            let read = *self.code.get(pc + 2)?;
            if read.c() != name_register {
                return None;
            }
            (read, next.bx())
        } else {
            (next, next.c().checked_sub(CONSTANT_BIT)?)
        };

        // GETTABLE computes `A = B[C]`.
        if read.op() != op::GETTABLE || read.a() != table_register || read.b() != table_register {
            return None;
        }
        self.string_constant(name_constant)
    }
}
