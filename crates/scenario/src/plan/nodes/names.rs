//! Gives nodes the names in `[cluster] names` and `[[node]] name`.

use crate::diagnostic::Diagnostic;
use crate::file::NodeNames;
use crate::located::Located;
use crate::plan::nodes::{Builder, ranges};
use crate::source::ByteSpan;
use crate::step;
use crate::units::plural;
use sim_engine::NodeNo;

/// The maximum length of a name, which is that of a DNS label.
pub(super) const LENGTH_MAX: usize = 63;

impl Builder<'_, '_> {
    /// Names the nodes of `[cluster]` in order.
    pub(super) fn assign_names(&mut self, names: &Located<NodeNames>) {
        let span = &names.span;
        let names = match ranges::expand_all(&names.value, &ranges::NAMES) {
            Ok(names) => names,
            Err(label) => {
                self.reader.report(Diagnostic::new("invalid `names`", span.clone(), label));
                return;
            }
        };

        let nodes = self.roster.len();
        let counts = format!("{} for {}", plural(names.len(), "name"), plural(nodes, "node"));
        if names.len() > nodes {
            let error = Diagnostic::new("too many names", span.clone(), counts);
            self.reader.report(error.hint(
                "check `masters` and `replicas-per-master`, or add the other nodes as `[[node]]` \
                 tables, each with a `name`",
            ));
            return;
        }
        // A sweep can vary the size of the cluster.
        if names.len() < nodes {
            self.reader.note(Some(format!("`names` has {counts}, so the others have no name")));
        }

        for (node, name) in self.roster.all().zip(&names) {
            let is_valid = self.assign_name(node, name, span);
            if !is_valid {
                return;
            }
        }
    }

    /// Names a node. Returns false after reporting an error.
    pub(super) fn assign_name(&mut self, node: NodeNo, name: &str, span: &ByteSpan) -> bool {
        let label = if !is_host_name(name) {
            format!(
                "expected a letter, then letters, digits, `-`, `_` and `.`, at most {LENGTH_MAX} in all"
            )
        } else if step::is_reserved_word(name) {
            format!("this word has a meaning in steps; use a name such as `{name}-1`")
        } else if self.roster.find(name).is_ok_and(|other| other != node) {
            "another node has this name".to_owned()
        } else {
            self.roster.set_name(node, name);
            return true;
        };

        let shown: String = name.chars().take(LENGTH_MAX + 1).collect();
        let message = format!("invalid node name `{}`", shown.escape_debug());
        self.reader.report(Diagnostic::new(message, span.clone(), label));
        false
    }
}

/// Returns true if `name` is safe in a step, in a shell and in markup, and is no port or address.
fn is_host_name(name: &str) -> bool {
    name.len() <= LENGTH_MAX
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}
