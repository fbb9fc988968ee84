//! The outages that WAIT causes: a master serves its slots, but confirms no write to them.
//!
//! The record of service does not have these, because they depend on the client.

use std::ops::Range;

use crate::trace::format::{DisplayNames, slots_phrase};
use crate::trace::summary::format_duration;
use crate::trace::{Playback, Trace};
use sim_core::{Slot, SlotSet, Span, Time};
use sim_engine::{ClientOutage, Downtime, LONG_STALL, NodeNo, WaitArgs, WorkloadSummary};
use sim_scenario::durations::human_readable;
use sim_scenario::escape::Escaped;

/// An outage of a workload, in which WAIT has failed while the majority side served the slots.
#[derive(Debug, Clone, PartialEq)]
pub struct WaitOutage {
    workload: String,
    wait: WaitArgs,
    pub outage: ClientOutage,
    /// The longest period in which only the confirmation was missing.
    pub period: Range<Time>,
}

/// The replicas of a master at one time.
struct ReplicaStates {
    /// The number of replicas that respond and that the master reaches.
    reachable: u32,
    /// A clause for each replica that cannot confirm a write.
    obstacles: Vec<String>,
}

impl Trace<'_> {
    /// Adds the results of workloads to the trace of an [`OutageRecorder`](crate::trace::OutageRecorder).
    #[must_use]
    pub fn with_workloads(mut self, workloads: Vec<WorkloadSummary>) -> Self {
        self.workloads = workloads;
        self
    }

    /// Returns the outages that WAIT has caused or prolonged.
    #[must_use]
    pub fn wait_outages(&self) -> Vec<WaitOutage> {
        let mut all = Vec::new();
        for summary in &self.workloads {
            let mut settings = self.plan.workloads.iter().map(|workload| &workload.settings);
            let settings = settings.find(|settings| settings.name == summary.name);
            let Some(wait) = settings.and_then(|settings| settings.wait) else { continue };

            let downtime = self.service.majority_history().downtime();
            for outage in &summary.outages {
                let served = outage
                    .unconfirmed
                    .iter()
                    .map(|period| (served_time(&downtime, outage, period), period));
                if let Some((time, period)) = served.max_by_key(|&(time, _)| time)
                    && time >= LONG_STALL
                {
                    all.push(WaitOutage {
                        workload: summary.name.clone(),
                        wait,
                        outage: outage.clone(),
                        period: period.clone(),
                    });
                }
            }
        }
        all
    }

    /// Returns the longest of the [outages of WAIT](Trace::wait_outages) that end after `since`.
    #[must_use]
    pub fn longest_wait_outage(&self, since: Time) -> Option<WaitOutage> {
        let recent = self.wait_outages().into_iter().filter(|it| it.outage.to > since);
        recent.max_by_key(|it| it.outage.length())
    }
}

/// Returns the part of `period` in which the slots of `outage` had no downtime.
fn served_time(downtime: &Downtime, outage: &ClientOutage, period: &Range<Time>) -> Span {
    let overlapping = downtime.filter(|down| {
        let shares_slots = down.first.number() <= outage.last && outage.first <= down.last.number();
        shares_slots && down.from < period.end && period.start < down.to
    });
    let overlaps = overlapping.intervals().into_iter();
    let down: u64 =
        overlaps.map(|(from, to)| to.min(period.end).since(from.max(period.start)).0).sum();
    Span(period.end.since(period.start).0 - down)
}

impl WaitOutage {
    #[must_use]
    pub fn slots(&self) -> SlotSet {
        let slot = |number| Slot::new(number).expect("an outage has valid slots");
        let mut slots = SlotSet::default();
        slots.insert_run(slot(self.outage.first), slot(self.outage.last));
        slots
    }

    /// Returns a clause such as `WAIT 1 confirmed no write of workload app to slots 0-5460`.
    pub(crate) fn claim(&self) -> String {
        format!(
            "WAIT {} confirmed no write of workload {} to {}",
            self.wait.replicas,
            Escaped(&self.workload),
            slots_phrase(&self.slots())
        )
    }

    /// Returns a sentence with the length of the outage, and with its reason.
    #[must_use]
    pub fn sentence(&self, trace: &Trace<'_>, names: &DisplayNames) -> String {
        let length = format_duration(self.outage.length());
        let unconfirmed = format_duration(self.outage.unconfirmed_time());
        let ending = if self.outage.recovered { "" } else { ", until the workload stopped" };
        let because = self.reason(trace, names).map(|it| format!(", because {it}"));
        let because = because.unwrap_or_default();

        if unconfirmed == length {
            return format!("{} for {length}{ending}{because}.", self.claim());
        }
        format!(
            "Workload {} could not write to {} for {length}{ending}. For {unconfirmed} of that time, \
             WAIT {} confirmed nothing{because}.",
            Escaped(&self.workload),
            slots_phrase(&self.slots()),
            self.wait.replicas
        )
    }

    /// Returns the time at which the reason is examined.
    pub(crate) fn middle(&self) -> Time {
        self.period.start + self.period.end.since(self.period.start).half()
    }

    /// Returns the master that the clients use at a time.
    pub(crate) fn master(&self, trace: &Trace<'_>, at: Time) -> Option<NodeNo> {
        let first = Slot::new(self.outage.first)?;
        trace.service.clients.cursor().seek(at).slots().owner(first)?.node
    }

    /// States why the master lacked confirmations.
    pub(crate) fn reason(&self, trace: &Trace<'_>, names: &DisplayNames) -> Option<String> {
        let master = self.master(trace, self.middle())?;
        let ReplicaStates { reachable, obstacles } =
            ReplicaStates::of(trace, master, self.middle(), names);

        let name = names.name(master);
        if !obstacles.is_empty() {
            return Some(obstacles.join(" and "));
        }
        Some(match reachable {
            0 => format!("{name} had no replica"),
            1 if self.wait.replicas > 1 => format!("{name} had only 1 replica"),
            _ if reachable < self.wait.replicas => format!("{name} had only {reachable} replicas"),
            _ => format!(
                "the replicas of {name} did not acknowledge within {}",
                human_readable(self.wait.timeout)
            ),
        })
    }

    /// Returns true if the outage has outlasted its workload, and the run ends with too few replicas.
    #[must_use]
    pub fn is_endless(&self, trace: &Trace<'_>) -> bool {
        let Some(master) = self.master(trace, trace.ended_at) else { return false };
        let names = DisplayNames::of(&trace.plan.roster);
        !self.outage.recovered
            && ReplicaStates::of(trace, master, trace.ended_at, &names).reachable
                < self.wait.replicas
    }
}

impl ReplicaStates {
    fn of(trace: &Trace<'_>, master: NodeNo, at: Time, names: &DisplayNames) -> ReplicaStates {
        let mut playback = Playback::of(trace);
        playback.seek(at);

        let mut states = ReplicaStates { reachable: 0, obstacles: Vec::new() };
        for replica in trace.plan.roster.all() {
            if playback.master_of(replica) != Some(master) {
                continue;
            }

            let name = names.name(replica);
            if !playback.node(replica).is_running() {
                states.obstacles.push(format!("the replica {name} was down"));
            } else if playback.cuts().disconnects(master, replica) {
                let master = names.name(master);
                states.obstacles.push(format!("the replica {name} was cut off from {master}"));
            } else if !playback.is_responsive(replica) {
                states.obstacles.push(format!("the replica {name} did not respond"));
            } else {
                states.reachable += 1;
                if !playback.node(replica).master_link() {
                    states.obstacles.push(format!("the replica {name} was not in sync"));
                }
            }
        }
        states
    }
}
