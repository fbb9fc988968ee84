//! Groups events into the steps that the user moves through. A step is one event with its immediate
//! consequences, or the same action taken by several nodes in quick succession.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::page::event::{PageEvent, PageEventKind as Kind};
use crate::page::narration::NarrationContext;
use sim_analysis::trace::data_loss::LOST_WRITES_KIND;
use sim_analysis::trace::{EventKind, PeerHealth, Playback, ProcessState};
use sim_core::{SharedSort, Time};
use sim_engine::NodeNo;

/// Events more than this many microseconds apart are never merged.
const MERGE_WINDOW: u64 = 1_000_000;
/// The consequences of a decision follow within this time, once nodes.conf is saved.
const CONSEQUENCE_WINDOW: u64 = 50_000;

#[derive(Serialize, Default)]
pub(super) struct NarrationStep {
    /// The time of the last event.
    pub(super) at: u64,
    /// The indices of the step's events. The first one determines its kind.
    pub(super) events: Vec<usize>,
    /// The number of events that have happened when the step is complete.
    pub(super) end: usize,
    #[serde(flatten)]
    pub(super) caption: StepCaption,
    /// If the step summarises a series, the time and headline of each step in it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) series: Vec<(u64, String)>,
    /// The index of the next event that belongs to a step.
    #[serde(skip)]
    pub(super) next_event: Option<usize>,
    #[serde(skip)]
    pub(super) has_outage: bool,
    /// The step as it was at each earlier instant. A large cluster has too many of these.
    #[serde(skip)]
    pub(super) stages: Vec<NarrationStep>,
    /// True if later events extend or summarise the step.
    #[serde(skip)]
    pub(super) is_interim: bool,
}

#[derive(Serialize, Default)]
pub(super) struct StepCaption {
    pub(super) what: String,
    pub(super) why: String,
    /// The event of the trace, if a bus message has caused the step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) effect: Option<usize>,
}

impl NarrationStep {
    fn last<'a>(&self, context: &NarrationContext<'a>) -> &'a PageEvent {
        &context.events[*self.events.last().expect("a step has an event")]
    }

    /// Makes the step last until `at`, and keeps its present stage.
    fn prolong(&mut self, context: &NarrationContext<'_>, at: u64) {
        if at > self.at && !context.is_large {
            self.stages.push(NarrationStep {
                at: self.at,
                events: self.events.clone(),
                end: self.end,
                has_outage: self.has_outage,
                is_interim: true,
                ..NarrationStep::default()
            });
        }
        self.at = at;
    }
}

pub(super) fn find(context: &NarrationContext<'_>) -> Vec<NarrationStep> {
    let ineffective = ineffective_events(context);
    let mut has_outage = context.source.service.texts.has_outage;
    let mut steps: Vec<NarrationStep> = Vec::new();
    let mut last_outage_at = None;
    for (index, event) in context.events.iter().enumerate() {
        if has_outage {
            last_outage_at = Some(event.at);
        }
        if let Some(last) = steps.last_mut()
            && awaits_service(context, last, event)
        {
            last.prolong(context, event.at);
        }

        let is_relevant = match event.what {
            // A step already shows the changes of the service at its own instant.
            Kind::Service(_) => steps.last().is_none_or(|last| last.at != event.at),
            Kind::Writable { since } => !has_outage && last_outage_at >= Some(since),
            _ => true,
        };
        if is_relevant && !ineffective.contains(&index) && needs_caption(context, index) {
            add(context, &mut steps, index);
        }

        if let Kind::Service(service) = &event.what {
            has_outage = service.texts.has_outage;
        }
        if let Some(last) = steps.last_mut()
            && last.at == event.at
        {
            last.end = index + 1;
            last.has_outage = has_outage && context.handovers_in(event.at, event.at).is_none();
        }
    }
    steps
}

/// Returns true if a step should last until this change of the service. A node saves nodes.conf
/// before it handles the next command, so clients notice its decisions slightly later.
fn awaits_service(context: &NarrationContext<'_>, step: &NarrationStep, event: &PageEvent) -> bool {
    if !matches!(event.what, Kind::Service(_)) || event.found {
        return false;
    }
    let affects_clients = matches!(
        context.first_event(step).what,
        Kind::State { .. } | Kind::Fail { .. } | Kind::Promoted { .. } | Kind::Up { .. }
    );
    affects_clients && event.at - step.last(context).at < CONSEQUENCE_WINDOW
}

/// Returns the failure reports, stops and cluster states that change nothing worth a caption.
fn ineffective_events(context: &NarrationContext<'_>) -> BTreeSet<usize> {
    let mut candidates = Vec::new();
    for (index, event) in context.events.iter().enumerate() {
        if matches!(event.what, Kind::Reported { .. } | Kind::Down { .. } | Kind::State { .. }) {
            candidates.extend(event.source.map(|source| (source, index)));
        }
    }
    candidates.shared_sort_by_key(|&(source, _)| source);

    let mut playback = Playback::of(context.source.trace);
    let mut ineffective = Vec::new();
    for (source, index) in candidates {
        let event = &context.events[index];
        playback.seek_within(Time(event.at), source);
        if !has_effect(context, &playback, &event.what) {
            ineffective.push(index);
        }
    }
    BTreeSet::from_iter(ineffective)
}

fn has_effect(context: &NarrationContext<'_>, before: &Playback<'_>, event: &Kind) -> bool {
    match *event {
        Kind::Reported { node, about, .. } => {
            // Reports about a responsive peer have no effect, and a large cluster has too many.
            let (count, needed) = before.failure_reports(NodeNo(node), NodeNo(about));
            let completes_quorum = count + 1 == needed;
            match before.peer_health(NodeNo(node), NodeNo(about)) {
                Some(PeerHealth::Suspected) => completes_quorum || !context.is_large,
                Some(PeerHealth::PingUnanswered) => !context.is_large,
                Some(PeerHealth::Failed) => false,
                None => completes_quorum && !context.is_large,
            }
        }
        Kind::Down { node, .. } => {
            matches!(before.process(NodeNo(node)), ProcessState::Running | ProcessState::Paused)
        }
        Kind::State { node, ok, .. } => before.node(NodeNo(node)).state_ok() != ok,
        _ => true,
    }
}

fn needs_caption(context: &NarrationContext<'_>, index: usize) -> bool {
    let event = &context.events[index];
    match event.what {
        Kind::Membership { .. } => context.memberships.captions.contains_key(&index),
        _ if event.found => false,
        Kind::Service(_) => context.handovers_in(event.at, event.at).is_none(),
        Kind::Typed { .. } => {
            if let Some(EventKind::Input(input)) = context.event_kind(event)
                && input.is_concurrent_operation
            {
                return true;
            }

            // If the command stops a process, show the exit instead.
            let mut later = context.events[index + 1..].iter();
            let next =
                later.find(|next| !matches!(next.what, Kind::Service(_) | Kind::Quorum { .. }));
            let Some(exit) = next.filter(|next| {
                matches!(next.what, Kind::Down { .. }) && next.at - event.at <= CONSEQUENCE_WINDOW
            }) else {
                return true;
            };
            let is_redis_cli =
                event.source.is_some_and(|it| context.source.trace.cli(it).is_some());
            is_redis_cli
                && exit
                    .source
                    .is_some_and(|it| context.source.trace.events[it].command_event != event.source)
        }
        // A repair that changes nothing has no row.
        Kind::Partition { .. } | Kind::Cut(_) | Kind::Mend(_) | Kind::Heal => {
            context.row(event).is_some()
        }
        Kind::Role { node, about, master, .. } => node == about && master.is_some(),
        Kind::Slots { node, to, .. } => to == Some(node),
        Kind::Silent { .. }
        | Kind::Answered { .. }
        | Kind::ReportOver { .. }
        | Kind::Voted { .. }
        | Kind::Known { .. }
        | Kind::Forgotten { .. }
        | Kind::Epoch { .. }
        | Kind::Key { .. }
        | Kind::Impairment { .. }
        | Kind::Stall { .. }
        | Kind::Quorum { .. } => false,
        _ => true,
    }
}

fn add(context: &NarrationContext<'_>, steps: &mut Vec<NarrationStep>, index: usize) {
    let event = &context.events[index];
    if let Some(last) = steps.last_mut() {
        // A milestone is seen at its own time, so later flags are not merged with the first.
        let has_milestone =
            context.milestone_of(last).is_some() || context.milestones.contains_key(&index);
        let phrases = &context.memberships.captions;
        let is_apart = match event.what {
            Kind::Suspect { .. } => has_milestone && event.at > last.at,
            Kind::Membership { .. } => phrases.get(&last.events[0]) != phrases.get(&index),
            _ => false,
        };
        if is_consequence(context, last, event) || !is_apart && is_same_action(context, last, event)
        {
            last.prolong(context, event.at);
            last.events.push(index);
            return;
        }
        last.next_event = Some(index);
    }

    // In a large cluster, events that clear a flag are merged even if they are not consecutive.
    let mut events = vec![index];
    if context.is_large
        && matches!(event.what, Kind::Cleared { .. } | Kind::Relieved { .. })
        && let Some(earlier) =
            steps.iter().rposition(|step| context.first_event(step).what.is_same_kind(&event.what))
        && event.at - steps[earlier].at <= MERGE_WINDOW
    {
        events.extend(steps.remove(earlier).events);
    }
    steps.push(NarrationStep { at: event.at, events, ..NarrationStep::default() });
}

fn is_consequence(context: &NarrationContext<'_>, step: &NarrationStep, event: &PageEvent) -> bool {
    let kind = &context.first_event(step).what;
    let saves_config = matches!(kind, Kind::Up { .. } | Kind::Promoted { .. });
    let is_soon = event.at == step.at || saves_config && event.at - step.at < CONSEQUENCE_WINDOW;
    if !is_soon || step.last(context).what.node() != event.what.node() {
        return false;
    }

    match event.what {
        // Any other change of the cluster state needs its own caption.
        Kind::State { ok: true, .. } => saves_config,
        Kind::State { ok: false, .. } => matches!(kind, Kind::Fail { .. }),
        Kind::Role { .. } => !matches!(kind, Kind::Up { .. }),
        Kind::Slots { .. } => true,
        Kind::Observed { kind: LOST_WRITES_KIND, .. } => matches!(kind, Kind::Promoted { .. }),
        _ => false,
    }
}

fn is_same_action(context: &NarrationContext<'_>, step: &NarrationStep, event: &PageEvent) -> bool {
    let first = context.first_event(step);
    if let Some(row) = context.row(first) {
        return context.row(event).is_some_and(|other| std::ptr::eq(row, other));
    }
    if !first.what.is_same_kind(&event.what) || event.at - step.at > MERGE_WINDOW {
        return false;
    }

    let is_now = step.at == event.at;
    let is_same_node = first.what.node() == event.what.node();
    let is_same_peer = first.what.subject() == event.what.subject();
    let is_same_sender = first.what.sender() == event.what.sender();
    match (&first.what, &event.what) {
        (Kind::Down { how, .. }, Kind::Down { how: other, .. })
        | (Kind::Up { how, .. }, Kind::Up { how: other, .. }) => is_now && how == other,
        (Kind::State { ok, .. }, Kind::State { ok: other, .. }) => ok == other,
        // Each of these has a text of its own.
        (Kind::Observed { .. }, Kind::Observed { kind: LOST_WRITES_KIND, .. }) => false,
        _ if is_now && is_same_node && is_same_sender => true,
        (Kind::Fail { by: Some(_), .. }, Kind::Fail { by: Some(_), .. }) => {
            is_same_sender || context.is_large && is_same_peer
        }
        (Kind::Cleared { .. } | Kind::Relieved { .. }, _) => context.is_large || is_same_peer,
        (Kind::Missing(_) | Kind::Lost { .. }, _) => is_now,
        (Kind::Slots { .. }, _) => is_same_node,
        (Kind::Membership { .. }, _) => true,
        // Limit the length of each step, so that the user can watch PFAIL spread.
        (Kind::Suspect { .. }, _) if context.is_large => event.at - first.at <= MERGE_WINDOW,
        (Kind::Suspect { .. }, _) => step
            .events
            .iter()
            .all(|&index| context.events[index].what.subject() == event.what.subject()),
        (Kind::Vote { .. } | Kind::Reported { .. } | Kind::Unheard { .. }, _) => context.is_large,
        _ => false,
    }
}
