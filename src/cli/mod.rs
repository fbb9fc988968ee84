//! The `sim` command line: argument parsing, file and terminal I/O, and exit codes.
//!
//! The crates that simulate a cluster do no I/O. Only `sim_servers` and the servers of `sim serve` and
//! `sim playground` use processes and sockets, and none of them can affect a simulated run.

mod args;
mod challenge;
mod check;
mod diagnose;
mod diagnose_logs;
mod error;
mod examples;
mod existing;
mod fuzz;
mod graph;
mod input;
mod inputs;
mod jobs;
mod lesson;
mod load;
mod manual;
mod markdown;
mod new;
mod nodes;
mod output;
mod page;
mod pipe;
mod playground;
mod progress;
mod prompt;
mod run;
mod schema;
#[cfg(unix)]
mod serve;
mod servers;
mod signal;
mod sweep;
mod terminal;
mod test;
mod timeline;
mod tradeoff;
mod vary;
#[cfg(unix)]
mod verify;
#[cfg(unix)]
mod verify_random;
mod versions;
mod warnings;
mod watch;
mod weaknesses;
mod whatif;
mod why;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;

use anstream::AutoStream;
use clap::FromArgMatches as _;
use clap::error::{ContextKind, ContextValue, ErrorKind};

pub use crate::cli::fuzz::panics::report_panicked_case;

use crate::cli::args::{CliArgs, CliCommand};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::pipe::ClosablePipe;
use sim_analysis::domains::DomainKind;
use sim_scenario::escape::sanitised;

/// Runs `sim` with the arguments of the current process.
pub fn main() -> ExitCode {
    let Ok(args) = parse(std::env::args_os().collect()) else { return print_usage() };
    let color = args.color.choice();
    // Loading a scenario prints its warnings without access to `err`.
    color.write_global();
    let mut out = ClosablePipe::new(AutoStream::new(io::stdout().lock(), color));
    let mut err = ClosablePipe::new(AutoStream::new(io::stderr(), color));

    let status = match run(&args, &mut out, &mut err) {
        Ok(status) => status,
        Err(error) => return error.report_fatal(&mut err),
    };
    match out.flush() {
        Ok(()) => status.into(),
        Err(error) => CliError::from(error).report_fatal(&mut err),
    }
}

/// Prints a usage error, the help or the version. Clap returns all three as errors.
fn print_usage() -> ExitCode {
    let message = usage_error();
    let printed = message.print().and_then(|()| io::stdout().flush());

    // A usage error exits with 2 even if it could not be printed.
    if message.use_stderr() {
        return ExitStatus::Invalid.into();
    }
    match printed {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => CliError::from(error).report_fatal(&mut AutoStream::auto(io::stderr())),
    }
}

/// Parses the arguments, wrapping help text to the terminal width.
fn parse(args: Vec<OsString>) -> Result<CliArgs, clap::Error> {
    let mut command = args::command().term_width(terminal::width().columns());
    if let Some(kinds) = detached_survive_value(&args) {
        let message = format!("the value of `--survive` needs `=`: write `--survive={kinds}`");
        return Err(command.error(ErrorKind::NoEquals, message));
    }
    let matches = command
        .try_get_matches_from(manual::rewrite_help_topic(whatif::with_kubectl_flags(args)))?;
    if let Some(note) = args::single_seed_note(&matches) {
        input::note(&note);
    }
    CliArgs::from_arg_matches(&matches)
}

/// Returns the word after `sim fuzz --survive` if it is a list of failure domains and not a file.
fn detached_survive_value(args: &[OsString]) -> Option<&str> {
    let fuzz_args = args.iter().skip_while(|arg| *arg != "fuzz");
    let word = fuzz_args.skip_while(|arg| *arg != "--survive").nth(1)?.to_str()?;
    let is_list = word.split(',').all(|kind| kind.parse::<DomainKind>().is_ok());
    Some(word).filter(|word| is_list && !std::path::Path::new(word).exists())
}

/// Returns clap's usage error. Clap echoes the arguments in its message, so we escape their control
/// characters and parse them again.
fn usage_error() -> clap::Error {
    let escaped = std::env::args_os().map(|arg| sanitised(&arg.to_string_lossy()).into());
    match parse(escaped.collect()) {
        Err(error) => with_quoting_tip(error),
        Ok(_) => args::command().error(ErrorKind::InvalidUtf8, "an argument is not valid UTF-8"),
    }
}

/// Adds a tip if the scenario is missing, because PowerShell drops an argument of the form `@NAME`.
fn with_quoting_tip(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::Strings(names)) = error.get(ContextKind::InvalidArg) else {
        return error;
    };
    let lacks_scenario = error.kind() == ErrorKind::MissingRequiredArgument
        && names.iter().any(|name| name.starts_with("<SCENARIO>"));
    if lacks_scenario {
        let tip = r#"in PowerShell, quote a built-in scenario: "@NAME""#;
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn run(args: &CliArgs, out: &mut dyn io::Write, err: &mut dyn io::Write) -> CliResult {
    let color = args.color;
    if args.deny_outside_files {
        input::deny_outside_files();
    }
    match &args.command {
        CliCommand::Run(args) => run::run(args, out, err),
        CliCommand::Test(args) => test::run(args, out, err),
        CliCommand::Timeline(args) => timeline::run(args, out, err),
        CliCommand::Watch(args) => watch::run(args, color, out, err),
        CliCommand::Why(args) => why::run(args, out, err),
        CliCommand::Page(args) => page::run(args, err),
        CliCommand::Graph(args) => graph::run(args, out, err),
        CliCommand::Lesson(args) => lesson::run(args, color, out),
        CliCommand::Challenge(args) => challenge::run(args, out),
        CliCommand::Tradeoff(args) => tradeoff::run(args, out),
        CliCommand::Playground(args) => playground::run(args, out),
        CliCommand::Examples(args) => examples::run(args, out),
        CliCommand::New(args) => new::run(args, out),
        CliCommand::Completions { shell } => manual::completions(*shell, out),
        CliCommand::Man(args) => manual::man(args, out),
        CliCommand::Fuzz(args) => fuzz::run(args, out, err),
        CliCommand::Check(args) => check::run(args, out, err),
        CliCommand::Versions(args) => versions::run(args, out),
        CliCommand::Schema => schema::run(out),
        CliCommand::Sweep(args) => sweep::run(args, out, err),
        #[cfg(unix)]
        CliCommand::Verify(args) => verify::run(args, out),
        #[cfg(unix)]
        CliCommand::Serve(args) => serve::run(args, out, err),
        CliCommand::Whatif(args) => whatif::run(args, out, err),
        CliCommand::Diagnose(args) => diagnose_logs::run(args, out),
    }
}
