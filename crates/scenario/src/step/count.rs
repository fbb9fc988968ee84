//! A number of nodes that are chosen when the script reaches a step, as in `kill 499 masters`.

use std::ops::Range;

use crate::diagnostic::Diagnostic;
use crate::node_directory::NodeDirectory;
use crate::step::{Selector, words_from_verb};
use crate::units::{is_digits, plural};
use crate::words::{Line, offset_in};
use sim_engine::NodeNo;

/// The verbs that act on running nodes.
const VERBS: [&str; 8] =
    ["kill", "stop", "segfault", "restart", "pause", "power-off", "reboot", "partition"];

/// The words `N masters`, `N replicas` or `N nodes` after the verb of a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeCount {
    pub count: usize,
    /// The nodes to choose from.
    pub selector: Selector,
    /// The position of the two words in the step's text.
    range: Range<usize>,
}

pub(super) fn selector_of(noun: &str) -> Option<Selector> {
    match noun {
        "master" | "masters" | "primary" | "primaries" => Some(Selector::AnyMaster),
        "replica" | "replicas" | "slave" | "slaves" => Some(Selector::AnyReplica),
        "node" | "nodes" => Some(Selector::AnyNode),
        _ => None,
    }
}

impl NodeCount {
    /// Finds the count in a step that is in canonical form.
    #[must_use]
    pub fn find(text: &str) -> Option<NodeCount> {
        let mut words = words_from_verb(text);
        let verb = words.next()?;
        let number = words.next()?;
        let noun = words.next()?;
        if !VERBS.contains(&verb) || !is_digits(number) {
            return None;
        }

        Some(NodeCount {
            count: number.parse().unwrap_or(usize::MAX),
            selector: selector_of(noun)?,
            range: offset_in(text, number)..offset_in(text, noun) + noun.len(),
        })
    }

    /// Returns the step's text with `nodes` in place of the count.
    #[must_use]
    pub fn replace(&self, text: &str, nodes: &[NodeNo], directory: &NodeDirectory) -> String {
        let names: Vec<String> = nodes.iter().map(|&node| directory.name(node)).collect();
        let mut text = text.to_owned();
        text.replace_range(self.range.clone(), &names.join(" "));
        text
    }

    /// Replaces any count with sample nodes, so that the step can be validated before it runs.
    pub(crate) fn with_samples(
        text: String,
        line: &Line,
        directory: &NodeDirectory,
    ) -> Result<String, Diagnostic> {
        let Some(found) = NodeCount::find(&text) else { return Ok(text) };

        let members = directory.members().count();
        if !(1..=members).contains(&found.count) {
            let message = format!("cannot choose {}", &text[found.range]);
            let label = format!("expected at least 1 and at most {}", plural(members, "node"));
            return Err(Diagnostic::new(message, line.full_span(), label));
        }

        // A node that is named as well would be chosen with some seeds, and then be listed twice.
        let rest = text[found.range.end..].split_whitespace();
        let others: String = rest.take_while(|&word| word != "for").collect();
        if !matches!(others.as_str(), "" | "|rest") {
            let label = "only `| rest` and `for DURATION` can follow the count";
            return Err(Diagnostic::new(
                "a count must be the only target of a step",
                line.full_span(),
                label,
            ));
        }

        let samples: Vec<NodeNo> = directory.members().take(found.count).collect();
        Ok(found.replace(&text, &samples, directory))
    }
}
