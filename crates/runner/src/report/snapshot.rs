//! Snapshot text for `sim test`. This is the transcript of a run, optionally filtered by
//! `[test] only` and reduced by `[test] stable`.
//!
//! The text has no colours, paths or line numbers and is not wrapped, so it depends only on what happens in the run.

use std::convert::Infallible;
use std::ops::ControlFlow;

use crate::options::Options;
use crate::record::{Channel, CliStart, Job, Record, RecordEvent, Sink, SinkHooks, Summary};
use crate::report::stable::{self, EpochMode, StableNames, StableRecords};
use crate::report::transcript::Transcript;
use sim_core::NodeId;
use sim_engine::NodeNo;
use sim_scenario::Located;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;

/// The result of running a scenario for a snapshot test.
#[derive(Debug)]
pub struct SnapshotRun {
    /// The transcript, followed by the error that ended the run, if any.
    pub text: String,
    /// How the run ended.
    pub summary: Summary,
    /// One error for each phrase in `only` that did not match anything.
    pub unused_phrases: Vec<Diagnostic>,
}

/// Runs a scenario and returns the text of its snapshot.
#[must_use]
pub fn run(plan: &Plan) -> SnapshotRun {
    let Ok(run) = capture(plan, |sink| {
        Ok::<_, Infallible>(crate::execution::run(plan, &Options::default(), sink).summary)
    });
    run
}

/// Returns the text of [`capture`] for a run that cannot fail to start.
pub fn text(plan: &Plan, execute: &mut dyn FnMut(&mut dyn Sink) -> Summary) -> String {
    let Ok(run) = capture(plan, |sink| Ok::<_, Infallible>(execute(sink)));
    run.text
}

/// Returns the snapshot of the run that `execute` performs, on any backend and with any seed.
///
/// # Errors
/// Fails if `execute` fails.
pub fn capture<E>(
    plan: &Plan,
    execute: impl FnOnce(&mut dyn Sink) -> Result<Summary, E>,
) -> Result<SnapshotRun, E> {
    let mut bytes = Vec::new();
    let mut names = StableNames::default();
    let mut transcript = Transcript::new(&mut bytes);
    // Records pass through the selection, then the stable filter if any, into the transcript. A
    // stable snapshot omits the details that depend on the seed or the backend.
    let mut stable_records;
    let sink: &mut dyn Sink = if plan.test.is_stable {
        transcript = transcript.without_clock();
        stable_records = StableRecords { plan, names: &mut names, sink: &mut transcript };
        &mut stable_records
    } else {
        &mut transcript
    };

    let mut filter = PhraseFilter::new(&plan.test.only, sink);
    let summary = execute(&mut filter)?;
    let unused_phrases = filter.unused_phrases();
    // Writing to a vector cannot fail.
    let _ = transcript.finish();

    let mut text = anstream::adapter::strip_str(&String::from_utf8_lossy(&bytes)).to_string();
    if let Some(failure) = &summary.failure {
        text += &error_text(failure, plan.test.is_stable);
    }
    if plan.test.is_stable {
        text = stable::rewrite(&text, &names, EpochMode::of(plan));
    }
    Ok(SnapshotRun { text, summary, unused_phrases })
}

/// Formats the message and the observed state. Hints and causes are omitted, so that improving them
/// does not break stored snapshots.
fn error_text(failure: &Diagnostic, is_stable: bool) -> String {
    let mut message = failure.message.clone();
    let mut label = failure.label.clone();
    if is_stable {
        message = stable::mask_durations(&message);
        label = stable::mask_durations(&label);
    }
    format!("\nerror: {}\n  {}\n", Escaped(&message), Escaped(&label))
}

/// Returns true if two exact snapshots differ only in program output that the stable form omits.
#[must_use]
pub fn have_same_stable_form(one: &str, other: &str) -> bool {
    let names = StableNames::default();
    stable::rewrite(one, &names, EpochMode::Kept) == stable::rewrite(other, &names, EpochMode::Kept)
}

/// Converts a stable snapshot that has this model revision to the current stable form.
#[must_use]
pub fn migrate_stable_form(stored: &str, revision: Option<u32>) -> String {
    if revision.is_some() {
        return stable::sort_unordered(stored);
    }
    stable::sort_unordered(&stable::finish(stored.lines().map(str::to_owned).collect()))
}

struct Phrase<'p> {
    text: &'p Located<String>,
    words: Vec<String>,
    is_used: bool,
}

/// A sink that forwards only the commands and steps that match a phrase, along with their output.
/// With no phrases, it forwards everything.
struct PhraseFilter<'p> {
    sink: &'p mut dyn Sink,
    phrases: Vec<Phrase<'p>>,
    /// Whether the last command or step was selected.
    is_selected: bool,
    /// Whether the most recent redis-cli command was selected, or `None` once it has exited. If the
    /// script moves on while the command is still running, it becomes a background command.
    is_running_selected: Option<bool>,
    is_background_selected: bool,
    /// Whether any delayed redis-cli command (a step with `after`) was selected. One flag covers
    /// all delayed commands, because their records cannot be told apart.
    is_delayed_selected: bool,
    /// The interactive session opened by the last command, unless that command was itself selected.
    session: Option<PartialSession>,
}

/// An interactive redis-cli session in which input lines are selected individually.
struct PartialSession {
    /// The command that opened the session. It is held back until the first selected line is
    /// printed.
    command: Option<Record>,
    /// Buffered output without a trailing newline. If the next record is typed input, this was the
    /// prompt.
    prompt: String,
    is_line_selected: bool,
}

/// Splits a line into lowercase words. Pipes and quotes are treated as whitespace.
fn words(text: &str) -> Vec<String> {
    let words = text.split(|c: char| c.is_whitespace() || matches!(c, '|' | '\'' | '"'));
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

impl<'p> PhraseFilter<'p> {
    fn new(only: &'p [Located<String>], sink: &'p mut dyn Sink) -> PhraseFilter<'p> {
        let phrase =
            |text: &'p Located<String>| Phrase { text, words: words(&text.value), is_used: false };
        let phrases = only.iter().map(phrase).collect();
        PhraseFilter {
            sink,
            phrases,
            is_selected: false,
            is_running_selected: None,
            is_background_selected: false,
            is_delayed_selected: false,
            session: None,
        }
    }

    /// Returns true if the line contains one of the phrases. Matching is by whole words and is
    /// case-insensitive.
    fn match_phrases(&mut self, line: &str) -> bool {
        let line = words(line);
        let mut is_selected = false;
        for phrase in &mut self.phrases {
            if !phrase.words.is_empty()
                && line.windows(phrase.words.len()).any(|window| window == phrase.words)
            {
                phrase.is_used = true;
                is_selected = true;
            }
        }
        is_selected
    }

    fn unused_phrases(&self) -> Vec<Diagnostic> {
        let unused = self.phrases.iter().filter(|phrase| !phrase.is_used).map(|phrase| {
            let message = "this phrase of `only` selects nothing";
            let label = "no command or step of the run contains these words";
            Diagnostic::new(message, phrase.text.span.clone(), label)
                .hint("use the words that `sim run` prints for the command")
        });
        unused.collect()
    }

    /// Treats the most recent redis-cli as the background job if it has not exited.
    fn move_running_to_background(&mut self) {
        if let Some(is_selected) = self.is_running_selected.take() {
            self.is_background_selected = is_selected;
        }
    }

    fn begin_command(&mut self, record: &Record, line: &str) {
        self.is_selected = self.match_phrases(line);
        self.move_running_to_background();

        // A phrase can still select individual lines of the input.
        self.session = if self.is_selected {
            None
        } else {
            Some(PartialSession {
                command: Some(record.clone()),
                prompt: String::new(),
                is_line_selected: false,
            })
        };
    }

    fn on_output(&mut self, like: &Record, text: String) -> ControlFlow<()> {
        let what = RecordEvent::Output(Job::Foreground, Channel::Stdout, text);
        self.sink.record(&Record { at: like.at, wall: like.wall, what })
    }

    fn on_input(&mut self, record: &Record, line: &str) -> ControlFlow<()> {
        let is_selected = self.match_phrases(line);
        let Some(session) = &mut self.session else { return self.sink.record(record) };
        session.is_line_selected = is_selected;
        let prompt = std::mem::take(&mut session.prompt);
        if !is_selected {
            return ControlFlow::Continue(());
        }
        if let Some(command) = session.command.take() {
            self.sink.record(&command)?;
        }
        self.on_output(record, prompt)?;
        self.sink.record(record)
    }

    fn on_printed(&mut self, record: &Record, text: &str) -> ControlFlow<()> {
        let Some(session) = &mut self.session else { return self.sink.record(record) };
        session.prompt.push_str(text);
        let end = session.prompt.rfind('\n').map_or(0, |newline| newline + 1);
        let lines: String = session.prompt.drain(..end).collect();
        if session.is_line_selected {
            self.on_output(record, lines)
        } else {
            ControlFlow::Continue(())
        }
    }
}

impl Sink for PhraseFilter<'_> {
    /// Forwards the commands and steps that a phrase selects, together with their output.
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if self.phrases.is_empty() {
            return self.sink.record(record);
        }

        let is_kept = match &record.what {
            // An interactive session is filtered line by line.
            RecordEvent::Typed(line) => return self.on_input(record, line),
            RecordEvent::Output(Job::Foreground, _, text) => return self.on_printed(record, text),

            // These records are matched against the phrases.
            RecordEvent::Command(line) => {
                self.begin_command(record, line);
                self.is_selected
            }
            RecordEvent::Step(line, _) => {
                self.is_selected = self.match_phrases(line);
                self.is_selected
            }
            RecordEvent::Pod(event) => self.match_phrases(&event.text),

            // These belong to an earlier command or step.
            RecordEvent::Output(Job::Background, ..) => {
                self.move_running_to_background();
                self.is_background_selected
            }
            RecordEvent::Output(Job::Beside(_), ..) => self.is_delayed_selected,
            RecordEvent::Exited(Job::Foreground, _) | RecordEvent::Aborted { .. } => {
                self.is_running_selected = None;
                self.is_selected
            }
            RecordEvent::Log { .. } | RecordEvent::Workload(_) => self.is_selected,

            RecordEvent::Exited(..)
            | RecordEvent::LostWrite(_)
            | RecordEvent::Met(_)
            | RecordEvent::End(_) => true,
            RecordEvent::Begin { .. } | RecordEvent::Note(_) => false,
        };
        if is_kept { self.sink.record(record) } else { ControlFlow::Continue(()) }
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for PhraseFilter<'_> {
    fn lists_cluster(&mut self) -> bool {
        true
    }

    fn identify_nodes(&mut self, id_of: &dyn Fn(NodeNo) -> Option<NodeId>) {
        self.sink.hooks().identify_nodes(id_of);
    }

    fn cli_started(&mut self, start: &CliStart) {
        if start.delayed_step.is_some() {
            self.is_delayed_selected |= self.is_selected;
        } else {
            self.is_running_selected = Some(self.is_selected);
        }
    }

    fn pipe_input(&mut self, output: &[u8]) -> Option<Vec<u8>> {
        self.sink.hooks().pipe_input(output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(only: &str, steps: &str) -> SnapshotRun {
        let text = format!(
            "cluster = {{ masters = 3, formed = true }}\ntest.only = {only}\nscript.steps = {steps}"
        );
        run(&sim_scenario::load("a.toml", text.as_bytes(), &[]).unwrap())
    }

    #[test]
    fn only_selects_whole_words_in_any_case() {
        let steps =
            r#"["wait 1s", "redis-cli -p 7000 ping", "redis-cli -p 7000 echo pings", "log 7000"]"#;
        assert_eq!(snapshot(r#"["PING"]"#, steps).text, "$ redis-cli -p 7000 ping\nPONG\n");
        assert_eq!(snapshot(r#"["wait  1s"]"#, steps).text, "# 00:00:01.000 wait 1s (1s)\n");
    }

    #[test]
    fn a_stored_error_has_no_hint_or_location() {
        let mut failure = Diagnostic::new("timed out", 3..5, "found: x").hint("do y\ncause: z");
        failure.context.push((0..1, "killed here".to_owned()));
        assert_eq!(error_text(&failure, false), "\nerror: timed out\n  found: x\n");
    }

    #[test]
    fn pipes_and_quotes_do_not_hide_a_command() {
        let steps = r#"["cluster nodes|grep myself", "redis-cli -p 7001 'cluster' nodes"]"#;
        assert_eq!(
            snapshot(r#"["cluster nodes"]"#, steps).text.matches("myself,master").count(),
            2
        );
        assert_eq!(snapshot(r#"["|"]"#, steps).unused_phrases.len(), 1);
    }

    #[test]
    fn only_selects_single_lines_of_a_session() {
        let steps =
            r#"["redis-cli -c -p 7000", "> set key a", "> get key", "> ping", "> get key"]"#;
        let get = "127.0.0.1:7002> get key\n\"a\"\n";
        assert_eq!(
            snapshot(r#"["get"]"#, steps).text,
            format!("$ redis-cli -c -p 7000\n{get}{get}")
        );
    }

    #[test]
    fn a_selected_command_keeps_output_that_arrives_later() {
        let delayed = r#"["after 1s redis-cli -p 7000 echo late", "wait 2s"]"#;
        let background =
            r#"["in background: redis-cli -p 7000 echo late", "wait 2s", "wait for redis-cli"]"#;
        for steps in [delayed, background] {
            let text = snapshot(r#"["echo"]"#, steps).text;
            assert!(text.contains("\"late\"\n"), "{text}");
            assert!(!snapshot(r#"["wait 2s"]"#, steps).text.contains("late"));
        }
    }

    #[test]
    fn a_phrase_that_selects_nothing_is_an_error() {
        let run = snapshot(r#"["ping", "cluster nodes"]"#, r#"["redis-cli -p 7000 ping"]"#);
        assert_eq!(run.unused_phrases.len(), 1);
    }
}
