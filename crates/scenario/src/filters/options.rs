//! Option parsing in the style of GNU `getopt_long`: combined short options, attached or separate
//! values, options after operands, and abbreviated long names.

use super::FilterParseError;
use crate::units::is_digits;

/// An option that a program accepts.
#[derive(Debug, Clone, Copy)]
pub(super) struct KnownOption {
    /// The short option, or a space if there is none.
    pub(super) letter: char,
    /// The long name, which also identifies the option.
    pub(super) name: &'static str,
    pub(super) value_kind: OptionValue,
}

/// Whether an option takes a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OptionValue {
    None,
    Value,
    /// An optional value that must be attached, as in `--color=never`.
    AttachedValue,
}

/// The name of the pseudo-option for a bare number, as in `head -5`.
pub(super) const NUMBER: &str = "a number";

/// A parsed option or operand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ParsedArg<'w> {
    /// An option's long name and its value, which is empty for a flag.
    Option(&'static str, &'w str),
    Operand(&'w str),
}

pub(super) const fn flag(letter: char, name: &'static str) -> KnownOption {
    KnownOption { letter, name, value_kind: OptionValue::None }
}

pub(super) const fn value(letter: char, name: &'static str) -> KnownOption {
    KnownOption { letter, name, value_kind: OptionValue::Value }
}

/// Parses the arguments after the program name. Each parsed argument is returned with its index in
/// `words`, where index 0 is the program name.
///
/// # Errors
/// Fails if an option is unknown or lacks its value.
pub(super) fn read<'w>(
    words: &'w [String],
    known: &[KnownOption],
) -> Result<Vec<(usize, ParsedArg<'w>)>, FilterParseError> {
    let accepts_number = known.iter().any(|option| option.name == NUMBER);
    let mut parser = ArgParser { words, known, next: 1, parsed: Vec::new() };
    let mut only_operands = false;

    while let Some(word) = words.get(parser.next) {
        let index = parser.next;
        parser.next += 1;

        if only_operands || word == "-" || !word.starts_with('-') {
            parser.parsed.push((index, ParsedArg::Operand(word)));
        } else if word == "--" {
            only_operands = true;
        } else if let Some(option) = word.strip_prefix("--") {
            parser.parse_long(index, option)?;
        } else if accepts_number && is_digits(&word[1..]) {
            // A bare count, as in `head -5`.
            parser.parsed.push((index, ParsedArg::Option(NUMBER, &word[1..])));
        } else {
            parser.parse_short(index, &word[1..])?;
        }
    }
    Ok(parser.parsed)
}

struct ArgParser<'w, 'k> {
    words: &'w [String],
    known: &'k [KnownOption],
    /// The index of the first word that has not been consumed.
    next: usize,
    parsed: Vec<(usize, ParsedArg<'w>)>,
}

impl<'w> ArgParser<'w, '_> {
    /// Parses the `name` or `name=value` after `--`.
    fn parse_long(&mut self, index: usize, text: &'w str) -> Result<(), FilterParseError> {
        let (name, attached) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (text, None),
        };
        let word = &self.words[index];
        let option = long_option(self.known, name).ok_or_else(|| unknown(index, word))?;

        let value = match (option.value_kind, attached) {
            (OptionValue::None, Some(_)) => return Err(unknown(index, word)),
            (OptionValue::Value, None) => self.take_value(index)?,
            (_, attached) => attached.unwrap_or_default(),
        };
        self.parsed.push((index, ParsedArg::Option(option.name, value)));
        Ok(())
    }

    /// Parses the letters after `-`, as in `-in` or `-iA3`.
    fn parse_short(&mut self, index: usize, letters: &'w str) -> Result<(), FilterParseError> {
        for (offset, letter) in letters.char_indices() {
            // A space marks an option that has no short form.
            let option = self.known.iter().find(|option| option.letter == letter && letter != ' ');
            let option = option.ok_or_else(|| unknown(index, &format!("-{letter}")))?;
            if option.value_kind == OptionValue::None {
                self.parsed.push((index, ParsedArg::Option(option.name, "")));
                continue;
            }

            // The value is the rest of this word, or else the next word.
            let attached = &letters[offset + letter.len_utf8()..];
            let value = if attached.is_empty() { self.take_value(index)? } else { attached };
            self.parsed.push((index, ParsedArg::Option(option.name, value)));
            break;
        }
        Ok(())
    }

    /// Consumes the next word as the value of the option at `index`.
    fn take_value(&mut self, index: usize) -> Result<&'w str, FilterParseError> {
        let Some(value) = self.words.get(self.next) else {
            let problem = format!("`{}` needs a value", self.words[index]);
            return Err(FilterParseError::new(
                index,
                problem,
                "expected a value after this option",
            ));
        };
        self.next += 1;
        Ok(value)
    }
}

/// Finds an option by its exact name or by an unambiguous prefix.
fn long_option(known: &[KnownOption], name: &str) -> Option<KnownOption> {
    if let Some(exact) = known.iter().find(|option| option.name == name) {
        return Some(*exact);
    }
    let mut candidates = known.iter().filter(|option| option.name.starts_with(name));
    match (candidates.next(), candidates.next()) {
        (Some(only), None) => Some(*only),
        _ => None,
    }
}

fn unknown(at: usize, option: &str) -> FilterParseError {
    let label = if option == "-P" { "use `-E` instead" } else { "not simulated" };
    FilterParseError::new(at, format!("unsupported option `{option}`"), label)
}

/// Parses an option value that must be one byte. `name` describes the value in the error.
pub(super) fn single_byte(index: usize, text: &str, name: &str) -> Result<u8, FilterParseError> {
    if let [byte] = text.as_bytes() {
        return Ok(*byte);
    }
    Err(FilterParseError::new(index, format!("invalid {name}"), "expected a single character"))
}

/// Parses the numeric value of an option.
pub(super) fn number(at: usize, text: &str) -> Result<usize, FilterParseError> {
    text.parse().map_err(|_| {
        FilterParseError::new(
            at,
            format!("invalid number `{text}`"),
            "expected a non-negative integer",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [KnownOption; 5] = [
        flag('i', "ignore-case"),
        flag('v', "invert-match"),
        value('A', "after-context"),
        KnownOption { letter: ' ', name: "color", value_kind: OptionValue::AttachedValue },
        flag(' ', NUMBER),
    ];

    fn read_line(line: &str) -> Result<Vec<(usize, String)>, usize> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let found = read(&words, &KNOWN).map_err(|refused| refused.word)?;
        let shown = |(at, given)| match given {
            ParsedArg::Option(name, value) => (at, format!("{name}={value}")),
            ParsedArg::Operand(word) => (at, word.to_owned()),
        };
        Ok(found.into_iter().map(shown).collect())
    }

    #[test]
    fn options_are_parsed_like_getopt() {
        let read = |line| {
            let found = read_line(line).unwrap().into_iter();
            found.map(|(at, given)| format!("{at}:{given}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(read("grep -iv x"), "1:ignore-case= 1:invert-match= 2:x");
        assert_eq!(read("grep -iA3 x"), "1:ignore-case= 1:after-context=3 2:x");
        assert_eq!(read("grep x -A 3"), "1:x 2:after-context=3");
        assert_eq!(
            read("grep --after=3 --ig --color"),
            "1:after-context=3 2:ignore-case= 3:color="
        );
        assert_eq!(read("grep -- -i -"), "2:-i 3:-");
        assert_eq!(read("head -15"), "1:a number=15");
    }

    #[test]
    fn invalid_option_is_reported_at_its_word() {
        assert_eq!(read_line("grep x -iZ"), Err(2));
        assert_eq!(read_line("grep --ignore=x"), Err(1));
        assert_eq!(read_line("grep --nothing"), Err(1));
        assert_eq!(read_line("grep -i -A"), Err(2));
    }
}
