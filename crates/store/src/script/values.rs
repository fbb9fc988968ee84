//! Conversions between replies and Lua values.

use std::collections::BTreeMap;

use mlua::{Lua, Result, Table, Value};

use super::budget::{COPIED_BYTES, ScriptBudget, TABLE_COST, VALUE_COST};
use super::numbers;
use crate::resp3::Reply;
use crate::rules::Since;
use crate::rules::version::Release;
use crate::text::float;

const PRINTS_SHORTEST_DOUBLES: Since = Since::redis(7, 2);
const HAS_BIG_NUMBERS_AND_VERBATIM: Since = Since::redis(7, 0);

/// The nesting limit for replies, needed because tables can be cyclic.
const DEPTH_MAX: usize = 500;

/// Converts a command's reply to a Lua value. `null` is the value to use for null replies, which is
/// `nil` in RESP3 and `false` in RESP2.
pub(super) fn to_lua(lua: &Lua, reply: Reply, null: &Value) -> Result<Value> {
    let convert = |reply| to_lua(lua, reply, null);
    match reply {
        Reply::Status(text) => field(lua, "ok", text),
        Reply::Error(text) => field(lua, "err", text),
        Reply::Int(number) => Ok(Value::Number(number as f64)),
        Reply::Bulk(bytes) => Ok(Value::String(lua.create_string(bytes)?)),
        Reply::Nil | Reply::NilArray => Ok(null.clone()),
        Reply::Boolean(value) => Ok(Value::Boolean(value)),
        Reply::Double(number) => field(lua, "double", number.parse::<f64>().unwrap_or_default()),
        Reply::BigNumber(number) => field(lua, "big_number", number),
        Reply::Verbatim(format, text) => {
            let parts = lua.create_table()?;
            parts.raw_set("string", lua.create_string(text)?)?;
            parts.raw_set("format", lua.create_string(format)?)?;
            field(lua, "verbatim_string", parts)
        }
        Reply::Array(items) | Reply::Pairs(items) | Reply::Push(items) => {
            // Convert one element at a time, because mlua can only hold 8,000 references at once.
            let values = lua.create_table_with_capacity(items.len(), 0)?;
            for (at, item) in items.into_iter().enumerate() {
                values.raw_set(at + 1, convert(item)?)?;
            }
            Ok(Value::Table(values))
        }
        Reply::Map(items) | Reply::PairedMap(items) => {
            let (values, mut items) = (lua.create_table()?, items.into_iter());
            while let (Some(name), Some(value)) = (items.next(), items.next()) {
                values.raw_set(convert(name)?, convert(value)?)?;
            }
            field(lua, "map", values)
        }
        Reply::Set(items) => {
            let values = lua.create_table()?;
            items.into_iter().try_for_each(|item| values.raw_set(convert(item)?, true))?;
            field(lua, "set", values)
        }
    }
}

/// Creates a table with a single field.
pub(super) fn field(lua: &Lua, name: &str, value: impl mlua::IntoLua) -> Result<Value> {
    let table = lua.create_table()?;
    table.raw_set(name, value)?;
    Ok(Value::Table(table))
}

/// Converts a script's return value to a reply. `is_resp3` is true if the script has called
/// `redis.setresp(3)`.
pub(super) fn reply(lua: &Lua, value: &Value, release: Release, is_resp3: bool) -> Result<Reply> {
    let budget = ScriptBudget::of(lua);
    // Shared or cyclic tables can make the reply exponentially large, so compute its size before
    // building it.
    let size = ReplySizer { budget: &budget, release, known: BTreeMap::new() }.size(value, 0)?;
    budget
        .spend(size.values.saturating_mul(VALUE_COST).saturating_add(size.bytes / COPIED_BYTES))?;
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
        let reply = visit(table, self.release, &mut |element| {
            let ReplySize { values, bytes } = self.size(element, depth + 1)?;
            size.values = size.values.saturating_add(values);
            size.bytes = size.bytes.saturating_add(bytes);
            Ok(())
        })?;
        let len = match reply {
            Reply::Error(text) | Reply::Status(text) | Reply::BigNumber(text) => text.len(),
            Reply::Verbatim(_, text) => text.len(),
            _ => 0,
        };
        self.budget.spend(len)?;
        size.bytes = size.bytes.saturating_add(len);
        self.known.insert(key, size);
        Ok(size)
    }
}

fn convert(value: &Value, release: Release, is_resp3: bool, depth: usize) -> Result<Reply> {
    Ok(match value {
        Value::String(text) => Reply::Bulk(text.as_bytes().to_vec()),
        Value::Integer(number) => Reply::Int(*number),
        Value::Number(number) => Reply::Int(numbers::truncated(*number)),
        Value::Boolean(value) if is_resp3 => Reply::Boolean(*value),
        Value::Boolean(true) => Reply::Int(1),
        Value::Table(_) if depth == DEPTH_MAX => {
            Reply::Error("ERR reached lua stack limit".to_owned())
        }
        Value::Table(table) => {
            let mut elements = Vec::new();
            let mut reply = visit(table, release, &mut |element| {
                convert(element, release, is_resp3, depth + 1).map(|element| elements.push(element))
            })?;
            if let Reply::Array(items) | Reply::Map(items) | Reply::Set(items) = &mut reply {
                *items = elements;
            }
            reply
        }
        _ => Reply::Nil,
    })
}

/// Converts a table to a reply. For arrays, maps and sets, this passes each element to `each` and
/// returns an empty collection.
fn visit(
    table: &Table,
    release: Release,
    each: &mut dyn FnMut(&Value) -> Result<()>,
) -> Result<Reply> {
    let get = |name: &str| table.raw_get::<Value>(name);
    if let Value::String(error) = get("err")? {
        return Ok(Reply::Error(line(&error.as_bytes())));
    }
    if let Value::String(status) = get("ok")? {
        return Ok(Reply::Status(line(&status.as_bytes())));
    }
    let double = get("double")?;
    if let Some(number) = double.as_number().or(double.as_integer().map(|number| number as f64)) {
        return Ok(Reply::Double(match PRINTS_SHORTEST_DOUBLES.is_in(release) {
            true if number.is_nan() => "nan".to_owned(),
            true => float::shortest(number),
            false => numbers::general(number, 17),
        }));
    }
    if HAS_BIG_NUMBERS_AND_VERBATIM.is_in(release) {
        if let Value::String(number) = get("big_number")? {
            return Ok(Reply::BigNumber(line(&number.as_bytes())));
        }
        if let Value::Table(parts) = get("verbatim_string")?
            && let Value::String(format) = parts.raw_get("format")?
            && let Value::String(text) = parts.raw_get("string")?
        {
            let format = [0, 1, 2].map(|at| format.as_bytes().get(at).copied().unwrap_or(b' '));
            return Ok(Reply::Verbatim(format, text.as_bytes().to_vec()));
        }
    }
    if let Value::Table(map) = get("map")? {
        // Unlike `for_each`, `pairs` does not count against Lua's limit of nested C calls.
        for field in map.pairs::<Value, Value>() {
            let (name, value) = field?;
            each(&name)?;
            each(&value)?;
        }
        Ok(Reply::Map(Vec::new()))
    } else if let Value::Table(set) = get("set")? {
        set.pairs::<Value, Value>().try_for_each(|field| each(&field?.0))?;
        Ok(Reply::Set(Vec::new()))
    } else {
        for at in 1_i64.. {
            match table.raw_get::<Value>(at)? {
                Value::Nil => break,
                element => each(&element)?,
            }
        }
        Ok(Reply::Array(Vec::new()))
    }
}

/// Replaces line breaks with spaces.
fn line(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n'], " ")
}
