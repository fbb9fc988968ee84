//! Derives a story from the trace of a run on real servers, for timelines and pages.
//!
//! Roles, slots, epochs and failure flags come from snapshots of CLUSTER NODES. Elections, votes,
//! resyncs and the reason for a FAIL flag come from the logs. Nothing else is inferred: if a server
//! does not log an event, the story omits it.

mod admin_command;
mod exit;
mod log_event;
mod logged;
mod snapshot;

use std::collections::BTreeMap;

use crate::real_runner::{Trace, TraceEvent};
use crate::real_story::log_event::LogEvent;
use sim_engine::network::NodeNo;
use sim_engine::world::{Fault, View};
use sim_node::effect::Notice;
use sim_node::wire::packet::Epoch;
use sim_runner::story::Act;
use sim_runner::story::observed::ObservedStory;
use sim_scenario::plan::Plan;
use sim_store::id::{Ids, NodeIx};
use sim_store::time::Time;

/// Adds the events of a trace to a story.
pub fn read(plan: &Plan, trace: &Trace, story: &mut ObservedStory<'_>) {
    let mut reader = TraceReader {
        plan,
        story,
        ids: Ids::new(),
        view: View::default(),
        processes: BTreeMap::new(),
        votes: BTreeMap::new(),
        is_in_script: false,
    };
    for (at, event) in &trace.events {
        reader.read(*at, event);
    }
}

/// The state that is tracked for a running process.
#[derive(Debug, Default)]
struct Process<'t> {
    log: Vec<&'t str>,
    has_snapshot: bool,
    /// The time at which the scheduled election is due.
    election_due: Option<Time>,
    /// The epoch of the last election.
    election_epoch: Epoch,
    is_electing: bool,
    /// True once stale data has been reported. Servers repeat that line while the condition lasts.
    is_too_old: bool,
    /// A role change that was logged, and that the next snapshot should confirm.
    role_change: Option<RoleChange>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RoleChange {
    Elected,
    TookOver,
    Migrated(NodeIx),
}

struct TraceReader<'t, 's, 'p> {
    plan: &'t Plan,
    story: &'s mut ObservedStory<'p>,
    ids: Ids,
    /// The state that the events so far describe. Snapshots are compared with it.
    view: View,
    processes: BTreeMap<NodeNo, Process<'t>>,
    /// The masters that logged a vote, keyed by candidate and epoch.
    votes: BTreeMap<(NodeIx, Epoch), Vec<NodeIx>>,
    /// False while the cluster is being set up.
    is_in_script: bool,
}

impl<'t> TraceReader<'t, '_, '_> {
    fn read(&mut self, at: Time, event: &'t TraceEvent) {
        self.story.begin_event(at, matches!(event, TraceEvent::Command(..)));
        match event {
            TraceEvent::Step(_) => self.is_in_script = true,
            TraceEvent::Fault(fault) => self.fault(fault),
            TraceEvent::Snapshot(node, snapshot) => self.snapshot(*node, snapshot),
            TraceEvent::Log(node, line) => {
                let Some(process) = self.processes.get_mut(node) else { return };
                process.log.push(line);
                if let Some(event) = LogEvent::parse(line) {
                    self.logged(at, *node, event);
                }
            }
            TraceEvent::Exit(node, status) => {
                let Some(process) = self.processes.remove(node) else { return };
                exit::acts(*node, *status, &process.log).into_iter().for_each(|act| self.act(act));
            }
            TraceEvent::Command(node, args) if self.is_in_script => {
                if let Some(notice) = admin_command::notice(args, &self.ids) {
                    self.notice(*node, notice);
                }
            }
            // The story takes the results of workloads from the script's records.
            TraceEvent::Command(..) | TraceEvent::Workload(_) => {}
        }
    }

    fn fault(&mut self, fault: &Fault) {
        if let Fault::Start(node) = *fault {
            self.processes.insert(node, Process::default());
            return self.act(Act::Started(node, self.plan.nodes[node.index()].config.mode));
        }
        if self.is_in_script {
            self.act(Act::Fault(fault.clone()));
        }
        if let Fault::Kill(node) | Fault::PowerOff(node) = *fault
            && self.processes.remove(&node).is_some()
        {
            self.act(Act::Ended(node, None));
        }
    }

    fn notice(&mut self, node: NodeNo, notice: Notice) {
        self.act(Act::Notice(node, notice));
    }

    fn act(&mut self, act: Act) {
        self.push(act, false);
    }

    fn push(&mut self, act: Act, is_found: bool) {
        act.apply_to(&mut self.view);
        self.story.push(act, is_found, &self.ids);
    }
}
