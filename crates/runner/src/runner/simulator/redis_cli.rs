//! Runs redis-cli at a simulated terminal, in the foreground or the background, and optionally
//! aborts it after a number of requests.
//!
//! Background output appears between steps, in whole lines only, and never inside the output of
//! another command.

use std::net::SocketAddr;

use crate::runner::interpreter::{Backend, Observed, reasons, run_pipeline, status_word};
use crate::runner::record::{Channel, Ending, Job, Record, RecordEvent};
use crate::runner::simulator::Runner;
use crate::runner::simulator::view::WorldView;
use crate::runner::{Halt, RunResult};
use sim_engine::admin::tools::{
    BlockedOn, Invocation, SentRequest, Status, TextSource, ToolNo, resolve,
};
use sim_engine::admin::{Address, CliRunError, ExitCode, Shell, initial_addresses};
use sim_engine::network::Site;
use sim_engine::stage::{NEVER, Stage};
use sim_engine::world::ProcessStatus;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::shell::{Filter, FilterOutput};
use sim_scenario::source::ByteSpan;
use sim_scenario::step::{CliRunMode, RedisCli, TypedLine};

/// The hint for a redis-cli that is waiting for nodes that cannot reach each other.
const ENDLESS_JOIN: &str = "redis-cli waits forever here; `heal` lets the nodes meet, and `abort after N:` interrupts \
    redis-cli like Ctrl-C";

/// The redis-cli processes that the script does not wait for.
#[derive(Default)]
pub(super) struct BackgroundTerminals {
    pub(super) background: Option<Terminal>,
    /// The redis-cli processes that were started by timers and are still running.
    pub(super) detached: Vec<Terminal>,
    detached_count: u32,
    /// Timer records that are deferred until the current line of output ends.
    pub(super) deferred: Vec<Record>,
}

/// The terminal of one redis-cli process.
pub(crate) struct Terminal {
    pub(super) tool: ToolNo,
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

impl Runner<'_> {
    /// Runs redis-cli until it exits. A background job only runs until it has read all of its
    /// input.
    pub(crate) fn redis_cli(&mut self, cli: &RedisCli) -> RunResult {
        self.pass(self.plan.header.start_up)?;
        let join = self.unfinished_join(cli);
        let mut terminal = self.open_terminal(cli);
        let unread = self.interact(cli, &mut terminal)?;
        let tool = terminal.tool;
        if cli.manner == CliRunMode::Background && unread.is_none() {
            if cli.is_session() {
                // Close the input so that the session exits after its last command.
                self.stage.tools.end_input(&mut self.stage.world, tool);
            }
            terminal.job = Job::Background;
            self.terminals.background = Some(terminal);
            return Ok(());
        }
        let has_failed = !matches!(
            self.stage.tools.status(tool),
            Status::Ended(ExitCode(0)) | Status::Interrupted
        );
        self.conclude(terminal)?;
        match unread {
            Some(line) => Err(self.unread(line, join)),
            None => self.note_after(cli, has_failed, join),
        }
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
        Terminal {
            tool: self.stage.tools.start_at(&mut self.stage.world, site, invocation),
            span: self.script.span.clone(),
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
            match self.stage.tools.status(tool) {
                Status::Running
                    if cli.manner == CliRunMode::Background && typed.peek().is_none() =>
                {
                    return Ok(None);
                }
                Status::Running => {
                    let pauses = |stage: &Stage| stage.tools.status(tool) != Status::Running;
                    let outcome = self.advance_until(NEVER, pauses);
                    let last = last.filter(|_| cli.is_session());
                    outcome.map_err(|halt| self.explain_time_limit(halt, terminal, last))?;
                }
                Status::Asks { question } => match typed.next() {
                    Some(line) => {
                        self.pass(self.plan.header.typing)?;
                        last = Some(line);
                        self.stage.tools.type_line(&mut self.stage.world, tool, &line.text);
                    }
                    None if cli.is_session() || cli.reads_argument() => {
                        self.stage.tools.end_input(&mut self.stage.world, tool)
                    }
                    None => return Err(unanswered(terminal, &question)),
                },
                Status::Ended(_) | Status::Interrupted | Status::Stuck(_) => {
                    return Ok(typed.next());
                }
            }
        }
    }

    /// Shows the output of the background redis-cli, unless another command owns the terminal.
    pub(crate) fn show_background(&mut self) -> RunResult {
        if self.script.terminal_is_taken {
            return Ok(());
        }
        let Some(mut terminal) = self.terminals.background.take() else { return Ok(()) };
        let outcome = self.show(&mut terminal);
        self.terminals.background = Some(terminal);
        outcome
    }

    /// Flushes all remaining background output at the end of the run.
    pub(crate) fn show_rest_of_background(&mut self) {
        let background = self.terminals.background.take();
        // Ignore cancellation by the sink, since the run is over anyway.
        let _ = background.map_or(Ok(()), |terminal| self.show_rest(terminal));
        let mut detached = std::mem::take(&mut self.terminals.detached).into_iter();
        let _ = detached.try_for_each(|terminal| self.show_rest(terminal));
    }

    fn show_rest(&mut self, mut terminal: Terminal) -> RunResult {
        self.take_printed(&mut terminal);
        self.print_held_back(&mut terminal, Vec::new())?;
        self.end_pipe(&mut terminal, ExitCode(0)).map(drop)
    }

    /// Finishes the background redis-cli. Its output becomes the script's most recent output.
    pub(crate) fn conclude_background(&mut self) -> RunResult {
        self.show_background()?;
        self.terminals.background.take().map_or(Ok(()), |terminal| self.conclude(terminal))
    }

    /// Starts redis-cli from a timer and sends all of its input at once.
    pub(super) fn start_detached(&mut self, cli: &RedisCli) {
        let terminal =
            Terminal { job: Job::Beside(self.terminals.detached_count), ..self.open_terminal(cli) };
        self.terminals.detached_count += 1;
        for line in &cli.typed {
            self.stage.tools.type_line(&mut self.stage.world, terminal.tool, &line.text);
        }
        self.stage.tools.end_input(&mut self.stage.world, terminal.tool);
        self.terminals.detached.push(terminal);
    }

    /// Shows the output of timer-started processes that have exited.
    pub(super) fn show_detached(&mut self) -> RunResult {
        let has_ended = |terminal: &Terminal| !self.stage.tools.status(terminal.tool).is_alive();
        // This runs after every event, so return early without allocating.
        if self.script.terminal_is_taken || !self.terminals.detached.iter().any(has_ended) {
            return Ok(());
        }
        let (ended, others): (Vec<_>, _) =
            std::mem::take(&mut self.terminals.detached).into_iter().partition(has_ended);
        self.terminals.detached = others;
        ended.into_iter().try_for_each(|terminal| self.end_detached(terminal))
    }

    fn end_detached(&mut self, mut terminal: Terminal) -> RunResult {
        self.show(&mut terminal)?;
        let output = std::mem::take(&mut self.script.output);
        let outcome = self.conclude(terminal);
        // `expect output` refers to the script's last command, so restore its output.
        self.script.output = output;
        outcome
    }

    /// Reports how a redis-cli process ended, and releases it.
    fn conclude(&mut self, mut terminal: Terminal) -> RunResult {
        match self.stage.tools.status(terminal.tool) {
            Status::Ended(code) => {
                let ExitCode(code) = self.end_pipe(&mut terminal, code)?;
                self.emit(RecordEvent::Exited(terminal.job, code))?;
                if terminal.expects_abort && self.plan.strict {
                    return Err(self.never_aborted(&terminal));
                }
            }
            Status::Interrupted => {
                let requests = self.stage.tools.requests(terminal.tool);
                let last = self.stage.tools.last_sent(terminal.tool).map(SentRequest::to_string);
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
        self.script.output = terminal.output;
        self.stage.tools.forget(&mut self.stage.world, terminal.tool);
        Ok(())
    }

    /// Runs redis-cli's output through its pipeline and shows the result.
    fn end_pipe(&mut self, terminal: &mut Terminal, code: ExitCode) -> RunResult<ExitCode> {
        if terminal.filters.is_empty() {
            return Ok(code);
        }
        let output = self.stage.tools.printed(terminal.tool, |printed| {
            let all = printed.iter().filter(|printed| printed.source == TextSource::Stdout);
            all.flat_map(|printed| printed.text.iter().copied()).collect()
        });
        let ended = run_pipeline(&terminal.filters, FilterOutput { output, code });
        let text = String::from_utf8_lossy(&ended.output).into_owned();
        if !text.is_empty() {
            terminal.output.push_str(&text);
            self.emit(RecordEvent::Output(terminal.job, Channel::Stdout, text))?;
        }
        Ok(ended.code)
    }

    /// Shows the output that redis-cli has produced since the last call.
    fn show(&mut self, terminal: &mut Terminal) -> RunResult {
        self.take_printed(terminal);
        let is_alive = self.stage.tools.status(terminal.tool).is_alive();
        let rest = match terminal.job {
            Job::Background if is_alive => unfinished_line(&mut terminal.held_back),
            Job::Foreground | Job::Background | Job::Beside(_) => Vec::new(),
        };
        self.print_held_back(terminal, rest)
    }

    /// Prints the buffered output and replaces it with `rest`.
    fn print_held_back(
        &mut self,
        terminal: &mut Terminal,
        rest: Vec<(TextSource, String)>,
    ) -> RunResult {
        for (source, text) in std::mem::replace(&mut terminal.held_back, rest) {
            if source == TextSource::Stdout && !terminal.filters.is_empty() {
                continue;
            }
            terminal.output.push_str(&text);
            self.emit(match source {
                TextSource::Stdout => RecordEvent::Output(terminal.job, Channel::Stdout, text),
                TextSource::Stderr => RecordEvent::Output(terminal.job, Channel::Stderr, text),
                TextSource::Typed => RecordEvent::Typed(text.trim_end_matches('\n').to_owned()),
            })?;
        }
        Ok(())
    }

    fn take_printed(&self, terminal: &mut Terminal) {
        let Terminal { tool, taken, held_back, .. } = terminal;
        let (piece, bytes) = *taken;
        self.stage.tools.printed(*tool, |printed| {
            let Some((last, before)) = printed.split_last() else { return };
            *taken = (before.len(), last.text.len());
            for (at, printed) in printed[piece..].iter().enumerate() {
                // The last chunk may have grown since it was read.
                let fresh = &printed.text[if at == 0 { bytes } else { 0 }..];
                if !fresh.is_empty() {
                    held_back.push((printed.source, String::from_utf8_lossy(fresh).into_owned()));
                }
            }
        });
    }

    /// Returns the error for an `abort after` that never triggered, which indicates a mistake in
    /// the scenario.
    fn never_aborted(&self, terminal: &Terminal) -> Halt {
        let requests = self.stage.tools.requests(terminal.tool);
        let label = match requests {
            0 => "it sent no requests".to_owned(),
            1 => "it sent only 1 request".to_owned(),
            _ => format!("it sent only {requests} requests"),
        };
        let message = "redis-cli exited before it could be aborted";
        Halt::Failed(Ending::Unexpected, Diagnostic::new(message, terminal.span.clone(), label))
    }

    /// Extends a time limit error with a description of what redis-cli was waiting for. `last` is
    /// the last line typed into an interactive session.
    fn explain_time_limit(
        &self,
        halt: Halt,
        terminal: &Terminal,
        last: Option<&TypedLine>,
    ) -> Halt {
        let is_requested = self.script.stops_on_request();
        let (Halt::TimeUp, false) = (&halt, is_requested) else { return halt };
        let mut diagnostic = self.script.limit_reached(self.plan);
        let Some(line) = last else {
            let Observed { found, hint } = self.awaited_by(terminal);
            diagnostic.label = found;
            return Halt::Failed(Ending::Limit, diagnostic.maybe_hint(hint));
        };
        let step = std::mem::replace(&mut diagnostic.span, line.span.clone());
        diagnostic.label = "redis-cli is still waiting for the reply to this line".to_owned();
        let hint = "redis-cli reads the next line only after the reply to this one; \
            `limit` at the top of the file sets how long a run may take";
        Halt::Failed(Ending::Limit, diagnostic.see(step, "typed into this command").hint(hint))
    }

    /// Describes what a running redis-cli is waiting for, and why it is stuck.
    pub(crate) fn awaited_by(&self, terminal: &Terminal) -> Observed {
        let server = |address: &Address| {
            let at = resolve(address).ok().map(SocketAddr::from)?;
            self.plan.roster.all().find(|&node| self.stage.world.address(node) == at)
        };
        let is_silent = |address: &Address| {
            let node = server(address)?;
            let status = self.stage.world.status(node);
            let answers = status == ProcessStatus::Running;
            (!answers).then(|| format!(": {} is {}", self.plan.name(node), status_word(status)))
        };
        match self.stage.tools.blocked_on(terminal.tool) {
            Some(BlockedOn::Join) => {
                let nodes = initial_addresses(&terminal.words)
                    .iter()
                    .filter_map(server)
                    .collect::<Vec<_>>();
                let waits = "redis-cli is still waiting for the nodes to join";
                match reasons::why_not_connected(self.plan, &WorldView(&self.stage.world), &nodes) {
                    None => waits.into(),
                    Some(why) => Observed {
                        found: format!("{waits}: {why}"),
                        hint: Some(ENDLESS_JOIN.to_owned()),
                    },
                }
            }
            Some(BlockedOn::Connection(to)) => {
                let why = is_silent(&to).unwrap_or_default();
                format!("redis-cli is still waiting for a connection to {to}{why}").into()
            }
            Some(BlockedOn::Reply(sent)) => {
                let why = is_silent(&sent.to).unwrap_or_default();
                format!("redis-cli is still waiting for a reply ({sent}){why}").into()
            }
            None => "redis-cli is still running".into(),
        }
    }

    fn unread(&self, line: &TypedLine, hint: Option<String>) -> Halt {
        let message = "redis-cli exited before it read this input";
        let label = match self.script.output.lines().rfind(|line| !line.trim().is_empty()) {
            Some(last) => format!("its last output was: {}", last.trim()),
            None => "it printed nothing".to_owned(),
        };
        let diagnostic = Diagnostic::new(message, line.span.clone(), label).maybe_hint(hint);
        Halt::Failed(
            Ending::Impossible,
            diagnostic.see(self.script.span.clone(), "typed into this command"),
        )
    }
}

fn unanswered(terminal: &Terminal, question: &str) -> Halt {
    let label = format!("it prompts with `{}`", question.trim_end());
    let diagnostic =
        Diagnostic::new("redis-cli is waiting for input", terminal.span.clone(), label);
    let hint = "add a step such as \"> yes\" after this one";
    Halt::Failed(Ending::Impossible, diagnostic.hint(hint))
}

/// Removes and returns the text after the last newline.
fn unfinished_line(pieces: &mut Vec<(TextSource, String)>) -> Vec<(TextSource, String)> {
    let Some(last) = pieces.iter().rposition(|(_, text)| text.contains('\n')) else {
        return std::mem::take(pieces);
    };
    let mut rest = pieces.split_off(last + 1);
    let (source, text) = &mut pieces[last];
    let end = text.split_off(text.rfind('\n').map_or(0, |at| at + 1));
    if !end.is_empty() {
        rest.insert(0, (*source, end));
    }
    rest
}
