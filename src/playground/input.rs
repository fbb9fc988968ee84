//! Decides whether a line in the command box is a step or a command for the selected node.

use serde::Serialize;

use crate::playground::error::PageError;
use crate::playground::{PageErrors, load_to_run, new_node};
use sim_core::{Span, args};
use sim_node::clients::command;
use sim_scenario::durations::human_readable;
use sim_scenario::step::{self, CliRunMode, Command, Context, Entry, Step};
use sim_scenario::words::Line;

/// The page runs the scenario again for each minute that a wait adds.
const WAIT_MAX: Span = Span::secs(600);

#[derive(Debug, Serialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub(super) enum TypedInput {
    /// Input for the open redis-cli, or else a command for the selected node.
    Command { text: String },
    /// A command line of redis-cli. If it has no address, it connects to the selected node.
    /// `is_interactive` is true if it can prompt or run for long.
    Program { text: String, has_address: bool, is_interactive: bool },
    /// A step to add to the script.
    Step { text: String, has_output: bool },
    /// A wait, which only advances the page's clock.
    Wait { duration_us: u64 },
}

impl TypedInput {
    fn command(text: &str) -> TypedInput {
        TypedInput::Command { text: text.to_owned() }
    }
}

pub(super) fn interpret(text: &str, line: &str) -> Result<TypedInput, PageErrors> {
    let plan = load_to_run("scenario", text)?;
    let context = Context { roster: &plan.roster, start: plan.header.start };
    // A line from a tutorial can have the prompt of a shell or of redis-cli.
    let normalised = step::normalise_with_names(Line::detached(line), context.roster);
    let line = normalised.as_ref().map_or(line, |normalised| &normalised.text);
    if let Some(input) = line.strip_prefix("> ") {
        return Ok(TypedInput::command(input));
    }
    if let Some(prompt) = step::redis_prompt(line) {
        return Ok(TypedInput::command(&line[prompt.input_start..]));
    }

    let Some(step) = parse(line, context) else {
        // Adding an invalid step reports its error, and the server rejects an invalid command.
        if line.starts_with("redis-cli ") {
            let text = line.to_owned();
            return Ok(TypedInput::Program { text, has_address: false, is_interactive: false });
        }
        if !starts_like_step(line) {
            return Ok(TypedInput::command(line));
        }
        let has_output =
            !line.starts_with("start ") && new_node::undeclared_port(line, &plan).is_some();
        return Ok(TypedInput::Step { text: line.to_owned(), has_output });
    };

    match step {
        Step::Command(Command::RedisCli(cli)) if cli.mode == CliRunMode::Foreground => {
            let has_address = cli.is_cluster_manager()
                || cli.hosts.container.is_some()
                || ["-h", "-p", "-u"].iter().any(|option| cli.option_value(option).is_some());
            let is_interactive = cli.is_session() || cli.is_cluster_manager();
            Ok(TypedInput::Program { text: line.to_owned(), has_address, is_interactive })
        }
        Step::Command(Command::RedisCli(cli))
            if cli.mode == CliRunMode::Direct(None) && cli.targets.is_none() =>
        {
            Ok(TypedInput::command(line))
        }
        // A script ignores `exit` and `echo`, but redis-cli has such commands too.
        Step::Command(Command::NoOp) if !starts_like_step(line) => Ok(TypedInput::command(line)),
        Step::Wait(range) if range.low == range.high && range.high <= WAIT_MAX => {
            Ok(TypedInput::Wait { duration_us: range.high.as_micros() })
        }
        // The page adds every step with `after`.
        _ if parse(&format!("after 1s {line}"), context).is_some() => {
            let has_output = matches!(step, Step::Command(_));
            Ok(TypedInput::Step { text: line.to_owned(), has_output })
        }
        _ => {
            let hint = format!(
                "edit the scenario, or type a fault, a Redis command or a fixed wait of up to {}",
                human_readable(WAIT_MAX)
            );
            Err(vec![PageError::plain(format!("`{line}` only works in a script")).hint(hint)])
        }
    }
}

fn parse(line: &str, context: Context<'_>) -> Option<Step> {
    match step::parse(&Line::detached(line), context).ok()? {
        Entry::Step { step, .. } => Some(step),
        Entry::Input(_) => None,
    }
}

/// Returns true if the first word is the verb of a step, and not also a command such as WAIT.
fn starts_like_step(line: &str) -> bool {
    let word = line.split_whitespace().next().unwrap_or_default();
    if word == "redis-cli" || command::spec_of(&args([word])).is_some() {
        return false;
    }
    let verb = step::canonical_verb(line).filter(|verb| verb != "redis-cli");
    step::verbs().any(|known| known == word || Some(known) == verb.as_deref())
}
