//! Converts the events in a node's log into notices.

use crate::real_runner::events::log_event::LogEvent;
use crate::real_runner::events::{EventSink, RoleChange, TraceReader};
use sim_engine::network::NodeNo;
use sim_node::effect::Notice;
use sim_node::effect::notice::{FailEvidence, NodeRole};
use sim_runner::story::{Act, Observation};
use sim_store::rules::{Rule, majority};
use sim_store::time::{Millis, Time};

impl<S: EventSink> TraceReader<'_, S> {
    pub(super) fn logged(&mut self, at: Time, node: NodeNo, event: LogEvent) {
        if let Some(act) = self.act_of(at, node, event) {
            self.act(act);
        }
    }

    /// Returns the act for a log line, or `None` if the line is only evidence for a later one.
    fn act_of(&mut self, at: Time, node: NodeNo, event: LogEvent) -> Option<Act> {
        let (view, ids) = (self.view.node(node), &mut self.ids);
        let process = self.processes.get_mut(&node)?;
        let observed = |observation| Some(Act::Observed(node, observation));
        let notice = match event {
            LogEvent::QuorumReached(about) => {
                // The log does not name the reporters.
                let reporters = ids.intern_group(&[]);
                let needed = majority(view.voters().len() as u32);
                let by = FailEvidence::Majority { reporters, needed };
                Notice::Fail { about: ids.intern(about), by }
            }
            LogEvent::FailReceived { from, about } => {
                let by = FailEvidence::Message(ids.intern(from));
                Notice::Fail { about: ids.intern(about), by }
            }
            LogEvent::FailCleared(about) => Notice::FailCleared(ids.intern(about)),
            LogEvent::ElectionScheduled { delay, rank, offset } => {
                process.election_due = Some(at + delay.span());
                process.is_too_old = false;
                Notice::Candidate { delay, rank, offset }
            }
            LogEvent::RankRaised { rank, added } => {
                let due = process.election_due.insert(process.election_due? + added.span());
                let delay = Millis(i64::try_from(due.since(at).as_millis()).ok()?);
                Notice::Candidate { delay, rank, offset: 0 }
            }
            LogEvent::ElectionStarted(epoch) => {
                (process.election_epoch, process.is_electing) = (epoch, true);
                // The line has only the epoch, and the reports show nothing else.
                Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 }
            }
            LogEvent::Vote { to, epoch } => {
                let to = ids.intern(to);
                self.votes.entry((to, epoch)).or_default().extend(view.name());
                Notice::Vote { to, epoch }
            }
            LogEvent::VoteDenied { to, why } => {
                // Most of these lines omit the request's epoch, but the candidate has logged it.
                let to = ids.intern(to);
                let candidate = self.view.named(to).and_then(|it| self.processes.get(&it));
                let epoch = candidate.map(|it| it.election_epoch).unwrap_or_default();
                Notice::VoteRefused { to, epoch, why }
            }
            LogEvent::FailoverRequested(by) => Notice::Yields(ids.intern(by)),
            LogEvent::ElectionWon => {
                (process.role_change, process.is_electing) = (Some(RoleChange::Elected), false);
                return None;
            }
            LogEvent::TookOver => {
                process.role_change = Some(RoleChange::TookOver);
                return None;
            }
            LogEvent::Migrating(to) => {
                process.role_change = Some(RoleChange::Migrated(ids.intern(to)));
                return None;
            }
            LogEvent::Imported => {
                process.has_imported = true;
                return None;
            }
            LogEvent::ElectionExpired => {
                let is_new = std::mem::take(&mut process.is_electing);
                return observed(Observation::ElectionExpired).filter(|_| is_new);
            }
            LogEvent::DataTooOld => {
                let is_new = !std::mem::replace(&mut process.is_too_old, true);
                return observed(Observation::DataTooOld).filter(|_| is_new);
            }
            LogEvent::FailoverTimedOut => {
                let ends_pause = view.role() == NodeRole::Master
                    && view.settings().version.has(Rule::FailoverPauseEnds);
                return observed(Observation::FailoverTimedOut { ends_pause });
            }
            LogEvent::FullResync => {
                process.is_too_old = false;
                return observed(Observation::FullResync);
            }
            LogEvent::PartialResync => {
                process.is_too_old = false;
                return observed(Observation::PartialResync);
            }
        };
        if let Notice::Fail { about, .. } | Notice::FailCleared(about) = notice {
            let is_failed = matches!(notice, Notice::Fail { .. });
            self.processes.get_mut(&node)?.logged_flags.insert(about, (at, is_failed));
            if view.marks_failed(about) == is_failed {
                return None;
            }
        }
        Some(Act::Notice(node, notice))
    }
}
