//! Plans the first round, which reconnects nodes that restarted at new addresses.

use std::net::SocketAddr;

use crate::diagnosis::evidence::{address_in, author};
use crate::diagnosis::safety::SafetyReview;
use crate::diagnosis::staging::CopyState::{self, Current, Empty, Stale};
use crate::diagnosis::staging::{RemedyResult, Staging, StandIn};
use crate::diagnosis::{Diagnosis, Remedy, RemedyError, RemedyKind};
use crate::remedy::Action;
use sim_engine::world::Fault;
use sim_scenario::step::ProcessAction;
use sim_store::id::NodeId;
use sim_store::rng::Seed;

/// The data that the moved nodes loaded when they restarted.
struct RestartHistory {
    name: &'static str,
    masters: CopyState,
    replicas: CopyState,
}

const HISTORIES: [RestartHistory; 5] = [
    RestartHistory { name: "restarts at new addresses", masters: Current, replicas: Current },
    RestartHistory { name: "a stale replica", masters: Current, replicas: Stale },
    RestartHistory { name: "an empty replica", masters: Current, replicas: Empty },
    RestartHistory { name: "a stale master", masters: Stale, replicas: Current },
    RestartHistory { name: "an empty master", masters: Empty, replicas: Current },
];

impl Diagnosis {
    /// Returns the CLUSTER MEET commands that reconnect nodes whose addresses have changed.
    ///
    /// They are simulated once per history, that is, per assumption about the data that the moved
    /// nodes restarted with. Returns `Ok(None)` if there are no commands or they fail in any run.
    pub(super) fn reconnect(&self) -> Result<Option<Remedy>, RemedyError> {
        let moved = self.moved();
        let review = SafetyReview::new(self);
        let Ok(step) = review.approve(RemedyKind::Meet, self.meetings(&moved)) else {
            return Ok(None);
        };
        if step.actions().is_empty() {
            return Ok(None);
        }
        let actions = [&[review.hold_elections()], step.actions()].concat();

        let moved_masters = self.ids(|node| moved.contains(&node.id) && node.master().is_none());
        let has_moved_master = !moved_masters.is_empty();
        let has_moved_replica = moved_masters.len() != moved.len();

        let mut tested_histories = Vec::new();
        for (seed, history) in HISTORIES.iter().enumerate() {
            // Only a node that restarted can have loaded old data.
            let is_possible = (history.masters == Current || has_moved_master)
                && (history.replicas == Current || has_moved_replica);
            if !is_possible {
                continue;
            }

            // A master that is behind overwrites its replicas, which the safeguard warns about.
            let required = match history.masters {
                Current => RemedyResult::KeepsAllKeys,
                Stale | Empty => RemedyResult::RestoresService,
            };
            let staging = self.stage_moves(&moved, &actions, history)?;
            if staging.judge(&actions, Seed(seed as u64))? < required {
                return Ok(None);
            }
            tested_histories.push(history.name);
        }

        Ok(Remedy::new(vec![vec![step.branch().clone()]], tested_histories))
    }

    /// Stages a cluster in which the `moved` nodes restart at their listed addresses.
    fn stage_moves(
        &self,
        moved: &[NodeId],
        actions: &[Action],
        history: &RestartHistory,
    ) -> Result<Staging, RemedyError> {
        // The nodes start out at made-up addresses.
        let mut before = self.cluster().clone();
        let mut destinations = Vec::new();
        let mut disk_states = Vec::new();
        for node in before.nodes.iter_mut().filter(|node| moved.contains(&node.id)) {
            destinations.push(node.address);
            node.address = StandIn::FormerAddress.address(disk_states.len());
            let state = if node.master().is_some() { history.replicas } else { history.masters };
            disk_states.push((node.address, state));
        }

        let former_addresses: Vec<SocketAddr> =
            disk_states.iter().map(|(address, _)| *address).collect();
        let mut involved = former_addresses.clone();
        involved.extend(actions.iter().flat_map(Action::nodes));
        let mut staging = self.stage(before, &involved)?;
        staging.save_copies(&disk_states, &staging.first_slots());

        staging.mark_fault();
        staging.process(ProcessAction::Kill, &former_addresses);
        for (from, to) in former_addresses.iter().zip(destinations) {
            staging.inject(|node| Fault::Move(node, to), *from);
        }
        staging.process(ProcessAction::Start, &former_addresses);
        staging.wait_for_detection();
        Ok(staging)
    }

    /// Introduces one node to all others, which is enough for gossip to spread the new addresses.
    /// Gossip does not repair a `noaddr` entry, so each of those needs its own MEET.
    fn meetings(&self, moved: &[NodeId]) -> Vec<Action> {
        let Some(hub) = self.views.iter().find_map(author) else { return Vec::new() };

        let mut actions = Vec::new();
        for view in &self.views {
            let Some(from) = author(view).and_then(|id| self.node(id)) else { continue };
            for entry in view.entries.iter().filter(|entry| entry.id != from.id) {
                let Some(to) = self.node(entry.id).filter(|node| node.is_up) else { continue };

                let has_old_address =
                    moved.contains(&to.id) && address_in(entry) != Some(to.address);
                let is_link_broken = has_old_address || moved.contains(&from.id);
                let needs_meet = entry.flags.noaddr || (from.id == hub && is_link_broken);

                let meet = Action::Meet { from: from.address, to: to.address };
                if needs_meet && !actions.contains(&meet) {
                    actions.push(meet);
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
        actions
    }
}
