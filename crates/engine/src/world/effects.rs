//! Executes the effects that processes emit.

use std::sync::Arc;

use crate::network::NodeNo;
use crate::network::message::{LinkKind, Message};
use crate::world::crash_points::{DeathKind, write_before_sending};
use crate::world::event::{ProcessTimer, WorldEvent};
use crate::world::interception::MessageMatch;
use crate::world::machine::BusyState;
use crate::world::observe::{LONG_STALL, ServiceUpdate};
use crate::world::{ClientOwner, Program, RecordPayload, World};
use sim_core::resp3::Frame;
use sim_core::text::FileText;
use sim_core::{Endpoint, Span, Time};
use sim_node::{Effect, Exit, LinkId, Notice, Packet, PeerIx};

/// The delay between opening the listening ports and the first cron tick (§0.1.3).
const FIRST_TICK_DELAY: Span = Span::millis(1);

/// What to do after executing an effect.
enum EffectFlow {
    Continue,
    /// The process is busy, so its remaining effects are deferred.
    Defer,
    /// The process has exited or is crashing.
    Stop,
}

pub(super) fn is_instant_record(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Notice(_)
            | Effect::Admission(_)
            | Effect::Log { .. }
            | Effect::WriteApplied { .. }
            | Effect::WritePredicted(..)
            | Effect::SaveConfigInstantly { .. }
    )
}

#[inline]
fn writes_to_disk(effect: &Effect) -> bool {
    matches!(effect, Effect::SaveConfig { .. } | Effect::FsyncAof)
}

impl<P: Program> World<P> {
    /// Executes a node's pending effects in order.
    pub(super) fn execute_effects(&mut self, node: NodeNo) {
        if self.observers.subscription.commands {
            self.record_dataset(node);
        }

        // Fast path: the most common batch is a single ping or pong, with no crash point armed.
        if self.armed_crashes.is_empty() && matches!(self.outbox.effects[..], [Effect::Send(..)]) {
            self.iteration = 0;
            if let Some(Effect::Send(link, packet)) = self.outbox.effects.pop() {
                self.send_packet(node, link, packet);
            }
            return;
        }

        // `pass` counts the event loop iterations of a batch from zero. It affects Nagle's
        // algorithm, so a batch that exists only because of an observer must leave it alone.
        if self.iteration != 0 && !self.outbox.effects.iter().all(is_instant_record) {
            self.iteration = 0;
        }

        let mut effects = std::mem::take(&mut self.outbox.effects);
        let termination = self.prepare_effects(node, &mut effects);
        let reaches_crash_point = termination.is_some();
        self.drain_effects(node, &mut effects, reaches_crash_point);
        // Reuse the allocation for the next batch.
        self.outbox.effects = effects;

        if let Some(termination) = termination {
            self.kill_at_crash_point(node, termination);
        }
    }

    /// Executes effects until the process blocks or exits. If it blocks, the rest are deferred.
    #[inline(always)]
    fn drain_effects(
        &mut self,
        node: NodeNo,
        effects: &mut Vec<Effect>,
        reaches_crash_point: bool,
    ) {
        let mut remaining = effects.drain(..);
        while let Some(effect) = remaining.next() {
            // A cron run can redial hundreds of dead peers.
            if let Effect::Connect { link, peer, to } = &effect {
                self.connect(node, *link, *peer, to);
                let count = self.connect_all(node, remaining.as_slice());
                // These effects own no heap data, so skip their destructors.
                remaining.by_ref().take(count).for_each(std::mem::forget);
                continue;
            }
            match self.execute_effect(node, effect) {
                EffectFlow::Continue => {}
                // The process will be killed later in this event loop iteration, so treat its
                // blocking calls as already complete.
                EffectFlow::Defer if reaches_crash_point => {
                    self.machines[node.index()].disk.end_sync(self.now);
                }
                EffectFlow::Defer => {
                    if let Some(running) = &mut self.machines[node.index()].running {
                        running.deferred = remaining.by_ref().collect();
                    }
                    return;
                }
                EffectFlow::Stop => return,
            }
        }
    }

    /// Moves disk writes ahead of sends. If the process reaches an armed crash point, also drops
    /// the effects that come after the crash point.
    #[inline]
    fn prepare_effects(&mut self, node: NodeNo, effects: &mut Vec<Effect>) -> Option<DeathKind> {
        if effects.len() > 1 && effects.iter().any(writes_to_disk) {
            write_before_sending(effects, self.disk_config.saves_before_send);
        }
        if self.armed_crashes.is_empty() { None } else { self.apply_crash_point(node, effects) }
    }

    /// Executes one effect, and returns whether the process continues, has blocked or has exited.
    #[inline]
    fn execute_effect(&mut self, node: NodeNo, effect: Effect) -> EffectFlow {
        match effect {
            // The cluster bus.
            Effect::Send(link, packet) => self.send_packet(node, link, packet),
            Effect::Broadcast(links, packet) => self.broadcast(node, &links, &packet),
            Effect::Connect { link, peer, to } => self.connect(node, link, peer, &to),
            Effect::Redial { parked, attempts } => self.begin_redials(node, parked, attempts),
            Effect::Close(link) => self.close_bus_link(node, link),
            Effect::AbortLink(link) => {
                self.materialise(link);
                self.drop_held(link);
                self.close_bus_link(node, link);
            }

            // Replication.
            Effect::ReplConnect { link, to } => {
                self.dial_from(node, link, LinkKind::Replication, to)
            }
            Effect::ReplSend(link, message) => {
                self.stats.replication += 1;
                let message = Message::Replication(self.spare_messages.pack(message));
                self.transmit_unless_intercepted(node, link, MessageMatch::Replication, message);
            }
            Effect::ReplClose(link) => self.close(link),
            Effect::Transfer { number, duration: latency } => {
                self.set_timer(node, latency, ProcessTimer::TransferDone(number));
            }

            // Clients.
            Effect::Frame(link, frame) => self.reply(node, link, frame),
            Effect::CloseClient(link) => self.close(link),

            // The process and its event loop.
            Effect::ScheduleBootStep(span) => self.set_timer(node, span, ProcessTimer::BootStep),
            Effect::Listen => self.listen(node),
            Effect::EndOfIteration => self.iteration = self.iteration.saturating_add(1),
            Effect::Fork { pid, duration: runs } => {
                self.set_timer(node, runs, ProcessTimer::ChildExit(pid));
                self.recount_memory_if_significant();
            }
            Effect::Exit(exit) => {
                self.exit(node, exit);
                return EffectFlow::Stop;
            }
            Effect::SlowSync => _ = self.begin_sync(node),
            Effect::RenameRdb => {
                if let Some(running) = &mut self.machines[node.index()].running {
                    running.program.finish_rdb_rename();
                }
            }

            // Operations that block the process.
            Effect::SaveConfig { text, fsync } => return self.save_config(node, text, fsync),
            Effect::SaveConfigInstantly { text, fsync } => {
                if fsync && self.slow_disks.contains_key(&node) {
                    return self.save_config(node, text, fsync);
                }
                let sync_duration = fsync.then_some(Span::ZERO);
                self.machines[node.index()].disk.write_config(text, sync_duration, self.now);
            }
            Effect::FsyncAof => {
                let (busy, duration) = self.begin_sync(node);
                return self.wait(node, busy, duration);
            }
            Effect::Sleep(span) => return self.wait(node, BusyState::Sleeping, span),
            Effect::BlockOnLoad(span) => {
                self.block_on_load(node, span);
                return EffectFlow::Defer;
            }
            Effect::BlockOnRead(link, timeout) => {
                self.block_on_read(node, link, timeout);
                return EffectFlow::Defer;
            }
            Effect::BlockingCall { to, requests, timeout } => {
                self.call(node, to, requests, timeout);
                return EffectFlow::Defer;
            }

            // Records for observers.
            Effect::Admission(admission) => {
                self.record(RecordPayload::Service(node, ServiceUpdate::Admission(&admission)));
            }
            Effect::WritePredicted(client, predicted_write) => {
                self.record_predicted_write(client, &predicted_write)
            }
            Effect::WriteApplied { client, offset } => self.record_write(node, client, offset),
            Effect::Log { level, role, text } => {
                let pid = role.own_pid().or(self.pid(node)).unwrap_or_default();
                let wall = self.clock(node);
                self.record(RecordPayload::Log { node, pid, wall, level, role, text: &text });
            }
            Effect::Notice(notice) => self.record_notice(node, notice),

            // A milestone only marks a position for crash points.
            Effect::MigrationMilestone(_) => {}
        }
        EffectFlow::Continue
    }

    /// Writes nodes.conf, and blocks the process until the write and any `fsync` complete.
    fn save_config(&mut self, node: NodeNo, text: FileText, fsync: bool) -> EffectFlow {
        let (busy, mut duration) =
            if fsync { self.begin_sync(node) } else { self.begin_write(node) };
        // The latency of a slow disk applies to each fsync, but the usual one to the whole save.
        if fsync
            && self.slow_disks.contains_key(&node)
            && let Some(running) = &self.machines[node.index()].running
        {
            duration = Span(duration.0.saturating_mul(running.program.fsyncs_per_config_save()));
        }
        let sync_duration = fsync.then_some(duration);
        self.machines[node.index()].disk.write_config(text, sync_duration, self.now);

        if self.observers.subscription.disk {
            self.record(RecordPayload::ConfigSaved { node, fsync, duration });
        }
        self.wait(node, busy, duration)
    }

    #[inline(always)]
    fn record_notice(&mut self, node: NodeNo, notice: Notice) {
        // `run_until_notification` returns when this count changes.
        let lost_master_link = matches!(notice, Notice::MasterLink { up: false });
        if lost_master_link || !notice.is_view_notice() {
            self.notice_count += 1;
        }
        self.record(RecordPayload::Notice { node, notice });
    }

    /// Blocks a process for the given duration.
    fn wait(&mut self, node: NodeNo, busy: BusyState, span: Span) -> EffectFlow {
        if span == Span::ZERO {
            return EffectFlow::Continue;
        }
        self.make_busy(node, busy);
        if span >= LONG_STALL {
            self.report_stall_start(node);
        }
        self.set_timer(node, span, ProcessTimer::Wake);
        EffectFlow::Defer
    }

    #[inline]
    pub(super) fn send_packet(&mut self, node: NodeNo, link: LinkId, packet: Box<Packet>) {
        if let Some(redial) = self.redial_on(node, link) {
            return self.send_on_redial(node, redial, packet);
        }
        self.materialise(link);
        self.record_send(node, link, &packet);
        let messages = MessageMatch::Bus(packet.kind);
        self.transmit_unless_intercepted(node, link, messages, Message::Packet(packet));
    }

    fn broadcast(&mut self, node: NodeNo, links: &[LinkId], packet: &Arc<Packet>) {
        for &link in links {
            self.materialise(link);
            self.record_send(node, link, packet);
            let message = Message::SharedPacket(Arc::clone(packet));
            self.transmit_unless_intercepted(node, link, MessageMatch::Bus(packet.kind), message);
        }
    }

    #[inline(always)]
    pub(super) fn count_sent(&mut self, packet: &Packet) {
        // The JSON report has always counted a sharded PUBLISH as `module`.
        let is_nack = matches!(packet.body, sim_node::Body::Nack { .. });
        self.stats.sent[if is_nack { packet.type_number() } else { packet.kind as usize }] += 1;
        self.stats.bytes += u64::from(packet.wire_bytes());
        self.stats.gossip_entries += packet.gossip.len() as u64;
    }

    #[inline(always)]
    fn record_send(&mut self, node: NodeNo, link: LinkId, packet: &Packet) {
        self.count_sent(packet);
        if self.observers.subscription.packets {
            let to = self.network.peer_site(link);
            self.record(RecordPayload::Sent { link, from: node, to, packet });
        }
    }

    #[inline(always)]
    fn transmit_unless_intercepted(
        &mut self,
        node: NodeNo,
        link: LinkId,
        kind: MessageMatch,
        message: Message,
    ) {
        if !self.interceptors.is_empty()
            && let Some((filter, action)) = self.find_interception(node, link, kind)
        {
            self.apply_interception(filter, action, link, message);
            return;
        }
        self.transmit(link, message);
    }

    /// Executes the `Connect` effects at the start of `effects`, and returns their number.
    fn connect_all(&mut self, node: NodeNo, effects: &[Effect]) -> usize {
        for (count, effect) in effects.iter().enumerate() {
            let Effect::Connect { link, peer, to } = effect else { return count };
            self.connect(node, *link, *peer, to);
        }
        effects.len()
    }

    #[inline(never)]
    fn connect(&mut self, node: NodeNo, link: LinkId, peer: PeerIx, to: &Endpoint) {
        let is_refused = self.try_schedule_refusal(node, link, peer, to);
        if is_refused {
            return;
        }

        self.dial_from(node, link, LinkKind::Bus(peer), *to);
        if self.observers.subscription.links {
            let to = self.network.peer_site(link);
            self.record(RecordPayload::Connecting { link, from: node, to });
        }
    }

    fn close_bus_link(&mut self, node: NodeNo, link: LinkId) {
        self.materialise(link);
        if self.observers.subscription.links {
            self.record(RecordPayload::LinkDown { link, node, loss: None });
        }
        self.close(link);
    }

    /// Sends a reply or an out-of-band message to a client.
    pub(super) fn reply(&mut self, node: NodeNo, link: LinkId, mut frame: Frame) {
        if !self.network.is_open(link) {
            return;
        }

        // This replaces the reply with an error if printing it would exceed the memory budget.
        self.admit_reply(link, &mut frame.reply);
        if self.observers.subscription.commands {
            self.record_reply(node, link, frame.ends_command);
        }

        let wanted = self.observers.subscription;
        let is_observed = wanted.commands || (wanted.errors && frame.reply.error().is_some());

        // Only redis-cli and external clients distinguish RESP3 and out-of-band messages.
        let is_resp2_reply = frame.ends_command && !frame.is_resp3;
        if !is_resp2_reply
            && let Some(ClientOwner::Cli(_) | ClientOwner::External(_)) = self.owner_of(link)
        {
            if is_observed {
                let reply = frame.reply.clone().into_resp2();
                self.record(RecordPayload::Reply { node, client: link, reply: &reply });
            }
            self.transmit(link, Message::Frame(Box::new(frame)));
            return;
        }

        let reply = frame.reply.into_resp2();
        if is_observed {
            self.record(RecordPayload::Reply { node, client: link, reply: &reply });
        }
        let boxed = self.spare_replies.pack(reply);
        self.transmit(link, Message::Reply(boxed));
    }

    pub(super) fn set_timer(&mut self, node: NodeNo, delay: Span, timer: ProcessTimer) {
        let Some(running) = &self.machines[node.index()].running else { return };
        let event = WorldEvent::Timer(node, running.incarnation, timer);
        self.schedule(self.now + delay, event);
    }

    pub(super) fn make_busy(&mut self, node: NodeNo, busy: BusyState) {
        self.unpark_dialled_peers(node);

        // In these two states, the process still counts as running.
        if !matches!(busy, BusyState::Idle | BusyState::Working) {
            self.activity.touch(node);
        }
        if let Some(running) = &mut self.machines[node.index()].running {
            running.busy = busy;
            running.busy_since = self.now;
        }
    }

    /// Returns the time at which a node's process last blocked. Each step of a load counts.
    #[must_use]
    pub fn busy_since(&self, node: NodeNo) -> Option<Time> {
        Some(self.machines[node.index()].running.as_ref()?.busy_since)
    }

    /// Reports the start of a stall to observers.
    #[inline]
    pub(super) fn report_stall_start(&mut self, node: NodeNo) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        if !running.is_stalled {
            running.is_stalled = true;
            self.activity.touch(node);
            self.record(RecordPayload::Service(node, ServiceUpdate::Blocked));
        }
    }

    /// Reports the view and admission of each node that is briefly busy, such as with a save of
    /// nodes.conf. Conditions already see that state, so a run that ends on one must record it.
    pub fn publish_pending_views(&mut self) {
        for index in 0..self.machines.len() {
            let Some(running) = &mut self.machines[index].running else { continue };
            if running.is_stalled || !matches!(running.busy, BusyState::Working) {
                continue;
            }

            let pending = running.deferred.extract_if(.., |effect| match effect {
                Effect::Notice(notice) => notice.is_view_notice(),
                _ => matches!(effect, Effect::Admission(_)),
            });
            for effect in Vec::from_iter(pending) {
                self.execute_effect(NodeNo(index as _), effect);
            }
        }
    }

    /// Returns true if a process is in a stall that is known to last for at least [`LONG_STALL`].
    #[must_use]
    pub fn is_stalled(&self, node: NodeNo) -> bool {
        let Some(running) = &self.machines[node.index()].running else { return false };
        match &running.busy {
            BusyState::Calling(call) => self.now().since(call.started_at) >= LONG_STALL,
            _ => running.is_stalled,
        }
    }

    /// Reports the end of a stall to observers.
    #[inline]
    pub(super) fn report_stall_end(&mut self, node: NodeNo) {
        let Some(running) = &mut self.machines[node.index()].running else { return };
        if running.is_stalled {
            running.is_stalled = false;
            self.record(RecordPayload::Service(node, ServiceUpdate::Unblocked));
        }
    }

    fn listen(&mut self, node: NodeNo) {
        self.open_ports(node);
        let Some(running) = &self.machines[node.index()].running else { return };
        self.next_tick(node, running.incarnation, FIRST_TICK_DELAY);
    }

    fn exit(&mut self, node: NodeNo, exit: Exit) {
        self.stop_if_refused();
        match exit {
            Exit::Crash => self.begin_crash(node),
            Exit::Shutdown | Exit::Fatal => self.end_process(node, Some(exit)),
        }
    }
}
