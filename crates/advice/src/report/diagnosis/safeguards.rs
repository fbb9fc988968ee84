//! The checks and backups around a step that can erase a copy. Each check says when to stop.

use crate::diagnosis::{Safeguard, SafetyTest};
use crate::report::diagnosis::advice::{AdviceParagraph, paragraph};
use crate::report::diagnosis::{DiagnosisReport, words};

/// Returns the instruction to back up nodes, as a lowercase clause. `commands` are their BGSAVEs.
pub(super) fn backup_method(commands: &[String]) -> &'static str {
    if commands.is_empty() {
        return "copy each data directory";
    }
    "copy each data directory, then run BGSAVE and also copy the finished RDB file"
}

/// Returns the instruction that ends a safeguard against elections.
pub(super) fn release(guard: &Safeguard) -> Option<AdviceParagraph> {
    if guard.releases.is_empty() {
        return None;
    }
    let text = "Allow elections on each node once it is a master, or once it no longer flags its \
                master as `fail` and has `master_last_io_seconds_ago` from 0 to 10";
    Some(paragraph(text, &guard.releases))
}

/// Returns what an operator does about a failed check, unless there is no way to go on.
fn way_past(test: SafetyTest) -> Option<&'static str> {
    match test {
        SafetyTest::InSync => Some(
            "If you go on regardless, writes that only a replica has are LOST, until you restore them",
        ),
        SafetyTest::MasterUptime | SafetyTest::Files => {
            Some("If you go on, writes that only a stopped node has are LOST")
        }
        SafetyTest::OpenSlotCounts => Some(
            "To pass the check, MIGRATE the keys that CLUSTER GETKEYSINSLOT lists on the other nodes. \
             If you leave that to redis-cli, the owner's keys can be LOST",
        ),
        SafetyTest::KeysInSlots => Some("If you go on regardless, such keys are LOST"),
        SafetyTest::Stopped
        | SafetyTest::OneDatabase
        | SafetyTest::NewestCopy(_)
        | SafetyTest::OtherHolders
        | SafetyTest::Election
        | SafetyTest::LinkUp
        | SafetyTest::NoOtherOpenSlots
        | SafetyTest::Claims
        | SafetyTest::SavedClaims
        | SafetyTest::NoKeys => None,
    }
}

impl DiagnosisReport<'_> {
    /// Surrounds a step with its safeguards.
    pub(super) fn guarded(
        &self,
        guards: &[Safeguard],
        step: AdviceParagraph,
    ) -> Vec<AdviceParagraph> {
        let mut paragraphs = Vec::from_iter(guards.iter().flat_map(|guard| self.safeguard(guard)));
        paragraphs.push(step);
        paragraphs.extend(guards.iter().filter_map(release));
        paragraphs
    }

    /// Returns the check, and then the backup for an operator who goes on although it fails.
    pub(super) fn safeguard(&self, guard: &Safeguard) -> Vec<AdviceParagraph> {
        let commands = [&guard.checks[..], &guard.holds].concat();
        let mut paragraphs = vec![paragraph(&self.check(guard), &commands)];
        if let Some(risk) = way_past(guard.test) {
            let method = backup_method(&guard.backups);
            paragraphs.push(paragraph(&format!("{risk}. Back up first: {method}"), &guard.backups));
        }
        paragraphs
    }

    fn check(&self, guard: &Safeguard) -> String {
        let names = self.holders(&guard.nodes);
        let slots = words::slots(&guard.slots);
        match guard.test {
            SafetyTest::NewestCopy(staleness) => self.copies(guard, staleness),
            SafetyTest::OtherHolders => format!(
                "A copy may also be on {names}. If it is the best, stop: start a new node with only \
                 its AOF or RDB file, and add that node's listing to the input"
            ),
            SafetyTest::Election => "Prevent elections now, and stop if this fails".to_owned(),
            SafetyTest::LinkUp => "Stop unless each reply has `master_link_status:up`, because the \
                                   promotion of an unsynced replica erases its master's keys"
                .to_owned(),
            SafetyTest::InSync => "A resync may replace the data of these replicas. Stop unless each \
                 has an empty Keyspace section, or `master_last_io_seconds_ago` from 0 to 10"
                .to_owned(),
            SafetyTest::MasterUptime | SafetyTest::Files => format!(
                "Load a copy of the files of {names} into a standalone server, and compare key counts \
                 and recent values. Stop if they have writes that the cluster lacks"
            ),
            SafetyTest::SavedClaims => format!(
                "Read the nodes.conf of {names}. Stop if it has an importing mark, or if any line \
                 disputes a slot's owner with an equal or greater config epoch. Such a node can make \
                 the owner delete its keys, so keep its files and add an empty node instead"
            ),
            SafetyTest::Claims => "Stop if a reply shows other roles or slots than the input, and add that reply".to_owned(),
            SafetyTest::Stopped => format!("Stop if a down node is running ({names}), and add its listing to the input"),
            SafetyTest::OneDatabase => "Stop if a node has keys outside db0, which redis-cli can leave behind".to_owned(),
            SafetyTest::NoKeys => "Stop if a node of a shard without slots has keys".to_owned(),
            SafetyTest::NoOtherOpenSlots => {
                let exception =
                    if guard.slots.is_empty() { String::new() } else { format!(" besides {slots}") };
                format!("Stop if this reports an open slot{exception}, and add its output to the input")
            }
            SafetyTest::OpenSlotCounts => "Count the keys of each open slot, first on its owner. Stop unless all are on \
                 one node: the target if the owner marks the slot as migrating, and otherwise the owner".to_owned(),
            SafetyTest::KeysInSlots => format!(
                "Count the keys of {slots} on the other masters, including any that you started or \
                 promoted, one slot at a time. Stop if a master has keys in a slot that another one may \
                 get, has any key and may lose its last slot, or hides keys, as Redis 8.4 and later do: \
                 `redis-cli --scan` then lists fewer than INFO counts"
            ),
        }
    }
}
