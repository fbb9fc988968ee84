//! The schedules of `--survive`, each of which affects one node, host or zone.

use std::collections::BTreeSet;

use crate::base::topology::Topology;
use crate::base::{BaseScenario, TIMEOUT_MAX};
use crate::exhaustive::representatives::Representatives;
use crate::exhaustive::splits::SplitSequences;
use crate::exhaustive::{
    CASES_MAX, Equivalence, InvalidSearch, PartitionShape, ScheduleSpace, SearchBounds,
    equivalence, partial_cuts,
};
use crate::faults::cut::{paths, two_way_cut};
use sim_analysis::domains::{DomainKind, FailureDomain};
use sim_analysis::placement::{Layout, ShardLayout};
use sim_core::{RngPurpose, Seed, Span};
use sim_engine::{Fault, NodeNo, Site};
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, Step, TimedStep};

/// Two-way partitions are sampled in a cluster that has more nodes or more distinct partitions.
pub(crate) const SMALL_CLUSTER_NODES_MAX: usize = 12;
const PARTITIONS_MAX: u64 = 128;
const RANDOM_PARTITIONS: usize = 20;
const LARGE_CLUSTER_RUNS: u32 = 2;
/// The time until a supervisor restarts a crashed server, as in systemd's default `RestartSec`.
const RESTART_DELAY: Span = Span::millis(100);
/// The least time that clients run after a restart. It covers the delay of a diskless sync.
const RESTART_RECOVERY_TIME: Span = Span::secs(10);
/// The lag of a replica is counted in whole seconds, and checked once a second.
const LAG_MARGIN: Span = Span::secs(5);
/// The most network latencies in a first write: a handshake, a read, the write and its WAIT.
const LATENCIES_PER_WRITE: u64 = 8;
/// The number of a procedure's first test case. Retired generators gave the lower numbers to other
/// test cases, so `--show` refuses them.
const FIRST_PROCEDURE_CASE: u64 = 100_000;
/// The same if equivalent nodes are tried once.
const FIRST_CASE_WITH_REPRESENTATIVES: u64 = 200_000;

/// Whether faults on equivalent shards are merged into one test case.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EquivalentFaults {
    Merged,
    Kept,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SurvivalSearch {
    pub(crate) domains: Vec<FailureDomain>,
    /// The domains that are left out because they hold the whole cluster.
    pub(crate) cluster_wide_domains: Vec<FailureDomain>,
    /// It only selects remedies. The verdict always comes from the runs.
    pub(crate) layout: Layout,
    /// The schedules. Domains with the same nodes share theirs.
    pub(crate) losses: Vec<SurvivalFault>,
    /// The further schedules after a procedure. Each has one test case, which follows those of `losses`.
    pub(crate) late_restarts: Vec<SurvivalFault>,
    /// The number of seeds for each of `losses`.
    runs: u64,
    /// For each node, a number that is equal for those that the scenario does not tell apart.
    pub(crate) node_classes: Vec<usize>,
    /// The losses that stand for others.
    representatives: Representatives,
    /// The number of the first test case.
    pub(crate) first_case: u64,
    pub(crate) has_all_partitions: bool,
    pub(crate) keyless_shards: Vec<KeylessShards>,
    pub(crate) cut_duration: Span,
    /// The shapes of the cuts during which an outage breaks a promise.
    shapes: BTreeSet<PartitionShape>,
    masters: Vec<NodeNo>,
    /// The least length of a partial cut.
    partial_cut_duration: Span,
    /// The time before the earliest fault, in which the clients write to every shard.
    warm_up: Span,
    timeout: Span,
}

/// The number of shards that a workload cannot write to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct KeylessShards {
    pub(crate) workload: String,
    pub(crate) count: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SurvivalFault {
    pub(crate) kind: SurvivalFaultKind,
    pub(crate) nodes: Vec<NodeNo>,
    /// The other side of a one-way or bridged cut. It is empty for the other kinds.
    pub(crate) far_side: Vec<NodeNo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SurvivalFaultKind {
    Kill,
    /// A domain is cut off from the other nodes and from the clients.
    CutOff,
    /// A domain is cut off, but the clients reach both sides.
    Split,
    /// The same for a set of nodes that need not be a domain.
    Partition,
    /// A domain is killed, and restarts before its failure is detected.
    Restart,
    /// A domain is killed and restarted after the failover. Its former masters must then sync as
    /// replicas, using the settings in their config files.
    LateRestart,
    /// A domain cannot send to the other nodes.
    Outbound,
    /// A domain cannot receive from the other nodes.
    Inbound,
    /// A domain is cut off from only some of the other nodes.
    Bridged,
}

/// The choices of a search of failure domains.
#[derive(Debug, Clone, Default)]
pub struct SurvivalOptions {
    pub units: BTreeSet<DomainKind>,
    /// The shapes of the partial cuts during which an outage breaks a promise.
    pub shapes: BTreeSet<PartitionShape>,
    /// The number of seeds per fault, or `None` to choose it by the size of the cluster.
    pub runs: Option<u32>,
    /// Whether a fatal fault during the script fails the search.
    pub fails_on_exposure: bool,
}

impl SurvivalOptions {
    pub(crate) fn bounds(&self, base: &BaseScenario) -> SearchBounds {
        let mut bounds = SearchBounds::for_survival(self.units.clone());
        bounds.shapes.extend(&self.shapes);
        bounds.fails_on_exposure = self.fails_on_exposure;

        // A large cluster repeats each kind of failure in many shards, which adds ping phases.
        let grid = &mut bounds.grids[0];
        if base.topology().nodes().len() > SMALL_CLUSTER_NODES_MAX {
            grid.runs_per_schedule = LARGE_CLUSTER_RUNS;
        }
        grid.runs_per_schedule = self.runs.unwrap_or(grid.runs_per_schedule);
        bounds
    }
}

impl ScheduleSpace {
    /// Enumerates the losses of the domains in `bounds`. `plan` is a test case without faults.
    pub(crate) fn of_domains(
        base: BaseScenario,
        plan: &Plan,
        bounds: SearchBounds,
        equivalents: EquivalentFaults,
    ) -> Result<ScheduleSpace, InvalidSearch> {
        let topology = base.topology();
        let size = topology.nodes().len();
        let members = topology.nodes();
        let all =
            bounds.survival_units.iter().flat_map(|&unit| FailureDomain::all(&members, unit, plan));
        let (cluster_wide_domains, domains): (Vec<_>, Vec<_>) =
            all.partition(|domain| domain.nodes.len() == size);
        if domains.is_empty()
            && let Some(&unit) = bounds.survival_units.first()
        {
            return Err(InvalidSearch::NoDomain(unit));
        }

        // The nodes without a zone may well share one.
        let zones = domains.iter().filter(|domain| domain.unit == DomainKind::Zone);
        if (1..size).contains(&zones.map(|zone| zone.nodes.len()).sum()) {
            return Err(InvalidSearch::UnassignedNodes(DomainKind::Zone));
        }

        // An election has fixed delays, which outweigh a very short node timeout.
        let timeout = base.timeout();
        let cut_duration = timeout.times(5).max(Span::secs(5));
        let owners = topology.shards.iter().filter(|shard| !shard.slots.is_empty());
        let mut survival = SurvivalSearch {
            domains,
            cluster_wide_domains,
            layout: Layout(
                owners.map(|shard| ShardLayout::of(shard.nodes.clone(), plan)).collect(),
            ),
            losses: Vec::new(),
            late_restarts: Vec::new(),
            runs: bounds.grids[0].runs_per_schedule.into(),
            node_classes: Vec::new(),
            representatives: Representatives::default(),
            first_case: if base.procedure.is_some() { FIRST_PROCEDURE_CASE } else { 0 },
            has_all_partitions: false,
            keyless_shards: keyless_shards(topology, plan),
            cut_duration,
            shapes: bounds.shapes.clone(),
            masters: topology.shards.iter().map(|shard| shard.nodes[0]).collect(),
            partial_cut_duration: cut_duration.max(time_to_refuse_writes(plan)),
            warm_up: Span::secs(1),
            timeout,
        };
        survival.add_domain_losses(SurvivalFaultKind::Kill);
        survival.add_domain_losses(SurvivalFaultKind::CutOff);

        if base.promise_list().iter().any(|promise| promise.concerns_data) {
            survival.add_domain_losses(SurvivalFaultKind::Split);
            let all_sides = all_partitions(&base, plan, &bounds);
            survival.has_all_partitions = all_sides.is_some();
            for nodes in all_sides.unwrap_or_else(|| sampled_partitions(topology)) {
                survival.add(SurvivalFault {
                    kind: SurvivalFaultKind::Partition,
                    nodes,
                    far_side: Vec::new(),
                });
            }
        }

        // The first counterexample is the one with the lowest number, so the rarer faults come last.
        survival.add_domain_losses(SurvivalFaultKind::Restart);
        let classes =
            equivalence::node_classes(&base, plan, equivalents == EquivalentFaults::Merged);
        survival.node_classes = equivalence::with_places(&classes, plan);
        if let Some(procedure) = base.procedure.as_ref().filter(|_| size > SMALL_CLUSTER_NODES_MAX)
        {
            let end = procedure.final_cluster();
            let is_synced = |node| end.synced_replicas.contains(&node);
            let classes =
                equivalence::with_histories(&survival.node_classes, &end.histories, is_synced);
            let shards = Vec::from_iter(topology.shards.iter().map(|shard| shard.nodes.clone()));
            survival.representatives =
                Representatives::select(&mut survival.losses, &shards, &classes);
        }
        if survival.merges_nodes() {
            survival.first_case = FIRST_CASE_WITH_REPRESENTATIVES;
        }
        if base.procedure.is_some() {
            survival.late_restarts = survival.restarts_of_masters();
        }
        survival.losses.extend(partial_cuts::distinct_cuts(&survival.domains, topology, &classes));

        // A client fetches the slot map, and then writes to one shard after another.
        let requests = 1 + topology.shards.len() as u64;
        let first_round =
            plan.header.network.highest_latency().times(LATENCIES_PER_WRITE * requests);
        survival.warm_up = survival.warm_up.max(Span::millis(first_round.as_millis()));

        let space = ScheduleSpace {
            bounds,
            base,
            units: Vec::new(),
            sequences: SplitSequences::default(),
            blocks: Vec::new(),
            equivalence: Equivalence::None,
            survival: Some(survival),
            parsed_setup: None,
        };
        if space.case_count() > CASES_MAX {
            return Err(InvalidSearch::TooManyCases);
        }
        Ok(space)
    }
}

impl SurvivalSearch {
    fn add_domain_losses(&mut self, kind: SurvivalFaultKind) {
        for index in 0..self.domains.len() {
            self.add(SurvivalFault {
                kind,
                nodes: self.domains[index].nodes.clone(),
                far_side: Vec::new(),
            });
        }
    }

    /// Returns a late restart for each domain of the smallest kind that has a master.
    fn restarts_of_masters(&self) -> Vec<SurvivalFault> {
        let smallest = self.domains.first().map(|domain| domain.unit);
        let mut late = Vec::new();
        for restart in self.of_kind(SurvivalFaultKind::Restart) {
            let has_master = restart.nodes.iter().any(|node| self.masters.contains(node));
            if has_master && self.domain(restart).map(|domain| domain.unit) == smallest {
                late.push(SurvivalFault {
                    kind: SurvivalFaultKind::LateRestart,
                    ..restart.clone()
                });
            }
        }
        late
    }

    fn add(&mut self, fault: SurvivalFault) {
        if !self.losses.contains(&fault) {
            self.losses.push(fault);
        }
    }

    /// Returns true if some nodes are not tried, because equivalent ones are.
    pub(crate) fn merges_nodes(&self) -> bool {
        !self.representatives.losses.is_empty()
    }

    /// Returns the nodes whose test cases stand for those of a domain. They may be its own.
    pub(crate) fn representative<'a>(&'a self, domain: &'a [NodeNo]) -> &'a [NodeNo] {
        self.representatives.of_domain.get(domain).map_or(domain, Vec::as_slice)
    }

    /// Returns the number of test cases per run: one for each loss, plus an extra one for each
    /// representative.
    fn cases_per_run(&self) -> u64 {
        (self.losses.len() + self.representatives.losses.len()) as u64
    }

    pub(super) fn case_count(&self) -> u64 {
        self.cases_per_run() * self.runs + self.late_restarts.len() as u64
    }

    fn late_restart(&self, seed: Seed) -> Option<&SurvivalFault> {
        let index = seed.0.checked_sub(self.first_case + self.cases_per_run() * self.runs)?;
        self.late_restarts.get(usize::try_from(index).ok()?)
    }

    /// Returns the run of a test case, and its position within that.
    fn position(&self, seed: Seed) -> (u64, usize) {
        let offset = seed.0.saturating_sub(self.first_case);
        (offset / self.cases_per_run(), (offset % self.cases_per_run()) as usize)
    }

    /// Returns the loss in a test case. Every loss runs once before any gets its second seed.
    pub(crate) fn loss(&self, seed: Seed) -> &SurvivalFault {
        if let Some(restart) = self.late_restart(seed) {
            return restart;
        }
        let (_, position) = self.position(seed);
        let second_pass = position.checked_sub(self.losses.len());
        &self.losses[second_pass.map_or(position, |index| self.representatives.losses[index])]
    }

    /// Returns the round of a test case. No loss runs twice in one round.
    pub(crate) fn round(&self, seed: Seed) -> u64 {
        if self.late_restart(seed).is_some() {
            return 0;
        }
        let (run, position) = self.position(seed);
        if self.merges_nodes() { 2 * run + u64::from(position >= self.losses.len()) } else { run }
    }

    pub(crate) fn of_kind(&self, kind: SurvivalFaultKind) -> impl Iterator<Item = &SurvivalFault> {
        self.losses.iter().chain(&self.late_restarts).filter(move |fault| fault.kind == kind)
    }

    pub(crate) fn has_kind(&self, kind: SurvivalFaultKind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    pub(crate) fn partial_cuts(&self) -> impl Iterator<Item = &SurvivalFault> {
        self.losses.iter().filter(|fault| fault.kind.partial_shape().is_some())
    }

    /// Returns the domain that a loss affects, unless it is an arbitrary partition.
    pub(crate) fn domain(&self, fault: &SurvivalFault) -> Option<&FailureDomain> {
        if fault.kind == SurvivalFaultKind::Partition {
            return None;
        }
        self.domains.iter().find(|domain| domain.nodes == fault.nodes)
    }

    /// Returns false if the test cases of a loss check only the promises about data.
    pub(crate) fn counts_outage(&self, fault: &SurvivalFault) -> bool {
        match fault.kind.partial_shape() {
            Some(shape) => self.shapes.contains(&shape),
            None => !fault.kind.isolates_clients(),
        }
    }

    /// Returns the faults of a test case, and the end of its schedule. The clients run for
    /// `cooldown` after that end.
    pub(crate) fn schedule(&self, seed: Seed, cooldown: Span) -> (Vec<TimedStep>, Span) {
        // Nodes ping each other at least every half timeout, so this covers all phases.
        let phase =
            seed.small_stream(RngPurpose::TestCase, 0, 0).span(Span::ZERO, self.timeout.half());
        let start = self.warm_up + Span::millis(phase.as_millis());

        let (mut steps, length) = self.faults(self.loss(seed), cooldown);
        for step in &mut steps {
            step.after = Some(start);
        }
        (steps, start + length)
    }

    /// Returns the steps that inject a loss at once, and the time that the cluster gets to recover.
    pub(crate) fn faults(&self, fault: &SurvivalFault, cooldown: Span) -> (Vec<TimedStep>, Span) {
        let length = self.recovery_time(fault);
        let duration = match fault.kind {
            SurvivalFaultKind::Kill => None,
            SurvivalFaultKind::Restart => Some(RESTART_DELAY),
            // The cut outlasts the clients, so that healing cannot keep a promise.
            kind if kind.partial_shape().is_some() && self.counts_outage(fault) => {
                Some(length + cooldown + Span::secs(1))
            }
            _ => Some(length),
        };
        let steps = fault.steps().into_iter().map(|step| TimedStep { after: None, duration, step });
        (steps.collect(), length)
    }

    /// Returns the time that the cluster gets to recover from a loss.
    fn recovery_time(&self, fault: &SurvivalFault) -> Span {
        if fault.kind == SurvivalFaultKind::Restart {
            return self.cut_duration.max(RESTART_RECOVERY_TIME);
        }

        if fault.kind.partial_shape().is_none() {
            return self.cut_duration;
        }

        // Concurrent elections can split the vote. The retry comes after four node timeouts
        // (§8.2.4), and must not be mistaken for an outage that lasts until the cut heals.
        let masters = fault.nodes.iter().filter(|node| self.masters.contains(node)).count();
        if masters > 1 { self.partial_cut_duration.times(2) } else { self.partial_cut_duration }
    }
}

/// Returns the time after which every master with `min-replicas-to-write` has stopped counting a
/// replica that is cut off.
fn time_to_refuse_writes(plan: &Plan) -> Span {
    let configs = plan.nodes.iter().map(|node| &node.config);
    let lags = configs.filter(|config| config.min_replicas_to_write > 0);
    let longest = lags.map(|config| config.min_replicas_max_lag.unsigned_abs()).max();
    longest.map_or(Span::ZERO, |lag| Span::secs(lag).min(TIMEOUT_MAX) + LAG_MARGIN)
}

impl SurvivalFault {
    fn steps(&self) -> Vec<Step> {
        let isolation = || Step::from(Fault::Partition(vec![self.nodes.clone()]));
        let (from, to) = self.senders_and_receivers();
        match self.kind {
            SurvivalFaultKind::Kill
            | SurvivalFaultKind::Restart
            | SurvivalFaultKind::LateRestart => {
                vec![Step::Process(ProcessAction::Kill, self.nodes.clone())]
            }
            SurvivalFaultKind::CutOff => {
                let sites = self.nodes.iter().map(|&node| Site::Node(node));
                let paths = sites.flat_map(|site| [(Site::Clients, site), (site, Site::Clients)]);
                vec![isolation(), Fault::Cut(paths.collect()).into()]
            }
            SurvivalFaultKind::Split | SurvivalFaultKind::Partition => vec![isolation()],
            SurvivalFaultKind::Outbound | SurvivalFaultKind::Inbound => {
                vec![Fault::Cut(paths(from, to)).into()]
            }
            SurvivalFaultKind::Bridged => vec![two_way_cut(from, to).into()],
        }
    }

    /// Returns the senders and the receivers of a partial cut.
    pub(crate) fn senders_and_receivers(&self) -> (&[NodeNo], &[NodeNo]) {
        if self.kind == SurvivalFaultKind::Inbound {
            (&self.far_side, &self.nodes)
        } else {
            (&self.nodes, &self.far_side)
        }
    }
}

impl SurvivalFaultKind {
    /// Returns true if the other nodes have to do without a whole domain.
    pub(crate) fn loses_domain(self) -> bool {
        matches!(
            self,
            SurvivalFaultKind::Kill | SurvivalFaultKind::CutOff | SurvivalFaultKind::Split
        )
    }

    pub(crate) fn restarts_domain(self) -> bool {
        matches!(self, SurvivalFaultKind::Restart | SurvivalFaultKind::LateRestart)
    }

    /// Returns true if clients stay with the nodes that are cut off, so that their outage says nothing
    /// about the surviving side.
    pub(crate) fn isolates_clients(self) -> bool {
        matches!(self, SurvivalFaultKind::Split | SurvivalFaultKind::Partition)
    }

    pub(crate) fn partial_shape(self) -> Option<PartitionShape> {
        match self {
            SurvivalFaultKind::Outbound | SurvivalFaultKind::Inbound => {
                Some(PartitionShape::OneWay)
            }
            SurvivalFaultKind::Bridged => Some(PartitionShape::Bridged),
            _ => None,
        }
    }
}

fn keyless_shards(topology: &Topology, plan: &Plan) -> Vec<KeylessShards> {
    let slots = topology.shards.iter().map(|shard| &shard.slots).filter(|slots| !slots.is_empty());
    let mut keyless = Vec::new();
    for workload in &plan.workloads {
        let counts = equivalence::key_counts(&workload.settings, slots.clone());
        let count = counts.into_iter().filter(|&keys| keys == 0).count();
        if count > 0 {
            keyless.push(KeylessShards { workload: workload.settings.name.clone(), count });
        }
    }
    keyless
}

/// Returns one side of every distinct two-way partition, unless there are too many.
fn all_partitions(
    base: &BaseScenario,
    plan: &Plan,
    bounds: &SearchBounds,
) -> Option<Vec<Vec<NodeNo>>> {
    if base.topology().nodes().len() > SMALL_CLUSTER_NODES_MAX {
        return None;
    }
    let two_way = SearchBounds { shapes: [PartitionShape::TwoWay].into(), ..bounds.clone() };
    let space = ScheduleSpace::enumerate(base.clone(), plan, two_way).ok()?;
    if space.schedule_count() > PARTITIONS_MAX {
        return None;
    }

    let mut sides = Vec::new();
    for number in 0..space.schedule_count() {
        let (steps, _) = space.schedule(number);
        let [Fault::Partition(groups)] = &steps[0].step.faults()[..] else {
            unreachable!("the bounds only allow two-way partitions");
        };
        sides.push(groups[0].clone());
    }
    Some(sides)
}

/// Returns each master together with all of its replicas but one, and some random sets. The former
/// can confirm the most writes that the remaining replica is then elected without.
fn sampled_partitions(topology: &Topology) -> Vec<Vec<NodeNo>> {
    let mut sides = Vec::new();
    for shard in &topology.shards {
        for replica in 1..shard.nodes.len() {
            let mut side = shard.nodes.clone();
            side.remove(replica);
            sides.push(side);
        }
    }

    let mut rng = Seed(0).small_stream(RngPurpose::TestCase, 0, 0);
    for _ in 0..RANDOM_PARTITIONS {
        let mut side = topology.nodes();
        let size = 1 + rng.below(side.len() as u32 / 2) as usize;
        while side.len() > size {
            side.remove(rng.below(side.len() as u32) as usize);
        }
        sides.push(side);
    }
    sides
}
