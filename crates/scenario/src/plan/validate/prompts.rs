//! Checks the input lines of a redis-cli step against the prompts that redis-cli will show.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::diagnostic::Diagnostic;
use crate::plan::PlannedStep;
use crate::plan::validate::{KnownStatus, ScriptCheck};
use crate::step::{CliRunMode, Command, ProcessAction, RedisCli, Step};
use sim_engine::NodeNo;
use sim_engine::redis_cli::{initial_addresses, resolve};

pub(in crate::plan) const MISSING_ANSWER: &str = "missing answer to a redis-cli prompt";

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
        // Once the script has changed a node, redis-cli might fail before it prompts.
        if !self.has_only_started_nodes {
            return false;
        }

        let Some(nodes) = self.contacted_nodes(cli) else { return false };
        // These commands only prompt once their own checks of the nodes have passed.
        match cli.cluster_command() {
            Some("create") => {
                let Some(replicas) = replicas(cli) else { return false };
                let has_three_shards = nodes.len() >= 3 * (1 + replicas);
                has_three_shards && nodes.iter().all(|&node| self.is_running_and_empty(node))
            }
            Some("reshard") => nodes.iter().all(|node| node.index() < self.formed_nodes),
            _ => false,
        }
    }

    /// Returns the nodes on a command line, unless an address is unknown or repeated.
    fn contacted_nodes(&self, cli: &RedisCli) -> Option<BTreeSet<NodeNo>> {
        let addresses = initial_addresses(&cli.words);
        let mut nodes = BTreeSet::new();
        for address in &addresses {
            let (ip, port) = resolve(address).ok()?;
            nodes.insert(self.roster.at(SocketAddr::new(ip, port))?);
        }
        (nodes.len() == addresses.len()).then_some(nodes)
    }

    fn is_running_and_empty(&self, node: NodeNo) -> bool {
        matches!(self.status[node.index()], KnownStatus::Running(_))
            && self.nodes[node.index()].nodes_conf.is_none()
            && node.index() >= self.formed_nodes
            && self.roster.is_member(node)
    }
}

/// Returns the value of `--cluster-replicas`, or `None` if it is invalid.
fn replicas(cli: &RedisCli) -> Option<usize> {
    cli.option_value("--cluster-replicas")
        .map_or(Some(0), |count| count.parse::<u16>().ok().map(usize::from))
}

/// Returns true if the step does not change any node, other than by starting it.
pub(super) fn is_read_only(step: &PlannedStep) -> bool {
    match &step.step {
        Step::Wait(_)
        | Step::WaitUntil(..)
        | Step::Expect(_)
        | Step::ExpectAlways(_)
        | Step::Log(_)
        | Step::Note(_)
        | Step::AskQuestion => true,
        Step::Process(action, _) => *action == ProcessAction::Start,
        Step::Command(Command::RedisCli(cli)) => {
            READ_ONLY.contains(&cli.command().join(" ").to_ascii_lowercase().as_str())
        }
        Step::Command(_) => true,
        _ => false,
    }
}

/// Checks the number of input lines. `reaches_prompt` is true if redis-cli cannot fail before its
/// first prompt.
///
/// # Errors
/// Fails if a prompt has no answer, or if an input line would never be read.
pub(super) fn check(
    cli: &RedisCli,
    step: &PlannedStep,
    reaches_prompt: bool,
) -> Result<(), Diagnostic> {
    let prompts = prompts(cli);
    if !cli.has_stdin && prompts.max_lines > 0 && (prompts.will_prompt || !cli.stdin.is_empty()) {
        let message = "redis-cli cannot read its input";
        let label = "the container has no standard input";
        let hint = "add `-i` after `exec` or `run`; the real command needs it too";
        return Err(Diagnostic::new(message, step.span.clone(), label).hint(hint));
    }

    // An aborted redis-cli may be killed before it prompts, and an interactive one can wait.
    let may_lack_input = matches!(cli.mode, CliRunMode::Aborted(_) | CliRunMode::Interactive);
    let needs_input = prompts.will_prompt && reaches_prompt && !may_lack_input;
    if needs_input && cli.stdin.is_empty() {
        let (message, hint) = if cli.reads_argument() {
            (
                "missing input for the last argument",
                "provide it in the next step, such as \"> hello\"",
            )
        } else {
            (MISSING_ANSWER, answer_hint(cli))
        };
        return Err(Diagnostic::new(message, step.span.clone(), prompts.questions).hint(hint));
    }

    if let Some(surplus) = cli.stdin.iter().skip(prompts.max_lines).find(|line| !line.is_optional) {
        let message = "no redis-cli is waiting for this input";
        let error = Diagnostic::new(message, surplus.span.clone(), "unexpected input line");
        let hint = if cli.is_cluster_manager() {
            "remove this line"
        } else {
            "remove this line, or open a session before it: redis-cli without a command"
        };
        return Err(error.with_secondary(step.span.clone(), prompts.questions).hint(hint));
    }
    Ok(())
}

/// Returns a hint with an answer to the first prompt.
fn answer_hint(cli: &RedisCli) -> &'static str {
    if cli.cluster_command() != Some("reshard") {
        "answer in the next step, such as \"> yes\", or pass an option such as `--cluster-yes`"
    } else if cli.has_option("--cluster-slots") {
        "answer in the next steps, such as \"> {NODE.id}\", \"> all\" and \"> yes\""
    } else {
        "answer in the next steps, such as \"> 100\", \"> {NODE.id}\", \"> all\" and \"> yes\""
    }
}

fn prompts(cli: &RedisCli) -> Prompts {
    match cli.cluster_command() {
        None if cli.is_session() => Prompts::any(),
        None if cli.reads_argument() => Prompts {
            will_prompt: true,
            max_lines: usize::MAX,
            questions: "with `-x`, redis-cli reads the last argument from its input".to_owned(),
        },
        Some("create") if cli.has_option("--cluster-yes") => Prompts::none(),
        Some("create") => Prompts {
            will_prompt: true,
            max_lines: 1,
            questions: "this command prompts for confirmation".to_owned(),
        },
        Some("reshard") => reshard_prompts(cli),
        Some("fix" | "import") => Prompts::any(),
        _ => Prompts::none(),
    }
}

fn reshard_prompts(cli: &RedisCli) -> Prompts {
    let questions: Vec<&str> = RESHARD
        .iter()
        .filter(|(option, _)| !cli.has_option(option))
        .map(|(_, question)| *question)
        .collect();
    if questions.is_empty() {
        return Prompts::none();
    }

    let questions = crate::suggest::join_list(&questions, "and");
    Prompts {
        will_prompt: !cli.has_option("--cluster-to") && !cli.has_option("--cluster-from"),
        // redis-cli prompts again after an invalid answer, so it can read any number of lines.
        max_lines: usize::MAX,
        questions: format!("this command prompts for {questions}"),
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
