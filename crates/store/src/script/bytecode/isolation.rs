//! Proves from its bytecode that a script cannot change the interpreter for later scripts.
//!
//! All state that outlives a call is in the global table, the libraries and their metatables. A
//! script that never holds a reference to one of those tables can neither modify them nor observe
//! their layout.

use super::{CONSTANT_BIT, ChunkReader, HEADER_BYTES, LuaInstruction, LuaPrototype, op};

/// The globals that belong to one call, and the functions that never return a shared table or
/// compile code.
const HARMLESS: [&str; 20] = [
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
const STATELESS: [&str; 10] =
    ["bit", "cmsgpack", "coroutine", "math", "os", "redis", "server", "string", "struct", "table"];

/// Returns true if the chunk assigns no global, and uses a library only to read a named member.
pub(in crate::script) fn is_isolated(chunk: &[u8]) -> bool {
    let main = chunk.get(HEADER_BYTES..).and_then(|body| ChunkReader(body).prototype());
    main.is_some_and(|main| main.is_isolated())
}

impl LuaPrototype<'_> {
    fn is_isolated(&self) -> bool {
        let is_harmless = |(at, instruction): (usize, &LuaInstruction)| match instruction.op() {
            op::SETGLOBAL => false,
            op::GETGLOBAL => match self.string_constant(instruction.bx()).unwrap_or_default() {
                // The other members of `cjson` change its settings.
                "cjson" => matches!(self.member_read(at), Some("decode" | "encode" | "null")),
                name if STATELESS.contains(&name) => self.member_read(at).is_some(),
                name => HARMLESS.contains(&name),
            },
            _ => true,
        };
        self.code.iter().enumerate().all(is_harmless) && self.children.iter().all(Self::is_isolated)
    }

    /// Returns the member's name if the table loaded by instruction `at` is immediately overwritten
    /// with one of its members.
    fn member_read(&self, at: usize) -> Option<&str> {
        let (table, next) = (self.code.get(at)?.a(), *self.code.get(at + 1)?);
        // Only the first 256 constants fit in an operand. Later ones are loaded into a register.
        let (read, constant) = match next.op() {
            op::LOADK if next.a() != table => {
                (*self.code.get(at + 2).filter(|read| read.c() == next.a())?, next.bx())
            }
            _ => (next, next.c().checked_sub(CONSTANT_BIT)?),
        };
        let overwrites = read.op() == op::GETTABLE && read.a() == table && read.b() == table;
        self.string_constant(constant).filter(|_| overwrites)
    }
}
