//! Escapes text for XML.

use std::fmt::{self, Write as _};

/// Text that is safe in an XML element or a double-quoted attribute.
#[derive(Debug, Clone, Copy)]
pub struct XmlEscaped<'t>(pub &'t str);

impl fmt::Display for XmlEscaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| match c {
            '&' => f.write_str("&amp;"),
            '<' => f.write_str("&lt;"),
            '>' => f.write_str("&gt;"),
            '"' => f.write_str("&quot;"),
            '\n' | '\t' => f.write_char(c),
            // XML 1.0 cannot represent these, not even as character references.
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => f.write_char(char::REPLACEMENT_CHARACTER),
            _ => f.write_char(c),
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn markup_and_control_characters_are_replaced() {
        let escaped = super::XmlEscaped("<a href=\"x\">&\u{1b}\n").to_string();
        assert_eq!(escaped, "&lt;a href=&quot;x&quot;&gt;&amp;\u{fffd}\n");
    }
}
