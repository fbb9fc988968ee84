//! Generates network faults.

use crate::faults::cut::paths;
use crate::generate::schedule::ScheduleBuilder;
use crate::generate::{choose, one_in, pick};
use sim_core::Span;
use sim_engine::{Delay, Fault, Interception, NodeNo};
use sim_node::MessageType;
use sim_node::MessageType::{AuthAck, AuthRequest, Fail, MfStart, Ping, Pong, Update};
use sim_scenario::step::{Pattern, Step};

/// The message types that can be dropped or held. PONG is listed twice because it matters most.
const INTERCEPTED_MESSAGE_TYPES: [MessageType; 8] =
    [Ping, Pong, Pong, Fail, AuthRequest, AuthAck, Update, MfStart];

impl ScheduleBuilder<'_> {
    pub(super) fn partition(&mut self, node: u32, duration: Span) {
        let side = self.pick_subset(node);
        self.emit_for(duration, Fault::Partition(vec![self.nodes.numbers(&side)]));
    }

    pub(super) fn cut_one_way(&mut self, node: u32, duration: Span) {
        let mut receivers = self.pick_subset(node);
        receivers.retain(|&other| other != node);
        if receivers.is_empty() {
            receivers.push(self.pick_other(node));
        }

        let paths = paths(&[self.nodes.number(node)], &self.nodes.numbers(&receivers));
        self.emit_for(duration, Fault::Cut(paths));
    }

    pub(super) fn flap(&mut self, node: u32, duration: Span) {
        let side = self.pick_subset(node);
        let groups = vec![self.nodes.numbers(&side)];
        self.emit(Step::Pattern(Pattern::Flap {
            groups,
            interval: pattern_interval(duration),
            duration,
        }));
    }

    pub(super) fn drop_messages(&mut self, node: u32) {
        let count = 1 + self.rng.below(3);
        let trap = self.pick_interception(node, Interception::Lose(count));
        self.emit(trap);
    }

    pub(super) fn hold_message(&mut self, node: u32, duration: Span) {
        let trap = self.pick_interception(node, Interception::Hold);
        self.emit_for(duration, trap);
    }

    /// Returns a fault that intercepts one type of message from `node` to a random peer.
    fn pick_interception(&mut self, node: u32, interception: Interception) -> Fault {
        let message_type = choose(self.rng, &INTERCEPTED_MESSAGE_TYPES);
        let peer = self.pick_peer(node);
        Fault::Trap((self.nodes.number(node), peer, message_type.into()), interception)
    }

    pub(super) fn slow_path(&mut self, node: u32, duration: Span) {
        let peer = self.pick_peer(node);
        let latency = Span::millis(choose(self.rng, &[20, 40, 80, 160, 320]));
        let delay = Delay { low: latency, high: latency };
        self.emit_for(duration, Fault::Delay(self.nodes.number(node).into(), peer.into(), delay));
    }

    pub(super) fn lossy_path(&mut self, node: u32, duration: Span) {
        let peer = self.pick_peer(node);
        let percent = 10 + self.rng.below(40) as u16;
        let per_mille = 10 * percent;
        self.emit_for(
            duration,
            Fault::Loss(self.nodes.number(node).into(), peer.into(), per_mille),
        );
    }

    pub(super) fn split_three_ways(&mut self, duration: Span) {
        let mut groups = vec![Vec::new(); 3];
        for node in self.nodes.members() {
            groups[pick(self.rng, 3)].push(self.nodes.number(node));
        }
        groups.retain(|group| !group.is_empty());
        if groups.len() > 1 {
            self.emit_for(duration, Fault::Partition(groups));
        }
    }

    pub(super) fn staggered_disconnect(&mut self, node: u32, duration: Span) {
        let mut subset = self.pick_subset(node);
        if subset.len() < 2 {
            subset.push(self.pick_other(node));
        }

        // Each node takes one interval to disconnect and one to reconnect.
        let interval = pattern_interval(duration);
        self.extend_by(interval.times(2 * subset.len() as u64));
        self.emit(Step::Pattern(Pattern::Swizzle { nodes: self.nodes.numbers(&subset), interval }));
    }

    /// Picks a random peer of `node` as the other end of a network fault.
    fn pick_peer(&mut self, node: u32) -> NodeNo {
        let other = self.pick_other(node);
        self.nodes.number(other)
    }

    /// Picks a random proper subset of the nodes. The subset always contains `required_node`.
    fn pick_subset(&mut self, required_node: u32) -> Vec<u32> {
        let members = self.nodes.members();
        let mut subset = Vec::new();
        for &node in &members {
            if node == required_node || one_in(self.rng, 3) {
                subset.push(node);
            }
        }
        if subset.len() == members.len() { vec![required_node] } else { subset }
    }
}

/// Returns the time between the changes of a pattern: a quarter of `duration`, but at least 50 ms.
fn pattern_interval(duration: Span) -> Span {
    Span::millis((duration.as_micros() / 4_000).max(50))
}
