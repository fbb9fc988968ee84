//! Epochs: they only grow, and what others have heard of them is on the disk (§2.8, §12.2).

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use sim_node::effect::notice::{AdminCommand, NodeRole, Notice};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::time::Time;

/// What nodes have decided, and what of it is on their disks.
#[derive(Debug, Default)]
pub(super) struct Epochs(PerNode<KnownEpochs>);

/// What a node must not forget.
#[derive(Debug, Clone, Copy, Default)]
struct DurableEpochs {
    /// Its configEpoch.
    config: Epoch,
    /// The epoch in which it has last voted.
    vote: Epoch,
}

/// What one node has decided, and where that stands.
#[derive(Debug, Default)]
struct KnownEpochs {
    name: Option<NodeIx>,
    in_memory: DurableEpochs,
    /// What of it is on the disk.
    on_disk: DurableEpochs,
    /// What is being synced, and until when.
    syncing: Option<(Time, DurableEpochs)>,
    /// The greatest configEpoch that others have heard of when it was a master.
    announced: Epoch,
    /// The epoch of its last election, if it has not written its nodes.conf since.
    unsaved_election: Option<Epoch>,
}

impl KnownEpochs {
    /// A process has begun that knows what is on the disk.
    fn on_start(&mut self, name: NodeIx) {
        if self.name != Some(name) {
            *self = KnownEpochs { name: Some(name), ..KnownEpochs::default() };
        }
        self.in_memory = self.on_disk;
        self.syncing = None;
    }

    /// What is on the disk now.
    fn on_disk(&mut self, now: Time) -> DurableEpochs {
        if let Some((end, promises)) = self.syncing
            && end <= now
        {
            self.on_disk = promises;
            self.syncing = None;
        }
        self.on_disk
    }
}

impl InvariantCheck for Epochs {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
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
            // Its next process will find what was synced by now.
            RecordPayload::Ended { node, .. } => {
                let epochs = self.0.of(node);
                epochs.unsaved_election = None;
                epochs.on_disk(at);
            }
            // The node will find there what it has left behind. That is no breach.
            RecordPayload::Fault(&Fault::Restore(node)) => self.0.of(node).announced = Epoch(0),
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Myself(name) => self.0.of(node).on_start(name),
                Notice::CurrentEpoch(epoch) => current_epoch(ctx, report, node, epoch),
                Notice::ConfigEpoch { of, epoch } => {
                    if ctx.view.node(node).name() == Some(of) {
                        self.own_epoch(ctx, report, node, epoch);
                    } else {
                        self.known_epoch(ctx, report, node, (of, epoch));
                    }
                }
                Notice::Election { epoch, .. } => {
                    self.0.of(node).unsaved_election = Some(epoch);
                }
                Notice::Vote { to, epoch } => {
                    self.0.of(node).in_memory.vote = epoch;
                    self.request_arrived(ctx, report, to, epoch);
                }
                Notice::VoteReceived { from, epoch, .. } => {
                    self.vote_arrived(ctx, report, from, epoch);
                }
                Notice::AllTold if ctx.trigger.is_start => self.restarted(ctx, report, node),
                _ => {}
            },
            _ => {}
        }
    }
}

/// The greatest epoch that a node has heard of does not fall while it runs. Not all of it is saved
/// (15.20).
fn current_epoch(ctx: &EventContext<'_>, report: &mut Report, node: NodeNo, epoch: Epoch) {
    if ctx.trigger.is_start || ctx.trigger.order == Some(AdminCommand::Reset) {
        return;
    }
    report.checked(Invariant::OwnEpochsNeverFall);
    if epoch < ctx.epoch_before {
        let reason = "current-epoch-decreased";
        report.add_violation(Invariant::OwnEpochsNeverFall, reason, ctx.record, vec![node]);
    }
}

impl Epochs {
    /// A node has this configEpoch now.
    fn own_epoch(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        epoch: Epoch,
    ) {
        let epochs = self.0.of(node);
        epochs.in_memory.config = epoch;
        // What was found on the disk is there. The epoch of a node that knows no other one is not synced, and no node
        // has heard of it (§9.16).
        if ctx.trigger.is_start || ctx.view.node(node).known().len() == 0 {
            epochs.on_disk.config = epoch;
            return;
        }
        report.checked(Invariant::OwnEpochsNeverFall);
        if epoch < ctx.epoch_before {
            let reason = "config-epoch-decreased";
            report.add_violation(Invariant::OwnEpochsNeverFall, reason, ctx.record, vec![node]);
        }
    }

    /// A node has heard of another one's configEpoch, which must be on the other one's disk. A replica
    /// announces that of its master (§4.2).
    fn known_epoch(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        (of, epoch): (NodeIx, Epoch),
    ) {
        if ctx.trigger.is_start {
            return;
        }
        report.checked(Invariant::KnownEpochsNeverFall);
        if epoch < ctx.epoch_before {
            let reason = "peer-epoch-decreased";
            report.add_violation(Invariant::KnownEpochsNeverFall, reason, ctx.record, vec![node]);
        }
        let Some(other) = ctx.view.named(of) else { return };
        let epochs = self.0.of(other);
        if epochs.in_memory.config != epoch || ctx.view.node(other).role() != NodeRole::Master {
            return;
        }
        epochs.announced = epochs.announced.max(epoch);
        report.checked(Invariant::SavedBeforeSaid);
        if epochs.on_disk(ctx.record.at).config < epoch {
            let reason = "config-epoch-sent-unsaved";
            report.add_violation(Invariant::SavedBeforeSaid, reason, ctx.record, vec![other]);
        }
    }

    /// A request for votes has arrived: the replica must have saved its epoch, or the next one might be the same (§8.2.8). If an
    /// order or a message has begun the election, the save may follow the request and have no fsync (§0.4). The replica may die in
    /// between.
    fn request_arrived(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        from: NodeIx,
        epoch: Epoch,
    ) {
        let Some(replica) = ctx.view.named(from) else { return };
        report.checked(Invariant::SavedBeforeSaid);
        if self.0.of(replica).unsaved_election == Some(epoch) {
            let reason = "vote-request-sent-unsaved";
            report.add_violation(Invariant::SavedBeforeSaid, reason, ctx.record, vec![replica]);
        }
    }

    /// A vote has arrived, which must be on the voter's disk (§0.1.2, §8.4.7).
    fn vote_arrived(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        from: NodeIx,
        epoch: Epoch,
    ) {
        let Some(voter) = ctx.view.named(from) else { return };
        report.checked(Invariant::SavedBeforeSaid);
        if self.0.of(voter).on_disk(ctx.record.at).vote < epoch {
            let reason = "vote-sent-unsaved";
            report.add_violation(Invariant::SavedBeforeSaid, reason, ctx.record, vec![voter]);
        }
    }

    /// A process has begun and knows what is on its disk: for a master, that is what others know of it.
    fn restarted(&mut self, ctx: &EventContext<'_>, report: &mut Report, node: NodeNo) {
        let epochs = self.0.of(node);
        if epochs.announced == Epoch(0) || ctx.view.node(node).role() != NodeRole::Master {
            return;
        }
        report.checked(Invariant::OwnEpochsNeverFall);
        if epochs.in_memory.config < epochs.announced {
            let reason = "restarted-with-old-epoch";
            report.add_violation(Invariant::OwnEpochsNeverFall, reason, ctx.record, vec![node]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::MockCluster;
    use sim_store::time::{Millis, Span};

    fn learn(of: u32, epoch: u64) -> Notice {
        Notice::ConfigEpoch { of: NodeIx(of), epoch: Epoch(epoch) }
    }

    #[test]
    fn epochs_never_fall() {
        let known = (Invariant::KnownEpochsNeverFall, "peer-epoch-decreased");
        let own = (Invariant::OwnEpochsNeverFall, "config-epoch-decreased");
        let current = (Invariant::OwnEpochsNeverFall, "current-epoch-decreased");
        // All nodes have heard of epoch 6, and node 1 has epoch 2.
        for (notices, expected) in [
            ([learn(0, 2), Notice::CurrentEpoch(Epoch(7))], None),
            ([learn(1, 2), Notice::CurrentEpoch(Epoch(5))], Some(current)),
            ([Notice::Ordered(AdminCommand::Reset), Notice::CurrentEpoch(Epoch(0))], None),
            ([learn(1, 1), learn(0, 1)], Some(own)),
            ([learn(2, 2), learn(0, 1)], Some(known)),
        ] {
            let mut mock = MockCluster::new();
            mock.emit_batch(1, notices);
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn restart_keeps_announced_epoch() {
        let reason = "restarted-with-old-epoch";
        let restore = Fault::Restore(NodeNo(1));
        for (is_heard, is_restored, expected) in
            [(true, false, Some(reason)), (false, false, None), (true, true, None)]
        {
            let mut mock = MockCluster::new();
            mock.emit(1, learn(1, 9));
            mock.save(1, Span::ZERO);
            if is_heard {
                mock.emit(2, learn(1, 9));
            }
            mock.exit_process(1);
            if is_restored {
                mock.fault(&restore);
            }
            // It finds epoch 2.
            mock.start(1);
            let expected = expected.map(|reason| (Invariant::OwnEpochsNeverFall, reason));
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn vote_may_arrive_after_voter_restarts() {
        for (is_synced, expected) in [(true, None), (false, Some("vote-sent-unsaved"))] {
            let (mut mock, epoch) = (MockCluster::new(), Epoch(9));
            mock.emit(1, Notice::Vote { to: NodeIx(5), epoch });
            mock.save(1, Span::millis(5));
            if is_synced {
                mock.advance(Span::millis(5));
            }
            mock.exit_process(1);
            mock.boot(1);
            mock.emit(2, Notice::VoteReceived { from: NodeIx(1), epoch, votes: 1, needed: 2 });
            let expected = expected.map(|reason| (Invariant::SavedBeforeSaid, reason));
            assert_eq!(mock.violations(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn vote_request_may_precede_save_0_4() {
        let reason = "vote-request-sent-unsaved";
        for (saves, dies, expected) in
            [(true, false, None), (false, true, None), (false, false, Some(reason))]
        {
            let (mut mock, epoch) = (MockCluster::new(), Epoch(9));
            mock.emit(4, Notice::Election { epoch, rank: 0, delay: Millis(700), offset: 0 });
            if saves {
                mock.save(4, Span::millis(5));
            }
            if dies {
                mock.exit_process(4);
            }
            mock.emit(2, Notice::Vote { to: NodeIx(4), epoch });
            assert_eq!(mock.reasons(Invariant::SavedBeforeSaid), Vec::from_iter(expected));
        }
    }

    #[test]
    fn announced_epochs_are_durable() {
        let epoch = Epoch(9);
        let decided = |by: u32| (by, learn(by, 9), learn(by, 9));
        let voted = Notice::Vote { to: NodeIx(5), epoch };
        let received = Notice::VoteReceived { from: NodeIx(1), epoch, votes: 1, needed: 2 };
        // What one node decides, what another one hears of that, and what is wrong if it was not saved.
        for ((by, decision, observation), expected) in [
            (decided(1), Some("config-epoch-sent-unsaved")),
            ((1, voted, received), Some("vote-sent-unsaved")),
        ] {
            for (is_saved, waits) in [(false, false), (true, false), (true, true)] {
                let mut mock = MockCluster::new();
                mock.emit(by, decision);
                if is_saved {
                    mock.save(by, Span::millis(5));
                }
                if waits {
                    mock.advance(Span::millis(5));
                }
                mock.emit(2, observation);
                let expected = expected.filter(|_| !waits);
                let expected = expected.map(|reason| (Invariant::SavedBeforeSaid, reason));
                assert_eq!(mock.violations(), Vec::from_iter(expected), "{decision:?}");
            }
        }
    }
}
