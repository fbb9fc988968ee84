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
use sim_scenario::step::{RedisCli, TypedLine};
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

    pub(super) fn has_all_input(&self) -> bool {
        self.pending_input.is_empty()
    }

    /// Answers a prompt, if there is one.
    pub(super) fn poll(&mut self, now: Time) -> Result<(), NotAllowed> {
        self.is_running = self.program.exit_code().is_none() && self.unanswered.is_none();
        let shown = self.program.screen_text();
        // redis-cli does not print a prompt when it reads an argument from stdin.
        let wants_input = self.cli.reads_argument() && self.awaits_end
            || shown.len() > self.answered && is_prompt(&shown, self.cli.is_session());
        if !self.is_running || !wants_input {
            return Ok(());
        }
        if !self.has_all_input() && now < *self.typed_at.get_or_insert(now + self.typing) {
            return Ok(());
        }
        (self.answered, self.typed_at) = (shown.len(), None);
        match self.pending_input.pop_front() {
            Some(line) => self.program.type_line(&line.text)?,
            None if std::mem::take(&mut self.awaits_end) => self.program.end_input(),
            None => self.unanswered = Some(shown.lines().last().unwrap_or_default().to_owned()),
        }
        Ok(())
    }

    /// Returns the output, translated to the scenario's addresses, and the exit code of the
    /// pipeline.
    pub(super) fn finish(mut self, addresses: &AddressBook) -> Result<(String, u8), Halt> {
        let impossible = |message, span, label| {
            Err(Halt::Failed(Ending::Impossible, Diagnostic::new(message, span, label)))
        };
        if let Some(question) = self.unanswered {
            return impossible("an answer is missing", self.span, question);
        }
        let code = self.program.exit_code().and_then(|code| u8::try_from(code).ok());
        let (shown, piped) = self.program.into_output();
        let shown = addresses.text(&shown);
        if let Some(line) = self.pending_input.pop_front() {
            let last = shown.lines().last().unwrap_or_default().to_owned();
            return impossible("redis-cli exited before it read this input", line.span, last);
        }
        let output = addresses.text(&piped).into_bytes();
        let first = FilterOutput { output, code: ExitCode(code.unwrap_or(255)) };
        let ended = run_pipeline(&self.cli.filters, first);
        Ok((shown + &String::from_utf8_lossy(&ended.output), ended.code.0))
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
