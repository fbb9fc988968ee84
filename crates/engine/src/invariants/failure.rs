//! Failures: which nodes may be in FAIL, and which may serve (§6.3, §6.6).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::{EventContext, Invariant, InvariantCheck, Report};
use crate::network::NodeNo;
use crate::world::observe::{Fault, RecordPayload};
use crate::world::view::NodeView;
use sim_node::effect::notice::{FailEvidence, NodeRole, Notice};
use sim_store::id::NodeIx;
use sim_store::rules::{Rule, Since, majority};
use sim_store::time::{Span, Time};

const UPDATES_STATE_AFTER_IMPORT: Since = Since::VALKEY;

/// How much later than it is decided something may be seen here: a gossip entry is under way, a cron is late.
const SLACK: Span = Span::millis(500);
/// How often a master in a minority looks at its state (§7.8), with some time for the look.
const STATE_CHECKS: Span = Span::millis(110);

/// The failures that were reported, and the nodes that were in a minority.
#[derive(Debug, Default)]
pub(super) struct FailureChecks {
    /// Nodes that have found a majority for a failure, each with the node that failed.
    counted: BTreeSet<(NodeIx, NodeIx)>,
    /// When a reporter ceased to hold a failure against a node.
    cleared_at: BTreeMap<(NodeIx, NodeIx), Time>,
    nodes: PerNode<NodeHistory>,
    /// Whether a node has ever got another address.
    has_moved: bool,
}

/// What is known of how a node got on.
#[derive(Debug, Default)]
struct NodeHistory {
    /// When it begins to look at its state, if it is a master (§6.6.2).
    checks_state_from: Time,
    /// Since when the masters in its view, or what it thinks of them, may have changed.
    dirty_since: Option<Time>,
    /// Since when it is in a minority.
    minority_since: Option<Time>,
    /// It has been a master since it was first started.
    was_master: bool,
    /// When it last was in one, if it was since its start.
    left_minority: Option<Time>,
    /// When it last went on after it had done nothing for some time.
    stalled: Option<Time>,
    /// When its last save is over, and how long that takes. It does not look at its state meanwhile.
    save: (Time, Span),
    /// When it began to serve, if it did so with what it handles now.
    serves_since: Option<Time>,
    /// Its clock was changed: how long something takes for it cannot be told any more.
    clock_changed: bool,
    /// It is about to get slots with all their keys at once.
    imports: bool,
    /// It has just got them.
    has_imported: bool,
    /// It has got them, and nothing since that makes it look at its state.
    state_is_stale: bool,
}

impl InvariantCheck for FailureChecks {
    fn record(&mut self, ctx: &EventContext<'_>, report: &mut Report) {
        let at = ctx.record.at;
        match ctx.record.what {
            RecordPayload::Started { node, .. } => {
                let checks_state_from = at + ctx.view.node(node).timing().writable_delay().span();
                let history = self.nodes.of(node);
                *history = NodeHistory {
                    checks_state_from,
                    was_master: history.was_master,
                    ..NodeHistory::default()
                };
            }
            RecordPayload::Fault(
                &(Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _)),
            ) => {
                self.nodes.of(node).clock_changed = true;
            }
            RecordPayload::Saved { node, takes, .. } if takes > Span::ZERO => {
                self.nodes.of(node).save = (at + takes, takes);
            }
            RecordPayload::Fault(Fault::Move(..)) => self.has_moved = true,
            RecordPayload::Notice { node, notice } => match notice {
                Notice::AllTold => self.check_state(ctx, report, node),
                Notice::Stalled(_) => self.nodes.of(node).stalled = Some(at),
                // Its first look comes after it has loaded its data (§6.6.2). It counts in milliseconds.
                Notice::Serving if at > Time::ZERO => {
                    let delay = ctx.view.node(node).timing().writable_delay().span();
                    let history = self.nodes.of(node);
                    history.checks_state_from =
                        history.checks_state_from.max(Time((at + delay).0.saturating_sub(1_000)));
                }
                Notice::State { ok, .. } => {
                    let history = self.nodes.of(node);
                    history.dirty_since.get_or_insert(at);
                    history.serves_since = ok.then_some(at);
                    if ok && at == Time::ZERO {
                        // The cluster has been up for some time when the run begins.
                        history.checks_state_from = Time::ZERO;
                    }
                }
                // It began to serve as a replica, which does not wait, before it took over (§6.6.6). What it believes now it tells
                // when its nodes.conf is saved.
                Notice::Promoted { .. } => {
                    let history = self.nodes.of(node);
                    history.dirty_since.get_or_insert(at);
                    history.serves_since = None;
                }
                Notice::SlotMigration { to, begins, .. } => {
                    self.nodes.of(node).imports = begins && ctx.view.node(node).name() == Some(to);
                }
                Notice::Slots { to, .. } => {
                    let history = self.nodes.of(node);
                    history.dirty_since.get_or_insert(at);
                    history.state_is_stale = false;
                    if to.is_some() && to == ctx.view.node(node).name() {
                        history.has_imported |= std::mem::take(&mut history.imports);
                    }
                }
                Notice::Pfail { .. } | Notice::Role { role: NodeRole::Master, .. } => {
                    let history = self.nodes.of(node);
                    history.dirty_since.get_or_insert(at);
                    history.state_is_stale = false;
                }
                Notice::Role { .. } => {
                    self.nodes.of(node).dirty_since.get_or_insert(at);
                }
                Notice::Fail { about, by } => {
                    let history = self.nodes.of(node);
                    history.dirty_since.get_or_insert(at);
                    history.state_is_stale = false;
                    self.failed(ctx, report, node, about, by);
                }
                Notice::PfailCleared(about) | Notice::FailCleared(about) => {
                    self.nodes.of(node).dirty_since.get_or_insert(at);
                    if let Some(name) = ctx.view.node(node).name() {
                        self.cleared_at.insert((name, about), at);
                    }
                }
                _ => {}
            },
            _ => {}
        }
    }
}

impl FailureChecks {
    /// A node holds another one for failed: by the reports of a majority, or by the word of a node that has counted
    /// one (§6.3, §5.10).
    fn failed(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        about: NodeIx,
        by: FailEvidence,
    ) {
        let node_view = ctx.view.node(node);
        let reason = match by {
            // What was taken over with the node itself has been decided before.
            FailEvidence::Inherited => return,
            FailEvidence::Message(by) if self.counted.contains(&(by, about)) => None,
            FailEvidence::Message(_) => Some("fail-message-without-quorum"),
            // Where another node answers, this one is not any more, by the rules of later versions.
            FailEvidence::Majority { .. }
                if node_view.settings().version.has(Rule::OtherIdMeansFail)
                    && (self.has_moved || ctx.view.named(about).is_none()) =>
            {
                self.counted.extend(node_view.name().map(|name| (name, about)));
                return;
            }
            FailEvidence::Majority { reporters, .. } => {
                self.counted.extend(node_view.name().map(|name| (name, about)));
                self.quorum_violation(ctx, node, about, ctx.ids.group(reporters))
            }
        };
        report.checked(Invariant::FailNeedsAMajority);
        if let Some(reason) = reason {
            report.add_violation(Invariant::FailNeedsAMajority, reason, ctx.record, vec![node]);
        }
    }

    /// What is wrong with a majority, if it is none.
    fn quorum_violation(
        &mut self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        about: NodeIx,
        reporters: &[NodeIx],
    ) -> Option<&'static str> {
        let node_view = ctx.view.node(node);
        // The node that counts stands among the reporters, too, though it does not count itself without slots in
        // Valkey.
        let counts = |reporter| {
            node_view.name() != Some(reporter)
                || !node_view.settings().version.has(Rule::SlotOwnersReport)
                || node_view.owns_slots(reporter)
        };
        let valid: Vec<NodeIx> = reporters
            .iter()
            .copied()
            .filter(|&reporter| counts(reporter) && self.is_valid(ctx, node, about, reporter))
            .collect();
        // The report of a master that has lost its slots since counts for as long as any other (§6.4).
        let since = Time(ctx.record.at.0.saturating_sub(validity(ctx, node).0));
        if ctx.electorate.was_majority(ctx.view, node, since, &valid) {
            return None;
        }
        let masters = ctx.electorate.min_size(ctx.view, node);
        let is_majority = |reports: usize| reports >= majority(masters);
        // A report may come with the first slots of its sender. It counts at once, and the masters are counted after that
        // (§6.6.4).
        let comes_with_slots =
            |&reporter: &NodeIx| ctx.electorate.is_new(reporter) && !node_view.owns_slots(reporter);
        if valid.iter().any(comes_with_slots)
            && is_majority(valid.len())
            && valid.iter().all(|&reporter| ctx.electorate.owns_slots(reporter))
        {
            return None;
        }
        // Where masters vote for a second replica at once, the first one is a master with slots until it hears of the other (§8.4).
        let is_first_successor = |&reporter: &NodeIx| {
            let own = ctx.view.named(reporter).map(|number| ctx.view.node(number));
            let applies = ctx.electorate.has_just_won(reporter)
                && own
                    .is_some_and(|own| own.role() == NodeRole::Master && own.owns_slots(reporter));
            node_view.settings().version.has(Rule::VotesAreNotSpaced)
                && (applies || ctx.electorate.has_won_and_lost(reporter, since))
        };
        if is_majority(valid.len())
            && valid.iter().any(is_first_successor)
            && valid.iter().all(|it| is_first_successor(it) || ctx.electorate.owns_slots(*it))
        {
            return None;
        }
        let first_check = self.nodes.of(node).checks_state_from;
        // A node that owns no slots any more may have had some when it reported.
        let was_master = |reporter: &&NodeIx| {
            let reporter = ctx.view.named(**reporter);
            reporter.is_none_or(|reporter| self.nodes.of(reporter).was_master)
        };
        let former = valid.iter().filter(was_master).count();
        Some(if is_majority(valid.len()) && !is_majority(former) {
            "replica-reports-counted"
        } else if is_majority(valid.len()) {
            "non-owner-reports-counted"
        } else if is_majority(reporters.iter().filter(|&&reporter| counts(reporter)).count()) {
            "expired-reports-counted"
        } else if ctx.record.at < first_check + SLACK {
            "fail-before-cluster-size"
        } else if valid.len() >= majority(ctx.view.node(node).voters().len()) {
            "fail-with-stale-master-set"
        } else {
            "fail-by-minority"
        })
    }

    /// Whether a reporter holds a failure against a node, or did so as long ago as a report counts.
    fn is_valid(
        &self,
        ctx: &EventContext<'_>,
        node: NodeNo,
        about: NodeIx,
        reporter: NodeIx,
    ) -> bool {
        let Some(node_view) = ctx.view.named(reporter).map(|reporter| ctx.view.node(reporter))
        else {
            return true;
        };
        let valid = validity(ctx, node);
        let cleared_at = self.cleared_at.get(&(reporter, about));
        node_view.suspects(about)
            || node_view.marks_failed(about)
            || cleared_at.is_none_or(|&cleared_at| ctx.record.at.since(cleared_at) <= valid)
    }

    /// A node has told all that has changed: its state must fit to the masters that it reaches (§6.6).
    fn check_state(&mut self, ctx: &EventContext<'_>, report: &mut Report, node: NodeNo) {
        let history = self.nodes.of(node);
        let Some(now) = history.dirty_since.take() else { return };
        let node_view = ctx.view.node(node);
        let is_master = node_view.role() == NodeRole::Master;
        history.was_master |= is_master;
        let reaches = |master| !node_view.suspects(master) && !node_view.marks_failed(master);
        // What it can know of by now is a minority, too: of masters that it has not heard of it needs some time to
        // hear, which is the subject of `isolation.rs`.
        let counted = node_view.voters();
        let reached = counted.iter().filter(|&&master| reaches(master)).count();
        let in_minority = reached < majority(counted.len())
            && !ctx.electorate.is_majority(ctx.view, node, reaches);
        let since = history.minority_since.filter(|_| in_minority).or(in_minority.then_some(now));
        if let Some(before) = std::mem::replace(&mut history.minority_since, since)
            && !in_minority
            // It may leave the minority before it looks at its state.
            && now >= before.max(history.checks_state_from) + STATE_CHECKS
        {
            let (saved, takes) = history.save;
            let blocked_for = if now <= saved + STATE_CHECKS { takes } else { Span::ZERO };
            history.left_minority = Some(Time(now.0.saturating_sub(blocked_for.0)));
        }
        // It takes imported slots at the end of a pass. Valkey looks at its state in the next one, and Redis when it learns of a
        // failure or of other masters (§6.6).
        let has_imported = std::mem::take(&mut history.has_imported);
        let updates_soon = UPDATES_STATE_AFTER_IMPORT.is_in(node_view.settings().version.release());
        history.state_is_stale |= has_imported && !updates_soon;
        if (has_imported || history.state_is_stale) && in_minority && node_view.state_ok() {
            history.dirty_since = updates_soon.then_some(now);
            return;
        }
        if in_minority && is_master && !counted.is_empty() {
            report.checked(Invariant::MinoritiesStopServing);
            if node_view.state_ok() {
                let reason = "serves-in-minority";
                report.add_violation(
                    Invariant::MinoritiesStopServing,
                    reason,
                    ctx.record,
                    vec![node],
                );
            }
        }
        if let Some(since) = history.serves_since.take()
            && is_master
        {
            history.check_rejoin_delay(ctx, report, node, since, node_view);
        }
    }
}

/// How long ago a reporter may have ceased to hold a failure against a node, if its report still counts (§6.4).
fn validity(ctx: &EventContext<'_>, node: NodeNo) -> Span {
    let node_view = ctx.view.node(node);
    let rounded = match node_view.settings().version.has(Rule::ReportsInSeconds) {
        true => Span::secs(1),
        false => Span::ZERO,
    };
    node_view.timing().report_validity().span() + rounded + SLACK
}

impl NodeHistory {
    /// A master serves again: it must have waited (§6.6.2, §6.6.6).
    fn check_rejoin_delay(
        &mut self,
        ctx: &EventContext<'_>,
        report: &mut Report,
        node: NodeNo,
        since: Time,
        node_view: &NodeView,
    ) {
        if self.clock_changed {
            return;
        }
        let delay = node_view.timing().rejoin_delay().span();
        let left = self.left_minority.take();
        let is_early = left.is_some_and(|left| since + STATE_CHECKS < left + delay);
        let has_slept = self.stalled.is_some_and(|end| since < end + delay);
        report.checked(Invariant::RejoiningMastersWait);
        let reason = if since < self.checks_state_from {
            "served-early-after-start"
        } else if is_early && has_slept {
            "served-early-after-stall"
        } else if is_early {
            "served-early-after-minority"
        } else {
            return;
        };
        report.add_violation(Invariant::RejoiningMastersWait, reason, ctx.record, vec![node]);
    }
}

#[cfg(test)]
mod tests;
