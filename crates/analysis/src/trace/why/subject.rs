//! The subject of a "why" question.

use crate::trace::why::Explainer;
use crate::trace::why::addresses::MASTER_LINK;
use crate::trace::{EventKind, RecordingOptions};
use sim_node::Notice;
use sim_scenario::condition::Condition;
use sim_scenario::query::{ClientQuery, QueryTarget, ReplyCheck};
use sim_scenario::step::Step;

/// A statement about the cluster that is either true or false at any time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Condition(Condition),
    /// An assertion on the reply to a command.
    Reply(ClientQuery),
}

impl Subject {
    /// Returns true if the subject is the `cluster_state` of one node or of all nodes.
    pub(crate) fn is_cluster_state(&self) -> bool {
        matches!(self, Subject::Condition(Condition::State(..) | Condition::Cluster(_)))
    }

    /// Returns the recording options needed to track the subject.
    pub(super) fn recording_options(&self) -> RecordingOptions {
        let (condition, reply) = match self {
            Subject::Condition(condition) => (Some(condition.clone()), None),
            Subject::Reply(query) => (None, Some(query.clone())),
        };
        RecordingOptions { condition, query: reply, ..RecordingOptions::default() }
    }
}

impl Explainer<'_> {
    /// Returns a sentence saying that the subject is true or false, depending on `holds`.
    pub(super) fn describe_subject(&self, subject: &Subject, holds: bool) -> String {
        match subject {
            Subject::Condition(condition) => self.describe_condition(condition, holds),
            Subject::Reply(ClientQuery {
                field: Some(field),
                target: QueryTarget::Nodes(nodes),
                check: ReplyCheck::Equal(value),
                ..
            }) if field == MASTER_LINK && nodes.len() == 1 => {
                let is_up = (value.at(0) == "up") == holds;
                let is = if is_up { "is" } else { "is not" };
                format!("{} {is} replicating from its master", self.names.name(nodes[0]))
            }
            Subject::Reply(query) => self.quote_condition(Step::ExpectReply(query.clone()), holds),
        }
    }

    /// Formats a step's condition in scenario syntax, followed by "is true" or "is false".
    pub(super) fn quote_condition(&self, step: Step, holds: bool) -> String {
        let text = self.format_step(step);
        if holds { format!("`{text}` is true") } else { format!("`{text}` is false") }
    }

    /// Returns the subject as the user would type it in a question.
    pub(super) fn question_about(&self, subject: &Subject) -> String {
        self.format_step(match subject {
            Subject::Condition(condition) => Step::Expect(condition.clone()),
            Subject::Reply(query) => Step::ExpectReply(query.clone()),
        })
    }

    fn format_step(&self, step: Step) -> String {
        let lines = step.lines(&self.trace.plan.roster);
        let text = lines.map_or_else(|_| "this".to_owned(), |lines| lines.concat());
        text.trim_start_matches("expect ").to_owned()
    }

    /// Returns true if an event could have changed the reply to a query.
    pub(super) fn may_change(&self, query: &ClientQuery, index: usize) -> bool {
        let event = &self.trace.events[index];
        let is_queried = event.kind.node().is_some_and(|node| match &query.target {
            QueryTarget::Nodes(nodes) => nodes.contains(&node),
            QueryTarget::Cluster(_) | QueryTarget::Running | QueryTarget::AnyNode => true,
        });
        let is_own = |name| self.trace.node(name) == event.kind.node();
        match (query.field.as_deref(), &event.kind) {
            (Some("role"), EventKind::Notice(_, Notice::Role { node: of, .. })) => {
                is_queried && is_own(*of)
            }
            (Some("role"), EventKind::Notice(_, Notice::Promoted { .. })) => is_queried,
            (Some("role"), EventKind::Notice(..) | EventKind::Input(_)) => false,
            (Some("master_link_status"), EventKind::Notice(_, notice)) => {
                is_queried && matches!(notice, Notice::MasterLink { .. } | Notice::Loaded)
            }
            (_, EventKind::Input(input)) => input.cli.is_some(),
            _ => is_queried,
        }
    }
}
