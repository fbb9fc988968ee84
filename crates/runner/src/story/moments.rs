//! Splits a timeline into moments for animated playback.
//!
//! A timeline row summarises what several nodes do in succession. A moment uses the same wording,
//! but covers only the part of the row that has happened so far.

use crate::story::telling::{Names, count, verb};
use crate::story::timeline::foresight::Foresight;
use crate::story::timeline::sentence::Speaker;
use crate::story::timeline::teller::{Draft, Teller};
use crate::story::timeline::{How, Plot, Return};
use crate::story::why::taker;
use crate::story::{Causes, Story};
use sim_engine::world::Fault;
use sim_store::time::{Span, Time};

/// Events of the same row that are at most this far apart form one moment.
const TOGETHER: Span = Span::millis(50);
/// The merge window for clusters with more than [`FEW`] nodes, where similar events are much more
/// frequent.
const TOGETHER_IN_A_CROWD: Span = Span::secs(1);
const FEW: usize = 15;

/// A group of related events that playback shows as one caption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moment {
    /// The time of the last event in the group.
    pub at: Time,
    pub text: String,
    /// The time and description of the direct cause. `None` for external actions.
    pub because: Option<(Time, String)>,
    /// A short label, if this is a key event.
    pub name: Option<&'static str>,
    /// The earlier versions of the description while the group was still growing, with their times.
    pub before: Vec<(Time, String)>,
}

impl Moment {
    /// Returns the description as of `now`, or `None` if the moment has not started.
    #[must_use]
    pub fn text_by(&self, now: Time) -> Option<&str> {
        if self.at <= now {
            return Some(&self.text);
        }
        let part = self.before.iter().rfind(|(at, _)| *at <= now)?;
        Some(&part.1)
    }
}

/// A moment that may still absorb further events.
struct OpenMoment {
    moment: Moment,
    /// The index of the timeline row that the moment belongs to.
    line: usize,
    /// The indices of the events that it describes.
    told: Vec<usize>,
}

/// Returns the moments of a run in order, starting with the first fault or command.
#[must_use]
pub fn moments(story: &Story<'_>) -> Vec<Moment> {
    let known = Foresight::of(story);
    let names = Names::of(&story.plan.roster);
    let speaker = Speaker { names: &names, roster: &story.plan.roster };
    let is_crowd = story.plan.roster.members().count() > FEW;
    let together = if is_crowd { TOGETHER_IN_A_CROWD } else { TOGETHER };
    let mut teller = Teller::new(story, &known, None);
    let mut found: Vec<OpenMoment> = Vec::new();
    for (number, turn) in story.turns.iter().enumerate() {
        teller.tell(number, turn);
        // An event that is not described is attached to the last row as a background event.
        let is_meanwhile = teller.drafts.last().is_none_or(|last| {
            last.turns.last() == Some(&number) && last.told.last() != Some(&number)
        });
        if is_meanwhile {
            continue;
        }
        let is_it = |draft: &Draft| draft.told.ends_with(&[number]);
        let Some(line) = teller.drafts.iter().rposition(is_it) else { continue };
        let plot = &teller.drafts[line].plot;
        let text = speaker.sentence(plot);
        match found.last_mut() {
            Some(last) if last.line == line && turn.at.since(last.moment.at) <= together => {
                let moment = &mut last.moment;
                let before = std::mem::replace(&mut moment.text, text);
                moment.before.push((moment.at, before));
                moment.at = turn.at;
                last.told.push(number);
            }
            _ => {
                let is_new = teller.drafts[line].told.len() == 1;
                let name = name(plot).filter(|_| is_new);
                let moment = Moment { at: turn.at, text, because: None, name, before: Vec::new() };
                found.push(OpenMoment { moment, line, told: vec![number] });
            }
        }
    }
    link(story, &mut found);
    let mut moments: Vec<Moment> = found.into_iter().map(|open| open.moment).collect();
    only_first_suspicions(&mut moments);
    moments.extend(losses(story, &names, known.zero(story)));
    moments.sort_by_key(|moment| moment.at);
    moments
}

/// Fills in the direct cause of each moment.
fn link(story: &Story<'_>, found: &mut [OpenMoment]) {
    let told: Vec<&[usize]> = found.iter().map(|open| open.told.as_slice()).collect();
    let links = Causes::of(story).links(&told);
    for (at, causes) in links.iter().enumerate() {
        let line = found[at].line;
        let other = causes.iter().rev().map(|&cause| &found[cause]).find(|it| it.line != line);
        let because = other.map(|cause| (cause.moment.at, cause.moment.text.clone()));
        found[at].moment.because = because;
    }
}

/// Returns the label for the first moment of a row, if it is a key event.
fn name(plot: &Plot) -> Option<&'static str> {
    Some(match plot {
        Plot::Typed(_) => "command",
        Plot::Gone(how, _) => match how {
            How::Killed => "kill",
            How::Crashed => "crash",
            How::PowerLost => "power failure",
            How::ShutDown => "shutdown",
            How::Failed => "end",
            How::Paused => "pause",
        },
        Plot::Back(Return::Resumed, _) => "end of the pause",
        Plot::Back(..) => "start",
        Plot::Disturbed(faults) => match faults.first()? {
            Fault::Partition(_) | Fault::Cut(_) => "cut",
            Fault::Heal | Fault::Mend(_) => "heal",
            _ => "fault",
        },
        Plot::Suspects { .. } => FIRST_SUSPICION,
        Plot::Decides { .. } => "declared failed",
        Plot::Asks(..) => "election",
        Plot::Wins { .. } => "new master",
        Plot::Moves { .. } => SLOTS_MOVE,
        Plot::MovesAtOnce { begins: true, .. } => "keys move",
        Plot::Migrates { .. } => "new replica",
        _ => return None,
    })
}

const FIRST_SUSPICION: &str = "first suspicion";
const SLOTS_MOVE: &str = "slots move";

/// Keeps only the first PFAIL label and the first slot-move label after each external action,
/// because both come in long series.
fn only_first_suspicions(moments: &mut [Moment]) {
    let mut seen: Vec<&str> = Vec::new();
    for moment in moments {
        match moment.name {
            Some(name @ (FIRST_SUSPICION | SLOTS_MOVE)) => {
                if seen.contains(&name) {
                    moment.name = None;
                } else {
                    seen.push(name);
                }
            }
            Some(_) if moment.because.is_none() => seen.clear(),
            _ => {}
        }
    }
}

/// Returns a moment for each event that lost acknowledged writes.
fn losses(story: &Story<'_>, names: &Names, zero: Time) -> Vec<Moment> {
    let events = story.workloads.iter().flat_map(|its| &its.events);
    let lost = events.filter(|event| event.lost > 0 && event.at >= zero);
    let moment = |event: &sim_engine::workload::Event| {
        let number = usize::try_from(event.lost).unwrap_or(usize::MAX);
        let what = verb(number, "write", "writes");
        let (are, it) = (verb(number, "is", "are"), verb(number, "it", "them"));
        let text = format!("{} acknowledged {what} {are} lost", count(event.lost));
        let because = Some((event.at, taker(names, event.cause, it)));
        Moment { at: event.at, text, because, name: Some("writes lost"), before: Vec::new() }
    };
    lost.map(moment).collect()
}
