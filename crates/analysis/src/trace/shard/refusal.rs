//! Finds the failed master, the flag or the timer that makes a node refuse clients.

use crate::trace::shard::cursor::{SeriesKey, TraceCursor};
use crate::trace::shard::{CurrentPhase, PhaseKind};
use crate::trace::timeline::annotations::slots_of;
use sim_core::{NodeIx, Rule, SLOTS, Slot, Time, Timing, majority};
use sim_engine::{NEVER, NodeNo, OutagePeriod, Site, SlotService};
use sim_node::{DownReason, PauseReason, UnavailableCause};

/// Slots that have had the same state since a time.
#[derive(Debug, Clone, Copy)]
pub(in crate::trace) struct UnservedSlots {
    pub(in crate::trace) first: Slot,
    pub(in crate::trace) from: Time,
    pub(in crate::trace) service: SlotService,
}

impl From<&OutagePeriod> for UnservedSlots {
    fn from(period: &OutagePeriod) -> UnservedSlots {
        UnservedSlots { first: period.first, from: period.from, service: period.service }
    }
}

impl TraceCursor<'_> {
    /// Explains the state of slots in an outage that lasts until `end`.
    pub(in crate::trace) fn find_phase(&self, period: UnservedSlots, end: Time) -> CurrentPhase {
        let phase = self.find_protocol_phase(period, end);

        // Without a failover, it is the master's save or load that the slots wait for.
        let (master, has_replica) = match phase.kind {
            PhaseKind::NoReplica { master, .. } => (master, false),
            PhaseKind::Undetected { master, .. } => (master, true),
            _ => return phase,
        };
        match self.trace.tasks.silencing(master, self.position()) {
            Some(&task) => {
                CurrentPhase { kind: PhaseKind::BusyMaster { task, has_replica }, ..phase }
            }
            None => phase,
        }
    }

    fn find_protocol_phase(&self, period: UnservedSlots, end: Time) -> CurrentPhase {
        let service = &period.service;
        let (Some(node), Some(cause)) = (service.node, service.access.cause()) else {
            return self
                .explain_unclaimed_slot(period.first, end)
                .unwrap_or(PhaseKind::Obstacle(*service).into());
        };

        let view = self.view.node(node);
        // A master checks its cluster state first, so it can reply CLUSTERDOWN while it loads.
        if matches!(cause, UnavailableCause::Loading | UnavailableCause::ClusterDown(_))
            && let Some(&task) = self.trace.tasks.silencing(node, self.position())
            && let Some(id) = view.id()
        {
            // It learns of a successor only after the load.
            let phase = match self.successor(id) {
                Some(_) => PhaseKind::BusyMaster { task, has_replica: true }.into(),
                None => self.explain_pending_failover(node, id, end),
            };
            return CurrentPhase { master: Some(id), ..phase };
        }

        match (cause, view.id()) {
            (
                UnavailableCause::Stopped
                | UnavailableCause::Suspended
                | UnavailableCause::Blocked
                | UnavailableCause::Unreachable,
                Some(id),
            ) if service.ask_source.is_none() && self.needs_replacement(node, id, cause) => {
                CurrentPhase { master: Some(id), ..self.explain_missing_replacement(node, id, end) }
            }
            (UnavailableCause::Pause(PauseReason::Failover), _)
                if service.served_by.is_some()
                    && !view.settings().version.has(Rule::UnpauseAfterFailover) =>
            {
                PhaseKind::LeftoverPause { node }.into()
            }
            (UnavailableCause::ClusterDown(_), _) if view.state_ok() => {
                PhaseKind::ConfigSave { node }.into()
            }
            (UnavailableCause::ClusterDown(DownReason::Coverage), _) => {
                self.explain_missing_coverage(node, end)
            }
            (UnavailableCause::ClusterDown(DownReason::Minority), _) => {
                self.explain_minority(node, end)
            }
            (UnavailableCause::ClusterDown(DownReason::Delay), _) => {
                self.explain_serving_delay(node, period.from)
            }
            (UnavailableCause::ClusterDown(DownReason::Unknown), _) => {
                PhaseKind::Unexplained.into()
            }
            _ => PhaseKind::Obstacle(*service).into(),
        }
    }

    /// Explains a slot without a claimant, if the other nodes still assign it to a lost ID.
    fn explain_unclaimed_slot(&self, slot: Slot, end: Time) -> Option<CurrentPhase> {
        let views = self.view.nodes().filter(|(_, view)| view.is_responsive());
        let mut owners = views.filter_map(|(_, view)| view.slots().owner(slot));
        let id = owners.find(|&id| self.view.named(id).is_none())?;
        let master = self.trace.node(id)?;
        Some(CurrentPhase { master: Some(id), ..self.explain_missing_replacement(master, id, end) })
    }

    fn needs_replacement(&self, master: NodeNo, id: NodeIx, cause: UnavailableCause) -> bool {
        // The scenario's clients do reach the master, so it is the majority that has given it up.
        let is_avoided = cause == UnavailableCause::Unreachable
            && self.is_connected(Site::Clients, master.into());
        is_avoided || self.is_lost(master, id)
    }

    /// Returns true if a master is down, or a majority that can replace it gets no replies from it.
    pub(super) fn is_lost(&self, master: NodeNo, id: NodeIx) -> bool {
        if self.responsive_node(id).is_none() {
            return true;
        }
        let voters = self.view.node(master).voters();
        let running = voters.iter().filter_map(|&voter| {
            self.responsive_node(voter).or(self.successor(voter).map(|(winner, _)| winner))
        });
        running.filter(|&voter| !self.reaches(voter, id)).count() >= majority(voters.len())
    }

    /// Explains why no other node serves the slots of a lost master.
    fn explain_missing_replacement(&self, master: NodeNo, id: NodeIx, end: Time) -> CurrentPhase {
        // A successor that has been restored from an old disk may be a replica again.
        match self.successor(id).filter(|&(node, _)| !self.replicates(node, id)) {
            Some((node, promoted)) if self.view.node(node).is_responsive() => {
                self.phase_until(PhaseKind::ConfigSave { node }, node, promoted + self.slack(node))
            }
            _ => self.explain_pending_failover(master, id, end),
        }
    }

    /// Explains why a node that could serve clients does not do so yet.
    fn explain_serving_delay(&self, node: NodeNo, since: Time) -> CurrentPhase {
        let timing = self.view.node(node).timing();
        let slack = self.slack(node);
        let delay = timing.writable_delay().span();
        if let Some(started) = self.last(SeriesKey::Starts(node))
            && self.now < started.at + delay + slack
        {
            return self.phase_until(
                PhaseKind::StartupDelay { node, delay },
                node,
                started.at + delay + slack,
            );
        }

        // A clock that is set back prolongs either delay.
        if self.happened_since(SeriesKey::ClockChanges(node), since) && self.is_clock_set_back(node)
        {
            return PhaseKind::ClockSetBack { node }.into();
        }

        let delay = timing.rejoin_delay().span();
        let scales_with_timeout = self.scales_with_timeout(node, Timing::rejoin_delay);
        // A minority that is too brief to change the node's reply still restarts the delay.
        let since = since.max(self.last_time(SeriesKey::PfailsBy(node)));
        self.phase_until(
            PhaseKind::RejoinDelay { node, delay, scales_with_timeout },
            node,
            since + delay + slack,
        )
    }

    /// Explains why a node flags a majority of the masters.
    fn explain_minority(&self, node: NodeNo, end: Time) -> CurrentPhase {
        let reachable = self.count_reachable_shards(node);
        if !self.is_quorum_for(node, reachable) {
            return PhaseKind::NoMajority { node, reachable }.into();
        }

        let view = self.view.node(node);
        let masters = view.voters().into_iter().filter(|&id| self.reaches_shard(node, id));
        let (mut failed, others): (Vec<NodeIx>, Vec<NodeIx>) =
            masters.partition(|&id| view.marks_failed(id));
        let quorum = self.quorum_for(node, reachable.masters);
        if others.len() >= quorum {
            return self.explain_reconnection(node, Time::ZERO);
        }

        // Follow the master whose recovery completes the majority.
        failed.sort_unstable_by_key(|&id| (self.recovery_time(node, id), id));
        self.explain_failed_master(node, failed[quorum - others.len() - 1], end)
    }

    fn explain_reconnection(&self, node: NodeNo, since: Time) -> CurrentPhase {
        let since = since.max(self.last_time(SeriesKey::PfailsBy(node)));
        self.heartbeat_phase(PhaseKind::Reconnection { node }, node, since)
    }

    /// Explains why a node lacks full coverage, by following the master that recovers last.
    fn explain_missing_coverage(&self, node: NodeNo, end: Time) -> CurrentPhase {
        let view = self.view.node(node);
        let runs = view.slots().runs();

        // FAIL flags for a whole zone arrive one by one, so include those that are still to come.
        let has_failed = |&id: &NodeIx| {
            view.marks_failed(id)
                || !self.reaches(node, id)
                    && self.next(SeriesKey::Failures(node, id)).is_some_and(|event| event.at < end)
        };
        let failed = runs.iter().map(|run| run.owner).filter(has_failed);
        if let Some(id) = failed.max_by_key(|&id| self.recovery_time(node, id)) {
            return self.explain_failed_master(node, id, end);
        }

        let assigned: usize = runs.iter().map(|run| run.first.up_to(run.last).len()).sum();
        if assigned < usize::from(SLOTS) {
            PhaseKind::Unassigned { node }.into()
        } else {
            self.explain_overdue(node)
        }
    }

    fn recovery_time(&self, node: NodeNo, master: NodeIx) -> Time {
        self.next(SeriesKey::Recoveries(node, master)).map_or(NEVER, |event| event.at)
    }

    fn explain_failed_master(&self, node: NodeNo, id: NodeIx, end: Time) -> CurrentPhase {
        CurrentPhase { master: Some(id), ..self.explain_fail_flag(node, id, end) }
    }

    /// Explains why `node` still lists a slot owner that it has marked as FAIL.
    pub(in crate::trace) fn explain_fail_flag(
        &self,
        node: NodeNo,
        id: NodeIx,
        end: Time,
    ) -> CurrentPhase {
        let Some(master) = self.trace.node(id) else { return PhaseKind::Unexplained.into() };
        if let Some((winner, promoted)) = self.successor(id) {
            return self.explain_stale_owner(node, master, id, winner, promoted);
        }

        let recovers = self.recovery_time(node, id).min(end);
        let is_being_replaced = self.next_winner(id, recovers).is_some_and(|winner| {
            let view = self.view.node(winner);
            view.is_responsive() && view.marks_failed(id)
        });
        if is_being_replaced || self.is_lost(master, id) {
            return self.explain_pending_failover(master, id, recovers);
        }
        if let Some(cause) = self.no_reply_cause(node, id) {
            return PhaseKind::Partition { node, master, cause }.into();
        }

        let Some(marked) = self.last(SeriesKey::Failures(node, id)) else {
            return PhaseKind::Unexplained.into();
        };
        let delay = self.view.node(node).timing().fail_undo_time().span();
        if self.now < marked.at + delay {
            return self.phase_until(
                PhaseKind::FailUndoDelay { node, master, delay },
                node,
                marked.at + delay,
            );
        }
        self.explain_reconnection(node, marked.at + delay)
    }

    /// Explains why `node` still assigns slots to a master that `winner` has replaced.
    fn explain_stale_owner(
        &self,
        node: NodeNo,
        master: NodeNo,
        id: NodeIx,
        winner: NodeNo,
        promoted: Time,
    ) -> CurrentPhase {
        let view = self.view.node(node);
        let winner_view = self.view.node(winner);
        let Some(winner_id) = winner_view.id() else { return PhaseKind::Unexplained.into() };

        let slots = slots_of(view, id);
        let slots = slots.runs().flat_map(|(first, last)| first.up_to(last));
        let mut open = slots.filter(|&slot| self.last(SeriesKey::Imports(node, slot)).is_some());
        if view.config_epoch_of(winner_id) > view.config_epoch_of(id)
            && let Some(slot) = open.next()
        {
            return PhaseKind::OpenSlot {
                node,
                master,
                slot,
                has_more_slots: open.next().is_some(),
            }
            .into();
        }

        if let Some(cause) = self.no_reply_cause(node, winner_id) {
            return PhaseKind::Partition { node, master: winner, cause }.into();
        }
        self.heartbeat_phase(PhaseKind::PromotionPropagation { node, winner }, node, promoted)
    }
}
