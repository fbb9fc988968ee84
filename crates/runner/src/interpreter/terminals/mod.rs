//! Runs redis-cli at a simulated terminal, in the foreground or the background, and optionally
//! aborts it after a number of requests.
//!
//! Background output appears between steps, in whole lines only, and never inside the output of
//! another command.

mod failures;
mod interactive;
mod output;
mod prompts;
mod redirects;

use std::ops::ControlFlow;

use crate::halt::{Halt, RunResult};
use crate::interpreter::{Backend, StateAtFailure, runs_without_loop};
use crate::record::{Ending, Job, Record, RecordEvent, Sink, StepDuration};
use failures::unanswered_prompt_error;
pub use failures::unread_input_hint;
pub(crate) use failures::{PASSWORD_HINT, needless_password_hint};
use interactive::InteractiveCli;
use output::OutputPiece;
use sim_engine::redis_cli::{
    CliProcesses, CliRunError, CliStatus, CliTransport, ExitCode, Invocation, SentRequest,
    ShellEnvironment,
};
use sim_engine::{CliId, Site};
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::auto_wait;
use sim_scenario::step::{CliRunMode, InputLine, RedisCli};

/// A backend on virtual time, which runs the model of redis-cli.
///
/// The terminals are implemented as inherent methods of `dyn TerminalHost`. The backend advances
/// the [`CliProcesses`], and calls `show_background` and `show_detached` as time passes.
pub trait TerminalHost<'p>: Backend<'p> {
    fn terminals(&self) -> &Terminals;
    fn terminals_mut(&mut self) -> &mut Terminals;
    fn cli_processes(&self) -> &CliProcesses;
    /// Returns the redis-cli processes together with their transport.
    fn cli_processes_mut(&mut self) -> (&mut CliProcesses, &mut dyn CliTransport);

    /// Advances time until a process exits, waits for input or enters a redirection loop.
    fn run_cli(&mut self, tool: CliId) -> RunResult {
        let deadline = self.script().time_limit;
        while runs_without_loop(self.cli_processes(), tool) {
            if !self.tick(deadline)? {
                return Err(Halt::TimeLimit);
            }
        }
        Ok(())
    }
    /// Returns the result of [`SinkHooks::pipe_input`](crate::record::SinkHooks::pipe_input).
    fn pipe_input(&mut self, _output: &[u8]) -> Option<Vec<u8>> {
        None
    }
    /// Returns a hint to show if the redis-cli that is about to start fails.
    fn failure_hint_for(&self, _cli: &RedisCli) -> Option<String> {
        None
    }
    /// Called when redis-cli has exited in the foreground. `hint` is the result of `failure_hint_for`.
    fn on_cli_exit(
        &mut self,
        _cli: &RedisCli,
        _has_failed: bool,
        _hint: Option<String>,
    ) -> RunResult {
        Ok(())
    }
}

/// The redis-cli processes that the script does not wait for, and the state of the shared output.
#[derive(Clone, Default)]
pub struct Terminals {
    /// The foreground redis-cli of a step that has failed. It may still be running.
    pub(crate) abandoned: Option<CliId>,
    /// The redis-cli that the current step is running.
    foreground: Option<AwaitedCli>,
    pub(crate) background: Option<Terminal>,
    /// The redis-cli processes that were started by timers and are still running.
    pub(crate) detached: Vec<Terminal>,
    detached_count: u32,
    /// The detached redis-cli that reads the delayed input.
    pub(crate) interactive: Option<InteractiveCli>,
    /// True if the last program output did not end with a newline.
    has_partial_line: bool,
    /// Timer records that are deferred until the current line of output ends.
    deferred: Vec<Record>,
}

/// A redis-cli process whose exit a step waits for.
#[derive(Clone, Copy)]
pub(crate) struct AwaitedCli {
    pub(crate) id: CliId,
    /// The most commands that it can need. It sends more only in a loop that may never end.
    pub(crate) requests_max: u32,
}

impl AwaitedCli {
    /// An upper bound on the commands for one of the user's, with AUTH, ASKING and redirections.
    const REQUESTS_PER_COMMAND: u32 = 16;

    fn of(Terminal { cli_id, cli, .. }: &Terminal) -> AwaitedCli {
        if cli.is_cluster_manager() {
            return AwaitedCli { id: *cli_id, requests_max: u32::MAX };
        }
        // A negative count repeats the command forever.
        let repetitions: u32 = cli.option_value("-r").map_or(1, |text| text.parse().unwrap_or(0));
        let commands = repetitions.saturating_mul(cli.stdin.len().max(1) as u32);
        AwaitedCli {
            id: *cli_id,
            requests_max: commands.saturating_mul(Self::REQUESTS_PER_COMMAND),
        }
    }
}

impl Terminals {
    pub(crate) fn awaited(&self, in_background: bool) -> Option<AwaitedCli> {
        if in_background { self.background.as_ref().map(AwaitedCli::of) } else { self.foreground }
    }

    fn awaited_id(&self, in_background: bool) -> Option<CliId> {
        if in_background {
            self.background.as_ref().map(|terminal| terminal.cli_id)
        } else {
            self.foreground.map(|awaited| awaited.id)
        }
    }

    /// Passes a record to the sink, followed by any deferred records if it completes a line.
    pub fn record(&mut self, sink: &mut dyn Sink, record: &Record) -> RunResult {
        if let RecordEvent::Output(_, _, text) = &record.what {
            self.has_partial_line = !text.ends_with('\n');
        } else if !matches!(record.what, RecordEvent::Met(_)) {
            self.has_partial_line = false;
        }
        forward_record(sink, record)?;
        self.flush_deferred(sink)
    }

    /// Like [`Terminals::record`], but defers the record until the current line of program output
    /// is complete.
    pub fn record_between_lines(&mut self, sink: &mut dyn Sink, record: Record) -> RunResult {
        self.deferred.push(record);
        self.flush_deferred(sink)
    }

    fn flush_deferred(&mut self, sink: &mut dyn Sink) -> RunResult {
        if self.has_partial_line {
            return Ok(());
        }
        self.deferred.drain(..).try_for_each(|record| forward_record(sink, &record))
    }
}

fn forward_record(sink: &mut dyn Sink, record: &Record) -> RunResult {
    match sink.record(record) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => Err(Halt::Cancelled),
    }
}

/// A position in the output of a process, which is a list of chunks.
#[derive(Clone, Copy, Default)]
struct OutputPosition {
    chunk: usize,
    byte: usize,
}

/// The terminal of one redis-cli process.
#[derive(Clone)]
pub(crate) struct Terminal {
    pub(crate) cli_id: CliId,
    /// The byte range of the step that started the process.
    span: ByteSpan,
    job: Job,
    /// True if the step uses `abort after`.
    expects_abort: bool,
    cli: RedisCli,
    /// The end of the output that has been read.
    read_position: OutputPosition,
    /// Output that has been read but not shown, because its line is incomplete.
    buffered: Vec<OutputPiece>,
    /// All output shown so far.
    output: String,
    /// The input of the pipeline, once the process has exited.
    piped: String,
}

impl dyn TerminalHost<'_> + '_ {
    /// Runs redis-cli until it exits. A background job only runs until it has read all of its
    /// input.
    pub fn redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.advance(self.now() + self.plan().header.cli_startup)?;
        // The hint describes the cluster as it is before the command runs.
        let failure_hint = self.failure_hint_for(cli);
        let mut terminal = self.open_terminal(cli);
        let unread_line = self.interact(cli, &mut terminal)?;

        let tool = terminal.cli_id;
        if cli.mode == CliRunMode::Background && unread_line.is_none() {
            if cli.is_session() {
                // Close the input so that the session exits after its last command.
                self.end_input(tool);
            }
            terminal.job = Job::Background;
            self.terminals_mut().background = Some(terminal);
            return Ok(());
        }

        // Read the status first, because `conclude` releases the process.
        let has_failed = !matches!(
            self.cli_processes().status(tool),
            CliStatus::Exited(ExitCode(0)) | CliStatus::Interrupted
        );
        self.finish_cli(terminal)?;
        // Waiting does not make a node empty.
        let failure_hint = failure_hint.filter(|_| !self.script().output.contains("is not empty"));
        self.script_mut().set_failure_hint(failure_hint.clone());
        match unread_line {
            Some(line) => Err(self.unread_input_error(line, has_failed, failure_hint)),
            None => self.on_cli_exit(cli, has_failed, failure_hint),
        }
    }

    /// Returns whether the background redis-cli is still running, or `None` if there is none.
    pub fn is_background_cli_running(&self) -> Option<bool> {
        Some(
            self.cli_processes().status(self.terminals().background.as_ref()?.cli_id)
                == CliStatus::Running,
        )
    }

    /// Describes what the background redis-cli is waiting for.
    pub fn describe_background_cli(&self) -> StateAtFailure {
        match &self.terminals().background {
            Some(terminal) => self.describe_cli_wait(terminal),
            None => "no redis-cli is running in the background".into(),
        }
    }

    /// Kills the redis-cli of a failed step, so that it cannot act during later steps.
    pub(crate) fn kill_abandoned_cli(&mut self) {
        if let Some(tool) = self.terminals_mut().abandoned.take() {
            self.release(tool);
        }
    }

    fn type_line(&mut self, tool: CliId, line: &str) {
        let (processes, net) = self.cli_processes_mut();
        processes.type_line(net, tool, line);
    }

    fn end_input(&mut self, tool: CliId) {
        let (processes, net) = self.cli_processes_mut();
        processes.end_input(net, tool);
    }

    /// Starts redis-cli in a new terminal.
    fn open_terminal(&mut self, cli: &RedisCli) -> Terminal {
        let kill_after_requests = match cli.mode {
            CliRunMode::Aborted(requests) => Some(requests),
            _ => None,
        };
        let site = cli.same_side_node().map_or(Site::Clients, Site::Beside);

        let stdout_is_terminal = cli.prints_to_terminal();
        let shell = ShellEnvironment {
            stdin_is_terminal: true,
            stdout_is_terminal,
            ..ShellEnvironment::default()
        };
        let invocation = Invocation {
            args: cli.words.clone(),
            shell,
            kill_after_requests,
            ..Invocation::default()
        };
        let (processes, net) = self.cli_processes_mut();
        let cli_id = processes.start_at(net, site, invocation);

        Terminal {
            cli_id,
            span: self.script().span.clone(),
            job: Job::Foreground,
            expects_abort: kill_after_requests.is_some(),
            cli: cli.clone(),
            read_position: OutputPosition::default(),
            buffered: Vec::new(),
            output: String::new(),
            piped: String::new(),
        }
    }

    /// Sends a line of input whenever redis-cli prompts for one, until redis-cli exits or needs no
    /// more input. Returns the first input line that was not consumed, if any.
    fn interact<'c>(
        &mut self,
        cli: &'c RedisCli,
        terminal: &mut Terminal,
    ) -> RunResult<Option<&'c InputLine>> {
        self.terminals_mut().foreground = Some(AwaitedCli::of(terminal));
        let outcome = self.feed_input(cli, terminal);
        self.terminals_mut().foreground = None;

        if let Err(Halt::Failed(..) | Halt::TimeLimit) = outcome {
            self.terminals_mut().abandoned = Some(terminal.cli_id);
            // Show the output so far even though the step has failed.
            self.show_output(terminal)?;
            self.end_pipe(terminal, ExitCode(0))?;
        }
        if self.script().deadline.has_expired() {
            self.kill_abandoned_cli();
        }
        outcome
    }

    /// Alternates between running redis-cli and typing its next line of input. Returns the first
    /// line that is left when it exits.
    fn feed_input<'c>(
        &mut self,
        cli: &'c RedisCli,
        terminal: &mut Terminal,
    ) -> RunResult<Option<&'c InputLine>> {
        let tool = terminal.cli_id;
        let mut input = cli.stdin.iter().peekable();
        let mut last_typed = None;

        loop {
            let is_at_prompt =
                matches!(self.cli_processes().status(tool), CliStatus::WaitingForInput { .. });
            if is_at_prompt && input.peek().is_some_and(|line| line.follows_auto_wait) {
                self.settle_before_prompt(terminal)?;
            }

            self.show_output(terminal)?;
            match self.cli_processes().status(tool) {
                CliStatus::Running => {
                    // The script moves on once a background job has read all of its input.
                    if cli.mode == CliRunMode::Background && input.peek().is_none() {
                        return Ok(None);
                    }
                    let pending_command = if cli.is_session() { last_typed } else { None };
                    self.run_cli(tool)
                        .and_then(|()| self.follow_foreground_loop(terminal, pending_command))
                        .map_err(|halt| self.explain_time_limit(halt, terminal, pending_command))?;
                }
                CliStatus::WaitingForInput { question } => {
                    if let Some(line) = input.next() {
                        self.note_prompt_mismatch(&question, line);
                        self.advance(self.now() + self.plan().header.typing_delay)?;
                        self.type_line(tool, &line.text);
                        last_typed = Some(line);
                    } else if cli.is_session() || cli.reads_argument() {
                        self.end_input(tool);
                    } else {
                        return Err(unanswered_prompt_error(terminal, &question));
                    }
                }
                CliStatus::Exited(_) | CliStatus::Interrupted | CliStatus::Unsupported(_) => {
                    // A script that is not strict shows a written answer as a skipped step.
                    let plan = self.plan();
                    let shows_unread = !plan.strict && !plan.roster.is_runbook;
                    let is_missed = |line: &&InputLine| {
                        !line.is_optional || (shows_unread && !line.span.is_empty())
                    };
                    let unread = input.clone().find(is_missed);
                    if unread.is_none() {
                        input.for_each(|line| self.note_unread_input(line));
                    }
                    return Ok(unread);
                }
            }
        }
    }

    /// Executes a wait between two commands of a session.
    fn settle_before_prompt(&mut self, terminal: &mut Terminal) -> RunResult {
        self.show_whole_lines(terminal)?;
        let begin = self.now();
        let backend = self as &mut dyn Backend<'_>;
        let remark = if backend.plan().auto_wait {
            backend.auto_wait(None)?
        } else {
            backend.wait_until_settled(None)?
        };
        let duration = StepDuration { time: self.now().elapsed_since(begin), already: remark };
        self.emit(RecordEvent::Step(auto_wait::WAIT.to_owned(), duration))
    }

    /// Shows the output of the background redis-cli, unless another command owns the terminal.
    pub fn show_background(&mut self) -> RunResult {
        if self.script().is_terminal_busy {
            return Ok(());
        }
        let Some(mut terminal) = self.terminals_mut().background.take() else { return Ok(()) };
        let outcome = self.show_output(&mut terminal);
        self.terminals_mut().background = Some(terminal);
        outcome
    }

    /// Flushes all remaining background output at the end of the run.
    pub fn flush_background_output(&mut self) {
        // Cancellation by the sink is not an error here, since the run is over anyway.
        if let Some(terminal) = self.terminals_mut().background.take() {
            let _ = self.flush_output(terminal);
        }
        self.terminals_mut().interactive = None;
        for terminal in std::mem::take(&mut self.terminals_mut().detached) {
            let Ok(()) = self.flush_output(terminal) else { break };
        }
    }

    fn flush_output(&mut self, mut terminal: Terminal) -> RunResult {
        self.take_printed(&mut terminal);
        self.print_buffered(&mut terminal, Vec::new())?;
        self.end_pipe(&mut terminal, ExitCode(0))?;

        if let CliStatus::Exited(ExitCode(code)) = self.cli_processes().status(terminal.cli_id) {
            let Terminal { span, cli, output, piped, .. } = terminal;
            let now = self.now();
            self.script_mut().record_unawaited_cli(now, span, cli, output, &piped, code);
        }
        Ok(())
    }

    /// Finishes the background redis-cli. Its output becomes the script's most recent output.
    pub fn finish_background_cli(&mut self) -> RunResult {
        self.show_background()?;
        self.terminals_mut().background.take().map_or(Ok(()), |terminal| self.finish_cli(terminal))
    }

    /// Starts redis-cli from a timer, and sends the input of its step at once.
    pub fn start_detached(&mut self, cli: &RedisCli) -> RunResult {
        let job = Job::Beside(self.terminals().detached_count);
        let terminal = Terminal { job, ..self.open_terminal(cli) };
        self.terminals_mut().detached_count += 1;
        for line in &cli.stdin {
            self.type_line(terminal.cli_id, &line.text);
        }
        if cli.mode == CliRunMode::Interactive {
            self.hand_over_input(&terminal)?;
        } else {
            self.end_input(terminal.cli_id);
        }
        self.terminals_mut().detached.push(terminal);
        Ok(())
    }

    /// Shows the output of the interactive redis-cli, and of timer-started processes that have exited.
    pub fn show_detached(&mut self) -> RunResult {
        self.poll_interactive()?;
        // This runs after every event, so return early without allocating.
        if self.script().is_terminal_busy {
            return Ok(());
        }
        if self.terminals().detached.iter().all(|terminal| self.is_alive(terminal)) {
            return Ok(());
        }

        let detached = std::mem::take(&mut self.terminals_mut().detached);
        let (alive, exited): (Vec<_>, Vec<_>) =
            detached.into_iter().partition(|terminal| self.is_alive(terminal));
        self.terminals_mut().detached = alive;
        for terminal in exited {
            self.end_detached(terminal)?;
        }
        Ok(())
    }

    fn is_alive(&self, terminal: &Terminal) -> bool {
        self.cli_processes().status(terminal.cli_id).is_alive()
    }

    fn end_detached(&mut self, mut terminal: Terminal) -> RunResult {
        // Another redis-cli has taken the input before this one could ask its question.
        let status = self.cli_processes().status(terminal.cli_id);
        if terminal.cli.mode == CliRunMode::Interactive
            && matches!(status, CliStatus::Unsupported(CliRunError::PromptAtEof(_)))
        {
            return self.interrupt(terminal);
        }

        self.show_output(&mut terminal)?;
        self.finish_cli(terminal)
    }

    /// Reports how a redis-cli process ended, and releases it.
    fn finish_cli(&mut self, mut terminal: Terminal) -> RunResult {
        let mut exit_code = 0;
        match self.cli_processes().status(terminal.cli_id) {
            CliStatus::Exited(code) => {
                exit_code = code.0;
                let ExitCode(code) = self.end_pipe(&mut terminal, code)?;
                self.emit(RecordEvent::Exited(terminal.job, code))?;
                if terminal.expects_abort && self.plan().strict {
                    return Err(self.missed_abort_error(&terminal));
                }
            }
            CliStatus::Interrupted => {
                let requests = self.cli_processes().requests(terminal.cli_id);
                let last =
                    self.cli_processes().last_sent(terminal.cli_id).map(SentRequest::to_string);
                self.emit(RecordEvent::Aborted { requests, last: last.unwrap_or_default() })?;
            }
            CliStatus::WaitingForInput { question }
            | CliStatus::Unsupported(CliRunError::PromptAtEof(question)) => {
                return Err(unanswered_prompt_error(&terminal, &question));
            }
            CliStatus::Unsupported(stuck) => {
                let message = "redis-cli cannot continue";
                let diagnostic = Diagnostic::new(message, terminal.span, stuck.to_string());
                let hint = "remove this step, or run the scenario on real servers with `--server`";
                return Err(Halt::Failed(Ending::Impossible, diagnostic.hint(hint)));
            }
            CliStatus::Running => unreachable!("redis-cli has already stopped"),
        }

        // `expect output` refers to the script's last command, not to that of a timer.
        let Terminal { span, cli, output, piped, .. } = terminal;
        if matches!(terminal.job, Job::Beside(_)) {
            let now = self.now();
            self.script_mut().record_unawaited_cli(now, span, cli, output, &piped, exit_code);
        } else {
            self.script_mut().set_cli_output(cli, output, &piped, exit_code);
        }
        self.release(terminal.cli_id);
        Ok(())
    }

    /// Kills a process if it is still running, and discards its output.
    fn release(&mut self, tool: CliId) {
        self.terminals_mut().interactive.take_if(|interactive| interactive.id == tool);
        let (processes, net) = self.cli_processes_mut();
        processes.forget(net, tool);
    }
}
