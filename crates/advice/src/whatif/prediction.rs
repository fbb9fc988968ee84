//! Runs a what-if analysis and collects the verdict, measurements and advice.

use std::net::SocketAddr;

use crate::remedy::{Action, CommandFormatter, FailoverOption, NodeAccess};
use crate::settings;
use crate::start::StartingState;
use crate::whatif::faults::{self, FaultTimes};
use crate::whatif::outages::OUTAGE_TOLERANCE;
use crate::whatif::question::WaitTimes;
use crate::whatif::symmetry::CanonicalForm;
use crate::whatif::unknowns::Alternative;
use crate::whatif::{
    Advice, Case, FaultOutcome, Outcomes, TrialRunner, WhatifQuestion, advice, names,
};
use sim_analysis::equivalence::node_classes;
use sim_analysis::trace::OutageReason;
use sim_analysis::trace::format::DisplayNames;
use sim_analysis::trial::{self, SortedSample};
use sim_core::{SLOTS, Span, majority};
use sim_engine::NodeNo;
use sim_scenario::capture::SettingsNotes;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::{Disconnection, Link, ListedCluster};
use sim_scenario::plan::Plan;

/// The result of a what-if analysis.
#[derive(Debug)]
pub struct Prediction {
    pub plan: Plan,
    pub trial: Outcomes,
    pub verdict: FaultOutcome,
    /// The names for the nodes in [`Self::reasons`], which an equivalent case may have recorded.
    pub(crate) reason_names: DisplayNames,
    /// The indices of the masters that were hit directly. A master counts as hit if it was down,
    /// was replaced, or had a longer outage than the other masters.
    pub affected_masters: Vec<usize>,
    /// The indices of the other slot-owning masters.
    pub unaffected_masters: Vec<usize>,
    /// The mitigations that were tested, in display order.
    pub advice: Vec<Advice>,
    /// The pod settings that mitigate a Kubernetes fault.
    pub(crate) pod_advice: Option<super::pods::PodAdvice>,
    /// The validation errors for mitigations that could not be tested.
    pub untested: Vec<Rejected>,
    /// The nodes that are not running at the end.
    pub down: Vec<NodeNo>,
    /// The nodes that were already down, plus those that the fault stops or pauses, even
    /// temporarily.
    pub(crate) down_nodes: Vec<NodeNo>,
    /// The total duration of the faults, from the first start to the last end. `None` if it is
    /// zero.
    pub(crate) duration: Option<Span>,
    /// Whether the faults only terminate processes.
    pub(crate) only_kills: bool,
    /// The assumed duration of a partition, if the user did not specify one.
    pub(crate) assumed_partition_time: Option<Span>,
    /// Whether a fault restarts a process without any downtime of its own.
    pub(crate) restarts_immediately: bool,
    /// Whether a fault ends a process, as opposed to pausing it or cutting it off.
    pub(crate) stops_processes: bool,
    /// The downtime of a reboot, if the faults include one.
    pub(crate) reboot_time: Option<Span>,
    /// The downtime of a node that restarts at another address, if it has one.
    pub(crate) move_time: Option<Span>,
    /// The name of the equivalent case that was simulated instead of this one.
    pub equivalent_case: Option<String>,
    /// The assumed and unused parts of the settings.
    pub settings: SettingsNotes,
    pub(crate) cluster: ListedCluster,
    pub(crate) start: StartingState,
    /// The predictions for the ends of the unknown facts that the fault reaches.
    pub(crate) alternatives: Vec<Alternative>,
}

/// A line of advice that the operator follows.
#[derive(Debug)]
pub(crate) enum Instruction {
    Command(String),
    /// The next command promotes this replica, whose link the input does not show.
    CheckLink(NodeNo, FailoverOption),
    /// The next command promotes this replica, which may have skipped writes.
    CheckErrors(NodeNo),
}

impl Prediction {
    /// Returns the reasons that the nodes have recorded for the outage of the representative run.
    #[must_use]
    pub fn reasons(&self) -> &[OutageReason] {
        self.trial.representative_run().map_or(&[], |run| &run.recovery.reasons)
    }

    /// Returns the command lines that carry out a piece of advice.
    #[must_use]
    pub fn commands(&self, advice: &Advice) -> Vec<String> {
        let mut commands = Vec::new();
        for instruction in self.instructions(advice) {
            if let Instruction::Command(line) = instruction {
                commands.push(line);
            }
        }
        commands
    }

    /// Returns the commands of a piece of advice, each after the check that it depends on.
    pub(crate) fn instructions(&self, advice: &Advice) -> Vec<Instruction> {
        let mut formatter = CommandFormatter::of(&self.cluster);
        for node in self.plan.roster.all() {
            let listed = self.plan.roster.address(node);
            let address = self.address(node);
            if address != listed {
                formatter.relocate(listed, address, self.access_after_move(node, address));
            }
        }

        let mut lines = Vec::new();
        for action in advice.actions(self) {
            if let Action::Failover(address, option) = action {
                lines.extend(self.promotion_checks(address, option));
            }
            let commands = action
                .commands(&formatter)
                .expect("no action in `Advice::actions` takes a node ID");
            lines.extend(commands.into_iter().map(Instruction::Command));
        }
        lines
    }

    fn promotion_checks(&self, replica: SocketAddr, option: FailoverOption) -> Vec<Instruction> {
        let directory = &self.plan.roster;
        let node = match option {
            FailoverOption::Planned => directory.at(replica),
            // These follow the fault, which may have moved the node.
            FailoverOption::Force | FailoverOption::Takeover => {
                directory.all().find(|&node| self.address(node) == replica)
            }
        };
        let Some(node) = node else { return Vec::new() };
        let address = directory.address(node);

        let mut checks = Vec::new();
        if self.start.link(address) != Some(Link::Up) {
            checks.push(Instruction::CheckLink(node, option));
        }
        let listed = self.cluster.nodes.iter().find(|listed| listed.address == address);
        if listed.is_some_and(|listed| listed.facts.has_unexpected_errors) {
            checks.push(Instruction::CheckErrors(node));
        }
        checks
    }

    /// Returns the state of a replica whose link is down before the fault.
    pub(crate) fn disconnection(&self, node: NodeNo) -> Option<Disconnection> {
        // The trial of an added replica has one node more than the plan.
        self.start.disconnection(self.plan.nodes.get(node.index())?.address)
    }

    /// Returns true if any run of `trial` promotes a replica whose link is down.
    pub(crate) fn promotes_disconnected(&self, trial: &Outcomes) -> bool {
        let shards = trial.results().iter().flat_map(|run| &run.shards);
        let mut successors = shards.flat_map(|shard| &shard.successors);
        successors.any(|&(_, node)| self.disconnection(node).is_some())
    }

    /// Counts the runs in which a master falls back to its RDB snapshot. Their number of lost writes
    /// only reflects the length of the warm-up.
    pub(crate) fn rollbacks(&self) -> usize {
        let runs = self.trial.results().iter();
        runs.filter(|run| run.nodes.iter().any(|node| node.has_lost_unsaved_writes)).count()
    }

    /// Returns for each run the time in which the affected slots get as many writes as it has lost.
    pub(crate) fn lost_write_times(&self) -> SortedSample<Span> {
        let affected = self.affected_masters.iter().map(|&shard| &self.plan.masters[shard].slots);
        let slots = match affected.map(|slots| u128::from(slots.len())).sum() {
            0 => u128::from(SLOTS),
            slots => slots,
        };
        let rate = u128::from(trial::write_rate(&self.plan));
        let time = |lost: u64| u128::from(lost) * u128::from(SLOTS) * 1_000_000 / (rate * slots);
        self.trial.results().iter().map(|run| Span::micros(time(run.lost_writes) as u64)).collect()
    }

    /// Returns true if any run ends with a pod that its probe keeps stopping.
    #[must_use]
    pub fn has_restart_loop(&self) -> bool {
        self.trial.results().iter().any(|run| !run.recovery.restart_loops.is_empty())
    }

    /// Returns the nodes that the fault leaves paused, and those that it leaves stopped.
    pub(crate) fn paused_and_stopped(&self) -> (Vec<NodeNo>, Vec<NodeNo>) {
        let absent = self.plan.absent();
        let run = self.trial.representative_run();
        let failed = self.down.iter().filter(|node| !absent.contains(node));
        failed.partition(|node| run.is_some_and(|run| run.nodes[node.index()].has_process))
    }

    /// Returns how an operator reaches a node that has moved to `address`.
    fn access_after_move(&self, node: NodeNo, address: SocketAddr) -> NodeAccess {
        let pod = self.plan.roster.pod(node).map(str::to_owned);
        let mut scripted_moves = self.plan.steps.iter().flat_map(|planned| planned.step.moves());
        let host = if scripted_moves.any(|(_, to)| to == address) {
            address.ip().to_string()
        } else {
            // The simulator makes up the new address of a pod, so print a placeholder instead.
            let old_ip = self.plan.roster.address(node).ip();
            let name = pod.clone().unwrap_or_else(|| names::host(&self.plan, old_ip));
            format!("NEW-IP-OF-{name}")
        };
        NodeAccess { host, port: address.port(), pod }
    }

    /// Returns the address that a node has after the fault.
    #[must_use]
    pub(crate) fn address(&self, node: NodeNo) -> SocketAddr {
        let run = self.trial.representative_run();
        run.map_or(self.plan.roster.address(node), |run| run.nodes[node.index()].address)
    }

    /// Returns true if the listing or the settings show that clients need a password.
    pub(crate) fn needs_password(&self) -> bool {
        self.cluster.deployment.needs_password || self.plan.facts.credentials.has_password
    }

    /// Returns a sentence on the restarts that were added to the faults, if any were.
    #[must_use]
    pub fn added_restarts(&self) -> Option<&'static str> {
        match super::restarts::added_count(&self.plan) {
            0 => None,
            1 => Some("The change takes effect at a restart, so the node is restarted."),
            _ => Some(
                "The change takes effect at a restart, so the nodes are restarted one at a time.",
            ),
        }
    }

    /// Returns true if the fault only targets nodes that are already down.
    #[must_use]
    pub fn targets_only_down_nodes(&self) -> bool {
        faults::targets_only_down_nodes(&self.plan)
    }
}

impl WhatifQuestion<'_> {
    /// Simulates the faults and the possible mitigations.
    ///
    /// # Errors
    /// Fails if a fault or a setting is invalid.
    pub fn predict(&self, runner: &TrialRunner<'_>) -> Result<Prediction, Box<Rejected>> {
        let mut prediction = self.predict_without_advice(runner)?;
        self.advise(runner, &mut prediction);
        Ok(prediction)
    }

    /// Simulates the possible mitigations and adds the effective ones to `prediction`.
    pub fn advise(&self, runner: &TrialRunner<'_>, prediction: &mut Prediction) {
        // Every mitigation needs control over failover, placement or the servers' settings.
        if self.cluster.deployment.managed.is_some() {
            return;
        }
        (prediction.advice, prediction.untested) =
            advice::find_mitigations(self, runner, prediction);
        prediction.pod_advice = super::pods::advice(runner, prediction);
    }

    /// Like [`predict`](Self::predict), but skips the mitigations.
    ///
    /// # Errors
    /// Fails if a fault or a setting is invalid.
    pub fn predict_without_advice(
        &self,
        runner: &TrialRunner<'_>,
    ) -> Result<Prediction, Box<Rejected>> {
        let case = Case { name: String::new(), faults: self.faults.clone() };
        Ok(self.predict_cases(&[case], runner)?.remove(0))
    }

    /// Answers each case without advice. Of several equivalent cases, only the first is simulated.
    ///
    /// # Errors
    /// Fails if a fault or a setting is invalid.
    pub fn predict_cases(
        &self,
        cases: &[Case],
        runner: &TrialRunner<'_>,
    ) -> Result<Vec<Prediction>, Box<Rejected>> {
        let mut predictions = self.predict_as_stated(cases, runner)?;
        self.add_alternatives(cases, &mut predictions, runner);
        Ok(predictions)
    }

    /// Answers each case with the usual value of every unknown fact.
    pub(super) fn predict_as_stated(
        &self,
        cases: &[Case],
        runner: &TrialRunner<'_>,
    ) -> Result<Vec<Prediction>, Box<Rejected>> {
        // Validate all cases before simulating any.
        let mut plans = Vec::new();
        for case in cases {
            plans.push(WhatifQuestion { faults: case.faults.clone(), ..self.clone() }.plan()?);
        }

        // Network settings can make the latency depend on where a node is.
        let is_network_uniform = self.settings.stated.network.is_none()
            && !self.overrides.iter().any(|set| set.trim().starts_with("network"));
        let may_share_runs = is_network_uniform && cases.len() > 1;
        let start = self.starting_state();
        let classes = plans.first().map(node_classes).unwrap_or_default();
        let mut simulated: Vec<(CanonicalForm, usize)> = Vec::new();
        let mut predictions: Vec<Prediction> = Vec::new();
        for (index, plan) in plans.into_iter().enumerate() {
            let form =
                if may_share_runs { CanonicalForm::of(&plan, &start, &classes) } else { None };

            // Reuse the results of an equivalent case, if there is one.
            if let Some(form) = &form
                && let Some((earlier_form, earlier_index)) =
                    simulated.iter().find(|(earlier_form, _)| earlier_form.is_equivalent(form))
            {
                let (trial, nodes) =
                    earlier_form.translate(&predictions[*earlier_index].trial, form, &plan);
                predictions.push(Prediction {
                    equivalent_case: Some(cases[*earlier_index].name.clone()),
                    reason_names: names::of(&plan, nodes),
                    ..self.build_prediction(plan, trial)
                });
                continue;
            }

            let trial = runner.run_with_early_stop(&plan, self.runs);
            if let Some(form) = form
                && trial.failure().is_none()
            {
                simulated.push((form, index));
            }
            predictions.push(self.build_prediction(plan, trial));
        }
        Ok(predictions)
    }

    /// Summarises the simulated runs of `plan` as an answer, which has no advice yet.
    fn build_prediction(&self, plan: Plan, trial: Outcomes) -> Prediction {
        let (affected_masters, unaffected_masters) = split_by_impact(&plan, &trial);
        let duration = FaultTimes::of(&plan).last_end;
        let down_nodes = faults::targeted_nodes(&plan).into_iter().chain(plan.absent()).collect();
        Prediction {
            verdict: FaultOutcome::of(&trial),
            reason_names: names::of(&plan, plan.roster.all()),
            affected_masters,
            unaffected_masters,
            advice: Vec::new(),
            pod_advice: None,
            untested: Vec::new(),
            down: trial.down_nodes().to_vec(),
            down_nodes,
            duration: (duration > Span::ZERO).then_some(duration),
            only_kills: faults::only_kills(&plan),
            assumed_partition_time: faults::has_unhealed_partition(&plan)
                .then(|| WaitTimes::of(&plan).partition),
            restarts_immediately: faults::restarts_immediately(&plan),
            stops_processes: faults::stops_processes(&plan),
            reboot_time: faults::reboot_time(&plan),
            move_time: faults::move_time(&plan),
            equivalent_case: None,
            settings: settings::caveats(&self.settings.caveats, &plan, &self.cluster),
            cluster: self.cluster.clone(),
            start: self.starting_state(),
            alternatives: Vec::new(),
            plan,
            trial,
        }
    }
}

/// Splits the slot-owning masters into those that were hit directly and the rest. CLUSTERDOWN
/// affects all shards equally, so a surviving master only counts as hit if its outage is longer
/// than the cluster-wide outage.
fn split_by_impact(plan: &Plan, trial: &Outcomes) -> (Vec<usize>, Vec<usize>) {
    let shards = (0..plan.masters.len()).filter(|&shard| !plan.masters[shard].slots.is_empty());

    let surviving = shards.clone().filter(|&shard| !has_lost_master(plan, trial, shard));
    let cluster_wide =
        surviving.map(|shard| typical_outage(trial, shard)).min().unwrap_or_default();
    let threshold =
        if cluster_wide == Span::ZERO { Span::ZERO } else { cluster_wide + OUTAGE_TOLERANCE };

    shards.partition(|&shard| {
        has_lost_master(plan, trial, shard) || typical_outage(trial, shard) > threshold
    })
}

/// Returns true if a shard's master was replaced in most runs, or was down and had an outage.
fn has_lost_master(plan: &Plan, trial: &Outcomes, shard: usize) -> bool {
    let failovers = trial.outcomes(shard).filter(|outcome| outcome.promoted.is_some()).count();
    if failovers >= majority(trial.runs()) {
        return true;
    }

    let Some(run) = trial.representative_run() else { return false };
    let master = plan.masters[shard].node;
    let had_outage = !run.shards[shard].outages().is_empty();
    had_outage && run.down_periods.iter().any(|(_, nodes)| nodes.contains(&master))
}

fn typical_outage(trial: &Outcomes, shard: usize) -> Span {
    // Use the 75th percentile to ignore outages that only occur in a few runs.
    trial.outage(&[shard]).percentile(75)
}
