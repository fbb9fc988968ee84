//! The configuration functions of `cjson`. Each one updates its setting if given a value, and
//! returns the current value.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::rc::Rc;

use mlua::{IntoLuaMulti, Lua, MultiValue, Result, Table, Value};

use super::has_array_marks;
use crate::script::arguments::{self, NativeArgs};
use crate::script::budget;

/// The `cjson` options that scripts can change.
#[derive(Debug, Clone, Copy)]
pub(super) struct JsonSettings {
    /// Encode excessively sparse arrays as objects instead of failing.
    pub(super) converts_sparse: bool,
    pub(super) sparse_ratio: i64,
    /// Arrays up to this length are never considered too sparse.
    pub(super) sparse_safe: i64,
    pub(super) encode_depth: i64,
    pub(super) decode_depth: i64,
    /// The number of significant digits to print.
    pub(super) precision: i64,
    pub(super) encodes_nan: JsonSwitch,
    /// Has no effect: the decoder only accepts decimal numbers.
    decodes_nan: bool,
    /// Has no effect.
    keeps_buffer: bool,
    /// Mark decoded arrays with a metatable, so that an empty one is encoded as `[]`.
    pub(super) marks_arrays: bool,
}

impl Default for JsonSettings {
    fn default() -> JsonSettings {
        JsonSettings {
            converts_sparse: false,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth: 1_000,
            decode_depth: 1_000,
            precision: 14,
            encodes_nan: JsonSwitch::Off,
            decodes_nan: true,
            keeps_buffer: true,
            marks_arrays: false,
        }
    }
}

/// The value of an on/off option. Only `encode_invalid_numbers` accepts `"null"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JsonSwitch {
    Off,
    On,
    Null,
}

type ConfigFunction = fn(&Lua, &NativeArgs, &mut JsonSettings) -> Result<MultiValue>;

const ARRAY_MARKS_FUNCTION: &str = "decode_array_with_array_mt";

/// The name, the maximum number of arguments and the body of each function.
const FUNCTIONS: [(&str, usize, ConfigFunction); 8] = [
    ("encode_max_depth", 1, |lua, args, settings| {
        set_integer(lua, args, 1, 1..=i32::MAX, &mut settings.encode_depth)?.into_lua_multi(lua)
    }),
    ("decode_max_depth", 1, |lua, args, settings| {
        set_integer(lua, args, 1, 1..=i32::MAX, &mut settings.decode_depth)?.into_lua_multi(lua)
    }),
    ("encode_number_precision", 1, |lua, args, settings| {
        set_integer(lua, args, 1, 1..=14, &mut settings.precision)?.into_lua_multi(lua)
    }),
    ("decode_invalid_numbers", 1, |lua, args, settings| {
        set_flag(lua, args, &mut settings.decodes_nan)?.into_lua_multi(lua)
    }),
    ("encode_keep_buffer", 1, |lua, args, settings| {
        set_flag(lua, args, &mut settings.keeps_buffer)?.into_lua_multi(lua)
    }),
    (ARRAY_MARKS_FUNCTION, 1, |lua, args, settings| {
        set_flag(lua, args, &mut settings.marks_arrays)?.into_lua_multi(lua)
    }),
    ("encode_sparse_array", 3, |lua, args, settings| {
        let converts = set_flag(lua, args, &mut settings.converts_sparse)?;
        let ratio = set_integer(lua, args, 2, 0..=i32::MAX, &mut settings.sparse_ratio)?;
        let safe = set_integer(lua, args, 3, 0..=i32::MAX, &mut settings.sparse_safe)?;
        (converts, ratio, safe).into_lua_multi(lua)
    }),
    ("encode_invalid_numbers", 1, |lua, args, settings| {
        settings.encodes_nan = parse_switch(lua, args)?.unwrap_or(settings.encodes_nan);
        match settings.encodes_nan {
            JsonSwitch::Null => "null".into_lua_multi(lua),
            other => (other == JsonSwitch::On).into_lua_multi(lua),
        }
    }),
];

pub(super) fn register(lua: &Lua, table: &Table, settings: &Rc<Cell<JsonSettings>>) -> Result<()> {
    for (name, arity, configure) in FUNCTIONS {
        if name == ARRAY_MARKS_FUNCTION && !has_array_marks(lua) {
            continue;
        }
        let shared = Rc::clone(settings);
        let function = move |lua: &Lua, args: NativeArgs| {
            if args.len() > arity {
                return Err(arguments::bad_argument(lua, arity + 1, "found too many arguments"));
            }
            let mut settings = shared.get();
            let result = configure(lua, &args, &mut settings);
            shared.set(settings);
            result
        };
        table.raw_set(name, budget::metered_function(lua, function)?)?;
    }
    Ok(())
}

fn set_integer(
    lua: &Lua,
    args: &NativeArgs,
    position: usize,
    range: RangeInclusive<i32>,
    setting: &mut i64,
) -> Result<i64> {
    let value = args.integer_or(lua, position, *setting)? as i32;
    if !range.contains(&value) {
        // The real library always reports the first argument.
        let reason = format!("expected integer between {} and {}", range.start(), range.end());
        return Err(arguments::bad_argument(lua, 1, &reason));
    }
    *setting = value.into();
    Ok(*setting)
}

fn set_flag(lua: &Lua, args: &NativeArgs, setting: &mut bool) -> Result<bool> {
    match parse_switch(lua, args)? {
        Some(JsonSwitch::Null) => {
            return Err(arguments::bad_argument(lua, 1, "invalid option 'null'"));
        }
        Some(value) => *setting = value == JsonSwitch::On,
        None => {}
    }
    Ok(*setting)
}

/// Parses the first argument, which is a Boolean or the name of a value.
fn parse_switch(lua: &Lua, args: &NativeArgs) -> Result<Option<JsonSwitch>> {
    let Some(value) = args.optional(1) else { return Ok(None) };
    if let Value::Boolean(is_on) = *value {
        return Ok(Some(if is_on { JsonSwitch::On } else { JsonSwitch::Off }));
    }

    let name = args.string(lua, 1)?;
    budget::ScriptBudget::from_lua(lua).spend(name.as_bytes().len())?;
    match name.to_string_lossy().as_str() {
        "off" => Ok(Some(JsonSwitch::Off)),
        "on" => Ok(Some(JsonSwitch::On)),
        "null" => Ok(Some(JsonSwitch::Null)),
        name => Err(arguments::bad_argument(lua, 1, &format!("invalid option '{name}'"))),
    }
}
