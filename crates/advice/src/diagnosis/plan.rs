//! Combines the remedies for all problems into one plan.
//!
//! The plan covers one of three rounds: reconnecting nodes, giving every shard a master, and
//! everything else. The first two change the cluster in ways that the listings cannot predict, so
//! later problems wait for a new listing.

use crate::diagnosis::evidence::author;
use crate::diagnosis::shards::{BrokenShard, MasterSymptom};
use crate::diagnosis::staging::StandIn;
use crate::diagnosis::{
    AdviceBranch, Deferral, Diagnosis, Finding, Problem, Remedy, RemedyError, RemedyKind,
};
use crate::remedy::{Action, Assumed, NodeAccess};
use sim_scenario::argv;
use sim_scenario::listing::ListedNode;
use sim_store::id::NodeId;

impl Finding {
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
        let deferral = Some(Deferral::NextRound);
        let finding = |trouble| Finding { trouble, remedy: None, error: None, deferral };
        let mut findings: Vec<Finding> = troubles.into_iter().map(finding).collect();
        let mut is_uncertain = false;
        for finding in &mut findings {
            if let Some(question) = self.question(&finding.trouble) {
                is_uncertain |= !matches!(finding.trouble, Problem::NoReplica(_));
                finding.settle(Ok(Remedy::new(vec![vec![question]], Vec::new())));
            } else if !finding.trouble.has_remedies() {
                finding.settle(Ok(None));
            }
        }
        let shards = self.broken_shards();
        match findings.first_mut() {
            None | Some(Finding { trouble: Problem::Lone(_) | Problem::Unreachable(_), .. }) => {}
            Some(first @ Finding { trouble: Problem::Moved(_), .. }) => {
                first.settle(self.reconnect())
            }
            Some(_) if self.may_have_outdated_addresses() => {}
            Some(_) if self.cluster().nodes.iter().any(|node| self.is_guessed(node)) => {
                if let Some(first) = findings.iter_mut().find(|it| it.deferral.is_some()) {
                    let request = self.ask_for_nodes(RemedyKind::Identify, None, &[]);
                    first.settle(Ok(Remedy::new(vec![vec![request]], Vec::new())));
                }
            }
            Some(_) if !shards.is_empty() => self.plan_recovery(&shards, &mut findings),
            Some(_) if is_uncertain => {}
            Some(_) => self.plan_maintenance(&mut findings),
        }
        findings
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
    pub(super) fn branch_of(&self, way: RemedyKind, actions: &[Action]) -> AdviceBranch {
        let shell = self.shell();
        let mut branch = AdviceBranch::new(way, Vec::new());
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
        way: RemedyKind,
        queried: Option<NodeId>,
        suspects: &[NodeId],
    ) -> AdviceBranch {
        let others = self.cluster().nodes.iter().filter(|it| it.is_up && Some(it.id) != queried);
        let other = others.min_by_key(|node| (suspects.contains(&node.id), node.slots().is_none()));
        let (mut shell, member) = (self.shell(), StandIn::AbsentNode.address(0));
        let port = self.cluster().nodes.first().map_or(6_379, |node| node.address.port());
        shell.alias(member, NodeAccess { host: "MEMBER".to_owned(), port, pod: None });
        let address = other.map_or(member, |node| node.address);
        AdviceBranch::new(way, vec![shell.command(address, &argv!["cluster", "nodes"])])
    }

    /// Attaches the advice for each broken shard to the problem that describes it best.
    fn plan_recovery(&self, shards: &[BrokenShard], findings: &mut [Finding]) {
        let describes = |problem: &Problem, shard: &BrokenShard| match problem {
            Problem::NoMajority { down: ids, .. }
            | Problem::NoHeir(ids)
            | Problem::NotReplacedYet(ids)
            | Problem::HeldBack(ids) => ids.contains(&shard.master.id),
            Problem::LostAddress(id) => *id == shard.master.id,
            Problem::Forgotten { .. } => shard.symptom == MasterSymptom::Forgotten,
            Problem::Unowned(_) => {
                matches!(shard.symptom, MasterSymptom::Unassigned | MasterSymptom::Forgotten)
            }
            _ => false,
        };
        let owner =
            |shard: &BrokenShard| findings.iter().rposition(|it| describes(&it.trouble, shard));
        // Simulate the repairs in the order in which they are printed. Readmitting a claimant comes
        // last, because `--cluster fix` would give away the slots of any master that is still down.
        let mut shards = shards.to_vec();
        shards.sort_by_key(|shard| (owner(shard), shard.claimant.is_some()));
        let owners: Vec<Option<usize>> = shards.iter().map(owner).collect();
        let recovery = self.recover(&shards);
        let repairs_all =
            recovery.as_ref().is_ok_and(|it| it.steps.iter().all(|own| !own.is_empty()));
        for (at, finding) in findings.iter_mut().enumerate() {
            if owners.contains(&Some(at)) {
                finding.settle(recovery.as_ref().map_err(Clone::clone).map(|recovery| {
                    let own = recovery.steps.iter().zip(&owners).filter(|it| *it.1 == Some(at));
                    Remedy::new(
                        own.flat_map(|it| it.0.clone()).collect(),
                        recovery.histories.clone(),
                    )
                }));
            } else if repairs_all && matches!(finding.trouble, Problem::NoMajority { .. }) {
                finding.deferral = Some(Deferral::Covered);
            }
        }
    }
}
