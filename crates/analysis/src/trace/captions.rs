//! Splits a timeline into a sequence of `PlaybackCaption`s for animated playback.
//!
//! A timeline row summarises a series of actions by several nodes. A `PlaybackCaption` uses the same wording
//! as its row, but describes only the actions that have happened so far.

use crate::trace::format::DisplayNames;
use crate::trace::formatter::milestones::{self, FIRST_SUSPICION, SLOTS_ASSIGNED, SLOTS_MOVE};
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

/// A caption with the events that it describes.
struct EventGroup {
    caption: PlaybackCaption,
    /// The index of the timeline row that contains the caption.
    row: usize,
    /// The indices of the events.
    described_events: Vec<usize>,
}

/// Splits a run into `PlaybackCaption`s, starting at the first fault or command.
#[must_use]
pub fn captions(trace: &Trace<'_>) -> Vec<PlaybackCaption> {
    let annotations = TimelineAnnotations::of(trace);
    let names = DisplayNames::of(&trace.plan.roster);

    let mut groups = group_events(trace, &annotations);
    add_texts(trace, &annotations, &names, &mut groups);
    link_causes(trace, &mut groups);
    let mut captions: Vec<PlaybackCaption> =
        groups.into_iter().map(|group| group.caption).collect();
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

/// Builds the timeline event by event, and groups the events of a row that are close in time. The
/// captions have no text yet.
fn group_events(trace: &Trace<'_>, annotations: &TimelineAnnotations) -> Vec<EventGroup> {
    let is_large = trace.plan.roster.members().count() > SMALL_CLUSTER_MAX;
    let merge_window = if is_large { LARGE_CLUSTER_MERGE_WINDOW } else { MERGE_WINDOW };

    let mut builder = TimelineBuilder::new(trace, annotations, None);
    let mut groups: Vec<EventGroup> = Vec::new();
    for (index, event) in trace.events.iter().enumerate() {
        builder.push(index, event);
        let Some(row) = row_describing(&builder.drafts, index) else { continue };

        if let Some(last_group) = groups.last_mut()
            && last_group.row == row
            && event.at.since(last_group.caption.at) <= merge_window
        {
            last_group.caption.at = event.at;
            last_group.described_events.push(index);
            continue;
        }

        let draft = &builder.drafts[row];
        let starts_row = draft.described_events.len() == 1;
        let caption = PlaybackCaption {
            at: event.at,
            text: String::new(),
            cause: None,
            name: if starts_row { milestones::label(&draft.content) } else { None },
            earlier_texts: Vec::new(),
        };
        groups.push(EventGroup { caption, row, described_events: vec![index] });
    }
    groups
}

/// Builds the timeline again, and captures the wording of each row as it grows. A row can have
/// thousands of events, so only the last wording at each time is formatted.
fn add_texts(
    trace: &Trace<'_>,
    annotations: &TimelineAnnotations,
    names: &DisplayNames,
    groups: &mut [EventGroup],
) {
    let mut builder = TimelineBuilder::new(trace, annotations, None);
    let mut pushed = 0;
    for EventGroup { caption, row, described_events } in groups {
        let is_simultaneous =
            |&one: &usize, &other: &usize| trace.events[one].at == trace.events[other].at;
        for events in described_events.chunk_by(is_simultaneous) {
            let last = events[events.len() - 1];
            for (index, event) in trace.events[..=last].iter().enumerate().skip(pushed) {
                builder.push(index, event);
            }
            pushed = last + 1;
            caption
                .earlier_texts
                .push((trace.events[last].at, builder.drafts[*row].text(trace, names)));
        }
        (_, caption.text) = caption.earlier_texts.pop().expect("a group has an event");
    }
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
fn link_causes(trace: &Trace<'_>, groups: &mut [EventGroup]) {
    let described: Vec<&[usize]> =
        groups.iter().map(|group| group.described_events.as_slice()).collect();
    let links = CausalGraph::of(trace).row_causes(&described);

    for (index, causes) in links.iter().enumerate() {
        // Use the last cause from a different row.
        let row = groups[index].row;
        let cause = causes.iter().map(|&cause| &groups[cause]).rfind(|cause| cause.row != row);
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
            Some(name @ (FIRST_SUSPICION | SLOTS_ASSIGNED | SLOTS_MOVE)) => {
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
