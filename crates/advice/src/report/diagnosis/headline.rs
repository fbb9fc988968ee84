//! The first lines of a report: the state of the slots, and the remedy in one sentence.

use crate::diagnosis::{Availability, Finding, Problem, RemedyKind, SafetyTest};
use crate::report::diagnosis::DiagnosisReport;
use crate::report::diagnosis::safeguards::withheld_restart;
use sim_runner::story::narration::capitalize;
use sim_scenario::units::plural;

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
            Availability::Refused(ids) if ids.len() == self.masters() => {
                "By default, no slot is served: every master considers the cluster down.".to_owned()
            }
            Availability::Refused(ids) => format!(
                "Not all slots are served: by default, clients get CLUSTERDOWN from {}.",
                self.names(&ids)
            ),
            Availability::Uncovered(count) => format!(
                "There is no working master for {}, so by default the cluster is down.",
                plural(count.into(), "slot")
            ),
            Availability::Unknown => "It is not clear whether all slots are served.".to_owned(),
        };

        let mut steps =
            Vec::from_iter(self.findings.iter().filter_map(|finding| self.gist(finding)));
        steps.dedup();
        steps.truncate(2);
        if steps.is_empty() {
            return state;
        }
        format!("{state} {}.", capitalize(&steps.join(", then ")))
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
            self.holders(&ids)
        ))
    }

    /// Summarises the advice for a finding as a lowercase clause.
    fn gist(&self, finding: &Finding) -> Option<String> {
        let guards = self.guards_of(finding);
        if let Some(guard) = withheld_restart(&guards) {
            let names = self.names(&guard.nodes);
            return Some(format!(
                "keep {names} stopped, and check for keys that the cluster has lost"
            ));
        }
        if let Some(guard) = guards.iter().find(|guard| guard.has_failed) {
            let names = self.names(&guard.nodes);
            return Some(match guard.test {
                SafetyTest::Memory => format!("raise the `maxmemory` of {names}"),
                _ => format!("protect the keys of {names}, which the repair would put at risk"),
            });
        }
        let Some(remedy) = &finding.remedy else {
            let text = match finding.trouble {
                _ if self.without_remedy(finding).is_empty() => return None,
                Problem::Unreachable(_) | Problem::CutLink { .. } => "repair the network",
                Problem::LinkDown(_) => "repair the replication link",
                Problem::Loading(_) => "wait for the data to load",
                _ => return None,
            };
            return Some(text.to_owned());
        };

        let branch = remedy.steps.first()?.first()?;
        let text = match branch.way {
            RemedyKind::Ask | RemedyKind::Identify => "collect the output requested below",
            RemedyKind::Wait if branch.master.is_some() => {
                "wait for the failover, or else promote or start the node with the best copy"
            }
            _ if branch.master.is_some() && self.has_choice() => {
                "promote or start the node with the best copy of each affected shard"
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
            RemedyKind::Wait | RemedyKind::Claim => "make the nodes agree on the owners",
            RemedyKind::Meet | RemedyKind::Join => "connect the nodes with CLUSTER MEET",
            RemedyKind::Fix => "close the open slots",
            RemedyKind::AddSlots | RemedyKind::Cover | RemedyKind::Reassign => "assign the slots",
            RemedyKind::Allow => "enable automatic failover",
            RemedyKind::FailOver => "spread the masters with a manual failover",
            RemedyKind::Replicate => "attach replicas with CLUSTER REPLICATE",
            RemedyKind::AddNode if self.affected(&finding.trouble).0.len() > 1 => {
                "add a replica to each master that has none"
            }
            RemedyKind::AddNode => "add a replica",
            RemedyKind::AddMaster => "add a master",
            RemedyKind::Rebalance => "rebalance the slots",
            RemedyKind::Forget => "remove the stale entries",
            _ => return None,
        };
        Some(text.to_owned())
    }
}
