//! Answers to conditions: asks nodes for what they know, the way a person would.

use smallvec::{SmallVec, smallvec};

use crate::id::NodeId;
use crate::network::NodeNo;
use crate::node::Node;
use crate::node::bus::Bus;
use crate::node::keys::value::Value;
use crate::node::table::PeerIx;
use crate::node::wire::flags::Flags;
use crate::runner::reasons::{self, DownReason, Observed, listed};
use crate::scenario::condition::{Condition, Field, Operand, SIGHTS, Sight, State};
use crate::scenario::plan::Plan;
use crate::slot::Slot;
use crate::world::{ProcessStatus, World};

/// A condition that is asked again and again.
pub(super) struct WatchedCondition<'a> {
    plan: &'a Plan,
    condition: &'a Condition,
    /// The last command's output.
    output: &'a str,
    /// The node that said no last time: it is asked first the next time, which in a large cluster
    /// mostly spares asking all others.
    suspect: NodeNo,
}

impl<'a> WatchedCondition<'a> {
    pub(super) fn new(
        plan: &'a Plan,
        condition: &'a Condition,
        output: &'a str,
    ) -> WatchedCondition<'a> {
        WatchedCondition { plan, condition, output, suspect: NodeNo(0) }
    }

    /// Whether it is so now.
    pub(super) fn holds(&mut self, world: &World) -> bool {
        self.ask(world, self.condition)
    }

    fn ask(&mut self, world: &World, condition: &Condition) -> bool {
        match condition {
            Condition::Not(inner) => !self.ask(world, inner),
            Condition::Every(each) => {
                let mut running = each.iter().filter(|(node, _)| is_up(world, *node)).peekable();
                running.peek().is_some() && running.all(|(_, inner)| self.ask(world, inner))
            }
            Condition::EpochsDiffer => self.all_say(world, |_, bus| epochs_differ(bus)),
            Condition::Cluster(state) => {
                let ok = *state == State::Ok;
                self.all_say(world, |_, bus| bus.state_ok == ok)
            }
            Condition::NodesAgree => self.nodes_agree(world),
            Condition::SlotOwner(slot, owner) => {
                let id = owner.map(|owner| id_of(world, owner));
                self.all_say(world, |world, bus| match id {
                    None => bus.slots.owner(*slot).is_none(),
                    Some(id) => id.is_some() && owner_id(world, bus, *slot) == id,
                })
            }
            Condition::Running(node, running) => is_up(world, *node) == *running,
            Condition::State(node, state) => {
                let ok = *state == State::Ok;
                bus_of(world, *node).is_some_and(|bus| bus.state_ok == ok)
            }
            Condition::Knows(node, count) => {
                bus_of(world, *node).is_some_and(|bus| bus.table.len() as u64 == *count)
            }
            Condition::Sees(node, subject, sight) => self.sees(world, *node, *subject, *sight),
            Condition::Field(node, field, comparison, value) => {
                bus_of(world, *node).is_some_and(|bus| {
                    let right = match value {
                        Operand::Number(value) => *value,
                        Operand::Field(other) => number(bus, other),
                    };
                    comparison.holds(number(bus, field), right)
                })
            }
            Condition::Key(node, key, value) => {
                let found = world.node(*node).and_then(|node| node.keys.get(key.as_bytes()));
                found.is_some_and(|found| found.value == Value::String(value.as_bytes().to_vec()))
            }
            Condition::Output(text) => self.output.contains(text.as_str()),
        }
    }

    /// Whether at least one node of the cluster runs, and all that do say yes.
    fn all_say(&mut self, world: &World, says: impl Fn(&World, &Bus) -> bool) -> bool {
        let no = |node: NodeNo| {
            is_up(world, node) && bus_of(world, node).is_some_and(|bus| !says(world, bus))
        };
        if no(self.suspect) {
            return false;
        }
        match self.plan.roster.members().find(|&node| no(node)) {
            Some(node) => {
                self.suspect = node;
                false
            }
            None => self.plan.roster.members().any(|node| is_up(world, node)),
        }
    }

    fn nodes_agree(&mut self, world: &World) -> bool {
        let first = self.plan.roster.members().find(|&node| is_up(world, node));
        let Some(first) = first.and_then(|first| bus_of(world, first)) else { return false };
        // Where each owner's slots begin and end, which is the same if all have the same owners.
        let owners = |bus: &Bus| {
            let name = |(first, last, owner)| (first, last, bus.table.node(owner));
            bus.slots.runs().map(name).collect::<Vec<_>>()
        };
        let theirs = owners(first);
        self.all_say(world, |_, bus| owners(bus) == theirs)
    }

    fn sees(&self, world: &World, node: NodeNo, subject: NodeNo, sight: Sight) -> bool {
        let Some(observer) = bus_of(world, node) else { return false };
        let peers = self.peers(world, observer, subject);
        let is = |peer: PeerIx| looks(observer, peer, sight);
        match sight {
            Sight::Unknown => peers.is_empty(),
            _ => peers.into_iter().any(is),
        }
    }

    /// The entries of a node's table for another node: by its id, else by its address, under which
    /// it is listed while it is greeted and has no name yet.
    fn peers(&self, world: &World, observer: &Bus, subject: NodeNo) -> SmallVec<[PeerIx; 2]> {
        let table = &observer.table;
        let by_id = id_of(world, subject).and_then(|id| table.find_id(world.ids(), id));
        if let Some(peer) = by_id {
            return smallvec![peer];
        }
        let address = world.address(subject);
        let at_address = |&peer: &PeerIx| {
            let endpoint = world.ids().endpoint(table.endpoint(peer));
            endpoint.port == address.port() && endpoint.ip == Some(address.ip())
        };
        table.order().iter().copied().filter(at_address).collect()
    }

    /// What is so instead, and what would help.
    pub(super) fn found(&self, world: &World) -> Observed {
        let found = self.describe(world, self.condition);
        Observed { found, hint: self.advice(world, self.condition) }
    }

    /// That there was nothing to wait for. Where nodes only believe that all is well, it says so.
    pub(super) fn already(&self, world: &World) -> String {
        let is_about_health = match self.condition {
            Condition::Cluster(State::Ok) | Condition::State(_, State::Ok) => true,
            Condition::Every(each) => {
                each.iter().any(|(_, inner)| matches!(inner, Condition::State(_, State::Ok)))
            }
            _ => false,
        };
        let undetected = is_about_health.then(|| reasons::undetected(self.plan, world)).flatten();
        undetected.map_or("already so".to_owned(), |why| format!("already so: {why}"))
    }

    /// What would help, if the condition is not met.
    fn advice(&self, world: &World, condition: &Condition) -> Option<String> {
        let reason = |node| Some(DownReason::of(self.plan, world, bus_of(world, node)?));
        let says_fail = |node: &NodeNo| {
            is_up(world, *node) && bus_of(world, *node).is_some_and(|bus| !bus.state_ok)
        };
        let is_alone = |node| bus_of(world, node).is_some_and(|bus| bus.table.len() == 1);
        match condition {
            Condition::Cluster(State::Ok) => {
                let node = self.plan.roster.members().find(says_fail)?;
                reason(node)?.hint(self.plan, world)
            }
            Condition::Knows(node, _) | Condition::Sees(node, ..) if is_alone(*node) => {
                DownReason::Alone.hint(self.plan, world)
            }
            Condition::State(node, State::Ok) if says_fail(node) => {
                reason(*node)?.hint(self.plan, world)
            }
            Condition::State(node, State::Fail)
            | Condition::Sees(node, _, Sight::Pfail | Sight::Fail) => {
                reasons::detection_takes(world, *node)
            }
            Condition::Every(each) => {
                self.unmet(world, each).and_then(|(_, inner)| self.advice(world, inner))
            }
            _ => None,
        }
    }

    /// The first running node of which something is not so.
    fn unmet<'c>(
        &self,
        world: &World,
        each: &'c [(NodeNo, Condition)],
    ) -> Option<&'c (NodeNo, Condition)> {
        each.iter()
            .filter(|(node, _)| is_up(world, *node))
            .find(|(_, inner)| !WatchedCondition::new(self.plan, inner, self.output).holds(world))
    }

    fn describe(&self, world: &World, condition: &Condition) -> String {
        match condition {
            Condition::Not(inner) => {
                let found = self.describe(world, inner);
                if found.is_empty() { "it is so".to_owned() } else { format!("found: {found}") }
            }
            Condition::Cluster(_) => {
                let says = |world: &World, bus: &Bus| self.state(world, bus);
                self.tally(world, says, |state, several| match state {
                    None => "ok".to_owned(),
                    Some(reason) => format!("fail: {}", reason.words(several)),
                })
            }
            Condition::Every(each) => match self.unmet(world, each) {
                None => "no node runs".to_owned(),
                Some((node, inner)) => {
                    let (name, found) = (self.plan.name(*node), self.describe(world, inner));
                    if found.starts_with(&*name) { found } else { format!("{name}: {found}") }
                }
            },
            Condition::NodesAgree => self.disagreement(world),
            Condition::EpochsDiffer => self.tally(
                world,
                |_, bus| epochs_differ(bus),
                |differ, _| if *differ { "they do".to_owned() } else { "they do not".to_owned() },
            ),
            Condition::SlotOwner(slot, _) => self.owners(world, *slot),
            Condition::Running(node, _) => {
                format!("{} is {}", self.plan.name(*node), status_word(world.status(*node)))
            }
            Condition::State(node, _)
            | Condition::Knows(node, _)
            | Condition::Sees(node, ..)
            | Condition::Field(node, ..) => match bus_of(world, *node) {
                None => self.does_not_run(*node),
                Some(bus) => self.describe_view(world, bus, condition),
            },
            Condition::Key(node, key, _) => match world.node(*node) {
                None => self.does_not_run(*node),
                Some(node) => describe_key(node, key),
            },
            Condition::Output(text) => describe_output(self.output.trim_end(), text),
        }
    }

    fn does_not_run(&self, node: NodeNo) -> String {
        format!("{} does not run", self.plan.name(node))
    }

    fn describe_view(&self, world: &World, bus: &Bus, condition: &Condition) -> String {
        match condition {
            Condition::State(..) => match self.state(world, bus) {
                None => "ok".to_owned(),
                Some(reason) => format!("fail: {}", reason.words(false)),
            },
            Condition::Knows(..) => bus.table.len().to_string(),
            Condition::Field(_, field, ..) => number(bus, field).to_string(),
            Condition::Sees(_, subject, _) => {
                let peers = self.peers(world, bus, *subject);
                let Some(&peer) = peers.first() else { return "it is unknown".to_owned() };
                let words = SIGHTS.iter().filter(|(_, sight)| looks(bus, peer, *sight));
                words.map(|(word, _)| *word).collect::<Vec<_>>().join(", ")
            }
            _ => String::new(),
        }
    }

    /// Why a node says `fail`, if it does.
    fn state(&self, world: &World, bus: &Bus) -> Option<DownReason> {
        (!bus.state_ok).then(|| DownReason::of(self.plan, world, bus))
    }

    /// What the running nodes say of a slot's owner.
    fn owners(&self, world: &World, slot: Slot) -> String {
        let says = |world: &World, bus: &Bus| owner_id(world, bus, slot);
        self.tally(world, says, |owner, _| self.owner_name(world, *owner))
    }

    /// The first slot of which nodes do not say the same.
    fn disagreement(&self, world: &World) -> String {
        let up = self.plan.roster.members().filter(|&node| is_up(world, node));
        let views: Vec<&Bus> = up.filter_map(|node| bus_of(world, node)).collect();
        let differs = |slot: &Slot| {
            let mut owners = views.iter().map(|bus| owner_id(world, bus, *slot));
            owners.next().is_some_and(|first| owners.any(|owner| owner != first))
        };
        match Slot::all().find(differs) {
            Some(slot) => format!("slot {}: {}", slot.number(), self.owners(world, slot)),
            None => "no node runs".to_owned(),
        }
    }

    /// What the running nodes of the cluster say, and which say what. `words` says it of one node or of
    /// several.
    fn tally<T: PartialEq>(
        &self,
        world: &World,
        says: impl Fn(&World, &Bus) -> T,
        words: impl Fn(&T, bool) -> String,
    ) -> String {
        let mut answers: Vec<(T, Vec<String>)> = Vec::new();
        for no in self.plan.roster.members().filter(|&node| is_up(world, node)) {
            let Some(bus) = bus_of(world, no) else { continue };
            let answer = says(world, bus);
            match answers.iter_mut().find(|(known, _)| *known == answer) {
                Some((_, names)) => names.push(self.plan.name(no)),
                None => answers.push((answer, vec![self.plan.name(no)])),
            }
        }
        let tell = |(answer, names): &(T, Vec<String>)| {
            let several = names.len() > 1;
            let say = if several { "say" } else { "says" };
            format!("{} {say} {}", listed(names), words(answer, several))
        };
        match answers.as_slice() {
            [] => "no node runs".to_owned(),
            answers => answers.iter().map(tell).collect::<Vec<_>>().join("; "),
        }
    }

    fn owner_name(&self, world: &World, id: Option<NodeId>) -> String {
        let Some(id) = id else { return "none".to_owned() };
        let node = self.plan.roster.all().find(|&node| id_of(world, node) == Some(id));
        node.map_or_else(|| id.to_string(), |node| self.plan.name(node))
    }
}

/// What a running node knows of its cluster; a plain server knows of none.
pub(super) fn bus_of(world: &World, node: NodeNo) -> Option<&Bus> {
    world.node(node)?.cluster()
}

/// What was printed, in one line: the one with a text in it, or the last.
fn describe_output(output: &str, text: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    match (lines.iter().find(|line| line.contains(text)), lines.as_slice()) {
        (_, []) => "there was no output".to_owned(),
        (Some(line), _) => format!("the output has the line: {line}"),
        (None, [line]) => format!("the output was: {line}"),
        (None, [.., last]) => format!("the output has {} lines, the last is: {last}", lines.len()),
    }
}

/// What a node has at a key.
fn describe_key(node: &Node, key: &str) -> String {
    match node.keys.get(key.as_bytes()).map(|entry| &entry.value) {
        None => "there is no such key".to_owned(),
        Some(Value::String(value)) => format!("{:?}", String::from_utf8_lossy(value)),
        Some(_) => "it holds no string".to_owned(),
    }
}

/// A node's id: what its process says, or what its nodes.conf says, or what it began with.
pub(crate) fn id_of(world: &World, node: NodeNo) -> Option<NodeId> {
    if let Some(running) = world.node(node) {
        // A node that is about to start has not read its nodes.conf yet.
        let bus = running.cluster().filter(|bus| !bus.table.is_empty());
        return bus.map(|bus| bus.id_of(world.ids(), bus.myself));
    }
    let saved = world.disk(node)?.nodes_conf.as_deref().and_then(|text| {
        let myself = text.lines().find(|line| line.contains("myself"))?;
        myself.split(' ').next()?.parse().ok()
    });
    saved.or_else(|| world.first_id(node))
}

/// Whether no two masters of a node's table have the same config epoch.
fn epochs_differ(bus: &Bus) -> bool {
    let table = &bus.table;
    let masters = table.order().iter().filter(|&&peer| table.flags(peer).is_master());
    let mut epochs: Vec<_> = masters.map(|&peer| table.peer(peer).config_epoch).collect();
    epochs.sort_unstable();
    epochs.windows(2).all(|pair| pair[0] != pair[1])
}

/// Whether a node's process runs and takes part in the cluster.
pub(crate) fn is_up(world: &World, node: NodeNo) -> bool {
    matches!(world.status(node), ProcessStatus::Running | ProcessStatus::Blocked)
}

fn owner_id(world: &World, bus: &Bus, slot: Slot) -> Option<NodeId> {
    bus.slots.owner(slot).map(|owner| world.ids().id(bus.table.node(owner)))
}

/// A number of a node's CLUSTER INFO.
pub(super) fn number(bus: &Bus, field: &Field) -> u64 {
    let text = bus.info_text();
    let line = text.lines().find_map(|line| line.strip_prefix(field.0.as_str())?.strip_prefix(':'));
    // Counters of messages that were never sent are left out (§10.1).
    line.and_then(|value| value.parse().ok()).unwrap_or(0)
}

pub(super) fn status_word(status: ProcessStatus) -> &'static str {
    match status {
        ProcessStatus::Down => "stopped",
        ProcessStatus::Starting => "starting",
        ProcessStatus::Running => "running",
        ProcessStatus::Paused => "paused",
        ProcessStatus::Blocked => "busy",
        ProcessStatus::Crashing => "crashing",
    }
}

/// Whether the line of CLUSTER NODES for a peer would say so.
fn looks(bus: &Bus, peer: PeerIx, sight: Sight) -> bool {
    let flags = bus.table.flags(peer);
    let connected = bus.table.link(peer).is_some() || peer == bus.myself;
    match sight {
        Sight::Fail => flags.any(Flags::FAIL),
        Sight::Pfail => flags.any(Flags::PFAIL),
        Sight::Handshake => flags.any(Flags::HANDSHAKE),
        Sight::Master => flags.is_master(),
        Sight::Replica => flags.is_replica(),
        Sight::Connected => connected,
        Sight::Disconnected => !connected,
        Sight::Ok => {
            !flags.is_failing() && !flags.any(Flags::HANDSHAKE) && !flags.any(Flags::NOADDR)
        }
        Sight::Unknown => false,
    }
}
