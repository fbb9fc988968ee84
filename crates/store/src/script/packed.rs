//! The Lua `struct` library, which packs and unpacks binary data.

use mlua::{Lua, LuaString, MultiValue, Result, Table, Value};

use super::arguments::NativeArgs;
use super::budget::{self, BYTES_PER_WORK_UNIT, RESULTS_MAX, ScriptBudget, VALUE_COST};
use super::error::{self, ScriptError};

/// One item of a format string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FormatItem {
    Integer {
        size: usize,
        is_signed: bool,
    },
    Float,
    Double,
    /// A padding byte.
    Padding,
    /// A NUL-terminated string.
    CString,
    /// A fixed-length string. A length of 0 is special: `pack` writes the whole string, and
    /// `unpack` uses the previous value as the length.
    FixedString(usize),
}

/// A format string parser, which tracks the current byte order and alignment.
struct PackedFormat<'a> {
    lua: &'a Lua,
    /// The calling function's name, for error messages.
    function: &'static str,
    remaining: &'a [u8],
    is_little_endian: bool,
    alignment: usize,
}

impl<'a> PackedFormat<'a> {
    fn new(lua: &'a Lua, function: &'static str, format: &'a [u8]) -> Result<PackedFormat<'a>> {
        ScriptBudget::from_lua(lua).spend(format.len().saturating_mul(VALUE_COST))?;
        Ok(PackedFormat { lua, function, remaining: format, is_little_endian: true, alignment: 1 })
    }

    /// Parses the optional number after a format letter.
    fn size_or(&mut self, default: usize) -> Result<usize> {
        if !self.remaining.first().is_some_and(u8::is_ascii_digit) {
            return Ok(default);
        }

        let mut count = 0_i64;
        while let [digit @ b'0'..=b'9', rest @ ..] = self.remaining {
            self.remaining = rest;
            count = count * 10 + i64::from(digit - b'0');
            if count > i32::MAX.into() {
                return Err(ScriptError::with_location(self.lua, "integral size overflow"));
            }
        }
        Ok(count as usize)
    }

    /// Returns the next item, after applying any byte order and alignment options before it.
    fn next(&mut self) -> Result<Option<FormatItem>> {
        while let Some(&letter) = self.remaining.split_off_first() {
            match letter {
                b'<' => self.is_little_endian = true,
                b'>' => self.is_little_endian = false,
                b'!' => self.alignment = self.size_or(8)?,
                b' ' => {}
                _ => return self.parse_item(letter).map(Some),
            }
        }
        Ok(None)
    }

    /// Parses the item of a `struct` format string that starts with `letter`.
    fn parse_item(&mut self, letter: u8) -> Result<FormatItem> {
        let is_signed = letter.is_ascii_lowercase();
        match letter {
            b'b' | b'B' => Ok(FormatItem::Integer { size: 1, is_signed }),
            b'h' | b'H' => Ok(FormatItem::Integer { size: 2, is_signed }),
            b'l' | b'L' | b'T' => Ok(FormatItem::Integer { size: 8, is_signed }),
            b'i' | b'I' => {
                let size = self.size_or(4)?;
                if !(1..=32).contains(&size) {
                    let text = format!("integral size {size} is larger than limit of 32");
                    return Err(ScriptError::with_location(self.lua, &text));
                }
                Ok(FormatItem::Integer { size, is_signed })
            }
            b'f' => Ok(FormatItem::Float),
            b'd' => Ok(FormatItem::Double),
            b'x' => Ok(FormatItem::Padding),
            b's' => Ok(FormatItem::CString),
            b'c' => Ok(FormatItem::FixedString(self.size_or(1)?)),
            _ => {
                let text = format!("invalid format option '{}'", char::from(letter));
                Err(error::bad_argument(self.lua, 1, self.function, &text))
            }
        }
    }

    /// Returns the padding needed to align `item` at `offset`.
    fn alignment_padding(&self, item: FormatItem, offset: usize) -> usize {
        let size = match item {
            FormatItem::Integer { size, .. } => size,
            FormatItem::Float => 4,
            FormatItem::Double => 8,
            _ => 1,
        };
        let to = size.min(self.alignment.max(1));
        offset.next_multiple_of(to) - offset
    }

    /// Converts between little-endian and the format's byte order.
    fn convert_byte_order(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if !self.is_little_endian {
            bytes.reverse();
        }
        bytes
    }

    /// Appends one item to `out`, taking its value from the argument at `position`.
    fn write(
        &self,
        item: FormatItem,
        args: &NativeArgs,
        position: usize,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let lua = self.lua;
        match item {
            FormatItem::Padding => out.push(0),
            FormatItem::Integer { size, .. } => {
                // Truncate or sign-extend the number to the requested size.
                let number = args.number(lua, position)? as i64;
                let mut bytes = number.to_le_bytes().to_vec();
                bytes.resize(size, if number < 0 { 0xFF } else { 0 });
                out.extend(self.convert_byte_order(bytes));
            }
            FormatItem::Float => {
                let number = args.number(lua, position)? as f32;
                out.extend(self.convert_byte_order(number.to_le_bytes().to_vec()));
            }
            FormatItem::Double => {
                let number = args.number(lua, position)?;
                out.extend(self.convert_byte_order(number.to_le_bytes().to_vec()));
            }
            FormatItem::CString => {
                let text = metered_string_arg(lua, args, position, out.len())?;
                out.extend_from_slice(&text.as_bytes());
                out.push(0);
            }
            FormatItem::FixedString(length) => {
                let text = metered_string_arg(lua, args, position, out.len())?;
                let bytes = text.as_bytes();
                if bytes.len() < length {
                    return Err(error::bad_argument(lua, position, "pack", "string too short"));
                }
                // A length of 0 stands for the whole string.
                let length = if length == 0 { bytes.len() } else { length };
                out.extend_from_slice(&bytes[..length]);
            }
        }
        Ok(())
    }

    /// Decodes one item from the start of `data` and appends it to `values`. Returns the number of
    /// bytes consumed.
    fn read(&self, item: FormatItem, data: &[u8], values: &mut Vec<Value>) -> Result<usize> {
        let lua = self.lua;
        match item {
            FormatItem::Padding => Ok(1),
            FormatItem::Integer { size, is_signed } => {
                let bytes = self.little_endian(data, size)?;
                values.push(Value::Number(integer(&bytes, is_signed)));
                Ok(size)
            }
            FormatItem::Float => {
                let bytes = self.little_endian(data, 4)?.try_into().unwrap_or_default();
                values.push(Value::Number(f32::from_le_bytes(bytes).into()));
                Ok(4)
            }
            FormatItem::Double => {
                let bytes = self.little_endian(data, 8)?.try_into().unwrap_or_default();
                values.push(Value::Number(f64::from_le_bytes(bytes)));
                Ok(8)
            }
            FormatItem::CString => {
                let end = data.iter().position(|byte| *byte == 0);
                ScriptBudget::from_lua(lua).spend(end.unwrap_or(data.len()))?;
                let Some(end) = end else {
                    return Err(ScriptError::with_location(lua, "unfinished string in data"));
                };
                values.push(Value::String(lua.create_string(&data[..end])?));
                Ok(end + 1)
            }
            FormatItem::FixedString(length) => {
                // With a length of 0, the previous value gives the length.
                let length = if length == 0 { pop_length(lua, values)? } else { length };
                let bytes = data.get(..length).ok_or_else(|| data_too_short(lua))?;
                values.push(Value::String(lua.create_string(bytes)?));
                ScriptBudget::from_lua(lua).spend(length / BYTES_PER_WORK_UNIT)?;
                Ok(length)
            }
        }
    }

    /// Returns the first `size` bytes of `data` in little-endian order.
    fn little_endian(&self, data: &[u8], size: usize) -> Result<Vec<u8>> {
        let bytes = data.get(..size).ok_or_else(|| data_too_short(self.lua))?;
        Ok(self.convert_byte_order(bytes.to_vec()))
    }
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    table.raw_set("pack", budget::metered_function(lua, pack)?)?;
    table.raw_set("unpack", budget::metered_function(lua, unpack)?)?;
    table.raw_set("size", budget::metered_function(lua, size)?)?;
    Ok(table)
}

/// Implements `struct.pack`.
fn pack(lua: &Lua, mut args: NativeArgs) -> Result<LuaString> {
    let format = args.string(lua, 1)?;
    let format = format.as_bytes();
    let mut format = PackedFormat::new(lua, "pack", &format)?;
    // The real library pushes a nil, so a missing value is reported as nil.
    args.push_nil();

    let mut out = Vec::new();
    let mut next_arg = 2;
    while let Some(item) = format.next()? {
        let alignment_padding = format.alignment_padding(item, out.len());
        out.resize(out.len() + alignment_padding, 0);
        format.write(item, &args, next_arg, &mut out)?;
        if item != FormatItem::Padding {
            next_arg += 1;
        }
    }
    lua.create_string(out)
}

/// Returns a string argument, and charges for appending it to an output of `written` bytes.
fn metered_string_arg(
    lua: &Lua,
    args: &NativeArgs,
    position: usize,
    written: usize,
) -> Result<LuaString> {
    let text = args.string(lua, position)?;
    let length = text.as_bytes().len();

    let budget = ScriptBudget::from_lua(lua);
    budget.spend(2 * length / BYTES_PER_WORK_UNIT)?;
    budget.check_buffer(lua, written + length)?;
    Ok(text)
}

/// Implements `struct.unpack`, which returns the values followed by the next read position.
fn unpack(lua: &Lua, args: NativeArgs) -> Result<MultiValue> {
    let format = args.string(lua, 1)?;
    let data = args.string(lua, 2)?;
    let start = args.integer_or(lua, 3, 1)?;
    if start == 0 {
        return Err(error::bad_argument(lua, 3, "unpack", "offset must be 1 or greater"));
    }

    let format = format.as_bytes();
    let data = data.as_bytes();
    let mut format = PackedFormat::new(lua, "unpack", &format)?;
    // Positions in Lua start at 1.
    let mut offset = usize::try_from(start.saturating_sub(1)).map_err(|_| data_too_short(lua))?;

    let mut values = Vec::new();
    while let Some(item) = format.next()? {
        if values.len() == RESULTS_MAX {
            return Err(ScriptError::with_location(lua, "stack overflow (too many results)"));
        }
        offset += format.alignment_padding(item, offset);
        let rest = data.get(offset..).ok_or_else(|| data_too_short(lua))?;
        offset += format.read(item, rest, &mut values)?;
    }

    values.push(Value::Integer(offset as i64 + 1));
    Ok(values.into_iter().collect())
}

fn data_too_short(lua: &Lua) -> mlua::Error {
    error::bad_argument(lua, 2, "unpack", "data string too short")
}

/// Removes the last unpacked value, which is the length of a `c0` string.
fn pop_length(lua: &Lua, values: &mut Vec<Value>) -> Result<usize> {
    let previous = values.pop().unwrap_or(Value::Nil);
    match lua.coerce_number(previous)? {
        Some(length) => Ok(length as usize),
        None => Err(ScriptError::with_location(lua, "format 'c0' needs a previous size")),
    }
}

/// Decodes a little-endian integer as a Lua number.
fn integer(bytes: &[u8], is_signed: bool) -> f64 {
    let number = bytes.iter().take(8).rev().fold(0, |number, byte| number << 8 | u64::from(*byte));
    if !is_signed {
        return number as f64;
    }
    let unused = 64 - 8 * bytes.len().min(8) as u32;
    ((number << unused) as i64 >> unused) as f64
}

/// Implements `struct.size`, which returns the packed size of a format, including alignment.
fn size(lua: &Lua, args: NativeArgs) -> Result<usize> {
    let format = args.string(lua, 1)?;
    let format = format.as_bytes();
    let mut format = PackedFormat::new(lua, "size", &format)?;

    let mut size = 0;
    while let Some(item) = format.next()? {
        size += format.alignment_padding(item, size);
        size += match item {
            FormatItem::Integer { size, .. } => size,
            FormatItem::Float => 4,
            FormatItem::Double => 8,
            FormatItem::Padding => 1,
            FormatItem::FixedString(length) if length > 0 => length,
            FormatItem::CString | FormatItem::FixedString(_) => {
                let letter = if item == FormatItem::CString { "s" } else { "c0" };
                let text = format!("option '{letter}' has no fixed size");
                return Err(error::bad_argument(lua, 1, "size", &text));
            }
        };
    }
    Ok(size)
}
