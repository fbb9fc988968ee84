//! Answers to conditions by real nodes: from CLUSTER NODES, CLUSTER INFO and the keys that they hold.

use std::collections::BTreeMap;

use std::cell::Cell;

use crate::verify::cluster::RealCluster;
use crate::verify::nodes::{NodeLine, field};
use sim_engine::network::NodeNo;
use sim_runner::runner::{answers, describe_output};
use sim_scenario::condition::{Condition, Field, Operand, Sight, State};
use sim_scenario::roster::Roster;
use sim_store::resp::Reply;
use sim_store::slot::SLOTS;
use sim_store::slot::Slot;

/// Asks real nodes.
pub(super) struct Questioner<'q, 'a> {
    pub(super) roster: &'q Roster,
    pub(super) cluster: &'q mut RealCluster<'a>,
    /// What the last command has printed.
    pub(super) output: &'q str,
}

impl Questioner<'_, '_> {
    /// Whether a condition is met now.
    pub(super) fn holds(&mut self, condition: &Condition) -> bool {
        match condition {
            Condition::Not(inner) => !self.holds(inner),
            Condition::Every(each) => {
                let up: Vec<_> =
                    each.iter().filter(|(node, _)| self.cluster.is_up(*node)).collect();
                !up.is_empty() && up.iter().all(|(_, inner)| self.holds(inner))
            }
            Condition::Each(each) => each.iter().all(|(_, inner)| self.holds(inner)),
            Condition::Cluster(state) => {
                self.all_say(|asked, node| asked.state(node) == Some(*state))
            }
            Condition::EpochsDiffer => self.all_say(|asked, node| {
                asked.cluster.nodes(node).is_some_and(|lines| epochs_differ(&lines))
            }),
            Condition::NodesAgree => self.nodes_agree(),
            Condition::SlotOwner(slot, owner) => self.misassigned(*slot, *slot, *owner).is_none(),
            Condition::RangeOwner(first, last, owner) => {
                self.misassigned(*first, *last, *owner).is_none()
            }
            Condition::All(parts) => parts.iter().all(|part| self.holds(part)),
            Condition::Running(node, running) => self.cluster.is_up(*node) == *running,
            Condition::State(node, state) => self.state(*node) == Some(*state),
            Condition::Knows(node, count) => {
                self.lines(*node).is_some_and(|lines| lines.len() as u64 == *count)
            }
            Condition::Sees(node, subject, sight) => self.sees(*node, *subject, *sight),
            Condition::Field(node, field, comparison, operand) => {
                let Some(info) = self.info(*node) else { return false };
                let right = match operand {
                    Operand::Number(number) => *number,
                    Operand::Field(other) => number(&info, other),
                };
                comparison.holds(number(&info, field), right)
            }
            Condition::Key(node, key, value) => {
                let up = self.cluster.is_up(*node);
                // Clients of a replica are sent to its master, unless they say that they only read.
                let reply = self.cluster.read_key(*node, key).filter(|_| up);
                reply == Some(Reply::Bulk(value.as_bytes().to_vec()))
            }
            Condition::Output(text) => self.output.contains(text.as_str()),
        }
    }

    /// Returns a slot of the range that some running node does not assign to the owner.
    fn misassigned(&mut self, first: Slot, last: Slot, owner: Option<NodeNo>) -> Option<Slot> {
        let id = owner.and_then(|owner| self.cluster.id(owner));
        let wrong = Cell::new(first);
        let agree = self.all_say(|asked, node| {
            let lines = asked.cluster.nodes(node).unwrap_or_default();
            first.up_to(last).all(|slot| {
                wrong.set(slot);
                lines.iter().find(|line| line.owns(slot.number())).map(|line| &line.id)
                    == id.as_ref()
            })
        });
        (!agree).then(|| wrong.get())
    }

    /// Describes the state that a condition examines. The description is true whether or not the condition holds.
    pub(super) fn found(&mut self, condition: &Condition) -> String {
        let roster = self.roster;
        let silent = |node: &NodeNo| format!("{} does not answer", roster.name(*node));
        match condition {
            Condition::Not(inner) => self.found(inner),
            Condition::Output(text) => describe_output(self.output.trim_end(), text),
            Condition::Every(each) | Condition::Each(each) => {
                let is_each = matches!(condition, Condition::Each(_));
                let parts: Vec<_> =
                    each.iter().filter(|(node, _)| is_each || self.cluster.is_up(*node)).collect();
                let unmet = parts.iter().find(|(_, inner)| !self.holds(inner)).or(parts.first());
                unmet.map_or_else(|| "no node runs".to_owned(), |(_, inner)| self.found(inner))
            }
            Condition::All(parts) => {
                let unmet = parts.iter().find(|part| !self.holds(part)).or(parts.first());
                unmet.map_or_else(String::new, |part| self.found(part))
            }
            Condition::RangeOwner(first, last, owner) => {
                let slot = self.misassigned(*first, *last, *owner).unwrap_or(*first);
                format!("slot {slot}: {}", self.found(&Condition::SlotOwner(slot, *owner)))
            }
            Condition::Running(node, _) => {
                let is = if self.cluster.is_up(*node) { "is" } else { "is not" };
                format!("{} {is} running", roster.name(*node))
            }
            Condition::Sees(node, subject, _) => {
                let (name, seen) = (roster.name(*node), roster.name(*subject));
                match self.line(*node, *subject) {
                    Some(line) => {
                        let master = line.master.map(|id| format!(" of {}", self.name_of(&id)));
                        let link = if line.is_connected { "connected" } else { "disconnected" };
                        let (flags, master) = (line.flags.join(","), master.unwrap_or_default());
                        format!("{name} sees {seen} as {flags}{master}, {link}")
                    }
                    None if self.lines(*node).is_none() => silent(node),
                    None => format!("{name} does not know {seen}"),
                }
            }
            Condition::State(node, _) => {
                self.info_field(*node, "cluster_state").unwrap_or_else(|| silent(node))
            }
            Condition::Knows(node, _) => {
                self.info_field(*node, "cluster_known_nodes").unwrap_or_else(|| silent(node))
            }
            Condition::Field(node, field, ..) => {
                self.info_field(*node, &field.0).unwrap_or_else(|| silent(node))
            }
            Condition::Key(node, key, _) => match self.cluster.read_key(*node, key) {
                Some(reply) => format!(
                    "{} replies {:?} for `{key}`",
                    roster.name(*node),
                    answers::text(&reply)
                ),
                None => silent(node),
            },
            Condition::Cluster(_) => {
                self.of_each(|asked, node| asked.info_field(node, "cluster_state"))
            }
            Condition::SlotOwner(slot, _) => self.of_each(|asked, node| {
                let owner = asked.lines(node)?.into_iter().find(|line| line.owns(slot.number()));
                let owner = owner.map_or_else(|| "none".to_owned(), |line| asked.name_of(&line.id));
                Some(format!("{} says {owner}", roster.name(node)))
            }),
            Condition::EpochsDiffer => self.of_each(|asked, node| {
                let masters = asked.lines(node)?.into_iter().filter(NodeLine::is_master);
                let epochs: Vec<String> =
                    masters.map(|line| line.config_epoch.to_string()).collect();
                Some(format!("{} sees the config epochs {}", roster.name(node), epochs.join(" ")))
            }),
            Condition::NodesAgree => {
                let up = self.of_each(|asked, node| asked.lines(node).map(|_| roster.name(node)));
                match self.nodes_agree() {
                    true => format!("{up} agree"),
                    false if roster.members().any(|node| self.cluster.is_up(node)) => {
                        format!("{up} disagree")
                    }
                    false => up,
                }
            }
        }
    }

    fn info_field(&mut self, node: NodeNo, name: &str) -> Option<String> {
        let info = self.info(node)?;
        Some(format!("{} has {name}:{}", self.roster.name(node), field(&info, name).unwrap_or("0")))
    }

    /// Joins the descriptions of the nodes that answer.
    fn of_each(&mut self, describe: impl Fn(&mut Self, NodeNo) -> Option<String>) -> String {
        let roster = self.roster;
        let parts: Vec<String> = roster.members().filter_map(|node| describe(self, node)).collect();
        if parts.is_empty() { "no node runs".to_owned() } else { parts.join(", ") }
    }

    fn name_of(&mut self, id: &str) -> String {
        let roster = self.roster;
        let node = roster.all().find(|&node| self.cluster.id(node).as_deref() == Some(id));
        node.map_or_else(|| id.to_owned(), |node| roster.name(node))
    }

    fn all_say(&mut self, says: impl Fn(&mut Self, NodeNo) -> bool) -> bool {
        let members: Vec<NodeNo> = self.roster.members().collect();
        let up: Vec<NodeNo> =
            members.into_iter().filter(|&node| self.cluster.is_up(node)).collect();
        !up.is_empty() && up.into_iter().all(|node| says(self, node))
    }

    fn state(&mut self, node: NodeNo) -> Option<State> {
        let info = self.info(node)?;
        let is_ok = field(&info, "cluster_state")? == "ok";
        Some(if is_ok { State::Ok } else { State::Fail })
    }

    fn info(&mut self, node: NodeNo) -> Option<String> {
        if self.cluster.is_up(node) { self.cluster.info(node) } else { None }
    }

    fn lines(&mut self, node: NodeNo) -> Option<Vec<NodeLine>> {
        if self.cluster.is_up(node) { self.cluster.nodes(node) } else { None }
    }

    /// What a node says of another one: by its id, or by its address while it has no name yet.
    fn line(&mut self, node: NodeNo, subject: NodeNo) -> Option<NodeLine> {
        let lines = self.lines(node)?;
        let id = self.cluster.id(subject);
        let address = format!("127.0.0.1:{}", self.cluster.addresses.port(subject));
        let by_id = lines.iter().find(|line| Some(&line.id) == id.as_ref());
        by_id.or_else(|| lines.iter().find(|line| line.address == address)).cloned()
    }

    fn sees(&mut self, node: NodeNo, subject: NodeNo, sight: Sight) -> bool {
        if !self.cluster.is_up(node) {
            return false;
        }
        match self.line(node, subject) {
            Some(line) => match sight {
                Sight::ReplicaOf(master) => {
                    line.master.is_some() && line.master == self.cluster.id(master)
                }
                _ => line.looks(sight),
            },
            None => sight == Sight::Unknown,
        }
    }

    fn nodes_agree(&mut self) -> bool {
        let members: Vec<NodeNo> = self.roster.members().collect();
        let mut pictures = members.into_iter().filter_map(|node| self.lines(node)).map(|lines| {
            let mut owners = vec![""; usize::from(SLOTS)];
            for line in &lines {
                for (first, last) in line.ranges() {
                    owners[usize::from(first)..=usize::from(last)].fill(&line.id);
                }
            }
            owners.iter().map(|&id| id.to_owned()).collect::<Vec<String>>()
        });
        let Some(first) = pictures.next() else { return false };
        pictures.all(|other| other == first)
    }
}

fn epochs_differ(lines: &[NodeLine]) -> bool {
    let mut seen = BTreeMap::new();
    let masters = lines.iter().filter(|line| line.is_master());
    masters.into_iter().all(|line| seen.insert(line.config_epoch, ()).is_none())
}

/// A number of CLUSTER INFO. Counters of messages that were never sent are left out there.
pub(super) fn number(info: &str, name: &Field) -> u64 {
    field(info, &name.0).and_then(|value| value.parse().ok()).unwrap_or(0)
}
