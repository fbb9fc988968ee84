//! Finds the step of a failover that is in progress, or that cannot happen.
//!
//! Other masters flag the master as PFAIL (§6.1), and a quorum marks it as FAIL (§6.3). An eligible
//! replica then requests votes (§8.2), and wins a majority (§8.4).
//!
//! The analysis looks ahead to the time `end`, to distinguish a step that is still in progress from
//! one that never completes. A cursor without hindsight takes every step for one in progress.

use crate::trace::causes::{Impairment, NoReplyCause};
use crate::trace::format::ShortNodeList;
use crate::trace::shard::cursor::{SeriesKey, TraceCursor, notice_of};
use crate::trace::shard::{CurrentPhase, PhaseKind, QuorumCount};
use crate::trace::{EventKind, TaskPeriod, TraceEvent};
use sim_core::{Millis, NodeIx, Rule, Span, Time, Timing, majority};
use sim_engine::NodeNo;
use sim_node::{NodeRole, Notice, PromotionBasis};

/// The time within which a FAIL message arrives over a healthy link.
const MESSAGE_SLACK: Span = Span::secs(1);

impl TraceCursor<'_> {
    /// Explains why a master has not been replaced yet.
    pub(in crate::trace) fn explain_pending_failover(
        &self,
        master: NodeNo,
        id: NodeIx,
        end: Time,
    ) -> CurrentPhase {
        let replicas = self.view.nodes().filter(|&(node, _)| self.replicates(node, id));
        let (running, silent): (Vec<_>, Vec<_>) =
            replicas.map(|(node, _)| node).partition(|&node| self.view.node(node).is_responsive());

        // Follow the replica that is best placed.
        let winner = self.next_winner(id, end);
        let best = running.into_iter().max_by_key(|&node| {
            let is_allowed = !self.view.node(node).settings().replica_no_failover
                && self.data_too_old_phase(node, id).is_none();
            (
                is_allowed,
                self.is_quorum_for(node, self.count_reachable_shards(node)),
                Some(node) == winner,
            )
        });
        match best {
            Some(replica) => self.explain_replica_delay(replica, master, id, end),
            None => {
                PhaseKind::NoReplica { master, unresponsive: ShortNodeList::of(&silent) }.into()
            }
        }
    }

    /// Explains why a running replica has not replaced its master yet.
    pub(in crate::trace) fn explain_replica_delay(
        &self,
        replica: NodeNo,
        master: NodeNo,
        id: NodeIx,
        end: Time,
    ) -> CurrentPhase {
        // A forced failover needs no FAIL flag.
        let next = self.next(SeriesKey::Elections(replica)).filter(|event| event.at <= end);
        if let Some(Notice::Promoted { basis: PromotionBasis::Votes { .. }, .. }) = notice_of(next)
        {
            return PhaseKind::AwaitingVotes { replica }.into();
        }
        let view = self.view.node(replica);
        if view.settings().replica_no_failover {
            return PhaseKind::FailoverDisabled { replica }.into();
        }
        if let Some(kind) = self.forgotten_master_phase(replica, master, id) {
            return kind.into();
        }

        // The state of the replica does not matter while the master gives no cause for a failover.
        let is_needed = self.is_marked_fail(id)
            || self.count_pfail_flags(id, replica).count > 0
            || self.is_lost(master, id);
        let reachable = self.count_reachable_shards(replica);
        if is_needed && !self.is_quorum_for(replica, reachable) {
            let mut voters =
                view.voters().into_iter().filter_map(|voter| self.responsive_node(voter));
            let other_side = voters.find(|&voter| {
                view.id().is_some_and(|own| !self.reaches(voter, own))
                    && self.is_quorum_for(voter, self.count_reachable_shards(voter))
            });
            if other_side.is_some() {
                return PhaseKind::ReplicaCutOff { master, replica, reachable }.into();
            }
            return PhaseKind::NoMajority { node: replica, reachable }.into();
        }

        if let Some(task) = self.task_without_cron(replica)
            && self.is_marked_fail(id)
        {
            return PhaseKind::BusyReplica(task).into();
        }
        if view.marks_failed(id) {
            return self
                .data_too_old_phase(replica, id)
                .map_or_else(|| self.explain_pending_election(replica, id), CurrentPhase::from);
        }
        if self.is_marked_fail(id) {
            return self.explain_fail_propagation(replica, master, id);
        }
        self.explain_pending_detection(replica, master, id, end)
    }

    /// Returns the task that keeps a node from running its cron.
    fn task_without_cron(&self, node: NodeNo) -> Option<TaskPeriod> {
        let tasks = &self.trace.tasks;
        let resync =
            tasks.resync(node, self.position()).filter(|task| task.is_loading_at(self.now));
        tasks.silencing(node, self.position()).or(resync).copied()
    }

    pub(in crate::trace) fn replicates(&self, node: NodeNo, master: NodeIx) -> bool {
        self.view.node(node).role() == NodeRole::Replica(Some(master))
    }

    pub(in crate::trace) fn working_replicas(&self, id: NodeIx) -> impl Iterator<Item = NodeNo> {
        let working = self.view.nodes().filter(|(_, view)| view.is_responsive());
        working.map(|(node, _)| node).filter(move |&node| self.replicates(node, id))
    }

    /// Counts the shards whose master, or that master's successor, replies to a node.
    pub(in crate::trace) fn count_reachable_shards(&self, node: NodeNo) -> QuorumCount {
        let masters = self.view.node(node).voters();
        let reached = masters.iter().filter(|&&id| self.reaches_shard(node, id));
        QuorumCount { count: reached.count(), masters: masters.len() }
    }

    /// Returns the masters of the shards from which a node gets no replies, with the causes.
    pub(in crate::trace) fn silent_masters(&self, node: NodeNo) -> Vec<(NodeNo, NoReplyCause)> {
        let mut masters = self.view.node(node).voters();
        masters.retain(|id| !self.reaches_shard(node, *id));
        let with_cause = |id| Some((self.trace.node(id)?, self.no_reply_cause(node, id)?));
        masters.into_iter().filter_map(with_cause).collect()
    }

    pub(super) fn reaches_shard(&self, node: NodeNo, master: NodeIx) -> bool {
        let successor = self.successor(master).and_then(|(winner, _)| self.view.node(winner).id());
        self.reaches(node, master) || successor.is_some_and(|id| self.reaches(node, id))
    }

    /// Returns the node that has taken over a master's slots, and the time of its promotion.
    pub(in crate::trace) fn successor(&self, master: NodeIx) -> Option<(NodeNo, Time)> {
        let promotion = self.last(SeriesKey::Replacements(master))?;
        let winner = promotion.kind.node()?;
        // The master may have got slots again since.
        let own = self.last(SeriesKey::SlotGains(self.trace.node(master)?));
        own.is_none_or(|own| own.at < promotion.at).then_some((winner, promotion.at))
    }

    /// Returns the event in which a master was last replaced.
    pub(in crate::trace) fn last_replacement(&self, master: NodeIx) -> Option<usize> {
        self.split_series(SeriesKey::Replacements(master)).0.last().copied()
    }

    pub(super) fn next_winner(&self, master: NodeIx, end: Time) -> Option<NodeNo> {
        self.next(SeriesKey::Replacements(master))
            .filter(|promotion| promotion.at <= end)?
            .kind
            .node()
    }

    /// Returns a wait if a replica finds its data too old for an election (§8.2.2).
    fn data_too_old_phase(&self, replica: NodeNo, master: NodeIx) -> Option<PhaseKind> {
        let view = self.view.node(replica);
        if !view.marks_failed(master) {
            return None;
        }

        // The replica checks the age of its data in the first cron run after it has set FAIL.
        let marked = self.last_time(SeriesKey::Failures(replica, master));
        let last = self.last(SeriesKey::Elections(replica)).filter(|event| event.at >= marked);
        let is_due = |event: &&TraceEvent| event.at <= marked + self.slack(replica);
        let decision = last.or(self.next(SeriesKey::Elections(replica)).filter(is_due));
        let Some(Notice::DataTooOld { age, max_age }) = notice_of(decision) else { return None };
        let decided_at = decision?.at;
        let position = self.trace.events.partition_point(|event| event.at < decided_at);
        let setback = self.trace.sync_setback(replica, position).map(|(setback, _)| setback);
        Some(PhaseKind::data_too_old(replica, age, max_age, view, setback))
    }

    /// Returns a wait if so many voters have forgotten the master that no quorum knows it.
    fn forgotten_master_phase(
        &self,
        observer: NodeNo,
        master: NodeNo,
        id: NodeIx,
    ) -> Option<PhaseKind> {
        let voters = self.view.node(observer).voters();
        let peers = voters.iter().filter(|&&voter| voter != id);
        let mut unaware =
            Vec::from_iter(peers.clone().filter_map(|&voter| self.responsive_node(voter)));
        unaware.retain(|&voter| {
            let view = self.view.node(voter);
            // A node that is starting has not loaded its table yet.
            !view.knows(id) && view.role() == NodeRole::Master
        });
        if unaware.is_empty() || peers.count() - unaware.len() >= majority(voters.len()) {
            return None;
        }
        unaware.sort_unstable();
        Some(PhaseKind::Forgotten { master, by: ShortNodeList::of(&unaware) })
    }

    /// Explains why no node has marked a master as FAIL yet.
    fn explain_pending_detection(
        &self,
        replica: NodeNo,
        master: NodeNo,
        id: NodeIx,
        end: Time,
    ) -> CurrentPhase {
        let returns = self
            .next(SeriesKey::StartsAndResumes(master))
            .filter(|_| self.responsive_node(id).is_none());
        let deadline = returns.map_or(end, |event| event.at.min(end));
        let is_detected = if self.has_hindsight {
            self.next(SeriesKey::FailsOn(id)).is_some_and(|event| event.at <= deadline)
        } else {
            self.is_detection_under_way(replica, master, id)
        };
        if !is_detected {
            return self.explain_undetected(replica, master, id).into();
        }

        let flags = self.count_pfail_flags(id, replica);
        let last_flag = self.last_time(SeriesKey::PfailsOn(id));
        if self.is_quorum_for(replica, flags) {
            return self.heartbeat_phase(
                PhaseKind::AwaitingQuorum { master, replica },
                replica,
                last_flag,
            );
        }

        let mut voters = self.view.node(replica).voters();
        voters.retain(|voter| *voter != id);
        let voters = Vec::from_iter(voters.iter().filter_map(|&voter| self.responsive_node(voter)));

        // The quorum waits for the last of the timeouts that it needs. A node that is starting has
        // not reported its settings yet.
        let timeout_of = |voter: NodeNo| self.view.node(voter).node_timeout();
        let mut timeouts = Vec::from_iter(voters.iter().map(|&voter| (timeout_of(voter), voter)));
        timeouts.retain(|&(timeout, _)| timeout > Millis(0));
        timeouts.sort_unstable();
        let decisive = timeouts.get(flags.quorum() - 1).map_or(replica, |&(_, voter)| voter);
        let timeout = timeout_of(decisive).span();
        let is_longer = timeouts.first().is_some_and(|(shortest, _)| shortest.span() < timeout);

        let certain =
            voters.iter().filter(|&&voter| self.definite_no_reply_cause(voter, id).is_some());
        if certain.count() >= flags.quorum() {
            let cause = self.process_down_cause(id).filter(|cause| {
                matches!(
                    cause,
                    NoReplyCause::Saving | NoReplyCause::Flushing | NoReplyCause::Loading
                )
            });
            let mut kind = PhaseKind::NodeTimeout { master, timeout, cause };
            if is_longer {
                kind = PhaseKind::LongerTimeout { master, voter: decisive, timeout };
            }
            let (set_back, on_time): (Vec<NodeNo>, Vec<NodeNo>) =
                voters.iter().partition(|&&voter| self.is_clock_set_back(voter));
            let clock_owner = set_back.first();

            // A punctual master times out within one and a half timeouts (§7.4.3).
            if let Some(&owner) = clock_owner.filter(|_| on_time.len() < flags.quorum()) {
                let since = self.last_time(SeriesKey::Faults);
                return self.phase_until(kind, owner, since + timeout + timeout.half());
            }
            return self.heartbeat_phase(kind, *clock_owner.unwrap_or(&decisive), Time::ZERO);
        }

        // Each reply that gets through restarts a timeout, so this wait has no bound.
        let uncertain =
            voters.iter().filter(|&&voter| self.definite_no_reply_cause(voter, id).is_none());
        let impairments = uncertain.filter_map(|&voter| self.impairment(voter, id));
        let cause = impairments.max_by_key(Impairment::rank).map(|found| found.cause);
        PhaseKind::NodeTimeout { master, timeout, cause }.into()
    }

    /// Returns true if a quorum flags a master, or is going to unless it replies again.
    fn is_detection_under_way(&self, replica: NodeNo, master: NodeNo, id: NodeIx) -> bool {
        let PhaseKind::Undetected { flags, .. } = self.explain_undetected(replica, master, id)
        else {
            return false;
        };
        let voters = self.view.node(replica).voters();
        let running = voters.iter().filter_map(|&voter| self.responsive_node(voter));
        let count =
            running.filter(|&voter| self.definite_no_reply_cause(voter, id).is_some()).count();
        self.is_quorum_for(replica, QuorumCount { count: count.max(flags.count), ..flags })
    }

    /// Explains why no node has marked `node` as FAIL, when no later flag is expected either.
    pub(in crate::trace) fn explain_undetected(
        &self,
        observer: NodeNo,
        node: NodeNo,
        id: NodeIx,
    ) -> PhaseKind {
        // A node that returns with its old ID announces its new address.
        if self.responsive_node(id).is_none()
            && let Some(Notice::AddressLost { responder, .. }) =
                notice_of(self.last(SeriesKey::LostAddresses(id)))
            && let Some(occupant) = self.trace.node(responder)
        {
            return PhaseKind::AddressLost { master: node, occupant };
        }

        let view = self.view.node(observer);
        let mut voters = view.voters().into_iter().filter_map(|voter| self.responsive_node(voter));
        let is_pending = voters.any(|voter| self.fault_between(voter, id).is_some());
        let timeout = is_pending.then_some(view.node_timeout().span());
        let undetected = PhaseKind::Undetected {
            master: node,
            flags: self.count_pfail_flags(id, observer),
            timeout,
        };
        self.forgotten_master_phase(observer, node, id).unwrap_or(undetected)
    }

    /// Explains why a replica does not mark its master as FAIL, although another node does.
    fn explain_fail_propagation(
        &self,
        replica: NodeNo,
        master: NodeNo,
        id: NodeIx,
    ) -> CurrentPhase {
        let marked = self.last_time(SeriesKey::FailsOn(id));
        let has_cleared = self.last(SeriesKey::Failures(replica, id)).is_some()
            && self.happened_since(SeriesKey::Recoveries(replica, id), marked);
        let gets_replies =
            self.fault_between(replica, id).is_none() || has_cleared && self.reaches(replica, id);
        let next = self.next(SeriesKey::Failures(replica, id));
        if gets_replies && next.is_none_or(|event| event.at > self.now + MESSAGE_SLACK) {
            let failed = self.last_time(SeriesKey::Failures(replica, id));
            let has_run_election =
                has_cleared && self.happened_since(SeriesKey::Elections(replica), failed);
            let votes = self.count_votes(replica).filter(|_| has_run_election);
            return PhaseKind::MasterStillReachable { master, replica, votes }.into();
        }
        let since = marked.max(self.last_time(SeriesKey::PfailsBy(replica)));
        self.heartbeat_phase(PhaseKind::AwaitingQuorum { master, replica }, replica, since)
    }

    /// Counts the votes that reach a replica before its latest election expires, unless they are a
    /// quorum.
    fn count_votes(&self, replica: NodeNo) -> Option<QuorumCount> {
        let request = self.last(SeriesKey::Elections(replica))?;
        let EventKind::Notice(_, Notice::Election { epoch, .. }) = request.kind else {
            return None;
        };
        let expiry = request.at + self.view.node(replica).timing().election_timeout().span();
        let events = self.series(SeriesKey::Votes(replica)).iter();
        let received = events.filter(|&&event| {
            self.trace.events[event].at <= expiry && matches!(
                self.trace.events[event].kind,
                EventKind::Notice(_, Notice::VoteReceived { epoch: voted_in, .. }) if voted_in == epoch
            )
        });
        let masters = self.view.node(replica).voters().len();
        Some(QuorumCount { count: received.count(), masters }).filter(|votes| !votes.is_quorum())
    }

    /// Explains why a replica that has marked its master as FAIL has not been promoted yet.
    fn explain_pending_election(&self, replica: NodeNo, master: NodeIx) -> CurrentPhase {
        let scales_with_timeout = self.scales_with_timeout(replica, Timing::election_delay);
        let delay = PhaseKind::ElectionDelay { replica, scales_with_timeout };
        let slack = self.slack(replica);
        let last = self.last(SeriesKey::Elections(replica));
        let next = self.next(SeriesKey::Elections(replica));

        // The winner of an election reports its new role once it has saved nodes.conf.
        if !self.has_hindsight
            && let (Some(win), Some(Notice::Promoted { .. })) = (last, notice_of(last))
            && self.now < win.at + slack
        {
            let save = PhaseKind::ConfigSave { node: replica };
            return self.phase_until(save, replica, win.at + slack);
        }

        // Hindsight shows whether the votes arrive. Without it, they may until the election expires.
        if !self.has_hindsight
            && let (Some(request), Some(Notice::Election { .. })) = (last, notice_of(last))
            && let expiry = request.at + self.view.node(replica).timing().election_timeout().span()
            && self.now < expiry
        {
            return self.phase_until(PhaseKind::AwaitingVotes { replica }, replica, expiry);
        }

        // The retry interval counts from the time at which the last election was due.
        let due = match (last, notice_of(last)) {
            (Some(event), Some(Notice::ElectionScheduled { delay: remaining, .. })) => {
                let due = event.at + remaining.max(Millis(0)).span();
                let is_held = matches!(notice_of(next), Some(Notice::Election { .. }));
                let known_until = if self.has_hindsight { self.trace.ended_at } else { self.now };
                if is_held || self.now < due || known_until < due + slack {
                    return self.phase_until(delay, replica, due + slack);
                }
                Some(due)
            }
            (Some(event), Some(Notice::Election { .. } | Notice::Promoted { .. })) => {
                Some(event.at)
            }
            _ => None,
        };

        let interval = self.view.node(replica).timing().election_retry().span();
        if let Some(due) = due
            && self.now < due + interval + slack
        {
            // Valkey abandons an election as soon as another replica has won its epoch.
            let retries_early = matches!(notice_of(next), Some(Notice::ElectionScheduled { .. }))
                && next.is_some_and(|next| next.at + slack < due + interval);
            if !retries_early {
                return self.phase_until(
                    self.election_retry_phase(replica, interval),
                    replica,
                    due + interval + slack,
                );
            }
            if matches!(notice_of(last), Some(Notice::Election { .. })) {
                return PhaseKind::AwaitingVotes { replica }.into();
            }
        }

        // The next cron run schedules the election, unless it finds the data too old.
        let marked = self.last_time(SeriesKey::Failures(replica, master));
        let ready = marked.max(self.last_time(SeriesKey::StartsAndResumes(replica)));
        let kind = if self.has_hindsight { delay } else { PhaseKind::Unexplained };
        self.phase_until(kind, replica, ready + slack)
    }

    fn election_retry_phase(&self, replica: NodeNo, interval: Span) -> PhaseKind {
        let scales_with_timeout = self.scales_with_timeout(replica, Timing::election_retry);
        let had_rival = matches!(
            notice_of(self.last(SeriesKey::Elections(replica))),
            Some(Notice::Election { epoch, .. }) if self.series(SeriesKey::VoteRequests(epoch.0)).len() > 1
        );
        if had_rival && !self.view.node(replica).settings().version.has(Rule::ResetElectionState) {
            return PhaseKind::SplitVote { replica, interval, scales_with_timeout };
        }
        PhaseKind::ElectionRetry {
            replica,
            votes: self.count_votes(replica),
            interval,
            scales_with_timeout,
        }
    }
}
