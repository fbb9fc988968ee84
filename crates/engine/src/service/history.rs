//! The state of every slot over time, for the clients at one place in the network.

use crate::network::NodeNo;
use sim_node::effect::admission::{Access, Obstacle};
use sim_store::slot::owners::{OwnedRun, Owners};
use sim_store::slot::{SLOTS, Slot, SlotSet};
use sim_store::time::{Span, Time};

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
    pub asked_by: Option<NodeNo>,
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
        access: Access::Down(Obstacle::Unclaimed),
        node: None,
        served_by: None,
        asked_by: None,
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
            None => self.access.obstacle()?.setting(),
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
    pub lasts: bool,
}

impl OutagePeriod {
    #[must_use]
    pub fn length(&self) -> Span {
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

        let period = |run: OwnedRun<(Time, SlotService)>, to, lasts| {
            let OwnedRun { first, last, owner: (from, service) } = run;
            OutagePeriod { first, last, from, to, service, lasts }
        };
        let mut ongoing = Owners::full((self.start, SlotService::UNCLAIMED));
        for &(at, OwnedRun { first, last, owner: service }) in &self.changes {
            let ended = ongoing.within(first, last).filter(|run| run.owner.0 < at);
            periods.extend(ended.map(|run| period(run, at, false)));
            let outage = (!service.is_served()).then_some((at.max(self.start), service));
            ongoing.assign(first, last, outage);
        }
        periods.extend(ongoing.runs().iter().map(|&run| period(run, self.end, true)));

        periods.sort_by_key(|period| (period.from, period.first));
        periods
    }

    /// Moves the start to the first time at which no slot was down, or to an earlier fault. Writes
    /// that are refused from the beginning are an outage, not a part of the startup.
    pub(super) fn skip_startup(&mut self, first_disturbance: Option<Time>) {
        let mut cursor = self.cursor();
        let mut fewest_down = SLOTS;
        let mut start = self.changes.first().map_or(self.end, |change| change.0);
        for instant in self.changes.chunk_by(|one, other| one.0 == other.0) {
            let at = instant[0].0;
            if fewest_down == 0 || first_disturbance.is_some_and(|fault| fault < at) {
                break;
            }
            // A cluster that never covers all slots starts at its best.
            let down = cursor.seek(at).down_count();
            if down < fewest_down {
                fewest_down = down;
                start = at;
            }
        }
        self.start = first_disturbance.filter(|_| fewest_down > 0).unwrap_or(start);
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

impl ServiceCursor<'_> {
    /// Moves to the state after all changes up to `at`. Moving backwards replays the history.
    pub fn seek(&mut self, at: Time) -> &Self {
        if self.changes[..self.applied].last().is_some_and(|change| change.0 > at) {
            self.applied = 0;
            self.slots = Owners::full(SlotService::UNCLAIMED);
            self.served = 0;
        }

        let served = |run: OwnedRun<SlotService>| {
            if run.owner.is_served() { run.last.number() - run.first.number() + 1 } else { 0 }
        };
        for &(_, run) in self.changes[self.applied..].iter().take_while(|change| change.0 <= at) {
            self.served -= self.slots.within(run.first, run.last).map(served).sum::<u16>();
            self.served += served(run);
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
