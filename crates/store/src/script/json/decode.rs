//! Decodes JSON into Lua values.

use mlua::{Lua, Result, Value};

use super::{ARRAY_MARK, JsonSettings, json_error};
use crate::script::budget::{DEPTH_MAX, ScriptBudget, TABLE_COST, VALUE_COST};

/// Implements `cjson.decode`.
pub(super) fn decode(lua: &Lua, text: &[u8], settings: &JsonSettings) -> Result<Value> {
    // JSON starts with an ASCII character, which has a zero byte in the wider encodings.
    if text.len() >= 2 && (text[0] == 0 || text[1] == 0) {
        return Err(json_error(lua, "JSON parser does not support UTF-16 or UTF-32".to_owned()));
    }
    let budget = ScriptBudget::from_lua(lua);
    budget.spend(text.len())?;

    let depth_max = settings.decode_depth.min(DEPTH_MAX as i64);
    let marks_arrays = settings.marks_arrays;
    let mut decoder =
        JsonDecoder { lua, budget: &budget, text, offset: 0, depth: 0, depth_max, marks_arrays };
    let first_token = decoder.next_token();
    let value = decoder.value(first_token)?;

    let trailing_token = decoder.next_token();
    if trailing_token.kind != JsonToken::End {
        return Err(decoder.unexpected("the end", &trailing_token));
    }
    Ok(value)
}

#[derive(Debug, Clone, PartialEq)]
enum JsonToken {
    /// One of the punctuation characters `{}[]:,`.
    Punct(u8),
    Text(Vec<u8>),
    Number(f64),
    Boolean(bool),
    Null,
    End,
    Invalid(&'static str),
}

/// A token and its byte offset.
struct SpannedToken {
    kind: JsonToken,
    start: usize,
}

impl JsonToken {
    /// Returns the name that `cjson` error messages use for this token.
    fn name(&self) -> &'static str {
        match self {
            JsonToken::Punct(b'{') => "T_OBJ_BEGIN",
            JsonToken::Punct(b'}') => "T_OBJ_END",
            JsonToken::Punct(b'[') => "T_ARR_BEGIN",
            JsonToken::Punct(b']') => "T_ARR_END",
            JsonToken::Punct(b':') => "T_COLON",
            JsonToken::Punct(_) => "T_COMMA",
            JsonToken::Text(_) => "T_STRING",
            JsonToken::Number(_) => "T_NUMBER",
            JsonToken::Boolean(_) => "T_BOOLEAN",
            JsonToken::Null => "T_NULL",
            JsonToken::End => "T_END",
            JsonToken::Invalid(reason) => reason,
        }
    }
}

struct JsonDecoder<'a> {
    lua: &'a Lua,
    budget: &'a ScriptBudget,
    text: &'a [u8],
    offset: usize,
    depth: i64,
    depth_max: i64,
    marks_arrays: bool,
}

impl JsonDecoder<'_> {
    fn unexpected(&self, wanted: &str, token: &SpannedToken) -> mlua::Error {
        let found = token.kind.name();
        let position = token.start + 1;
        json_error(self.lua, format!("Expected {wanted} but found {found} at character {position}"))
    }

    fn enter_container(&mut self) -> Result<()> {
        self.budget.spend(TABLE_COST)?;
        self.depth += 1;
        if self.depth <= self.depth_max {
            return Ok(());
        }
        let depth = self.depth;
        let offset = self.offset;
        let text = format!("Found too many nested data structures ({depth}) at character {offset}");
        Err(json_error(self.lua, text))
    }

    fn value(&mut self, token: SpannedToken) -> Result<Value> {
        self.budget.spend(VALUE_COST)?;
        match token.kind {
            JsonToken::Text(text) => Ok(Value::String(self.lua.create_string(text)?)),
            JsonToken::Number(number) => Ok(Value::Number(number)),
            JsonToken::Boolean(value) => Ok(Value::Boolean(value)),
            JsonToken::Null => Ok(Value::NULL),
            JsonToken::Punct(b'{') => self.object(),
            JsonToken::Punct(b'[') => self.array(),
            _ => Err(self.unexpected("value", &token)),
        }
    }

    /// Parses an object after its opening brace.
    fn object(&mut self) -> Result<Value> {
        self.enter_container()?;
        let table = self.lua.create_table()?;

        let mut token = self.next_token();
        let is_empty = token.kind == JsonToken::Punct(b'}');
        if !is_empty {
            loop {
                let JsonToken::Text(name) = token.kind else {
                    return Err(self.unexpected("object key string", &token));
                };
                let colon = self.next_token();
                if colon.kind != JsonToken::Punct(b':') {
                    return Err(self.unexpected("colon", &colon));
                }

                token = self.next_token();
                table.raw_set(self.lua.create_string(name)?, self.value(token)?)?;

                token = self.next_token();
                match token.kind {
                    JsonToken::Punct(b'}') => break,
                    JsonToken::Punct(b',') => token = self.next_token(),
                    _ => return Err(self.unexpected("comma or object end", &token)),
                }
            }
        }
        self.depth -= 1;
        Ok(Value::Table(table))
    }

    /// Parses an array after its opening bracket.
    fn array(&mut self) -> Result<Value> {
        self.enter_container()?;
        let table = self.lua.create_table()?;
        if self.marks_arrays {
            table.set_metatable(Some(self.lua.create_table_from([(ARRAY_MARK, true)])?))?;
        }

        let mut token = self.next_token();
        let is_empty = token.kind == JsonToken::Punct(b']');
        if !is_empty {
            for index in 1.. {
                table.raw_set(index, self.value(token)?)?;

                token = self.next_token();
                match token.kind {
                    JsonToken::Punct(b']') => break,
                    JsonToken::Punct(b',') => token = self.next_token(),
                    _ => return Err(self.unexpected("comma or array end", &token)),
                }
            }
        }
        self.depth -= 1;
        Ok(Value::Table(table))
    }

    /// Skips whitespace and reads the next token.
    fn next_token(&mut self) -> SpannedToken {
        while matches!(self.text.get(self.offset), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.offset += 1;
        }

        let start = self.offset;
        let kind = match self.text.get(start) {
            None => JsonToken::End,
            Some(&sign @ (b'{' | b'}' | b'[' | b']' | b':' | b',')) => {
                self.offset += 1;
                JsonToken::Punct(sign)
            }
            Some(b'"') => {
                self.offset += 1;
                self.string().map_or_else(JsonToken::Invalid, JsonToken::Text)
            }
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(_) => self.literal(),
        };
        SpannedToken { kind, start }
    }

    fn literal(&mut self) -> JsonToken {
        let literals = [
            ("true", JsonToken::Boolean(true)),
            ("false", JsonToken::Boolean(false)),
            ("null", JsonToken::Null),
        ];
        for (word, token) in literals {
            if self.text[self.offset..].starts_with(word.as_bytes()) {
                self.offset += word.len();
                return token;
            }
        }
        JsonToken::Invalid("invalid token")
    }

    fn number(&mut self) -> JsonToken {
        let rest = &self.text[self.offset..];
        let is_part = |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let length = rest.iter().take_while(is_part).count();
        let number = std::str::from_utf8(&rest[..length]).ok().and_then(|text| text.parse().ok());
        self.offset += length;
        number.map_or(JsonToken::Invalid("invalid number"), JsonToken::Number)
    }

    /// Reads a string up to its closing quote.
    fn string(&mut self) -> std::result::Result<Vec<u8>, &'static str> {
        let mut text = Vec::new();
        loop {
            let byte = *self.text.get(self.offset).ok_or("unexpected end of string")?;
            self.offset += 1;
            match byte {
                b'"' => return Ok(text),
                b'\\' => self.read_escape(&mut text)?,
                _ => text.push(byte),
            }
        }
    }

    fn read_escape(&mut self, text: &mut Vec<u8>) -> std::result::Result<(), &'static str> {
        let byte = *self.text.get(self.offset).ok_or("unexpected end of string")?;
        self.offset += 1;
        text.push(match byte {
            b'"' | b'\\' | b'/' => byte,
            b'b' => 8,
            b'f' => 12,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'u' => {
                let letter = self.unicode_escape().ok_or("invalid unicode escape code")?;
                text.extend(letter.encode_utf8(&mut [0; 4]).bytes());
                return Ok(());
            }
            _ => return Err("invalid escape code"),
        });
        Ok(())
    }

    /// Decodes a `\u` escape, which may be a surrogate pair.
    fn unicode_escape(&mut self) -> Option<char> {
        let high = self.read_hex4()?;
        if !(0xD800..0xDC00).contains(&high) {
            return char::from_u32(high);
        }
        if self.text.get(self.offset..self.offset + 2)? != b"\\u" {
            return None;
        }
        self.offset += 2;
        let low = self.read_hex4()?.checked_sub(0xDC00).filter(|low| *low < 0x400)?;
        char::from_u32(0x1_0000 + ((high - 0xD800) << 10) + low)
    }

    fn read_hex4(&mut self) -> Option<u32> {
        let digits = std::str::from_utf8(self.text.get(self.offset..self.offset + 4)?).ok()?;
        self.offset += 4;
        // `from_str_radix` would also accept a sign.
        if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return None;
        }
        u32::from_str_radix(digits, 16).ok()
    }
}
