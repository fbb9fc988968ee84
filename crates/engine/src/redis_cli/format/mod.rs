//! Reply formatting for redis-cli's output modes (cli §18.2).

mod json;

use super::options::{CliOptions, ReplyFormat};
use super::release::CliRelease;
use sim_core::Since;
use sim_core::resp3::Reply;
use sim_core::text::quoted;

const BREAKS_BEFORE_NESTED_VALUES: Since = Since::redis(7, 0);

/// Formats a reply in the selected output mode. If `verbatim` is set, as it is for `INFO` and
/// `CLUSTER NODES`, the reply is printed raw in every mode.
pub(super) fn reply(
    reply: &Reply,
    options: &CliOptions,
    release: CliRelease,
    verbatim: bool,
) -> Vec<u8> {
    let mut text = Vec::new();
    if verbatim {
        push_raw(reply, &options.element_delimiter, &mut text);
        return text;
    }

    match options.format {
        ReplyFormat::Formatted => Formatter { release }.push(reply, "", &mut text),
        ReplyFormat::Raw => {
            push_raw(reply, &options.element_delimiter, &mut text);
            text.extend(options.reply_delimiter.as_bytes());
        }
        ReplyFormat::Csv => {
            push_csv(reply, &mut text);
            text.push(b'\n');
        }
        ReplyFormat::Json => {
            json::push(reply, json::StringEscaping::Unicode, &mut text);
            text.push(b'\n');
        }
        ReplyFormat::QuotedJson => {
            json::push(reply, json::StringEscaping::Quoted, &mut text);
            text.push(b'\n');
        }
    }
    text
}

/// Formats a reply in raw mode with one element per line, as `--cluster call` does (cli §13).
pub fn raw(reply: &sim_core::Reply) -> Vec<u8> {
    let mut text = Vec::new();
    push_raw(&reply.clone().into(), "\n", &mut text);
    text
}

/// The human-readable format, with quoted strings, type annotations and numbered elements.
struct Formatter {
    release: CliRelease,
}

impl Formatter {
    /// Appends a reply in the human-readable format, with a final newline. `prefix` indents the
    /// elements of a nested aggregate.
    fn push(&self, reply: &Reply, prefix: &str, text: &mut Vec<u8>) {
        match reply {
            Reply::Array(items) | Reply::Pairs(items) => {
                return self.push_numbered(items, "array", ')', prefix, text);
            }
            Reply::Push(items) => return self.push_numbered(items, "push", ')', prefix, text),
            Reply::Set(items) => return self.push_numbered(items, "set", '~', prefix, text),
            Reply::Map(items) | Reply::PairedMap(items) if !items.is_empty() => {
                return self.push_fields(items, prefix, text);
            }
            Reply::Map(_) | Reply::PairedMap(_) => text.extend(b"(empty hash)"),
            Reply::Status(line) | Reply::BigNumber(line) => text.extend(line.as_bytes()),
            Reply::Error(error) => text.extend(format!("(error) {error}").bytes()),
            Reply::Int(number) => text.extend(format!("(integer) {number}").bytes()),
            Reply::Bulk(bytes) => text.extend(quoted(bytes).bytes()),
            Reply::Nil | Reply::NilArray => text.extend(b"(nil)"),
            Reply::Double(number) => text.extend(format!("(double) {number}").bytes()),
            Reply::Boolean(value) => text.extend(format!("({value})").bytes()),
            Reply::Verbatim(_, bytes) => text.extend(bytes),
        }
        text.push(b'\n');
    }

    /// Appends numbered elements. The first element is printed on the same line as its parent, and
    /// the rest are indented by `prefix`.
    fn push_numbered(
        &self,
        elements: &[Reply],
        kind: &str,
        sign: char,
        prefix: &str,
        text: &mut Vec<u8>,
    ) {
        if elements.is_empty() {
            return text.extend(format!("(empty {kind})\n").bytes());
        }
        let width = elements.len().to_string().len();
        let inner = format!("{prefix}{:1$}", "", width + 2);
        for (index, element) in elements.iter().enumerate() {
            let indent = if index == 0 { "" } else { prefix };
            text.extend(format!("{indent}{:width$}{sign} ", index + 1).bytes());
            self.push(element, &inner, text);
        }
    }

    /// Appends map entries as `1# "name" => "value"`. Since 7.0, a multi-line value starts on a new
    /// line.
    fn push_fields(&self, fields: &[Reply], prefix: &str, text: &mut Vec<u8>) {
        let width = (fields.len() / 2).to_string().len();
        let inner = format!("{prefix}{:1$}", "", width + 2);
        for (index, [name, value]) in fields.as_chunks().0.iter().enumerate() {
            let indent = if index == 0 { "" } else { prefix };
            text.extend(format!("{indent}{:width$}# ", index + 1).bytes());
            self.push(name, &inner, text);
            // The value continues the name's line, so remove the newline.
            text.pop();
            text.extend(b" => ");
            if self.release.has(BREAKS_BEFORE_NESTED_VALUES) && is_multiline(value) {
                text.push(b'\n');
                text.extend(inner.bytes());
            }
            self.push(value, &inner, text);
        }
    }
}

fn is_multiline(value: &Reply) -> bool {
    match value {
        Reply::Array(elements)
        | Reply::Pairs(elements)
        | Reply::Set(elements)
        | Reply::Push(elements) => elements.len() > 1 || elements.first().is_some_and(is_multiline),
        Reply::Map(fields) | Reply::PairedMap(fields) => {
            fields.len() > 2 || fields.last().is_some_and(is_multiline)
        }
        _ => false,
    }
}

fn push_raw(reply: &Reply, delimiter: &str, text: &mut Vec<u8>) {
    match reply {
        Reply::Status(status) => text.extend(status.as_bytes()),
        Reply::Error(error) => {
            text.extend(error.as_bytes());
            text.push(b'\n');
        }
        Reply::Int(number) => text.extend(number.to_string().bytes()),
        Reply::Bulk(bytes) | Reply::Verbatim(_, bytes) => text.extend(bytes),
        Reply::Nil | Reply::NilArray => {}
        Reply::Double(number) | Reply::BigNumber(number) => text.extend(number.bytes()),
        Reply::Boolean(value) => text.extend(format!("({value})").bytes()),
        Reply::Array(elements)
        | Reply::Pairs(elements)
        | Reply::Set(elements)
        | Reply::Push(elements) => {
            for (index, element) in elements.iter().enumerate() {
                if index > 0 {
                    text.extend(delimiter.as_bytes());
                }
                push_raw(element, delimiter, text);
            }
        }
        Reply::Map(fields) | Reply::PairedMap(fields) => {
            for (index, [name, value]) in fields.as_chunks().0.iter().enumerate() {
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

fn push_csv(reply: &Reply, text: &mut Vec<u8>) {
    match reply {
        Reply::Status(status) => text.extend(quoted(status.as_bytes()).bytes()),
        Reply::Error(error) => {
            text.extend(b"ERROR,");
            text.extend(quoted(error.as_bytes()).bytes());
        }
        Reply::Int(number) => text.extend(number.to_string().bytes()),
        Reply::Bulk(bytes) | Reply::Verbatim(_, bytes) => text.extend(quoted(bytes).bytes()),
        Reply::Nil | Reply::NilArray => text.extend(b"NULL"),
        Reply::Double(number) | Reply::BigNumber(number) => text.extend(number.bytes()),
        Reply::Boolean(value) => text.extend(value.to_string().bytes()),
        // CSV has no map syntax, so maps are flattened.
        Reply::Array(elements)
        | Reply::Pairs(elements)
        | Reply::Set(elements)
        | Reply::Push(elements)
        | Reply::Map(elements)
        | Reply::PairedMap(elements) => {
            for (index, element) in elements.iter().enumerate() {
                if index > 0 {
                    text.push(b',');
                }
                push_csv(element, text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formatted(reply: &Reply) -> String {
        let mut text = Vec::new();
        Formatter { release: CliRelease::ANY }.push(reply, "", &mut text);
        String::from_utf8(text).unwrap()
    }

    fn csv(reply: &Reply) -> String {
        let mut text = Vec::new();
        push_csv(reply, &mut text);
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn formats_scalar_replies_18_2() {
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
    fn aligns_and_indents_nested_arrays_18_2() {
        let inner = Reply::Array(vec![Reply::Int(1), Reply::bulk("x")]);
        let mut elements = vec![Reply::Int(0); 9];
        elements.push(inner);
        let text = formatted(&Reply::Array(elements));
        assert!(text.starts_with(" 1) (integer) 0\n 2) (integer) 0\n"), "{text}");
        assert!(text.ends_with("\n10) 1) (integer) 1\n    2) \"x\"\n"), "{text}");
    }

    #[test]
    fn raw_errors_end_with_newline_18_2() {
        use sim_core::Reply;
        assert_eq!(raw(&Reply::err("no")), b"ERR no\n");
        assert_eq!(raw(&Reply::Nil), b"");
        let nested =
            Reply::Array(vec![Reply::bulk("a"), Reply::Array(vec![Reply::Int(1), Reply::Int(2)])]);
        assert_eq!(raw(&nested), b"a\n1\n2");
    }

    #[test]
    fn csv_quotes_strings_and_tags_errors_18_2() {
        let reply =
            Reply::Array(vec![Reply::bulk("a"), Reply::Int(1), Reply::Nil, Reply::err("x")]);
        assert_eq!(csv(&reply), "\"a\",1,NULL,ERROR,\"ERR x\"");
        assert_eq!(csv(&Reply::ok()), "\"OK\"");
    }

    #[test]
    fn formats_resp3_maps_and_sets() {
        let text = |text: &str| Reply::bulk(text);
        let set = Reply::Set(vec![text("a"), text("b")]);
        let map = Reply::Map(vec![text("one"), text("1"), text("set"), set]);
        let shown = |release| {
            let mut text = Vec::new();
            Formatter { release }.push(&map, "", &mut text);
            String::from_utf8(text).unwrap()
        };
        assert_eq!(
            shown(CliRelease::ANY),
            "1# \"one\" => \"1\"\n2# \"set\" => \n   1~ \"a\"\n   2~ \"b\"\n"
        );
        let mut raw = Vec::new();
        push_raw(&map, "\n", &mut raw);
        assert_eq!(raw, b"one 1\nset a\nb");
        let mut json = Vec::new();
        json::push(&map, json::StringEscaping::Unicode, &mut json);
        assert_eq!(json, br#"{"one":"1","set":["a","b"]}"#);
    }
}
