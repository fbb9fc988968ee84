//! Divides the run into the segments of the service lanes below the picture.

use serde::Serialize;

use sim_analysis::trace::{Outage, Trace, summary};
use sim_core::{Span, Time};
use sim_engine::{LONG_STALL, ServiceHistory};

/// Brief gaps that are at most this far apart form one segment. Resharding has one for each slot.
const GAP_DISTANCE_MAX: Span = Span::secs(1);

#[derive(Serialize)]
pub(super) struct ServiceLanes {
    /// The outages of the outcome, divided into their phases.
    majority: Vec<Segment>,
    /// The outages of the clients that stay behind, if they differ.
    stayed: Option<Vec<Segment>>,
}

/// A part of a lane, which lasts until the next one starts.
#[derive(Serialize)]
struct Segment {
    at: u64,
    is: SegmentKind,
    text: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    length: Option<String>,
}

#[derive(Serialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum SegmentKind {
    /// Outages do not count yet.
    Startup,
    Served,
    /// Interruptions that are too short to count as outages.
    Gaps,
    Down,
}

impl ServiceLanes {
    pub(super) fn of(trace: &Trace<'_>, outages: &[Outage]) -> ServiceLanes {
        let record = &trace.service;
        ServiceLanes {
            majority: lane(record.majority_history(), outages),
            stayed: record.majority.is_some().then(|| lane(&record.clients, &[])),
        }
    }
}

impl Segment {
    fn new(at: Time, is: SegmentKind, text: &'static str) -> Segment {
        Segment { at: at.0, is, text, length: None }
    }

    fn served(at: Time) -> Segment {
        Segment::new(at, SegmentKind::Served, "all served")
    }
}

/// Returns the segments of a history. An outage that is not among `explained` has no phases.
fn lane(history: &ServiceHistory, explained: &[Outage]) -> Vec<Segment> {
    if history.is_empty() {
        return vec![Segment::new(Time::ZERO, SegmentKind::Startup, "no slots assigned")];
    }

    let mut segments = vec![
        Segment::new(Time::ZERO, SegmentKind::Startup, "startup"),
        Segment::served(history.start()),
    ];
    let downtime = history.downtime();
    let is_down_at_end = downtime.is_ongoing();
    let intervals = downtime.intervals();
    for (index, &(from, to)) in intervals.iter().enumerate() {
        let is_ongoing = is_down_at_end && index + 1 == intervals.len();
        if let Ok(found) = explained.binary_search_by_key(&from, |outage| outage.from) {
            segments.extend(phases(&explained[found]));
        } else if to.since(from) >= LONG_STALL || is_ongoing {
            // A partial history only gives a lower bound.
            let length = (!history.is_partial()).then(|| summary::format_duration(to.since(from)));
            segments.push(Segment { length, ..Segment::new(from, SegmentKind::Down, "outage") });
        } else if let [.., previous, served] = &segments[..]
            && previous.is == SegmentKind::Gaps
            && from.since(Time(served.at)) <= GAP_DISTANCE_MAX
        {
            segments.pop();
        } else {
            segments.push(Segment::new(from, SegmentKind::Gaps, "brief gaps"));
        }

        if !is_ongoing {
            segments.push(Segment::served(to));
        }
    }
    segments
}

/// Returns a segment for each series of phases with the same name. Its length is the sum of the
/// rows that `sim timeline` prints for the series.
fn phases(outage: &Outage) -> Vec<Segment> {
    let steps = outage.rounded_phases();
    let mut segments = Vec::new();
    for series in steps.chunk_by(|step, next| step.kind.name() == next.kind.name()) {
        let first = series[0];
        let length = summary::format_duration(series[series.len() - 1].to.since(first.from));
        let segment = Segment::new(first.from, SegmentKind::Down, first.kind.name());
        segments.push(Segment { length: Some(length), ..segment });
    }
    segments
}
