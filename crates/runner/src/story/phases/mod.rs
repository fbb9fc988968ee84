//! Divides each outage into consecutive phases, and gives the reason for each.
//!
//! Many slots can be down at once for different reasons. The account follows those that recover
//! last, because they determine the length of the outage. It replays the recorded decisions, and
//! after each one finds what those slots are waiting for.

mod ledger;
mod waits;

use std::cmp::Reverse;

use crate::story::Story;
use crate::story::phases::ledger::Ledger;
use sim_engine::network::NodeNo;
use sim_engine::service::{OutagePeriod, SlotService};
use sim_engine::world::observe::LONG_STALL;
use sim_store::time::{Span, Time};

/// An interval in which at least one slot was not served.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Outage {
    pub from: Time,
    pub to: Time,
    /// True if the run ended first.
    pub is_ongoing: bool,
    /// Each phase starts when the previous one ends.
    pub phases: Vec<Phase>,
    /// The states of the slots that failed first. There is at least one.
    pub(crate) first_states: Vec<SlotService>,
}

#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Phase {
    pub from: Time,
    pub to: Time,
    pub wait: Wait,
}

/// The reason why slots are still not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wait {
    /// Too few masters have flagged the failed master for a quorum (§6.1).
    NodeTimeout {
        master: NodeNo,
        timeout: Span,
    },
    /// The master returns, or the outage ends otherwise, before any node marks it as FAIL.
    Undetected {
        master: NodeNo,
    },
    /// The replica has not marked its master as FAIL yet (§6.3).
    Quorum {
        master: NodeNo,
        replica: NodeNo,
    },
    /// The replica has not requested votes yet (§8.2.4).
    ElectionDelay {
        replica: NodeNo,
        follows_timeout: bool,
    },
    Votes {
        replica: NodeNo,
    },
    /// An election has failed, and the next one is not due yet (§8.2.3).
    ElectionRetry {
        replica: NodeNo,
        interval: Span,
        follows_timeout: bool,
    },
    /// Like `ElectionRetry`, if several replicas asked for the same epoch in a version that does not
    /// stagger their elections.
    SplitVote {
        replica: NodeNo,
        interval: Span,
        follows_timeout: bool,
    },
    /// A former master holds writes although its manual failover is over (§8.5.4).
    LeftoverPause {
        node: NodeNo,
    },
    /// The node has not acted on a promotion yet.
    Announcement {
        node: NodeNo,
        winner: NodeNo,
    },
    /// The node keeps FAIL for a master that is back (§6.5.2).
    FailHold {
        node: NodeNo,
        master: NodeNo,
        hold: Span,
    },
    /// The fault is over, but the node has not received a PONG yet.
    Reconnection {
        node: NodeNo,
    },
    /// See §6.6.2.
    StartupDelay {
        node: NodeNo,
        delay: Span,
    },
    /// See §6.6.6.
    RejoinDelay {
        node: NodeNo,
        delay: Span,
        follows_timeout: bool,
    },
    NoReplica {
        master: NodeNo,
    },
    /// A majority of masters exists, but the replica is not on its side.
    ReplicaCutOff {
        master: NodeNo,
        replica: NodeNo,
    },
    /// Too few masters are up and connected to the node.
    NoMajority {
        node: NodeNo,
    },
    /// The node is cut off from a master that it needs.
    Partition {
        node: NodeNo,
        master: NodeNo,
    },
    DataTooOld {
        replica: NodeNo,
    },
    FailoverDisabled {
        replica: NodeNo,
    },
    /// Some slots have no owner in the node's view.
    Unassigned {
        node: NodeNo,
    },
    /// The node's state is `ok`, but it replies only after writing nodes.conf (§0.1.2).
    ConfigSave {
        node: NodeNo,
    },
    /// A reason outside failure detection and failover, such as loading.
    Obstacle(SlotService),
    Unexplained,
}

impl Outage {
    /// Returns the outages on the majority side, except for stalls that even a healthy cluster
    /// has. Real servers do not expose their decisions, so their runs have none.
    #[must_use]
    pub fn all(story: &Story<'_>) -> Vec<Outage> {
        let downtime = story.service.of_majority().downtime();
        let mut intervals = downtime.intervals();
        intervals.retain(|&(from, to)| to.since(from) >= LONG_STALL);
        if story.is_real() || intervals.is_empty() {
            return Vec::new();
        }

        let mut ledger = Ledger::new(story);
        let mut outages = Vec::new();
        for (from, to) in intervals {
            let all = downtime.periods();
            let periods = &all[all.partition_point(|period| period.from < from)
                ..all.partition_point(|period| period.from <= to)];

            let is_ongoing = periods.iter().any(|period| period.lasts);
            let first = periods.iter().take_while(|period| period.from == from);
            let first_states = first.map(|period| period.service).collect();
            let mut outage = Outage { from, to, is_ongoing, phases: Vec::new(), first_states };
            for period in critical_path(periods, to) {
                outage.explain(&mut ledger, &period);
            }
            outages.push(outage);
        }
        outages
    }

    #[must_use]
    pub fn length(&self) -> Span {
        self.to.since(self.from)
    }

    /// Returns the wait of the protocol that is in progress at a time. Other obstacles are omitted,
    /// because the record of service describes them.
    #[must_use]
    pub fn wait_at(outages: &[Outage], at: Time) -> Option<Wait> {
        let phases = &outages.get(outages.partition_point(|outage| outage.to <= at))?.phases;
        let phase = phases.get(phases.partition_point(|phase| phase.to <= at))?;
        if at < phase.from || matches!(phase.wait, Wait::Obstacle(_) | Wait::Unexplained) {
            return None;
        }
        Some(phase.wait)
    }

    /// Appends the phases of one period.
    fn explain(&mut self, ledger: &mut Ledger<'_>, period: &OutagePeriod) {
        let mut now = period.from;
        while now < period.to {
            ledger.seek(now);
            let finding = ledger.find_wait(period, self.to);
            let next_change = ledger.next_change(period.service.node, finding.master, period.to);
            let to = next_change.min(finding.until);
            assert!(to > now, "a phase must take time");

            match self.phases.last_mut() {
                Some(last) if last.wait == finding.wait => last.to = to,
                _ => self.phases.push(Phase { from: now, to, wait: finding.wait }),
            }
            now = to;
        }
    }
}

impl Phase {
    #[must_use]
    pub fn length(&self) -> Span {
        self.to.since(self.from)
    }
}

/// Returns consecutive periods that cover an outage. It works backwards from `end`, and stays with
/// the same slots for as long as they were down.
fn critical_path(periods: &[OutagePeriod], mut end: Time) -> Vec<OutagePeriod> {
    let mut path: Vec<OutagePeriod> = Vec::new();
    loop {
        let earlier = &periods[..periods.partition_point(|period| period.from < end)];
        let best = earlier.iter().filter(|period| period.to >= end).max_by_key(|period| {
            let has_same_slots = path
                .last()
                .is_some_and(|next| period.first <= next.last && next.first <= period.last);
            (has_same_slots, period.to, Reverse(period.from))
        });
        let Some(mut period) = best.copied() else { break };

        period.to = end;
        end = period.from;
        path.push(period);
    }
    path.reverse();
    path
}
