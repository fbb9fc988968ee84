//! Nodes and numbers that are found out while the scenario runs.

use std::collections::BTreeMap;

use crate::verify::conditions::number;
use crate::verify::script::{Halt, Outcome, RealRun};
use sim_engine::network::NodeNo;
use sim_runner::runner::names;
use sim_runner::runner::record::{Ending, Took, What};
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{Nameable, Selector};
use sim_scenario::template::{self, Meaning, Named};

impl RealRun<'_, '_> {
    pub(super) fn name(&mut self, name: &str, what: &Nameable, text: &str) -> Outcome {
        let (named, shown) = match what {
            Nameable::Node(selector) => {
                let found = self.select(*selector);
                if found.is_empty() {
                    let label = "no running node matches";
                    return self.fail(Ending::Impossible, "there is no such node now", label);
                }
                let lot = self.lots.below(u32::try_from(found.len()).unwrap_or(u32::MAX));
                let node = found[lot as usize];
                (Named::Node(node), self.plan.name(node))
            }
            Nameable::Id(id) => (Named::Id(*id), id.to_string()),
            Nameable::Number(node, field) => {
                let Some(info) = self.cluster.info(*node) else {
                    let label = format!("{} does not run", self.plan.name(*node));
                    return self.fail(Ending::Impossible, "this number cannot be read now", label);
                };
                let number = number(&info, field);
                (Named::Number(number), number.to_string())
            }
        };
        self.names.insert(name.to_owned(), named);
        self.say(What::Step(format!("{text}: {shown}"), Took::default()));
        Ok(())
    }

    /// The nodes that a selector could mean, as each says of itself.
    pub(super) fn select(&mut self, selector: Selector) -> Vec<NodeNo> {
        let members: Vec<NodeNo> = self.plan.roster.members().collect();
        let wanted = match selector {
            Selector::ReplicaOf(master) => self.cluster.id(master),
            Selector::MasterOf(replica) => self.cluster.myself(replica).and_then(|its| its.master),
            _ => None,
        };
        let fits = |&node: &NodeNo| {
            if let Selector::MasterOf(_) = selector {
                return wanted.is_some() && self.cluster.id(node) == wanted;
            }
            let Some(its) = self.cluster.myself(node) else { return false };
            match selector {
                Selector::AnyNode | Selector::MasterOf(_) => true,
                Selector::AnyMaster => its.is_master() && !its.slots.is_empty(),
                Selector::AnyReplica => its.master.is_some(),
                Selector::OwnerOf(slot) => its.is_master() && its.owns(slot.number()),
                Selector::ReplicaOf(_) => wanted.is_some() && its.master == wanted,
            }
        };
        members.into_iter().filter(fits).collect()
    }

    pub(super) fn resolved(&mut self, planned: &PlannedStep) -> Outcome<PlannedStep> {
        let ids: BTreeMap<NodeNo, String> = self
            .plan
            .roster
            .all()
            .collect::<Vec<_>>()
            .into_iter()
            .filter_map(|node| Some((node, self.cluster.id(node)?)))
            .collect();
        let value = |braces: &str| {
            let named = |name: &str| self.names.get(name).copied();
            Some(match template::meaning(braces, &self.plan.roster, named)? {
                Meaning::Name(node) => self.plan.name(node),
                Meaning::Id(node) => ids.get(&node)?.clone(),
                Meaning::Port(node) => self.plan.roster.address(node).port().to_string(),
                Meaning::Number(number) => number.to_string(),
                Meaning::SavedId(id) => id.to_string(),
                Meaning::Round => planned.round?.to_string(),
            })
        };
        names::resolve(self.plan, planned, value)
            .map_err(|mistake| Halt::Failed(Ending::Impossible, mistake))
    }
}
