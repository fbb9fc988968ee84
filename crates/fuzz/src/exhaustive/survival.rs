//! The schedules of `--survive`, each of which loses one node, host or zone.

use crate::base::BaseScenario;
use crate::base::topology::Topology;
use crate::exhaustive::domains::FailureDomain;
use crate::exhaustive::splits::SplitSequences;
use crate::exhaustive::{
    Equivalence, InvalidSearch, Numbering, PartitionUnit, ScheduleSpace, SearchBounds,
};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::Fault;
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, Step, TimedStep};
use sim_store::rng::{Purpose, Seed};
use sim_store::time::Span;

/// Two-way partitions are sampled in a cluster that has more nodes or more distinct partitions.
const SMALL_CLUSTER: usize = 12;
const PARTITIONS_MAX: u64 = 128;
const RANDOM_PARTITIONS: usize = 20;
const LARGE_CLUSTER_RUNS: u32 = 2;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Survival {
    pub(crate) domains: Vec<FailureDomain>,
    /// The domains that are left out because they hold the whole cluster.
    pub(crate) whole: Vec<FailureDomain>,
    /// The schedules. Domains with the same nodes share theirs.
    pub(crate) losses: Vec<Loss>,
    pub(crate) has_all_partitions: bool,
    pub(crate) cut_length: Span,
    timeout: Span,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) kind: LossKind,
    pub(crate) nodes: Vec<NodeNo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LossKind {
    Kill,
    /// A domain is cut off from the other nodes and from the clients.
    CutOff,
    /// A domain is cut off, but the clients reach both sides.
    Split,
    /// The same for a set of nodes that need not be a domain.
    Partition,
}

impl ScheduleSpace {
    /// Enumerates the losses of the domains in `bounds`. `plan` is a test case without faults.
    pub(crate) fn of_domains(
        base: BaseScenario,
        plan: &Plan,
        mut bounds: SearchBounds,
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
        let losses = Vec::new();
        let mut survival =
            Survival { domains, whole, losses, has_all_partitions: false, cut_length, timeout };
        survival.lose_each_domain(LossKind::Kill);
        survival.lose_each_domain(LossKind::CutOff);

        if base.promise_list().iter().any(|promise| promise.concerns_data) {
            survival.lose_each_domain(LossKind::Split);
            let all_sides = all_partitions(&base, plan, &bounds);
            survival.has_all_partitions = all_sides.is_some();
            for nodes in all_sides.unwrap_or_else(|| sampled_partitions(topology)) {
                survival.add(Loss { kind: LossKind::Partition, nodes });
            }
        }

        // A large cluster repeats each kind of failure in many shards, which adds ping phases.
        if size > SMALL_CLUSTER {
            bounds.grids[0].runs = LARGE_CLUSTER_RUNS;
        }

        Ok(ScheduleSpace {
            bounds,
            base,
            units: Vec::new(),
            sequences: SplitSequences::default(),
            blocks: Vec::new(),
            equivalence: Equivalence::Nothing,
            survival: Some(survival),
        })
    }
}

impl Survival {
    fn lose_each_domain(&mut self, kind: LossKind) {
        for index in 0..self.domains.len() {
            self.add(Loss { kind, nodes: self.domains[index].nodes.clone() });
        }
    }

    fn add(&mut self, loss: Loss) {
        if !self.losses.contains(&loss) {
            self.losses.push(loss);
        }
    }

    /// Returns the loss in a test case. Every loss runs once before any gets its second seed.
    pub(crate) fn loss(&self, seed: Seed) -> &Loss {
        &self.losses[(seed.0 % self.losses.len() as u64) as usize]
    }

    /// Returns the domain that a test case loses, unless it has an arbitrary partition.
    pub(crate) fn domain(&self, seed: Seed) -> Option<&FailureDomain> {
        let loss = self.loss(seed);
        self.domains.iter().find(|domain| loss.is_of(domain))
    }

    /// Returns the faults of a test case, and the end of its schedule.
    pub(crate) fn schedule(&self, seed: Seed) -> (Vec<TimedStep>, Span) {
        // Nodes ping each other at least every half timeout, so this covers all phases.
        let phase = seed.small_stream(Purpose::Plan, 0, 0).span(Span::ZERO, self.timeout.half());
        let start = Span::secs(1) + Span::millis(phase.as_millis());

        let Loss { kind, nodes } = self.loss(seed);
        if *kind == LossKind::Kill {
            let step = Step::Process(ProcessAction::Kill, nodes.clone());
            return (
                vec![TimedStep { after: Some(start), lasts: None, step }],
                start + self.cut_length,
            );
        }

        let mut faults = vec![Fault::Partition(vec![nodes.clone()])];
        if *kind == LossKind::CutOff {
            let sites = nodes.iter().map(|&node| Site::Node(node));
            let paths = sites.flat_map(|site| [(Site::Clients, site), (site, Site::Clients)]);
            faults.push(Fault::Cut(paths.collect()));
        }
        let steps = faults.into_iter().map(|fault| TimedStep {
            after: Some(start),
            lasts: Some(self.cut_length),
            step: fault.into(),
        });
        (steps.collect(), start + self.cut_length)
    }
}

impl Loss {
    pub(crate) fn is_of(&self, domain: &FailureDomain) -> bool {
        self.kind != LossKind::Partition && self.nodes == domain.nodes
    }

    /// Returns true if clients can reach the lost nodes, so that an outage says nothing about the
    /// surviving side.
    pub(crate) fn is_data_only(&self) -> bool {
        matches!(self.kind, LossKind::Split | LossKind::Partition)
    }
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
    let space =
        ScheduleSpace::enumerate(base.clone(), plan, bounds.clone(), Numbering::Current).ok()?;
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

    let mut rng = Seed(0).small_stream(Purpose::Plan, 0, 0);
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
