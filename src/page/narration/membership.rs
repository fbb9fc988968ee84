//! Chooses the words for each node's membership, from the same events that the picture shows.

use std::collections::{BTreeMap, BTreeSet};

use crate::page::event::PageEventKind;
use crate::page::membership::{MembershipStatus, PageMembership};
use crate::page::narration::NarrationInput;
use sim_analysis::trace::Playback;
use sim_analysis::trace::formatter::{EventFormatter, MembershipPhrase, StatusMessage};
use sim_engine::NodeNo;
use sim_node::NodeRole;

#[derive(Clone, Copy)]
struct MembershipChange<'a> {
    /// The number of the page's events that have happened by then.
    count: usize,
    membership: &'a PageMembership,
    phrase: MembershipPhrase,
}

pub(super) struct Memberships<'a> {
    changes: BTreeMap<NodeNo, Vec<MembershipChange<'a>>>,
    /// The phrase of each membership change that gets a caption, by event index.
    pub(super) captions: BTreeMap<usize, MembershipPhrase>,
}

impl<'a> Memberships<'a> {
    pub(super) fn of(input: &NarrationInput<'a>) -> Memberships<'a> {
        let opening = input.initial_state.otherwise.iter().map(|event| (0, event));
        let later = (1..).zip(input.events.iter().map(|event| &event.what));

        let mut all = Memberships { changes: BTreeMap::new(), captions: BTreeMap::new() };
        let mut former_members = BTreeSet::new();
        for (count, event) in opening.chain(later) {
            let PageEventKind::Membership { node, membership } = event else { continue };
            let node = NodeNo(*node);
            let phrase = phrase_for(membership, former_members.contains(&node));
            if matches!(membership.status, MembershipStatus::Member | MembershipStatus::Leaving) {
                former_members.insert(node);
            }

            // A node that starts with a prepared nodes.conf is a member without having joined.
            let changes = all.changes.entry(node).or_default();
            let before = changes.last().map(|change| change.phrase);
            let is_news = before.map_or(phrase != MembershipPhrase::Joined, |it| it != phrase);
            if count > 0 && is_news {
                all.captions.insert(count - 1, phrase);
            }
            changes.push(MembershipChange { count, membership, phrase });
        }
        all
    }

    fn latest(&self, node: NodeNo, count: usize) -> Option<MembershipChange<'a>> {
        let changes = self.changes.get(&node)?;
        changes[..changes.partition_point(|change| change.count <= count)].last().copied()
    }

    /// Returns the phrase for a node after `count` events.
    pub(super) fn phrase(&self, node: NodeNo, count: usize) -> MembershipPhrase {
        self.latest(node, count).map_or(MembershipPhrase::Outside, |change| change.phrase)
    }

    /// Returns true if a node is no part of a cluster after `count` events.
    pub(super) fn is_outside(&self, node: NodeNo, count: usize) -> bool {
        let status = self.latest(node, count).map(|change| change.membership.status);
        status.is_none_or(|status| status == MembershipStatus::Outside)
    }

    /// Returns a sentence on the node tables that give some nodes their phrase after `count` events.
    pub(super) fn explain(
        &self,
        nodes: &[NodeNo],
        count: usize,
        playback: &Playback<'_>,
        formatter: &EventFormatter<'_>,
    ) -> Option<String> {
        if nodes.iter().all(|&node| self.is_outside(node, count) && is_alone(playback, node)) {
            return Some(formatter.describe_status(StatusMessage::Alone(nodes)));
        }

        let node = *nodes.first()?;
        let membership = self.latest(node, count)?.membership;
        let [known_to, unknown_to, lacks] =
            [&membership.known_to, &membership.unknown_to, &membership.lacks]
                .map(|numbers| Vec::from_iter(numbers.iter().copied().map(NodeNo)));
        Some(formatter.describe_status(match membership.status {
            MembershipStatus::Joining if !unknown_to.is_empty() => {
                StatusMessage::NotKnownYet(&unknown_to, &nodes[..1])
            }
            MembershipStatus::Joining if !lacks.is_empty() => {
                StatusMessage::NotKnownYet(&nodes[..1], &lacks)
            }
            MembershipStatus::Leaving if !known_to.is_empty() => {
                StatusMessage::StillKnown(&known_to, node)
            }
            _ => return None,
        }))
    }
}

fn phrase_for(membership: &PageMembership, has_been_member: bool) -> MembershipPhrase {
    match membership.status {
        MembershipStatus::Member => MembershipPhrase::Joined,
        MembershipStatus::Joining => MembershipPhrase::Joining,
        MembershipStatus::Leaving if membership.unknown_to.is_empty() => MembershipPhrase::Leaving,
        MembershipStatus::Leaving => MembershipPhrase::BeingForgotten,
        MembershipStatus::Outside if !membership.old_id_known_to.is_empty() => {
            MembershipPhrase::NewId
        }
        MembershipStatus::Outside if has_been_member => MembershipPhrase::Removed,
        MembershipStatus::Outside => MembershipPhrase::Outside,
    }
}

fn is_alone(playback: &Playback<'_>, node: NodeNo) -> bool {
    let view = playback.node(node);
    // A node has no role until it has read its nodes.conf.
    let is_up = view.is_responsive() && view.role() != NodeRole::Unknown;
    is_up && view.known().all(|id| Some(id) == view.id()) && view.slots().runs().is_empty()
}
