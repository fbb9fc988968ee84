//! Decides whether a message is delivered, buffered or dropped. All such decisions go through this
//! module.

use crate::network::graph::Path;
use crate::network::kernel::{RTO_MAX, RetransmitSchedule};
use sim_core::{SmallRngStream, SmoothNoise, Span, Time};

/// The delivery decision for a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendDecision {
    /// The message arrives after the given delay.
    Deliver(Span),
    /// The message is buffered in the sender's kernel until the path reopens.
    Hold,
    /// The message is dropped because the receiving socket is closed.
    Drop,
    /// The receiver has no such connection, and the sender gets a reset after the given delay.
    Reject(Span),
}

/// The state of the receiving end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerSocket {
    /// The socket is open.
    Open,
    /// The socket is closed, and its FIN is already on the way to the sender.
    Closed,
    /// Connection state lost: the machine lost power and has no record of the connection.
    StateLost,
}

/// The inputs to a delivery decision.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SendContext {
    pub(crate) now: Time,
    pub(crate) path: Path,
    pub(crate) latency: SmoothNoise,
    /// The send time of the first unacknowledged message, if the return path is cut.
    pub(crate) unanswered_since: Option<Time>,
    pub(crate) receiver: PeerSocket,
    /// Whether earlier messages in this direction are still buffered. If so, the new message must
    /// queue behind them.
    pub(crate) has_queued_data: bool,
    /// The sender's retransmission schedule.
    pub(crate) retransmit_schedule: RetransmitSchedule,
}

impl SendContext {
    /// Decides whether and when the message is delivered.
    ///
    /// TCP retransmits lost segments, so packet loss appears as extra delay for this message and
    /// those after it.
    ///
    /// If only the return path is cut, data arrives but is not acknowledged, and the sender stops
    /// at its first retransmission timeout. On Linux 6.18, data sent in the first 200 ms arrives
    /// immediately and the rest arrives after the path heals.
    #[inline(always)]
    pub(crate) fn decide(self, latency_bounds: (Span, Span)) -> SendDecision {
        if self.receiver == PeerSocket::Closed {
            return SendDecision::Drop;
        }
        if self.path.is_closed() || self.has_queued_data || self.is_stalled() {
            return SendDecision::Hold;
        }

        let mut delay = one_way_delay(self.path, latency_bounds, self.latency, self.now);
        if self.path.loss_per_mille != 0 {
            delay = delay + loss_delay(self.path, self.latency, self.retransmit_schedule, self.now);
        }

        if self.receiver == PeerSocket::StateLost {
            // The RST arrives after a round trip.
            return SendDecision::Reject(delay + delay);
        }
        SendDecision::Deliver(delay)
    }

    /// Returns true if the sender has stopped sending because it receives no ACKs.
    #[inline(always)]
    fn is_stalled(&self) -> bool {
        self.unanswered_since
            .is_some_and(|since| self.now >= self.retransmit_schedule.stalls_at(since))
    }
}

/// Returns the extra delay caused by retransmitting lost segments.
#[cold]
fn loss_delay(path: Path, latency: SmoothNoise, schedule: RetransmitSchedule, now: Time) -> Span {
    let mut rng = latency.stream_at(now);
    let mut retransmissions = schedule.times(now);
    let mut delay = Span::ZERO;
    while delay < RTO_MAX && is_lost(path, &mut rng) {
        if let Some(resent_at) = retransmissions.next() {
            delay = resent_at.elapsed_since(now);
        }
    }
    delay
}

/// Returns the one-way delay of a segment, excluding retransmissions.
#[inline(always)]
pub(crate) fn one_way_delay(
    path: Path,
    (low, high): (Span, Span),
    latency: SmoothNoise,
    now: Time,
) -> Span {
    latency.at(now, low + path.delay.low, high + path.delay.high)
}

/// Randomly decides whether a segment is lost on this path.
pub(crate) fn is_lost(path: Path, rng: &mut SmallRngStream) -> bool {
    path.loss_per_mille != 0 && rng.below(1_000) < u32::from(path.loss_per_mille)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::NetworkConfig;
    use crate::network::graph::Delay;
    use crate::network::kernel::{Segmentation, TimerWheel};
    use sim_core::{RngPurpose, Seed};

    fn rule(path: Path) -> SendContext {
        SendContext {
            now: Time(1_000_000),
            path,
            latency: Seed(1).noise(RngPurpose::Latency, 0),
            unanswered_since: None,
            receiver: PeerSocket::Open,
            has_queued_data: false,
            retransmit_schedule: RetransmitSchedule {
                wheel: TimerWheel::default(),
                back_off: true,
                segments: Segmentation::Single,
            },
        }
    }

    fn decide(path: Path) -> SendDecision {
        rule(path).decide(NetworkConfig::default().node_latency())
    }

    #[test]
    fn intact_path_has_base_latency() {
        let SendDecision::Deliver(delay) = decide(Path::INTACT) else { panic!("not delivered") };
        let network = NetworkConfig::default();
        assert!((network.latency_low..=network.latency_high).contains(&delay));
    }

    #[test]
    fn slow_path_adds_its_delay() {
        let network = NetworkConfig::default();
        let delay = Delay { low: Span::millis(50), high: Span::millis(80) };
        let SendDecision::Deliver(elapsed) = decide(Path { delay, ..Path::INTACT }) else {
            panic!("not delivered")
        };
        assert!(
            (network.latency_low + delay.low..=network.latency_high + delay.high)
                .contains(&elapsed)
        );
    }

    #[test]
    fn cut_path_buffers_and_closed_receiver_drops() {
        assert_eq!(decide(Path { cut: true, ..Path::INTACT }), SendDecision::Hold);
        let gone = SendContext {
            receiver: PeerSocket::Closed,
            has_queued_data: true,
            ..rule(Path::INTACT)
        };
        assert_eq!(gone.decide(NetworkConfig::default().node_latency()), SendDecision::Drop);
    }

    #[test]
    fn sender_stops_at_first_timeout_without_acks() {
        for (segmentation, stops) in [(Segmentation::Single, 412), (Segmentation::Multiple, 212)] {
            let after = |ms| {
                let mut rule = rule(Path::INTACT);
                rule.retransmit_schedule.segments = segmentation;
                rule.unanswered_since = Some(rule.now);
                rule.now += Span::millis(ms);
                rule.decide(NetworkConfig::default().node_latency())
            };
            std::assert_matches!(after(0), SendDecision::Deliver(_));
            std::assert_matches!(after(stops - 8), SendDecision::Deliver(_));
            assert_eq!(after(stops + 8), SendDecision::Hold);
        }
    }

    #[test]
    fn packet_loss_appears_as_delay() {
        let losing = |loss_per_mille| decide(Path { loss_per_mille, ..Path::INTACT });
        let SendDecision::Deliver(delay) = losing(999) else { panic!("not delivered") };
        assert!(delay > Span::secs(60), "{delay}");
        assert!(delay < Span::secs(230), "expected at most ten doubling timeouts, got {delay}");
        assert_eq!(losing(1_000), SendDecision::Hold, "total loss should behave like a cut");
        let rarely = rule(Path { loss_per_mille: 100, ..Path::INTACT });
        let late = (0..10_000)
            .filter(|&at| {
                let rule = SendContext { now: Time(at * 1_000), ..rarely };
                match rule.decide(NetworkConfig::default().node_latency()) {
                    SendDecision::Deliver(delay) => delay >= Span::millis(200),
                    _ => false,
                }
            })
            .count();
        assert!(late.abs_diff(1_000) < 100, "{late}");
    }

    #[test]
    fn loss_delay_is_bounded_without_backoff() {
        let mut rule = rule(Path { loss_per_mille: 999, ..Path::INTACT });
        rule.retransmit_schedule.back_off = false;
        let SendDecision::Deliver(delay) = rule.decide(NetworkConfig::default().node_latency())
        else {
            panic!("not delivered")
        };
        assert!(delay < RTO_MAX + Span::secs(1), "{delay}");
    }
}
