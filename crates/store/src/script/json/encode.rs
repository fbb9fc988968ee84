//! Encodes Lua values as JSON.

use mlua::{Lua, Result, Table, Value};

use super::settings::JsonSwitch;
use super::{ARRAY_MARK, JsonSettings, has_array_marks, json_error};
use crate::script::budget::{DEPTH_MAX, ScriptBudget, TABLE_COST, VALUE_COST};
use crate::script::numbers::format_g;

pub(super) fn encode(lua: &Lua, value: &Value, settings: &JsonSettings) -> Result<Vec<u8>> {
    let budget = ScriptBudget::from_lua(lua);
    let mut encoder = JsonEncoder { lua, budget: &budget, settings, out: Vec::new() };
    encoder.value(value, 0)?;
    Ok(encoder.out)
}

struct JsonEncoder<'a> {
    lua: &'a Lua,
    budget: &'a ScriptBudget,
    settings: &'a JsonSettings,
    out: Vec<u8>,
}

impl JsonEncoder<'_> {
    fn serialise_error(&self, kind: &str, reason: &str) -> mlua::Error {
        json_error(self.lua, format!("Cannot serialise {kind}: {reason}"))
    }

    fn value(&mut self, value: &Value, depth: i64) -> Result<()> {
        self.budget.spend(VALUE_COST)?;
        match value {
            Value::String(text) => self.string(&text.as_bytes())?,
            Value::Integer(number) => self.number(*number as f64)?,
            Value::Number(number) => self.number(*number)?,
            Value::Boolean(value) => self.out.extend(value.to_string().bytes()),
            Value::Nil => self.out.extend(b"null"),
            value if *value == Value::NULL => self.out.extend(b"null"),
            Value::Table(table) => self.table(table, depth + 1)?,
            other => return Err(self.serialise_error(other.type_name(), "type not supported")),
        }
        Ok(())
    }

    fn number(&mut self, number: f64) -> Result<()> {
        if !number.is_finite() && self.settings.encodes_nan == JsonSwitch::Off {
            return Err(self.serialise_error("number", "must not be NaN or Inf"));
        }
        self.budget.spend(VALUE_COST)?;
        if !number.is_finite() && self.settings.encodes_nan == JsonSwitch::Null {
            self.out.extend(b"null");
        } else {
            self.out.extend(format_g(number, self.settings.precision as usize).bytes());
        }
        Ok(())
    }

    /// Writes a quoted string with JSON escapes.
    fn string(&mut self, text: &[u8]) -> Result<()> {
        self.budget.spend(2 * text.len())?;
        self.budget.check_buffer(self.lua, self.out.len() + text.len())?;

        self.out.push(b'"');
        for &byte in text {
            match byte {
                b'"' | b'\\' | b'/' => self.out.extend([b'\\', byte]),
                b'\x08' => self.out.extend(b"\\b"),
                b'\t' => self.out.extend(b"\\t"),
                b'\n' => self.out.extend(b"\\n"),
                b'\x0c' => self.out.extend(b"\\f"),
                b'\r' => self.out.extend(b"\\r"),
                _ if byte.is_ascii_control() => {
                    self.budget.spend(VALUE_COST)?;
                    self.out.extend(format!("\\u{byte:04x}").bytes());
                }
                _ => self.out.push(byte),
            }
        }
        self.out.push(b'"');
        Ok(())
    }

    fn table(&mut self, table: &Table, depth: i64) -> Result<()> {
        self.budget.spend(TABLE_COST)?;
        if depth > self.settings.encode_depth.min(DEPTH_MAX as i64) {
            return Err(json_error(
                self.lua,
                format!("Cannot serialise, excessive depth ({depth})"),
            ));
        }

        if self.is_marked_as_array(table)? {
            return self.array(table, table.raw_len() as i64, depth);
        }
        match self.array_length(table)? {
            Some(length) => self.array(table, length, depth),
            None => self.object(table, depth),
        }
    }

    fn is_marked_as_array(&self, table: &Table) -> Result<bool> {
        match table.metatable() {
            Some(metatable) if has_array_marks(self.lua) => metatable.raw_get(ARRAY_MARK),
            _ => Ok(false),
        }
    }

    fn array(&mut self, table: &Table, length: i64, depth: i64) -> Result<()> {
        self.out.push(b'[');
        for index in 1..=length {
            if index > 1 {
                self.out.push(b',');
            }
            self.value(&table.raw_get::<Value>(index)?, depth)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: i64) -> Result<()> {
        self.out.push(b'{');
        for (index, field) in table.pairs::<Value, Value>().enumerate() {
            let (name, value) = field?;
            if index > 0 {
                self.out.push(b',');
            }

            // JSON keys are strings, so a numeric key is quoted.
            match &name {
                Value::String(text) => self.string(&text.as_bytes())?,
                Value::Integer(_) | Value::Number(_) => {
                    self.out.push(b'"');
                    self.value(&name, depth)?;
                    self.out.push(b'"');
                }
                other => {
                    let reason = "table key must be a number or string";
                    return Err(self.serialise_error(other.type_name(), reason));
                }
            }
            self.out.push(b':');
            self.value(&value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    /// Returns the array length if the table should be encoded as an array. All keys must be
    /// positive integers.
    fn array_length(&self, table: &Table) -> Result<Option<i64>> {
        let mut max_index = 0;
        let mut count = 0_i64;
        for field in table.pairs::<Value, Value>() {
            self.budget.spend(VALUE_COST / 2)?;
            let (Value::Integer(index @ 1..), _) = field? else { return Ok(None) };
            max_index = max_index.max(index);
            count += 1;
        }
        // An empty table is encoded as an object.
        if count == 0 {
            return Ok(None);
        }

        // An array with too many holes becomes an object or an error (`cjson.encode_sparse_array`).
        let JsonSettings { sparse_ratio, sparse_safe, converts_sparse, .. } = *self.settings;
        let is_sparse = sparse_ratio > 0
            && max_index > count.saturating_mul(sparse_ratio)
            && max_index > sparse_safe;
        if !is_sparse {
            Ok(Some(max_index))
        } else if converts_sparse {
            Ok(None)
        } else {
            Err(self.serialise_error("table", "excessively sparse array"))
        }
    }
}
