//! The redis-cli of `after 1s interactive: redis-cli …`, which reads the lines of `after 2s > …`.
//! The playground's terminal consists of these steps.

use crate::halt::RunResult;
use crate::interpreter::terminals::{Terminal, TerminalHost, Terminals};
use crate::record::{Channel, CliProgress, Job, RecordEvent};
use sim_engine::CliId;
use sim_engine::redis_cli::CliStatus;
use sim_scenario::step::TerminalInput;

/// The exit code that a shell reports after SIGINT.
const INTERRUPTED: u8 = 130;

#[derive(Clone, Copy)]
pub(crate) struct InteractiveCli {
    pub(super) id: CliId,
    job: Job,
    is_at_prompt: bool,
}

impl Terminals {
    /// Returns true if a process only waits for the script to type a line.
    pub(crate) fn is_idle(&self, tool: CliId) -> bool {
        self.interactive.is_some_and(|cli| cli.id == tool && cli.is_at_prompt)
    }
}

impl dyn TerminalHost<'_> + '_ {
    /// Makes a process the reader of the delayed input. The previous reader ends if it is waiting
    /// for input. Otherwise, it can finish its work.
    pub(super) fn hand_over_input(&mut self, terminal: &Terminal) -> RunResult {
        let reader = InteractiveCli { id: terminal.cli_id, job: terminal.job, is_at_prompt: false };
        let Some(previous) = self.terminals_mut().interactive.replace(reader) else {
            return Ok(());
        };
        if !previous.is_at_prompt {
            self.end_input(previous.id);
            return Ok(());
        }

        // Its last prompt is left out, because it would appear below the new command.
        let mut abandoned = self.take_detached(previous.id);
        self.show_whole_lines(&mut abandoned)?;
        self.release(previous.id);
        let code = if abandoned.cli.is_session() { 0 } else { INTERRUPTED };
        self.emit(RecordEvent::Exited(previous.job, code))
    }

    /// Types into the interactive redis-cli.
    pub(crate) fn type_input(&mut self, input: &TerminalInput) -> RunResult {
        let reader = self.terminals().interactive;
        let Some(reader) = reader.filter(|cli| self.cli_processes().status(cli.id).is_alive())
        else {
            let label = "no interactive redis-cli is running";
            return self.script().fail_as_invalid("nothing reads this input", label);
        };

        let TerminalInput::Line(line) = input else {
            let mut terminal = self.take_detached(reader.id);
            self.show_output(&mut terminal)?;
            let echo = format!("{}\n", input.text());
            self.emit(RecordEvent::Output(reader.job, Channel::Stdout, echo))?;
            return self.interrupt(terminal);
        };
        self.terminals_mut().interactive = Some(InteractiveCli { is_at_prompt: false, ..reader });
        self.report_cli_progress(self.now(), reader.job, CliProgress::Received(&line.text));
        self.type_line(reader.id, &line.text);
        Ok(())
    }

    /// Shows the new lines of the interactive redis-cli, and reports when it reaches a prompt.
    pub(super) fn poll_interactive(&mut self) -> RunResult {
        let Some(reader) = self.terminals().interactive else { return Ok(()) };

        if !self.script().is_terminal_busy {
            let mut terminal = self.take_detached(reader.id);
            let outcome = self.show_whole_lines(&mut terminal);
            self.terminals_mut().detached.push(terminal);
            outcome?;
        }

        if !reader.is_at_prompt
            && let CliStatus::WaitingForInput { question } = self.cli_processes().status(reader.id)
        {
            self.terminals_mut().interactive =
                Some(InteractiveCli { is_at_prompt: true, ..reader });
            self.report_cli_progress(self.now(), reader.job, CliProgress::Prompted(&question));
        }
        Ok(())
    }

    /// Ends a process as Ctrl-C does.
    pub(super) fn interrupt(&mut self, mut terminal: Terminal) -> RunResult {
        self.show_output(&mut terminal)?;
        self.release(terminal.cli_id);
        self.emit(RecordEvent::Exited(terminal.job, INTERRUPTED))
    }

    fn take_detached(&mut self, tool: CliId) -> Terminal {
        let detached = &mut self.terminals_mut().detached;
        let index = detached.iter().position(|terminal| terminal.cli_id == tool);
        detached.remove(index.expect("the interactive redis-cli is detached"))
    }
}
