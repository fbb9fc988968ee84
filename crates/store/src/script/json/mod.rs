//! The Lua `cjson` library.

mod decode;
mod encode;
mod settings;

use std::cell::Cell;
use std::rc::Rc;

use mlua::{Function, Lua, Result, Table, Value};

use self::settings::JsonSettings;
use super::arguments::{self, NativeArgs};
use super::budget::{self, ScriptBudget, TABLE_COST};
use super::error::ScriptError;
use sim_core::{Release, Since};

const HAS_ARRAY_MARKS: Since = Since::redis(8, 4);
/// The metatable field that marks a table as an array.
const ARRAY_MARK: &str = "__is_cjson_array";

fn has_array_marks(lua: &Lua) -> bool {
    lua.app_data_ref::<Release>().is_some_and(|release| HAS_ARRAY_MARKS.is_in(*release))
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    ScriptBudget::from_lua(lua).spend(10 * TABLE_COST)?;
    let settings = Rc::new(Cell::new(JsonSettings::default()));

    let table = lua.create_table()?;
    table.raw_set("encode", encode_function(lua, Rc::clone(&settings))?)?;
    table.raw_set("decode", decode_function(lua, Rc::clone(&settings))?)?;
    table.raw_set("null", Value::NULL)?;
    table.raw_set("_NAME", "cjson")?;
    table.raw_set("_VERSION", "2.1.0")?;
    table.raw_set("new", budget::metered_function(lua, |lua, ()| library(lua))?)?;
    settings::register(lua, &table, &settings)?;
    Ok(table)
}

fn encode_function(lua: &Lua, settings: Rc<Cell<JsonSettings>>) -> Result<Function> {
    budget::metered_function(lua, move |lua, args: NativeArgs| {
        check_one_argument(lua, &args)?;
        let text = encode::encode(lua, args.optional(1).unwrap_or(&Value::Nil), &settings.get())?;
        lua.create_string(text)
    })
}

fn decode_function(lua: &Lua, settings: Rc<Cell<JsonSettings>>) -> Result<Function> {
    budget::metered_function(lua, move |lua, args: NativeArgs| {
        check_one_argument(lua, &args)?;
        let text = args.string(lua, 1)?;
        decode::decode(lua, &text.as_bytes(), &settings.get())
    })
}

fn check_one_argument(lua: &Lua, args: &NativeArgs) -> Result<()> {
    if args.len() != 1 {
        return Err(arguments::bad_argument(lua, 1, "expected 1 argument"));
    }
    Ok(())
}

fn json_error(lua: &Lua, text: String) -> mlua::Error {
    ScriptError::with_location(lua, &text)
}
