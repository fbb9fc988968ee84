//! Masters that are cut off from most others: how long they go on serving (§6.1, §6.6).
//!
//! Faults tell which nodes can reach each other, and the masters themselves which slots they own: this is about nodes
//! that do not notice, or that count other masters than there are.

use std::collections::BTreeSet;

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report, ReportContext};
use crate::network::{NodeNo, Site};
use crate::world::ProcessStatus;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::schedule::{NetworkBaseline, NodePath};
use crate::world::view::View;
use sim_node::effect::notice::{NodeRole, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::majority;
use sim_store::time::{Span, Time};

/// What a node may need beyond one and a half node timeouts: others may have told it of pongs that are half a
/// second in the future (§5.9.2), its crons are a tenth of a second apart, and messages take some time.
const SLACK: Span = Span::millis(1_200);

/// How soon a process that goes on says that it has done nothing.
const CRON_SLACK: Span = Span::millis(200);

/// The nodes that are cut off, and since when.
#[derive(Debug, Default)]
pub(super) struct Isolation {
    cut: BTreeSet<NodePath>,
    /// The longest delay that was ever put on a path.
    delay: Span,
    nodes: PerNode<IsolationState>,
    /// When the first of them has to have noticed.
    next: Option<Time>,
}

/// What is known of one node.
#[derive(Debug, Default)]
struct IsolationState {
    isolated: Option<Isolated>,
    /// Whether it has told of something on which this depends.
    is_dirty: bool,
    /// Its clock was changed: how long something takes for it cannot be told any more.
    clock_changed: bool,
    /// It should have noticed by then, and has not. But a process that waits for something, as for MIGRATE, serves no
    /// client, and tells of that only when it goes on.
    missed: Option<Missed>,
}

/// A node has not noticed in time that it is cut off.
#[derive(Debug, Clone, Copy)]
struct Missed {
    due: Time,
    reason: &'static str,
    /// When it was heard of first since then.
    active_at: Option<Time>,
}

/// A master that reaches no majority.
#[derive(Debug, Clone, Copy)]
struct Isolated {
    since: Time,
    /// By when it has to notice.
    ends: Time,
    /// Whether it was looked at then.
    is_over: bool,
    /// Whether it reaches most of the masters that it counts itself (§6.6.4).
    counts_others: bool,
    /// How many of these it reaches.
    reached: usize,
}

impl InvariantCheck for Isolation {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        if self.next.is_some_and(|next| next < at) {
            let late = match ctx.record.what {
                RecordPayload::Notice { node, notice: Notice::State { ok: false, .. } } => {
                    Some(node)
                }
                _ => None,
            };
            self.check_deadlines(ctx.view, report, at, late);
        }
        self.track_activity(ctx, report);
        match ctx.record.what {
            RecordPayload::Fault(fault) => self.apply_fault(ctx, fault, at),
            RecordPayload::Started { node, .. } => {
                self.extend_after_start(ctx, node);
                self.compare_all(ctx);
            }
            RecordPayload::Crashed { .. } | RecordPayload::Ended { .. } => {
                self.compare_all(ctx);
            }
            _ if ctx.masters_changed => self.compare_all(ctx),
            RecordPayload::Notice { node, notice } => match notice {
                Notice::Role { .. } | Notice::Slots { .. } | Notice::Settings(_) => {
                    self.nodes.of(node).is_dirty = true;
                }
                Notice::AllTold if std::mem::take(&mut self.nodes.of(node).is_dirty) => {
                    self.compare(ctx, node);
                }
                // A node that does nothing does not ask whether others are there.
                Notice::Stalled(_) => {
                    self.nodes.of(node).isolated = None;
                    self.compare(ctx, node);
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn finish(&mut self, ctx: &ReportContext<'_>, report: &mut Report) {
        self.check_deadlines(ctx.view, report, ctx.now, None);
        for (node, _) in ctx.view.nodes() {
            if ctx.world.status(node) == ProcessStatus::Running {
                self.nodes.of(node).report_missed(node, report);
            }
        }
    }
}

impl IsolationState {
    /// It does something. If it was waiting before, it says so within a few crons.
    fn is_heard(&mut self, node: NodeNo, at: Time, report: &mut Report) {
        if let Some(missed) = &mut self.missed
            && *missed.active_at.get_or_insert(at) + CRON_SLACK < at
        {
            self.report_missed(node, report);
        }
    }

    /// The process was not just waiting.
    fn report_missed(&mut self, node: NodeNo, report: &mut Report) {
        if let Some(Missed { due, reason, .. }) = self.missed.take() {
            report.add_missed_deadline(Invariant::MinoritiesStopServing, reason, due, vec![node]);
        }
    }
}

impl Isolation {
    fn track_activity(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        match ctx.record.what {
            RecordPayload::Notice { node, notice: Notice::Stalled(_) } => {
                self.nodes.of(node).missed = None
            }
            RecordPayload::Notice { node, .. } | RecordPayload::Saved { node, .. } => {
                self.nodes.of(node).is_heard(node, ctx.record.at, report);
            }
            RecordPayload::Ended { node, .. } => {
                // One that has done nothing since may have waited until its end.
                let state = self.nodes.of(node);
                state.missed = state.missed.take().filter(|missed| missed.active_at.is_some());
                state.report_missed(node, report);
            }
            _ => {}
        }
    }

    fn apply_fault(&mut self, ctx: &EventContext<'_>, fault: &Fault, at: Time) {
        let before = self.cut.clone();
        match fault {
            Fault::Partition(groups) => {
                let nodes = ctx.view.nodes().len() as u32;
                let baseline =
                    NetworkBaseline { begin: at, nodes, cut: std::mem::take(&mut self.cut) };
                let ways = baseline.between(groups);
                self.cut = baseline.cut;
                self.cut.extend(ways);
            }
            Fault::Cut(ways) => self.cut.extend(ways.iter().filter_map(between_nodes)),
            Fault::Mend(ways) => {
                for path in ways.iter().filter_map(between_nodes) {
                    self.cut.remove(&path);
                }
            }
            Fault::Heal => self.cut.clear(),
            Fault::Delay(_, _, delay) => self.delay = self.delay.max(delay.high),
            Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _) => {
                self.nodes.of(*node).clock_changed = true;
            }
            Fault::Pause(_) | Fault::Resume(_) => {}
            _ => return,
        }
        // What was held back on a path comes now, even from a node that has died meanwhile.
        for &(from, to) in before.difference(&self.cut) {
            self.nodes.of(from).isolated = None;
            self.nodes.of(to).isolated = None;
        }
        self.compare_all(ctx);
    }

    /// A node takes the moment of its start for the last answer of each node in its nodes.conf (§12.3.6), and tells others of
    /// it. They believe it as long as they have not asked a silent node themselves.
    fn extend_after_start(&mut self, ctx: &EventContext<'_>, started: NodeNo) {
        let at = ctx.record.at;
        for (node, node_view) in ctx.view.nodes() {
            let ping_after = node_view.node_timeout().span().half();
            if let Some(isolated) = &mut self.nodes.of(node).isolated
                && at.since(isolated.since) < ping_after
                && ctx.fault_state.can_talk(started, node)
            {
                isolated.since = at;
            }
        }
    }

    fn compare_all(&mut self, ctx: &EventContext<'_>) {
        for (node, _) in ctx.view.nodes() {
            self.compare(ctx, node);
        }
    }

    /// Finds out whether a master is cut off.
    fn compare(&mut self, ctx: &EventContext<'_>, node: NodeNo) {
        let is_isolated = self.is_isolated(ctx, node);
        let state = self.nodes.of(node);
        if !is_isolated {
            state.isolated = None;
            return;
        }
        let view = ctx.view.node(node);
        let counted = view.voters();
        let reached = counted.iter().filter(|&&master| can_reach(ctx, node, master)).count();
        let counts_others = reached >= majority(counted.len());
        // A node that has counted other masters may be in a minority by its own count from now on.
        let before = state.isolated.filter(|before| counts_others || !before.counts_others);
        // A master that is back makes up for one whose loss the node has not noticed yet.
        let before = before.filter(|before| before.is_over || reached <= before.reached);
        let since = before.map_or(ctx.record.at, |isolated| isolated.since);
        let timeout = view.node_timeout().span();
        let late = SLACK + self.delay + ctx.fault_state.one_way_delay();
        let ends = since + timeout + timeout.half() + late;
        let is_over = before.is_some_and(|isolated| isolated.is_over);
        state.isolated = Some(Isolated { since, ends, is_over, counts_others, reached });
        if !is_over {
            self.next = Some(self.next.map_or(ends, |next| next.min(ends)));
        }
    }

    /// Whether a master reaches at most half of the masters with slots.
    fn is_isolated(&mut self, ctx: &EventContext<'_>, node: NodeNo) -> bool {
        let view = ctx.view;
        let node_view = view.node(node);
        if !node_view.is_responsive()
            || node_view.role() != NodeRole::Master
            || self.nodes.of(node).clock_changed
        {
            return false;
        }
        let reaches = |master| can_reach(ctx, node, master) || is_vouched_for(ctx, node, master);
        ctx.electorate.min_size(view, node) > 0 && !ctx.electorate.is_majority(view, node, reaches)
    }

    /// Some have to have noticed by now.
    fn check_deadlines(
        &mut self,
        view: &View,
        report: &mut Report,
        now: Time,
        late: Option<NodeNo>,
    ) {
        self.next = None;
        for (node, node_view) in view.nodes() {
            let known = self.nodes.of(node);
            let Some(isolated) = &mut known.isolated else { continue };
            if isolated.is_over {
                continue;
            }
            if isolated.ends >= now {
                self.next = Some(self.next.map_or(isolated.ends, |next| next.min(isolated.ends)));
                continue;
            }
            isolated.is_over = true;
            // A node that has just joined knows few masters (§3.8). Without slots it serves nothing.
            if isolated.counts_others
                && !node_view.name().is_some_and(|name| node_view.owns_slots(name))
            {
                continue;
            }
            report.checked(Invariant::MinoritiesStopServing);
            if node_view.state_ok() || late == Some(node) {
                let reason = match isolated.counts_others {
                    true => "serves-with-stale-master-set",
                    false => "isolation-detected-late",
                };
                known.missed = Some(Missed { due: isolated.ends, reason, active_at: None });
            }
        }
    }
}

fn can_reach(ctx: &EventContext<'_>, node: NodeNo, master: NodeIx) -> bool {
    let Some(other) = ctx.view.named(master) else { return true };
    other == node || ctx.view.node(other).is_responsive() && ctx.fault_state.can_talk(node, other)
}

/// Whether a third node can talk to a master that this one cannot reach. It tells when it has heard the master last, and this one
/// takes that for an answer and asks later (§5.9.2).
fn is_vouched_for(ctx: &EventContext<'_>, node: NodeNo, master: NodeIx) -> bool {
    let EventContext { view, fault_state, .. } = *ctx;
    let Some(master) = view.named(master).filter(|&no| view.node(no).is_responsive()) else {
        return false;
    };
    view.nodes().any(|(third, node_view)| {
        ![node, master].contains(&third)
            && node_view.is_responsive()
            && fault_state.can_talk(third, node)
            && fault_state.can_talk(third, master)
    })
}

fn between_nodes(&(from, to): &(Site, Site)) -> Option<NodePath> {
    Some((from.node()?, to.node()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::mock_cluster::{MockCluster, moved, slot_range, state};
    use sim_store::time::Millis;

    /// What is wrong if a master is cut off, and this happens after so many milliseconds.
    fn cut_off(after: u64, then: impl FnOnce(&mut MockCluster)) -> Vec<&'static str> {
        let mut mock = MockCluster::new();
        mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(3)]]));
        mock.advance(Span::millis(after));
        then(&mut mock);
        mock.advance(Span::secs(10));
        mock.advance(Span::secs(1));
        mock.reasons(Invariant::MinoritiesStopServing)
    }

    #[test]
    fn isolated_master_stops_serving_in_time() {
        let late = ["isolation-detected-late"];
        assert_eq!(cut_off(0, |_| {}), late);
        let notices = |mock: &mut MockCluster| mock.emit(0, state(false));
        assert_eq!(cut_off(1_600, notices), [""; 0]);
        assert_eq!(cut_off(3_000, notices), late);
        assert_eq!(cut_off(1_600, |mock| mock.fault(&Fault::Heal)), [""; 0]);
        assert_eq!(cut_off(1_600, |mock| mock.exit_process(0)), [""; 0]);
        let after_a_start = |mock: &mut MockCluster| {
            mock.boot(3);
            mock.advance(Span::millis(2_500));
            mock.emit(0, state(false));
        };
        assert_eq!(
            cut_off(400, after_a_start),
            [""; 0],
            "the new process has vouched for the others"
        );
        assert_eq!(cut_off(1_100, after_a_start), late, "it had asked them itself");
        let waits = |mock: &mut MockCluster| {
            mock.advance(Span::secs(10));
            mock.emit(0, Notice::Stalled(Millis(10_000)));
            mock.emit(0, state(false));
        };
        assert_eq!(cut_off(0, waits), [""; 0], "it has waited for a call to end");
        for (is_heard, expected) in [(false, &[][..]), (true, &late)] {
            let ends = |mock: &mut MockCluster| {
                mock.sleep(Span::secs(10));
                // Its time is seen to be over.
                mock.emit(1, state(true));
                if is_heard {
                    mock.emit(0, state(true));
                }
                mock.exit_process(0);
            };
            assert_eq!(cut_off(0, ends), expected, "it may have waited until its end");
        }
    }

    #[test]
    fn a_third_node_that_reaches_both_sides_vouches_for_the_masters_5_9_2() {
        let late = "isolation-detected-late";
        for (others, expected) in [(&[1, 2][..], &[][..]), (&[1, 2, 3, 4, 5], &[late])] {
            let mut mock = MockCluster::new();
            let both_paths = |&to: &u32| [(0, to), (to, 0)].map(|(a, b)| [a, b].map(NodeNo));
            let ways = others.iter().flat_map(both_paths);
            let ways = ways.map(|[from, to]| (Site::Node(from), Site::Node(to))).collect();
            mock.fault(&Fault::Cut(ways));
            mock.advance(Span::secs(10));
            mock.emit(0, state(true));
            mock.advance(Span::secs(1));
            mock.emit(0, state(true));
            assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), expected);
        }
    }

    #[test]
    fn returning_master_offsets_undetected_loss() {
        let late = "isolation-detected-late";
        for (comes_back, expected) in [(false, Some(late)), (true, None)] {
            // Of four masters node 0 reaches itself alone, or one more.
            let mut mock = MockCluster::new();
            let (slot, role) = (slot_range(2).0, NodeRole::Master);
            mock.emit_all(Notice::Role { of: NodeIx(5), role });
            mock.assign_slots((slot, slot), Some(5));
            mock.advance(Span::secs(10));
            mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(1)]]));
            mock.fault(&Fault::Pause(NodeNo(1)));
            mock.advance(Span::secs(2));
            [2, 5].into_iter().for_each(|node| mock.emit(node, state(false)));
            if comes_back {
                mock.fault(&Fault::Resume(NodeNo(1)));
            }
            mock.advance(Span::millis(1_500));
            mock.emit(0, state(false));
            mock.advance(Span::secs(1));
            mock.emit(0, state(false));
            assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_node_without_slots_may_know_few_masters() {
        let few = "serves-with-stale-master-set";
        for (node, expected) in [(0, vec![few]), (3, vec![])] {
            let mut mock = MockCluster::new();
            let role = Notice::Role { of: NodeIx(node), role: NodeRole::Master };
            mock.emit_batch(node, [role, moved(1, None), moved(2, None)]);
            mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(3)]]));
            mock.advance(Span::millis(1_600));
            if node != 0 {
                mock.emit(0, state(false));
            }
            mock.advance(Span::secs(10));
            mock.advance(Span::secs(1));
            assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), expected, "{node}");
        }
    }

    #[test]
    fn slotless_node_gets_time_after_learning_masters() {
        let late = "isolation-detected-late";
        for (notices_after, expected) in [(2_000, vec![]), (3_500, vec![late])] {
            let mut mock = MockCluster::new();
            let role = Notice::Role { of: NodeIx(3), role: NodeRole::Master };
            mock.emit_batch(3, [role, moved(1, None), moved(2, None)]);
            mock.fault(&Fault::Partition(vec![vec![NodeNo(0), NodeNo(3)]]));
            mock.advance(Span::millis(1_600));
            mock.emit(0, state(false));
            mock.advance(Span::millis(900));
            mock.emit_batch(3, [moved(1, Some(1)), moved(2, Some(2))]);
            mock.advance(Span::millis(notices_after));
            mock.emit(3, state(false));
            mock.advance(Span::secs(10));
            mock.emit(3, state(false));
            mock.advance(Span::secs(1));
            assert_eq!(mock.reasons(Invariant::MinoritiesStopServing), expected);
        }
    }
}
