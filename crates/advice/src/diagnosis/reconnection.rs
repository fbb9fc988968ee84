//! Plans the first round, which reconnects nodes that restarted at new addresses.

use std::net::SocketAddr;

use crate::diagnosis::advice::append_new;
use crate::diagnosis::evidence::{address_in, queried_node};
use crate::diagnosis::safety::{SafetyReview, has_only_copy};
use crate::diagnosis::setup::CopyState;
use crate::diagnosis::setup::CopyState::{Current, Empty, Stale};
use crate::diagnosis::setup::{HistorySetup, PlaceholderAddress};
use crate::diagnosis::shards::GOSSIP_SECS;
use crate::diagnosis::{Diagnosis, RemedyError, RemedyKind, TestedRemedy};
use crate::remedy::{Action, FailoverOption};
use sim_core::{NodeId, Seed};
use sim_engine::Fault;
use sim_scenario::argv;
use sim_scenario::listing::{ListedNode, is_synthetic};
use sim_scenario::step::ProcessAction;

/// The data that the moved replicas loaded. A check rules out a master that is behind its replica.
const HISTORIES: [(&str, CopyState); 3] = [
    ("restarts at new addresses", Current),
    ("a stale replica", Stale),
    ("an empty replica", Empty),
];

impl Diagnosis {
    /// Returns the commands that restore the bus and replication links after a change of addresses,
    /// or `Ok(None)` if there are none or they fail in any history.
    pub(super) fn reconnect(&self) -> Result<Option<TestedRemedy>, RemedyError> {
        let rescuers = self.replicas_of_wiped_masters();
        let takeovers = Vec::from_iter(
            rescuers.iter().map(|node| Action::Failover(node.address, FailoverOption::Takeover)),
        );
        let meetings = self.meet_actions(&self.moved_nodes());
        let kind = if meetings.is_empty() { RemedyKind::Replicate } else { RemedyKind::Meet };
        let links = [meetings, self.repoint_actions(&rescuers)].concat();
        if links.is_empty() {
            return Ok(None);
        }

        let review = SafetyReview::new(self).with_successors(&rescuers);
        let mut actions = vec![review.block_elections()];
        let mut steps = Vec::new();
        for (kind, part) in [(RemedyKind::TakeOver, takeovers), (kind, links)] {
            actions.extend_from_slice(&part);
            match review.approve(kind, part) {
                Ok(step) if step.actions().is_empty() => {}
                Ok(step) => steps.push(vec![step.branch().clone()]),
                Err(step) => return Ok(TestedRemedy::new(vec![vec![step.branch()]], Vec::new())),
            }
        }

        // A check must not end the plan between a takeover and the MEETs.
        if let [first, second] = &mut steps[..] {
            let checks =
                second[0].safeguards.extract_if(.., |guard| guard.election_blocks.is_empty());
            first[0].safeguards.extend(checks);
        }

        for (seed, (_, replicas)) in (0..).zip(HISTORIES) {
            let setup = self.set_up_moves(&rescuers, &actions, replicas)?;
            if !setup.is_repaired_by(&actions, Seed(seed))? {
                return Ok(None);
            }
        }
        Ok(TestedRemedy::new(steps, HISTORIES.map(|(name, _)| name).to_vec()))
    }

    /// Returns the disconnected replicas whose INFO shows another address than their master has.
    pub(crate) fn misdirected_replicas(&self) -> Vec<NodeId> {
        self.matching_ids(|node| {
            let (Some(info), Some(master)) = (&node.facts.info, self.master_of(node)) else {
                return false;
            };
            let ip = master.address.ip();
            let differs = info.master_address.is_some_and(|address| address.ip() != ip);
            differs && !is_synthetic(ip) && master.is_up && info.is_link_up == Some(false)
        })
    }

    /// Returns the running masters whose replicas may still use an old address.
    fn moved_masters(&self) -> impl Iterator<Item = &ListedNode> {
        let mut moved = self.moved_nodes();
        moved.extend(self.misdirected_replicas().iter().filter_map(|id| self.node(*id)?.master()));
        self.shards().filter(move |master| master.is_up && moved.contains(&master.id))
    }

    /// Returns the best replica of each master that has lost all of its keys in the move.
    pub(crate) fn replicas_of_wiped_masters(&self) -> Vec<&ListedNode> {
        let mut rescuers = Vec::new();
        for master in self.moved_masters() {
            let copies = self.live_replicas(master.id).filter(|node| has_only_copy(node, master));
            rescuers.extend(
                copies.max_by_key(|node| {
                    node.facts.info.as_ref().map(|info| (info.offset, info.keys))
                }),
            );
        }
        rescuers
    }

    /// A replica that learns its master's address from gossip keeps replicating from the old one,
    /// until it gets CLUSTER REPLICATE.
    fn repoint_actions(&self, rescuers: &[&ListedNode]) -> Vec<Action> {
        let mut actions = Vec::new();
        for old in self.moved_masters() {
            let successor = rescuers.iter().find(|node| node.master() == Some(old.id));
            let master = successor.unwrap_or(&old).id;
            for node in self.live_replicas(old.id).chain([old]).filter(|node| node.id != master) {
                actions.push(Action::Replicate { node: node.address, master });
            }
        }
        let awaits_gossip = !self.moved_nodes().is_empty() || !rescuers.is_empty();
        if awaits_gossip && !actions.is_empty() {
            actions.insert(0, Action::Sleep(GOSSIP_SECS));
        }
        actions
    }

    /// Stages a cluster in which the moved nodes restart at their listed addresses.
    fn set_up_moves(
        &self,
        rescuers: &[&ListedNode],
        actions: &[Action],
        replicas: CopyState,
    ) -> Result<HistorySetup, RemedyError> {
        let mut moved = [self.moved_nodes(), self.misdirected_replicas()].concat();
        moved.extend(self.moved_masters().map(|master| master.id));

        // The nodes start out at made-up addresses.
        let mut before = self.cluster().clone();
        let mut destinations = Vec::new();
        let mut disk_states = Vec::new();
        for node in before.nodes.iter_mut().filter(|node| moved.contains(&node.id)) {
            destinations.push(node.address);
            node.address = PlaceholderAddress::FormerAddress.address(disk_states.len());
            let state = match node.master() {
                None if rescuers.iter().any(|replica| replica.master() == Some(node.id)) => Empty,
                Some(_) if rescuers.iter().all(|replica| replica.id != node.id) => replicas,
                _ => Current,
            };
            disk_states.push((node.address, state));
        }

        let former_addresses: Vec<SocketAddr> =
            disk_states.iter().map(|(address, _)| *address).collect();
        let mut involved = former_addresses.clone();
        involved.extend(actions.iter().flat_map(Action::nodes));
        let mut setup = self.begin_setup(before, &involved)?;
        setup.save_copies(&disk_states, &setup.first_slots());

        setup.mark_fault();
        setup.push_process_action(ProcessAction::Kill, &former_addresses);
        for (from, to) in former_addresses.iter().zip(destinations.clone()) {
            setup.inject(|node| Fault::Move(node, to), *from);
        }
        setup.push_process_action(ProcessAction::Start, &former_addresses);
        setup.wait_for_detection();

        if self.moved_nodes().is_empty() {
            // The bus has been reconnected already.
            for to in &destinations[1..] {
                setup.send(&destinations[..1], &argv!["cluster", "meet", to.ip(), to.port()]);
            }
            setup.wait_for_detection();
        }
        Ok(setup)
    }

    /// Introduces one node to all others, which is enough for gossip to spread the new addresses.
    /// Gossip does not repair a `noaddr` entry, so each of those needs its own MEET.
    fn meet_actions(&self, moved: &[NodeId]) -> Vec<Action> {
        let Some(hub) = self.views.iter().find_map(queried_node) else { return Vec::new() };

        let mut actions = Vec::new();
        for view in &self.views {
            let Some(from) = queried_node(view).and_then(|id| self.node(id)) else { continue };
            for entry in view.entries.iter().filter(|entry| entry.id != from.id) {
                let Some(to) = self.node(entry.id).filter(|node| node.is_up) else { continue };

                let has_old_address =
                    moved.contains(&to.id) && address_in(entry) != Some(to.address);
                let is_link_broken = has_old_address || moved.contains(&from.id);
                let needs_meet = entry.flags.noaddr || (from.id == hub && is_link_broken);

                if needs_meet {
                    append_new(
                        &mut actions,
                        &[Action::Meet { from: from.address, to: to.address }],
                    );
                }
            }
        }

        // If the hub's listing shows no broken link, introduce the hub to every moved node anyway.
        if actions.is_empty()
            && let Some(hub) = self.node(hub)
        {
            for node in moved.iter().filter_map(|id| self.node(*id)) {
                actions.push(Action::Meet { from: hub.address, to: node.address });
            }
        }

        // A node only learns its own address from a MEET that it receives.
        if let Some(&Action::Meet { from, to }) = actions.first()
            && moved.contains(&hub)
            && self.live_replicas(hub).next().is_none()
        {
            append_new(&mut actions, &[Action::Meet { from: to, to: from }]);
        }

        // REPLICATE needs the master's new address, and gossip has no deadline.
        for master in self.moved_masters().filter(|master| moved.contains(&master.id)) {
            for replica in self.live_replicas(master.id) {
                append_new(
                    &mut actions,
                    &[Action::Meet { from: replica.address, to: master.address }],
                );
            }
        }
        actions
    }
}
