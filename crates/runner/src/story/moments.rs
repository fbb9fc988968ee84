//! Splits a timeline into a sequence of `Moment`s for animated playback.
//!
//! A timeline row summarises a series of actions by several nodes. A `Moment` uses the same wording
//! as its row, but describes only the actions that have happened so far.

use crate::story::narration::Names;
use crate::story::narrator::milestones::{self, FIRST_SUSPICION, SLOTS_MOVE};
use crate::story::narrator::{describe_loss, lost_writes};
use crate::story::timeline::annotations::Hindsight;
use crate::story::timeline::builder::{Draft, TimelineBuilder};
use crate::story::{Causes, Story, data_loss};
use sim_store::shared_sort::SharedSort;
use sim_store::time::{Span, Time};

/// Events in the same row are merged into one `Moment` if they are at most this far apart.
const MERGE_WINDOW: Span = Span::millis(50);
/// The merge window for clusters with more than [`SMALL_CLUSTER_MAX`] nodes, where similar events are much more
/// frequent.
const LARGE_CLUSTER_MERGE_WINDOW: Span = Span::secs(1);
const SMALL_CLUSTER_MAX: usize = 15;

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
    /// Earlier versions of the description, with their times. The description changes as events are
    /// added to the group.
    pub before: Vec<(Time, String)>,
}

impl Moment {
    /// Returns the description as of `now`, or `None` if `now` is before the first event.
    #[must_use]
    pub fn text_by(&self, now: Time) -> Option<&str> {
        if self.at <= now {
            return Some(&self.text);
        }
        let part = self.before.iter().rfind(|(at, _)| *at <= now)?;
        Some(&part.1)
    }
}

/// A `Moment` to which more events may still be added.
struct OpenMoment {
    moment: Moment,
    /// The index of the timeline row that contains this `Moment`.
    line: usize,
    /// The indices of the events in this `Moment`.
    described: Vec<usize>,
}

impl OpenMoment {
    fn add_event(&mut self, index: usize, at: Time, text: String) {
        let previous_text = std::mem::replace(&mut self.moment.text, text);
        self.moment.before.push((self.moment.at, previous_text));
        self.moment.at = at;
        self.described.push(index);
    }
}

/// Splits a run into `Moment`s, starting at the first fault or command.
#[must_use]
pub fn moments(story: &Story<'_>) -> Vec<Moment> {
    let hindsight = Hindsight::of(story);
    let names = Names::of(&story.plan.roster);

    let mut groups = group_events(story, &hindsight, &names);
    link_causes(story, &mut groups);
    let mut moments: Vec<Moment> = groups.into_iter().map(|open| open.moment).collect();
    remove_repeated_labels(&mut moments);

    moments.extend(losses(story, &names, hindsight.zero(story)));
    moments.extend(data_loss::moments(&story.data, &names));
    if story.is_real() {
        // The causes were inferred from incomplete evidence.
        for moment in &mut moments {
            moment.because = None;
        }
    }

    moments.shared_sort_by_key(|moment| moment.at);
    moments
}

/// Builds the timeline event by event, and captures the wording of each row as it grows.
fn group_events(story: &Story<'_>, hindsight: &Hindsight, names: &Names) -> Vec<OpenMoment> {
    let is_large = story.plan.roster.members().count() > SMALL_CLUSTER_MAX;
    let merge_window = if is_large { LARGE_CLUSTER_MERGE_WINDOW } else { MERGE_WINDOW };

    let mut builder = TimelineBuilder::new(story, hindsight, None);
    let mut groups: Vec<OpenMoment> = Vec::new();
    for (index, event) in story.turns.iter().enumerate() {
        builder.push(index, event);
        let Some(line) = row_describing(&builder.drafts, index) else { continue };
        let row = &builder.drafts[line];
        let text = row.text(story, names);

        // Events of the same row that are close in time form one moment.
        if let Some(last_group) = groups.last_mut()
            && last_group.line == line
            && event.at.since(last_group.moment.at) <= merge_window
        {
            last_group.add_event(index, event.at, text);
            continue;
        }

        let starts_row = row.described.len() == 1;
        let name = if starts_row { milestones::label(&row.content) } else { None };
        let moment = Moment { at: event.at, text, because: None, name, before: Vec::new() };
        groups.push(OpenMoment { moment, line, described: vec![index] });
    }
    groups
}

/// Returns the index of the row that describes the latest event.
fn row_describing(rows: &[Draft], event: usize) -> Option<usize> {
    // Events without a description are attached to the last row as background events.
    let last = rows.last()?;
    if last.events.last() == Some(&event) && last.described.last() != Some(&event) {
        return None;
    }
    rows.iter().rposition(|row| row.described.last() == Some(&event))
}

/// Fills in the direct cause of each `Moment`.
fn link_causes(story: &Story<'_>, groups: &mut [OpenMoment]) {
    let described: Vec<&[usize]> = groups.iter().map(|open| open.described.as_slice()).collect();
    let links = Causes::of(story).links(&described);

    for (index, causes) in links.iter().enumerate() {
        // Use the last cause from a different row.
        let line = groups[index].line;
        let cause = causes.iter().map(|&cause| &groups[cause]).rfind(|cause| cause.line != line);
        groups[index].moment.because =
            cause.map(|cause| (cause.moment.at, cause.moment.text.clone()));
    }
}

/// Removes repeated PFAIL and slot migration labels, which are common in long runs. After each
/// external action, only the first label of each kind is kept.
fn remove_repeated_labels(moments: &mut [Moment]) {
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

/// Returns a `Moment` for each event that caused acknowledged writes to be lost.
fn losses(story: &Story<'_>, names: &Names, timeline_start: Time) -> Vec<Moment> {
    let mut moments = Vec::new();
    for event in story.workloads.iter().flat_map(|summary| &summary.events) {
        if event.lost == 0 || event.at < timeline_start {
            continue;
        }

        let pronoun = if event.lost == 1 { "it" } else { "them" };
        moments.push(Moment {
            at: event.at,
            text: lost_writes(event.lost),
            because: Some((event.at, describe_loss(names, event.cause, pronoun))),
            name: Some(milestones::WRITES_LOST),
            before: Vec::new(),
        });
    }
    moments
}
