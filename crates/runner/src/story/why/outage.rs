//! Explains why an outage lasts until the end of the run, and suggests a fix.

use crate::story::Act;
use crate::story::narration::the_slots;
use crate::story::timeline::annotations::slots_of;
use crate::story::why::Explainer;
use crate::story::why::target::ConditionInterval;
use sim_engine::network::NodeNo;
use sim_engine::world::View;
use sim_node::effect::Notice;
use sim_scenario::durations::offset;

/// The maximum number of "no failover" notes.
const NOTES_MAX: usize = 2;

impl Explainer<'_> {
    /// Returns notes on why an outage never ends: no replica takes over, a node missed the
    /// failover, or nodes have stale addresses.
    pub(super) fn notes(&self, targets: &[usize], interval: &ConditionInterval) -> Vec<String> {
        let Some(&target) = targets.last() else { return Vec::new() };
        let act = &self.story.turns[target].act;
        let is_outage =
            matches!(act, Act::Notice(_, Notice::State { ok: false, .. }) | Act::Astray { .. });
        if !is_outage || interval.to.is_some() {
            return Vec::new();
        }

        if let Some(hint) = self.stale_address_hint(self.causes.all([target])) {
            return vec![hint];
        }

        // The first node to refuse clients may have recovered while others have not.
        let Act::Notice(first_to_refuse, _) = *act else { return Vec::new() };
        let view = self.view_before(self.story.turns.len());
        let mut candidates = [first_to_refuse].into_iter().chain(self.story.plan.roster.members());
        let observer = candidates
            .find(|&node| view.node(node).is_responsive() && !view.node(node).state_ok())
            .unwrap_or(first_to_refuse);

        let observer_view = view.node(observer);
        let failed_masters = observer_view
            .voters()
            .into_iter()
            .filter(|&id| observer_view.marks_failed(id))
            .filter_map(|id| self.story.node(id));
        failed_masters
            .take(NOTES_MAX)
            .filter_map(|master| self.note_on_failed_master(&view, observer, master))
            .collect()
    }

    /// Explains why `observer` still assigns slots to a failed master at the end of the run.
    fn note_on_failed_master(
        &self,
        view: &View,
        observer: NodeNo,
        master: NodeNo,
    ) -> Option<String> {
        if let Some(note) = self.unknown_successor(view, observer, master) {
            return Some(note);
        }

        let (claim, obstacle) = self.why_not_replaced(master, self.story.turns.len());
        let because =
            obstacle.because.or_else(|| self.recorded_obstacle(&claim, &obstacle.events))?;
        Some(format!("{claim}, because {because}"))
    }

    /// Returns a note if a master was replaced but `node` still believes that the old master owns
    /// the slots.
    fn unknown_successor(&self, view: &View, node: NodeNo, master: NodeNo) -> Option<String> {
        let master_id = view.node(master).id()?;
        let (promoted_at, successor) =
            self.story.turns.iter().rev().find_map(|event| match event.act {
                Act::Notice(successor, Notice::Promoted { over, .. }) if over == master_id => {
                    Some((event.at, successor))
                }
                _ => None,
            })?;

        let observer = self.names.of_node(node);
        let master = self.names.of_node(master);
        let time = offset(promoted_at, self.zero);
        let took_over =
            format!("{} took over from {master} at {time}", self.names.of_node(successor));

        let node_view = view.node(node);
        let successor_view = view.node(successor);
        let knows_new_epoch = successor_view
            .id()
            .is_some_and(|id| node_view.config_epoch_of(id) == successor_view.config_epoch());
        if !knows_new_epoch {
            return Some(format!("{took_over}, but {observer} has not learned of the failover"));
        }

        // A higher config epoch normally wins, but not for slots that this node is importing
        // (§5.8.3).
        let slots = slots_of(node_view, master_id);
        let first_slot =
            slots.runs().next().map_or_else(String::new, |(first_slot, _)| first_slot.to_string());
        let other_slots_note = if slots.len() > 1 { " (and likewise for each slot)" } else { "" };
        Some(format!(
            "{took_over}, but {observer} is importing {} and therefore still sees {master} \
             as the owner; to fix this, run `CLUSTER SETSLOT {first_slot} STABLE` \
             on {observer}{other_slots_note}",
            the_slots(&slots)
        ))
    }
}
