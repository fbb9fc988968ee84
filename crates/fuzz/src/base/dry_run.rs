//! Runs a procedure as written, and records the layouts through which it takes the cluster.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::mem::take;
use std::ops::{ControlFlow, RangeInclusive};
use std::rc::Rc;

use crate::base::layout::{Layout, LayoutSnapshot};
use crate::base::membership::{MembershipLog, StaleEntry};
use crate::base::moved_slots::MovedSlots;
use crate::base::serving_cluster::{ServingCluster, ServingMaster};
use crate::base::topology::Topology;
use crate::trial;
use crate::trial::cluster_state::ClusterState;
use crate::trial::differences::DifferenceNames;
use crate::trial::node_history::NodeHistories;
use crate::trial::promise::failed_step;
use sim_analysis::trace::{OutageRecorder, Trace};
use sim_core::{Ids, Seed, SlotSet, Span, Time};
use sim_engine::{
    DataEvidence, Downtime, NodeNo, Observer, OutagePeriod, Simulation, Subscription,
    WorkloadDriver, WorkloadSummary, World, WorldRecord,
};
use sim_runner::interpreter::ClusterView;
use sim_runner::{
    FailedStep, Options, Record, RecordEvent, Sampler, ScriptStatus, Sink, SinkHooks, StepProgress,
    Summary, WorldView,
};
use sim_scenario::plan::{Plan, PlannedStep};

/// The time between two samples. A layout counts if two of them show it.
const SAMPLE_INTERVAL: Span = Span::millis(250);

/// One run of a procedure without faults.
#[derive(Debug)]
pub(crate) struct ProcedureDryRun {
    pub(crate) seed: u64,
    /// The index of the step that has failed.
    pub(crate) failed_step: Option<usize>,
    pub(crate) layouts: Vec<StableLayout>,
    pub(crate) final_cluster: FinalCluster,
    pub(crate) harm: RunHarm,
    /// The slots that the script moves once the cluster exists.
    pub(crate) moved_slots: SlotSet,
    /// Set if the script creates the cluster.
    pub(crate) new_cluster: Option<ServingCluster>,
    pub(crate) unchecked_failures: Vec<FailedStep>,
    pub(crate) differences: DifferenceNames,
}

/// The harm that one run does to its clients.
#[derive(Debug)]
pub(crate) struct RunHarm {
    pub(crate) longest_outage: Option<RunOutage>,
    /// The slots that are not served at the end.
    pub(crate) unserved_slots: SlotSet,
    /// The longest outage of a client that switches masters at once.
    pub(crate) switching_outage: Span,
    pub(crate) has_keys: bool,
    pub(crate) lost_keys: usize,
    /// The acknowledged writes that workloads have lost.
    pub(crate) lost_writes: usize,
}

/// A period in which some slots are not served on the majority side, or WAIT confirms no write to them.
#[derive(Debug)]
pub(crate) struct RunOutage {
    pub(crate) length: Span,
    /// The slots that go down first.
    pub(crate) slots: SlotSet,
    /// The index of the last operation before its start.
    pub(crate) first_step: usize,
    /// The same for its end, or `None` if it lasts to the end of the run.
    pub(crate) last_step: Option<usize>,
    pub(crate) is_from_wait: bool,
}

impl RunOutage {
    fn longest(downtime: &Downtime, operations: &OperationStartLog) -> Option<RunOutage> {
        let (from, to) =
            downtime.intervals().into_iter().max_by_key(|&(from, to)| to.since(from))?;
        let mut slots = SlotSet::default();
        for period in downtime.periods().iter().filter(|period| period.from == from) {
            slots.insert_run(period.first, period.last);
        }
        let has_ended = !downtime.filter(|period| period.to == to).is_ongoing();
        Some(RunOutage {
            length: to.since(from),
            slots,
            first_step: operations.step_at(from),
            last_step: has_ended.then(|| operations.step_at(to)),
            is_from_wait: false,
        })
    }

    fn of_wait(trace: &Trace<'_>, operations: &OperationStartLog) -> Option<RunOutage> {
        let longest = trace.longest_wait_outage(Time::ZERO)?;
        Some(RunOutage {
            length: longest.outage.length(),
            slots: longest.slots(),
            first_step: operations.step_at(longest.outage.from),
            last_step: (!longest.is_endless(trace)).then(|| operations.step_at(longest.outage.to)),
            is_from_wait: true,
        })
    }
}

#[derive(Debug)]
pub(crate) struct StableLayout {
    /// The numbers of operations that had begun while the state lasted.
    pub(crate) operations: RangeInclusive<usize>,
    pub(crate) state: LayoutSnapshot,
}

/// The cluster that a procedure leaves.
#[derive(Debug)]
pub(crate) struct FinalCluster {
    pub(crate) topology: Topology,
    pub(crate) state: ClusterState,
    pub(crate) histories: NodeHistories,
    /// The replicas whose link to their master is up.
    pub(crate) synced_replicas: Vec<NodeNo>,
    pub(crate) has_open_slots: bool,
    /// Whether some slots are not served.
    pub(crate) is_down: bool,
    /// The slots that no running master has.
    pub(crate) unowned_slots: SlotSet,
    /// The running nodes that had these slots or a copy at the start, and are now masters without slots.
    pub(crate) emptied_nodes: Vec<NodeNo>,
    pub(crate) stale_entries: Vec<StaleEntry>,
}

impl FinalCluster {
    fn of(
        world: &World,
        plan: &Plan,
        histories: NodeHistories,
        membership: &MembershipLog,
        is_down: bool,
    ) -> FinalCluster {
        let view = WorldView(world);
        let topology =
            Topology::from_running_cluster(&view, &plan.roster).with_chained_replicas(&view, plan);

        let mut owned = SlotSet::default();
        for (first, last) in plan.roster.all().flat_map(|node| view.own_slots(node)) {
            owned.insert_run(first, last);
        }
        let unowned_slots = SlotSet::full().without(&owned);

        let mut emptied_nodes = Vec::new();
        for shard in &plan.masters {
            if !shard.slots.intersection(&unowned_slots).is_empty() {
                emptied_nodes.extend(std::iter::once(&shard.node).chain(&shard.replicas));
            }
        }
        emptied_nodes.retain(|&node| {
            let myself = view.myself(node).filter(|_| view.is_up(node));
            myself.is_some_and(|myself| myself.master.is_none() && myself.slot_count == 0)
        });

        FinalCluster {
            stale_entries: membership.stale_entries(world, &topology),
            topology,
            state: ClusterState::of(world),
            histories,
            synced_replicas: plan.roster.all().filter(|&node| view.has_master_link(node)).collect(),
            has_open_slots: plan.roster.all().any(|node| view.is_migrating(node)),
            is_down,
            unowned_slots,
            emptied_nodes,
        }
    }
}

impl ProcedureDryRun {
    /// Leaves out the first outage of the slots that are `already_down` without the script.
    pub(crate) fn run(plan: &Plan, seed: u64, already_down: &SlotSet) -> ProcedureDryRun {
        let options = Options { seed: Some(Seed(seed)), without_logs: true, ..Options::default() };
        let mut log = RunLog::default();
        let observer = Rc::new(RefCell::new(DryRunObserver {
            outages: OutageRecorder::new(plan),
            moved: MovedSlots::default(),
            histories: NodeHistories::default(),
            membership: MembershipLog::default(),
        }));
        let mut sampler = StateSampler {
            plan,
            observer: &observer,
            next_sample_at: Time::ZERO,
            samples: Vec::new(),
            first_service: None,
        };
        let finished = sim_runner::run_sampled(
            plan,
            &options,
            &mut log,
            Box::new(Rc::clone(&observer)),
            &mut sampler,
        );
        let RunLog { operations: clock, step_starts, lost_writes, waiting_workloads, failed_steps } =
            log;
        trial::count_events(&finished.summary);

        let mut layouts = Vec::new();
        for SampledLayout { from, to, state: snapshot } in sampler.samples {
            if from < to {
                let operations = clock.started_by(from).len()..=clock.started_by(to).len();
                layouts.push(StableLayout { operations, state: snapshot });
            }
        }

        let new_cluster = sampler.first_service.map(|(at, masters)| ServingCluster {
            started_steps: step_starts.partition_point(|&start| start < at),
            masters,
        });

        let DryRunObserver { outages, moved, histories, membership } = &mut *observer.borrow_mut();
        let trace = outages.clone().into_trace(plan, finished.world.now());
        let trace = trace.with_workloads(waiting_workloads);
        let service = &trace.service;
        let downtime = service.majority_history().downtime();
        let first_recovery = downtime.intervals().first().map_or(Time::ZERO, |&(_, to)| to);
        let is_new = |period: &OutagePeriod| {
            let mut slots = SlotSet::default();
            slots.insert_run(period.first, period.last);
            period.from > first_recovery || !slots.without(already_down).is_empty()
        };
        let outages = downtime.filter(is_new);
        let unserved =
            service.clients.downtime().filter(|it| it.service.served_by.is_none() && is_new(it));
        let data = finished.world.data_record();
        let candidates = [RunOutage::longest(&outages, &clock), RunOutage::of_wait(&trace, &clock)];
        let harm = RunHarm {
            longest_outage: candidates.into_iter().flatten().max_by_key(|outage| outage.length),
            unserved_slots: outages.filter(|period| period.is_ongoing).slots(),
            switching_outage: RunOutage::longest(&unserved, &clock)
                .map_or(Span::ZERO, |it| it.length),
            has_keys: data.evidence != DataEvidence::NoKeys,
            lost_keys: data.lost().len(),
            lost_writes: lost_writes.values().sum(),
        };

        ProcedureDryRun {
            seed,
            failed_step: failed_step_index(plan, &finished.summary),
            layouts,
            final_cluster: FinalCluster::of(
                &finished.world,
                plan,
                take(histories),
                membership,
                downtime.is_ongoing(),
            ),
            harm,
            moved_slots: take(&mut moved.slots),
            new_cluster,
            unchecked_failures: failed_steps,
            differences: DifferenceNames::of(plan, &finished.world),
        }
    }
}

/// Returns the index of the step at which a run has failed. A limit counts against the last step.
pub(crate) fn failed_step_index(plan: &Plan, summary: &Summary) -> Option<usize> {
    summary.failure.as_ref()?;
    let failed = failed_step(plan, summary).or(plan.steps.last())?;
    plan.steps.iter().position(|planned| planned.span == failed.span)
}

/// A sink that records when each operation begins.
#[derive(Default)]
pub(crate) struct OperationStartLog(Vec<(Time, usize)>);

impl OperationStartLog {
    /// Returns the time and the index of each operation that had begun at `time`.
    pub(crate) fn started_by(&self, time: Time) -> &[(Time, usize)] {
        &self.0[..self.0.partition_point(|&(at, _)| at <= time)]
    }

    /// Returns the index of the last operation that had begun at `time`.
    pub(crate) fn step_at(&self, time: Time) -> usize {
        self.started_by(time).last().map_or(0, |&(_, index)| index)
    }
}

impl Sink for OperationStartLog {
    fn record(&mut self, _: &Record) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }

    fn reads(&self) -> bool {
        false
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for OperationStartLog {
    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        if let StepProgress::Started(index) = progress
            && step.step.kind().changes_cluster()
        {
            self.0.push((at, index));
        }
    }
}

/// A sink that collects what the script of a dry run has done.
#[derive(Default)]
struct RunLog {
    operations: OperationStartLog,
    /// The time at which each step began.
    step_starts: Vec<Time>,
    /// The number for each workload.
    lost_writes: BTreeMap<String, usize>,
    waiting_workloads: Vec<WorkloadSummary>,
    failed_steps: Vec<FailedStep>,
}

impl Sink for RunLog {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Workload(outcome) = &record.what {
            self.lost_writes.insert(outcome.summary.name.clone(), outcome.summary.losses.len());
        }
        ControlFlow::Continue(())
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for RunLog {
    fn inspect_unfinished_workload(&mut self, workload: &WorkloadDriver, world: &World) {
        let summary = workload.summary(world);
        self.lost_writes.insert(summary.name, summary.losses.len());
        self.waiting_workloads.extend(trial::summary_if_waiting(workload, world));
    }

    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        if let StepProgress::Started(_) = progress {
            self.step_starts.push(at);
        }
        self.operations.step_progress(at, step, progress);
    }

    fn failed_steps(&mut self) -> Option<&mut Vec<FailedStep>> {
        Some(&mut self.failed_steps)
    }
}

struct StateSampler<'a> {
    plan: &'a Plan,
    observer: &'a RefCell<DryRunObserver>,
    next_sample_at: Time,
    samples: Vec<SampledLayout>,
    /// The time at which a newly created cluster first serves all slots, and its masters then.
    first_service: Option<(Time, Vec<ServingMaster>)>,
}

struct SampledLayout {
    from: Time,
    to: Time,
    state: LayoutSnapshot,
}

impl Sampler for StateSampler<'_> {
    fn interval(&self) -> Span {
        SAMPLE_INTERVAL
    }

    fn sample(&mut self, simulation: &mut Simulation, _: &dyn ScriptStatus) -> ControlFlow<()> {
        let now = simulation.now();
        if now < self.next_sample_at {
            return ControlFlow::Continue(());
        }
        self.next_sample_at = now + SAMPLE_INTERVAL;

        let roster = &self.plan.roster;
        if self.plan.initial_cluster.is_none()
            && self.first_service.is_none()
            && let Some(masters) = ServingMaster::all_in(&simulation.world, roster)
        {
            self.first_service = Some((now, masters));
            self.observer.borrow_mut().moved = MovedSlots::default();
        }

        let layout = Layout::of(&simulation.world, roster);
        match self.samples.last_mut() {
            Some(last) if last.state.layout == layout => last.to = now,
            _ => {
                let snapshot = LayoutSnapshot::of(&simulation.world, roster);
                self.samples.push(SampledLayout { from: now, to: now, state: snapshot });
            }
        }
        ControlFlow::Continue(())
    }
}

/// An observer of the service, the slots and the nodes, which also makes the world follow the keys.
struct DryRunObserver {
    outages: OutageRecorder,
    moved: MovedSlots,
    histories: NodeHistories,
    membership: MembershipLog,
}

impl Observer for DryRunObserver {
    fn subscription(&self) -> Subscription {
        let of_slots = self.outages.subscription().union(self.moved.subscription());
        of_slots.union(self.histories.subscription()).union(self.membership.subscription())
    }

    fn wants_data_record(&self) -> bool {
        true
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.outages.record(record, ids);
        self.moved.record(record, ids);
        self.histories.record(record, ids);
        self.membership.record(record, ids);
    }
}
