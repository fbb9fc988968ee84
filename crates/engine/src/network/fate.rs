//! The one place where the fate of a message is decided.

use crate::network::NetworkConfig;
use crate::network::graph::Path;
use crate::network::kernel::{RETRANSMIT_LONGEST, Resending};
use sim_store::rng::{SmallStream, Wander};
use sim_store::time::{Span, Time};

/// What happens to a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendFate {
    /// It arrives after this long.
    Deliver(Span),
    /// It stays in the sender's kernel until the path carries data again.
    Hold,
    /// It is lost for good: no process is there to get it.
    Drop,
    /// It arrives where the connection is not known any more; the sender learns so after this long.
    Reject(Span),
}

/// What is at the other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Receiver {
    /// A socket.
    There,
    /// Nothing: it was closed, and the sender is being told already.
    Gone,
    /// A machine that had no power and is up again.
    Forgetful,
}

/// Everything that the fate of a message depends on.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// When it is sent.
    pub now: Time,
    /// What is wrong with the way.
    pub path: Path,
    /// How long the way is.
    pub latency: Wander,
    /// Since when the sender has had no acknowledgement, because the way back is cut.
    pub unanswered_since: Option<Time>,
    /// What is at the other end.
    pub receiver: Receiver,
    /// Whether earlier messages of the same direction are being held: order is kept.
    pub behind_others: bool,
    /// When the sender's kernel sends it again.
    pub resending: Resending,
}

impl Rule {
    /// Decides.
    ///
    /// A lost segment is not a lost message: the sender's kernel sends it again when its timer
    /// fires, so loss shows as delay (and delays what comes after it, too).
    ///
    /// Where only the way back is cut, data arrives but its acknowledgements do not: when the
    /// sender's timer fires for the first time it stops sending anything new. (Seen on Linux 6.18:
    /// what is sent in the first 200 ms arrives at once, the rest after the heal.)
    #[inline]
    pub fn judge(self, network: &NetworkConfig) -> SendFate {
        if self.receiver == Receiver::Gone {
            return SendFate::Drop;
        }
        let has_stopped = |since| self.now >= self.resending.gives_way(since);
        if self.path.is_closed()
            || self.behind_others
            || self.unanswered_since.is_some_and(has_stopped)
        {
            return SendFate::Hold;
        }
        let mut delay = travel(self.path, network, self.latency, self.now);
        if self.path.loss_per_mille != 0 {
            delay = delay + self.lost_for();
        }
        match self.receiver {
            Receiver::Forgetful => SendFate::Reject(delay + delay),
            _ => SendFate::Deliver(delay),
        }
    }

    /// How long the message is sent in vain.
    fn lost_for(self) -> Span {
        let mut draws = self.latency.draws(self.now);
        let mut lost_for = Span::ZERO;
        let mut times = self.resending.times(self.now);
        while lost_for < RETRANSMIT_LONGEST && lost(self.path, &mut draws) {
            lost_for = times.next().map_or(lost_for, |again| again.since(self.now));
        }
        lost_for
    }
}

/// How long a message takes that is not lost.
#[inline]
pub(crate) fn travel(path: Path, network: &NetworkConfig, latency: Wander, now: Time) -> Span {
    let (low, high) =
        (network.latency_low + path.delay.low, network.latency_high + path.delay.high);
    latency.at(now, low, high)
}

/// How long a segment of a handshake takes that is not lost.
#[inline(always)]
pub(crate) fn shake(path: Path, network: &NetworkConfig, latency: Wander, now: Time) -> Span {
    match network.handshake {
        None => travel(path, network, latency, now),
        Some((low, high)) => latency.at(now, low + path.delay.low, high + path.delay.high),
    }
}

/// Whether a segment is lost on this path.
pub(crate) fn lost(path: Path, draws: &mut SmallStream) -> bool {
    path.loss_per_mille != 0 && draws.below(1_000) < u32::from(path.loss_per_mille)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::graph::Delay;
    use crate::network::kernel::{Segments, TimerWheel};
    use sim_store::rng::{Purpose, Seed};

    fn rule(path: Path) -> Rule {
        Rule {
            now: Time(1_000_000),
            path,
            latency: Seed(1).wander(Purpose::Latency, 0),
            unanswered_since: None,
            receiver: Receiver::There,
            behind_others: false,
            resending: Resending {
                wheel: TimerWheel::default(),
                back_off: true,
                segments: Segments::One,
            },
        }
    }

    fn judge(path: Path) -> SendFate {
        rule(path).judge(&NetworkConfig::default())
    }

    #[test]
    fn an_intact_path_takes_its_latency() {
        let SendFate::Deliver(delay) = judge(Path::INTACT) else { panic!("not delivered") };
        let network = NetworkConfig::default();
        assert!((network.latency_low..=network.latency_high).contains(&delay));
    }

    #[test]
    fn a_slow_path_takes_longer_by_what_it_says() {
        let network = NetworkConfig::default();
        let delay = Delay { low: Span::millis(50), high: Span::millis(80) };
        let SendFate::Deliver(took) = judge(Path { delay, ..Path::INTACT }) else {
            panic!("not delivered")
        };
        assert!(
            (network.latency_low + delay.low..=network.latency_high + delay.high).contains(&took)
        );
    }

    #[test]
    fn a_cut_path_holds_and_a_dead_end_drops() {
        assert_eq!(judge(Path { cut: true, ..Path::INTACT }), SendFate::Hold);
        let gone = Rule { receiver: Receiver::Gone, behind_others: true, ..rule(Path::INTACT) };
        assert_eq!(gone.judge(&NetworkConfig::default()), SendFate::Drop);
    }

    #[test]
    fn without_acknowledgements_a_sender_stops_at_its_first_time_out() {
        for (segments, stops) in [(Segments::One, 412), (Segments::Several, 212)] {
            let after = |ms| {
                let mut rule = rule(Path::INTACT);
                rule.resending.segments = segments;
                rule.unanswered_since = Some(rule.now);
                rule.now += Span::millis(ms);
                rule.judge(&NetworkConfig::default())
            };
            assert!(matches!(after(0), SendFate::Deliver(_)));
            assert!(matches!(after(stops - 8), SendFate::Deliver(_)));
            assert_eq!(after(stops + 8), SendFate::Hold);
        }
    }

    #[test]
    fn a_lost_segment_comes_when_it_is_sent_again() {
        let losing = |loss_per_mille| judge(Path { loss_per_mille, ..Path::INTACT });
        let SendFate::Deliver(delay) = losing(999) else { panic!("not delivered") };
        assert!(delay > Span::secs(60), "{delay}");
        assert!(delay < Span::secs(230), "ten pauses, each twice the last: {delay}");
        assert_eq!(losing(1_000), SendFate::Hold, "a path that loses everything is closed");
        let rarely = rule(Path { loss_per_mille: 100, ..Path::INTACT });
        let late = (0..10_000)
            .filter(|&at| {
                let rule = Rule { now: Time(at * 1_000), ..rarely };
                match rule.judge(&NetworkConfig::default()) {
                    SendFate::Deliver(delay) => delay >= Span::millis(200),
                    _ => false,
                }
            })
            .count();
        assert!(late.abs_diff(1_000) < 100, "{late}");
    }

    #[test]
    fn without_back_off_a_loss_is_over_some_time() {
        let mut rule = rule(Path { loss_per_mille: 999, ..Path::INTACT });
        rule.resending.back_off = false;
        let SendFate::Deliver(delay) = rule.judge(&NetworkConfig::default()) else {
            panic!("not delivered")
        };
        assert!(delay < RETRANSMIT_LONGEST + Span::secs(1), "{delay}");
    }
}
