//! The state of every slot over time, for the clients at one place in the network.

use crate::network::NodeNo;
use sim_core::{OwnedRun, Owners, SLOTS, SharedSort, Slot, SlotSet, Span, Time};
use sim_node::{Access, UnavailableCause};

/// The state of a slot for a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct SlotService {
    pub access: Access,
    /// The node that serves the client, or fails to.
    pub node: Option<NodeNo>,
    /// Another master that would serve the client if the client left `node`.
    pub served_by: Option<NodeNo>,
    /// The source of a migration, if only the keys that it redirects with ASK are affected.
    pub ask_source: Option<NodeNo>,
    /// The reason why no replica may replace `node`, if `node` has stopped.
    pub veto: Option<FailoverVeto>,
}

/// A setting that prevents an automatic failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailoverVeto {
    DataTooOld,
    NoFailover,
}

impl SlotService {
    pub(super) const UNCLAIMED: SlotService = SlotService {
        access: Access::Down(UnavailableCause::Unclaimed),
        node: None,
        served_by: None,
        ask_source: None,
        veto: None,
    };

    #[must_use]
    pub fn is_served(&self) -> bool {
        matches!(self.access, Access::Served)
    }

    /// Returns the redis.conf directive that causes or prolongs the outage.
    #[must_use]
    pub fn setting(&self) -> Option<&'static str> {
        match self.veto {
            Some(FailoverVeto::DataTooOld) => Some("cluster-replica-validity-factor"),
            Some(FailoverVeto::NoFailover) => Some("cluster-replica-no-failover"),
            None => self.access.cause()?.setting(),
        }
    }
}

/// The service for the clients at one place in the network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceHistory {
    pub(super) start: Time,
    pub(super) end: Time,
    pub(super) is_partial: bool,
    pub(super) changes: Vec<(Time, OwnedRun<SlotService>)>,
}

/// A period in which a slot range was not served, for one reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutagePeriod {
    pub first: Slot,
    pub last: Slot,
    pub from: Time,
    pub to: Time,
    pub service: SlotService,
    /// True if the period lasts until the end of the history.
    pub is_ongoing: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct OngoingOutage {
    since: Time,
    service: SlotService,
}

impl OutagePeriod {
    fn ending_at(to: Time, run: OwnedRun<OngoingOutage>) -> OutagePeriod {
        let OwnedRun { first, last, owner: outage } = run;
        OutagePeriod {
            first,
            last,
            from: outage.since,
            to,
            service: outage.service,
            is_ongoing: false,
        }
    }

    #[must_use]
    pub(crate) fn length(&self) -> Span {
        self.to.since(self.from)
    }
}

impl ServiceHistory {
    /// Returns the time from which outages count. The cluster's startup is not an outage.
    #[must_use]
    pub fn start(&self) -> Time {
        self.start
    }

    #[must_use]
    pub fn end(&self) -> Time {
        self.end
    }

    /// Returns true if held or refused writes may be missing, because a real server could not be
    /// tested.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Returns true if no node ever claimed a slot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns the changes in time order, including those during startup. Before the first change,
    /// all slots are unclaimed.
    #[must_use]
    pub fn changes(&self) -> &[(Time, OwnedRun<SlotService>)] {
        &self.changes
    }

    /// Returns a cursor that precedes the first change.
    #[must_use]
    pub fn cursor(&self) -> ServiceCursor<'_> {
        let slots = Owners::full(SlotService::UNCLAIMED);
        ServiceCursor { changes: &self.changes, applied: 0, slots, served: 0 }
    }

    /// Returns the outages, ordered by their start.
    #[must_use]
    pub fn outages(&self) -> Vec<OutagePeriod> {
        let mut periods = Vec::new();
        if self.is_empty() {
            return periods;
        }

        // Each change ends the ongoing outages of its slots, and may begin a new one.
        let mut ongoing =
            Owners::full(OngoingOutage { since: self.start, service: SlotService::UNCLAIMED });
        for &(at, OwnedRun { first, last, owner: service }) in &self.changes {
            for run in ongoing.within(first, last) {
                if run.owner.since < at {
                    periods.push(OutagePeriod::ending_at(at, run));
                }
            }

            if service.is_served() {
                ongoing.assign(first, last, None);
            } else {
                let since = at.max(self.start);
                ongoing.assign(first, last, Some(OngoingOutage { since, service }));
            }
        }

        for &run in ongoing.runs() {
            periods
                .push(OutagePeriod { is_ongoing: true, ..OutagePeriod::ending_at(self.end, run) });
        }
        periods.shared_sort_by_key(|period| (period.from, period.first));
        periods
    }

    /// Moves the start to the first time at which no slot was down, or to an earlier fault. Writes
    /// that are refused from the beginning are an outage, not a part of the startup.
    pub(super) fn skip_startup(&mut self, first_disturbance: Option<Time>) {
        // Find the earliest time with the fewest slots down, up to the first fault.
        let mut cursor = self.cursor();
        let mut fewest_down = SLOTS;
        let mut best_time = self.changes.first().map_or(self.end, |&(at, _)| at);
        for instant in self.changes.chunk_by(|(at, _), (next_at, _)| at == next_at) {
            let (at, _) = instant[0];
            if fewest_down == 0 || first_disturbance.is_some_and(|fault| fault < at) {
                break;
            }
            let down = cursor.seek(at).down_count();
            if down < fewest_down {
                fewest_down = down;
                best_time = at;
            }
        }

        // Without a fault, a cluster that never covers all slots starts at its best.
        self.start = match first_disturbance {
            Some(fault) if fewest_down > 0 => fault,
            _ => best_time,
        };
    }
}

/// The state of all slots at one time of a [`ServiceHistory`].
#[derive(Debug, Clone)]
pub struct ServiceCursor<'a> {
    changes: &'a [(Time, OwnedRun<SlotService>)],
    applied: usize,
    slots: Owners<SlotService>,
    served: u16,
}

fn served_slots(run: OwnedRun<SlotService>) -> u16 {
    if run.owner.is_served() { run.last.number() - run.first.number() + 1 } else { 0 }
}

impl ServiceCursor<'_> {
    /// Moves to the state after all changes up to `at`. Moving backwards replays the history.
    pub fn seek(&mut self, at: Time) -> &Self {
        let last_applied = self.changes[..self.applied].last();
        if last_applied.is_some_and(|&(changed_at, _)| changed_at > at) {
            self.applied = 0;
            self.slots = Owners::full(SlotService::UNCLAIMED);
            self.served = 0;
        }

        for &(changed_at, run) in &self.changes[self.applied..] {
            if changed_at > at {
                break;
            }
            self.served -= self.slots.within(run.first, run.last).map(served_slots).sum::<u16>();
            self.served += served_slots(run);
            self.slots.assign(run.first, run.last, Some(run.owner));
            self.applied += 1;
        }
        self
    }

    /// Returns the state of every slot.
    #[must_use]
    pub fn slots(&self) -> &Owners<SlotService> {
        &self.slots
    }

    #[must_use]
    pub fn served_count(&self) -> u16 {
        self.served
    }

    /// Returns the number of slots that cannot even be read.
    #[must_use]
    pub fn down_count(&self) -> u16 {
        let down =
            self.slots.runs().iter().filter(|run| matches!(run.owner.access, Access::Down(_)));
        down.map(|run| run.last.number() - run.first.number() + 1).sum()
    }

    /// Returns the slots whose state matches.
    #[must_use]
    pub fn slots_where(&self, matches: impl Fn(&SlotService) -> bool) -> SlotSet {
        let mut slots = SlotSet::default();
        for run in self.slots.runs().iter().filter(|run| matches(&run.owner)) {
            slots.insert_run(run.first, run.last);
        }
        slots
    }
}
