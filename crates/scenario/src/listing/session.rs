//! Follows the prompts of a pasted terminal session, to skip the output of unrelated commands.

use crate::listing::evidence::{self, EvidenceKind};
use crate::listing::lines::TextLine;
use crate::listing::noise::{self, NoiseLine};
use crate::listing::values::numbering_length;
use crate::listing::{entry, ids};

/// The commands and subcommands whose output is interpreted.
const INTERPRETED_COMMANDS: [&str; 7] =
    ["info", "nodes", "shards", "slots", "replicas", "slaves", "pods"];
const PROMPT_ENDS: [char; 5] = ['$', '#', '%', '>', '❯'];

/// A command whose output is not interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OtherCommand {
    Redis,
    Shell,
}

/// The position in a pasted terminal session.
#[derive(Debug, Default)]
pub struct PastedSession {
    command: Option<OtherCommand>,
    is_at_prompt: bool,
    follows_empty_line: bool,
}

impl PastedSession {
    /// Returns true from a Redis command that is not interpreted to the end of its reply.
    #[must_use]
    pub fn is_in_redis_command(&self) -> bool {
        self.command == Some(OtherCommand::Redis)
    }

    /// Returns true if the last line was such a command itself.
    #[must_use]
    pub fn is_at_redis_prompt(&self) -> bool {
        self.is_at_prompt && self.is_in_redis_command()
    }

    /// Ends the current output, because a listing or a log has begun.
    pub fn end_output(&mut self) {
        *self = PastedSession::default();
    }

    /// Advances by one line. Returns true if it is a harmless part of an uninterpreted command.
    pub fn skip(&mut self, text: &str) -> bool {
        self.is_at_prompt = false;
        let line = TextLine { text, at: 0 };
        let text = line.unquoted().text.trim();
        if text.is_empty() {
            self.follows_empty_line = true;
            return false;
        }

        let is_formatted = self.is_in_redis_command() && is_formatted_value(text);
        if !is_formatted && (has_shell_prompt(text) || noise::is_command(text)) {
            *self = PastedSession {
                command: other_command(text),
                is_at_prompt: true,
                ..PastedSession::default()
            };
            // The caller would not recognise a prompt such as `bash-5.1$`.
            return self.command == Some(OtherCommand::Shell)
                && matches!(noise::classify(line), NoiseLine::Prose | NoiseLine::Unknown);
        }
        let Some(command) = self.command else { return false };

        let class = noise::classify(line);
        let signals = evidence::from_line(line, &class);
        let is_known_message = signals
            .iter()
            .any(|signal| !matches!(signal.kind, EvidenceKind::Text | EvidenceKind::Error));
        let is_output = match class {
            _ if is_known_message || is_entry(text) => false,
            _ if is_formatted => true,
            // A remark of redis-cli or kubectl can precede the output.
            NoiseLine::Blank if signals.is_empty() && !text.starts_with(['#', '`']) => {
                return false;
            }
            // A key such as `user:1` looks like a field, and `--cluster call` prints a heading.
            NoiseLine::Output(source)
                if command == OtherCommand::Redis
                    && (source == "INFO" || text.starts_with(">>> Calling")) =>
            {
                return false;
            }
            NoiseLine::Prose | NoiseLine::Unknown => match command {
                OtherCommand::Redis => self.is_raw_value(text),
                OtherCommand::Shell => self.is_shell_output(text),
            },
            _ => false,
        };

        if is_output {
            self.follows_empty_line = false;
        } else {
            self.end_output();
        }
        is_output
    }

    /// Recognises a line of a reply as redis-cli prints it without a terminal.
    fn is_raw_value(&self, text: &str) -> bool {
        // `--cluster call` puts the node's address before each reply.
        let text = match text.split_once(": ") {
            Some((address, reply)) if !address.contains(' ') && entry::is_endpoint(address) => {
                reply
            }
            _ => text,
        };
        let is_capitalised = text.starts_with(char::is_uppercase);
        if !text.contains(' ') {
            // The shell prints `Killed`.
            return !(is_capitalised && mentions_error(text));
        }

        // A sentence is from kubectl, the shell or a person, except for the status of a save.
        let is_sentence = is_capitalised && !text.starts_with("Background ");
        let is_message = is_sentence || is_error(text) || mentions_error(text);
        !is_message && !noise::has_timestamp(text) && !self.follows_empty_line
    }

    /// The errors of other programs have no common form, so only their words reveal them.
    fn is_shell_output(&self, text: &str) -> bool {
        let has_id = text.split_whitespace().any(|word| ids::parse_full(word).is_some());
        // The colon tells `bash: foo: not found` and `MOVED 1 a:1` from the rows of a table.
        let (first, rest) = text.split_once(' ').unwrap_or_default();
        let is_diagnostic = is_error(text) && rest.contains(':');
        let is_log = first.contains(['-', '/', '[']) && noise::has_timestamp(text);
        !(self.follows_empty_line || has_id || is_diagnostic || is_log || mentions_error(text))
    }
}

/// Returns true if a line starts with the prompt of a shell or of redis-cli.
pub(crate) fn starts_with_prompt(text: &str) -> bool {
    has_shell_prompt(text) || noise::has_host_prompt(text)
}

fn has_shell_prompt(text: &str) -> bool {
    text.split_once(' ').is_some_and(|(first, _)| first.ends_with(['$', '❯']) || first == "%")
}

/// Classifies a command line. Returns `None` if the output is interpreted, and for a bare prompt
/// or a sentence about a command.
fn other_command(text: &str) -> Option<OtherCommand> {
    let lower = text.to_ascii_lowercase();
    let words = Vec::from_iter(lower.split([' ', '\t', '|', ';', '\'', '"', '`', '>']));
    let is_manager = lower.contains("--cluster ") || lower.contains("-trib.rb ");
    let is_other_info = lower.contains(" client info") || lower.contains(" command info");
    let is_interpreted = (words.iter().any(|word| INTERPRETED_COMMANDS.contains(word))
        && !is_other_info)
        || (is_manager && !words.contains(&"call"));
    if is_interpreted || text.ends_with(PROMPT_ENDS) || text.ends_with([':', '\\']) {
        return None;
    }

    if noise::is_redis_prompt(text) {
        return Some(OtherCommand::Redis);
    }
    if let Some((before, _)) = lower.split_once("-cli ") {
        let is_typed =
            !before.contains(' ') || before.contains(PROMPT_ENDS) || before.contains(" exec ");
        return is_typed.then_some(OtherCommand::Redis);
    }
    let prints_log = lower.contains("log") || lower.contains("journalctl");
    if prints_log { None } else { Some(OtherCommand::Shell) }
}

/// Matches a value as redis-cli prints it on a terminal, such as `1) "a"` or `(integer) 3`.
/// JSON and percentages also count, because they could pass for an error or a prompt.
fn is_formatted_value(text: &str) -> bool {
    let numbering = numbering_length(text);
    let value = text[numbering..].trim_start();
    let is_percentage = value.strip_suffix('%').is_some_and(|number| number.parse::<f64>().is_ok());
    (numbering > 0 || is_percentage || value.starts_with(['"', '(', '{']))
        && !value.starts_with("(error)")
}

/// Matches an error reply, which starts with an uppercase code, and `program: message`.
fn is_error(text: &str) -> bool {
    let first = text.split(' ').next().unwrap_or(text);
    let is_code = first.len() > 2
        && first.bytes().all(|byte| byte.is_ascii_uppercase() || matches!(byte, b'-' | b'/'));
    is_code || first.ends_with(':') || first == "Error" || text.contains("(error)")
}

/// Looks for error words outside of names such as `cluster-node-timeout`.
fn mentions_error(text: &str) -> bool {
    let is_name = |word: &str| word.trim_start_matches('-').contains(['-', '_']);
    text.split_whitespace().any(|word| !is_name(word) && evidence::has_error_word(word))
}

/// Matches an entry of CLUSTER NODES, even a damaged one.
fn is_entry(text: &str) -> bool {
    text.split_whitespace().skip(2).any(entry::is_link_state)
}
