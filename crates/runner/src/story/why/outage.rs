//! Explains why an outage lasts until the end of the run, and suggests a fix.

use crate::story::narration::the_slots;
use crate::story::timeline::annotations::slots_of;
use crate::story::why::Explainer;
use crate::story::why::target::ConditionInterval;
use crate::story::{Act, StoryEvent};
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
        let is_down = |&&at: &&usize| {
            let act = &self.story.turns[at].act;
            matches!(act, Act::Notice(_, Notice::State { ok: false, .. }) | Act::Astray { .. })
        };
        let Some(&target) = targets.last().filter(|at| interval.to.is_none() && is_down(at)) else {
            return Vec::new();
        };
        if let Some(help) = self.stale_address_hint(self.causes.all([target])) {
            return vec![help];
        }
        let Act::Notice(first, _) = self.story.turns[target].act else { return Vec::new() };
        let end = self.story.turns.len();
        let view = self.view_before(end);
        let refuses =
            |&node: &NodeNo| view.node(node).is_responsive() && !view.node(node).state_ok();
        // The first node to refuse clients may have recovered while others have not.
        let mut members = self.story.plan.roster.members();
        let node = Some(first).filter(refuses).or_else(|| members.find(refuses)).unwrap_or(first);
        let node_view = view.node(node);
        let voters = node_view.voters();
        let failed = voters.iter().filter(|&&master| node_view.marks_failed(master));
        let failed = failed.filter_map(|&master| self.story.node(master));
        let note = |master| {
            if let Some(note) = self.unknown_successor(&view, node, master) {
                return Some(note);
            }
            let (claim, obstacle) = self.why_not_replaced(master, end);
            let because =
                obstacle.because.or_else(|| self.recorded_obstacle(&claim, &obstacle.events));
            because.map(|because| format!("{claim}, because {because}"))
        };
        failed.take(NOTES_MAX).filter_map(note).collect()
    }

    /// Returns a note if a master was replaced but `node` still believes that the old master owns
    /// the slots.
    fn unknown_successor(&self, view: &View, node: NodeNo, master: NodeNo) -> Option<String> {
        let (node_view, old) = (view.node(node), view.node(master).name()?);
        let promoted = |event: &StoryEvent| match event.act {
            Act::Notice(successor, Notice::Promoted { over, .. }) if over == old => {
                Some((event.at, successor))
            }
            _ => None,
        };
        let (at, successor) = self.story.turns.iter().rev().find_map(promoted)?;
        let at = offset(at, self.zero);
        let name = |node| self.names.of_node(node);
        let took_over = format!("{} took over from {} at {at}", name(successor), name(master),);
        let (node, master, slots) = (name(node), name(master), slots_of(node_view, old));
        let new = view.node(successor);
        let knows_new_epoch = new
            .name()
            .is_some_and(|successor| node_view.config_epoch_of(successor) == new.config_epoch());
        // A higher config epoch normally wins, but not for slots that this node is importing
        // (§5.8.3).
        Some(match knows_new_epoch {
            true => {
                let first =
                    slots.runs().next().map_or_else(String::new, |(first, _)| first.to_string());
                let each = if slots.len() > 1 { " (and likewise for each slot)" } else { "" };
                format!(
                    "{took_over}, but {node} is importing {} and therefore still sees {master} \
                        as the owner; to fix this, run `CLUSTER SETSLOT {first} STABLE` on \
                        {node}{each}",
                    the_slots(&slots)
                )
            }
            false => format!("{took_over}, but {node} has not learned of the failover"),
        })
    }
}
