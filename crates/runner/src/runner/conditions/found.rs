//! Describes the state that a condition examines, for the label of a failed step.
//!
//! A description reports facts and never assumes a verdict, so it is equally true for a condition and for its negation.

use crate::runner::conditions::{
    WatchedCondition, bus_of, epochs_differ, id_of, is_up, looks, master_id, number, owner_id,
    status_word,
};
use crate::runner::reasons::{DownReason, listed};
use sim_engine::network::NodeNo;
use sim_engine::world::World;
use sim_node::Node;
use sim_node::bus::Bus;
use sim_node::table::PeerIx;
use sim_scenario::condition::{Condition, Operand, SIGHTS, Sight};
use sim_scenario::units::several;
use sim_store::id::NodeId;
use sim_store::keys::value::Value;
use sim_store::slot::Slot;

/// The number of nodes that are described if none of them is a counterexample.
const DESCRIBED_MAX: usize = 3;
const NONE_RUNS: &str = "no node runs";

impl WatchedCondition<'_> {
    pub(super) fn describe(&self, world: &World, condition: &Condition) -> String {
        let name = |node: &NodeNo| self.plan.name(*node);
        let view = |node: &NodeNo, describe: &dyn Fn(&Bus) -> String| match bus_of(world, *node) {
            Some(bus) => format!("{} {}", name(node), describe(bus)),
            None if is_up(world, *node) => format!("{} is not in cluster mode", name(node)),
            None => format!("{} does not run", name(node)),
        };
        match condition {
            Condition::Not(inner) => self.describe(world, inner),
            Condition::Every(_) | Condition::Each(_) | Condition::All(_) => {
                self.describe_parts(world, condition)
            }
            Condition::RangeOwner(first, last, owner) => {
                let is_wrong = |slot: &Slot| {
                    let part = Condition::SlotOwner(*slot, *owner);
                    !WatchedCondition::new(self.plan, &part, self.output).holds(world)
                };
                let slot = first.up_to(*last).find(is_wrong).unwrap_or(*first);
                format!("for slot {slot}, {}", self.describe_owners(world, slot))
            }
            Condition::Cluster(_) => self.tally(world, |bus| self.down_reason(world, bus), state),
            Condition::NodesAgree => self.describe_agreement(world),
            Condition::EpochsDiffer => self.tally(world, epochs_differ, |differ, _| {
                let masters = if *differ { "no two masters" } else { "two masters" };
                format!("that {masters} have the same config epoch")
            }),
            Condition::SlotOwner(slot, _) => self.describe_owners(world, *slot),
            Condition::Running(node, _) => {
                format!("{} is {}", name(node), status_word(world.status(*node)))
            }
            Condition::State(node, _) => {
                view(node, &|bus| format!("says {}", state(&self.down_reason(world, bus), false)))
            }
            Condition::Knows(node, _) => {
                view(node, &|bus| format!("knows {}", several(bus.table.len(), "node")))
            }
            Condition::Field(node, field, _, operand) => view(node, &|bus| {
                let value = format!("has {}:{}", field.0, number(bus, field));
                match operand {
                    Operand::Number(_) => value,
                    Operand::Field(other) => {
                        format!("{value} and {}:{}", other.0, number(bus, other))
                    }
                }
            }),
            Condition::Sees(node, subject, _) => view(node, &|bus| {
                let peers = self.peers(world, bus, *subject);
                let entries: Vec<String> =
                    peers.iter().map(|&it| self.flags(world, bus, it)).collect();
                match entries.is_empty() {
                    true => format!("does not know {}", name(subject)),
                    false if node == subject => format!("sees itself as {}", entries.join("; ")),
                    false => format!("sees {} as {}", name(subject), entries.join("; ")),
                }
            }),
            Condition::Key(node, key, _) => match world.node(*node) {
                Some(process) => format!("{} {}", name(node), describe_key(process, key)),
                None => format!("{} does not run", name(node)),
            },
            Condition::Output(text) => describe_output(self.output.trim_end(), text),
        }
    }

    /// Describes the first counterexample, or else the first few nodes.
    fn describe_parts(&self, world: &World, condition: &Condition) -> String {
        if let Some(unmet) = self.unmet(world, condition) {
            return self.describe(world, unmet);
        }
        let mut parts = super::parts(world, condition).map(|part| self.describe(world, part));
        let described: Vec<String> = parts.by_ref().take(DESCRIBED_MAX).collect();
        match (described.is_empty(), parts.next()) {
            (true, _) => NONE_RUNS.to_owned(),
            (false, None) => described.join("; "),
            (false, Some(_)) => format!("{}; …", described.join("; ")),
        }
    }

    /// The words of the condition language that apply to an entry of a node's table.
    fn flags(&self, world: &World, bus: &Bus, peer: PeerIx) -> String {
        let sights = SIGHTS.iter().filter(|(_, sight)| looks(bus, peer, *sight));
        let words = sights.map(|&(word, sight)| match (sight, master_id(world, bus, peer)) {
            (Sight::Replica, Some(master)) => format!("{word} of {}", self.name_of(world, master)),
            _ => word.to_owned(),
        });
        words.collect::<Vec<_>>().join(", ")
    }

    fn down_reason(&self, world: &World, bus: &Bus) -> Option<DownReason> {
        (!bus.state_ok).then(|| DownReason::of(self.plan, world, bus))
    }

    fn describe_owners(&self, world: &World, slot: Slot) -> String {
        self.tally(
            world,
            |bus| owner_id(world, bus, slot),
            |owner, _| owner.map_or_else(|| "none".to_owned(), |id| self.name_of(world, id)),
        )
    }

    /// Describes the first slot with disputed ownership, or names the nodes that agree.
    fn describe_agreement(&self, world: &World) -> String {
        let (names, views): (Vec<String>, Vec<&Bus>) = self.running(world).unzip();
        let differs = |slot: &Slot| {
            let mut owners = views.iter().map(|bus| owner_id(world, bus, *slot));
            owners.next().is_some_and(|first| owners.any(|owner| owner != first))
        };
        match (Slot::all().find(differs), names.as_slice()) {
            (Some(slot), _) => format!("slot {slot}: {}", self.describe_owners(world, slot)),
            (None, []) => NONE_RUNS.to_owned(),
            (None, [name]) => format!("only {name} runs"),
            (None, names) => format!("{} agree", listed(names)),
        }
    }

    fn running<'w>(&self, world: &'w World) -> impl Iterator<Item = (String, &'w Bus)> {
        let up = self.plan.roster.members().filter(|&node| is_up(world, node));
        up.filter_map(|node| Some((self.plan.name(node), bus_of(world, node)?)))
    }

    /// Groups the running nodes by their answer. `words` formats an answer, and is told if several nodes give it.
    fn tally<T: PartialEq>(
        &self,
        world: &World,
        answer_of: impl Fn(&Bus) -> T,
        words: impl Fn(&T, bool) -> String,
    ) -> String {
        let mut answers: Vec<(T, Vec<String>)> = Vec::new();
        for (name, bus) in self.running(world) {
            let answer = answer_of(bus);
            match answers.iter_mut().find(|(known, _)| *known == answer) {
                Some((_, names)) => names.push(name),
                None => answers.push((answer, vec![name])),
            }
        }
        let describe = |(answer, names): &(T, Vec<String>)| {
            let several = names.len() > 1;
            let say = if several { "say" } else { "says" };
            format!("{} {say} {}", listed(names), words(answer, several))
        };
        match answers.as_slice() {
            [] => NONE_RUNS.to_owned(),
            answers => answers.iter().map(describe).collect::<Vec<_>>().join("; "),
        }
    }

    fn name_of(&self, world: &World, id: NodeId) -> String {
        let node = self.plan.roster.all().find(|&node| id_of(world, node) == Some(id));
        node.map_or_else(|| id.to_string(), |node| self.plan.name(node))
    }
}

fn state(reason: &Option<DownReason>, several: bool) -> String {
    match reason {
        None => "ok".to_owned(),
        Some(reason) => format!("fail: {}", reason.words(several)),
    }
}

/// Quotes the line of the output that contains the text, or else the last line.
pub fn describe_output(output: &str, text: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    match (lines.iter().find(|line| line.contains(text)), lines.as_slice()) {
        (_, []) => "there was no output".to_owned(),
        (Some(line), _) => format!("the output has the line: {line}"),
        (None, [line]) => format!("the output was: {line}"),
        (None, [.., last]) => format!("the output has {} lines, the last is: {last}", lines.len()),
    }
}

fn describe_key(node: &Node, key: &str) -> String {
    match node.keys.get(key.as_bytes()).map(|entry| &entry.value) {
        None => format!("has no key `{key}`"),
        Some(Value::String(value)) => format!("has `{key}` = {:?}", String::from_utf8_lossy(value)),
        Some(_) => format!("has the key `{key}`, but it is not a string"),
    }
}
