//! Styled lines of text for `sim watch`, with their display width.

use anstyle::{AnsiColor, Color, Style};
use textwrap::core::display_width;

/// The style for PFAIL.
pub(super) const PFAIL_STYLE: Style = fill(AnsiColor::Black, AnsiColor::Yellow);
/// The style for FAIL.
pub(super) const FAIL_STYLE: Style = fill(AnsiColor::BrightWhite, AnsiColor::Red);
/// The style for a replica in an election.
pub(super) const ELECTION_STYLE: Style = fill(AnsiColor::BrightWhite, AnsiColor::Blue);
/// The style for slots or nodes that are unavailable to clients.
pub(super) const OUTAGE_STYLE: Style = Style::new().invert();
pub(super) const STRONG: Style = Style::new().bold();
pub(in crate::cli) const FAINT: Style = Style::new().dimmed();
pub(super) const PLAIN: Style = Style::new();

/// Sets both colours, so that the text is readable on light and dark terminals.
const fn fill(foreground: AnsiColor, background: AnsiColor) -> Style {
    Style::new().fg_color(Some(Color::Ansi(foreground))).bg_color(Some(Color::Ansi(background)))
}

/// A line of styled text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct StyledLine {
    text: String,
    width: usize,
}

impl StyledLine {
    pub(super) fn of(text: &str, style: Style) -> StyledLine {
        StyledLine::default().with(text, style)
    }

    /// Appends text and returns the line.
    pub(super) fn with(mut self, text: &str, style: Style) -> StyledLine {
        self.push(text, style);
        self
    }

    pub(super) fn push(&mut self, text: &str, style: Style) {
        if text.is_empty() {
            return;
        }
        if style.is_plain() {
            self.text += text;
        } else {
            self.text += &format!("{style}{text}{style:#}");
        }
        self.width += display_width(text);
    }

    /// Pads the line with spaces up to `column`, unless it is already longer.
    pub(super) fn fill_to(&mut self, column: usize) {
        let blanks = column.saturating_sub(self.width);
        self.push(&" ".repeat(blanks), PLAIN);
    }

    pub(super) fn width(&self) -> usize {
        self.width
    }

    /// Returns the text, including ANSI escape codes.
    pub(super) fn text(&self) -> &str {
        &self.text
    }
}

/// Truncates text to `columns`, ending it with an ellipsis if anything was removed.
pub(super) fn truncate(text: &str, columns: usize) -> String {
    if display_width(text) <= columns {
        return text.to_owned();
    }
    let mut kept = String::new();
    for letter in text.chars() {
        let longer = format!("{kept}{letter}");
        if display_width(&longer) >= columns {
            break;
        }
        kept = longer;
    }
    if columns > 0 { kept + "…" } else { kept }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn width_ignores_escape_codes() {
        let mut line = StyledLine::of("a", FAIL_STYLE).with("클", PLAIN);
        line.fill_to(5);
        line.push("b", PLAIN);
        assert_eq!(line.width(), 6);
        assert!(line.text().ends_with("클  b"), "{line:?}");
    }

    #[test]
    fn long_text_is_truncated_with_an_ellipsis() {
        assert_eq!([truncate("7000", 4), truncate("10.0.0.1", 5)], ["7000", "10.0…"]);
        assert_eq!([truncate("클러스터", 5), truncate("7000", 0)], ["클러…", ""]);
    }
}
