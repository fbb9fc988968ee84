//! One step of a script, together with the shell command that it contains.

use crate::diagnostic::Diagnostic;
use crate::node_directory::NodeDirectory;
use crate::pasted::programs::ContainerTool;
use crate::pasted::{
    Launcher, LifecycleAction, LifecycleCommand, PasteContext, PastedInvocation, ShellCommand,
    ShellLine,
};
use crate::step::{
    CliRunMode, Command, ContainerRules, Context, Entry, InputLine, Step, command, launch,
    parse_native, phrases, process, redis_cli, timing, unsimulated_note, words_from_verb,
};
use crate::words::{Cursor, Line, Remarks, Word, offset_in};
use sim_core::Span;

/// A line that holds one step.
#[derive(Debug, Clone)]
pub(crate) struct Statement {
    /// The line as the transcript shows it.
    pub(crate) line: Line,
    pub(crate) container_rules: Option<ContainerRules>,
    pasted: Option<PastedCommand>,
}

#[derive(Debug, Clone)]
struct PastedCommand {
    /// The words before the command, such as `at +5s in background:`.
    prefix: Line,
    command: ShellCommand,
}

impl Statement {
    /// Reads a line whose phrases are canonical. `shell` is the open shell in a container.
    pub(crate) fn of(
        line: Line,
        directory: &NodeDirectory,
        shell: Option<&Launcher>,
    ) -> Result<Statement, Diagnostic> {
        let Some((start, shell_line)) = read_command(&line, directory, shell)? else {
            return Ok(Statement::native(line));
        };
        let mut statement = Statement::pasted(line.part(0..start), shell_line, line);
        let Some(ShellCommand::Lifecycle(lifecycle)) = statement.command() else {
            return Ok(statement);
        };
        statement.container_rules = rules_of(lifecycle);

        // The operands can use the phrases of a step, as in `docker pause redis-1 for 2 seconds`.
        let reworded = phrases::normalise_step(statement.line.clone(), directory);
        if reworded.text != statement.line.text {
            statement.line = reworded;
            statement.pasted = None;
        }
        Ok(statement)
    }

    /// Returns a statement that has no shell command.
    pub(crate) fn native(line: Line) -> Statement {
        Statement { line, container_rules: None, pasted: None }
    }

    /// Returns a statement that runs redis-cli in place of `line`. It takes over any `beside NODE:`
    /// from `model`.
    pub(crate) fn from_invocation(
        invocation: PastedInvocation,
        model: Option<&Statement>,
        line: &Line,
    ) -> Statement {
        let prefix = model.and_then(|model| model.pasted.as_ref()).map_or("", |pasted| {
            let prefix = &pasted.prefix.text;
            words_from_verb(prefix).next().map_or("", |verb| &prefix[offset_in(prefix, verb)..])
        });
        Statement::pasted(line.with_text(prefix), invocation.into(), line.clone())
    }

    fn pasted(
        prefix: Line,
        ShellLine { command, display_text }: ShellLine,
        written: Line,
    ) -> Statement {
        let text = format!("{}{display_text}", prefix.text);
        let line = if text == written.text.trim_end() { written } else { written.with_text(&text) };
        Statement { line, container_rules: None, pasted: Some(PastedCommand { prefix, command }) }
    }

    pub(crate) fn command(&self) -> Option<&ShellCommand> {
        Some(&self.pasted.as_ref()?.command)
    }

    pub(crate) fn invocation(&self) -> Option<&PastedInvocation> {
        match self.command()? {
            ShellCommand::RedisCli(invocation) => Some(invocation),
            _ => None,
        }
    }

    /// Resolves the nodes of the statement. Also returns the remarks for the user.
    pub(crate) fn parse(&self, context: Context<'_>) -> Result<(Entry, Remarks), Diagnostic> {
        let Some(PastedCommand { prefix, command }) = &self.pasted else {
            return parse_native(&self.line, context);
        };
        let directory = context.roster;

        let words = prefix.words()?;
        let mut cursor = Cursor::new(prefix, &words, directory);
        let (at, after) = timing::parse_prefix(&mut cursor, context.start)?;
        let first = words_from_verb(&self.line.text).next().unwrap_or_default();
        let start_offset = offset_in(&self.line.text, first);
        let verb = Word {
            span: self.line.source_span(start_offset..start_offset + first.len()),
            ..Word::starting_at(start_offset)
        };
        let run_mode = match cursor.peek() {
            Some(_) => launch::mode(&mut cursor)?,
            None => CliRunMode::Foreground,
        };

        let mut remarks = Remarks::default();
        let (step, duration) = match command {
            ShellCommand::RedisCli(invocation) => {
                let cli = redis_cli::resolve(invocation, run_mode, directory, &mut remarks)?;
                (Step::Command(Command::RedisCli(cli)), None)
            }
            _ if run_mode != CliRunMode::Foreground => {
                let span = self.line.source_span(prefix.text.len()..self.line.text.len());
                let error = Diagnostic::new("expected redis-cli", span, "not allowed here");
                return Err(error.hint("write this command as a step of its own"));
            }
            ShellCommand::Shell(_) => (Step::Command(Command::NoOp), None),
            ShellCommand::Unsimulated(name) => {
                remarks.add_note(Some(unsimulated_note(name)));
                (Step::Command(Command::NoOp), None)
            }
            ShellCommand::Cat { launcher, path, pipes } => {
                let node = redis_cli::container_node(launcher, directory)?;
                let mut step = command::show_own_file(path, node, directory)?;
                command::attach_filters(&mut step, pipes)?;
                (step, None)
            }
            ShellCommand::Lifecycle(lifecycle) => lifecycle_step(lifecycle, &self.line, directory)?,
        };
        timing::check(&step, Some(&verb), after, duration, directory.len() as u32)?;

        let mut entry = Entry::Step { at, after, duration, start_offset, step };
        self.add_piped_input(&mut entry);
        Ok((entry, remarks))
    }

    /// Gives redis-cli the `yes` that is piped to it, if it has a question that this answers.
    pub(crate) fn add_piped_input(&self, entry: &mut Entry) {
        let Entry::Step { step: Step::Command(Command::RedisCli(cli)), .. } = entry else { return };
        if !self.invocation().is_some_and(|invocation| invocation.has_piped_yes) {
            return;
        }
        let may_prompt = match cli.cluster_command() {
            Some("create" | "reshard") => !cli.has_option("--cluster-yes"),
            // The questions of `fix` ignore that option.
            Some("fix") => cli.has_stdin || !cli.has_option("--cluster-yes"),
            _ => false,
        };
        if may_prompt {
            let end = self.line.full_span().end;
            cli.stdin.push(InputLine::new("yes".to_owned(), end..end));
        }
    }
}

/// Reads the shell command of a line, and returns it with its offset.
fn read_command(
    line: &Line,
    directory: &NodeDirectory,
    shell: Option<&Launcher>,
) -> Result<Option<(usize, ShellLine)>, Diagnostic> {
    let mut words = words_from_verb(&line.text).peekable();
    let launch_words = words.peek().map_or(0, |verb| launch::prefix_length(verb));
    let Some(program) = words.nth(launch_words) else { return Ok(None) };
    if line.text.contains(['\n', '\r']) {
        return Ok(None);
    }

    // A launch mode stands for a terminal of its own.
    let shell = shell.filter(|_| launch_words == 0);
    let start = offset_in(&line.text, program);
    let paste_context = PasteContext { shell, is_runbook: directory.is_runbook };
    Ok(ShellLine::read(line, start, paste_context)?.map(|shell_line| (start, shell_line)))
}

fn rules_of(lifecycle: &LifecycleCommand) -> Option<ContainerRules> {
    let is_compose = lifecycle.tool == ContainerTool::Compose;
    let has_rules = match lifecycle.action {
        LifecycleAction::Logs => false,
        LifecycleAction::Pause => !lifecycle.is_signal,
        LifecycleAction::Stop | LifecycleAction::Kill | LifecycleAction::Segfault => true,
        _ => is_compose || lifecycle.grace.is_some(),
    };
    has_rules.then_some(ContainerRules { grace: lifecycle.grace, is_compose })
}

/// Returns the step for a command such as `docker stop`, and the duration after its `for`.
fn lifecycle_step(
    lifecycle: &LifecycleCommand,
    line: &Line,
    directory: &NodeDirectory,
) -> Result<(Step, Option<Span>), Diagnostic> {
    let verb = Word { text: lifecycle.action.verb().to_owned(), ..lifecycle.subcommand.clone() };
    let words = [std::slice::from_ref(&verb), &lifecycle.operands].concat();
    let (words, duration) = timing::split_duration(&words)?;

    let mut cursor = Cursor::new(line, &words[1..], directory);
    let mut step = match lifecycle.action {
        LifecycleAction::Logs => Step::Log(process::nodes_or_all(&mut cursor)?),
        LifecycleAction::Restart => process::restart(&mut cursor, &verb)?,
        _ => process::parse(&mut cursor, &verb)?,
    };
    cursor.finish()?;
    command::attach_filters(&mut step, &lifecycle.pipes)?;
    Ok((step, duration))
}
