//! Nodes and numbers that are found out while the scenario runs, and the steps that name them.

use crate::runner::conditions::{id_of, number};
use crate::runner::record::{Ending, Took, What};
use crate::runner::{RunResult, Runner};
use sim_engine::network::NodeNo;
use sim_engine::world::ProcessStatus;
use sim_node::Node;
use sim_node::bus::Bus;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{self, Command, Context, Entry, Nameable, Selector, Step};
use sim_scenario::template::{self, Meaning, Named, TemplatePiece};
use sim_scenario::words::Line;

impl Runner<'_> {
    /// `let victim = any master`, `let epoch = cluster_my_epoch of 7000`
    pub(super) fn name(&mut self, name: &str, what: &Nameable, text: &str) -> RunResult {
        let (named, shown) = match what {
            Nameable::Node(selector) => {
                let node = self.one_of(*selector)?;
                (Named::Node(node), self.plan.name(node))
            }
            Nameable::Id(id) => (Named::Id(*id), id.to_string()),
            Nameable::Number(node, field) => {
                let Some(bus) = self.stage.world.node(*node).and_then(Node::cluster) else {
                    let label = format!("{} does not run", self.plan.name(*node));
                    return self.fail(Ending::Impossible, "this number cannot be read now", label);
                };
                let number = number(bus, field);
                (Named::Number(number), number.to_string())
            }
        };
        self.names.insert(name.to_owned(), named);
        self.say(What::Step(format!("{text}: {shown}"), Took::default()))
    }

    fn one_of(&mut self, selector: Selector) -> RunResult<NodeNo> {
        let found = self.select(selector);
        if found.is_empty() {
            return self.fail(
                Ending::Impossible,
                "there is no such node now",
                "no running node matches",
            );
        }
        let lot = self.lots.below(u32::try_from(found.len()).unwrap_or(u32::MAX));
        Ok(found[lot as usize])
    }

    /// The nodes that a selector could mean, as each says of itself.
    fn select(&self, selector: Selector) -> Vec<NodeNo> {
        let world = &self.stage.world;
        let runs = |node: &NodeNo| world.status(*node) == ProcessStatus::Running;
        let id = |node| id_of(world, node);
        let master_of = |node: NodeNo| {
            let bus = world.node(node)?.cluster()?;
            Some(bus.id_of(world.ids(), bus.my_master()?))
        };
        let owns = |node: NodeNo, slots: &dyn Fn(&Bus) -> bool| {
            let bus = world.node(node).and_then(Node::cluster);
            bus.is_some_and(|bus| bus.is_master() && slots(bus))
        };
        let fits = |&node: &NodeNo| match selector {
            Selector::AnyNode => true,
            Selector::AnyMaster => owns(node, &|bus| bus.table.peer(bus.myself).slot_count > 0),
            Selector::AnyReplica => master_of(node).is_some(),
            Selector::OwnerOf(slot) => owns(node, &|bus| bus.slots.owner(slot) == Some(bus.myself)),
            Selector::ReplicaOf(master) => master_of(node).is_some_and(|of| Some(of) == id(master)),
            Selector::MasterOf(replica) => {
                id(node).is_some_and(|id| master_of(replica) == Some(id))
            }
        };
        let all = self.plan.roster.members();
        match selector {
            // It need not run itself.
            Selector::MasterOf(_) => all.filter(fits).collect(),
            _ => all.filter(runs).filter(fits).collect(),
        }
    }

    /// A step with its names replaced by what they stand for now.
    pub(super) fn resolved(&self, planned: &PlannedStep) -> RunResult<PlannedStep> {
        let resolved = resolve(self.plan, planned, |braces| self.value(braces, planned.round));
        resolved.or_else(|Diagnostic { message, label, .. }| {
            self.fail(Ending::Impossible, message, label)
        })
    }

    fn value(&self, braces: &str, round: Option<u64>) -> Option<String> {
        let named = |name: &str| self.names.get(name).copied();
        Some(match template::meaning(braces, &self.plan.roster, named)? {
            Meaning::Name(node) => self.plan.name(node),
            Meaning::Id(node) => id_of(&self.stage.world, node)?.to_string(),
            Meaning::Port(node) => self.stage.world.address(node).port().to_string(),
            Meaning::Number(number) => number.to_string(),
            Meaning::SavedId(id) => id.to_string(),
            Meaning::Round => round?.to_string(),
        })
    }
}

/// A step with its names in braces replaced by what `value` says.
///
/// # Errors
/// If the step means nothing then.
pub fn resolve(
    plan: &Plan,
    planned: &PlannedStep,
    value: impl Fn(&str) -> Option<String>,
) -> Result<PlannedStep, Diagnostic> {
    // Left as literal text, the ID would make a test for its absence pass.
    let lines = planned.lines();
    for piece in lines.iter().flat_map(|line| template::pieces(line)) {
        if let TemplatePiece::Pair(_, braces) = piece
            && let Some(node) = braces.strip_suffix(".id")
            && value(&format!("{node}.port")).is_some()
            && value(braces).is_none()
        {
            let label = format!(
                "the node has no ID now; keep an earlier one with `let old = {{{braces}}}`"
            );
            return Err(Diagnostic::new(
                format!("`{{{braces}}}` has no value"),
                planned.span.clone(),
                label,
            ));
        }
    }
    let expand = |text: &str| template::expand(text, &value);
    let expanded = expand(&planned.text);
    let text = expanded.text.clone();
    let line = Line::expanded(expanded, planned.span.clone(), &plan.source);
    let context = Context { roster: &plan.roster, start: plan.header.start };
    let mut step = match step::parse(&line, context)? {
        Entry::Step { step, .. } => step,
        Entry::Typed(_) => planned.step.clone(),
    };
    if let (Step::Command(Command::RedisCli(now)), Step::Command(Command::RedisCli(then))) =
        (&mut step, &planned.step)
    {
        now.typed.clone_from(&then.typed);
        now.typed.iter_mut().for_each(|typed| typed.text = expand(&typed.text).text);
    }
    Ok(PlannedStep { text, step, ..planned.clone() })
}
