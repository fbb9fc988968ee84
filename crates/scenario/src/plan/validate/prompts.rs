//! Whether what is typed into redis-cli fits what it asks, as far as its command line tells.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::step::{Command, Manner, ProcessAction, RedisCli, Step};
use sim_engine::admin::contacts;
use sim_engine::admin::tools::resolve;
use sim_engine::network::NodeNo;

/// Commands that leave a node as it is.
const LOOKS: [&str; 6] =
    ["ping", "info", "cluster info", "cluster nodes", "cluster slots", "dbsize"];

/// How many answers a run of redis-cli takes.
struct Prompts {
    /// Whether it asks anything, if it gets so far.
    asks: bool,
    most: usize,
    /// What it asks.
    questions: String,
}

/// The questions of `--cluster reshard`, and the options that answer them beforehand.
const RESHARD: [(&str, &str); 4] = [
    ("--cluster-slots", "how many slots"),
    ("--cluster-to", "to which node"),
    ("--cluster-from", "from which nodes"),
    ("--cluster-yes", "whether to proceed"),
];

impl ScriptCheck<'_> {
    /// Whether redis-cli gets to its first question for certain, if it has one. Whether it gets to those
    /// behind it depends on the answers.
    pub(super) fn certainly_asks(&self, cli: &RedisCli) -> bool {
        if cli.reads_argument() {
            // It does so before it connects.
            return true;
        }
        let node = |address| {
            let (ip, port) = resolve(&address).ok()?;
            self.roster.at(SocketAddr::new(ip, port))
        };
        let contacts = contacts(&cli.words);
        let named = contacts.len();
        let nodes: Option<BTreeSet<NodeNo>> = contacts.into_iter().map(node).collect();
        let is_certain = |nodes: &BTreeSet<NodeNo>| self.is_untouched && nodes.len() == named;
        let Some(nodes) = nodes.filter(is_certain) else { return false };
        match cli.cluster_command() {
            Some("create") => {
                let is_fresh = |node: &NodeNo| {
                    let runs = matches!(self.status[node.index()], KnownStatus::Runs(_));
                    runs && self.nodes[node.index()].nodes_conf.is_none()
                        && node.index() >= self.formed
                        && self.roster.is_member(*node)
                };
                nodes.iter().all(is_fresh)
                    && replicas(cli).is_some_and(|each| nodes.len() >= 3 * (1 + each))
            }
            Some("reshard") => nodes.iter().all(|node| node.index() < self.formed),
            _ => false,
        }
    }
}

/// The number of `--cluster-replicas`, if it is a sensible one.
fn replicas(cli: &RedisCli) -> Option<usize> {
    match cli.words.iter().position(|word| word == "--cluster-replicas") {
        None => Some(0),
        Some(at) => cli.words.get(at + 1)?.parse::<u16>().ok().map(usize::from),
    }
}

/// Whether a step leaves nodes as they are, apart from starting them.
pub(super) fn only_looks(step: &PlannedStep) -> bool {
    match &step.step {
        Step::Wait(_)
        | Step::WaitUntil(..)
        | Step::Expect(_)
        | Step::Log(_)
        | Step::Note(_)
        | Step::Ask => true,
        Step::Process(action, _) => *action == ProcessAction::Start,
        Step::Command(Command::RedisCli(cli)) => {
            let mut words = cli.words.as_slice();
            while let [option, _, rest @ ..] = words
                && matches!(option.as_str(), "-p" | "-h")
            {
                words = rest;
            }
            LOOKS.contains(&words.join(" ").to_ascii_lowercase().as_str())
        }
        Step::Command(_) => true,
        _ => false,
    }
}

/// Checks the number of lines that are typed. `asks` says that the first question is certain to come.
///
/// # Errors
/// If an answer is missing, or nothing would read a line.
pub(super) fn check(cli: &RedisCli, step: &PlannedStep, asks: bool) -> Result<(), Diagnostic> {
    let prompts = prompts(cli);
    // It may die before it asks.
    let may_die = matches!(cli.manner, Manner::Aborted(_));
    if prompts.asks && asks && !may_die && cli.typed.is_empty() {
        if cli.reads_argument() {
            let message = "the last argument is missing";
            let mistake = Diagnostic::new(message, step.span.clone(), prompts.questions);
            return Err(mistake.hint("type it in a step behind this one, such as \"> hello\""));
        }
        let mistake = Diagnostic::new("an answer is missing", step.span.clone(), prompts.questions);
        return Err(mistake.hint(
            "answer with a step such as \"> yes\" behind this one, or beforehand with options such as \
             `--cluster-yes`",
        ));
    }
    match cli.typed.get(prompts.most) {
        None => Ok(()),
        Some(line) => {
            let message = "no redis-cli is waiting for this input";
            let mistake = Diagnostic::new(message, line.span.clone(), "one line too many");
            Err(mistake.see(step.span.clone(), prompts.questions))
        }
    }
}

fn prompts(cli: &RedisCli) -> Prompts {
    let has = |option: &str| cli.words.iter().any(|word| word == option);
    match cli.cluster_command() {
        None if cli.is_session() => Prompts::any(),
        None if cli.reads_argument() => {
            let questions = "with `-x`, it reads the last argument from what is typed".to_owned();
            Prompts { asks: true, most: usize::MAX, questions }
        }
        Some("create") if has("--cluster-yes") => Prompts::none(),
        Some("create") => {
            Prompts { asks: true, most: 1, questions: "it asks whether to proceed".to_owned() }
        }
        Some("reshard") => {
            let open = RESHARD.iter().filter(|(option, _)| !has(option));
            let questions: Vec<&str> = open.map(|(_, question)| *question).collect();
            match questions.len() {
                0 => Prompts::none(),
                _ => {
                    let questions = format!("it asks {}", questions.join(", "));
                    // How often a question is repeated depends on the answers.
                    Prompts {
                        asks: !has("--cluster-to") && !has("--cluster-from"),
                        most: usize::MAX,
                        questions,
                    }
                }
            }
        }
        Some("fix" | "import") => Prompts::any(),
        _ => Prompts::none(),
    }
}

impl Prompts {
    fn none() -> Prompts {
        Prompts { asks: false, most: 0, questions: "it asks nothing".to_owned() }
    }

    fn any() -> Prompts {
        Prompts { asks: false, most: usize::MAX, questions: String::new() }
    }
}
