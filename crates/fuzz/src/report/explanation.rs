//! Explains a violation by replaying its test case.

use std::io::{self, Write};

use crate::shrink::Shrunk;
use crate::{Signature, trial};
use sim_engine::workload::Figure;
use sim_runner::report::timeline::TimelineReport;
use sim_runner::report::why::WhyReport;
use sim_runner::runner::Options;
use sim_runner::runner::record::Silence;
use sim_runner::story::timeline::RowContent;
use sim_runner::story::why::{self, Question, Reason, Subject};
use sim_runner::story::{Act, Story, Timeline};
use sim_scenario::condition::Condition;
use sim_scenario::file::ScenarioFile;
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;
use sim_store::time::Time;

/// The most rows about single slots and commands that are added to an explanation.
const DETAILS_MAX: usize = 12;

/// The explanation and timeline of a failing test case.
#[derive(Debug, Default)]
pub(super) struct ViolationExplanation {
    /// The output of `sim why`. Empty if the violation did not occur.
    pub(super) why: String,
    /// The output of `sim timeline`.
    pub(super) timeline: String,
    /// Another violation that the scenario's `expect invariant` step reports in place of this one.
    pub(super) reported_instead: Option<Signature>,
}

impl ViolationExplanation {
    pub(super) fn of_shrunk(shrunk: &Shrunk, broken: &Signature) -> ViolationExplanation {
        match shrunk.on_server.clone() {
            Some(it) => ViolationExplanation {
                why: it.failure,
                timeline: it.timeline,
                reported_instead: None,
            },
            None => ViolationExplanation::of(&shrunk.file, broken),
        }
    }

    pub(super) fn of(file: &ScenarioFile, broken: &Signature) -> ViolationExplanation {
        let Ok(plan) = &trial::load(file) else { return ViolationExplanation::default() };
        let promise = plan.steps.iter().rfind(|step| Some(&*step.text) == broken.promise());
        let question = promise.and_then(|planned| question_for(&planned.step));
        let recording = question.as_ref().map(Question::recording_options).unwrap_or_default();
        let options = Options { judged: true, without_logs: true, ..Options::default() };
        let mut story = Story::with_options(plan, &options, &recording, &mut Silence);
        let timeline = &Timeline::of(&story);
        if let Some(Step::ExpectWorkload(name, _)) = promise.map(|planned| &planned.step) {
            // The first loss is explained, and it must be one that the promise counts.
            story.workloads.sort_by_key(|workload| workload.name != *name);
        }

        let violation = story.breaches.iter().find(|violation| Signature::of(violation) == *broken);
        let answer = match violation {
            Some(violation) => Some((why::of_violation(&story, violation), violation.at)),
            None => question.and_then(|question| {
                let is_about_the_end = matches!(question, Question::WhyNot(_));
                let answer =
                    why::answer(&story, &question, is_about_the_end.then_some(story.ended));
                Some((answer.ok()?, story.ended))
            }),
        };
        let why = answer.map(|(mut answer, until)| {
            add_steps(&mut answer.reasons, &story, timeline, until);
            let question = &format!("broken {}", broken.invariant);
            plain(|out| WhyReport { question, answer: &answer }.text(out))
        });
        let report = TimelineReport { story: &story, timeline, from: None, to: None };
        ViolationExplanation {
            why: why.unwrap_or_default(),
            timeline: plain(|out| report.text(out)),
            reported_instead: violation
                .and_then(|_| reported_violation(plan, &story))
                .filter(|reported| reported != broken),
        }
    }
}

/// Returns the violation that the last `expect invariant` step prints.
fn reported_violation(plan: &Plan, story: &Story<'_>) -> Option<Signature> {
    let expected = plan.steps.iter().rev().find_map(|planned| match &planned.step {
        Step::ExpectInvariants(which) => Some(which),
        _ => None,
    })?;
    let mut signatures = story.breaches.iter().map(Signature::of);
    signatures.find(|signature| expected.iter().any(|&invariant| signature.violates(invariant)))
}

/// Returns the question whose answer explains why a promise is broken.
fn question_for(promise: &Step) -> Option<Question> {
    use Figure::{
        Kept, LongestOutage, Lost, LostByFailover, LostByMerge, LostUnseen, NoticedLost, Refused,
        SlotSeconds, Unknown,
    };

    match promise {
        Step::Expect(
            condition @ (Condition::Cluster(_) | Condition::State(..) | Condition::SlotOwner(..)),
        ) => Some(Question::WhyNot(Subject::Condition(condition.clone()))),
        Step::ExpectReply(_) => Some(Question::Lost(None)),
        Step::ExpectWorkload(_, assertion) => match assertion.figure {
            Kept | Lost | LostByFailover | LostByMerge | LostUnseen | NoticedLost => {
                Some(Question::Lost(None))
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
fn add_steps(reasons: &mut Vec<Reason>, story: &Story<'_>, timeline: &Timeline, until: Time) {
    use RowContent::{Back, Disturbed, Gone, Migrates, Moves, MovesAtOnce, Told, Wins};

    // A reshard can have several rows for each slot, and its command stands for them.
    let is_detail = |plot: &RowContent| matches!(plot, Told(..) | Moves { .. });
    let shows_details =
        timeline.lines.iter().filter(|it| is_detail(&it.plot)).count() <= DETAILS_MAX;
    let rows = timeline.lines.iter().filter(|line| match &line.plot {
        Disturbed(_) | Gone(..) | Back(..) | MovesAtOnce { .. } | Migrates { .. } => true,
        Wins { .. } => !reasons.iter().any(|it| it.at == line.at),
        plot => shows_details && is_detail(plot),
    });
    // The timeline leaves out commands that have no immediate effect.
    let commands = story.turns.iter().filter_map(|event| match &event.act {
        Act::Typed(text) => Some((event.at, event.at, text)),
        _ => None,
    });
    let steps = commands.chain(rows.map(|line| (line.at, line.until, &line.text)));
    // The chain abbreviates long commands.
    let is_same = |reason: &str, step: &str| step.starts_with(reason.trim_end_matches("..."));
    let mut missing: Vec<Reason> = steps
        .filter(|&(at, ..)| (story.began..=until).contains(&at))
        .filter(|&(at, _, text)| !reasons.iter().any(|it| it.at == at && is_same(&it.text, text)))
        .map(|(at, until, text)| Reason { at, until, text: text.clone(), after: Vec::new() })
        .collect();
    missing.dedup_by(|next, previous| next.text == previous.text);
    // The sort is stable, so a step comes before its immediate effects.
    reasons.splice(..0, missing);
    reasons.sort_by_key(|reason| reason.at);
}

/// Captures the output of `print` with ANSI colours stripped.
fn plain(print: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> String {
    let mut out = anstream::StripStream::new(Vec::new());
    // Writing to memory cannot fail.
    let _ = print(&mut out);
    String::from_utf8_lossy(&out.into_inner()).into_owned()
}
