//! What a shell makes of a command line: a pipe to `grep` and its like is simulated, everything else that
//! only a shell can do is refused.
//!
//! A character such as `|` or `;` amid a word is a part of the word here, because keys have such characters.
//! One that stands at the beginning or end of a word, or before a program, is the shell's, as is every `$NAME`
//! that no quotes protect.

use crate::diagnostic::Diagnostic;
use crate::shell::{Filter, PROGRAMS, RefusedCommand};
use crate::source::Bytes;
use crate::suggest;
use crate::words::{Line, Word};

/// A command line, and the programs that its output goes through.
#[derive(Debug)]
pub(super) struct Pipeline {
    pub(super) command: Line,
    pub(super) filters: Vec<Filter>,
}

/// Programs that people write behind a command, simulated or not.
const OTHERS: [&str; 18] = [
    "redis-cli",
    "redis-server",
    "sed",
    "xargs",
    "tee",
    "less",
    "more",
    "jq",
    "perl",
    "python",
    "python3",
    "while",
    "read",
    "echo",
    "sleep",
    "column",
    "nl",
    "rev",
];

/// What only a shell can do, and what to write in its place.
const REFUSED: [(&str, &str, &str); 10] = [
    ("&&", "a shell would run the next command if this one succeeds", SEPARATE),
    ("||", "a shell would run the next command if this one fails", SEPARATE),
    (";", "a shell would run another command behind it", SEPARATE),
    ("&", "a shell would run it in the background", "write `in background: redis-cli …`"),
    (">", "a shell would write its output to a file", PRINTED),
    (
        "<",
        "a shell would read a file here",
        "what is typed stands in steps of their own, behind `> `",
    ),
    ("$(", "a shell would put another command's output here", NAMES),
    ("`", "a shell would put another command's output here", NAMES),
    ("$", "a shell would put the value of a variable here", NAMES),
    ("|", "a program is missing behind the pipe", "for example `| grep master`"),
];
const SEPARATE: &str = "write each command as a step of its own";
const PRINTED: &str = "leave it out: output is printed, and `expect output contains …` looks at it";
const NAMES: &str = "write the value itself, or a name that `let` gave, such as `{victim.port}`; \
    in single quotes it is text";

/// Words that a line of a shell can begin with, and what to write here.
const VERBS: [(&str, &str); 21] = [
    ("sudo", "leave it out: everything may be done here"),
    ("watch", "`wait until …` looks again and again; `{ repeat = 3, steps = […] }` repeats steps"),
    ("for", LOOP),
    ("while", LOOP),
    ("until", LOOP),
    ("if", "`expect …` ends the run unless something is so"),
    ("xargs", "write each command as a step of its own"),
    ("echo", "`# TEXT` prints a remark; what is typed into redis-cli stands behind `> `"),
    ("printf", "`# TEXT` prints a remark; what is typed into redis-cli stands behind `> `"),
    ("time", "leave it out: how long a step takes is printed behind it"),
    ("timeout", "leave it out: `within 30s` limits what is waited for"),
    ("nohup", "`in background: redis-cli …` goes on by itself"),
    ("grep", FILES),
    ("tail", FILES),
    ("head", FILES),
    ("less", FILES),
    ("more", FILES),
    ("ssh", "leave it out: redis-cli reaches every node"),
    ("docker", "write what is run in the container: `redis-cli …`"),
    ("kubectl", "write what is run in the container: `redis-cli …`"),
    ("export", VALUE),
];
/// What to write in the place of a variable that is set for one command.
const VARIABLES: [(&str, &str); 2] = [
    ("REDISCLI_AUTH", "say `-a PASSWORD` instead"),
    ("REDISCLI_CLUSTER_YES", "leave it out, and give redis-cli the option `--cluster-yes`"),
];
const VALUE: &str = "write the value itself where it is used";
const LOOP: &str =
    "`{ repeat = 3, steps = […] }` repeats steps; `{0..99}` stands for numbers in a command";
const FILES: &str =
    "`cat 7000/redis.log | grep fail` looks into a file of a node, `log 7000` prints its log";

/// What to write in the place of a word that only a shell knows.
pub(super) fn instead_of(verb: &str) -> Option<&'static str> {
    let known = VERBS.iter().find(|(known, _)| *known == verb).map(|(_, hint)| *hint);
    known.or_else(|| {
        let (name, _) = verb.split_once('=')?;
        let variable = VARIABLES.iter().find(|(known, _)| *known == name).map(|(_, hint)| *hint);
        let is_variable = name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        variable.or_else(|| is_variable.then_some(VALUE))
    })
}

/// Cuts a line that is typed at a terminal into its command and the programs behind it.
///
/// # Errors
/// If it has something that only a shell could do.
pub(super) fn read(line: &Line) -> Result<Pipeline, Diagnostic> {
    let (mut ends, mut end) = (Vec::new(), line.text.len());
    for (at, sign) in signs(&line.text) {
        match sign {
            "|" if !line.text[at + 1..].trim().is_empty() => ends.push(at),
            // The rest is a comment.
            "#" => {
                end = at;
                break;
            }
            sign => return Err(refused(line, at, sign)),
        }
    }
    let Some(&first) = ends.first() else {
        return Ok(Pipeline { command: line.part(0..end), filters: Vec::new() });
    };
    let nexts = ends.iter().skip(1).copied().chain([end]);
    let parts = ends.iter().zip(nexts).map(|(&begin, end)| line.part(begin + 1..end));
    let filters: Result<Vec<Filter>, Diagnostic> = parts.map(|part| filter(&part)).collect();
    Ok(Pipeline { command: line.part(0..first), filters: filters? })
}

fn filter(part: &Line) -> Result<Filter, Diagnostic> {
    let words = part.shell_words()?;
    let texts = words.iter().map(|word| word.text.clone()).collect();
    Filter::parse(texts).map_err(|refused| not_simulated(part, &words, refused))
}

fn not_simulated(part: &Line, words: &[Word], refused: RefusedCommand) -> Diagnostic {
    let RefusedCommand { word, problem, label } = refused;
    let span = words.get(word).map_or_else(|| part.whole(), |word| word.span.clone());
    let program = words.first().map_or("", |word| word.text.as_str());
    let hint = match program {
        _ if word > 0 || PROGRAMS.contains(&program) => None,
        "less" | "more" | "tee" => Some("leave it out: everything is printed".to_owned()),
        "redis-cli" | "xargs" | "while" => Some(SEPARATE.to_owned()),
        other => suggest::hint(other, PROGRAMS),
    };
    Diagnostic::new(problem, span, label).maybe_hint(hint)
}

fn refused(line: &Line, at: usize, sign: &str) -> Diagnostic {
    let known = REFUSED.iter().find(|(known, ..)| *known == sign);
    let (_, label, hint) = known.copied().unwrap_or((sign, "only a shell knows it", SEPARATE));
    let span = line.place(place(&line.text, at, sign));
    let name = if sign == "`" { "a backquote".to_owned() } else { format!("`{sign}`") };
    let message = match sign {
        "|" => "this pipe leads nowhere".to_owned(),
        _ => format!("{name} is not simulated: there is no shell"),
    };
    Diagnostic::new(message, span, label).hint(hint)
}

/// What to underline: the sign, or the whole name of a variable.
fn place(text: &str, at: usize, sign: &str) -> Bytes {
    let behind = &text[at + sign.len()..];
    let length = match sign {
        "$" => behind.find(|c: char| !(c.is_ascii_alphanumeric() || "_{}".contains(c))),
        ">" => behind.find(|c| c != '>'),
        _ => Some(0),
    };
    at..at + sign.len() + length.unwrap_or(behind.len())
}

/// The signs in a line that a shell would act on, and where they are.
fn signs(text: &str) -> Vec<(usize, &'static str)> {
    let mut found = Vec::new();
    let mut quote = None;
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (Some('"') | None, '\\') => {
                chars.next();
            }
            (Some(open), _) => quote = quote.filter(|_| open != c),
            (None, '"' | '\'') => quote = Some(c),
            (None, _) if !c.is_ascii_punctuation() => {}
            (None, _) => {
                let Some(sign) = sign(text, at) else { continue };
                found.push((at, sign));
                for _ in 1..sign.len() {
                    chars.next();
                }
            }
        }
    }
    found
}

/// The sign that stands at an offset, if it is the shell's.
fn sign(text: &str, at: usize) -> Option<&'static str> {
    let (before, here) = text.split_at(at);
    let sign = ["#", "$(", "&&", "||", "|", ";", "&", ">", "<", "`", "$"];
    let sign = sign.into_iter().find(|sign| here.starts_with(sign))?;
    let behind = &here[sign.len()..];
    let begins = before.is_empty() || before.ends_with(char::is_whitespace);
    let ends = behind.is_empty() || behind.starts_with(char::is_whitespace);
    let is_apart = match sign {
        "$(" => true,
        "$" => behind.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_' || c == '{'),
        "`" => begins || behind.contains('`'),
        "#" => begins && ends,
        // `2>&1`, `&>file`, `>>file`, `nodes>nodes.txt`
        ">" => {
            let is_numbered = [" 1", " 2", "&"].iter().any(|number| before.ends_with(number));
            begins || ends || is_numbered || is_file(behind)
        }
        _ => begins || ends || is_program(behind),
    };
    is_apart.then_some(sign)
}

fn is_file(behind: &str) -> bool {
    let word = behind.trim_start_matches('>').split_whitespace().next().unwrap_or_default();
    word.starts_with(['/', '&']) || word.contains('.')
}

fn is_program(behind: &str) -> bool {
    let word = behind.split_whitespace().next().unwrap_or_default();
    PROGRAMS.contains(&word) || OTHERS.contains(&word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;

    fn read_text(text: &str) -> Result<(String, usize), Diagnostic> {
        let source = Source::new("a.toml", format!("'''{text}'''"));
        let line = Line::new(text.to_owned(), 0..text.len() + 6, &source);
        read(&line).map(|read| (read.command.text, read.filters.len()))
    }

    #[test]
    fn a_pipe_leads_to_programs() {
        for (text, command, filters) in [
            ("redis-cli ping", "redis-cli ping", 0),
            ("redis-cli cluster nodes | grep master", "redis-cli cluster nodes ", 1),
            ("redis-cli cluster nodes|grep master|wc -l", "redis-cli cluster nodes", 2),
            (r#"redis-cli x | grep "a\|b" | head -1 # why"#, "redis-cli x ", 2),
        ] {
            assert_eq!(read_text(text), Ok((command.to_owned(), filters)), "{text}");
        }
    }

    #[test]
    fn signs_amid_words_and_in_quotes_are_text() {
        for text in [
            "redis-cli set a|b c;d&e",
            "redis-cli set a>b 5$",
            "redis-cli set '| grep x' \"; $PORT `x`\"",
            r"redis-cli set a \| \; \> \$PORT",
            "redis-cli keys * #1 a?",
            "redis-cli -p 7000 get {tag}x",
        ] {
            assert_eq!(read_text(text), Ok((text.to_owned(), 0)), "{text}");
        }
    }

    #[test]
    fn what_only_a_shell_can_do_is_refused_where_it_stands() {
        for (text, place) in [
            ("redis-cli ping > a", 18..19),
            ("redis-cli ping >> a", 18..20),
            ("redis-cli ping >a", 18..19),
            ("redis-cli ping 2>&1", 19..20),
            ("redis-cli cluster nodes>nodes.txt", 26..27),
            ("redis-cli ping < a", 18..19),
            ("redis-cli ping; redis-cli ping", 17..18),
            ("redis-cli ping;redis-cli ping", 17..18),
            ("redis-cli ping && redis-cli ping", 18..20),
            ("redis-cli ping || redis-cli ping", 18..20),
            ("redis-cli ping &", 18..19),
            ("redis-cli -p $PORT ping", 16..21),
            ("redis-cli -h 127.0.0.1:${PORT} x", 26..33),
            ("redis-cli get $(cat x)", 17..19),
            ("redis-cli get `cat x`", 17..18),
            ("redis-cli ping |", 18..19),
            ("redis-cli ping | less", 20..24),
            ("redis-cli ping | grep -Z x", 25..27),
            ("redis-cli ping | grep x > y", 27..28),
        ] {
            assert_eq!(read_text(text).map_err(|mistake| mistake.span), Err(place), "{text}");
        }
    }
}
