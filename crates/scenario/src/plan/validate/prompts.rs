//! Checks the input lines of a redis-cli step against the prompts that redis-cli will show.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::step::{CliRunMode, Command, ProcessAction, RedisCli, Step};
use sim_engine::admin::initial_addresses;
use sim_engine::admin::tools::resolve;
use sim_engine::network::NodeNo;

/// Commands that do not change a node's state.
const READ_ONLY: [&str; 6] =
    ["ping", "info", "cluster info", "cluster nodes", "cluster slots", "dbsize"];

/// The prompts that a redis-cli invocation shows.
struct Prompts {
    /// Whether redis-cli shows at least one prompt, assuming that it does not fail first.
    will_prompt: bool,
    /// The maximum number of input lines that redis-cli reads.
    max_lines: usize,
    /// A description of the prompts, for diagnostics.
    questions: String,
}

/// The prompts of `--cluster reshard`, each paired with the command-line option that skips the
/// prompt.
const RESHARD: [(&str, &str); 4] = [
    ("--cluster-slots", "the number of slots"),
    ("--cluster-to", "the target node"),
    ("--cluster-from", "the source nodes"),
    ("--cluster-yes", "confirmation"),
];

impl ScriptCheck<'_> {
    /// Returns true if redis-cli is certain to reach its first prompt. Later prompts depend on the
    /// answers.
    pub(super) fn always_prompts(&self, cli: &RedisCli) -> bool {
        if cli.reads_argument() {
            // With `-x`, redis-cli reads its input before it connects.
            return true;
        }
        let node = |address| {
            let (ip, port) = resolve(&address).ok()?;
            self.roster.at(SocketAddr::new(ip, port))
        };
        let contacts = initial_addresses(&cli.words);
        let named = contacts.len();
        let nodes: Option<BTreeSet<NodeNo>> = contacts.into_iter().map(node).collect();
        let is_certain = |nodes: &BTreeSet<NodeNo>| self.is_untouched && nodes.len() == named;
        let Some(nodes) = nodes.filter(is_certain) else { return false };
        match cli.cluster_command() {
            Some("create") => {
                let is_fresh = |node: &NodeNo| {
                    let runs = matches!(self.status[node.index()], KnownStatus::Running(_));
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

/// Returns the value of `--cluster-replicas`, or `None` if it is invalid.
fn replicas(cli: &RedisCli) -> Option<usize> {
    match cli.words.iter().position(|word| word == "--cluster-replicas") {
        None => Some(0),
        Some(at) => cli.words.get(at + 1)?.parse::<u16>().ok().map(usize::from),
    }
}

/// Returns true if the step does not change any node, other than by starting it.
pub(super) fn is_read_only(step: &PlannedStep) -> bool {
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
            READ_ONLY.contains(&words.join(" ").to_ascii_lowercase().as_str())
        }
        Step::Command(_) => true,
        _ => false,
    }
}

/// Checks the number of input lines. `will_prompt` is true if the first prompt is certain to appear.
///
/// # Errors
/// Fails if a prompt has no answer, or if an input line would never be read.
pub(super) fn check(
    cli: &RedisCli,
    step: &PlannedStep,
    will_prompt: bool,
) -> Result<(), Diagnostic> {
    let prompts = prompts(cli);
    // An aborted redis-cli may be killed before it prompts.
    let may_die = matches!(cli.manner, CliRunMode::Aborted(_));
    if prompts.will_prompt && will_prompt && !may_die && cli.typed.is_empty() {
        if cli.reads_argument() {
            let message = "missing input for the last argument";
            let error = Diagnostic::new(message, step.span.clone(), prompts.questions);
            return Err(error.hint("provide it in the next step, such as \"> hello\""));
        }
        let error = Diagnostic::new(
            "missing answer to a redis-cli prompt",
            step.span.clone(),
            prompts.questions,
        );
        return Err(error.hint(
            "answer in the next step, such as \"> yes\", or pass an option such as `--cluster-yes`",
        ));
    }
    match cli.typed.get(prompts.max_lines) {
        None => Ok(()),
        Some(line) => {
            let message = "no redis-cli is waiting for this input";
            let error = Diagnostic::new(message, line.span.clone(), "unexpected input line");
            Err(error.see(step.span.clone(), prompts.questions))
        }
    }
}

fn prompts(cli: &RedisCli) -> Prompts {
    let has = |option: &str| cli.words.iter().any(|word| word == option);
    match cli.cluster_command() {
        None if cli.is_session() => Prompts::any(),
        None if cli.reads_argument() => {
            let questions =
                "with `-x`, redis-cli reads the last argument from its input".to_owned();
            Prompts { will_prompt: true, max_lines: usize::MAX, questions }
        }
        Some("create") if has("--cluster-yes") => Prompts::none(),
        Some("create") => Prompts {
            will_prompt: true,
            max_lines: 1,
            questions: "this command prompts for confirmation".to_owned(),
        },
        Some("reshard") => {
            let open = RESHARD.iter().filter(|(option, _)| !has(option));
            let questions: Vec<&str> = open.map(|(_, question)| *question).collect();
            match questions.len() {
                0 => Prompts::none(),
                _ => {
                    let questions = format!(
                        "this command prompts for {}",
                        crate::suggest::join_list(&questions, "and")
                    );
                    // redis-cli prompts again after an invalid answer, so it can read any number of
                    // lines.
                    Prompts {
                        will_prompt: !has("--cluster-to") && !has("--cluster-from"),
                        max_lines: usize::MAX,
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
        Prompts {
            will_prompt: false,
            max_lines: 0,
            questions: "this command does not prompt for input".to_owned(),
        }
    }

    fn any() -> Prompts {
        Prompts { will_prompt: false, max_lines: usize::MAX, questions: String::new() }
    }
}
