//! Placeholders that are resolved when a step executes: `{7000.id}`, `{victim}`, `{victim.id}`,
//! `{epoch}` and `{round}`.
//!
//! Other braces in a command are left unchanged, because keys can have hash tags and `{n}` is the
//! repeat counter. Doubled braces, as in `{{tag}}`, are always literal.

use crate::node_directory::NodeDirectory;
use sim_core::NodeId;
use sim_engine::NodeNo;

/// The value of a name defined by `let`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BoundValue {
    Node(NodeNo),
    Number(u64),
    /// A saved node ID, which stays the same even if the node loses its nodes.conf.
    Id(NodeId),
}

/// The value that a placeholder refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlaceholderValue {
    /// The name of a node, as used in steps.
    Name(NodeNo),
    Id(NodeNo),
    Port(NodeNo),
    /// A number bound by `let`.
    Number(u64),
    /// The iteration of the enclosing `repeat` block.
    Round,
    /// A node ID bound by `let`.
    SavedId(NodeId),
}

/// Resolves the text inside a pair of braces, or returns `None` if it is not a placeholder. `named`
/// looks up the names defined by `let`.
pub fn resolve(
    text: &str,
    directory: &NodeDirectory,
    named: impl Fn(&str) -> Option<BoundValue>,
) -> Option<PlaceholderValue> {
    if text == "round" {
        return Some(PlaceholderValue::Round);
    }
    let Some((name, attribute)) = text.rsplit_once('.') else {
        return Some(match named(text)? {
            BoundValue::Node(node) => PlaceholderValue::Name(node),
            BoundValue::Number(number) => PlaceholderValue::Number(number),
            BoundValue::Id(id) => PlaceholderValue::SavedId(id),
        });
    };

    // Only nodes have attributes, as in `{victim.id}` and `{7000.port}`.
    let node = match named(name) {
        Some(BoundValue::Node(node)) => node,
        Some(BoundValue::Number(_) | BoundValue::Id(_)) => return None,
        None => directory.find(name).ok()?,
    };
    match attribute {
        "id" => Some(PlaceholderValue::Id(node)),
        "port" => Some(PlaceholderValue::Port(node)),
        _ => None,
    }
}

/// A token of a template string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TemplatePiece<'t> {
    /// Literal text.
    Plain(&'t str),
    /// A potential placeholder: the offset of the `{`, and the text inside the braces.
    Braced(usize, &'t str),
    /// The text inside doubled braces, which expand to literal single braces.
    Escaped(&'t str),
}

/// Splits `text` into literal text and pairs of braces.
pub fn pieces(text: &str) -> Vec<TemplatePiece<'_>> {
    let mut pieces = Vec::new();
    let mut offset = 0;
    while let Some(distance) = text[offset..].find('{') {
        let open = offset + distance;
        pieces.push(TemplatePiece::Plain(&text[offset..open]));

        let rest = &text[open..];
        if let Some(inner) = split_delimited(rest, "{{{", "}}}") {
            // A placeholder inside literal braces, such as a hash tag.
            pieces.push(TemplatePiece::Plain("{"));
            pieces.push(TemplatePiece::Braced(open + "{{".len(), inner));
            pieces.push(TemplatePiece::Plain("}"));
            offset = open + inner.len() + "{{{}}}".len();
        } else if let Some(inner) = split_delimited(rest, "{{", "}}") {
            pieces.push(TemplatePiece::Escaped(inner));
            offset = open + inner.len() + "{{}}".len();
        } else if let Some(inner) = split_delimited(rest, "{", "}") {
            pieces.push(TemplatePiece::Braced(open, inner));
            offset = open + inner.len() + "{}".len();
        } else {
            // An unmatched brace is literal.
            pieces.push(TemplatePiece::Plain("{"));
            offset = open + 1;
        }
    }

    pieces.push(TemplatePiece::Plain(&text[offset..]));
    pieces
}

/// If `text` starts with `opening`, returns the text between `opening` and `closing`. Returns
/// `None` if that text contains a brace.
fn split_delimited<'t>(text: &'t str, opening: &str, closing: &str) -> Option<&'t str> {
    let inner = text.strip_prefix(opening)?;
    let end = inner.find(['{', '}'])?;
    inner[end..].starts_with(closing).then_some(&inner[..end])
}

/// A string whose placeholders have been expanded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpandedText {
    pub text: String,
    /// The offsets of opening braces that were escaped by doubling.
    pub(crate) literal_braces: Vec<usize>,
}

/// Expands placeholders and unescapes doubled braces. A placeholder is left unchanged if `value`
/// returns `None`.
pub fn expand(text: &str, mut value: impl FnMut(&str) -> Option<String>) -> ExpandedText {
    let mut expanded = String::with_capacity(text.len());
    let mut resolved = Vec::new();
    for piece in pieces(text) {
        match piece {
            TemplatePiece::Plain(text) => expanded.push_str(text),
            TemplatePiece::Escaped(inner) => {
                resolved.push(expanded.len());
                expanded.extend(["{", inner, "}"]);
            }
            TemplatePiece::Braced(_, inner) => match value(inner) {
                Some(value) => expanded.push_str(&value),
                None => expanded.extend(["{", inner, "}"]),
            },
        }
    }
    ExpandedText { text: expanded, literal_braces: resolved }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_placeholders_are_kept() {
        let value = |text: &str| (text == "a").then(|| "1".to_owned());
        let expand = |text| super::expand(text, value).text;
        assert_eq!(expand("{a} {b} {a"), "1 {b} {a");
        assert_eq!(expand("set {06S}x {a}{a}"), "set {06S}x 11");
    }

    #[test]
    fn doubled_braces_are_literal() {
        let value = |text: &str| (text == "a").then(|| "1".to_owned());
        let expand = |text| super::expand(text, value);
        let expanded = expand("{{a}} {{b}} {{a} {a}}");
        assert_eq!(expanded.text, "{a} {b} {1 1}");
        assert_eq!(expanded.literal_braces, [0, 4]);
        assert_eq!(
            expand("{{{a}}}"),
            ExpandedText { text: "{1}".into(), literal_braces: vec![] },
            "a hash tag"
        );
        let json = r#"{"x":{"y":{}}} {{}}"#;
        assert_eq!(expand(json).text, r#"{"x":{"y":{}}} {}"#);
        let is_pair = |piece: &TemplatePiece<'_>| matches!(piece, TemplatePiece::Braced(..));
        let pairs: Vec<TemplatePiece<'_>> =
            pieces("{{a}} {b} {{c} {").into_iter().filter(is_pair).collect();
        assert_eq!(pairs, [TemplatePiece::Braced(6, "b"), TemplatePiece::Braced(11, "c")]);
    }

    #[test]
    fn placeholders_resolve_to_nodes_and_numbers() {
        let mut directory = NodeDirectory::default();
        let node = directory.add("127.0.0.1:7000".parse().unwrap()).unwrap();
        let named = |name: &str| match name {
            "victim" => Some(BoundValue::Node(node)),
            "epoch" => Some(BoundValue::Number(7)),
            _ => None,
        };
        let meaning = |text: &str| resolve(text, &directory, named);
        assert_eq!(meaning("victim"), Some(PlaceholderValue::Name(node)));
        assert_eq!(meaning("victim.id"), Some(PlaceholderValue::Id(node)));
        assert_eq!(meaning("7000.port"), Some(PlaceholderValue::Port(node)));
        assert_eq!(meaning("epoch"), Some(PlaceholderValue::Number(7)));
        assert_eq!(meaning("round"), Some(PlaceholderValue::Round));
        for text in ["7000", "7001.id", "victim.size", "epoch.id", "06S", "n", ""] {
            assert_eq!(meaning(text), None, "{text}");
        }
    }
}
