//! How replies look when they are printed (cli §18.2).

mod json;

use super::options::{ReplyFormat, ToolOptions};
use super::release::ToolRelease;
use sim_store::resp::Reply;
use sim_store::resp::typed::TypedReply;

/// The text of a reply, in the format that the options ask for. `verbatim` replies (INFO,
/// CLUSTER NODES, …) are printed as they are in every format.
pub(super) fn reply(
    reply: TypedReply,
    options: &ToolOptions,
    release: ToolRelease,
    verbatim: bool,
) -> Vec<u8> {
    let reply = opened(reply);
    let mut text = Vec::new();
    match options.format {
        _ if verbatim => push_raw(&reply, &options.element_delimiter, &mut text),
        ReplyFormat::Formatted => Formatter { release }.push(&reply, "", &mut text),
        ReplyFormat::Raw => {
            push_raw(&reply, &options.element_delimiter, &mut text);
            text.extend(options.reply_delimiter.as_bytes());
        }
        ReplyFormat::Csv => {
            push_csv(&reply, &mut text);
            text.push(b'\n');
        }
        ReplyFormat::Json => {
            json::push(&reply, json::Strings::Unicode, &mut text);
            text.push(b'\n');
        }
        ReplyFormat::QuotedJson => {
            json::push(&reply, json::Strings::Quoted, &mut text);
            text.push(b'\n');
        }
    }
    text
}

/// The raw text of a reply with one element per line, as `--cluster call` prints it (cli §13).
pub fn raw(reply: &Reply) -> Vec<u8> {
    let mut text = Vec::new();
    push_raw(&opened(TypedReply::Plain(reply.clone())), "\n", &mut text);
    text
}

/// The same reply, of which only single things are plain, and no arrays.
fn opened(reply: TypedReply) -> TypedReply {
    match reply {
        TypedReply::Plain(Reply::Array(elements)) => {
            let elements = elements.into_iter().map(|element| opened(TypedReply::Plain(element)));
            TypedReply::Array(elements.collect())
        }
        reply => reply,
    }
}

/// Replies for people: quotes, types, numbered elements.
struct Formatter {
    release: ToolRelease,
}

impl Formatter {
    fn push(&self, reply: &TypedReply, prefix: &str, text: &mut Vec<u8>) {
        let nothing = match reply {
            TypedReply::Array(elements) if !elements.is_empty() => {
                return self.push_numbered(elements, ')', prefix, text);
            }
            TypedReply::Push(elements) if !elements.is_empty() => {
                return self.push_numbered(elements, ')', prefix, text);
            }
            TypedReply::Set(elements) if !elements.is_empty() => {
                return self.push_numbered(elements, '~', prefix, text);
            }
            TypedReply::Map(fields) if !fields.is_empty() => {
                return self.push_fields(fields, prefix, text);
            }
            TypedReply::Plain(reply) => return push_single(reply, text),
            TypedReply::Double(number) => format!("(double) {number}"),
            TypedReply::BigNumber(number) => number.clone(),
            TypedReply::Boolean(value) => format!("({value})"),
            TypedReply::Verbatim(bytes) => {
                text.extend(bytes);
                String::new()
            }
            TypedReply::Null => "(nil)".to_owned(),
            TypedReply::Array(_) => "(empty array)".to_owned(),
            TypedReply::Push(_) => "(empty push)".to_owned(),
            TypedReply::Set(_) => "(empty set)".to_owned(),
            TypedReply::Map(_) => "(empty hash)".to_owned(),
        };
        text.extend(nothing.bytes());
        text.push(b'\n');
    }

    /// The elements of an array, numbered. The first stands on the line of its parent; the others begin
    /// with the parents' indentation.
    fn push_numbered(&self, elements: &[TypedReply], sign: char, prefix: &str, text: &mut Vec<u8>) {
        let width = elements.len().to_string().len();
        let inner = format!("{prefix}{:1$}", "", width + 2);
        for (index, element) in elements.iter().enumerate() {
            let indent = if index == 0 { "" } else { prefix };
            text.extend(format!("{indent}{:width$}{sign} ", index + 1).bytes());
            self.push(element, &inner, text);
        }
    }

    /// `1# "name" => "value"`. Since 7.0 a value of several lines begins on a line of its own.
    fn push_fields(&self, fields: &[(TypedReply, TypedReply)], prefix: &str, text: &mut Vec<u8>) {
        let width = fields.len().to_string().len();
        let inner = format!("{prefix}{:1$}", "", width + 2);
        for (index, (name, value)) in fields.iter().enumerate() {
            let indent = if index == 0 { "" } else { prefix };
            text.extend(format!("{indent}{:width$}# ", index + 1).bytes());
            self.push(name, &inner, text);
            text.pop();
            text.extend(b" => ");
            if self.release.is_since_7() && has_lines(value) {
                text.push(b'\n');
                text.extend(inner.bytes());
            }
            self.push(value, &inner, text);
        }
    }
}

/// Whether a value takes several lines.
fn has_lines(value: &TypedReply) -> bool {
    match value {
        TypedReply::Array(elements) | TypedReply::Set(elements) | TypedReply::Push(elements) => {
            elements.len() > 1 || elements.first().is_some_and(has_lines)
        }
        TypedReply::Map(fields) => {
            fields.len() > 1 || fields.first().is_some_and(|(_, value)| has_lines(value))
        }
        _ => false,
    }
}

fn push_single(reply: &Reply, text: &mut Vec<u8>) {
    match reply {
        Reply::Status(status) => text.extend(status.as_bytes()),
        Reply::Error(error) => text.extend(format!("(error) {error}").bytes()),
        Reply::Int(number) => text.extend(format!("(integer) {number}").bytes()),
        Reply::Bulk(bytes) => push_quoted(bytes, text),
        Reply::Nil | Reply::NilArray | Reply::Array(_) => text.extend(b"(nil)"),
    }
    text.push(b'\n');
}

fn push_raw(reply: &TypedReply, delimiter: &str, text: &mut Vec<u8>) {
    match reply {
        TypedReply::Plain(Reply::Status(status)) => text.extend(status.as_bytes()),
        TypedReply::Plain(Reply::Error(error)) => {
            text.extend(error.as_bytes());
            text.push(b'\n');
        }
        TypedReply::Plain(Reply::Int(number)) => text.extend(number.to_string().bytes()),
        TypedReply::Plain(Reply::Bulk(bytes)) | TypedReply::Verbatim(bytes) => text.extend(bytes),
        TypedReply::Plain(Reply::Nil | Reply::NilArray | Reply::Array(_)) | TypedReply::Null => {}
        TypedReply::Double(number) | TypedReply::BigNumber(number) => text.extend(number.bytes()),
        TypedReply::Boolean(value) => text.extend(format!("({value})").bytes()),
        TypedReply::Array(elements) | TypedReply::Set(elements) | TypedReply::Push(elements) => {
            for (index, element) in elements.iter().enumerate() {
                if index > 0 {
                    text.extend(delimiter.as_bytes());
                }
                push_raw(element, delimiter, text);
            }
        }
        TypedReply::Map(fields) => {
            for (index, (name, value)) in fields.iter().enumerate() {
                if index > 0 {
                    text.extend(delimiter.as_bytes());
                }
                push_raw(name, delimiter, text);
                text.push(b' ');
                push_raw(value, delimiter, text);
            }
        }
    }
}

fn push_csv(reply: &TypedReply, text: &mut Vec<u8>) {
    let elements: Vec<&TypedReply> = match reply {
        TypedReply::Plain(Reply::Status(status)) => return push_quoted(status.as_bytes(), text),
        TypedReply::Plain(Reply::Error(error)) => {
            text.extend(b"ERROR,");
            return push_quoted(error.as_bytes(), text);
        }
        TypedReply::Plain(Reply::Int(number)) => return text.extend(number.to_string().bytes()),
        TypedReply::Plain(Reply::Bulk(bytes)) | TypedReply::Verbatim(bytes) => {
            return push_quoted(bytes, text);
        }
        TypedReply::Plain(Reply::Nil | Reply::NilArray | Reply::Array(_)) | TypedReply::Null => {
            return text.extend(b"NULL");
        }
        TypedReply::Double(number) | TypedReply::BigNumber(number) => {
            return text.extend(number.bytes());
        }
        TypedReply::Boolean(value) => return text.extend(value.to_string().bytes()),
        TypedReply::Array(elements) | TypedReply::Set(elements) | TypedReply::Push(elements) => {
            elements.iter().collect()
        }
        // There are no maps in this format.
        TypedReply::Map(fields) => fields.iter().flat_map(|(name, value)| [name, value]).collect(),
    };
    for (index, element) in elements.into_iter().enumerate() {
        if index > 0 {
            text.push(b',');
        }
        push_csv(element, text);
    }
}

fn push_quoted(bytes: &[u8], text: &mut Vec<u8>) {
    text.push(b'"');
    for &byte in bytes {
        match byte {
            b'\\' | b'"' => text.extend([b'\\', byte]),
            b'\n' => text.extend(b"\\n"),
            b'\r' => text.extend(b"\\r"),
            b'\t' => text.extend(b"\\t"),
            0x07 => text.extend(b"\\a"),
            0x08 => text.extend(b"\\b"),
            b' '..=b'~' => text.push(byte),
            _ => text.extend(format!("\\x{byte:02x}").bytes()),
        }
    }
    text.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formatted(reply: &Reply) -> String {
        let mut text = Vec::new();
        let plain = opened(TypedReply::Plain(reply.clone()));
        Formatter { release: ToolRelease::ANY }.push(&plain, "", &mut text);
        String::from_utf8(text).unwrap()
    }

    fn csv(reply: &Reply) -> String {
        let mut text = Vec::new();
        push_csv(&opened(TypedReply::Plain(reply.clone())), &mut text);
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn simple_replies_show_their_type_to_people_18_2() {
        assert_eq!(formatted(&Reply::ok()), "OK\n");
        assert_eq!(formatted(&Reply::err("no")), "(error) ERR no\n");
        assert_eq!(formatted(&Reply::Int(5)), "(integer) 5\n");
        assert_eq!(formatted(&Reply::Nil), "(nil)\n");
        assert_eq!(formatted(&Reply::Array(vec![])), "(empty array)\n");
        assert_eq!(
            formatted(&Reply::bulk("a\"b\\\n\x07\x01\u{e9}")),
            "\"a\\\"b\\\\\\n\\a\\x01\\xc3\\xa9\"\n"
        );
    }

    #[test]
    fn array_numbers_are_aligned_and_nested_lines_indented_18_2() {
        let inner = Reply::Array(vec![Reply::Int(1), Reply::bulk("x")]);
        let mut elements = vec![Reply::Int(0); 9];
        elements.push(inner);
        let text = formatted(&Reply::Array(elements));
        assert!(text.starts_with(" 1) (integer) 0\n 2) (integer) 0\n"), "{text}");
        assert!(text.ends_with("\n10) 1) (integer) 1\n    2) \"x\"\n"), "{text}");
    }

    #[test]
    fn raw_errors_carry_their_own_newline_18_2() {
        assert_eq!(raw(&Reply::err("no")), b"ERR no\n");
        assert_eq!(raw(&Reply::Nil), b"");
        let nested =
            Reply::Array(vec![Reply::bulk("a"), Reply::Array(vec![Reply::Int(1), Reply::Int(2)])]);
        assert_eq!(raw(&nested), b"a\n1\n2");
    }

    #[test]
    fn csv_quotes_text_and_names_errors_18_2() {
        let reply =
            Reply::Array(vec![Reply::bulk("a"), Reply::Int(1), Reply::Nil, Reply::err("x")]);
        assert_eq!(csv(&reply), "\"a\",1,NULL,ERROR,\"ERR x\"");
        assert_eq!(csv(&Reply::ok()), "\"OK\"");
    }

    #[test]
    fn maps_and_sets_of_resp3_have_signs_of_their_own() {
        let text = |text: &str| TypedReply::Plain(Reply::bulk(text));
        let set = TypedReply::Set(vec![text("a"), text("b")]);
        let map = TypedReply::Map(vec![(text("one"), text("1")), (text("set"), set)]);
        let shown = |release| {
            let mut text = Vec::new();
            Formatter { release }.push(&map, "", &mut text);
            String::from_utf8(text).unwrap()
        };
        assert_eq!(
            shown(ToolRelease::ANY),
            "1# \"one\" => \"1\"\n2# \"set\" => \n   1~ \"a\"\n   2~ \"b\"\n"
        );
        let mut raw = Vec::new();
        push_raw(&map, "\n", &mut raw);
        assert_eq!(raw, b"one 1\nset a\nb");
        let mut json = Vec::new();
        json::push(&map, json::Strings::Unicode, &mut json);
        assert_eq!(json, br#"{"one":"1","set":["a","b"]}"#);
    }
}
