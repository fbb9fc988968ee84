//! The Lua `bit` library, which implements 32-bit bitwise operations.

use mlua::{Function, Lua, Result, Table};

use super::arguments::NativeArgs;
use super::budget;

/// Converts an argument to a 32-bit integer, wrapping on overflow.
fn to_bits(lua: &Lua, args: &NativeArgs, position: usize) -> Result<i32> {
    /// Adding 2^52 + 2^51 moves the rounded value into the low bits of the mantissa. The real
    /// library does the same, which decides the result for larger numbers.
    const BIAS: f64 = 6_755_399_441_055_744.0;
    Ok((args.number(lua, position)? + BIAS).to_bits() as i32)
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    table.raw_set("band", fold_function(lua, |a, b| a & b)?)?;
    table.raw_set("bor", fold_function(lua, |a, b| a | b)?)?;
    table.raw_set("bxor", fold_function(lua, |a, b| a ^ b)?)?;

    table.raw_set("lshift", shift_function(lua, |value, by| value << by)?)?;
    table.raw_set("rshift", shift_function(lua, |value, by| (value as u32 >> by) as i32)?)?;
    table.raw_set("arshift", shift_function(lua, |value, by| value >> by)?)?;
    table.raw_set("rol", shift_function(lua, i32::rotate_left)?)?;
    table.raw_set("ror", shift_function(lua, i32::rotate_right)?)?;

    table.raw_set("tobit", unary_function(lua, |value| value)?)?;
    table.raw_set("bnot", unary_function(lua, |value| !value)?)?;
    table.raw_set("bswap", unary_function(lua, i32::swap_bytes)?)?;
    table.raw_set("tohex", budget::metered_function(lua, to_hex)?)?;
    Ok(table)
}

/// Creates a Lua function that combines any number of arguments.
fn fold_function(lua: &Lua, combine: fn(i32, i32) -> i32) -> Result<Function> {
    budget::metered_function(lua, move |lua, args: NativeArgs| {
        let mut result = to_bits(lua, &args, 1)?;
        // The real library reports the last invalid argument.
        for position in (2..=args.len()).rev() {
            result = combine(result, to_bits(lua, &args, position)?);
        }
        Ok(result)
    })
}

/// Creates a Lua function that shifts its first argument by the second, modulo 32.
fn shift_function(lua: &Lua, shift: fn(i32, u32) -> i32) -> Result<Function> {
    budget::metered_function(lua, move |lua, args: NativeArgs| {
        let value = to_bits(lua, &args, 1)?;
        let distance = to_bits(lua, &args, 2)? as u32 % 32;
        Ok(shift(value, distance))
    })
}

fn unary_function(lua: &Lua, operation: fn(i32) -> i32) -> Result<Function> {
    budget::metered_function(lua, move |lua, args: NativeArgs| {
        to_bits(lua, &args, 1).map(operation)
    })
}

/// Implements `bit.tohex`. A negative digit count selects uppercase.
fn to_hex(lua: &Lua, args: NativeArgs) -> Result<String> {
    let number = to_bits(lua, &args, 1)?;
    let digits = if args.len() < 2 { 8 } else { to_bits(lua, &args, 2)? };
    let count = usize::try_from(digits.unsigned_abs()).unwrap_or(8).min(8);
    let text = format!("{:08x}", number);
    let text = &text[8 - count..];
    Ok(if digits < 0 { text.to_ascii_uppercase() } else { text.to_owned() })
}
