//! Lays out the text of `sim watch`: the headline, the latest event and its cause, and earlier events.

use crate::cli::watch::frame::{FrameSize, Viewport, WatchedRun};
use crate::cli::watch::line::{FAINT, PLAIN, STRONG, StyledLine, truncate};
use sim_analysis::report::phases;
use sim_analysis::trace::formatter::{self, EventFormatter, StatusMessage};
use sim_analysis::trace::{Outage, Playback, summary};
use sim_core::{Span, Time};
use sim_runner::report::Width;
use sim_scenario::durations::duration;
use sim_scenario::escape::Escaped;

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

/// A sentence above the lanes, with the age of the event that it describes.
#[derive(Default)]
struct Caption {
    age: String,
    text: String,
}

impl Caption {
    fn new(age: Span, text: String) -> Caption {
        let age =
            if age == Span::ZERO { "Now".to_owned() } else { format!("{} ago", duration(age)) };
        Caption { age, text }
    }

    /// Renders the caption's age in the left margin, with its wrapped text beside it.
    fn render(&self, size: FrameSize) -> Vec<StyledLine> {
        let indent = AGE_COLUMNS.max(self.age.len() + 1);
        let width = Width::of_terminal(size.columns).minus(indent);
        let mut wrapped = wrap(&Escaped(&self.text).to_string(), width);
        if wrapped.len() > SENTENCE_LINES {
            // Put the overflow on the last line, where it is truncated with an ellipsis.
            let overflow = wrapped.split_off(SENTENCE_LINES - 1).join(" ");
            wrapped.push(overflow);
        }

        // During playback, pad the caption so that the rows below it do not jump. Printed frames
        // need no padding.
        if size.lines.is_some() {
            wrapped.resize(SENTENCE_LINES, String::new());
        } else {
            wrapped.retain(|line| !line.is_empty());
        }

        let mut lines = Vec::new();
        for (index, text) in wrapped.iter().enumerate() {
            let mut line = StyledLine::of(if index == 0 { &self.age } else { "" }, FAINT);
            line.fill_to(indent);
            lines.push(line.with(&truncate(text, width.columns()), PLAIN));
        }
        lines
    }
}

impl WatchedRun<'_> {
    /// Renders the title and clock, the headline, the latest event and its cause.
    pub(super) fn render_header(
        &self,
        viewport: Viewport,
        playback: &Playback<'_>,
        size: FrameSize,
    ) -> Vec<StyledLine> {
        let headline = playback.service_snapshot().headline(&self.timeline.names);
        let headline = truncate(&Escaped(&headline).to_string(), size.columns);

        let mut lines =
            vec![self.title_line(playback.now(), size), StyledLine::of(&headline, STRONG)];
        for caption in self.captions(viewport, playback) {
            lines.extend(caption.render(size));
        }
        lines
    }

    /// Renders the title, or a rule for an excerpt, with the clock at the right edge.
    fn title_line(&self, now: Time, size: FrameSize) -> StyledLine {
        let clock = self.clock(now);
        let clock_column = size.columns - clock.len();
        let room = clock_column - 2;
        let title =
            if size.is_excerpt { "─".repeat(room) } else { truncate(&self.title(), room) };

        let mut line = StyledLine::of(&title, FAINT);
        line.fill_to(clock_column);
        line.with(&clock, STRONG)
    }

    fn sentence(&self, clause: &str) -> String {
        formatter::sentence(clause, &self.timeline.names)
    }

    fn status(&self, status: StatusMessage<'_>) -> String {
        EventFormatter::new(&self.timeline.names, self.trace).describe_status(status)
    }

    fn title(&self) -> String {
        let plan = self.trace.plan;
        let about = format!("seed {}, {}", plan.header.seed.0, plan.servers());
        let title = Escaped(&plan.header.title).to_string();
        if title.is_empty() { about } else { format!("{title} · {about}") }
    }

    /// Renders the causes and the phase of an outage, doomed writes and the sides of a partition.
    pub(super) fn service_notes(&self, playback: &Playback<'_>, columns: usize) -> Vec<StyledLine> {
        let service = playback.service_snapshot();
        let mut sentences = service.causes(&self.timeline.names);
        if let Some(wait) = Outage::phase_kind_at(&self.outages, playback.now()) {
            sentences.push(self.status(StatusMessage::Phase(wait)));
        }
        // The phase may already describe a task.
        for status in self.trace.task_statuses(playback.now(), &self.timeline.names) {
            if !sentences.iter().any(|sentence| sentence.contains(status.trim_end_matches('.'))) {
                sentences.push(status);
            }
        }
        sentences.extend(service.describe_partitions(&self.timeline.names));
        bullets(&sentences, columns)
    }

    /// Renders the outcome of the whole run, in the words of the timeline's heading.
    pub(super) fn outcome(&self, columns: usize) -> Vec<StyledLine> {
        let summary = summary::opening_sentences(self.trace, &self.outages, &self.timeline.names);
        let summary = wrap(&Escaped(&summary).to_string(), Width::of_terminal(columns));

        let mut lines: Vec<_> = summary.iter().map(|line| StyledLine::of(line, STRONG)).collect();

        let mut summary_bytes = Vec::new();
        let width = Width::of_terminal(columns);
        phases::write_summary(
            self.trace,
            &self.outages,
            |_| true,
            &self.timeline,
            width,
            &mut summary_bytes,
        )
        .expect("writing to a vector cannot fail");
        for line in String::from_utf8_lossy(&summary_bytes).lines().filter(|line| !line.is_empty())
        {
            lines.push(StyledLine::of(&truncate(&Escaped(line).to_string(), columns), PLAIN));
        }

        lines
    }

    fn latest_event(&self, viewport: Viewport) -> Option<LatestEvent<'_>> {
        let now = self.time(viewport);
        let next = self.pace.shown_event_count(viewport.position);

        // An event that involves several nodes is shown as soon as the first node acts.
        let begun = self.in_progress_event(next, now);
        // A run that starts with an event has no earlier time to show.
        let completed = self.completed_event(next.saturating_sub(1), now);
        begun.into_iter().chain(completed).max_by_key(|event| event.at)
    }

    fn completed_event(&self, index: usize, now: Time) -> Option<LatestEvent<'_>> {
        let moment = self.moments.get(index).filter(|moment| moment.at <= now)?;
        Some(LatestEvent { index, at: moment.at, text: &moment.text })
    }

    /// Returns the latest stage of a moment that is not complete at `now`.
    fn in_progress_event(&self, index: usize, now: Time) -> Option<LatestEvent<'_>> {
        let moment = self.moments.get(index).filter(|moment| moment.at > now)?;
        let (at, text) = moment.earlier_texts.iter().rfind(|(at, _)| *at <= now)?;
        Some(LatestEvent { index, at: *at, text })
    }

    /// Returns two captions with their ages. The first describes the latest event. The second
    /// describes either its cause or the oldest unanswered ping.
    fn captions(&self, viewport: Viewport, playback: &Playback<'_>) -> [Caption; 2] {
        let now = playback.now();
        let latest = self.latest_event(viewport);
        let event = match &latest {
            Some(event) => Caption::new(now.since(event.at), self.sentence(event.text)),
            None => self.caption_without_event(now),
        };

        let cause = latest.and_then(|event| self.cause_caption(&event, now));
        let detail = cause.or_else(|| self.unanswered_ping_caption(playback));
        [event, detail.unwrap_or_default()]
    }

    fn caption_without_event(&self, now: Time) -> Caption {
        // A command or a setting can cause an outage without any event in the protocol.
        match self
            .timeline
            .rows
            .iter()
            .rfind(|line| line.at <= now && line.described_events.is_empty())
        {
            Some(line) => Caption::new(now.since(line.at), self.sentence(&line.text)),
            None => Caption::new(Span::ZERO, self.status(StatusMessage::NoEventsYet)),
        }
    }

    fn cause_caption(&self, event: &LatestEvent<'_>, now: Time) -> Option<Caption> {
        let (cause_time, cause) = self.moments[event.index].cause.as_ref()?;
        if *cause_time > now {
            return None;
        }

        let mut text = format!("because {cause}");
        if *cause_time < event.at {
            text += &format!(", {} before", duration(event.at.since(*cause_time)));
        }
        Some(Caption { age: String::new(), text: self.sentence(&text) })
    }

    fn unanswered_ping_caption(&self, playback: &Playback<'_>) -> Option<Caption> {
        let (node, peer, since) = playback.oldest_unanswered_ping()?;
        let waited = playback.now().since(since);
        if waited < WAIT_MIN {
            return None;
        }

        let timeout = playback.node(node).node_timeout().span();
        let text = self.status(StatusMessage::UnansweredPing {
            node,
            peer,
            waited: &duration(waited),
            timeout,
        });
        Some(Caption::new(Span::ZERO, text))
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
            let text = format!("{:>11}  {}", self.clock(moment.at), Escaped(&moment.text));
            lines.push(StyledLine::of(&truncate(&text, columns), FAINT));
        }
        lines
    }
}

fn bullets(sentences: &[String], columns: usize) -> Vec<StyledLine> {
    let width = Width::of_terminal(columns).minus(2);
    let mut lines = Vec::new();
    for sentence in sentences {
        for (number, text) in wrap(&Escaped(sentence).to_string(), width).iter().enumerate() {
            let bullet = if number == 0 { "- " } else { "  " };
            lines.push(StyledLine::of(bullet, FAINT).with(&truncate(text, width.columns()), PLAIN));
        }
    }
    lines
}

/// Wraps text without separating a number from its unit.
fn wrap(text: &str, width: Width) -> Vec<String> {
    const NO_BREAK_SPACE: char = '\u{a0}';
    let mut glued = String::new();
    for word in text.split(' ') {
        let is_unit =
            ["us", "ms", "s", "min", "h"].contains(&word.trim_end_matches(['.', ',', ';']));
        if !glued.is_empty() {
            glued.push(if is_unit { NO_BREAK_SPACE } else { ' ' });
        }
        glued += word;
    }
    width.wrap_lines(&glued).iter().map(|line| line.replace(NO_BREAK_SPACE, " ")).collect()
}
