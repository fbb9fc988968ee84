//! Describes the loss of acknowledged writes.

use crate::story::narration::{Names, count};
use sim_engine::network::NodeNo;
use sim_engine::workload::Cause;

#[must_use]
pub fn lost_writes(writes: u64) -> String {
    format!("{} lost", writes_are(writes))
}

/// Describes writes that only a replaced master can still have.
#[must_use]
pub fn missing_writes(writes: u64) -> String {
    format!("{} missing from the new master", writes_are(writes))
}

fn writes_are(writes: u64) -> String {
    let are = if writes == 1 { "write is" } else { "writes are" };
    format!("{} acknowledged {are}", count(writes))
}

/// Describes the cause of a loss. `pronoun` is the pronoun for the lost writes.
#[must_use]
pub fn describe_loss(names: &Names, cause: Cause, pronoun: &str) -> String {
    let name = |node: NodeNo| names.of_node(node);
    match cause {
        Cause::Failover { heir, .. } => format!("{} was promoted without {pronoun}", name(heir)),
        Cause::Merge { master, heir, over: true, .. } => {
            let master = name(master);
            format!(
                "{} had taken the slot from {master}, and {master} then dropped its data",
                name(heir)
            )
        }
        Cause::Merge { master, heir, over: false, .. } => {
            format!("{} accepted {pronoun} after {} had replaced it", name(master), name(heir))
        }
        Cause::Restart(node) => format!("{} restarted with older data or none", name(node)),
        Cause::Flush(node) => format!("{} deleted all its keys", name(node)),
        Cause::Unseen(node) => {
            format!("{} does not have {pronoun}, for an unknown reason", name(node))
        }
    }
}
