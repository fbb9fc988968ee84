//! A progress line on stderr for long-running commands.
//!
//! The line appears after one second without output and is erased before anything else is printed.
//! It is drawn by a separate thread, because a single simulation step can take a long time. When
//! stderr is not a terminal, long-running commands log their progress at increasing intervals
//! instead.

use std::io::{self, IsTerminal as _, Write};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::cli::input::note;
use sim_core::Time;
use sim_runner::{
    CliStart, Record, RecordEvent, Silence, Sink, SinkHooks, StepProgress, Stopwatch,
};
use sim_scenario::plan::{Plan, PlannedStep};

/// The time without output after which the progress line appears.
const SHOW_DELAY: Duration = Duration::from_secs(1);
/// The delay before the first progress message when stderr is not a terminal. The interval doubles
/// after each message.
const FIRST_LOG_DELAY: Duration = Duration::from_secs(10);
/// The maximum interval between progress messages in a log.
const LOG_INTERVAL_MAX: Duration = Duration::from_secs(600);
/// The interval at which the progress line is redrawn.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// The position of a run's indicator once the run has ended.
const ANALYSING: u64 = u64::MAX;

/// Whether this is a build such as that of `cargo run`. No optimised profile has debug assertions.
const IS_UNOPTIMISED: bool = cfg!(debug_assertions);
/// The number of runs from which an unoptimised build usually needs several seconds.
const SLOW_BUILD_RUNS_MIN: usize = 50;
/// The number of nodes from which a single fault can take minutes to simulate.
const SLOW_BUILD_NODES_MIN: usize = 500;

/// Calls [`note_slow_build`] if there are many runs to do.
pub(super) fn note_slow_build_for(runs: usize) {
    if runs >= SLOW_BUILD_RUNS_MIN {
        note_slow_build();
    }
}

/// Recommends an optimised build on stderr, unless this is one. Call it before long work.
pub(super) fn note_slow_build() {
    if IS_UNOPTIMISED {
        note(
            "this build is unoptimised and about ten times slower; \
             use `cargo run --release --` or `cargo install --locked --path .`",
        );
    }
}

/// A progress indicator that is active until it is dropped.
pub(super) struct Progress {
    /// The amount of work done, in units chosen by the caller.
    position: Arc<AtomicU64>,
    line: Arc<ProgressLine>,
    /// Whether stdout is also a terminal, in which case normal output can overwrite the progress
    /// line.
    shares_terminal: bool,
    /// The time since the work began, which may have had earlier indicators.
    clock: Stopwatch,
    thread: Option<JoinHandle<()>>,
}

/// State shared between the worker and the drawing thread.
struct ProgressLine {
    state: Mutex<ProgressState>,
    /// Signalled when the work is finished.
    end: Condvar,
}

struct ProgressState {
    terminal: Box<dyn Write + Send>,
    /// The time since the last output.
    since_output: Stopwatch,
    /// The number of characters currently on screen.
    shown_width: usize,
    /// Whether the last output ended in the middle of a line. Drawing the progress line would
    /// overwrite that text.
    mid_line: bool,
    is_finished: bool,
}

impl Progress {
    /// Starts the indicator. `describe` formats the current position. Nothing is shown unless stderr
    /// is a terminal.
    pub(super) fn start(describe: impl Fn(u64) -> String + Send + 'static) -> Progress {
        Progress::resume(Stopwatch::start(), describe)
    }

    /// Like [`Progress::start`], for a phase of work that began on `clock`.
    fn resume(clock: Stopwatch, describe: impl Fn(u64) -> String + Send + 'static) -> Progress {
        let mut progress = Progress::with_terminal(Box::new(io::stderr()));
        progress.clock = clock;
        progress.shares_terminal = io::stdout().is_terminal();
        if io::stderr().is_terminal() {
            progress.draw(SHOW_DELAY, describe);
        }
        progress
    }

    /// Starts an indicator for a run and its analysis. The run ends no later than `until` or the
    /// plan's time limit.
    pub(super) fn for_run(plan: &Plan, until: Option<Time>) -> Progress {
        let end = until.map_or(plan.header.limit.0, |until| until.0.min(plan.header.limit.0));
        // The cost of a single run is not known in advance.
        let build = if IS_UNOPTIMISED { " (unoptimised)" } else { "" };
        let describe = move |position| match position {
            ANALYSING => format!("analysing the run{build}"),
            now => virtual_time(now, end) + build,
        };
        if plan.nodes.len() >= SLOW_BUILD_NODES_MIN {
            Progress::start_logged(describe)
        } else {
            Progress::start(describe)
        }
    }

    /// Starts an indicator for the search for the cause of a failure. The run began on `clock`.
    pub(super) fn for_cause(clock: Stopwatch) -> Progress {
        Progress::resume(clock, |position| match position {
            ANALYSING => "finding the cause".to_owned(),
            now => format!("finding the cause, at {} s of virtual time", now / 1_000_000),
        })
    }

    /// Like [`Progress::start`], but logs occasional lines when stderr is not a terminal.
    pub(super) fn start_logged(describe: impl Fn(u64) -> String + Send + 'static) -> Progress {
        Progress::continue_logged(Stopwatch::start(), describe)
    }

    /// Like [`Progress::start_logged`], for a phase of work that began on `clock`.
    pub(super) fn continue_logged(
        clock: Stopwatch,
        describe: impl Fn(u64) -> String + Send + 'static,
    ) -> Progress {
        let mut progress = Progress::with_terminal(Box::new(io::stderr()));
        progress.clock = clock;
        if io::stderr().is_terminal() {
            progress.shares_terminal = io::stdout().is_terminal();
            progress.draw(SHOW_DELAY, describe);
        } else {
            progress.log(FIRST_LOG_DELAY, describe);
        }
        progress
    }

    fn with_terminal(terminal: Box<dyn Write + Send>) -> Progress {
        let since_output = Stopwatch::start();
        let state = ProgressState {
            terminal,
            since_output,
            shown_width: 0,
            mid_line: false,
            is_finished: false,
        };
        let line = Arc::new(ProgressLine { state: Mutex::new(state), end: Condvar::new() });
        let clock = Stopwatch::start();
        Progress { position: Arc::default(), line, shares_terminal: true, clock, thread: None }
    }

    /// Spawns the thread that draws the line. If spawning fails, no progress is shown.
    fn draw(&mut self, delay: Duration, describe: impl Fn(u64) -> String + Send + 'static) {
        let line = Arc::clone(&self.line);
        let message = self.message(describe);
        self.thread =
            thread::Builder::new().spawn(move || line.draw_until_finished(delay, message)).ok();
    }

    /// Spawns a thread that logs progress at exponentially increasing intervals.
    fn log(&mut self, first: Duration, describe: impl Fn(u64) -> String + Send + 'static) {
        let line = Arc::clone(&self.line);
        let message = self.message(describe);
        let watch = Stopwatch::start();
        self.thread = thread::Builder::new()
            .spawn(move || line.log_until_finished(watch, first, message))
            .ok();
    }

    /// Returns a function that formats the elapsed time and the current position.
    fn message<F: Fn(u64) -> String>(&self, describe: F) -> impl Fn() -> String + use<F> {
        let position = Arc::clone(&self.position);
        let watch = self.clock;
        move || {
            let text = describe(position.load(Ordering::Relaxed));
            format!("running for {} s: {text}", watch.elapsed().as_secs())
        }
    }

    /// Sets the current position.
    pub(super) fn set(&self, position: u64) {
        self.position.store(position, Ordering::Relaxed);
    }

    /// Returns the position, for a library to advance.
    pub(super) fn position(&self) -> &AtomicU64 {
        &self.position
    }

    /// Advances the position by one.
    pub(super) fn increment(&self) {
        self.position.fetch_add(1, Ordering::Relaxed);
    }

    /// Erases the line, so that the caller can write to stderr. It reappears after the usual delay.
    pub(super) fn hide(&self) {
        let mut state = self.line.lock();
        state.show("");
        state.since_output = Stopwatch::start();
    }

    /// Returns a sink that only reports the progress of a run.
    pub(super) fn sink(&self) -> ProgressSink<'_, Silence> {
        ProgressSink { sink: Silence, progress: self }
    }

    /// Returns a writer that erases the progress line before writing to `out`.
    pub(super) fn writer<'a>(&'a self, out: &'a mut dyn Write) -> ProgressWriter<'a> {
        let is_seen = self.thread.is_some() && self.shares_terminal;
        ProgressWriter { out, line: is_seen.then_some(&self.line) }
    }
}

/// Formats the progress of a run. Both arguments are in microseconds.
fn virtual_time(now: u64, end: u64) -> String {
    format!("{} of at most {} s of virtual time", now / 1_000_000, end.div_ceil(1_000_000))
}

impl Drop for Progress {
    fn drop(&mut self) {
        let mut state = self.line.lock();
        state.is_finished = true;
        state.show("");
        drop(state);
        self.line.end.notify_all();
        // Ignore a panic in the drawing thread; it has already been reported.
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl ProgressLine {
    /// Redraws the line whenever there has been no output for `delay`.
    fn draw_until_finished(&self, delay: Duration, message: impl Fn() -> String) {
        let mut state = self.lock();
        while !state.is_finished {
            let until_due = delay.saturating_sub(state.since_output.elapsed());
            if !until_due.is_zero() {
                state = self.sleep(state, until_due);
                continue;
            }

            if !state.mid_line {
                state.show(&message());
            }
            state = self.sleep(state, REFRESH_INTERVAL);
        }
    }

    /// Logs a line when `watch` reaches `first`, and then at doubling intervals.
    fn log_until_finished(&self, watch: Stopwatch, first: Duration, message: impl Fn() -> String) {
        let mut state = self.lock();
        let mut interval = first;
        let mut due = first;
        while !state.is_finished {
            let until_due = due.saturating_sub(watch.elapsed());
            if !until_due.is_zero() {
                state = self.sleep(state, until_due);
                continue;
            }

            // Failing to show progress is not an error.
            let _ = writeln!(state.terminal, "{}", message());
            due = watch.elapsed() + interval;
            interval = (interval * 2).min(LOG_INTERVAL_MAX);
        }
    }

    /// Releases the lock for up to `duration`, or until the work is finished.
    fn sleep<'a>(
        &self,
        state: MutexGuard<'a, ProgressState>,
        duration: Duration,
    ) -> MutexGuard<'a, ProgressState> {
        let (state, _) =
            self.end.wait_timeout(state, duration).unwrap_or_else(PoisonError::into_inner);
        state
    }

    fn lock(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProgressState {
    /// Overwrites the progress line. Old text is erased with spaces, because not every terminal
    /// supports escape codes.
    fn show(&mut self, text: &str) {
        if self.shown_width == 0 && text.is_empty() {
            return;
        }
        let blanks = " ".repeat(self.shown_width.saturating_sub(text.len()));
        let home = if text.is_empty() { "\r" } else { "" };
        // Failing to show progress is not an error.
        let whole = format!("\r{text}{blanks}{home}");
        let _ = self.terminal.write_all(whole.as_bytes()).and_then(|()| self.terminal.flush());
        self.shown_width = text.len();
    }
}

/// A writer that erases the progress line before each write.
pub(super) struct ProgressWriter<'a> {
    out: &'a mut dyn Write,
    /// The progress line, if it is on the same terminal as `out`.
    line: Option<&'a ProgressLine>,
}

impl Write for ProgressWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(line) = self.line else { return self.out.write(bytes) };
        let mut state = line.lock();
        state.show("");
        let written = self.out.write(bytes)?;
        if let Some(last) = bytes[..written].last() {
            state.mid_line = *last != b'\n';
            state.since_output = Stopwatch::start();
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// A sink that forwards records and reports virtual time to a progress indicator.
pub(super) struct ProgressSink<'a, S> {
    pub(super) sink: S,
    pub(super) progress: &'a Progress,
}

impl<S: Sink> Sink for ProgressSink<'_, S> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if matches!(record.what, RecordEvent::End(_)) {
            self.progress.set(ANALYSING);
        }
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.progress.set(now.0);
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl<S: Sink> SinkHooks for ProgressSink<'_, S> {
    fn lists_cluster(&mut self) -> bool {
        self.sink.hooks().lists_cluster()
    }

    fn step_progress(&mut self, at: Time, step: &PlannedStep, progress: StepProgress) {
        self.sink.hooks().step_progress(at, step, progress);
    }

    fn cli_started(&mut self, start: &CliStart) {
        self.sink.hooks().cli_started(start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake terminal that records its output.
    #[derive(Clone, Default)]
    struct Screen(Arc<Mutex<Vec<u8>>>);

    impl Screen {
        fn text(&self) -> String {
            String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
        }

        /// Waits until `part` appears. `SECONDS` in it stands for any number of seconds.
        fn wait_for(&self, part: &str) {
            const LIMIT: u64 = 120;
            let expected: Vec<String> =
                (0..=LIMIT).map(|seconds| part.replace("SECONDS", &seconds.to_string())).collect();
            let watch = Stopwatch::start();
            while !expected.iter().any(|text| self.text().contains(text)) {
                assert!(watch.elapsed() < Duration::from_secs(LIMIT), "{:?}", self.text());
                thread::sleep(Duration::from_millis(1));
            }
        }
    }

    impl Write for Screen {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn progress(screen: &Screen, delay: Duration) -> Progress {
        let mut progress = Progress::with_terminal(Box::new(screen.clone()));
        progress.draw(delay, |count| format!("{count} done"));
        progress
    }

    #[test]
    fn line_appears_when_idle_and_is_erased_by_output() {
        let screen = Screen::default();
        let progress = progress(&screen, Duration::ZERO);
        progress.increment();
        screen.wait_for("\rrunning for SECONDS s: 1 done");
        let mut out = screen.clone();
        writeln!(progress.writer(&mut out), "hello").unwrap();
        screen.wait_for(" \rhello\n");
        drop(progress);
        let text = screen.text();
        assert!(text.ends_with(" \r") || text.ends_with("hello\n"), "{text:?}");
    }

    #[test]
    fn run_progress_shows_the_time_limit() {
        assert_eq!(virtual_time(2_900_000, 5_000_001), "2 of at most 6 s of virtual time");
    }

    #[test]
    fn progress_is_logged_without_a_terminal() {
        let screen = Screen::default();
        let mut progress = Progress::with_terminal(Box::new(screen.clone()));
        progress.log(Duration::from_millis(1), |count| format!("{count} done"));
        progress.increment();
        screen.wait_for("running for SECONDS s: 1 done\n");
        drop(progress);
        assert!(!screen.text().contains('\r'), "{:?}", screen.text());
    }

    #[test]
    fn line_is_not_drawn_early_or_mid_line() {
        let screen = Screen::default();
        let mut out = screen.clone();
        let early = progress(&screen, Duration::from_secs(3_600));
        drop(early);
        let mut progress = Progress::with_terminal(Box::new(screen.clone()));
        // Set the flag before the thread starts, or the thread could draw before the write below.
        progress.line.lock().mid_line = true;
        progress.draw(Duration::ZERO, |_| "no room".to_owned());
        write!(progress.writer(&mut out), "Can I?").unwrap();
        thread::sleep(REFRESH_INTERVAL * 2);
        drop(progress);
        assert_eq!(screen.text(), "Can I?");
    }
}
