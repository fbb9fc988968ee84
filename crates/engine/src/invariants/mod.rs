//! The invariant checker.
//!
//! There are two groups of checks:
//!
//! - The four end-to-end `properties` are durability, availability, convergence and single owner.
//!   They use only faults, node replies and client histories, so they also work on real servers.
//! - The `safety` checks cover individual protocol rules, such as one vote per epoch. A simulated
//!   node reports its decisions. Those of a real server are reconstructed for a [`SampledChecker`].
//!
//! Both groups read the shared `state` and write to a [`Report`].
//!
//! *Architecture invariant:* the checker only observes, and it does not model what a node could
//! have known. It reports outcomes, and leaves their causes to the fuzzer. Anything that it excuses
//! is a listed [`Exemption`].

mod catalogue;
mod messages;
mod per_node;
mod properties;
mod report;
mod safety;
mod sampled;
mod shard_log;
mod state;

pub use catalogue::{Exemption, Invariant, InvariantKind};
pub use messages::{ViolationKind, migrate_violation_messages};
pub use properties::replication::ReplicaState;
pub use properties::{PropertyChecker, settling_bound};
pub use report::{Harm, Report, Violation, WriteTotals};
pub use sampled::SampledChecker;

use crate::invariants::safety::{EventContext, SafetyChecks};
use crate::network::NodeNo;
use crate::service::Downtime;
use crate::workload::{AuditedWrites, ClientGroups};
use crate::world::RecordPayload;
use crate::world::data::{DataRecord, KeyName};
use crate::world::observe::{Observer, Subscription, WorldRecord};
use crate::world::{ProcessStatus, Program, View, World};
use sim_core::{Ids, Span, Time};

/// The last result of an expensive computation, with the key for which it is valid.
#[derive(Debug, Clone)]
struct Cached<K, V>(Option<(K, V)>);

impl<K: PartialEq, V> Cached<K, V> {
    fn get_or_compute(&mut self, key: K, compute: impl FnOnce() -> V) -> &V {
        if self.0.as_ref().is_some_and(|(cached_key, _)| *cached_key != key) {
            self.0 = None;
        }
        let (_, value) = self.0.get_or_insert_with(|| (key, compute()));
        value
    }
}

/// Observes a simulated run and checks all invariants.
#[derive(Debug, Clone)]
pub struct InvariantChecker {
    properties: PropertyChecker,
    safety: SafetyChecks,
    safety_report: Report,
    /// The result of the last call to [`InvariantChecker::report`].
    report: Report,
    /// The last write audit, and the [fingerprint](World::fingerprint) of the run at that point.
    audits: Cached<u64, Vec<AuditedWrites>>,
    /// The last results for the replicas, with the fingerprint and the time.
    replica_results: Cached<(u64, Time), Report>,
    /// The last record of data, with the fingerprint and the time.
    data: Cached<(u64, Time), DataRecord>,
    last_event_at: Time,
    /// The time until which the cluster is known not to change.
    stable_until: Time,
    /// The virtual time that the run has skipped by ending early.
    skipped_time: Span,
    /// The downtime up to some time, unless a record has arrived since it was computed.
    downtime: Option<(Time, Downtime)>,
}

impl InvariantChecker {
    /// Creates a checker for a world that has not started running.
    #[must_use]
    pub fn new<P: Program>(world: &World<P>) -> InvariantChecker {
        let setups = (0..).map_while(|node| world.node_setup(NodeNo(node)));
        let configs = setups.map(|setup| &setup.config);
        InvariantChecker {
            properties: PropertyChecker::new(world.now(), world.graph().clone(), configs),
            safety: SafetyChecks::default(),
            safety_report: Report::default(),
            report: Report::default(),
            audits: Cached(None),
            replica_results: Cached(None),
            data: Cached(None),
            last_event_at: world.now(),
            stable_until: Time::ZERO,
            skipped_time: Span::ZERO,
            downtime: None,
        }
    }

    /// Evaluates all invariants in the current state and returns the results.
    pub fn report(&mut self, world: &World, workloads: &ClientGroups) -> &Report {
        // An `expect` step and the end of the run usually ask about the same state, so the
        // expensive parts are cached.
        let fingerprint = world.fingerprint();
        // If the cluster is known not to change for a while, the deadlines in that time can be
        // decided already.
        let evaluated_at = world.now().max(self.stable_until);
        let audits = self.audits.get_or_compute(fingerprint, || {
            workloads.workloads().map(|workload| workload.audited_writes(world)).collect()
        });

        self.report = self.safety_report.clone();
        safety::check_key_copies(world, &mut self.report);

        let mut nodes = (0..world.node_count() as u32).map(NodeNo);
        let is_stalled = nodes.any(|node| world.status(node) == ProcessStatus::Blocked);
        let deleted_at = |key: &str| world.last_deletion(&KeyName::new(0, key.as_bytes()));
        let property_report =
            self.properties.report_unless_stalled(evaluated_at, audits, &deleted_at, is_stalled);
        self.report.merge(property_report);

        self.report_downtime(world.now() + self.skipped_time);
        let data = self.data.get_or_compute((fingerprint, evaluated_at), || world.data_record());
        self.report.data = data.clone();

        let replication_report = self.inspect_replicas(world, evaluated_at).clone();
        self.report.merge(replication_report);
        &self.report
    }

    /// Adds the downtime until `end` to the report.
    fn report_downtime(&mut self, end: Time) {
        // The cached downtime only depends on the end time if an outage is ongoing.
        if let Some((until, downtime)) = &self.downtime
            && *until != end
            && downtime.is_ongoing()
        {
            self.downtime = None;
        }

        let log = &self.properties.service_log;
        let (_, downtime) = self.downtime.get_or_insert_with(|| (end, log.clients(end).downtime()));
        self.report.set_service(log.clone(), end, downtime);
    }

    /// Compares each replica with its master.
    fn inspect_replicas(&mut self, world: &World, now: Time) -> &Report {
        self.replica_results.get_or_compute((world.fingerprint(), now), || {
            let mut results = Report::default();
            self.properties.check_replication(
                now,
                &|replica, master| ReplicaState::simulated(world, replica, master),
                &mut results,
            );
            results
        })
    }

    /// Returns the results of the safety checks so far. Unlike [`InvariantChecker::report`], this
    /// costs nothing, and its violations are final.
    pub fn partial_report(&self) -> &Report {
        &self.safety_report
    }

    /// Returns true if all deadlines since the last fault have passed.
    #[must_use]
    fn has_settled(&self, now: Time) -> bool {
        self.properties.last_deadline() <= now
    }

    /// Returns true if all deadlines have passed and the cluster has converged and serves all slots.
    /// Any other cluster may yet recover, which would change its verdict or its downtime.
    pub fn has_recovered(&mut self, now: Time) -> bool {
        if !self.has_settled(now) {
            return false;
        }
        let log = &self.properties.service_log;
        let (_, downtime) = self.downtime.get_or_insert_with(|| (now, log.clients(now).downtime()));
        !downtime.is_ongoing() && self.properties.is_satisfied(now)
    }

    /// Extends the ongoing outages over time that is not simulated, because nothing would change.
    pub fn skip(&mut self, span: Span) {
        self.skipped_time = self.skipped_time + span;
    }

    /// Returns true if the cluster has already recovered and converged. A quiescent cluster in this
    /// state does not need to run until the deadlines.
    pub fn try_settle_early(&mut self, world: &World) -> bool {
        // A replica with other data leaves no trace in the nodes' views.
        self.properties.is_settled(world.now()) && self.has_judged_replicas(world)
    }

    /// Returns true if each replica is in sync, or has missed its deadline.
    pub fn has_judged_replicas(&mut self, world: &World) -> bool {
        !self.inspect_replicas(world, world.now()).is_undecided(Invariant::Convergence)
    }

    /// Returns the time of the last record.
    pub fn last_event_at(&self) -> Time {
        self.last_event_at
    }

    /// Returns the time of the last fault, or of the last change in any node's view. Unlike
    /// [`InvariantChecker::last_event_at`], this ignores elections that fail.
    pub fn last_activity(&self) -> Time {
        self.properties.last_activity()
    }

    /// Returns the total time by which clocks were set back. A node's timers can be late by this
    /// much (§0.3.1).
    pub fn clock_rollback(&self) -> Span {
        self.properties.state.faults.clock_rollback()
    }

    /// Treats all deadlines as expired. The caller must know that the cluster can no longer change.
    pub fn skip_to_deadlines(&mut self) {
        self.stable_until = self.properties.verdict_time();
    }
}

impl Observer for InvariantChecker {
    fn subscription(&self) -> Subscription {
        Subscription { disk: true, ..View::FULL_SUBSCRIPTION }
    }

    fn record(&mut self, record: &WorldRecord<'_>, ids: &Ids) {
        self.downtime = None;
        // This only describes the result of other events, and must not delay the end of a run.
        if let RecordPayload::Service(..) = record.payload {
            return self.properties.record(record.at, &record.payload);
        }

        self.last_event_at = record.at;
        self.stable_until = Time::ZERO;
        let epoch_before = safety::epoch_before(&self.properties.state.view, &record.payload);
        self.properties.record(record.at, &record.payload);
        let ctx = EventContext { record, ids, epoch_before, state: &self.properties.state };
        self.safety.record(&ctx, &mut self.safety_report);
    }

    fn wants_data_record(&self) -> bool {
        true
    }
}
