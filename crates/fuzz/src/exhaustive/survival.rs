//! The schedules of `--survive`, each of which affects one node, host or zone.

use std::collections::BTreeSet;

use crate::base::topology::Topology;
use crate::base::{BaseScenario, TIMEOUT_MAX};
use crate::exhaustive::domains::FailureDomain;
use crate::exhaustive::splits::SplitSequences;
use crate::exhaustive::{
    CASES_MAX, Equivalence, InvalidSearch, PartitionShape, PartitionUnit, ScheduleSpace,
    SearchBounds, identity, partial_cuts,
};
use crate::faults::cut::{paths, two_way_cut};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, Step, TimedStep};
use sim_store::rng::{RngPurpose, Seed};
use sim_store::time::Span;

/// Two-way partitions are sampled in a cluster that has more nodes or more distinct partitions.
pub(crate) const SMALL_CLUSTER: usize = 12;
const PARTITIONS_MAX: u64 = 128;
const RANDOM_PARTITIONS: usize = 20;
const LARGE_CLUSTER_RUNS: u32 = 2;
/// The time until a supervisor restarts a crashed server, as in systemd's default `RestartSec`.
const RESTART_DELAY: Span = Span::millis(100);
/// The least time that clients run after a restart. It covers the delay of a diskless sync.
const RESTART_RECOVERY: Span = Span::secs(10);
/// The lag of a replica is counted in whole seconds, and checked once a second.
const LAG_MARGIN: Span = Span::secs(5);
/// The most network latencies in a first write: a handshake, a read, the write and its WAIT.
const LATENCIES_PER_WRITE: u64 = 8;
/// The number of a procedure's first test case. Retired generators gave the lower numbers to other
/// test cases, so `--show` refuses them.
const FIRST_AFTER_PROCEDURE: u64 = 100_000;

/// The one-way and bridged cuts of a search.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartialCuts {
    Distinct,
    OfEachShard,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Survival {
    pub(crate) domains: Vec<FailureDomain>,
    /// The domains that are left out because they hold the whole cluster.
    pub(crate) whole: Vec<FailureDomain>,
    /// The schedules. Domains with the same nodes share theirs.
    pub(crate) losses: Vec<Loss>,
    /// The number of the first test case.
    pub(crate) first_case: u64,
    pub(crate) has_all_partitions: bool,
    pub(crate) keyless: Vec<KeylessShards>,
    pub(crate) cut_length: Span,
    /// The shapes of the cuts during which an outage breaks a promise.
    shapes: BTreeSet<PartitionShape>,
    masters: Vec<NodeNo>,
    /// The least length of a partial cut.
    partial_cut_length: Span,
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
pub(crate) struct Loss {
    pub(crate) kind: LossKind,
    pub(crate) nodes: Vec<NodeNo>,
    /// The other side of a one-way or bridged cut. It is empty for the other kinds.
    pub(crate) far: Vec<NodeNo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LossKind {
    Kill,
    /// A domain is cut off from the other nodes and from the clients.
    CutOff,
    /// A domain is cut off, but the clients reach both sides.
    Split,
    /// The same for a set of nodes that need not be a domain.
    Partition,
    /// A domain is killed, and restarts before its failure is detected.
    Restart,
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
    pub units: BTreeSet<PartitionUnit>,
    /// The shapes of the partial cuts during which an outage breaks a promise.
    pub shapes: BTreeSet<PartitionShape>,
    /// The number of seeds per fault, or `None` to choose it by the size of the cluster.
    pub runs: Option<u32>,
    /// Whether a fatal fault during the script fails the search.
    pub fails_on_exposure: bool,
}

impl SurvivalOptions {
    pub(crate) fn bounds(&self, base: &BaseScenario) -> SearchBounds {
        let mut bounds = SearchBounds::surviving(self.units.clone());
        bounds.shapes.extend(&self.shapes);
        bounds.fails_on_exposure = self.fails_on_exposure;

        // A large cluster repeats each kind of failure in many shards, which adds ping phases.
        let grid = &mut bounds.grids[0];
        if base.topology().nodes().len() > SMALL_CLUSTER {
            grid.runs = LARGE_CLUSTER_RUNS;
        }
        grid.runs = self.runs.unwrap_or(grid.runs);
        bounds
    }
}

impl ScheduleSpace {
    /// Enumerates the losses of the domains in `bounds`. `plan` is a test case without faults.
    pub(crate) fn of_domains(
        base: BaseScenario,
        plan: &Plan,
        bounds: SearchBounds,
        cuts: PartialCuts,
    ) -> Result<ScheduleSpace, InvalidSearch> {
        let topology = base.topology();
        let size = topology.nodes().len();
        let all = bounds.survive.iter().flat_map(|&unit| FailureDomain::all(unit, topology, plan));
        let (whole, domains): (Vec<_>, Vec<_>) = all.partition(|domain| domain.nodes.len() == size);
        if domains.is_empty()
            && let Some(&unit) = bounds.survive.first()
        {
            return Err(InvalidSearch::NoDomain(unit));
        }

        // The nodes without a zone may well share one.
        let zones = domains.iter().filter(|domain| domain.unit == PartitionUnit::Zone);
        if (1..size).contains(&zones.map(|zone| zone.nodes.len()).sum()) {
            return Err(InvalidSearch::Unassigned(PartitionUnit::Zone));
        }

        // An election has fixed delays, which outweigh a very short node timeout.
        let timeout = base.timeout();
        let cut_length = timeout.times(5).max(Span::secs(5));
        let mut survival = Survival {
            domains,
            whole,
            losses: Vec::new(),
            first_case: if base.procedure.is_some() { FIRST_AFTER_PROCEDURE } else { 0 },
            has_all_partitions: false,
            keyless: keyless_shards(topology, plan),
            cut_length,
            shapes: bounds.shapes.clone(),
            masters: topology.shards.iter().map(|shard| shard.nodes[0]).collect(),
            partial_cut_length: cut_length.max(time_to_refuse_writes(plan)),
            warm_up: Span::secs(1),
            timeout,
        };
        survival.lose_each_domain(LossKind::Kill);
        survival.lose_each_domain(LossKind::CutOff);

        if base.promise_list().iter().any(|promise| promise.concerns_data) {
            survival.lose_each_domain(LossKind::Split);
            let all_sides = all_partitions(&base, plan, &bounds);
            survival.has_all_partitions = all_sides.is_some();
            for nodes in all_sides.unwrap_or_else(|| sampled_partitions(topology)) {
                survival.add(Loss { kind: LossKind::Partition, nodes, far: Vec::new() });
            }
        }

        // The first counterexample is the one with the lowest number, so the rarer faults come last.
        survival.lose_each_domain(LossKind::Restart);
        let classes = identity::node_classes(&base, plan, cuts == PartialCuts::Distinct);
        survival.losses.extend(partial_cuts::distinct(&survival.domains, topology, &classes));

        // A client fetches the slot map, and then writes to one shard after another.
        let requests = 1 + topology.shards.len() as u64;
        let first_round = plan.header.network.latency_high.times(LATENCIES_PER_WRITE * requests);
        survival.warm_up = survival.warm_up.max(Span::millis(first_round.as_millis()));

        let space = ScheduleSpace {
            bounds,
            base,
            units: Vec::new(),
            sequences: SplitSequences::default(),
            blocks: Vec::new(),
            equivalence: Equivalence::Nothing,
            survival: Some(survival),
        };
        if space.cases() > CASES_MAX {
            return Err(InvalidSearch::TooManyCases);
        }
        Ok(space)
    }
}

impl Survival {
    fn lose_each_domain(&mut self, kind: LossKind) {
        for index in 0..self.domains.len() {
            self.add(Loss { kind, nodes: self.domains[index].nodes.clone(), far: Vec::new() });
        }
    }

    fn add(&mut self, loss: Loss) {
        if !self.losses.contains(&loss) {
            self.losses.push(loss);
        }
    }

    /// Returns the loss in a test case. Every loss runs once before any gets its second seed.
    pub(crate) fn loss(&self, seed: Seed) -> &Loss {
        &self.losses[(seed.0.saturating_sub(self.first_case) % self.losses.len() as u64) as usize]
    }

    /// Returns how often the loss in a test case has run before.
    pub(crate) fn round(&self, seed: Seed) -> u64 {
        seed.0.saturating_sub(self.first_case) / self.losses.len() as u64
    }

    pub(crate) fn of_kind(&self, kind: LossKind) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(move |loss| loss.kind == kind)
    }

    pub(crate) fn has(&self, kind: LossKind) -> bool {
        self.of_kind(kind).next().is_some()
    }

    pub(crate) fn partial_cuts(&self) -> impl Iterator<Item = &Loss> {
        self.losses.iter().filter(|loss| loss.kind.partial_shape().is_some())
    }

    /// Returns the domain that a loss affects, unless it is an arbitrary partition.
    pub(crate) fn domain(&self, loss: &Loss) -> Option<&FailureDomain> {
        if loss.kind == LossKind::Partition {
            return None;
        }
        self.domains.iter().find(|domain| domain.nodes == loss.nodes)
    }

    /// Returns false if the test cases of a loss check only the promises about data.
    pub(crate) fn counts_outage(&self, loss: &Loss) -> bool {
        match loss.kind.partial_shape() {
            Some(shape) => self.shapes.contains(&shape),
            None => !loss.kind.strands_clients(),
        }
    }

    /// Returns the faults of a test case, and the end of its schedule. The clients run for
    /// `client_tail` after that end.
    pub(crate) fn schedule(&self, seed: Seed, client_tail: Span) -> (Vec<TimedStep>, Span) {
        // Nodes ping each other at least every half timeout, so this covers all phases.
        let phase =
            seed.small_stream(RngPurpose::TestCase, 0, 0).span(Span::ZERO, self.timeout.half());
        let start = self.warm_up + Span::millis(phase.as_millis());

        let (mut steps, length) = self.faults(self.loss(seed), client_tail);
        for step in &mut steps {
            step.after = Some(start);
        }
        (steps, start + length)
    }

    /// Returns the steps that inject a loss at once, and the time that the cluster gets to recover.
    pub(crate) fn faults(&self, loss: &Loss, client_tail: Span) -> (Vec<TimedStep>, Span) {
        let length = self.length(loss);
        let duration = match loss.kind {
            LossKind::Kill => None,
            LossKind::Restart => Some(RESTART_DELAY),
            // The cut outlasts the clients, so that healing cannot keep a promise.
            kind if kind.partial_shape().is_some() && self.counts_outage(loss) => {
                Some(length + client_tail + Span::secs(1))
            }
            _ => Some(length),
        };
        let steps = loss.steps().into_iter().map(|step| TimedStep { after: None, duration, step });
        (steps.collect(), length)
    }

    /// Returns the time that the cluster gets to recover from a loss.
    fn length(&self, loss: &Loss) -> Span {
        if loss.kind == LossKind::Restart {
            return self.cut_length.max(RESTART_RECOVERY);
        }

        if loss.kind.partial_shape().is_none() {
            return self.cut_length;
        }

        // Concurrent elections can split the vote. The retry comes after four node timeouts
        // (§8.2.4), and must not be mistaken for an outage that lasts until the cut heals.
        let masters = loss.nodes.iter().filter(|node| self.masters.contains(node)).count();
        if masters > 1 { self.partial_cut_length.times(2) } else { self.partial_cut_length }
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

impl Loss {
    fn steps(&self) -> Vec<Step> {
        let isolation = || Step::from(Fault::Partition(vec![self.nodes.clone()]));
        let (from, to) = self.ends();
        match self.kind {
            LossKind::Kill | LossKind::Restart => {
                vec![Step::Process(ProcessAction::Kill, self.nodes.clone())]
            }
            LossKind::CutOff => {
                let sites = self.nodes.iter().map(|&node| Site::Node(node));
                let paths = sites.flat_map(|site| [(Site::Clients, site), (site, Site::Clients)]);
                vec![isolation(), Fault::Cut(paths.collect()).into()]
            }
            LossKind::Split | LossKind::Partition => vec![isolation()],
            LossKind::Outbound | LossKind::Inbound => vec![Fault::Cut(paths(from, to)).into()],
            LossKind::Bridged => vec![two_way_cut(from, to).into()],
        }
    }

    /// Returns the senders and the receivers of a partial cut.
    pub(crate) fn ends(&self) -> (&[NodeNo], &[NodeNo]) {
        if self.kind == LossKind::Inbound {
            (&self.far, &self.nodes)
        } else {
            (&self.nodes, &self.far)
        }
    }
}

impl LossKind {
    /// Returns true if the other nodes have to do without a whole domain.
    pub(crate) fn loses_domain(self) -> bool {
        matches!(self, LossKind::Kill | LossKind::CutOff | LossKind::Split)
    }

    /// Returns true if clients stay with the nodes that are cut off, so that their outage says nothing
    /// about the surviving side.
    pub(crate) fn strands_clients(self) -> bool {
        matches!(self, LossKind::Split | LossKind::Partition)
    }

    pub(crate) fn partial_shape(self) -> Option<PartitionShape> {
        match self {
            LossKind::Outbound | LossKind::Inbound => Some(PartitionShape::OneWay),
            LossKind::Bridged => Some(PartitionShape::Bridged),
            _ => None,
        }
    }
}

fn keyless_shards(topology: &Topology, plan: &Plan) -> Vec<KeylessShards> {
    let slots = topology.shards.iter().map(|shard| &shard.slots).filter(|slots| !slots.is_empty());
    let mut keyless = Vec::new();
    for workload in &plan.workloads {
        let counts = identity::key_counts(&workload.settings, slots.clone());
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
    if base.topology().nodes().len() > SMALL_CLUSTER {
        return None;
    }
    let two_way = SearchBounds { shapes: [PartitionShape::TwoWay].into(), ..bounds.clone() };
    let space = ScheduleSpace::enumerate(base.clone(), plan, two_way).ok()?;
    if space.schedules() > PARTITIONS_MAX {
        return None;
    }

    let mut sides = Vec::new();
    for number in 0..space.schedules() {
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
