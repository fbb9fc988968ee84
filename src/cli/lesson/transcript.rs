//! The transcript of a lesson's run, reduced to what a learner needs. Waits are omitted, times use
//! the clock of the frames, and node IDs are shortened so that CLUSTER NODES fits in 80 columns.

use std::io;
use std::ops::ControlFlow;

use crate::cli::watch::WatchedRun;
use sim_analysis::report::LearnerFilter;
use sim_analysis::trace::PlaybackCaption;
use sim_core::Time;
use sim_runner::report::{Transcript, Width};
use sim_runner::{CliStart, Job, Record, RecordEvent, Sink, SinkHooks, WorkloadOutcome};
use sim_scenario::plan::Plan;

/// The number of hexadecimal digits in an ID, and the number that a lesson shows.
const ID_DIGITS: usize = 40;
const SHORT_ID_DIGITS: usize = 6;

/// A sink that keeps the records of a lesson's run.
pub(super) struct LessonLog<'p> {
    view: LearnerFilter<'p, RecordList>,
    question_time: Option<Time>,
    /// The commands of steps such as `after 1s redis-cli ping`, in the order of their start.
    timed_commands: Vec<String>,
}

struct RecordList(Vec<Record>);

impl Sink for RecordList {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        self.0.push(record.clone());
        ControlFlow::Continue(())
    }
}

impl Sink for LessonLog<'_> {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        if let RecordEvent::Note(text) = &record.what
            && let Some(lesson) = &self.view.plan.lesson
            && lesson.prediction_question.lines().next().as_ref() == Some(text)
        {
            self.question_time.get_or_insert(record.at);
        }
        self.view.record(record)
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for LessonLog<'_> {
    fn cli_started(&mut self, start: &CliStart) {
        self.timed_commands.extend(start.delayed_step.clone());
    }
}

impl<'p> LessonLog<'p> {
    pub(super) fn new(plan: &'p Plan) -> LessonLog<'p> {
        LessonLog {
            view: LearnerFilter { sink: RecordList(Vec::new()), plan },
            question_time: None,
            timed_commands: Vec::new(),
        }
    }

    /// Returns the time of the `ask` step.
    pub(super) fn question_time(&self) -> Time {
        self.question_time.unwrap_or(Time::ZERO)
    }

    fn records(&self) -> &[Record] {
        &self.view.sink.0
    }

    /// Returns a caption for each command that has a one-line reply.
    pub(super) fn replies(&self) -> Vec<PlaybackCaption> {
        (1..self.records().len()).filter_map(|index| self.reply_caption(index)).collect()
    }

    /// Returns a caption if the record at `index`, which must not be 0, is a one-line reply.
    fn reply_caption(&self, index: usize) -> Option<PlaybackCaption> {
        let records = self.records();
        let record = &records[index];
        let RecordEvent::Output(job, _, output) = &record.what else { return None };

        // Find the command that was answered. A delayed command runs beside the script and is known
        // by its number, whereas a foreground command directly precedes its output.
        let previous = &records[index - 1].what;
        let command = match (job, previous) {
            (Job::Beside(number), _) => self.timed_commands.get(*number as usize)?.clone(),
            (Job::Foreground, RecordEvent::Command(text)) => text.clone(),
            (Job::Foreground, RecordEvent::Typed(text)) => format!("redis-cli> {text}"),
            _ => return None,
        };

        // In a session, the next prompt follows the reply, but has no newline.
        let (reply, tail) = output.split_once('\n')?;
        let next = records.get(index + 1).map(|record| &record.what);
        let has_more_output = matches!(next, Some(RecordEvent::Output(other, ..)) if other == job);
        if tail.contains('\n') || has_more_output {
            return None;
        }

        let text = shorten_ids(&format!("{command}  →  {reply}"));
        Some(PlaybackCaption {
            at: record.at,
            text,
            cause: None,
            name: None,
            earlier_texts: Vec::new(),
        })
    }

    /// Returns the transcript in one passage for each of `times`, which must end with the end of
    /// the run. A passage covers the commands and steps up to its time.
    pub(super) fn passages(
        &self,
        run: &WatchedRun<'_>,
        times: &[Time],
        width: Width,
    ) -> io::Result<Vec<String>> {
        let mut passages = Vec::new();
        let mut remaining = self.records();
        for &until in times {
            // A command stays together with its output.
            let length = remaining
                .iter()
                .take_while(|record| record.at <= until || continues_command(record))
                .count();
            passages.push(self.render(&remaining[..length], run, width)?);
            remaining = &remaining[length..];
        }
        Ok(passages)
    }

    fn render(&self, records: &[Record], run: &WatchedRun<'_>, width: Width) -> io::Result<String> {
        let mut bytes = Vec::new();
        let mut transcript = Transcript::new(&mut bytes).with_width(width);
        for record in records {
            for event in self.display_events(record, run) {
                // A write error is reported by `finish`.
                let _ =
                    transcript.record(&Record { at: record.at, wall: record.wall, what: event });
            }
        }
        transcript.finish()?;

        Ok(String::from_utf8_lossy(&bytes).lines().map(|line| abridge(line) + "\n").collect())
    }

    /// Returns the events that the transcript shows for a record.
    fn display_events(&self, record: &Record, run: &WatchedRun<'_>) -> Vec<RecordEvent> {
        match &record.what {
            RecordEvent::Step(text, _) if is_omitted(text) => Vec::new(),
            RecordEvent::Step(text, elapsed) => {
                let began = Time(record.at.0.saturating_sub(elapsed.time.0));
                vec![timed_note(run, began, text)]
            }
            RecordEvent::Command(text) if record.at >= run.time_origin() => {
                vec![RecordEvent::Command(format!("{text}  # {}", run.clock(record.at)))]
            }
            RecordEvent::Output(Job::Beside(number), channel, text) => {
                // A delayed command replies out of sequence, so name it before showing its output.
                let command =
                    self.timed_commands.get(*number as usize).map_or("redis-cli", String::as_str);
                let heading = timed_note(run, record.at, &format!("the reply to `{command}`"));
                vec![heading, RecordEvent::Output(Job::Foreground, *channel, text.clone())]
            }
            RecordEvent::Workload(outcome) => {
                let heading =
                    timed_note(run, record.at, &format!("clients {}", outcome.summary.name));
                vec![heading, RecordEvent::Workload(relative_to(outcome, run.time_origin()))]
            }
            other => vec![other.clone()],
        }
    }
}

/// Returns true for the steps that the frames and the workload summaries make redundant.
fn is_omitted(step: &str) -> bool {
    const PREFIXES: [&str; 4] = ["wait ", "sleep ", "start workload ", "stop workload "];
    PREFIXES.iter().any(|prefix| step.starts_with(prefix))
}

fn continues_command(record: &Record) -> bool {
    use RecordEvent::{Exited, Output, Typed};
    matches!(record.what, Output(Job::Foreground, ..) | Typed(_) | Exited(..))
}

fn timed_note(run: &WatchedRun<'_>, time: Time, text: &str) -> RecordEvent {
    RecordEvent::Note(format!("{}: {text}", run.clock(time)))
}

/// Converts the times in a workload's results to the clock of the frames.
fn relative_to(outcome: &WorkloadOutcome, zero: Time) -> Box<WorkloadOutcome> {
    let mut outcome = Box::new(outcome.clone());
    for outage in &mut outcome.summary.outages {
        // The first failed write may have been sent just before the fault.
        let shift = zero.min(outage.from).0;
        outage.from = Time(outage.from.0 - shift);
        outage.to = Time(outage.to.0 - shift);
    }
    for event in &mut outcome.summary.events {
        event.at = Time(event.at.0.saturating_sub(zero.0));
    }
    outcome
}

/// Shortens the node IDs in a line of output, and the timestamps of CLUSTER NODES.
pub(in crate::cli) fn abridge(line: &str) -> String {
    shorten_ids(&without_timestamps(line))
}

fn is_id(word: &str) -> bool {
    word.len() == ID_DIGITS && word.bytes().all(|digit| digit.is_ascii_hexdigit())
}

fn shorten_ids(text: &str) -> String {
    let mut shortened = String::new();
    for part in text.split_inclusive(is_word_boundary) {
        let word = part.trim_end_matches(is_word_boundary);
        if is_id(word) {
            shortened += &format!("{}…{}", &word[..SHORT_ID_DIGITS], &part[ID_DIGITS..]);
        } else {
            shortened += part;
        }
    }
    shortened
}

fn is_word_boundary(letter: char) -> bool {
    !letter.is_ascii_alphanumeric()
}

/// Elides the ping and pong times if the line comes from CLUSTER NODES.
fn without_timestamps(line: &str) -> String {
    let fields: Vec<&str> = line.split(' ').collect();
    match fields.as_slice() {
        [id, _, _, _, ping, pong, _, _, ..]
            if is_id(id) && [ping, pong].iter().all(|time| time.parse::<u64>().is_ok()) =>
        {
            [&fields[..4], &["…"], &fields[6..]].concat().join(" ")
        }
        _ => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_ids_and_the_timestamps_of_a_listing_are_abridged() {
        let id = "ab".repeat(20);
        let listed = format!("{id} :7000 slave {id} 0 1620000000000 1 connected");
        assert_eq!(abridge(&listed), "ababab… :7000 slave ababab… … 1 connected");
        assert_eq!(abridge(&format!("({id}) {id}0")), format!("(ababab…) {id}0"));
    }
}
