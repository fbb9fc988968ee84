//! Detects unknown `{placeholders}` in steps.
//!
//! In a `note`, every unknown placeholder is an error. In a command or a pasted `#` comment, braces
//! may be a hash tag, so only likely typos are reported.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::NodeDirectory;
use crate::step::{self, Entry, Step};
use crate::suggest;
use crate::template::{self, BoundValue, TemplatePiece};
use crate::words::Line;

/// The minimum length of a placeholder that can be reported as a typo. Shorter hash tags often
/// resemble a name by accident.
const MIN_TYPO_LENGTH: usize = 4;

/// Common names of loop counters, which are unlikely to be hash tags inside a loop.
const COUNTER_NAMES: [&str; 6] = ["i", "N", "idx", "index", "iter", "iteration"];

/// The placeholders that are in scope for a step.
pub(super) struct PlaceholderScope<'a> {
    pub(super) roster: &'a NodeDirectory,
    /// The names defined by earlier `let` steps, each with a sample value.
    pub(super) names: &'a BTreeMap<String, BoundValue>,
    /// The names defined anywhere in the script.
    pub(super) all_names: &'a BTreeSet<String>,
    /// Whether the step is inside a `repeat` block.
    pub(super) in_repeat: bool,
}

/// The reason why a placeholder is invalid.
struct PlaceholderProblem {
    label: &'static str,
    hint: String,
}

impl PlaceholderScope<'_> {
    /// Returns an error for the first unknown placeholder in a `note`.
    pub(super) fn check_note(&self, line: &Line) -> Option<Diagnostic> {
        self.find(line, |inner| {
            if self.is_known(inner) {
                return None;
            }
            let known = self.known();
            let near = suggest::nearest(inner, known.iter().map(String::as_str));
            let hint = match near {
                Some(near) => format!("did you mean `{{{near}}}`?"),
                None => format!("use one of: {}", known.join(", ")),
            };
            Some(PlaceholderProblem { label: "not defined", hint })
        })
    }

    /// Returns an error for the first placeholder that is clearly a mistake rather than a hash tag.
    pub(super) fn check_step(&self, line: &Line) -> Option<Diagnostic> {
        self.find(line, |inner| self.problem_in_step(inner))
    }

    /// Returns a warning for the first pair of braces that looks like a loop counter, but is sent
    /// as it is. `entry` is the parsed line.
    pub(super) fn literal_counter(&self, line: &Line, entry: &Entry) -> Option<Diagnostic> {
        let has_times = match entry {
            Entry::Step {
                step: Step::Send(query) | Step::ExpectReply(query) | Step::WaitReply(query, _),
                ..
            } => query.has_explicit_count,
            _ => false,
        };
        let fix = if has_times {
            "write `{n}` for the iteration of `times`"
        } else if self.in_repeat {
            "write `{round}` for the iteration of `repeat`"
        } else {
            "give the step a count, as in `send 100 times set key:{n} value`"
        };

        for piece in template::pieces(&line.text) {
            let TemplatePiece::Braced(start, inner) = piece else { continue };
            let is_stray = match inner {
                "n" => !has_times,
                _ => (has_times || self.in_repeat) && COUNTER_NAMES.contains(&inner),
            };
            if is_stray && !self.is_known(inner) {
                let message = format!("`{{{inner}}}` is not replaced in this step");
                let span = line.source_span(start..start + inner.len() + "{}".len());
                let hint = format!("{fix}, or write `{{{{{inner}}}}}` for a hash tag");
                return Some(Diagnostic::new(message, span, "this is literal text").hint(hint));
            }
        }
        None
    }

    /// Checks the placeholder `{inner}` in a step. Returns `None` if it is valid, or if it may be a
    /// Redis hash tag, which also uses braces.
    fn problem_in_step(&self, inner: &str) -> Option<PlaceholderProblem> {
        // `{n}` is the repetition number of an `N times` query. Elsewhere, it gets a warning.
        if self.is_known(inner) || inner == "n" {
            return None;
        }
        if inner == "round" {
            let hint = "wrap the step in `{ repeat = 3, steps = […] }`".to_owned();
            return Some(PlaceholderProblem { label: "not inside a `repeat` block", hint });
        }

        let node = inner.strip_suffix(".id").or(inner.strip_suffix(".port"));
        let variable = node.unwrap_or(inner);
        if self.all_names.contains(variable) && !self.names.contains_key(variable) {
            let hint = format!("move `let {variable} = …` before this step");
            return Some(PlaceholderProblem { label: "used before it is defined", hint });
        }

        if let Some(node) = node {
            let nodes = self.roster.names();
            let known = nodes.iter().chain(self.nodes_named()).map(String::as_str);
            let hint = match suggest::nearest(node, known) {
                Some(nearest) => format!("did you mean `{nearest}`?"),
                None => "use a port or a name defined by `let`".to_owned(),
            };
            return Some(PlaceholderProblem { label: "unknown node", hint });
        }

        // Anything else is a hash tag, unless it looks like a misspelt variable.
        if inner.len() < MIN_TYPO_LENGTH {
            return None;
        }
        let known = self.names.keys().map(String::as_str).chain(["round"]);
        let nearest = suggest::nearest(inner, known)?;
        Some(PlaceholderProblem {
            label: "not defined",
            hint: format!("did you mean `{{{nearest}}}`?"),
        })
    }

    /// Returns an error for the first placeholder that `check` finds a problem with.
    fn find(
        &self,
        line: &Line,
        check: impl Fn(&str) -> Option<PlaceholderProblem>,
    ) -> Option<Diagnostic> {
        template::pieces(&line.text).into_iter().find_map(|piece| {
            let TemplatePiece::Braced(start, inner) = piece else { return None };
            let PlaceholderProblem { label, hint } = check(inner)?;

            let message = format!("unknown placeholder `{{{inner}}}`");
            let span = line.source_span(start..start + inner.len() + "{}".len());
            let hint = format!("{hint}\nfor literal braces, write `{{{{{inner}}}}}`");
            Some(Diagnostic::new(message, span, label).hint(hint).with_topic(Topic::UnknownNode))
        })
    }

    fn is_known(&self, inner: &str) -> bool {
        let named = |name: &str| self.names.get(name).copied();
        match template::resolve(inner, self.roster, named) {
            Some(template::PlaceholderValue::Round) => self.in_repeat,
            meaning => meaning.is_some(),
        }
    }

    /// Returns the names of the `let` variables that are bound to nodes.
    fn nodes_named(&self) -> impl Iterator<Item = &String> {
        let is_node = |(_, named): &(&String, &BoundValue)| matches!(named, BoundValue::Node(_));
        self.names.iter().filter(is_node).map(|(name, _)| name)
    }

    /// Returns the valid placeholders, for use in hints.
    fn known(&self) -> Vec<String> {
        let mut known = Vec::new();
        if self.in_repeat {
            known.push("round".to_owned());
        }
        known.extend(self.names.keys().cloned());

        let example_node = self.roster.all().next().map(|node| self.roster.name(node));
        for node in self.nodes_named().chain(&example_node) {
            known.push(format!("{node}.id"));
            known.push(format!("{node}.port"));
        }
        known
    }
}

/// Returns the names that `let` steps define in `lines`.
pub(super) fn defined_names<'t>(lines: impl Iterator<Item = &'t str>) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for line in lines {
        let mut words = step::words_from_verb(line);
        if words.next() == Some("let")
            && let Some(name) = words.next()
        {
            names.insert(name.to_owned());
        }
    }
    names
}
