//! Runs redis-cli at a simulated terminal, in the foreground or the background, and optionally
//! aborts it after a number of requests.
//!
//! Background output appears between steps, in whole lines only, and never inside the output of
//! another command.

mod failures;
mod output;

use std::ops::ControlFlow;

use crate::runner::interpreter::{Backend, Observed};
use crate::runner::record::{Ending, Job, Record, RecordEvent, Sink};
use crate::runner::{Halt, RunResult};
use failures::unanswered;
use sim_engine::admin::tools::{
    Invocation, SentRequest, Status, TextSource, ToolNo, ToolTransport, Tools,
};
use sim_engine::admin::{CliRunError, ExitCode, Shell};
use sim_engine::network::Site;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::shell::Filter;
use sim_scenario::source::ByteSpan;
use sim_scenario::step::{CliRunMode, RedisCli, TypedLine};

/// A backend on virtual time, which runs the model of redis-cli.
///
/// The terminals are implemented as inherent methods of `dyn TerminalHost`. The backend advances
/// the [`Tools`], and calls `show_background` and `show_detached` as time passes.
pub trait TerminalHost<'p>: Backend<'p> {
    fn terminals(&self) -> &Terminals;
    fn terminals_mut(&mut self) -> &mut Terminals;
    fn tools(&self) -> &Tools;
    /// Returns the redis-cli processes together with their transport.
    fn tools_mut(&mut self) -> (&mut Tools, &mut dyn ToolTransport);

    /// Advances time until a process exits or waits for input.
    fn run_tool(&mut self, tool: ToolNo) -> RunResult {
        let horizon = self.script().horizon;
        while self.tools().status(tool) == Status::Running {
            if !self.tick(horizon)? {
                return Err(Halt::TimeUp);
            }
        }
        Ok(())
    }
    /// Returns the result of [`Sink::pipe_input`].
    fn pipe_input(&self, _output: &[u8]) -> Option<Vec<u8>> {
        None
    }
    /// Returns a hint to show if the redis-cli that is about to start fails.
    fn hint_for(&self, _cli: &RedisCli) -> Option<String> {
        None
    }
    /// Called when redis-cli has exited in the foreground. `hint` is the result of `hint_for`.
    fn tool_exited(
        &mut self,
        _cli: &RedisCli,
        _has_failed: bool,
        _hint: Option<String>,
    ) -> RunResult {
        Ok(())
    }
}

/// The redis-cli processes that the script does not wait for, and the state of the shared output.
#[derive(Default)]
pub struct Terminals {
    /// The foreground redis-cli of a step that has failed. It may still be running.
    pub(crate) abandoned: Option<ToolNo>,
    pub(crate) background: Option<Terminal>,
    /// The redis-cli processes that were started by timers and are still running.
    pub(crate) detached: Vec<Terminal>,
    detached_count: u32,
    /// True if the last program output did not end with a newline.
    line_is_open: bool,
    /// Timer records that are deferred until the current line of output ends.
    deferred: Vec<Record>,
}

impl Terminals {
    /// Passes a record to the sink, followed by any deferred records if it completes a line.
    pub fn record(&mut self, sink: &mut dyn Sink, record: &Record) -> RunResult {
        if let RecordEvent::Output(_, _, text) = &record.what {
            self.line_is_open = !text.ends_with('\n');
        } else if !matches!(record.what, RecordEvent::Met(_)) {
            self.line_is_open = false;
        }
        pass_on(sink, record)?;
        self.flush_deferred(sink)
    }

    /// Like [`Terminals::record`], but defers the record until the current line of program output
    /// is complete.
    pub fn record_between_lines(&mut self, sink: &mut dyn Sink, record: Record) -> RunResult {
        self.deferred.push(record);
        self.flush_deferred(sink)
    }

    fn flush_deferred(&mut self, sink: &mut dyn Sink) -> RunResult {
        if self.line_is_open {
            return Ok(());
        }
        self.deferred.drain(..).try_for_each(|record| pass_on(sink, &record))
    }
}

fn pass_on(sink: &mut dyn Sink, record: &Record) -> RunResult {
    match sink.record(record) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => Err(Halt::Cancelled),
    }
}

/// The terminal of one redis-cli process.
pub(crate) struct Terminal {
    pub(crate) tool: ToolNo,
    /// The byte range of the step that started the process.
    span: ByteSpan,
    job: Job,
    /// True if the step uses `abort after`.
    expects_abort: bool,
    /// The command-line arguments.
    words: Vec<String>,
    /// The read position in the process's output, as a chunk index and a byte offset within that
    /// chunk.
    taken: (usize, usize),
    /// Output that has been read but not shown, because its line is incomplete.
    held_back: Vec<(TextSource, String)>,
    /// All output shown so far.
    output: String,
    /// The pipeline that receives the standard output.
    filters: Vec<Filter>,
}

impl dyn TerminalHost<'_> + '_ {
    /// Runs redis-cli until it exits. A background job only runs until it has read all of its
    /// input.
    pub fn redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.advance(self.now() + self.plan().header.start_up)?;
        let hint = self.hint_for(cli);
        let mut terminal = self.open_terminal(cli);
        let unread = self.interact(cli, &mut terminal)?;
        let tool = terminal.tool;
        if cli.manner == CliRunMode::Background && unread.is_none() {
            if cli.is_session() {
                // Close the input so that the session exits after its last command.
                self.end_input(tool);
            }
            terminal.job = Job::Background;
            self.terminals_mut().background = Some(terminal);
            return Ok(());
        }
        let has_failed =
            !matches!(self.tools().status(tool), Status::Ended(ExitCode(0)) | Status::Interrupted);
        self.conclude(terminal)?;
        match unread {
            Some(line) => Err(self.unread(line, hint)),
            None => self.tool_exited(cli, has_failed, hint),
        }
    }

    /// Returns whether the background redis-cli is still running, or `None` if there is none.
    pub fn background_tool_is_running(&self) -> Option<bool> {
        Some(self.tools().status(self.terminals().background.as_ref()?.tool) == Status::Running)
    }

    /// Describes what the background redis-cli is waiting for.
    pub fn describe_background_tool(&self) -> Observed {
        let none = || "no redis-cli is running in the background".into();
        self.terminals().background.as_ref().map_or_else(none, |it| self.awaited_by(it))
    }

    fn type_line(&mut self, tool: ToolNo, line: &str) {
        let (tools, net) = self.tools_mut();
        tools.type_line(net, tool, line);
    }

    fn end_input(&mut self, tool: ToolNo) {
        let (tools, net) = self.tools_mut();
        tools.end_input(net, tool);
    }

    /// Starts redis-cli in a new terminal.
    fn open_terminal(&mut self, cli: &RedisCli) -> Terminal {
        let (dies_after, site) = match cli.manner {
            CliRunMode::Aborted(requests) => (Some(requests), Site::Clients),
            CliRunMode::Beside(node) => (None, Site::Beside(node)),
            CliRunMode::Whole | CliRunMode::Background | CliRunMode::Direct(_) => {
                (None, Site::Clients)
            }
        };
        let stdout_is_terminal = cli.filters.is_empty();
        let shell = Shell { stdin_is_terminal: true, stdout_is_terminal, ..Shell::default() };
        let words = cli.words.clone();
        let invocation =
            Invocation { words: words.clone(), shell, dies_after, ..Invocation::default() };
        let (tools, net) = self.tools_mut();
        Terminal {
            tool: tools.start_at(net, site, invocation),
            span: self.script().span.clone(),
            job: Job::Foreground,
            expects_abort: dies_after.is_some(),
            words,
            taken: (0, 0),
            held_back: Vec::new(),
            output: String::new(),
            filters: cli.filters.clone(),
        }
    }

    /// Sends a line of input whenever redis-cli prompts for one, until redis-cli exits or needs no
    /// more input. Returns the first input line that was not consumed, if any.
    fn interact<'c>(
        &mut self,
        cli: &'c RedisCli,
        terminal: &mut Terminal,
    ) -> RunResult<Option<&'c TypedLine>> {
        let outcome = self.feed_input(cli, terminal);
        if let Err(Halt::Failed(..) | Halt::TimeUp) = outcome {
            self.terminals_mut().abandoned = Some(terminal.tool);
            // Show the output so far even though the run is ending.
            self.show(terminal)?;
            self.end_pipe(terminal, ExitCode(0))?;
        }
        outcome
    }

    fn feed_input<'c>(
        &mut self,
        cli: &'c RedisCli,
        terminal: &mut Terminal,
    ) -> RunResult<Option<&'c TypedLine>> {
        let tool = terminal.tool;
        let mut typed = cli.typed.iter().peekable();
        let mut last = None;
        loop {
            self.show(terminal)?;
            match self.tools().status(tool) {
                Status::Running
                    if cli.manner == CliRunMode::Background && typed.peek().is_none() =>
                {
                    return Ok(None);
                }
                Status::Running => {
                    let outcome = self.run_tool(tool);
                    let last = last.filter(|_| cli.is_session());
                    outcome.map_err(|halt| self.explain_time_limit(halt, terminal, last))?;
                }
                Status::Asks { question } => match typed.next() {
                    Some(line) => {
                        self.advance(self.now() + self.plan().header.typing)?;
                        last = Some(line);
                        self.type_line(tool, &line.text);
                    }
                    None if cli.is_session() || cli.reads_argument() => self.end_input(tool),
                    None => return Err(unanswered(terminal, &question)),
                },
                Status::Ended(_) | Status::Interrupted | Status::Stuck(_) => {
                    return Ok(typed.next());
                }
            }
        }
    }

    /// Shows the output of the background redis-cli, unless another command owns the terminal.
    pub fn show_background(&mut self) -> RunResult {
        if self.script().terminal_is_taken {
            return Ok(());
        }
        let Some(mut terminal) = self.terminals_mut().background.take() else { return Ok(()) };
        let outcome = self.show(&mut terminal);
        self.terminals_mut().background = Some(terminal);
        outcome
    }

    /// Flushes all remaining background output at the end of the run.
    pub fn show_rest_of_background(&mut self) {
        let background = self.terminals_mut().background.take();
        // Ignore cancellation by the sink, since the run is over anyway.
        let _ = background.map_or(Ok(()), |terminal| self.show_rest(terminal));
        let mut detached = std::mem::take(&mut self.terminals_mut().detached).into_iter();
        let _ = detached.try_for_each(|terminal| self.show_rest(terminal));
    }

    fn show_rest(&mut self, mut terminal: Terminal) -> RunResult {
        self.take_printed(&mut terminal);
        self.print_held_back(&mut terminal, Vec::new())?;
        self.end_pipe(&mut terminal, ExitCode(0)).map(drop)
    }

    /// Finishes the background redis-cli. Its output becomes the script's most recent output.
    pub fn conclude_background(&mut self) -> RunResult {
        self.show_background()?;
        self.terminals_mut().background.take().map_or(Ok(()), |terminal| self.conclude(terminal))
    }

    /// Starts redis-cli from a timer and sends all of its input at once.
    pub fn start_detached(&mut self, cli: &RedisCli) {
        let job = Job::Beside(self.terminals().detached_count);
        let terminal = Terminal { job, ..self.open_terminal(cli) };
        self.terminals_mut().detached_count += 1;
        for line in &cli.typed {
            self.type_line(terminal.tool, &line.text);
        }
        self.end_input(terminal.tool);
        self.terminals_mut().detached.push(terminal);
    }

    /// Shows the output of timer-started processes that have exited.
    pub fn show_detached(&mut self) -> RunResult {
        let has_ended =
            |tools: &Tools, terminal: &Terminal| !tools.status(terminal.tool).is_alive();
        // This runs after every event, so return early without allocating.
        let any_has_ended =
            || self.terminals().detached.iter().any(|it| has_ended(self.tools(), it));
        if self.script().terminal_is_taken || !any_has_ended() {
            return Ok(());
        }
        let detached = std::mem::take(&mut self.terminals_mut().detached);
        let (ended, others): (Vec<_>, _) =
            detached.into_iter().partition(|it| has_ended(self.tools(), it));
        self.terminals_mut().detached = others;
        ended.into_iter().try_for_each(|terminal| self.end_detached(terminal))
    }

    fn end_detached(&mut self, mut terminal: Terminal) -> RunResult {
        self.show(&mut terminal)?;
        let output = std::mem::take(&mut self.script_mut().output);
        let outcome = self.conclude(terminal);
        // `expect output` refers to the script's last command, so restore its output.
        self.script_mut().output = output;
        outcome
    }

    /// Reports how a redis-cli process ended, and releases it.
    fn conclude(&mut self, mut terminal: Terminal) -> RunResult {
        match self.tools().status(terminal.tool) {
            Status::Ended(code) => {
                let ExitCode(code) = self.end_pipe(&mut terminal, code)?;
                self.emit(RecordEvent::Exited(terminal.job, code))?;
                if terminal.expects_abort && self.plan().strict {
                    return Err(self.never_aborted(&terminal));
                }
            }
            Status::Interrupted => {
                let requests = self.tools().requests(terminal.tool);
                let last = self.tools().last_sent(terminal.tool).map(SentRequest::to_string);
                self.emit(RecordEvent::Aborted { requests, last: last.unwrap_or_default() })?;
            }
            Status::Asks { question } | Status::Stuck(CliRunError::AsksForEver(question)) => {
                return Err(unanswered(&terminal, &question));
            }
            Status::Stuck(stuck) => {
                let message = "redis-cli cannot continue";
                let diagnostic = Diagnostic::new(message, terminal.span, stuck.to_string());
                return Err(Halt::Failed(Ending::Impossible, diagnostic));
            }
            Status::Running => unreachable!("redis-cli has already stopped"),
        }
        self.script_mut().output = terminal.output;
        let (tools, net) = self.tools_mut();
        tools.forget(net, terminal.tool);
        Ok(())
    }
}
