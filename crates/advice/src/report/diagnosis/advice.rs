//! The instructions that resolve each problem.

use crate::diagnosis::{
    AdviceBranch, BranchCase, DiagnosisFinding, KeyLoss, Problem, RemedyKind, SafetyTest,
};
use crate::report::diagnosis::recovery::WAIT;
use crate::report::diagnosis::safeguards::withheld_restart;
use crate::report::diagnosis::{DiagnosisReport, placement, words};
use crate::report::words::access_reminder;
use sim_analysis::trace::format::capitalize;
use sim_core::NodeId;

/// A paragraph, and the commands that follow it.
pub(in crate::report) type AdviceParagraph = (String, Vec<String>);

pub(super) const IDENTIFY: &str = "get the full output of CLUSTER NODES and pass it to `sim diagnose`. \
    The repair depends on node IDs, roles, slots or flags that this input does not show";

const ALLOW_WRITES: &str = "Until the keys have moved, set `min-replicas-to-write` to 0 on each master \
    that has too few replicas, or MIGRATE fails with NOREPLICAS";

/// Everything that the operator has to read and type for one or more findings, in order.
pub(in crate::report) struct Fix {
    /// The numbers of the findings, starting at 1.
    pub(crate) numbers: Vec<usize>,
    pub(crate) paragraphs: Vec<AdviceParagraph>,
}

/// Ends a sentence with a colon if commands follow.
pub(super) fn paragraph(sentence: &str, commands: &[String]) -> AdviceParagraph {
    let end = if commands.is_empty() { '.' } else { ':' };
    (format!("{sentence}{end}"), commands.to_vec())
}

impl DiagnosisReport<'_> {
    /// Returns the fixes in order. Findings with the same instructions share one.
    pub(in crate::report) fn fixes(&self) -> Vec<Fix> {
        let mut fixes: Vec<Fix> = Vec::new();
        for (number, finding) in (1..).zip(self.findings) {
            let paragraphs = self.paragraphs(finding);
            match fixes.iter_mut().find(|fix| fix.paragraphs == paragraphs) {
                Some(fix) => fix.numbers.push(number),
                None if paragraphs.is_empty() => {}
                None => fixes.push(Fix { numbers: vec![number], paragraphs }),
            }
        }

        // A shard repair prints the backup itself, after its urgent steps.
        let first_risk = self.findings.iter().position(|finding| {
            self.guards_of(finding).iter().any(|guard| guard.test == SafetyTest::BackupOnly)
        });
        if let Some((index, backup)) = first_risk.zip(self.backup())
            && fixes.iter().all(|fix| !fix.paragraphs.contains(&backup))
            && let Some(fix) = fixes.iter_mut().find(|fix| fix.numbers.contains(&(index + 1)))
        {
            fix.paragraphs.insert(0, backup);
        }

        // The reminder appears once, in the first fix that has commands.
        let deployment = &self.diagnosis.cluster().deployment;
        let has_commands =
            |fix: &&mut Fix| fix.paragraphs.iter().any(|(_, commands)| !commands.is_empty());
        if let Some(reminder) = access_reminder(deployment.needs_password, deployment.is_tls)
            && let Some(fix) = fixes.iter_mut().find(has_commands)
        {
            fix.paragraphs.insert(0, (reminder, Vec::new()));
        }
        fixes
    }

    fn paragraphs(&self, finding: &DiagnosisFinding) -> Vec<AdviceParagraph> {
        let Some(remedy) = &finding.remedy else { return self.paragraphs_without_remedy(finding) };
        if remedy.steps.iter().flatten().any(|branch| branch.master.is_some()) {
            return self.recovery();
        }

        let mut paragraphs = Vec::new();
        let moves_keys = matches!(
            remedy.kind,
            RemedyKind::ClusterFix | RemedyKind::Rebalance | RemedyKind::AddMaster
        );
        if moves_keys && self.limits_writes() {
            paragraphs.push(paragraph(ALLOW_WRITES, &[]));
        }
        for branch in remedy.steps.iter().flatten() {
            let step = (self.branch(&finding.problem, branch), branch.commands.clone());
            if branch.case == Some(BranchCase::PermanentlyDown)
                && let [guard] = &branch.safeguards[..]
            {
                // Only the alternative needs this check, so it must not read as a step of its own.
                let text =
                    step.0.replacen("instead", "instead, unless the check finds an open slot", 1);
                paragraphs.push((text, [guard.checks.clone(), step.1].concat()));
            } else {
                paragraphs.extend(self.with_safeguards(&branch.safeguards, step));
            }
        }
        paragraphs
    }

    fn paragraphs_without_remedy(&self, finding: &DiagnosisFinding) -> Vec<AdviceParagraph> {
        let text = self.advice_without_remedy(finding);
        if text.is_empty() {
            return Vec::new();
        }
        self.with_safeguards(&self.guards_of(finding), (text, Vec::new()))
    }

    /// Returns the text that belongs before the commands of a finding's remedy.
    pub(in crate::report) fn advice(&self, finding: &DiagnosisFinding) -> String {
        if let Some(guard) = self.guards_of(finding).iter().find(|guard| guard.has_failed) {
            return capitalize(&self.describe_failed_check(guard)) + ".";
        }
        let Some(remedy) = &finding.remedy else { return self.advice_without_remedy(finding) };
        let mut texts = Vec::new();
        let branches = remedy.steps.iter().filter_map(|step| step.first());
        if branches.clone().any(|branch| !branch.safeguards.is_empty()) {
            texts.push("First do the checks and backups in `instructions`.".to_owned());
        }
        texts.extend(branches.map(|branch| self.branch(&finding.problem, branch)));
        texts.join(" ")
    }

    /// Returns the advice for a finding that has no tested fix, or an empty string if none is due.
    pub(super) fn advice_without_remedy(&self, finding: &DiagnosisFinding) -> String {
        if let Some(error) = &finding.error {
            return format!("No fix could be tested in simulation ({error}).");
        }
        if finding.deferral.is_some() || self.diagnosis.cluster().deployment.managed.is_some() {
            return String::new();
        }

        let text = match &finding.problem {
            Problem::SingleHost(_) => "",
            Problem::ZoneRisk(problem) => return placement::advice(problem),
            Problem::NoSpareReplica(unit, _) => return placement::spare_replica_advice(*unit),
            Problem::BrokenBusLink { .. } => {
                "Check that the nodes can reach each other's bus ports (after the `@`)."
            }
            Problem::Unreachable(_) => {
                "Do not promote or reset anything. Check that the nodes can reach each other's bus \
                    ports (after the `@`). A node that has moved may still list its old address: in \
                    that case, add `kubectl get pods -o wide`, or put the `redis-cli -h ADDRESS` \
                    command before each listing."
            }
            Problem::OpenSlotOnReplica(..) => {
                "There is no tested fix: `redis-cli --cluster fix` cannot clear a mark on a \
                 replica (valkey-io/valkey#998 and #1664). Get the master's listing to see \
                 whether it has the mark too. If it does not, the mark is probably stale."
            }
            Problem::Loading(_) => "Wait for this to finish before you restart or promote a node.",
            Problem::LinkDown(_) => {
                "Look for the cause in the replica's log, such as a wrong `masterauth`, a blocked \
                    port or a full resync in progress. Do not promote it."
            }
            Problem::WrongOwnAddress(_) => {
                "Unless this is due to NAT, set `cluster-announce-ip` to the current address."
            }
            Problem::NotJoined(ids)
                if ids.iter().all(|id| self.diagnosis.non_member_claims(*id).is_some()) =>
            {
                "Keep clients away from such a node, and do not MEET it while it claims slots. \
                    Copy any keys that only it has, then replace it with an empty node."
            }
            Problem::UnownedSlots(_) if self.master_count() == 0 => {
                "If this is a new cluster, create it with `redis-cli --cluster create`."
            }
            Problem::MastersOnOneHost { .. } => {
                "There is no tested fix with the running nodes. Spread the masters over at least \
                 three hosts: start or add a replica on another host, and run `sim diagnose` again."
            }
            Problem::StaleEntries(_) => {
                "Pass the CLUSTER NODES of every node. CLUSTER FORGET needs a node's real ID, which \
                 an entry in handshake does not show."
            }
            _ => "There is no tested fix for this.",
        };
        text.to_owned()
    }

    /// Describes a branch: its condition, what to do, and then what is lost.
    fn branch(&self, problem: &Problem, branch: &AdviceBranch) -> String {
        let master = branch.master.map(|id| self.copy_holder_name(id)).unwrap_or_default();
        let mut conditions = Vec::new();
        if let Some(case) = &branch.case {
            conditions.push(match case {
                BranchCase::HasNewestCopy(id) => {
                    format!("{} has the most recent copy", self.copy_holder_name(*id))
                }
                BranchCase::NoCopy => "no node has a copy".to_owned(),
                BranchCase::PermanentlyDown => "a node is gone for good".to_owned(),
            });
        }
        if matches!(branch.kind, RemedyKind::TakeOver | RemedyKind::StartReplica)
            && branch.master.is_some()
        {
            conditions.push(format!("{master} is really down and not just partitioned"));
        }

        let mut text = self.action(problem, branch, &master);
        if !conditions.is_empty() {
            text = format!("if {}, {text}", conditions.join(" and "));
        }
        if branch.kind == RemedyKind::AddNode
            && matches!(problem, Problem::NoReplica(masters) if masters.len() > 1)
        {
            text += ". Repeat this for each master without a replica, with its ID and a new node";
        }
        if let Some(loss) = &branch.loss {
            text += &format!(". {}", describe_loss(loss));
        }
        capitalize(&text) + if branch.commands.is_empty() { "." } else { ":" }
    }

    /// Names a node that may have a copy. The ID of a forgotten master is made up.
    pub(super) fn copy_holder_name(&self, id: NodeId) -> String {
        if self.diagnosis.non_member_claims(id).is_some() {
            return format!("the lone node {}", self.diagnosis.name(id));
        }
        match self.diagnosis.node(id) {
            Some(_) => self.diagnosis.name(id),
            None => "the forgotten master".to_owned(),
        }
    }

    /// Names all of the nodes, because an instruction applies to each.
    pub(super) fn copy_holder_names(&self, ids: &[NodeId]) -> String {
        Vec::from_iter(ids.iter().map(|id| self.copy_holder_name(*id))).join(", ")
    }

    /// Returns the instruction to restart nodes, with a warning for those whose pods are gone.
    fn restart(&self, branch: &AdviceBranch) -> String {
        let ids = &branch.starts;
        let subject = if ids.len() == 1 { "It" } else { "Each" };
        let names = self.copy_holder_names(ids);
        let mut text = if withheld_restart(&branch.safeguards).is_some() {
            format!(
                "keep {names} stopped while the files have writes that the cluster lacks. \
                 {subject} may then be started, and normally rejoins as a replica"
            )
        } else {
            format!(
                "restart {names}. {subject} normally rejoins as a replica, and drops any writes that \
                 only it had"
            )
        };

        let nodes = &self.diagnosis.cluster().nodes;
        let has_pod_table = nodes.iter().any(|node| node.facts.pod_status.is_some());
        let without_pod: Vec<NodeId> = nodes
            .iter()
            .filter(|node| ids.contains(&node.id) && node.facts.pod.is_none())
            .map(|node| node.id)
            .collect();
        if has_pod_table && !without_pod.is_empty() {
            text += &format!(
                ". No pod in the table has the address of {}: such a node can only return in a pod \
                 that mounts its old volume",
                self.names(&without_pod)
            );
        }
        text
    }

    /// Returns the instruction for `branch` as a lowercase clause. If the branch repairs a shard,
    /// `master` is the name of its failed master.
    fn action(&self, problem: &Problem, branch: &AdviceBranch, master: &str) -> String {
        let (affected_nodes, _) = self.affected(problem);
        let pronoun = if affected_nodes.len() == 1 { "it" } else { "them" };
        let repairs_shard = branch.master.is_some();

        let text = match (branch.kind, problem) {
            (RemedyKind::Wait, _) if repairs_shard => WAIT,
            (RemedyKind::TakeOver | RemedyKind::Promote, _) if repairs_shard => {
                if branch.case != Some(BranchCase::NoCopy) {
                    return format!("promote this replica, and do not restart {master} first");
                }
                "promote an empty replica"
            }
            (RemedyKind::Untested, _) => {
                "change nothing: the simulation confirmed no repair for this case"
            }
            (RemedyKind::CollectNodeIds, _) => IDENTIFY,
            (RemedyKind::Forget, _) if branch.case == Some(BranchCase::PermanentlyDown) => {
                if branch.commands.len() == 1 {
                    "remove it instead"
                } else {
                    "remove it instead. There is one FORGET for each node, in the same order"
                }
            }
            (RemedyKind::ClusterFix, _)
                if branch
                    .safeguards
                    .iter()
                    .any(|guard| guard.test == SafetyTest::OpenSlotCounts) =>
            {
                "close the slots with redis-cli"
            }
            (RemedyKind::ClusterFix, _) => {
                let needs_password = self.diagnosis.cluster().deployment.needs_password;
                let auth = if needs_password { ", with `auth PASSWORD` before `keys`" } else { "" };
                return format!(
                    "move the keys of each open slot to one master{auth}. After a BUSYKEY error, \
                     delete the outdated copy (after ASKING on an importing node) and repeat the MIGRATE"
                );
            }
            (RemedyKind::TakeOver, _) => {
                let ids = Vec::from_iter(
                    self.diagnosis.replicas_of_wiped_masters().iter().map(|node| node.id),
                );
                let figures = self.describe_node_stats(&ids);
                return format!("promote the replica first, or a resync erases it: {figures}");
            }
            (RemedyKind::Meet, Problem::AddressChanged(_)) => {
                "connect the nodes at their new addresses"
            }
            (RemedyKind::Replicate, Problem::LinkDown(_)) => {
                "replace the outdated `master_host` with the master's current address"
            }
            (RemedyKind::Wait | RemedyKind::Promote | RemedyKind::BumpEpoch, _) => {
                "check again in a minute: connected nodes usually converge on their own. If they \
                 still disagree, check that they can reach each other's bus ports (after the \
                 `@`), then bump the owner's config epoch"
            }
            (RemedyKind::CollectListing, _)
                if self.diagnosis.may_be_excerpt()
                    && self.diagnosis.listing_request(problem).is_none() =>
            {
                "the listing may be an excerpt. Pass all of it, along with this reply"
            }
            (RemedyKind::CollectListing, Problem::NoReplica(_) | Problem::UnownedSlots(_)) => {
                "this listing can omit nodes that are down. Run CLUSTER NODES to see them"
            }
            (RemedyKind::CollectListing, Problem::IsolatedNode(_)) => {
                "do not assign slots to it if the other nodes form a cluster, because that creates a \
                    second one. It then has to join with MEET and REPLICATE. For the exact commands, \
                    get the listing of another node and pass both to `sim diagnose`"
            }
            (RemedyKind::CollectListing, Problem::LostAddress(_)) => {
                "forget nothing yet. If the masters are running under the same IDs, as after pods \
                 have swapped addresses, this node only needs a CLUSTER MEET with each. Get the \
                 listings of the other nodes, and pass them all to `sim diagnose`"
            }
            (RemedyKind::CollectListing, _) => {
                "before changing anything, get a listing from another node. Add it, or the connection error, to the input"
            }
            (RemedyKind::Start, _) if !branch.commands.is_empty() => {
                "start it, and run these commands with its host and port"
            }
            (RemedyKind::Start, _) if repairs_shard => "start it",
            (RemedyKind::Start, _) => return self.restart(branch),
            (RemedyKind::StartReplica, _) => {
                return format!(
                    "stop any server at the address of {master}, then start this replica and promote it"
                );
            }
            (RemedyKind::Readmit, _) => {
                "readmit it under its new ID, and answer `yes` to any question"
            }
            (RemedyKind::Reassign, _) => "as a last resort, give the slots to another master",
            (RemedyKind::AssignUnownedSlots, _) => {
                "assign each slot to the master that has its keys, and answer `yes`"
            }
            (RemedyKind::Join, _) => "join each empty node as a replica",
            (RemedyKind::EnableFailover, _) => {
                "if this is unintended, enable failover, and update redis.conf to match"
            }
            (RemedyKind::AddSlots, _) => {
                "assign the slots to the master that probably had them before"
            }
            (RemedyKind::Meet, _) => "connect the nodes with CLUSTER MEET",
            (RemedyKind::FailOver, _) => {
                "move masters to other hosts with a manual failover, which pauses writes briefly"
            }
            (RemedyKind::Replicate, Problem::ReplicasOnMasterHost(_)) => {
                "move replicas to masters on other hosts"
            }
            (RemedyKind::Replicate, Problem::NoReplica(_)) => "use spare nodes as replicas",
            (RemedyKind::Replicate, _) => return format!("attach {pronoun} to a master"),
            (RemedyKind::AddNode | RemedyKind::AddMaster, _) if self.diagnosis.uses_loopback() => {
                "start an empty node and add it. It must run on the same host for as long as the \
                 nodes use loopback addresses"
            }
            (RemedyKind::AddNode, _) => {
                "start an empty node on another host, and add it as a replica"
            }
            (RemedyKind::Rebalance, Problem::SkewedSlots(_)) => {
                "unless this is intended, rebalance the slots"
            }
            (RemedyKind::Rebalance, _) => "rebalance slots onto the empty masters",
            (RemedyKind::AddMaster, _) => {
                "start an empty node on another host, and move slots to it"
            }
            (RemedyKind::Forget, _) => {
                return format!("remove {pronoun} from every node with CLUSTER FORGET");
            }
        };
        text.to_owned()
    }
}

fn describe_loss(loss: &KeyLoss) -> String {
    let text = match loss {
        KeyLoss::Slots(slots) => return format!("All keys of {} are LOST", words::slots(slots)),
        KeyLoss::SinceLastSave => "Writes that its AOF or RDB file lacks are LOST",
        KeyLoss::Unreplicated => "Writes since the replica lost its link are LOST",
        KeyLoss::KeysOfOtherMasters => {
            "Writes that this copy lacks are LOST, including any keys of these slots on another master"
        }
        KeyLoss::KeysOfStoppedNodes => {
            "Keys that no running master has are LOST. If a stopped or forgotten node has them on \
                disk, stop: start a new node with only its AOF or RDB file, and add that node's \
                listing to the input"
        }
        KeyLoss::SinceFailover => {
            "A failed master that was importing a slot and returns after this command may take its \
                shard back, and the writes since its failover are then LOST. Replace such a master with \
                an empty node, and keep its files"
        }
        KeyLoss::KeysOfReplicas => "Keys that only a replica has are LOST when it resyncs",
    };
    text.to_owned()
}
