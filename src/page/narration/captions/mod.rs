//! Selects the headline of each step, and the remarks that explain it.

mod detection;
mod topology;

use std::borrow::Cow;

use crate::page::event::{PageEvent, PageEventKind as Kind};
use crate::page::narration::cursor::PageCursor;
use crate::page::narration::series::{action_of, participants};
use crate::page::narration::steps::{NarrationStep, StepCaption};
use crate::page::narration::{NarrationContext, distinct};
use sim_analysis::trace::formatter::{
    self, Explanation, MembershipPhrase, Participants, StatusMessage,
};
use sim_analysis::trace::{EventKind, Playback, ProcessState, RowContent, StartKind, StopCause};
use sim_core::{SlotSet, Span};
use sim_engine::{Fault, NodeNo, WriteLossCause};
use sim_node::Exit;

pub(super) fn write(context: &NarrationContext<'_>, steps: &mut [NarrationStep]) {
    let mut cursor = PageCursor::new(context, Playback::of(context.source.trace));
    for step in steps {
        for stage in &mut step.stages {
            write_caption(context, &mut cursor, stage);
        }
        write_caption(context, &mut cursor, step);
    }
}

fn write_caption<'a>(
    context: &'a NarrationContext<'a>,
    cursor: &mut PageCursor<'a>,
    step: &mut NarrationStep,
) {
    cursor.advance(step.at, step.end);

    let first = context.first_event(step);
    let (events, consequences): (Vec<_>, Vec<_>) = step
        .events
        .iter()
        .map(|&index| &context.events[index])
        .partition(|event| event.what.is_same_kind(&first.what));
    let participants = participants(events.iter().copied());
    let mut writer = CaptionWriter {
        run: context,
        cursor,
        state: &cursor.playback,
        at: step.at,
        first,
        first_index: step.events[0],
        events: &events,
        consequences: &consequences,
        nodes: &distinct(participants.nodes.iter().copied()),
        peers: &distinct(participants.peers.iter().copied()),
        participants: &participants,
        caption: StepCaption::default(),
    };
    writer.describe();
    step.caption = StepCaption { effect: effect_of_message(context, first), ..writer.caption };
}

/// Returns the event's index in the trace, if its node was handling a bus message.
fn effect_of_message(context: &NarrationContext<'_>, event: &PageEvent) -> Option<usize> {
    let source = event.source?;
    // A save of nodes.conf can separate a decision from its message.
    let follows_save = match &event.what {
        Kind::Vote { .. } => true,
        Kind::Promoted { voters, .. } => !voters.is_empty(),
        _ => false,
    };
    (follows_save || context.source.trace.events[source].sender.is_some()).then_some(source)
}

struct CaptionWriter<'a> {
    run: &'a NarrationContext<'a>,
    /// The moment just after the step.
    cursor: &'a PageCursor<'a>,
    state: &'a Playback<'a>,
    at: u64,
    first: &'a PageEvent,
    first_index: usize,
    /// The events of the same kind as the first.
    events: &'a [&'a PageEvent],
    consequences: &'a [&'a PageEvent],
    nodes: &'a [NodeNo],
    peers: &'a [NodeNo],
    participants: &'a Participants,
    caption: StepCaption,
}

impl CaptionWriter<'_> {
    fn describe(&mut self) {
        match self.first.what {
            Kind::Typed { ref text } => {
                self.quote_timeline();
                if self.caption.what != self.run.sentence(text) {
                    self.add_remark(text);
                }
            }
            Kind::Partition { .. } | Kind::Cut(_) => self.quote_timeline(),
            Kind::Mend(_) | Kind::Heal => {
                self.quote_timeline();
                self.explain(Explanation::FlagsKept);
            }
            Kind::Fault { ref text } => self.caption.what = self.run.sentence(text),
            Kind::Observed { ref text, ref log, .. } => {
                self.caption.what = self.run.sentence(text);
                let messages: Vec<_> = log.iter().map(|line| log_message(line)).collect();
                self.add_remark(&messages.join(" · "));
            }
            Kind::Down { .. } => self.describe_stop(),
            Kind::Up { .. } => self.describe_start(),
            Kind::Membership { .. } => self.describe_membership(),

            Kind::Suspect { .. } => self.describe_pfail(),
            Kind::Relieved { .. } => self.describe_pfail_cleared(),
            Kind::Reported { .. } => self.describe_reports(),
            Kind::Unheard { .. } => self.describe_missed_reports(),
            Kind::Fail { ref basis, ref reporters, .. } => self.describe_fail(basis, reporters),
            Kind::Cleared { node, about } => {
                self.describe_fail_cleared(NodeNo(node), NodeNo(about))
            }
            Kind::State { ok: true, .. } => self.describe_cluster_ok(),
            Kind::State { ok: false, .. } => self.describe_cluster_down(),

            Kind::Service(_) => {
                self.caption.what.clone_from(&self.cursor.service.headline);
                self.add_remark(&self.cursor.service.causes.join(" "));
            }
            Kind::Writable { since } => {
                self.caption.what = self.run.formatter.describe_status(StatusMessage::Writable);
                self.explain(Explanation::WorkloadsBlockedFor(Span(self.first.at - since)));
            }
            Kind::Missing(_) => self.describe_losses(formatter::missing_writes),
            Kind::Lost { .. } => self.describe_losses(formatter::lost_writes),

            _ => self.describe_topology(),
        }
    }

    fn headline(&mut self, content: &RowContent) {
        self.caption.what = self.run.sentence(&self.run.formatter.describe_event(content));
    }

    /// Sets a headline without the details, for events that differ in them.
    fn summary_headline(&mut self) {
        let action = action_of(&self.first.what).expect("only actions are summarised");
        let clause = action.describe(self.participants, &self.run.source.timeline.names);
        self.caption.what = self.run.sentence(&clause);
    }

    fn quote_timeline(&mut self) {
        let row =
            self.run.row(self.first).expect("only commands and faults with a row become steps");
        self.caption.what = self.run.sentence(&row.text);
    }

    /// Appends to the explanation, unless that would repeat it.
    fn add_remark(&mut self, text: &str) {
        let reason = &mut self.caption.why;
        if reason.contains(text) {
            return;
        }
        if !reason.is_empty() {
            reason.push(' ');
        }
        reason.push_str(text);
    }

    fn explain(&mut self, explanation: Explanation<'_>) {
        self.add_remark(&self.run.formatter.explain(explanation));
    }

    fn explain_rule(&mut self) {
        if let Some(rule) = action_of(&self.first.what).and_then(formatter::SummaryAction::rule) {
            self.add_remark(rule);
        }
    }

    /// Mentions a message that arrived late.
    fn note_delay(&mut self) {
        if let Some(sent) = self.first.sent {
            self.explain(Explanation::MessageDelayed(Span(self.first.at - sent)));
        }
    }

    /// Mentions the nodes that do not receive the step's messages.
    fn note_missed(&mut self) {
        let mut nodes = Vec::new();
        for event in self.events {
            if let Kind::Fail { missed, .. }
            | Kind::Election { missed, .. }
            | Kind::Vote { missed, .. } = &event.what
            {
                nodes.extend(missed.iter().copied().map(NodeNo));
            }
        }
        if !nodes.is_empty() {
            self.explain(Explanation::MessageMissedBy(&distinct(nodes)));
        }
    }

    fn describe_stop(&mut self) {
        let cause = match self.run.event_kind(self.first) {
            Some(EventKind::Fault(Fault::Pause(_))) => StopCause::Paused,
            Some(EventKind::Fault(Fault::PowerOff(_))) => StopCause::PowerLost,
            Some(EventKind::Crashed(_)) => StopCause::Crashed,
            Some(EventKind::Exited(_, None)) => StopCause::Killed,
            Some(EventKind::Exited(_, Some(Exit::Shutdown))) => StopCause::ShutDown,
            Some(EventKind::Exited(_, Some(Exit::Crash))) => StopCause::Aborted,
            _ => StopCause::Failed,
        };

        // The page does not follow the slots of hidden nodes.
        let are_shown = self.nodes.iter().all(|&node| self.run.source.selected.contains(node));
        let mut stopped = Vec::new();
        for &node in self.nodes {
            let slots = if are_shown { self.state.own_slots(node) } else { SlotSet::default() };
            stopped.push((node, slots));
        }
        self.headline(&RowContent::ProcessDown(cause, stopped));

        let source = self.run.source;
        if let [PageEvent { source: Some(exit), .. }] = self.events
            && let Some(task) =
                source.trace.describe_task_before_exit(*exit, &source.timeline.names)
        {
            self.add_remark(&task);
        }
    }

    fn describe_start(&mut self) {
        let kind = match self.run.event_kind(self.first) {
            Some(EventKind::Fault(Fault::Resume(_))) => StartKind::Resumed,
            _ if self.nodes.iter().all(|&node| self.state.start_count(node) > 1) => {
                StartKind::Restarted
            }
            _ => StartKind::Started,
        };
        self.headline(&RowContent::ProcessUp(kind, self.nodes.to_vec()));

        match kind {
            _ if !self.run.source.trace.plan.roster.is_member(self.nodes[0]) => {}
            StartKind::Resumed => self.explain(Explanation::ViewKept),
            StartKind::Restarted => self.explain(Explanation::ViewLoaded),
            StartKind::Started => {}
        }
    }

    fn describe_membership(&mut self) {
        let NarrationContext { memberships, formatter, .. } = self.run;
        let phrase = memberships.captions[&self.first_index];
        self.caption.what =
            formatter.describe_status(StatusMessage::Membership(self.nodes, phrase));

        if phrase == MembershipPhrase::Joined {
            self.explain(Explanation::KnownToAll);
        } else if let Some(tables) =
            memberships.explain(self.nodes, self.cursor.applied, self.state, formatter)
        {
            self.add_remark(&tables);
        }
        match phrase {
            MembershipPhrase::Joining => self.explain(Explanation::JoinSpreads),
            MembershipPhrase::BeingForgotten | MembershipPhrase::Removed => {
                self.explain(Explanation::RemovalNeedsAll);
            }
            _ => {}
        }
    }

    fn describe_losses(&mut self, headline: fn(u64) -> String) {
        let losses = self.events.iter().filter_map(|event| match &event.what {
            Kind::Missing(loss) | Kind::Lost { loss, .. } => Some(loss),
            _ => None,
        });
        let writes = losses.clone().map(|loss| loss.writes).sum();
        self.caption.what = self.run.sentence(&headline(writes));

        let source = self.run.source;
        let pronoun = if writes == 1 { "it" } else { "them" };
        for loss in losses {
            match loss.cause {
                WriteLossCause::Unknown(node) if source.trace.is_real() => {
                    self.explain(Explanation::LossFoundLater(node))
                }
                cause => {
                    let clause = formatter::describe_loss(&source.timeline.names, cause, pronoun);
                    self.add_remark(&self.run.sentence(&clause));
                }
            }
        }
        for event in self.events {
            if let Kind::Lost { dropped_by: Some(node), .. } = event.what {
                let node = NodeNo(node);
                self.explain(Explanation::LastCopyLost {
                    node,
                    is_up: self.state.process(node) == ProcessState::Running,
                });
            }
        }
    }
}

/// Removes the process ID, date, time and level from a line of a server's log.
fn log_message(line: &str) -> Cow<'_, str> {
    sim_runner::log_line::parse(line).map_or(line.into(), |parsed| parsed.message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_prefix_of_a_log_line_is_removed() {
        assert_eq!(log_message("12:M 01 May 2021 08:00:05.575 # Out of memory"), "Out of memory");
        assert_eq!(log_message("a line of a crash - report"), "a line of a crash - report");
    }
}
