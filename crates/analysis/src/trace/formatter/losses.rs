//! Describes the loss of acknowledged writes.

use crate::trace::format::DisplayNames;
use sim_engine::{NodeNo, WriteLossCause};
use sim_runner::report::count;

#[must_use]
pub fn lost_writes(writes: u64) -> String {
    format!("{} lost", writes_phrase(writes))
}

/// Describes the loss of `count` writes of steps. `first` quotes the first, which `cause` explains.
#[must_use]
pub fn lost_commands(
    names: &DisplayNames,
    first: &str,
    count: usize,
    cause: WriteLossCause,
) -> String {
    if count > 1 {
        return format!("{}, such as {first}", lost_writes(count as u64));
    }
    format!("the acknowledged {first} is lost: {}", describe_loss(names, cause, "it"))
}

/// Describes lost writes of steps that `nodes` have again. `first` quotes the first.
#[must_use]
pub fn restored_commands(
    names: &DisplayNames,
    first: &str,
    count: usize,
    nodes: &[NodeNo],
) -> String {
    let nodes = names.list(nodes);
    if count > 1 {
        return format!("{} back on {nodes}, such as {first}", writes_phrase(count as u64));
    }
    format!("the acknowledged {first} is back on {nodes}")
}

/// Describes writes that only a replaced master can still have.
#[must_use]
pub fn missing_writes(writes: u64) -> String {
    format!("{} missing from the new master", writes_phrase(writes))
}

fn writes_phrase(writes: u64) -> String {
    let are = if writes == 1 { "write is" } else { "writes are" };
    format!("{} acknowledged {are}", count(writes))
}

/// Describes the cause of a loss. `pronoun` is the pronoun for the lost writes.
#[must_use]
pub fn describe_loss(names: &DisplayNames, cause: WriteLossCause, pronoun: &str) -> String {
    let name = |node: NodeNo| names.name(node);
    match cause {
        WriteLossCause::Failover { successor, .. } => {
            format!("{} was promoted without {pronoun}", name(successor))
        }
        WriteLossCause::StaleMaster { master, successor, is_resolved: true, .. } => {
            let master = name(master);
            format!(
                "{} had taken the slot from {master}, and {master} then dropped its data",
                name(successor)
            )
        }
        WriteLossCause::StaleMaster { master, successor, is_resolved: false, .. } => {
            format!("{} accepted {pronoun} after {} had replaced it", name(master), name(successor))
        }
        WriteLossCause::Restart(node) => {
            format!("{} restarted with older data or none", name(node))
        }
        WriteLossCause::Exit(node) => {
            format!("{} exited, and no file or other node has {pronoun}", name(node))
        }
        WriteLossCause::Flush(node) => format!("{} deleted all its keys", name(node)),
        WriteLossCause::Migration(node) => {
            format!("the slot migrated to {} without {pronoun}", name(node))
        }
        WriteLossCause::Unknown(node) => {
            format!("{} does not have {pronoun}, for an unknown reason", name(node))
        }
    }
}
