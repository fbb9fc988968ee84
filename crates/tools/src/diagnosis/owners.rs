//! What helps where slots have no owner, or another one in each listing.

use crate::diagnosis::remedies::{SERVED, tell};
use crate::diagnosis::trial::RemedyTrial;
use crate::diagnosis::{Diagnosis, Remedy, Way};
use sim_scenario::listing::ListedNode;
use sim_store::slot::{Slot, SlotSet};

/// `{0..5460} 7000`, as a shell expands it.
fn words(slots: &SlotSet) -> String {
    let run = |(first, last): (sim_store::slot::Slot, sim_store::slot::Slot)| match first == last {
        true => first.number().to_string(),
        false => format!("{{{}..{}}}", first.number(), last.number()),
    };
    slots.runs().map(run).collect::<Vec<_>>().join(" ")
}

impl Diagnosis {
    /// Lets all nodes believe the owner with the greatest config epoch. Mostly they do after a moment. They never do
    /// where one of them believes in a node with a greater epoch that does not claim the slots: the owner needs a new
    /// epoch then.
    pub(super) fn agree(&self, slots: &SlotSet) -> Option<Remedy> {
        let slot = slots.iter().next()?;
        let has_it = |node: &&ListedNode| node.slots().is_some_and(|slots| slots.contains(slot));
        let owner = self.shards().find(has_it)?;
        let by_itself = self.mistaken(slot, owner, false).is_some_and(|trial| {
            self.tried(Way::Wait, Vec::new(), &self.healthy(), trial).is_some()
        });
        let commands = vec![tell(owner, "cluster bumpepoch")];
        let claimed = self
            .mistaken(slot, owner, true)
            .and_then(|trial| self.tried(Way::Claim, commands, &self.healthy(), trial));
        match by_itself {
            true => {
                let commands = claimed.map_or_else(Vec::new, |remedy| remedy.commands);
                Some(Remedy { way: Way::Wait, commands })
            }
            false => claimed,
        }
    }

    /// A node believes that a slot has another owner, which has a greater epoch or not.
    fn mistaken(&self, slot: Slot, owner: &ListedNode, is_greater: bool) -> Option<RemedyTrial> {
        let others = || self.shards().filter(|node| node.id != owner.id);
        let believed = match is_greater {
            true => others().max_by_key(|node| node.config_epoch)?,
            false => others().min_by_key(|node| node.config_epoch)?,
        };
        let mistaken = others().find(|node| node.id != believed.id)?;
        let mut trouble = Vec::new();
        if is_greater {
            trouble.extend([tell(believed, "cluster bumpepoch"), "wait 5s".to_owned()]);
        }
        trouble.push(tell(mistaken, &format!("cluster setslot {slot} node {}", believed.id)));
        trouble.push("wait 20s".to_owned());
        let goal = vec![
            "wait until nodes agree within 1m".to_owned(),
            format!("expect slot {slot} owner {}", owner.address),
        ];
        Some(RemedyTrial { trouble, goal, ..RemedyTrial::default() })
    }

    pub(super) fn add_slots(&self, slots: &SlotSet) -> Option<Remedy> {
        let words = words(slots);
        let all = self.cluster().nodes.iter();
        // The owner forgets them first: it would tell the others again.
        let mut trouble: Vec<String> = self
            .shards()
            .chain(all.filter(|node| node.slots().is_none()))
            .map(|node| tell(node, &format!("cluster delslots {words}")))
            .collect();
        trouble.push("wait 5s".to_owned());
        let owned = |node: &&ListedNode| node.slots().map_or(0, SlotSet::len);
        let master = self.shards().filter(|node| node.is_up).min_by_key(owned)?;
        let command = tell(master, &format!("cluster addslots {words}"));
        let goal = vec![SERVED.to_owned()];
        self.tried(
            Way::AddSlots,
            vec![command],
            &self.healthy(),
            RemedyTrial { trouble, goal, ..RemedyTrial::default() },
        )
    }
}
