//! Compares the replies that a scenario of the suite receives on the two builds.
//!
//! A scenario asserts only a few of its replies. Any other is compared too if the baseline gives it
//! with every seed. As in `outcomes`, a few seeds select one reply, and other seeds test it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use crate::baseline::build::{BuildPair, Cancelled};
use crate::baseline::case::ComparedCase;
use crate::baseline::failed_case::SymptomTest;
use crate::baseline::outcomes::REQUIRED_MARGINS;
use crate::baseline::symptom::FailureSymptom;
use crate::model_check::outcome::{self, MASK};
use sim_core::{Reply, Time};
use sim_engine::redis_cli::format;
use sim_runner::cancellation::CancellationToken;
use sim_runner::report::masking::split_token;
use sim_runner::{CliStart, Job, Record, RecordEvent, Sink, SinkHooks, StepProgress};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{CliRunMode, Command, Step};

/// The commands whose replies describe the build or the host, or measure time or traffic. A harmless
/// patch can change them with every seed.
const INCOMPARABLE_COMMANDS: &str = "info, hello, lolwut, command, module, memory, latency, slowlog, time, \
    role, ttl, pttl, httl, hpttl, xinfo, xpending, object idletime, debug object, client id, \
    client list, cluster links, cluster nodes, cluster replicas, cluster slaves, cluster shards, \
    cluster slot-stats";
/// A number counts as a Unix time if it is within this many seconds of the run's clock.
const TIME_RANGE: u64 = 365 * 24 * 3_600;
/// The number of characters of a reply that a report quotes.
const QUOTED_CHARS_MAX: usize = 160;

/// The position of a reply in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReplyPosition {
    step: usize,
    /// The number of earlier replies in the step.
    number: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct StepReply {
    /// The words that name the reply in a report.
    subject: String,
    text: String,
}

/// The comparable replies of a run, with IDs and Unix times masked.
#[derive(Debug, Default)]
pub(super) struct RecordedReplies(BTreeMap<ReplyPosition, StepReply>);

impl RecordedReplies {
    /// Returns the replies that differ from those of `baseline`, in the order of the script.
    fn changes_from(&self, baseline: &RecordedReplies) -> Vec<ChangedReply> {
        let mut changes = Vec::new();
        for (&position, new) in &self.0 {
            if let Some(old) = baseline.0.get(&position)
                && new.text != old.text
            {
                changes.push(ChangedReply {
                    position,
                    subject: new.subject.clone(),
                    new: new.text.clone(),
                    baseline: old.text.clone(),
                });
            }
        }
        changes
    }

    #[cfg(test)]
    pub(super) fn single(text: char) -> RecordedReplies {
        let reply = StepReply { subject: String::new(), text: text.to_string() };
        RecordedReplies(BTreeMap::from([(ReplyPosition { step: 0, number: 0 }, reply)]))
    }
}

/// A reply that differs between the builds with the scenario's own seed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ChangedReply {
    position: ReplyPosition,
    subject: String,
    new: String,
    baseline: String,
}

impl ChangedReply {
    /// Returns true if a run got a reply here, and it is not the baseline's.
    pub(super) fn occurs_in(&self, replies: &RecordedReplies) -> bool {
        replies.0.get(&self.position).is_some_and(|reply| reply.text != self.baseline)
    }

    pub(super) fn has_baseline_reply(&self, replies: &RecordedReplies) -> bool {
        replies.0.get(&self.position).is_some_and(|reply| reply.text == self.baseline)
    }
}

impl fmt::Display for ChangedReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ChangedReply { subject, new, baseline, .. } = self;
        let common = new.chars().zip(baseline.chars()).take_while(|(a, b)| a == b).count();
        write!(f, "{subject}: {} instead of {}", quote(new, common), quote(baseline, common))
    }
}

/// Quotes a reply. A long one is cut down to the part around the character at index `focus`.
fn quote(reply: &str, focus: usize) -> String {
    if reply.is_empty() {
        return "an empty reply".to_owned();
    }

    let length = reply.chars().count();
    let start = if focus < QUOTED_CHARS_MAX { 0 } else { focus - QUOTED_CHARS_MAX / 2 };
    let part: String = reply.chars().skip(start).take(QUOTED_CHARS_MAX).collect();
    let before = if start > 0 { "…" } else { "" };
    let after = if start + QUOTED_CHARS_MAX < length { "…" } else { "" };
    format!("`{before}{}{after}`", part.replace('\n', "; "))
}

impl ComparedCase {
    /// Returns the test for the reply that changes most reliably, among those that the baseline
    /// gives with every selecting seed.
    pub(super) fn select_reply(
        &mut self,
        builds: &BuildPair,
        token: &CancellationToken,
    ) -> Result<Option<SymptomTest>, Cancelled> {
        let new = &self.new.get(&builds.new, 0, token)?.replies;
        if new.0.is_empty() {
            return Ok(None);
        }
        let baseline = &self.baseline.get(&builds.baseline, 0, token)?.replies;
        let mut leads: Vec<(ChangedReply, i32)> =
            new.changes_from(baseline).into_iter().map(|change| (change, 1)).collect();

        for (offset, required) in (1..).zip(REQUIRED_MARGINS) {
            if leads.is_empty() {
                return Ok(None);
            }
            let baseline =
                &self.baseline.get_without_prefetch(&builds.baseline, offset, token)?.replies;
            leads.retain(|(change, _)| change.has_baseline_reply(baseline));
            if leads.is_empty() {
                return Ok(None);
            }

            let new = &self.new.get_without_prefetch(&builds.new, offset, token)?.replies;
            for (change, lead) in &mut leads {
                *lead += i32::from(change.occurs_in(new));
            }
            leads.retain(|&(_, lead)| lead >= required);
        }

        let best = leads.into_iter().rev().max_by_key(|&(_, lead)| lead);
        Ok(best.map(|(change, _)| SymptomTest {
            skipped_seeds: REQUIRED_MARGINS.len(),
            ..SymptomTest::new(FailureSymptom::Reply(change))
        }))
    }
}

/// Returns true if a step sends a fixed sequence of commands, all with comparable replies.
fn is_comparable(step: &PlannedStep) -> bool {
    let is_fixed = match &step.step {
        Step::Send(_) | Step::Command(Command::RedisCli(_)) => true,
        Step::ExpectReply(_) => step.duration.is_none(),
        _ => false,
    };
    if !is_fixed || step.after.is_some() {
        return false;
    }

    let text = step.lines().join(" ").to_ascii_lowercase();
    let words = format!(" {} ", text.split_whitespace().collect::<Vec<_>>().join(" "));
    !INCOMPARABLE_COMMANDS.split(", ").any(|command| words.contains(&format!(" {command} ")))
}

/// Masks the Unix times, in seconds or milliseconds, that are close to `now`.
fn mask_times(text: &str, now: i64) -> String {
    let is_near = |seconds: i64| seconds.abs_diff(now) <= TIME_RANGE;

    let mut masked = String::new();
    let mut remaining = text;
    while let Some((before, digits, after)) = split_token(remaining, |c| c.is_ascii_digit()) {
        let is_time = digits.parse().is_ok_and(|time: i64| is_near(time) || is_near(time / 1_000));
        masked += before;
        masked += if is_time { MASK } else { digits };
        remaining = after;
    }
    masked + remaining
}

/// The step whose replies are being recorded.
#[derive(Debug)]
struct RecordedStep {
    index: usize,
    text: String,
    reply_count: usize,
}

/// A sink that collects the replies of `send` and `expect` steps, and the output of redis-cli.
#[derive(Debug, Default)]
pub(super) struct ReplyRecorder {
    replies: BTreeMap<ReplyPosition, StepReply>,
    /// `None` outside a comparable step.
    step: Option<RecordedStep>,
    /// True while a delayed step interrupts the current one.
    is_interrupted: bool,
    /// The reply to which the output of each redis-cli belongs.
    foreground: Option<ReplyPosition>,
    background: Option<ReplyPosition>,
    /// True if the current redis-cli moves to the background after its input.
    is_detaching: bool,
    unix_time: i64,
}

impl ReplyRecorder {
    pub(super) fn into_replies(mut self) -> RecordedReplies {
        for reply in self.replies.values_mut() {
            reply.text = mask_times(&outcome::mask_reply(&reply.text), self.unix_time);
        }
        RecordedReplies(self.replies)
    }

    /// Adds a reply to the current step, if it is recorded. `subject` receives the step's text.
    fn add(&mut self, text: &str, subject: impl Fn(&str) -> String) -> Option<ReplyPosition> {
        let step = self.step.as_mut()?;
        let position = ReplyPosition { step: step.index, number: step.reply_count };
        step.reply_count += 1;
        let reply = StepReply { subject: subject(&step.text), text: text.to_owned() };
        self.replies.insert(position, reply);
        Some(position)
    }

    /// Directs the further output of the current redis-cli to a new reply.
    fn begin_output(&mut self, subject: impl Fn(&str) -> String) {
        self.foreground = self.add("", subject);
        if self.is_detaching {
            self.background = self.foreground;
        }
    }

    fn append(&mut self, position: Option<ReplyPosition>, text: &str) {
        if let Some(reply) = position.and_then(|position| self.replies.get_mut(&position)) {
            reply.text += text;
        }
    }
}

impl Sink for ReplyRecorder {
    fn record(&mut self, record: &Record) -> ControlFlow<()> {
        self.unix_time = record.wall.secs();
        match &record.what {
            RecordEvent::Typed(line) => {
                self.begin_output(|step| format!("the reply to `{line}` in `{step}`"));
            }
            RecordEvent::Output(Job::Foreground, _, text) => self.append(self.foreground, text),
            RecordEvent::Output(Job::Background, _, text) => self.append(self.background, text),
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn hooks(&mut self) -> &mut dyn SinkHooks {
        self
    }
}

impl SinkHooks for ReplyRecorder {
    fn step_progress(&mut self, _: Time, step: &PlannedStep, progress: StepProgress) {
        match progress {
            StepProgress::Started(index) if is_comparable(step) => {
                self.step = Some(RecordedStep { index, text: step.text.clone(), reply_count: 0 });
            }
            StepProgress::Started(_) | StepProgress::Finished => {
                self.step = None;
                self.foreground = None;
            }
            StepProgress::TimerStarted => self.is_interrupted = true,
            StepProgress::TimerFinished => self.is_interrupted = false,
        }
    }

    fn cli_started(&mut self, start: &CliStart) {
        if start.delayed_step.is_none() {
            self.is_detaching = start.cli.mode == CliRunMode::Background;
            self.begin_output(|step| format!("the output of `{step}`"));
        }
    }

    fn step_reply(&mut self, node: &str, reply: &Reply) {
        if self.step.is_some() && !self.is_interrupted {
            let text = String::from_utf8_lossy(&format::raw(reply)).into_owned();
            self.add(&text, |step| format!("the reply of {node} in `{step}`"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial;
    use sim_runner::Options;

    fn replies(steps: &str) -> RecordedReplies {
        let cluster = "cluster = { masters = 1, formed = true }";
        let plan = trial::read(&format!("{cluster}\nscript.steps = [{steps}]")).unwrap();
        let mut recorder = ReplyRecorder::default();
        let run = sim_runner::run(&plan, &Options::default(), &mut recorder);
        assert!(run.summary.failure.is_none(), "{:?}", run.summary.failure);
        recorder.into_replies()
    }

    #[test]
    fn replies_are_recorded_unless_they_depend_on_the_build_or_on_timing() {
        let recorded = replies(
            "'send 2 times on 7000 incr a', 'expect on 7000 incr a >= 1',
             'redis-cli -p 7000', '> echo one', '> echo two',
             'in background: redis-cli -p 7000 blpop b 0', 'wait 1s',
             'redis-cli -p 7000 info server', 'wait until on 7000 dbsize = 1',
             'send on 7000 rpush b x', 'wait for redis-cli', 'expect on 7000 pttl a = -1',
             'send on 7000 cluster myid', 'send on 7000 xadd s * f v'",
        );
        let texts: Vec<&str> = recorded.0.values().map(|reply| reply.text.as_str()).collect();
        let popped = "1) \"b\"\n2) \"x\"";
        assert_eq!(texts, ["1", "2", "3", "", "\"one\"", "\"two\"", popped, "1", "<*>", "<*>-0"]);
    }

    #[test]
    fn a_change_names_its_step_and_quotes_the_part_that_differs() {
        let echo = |text: &str| replies(&format!("'send on 7000 echo {text}'"));
        let changes = echo("new").changes_from(&echo("old"));
        assert_eq!(
            changes[0].to_string(),
            "the reply of 7000 in `send on 7000 echo new`: `new` instead of `old`"
        );

        let long = format!("{}é{}", "a".repeat(500), "b".repeat(500));
        assert_eq!(quote(&long, 500), format!("`…{}é{}…`", "a".repeat(80), "b".repeat(79)));
    }
}
