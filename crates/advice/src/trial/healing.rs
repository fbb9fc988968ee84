//! Records when the network heals, to find the outages that last until then.
//!
//! The record follows the state of the paths, so it covers every step that can sever them.

use std::collections::BTreeSet;

use crate::trial::{ShardOutcome, TrialRun};
use sim_core::{Span, Time};
use sim_engine::{NodeNo, Path, Paths, Site, World};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

/// The packet loss from which TCP's retransmissions back off beyond any node timeout.
const SEVERE_LOSS_PER_MILLE: u16 = 500;

/// The end of a partition, or of a delay or a packet loss that is as bad as one.
#[derive(Debug, Clone)]
pub(crate) struct Heal {
    /// The time since the first fault.
    pub(crate) after: Span,
    /// False if the paths were only slow or lossy.
    pub(crate) is_partition: bool,
    /// The nodes that were outside the side with the most masters.
    pub(crate) cut_off: Vec<NodeNo>,
    /// The nodes that the clients did not reach.
    pub(crate) unreachable_nodes: Vec<NodeNo>,
}

pub(super) struct HealLog<'a> {
    plan: &'a Plan,
    node_timeout: Span,
    /// The paths that carry no reply within the node timeout.
    broken_paths: BTreeSet<(Site, Site)>,
    has_closed_path: bool,
    broken_since: Time,
    last_fault: Option<Time>,
    pub(super) heals: Vec<Heal>,
}

impl<'a> HealLog<'a> {
    pub(super) fn new(plan: &'a Plan) -> HealLog<'a> {
        let timeouts = plan.nodes.iter().map(|node| node.config.node_timeout.span());
        HealLog {
            plan,
            node_timeout: timeouts.min().unwrap_or_default(),
            broken_paths: BTreeSet::new(),
            has_closed_path: false,
            broken_since: Time::ZERO,
            last_fault: None,
            heals: Vec::new(),
        }
    }

    /// Examines the network, if a fault has begun or ended since the last call.
    pub(super) fn update(&mut self, world: &World, first_fault: Time, last_fault: Time) {
        if self.last_fault == Some(last_fault) {
            return;
        }
        self.last_fault = Some(last_fault);

        let mut severed = BTreeSet::new();
        let mut has_closed_path = false;
        for (from, to, path) in
            world.graph().impaired().filter(|&(.., path)| self.is_broken_path(path))
        {
            severed.insert((from, to));
            has_closed_path |= path.is_closed();
        }

        if self.broken_paths.is_empty() {
            self.broken_since = last_fault;
        } else if !self.broken_paths.is_subset(&severed) && !self.is_brief_flap(last_fault) {
            self.heals.push(self.heal(last_fault.since(first_fault)));
        }
        self.broken_paths = severed;
        self.has_closed_path = has_closed_path;
    }

    fn is_broken_path(&self, path: Path) -> bool {
        path.cut
            || path.loss_per_mille >= SEVERE_LOSS_PER_MILLE
            || path.delay.low >= self.node_timeout.half()
    }

    /// Returns true for a short cut of a pattern. There are so many that any outage would span one.
    fn is_brief_flap(&self, end: Time) -> bool {
        let has_pattern = self.plan.steps.iter().any(|step| matches!(step.step, Step::Pattern(_)));
        has_pattern && end.since(self.broken_since) < self.node_timeout
    }

    fn heal(&self, after: Span) -> Heal {
        let mut paths = Paths::new(self.plan.nodes.len() as u32);
        for &(from, to) in &self.broken_paths {
            paths.change(from, to, |path| path.cut = true);
        }

        let voters = self.plan.masters.iter().filter(|master| !master.slots.is_empty());
        let count_voters =
            |side: &Vec<NodeNo>| voters.clone().filter(|voter| side.contains(&voter.node)).count();
        let largest = paths.components().into_iter().max_by_key(count_voters).unwrap_or_default();
        let is_hidden = |&node: &NodeNo| {
            let client_paths = [(Site::Clients, node.into()), (node.into(), Site::Clients)];
            client_paths.iter().any(|path| self.broken_paths.contains(path))
        };

        let members = || self.plan.roster.members();
        Heal {
            after,
            is_partition: self.has_closed_path,
            cut_off: members().filter(|node| !largest.contains(node)).collect(),
            unreachable_nodes: members().filter(is_hidden).collect(),
        }
    }
}

impl TrialRun {
    /// Returns the last heal until which some slots are unavailable on every side.
    pub(crate) fn awaited_heal(&self) -> Option<&Heal> {
        let is_awaited = |heal: &&Heal| self.shards.iter().any(|shard| shard.awaits(heal.after));
        self.heals.iter().rfind(is_awaited)
    }
}

impl ShardOutcome {
    fn awaits(&self, heal: Span) -> bool {
        // A client that stays with a replaced master has an outage that the cluster does not have.
        let is_replaced = self.successors.iter().any(|&(since, _)| since < heal);
        let outages = if is_replaced { &self.switching_client_outages } else { &self.outages };
        outages.iter().any(|outage| outage.from < heal && heal <= outage.to)
    }
}
