//! The periods in which a client on the majority side does not use a running master.

use std::collections::BTreeSet;

use crate::network::NodeNo;
use crate::service::{DownReason, ServiceRecord, UnavailableCause};
use sim_core::{Time, majority};

/// A period in which the majority got no timely replies from a running master, and replaced it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnresponsiveMaster {
    pub node: NodeNo,
    pub from: Time,
    /// The time at which the master gave up its slots, if it did.
    pub to: Option<Time>,
}

/// A period between two changes of the network, in which a majority of masters excludes the others.
#[derive(Debug, Clone)]
pub(super) struct MinorityPeriod {
    pub(super) from: Time,
    pub(super) to: Time,
    /// False for each node that is cut off from a majority of masters.
    pub(super) is_in_majority: Vec<bool>,
    excluded_masters: Vec<NodeNo>,
}

impl MinorityPeriod {
    /// Returns the exclusion that begins at `from`, if there is one. It has no end yet.
    pub(super) fn find(
        from: Time,
        node_count: usize,
        masters: &BTreeSet<NodeNo>,
        is_connected: impl Fn(NodeNo, NodeNo) -> bool,
    ) -> Option<MinorityPeriod> {
        let needed = majority(masters.len());
        let mut is_in_majority = Vec::new();
        for node in (0..node_count as u32).map(NodeNo) {
            // A master that is cut off from exactly half of the masters refuses clients, but the
            // others lack the quorum to replace it.
            let cut_off =
                masters.iter().filter(|&&master| master != node && !is_connected(node, master));
            is_in_majority.push(cut_off.count() < needed);
        }

        let excluded_masters = Vec::from_iter(
            masters.iter().copied().filter(|master| !is_in_majority[master.index()]),
        );
        if excluded_masters.is_empty() || masters.len() - excluded_masters.len() < needed {
            return None;
        }
        Some(MinorityPeriod { from, to: Time(u64::MAX), is_in_majority, excluded_masters })
    }

    /// Lets the client follow a master of its own side to a successor on the other side.
    ///
    /// A takeover can replace a master from within the minority. A client that left that master but
    /// stayed on its side would have an outage that no real client has.
    pub(super) fn follow_takeovers(&mut self, silent: &[UnresponsiveMaster]) {
        let has_left_master = silent.iter().any(|master| {
            let overlaps = master.from < self.to && master.to.is_none_or(|to| self.from < to);
            overlaps && self.is_in_majority[master.node.index()]
        });
        if !has_left_master {
            return;
        }

        // The other nodes of the minority matter only once they claim slots.
        for (node, is_reached) in (0..).map(NodeNo).zip(&mut self.is_in_majority) {
            *is_reached = !self.excluded_masters.contains(&node);
        }
    }

    /// Keeps the exclusions that lead to an outage or to doomed writes. Clients that reach both sides
    /// never notice the others.
    pub(super) fn retain_harmful(
        all: Vec<MinorityPeriod>,
        record: &ServiceRecord,
    ) -> Vec<MinorityPeriod> {
        let outages = record.clients.outages();
        let mut harmful: Vec<MinorityPeriod> = Vec::new();
        for exclusion in all.into_iter().rev() {
            let overlaps = |from, to| from < exclusion.to && exclusion.from < to;
            let excludes = |node: &NodeNo| exclusion.excluded_masters.contains(node);

            let has_outage =
                outages.iter().filter(|period| overlaps(period.from, period.to)).any(|period| {
                    match period.service.access.cause() {
                        Some(UnavailableCause::ClusterDown(DownReason::Coverage)) => true,
                        Some(
                            UnavailableCause::ClusterDown(_)
                            | UnavailableCause::NoReplicas
                            | UnavailableCause::Unreachable,
                        ) => period.service.node.as_ref().is_some_and(excludes),
                        _ => false,
                    }
                });
            let loses_writes = record
                .stale_periods
                .iter()
                .any(|period| overlaps(period.from, period.to) && excludes(&period.node));
            let leads_to_next = harmful.last().is_some_and(|next| {
                next.from == exclusion.to && next.excluded_masters.iter().any(excludes)
            });

            if has_outage || loses_writes || leads_to_next {
                harmful.push(exclusion);
            }
        }
        harmful.reverse();
        harmful
    }
}
