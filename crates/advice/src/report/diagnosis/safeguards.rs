//! The checks and backups around a step that can erase a copy. Each check says when to stop.

use crate::diagnosis::{DiagnosisFinding, KeyLossEvidence, Safeguard, SafetyTest};
use crate::report::diagnosis::advice::{AdviceParagraph, paragraph};
use crate::report::diagnosis::{DiagnosisReport, words};
use sim_analysis::trace::format::capitalize;
use sim_core::NodeId;
use sim_scenario::listing::ListedNode;
use sim_scenario::units::plural;

const LOAD_COPY: &str = "To compare the keys, load a copy of the data directory into a standalone \
    server with the node's version and persistence settings";

const RESTORE: &str = "Send any missing keys to their master, and then stop the standalone server. \
    BUSYKEY and MOVED errors only mean that the master already has a key, or does not own it";

/// Returns the instruction that ends a safeguard against elections.
pub(super) fn unblock_instruction(guard: &Safeguard) -> Option<AdviceParagraph> {
    if guard.election_unblocks.is_empty() {
        return None;
    }
    let text = if guard.test == SafetyTest::NoFailoverBeforeSync {
        "Allow elections on each node once its INFO has `master_link_status:up`. If its new master \
         fails before that, bring that master back, and do not promote the replica"
    } else {
        "Allow elections on each node once it is a master, or once it no longer flags its master as \
         `fail` and has `master_last_io_seconds_ago` from 0 to 10"
    };
    Some(paragraph(text, &guard.election_unblocks))
}

/// Returns the safeguard that keeps nodes stopped until their keys are restored.
pub(super) fn withheld_restart(guards: &[Safeguard]) -> Option<&Safeguard> {
    guards.iter().find(|guard| guard.test == SafetyTest::MissingKeys)
}

fn describe_density(master: &ListedNode) -> Option<String> {
    let keys = plural(master.facts.info.as_ref()?.keys? as usize, "key");
    Some(format!("has {keys} in {}", plural(master.slots()?.len().into(), "slot")))
}

impl DiagnosisReport<'_> {
    /// Surrounds a step with its safeguards, or replaces it with those that have failed.
    pub(super) fn with_safeguards(
        &self,
        guards: &[Safeguard],
        step: AdviceParagraph,
    ) -> Vec<AdviceParagraph> {
        let mut paragraphs = Vec::new();
        for guard in guards {
            paragraphs.extend(self.safeguard(guard));
            if !guard.restores.is_empty() {
                paragraphs.push(paragraph(RESTORE, &guard.restores));
            }
        }
        if guards.iter().all(|guard| !guard.has_failed) {
            paragraphs.push(step);
        }
        paragraphs.extend(guards.iter().filter_map(unblock_instruction));
        paragraphs
    }

    pub(super) fn guards_of(&self, finding: &DiagnosisFinding) -> Vec<Safeguard> {
        match &finding.remedy {
            Some(remedy) => {
                remedy.steps.iter().flatten().flat_map(|step| step.safeguards.clone()).collect()
            }
            None if self.advice_without_remedy(finding).is_empty() => Vec::new(),
            None => self.diagnosis.safeguards_of_manual_repair(&finding.problem),
        }
    }

    /// Returns the one backup that covers the whole plan.
    pub(super) fn backup(&self) -> Option<AdviceParagraph> {
        let mut guards =
            Vec::from_iter(self.findings.iter().flat_map(|finding| self.guards_of(finding)));
        guards.retain(|guard| guard.test == SafetyTest::BackupOnly || !guard.backups.is_empty());
        for guard in &mut guards {
            guard.test = SafetyTest::BackupOnly;
        }
        let all = Safeguard::merge(&guards).pop()?;

        // BGSAVE overwrites a snapshot that may be the better copy.
        let mut text = format!(
            "Back up: copy the data directory of {}, where reachable",
            self.copy_holder_names(&all.nodes)
        );
        if !all.backups.is_empty() {
            text += ". Then run BGSAVE, and copy the finished RDB file";
        }
        Some(paragraph(&text, &all.backups))
    }

    /// Returns the numbers that make a test fail, and the way forward.
    pub(super) fn describe_failed_check(&self, guard: &Safeguard) -> String {
        let mut facts = Vec::new();
        for node in guard.nodes.iter().filter_map(|id| self.diagnosis.node(*id)) {
            let name = self.copy_holder_name(node.id);
            let info = node.facts.info.clone().unwrap_or_default();
            facts.push(match (guard.test, info.used_memory.zip(info.memory_limit)) {
                (SafetyTest::FitsMaxmemory, Some((used, limit))) => {
                    format!("{name} uses {used} bytes, but its `maxmemory` is {limit}")
                }
                (SafetyTest::OnlyDatabaseZero, _) => format!("{name} has keys outside db0"),
                _ => self.describe_node_stats(&[node.id]),
            });
        }
        let follow_up = match guard.test {
            SafetyTest::FitsMaxmemory => {
                "The repair would promote it, and a master over its limit evicts keys or refuses \
                 writes, so raise the limit"
            }
            SafetyTest::OnlyDatabaseZero => {
                "redis-cli can leave those behind, so move the slots by hand"
            }
            SafetyTest::NoKeys => {
                "The repair needs an empty node, so back up and remove those keys"
            }
            _ => {
                "A resync would erase the replica's data, so back up both nodes, shut down the one \
                 with the worse copy"
            }
        };
        format!("stop here: {}. {follow_up}, and run `sim diagnose` again", facts.join("; "))
    }

    /// States the key count and offset of each node, and those of its master.
    pub(super) fn describe_node_stats(&self, ids: &[NodeId]) -> String {
        let describe = |id: &NodeId| {
            let node = self.diagnosis.node(*id)?;
            let info = node.facts.info.as_ref()?;
            let mut text = format!(
                "{} has {}",
                self.copy_holder_name(*id),
                plural(info.keys? as usize, "key")
            );
            text.extend(info.offset.map(|offset| format!(" at offset {offset}")));
            text.extend(
                node.master()
                    .map(|id| format!(", and its master {}", self.describe_node_stats(&[id]))),
            );
            Some(text)
        };
        Vec::from_iter(ids.iter().filter_map(describe)).join("; ")
    }

    /// States the signs that the masters of these stopped nodes have lost keys.
    fn describe_key_loss_evidence(&self, ids: &[NodeId]) -> String {
        let mut facts = Vec::new();
        for node in ids.iter().filter_map(|id| self.diagnosis.node(*id)) {
            for KeyLossEvidence { master, denser_master, was_promoted_empty } in
                self.diagnosis.key_loss_evidence(node)
            {
                let mut clauses = Vec::from_iter(describe_density(master));
                if was_promoted_empty {
                    clauses.push("was promoted or restarted at offset 0".to_owned());
                }
                let mut fact =
                    format!("{} {}", self.copy_holder_name(master.id), clauses.join(" and "));
                if let Some((other, density)) =
                    denser_master.zip(denser_master.and_then(describe_density))
                {
                    fact += &format!(", while {} {density}", self.copy_holder_name(other.id));
                }
                if !facts.contains(&fact) {
                    facts.push(fact);
                }
            }
        }
        facts.join("; ")
    }

    pub(super) fn safeguard(&self, guard: &Safeguard) -> Option<AdviceParagraph> {
        let names = self.copy_holder_names(&guard.nodes);
        let slots = words::slots(&guard.slots);
        let text = match guard.test {
            _ if guard.has_failed => &capitalize(&self.describe_failed_check(guard)),
            SafetyTest::BackupOnly | SafetyTest::FitsMaxmemory => return None,
            SafetyTest::NewestCopy(staleness) => &self.describe_copies(guard, staleness),
            SafetyTest::NoCopyOutsideShard => &format!(
                "A copy may also be on {names}. If it is the best, stop: start a new node with \
                 only its AOF or RDB file, and add that node's listing to the input"
            ),
            SafetyTest::FailoverDisabled => "Prevent elections now, and stop if this fails",
            SafetyTest::NoFailoverBeforeSync => {
                "Prevent elections, and stop if this fails. Until it has synced, a moved replica has \
                 the keys of its former shard"
            }
            SafetyTest::LinkUp => {
                "Stop unless each reply has `master_link_status:up`, because the promotion of an \
                 unsynced replica erases its master's keys"
            }
            SafetyTest::InSync => {
                "Stop if a replica has another `master_replid` than its master, and also more keys \
                 or a greater offset. In that case, add the replies to the input"
            }
            SafetyTest::NoRollback => &format!(
                "INFO does not show which copy is newer: {}. Stop if a master has restarted from \
                 older data than its replica has",
                self.describe_node_stats(&guard.nodes)
            ),
            SafetyTest::NoNewerDataOnDisk => {
                let mut nodes = guard.nodes.iter().filter_map(|id| self.diagnosis.node(*id));
                let method = if nodes.any(|node| !node.is_up) {
                    format!(". {LOAD_COPY}")
                } else {
                    String::new()
                };
                &format!(
                    "Stop if the data of {names} has writes that the cluster lacks, as it can after \
                     a restart or failover of the shard's master{method}"
                )
            }
            SafetyTest::MasterUnchanged => &format!(
                "Stop if the master of {names} has lost keys, restarted or been promoted since that \
                 replica last synced (see `uptime_in_seconds` and `second_repl_offset`). In that \
                 case, add the replies to the input"
            ),
            SafetyTest::MissingKeys => &format!(
                "Do not restart {names}: {}. A restart could erase the only copy of the missing \
                 keys. {LOAD_COPY}",
                self.describe_key_loss_evidence(&guard.nodes)
            ),
            SafetyTest::DisputedWrites => &format!(
                "Stop if the data of {names} has writes in {slots} that the rival owner lacks, \
                 because a node deletes the keys of a slot that it loses"
            ),
            SafetyTest::NoSavedSlotClaims => &format!(
                "Stop if the nodes.conf of {names} has an importing mark, or disputes a slot's \
                 owner with an equal or greater config epoch. In that case, keep its files and add \
                 an empty node instead"
            ),
            SafetyTest::NoExtraSlotClaims => {
                "Stop if a reply shows other roles or slots than the input, and add that reply"
            }
            SafetyTest::NodesStopped => &format!(
                "Stop if a down node is running under its ID ({names}), and add its listing to the input"
            ),
            SafetyTest::OnlyDatabaseZero => {
                "Stop if a node has keys outside db0, which redis-cli can leave behind"
            }
            SafetyTest::NoKeys => "Stop if a reply shows keys, because the node must be empty",
            SafetyTest::NoOtherOpenSlots => {
                let exception = if guard.slots.is_empty() {
                    String::new()
                } else {
                    format!(" besides {slots}")
                };
                &format!(
                    "Stop if this reports an open slot{exception}, and add its output to the input"
                )
            }
            SafetyTest::OpenSlotCounts => "Stop if keys are left outside the destination",
            SafetyTest::NoKeysInOtherSlots | SafetyTest::KeysOnOneMaster => &format!(
                "Count the keys of {slots} on these masters and any that you started or promoted, \
                 one slot at a time. Stop if a slot has keys on {} of them, or if one hides keys, \
                 as Redis 8.4 and later do: `redis-cli --scan` then lists fewer than INFO counts",
                if guard.test == SafetyTest::KeysOnOneMaster { "two" } else { "any" }
            ),
        };
        Some(paragraph(text, &[&guard.checks[..], &guard.election_blocks].concat()))
    }
}
