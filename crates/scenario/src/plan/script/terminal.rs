//! Tracks the open shell and the open redis-cli session, and decides which of them reads a line.

use std::collections::BTreeMap;

use crate::diagnostic::Diagnostic;
use crate::node_directory::NodeDirectory;
use crate::pasted::pipeline::{CommentSyntax, Pipeline};
use crate::pasted::programs::{is_container_tool, is_quit};
use crate::pasted::prompt::ShellPrompt;
use crate::pasted::{Launcher, PasteContext, PastedInvocation, ShellCommand};
use crate::plan::script::session::{
    InputMark, InputReceiver, InterveningSteps, Session, is_in_foreground,
};
use crate::plan::{LineContext, PlannedStep};
use crate::step::{
    self, Command, InputLine, PodStep, ProcessAction, RedisCli, Statement, Step, is_routed,
    node_in_prompt,
};
use crate::words::{Line, words_from_verb};
use sim_engine::NodeNo;

/// The meaning of a line in its terminal.
#[allow(clippy::large_enum_variant, reason = "only one exists at a time")]
pub(super) enum LineMeaning {
    Step(Statement, LineContext),
    /// A line of input, which starts with `> `.
    Input(Line, InputMark),
}

/// A session that has to be opened before an input line.
pub(super) struct SessionToOpen {
    pub(super) statement: Statement,
    /// The session of which it is a copy.
    pub(super) original: Option<Session>,
}

pub(super) struct TerminalState<'a> {
    roster: &'a NodeDirectory,
    /// The launcher of the open shell in a container.
    shell: Option<Launcher>,
    pub(super) session: Option<Session>,
    /// The sessions in other terminals, to which a prompt can return.
    other_sessions: BTreeMap<NodeNo, Session>,
    has_had_pasted_session: bool,
}

impl<'a> TerminalState<'a> {
    pub(super) fn new(directory: &'a NodeDirectory) -> TerminalState<'a> {
        let other_sessions = BTreeMap::new();
        TerminalState {
            roster: directory,
            shell: None,
            session: None,
            other_sessions,
            has_had_pasted_session: false,
        }
    }

    /// Reads a line whose phrases are canonical. `steps` are the steps before it.
    pub(super) fn read(
        &mut self,
        line: Line,
        prompt: Option<&ShellPrompt>,
        steps: &[PlannedStep],
    ) -> Result<LineMeaning, Diagnostic> {
        if step::input_text(&line.text).is_some() {
            return Ok(LineMeaning::Input(line, InputMark::Arrow));
        }
        if let Some(prompted) = step::redis_prompt(&line.text) {
            let mark = match prompted.address {
                Some((host, port)) => InputMark::Prompt { host, port },
                None => InputMark::Arrow,
            };
            return Ok(LineMeaning::Input(
                as_input(&line, prompted.input_start..line.text.len()),
                mark,
            ));
        }

        let is_for_tool = words_from_verb(&line.text).next().is_some_and(is_container_tool);
        if !is_for_tool && let Some(host) = prompt.and_then(|prompt| prompt.host.as_ref()) {
            self.move_shell_to(host);
        }
        let statement = Statement::of(line, self.roster, self.shell.as_ref())?;
        let context = match statement.command() {
            None => return self.read_bare(statement, prompt.is_some(), steps),
            Some(ShellCommand::Shell(_)) => LineContext::OpensShell,
            Some(ShellCommand::RedisCli(cli)) if cli.has_piped_yes => LineContext::HasImplicitParts,
            Some(_) if self.shell.is_some() && !is_for_tool => LineContext::HasImplicitParts,
            Some(_) => LineContext::Independent,
        };
        Ok(LineMeaning::Step(statement, context))
    }

    /// Follows a prompt such as `root@redis-4:/data#` from one container's shell to another's.
    fn move_shell_to(&mut self, host: &str) {
        if let Some(shell) = &self.shell
            && self.roster.has_name(host)
            && self.shell_node() != self.roster.find(host).ok()
        {
            self.shell = Some(shell.for_container(host));
        }
    }

    fn shell_node(&self) -> Option<NodeNo> {
        self.roster.find(&self.shell.as_ref()?.container.as_ref()?.text).ok()
    }

    /// Reads a line that has neither a mark of input nor a shell command.
    fn read_bare(
        &mut self,
        statement: Statement,
        has_shell_prompt: bool,
        steps: &[PlannedStep],
    ) -> Result<LineMeaning, Diagnostic> {
        let line = &statement.line;
        let text = line.text.trim();
        let whole = 0..line.text.trim_end().len();
        if text == "yes"
            && InputReceiver::adjacent(steps).is_some_and(|it| it.cli.is_cluster_manager())
        {
            return Ok(LineMeaning::Input(as_input(line, whole), InputMark::None));
        }
        if is_quit(text) {
            return Ok(self.read_exit(statement, has_shell_prompt, steps));
        }

        let name = text.split_whitespace().next().unwrap_or_default();
        let is_command = step::is_direct(name);
        if let Some(session) = self.session.as_ref().filter(|session| session.is_pasted) {
            let is_next_line = session.awaits_bare_input(steps);
            // redis-cli has these two commands as well as the shell.
            if is_next_line && !has_shell_prompt && text == "clear" {
                let comment = Statement::native(line.with_text("# clear"));
                return Ok(LineMeaning::Step(comment, LineContext::HasImplicitParts));
            }
            let is_echo = is_next_line && !has_shell_prompt && name == "echo";
            let may_return = !has_shell_prompt && !session.is_inactive;
            if (is_echo || is_command && (is_next_line || may_return))
                && let Some(meaning) = read_command(line, session, is_next_line)?
            {
                return Ok(meaning);
            }
        }

        let needs_prompt = is_command && self.has_had_pasted_session;
        let context =
            if needs_prompt { LineContext::AfterSession } else { LineContext::Independent };
        Ok(LineMeaning::Step(statement, context))
    }

    /// Reads `exit` or `quit`, which leaves the session if there is one, and otherwise the shell.
    fn read_exit(
        &mut self,
        statement: Statement,
        has_shell_prompt: bool,
        steps: &[PlannedStep],
    ) -> LineMeaning {
        let line = &statement.line;
        let text = line.text.trim().to_ascii_lowercase();
        let session = self.session.as_ref().filter(|_| !has_shell_prompt);
        if let Some(session) = session
            && let Some(receiver) = session.receiver(steps)
            && (receiver.gap <= InterveningSteps::Comments || session.has_bare_input)
        {
            return LineMeaning::Input(
                as_input(line, 0..line.text.trim_end().len()),
                InputMark::None,
            );
        }

        let is_for_session = session.is_some_and(|session| !session.is_inactive);
        let context = if self.session.is_some() {
            LineContext::AfterSession
        } else {
            LineContext::Independent
        };
        self.session = None;
        if is_for_session {
            return LineMeaning::Step(Statement::native(line.with_text(&text)), context);
        }
        if text == "exit" {
            self.shell = None;
        }
        LineMeaning::Step(statement, context)
    }

    /// Returns the session to open for an input line, or `None` if an earlier step takes the line.
    pub(super) fn session_for_input(
        &self,
        input: &Line,
        mark: &InputMark,
        steps: &[PlannedStep],
    ) -> Option<SessionToOpen> {
        match mark {
            InputMark::Arrow => None,
            InputMark::Prompt { host, port }
                if self.continues_at_prompt(host, *port, input, steps) =>
            {
                None
            }
            InputMark::Prompt { host, port } => Some(self.session_for_prompt(host, *port, input)),
            InputMark::None => {
                let is_answer =
                    InputReceiver::adjacent(steps).is_some_and(|it| it.cli.is_cluster_manager());
                let session = self.session.as_ref().filter(|session| !session.is_inactive)?;
                if session.receiver(steps).is_some() || is_answer && input.text.ends_with("> yes") {
                    return None;
                }
                let statement = Statement::from_invocation(
                    session.invocation(input),
                    Some(&session.command_line),
                    input,
                );
                Some(SessionToOpen { statement, original: Some(session.clone()) })
            }
        }
    }

    /// Returns true if the last redis-cli step takes a line with the prompt `host:port>`.
    fn continues_at_prompt(
        &self,
        host: &str,
        port: u16,
        input: &Line,
        steps: &[PlannedStep],
    ) -> bool {
        let Some(InputReceiver { planned, cli, gap, .. }) = InputReceiver::find_in(steps) else {
            return false;
        };
        if !cli.may_show_prompt(host, port, self.roster) {
            return false;
        }
        let Some(session) = self.session.as_ref().filter(|session| session.span == planned.span)
        else {
            return gap == InterveningSteps::Empty && !is_in_foreground(planned, cli);
        };

        let node = cli.prompt_node(host, port, self.roster);
        let text = step::input_text(&input.text).unwrap_or_default();
        let is_other_terminal = session.is_pasted && cli.is_other_terminal(node, text, self.roster);
        session.continues_at_prompt(gap) && !is_other_terminal
    }

    /// Returns the session for the prompt `host:port>`. That is a copy of the one that has shown or
    /// could show this prompt, if there is one.
    fn session_for_prompt(&self, host: &str, port: u16, input: &Line) -> SessionToOpen {
        let current =
            self.session.as_ref().filter(|it| it.cli.may_show_prompt(host, port, self.roster));
        let container = current.map_or(self.shell_node(), |session| session.cli.hosts.container);
        let node = node_in_prompt(host, port, container, self.roster);
        let other = node.and_then(|node| self.other_sessions.get(&node));
        let other =
            other.filter(|session| session.cli.prompt_node(host, port, self.roster) == node);
        let original = current.filter(|session| session.node == node).or(other).or(current);

        // The `> ` stands in place of the prompt.
        let span = input.source_span(0.."> ".len());
        let plain = PastedInvocation::plain(self.shell.clone(), span.clone());
        let model =
            original.and_then(|session| session.command_line.invocation()).unwrap_or(&plain);
        let invocation = model.for_server(host, port, &span);
        let statement =
            Statement::from_invocation(invocation, original.map(|it| &it.command_line), input);
        SessionToOpen { statement, original: original.cloned() }
    }

    /// Updates the state after a step. `written` is its line in the author's wording.
    pub(super) fn record_step(
        &mut self,
        statement: &Statement,
        planned: &PlannedStep,
        written: &Line,
    ) {
        match (statement.command(), &planned.step) {
            (Some(ShellCommand::Shell(launcher)), _) => {
                self.leave_session();
                self.shell = Some(launcher.clone());
            }
            (Some(ShellCommand::RedisCli(_)), Step::Command(Command::RedisCli(cli))) => {
                let is_command_of_session = planned.context == LineContext::HasImplicitParts
                    && written.text.split_whitespace().next().is_some_and(step::is_direct);
                if cli.is_session() && is_in_foreground(planned, cli) {
                    self.open_session(statement, planned, cli);
                } else if is_in_foreground(planned, cli) && !is_command_of_session {
                    self.leave_session();
                }
            }
            (_, Step::Process(_, nodes) | Step::Pods(PodStep { nodes, .. })) => {
                self.record_signal(&planned.step, nodes, written);
            }
            _ => {}
        }
    }

    fn open_session(&mut self, opener: &Statement, planned: &PlannedStep, cli: &RedisCli) {
        if let Some(previous) = self.session.take()
            && let Some(node) = previous.node
        {
            self.other_sessions.insert(node, previous);
        }
        let node = cli.server_address().and_then(|address| self.roster.at(address));
        if let Some(node) = node {
            self.other_sessions.remove(&node);
        }

        let paste_context = PasteContext { shell: None, is_runbook: self.roster.is_runbook };
        let is_in_container = opener.invocation().is_some_and(|it| it.launcher.is_some());
        let is_pasted = paste_context.is_pasted(is_in_container);
        self.has_had_pasted_session |= is_pasted;
        let span = planned.span.clone();
        self.session = Some(Session::new(opener.clone(), cli.clone(), span, node, is_pasted));
    }

    fn leave_session(&mut self) {
        if let Some(session) = &mut self.session {
            session.is_inactive = true;
        }
    }

    /// Ends the session and the shell whose node a step stops.
    fn record_signal(&mut self, step: &Step, nodes: &[NodeNo], written: &Line) {
        use ProcessAction::{Pause, Resume, Start};
        let is_target = |node: Option<NodeNo>| node.is_some_and(|node| nodes.contains(&node));

        let ends_process = !matches!(step, Step::Process(Start | Pause | Resume, _));
        let session = self.session.as_ref();
        if ends_process
            && session.is_some_and(|it| is_target(it.node) || is_target(it.cli.hosts.container))
        {
            self.leave_session();
        }
        // The tool was not typed into the shell of its own container.
        let is_for_tool = written.text.split_whitespace().next().is_some_and(is_container_tool);
        if is_for_tool && is_target(self.shell_node()) {
            self.shell = None;
        }
    }

    /// Updates the state after the step at `receiver` has got an input line.
    pub(super) fn record_input(
        &mut self,
        receiver: &PlannedStep,
        typed: &InputLine,
        mark: &InputMark,
    ) {
        let Some(session) = self.session.as_mut().filter(|it| it.span == receiver.span) else {
            return;
        };
        session.record_input(typed, mark);
        if typed.is_quit() {
            self.session = None;
        }
    }
}

/// Reads a bare Redis command while `session` is open. Returns `None` if it is a step of its own.
fn read_command(
    line: &Line,
    session: &Session,
    is_next_line: bool,
) -> Result<Option<LineMeaning>, Diagnostic> {
    // Characters such as `$` are plain text in a session.
    let pipeline = Pipeline::split(line, CommentSyntax::LoneHash).ok();
    let has_pipes = pipeline.as_ref().is_some_and(|it| !it.pipes.filters.is_empty());
    let command = pipeline.as_ref().map_or(line, |pipeline| &pipeline.command);

    // A step with a key is redirected to the same node, wherever it starts.
    let name = command.text.split_whitespace().next().unwrap_or_default();
    let is_routed = is_routed(&command.text.split_whitespace().collect::<Vec<_>>());
    if is_routed && !session.has_own_state() && (has_pipes || !is_next_line) {
        return Ok(None);
    }
    if !has_pipes {
        let input = as_input(line, 0..command.text.trim_end().len());
        return Ok(Some(LineMeaning::Input(input, InputMark::None)));
    }
    if name == "echo" || session.is_inactive {
        return Ok(None);
    }

    // A session has no pipes, so the command runs in a redis-cli of its own.
    let Pipeline { command, pipes } = Pipeline::split(line, CommentSyntax::AnyHashPrefix)?;
    let invocation =
        session.invocation(line).with_command(&command.command_words()?, &command, pipes);
    let statement = Statement::from_invocation(invocation, Some(&session.command_line), line);
    Ok(Some(LineMeaning::Step(statement, LineContext::HasImplicitParts)))
}

/// Returns a part of a line as the input line `> TEXT`.
fn as_input(line: &Line, text: std::ops::Range<usize>) -> Line {
    let mut input = line.part(0..text.end);
    input.replace(0..text.start, "> ");
    input
}
