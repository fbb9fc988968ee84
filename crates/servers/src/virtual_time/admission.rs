//! Derives a server's treatment of clients from its replies and its node table.

use crate::virtual_time::{NodeSnapshot, ObservedService};
use sim_core::{Args, Ids, Reply, SharedSort, Slot, args};
use sim_node::{Access, AskTarget, DownReason, PauseReason, SlotRoute, UnavailableCause};
use sim_scenario::hash_tag;

impl NodeSnapshot {
    /// Returns the slots that are not routed by ownership alone, in ascending order.
    pub(crate) fn slot_routes(&self, ids: &mut Ids) -> Vec<(Slot, SlotRoute)> {
        let mut routes = Vec::new();
        let Some(myself) = self.myself() else { return routes };

        // A server ignores MIGRATING unless it owns the slot, and IMPORTING unless a peer does.
        for (slot, target) in self.migrating() {
            if myself.slots.contains(slot) {
                let line = self.lines.iter().find(|line| line.id == target);
                let address = line.and_then(|line| Some((line.ip?, line.port).into()));
                let target = AskTarget { name: ids.intern(target), address };
                routes.push((slot, SlotRoute::Migrating(target)));
            }
        }
        for slot in self.importing() {
            if self.lines.iter().any(|line| line.id != myself.id && line.slots.contains(slot)) {
                routes.push((slot, SlotRoute::Importing));
            }
        }
        routes.shared_sort_by_key(|&(slot, _)| slot);
        routes
    }
}

pub(crate) fn probe_key(slot: Slot) -> String {
    format!("trial:{{{}}}:dry-run", hash_tag(slot))
}

/// Returns a read and a write that change nothing, because the key does not exist.
pub(crate) fn probe_commands(key: &str) -> Vec<Args> {
    vec![args(["ASKING"]), args(["GET", key]), args(["ASKING"]), args(["SET", key, "", "XX"])]
}

/// Interprets the replies to a batch that starts with [`probe_commands`]. They end before the first
/// command that the server holds.
pub(crate) fn parse_probe_replies(commands: &[Args], replies: &[Reply]) -> ObservedService {
    let blocks_writes = replies.len() < commands.len();
    let get_reply = replies.get(1);
    let set_reply = replies.get(3);
    match access_from_replies(get_reply, set_reply, blocks_writes) {
        Ok(access) => ObservedService::Probed { access, blocks_writes },
        Err(UnknownError) => ObservedService::Unknown,
    }
}

/// An error, such as NOPERM, that does not show how other clients are treated.
struct UnknownError;

fn access_from_replies(
    read: Option<&Reply>,
    write: Option<&Reply>,
    holds_writes: bool,
) -> Result<Access, UnknownError> {
    Ok(match (unavailable_cause(read)?, unavailable_cause(write)?) {
        (Some(to_reads), _) => Access::Down(to_reads),
        (None, None) if !holds_writes => Access::Served,
        (None, None | Some(UnavailableCause::Pause(_))) => {
            Access::WritesPostponed(UnavailableCause::Pause(PauseReason::Unknown))
        }
        (None, Some(to_writes)) => Access::WritesRefused(to_writes),
    })
}

fn unavailable_cause(reply: Option<&Reply>) -> Result<Option<UnavailableCause>, UnknownError> {
    let Some(reply) = reply else { return Ok(Some(UnavailableCause::Pause(PauseReason::Unknown))) };
    let Some(error) = reply.error() else { return Ok(None) };
    Ok(Some(match error.split(' ').next().unwrap_or_default() {
        // Routing is read from CLUSTER NODES.
        "MOVED" | "ASK" => return Ok(None),
        "CLUSTERDOWN" if error.contains("Hash slot not served") => return Ok(None),
        "CLUSTERDOWN" => UnavailableCause::ClusterDown(DownReason::Unknown),
        "NOREPLICAS" => UnavailableCause::NoReplicas,
        "OOM" => UnavailableCause::OutOfMemory,
        "READONLY" => UnavailableCause::ReadOnly,
        "MASTERDOWN" => UnavailableCause::MasterDown,
        "LOADING" => UnavailableCause::Loading,
        "BUSY" => UnavailableCause::BusyScript,
        _ => return Err(UnknownError),
    }))
}
