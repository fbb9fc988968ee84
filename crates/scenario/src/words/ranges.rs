//! Shell-style brace expansion of number ranges, such as `{0..99}` and `{0..16383..5}`.

use crate::diagnostic::Diagnostic;
use crate::source::ByteSpan;
use crate::units::is_digits;
use crate::words::{Line, Word};
use sim_core::SLOTS;

const EXAMPLES: &str =
    "write a range such as `{0..99}` or `{0..16383..5}`, or quote it to use it literally";

/// The most numbers that the ranges of a script may stand for, because each takes memory. It allows
/// 250 steps that name every slot.
const MAX_NUMBERS: u64 = 4_096_000;

/// Expands ranges such as `{1..4}` and `{0..9..3}` into one word per number. Quoted and doubled
/// braces are not expanded.
///
/// # Errors
/// Fails if a range is empty, out of bounds, or only part of a word, or if there are too many numbers.
pub(crate) fn expand(words: &[Word]) -> Result<Vec<Word>, Diagnostic> {
    // The bounds may be variables, whose values were unknown when the script was read.
    if let (Some(first), Some(last)) = (words.first(), words.last()) {
        RangeBudget::default().spend(count_numbers(words), first.span.start..last.span.end)?;
    }

    let mut expanded = Vec::new();
    for word in words {
        let Some(range) = parse_range(word)? else {
            expanded.push(word.clone());
            continue;
        };
        for number in range.numbers() {
            expanded.push(Word { text: number.to_string(), ..word.clone() });
        }
    }
    Ok(expanded)
}

/// Returns how many numbers the valid ranges of a line stand for, without expanding them.
pub(crate) fn numbers_in(text: &str) -> u64 {
    if !text.contains("..") {
        return 0;
    }
    Line::detached(text).words().map_or(0, |words| count_numbers(&words))
}

fn count_numbers(words: &[Word]) -> u64 {
    let ranges = words.iter().filter_map(|word| parse_range(word).ok().flatten());
    ranges.map(|range| range.numbers().len() as u64).sum()
}

/// The numbers that the ranges of a script have stood for so far.
#[derive(Debug, Default)]
pub(crate) struct RangeBudget {
    spent: u64,
}

impl RangeBudget {
    /// Accounts for the `numbers` of the step or loop at `span`.
    pub(crate) fn spend(&mut self, numbers: u64, span: ByteSpan) -> Result<(), Diagnostic> {
        let total = self.spent.saturating_add(numbers);
        if total > MAX_NUMBERS {
            let message = format!("the ranges of the script have more than {MAX_NUMBERS} numbers");
            return Err(Diagnostic::new(message, span, format!("this adds {numbers}")));
        }
        self.spent = total;
        Ok(())
    }
}

/// An inclusive range of numbers.
struct NumberRange {
    low: u16,
    high: u16,
    step: u16,
}

impl NumberRange {
    fn numbers(&self) -> impl ExactSizeIterator<Item = u16> {
        (self.low..=self.high).step_by(self.step.into())
    }

    /// Parses `LOW..HIGH` or `LOW..HIGH..STEP`. The error is a label for a diagnostic.
    fn parse(text: &str) -> Result<NumberRange, String> {
        let numbers: Result<Vec<u16>, _> = text.split("..").map(str::parse::<u16>).collect();
        match numbers.unwrap_or_default()[..] {
            [_, _, 0] => Err("the step must not be 0".to_owned()),
            [low, high, ..] if low > high => {
                Err(format!("the start is greater than the end ({high})"))
            }
            [low, high] if high < SLOTS => Ok(NumberRange { low, high, step: 1 }),
            [low, high, step] if high < SLOTS => Ok(NumberRange { low, high, step }),
            _ => Err(format!("the maximum is {}", SLOTS - 1)),
        }
    }
}

/// Parses a word such as `{1..4}`. Returns `None` if the word contains no range to expand.
fn parse_range(word: &Word) -> Result<Option<NumberRange>, Diagnostic> {
    if word.quoted {
        return Ok(None);
    }
    let Some(inner) = find_range(word) else { return Ok(None) };

    let message = format!("invalid range `{{{inner}}}`");
    let is_whole_word = inner.len() + "{}".len() == word.text.len();
    if !is_whole_word {
        let error = Diagnostic::new(message, word.span.clone(), "a range must be a separate word");
        return Err(error.hint("write each argument out, or quote the word to keep its braces"));
    }

    match NumberRange::parse(inner) {
        Ok(range) => Ok(Some(range)),
        Err(label) => Err(Diagnostic::new(message, word.span.clone(), label).hint(EXAMPLES)),
    }
}

/// Finds the first brace range, such as `{1..4}`, and returns the text inside the braces.
fn find_range(word: &Word) -> Option<&str> {
    for (offset, _) in word.text.match_indices('{') {
        let is_literal = word.literal_braces.contains(&offset);
        if is_literal {
            continue;
        }

        let (inner, _) = word.text[offset + 1..].split_once('}')?;
        let parts: Vec<&str> = inner.split("..").collect();
        if matches!(parts.len(), 2 | 3) && parts.into_iter().all(is_digits) {
            return Some(inner);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;
    use crate::template;

    fn expanded(text: &str) -> Result<Vec<String>, String> {
        let source = Source::new("a.toml", format!("x = '{text}'"));
        let line = Line::expanded(template::expand(text, |_| None), 4..6 + text.len(), &source);
        let words = line.words().unwrap();
        let texts = |words: Vec<Word>| words.into_iter().map(|word| word.text).collect();
        expand(&words)
            .map(texts)
            .map_err(|error| format!("{}: {}", source.text(&error.span), error.label))
    }

    #[test]
    fn unquoted_ranges_expand() {
        let numbers = ["addslots", "3", "4", "5", "0", "5", "10"].map(str::to_owned);
        assert_eq!(expanded("addslots {3..5} {0..10..5}"), Ok(numbers.into()));
        let same = r#""{3..5}" {06S}k {a..b} {1..} {..} k{1.2}"#;
        assert_eq!(expanded(same).map(|words| words.join(" ")), Ok(same.replace('"', "")));
    }

    #[test]
    fn doubled_braces_do_not_expand() {
        let words = |text| expanded(text).map(|words| words.join(" "));
        assert_eq!(words("set {{0..3}} {{9..0}}x {1..2}"), Ok("set {0..3} {9..0}x 1 2".to_owned()));
        assert!(words("set {{0..3}}{1..2}").unwrap_err().contains("a separate word"));
    }

    #[test]
    fn invalid_ranges_are_errors() {
        for (text, message) in [
            ("{5..3}", "{5..3}: the start is greater than the end (3)"),
            ("{9..0..2}", "{9..0..2}: the start is greater than the end (0)"),
            ("{1..2..0}", "{1..2..0}: the step must not be 0"),
            ("get {0..99999}", "{0..99999}: the maximum is 16383"),
            ("{0..99999..5}", "{0..99999..5}: the maximum is 16383"),
            ("{0..16384}", "{0..16384}: the maximum is 16383"),
            ("get key{1..3}", "key{1..3}: a range must be a separate word"),
        ] {
            assert_eq!(expanded(text), Err(message.to_owned()));
        }
    }
}
