//! Evaluates conditions on a [`ClusterView`].
//!
//! Evaluation is generic over the view because the simulator repeats it after every change.
//! Descriptions and hints are only built on failure and use dynamic dispatch.

mod actual_state;
mod health;
mod obstacles;

pub(super) use health::is_cut_from_majority;
pub(crate) use health::{RedirectScope, ServingTopology, UnservedReason, is_unserved, long_pause};

use crate::interpreter::output_check::CheckedOutput;
use crate::interpreter::truth::Truth;
use crate::interpreter::view::{ClusterView, KeyValue, PeerEntry, info_field, peers};
use sim_core::Slot;
use sim_engine::{NodeNo, ProcessStatus};
use sim_node::Flags;
use sim_scenario::condition::{ClusterInfoState, Condition, Field, FieldOperand, PeerStatus};
use sim_scenario::plan::Plan;

/// A condition that is evaluated repeatedly.
#[derive(Clone, Copy)]
pub(crate) struct WatchedCondition<'a> {
    plan: &'a Plan,
    pub(super) condition: &'a Condition,
    output: CheckedOutput<'a>,
    mode: EvaluationMode,
    /// The node that failed the condition last time. Checking it first usually avoids a scan of the
    /// whole cluster.
    last_failed: NodeNo,
    /// The slot that was not served last time, which is checked first for the same reason.
    last_unserved: Option<Slot>,
}

/// Determines the value of a condition on a node that cannot answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EvaluationMode {
    /// A step needs evidence, so the condition is unanswered.
    Step,
    /// An explanation of the run reads the memory of a frozen process, and takes every statement
    /// about a stopped one to be false.
    Observer,
}

impl<'a> WatchedCondition<'a> {
    pub(crate) fn new(plan: &'a Plan, condition: &'a Condition) -> WatchedCondition<'a> {
        let output = CheckedOutput::from_text("");
        WatchedCondition {
            plan,
            condition,
            output,
            mode: EvaluationMode::Step,
            last_failed: NodeNo(0),
            last_unserved: None,
        }
    }

    /// Sets the output that `output contains` refers to.
    pub(crate) fn with_output(self, output: CheckedOutput<'a>) -> WatchedCondition<'a> {
        WatchedCondition { output, ..self }
    }

    /// Selects [`EvaluationMode::Observer`], for which no condition is unanswered.
    pub(crate) fn for_observer(self) -> WatchedCondition<'a> {
        WatchedCondition { mode: EvaluationMode::Observer, ..self }
    }

    /// Returns true if the condition is known to hold.
    pub(crate) fn holds<V: ClusterView + ?Sized>(&mut self, view: &V) -> bool {
        self.value(view) == Truth::True
    }

    pub(crate) fn value<V: ClusterView + ?Sized>(&mut self, view: &V) -> Truth {
        self.evaluate(view, self.condition)
    }

    /// Evaluates a part of the condition without remembering the node that fails it.
    fn value_of(mut self, view: &dyn ClusterView, part: &Condition) -> Truth {
        self.evaluate(view, part)
    }

    fn evaluate<V: ClusterView + ?Sized>(&mut self, view: &V, condition: &Condition) -> Truth {
        let plan = self.plan;
        match condition {
            // Compound conditions.
            Condition::Not(inner) => match self.evaluate(view, inner) {
                Truth::Unknown if self.mode == EvaluationMode::Observer => Truth::True,
                value => !value,
            },
            Condition::EachRunning(per_node) => {
                let included = per_node.iter().filter(|entry| is_included(plan, view, entry));
                Truth::all(included.map(|(_, part)| self.evaluate(view, part)))
            }
            Condition::Each(per_node) => {
                Truth::all(per_node.iter().map(|(_, part)| self.evaluate(view, part)))
            }
            Condition::All(parts) => Truth::all(parts.iter().map(|part| self.evaluate(view, part))),

            // Conditions on the whole cluster.
            Condition::Cluster(state) => {
                let expects_ok = *state == ClusterInfoState::Ok;
                self.evaluate_on_all(view, |_, is_ok| is_ok == expects_ok)
            }
            Condition::Healthy => {
                let is_ok = self.evaluate_on_all(view, |_, is_ok| is_ok) == Truth::True;
                if !is_ok {
                    return Truth::False;
                }
                self.slots_are_served(view, RedirectScope::AllNodes)
            }
            Condition::Served => self.slots_are_served(view, RedirectScope::ServingMasters),
            // No instant shows this, so only `wait until` accepts it. See `settling`.
            Condition::Settled => Truth::Unknown,
            Condition::EpochsDiffer => {
                self.evaluate_on_all(view, |node, _| epochs_differ(view, node))
            }
            Condition::NodesAgree => self.slot_maps_agree(view),
            Condition::SlotOwner(slot, owner) => self.all_see_owner(view, *slot, *slot, *owner),
            Condition::RangeOwner(first, last, owner) => {
                self.all_see_owner(view, *first, *last, *owner)
            }

            // Conditions on one node.
            Condition::Running(node, running) => Truth::from(view.is_up(*node) == *running),
            Condition::State(node, state) => self.evaluate_on_node(view, *node, || {
                Some(view.state_ok(*node)? == (*state == ClusterInfoState::Ok))
            }),
            Condition::SlotCount(node, comparison, count) => {
                self.evaluate_on_node(view, *node, || {
                    Some(comparison.holds(view.myself(*node)?.slot_count.into(), *count))
                })
            }
            Condition::KnownNodes(node, count) => self
                .evaluate_on_node(view, *node, || Some(view.known_nodes(*node)? as u64 == *count)),
            Condition::PeerStatus(node, subject, status) => {
                self.evaluate_on_node(view, *node, || {
                    peer_has_status(view, *node, *subject, *status)
                })
            }
            Condition::Field(node, field, comparison, operand) => {
                self.evaluate_on_node(view, *node, || {
                    let info = view.info(*node)?;
                    let operand_value = match operand {
                        FieldOperand::Number(value) => *value,
                        FieldOperand::Field(other) => numeric_info_field(&info, other),
                    };
                    Some(comparison.holds(numeric_info_field(&info, field), operand_value))
                })
            }
            Condition::Key(node, key, expected) => {
                self.evaluate_on_node(view, *node, || has_value(view, *node, key, expected))
            }

            Condition::Output(text) => self.output.contains(text),
        }
    }

    fn slots_are_served<V: ClusterView + ?Sized>(
        &mut self,
        view: &V,
        redirects: RedirectScope,
    ) -> Truth {
        if self.last_unserved.is_some_and(|slot| is_unserved(self.plan, view, slot)) {
            return Truth::False;
        }
        let unserved = UnservedReason::find(self.plan, view, redirects);
        self.last_unserved = unserved.and_then(UnservedReason::slot);
        Truth::from(unserved.is_none())
    }

    /// Evaluates a condition on one node. `holds` returns `None` if the node has no answer.
    fn evaluate_on_node<V: ClusterView + ?Sized>(
        &self,
        view: &V,
        node: NodeNo,
        holds: impl FnOnce() -> Option<bool>,
    ) -> Truth {
        if self.mode == EvaluationMode::Step && is_frozen(view.status(node)) {
            return Truth::Unknown;
        }
        holds().map_or(Truth::Unknown, Truth::from)
    }

    /// Checks that all running members have the same slot map as the first one.
    fn slot_maps_agree<V: ClusterView + ?Sized>(&mut self, view: &V) -> Truth {
        let first = self.plan.roster.members().find(|&node| is_active(self.plan, view, node));
        let Some(first) = first.filter(|&node| view.state_ok(node).is_some()) else {
            return Truth::Unknown;
        };

        let expected = view.slot_ranges(first);
        self.evaluate_on_all(view, |node, _| view.slot_ranges(node) == expected)
    }

    /// Checks that all running members assign a range of slots to `owner`, where `None` means
    /// unassigned.
    fn all_see_owner<V: ClusterView + ?Sized>(
        &mut self,
        view: &V,
        first: Slot,
        last: Slot,
        owner: Option<NodeNo>,
    ) -> Truth {
        let id = owner.and_then(|owner| view.id(owner));
        if owner.is_some() && id.is_none() {
            return self.evaluate_on_all(view, |_, _| false);
        }

        self.evaluate_on_all(view, |node, _| {
            if view.owner(node, last) != id {
                return false;
            }
            // The other slots have the same owner unless a range starts or ends among them.
            first == last
                || view.slot_ranges(node).iter().all(|&(from, to, _)| {
                    let is_disjoint = to < first || last < from;
                    is_disjoint || (from <= first && last <= to)
                })
        })
    }

    /// Checks `holds` on every running cluster member. Its second argument is true if the node's
    /// cluster state is `ok`.
    fn evaluate_on_all<V: ClusterView + ?Sized>(
        &mut self,
        view: &V,
        holds: impl Fn(NodeNo, bool) -> bool,
    ) -> Truth {
        // The node that failed last time usually still does, which saves the scan.
        let nodes = std::iter::once(self.last_failed).chain(self.plan.roster.members());

        let mut has_answer = false;
        let mut is_complete = true;
        for node in nodes.filter(|&node| view.is_up(node)) {
            let Some(is_ok) = view.state_ok(node) else {
                is_complete &= !view.is_unresponsive(node);
                continue;
            };
            if holds(node, is_ok) {
                has_answer = true;
            } else if !was_removed(self.plan, view, node) {
                self.last_failed = node;
                return Truth::False;
            }
        }
        if has_answer && is_complete { Truth::True } else { Truth::Unknown }
    }
}

/// Returns true if a process exists, but executes no commands.
fn is_frozen(status: ProcessStatus) -> bool {
    matches!(status, ProcessStatus::Paused | ProcessStatus::Crashing)
}

/// Compares a key's value. Returns `None` if the node cannot tell.
fn has_value<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    key: &str,
    expected: &str,
) -> Option<bool> {
    match view.key(node, key)? {
        KeyValue::String(actual) => Some(actual == expected.as_bytes()),
        // A node that is starting may not have loaded the key yet.
        KeyValue::Missing if !view.is_up(node) || view.is_loading(node) => None,
        KeyValue::Missing => Some(matches!(expected, "(nil)" | "nil")),
        KeyValue::Other => Some(false),
        KeyValue::Unreadable(_) => None,
    }
}

/// Returns true if a node's part of a condition on all nodes applies. Nodes that are not running
/// are skipped, unless that is the very question.
fn is_included<V: ClusterView + ?Sized>(
    plan: &Plan,
    view: &V,
    (node, part): &(NodeNo, Condition),
) -> bool {
    is_active(plan, view, *node)
        || part.contains(&|part| matches!(part, Condition::Running(subject, _) if subject == node))
}

/// Returns true if conditions on all nodes include this one.
fn is_active<V: ClusterView + ?Sized>(plan: &Plan, view: &V, node: NodeNo) -> bool {
    view.is_up(node) && !was_removed(plan, view, node)
}

/// Returns true if a node was reset and the cluster has forgotten it, as after `del-node`. Such a
/// node keeps running, but never learns the slot map again.
pub(super) fn was_removed<V: ClusterView + ?Sized>(plan: &Plan, view: &V, node: NodeNo) -> bool {
    let is_blank = view.known_nodes(node) == Some(1)
        && view.myself(node).is_some_and(|myself| myself.slot_count == 0);
    if !is_blank {
        return false;
    }

    let mut others_form_cluster = false;
    for other in plan.roster.members().filter(|&other| other != node && view.is_up(other)) {
        let still_knows_node = entries_for(view, other, node).next().is_some();
        if still_knows_node {
            return false;
        }
        if view.known_nodes(other).is_some_and(|known| known > 1) {
            others_form_cluster = true;
        }
    }
    if !others_form_cluster {
        return false;
    }

    // A soft reset keeps the current epoch, which is 0 on a node that has yet to join.
    view.current_epoch(node).is_some_and(|epoch| epoch != 0)
}

/// Returns the subconditions of a compound condition. For `EachRunning`, nodes that are not running are
/// skipped.
fn subconditions<'v, 'c: 'v>(
    plan: &'v Plan,
    view: &'v dyn ClusterView,
    condition: &'c Condition,
) -> Box<dyn Iterator<Item = &'c Condition> + 'v> {
    // The iterator is lazy, because `is_active` may have to query a real server.
    match condition {
        Condition::EachRunning(per_node) => {
            let active = per_node.iter().filter(|entry| is_included(plan, view, entry));
            Box::new(active.map(|(_, part)| part))
        }
        Condition::Each(per_node) => Box::new(per_node.iter().map(|(_, part)| part)),
        Condition::All(parts) => Box::new(parts.iter()),
        _ => Box::new(std::iter::empty()),
    }
}

/// Returns true if `subject` has the given status in the node table of `node`, or `None` if that node
/// has no table.
fn peer_has_status<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    subject: NodeNo,
    status: PeerStatus,
) -> Option<bool> {
    if view.known_nodes(node)? == 0 {
        return None;
    }

    let is_match = |peer: PeerEntry| match status {
        // Any entry disproves `Unknown`, so the result is inverted below.
        PeerStatus::Unknown => true,
        PeerStatus::ReplicaOf(master) => {
            peer.flags.is_replica() && peer.master.is_some() && peer.master == view.id(master)
        }
        _ => has_status(&peer, status),
    };

    // Fast path: try a lookup by ID before iterating.
    let is_found = match view.id(subject).and_then(|id| view.find(node, id)) {
        Some(peer) => is_match(peer),
        None => entries_for(view, node, subject).any(is_match),
    };
    Some(if status == PeerStatus::Unknown { !is_found } else { is_found })
}

/// Returns the entries for `subject` in a node's table. Falls back to matching by address, because
/// a peer has a temporary ID during the handshake.
fn entries_for<V: ClusterView + ?Sized>(
    view: &V,
    node: NodeNo,
    subject: NodeNo,
) -> impl Iterator<Item = PeerEntry> {
    let by_id = view.id(subject).and_then(|id| view.find(node, id));
    let others = peers(view, node).take(if by_id.is_some() { 0 } else { usize::MAX });
    by_id.into_iter().chain(others.filter(move |peer| peer.address == Some(view.address(subject))))
}

/// Returns true if no two masters in a node's table have the same config epoch.
fn epochs_differ<V: ClusterView + ?Sized>(view: &V, node: NodeNo) -> bool {
    let masters = peers(view, node).filter(|peer| peer.flags.is_master());
    let mut epochs: Vec<u64> = masters.map(|peer| peer.config_epoch).collect();
    epochs.sort_unstable();
    epochs.array_windows().all(|[one, next]| one != next)
}

/// Returns a numeric CLUSTER INFO field. Redis omits message counters that are zero, so a missing
/// field is 0 (§10.1).
pub(super) fn numeric_info_field(info: &str, field: &Field) -> u64 {
    info_field(info, &field.0).and_then(|value| value.parse().ok()).unwrap_or(0)
}

fn has_status(&PeerEntry { flags, is_connected, .. }: &PeerEntry, status: PeerStatus) -> bool {
    match status {
        PeerStatus::Fail => flags.any(Flags::FAIL),
        PeerStatus::Pfail => flags.any(Flags::PFAIL),
        PeerStatus::Handshake => flags.any(Flags::HANDSHAKE),
        PeerStatus::Master => flags.is_master(),
        PeerStatus::Replica | PeerStatus::ReplicaOf(_) => flags.is_replica(),
        PeerStatus::Connected => is_connected,
        PeerStatus::Disconnected => !is_connected,
        PeerStatus::Ok => !flags.is_failing() && !flags.any(Flags::HANDSHAKE | Flags::NOADDR),
        PeerStatus::Unknown => false,
    }
}

/// Returns a word such as `paused`. For a server that has exited with an error, the reason follows.
pub(crate) fn describe_status(view: &dyn ClusterView, node: NodeNo) -> String {
    let name = status_name(view.status(node));
    match view.exit_reason(node) {
        Some(reason) => format!("{name}: {reason}"),
        None => name.to_owned(),
    }
}

pub(crate) fn status_name(status: ProcessStatus) -> &'static str {
    match status {
        ProcessStatus::Down => "stopped",
        ProcessStatus::Starting => "starting",
        ProcessStatus::Running => "running",
        ProcessStatus::Paused => "paused",
        ProcessStatus::Blocked => "busy",
        ProcessStatus::Crashing => "crashing",
    }
}
