//! Explains why no replica migrates to an orphaned master (§8.7).

use crate::trace::EventKind;
use crate::trace::why::Explainer;
use crate::trace::why::views::ViewEvidence;
use sim_core::{NodeIx, Rule};
use sim_engine::{NodeNo, NodeView, View};
use sim_node::{NodeRole, Notice};

impl Explainer<'_> {
    /// Explains why the replica that should migrate to `orphan` has not done so by event `end`.
    pub(super) fn stalled_migration(
        &self,
        view: &View,
        orphan: NodeNo,
        end: usize,
    ) -> Option<ViewEvidence> {
        let orphan_id = view.node(orphan).id()?;
        let candidate = self.migration_candidate(view, orphan)?;
        let candidate_view = view.node(candidate);
        let orphan_name = self.names.name(orphan);

        let replicas = listed_replicas(candidate_view, orphan_id);
        let obstacle = if !candidate_view.is_responsive() {
            "it is down".to_owned()
        } else if view.node(orphan).marks_failed(candidate_view.id()?) {
            "it is marked as FAIL".to_owned()
        } else if let Some(&replica) =
            replicas.iter().find(|&&replica| !candidate_view.marks_failed(replica))
        {
            format!("it counts {} as a working replica of {orphan_name}", self.name_of(replica))
        } else if replicas.is_empty() {
            let since = self.end_of_migration_target(candidate, orphan_id, end)?;
            format!(
                "it has not treated {orphan_name} as a master that needs a replica since {since}"
            )
        } else {
            return None;
        };
        Some(ViewEvidence::from_note(format!(
            "the spare replica with the lowest node ID is the one to migrate; that is {}, and {obstacle}",
            self.names.name(candidate)
        )))
    }

    /// Returns the replica that should migrate, in the view of the orphaned master.
    fn migration_candidate(&self, view: &View, orphan: NodeNo) -> Option<NodeNo> {
        let orphan_view = view.node(orphan);
        // With this rule, the next replica steps in, so there is no single candidate.
        if orphan_view.settings().version.has(Rule::ReplicaMigrationFallback) {
            return None;
        }

        // The spares are all replicas of the masters that have the most working replicas.
        let mut most_working = 0;
        let mut spares = Vec::new();
        for master in orphan_view.known() {
            let replicas = listed_replicas(orphan_view, master);
            let working =
                replicas.iter().filter(|&&replica| !orphan_view.marks_failed(replica)).count();
            if working > most_working {
                most_working = working;
                spares.clear();
            }
            if working == most_working {
                spares.extend(replicas);
            }
        }

        // Only current IDs are recorded, so the order is unknown if a spare has a former ID.
        let spares: Option<Vec<NodeNo>> = spares.into_iter().map(|id| view.named(id)).collect();
        spares?.into_iter().min_by_key(|&spare| self.trace.id(spare))
    }

    /// Describes the event that cleared the candidate's `MIGRATE_TO` flag for `orphan`. The flag is
    /// set when a master is promoted or gets a replica, and is not saved in nodes.conf.
    fn end_of_migration_target(
        &self,
        candidate: NodeNo,
        orphan: NodeIx,
        end: usize,
    ) -> Option<&'static str> {
        let mut view = self.trace.initial_view().clone();
        let mut cleared_by = None;
        for event in &self.trace.events[..end] {
            match event.kind {
                EventKind::Started(node, _) if node == candidate => {
                    cleared_by = Some("its own start")
                }
                EventKind::Notice(node, Notice::Role { node: of, .. } | Notice::Forgotten(of))
                    if node == candidate && !event.is_loaded_state =>
                {
                    let old_role = view.node(node).role_of(of);
                    let orphan_was_replica =
                        of == orphan && matches!(old_role, NodeRole::Replica(_));
                    if orphan_was_replica {
                        // Its promotion sets the flag again.
                        cleared_by = None;
                    } else if old_role == NodeRole::Replica(Some(orphan)) {
                        cleared_by = Some("that master's last replica left");
                    }
                }
                _ => {}
            }
            event.kind.apply_except_reports(&mut view);
        }
        cleared_by
    }
}

fn listed_replicas(view: &NodeView, master: NodeIx) -> Vec<NodeIx> {
    view.known().filter(|&peer| view.role_of(peer) == NodeRole::Replica(Some(master))).collect()
}
