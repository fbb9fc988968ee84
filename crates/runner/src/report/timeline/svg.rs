//! Draws a timeline as SVG. Each node has a lane, each shard has a lane that shows its
//! availability, and key events are numbered.
//!
//! All coordinates are integers, so the file is the same on every machine.

use std::io::{self, Write};

use crate::report::timeline::{TimelineReport, seconds};
use crate::report::width::Width;
use crate::report::xml::Escaped;
use crate::story::narration::{Names, the_slots};
use crate::story::playback::{ElectionProgress, PeerHealth, Playback, ShardService};
use crate::story::timeline::Shard;
use crate::story::{Moment, moments};
use sim_engine::network::NodeNo;
use sim_node::effect::notice::NodeRole;
use sim_store::time::{Span, Time};

/// The maximum number of nodes in an SVG timeline.
pub const SVG_NODES_MAX: usize = 100;
/// The maximum number of numbered events.
const EVENTS_MAX: usize = 20;

const MARGIN: u64 = 16;
/// The width of the time axis. The state is sampled once per pixel.
const PLOT_WIDTH: u64 = 720;
const LANE_HEIGHT: u64 = 22;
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

/// The state of a lane at one instant: its fill, its label, and a shorter label for narrow
/// segments.
type LaneState = (Fill, String, &'static str);

enum LaneSubject<'t> {
    Shard(&'t Shard),
    Node(NodeNo),
}

struct Lane<'t> {
    subject: LaneSubject<'t>,
    label: String,
    /// The segments of the lane, each with its starting x coordinate and its state.
    segments: Vec<(u64, LaneState)>,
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
        let length = to.0.saturating_sub(from.0).max(1);
        let axis = TimeAxis { from, length, left: MARGIN + label_width + 2 * MARGIN };
        self.sample(&mut lanes, axis);
        let is_shown = |moment: &Moment| moment.name.is_some() && (from..=to).contains(&moment.at);
        let events: Vec<Moment> = moments(self.story).into_iter().filter(is_shown).collect();
        let numbered = &events[..events.len().min(EVENTS_MAX)];

        let mut body = Vec::new();
        let header = &self.story.plan.header;
        text(&mut body, MARGIN, 28, "title", &header.title)?;
        let servers = self.story.servers();
        let subtitle = format!("{servers}, seed {}{}", header.seed.0, self.timeout());
        text(&mut body, MARGIN, 47, "faint", &subtitle)?;
        let top = 96;
        let bottom = draw_lanes(&mut body, &lanes, axis, top)?;
        draw_markers(&mut body, numbered, axis, top, bottom)?;
        self.draw_ticks(&mut body, axis, bottom)?;
        draw_legend(&mut body, &lanes, bottom + 36)?;
        let height = self.draw_captions(&mut body, numbered, events.len(), bottom + 72)?;

        let width = axis.left + PLOT_WIDTH + 2 * MARGIN;
        let size = format!(r#"width="{width}" height="{height}""#);
        writeln!(
            out,
            r#"<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}">"#
        )?;
        writeln!(out, "<style>{STYLE}</style>\n<rect {size} rx=\"6\" fill=\"#fff\"/>")?;
        out.write_all(&body)?;
        writeln!(out, "</svg>")
    }

    /// Returns the requested time range. The default covers all events, plus a margin.
    fn window(&self) -> (Time, Time) {
        let zero = self.timeline.zero;
        let last = self.timeline.lines.iter().map(|line| line.until).max();
        let last = self.to.or(last).unwrap_or(self.story.ended);
        let margin = last.0.saturating_sub(self.from.unwrap_or(zero).0) / 12;
        let from = self
            .from
            .unwrap_or(Time(zero.0.saturating_sub(margin)).max(self.story.began.min(zero)));
        (from, self.to.unwrap_or((last + Span(margin)).min(self.story.ended)))
    }

    fn lanes(&self) -> Vec<Lane<'_>> {
        let mut playback = Playback::of(self.story);
        playback.go_to(self.timeline.zero);
        let lane = |subject, label| Lane { subject, label, segments: Vec::new() };
        let mut lanes = Vec::new();
        for shard in &self.timeline.shards {
            let owned = playback.own_slots(shard.master);
            let label = if owned.is_empty() { "no slots".to_owned() } else { the_slots(&owned) };
            lanes.push(lane(LaneSubject::Shard(shard), label));
            for &node in [&shard.master].into_iter().chain(&shard.replicas) {
                lanes.push(lane(
                    LaneSubject::Node(node),
                    self.timeline.names.of_node(node).to_owned(),
                ));
            }
        }
        lanes
    }

    fn sample(&self, lanes: &mut [Lane<'_>], axis: TimeAxis) {
        let mut playback = Playback::of(self.story);
        for pixel in 0..PLOT_WIDTH {
            playback.go_to(axis.time(pixel));
            for lane in lanes.iter_mut() {
                let state = match lane.subject {
                    LaneSubject::Shard(shard) => shard_state(playback.service(shard)),
                    LaneSubject::Node(node) => node_state(&playback, node, &self.timeline.names),
                };
                if lane.segments.last().is_none_or(|(_, last)| *last != state) {
                    lane.segments.push((pixel, state));
                }
            }
        }
    }

    fn draw_ticks(&self, out: &mut dyn Write, axis: TimeAxis, y: u64) -> io::Result<()> {
        let steps = (3..16).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        let step = steps.into_iter().find(|step| axis.length / step < 10).unwrap_or(axis.length);
        let zero = self.timeline.zero;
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
        numbered: &[Moment],
        total: usize,
        mut y: u64,
    ) -> io::Result<u64> {
        for (event, number) in numbered.iter().zip(1..) {
            marker(out, MARGIN + 8, y - 4, number)?;
            let time = format!("{} s", seconds(event.at, self.timeline.zero));
            text(out, MARGIN + 24, y, "faint", &time)?;
            for line in Width::of_terminal(100).lines(&event.text) {
                text(out, MARGIN + 96, y, "", &line)?;
                y += LINE_HEIGHT;
            }
        }
        if total > numbered.len() {
            text(out, MARGIN + 96, y, "faint", &format!("and {} more", total - numbered.len()))?;
            y += LINE_HEIGHT;
        }
        Ok(y)
    }
}

fn shard_state(service: ShardService) -> LaneState {
    let (fill, label) = match service {
        ShardService::NoSlots => (Fill::OK, "unused"),
        ShardService::Served => (Fill::SERVED, "served"),
        ShardService::Held => (Fill::UNSERVED, "writes held"),
        ShardService::Refused => (Fill::UNSERVED, "refused"),
        ShardService::NoAnswer => (Fill::UNSERVED, "no reply"),
    };
    (fill, label.to_owned(), "")
}

fn node_state(playback: &Playback<'_>, node: NodeNo, names: &Names) -> LaneState {
    if let Some(how) = playback.down_reason(node) {
        return (Fill::DOWN, how.to_owned(), "down");
    }
    match playback.candidacy(node) {
        Some(ElectionProgress::Waits(_)) => {
            return (Fill::ELECTION, "election delay".to_owned(), "election");
        }
        Some(ElectionProgress::Asks { .. }) => {
            return (Fill::ELECTION, "requests votes".to_owned(), "election");
        }
        None => {}
    }
    let role = if playback.node(node).role() == NodeRole::Master { "master" } else { "replica" };
    let failure_flags = playback.unhealthy_peers(node);
    let Some(&worst) = failure_flags.values().max() else { return (Fill::OK, role.to_owned(), "") };
    let peers = failure_flags
        .iter()
        .filter(|(_, failure_flag)| **failure_flag == worst)
        .map(|(peer, _)| *peer);
    let peers = names.list(&peers.collect::<Vec<_>>());
    match worst {
        PeerHealth::Silent => (Fill::SILENT, format!("{role}, no pong from {peers}"), role),
        PeerHealth::Suspected => (Fill::PFAIL, format!("{role}, sees {peers} PFAIL"), "sees PFAIL"),
        PeerHealth::Failed => (Fill::FAIL, format!("{role}, sees {peers} FAIL"), "sees FAIL"),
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
        text(out, MARGIN, y + 14, if is_shard { "bold" } else { "" }, &lane.label)?;
        let ends = lane.segments.iter().skip(1).map(|(start, _)| *start).chain([PLOT_WIDTH]);
        for ((start, (fill, long, short)), end) in lane.segments.iter().zip(ends) {
            let (x, room, height) = (axis.left + start, end - start, LANE_HEIGHT - 2);
            let colour = fill.colour;
            writeln!(
                out,
                r#"<rect x="{x}" y="{y}" width="{room}" height="{height}" fill="{colour}"/>"#
            )?;
            if let Some(label) = [long.as_str(), short].into_iter().find(|it| width(it) + 6 <= room)
            {
                text(out, x + 4, y + 14, if fill.is_dark { "light" } else { "" }, label)?;
            }
        }
        y += LANE_HEIGHT;
    }
    Ok(y)
}

/// Draws a numbered marker above the lanes for each event. Markers that would overlap are moved
/// apart.
fn draw_markers(
    out: &mut dyn Write,
    events: &[Moment],
    axis: TimeAxis,
    top: u64,
    bottom: u64,
) -> io::Result<()> {
    let mut leftmost = 0;
    for (event, number) in events.iter().zip(1..) {
        let x = axis.x(event.at);
        let rightmost = axis.left + PLOT_WIDTH - (events.len() as u64 - number) * MARKER_WIDTH;
        let centre = x.max(leftmost).min(rightmost);
        leftmost = centre + MARKER_WIDTH;
        let points = format!("{centre},{} {x},{} {x},{bottom}", top - 18, top - 4);
        writeln!(out, r#"<polyline points="{points}" stroke-dasharray="2 2"/>"#)?;
        marker(out, centre, top - 26, number)?;
    }
    Ok(())
}

fn draw_legend(out: &mut dyn Write, lanes: &[Lane<'_>], y: u64) -> io::Result<()> {
    let states = || lanes.iter().flat_map(|lane| &lane.segments);
    let mut x = MARGIN;
    for fill in Fill::ALL.iter().filter(|fill| states().any(|(_, state)| state.0 == **fill)) {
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
    writeln!(out, r#"<text x="{x}" y="{y}"{class}>{}</text>"#, Escaped(text))
}

fn width(text: &str) -> u64 {
    text.chars().count() as u64 * CHAR_WIDTH
}
