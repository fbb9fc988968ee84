//! Detects unknown `{placeholders}` in steps.
//!
//! In a comment step, every unknown placeholder is an error. In a command, braces may be a hash
//! tag, so only likely typos are reported.

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostic::{Diagnostic, Topic};
use crate::roster::Roster;
use crate::step;
use crate::suggest;
use crate::template::{self, BoundValue, TemplatePiece};
use crate::words::Line;

/// The minimum length of a placeholder that can be reported as a typo. Shorter hash tags often
/// resemble a name by accident.
const MIN_TYPO_LENGTH: usize = 4;

/// The placeholders that are in scope for a step.
pub(super) struct PlaceholderScope<'a> {
    pub(super) roster: &'a Roster,
    /// The names defined by earlier `let` steps, each with a sample value.
    pub(super) names: &'a BTreeMap<String, BoundValue>,
    /// The names defined anywhere in the script.
    pub(super) all_names: &'a BTreeSet<String>,
    /// Whether the step is inside a `repeat` block.
    pub(super) repeated: bool,
}

impl PlaceholderScope<'_> {
    /// Returns an error for the first unknown placeholder in a comment step.
    pub(super) fn in_comment(&self, line: &Line) -> Option<Diagnostic> {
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
            Some(("not defined".to_owned(), hint))
        })
    }

    /// Returns an error for the first placeholder that is clearly a mistake rather than a hash tag.
    pub(super) fn in_step(&self, line: &Line) -> Option<Diagnostic> {
        self.find(line, |inner| {
            let problem = |label: &str, hint: String| Some((label.to_owned(), hint));
            if self.is_known(inner) || inner == "n" {
                return None;
            }
            if inner == "round" {
                let hint = "wrap the step in `{ repeat = 3, steps = […] }`";
                return problem("not inside a `repeat` block", hint.to_owned());
            }
            let name = inner.strip_suffix(".id").or(inner.strip_suffix(".port"));
            let of = name.unwrap_or(inner);
            if self.all_names.contains(of) && !self.names.contains_key(of) {
                let hint = format!("move `let {of} = …` before this step");
                return problem("used before it is defined", hint);
            }
            if name.is_some() {
                let nodes = self.roster.names();
                let known = nodes.iter().chain(self.nodes_named()).map(String::as_str);
                let near = suggest::nearest(of, known);
                let hint = match near {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => "use a port or a name defined by `let`".to_owned(),
                };
                return problem("unknown node", hint);
            }
            let known = self.names.keys().map(String::as_str).chain(["round"]);
            let near = suggest::nearest(inner, known).filter(|_| inner.len() >= MIN_TYPO_LENGTH)?;
            problem("not defined", format!("did you mean `{{{near}}}`?"))
        })
    }

    fn find(
        &self,
        line: &Line,
        is_wrong: impl Fn(&str) -> Option<(String, String)>,
    ) -> Option<Diagnostic> {
        template::pieces(&line.text).into_iter().find_map(|piece| {
            let TemplatePiece::Pair(at, inner) = piece else { return None };
            let (label, hint) = is_wrong(inner)?;
            let message = format!("unknown placeholder `{{{inner}}}`");
            let span = line.source_span(at..at + inner.len() + 2);
            let hint = format!("{hint}\nfor literal braces, write `{{{{{inner}}}}}`");
            Some(Diagnostic::new(message, span, label).hint(hint).about(Topic::UnknownNode))
        })
    }

    fn is_known(&self, inner: &str) -> bool {
        let named = |name: &str| self.names.get(name).copied();
        match template::resolve(inner, self.roster, named) {
            Some(template::PlaceholderValue::Round) => self.repeated,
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
        let round = self.repeated.then(|| "round".to_owned());
        let names = self.names.keys().cloned();
        let nodes = self.nodes_named();
        let parts = nodes.flat_map(|name| [format!("{name}.id"), format!("{name}.port")]);
        let mut known: Vec<String> = round.into_iter().chain(names).chain(parts).collect();
        let first = self.roster.all().next().map(|node| self.roster.name(node));
        known.extend(
            first.into_iter().flat_map(|name| [format!("{name}.id"), format!("{name}.port")]),
        );
        known
    }
}

/// Returns the names that `let` steps define in `lines`.
pub(super) fn defined_names<'t>(lines: impl Iterator<Item = &'t str>) -> BTreeSet<String> {
    let name = |line: &'t str| {
        let mut words = step::from_verb(line);
        words.next().filter(|&verb| verb == "let")?;
        words.next().map(str::to_owned)
    };
    lines.filter_map(name).collect()
}
