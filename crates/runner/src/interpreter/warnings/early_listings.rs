//! Finds listings that show a healthy cluster as the result of a fault.
//!
//! In a snapshot, a listing is a check. It is reported if no wait separates it from the fault, and
//! the fault then ends before any node could have detected it.

use crate::interpreter::Backend;
use crate::interpreter::victims::UnreachableNode;
use crate::interpreter::warnings::PendingWarning;
use crate::interpreter::warnings::undetected::{
    AssertedState, LastAction, shows_topology, wait_after_fault_hint,
};
use sim_core::Time;
use sim_engine::NodeNo;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{Command, Step};
use sim_scenario::{Warning, WarningKind};

#[derive(Default)]
pub(super) struct EarlyListings {
    /// True from a fault until the next wait. A fault with `for`, or even `wait 0s`, shows that the
    /// timing is deliberate.
    follows_fault: bool,
    /// The first listing for each fault that is still active.
    pending: Vec<EarlyListing>,
}

struct EarlyListing {
    victim: NodeNo,
    /// The time from which the fault may have been detected, and have ended, within one step.
    deadline: Time,
    warning: Warning,
}

impl dyn Backend<'_> + '_ {
    /// Reviews the listings after a step that has succeeded.
    pub(super) fn review_listings(&mut self, step: &PlannedStep) {
        if self.plan().test.ends_before_detection {
            return;
        }
        self.report_ended_faults();
        if step.after.is_some() {
            return;
        }

        let is_fault = matches!(LastAction::of(step, self.now()), Some(LastAction::Fault(_)));
        let listings = &mut self.script_mut().warnings.early_listings;
        match &step.step {
            _ if is_fault => listings.follows_fault = step.duration.is_none(),
            Step::Wait(_)
            | Step::WaitUntil(..)
            | Step::WaitReply(..)
            | Step::WaitMessage(..)
            | Step::WaitForCli(_)
            | Step::WaitForPods => listings.follows_fault = false,
            Step::Command(Command::RedisCli(cli))
                if listings.follows_fault && shows_topology(cli.command()) =>
            {
                self.record_early_listing();
            }
            _ => {}
        }
    }

    fn record_early_listing(&mut self) {
        let plan = self.plan();
        let nodes = UnreachableNode::find_all(plan, &*self.view());
        for node in nodes {
            let pending = &self.script().warnings.early_listings.pending;
            if !node.will_affect(AssertedState::Topology)
                || pending.iter().any(|listing| listing.victim == node.node)
            {
                continue;
            }

            let timeout = self.view().node_timeout(node.observer).unwrap_or_default();
            let warning = self.script().locate(PendingWarning {
                kind: WarningKind::UndetectedFault,
                message: "this listing does not show the fault, which ends before it is detected",
                label: node.describe(plan, &*self.view()),
                hint: wait_after_fault_hint(timeout),
            });
            let listing =
                EarlyListing { victim: node.node, deadline: self.now() + timeout, warning };
            self.script_mut().warnings.early_listings.pending.push(listing);
        }
    }

    fn report_ended_faults(&mut self) {
        let pending = std::mem::take(&mut self.script_mut().warnings.early_listings.pending);
        if pending.is_empty() {
            return;
        }

        let now = self.now();
        let nodes = UnreachableNode::find_all(self.plan(), &*self.view());
        let warnings = &mut self.script_mut().warnings;
        for listing in pending.into_iter().filter(|listing| now < listing.deadline) {
            match nodes.iter().find(|node| node.node == listing.victim) {
                None => warnings.add(listing.warning),
                Some(node) if node.will_affect(AssertedState::Topology) => {
                    warnings.early_listings.pending.push(listing);
                }
                // The cluster has reacted.
                Some(_) => {}
            }
        }
    }
}
