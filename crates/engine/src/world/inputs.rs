//! Delivers inputs to processes. Inputs are queued while a process is blocked or paused.

use crate::network::NodeNo;
use crate::network::message::{Kind, Message};
use crate::world::event::{Incarnation, ProcessTimer};
use crate::world::fingerprint::EventTag;
use crate::world::machine::{Busy, Pending, ProcessInput};
use crate::world::queue::EventKey;
use crate::world::{NextTick, Program, RecordPayload, World};
use sim_node::effect::{Ctx, Input, LinkId, LinkLoss};
use sim_node::wire::packet::{MessageType, Packet};
use sim_node::wire::replication::ReplMessage;
use sim_store::rules::Rule;
use sim_store::time::Span;

/// The bounds of the jitter added to each cron period (§0.1.3).
const TICK_EXTRA_LOW: Span = Span::micros(300);
const TICK_EXTRA_HIGH: Span = Span::micros(800);

/// Returns true if the input is a FAIL packet.
fn is_fail(input: &ProcessInput) -> bool {
    matches!(input, ProcessInput::Message(_, Message::Packet(packet)) if packet.kind == MessageType::Fail)
}

impl<P: Program> World<P> {
    /// Delivers a message that has arrived on an open link. Most are bus packets that the process
    /// can read immediately.
    #[inline]
    pub(super) fn deliver_message(&mut self, node: NodeNo, link: LinkId, message: Message) {
        let running = self.machines[node.index()].running.as_ref();
        let is_ready = running.is_some_and(|running| !running.is_blocked());
        match message {
            Message::Packet(packet) if is_ready && packet.kind != MessageType::Fail => {
                self.read_packet(node, link, packet);
            }
            message => self.deliver_input(node, ProcessInput::Message(link, message)),
        }
    }

    /// Delivers an input to a node, or queues it if the process is blocked or paused.
    #[inline]
    pub(super) fn deliver_input(&mut self, node: NodeNo, input: ProcessInput) {
        let machine = &mut self.machines[node.index()];
        let Some(running) = &mut machine.running else {
            return self.forward_to_remote(node, input);
        };
        // Some versions act on FAIL messages in `beforeSleep`, after reading all the messages that
        // arrived in the same event loop iteration. Wait briefly so that these messages are handled
        // as one batch.
        let waits_for_more = !running.is_blocked()
            && is_fail(&input)
            && machine.setup.config.version.has(Rule::FailureActsAtOnce);
        if waits_for_more {
            running.busy = Busy::Working;
            self.set_timer(node, self.input_cost, ProcessTimer::Awake);
        }
        let Some(running) = &mut self.machines[node.index()].running else { return };
        if running.is_blocked() {
            if running.accepts_while_blocked(&input) {
                return self.deliver_immediately(node, input);
            }
            let link = input.link();
            running.inbox.push_back(Pending { id: self.current, cause: self.cause, input });
            if let Some(link) = link {
                self.network.connection_mut(link).references += 1;
            }
            return;
        }
        self.dispatch_input(node, input);
    }

    /// Resumes a process that may have been blocked or paused.
    ///
    /// The process finishes its deferred effects, runs any overdue cron tick, and only then reads
    /// queued input (§0.1.1). The same order applies after SIGCONT, which interrupts the poll
    /// without returning any events.
    pub(super) fn wake(&mut self, node: NodeNo) {
        loop {
            let Some(running) = &mut self.machines[node.index()].running else { return };
            let next = running.next_to_read(&self.network);
            if running.is_blocked() && next.is_none() {
                return;
            }
            if !running.is_blocked() && !running.deferred.is_empty() {
                self.out.effects = std::mem::take(&mut running.deferred);
                self.execute_effects(node);
            } else if running.take_overdue_cron() {
                self.tick(node);
            } else if let Some(pending) = next.and_then(|at| running.inbox.remove(at)) {
                running.stop_reading();
                self.current = pending.id;
                self.cause = pending.cause;
                self.deliver_queued(node, pending.input);
            } else if std::mem::take(&mut running.before_sleep_pending) {
                self.handle(node, Input::PassEnds);
            } else if std::mem::take(&mut running.load_step_due) {
                self.fingerprint.absorb_event(EventTag::LoadStep, node.0);
                self.handle(node, Input::LoadStep);
            } else {
                return;
            }
        }
    }

    /// Delivers a queued input. Processing time is only simulated if more input is waiting, because
    /// otherwise it is indistinguishable from network latency.
    fn deliver_queued(&mut self, node: NodeNo, input: ProcessInput) {
        let Some(running) = &self.machines[node.index()].running else { return };
        self.out.reads_on = !running.inbox.is_empty();
        self.out.owes_rest = false;
        // The replication stream is read in large chunks, so it has no per-message cost.
        let has_cost = !matches!(input, ProcessInput::Message(_, Message::Replication(_)));
        let link = input.link();
        self.dispatch_input(node, input);
        if let Some(link) = link {
            self.drop_reference(link);
        }
        let has_more_input = std::mem::take(&mut self.out.reads_on);
        let Some(running) = &mut self.machines[node.index()].running else { return };
        running.before_sleep_pending = self.out.owes_rest;
        if has_more_input && has_cost && self.input_cost > Span::ZERO && !running.is_blocked() {
            running.busy = Busy::Working;
            self.set_timer(node, self.input_cost, ProcessTimer::Awake);
        }
    }

    #[inline]
    pub(super) fn dispatch_input(&mut self, node: NodeNo, input: ProcessInput) {
        match input {
            ProcessInput::Message(link, message) => self.read(node, link, message),
            ProcessInput::Connected(link) => self.connected(node, link),
            ProcessInput::Lost(link, loss) => self.lost(node, link, loss),
            ProcessInput::BootStep => {
                self.fingerprint.absorb_event(EventTag::BootStep, node.0);
                self.handle(node, Input::BootStep);
            }
            ProcessInput::CallDone(result) => {
                self.fingerprint.absorb_event(EventTag::CallDone, node.0);
                self.handle(node, Input::CallDone(result));
            }
            ProcessInput::ChildExit(pid) => {
                self.fingerprint.absorb_event(EventTag::ChildExit, node.0);
                self.handle(node, Input::ChildExit(pid));
            }
            ProcessInput::TransferDone(number) => {
                self.fingerprint.absorb_event(EventTag::TransferDone, node.0);
                self.handle(node, Input::TransferDone(number));
            }
            ProcessInput::ReadTimeout(_) => {
                self.fingerprint.absorb_event(EventTag::ReadTimeout, node.0);
                self.handle(node, Input::ReadTimeout);
            }
            ProcessInput::Terminate => {
                self.fingerprint.absorb_event(EventTag::Terminate, node.0);
                self.handle(node, Input::Terminate);
            }
        }
    }

    fn connected(&mut self, node: NodeNo, link: LinkId) {
        if !self.network.is_open(link) {
            return;
        }
        let end = self.network.link_end(link);
        if self.network.connection(link).kind == Kind::Replication {
            self.send_held(link);
            self.handle(node, Input::ReplUp(end));
            return;
        }
        if self.observers.wants.links {
            let to = self.network.connection(link).end(link.other()).site();
            self.record(RecordPayload::LinkUp { link, from: node, to });
        }
        self.send_held(link);
        self.handle(node, Input::LinkUp(end));
    }

    fn lost(&mut self, node: NodeNo, link: LinkId, loss: LinkLoss) {
        if !self.network.connection(link).end(link).state.is_in_use() {
            return;
        }
        self.forget_end(link);
        match self.network.connection(link).kind {
            Kind::Bus(_) => {}
            Kind::Replication => {
                return self.handle(node, Input::ReplLost(self.network.link_end(link), loss));
            }
            Kind::Client(_) | Kind::Call => return self.handle(node, Input::ClientGone(link)),
        }
        if self.observers.wants.links {
            self.record(RecordPayload::LinkDown { link, node, loss: Some(loss) });
        }
        self.handle(node, Input::LinkLost(self.network.link_end(link), loss));
    }

    /// Delivers a network message to a process.
    #[inline]
    fn read(&mut self, node: NodeNo, link: LinkId, message: Message) {
        if !self.network.is_open(link) {
            self.lose(link.other(), message);
            return;
        }
        match message {
            Message::Packet(packet) => self.read_packet(node, link, packet),
            Message::Established => {
                self.fingerprint.absorb_event(EventTag::Established, link.0);
                let end = self.network.link_end(link);
                match self.network.connection(link).kind {
                    Kind::Bus(_) => self.handle(node, Input::Accepted(end)),
                    Kind::Replication => self.handle(node, Input::ReplAccepted(end)),
                    Kind::Client(client) => {
                        if let Some(port) = self.port_of(client) {
                            self.handle(node, Input::ClientPort(link, port));
                        }
                        self.handle(node, Input::ClientAccepted(link));
                    }
                    Kind::Call => self.handle(node, Input::ClientAccepted(link)),
                }
            }
            Message::Replication(message) => {
                self.fingerprint.absorb_event(EventTag::Replication, link.0);
                self.fingerprint.absorb(message.wire_bytes());
                let content = self.spare_messages.unpack(message, ReplMessage::Newline);
                let end = self.network.link_end(link);
                self.review_memory();
                self.handle(node, Input::ReplMessage(end, content));
                self.enforce_memory_budget();
            }
            Message::Request(args) => {
                self.fingerprint.absorb_event(EventTag::Request, link.0);
                args.iter().for_each(|word| self.fingerprint.absorb_bytes(word));
                self.stats.commands += 1;
                if self.observers.wants.commands {
                    let kind = self.network.connection(link).kind;
                    self.record(RecordPayload::Command { node, client: link, kind, args: &args });
                }
                self.review_memory();
                self.handle(node, Input::Command(link, args));
                self.enforce_memory_budget();
            }
            Message::Reply(_) | Message::Frame(_) | Message::Bytes(_) => {}
            Message::Close => {
                self.fingerprint.absorb_event(EventTag::ConnectionOver, link.0);
                self.lost(node, link, LinkLoss::Closed);
            }
            Message::Reset => {
                self.fingerprint.absorb_event(EventTag::ConnectionOver, link.0);
                self.lost(node, link, LinkLoss::Reset);
            }
        }
    }

    fn read_packet(&mut self, node: NodeNo, link: LinkId, packet: Box<Packet>) {
        self.absorb_packet(link, &packet);
        self.stats.delivered += 1;
        if self.observers.wants.packets {
            let from = self.network.connection(link).end(link.other()).site();
            self.record(RecordPayload::Delivered { link, from, to: node, packet: &packet });
        }
        self.handle(node, Input::Packet(self.network.link_end(link), &packet));
        self.out.packets.give(packet);
    }

    #[inline]
    pub(super) fn absorb_packet(&mut self, link: LinkId, packet: &Packet) {
        let length = u64::from(packet.wire_bytes());
        self.fingerprint.absorb(u64::from(link.0) << 32 | length << 4 | packet.kind as u64);
        let epochs = packet.current_epoch.0 << 32 ^ packet.config_epoch.0;
        self.fingerprint.absorb(epochs ^ u64::from(packet.flags.0) << 48);
    }

    /// Runs a cron tick, or marks it as overdue if the process is blocked.
    #[inline]
    pub(super) fn tick_due(&mut self, tick: NextTick) {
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
        self.fingerprint.absorb_event(EventTag::Tick, node.0);
        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let Some(running) = &mut machine.running else { return };
        if !running.program.passes_quietly(now) {
            self.handle(node, Input::Tick);
        }
        let Some(running) = &mut self.machines[node.index()].running else { return };
        let extra = running.loop_rng.span(TICK_EXTRA_LOW, TICK_EXTRA_HIGH);
        let (period, incarnation) = (running.program.tick_period() + extra, running.incarnation);
        self.next_tick(node, incarnation, period);
    }

    #[inline(always)]
    pub(super) fn next_tick(&mut self, node: NodeNo, incarnation: Incarnation, after: Span) {
        let tick = NextTick { node, incarnation, cause: self.current };
        let key = EventKey { at: self.now + after, id: self.fresh_id() };
        self.ticks.push(key, tick);
    }

    /// Handles a process timer. Timers that were set before the node last restarted are ignored.
    pub(super) fn fire_timer(
        &mut self,
        node: NodeNo,
        incarnation: Incarnation,
        fire_timer: ProcessTimer,
    ) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        if running.incarnation != incarnation {
            return;
        }
        match fire_timer {
            ProcessTimer::BootStep => self.deliver_input(node, ProcessInput::BootStep),
            ProcessTimer::ChildExit(pid) => self.deliver_input(node, ProcessInput::ChildExit(pid)),
            ProcessTimer::TransferDone(number) => {
                self.deliver_input(node, ProcessInput::TransferDone(number))
            }
            ProcessTimer::Awake => {
                self.fingerprint.absorb_event(EventTag::Awake, node.0);
                // SIGSEGV may have interrupted the sleep.
                if matches!(running.busy, Busy::Crashing) {
                    return;
                }
                debug_assert!(
                    !matches!(running.busy, Busy::Calling(_) | Busy::Reading(..)),
                    "a timer woke a process that was {:?}",
                    running.busy
                );
                running.busy = Busy::No;
                self.report_stall(node, false);
                self.wake(node);
            }
            ProcessTimer::ReadTimeout(number) => self.read_timeout(node, number),
            ProcessTimer::Death => self.end_crash(node),
            ProcessTimer::CallTimeout(limit) => self.call_timeout(node, limit),
        }
    }

    /// Passes an input to a process and executes the resulting effects.
    #[inline]
    pub(super) fn handle(&mut self, node: NodeNo, input: Input<'_>) {
        let machine = &mut self.machines[node.index()];
        let now = machine.clock(self.start, self.now);
        let Some(running) = &mut machine.running else { return };
        debug_assert!(!running.paused, "input for a paused process");
        debug_assert!(!matches!(running.busy, Busy::Crashing), "input for a crashing process");
        let mut ctx = Ctx { now, ids: &mut self.ids, out: &mut self.out };
        running.program.handle(input, &mut ctx);
        self.record_key_events(node);
        if !self.out.effects.is_empty() {
            self.execute_effects(node);
        }
    }
}
