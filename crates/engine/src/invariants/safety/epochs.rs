//! Checks that epochs never decrease, and are persisted before they are sent (§2.8, §12.2).

use crate::invariants::messages::ViolationKind;
use crate::invariants::per_node::PerNode;
use crate::invariants::safety::EventContext;
use crate::invariants::{Invariant, Report};
use crate::network::NodeNo;
use crate::world::View;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::notice::{AdminCommand, NodeRole, Notice};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::time::Time;

#[derive(Debug, Default)]
pub(super) struct EpochChecks(PerNode<KnownEpochs>);

/// The values that a node must not lose in a restart.
#[derive(Debug, Clone, Copy, Default)]
struct DurableEpochs {
    config: Epoch,
    last_vote: Epoch,
}

#[derive(Debug, Default)]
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
        (self.in_memory, self.syncing) = (self.on_disk, None);
    }

    /// Completes a finished fsync, and returns the durable values.
    fn on_disk(&mut self, now: Time) -> DurableEpochs {
        if let Some((_, synced)) = self.syncing.take_if(|(end, _)| *end <= now) {
            self.on_disk = synced;
        }
        self.on_disk
    }
}

/// Returns the epoch that a record is about to replace.
pub(crate) fn epoch_before(view: &View, what: &RecordPayload<'_>) -> Epoch {
    match *what {
        RecordPayload::Notice { node, notice: Notice::ConfigEpoch { of, .. } } => {
            view.node(node).config_epoch_of(of)
        }
        RecordPayload::Notice { node, notice: Notice::CurrentEpoch(_) } => {
            view.node(node).current_epoch()
        }
        _ => Epoch(0),
    }
}

impl EpochChecks {
    pub(super) fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.what {
            RecordPayload::Saved { node, fsync, takes } => {
                let epochs = self.0.of(node);
                epochs.unsaved_election = None;
                if fsync {
                    epochs.on_disk(at);
                    epochs.syncing = Some((at + takes, epochs.in_memory));
                }
            }
            RecordPayload::Ended { node, .. } => {
                let epochs = self.0.of(node);
                epochs.unsaved_election = None;
                epochs.on_disk(at);
            }
            // Restoring an old disk is expected to bring back old epochs.
            RecordPayload::Fault(&Fault::Restore(node)) => self.0.of(node).announced = Epoch(0),
            RecordPayload::Notice { node, notice } => self.handle_notice(ctx, report, node, notice),
            _ => {}
        }
    }

    fn handle_notice(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        notice: Notice,
    ) {
        let (at, trigger, view) = (ctx.record.at, ctx.state.trigger, &ctx.state.view);
        let mut check = |invariant, holds: bool, kind, node| {
            report.checked(invariant);
            if !holds {
                report.add_violation(kind, ctx.record, vec![node]);
            }
        };
        let (own, saved) = (Invariant::OwnEpochsNeverFall, Invariant::SavedBeforeSaid);
        match notice {
            Notice::Myself(id) => self.0.of(node).on_start(id),
            // Not every increase of the current epoch is saved, so a restart may lower it (15.20).
            Notice::CurrentEpoch(epoch)
                if !trigger.is_start && trigger.order != Some(AdminCommand::Reset) =>
            {
                check(own, epoch >= ctx.epoch_before, ViolationKind::CurrentEpochDecreased, node);
            }
            Notice::ConfigEpoch { of, epoch } if view.node(node).name() == Some(of) => {
                let epochs = self.0.of(node);
                epochs.in_memory.config = epoch;
                // A node without peers does not sync its epoch, and cannot announce it (§9.16).
                match trigger.is_start || view.node(node).known().len() == 0 {
                    true => epochs.on_disk.config = epoch,
                    false => check(
                        own,
                        epoch >= ctx.epoch_before,
                        ViolationKind::ConfigEpochDecreased,
                        node,
                    ),
                }
            }
            Notice::ConfigEpoch { of, epoch } if !trigger.is_start => {
                let known = Invariant::KnownEpochsNeverFall;
                check(known, epoch >= ctx.epoch_before, ViolationKind::PeerEpochDecreased, node);
                // A replica announces its master's epoch, not its own (§4.2).
                let Some(peer) = view.named(of) else { return };
                let epochs = self.0.of(peer);
                if epochs.in_memory.config == epoch && view.node(peer).role() == NodeRole::Master {
                    epochs.announced = epochs.announced.max(epoch);
                    check(
                        saved,
                        epochs.on_disk(at).config >= epoch,
                        ViolationKind::ConfigEpochSentUnsaved,
                        peer,
                    );
                }
            }
            Notice::Election { epoch, .. } => self.0.of(node).unsaved_election = Some(epoch),
            // A replica may write its epoch just after it sends the request, without fsync (§0.4).
            Notice::Vote { to, epoch } => {
                self.0.of(node).in_memory.last_vote = epoch;
                let Some(replica) = view.named(to) else { return };
                let is_saved = self.0.of(replica).unsaved_election != Some(epoch);
                check(saved, is_saved, ViolationKind::VoteRequestSentUnsaved, replica);
            }
            Notice::VoteReceived { from, epoch, .. } => {
                let Some(voter) = view.named(from) else { return };
                check(
                    saved,
                    self.0.of(voter).on_disk(at).last_vote >= epoch,
                    ViolationKind::VoteSentUnsaved,
                    voter,
                );
            }
            Notice::AllTold if trigger.is_start && view.node(node).role() == NodeRole::Master => {
                let KnownEpochs { in_memory, announced, .. } = *self.0.of(node);
                if announced > Epoch(0) {
                    check(
                        own,
                        in_memory.config >= announced,
                        ViolationKind::RestartedWithOldEpoch,
                        node,
                    );
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::safety::mock_cluster::MockCluster;
    use sim_store::time::{Millis, Span};

    fn learn(of: u32, epoch: u64) -> Notice {
        Notice::ConfigEpoch { of: NodeIx(of), epoch: Epoch(epoch) }
    }

    #[test]
    fn epochs_never_decrease() {
        // The current epoch is 6, and node 1 has config epoch 2.
        for (notices, expected) in [
            ([learn(0, 2), Notice::CurrentEpoch(Epoch(7))], None),
            ([learn(1, 2), Notice::CurrentEpoch(Epoch(5))], Some("current-epoch-decreased")),
            ([Notice::Ordered(AdminCommand::Reset), Notice::CurrentEpoch(Epoch(0))], None),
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
