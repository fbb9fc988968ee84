//! The `--json` and `--quoted-json` output modes, added in redis-cli 7.0.

use sim_core::resp3::Reply;

/// The escaping style for JSON strings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StringEscaping {
    /// Standard JSON escaping that leaves non-ASCII bytes unchanged (`--json`).
    Unicode,
    /// redis-cli's standard quoting, with backslashes escaped a second time (`--quoted-json`).
    Quoted,
}

pub(super) fn push(reply: &Reply, strings: StringEscaping, text: &mut Vec<u8>) {
    match reply {
        Reply::Error(error) => {
            text.extend(b"error:");
            push_string(error.as_bytes(), strings, text);
        }
        Reply::Status(status) => push_string(status.as_bytes(), strings, text),
        Reply::Bulk(bytes) | Reply::Verbatim(_, bytes) => {
            push_string(bytes, strings, text);
        }
        Reply::Int(number) => text.extend(number.to_string().bytes()),
        Reply::Nil | Reply::NilArray => text.extend(b"null"),
        Reply::Double(number) | Reply::BigNumber(number) => text.extend(number.bytes()),
        Reply::Boolean(value) => text.extend(value.to_string().bytes()),
        Reply::Array(elements)
        | Reply::Pairs(elements)
        | Reply::Set(elements)
        | Reply::Push(elements) => {
            text.push(b'[');
            for (index, element) in elements.iter().enumerate() {
                if index > 0 {
                    text.push(b',');
                }
                push(element, strings, text);
            }
            text.push(b']');
        }
        Reply::Map(fields) | Reply::PairedMap(fields) => {
            text.push(b'{');
            for (index, [name, value]) in fields.as_chunks().0.iter().enumerate() {
                if index > 0 {
                    text.push(b',');
                }
                push_name(name, strings, text);
                text.push(b':');
                push(value, strings, text);
            }
            text.push(b'}');
        }
    }
}

/// Appends an object key, adding quotes if the reply is not a string.
fn push_name(name: &Reply, strings: StringEscaping, text: &mut Vec<u8>) {
    let mut encoded = Vec::new();
    push(name, strings, &mut encoded);
    if encoded.starts_with(b"\"") {
        text.extend(encoded);
    } else {
        text.push(b'"');
        text.extend(encoded);
        text.push(b'"');
    }
}

fn push_string(bytes: &[u8], strings: StringEscaping, text: &mut Vec<u8>) {
    if strings == StringEscaping::Quoted {
        text.extend(super::quoted(bytes).replace('\\', "\\\\").bytes());
        return;
    }
    text.push(b'"');
    for &byte in bytes {
        match byte {
            b'\\' | b'"' => text.extend([b'\\', byte]),
            b'\n' => text.extend(b"\\n"),
            b'\r' => text.extend(b"\\r"),
            b'\t' => text.extend(b"\\t"),
            0x08 => text.extend(b"\\b"),
            0x0c => text.extend(b"\\f"),
            0..0x20 => text.extend(format!("\\u{byte:04x}").bytes()),
            _ => text.push(byte),
        }
    }
    text.push(b'"');
}
