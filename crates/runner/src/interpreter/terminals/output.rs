//! Reads the output of redis-cli and reports it, through its pipeline if it has one.

use crate::halt::RunResult;
use crate::interpreter::run_pipeline;
use crate::interpreter::terminals::{OutputPosition, Terminal, TerminalHost};
use crate::record::{Channel, CliProgress, Job, RecordEvent};
use sim_core::Time;
use sim_engine::redis_cli::{ExitCode, TextSource};
use sim_scenario::FilterOutput;

/// Output from one source, with the time at which it was printed.
#[derive(Clone)]
pub(super) struct OutputPiece {
    at: Time,
    source: TextSource,
    text: String,
}

impl dyn TerminalHost<'_> + '_ {
    pub(super) fn report_cli_progress(&mut self, at: Time, job: Job, progress: CliProgress<'_>) {
        if let Some(sink) = self.sink() {
            sink.hooks().cli_progress(at, job, progress);
        }
    }

    /// Runs redis-cli's output through its pipeline and shows the result.
    ///
    /// Returns the exit code of the pipeline, or redis-cli's own `code` if there is no pipeline.
    pub(super) fn end_pipe(
        &mut self,
        terminal: &mut Terminal,
        code: ExitCode,
    ) -> RunResult<ExitCode> {
        if terminal.cli.filters.is_empty() {
            return Ok(code);
        }

        let output: Vec<u8> = self.cli_processes().with_output(terminal.cli_id, |chunks| {
            let stdout = chunks.iter().filter(|chunk| chunk.source == TextSource::Stdout);
            stdout.flat_map(|chunk| chunk.text.iter().copied()).collect()
        });
        terminal.piped = String::from_utf8_lossy(&output).into_owned();

        // The sink may replace the input of the pipeline. That only changes the text that is shown:
        // `expect output` and the exit code are based on the actual output.
        let replacement = self.pipe_input(&output);
        let actual = run_pipeline(&terminal.cli.filters, FilterOutput { output, code });
        terminal.output.push_str(&String::from_utf8_lossy(&actual.output));

        let shown = match replacement {
            Some(output) => {
                run_pipeline(&terminal.cli.filters, FilterOutput { output, code }).output
            }
            None => actual.output,
        };
        if !shown.is_empty() {
            let text = String::from_utf8_lossy(&shown).into_owned();
            self.emit(RecordEvent::Output(terminal.job, Channel::Stdout, text))?;
        }
        Ok(actual.code)
    }

    /// Shows the output that redis-cli has produced since the last call.
    pub(super) fn show_output(&mut self, terminal: &mut Terminal) -> RunResult {
        if terminal.job == Job::Background
            && self.cli_processes().status(terminal.cli_id).is_alive()
        {
            return self.show_whole_lines(terminal);
        }
        self.take_printed(terminal);
        self.print_buffered(terminal, Vec::new())
    }

    /// Like `show`, but holds back an unfinished line, such as a prompt.
    pub(super) fn show_whole_lines(&mut self, terminal: &mut Terminal) -> RunResult {
        self.take_printed(terminal);
        let rest = take_partial_line(&mut terminal.buffered);
        self.print_buffered(terminal, rest)
    }

    /// Prints the buffered output and replaces it with `rest`.
    pub(super) fn print_buffered(
        &mut self,
        terminal: &mut Terminal,
        rest: Vec<OutputPiece>,
    ) -> RunResult {
        for OutputPiece { at, source, text } in std::mem::replace(&mut terminal.buffered, rest) {
            if source == TextSource::Stdout && !terminal.cli.filters.is_empty() {
                continue;
            }
            terminal.output.push_str(&text);
            self.report_cli_progress(at, terminal.job, CliProgress::Printed);
            self.emit(match source {
                TextSource::Stdout => RecordEvent::Output(terminal.job, Channel::Stdout, text),
                TextSource::Stderr => RecordEvent::Output(terminal.job, Channel::Stderr, text),
                TextSource::EchoedInput => {
                    RecordEvent::Typed(text.trim_end_matches('\n').to_owned())
                }
            })?;
        }
        Ok(())
    }

    /// Moves the output that has not been read yet into the terminal's buffer.
    pub(super) fn take_printed(&self, terminal: &mut Terminal) {
        self.cli_processes().with_output(terminal.cli_id, |chunks| {
            let Some(last) = chunks.last() else { return };

            // The chunk that was read last may have grown, so continue in the middle of it.
            let mut start = terminal.read_position.byte;
            for chunk in &chunks[terminal.read_position.chunk..] {
                let unread = &chunk.text[start..];
                if !unread.is_empty() {
                    let text = String::from_utf8_lossy(unread).into_owned();
                    terminal.buffered.push(OutputPiece {
                        at: chunk.at,
                        source: chunk.source,
                        text,
                    });
                }
                start = 0;
            }

            terminal.read_position =
                OutputPosition { chunk: chunks.len() - 1, byte: last.text.len() };
        });
    }
}

/// Removes and returns the text after the last newline.
fn take_partial_line(pieces: &mut Vec<OutputPiece>) -> Vec<OutputPiece> {
    let Some(last) = pieces.iter().rposition(|piece| piece.text.contains('\n')) else {
        return std::mem::take(pieces);
    };
    let mut rest = pieces.split_off(last + 1);
    let OutputPiece { at, source, text } = &mut pieces[last];
    let end = text.split_off(text.rfind('\n').map_or(0, |newline| newline + 1));
    if !end.is_empty() {
        rest.insert(0, OutputPiece { at: *at, source: *source, text: end });
    }
    rest
}
