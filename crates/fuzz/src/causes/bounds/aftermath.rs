//! Runs a finding beyond its violation, and records the facts that bounds refer to.

use std::collections::{BTreeMap, BTreeSet};

use crate::trial;
use sim_core::{NodeIx, Slot, SlotSet, Span, Time, majority};
use sim_engine::{Fault, NodeNo, Path, Paths, RecordPayload, View, settling_bound};
use sim_node::{AdminCommand, FailEvidence, NodeRole, Notice};
use sim_runner::Ending;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::Step;

/// The number of elections after which a loss is no longer bad luck. With the default validity
/// factor, a replica's data is too old for a fourth.
const LOST_ELECTIONS_MAX: u32 = 2;

pub(super) struct Aftermath {
    view: View,
    paths: Paths,
    /// Whether the cluster has had the time to settle.
    is_settled: bool,
    /// The nodes whose clock, disk or address has changed, or whose messages were intercepted.
    degraded: BTreeSet<NodeNo>,
    restarted: BTreeSet<NodeNo>,
    /// The nodes that were ever stopped, paused or blocked.
    interrupted: BTreeSet<NodeNo>,
    /// The pairs of nodes whose link was ever impaired, in both orders.
    impaired_links: BTreeSet<(NodeNo, NodeNo)>,
    moved_slots: SlotSet,
    /// For each master that has not been replaced, the elections of each replica that a quorum
    /// could have voted in.
    fair_elections: BTreeMap<(NodeIx, NodeNo), u32>,
    /// The FAIL messages whose recipients have not marked the node as FAIL yet.
    pending_fails: Vec<FailMessage>,
    has_ignored_fail: bool,
    has_outbid_election: bool,
    /// The changes in each node's current batch of notices.
    batches: BTreeMap<NodeNo, BatchChanges>,
    has_lowered_epoch: bool,
    last_epoch_change: Time,
    end: Time,
}

#[derive(Default)]
struct BatchChanges {
    /// The peers whose config epoch has decreased.
    lowered: BTreeSet<NodeIx>,
    /// The masters that have gained a replica.
    followed: BTreeSet<NodeIx>,
}

struct FailMessage {
    sender: NodeNo,
    recipient: NodeNo,
    failed: NodeIx,
    due: Time,
}

impl Aftermath {
    pub(super) fn of(plan: &Plan) -> Aftermath {
        let settling_time = settling_bound(plan.longest_node_timeout())
            + crate::base::data_recovery_time(plan.restart_time());
        let trial = trial::run(&with_final_wait(plan, settling_time), &trial::full_run_options());

        let mut aftermath = Aftermath {
            view: View::default(),
            paths: Paths::new(plan.nodes.len() as u32),
            is_settled: trial.summary.ending == Ending::Done,
            degraded: BTreeSet::new(),
            restarted: BTreeSet::new(),
            interrupted: BTreeSet::new(),
            impaired_links: BTreeSet::new(),
            moved_slots: SlotSet::default(),
            fair_elections: BTreeMap::new(),
            pending_fails: Vec::new(),
            has_ignored_fail: false,
            has_outbid_election: false,
            batches: BTreeMap::new(),
            has_lowered_epoch: false,
            last_epoch_change: Time::ZERO,
            end: trial.last_fault_at + settling_time,
        };
        trial.log.replay(&mut |at, event| aftermath.apply(at, event));
        aftermath
    }

    fn apply(&mut self, at: Time, event: &RecordPayload<'_>) {
        self.expire_fail_messages(at);
        match *event {
            RecordPayload::Started { node, incarnation, .. } if incarnation > 0 => {
                self.restarted.insert(node);
            }
            RecordPayload::Exited { node, .. } | RecordPayload::Crashed { node } => {
                self.interrupted.insert(node);
            }
            RecordPayload::Fault(fault) => self.apply_fault(fault),
            RecordPayload::Notice { node, notice } => self.apply_notice(at, node, notice),
            _ => {}
        }
        self.view.apply(event);
    }

    fn apply_fault(&mut self, fault: &Fault) {
        match *fault {
            Fault::Pause(node) => {
                self.interrupted.insert(node);
            }
            Fault::Clock(node, _)
            | Fault::ClockJump(node, _)
            | Fault::Drift(node, _)
            | Fault::SlowDisk(node, _)
            | Fault::Move(node, _) => {
                self.degraded.insert(node);
            }
            Fault::Trap((from, to, _), _) => self.degraded.extend([from, to]),
            _ => {}
        }

        fault.change_paths(&mut self.paths);
        for (from, to, _) in self.paths.impaired() {
            if let Some((from, to)) = from.node().zip(to.node()) {
                self.impaired_links.extend([(from, to), (to, from)]);
            }
        }
    }

    fn apply_notice(&mut self, at: Time, node: NodeNo, notice: Notice) {
        let view = self.view.node(node);
        match notice {
            Notice::Election { epoch, .. } => {
                self.has_outbid_election |=
                    view.known().any(|id| view.config_epoch_of(id) >= epoch);
                self.count_election(node);
            }
            Notice::ConfigEpoch { node: peer, epoch }
                if view.knows(peer) && epoch < view.config_epoch_of(peer) =>
            {
                self.batches.entry(node).or_default().lowered.insert(peer);
            }
            Notice::Role { role: NodeRole::Replica(Some(master)), .. } => {
                self.batches.entry(node).or_default().followed.insert(master);
            }
            Notice::EndOfBatch => {
                let batch = self.batches.remove(&node).unwrap_or_default();
                self.has_lowered_epoch |= !batch.lowered.is_subset(&batch.followed);
            }
            Notice::Promoted { old_master, .. } => {
                self.fair_elections.retain(|&(master, _), _| master != old_master);
            }
            Notice::Fail { peer, evidence } => {
                self.pending_fails.retain(|sent| sent.recipient != node || sent.failed != peer);
                if let FailEvidence::Majority { .. } = evidence {
                    self.expect_fail_messages(at, node, peer);
                }
            }
            Notice::CurrentEpoch(_) => self.last_epoch_change = at,
            Notice::Stalled(_) | Notice::DebugSleep(_) => {
                self.interrupted.insert(node);
            }
            Notice::AdminCommandReceived(
                AdminCommand::Import(slot)
                | AdminCommand::Migrate(slot)
                | AdminCommand::SetSlotNode(slot, _),
            ) => self.moved_slots.insert(slot),
            Notice::SlotsImported { first, last, .. } => self.moved_slots.insert_run(first, last),
            _ => {}
        }
    }

    /// Counts an election if a quorum is connected to the candidate and marks its master as FAIL.
    fn count_election(&mut self, candidate: NodeNo) {
        let view = self.view.node(candidate);
        let NodeRole::Replica(Some(master)) = view.role() else { return };

        let voters = view.voters();
        let willing = voters.iter().filter_map(|&id| self.view.named(id)).filter(|&voter| {
            self.are_connected(candidate, voter)
                && self.view.node(voter).marks_failed(master)
                && !self.disputes_moved_slot(voter, candidate, master)
        });
        if willing.count() >= majority(voters.len()) {
            *self.fair_elections.entry((master, candidate)).or_default() += 1;
        }
    }

    /// Returns true if `voter` has another owner for a slot of `master` that an operator has moved.
    /// It may then rightly refuse its vote (§8.4).
    fn disputes_moved_slot(&self, voter: NodeNo, candidate: NodeNo, master: NodeIx) -> bool {
        let owner = |node: NodeNo, slot: Slot| self.view.node(node).slots().owner(slot);
        let mut claimed =
            self.moved_slots.iter().filter(|&slot| owner(candidate, slot) == Some(master));
        claimed.any(|slot| owner(voter, slot).is_some_and(|other| other != master))
    }

    fn expect_fail_messages(&mut self, at: Time, sender: NodeNo, failed: NodeIx) {
        let due = at + self.view.node(sender).node_timeout().span().half();
        for (recipient, view) in self.view.nodes() {
            let is_news = view.knows(failed) && !view.marks_failed(failed);
            if is_news && recipient != sender && self.are_connected(sender, recipient) {
                self.pending_fails.push(FailMessage { sender, recipient, failed, due });
            }
        }
    }

    /// Notes the overdue FAIL messages that no fault can have delayed.
    fn expire_fail_messages(&mut self, now: Time) {
        for FailMessage { sender, recipient, .. } in
            self.pending_fails.extract_if(.., |sent| sent.due < now)
        {
            let was_disturbed = self.impaired_links.contains(&(sender, recipient))
                || [sender, recipient]
                    .iter()
                    .any(|node| self.interrupted.contains(node) || self.degraded.contains(node));
            self.has_ignored_fail |= !was_disturbed;
        }
    }

    /// Returns true if two healthy nodes know each other, and their link is not impaired.
    fn are_connected(&self, one: NodeNo, other: NodeNo) -> bool {
        [(one, other), (other, one)].into_iter().all(|(from, to)| {
            let view = self.view.node(from);
            view.is_responsive()
                && !self.degraded.contains(&from)
                && self.view.node(to).id().is_some_and(|id| view.knows(id))
                && self.paths.between(from.into(), to.into()) == Path::default()
        })
    }

    /// Returns the connected pairs of nodes in both orders, or none unless the cluster has settled.
    fn settled_pairs(&self) -> impl Iterator<Item = (NodeNo, NodeNo)> {
        let nodes = || self.view.nodes().map(|(node, _)| node);
        let pairs = nodes().flat_map(move |one| nodes().map(move |other| (one, other)));
        pairs.filter(|&(one, other)| {
            self.is_settled && one != other && self.are_connected(one, other)
        })
    }

    pub(super) fn keeps_losing_elections(&self) -> bool {
        self.fair_elections.values().any(|&count| count > LOST_ELECTIONS_MAX)
    }

    pub(super) fn has_ignored_fail(&self) -> bool {
        self.has_ignored_fail
    }

    /// Returns true if a replica has requested votes in an epoch that it knew to be taken.
    pub(super) fn has_outbid_election(&self) -> bool {
        self.has_outbid_election
    }

    /// Returns true if a node has lowered the config epoch of a peer that has not gained a replica.
    pub(super) fn has_lowered_epoch(&self) -> bool {
        self.has_lowered_epoch
    }

    pub(super) fn has_epoch_collision(&self) -> bool {
        self.settled_pairs().any(|(one, other)| {
            self.view.is_master(one)
                && self.view.is_master(other)
                && self.view.node(one).config_epoch() == self.view.node(other).config_epoch()
        })
    }

    /// Returns true if a node is flagged although it is connected to every responsive node.
    pub(super) fn flags_connected_node(&self) -> bool {
        self.settled_pairs().any(|(observer, node)| {
            let view = self.view.node(observer);
            let Some(id) = self.view.node(node).id() else { return false };
            if !view.suspects(id) && !view.marks_failed(id) {
                return false;
            }
            self.view.nodes().all(|(peer, view)| {
                peer == node || !view.is_responsive() || self.are_connected(node, peer)
            })
        })
    }

    pub(super) fn has_diverged_epochs(&self) -> bool {
        self.settled_pairs().any(|(one, other)| {
            let view = self.view.node(one);
            // The epoch of a recent election is still spreading.
            let has_spread = self.last_epoch_change + view.node_timeout().span() < self.end;
            has_spread && view.current_epoch() != self.view.node(other).current_epoch()
        })
    }

    /// Returns true if two connected masters claim a slot that no operator has moved.
    pub(super) fn has_rival_masters(&self) -> bool {
        let claims = Vec::from_iter(self.view.nodes().map(|(_, view)| {
            let mut slots = SlotSet::default();
            for run in view.slots().runs().iter().filter(|run| Some(run.owner) == view.id()) {
                slots.insert_run(run.first, run.last);
            }
            slots.without(&self.moved_slots)
        }));
        self.settled_pairs().any(|(one, other)| {
            !claims[one.index()].intersection(&claims[other.index()]).is_empty()
        })
    }

    pub(super) fn was_moved(&self, slot: Slot) -> bool {
        self.moved_slots.contains(slot)
    }

    pub(super) fn has_restarted(&self, node: NodeNo) -> bool {
        self.restarted.contains(&node)
    }
}

/// Returns a copy of `plan` that waits instead of its final checks, which would end the run.
fn with_final_wait(plan: &Plan, wait: Span) -> Plan {
    let mut extended = plan.clone();
    let Some(last) = plan.steps.last() else { return extended };

    let is_check = |planned: &mut PlannedStep| {
        matches!(planned.step, Step::Expect(_) | Step::ExpectInvariants(_))
    };
    while extended.steps.pop_if(is_check).is_some() {}
    extended.steps.push(PlannedStep {
        at: None,
        after: None,
        duration: None,
        has_runtime_placeholders: false,
        step: Step::wait(wait),
        ..last.clone()
    });
    extended
}
