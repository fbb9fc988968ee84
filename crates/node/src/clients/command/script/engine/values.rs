//! Replies as values of Lua, and values of Lua as replies.

use std::collections::BTreeMap;

use mlua::{Lua, Result, Table, Value};

use super::budget::{COPIED_BYTES, ScriptBudget, TABLE_COST, VALUE_COST};
use super::numbers;
use sim_store::resp::Reply;
use sim_store::resp::typed::TypedReply;

/// Tables can contain themselves.
const DEPTH_MAX: usize = 500;

/// A reply with the types of RESP2, for a script.
pub(super) fn plain(lua: &Lua, reply: Reply) -> Result<Value> {
    Ok(match reply {
        Reply::Status(text) => field(lua, "ok", lua.create_string(text)?)?,
        Reply::Error(text) => field(lua, "err", lua.create_string(text)?)?,
        Reply::Int(number) => Value::Number(number as f64),
        Reply::Bulk(bytes) => Value::String(lua.create_string(bytes)?),
        Reply::Nil | Reply::NilArray => Value::Boolean(false),
        Reply::Array(elements) => {
            // One at a time: mlua can refer to only 8,000 values at once.
            let values = lua.create_table_with_capacity(elements.len(), 0)?;
            for (at, element) in elements.into_iter().enumerate() {
                values.raw_set(at + 1, plain(lua, element)?)?;
            }
            Value::Table(values)
        }
    })
}

/// A reply with the types of RESP3, for a script that has asked for them.
pub(super) fn typed(lua: &Lua, reply: TypedReply) -> Result<Value> {
    let sequence = |elements: Vec<TypedReply>| {
        let values = lua.create_table()?;
        for (at, element) in elements.into_iter().enumerate() {
            values.raw_set(at + 1, typed(lua, element)?)?;
        }
        Ok(Value::Table(values))
    };
    match reply {
        TypedReply::Plain(reply) => plain(lua, reply),
        TypedReply::Null => Ok(Value::Nil),
        TypedReply::Array(elements) | TypedReply::Push(elements) => sequence(elements),
        TypedReply::Map(fields) => {
            let values = lua.create_table()?;
            for (name, value) in fields {
                values.raw_set(typed(lua, name)?, typed(lua, value)?)?;
            }
            field(lua, "map", values)
        }
        TypedReply::Set(elements) => {
            let values = lua.create_table()?;
            for element in elements {
                values.raw_set(typed(lua, element)?, true)?;
            }
            field(lua, "set", values)
        }
        TypedReply::Double(number) => {
            field(lua, "double", number.parse::<f64>().unwrap_or_default())
        }
        TypedReply::BigNumber(number) => field(lua, "big_number", number),
        TypedReply::Boolean(value) => Ok(Value::Boolean(value)),
        TypedReply::Verbatim(text) => {
            let parts = lua.create_table()?;
            parts.raw_set("string", lua.create_string(text)?)?;
            parts.raw_set("format", "txt")?;
            field(lua, "verbatim_string", parts)
        }
    }
}

/// A table with this field alone.
pub(super) fn field(lua: &Lua, name: &str, value: impl mlua::IntoLua) -> Result<Value> {
    let table = lua.create_table()?;
    table.raw_set(name, value)?;
    Ok(Value::Table(table))
}

/// Converts the value that a script returns to its reply.
pub(super) fn reply(lua: &Lua, value: &Value) -> Result<Reply> {
    let budget = ScriptBudget::of(lua);
    // Shared and cyclic tables expand exponentially, so the size is computed before anything is built.
    let size = ReplySizer { budget: &budget, known: BTreeMap::new() }.size(value, 0)?;
    budget
        .spend(size.values.saturating_mul(VALUE_COST).saturating_add(size.bytes / COPIED_BYTES))?;
    let bytes = size.values.saturating_mul(size_of::<Reply>()).saturating_add(size.bytes);
    budget.check_buffer(lua, bytes)?;
    convert(value, 0)
}

#[derive(Clone, Copy)]
struct ReplySize {
    values: usize,
    bytes: usize,
}

struct ReplySizer<'a> {
    budget: &'a ScriptBudget,
    /// The sizes of tables, by identity and depth.
    known: BTreeMap<(usize, usize), ReplySize>,
}

impl ReplySizer<'_> {
    fn size(&mut self, value: &Value, depth: usize) -> Result<ReplySize> {
        self.budget.spend(VALUE_COST)?;
        let table = match value {
            Value::Table(table) if depth < DEPTH_MAX => table,
            Value::String(text) => {
                return Ok(ReplySize { values: 1, bytes: text.as_bytes().len() });
            }
            _ => return Ok(ReplySize { values: 1, bytes: 0 }),
        };
        let key = (table.to_pointer() as usize, depth);
        if let Some(size) = self.known.get(&key) {
            return Ok(*size);
        }
        self.budget.spend(TABLE_COST)?;
        let mut size = ReplySize { values: TABLE_COST / VALUE_COST, bytes: 0 };
        let scalar = visit(table, &mut |element| {
            let ReplySize { values, bytes } = self.size(element, depth + 1)?;
            size.values = size.values.saturating_add(values);
            size.bytes = size.bytes.saturating_add(bytes);
            Ok(())
        })?;
        if let Some(Reply::Error(text) | Reply::Status(text)) = scalar {
            self.budget.spend(text.len())?;
            size.bytes = text.len();
        }
        self.known.insert(key, size);
        Ok(size)
    }
}

fn convert(value: &Value, depth: usize) -> Result<Reply> {
    Ok(match value {
        Value::String(text) => Reply::Bulk(text.as_bytes().to_vec()),
        Value::Integer(number) => Reply::Int(*number),
        Value::Number(number) => Reply::Int(numbers::truncated(*number)),
        Value::Boolean(true) => Reply::Int(1),
        Value::Table(_) if depth == DEPTH_MAX => {
            Reply::Error("ERR reached lua stack limit".to_owned())
        }
        Value::Table(table) => {
            let mut elements = Vec::new();
            let scalar = visit(table, &mut |element| {
                convert(element, depth + 1).map(|element| elements.push(element))
            })?;
            scalar.unwrap_or(Reply::Array(elements))
        }
        _ => Reply::Nil,
    })
}

/// Returns the reply for a table that stands for a scalar, such as `{ok=…}`. Otherwise calls `each` with the elements of
/// the array reply.
fn visit(table: &Table, each: &mut dyn FnMut(&Value) -> Result<()>) -> Result<Option<Reply>> {
    let get = |name: &str| table.raw_get::<Value>(name);
    if let Value::String(error) = get("err")? {
        return Ok(Some(Reply::Error(line(&error.as_bytes()))));
    }
    if let Value::String(status) = get("ok")? {
        return Ok(Some(Reply::Status(line(&status.as_bytes()))));
    }
    match get("double")? {
        Value::Number(number) => return Ok(Some(Reply::bulk(numbers::general(number, 17)))),
        Value::Integer(number) => return Ok(Some(Reply::bulk(number.to_string()))),
        _ => {}
    }
    if let Value::Table(map) = get("map")? {
        // Unlike `for_each`, `pairs` does not count against Lua's limit of nested C calls.
        for field in map.pairs::<Value, Value>() {
            let (name, value) = field?;
            each(&name)?;
            each(&value)?;
        }
    } else if let Value::Table(set) = get("set")? {
        set.pairs::<Value, Value>().try_for_each(|field| each(&field?.0))?;
    } else {
        for at in 1_i64.. {
            match table.raw_get::<Value>(at)? {
                Value::Nil => break,
                element => each(&element)?,
            }
        }
    }
    Ok(None)
}

/// Text that stands on one line.
fn line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n'], " ")
}
