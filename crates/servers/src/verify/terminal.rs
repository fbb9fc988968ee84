//! Drives the real redis-cli through a pseudo-terminal.

use std::collections::VecDeque;

use crate::real::RealError;
use crate::real::allowlist::NotAllowed;
use crate::real::checked::CheckedCli;
use crate::verify::addresses::AddressBook;
use crate::verify::cluster::RealCluster;
use sim_engine::admin::ExitCode;
use sim_runner::runner::Halt;
use sim_runner::runner::interpreter::run_pipeline;
use sim_runner::runner::record::Ending;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::shell::FilterOutput;
use sim_scenario::source::ByteSpan;
use sim_scenario::step::{CliRunMode, RedisCli, TypedLine};
use sim_store::time::{Span, Time};

/// A running redis-cli. It must be polled, because each line of input is only sent after a prompt.
pub(super) struct RealTerminal {
    cli: RedisCli,
    /// The location of the step in the scenario file.
    pub(super) span: ByteSpan,
    program: CheckedCli,
    pending_input: VecDeque<TypedLine>,
    /// The simulated time it takes to type one line.
    typing: Span,
    typed_at: Option<Time>,
    /// The output offset just past the last answered prompt.
    answered: usize,
    /// True if redis-cli is still waiting for EOF.
    awaits_end: bool,
    /// A prompt that appeared after the script ran out of input.
    unanswered: Option<String>,
    pub(super) is_running: bool,
}

impl RealTerminal {
    pub(super) fn start(
        cluster: &RealCluster<'_>,
        cli: &RedisCli,
        span: ByteSpan,
        typing: Span,
    ) -> Result<RealTerminal, RealError> {
        let mut cli = cluster.addresses.redis_cli(cli);
        Ok(RealTerminal {
            span,
            program: cluster.start_client(&cli)?,
            awaits_end: cli.is_session() || cli.reads_argument(),
            pending_input: std::mem::take(&mut cli.typed).into(),
            typing,
            typed_at: None,
            answered: 0,
            unanswered: None,
            is_running: true,
            cli,
        })
    }

    /// Returns true for a background job whose input has all been typed.
    pub(super) fn can_move_to_background(&self) -> bool {
        self.cli.manner == CliRunMode::Background && self.pending_input.is_empty()
    }

    /// Answers a prompt, if there is one.
    pub(super) fn poll(&mut self, now: Time) -> Result<(), NotAllowed> {
        self.is_running = self.program.exit_code().is_none() && self.unanswered.is_none();
        let screen = self.program.screen_text();
        if !self.is_running || !self.wants_input(&screen) {
            return Ok(());
        }

        // Typing a line takes time, which counts from the first poll that sees the prompt.
        if !self.pending_input.is_empty() {
            let typed_at = *self.typed_at.get_or_insert(now + self.typing);
            if now < typed_at {
                return Ok(());
            }
        }
        self.typed_at = None;
        self.answered = screen.len();

        if let Some(line) = self.pending_input.pop_front() {
            self.program.type_line(&line.text)?;
        } else if self.awaits_end {
            self.awaits_end = false;
            self.program.end_input();
        } else {
            let prompt = screen.lines().last().unwrap_or_default();
            self.unanswered = Some(prompt.to_owned());
        }
        Ok(())
    }

    fn wants_input(&self, screen: &str) -> bool {
        // redis-cli does not print a prompt when it reads an argument from stdin.
        if self.cli.reads_argument() && self.awaits_end {
            return true;
        }
        let has_new_output = screen.len() > self.answered;
        has_new_output && is_prompt(screen, self.cli.is_session())
    }

    /// Returns the output, translated to the scenario's addresses, and the exit code of the
    /// pipeline.
    pub(super) fn finish(mut self, addresses: &AddressBook) -> Result<(String, u8), Halt> {
        if let Some(question) = self.unanswered {
            let failure = Diagnostic::new("an answer is missing", self.span, question);
            return Err(Halt::Failed(Ending::Impossible, failure));
        }

        let code = self.program.exit_code().and_then(|code| u8::try_from(code).ok());
        let (screen, piped) = self.program.into_output();
        let screen = addresses.text(&screen);

        if let Some(unread) = self.pending_input.pop_front() {
            let message = "redis-cli exited before it read this input";
            let last_line = screen.lines().last().unwrap_or_default().to_owned();
            let failure = Diagnostic::new(message, unread.span, last_line);
            return Err(Halt::Failed(Ending::Impossible, failure));
        }

        let unfiltered = FilterOutput {
            output: addresses.text(&piped).into_bytes(),
            code: ExitCode(code.unwrap_or(255)),
        };
        let filtered = run_pipeline(&self.cli.filters, unfiltered);
        Ok((screen + &String::from_utf8_lossy(&filtered.output), filtered.code.0))
    }
}

/// Returns true if the output ends with a redis-cli prompt.
fn is_prompt(shown: &str, is_session: bool) -> bool {
    let last = shown.rsplit('\n').next().unwrap_or_default();
    is_session && last.ends_with("> ")
        || last.ends_with("? ")
        || last.ends_with("accept): ")
        || last.starts_with("Source node #") && last.ends_with(": ")
}
