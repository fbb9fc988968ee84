//! The text of `sim watch`: the headline, the latest event and its cause, and earlier events.

use crate::cli::watch::frame::{FrameSize, Viewport, WatchedRun};
use crate::cli::watch::line::{FAINT, PLAIN, STRONG, StyledLine, truncate};
use sim_runner::report::width::Width;
use sim_runner::story::narration::duration;
use sim_runner::story::playback::Playback;
use sim_runner::story::service_text;
use sim_scenario::visible::Visible;
use sim_store::time::{Span, Time};

/// The number of lines reserved for each of the two captions (the event and its cause).
const SENTENCE_LINES: usize = 2;
/// The width of the column that shows the age of a caption.
const AGE_COLUMNS: usize = 13;
/// An unanswered ping is shown once it has been pending for this long.
const WAIT_MIN: Span = Span::millis(50);

/// The most recent event at the time shown.
struct LatestEvent<'m> {
    /// The index of its moment.
    index: usize,
    at: Time,
    text: &'m str,
}

impl WatchedRun<'_> {
    /// Renders the title and clock, the headline, the latest event and its cause.
    pub(super) fn head(
        &self,
        viewport: Viewport,
        playback: &Playback<'_>,
        size: FrameSize,
    ) -> Vec<StyledLine> {
        let (columns, is_moving) = (size.columns, size.lines.is_some());
        let clock = self.clock(playback.now());
        let room = columns - clock.len() - 2;
        let title =
            if size.is_excerpt { "─".repeat(room) } else { truncate(&self.title(), room) };
        let mut first = StyledLine::of(&title, FAINT);
        first.fill_to(columns - clock.len());
        first.push(&clock, STRONG);
        let headline = playback.service_moment().headline(&self.timeline.names);
        let headline = StyledLine::of(&truncate(&Visible(&headline).to_string(), columns), STRONG);
        let mut lines = vec![first, headline];
        for (age, text) in self.captions(viewport, playback) {
            let indent = AGE_COLUMNS.max(age.len() + 1);
            let width = Width::of_terminal(columns).minus(indent);
            let mut broken = wrap(&Visible(&text).to_string(), width);
            if broken.len() > SENTENCE_LINES {
                let rest = broken.split_off(SENTENCE_LINES - 1).join(" ");
                broken.push(rest);
            }
            // During playback, pad the caption so that the rows below it do not jump. Printed
            // frames need no padding.
            if is_moving {
                broken.resize(SENTENCE_LINES, String::new());
            }
            broken.retain(|line| is_moving || !line.is_empty());
            for (number, text) in broken.iter().enumerate() {
                let mut line = StyledLine::of(if number == 0 { &age } else { "" }, FAINT);
                line.fill_to(indent);
                lines.push(line.with(&truncate(text, width.columns()), PLAIN));
            }
        }
        lines
    }

    fn title(&self) -> String {
        let plan = self.story.plan;
        let about = format!("seed {}, {}", plan.header.seed.0, plan.servers());
        let title = Visible(&plan.header.title).to_string();
        if title.is_empty() { about } else { format!("{title} · {about}") }
    }

    /// Renders the causes of the present outages, doomed writes and the sides of a partition.
    pub(super) fn service_notes(&self, playback: &Playback<'_>, columns: usize) -> Vec<StyledLine> {
        let service = playback.service_moment();
        let mut sentences = service.causes(&self.timeline.names);
        sentences.extend(service.divisions(&self.timeline.names));
        bullets(&sentences, columns)
    }

    /// Renders the outcome of the whole run, in the words of the timeline's heading.
    pub(super) fn outcome(&self, columns: usize) -> Vec<StyledLine> {
        let record = &self.story.service;
        let summary = self.story.outcome(&self.timeline.names).join(" ");
        let summary = wrap(&Visible(&summary).to_string(), Width::of_terminal(columns));

        let mut lines: Vec<_> = summary.iter().map(|line| StyledLine::of(line, STRONG)).collect();
        lines.extend(bullets(&service_text::details(record, &self.timeline.names), columns));
        lines
    }

    fn latest_event(&self, viewport: Viewport) -> Option<LatestEvent<'_>> {
        let now = self.time(viewport);
        let whole = |index: usize| {
            let moment = self.moments.get(index).filter(|moment| moment.at <= now)?;
            Some(LatestEvent { index, at: moment.at, text: &moment.text })
        };
        let next = self.pace.shown(viewport.position);
        // A run that starts with an event has no earlier time to show.
        let last = whole(next.saturating_sub(1));
        // An event that involves several nodes is shown as soon as the first node acts.
        let begun = self.moments.get(next).filter(|moment| moment.at > now).and_then(|moment| {
            let (at, text) = moment.before.iter().rfind(|(at, _)| *at <= now)?;
            Some(LatestEvent { index: next, at: *at, text })
        });
        begun.into_iter().chain(last).max_by_key(|event| event.at)
    }

    /// Returns two captions with their ages. The first describes the latest event. The second
    /// describes either its cause or the oldest unanswered ping.
    fn captions(&self, viewport: Viewport, playback: &Playback<'_>) -> [(String, String); 2] {
        let now = playback.now();
        let age = |at: Time| match now.since(at) {
            Span::ZERO => "Now".to_owned(),
            age => format!("{} ago", duration(age)),
        };
        let latest = self.latest_event(viewport);
        let cause = latest.as_ref().and_then(|event| {
            let (at, text) = self.moments[event.index].because.as_ref()?;
            let before = match event.at.since((*at).min(event.at)) {
                Span::ZERO => String::new(),
                before => format!(", {} before", duration(before)),
            };
            (*at <= now).then(|| (String::new(), sentence(&format!("because {text}{before}"))))
        });
        let wait = || {
            let (node, about, since) = playback.longest_wait()?;
            let text = format!(
                "{} has had no answer from {} for {}; the node timeout is {}.",
                self.name(node),
                self.name(about),
                duration(now.since(since)),
                duration(playback.node(node).node_timeout().span())
            );
            (now.since(since) >= WAIT_MIN).then(|| (age(now), text))
        };
        let what = match latest {
            Some(event) => (age(event.at), sentence(event.text)),
            // A command or a setting can cause an outage without any event in the protocol.
            None => match self
                .timeline
                .lines
                .iter()
                .rfind(|line| line.at <= now && line.told.is_empty())
            {
                Some(line) => (age(line.at), sentence(&line.text)),
                None => (age(now), "Nothing has happened yet.".to_owned()),
            },
        };
        [what, cause.or_else(wait).unwrap_or_default()]
    }

    /// Renders as many earlier events as fit in `room` lines.
    pub(super) fn history(
        &self,
        viewport: Viewport,
        room: usize,
        columns: usize,
    ) -> Vec<StyledLine> {
        let end = self.latest_event(viewport).map_or(0, |event| event.index);
        // Leave one blank line above the history.
        let count = end.min(room.saturating_sub(1));
        let mut lines = vec![StyledLine::default(); room - count];
        for moment in &self.moments[end - count..end] {
            let text = format!("{:>11}  {}", self.clock(moment.at), Visible(&moment.text));
            lines.push(StyledLine::of(&truncate(&text, columns), FAINT));
        }
        lines
    }
}

fn bullets(sentences: &[String], columns: usize) -> Vec<StyledLine> {
    let width = Width::of_terminal(columns).minus(2);
    let mut lines = Vec::new();
    for sentence in sentences {
        for (number, text) in wrap(&Visible(sentence).to_string(), width).iter().enumerate() {
            let bullet = if number == 0 { "- " } else { "  " };
            lines.push(StyledLine::of(bullet, FAINT).with(&truncate(text, width.columns()), PLAIN));
        }
    }
    lines
}

/// Wraps text without separating a number from its unit.
fn wrap(text: &str, width: Width) -> Vec<String> {
    const GLUE: char = '\u{a0}';
    let mut glued = String::new();
    for word in text.split(' ') {
        let is_unit =
            ["us", "ms", "s", "min", "h"].contains(&word.trim_end_matches(['.', ',', ';']));
        if !glued.is_empty() {
            glued.push(if is_unit { GLUE } else { ' ' });
        }
        glued += word;
    }
    width.lines(&glued).iter().map(|line| line.replace(GLUE, " ")).collect()
}

/// Capitalises text and adds a full stop. Commands are left as typed.
fn sentence(text: &str) -> String {
    let is_command = ["redis-cli", "sim "].iter().any(|program| text.starts_with(program));
    let mut letters = text.chars();
    match letters.next() {
        None => String::new(),
        _ if is_command => text.to_owned(),
        Some(first) => format!("{}{}.", first.to_uppercase(), letters.as_str()),
    }
}
