//! The Lua `bit` library, which implements 32-bit bitwise operations.

use mlua::{Lua, Result, Table, Value, Variadic};

use super::budget;

type FoldBits = fn(i32, i32) -> i32;
type ShiftBits = fn(i32, u32) -> i32;
type ChangeBits = fn(i32) -> i32;

/// Converts a Lua number to a 32-bit integer, wrapping on overflow.
fn bits(number: f64) -> i32 {
    const RANGE: f64 = 4_294_967_296.0;
    number.round_ties_even().rem_euclid(RANGE) as u32 as i32
}

pub(super) fn library(lua: &Lua) -> Result<Table> {
    let table = lua.create_table()?;
    let folds: [(&str, FoldBits); 3] =
        [("band", |a, b| a & b), ("bor", |a, b| a | b), ("bxor", |a, b| a ^ b)];
    for (name, fold) in folds {
        let all = move |_: &Lua, (first, rest): (f64, Variadic<f64>)| {
            Ok(rest.iter().fold(bits(first), |all, number| fold(all, bits(*number))))
        };
        table.raw_set(name, budget::function(lua, all)?)?;
    }
    let shifts: [(&str, ShiftBits); 5] = [
        ("lshift", |a, by| a << by),
        ("rshift", |a, by| (a as u32 >> by) as i32),
        ("arshift", |a, by| a >> by),
        ("rol", i32::rotate_left),
        ("ror", i32::rotate_right),
    ];
    for (name, shift) in shifts {
        let shifted =
            move |_: &Lua, (number, by): (f64, f64)| Ok(shift(bits(number), bits(by) as u32 & 31));
        table.raw_set(name, budget::function(lua, shifted)?)?;
    }
    let singles: [(&str, ChangeBits); 3] =
        [("tobit", |a| a), ("bnot", |a| !a), ("bswap", i32::swap_bytes)];
    for (name, single) in singles {
        let changed = move |_: &Lua, number: f64| Ok(single(bits(number)));
        table.raw_set(name, budget::function(lua, changed)?)?;
    }
    table.raw_set("tohex", budget::function(lua, to_hex)?)?;
    Ok(table)
}

/// Implements `bit.tohex`. A negative digit count selects uppercase.
fn to_hex(_: &Lua, (number, digits): (f64, Value)) -> Result<String> {
    let digits = match digits {
        Value::Integer(digits) => digits,
        _ => 8,
    };
    let count = usize::try_from(digits.unsigned_abs()).unwrap_or(8).min(8);
    let text = format!("{:08x}", bits(number));
    let text = &text[8 - count..];
    Ok(if digits < 0 { text.to_ascii_uppercase() } else { text.to_owned() })
}
