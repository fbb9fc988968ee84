//! Finds slots that are unavailable or stuck in a migration.

use crate::diagnosis::{Diagnosis, OpenSlotMove, Problem};
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::rules::majority;
use sim_store::slot::SlotSet;

impl Diagnosis {
    /// Returns the problems that currently make slots unavailable.
    pub(super) fn service(&self) -> Vec<Problem> {
        // A master with a lost address only counts as down if redis-cli also failed to reach it.
        let missing = &self.survey.missing;
        let is_missing = |id: &NodeId| missing.iter().any(|(known, _)| known == id);
        let lost = self.survey.lost.iter().filter(|id| !is_missing(id));
        let lost: Vec<&NodeId> = lost.collect();
        let of = self.shards().count();
        let down: Vec<&ListedNode> =
            self.shards().filter(|node| !node.is_up && !lost.contains(&&node.id)).collect();
        let ids = |nodes: &[&ListedNode]| nodes.iter().map(|node| node.id).collect::<Vec<NodeId>>();
        let mut troubles = Vec::new();
        let has_no_majority = !down.is_empty() && of - down.len() < majority(of);
        if has_no_majority {
            troubles.push(Problem::NoMajority { down: ids(&down), of });
        }
        let can_fail_over = |master: &&ListedNode| {
            self.replicas(master.id).any(|replica| replica.is_up && !replica.never_takes_over)
        };
        let (waiting, stuck): (Vec<&ListedNode>, Vec<&ListedNode>) =
            down.into_iter().partition(can_fail_over);
        let (held_back, stuck): (Vec<&ListedNode>, Vec<&ListedNode>) =
            stuck.into_iter().partition(|master| !self.is_lost(master));
        // These shards would stay down even with a quorum.
        troubles.extend((!stuck.is_empty()).then(|| Problem::NoHeir(ids(&stuck))));
        if !has_no_majority {
            troubles.extend((!waiting.is_empty()).then(|| Problem::NotReplacedYet(ids(&waiting))));
            troubles.extend((!held_back.is_empty()).then(|| Problem::HeldBack(ids(&held_back))));
        }
        let is_needed = |id: &&NodeId| {
            self.node(**id).is_some_and(|node| node.slots().is_some())
                || self.replicas(**id).count() > 0
        };
        troubles.extend(lost.into_iter().filter(is_needed).map(|id| Problem::LostAddress(*id)));
        let (slots, replicas) = (self.survey.unowned.clone(), self.orphans());
        match (slots.is_empty(), replicas.is_empty()) {
            (true, _) => {}
            (false, true) => troubles.push(Problem::Unowned(slots)),
            (false, false) => troubles.insert(0, Problem::Forgotten { replicas, slots }),
        }
        troubles
    }

    /// Finds migrating and importing slots. Each node lists only its own open slots, so all
    /// listings are combined.
    pub(super) fn open_slots(&self) -> Vec<Problem> {
        let mut moves: Vec<OpenSlotMove> = Vec::new();
        let entries = self.views.iter().flat_map(|view| &view.entries);
        let entries = entries.filter(|entry| !entry.open.is_empty());
        let (replicas, masters): (Vec<_>, Vec<_>) = entries.partition(|it| it.master.is_some());
        for entry in masters {
            for open in &entry.open {
                let at = moves.iter().position(|known| known.slot == open.slot);
                let at = at.unwrap_or_else(|| {
                    moves.push(OpenSlotMove { slot: open.slot, from: None, to: None });
                    moves.len() - 1
                });
                let known = &mut moves[at];
                let (own_side, other) = match open.is_importing {
                    true => (&mut known.to, &mut known.from),
                    false => (&mut known.from, &mut known.to),
                };
                *own_side = Some(entry.id);
                *other = other.or(open.other);
            }
        }
        moves.sort_unstable();
        let on_replicas = replicas.into_iter().filter_map(|entry| {
            let slots = entry.open.iter().map(|open| open.slot);
            let slots: SlotSet =
                slots.filter(|slot| moves.iter().all(|it| it.slot != *slot)).collect();
            (!slots.is_empty()).then_some(Problem::OpenOnReplica(entry.id, slots))
        });
        let on_replicas: Vec<Problem> = on_replicas.collect();
        (!moves.is_empty())
            .then_some(Problem::OpenSlots(moves))
            .into_iter()
            .chain(on_replicas)
            .collect()
    }
}
