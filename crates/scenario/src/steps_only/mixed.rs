//! Input that mixes bare steps with settings or variables, and so is neither steps nor TOML.
//!
//! Either parser would reject all lines of the other kind, so one line is reported instead.

use serde_json::Value as Json;

use super::{has_fence, leading_key, sets_scenario_key, starts_with_verb};
use crate::diagnostic::Diagnostic;
use crate::located::Located;
use crate::schema::SCHEMA;
use crate::schema_check::{config_directive, table_has_key};
use crate::source::{ByteSpan, Source};
use crate::step::redis_prompt;
use crate::table_hints::AS_TOML;
use crate::{step_lines, tree};

const SCRIPT: &str = "script";

pub(super) struct BareStep {
    span: ByteSpan,
    is_in_script: bool,
}

/// Returns the first step of a text that looks like TOML, but has its steps outside any `steps` key.
pub(super) fn first_bare_step(text: &str) -> Option<BareStep> {
    if text.lines().any(opens_steps) || has_fence(text) {
        return None;
    }

    let mut table = String::new();
    let mut is_in_string = false;
    for Located { value: line, span } in step_lines::split(text) {
        let was_in_string = is_in_string;
        is_in_string ^= (line.matches("'''").count() + line.matches(r#"""""#).count()) % 2 == 1;
        if was_in_string || line.starts_with('#') {
            continue;
        }

        if let Some(name) = header(&line) {
            name.clone_into(&mut table);
        } else if is_step_in(&table, &line) {
            let (_, syntax_errors) = tree::parse(text);
            let step = BareStep { span, is_in_script: table == SCRIPT };
            return (!syntax_errors.is_empty()).then_some(step);
        }
    }
    None
}

/// Returns true for the line of the `steps` key, even if it has a mistake.
fn opens_steps(line: &str) -> bool {
    let mut words = line.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    match words.next() {
        _ if line.trim_start().starts_with('#') => false,
        Some(SCRIPT) => words.any(|word| word == "steps") || line.contains('{'),
        first => first == Some("steps"),
    }
}

/// Returns false for a key that lacks its `=`, although it is also a verb, such as `save 60 1`.
fn is_step_in(table: &str, line: &str) -> bool {
    let word = line.split_whitespace().next().unwrap_or_default();
    let is_key = match table {
        "" => is_top_level_value(word),
        _ if table.ends_with("config") => config_directive(word) == Some(word),
        _ => table_has_key(&SCHEMA, table, word),
    };
    let has_table_value = line[word.len()..].trim_start().starts_with(['{', '[']);
    if is_key || has_table_value || leading_key(line).is_some() {
        return false;
    }
    starts_with_verb(line) || redis_prompt(line).is_some()
}

/// Returns the error for a setting among steps, or for steps directly below `[script]`. Variables
/// are left to the parser of steps.
pub(crate) fn misplaced_line(source: &Source) -> Option<Diagnostic> {
    let text = &source.file().text;
    if !source.is_steps_only() || has_fence(text) {
        return None;
    }
    let lines = step_lines::split(text);
    let index = lines.iter().position(|line| is_setting(&line.value))?;

    if let Some(BareStep { span, is_in_script: true }) = first_bare_step(text) {
        let error = Diagnostic::new("a step outside `steps`", span, "expected `KEY = VALUE`");
        let hint = "put the steps between a line `steps = '''` and a line `'''`";
        return Some(error.hint(hint));
    }

    let setting = &lines[index];
    let next = lines[index + 1..].iter().find(|line| !line.value.starts_with('#'));
    let (subject, key) = match header(&setting.value) {
        Some(table) => ("the table", next.and_then(|next| key_in_table(table, &next.value))),
        None => ("this line", leading_key(&setting.value).and_then(full_key)),
    };
    let hint = match key {
        Some(key) => format!("remove {subject} and pass `--set {key}=VALUE`, {AS_TOML}"),
        None => format!("remove {subject} and pass each setting with `--set`, {AS_TOML}"),
    };
    let error = Diagnostic::new("a setting among steps", setting.span.clone(), "expected a step");
    Some(error.hint(hint))
}

fn is_setting(line: &str) -> bool {
    if line.starts_with('[') {
        return header(line).is_some() && sets_scenario_key(line);
    }
    let Some(key) = leading_key(line) else { return false };

    // A shell allows no space before the `=` of a variable, and only a setting can have a `-` or `.`.
    let is_variable = line.starts_with(&format!("{key}=")) && !key.contains(['-', '.']);
    if is_variable {
        return is_top_level_value(key) && !line.contains(['$', '`']);
    }
    // Any other key could begin a step, as in `echo === title ===`.
    sets_scenario_key(line) || full_key(key).is_some()
}

fn header(line: &str) -> Option<&str> {
    leading_key(line).filter(|_| line.starts_with('['))
}

/// Returns true for a top-level key that is not a table, such as `seed`.
fn is_top_level_value(key: &str) -> bool {
    // These keys are optional, so their type is a list that includes `null`.
    SCHEMA["properties"][key].get("type").is_some_and(Json::is_array)
}

/// Returns the key that `--set` takes for a setting outside any table.
fn full_key(key: &str) -> Option<String> {
    if is_top_level_value(key) {
        return Some(key.to_owned());
    }
    match key.split_once('.') {
        Some((table, name)) => qualified(table, name),
        None => qualified("cluster", key).or_else(|| qualified("config", key)),
    }
}

fn key_in_table(table: &str, line: &str) -> Option<String> {
    qualified(table, leading_key(line)?)
}

/// Returns the dotted key of a setting that exists. An array of tables has none.
fn qualified(table: &str, key: &str) -> Option<String> {
    if table == "config" {
        return config_directive(key).map(|directive| format!("config.{directive}"));
    }
    let is_array = SCHEMA["properties"][table].get("items").is_some();
    (!is_array && table_has_key(&SCHEMA, table, key)).then(|| format!("{table}.{key}"))
}
