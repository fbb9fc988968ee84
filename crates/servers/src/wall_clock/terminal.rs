//! Drives the real redis-cli through a pseudo-terminal.

use std::collections::VecDeque;

use crate::process::RealServerError;
use crate::process::allowlist::NotAllowed;
use crate::process::checked::CheckedCli;
use crate::wall_clock::addresses::AddressMap;
use crate::wall_clock::cluster::RealCluster;
use sim_core::{Span, Time};
use sim_engine::redis_cli::ExitCode;
use sim_runner::interpreter::{run_pipeline, unread_input_hint};
use sim_runner::{Ending, Halt};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::step::{CliRunMode, InputLine, RedisCli};
use sim_scenario::{ByteSpan, FilterOutput};

/// A running redis-cli. It must be polled, because each line of input is only sent after a prompt.
pub(crate) struct RealTerminal {
    cli: RedisCli,
    /// The invocation with the scenario's addresses.
    original: RedisCli,
    /// The location of the step in the scenario file.
    pub(crate) span: ByteSpan,
    program: CheckedCli,
    pending_input: VecDeque<InputLine>,
    /// The simulated time it takes to type one line.
    typing_time: Span,
    typing_ends_at: Option<Time>,
    /// The output offset just past the last answered prompt.
    answered_screen_len: usize,
    /// True if redis-cli is still waiting for EOF.
    awaits_eof: bool,
    /// A prompt that appeared after the script ran out of input.
    unanswered_prompt: Option<String>,
    pub(crate) is_running: bool,
}

pub(crate) struct FinishedCli {
    pub(crate) cli: RedisCli,
    pub(crate) text: String,
    /// The input of the pipeline.
    pub(crate) piped_output: String,
    pub(crate) exit_code: u8,
}

impl RealTerminal {
    /// Starts redis-cli for the step at `span`. Each line of input takes `typing_time` to enter.
    pub(crate) fn start(
        cluster: &RealCluster<'_>,
        cli: &RedisCli,
        span: ByteSpan,
        typing_time: Span,
    ) -> Result<RealTerminal, RealServerError> {
        let original = cli.clone();
        let mut cli = cluster.addresses.redis_cli_to_real(cli);
        Ok(RealTerminal {
            span,
            program: cluster.start_client(&cli)?,
            awaits_eof: cli.is_session() || cli.reads_argument(),
            pending_input: std::mem::take(&mut cli.stdin).into(),
            typing_time,
            typing_ends_at: None,
            answered_screen_len: 0,
            unanswered_prompt: None,
            is_running: true,
            cli,
            original,
        })
    }

    /// Returns true for a background job whose input has all been typed.
    pub(crate) fn can_move_to_background(&self) -> bool {
        self.cli.mode == CliRunMode::Background && self.pending_input.is_empty()
    }

    /// Updates `is_running`, and answers a new prompt with the next line of input or with EOF. A
    /// prompt for which no input is left ends the session.
    pub(crate) fn poll(&mut self, now: Time) -> Result<(), NotAllowed> {
        self.is_running = self.program.exit_code().is_none() && self.unanswered_prompt.is_none();
        let screen = self.program.screen_text();
        if !self.is_running || !self.wants_input(&screen) {
            return Ok(());
        }

        // Typing a line takes time, which counts from the first poll that sees the prompt.
        if !self.pending_input.is_empty() {
            let typing_ends_at = *self.typing_ends_at.get_or_insert(now + self.typing_time);
            if now < typing_ends_at {
                return Ok(());
            }
        }
        self.typing_ends_at = None;
        self.answered_screen_len = screen.len();

        if let Some(line) = self.pending_input.pop_front() {
            self.program.send_line(&line.text)?;
        } else if self.awaits_eof {
            self.awaits_eof = false;
            self.program.end_input();
        } else {
            let prompt = screen.lines().last().unwrap_or_default();
            self.unanswered_prompt = Some(prompt.to_owned());
        }
        Ok(())
    }

    fn wants_input(&self, screen: &str) -> bool {
        // redis-cli does not print a prompt when it reads an argument from stdin.
        if self.cli.reads_argument() && self.awaits_eof {
            return true;
        }
        let has_new_output = screen.len() > self.answered_screen_len;
        has_new_output && is_prompt(screen, self.cli.is_session())
    }

    /// Returns the output, translated to the scenario's addresses, and the exit code of the
    /// pipeline.
    pub(crate) fn finish(mut self, addresses: &AddressMap) -> Result<FinishedCli, Halt> {
        if let Some(question) = self.unanswered_prompt {
            let failure = Diagnostic::new("an answer is missing", self.span, question)
                .hint("answer in a step that starts with `> `");
            return Err(Halt::Failed(Ending::Impossible, failure));
        }

        let code = self.program.exit_code().and_then(|code| u8::try_from(code).ok());
        let (screen, piped_output) = self.program.into_output();
        let screen = addresses.text(&screen);

        if let Some(unread) = self.pending_input.into_iter().find(|line| !line.is_optional) {
            let message = "redis-cli exited before it read this input";
            let last_line = screen.lines().last().unwrap_or_default().to_owned();
            let failure = Diagnostic::new(message, unread.span, last_line)
                .hint(unread_input_hint(&screen, code != Some(0)));
            return Err(Halt::Failed(Ending::Impossible, failure));
        }

        let unfiltered = FilterOutput {
            output: addresses.text(&piped_output).into_bytes(),
            code: ExitCode(code.unwrap_or(255)),
        };
        let filtered = run_pipeline(&self.cli.filters, unfiltered);
        let text = screen + &String::from_utf8_lossy(&filtered.output);
        Ok(FinishedCli { cli: self.original, text, piped_output, exit_code: filtered.code.0 })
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
