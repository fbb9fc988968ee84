//! Failures: which nodes may be in FAIL, and which may serve (§6.3, §6.6).

use std::collections::{BTreeMap, BTreeSet};

use crate::invariants::per_node::PerNode;
use crate::invariants::{Invariant, InvariantCheck, Report, Scene};
use crate::network::NodeNo;
use crate::world::observe::{Fault, What};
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
    ceased: BTreeMap<(NodeIx, NodeIx), Time>,
    nodes: PerNode<NodeHistory>,
    /// Whether a node has ever got another address.
    has_moved: bool,
}

/// What is known of how a node got on.
#[derive(Debug, Default)]
struct NodeHistory {
    /// When it begins to look at its state, if it is a master (§6.6.2).
    looks_from: Time,
    /// Since when the masters in its view, or what it thinks of them, may have changed.
    news: Option<Time>,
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
    clock_is_off: bool,
    /// It is about to get slots with all their keys at once.
    imports: bool,
    /// It has just got them.
    has_imported: bool,
    /// It has got them, and nothing since that makes it look at its state.
    has_not_looked: bool,
}

impl InvariantCheck for FailureChecks {
    fn record(&mut self, scene: &Scene<'_>, report: &mut Report) {
        let at = scene.record.at;
        match scene.record.what {
            What::Started { node, .. } => {
                let looks_from = at + scene.view.node(node).timing().writable_delay().span();
                let its = self.nodes.of(node);
                *its = NodeHistory {
                    looks_from,
                    was_master: its.was_master,
                    ..NodeHistory::default()
                };
            }
            What::Fault(
                &(Fault::Clock(node, _) | Fault::ClockJump(node, _) | Fault::Drift(node, _)),
            ) => {
                self.nodes.of(node).clock_is_off = true;
            }
            What::Saved { node, takes, .. } if takes > Span::ZERO => {
                self.nodes.of(node).save = (at + takes, takes);
            }
            What::Fault(Fault::Move(..)) => self.has_moved = true,
            What::Notice { node, notice } => match notice {
                Notice::AllTold => self.settled(scene, report, node),
                Notice::Stalled(_) => self.nodes.of(node).stalled = Some(at),
                // Its first look comes after it has loaded its data (§6.6.2). It counts in milliseconds.
                Notice::Serving if at > Time::ZERO => {
                    let delay = scene.view.node(node).timing().writable_delay().span();
                    let its = self.nodes.of(node);
                    its.looks_from = its.looks_from.max(Time((at + delay).0.saturating_sub(1_000)));
                }
                Notice::State { ok, .. } => {
                    let its = self.nodes.of(node);
                    its.news.get_or_insert(at);
                    its.serves_since = ok.then_some(at);
                    if ok && at == Time::ZERO {
                        // The cluster has been up for some time when the run begins.
                        its.looks_from = Time::ZERO;
                    }
                }
                // It began to serve as a replica, which does not wait, before it took over (§6.6.6). What it believes now it tells
                // when its nodes.conf is saved.
                Notice::Promoted { .. } => {
                    let its = self.nodes.of(node);
                    its.news.get_or_insert(at);
                    its.serves_since = None;
                }
                Notice::SlotMigration { to, begins, .. } => {
                    self.nodes.of(node).imports =
                        begins && scene.view.node(node).name() == Some(to);
                }
                Notice::Slots { to, .. } => {
                    let its = self.nodes.of(node);
                    its.news.get_or_insert(at);
                    its.has_not_looked = false;
                    if to.is_some() && to == scene.view.node(node).name() {
                        its.has_imported |= std::mem::take(&mut its.imports);
                    }
                }
                Notice::Pfail { .. } | Notice::Role { role: NodeRole::Master, .. } => {
                    let its = self.nodes.of(node);
                    its.news.get_or_insert(at);
                    its.has_not_looked = false;
                }
                Notice::Role { .. } => {
                    self.nodes.of(node).news.get_or_insert(at);
                }
                Notice::Fail { about, by } => {
                    let its = self.nodes.of(node);
                    its.news.get_or_insert(at);
                    its.has_not_looked = false;
                    self.failed(scene, report, node, about, by);
                }
                Notice::PfailCleared(about) | Notice::FailCleared(about) => {
                    self.nodes.of(node).news.get_or_insert(at);
                    if let Some(name) = scene.view.node(node).name() {
                        self.ceased.insert((name, about), at);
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
        scene: &Scene<'_>,
        report: &mut Report,
        node: NodeNo,
        about: NodeIx,
        by: FailEvidence,
    ) {
        let its = scene.view.node(node);
        let way = match by {
            // What was taken over with the node itself has been decided before.
            FailEvidence::Inherited => return,
            FailEvidence::Message(by) if self.counted.contains(&(by, about)) => None,
            FailEvidence::Message(_) => Some("fail-message-without-quorum"),
            // Where another node answers, this one is not any more, by the rules of later versions.
            FailEvidence::Majority { .. }
                if its.settings().version.has(Rule::OtherIdMeansFail)
                    && (self.has_moved || scene.view.named(about).is_none()) =>
            {
                self.counted.extend(its.name().map(|name| (name, about)));
                return;
            }
            FailEvidence::Majority { reporters, .. } => {
                self.counted.extend(its.name().map(|name| (name, about)));
                self.minority(scene, node, about, scene.ids.group(reporters))
            }
        };
        report.examined(Invariant::FailNeedsAMajority);
        if let Some(way) = way {
            report.broken(Invariant::FailNeedsAMajority, way, scene.record, vec![node]);
        }
    }

    /// What is wrong with a majority, if it is none.
    fn minority(
        &mut self,
        scene: &Scene<'_>,
        node: NodeNo,
        about: NodeIx,
        reporters: &[NodeIx],
    ) -> Option<&'static str> {
        let its = scene.view.node(node);
        // The node that counts stands among the reporters, too, though it does not count itself without slots in
        // Valkey.
        let counts = |reporter| {
            its.name() != Some(reporter)
                || !its.settings().version.has(Rule::SlotOwnersReport)
                || its.owns_slots(reporter)
        };
        let valid: Vec<NodeIx> = reporters
            .iter()
            .copied()
            .filter(|&reporter| counts(reporter) && self.is_valid(scene, node, about, reporter))
            .collect();
        // The report of a master that has lost its slots since counts for as long as any other (§6.4).
        let since = Time(scene.record.at.0.saturating_sub(validity(scene, node).0));
        if scene.electorate.were_most(scene.view, node, since, &valid) {
            return None;
        }
        let masters = scene.electorate.fewest(scene.view, node);
        let is_majority = |reports: usize| reports >= majority(masters);
        // A report may come with the first slots of its sender. It counts at once, and the masters are counted after that
        // (§6.6.4).
        let comes_with_slots =
            |&reporter: &NodeIx| scene.electorate.is_new(reporter) && !its.owns_slots(reporter);
        if valid.iter().any(comes_with_slots)
            && is_majority(valid.len())
            && valid.iter().all(|&reporter| scene.electorate.owns_slots(reporter))
        {
            return None;
        }
        // Where masters vote for a second replica at once, the first one is a master with slots until it hears of the other (§8.4).
        let is_first_heir = |&reporter: &NodeIx| {
            let own = scene.view.named(reporter).map(|number| scene.view.node(number));
            let is_so = scene.electorate.has_just_won(reporter)
                && own
                    .is_some_and(|own| own.role() == NodeRole::Master && own.owns_slots(reporter));
            its.settings().version.has(Rule::VotesAreNotSpaced)
                && (is_so || scene.electorate.has_won_and_lost(reporter, since))
        };
        if is_majority(valid.len())
            && valid.iter().any(is_first_heir)
            && valid.iter().all(|it| is_first_heir(it) || scene.electorate.owns_slots(*it))
        {
            return None;
        }
        let first_look = self.nodes.of(node).looks_from;
        // A node that owns no slots any more may have had some when it reported.
        let was_master = |reporter: &&NodeIx| {
            let reporter = scene.view.named(**reporter);
            reporter.is_none_or(|reporter| self.nodes.of(reporter).was_master)
        };
        let former = valid.iter().filter(was_master).count();
        Some(if is_majority(valid.len()) && !is_majority(former) {
            "replica-reports-counted"
        } else if is_majority(valid.len()) {
            "non-owner-reports-counted"
        } else if is_majority(reporters.iter().filter(|&&reporter| counts(reporter)).count()) {
            "expired-reports-counted"
        } else if scene.record.at < first_look + SLACK {
            "fail-before-cluster-size"
        } else if valid.len() >= majority(scene.view.node(node).voters().len()) {
            "fail-with-stale-master-set"
        } else {
            "fail-by-minority"
        })
    }

    /// Whether a reporter holds a failure against a node, or did so as long ago as a report counts.
    fn is_valid(&self, scene: &Scene<'_>, node: NodeNo, about: NodeIx, reporter: NodeIx) -> bool {
        let Some(its) = scene.view.named(reporter).map(|reporter| scene.view.node(reporter)) else {
            return true;
        };
        let valid = validity(scene, node);
        let ceased = self.ceased.get(&(reporter, about));
        its.suspects(about)
            || its.holds_failed(about)
            || ceased.is_none_or(|&ceased| scene.record.at.since(ceased) <= valid)
    }

    /// A node has told all that has changed: its state must fit to the masters that it reaches (§6.6).
    fn settled(&mut self, scene: &Scene<'_>, report: &mut Report, node: NodeNo) {
        let memory = self.nodes.of(node);
        let Some(now) = memory.news.take() else { return };
        let its = scene.view.node(node);
        let is_master = its.role() == NodeRole::Master;
        memory.was_master |= is_master;
        let reaches = |master| !its.suspects(master) && !its.holds_failed(master);
        // What it can know of by now is a minority, too: of masters that it has not heard of it needs some time to
        // hear, which is the subject of `isolation.rs`.
        let counted = its.voters();
        let reached = counted.iter().filter(|&&master| reaches(master)).count();
        let in_minority = reached < majority(counted.len())
            && !scene.electorate.are_most(scene.view, node, reaches);
        let since = memory.minority_since.filter(|_| in_minority).or(in_minority.then_some(now));
        if let Some(before) = std::mem::replace(&mut memory.minority_since, since)
            && !in_minority
            // It may leave the minority before it looks at its state.
            && now >= before.max(memory.looks_from) + STATE_CHECKS
        {
            let (saved, takes) = memory.save;
            let has_not_looked_for = if now <= saved + STATE_CHECKS { takes } else { Span::ZERO };
            memory.left_minority = Some(Time(now.0.saturating_sub(has_not_looked_for.0)));
        }
        // It takes imported slots at the end of a pass. Valkey looks at its state in the next one, and Redis when it learns of a
        // failure or of other masters (§6.6).
        let has_imported = std::mem::take(&mut memory.has_imported);
        let looks_soon = UPDATES_STATE_AFTER_IMPORT.is_in(its.settings().version.release());
        memory.has_not_looked |= has_imported && !looks_soon;
        if (has_imported || memory.has_not_looked) && in_minority && its.state_ok() {
            memory.news = looks_soon.then_some(now);
            return;
        }
        if in_minority && is_master && !counted.is_empty() {
            report.examined(Invariant::MinoritiesStopServing);
            if its.state_ok() {
                let way = "serves-in-minority";
                report.broken(Invariant::MinoritiesStopServing, way, scene.record, vec![node]);
            }
        }
        if let Some(since) = memory.serves_since.take()
            && is_master
        {
            memory.serves(scene, report, node, since, its);
        }
    }
}

/// How long ago a reporter may have ceased to hold a failure against a node, if its report still counts (§6.4).
fn validity(scene: &Scene<'_>, node: NodeNo) -> Span {
    let its = scene.view.node(node);
    let rounded = match its.settings().version.has(Rule::ReportsInSeconds) {
        true => Span::secs(1),
        false => Span::ZERO,
    };
    its.timing().report_validity().span() + rounded + SLACK
}

impl NodeHistory {
    /// A master serves again: it must have waited (§6.6.2, §6.6.6).
    fn serves(
        &mut self,
        scene: &Scene<'_>,
        report: &mut Report,
        node: NodeNo,
        since: Time,
        its: &NodeView,
    ) {
        if self.clock_is_off {
            return;
        }
        let delay = its.timing().rejoin_delay().span();
        let left = self.left_minority.take();
        let is_early = left.is_some_and(|left| since + STATE_CHECKS < left + delay);
        let has_slept = self.stalled.is_some_and(|end| since < end + delay);
        report.examined(Invariant::RejoiningMastersWait);
        let way = if since < self.looks_from {
            "served-early-after-start"
        } else if is_early && has_slept {
            "served-early-after-stall"
        } else if is_early {
            "served-early-after-minority"
        } else {
            return;
        };
        report.broken(Invariant::RejoiningMastersWait, way, scene.record, vec![node]);
    }
}

#[cfg(test)]
mod tests;
