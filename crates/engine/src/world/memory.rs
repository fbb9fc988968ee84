//! Measurement and enforcement of the [memory budget](sim_node).

use crate::network::message::Message;
use crate::world::event::{LinkEvent, WorldEvent};
use crate::world::machine::{Machine, ProcessInput};
use crate::world::{ClientOwner, Program, World};
use sim_core::resp3::Reply;
use sim_node::{LinkId, MemoryExceeded};
use sim_store::keys::{Footprint, MemoryUsage};

/// What to do when the memory budget is exceeded. The allocation fails under every policy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OverrunPolicy {
    Continue,
    /// Stop the run once the number of refused allocations exceeds `refusals`.
    Stop {
        refusals: u64,
    },
    /// The run has stopped. `event_budget` is the budget to restore if the run resumes.
    Stopped {
        event_budget: u64,
    },
}

impl<P: Program> World<P> {
    /// Sets whether exceeding the memory budget stops the run or only fails the command. A stopped
    /// world behaves as if its event budget were exhausted.
    pub fn stop_at_memory_overrun(&mut self, stops: bool) {
        if let OverrunPolicy::Stopped { event_budget } = self.overrun {
            self.event_budget = event_budget;
        }
        self.overrun = if stops {
            OverrunPolicy::Stop { refusals: self.outbox.memory.refusals() }
        } else {
            OverrunPolicy::Continue
        };
    }

    /// Returns an error value if the run was stopped for exceeding its memory budget.
    #[inline(always)]
    pub fn memory_overrun(&self) -> Option<MemoryExceeded> {
        match self.overrun {
            OverrunPolicy::Stopped { .. } => Some(self.outbox.memory.exceeded_error()),
            OverrunPolicy::Continue | OverrunPolicy::Stop { .. } => None,
        }
    }

    /// Recomputes memory usage before a command runs, but only if memory may have been freed since
    /// the last count.
    #[inline]
    pub(super) fn recount_memory_if_freed(&mut self) {
        if self.outbox.memory.begin_command() {
            self.recount_memory();
        }
    }

    /// Recomputes memory usage if the running estimate has become too inaccurate, and stops the run
    /// if an allocation was refused.
    #[inline]
    pub(super) fn enforce_memory_budget(&mut self) {
        if self.outbox.memory.needs_recount() {
            self.recount_memory();
        }
        self.stop_if_refused();
    }

    /// Recomputes memory usage after a dataset is copied or freed, unless usage is negligible.
    pub(super) fn recount_memory_if_significant(&mut self) {
        if self.outbox.memory.used() > self.outbox.memory.slack() {
            self.recount_memory();
        }
    }

    /// Charges a reply to the memory budget. Replaces the reply with an error if redis-cli would
    /// need too much memory to print it.
    #[inline]
    pub(super) fn admit_reply(&mut self, link: LinkId, reply: &mut Reply) {
        /// Escaping can expand each byte to four characters, and the text is copied again when it
        /// is added to the transcript.
        const PRINT_EXPANSION_FACTOR: u64 = 12;
        let bytes = reply.footprint();
        if bytes > self.outbox.memory.slack()
            && let Some(ClientOwner::Cli(_)) = self.owner_of(link)
            && bytes * PRINT_EXPANSION_FACTOR > self.outbox.memory.available()
        {
            *reply = Reply::Error(self.outbox.memory.record_refusal().reply_text());
        } else {
            self.outbox.memory.charge(bytes);
        }
        // Check here too, because unblocked commands run outside request handling.
        self.stop_if_refused();
    }

    #[inline]
    pub(super) fn stop_if_refused(&mut self) {
        if let OverrunPolicy::Stop { refusals } = self.overrun
            && self.outbox.memory.refusals() > refusals
        {
            // An event budget of zero makes the next step fail.
            let event_budget = std::mem::take(&mut self.event_budget);
            self.overrun = OverrunPolicy::Stopped { event_budget };
        }
    }

    #[cold]
    fn recount_memory(&mut self) {
        let mut usage = MemoryUsage::default();
        for machine in &mut self.machines {
            machine.count_memory(&mut usage);
        }
        usage.add_all(self.snapshots.values().flat_map(|snapshot| snapshot.keys()));

        // Count the messages in flight and in send buffers.
        for event in self.queue.items() {
            usage.objects += 1;
            if let WorldEvent::Link(_, LinkEvent::Arrival(message)) = &event.kind {
                message.add_usage_to(&mut usage);
            }
        }
        usage.add_all(self.network.held_messages());

        self.outbox.memory.set_exact_count(usage);
        self.stop_if_refused();
    }
}

impl<P: Program> Machine<P> {
    /// Adds the machine's data, deferred effects and unread messages to `usage`.
    fn count_memory(&mut self, usage: &mut MemoryUsage) {
        usage.objects += 1;
        let Some(running) = &mut self.running else {
            // Only count the disk if the node is stopped. The total for a running process already
            // includes its files.
            usage.add_all(&self.disk.files().keys);
            usage.add_all(&self.disk.files().unused_file_keys);
            return;
        };

        usage.merge(running.program.count_memory());
        usage.add_all(&running.deferred);
        for pending in &running.inbox {
            if let ProcessInput::Message(_, message) = &pending.input {
                message.add_usage_to(usage);
            }
        }
    }
}

impl Footprint for Message {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        match self {
            Message::Packet(packet) => packet.add_usage_to(usage),
            Message::SharedPacket(packet) => packet.add_usage_to(usage),
            Message::Replication(message) => message.add_usage_to(usage),
            Message::Request(args) => args.add_usage_to(usage),
            Message::Reply(reply) => reply.add_usage_to(usage),
            Message::Frame(frame) => frame.reply.add_usage_to(usage),
            // Byte streams do not run in a `World`.
            Message::Bytes(_) => {}
            Message::Established | Message::Close | Message::Reset => {}
        }
    }
}
