//! The Lua `cmsgpack` library, which implements MessagePack.

use mlua::{Lua, MultiValue, Result, Table, Value};

use super::arguments::NativeArgs;
use super::budget::{
    self, BYTES_PER_WORK_UNIT, DEPTH_MAX, RESULTS_MAX, ScriptBudget, TABLE_COST, VALUE_COST,
};
use super::error::{self, ScriptError};

/// Tables nested deeper than this are encoded as nil.
const NESTING_MAX: usize = 16;

/// The first byte of an encoded value, named as in the MessagePack specification. The `FIX` formats
/// store a small value or length in the low bits of this byte.
mod tag {
    pub(super) const POSITIVE_FIXINT_MAX: u8 = 0x7F;
    pub(super) const FIXMAP: u8 = 0x80;
    pub(super) const FIXMAP_MAX: u8 = 0x8F;
    pub(super) const FIXARRAY: u8 = 0x90;
    pub(super) const FIXARRAY_MAX: u8 = 0x9F;
    pub(super) const FIXSTR: u8 = 0xA0;
    pub(super) const FIXSTR_MAX: u8 = 0xBF;
    pub(super) const NIL: u8 = 0xC0;
    pub(super) const FALSE: u8 = 0xC2;
    pub(super) const TRUE: u8 = 0xC3;
    pub(super) const BIN8: u8 = 0xC4;
    pub(super) const BIN16: u8 = 0xC5;
    pub(super) const BIN32: u8 = 0xC6;
    pub(super) const FLOAT32: u8 = 0xCA;
    pub(super) const FLOAT64: u8 = 0xCB;
    pub(super) const UINT8: u8 = 0xCC;
    pub(super) const UINT16: u8 = 0xCD;
    pub(super) const UINT32: u8 = 0xCE;
    pub(super) const UINT64: u8 = 0xCF;
    pub(super) const INT8: u8 = 0xD0;
    pub(super) const INT16: u8 = 0xD1;
    pub(super) const INT32: u8 = 0xD2;
    pub(super) const INT64: u8 = 0xD3;
    pub(super) const STR8: u8 = 0xD9;
    pub(super) const STR16: u8 = 0xDA;
    pub(super) const STR32: u8 = 0xDB;
    pub(super) const ARRAY16: u8 = 0xDC;
    pub(super) const ARRAY32: u8 = 0xDD;
    pub(super) const MAP16: u8 = 0xDE;
    pub(super) const MAP32: u8 = 0xDF;
    pub(super) const NEGATIVE_FIXINT: u8 = 0xE0;
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    table.raw_set("pack", budget::metered_function(lua, pack_all)?)?;
    table.raw_set("unpack", budget::metered_function(lua, unpack_all)?)?;
    table.raw_set("unpack_one", budget::metered_function(lua, unpack_one)?)?;
    table.raw_set("unpack_limit", budget::metered_function(lua, unpack_limit)?)?;

    table.raw_set("_NAME", "cmsgpack")?;
    table.raw_set("_VERSION", "lua-cmsgpack 0.4.0")?;
    table.raw_set("_COPYRIGHT", "Copyright (C) 2012, Redis Ltd.")?;
    table.raw_set("_DESCRIPTION", "MessagePack C implementation for Lua")?;
    Ok(table)
}

fn pack_all(lua: &Lua, values: MultiValue) -> Result<mlua::LuaString> {
    if values.is_empty() {
        return Err(error::bad_argument(lua, 0, "pack", "MessagePack pack needs input."));
    }
    let mut out = Vec::new();
    for value in &values {
        pack(lua, value, 0, &mut out)?;
    }
    lua.create_string(out)
}

/// Writes a tag followed by its big-endian payload.
fn write_tagged<const N: usize>(tag: u8, payload: [u8; N], out: &mut Vec<u8>) {
    out.push(tag);
    out.extend(payload);
}

fn write_string_header(length: usize, out: &mut Vec<u8>) {
    match length {
        0..32 => out.push(tag::FIXSTR | length as u8),
        32..=0xFF => write_tagged(tag::STR8, [length as u8], out),
        0x100..=0xFFFF => write_tagged(tag::STR16, (length as u16).to_be_bytes(), out),
        _ => write_tagged(tag::STR32, (length as u32).to_be_bytes(), out),
    }
}

fn write_array_header(length: usize, out: &mut Vec<u8>) {
    match length {
        0..16 => out.push(tag::FIXARRAY | length as u8),
        16..=0xFFFF => write_tagged(tag::ARRAY16, (length as u16).to_be_bytes(), out),
        _ => write_tagged(tag::ARRAY32, (length as u32).to_be_bytes(), out),
    }
}

fn write_map_header(length: usize, out: &mut Vec<u8>) {
    match length {
        0..16 => out.push(tag::FIXMAP | length as u8),
        16..=0xFFFF => write_tagged(tag::MAP16, (length as u16).to_be_bytes(), out),
        _ => write_tagged(tag::MAP32, (length as u32).to_be_bytes(), out),
    }
}

fn pack(lua: &Lua, value: &Value, nesting: usize, out: &mut Vec<u8>) -> Result<()> {
    let budget = ScriptBudget::from_lua(lua);
    budget.spend(if value.is_table() { TABLE_COST } else { 2 * VALUE_COST })?;
    match value {
        Value::String(text) => {
            budget.spend(2 * text.as_bytes().len() / BYTES_PER_WORK_UNIT)?;
            budget.check_buffer(lua, out.len() + text.as_bytes().len())?;
            write_string_header(text.as_bytes().len(), out);
            out.extend_from_slice(&text.as_bytes());
        }
        Value::Boolean(value) => out.push(if *value { tag::TRUE } else { tag::FALSE }),
        Value::Integer(number) => pack_integer(*number, out),
        Value::Number(number) => pack_number(*number, out),
        Value::Table(table) if nesting < NESTING_MAX => pack_table(lua, table, nesting, out)?,
        _ => out.push(tag::NIL),
    }
    Ok(())
}

/// Encodes an integer in the smallest format that can hold it.
fn pack_integer(number: i64, out: &mut Vec<u8>) {
    match number {
        -32..=127 => out.push(number as u8),
        128..=0xFF => write_tagged(tag::UINT8, [number as u8], out),
        0x100..=0xFFFF => write_tagged(tag::UINT16, (number as u16).to_be_bytes(), out),
        0x1_0000..=0xFFFF_FFFF => write_tagged(tag::UINT32, (number as u32).to_be_bytes(), out),
        0x1_0000_0000.. => write_tagged(tag::UINT64, number.to_be_bytes(), out),
        -128..=-33 => write_tagged(tag::INT8, (number as i8).to_be_bytes(), out),
        -0x8000..=-129 => write_tagged(tag::INT16, (number as i16).to_be_bytes(), out),
        -0x8000_0000..=-0x8001 => write_tagged(tag::INT32, (number as i32).to_be_bytes(), out),
        _ => write_tagged(tag::INT64, number.to_be_bytes(), out),
    }
}

/// Encodes a float as `f32` if that is lossless, and as `f64` otherwise.
fn pack_number(number: f64, out: &mut Vec<u8>) {
    if f64::from(number as f32) == number {
        write_tagged(tag::FLOAT32, (number as f32).to_be_bytes(), out);
    } else {
        write_tagged(tag::FLOAT64, number.to_be_bytes(), out);
    }
}

/// Encodes a table as an array if its keys are exactly 1 to n, and as a map otherwise.
fn pack_table(lua: &Lua, table: &Table, nesting: usize, out: &mut Vec<u8>) -> Result<()> {
    let mut count = 0;
    let mut max_index = 0;
    let mut has_only_indices = true;
    table.for_each(|key: Value, _: Value| {
        count += 1;
        match key {
            Value::Integer(index) if index > 0 => max_index = max_index.max(index),
            _ => has_only_indices = false,
        }
        Ok(())
    })?;

    let is_array = has_only_indices && count > 0 && max_index == count as i64;
    if is_array {
        write_array_header(count, out);
        for index in 1..=max_index {
            pack(lua, &table.raw_get(index)?, nesting + 1, out)?;
        }
        return Ok(());
    }

    write_map_header(count, out);
    table.for_each(|key: Value, value: Value| {
        pack(lua, &key, nesting + 1, out)?;
        pack(lua, &value, nesting + 1, out)
    })
}

fn unpack_all(lua: &Lua, args: NativeArgs) -> Result<MultiValue> {
    unpack(lua, &args.string(lua, 1)?, 0, 0)
}

fn unpack_one(lua: &Lua, args: NativeArgs) -> Result<MultiValue> {
    let from = args.integer_or(lua, 2, 0)?;
    unpack(lua, &args.string(lua, 1)?, from, 1)
}

fn unpack_limit(lua: &Lua, args: NativeArgs) -> Result<MultiValue> {
    let limit = args.integer(lua, 2)?;
    let from = args.integer_or(lua, 3, 0)?;
    unpack(lua, &args.string(lua, 1)?, from, limit)
}

/// Returns the offset of the next value, or -1 at the end of the input, followed by up to `limit`
/// values from offset `from`. If both numbers are 0, returns all values and no offset.
fn unpack(lua: &Lua, input: &mlua::LuaString, from: i64, limit: i64) -> Result<MultiValue> {
    let input = input.as_bytes();
    let length = input.len();
    if from < 0 || limit < 0 {
        // The real message has the input length in place of the limit.
        let message =
            format!("Invalid request to unpack with offset of {from} and limit of {length}.");
        return Err(ScriptError::with_location(lua, &message));
    }
    if from > length as i64 {
        let message = format!("Start offset {from} greater than input length {length}.");
        return Err(ScriptError::with_location(lua, &message));
    }

    let unpacks_all = from == 0 && limit == 0;
    let budget = ScriptBudget::from_lua(lua);
    let mut reader =
        PackReader { lua, budget: &budget, remaining: &input[from as usize..], depth: 0 };
    let mut values = Vec::new();
    while !reader.remaining.is_empty() && (unpacks_all || (values.len() as i64) < limit) {
        if values.len() == RESULTS_MAX {
            return Err(reader.stack_overflow());
        }
        values.push(reader.value()?);
    }

    if !unpacks_all {
        let next_offset =
            if reader.remaining.is_empty() { -1 } else { (length - reader.remaining.len()) as i64 };
        values.insert(0, Value::Integer(next_offset));
    }
    Ok(values.into_iter().collect())
}

/// Returns the size in bytes of the integer or the length that follows a tag.
fn number_size(kind: u8) -> usize {
    match kind {
        tag::UINT8 | tag::INT8 | tag::BIN8 | tag::STR8 => 1,
        tag::UINT16 | tag::INT16 | tag::BIN16 | tag::STR16 | tag::ARRAY16 | tag::MAP16 => 2,
        tag::UINT32 | tag::INT32 | tag::BIN32 | tag::STR32 | tag::ARRAY32 | tag::MAP32 => 4,
        _ => 8,
    }
}

struct PackReader<'a> {
    lua: &'a Lua,
    budget: &'a ScriptBudget,
    remaining: &'a [u8],
    depth: usize,
}

impl<'a> PackReader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        self.remaining
            .split_off(..count)
            .ok_or_else(|| ScriptError::with_location(self.lua, "Missing bytes in input."))
    }

    /// Reads a big-endian unsigned integer.
    fn number(&mut self, bytes: usize) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// Reads a big-endian integer and extends its sign.
    fn signed_number(&mut self, bytes: usize) -> Result<i64> {
        let unused_bits = 64 - 8 * bytes as u32;
        Ok((self.number(bytes)? << unused_bits) as i64 >> unused_bits)
    }

    fn stack_overflow(&self) -> mlua::Error {
        let text = "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)";
        ScriptError::with_location(self.lua, text)
    }

    /// Creates a table and calls `fill` to populate it, with the nesting depth increased by one.
    fn table(&mut self, fill: impl FnOnce(&mut Self, &Table) -> Result<()>) -> Result<Value> {
        self.budget.spend(TABLE_COST)?;
        if self.depth == DEPTH_MAX {
            return Err(self.stack_overflow());
        }
        let table = self.lua.create_table()?;
        self.depth += 1;
        fill(self, &table)?;
        self.depth -= 1;
        Ok(Value::Table(table))
    }

    /// Decodes the next value.
    fn value(&mut self) -> Result<Value> {
        self.budget.spend(VALUE_COST)?;
        let kind = self.take(1)?[0];

        match kind {
            tag::NIL => Ok(Value::Nil),
            tag::FALSE => Ok(Value::Boolean(false)),
            tag::TRUE => Ok(Value::Boolean(true)),

            // The tag itself holds the value or the length.
            0..=tag::POSITIVE_FIXINT_MAX => Ok(Value::Integer(kind.into())),
            tag::NEGATIVE_FIXINT.. => Ok(Value::Integer((kind as i8).into())),
            tag::FIXMAP..=tag::FIXMAP_MAX => self.map(usize::from(kind - tag::FIXMAP)),
            tag::FIXARRAY..=tag::FIXARRAY_MAX => self.array(usize::from(kind - tag::FIXARRAY)),
            tag::FIXSTR..=tag::FIXSTR_MAX => self.text(usize::from(kind - tag::FIXSTR)),

            // The value or the length follows the tag.
            tag::FLOAT32 => Ok(Value::Number(f32::from_bits(self.number(4)? as u32).into())),
            tag::FLOAT64 => Ok(Value::Number(f64::from_bits(self.number(8)?))),
            tag::UINT8..=tag::UINT64 => Ok(Value::Number(self.number(number_size(kind))? as f64)),
            tag::INT8..=tag::INT64 => Ok(Value::Integer(self.signed_number(number_size(kind))?)),
            tag::BIN8..=tag::BIN32 | tag::STR8..=tag::STR32 => {
                let length = self.number(number_size(kind))?;
                self.text(length as usize)
            }
            tag::ARRAY16 | tag::ARRAY32 => {
                let length = self.number(number_size(kind))?;
                self.array(length as usize)
            }
            tag::MAP16 | tag::MAP32 => {
                let length = self.number(number_size(kind))?;
                self.map(length as usize)
            }
            _ => Err(ScriptError::with_location(self.lua, "Bad data format in input.")),
        }
    }

    fn text(&mut self, length: usize) -> Result<Value> {
        let text = self.take(length)?;
        self.budget.spend(length / BYTES_PER_WORK_UNIT)?;
        Ok(Value::String(self.lua.create_string(text)?))
    }

    fn array(&mut self, length: usize) -> Result<Value> {
        self.table(|reader, table| {
            (1..=length).try_for_each(|index| table.raw_set(index, reader.value()?))
        })
    }

    fn map(&mut self, length: usize) -> Result<Value> {
        self.table(|reader, table| {
            (0..length).try_for_each(|_| table.raw_set(reader.value()?, reader.value()?))
        })
    }
}
