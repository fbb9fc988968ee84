//! The terminal of a redis-cli that is in a redirection loop.

use crate::halt::{Halt, RunResult};
use crate::interpreter::terminals::{Terminal, TerminalHost};
use crate::interpreter::{Backend, RedirectLoop};
use crate::record::Ending;
use sim_scenario::step::InputLine;

impl dyn TerminalHost<'_> + '_ {
    /// Advances time while redis-cli is in a redirection loop. If the loop is endless, only its
    /// beginning is shown, and the error points at `line`.
    pub(super) fn follow_foreground_loop(
        &mut self,
        terminal: &mut Terminal,
        line: Option<&InputLine>,
    ) -> RunResult {
        if self.awaited_redirect_loop(false).is_none() {
            return Ok(());
        }
        self.take_printed(terminal);
        let beginning = terminal.buffered.len();

        let mut outcome = (self as &mut dyn Backend<'_>).follow_redirect_loop(false);
        if let Err(Halt::Failed(Ending::Limit, failure)) = &mut outcome {
            self.take_printed(terminal);
            if terminal.buffered.drain(beginning..).count() > 0 {
                failure.message.push_str("; only the first redirections are shown");
            }
            failure.span = line.map_or(&terminal.span, |line| &line.span).clone();
        }
        outcome
    }

    /// Implements [`Backend::redirect_loop`] for the backends that simulate redis-cli.
    pub fn awaited_redirect_loop(&self, in_background: bool) -> Option<RedirectLoop> {
        RedirectLoop::of(self.cli_processes(), self.terminals().awaited_id(in_background)?)
    }
}
