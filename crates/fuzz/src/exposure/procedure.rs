//! Builds the scenarios that run a script up to some point, and then inject a fault.

use crate::base::BaseScenario;
use crate::base::procedure::replayed_lines;
use crate::base::promises::{
    AVAILABILITY_PROMISE, ClientCooldown, concerns_availability, concerns_data,
};
use crate::base::scope::PromiseScope;
use crate::base::script::{LineRole, ScriptLine};
use crate::campaign::Campaign;
use crate::campaign::exposure::ScriptFault;
use crate::exhaustive::survival::{SurvivalFault, SurvivalSearch};
use crate::exposure::points::{InjectionPoint, ScriptPrefix};
use crate::generate::{quiet_period, time_limit};
use crate::trial;
use sim_analysis::domains::FailureDomain;
use sim_core::Span;
use sim_engine::NodeNo;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Step, TimedStep, UnwritableStep};
use sim_scenario::{Located, ScenarioFile, ScriptTable};

pub(super) struct Procedure<'a> {
    pub(super) campaign: &'a Campaign,
    pub(super) survival: &'a SurvivalSearch,
    settings: ScenarioFile,
    /// The script without its checks. Each step has a line of its own.
    pub(super) plan: Plan,
    /// For each step of `plan`, the index of its line in the user's script.
    pub(super) line_indices: Vec<usize>,
    pub(super) promises: Vec<ScriptPromise>,
    pub(super) losses: Vec<ScriptLoss>,
    cooldown: ClientCooldown,
    quiet_period: Span,
}

pub(super) struct ScriptPromise {
    pub(super) text: String,
    pub(super) concerns_data: bool,
    /// Whether the check only finds the outages that the scenario's promises would hide.
    pub(super) is_implicit: bool,
    workload: Option<String>,
}

/// A fault of a domain, whose nodes need not be members throughout the script.
pub(super) struct ScriptLoss {
    pub(super) domain: FailureDomain,
    pub(super) fault: ScriptFault,
}

impl ScriptLoss {
    /// Returns true if `part` is the same kind of fault, of all or some of the same nodes.
    pub(super) fn includes(&self, part: &ScriptLoss) -> bool {
        self.fault == part.fault
            && part.domain.nodes.iter().all(|node| self.domain.nodes.contains(node))
    }
}

pub(super) struct ScriptCase {
    /// The number of steps that run as written.
    step_count: usize,
    /// The scenario without these steps.
    ending: ScenarioFile,
    /// The position of the fault among the planned steps.
    pub(super) first_fault_step: usize,
    /// The number of lines from the fault to the end.
    pub(super) lines_from_fault: usize,
}

impl ScriptCase {
    pub(super) fn plan(&self, procedure: &Procedure<'_>) -> Option<Plan> {
        sim_scenario::load_after_steps(&procedure.plan, self.step_count, self.ending.clone())
    }

    pub(super) fn file(&self, procedure: &Procedure<'_>) -> ScenarioFile {
        let steps = &procedure.plan.steps[..self.step_count];
        let written = ScriptTable::from_iter(steps.iter().flat_map(PlannedStep::unrolled_lines));
        let mut file = self.ending.clone();
        file.script.value.steps.splice(0..0, written.steps);
        file
    }
}

impl<'a> Procedure<'a> {
    /// `seed` replaces that of the scenario.
    pub(super) fn of(campaign: &'a Campaign, seed: Option<u64>) -> Option<Procedure<'a>> {
        let base = campaign.procedure_base()?;
        let profile = &campaign.profile;
        let script = base.script.as_ref()?;

        let mut line_indices = Vec::new();
        let mut lines = Vec::new();
        for (line, planned) in &script.executed_steps {
            let own_lines = replayed_lines(planned);
            if !own_lines.is_empty() {
                line_indices.push(*line);
                lines.extend(own_lines);
            }
        }

        // As in the other test cases, the script does not have to start its workloads.
        let cooldown = base.client_cooldown(true);
        let mut settings = base.procedure_settings(profile);
        if let Some(seed) = seed {
            settings.seed = Some(Located::new(seed));
        }
        for Located { value: workload, .. } in &mut settings.workload {
            let start = Step::StartWorkload(workload.name.value.clone());
            if script.executed_steps.iter().all(|(_, planned)| planned.step != start) {
                workload.started = Some(Located::new(true));
            }
            workload.beside = None;
            workload.endless_after =
                cooldown.permanent_outage_after.map(|time| Located::new(time.to_string()));
        }

        // The survey goes on for a while after the last step.
        let quiet_period = quiet_period(profile, base, &[]);
        extend_limit(&mut settings, quiet_period);
        let plan = trial::load(&with_lines(&settings, lines)).ok()?;
        if plan.steps.len() != line_indices.len() {
            return None;
        }

        Some(Procedure {
            campaign,
            survival: profile.survival()?,
            losses: losses(campaign, &plan),
            promises: promises(base),
            settings,
            plan,
            line_indices,
            cooldown,
            quiet_period,
        })
    }

    /// Returns the number of faults and operations up to and including a step.
    pub(super) fn operation_count_at(&self, step: usize) -> usize {
        let steps = &self.plan.steps[..=step];
        steps.iter().filter(|planned| planned.step.kind().changes_cluster()).count()
    }

    /// Returns the index of the last loss that includes the given one, such as that of its zone.
    pub(super) fn enclosing_loss(&self, loss: usize) -> usize {
        self.losses.iter().rposition(|whole| whole.includes(&self.losses[loss])).unwrap_or(loss)
    }

    pub(super) fn prunes_search(&self) -> bool {
        self.campaign.profile.prunes_search
    }

    /// Returns the plan that ends at a stop.
    pub(super) fn plan_until(&self, prefix: &ScriptPrefix) -> Option<Plan> {
        // The loader rejects a script that ends with a delayed step, or leaves a workload unused.
        let mut lines = prefix.launch_lines.clone();
        lines.extend(self.final_lines(prefix));
        sim_scenario::load_after_steps(&self.plan, prefix.step_count, self.ending(prefix, lines))
    }

    /// Returns the scenario that injects a fault at a point, or only ends the script there.
    pub(super) fn case(
        &self,
        prefix: &ScriptPrefix,
        point: &InjectionPoint,
        fault: Option<(ScriptFault, &[NodeNo])>,
    ) -> ScriptCase {
        let mut lines = prefix.launch_lines.clone();
        let mut first_fault_step = prefix.planned_steps();
        if point.delay > Span::ZERO {
            lines.push(self.line(&Step::wait(point.delay).into()));
            first_fault_step += 1;
        }
        let first_fault_line = lines.len();

        // The fault, and the time for the cluster and the running command to get over it.
        let mut recovery = self.survival.cut_duration;
        if let Some((fault, nodes)) = fault {
            let loss = SurvivalFault {
                kind: fault.loss_kind(),
                nodes: nodes.to_vec(),
                far_side: Vec::new(),
            };
            let (steps, length) = self.survival.faults(&loss, self.cooldown.duration);
            lines.extend(steps.iter().map(|step| self.line(step)));
            recovery = length;
        }
        let remaining = Span::secs(point.remaining.as_millis().div_ceil(1_000));
        let clients_end = recovery + remaining + self.cooldown.duration;
        lines.push(self.line(&Step::wait(clients_end).into()));
        lines.extend(self.final_lines(prefix));

        let mut ending = self.ending(prefix, lines);
        extend_limit(&mut ending, clients_end + self.quiet_period);
        if matches!(fault, Some((ScriptFault::Kill, _))) {
            for workload in &mut ending.workload {
                workload.value.counts_stopped_copies_as_lost = Some(Located::new(true));
            }
        }
        let lines_from_fault = ending.script.value.steps.len() - first_fault_line;
        ScriptCase { step_count: prefix.step_count, ending, first_fault_step, lines_from_fault }
    }

    /// Returns a scenario with these lines. It ends by starting the workloads that the script has not
    /// started before `prefix`, because the loader rejects a workload that never starts.
    fn ending(&self, prefix: &ScriptPrefix, mut lines: Vec<String>) -> ScenarioFile {
        for workload in &self.plan.workloads {
            let name = &workload.settings.name;
            if self.is_running_at(prefix, name).is_none() {
                lines.push(self.line(&Step::StartWorkload(name.clone()).into()));
            }
        }
        with_lines(&self.settings, lines)
    }

    /// Returns the lines that stop the clients, let the cluster converge, and check the promises.
    fn final_lines(&self, prefix: &ScriptPrefix) -> Vec<String> {
        let mut lines = Vec::new();
        for workload in &self.plan.workloads {
            let name = &workload.settings.name;
            if self.is_running_at(prefix, name) == Some(true) {
                lines.push(self.line(&Step::StopWorkload(name.clone()).into()));
            }
        }

        lines.push(self.line(&Step::wait(self.quiet_period).into()));
        for ScriptPromise { text, workload, .. } in &self.promises {
            if workload.as_ref().is_none_or(|name| self.is_running_at(prefix, name).is_some()) {
                lines.push(text.clone());
            }
        }
        lines
    }

    /// Returns whether a workload runs at a stop, or `None` if it has not started yet.
    fn is_running_at(&self, prefix: &ScriptPrefix, name: &str) -> Option<bool> {
        for planned in self.plan.steps[..prefix.step_count].iter().rev() {
            match &planned.step {
                Step::StartWorkload(other) if other == name => return Some(true),
                Step::StopWorkload(other) if other == name => return Some(false),
                _ => {}
            }
        }
        let mut workloads = self.plan.workloads.iter();
        workloads.any(|workload| workload.settings.name == name && workload.started).then_some(true)
    }

    fn line(&self, step: &TimedStep) -> String {
        step.short_line(&self.plan.roster).unwrap_or_else(UnwritableStep::into_line)
    }
}

fn with_lines(settings: &ScenarioFile, lines: impl IntoIterator<Item = String>) -> ScenarioFile {
    let mut file = settings.clone();
    file.script.value.steps = lines.into_iter().collect::<ScriptTable>().steps;
    file
}

fn extend_limit(file: &mut ScenarioFile, by: Span) {
    file.limit = Some(Located::new((time_limit(file) + by).to_string()));
}

/// Returns every combination of a failure domain and a kind of fault.
fn losses(campaign: &Campaign, plan: &Plan) -> Vec<ScriptLoss> {
    let members = Vec::from_iter(plan.roster.members());
    let mut domains: Vec<FailureDomain> = Vec::new();
    for &unit in campaign.profile.exhaustive.iter().flat_map(|space| &space.bounds().survival_units)
    {
        for domain in FailureDomain::all(&members, unit, plan) {
            if domains.iter().all(|other| other.nodes != domain.nodes) {
                domains.push(domain);
            }
        }
    }

    let mut losses = Vec::new();
    for fault in ScriptFault::ALL {
        losses.extend(domains.iter().map(|domain| ScriptLoss { domain: domain.clone(), fault }));
    }
    losses
}

/// Returns the promises about service and data. The others only say that the procedure has finished.
fn promises(base: &BaseScenario) -> Vec<ScriptPromise> {
    let after_kill =
        PromiseScope { killed_nodes: base.topology.nodes(), ..PromiseScope::default() };
    let is_final_check =
        |line: &&ScriptLine| line.role == LineRole::Promise && !line.is_always_promise();

    let mut promises: Vec<ScriptPromise> = Vec::new();
    for line in base.script.iter().flat_map(|script| &script.lines).filter(is_final_check) {
        let Some(planned) = &line.step else { continue };
        let is_wanted = (concerns_availability(&planned.step) || concerns_data(&planned.step))
            && after_kill.includes(line)
            && !planned.has_runtime_placeholders;
        if !is_wanted || promises.iter().any(|earlier| earlier.text == planned.text) {
            continue;
        }
        let workload = match &planned.step {
            Step::ExpectWorkload(name, _) => Some(name.clone()),
            _ => None,
        };
        promises.push(ScriptPromise {
            text: planned.text.clone(),
            concerns_data: concerns_data(&planned.step),
            is_implicit: false,
            workload,
        });
    }

    let is_implicit = !promises.is_empty();
    let lacks_outage_promise = promises.iter().all(|promise| promise.concerns_data);
    if promises.is_empty() || lacks_outage_promise {
        promises.push(ScriptPromise {
            text: AVAILABILITY_PROMISE.to_owned(),
            concerns_data: false,
            is_implicit,
            workload: None,
        });
    }
    promises
}
