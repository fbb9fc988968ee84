//! Converts the arguments of native functions like Lua's `luaL_check…` functions.
//!
//! Scripts often pass `ARGV` values, so a numeric string must count as a number. mlua's own
//! conversions differ from Lua's for fractions and Booleans, and have other error messages.

use mlua::{Error, FromLuaMulti, Lua, LuaString, MultiValue, Result, Value};

use super::{error, numbers};

/// The arguments of the running native function. Positions start at 1.
pub(super) struct NativeArgs(MultiValue);

impl FromLuaMulti for NativeArgs {
    fn from_lua_multi(values: MultiValue, _: &Lua) -> Result<NativeArgs> {
        Ok(NativeArgs(values))
    }
}

impl NativeArgs {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn push_nil(&mut self) {
        self.0.push_back(Value::Nil);
    }

    /// Returns an argument unless it is nil or missing.
    pub(super) fn optional(&self, position: usize) -> Option<&Value> {
        self.0.get(position - 1).filter(|value| !value.is_nil())
    }

    pub(super) fn number(&self, lua: &Lua, position: usize) -> Result<f64> {
        let value = self.optional(position).cloned().unwrap_or(Value::Nil);
        lua.coerce_number(value)?.ok_or_else(|| self.wrong_type(lua, position, "number"))
    }

    pub(super) fn integer(&self, lua: &Lua, position: usize) -> Result<i64> {
        self.number(lua, position).map(numbers::truncate_to_i64)
    }

    pub(super) fn integer_or(&self, lua: &Lua, position: usize, default: i64) -> Result<i64> {
        self.optional(position).map_or(Ok(default), |_| self.integer(lua, position))
    }

    pub(super) fn string(&self, lua: &Lua, position: usize) -> Result<LuaString> {
        let value = self.optional(position).cloned().unwrap_or(Value::Nil);
        lua.coerce_string(value)?.ok_or_else(|| self.wrong_type(lua, position, "string"))
    }

    fn wrong_type(&self, lua: &Lua, position: usize, expected: &str) -> Error {
        let found = match self.0.get(position - 1) {
            None => "no value",
            Some(Value::LightUserData(_)) => "userdata",
            Some(value) => value.type_name(),
        };
        bad_argument(lua, position, &format!("{expected} expected, got {found}"))
    }
}

/// Creates a "bad argument" error that names the running function as its caller does.
pub(super) fn bad_argument(lua: &Lua, position: usize, reason: &str) -> Error {
    let name = lua.inspect_stack(0, |frame| frame.names().name.map(String::from)).flatten();
    error::bad_argument(lua, position, name.as_deref().unwrap_or("?"), reason)
}
