//! Recognises input that cannot support a plan, and asks for what is missing.

use crate::diagnosis::evidence::queried_node;
use crate::diagnosis::setup::PlaceholderAddress;
use crate::diagnosis::shards::{BrokenShard, MasterSymptom};
use crate::diagnosis::{AdviceBranch, Diagnosis, Problem, RemedyKind};
use crate::remedy::NodeAccess;
use sim_core::{NodeId, SLOTS};
use sim_scenario::argv;
use sim_scenario::listing::{EvidenceKind, ListedHealth, ListedNode};

impl Diagnosis {
    /// Returns a request if any repair would rest on guessed roles, slots or states.
    pub(super) fn request_if_guessed(&self, shards: &[BrokenShard]) -> Option<AdviceBranch> {
        if self.cluster().nodes.iter().any(|node| self.is_guessed(node))
            || self.lacks_full_listing()
        {
            return Some(self.request_cluster_nodes(RemedyKind::CollectNodeIds, None, &[]));
        }

        let shell = self.command_formatter();
        if self.may_be_excerpt() {
            let queried = self.node(self.views.iter().find_map(queried_node)?)?;
            let command = shell.command(queried.address, &argv!["cluster", "info"]);
            return Some(AdviceBranch::new(RemedyKind::CollectListing, vec![command]));
        }

        // Only a replica itself still knows which of several forgotten masters it had.
        let forgotten = shards.iter().filter(|shard| shard.symptom == MasterSymptom::Forgotten);
        if forgotten.clone().count() > 1 {
            let replicas = forgotten.flat_map(|shard| &shard.live_replicas);
            let commands =
                replicas.map(|node| shell.command(node.address, &argv!["cluster", "nodes"]));
            return Some(AdviceBranch::new(RemedyKind::CollectNodeIds, commands.collect()));
        }
        None
    }

    /// Returns the command that collects INFO from all nodes, if the input has none.
    pub(crate) fn info_request(&self) -> Option<String> {
        let lacks_info = self.cluster().nodes.iter().all(|node| node.facts.info.is_none());
        self.cluster_call_command(&argv!["info"]).filter(|_| lacks_info)
    }

    /// Returns the commands that collect the listing and the INFO of every node.
    pub(crate) fn full_check_requests(&self) -> Vec<String> {
        let commands = [argv!["cluster", "nodes"].to_vec(), argv!["info"].to_vec()];
        commands.iter().filter_map(|command| self.cluster_call_command(command)).collect()
    }

    fn cluster_call_command(&self, command: &[String]) -> Option<String> {
        // `--cluster call` uses the addresses in the entry node's listing, so it misses moved nodes.
        let via = self.entry_point().filter(|_| self.moved_nodes().is_empty())?;
        Some(self.command_formatter().cluster_manager_command("call", &[via], command, false))
    }

    /// Returns true if every listing is known to lack lines or not to show the current state.
    fn lacks_full_listing(&self) -> bool {
        let fewest_known = self.signals.iter().filter_map(|signal| match signal.kind {
            EvidenceKind::KnownNodes(count) => Some(count),
            _ => None,
        });
        let fewest_known = fewest_known.min().unwrap_or(0);

        let has_full_listing = self.views.iter().any(|view| {
            view.shows_current_state()
                && !view.lacks_own_entry()
                && view.filter.is_none()
                && (!view.has_epochs() || view.entries.len() >= fewest_known)
        });
        !self.views.is_empty() && !has_full_listing
    }

    /// Returns true if the only listing lacks so many slots that lines may not have been pasted.
    pub(crate) fn may_be_excerpt(&self) -> bool {
        if !self.may_be_incomplete() || self.may_hide_owners() || self.shards().next().is_none() {
            return false;
        }
        // A replica without a master accounts for one missing shard.
        let unowned = &self.merged.unowned;
        unowned.len() > SLOTS / 2
            || (self.is_shard_sized(unowned) && self.replicas_of_unknown_master().is_empty())
    }

    /// Returns a request for another listing, if a problem cannot be judged without one.
    pub(crate) fn listing_request(&self, problem: &Problem) -> Option<AdviceBranch> {
        let (queried, suspects): (Option<NodeId>, &[NodeId]) = match problem {
            Problem::IsolatedNode(id) => (Some(*id), &[]),
            Problem::LostAddress(_) if self.may_have_outdated_addresses() => {
                (self.views.iter().find_map(queried_node), &[])
            }
            Problem::Suspected { queried: asked, suspects } => (*asked, suspects),
            Problem::NoReplica(masters) if self.may_hide_replicas() => (None, masters),
            Problem::UnownedSlots(_) if self.may_hide_owners() => (None, &[]),
            _ => return None,
        };
        Some(self.request_cluster_nodes(RemedyKind::CollectListing, queried, suspects))
    }

    /// Returns the commands that get another node's view, unless every running node has a listing.
    pub(crate) fn request_for_another_view(&self) -> Vec<String> {
        let queried_nodes = Vec::from_iter(self.views.iter().filter_map(queried_node));
        if self.matching_ids(|node| node.is_up && !queried_nodes.contains(&node.id)).is_empty() {
            return Vec::new();
        }

        // A suspect may not answer, and a node that has been queried adds nothing.
        let queried = queried_nodes.first().copied();
        let avoided = self.matching_ids(|node| {
            Some(node.id) != queried
                && (self.merged.suspected.contains(&node.id) || queried_nodes.contains(&node.id))
        });
        self.request_cluster_nodes(RemedyKind::CollectListing, queried, &avoided).commands
    }

    /// Returns true if only one node's view speaks against the masters without an address. Unlike
    /// FAIL, `noaddr` needs no quorum, so they may be serving at other addresses.
    pub(crate) fn may_have_outdated_addresses(&self) -> bool {
        let lost = self.matching_ids(|node| {
            node.slots().is_some() && self.merged.without_address.contains(&node.id)
        });
        let is_unconfirmed = self.entries().any(|entry| {
            lost.contains(&entry.id)
                && entry.flags.noaddr
                && entry.flags.health != ListedHealth::Failed
        });
        let are_most_lost = lost.len() > 1 && lost.len() * 2 >= self.shards().count();
        self.views.len() == 1 && self.non_members.is_empty() && (is_unconfirmed || are_most_lost)
    }

    /// Returns true if no listing has an entry for the node, so that its role and slots are guesses.
    pub(crate) fn is_guessed(&self, node: &ListedNode) -> bool {
        !node.is_up && node.facts.is_id_assumed && self.entries().all(|entry| entry.id != node.id)
    }

    /// Requests CLUSTER NODES from a node other than `queried`, preferably not one of `suspects`.
    pub(super) fn request_cluster_nodes(
        &self,
        kind: RemedyKind,
        queried: Option<NodeId>,
        suspects: &[NodeId],
    ) -> AdviceBranch {
        let others =
            self.cluster().nodes.iter().filter(|node| node.is_up && Some(node.id) != queried);
        let other = others.min_by_key(|node| (suspects.contains(&node.id), node.slots().is_none()));

        // If all others are suspects, only a failed connection to each shows that it is down.
        let mut shell = self.command_formatter();
        if queried.is_some() && other.is_some_and(|node| suspects.contains(&node.id)) {
            let nodes = suspects.iter().filter_map(|id| self.node(*id));
            let commands =
                nodes.map(|node| shell.command(node.address, &argv!["cluster", "nodes"]));
            return AdviceBranch::new(kind, commands.collect());
        }

        // If no other node is known, the operator has to fill in the host.
        let member = PlaceholderAddress::AbsentNode.address(0);
        let port = self.cluster().nodes.first().map_or(6_379, |node| node.address.port());
        shell.alias(member, NodeAccess { host: "MEMBER".to_owned(), port, pod: None });

        let address = other.map_or(member, |node| node.address);
        AdviceBranch::new(kind, vec![shell.command(address, &argv!["cluster", "nodes"])])
    }
}
