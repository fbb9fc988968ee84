//! Combines the remedies for all problems into one plan.
//!
//! The plan covers one of three rounds: reconnecting nodes, giving every shard a master, and
//! everything else. The first two change the cluster in ways that the listings cannot predict, so
//! later problems wait for a new listing.

use crate::diagnosis::recovery::ShardRecovery;
use crate::diagnosis::shards::{BrokenShard, MasterSymptom};
use crate::diagnosis::{
    AdviceBranch, Deferral, Diagnosis, DiagnosisFinding, Problem, RemedyError, TestedRemedy,
};
use sim_core::SharedSort;

impl DiagnosisFinding {
    /// Creates a finding that is left for the next round unless it is settled.
    fn deferred(problem: Problem) -> DiagnosisFinding {
        DiagnosisFinding { problem, remedy: None, error: None, deferral: Some(Deferral::NextRound) }
    }

    /// Settles the finding with a request for more input, which needs no test.
    pub(super) fn request_input(&mut self, request: AdviceBranch) {
        self.set_result(Ok(TestedRemedy::new(vec![vec![request]], Vec::new())));
    }

    pub(super) fn is_deferred(&self) -> bool {
        self.deferral.is_some()
    }

    pub(super) fn set_no_remedy(&mut self) {
        self.set_result(Ok(None));
    }

    /// Records the result of the search for a remedy.
    pub(super) fn set_result(&mut self, result: Result<Option<TestedRemedy>, RemedyError>) {
        self.deferral = None;
        self.error = None;
        match result {
            Ok(remedy) => self.remedy = remedy,
            Err(error) => self.error = Some(error),
        }
    }
}

impl Diagnosis {
    /// Finds and tests the remedies for `problems`, which must come from [`Diagnosis::problems`].
    #[must_use]
    pub(crate) fn plan(&self, problems: Vec<Problem>) -> Vec<DiagnosisFinding> {
        let mut findings: Vec<DiagnosisFinding> =
            problems.into_iter().map(DiagnosisFinding::deferred).collect();

        // The provider of a managed service controls its nodes.
        if self.cluster().deployment.managed.is_some() {
            findings.iter_mut().for_each(DiagnosisFinding::set_no_remedy);
            return findings;
        }

        // First settle the findings that need no simulation.
        let mut is_uncertain = false;
        for finding in &mut findings {
            if let Some(question) = self.listing_request(&finding.problem) {
                is_uncertain |= !matches!(finding.problem, Problem::NoReplica(_));
                finding.request_input(question);
            } else if matches!(finding.problem, Problem::LinkDown(_)) {
                // The master may be down or out of reach, so this waits for the last round.
            } else if matches!(finding.problem, Problem::BrokenBusLink { .. })
                && !self.reachability().is_empty()
            {
                // The repair of the unreachable nodes has the same checks and steps.
            } else if !finding.problem.has_remedies() {
                finding.set_no_remedy();
            }
        }

        self.plan_round(&mut findings, is_uncertain);
        findings
    }

    /// Attaches remedies to `findings` for the first stage that the cluster needs: reconnection,
    /// shard recovery or maintenance. The last two are skipped if `is_uncertain`, which means that
    /// some problem cannot be judged without another listing.
    fn plan_round(&self, findings: &mut [DiagnosisFinding], is_uncertain: bool) {
        let Some(most_severe) = findings.first_mut() else { return };

        // No repair is planned until the running nodes can reach each other.
        if matches!(most_severe.problem, Problem::AddressChanged(_)) {
            most_severe.set_result(self.reconnect());
            let is_repaired =
                most_severe.remedy.as_ref().is_some_and(|fix| !fix.commands.is_empty());
            let links = Problem::LinkDown(self.misdirected_replicas());
            for finding in findings.iter_mut().filter(|other| is_repaired && other.problem == links)
            {
                finding.deferral = Some(Deferral::Covered);
            }
            return;
        }
        let is_disconnected =
            matches!(most_severe.problem, Problem::IsolatedNode(_) | Problem::Unreachable(_));
        if is_disconnected || self.may_have_outdated_addresses() {
            return;
        }

        if is_uncertain {
            return;
        }
        let shards = self.broken_shards();
        if let Some(request) = self.request_if_guessed(&shards) {
            if let Some(deferred) = findings.iter_mut().find(|finding| finding.is_deferred()) {
                deferred.request_input(request);
            }
            return;
        }

        if shards.is_empty() {
            let mut all = findings.iter_mut();
            if let Some(links) = all.find(|finding| matches!(finding.problem, Problem::LinkDown(_)))
            {
                links.set_result(self.reconnect());
            }
            self.plan_maintenance(findings);
        } else {
            self.plan_recovery(shards, findings);
        }
    }

    /// Attaches the advice for each broken shard to the problem that describes it best.
    fn plan_recovery(&self, mut shards: Vec<BrokenShard>, findings: &mut [DiagnosisFinding]) {
        shards.shared_sort_by_key(|shard| shard.slots.iter().next());
        let finding_by_shard: Vec<Option<usize>> =
            shards.iter().map(|shard| shard.best_finding(findings)).collect();

        let recovery = self.recover(&shards);
        let repairs_all = recovery.as_ref().is_ok_and(ShardRecovery::repairs_all_shards);

        for (index, finding) in findings.iter_mut().enumerate() {
            let described_shards: Vec<usize> =
                (0..shards.len()).filter(|&shard| finding_by_shard[shard] == Some(index)).collect();
            if !described_shards.is_empty() {
                finding.set_result(match &recovery {
                    Ok(recovery) => Ok(recovery.remedy_for(&described_shards)),
                    Err(error) => Err(error.clone()),
                });
            } else if repairs_all && matches!(finding.problem, Problem::NoMajority { .. }) {
                finding.deferral = Some(Deferral::Covered);
            }
        }
    }
}

impl BrokenShard {
    /// Returns the index of the last, and so the most specific, finding about this shard.
    fn best_finding(&self, findings: &[DiagnosisFinding]) -> Option<usize> {
        findings.iter().rposition(|finding| self.is_described_by(&finding.problem))
    }

    fn is_described_by(&self, problem: &Problem) -> bool {
        match problem {
            Problem::NoMajority { down: ids, .. }
            | Problem::NoLiveReplica(ids)
            | Problem::FailoverPending(ids)
            | Problem::FailoverDisabled(ids) => ids.contains(&self.master.id),
            Problem::LostAddress(id) => *id == self.master.id,
            Problem::Forgotten { .. } => self.symptom == MasterSymptom::Forgotten,
            Problem::UnownedSlots(_) => {
                matches!(self.symptom, MasterSymptom::Unassigned | MasterSymptom::Forgotten)
            }
            _ => false,
        }
    }
}
