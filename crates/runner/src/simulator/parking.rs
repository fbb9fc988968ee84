//! Decides when a run may start to park dead peers without changing its output.
//!
//! Parking changes the IDs of later links. These decide the source ports of clients, and the order in
//! which a later fault affects connections. It therefore begins only after the last such step.

use crate::options::{LiveLogs, Options};
use crate::simulator::{Runner, shows_log_file};
use sim_scenario::condition::{Condition, PeerStatus};
use sim_scenario::plan::recording::is_recorded_session;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{ProcessAction, Step};

/// The commands whose replies can have the address of a client.
const COMMANDS_WITH_ADDRESSES: [&str; 4] = ["acl", "client", "monitor", "slowlog"];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ParkingPermit {
    #[default]
    Never,
    FromStep(usize),
    /// The steps allow it, but a delayed one or the end of a fault may still be pending.
    AfterTimers,
    Granted,
}

impl Runner<'_> {
    /// Declares that no steps will be added to the plan.
    pub(super) fn plan_parking(&mut self) {
        if self.simulation.world.is_parking_worthwhile() {
            self.parking = permit_for(self.plan, self.options);
        }
    }

    pub(super) fn review_parking_at_step(&mut self, index: usize) {
        if matches!(self.parking, ParkingPermit::FromStep(first) if index >= first) {
            self.parking = ParkingPermit::AfterTimers;
        }
        self.review_parking();
    }

    #[inline]
    pub(super) fn review_parking(&mut self) {
        if self.parking == ParkingPermit::AfterTimers
            && self.nothing_is_pending()
            && !self.script.timers.supervision.is_active()
            && !self.simulation.cli.any_running()
        {
            self.parking = ParkingPermit::Granted;
            self.simulation.world.allow_parking();
        }
    }
}

fn permit_for(plan: &Plan, options: &Options) -> ParkingPermit {
    // A replay must have the fingerprint of its session, which could not know its later steps.
    let is_ruled_out = options.live_logs != LiveLogs::None
        || is_recorded_session(plan)
        || plan.nodes.iter().any(|node| node.real)
        || plan.steps.iter().any(|planned| reads_bus_links(&planned.step));
    if is_ruled_out {
        return ParkingPermit::Never;
    }
    let depends_on_link_ids = |PlannedStep { step, .. }: &PlannedStep| {
        may_affect_connections(step) || may_print_source_port(step)
    };
    ParkingPermit::FromStep(
        plan.steps.iter().rposition(depends_on_link_ids).map_or(0, |last| last + 1),
    )
}

/// A server that starts has no connections yet.
fn may_affect_connections(step: &Step) -> bool {
    step.kind().changes_cluster() && !matches!(step, Step::Process(ProcessAction::Start, _))
}

fn may_print_source_port(step: &Step) -> bool {
    let is_listed =
        |word: &String| COMMANDS_WITH_ADDRESSES.iter().any(|name| word.eq_ignore_ascii_case(name));
    matches!(step, Step::Log(_))
        || shows_log_file(step)
        || step.commands().iter().flatten().any(is_listed)
}

/// Returns true if a step has a condition on whether a bus link is connected.
fn reads_bus_links(step: &Step) -> bool {
    let (Step::Expect(condition) | Step::ExpectAlways(condition) | Step::WaitUntil(condition, _)) =
        step
    else {
        return false;
    };
    condition.contains(&|part| {
        matches!(part, Condition::PeerStatus(.., PeerStatus::Connected | PeerStatus::Disconnected))
    })
}
