//! Switches the terminal to full-screen mode, and restores it on exit or panic.

use std::io::{self, Write};
use std::panic;
use std::sync::Arc;

use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::terminal::{
    BeginSynchronizedUpdate, Clear, ClearType, DisableLineWrap, EnableLineWrap,
    EndSynchronizedUpdate, EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode,
    enable_raw_mode,
};
use crossterm::{execute, queue};

use crate::cli::watch::line::StyledLine;

/// A guard for full-screen mode that restores the terminal when dropped.
pub(super) struct Screen {
    has_colors: bool,
}

impl Screen {
    /// Enters raw mode and the alternate screen.
    pub(super) fn enter(has_colors: bool) -> io::Result<Screen> {
        // A panic exits without running destructors, so restore the terminal in the panic hook.
        // Otherwise the panic message would be printed to the alternate screen and lost.
        let report: Arc<dyn Fn(&panic::PanicHookInfo<'_>) + Send + Sync> =
            panic::take_hook().into();
        panic::set_hook(Box::new(move |bug| {
            restore_terminal();
            report(bug);
        }));
        enable_raw_mode()?;
        let screen = Screen { has_colors };
        execute!(io::stdout(), EnterAlternateScreen, DisableLineWrap, Hide)?;
        Ok(screen)
    }

    /// Replaces the contents of the screen with `lines`.
    pub(super) fn show(&self, lines: &[StyledLine], columns: usize) -> io::Result<()> {
        let mut out = io::stdout().lock();
        queue!(out, BeginSynchronizedUpdate)?;
        for (line, row) in lines.iter().zip(0..) {
            queue!(out, MoveTo(0, row))?;
            if self.has_colors {
                write!(out, "{}", line.text())?;
            } else {
                write!(out, "{}", anstream::adapter::strip_str(line.text()))?;
            }

            // Do not clear after a full line. The cursor stays on the last character, so clearing
            // would erase it.
            if line.width() < columns {
                queue!(out, Clear(ClearType::UntilNewLine))?;
                if usize::from(row) + 1 == lines.len() {
                    queue!(out, Clear(ClearType::FromCursorDown))?;
                }
            }
        }
        queue!(out, EndSynchronizedUpdate)?;
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore_terminal();
    }
}

/// Restores the terminal. Errors are ignored, since they mean that the terminal is gone.
fn restore_terminal() {
    let _ = execute!(io::stdout(), Show, EnableLineWrap, LeaveAlternateScreen);
    let _ = disable_raw_mode();
}
