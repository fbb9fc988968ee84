//! The prompt at which the exercises of lessons and challenges are solved.
//!
//! *Architecture invariant:* the only state is the list of accepted lines. The scenario is run again
//! from its start for each line, so a line that fails leaves no trace.

mod replay;

use std::io::{self, BufRead as _, IsTerminal as _, Read as _};

use crate::cli::error::{CliError, CliResult};
use crate::cli::prompt::replay::ExerciseReplay;
pub(super) use crate::cli::prompt::replay::{STOP_MARKER, StepRejection};
use sim_analysis::report::LessonWriter;
use sim_core::{Span, Time};
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;
use sim_scenario::text;

pub(super) const RESTART_COMMAND: &str = "start over";
/// Ends the prompt if redirected input is endless, as that of `yes` is.
const PIPED_LINES_MAX: usize = 500;
const LINE_BYTES_MAX: u64 = 1 << 20;
/// The virtual time after which a line is abandoned, such as a command to a paused node.
const LINE_DURATION_MAX: Span = Span::secs(600);

const HELP: &str = "  kill 7000        run a step; `sim help steps` lists them
  on 7001 get b    send a Redis command to a node
  wait 5s          let time pass
  status           show the role and state of each node
  undo             take back the last step
  start over       go back to the beginning (in a lesson, to your prediction)
  done             leave this prompt";
const GOAL_HELP: &str = "  check            run to the end and check the goal";

/// A cluster that the user can act on, with an optional goal.
pub(super) trait Exercise {
    /// Returns the run in which the user has typed `lines`. Its script must reach the comment
    /// [`STOP_MARKER`] after them.
    fn plan(&self, lines: &[String]) -> Result<Plan, StepRejection>;

    fn has_goal(&self) -> bool;

    /// Prints the verdict on `lines`, and returns true if they reach the goal.
    fn check(&self, lines: &[String], writer: &mut LessonWriter<'_>) -> CliResult<bool>;
}

/// The state of the goal when the user left the prompt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PromptExit {
    NotAttempted,
    Solved,
    Unsolved,
}

pub(super) struct ExercisePrompt<'e> {
    exercise: &'e dyn Exercise,
    lines: Vec<String>,
    current: ExerciseReplay,
    /// True if the current lines have been checked without success.
    is_checked: bool,
}

impl<'e> ExercisePrompt<'e> {
    /// Runs the exercise's setup.
    pub(super) fn open(exercise: &'e dyn Exercise) -> Result<ExercisePrompt<'e>, StepRejection> {
        let current = ExerciseReplay::of(&exercise.plan(&[])?, None)?;
        Ok(ExercisePrompt { exercise, lines: Vec::new(), current, is_checked: false })
    }

    /// Executes lines from standard input until the user leaves or reaches the goal.
    pub(super) fn run(mut self, writer: &mut LessonWriter<'_>) -> CliResult<PromptExit> {
        let has_goal = self.exercise.has_goal();
        let usage = if has_goal {
            "Type one step per line, then `check`. You can also type `help` or `done`."
        } else {
            "Type one step per line. You can also type `help` or `done`."
        };
        writeln!(writer.out)?;
        writer.paragraph(usage)?;

        let lines_max = if io::stdin().is_terminal() { usize::MAX } else { PIPED_LINES_MAX };
        for count in 0.. {
            if count == lines_max {
                writer.paragraph(&format!("Stopped reading after {lines_max} lines."))?;
                break;
            }
            let prompt = format!("{}> ", self.current.clock());
            let Some(line) = read_line(&prompt, writer.out)? else { break };
            match line.to_lowercase().as_str() {
                "" => {}
                "done" | "exit" | "quit" | "q" => break,
                "help" | "?" if has_goal => writeln!(writer.out, "{HELP}\n{GOAL_HELP}")?,
                "help" | "?" => writeln!(writer.out, "{HELP}")?,
                "status" => self.current.print_status(writer)?,
                "undo" => self.undo(writer)?,
                "check" if !has_goal => writer.paragraph("This exercise has no goal to check.")?,
                "check" => {
                    if self.exercise.check(&self.lines, writer)? {
                        return Ok(PromptExit::Solved);
                    }
                    self.is_checked = true;
                    writer.paragraph("Add more steps, or type `undo` or `start over`.")?;
                }
                RESTART_COMMAND => self.restart(writer)?,
                _ => self.execute(line, writer)?,
            }
        }

        self.leave(writer)
    }

    /// Checks the last attempt, unless the user has already done so.
    fn leave(&self, writer: &mut LessonWriter<'_>) -> CliResult<PromptExit> {
        if self.is_checked {
            return Ok(PromptExit::Unsolved);
        }
        if !self.exercise.has_goal() || current_attempt(&self.lines).is_empty() {
            return Ok(PromptExit::NotAttempted);
        }

        let is_solved = self.exercise.check(&self.lines, writer)?;
        Ok(if is_solved { PromptExit::Solved } else { PromptExit::Unsolved })
    }

    fn execute(&mut self, line: String, writer: &mut LessonWriter<'_>) -> io::Result<()> {
        let lines = [&self.lines[..], &[line]].concat();
        match self.replay_lines(lines, Some(self.current.now + LINE_DURATION_MAX)) {
            Ok(previous) => self.current.print_since(&previous, writer),
            Err(rejection) => writer.paragraph(&format!("Ignored: {rejection}")),
        }
    }

    fn undo(&mut self, writer: &mut LessonWriter<'_>) -> io::Result<()> {
        let mut lines = self.lines.clone();
        let Some(last) = lines.pop() else { return writer.paragraph("There is nothing to undo.") };
        match self.replay_lines(lines, None) {
            Ok(_) => writer.paragraph(&format!("Took back `{last}`.")),
            Err(rejection) => writer.paragraph(&format!("Ignored: {rejection}")),
        }
    }

    /// Starting over is recorded as a line, so that it can be undone too.
    fn restart(&mut self, writer: &mut LessonWriter<'_>) -> io::Result<()> {
        let lines = [&self.lines[..], &[RESTART_COMMAND.to_owned()]].concat();
        match self.replay_lines(lines, None) {
            Ok(_) => self.current.print_status(writer),
            Err(rejection) => writer.paragraph(&format!("Ignored: {rejection}")),
        }
    }

    /// Accepts `lines` if they run without an error, and returns the previous state.
    fn replay_lines(
        &mut self,
        lines: Vec<String>,
        deadline: Option<Time>,
    ) -> Result<ExerciseReplay, StepRejection> {
        let replay = ExerciseReplay::of(&self.exercise.plan(&lines)?, deadline)?;
        self.lines = lines;
        self.is_checked = false;
        Ok(std::mem::replace(&mut self.current, replay))
    }
}

/// Returns the lines after the last [`RESTART_COMMAND`].
pub(super) fn current_attempt(lines: &[String]) -> &[String] {
    lines.rsplit(|line| line == RESTART_COMMAND).next().unwrap_or_default()
}

/// Prints a prompt and reads a line. Returns `None` at the end of the input.
pub(super) fn read_line(prompt: &str, out: &mut dyn io::Write) -> CliResult<Option<String>> {
    write!(out, "{prompt}")?;
    out.flush()?;

    let mut bytes = Vec::new();
    if io::stdin().lock().take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes)? == 0 {
        writeln!(out)?;
        return Ok(None);
    }
    // Lines are split before they are decoded, which rules out UTF-16.
    if bytes.contains(&0) && !io::stdin().is_terminal() {
        writeln!(out)?;
        let message = "standard input has a zero byte, so it is not UTF-8 text";
        return Err(CliError::usage(message, "save the input as UTF-8"));
    }
    let line = text::decode_verbatim(&bytes).0.trim().to_owned();
    // A terminal has already echoed the line.
    if !io::stdin().is_terminal() {
        writeln!(out, "{}", Escaped(&line))?;
    }
    Ok(Some(line))
}
