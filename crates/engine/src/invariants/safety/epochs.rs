//! Checks that epochs never decrease, and are persisted before they are sent (§2.8, §12.2).

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, RecordPayload};
use sim_core::{NodeIx, Time};
use sim_node::{AdminCommand, Epoch, NodeRole, Notice};

#[derive(Debug, Clone, Default)]
pub(crate) struct EpochChecks(PerNode<KnownEpochs>);

/// The values that a node must not lose in a restart.
#[derive(Debug, Clone, Copy, Default)]
struct DurableEpochs {
    config: Epoch,
    last_vote: Epoch,
}

#[derive(Debug, Clone, Default)]
struct KnownEpochs {
    id: Option<NodeIx>,
    in_memory: DurableEpochs,
    on_disk: DurableEpochs,
    /// The completion time of the fsync in progress, and the values being written.
    syncing: Option<(Time, DurableEpochs)>,
    /// The highest config epoch that peers have received from the node as a master.
    announced: Epoch,
    /// The epoch of the last election, unless nodes.conf has been written since.
    unsaved_election: Option<Epoch>,
}

impl KnownEpochs {
    fn on_start(&mut self, id: NodeIx) {
        if self.id != Some(id) {
            *self = KnownEpochs { id: Some(id), ..KnownEpochs::default() };
        }
        self.in_memory = self.on_disk;
        self.syncing = None;
    }

    /// Updates `on_disk` if the fsync in progress has finished by `now`.
    fn complete_fsync_if_due(&mut self, now: Time) {
        if let Some((end, synced)) = self.syncing
            && end <= now
        {
            self.on_disk = synced;
            self.syncing = None;
        }
    }
}

/// Returns the epoch that a record is about to replace.
pub(crate) fn epoch_before(view: &View, payload: &RecordPayload<'_>) -> Epoch {
    match *payload {
        RecordPayload::Notice { node, notice: Notice::ConfigEpoch { node: of, .. } } => {
            view.node(node).config_epoch_of(of)
        }
        RecordPayload::Notice { node, notice: Notice::CurrentEpoch(_) } => {
            view.node(node).current_epoch()
        }
        _ => Epoch(0),
    }
}

impl EpochChecks {
    /// Tracks which of each node's epochs have reached the disk, and checks the notices about
    /// epochs.
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.payload {
            RecordPayload::ConfigSaved { node, fsync, duration } => {
                let epochs = self.0.of(node);
                epochs.unsaved_election = None;
                if fsync {
                    epochs.complete_fsync_if_due(at);
                    epochs.syncing = Some((at + duration, epochs.in_memory));
                }
            }
            RecordPayload::Exited { node, .. } => {
                let epochs = self.0.of(node);
                epochs.unsaved_election = None;
                epochs.complete_fsync_if_due(at);
            }
            // Restoring an old disk is expected to bring back old epochs.
            RecordPayload::Fault(&Fault::Restore(node)) => self.0.of(node).announced = Epoch(0),
            RecordPayload::Notice { node, notice } => self.handle_notice(ctx, report, node, notice),
            _ => {}
        }
    }

    /// Notes the epochs that were found in a synced file.
    pub(crate) fn record_sync(&mut self, node: NodeNo, config: Epoch, last_vote: Epoch) {
        // A message that is still in flight may stem from an earlier file.
        let on_disk = &mut self.0.of(node).on_disk;
        on_disk.config = on_disk.config.max(config);
        on_disk.last_vote = on_disk.last_vote.max(last_vote);
    }

    /// Checks that epochs never decrease, and that they are saved before they are sent.
    fn handle_notice(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        notice: Notice,
    ) {
        let is_start = ctx.state.trigger.is_start;
        match notice {
            Notice::OwnId(id) => self.0.of(node).on_start(id),
            Notice::CurrentEpoch(epoch) => check_current_epoch(ctx, report, node, epoch),
            Notice::ConfigEpoch { node: of, epoch } => {
                if ctx.view(node).id() == Some(of) {
                    self.check_own_config_epoch(ctx, report, node, epoch);
                } else if !is_start {
                    check_peer_epoch(ctx, report, node, epoch);
                    self.check_announcement(ctx, report, of, epoch);
                }
            }
            Notice::Election { epoch, .. } => self.0.of(node).unsaved_election = Some(epoch),
            Notice::Vote { to, epoch } => {
                self.0.of(node).in_memory.last_vote = epoch;
                self.check_vote_request(ctx, report, to, epoch);
            }
            Notice::VoteReceived { from, epoch, .. } => self.check_vote(ctx, report, from, epoch),
            // The node has now reported all the state that it loaded at startup.
            Notice::EndOfBatch if is_start => self.check_restart(ctx, report, node),
            _ => {}
        }
    }

    /// Records a node's new config epoch, and checks that it has not decreased.
    fn check_own_config_epoch(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        epoch: Epoch,
    ) {
        let epochs = self.0.of(node);
        epochs.in_memory.config = epoch;

        // At startup, the epoch comes from disk. A node without peers does not sync its epoch, but
        // cannot announce it either (§9.16), so that epoch also counts as saved.
        if ctx.state.trigger.is_start || ctx.view(node).known().len() == 0 {
            epochs.on_disk.config = epoch;
            return;
        }

        report.checked(Invariant::OwnEpochsMonotonic);
        if epoch < ctx.epoch_before {
            report.add_violation(ViolationKind::ConfigEpochDecreased, ctx.record, vec![node]);
        }
    }

    /// Checks that a master has saved the config epoch that a peer has received from it.
    fn check_announcement(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        sender_id: NodeIx,
        epoch: Epoch,
    ) {
        let Some(sender) = ctx.state.view.named(sender_id) else { return };
        let epochs = self.0.of(sender);
        // A replica announces its master's epoch, not its own (§4.2).
        if epochs.in_memory.config != epoch || ctx.view(sender).role() != NodeRole::Master {
            return;
        }

        epochs.announced = epochs.announced.max(epoch);
        epochs.complete_fsync_if_due(ctx.record.at);

        report.checked(Invariant::PersistBeforeSend);
        if epochs.on_disk.config < epoch {
            report.add_violation(ViolationKind::ConfigEpochSentUnsaved, ctx.record, vec![sender]);
        }
    }

    /// Checks that a replica has written the epoch of its election by the time a master votes. It
    /// may do so just after it sends the request, and without fsync (§0.4).
    fn check_vote_request(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        replica_id: NodeIx,
        epoch: Epoch,
    ) {
        let Some(replica) = ctx.state.view.named(replica_id) else { return };
        report.checked(Invariant::PersistBeforeSend);
        if self.0.of(replica).unsaved_election == Some(epoch) {
            report.add_violation(ViolationKind::VoteRequestSentUnsaved, ctx.record, vec![replica]);
        }
    }

    /// Checks that a vote is on the voter's disk by the time it arrives.
    fn check_vote(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        voter_id: NodeIx,
        epoch: Epoch,
    ) {
        let Some(voter) = ctx.state.view.named(voter_id) else { return };
        let epochs = self.0.of(voter);
        epochs.complete_fsync_if_due(ctx.record.at);

        report.checked(Invariant::PersistBeforeSend);
        if epochs.on_disk.last_vote < epoch {
            report.add_violation(ViolationKind::VoteSentUnsaved, ctx.record, vec![voter]);
        }
    }

    /// Checks that a master restarts with at least the config epoch that it has announced.
    fn check_restart(&mut self, ctx: &EventContext<'_>, report: &mut Report, node: NodeNo) {
        let epochs = self.0.of(node);
        if ctx.view(node).role() != NodeRole::Master || epochs.announced == Epoch(0) {
            return;
        }

        report.checked(Invariant::OwnEpochsMonotonic);
        if epochs.in_memory.config < epochs.announced {
            report.add_violation(ViolationKind::RestartedWithOldEpoch, ctx.record, vec![node]);
        }
    }
}

fn check_current_epoch(ctx: &EventContext<'_>, report: &mut Report, node: NodeNo, epoch: Epoch) {
    // Not every increase of the current epoch is saved, so a restart may lower it (15.20).
    let trigger = ctx.state.trigger;
    if trigger.is_start || trigger.command == Some(AdminCommand::Reset) {
        return;
    }

    report.checked(Invariant::OwnEpochsMonotonic);
    if epoch < ctx.epoch_before {
        report.add_violation(ViolationKind::CurrentEpochDecreased, ctx.record, vec![node]);
    }
}

fn check_peer_epoch(ctx: &EventContext<'_>, report: &mut Report, node: NodeNo, epoch: Epoch) {
    report.checked(Invariant::PeerEpochsMonotonic);
    if epoch < ctx.epoch_before {
        report.add_violation(ViolationKind::PeerEpochDecreased, ctx.record, vec![node]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::MockCluster;
    use sim_core::{Millis, Span};

    fn learn(of: u32, epoch: u64) -> Notice {
        Notice::ConfigEpoch { node: NodeIx(of), epoch: Epoch(epoch) }
    }

    #[test]
    fn epochs_never_decrease() {
        // The current epoch is 6, and node 1 has config epoch 2.
        for (notices, expected) in [
            ([learn(0, 2), Notice::CurrentEpoch(Epoch(7))], None),
            ([learn(1, 2), Notice::CurrentEpoch(Epoch(5))], Some("current-epoch-decreased")),
            (
                [Notice::AdminCommandReceived(AdminCommand::Reset), Notice::CurrentEpoch(Epoch(0))],
                None,
            ),
            ([learn(1, 1), learn(0, 1)], Some("config-epoch-decreased")),
            ([learn(2, 2), learn(0, 1)], Some("peer-epoch-decreased")),
        ] {
            let mut mock = MockCluster::new();
            mock.emit(1, notices);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn restart_keeps_announced_epoch() {
        for (is_announced, is_restored, expected) in [
            (true, false, Some("restarted-with-old-epoch")),
            (false, false, None),
            (true, true, None),
        ] {
            let mut mock = MockCluster::new();
            mock.emit(1, [learn(1, 9)]);
            mock.save(1, Span::ZERO);
            mock.emit(2, is_announced.then(|| learn(1, 9)));
            mock.kill(1);
            if is_restored {
                mock.feed(RecordPayload::Fault(&Fault::Restore(NodeNo(1))));
            }
            // The mock always starts with its initial epochs.
            mock.start(1);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn vote_request_may_precede_its_save_0_4() {
        for (saves, dies, expected) in [
            (true, false, None),
            (false, true, None),
            (false, false, Some("vote-request-sent-unsaved")),
        ] {
            let (mut mock, epoch) = (MockCluster::new(), Epoch(9));
            mock.emit(4, [Notice::Election { epoch, rank: 0, delay: Millis(700), offset: 0 }]);
            if saves {
                mock.save(4, Span::millis(5));
            }
            if dies {
                mock.kill(4);
            }
            mock.emit(2, [Notice::Vote { to: NodeIx(4), epoch }]);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn epochs_and_votes_are_synced_before_they_arrive() {
        let epoch = Epoch(9);
        let voted = Notice::Vote { to: NodeIx(5), epoch };
        let received = Notice::VoteReceived { from: NodeIx(1), epoch, votes: 1, needed: 2 };
        for (decision, arrival, id) in [
            (learn(1, 9), learn(1, 9), "config-epoch-sent-unsaved"),
            (voted, received, "vote-sent-unsaved"),
        ] {
            for (saves, waits) in [(false, false), (true, false), (true, true)] {
                let mut mock = MockCluster::new();
                mock.emit(1, [decision]);
                if saves {
                    mock.save(1, Span::millis(5));
                }
                mock.advance(Span::millis(if waits { 5 } else { 4 }));
                mock.emit(2, [arrival]);
                assert_eq!(mock.violations(), Vec::from_iter((!waits).then_some(id)));
            }
        }
    }
}
