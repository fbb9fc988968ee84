//! TCP keepalive on inbound bus links (`inbound-links-time-out`).
//!
//! Probes on an intact path are always answered and change nothing, so a link gets a timer only
//! when a fault makes its peer unreachable.

use crate::network::connection::EndState;
use crate::network::message::Kind;
use crate::network::{NodeNo, Probe, Site};
use crate::world::event::LinkEvent;
use crate::world::fingerprint::EventTag;
use crate::world::machine::{Machine, ProcessInput};
use crate::world::{Program, World};
use sim_node::effect::{LinkId, LinkLoss};
use sim_store::rules::Rule;
use sim_store::time::Span;

/// The number of unanswered probes after which the kernel gives up (`anetKeepAlive`).
const PROBES: u8 = 3;

impl<P: Program> World<P> {
    /// Starts the keepalive timer of each inbound bus link whose peer has become unreachable.
    pub(super) fn arm_keepalives(&mut self) {
        let has_rule =
            |machine: &Machine<P>| machine.setup.config.version.has(Rule::InboundLinksTimeOut);
        if !self.machines.iter().any(has_rule) {
            return;
        }
        for link in self.network.accepted_ends() {
            let Some((_, idle)) = self.keepalive_of(link) else { continue };
            if self.network.probe(self.now, link) == Probe::Unanswered && self.probed.insert(link) {
                // An idle link has been probed at this interval since its last message.
                let heard = self.network.connection(link).last_arrival(link.other()).min(self.now);
                let idle = idle.as_micros();
                let wait = Span::micros(idle - self.now.since(heard).as_micros() % idle);
                self.schedule_at(link, self.now + wait, LinkEvent::Keepalive(0));
            }
        }
    }

    /// Returns the node and the idle time of an open, accepted end that has keepalive enabled.
    fn keepalive_of(&self, link: LinkId) -> Option<(NodeNo, Span)> {
        let connection = self.network.connection(link);
        let end = connection.end(link);
        let (Kind::Bus(_), Some(Site::Node(node))) = (connection.kind, end.site()) else {
            return None;
        };
        let config = &self.machines[node.index()].setup.config;
        // With a node timeout below one second, the kernel rejects the idle time of 0.
        let seconds = config.node_timeout.secs().unsigned_abs() * 2;
        let is_enabled = config.version.has(Rule::InboundLinksTimeOut)
            && seconds > 0
            && end.state == EndState::Open
            && !self.remote.has(node);
        is_enabled.then_some((node, Span::secs(seconds)))
    }

    /// Handles a keepalive timer. `unanswered` is the number of probes that have been lost so far.
    pub(super) fn keepalive(&mut self, link: LinkId, unanswered: u8) {
        self.fingerprint.absorb_event(EventTag::Keepalive, link.0);
        self.probed.remove(&link);
        let Some((node, idle)) = self.keepalive_of(link) else { return };
        // Linux does not probe while it is retransmitting.
        let is_sending = !self.network.connection(link).held(link).is_empty();
        let (wait, unanswered) = match self.network.probe(self.now, link) {
            _ if is_sending => (idle, 0),
            Probe::Answered if unanswered < PROBES => return,
            Probe::Unanswered if unanswered < PROBES => {
                (Span::secs((idle.as_millis() / 3_000).max(1)), unanswered + 1)
            }
            _ => return self.deliver_input(node, ProcessInput::Lost(link, LinkLoss::Reset)),
        };
        self.probed.insert(link);
        self.schedule_at(link, self.now + wait, LinkEvent::Keepalive(unanswered));
    }
}
