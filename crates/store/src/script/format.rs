//! 64-bit integer conversions for `string.format`. Lua casts their arguments to C's `long`, which
//! has 32 bits on Windows and cannot hold a Unix time in milliseconds.

use mlua::{Lua, MultiValue, Result, Value};

use super::numbers;

/// Rewrites the arguments of `string.format`, replacing each integer conversion with `%s` and its
/// number with the formatted text. Invalid arguments are left for Lua to reject.
pub(super) fn expand_integers(lua: &Lua, mut args: MultiValue) -> Result<MultiValue> {
    let Some(Value::String(template)) = args.front() else { return Ok(args) };
    let template = template.as_bytes().to_vec();

    let mut rewritten = Vec::new();
    let mut copied = 0;
    let mut cursor = 0;
    let mut position = 0;
    while let Some(offset) = template[cursor..].iter().position(|&byte| byte == b'%') {
        let start = cursor + offset;
        let Some((conversion, length)) = Conversion::parse(&template[start..]) else { break };
        cursor = start + length;
        if conversion.kind == b'%' {
            continue;
        }

        position += 1;
        let Some(argument) = args.get_mut(position) else { break };
        if !b"diouxX".contains(&conversion.kind) {
            continue;
        }
        let Some(number) = lua.coerce_number(argument.clone())? else { break };
        *argument = Value::String(lua.create_string(conversion.format_integer(number))?);
        rewritten.extend_from_slice(&template[copied..start]);
        rewritten.extend_from_slice(b"%s");
        copied = cursor;
    }

    rewritten.extend_from_slice(&template[copied..]);
    args[0] = Value::String(lua.create_string(rewritten)?);
    Ok(args)
}

/// A conversion specification of `printf`, such as `%-8.3d`.
struct Conversion<'a> {
    flags: &'a [u8],
    width: usize,
    precision: Option<usize>,
    kind: u8,
}

impl Conversion<'_> {
    /// Parses the specification at the start of `text`, and also returns its length. Like Lua, it
    /// accepts up to five flags, and two digits each for the width and the precision.
    fn parse(text: &[u8]) -> Option<(Conversion<'_>, usize)> {
        let count = text[1..].iter().take_while(|byte| b"-+ #0".contains(byte)).count();
        if count > 5 {
            return None;
        }
        let (flags, mut unread) = text[1..].split_at(count);
        let width = take_number(&mut unread);
        let mut precision = None;
        if let [b'.', digits @ ..] = unread {
            unread = digits;
            precision = Some(take_number(&mut unread));
        }
        let kind = *unread.first()?;
        Some((Conversion { flags, width, precision, kind }, text.len() - unread.len() + 1))
    }

    /// Formats a number like `printf` with a 64-bit `long`.
    fn format_integer(&self, number: f64) -> String {
        let is_signed = matches!(self.kind, b'd' | b'i');
        let signed = numbers::truncate_to_i64(number);
        let magnitude = match self.kind {
            b'd' | b'i' => signed.unsigned_abs(),
            _ if number >= 0.0 => number as u64,
            _ => signed as u64,
        };

        let mut digits = match self.kind {
            _ if magnitude == 0 => String::new(),
            b'o' => format!("{magnitude:o}"),
            b'x' => format!("{magnitude:x}"),
            b'X' => format!("{magnitude:X}"),
            _ => magnitude.to_string(),
        };
        digits = format!("{digits:0>0$}", self.precision.unwrap_or(1));

        let prefix = match self.kind {
            _ if is_signed && signed < 0 => "-",
            _ if is_signed && self.has(b'+') => "+",
            _ if is_signed && self.has(b' ') => " ",
            b'o' if self.has(b'#') && !digits.starts_with('0') => "0",
            b'x' if self.has(b'#') && magnitude != 0 => "0x",
            b'X' if self.has(b'#') && magnitude != 0 => "0X",
            _ => "",
        };

        let padding = self.width.saturating_sub(prefix.len() + digits.len());
        if self.has(b'-') {
            format!("{prefix}{digits}{}", " ".repeat(padding))
        } else if self.has(b'0') && self.precision.is_none() {
            format!("{prefix}{}{digits}", "0".repeat(padding))
        } else {
            format!("{}{prefix}{digits}", " ".repeat(padding))
        }
    }

    fn has(&self, flag: u8) -> bool {
        self.flags.contains(&flag)
    }
}

/// Consumes up to two decimal digits. Returns 0 if there are none.
fn take_number(text: &mut &[u8]) -> usize {
    let count = text.iter().take(2).take_while(|byte| byte.is_ascii_digit()).count();
    let (digits, unread) = text.split_at(count);
    *text = unread;
    digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0'))
}

// The reference is Lua's own `string.format`, which needs a 64-bit `long`.
#[cfg(all(test, target_os = "linux", target_arch = "x86_64"))]
mod tests {
    use super::*;

    #[test]
    fn expansion_preserves_results_and_errors() {
        let script = r##"
            local expand = ...
            local function compare(...)
                local _, expected = pcall(string.format, ...)
                local _, actual = pcall(string.format, expand(...))
                assert(actual == expected, actual .. " instead of " .. expected)
            end
            for kind in ("diouxXf%y"):gmatch(".") do
                for _, flags in ipairs({"", "-", "+", " ", "#", "0", "-0", "+ #0", "------"}) do
                    for _, size in ipairs({"", "20", ".", "20.15", ".99", "100", ".100"}) do
                        for _, value in ipairs({0, 7.9, -1, 17e11, -2^40, 2^63, "12", "x", {}}) do
                            compare("%s 100%% %" .. flags .. size .. kind .. " %d.", "a", value, 2^32)
                        end
                    end
                end
            end
            compare()
            compare(5)
            compare("%d")
            compare("%d%", 1, 2)
        "##;
        let lua = Lua::new();
        lua.load(script).call::<()>(lua.create_function(expand_integers).unwrap()).unwrap();
    }
}
