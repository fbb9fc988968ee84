//! Reconstructs elections from vote requests, the votes that a replica has read, and its log.

use crate::virtual_time::events::RoleChange;
use crate::virtual_time::events::protocol::ProtocolMonitor;
use sim_analysis::server_log::LogEvent;
use sim_core::{Millis, NodeIx, Time, majority};
use sim_engine::{Invariant, NodeNo};
use sim_node::{AdminCommand, Epoch, NodeRole, Notice, Packet, PromotionBasis};

#[derive(Default)]
pub(super) struct ObservedElection {
    scheduled: Option<LoggedElectionSchedule>,
    /// The epoch of the last election in the log, and of the last one that the checks know.
    logged_epoch: Epoch,
    epoch: Epoch,
    /// The masters whose votes a correct server may have counted.
    voters: Vec<NodeIx>,
    has_won: bool,
    pub(super) logged_role_change: Option<RoleChange>,
}

#[derive(Clone, Copy)]
struct LoggedElectionSchedule {
    since: Time,
    delay: Millis,
    offset: u64,
}

impl ProtocolMonitor {
    /// Handles a log line. Details that neither the checks nor the coverage use are left at zero.
    pub(super) fn on_logged_election_event(&mut self, node: NodeNo, event: LogEvent) {
        let election = &mut self.processes[node.index()].election;
        match event {
            LogEvent::ElectionScheduled { delay, rank, offset } => {
                election.scheduled =
                    Some(LoggedElectionSchedule { since: self.now, delay, offset });
                election.voters.clear();
                self.record_decision(node, Notice::ElectionScheduled { delay, rank, offset }, &[]);
            }
            LogEvent::RankRaised { rank, added } => {
                let Some(scheduled) = &mut election.scheduled else { return };
                scheduled.delay.0 = scheduled.delay.0.saturating_add(added.0).max(0);
                let elapsed = self.now.since(scheduled.since).as_millis() as i64;
                let delay = Millis((scheduled.delay.0 - elapsed).max(0));
                let offset = scheduled.offset;
                self.record_decision(node, Notice::ElectionScheduled { delay, rank, offset }, &[]);
            }
            LogEvent::ElectionStarted(epoch) => election.logged_epoch = epoch,
            LogEvent::ElectionWon => election.logged_role_change = Some(RoleChange::Elected),
            LogEvent::Takeover => election.logged_role_change = Some(RoleChange::TookOver),
            LogEvent::ElectionExpired => {
                let epoch = election.epoch;
                self.decisions.push(Notice::ElectionExpired { epoch, votes: 0, needed: 0 });
            }
            LogEvent::DataTooOld => {
                self.decisions.push(Notice::DataTooOld { age: Millis(0), max_age: Millis(0) });
            }
            LogEvent::VoteDenied { to, reason } => {
                let to = self.ids.intern(to);
                self.decisions.push(Notice::VoteRefused { to, epoch: Epoch(0), reason });
            }
            LogEvent::Migrating(master) => {
                let NodeRole::Replica(Some(from)) = self.view(node).role() else { return };
                self.decisions.push(Notice::ReplicaMigrated { from, to: self.ids.intern(master) });
            }
            _ => {}
        }
    }

    pub(super) fn on_votes_requested(&mut self, node: NodeNo, request: &Packet) {
        let delay = match self.processes[node.index()].election.scheduled {
            Some(scheduled) if !request.force_ack => scheduled.delay,
            _ => Millis(0),
        };
        self.begin_election(node, request.current_epoch, delay, request.offset);
    }

    /// Reports an election, unless it is already known. Each peer gets a copy of the request.
    fn begin_election(&mut self, node: NodeNo, epoch: Epoch, delay: Millis, offset: u64) {
        let election = &mut self.processes[node.index()].election;
        if epoch <= election.epoch {
            return;
        }

        // A server resets its count when it schedules an election, which only its log shows.
        if election.scheduled.is_none() {
            election.voters.clear();
        }
        election.scheduled = None;
        election.epoch = epoch;
        election.has_won = false;
        self.record_decision(node, Notice::Election { epoch, rank: 0, delay, offset }, &[]);
    }

    pub(super) fn on_vote_received(&mut self, node: NodeNo, vote: &Packet) {
        let election = &mut self.processes[node.index()].election;
        let is_from_owner = vote.replica_of.is_none() && !vote.slots.is_empty();
        if is_from_owner && vote.current_epoch >= election.epoch {
            election.voters.push(vote.sender);
        }

        let votes = election.voters.len() as u32;
        let needed = majority(self.view(node).voters().len() as u32);
        let epoch = vote.current_epoch;
        self.record_notice(
            node,
            Notice::VoteReceived { from: vote.sender, epoch, votes, needed },
            &[],
        );
    }

    /// Handles a replica of `old_master` that now lists itself as a master with `epoch`.
    pub(super) fn on_promotion(&mut self, node: NodeNo, old_master: NodeIx, epoch: Epoch) {
        let basis = match self.promotion_cause(node, epoch) {
            Some(RoleChange::Elected) => self.count_votes(node),
            Some(RoleChange::TookOver) => PromotionBasis::Takeover,
            // CLUSTER RESET and some packets also turn a replica into a master.
            _ => return,
        };

        let mut uncertain = Vec::new();
        if !self.has_current_masters(node) {
            uncertain.push(Invariant::ElectedByMajority);
        }
        if self.processes[node.index()].election.epoch == Epoch(0) {
            // The election began during the warm-up.
            uncertain.extend([Invariant::ElectedByMajority, Invariant::OneWinnerPerEpoch]);
        }
        if !self.processes[node.index()].claims.is_empty() || self.is_known_as_master(node, epoch) {
            uncertain.extend([Invariant::WinnerHasHighestEpoch, Invariant::BestReplicaWins]);
        }
        self.record_decision(node, Notice::Promoted { old_master, epoch, basis }, &uncertain);
    }

    fn promotion_cause(&self, node: NodeNo, epoch: Epoch) -> Option<RoleChange> {
        let process = &self.processes[node.index()];
        let election = &process.election;
        if election.logged_role_change.is_some() {
            return election.logged_role_change;
        }

        // Without a log line, the cause must be the only possible one.
        if !process.claims.is_empty() {
            return None;
        }
        match process.commands.last().map(|pending| pending.command) {
            Some(AdminCommand::TakeOver) => Some(RoleChange::TookOver),
            None if epoch == election.epoch && !election.has_won => Some(RoleChange::Elected),
            _ => None,
        }
    }

    fn count_votes(&mut self, node: NodeNo) -> PromotionBasis {
        // A faulty server can win before it has sent any request.
        let logged_epoch = self.processes[node.index()].election.logged_epoch;
        self.begin_election(node, logged_epoch, Millis(0), 0);

        let election = &mut self.processes[node.index()].election;
        election.has_won = true;
        let from = self.ids.intern_group(&election.voters);
        PromotionBasis::Votes { from, needed: majority(self.view(node).voters().len() as u32) }
    }

    /// Returns true if a peer's table has shown a promotion before the winner's own table.
    fn is_known_as_master(&self, node: NodeNo, epoch: Epoch) -> bool {
        let Some(id) = self.view(node).id() else { return false };
        let mut views = self.checker.view().nodes();
        views.any(|(_, view)| view.owns_slots(id) && view.config_epoch_of(id) >= epoch)
    }
}
