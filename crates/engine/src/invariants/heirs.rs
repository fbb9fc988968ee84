//! Replicas that take the place of a dead master: what they have of its data (§8.2.4, §8.3).

use std::collections::BTreeSet;

use crate::invariants::per_node::PerNode;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::What;
use sim_node::effect::notice::{Mandate, NodeRole, Notice, Order};
use sim_store::id::NodeIx;
use sim_store::rules::Timing;
use sim_store::time::{Millis, Span, Time};

/// How much later than it should a replica may begin to wait, and to ask: it looks a tenth of a second apart.
const CRONS: Millis = Millis(200);

/// A replica that knows less than another one waits longer, in 6.2.3 for a second, of which chance takes half at most
/// (§8.2.4). So of those that begin to wait within this time the better one asks first. None, if nothing is left of it.
fn together(timing: Timing) -> Option<Span> {
    let left = timing.rank_delay() - timing.election_jitter() - CRONS;
    (left > Millis(0)).then(|| left.span())
}

/// What replicas have.
#[derive(Debug, Default)]
pub(super) struct Heirs {
    /// The replicas that wait to ask for votes.
    waits: PerNode<Option<Wait>>,
    /// When a replica was last told to take over.
    ordered: PerNode<Option<Time>>,
    /// How a replica has last asked for votes.
    asked: PerNode<VoteRequest>,
    /// Which nodes have ever held which for failed.
    failures: BTreeSet<(NodeNo, NodeIx)>,
}

/// A replica that is going to ask for votes.
#[derive(Debug, Clone, Copy)]
struct Wait {
    master: Option<NodeIx>,
    since: Time,
    ends: Time,
    /// How much it knows of its master's stream.
    offset: u64,
}

/// How a replica has asked for votes.
#[derive(Debug, Clone, Copy, Default)]
struct VoteRequest {
    /// An administrator has told it to.
    by_order: bool,
    /// Another one was about to ask that knows more.
    too_early: bool,
    /// It has not waited at all, although another one had never heard of the failure.
    too_sure: bool,
}

impl InvariantCheck for Heirs {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let What::Notice { node, notice } = scene.record.what else { return };
        match notice {
            Notice::Candidate { delay, offset, .. } => self.waits(scene, node, delay, offset),
            Notice::Fail { about, .. } => {
                self.failures.insert((node, about));
            }
            Notice::Ordered(Order::FailOver | Order::ForceFailOver) => {
                *self.ordered.of(node) = Some(scene.record.at);
            }
            Notice::Election { delay, offset, .. } => {
                // That its time is over, the replica notices in a cron (§8.5.1).
                let valid = (scene.view.node(node).timing().manual_failover() + CRONS).span();
                let is_recent = |at: Time| scene.record.at <= at + valid;
                let by_order = delay <= Millis(0) && self.ordered.of(node).is_some_and(is_recent);
                let too_early = !by_order && self.is_too_early(scene, node, offset);
                let too_sure = delay <= Millis(0) && self.has_uninformed_sibling(scene, node);
                *self.asked.of(node) = VoteRequest { by_order, too_early, too_sure };
            }
            Notice::Promoted { over, by: Mandate::Votes { .. }, .. } => {
                self.promoted(scene, report, node, over);
            }
            _ => {}
        }
    }
}

impl Heirs {
    fn waits(&mut self, scene: &Scene<'_>, node: NodeNo, delay: Millis, offset: u64) {
        let at = scene.record.at;
        let NodeRole::Replica(master) = scene.view.node(node).role() else { return };
        let its = self.waits.of(node);
        // A replica that hears of better ones waits on, and has begun before.
        let since = its.filter(|wait| at <= wait.ends).map_or(at, |wait| wait.since);
        let ends = at + delay.span();
        *its = Some(Wait { master, since, ends, offset });
    }

    /// Whether another replica of the same master has begun to wait together with this one, knows more, and
    /// is still waiting.
    fn is_too_early(&mut self, scene: &Scene<'_>, node: NodeNo, offset: u64) -> bool {
        let Some(own) = self.waits.of(node).take() else { return false };
        let Some(together) = together(scene.view.node(node).timing()) else { return false };
        let data = scene.copies.of(node);
        scene.view.nodes().any(|(other, its)| {
            let knows_more = self.waits.of(other).is_some_and(|wait| {
                wait.master == own.master
                    && wait.ends >= scene.record.at
                    && wait.since <= own.since + together
                    && wait.offset > offset
            });
            knows_more && its.answers() && scene.copies.of(other) == data
        })
    }

    /// Whether another replica of the master of a node has never held this master for failed. The node may skip its delay only
    /// when all have said that they do (`best-replica-asks-at-once`): until then it does not know how much data they have.
    fn has_uninformed_sibling(&self, scene: &Scene<'_>, node: NodeNo) -> bool {
        let its = scene.view.node(node);
        let NodeRole::Replica(Some(master)) = its.role() else { return false };
        its.holds_failed(master)
            && scene.view.nodes().any(|(other, theirs)| {
                theirs.answers()
                    && theirs.role() == its.role()
                    && theirs.name().is_some_and(|name| its.role_of(name) == its.role())
                    && !self.failures.contains(&(other, master))
            })
    }

    /// The replica that takes the place of a dead master has data of that master's history, not of another one that
    /// it followed before (§8.3 compares offsets whatever they are of), and as much of it as the others.
    fn promoted(&mut self, scene: &Scene<'_>, report: &mut Report, winner: NodeNo, over: NodeIx) {
        let Some(old) = scene.view.named(over) else { return };
        let asked = *self.asked.of(winner);
        if asked.by_order {
            return;
        }
        report.examined(Invariant::BestReplicaWins);
        let way = if scene.copies.of(winner) != scene.copies.of(old) {
            "winner-lacked-data"
        } else if asked.too_sure {
            "election-delay-skipped"
        } else if asked.too_early {
            "better-replica-waiting"
        } else {
            return;
        };
        report.broken(Invariant::BestReplicaWins, way, scene.record, vec![winner]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tale::Tale;
    use sim_node::effect::notice::FailEvidence;
    use sim_node::wire::packet::Epoch;

    /// How a replica of a master that has died gets on.
    struct Heir {
        replica: u32,
        offset: u64,
    }

    /// Two replicas of a master wait for their election. The first one asks and wins.
    fn elect(tale: &mut Tale, first: Heir, second: Heir, apart: Span) {
        let (rank, delay, epoch) = (0, Millis(700), Epoch(9));
        tale.tell(first.replica, Notice::Candidate { delay, rank, offset: first.offset });
        tale.pass(apart);
        tale.tell(second.replica, Notice::Candidate { delay, rank, offset: second.offset });
        tale.pass(Span(700_000 - apart.0));
        tale.tell(first.replica, Notice::Election { epoch, rank, delay, offset: first.offset });
        let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
        tale.tell(first.replica, Notice::Promoted { over: NodeIx(0), epoch, by });
    }

    /// A replica gets another master and is in sync with it, or is not.
    fn repoint(tale: &mut Tale, replica: u32, is_in_sync: bool) {
        let role = NodeRole::Replica(Some(NodeIx(0)));
        let link = |up| Notice::MasterLink { up };
        tale.handle(replica, [link(false), Notice::Role { of: NodeIx(replica), role }]);
        if is_in_sync {
            tale.tell(replica, link(true));
        }
    }

    #[test]
    fn of_two_replicas_that_wait_together_the_better_one_asks_first() {
        let way = "better-replica-waiting";
        for (offsets, apart, expected) in [
            ([100, 100], 50, None),
            ([114, 100], 50, None),
            ([100, 114], 50, Some(way)),
            ([100, 114], 600, None),
        ] {
            let mut tale = Tale::new();
            repoint(&mut tale, 4, true);
            let heir = |replica, offset| Heir { replica, offset };
            let (first, second) = (heir(3, offsets[0]), heir(4, offsets[1]));
            elect(&mut tale, first, second, Span::millis(apart));
            assert_eq!(
                tale.ways(Invariant::BestReplicaWins),
                Vec::from_iter(expected),
                "{offsets:?}"
            );
            assert_eq!(tale.count(Invariant::BestReplicaWins), 1);
        }
    }

    #[test]
    fn a_replica_skips_its_delay_only_if_the_others_know_of_the_failure() {
        let way = "election-delay-skipped";
        for (knows, expected) in [(false, Some(way)), (true, None)] {
            let mut tale = Tale::new();
            repoint(&mut tale, 4, true);
            tale.tell(3, Notice::Role { of: NodeIx(4), role: NodeRole::Replica(Some(NodeIx(0))) });
            let fail = Notice::Fail { about: NodeIx(0), by: FailEvidence::Inherited };
            [3, 4][..1 + usize::from(knows)].iter().for_each(|&node| tale.tell(node, fail));
            let (rank, delay, epoch) = (0, Millis(0), Epoch(9));
            tale.tell(3, Notice::Election { epoch, rank, delay, offset: 100 });
            let by = Mandate::Votes { from: tale.group(&[1, 2]), needed: 2 };
            tale.tell(3, Notice::Promoted { over: NodeIx(0), epoch, by });
            assert_eq!(tale.ways(Invariant::BestReplicaWins), Vec::from_iter(expected));
        }
    }

    #[test]
    fn who_takes_over_has_had_the_data_of_its_master() {
        let way = "winner-lacked-data";
        for (is_in_sync, expected) in [(true, None), (false, Some(way))] {
            let mut tale = Tale::new();
            repoint(&mut tale, 4, is_in_sync);
            let (first, second) =
                (Heir { replica: 4, offset: 900 }, Heir { replica: 3, offset: 100 });
            elect(&mut tale, first, second, Span::ZERO);
            assert_eq!(tale.ways(Invariant::BestReplicaWins), Vec::from_iter(expected));
        }
    }
}
