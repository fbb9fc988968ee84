//! Shows the cluster after each line of a script that would otherwise print and check nothing.
//!
//! The listings are not steps. They are read from the nodes directly, and any wait for them happens
//! on a copy of the run, so they never change the run.

use std::net::SocketAddr;

use crate::halt::RunResult;
use crate::interpreter::commands::first_running_node;
use crate::interpreter::{Backend, ClusterView, ScriptEvent};
use crate::record::{Channel, Job, RecordEvent};
use sim_core::NodeId;
use sim_scenario::condition::Condition;
use sim_scenario::plan::recording::is_recorded_session;
use sim_scenario::plan::{Plan, StepOrigin};
use sim_scenario::step::{Step, StepKind, address_options};

/// The replies of one node to CLUSTER INFO and CLUSTER NODES.
#[derive(Debug, Clone)]
pub struct ListingReplies {
    pub info: String,
    pub nodes: String,
}

/// The cluster as its first running node shows it.
#[derive(Debug, Clone)]
pub struct ClusterListing {
    /// `None` if no running node has a view of the cluster.
    replies: Option<(SocketAddr, ListingReplies)>,
    /// The ID of each node, which a stable snapshot replaces with its name.
    ids: Vec<Option<NodeId>>,
}

impl ClusterListing {
    #[must_use]
    pub fn read(plan: &Plan, view: &dyn ClusterView) -> ClusterListing {
        let node = first_running_node(plan, view);
        let replies = node.and_then(|node| Some((view.address(node), view.listing(node)?)));
        ClusterListing { replies, ids: plan.roster.all().map(|node| view.id(node)).collect() }
    }
}

/// The end of a copy of the run that has only waited for the cluster to settle.
#[derive(Debug, Clone)]
pub struct LookAhead {
    pub listing: ClusterListing,
    pub has_settled: bool,
}

/// Returns the indices of the steps after which the cluster is listed. There are none if the script
/// has output or checks of its own.
pub(super) fn points(plan: &Plan) -> Vec<usize> {
    let has_clients = !plan.workloads.is_empty() || is_recorded_session(plan);
    if has_clients || plan.steps.iter().any(|planned| prints_or_checks(&planned.step)) {
        return Vec::new();
    }

    // A line that starts with a wait belongs to the line before it, as it does for `auto-wait`.
    let mut points = Vec::new();
    let mut last_action = None;
    for (index, planned) in plan.steps.iter().enumerate() {
        if planned.step.kind() == StepKind::Query {
            continue;
        }
        if planned.origin == StepOrigin::OwnLine && !planned.step.is_wait() {
            points.extend(last_action);
        }
        last_action = Some(index);
    }
    points.extend(last_action.or(plan.steps.len().checked_sub(1)));
    points
}

fn prints_or_checks(step: &Step) -> bool {
    match step {
        Step::Command(_) | Step::Send(_) | Step::Subscribe(_) | Step::Log(_) => true,
        // Any other `wait until` fails the run unless its condition comes true.
        _ => step.is_assertion() && !awaits_settling(step),
    }
}

fn awaits_settling(step: &Step) -> bool {
    step.condition() == Some(&Condition::Settled)
}

impl dyn Backend<'_> + '_ {
    /// Lists the cluster if that is due after the step at `index`.
    pub(super) fn list_cluster_after(&mut self, index: usize) -> RunResult {
        let points = &self.script().listing_points;
        let Ok(position) = points.binary_search(&index) else { return Ok(()) };
        let is_last = position + 1 == points.len();

        if awaits_settling(&self.plan().steps[index].step) {
            self.notify(ScriptEvent::Listing)?;
            let listing = ClusterListing::read(self.plan(), &*self.view());
            return self.show_listing(&listing);
        }
        if !self.sink_lists_cluster() {
            return Ok(());
        }

        let Some(LookAhead { listing, has_settled }) = self.look_ahead(index)? else {
            return Ok(());
        };
        let caption = match (has_settled, is_last) {
            (true, true) => "Once the cluster has settled:",
            (true, false) => "If no other step followed, the cluster would settle like this:",
            (false, _) => "A wait for the cluster to settle would fail here, and end like this:",
        };
        self.emit(RecordEvent::Note(caption.to_owned()))?;
        self.show_listing(&listing)
    }

    fn show_listing(&mut self, listing: &ClusterListing) -> RunResult {
        if !self.sink_lists_cluster() {
            return Ok(());
        }
        let Some((address, ListingReplies { info, nodes })) = &listing.replies else {
            return self
                .emit(RecordEvent::Note("No running node can list the cluster.".to_owned()));
        };
        if let Some(sink) = self.sink() {
            sink.hooks().identify_nodes(&|node| listing.ids[node.index()]);
        }

        let options = address_options(*address).join(" ");
        for (subcommand, reply) in [("info", info), ("nodes", nodes)] {
            self.emit(RecordEvent::Command(format!("redis-cli {options} cluster {subcommand}")))?;
            self.emit(RecordEvent::Output(Job::Foreground, Channel::Stdout, reply.clone()))?;
            self.emit(RecordEvent::Exited(Job::Foreground, 0))?;
        }
        Ok(())
    }
}
