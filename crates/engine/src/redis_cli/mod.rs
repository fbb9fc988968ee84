//! A model of `redis-cli`, covering the plain client and every `--cluster` subcommand. The baseline
//! is version 6.2.3; differences in later versions and in valkey-cli are gated on the release.
//!
//! The client is written as sequential `async fn`s against the [`Host`] trait, which is its only
//! interface to the simulation. It reproduces the commands, output, prompts and delays of the real
//! program, including its bugs. Citations for the client have a `cli` prefix (`cli §9.2`) and are
//! numbered separately from those for the server.
//!
//! Shell filters such as `grep` are implemented in `sim_scenario`.
//!
//! This module may use floating point: `redis-cli` computes its plans and percentages with 32-bit
//! floats, and IEEE 754 arithmetic is deterministic.

mod cluster;
mod debug_access;
mod executor;
pub mod format;
mod host;
pub mod layout;
mod numbers;
mod options;
pub(crate) mod processes;
mod release;
mod session;
mod uri;

pub use crate::redis_cli::debug_access::DebugAccess;
pub use crate::redis_cli::executor::run_ready;
pub use crate::redis_cli::host::{
    Address, Connection, ConnectionLoss, ConnectionLost, Echo, Host, OutputStream,
};
pub use crate::redis_cli::processes::{
    BlockedOn, CliProcesses, CliStatus, CliTransport, Invocation, OutputChunk, SentRequest,
    TextSource, resolve,
};
pub use crate::redis_cli::session::is_simulated;
pub use crate::redis_cli::uri::percent_decode;

use options::{CliOptions, OptionError};
use release::CliRelease;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExitCode(pub u8);

/// The terminal and environment variables of a `redis-cli` process (cli §2.4, cli §2.8).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShellEnvironment {
    /// Whether stdin is a terminal. If so, prompts are shown and the client starts a REPL when no
    /// command is given.
    pub stdin_is_terminal: bool,
    /// Whether stdout is a terminal, which selects human-readable reply formatting.
    pub stdout_is_terminal: bool,
    /// Whether `TERM` contains `xterm`, which enables coloured `--cluster` output.
    pub colours: bool,
    /// The value of `REDISCLI_AUTH`.
    pub password: Option<String>,
    /// Whether `REDISCLI_CLUSTER_YES` is set to 1.
    pub cluster_yes: bool,
}

/// An error that prevents the simulation of a `redis-cli` process from completing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CliRunError {
    #[error("`{0}` is not simulated")]
    Unsupported(String),
    /// Stdin is at EOF, so `redis-cli` would repeat the prompt forever (cli §2.9).
    #[error("no input for the prompt `{0}`: redis-cli would repeat it forever")]
    PromptAtEof(String),
}

/// The reason an operation ended early.
#[derive(Debug)]
enum EarlyExit {
    /// The operation failed and has already printed its error. Most callers exit with status 1, but
    /// some continue.
    Failed,
    Exit(ExitCode),
    Unsupported(String),
    PromptAtEof(String),
}

impl EarlyExit {
    fn exit(code: u8) -> EarlyExit {
        EarlyExit::Exit(ExitCode(code))
    }
}

/// Returns the servers that `redis-cli` first connects to when run with these arguments. The list
/// is empty if it exits before connecting.
#[must_use]
pub fn initial_addresses(words: &[String]) -> Vec<Address> {
    match CliOptions::parse(words, &ShellEnvironment::default(), CliRelease::ANY) {
        Ok(CliOptions { cluster: Some(command), .. }) => cluster::initial_addresses(&command),
        Ok(CliOptions { socket: None, address, .. }) => vec![address],
        Ok(_) | Err(_) => Vec::new(),
    }
}

/// Returns the first option that selects an unsupported mode, such as `--scan`. Returns `None` if
/// there is none or parsing stops before it.
#[must_use]
pub fn unsimulated_mode(words: &[String]) -> Option<String> {
    match CliOptions::parse(words, &ShellEnvironment::default(), CliRelease::ANY) {
        Err(OptionError::Unsupported(option)) => Some(option),
        Ok(_) | Err(_) => None,
    }
}

/// Runs `redis-cli` with the given arguments and returns its exit code.
///
/// # Errors
/// Returns an error if the invocation needs behaviour that is not simulated.
pub async fn run<H: Host>(
    host: &mut H,
    shell: &ShellEnvironment,
    words: &[String],
) -> Result<ExitCode, CliRunError> {
    match try_run(host, shell, words).await {
        Ok(()) => Ok(ExitCode(0)),
        Err(EarlyExit::Failed) => Ok(ExitCode(1)),
        Err(EarlyExit::Exit(code)) => Ok(code),
        Err(EarlyExit::Unsupported(what)) => Err(CliRunError::Unsupported(what)),
        Err(EarlyExit::PromptAtEof(question)) => Err(CliRunError::PromptAtEof(question)),
    }
}

async fn try_run<H: Host>(
    host: &mut H,
    shell: &ShellEnvironment,
    words: &[String],
) -> Result<(), EarlyExit> {
    let release = CliRelease(host.release());
    let mut options = match CliOptions::parse(words, shell, release) {
        Ok(options) => options,
        Err(OptionError::Error(text)) => {
            host.print(OutputStream::Stderr, text.as_bytes());
            return Err(EarlyExit::exit(1));
        }
        Err(OptionError::Help(text)) => {
            host.print(OutputStream::Stdout, text.as_bytes());
            return Ok(());
        }
        Err(OptionError::Version) => {
            host.print(OutputStream::Stdout, (release.title() + "\n").as_bytes());
            return Ok(());
        }
        Err(OptionError::Unsupported(word)) => return Err(EarlyExit::Unsupported(word)),
    };

    // A password from the environment causes no warning, so it is applied afterwards.
    if options.should_warn_about_password() {
        let warning = b"Warning: Using a password with '-a' or '-u' option on the command line \
            interface may not be safe.\n";
        host.print(OutputStream::Stderr, warning);
    }
    if options.credentials.password.is_none() {
        options.credentials.password.clone_from(&shell.password);
    }
    prompt_passwords(host, shell, &mut options).await;

    if let Some(timeout) = options.connect_timeout {
        host.set_connect_timeout(timeout);
    }
    match &options.cluster {
        Some(command) => cluster::run(host, shell, &options, command).await,
        None => session::run(host, shell, &options).await,
    }
}

/// Handles `--askpass` and `--cluster-from-askpass`. The prompts are only shown on a terminal.
async fn prompt_passwords<H: Host>(
    host: &mut H,
    shell: &ShellEnvironment,
    options: &mut CliOptions,
) {
    if options.ask_password {
        let password = prompt_password(host, shell, "Please input password: ").await;
        options.credentials.password = Some(password);
    }
    if let Some(command) = &mut options.cluster
        && command.options.from_ask_password
    {
        let question = "Please input import source node password: ";
        let password = prompt_password(host, shell, question).await;
        command.options.from_credentials.password = Some(password);
    }
}

async fn prompt_password<H: Host>(
    host: &mut H,
    shell: &ShellEnvironment,
    question: &str,
) -> String {
    if shell.stdin_is_terminal {
        host.print(OutputStream::Stdout, question.as_bytes());
    }
    let line = host.read(4096, Echo::Masked).await;
    String::from_utf8_lossy(&line).trim_end_matches('\n').to_owned()
}
