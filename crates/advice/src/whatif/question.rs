//! Builds the scenarios for a what-if analysis.

use std::net::IpAddr;

use crate::remedy::{self, Action};
use crate::start::StartingState;
use crate::whatif::faults::{FAULT_SOURCE_NAME, FaultTimes, has_unhealed_partition};
use crate::whatif::{hints, simultaneous};
use sim_analysis::remedy::Remedy;
use sim_analysis::trial;
use sim_core::Span;
use sim_engine::Fault;
use sim_scenario::capture::CapturedSettings;
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::listing::{ListedCluster, ListedNode};
use sim_scenario::plan::{ExtraStep, Plan, ScriptBuilder};
use sim_scenario::step::{NodeCount, ProcessAction, Step, TimedStep};
use sim_scenario::{ExistingCluster, FileSource, Located, ScenarioFile, Source, WorkloadTable};

/// The virtual time limit, which is generous because a fault may last for days.
const LIMIT: &str = "720h";
/// The number of clients that share the write rate.
const CLIENTS: u32 = 10;
/// The writes per second that are simulated by default.
const RATE: u32 = 200;

/// The input to a what-if analysis.
#[derive(Clone)]
pub struct WhatifQuestion<'a> {
    pub cluster: ListedCluster,
    /// The faults to inject, in the syntax of scenario steps.
    pub faults: Vec<String>,
    pub settings: CapturedSettings,
    /// Scenario overrides in the form `key=value`.
    pub overrides: Vec<String>,
    /// The total number of writes per second. It replaces an observed rate.
    pub rate: Option<u32>,
    /// The maximum number of runs.
    pub runs: u32,
    /// Reads the files that the settings refer to.
    pub files: &'a dyn FileSource,
}

/// The actions and settings that a mitigation adds to the scenario.
#[derive(Debug, Clone, Default)]
pub(super) struct Mitigation {
    /// Actions to take in advance. Outages during these actions are not counted.
    pub(super) in_advance: Vec<Action>,
    /// Actions to take just before the fault. Outages during these actions are counted.
    pub(super) before_fault: Vec<Action>,
    /// Actions to take after the cluster has had time to recover on its own.
    pub(super) after_fault: Vec<Action>,
    /// A change to the settings, the clients or the placement.
    pub(super) remedy: Option<Remedy>,
}

/// Rejects a fault such as `kill 2 masters`. The report assumes that all runs have the same victims.
fn reject_node_counts(plan: &Plan) -> Result<(), Box<Rejected>> {
    let Some(step) = plan.steps.iter().find(|step| NodeCount::find(&step.text).is_some()) else {
        return Ok(());
    };
    let error = Diagnostic::new(
        "a prediction needs named nodes",
        step.span.clone(),
        "each run would choose other nodes",
    )
    .hint("name the nodes, or try them in turn with `kill each master`");
    Err(Box::new(Rejected { source: plan.source.clone(), diagnostics: vec![error] }))
}

/// Rejects a cluster that may be down. Its simulation would start healthy, and predict a recovery.
fn reject_possible_outage(cluster: &ListedCluster) -> Result<(), Box<Rejected>> {
    if !cluster.may_be_down {
        return Ok(());
    }
    let message = "the cluster may already be down before any fault";
    let error = Diagnostic::new(message, 0..0, "no listing shows that this cluster works")
        .hint("add another node's listing to the input");
    let source = Source::new("the cluster", cluster.to_string());
    Err(Box::new(Rejected { source, diagnostics: vec![error] }))
}

impl WhatifQuestion<'_> {
    /// Builds the scenario, which injects the faults and then waits long enough for the outcome to
    /// be clear.
    ///
    /// # Errors
    /// Fails if a fault or a setting is invalid, or if the cluster may be down already.
    pub fn plan(&self) -> Result<Plan, Box<Rejected>> {
        self.plan_with(&Mitigation::default())
    }

    /// Returns the scenario without the faults.
    ///
    /// # Errors
    /// Fails if the settings are invalid.
    pub fn cluster_plan(&self) -> Result<Plan, Box<Rejected>> {
        self.load(None)
    }

    pub(super) fn starting_state(&self) -> StartingState {
        // The loader rejects passwords that decide about an unknown link.
        let credential_error = None;
        StartingState::of(&self.cluster, credential_error)
    }

    fn load(&self, remedy: Option<&Remedy>) -> Result<Plan, Box<Rejected>> {
        let mut cluster = self.cluster.clone();
        let mut header = self.scenario_header();
        let mut overrides = self.overrides.clone();
        if let Some(remedy) = remedy {
            remedy.apply(&mut cluster, &mut header);
            overrides
                .extend(remedy.directives().map(|(name, value)| format!("config.{name}={value}")));
        }

        let existing =
            ExistingCluster { cluster: &cluster, settings: &self.settings, files: self.files };
        let mut plan = existing.load_without_passwords(&header, &overrides)?;

        if self.rate.is_some() {
            for node in &mut plan.nodes {
                node.data.write_commands = None;
            }
        }
        Ok(plan)
    }

    /// Builds the scenario with `mitigation` applied.
    pub(super) fn plan_with(&self, mitigation: &Mitigation) -> Result<Plan, Box<Rejected>> {
        self.plan_with_extra_faults(mitigation, &[])
    }

    /// Builds the scenario with `mitigation` applied, and with generated faults in addition to the
    /// user's.
    pub(super) fn plan_with_extra_faults(
        &self,
        mitigation: &Mitigation,
        generated: &[TimedStep],
    ) -> Result<Plan, Box<Rejected>> {
        reject_possible_outage(&self.cluster)?;
        let settings = self.load(mitigation.remedy.as_ref())?;
        let mut script = self.starting_state().begin_trial(settings);
        push_actions(&mut script, &mitigation.in_advance);

        trial::mark_fault(&mut script);
        push_actions(&mut script, &mitigation.before_fault);
        for step in generated {
            script.push(step.clone());
        }
        // The meaning of `host 10.0.0.5` depends on the cluster, which a mitigation may have changed.
        let faults =
            self.faults.iter().map(|text| ExtraStep { source_name: FAULT_SOURCE_NAME, text });
        script.parse(&faults.collect::<Vec<_>>());
        reject_node_counts(&script.plan)?;
        if let Some(remedy) = &mitigation.remedy {
            remedy.apply_to_probes(&mut script.plan);
        }
        super::kubelet::supervise_crashes(&mut script.plan);
        super::pods::start_in_background(&mut script);

        // Heal an open-ended partition, and give the cluster time to recover before any remedy.
        let times = WaitTimes::of(&script.plan);
        let extent = FaultTimes::of(&script.plan);
        if let Some(heal) = default_heal(&script.plan) {
            script.push(Step::wait(heal));
            script.push(Fault::Heal);
        }
        super::pods::wait(&mut script);
        super::restarts::add(&mut script);
        if !mitigation.after_fault.is_empty() {
            script.push(Step::wait(ceil_secs(extent.last_end + times.failover_wait)));
        }

        let mut plan =
            self.finish_script(script, &mitigation.after_fault, ceil_secs(extent.last_end))?;
        simultaneous::make_simultaneous(&mut plan);
        Ok(plan)
    }

    /// Appends the actions of a remedy, and validates the script.
    fn finish_script(
        &self,
        mut script: ScriptBuilder,
        actions: &[Action],
        pending: Span,
    ) -> Result<Plan, Box<Rejected>> {
        let rejected = match remedy::build_script(script.clone(), actions, pending) {
            Ok(plan) => return Ok(plan),
            Err(rejected) => rejected,
        };

        // Some targets may just be down already. If not, the first error stands.
        script.plan.strict = false;
        let plan = remedy::build_script(script, actions, pending).ok().and_then(without_down_nodes);
        plan.ok_or_else(|| hints::add_hints(self, rejected))
    }

    /// Returns the scenario without its nodes and its script.
    pub(super) fn scenario_header(&self) -> ScenarioFile {
        // The clients only serve to count lost writes, so they do not retry.
        let rate = self.rate.unwrap_or(RATE);
        let clients = CLIENTS.min(rate);
        let workload = WorkloadTable {
            name: Located::new("clients".to_owned()),
            clients: Some(Located::new(clients)),
            rate: Some(Located::new((rate + clients / 2) / clients)),
            pipeline: Some(Located::new(20)),
            retries: Some(Located::new(0)),
            started: Some(Located::new(true)),
            ..WorkloadTable::default()
        };
        ScenarioFile {
            limit: Some(Located::new(LIMIT.to_owned())),
            workload: vec![Located::new(workload)],
            ..self.settings.stated.clone()
        }
    }

    /// Returns the sorted IP addresses of all hosts.
    pub(super) fn hosts(&self) -> Vec<IpAddr> {
        let mut hosts: Vec<IpAddr> =
            self.cluster.nodes.iter().map(|node| node.address.ip()).collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }

    /// Returns the display names of the hosts, in the same order as `hosts`.
    pub(super) fn host_names(&self) -> Vec<String> {
        self.hosts()
            .into_iter()
            .filter_map(|ip| self.cluster.nodes.iter().find(|node| node.address.ip() == ip))
            .map(ListedNode::host)
            .collect()
    }
}

fn push_actions(script: &mut ScriptBuilder, actions: &[Action]) {
    let steps: Vec<_> = actions.iter().flat_map(|action| action.steps(&script.plan)).collect();
    for step in steps {
        script.push(step);
    }
}

/// Removes nodes that are already down from each fault's targets, since a fault may target a whole
/// host. Returns `None` if nothing was removed.
fn without_down_nodes(mut plan: Plan) -> Option<Plan> {
    let absent = plan.absent();
    let mut is_changed = false;
    for step in &mut plan.steps {
        if let Step::Process(action, nodes) = &mut step.step
            && !matches!(action, ProcessAction::Start | ProcessAction::Restart)
        {
            let named = nodes.len();
            nodes.retain(|node| !absent.contains(node));
            is_changed |= nodes.len() < named;
        }
    }
    plan.strict = true;
    is_changed.then_some(plan)
}

/// The wait times for a what-if scenario, derived from the node timeout.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitTimes {
    /// The default duration of a partition, which is long enough for a failover.
    pub(super) partition: Span,
    /// The time to wait for an automatic failover before applying a mitigation.
    failover_wait: Span,
}

impl WaitTimes {
    pub(super) fn of(plan: &Plan) -> WaitTimes {
        let timeout = plan.longest_node_timeout();
        // A remedy must not find the servers that the faults restart still saving or loading.
        let data = super::data::largest(plan).ballast;
        let restart = data.save_time() + data.load_time();
        WaitTimes {
            partition: ceil_secs(timeout.times(2) + Span::secs(2)),
            failover_wait: ceil_secs(timeout.times(2) + Span::secs(10) + restart),
        }
    }
}

/// Returns the time at which a partition is healed, if the faults leave it open.
fn default_heal(plan: &Plan) -> Option<Span> {
    has_unhealed_partition(plan)
        .then(|| ceil_secs(FaultTimes::of(plan).last_start + WaitTimes::of(plan).partition))
}

/// Rounds up to a whole number of seconds.
fn ceil_secs(span: Span) -> Span {
    Span::secs(span.as_micros().div_ceil(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remedy::FailoverOption;
    use sim_runner::{Ending, Options, Silence};
    use sim_scenario::{argv, draft};

    #[test]
    #[ignore = "slow"]
    fn a_saved_scenario_replays_like_the_generated_plan() {
        let listing = include_bytes!("../../../../examples/nodes.txt");
        let question = WhatifQuestion {
            cluster: draft::cluster("nodes.txt", listing).unwrap(),
            faults: Vec::new(),
            settings: CapturedSettings::default(),
            overrides: argv!["config.cluster-node-timeout=1000"],
            rate: Some(10),
            runs: 1,
            files: &sim_scenario::NO_FILES,
        };
        let Plan { roster: directory, masters, .. } = question.plan().unwrap();
        let replica = masters[0].replicas[0];
        let address = directory.address(replica);
        let change = Mitigation {
            before_fault: vec![
                Action::Failover(address, FailoverOption::Planned),
                Action::AwaitPromotion(address),
            ],
            after_fault: vec![Action::Sleep(1)],
            ..Mitigation::default()
        };
        let faults = vec![format!("partition {} | rest", directory.name(replica))];
        let typed = WhatifQuestion { faults, ..question.clone() }.plan_with(&change).unwrap();

        let mut file = sim_scenario::parse(
            "",
            question.scenario_header().to_toml().unwrap().as_bytes(),
            &question.overrides,
        )
        .unwrap();
        file.cluster.get_or_insert_default().value.nodes =
            Some(sim_scenario::Located::new(question.cluster.to_string()));
        file.script.value = typed.steps.iter().flat_map(|step| step.lines()).collect();
        let saved = sim_scenario::load("", file.to_toml().unwrap().as_bytes(), &[]).unwrap();

        let [typed, saved] = [typed, saved]
            .map(|plan| sim_runner::run(&plan, &Options::default(), &mut Silence).summary);
        assert_eq!((typed.ending, typed.fingerprint), (Ending::Done, saved.fingerprint));
    }
}
