//! The four end-to-end properties.
//!
//! A *quiet period* starts with each fault, repair or administrative command. Availability and
//! convergence must hold once a quiet period has lasted longer than their bounds. They apply to the
//! healthy [core](HealthyCore) of each cluster, so other faults may be permanent.

mod availability;
mod convergence;
mod core;
mod durability;
mod failovers;
mod replicas;
pub(super) mod replication;
mod service;

use std::collections::BTreeMap;

use crate::invariants::properties::core::HealthyCore;
use crate::invariants::properties::durability::DeletionTimes;
use crate::invariants::properties::failovers::FailoverLog;
use crate::invariants::properties::service::SlotAvailability;
use crate::invariants::state::ObservedState;
use crate::invariants::{Exemption, Invariant, Report};
use crate::network::NodeNo;
use crate::network::graph::Paths;
use crate::service::ServiceLog;
use crate::workload::AuditedWrites;
use crate::world::observe::{Fault, RecordPayload, ServiceUpdate};
use sim_core::{Span, Time};
use sim_node::config::Config;
use sim_node::{Coverage, Notice};

/// The sum of the delays that do not depend on the node timeout, such as the 5 s before a replica
/// migrates (§8.7) and before a master rejoins (§6.6.6).
const FIXED_DELAYS: Span = Span::secs(15);
/// The longest gap between two cron ticks that is not a stall. The minimum `hz` is 1.
const MAX_CRON_INTERVAL: Span = Span::millis(1_500);

/// Returns the time after the last fault within which all slots must be served again.
///
/// This allows 3 T to detect a failure (§6.1, §6.3), one failed election (§8.2.4), and 10 s for
/// election and rejoin delays.
#[must_use]
pub(crate) fn recovery_bound(node_timeout: Span) -> Span {
    node_timeout.times(3) + node_timeout.times(4).max(Span::secs(4)) + Span::secs(10)
}

/// Returns the time after the last fault by which all four properties are decided.
#[must_use]
pub fn settling_bound(node_timeout: Span) -> Span {
    recovery_bound(node_timeout) + node_timeout.half() + FIXED_DELAYS
}

/// Returns the longest time for which a master may keep serving in a minority or after it has been
/// replaced. Detecting an asymmetric partition takes up to 2 T (§3.7, §6.1).
fn handover_bound(node_timeout: Span) -> Span {
    node_timeout.times(2) + Span::secs(2)
}

/// Checks durability, availability, convergence and single owner.
#[derive(Debug, Clone)]
pub struct PropertyChecker {
    pub(super) state: ObservedState,
    service: SlotAvailability,
    pub(super) service_log: ServiceLog,
    failovers: FailoverLog,
    /// The start of the current quiet period.
    quiet_since: Time,
    /// The last time at which any node changed its view of roles or slot owners.
    last_change: Time,
    /// The last time at which any node changed a failure flag or its cluster state.
    last_flag_change: Time,
    /// The last time at which a node added a peer to its table.
    last_peer_added_at: Time,
    /// The earliest time of the next availability check, or `None` if the current state is judged.
    next_availability_check: Option<Time>,
    /// The time since which each blocked process has been blocked.
    blocked_since: BTreeMap<NodeNo, Time>,
    /// The results that do not depend on the current state.
    history: Report,
}

/// A check of a cluster's core, which adds its violations at the given deadline.
type CoreCheck = fn(&HealthyCore<'_>, Time, &mut Report);

impl PropertyChecker {
    /// Creates a checker. `configs` lists the initial configuration of each node.
    #[must_use]
    pub fn new<'a>(
        now: Time,
        paths: Paths,
        configs: impl Iterator<Item = &'a Config>,
    ) -> PropertyChecker {
        PropertyChecker {
            state: ObservedState::new(paths, configs),
            service: SlotAvailability::default(),
            service_log: ServiceLog::default(),
            failovers: FailoverLog::default(),
            quiet_since: now,
            last_change: now,
            last_flag_change: now,
            last_peer_added_at: now,
            next_availability_check: Some(now),
            blocked_since: BTreeMap::new(),
            history: Report::default(),
        }
    }

    /// Processes a record. Each batch of a node's notices must end with [`Notice::EndOfBatch`].
    pub fn record(&mut self, at: Time, payload: &RecordPayload<'_>) {
        self.service_log.apply(at, payload);
        self.track_stalls(at, payload);
        if let RecordPayload::Service(..) = payload {
            return;
        }

        // Judge the state that has lasted until now, before the record changes it.
        self.check_availability_before(at);
        let is_disturbance = self.state.faults.is_disturbance(payload);
        if is_disturbance {
            self.end_quiet_period(at);
        }

        if let RecordPayload::Notice { node, notice } = *payload {
            self.handle_notice(at, node, notice);
        }
        // The failover log also needs the state from before the record.
        self.failovers.record(at, payload, is_disturbance, &self.state, &mut self.history);

        let may_affect_service = self.state.apply(at, payload);
        if may_affect_service {
            self.service.update(at, &self.state, &mut self.history);
            self.history.shards.get_or_insert_default().update(at, &self.state);
            self.next_availability_check = Some(at);
        }
    }

    /// Runs the availability checks that became due before `at`.
    fn check_availability_before(&mut self, at: Time) {
        while let Some(next) = self.next_availability_check {
            let deadline = self.recovery_deadline().max(next);
            if at <= deadline {
                return;
            }

            let mut report = self.run(availability::check, deadline);
            self.next_availability_check = report.defer_after(deadline);
            self.history.add_verdicts_of(report);

            let detection = self.detection_deadline().max(deadline);
            let mut undetected = self.run(convergence::check_failure_detection, detection);
            let due = [self.next_availability_check, undetected.defer_after(deadline)];
            self.next_availability_check = due.into_iter().flatten().min();
            self.history.add_verdicts_of(undetected);
        }
    }

    /// Updates the timers and the counts of checks that a notice affects.
    fn handle_notice(&mut self, at: Time, node: NodeNo, notice: Notice) {
        if let Notice::Pfail { .. }
        | Notice::PfailCleared(_)
        | Notice::Fail { .. }
        | Notice::FailCleared(_)
        | Notice::State { .. }
        | Notice::MasterLink { .. } = notice
        {
            self.last_flag_change = at;
        }

        match notice {
            Notice::Role { .. } | Notice::Slots { .. } => self.last_change = at,
            Notice::NodeAdded(_) => self.last_peer_added_at = at,
            Notice::DebugSleep(span) => {
                self.quiet_since = self.quiet_since.max(at + span);
                self.service.reset_overlap_timers(
                    node,
                    at..at + span,
                    &self.state,
                    &mut self.history,
                );
            }
            // These events test an invariant even if the final state shows no trace of them.
            Notice::Fail { .. } => self.history.checked(Invariant::FailureDetection),
            Notice::ReplicaMigrated { .. } => self.history.checked(Invariant::OrphansGetReplicas),
            Notice::State { ok: false, reason: Coverage::Minority { .. } } => {
                self.history.checked(Invariant::MinorityStopsServing);
            }
            _ => {}
        }
    }

    /// Notes when a process is blocked, and handles the end of its stall.
    fn track_stalls(&mut self, at: Time, payload: &RecordPayload<'_>) {
        match *payload {
            RecordPayload::Service(node, ServiceUpdate::Blocked) => {
                self.blocked_since.entry(node).or_insert(at);
            }
            RecordPayload::Service(node, ServiceUpdate::Unblocked)
            | RecordPayload::Started { node, .. } => {
                self.blocked_since.remove(&node);
            }
            RecordPayload::Notice { node, notice: Notice::Stalled(stall) } => {
                self.handle_stall(at, node, stall.span());
            }
            // A process that is stopped while it is blocked does not report its stall.
            RecordPayload::Exited { node, .. }
            | RecordPayload::Crashed { node }
            | RecordPayload::Fault(&Fault::Pause(node)) => self.end_stall(at, node),
            _ => {}
        }
    }

    /// Treats the stall of a process as ending at `at`, if it is blocked.
    fn end_stall(&mut self, at: Time, node: NodeNo) {
        let Some(since) = self.blocked_since.remove(&node) else { return };
        if self.state.view.node(node).is_responsive() {
            self.handle_stall(at, node, at.since(since));
        }
    }

    /// Handles a process that was blocked, for example in MIGRATE. It could not serve clients, but
    /// reports this only afterwards, so the violations during the stall are retracted.
    fn handle_stall(&mut self, at: Time, node: NodeNo, stall: Span) {
        let began = Time(at.0.saturating_sub(stall.0));
        if stall > MAX_CRON_INTERVAL && self.state.faults.has_steady_clock(node, began) {
            self.history.retract_violations_since(began, Exemption::BlockedProcess);
            self.service.reset_overlap_timers(node, began..at, &self.state, &mut self.history);
            self.quiet_since = self.quiet_since.max(at);
        }
    }

    /// Records the violations of the quiet period that ends at `at`, and starts a new one.
    fn end_quiet_period(&mut self, at: Time) {
        for (check, deadline) in self.deadlines() {
            if deadline <= at {
                let mut report = self.run(check, deadline);
                report.defer_after(at);
                self.history.add_verdicts_of(report);
            }
        }
        self.quiet_since = self.quiet_since.max(at);
        self.next_availability_check = Some(at);
    }

    fn recovery_deadline(&self) -> Time {
        self.quiet_since + recovery_bound(self.state.faults.timeout())
    }

    /// A node can only time out on a peer once it has learned of it.
    fn detection_deadline(&self) -> Time {
        self.quiet_since.max(self.last_peer_added_at) + recovery_bound(self.state.faults.timeout())
    }

    fn convergence_deadline(&self) -> Time {
        let timeout = self.state.faults.timeout();
        // A FAIL flag lasts for 2 T, plus the T/2 until the next ping (§6.5). Each later change
        // needs T/2 to reach all nodes.
        let last_change = self.last_change.max(self.quiet_since + timeout.times(2));
        (last_change + timeout.half() + FIXED_DELAYS)
            .min(self.quiet_since + settling_bound(timeout))
    }

    /// Returns each check of the core with its deadline in the current quiet period.
    fn deadlines(&self) -> [(CoreCheck, Time); 5] {
        let timeout = self.state.faults.timeout();
        let converged = self.convergence_deadline();
        [
            (service::check_minority_partitions, self.quiet_since + handover_bound(timeout)),
            (availability::check, self.recovery_deadline()),
            (convergence::check_failure_detection, self.detection_deadline()),
            (convergence::check, converged),
            (replicas::check, converged),
        ]
    }

    pub(super) fn last_deadline(&self) -> Time {
        self.deadlines().into_iter().fold(Time::ZERO, |last, (_, deadline)| last.max(deadline))
    }

    /// Returns the time by which the current state is judged, provided that it does not change.
    pub(super) fn verdict_time(&self) -> Time {
        let handover_deadline =
            self.service.changed_at() + handover_bound(self.state.faults.timeout());
        self.last_deadline().max(handover_deadline).max(self.last_failover_deadline())
    }

    /// Returns the time by which even the replica that synced last must have replaced a lost master.
    fn last_failover_deadline(&self) -> Time {
        self.state.ownership.last_copy_at + recovery_bound(self.state.faults.timeout())
    }

    /// Returns the time of the last fault, or of the last change in any node's view.
    #[must_use]
    pub fn last_activity(&self) -> Time {
        self.quiet_since.max(self.last_change).max(self.last_flag_change)
    }

    fn cores(&self) -> Vec<HealthyCore<'_>> {
        HealthyCore::all(&self.state, &self.service, &self.failovers, self.quiet_since)
    }

    /// Runs a check on the current state, as if its deadline had passed.
    fn run(&self, check: CoreCheck, deadline: Time) -> Report {
        let mut report = Report::default();
        for core in &self.cores() {
            check(core, deadline, &mut report);
        }
        report
    }

    /// Runs the liveness checks on the current state. Also returns true if a violation is pending,
    /// which means that the cluster still has time to recover from it.
    fn check_state(&self, now: Time, is_stalled: bool) -> (Report, bool) {
        let cores = self.cores();
        let mut total = Report::default();
        let mut is_pending = self.service.check_overlaps(now, &self.state, &mut total);

        for (check, deadline) in self.deadlines() {
            let mut report = Report::default();
            for core in &cores {
                check(core, deadline, &mut report);
            }

            // A violation is undecided before its deadline, or while a node's view is out of date.
            if now < deadline || is_stalled {
                if !report.is_clean() {
                    is_pending = true;
                }
                report.defer();
            }
            // A check may also give a single violation a later deadline.
            let next_due = report.defer_after(now);
            if next_due.is_some() {
                is_pending = true;
            }

            total.merge(report);
        }
        (total, is_pending)
    }

    /// Returns true if the cluster has recovered and converged, or if all deadlines have passed.
    #[must_use]
    pub fn is_settled(&self, now: Time) -> bool {
        if self.last_deadline().max(self.last_failover_deadline()) <= now {
            return true;
        }
        let (_, is_pending) = self.check_state(now, false);
        !is_pending
    }

    /// Returns true if the current state violates no property.
    pub(super) fn is_satisfied(&self, now: Time) -> bool {
        let (report, is_pending) = self.check_state(now, false);
        report.is_clean() && !is_pending
    }

    /// Evaluates the four properties at `now`, given the write audit of each workload.
    #[must_use]
    pub fn report(&self, now: Time, audits: &[AuditedWrites]) -> Report {
        let mut report = self.report_unless_stalled(now, audits, &|_| None, false);
        let downtime = self.service_log.clients(now).downtime();
        report.set_service(self.service_log.clone(), now, &downtime);
        report
    }

    /// Like [`PropertyChecker::report`], but leaves the current state undecided if `is_stalled` is
    /// true, because the view of a blocked process is out of date. The downtime is left out.
    pub(super) fn report_unless_stalled(
        &self,
        now: Time,
        audits: &[AuditedWrites],
        deleted_at: DeletionTimes<'_>,
        is_stalled: bool,
    ) -> Report {
        // A stall that has not ended yet excuses the same violations as one that ends now.
        if is_stalled && !self.blocked_since.is_empty() {
            let mut unblocked = self.clone();
            for &node in self.blocked_since.keys() {
                unblocked.end_stall(now, node);
            }
            return unblocked.report_unless_stalled(now, audits, deleted_at, is_stalled);
        }

        let (state_report, is_pending) = self.check_state(now, is_stalled);
        let mut durability_report =
            durability::check(audits, deleted_at, &self.failovers, &self.state);
        if is_pending && now < self.last_deadline() {
            // A write can reappear until the cluster has settled.
            durability_report.defer();
        }

        let mut report = self.history.clone();
        report.merge(durability_report);
        report.merge(state_report);
        report.harm.dual_master_time = self.service.longest_overlap(now);
        report
    }
}
