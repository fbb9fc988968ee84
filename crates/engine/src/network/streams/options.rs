//! Flow control, keepalive and Nagle's algorithm for byte streams.

use std::net::SocketAddr;

use crate::network::kernel::Segmentation;
use crate::network::streams::hosts::bus_port;
use crate::network::streams::{QueuedEvent, StreamEvent, Streams};
use crate::network::{ProbeOutcome, Site};
use sim_core::{Span, Time};
use sim_node::LinkId;

/// A sender is notified each time that its peer has read this many bytes. Send buffers must be
/// larger, or a sender would wait forever.
pub const DRAIN_STEP: usize = 1 << 20;

/// The TCP keepalive settings of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct KeepaliveSettings {
    pub idle: Span,
    pub interval: Span,
    pub probes: u32,
}

/// The state of one end of a connection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Flow {
    /// The bytes that this end has read since its peer was last notified.
    read: usize,
    /// The time at which this end last received anything.
    pub(super) last_received: Time,
    keepalive: Option<KeepaliveSettings>,
    unanswered_probes: u32,
}

impl Streams {
    /// Records that a program has read bytes, which eventually lets its peer send more.
    pub fn consume(&mut self, now: Time, link: LinkId, count: usize) {
        let flow = self.flow(link);
        flow.read += count;
        if flow.read >= DRAIN_STEP {
            let count = std::mem::take(&mut flow.read);
            let at = self.network.arrival_time(now, link);
            self.schedule(at, link.other(), QueuedEvent::Drained(count));
        }
    }

    /// Disables Nagle's algorithm, as TCP_NODELAY does.
    pub fn set_no_delay(&mut self, link: LinkId) {
        let connection = self.network.connection_mut(link);
        if link.is_initiator() && connection.uses_nagle() {
            connection.segments = Segmentation::Single;
        }
    }

    /// Enables keepalive probes. Later changes of the settings apply from the next probe on.
    pub fn set_keepalive(&mut self, now: Time, link: LinkId, keepalive: KeepaliveSettings) {
        let previous = self.flow(link).keepalive.replace(keepalive);
        if previous.is_none() {
            self.schedule(now + keepalive.idle, link, QueuedEvent::Keepalive);
        }
    }

    /// Returns the outcome of a keepalive probe sent now.
    #[must_use]
    pub fn probe(&self, now: Time, link: LinkId) -> ProbeOutcome {
        self.network.probe(now, link)
    }

    /// Handles the keepalive timer.
    pub(super) fn handle_keepalive_timer(
        &mut self,
        now: Time,
        link: LinkId,
    ) -> Option<StreamEvent> {
        let flow = *self.flow(link);
        let settings = flow.keepalive?;
        if !self.state(link).is_in_use() {
            return None;
        }

        let idle_at = flow.last_received + settings.idle;
        if now < idle_at {
            self.restart_keepalive(link, idle_at);
            return None;
        }

        // Linux does not probe while it is connecting or retransmitting.
        if !self.network.is_open(link) || !self.network.connection(link).held(link).is_empty() {
            self.restart_keepalive(link, now + settings.idle);
            return None;
        }

        if flow.unanswered_probes >= settings.probes {
            self.drop_silently(link);
            return Some(StreamEvent::TimedOut);
        }

        match self.probe(now, link) {
            ProbeOutcome::Answered => self.restart_keepalive(link, now + settings.idle),
            ProbeOutcome::Unanswered => {
                self.flow(link).unanswered_probes += 1;
                self.schedule(now + settings.interval, link, QueuedEvent::Keepalive);
            }
            ProbeOutcome::Reset => {
                self.forget_end(link);
                return Some(StreamEvent::Reset);
            }
        }
        None
    }

    fn restart_keepalive(&mut self, link: LinkId, first_probe: Time) {
        self.flow(link).unanswered_probes = 0;
        self.schedule(first_probe, link, QueuedEvent::Keepalive);
    }

    /// Gives a bus link the segment sizes that it has in the model.
    pub(super) fn choose_segments(&mut self, link: LinkId, to: SocketAddr) {
        let Some(Site::Node(owner)) = self.site(link.other()) else { return };
        if to.port() != bus_port(self.nodes[owner.index()]) {
            return;
        }

        let (local, _) = self.addresses(link);
        let segmentation = self.network.config().bus_segments(local.ip() == to.ip());
        self.network.connection_mut(link).segments = segmentation;
    }

    /// Sends the data that Nagle's algorithm has delayed, if the previous data is acknowledged.
    pub(super) fn flush_acknowledged(&mut self, now: Time, opener: LinkId) {
        if self.network.connection(opener).can_flush(self.loop_iteration(now)) {
            self.send_held(now, opener, None);
        }
    }

    pub(super) fn flow(&mut self, link: LinkId) -> &mut Flow {
        &mut self.flows[link.0 as usize]
    }
}
