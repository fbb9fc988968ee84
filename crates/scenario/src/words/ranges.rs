//! Shell-style brace expansion of number ranges, such as `{0..99}` and `{0..16383..5}`.

use crate::diagnostic::Diagnostic;
use crate::words::Word;
use sim_store::slot::SLOTS;

const EXAMPLES: &str =
    "write a range such as `{0..99}` or `{0..16383..5}`, or quote it to use it literally";

/// Expands ranges such as `{1..4}` and `{0..9..3}` into one word per number. Quoted and doubled
/// braces are not expanded.
///
/// # Errors
/// Fails if a range is empty, out of bounds, or only part of a word.
pub fn expand(words: &[Word]) -> Result<Vec<Word>, Diagnostic> {
    let mut expanded = Vec::new();
    for word in words {
        match range(word)? {
            Some((low, high, step)) => {
                let numbers = (low..=high).step_by(step);
                let number = |number: u16| Word { text: number.to_string(), ..word.clone() };
                expanded.extend(numbers.map(number));
            }
            None => expanded.push(word.clone()),
        }
    }
    Ok(expanded)
}

/// Parses `{LOW..HIGH}` or `{LOW..HIGH..STEP}`.
fn range(word: &Word) -> Result<Option<(u16, u16, usize)>, Diagnostic> {
    let Some(inner) = find_range(word).filter(|_| !word.quoted) else { return Ok(None) };
    let wrong = |label: String| {
        let message = format!("invalid range `{{{inner}}}`");
        Err(Diagnostic::new(message, word.span.clone(), label).hint(EXAMPLES))
    };
    if inner.len() + 2 < word.text.len() {
        let message = format!("invalid range `{{{inner}}}`");
        let error = Diagnostic::new(message, word.span.clone(), "a range must be a separate word");
        return Err(error.hint("write each argument out, or quote the word to keep its braces"));
    }
    let numbers: Vec<u16> =
        inner.split("..").filter_map(|number| number.parse::<u16>().ok()).collect();
    match numbers[..] {
        [low, high] if low <= high && high < SLOTS => Ok(Some((low, high, 1))),
        [low, high, step] if low <= high && high < SLOTS && step > 0 => {
            Ok(Some((low, high, usize::from(step))))
        }
        [_, _, 0] => wrong("the step must not be 0".to_owned()),
        [low, high, ..] if low > high => {
            wrong(format!("the start is greater than the end ({high})"))
        }
        _ => wrong(format!("the maximum is {}", SLOTS - 1)),
    }
}

/// Finds the first brace range, such as `{1..4}`, and returns the text inside the braces.
fn find_range(word: &Word) -> Option<&str> {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let opens = word.text.match_indices('{').filter(|(at, _)| !word.meant.contains(at));
    let insides = opens.filter_map(|(at, _)| Some(word.text[at + 1..].split_once('}')?.0));
    insides.into_iter().find(|inside| {
        let parts: Vec<&str> = inside.split("..").collect();
        matches!(parts.len(), 2 | 3) && parts.iter().all(|part| is_number(part))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;
    use crate::template;
    use crate::words::Line;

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
            ("{0..16384}", "{0..16384}: the maximum is 16383"),
            ("get key{1..3}", "key{1..3}: a range must be a separate word"),
        ] {
            assert_eq!(expanded(text), Err(message.to_owned()));
        }
    }
}
