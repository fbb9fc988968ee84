//! Topology or configuration changes that would reduce the impact if the fault happened again.

use crate::remedy::Action;
use crate::whatif::advice::{Advice, Advisor, actions};
use crate::whatif::question::Mitigation;
use crate::whatif::{Outcomes, faults};
use sim_analysis::domains::{DomainKind, FailureDomain};
use sim_analysis::placement::{Layout, Move};
use sim_analysis::remedy::{Change, Remedy};
use sim_core::{SLOTS, Slot};
use sim_scenario::listing::{ListedNode, ListedRole};

/// The delay that lets a change propagate before the fault is injected.
const SETTLE_WAIT: Action = Action::Sleep(10);

impl Advisor<'_> {
    /// Tries rebalancing slots onto the empty masters, since only masters with slots can vote.
    pub(super) fn spread_slots(&self) -> Option<Advice> {
        let mut question = self.question.clone();
        let running = question.cluster.nodes.iter_mut().filter(|node| node.is_up);
        let mut masters: Vec<&mut ListedNode> =
            running.filter(|node| node.master().is_none()).collect();
        let entry_address = masters.iter().find(|node| node.slots().is_some())?.address;
        if masters.iter().all(|node| node.slots().is_some()) {
            return None;
        }

        // Split the slots evenly. `redis-cli --cluster rebalance` would give each master the same
        // number of slots, although in different ranges.
        let count = masters.len();
        for (index, master) in masters.iter_mut().enumerate() {
            let start = usize::from(SLOTS) * index / count;
            let end = usize::from(SLOTS) * (index + 1) / count;
            let slots = (start..end).filter_map(|slot| Slot::new(u16::try_from(slot).ok()?));
            master.role = ListedRole::Master(Box::new(slots.collect()));
        }

        let trial = self.simulate_on(&question, &Mitigation::default())?;
        let entry_node = self.plan().roster.at(entry_address)?;
        self.recovers(&trial).then_some(Advice::SpreadSlots(entry_node))
    }

    /// Tries the failovers, moves and new replicas with which the cluster survives the fault.
    pub(super) fn change_placement(&self) -> Vec<Advice> {
        // The report already says that a broken link has to be repaired first.
        if self.prediction.start.disconnected().next().is_some() {
            return Vec::new();
        }

        let plan = self.plan();
        let members = Vec::from_iter(plan.roster.members());
        let all = DomainKind::ALL.map(|unit| FailureDomain::all(&members, unit, plan)).concat();

        // A fault that names its nodes follows them to any place.
        let names_domain = faults::steps(plan).any(|step| !step.failure_domains.is_empty());
        let unit = if names_domain { DomainKind::Host } else { DomainKind::Node };
        let lost = FailureDomain { unit, name: String::new(), nodes: self.prediction.down.clone() };

        let absent = plan.absent();
        let mut layout = Layout::of(plan);
        for shard in &mut layout.0 {
            let master = shard.master();
            shard.0.retain(|member| member.node == master || !absent.contains(&member.node));
        }
        let Some(mut moves) = layout.moves_to_survive(&[lost], &all) else { return Vec::new() };

        // The failovers are simulated with the commands that the report prints.
        let mut mitigation = Mitigation::default();
        let mut promoted = Vec::new();
        let mut advice = Vec::new();
        let host = |node| plan.roster.address(node).ip();
        for &step in &moves {
            match step {
                Move::Promote(replica) => {
                    promoted.push(replica);
                    mitigation.in_advance.push(actions::switch_over(plan, replica));
                }
                Move::MoveReplica { replica, beside } => {
                    advice.push(Advice::MoveReplica(replica, host(beside)))
                }
                Move::AddReplica { master, beside } => {
                    advice.push(Advice::AddReplica(master, host(beside)))
                }
            }
        }
        if !promoted.is_empty() {
            mitigation.in_advance.push(SETTLE_WAIT);
            advice.insert(0, Advice::MoveMasters(promoted));
        }

        moves.retain(|step| !matches!(step, Move::Promote(_)));
        mitigation.remedy = Some(Remedy::of_moves(&moves, plan, &all));
        let is_safe = self.simulate(&mitigation).is_some_and(|trial| self.is_safe(&trial));
        if is_safe { advice } else { Vec::new() }
    }

    /// Tries letting every replica fail over, if some may not.
    pub(super) fn allow_failover(&self) -> Option<Advice> {
        let remedy = self.remedies().into_iter().find(|it| it.0 == [Change::AllowFailover])?;
        let trial =
            self.simulate(&Mitigation { remedy: Some(remedy.clone()), ..Mitigation::default() })?;
        self.is_safe(&trial).then(|| Advice::Reconfigure { remedy, lost: trial.lost_writes() })
    }

    /// Returns the settings that protect the data best, and then any change to the clients that does
    /// better. Each has to keep all keys and halve the loss of the smaller ones before it.
    pub(super) fn protect_data(&self) -> Vec<Advice> {
        let mut limit = self.prediction.trial.lost_writes().median();
        if self.prediction.loses_keys() {
            limit = u64::MAX;
        }

        let mut remedies = self.remedies();
        remedies.retain(|remedy| remedy.0.iter().all(Change::protects_data));
        let (of_clients, of_servers): (Vec<_>, Vec<_>) = remedies
            .into_iter()
            .partition(|remedy| remedy.0.iter().any(|change| matches!(change, Change::Wait(_))));

        let mut advice = Vec::new();
        for group in [of_servers, of_clients] {
            let mut best = None;
            for remedy in group {
                if let Some(trial) = self.trial_if_loss_is_halved(&remedy, limit) {
                    limit = trial.lost_writes().median();
                    best = Some(Advice::Reconfigure { remedy, lost: trial.lost_writes() });
                }
            }
            advice.extend(best);
        }
        advice
    }

    fn trial_if_loss_is_halved(&self, remedy: &Remedy, lost_writes: u64) -> Option<Outcomes> {
        if lost_writes == 0 {
            return None;
        }
        // A remedy must not avoid losses merely by leaving writes unconfirmed.
        let usual_writes = self.prediction.trial.acknowledged_writes().percentile(0);
        let loses_less_than = |trial: &Outcomes, limit: u64| {
            self.recovers(trial)
                && trial.acknowledged_writes().median() * 4 >= usual_writes
                && trial.shards_losing_keys().is_empty()
                && trial.lost_writes().median() < limit
        };

        // One run rules out most candidates. It gets some slack, because its loss is not the median.
        let mitigation = Mitigation { remedy: Some(remedy.clone()), ..Mitigation::default() };
        let plan = self.question.plan_with(&mitigation).ok()?;
        if !loses_less_than(&self.runner.run(&plan, 1), lost_writes - lost_writes / 4) {
            return None;
        }
        self.simulate(&mitigation).filter(|trial| loses_less_than(trial, lost_writes.div_ceil(2)))
    }

    fn remedies(&self) -> Vec<Remedy> {
        let shards = Layout::of(self.plan()).0;
        let replicas = shards.iter().map(|shard| shard.0.len() as u32 - 1).min().unwrap_or(0);
        Remedy::candidates(&self.question.scenario_header(), self.plan(), replicas)
    }
}
