//! Word wrapping for human-readable output.
//!
//! The CLI determines the terminal's width and passes it in as a [`Width`]. Output that imitates
//! Redis is never wrapped.

use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

/// The maximum line width, in columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Width(usize);

impl Default for Width {
    /// Returns 80 columns. Pipes and files also use this width, so that the output is the same on
    /// every machine.
    fn default() -> Width {
        Width(80)
    }
}

impl Width {
    /// The narrowest width at which tables still fit.
    const MIN: usize = 40;
    /// The upper limit on the width, even in a wider terminal. Long lines are hard to read.
    const MAX: usize = 100;

    /// Clamps a terminal's width to the supported range.
    #[must_use]
    pub fn of_terminal(columns: usize) -> Width {
        Width(columns.clamp(Width::MIN, Width::MAX))
    }

    #[must_use]
    pub fn columns(self) -> usize {
        self.0
    }

    /// Returns the width that remains after an indent of `columns`.
    #[must_use]
    pub fn minus(self, columns: usize) -> Width {
        Width(self.0.saturating_sub(columns))
    }

    /// Wraps text at spaces. A word that is wider than a line is not split.
    #[must_use]
    pub fn wrap_lines(self, text: &str) -> Vec<String> {
        self.wrap(text, "", "")
    }

    /// Wraps text and terminates each line with a newline.
    #[must_use]
    pub fn wrap_paragraph(self, text: &str) -> String {
        self.wrap_hanging("", text)
    }

    /// Wraps text with a hanging indent. The first line starts with `before`, and the remaining
    /// lines are indented to match.
    #[must_use]
    pub fn wrap_hanging(self, before: &str, text: &str) -> String {
        let indent = " ".repeat(textwrap::core::display_width(before));
        self.wrap(text, before, &indent).iter().map(|line| format!("{line}\n")).collect()
    }

    /// Joins items with two spaces and wraps the result without splitting any item.
    #[must_use]
    pub fn wrap_items<'t>(self, items: impl IntoIterator<Item = &'t str>) -> String {
        const NO_BREAK_SPACE: &str = "\u{a0}";
        let items: Vec<String> =
            items.into_iter().map(|item| item.replace(' ', NO_BREAK_SPACE)).collect();
        self.wrap_paragraph(&items.join("  ")).replace(NO_BREAK_SPACE, " ")
    }

    fn wrap(self, text: &str, first: &str, others: &str) -> Vec<String> {
        let options = Options::new(self.0)
            .break_words(false)
            .word_separator(WordSeparator::AsciiSpace)
            .word_splitter(WordSplitter::NoHyphenation)
            .wrap_algorithm(WrapAlgorithm::FirstFit)
            .initial_indent(first)
            .subsequent_indent(others);
        textwrap::wrap(text, options).into_iter().map(|line| line.into_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_breaks_between_words() {
        assert_eq!(Width(7).wrap_lines("one two three"), ["one two", "three"]);
        assert_eq!(Width(4).wrap_lines("a-long-word b"), ["a-long-word", "b"]);
        assert_eq!(Width(9).wrap_lines("클러스터 노드"), ["클러스터", "노드"]);
    }

    #[test]
    fn hanging_indent_matches_the_prefix() {
        assert_eq!(Width(9).wrap_hanging("- ", "one two three"), "- one two\n  three\n");
        assert_eq!(Width(9).wrap_paragraph("one two three"), "one two\nthree\n");
    }

    #[test]
    fn items_are_not_split() {
        assert_eq!(Width(14).wrap_items(["M master", "F failed", "x"]), "M master\nF failed  x\n");
    }

    #[test]
    fn terminal_width_is_clamped() {
        let columns = [20, 72, 300].map(|columns| Width::of_terminal(columns).columns());
        assert_eq!(columns, [40, 72, 100]);
    }
}
