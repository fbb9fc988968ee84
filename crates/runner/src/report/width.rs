//! Text that is meant to be read, in lines that fit the terminal.
//!
//! `cli` knows how wide the terminal is, and hands that on as a [`Width`]. What Redis prints is never wrapped.

use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

/// How many columns a line may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Width(usize);

impl Default for Width {
    /// 80 columns: also in a pipe or a file, where the same bytes are to come out on any machine.
    fn default() -> Width {
        Width(80)
    }
}

impl Width {
    /// Tables cannot be narrower.
    const MIN: usize = 40;
    /// Longer lines are hard to read.
    const MAX: usize = 100;

    /// The width of a terminal, as far as it can be used.
    #[must_use]
    pub fn of_terminal(columns: usize) -> Width {
        Width(columns.clamp(Width::MIN, Width::MAX))
    }

    /// How many columns there are.
    #[must_use]
    pub fn columns(self) -> usize {
        self.0
    }

    /// What is left of each line behind so many columns.
    #[must_use]
    pub fn behind(self, columns: usize) -> Width {
        Width(self.0.saturating_sub(columns))
    }

    /// The lines of a text, broken between words. A word that is too long has a line of its own.
    #[must_use]
    pub fn lines(self, text: &str) -> Vec<String> {
        self.broken(text, "", "")
    }

    /// A text in whole lines.
    #[must_use]
    pub fn paragraph(self, text: &str) -> String {
        self.hanging("", text)
    }

    /// A text in whole lines, the first of which begins with `before`. The others are indented as far.
    #[must_use]
    pub fn hanging(self, before: &str, text: &str) -> String {
        let indent = " ".repeat(textwrap::core::display_width(before));
        self.broken(text, before, &indent).iter().map(|line| format!("{line}\n")).collect()
    }

    /// Items in whole lines, with two blanks between them. No item is broken that fits in a line.
    #[must_use]
    pub fn items<'t>(self, items: impl IntoIterator<Item = &'t str>) -> String {
        const BLANK: &str = "\u{a0}";
        let items: Vec<String> = items.into_iter().map(|item| item.replace(' ', BLANK)).collect();
        self.paragraph(&items.join("  ")).replace(BLANK, " ")
    }

    fn broken(self, text: &str, first: &str, others: &str) -> Vec<String> {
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
        assert_eq!(Width(7).lines("one two three"), ["one two", "three"]);
        assert_eq!(Width(4).lines("a-long-word b"), ["a-long-word", "b"]);
        assert_eq!(Width(9).lines("클러스터 노드"), ["클러스터", "노드"]);
    }

    #[test]
    fn a_text_hangs_behind_what_is_before_it() {
        assert_eq!(Width(9).hanging("- ", "one two three"), "- one two\n  three\n");
        assert_eq!(Width(9).paragraph("one two three"), "one two\nthree\n");
    }

    #[test]
    fn items_are_whole() {
        assert_eq!(Width(14).items(["M master", "F failed", "x"]), "M master\nF failed  x\n");
    }

    #[test]
    fn a_terminal_is_used_as_far_as_its_lines_can_be_read() {
        let columns = [20, 72, 300].map(|columns| Width::of_terminal(columns).columns());
        assert_eq!(columns, [40, 72, 100]);
    }
}
