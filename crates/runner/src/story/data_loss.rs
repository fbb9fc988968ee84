//! Describes the [record of data](sim_engine::world::data). All reports use these sentences.

use crate::story::clients::ClientRow;
use crate::story::narration::{Names, count, the_slots, verb};
use crate::story::{Moment, Story};
use sim_engine::network::NodeNo;
use sim_engine::world::data::{
    DataEvidence, DataRecord, DropCause, KeyLoss, LossEvent, slots_of_keys,
};

/// Returns a sentence each about the lost, the stranded and the unknown keys, if there are any.
#[must_use]
pub fn problems(data: &DataRecord, names: &Names) -> Vec<String> {
    let mut sentences = Vec::new();

    let lost = data.lost().len();
    if lost > 0 {
        let is_explained = data.losses.iter().all(|loss| loss.event.is_some());
        let caveat = if is_explained { "" } else { "; the time and cause are unknown" };
        sentences.push(format!("{} {} lost{caveat}", keys(lost), verb(lost, "was", "were")));
    }

    let stranded = data.stranded.len();
    if stranded > 0 {
        let nodes: Vec<NodeNo> = data.stranded_on.keys().copied().collect();
        sentences.push(format!(
            "{} in {} {} stranded on {}, where the cluster does not serve {}",
            keys(stranded),
            the_slots(&slots_of_keys(&data.stranded)),
            verb(stranded, "ends up", "end up"),
            names.list(&nodes),
            verb(stranded, "it", "them"),
        ));
    }

    let unknown = data.unknown.len();
    if unknown > 0 {
        sentences.push(format!("{} may have been lost; the outcome is unknown", keys(unknown)));
    }
    sentences
}

/// Summarises the fate of a run's keys. Returns `None` if the run had no keys.
#[must_use]
pub fn summary(story: &Story<'_>, names: &Names) -> Option<String> {
    let mut sentences = problems(&story.data, names);

    // A key can survive with an older value, so "no keys were lost" alone would mislead.
    let lost_writes: usize = story.workloads.iter().map(|workload| workload.losses.len()).sum();
    if lost_writes > 0 {
        let subject = verb(lost_writes, "write was", "writes were");
        sentences.push(format!("{} acknowledged {subject} lost", count(lost_writes)));
    }
    if !sentences.is_empty() {
        return Some(sentences.join(". ") + ".");
    }

    let sentence = match story.data.evidence {
        DataEvidence::NoKeys => return None,
        DataEvidence::Unobserved => "Whether keys were lost is unknown.",
        DataEvidence::AllCopies => "No keys were lost.",
        DataEvidence::ReadBack => "No acknowledged key is missing at the end.",
    };
    Some(sentence.to_owned())
}

/// Returns each loss whose event is known, with its description.
pub fn events<'a>(
    data: &'a DataRecord,
    names: &'a Names,
) -> impl Iterator<Item = (LossEvent, String)> {
    data.losses.iter().filter_map(|loss| {
        let event = loss.event?;
        Some((event, describe(loss, event, names)))
    })
}

pub(super) fn rows<'a>(data: &'a DataRecord, names: &'a Names) -> impl Iterator<Item = ClientRow> {
    events(data, names).map(|(event, text)| ClientRow {
        at: event.at,
        until: event.at,
        kind: "loses-keys",
        text,
    })
}

pub(super) fn moments<'a>(data: &'a DataRecord, names: &'a Names) -> impl Iterator<Item = Moment> {
    events(data, names).map(|(event, text)| Moment {
        at: event.at,
        text,
        because: None,
        name: Some("keys lost"),
        before: Vec::new(),
    })
}

/// Describes a loss of keys, and how the node with the last copy dropped that copy.
pub(super) fn describe(loss: &KeyLoss, event: LossEvent, names: &Names) -> String {
    let master = event.master.map_or("its master", |master| names.of_node(master));
    let how = match event.cause {
        DropCause::Exit => "exits without having saved it".to_owned(),
        DropCause::PowerLoss => "loses power before it is on disk".to_owned(),
        DropCause::DiskLost => "loses its disk".to_owned(),
        DropCause::DiskRestored => "is restored from an older snapshot".to_owned(),
        DropCause::ConfigNotRewritten => {
            "exits without CONFIG REWRITE after a change of appendonly".to_owned()
        }
        DropCause::FileIgnored => "starts a release that ignores its append-only file".to_owned(),
        DropCause::FullResync if event.leaves_empty => {
            format!("loads an empty dataset in a full resync from {master}")
        }
        DropCause::FullResync => format!("discards it in a full resync from {master}"),
        DropCause::FailedResync => format!("flushes it for a full resync from {master} that fails"),
        DropCause::SlotLost => "deletes the keys of slots that its shard does not own".to_owned(),
        DropCause::Migrated => "completes a MIGRATE whose target has lost its own copy".to_owned(),
        DropCause::MasterDropped => format!("deletes it because {master} has dropped its own"),
        DropCause::Reset => "is flushed by CLUSTER RESET".to_owned(),
        DropCause::Reload => "discards it in DEBUG RELOAD".to_owned(),
    };
    format!(
        "{} in {} {} lost: {} has the last copy, and {how}",
        keys(loss.keys.len()),
        the_slots(&slots_of_keys(&loss.keys)),
        verb(loss.keys.len(), "is", "are"),
        names.of_node(event.node),
    )
}

pub(super) fn keys(number: usize) -> String {
    format!("{} {}", count(number), verb(number, "key", "keys"))
}
