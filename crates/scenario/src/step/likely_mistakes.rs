//! Warns about words that a step treats as data, although their author probably meant them as part
//! of the script.
//!
//! A Redis command accepts any arguments, so `set foo bar, kill 7002` is a valid step. Quoting the
//! word in question always avoids the warning.

use crate::diagnostic::Diagnostic;
use crate::pasted::pipeline::{CommentSyntax, Pipeline};
use crate::pasted::programs::has_no_cluster_effect;
use crate::source::ByteSpan;
use crate::step::phrases::looks_like_node;
use crate::step::sequence::{skip_fillers, starts_step};
use crate::step::{
    self, CliRunMode, Command, Context, Entry, Step, normalise_with_names, words_from_verb,
};
use crate::units;
use crate::words::{Line, Word};
use sim_core::args;
use sim_node::clients::command;

const QUOTE_DATA_HINT: &str = "quote the argument if it is data";

/// The words of a CLUSTER command that are followed by a node ID.
const WORDS_BEFORE_ID: [&str; 8] = [
    "forget",
    "replicate",
    "replicas",
    "slaves",
    "count-failure-reports",
    "node",
    "migrating",
    "importing",
];

/// A valid line of a script, before its placeholders are expanded.
pub(crate) struct WrittenStep<'a> {
    pub(crate) written: &'a Line,
    pub(crate) canonical: &'a Line,
    pub(crate) context: Context<'a>,
    /// Replaces the placeholders in a text with sample values.
    pub(crate) expand: &'a dyn Fn(&str) -> String,
}

impl WrittenStep<'_> {
    /// Returns a warning for the most likely misreading, if any. `entry` is the parsed line.
    pub(crate) fn warning(&self, entry: &Entry) -> Option<Diagnostic> {
        let Entry::Step { step, .. } = entry else { return self.step_in_arguments() };
        match step {
            Step::Command(Command::RedisCli(_)) | Step::Send(_) | Step::Subscribe(_) => {
                self.step_in_arguments().or_else(|| self.stray_arguments(step))
            }
            Step::Command(Command::NoOp)
            | Step::ExpectReply(_)
            | Step::WaitReply(..)
            | Step::WaitForPods => self.step_in_arguments(),
            Step::Note(_) => self.step_in_note(),
            _ => None,
        }
    }

    /// Finds a step among the arguments of a command.
    fn step_in_arguments(&self) -> Option<Diagnostic> {
        let text = self.written.text.as_str();
        for (separator, next) in clauses(text, &mask_quoted(text)) {
            // In `on 7000, 7001 ping`, the separator continues a node list.
            let previous = text[..separator.start].trim_end().rsplit([' ', ',']).next();
            let is_node = |word| looks_like_node(word, self.context.roster);
            if previous.is_some_and(is_node) && next.split(' ').next().is_some_and(is_node) {
                continue;
            }

            // `a,ping` and `rock and stop` are plausible data, so they need more evidence.
            let after = &text[separator.end..];
            let is_bare_and = &text[separator.clone()] == "and" && !after.starts_with(" then ");
            let is_weak = is_bare_and || !after.starts_with(' ');
            let is_step = if is_weak {
                next.contains(' ') && self.is_valid_step(next)
            } else {
                starts_step(next, self.context.roster)
                    || next.starts_with("repeat ")
                    || self.is_valid_step(next)
            };
            if is_step {
                let hint = format!("write `{next}` as a separate step, or {QUOTE_DATA_HINT}");
                return Some(self.not_run_warning(separator, next).hint(hint));
            }
        }
        None
    }

    /// Finds a step in the text of `note`. A `#` is generally known to extend to the end of the line.
    fn step_in_note(&self) -> Option<Diagnostic> {
        let text = self.written.text.as_str();
        if words_from_verb(text).next() != Some("note") {
            return None;
        }

        for (separator, next) in clauses(text, text) {
            // Prose often starts with the name of a command, as in "get ready".
            let is_command = next.split(' ').next().is_some_and(step::is_direct);
            if !is_command && next.contains(' ') && self.is_valid_step(next) {
                let hint =
                    format!("write `{next}` as a separate step, or start the comment with `#`");
                return Some(self.not_run_warning(separator, next).hint(hint));
            }
        }
        None
    }

    /// Returns the text of a `#` comment if it is a valid command of redis-cli or of a container tool,
    /// which was probably copied with root's prompt.
    pub(crate) fn command_in_comment(&self) -> Option<&str> {
        let text = self.written.text.trim_start().strip_prefix('#')?.trim();
        let line =
            normalise_with_names(Line::detached(&(self.expand)(text)), self.context.roster).ok()?;
        let Ok(Entry::Step { step, .. }) = step::parse(&line, self.context) else { return None };
        let Step::Command(Command::RedisCli(cli)) = &step else {
            let is_for_tool = text.split_whitespace().next().is_some_and(step::is_container_tool);
            return (is_for_tool && step.kind().changes_cluster()).then_some(text);
        };

        // Prose can also begin with "redis-cli", or with the name of a Redis command.
        let is_complete = match cli.command() {
            _ if matches!(cli.mode, CliRunMode::Direct(_)) => false,
            [] if cli.is_cluster_manager() => cli
                .words
                .iter()
                .any(|word| word.contains([':', '.']) && word.ends_with(char::is_numeric)),
            [] => !cli.words.is_empty(),
            words => command::has_valid_arity(&args(words.iter().cloned())),
        };
        is_complete.then_some(text)
    }

    fn not_run_warning(&self, separator: ByteSpan, next: &str) -> Diagnostic {
        let message = format!("`{next}` does not run as a step");
        Diagnostic::new(message, self.written.source_span(separator), "the step does not end here")
    }

    fn is_valid_step(&self, text: &str) -> bool {
        // These words are plausible data, and nothing is lost if they do not run.
        if text.split(' ').next().is_some_and(has_no_cluster_effect) {
            return false;
        }
        let line = normalise_with_names(Line::detached(&(self.expand)(text)), self.context.roster);
        match line.and_then(|line| step::parse(&line, self.context)) {
            Ok(Entry::Step { step, .. }) => !matches!(step, Step::Note(_)),
            Ok(Entry::Input(_)) | Err(_) => false,
        }
    }

    /// Finds a comment, a test, a target or a time at the end of a command.
    fn stray_arguments(&self, step: &Step) -> Option<Diagnostic> {
        let mut words = self.canonical.words().ok()?;
        if matches!(step, Step::Command(_)) {
            words = Pipeline::split(self.canonical, CommentSyntax::LoneHash)
                .ok()?
                .command
                .words()
                .ok()?;
        } else if let Some(sign) = words.iter().rev().skip(1).find(|word| word.is_keyword("#")) {
            return Some(sent_as_data_warning("#", sign, "write the comment as a separate step"));
        }

        let [before @ .., keyword, value] = words.as_slice() else { return None };
        if keyword.quoted {
            return None;
        }
        let has_word = |name: &str| before.iter().any(|word| word.text.eq_ignore_ascii_case(name));
        let text = &value.text;
        let is_node = !value.quoted && self.context.roster.find(&(self.expand)(text)).is_ok();
        let is_duration = !value.quoted && units::positive_duration(text).is_ok();

        let keyword_text = keyword.text.to_ascii_lowercase();
        if is_node && has_word("cluster") && WORDS_BEFORE_ID.contains(&keyword_text.as_str()) {
            let name = text.trim_matches(['{', '}']);
            let message = format!("`{text}` is not a node ID");
            let warning =
                Diagnostic::new(message, value.span.clone(), "the server replies with an error");
            return Some(warning.hint(format!("write `{{{name}.id}}`, or {QUOTE_DATA_HINT}")));
        }

        // In `set matches 5`, the keyword is the key.
        if is_key_and_value(step) {
            return None;
        }
        let fix = match keyword_text.as_str() {
            // `=` is part of the syntax of XTRIM.
            "=" | "==" | "!=" | "contains" | "matches" if !has_word("xtrim") => {
                format!("to check the reply, write `expect COMMAND {keyword_text} {text}`")
            }
            "on" | "via" if is_node => {
                format!("write `on {text} COMMAND` or `send via {text} COMMAND`")
            }
            "after" if is_duration => format!("put the step `wait {text}` before this one"),
            "for" | "within" if is_duration => format!("put the step `wait {text}` after this one"),
            _ => return None,
        };
        Some(sent_as_data_warning(&format!("{} {text}", keyword.text), keyword, &fix))
    }
}

fn sent_as_data_warning(text: &str, first: &Word, fix: &str) -> Diagnostic {
    let message = format!("`{text}` is sent to the server");
    Diagnostic::new(message, first.span.clone(), "this is an argument of the command")
        .hint(format!("{fix}, or {QUOTE_DATA_HINT}"))
}

/// Returns true if the step's command has the form `NAME KEY VALUE`.
fn is_key_and_value(step: &Step) -> bool {
    let words = match step {
        Step::Command(Command::RedisCli(cli)) => args(cli.command()),
        Step::Send(query) => args(query.command_at(0)),
        _ => return false,
    };
    words.len() == 3 && command::spec_of(&words).is_some_and(|spec| spec.keys.first == 1)
}

/// Returns `text` with its quoted and escaped bytes masked, and without a trailing comment.
fn mask_quoted(text: &str) -> String {
    let mut masked = String::with_capacity(text.len());
    let mut open_quote = None;
    let mut is_escaped = false;
    for c in text.chars() {
        if is_escaped || open_quote.is_some() {
            masked.extend(std::iter::repeat_n('_', c.len_utf8()));
        } else {
            masked.push(c);
        }

        match (open_quote, c) {
            _ if is_escaped => is_escaped = false,
            (None | Some('"'), '\\') => is_escaped = true,
            (None, '"' | '\'') => open_quote = Some(c),
            (Some(quote), _) if quote == c => open_quote = None,
            _ => {}
        }
    }
    masked.truncate(masked.find(" # ").unwrap_or(masked.len()));
    masked
}

/// Returns the range of each separator in `masked`, with the part of `text` up to the next one.
fn clauses<'t>(text: &'t str, masked: &str) -> Vec<(ByteSpan, &'t str)> {
    let mut separators = Vec::new();
    for pattern in [",", ";", "&&", " then ", " and "] {
        let padding = usize::from(pattern.starts_with(' '));
        for (start, _) in masked.match_indices(pattern) {
            separators.push(start + padding..start + pattern.len() - padding);
        }
    }
    separators.sort_by_key(|separator| separator.start);
    // `, and then` is a single separator.
    separators.dedup_by(|next, first| {
        let after = &masked[first.end..];
        next.end <= masked.len() - skip_fillers(after).len()
    });

    let mut clauses = Vec::new();
    for (index, separator) in separators.iter().enumerate() {
        let end = separators.get(index + 1).map_or(masked.len(), |next| next.start);
        clauses.push((separator.clone(), skip_fillers(&text[separator.end..end]).trim_end()));
    }
    clauses
}
