//! Input that consists only of steps, which run on a default cluster.

mod mixed;

use toml::Spanned;
use toml::de::DeValue;

use crate::diagnostic::{Diagnostic, Rejected};
use crate::schema::SCHEMA;
use crate::source::Source;
use crate::spelling::FENCE;
use crate::step::{canonical_verb, clean_line, redis_prompt, verbs};
use crate::step_lines;
use crate::tree::{self, TreeTable};
use crate::words::Line;
pub(super) use mixed::misplaced_line;

/// The scenario that the steps complete. It is stable, because the input cannot set that key, and
/// `sim test` needs it for `--seeds` and `--server`.
pub const SETTINGS: &str = "\
[cluster]
masters = 3
replicas-per-master = 1
formed = true

[test]
stable = true

[script]
auto-wait = true
";

const TITLE: &str = "Default cluster: 3 masters with a replica each, default config, auto-wait";

/// The hint for a Markdown page or a saved terminal session.
pub const KEEP_COMMANDS_HINT: &str = "keep only its commands, one on each line";

/// Returns true if `text` is read as steps rather than as TOML.
#[must_use]
pub fn matches(text: &str) -> bool {
    detect(Source::new("", text)).is_steps_only()
}

/// Marks a source as steps, unless it is TOML or an attempt at TOML.
pub(super) fn detect(source: Source) -> Source {
    let text = &source.file().toml;
    if looks_like_toml(text) && mixed::first_bare_step(text).is_none() {
        return source;
    }
    source.into_steps_only()
}

fn looks_like_toml(text: &str) -> bool {
    let lines = text.lines().map(str::trim);
    let mut lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let Some(first) = lines.next() else { return true };

    // A shell's variables are in capitals, and get a better hint from the parser of steps.
    let starts_as_toml = leading_key(first).is_some_and(|key| key.contains(char::is_lowercase));
    if starts_as_toml || is_json(first) {
        return true;
    }

    // The first line may be the mistake. The code blocks of a Markdown page can have any keys.
    let has_keys = std::iter::once(first).chain(lines).any(sets_scenario_key);
    has_keys && !has_fence(text)
}

/// Returns the key of a line such as `a.b = 1` or `[a.b]`. The closing bracket may be missing.
fn leading_key(line: &str) -> Option<&str> {
    let name = line.trim_start_matches(['[', ' ']);
    let is_header = line.starts_with('[');
    let (key, after) = match name.split_once(if is_header { ']' } else { '=' }) {
        Some(parts) => parts,
        None if is_header => (name, ""),
        None => return None,
    };

    // A prompt such as `[root]# ls` has a comment directly after its bracket.
    let is_prompt = is_header && after.starts_with(['#', '$', '%']);
    let is_key_character = |c: char| c.is_alphanumeric() || "-_\"'".contains(c);
    let is_key = key.split('.').all(|part| part.trim().chars().all(is_key_character));
    (is_key && !is_prompt).then_some(key.trim())
}

fn is_json(first_line: &str) -> bool {
    let after_brace = first_line.strip_prefix('{').map(str::trim_start);
    after_brace.is_some_and(|rest| rest.is_empty() || rest.starts_with('"'))
}

/// Returns true if a line sets a top-level key of a scenario, in TOML or in YAML.
fn sets_scenario_key(line: &str) -> bool {
    let key = leading_key(line).or_else(|| line.strip_suffix(':'));
    let Some(table) = key.and_then(|key| key.split('.').next()) else { return false };
    table == "steps" || SCHEMA["properties"].get(table.trim()).is_some()
}

fn has_fence(text: &str) -> bool {
    text.lines().any(|line| line.trim_start().starts_with(FENCE))
}

/// Returns the tables and the syntax errors of a source's file, whose TOML text is `text`.
pub(super) fn parse<'t>(source: &mut Source, text: &'t str) -> (TreeTable<'t>, Vec<Diagnostic>) {
    if !source.is_steps_only() {
        return tree::parse(text);
    }

    let start = source.add("the default cluster", SETTINGS);
    let (settings, errors) = tree::parse(SETTINGS);
    let mut root = tree::shift_spans(settings, start);
    if let Some(DeValue::Table(script)) = root.get_mut("script").map(Spanned::get_mut) {
        let steps = Spanned::new(0..text.len(), DeValue::String(text.into()));
        script.insert(Spanned::new(0..0, "steps".into()), steps);
    }
    (root, errors)
}

/// Returns a title that describes the default cluster, and names the keys that `overrides` change.
pub(super) fn title(overrides: &[String]) -> String {
    // The transcript shows the seed and the version anyway.
    const UNLISTED: [&str; 3] = ["seed", "version", "cluster.version"];

    let mut changed = Vec::new();
    for pair in overrides {
        let key = pair.split('=').next().unwrap_or_default().trim();
        if !UNLISTED.contains(&key) && !key.starts_with("test.") && !changed.contains(&key) {
            changed.push(key);
        }
    }
    if changed.is_empty() {
        return TITLE.to_owned();
    }
    format!("{TITLE}; except for {}", changed.join(", "))
}

/// Replaces the errors of a Markdown page or a saved terminal session, which has one for each line
/// of prose or output, with a single error.
pub(super) fn summarise_document(rejected: &mut Rejected) {
    if !rejected.source.is_steps_only() {
        return;
    }

    let text = &rejected.source.file().text;
    let (kind, error) = if has_fence(text) {
        ("a Markdown page", rejected.diagnostics.first())
    } else {
        ("a saved terminal session", first_output_error(text, &rejected.diagnostics))
    };
    let Some(error) = error else { return };

    let message = format!("this looks like {kind}, not a scenario");
    let summary = Diagnostic::new(message, error.span.clone(), error.message.clone());
    rejected.diagnostics = vec![summary.hint(KEEP_COMMANDS_HINT)];
}

/// Returns true if the input was rejected as a Markdown page or a saved terminal session.
#[must_use]
pub fn is_document(rejected: &Rejected) -> bool {
    rejected
        .diagnostics
        .first()
        .is_some_and(|error| error.hint.as_deref() == Some(KEEP_COMMANDS_HINT))
}

/// Returns the first error in a line that is not a command, but follows one with a prompt. `errors`
/// must be sorted by position.
fn first_output_error<'e>(text: &str, errors: &'e [Diagnostic]) -> Option<&'e Diagnostic> {
    let mut follows_prompt = false;
    for line in step_lines::split(text) {
        if has_prompt(&line.value) {
            follows_prompt = true;
            continue;
        }
        // The sections of INFO start with `#`.
        if line.value.starts_with('#') {
            continue;
        }

        if follows_prompt && !starts_with_verb(&line.value) {
            let index = errors.partition_point(|error| error.span.start < line.span.start);
            let error = errors.get(index).filter(|error| error.span.start <= line.span.end);
            if error.is_some() {
                return error;
            }
        }
        follows_prompt = false;
    }
    None
}

fn has_prompt(line: &str) -> bool {
    if redis_prompt(line).is_some() {
        return true;
    }
    let Ok(command) = clean_line(Line::detached(line)) else { return false };
    let program = command.text.split_whitespace().next().unwrap_or_default();
    line.find(program).is_some_and(|start| line[..start].contains(['$', '#', '%', '>', '❯']))
}

/// Returns true if a line begins like a step, although the rest of it may be invalid.
#[must_use]
pub fn starts_with_verb(line: &str) -> bool {
    canonical_verb(line).is_some_and(|verb| verbs().any(|known| known == verb))
}
