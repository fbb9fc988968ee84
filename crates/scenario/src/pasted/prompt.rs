//! Recognises the prompts of shells and of redis-cli, and strips the other leftovers of a terminal:
//! `sudo`, the path of the program, a comment, and the `&` after a server.

use crate::diagnostic::Diagnostic;
use crate::pasted::hints::hint_for;
use crate::pasted::pipeline::{CommentSyntax, comment_start};
use crate::pasted::programs::{
    has_no_cluster_effect, is_container_tool, is_program, is_redis_command, program_name,
};
use crate::source::ByteSpan;
use crate::words::{Line, offset_in, words_from_verb};

/// The last characters of prompts.
const PROMPT_ENDS: [char; 7] = ['$', '#', '%', '>', '❯', '➜', '✗'];

/// Redis commands that mean something else to a shell.
const AMBIGUOUS_COMMANDS: [&str; 5] = ["touch", "sort", "type", "unlink", "rename"];

/// The words of the scenario language, which tell a step from a prompt.
#[derive(Clone, Copy)]
pub(crate) struct Vocabulary {
    pub(crate) is_verb: fn(&str) -> bool,
    /// Returns true if an alternative phrasing of a step starts with this word.
    pub(crate) opens_phrase: fn(&str) -> bool,
}

/// A shell's prompt.
#[derive(Debug, Clone)]
pub(crate) struct ShellPrompt {
    /// The host in a prompt such as `root@redis-1:/data#`.
    pub(crate) host: Option<String>,
}

impl ShellPrompt {
    fn of(prompt: &str) -> ShellPrompt {
        let after_user = prompt.split_once('@').map(|(_, rest)| rest);
        let host = after_user.and_then(|rest| rest.split([':', ' ', ']', '$', '#', '%']).next());
        ShellPrompt { host: host.map(str::to_owned) }
    }
}

/// A line that starts with a redis-cli prompt, such as `127.0.0.1:7000> get key`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisPrompt {
    /// The server's address, or `None` if the prompt does not show it.
    pub address: Option<(String, u16)>,
    /// The range of the prompt within the line.
    prompt: ByteSpan,
    /// The start offset of the input within the line.
    pub input_start: usize,
}

/// Returns the step in a pasted line, and the shell's prompt before it.
///
/// # Errors
/// Fails if a shell command would be mistaken for a Redis command.
pub(crate) fn strip(
    mut line: Line,
    vocabulary: Vocabulary,
) -> Result<(Line, Option<ShellPrompt>), Diagnostic> {
    // A lone `$` is also a common way to show any command.
    let mut is_for_shell = false;
    let mut prompt = None;
    if let Some(end) = shell_prompt(&line.text, vocabulary) {
        prompt = Some(ShellPrompt::of(&line.text[..end]));
        is_for_shell = !matches!(line.text[..end].trim(), "$" | "%");
        line = line.part(end..line.text.len());
    }

    let Some(verb) = words_from_verb(&line.text).next() else { return Ok((line, prompt)) };
    let start = offset_in(&line.text, verb);
    let command = without_sudo(&line.text[start..]);
    is_for_shell |= offset_in(&line.text, command) > start;

    let path = first_word(command);
    let program = program_name(path).to_owned();
    let end = offset_in(&line.text, path) + path.len();
    if is_for_shell && AMBIGUOUS_COMMANDS.contains(&program.as_str()) {
        let message = format!("the shell command `{program}` is not simulated");
        let error = Diagnostic::new(message, line.source_span(start..end), "not a step");
        return Err(error.hint("remove this line, or write `redis-cli` before a Redis command"));
    }
    if line.text[start..end] != program {
        line.replace(start..end, &program);
    }

    // These become steps of their own, to which the rules of a command line no longer apply.
    let is_pod_step = program == "kubectl" && !line.text.contains(" exec ");
    let comments = if is_pod_step { CommentSyntax::AnyHashPrefix } else { CommentSyntax::LoneHash };
    if matches!(program.as_str(), "sleep" | "kill" | "kubectl")
        && let Some(comment) = comment_start(&line.text, comments)
    {
        line = line.trimmed_part(0..comment);
    }

    // A server always runs in the background.
    if matches!(program.as_str(), "redis-server" | "valkey-server")
        && let Some(command) = line.text.trim_end().strip_suffix('&')
        && !command.ends_with('&')
    {
        line = line.trimmed_part(0..command.len());
    }
    Ok((line, prompt))
}

/// Parses a redis-cli prompt at the start of `text`.
#[must_use]
pub fn redis_prompt(text: &str) -> Option<RedisPrompt> {
    let begin = text.len() - text.trim_start().len();
    let (prompt, after) = text[begin..].split_once('>')?;
    let input = if after.is_empty() { after } else { after.strip_prefix(' ')? };

    let address = match prompt.strip_prefix("redis ").unwrap_or(prompt) {
        "not connected" | "redis" => None,
        address => Some(prompt_address(address)?),
    };
    Some(RedisPrompt {
        address,
        prompt: begin..begin + prompt.len(),
        input_start: text.len() - input.len(),
    })
}

/// Parses the host and port in a redis-cli prompt.
fn prompt_address(prompt: &str) -> Option<(String, u16)> {
    // The prompt ends with `(TX)` in a transaction, and with `[1]` in a database other than 0.
    let mut address = prompt.strip_suffix("(TX)").unwrap_or(prompt);
    if let Some(unclosed) = address.strip_suffix(']')
        && let Some((before, database)) = unclosed.rsplit_once('[')
        && database.parse::<u32>().is_ok()
    {
        address = before;
    }

    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    if host.is_empty() || host.contains([' ', '/', '\\', '"', '\'']) {
        return None;
    }
    let port = port.parse().ok()?;
    Some((host.to_owned(), port))
}

/// Skips the prompt before a shell command, so that its `#` is not taken for a comment.
pub(crate) fn without_prompt(text: &str) -> &str {
    let vocabulary = Vocabulary { is_verb: is_program, opens_phrase: |_| false };
    &text[shell_prompt(text, vocabulary).unwrap_or(0)..]
}

/// Returns the offset of the command after a shell's prompt, if there is one.
fn shell_prompt(text: &str, vocabulary: Vocabulary) -> Option<usize> {
    let mut words = text.split_whitespace();
    let first = words.next()?;
    let second = words.next();
    if matches!(first, "$" | "%" | "❯") {
        return Some(offset_in(text, second?));
    }
    // `$redis-cli` lacks the space after its prompt.
    if let Some(path) = first.strip_prefix('$')
        && is_program(path.rsplit('/').next().unwrap_or(path))
        && !path.starts_with(|c: char| c.is_ascii_uppercase() || c == '{' || c == '(')
    {
        return Some(offset_in(text, path));
    }
    if first.starts_with(['>', '#']) || opens_step(text, vocabulary) || redis_prompt(text).is_some()
    {
        return None;
    }

    // `user@host:~$` and `[root@host ~]#` are unmistakable. Otherwise the line may be a command
    // after its node, as in `7000 set price 5$`.
    let has_user = first.contains('@');
    let is_third_a_mark = words.next().is_some_and(|word| word.starts_with(PROMPT_ENDS));
    let is_command = !first.ends_with(PROMPT_ENDS) && second.is_some_and(is_redis_command);
    if is_command && !has_user && !is_third_a_mark && first != "➜" {
        return None;
    }

    // Oh My Zsh ends its prompt with the directory and the branch: `➜  redis git:(main) ✗`.
    if first == "➜" && text.trim_start().starts_with("➜  ") {
        let mut after_directory = text.split_whitespace().skip(2);
        let command = after_directory.find(|word| !word.starts_with("git:(") && *word != "✗");
        return command.map(|word| offset_in(text, word));
    }

    for (offset, mark) in text.match_indices(PROMPT_ENDS) {
        let before = &text[..offset];
        let after = &text[offset + mark.len()..];
        let command = after.trim_start();

        // ` # ` and ` > ` are a comment and a redirection, except in BusyBox's `/data # `,
        // and in `host > redis-cli`.
        let is_directory = before.trim() == first && first.starts_with(['/', '~']);
        let stands_alone = before.ends_with(char::is_whitespace);
        let is_operator = match mark {
            "#" => stands_alone && !has_user && (!is_directory || first.contains('.')),
            ">" => stands_alone && !is_program(program_name(first_word(command))),
            _ => false,
        };
        let is_separated = after.starts_with(char::is_whitespace) || (has_user && mark != ">");
        if is_operator || !is_separated || command.is_empty() {
            continue;
        }

        // `cache> get foo` is the prompt of a Redis client, whose server is unknown.
        let program = first_word(command);
        if mark == ">" && is_redis_command(program) && !(vocabulary.is_verb)(program) {
            return None;
        }
        if has_user || opens_step(command, vocabulary) {
            return Some(offset_in(text, command));
        }
    }
    None
}

/// Returns true if `text` starts with a step, or with a shell command for which there is a hint.
fn opens_step(text: &str, vocabulary: Vocabulary) -> bool {
    let word = program_name(first_word(text));
    (vocabulary.is_verb)(word)
        || is_redis_command(word)
        || is_container_tool(word)
        || (vocabulary.opens_phrase)(word)
        || hint_for(word).is_some()
        || has_no_cluster_effect(word)
}

/// Skips `sudo` and its options, unless no command follows them.
pub(super) fn without_sudo(text: &str) -> &str {
    let mut words = text.split_whitespace();
    if words.next() != Some("sudo") {
        return text;
    }
    while let Some(word) = words.next() {
        match word {
            "-u" | "--user" | "-g" | "--group" => {
                words.next();
            }
            _ if word.starts_with('-') => {}
            _ => return &text[offset_in(text, word)..],
        }
    }
    text
}

fn first_word(text: &str) -> &str {
    text.split_whitespace().next().unwrap_or(text)
}
