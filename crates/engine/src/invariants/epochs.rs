//! Epochs: they only grow, and what others have heard of them is on the disk (§2.8, §12.2).

use crate::invariants::per_node::PerNode;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
use sim_node::effect::notice::{NodeRole, Notice, Order};
use sim_node::wire::packet::Epoch;
use sim_store::id::NodeIx;
use sim_store::time::Time;

/// What nodes have decided, and what of it is on their disks.
#[derive(Debug, Default)]
pub(super) struct Epochs(PerNode<KnownEpochs>);

/// What a node must not forget.
#[derive(Debug, Clone, Copy, Default)]
struct Promises {
    /// Its configEpoch.
    config: Epoch,
    /// The epoch in which it has last voted.
    vote: Epoch,
}

/// What one node has decided, and where that stands.
#[derive(Debug, Default)]
struct KnownEpochs {
    name: Option<NodeIx>,
    made: Promises,
    /// What of it is on the disk.
    kept: Promises,
    /// What is being synced, and until when.
    syncing: Option<(Time, Promises)>,
    /// The greatest configEpoch that others have heard of when it was a master.
    heard: Epoch,
    /// The epoch of its last election, if it has not written its nodes.conf since.
    unsaved_election: Option<Epoch>,
}

impl KnownEpochs {
    /// A process has begun that knows what is on the disk.
    fn begin(&mut self, name: NodeIx) {
        if self.name != Some(name) {
            *self = KnownEpochs { name: Some(name), ..KnownEpochs::default() };
        }
        self.made = self.kept;
        self.syncing = None;
    }

    /// What is on the disk now.
    fn kept(&mut self, now: Time) -> Promises {
        if let Some((end, promises)) = self.syncing
            && end <= now
        {
            self.kept = promises;
            self.syncing = None;
        }
        self.kept
    }
}

impl InvariantCheck for Epochs {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let at = scene.record.at;
        match scene.record.what {
            What::Saved { node, fsync, takes } => {
                let its = self.0.of(node);
                its.unsaved_election = None;
                if fsync {
                    its.kept(at);
                    its.syncing = Some((at + takes, its.made));
                }
            }
            // Its next process will find what was synced by now.
            What::Ended { node, .. } => {
                let its = self.0.of(node);
                its.unsaved_election = None;
                its.kept(at);
            }
            // The node will find there what it has left behind. That is no breach.
            What::Fault(&Fault::Restore(node)) => self.0.of(node).heard = Epoch(0),
            What::Notice { node, notice } => match notice {
                Notice::Myself(name) => self.0.of(node).begin(name),
                Notice::CurrentEpoch(epoch) => current_epoch(scene, report, node, epoch),
                Notice::ConfigEpoch { of, epoch } => {
                    if scene.view.node(node).name() == Some(of) {
                        self.own_epoch(scene, report, node, epoch);
                    } else {
                        self.known_epoch(scene, report, node, (of, epoch));
                    }
                }
                Notice::Election { epoch, .. } => {
                    self.0.of(node).unsaved_election = Some(epoch);
                }
                Notice::Vote { to, epoch } => {
                    self.0.of(node).made.vote = epoch;
                    self.request_arrived(scene, report, to, epoch);
                }
                Notice::VoteReceived { from, epoch, .. } => {
                    self.vote_arrived(scene, report, from, epoch);
                }
                Notice::AllTold if scene.handled.is_start => self.restarted(scene, report, node),
                _ => {}
            },
            _ => {}
        }
    }
}

/// The greatest epoch that a node has heard of does not fall while it runs. Not all of it is saved
/// (15.20).
fn current_epoch(scene: &Scene<'_>, report: &mut Report, node: NodeNo, epoch: Epoch) {
    if scene.handled.is_start || scene.handled.order == Some(Order::Reset) {
        return;
    }
    report.examined(Invariant::OwnEpochsNeverFall);
    if epoch < scene.epoch_before {
        let way = "current-epoch-decreased";
        report.broken(Invariant::OwnEpochsNeverFall, way, scene.record, vec![node]);
    }
}

impl Epochs {
    /// A node has this configEpoch now.
    fn own_epoch(&mut self, scene: &Scene<'_>, report: &mut Report, node: NodeNo, epoch: Epoch) {
        let its = self.0.of(node);
        its.made.config = epoch;
        // What was found on the disk is there. The epoch of a node that knows no other one is not synced, and no node
        // has heard of it (§9.16).
        if scene.handled.is_start || scene.view.node(node).known().len() == 0 {
            its.kept.config = epoch;
            return;
        }
        report.examined(Invariant::OwnEpochsNeverFall);
        if epoch < scene.epoch_before {
            let way = "config-epoch-decreased";
            report.broken(Invariant::OwnEpochsNeverFall, way, scene.record, vec![node]);
        }
    }

    /// A node has heard of another one's configEpoch, which must be on the other one's disk. A replica
    /// announces that of its master (§4.2).
    fn known_epoch(
        &mut self,
        scene: &Scene<'_>,
        report: &mut Report,
        node: NodeNo,
        (of, epoch): (NodeIx, Epoch),
    ) {
        if scene.handled.is_start {
            return;
        }
        report.examined(Invariant::KnownEpochsNeverFall);
        if epoch < scene.epoch_before {
            let way = "peer-epoch-decreased";
            report.broken(Invariant::KnownEpochsNeverFall, way, scene.record, vec![node]);
        }
        let Some(other) = scene.view.named(of) else { return };
        let its = self.0.of(other);
        if its.made.config != epoch || scene.view.node(other).role() != NodeRole::Master {
            return;
        }
        its.heard = its.heard.max(epoch);
        report.examined(Invariant::SavedBeforeSaid);
        if its.kept(scene.record.at).config < epoch {
            let way = "config-epoch-sent-unsaved";
            report.broken(Invariant::SavedBeforeSaid, way, scene.record, vec![other]);
        }
    }

    /// A request for votes has arrived: the replica must have saved its epoch, or the next one might be the same (§8.2.8). If an
    /// order or a message has begun the election, the save may follow the request and have no fsync (§0.4). The replica may die in
    /// between.
    fn request_arrived(
        &mut self,
        scene: &Scene<'_>,
        report: &mut Report,
        from: NodeIx,
        epoch: Epoch,
    ) {
        let Some(replica) = scene.view.named(from) else { return };
        report.examined(Invariant::SavedBeforeSaid);
        if self.0.of(replica).unsaved_election == Some(epoch) {
            let way = "vote-request-sent-unsaved";
            report.broken(Invariant::SavedBeforeSaid, way, scene.record, vec![replica]);
        }
    }

    /// A vote has arrived, which must be on the voter's disk (§0.1.2, §8.4.7).
    fn vote_arrived(&mut self, scene: &Scene<'_>, report: &mut Report, from: NodeIx, epoch: Epoch) {
        let Some(voter) = scene.view.named(from) else { return };
        report.examined(Invariant::SavedBeforeSaid);
        if self.0.of(voter).kept(scene.record.at).vote < epoch {
            let way = "vote-sent-unsaved";
            report.broken(Invariant::SavedBeforeSaid, way, scene.record, vec![voter]);
        }
    }

    /// A process has begun and knows what is on its disk: for a master, that is what others know of it.
    fn restarted(&mut self, scene: &Scene<'_>, report: &mut Report, node: NodeNo) {
        let its = self.0.of(node);
        if its.heard == Epoch(0) || scene.view.node(node).role() != NodeRole::Master {
            return;
        }
        report.examined(Invariant::OwnEpochsNeverFall);
        if its.made.config < its.heard {
            let way = "restarted-with-old-epoch";
            report.broken(Invariant::OwnEpochsNeverFall, way, scene.record, vec![node]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::Tale;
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
            ([Notice::Ordered(Order::Reset), Notice::CurrentEpoch(Epoch(0))], None),
            ([learn(1, 1), learn(0, 1)], Some(own)),
            ([learn(2, 2), learn(0, 1)], Some(known)),
        ] {
            let mut tale = Tale::new();
            tale.handle(1, notices);
            assert_eq!(tale.broken(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_node_is_started_with_the_epoch_that_others_have_heard_of() {
        let way = "restarted-with-old-epoch";
        let restore = Fault::Restore(NodeNo(1));
        for (is_heard, is_restored, expected) in
            [(true, false, Some(way)), (false, false, None), (true, true, None)]
        {
            let mut tale = Tale::new();
            tale.tell(1, learn(1, 9));
            tale.save(1, Span::ZERO);
            if is_heard {
                tale.tell(2, learn(1, 9));
            }
            tale.die(1);
            if is_restored {
                tale.fault(&restore);
            }
            // It finds epoch 2.
            tale.start(1);
            let expected = expected.map(|way| (Invariant::OwnEpochsNeverFall, way));
            assert_eq!(tale.broken(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_vote_may_arrive_when_its_voter_runs_again() {
        for (is_synced, expected) in
            [(true, None), (false, Some("vote-sent-unsaved"))]
        {
            let (mut tale, epoch) = (Tale::new(), Epoch(9));
            tale.tell(1, Notice::Vote { to: NodeIx(5), epoch });
            tale.save(1, Span::millis(5));
            if is_synced {
                tale.pass(Span::millis(5));
            }
            tale.die(1);
            tale.begin(1);
            tale.tell(2, Notice::VoteReceived { from: NodeIx(1), epoch, votes: 1, needed: 2 });
            let expected = expected.map(|way| (Invariant::SavedBeforeSaid, way));
            assert_eq!(tale.broken(), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_request_for_votes_may_leave_right_before_its_epoch_is_saved_0_4() {
        let way = "vote-request-sent-unsaved";
        for (saves, dies, expected) in
            [(true, false, None), (false, true, None), (false, false, Some(way))]
        {
            let (mut tale, epoch) = (Tale::new(), Epoch(9));
            tale.tell(4, Notice::Election { epoch, rank: 0, delay: Millis(700), offset: 0 });
            if saves {
                tale.save(4, Span::millis(5));
            }
            if dies {
                tale.die(4);
            }
            tale.tell(2, Notice::Vote { to: NodeIx(4), epoch });
            assert_eq!(tale.ways(Invariant::SavedBeforeSaid), Vec::from_iter(expected));
        }
    }

    #[test]
    fn what_others_have_heard_is_on_the_disk() {
        let epoch = Epoch(9);
        let decided = |by: u32| (by, learn(by, 9), learn(by, 9));
        let voted = Notice::Vote { to: NodeIx(5), epoch };
        let received = Notice::VoteReceived { from: NodeIx(1), epoch, votes: 1, needed: 2 };
        // What one node decides, what another one hears of that, and what is wrong if it was not saved.
        for ((by, decision, hearing), expected) in [
            (decided(1), Some("config-epoch-sent-unsaved")),
            ((1, voted, received), Some("vote-sent-unsaved")),
        ] {
            for (is_saved, waits) in [(false, false), (true, false), (true, true)] {
                let mut tale = Tale::new();
                tale.tell(by, decision);
                if is_saved {
                    tale.save(by, Span::millis(5));
                }
                if waits {
                    tale.pass(Span::millis(5));
                }
                tale.tell(2, hearing);
                let expected = expected.filter(|_| !waits);
                let expected = expected.map(|way| (Invariant::SavedBeforeSaid, way));
                assert_eq!(tale.broken(), Vec::from_iter(expected), "{decision:?}");
            }
        }
    }
}
