//! Converts a [`Trace`] into the [records](sim_engine::world::observe) that simulated nodes emit,
//! so that the measures of `sim sweep` are defined once for real and simulated nodes.
//!
//! A real node does not reveal the evidence behind its decisions. Those fields of a notice hold
//! placeholders.

use std::collections::{BTreeMap, BTreeSet};

use crate::real_runner::{NodeSnapshot, Trace, TraceEvent};
use sim_engine::network::NodeNo;
use sim_engine::network::message::Kind;
use sim_engine::world::observe::{Fault, Observer, Record, RecordPayload, Wants};
use sim_node::effect::LinkId;
use sim_node::effect::notice::{
    AdminCommand, Coverage, FailEvidence, NodeRole, Notice, PromotionBasis, Suspicion,
};
use sim_node::wire::flags::Flags;
use sim_node::wire::packet::Epoch;
use sim_scenario::listing::NodeLine;
use sim_scenario::plan::Plan;
use sim_store::id::{Ids, NodeId};
use sim_store::resp::Args;
use sim_store::time::{EventId, Millis, Span, Time};

impl Trace {
    /// Sends `observer` the records of faults, commands, and changes to the nodes' flags, roles,
    /// slots and cluster states.
    pub fn replay(&self, plan: &Plan, observer: &mut dyn Observer) {
        let mut replay = Replay {
            plan,
            wants: observer.wants(),
            observer,
            ids: Ids::new(),
            now: Time::ZERO,
            latest: BTreeMap::new(),
            crashed: BTreeSet::new(),
        };
        for (at, event) in &self.events {
            replay.now = *at;
            match event {
                TraceEvent::Fault(fault) => replay.fault(fault),
                TraceEvent::Snapshot(node, snapshot) => replay.snapshot(*node, snapshot),
                TraceEvent::Log(node, line) => replay.log(*node, line),
                TraceEvent::Command(node, args) => replay.command(*node, args),
                TraceEvent::Exit(node, _) => replay.end(*node),
                TraceEvent::Step(_) | TraceEvent::Workload(_) => {}
            }
        }
    }
}

struct Replay<'a, 'o> {
    plan: &'a Plan,
    observer: &'o mut dyn Observer,
    wants: Wants,
    ids: Ids,
    now: Time,
    /// The latest snapshot of each node since it last started.
    latest: BTreeMap<NodeNo, &'a NodeSnapshot>,
    /// The nodes that have crashed since they last started.
    crashed: BTreeSet<NodeNo>,
}

impl<'a> Replay<'a, '_> {
    fn record(&mut self, what: RecordPayload<'_>) {
        if self.wants.covers(&what) {
            let (at, wall) = (self.now, self.plan.header.start + Span(self.now.0));
            let (event, cause) = (EventId::OUTSIDE, EventId::OUTSIDE);
            self.observer.record(&Record { at, wall, event, cause, what }, &self.ids);
        }
    }

    fn notice(&mut self, node: NodeNo, notice: Notice) {
        self.record(RecordPayload::Notice { node, notice });
    }

    fn fault(&mut self, fault: &Fault) {
        self.record(RecordPayload::Fault(fault));
        match *fault {
            Fault::Start(node) => {
                self.latest.remove(&node);
                self.crashed.remove(&node);
                let mode = self.plan.nodes[node.index()].config.mode;
                self.record(RecordPayload::Started { node, mode, pid: 0, incarnation: 0 });
            }
            Fault::Crash(node) => self.crash(node),
            Fault::Kill(node) | Fault::PowerOff(node) => self.end(node),
            _ => {}
        }
    }

    fn crash(&mut self, node: NodeNo) {
        if self.crashed.insert(node) {
            self.record(RecordPayload::Crashed { node });
        }
    }

    fn end(&mut self, node: NodeNo) {
        self.record(RecordPayload::Ended { node, pid: 0, exit: None });
    }

    /// Detects the events that CLUSTER NODES does not show.
    fn log(&mut self, node: NodeNo, line: &str) {
        if let Some(epoch) = election_epoch(line) {
            self.notice(node, Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 });
        } else if line.contains(" BUG REPORT START") {
            self.crash(node);
        }
    }

    fn command(&mut self, node: NodeNo, args: &Args) {
        self.record(RecordPayload::Command { node, client: LinkId(0), kind: Kind::Call, args });
        let known = self.latest.get(&node).copied();
        let find = |id| known.and_then(|known| line_of(known, id)).map(|_| self.ids.intern(id));
        if let Some(command) = AdminCommand::parse(args, find) {
            self.notice(node, Notice::Ordered(command));
        }
    }

    fn snapshot(&mut self, node: NodeNo, after: &'a NodeSnapshot) {
        let before = self.latest.insert(node, after);
        let previous = |id| before.and_then(|before| line_of(before, id));
        for line in before.iter().flat_map(|before| &before.lines) {
            let now = line_of(after, line.id);
            let from = Some(self.ids.intern(line.id));
            // Release all slots before assigning any, since a slot may move to an earlier line.
            let lost = now.map_or_else(|| line.slots.clone(), |now| line.slots.without(&now.slots));
            for (first, last) in lost.runs() {
                self.notice(node, Notice::Slots { first, last, from, to: None });
            }
            if now.is_none() {
                let about = self.ids.intern(line.id);
                self.notice(node, Notice::Forgotten(about));
            }
        }
        for line in &after.lines {
            self.flags(node, previous(line.id), line);
            self.role_and_slots(node, previous(line.id), line);
        }
        if let Some(myself) = after.myself()
            && let Some(over) = previous(myself.id).and_then(|was| deposed_master(was, after))
        {
            let (over, epoch) = (self.ids.intern(over), Epoch(myself.config_epoch));
            self.notice(node, Notice::Promoted { over, epoch, by: PromotionBasis::Nobody });
        }
        if after.state_ok() != before.is_some_and(NodeSnapshot::state_ok) {
            let why = Coverage::Served { reachable: 0, masters: 0 };
            self.notice(node, Notice::State { ok: after.state_ok(), why });
        }
    }

    fn flags(&mut self, node: NodeNo, before: Option<&NodeLine>, after: &NodeLine) {
        let about = self.ids.intern(after.id);
        let had = |flags| before.is_some_and(|before| before.flags.any(flags));
        let has = |flags| after.flags.any(flags);
        let (is_new, is_peer) = (before.is_none(), !has(Flags::MYSELF));
        let is_known = is_peer && !has(Flags::HANDSHAKE);
        let (why, by) = (Suspicion::Inherited, FailEvidence::Inherited);
        let changes = [
            (is_new && !is_peer, Notice::Myself(about)),
            (is_new && has(Flags::HANDSHAKE), Notice::Stranger(about)),
            // A completed handshake usually renames the entry, but not if it began with gossip.
            (is_known && had(Flags::HANDSHAKE), Notice::Forgotten(about)),
            (is_known && (is_new || had(Flags::HANDSHAKE)), Notice::Known(about)),
            (had(Flags::FAIL) && !has(Flags::FAIL), Notice::FailCleared(about)),
            (had(Flags::PFAIL) && !has(Flags::PFAIL | Flags::FAIL), Notice::PfailCleared(about)),
            (has(Flags::PFAIL) && !had(Flags::PFAIL), Notice::Pfail { about, why }),
            (has(Flags::FAIL) && !had(Flags::FAIL), Notice::Fail { about, by }),
        ];
        for (_, notice) in changes.into_iter().filter(|(has_changed, _)| *has_changed) {
            self.notice(node, notice);
        }
    }

    fn role_and_slots(&mut self, node: NodeNo, before: Option<&NodeLine>, after: &NodeLine) {
        let (of, role) = (self.ids.intern(after.id), self.role(after));
        if before.map(|before| self.role(before)) != Some(role) {
            self.notice(node, Notice::Role { of, role });
        }
        let gained =
            before.map_or_else(|| after.slots.clone(), |it| after.slots.without(&it.slots));
        for (first, last) in gained.runs() {
            self.notice(node, Notice::Slots { first, last, from: None, to: Some(of) });
        }
    }

    fn role(&mut self, line: &NodeLine) -> NodeRole {
        if line.flags.is_master() {
            NodeRole::Master
        } else if line.flags.any(Flags::REPLICA) {
            NodeRole::Replica(line.master.map(|id| self.ids.intern(id)))
        } else {
            NodeRole::Unknown
        }
    }
}

fn line_of(snapshot: &NodeSnapshot, id: NodeId) -> Option<&NodeLine> {
    snapshot.lines.iter().find(|line| line.id == id)
}

/// Returns the former master of a replica that has been promoted. A replica also becomes a master
/// through CLUSTER RESET or CLUSTER REPLICATE NO ONE, but then it gets no slots and no new epoch.
fn deposed_master(before: &NodeLine, after: &NodeSnapshot) -> Option<NodeId> {
    let (master, myself) = (before.master?, after.myself()?);
    let has_new_epoch =
        myself.config_epoch > before.config_epoch && line_of(after, master).is_some();
    (myself.flags.is_master() && (has_new_epoch || !myself.slots.is_empty())).then_some(master)
}

/// Returns the epoch if the log line announces the start of a failover election.
fn election_epoch(line: &str) -> Option<Epoch> {
    let (_, rest) = line.split_once("Starting a failover election for epoch ")?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok().map(Epoch)
}
