//! The transcript of a lesson's run, reduced to what a learner needs. Waits are omitted, times use
//! the clock of the frames, and node IDs are shortened so that CLUSTER NODES fits in 80 columns.

use std::io;
use std::ops::ControlFlow;

use crate::cli::watch::WatchedRun;
use sim_runner::report::lesson::LearnerView;
use sim_runner::report::transcript::Transcript;
use sim_runner::report::width::Width;
use sim_runner::runner::record::{Job, Outcome, Record, RecordEvent, Sink};
use sim_runner::story::Moment;
use sim_scenario::plan::Plan;
use sim_store::time::Time;

/// The number of hexadecimal digits in an ID, and the number that a lesson shows.
const ID_DIGITS: usize = 40;
const SHORT_ID_DIGITS: usize = 6;

/// A sink that keeps the records of a lesson's run.
pub(super) struct LessonLog<'p> {
    view: LearnerView<'p, RecordList>,
    asked_at: Option<Time>,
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
        if let (RecordEvent::Note(text), Some(lesson)) = (&record.what, &self.view.plan.lesson)
            && lesson.predict.lines().next().as_ref() == Some(text)
        {
            self.asked_at.get_or_insert(record.at);
        }
        self.view.record(record)
    }
}

impl<'p> LessonLog<'p> {
    pub(super) fn new(plan: &'p Plan) -> LessonLog<'p> {
        LessonLog { view: LearnerView { sink: RecordList(Vec::new()), plan }, asked_at: None }
    }

    /// Returns the time of the `ask` step.
    pub(super) fn asked_at(&self) -> Time {
        self.asked_at.unwrap_or(Time::ZERO)
    }

    /// Returns the command of a timed step, such as `after 1s redis-cli ping`.
    fn timed_command(&self, number: u32) -> Option<&str> {
        let mut commands = self.view.sink.0.iter().filter_map(|record| match &record.what {
            RecordEvent::Step(text, _) if text.contains("redis-cli") && !is_omitted(text) => {
                Some(text.as_str())
            }
            _ => None,
        });
        commands.nth(number as usize)
    }

    /// Returns a caption for each command that has a one-line reply.
    pub(super) fn replies(&self) -> Vec<Moment> {
        let records = &self.view.sink.0;
        let reply = |(index, record): (usize, &Record)| {
            let RecordEvent::Output(job, _, output) = &record.what else { return None };
            let command = match (job, &records[index.checked_sub(1)?].what) {
                (Job::Beside(number), _) => self.timed_command(*number)?.to_owned(),
                (Job::Foreground, RecordEvent::Command(text)) => text.clone(),
                (Job::Foreground, RecordEvent::Typed(text)) => format!("redis-cli> {text}"),
                _ => return None,
            };
            // In a session, the next prompt follows the reply.
            let (reply, _) = output.split_once('\n').filter(|(_, rest)| !rest.contains('\n'))?;
            let next = records.get(index + 1).map(|record| &record.what);
            let continues = matches!(next, Some(RecordEvent::Output(other, ..)) if other == job);
            let text = shorten_ids(&format!("{command}  →  {reply}"));
            (!continues).then(|| Moment {
                at: record.at,
                text,
                because: None,
                name: None,
                before: Vec::new(),
            })
        };
        records.iter().enumerate().filter_map(reply).collect()
    }

    /// Returns the transcript in one passage for each of `times`, which must end with the end of
    /// the run. A passage covers the commands and steps up to its time.
    pub(super) fn passages(
        &self,
        run: &WatchedRun<'_>,
        times: &[Time],
        width: Width,
    ) -> io::Result<Vec<String>> {
        let mut records = self.view.sink.0.iter().peekable();
        let passage = |&until: &Time| {
            let mut text = Vec::new();
            let mut transcript = Transcript::new(&mut text).within(width);
            // A command stays together with its output.
            let belongs = |record: &&Record| {
                use RecordEvent::{Exited, Output, Typed};
                record.at <= until
                    || matches!(record.what, Output(Job::Foreground, ..) | Typed(_) | Exited(..))
            };
            while let Some(record) = records.next_if(belongs) {
                for what in self.reword(record, run) {
                    // A write error is reported by `finish`.
                    let _ = transcript.record(&Record { at: record.at, wall: record.wall, what });
                }
            }
            transcript.finish()?;
            let text = String::from_utf8_lossy(&text);
            Ok(text.lines().map(|line| abridge(line) + "\n").collect())
        };
        times.iter().map(passage).collect()
    }

    /// Returns the events that the transcript shows for a record.
    fn reword(&self, record: &Record, run: &WatchedRun<'_>) -> Vec<RecordEvent> {
        let timed = |at: Time, text: &str| RecordEvent::Note(format!("{}: {text}", run.clock(at)));
        match &record.what {
            RecordEvent::Step(text, _) if is_omitted(text) => Vec::new(),
            RecordEvent::Step(text, took) => {
                vec![timed(Time(record.at.0.saturating_sub(took.time.0)), text)]
            }
            RecordEvent::Command(text) if record.at >= run.zero() => {
                vec![RecordEvent::Command(format!("{text}  # {}", run.clock(record.at)))]
            }
            RecordEvent::Output(Job::Beside(number), channel, text) => {
                let command = self.timed_command(*number).unwrap_or("redis-cli");
                let output = RecordEvent::Output(Job::Foreground, *channel, text.clone());
                vec![timed(record.at, &format!("the reply to `{command}`")), output]
            }
            RecordEvent::Workload(outcome) => {
                let heading = timed(record.at, &format!("clients {}", outcome.summary.name));
                vec![heading, RecordEvent::Workload(relative_to(outcome, run.zero()))]
            }
            other => vec![other.clone()],
        }
    }
}

/// Returns true for the steps that the frames and the workload summaries make redundant.
fn is_omitted(step: &str) -> bool {
    ["wait ", "sleep ", "start workload ", "stop workload "].iter().any(|it| step.starts_with(it))
}

/// Converts the times in a workload's results to the clock of the frames.
fn relative_to(outcome: &Outcome, zero: Time) -> Box<Outcome> {
    let mut outcome = Box::new(outcome.clone());
    for outage in &mut outcome.summary.outages {
        // The first failed write may have been sent just before the fault.
        let shift = zero.min(outage.from).0;
        (outage.from, outage.to) = (Time(outage.from.0 - shift), Time(outage.to.0 - shift));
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
    let is_boundary = |letter: char| !letter.is_ascii_alphanumeric();
    let shorten = |part: &str| {
        let word = part.trim_end_matches(is_boundary);
        match is_id(word) {
            true => format!("{}…{}", &word[..SHORT_ID_DIGITS], &part[ID_DIGITS..]),
            false => part.to_owned(),
        }
    };
    text.split_inclusive(is_boundary).map(shorten).collect()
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
