//! Conversions between replies and Lua values.

use std::collections::BTreeMap;

use mlua::{Lua, Result, Table, Value};

use super::budget::{BYTES_PER_WORK_UNIT, ScriptBudget, TABLE_COST, VALUE_COST};
use super::numbers;
use sim_core::resp3::Reply;
use sim_core::text::float;
use sim_core::{Release, Since};

const PRINTS_SHORTEST_DOUBLES: Since = Since::redis(7, 2);
const HAS_BIG_NUMBERS_AND_VERBATIM: Since = Since::redis(7, 0);

/// The nesting limit for replies, needed because tables can be cyclic.
const DEPTH_MAX: usize = 500;

/// Converts a command's reply to a Lua value. `null` is the value to use for null replies, which is
/// `nil` in RESP3 and `false` in RESP2.
pub(super) fn to_lua(lua: &Lua, reply: Reply, null: &Value) -> Result<Value> {
    match reply {
        Reply::Status(text) => single_field_table(lua, "ok", text),
        Reply::Error(text) => single_field_table(lua, "err", text),
        Reply::Int(number) => Ok(Value::Number(number as f64)),
        Reply::Bulk(bytes) => Ok(Value::String(lua.create_string(bytes)?)),
        Reply::Nil | Reply::NilArray => Ok(null.clone()),
        Reply::Boolean(value) => Ok(Value::Boolean(value)),
        Reply::Double(number) => {
            single_field_table(lua, "double", number.parse::<f64>().unwrap_or_default())
        }
        Reply::BigNumber(number) => single_field_table(lua, "big_number", number),
        Reply::Verbatim(format, text) => {
            let parts = lua.create_table()?;
            parts.raw_set("string", lua.create_string(text)?)?;
            parts.raw_set("format", lua.create_string(format)?)?;
            single_field_table(lua, "verbatim_string", parts)
        }
        Reply::Array(items) | Reply::Pairs(items) | Reply::Push(items) => {
            // Convert one element at a time, because mlua can only hold 8,000 references at once.
            let values = lua.create_table_with_capacity(items.len(), 0)?;
            for (index, item) in items.into_iter().enumerate() {
                values.raw_set(index + 1, to_lua(lua, item, null)?)?;
            }
            Ok(Value::Table(values))
        }
        Reply::Map(items) | Reply::PairedMap(items) => {
            let values = lua.create_table()?;
            let mut items = items.into_iter();
            while let (Some(name), Some(value)) = (items.next(), items.next()) {
                values.raw_set(to_lua(lua, name, null)?, to_lua(lua, value, null)?)?;
            }
            single_field_table(lua, "map", values)
        }
        Reply::Set(items) => {
            let values = lua.create_table()?;
            for item in items {
                values.raw_set(to_lua(lua, item, null)?, true)?;
            }
            single_field_table(lua, "set", values)
        }
    }
}

/// Creates a table with a single field.
pub(super) fn single_field_table(
    lua: &Lua,
    name: &str,
    value: impl mlua::IntoLua,
) -> Result<Value> {
    let table = lua.create_table()?;
    table.raw_set(name, value)?;
    Ok(Value::Table(table))
}

/// Converts a script's return value to a reply. `is_resp3` is true if the script has called
/// `redis.setresp(3)`.
pub(super) fn to_reply(
    lua: &Lua,
    value: &Value,
    release: Release,
    is_resp3: bool,
) -> Result<Reply> {
    let budget = ScriptBudget::from_lua(lua);
    // Shared or cyclic tables can make the reply exponentially large, so compute its size before
    // building it.
    let size =
        ReplySizer { budget: &budget, release, cached_sizes: BTreeMap::new() }.size(value, 0)?;
    budget.spend(
        size.values.saturating_mul(VALUE_COST).saturating_add(size.bytes / BYTES_PER_WORK_UNIT),
    )?;
    let bytes = size.values.saturating_mul(size_of::<Reply>()).saturating_add(size.bytes);
    budget.check_buffer(lua, bytes)?;
    convert(value, release, is_resp3, 0)
}

#[derive(Clone, Copy)]
struct ReplySize {
    values: usize,
    bytes: usize,
}

struct ReplySizer<'a> {
    budget: &'a ScriptBudget,
    release: Release,
    /// The sizes computed so far, keyed by table address and nesting depth.
    cached_sizes: BTreeMap<(usize, usize), ReplySize>,
}

impl ReplySizer<'_> {
    /// Computes the size of the reply for `value`, without building it.
    fn size(&mut self, value: &Value, depth: usize) -> Result<ReplySize> {
        self.budget.spend(VALUE_COST)?;
        let table = match value {
            Value::Table(table) if depth < DEPTH_MAX => table,
            Value::String(text) => {
                return Ok(ReplySize { values: 1, bytes: text.as_bytes().len() });
            }
            _ => return Ok(ReplySize { values: 1, bytes: 0 }),
        };

        // A table that is referenced many times is only measured once for each depth.
        let key = (table.to_pointer() as usize, depth);
        if let Some(size) = self.cached_sizes.get(&key) {
            return Ok(*size);
        }

        // Start with the cost of the table itself, and add its elements.
        self.budget.spend(TABLE_COST)?;
        let mut size = ReplySize { values: TABLE_COST / VALUE_COST, bytes: 0 };
        let reply = visit(table, self.release, &mut |element| {
            let ReplySize { values, bytes } = self.size(element, depth + 1)?;
            size.values = size.values.saturating_add(values);
            size.bytes = size.bytes.saturating_add(bytes);
            Ok(())
        })?;

        // A table such as `{err = "…"}` has text instead of elements.
        let len = match reply {
            Reply::Error(text) | Reply::Status(text) | Reply::BigNumber(text) => text.len(),
            Reply::Verbatim(_, text) => text.len(),
            _ => 0,
        };
        self.budget.spend(len)?;
        size.bytes = size.bytes.saturating_add(len);

        self.cached_sizes.insert(key, size);
        Ok(size)
    }
}

/// Converts a Lua value at the given nesting depth to a reply.
fn convert(value: &Value, release: Release, is_resp3: bool, depth: usize) -> Result<Reply> {
    Ok(match value {
        Value::String(text) => Reply::Bulk(text.as_bytes().to_vec()),
        Value::Integer(number) => Reply::Int(*number),
        Value::Number(number) => Reply::Int(numbers::truncate_to_i64(*number)),
        Value::Boolean(value) if is_resp3 => Reply::Boolean(*value),
        // RESP2 has no booleans: true becomes 1, and false becomes nil.
        Value::Boolean(true) => Reply::Int(1),
        Value::Table(_) if depth == DEPTH_MAX => {
            Reply::Error("ERR reached lua stack limit".to_owned())
        }
        Value::Table(table) => {
            let mut elements = Vec::new();
            let mut reply = visit(table, release, &mut |element| {
                elements.push(convert(element, release, is_resp3, depth + 1)?);
                Ok(())
            })?;

            // For a collection, `visit` only determines the type and leaves the reply empty.
            if let Reply::Array(items) | Reply::Map(items) | Reply::Set(items) = &mut reply {
                *items = elements;
            }
            reply
        }
        _ => Reply::Nil,
    })
}

/// Converts a table to a reply. For arrays, maps and sets, this passes each element to
/// `visit_element` and returns an empty collection.
fn visit(
    table: &Table,
    release: Release,
    visit_element: &mut dyn FnMut(&Value) -> Result<()>,
) -> Result<Reply> {
    if let Some(reply) = scalar_reply(table, release)? {
        return Ok(reply);
    }

    if let Value::Table(map) = table.raw_get("map")? {
        // Unlike `for_each`, `pairs` does not count against Lua's limit of nested C calls.
        for field in map.pairs::<Value, Value>() {
            let (name, value) = field?;
            visit_element(&name)?;
            visit_element(&value)?;
        }
        return Ok(Reply::Map(Vec::new()));
    }

    if let Value::Table(set) = table.raw_get("set")? {
        for field in set.pairs::<Value, Value>() {
            let (member, _) = field?;
            visit_element(&member)?;
        }
        return Ok(Reply::Set(Vec::new()));
    }

    // Any other table is an array, which ends at the first nil.
    for index in 1_i64.. {
        match table.raw_get(index)? {
            Value::Nil => break,
            element => visit_element(&element)?,
        }
    }
    Ok(Reply::Array(Vec::new()))
}

/// Converts a table that wraps a single value, such as `{ok = "PONG"}`. Returns `None` for a
/// collection.
fn scalar_reply(table: &Table, release: Release) -> Result<Option<Reply>> {
    if let Value::String(error) = table.raw_get("err")? {
        return Ok(Some(Reply::Error(line(&error.as_bytes()))));
    }
    if let Value::String(status) = table.raw_get("ok")? {
        return Ok(Some(Reply::Status(line(&status.as_bytes()))));
    }
    match table.raw_get("double")? {
        Value::Number(number) => return Ok(Some(double_reply(number, release))),
        Value::Integer(number) => return Ok(Some(double_reply(number as f64, release))),
        _ => {}
    }

    if !HAS_BIG_NUMBERS_AND_VERBATIM.is_in(release) {
        return Ok(None);
    }
    if let Value::String(number) = table.raw_get("big_number")? {
        return Ok(Some(Reply::BigNumber(line(&number.as_bytes()))));
    }
    if let Value::Table(parts) = table.raw_get("verbatim_string")?
        && let Value::String(format) = parts.raw_get("format")?
        && let Value::String(text) = parts.raw_get("string")?
    {
        // The format is truncated or padded to three bytes.
        let format = [0, 1, 2].map(|index| format.as_bytes().get(index).copied().unwrap_or(b' '));
        return Ok(Some(Reply::Verbatim(format, text.as_bytes().to_vec())));
    }
    Ok(None)
}

fn double_reply(number: f64, release: Release) -> Reply {
    let text = if !PRINTS_SHORTEST_DOUBLES.is_in(release) {
        numbers::format_g(number, 17)
    } else if number.is_nan() {
        "nan".to_owned()
    } else {
        float::format_shortest(number)
    };
    Reply::Double(text)
}

/// Replaces line breaks with spaces.
fn line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n'], " ")
}
