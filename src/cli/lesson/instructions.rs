//! Translates the actions in a lesson's text into the lines that the learner types.
//!
//! `web/playground/lesson-actions.js` turns the same notation into buttons.

use crate::cli::prompt::RESTART_COMMAND;
use sim_runner::report::Width;
use sim_scenario::escape::Escaped;

const RESTART_PHRASES: &str = "Start over";
const NO_BREAK_SPACE: &str = "\u{a0}";

/// Returns true if the text is about the cluster as it was at the `ask` step.
pub(super) fn requests_restart(text: &str) -> bool {
    text.starts_with(RESTART_PHRASES)
}

/// Rewrites the actions in a text as lines for the prompt.
pub(super) fn to_prompt_lines(text: &str) -> String {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    // The prompt opens in that state, so there is nothing to type.
    let mut remaining = text.strip_prefix(&format!("{RESTART_PHRASES}. ")).unwrap_or(&text);

    let mut translated = String::new();
    while let Some((prose, quoted)) = remaining.split_once('`')
        && let Some((code, after)) = quoted.split_once('`')
    {
        let (line, after) = action(code, after);
        translated += &format!("{prose}`{line}`");
        remaining = after;
    }
    (translated + remaining).replace(RESTART_PHRASES, &format!("Type `{RESTART_COMMAND}`"))
}

/// Translates a code span in a lesson's text into the line to type at the prompt.
///
/// `following` is the text after the span, and may begin with a target such as " at 7000". Returns
/// the line, and `following` without that target.
fn action<'t>(code: &str, following: &'t str) -> (String, &'t str) {
    if let Some(seconds) = code.strip_prefix('+').and_then(|wait| wait.strip_suffix(" s")) {
        return (format!("wait {seconds}s"), following);
    }
    if let Some(following) = following.strip_prefix(" at each node") {
        return (format!("send on all {code}"), following);
    }

    // In "`CODE` at 7000.", the port is the target and the full stop belongs to the text.
    let target = following.strip_prefix(" at ").unwrap_or_default();
    let word = target.split(' ').next().unwrap_or_default();
    let port = word.trim_end_matches(|letter: char| letter.is_ascii_punctuation());
    if port.parse::<u16>().is_err() {
        return (code.to_owned(), following);
    }
    let line = match code.strip_prefix("redis-cli ") {
        Some(arguments) => format!("redis-cli -p {port} {arguments}"),
        None => format!("on {port} {code}"),
    };
    (line, &target[port.len()..])
}

/// Returns the actions of a lesson's `do` text, each of which is the last line of a paragraph.
pub(super) fn experiment_lines(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let mut actions = Vec::new();
    for last in lines.split(|line| line.is_empty()).filter_map(<[_]>::last) {
        if let Some((code, after)) = last.strip_prefix('`').and_then(|line| line.split_once('`'))
            && let (line, "") = action(code, after)
        {
            actions.push(line);
        }
    }
    actions
}

/// Returns the script steps for a typed line. In `on 7000 A; B`, the commands share a connection.
pub(super) fn script_steps(line: &str) -> Vec<String> {
    let Some((node, commands)) = line.strip_prefix("on ").and_then(|line| line.split_once(' '))
    else {
        return vec![line.to_owned()];
    };
    let commands = split_commands(commands);
    if commands.len() == 1 {
        return vec![line.to_owned()];
    }

    let mut steps = vec![match node.rsplit_once(':') {
        Some((host, port)) => format!("redis-cli -h {host} -p {port}"),
        None => format!("redis-cli -p {node}"),
    }];
    steps.extend(commands.iter().map(|command| format!("> {}", command.trim())));
    steps
}

/// Splits a line at the semicolons that are neither quoted nor escaped.
fn split_commands(line: &str) -> Vec<&str> {
    let mut commands = Vec::new();
    let mut start = 0;
    for (end, _) in line.match_indices(';') {
        if shlex::split(&line[start..end]).is_some() {
            commands.push(&line[start..end]);
            start = end + 1;
        }
    }
    commands.push(&line[start..]);
    commands
}

/// Rewrites the code spans of a translated text as script steps.
pub(super) fn to_script_steps(text: &str) -> String {
    map_code(text, |code| script_steps(code).join("`, `"))
}

/// Wraps a text, but keeps each code span on one line so that it can be copied.
pub(super) fn wrap(text: &str, width: Width) -> Vec<String> {
    let text = map_code(&Escaped(text).to_string(), |code| code.replace(' ', NO_BREAK_SPACE));
    let options = textwrap::Options::new(width.columns())
        .break_words(false)
        .word_separator(textwrap::WordSeparator::AsciiSpace)
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::wrap(&text, options).iter().map(|line| line.replace(NO_BREAK_SPACE, " ")).collect()
}

fn map_code(text: &str, rewrite: impl Fn(&str) -> String) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    for code in parts.iter_mut().skip(1).step_by(2) {
        *code = rewrite(code);
    }
    parts.join("`")
}
