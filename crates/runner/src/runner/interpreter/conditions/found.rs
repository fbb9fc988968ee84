//! Describes the actual cluster state when a condition fails.
//!
//! A description only states facts, so the same text is correct for a condition and for its
//! negation.

use crate::runner::interpreter::conditions::{
    WatchedCondition, entries_for, epochs_differ, matches_sight, number, status_word,
};
use crate::runner::interpreter::reasons::{DownReason, listed, name_of};
use crate::runner::interpreter::view::{ClusterView, KeyValue, PeerEntry};
use sim_engine::network::NodeNo;
use sim_scenario::condition::{Condition, Operand, PEER_STATUSES, PeerStatus};
use sim_scenario::units::plural;
use sim_store::slot::Slot;

/// The number of nodes to describe if none of them fails the condition.
const DESCRIBED_MAX: usize = 3;
const NONE_RUNS: &str = "no node is running";

impl WatchedCondition<'_> {
    pub(crate) fn describe(&self, view: &dyn ClusterView, condition: &Condition) -> String {
        let name = |node: &NodeNo| self.plan.name(*node);
        let of_node = |node: &NodeNo, describe: &dyn Fn() -> String| match view.state_ok(*node) {
            Some(_) => format!("{} {}", name(node), describe()),
            None if view.is_unresponsive(*node) => format!("{} is not responding", name(node)),
            None if view.is_up(*node) => format!("{} is not in cluster mode", name(node)),
            None => format!("{} is not running", name(node)),
        };
        let down_reason = |node| DownReason::of(self.plan, view, node);
        match condition {
            Condition::Not(inner) => self.describe(view, inner),
            Condition::Every(_) | Condition::Each(_) | Condition::All(_) => {
                self.describe_parts(view, condition)
            }
            Condition::RangeOwner(first, last, owner) => {
                let is_wrong = |slot: &Slot| {
                    let part = Condition::SlotOwner(*slot, *owner);
                    !WatchedCondition::new(self.plan, &part, self.output).holds(view)
                };
                let slot = first.up_to(*last).find(is_wrong).unwrap_or(*first);
                format!("for slot {slot}, {}", self.describe_owners(view, slot))
            }
            Condition::Cluster(_) => self.tally(view, down_reason, state),
            Condition::NodesAgree => self.describe_agreement(view),
            Condition::EpochsDiffer => self.tally(
                view,
                |node| epochs_differ(view, node),
                |differ, _| {
                    let masters = if *differ { "no two masters" } else { "two masters" };
                    format!("that {masters} have the same config epoch")
                },
            ),
            Condition::SlotOwner(slot, _) => self.describe_owners(view, *slot),
            Condition::Running(node, _) => {
                format!("{} is {}", name(node), status_word(view.status(*node)))
            }
            Condition::State(node, _) => {
                of_node(node, &|| format!("reports {}", state(&down_reason(*node), false)))
            }
            Condition::SlotCount(node, ..) => of_node(node, &|| {
                let count = view.myself(*node).map_or(0, |myself| myself.slot_count);
                format!("owns {}", plural(usize::from(count), "slot"))
            }),
            Condition::Knows(node, _) => of_node(node, &|| {
                format!("knows {}", plural(view.known_nodes(*node).unwrap_or(0), "node"))
            }),
            Condition::Field(node, field, _, operand) => of_node(node, &|| {
                let info = view.info(*node).unwrap_or_default();
                let value = format!("has {}:{}", field.0, number(&info, field));
                match operand {
                    Operand::Number(_) => value,
                    Operand::Field(other) => {
                        format!("{value} and {}:{}", other.0, number(&info, other))
                    }
                }
            }),
            Condition::Sees(node, subject, _) => of_node(node, &|| {
                let peers = entries_for(view, *node, *subject);
                let entries: Vec<String> = peers.map(|peer| self.flags(view, &peer)).collect();
                match entries.is_empty() {
                    true => format!("does not know {}", name(subject)),
                    false if node == subject => format!("sees itself as {}", entries.join("; ")),
                    false => format!("sees {} as {}", name(subject), entries.join("; ")),
                }
            }),
            Condition::Key(node, key, _) => match view.key(*node, key) {
                Some(value) => format!("{} {}", name(node), describe_key(key, &value)),
                None if view.is_unresponsive(*node) => format!("{} is not responding", name(node)),
                None => format!("{} is not running", name(node)),
            },
            Condition::Output(text) => describe_output(self.output.trim_end(), text),
        }
    }

    /// Describes the first false subcondition, or the first few subconditions if they all hold.
    fn describe_parts(&self, view: &dyn ClusterView, condition: &Condition) -> String {
        if let Some(unmet) = self.unmet(view, condition) {
            return self.describe(view, unmet);
        }
        let mut parts =
            super::parts(self.plan, view, condition).map(|part| self.describe(view, part));
        let described: Vec<String> = parts.by_ref().take(DESCRIBED_MAX).collect();
        match (described.is_empty(), parts.next()) {
            (true, _) => NONE_RUNS.to_owned(),
            (false, None) => described.join("; "),
            (false, Some(_)) => format!("{}; …", described.join("; ")),
        }
    }

    /// Describes a node table entry using the flag names of the condition language.
    fn flags(&self, view: &dyn ClusterView, peer: &PeerEntry) -> String {
        let statuses = PEER_STATUSES.iter().filter(|(_, status)| matches_sight(peer, *status));
        let words = statuses.map(|&(word, status)| match (status, peer.master) {
            (PeerStatus::Replica, Some(master)) => {
                format!("{word} of {}", name_of(self.plan, view, master))
            }
            _ => word.to_owned(),
        });
        words.collect::<Vec<_>>().join(", ")
    }

    fn describe_owners(&self, view: &dyn ClusterView, slot: Slot) -> String {
        self.tally(
            view,
            |node| view.owner(node, slot),
            |owner, _| owner.map_or_else(|| "none".to_owned(), |id| name_of(self.plan, view, id)),
        )
    }

    /// Describes the first slot with a disputed owner. If there is none, lists the nodes that
    /// agree.
    fn describe_agreement(&self, view: &dyn ClusterView) -> String {
        let (names, nodes): (Vec<String>, Vec<NodeNo>) = self.running(view).unzip();
        let differs = |slot: &Slot| {
            let mut owners = nodes.iter().map(|&node| view.owner(node, *slot));
            owners.next().is_some_and(|first| owners.any(|owner| owner != first))
        };
        match (Slot::all().find(differs), names.as_slice()) {
            (Some(slot), _) => format!("slot {slot}: {}", self.describe_owners(view, slot)),
            (None, []) => NONE_RUNS.to_owned(),
            (None, [name]) => format!("only {name} is running"),
            (None, names) => format!("{} agree", listed(names)),
        }
    }

    fn running(&self, view: &dyn ClusterView) -> impl Iterator<Item = (String, NodeNo)> {
        let answers = |node: &NodeNo| {
            super::is_active(self.plan, view, *node) && view.state_ok(*node).is_some()
        };
        self.plan.roster.members().filter(answers).map(|node| (self.plan.name(node), node))
    }

    /// Groups the running nodes by the result of `answer_of`. `words` formats each result, and
    /// takes a flag that selects the plural form.
    fn tally<T: PartialEq>(
        &self,
        view: &dyn ClusterView,
        answer_of: impl Fn(NodeNo) -> T,
        words: impl Fn(&T, bool) -> String,
    ) -> String {
        let mut answers: Vec<(T, Vec<String>)> = Vec::new();
        for (name, node) in self.running(view) {
            let answer = answer_of(node);
            match answers.iter_mut().find(|(known, _)| *known == answer) {
                Some((_, names)) => names.push(name),
                None => answers.push((answer, vec![name])),
            }
        }
        let describe = |(answer, names): &(T, Vec<String>)| {
            let several = names.len() > 1;
            let verb = if several { "report" } else { "reports" };
            format!("{} {verb} {}", listed(names), words(answer, several))
        };
        match answers.as_slice() {
            [] => NONE_RUNS.to_owned(),
            answers => answers.iter().map(describe).collect::<Vec<_>>().join("; "),
        }
    }
}

fn state(reason: &Option<DownReason>, several: bool) -> String {
    match reason {
        None => "ok".to_owned(),
        Some(reason) => format!("fail: {}", reason.describe(several)),
    }
}

/// Quotes the output line that contains `text`. Falls back to the last line if there is no match.
fn describe_output(output: &str, text: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    match (lines.iter().find(|line| line.contains(text)), lines.as_slice()) {
        (_, []) => "there was no output".to_owned(),
        (Some(line), _) => format!("the output contains the line: {line}"),
        (None, [line]) => format!("the output was: {line}"),
        (None, [.., last]) => format!("the output has {} lines, ending with: {last}", lines.len()),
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
