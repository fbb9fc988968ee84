//! Brings a line into the wording that the parsers of steps accept and that the transcript shows.

use crate::diagnostic::Diagnostic;
use crate::node_directory::NodeDirectory;
use crate::pasted::pipeline::has_comment;
use crate::pasted::programs::program_name;
use crate::pasted::prompt::{self, ShellPrompt, Vocabulary, without_prompt};
use crate::pasted::tool::without_kubectl_scope;
use crate::pasted::typography::{straighten_quotes, with_hyphens};
use crate::step::{Statement, delayed_input, is_comment, is_verb, phrases, verbs, words_from_verb};
use crate::words::{Line, Word};

const VOCABULARY: Vocabulary = Vocabulary { is_verb, opens_phrase: phrases::opens_phrase };

/// Verbs of steps that contain no free text, so their dashes and arrows can be normalised safely.
const VERBS_WITHOUT_TEXT: [&str; 8] =
    ["cut", "delay", "drop", "hold", "release", "heal", "clock", "power-off"];

/// Cleans up a pasted line and rewrites it in canonical form.
///
/// # Errors
/// Fails if a typographic quote is not closed.
pub(crate) fn normalise_line(line: Line) -> Result<Line, Diagnostic> {
    normalise_with_names(line, &NodeDirectory::default())
}

/// Like [`normalise_line`], for a line that may use the names in `directory`.
///
/// # Errors
/// Fails if a typographic quote is not closed.
pub fn normalise_with_names(line: Line, directory: &NodeDirectory) -> Result<Line, Diagnostic> {
    let line = with_canonical_phrases(clean_line(line)?, directory);
    // The parser reports an invalid shell command.
    let statement = Statement::of(line.clone(), directory, None);
    Ok(statement.map_or(line, |statement| statement.line))
}

/// Replaces the alternative phrasings in a line that has been cleaned.
pub(crate) fn with_canonical_phrases(line: Line, directory: &NodeDirectory) -> Line {
    // No phrase applies to these programs, and their lines are the longest.
    let program = line.text.split_whitespace().next().unwrap_or_default();
    let is_input = delayed_input(&line.text).is_some();
    if is_input || is_comment(&line) || matches!(program, "redis-cli" | "docker") {
        return line;
    }
    let mut line = phrases::normalise_step(without_kubectl_scope(line), directory);
    normalise_dashes(&mut line);
    line
}

/// Cleans up a pasted line, but keeps its wording.
pub(crate) fn clean_line(line: Line) -> Result<Line, Diagnostic> {
    clean_prompted_line(line).map(|(line, _)| line)
}

/// Like [`clean_line`], but also returns the shell's prompt.
pub(crate) fn clean_prompted_line(
    mut line: Line,
) -> Result<(Line, Option<ShellPrompt>), Diagnostic> {
    join_lines(&mut line);
    let (mut line, prompt) = prompt::strip(line, VOCABULARY)?;
    // Comments are free text, so they are left unchanged.
    if !is_comment(&line) {
        straighten_quotes(&mut line)?;
        normalise_verb_dashes(&mut line);
    }
    Ok((line, prompt))
}

/// Joins lines that are continued with a trailing backslash. As in a shell, a comment after a command
/// continues nothing.
fn join_lines(line: &mut Line) {
    let is_free_text = line.text.trim_start().starts_with(['#', '>']) || is_comment(line);
    let mut open_quote = None;
    let mut start = 0;
    while let Some(length) = line.text[start..].find('\n') {
        let text = &line.text[start..start + length];
        let Some(continued) = text.strip_suffix('\r').unwrap_or(text).strip_suffix('\\') else {
            return;
        };
        let command = if start == 0 { without_prompt(continued) } else { continued };
        if !is_free_text && has_comment(command, &mut open_quote) {
            return;
        }
        let end = start + continued.len();
        line.replace(end..start + length + 1, "");
        start = end;
    }
}

/// Restores the hyphens of the verb, so that `power–off` becomes `power-off`.
fn normalise_verb_dashes(line: &mut Line) {
    let Some(verb) = words_from_verb(&line.text).next() else { return };
    let plain = with_hyphens(verb);
    if plain != verb && verbs().any(|known| known == program_name(&plain)) {
        let at = line.text.find(verb).unwrap_or(0);
        let end = at + verb.len();
        line.replace(at..end, program_name(&plain));
    }
}

/// Replaces typographic dashes and arrows in the [`VERBS_WITHOUT_TEXT`] steps.
fn normalise_dashes(line: &mut Line) {
    // The long arrow is the only ASCII spelling that is replaced.
    if line.text.is_ascii() && !line.text.contains("-->") {
        return;
    }

    if !words_from_verb(&line.text).next().is_some_and(|verb| VERBS_WITHOUT_TEXT.contains(&verb)) {
        return;
    }
    let Ok(words) = line.words() else { return };
    let mut replacements = ascii_replacements(&words);

    // Skip words with escapes, whose parsed text differs from the text in the line.
    replacements.retain(|(word, _)| line.text[word.at..].starts_with(&word.text));

    // Replace from the end, so that earlier offsets stay valid.
    for (word, plain) in replacements.into_iter().rev() {
        if !word.quoted && plain != word.text {
            line.replace(word.at..word.at + word.text.len(), &plain);
        }
    }
}

/// Returns the arrows and negative numbers among `words`, each with its ASCII spelling.
fn ascii_replacements(words: &[Word]) -> Vec<(&Word, String)> {
    let mut replacements = Vec::new();
    for word in words {
        let plain = with_hyphens(&word.text);
        if matches!(plain.as_str(), "→" | "⇒" | "⟶" | "->" | "-->") {
            replacements.push((word, "->".to_owned()));
        } else if matches!(plain.as_bytes(), [b'-', b'0'..=b'9', ..]) {
            replacements.push((word, plain));
        }
    }
    replacements
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::Source;
    use crate::step::redis_prompt;

    fn typed(text: &str) -> String {
        let source = Source::new("a.toml", format!("'''{text}'''"));
        let line = Line::new(text.to_owned(), 0..text.len() + 6, &source);
        normalise_line(line).map_or_else(|error| error.message, |line| line.text)
    }

    #[test]
    fn shell_prompts_are_stripped() {
        for prompt in [
            "$ ",
            "  $  ",
            "% ",
            "user@host:~$ ",
            "root@db-1:/etc/redis# ",
            "[root@host ~]# ",
            "bash-5.1$ ",
            "(venv) $ ",
            "user@mac ~ % ",
            r"PS C:\Users\me> ",
        ] {
            assert_eq!(typed(&format!("{prompt}redis-cli -p 7000 ping")), "redis-cli -p 7000 ping");
        }
        assert_eq!(typed("$ kill 7000"), "kill 7000");
    }

    #[test]
    fn ambiguous_lines_are_unchanged() {
        for line in [
            "# redis-cli -p 7000 ping",
            "> redis-cli",
            "$",
            "note $ redis-cli",
            "redis-cli -p 7000 set a$ cat",
            "echo yes > redis-cli",
            "partition 7000 | 7001",
            "redis-cli -p 7000 set k it’s",
            "redis-cli -p 7000 set k '“a b”' “",
            "redis-cli -p 7000 set k –x",
            "redis-cli -a –x –",
            "expect output contains –p",
        ] {
            let same = if line.ends_with('“') { "unclosed quote" } else { line };
            assert_eq!(typed(line), same);
        }
    }

    #[test]
    fn dashes_quotes_and_arrows_are_normalised() {
        for (pasted, plain) in [
            ("redis-cli –p 7000 get a", "redis-cli -p 7000 get a"),
            (
                "redis‑cli —cluster check h:1 –-cluster‑yes",
                "redis-cli --cluster check h:1 --cluster-yes",
            ),
            ("redis-cli –cluster call h:1 get –x", "redis-cli --cluster call h:1 get –x"),
            ("redis-cli set k “a b” ‘c’", "redis-cli set k \"a b\" 'c'"),
            ("expect output contains „O\"K“", "expect output contains 'O\"K'"),
            ("cut 7000 → 7001", "cut 7000 -> 7001"),
            ("heal 7000 –> 7001", "heal 7000 -> 7001"),
            ("cut 7000 --> 7001", "cut 7000 -> 7001"),
            ("clock 7000 −5s", "clock 7000 -5s"),
            ("at +5s power–off 7000", "at +5s power-off 7000"),
            ("./src/redis-cli -p 7000 ping", "redis-cli -p 7000 ping"),
            ("redis-cli -p 7000 \\\n  ping", "redis-cli -p 7000   ping"),
            ("/data # redis-cli -p 7000 \\\nping", "redis-cli -p 7000 ping"),
            ("kubectl rollout -n shop restart sts/cache", "rolling restart sts/cache"),
            (
                "echo  yes | kubectl -n shop exec a -- redis-cli --cluster fix",
                "kubectl exec a -- redis-cli --cluster fix",
            ),
            ("in background: redis-cli –p 7000", "in background: redis-cli -p 7000"),
        ] {
            assert_eq!(typed(pasted), plain);
        }
    }

    #[test]
    fn redis_cli_prompt_yields_its_address() {
        let at = |text| redis_prompt(text).and_then(|prompted| prompted.address);
        let address = |host: &str, port| Some((host.to_owned(), port));
        assert_eq!(at("127.0.0.1:7000> get key"), address("127.0.0.1", 7000));
        assert_eq!(at("127.0.0.1:7000[2](TX)> get key"), address("127.0.0.1", 7000));
        assert_eq!(at("redis 127.0.0.1:6379>"), address("127.0.0.1", 6379));
        assert_eq!(at("[::1]:7000> x"), address("::1", 7000));
        assert_eq!(redis_prompt("127.0.0.1:7000> get key").unwrap().input_start, 16);
        assert!(redis_prompt("not connected> ping").is_some());
        assert!(redis_prompt("redis> ping").is_some());
        for line in
            ["> get", "7000> get", "partition 7000 -> 7001", "127.0.0.1:7000>get", "C:\\> x"]
        {
            assert_eq!(redis_prompt(line), None, "{line}");
        }
    }
}
