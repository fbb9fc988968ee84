//! Shortens a series of like steps, even if other steps lie between them. The first step stays as
//! an example with its explanation, and the last one becomes a summary of the whole series.

use std::collections::{BTreeMap, BTreeSet};

use crate::page::event::{PageEvent, PageEventKind as Kind};
use crate::page::narration::NarrationContext;
use crate::page::narration::steps::{NarrationStep, StepCaption};
use sim_analysis::trace::formatter::{Explanation, Participants, SummaryAction};
use sim_core::Span;
use sim_engine::NodeNo;

const SERIES_MIN: usize = 4;
/// A pause of more than this many microseconds ends a series.
const PAUSE_MAX: u64 = 2_000_000;
/// A small cluster keeps every step that leads from the quorum to a new master.
const SMALL_CLUSTER_ACTIONS: [SummaryAction; 5] = [
    SummaryAction::FlagPfail,
    SummaryAction::ReceiveReports,
    SummaryAction::ClearPfail,
    SummaryAction::ClearFail,
    SummaryAction::StartServing,
];

/// Returns all stages of the steps in time order. The middle of each long series becomes interim,
/// or is left out in a large cluster.
pub(super) fn summarise(
    context: &NarrationContext<'_>,
    mut steps: Vec<NarrationStep>,
) -> Vec<NarrationStep> {
    let mut omitted =
        if context.is_large { slots_of_promotions(context, &steps) } else { BTreeSet::new() };
    for series in find_series(context, &steps) {
        let [first, ref middle @ .., _] = series[..] else { continue };
        omitted.extend(middle);

        // Availability changes need no summary, because the last caption covers all slots.
        if let Some(action) = action_of(&context.first_event(&steps[first]).what) {
            add_summaries(context, action, &series, &mut steps);
        }
    }

    // The start and the end of an outage always have a step.
    omitted.retain(|&index| steps[index].has_outage == steps[index - 1].has_outage);
    let mut stages = Vec::new();
    for (index, mut step) in steps.into_iter().enumerate() {
        stages.append(&mut step.stages);
        step.is_interim = omitted.contains(&index);
        if !step.is_interim || !context.is_large {
            stages.push(step);
        }
    }
    stages
}

/// Replaces the caption of each step that ends a series, or would if the run ended after it.
fn add_summaries(
    context: &NarrationContext<'_>,
    action: SummaryAction,
    series: &[usize],
    steps: &mut [NarrationStep],
) {
    let first_event = steps[series[0]].events.iter().min().expect("a step has an event");
    let since = context.events[*first_event].at;
    let length_min = if context.is_large { series.len() } else { SERIES_MIN };

    let mut headlines = Vec::new();
    for &index in series {
        let step = &mut steps[index];
        let headline = (step.at, step.caption.what.clone());
        if headlines.len() + 1 >= length_min {
            for stage in &mut step.stages {
                summarise_stage(context, action, since, &headlines, stage);
            }
            summarise_stage(context, action, since, &headlines, step);
        }
        headlines.push(headline);
    }
}

/// Returns the indices of the steps in each series.
fn find_series(context: &NarrationContext<'_>, steps: &[NarrationStep]) -> Vec<Vec<usize>> {
    let mut all = Vec::new();
    // Changes of the service have no action.
    let mut open: BTreeMap<Option<SummaryAction>, Vec<usize>> = BTreeMap::new();
    let mut has_refusal = false;
    for (index, step) in steps.iter().enumerate() {
        // The effects of a fault or command are not mixed with earlier ones.
        let event = context.first_event(step);
        if context.row(event).is_some()
            || matches!(event.what, Kind::Fault { .. } | Kind::Down { .. } | Kind::Up { .. })
        {
            all.extend(std::mem::take(&mut open).into_values());
            has_refusal = false;
        }

        // The summary of the flags must precede the first refusal that they cause.
        let action = action_of(&event.what);
        if action == Some(SummaryAction::RefuseClients) && !has_refusal && !context.is_large {
            all.extend(open.remove(&Some(SummaryAction::FlagPfail)));
            has_refusal = true;
        }

        let next = steps.get(index + 1).map(|next| context.first_event(next));
        let completes_quorum =
            next.is_some_and(|next| next.at == step.at && matches!(next.what, Kind::Fail { .. }));
        let is_repetitive = match action {
            Some(action) => {
                context.is_large || !completes_quorum && SMALL_CLUSTER_ACTIONS.contains(&action)
            }
            None => context.is_large && matches!(event.what, Kind::Service(_)),
        };
        if !is_repetitive {
            continue;
        }

        // Only the first step of a series is kept as it is, so a milestone starts a new one.
        let is_milestone =
            matches!(action, Some(SummaryAction::FlagPfail | SummaryAction::MarkFail))
                && context.milestone_of(step).is_some();
        let series = open.entry(action).or_default();
        if is_milestone || series.last().is_some_and(|&last| event.at - steps[last].at > PAUSE_MAX)
        {
            all.push(std::mem::take(series));
        }
        series.push(index);
    }

    all.extend(open.into_values());
    all.retain(|series| series.len() >= SERIES_MIN);
    all
}

/// `earlier` has the time and the headline of each step of the series that precedes `last`.
fn summarise_stage(
    context: &NarrationContext<'_>,
    action: SummaryAction,
    since: u64,
    earlier: &[(u64, String)],
    last: &mut NarrationStep,
) {
    let begin = context.events.partition_point(|event| event.at < since);
    let events = context.events[begin..last.end]
        .iter()
        .filter(|event| !event.found && action_of(&event.what) == Some(action));
    let clause = action.describe_over_period(
        Span(last.at - since),
        &participants(events),
        &context.source.timeline.names,
    );

    let mut reason = Vec::from_iter(action.rule().map(str::to_owned));
    if context.hides_nodes {
        reason.push(context.formatter.explain(Explanation::PartialCount));
    }
    last.series = [earlier, &[(last.at, last.caption.what.clone())]].concat();
    last.caption =
        StepCaption { what: context.sentence(&clause), why: reason.join(" "), effect: None };
}

/// Returns the slot changes that only complete a promotion. They are steps of their own if another
/// node acts in between.
fn slots_of_promotions(context: &NarrationContext<'_>, steps: &[NarrationStep]) -> BTreeSet<usize> {
    let mut promotions = BTreeMap::new();
    let mut found = BTreeSet::new();
    for (index, step) in steps.iter().enumerate() {
        let event = context.first_event(step);
        if let Kind::Promoted { node, over, .. } = event.what {
            promotions.insert((node, over), event.at);
        }
        if let Kind::Slots { node, from: Some(from), .. } = event.what
            && promotions.get(&(node, from)).is_some_and(|at| step.at - at <= PAUSE_MAX)
        {
            found.insert(index);
        }
    }
    found
}

pub(super) fn action_of(event: &Kind) -> Option<SummaryAction> {
    Some(match *event {
        Kind::Suspect { .. } => SummaryAction::FlagPfail,
        Kind::Relieved { .. } => SummaryAction::ClearPfail,
        Kind::Reported { .. } => SummaryAction::ReceiveReports,
        Kind::Unheard { .. } => SummaryAction::MissReports,
        Kind::Fail { .. } => SummaryAction::MarkFail,
        Kind::Cleared { .. } => SummaryAction::ClearFail,
        Kind::State { ok: true, .. } => SummaryAction::StartServing,
        Kind::State { ok: false, .. } => SummaryAction::RefuseClients,
        Kind::Candidate { .. } => SummaryAction::ScheduleElection,
        Kind::TooOld { .. } => SummaryAction::DataTooOld,
        Kind::Election { .. } => SummaryAction::RequestVotes,
        Kind::Vote { .. } => SummaryAction::Vote,
        Kind::Denied { .. } => SummaryAction::DenyVote,
        Kind::Expired { .. } => SummaryAction::LoseElection,
        Kind::Promoted { .. } => SummaryAction::BecomeMaster,
        Kind::Role { node, about, master: Some(_), .. } if node == about => {
            SummaryAction::Replicate
        }
        _ => return None,
    })
}

pub(super) fn participants<'a>(events: impl Iterator<Item = &'a PageEvent>) -> Participants {
    let mut all = Participants::default();
    let mut pairs = BTreeSet::new();
    for event in events {
        let peer = match event.what {
            Kind::Vote { to, .. } | Kind::Denied { to, .. } => Some(NodeNo(to)),
            Kind::Role { master, .. } => master.map(NodeNo),
            _ => event.what.subject(),
        };
        all.nodes.extend(event.what.node());
        all.peers.extend(peer);
        pairs.extend(event.what.node().zip(peer));
    }
    all.is_uniform = pairs.len() == all.nodes.len() * all.peers.len();
    all
}
