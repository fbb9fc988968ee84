//! Prints single frames, and selects the frames that summarise a run.

use std::io::{self, Write};

use crate::cli::terminal::width;
use crate::cli::watch::frame::{COLUMNS_MIN, FrameSize, Viewport, WatchedRun, legend};
use crate::cli::watch::lanes::Lanes;
use crate::cli::watch::line::StyledLine;
use crate::cli::watch::timing::NEW_MASTER;
use sim_analysis::trace::{Playback, RowContent};
use sim_core::{Span, Time};

/// The maximum number of frames in a summary.
const KEY_FRAMES: usize = 3;
/// The labels of the milestones that a summary may show, the most important first.
const MILESTONES: [&str; 3] = [NEW_MASTER, "marked FAIL", "first PFAIL"];
/// Faults and commands that are closer together than this count as one action.
const PHASE_MIN: Span = Span::millis(500);
/// The minimum time between a milestone and any other frame of a summary.
const SPACING_MIN: Span = Span::millis(200);

/// Prints frames of one run at the width of standard output.
pub(in crate::cli) struct FramePrinter<'r> {
    run: &'r WatchedRun<'r>,
    playback: Playback<'r>,
    lanes: Lanes,
    columns: usize,
}

impl<'r> FramePrinter<'r> {
    pub(in crate::cli) fn of(run: &'r WatchedRun<'r>) -> FramePrinter<'r> {
        let columns = width().columns().max(COLUMNS_MIN);
        FramePrinter { run, playback: Playback::of(run.trace), lanes: Lanes::default(), columns }
    }

    /// Prints the frame for time `at`, with the title and the legend.
    pub(in crate::cli) fn frame(&mut self, at: Time, out: &mut dyn Write) -> io::Result<()> {
        write_lines(&self.lines(at, false), out)
    }

    /// Prints the frame for time `at`, without the title and the legend.
    pub(in crate::cli) fn excerpt(&mut self, at: Time, out: &mut dyn Write) -> io::Result<()> {
        write_lines(&self.lines(at, true), out)
    }

    pub(in crate::cli) fn legend(&self, out: &mut dyn Write) -> io::Result<()> {
        write_lines(&legend(self.columns), out)
    }

    fn lines(&mut self, at: Time, is_excerpt: bool) -> Vec<StyledLine> {
        let viewport = Viewport {
            position: self.run.pace.position_at(at),
            at: Some(at),
            ..Viewport::default()
        };
        let size = FrameSize { columns: self.columns, lines: None, is_excerpt };
        self.run.frame(viewport, &mut self.playback, &mut self.lanes, size)
    }
}

fn write_lines(lines: &[StyledLine], out: &mut dyn Write) -> io::Result<()> {
    lines.iter().try_for_each(|line| writeln!(out, "{}", line.text().trim_end()))
}

impl WatchedRun<'_> {
    /// Returns the times of a few frames that summarise the run after `from`, in ascending order.
    ///
    /// The end of the run is always included. The state just before a further fault or command
    /// comes next, because it shows what the previous one led to. Milestones fill the rest.
    pub(in crate::cli) fn key_times(&self, from: Time) -> Vec<Time> {
        let mut times = vec![self.trace.ended_at];

        let actions = self.action_times(from);
        for (&previous, &next) in actions.iter().zip(actions.iter().skip(1)) {
            if next >= previous + PHASE_MIN {
                let just_before_next = Time(next.0 - 1);
                times.push(just_before_next);
            }
        }

        for name in MILESTONES {
            let milestone =
                self.moments.iter().find(|moment| moment.at >= from && moment.name == Some(name));
            let Some(milestone) = milestone else { continue };
            let is_distinct =
                times.iter().all(|time| time.0.abs_diff(milestone.at.0) >= SPACING_MIN.0);
            if is_distinct {
                times.push(milestone.at);
            }
        }

        // The candidates were added in order of importance.
        times.truncate(KEY_FRAMES);
        times.sort_unstable();
        times
    }

    /// Returns the times of the faults and commands, starting at `from`.
    fn action_times(&self, from: Time) -> Vec<Time> {
        use RowContent::{Fault, Input, ProcessDown, ProcessUp};
        let rows = self.timeline.rows.iter().filter(|row| row.at >= from);
        let actions = rows.filter(|row| {
            matches!(row.content, Input(_) | Fault(_) | ProcessDown(..) | ProcessUp(..))
        });
        actions.map(|row| row.at).collect()
    }
}
