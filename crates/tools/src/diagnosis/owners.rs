//! What helps where slots have no owner, or another one in each listing.

use crate::diagnosis::trial::{MINUTE, Tested, wait_or};
use crate::diagnosis::{Diagnosis, Way};
use sim_scenario::argv;
use sim_scenario::condition::Condition;
use sim_scenario::listing::ListedNode;
use sim_scenario::step::{RedisCli, Step};
use sim_store::slot::{Slot, SlotSet};

/// `CLUSTER SUBCOMMAND SLOT…`. The command line has ranges such as `{0..5460}`, which a shell expands.
fn with_slots(node: &ListedNode, subcommand: &str, slots: &SlotSet) -> RedisCli {
    let mut cli = RedisCli::to(node.address, argv!["cluster", subcommand]);
    cli.words.extend(slots.iter().map(|slot| slot.to_string()));
    cli.line.extend(slots.runs().map(|(first, last)| match first == last {
        true => format!(" {first}"),
        false => format!(" {{{first}..{last}}}"),
    }));
    cli
}

impl Diagnosis {
    /// Lets all nodes believe the owner with the greatest config epoch. Mostly they do after a moment. They never do
    /// where one of them believes in a node with a greater epoch that does not claim the slots: the owner needs a new
    /// epoch then.
    pub(super) fn agree(&self, slots: &SlotSet) -> Tested {
        let slot = slots.iter().next()?;
        let has_it = |node: &&ListedNode| node.slots().is_some_and(|slots| slots.contains(slot));
        let owner = self.shards().find(has_it)?;
        wait_or(self.mistaken(slot, owner, false), self.mistaken(slot, owner, true))
    }

    /// Tests a node that assigns a slot to the wrong master. If that has a greater epoch, the owner bumps its own.
    fn mistaken(&self, slot: Slot, owner: &ListedNode, is_greater: bool) -> Tested {
        let others = || self.shards().filter(|node| node.id != owner.id);
        let believed = match is_greater {
            true => others().max_by_key(|node| node.config_epoch)?,
            false => others().min_by_key(|node| node.config_epoch)?,
        };
        let mistaken = others().find(|node| node.id != believed.id)?;
        let bump = |node: &ListedNode| RedisCli::to(node.address, argv!["cluster", "bumpepoch"]);
        self.test(if is_greater { Way::Claim } else { Way::Wait }, &self.healthy(), &|trial| {
            if is_greater {
                trial.script.push(bump(believed));
                trial.wait(5);
            }
            let assign = argv!["cluster", "setslot", slot, "node", believed.id];
            trial.script.push(RedisCli::to(mistaken.address, assign));
            trial.wait(20);
            if is_greater {
                trial.fix(bump(owner));
            }
            trial.wait_until(Condition::NodesAgree, MINUTE);
            let owner = trial.node(owner.address);
            trial.script.push(Step::Expect(Condition::SlotOwner(slot, Some(owner))));
        })
    }

    pub(super) fn add_slots(&self, slots: &SlotSet) -> Tested {
        let owned = |node: &&ListedNode| node.slots().map_or(0, SlotSet::len);
        let master = self.shards().filter(|node| node.is_up).min_by_key(owned)?;
        self.test(Way::AddSlots, &self.healthy(), &|trial| {
            // The owner drops the slots first, or it would announce them again.
            let others = self.cluster().nodes.iter().filter(|node| node.slots().is_none());
            for node in self.shards().chain(others) {
                trial.script.push(with_slots(node, "delslots", slots));
            }
            trial.wait(5);
            trial.fix(with_slots(master, "addslots", slots));
            trial.wait_until_served();
        })
    }
}
