//! Blocking calls from one node to another, as made by `MIGRATE` (§11.16).

use crate::network::NodeNo;
use crate::network::message::{LinkKind, Message};
use crate::world::event::ProcessTimer;
use crate::world::fingerprint::EventTag;
use crate::world::machine::{BusyState, PendingInput, ProcessInput, SyncCall};
use crate::world::{Program, World};
use sim_core::{Args, Endpoint, Span};
use sim_node::clients::command::REPORTS_CONNECT_TIMEOUT;
use sim_node::{CallError, CallResult, LinkId};

impl<P: Program> World<P> {
    /// Sends requests to another server and blocks the process until the replies arrive.
    pub(super) fn call(&mut self, node: NodeNo, to: Endpoint, requests: Vec<Args>, timeout: Span) {
        let link = self.outbox.new_link();
        let call = SyncCall {
            link,
            started_at: self.now(),
            connected: false,
            connect_timed_out: false,
            timeout,
            timeout_id: 0,
            expected: requests.len(),
            replies: Vec::new(),
        };
        self.make_busy(node, BusyState::Calling(call));
        self.report_stall_start(node);

        // The requests wait in the send buffer until the handshake completes.
        self.dial_from(node, link, LinkKind::Call, to);
        for request in requests {
            self.transmit(link, Message::Request(request.into()));
        }
        self.reset_call_timeout(node);
    }

    /// Resets the timeout for the next phase of a blocking call.
    fn reset_call_timeout(&mut self, node: NodeNo) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        let BusyState::Calling(call) = &mut running.busy else { return };
        running.call_timeouts += 1;
        call.timeout_id = running.call_timeouts;

        let timeout = call.timeout;
        let timer = ProcessTimer::CallTimeout(call.timeout_id);
        self.set_timer(node, timeout, timer);
    }

    fn active_call(&mut self, node: NodeNo) -> Option<&mut SyncCall> {
        match &mut self.machines[node.index()].running.as_mut()?.busy {
            BusyState::Calling(call) => Some(call),
            _ => None,
        }
    }

    pub(super) fn on_call_connected(&mut self, node: NodeNo) {
        let Some(call) = self.active_call(node) else { return };
        call.connected = true;
        self.reset_call_timeout(node);
    }

    /// Handles a message on the connection of a blocking call.
    pub(super) fn on_call_message(&mut self, node: NodeNo, link: LinkId, message: Message) {
        self.fingerprint.mix_event(EventTag::CallReply, link.0);
        let Some(call) = self.active_call(node) else { return };
        let Message::Reply(reply) = message else {
            self.forget_end(link);
            self.end_call(node, Some(CallError::ConnectionLost));
            return;
        };

        call.replies.push(*reply);
        if call.replies.len() == call.expected {
            self.close(link);
            self.end_call(node, None);
        } else {
            self.reset_call_timeout(node);
        }
    }

    /// Handles the timeout of a blocking call, unless a newer timeout has replaced it.
    pub(super) fn on_call_timeout(&mut self, node: NodeNo, timeout_id: u32) {
        self.fingerprint.mix_event(EventTag::CallTimeout, node.0);
        let release = self.machines[node.index()].setup.config.version.release();
        let Some(call) = self.active_call(node) else { return };
        if call.timeout_id != timeout_id {
            return;
        }

        // Some releases ignore the connect timeout, so the subsequent write waits for a second one.
        let is_first_connect_timeout = !call.connected && !call.connect_timed_out;
        if is_first_connect_timeout && !REPORTS_CONNECT_TIMEOUT.is_in(release) {
            call.connect_timed_out = true;
            self.reset_call_timeout(node);
            return;
        }

        let error = if call.connected { CallError::Timeout } else { CallError::Connect };
        let link = call.link;
        self.close(link);
        self.end_call(node, Some(error));
    }

    /// Delivers the result of a call and unblocks the process.
    pub(super) fn end_call(&mut self, node: NodeNo, error: Option<CallError>) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        // SIGSEGV may have interrupted the call.
        let BusyState::Calling(call) = &mut running.busy else { return };
        let replies = std::mem::take(&mut call.replies);
        running.busy = BusyState::Idle;

        let input = ProcessInput::CallDone(Box::new(CallResult { replies, error }));
        running.inbox.push_front(PendingInput { id: self.current_event, cause: self.cause, input });
        running.leading_bus_inputs = 0;
        self.report_stall_end(node);
        self.wake(node);
    }
}
