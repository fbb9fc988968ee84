//! Explains a violation by replaying its test case.

use std::io::{self, Write};

use crate::base::promises::concerns_availability;
use crate::shrink::ShrunkCase;
use crate::{Signature, trial};
use sim_analysis::report::{TimelineReport, WhyReport};
use sim_analysis::trace::format::{DisplayNames, capitalize};
use sim_analysis::trace::formatter::sentence;
use sim_analysis::trace::why::{self, ChainStep, Question, Subject};
use sim_analysis::trace::{EventKind, RowContent, Timeline, Trace, data_loss, summary};
use sim_core::{SharedSort, Slot, Span, Time};
use sim_engine::Counter;
use sim_runner::{Options, Silence};
use sim_scenario::ScenarioFile;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;

/// The most rows about single slots and commands that are added to an explanation.
const DETAILS_MAX: usize = 12;

/// The explanation and timeline of a failing test case.
#[derive(Debug, Default)]
pub(super) struct ViolationExplanation {
    /// The output of `sim why`. Empty if the violation did not occur.
    pub(super) why_output: String,
    /// The first sentence of `why`, if it gives a reason. For an outage, its longest phase follows.
    pub(super) reason: Option<String>,
    /// The output of `sim timeline`.
    pub(super) timeline: String,
}

impl ViolationExplanation {
    pub(super) fn of_shrunk(shrunk: &ShrunkCase, signature: &Signature) -> ViolationExplanation {
        let Some(evidence) = &shrunk.server_evidence else {
            return ViolationExplanation::of(&shrunk.file, signature);
        };
        ViolationExplanation {
            why_output: evidence.failure.clone(),
            timeline: evidence.timeline.clone(),
            ..ViolationExplanation::default()
        }
    }

    /// Replays a test case, and explains the violation or failed promise that `signature` identifies.
    pub(super) fn of(file: &ScenarioFile, signature: &Signature) -> ViolationExplanation {
        let Ok(plan) = &trial::load(file) else { return ViolationExplanation::default() };
        let promise = plan.steps.iter().rfind(|step| Some(&*step.text) == signature.promise());
        let question = promise.and_then(|planned| question_for(&planned.step));

        let recording = question.as_ref().map(Question::recording_options).unwrap_or_default();
        let options = Options { judged: true, without_logs: true, ..Options::default() };
        let mut trace = Trace::with_options(plan, &options, &recording, &mut Silence);
        trial::count_events(&trace.summary);
        let timeline = &Timeline::of(&trace);
        if let Some(Step::ExpectWorkload(name, _)) = promise.map(|planned| &planned.step) {
            // Only the first loss is explained, so move the workload that the step checks to the
            // front.
            trace.workloads.shared_sort_by_key(|workload| workload.name != *name);
        }

        let mut explanation = ViolationExplanation::default();
        let violation =
            trace.violations.iter().find(|violation| Signature::of(violation) == *signature);
        if let Some(violation) = violation {
            let answer = why::answer_violation(&trace, violation);
            explanation.why_output = answer_text(answer, signature, &trace, timeline, violation.at);
        } else if let Some(promise) = promise
            && let Some(answer) = explain_promise(&promise.step, &trace)
        {
            explanation.reason = reason(&promise.step, &answer);
            if let Some(Question::Outage(_)) = question {
                explanation.reason = outage_reason(&trace, &answer);
            }
            explanation.why_output =
                answer_text(answer, signature, &trace, timeline, trace.ended_at);
        }
        let lacks_service = |planned: &PlannedStep| {
            planned.step.condition().is_some() && concerns_availability(&planned.step)
        };
        if promise.is_some_and(lacks_service) {
            explanation.reason =
                why::explain_missing_failover(&trace, None).as_ref().and_then(first_sentence);
        }

        let report = TimelineReport { trace: &trace, timeline, from: None, to: None };
        explanation.timeline = capture_plain_text(|out| report.text(out));
        explanation
    }
}

/// Replays a test case, and explains its longest outage. Ignores outages that ended before `since`.
pub(super) fn longest_outage_reason(file: &ScenarioFile, since: Time) -> Option<String> {
    let plan = trial::load(file).ok()?;
    let recording = Question::Outage(None).recording_options();
    let trace = Trace::with_options(&plan, &trial::full_run_options(), &recording, &mut Silence);
    trial::count_events(&trace.summary);

    let slot = slot_of_longest_outage(&trace, since);
    outage_reason(&trace, &why::answer_outage_since(&trace, slot, since).ok()?)
}

/// Like [`longest_outage_reason`], but ignores the outages that ended before the fault.
pub(super) fn schedule_outage_reason(file: &ScenarioFile) -> Option<String> {
    let run = trial::run(&trial::load(file).ok()?, &trial::early_exit_options());
    longest_outage_reason(file, run.schedule_start.unwrap_or(Time::ZERO))
}

/// Replays a test case, and states why it loses its first write.
pub(crate) fn loss_cause(file: &ScenarioFile) -> Option<String> {
    let plan = trial::promise::without_checks(&trial::load(file).ok()?);
    let question = Question::LostWrite(None);
    let recording = question.recording_options();
    let trace = Trace::with_options(&plan, &trial::early_exit_options(), &recording, &mut Silence);
    trial::count_events(&trace.summary);
    if let Some(reason) = why::answer(&trace, &question, None).ok().and_then(|it| it.reason) {
        return Some(format!("A write is lost because {reason}."));
    }
    let names = DisplayNames::with_prefix(&plan.roster);
    Some(sentence(&data_loss::first_loss(&trace, &names)?.1, &names))
}

/// Replays a test case, and explains the start of the worst outage that follows the setup.
pub(crate) fn outage_cause(file: &ScenarioFile, setup_end: Time) -> Option<String> {
    explain_outage(file, setup_end, |_, answer| first_sentence(answer))
}

/// Replays a test case, and states why its last outage went on for `length` after the faults.
pub(crate) fn lingering_outage_cause(
    file: &ScenarioFile,
    setup_end: Time,
    length: Span,
) -> Option<String> {
    explain_outage(file, setup_end, |trace, answer| {
        summary::final_phase_remark(trace, length, &answer.names).or_else(|| first_sentence(answer))
    })
}

fn explain_outage(
    file: &ScenarioFile,
    setup_end: Time,
    describe: impl Fn(&Trace<'_>, &why::Answer) -> Option<String>,
) -> Option<String> {
    let plan = trial::promise::without_checks(&trial::load(file).ok()?);
    let recording = Question::Outage(None).recording_options();
    let trace = Trace::with_options(&plan, &trial::early_exit_options(), &recording, &mut Silence);
    trial::count_events(&trace.summary);
    describe(&trace, &why::answer_outage_since(&trace, None, setup_end).ok()?)
}

/// Replays a test case, and gives the reason why it breaks a promise.
pub(crate) fn reason_for_promise(file: &ScenarioFile, promise: &str) -> Option<String> {
    let explanation = ViolationExplanation::of(file, &Signature::of_promise(promise));
    explanation.reason.or_else(|| longest_outage_reason(file, Time::ZERO))
}

/// Returns a slot of the longest outage of the story's first workload.
fn slot_of_longest_outage(trace: &Trace<'_>, since: Time) -> Option<Slot> {
    let outages = trace.workloads.first()?.outages.iter().filter(|outage| outage.to >= since);
    Slot::new(outages.max_by_key(|outage| outage.to.since(outage.from))?.first)
}

/// Returns the first sentence of the answer about an outage, followed by its longest phase.
fn outage_reason(trace: &Trace<'_>, answer: &why::Answer) -> Option<String> {
    let mut sentences = vec![first_sentence(answer)?];
    // The phases of a failover do not include the time for which WAIT has failed.
    let wait_outages = trace.wait_outages();
    let from = answer.from.filter(|&from| wait_outages.iter().all(|it| it.period.start != from));
    sentences
        .extend(from.and_then(|from| summary::longest_phase_remark(trace, from, &answer.names)));
    Some(sentences.join(" "))
}

/// Explains why a promise is broken. If it checks a workload, that must be the story's first.
fn explain_promise(promise: &Step, trace: &Trace<'_>) -> Option<why::Answer> {
    // The outage that affects the most slots need not be the longest.
    if let Step::ExpectWorkload(_, assertion) = promise
        && assertion.counter == Counter::LongestOutage
    {
        let slot = slot_of_longest_outage(trace, Time::ZERO)?;
        return why::answer(trace, &Question::Outage(Some(slot)), None).ok();
    }

    // A condition that did not hold is examined at the end of the run.
    let question = question_for(promise)?;
    let at = matches!(question, Question::WhyNot(_)).then_some(trace.ended_at);
    why::answer(trace, &question, at).ok()
}

/// Returns the first sentence of an answer, unless the failed step already gives a reason.
fn reason(promise: &Step, answer: &why::Answer) -> Option<String> {
    if let Step::Expect(condition) | Step::ExpectAlways(condition) = promise
        && matches!(condition, Condition::Cluster(_) | Condition::Healthy | Condition::Served)
    {
        return None;
    }
    first_sentence(answer)
}

fn first_sentence(answer: &why::Answer) -> Option<String> {
    Some(format!("{}, because {}.", capitalize(&answer.claim), answer.reason.as_ref()?))
}

/// Formats an answer together with the test case's steps up to `until`.
fn answer_text(
    mut answer: why::Answer,
    signature: &Signature,
    trace: &Trace<'_>,
    timeline: &Timeline,
    until: Time,
) -> String {
    add_steps(&mut answer.chain, trace, timeline, until);
    let question = &format!("broken {}", signature.invariant);
    capture_plain_text(|out| WhyReport { question, answer: &answer }.text(out))
}

/// Returns the question whose answer explains why a promise is broken.
fn question_for(promise: &Step) -> Option<Question> {
    use Counter::{
        DetectedLost, Kept, LongestOutage, Lost, LostByFailover, LostByStaleMaster,
        LostUnexplained, Refused, SlotSeconds, Unknown,
    };

    match promise {
        Step::Expect(condition) | Step::ExpectAlways(condition) => match condition {
            Condition::Cluster(_)
            | Condition::Healthy
            | Condition::Served
            | Condition::State(..)
            | Condition::SlotOwner(..) => {
                Some(Question::WhyNot(Subject::Condition(condition.clone())))
            }
            _ => None,
        },
        Step::ExpectReply(_) => Some(Question::LostWrite(None)),
        Step::ExpectWorkload(_, assertion) => match assertion.counter {
            Kept | Lost | LostByFailover | LostByStaleMaster | LostUnexplained | DetectedLost => {
                Some(Question::LostWrite(None))
            }
            LongestOutage | Refused | SlotSeconds | Unknown => Some(Question::Outage(None)),
            _ => None,
        },
        _ => None,
    }
}

/// Adds the faults, commands, promotions and replica migrations up to `until` that the chain of
/// causes does not mention.
///
/// The chain only follows direct causes, and is limited in length. It misses a step that merely
/// prepares the violation, but every step that survived shrinking is needed.
fn add_steps(reasons: &mut Vec<ChainStep>, trace: &Trace<'_>, timeline: &Timeline, until: Time) {
    let mut steps = command_steps(trace);
    steps.extend(timeline_steps(timeline, reasons));
    steps.retain(|step| (trace.started_at..=until).contains(&step.at) && !mentions(reasons, step));
    steps.dedup_by(|next, previous| next.text == previous.text);

    // The sort is stable, so a step comes before its immediate effects.
    reasons.splice(..0, steps);
    reasons.shared_sort_by_key(|reason| reason.at);
}

/// Returns all commands. The timeline leaves out those that have no immediate effect.
fn command_steps(trace: &Trace<'_>) -> Vec<ChainStep> {
    let mut steps = Vec::new();
    for event in &trace.events {
        if let EventKind::Input(input) = &event.kind {
            let text = &input.text;
            steps.push(ChainStep {
                at: event.at,
                until: event.at,
                text: text.clone(),
                causes: Vec::new(),
            });
        }
    }
    steps
}

/// Returns the timeline's faults and migrations, and the promotions that `reasons` lacks.
fn timeline_steps(timeline: &Timeline, reasons: &[ChainStep]) -> Vec<ChainStep> {
    use RowContent::{
        AdminCommand, AtomicMigration, Fault, ProcessDown, ProcessUp, Promoted, ReplicaMigrated,
        SlotsMoved,
    };

    // A reshard can have several rows for each slot, and its command stands for them.
    let slot_rows = timeline
        .rows
        .iter()
        .filter(|line| matches!(line.content, AdminCommand(..) | SlotsMoved { .. }));
    let shows_slot_rows = slot_rows.count() <= DETAILS_MAX;

    let mut steps = Vec::new();
    for line in &timeline.rows {
        let is_step = match line.content {
            Fault(_)
            | ProcessDown(..)
            | ProcessUp(..)
            | AtomicMigration { .. }
            | ReplicaMigrated { .. } => true,
            Promoted { .. } => !reasons.iter().any(|step| step.at == line.at),
            AdminCommand(..) | SlotsMoved { .. } => shows_slot_rows,
            _ => false,
        };
        if is_step {
            steps.push(ChainStep {
                at: line.at,
                until: line.until,
                text: line.text.clone(),
                causes: Vec::new(),
            });
        }
    }
    steps
}

fn mentions(steps: &[ChainStep], step: &ChainStep) -> bool {
    // The chain abbreviates long commands.
    steps.iter().any(|reason| {
        reason.at == step.at && step.text.starts_with(reason.text.trim_end_matches("..."))
    })
}

/// Captures the output of `print` with ANSI colours stripped.
fn capture_plain_text(print: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> String {
    let mut out = anstream::StripStream::new(Vec::new());
    // Writing to memory cannot fail.
    let _ = print(&mut out);
    String::from_utf8_lossy(&out.into_inner()).into_owned()
}
