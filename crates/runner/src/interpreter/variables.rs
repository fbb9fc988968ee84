//! Script variables: the `let` step and `{name}` substitution.

use std::collections::BTreeMap;

use crate::halt::RunResult;
use crate::interpreter::conditions::numeric_info_field;
use crate::interpreter::{Backend, ClusterView, PeerEntry};
use crate::record::{RecordEvent, StepDuration};
use sim_core::{NodeId, RngPurpose, Seed, Slot};
use sim_engine::{NodeNo, ProcessStatus};
use sim_node::Flags;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{
    self, CliRunMode, Command, Context, Entry, LetValue, NodeCount, Selector, ShardRole, Step,
    TerminalInput,
};
use sim_scenario::template::{self, BoundValue, PlaceholderValue, TemplatePiece};
use sim_scenario::words::Line;

/// The state of the run at the time at which a delayed step was scheduled.
#[derive(Clone, Default)]
pub(super) struct ScheduledValues {
    /// The nodes that the step's count selected.
    chosen: Vec<NodeNo>,
    /// The variables and the ID of each node. They are only kept for a step that refers to an ID.
    variables: BTreeMap<String, BoundValue>,
    ids: Vec<Option<NodeId>>,
}

impl dyn Backend<'_> + '_ {
    /// Executes a step such as `let victim = any master` or `let epoch = cluster_my_epoch of 7000`.
    pub(super) fn bind_variable(
        &mut self,
        name: &str,
        expression: &LetValue,
        text: &str,
    ) -> RunResult {
        let value = match expression {
            LetValue::Node(selector) => BoundValue::Node(self.choose_node(*selector)?),
            LetValue::Id(id) => BoundValue::Id(*id),
            LetValue::Number(node, field) => {
                let Some(info) = self.view().info(*node) else {
                    let label = format!("{} is not running", self.plan().name(*node));
                    return self.script().fail_as_invalid("cannot read this value", label);
                };
                BoundValue::Number(numeric_info_field(&info, field))
            }
        };
        self.script_mut().variables.insert(name.to_owned(), value);

        let shown = match value {
            BoundValue::Node(node) => self.plan().name(node),
            BoundValue::Id(id) => id.to_string(),
            BoundValue::Number(number) => number.to_string(),
        };
        self.emit(RecordEvent::Step(format!("{text}: {shown}"), StepDuration::default()))
    }

    /// Picks a random node among those that match a selector.
    fn choose_node(&mut self, selector: Selector) -> RunResult<NodeNo> {
        let found = select(self.plan(), &*self.view(), selector);
        if found.is_empty() {
            return self.script().fail_as_invalid(
                "no node matches this selector",
                "only running nodes are considered",
            );
        }
        let index =
            self.script_mut().selector_rng.below(u32::try_from(found.len()).unwrap_or(u32::MAX));
        Ok(found[index as usize])
    }

    /// Returns the step with its variables replaced by their current values. `number` seeds its
    /// random choices.
    pub(crate) fn resolve_step(
        &self,
        number: u64,
        planned: &PlannedStep,
    ) -> RunResult<PlannedStep> {
        let script = self.script();
        let resolved =
            resolve_in(self.plan(), planned, &script.variables, &*self.view(), script.seed, number);
        resolved.or_else(|reason| self.script().fail_as_invalid(&reason.message, reason.label))
    }

    /// Returns true if a delayed step reads its node IDs when it is due. Fault schedules rely on
    /// the earlier IDs, so that only applies to an open terminal, and to a node without an ID yet.
    pub(super) fn is_resolved_when_due(&self, number: u64, step: &PlannedStep) -> bool {
        if step.after.is_none() || !has_id_placeholder(step) {
            return false;
        }
        match &step.step {
            Step::Command(Command::Input(_)) => true,
            Step::Command(Command::RedisCli(cli)) if cli.mode == CliRunMode::Interactive => true,
            _ => self.resolve_step(number, step).is_err(),
        }
    }

    /// Returns the values that a delayed step keeps from the time at which it is scheduled.
    pub(super) fn scheduled_values(&self, number: u64, step: &PlannedStep) -> ScheduledValues {
        let mut values = ScheduledValues::default();
        if has_id_placeholder(step) {
            let view = self.view();
            values.ids = self.plan().roster.all().map(|node| view.id(node)).collect();
            values.variables = self.script().variables.clone();
        } else if let Some(wanted) = count_of(step) {
            let candidates = select(self.plan(), &*self.view(), wanted.selector);
            values.chosen = choose_random(candidates, wanted.count, self.script().seed, number);
        }
        values
    }

    /// Resolves the IDs or the count of a delayed step that is due.
    pub(super) fn resolve_when_due(
        &self,
        number: u64,
        step: &PlannedStep,
        scheduled: &ScheduledValues,
    ) -> RunResult<PlannedStep> {
        if !has_id_placeholder(step) {
            return self.resolve_preselected(number, step, &scheduled.chosen);
        }
        let view = self.view();
        let locate = |node: NodeNo| {
            (view.id(node).or(scheduled.ids[node.index()]), view.address(node).port())
        };
        let resolved = resolve(self.plan(), step, &scheduled.variables, &locate);
        resolved.or_else(|reason| self.script().fail_as_invalid(&reason.message, reason.label))
    }

    /// Replaces the count of a delayed step that is due. The earlier choice stays if it is still
    /// valid, because stored snapshots depend on it.
    fn resolve_preselected(
        &self,
        number: u64,
        step: &PlannedStep,
        chosen: &[NodeNo],
    ) -> RunResult<PlannedStep> {
        let Some(wanted) = count_of(step) else { return Ok(step.clone()) };
        let candidates = select(self.plan(), &*self.view(), wanted.selector);
        if chosen.len() < wanted.count || chosen.iter().any(|node| !candidates.contains(node)) {
            return self.resolve_step(number, step);
        }
        let text = wanted.replace(&step.text, chosen, &self.plan().roster);
        self.resolve_step(number, &PlannedStep { text, ..step.clone() })
    }
}

/// Returns true if a step refers to a node's ID.
fn has_id_placeholder(step: &PlannedStep) -> bool {
    step.has_runtime_placeholders
        && step
            .lines()
            .iter()
            .flat_map(|line| template::pieces(line))
            .any(|piece| matches!(piece, TemplatePiece::Braced(_, name) if name.ends_with(".id")))
}

fn count_of(step: &PlannedStep) -> Option<NodeCount> {
    if step.has_runtime_placeholders { NodeCount::find(&step.text) } else { None }
}

/// Keeps a random selection of at most `count` nodes.
fn choose_random(
    mut nodes: Vec<NodeNo>,
    count: usize,
    seed: Seed,
    step_number: u64,
) -> Vec<NodeNo> {
    // Stream 0 belongs to `ScriptState::selector_rng`.
    let mut rng = seed.small_stream(RngPurpose::Workload, 0, step_number + 1);
    while nodes.len() > count {
        nodes.remove(rng.below(nodes.len() as u32) as usize);
    }
    nodes
}

/// Returns the nodes that match a selector, using the role that each node reports for itself.
fn select(plan: &Plan, view: &dyn ClusterView, selector: Selector) -> Vec<NodeNo> {
    let running = plan.roster.members().filter(|&node| view.status(node) == ProcessStatus::Running);
    match selector {
        Selector::AnyNode => running.collect(),
        Selector::AnyMaster => running.filter(|&node| is_master_with_slots(view, node)).collect(),
        Selector::AnyReplica => running.filter(|&node| master_id(view, node).is_some()).collect(),
        Selector::OwnerOf(slot) => running.filter(|&node| claims_slot(view, node, slot)).collect(),
        Selector::ReplicaOf(master) => {
            running.filter(|&node| is_replica_of(view, node, master)).collect()
        }

        // These selectors also match nodes that are not running.
        Selector::MasterOf(replica) => {
            plan.roster.members().filter(|&node| is_replica_of(view, replica, node)).collect()
        }
        Selector::InShard(role, slot) => {
            find_in_shard(plan, view, role, slot).into_iter().collect()
        }
    }
}

pub(super) fn is_master_with_slots(view: &dyn ClusterView, node: NodeNo) -> bool {
    view.myself(node).is_some_and(|myself| myself.flags.is_master() && myself.slot_count > 0)
}

fn claims_slot(view: &dyn ClusterView, node: NodeNo, slot: Slot) -> bool {
    let Some(myself) = view.myself(node) else { return false };
    myself.flags.is_master() && view.owner(node, slot) == Some(myself.id)
}

fn master_id(view: &dyn ClusterView, replica: NodeNo) -> Option<NodeId> {
    view.myself(replica)?.master
}

fn is_replica_of(view: &dyn ClusterView, replica: NodeNo, master: NodeNo) -> bool {
    master_id(view, replica).is_some_and(|id| view.id(master) == Some(id))
}

/// Returns the master of a slot, or its first replica, preferring one that is running.
///
/// Nodes disagree during a failover, so the claim with the highest config epoch wins. A master that
/// is down keeps its slots until it is replaced.
pub(crate) fn find_in_shard(
    plan: &Plan,
    view: &dyn ClusterView,
    role: ShardRole,
    slot: Slot,
) -> Option<NodeNo> {
    // At the same epoch, a node's own claim counts for more than a peer's view.
    let claims = plan.roster.members().filter_map(|node| view.find(node, view.owner(node, slot)?));
    let master = claims.max_by_key(|claim| (claim.config_epoch, claim.flags.any(Flags::MYSELF)))?;

    let candidates = plan.roster.members().filter(|&node| match role {
        ShardRole::Master => view.id(node) == Some(master.id),
        ShardRole::Replica => {
            best_entry(plan, view, node).is_some_and(|entry| entry.master == Some(master.id))
        }
    });
    candidates.min_by_key(|&node| !view.is_up(node))
}

/// Returns a node's entry for itself or, if it is down, the first entry that a peer has for it.
fn best_entry(plan: &Plan, view: &dyn ClusterView, node: NodeNo) -> Option<PeerEntry> {
    let id = view.id(node)?;
    view.myself(node).or_else(|| plan.roster.members().find_map(|peer| view.find(peer, id)))
}

/// Like [`resolve`], but also chooses the nodes for a count such as `2 masters`. A delayed step
/// keeps its count until it is due.
pub(crate) fn resolve_in(
    plan: &Plan,
    planned: &PlannedStep,
    names: &BTreeMap<String, BoundValue>,
    view: &dyn ClusterView,
    seed: Seed,
    step_number: u64,
) -> Result<PlannedStep, Diagnostic> {
    let locate = &|node| (view.id(node), view.address(node).port());
    let placeholders = PlaceholderValues { plan, step: planned, names, locate };
    let text = template::expand(&planned.text, |name| placeholders.value(name)).text;
    let Some(wanted) = NodeCount::find(&text) else { return resolve(plan, planned, names, locate) };
    if planned.after.is_some() {
        return Ok(PlannedStep { text, ..planned.clone() });
    }

    let nodes = select(plan, view, wanted.selector);
    if nodes.len() < wanted.count {
        let label = format!("found {} running, but the step needs {}", nodes.len(), wanted.count);
        return Err(Diagnostic::new("too few nodes match this count", planned.span.clone(), label));
    }

    let nodes = choose_random(nodes, wanted.count, seed, step_number);
    let text = wanted.replace(&text, &nodes, &plan.roster);
    resolve(plan, &PlannedStep { text, ..planned.clone() }, names, locate)
}

/// Substitutes the variables in a step and parses it again. `locate` returns the current ID and
/// port of a node.
///
/// # Errors
/// Returns an error if a node has no ID or if the resulting step is invalid.
pub fn resolve(
    plan: &Plan,
    planned: &PlannedStep,
    names: &BTreeMap<String, BoundValue>,
    locate: &dyn Fn(NodeNo) -> (Option<NodeId>, u16),
) -> Result<PlannedStep, Diagnostic> {
    let placeholders = PlaceholderValues { plan, step: planned, names, locate };
    placeholders.check_ids_are_known()?;

    let expanded = template::expand(&planned.text, |name| placeholders.value(name));
    let text = expanded.text.clone();
    let line = Line::expanded(expanded, planned.span.clone(), &plan.source);
    let context = Context { roster: &plan.roster, start: plan.header.start };
    let (entry, failure_domains) = step::reparse(&line, &planned.step, context)?;
    let mut step = match entry {
        Entry::Step { step, .. } => step,
        // Without its `after`, a delayed line looks like the input of a step.
        Entry::Input(text) => {
            Step::Command(Command::Input(TerminalInput::new(&text, planned.span.clone())))
        }
    };

    // The input of redis-cli is on separate lines of the script, which were not parsed again.
    if let Step::Command(Command::RedisCli(original)) = &planned.step
        && let Step::Command(Command::RedisCli(cli)) = &mut step
    {
        cli.stdin.clone_from(&original.stdin);
        for input in &mut cli.stdin {
            input.text = template::expand(&input.text, |name| placeholders.value(name)).text;
        }
    }
    Ok(PlannedStep { text, step, failure_domains, ..planned.clone() })
}

/// The values that the placeholders of a step can refer to.
struct PlaceholderValues<'a> {
    plan: &'a Plan,
    step: &'a PlannedStep,
    names: &'a BTreeMap<String, BoundValue>,
    locate: &'a dyn Fn(NodeNo) -> (Option<NodeId>, u16),
}

impl PlaceholderValues<'_> {
    /// Returns the replacement for a placeholder such as `victim.port`, given without its braces.
    fn value(&self, placeholder: &str) -> Option<String> {
        let directory = &self.plan.roster;
        let value =
            template::resolve(placeholder, directory, |name| self.names.get(name).copied())?;
        Some(match value {
            PlaceholderValue::Name(node) => self.plan.name(node),
            PlaceholderValue::Id(node) => {
                let (id, _) = (self.locate)(node);
                id?.to_string()
            }
            PlaceholderValue::Port(node) => {
                let (_, port) = (self.locate)(node);
                port.to_string()
            }
            PlaceholderValue::Number(number) => number.to_string(),
            PlaceholderValue::SavedId(id) => id.to_string(),
            PlaceholderValue::Round => self.step.round?.to_string(),
        })
    }

    /// Rejects node ID placeholders that cannot be resolved. Leaving one as literal text would make
    /// a "does not contain" check pass by accident.
    fn check_ids_are_known(&self) -> Result<(), Diagnostic> {
        let lines = self.step.lines();
        for piece in lines.iter().flat_map(|line| template::pieces(line)) {
            let TemplatePiece::Braced(_, name) = piece else { continue };
            let Some(node) = name.strip_suffix(".id") else { continue };

            // Every node has a port, even while it has no ID.
            let is_node = self.value(&format!("{node}.port")).is_some();
            if is_node && self.value(name).is_none() {
                let message = format!("`{{{name}}}` has no value");
                let label =
                    format!("the node has no ID now; save it earlier with `let old = {{{name}}}`");
                return Err(Diagnostic::new(message, self.step.span.clone(), label));
            }
        }
        Ok(())
    }
}
