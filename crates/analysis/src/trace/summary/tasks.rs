//! Collects the saves, loads and full resyncs that an account mentions.

use crate::trace::phases::Outage;
use crate::trace::summary::fact::{SummaryFact, TimedFact};
use crate::trace::{TaskPeriod, Trace};
use sim_node::DataTask;

/// Returns the saves and loads that have ended, of the nodes whose slots were down meanwhile.
pub(super) fn collect(trace: &Trace<'_>, outages: &[Outage]) -> Vec<TimedFact<'static>> {
    let mut facts = Vec::new();
    for task in &trace.tasks.periods {
        let mut down = outages.iter().flat_map(|outage| outage.downtime.periods());
        let has_outage = down.any(|period| {
            period.service.node == Some(task.node) && period.from < task.to && task.from < period.to
        });
        if has_outage && task.task != DataTask::Resync && task.end.is_some() {
            facts.push(TimedFact::new(trace, task.start, SummaryFact::Task(*task)));
        }
    }
    facts
}

/// Returns the first resync loop that has ended, or else the longest full resync, and the tasks
/// that have not ended.
pub(super) fn final_facts(trace: &Trace<'_>) -> Vec<SummaryFact<'static>> {
    let tasks = &trace.tasks;
    let mut facts = Vec::new();

    let ended_loop = tasks.overflows.iter().position(|it| it.drops.len() > 1 && it.end.is_some());
    if let Some(position) = ended_loop {
        facts.push(SummaryFact::ResyncLoop(position));
    } else if tasks.overflows.iter().all(|overflow| overflow.end.is_some()) {
        let resyncs =
            tasks.periods.iter().filter(|it| it.task == DataTask::Resync && it.is_complete);
        let count = resyncs.clone().count();
        let longest = resyncs.copied().max_by_key(TaskPeriod::length);
        facts.extend(longest.map(|resync| SummaryFact::LongestResync { resync, count }));
    }

    let has_unfinished = tasks.periods.iter().any(|period| period.end.is_none())
        || tasks.overflows.iter().any(|overflow| overflow.end.is_none());
    if has_unfinished {
        facts.push(SummaryFact::UnfinishedTasks);
    }
    facts
}
