//! Runs a what-if analysis and collects the verdict, measurements and advice.

use std::net::SocketAddr;

use crate::remedy::{NodeAccess, Shell};
use crate::settings::SettingsAccount;
use crate::trial::Run;
use crate::whatif::faults::{self, Extent};
use crate::whatif::outages::OUTAGE_TOLERANCE;
use crate::whatif::question::WaitTimes;
use crate::whatif::symmetry::CanonicalForm;
use crate::whatif::{
    Advice, Case, FaultOutcome, Trial, TrialRunner, WhatifQuestion, advice, names,
};
use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::ListedCluster;
use sim_scenario::plan::Plan;
use sim_store::rules::majority;
use sim_store::time::Span;

/// The result of a what-if analysis.
#[derive(Debug)]
pub struct Answer {
    pub plan: Plan,
    pub trial: Trial,
    pub verdict: FaultOutcome,
    /// The indices of the masters that were hit directly. A master counts as hit if it was down,
    /// was replaced, or had a longer outage than the other masters.
    pub hit: Vec<usize>,
    /// The indices of the other slot-owning masters.
    pub others: Vec<usize>,
    /// The mitigations that were tested, in display order.
    pub advice: Vec<Advice>,
    /// The pod settings that mitigate a Kubernetes fault.
    pub pod_advice: Option<super::pods::PodAdvice>,
    /// The validation errors for mitigations that could not be tested.
    pub untested: Vec<Rejected>,
    /// The nodes that are not running at the end.
    pub down: Vec<NodeNo>,
    /// The nodes that were already down, plus those that the fault stops or pauses, even
    /// temporarily.
    pub away: Vec<NodeNo>,
    /// The total duration of the faults, from the first start to the last end. `None` if it is
    /// zero.
    pub lasts: Option<Span>,
    /// Whether the faults only terminate processes.
    pub only_kills: bool,
    /// The assumed duration of a partition, if the user did not specify one.
    pub cut: Option<Span>,
    /// Whether a fault restarts a process without any downtime of its own.
    pub restarts_at_once: bool,
    /// Whether a fault ends a process, as opposed to pausing it or cutting it off.
    pub stops_processes: bool,
    /// The downtime of a reboot, if the faults include one.
    pub reboot: Option<Span>,
    /// The downtime of a node that restarts at another address, if it has one.
    pub move_time: Option<Span>,
    /// The name of the equivalent case that was simulated instead of this one.
    pub same_as: Option<String>,
    /// The assumed and unused parts of the settings.
    pub settings: SettingsAccount,
    pub(crate) cluster: ListedCluster,
}

impl Answer {
    /// Returns the command lines that carry out a piece of advice.
    #[must_use]
    pub fn commands(&self, advice: &Advice) -> Vec<String> {
        let mut shell = Shell::of(&self.cluster);
        for node in self.plan.roster.all() {
            // The simulator makes up the new address of a pod, so print a placeholder instead.
            let (address, listed) = (self.address(node), self.plan.roster.address(node));
            let mut moves = self.plan.steps.iter().flat_map(|planned| planned.step.moves());
            if address != listed {
                let pod = self.plan.roster.pod(node).map(str::to_owned);
                let name = pod.clone().unwrap_or_else(|| names::host(&self.plan, listed.ip()));
                let host = match moves.any(|(_, to)| to == address) {
                    true => address.ip().to_string(),
                    false => format!("NEW-IP-OF-{name}"),
                };
                shell.relocate(listed, address, NodeAccess { host, port: address.port(), pod });
            }
        }
        let commands = |action: &crate::remedy::Action| {
            action.commands(&shell).expect("no action in `Advice::actions` takes a node ID")
        };
        advice.actions(self).iter().flat_map(commands).collect()
    }

    /// Returns the address that a node has after the fault.
    #[must_use]
    pub fn address(&self, node: NodeNo) -> SocketAddr {
        let run = self.trial.witness();
        run.map_or(self.plan.roster.address(node), |run| run.nodes[node.index()].address)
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
    pub fn answer(&self, bench: &TrialRunner<'_>) -> Result<Answer, Box<Rejected>> {
        let mut answer = self.answer_without_advice(bench)?;
        self.advise(bench, &mut answer);
        Ok(answer)
    }

    /// Simulates the possible mitigations and adds the effective ones to `answer`.
    pub fn advise(&self, bench: &TrialRunner<'_>, answer: &mut Answer) {
        (answer.advice, answer.untested) = advice::of(self, bench, answer);
        answer.pod_advice = super::pods::advice(bench, answer);
    }

    /// Like [`answer`](Self::answer), but skips the mitigations.
    ///
    /// # Errors
    /// Fails if a fault or a setting is invalid.
    pub fn answer_without_advice(&self, bench: &TrialRunner<'_>) -> Result<Answer, Box<Rejected>> {
        let plan = self.plan()?;
        let trial = bench.run_until_clear(&plan, self.runs);
        Ok(self.answer_of(plan, trial))
    }

    /// Answers each case without advice. Of several equivalent cases, only the first is simulated.
    ///
    /// # Errors
    /// Fails if a fault or a setting is invalid.
    pub fn answer_cases(
        &self,
        cases: &[Case],
        bench: &TrialRunner<'_>,
    ) -> Result<Vec<Answer>, Box<Rejected>> {
        let plan =
            |case: &Case| WhatifQuestion { faults: case.faults.clone(), ..self.clone() }.plan();
        let plans: Vec<Plan> = cases.iter().map(plan).collect::<Result<_, _>>()?;
        // Network settings can make the latency depend on where a node is.
        let is_uniform = !self.set.iter().any(|set| set.trim().starts_with("network"));
        let mut simulated: Vec<(CanonicalForm, usize)> = Vec::new();
        let mut answers: Vec<Answer> = Vec::new();
        for plan in plans {
            let form = CanonicalForm::of(&plan).filter(|_| is_uniform);
            let same = form.as_ref().and_then(|form| {
                let (known, index) = simulated.iter().find(|it| it.0.is_equivalent(form))?;
                Some((known.translate(&answers[*index].trial, form, &plan), *index))
            });
            answers.push(match same {
                Some((trial, index)) => Answer {
                    same_as: Some(cases[index].name.clone()),
                    ..self.answer_of(plan, trial)
                },
                None => {
                    let trial = bench.run_until_clear(&plan, self.runs);
                    let form = form.filter(|_| trial.failure().is_none());
                    simulated.extend(form.map(|form| (form, answers.len())));
                    self.answer_of(plan, trial)
                }
            });
        }
        Ok(answers)
    }

    fn answer_of(&self, plan: Plan, trial: Trial) -> Answer {
        let (hit, others) = hit(&plan, &trial);
        let lasts = Extent::of(&plan).last_end;
        let away = faults::targeted_nodes(&plan).into_iter().chain(plan.absent()).collect();
        Answer {
            verdict: FaultOutcome::of(&plan, &trial),
            hit,
            others,
            advice: Vec::new(),
            pod_advice: None,
            untested: Vec::new(),
            down: trial.down().to_vec(),
            away,
            lasts: (lasts > Span::ZERO).then_some(lasts),
            only_kills: faults::only_kills(&plan),
            cut: faults::stays_cut(&plan).then(|| WaitTimes::of(&plan).cut),
            restarts_at_once: faults::restarts_at_once(&plan),
            stops_processes: faults::stops_processes(&plan),
            reboot: faults::reboot_time(&plan),
            move_time: faults::move_time(&plan),
            same_as: None,
            settings: SettingsAccount::default().completed(&plan, &self.cluster),
            cluster: self.cluster.clone(),
            plan,
            trial,
        }
    }
}

/// Splits the slot-owning masters into those that were hit directly and the rest. CLUSTERDOWN
/// affects all shards equally, so a surviving master only counts as hit if its outage is longer
/// than the cluster-wide outage.
fn hit(plan: &Plan, trial: &Trial) -> (Vec<usize>, Vec<usize>) {
    let shards = || (0..plan.masters.len()).filter(|&shard| !plan.masters[shard].slots.is_empty());
    let is_gone = |shard: usize| {
        let replaced = trial.outcomes(shard).filter(|outcome| outcome.promoted.is_some()).count();
        let was_down = |run: &Run| {
            let mut absences = run.absences.iter();
            !run.shards[shard].outages.is_empty()
                && absences.any(|(_, nodes)| nodes.contains(&plan.masters[shard].node))
        };
        trial.witness().is_some_and(was_down) || replaced >= majority(trial.runs())
    };
    // Use the 75th percentile to ignore outages that only occur in a few runs.
    let typical_outage = |shard: usize| trial.outage(&[shard]).percentile(75);
    let shared =
        shards().filter(|&shard| !is_gone(shard)).map(typical_outage).min().unwrap_or_default();
    let least = if shared == Span::ZERO { Span::ZERO } else { shared + OUTAGE_TOLERANCE };
    shards().partition(|&shard| is_gone(shard) || typical_outage(shard) > least)
}
