//! What has to be so in every cluster, whatever happens to it.
//!
//! A [`InvariantChecker`] watches a run and holds each [`Invariant`] against it. It only observes: a run is the same
//! with and without it. What it finds is a [`Report`]: the first [`Violation`] of each invariant, and how often
//! there was anything to hold it against, as an invariant that was never put to the test says nothing.
//!
//! Each file here keeps the checks of one subject. A `Check` gets every record after the [`View`] has
//! taken it in, and keeps what it needs to know of the past by itself.

mod addresses;
mod candidates;
mod catalogue;
mod data_lineage;
mod electorate;
mod epochs;
mod failover;
mod failure;
mod fault_state;
mod isolation;
mod membership;
mod messages;
#[cfg(test)]
mod mock_cluster;
mod moves;
mod mutual;
mod per_node;
mod quiescent;
mod recovery;
mod report;
mod shards;
mod slot_commands;
mod slots;
mod split_brain;
mod trigger;
mod votes;
mod writes;

pub use catalogue::{Invariant, InvariantKind};
pub use messages::{violation_id, violation_message};
pub use report::{Report, Violation, WritesDone};

use crate::invariants::data_lineage::DataLineage;
use crate::invariants::electorate::Electorate;
use crate::invariants::fault_state::{DisturbanceSource, FaultState};
use crate::invariants::quiescent::{QuiescentCluster, QuiescentSources};
use crate::invariants::slot_commands::SlotCommands;
use crate::invariants::trigger::{NoticeTrigger, NoticeTriggers};
use crate::workload::ClientGroups;
use crate::world::observe::{Observer, Record, RecordPayload, Wants};
use crate::world::{Program, View, World};
use sim_node::effect::Notice;
use sim_node::wire::packet::Epoch;
use sim_store::id::Ids;
use sim_store::time::{Span, Time};

/// Holds one or several invariants of a subject against a run.
pub(crate) trait InvariantCheck {
    /// Something has happened.
    fn record(&mut self, _scene: &EventContext<'_>, _report: &mut Report) {}

    /// When it wants to see how things are, if the cluster is left alone until then: when the cluster must have
    /// settled, if it says nothing else.
    fn deadline(&self, fault_state: &FaultState) -> Option<Time> {
        fault_state.settles_at()
    }

    /// The cluster was left alone until then.
    fn check_quiescent(&self, _rest: &QuiescentCluster<'_>, _report: &mut Report) {}

    /// Whether something has still to come, though the cluster is left alone.
    fn has_pending_deadline(&self) -> bool {
        false
    }

    /// The run is over, or its state is asked for: what had to be so by now is looked at.
    fn finish(&mut self, _aftermath: &ReportContext<'_>, _report: &mut Report) {}
}

/// Something that has happened, and what is known by then.
pub(crate) struct EventContext<'a> {
    /// What has happened, and when.
    pub(crate) record: &'a Record<'a>,
    /// The beliefs of all nodes, this one included.
    pub(crate) view: &'a View,
    /// What names stand for.
    pub(crate) ids: &'a Ids,
    /// What has led to it, if a node tells of it.
    pub(crate) trigger: NoticeTrigger,
    /// The epoch of which this one takes the place, if it is about an epoch.
    pub(crate) epoch_before: Epoch,
    /// What is being done to the cluster, this included.
    pub(crate) fault_state: &'a FaultState,
    /// Whether this is something that was done to it.
    pub(crate) is_disturbance: bool,
    /// The masters that own slots, whatever the node believes that the invariant is about.
    pub(crate) electorate: &'a Electorate,
    /// Whose data each node has.
    pub(crate) lineage: &'a DataLineage,
    /// What administrators have done with slots.
    pub(crate) slot_commands: &'a SlotCommands,
    /// Whether there are other masters since this.
    pub(crate) masters_changed: bool,
}

/// How things are when that is asked for.
pub(crate) struct ReportContext<'a> {
    /// When that is.
    pub(crate) now: Time,
    /// The nodes as they are.
    pub(crate) world: &'a World,
    /// The clients that keep books.
    pub(crate) workloads: &'a ClientGroups,
    /// The beliefs of all nodes.
    pub(crate) view: &'a View,
    /// Whether the cluster was left alone for long enough to have settled.
    pub(crate) has_settled: bool,
    /// The longest `cluster-node-timeout`.
    pub(crate) node_timeout: Span,
}

/// Watches a run and holds all invariants against it.
pub struct InvariantChecker {
    view: View,
    trigger: NoticeTriggers,
    slot_commands: SlotCommands,
    electorate: Electorate,
    lineage: DataLineage,
    fault_state: FaultState,
    checks: Vec<Box<dyn InvariantCheck>>,
    /// By check, when it wants to see how things are.
    deadlines: Vec<Option<Time>>,
    /// The first of these times.
    next: Option<Time>,
    /// Whether [`InvariantChecker::try_settle_early`] found the cluster quiescent.
    has_settled_early: bool,
    /// When anything was recorded last.
    last_event_at: Time,
    /// The time up to which the state is known after [`InvariantChecker::skip_to_deadlines`].
    known_until: Time,
    report: Report,
}

impl std::fmt::Debug for InvariantChecker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Judge").field("report", &self.report).finish_non_exhaustive()
    }
}

impl InvariantChecker {
    /// Nothing has happened yet in this world.
    #[must_use]
    pub fn new<P: Program>(world: &World<P>) -> InvariantChecker {
        let checks: Vec<Box<dyn InvariantCheck>> = vec![
            Box::new(votes::Votes::default()),
            Box::new(candidates::CandidateChecks::default()),
            Box::new(epochs::Epochs::default()),
            Box::new(slots::Slots::default()),
            Box::new(failure::FailureChecks::default()),
            Box::new(isolation::Isolation::default()),
            Box::new(membership::Membership::default()),
            Box::new(mutual::MutualMembership::default()),
            Box::new(recovery::Recovery),
            Box::new(shards::Shards::default()),
            Box::new(failover::Detection::InTime),
            Box::new(failover::Detection::AfterGossip),
            Box::new(failover::Failovers::default()),
            Box::new(moves::AdminCommandChecks::default()),
            Box::new(writes::Writes::default()),
            Box::new(split_brain::SplitBrainTimer::default()),
        ];
        InvariantChecker {
            view: View::default(),
            trigger: NoticeTriggers::default(),
            slot_commands: SlotCommands::default(),
            electorate: Electorate::default(),
            lineage: DataLineage::default(),
            fault_state: FaultState::new(world),
            deadlines: vec![None; checks.len()],
            next: None,
            has_settled_early: false,
            last_event_at: world.now(),
            known_until: Time::ZERO,
            checks,
            report: Report::default(),
        }
    }

    /// What was found until now. What had to be so by now is looked at first.
    pub fn report(&mut self, world: &World, workloads: &ClientGroups) -> &Report {
        let now = world.now().max(self.known_until);
        self.run_checks_until(now, world.ids());
        // What was well then may have been broken since.
        self.fault_state.sync_held(world);
        if !self.has_settled_early {
            self.reset_deadlines();
        }
        while let Some(at) = self.next.filter(|&at| at <= now) {
            self.run_due_checks(at, now, world.ids());
        }
        let ctx = ReportContext {
            now,
            world,
            workloads,
            view: &self.view,
            has_settled: self.has_settled_early
                || self.has_settled(now) && self.fault_state.sides().len() == 1,
            node_timeout: self.fault_state.node_timeout(),
        };
        for check in &mut self.checks {
            check.finish(&ctx, &mut self.report);
        }
        &self.report
    }

    /// What was found until now, without a look at what had to be so by now. None of it is ever taken back.
    pub fn report_so_far(&self) -> &Report {
        &self.report
    }

    /// The first breach, if there is one.
    #[must_use]
    pub fn first_violation(&self) -> Option<Time> {
        self.report.violations().map(|violation| violation.at).min()
    }

    /// Whether the cluster was left alone for so long that everything had to be well by now, and was looked at.
    #[must_use]
    pub fn has_settled(&self, now: Time) -> bool {
        self.fault_state.settles_at().is_some_and(|at| at <= now)
            && self.deadlines.iter().flatten().all(|&at| at <= now)
    }

    /// Whether everything is well by now that has to be so when the cluster has settled. A cluster at rest
    /// stays as it is, so that this need not be waited for.
    pub fn try_settle_early(&mut self, world: &World) -> bool {
        if self.checks.iter().any(|check| check.has_pending_deadline()) {
            return false;
        }
        let now = world.now();
        self.run_checks_until(now, world.ids());
        self.electorate.advance_to(now);
        let mut report = self.report.clone();
        for quiescent in self.sides(now, world.ids()) {
            let all = self.checks.iter().zip(&self.deadlines);
            all.filter(|(_, wait)| wait.is_some()).for_each(|(check, _)| {
                check.check_quiescent(&quiescent, &mut report);
            });
        }
        if report.violations().len() > self.report.violations().len() {
            return false;
        }
        self.report = report;
        self.deadlines.fill(None);
        self.next = None;
        self.has_settled_early = true;
        true
    }

    /// When anything has happened last that an observer is told of.
    pub fn last_event_at(&self) -> Time {
        self.last_event_at
    }

    /// How much longer than usual nothing may happen before something does, because clocks were set back.
    pub fn clock_rollback(&self) -> Span {
        self.fault_state.set_back()
    }

    /// The cluster stays as it is, as the caller has seen: what would be looked at later is looked at now, as if that
    /// time had come. Says whether there is such a time.
    pub fn skip_to_deadlines(&mut self) -> bool {
        let settled = self.fault_state.settles_at();
        let is_open = self.checks.iter().any(|check| check.has_pending_deadline());
        let Some(settled) = settled.filter(|_| !is_open) else { return false };
        self.known_until = self.deadlines.iter().flatten().copied().fold(settled, Time::max);
        true
    }

    /// Something was done to the cluster: the time in which it has to settle begins anew.
    fn reset_deadlines(&mut self) {
        let fault_state = &self.fault_state;
        self.deadlines = self.checks.iter().map(|check| check.deadline(fault_state)).collect();
        self.next = self.deadlines.iter().flatten().min().copied();
    }

    /// Lets all see how things are whose time comes until then.
    fn run_checks_until(&mut self, until: Time, ids: &Ids) {
        while let Some(at) = self.next.filter(|&at| at <= until) {
            self.run_due_checks(at, at, ids);
        }
    }

    /// Lets those see how things are at `now` whose time was `due`.
    fn run_due_checks(&mut self, due: Time, now: Time, ids: &Ids) {
        self.electorate.advance_to(now);
        let mut report = std::mem::take(&mut self.report);
        for quiescent in self.sides(now, ids) {
            let all = self.checks.iter().zip(&self.deadlines);
            all.filter(|(_, wait)| **wait == Some(due)).for_each(|(check, _)| {
                check.check_quiescent(&quiescent, &mut report);
            });
        }
        self.report = report;
        self.deadlines.iter_mut().filter(|wait| **wait == Some(due)).for_each(|wait| *wait = None);
        self.next = self.deadlines.iter().flatten().min().copied();
    }

    /// How things are on each side of the network: one, unless it is cut for good.
    fn sides<'a>(
        &'a self,
        now: Time,
        ids: &'a Ids,
    ) -> impl Iterator<Item = QuiescentCluster<'a>> + use<'a> {
        let InvariantChecker { view, fault_state, slot_commands, electorate, .. } = self;
        let sides = fault_state.sides().into_iter();
        sides.map(move |side| {
            QuiescentCluster::new(
                now,
                side,
                QuiescentSources { view, ids, fault_state, slot_commands, electorate },
            )
        })
    }

    /// Which epoch one that is told of now takes the place of.
    fn epoch_before(&self, what: &RecordPayload<'_>) -> Epoch {
        match *what {
            RecordPayload::Notice { node, notice: Notice::ConfigEpoch { of, .. } } => {
                self.view.node(node).config_epoch_of(of)
            }
            RecordPayload::Notice { node, notice: Notice::CurrentEpoch(_) } => {
                self.view.node(node).current_epoch()
            }
            _ => Epoch(0),
        }
    }
}

impl Observer for InvariantChecker {
    fn wants(&self) -> Wants {
        Wants { disk: true, ..View::FULL }
    }

    fn record(&mut self, record: &Record<'_>, ids: &Ids) {
        self.last_event_at = record.at;
        self.known_until = Time::ZERO;
        // What happens now does not count for what had to be so before.
        self.run_checks_until(Time(record.at.0.saturating_sub(1)), ids);
        let epoch_before = self.epoch_before(&record.what);
        self.view.absorb(&record.what);
        let trigger = self.trigger.of(&record.what);
        self.slot_commands.absorb(&record.what, trigger, &self.view);
        let change = self.fault_state.absorb(record.at, &record.what, trigger);
        let masters_changed =
            self.electorate.absorb(record.at, &record.what, trigger, &self.view, &self.fault_state);
        if change.is_some() {
            self.has_settled_early = false;
            self.reset_deadlines();
        }
        self.lineage.absorb(record.at, &record.what, &self.view);
        let ctx = EventContext {
            record,
            view: &self.view,
            ids,
            trigger,
            epoch_before,
            fault_state: &self.fault_state,
            is_disturbance: change == Some(DisturbanceSource::External),
            electorate: &self.electorate,
            lineage: &self.lineage,
            slot_commands: &self.slot_commands,
            masters_changed,
        };
        for check in &mut self.checks {
            check.record(&ctx, &mut self.report);
        }
    }
}
