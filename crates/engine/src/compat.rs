//! Aliases for methods that were renamed after a release, kept for backwards compatibility. Nothing
//! in the workspace calls them.

use sim_store::id::NodeIx;
use sim_store::renamed_methods;
use sim_store::rng::{Seed, SmallStream};
use sim_store::time::{Span, Time};

use crate::admin::tools::{BlockedOn, Tools};
use crate::codec::Requests;
use crate::invariants::{Invariant, InvariantChecker, Report, Violation};
use crate::network::delivery::{SendContext, SendDecision};
use crate::network::kernel::RetransmitSchedule;
use crate::network::{ClientNo, NetworkConfig, NodeNo, Site};
use crate::stage::external::{ExternalAction, ExternalClients};
use crate::stage::{RejectedFault, Stage};
use crate::world::clients::{ClientNotification, ClientOwner};
use crate::world::disk::DurationModel;
use crate::world::interception::{Interception, MessageFilter};
use crate::world::remote::{RemoteEvent, RemoteLink};
use crate::world::schedule::{
    FaultPattern, NetworkBaseline, RandomCuts, RandomPartitions, Schedule, ZeroIntervalError,
};
use crate::world::view::NodeView;
use crate::world::{BudgetSpent, FaultError, Program, ToolNo, World};

impl DurationModel {
    renamed_methods! { fn draw(self: Self, rng: SmallStream) -> Span = sample; }
}

impl ExternalClients {
    renamed_methods! {
        fn has_heard(self: &Self) -> bool = has_events;
        fn heard(self: &Self) -> usize = event_count;
    }
}

impl Invariant {
    renamed_methods! { const fn sentence(self: Self) -> &'static str = description; }
}

impl InvariantChecker {
    renamed_methods! {
        fn first_breach(self: &Self) -> Option<Time> = first_violation;
        fn is_content(self: &mut Self, world: &World) -> bool = try_settle_early;
    }
}

impl NodeView {
    renamed_methods! {
        fn answers(self: &Self) -> bool = is_responsive;
        fn holds_failed(self: &Self, node: NodeIx) -> bool = marks_failed;
        fn name(self: &Self) -> Option<NodeIx> = id;
        fn runs(self: &Self) -> bool = is_running;
    }
}

impl RandomPartitions {
    renamed_methods! {
        fn storm(self: Self, baseline: &NetworkBaseline, rng: impl Fn(NodeNo) -> SmallStream) -> Result<RandomCuts, ZeroIntervalError> = generate;
    }
}

impl Report {
    renamed_methods! {
        fn breaches(self: &Self) -> impl ExactSizeIterator<Item = &Violation> = violations;
    }
}

impl Requests {
    renamed_methods! { fn kept_bytes(self: &Self) -> usize = buffered_bytes; }
}

impl RetransmitSchedule {
    renamed_methods! { fn gives_way(self: Self, sent: Time) -> Time = stalls_at; }
}

impl SendContext {
    renamed_methods! { fn judge(self: Self, network: &NetworkConfig) -> SendDecision = decide; }
}

impl Site {
    renamed_methods! { const fn gate(self: Self) -> Site = routing_site; }
}

impl Stage {
    renamed_methods! {
        fn act_from_outside(self: &mut Self, act: ExternalAction) -> Result<(), BudgetSpent> = apply_external;
        fn alone(world: World, seed: Seed) -> Stage = from_world;
        fn follow(self: &mut Self, pattern: FaultPattern) = add_pattern;
        fn is_at_rest(self: &Self) -> bool = is_quiescent;
        fn is_left_alone(self: &Self) -> bool = is_idle;
        fn only_the_world_moves(self: &Self) -> bool = has_no_actors;
        fn refused(self: &Self) -> &[RejectedFault] = rejected_faults;
        fn rests_but_for_clients(self: &Self) -> bool = is_quiescent_ignoring_workloads;
        fn run_until_heard(self: &mut Self, count: usize, limit: Time) -> Result<(), BudgetSpent> = run_until_external_events;
        fn run_until_rest(self: &mut Self, limit: Time) -> Result<bool, BudgetSpent> = run_until_quiescent;
        fn run_until_so(self: &mut Self, limit: Time, condition: impl FnMut(&Stage) -> bool) -> Result<bool, BudgetSpent> = run_until_condition;
        fn to_come(self: &Self) -> &Schedule = pending_faults;
    }
}

impl Tools {
    renamed_methods! {
        fn are_at_work(self: &Self) -> bool = any_running;
        fn awaited(self: &Self, tool: ToolNo) -> Option<BlockedOn> = blocked_on;
    }
}

impl<P: Program> World<P> {
    renamed_methods! {
        fn client_comes_from(self: &mut Self, client: ClientNo, port: u16) = client_set_source_port;
        fn client_give_up(self: &mut Self, client: ClientNo) = client_abort;
        fn client_news(self: &mut Self) -> Option<(ClientOwner, ClientNotification)> = take_notification;
        fn hear_for_remote(self: &mut Self) = collect_remote_events;
        fn holds_back(self: &Self, from: NodeNo, to: NodeNo) -> bool = is_holding;
        fn is_undisturbed(self: &Self) -> bool = has_no_active_faults;
        fn mend(self: &mut Self, from: impl Into<Site>, to: impl Into<Site>) = restore_path;
        fn remote_news(self: &mut Self) -> Option<(RemoteLink, RemoteEvent)> = take_remote_event;
        fn remove_trap(self: &mut Self, filter: MessageFilter) = remove_interception;
        fn set_trap(self: &mut Self, filter: MessageFilter, action: Interception) -> Result<(), FaultError> = intercept;
        fn sync_takes(self: &Self, node: NodeNo) -> DurationModel = sync_latency;
        fn trap(self: &Self, filter: MessageFilter) -> Option<Interception> = interception;
        fn was_waited_for(self: &Self, node: NodeNo) -> Option<bool> = slow_disk_has_blocked;
    }
}
