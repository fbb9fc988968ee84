//! Describes the [record of data](sim_engine). All reports use these sentences.

use std::collections::{BTreeMap, BTreeSet};

use crate::trace::clients::ClientRow;
use crate::trace::dual_masters::DualMasterPeriod;
use crate::trace::format::{DisplayNames, NAMED_NODES_MAX, capitalize, join, slots_phrase, verb};
use crate::trace::formatter::{self, describe_loss};
use crate::trace::shard_data::ShardDatasets;
use crate::trace::writes::{LossTimes, LostScriptWrite, WriteHistory};
use crate::trace::{PlaybackCaption, Trace};
use sim_core::{Span, Time};
use sim_engine::{
    DataEvidence, DataRecord, LossEvent, LostKeyGroup, NodeNo, WriteLossCause, slots_of_keys,
};
use sim_node::{DropCause, KeyName};
use sim_runner::report::count;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::Plan;

/// The kind of a row about lost writes of steps.
pub const LOST_WRITES_KIND: &str = "loses-writes";

/// Losses within this time count as one, as when a master restarts empty and its replica resyncs.
const LOSS_MERGE_WINDOW: Span = Span::secs(2);

/// Returns a sentence each about the lost, the stranded and the unknown keys, if there are any.
#[must_use]
pub(crate) fn problems(data: &DataRecord, plan: &Plan, names: &DisplayNames) -> Vec<String> {
    let mut sentences = Vec::new();

    let lost = data.lost();
    if !lost.is_empty() {
        let is_explained = data.losses.iter().all(|group| group.event.is_some());
        let caveat = if is_explained { "" } else { "; the time and cause are unknown" };
        sentences.push(keys_lost(&lost, plan) + caveat);
    }

    let stranded = data.stranded.len();
    if stranded > 0 {
        let nodes: Vec<NodeNo> = data.stranded_on.keys().copied().collect();
        let place = format!("stranded on {}, where the cluster does not serve", names.list(&nodes));
        sentences.push(match ShardDatasets::among(&BTreeSet::from_iter(&data.stranded), plan) {
            Some(shards) => shards.describe(&format!("ends up {place} it")),
            None => format!(
                "{} in {} {} {place} {}",
                keys(stranded),
                slots_phrase(&slots_of_keys(&data.stranded)),
                verb(stranded, "ends up", "end up"),
                verb(stranded, "it", "them"),
            ),
        });
    }

    let unknown = data.unknown.len();
    if unknown > 0 {
        sentences.push(format!("{} may have been lost; the outcome is unknown", keys(unknown)));
    }
    sentences
}

/// Summarises the fate of a run's keys and writes. Returns `None` if the run had no keys.
#[must_use]
pub(crate) fn summary(trace: &Trace<'_>, names: &DisplayNames) -> Option<String> {
    let problems = problems(&trace.data, trace.plan, names);
    let mut sentences = Vec::from_iter(problems.iter().map(|problem| capitalize(problem)));

    // A key can survive with an older value, so "no keys were lost" alone would mislead.
    sentences.extend(lost_writes(trace, names));
    sentences.extend(describe_wiped_replica(trace, names));
    sentences.extend(lost_by_real_clients(trace));
    sentences.extend(undecided_writes(trace));
    if !sentences.is_empty() {
        return Some(sentences.join(". ") + ".");
    }

    let sentence = match trace.data.evidence {
        DataEvidence::NoKeys => return None,
        DataEvidence::Unobserved => "Whether keys were lost is unknown.",
        DataEvidence::AllCopies => "No keys were lost.",
        DataEvidence::ReadBack => "No acknowledged key is missing at the end.",
    };
    Some(sentence.to_owned())
}

/// Returns the time of the losses in the [`summary`], if they happened together. A former master
/// discards its writes long after the fault that doomed them, so a time after a failover would mislead.
pub(super) fn time_of_losses(trace: &Trace<'_>) -> Option<Time> {
    let Trace { data, script_writes, workloads, .. } = trace;
    let is_settled = data.stranded.is_empty()
        && data.unknown.is_empty()
        && script_writes.undecided.is_empty()
        && trace.plan.recording.is_empty();
    if !is_settled || !trace.dual_master_periods().is_empty() {
        return None;
    }

    let mut times = BTreeSet::new();
    for group in &data.losses {
        times.insert(group.event?.at);
    }
    for write in &script_writes.lost {
        times.insert(write.lost_at?);
    }
    let events = workloads.iter().flat_map(|summary| &summary.events);
    times.extend(events.filter(|event| event.lost > 0).map(|event| event.at));

    let (&first, &last) = times.first().zip(times.last())?;
    let follows_failover = trace.failures.failovers.first().is_some_and(|it| it.at <= last);
    (last.since(first) <= LOSS_MERGE_WINDOW && !follows_failover).then_some(last)
}

/// Returns the number of acknowledged writes that the script's steps and workloads have lost.
#[must_use]
pub fn lost_write_count(trace: &Trace<'_>) -> usize {
    let of_workloads: usize = trace.workloads.iter().map(|workload| workload.losses.len()).sum();
    of_workloads + trace.script_writes.lost.len()
}

/// Returns the time and the description of the first loss of keys, or else of writes.
#[must_use]
pub fn first_loss(trace: &Trace<'_>, names: &DisplayNames) -> Option<(Time, String)> {
    if let Some((event, text)) =
        events(&trace.data, trace.plan, names).min_by_key(|(event, _)| event.at)
    {
        return Some((event.at, text));
    }
    if let Some(row) = write_rows(trace, names).into_iter().next() {
        return Some((row.at, row.text));
    }
    let events = trace.workloads.iter().flat_map(|summary| &summary.events);
    let first = events.filter(|event| event.lost > 0).map(|event| event.at).min();
    Some((first.unwrap_or(trace.ended_at), lost_writes(trace, names)?))
}

/// Returns true if the run had acknowledged writes, and all of them are known to have survived.
pub(super) fn has_kept_every_write(trace: &Trace<'_>) -> bool {
    let Trace { script_writes, workloads, data, .. } = trace;
    let has_writes =
        script_writes.acknowledged > 0 || workloads.iter().any(|summary| summary.acknowledged > 0);
    has_writes
        && script_writes.kept == script_writes.acknowledged
        && !script_writes.is_incomplete
        && workloads.iter().all(|summary| summary.losses.is_empty() && summary.unknown == 0)
        && trace.plan.recording.is_empty()
        && data.evidence == DataEvidence::AllCopies
        && data.losses.is_empty()
        && data.stranded.is_empty()
}

/// Counts the lost writes of workloads and steps, and explains the first of the latter.
fn lost_writes(trace: &Trace<'_>, names: &DisplayNames) -> Option<String> {
    let total = lost_write_count(trace);
    if total == 0 {
        return None;
    }

    let writes = &trace.script_writes.lost;
    let state =
        if total == writes.len() && writes.iter().all(|write| is_on_old_master(trace, write)) {
            format!("{} missing from the new master", verb(total, "is", "are"))
        } else {
            format!("{} lost", verb(total, "was", "were"))
        };
    let counted =
        format!("{} acknowledged {} {state}", count(total), verb(total, "write", "writes"));
    let Some(first) = writes.first() else {
        return Some(counted + &describe_workload_losses(trace));
    };

    let reason = reason_for_loss(trace, first, names);
    if total > 1 {
        return Some(format!("{counted}, such as `{}`: {reason}", first.text));
    }
    Some(format!("The acknowledged `{}` {state}: {reason}", first.text))
}

/// Returns a phrase on the losses of each workload, if a few workloads have fared differently.
fn describe_workload_losses(trace: &Trace<'_>) -> String {
    let workloads = &trace.workloads;
    let has_unharmed = workloads.iter().any(|summary| summary.losses.is_empty());
    if !has_unharmed || workloads.len() > NAMED_NODES_MAX {
        return String::new();
    }

    let mut parts = Vec::new();
    for summary in workloads {
        let mut planned = trace.plan.workloads.iter().map(|workload| &workload.settings);
        let waits =
            planned.any(|settings| settings.name == summary.name && settings.wait.is_some());
        let lost =
            if summary.losses.is_empty() { "none".to_owned() } else { count(summary.losses.len()) };
        let remark = if waits { " (with WAIT)" } else { "" };
        parts.push(format!("{lost} of \"{}\"{remark}", Escaped(&summary.name)));
    }
    format!(": {}", join(parts, "and"))
}

/// Returns true if the master that acknowledged a write has not given way to its successor yet.
fn is_on_old_master(trace: &Trace<'_>, write: &LostScriptWrite) -> bool {
    matches!(write.cause, WriteLossCause::Failover { .. } | WriteLossCause::StaleMaster { .. })
        && LossTimes::new(trace).of(write).is_none()
}

fn reason_for_loss(trace: &Trace<'_>, write: &LostScriptWrite, names: &DisplayNames) -> String {
    let decided =
        dual_master_period_of(trace, write).filter(|dual_period| dual_period.decided_at.is_some());
    if let Some(dual_period) = decided
        && let Some((winning, losing)) = dual_period.deciding_epochs()
    {
        return format!(
            "{} accepted it, and then gave way to {}'s higher config epoch ({winning} against {losing})",
            names.name(dual_period.loser),
            names.name(dual_period.winner)
        );
    }
    describe_loss(names, write.cause, "it")
}

/// Returns the contest that the node which acknowledged a write went on to lose.
fn dual_master_period_of<'s>(
    trace: &'s Trace<'_>,
    write: &LostScriptWrite,
) -> Option<&'s DualMasterPeriod> {
    let (WriteLossCause::Failover { successor, .. }
    | WriteLossCause::StaleMaster { successor, .. }) = write.cause
    else {
        return None;
    };
    let (at, node) = write.acknowledged;
    trace.dual_master_periods().iter().find(|dual_period| {
        (dual_period.loser, dual_period.winner) == (node, successor)
            && dual_period.from <= at
            && dual_period.decided_at.is_none_or(|decided| at <= decided)
    })
}

/// Names the first replica that had the last copy of keys, and took its master's empty dataset.
fn describe_wiped_replica(trace: &Trace<'_>, names: &DisplayNames) -> Option<String> {
    // The failover already explains why a former master has dropped its keys.
    let is_former_master = |event: &LossEvent| {
        let mut failovers = trace.failovers_in(Time::ZERO, event.at).iter();
        failovers.any(|it| it.master == Some(event.node) && Some(it.winner) == event.master)
    };
    let mut events = trace.data.losses.iter().filter_map(|group| group.event);
    let event = events.find(|event| {
        event.cause == DropCause::FullResync && event.empties_node && !is_former_master(event)
    })?;
    Some(format!(
        "{} had the last copy, but loaded the empty dataset of {} in a full resync",
        names.name(event.node),
        names.name(event.master?)
    ))
}

fn lost_by_real_clients(trace: &Trace<'_>) -> Option<String> {
    let losses = &trace.clients.as_ref()?.losses;
    if trace.plan.recording.is_empty() {
        return None;
    }
    let of_steps =
        BTreeSet::from_iter(trace.script_writes.lost.iter().map(|write| write.acknowledged));
    let affected = losses.iter().filter(|loss| !of_steps.contains(&loss.acknowledged)).count();
    (affected > 0).then(|| format!("Real clients lost acknowledged writes to {}", keys(affected)))
}

/// Describes the writes of steps whose fate is unknown, unless that of their keys is reported.
fn undecided_writes(trace: &Trace<'_>) -> Option<String> {
    let lost = trace.data.lost();
    let mut undecided = trace.script_writes.undecided.iter().filter(|write| {
        let name = KeyName::new(0, &write.keys[0]);
        !lost.contains(&name) && !trace.data.stranded.contains(&name)
    });
    let first = &undecided.next()?.text;
    Some(match undecided.count() {
        0 => format!("Whether the acknowledged `{first}` survived is unknown"),
        others => format!("Whether {} acknowledged writes survived is unknown", count(others + 1)),
    })
}

/// Returns the acknowledged writes of steps. A lost one is lost from the time of its timeline row.
#[must_use]
pub fn write_histories(trace: &Trace<'_>) -> Vec<WriteHistory> {
    let mut histories = trace.script_writes.histories.clone();
    let mut times = LossTimes::new(trace);
    for write in &trace.script_writes.lost_so_far {
        if let Some(at) = times.of(write) {
            histories[write.history].mark_lost(at, write);
        }
    }
    histories
}

/// Returns a row for the writes of steps that each event has lost.
pub(super) fn write_rows(trace: &Trace<'_>, names: &DisplayNames) -> Vec<ClientRow> {
    let mut groups: BTreeMap<(Time, NodeNo), Vec<&LostScriptWrite>> = BTreeMap::new();
    let mut times = LossTimes::new(trace);
    for write in &trace.script_writes.lost {
        let Some(at) = times.of(write) else { continue };
        let (_, node) = write.acknowledged;
        groups.entry((at, node)).or_default().push(write);
    }

    let mut rows = Vec::new();
    for ((at, _), writes) in groups {
        let first = format!("`{}`", writes[0].text);
        let text = formatter::lost_commands(names, &first, writes.len(), writes[0].cause);
        rows.push(ClientRow { at, until: at, kind: LOST_WRITES_KIND, text });
    }
    rows
}

/// Returns each loss whose event is known, with its description.
pub(crate) fn events<'a>(
    data: &'a DataRecord,
    plan: &'a Plan,
    names: &'a DisplayNames,
) -> impl Iterator<Item = (LossEvent, String)> {
    data.losses.iter().filter_map(|group| {
        let event = group.event?;
        Some((event, describe(group, event, plan, names)))
    })
}

pub(super) fn rows<'a>(
    data: &'a DataRecord,
    plan: &'a Plan,
    names: &'a DisplayNames,
) -> impl Iterator<Item = ClientRow> {
    events(data, plan, names).map(|(event, text)| ClientRow {
        at: event.at,
        until: event.at,
        kind: "loses-keys",
        text,
    })
}

pub(super) fn captions<'a>(
    data: &'a DataRecord,
    plan: &'a Plan,
    names: &'a DisplayNames,
) -> impl Iterator<Item = PlaybackCaption> {
    events(data, plan, names).map(|(event, text)| PlaybackCaption {
        at: event.at,
        text,
        cause: None,
        name: Some("keys lost"),
        earlier_texts: Vec::new(),
    })
}

/// Describes a loss of keys, and how the node with the last copy dropped that copy.
pub(super) fn describe(
    group: &LostKeyGroup,
    event: LossEvent,
    plan: &Plan,
    names: &DisplayNames,
) -> String {
    if let Some(shards) = ShardDatasets::among(&BTreeSet::from_iter(&group.keys), plan) {
        return format!("{}: {}", shards.describe("is lost"), describe_last_copy(event, names));
    }
    format!(
        "{} in {} {} lost: {}",
        keys(group.keys.len()),
        slots_phrase(&slots_of_keys(&group.keys)),
        verb(group.keys.len(), "is", "are"),
        describe_last_copy(event, names),
    )
}

/// Returns a clause on how the node with the last copy of some keys dropped that copy.
#[must_use]
pub fn describe_last_copy(event: LossEvent, names: &DisplayNames) -> String {
    let master = event.master.map_or("its master", |master| names.name(master));
    let cause_text = match event.cause {
        DropCause::Exit => "exits without having saved it".to_owned(),
        DropCause::PowerLoss => "loses power before it is on disk".to_owned(),
        DropCause::DiskLost => "loses its disk".to_owned(),
        DropCause::DiskRestored => "is restored from an older snapshot".to_owned(),
        DropCause::ConfigNotRewritten => {
            "exits without CONFIG REWRITE after a change of appendonly".to_owned()
        }
        DropCause::ConfigEdited => {
            "switches data files after a change of appendonly in redis.conf".to_owned()
        }
        DropCause::FileIgnored => "starts a release that ignores its append-only file".to_owned(),
        DropCause::FullResync if event.empties_node => {
            format!("loads an empty dataset in a full resync from {master}")
        }
        DropCause::FullResync => format!("discards it in a full resync from {master}"),
        DropCause::FailedResync => format!("flushes it for a full resync from {master} that fails"),
        DropCause::SlotLost => "deletes the keys of slots that its shard does not own".to_owned(),
        DropCause::RefusedImport => format!(
            "deletes it after an atomic migration to {master}, which rejected the keys because it \
             did not meet min-replicas-to-write"
        ),
        DropCause::Migrated => "completes a MIGRATE whose target has lost its own copy".to_owned(),
        DropCause::MasterDropped => format!("deletes it because {master} has dropped its own"),
        DropCause::Reset => "is flushed by CLUSTER RESET".to_owned(),
        DropCause::Reload => "discards it in DEBUG RELOAD".to_owned(),
    };
    format!("{} has the last copy, and {cause_text}", names.name(event.node))
}

/// Returns a clause such as "14 keys were lost".
pub(crate) fn keys_lost(lost: &BTreeSet<&KeyName>, plan: &Plan) -> String {
    match ShardDatasets::among(lost, plan) {
        Some(shards) => shards.describe("was lost"),
        None => format!("{} {} lost", keys(lost.len()), verb(lost.len(), "was", "were")),
    }
}

pub(super) fn keys(number: usize) -> String {
    format!("{} {}", count(number), verb(number, "key", "keys"))
}
