//! Splits a timeline into a sequence of `PlaybackCaption`s for animated playback.
//!
//! A timeline row summarises a series of actions by several nodes. A `PlaybackCaption` uses the same wording
//! as its row, but describes only the actions that have happened so far.

use crate::trace::format::DisplayNames;
use crate::trace::formatter::milestones::{self, FIRST_SUSPICION, SLOTS_MOVE};
use crate::trace::formatter::{describe_loss, lost_writes};
use crate::trace::timeline::annotations::TimelineAnnotations;
use crate::trace::timeline::builder::{DraftRow, TimelineBuilder};
use crate::trace::{CausalGraph, Trace, data_loss};
use sim_core::{SharedSort, Span, Time};

/// Events in the same row are merged into one `PlaybackCaption` if they are at most this far apart.
const MERGE_WINDOW: Span = Span::millis(50);
/// The merge window for clusters with more than [`SMALL_CLUSTER_MAX`] nodes, where similar events are much more
/// frequent.
const LARGE_CLUSTER_MERGE_WINDOW: Span = Span::secs(1);
const SMALL_CLUSTER_MAX: usize = 15;

/// A group of related events that playback shows as one caption.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlaybackCaption {
    /// The time of the last event in the group.
    pub at: Time,
    pub text: String,
    /// The time and description of the direct cause. `None` for external actions.
    pub cause: Option<(Time, String)>,
    /// A short label, if this is a key event.
    pub name: Option<&'static str>,
    /// Earlier versions of the description, with their times. The description changes as events are
    /// added to the group.
    pub earlier_texts: Vec<(Time, String)>,
}

impl PlaybackCaption {
    /// Returns the description as of `now`, or `None` if `now` is before the first event.
    #[must_use]
    pub fn text_at(&self, now: Time) -> Option<&str> {
        if self.at <= now {
            return Some(&self.text);
        }
        let part = self.earlier_texts.iter().rfind(|(at, _)| *at <= now)?;
        Some(&part.1)
    }
}

/// A `PlaybackCaption` to which more events may still be added.
struct OpenCaption {
    caption: PlaybackCaption,
    /// The index of the timeline row that contains this `PlaybackCaption`.
    line: usize,
    /// The indices of the events in this `PlaybackCaption`.
    described_events: Vec<usize>,
}

impl OpenCaption {
    fn add_event(&mut self, index: usize, at: Time, text: String) {
        let previous_text = std::mem::replace(&mut self.caption.text, text);
        self.caption.earlier_texts.push((self.caption.at, previous_text));
        self.caption.at = at;
        self.described_events.push(index);
    }
}

/// Splits a run into `PlaybackCaption`s, starting at the first fault or command.
#[must_use]
pub fn captions(trace: &Trace<'_>) -> Vec<PlaybackCaption> {
    let annotations = TimelineAnnotations::of(trace);
    let names = DisplayNames::of(&trace.plan.roster);

    let mut groups = group_events(trace, &annotations, &names);
    link_causes(trace, &mut groups);
    let mut captions: Vec<PlaybackCaption> = groups.into_iter().map(|open| open.caption).collect();
    remove_repeated_labels(&mut captions);

    captions.extend(loss_captions(trace, &names, annotations.time_origin(trace)));
    captions.extend(data_loss::captions(&trace.data, trace.plan, &names));
    if trace.is_real() {
        // The causes were inferred from incomplete evidence.
        for caption in &mut captions {
            caption.cause = None;
        }
    }

    captions.shared_sort_by_key(|caption| caption.at);
    captions
}

/// Builds the timeline event by event, and captures the wording of each row as it grows.
fn group_events(
    trace: &Trace<'_>,
    annotations: &TimelineAnnotations,
    names: &DisplayNames,
) -> Vec<OpenCaption> {
    let is_large = trace.plan.roster.members().count() > SMALL_CLUSTER_MAX;
    let merge_window = if is_large { LARGE_CLUSTER_MERGE_WINDOW } else { MERGE_WINDOW };

    let mut builder = TimelineBuilder::new(trace, annotations, None);
    let mut groups: Vec<OpenCaption> = Vec::new();
    for (index, event) in trace.events.iter().enumerate() {
        builder.push(index, event);
        let Some(line) = row_describing(&builder.drafts, index) else { continue };
        let row = &builder.drafts[line];
        let text = row.text(trace, names);

        // Events of the same row that are close in time form one moment.
        if let Some(last_group) = groups.last_mut()
            && last_group.line == line
            && event.at.since(last_group.caption.at) <= merge_window
        {
            last_group.add_event(index, event.at, text);
            continue;
        }

        let starts_row = row.described_events.len() == 1;
        let name = if starts_row { milestones::label(&row.content) } else { None };
        let caption =
            PlaybackCaption { at: event.at, text, cause: None, name, earlier_texts: Vec::new() };
        groups.push(OpenCaption { caption, line, described_events: vec![index] });
    }
    groups
}

/// Returns the index of the row that describes the latest event.
fn row_describing(rows: &[DraftRow], event: usize) -> Option<usize> {
    // Events without a description are attached to the last row as background events.
    let last = rows.last()?;
    if last.events.last() == Some(&event) && last.described_events.last() != Some(&event) {
        return None;
    }
    rows.iter().rposition(|row| row.described_events.last() == Some(&event))
}

/// Fills in the direct cause of each `PlaybackCaption`.
fn link_causes(trace: &Trace<'_>, groups: &mut [OpenCaption]) {
    let described: Vec<&[usize]> =
        groups.iter().map(|open| open.described_events.as_slice()).collect();
    let links = CausalGraph::of(trace).row_causes(&described);

    for (index, causes) in links.iter().enumerate() {
        // Use the last cause from a different row.
        let line = groups[index].line;
        let cause = causes.iter().map(|&cause| &groups[cause]).rfind(|cause| cause.line != line);
        groups[index].caption.cause =
            cause.map(|cause| (cause.caption.at, cause.caption.text.clone()));
    }
}

/// Removes repeated PFAIL and slot migration labels, which are common in long runs. After each
/// external action, only the first label of each kind is kept.
fn remove_repeated_labels(captions: &mut [PlaybackCaption]) {
    let mut seen: Vec<&str> = Vec::new();
    for caption in captions {
        match caption.name {
            Some(name @ (FIRST_SUSPICION | SLOTS_MOVE)) => {
                if seen.contains(&name) {
                    caption.name = None;
                } else {
                    seen.push(name);
                }
            }
            Some(_) if caption.cause.is_none() => seen.clear(),
            _ => {}
        }
    }
}

/// Returns a `PlaybackCaption` for each event that caused acknowledged writes to be lost.
fn loss_captions(
    trace: &Trace<'_>,
    names: &DisplayNames,
    timeline_start: Time,
) -> Vec<PlaybackCaption> {
    let mut captions = Vec::new();
    for event in trace.workloads.iter().flat_map(|summary| &summary.events) {
        if event.lost == 0 || event.at < timeline_start {
            continue;
        }

        let pronoun = if event.lost == 1 { "it" } else { "them" };
        captions.push(PlaybackCaption {
            at: event.at,
            text: lost_writes(event.lost),
            cause: Some((event.at, describe_loss(names, event.cause, pronoun))),
            name: Some(milestones::WRITES_LOST),
            earlier_texts: Vec::new(),
        });
    }
    captions
}
