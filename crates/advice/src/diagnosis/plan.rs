//! Combines the remedies for all problems into one plan.
//!
//! The plan covers one of three rounds: reconnecting nodes, giving every shard a master, and
//! everything else. The first two change the cluster in ways that the listings cannot predict, so
//! later problems wait for a new listing.

use crate::diagnosis::evidence::author;
use crate::diagnosis::recovery::ShardRecovery;
use crate::diagnosis::shards::{BrokenShard, MasterSymptom};
use crate::diagnosis::staging::StandIn;
use crate::diagnosis::{
    AdviceBranch, Deferral, Diagnosis, Finding, Problem, Remedy, RemedyError, RemedyKind,
};
use crate::remedy::{Action, Assumed, NodeAccess};
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;
use sim_store::shared_sort::SharedSort;

impl Finding {
    /// Creates a finding that is left for the next round unless it is settled.
    fn deferred(trouble: Problem) -> Finding {
        Finding { trouble, remedy: None, error: None, deferral: Some(Deferral::NextRound) }
    }

    /// Settles the finding with a request for more input, which needs no test.
    pub(super) fn request_input(&mut self, request: AdviceBranch) {
        self.settle(Ok(Remedy::new(vec![vec![request]], Vec::new())));
    }

    pub(super) fn is_deferred(&self) -> bool {
        self.deferral.is_some()
    }

    pub(super) fn settle_without_remedy(&mut self) {
        self.settle(Ok(None));
    }

    /// Records the result of the search for a remedy.
    pub(super) fn settle(&mut self, result: Result<Option<Remedy>, RemedyError>) {
        self.deferral = None;
        match result {
            Ok(remedy) => self.remedy = remedy,
            Err(error) => self.error = Some(error),
        }
    }
}

impl Diagnosis {
    /// Finds and tests the remedies for `troubles`, which must come from [`Diagnosis::troubles`].
    #[must_use]
    pub fn plan(&self, troubles: Vec<Problem>) -> Vec<Finding> {
        let mut findings: Vec<Finding> = troubles.into_iter().map(Finding::deferred).collect();

        // First settle the findings that need no simulation.
        let mut is_uncertain = false;
        for finding in &mut findings {
            if let Some(question) = self.question(&finding.trouble) {
                is_uncertain |= !matches!(finding.trouble, Problem::NoReplica(_));
                finding.request_input(question);
            } else if !finding.trouble.has_remedies() {
                finding.settle_without_remedy();
            }
        }

        self.plan_round(&mut findings, is_uncertain);
        findings
    }

    /// Attaches remedies to `findings` for the first stage that the cluster needs: reconnection,
    /// shard recovery or maintenance. Maintenance is skipped if `is_uncertain`, which means that
    /// some problem cannot be judged without another listing.
    fn plan_round(&self, findings: &mut [Finding], is_uncertain: bool) {
        let Some(most_severe) = findings.first_mut() else { return };

        // No repair is planned until the running nodes can reach each other.
        if matches!(most_severe.trouble, Problem::Moved(_)) {
            most_severe.settle(self.reconnect());
            return;
        }
        let is_disconnected =
            matches!(most_severe.trouble, Problem::Lone(_) | Problem::Unreachable(_));
        if is_disconnected || self.may_have_outdated_addresses() {
            return;
        }

        // A repair must not rest on guessed roles and slots.
        if self.cluster().nodes.iter().any(|node| self.is_guessed(node)) {
            if let Some(deferred) = findings.iter_mut().find(|finding| finding.is_deferred()) {
                deferred.request_input(self.ask_for_nodes(RemedyKind::Identify, None, &[]));
            }
            return;
        }

        let shards = self.broken_shards();
        if !shards.is_empty() {
            self.plan_recovery(shards, findings);
        } else if !is_uncertain {
            self.plan_maintenance(findings);
        }
    }

    /// Returns a request for another listing, if a problem cannot be judged without one.
    fn question(&self, problem: &Problem) -> Option<AdviceBranch> {
        let (queried, suspects): (Option<NodeId>, &[NodeId]) = match problem {
            Problem::Lone(id) => (Some(*id), &[]),
            Problem::LostAddress(id)
                if self.may_have_outdated_addresses() && self.survey.lost.first() == Some(id) =>
            {
                (self.views.iter().find_map(author), &[])
            }
            Problem::Suspected { asked, suspects } => (*asked, suspects),
            Problem::NoReplica(masters) if self.may_hide_replicas() => (None, masters),
            Problem::Unowned(_) if self.may_hide_owners() => (None, &[]),
            _ => return None,
        };
        Some(self.ask_for_nodes(RemedyKind::Ask, queried, suspects))
    }

    /// Returns true if the only listing has lost the addresses of most masters. Unlike FAIL, `noaddr`
    /// needs no quorum, so those masters may be serving at other addresses.
    pub(crate) fn may_have_outdated_addresses(&self) -> bool {
        let lost = self.shards().filter(|master| self.survey.lost.contains(&master.id)).count();
        self.views.len() == 1
            && self.outsiders.is_empty()
            && lost > 1
            && lost * 2 >= self.shards().count()
    }

    /// Returns true if no listing has an entry for the node, so that its role and slots are guesses.
    pub(crate) fn is_guessed(&self, node: &ListedNode) -> bool {
        !node.is_up && node.facts.is_id_assumed && self.entries().all(|entry| entry.id != node.id)
    }

    /// Returns the branch that performs `actions`, or a request for the IDs that they need.
    pub(super) fn branch_of(&self, kind: RemedyKind, actions: &[Action]) -> AdviceBranch {
        let shell = self.shell();
        let mut branch = AdviceBranch::new(kind, Vec::new());
        for action in actions {
            match action.commands(&shell) {
                Ok(commands) => branch.commands.extend(commands),
                Err(Assumed) => return self.ask_for_nodes(RemedyKind::Identify, None, &[]),
            }
            if let Action::Start(nodes) = action {
                branch.starts.extend(self.ids(|node| nodes.contains(&node.address)));
            }
        }
        branch
    }

    /// Requests CLUSTER NODES from a node other than `queried`, preferably not one of `suspects`.
    pub(super) fn ask_for_nodes(
        &self,
        kind: RemedyKind,
        queried: Option<NodeId>,
        suspects: &[NodeId],
    ) -> AdviceBranch {
        let others =
            self.cluster().nodes.iter().filter(|node| node.is_up && Some(node.id) != queried);
        let other = others.min_by_key(|node| (suspects.contains(&node.id), node.slots().is_none()));

        // If no other node is known, the operator has to fill in the host.
        let mut shell = self.shell();
        let member = StandIn::AbsentNode.address(0);
        let port = self.cluster().nodes.first().map_or(6_379, |node| node.address.port());
        shell.alias(member, NodeAccess { host: "MEMBER".to_owned(), port, pod: None });

        let address = other.map_or(member, |node| node.address);
        AdviceBranch::new(kind, vec![shell.command(address, &argv!["cluster", "nodes"])])
    }

    /// Attaches the advice for each broken shard to the problem that describes it best.
    fn plan_recovery(&self, mut shards: Vec<BrokenShard>, findings: &mut [Finding]) {
        // Simulate the repairs in the order in which they are printed. A master that came back
        // under a new ID (a claimant) is readmitted last, because that may run `--cluster fix`,
        // which would give away the slots of any master that is still down.
        shards.shared_sort_by_key(|shard| (shard.best_finding(findings), shard.claimant.is_some()));
        let finding_by_shard: Vec<Option<usize>> =
            shards.iter().map(|shard| shard.best_finding(findings)).collect();

        let recovery = self.recover(&shards);
        let repairs_all = recovery.as_ref().is_ok_and(ShardRecovery::repairs_all_shards);

        for (index, finding) in findings.iter_mut().enumerate() {
            let described_shards: Vec<usize> =
                (0..shards.len()).filter(|&shard| finding_by_shard[shard] == Some(index)).collect();
            if !described_shards.is_empty() {
                finding.settle(match &recovery {
                    Ok(recovery) => Ok(recovery.remedy_for(&described_shards)),
                    Err(error) => Err(error.clone()),
                });
            } else if repairs_all && matches!(finding.trouble, Problem::NoMajority { .. }) {
                finding.deferral = Some(Deferral::Covered);
            }
        }
    }
}

impl BrokenShard {
    /// Returns the index of the last, and so the most specific, finding about this shard.
    fn best_finding(&self, findings: &[Finding]) -> Option<usize> {
        findings.iter().rposition(|finding| self.is_described_by(&finding.trouble))
    }

    fn is_described_by(&self, problem: &Problem) -> bool {
        match problem {
            Problem::NoMajority { down: ids, .. }
            | Problem::NoHeir(ids)
            | Problem::NotReplacedYet(ids)
            | Problem::HeldBack(ids) => ids.contains(&self.master.id),
            Problem::LostAddress(id) => *id == self.master.id,
            Problem::Forgotten { .. } => self.symptom == MasterSymptom::Forgotten,
            Problem::Unowned(_) => {
                matches!(self.symptom, MasterSymptom::Unassigned | MasterSymptom::Forgotten)
            }
            _ => false,
        }
    }
}
