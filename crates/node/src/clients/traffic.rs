//! Network byte counts and instantaneous rates for INFO stats. Cluster bus traffic is not included.

use crate::Node;
use crate::effect::{Ctx, Effect, Input, LinkId};
use crate::wire::replication::{ReplMessage, command_bytes, digits, line_bytes};
use sim_core::Millis;
use sim_core::resp3::Reply;

/// The number of samples that the rates are averaged over.
const SAMPLES: usize = 16;

/// The length of one sample, in milliseconds.
const PERIOD_MS: i64 = 100;

/// Total and recent network traffic since startup or CONFIG RESETSTAT.
///
/// Sampling is lazy: a period without traffic has no entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Traffic {
    pub(crate) input: u64,
    pub(crate) output: u64,
    /// The start of the current period.
    sampled_at: Millis,
    /// The number of periods before the current one.
    period: u64,
    /// A ring of the latest periods with traffic, each with the totals at its start.
    starts: [(u64, Totals); SAMPLES + 1],
    /// The index of the current period in `starts`.
    latest: usize,
}

/// Counts of commands, input bytes and output bytes, in that order.
type Totals = [u64; 3];

impl Traffic {
    #[must_use]
    pub(crate) fn starting_at(now: Millis) -> Traffic {
        Traffic { sampled_at: now, ..Traffic::default() }
    }

    /// Begins a new period if the current one has ended. `commands` is the total number of commands
    /// processed.
    #[inline]
    fn record_elapsed_samples(&mut self, now: Millis, commands: u64) {
        if !(0..PERIOD_MS).contains(&(now - self.sampled_at).0) {
            self.begin_period(now, commands);
        }
    }

    fn begin_period(&mut self, now: Millis, commands: u64) {
        // A clock that has been set back ends one period.
        let elapsed = (now - self.sampled_at).0.max(0);
        self.period += (elapsed / PERIOD_MS).max(1).unsigned_abs();
        self.sampled_at = Millis(now.0 - elapsed % PERIOD_MS);

        self.latest = (self.latest + 1) % self.starts.len();
        self.starts[self.latest] = (self.period, [commands, self.input, self.output]);
    }

    /// Returns commands, input bytes and output bytes per second.
    #[must_use]
    pub(crate) fn rates(&self) -> Totals {
        let (_, after) = self.starts[self.latest];
        let sampled =
            self.starts.iter().filter(|(period, _)| period + SAMPLES as u64 >= self.period);
        let (_, before) = sampled.min().unwrap_or(&self.starts[self.latest]);

        let periods_per_second = 1_000 / PERIOD_MS as u64;
        std::array::from_fn(|kind| {
            after[kind].saturating_sub(before[kind]) * periods_per_second / SAMPLES as u64
        })
    }
}

impl Node {
    /// Counts the bytes of an incoming command or replication message.
    #[inline]
    pub(crate) fn count_input(&mut self, ctx: &Ctx<'_>, input: &Input<'_>) {
        let bytes = match input {
            Input::Command(_, args) => command_bytes(args.iter().map(Vec::len)),
            Input::ReplMessage(end, message) if counts_as_traffic(end.id, message) => {
                message.wire_bytes()
            }
            _ => return,
        };
        let stats = &mut self.server.stats;
        stats.traffic.record_elapsed_samples(ctx.now.millis(), stats.commands);
        stats.traffic.input += bytes;
    }

    /// Adds the effects from index `from` onwards to the output byte count.
    #[inline]
    pub(crate) fn count_output(&mut self, ctx: &Ctx<'_>, from: usize) {
        for effect in ctx.out.effects.get(from..).unwrap_or_default() {
            let bytes = match effect {
                Effect::Frame(_, frame) => reply_bytes(&frame.reply),
                Effect::ReplSend(link, message) if counts_as_traffic(*link, message) => {
                    message.wire_bytes()
                }
                _ => continue,
            };
            let stats = &mut self.server.stats;
            stats.traffic.record_elapsed_samples(ctx.now.millis(), stats.commands);
            stats.traffic.output += bytes;
        }
    }
}

/// Returns true if a replication message counts towards the traffic statistics. A replica does not
/// count handshake messages.
fn counts_as_traffic(link: LinkId, message: &ReplMessage) -> bool {
    use ReplMessage::{Ack, AckAndFsync, Command, RdbChunk};
    !link.is_initiator() || matches!(message, Ack(_) | AckAndFsync(..) | Command(_) | RdbChunk(..))
}

/// Returns the exact size of a reply in RESP2.
#[inline]
pub(super) fn reply_bytes(reply: &Reply) -> u64 {
    match reply {
        Reply::Status(text) | Reply::Error(text) => line_bytes(text.len()),
        Reply::Int(number) => {
            line_bytes(digits(number.unsigned_abs()) + usize::from(number.is_negative()))
        }
        Reply::Bulk(bytes) | Reply::Verbatim(_, bytes) => bulk_bytes(bytes.len()),
        Reply::Double(text) | Reply::BigNumber(text) => bulk_bytes(text.len()),
        Reply::Boolean(_) => line_bytes(1),
        Reply::Nil | Reply::NilArray => line_bytes("-1".len()),
        Reply::Array(parts) | Reply::Set(parts) | Reply::Push(parts) | Reply::Map(parts) => {
            array_bytes(parts.len(), parts)
        }
        // In RESP2, `Pairs` is a flat array, whereas `PairedMap` has a `*2` header for each pair.
        Reply::Pairs(pairs) => {
            array_bytes(2 * pairs.len(), pairs) - pairs.len() as u64 * line_bytes(1)
        }
        Reply::PairedMap(parts) => {
            array_bytes(parts.len() / 2, parts) + parts.len() as u64 / 2 * line_bytes(1)
        }
    }
}

fn bulk_bytes(len: usize) -> u64 {
    line_bytes(digits(len as u64)) + len as u64 + 2
}

/// Keeping this function out of line lets the compiler inline `reply_bytes` into the loop. That
/// matters for the COMMAND reply, which has thousands of elements.
#[inline(never)]
fn array_bytes(len: usize, parts: &[Reply]) -> u64 {
    line_bytes(digits(len as u64)) + parts.iter().map(reply_bytes).sum::<u64>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;

    fn rate(lab: &mut Lab, name: &str) -> String {
        let info = lab.ask(0, "INFO stats");
        let mut lines = info.text().unwrap().lines();
        let line = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        line.unwrap_or_default().to_owned()
    }

    #[test]
    fn reply_bytes_matches_resp2_encoding() {
        for (reply, text) in [
            (Reply::ok(), "+OK\r\n"),
            (Reply::Int(-10), ":-10\r\n"),
            (Reply::bulk("hello, world"), "$12\r\nhello, world\r\n"),
            (Reply::Nil, "$-1\r\n"),
            (Reply::Array(vec![Reply::Int(1), Reply::NilArray]), "*2\r\n:1\r\n*-1\r\n"),
        ] {
            assert_eq!(reply_bytes(&reply), text.len() as u64, "{text:?}");
        }
    }

    #[test]
    fn client_traffic_is_counted_but_bus_traffic_is_not() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(5_000);
        lab.ask(0, "CONFIG RESETSTAT");
        lab.run(5_000);
        assert_eq!(rate(&mut lab, "total_net_output_bytes"), "5", "the OK of RESETSTAT");
        let request_len = "*2\r\n$4\r\nINFO\r\n$5\r\nstats\r\n".len();
        assert_eq!(rate(&mut lab, "total_net_input_bytes"), (2 * request_len).to_string());
    }

    #[test]
    fn rates_cover_the_16_periods_before_the_current_one() {
        let mut traffic = Traffic::starting_at(Millis(0));
        let mut bytes_by_period = [0; 400];
        let gaps = [0, 30, 70, 100, 100, 250, 10, 1_500, 100, 1_700, 90].into_iter().cycle();

        let mut now = 0;
        for (bytes, gap) in (1..80).zip(gaps) {
            now += gap;
            traffic.record_elapsed_samples(Millis(now), 0);
            traffic.input += bytes;

            let period = (now / PERIOD_MS) as usize;
            bytes_by_period[period] += bytes;
            let recent: u64 = bytes_by_period[period.saturating_sub(16)..period].iter().sum();
            assert_eq!(traffic.rates()[1], recent * 10 / 16, "at {now} ms");
        }
    }

    #[test]
    fn rates_are_the_mean_of_16_samples() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(3_000);
        for _ in 0..32 {
            for _ in 0..5 {
                lab.ask(0, "PING");
            }
            lab.run(100);
        }
        assert_eq!(rate(&mut lab, "instantaneous_ops_per_sec"), "50");
        // There are 50 PINGs per second. Each request is 14 bytes and each reply is 7 bytes.
        assert_eq!(rate(&mut lab, "instantaneous_input_kbps"), "0.68");
        assert_eq!(rate(&mut lab, "instantaneous_output_kbps"), "0.34");
        lab.run(5_000);
        assert_eq!(rate(&mut lab, "instantaneous_ops_per_sec"), "0");
    }
}
