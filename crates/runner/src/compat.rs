//! Old names of renamed methods, kept for backward compatibility. They are not used in this
//! workspace.

use sim_engine::network::NodeNo;
use sim_engine::world::remote::{RemoteEvent, RemoteLink};
use sim_engine::world::{ClientEvent, View};
use sim_scenario::plan::Plan;
use sim_scenario::source::ByteSpan;
use sim_scenario::step::RedisCli;
use sim_store::id::NodeIx;
use sim_store::renamed_methods;
use sim_store::time::{EventId, Time};
use std::collections::BTreeMap;

use crate::report::width::Width;
use crate::runner::Options;
use crate::runner::interpreter::ScriptState;
use crate::runner::record::Sink;
use crate::runner::session::{LiveSession, SessionCondition, StepError};
use crate::story::deliveries::{Deliveries, Half};
use crate::story::playback::{PeerHealth, Playback};
use crate::story::why::Question;
use crate::story::{Act, RecordingOptions, Story, StoryEvent};

impl Act {
    renamed_methods! { fn show_to(self: &Self, view: &mut View) = apply_to; }
}

impl ScriptState {
    #[doc(hidden)]
    pub fn review_delayed_cli(
        &mut self,
        span: ByteSpan,
        cli: RedisCli,
        shown: String,
        piped: &str,
        exit_code: u8,
    ) {
        let at = self.current_step.map_or(Time::ZERO, |(_, began)| began);
        self.record_unawaited_cli(at, span, cli, shown, piped, exit_code);
    }
}

impl Deliveries {
    renamed_methods! {
        fn broken(self: &Self, event: EventId, node: NodeNo, about: NodeIx) -> Option<Half> = lost_half;
    }
}

impl Question {
    renamed_methods! {
        fn attention(self: &Self) -> RecordingOptions = recording_options;
        fn milder(self: &Self) -> Option<Question> = fallback;
    }
}

impl StoryEvent {
    renamed_methods! { fn is_deed(self: &Self) -> bool = is_external; }
}

impl Width {
    renamed_methods! { fn behind(self: Self, columns: usize) -> Width = minus; }
}

impl<'a> LiveSession<'a> {
    renamed_methods! {
        fn again(self: &Self, then: Option<&str>) -> Result<Plan, StepError> = replay_plan;
        fn heard(self: &mut Self) -> Option<(u32, ClientEvent)> = take_client_event;
        fn heard_by_server(self: &mut Self) -> Option<(RemoteLink, RemoteEvent)> = take_server_event;
        fn is_so(self: &Self, plan: &SessionCondition) -> bool = evaluate;
        fn pass_until_heard(self: &mut Self, until: Time) = advance_until_client_event;
        fn pass_until_heard_often(self: &mut Self, times: usize, until: Time) = advance_until_client_events;
    }
}

impl<'a> Story<'a> {
    renamed_methods! {
        fn listen(plan: &'a Plan, options: &Options, recording: &RecordingOptions, sink: &mut dyn Sink) -> Story<'a> = with_options;
        fn opening(self: &Self) -> &View = initial_view;
    }
}

impl<'s> Playback<'s> {
    renamed_methods! {
        fn accusers(self: &Self, node: NodeNo, about: NodeNo) -> (u32, u32) = failure_reports;
        fn doubts(self: &Self, node: NodeNo) -> BTreeMap<NodeNo, PeerHealth> = unhealthy_peers;
        fn gone(self: &Self, node: NodeNo) -> Option<&'static str> = down_reason;
    }
}
