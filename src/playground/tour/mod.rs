//! Handles the `tour` request, which returns every bus message and every state change in one of the
//! guided tour's scenarios.
//!
//! The states are copies of the engine's [`View`], so the page only has to look them up by time.

mod calls;
mod values;

use std::cell::RefCell;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::playground::{PageErrors, error};
use calls::{CallRecorder, TourCall};
use sim_analysis::trace::Quorum;
use sim_core::{Defects, EventId, Ids, NodeIx, Slot};
use sim_engine::{
    Fault, NodeNo, Observer, RecordPayload, ServiceUpdate, Site, Subscription, View, WorldRecord,
};
use sim_node::{Body, LinkId, NodeRole, Notice, Packet, SlotRoute};
use sim_runner::Options;
use sim_scenario::load;
use values::{TourValue, ValueRecorder};

/// A scenario in `web/tour/scenarios`.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum TourScenario {
    Ping,
    BrokenLink,
    Crash,
    Freeze,
    Partition,
    Reshard,
}

impl TourScenario {
    fn text(self) -> &'static str {
        match self {
            Self::Ping => include_str!("../../../web/tour/scenarios/ping.toml"),
            Self::BrokenLink => {
                include_str!("../../../web/tour/scenarios/broken_link.toml")
            }
            Self::Crash => include_str!("../../../web/tour/scenarios/crash.toml"),
            Self::Freeze => include_str!("../../../web/tour/scenarios/freeze.toml"),
            Self::Partition => include_str!("../../../web/tour/scenarios/partition.toml"),
            Self::Reshard => include_str!("../../../web/tour/scenarios/reshard.toml"),
        }
    }

    /// Returns the key that the scenario's client uses.
    fn key(self) -> Option<&'static str> {
        match self {
            Self::Partition | Self::Reshard => Some("stock"),
            Self::Ping | Self::BrokenLink | Self::Crash | Self::Freeze => None,
        }
    }
}

/// The result of a run. Nodes are identified by index, and times are in microseconds.
#[derive(Debug, Default, Serialize)]
pub(super) struct TourRun {
    timeout: i64,
    /// The maximum network latency.
    latency: u64,
    /// The successive states of each node, with the time at which each began.
    nodes: Vec<Vec<(u64, TourNodeState)>>,
    /// All bus messages, ordered by send time.
    messages: Vec<TourMessage>,
    /// The paths that were cut, as (time, sender, receiver).
    cuts: Vec<(u64, u32, u32)>,
    /// The nodes that clients cannot reach while the paths are cut.
    unreachable: Vec<u32>,
    /// The time at which the cuts ended. A scenario has at most one network fault.
    healed: Option<u64>,
    calls: Vec<TourCall>,
    /// The key whose changes are in `values`.
    key: Option<&'static str>,
    values: Vec<TourValue>,
}

#[derive(Debug, PartialEq, Serialize)]
struct TourNodeState {
    /// `running`, `frozen` or `crashed`.
    process: &'static str,
    /// The node's master, or `None` if it is a master itself.
    master: Option<u32>,
    /// The slots that the node claims for itself, as inclusive ranges.
    slots: Vec<(u16, u16)>,
    migrating: Vec<u16>,
    importing: Vec<u16>,
    /// True if the node's cluster state is `ok`.
    serving: bool,
    /// The config epoch.
    epoch: u64,
    /// The number of masters that own slots in this node's view.
    masters: u32,
    quorum: u32,
    /// The masters whose votes the node has counted in its latest election.
    votes: Vec<u32>,
    /// The node's flag for each node: `ok`, `pfail` or `fail`.
    flags: Vec<&'static str>,
    /// For each node, the masters that count towards this node's quorum for marking it as FAIL.
    reporters: Vec<Vec<u32>>,
}

#[derive(Debug, Serialize)]
struct TourMessage {
    /// The name of the message type in `CLUSTER INFO`.
    kind: &'static str,
    from: u32,
    to: u32,
    sent: u64,
    /// The time at which the receiver read the message, if it did.
    delivered: Option<u64>,
    /// The nodes that the message reports as failing, in its gossip section or as a FAIL message.
    failing: Vec<u32>,
    /// The config epoch with which the message claims slots.
    epoch: u64,
    /// The sender's end of the link and the sending event, which identify the message on delivery.
    #[serde(skip)]
    origin: (LinkId, EventId),
}

#[derive(Default)]
struct TourRecorder {
    view: View,
    /// The votes that each node has counted in its latest election.
    votes: Vec<Vec<NodeIx>>,
    /// The slots that each node is migrating or importing.
    open_slots: Vec<Vec<(Slot, SlotRoute)>>,
    clients: CallRecorder,
    run: TourRun,
}

impl TourRecorder {
    fn indices(&self, names: impl IntoIterator<Item = NodeIx>) -> Vec<u32> {
        names.into_iter().filter_map(|name| Some(self.view.named(name)?.0)).collect()
    }

    fn failing(&self, packet: &Packet) -> Vec<u32> {
        if let Body::Fail(about) = packet.body {
            return self.indices([about]);
        }
        let reports = packet.gossip.iter().filter(|entry| entry.flags.is_failing());
        self.indices(reports.map(|entry| entry.node))
    }

    fn state(&self, node: NodeNo) -> TourNodeState {
        let view = self.view.node(node);
        let quorum = Quorum::of(view, Defects::default());

        let node_count = self.run.nodes.len();
        let mut flags = vec!["ok"; node_count];
        let mut reporters = vec![Vec::new(); node_count];
        for index in 0..node_count {
            let Some(peer) = self.view.node(NodeNo(index as u32)).id() else { continue };
            if view.marks_failed(peer) {
                flags[index] = "fail";
            } else if view.suspects(peer) {
                flags[index] = "pfail";
            }
            reporters[index] = self.indices(quorum.reporters(view, peer));
        }

        let slots = view.slots().runs().iter().filter(|run| Some(run.owner) == view.id());

        let mut migrating = Vec::new();
        let mut importing = Vec::new();
        for (slot, route) in &self.open_slots[node.index()] {
            match route {
                SlotRoute::Migrating(_) => migrating.push(slot.number()),
                SlotRoute::Importing => importing.push(slot.number()),
                SlotRoute::Trimming => {}
            }
        }

        TourNodeState {
            process: match (view.is_running(), view.is_responsive()) {
                (false, _) => "crashed",
                (true, false) => "frozen",
                (true, true) => "running",
            },
            master: match view.role() {
                NodeRole::Replica(Some(master)) => self.view.named(master).map(|master| master.0),
                _ => None,
            },
            slots: slots.map(|run| (run.first.number(), run.last.number())).collect(),
            migrating,
            importing,
            serving: view.state_ok(),
            epoch: view.config_epoch().0,
            masters: quorum.masters,
            quorum: quorum.needed,
            votes: self.indices(self.votes[node.index()].iter().copied()),
            flags,
            reporters,
        }
    }

    /// Appends the states that have changed. A view may be inconsistent within a batch of notices,
    /// so only the last state at each time is kept.
    fn save_states(&mut self, at: u64) {
        for node in 0..self.run.nodes.len() {
            let state = self.state(NodeNo(node as u32));
            let states = &mut self.run.nodes[node];
            states.pop_if(|(since, _)| *since == at);
            if states.last().is_none_or(|(_, last)| *last != state) {
                states.push((at, state));
            }
        }
    }
}

impl Observer for TourRecorder {
    fn subscription(&self) -> Subscription {
        Subscription { packets: true, commands: true, ..View::FULL_SUBSCRIPTION }
    }

    /// Records the bus messages, network faults and node states that the tour animates.
    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        self.clients.record(record);

        let at = record.at.0;
        match record.payload {
            RecordPayload::Sent { link, from, to: Some(Site::Node(to)), packet } => {
                let message = TourMessage {
                    kind: packet.kind.counter_name(),
                    from: from.0,
                    to: to.0,
                    sent: at,
                    delivered: None,
                    failing: self.failing(packet),
                    epoch: packet.config_epoch.0,
                    origin: (link, record.event),
                };
                self.run.messages.push(message);
                return;
            }
            RecordPayload::Delivered { link, .. } => {
                // A message is identified by the sender's end of the link and the sending event.
                let origin = (link.other(), record.cause);
                let mut in_flight =
                    self.run.messages.iter_mut().filter(|message| message.delivered.is_none());
                if let Some(message) = in_flight.find(|message| message.origin == origin) {
                    message.delivered = Some(at);
                }
                return;
            }
            RecordPayload::Fault(Fault::Cut(paths)) => {
                for &(from, to) in paths {
                    let Some(to) = to.node() else { continue };
                    if let Some(from) = from.node() {
                        self.run.cuts.push((at, from.0, to.0));
                    } else if from == Site::Clients {
                        self.run.unreachable.push(to.0);
                    }
                }
            }
            RecordPayload::Fault(Fault::Heal | Fault::Mend(_)) => self.run.healed = Some(at),
            RecordPayload::Service(node, ServiceUpdate::Admission(admission)) => {
                self.open_slots[node.index()].clone_from(&admission.open_slots);
            }
            RecordPayload::Notice { node, notice: Notice::Election { .. } } => {
                self.votes[node.index()].clear();
            }
            RecordPayload::Notice { node, notice: Notice::VoteReceived { from, .. } } => {
                self.votes[node.index()].push(from);
            }
            _ => {}
        }
        self.view.apply(&record.payload);
        self.save_states(at);
    }
}

/// Runs a scenario of the tour. `timeout` overrides its node timeout, in milliseconds.
pub(super) fn run(scenario: TourScenario, timeout: Option<u16>) -> Result<TourRun, PageErrors> {
    let timeout = timeout.map(|ms| format!("config.cluster-node-timeout={ms}"));
    let plan = load("tour", scenario.text().as_bytes(), timeout.as_slice());
    let plan = plan.map_err(|rejected| error::from_diagnostics(&rejected))?;
    let recorder = Rc::new(RefCell::new(TourRecorder {
        view: View::default(),
        votes: vec![Vec::new(); plan.nodes.len()],
        open_slots: vec![Vec::new(); plan.nodes.len()],
        clients: CallRecorder::default(),
        run: TourRun {
            timeout: plan.nodes.first().map_or(0, |node| node.config.node_timeout.0 * 1_000),
            latency: plan.header.network.latency_high.0,
            nodes: plan.nodes.iter().map(|_| Vec::new()).collect(),
            ..TourRun::default()
        },
    }));
    let options = Options { without_logs: true, ..Options::default() };
    let mut values = ValueRecorder { key: scenario.key(), changes: Vec::new() };
    sim_runner::run_watched(&plan, &options, &mut values, Some(Box::new(Rc::clone(&recorder))));

    let TourRecorder { run, clients, .. } = recorder.take();
    Ok(TourRun { calls: clients.calls, key: values.key, values: values.changes, ..run })
}
