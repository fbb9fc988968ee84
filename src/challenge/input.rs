//! Reads a player's steps, and sorts them into moves, queries, typos and forbidden steps.

use crate::challenge::Challenge;
use sim_analysis::lesson::{line, to_toml};
use sim_core::{Span, args};
use sim_node::clients::command::is_query;
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::durations::human_readable;
use sim_scenario::plan::Plan;
use sim_scenario::step::detached::wait_duration;
use sim_scenario::step::{Command, RedisCli, Step};
use sim_scenario::{ByteSpan, ScriptStep, Source, load, parse, reject, units};

/// A step added by the player, with its location in the source for error messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PlayerStep {
    /// The time at which the step runs, relative to the start of the script.
    pub(super) at: Span,
    pub(super) text: String,
    pub(super) span: ByteSpan,
}

/// The role of a player's step, as far as it can be determined without running the step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PlayerStepKind {
    /// The step matches one of the challenge's tools and counts towards the score.
    Move,
    /// A read-only command, which is always allowed and does not count.
    Query,
    /// Any other Redis command. It is a typo if the node rejects it, and forbidden otherwise.
    OtherCommand,
    /// A valid step that the challenge does not allow.
    Forbidden,
    /// The text is not a valid step. Contains the parser's message.
    Invalid(String),
}

/// Returns the steps in `plan` that are not part of the challenge's own scenario.
pub(super) fn added_steps(
    challenge: &Challenge,
    plan: &Plan,
) -> Result<Vec<PlayerStep>, Box<Rejected>> {
    let base = load(&challenge.name, challenge.base.as_bytes(), &[])?;
    let mut unmatched_setup: Vec<Vec<String>> =
        base.steps.iter().map(|step| step.lines()).collect();

    let mut clock = Span::ZERO;
    let mut added = Vec::new();
    for step in &plan.steps {
        // Each step of the setup accounts for one identical step in the plan.
        if let Some(index) = unmatched_setup.iter().position(|lines| *lines == step.lines()) {
            unmatched_setup.remove(index);
            continue;
        }

        // Input lines of an interactive redis-cli session are part of the same step.
        let input_lines = step.lines().into_iter().skip(1);
        let text =
            std::iter::once(step.text.clone()).chain(input_lines).collect::<Vec<_>>().join("\n");
        // A `wait` only delays the steps that follow it.
        if let Some(pause) = step.step.fixed_wait() {
            clock = clock + pause;
            continue;
        }
        let at = clock + step.after.unwrap_or(Span::ZERO);
        added.push(PlayerStep { at, text, span: step.span.clone() });
    }
    Ok(added)
}

/// Parses one step per line, skipping blank lines and comments.
pub(super) fn parse_steps(
    name: &str,
    lines: &str,
) -> Result<(Vec<PlayerStep>, Source), Box<Rejected>> {
    let source = Source::new(name, lines);
    let mut steps = Vec::new();
    let mut clock = Span::ZERO;
    let mut offset = 0;
    for line in lines.split_inclusive('\n') {
        let text = line.trim();
        let start = offset + line.len() - line.trim_start().len();
        let span = start..start + text.len();
        offset += line.len();

        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        // A `wait` only delays the steps that follow it.
        if let Some(pause) = wait_duration(text) {
            clock = clock + pause;
            continue;
        }

        match split_delay(text) {
            Ok((delay, step)) => {
                steps.push(PlayerStep { at: clock + delay, text: step.to_owned(), span })
            }
            Err(error) => {
                let diagnostic = Diagnostic::new(error.problem, span, "expected `after 5s STEP`");
                return reject(source, vec![diagnostic.maybe_hint(error.hint)]);
            }
        }
    }
    Ok((steps, source))
}

/// Splits `after 5s STEP` into the delay and the step. Any other step has no delay.
fn split_delay(text: &str) -> Result<(Span, &str), units::InvalidValue> {
    let Some(rest) = text.strip_prefix("after ") else { return Ok((Span::ZERO, text)) };
    let (delay, step) = rest.trim_start().split_once(' ').unwrap_or((rest, ""));
    Ok((units::positive_duration(delay)?, step.trim()))
}

/// Classifies a step. `nodes` lists the valid node names.
pub(super) fn classify(challenge: &Challenge, text: &str, nodes: &[String]) -> PlayerStepKind {
    // An interactive session can hide any number of commands.
    if text.contains('\n') {
        return PlayerStepKind::Forbidden;
    }

    // A player's steps run as delayed steps, so try that form. The delay is arbitrary.
    let plan = match load_with_step(challenge, format!("after 1ms {text}")) {
        Ok(plan) => plan,
        // Some valid steps, such as `expect`, cannot be delayed.
        Err(_) if load_with_step(challenge, text.to_owned()).is_ok() => {
            return PlayerStepKind::Forbidden;
        }
        Err(rejected) => return PlayerStepKind::Invalid(first_problem(&rejected)),
    };
    if challenge.allowed_steps.iter().any(|pattern| pattern.matches(text, nodes)) {
        return PlayerStepKind::Move;
    }

    // Besides the challenge's tools, only a single plain redis-cli command may be acceptable.
    if let Some([added]) = plan.steps.get(challenge.script_length..)
        && let Step::Command(Command::RedisCli(cli)) = &added.step
        && is_single_command(cli)
    {
        // Only running any other command shows whether it is a typo or forbidden.
        let is_read_only = is_query(&args(cli.command()));
        return if is_read_only { PlayerStepKind::Query } else { PlayerStepKind::OtherCommand };
    }
    PlayerStepKind::Forbidden
}

fn load_with_step(challenge: &Challenge, step: String) -> Result<Plan, Box<Rejected>> {
    let scenario = scenario_with_steps(challenge, &[], &[step])?;
    load(&challenge.name, scenario.as_bytes(), &[])
}

/// Returns true if redis-cli sends one command, and its options only select the node.
fn is_single_command(cli: &RedisCli) -> bool {
    let command = cli.command();
    let options = &cli.words[..cli.words.len() - command.len()];
    let is_harmless =
        |word: &String| !word.starts_with('-') || matches!(word.as_str(), "-c" | "-h" | "-p");
    !command.is_empty() && options.iter().all(is_harmless)
}

fn first_problem(rejected: &Rejected) -> String {
    let Some(error) = rejected.diagnostics.first() else { return String::new() };
    match &error.hint {
        // Other hints suggest edits to the scenario, which a player cannot make.
        Some(hint) if hint.starts_with("did you mean") => format!("{}; {hint}", error.message),
        _ => error.message.clone(),
    }
}

/// Returns the challenge's scenario with the player's steps inserted and the `closing` lines
/// appended. The steps must be sorted by time.
pub(super) fn scenario_with_steps(
    challenge: &Challenge,
    steps: &[PlayerStep],
    closing: &[String],
) -> Result<String, Box<Rejected>> {
    let mut file = parse(&challenge.name, challenge.base.as_bytes(), &[])?;
    let script = &mut file.script.value.steps;
    for step in steps {
        // Insert each step where the playground would, so that this run is identical to the one the
        // player watched.
        let index = script
            .iter()
            .take_while(|other| step_delay(&other.value).is_some_and(|due| due <= step.at))
            .count();
        script.insert(index, line(&format!("after {} {}", human_readable(step.at), step.text)));
    }
    script.extend(closing.iter().map(|step| line(step)));
    to_toml(&file)
}

/// Returns the delay of an `after` step.
fn step_delay(step: &ScriptStep) -> Option<Span> {
    let ScriptStep::Line(text) = step else { return None };
    units::positive_duration(text.strip_prefix("after ")?.split(' ').next()?).ok()
}
