//! Explains why a replica did not get enough votes (§8.4).

use crate::story::Act;
use crate::story::narration::verb;
use crate::story::why::no_failover::{Blocker, Candidacy};
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::Notice;
use sim_node::effect::notice::{Denial, NodeRole};
use sim_store::rules::majority;

impl Candidacy<'_, '_> {
    /// Explains why the replica was ineligible for failover or lost its election in `event`.
    pub(super) fn refused(&self, event: usize) -> Blocker {
        let story = self.explainer.story;
        let Act::Notice(_, Notice::ElectionExpired { epoch, votes, needed }) =
            story.turns[event].act
        else {
            // The notice of an ineligible replica already contains the reason.
            return Blocker { because: None, events: vec![event] };
        };

        // Collect the voters' decisions in this election.
        let view = self.explainer.view_before(event);
        let candidate = view.node(self.replica).id();
        let denials = self.notices(self.begin, |_, notice| match notice {
            Notice::VoteRefused { to, epoch: requested, .. } => {
                Some(to) == candidate && requested == epoch
            }
            _ => false,
        });
        let grants = self.notices(self.begin, |_, notice| match notice {
            Notice::Vote { to, epoch: requested } => Some(to) == candidate && requested == epoch,
            _ => false,
        });

        let voters = self.voters_left(&view);
        let because = if voters.len() < needed as usize {
            self.too_few_voters(&view, voters.len(), needed)
        } else if let Some(reason) = self.why_votes_are_missing(&voters, &grants, &denials) {
            format!("it got only {votes} of the {needed} votes needed: {reason}")
        } else {
            format!("it got only {votes} of the {needed} votes needed")
        };
        Blocker::new(because, denials.into_iter().chain([event]).collect())
    }

    /// Names the voters that did not receive the request, or that had forgotten the master.
    fn why_votes_are_missing(
        &self,
        voters: &[NodeNo],
        grants: &[usize],
        denials: &[usize],
    ) -> Option<String> {
        let events = &self.explainer.story.turns;
        let voted: Vec<_> = grants.iter().filter_map(|&grant| events[grant].act.node()).collect();
        let silent: Vec<_> = voters.iter().copied().filter(|node| !voted.contains(node)).collect();
        if denials.is_empty() && !silent.is_empty() {
            let names = self.explainer.names.list(&silent);
            return Some(format!("{names} did not receive its request"));
        }

        let mut unaware = Vec::new();
        for &denial in denials {
            if let Act::Notice(voter, Notice::VoteRefused { why: Denial::MasterUnknown, .. }) =
                events[denial].act
            {
                unaware.push(voter);
            }
        }
        self.forgotten_by(&unaware).map(|(text, _)| text)
    }

    /// Describes the votes that the replica counted in the last election among `events`, and
    /// returns the request and the replies. Returns `None` if there was none, or if it had a
    /// quorum.
    pub(super) fn votes_in_last_election(&self, events: &[usize]) -> Option<(String, Vec<usize>)> {
        let story = self.explainer.story;
        let (request, epoch) =
            events.iter().rev().find_map(|&index| match story.turns[index].act {
                Act::Notice(_, Notice::Election { epoch, .. }) => Some((index, epoch)),
                _ => None,
            })?;
        let view = self.explainer.view_before(request);
        let replica_view = view.node(self.replica);

        let mut evidence = vec![request];
        let mut received = 0;
        for index in request..self.end {
            let Act::Notice(node, notice) = story.turns[index].act else { continue };
            match notice {
                Notice::VoteReceived { votes, .. } if node == self.replica => {
                    received = votes as usize;
                    evidence.push(index);
                }
                Notice::VoteRefused { to, epoch: refused_epoch, .. }
                    if Some(to) == replica_view.id() && refused_epoch == epoch =>
                {
                    evidence.push(index)
                }
                // A vote that arrives after this cannot promote the replica.
                Notice::FailCleared(about) if node == self.replica && about == self.master_id => {
                    break;
                }
                _ => {}
            }
        }

        let needed = majority(replica_view.voters().len());
        if received >= needed {
            return None;
        }
        Some((format!("only {received} of the {needed} votes needed"), evidence))
    }

    /// Returns the voting masters that are still running.
    fn voters_left(&self, view: &View) -> Vec<NodeNo> {
        let voters = view.node(self.replica).voters();
        let voters = voters.iter().filter_map(|&name| self.explainer.story.node(name));
        voters.filter(|&node| view.node(node).is_responsive()).collect()
    }

    /// Explains that too few voting masters are running. Also lists any masters that are up but
    /// have no slots, since they cannot vote.
    fn too_few_voters(&self, view: &View, voters_left: usize, needed: u32) -> String {
        let replica_view = view.node(self.replica);
        let slotless_masters = view.nodes().filter(|(_, node_view)| {
            let has_slots = node_view.id().is_none_or(|id| replica_view.owns_slots(id));
            node_view.is_responsive() && node_view.role() == NodeRole::Master && !has_slots
        });
        let slotless_masters: Vec<NodeNo> = slotless_masters.map(|(node, _)| node).collect();
        let list = self.explainer.names.list(&slotless_masters);
        match slotless_masters.len() {
            0 => {
                let are = verb(voters_left, "is", "are");
                let voter_count = replica_view.voters().len();
                format!(
                    "only {voters_left} of {voter_count} masters {are} left to vote, \
                     and the quorum is {needed}"
                )
            }
            1 => format!("{list} has no slots, and only masters with slots vote"),
            _ => format!("{list} have no slots, and only masters with slots vote"),
        }
    }
}
