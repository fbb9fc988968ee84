//! Failure detection: how a node goes from reachable to PFAIL to FAIL, and back (§6).
//!
//! 1. **PFAIL is a local suspicion.** The cron calls `set_pfail` when a PING has been pending for
//!    longer than the node timeout and no other packet has arrived from the peer in that time
//!    (§6.1).
//! 2. **Gossip collects failure reports.** Heartbeats list all of the sender's PFAIL nodes. When a
//!    master, with or without slots, gossips a node as PFAIL or FAIL, the receiver records one
//!    report for that master. The report expires after twice the node timeout, and is removed
//!    earlier if the master gossips the node as healthy (§6.4).
//! 3. **A quorum turns PFAIL into FAIL.** Each time a report arrives, `mark_failing_if_needed`
//!    checks that this node has itself flagged the peer as PFAIL, and that the unexpired reports,
//!    plus one if this node is a master, reach `size / 2 + 1`. Here `size` is the number of masters
//!    with slots (§6.3).
//! 4. **FAIL is broadcast.** Receivers mark the node as FAIL immediately, without a quorum of their
//!    own (`receive_fail`, §5.10).
//! 5. **A PONG clears the flags.** PFAIL is cleared immediately, and so is FAIL on a replica or a
//!    master without slots. A master with slots stays in FAIL for twice the node timeout, which
//!    gives its replicas time to fail over (§6.5).
//!
//! The quorum is checked only when a report arrives from a master. If all other nodes are replicas,
//! a master can therefore never be marked as FAIL.
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later, observe, proposed};
use crate::effect::notice::FailEvidence;
use crate::effect::{Ctx, Notice};
use crate::table::{FailReport, PeerIx};
use crate::wire::flags::Flags;
use crate::wire::packet::{Body, Packet};
use sim_core::{Millis, majority};

impl Bus {
    /// Flags a peer as PFAIL (§6.1). `silence` is how long the peer has been unresponsive.
    pub(super) fn set_pfail(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx, silence: Millis) {
        let node = self.id_of(ctx.ids, peer);
        if later::logs_pfail_as_notice(self) {
            self.log(ctx, BusLine::PossiblyFailingNotice { node });
        } else {
            self.log(ctx, BusLine::PossiblyFailing { node });
        }

        self.table.set_flags(peer, Flags::PFAIL);
        observe::pfail(self, ctx, peer, silence);

        if defect::marks_fail_without_quorum(self) {
            self.mark_failing(ctx, peer);
        }
        if later::checks_quorum_on_pfail(self) {
            self.mark_failing_if_needed(ctx, peer);
        }
    }

    /// Adds or removes a failure report based on a gossip entry from `reporter` (§5.9.2).
    /// `is_failing` is true if the entry flags `suspect` as PFAIL or FAIL.
    #[inline]
    pub(super) fn update_failure_report(
        &mut self,
        ctx: &mut BusCtx<'_>,
        reporter: PeerIx,
        suspect: PeerIx,
        is_failing: bool,
    ) {
        if !self.may_report_failures(reporter) || suspect == self.myself {
            return;
        }

        if is_failing {
            self.receive_report(ctx, reporter, suspect);
        } else {
            self.withdraw_report(ctx, reporter, suspect);
        }
    }

    /// Returns true if `reporter` is a master. It does not need to own slots (§5.9.2).
    #[inline]
    fn may_report_failures(&self, reporter: PeerIx) -> bool {
        self.table.flags(reporter).is_master()
            || later::reads_reports_from_replicas(self)
            || defect::accepts_reports_from_replicas(self)
    }

    /// Stores a failure report and checks whether the quorum has been reached (§6.3).
    fn receive_report(&mut self, ctx: &mut BusCtx<'_>, reporter: PeerIx, suspect: PeerIx) {
        if later::ignores_report(self, reporter, suspect) {
            return;
        }
        if !later::excludes_from_quorum(self, reporter) {
            self.store_report(ctx, reporter, suspect);
        }
        self.mark_failing_if_needed(ctx, suspect);
    }

    /// Adds a failure report, or refreshes the one that `reporter` has already made (§6.4).
    fn store_report(&mut self, ctx: &mut BusCtx<'_>, reporter: PeerIx, suspect: PeerIx) {
        let now = ctx.now.millis();
        let time = later::rounded_report_time(self, now).unwrap_or(now);

        let is_new = self.table.put_report(suspect, FailReport { reporter, time });
        if is_new {
            observe::report_added(self, ctx, suspect, reporter);
            let by = self.id_of(ctx.ids, reporter);
            self.log(ctx, BusLine::ReportedFailing { by, node: self.id_of(ctx.ids, suspect) });
        }
    }

    /// Removes the report of a master that can reach the suspect again (§6.4).
    fn withdraw_report(&mut self, ctx: &mut BusCtx<'_>, reporter: PeerIx, suspect: PeerIx) {
        let was_reported = self.remove_report(ctx, suspect, reporter);
        if was_reported {
            self.expire_reports(ctx, suspect);
            let by = self.id_of(ctx.ids, reporter);
            self.log(ctx, BusLine::ReportedBack { by, node: self.id_of(ctx.ids, suspect) });
        }
    }

    /// Marks a node as FAIL if it is flagged as PFAIL locally and a majority of masters report it
    /// as failing (`markNodeAsFailingIfNeeded`, §6.3).
    #[inline]
    fn mark_failing_if_needed(&mut self, ctx: &mut BusCtx<'_>, suspect: PeerIx) {
        let flags = self.table.flags(suspect);
        if !flags.any(Flags::PFAIL) || flags.any(Flags::FAIL) {
            return;
        }
        if proposed::suppresses_fail_marking(self, ctx) {
            return;
        }

        // A node stores no report from itself, so its own suspicion is added here.
        let mut reports = self.failure_report_count(ctx, suspect);
        if self.counts_own_suspicion() {
            reports += 1;
        }

        if reports >= self.quorum() {
            self.mark_failing(ctx, suspect);
        }
    }

    /// Returns true if this node's own PFAIL flag counts towards the quorum (§6.3).
    pub(super) fn counts_own_suspicion(&self) -> bool {
        self.is_master() && !later::excludes_from_quorum(self, self.myself)
    }

    /// Returns `size / 2 + 1`, a majority of the masters with slots as of the last state update.
    /// Failed masters are included in `size` (§6.3, §6.6.4).
    #[must_use]
    pub(crate) fn quorum(&self) -> u32 {
        defect::lowered_quorum(self).unwrap_or(majority(self.size))
    }

    /// Marks a node as FAIL and broadcasts a FAIL message, even if this node is a replica (§6.3).
    pub(super) fn mark_failing(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx) {
        self.log(ctx, BusLine::MarkedFailing { node: self.id_of(ctx.ids, peer) });
        self.set_fail(ctx, peer);
        observe::fail_by_quorum(self, ctx, peer);

        if !defect::skips_fail_broadcast(self) {
            self.broadcast_fail(ctx, peer);
        }
    }

    /// Handles a FAIL message. Any known sender is trusted, and no local PFAIL flag is required
    /// (§5.10).
    pub(super) fn receive_fail(
        &mut self,
        ctx: &mut BusCtx<'_>,
        sender: Option<PeerIx>,
        packet: &Packet,
    ) {
        let Body::Fail(about) = packet.body else { return };
        let by = ctx.ids.id(packet.sender);
        let node = ctx.ids.id(about);
        if sender.is_none() {
            self.log(ctx, BusLine::FailIgnored { by, node });
            return;
        }

        let Some(peer) = self.table.find(about) else { return };
        if self.table.flags(peer).any(Flags::FAIL | Flags::MYSELF) {
            return;
        }

        self.log(ctx, BusLine::FailReceived { by, node });
        self.set_fail(ctx, peer);
        ctx.out
            .notice(Notice::Fail { peer: about, evidence: FailEvidence::Message(packet.sender) });
    }

    /// Replaces PFAIL with FAIL and records the time (§6.3, §5.10).
    fn set_fail(&mut self, ctx: &Ctx<'_>, peer: PeerIx) {
        self.table.clear_flags(peer, Flags::PFAIL);
        self.table.set_flags(peer, Flags::FAIL);
        self.table.history_mut(peer).fail_time = ctx.now.millis();
        self.todo.add(Todo::UPDATE | Todo::SAVE);
        later::react_to_master_failure(self, peer);
    }

    /// Handles a PONG on the outbound link: clears PFAIL, or clears FAIL if §6.5 allows it
    /// (§5.6.3).
    pub(super) fn receive_pong(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx) {
        self.table.set_pong_received(peer, ctx.now.millis());
        self.table.set_ping_sent(peer, Millis::NEVER);

        let flags = self.table.flags(peer);
        if flags.any(Flags::PFAIL) {
            self.table.clear_flags(peer, Flags::PFAIL);
            self.todo.add(Todo::SAVE | Todo::UPDATE);
            ctx.out.notice(Notice::PfailCleared(self.table.node(peer)));
        } else if flags.any(Flags::FAIL) {
            self.clear_fail_if_needed(ctx, peer);
        }
    }

    /// Clears FAIL on a node that is reachable again, unless a failover may still replace it
    /// (`clearNodeFailureIfNeeded`, §6.5).
    fn clear_fail_if_needed(&mut self, ctx: &mut BusCtx<'_>, peer: PeerIx) {
        let flags = self.table.flags(peer);
        let node = self.id_of(ctx.ids, peer);
        let line = if flags.is_replica() {
            BusLine::ReplicaBack { node }
        } else if self.table.peer(peer).slot_count == 0 {
            BusLine::EmptyMasterBack { node }
        } else if flags.is_master() && self.has_failover_window_passed(ctx, peer) {
            BusLine::MasterBack { node }
        } else {
            return;
        };

        self.log(ctx, line);
        self.table.clear_flags(peer, Flags::FAIL);
        self.todo.add(Todo::UPDATE | Todo::SAVE);
        later::clear_master_failed_flag(self, peer);
        ctx.out.notice(Notice::FailCleared(self.table.node(peer)));
    }

    /// Returns true if a master has been in FAIL for more than twice the node timeout (§6.5.2).
    fn has_failover_window_passed(&self, ctx: &BusCtx<'_>, master: PeerIx) -> bool {
        let failed_for = ctx.now.millis() - self.table.history(master).fail_time;
        failed_for > ctx.config.timing().fail_undo_time() && !defect::never_clears_fail(self)
    }

    /// Returns the number of valid failure reports about a node, after removing expired ones
    /// (§6.4).
    #[inline]
    pub(crate) fn failure_report_count(&mut self, ctx: &mut BusCtx<'_>, suspect: PeerIx) -> u32 {
        self.purge_reports(ctx, suspect);
        self.table.report_count(suspect)
    }

    /// Removes the failure reports about a node that no longer count (§6.4).
    #[inline]
    pub(super) fn purge_reports(&mut self, ctx: &mut BusCtx<'_>, suspect: PeerIx) {
        if self.table.is_reported(suspect) {
            self.expire_reports(ctx, suspect);
            later::drop_reports_of_former_owners(self, ctx, suspect);
        }
    }

    /// Removes the failure reports that are older than twice the node timeout (§6.4).
    #[inline]
    fn expire_reports(&mut self, ctx: &mut BusCtx<'_>, suspect: PeerIx) {
        if defect::keeps_expired_reports(self) {
            return;
        }
        let cutoff = ctx.now.millis() - ctx.config.report_validity();
        for report in self.table.expire_reports(suspect, cutoff) {
            observe::report_dropped(self, ctx, suspect, report.reporter);
        }
    }

    /// Removes the failure report that `reporter` made about a node. Returns true if there was one
    /// (§6.4).
    pub(super) fn remove_report(
        &mut self,
        ctx: &mut Ctx<'_>,
        suspect: PeerIx,
        reporter: PeerIx,
    ) -> bool {
        let was_stored = self.table.remove_report(suspect, reporter);
        if was_stored {
            observe::report_dropped(self, ctx, suspect, reporter);
        }
        was_stored
    }
}

#[cfg(test)]
mod tests;
