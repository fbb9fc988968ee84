//! Builds the shell commands that replay test cases and findings.

use textwrap::core::display_width;

use crate::Signature;
use crate::campaign::script::SCRIPT_SEED;
use sim_core::{Seed, fnv1a_32};
use sim_runner::report::shell;

/// Identifies a finding within its campaign. One test case can have several violations, so the seed
/// is followed by a hash of the signature.
#[must_use]
pub fn finding_id(seed: Seed, signature: &Signature) -> String {
    let text = format!("{}: {}", signature.invariant.name(), signature.id());
    let hash = fnv1a_32(text.as_bytes());
    let name = if seed == SCRIPT_SEED { "script".to_owned() } else { seed.0.to_string() };
    format!("{name}-{:04x}", hash >> 16)
}

/// The arguments that are common to all replay commands of a campaign.
#[derive(Debug, Clone, Default)]
pub struct ReplayCommand {
    /// The arguments of `sim fuzz` that identify the campaign.
    pub fuzz_args: Vec<String>,
    /// The options of `sim run`.
    pub run_args: Vec<String>,
}

impl ReplayCommand {
    /// Returns the command that prints a test case, on one line.
    #[must_use]
    pub fn show(&self, seed: Seed) -> String {
        let arguments = String::from_iter(self.fuzz_args.iter().map(|arg| shell::quote(arg) + " "));
        format!("sim fuzz {arguments}--show {}", seed.0)
    }

    /// Returns the command that replays a seed or a finding ID, in POSIX shell syntax. Lines that
    /// would be wider than `width` are continued with a backslash.
    pub(super) fn lines(&self, id: &str, width: usize) -> Vec<String> {
        self.piped_lines("  sim fuzz", id, "| sim run -", width)
    }

    /// Like [`ReplayCommand::lines`], for a test case whose harm fails no step.
    pub(super) fn timeline_lines(&self, id: &str, width: usize) -> Vec<String> {
        self.labelled_lines("  Explain:", id, width)
    }

    /// Returns the command that shows the timeline of a test case, after a label.
    pub(super) fn labelled_lines(&self, label: &str, id: &str, width: usize) -> Vec<String> {
        self.piped_lines(&format!("{label} sim fuzz"), id, "| sim timeline -", width)
    }

    fn piped_lines(&self, start: &str, id: &str, pipe: &str, width: usize) -> Vec<String> {
        let mut words = vec![CommandWord::Literal(start.to_owned())];
        words.extend(self.fuzz_args.iter().map(|arg| CommandWord::Argument(arg)));
        words.push(CommandWord::Literal(format!("--show {id}")));
        words.push(CommandWord::Literal(pipe.to_owned()));
        words.extend(self.run_args.iter().map(|arg| CommandWord::Argument(arg)));
        command_lines(&words, width)
    }
}

/// Returns the command that tries random sequences of faults on the scenario in `base_args`.
pub(super) fn wider_search_lines(base_args: &[String], width: usize) -> Vec<String> {
    if base_args.is_empty() {
        return Vec::new();
    }
    let mut words = vec![CommandWord::Literal("Wider search: sim fuzz".to_owned())];
    words.extend(base_args.iter().map(|arg| CommandWord::Argument(arg)));
    if base_args.iter().all(|arg| arg != "--profile") {
        words.push(CommandWord::Literal("--profile incidents".to_owned()));
    }
    words.push(CommandWord::Literal("--for 1m".to_owned()));
    command_lines(&words, width)
}

/// Returns the command that explains a run of the scenario in `base_args`, if `sim timeline` has the
/// same options.
pub(super) fn timeline_lines(base_args: &[String], seed: u64, width: usize) -> Vec<String> {
    let is_own_option = |arg: &String| arg == "--profile" || arg == "--without";
    if base_args.is_empty() || base_args.iter().any(is_own_option) {
        return Vec::new();
    }
    let mut words = vec![CommandWord::Literal("  Explain: sim timeline".to_owned())];
    words.extend(base_args.iter().map(|arg| CommandWord::Argument(arg)));
    words.push(CommandWord::Literal(format!("--seed {seed}")));
    command_lines(&words, width)
}

enum CommandWord<'a> {
    /// Shell syntax, which is never split.
    Literal(String),
    Argument(&'a str),
}

impl CommandWord<'_> {
    fn text(&self) -> String {
        match self {
            CommandWord::Literal(text) => text.clone(),
            CommandWord::Argument(arg) => shell::quote(arg),
        }
    }
}

fn command_lines(words: &[CommandWord<'_>], width: usize) -> Vec<String> {
    let single_line = words.iter().map(CommandWord::text).collect::<Vec<_>>().join(" ");
    if display_width(&single_line) <= width {
        return vec![single_line];
    }
    wrap_with_backslashes(words, width)
}

const INDENT: &str = "    ";

/// Wraps a command with backslashes.
fn wrap_with_backslashes(words: &[CommandWord<'_>], width: usize) -> Vec<String> {
    // Leave room for a space and a backslash.
    let fits = |line: &str, more: &str| display_width(line) + display_width(more) + 2 <= width;

    let mut lines = Vec::new();
    let mut line = String::new();
    for word in words {
        // Break before the word if that keeps it in one piece.
        let mut text = word.text();
        if !fits(&line, &text) && fits(INDENT, &text) {
            lines.push(line + "\\");
            line = INDENT.to_owned();
        }

        // A backslash does not continue a line within quotes, so each line quotes its own part.
        if let CommandWord::Argument(arg) = word
            && !fits(&line, &text)
        {
            let mut part = String::new();
            for c in arg.chars() {
                if !fits(&line, &shell::quote(&format!("{part}{c}"))) {
                    if !part.is_empty() {
                        line += &shell::quote(&part);
                    }
                    lines.push(line + "\\");
                    // An indent would split the word in two.
                    line = String::new();
                    part.clear();
                }
                part.push(c);
            }
            text = shell::quote(&part);
        } else if !fits(&line, &text) && !line.is_empty() {
            lines.push(line + "\\");
            line = String::new();
        }
        line += &text;
        line.push(' ');
    }

    line.pop(); // The trailing space.
    lines.push(line);
    lines
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn an_argument_is_quoted_as_a_whole() {
        let fuzz_args = vec!["--out".to_owned(), "o a b".to_owned()];
        let command = ReplayCommand { fuzz_args, run_args: Vec::new() };
        assert_eq!(command.lines("7", 80), ["  sim fuzz --out 'o a b' --show 7 | sim run -"]);
        assert_eq!(command.lines("7", 22)[1], "    'o a b' --show 7 \\");
    }

    #[test]
    fn the_shell_sees_the_original_arguments_at_any_width() {
        let path = format!("my hunt/it's $HOME; \"*\"/클러스터/{}", "x".repeat(50));
        let fuzz_args = vec!["--out".to_owned(), path.clone()];
        let command = ReplayCommand { fuzz_args, run_args: Vec::new() };
        for width in [24, 37, 80, 200] {
            let lines = command.lines("7-abcd", width);
            assert!(lines.iter().all(|line| display_width(line) <= width), "{lines:#?}");
            let sim = r#"sim() { if [ $1 = run ]; then cat; else printf '%s\n' "$@"; fi; }"#;
            let script = format!("{sim}\n{}", lines.join("\n"));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            let seen = String::from_utf8(output.stdout).unwrap();
            assert_eq!(seen, format!("fuzz\n--out\n{path}\n--show\n7-abcd\n"), "{script}");
        }
    }
}
