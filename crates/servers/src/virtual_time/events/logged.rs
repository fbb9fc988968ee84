//! Converts the events in a node's log into notices.

use crate::virtual_time::events::{EventSink, LoggedFailFlag, RoleChange, TraceReader};
use sim_analysis::server_log::LogEvent;
use sim_analysis::trace::{EventKind, Observation};
use sim_core::{Millis, NodeId, Rule, Time, majority};
use sim_engine::NodeNo;
use sim_node::{Epoch, FailEvidence, NodeRole, Notice, VoteDenial};

impl<S: EventSink> TraceReader<'_, S> {
    /// Reports an event from a node's log, or keeps it as evidence for the node's next snapshot.
    pub(super) fn on_log_event(&mut self, at: Time, node: NodeNo, event: LogEvent) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        match event {
            // Failure detection.
            LogEvent::QuorumReached(peer) => self.on_logged_quorum(at, node, peer),
            LogEvent::FailReceived { from, peer: about } => {
                let evidence = FailEvidence::Message(self.ids.intern(from));
                self.on_logged_fail(at, node, about, evidence);
            }
            LogEvent::FailCleared(peer) => self.on_logged_fail_cleared(at, node, peer),

            // Elections and manual failovers.
            LogEvent::ElectionScheduled { delay, rank, offset } => {
                process.election_due = Some(at + delay.span());
                process.has_reported_stale_data = false;
                self.emit_notice(node, Notice::ElectionScheduled { delay, rank, offset });
            }
            LogEvent::RankRaised { rank, added } => self.on_logged_rank(at, node, rank, added),
            LogEvent::ElectionStarted(epoch) => {
                process.election_epoch = epoch;
                process.is_electing = true;
                // The line has only the epoch, and the reports show nothing else.
                self.emit_notice(
                    node,
                    Notice::Election { epoch, rank: 0, delay: Millis(0), offset: 0 },
                );
            }
            LogEvent::Vote { to, epoch } => self.on_logged_vote(node, to, epoch),
            LogEvent::VoteDenied { to, reason } => self.on_logged_denial(node, to, reason),
            LogEvent::FailoverRequested(replica) => {
                let replica = self.ids.intern(replica);
                self.emit_notice(node, Notice::WritesPaused(replica));
            }
            LogEvent::FailoverTimedOut => self.on_logged_failover_timeout(node),

            // Servers repeat these lines, so only the first is reported.
            LogEvent::ElectionExpired if process.is_electing => {
                process.is_electing = false;
                self.emit(EventKind::Observed(node, Observation::ElectionExpired));
            }
            LogEvent::DataTooOld if !process.has_reported_stale_data => {
                process.has_reported_stale_data = true;
                self.emit(EventKind::Observed(node, Observation::DataTooOld));
            }
            LogEvent::ElectionExpired | LogEvent::DataTooOld => {}

            // These changes are reported when the next snapshot confirms them.
            LogEvent::ElectionWon => {
                process.role_change = Some(RoleChange::Elected);
                process.is_electing = false;
            }
            LogEvent::Takeover => process.role_change = Some(RoleChange::TookOver),
            LogEvent::Migrating(master) => {
                process.role_change = Some(RoleChange::Migrated(self.ids.intern(master)));
            }
            LogEvent::Imported => process.has_imported = true,

            // Replication.
            LogEvent::FullResync => {
                process.has_reported_stale_data = false;
                self.emit(EventKind::Observed(node, Observation::FullResync));
            }
            LogEvent::PartialResync => {
                process.has_reported_stale_data = false;
                self.emit(EventKind::Observed(node, Observation::PartialResync));
            }
        }
    }

    /// Reports a logged FAIL flag, unless a snapshot has already shown it.
    fn on_logged_fail(&mut self, at: Time, node: NodeNo, peer: NodeId, evidence: FailEvidence) {
        let about = self.ids.intern(peer);
        let Some(process) = self.processes.get_mut(&node) else { return };
        process.logged_flags.insert(about, LoggedFailFlag { at, is_set: true });

        if !self.view.node(node).marks_failed(about) {
            self.emit_notice(node, Notice::Fail { peer: about, evidence });
        }
    }

    /// Reports that a FAIL flag was cleared, unless a snapshot has already shown that.
    fn on_logged_fail_cleared(&mut self, at: Time, node: NodeNo, peer: NodeId) {
        let about = self.ids.intern(peer);
        let Some(process) = self.processes.get_mut(&node) else { return };
        process.logged_flags.insert(about, LoggedFailFlag { at, is_set: false });

        if self.view.node(node).marks_failed(about) {
            self.emit_notice(node, Notice::FailCleared(about));
        }
    }

    fn on_logged_quorum(&mut self, at: Time, node: NodeNo, peer: NodeId) {
        // The log does not name the reporters.
        let reporters = self.ids.intern_group(&[]);
        let needed = majority(self.view.node(node).voters().len() as u32);
        self.on_logged_fail(at, node, peer, FailEvidence::Majority { reporters, needed });
    }

    /// Postpones the scheduled election of a replica whose rank has become worse.
    fn on_logged_rank(&mut self, at: Time, node: NodeNo, rank: u32, added_delay: Millis) {
        let Some(process) = self.processes.get_mut(&node) else { return };
        let Some(due) = &mut process.election_due else { return };
        *due += added_delay.span();

        let Ok(remaining) = i64::try_from(due.since(at).as_millis()) else { return };
        self.emit_notice(
            node,
            Notice::ElectionScheduled { delay: Millis(remaining), rank, offset: 0 },
        );
    }

    fn on_logged_vote(&mut self, voter: NodeNo, candidate: NodeId, epoch: Epoch) {
        let to = self.ids.intern(candidate);
        let voters = self.votes.entry((to, epoch)).or_default();
        voters.extend(self.view.node(voter).id());
        self.emit_notice(voter, Notice::Vote { to, epoch });
    }

    fn on_logged_denial(&mut self, voter: NodeNo, candidate: NodeId, reason: VoteDenial) {
        let to = self.ids.intern(candidate);
        // Most of these lines omit the request's epoch, but the candidate has logged it.
        let process = self.view.named(to).and_then(|node| self.processes.get(&node));
        let epoch = process.map(|process| process.election_epoch).unwrap_or_default();
        self.emit_notice(voter, Notice::VoteRefused { to, epoch, reason });
    }

    fn on_logged_failover_timeout(&mut self, node: NodeNo) {
        let view = self.view.node(node);
        let ends_pause = view.role() == NodeRole::Master
            && view.settings().version.has(Rule::UnpauseAfterFailover);
        self.emit(EventKind::Observed(node, Observation::FailoverTimedOut { ends_pause }));
    }
}
