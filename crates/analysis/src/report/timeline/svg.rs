//! Draws a timeline as SVG. Each node has a lane, each shard has a lane that shows its
//! availability, and key events are numbered.
//!
//! All coordinates are integers, so the file is the same on every machine.

use std::io::{self, Write};

use crate::report::timeline::{TimelineReport, seconds};
use crate::trace::format::{DisplayNames, slots_phrase};
use crate::trace::playback::{ElectionProgress, PeerHealth, Playback, ShardService};
use crate::trace::timeline::Shard;
use crate::trace::{PlaybackCaption, captions};
use sim_core::{Span, Time};
use sim_engine::NodeNo;
use sim_node::NodeRole;
use sim_runner::report::{Width, XmlEscaped};

/// The maximum number of nodes in an SVG timeline.
pub const SVG_NODES_MAX: usize = 100;
/// The maximum number of numbered events.
const EVENTS_MAX: usize = 20;

const MARGIN: u64 = 16;
/// The width of the time axis. The state is sampled once per pixel.
const PLOT_WIDTH: u64 = 720;
const LANES_TOP: u64 = 96;
const LANE_HEIGHT: u64 = 22;
/// The distance from the top of a lane to the baseline of its text.
const LANE_BASELINE: u64 = 14;
/// The distances from the bottom of the last lane to the legend and to the first caption.
const LEGEND_OFFSET: u64 = 36;
const CAPTIONS_OFFSET: u64 = 72;
const SHARD_GAP: u64 = 10;
const LINE_HEIGHT: u64 = 19;
const MARKER_WIDTH: u64 = 20;
/// An upper bound on the average width of a character.
const CHAR_WIDTH: u64 = 7;

const STYLE: &str = "text{font:12px system-ui,sans-serif;fill:#1f2328}\
    .title{font-size:16px;font-weight:600}.bold{font-weight:600}.faint{fill:#59636e}\
    .middle{text-anchor:middle}.light{fill:#fff}line,polyline{stroke:#8c959f;fill:none}";

/// A segment's fill colour and legend text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Fill {
    colour: &'static str,
    is_dark: bool,
    legend: &'static str,
}

impl Fill {
    const OK: Fill = Fill::light("#e6edf3", "no failure seen");
    const SILENT: Fill = Fill::light("#fff3c4", "awaiting PONG");
    const PFAIL: Fill = Fill::light("#f7b955", "sees PFAIL");
    const FAIL: Fill = Fill::light("#f4978e", "sees FAIL");
    const ELECTION: Fill = Fill::light("#c4b1f5", "election");
    const DOWN: Fill = Fill::dark("#57606a", "down");
    const SERVED: Fill = Fill::light("#b4e5bf", "served");
    const UNSERVED: Fill = Fill::dark("#b3261e", "not served");
    const ALL: [Fill; 8] = [
        Fill::OK,
        Fill::SILENT,
        Fill::PFAIL,
        Fill::FAIL,
        Fill::ELECTION,
        Fill::DOWN,
        Fill::SERVED,
        Fill::UNSERVED,
    ];

    const fn light(colour: &'static str, legend: &'static str) -> Fill {
        Fill { colour, is_dark: false, legend }
    }

    const fn dark(colour: &'static str, legend: &'static str) -> Fill {
        Fill { colour, is_dark: true, legend }
    }
}

/// The state of a lane at one instant.
#[derive(PartialEq, Eq)]
struct LaneAppearance {
    fill: Fill,
    label: String,
    /// The label for segments that are too narrow for the full one.
    short_label: &'static str,
}

impl LaneAppearance {
    fn new(fill: Fill, label: impl Into<String>, short_label: &'static str) -> LaneAppearance {
        LaneAppearance { fill, label: label.into(), short_label }
    }
}

/// A part of a lane during which its state does not change.
struct LaneSegment {
    /// The distance from the start of the time axis, in pixels.
    start: u64,
    width: u64,
    state: LaneAppearance,
}

enum LaneSubject<'t> {
    Shard(&'t Shard),
    Node(NodeNo),
}

struct Lane<'t> {
    subject: LaneSubject<'t>,
    label: String,
    segments: Vec<LaneSegment>,
}

/// Maps virtual time to pixels.
#[derive(Clone, Copy)]
struct TimeAxis {
    from: Time,
    length: u64,
    left: u64,
}

impl TimeAxis {
    fn x(self, at: Time) -> u64 {
        self.left + at.since(self.from).as_micros() * PLOT_WIDTH / self.length
    }

    fn time(self, pixel: u64) -> Time {
        self.from + Span(pixel * self.length / (PLOT_WIDTH - 1))
    }
}

impl TimelineReport<'_> {
    /// Writes the timeline as an SVG image. The story must include message deliveries.
    pub fn svg(&self, out: &mut dyn Write) -> io::Result<()> {
        let (from, to) = self.window();
        let mut lanes = self.lanes();
        let label_width = lanes.iter().map(|lane| width(&lane.label)).max().unwrap_or(0);
        let duration_us = to.0.saturating_sub(from.0).max(1);
        let axis = TimeAxis { from, length: duration_us, left: MARGIN + label_width + 2 * MARGIN };
        self.sample(&mut lanes, axis);

        let mut key_events = captions(self.trace);
        key_events.retain(|caption| caption.name.is_some() && (from..=to).contains(&caption.at));
        let numbered = &key_events[..key_events.len().min(EVENTS_MAX)];

        // The body is buffered, because the opening tag needs the final height.
        let mut body = Vec::new();
        self.draw_title(&mut body)?;
        let lanes_bottom = draw_lanes(&mut body, &lanes, axis, LANES_TOP)?;
        draw_markers(&mut body, numbered, axis, LANES_TOP, lanes_bottom)?;
        self.draw_ticks(&mut body, axis, lanes_bottom)?;
        draw_legend(&mut body, &lanes, lanes_bottom + LEGEND_OFFSET)?;
        let height = self.draw_captions(
            &mut body,
            numbered,
            key_events.len(),
            lanes_bottom + CAPTIONS_OFFSET,
        )?;

        let image_width = axis.left + PLOT_WIDTH + 2 * MARGIN;
        write_document(out, image_width, height, &body)
    }

    fn draw_title(&self, out: &mut dyn Write) -> io::Result<()> {
        let header = &self.trace.plan.header;
        let servers = self.trace.servers();
        let subtitle = format!("{servers}, seed {}{}", header.seed.0, self.format_node_timeout());
        text(out, MARGIN, 28, "title", &header.title)?;
        text(out, MARGIN, 47, "faint", &subtitle)
    }

    /// Returns the requested time range. The default covers all events, plus a margin.
    fn window(&self) -> (Time, Time) {
        let zero = self.timeline.time_origin;
        let last = self.timeline.rows.iter().map(|line| line.until).max();
        let last = self.to.or(last).unwrap_or(self.trace.ended_at);
        let margin = last.0.saturating_sub(self.from.unwrap_or(zero).0) / 12;

        // The margins do not extend beyond the run.
        let earliest = self.trace.started_at.min(zero);
        let default_from = Time(zero.0.saturating_sub(margin)).max(earliest);
        let default_to = (last + Span(margin)).min(self.trace.ended_at);
        (self.from.unwrap_or(default_from), self.to.unwrap_or(default_to))
    }

    /// Returns an empty lane for each shard, followed by one for each of its nodes.
    fn lanes(&self) -> Vec<Lane<'_>> {
        let mut playback = Playback::of(self.trace);
        playback.seek(self.timeline.time_origin);

        let mut lanes = Vec::new();
        for shard in &self.timeline.shards {
            let owned = playback.own_slots(shard.master);
            let label = if owned.is_empty() { "no slots".to_owned() } else { slots_phrase(&owned) };
            lanes.push(Lane { subject: LaneSubject::Shard(shard), label, segments: Vec::new() });

            for &node in [&shard.master].into_iter().chain(&shard.replicas) {
                let label = self.timeline.names.name(node).to_owned();
                lanes.push(Lane { subject: LaneSubject::Node(node), label, segments: Vec::new() });
            }
        }
        lanes
    }

    fn sample(&self, lanes: &mut [Lane<'_>], axis: TimeAxis) {
        let mut playback = Playback::of(self.trace);
        for pixel in 0..PLOT_WIDTH {
            playback.seek(axis.time(pixel));
            for lane in lanes.iter_mut() {
                let appearance = match lane.subject {
                    LaneSubject::Shard(shard) => shard_state(playback.service(shard)),
                    LaneSubject::Node(node) => node_state(&playback, node, &self.timeline.names),
                };
                match lane.segments.last_mut() {
                    Some(last) if last.state == appearance => last.width += 1,
                    _ => lane.segments.push(LaneSegment {
                        start: pixel,
                        width: 1,
                        state: appearance,
                    }),
                }
            }
        }
    }

    fn draw_ticks(&self, out: &mut dyn Write, axis: TimeAxis, y: u64) -> io::Result<()> {
        // Take the smallest round step, from a millisecond up, that fits fewer than ten times.
        let steps = (3..16).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        let step = steps.into_iter().find(|step| axis.length / step < 10).unwrap_or(axis.length);

        let zero = self.timeline.time_origin;
        let first = axis.from.0.saturating_sub(zero.0).div_ceil(step);
        let ticks = (first..).map(|count| zero + Span(count * step));
        for at in ticks.take_while(|at| at.0 <= axis.from.0 + axis.length) {
            let x = axis.x(at);
            writeln!(out, r#"<line x1="{x}" y1="{y}" x2="{x}" y2="{}"/>"#, y + 5)?;
            let label = seconds(at, zero);
            let label = format!("{} s", label.trim_end_matches('0').trim_end_matches('.'));
            text(out, x, y + 18, "faint middle", &label)?;
        }
        Ok(())
    }

    /// Draws the captions of the numbered events and returns the total height of the image.
    fn draw_captions(
        &self,
        out: &mut dyn Write,
        numbered: &[PlaybackCaption],
        event_count: usize,
        top: u64,
    ) -> io::Result<u64> {
        const MARKER_X: u64 = MARGIN + 8;
        const TIME_X: u64 = MARGIN + 24;
        const TEXT_X: u64 = MARGIN + 96;

        let mut y = top;
        for (event, number) in numbered.iter().zip(1..) {
            marker(out, MARKER_X, y - 4, number)?;
            let time = format!("{} s", seconds(event.at, self.timeline.time_origin));
            text(out, TIME_X, y, "faint", &time)?;
            for line in Width::of_terminal(100).wrap_lines(&event.text) {
                text(out, TEXT_X, y, "", &line)?;
                y += LINE_HEIGHT;
            }
        }

        if event_count > numbered.len() {
            text(out, TEXT_X, y, "faint", &format!("and {} more", event_count - numbered.len()))?;
            y += LINE_HEIGHT;
        }
        Ok(y)
    }
}

fn write_document(out: &mut dyn Write, width: u64, height: u64, body: &[u8]) -> io::Result<()> {
    let size = format!(r#"width="{width}" height="{height}""#);
    writeln!(
        out,
        r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}">"#
    )?;
    writeln!(out, "<style>{STYLE}</style>\n<rect {size} rx=\"6\" fill=\"#fff\"/>")?;
    out.write_all(body)?;
    writeln!(out, "</svg>")
}

fn shard_state(service: ShardService) -> LaneAppearance {
    let (fill, label) = match service {
        ShardService::NoSlots => (Fill::OK, "unused"),
        ShardService::Served => (Fill::SERVED, "served"),
        ShardService::WritesPaused => (Fill::UNSERVED, "writes held"),
        ShardService::Refused => (Fill::UNSERVED, "refused"),
        ShardService::NoReply => (Fill::UNSERVED, "no reply"),
    };
    LaneAppearance::new(fill, label, "")
}

/// Returns the fill, label and short label of a node's lane at the playback's current time.
fn node_state(playback: &Playback<'_>, node: NodeNo, names: &DisplayNames) -> LaneAppearance {
    if let Some(reason) = playback.down_reason(node) {
        return LaneAppearance::new(Fill::DOWN, reason, "down");
    }
    if let Some(progress) = playback.election_progress(node) {
        let label = match progress {
            ElectionProgress::Scheduled(_) => "election delay",
            ElectionProgress::RequestedVotes { .. } => "requests votes",
        };
        return LaneAppearance::new(Fill::ELECTION, label, "election");
    }

    let role = if playback.node(node).role() == NodeRole::Master { "master" } else { "replica" };
    let unhealthy = playback.unhealthy_peers(node);
    let Some(&worst) = unhealthy.values().max() else {
        return LaneAppearance::new(Fill::OK, role, "");
    };

    // Only the peers in the worst state are named.
    let worst_peers: Vec<NodeNo> =
        unhealthy.iter().filter(|&(_, &health)| health == worst).map(|(&peer, _)| peer).collect();
    let peers = names.list(&worst_peers);
    match worst {
        PeerHealth::PingUnanswered => {
            LaneAppearance::new(Fill::SILENT, format!("{role}, no pong from {peers}"), role)
        }
        PeerHealth::Suspected => {
            LaneAppearance::new(Fill::PFAIL, format!("{role}, sees {peers} PFAIL"), "sees PFAIL")
        }
        PeerHealth::Failed => {
            LaneAppearance::new(Fill::FAIL, format!("{role}, sees {peers} FAIL"), "sees FAIL")
        }
    }
}

/// Draws the lanes and returns the y coordinate below the last one.
fn draw_lanes(
    out: &mut dyn Write,
    lanes: &[Lane<'_>],
    axis: TimeAxis,
    top: u64,
) -> io::Result<u64> {
    let mut y = top;
    for lane in lanes {
        let is_shard = matches!(lane.subject, LaneSubject::Shard(_));
        if is_shard && y > top {
            y += SHARD_GAP;
        }

        let class = if is_shard { "bold" } else { "" };
        text(out, MARGIN, y + LANE_BASELINE, class, &lane.label)?;
        for segment in &lane.segments {
            draw_segment(out, segment, axis.left + segment.start, y)?;
        }
        y += LANE_HEIGHT;
    }
    Ok(y)
}

/// Draws a segment, with the first of its labels that fits.
fn draw_segment(out: &mut dyn Write, segment: &LaneSegment, x: u64, y: u64) -> io::Result<()> {
    const LABEL_PADDING: u64 = 6;

    let LaneAppearance { fill, label, short_label } = &segment.state;
    let size = format!(r#"width="{}" height="{}""#, segment.width, LANE_HEIGHT - 2);
    writeln!(out, r#"<rect x="{x}" y="{y}" {size} fill="{}"/>"#, fill.colour)?;

    let class = if fill.is_dark { "light" } else { "" };
    for label in [label.as_str(), short_label] {
        if width(label) + LABEL_PADDING <= segment.width {
            return text(out, x + 4, y + LANE_BASELINE, class, label);
        }
    }
    Ok(())
}

/// Draws a numbered marker above the lanes for each event. Markers that would overlap are moved
/// apart.
fn draw_markers(
    out: &mut dyn Write,
    events: &[PlaybackCaption],
    axis: TimeAxis,
    top: u64,
    bottom: u64,
) -> io::Result<()> {
    let marker_y = top - 26;
    let line_start_y = top - 18;
    let bend_y = top - 4;

    let mut leftmost = 0;
    for (event, number) in events.iter().zip(1..) {
        // Stay clear of the previous marker, and leave room for the remaining ones.
        let x = axis.x(event.at);
        let remaining = events.len() as u64 - number;
        let rightmost = axis.left + PLOT_WIDTH - remaining * MARKER_WIDTH;
        let centre = x.max(leftmost).min(rightmost);
        leftmost = centre + MARKER_WIDTH;

        // A dashed line leads from the marker to the event's time, and down across the lanes.
        let points = format!("{centre},{line_start_y} {x},{bend_y} {x},{bottom}");
        writeln!(out, r#"<polyline points="{points}" stroke-dasharray="2 2"/>"#)?;
        marker(out, centre, marker_y, number)?;
    }
    Ok(())
}

fn draw_legend(out: &mut dyn Write, lanes: &[Lane<'_>], y: u64) -> io::Result<()> {
    let mut x = MARGIN;
    for fill in Fill::ALL {
        let mut segments = lanes.iter().flat_map(|lane| &lane.segments);
        if !segments.any(|segment| segment.state.fill == fill) {
            continue;
        }

        writeln!(out, r#"<rect x="{x}" y="{y}" width="12" height="12" fill="{}"/>"#, fill.colour)?;
        text(out, x + 16, y + 10, "faint", fill.legend)?;
        x += 32 + width(fill.legend);
    }
    Ok(())
}

fn marker(out: &mut dyn Write, x: u64, y: u64, number: u64) -> io::Result<()> {
    writeln!(out, r##"<circle cx="{x}" cy="{y}" r="8" fill="#1f2328"/>"##)?;
    text(out, x, y + 4, "light middle", &number.to_string())
}

fn text(out: &mut dyn Write, x: u64, y: u64, class: &str, text: &str) -> io::Result<()> {
    if text.is_empty() {
        return Ok(());
    }
    let class = if class.is_empty() { String::new() } else { format!(r#" class="{class}""#) };
    writeln!(out, r#"<text x="{x}" y="{y}"{class}>{}</text>"#, XmlEscaped(text))
}

fn width(text: &str) -> u64 {
    text.chars().count() as u64 * CHAR_WIDTH
}
