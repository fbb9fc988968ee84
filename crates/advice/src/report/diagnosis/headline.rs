//! The first lines of a report: the state of the slots, and the first steps of the plan.
//!
//! An operator in a hurry may read nothing else, so these lines never name a step that a check in
//! the plan can forbid.

use crate::diagnosis::{
    AdviceBranch, Availability, BranchCase, DiagnosisFinding, KeyLoss, Problem, RemedyKind,
    SafetyTest,
};
use crate::report::diagnosis::DiagnosisReport;
use crate::report::diagnosis::safeguards::withheld_restart;
use sim_analysis::trace::format::capitalize;
use sim_scenario::units::plural;

/// The number of steps that the opening names.
const STEPS_MAX: usize = 2;

impl DiagnosisReport<'_> {
    pub(super) fn headline(&self, problems: &[Problem]) -> String {
        let has_open_slots =
            problems.iter().any(|problem| matches!(problem, Problem::OpenSlots(_)));
        let state = match self.diagnosis.availability(problems) {
            Availability::Served if has_open_slots => {
                "All slots have a working master, but some are marked as moving.".to_owned()
            }
            Availability::Served => "All slots are served.".to_owned(),
            Availability::ReadOnly(ids) => {
                format!("Writes are refused on {} (min-replicas-to-write).", self.names(&ids))
            }
            Availability::ClusterDown(ids) if ids.len() == self.master_count() => {
                "By default, no slot is served: every master considers the cluster down.".to_owned()
            }
            Availability::ClusterDown(ids) => format!(
                "Not all slots are served: by default, clients get CLUSTERDOWN from {}.",
                self.names(&ids)
            ),
            Availability::Uncovered(count) => format!(
                "There is no working master for {}, so by default the cluster is down.",
                plural(count.into(), "slot")
            ),
            Availability::Unknown => "It is not clear whether all slots are served.".to_owned(),
        };

        let mut sentences = vec![state];
        sentences.extend(self.first_steps());
        sentences.join(" ")
    }

    /// Returns sentences on the steps before the plan's first check. A failed check ends the whole
    /// plan, so all later steps depend on it, including those for other findings.
    fn first_steps(&self) -> Vec<String> {
        for finding in self.findings {
            if let Some(guard) = withheld_restart(&self.guards_of(finding)) {
                let names = self.names(&guard.nodes);
                return vec![format!(
                    "Keep {names} stopped, and check for keys that the cluster has lost."
                )];
            }
        }

        let mut steps = Vec::new();
        let mut has_check = false;
        for finding in self.findings {
            // All shards share one repair, in which only the wait precedes the checks.
            if branches(finding).any(|branch| branch.master.is_some()) {
                if self.awaits_failover() {
                    steps.push("wait for the failover".to_owned());
                }
                has_check = self.recovery_has_check();
                break;
            }
            if self.has_check(finding) {
                has_check = true;
                break;
            }
            steps.extend(self.summarise_advice(finding));
            if self.needs_new_diagnosis(finding) {
                break;
            }
        }
        steps.dedup();
        steps.truncate(STEPS_MAX);

        let mut sentences = Vec::new();
        if !steps.is_empty() {
            sentences.push(capitalize(&steps.join(", then ")) + ".");
        }
        if has_check {
            let subject = if steps.is_empty() { "The repair" } else { "A later step" };
            sentences.push(format!("{subject} depends on a check, so follow the plan in order."));
        }
        sentences
    }

    /// Returns true if the advice for a finding has a check that the operator must evaluate.
    fn has_check(&self, finding: &DiagnosisFinding) -> bool {
        let mut guards = Vec::new();
        if finding.remedy.is_none() {
            guards = self.guards_of(finding);
        }
        // The check of an alternative only rules out that alternative.
        for branch in
            branches(finding).filter(|branch| branch.case != Some(BranchCase::PermanentlyDown))
        {
            if branch.loss == Some(KeyLoss::KeysOfStoppedNodes) {
                return true;
            }
            guards.extend_from_slice(&branch.safeguards);
        }
        guards.iter().any(|guard| !guard.has_failed && self.safeguard(guard).is_some())
    }

    /// Returns true if the advice for a finding ends with running `sim diagnose` again.
    fn needs_new_diagnosis(&self, finding: &DiagnosisFinding) -> bool {
        self.guards_of(finding).iter().any(|guard| guard.has_failed)
            || branches(finding).any(|branch| {
                matches!(branch.kind, RemedyKind::CollectListing | RemedyKind::CollectNodeIds)
            })
    }

    /// Returns the instruction that cannot wait for the rest of the report.
    pub(super) fn restart_warning(&self) -> Option<String> {
        let ids = self.diagnosis.unsafe_to_restart();
        if ids.is_empty() || self.diagnosis.cluster().deployment.managed.is_some() {
            return None;
        }
        Some(format!(
            "Prevent automatic restarts of {} now: a master that returns with older data \
             overwrites its replicas.",
            self.copy_holder_names(&ids)
        ))
    }

    /// Summarises advice that has no check as a lowercase clause.
    fn summarise_advice(&self, finding: &DiagnosisFinding) -> Option<String> {
        let guards = self.guards_of(finding);
        if let Some(guard) = guards.iter().find(|guard| guard.has_failed) {
            let names = self.names(&guard.nodes);
            return Some(match guard.test {
                SafetyTest::FitsMaxmemory => format!("raise the `maxmemory` of {names}"),
                _ => format!("protect the keys of {names}, which the repair would put at risk"),
            });
        }
        let Some(remedy) = &finding.remedy else {
            let text = match finding.problem {
                _ if self.advice_without_remedy(finding).is_empty() => return None,
                Problem::Unreachable(_) | Problem::BrokenBusLink { .. } => "repair the network",
                Problem::LinkDown(_) => "repair the replication link",
                Problem::Loading(_) => "wait for the data to load",
                _ => return None,
            };
            return Some(text.to_owned());
        };

        let branch = remedy.steps.first()?.first()?;
        let text = match branch.kind {
            RemedyKind::CollectListing | RemedyKind::CollectNodeIds => {
                "collect the output requested below"
            }
            RemedyKind::Start => {
                return Some(format!(
                    "restart {}",
                    self.names(&Vec::from_iter(
                        remedy.steps.iter().flat_map(|step| step[0].starts.clone())
                    ))
                ));
            }
            RemedyKind::TakeOver => {
                "replace each empty master with its replica before you reconnect"
            }
            RemedyKind::Wait | RemedyKind::BumpEpoch => "check whether the nodes agree in a minute",
            RemedyKind::Meet | RemedyKind::Join => "connect the nodes with CLUSTER MEET",
            RemedyKind::ClusterFix => "close the open slots",
            RemedyKind::AddSlots | RemedyKind::AssignUnownedSlots | RemedyKind::Reassign => {
                "assign the slots"
            }
            RemedyKind::EnableFailover => "check whether automatic failover should be disabled",
            RemedyKind::FailOver => "spread the masters with a manual failover",
            RemedyKind::Replicate => "attach replicas with CLUSTER REPLICATE",
            RemedyKind::AddNode if self.affected(&finding.problem).0.len() > 1 => {
                "add a replica to each master that has none"
            }
            RemedyKind::AddNode => "add a replica",
            RemedyKind::AddMaster => "add a master",
            RemedyKind::Rebalance if matches!(finding.problem, Problem::SkewedSlots(_)) => {
                "check whether the slots should be uneven"
            }
            RemedyKind::Rebalance => "rebalance the slots",
            RemedyKind::Forget => "remove the stale entries",
            _ => return None,
        };
        Some(text.to_owned())
    }
}

fn branches(finding: &DiagnosisFinding) -> impl Iterator<Item = &AdviceBranch> {
    finding.remedy.iter().flat_map(|remedy| remedy.steps.iter().flatten())
}
