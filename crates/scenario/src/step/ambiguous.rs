//! Decides whether `7000 run_id = x` compares a field of the node or a key with the same name.
//!
//! The parser sees one line, and always chooses the field. The name means a key if the script may
//! have stored that value under it.

use crate::condition::{Condition, fields};
use crate::diagnostic::Diagnostic;
use crate::pasted::programs::is_redis_command;
use crate::step::{self, Context, Entry, Statement, Step, is_comment, words_from_verb};
use crate::words::{Line, Word};
use sim_core::args;
use sim_engine::NodeNo;
use sim_node::clients::command;

/// The commands whose arguments include the whole value that they store.
const STORING_COMMANDS: [&str; 7] = ["set", "setnx", "setex", "psetex", "getset", "mset", "msetnx"];

/// The commands that never create a string.
const NON_STORING_COMMANDS: [&str; 5] = ["del", "unlink", "expire", "pexpire", "persist"];

/// A write to a key that has the name of a field.
#[derive(Debug)]
pub struct AmbiguousWrite {
    key: String,
    /// The possible values, or `None` if the value is computed.
    values: Option<Vec<String>>,
}

impl AmbiguousWrite {
    /// Returns the writes to keys that have the name of a node field, such as `set run_id x`, in a
    /// step or in a line of redis-cli input.
    #[must_use]
    pub fn find_all(text: &str) -> Vec<AmbiguousWrite> {
        let line = Line::detached(text);
        if is_comment(&line) {
            return Vec::new();
        }
        let Ok(words) = line.words() else { return Vec::new() };
        let words: Vec<String> = words.into_iter().map(|word| word.text).collect();

        // Skip the words before the Redis command. `wait` is a step as well as a command.
        let start = words.iter().position(|word| word != "wait" && is_redis_command(word));
        let Some(start) = start else { return Vec::new() };
        let command = args(&words[start..]);
        let Some(spec) = command::spec_of(&command) else { return Vec::new() };
        if command::is_query(&command) || NON_STORING_COMMANDS.contains(&spec.name) {
            return Vec::new();
        }

        let operands = &words[start + 1..];
        let keys: Vec<&str> = match spec.name {
            // Any string literal in a Lua script may be a key.
            "eval" | "evalsha" => {
                operands.iter().flat_map(|operand| operand.split(['\'', '"'])).collect()
            }
            "mset" | "msetnx" => operands.iter().step_by(2).map(String::as_str).collect(),
            // The destination is the second operand.
            "rename" | "renamenx" | "copy" | "bitop" => {
                operands.iter().skip(1).take(1).map(String::as_str).collect()
            }
            _ if spec.keys.first == 1 => operands.iter().take(1).map(String::as_str).collect(),
            _ => Vec::new(),
        };

        // The stored value is unknown if the command computes it, if it is on the next line
        // (`redis-cli -x`), or if it has a placeholder. Otherwise, it is one of the operands.
        let has_value = STORING_COMMANDS.contains(&spec.name) && operands.len() > 1;
        let may_have_placeholder = text.contains('{');
        let mut writes = Vec::new();
        for key in keys.into_iter().filter(|key| is_ambiguous(key)) {
            let values =
                if has_value && !may_have_placeholder { Some(operands.to_vec()) } else { None };
            writes.push(AmbiguousWrite { key: key.to_owned(), values });
        }
        writes
    }

    fn may_store(&self, value: &str) -> bool {
        self.values.as_ref().is_none_or(|values| values.iter().any(|stored| stored == value))
    }
}

/// Returns true if the parser reads `name` as a field, although it may be meant as a key.
fn is_ambiguous(name: &str) -> bool {
    name != "state"
        && !name.starts_with("cluster_")
        && fields::is_reserved(name)
        && !fields::is_likely_key(name)
}

/// The part `NAME = VALUE` of a condition, where the name is ambiguous.
pub(crate) struct AmbiguousComparison<'l> {
    line: &'l Line,
    name: Word,
    value: String,
    is_negated: bool,
}

impl<'l> AmbiguousComparison<'l> {
    /// Finds the first `NAME = VALUE` in an `expect` or `wait` step where `NAME` could be either a
    /// key or a field of the node.
    pub(crate) fn find(line: &'l Line) -> Option<AmbiguousComparison<'l>> {
        if !line.text.contains('=')
            || !matches!(words_from_verb(&line.text).next(), Some("expect" | "wait"))
        {
            return None;
        }

        let words = line.words().ok()?;
        for [name, operator, value] in words.array_windows() {
            if operator.text == "=" && !name.quoted && is_ambiguous(&name.text) {
                return Some(AmbiguousComparison {
                    line,
                    name: name.clone(),
                    value: value.text.clone(),
                    is_negated: words.iter().any(|word| word.is_keyword("not")),
                });
            }
        }
        None
    }

    /// Decides whether the name means a key or a field, and returns the parsed step with a
    /// warning. Returns `None` if the script does not write the key.
    ///
    /// `earlier` are the writes before this step, and `all` those of the whole script.
    pub(crate) fn resolve(
        &self,
        earlier: &[AmbiguousWrite],
        all: &[AmbiguousWrite],
        context: Context<'_>,
    ) -> Option<(Entry, Diagnostic)> {
        let name = &self.name.text;
        if !earlier.iter().chain(all).any(|write| write.key == *name) {
            return None;
        }

        let as_key = self.as_key(context)?;
        let key_may_hold_value =
            earlier.iter().any(|write| write.key == *name && write.may_store(&self.value));
        let (entry, meaning) = match step::parse(self.line, context) {
            Ok(as_field) if !key_may_hold_value => (as_field, "the field"),
            // In this case, `as_key` already holds the condition "key or field".
            Ok(as_field) if self.accepts_both(&as_field) => (as_key, "whichever has this value"),
            _ => (as_key, "the key"),
        };

        let message = format!("`{name} = {}` compares {meaning}", self.value);
        let label = "both a key that the script writes and a field of a node";
        let warning = Diagnostic::new(message, self.name.span.clone(), label);
        Some((entry, warning.hint(self.hint())))
    }

    /// Names the unambiguous spellings of the key and of the field.
    fn hint(&self) -> String {
        let name = &self.name.text;
        let field = if fields::is_info_field(name) {
            format!("info {name}")
        } else if fields::is_short_counter(name) {
            format!("cluster_{name}")
        } else {
            return format!("write `'{name}'` for the key");
        };
        format!("write `'{name}'` for the key, or `{field}` for the field")
    }

    /// Returns true if a match of either the key or the field is enough. After `set role master`,
    /// `7000 role = master` is plausible in both senses.
    fn accepts_both(&self, as_field: &Entry) -> bool {
        !self.is_negated
            && matches!(as_field, Entry::Step { step, .. } if step.condition().is_some())
    }

    /// Parses the line as if the name were quoted. If both readings are plausible, the resulting
    /// condition accepts either.
    fn as_key(&self, context: Context<'_>) -> Option<Entry> {
        let name = &self.name;
        let mut quoted = self.line.clone();
        quoted.replace(name.at..name.at + name.text.len(), &format!("'{}'", name.text));

        let mut entry = step::parse(&quoted, context).ok()?;
        let Entry::Step { step, .. } = &mut entry else { return None };
        let (Step::Expect(condition) | Step::WaitUntil(condition, _)) = step else { return None };

        if let Ok(as_field) = step::parse(self.line, context)
            && self.accepts_both(&as_field)
            && let Entry::Step { step: field_step, .. } = as_field
        {
            *condition =
                Condition::any_of(vec![condition.clone(), field_step.condition()?.clone()]);
        }
        Some(entry)
    }

    /// Returns true if `condition` uses the ambiguous name as a key.
    fn is_key_in(&self, condition: &Condition) -> bool {
        condition
            .contains(&|part| matches!(part, Condition::Key(_, key, _) if *key == self.name.text))
    }
}

/// Parses a line again once its placeholders have their values. An ambiguous name keeps the meaning
/// that it has in `planned`. Also returns the nodes of each host or zone that the line names.
///
/// # Errors
/// Fails if the line is not a valid step.
pub fn reparse(
    line: &Line,
    planned: &Step,
    context: Context<'_>,
) -> Result<(Entry, Vec<Vec<NodeNo>>), Diagnostic> {
    if let Some(condition) = planned.condition()
        && let Some(comparison) = AmbiguousComparison::find(line)
        && comparison.is_key_in(condition)
        && let Some(entry) = comparison.as_key(context)
    {
        return Ok((entry, Vec::new()));
    }
    let (entry, remarks) = Statement::of(line.clone(), context.roster, None)?.parse(context)?;
    Ok((entry, remarks.failure_domains))
}
