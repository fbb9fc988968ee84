//! Remedies for slots that have no owner, or whose owner differs between listings.

use crate::diagnosis::trial::{MINUTE, Tested, wait_or};
use crate::diagnosis::{Diagnosis, RemedyKind};
use sim_scenario::argv;
use sim_scenario::condition::Condition;
use sim_scenario::listing::ListedNode;
use sim_scenario::step::{RedisCli, Step};
use sim_store::slot::{Slot, SlotSet};

/// Builds `CLUSTER SUBCOMMAND SLOT…`. The printed command uses shell ranges such as `{0..5460}`.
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
    /// Tests a remedy that makes all nodes agree on the owner of a slot.
    ///
    /// Gossip normally converges on the owner with the greatest config epoch. However, it never
    /// converges if a node assigns the slots to a master that has a greater epoch but does not
    /// claim those slots. In that case, the real owner has to bump its epoch.
    pub(super) fn agree(&self, slots: &SlotSet) -> Tested {
        let slot = slots.iter().next()?;
        let owns_slot = |node: &&ListedNode| node.slots().is_some_and(|slots| slots.contains(slot));
        let owner = self.shards().find(owns_slot)?;
        wait_or(self.test_wrong_owner(slot, owner, false), self.test_wrong_owner(slot, owner, true))
    }

    /// Simulates a node that assigns a slot to the wrong master. If that master's epoch is higher
    /// than the real owner's, the remedy is to bump the real owner's epoch.
    fn test_wrong_owner(&self, slot: Slot, owner: &ListedNode, is_greater: bool) -> Tested {
        let others = || self.shards().filter(|node| node.id != owner.id);
        let wrong_owner = match is_greater {
            true => others().max_by_key(|node| node.config_epoch)?,
            false => others().min_by_key(|node| node.config_epoch)?,
        };
        let stale_node = others().find(|node| node.id != wrong_owner.id)?;
        let bump = |node: &ListedNode| RedisCli::to(node.address, argv!["cluster", "bumpepoch"]);
        self.test(
            if is_greater { RemedyKind::Claim } else { RemedyKind::Wait },
            &self.healthy(),
            &|trial| {
                if is_greater {
                    trial.script.push(bump(wrong_owner));
                    trial.wait(5);
                }
                let assign = argv!["cluster", "setslot", slot, "node", wrong_owner.id];
                trial.script.push(RedisCli::to(stale_node.address, assign));
                trial.wait(20);
                if is_greater {
                    trial.fix(bump(owner));
                }
                trial.wait_until(Condition::NodesAgree, MINUTE);
                let owner = trial.node(owner.address);
                trial.script.push(Step::Expect(Condition::SlotOwner(slot, Some(owner))));
            },
        )
    }

    pub(super) fn add_slots(&self, slots: &SlotSet) -> Tested {
        let owned = |node: &&ListedNode| node.slots().map_or(0, SlotSet::len);
        let master = self.shards().filter(|node| node.is_up).min_by_key(owned)?;
        self.test(RemedyKind::AddSlots, &self.healthy(), &|trial| {
            // Remove the slots from their owner first. Otherwise, the owner would announce them
            // again.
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
