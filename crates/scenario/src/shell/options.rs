//! Option parsing in the style of GNU `getopt_long`: combined short options, attached or separate
//! values, options after operands, and abbreviated long names.

use super::RefusedCommand;

/// An option that a program accepts.
#[derive(Debug, Clone, Copy)]
pub(super) struct KnownOption {
    /// The short option, or a space if there is none.
    pub(super) letter: char,
    /// The long name, which also identifies the option.
    pub(super) name: &'static str,
    pub(super) takes: OptionValue,
}

/// Whether an option takes a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OptionValue {
    Nothing,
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
    KnownOption { letter, name, takes: OptionValue::Nothing }
}

pub(super) const fn value(letter: char, name: &'static str) -> KnownOption {
    KnownOption { letter, name, takes: OptionValue::Value }
}

/// Parses the arguments after the program name. Each parsed argument is returned with its index in
/// `words`, where index 0 is the program name.
///
/// # Errors
/// Fails if an option is unknown or lacks its value.
pub(super) fn read<'w>(
    words: &'w [String],
    known: &[KnownOption],
) -> Result<Vec<(usize, ParsedArg<'w>)>, RefusedCommand> {
    let mut found = Vec::new();
    let mut rest = words.iter().map(String::as_str).enumerate().skip(1);
    let mut only_operands = false;
    while let Some((at, word)) = rest.next() {
        let mut next_word = || match rest.next() {
            Some((_, value)) => Ok(value),
            None => Err(RefusedCommand::new(
                at,
                format!("`{word}` needs a value"),
                "expected a value after this option",
            )),
        };
        if only_operands || word == "-" || !word.starts_with('-') {
            found.push((at, ParsedArg::Operand(word)));
        } else if word == "--" {
            only_operands = true;
        } else if let Some(long) = word.strip_prefix("--") {
            let (name, attached) = match long.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (long, None),
            };
            let option = long_option(known, name).ok_or_else(|| unknown(at, word))?;
            let value = match (option.takes, attached) {
                (OptionValue::Nothing, Some(_)) => return Err(unknown(at, word)),
                (OptionValue::Value, None) => next_word()?,
                (_, attached) => attached.unwrap_or_default(),
            };
            found.push((at, ParsedArg::Option(option.name, value)));
        } else if word[1..].bytes().all(|byte| byte.is_ascii_digit())
            && known.iter().any(|option| option.name == NUMBER)
        {
            found.push((at, ParsedArg::Option(NUMBER, &word[1..])));
        } else {
            for (letter_at, letter) in word.char_indices().skip(1) {
                let option = known.iter().find(|option| option.letter == letter && letter != ' ');
                let option = option.ok_or_else(|| unknown(at, &format!("-{letter}")))?;
                if option.takes == OptionValue::Nothing {
                    found.push((at, ParsedArg::Option(option.name, "")));
                    continue;
                }
                let attached = &word[letter_at + letter.len_utf8()..];
                let value = if attached.is_empty() { next_word()? } else { attached };
                found.push((at, ParsedArg::Option(option.name, value)));
                break;
            }
        }
    }
    Ok(found)
}

/// Finds an option by its exact name or by an unambiguous prefix.
fn long_option(known: &[KnownOption], name: &str) -> Option<KnownOption> {
    let mut near = known.iter().filter(|option| option.name.starts_with(name));
    let exact = known.iter().find(|option| option.name == name);
    exact.or_else(|| near.next().filter(|_| near.next().is_none())).copied()
}

fn unknown(at: usize, option: &str) -> RefusedCommand {
    let label = if option == "-P" { "use `-E` instead" } else { "not simulated" };
    RefusedCommand::new(at, format!("unsupported option `{option}`"), label)
}

/// Parses the numeric value of an option.
pub(super) fn number(at: usize, text: &str) -> Result<usize, RefusedCommand> {
    text.parse().map_err(|_| {
        RefusedCommand::new(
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
        KnownOption { letter: ' ', name: "color", takes: OptionValue::AttachedValue },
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
