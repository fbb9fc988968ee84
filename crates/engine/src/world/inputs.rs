//! Delivers inputs to processes. Inputs are queued while a process is blocked or paused.

use std::sync::Arc;

use crate::network::NodeNo;
use crate::network::message::{LinkKind, Message};
use crate::world::event::{Incarnation, ProcessTimer};
use crate::world::fingerprint::EventTag;
use crate::world::machine::{BusyState, PendingInput, ProcessInput};
use crate::world::parking::ParkingState;
use crate::world::queue::EventKey;
use crate::world::{NextTick, Program, RecordPayload, World};
use sim_core::{Args, Rule, Span};
use sim_node::{Ctx, Input, LinkId, LinkLoss, MessageType, Packet, ReplMessage};

/// The bounds of the jitter added to each cron period (§0.1.3).
const TICK_JITTER_MIN: Span = Span::micros(300);
const TICK_JITTER_MAX: Span = Span::micros(800);

/// Returns true if the input is a FAIL packet.
fn is_fail(input: &ProcessInput) -> bool {
    let ProcessInput::Message(_, message) = input else { return false };
    message.packet().is_some_and(|packet| packet.kind == MessageType::Fail)
}

impl<P: Program> World<P> {
    /// Delivers a message that has arrived on an open link. The process can read most of them
    /// immediately.
    #[inline(always)]
    pub(super) fn deliver_message(&mut self, node: NodeNo, link: LinkId, message: Message) {
        let running = self.machines[node.index()].running.as_ref();
        let is_ready = running.is_some_and(|running| !running.is_blocked());
        match message {
            Message::Packet(packet) if is_ready && packet.kind != MessageType::Fail => {
                self.read_packet(node, link, packet);
            }
            Message::Request(args) if is_ready => self.read_command(node, link, args),
            Message::Replication(message) if is_ready => self.read_replication(node, link, message),
            message => self.deliver_input(node, ProcessInput::Message(link, message)),
        }
    }

    /// Delivers an input to a node, or queues it if the process is blocked or paused.
    #[inline]
    pub(super) fn deliver_input(&mut self, node: NodeNo, input: ProcessInput) {
        let machine = &mut self.machines[node.index()];
        let Some(running) = &mut machine.running else {
            // A node without a simulated process is either stopped or a real server.
            self.forward_to_remote(node, input);
            return;
        };

        if running.is_blocked() {
            if running.accepts_while_blocked(&input) {
                self.deliver_immediately(node, input);
            } else {
                self.queue_input(node, input);
            }
            return;
        }

        // Some versions act on FAIL messages in `beforeSleep`, after reading all the messages that
        // arrived in the same event loop iteration. Wait briefly so that these messages are handled
        // as one batch.
        if is_fail(&input) && machine.setup.config.version.has(Rule::StartFailoverOnFail) {
            self.make_busy(node, BusyState::Working);
            self.set_timer(node, self.input_cost, ProcessTimer::Wake);
            self.queue_input(node, input);
            return;
        }

        self.dispatch_input(node, input);
    }

    /// Appends an input to a process's inbox, where it holds a reference to its connection.
    #[inline]
    fn queue_input(&mut self, node: NodeNo, input: ProcessInput) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        if let Some(link) = input.link() {
            self.network.connection_mut(link).references += 1;
        }
        running.inbox.push_back(PendingInput { id: self.current_event, cause: self.cause, input });
    }

    /// Resumes a process that may have been blocked or paused.
    ///
    /// The process finishes its deferred effects, runs any overdue cron tick, and only then reads
    /// queued input (§0.1.1). The same order applies after SIGCONT, which interrupts the poll
    /// without returning any events.
    pub(super) fn wake(&mut self, node: NodeNo) {
        // Any step can block or end the process, so each iteration takes only one.
        while let Some(running) = &mut self.machines[node.index()].running {
            // A blocked process can still read the input that it is waiting for.
            let readable_index = running.next_to_read(&self.network);
            if running.is_blocked() && readable_index.is_none() {
                return;
            }

            if !running.is_blocked() && !running.deferred.is_empty() {
                self.outbox.effects = std::mem::take(&mut running.deferred);
                self.execute_effects(node);
            } else if running.can_run_overdue_cron() {
                running.tick_overdue = false;
                self.tick(node);
            } else if let Some(index) = readable_index {
                let pending = running.take_input(index);
                running.stop_reading();
                self.deliver_queued(node, pending);
            } else if running.before_sleep_pending {
                running.before_sleep_pending = false;
                self.handle(node, Input::EndOfIteration);
            } else if running.load_step_due {
                running.load_step_due = false;
                self.fingerprint.mix_event(EventTag::LoadStep, node.0);
                self.handle(node, Input::LoadStep);
            } else {
                return;
            }
        }
    }

    /// Delivers a queued input, as part of the event in which it arrived.
    fn deliver_queued(&mut self, node: NodeNo, pending: PendingInput) {
        let PendingInput { id, cause, input } = pending;
        self.current_event = id;
        self.cause = cause;
        let link = input.link();
        // The replication stream is read in large chunks, so it has no per-message cost.
        let has_cost = !matches!(input, ProcessInput::Message(_, Message::Replication(_)));

        // If more input is waiting (`has_pending_input`), the process may postpone its `beforeSleep` work,
        // and then sets `before_sleep_pending`.
        let Some(running) = &self.machines[node.index()].running else { return };
        self.outbox.has_pending_input = !running.inbox.is_empty();
        self.outbox.before_sleep_pending = false;

        self.dispatch_input(node, input);
        // The queued input held a reference to its connection.
        if let Some(link) = link {
            self.drop_reference(link);
        }

        let has_more_input = std::mem::take(&mut self.outbox.has_pending_input);
        let Some(running) = &mut self.machines[node.index()].running else { return };
        running.before_sleep_pending = self.outbox.before_sleep_pending;

        // Processing time is only simulated if more input is waiting, because otherwise it is
        // indistinguishable from network latency.
        let takes_time = has_more_input && has_cost && self.input_cost > Span::ZERO;
        if takes_time && !running.is_blocked() {
            running.busy = BusyState::Working;
            self.set_timer(node, self.input_cost, ProcessTimer::Wake);
        }
    }

    /// Passes an input to a process that is ready to handle it.
    #[inline]
    pub(super) fn dispatch_input(&mut self, node: NodeNo, input: ProcessInput) {
        match input {
            ProcessInput::Message(link, message) => self.read(node, link, message),
            ProcessInput::Connected(link) => self.on_connected(node, link),
            ProcessInput::ConnectionLost(link, loss) => self.on_connection_lost(node, link, loss),
            ProcessInput::BootStep => {
                self.fingerprint.mix_event(EventTag::BootStep, node.0);
                self.handle(node, Input::BootStep);
            }
            ProcessInput::CallDone(result) => {
                self.fingerprint.mix_event(EventTag::CallDone, node.0);
                self.handle(node, Input::CallDone(*result));
            }
            ProcessInput::ChildExit(pid) => {
                self.fingerprint.mix_event(EventTag::ChildExit, node.0);
                self.handle(node, Input::ChildExit(pid));
            }
            ProcessInput::TransferDone(number) => {
                self.fingerprint.mix_event(EventTag::TransferDone, node.0);
                self.handle(node, Input::TransferDone(number));
            }
            ProcessInput::ReadTimeout(_) => {
                self.fingerprint.mix_event(EventTag::ReadTimeout, node.0);
                self.handle(node, Input::ReadTimeout);
            }
            ProcessInput::Terminate => {
                self.fingerprint.mix_event(EventTag::Terminate, node.0);
                self.handle(node, Input::Terminate);
            }
        }
    }

    fn on_connected(&mut self, node: NodeNo, link: LinkId) {
        if !self.network.is_open(link) {
            return;
        }

        let end = self.network.link_end(link);
        if self.network.connection(link).kind == LinkKind::Replication {
            self.send_held(link);
            self.handle(node, Input::ReplUp(end));
            return;
        }

        if self.observers.subscription.links {
            let to = self.network.peer_site(link);
            self.record(RecordPayload::LinkUp { link, from: node, to });
        }
        self.send_held(link);
        self.handle(node, Input::LinkUp(end));
    }

    /// Closes a socket whose connection has ended, and notifies its process.
    fn on_connection_lost(&mut self, node: NodeNo, link: LinkId, loss: LinkLoss) {
        if !self.network.state(link).is_in_use() {
            return;
        }
        self.forget_end(link);

        match self.network.connection(link).kind {
            LinkKind::Bus(_) => {
                if self.observers.subscription.links {
                    self.record(RecordPayload::LinkDown { link, node, loss: Some(loss) });
                }
                self.handle(node, Input::LinkLost(self.network.link_end(link), loss));
            }
            LinkKind::Replication => {
                self.handle(node, Input::ReplLost(self.network.link_end(link), loss));
            }
            LinkKind::Client(_) | LinkKind::Call => self.handle(node, Input::ClientClosed(link)),
        }
    }

    /// Delivers a network message to a process.
    #[inline]
    fn read(&mut self, node: NodeNo, link: LinkId, message: Message) {
        if !self.network.is_open(link) {
            self.discard_message(link.other(), message);
            return;
        }

        match message {
            Message::Established => self.on_accepted(node, link),
            Message::Packet(packet) => self.read_packet(node, link, packet),
            Message::SharedPacket(packet) => {
                self.record_delivery(node, link, &packet);
                self.handle(node, Input::Packet(self.network.link_end(link), &packet));
            }
            Message::Replication(message) => self.read_replication(node, link, message),
            Message::Request(args) => self.read_command(node, link, args),
            Message::Close => {
                self.fingerprint.mix_event(EventTag::ConnectionClosed, link.0);
                self.on_connection_lost(node, link, LinkLoss::Closed);
            }
            Message::Reset => {
                self.fingerprint.mix_event(EventTag::ConnectionClosed, link.0);
                self.on_connection_lost(node, link, LinkLoss::Reset);
            }
            Message::Reply(_) | Message::Frame(_) | Message::Bytes(_) => {}
        }
    }

    /// Notifies a process of a new inbound connection.
    #[inline]
    fn on_accepted(&mut self, node: NodeNo, link: LinkId) {
        self.fingerprint.mix_event(EventTag::Established, link.0);

        let end = self.network.link_end(link);
        match self.network.connection(link).kind {
            LinkKind::Bus(_) => self.handle(node, Input::Accepted(end)),
            LinkKind::Replication => self.handle(node, Input::ReplAccepted(end)),
            LinkKind::Client(client) => {
                if let Some(port) = self.port_of(client) {
                    self.handle(node, Input::ClientPort(link, port));
                }
                self.handle(node, Input::ClientAccepted(link));
            }
            LinkKind::Call => self.handle(node, Input::ClientAccepted(link)),
        }
    }

    #[inline(never)]
    fn read_replication(&mut self, node: NodeNo, link: LinkId, message: Box<ReplMessage>) {
        self.fingerprint.mix_event(EventTag::Replication, link.0);
        self.fingerprint.mix(message.wire_bytes());

        let content = self.spare_messages.unpack(message, ReplMessage::Newline);
        let end = self.network.link_end(link);
        self.recount_memory_if_freed();
        self.handle(node, Input::ReplMessage(end, content));
        self.enforce_memory_budget();
    }

    #[inline(never)]
    fn read_command(&mut self, node: NodeNo, link: LinkId, args: Arc<Args>) {
        self.fingerprint.mix_event(EventTag::Request, link.0);
        for word in args.iter() {
            self.fingerprint.mix_bytes(word);
        }

        self.stats.commands += 1;
        if self.observers.subscription.commands {
            let kind = self.network.connection(link).kind;
            self.record(RecordPayload::Command { node, client: link, kind, args: &args });
        }

        self.recount_memory_if_freed();
        self.handle(node, Input::Command(link, args));
        self.enforce_memory_budget();
    }

    fn read_packet(&mut self, node: NodeNo, link: LinkId, packet: Box<Packet>) {
        self.record_delivery(node, link, &packet);
        self.handle(node, Input::Packet(self.network.link_end(link), &packet));
        self.outbox.packets.recycle(packet);
    }

    /// Adds a delivered packet to the fingerprint and the statistics, and notifies the observers.
    #[inline(always)]
    pub(super) fn record_delivery(&mut self, node: NodeNo, link: LinkId, packet: &Packet) {
        self.fingerprint_packet(link, packet);
        self.stats.delivered += 1;
        if self.observers.subscription.packets {
            let from = self.network.peer_site(link);
            self.record(RecordPayload::Delivered { link, from, to: node, packet });
        }
    }

    #[inline(always)]
    fn fingerprint_packet(&mut self, link: LinkId, packet: &Packet) {
        let length = u64::from(packet.wire_bytes());
        self.fingerprint.mix((u64::from(link.0) << 32) | (length << 4) | packet.kind as u64);

        let epochs = (packet.current_epoch.0 << 32) ^ packet.config_epoch.0;
        self.fingerprint.mix(epochs ^ (u64::from(packet.flags.0) << 48));
    }

    /// Runs a cron tick, or marks it as overdue if the process is blocked.
    #[inline(always)]
    pub(super) fn on_tick_due(&mut self, tick: NextTick) {
        let Some(running) = &mut self.machines[tick.node.index()].running else { return };
        if running.incarnation != tick.incarnation {
            return;
        }
        if running.is_blocked() {
            running.tick_overdue = true;
            return;
        }
        self.tick(tick.node);
    }

    #[inline(always)]
    fn tick(&mut self, node: NodeNo) {
        self.stats.ticks += 1;
        self.fingerprint.mix_event(EventTag::Tick, node.0);

        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let Some(running) = &mut machine.running else { return };
        let was_idle = running.program.try_idle_tick(now);
        if !was_idle {
            if self.parking != ParkingState::Off {
                self.park_peers(node);
            }
            self.handle(node, Input::Tick);
        }

        // Schedule the next tick, unless the process has exited during this one.
        let Some(running) = &mut self.machines[node.index()].running else { return };
        let jitter = running.loop_rng.span(TICK_JITTER_MIN, TICK_JITTER_MAX);
        let period = running.program.tick_period() + jitter;
        let incarnation = running.incarnation;
        self.next_tick(node, incarnation, period);
    }

    #[inline(always)]
    pub(super) fn next_tick(&mut self, node: NodeNo, incarnation: Incarnation, after: Span) {
        let tick = NextTick { node, incarnation, cause: self.current_event };
        let key = EventKey { at: self.now + after, id: self.next_event_id() };
        self.ticks.push(key, tick);
    }

    /// Handles a process timer. Timers that were set before the node last restarted are ignored.
    pub(super) fn fire_timer(
        &mut self,
        node: NodeNo,
        incarnation: Incarnation,
        timer: ProcessTimer,
    ) {
        let Some(running) = &self.machines[node.index()].running else { return };
        if running.incarnation != incarnation {
            return;
        }

        match timer {
            ProcessTimer::BootStep => self.deliver_input(node, ProcessInput::BootStep),
            ProcessTimer::ChildExit(pid) => self.deliver_input(node, ProcessInput::ChildExit(pid)),
            ProcessTimer::TransferDone(number) => {
                self.deliver_input(node, ProcessInput::TransferDone(number));
            }
            ProcessTimer::Wake => self.end_sleep(node),
            ProcessTimer::ReadTimeout(id) => self.read_timeout(node, id),
            ProcessTimer::CrashExit => self.end_crash(node),
            ProcessTimer::CallTimeout(id) => self.on_call_timeout(node, id),
        }
    }

    /// Unblocks a process that was sleeping or working.
    #[inline]
    fn end_sleep(&mut self, node: NodeNo) {
        self.fingerprint.mix_event(EventTag::Wake, node.0);
        let Some(running) = &mut self.machines[node.index()].running else { return };
        // SIGSEGV may have interrupted the sleep.
        if matches!(running.busy, BusyState::Crashing) {
            return;
        }
        debug_assert!(
            !matches!(running.busy, BusyState::Calling(_) | BusyState::Reading { .. }),
            "a timer woke a process that was {:?}",
            running.busy
        );

        running.busy = BusyState::Idle;
        self.report_stall_end(node);
        self.wake(node);
    }

    /// Passes an input to a process and executes the resulting effects.
    #[inline]
    pub(super) fn handle(&mut self, node: NodeNo, input: Input<'_>) {
        let has_parked_peers = self.machines[node.index()].has_parked_peers;
        if has_parked_peers {
            self.end_refused_redials(node);
        }

        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let Some(running) = &mut machine.running else { return };
        debug_assert!(!running.paused, "input for a paused process");
        debug_assert!(!matches!(running.busy, BusyState::Crashing), "input for a crashing process");

        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.outbox };
        running.program.handle(input, &mut ctx);
        machine.may_have_new_claim.set(true);
        self.activity.touch(node);

        if has_parked_peers {
            self.review_redials(node);
        }
        self.record_key_events(node);
        if !self.outbox.effects.is_empty() {
            self.execute_effects(node);
        }
    }
}
