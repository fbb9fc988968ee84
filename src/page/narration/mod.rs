//! Chooses the caption for every moment of a page. The viewer only looks it up.
//!
//! At the instant of a step, the caption describes that step. At any other time, it describes the
//! situation. This module selects the facts, and [`EventFormatter`] supplies the words.
//!
//! *Architecture invariant:* the words for a moment depend on no later event, because the playground
//! extends a run while it is being watched.

mod captions;
mod cursor;
mod handovers;
mod membership;
mod milestones;
mod series;
mod situations;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::page::event::{PageEvent, PageEventKind};
use crate::page::initial_state::InitialPageState;
use crate::page::narration::cursor::PageCursor;
use crate::page::narration::handovers::MigrationPeriods;
use crate::page::narration::membership::Memberships;
use crate::page::narration::milestones::{Milestone, TimeBarLabel};
use crate::page::narration::situations::Situations;
use crate::page::narration::steps::NarrationStep;
use crate::page::selection::ShownNodes;
use crate::page::service::PageService;
use crate::page::write_outages::WriteOutage;
use sim_analysis::trace::formatter::{self, EventFormatter};
use sim_analysis::trace::{
    EventKind, Outage, PeerHealth, ProcessState, RowContent, Timeline, TimelineRow, Trace,
};
use sim_core::Millis;
use sim_engine::NodeNo;
use sim_node::Notice;

/// Above this many nodes, votes, reports and other similar events are merged into one step.
const UNGROUPED_MAX: usize = 15;

pub(super) struct NarrationInput<'a> {
    pub(super) trace: &'a Trace<'a>,
    pub(super) timeline: &'a Timeline,
    pub(super) selected: &'a ShownNodes,
    pub(super) initial_state: &'a InitialPageState,
    /// The service before the first event.
    pub(super) service: &'a PageService,
    pub(super) events: &'a [PageEvent],
    pub(super) outages: &'a [Outage],
    pub(super) write_outages: &'a [WriteOutage],
}

#[derive(Serialize)]
pub(super) struct PageNarration {
    is_large: bool,
    steps: Vec<NarrationStep>,
    /// The steps as they are before later events extend or summarise them. These give the caption
    /// of their time, but the user does not stop at them.
    interim: Vec<NarrationStep>,
    milestones: Vec<TimeBarLabel>,
    handovers: Vec<MigrationPeriods>,
    #[serde(flatten)]
    situations: Situations,
}

impl PageNarration {
    pub(super) fn of(input: &NarrationInput<'_>) -> PageNarration {
        let context = NarrationContext::new(input);
        let mut steps = steps::find(&context);
        captions::write(&context, &mut steps);
        let stages = series::summarise(&context, steps);

        let milestones = milestones::labels(&context, &stages);
        let situations = Situations::of(&context, &stages);
        let (interim, steps) = stages.into_iter().partition(|stage| stage.is_interim);
        PageNarration {
            is_large: context.is_large,
            milestones,
            situations,
            steps,
            interim,
            handovers: context.handovers,
        }
    }
}

/// The parts of a run that do not depend on the moment.
struct NarrationContext<'a> {
    source: &'a NarrationInput<'a>,
    events: &'a [PageEvent],
    formatter: EventFormatter<'a>,
    /// The displayed nodes.
    members: Vec<NodeNo>,
    hides_nodes: bool,
    is_large: bool,
    handovers: Vec<MigrationPeriods>,
    memberships: Memberships<'a>,
    /// The timeline's row for each command and fault, by the index of its event in the story.
    rows: BTreeMap<usize, &'a TimelineRow>,
    /// The milestones, by the index of their event on the page.
    milestones: BTreeMap<usize, Milestone>,
    /// The changes of the node timeout, by node and time.
    timeouts: BTreeMap<(NodeNo, u64), Millis>,
}

impl<'a> NarrationContext<'a> {
    fn new(input: &'a NarrationInput<'a>) -> NarrationContext<'a> {
        let mut rows = BTreeMap::new();
        for row in &input.timeline.rows {
            if matches!(row.content, RowContent::Input(_) | RowContent::Fault(_)) {
                rows.extend(row.described_events.iter().map(|&event| (event, row)));
            }
        }

        let mut timeouts = BTreeMap::new();
        for event in &input.trace.events {
            if let EventKind::Notice(node, Notice::Settings(settings)) = event.kind {
                timeouts.insert((node, event.at.0), settings.node_timeout);
            }
        }

        let directory = &input.trace.plan.roster;
        NarrationContext {
            source: input,
            events: input.events,
            formatter: EventFormatter::new(&input.timeline.names, input.trace),
            members: directory.members().filter(|&node| input.selected.contains(node)).collect(),
            hides_nodes: directory.members().any(|node| !input.selected.contains(node)),
            is_large: directory.members().count() > UNGROUPED_MAX,
            handovers: handovers::find(input),
            memberships: Memberships::of(input),
            rows,
            milestones: milestones::of_timeline(input),
            timeouts,
        }
    }

    fn row(&self, event: &PageEvent) -> Option<&'a TimelineRow> {
        self.rows.get(&event.source?).copied()
    }

    fn event_kind(&self, event: &PageEvent) -> Option<&'a EventKind> {
        Some(&self.source.trace.events[event.source?].kind)
    }

    /// Returns the event that gives a step its kind.
    fn first_event(&self, step: &NarrationStep) -> &'a PageEvent {
        &self.events[step.events[0]]
    }

    /// Returns the first period of slot handovers that overlaps a range of times.
    fn handovers_in(&self, from: u64, to: u64) -> Option<&MigrationPeriods> {
        let index = self.handovers.partition_point(|period| period.to < from);
        self.handovers.get(index).filter(|period| period.from <= to)
    }

    /// Returns the node timeout in effect at a time.
    fn timeout(&self, node: NodeNo, at: u64) -> Millis {
        match self.timeouts.range((node, 0)..=(node, at)).next_back() {
            Some((_, &timeout)) => timeout,
            None => self.source.trace.plan.nodes[node.index()].config.node_timeout,
        }
    }

    fn milestone_of(&self, step: &NarrationStep) -> Option<&Milestone> {
        step.events.iter().find_map(|event| self.milestones.get(event))
    }

    /// Returns true if `node` counts a quorum against `peer` at a time, without marking it as FAIL.
    fn has_unchecked_quorum(&self, cursor: &PageCursor<'_>, node: NodeNo, peer: NodeNo) -> bool {
        let playback = &cursor.playback;
        if self.source.trace.is_real()
            || playback.process(node) == ProcessState::Paused
            || playback.peer_health(node, peer) != Some(PeerHealth::Suspected)
        {
            return false;
        }
        let (count, needed) = playback.failure_reports(node, peer);
        if count < needed {
            return false;
        }

        let now = playback.now().0;
        let mut same_instant = self.events[cursor.applied..].iter().take_while(|it| it.at == now);
        !same_instant.any(|event| {
            matches!(event.what, PageEventKind::Fail { .. })
                && (event.what.node(), event.what.subject()) == (Some(node), Some(peer))
        })
    }

    fn sentence(&self, clause: &str) -> String {
        formatter::sentence(clause, &self.source.timeline.names)
    }
}

/// Sorts nodes and removes duplicates.
fn distinct(nodes: impl IntoIterator<Item = NodeNo>) -> Vec<NodeNo> {
    BTreeSet::from_iter(nodes).into_iter().collect()
}
