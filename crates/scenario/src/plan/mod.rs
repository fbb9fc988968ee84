//! A scenario that can be run: every value read, every name resolved, every step checked.
//!
//! A plan is plain data. It is made before anything runs and does not depend on how anything runs.

mod braces;
mod builder;
pub mod defects;
pub mod directive;
mod header;
mod later;
pub mod lesson;
mod nodes;
pub mod recording;
mod script;
mod snapshot_test;
mod start;
pub(crate) mod unformed;
mod validate;
pub mod versions;
mod workloads;

pub use builder::{Added, ScriptBuilder};
pub use header::LIMIT;
pub(crate) use nodes::listing_mistakes;
pub use script::defined_name;
pub use snapshot_test::TestSettings;

use std::net::SocketAddr;

use crate::diagnostic::{Diagnostic, Topic};
use crate::file::{Directive, NodesConf, ScenarioFile};
use crate::located::Located;
use crate::roster::Roster;
use crate::source::{Bytes, Source};
use crate::step::{self, Command, Step};
use crate::units::BadUnit;
use crate::words::bad_unit;
use sim_engine::network::{NetworkConfig, NodeNo};
use sim_engine::stage::external::RecordedAct;
use sim_engine::workload::Settings;
use sim_engine::world::disk::DiskConfig;
use sim_engine::world::{FormedMaster, Start};
use sim_node::config::Config;
use sim_node::process::Host;
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeId;
use sim_store::rng::Seed;
use sim_store::rules::Version;
use sim_store::time::{Span, Time, Wall};

/// A scenario, ready to run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The text that it was read from, to point at.
    pub source: Source,
    /// What stands above its steps.
    pub header: Header,
    /// What its nodes are called.
    pub roster: Roster,
    /// Its nodes.
    pub nodes: Vec<NodePlan>,
    /// The cluster that runs from the beginning, if one does.
    pub formation: Option<Formation>,
    /// The masters, with their slots and replicas.
    pub masters: Vec<FormedMaster>,
    /// Its virtual clients.
    pub workloads: Vec<WorkloadPlan>,
    /// Whether the run ends at a step that cannot be done, or at a fault that does nothing.
    pub strict: bool,
    /// What it teaches, if it is a lesson.
    pub lesson: Option<lesson::Lesson>,
    /// Its settings for `sim test`.
    pub test: TestSettings,
    /// What real clients did in the session that this is the recording of.
    pub recording: Vec<RecordedAct>,
    /// What is done.
    pub steps: Vec<PlannedStep>,
    /// What of the files that it names has no effect, and which commands its nodes do not have, a sentence each.
    pub notes: Vec<String>,
    /// Every directive of `[config]`, `redis-conf` and the nodes, with its location.
    pub directives: Vec<Directive>,
    /// Every `nodes-conf` text, with its location.
    pub nodes_confs: Vec<Located<String>>,
}

/// What stands above the steps.
#[derive(Debug, Clone)]
pub struct Header {
    /// What the scenario shows; empty if it does not say.
    pub title: String,
    /// The seed of everything random.
    pub seed: Seed,
    /// The date at which the run starts.
    pub start: Wall,
    /// The virtual time after which the run is stopped.
    pub limit: Span,
    /// The number of bytes that the data of all nodes may take.
    pub memory_budget: u64,
    /// How the network behaves.
    pub network: NetworkConfig,
    /// How disks behave.
    pub disks: DiskConfig,
    /// The machine that the nodes run on.
    pub host: Host,
    /// How long a crashing server writes its report.
    pub crash_report: Span,
    /// How long a server needs for each message that has waited for it.
    pub input_takes: Span,
    /// How long a program takes to start.
    pub start_up: Span,
    /// How long it takes to type a line.
    pub typing: Span,
}

/// A node, before it runs.
#[derive(Debug, Clone)]
pub struct NodePlan {
    /// Its address and its port for clients.
    pub address: SocketAddr,
    /// Its configuration.
    pub config: Config,
    /// Its id, unless that is random.
    pub id: Option<NodeId>,
    /// The process ids of its first starts.
    pub pids: Vec<u32>,
    /// The text of its nodes.conf, if there is one already.
    pub nodes_conf: Option<String>,
    /// How many microseconds its clock is ahead.
    pub clock_offset: i64,
    /// Whether it is a real server, which `sim serve` connects with the cluster.
    pub real: bool,
}

/// Virtual clients, before they begin.
#[derive(Debug, Clone)]
pub struct WorkloadPlan {
    /// What they do.
    pub settings: Settings,
    /// Whether they begin with the script.
    pub started: bool,
    /// Where it stands in the file.
    pub span: Bytes,
}

/// A cluster that is complete when the run begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Formation {
    /// How many of its nodes run: the first ones of the plan. Those behind them are down.
    pub running: u32,
    /// Its currentEpoch, if a listing says so.
    pub current_epoch: Option<Epoch>,
    /// How it begins.
    pub start: Start,
    /// The span within which its nodes are started, if they are.
    pub spread: Span,
}

impl Formation {
    /// How many nodes run.
    #[must_use]
    pub fn nodes(self) -> u64 {
        self.running.into()
    }
}

/// A step and where it stands.
#[derive(Debug, Clone)]
pub struct PlannedStep {
    /// Its text, without the time at which it is due.
    pub text: String,
    /// Where it stands in the file.
    pub span: Bytes,
    /// When it is due, if it says so.
    pub at: Option<Time>,
    /// How much later it is done, while the script goes on, if it says so.
    pub after: Option<Span>,
    /// After which time it is undone, if it says so.
    pub lasts: Option<Span>,
    /// Which round of a repetition it belongs to, counted from 1.
    pub round: Option<u64>,
    /// Whether it names something in braces that is known only when it is done. What it does is then
    /// an example.
    pub has_names: bool,
    /// What it does.
    pub step: Step,
}

impl PlannedStep {
    /// Returns a step that is due at once and has no names. Without `lasts`, it has its default duration.
    fn new(text: String, span: Bytes, lasts: Option<Span>, step: Step) -> PlannedStep {
        let lasts = match step {
            Step::Process(action, _) => lasts.or(action.usually_lasts()),
            _ => lasts,
        };
        let (at, after) = (None, None);
        PlannedStep { text, span, at, after, lasts, round: None, has_names: false, step }
    }

    /// The lines of the script that it was read from, without the rounds of a repetition.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let typed = match &self.step {
            Step::Command(Command::RedisCli(cli)) => cli.typed.as_slice(),
            _ => &[],
        };
        let line = format!("{}{}", step::times(self.at, self.after), self.text);
        let typed = typed.iter().map(|typed| step::typed_text(&typed.text));
        std::iter::once(line).chain(typed).collect()
    }
}

/// Makes a plan of what a file says. `mistakes` are those that were found in it before.
///
/// # Errors
/// With the mistakes, if there are any.
pub fn build(
    mut file: ScenarioFile,
    source: Source,
    mistakes: Vec<Diagnostic>,
) -> Result<Plan, (Source, Vec<Diagnostic>)> {
    let (plan, mistakes) = unformed::infer(&mut file, source, mistakes);
    if mistakes.is_empty() { Ok(plan) } else { Err((plan.source, mistakes)) }
}

/// Builds a plan from the valid parts of a file, and returns all errors. The plan is only usable without errors.
fn assemble(
    file: &ScenarioFile,
    source: Source,
    mistakes: Vec<Diagnostic>,
) -> (Plan, Vec<Diagnostic>) {
    // An invalid value is replaced by its default, so the checks that depend on the value are skipped.
    let has_all_keys = mistakes.is_empty();
    let mut reader = ValueReader { source: &source, mistakes, notes: Vec::new() };
    let header = header::read(file, &mut reader);
    let is_limit_known = reader.mistakes.is_empty();
    let nodes::Nodes { roster, nodes, formed, is_complete } =
        nodes::read(file, &header, &mut reader);
    let (formation, masters) = formed.unzip();
    let masters = masters.unwrap_or_default();
    let strict = file.script.value.strict.as_ref().is_none_or(|strict| strict.value);
    let before = reader.mistakes.len();
    let workloads = workloads::read(file, &roster, &mut reader);
    let has_all_workloads = has_all_keys && reader.mistakes.len() == before;
    let recording = recording::read(file.recording.as_ref(), &mut reader);
    let script::Script { steps, gaps } =
        script::read(&file.script, &[], &roster, header.start, &mut reader);
    let lesson = lesson::read(file, &steps, &mut reader);
    let test = snapshot_test::read(file.test.as_ref(), &mut reader);
    let ValueReader { mut mistakes, notes, .. } = reader;
    let (mut directives, mut nodes_confs) = (file.config.0.clone(), Vec::new());
    for Located { value: node, .. } in &file.node {
        directives.extend_from_slice(&node.config.0);
        if let Some(Located { value: NodesConf::Text(value), span }) = &node.nodes_conf {
            nodes_confs.push(Located { value: value.clone(), span: span.clone() });
        }
    }
    let mut plan = Plan {
        source,
        header,
        roster,
        nodes,
        formation,
        masters,
        workloads,
        strict,
        lesson,
        test,
        recording,
        steps,
        notes,
        directives,
        nodes_confs,
    };
    if is_complete {
        let limit = if is_limit_known { plan.header.limit } else { header::LIMIT_MAX };
        mistakes.extend(validate::check(&plan, &gaps, limit, has_all_workloads));
    } else {
        // Not all nodes are known, so that a name which is none may well be one.
        let behind = mistakes.split_off(before);
        mistakes.extend(behind.into_iter().filter(|at| at.topic != Topic::UnknownNode));
    }
    let (about_commands, unmodelled) = later::commands(&plan);
    plan.notes.extend(about_commands);
    mistakes.extend(unmodelled);
    (plan, mistakes)
}

impl Plan {
    /// What a node is called.
    #[must_use]
    pub fn name(&self, node: NodeNo) -> String {
        self.roster.name(node)
    }

    /// The version of the first node.
    #[must_use]
    pub fn version(&self) -> Version {
        self.nodes.first().map_or(Version::default(), |node| node.config.version)
    }

    /// Which servers the nodes are, in their order: `Redis 6.2.3`, `Redis 7.0.15 and Valkey 9.1.2`.
    #[must_use]
    pub fn servers(&self) -> String {
        let mut titles: Vec<String> = Vec::new();
        for node in &self.nodes {
            let title = node.config.version.title();
            if !titles.contains(&title) {
                titles.push(title);
            }
        }
        titles.join(" and ")
    }

    /// The members of the cluster that are down when the run begins.
    #[must_use]
    pub fn absent(&self) -> Vec<NodeNo> {
        let running = self.formation.map_or(0, Formation::nodes);
        let members = self
            .masters
            .iter()
            .flat_map(|master| std::iter::once(master.node).chain(master.replicas.iter().copied()));
        members.filter(|node| u64::from(node.0) >= running).collect()
    }
}

/// Reads values and collects what is wrong with them.
#[derive(Debug)]
struct ValueReader<'a> {
    source: &'a Source,
    mistakes: Vec<Diagnostic>,
    notes: Vec<String>,
}

impl ValueReader<'_> {
    /// Adds a note for the user, unless it is already there.
    fn note(&mut self, note: Option<String>) {
        self.notes.extend(note.filter(|note| !self.notes.contains(note)));
    }

    /// The value of a text with a unit; `default` if it is not given, or is wrong.
    fn unit<T>(
        &mut self,
        what: &str,
        text: Option<&Located<String>>,
        default: T,
        read: impl FnOnce(&str) -> Result<T, BadUnit>,
    ) -> T {
        let Some(text) = text else { return default };
        read(&text.value).unwrap_or_else(|error| {
            self.mistakes.push(bad_unit(what, self.inside_quotes(&text.span), error));
            default
        })
    }

    /// The text of a TOML string without its quotes.
    fn inside_quotes(&self, span: &Bytes) -> Bytes {
        self.source.inside_quotes(span)
    }

    fn complain(&mut self, mistake: Diagnostic) {
        self.mistakes.push(mistake);
    }
}
