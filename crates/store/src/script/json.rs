//! The Lua `cjson` library.

mod decode;
mod encode;

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Lua, MultiValue, Result, Table, Value};

use super::budget::{self, ScriptBudget, TABLE_COST};
use super::error::{self, ScriptError};
use crate::rules::Since;
use crate::rules::version::Release;

const HAS_ARRAY_MARKS: Since = Since::redis(8, 4);
/// The metatable field that marks a table as an array.
const ARRAY_MARK: &str = "__is_cjson_array";

fn has_array_marks(lua: &Lua) -> bool {
    lua.app_data_ref::<Release>().is_some_and(|release| HAS_ARRAY_MARKS.is_in(*release))
}

/// The `cjson` options that scripts can change.
#[derive(Debug, Clone, Copy)]
struct JsonSettings {
    /// Encode excessively sparse arrays as objects instead of failing.
    converts_sparse: bool,
    sparse_ratio: i64,
    /// Arrays up to this length are never considered too sparse.
    sparse_safe: i64,
    encode_depth: i64,
    decode_depth: i64,
    /// The number of significant digits to print.
    precision: i64,
    encodes_nan: bool,
    /// Mark decoded arrays with a metatable, so that an empty one is encoded as `[]`.
    marks_arrays: bool,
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
            encodes_nan: false,
            marks_arrays: false,
        }
    }
}

/// An accessor for a numeric setting.
type NumberSetting = fn(&mut JsonSettings) -> &mut i64;

pub(super) fn library(lua: &Lua) -> Result<Table> {
    ScriptBudget::of(lua).spend(10 * TABLE_COST)?;
    let table = lua.create_table()?;
    let settings = Rc::new(Cell::new(JsonSettings::default()));
    let shared = Rc::clone(&settings);
    let encode = move |lua: &Lua, args: MultiValue| {
        let text = encode::encode(lua, only(lua, &args, "encode")?, &shared.get())?;
        lua.create_string(text)
    };
    table.raw_set("encode", budget::function(lua, encode)?)?;
    let shared = Rc::clone(&settings);
    let decode = move |lua: &Lua, args: MultiValue| {
        let text = lua.coerce_string(only(lua, &args, "decode")?.clone())?;
        let text = text.ok_or_else(|| {
            error::argument(lua, 1, "decode", "string expected, got something else")
        })?;
        decode::decode(lua, &text.as_bytes(), &shared.get())
    };
    table.raw_set("decode", budget::function(lua, decode)?)?;
    table.raw_set("null", Value::NULL)?;
    table.raw_set("_NAME", "cjson")?;
    table.raw_set("_VERSION", "2.1.0")?;
    table.raw_set("new", budget::function(lua, |lua, ()| library(lua))?)?;
    set_settings(lua, &table, &settings)?;
    Ok(table)
}

/// Registers the configuration functions. Each one updates its setting if given a value, and
/// returns the current value.
fn set_settings(lua: &Lua, table: &Table, settings: &Rc<Cell<JsonSettings>>) -> Result<()> {
    let numbers: [(&str, NumberSetting); 3] = [
        ("encode_max_depth", |settings| &mut settings.encode_depth),
        ("decode_max_depth", |settings| &mut settings.decode_depth),
        ("encode_number_precision", |settings| &mut settings.precision),
    ];
    for (name, field) in numbers {
        let settings = Rc::clone(settings);
        let set = move |_: &Lua, value: Option<i64>| {
            let mut changed = settings.get();
            let setting = field(&mut changed);
            *setting = value.unwrap_or(*setting);
            let now = *setting;
            settings.set(changed);
            Ok(now)
        };
        table.raw_set(name, budget::function(lua, set)?)?;
    }
    let shared = Rc::clone(settings);
    let sparse =
        move |_: &Lua, (convert, ratio, safe): (Option<bool>, Option<i64>, Option<i64>)| {
            let mut now = shared.get();
            now.converts_sparse = convert.unwrap_or(now.converts_sparse);
            now.sparse_ratio = ratio.unwrap_or(now.sparse_ratio);
            now.sparse_safe = safe.unwrap_or(now.sparse_safe);
            shared.set(now);
            Ok((now.converts_sparse, now.sparse_ratio, now.sparse_safe))
        };
    table.raw_set("encode_sparse_array", budget::function(lua, sparse)?)?;
    let shared = Rc::clone(settings);
    let invalid = move |_: &Lua, value: Option<bool>| {
        let mut now = shared.get();
        now.encodes_nan = value.unwrap_or(now.encodes_nan);
        shared.set(now);
        Ok(now.encodes_nan)
    };
    table.raw_set("encode_invalid_numbers", budget::function(lua, invalid)?)?;
    if has_array_marks(lua) {
        let shared = Rc::clone(settings);
        let marks = move |_: &Lua, value: Option<bool>| {
            let mut now = shared.get();
            now.marks_arrays = value.unwrap_or(now.marks_arrays);
            shared.set(now);
            Ok(now.marks_arrays)
        };
        table.raw_set("decode_array_with_array_mt", budget::function(lua, marks)?)?;
    }
    // These options are accepted but have no effect.
    for name in ["decode_invalid_numbers", "encode_keep_buffer"] {
        let same = budget::function(lua, |_, value: Option<bool>| Ok(value.unwrap_or(true)))?;
        table.raw_set(name, same)?;
    }
    Ok(())
}

/// Returns the single argument of a function, or an error if there is not exactly one.
fn only<'a>(lua: &Lua, args: &'a MultiValue, function: &str) -> Result<&'a Value> {
    match (args.front(), args.len()) {
        (Some(value), 1) => Ok(value),
        _ => Err(error::argument(lua, 1, function, "expected 1 argument")),
    }
}

fn refuse(lua: &Lua, text: String) -> mlua::Error {
    ScriptError::located(lua, &text)
}
