//! The JSON data that is embedded in the page for each run.

use serde::Serialize;

use crate::page::clients::{ClientActivity, PageCommand, PageWriter};
use crate::page::initial_state::{InitialPageState, initial_state};
use crate::page::narration::{NarrationInput, PageNarration};
use crate::page::node_facts;
use crate::page::packing::PageHistory;
use crate::page::reader::events;
use crate::page::reshards::PageReshard;
use crate::page::selection::ShownNodes;
use crate::page::service::{self, PageOutcome, PageService};
use crate::page::slot_changes::SlotSeries;
use crate::page::write_outages;
use crate::page::{PageLogEntry, PageRun, stalls};
use sim_analysis::trace::Outage;
use sim_core::{SharedSort, Span};
use sim_engine::{NodeNo, WorkloadSummary, WriteLossEvent};
use sim_runner::report::json::format_timestamp;
use sim_runner::report::stats::fingerprint;
use sim_scenario::GroupKind;

/// The top-level object. Nodes are identified by index, and times are in microseconds since the
/// start of the run.
#[derive(Serialize)]
pub(crate) struct PageData<'a> {
    title: &'a str,
    scenario: &'a str,
    /// Serialised as a string because JavaScript numbers lose precision above 2^53.
    seed: String,
    servers: String,
    /// True for a run on real servers, which has no failure reports or message deliveries.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    real: bool,
    fingerprint: String,
    /// The simulated date and time at which the run started, in UTC.
    start: String,
    /// The time of the first fault or command. The page displays times relative to this.
    zero: u64,
    ended: u64,
    nodes: Vec<PageNode<'a>>,
    outcome: PageOutcome,
    opening: InitialPageState,
    /// The service before the first event.
    service: PageService,
    #[serde(flatten)]
    history: PageHistory<'a>,
    slot_changes: Vec<SlotSeries>,
    reshards: Vec<PageReshard>,
    narration: PageNarration,
    workloads: Vec<PageWorkload<'a>>,
    writers: Vec<PageWriter<'a>>,
    requests: Vec<PageCommand>,
}

#[derive(Serialize)]
struct PageNode<'a> {
    name: &'a str,
    address: String,
    /// The most recent ID.
    id: String,
    /// All IDs, if the node has had several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ids: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    zone: Option<&'a str>,
    /// The node timeout in milliseconds.
    timeout: i64,
    /// True for a standalone server that is not part of the cluster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    plain: bool,
    /// True if the node is omitted to keep the page within its node limit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    left_out: bool,
}

impl<'a> PageNode<'a> {
    fn new(run: &PageRun<'a>, node: NodeNo, selected: &ShownNodes) -> PageNode<'a> {
        let directory = &run.trace.plan.roster;
        let mut zones = directory.group_names(GroupKind::Zone);
        let ids = Vec::from_iter(run.trace.ids_of(node).map(|(_, id)| id.to_string()));
        PageNode {
            name: run.timeline.names.name(node),
            address: directory.address(node).to_string(),
            id: run.trace.id(node).map(|id| id.to_string()).unwrap_or_default(),
            ids: if ids.len() > 1 { ids } else { Vec::new() },
            zone: zones.find(|zone| directory.group(GroupKind::Zone, zone).contains(&node)),
            timeout: run.trace.plan.nodes[node.index()].config.node_timeout.0,
            plain: !directory.is_member(node),
            left_out: directory.is_member(node) && !selected.contains(node),
        }
    }
}

/// The outages and lost writes observed by one workload.
#[derive(Serialize)]
struct PageWorkload<'a> {
    name: &'a str,
    /// Periods in which writes to some slots failed, as (start, end, recovered).
    outages: Vec<(u64, u64, bool)>,
    /// The loss events, as (time of first ack, time of last ack, number of lost writes).
    lost: Vec<(u64, u64, u64)>,
}

impl<'a> PageWorkload<'a> {
    fn of(summary: &'a WorkloadSummary) -> PageWorkload<'a> {
        let outages = write_outages::merged(std::slice::from_ref(summary))
            .iter()
            .map(|outage| (outage.from, outage.to, outage.is_over))
            .collect();
        PageWorkload { name: &summary.name, outages, lost: lost_write_range(summary) }
    }
}

/// Returns the time range in which the lost writes were acknowledged, for each loss event. Skips
/// events that have no acknowledgement times.
fn lost_write_range(summary: &WorkloadSummary) -> Vec<(u64, u64, u64)> {
    let span = |(number, event): (usize, &WriteLossEvent)| {
        let losses = summary.losses.iter().filter(|loss| loss.event == number);
        let times = losses.filter_map(|loss| loss.acknowledged).map(|(at, _)| at.0);
        Some((times.clone().min()?, times.max()?, event.lost))
    };
    summary.events.iter().enumerate().filter_map(span).collect()
}

impl<'a> PageData<'a> {
    /// Collects everything that the HTML page shows about one run.
    pub(super) fn of(run: &PageRun<'a>, clients: &ClientActivity) -> PageData<'a> {
        let PageRun { name, trace, timeline, logs, node_filter } = *run;
        let plan = trace.plan;
        let selected = ShownNodes::of(trace, timeline, node_filter);

        let mut opening = initial_state(trace, timeline.time_origin, &selected);
        let (mut events, merged_moves) = events(trace, timeline, &selected);
        node_facts::add(trace, timeline.time_origin, &selected, &mut opening, &mut events);
        stalls::add(run, &mut events);
        let service = service::add(trace, timeline, &opening.columns(&selected), &mut events);
        let write_outages = write_outages::add(trace, timeline.time_origin, &mut events);
        events.shared_sort_by_key(|event| (event.at, event.what.rank()));

        let outages = Outage::all(trace);
        let narration = PageNarration::of(&NarrationInput {
            trace,
            timeline,
            selected: &selected,
            initial_state: &opening,
            service: &service,
            events: &events,
            outages: &outages,
            write_outages: &write_outages,
        });
        let log = logs
            .iter()
            .filter(|entry| entry.at >= timeline.time_origin && selected.contains(entry.line.node))
            .map(|PageLogEntry { at, line }| {
                (at.0, line.node.0, line.level.symbol(), line.text.as_str())
            })
            .collect();

        PageData {
            title: &plan.header.title,
            scenario: name,
            seed: plan.header.seed.0.to_string(),
            servers: trace.servers(),
            real: trace.is_real(),
            fingerprint: fingerprint(trace.summary.fingerprint),
            start: format_timestamp(plan.header.start + Span::ZERO),
            zero: timeline.time_origin.0,
            ended: trace.ended_at.0,
            nodes: plan.roster.all().map(|node| PageNode::new(run, node, &selected)).collect(),
            outcome: PageOutcome::of(trace, &outages, timeline),
            opening,
            service,
            history: PageHistory::Plain { events, log },
            slot_changes: SlotSeries::all(trace, &selected, merged_moves),
            reshards: PageReshard::all(trace, &clients.terminals.commands),
            narration,
            workloads: trace.workloads.iter().map(PageWorkload::of).collect(),
            writers: clients.writers(plan),
            requests: clients.requests(trace),
        }
    }

    /// Switches to a compact encoding if the run has many events.
    pub(crate) fn packed(mut self) -> PageData<'a> {
        self.history.pack_if_large();
        self
    }
}
