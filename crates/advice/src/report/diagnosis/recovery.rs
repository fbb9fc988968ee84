//! The instructions that give every shard a master. Each phase covers all shards.

use crate::diagnosis::{
    AdviceBranch, BranchCase, KeyLoss, RemedyKind, RepairPhase, Safeguard, SafetyTest, Staleness,
    has_never_connected, link_down_seconds,
};
use crate::report::diagnosis::advice::{AdviceParagraph, IDENTIFY, paragraph};
use crate::report::diagnosis::safeguards::unblock_instruction;
use crate::report::diagnosis::{DiagnosisReport, words};
use sim_analysis::trace::format::capitalize;
use sim_core::{NodeId, SharedSort, SlotSet};
use sim_scenario::units::plural;

pub(super) const WAIT: &str = "A replica that was in sync is normally elected within seconds. Go on only if the outage persists";

const INSPECT: &str = "Choose each shard's best copy, normally a running replica that was in sync until the \
    failure. If in doubt, compare key counts and recent values, with a copy of a down node's files in \
    a standalone server. Of equal copies, take one with a nodes.conf. Writes that the chosen copy \
    lacks will be LOST. Stop if a down node is only partitioned, a replica has become master, or no \
    single copy has all needed keys";

/// Returns true for the safeguards that list the copies to choose from.
fn is_inspection(guard: &Safeguard) -> bool {
    matches!(guard.test, SafetyTest::NewestCopy(_) | SafetyTest::NoCopyOutsideShard)
}

fn starts_node(branch: &AdviceBranch) -> bool {
    matches!(branch.kind, RemedyKind::Start | RemedyKind::StartReplica)
}

/// Returns the safeguards that precede the first repair. The others are printed in their phase.
fn early_guards<'a>(branches: &[&'a AdviceBranch]) -> Vec<&'a Safeguard> {
    // A listing can only be compared with the input until a repair changes the roles.
    let changes_roles = branches.iter().any(|branch| {
        matches!(RepairPhase::of(branch.kind), Some(RepairPhase::Promote | RepairPhase::Readmit))
    });
    let mut early = Vec::new();
    for branch in branches {
        early.extend(branch.safeguards.iter().filter(|guard| {
            starts_node(branch)
                || is_inspection(guard)
                || guard.test == SafetyTest::FailoverDisabled
                || (changes_roles && guard.test == SafetyTest::NoExtraSlotClaims)
        }));
    }
    early
}

fn chosen_node(branch: &AdviceBranch) -> Option<NodeId> {
    let Some(BranchCase::HasNewestCopy(id)) = branch.case else { return None };
    Some(id)
}

fn heading(phase: RepairPhase, branches: &[&AdviceBranch]) -> String {
    let mut text = match phase {
        RepairPhase::Restart => "Reconnect the masters that you started, using their current addresses",
        RepairPhase::Promote => "Promote only the chosen replicas",
        RepairPhase::Readmit => "Readmit a chosen lone node under its new ID, and answer `yes` to any question",
        RepairPhase::AbandonData => {
            "As a last resort, give the slots to another master if no copy exists. Stop if an unlisted node \
             may have the keys: start a new node with only its AOF or RDB file, and add that node's \
             listing"
        }
    }
    .to_owned();
    if branches.iter().any(|branch| branch.case == Some(BranchCase::NoCopy)) {
        text += ". All keys of a shard without a copy are LOST";
    }
    text
}

impl DiagnosisReport<'_> {
    /// Returns the branches of all findings that repair a shard, in the order of the slots.
    pub(super) fn shard_branches(&self) -> Vec<&AdviceBranch> {
        let remedies = self.findings.iter().filter_map(|finding| finding.remedy.as_ref());
        let branches = remedies.flat_map(|remedy| remedy.steps.iter().flatten());
        let mut branches = Vec::from_iter(branches.filter(|branch| branch.master.is_some()));
        branches.shared_sort_by_key(|branch| branch.safeguards.first()?.slots.iter().next());
        branches
    }

    pub(super) fn recovery(&self) -> Vec<AdviceParagraph> {
        let branches = self.shard_branches();
        let guards = Safeguard::merge(early_guards(&branches));
        let (mut inspections, precautions): (Vec<_>, Vec<_>) =
            guards.iter().partition(|guard| is_inspection(guard));
        inspections.shared_sort_by_key(|guard| guard.test == SafetyTest::NoCopyOutsideShard);

        let mut paragraphs = Vec::from_iter(self.restart_warning().map(|text| (text, Vec::new())));
        if self.awaits_failover() {
            paragraphs.push(paragraph(WAIT, &[]));
        }

        // With a quorum, an election does not wait for the inspection.
        let has_quorum = branches
            .iter()
            .any(|branch| matches!(branch.kind, RemedyKind::Wait | RemedyKind::Promote));
        let (urgent, precautions): (Vec<_>, Vec<_>) = precautions
            .into_iter()
            .partition(|guard| has_quorum && guard.test == SafetyTest::FailoverDisabled);
        paragraphs.extend(urgent.iter().filter_map(|guard| self.safeguard(guard)));
        paragraphs.extend(self.backup());
        if self.has_choice() && !inspections.is_empty() {
            paragraphs.push(paragraph(INSPECT, &[]));
        }
        paragraphs.extend(inspections.iter().filter_map(|guard| self.safeguard(guard)));
        paragraphs.extend(precautions.iter().filter_map(|guard| self.safeguard(guard)));
        paragraphs.extend(self.start_paragraph(&branches));
        for phase in [
            RepairPhase::Restart,
            RepairPhase::Promote,
            RepairPhase::Readmit,
            RepairPhase::AbandonData,
        ] {
            paragraphs.extend(self.phase(phase, &branches));
        }
        paragraphs.extend(self.unrepaired_paragraphs(&branches));
        paragraphs.extend(guards.iter().filter_map(unblock_instruction));
        paragraphs
    }

    /// Returns true if the repair starts by waiting for an election.
    pub(super) fn awaits_failover(&self) -> bool {
        let branches = self.shard_branches();
        // An election that goes ahead erases the other running replicas of its shard.
        let mut guards = branches.iter().flat_map(|branch| &branch.safeguards);
        let has_siblings = guards.any(|guard| guard.backups.len() > 1);
        !has_siblings && branches.iter().any(|branch| branch.kind == RemedyKind::Wait)
    }

    /// Returns true if the repair has more than a wait. Any other step depends on a shard's copies.
    pub(super) fn recovery_has_check(&self) -> bool {
        let branches = self.shard_branches();
        branches.iter().any(|branch| branch.kind != RemedyKind::Wait)
            || !early_guards(&branches).is_empty()
    }

    /// Returns false if each broken shard only has its stopped master, which only needs a start.
    fn has_choice(&self) -> bool {
        self.shard_branches().iter().any(|branch| {
            let is_plain_start = branch.kind == RemedyKind::Start && branch.commands.is_empty();
            let has_competitors = branch
                .safeguards
                .iter()
                .any(|guard| is_inspection(guard) && guard.nodes != branch.master.as_slice());
            has_competitors || (!is_plain_start && branch.case != Some(BranchCase::NoCopy))
        })
    }

    /// Lists the nodes of a shard, with what the input shows about their data.
    pub(super) fn describe_copies(
        &self,
        guard: &Safeguard,
        staleness: Option<Staleness>,
    ) -> String {
        let copies: Vec<String> = guard.nodes.iter().map(|id| self.describe_copy(*id)).collect();
        let mut text =
            format!("{}: {}", capitalize(&words::shard(&guard.slots)), copies.join(", "));
        match staleness {
            Some(Staleness::LinkLostEarlier(id)) => {
                text += &format!(
                    ". {} lost its link long before the master failed",
                    self.copy_holder_name(id)
                );
            }
            Some(Staleness::DataTooOld) => {
                text += ". The logs show that a replica's data is too old"
            }
            Some(Staleness::SyncedFromEmptyMaster) => {
                text += ". The logs show that a replica copied an empty master"
            }
            None if !self.has_choice() => text += " has the only listed copy",
            None => {}
        }

        // A plan that moves a replica sets this flag, and leaves it set if the new master fails.
        let nofailover = self.diagnosis.nofailover_replicas(&guard.nodes);
        if !nofailover.is_empty() {
            let names =
                Vec::from_iter(nofailover.iter().map(|id| self.copy_holder_name(*id))).join(" or ");
            text += &format!(
                ". Do not choose {names} if it was just moved here and has the keys of its former shard"
            );
        }
        text
    }

    fn describe_copy(&self, id: NodeId) -> String {
        let name = self.copy_holder_name(id);
        let Some(node) = self.diagnosis.node(id) else {
            let keys = self.diagnosis.non_member_keys(id).map(|keys| plural(keys as usize, "key"));
            return keys.map_or(name.clone(), |keys| format!("{name} ({keys})"));
        };
        if !node.is_up {
            return format!("{name} (down)");
        }

        let mut facts = Vec::new();
        if let Some(keys) = node.facts.info.as_ref().and_then(|info| info.keys) {
            facts.push(plural(keys as usize, "key"));
        }
        if let Some(seconds) = link_down_seconds(node) {
            facts.push(format!("link down for {seconds} s"));
        } else if has_never_connected(node) {
            facts.push("link never up".to_owned());
        }
        if facts.is_empty() { name } else { format!("{name} ({})", facts.join("; ")) }
    }

    fn start_paragraph(&self, branches: &[&AdviceBranch]) -> Option<AdviceParagraph> {
        let stopped: Vec<NodeId> = branches
            .iter()
            .filter(|branch| starts_node(branch))
            .filter_map(|branch| chosen_node(branch))
            .collect();
        if stopped.is_empty() {
            return None;
        }

        let mut text = String::new();
        if branches.iter().any(|branch| branch.kind == RemedyKind::StartReplica) {
            text += "Before you start a replica, stop if a server answers at its master's last \
                     address, even if nodes.conf has `noaddr` for it. If that server has no keys and \
                     no peers, shut it down instead. ";
        }
        let names = self.copy_holder_names(&stopped);
        text += &if self.has_choice() {
            let subject = if stopped.len() == 1 { "" } else { "each of " };
            format!(
                "Start {subject}{names} only if you chose it, and never at another node's address"
            )
        } else {
            format!("Start {names}. Writes that were not saved to disk are LOST")
        };
        text += ". If a node lacks its nodes.conf, start it at a new address, stop here and add \
                 its listing to the input";
        Some(paragraph(&text, &[]))
    }

    /// Returns the heading of a phase, and then each condition with its commands.
    fn phase(&self, phase: RepairPhase, branches: &[&AdviceBranch]) -> Vec<AdviceParagraph> {
        let printed = early_guards(branches);
        let mut branches = branches.to_vec();
        branches.retain(|branch| {
            RepairPhase::of(branch.kind) == Some(phase) && !branch.commands.is_empty()
        });
        if branches.is_empty() {
            return Vec::new();
        }

        let guards = branches.iter().flat_map(|branch| &branch.safeguards);
        let guards = Safeguard::merge(guards.filter(|guard| !printed.contains(guard)));
        let mut paragraphs = vec![paragraph(&heading(phase, &branches), &[])];
        paragraphs.extend(guards.iter().filter_map(|guard| self.safeguard(guard)));

        while let Some(&first) = branches.first() {
            let (same, others): (Vec<_>, Vec<_>) =
                branches.into_iter().partition(|branch| branch.commands == first.commands);
            paragraphs.push(paragraph(&self.condition(&same), &first.commands));
            branches = others;
        }
        paragraphs
    }

    /// Returns the instructions for the choices that have no repair.
    fn unrepaired_paragraphs(&self, branches: &[&AdviceBranch]) -> Vec<AdviceParagraph> {
        let untested = "leave that shard as it is: no safe repair was found for this case";
        let mut paragraphs = Vec::new();
        let (withheld, branches): (Vec<&AdviceBranch>, Vec<_>) = branches
            .iter()
            .partition(|branch| branch.safeguards.iter().any(|guard| guard.has_failed));
        for branch in withheld {
            let danger = self.describe_failed_check(&branch.safeguards[0]);
            paragraphs.push(paragraph(&format!("{}, {danger}", self.condition(&[branch])), &[]));
        }
        for (kind, instruction) in
            [(RemedyKind::Untested, untested), (RemedyKind::CollectNodeIds, IDENTIFY)]
        {
            let same =
                Vec::from_iter(branches.iter().copied().filter(|branch| branch.kind == kind));
            if let Some(first) = same.first() {
                let text = format!("{}, {instruction}", self.condition(&same));
                paragraphs.push(paragraph(&text, &first.commands));
            }
        }
        paragraphs
    }

    /// Returns a clause such as `If you chose A, or there is no copy of slots 0-5460`.
    fn condition(&self, branches: &[&AdviceBranch]) -> String {
        let mut cases = Vec::new();
        for branch in branches {
            cases.push(match (chosen_node(branch), self.slots_of_shard(branch)) {
                (Some(id), _) => format!("you chose {}", self.copy_holder_name(id)),
                (None, Some(slots)) => format!("there is no copy of {}", words::shard(slots)),
                (None, None) => "there is no copy of the unowned slots".to_owned(),
            });
        }
        format!("If {}", cases.join(", or "))
    }

    fn slots_of_shard<'a>(&'a self, branch: &'a AdviceBranch) -> Option<&'a SlotSet> {
        if let Some(KeyLoss::Slots(slots)) = &branch.loss {
            return Some(slots);
        }
        self.diagnosis.node(branch.master?)?.slots()
    }
}
