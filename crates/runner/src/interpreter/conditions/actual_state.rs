//! Describes the actual cluster state when a condition fails.
//!
//! A description only states facts, so the same text is correct for a condition and for its
//! negation.

use crate::interpreter::conditions::health::{RedirectScope, UnservedReason};
use crate::interpreter::conditions::{
    WatchedCondition, describe_status, entries_for, epochs_differ, has_status, is_frozen,
    numeric_info_field,
};
use crate::interpreter::output_check::{CheckedOutput, OutputSearchResult};
use crate::interpreter::reasons::{ClusterDownReason, format_names, name_of};
use crate::interpreter::truth::Truth;
use crate::interpreter::view::{ClusterView, KeyValue, PeerEntry};
use sim_core::Slot;
use sim_engine::NodeNo;
use sim_scenario::condition::{
    ClusterInfoState, Condition, Field, FieldOperand, PEER_STATUSES, PeerStatus,
};
use sim_scenario::units::plural;

/// The number of nodes to describe if none of them fails the condition.
const DESCRIBED_NODES_MAX: usize = 3;
const NO_RUNNING_NODES: &str = "no node is running";

impl WatchedCondition<'_> {
    /// Describes the part of the cluster's state that a condition refers to.
    pub(crate) fn describe(&self, view: &dyn ClusterView, condition: &Condition) -> String {
        match condition {
            // Compound conditions.
            Condition::Not(inner) => self.describe(view, inner),
            Condition::EachRunning(_) | Condition::Each(_) | Condition::All(_) => {
                self.describe_parts(view, condition)
            }

            // Conditions on the whole cluster.
            Condition::Cluster(_) => self.group_by_answer(
                view,
                |node| ClusterDownReason::of(self.plan, view, node),
                describe_state,
            ),
            Condition::Healthy => self.describe_health(view),
            Condition::Served => {
                match UnservedReason::find(self.plan, view, RedirectScope::ServingMasters) {
                    Some(unserved) => unserved.describe(self.plan, view),
                    None => "all slots are served".to_owned(),
                }
            }
            Condition::Settled | Condition::NodesAgree => self.describe_agreement(view),
            Condition::EpochsDiffer => self.describe_epochs(view),
            Condition::SlotOwner(slot, _) => self.describe_owners(view, *slot),
            Condition::RangeOwner(first, last, owner) => {
                let slot =
                    self.first_slot_not_owned_by(view, *first, *last, *owner).unwrap_or(*first);
                format!("for slot {slot}, {}", self.describe_owners(view, slot))
            }

            // Conditions on one node.
            Condition::Running(node, _) => {
                format!("{} is {}", self.plan.name(*node), describe_status(view, *node))
            }
            Condition::State(node, _)
            | Condition::SlotCount(node, ..)
            | Condition::KnownNodes(node, _)
            | Condition::Field(node, ..)
            | Condition::PeerStatus(node, ..)
            | Condition::Key(node, ..)
                if is_frozen(view.status(*node)) =>
            {
                self.describe(view, &Condition::Running(*node, true))
            }
            Condition::State(node, _) => self.describe_node(view, *node, &|| {
                let reason = ClusterDownReason::of(self.plan, view, *node);
                format!("reports {}", describe_state(&reason, false))
            }),
            Condition::SlotCount(node, ..) => self.describe_node(view, *node, &|| {
                let count = view.myself(*node).map_or(0, |myself| myself.slot_count);
                format!("owns {}", plural(usize::from(count), "slot"))
            }),
            Condition::KnownNodes(node, _) => self.describe_node(view, *node, &|| {
                format!("knows {}", plural(view.known_nodes(*node).unwrap_or(0), "node"))
            }),
            Condition::Field(node, field, _, operand) => self.describe_node(view, *node, &|| {
                describe_fields(&view.info(*node).unwrap_or_default(), field, operand)
            }),
            Condition::PeerStatus(node, subject, _) => {
                self.describe_node(view, *node, &|| self.describe_entries(view, *node, *subject))
            }
            Condition::Key(node, key, _) => {
                let name = self.plan.name(*node);
                match view.key(*node, key) {
                    Some(KeyValue::Missing) if view.is_loading(*node) => {
                        format!("{name} is loading its data")
                    }
                    Some(value) => format!("{name} {}", describe_key(key, &value)),
                    None if view.is_unresponsive(*node) => format!("{name} is not responding"),
                    None => format!("{name} is not running"),
                }
            }

            Condition::Output(text) => describe_output(self.output, text),
        }
    }

    /// Returns a node's name, followed by `details` or by the reason why it has no cluster state.
    fn describe_node(
        &self,
        view: &dyn ClusterView,
        node: NodeNo,
        details: &dyn Fn() -> String,
    ) -> String {
        let name = self.plan.name(node);
        if view.state_ok(node).is_some() {
            format!("{name} {}", details())
        } else if view.is_unresponsive(node) {
            format!("{name} is not responding")
        } else if view.is_up(node) {
            format!("{name} is not in cluster mode")
        } else {
            format!("{name} is not running")
        }
    }

    /// Describes the entries for `subject` in the node table of `node`.
    fn describe_entries(&self, view: &dyn ClusterView, node: NodeNo, subject: NodeNo) -> String {
        let entries: Vec<String> =
            entries_for(view, node, subject).map(|peer| self.describe_flags(view, &peer)).collect();
        if entries.is_empty() {
            format!("does not know {}", self.plan.name(subject))
        } else if node == subject {
            format!("sees itself as {}", entries.join("; "))
        } else {
            format!("sees {} as {}", self.plan.name(subject), entries.join("; "))
        }
    }

    fn describe_health(&self, view: &dyn ClusterView) -> String {
        let is_ok = Condition::Cluster(ClusterInfoState::Ok);
        if self.value_of(view, &is_ok) == Truth::True
            && let Some(unserved) = UnservedReason::find(self.plan, view, RedirectScope::AllNodes)
        {
            return unserved.describe(self.plan, view);
        }
        self.describe(view, &is_ok)
    }

    fn describe_epochs(&self, view: &dyn ClusterView) -> String {
        self.group_by_answer(
            view,
            |node| epochs_differ(view, node),
            |differ, _| {
                let masters = if *differ { "no two masters" } else { "two masters" };
                format!("that {masters} have the same config epoch")
            },
        )
    }

    /// Describes the first false subcondition, or the first few subconditions if they all hold.
    fn describe_parts(&self, view: &dyn ClusterView, condition: &Condition) -> String {
        if let Some(unmet) = self.first_false_part(view, condition) {
            return self.describe(view, unmet);
        }

        let mut parts =
            super::subconditions(self.plan, view, condition).map(|part| self.describe(view, part));
        let mut described: Vec<String> = parts.by_ref().take(DESCRIBED_NODES_MAX).collect();
        if described.is_empty() {
            return NO_RUNNING_NODES.to_owned();
        }
        if parts.next().is_some() {
            described.push("…".to_owned());
        }
        described.join("; ")
    }

    /// Describes a node table entry using the flag names of the condition language.
    fn describe_flags(&self, view: &dyn ClusterView, peer: &PeerEntry) -> String {
        let mut words = Vec::new();
        for &(word, status) in PEER_STATUSES.iter().filter(|(_, status)| has_status(peer, *status))
        {
            if status == PeerStatus::Replica
                && let Some(master) = peer.master
            {
                words.push(format!("{word} of {}", name_of(self.plan, view, master)));
            } else {
                words.push(word.to_owned());
            }
        }
        words.join(", ")
    }

    fn describe_owners(&self, view: &dyn ClusterView, slot: Slot) -> String {
        self.group_by_answer(
            view,
            |node| view.owner(node, slot),
            |owner, _| owner.map_or_else(|| "none".to_owned(), |id| name_of(self.plan, view, id)),
        )
    }

    /// Describes the first slot with a disputed owner. If there is none, lists the nodes that
    /// agree.
    fn describe_agreement(&self, view: &dyn ClusterView) -> String {
        let nodes: Vec<NodeNo> = self.responding_nodes(view).collect();
        let Some((&first, others)) = nodes.split_first() else {
            return NO_RUNNING_NODES.to_owned();
        };

        for slot in Slot::all() {
            let owner = view.owner(first, slot);
            if others.iter().any(|&node| view.owner(node, slot) != owner) {
                return format!("slot {slot}: {}", self.describe_owners(view, slot));
            }
        }

        if others.is_empty() {
            return format!("only {} is running", self.plan.name(first));
        }
        let names: Vec<String> = nodes.iter().map(|&node| self.plan.name(node)).collect();
        format!("{} agree", format_names(&names))
    }

    fn responding_nodes(&self, view: &dyn ClusterView) -> impl Iterator<Item = NodeNo> {
        self.plan.roster.members().filter(|&node| {
            super::is_active(self.plan, view, node) && view.state_ok(node).is_some()
        })
    }

    /// Groups the running nodes by their answer, as in `7000, 7001 report ok; 7002 reports fail`.
    /// The second argument of `describe` selects the plural form.
    fn group_by_answer<T: PartialEq>(
        &self,
        view: &dyn ClusterView,
        answer_of: impl Fn(NodeNo) -> T,
        describe: impl Fn(&T, bool) -> String,
    ) -> String {
        let mut groups: Vec<(T, Vec<String>)> = Vec::new();
        for node in self.responding_nodes(view) {
            let name = self.plan.name(node);
            let answer = answer_of(node);
            match groups.iter_mut().find(|(known, _)| *known == answer) {
                Some((_, names)) => names.push(name),
                None => groups.push((answer, vec![name])),
            }
        }
        if groups.is_empty() {
            return NO_RUNNING_NODES.to_owned();
        }

        let mut clauses = Vec::new();
        for (answer, names) in &groups {
            let is_plural = names.len() > 1;
            let verb = if is_plural { "report" } else { "reports" };
            clauses.push(format!("{} {verb} {}", format_names(names), describe(answer, is_plural)));
        }
        clauses.join("; ")
    }
}

/// Quotes the CLUSTER INFO fields on both sides of a comparison.
fn describe_fields(info: &str, field: &Field, operand: &FieldOperand) -> String {
    let mut text = format!("has {}:{}", field.0, numeric_info_field(info, field));
    if let FieldOperand::Field(other) = operand {
        text += &format!(" and {}:{}", other.0, numeric_info_field(info, other));
    }
    text
}

fn describe_state(reason: &Option<ClusterDownReason>, several: bool) -> String {
    match reason {
        None => "ok".to_owned(),
        Some(reason) => format!("fail: {}", reason.describe(several)),
    }
}

/// Quotes the output line that contains `text`. If there is none, quotes the line with the same
/// field, as in `cluster_state:fail`, or else the last line.
fn describe_output(output: CheckedOutput<'_>, text: &str) -> String {
    let lines: Vec<&str> = output.text.trim_end().lines().collect();
    match (output.search(text), lines.iter().find(|line| line.contains(text))) {
        (OutputSearchResult::Found | OutputSearchResult::FoundInError(..), Some(line)) => {
            return format!("the output contains the line: {line}");
        }
        (_, Some(line)) => return format!("the text is in no regular reply, only in: {line}"),
        (OutputSearchResult::Failed(error), None) if !lines.contains(&error) => {
            return format!("the command failed: {error}");
        }
        _ => {}
    }

    let field = text.find([':', '=']).map(|separator| &text[..=separator]);
    let same_field = field.and_then(|field| lines.iter().find(|line| line.starts_with(field)));
    if let Some(line) = same_field
        && lines.len() > 1
    {
        return format!("the output has {} lines, including: {line}", lines.len());
    }
    match lines.as_slice() {
        [] => "there was no output".to_owned(),
        [line] => format!("the output was: {line}"),
        [.., last] => format!("the output has {} lines, ending with: {last}", lines.len()),
    }
}

fn describe_key(key: &str, value: &KeyValue) -> String {
    match value {
        KeyValue::Missing => format!("has no key `{key}`"),
        KeyValue::String(value) => format!("has `{key}` = {:?}", String::from_utf8_lossy(value)),
        KeyValue::Unreadable(error) => format!("refuses to read `{key}`: {error}"),
        KeyValue::Other => format!("has the key `{key}`, but it is not a string"),
    }
}
