//! A line on the terminal that says how far something has got which takes long, and the only clock that is
//! not simulated.
//!
//! The line comes when nothing was printed for a second, and goes when something is. A thread draws it:
//! what takes long may be a single step of the simulator. What takes hours says in a file or a pipe, too, how far
//! it has got: less and less often, so that a log stays short.

use std::io::{self, IsTerminal as _, Write};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use sim_runner::runner::record::{Record, Sink};
use sim_scenario::plan::Plan;
use sim_store::time::Time;

/// How long nothing is printed before the line comes.
const QUIET: Duration = Duration::from_secs(1);
/// When something is said for the first time where there is no terminal. The pauses double from then on.
const FIRST_LINE: Duration = Duration::from_secs(10);
/// The longest pause between two such lines.
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// How often the line changes.
const REFRESH: Duration = Duration::from_millis(250);

/// Measures how long something takes on this machine.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stopwatch(Instant);

impl Stopwatch {
    // Nothing that is measured here reaches a run.
    #[allow(clippy::disallowed_methods)]
    pub(super) fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// The line, from the start of the work until this is dropped.
pub(super) struct Progress {
    /// How far it has got.
    reached: Arc<AtomicU64>,
    line: Arc<ProgressLine>,
    /// Whether what is printed appears where the line is.
    shares_terminal: bool,
    thread: Option<JoinHandle<()>>,
}

/// What the work and the thread that draws share.
struct ProgressLine {
    state: Mutex<ProgressState>,
    /// The work is over.
    end: Condvar,
}

struct ProgressState {
    terminal: Box<dyn Write + Send>,
    /// Since something was printed.
    quiet: Stopwatch,
    /// How many characters of the line can be seen.
    shown: usize,
    /// What was printed ends amid a line, on which there is no room for another.
    amid_line: bool,
    is_over: bool,
}

impl Progress {
    /// Begins to watch. `words` says how far the work has got. Without a terminal nothing is shown.
    pub(super) fn start(words: impl Fn(u64) -> String + Send + 'static) -> Progress {
        let mut progress = Progress::on(Box::new(io::stderr()));
        progress.shares_terminal = io::stdout().is_terminal();
        if io::stderr().is_terminal() {
            progress.draw(QUIET, words);
        }
        progress
    }

    /// Begins to watch a run, which ends at `until`, at its limit, or earlier.
    pub(super) fn of_run(plan: &Plan, until: Option<Time>) -> Progress {
        let end = until.map_or(plan.header.limit.0, |until| until.0.min(plan.header.limit.0));
        Progress::start(move |now| virtual_time(now, end))
    }

    /// The same for what may take hours: without a terminal there is a line now and then.
    pub(super) fn start_logged(words: impl Fn(u64) -> String + Send + 'static) -> Progress {
        if io::stderr().is_terminal() {
            return Progress::start(words);
        }
        let mut progress = Progress::on(Box::new(io::stderr()));
        progress.log(FIRST_LINE, words);
        progress
    }

    fn on(terminal: Box<dyn Write + Send>) -> Progress {
        let quiet = Stopwatch::start();
        let state = ProgressState { terminal, quiet, shown: 0, amid_line: false, is_over: false };
        let line = Arc::new(ProgressLine { state: Mutex::new(state), end: Condvar::new() });
        Progress { reached: Arc::default(), line, shares_terminal: true, thread: None }
    }

    /// Lets a thread draw the line. Should there be none to be had, there is no line.
    fn draw(&mut self, patience: Duration, words: impl Fn(u64) -> String + Send + 'static) {
        let (line, reached, began) = (self.line.clone(), self.reached.clone(), Stopwatch::start());
        let draw = move || {
            let mut state = line.lock();
            while !state.is_over {
                let left = patience.saturating_sub(state.quiet.elapsed());
                if left.is_zero() && !state.amid_line {
                    let words = words(reached.load(Ordering::Relaxed));
                    state.show(&format!("running for {} s: {words}", began.elapsed().as_secs()));
                }
                let pause = if left.is_zero() { REFRESH } else { left };
                let woken = line.end.wait_timeout(state, pause);
                state = woken.unwrap_or_else(PoisonError::into_inner).0;
            }
        };
        self.thread = thread::Builder::new().spawn(draw).ok();
    }

    /// Lets a thread write lines, after pauses that double.
    fn log(&mut self, first: Duration, words: impl Fn(u64) -> String + Send + 'static) {
        let (line, reached, began) = (self.line.clone(), self.reached.clone(), Stopwatch::start());
        let log = move || {
            let (mut state, mut pause) = (line.lock(), first);
            let mut next = first;
            while !state.is_over {
                let left = next.saturating_sub(began.elapsed());
                if left.is_zero() {
                    let words = words(reached.load(Ordering::Relaxed));
                    let line = format!("running for {} s: {words}", began.elapsed().as_secs());
                    // Progress that cannot be shown is no failure.
                    let _ = writeln!(state.terminal, "{line}");
                    next = began.elapsed() + pause;
                    pause = (pause * 2).min(PAUSE_MAX);
                    continue;
                }
                let woken = line.end.wait_timeout(state, left);
                state = woken.unwrap_or_else(PoisonError::into_inner).0;
            }
        };
        self.thread = thread::Builder::new().spawn(log).ok();
    }

    /// Says how far the work has got.
    pub(super) fn reach(&self, place: u64) {
        self.reached.store(place, Ordering::Relaxed);
    }

    /// One more part of the work is done.
    pub(super) fn one_more(&self) {
        self.reached.fetch_add(1, Ordering::Relaxed);
    }

    /// Takes the line away before something is printed to `out`.
    pub(super) fn above<'a>(&'a self, out: &'a mut dyn Write) -> Above<'a> {
        let is_seen = self.thread.is_some() && self.shares_terminal;
        Above { out, line: is_seen.then_some(&self.line) }
    }
}

/// How far a run has got, in microseconds.
fn virtual_time(now: u64, end: u64) -> String {
    format!("{} of at most {} s of virtual time", now / 1_000_000, end.div_ceil(1_000_000))
}

impl Drop for Progress {
    fn drop(&mut self) {
        let mut state = self.line.lock();
        state.is_over = true;
        state.show("");
        drop(state);
        self.line.end.notify_all();
        // A thread that has panicked has nothing left to draw.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl ProgressLine {
    fn lock(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProgressState {
    /// Writes over what is shown. Blanks do for every terminal.
    fn show(&mut self, text: &str) {
        if self.shown == 0 && text.is_empty() {
            return;
        }
        let blanks = " ".repeat(self.shown.saturating_sub(text.len()));
        let home = if text.is_empty() { "\r" } else { "" };
        // Progress that cannot be shown is no failure.
        let whole = format!("\r{text}{blanks}{home}");
        let _ = self.terminal.write_all(whole.as_bytes()).and_then(|()| self.terminal.flush());
        self.shown = text.len();
    }
}

/// Prints above the line.
pub(super) struct Above<'a> {
    out: &'a mut dyn Write,
    /// The line, if it is on the same terminal.
    line: Option<&'a ProgressLine>,
}

impl Write for Above<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(line) = self.line else { return self.out.write(bytes) };
        let mut state = line.lock();
        state.show("");
        let written = self.out.write(bytes)?;
        if let Some(last) = bytes[..written].last() {
            state.amid_line = *last != b'\n';
            state.quiet = Stopwatch::start();
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Passes records on, and the time that a run has reached to a line.
pub(super) struct Watched<'a, S> {
    pub(super) sink: S,
    pub(super) progress: &'a Progress,
}

impl<S: Sink> Sink for Watched<'_, S> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        self.sink.record(record)
    }

    fn progress(&mut self, now: Time) {
        self.progress.reach(now.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A terminal whose text can be read.
    #[derive(Clone, Default)]
    struct Screen(Arc<Mutex<Vec<u8>>>);

    impl Screen {
        fn text(&self) -> String {
            String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
        }

        fn wait_for(&self, part: &str) {
            let watch = Stopwatch::start();
            while !self.text().contains(part) {
                assert!(watch.elapsed() < Duration::from_secs(60), "{:?}", self.text());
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

    fn progress(screen: &Screen, patience: Duration) -> Progress {
        let mut progress = Progress::on(Box::new(screen.clone()));
        progress.draw(patience, |place| format!("{place} done"));
        progress
    }

    #[test]
    fn the_line_comes_in_silence_and_goes_when_something_is_printed() {
        let screen = Screen::default();
        let progress = progress(&screen, Duration::ZERO);
        progress.one_more();
        screen.wait_for("\rrunning for 0 s: 1 done");
        let mut out = screen.clone();
        writeln!(progress.above(&mut out), "hello").unwrap();
        screen.wait_for(" \rhello\n");
        drop(progress);
        let text = screen.text();
        assert!(text.ends_with(" \r") || text.ends_with("hello\n"), "{text:?}");
    }

    #[test]
    fn a_run_says_when_it_ends_at_the_latest() {
        assert_eq!(virtual_time(2_900_000, 5_000_001), "2 of at most 6 s of virtual time");
    }

    #[test]
    fn without_a_terminal_lines_come_after_pauses_that_double() {
        let screen = Screen::default();
        let mut progress = Progress::on(Box::new(screen.clone()));
        progress.log(Duration::from_millis(1), |place| format!("{place} done"));
        progress.one_more();
        screen.wait_for("running for 0 s: 1 done\n");
        drop(progress);
        assert!(!screen.text().contains('\r'), "{:?}", screen.text());
    }

    #[test]
    fn no_line_comes_amid_a_line_or_before_its_time() {
        let screen = Screen::default();
        let mut out = screen.clone();
        let early = progress(&screen, Duration::from_secs(3_600));
        drop(early);
        let mut progress = Progress::on(Box::new(screen.clone()));
        // Only a thread makes it share the terminal, so it starts with something on its line.
        progress.line.lock().amid_line = true;
        progress.draw(Duration::ZERO, |_| "no room".to_owned());
        write!(progress.above(&mut out), "Can I?").unwrap();
        thread::sleep(REFRESH * 2);
        drop(progress);
        assert_eq!(screen.text(), "Can I?");
    }
}
