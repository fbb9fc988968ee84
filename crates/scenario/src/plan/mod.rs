//! A validated scenario, with all values parsed and all names resolved.
//!
//! A [`Plan`] is plain data. It is built before the simulation starts and does not depend on the
//! runner.

mod approximations;
pub mod auto_wait;
mod builder;
mod config_edits;
pub mod continuation;
mod data;
pub mod defects;
mod header;
pub(crate) mod implied;
mod lesson;
mod model_warnings;
mod newer_commands;
mod nodes;
mod password;
mod placeholders;
pub mod recording;
mod replication;
mod script;
mod shared_steps;
mod snapshot_test;
mod start;
mod unformed;
mod validate;
pub mod versions;
mod warnings;
mod workloads;

pub use crate::directive::bad_directive;
pub use crate::node_directory::is_group_name;
pub use crate::plan::builder::{ExtraStep, ScriptBuilder};
pub use crate::plan::data::ShardData;
pub use crate::plan::header::{LIMIT, LIMIT_MAX};
pub use crate::plan::lesson::{
    Check, Goal, GoalHistory, GoalIncident, Lesson, LessonStatistic, QuizQuestion,
};
pub use crate::plan::script::defined_name;
pub use crate::plan::snapshot_test::TestSettings;
pub use crate::plan::warnings::checks_output;
pub(crate) use nodes::roster;
pub(crate) use script::split_sequences;
pub(crate) use shared_steps::build_after;

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};

use crate::condition::Condition;
use crate::diagnostic::{Diagnostic, Topic};
use crate::facts::Facts;
use crate::file::{Directive, NodesConfValue, ScenarioFile};
use crate::located::Located;
use crate::node_directory::NodeDirectory;
use crate::passwords::StandIns;
use crate::source::{ByteSpan, Source};
use crate::step::{self, Command, ContainerRules, PodAction, PodOptions, Step, Supervisor};
use crate::units::InvalidValue;
use crate::warning::{Warning, WarningKind};
use crate::words::bad_value;
use sim_core::{NodeId, Seed, Span, Time, Version, Wall};
use sim_engine::{
    DiskConfig, InitialMaster, NetworkConfig, NodeNo, RecordedAction, StartState, WorkloadSettings,
};
use sim_node::config::Config;
use sim_node::{Epoch, HostProperties};

/// A validated scenario that is ready to run. Created by [`load`](crate::load).
#[derive(Debug, Clone)]
#[non_exhaustive]
#[warn(missing_docs)]
pub struct Plan {
    /// The source text, for locating steps in diagnostics.
    #[doc(hidden)]
    pub source: Source,
    /// The global settings, such as the seed and the time limit.
    #[doc(hidden)]
    pub header: Header,
    /// Maps node names and addresses to node numbers.
    #[doc(hidden)]
    pub roster: NodeDirectory,
    /// The configuration of each node, indexed by node number.
    #[doc(hidden)]
    pub nodes: Vec<NodePlan>,
    /// The cluster that is already formed when the run starts, if any.
    #[doc(hidden)]
    pub initial_cluster: Option<InitialCluster>,
    /// The masters of the pre-formed cluster, with their slots and replicas.
    #[doc(hidden)]
    pub masters: Vec<InitialMaster>,
    /// The simulated client workloads.
    #[doc(hidden)]
    pub workloads: Vec<WorkloadPlan>,
    /// Whether the run stops at a step that cannot be executed or a fault that has no effect.
    pub strict: bool,
    /// The `[lesson]` table, if there is one.
    #[doc(hidden)]
    pub lesson: Option<lesson::Lesson>,
    /// The settings for `sim test`.
    #[doc(hidden)]
    pub test: TestSettings,
    /// The traffic to replay, if the scenario is a recording of a `sim serve` session.
    #[doc(hidden)]
    pub recording: Vec<RecordedAction>,
    /// The steps of the script, with `repeat` blocks expanded.
    #[doc(hidden)]
    pub steps: Vec<PlannedStep>,
    /// Notes on how the scenario was interpreted, such as the model that stands in for a version.
    /// See also [`Plan::warnings`].
    pub notes: Vec<String>,
    /// All directives from `[config]`, `redis-conf` and the `[[node]]` tables, with their
    /// locations.
    #[doc(hidden)]
    pub directives: Vec<Directive>,
    /// The directives in `redis-conf` that were dropped, although they may affect a real cluster.
    #[doc(hidden)]
    pub unknown_directives: Vec<String>,
    /// The text and location of every `nodes-conf` value.
    #[doc(hidden)]
    pub nodes_confs: Vec<Located<String>>,
    /// The names and locations of the keys that only apply to simulated nodes, such as `defects`.
    #[doc(hidden)]
    pub model_keys: Vec<Located<&'static str>>,
    /// The value of `script.inserted`.
    #[doc(hidden)]
    pub inserted_steps: usize,
    /// The value of `script.auto-wait`. The steps already include its waits.
    #[doc(hidden)]
    pub auto_wait: bool,
    /// Whether a run may end early although a node runs outside the cluster. The fuzzer sets this.
    #[doc(hidden)]
    pub ignores_non_members: bool,
    /// Whether a run may end early although the check of a replica is undecided. The fuzzer sets this
    /// if it reads only the promises.
    #[doc(hidden)]
    pub ignores_replica_checks: bool,
    /// The notes about approximated releases, which apply only to a run on the model.
    #[doc(hidden)]
    pub approximations: Vec<String>,
    /// The warnings from parsing, which cannot be derived from the steps.
    #[doc(hidden)]
    pub parse_warnings: Vec<Warning>,
    /// The origin of the facts that can change a verdict.
    #[doc(hidden)]
    pub facts: Facts,
    /// The stand-ins that the loader has given to passwords.
    #[doc(hidden)]
    pub stand_ins: StandIns,
}

/// The global settings of a scenario.
#[derive(Debug, Clone)]
pub struct Header {
    /// The title, or an empty string if there is none.
    pub title: String,
    pub seed: Seed,
    pub start: Wall,
    /// The virtual time limit of the run.
    pub limit: Span,
    /// The memory limit for the data of all nodes combined, in bytes.
    pub memory_budget: u64,
    pub network: NetworkConfig,
    /// The start of the range from which new pods get their addresses.
    pub pod_network: Ipv4Addr,
    pub disks: DiskConfig,
    pub host: HostProperties,
    /// The time that a crashing server spends writing its crash report.
    pub crash_report: Span,
    /// The time that a server takes to process each queued message.
    pub input_cost: Span,
    /// The startup time of a program such as redis-cli.
    pub cli_startup: Span,
    /// The time to type one line.
    pub typing_delay: Span,
}

/// The initial configuration of a node.
#[derive(Debug, Clone)]
pub struct NodePlan {
    pub address: SocketAddr,
    pub config: Config,
    /// The data of the node's shard.
    pub data: ShardData,
    /// The node ID, or `None` for a random one.
    pub id: Option<NodeId>,
    /// The process IDs to use each time the node starts, in order.
    pub pids: Vec<u32>,
    /// The contents of an existing nodes.conf.
    pub nodes_conf: Option<String>,
    /// How far the node's clock is ahead, in microseconds.
    pub clock_offset: i64,
    /// Whether this is a real server that `sim serve` connects to the cluster.
    pub real: bool,
    /// The key that selects this node's program in a run on real servers.
    pub server: Option<Located<ServerChoice>>,
}

/// Selects one of the programs on the command line. A scenario never names a program's path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServerChoice {
    /// The `server` key.
    Label(String),
    /// The node's own `version` key.
    Version(Version),
}

/// The configuration of a client workload.
#[derive(Debug, Clone)]
pub struct WorkloadPlan {
    pub settings: WorkloadSettings,
    /// Whether the workload is already running when the script starts.
    pub started: bool,
    /// The length from which an outage that has not ended counts as endless.
    pub permanent_outage_after: Option<Span>,
    /// Whether a write that only stopped nodes have counts as lost.
    pub counts_stopped_copies_as_lost: bool,
    /// Whether a run that may end early also stops the clients early, once they and the cluster are
    /// stable. No key sets this, because it changes the counts of commands.
    pub may_stop_early: bool,
    /// The location of the workload's definition.
    span: ByteSpan,
}

/// A cluster that is already formed when the run starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InitialCluster {
    /// The number of running nodes. In the plan, the running nodes come before the nodes that are
    /// down.
    pub running: u32,
    /// The currentEpoch, if the listing includes it.
    pub current_epoch: Option<Epoch>,
    pub start: StartState,
    /// In a cold start, each node starts at a random time within this period.
    pub start_spread: Span,
}

impl InitialCluster {
    /// Returns the number of running nodes.
    #[must_use]
    pub fn nodes(self) -> u64 {
        self.running.into()
    }
}

/// A step with its timing and source location.
#[derive(Debug, Clone)]
pub struct PlannedStep {
    /// The text of the step, without any `at` or `after` prefix.
    pub text: String,
    pub span: ByteSpan,
    /// The time given by `at TIME`.
    pub at: Option<Time>,
    /// The delay given by `after DURATION`. The script continues in the meantime.
    pub after: Option<Span>,
    /// The duration given by `for`, after which a fault is undone or an expectation ends.
    pub duration: Option<Span>,
    /// The iteration of the enclosing `repeat` block, counted from 1.
    pub round: Option<u64>,
    /// Whether the step has placeholders that are only resolved at run time. If so, `step` was
    /// parsed with sample values.
    pub has_runtime_placeholders: bool,
    pub origin: StepOrigin,
    /// The rules of the container tool, if a process step was written as its command.
    pub container_rules: Option<ContainerRules>,
    /// The nodes of each host or zone that the step names. Its other targets are named as nodes.
    pub failure_domains: Vec<Vec<NodeNo>>,
    /// Whether the kubelet restarts the victims of this `kill` or `segfault`, unless their host or
    /// zone fails. Only a what-if question sets this.
    pub is_pod_crash: bool,
    pub context: LineContext,
    pub step: Step,
}

/// The place of a step in the script as it was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepOrigin {
    /// The first or only step of a line.
    OwnLine,
    /// A later step of a sequence, such as `restart` in `kill 7002, restart`.
    SameLine,
    /// A wait that [`auto_wait`] or a what-if question has inserted. The former has the span of the step
    /// that it waits for.
    AutoWait,
}

/// The relation of a step's line to the shells and sessions of the script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum LineContext {
    /// The line means the same anywhere.
    Independent,
    /// The step has a container, options or input that its line does not show as such.
    HasImplicitParts,
    /// The line opens a shell, which completes later lines.
    OpensShell,
    /// The line is a Redis command or `exit`, which an earlier session could take for its input.
    AfterSession,
}

impl PlannedStep {
    /// Creates an unscheduled step without placeholders. If `duration` is `None`, the action's default
    /// duration applies.
    fn new(text: String, span: ByteSpan, duration: Option<Span>, step: Step) -> PlannedStep {
        let duration = match step {
            Step::Process(action, _) => duration.or(action.default_duration()),
            _ => duration,
        };
        PlannedStep {
            text,
            span,
            at: None,
            after: None,
            duration,
            round: None,
            has_runtime_placeholders: false,
            origin: StepOrigin::OwnLine,
            container_rules: None,
            failure_domains: Vec::new(),
            is_pod_crash: false,
            context: LineContext::Independent,
            step,
        }
    }

    /// Returns `wait until cluster settles`, in the same place and round as this step.
    #[must_use]
    pub fn settling_wait(&self) -> PlannedStep {
        let step = Step::WaitUntil(Condition::Settled, None);
        let wait = PlannedStep::new(auto_wait::WAIT.to_owned(), self.span.clone(), None, step);
        PlannedStep { round: self.round, ..wait }
    }

    /// Returns the supervisor that reacts to the exits which this process step causes.
    #[must_use]
    pub fn supervisor(&self) -> Option<Supervisor> {
        if self.is_pod_crash {
            return Some(Supervisor::Kubelet);
        }
        self.container_rules.map(|_| Supervisor::Docker)
    }

    /// Returns true if the step names `node` by its host or zone.
    #[must_use]
    pub fn hits_domain_of(&self, node: NodeNo) -> bool {
        self.failure_domains.iter().any(|domain| domain.contains(&node))
    }

    /// Returns true for a drain under a disruption budget. kubectl requests the evictions of a worker
    /// concurrently, so chance decides which of them the budget admits first.
    #[must_use]
    pub fn has_random_evictions(&self) -> bool {
        let Step::Pods(pods) = &self.step else { return false };
        let has_budget = pods.options.is_sequential || pods.options.budget.is_some();
        pods.action == PodAction::Drain && has_budget
    }

    /// Returns the supervisor that reacts to the exit of `node`. A host takes its kubelet with it.
    #[must_use]
    pub fn supervisor_of(&self, node: NodeNo) -> Option<Supervisor> {
        if self.is_pod_crash && self.hits_domain_of(node) {
            return None;
        }
        self.supervisor()
    }

    #[must_use]
    pub fn is_auto_wait(&self) -> bool {
        self.origin == StepOrigin::AutoWait
    }

    /// Returns true if the step's purpose is to let time pass: a wait, or an `expect … for`.
    #[must_use]
    pub fn is_waiting_step(&self) -> bool {
        self.step.is_wait() || (self.step.is_assertion() && self.duration.is_some())
    }

    /// Returns true for a fault with a written `for`, which ends while the script continues.
    #[must_use]
    pub fn is_timed_fault(&self) -> bool {
        match self.step {
            Step::Process(action, _) => self.duration != action.default_duration(),
            Step::Faults(_) => self.duration.is_some(),
            _ => false,
        }
    }

    /// Returns true if the step neither waits nor changes the cluster.
    #[must_use]
    pub fn is_passive(&self) -> bool {
        !self.is_waiting_step() && !self.step.kind().changes_cluster()
    }

    /// Returns a line that has the meaning of this step anywhere, and changes that of no other line.
    /// It has no `at` or `after` prefix.
    #[must_use]
    pub fn resolved_text(&self) -> String {
        let text = &self.text;
        match (&self.step, self.container_rules, self.context) {
            (Step::Process(action, _), Some(rules), _) => {
                let (_, operands) = text.split_once(' ').unwrap_or_default();
                format!("{} {operands}", rules.command(*action))
            }
            (Step::Command(_), _, LineContext::OpensShell) => format!("# {text}"),
            (Step::Command(_), _, LineContext::AfterSession)
                if self.at.is_none() && self.after.is_none() =>
            {
                format!("$ {text}")
            }
            _ => text.clone(),
        }
    }

    /// Returns the [resolved](Self::resolved_text) script lines of this step, including any input
    /// typed into redis-cli.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let typed = match &self.step {
            Step::Command(Command::RedisCli(cli)) => cli.stdin.as_slice(),
            _ => &[],
        };
        let line = format!("{}{}", step::time_prefixes(self.at, self.after), self.resolved_text());
        let typed = typed.iter().map(|typed| step::format_input(&typed.text));
        std::iter::once(line).chain(typed).collect()
    }
}

/// Validates a parsed file and builds its plan. `errors` holds the errors found during parsing.
///
/// # Errors
/// If there are any errors, returns them together with the source.
pub(crate) fn build(
    mut file: ScenarioFile,
    source: Source,
    errors: Vec<Diagnostic>,
) -> Result<Plan, (Source, Vec<Diagnostic>)> {
    let (plan, errors) = implied::infer(&mut file, source, errors);
    if errors.is_empty() { Ok(plan) } else { Err((plan.source, errors)) }
}

/// Builds a plan from the valid parts of a file, and returns it together with all errors. The plan
/// must not be used if there are any errors. The `earlier` steps precede those of the file.
fn assemble(
    file: &ScenarioFile,
    earlier: &[PlannedStep],
    source: Source,
    errors: Vec<Diagnostic>,
) -> (Plan, Vec<Diagnostic>) {
    // Invalid values are dropped or replaced by defaults. The `has_all_*` flags record which parts
    // are intact, so that checks on the other parts do not report follow-on errors.
    let has_all_keys = errors.is_empty();
    let mut reader = ValueReader { errors, ..ValueReader::new(&source) };
    let header = header::read(file, &mut reader);
    let is_header_valid = reader.errors.is_empty();

    let nodes::Nodes { roster: mut directory, nodes, formed, is_complete: has_all_nodes } =
        nodes::read(file, &header, &mut reader);
    let (initial_cluster, masters) = formed.unzip();
    let error_count_after_nodes = reader.errors.len();

    let workloads = workloads::read(file, &nodes, &directory, &mut reader);
    let has_all_workloads = has_all_keys && reader.errors.len() == error_count_after_nodes;

    let recording = recording::read(file.recording.as_ref(), &mut reader);
    let mut script = script::read(&file.script, earlier, &directory, &header, &mut reader);
    script.prepend(earlier);
    directory.new_pods = script.new_pods;
    let lesson = lesson::read(file, &script.steps, &directory, &mut reader);
    let test = snapshot_test::read(file.test.as_ref(), &mut reader);

    let model_keys = model_keys(file, &nodes);
    let ValueReader { mut errors, notes, warnings, .. } = reader;
    let mut plan = Plan {
        source,
        header,
        roster: directory,
        nodes,
        initial_cluster,
        masters: masters.unwrap_or_default(),
        workloads,
        strict: value_or(&file.script.value.strict, true),
        lesson,
        test,
        recording,
        steps: script.steps,
        notes,
        directives: all_directives(file),
        unknown_directives: Vec::new(),
        nodes_confs: nodes_confs(file),
        model_keys,
        inserted_steps: 0,
        auto_wait: false,
        ignores_non_members: false,
        ignores_replica_checks: false,
        approximations: Vec::new(),
        parse_warnings: Vec::new(),
        facts: Facts::of_scenario(file),
        stand_ins: StandIns::default(),
    };

    if file.limit.is_none() {
        plan.header.limit = plan.default_limit();
    }
    if has_all_nodes {
        // After an error, the time limit may not be the intended one, so do not enforce it.
        let limit = if is_header_valid { plan.header.limit } else { header::LIMIT_MAX };
        errors.extend(validate::check(&plan, &script.gaps, limit, has_all_workloads));
    } else {
        // Some node definitions are invalid, so "unknown node" errors could be spurious.
        let later_errors = errors.split_off(error_count_after_nodes);
        errors.extend(later_errors.into_iter().filter(|error| error.topic != Topic::UnknownNode));
    }

    errors.extend(newer_commands::check_support(&plan).errors);
    if has_all_nodes {
        errors.extend(config_edits::check(&plan));
    }
    plan.parse_warnings = WarningKind::Misparsed.warnings(warnings);
    plan.approximations = approximations::notes(&plan, file);
    plan.inserted_steps = value_or(&file.script.value.inserted, 0) as usize;
    replication::check(&mut plan, file);
    plan.allow_ignored_settings();
    if file.script.value.has_auto_wait() {
        auto_wait::enable(&mut plan);
    }
    (plan, errors)
}

fn all_directives(file: &ScenarioFile) -> Vec<Directive> {
    let per_node = file.node.iter().flat_map(|node| &node.value.config.0);
    // A valid `port` only repeats the nodes' addresses.
    file.config
        .0
        .iter()
        .chain(per_node)
        .filter(|directive| !directive.is("port"))
        .cloned()
        .collect()
}

fn nodes_confs(file: &ScenarioFile) -> Vec<Located<String>> {
    let mut confs = Vec::new();
    for node in &file.node {
        if let Some(Located { value: NodesConfValue::Text(text), span }) = &node.value.nodes_conf {
            confs.push(Located { value: text.clone(), span: span.clone() });
        }
    }
    confs
}

/// Returns the keys in `file` that only apply to simulated nodes.
fn model_keys(file: &ScenarioFile, nodes: &[NodePlan]) -> Vec<Located<&'static str>> {
    let mut keys = Vec::new();
    if let Some(recording) = &file.recording {
        keys.push(Located { value: "recording", span: recording.span.clone() });
    }

    // Real servers can do without the data of a capture, which has no span, and without a size of 0.
    let has_data = nodes
        .iter()
        .any(|node| node.data.write_rate().bytes_per_second > 0 || !node.data.ballast.is_empty());
    let tables = file.node.iter().map(|node| &node.value.data).chain([&file.data]).flatten();
    for data in tables.filter(|data| has_data && !data.span.is_empty()) {
        keys.push(Located { value: "data", span: data.span.clone() });
    }
    for node in &file.node {
        if let Some(Located { value: true, span }) = &node.value.real {
            keys.push(Located { value: "real", span: span.clone() });
        }
    }

    let shared = file.cluster.iter().map(|cluster| (&cluster.value.rules, &cluster.value.defects));
    let per_node = file.node.iter().map(|node| (&node.value.rules, &node.value.defects));
    for (rules, defects) in shared.chain(per_node) {
        for (name, list) in [("rules", rules), ("defects", defects)] {
            if let Some(list) = list
                && !list.value.is_empty()
            {
                keys.push(Located { value: name, span: list.span.clone() });
            }
        }
    }
    keys
}

/// Returns the value of an optional key, or `default` if the key is missing.
fn value_or<T: Copy>(key: &Option<Located<T>>, default: T) -> T {
    key.as_ref().map_or(default, |key| key.value)
}

fn span_of<T>(key: &Option<Located<T>>) -> Option<ByteSpan> {
    key.as_ref().map(|key| key.span.clone())
}

#[warn(missing_docs)]
impl Plan {
    /// Returns the options of the chart and of each pod step.
    #[doc(hidden)]
    pub fn pod_options(&self) -> impl Iterator<Item = &PodOptions> {
        let of_steps = self.steps.iter().filter_map(|planned| match &planned.step {
            Step::Pods(pods) => Some(&pods.options),
            _ => None,
        });
        self.roster.chart.iter().chain(of_steps)
    }

    /// Returns the name that steps and messages use for `node`.
    #[must_use]
    pub fn name(&self, node: NodeNo) -> String {
        self.roster.name(node)
    }

    /// Returns the longest `cluster-node-timeout` with which a node can start.
    #[doc(hidden)]
    #[must_use]
    pub fn longest_node_timeout(&self) -> Span {
        self.all_configs().map(|config| config.node_timeout.span()).max().unwrap_or_default()
    }

    /// Returns the version of the first node.
    #[doc(hidden)]
    #[must_use]
    pub fn version(&self) -> Version {
        self.nodes.first().map_or(Version::default(), |node| node.config.version)
    }

    /// Returns the distinct server versions in node order, such as `Redis 7.0.15 and Valkey 9.1.2`.
    #[must_use]
    pub fn servers(&self) -> String {
        let mut versions: Vec<Version> = Vec::new();
        for node in &self.nodes {
            if !versions.contains(&node.config.version) {
                versions.push(node.config.version);
            }
        }
        Vec::from_iter(versions.into_iter().map(Version::title)).join(" and ")
    }

    /// Returns the cluster members that are down when the run starts.
    #[must_use]
    pub fn absent(&self) -> Vec<NodeNo> {
        let running = self.initial_cluster.map_or(0, InitialCluster::nodes);
        let members = self.masters.iter().flat_map(InitialMaster::members);
        members.filter(|node| u64::from(node.0) >= running).collect()
    }
}

/// Parses values and collects errors, notes and warnings.
#[derive(Debug)]
struct ValueReader<'a> {
    source: &'a Source,
    errors: Vec<Diagnostic>,
    notes: Vec<String>,
    /// The same notes as a set, because every step of a long script can have one.
    seen_notes: BTreeSet<String>,
    warnings: Vec<Diagnostic>,
}

impl<'a> ValueReader<'a> {
    fn new(source: &'a Source) -> ValueReader<'a> {
        ValueReader::with_notes(source, Vec::new())
    }

    fn with_notes(source: &'a Source, notes: Vec<String>) -> ValueReader<'a> {
        let seen_notes = notes.iter().cloned().collect();
        ValueReader { source, errors: Vec::new(), notes, seen_notes, warnings: Vec::new() }
    }

    /// Adds a note for the user, skipping duplicates.
    fn note(&mut self, note: Option<String>) {
        if let Some(note) = note
            && self.seen_notes.insert(note.clone())
        {
            self.notes.push(note);
        }
    }

    /// Parses a value such as a duration or a size. Returns `default` if the value is missing or
    /// invalid.
    fn parse_or<T>(
        &mut self,
        what: &str,
        text: Option<&Located<String>>,
        default: T,
        read: impl FnOnce(&str) -> Result<T, InvalidValue>,
    ) -> T {
        let Some(text) = text else { return default };
        read(&text.value).unwrap_or_else(|error| {
            self.errors.push(bad_value(what, &text.value, self.inside_quotes(&text.span), error));
            default
        })
    }

    /// Returns the span of a TOML string without its quotes.
    fn inside_quotes(&self, span: &ByteSpan) -> ByteSpan {
        self.source.inside_quotes(span)
    }

    fn report(&mut self, error: Diagnostic) {
        self.errors.push(error);
    }
}
