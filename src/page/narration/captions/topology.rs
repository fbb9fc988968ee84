//! The captions of elections, and of changes to roles and slots.

use crate::page::event::{PageEventKind as Kind, RoleCause};
use crate::page::narration::captions::CaptionWriter;
use crate::page::narration::distinct;
use sim_analysis::trace::formatter::Explanation;
use sim_analysis::trace::{EventKind, RowContent};
use sim_core::{Millis, Slot, SlotSet};
use sim_engine::NodeNo;
use sim_node::{Epoch, NodeRole, Notice};

impl CaptionWriter<'_> {
    pub(super) fn describe_topology(&mut self) {
        let node = self.nodes[0];
        match self.first.what {
            Kind::Candidate { delay, rank, manual, .. } => {
                self.describe_election(Millis(delay), rank, manual)
            }
            Kind::TooOld { age, allowed, .. } => {
                let age = Millis(age.unwrap_or(i64::MAX));
                self.headline(&RowContent::DataTooOld { node, age, max_age: Millis(allowed) });
                self.explain_rule();
            }
            Kind::Election { epoch, .. } => {
                self.headline(&RowContent::VotesRequested(node, Epoch(epoch)));
                self.explain(Explanation::VotesNeeded(self.state.quorum(node)));
                self.note_missed();
            }
            Kind::Vote { to, epoch, .. } => self.describe_votes(NodeNo(to), epoch),
            Kind::Denied { to, .. } => self.describe_vote_denial(node, NodeNo(to)),
            Kind::Expired { votes, needed, .. } => {
                self.headline(&RowContent::ElectionExpired { nodes: vec![node], votes, needed });
                self.explain_rule();
            }
            Kind::Promoted { over, epoch, ref voters, unexplained, .. } => {
                self.describe_promotion(NodeNo(over), Epoch(epoch), voters, unexplained);
            }
            Kind::Yields { to, .. } => {
                self.headline(&RowContent::WritesPaused(node, NodeNo(to)));
                self.explain(Explanation::WritesPaused);
            }

            Kind::Role { master: Some(master), cause, .. } => {
                self.describe_role_change(NodeNo(master), cause)
            }
            Kind::Migrated { from, to, .. } => {
                let [from, to] = [from, to].map(NodeNo);
                self.headline(&RowContent::ReplicaMigrated { node, from, to });
                self.explain(Explanation::SpareReplica { from, to });
            }
            Kind::MovesAtOnce { from, to, slots, begins: is_start, .. } => {
                let [from, to] = [from, to].map(NodeNo);
                self.headline(&RowContent::AtomicMigration { from, to, slots, is_start });
                self.explain(if is_start {
                    Explanation::AtomicMigrationFrom(from)
                } else {
                    Explanation::MigrationFailed
                });
            }
            Kind::Slots { from, .. } => self.slots(node, from),
            _ => unreachable!("no other kind of event starts a step"),
        }
    }

    fn describe_election(&mut self, delay: Millis, rank: u32, is_manual: Option<bool>) {
        let node = self.nodes[0];
        let trace = self.run.source.trace;
        if let Some(moved) = self.first.source.and_then(|event| trace.rescheduling(event)) {
            self.caption.what =
                self.run.sentence(&self.run.formatter.election_rescheduled(node, moved, delay));
            return self.explain_rule();
        }

        self.headline(&RowContent::ElectionScheduled { node, delay, rank });
        if let Some(master) = self.state.master_of(node) {
            self.explain(Explanation::ElectionDelay {
                master,
                is_immediate: delay.0 == 0,
                is_manual,
            });
        }
    }

    /// Describes all votes of the election so far, as a row of the timeline does.
    fn describe_votes(&mut self, to: NodeNo, epoch: u64) {
        if self.peers.len() == 1 {
            // The playback can be ahead of the page within an instant.
            let voters = self.state.voters_for(to, Epoch(epoch));
            let later = voters.iter().rev().take_while(|voter| !self.nodes.contains(voter)).count();
            let from = distinct(voters[..voters.len() - later].iter().copied());
            let needed = self.state.quorum(to).needed;
            self.headline(&RowContent::VotesGranted { to, epoch: Epoch(epoch), from, needed });
        } else {
            self.summary_headline();
        }
        self.explain_rule();
        self.note_missed();
    }

    fn describe_vote_denial(&mut self, node: NodeNo, to: NodeNo) {
        match self.run.event_kind(self.first) {
            Some(&EventKind::Notice(_, Notice::VoteRefused { epoch, reason, .. }))
                if self.peers.len() == 1 =>
            {
                self.headline(&RowContent::VotesDenied {
                    to,
                    epoch,
                    from: vec![node],
                    reason,
                    voted_for: None,
                });
            }
            _ => self.summary_headline(),
        }
        self.explain_rule();
        self.note_delay();
    }

    fn describe_promotion(
        &mut self,
        old_master: NodeNo,
        epoch: Epoch,
        voters: &[u32],
        is_unexplained: bool,
    ) {
        // The slot change is only reported once nodes.conf is saved.
        let node = self.nodes[0];
        let slots =
            Box::new(self.state.slots_where(node, |owner| owner == node || owner == old_master));
        let is_elected = is_unexplained || !voters.is_empty();
        self.headline(&RowContent::Promoted { node, slots, epoch, is_elected });

        if is_unexplained {
            self.explain(Explanation::NoVotesLogged);
        } else if is_elected {
            self.explain(Explanation::ElectedBy(&distinct(voters.iter().copied().map(NodeNo))));
        } else {
            self.explain_rule();
        }

        for event in self.consequences {
            if let Kind::Observed { text, .. } = &event.what {
                self.add_remark(&self.run.sentence(text));
            }
        }
    }

    fn describe_role_change(&mut self, master: NodeNo, cause: Option<RoleCause>) {
        self.headline(&RowContent::MasterChanged(self.nodes.to_vec(), master));
        let view = self.state.node(self.nodes[0]);
        if let (Some(RoleCause::Claim), NodeRole::Replica(Some(id))) = (cause, view.role()) {
            self.explain(Explanation::ConfigEpoch(master, view.config_epoch_of(id).0));
        }
        self.explain(match cause {
            Some(RoleCause::Claim) => Explanation::HigherEpochWins,
            Some(RoleCause::SubReplica) => Explanation::MasterFollowed(master),
            Some(RoleCause::Reassigned) => Explanation::Reassigned,
            None => Explanation::UnknownCause,
        });
    }

    fn slots(&mut self, node: NodeNo, mut source: Option<u32>) {
        let mut slots = Box::new(SlotSet::default());
        for event in self.events {
            let Kind::Slots { ref runs, from, .. } = event.what else { continue };
            for (first, last) in ranges(runs) {
                slots.insert_run(first, last);
            }
            if from != source {
                source = None;
            }
        }
        self.headline(&RowContent::SlotsMoved { from: source.map(NodeNo), to: Some(node), slots });

        self.explain(Explanation::OwnSlots(
            node,
            &self.state.slots_where(node, |owner| owner == node),
        ));
        let period = self.run.handovers_in(self.first.at, self.at);
        if let Some(gap) = period.and_then(|period| period.longest_gap_until(self.at)) {
            self.explain(Explanation::HandoverDowntime(gap));
        }
    }
}

fn ranges(runs: &[(u16, u16)]) -> impl Iterator<Item = (Slot, Slot)> {
    let slot = |number| Slot::new(number).expect("the number came from a slot");
    runs.iter().map(move |&(first, last)| (slot(first), slot(last)))
}
