//! Loads scenarios and listings from files, standard input and the built-in collection.

use std::path::Path;

use crate::cli::args::ScenarioArgs;
use crate::cli::error::{CliError, CliResult};
use crate::cli::examples;
use crate::cli::input::{ScenarioFiles, is_stdin, note, read};
use crate::cli::progress::Progress;
use crate::cli::servers::ServerArgs;
use crate::cli::warnings::print_warnings;
use sim_analysis::sweep::Seeds;
use sim_runner::report::shell;
use sim_runner::warnings::ScenarioWarnings;
use sim_scenario::capture::is_scenario;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::{ListingErrorKind, ListingUse, Listings};
use sim_scenario::plan::recording::revision_note;
use sim_scenario::plan::{Plan, ServerChoice};
use sim_scenario::step_lines::STEP_BYTES_MAX;
use sim_scenario::steps_only::{self, KEEP_COMMANDS_HINT};
use sim_scenario::{ReplacedScenario, draft};

/// Loads a scenario with the overrides given on the command line, and without its passwords.
pub(super) fn load_to_run(args: &ScenarioArgs) -> CliResult<Plan> {
    Ok(load_with_hidden_args(args)?.0)
}

/// Like [`load_to_run`]. Also returns the arguments with their stand-ins, for use in other commands.
pub(super) fn load_with_hidden_args(args: &ScenarioArgs) -> CliResult<(Plan, ScenarioArgs)> {
    let hidden = read_hidden(&args.file, &args.set)?;
    let args = ScenarioArgs { set: hidden.overrides, ..args.clone() };
    Ok((load_text(&args.file, &hidden.text, &args.overrides())?, args))
}

/// Loads a scenario from a file or standard input, and keeps the passwords written in it. Use this
/// only for transcripts. Other output needs [`load_to_run`].
pub(super) fn load(path: &Path, overrides: &[String]) -> CliResult<Plan> {
    load_text(path, &text(path)?, overrides)
}

/// Reads the text of a scenario, and replaces its passwords.
pub(super) fn read_hidden(path: &Path, overrides: &[String]) -> CliResult<ReplacedScenario> {
    hide_passwords(path, &text(path)?, overrides)
}

/// Replaces the passwords in the text of the scenario at `path`, and in its overrides.
pub(super) fn hide_passwords(
    path: &Path,
    text: &[u8],
    overrides: &[String],
) -> CliResult<ReplacedScenario> {
    let hidden =
        sim_scenario::hide_passwords(&name(path), text, overrides, &ScenarioFiles::of(path));
    hidden.map_err(CliError::InvalidScenario)
}

/// Replaces the passwords in overrides that belong to no scenario file.
pub(super) fn hide_in_overrides(overrides: &[String]) -> CliResult<Vec<String>> {
    Ok(hide_passwords(Path::new(""), b"", overrides)?.overrides)
}

/// Loads the text of the scenario at `path`, and prints its notes and warnings.
pub(super) fn load_text(path: &Path, text: &[u8], overrides: &[String]) -> CliResult<Plan> {
    let progress = Progress::start(|_| "reading the scenario".to_owned());
    let plan = load_quietly(path, text, overrides)?;
    drop(progress);

    print_diagnostics(&plan);
    Ok(plan)
}

/// Like [`load_text`], but prints no notes or warnings.
pub(super) fn load_quietly(path: &Path, text: &[u8], overrides: &[String]) -> CliResult<Plan> {
    let loaded = sim_scenario::load_from(&name(path), text, overrides, &ScenarioFiles::of(path));
    loaded.map_err(|rejected| explain_rejection(path, text, rejected))
}

/// Returns the error for a rejected file, which may not be a scenario at all.
fn explain_rejection(path: &Path, text: &[u8], mut rejected: Box<Rejected>) -> CliError {
    // Searching a huge line for a listing would delay its refusal.
    let has_huge_line = text.split(|&byte| byte == b'\n').any(|line| line.len() > STEP_BYTES_MAX);
    let is_log = is_server_log(text);
    let (kind, use_of_kind) = if is_log {
        ("server log", "to explain a failover from logs, pass them to `sim diagnose`".to_owned())
    } else if !has_huge_line && is_listing(text) {
        ("cluster listing", listing_hint(path))
    } else {
        return CliError::InvalidScenario(rejected);
    };

    // A document can quote logs and listings, and its author may want either them or its commands.
    let both_uses = format!("{KEEP_COMMANDS_HINT}; or, for its {kind}: {use_of_kind}");
    if steps_only::is_document(&rejected) {
        rejected.diagnostics[0].hint = Some(both_uses);
        return CliError::InvalidScenario(rejected);
    }
    if is_log && runs_redis(text) {
        let message = format!("{} mixes commands with their output", name(path));
        return CliError::Usage { message, hint: both_uses };
    }

    let message = format!("{} is a {kind}, not a scenario", name(path));
    CliError::Usage { message, hint: use_of_kind }
}

/// Returns true if a line runs a program of Redis or Valkey, without a prompt or behind root's.
fn runs_redis(text: &[u8]) -> bool {
    const PROGRAMS: [&str; 4] = ["redis-cli ", "redis-server ", "valkey-cli ", "valkey-server "];

    draft::decode(text).lines().any(|line| {
        let command = line.trim_start_matches(['#', ' ', '\t']);
        // The stack trace of a crash report also has lines that start with the program.
        PROGRAMS.iter().any(|program| command.starts_with(program)) && !line.contains("[0x")
    })
}

/// Returns true if `text` is the output of a command such as CLUSTER NODES, even if it is damaged.
pub(super) fn is_listing(text: &[u8]) -> bool {
    let text = draft::decode(text);
    if is_scenario(&text) {
        return false;
    }
    let (listings, _) = Listings::read(&[(0, &text)]).fragments();
    listings.iter().any(|listing| !listing.entries.is_empty()) && !is_valid_scenario(&text)
}

/// Returns true if `text` is the result of a failed attempt to save a listing, such as an error reply.
pub(super) fn is_failed_listing(text: &[u8]) -> bool {
    use ListingErrorKind::{Empty, NoNode, NoNodes};

    let text = draft::decode(text);
    if is_scenario(&text) {
        return false;
    }
    let errors =
        Listings::read(&[(0, &text)]).cluster(ListingUse::Analysis).err().unwrap_or_default();
    errors.iter().any(|error| !matches!(error.problem, Empty | NoNodes | NoNode))
        && !is_valid_scenario(&text)
}

/// Returns true for valid steps, which may quote the lines of a listing or an error reply.
fn is_valid_scenario(text: &str) -> bool {
    sim_scenario::load("", text.as_bytes(), &[]).is_ok()
}

/// Names the commands that accept a listing.
fn listing_hint(path: &Path) -> String {
    let file = shell::quote(&path.to_string_lossy());
    format!(
        "`sim new my.toml --from {file}` creates a scenario from it, and `sim whatif {file} FAULT` \
         predicts one fault"
    )
}

fn is_server_log(text: &[u8]) -> bool {
    // A scenario may quote log lines, but a log has no script.
    sim_advice::incident::is_log(text) && !draft::decode(text).contains("steps")
}

/// Prints the notes and warnings of a scenario that runs on the model, on stderr.
pub(super) fn print_diagnostics(plan: &Plan) {
    print_model_notes(plan);
    print_warnings(plan, &ScenarioWarnings::for_model(plan));
}

/// Prints the notes of a scenario that runs on the model, on stderr.
pub(super) fn print_model_notes(plan: &Plan) {
    print_notes(&plan.notes);
    print_notes(&plan.approximations);
    print_notes(revision_note(plan).as_slice());
    let mut choices = plan.nodes.iter().filter_map(|node| node.server.as_ref());
    if choices.any(|choice| matches!(choice.value, ServerChoice::Label(_))) {
        note(
            "the `server` key only takes effect with `--server`; simulated nodes follow `version`",
        );
    }
}

/// Prints notes on stderr.
pub(super) fn print_notes(notes: &[String]) {
    for text in notes {
        note(text);
    }
}

/// Returns the name of a file for use in messages.
pub(super) fn name(path: &Path) -> String {
    if is_stdin(path) { "<stdin>".to_owned() } else { path.display().to_string() }
}

/// Rejects an override of the seed or the version that `--seeds` or `--server` would replace.
pub(super) fn reject_ignored_override(
    pair: &str,
    seeds: Option<Seeds>,
    servers: &ServerArgs,
) -> CliResult<()> {
    let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
    let key = key.replace(['"', '\'', ' '], "");
    if key == "cluster.version" && servers.is_given() {
        let message = format!("`{pair}` has no effect, because `--server` selects the version");
        return Err(CliError::usage(message, "run the command once for each program"));
    }
    if key == "seed" && seeds.is_some() {
        let message = format!("`--set {pair}` has no effect, because `--seeds` selects the seeds");
        let hint = format!("to run a single seed, use `--seeds {}`", value.trim());
        return Err(CliError::Usage { message, hint });
    }
    Ok(())
}

/// Reads the text of a scenario from a file, standard input or the built-in collection.
pub(super) fn text(path: &Path) -> CliResult<Vec<u8>> {
    match examples::at(path) {
        Some(example) => example.map(<[u8]>::to_vec),
        None => read(path).map_err(|error| {
            let hint = pipe_hint(path).or_else(|| examples::suggest_built_in(path));
            let hint = hint.unwrap_or_else(|| {
                "expected a scenario file in TOML format (see `sim help scenario`)".to_owned()
            });
            CliError::Read { name: name(path), error, hint }
        }),
    }
}

/// Returns a hint for steps that were given in place of a file name. A single word, such as
/// `restart`, is more likely a mistyped name.
pub(super) fn pipe_hint(path: &Path) -> Option<String> {
    let text = path.to_str()?;
    let is_file_name = path.extension().is_some_and(|end| end == "toml" || end == "txt");
    let has_words = text.trim().contains(char::is_whitespace);
    if path.exists() || is_file_name || !has_words || !steps_only::starts_with_verb(text) {
        return None;
    }

    // The `echo` of some shells interprets backslashes.
    let printer = if text.contains('\\') { "printf '%s\\n'" } else { "echo" };
    let steps = shell::quote(text);
    Some(format!("steps are read from a file or standard input: `{printer} {steps} | sim run -`"))
}
