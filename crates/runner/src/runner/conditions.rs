//! Answers to conditions: asks nodes for what they know, the way a person would.

mod found;

pub use found::describe_output;

use smallvec::{SmallVec, smallvec};

use crate::runner::reasons::{self, DownReason, Observed};
use sim_engine::network::NodeNo;
use sim_engine::world::{ProcessStatus, World};
use sim_node::bus::Bus;
use sim_node::table::PeerIx;
use sim_node::wire::flags::Flags;
use sim_scenario::condition::{Condition, Field, Operand, Sight, State};
use sim_scenario::plan::Plan;
use sim_store::id::NodeId;
use sim_store::keys::value::Value;
use sim_store::slot::Slot;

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
            Condition::Each(each) => each.iter().all(|(_, inner)| self.ask(world, inner)),
            Condition::All(parts) => parts.iter().all(|part| self.ask(world, part)),
            Condition::RangeOwner(first, last, owner) => {
                let mut owns = |slot| self.ask(world, &Condition::SlotOwner(slot, *owner));
                // A reshard moves slots in ascending order, so the last one usually decides.
                owns(*last) && first.up_to(*last).all(owns)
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
            Sight::ReplicaOf(master) => id_of(world, master).is_some_and(|id| {
                peers
                    .into_iter()
                    .any(|peer| is(peer) && master_id(world, observer, peer) == Some(id))
            }),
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
        let hint = self.advice(world, self.condition);
        Observed { hint, ..Observed::found(&self.describe(world, self.condition)) }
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
            Condition::Sees(node, subject, Sight::Pfail | Sight::Fail) if node == subject => {
                let name = self.plan.name(*node);
                Some(format!(
                    "a node never flags itself; `{name} is fail` asks only the other nodes"
                ))
            }
            Condition::Sees(node, subject, Sight::Master)
                if node == subject && is_up(world, *node) =>
            {
                let name = self.plan.name(*node);
                Some(format!(
                    "a replica logs why it does not fail over: replace this step by a `wait` and `log {name}`"
                ))
            }
            Condition::State(node, State::Fail)
            | Condition::Sees(node, _, Sight::Pfail | Sight::Fail) => {
                reasons::detection_takes(world, *node)
            }
            Condition::Every(_) | Condition::Each(_) | Condition::All(_) => {
                self.unmet(world, condition).and_then(|inner| self.advice(world, inner))
            }
            _ => None,
        }
    }

    /// Returns the first part of a condition on several nodes that is false.
    fn unmet<'c>(&self, world: &World, condition: &'c Condition) -> Option<&'c Condition> {
        parts(world, condition)
            .find(|part| !WatchedCondition::new(self.plan, part, self.output).holds(world))
    }
}

/// Returns the parts of a condition on several nodes that count now.
fn parts<'c>(world: &World, condition: &'c Condition) -> impl Iterator<Item = &'c Condition> {
    let (of_nodes, only_running, others) = match condition {
        Condition::Every(parts) => (parts.as_slice(), true, &[][..]),
        Condition::Each(parts) => (parts.as_slice(), false, &[][..]),
        Condition::All(parts) => (&[][..], false, parts.as_slice()),
        _ => (&[][..], false, &[][..]),
    };
    let of_nodes = of_nodes.iter().filter(move |(node, _)| !only_running || is_up(world, *node));
    of_nodes.map(|(_, part)| part).chain(others)
}

/// What a running node knows of its cluster; a plain server knows of none.
pub(super) fn bus_of(world: &World, node: NodeNo) -> Option<&Bus> {
    world.node(node)?.cluster()
}

/// A node's id: what its process says, or what its nodes.conf says, or what it began with.
pub fn id_of(world: &World, node: NodeNo) -> Option<NodeId> {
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
pub fn is_up(world: &World, node: NodeNo) -> bool {
    matches!(world.status(node), ProcessStatus::Running | ProcessStatus::Blocked)
}

fn master_id(world: &World, bus: &Bus, peer: PeerIx) -> Option<NodeId> {
    bus.table.peer(peer).replica_of().map(|master| bus.id_of(world.ids(), master))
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
        Sight::Replica | Sight::ReplicaOf(_) => flags.is_replica(),
        Sight::Connected => connected,
        Sight::Disconnected => !connected,
        Sight::Ok => {
            !flags.is_failing() && !flags.any(Flags::HANDSHAKE) && !flags.any(Flags::NOADDR)
        }
        Sight::Unknown => false,
    }
}
