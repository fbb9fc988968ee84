//! The checks and backups that precede a step that can erase a copy.

use crate::diagnosis::{Safeguard, SafetyTest, Staleness};
use crate::report::diagnosis::advice::AdviceParagraph;
use crate::report::diagnosis::{DiagnosisReport, words};

impl DiagnosisReport<'_> {
    /// Returns the check, and then the backup.
    pub(super) fn safeguard(&self, guard: &Safeguard) -> [AdviceParagraph; 2] {
        let names = self.names(&guard.nodes);
        let (check, risk) = match guard.test {
            SafetyTest::NewestCopy(evidence) => (
                self.comparison(guard, evidence),
                "The repair can erase all other copies. Back up every node of the shard",
            ),
            SafetyTest::InSync => (
                format!(
                    "Check {names}, whose data a resync may replace. This is safe for a node with \
                     a DBSIZE of 0, or with `master_last_io_seconds_ago` from 0 to 10"
                ),
                "Otherwise, any keys that only this replica has are LOST. If its master has \
                 restarted with fewer keys, stop that master and run `sim diagnose` again. Back up \
                 the replica",
            ),
            SafetyTest::MasterUptime => (
                format!(
                    "Check that the master of {names} has not restarted. The step is safe if \
                     `uptime_in_seconds` is at least ten minutes more than the replica's downtime, \
                     and no slot has been moved or reassigned in that time"
                ),
                "Otherwise, the master may lack keys that the replica has on disk, and they are \
                 LOST in the resync. Back up the replica",
            ),
            SafetyTest::Files => (
                format!(
                    "Check the files of {names} for writes that a failover or a migration left \
                     behind: load a copy into a standalone server, and compare DBSIZE and recently \
                     written keys with the current master"
                ),
                "Such writes are LOST when the node rejoins. Back it up",
            ),
            SafetyTest::OpenSlotCounts => (
                "Count the keys of each open slot, first on its owner. The next step is safe if \
                 the owner has none, or more than any other node"
                    .to_owned(),
                "Otherwise, redis-cli may reassign the slot too early, and the owner's keys can be \
                 LOST. To prevent that, MIGRATE the keys that CLUSTER GETKEYSINSLOT lists on the \
                 owner to the node with the most. Back up the nodes",
            ),
            SafetyTest::Election => (
                format!(
                    "Once the nodes reconnect, a stale replica may replace {names}. Start such a \
                     master beforehand if its AOF or RDB file was written after the replica lost \
                     its link (`master_link_down_since_seconds` in INFO)"
                ),
                "Writes that the elected replica lacks are LOST. Back up the master",
            ),
            SafetyTest::KeysInSlots => (
                format!(
                    "Check {names} for keys in each affected slot, starting with this one. Any \
                     count above 0 on a node that does not get the slot makes the step unsafe. \
                     Since Redis 8.4, a node counts 0 in slots that it does not claim"
                ),
                "Keys on a node that does not get their slot are LOST. Back up these nodes",
            ),
        };

        let method = if guard.backups.is_empty() {
            "copy the data directory."
        } else {
            "copy each data directory. Then run this command, which overwrites the RDB file, and \
             copy the new file too once INFO shows `rdb_bgsave_in_progress:0`:"
        };
        let end = if guard.checks.is_empty() { "." } else { ":" };
        [
            (check + end, guard.checks.clone()),
            (format!("{risk} first: {method}"), guard.backups.clone()),
        ]
    }

    /// Explains how to find the most recent copy of a shard.
    fn comparison(&self, guard: &Safeguard, evidence: Option<Staleness>) -> String {
        let mut text = format!("Find the most recent copy of {}. ", words::slots(&guard.slots));
        match evidence {
            Some(Staleness::LinkLostEarlier(id)) => {
                let name = self.diagnosis.name(id);
                text += &format!(
                    "{name} is stale: INFO shows that it lost its link long before the master failed. "
                );
            }
            Some(Staleness::DataTooOld) => {
                text += "The logs show that a replica's data is too old. "
            }
            Some(Staleness::Wiped) => {
                text += "The logs show that a replica copied an empty master. "
            }
            None => {}
        }

        text += "A stopped node has a copy if it still has its nodes.conf and an AOF or RDB file \
                 with keys of these slots; do not start it to find out. The copy dates from the last \
                 write to that file";
        if !guard.checks.is_empty() {
            text += ". A running node has a copy if DBSIZE is above 0 and CLUSTER KEYSLOT puts its \
                     RANDOMKEY in these slots, not in another shard. That copy is at least \
                     `master_link_down_since_seconds` old; if that is -1 or absent, go by its files";
        }
        if guard.backups.len() > 1 {
            text += ". Of two replicas with a known age, the higher `master_repl_offset` wins";
        }
        text
    }
}
