//! Styled lines of text for `sim watch`, with their display width.

use anstyle::{AnsiColor, Color, Style};
use textwrap::core::display_width;

/// The style for PFAIL.
pub(super) const SUSPICION: Style = fill(AnsiColor::Black, AnsiColor::Yellow);
/// The style for FAIL.
pub(super) const FAILURE: Style = fill(AnsiColor::BrightWhite, AnsiColor::Red);
/// The style for a replica in an election.
pub(super) const ELECTION: Style = fill(AnsiColor::BrightWhite, AnsiColor::Blue);
/// The style for slots or nodes that are unavailable to clients.
pub(super) const OUTAGE: Style = Style::new().invert();
pub(super) const STRONG: Style = Style::new().bold();
pub(super) const FAINT: Style = Style::new().dimmed();
pub(super) const PLAIN: Style = Style::new();

/// Sets both colours, so that the text is readable on light and dark terminals.
const fn fill(text: AnsiColor, ground: AnsiColor) -> Style {
    Style::new().fg_color(Some(Color::Ansi(text))).bg_color(Some(Color::Ansi(ground)))
}

/// A line of styled text.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PictureLine {
    text: String,
    width: usize,
}

impl PictureLine {
    pub(super) fn of(text: &str, style: Style) -> PictureLine {
        PictureLine::default().with(text, style)
    }

    /// Appends text and returns the line.
    pub(super) fn with(mut self, text: &str, style: Style) -> PictureLine {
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
pub(super) fn cut(text: &str, columns: usize) -> String {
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
    fn columns_are_counted_without_colours() {
        let mut line = PictureLine::of("a", FAILURE).with("클", PLAIN);
        line.fill_to(5);
        line.push("b", PLAIN);
        assert_eq!(line.width(), 6);
        assert!(line.text().ends_with("클  b"), "{line:?}");
    }

    #[test]
    fn a_text_that_is_too_long_ends_with_a_sign() {
        assert_eq!([cut("7000", 4), cut("10.0.0.1", 5)], ["7000", "10.0…"]);
        assert_eq!([cut("클러스터", 5), cut("7000", 0)], ["클러…", ""]);
    }
}
