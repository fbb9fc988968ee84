//! Finds the problems that routine lines only show by their order, or beside a listing.

use crate::incident::final_save::InterruptedSave;
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use sim_analysis::server_log::fact::LogFact;
use sim_scenario::listing::NodeListing;

const HOUR: i64 = 3_600_000;
pub(super) const INTERRUPTED_SAVE: &str = "interrupted-save";

/// The name of a topic, and the line to quote for it.
type TopicLine<'l> = (&'static str, &'l LogEntry);

pub(super) fn find<'l>(log: &'l NodeLog, views: &[NodeListing]) -> Vec<TopicLine<'l>> {
    let mut found = Vec::new();
    for end in log.process_ends() {
        if end.reason.is_none() && !end.has_fatal_error {
            found.extend(end.restart.first().map(|start| ("unclean-restart", start)));
        }
        let save_lines = InterruptedSave::of(&end).into_iter().flat_map(|save| save.lines);
        found.extend(save_lines.flatten().map(|line| (INTERRUPTED_SAVE, line)));
    }
    found.extend(unfinished_start(log));
    found.extend(unfinished_sync(log));
    found.extend(full_resyncs(log));
    found.extend(repeated_resyncs(log));
    found.extend(replication_history_reset(log));
    found.extend(lost_id(log));
    found.extend(unlisted_id(log, views));
    found
}

/// Returns the topic and the line to report if the last startup did not lead to a working member of
/// the cluster.
fn unfinished_start(log: &NodeLog) -> Option<TopicLine<'_>> {
    // A node first starts up and then joins. These are the topics to report while a phase is open.
    let mut pending_startup = None;
    let mut pending_join = None;
    let mut has_reached_state_ok = false;

    for entry in &log.entries {
        let has_exited = entry.is_fatal() || matches!(entry.fact, LogFact::Exit | LogFact::Crash);
        let is_serving =
            matches!(entry.fact, LogFact::StateOk | LogFact::ElectionWon(_) | LogFact::Takeover);
        if has_exited || is_serving {
            pending_startup = None;
            pending_join = None;
        }

        match entry.fact {
            LogFact::Starting => {
                pending_startup = Some(("not-ready", entry));
                pending_join = None;
                has_reached_state_ok = false;
            }
            LogFact::StateOk => has_reached_state_ok = true,
            LogFact::OwnId { is_new: true, .. } => pending_join = Some(("not-joined", entry)),
            LogFact::OwnId { .. } => pending_join = Some(("not-rejoined", entry)),
            // Without `cluster-require-full-coverage`, the state can be `ok` before the nodes meet.
            LogFact::EpochAssigned if !has_reached_state_ok => {
                pending_startup = None;
                pending_join = Some(("creation-unfinished", entry));
            }
            LogFact::Ready => pending_startup = None,
            LogFact::Connecting(_) | LogFact::ReplicaRequestedSync(_) => {
                pending_startup = None;
                // Replication shows that a new node has met a peer.
                if let Some(("not-joined" | "creation-unfinished", line)) = pending_join {
                    pending_join = Some(("not-serving", line));
                }
            }
            // At `loglevel warning`, old versions log the banner but not the end of the startup.
            LogFact::StateFail | LogFact::Fail(_) | LogFact::MasterLost => pending_startup = None,
            _ => {}
        }
    }
    pending_startup.or(pending_join)
}

fn unfinished_sync(log: &NodeLog) -> Option<TopicLine<'_>> {
    for entry in log.entries.iter().rev() {
        match entry.fact {
            LogFact::Connecting(_) | LogFact::FullSync => return Some(("sync-unfinished", entry)),
            LogFact::Synced | LogFact::ElectionWon(_) | LogFact::Takeover => break,
            LogFact::Starting | LogFact::Exit | LogFact::Crash => break,
            _ => {}
        }
    }
    None
}

fn full_resyncs(log: &NodeLog) -> impl Iterator<Item = TopicLine<'_>> {
    // Full resyncs are routine after a startup, and an excerpt may lack their reason.
    log.entries
        .iter()
        .take_while(|entry| !matches!(entry.fact, LogFact::Starting | LogFact::Ready))
        .filter(|entry| matches!(entry.fact, LogFact::FullSync | LogFact::SyncMismatch(_)))
        .map(|entry| ("full-resync", entry))
}

/// Returns the first three successful full resyncs that took place within an hour.
fn repeated_resyncs(log: &NodeLog) -> Vec<TopicLine<'_>> {
    let mut in_progress = None;
    let mut finished: Vec<&LogEntry> = Vec::new();
    for entry in &log.entries {
        match entry.fact {
            LogFact::FullSync => in_progress = Some(entry),
            LogFact::Synced => finished.extend(in_progress.take()),
            _ => {}
        }
    }

    let burst = finished.windows(3).find(|run| run[2].at - run[0].at < HOUR).unwrap_or_default();
    burst.iter().map(|entry| ("repeated-resync", *entry)).collect()
}

/// Returns a full resync at offset 0 of a replica that had replicated before it lost its link.
fn replication_history_reset(log: &NodeLog) -> Option<TopicLine<'_>> {
    let mut is_reconnecting = false;
    let mut has_history = false;
    for entry in &log.entries {
        match entry.fact {
            LogFact::MasterLost => is_reconnecting = true,
            LogFact::Synced | LogFact::Starting => is_reconnecting = false,
            LogFact::SyncRequest { offset, .. } => has_history = offset > 1,
            LogFact::FullSync if is_reconnecting && has_history && entry.text.ends_with(":0") => {
                return Some(("history-restarted", entry));
            }
            _ => {}
        }
    }
    None
}

/// Returns a startup with a new ID of a node that had been part of a working cluster.
fn lost_id(log: &NodeLog) -> Option<TopicLine<'_>> {
    let mut later = log.entries.iter().skip_while(|entry| entry.fact != LogFact::StateOk);
    let entry = later.find(|entry| matches!(entry.fact, LogFact::OwnId { is_new: true, .. }))?;
    Some(("lost-id", entry))
}

/// Returns the node's latest ID if no listing has it, although one of them shows all members.
fn unlisted_id<'l>(log: &'l NodeLog, views: &[NodeListing]) -> Option<TopicLine<'l>> {
    let id = log.ids().last()?;
    let has_members = views.iter().any(|view| view.has_epochs() && view.filter.is_none());
    let mut listed = views.iter().flat_map(|view| &view.entries);
    if !has_members || listed.any(|entry| entry.id == id || entry.details.is_id_assumed) {
        return None;
    }
    let entry = log.entries.iter().rfind(|entry| matches!(entry.fact, LogFact::OwnId { .. }))?;
    Some(("unlisted-id", entry))
}
