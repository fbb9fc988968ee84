//! Explains a violation by the views of the nodes involved, and the events that set those views.

use crate::trace::format::duration;
use crate::trace::why::{ChainStep, Explainer};
use crate::trace::{EventKind, TraceEvent};
use sim_core::{SLOTS, SlotSet};
use sim_engine::{NodeNo, View, Violation, ViolationKind};
use sim_node::{NodeRole, Notice};
use sim_scenario::units::plural;

/// Recorded facts about a violation.
#[derive(Debug, Default)]
pub(super) struct ViewEvidence {
    /// Statements about the moment of the violation.
    pub(super) notes: Vec<String>,
    /// The events that led to it, in chronological order.
    pub(super) rows: Vec<ChainStep>,
}

impl ViewEvidence {
    pub(super) fn from_note(note: String) -> ViewEvidence {
        ViewEvidence { notes: vec![note], rows: Vec::new() }
    }

    pub(super) fn add_row(&mut self, event: &TraceEvent, text: String) {
        let position = self.rows.partition_point(|row| row.at <= event.at);
        let row = ChainStep { at: event.at, until: event.at, text, causes: Vec::new() };
        self.rows.insert(position, row);
    }
}

impl Explainer<'_> {
    /// Returns the facts that explain a violation, or `None` if the views do not explain it.
    pub(super) fn view_evidence(&self, violation: &Violation) -> Option<ViewEvidence> {
        use ViolationKind as Kind;

        let kind = violation.kind;
        let end = self.events_until(violation.at);
        let view = &self.view_before(end);
        match (kind, violation.nodes.as_slice()) {
            (
                Kind::ListedOwnerLacksClaim
                | Kind::UnassignedOnSomeNodes
                | Kind::OwnerDiffers
                | Kind::DownWithUnassignedSlots
                | Kind::DownWithFailingOwner
                | Kind::SlotsWithoutOwner
                | Kind::MovedSlotReverted
                | Kind::MovedSlotUnassigned
                | Kind::FailoverReverted,
                nodes,
            ) => Some(self.slot_history(violation.witness?, nodes, end)),
            (Kind::ElectedWithStaleMasterSet | Kind::FailWithStaleMasterSet, &[node, ..]) => {
                Some(self.counted_masters(view, node))
            }
            (Kind::ServedEarlyAfterStart | Kind::ServedEarlyAfterMinority, &[node]) => {
                self.short_rejoin_delay(violation, node, end)
            }
            (Kind::ClaimWithoutHigherEpoch, &[node, ..]) => {
                self.accepted_claim(view, violation, node)
            }
            (Kind::FollowsReplica, &[replica]) => self.replica_chain(view, replica, end),
            (Kind::NoReplicaMigration, &[orphan]) => self.stalled_migration(view, orphan, end),
            (Kind::OneSidedMembership, &[one, other]) => {
                self.one_sided_membership(view, one, other, end)
            }
            (Kind::ReplicaUsesWrongAddress, &[replica, master]) => {
                self.lost_address(view, replica, master, end)
            }
            _ => None,
        }
    }

    /// Returns the last notice of `node` before event `end` that satisfies `matches`.
    fn last_notice(
        &self,
        node: NodeNo,
        end: usize,
        matches: impl Fn(Notice) -> bool,
    ) -> Option<&TraceEvent> {
        let (index, _) = self.notices_of(node, end).rfind(|&(_, notice)| matches(notice))?;
        Some(&self.trace.events[index])
    }

    /// Describes the slot that `node` reassigned to a claimant without a higher config epoch.
    fn accepted_claim(
        &self,
        view: &View,
        violation: &Violation,
        node: NodeNo,
    ) -> Option<ViewEvidence> {
        let batch_start =
            self.trace.events.iter().position(|event| event.event == violation.event)?;
        let old_view = self.view_before(batch_start);
        let batch = self.trace.events[batch_start..]
            .iter()
            .take_while(|event| event.event == violation.event);

        for event in batch {
            let EventKind::Notice(
                actor,
                Notice::Slots { first: slot, from: Some(from), to: Some(to), .. },
            ) = event.kind
            else {
                continue;
            };
            let old_epoch = old_view.node(node).config_epoch_of(from);
            let new_epoch = view.node(node).config_epoch_of(to);
            if actor == node && new_epoch <= old_epoch {
                return Some(ViewEvidence::from_note(format!(
                    "{} reassigns slot {slot} from {} (config epoch {old_epoch}) to {} (config \
                     epoch {new_epoch})",
                    self.names.name(node),
                    self.name_of(from),
                    self.name_of(to)
                )));
            }
        }
        None
    }

    /// Lists the masters that `node` counts for a quorum, and counts the slots that none of them owns.
    fn counted_masters(&self, view: &View, node: NodeNo) -> ViewEvidence {
        let node_view = view.node(node);
        let masters = node_view.voters();
        let mut covered = SlotSet::default();
        for run in node_view.slots().runs().iter().filter(|run| masters.contains(&run.owner)) {
            covered.insert_run(run.first, run.last);
        }

        let names: Vec<&str> = masters.iter().map(|&master| self.name_of(master)).collect();
        let mut note = format!(
            "{} lists {} with slots",
            self.names.name(node),
            plural(masters.len(), "master")
        );
        if !names.is_empty() {
            note += &format!(" ({})", names.join(", "));
        }
        let uncovered = usize::from(SLOTS) - usize::from(covered.len());
        if uncovered > 0 {
            note += &format!(", and no master for {}", plural(uncovered, "slot"));
        }
        ViewEvidence::from_note(note)
    }

    /// Describes how soon `node` served clients after starting or after being in a minority.
    fn short_rejoin_delay(
        &self,
        violation: &Violation,
        node: NodeNo,
        end: usize,
    ) -> Option<ViewEvidence> {
        if self.trace.events.first().is_none_or(|first| violation.at < first.at) {
            let note = "the delay is cut short while the cluster first starts, before the script";
            return Some(ViewEvidence::from_note(note.to_owned()));
        }

        let is_startup_delay = violation.kind == ViolationKind::ServedEarlyAfterStart;
        let delay_start = self.trace.events[..end].iter().rfind(|event| match event.kind {
            EventKind::Started(started, _) => is_startup_delay && started == node,
            EventKind::Notice(actor, Notice::State { ok: false, .. }) => {
                !is_startup_delay && actor == node
            }
            _ => false,
        })?;

        let name = self.names.name(node);
        let waited = duration(violation.at.since(delay_start.at));
        let note = if is_startup_delay {
            format!("{name} serves clients {waited} after it started, without the startup delay")
        } else {
            format!(
                "{name} refuses clients for {waited} in all, but does not wait for the rejoin \
                 delay once it reaches a majority again"
            )
        };
        Some(ViewEvidence::from_note(note))
    }

    /// Describes a replica that follows another replica, and the role changes that led to this.
    fn replica_chain(&self, view: &View, replica: NodeNo, end: usize) -> Option<ViewEvidence> {
        let NodeRole::Replica(Some(followed_id)) = view.node(replica).role() else { return None };
        let followed = view.named(followed_id)?;
        let NodeRole::Replica(Some(master_id)) = view.node(followed).role() else { return None };

        let name = self.names.name(replica);
        let followed_name = self.names.name(followed);
        let view_text = if view.node(replica).role_of(followed_id) == NodeRole::Master {
            "still lists it as a master"
        } else {
            "lists it as a replica, but does not switch"
        };
        let mut evidence = ViewEvidence::from_note(format!(
            "{name} follows {followed_name}, which is a replica of {}; {name} {view_text}",
            self.name_of(master_id)
        ));

        for (node, master) in [(replica, followed_id), (followed, master_id)] {
            let change =
                Notice::Role { node: view.node(node).id()?, role: NodeRole::Replica(Some(master)) };
            if let Some(event) = self.last_notice(node, end, |notice| notice == change) {
                let node = self.names.name(node);
                evidence.add_row(
                    event,
                    format!("{node} becomes a replica of {}", self.name_of(master)),
                );
            }
        }
        let demotion = Notice::Role { node: followed_id, role: NodeRole::Replica(Some(master_id)) };
        if let Some(event) = self.last_notice(replica, end, |notice| notice == demotion) {
            evidence.add_row(event, format!("{name} learns that {followed_name} is a replica"));
        }
        Some(evidence)
    }

    /// Describes two nodes of which only one knows the other.
    fn one_sided_membership(
        &self,
        view: &View,
        one: NodeNo,
        other: NodeNo,
        end: usize,
    ) -> Option<ViewEvidence> {
        // `unknown_node` knows `unaware`, but is missing from its node table.
        let (unknown_node, unaware) =
            if view.node(one).knows(view.node(other).id()?) { (one, other) } else { (other, one) };
        let unknown_id = view.node(unknown_node).id()?;
        let unaware_id = view.node(unaware).id()?;
        let unknown_name = self.names.name(unknown_node);
        let unaware_name = self.names.name(unaware);

        let added =
            self.last_notice(unaware, end, |notice| notice == Notice::NodeAdded(unknown_id));
        let was_known = added.is_some()
            || self
                .view_before(self.annotations.first_action.min(end))
                .node(unaware)
                .knows(unknown_id);
        let state = if was_known { "no longer lists" } else { "has never added" };
        let mut evidence = ViewEvidence::from_note(format!(
            "{unknown_name} knows {unaware_name}, but {unaware_name} {state} the current ID of {unknown_name}"
        ));

        let mut peers = view.node(unaware).known().filter_map(|peer| view.named(peer));
        if !peers.any(|peer| view.node(peer).knows(unknown_id)) {
            evidence.notes.push(format!(
                "no peer of {unaware_name} knows that ID, so gossip cannot introduce it"
            ));
        }

        if let Some(event) = added {
            evidence.add_row(event, format!("{unaware_name} discovers {unknown_name}"));
        }
        if let Some(event) =
            self.last_notice(unknown_node, end, |notice| notice == Notice::NodeAdded(unaware_id))
        {
            evidence.add_row(event, format!("{unknown_name} discovers {unaware_name}"));
        }
        Some(evidence)
    }

    /// Describes the last time before event `end` that `replica` flagged its master `noaddr`.
    fn lost_address(
        &self,
        view: &View,
        replica: NodeNo,
        master: NodeNo,
        end: usize,
    ) -> Option<ViewEvidence> {
        let master_id = view.node(master).id()?;
        let event = self.last_notice(
            replica,
            end,
            |notice| matches!(notice, Notice::AddressLost { peer, .. } if peer == master_id),
        )?;

        let replica = self.names.name(replica);
        let master = self.names.name(master);
        let mut evidence = ViewEvidence::default();
        evidence.add_row(
            event,
            format!(
                "{replica} finds another ID at the address that it has for {master}, and flags \
             {master} `noaddr`"
            ),
        );
        Some(evidence)
    }
}
