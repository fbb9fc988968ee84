//! Reads the outcome of each command from the output of redis-cli, which is all that a real one
//! provides.

use crate::failed_step::StepFailureCause;
use crate::interpreter::containers::EXEC_REFUSED;
use crate::interpreter::outcomes::hints::UNKNOWN_OPTION;
use crate::interpreter::output_check::CheckedOutput;
use crate::interpreter::printed_errors::{code, message};
use sim_scenario::ByteSpan;
use sim_scenario::query::{ClientQuery, QueryTarget};
use sim_scenario::step::{CliRunMode, Operation, RedisCli, StepKind};

/// The start of redis-cli's message about a connection that it has lost.
const CONNECTION_LOST: &str = "Error: ";
const NOT_CONNECTED: &str = "Could not connect";

/// The errors that keep a read from showing the state of the cluster. Any other error, such as MOVED
/// or CLUSTERDOWN, is the answer that a read asks for.
const READ_ERRORS: [&str; 6] = ["ERR", "NOAUTH", "NOPERM", "WRONGPASS", "WRONGTYPE", "CROSSSLOT"];

/// The outcome of a redis-cli step, or of one line of its session.
pub(in crate::interpreter) struct CliCommandOutcome {
    pub(crate) span: ByteSpan,
    pub(crate) name: String,
    pub(crate) kind: StepKind,
    /// The first key of a write.
    pub(crate) key: Option<String>,
    pub(crate) is_read: bool,
    pub(crate) is_in_background: bool,
    /// False if the error may belong to any of several commands or nodes.
    pub(crate) has_own_error: bool,
    pub(crate) error: Option<CliCommandError>,
}

pub(in crate::interpreter) struct CliCommandError {
    pub(crate) cause: StepFailureCause,
    /// The line that shows the failure, as redis-cli has printed it.
    pub(crate) text: String,
    /// The way to avoid the error, if its cause is known.
    pub(crate) fix: Option<String>,
}

impl CliCommandOutcome {
    /// Returns the outcomes of the redis-cli that the step at `span` has started.
    pub(super) fn from_cli(output: CheckedOutput<'_>, span: ByteSpan) -> Vec<CliCommandOutcome> {
        let Some(cli) = output.cli() else { return Vec::new() };
        if cli.is_cluster_manager() {
            return vec![CliCommandOutcome::from_cluster_manager(cli, output, span)];
        }

        // A session that loses its connection tries to connect again.
        let was_connected = cli.is_session() && !output.text.starts_with(NOT_CONNECTED);
        let mut outcomes = Vec::new();
        for (line, error) in output.input_lines() {
            let mut outcome = CliCommandOutcome::new(cli, line.words(), line.span.clone());
            outcome.name.clone_from(&line.text);
            outcomes.push(outcome.with_error(error, was_connected));
        }
        if !outcomes.is_empty() {
            return outcomes;
        }

        let mut outcome = CliCommandOutcome::new(cli, cli.command().to_vec(), span);
        if cli.is_session() {
            outcome.kind = cli.kind();
            outcome.is_read = outcome.kind == StepKind::Query;
        }
        outcome = outcome.with_error(output.first_error(), was_connected);
        if output.first_error().is_none()
            && let Some(line) = output.usage_error()
        {
            outcome.error = Some(CliCommandError::new(StepFailureCause::NotRun, line));
        }
        vec![outcome]
    }

    fn new(cli: &RedisCli, command: Vec<String>, span: ByteSpan) -> CliCommandOutcome {
        let kind = StepKind::of_command(&command);
        let query = ClientQuery::new(QueryTarget::AnyNode, command);
        let is_read = query.command.is_empty() || query.is_read_only();
        CliCommandOutcome {
            span,
            name: short_name(cli),
            kind,
            key: if is_read { None } else { query.key() },
            is_read,
            is_in_background: cli.mode == CliRunMode::Background,
            has_own_error: !query.command.is_empty(),
            error: None,
        }
    }

    fn from_cluster_manager(
        cli: &RedisCli,
        output: CheckedOutput<'_>,
        span: ByteSpan,
    ) -> CliCommandOutcome {
        let is_read = matches!(cli.cluster_command(), Some("check" | "info" | "help"));
        let error = output.manager_error().and_then(|text| {
            let cause = if output.has_failed() {
                StepFailureCause::ClusterManagerFailed
            } else {
                StepFailureCause::RefusedByAll
            };
            // `check` also exits with an error if it finds a problem in the cluster.
            let is_result = is_read
                && !["NOAUTH", UNKNOWN_OPTION, EXEC_REFUSED].iter().any(|it| text.contains(it));
            (!is_result).then(|| CliCommandError::new(cause, text))
        });
        CliCommandOutcome {
            kind: cli.kind(),
            is_read,
            error,
            ..CliCommandOutcome::new(cli, Vec::new(), span)
        }
    }

    /// Adds the error that the command has got, unless that is its normal result.
    fn with_error(mut self, error: Option<&str>, was_connected: bool) -> CliCommandOutcome {
        let Some(text) = error else { return self };
        let cause = cause_of(text);

        let ends_process =
            matches!(self.kind, StepKind::Fault | StepKind::Operation(Operation::Stop));
        let is_disconnect = cause == StepFailureCause::NoReply
            && (was_connected || text.starts_with(CONNECTION_LOST));
        let is_answer = self.is_read
            && !self.kind.changes_cluster()
            && cause != StepFailureCause::NotRun
            && !code(message(text)).is_some_and(|code| READ_ERRORS.contains(&code));
        // The command that has spoilt a transaction has an outcome of its own.
        let is_consequence = self.has_own_error && code(message(text)) == Some("EXECABORT");
        let is_normal = is_answer || is_consequence || (ends_process && is_disconnect);
        if !is_normal {
            self.error = Some(CliCommandError::new(cause, text));
        }
        self
    }
}

impl CliCommandError {
    fn new(cause: StepFailureCause, text: &str) -> CliCommandError {
        CliCommandError { cause, text: text.to_owned(), fix: None }
    }
}

fn cause_of(error: &str) -> StepFailureCause {
    if error.starts_with(EXEC_REFUSED) {
        StepFailureCause::NotRun
    } else if error.starts_with(CONNECTION_LOST) || error.starts_with(NOT_CONNECTED) {
        StepFailureCause::NoReply
    } else {
        StepFailureCause::ErrorReply
    }
}

/// Returns a command without the options of redis-cli, or the subcommand of `--cluster`.
pub(crate) fn short_name(cli: &RedisCli) -> String {
    match cli.cluster_command() {
        Some(name) => format!("redis-cli --cluster {name}"),
        None if cli.is_session() => cli.line.clone(),
        None => cli.command().join(" "),
    }
}
