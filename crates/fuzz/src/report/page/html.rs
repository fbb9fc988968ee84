//! Builds the elements of the HTML report. All text is escaped.

use std::fmt::Write as _;

use sim_runner::report::XmlEscaped;

/// The body of a page. Writing to it cannot fail.
#[derive(Default)]
pub(super) struct Html(pub(super) String);

impl Html {
    /// Adds markup that has no text of the user's.
    pub(super) fn markup(&mut self, markup: &str) {
        self.0 += markup;
    }

    /// Adds an element whose content is a sentence of a report.
    pub(super) fn text(&mut self, tag: &str, text: &str) {
        let _ = writeln!(self.0, "<{tag}>{}</{tag}>", inline(text));
    }

    pub(super) fn preformatted(&mut self, text: &str) {
        let _ = writeln!(self.0, "<pre tabindex=\"0\">{}</pre>", XmlEscaped(text.trim_end()));
    }

    pub(super) fn command(&mut self, lines: &[String]) {
        let _ =
            writeln!(self.0, "<pre class=\"command\">{}</pre>", XmlEscaped(lines.concat().trim()));
    }

    /// Adds a table whose first row is its header.
    pub(super) fn table(&mut self, rows: &[impl AsRef<[String]>]) {
        self.markup("<div class=\"table\" tabindex=\"0\"><table>\n");
        for (index, row) in rows.iter().enumerate() {
            self.markup("<tr>");
            for cell in row.as_ref() {
                self.text(if index == 0 { "th" } else { "td" }, cell);
            }
            self.markup("</tr>\n");
        }
        self.markup("</table></div>\n");
    }

    pub(super) fn figure(&mut self, svg: &str, caption: &str) {
        let _ = write!(
            self.0,
            "<figure><div role=\"img\" aria-label=\"{}\">{svg}</div>",
            XmlEscaped(caption)
        );
        self.text("figcaption", caption);
        self.markup("</figure>\n");
    }
}

/// Escapes a sentence, and marks up its code in backticks and its links.
pub(super) fn inline(text: &str) -> String {
    let mut html = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('`')
        && let Some((code, after)) = after.split_once('`')
    {
        let _ = write!(html, "{}<code>{}</code>", with_links(before), XmlEscaped(code));
        rest = after;
    }
    html + &with_links(rest)
}

fn with_links(text: &str) -> String {
    let mut html = String::new();
    let mut rest = text;
    while let Some(start) = rest.find("https://") {
        let word = rest[start..].split_whitespace().next().unwrap_or_default();
        let url = word.trim_end_matches([')', '.', ',', ';']);
        let _ =
            write!(html, "{}<a href=\"{1}\">{1}</a>", XmlEscaped(&rest[..start]), XmlEscaped(url));
        rest = &rest[start + url.len()..];
    }
    html + &XmlEscaped(rest).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_and_links_are_marked_up_and_all_else_stays_text() {
        assert_eq!(
            inline("`a<b` (https://a.org/1). <i> `"),
            "<code>a&lt;b</code> (<a href=\"https://a.org/1\">https://a.org/1</a>). &lt;i&gt; `"
        );
        assert!(!inline("https://a.org/\"onclick=\"x").contains("\"onclick"));
    }
}
