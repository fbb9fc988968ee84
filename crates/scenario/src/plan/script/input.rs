//! Gives each line of input to its redis-cli step.

use crate::diagnostic::Diagnostic;
use crate::plan::script::session::{
    InputMark, InputReceiver, InterveningSteps, Session, command_name,
};
use crate::plan::script::terminal::SessionToOpen;
use crate::plan::script::{Nesting, StepReader};
use crate::plan::{LineContext, PlannedStep};
use crate::source::ByteSpan;
use crate::step::{self, CliRunMode, Command, Entry, InputLine, Step, is_routed};
use crate::template;
use crate::words::Line;

impl StepReader<'_, '_> {
    /// Attaches a line that starts with `> ` to its step, after opening a session for it if necessary.
    pub(super) fn add_input(
        &mut self,
        written: &Line,
        input: &Line,
        mark: &InputMark,
        nesting: Nesting,
        steps: &mut Vec<PlannedStep>,
    ) -> Result<(), Diagnostic> {
        if let Some(error) = self.placeholder_error(input, nesting) {
            return Err(error);
        }
        // This rejects a line break.
        let entry = step::parse(input, self.context)?;
        let Entry::Input(text) = &entry else { unreachable!("the line starts with `> `") };
        let mut typed = InputLine::new(text.clone(), input.full_span());
        self.earlier_lines.push(input.text.clone());

        if let Some(open) = self.terminal.session_for_input(input, mark, steps) {
            self.open_session(open, &typed, mark, nesting, steps)?;
        }
        let session = self.terminal.session.as_ref().and_then(|session| session.receiver(steps));
        let Some(receiver) = session.or_else(|| InputReceiver::adjacent(steps)) else {
            return Err(unexpected_input(typed, steps.last()));
        };

        let cli = receiver.cli;
        let warnings =
            self.ambiguity_warnings(written, input, &entry, cli.reads_argument(), nesting);
        self.reader.warnings.extend(warnings);
        if cli.is_session() {
            self.note_comment_in_session(input);
        }
        if let InputMark::Prompt { host, port } = mark {
            typed.prompt_node = cli.prompt_node(host, *port, self.context.roster);
        }

        let InputReceiver { index, gap, wait, .. } = receiver;
        if let Some(wait) = wait {
            steps.remove(wait);
            typed.follows_auto_wait = true;
        }
        let planned = &mut steps[index];
        if *mark == InputMark::None && self.is_session_input(planned)
            || gap == InterveningSteps::Idle && wait.is_none()
        {
            planned.context = LineContext::HasImplicitParts;
        }
        self.terminal.record_input(planned, &typed, mark);
        self.attach(typed, planned, nesting);
        Ok(())
    }

    /// Returns true if `planned` is the open session, and takes commands without `> `.
    fn is_session_input(&self, planned: &PlannedStep) -> bool {
        self.terminal.session.as_ref().is_some_and(|it| it.is_pasted && it.span == planned.span)
    }

    fn attach(&self, typed: InputLine, planned: &mut PlannedStep, nesting: Nesting) {
        let expanded = template::expand(&typed.text, |name| self.sample_value(name, nesting));
        planned.has_runtime_placeholders |= expanded.text != typed.text;
        if let Step::Command(Command::RedisCli(cli)) = &mut planned.step {
            cli.stdin.push(typed);
        }
    }

    /// Adds the step of a session whose first line is `typed`.
    fn open_session(
        &mut self,
        SessionToOpen { statement, original }: SessionToOpen,
        typed: &InputLine,
        mark: &InputMark,
        nesting: Nesting,
        steps: &mut Vec<PlannedStep>,
    ) -> Result<(), Diagnostic> {
        let has_options = statement.invocation().is_some_and(|cli| !cli.has_only_server());
        let has_settings = original.as_ref().is_some_and(|original| !original.settings.is_empty());
        let context = if has_options || has_settings {
            LineContext::HasImplicitParts
        } else {
            LineContext::Independent
        };
        let mut planned = self.plan_step(&statement, &statement.line, context, nesting)?.0;
        self.terminal.record_step(&statement, &planned, &statement.line);

        if let Some(original) = original {
            self.note_lost_state(&original, typed, mark);
            if let Some(session) = &mut self.terminal.session {
                session.inherit(&original);
            }
            for (name, setting) in original.settings {
                if name != command_name(typed) {
                    self.attach(setting, &mut planned, nesting);
                }
            }
        }
        steps.push(planned);
        Ok(())
    }

    /// Adds a note if a copy of a session may differ from the original.
    fn note_lost_state(&mut self, original: &Session, typed: &InputLine, mark: &InputMark) {
        if original.is_in_transaction {
            let text = "the session is opened again here, which ends its MULTI or WATCH";
            self.note_at(&typed.span, text);
        } else if original.may_have_moved
            && *mark == InputMark::None
            && !is_routed(&typed.words())
            && let Some(node) = original.node
        {
            let name = self.context.roster.name(node);
            let text = format!(
                "`{0}` is sent to {name}, where the session is opened again, although a key may have \
                 redirected it; to choose the node, write `on NODE {0}`",
                typed.text
            );
            self.note_at(&typed.span, &text);
        }
    }

    /// Adds a note if a Redis command looks like the input of a session, but is a step.
    pub(super) fn note_command_outside_session(
        &mut self,
        planned: &PlannedStep,
        steps: &[PlannedStep],
    ) {
        let Step::Command(Command::RedisCli(cli)) = &planned.step else { return };
        let Some(session) = &self.terminal.session else { return };
        if cli.mode != CliRunMode::Direct(None) || cli.targets.is_some() {
            return;
        }

        let reason = if session.awaits_bare_input(steps) && !session.is_pasted {
            "a session's input follows it directly, and starts with `> `"
        } else if session.is_pasted && session.is_inactive && !is_routed(cli.command()) {
            "another redis-cli, or the end of its server, has closed that session"
        } else {
            return;
        };
        // One note for each session is enough.
        if self.noted_session.as_ref() == Some(&session.span) {
            return;
        }
        self.noted_session = Some(session.span.clone());
        let text = format!(
            "`{}` is sent to the first running node, not to the session before it; {reason}",
            planned.text
        );
        self.note_at(&planned.span, &text);
    }

    /// Adds a note if the input of a session has an argument that looks like a comment.
    fn note_comment_in_session(&mut self, input: &Line) {
        if !input.text.contains('#') {
            return;
        }
        let words = input.words().unwrap_or_default();
        if let Some(comment) = words.iter().find(|word| input.text[word.at..].starts_with('#')) {
            let text = format!(
                "`{}` is sent as an argument, because a redis-cli session has no comments; remove it \
                 or quote it",
                comment.text
            );
            self.note_at(&input.span, &text);
        }
    }

    pub(super) fn note_at(&mut self, span: &ByteSpan, text: &str) {
        let place = self.source.location(span.start);
        self.reader.note(Some(format!("{}:{}: {text}", place.name, place.line)));
    }
}

fn unexpected_input(typed: InputLine, step: Option<&PlannedStep>) -> Diagnostic {
    let message = "no redis-cli is waiting for this input";
    let program = typed.text.split(' ').next().unwrap_or_default();
    let hint = if program == "redis-cli" || step::is_container_tool(program) {
        "remove the `> `, which marks the input of redis-cli, not a shell's prompt"
    } else {
        "a line that starts with `> ` must follow a redis-cli step"
    };
    let error = Diagnostic::new(message, typed.span, "unexpected input line").hint(hint);
    match step {
        Some(step) => error.with_secondary(step.span.clone(), "this step does not read input"),
        None => error,
    }
}
