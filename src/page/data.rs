//! What the page knows of a run.

use serde::Serialize;

use crate::page::cast::ShownNodes;
use crate::page::event::PageEvent;
use crate::page::opening::{Opening, opening};
use crate::page::reader::events;
use crate::page::{Logged, Shown};
use sim_engine::network::NodeNo;
use sim_engine::workload::{self, Outage};
use sim_runner::report::json::clock;
use sim_runner::report::stats::fingerprint;
use sim_store::time::Span;

/// Everything. Nodes are called by their numbers, times are microseconds since the start of the run.
#[derive(Serialize)]
pub(crate) struct Data<'a> {
    title: &'a str,
    scenario: &'a str,
    /// As text: JavaScript has no exact numbers above 2^53.
    seed: String,
    servers: String,
    fingerprint: String,
    /// The date at which the run started, in UTC.
    start: String,
    /// When the story begins: with the first thing that was done to the cluster.
    zero: u64,
    nodes: Vec<PageNode<'a>>,
    opening: Opening,
    events: Vec<PageEvent>,
    workloads: Vec<PageWorkload<'a>>,
    /// When, whose, how important, what.
    log: Vec<(u64, u32, char, &'a str)>,
}

#[derive(Serialize)]
struct PageNode<'a> {
    name: &'a str,
    address: String,
    id: String,
    /// For how long others may be silent before it suspects them, in milliseconds.
    timeout: i64,
    /// It is a server of its own, in no cluster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    plain: bool,
    /// There is no room for it on the page.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    left_out: bool,
}

/// What virtual clients felt.
#[derive(Serialize)]
struct PageWorkload<'a> {
    name: &'a str,
    /// When writes to some slots failed: from when to when, and whether they succeeded again then.
    outages: Vec<(u64, u64, bool)>,
    /// When clients got an OK for writes that are lost: the first and the last time, and how many writes. One entry for each event
    /// that cost writes.
    lost: Vec<(u64, u64, u64)>,
}

impl<'a> PageWorkload<'a> {
    fn of(summary: &'a workload::Summary) -> PageWorkload<'a> {
        let span = |outage: &Outage| (outage.from.0, outage.to.0, outage.recovered);
        let mut outages: Vec<(u64, u64, bool)> = summary.outages.iter().map(span).collect();
        outages.sort_unstable();
        outages.dedup_by(|next, last| {
            let overlaps = next.0 <= last.1;
            if overlaps && next.1 >= last.1 {
                (last.1, last.2) = (next.1, next.2);
            }
            overlaps
        });
        PageWorkload { name: &summary.name, outages, lost: lost(summary) }
    }
}

/// When the lost writes of each event were acknowledged, as far as that is remembered.
fn lost(summary: &workload::Summary) -> Vec<(u64, u64, u64)> {
    let span = |(number, event): (usize, &workload::Event)| {
        let its = summary.losses.iter().filter(|loss| loss.event == number);
        let times = its.filter_map(|loss| loss.acknowledged).map(|(at, _)| at.0);
        Some((times.clone().min()?, times.max()?, event.lost))
    };
    summary.events.iter().enumerate().filter_map(span).collect()
}

impl<'a> Data<'a> {
    pub(crate) fn of(run: &Shown<'a>) -> Data<'a> {
        let Shown { name, story, timeline, logs, only } = *run;
        let plan = story.plan;
        let cast = ShownNodes::of(story, timeline, only);
        let node = |node: NodeNo| PageNode {
            name: timeline.names.of_node(node),
            address: plan.roster.address(node).to_string(),
            id: story.id(node).map(|id| id.to_string()).unwrap_or_default(),
            timeout: plan.nodes[node.index()].config.node_timeout.0,
            plain: !plan.roster.is_member(node),
            left_out: plan.roster.is_member(node) && !cast.has(node),
        };
        let is_shown = |logged: &&Logged| logged.at >= timeline.zero && cast.has(logged.line.node);
        Data {
            title: &plan.header.title,
            scenario: name,
            seed: plan.header.seed.0.to_string(),
            servers: plan.servers(),
            fingerprint: fingerprint(story.summary.fingerprint),
            start: clock(plan.header.start + Span::ZERO),
            zero: timeline.zero.0,
            nodes: plan.roster.all().map(node).collect(),
            opening: opening(story, timeline.zero, &cast),
            events: events(story, timeline, &cast),
            workloads: story.workloads.iter().map(PageWorkload::of).collect(),
            log: logs
                .iter()
                .filter(is_shown)
                .map(|Logged { at, line }| {
                    (at.0, line.node.0, line.level.mark(), line.text.as_str())
                })
                .collect(),
        }
    }
}
