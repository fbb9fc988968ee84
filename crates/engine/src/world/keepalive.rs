//! TCP keepalive on inbound bus links (`inbound-link-keepalive`).
//!
//! Probes on an intact path are always answered and change nothing, so a link gets a timer only
//! when a fault makes its peer unreachable.

use crate::network::connection::EndState;
use crate::network::message::LinkKind;
use crate::network::{NodeNo, ProbeOutcome};
use crate::world::event::LinkEvent;
use crate::world::fingerprint::EventTag;
use crate::world::machine::ProcessInput;
use crate::world::{Program, World};
use sim_core::{Rule, Span};
use sim_node::{LinkId, LinkLoss};

/// The number of unanswered probes after which the kernel gives up (`anetKeepAlive`).
const PROBES_MAX: u8 = 3;

impl<P: Program> World<P> {
    /// Starts the keepalive timer of each inbound bus link whose peer has become unreachable.
    pub(super) fn arm_keepalives(&mut self) {
        self.events_at_keepalive_scan = Some(self.stats.events);
        self.arm_keepalives_of(self.network.accepted_ends());
    }

    /// Like `arm_keepalives`, after the machine with these connection ends has lost power. When a
    /// zone loses power, only its first machine causes a scan of all links.
    pub(super) fn arm_keepalives_after_power_loss(&mut self, ends: &[LinkId]) {
        // Any event may have accepted a connection over a path that is already cut.
        if self.events_at_keepalive_scan != Some(self.stats.events) {
            self.arm_keepalives();
            return;
        }
        let outbound = ends.iter().filter(|end| end.is_initiator());
        self.arm_keepalives_of(outbound.map(|end| end.other()));
    }

    fn arm_keepalives_of(&mut self, accepted_ends: impl Iterator<Item = LinkId>) {
        let mut versions = self.machines.iter().map(|machine| machine.setup.config.version);
        if !versions.any(|version| version.has(Rule::InboundLinkKeepalive)) {
            return;
        }

        for link in accepted_ends {
            let Some((_, idle_time)) = self.keepalive_of(link) else { continue };
            let is_unreachable = self.network.probe(self.now, link) == ProbeOutcome::Unanswered;
            if !is_unreachable || self.keepalive_links.contains(&link) {
                continue;
            }

            // The link has been probed once per `idle_time` since its last message.
            let last_message = self.network.connection(link).last_arrival(link.other());
            let silence = self.now.since(last_message.min(self.now));
            let since_last_probe = silence.as_micros() % idle_time.as_micros();
            let until_next_probe = Span::micros(idle_time.as_micros() - since_last_probe);
            let unanswered = 0;
            self.schedule_keepalive(link, until_next_probe, unanswered);
        }
    }

    fn schedule_keepalive(&mut self, link: LinkId, delay: Span, unanswered: u8) {
        self.keepalive_links.insert(link);
        self.schedule_at(link, self.now + delay, LinkEvent::Keepalive(unanswered));
    }

    /// Returns the node and the idle time of an open, accepted end that has keepalive enabled.
    fn keepalive_of(&self, link: LinkId) -> Option<(NodeNo, Span)> {
        let connection = self.network.connection(link);
        let end = connection.end(link);
        if !matches!(connection.kind, LinkKind::Bus(_)) || end.state != EndState::Open {
            return None;
        }

        let node = end.site()?.node()?;
        let config = &self.machines[node.index()].setup.config;
        if !config.version.has(Rule::InboundLinkKeepalive) || self.remote.contains(node) {
            return None;
        }

        // The idle time is twice the node timeout in whole seconds. The kernel rejects a time of 0.
        let idle_seconds = config.node_timeout.secs().unsigned_abs() * 2;
        if idle_seconds == 0 {
            return None;
        }
        Some((node, Span::secs(idle_seconds)))
    }

    /// Handles a keepalive timer. `unanswered` is the number of probes that have been lost so far.
    pub(super) fn on_keepalive_timer(&mut self, link: LinkId, unanswered: u8) {
        self.fingerprint.mix_event(EventTag::Keepalive, link.0);
        self.keepalive_links.remove(&link);
        let Some((node, idle_time)) = self.keepalive_of(link) else { return };

        // Linux does not probe while it is retransmitting, so the count of probes starts again.
        if !self.network.connection(link).held(link).is_empty() {
            self.schedule_keepalive(link, idle_time, 0);
            return;
        }

        let probe = self.network.probe(self.now, link);
        if unanswered >= PROBES_MAX || probe == ProbeOutcome::Reset {
            self.deliver_input(node, ProcessInput::ConnectionLost(link, LinkLoss::Reset));
            return;
        }

        // A link whose peer answers needs no timer until the next fault.
        if probe == ProbeOutcome::Unanswered {
            // Probes are a third of the idle time apart, in whole seconds.
            let interval = Span::secs((idle_time.as_millis() / 3_000).max(1));
            self.schedule_keepalive(link, interval, unanswered + 1);
        }
    }
}
