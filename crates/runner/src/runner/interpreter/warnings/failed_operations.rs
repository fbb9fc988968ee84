//! Notes every operation that has failed without a step that checks its output.

use crate::runner::interpreter::containers::EXEC_REFUSED;
use crate::runner::interpreter::error_match::name_of_error;
use crate::runner::interpreter::output_check::CheckedOutput;
use crate::runner::interpreter::{Backend, ScriptState, printed_errors};
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::source::ByteSpan;
use sim_scenario::step::{Operation, RedisCli, Step, StepKind};

/// The start of redis-cli's message about a connection that it has lost.
const CONNECTION_LOST: &str = "Error: ";
const NOT_CONNECTED: &str = "Could not connect";

struct FailedOperation<'a> {
    span: ByteSpan,
    name: String,
    error: &'a str,
}

impl<'a> FailedOperation<'a> {
    /// Returns the failures of the redis-cli that the step at `span` has started.
    fn all_of(output: CheckedOutput<'a>, span: ByteSpan) -> Vec<FailedOperation<'a>> {
        let Some(cli) = output.cli() else { return Vec::new() };

        let mut results = Vec::new();
        for (line, error) in output.typed_lines() {
            let kind = StepKind::of_command(&line.words());
            results.push((line.span.clone(), line.text.clone(), kind, error));
        }
        if results.is_empty() {
            results.push((span, short_name(cli), cli.kind(), output.operation_error()));
        }

        // A session that loses its connection tries to connect again.
        let was_connected = cli.is_session() && !output.text.starts_with(NOT_CONNECTED);
        let is_disconnect = |error: &str| {
            error.starts_with(CONNECTION_LOST)
                || (was_connected && error.starts_with(NOT_CONNECTED))
        };

        let mut failures = Vec::new();
        for (span, name, kind, error) in results {
            let Some(error) = error.filter(|_| kind.changes_cluster()) else { continue };
            let ends_process =
                matches!(kind, StepKind::Fault | StepKind::Operation(Operation::Stop));
            if error.starts_with(EXEC_REFUSED) || !(ends_process && is_disconnect(error)) {
                failures.push(FailedOperation { span, name, error });
            }
        }
        failures
    }

    fn note(&self, hint: &str) -> String {
        let error = printed_errors::message(self.error);
        format!(
            "`{}` failed, and no step checks for that.\nIt printed: {error}\nhint: {hint}",
            self.name
        )
    }
}

impl dyn Backend<'_> + '_ {
    /// Notes the failed operations of the command that has just ended.
    pub(super) fn note_failed_operations(&mut self) {
        let failure_hint = self.script_mut().warnings.notes.failure_hint.take();
        let script = self.script();
        let output = script.checked_output();
        let following =
            script.current_step.and_then(|(index, _)| self.plan().steps.get(index + 1..));

        let mut notes = Vec::new();
        for failure in FailedOperation::all_of(output, script.span.clone()) {
            // The output of a session also has the replies to its other commands.
            let is_session = output.cli().is_some_and(RedisCli::is_session);
            let is_about_failure = |text: &&str| !is_session || failure.error.contains(text);
            if checked_texts(following.unwrap_or_default()).iter().any(is_about_failure) {
                continue;
            }

            let hint =
                self.known_fix(failure.error).or(failure_hint.clone()).unwrap_or_else(|| {
                    format!("if it is meant to fail, add {} after it", check_for(failure.error))
                });
            notes.push((failure.span.start, failure.note(&hint)));
        }
        self.script_mut().warnings.notes.about_failures.extend(notes);
    }
}

impl ScriptState {
    /// Notes the failed operations of a redis-cli that the script does not wait for.
    pub(super) fn note_unawaited_failures(&mut self, output: CheckedOutput<'_>, span: ByteSpan) {
        for failure in FailedOperation::all_of(output, span) {
            let check = check_for(failure.error);
            let hint = format!("if it is meant to fail, run it in the foreground, and add {check}");
            self.warnings.notes.about_failures.insert(failure.span.start, failure.note(&hint));
        }
    }
}

/// Returns the texts that the script searches for in the current output.
fn checked_texts(following: &[PlannedStep]) -> Vec<&str> {
    let mut texts = Vec::new();
    for planned in following {
        if matches!(planned.step, Step::Command(_) | Step::Pods(_)) && planned.after.is_none() {
            break;
        }
        for part in planned.step.condition().map(Condition::elementary_parts).unwrap_or_default() {
            if let Condition::Output(text) = part {
                texts.push(text.as_str());
            }
        }
    }
    texts
}

fn check_for(error: &str) -> String {
    format!("`expect output contains {}`", name_of_error(error))
}

/// Returns a command without the options of redis-cli, or the subcommand of `--cluster`.
pub(crate) fn short_name(cli: &RedisCli) -> String {
    match cli.cluster_command() {
        Some(name) => format!("redis-cli --cluster {name}"),
        None if cli.is_session() => cli.line.clone(),
        None => cli.command().join(" "),
    }
}
