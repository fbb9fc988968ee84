//! The text of `sim watch`: the headline, the latest event and its cause, and earlier events.

use crate::cli::watch::frame::{FrameSize, Viewport, WatchedRun};
use crate::cli::watch::line::{FAINT, PLAIN, STRONG, StyledLine, truncate};
use sim_engine::network::NodeNo;
use sim_runner::report::width::Width;
use sim_runner::story::narration::{duration, the_slots};
use sim_runner::story::playback::{Playback, ShardService};
use sim_scenario::visible::Visible;
use sim_store::slot::{SLOTS, Slot, SlotSet};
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
        let headline = StyledLine::of(&truncate(&self.headline(playback), columns), STRONG);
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

    /// Describes the present availability of the slots.
    fn headline(&self, playback: &Playback<'_>) -> String {
        let served_by = |nodes: &mut dyn Iterator<Item = NodeNo>| {
            let mut slots = SlotSet::default();
            let is_serving =
                |&node: &NodeNo| playback.is_responsive(node) && playback.node(node).state_ok();
            nodes.filter(is_serving).for_each(|node| slots.union_with(&playback.own_slots(node)));
            slots
        };
        let served = served_by(&mut self.story.plan.roster.members());
        if served.is_empty() {
            return "No slots are served.".to_owned();
        }
        let [mut unserved, mut twice, mut outdated, mut held] =
            [(); 4].map(|()| SlotSet::default());
        if served.len() < SLOTS {
            let missing = Slot::all().filter(|&slot| !served.contains(slot));
            missing.for_each(|slot| unserved.insert(slot));
        }
        for shard in self.shards() {
            let Some(holder) = playback.holder(shard) else { continue };
            let members = [shard.master].into_iter().chain(shard.replicas.iter().copied());
            let own = playback.own_slots(holder);
            let of_rivals = served_by(&mut members.filter(|&node| node != holder));
            let contested = own.without(&own.without(&of_rivals));
            match playback.service(shard) {
                ShardService::Served => twice.union_with(&contested),
                ShardService::Held => held.union_with(&own),
                ShardService::Refused | ShardService::NoAnswer => outdated.union_with(&contested),
                ShardService::NoSlots => {}
            }
        }
        let states = [
            (unserved, "not served"),
            (twice, "served by two masters at once"),
            (outdated, "served only by a replaced master"),
            (held, "paused for a manual failover"),
        ];
        let describe = |(slots, state): &(SlotSet, &str)| {
            let are = if slots.len() == 1 { "is" } else { "are" };
            (!slots.is_empty()).then(|| sentence(&format!("{} {are} {state}", the_slots(slots))))
        };
        let sentences: Vec<String> = states.iter().filter_map(describe).collect();
        if sentences.is_empty() { "All slots are served.".to_owned() } else { sentences.join(" ") }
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
            None => (age(now), "Nothing has happened yet.".to_owned()),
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
