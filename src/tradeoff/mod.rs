//! The node timeout experiment, which measures detection time against false failovers.
//!
//! A sample consists of two runs of three masters with one replica each. In the *crash run*, a
//! master is killed, and the time until a node first marks it as FAIL is the detection time. In the
//! *pause run*, no node crashes, so every promotion is a false failover.
//!
//! *Architecture invariant:* `sim tradeoff` and the playground take all their numbers from this
//! module. A pause schedule depends on the seed but not on the timeout, so that timeouts can be
//! compared.

mod point;
mod scenario;

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

pub(crate) use crate::tradeoff::point::TradeoffPoint;
pub(crate) use crate::tradeoff::scenario::{PAUSE_RUN_DURATION, TradeoffRun};

use sim_analysis::sweep::{Measure, Seeds, Sweep};
use sim_core::{Seed, Span};
use sim_runner::Ending;
use sim_scenario::durations::human_readable;

pub(crate) const DEFAULT_TIMEOUTS: [Span; 9] = [
    Span::millis(500),
    Span::secs(1),
    Span::secs(2),
    Span::secs(3),
    Span::secs(4),
    Span::secs(5),
    Span::secs(7),
    Span::secs(10),
    Span::secs(15),
];
pub(crate) const DEFAULT_RUNS: u32 = 30;
pub(crate) const RUNS_MAX: u32 = 10_000;
pub(crate) const FIRST_SEED: u32 = 1;

/// At the largest timeout, a crash is still detected well before the crash run ends.
const TIMEOUT_RANGE: RangeInclusive<Span> = Span::millis(100)..=Span::secs(30);
const JITTER_RANGE: RangeInclusive<Span> = Span::ZERO..=Span::secs(2);
/// Longer pauses would overlap, or outlast the pause run.
const PAUSE_RANGE: RangeInclusive<Span> = Span::ZERO..=Span::secs(15);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TradeoffError {
    #[error(
        "invalid {name}: expected a whole number of milliseconds from {} to {}",
        human_readable(*.range.start()),
        human_readable(*.range.end())
    )]
    OutOfRange { name: &'static str, range: RangeInclusive<Span> },
    /// A generated scenario was rejected or did not finish, which indicates a bug.
    #[error("the run with seed {seed} failed: {reason}")]
    RunFailed { seed: u64, reason: String },
}

/// The conditions under which one node timeout is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TradeoffCase {
    timeout: Span,
    /// The maximum extra latency of a message.
    jitter: Span,
    /// The maximum length of a pause.
    pause: Span,
    /// The name of the server version, or `None` for the default.
    version: Option<&'static str>,
}

/// The measurements for one timeout and one seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TradeoffSample {
    pub(crate) seed: u64,
    /// The detection time, or `None` if no node marked the dead master as FAIL.
    pub(crate) detection_us: Option<u64>,
    /// Whether the dead master was replaced. A cluster that cannot win elections has no false
    /// failovers, and would otherwise look ideal.
    pub(crate) replaced: bool,
    pub(crate) false_failovers: u32,
    /// The time of the first false failover, if it is known.
    pub(crate) first_failover_us: Option<u64>,
}

impl TradeoffCase {
    pub(crate) fn new(
        timeout: Span,
        jitter: Span,
        pause: Span,
        version: Option<&'static str>,
    ) -> Result<TradeoffCase, TradeoffError> {
        let limits = [
            ("timeout", timeout, TIMEOUT_RANGE),
            ("jitter", jitter, JITTER_RANGE),
            ("pause", pause, PAUSE_RANGE),
        ];
        for (name, value, range) in limits {
            if !range.contains(&value) || Span::millis(value.as_millis()) != value {
                return Err(TradeoffError::OutOfRange { name, range });
            }
        }
        Ok(TradeoffCase { timeout, jitter, pause, version })
    }

    /// Executes the crash run and the pause run of a seed.
    pub(crate) fn sample(&self, seed: Seed) -> Result<TradeoffSample, TradeoffError> {
        let crash =
            self.measure(TradeoffRun::Crash, seed, &["fail-first", "crash -> promotion by 7003"])?;
        let first_pause = self.pauses(seed).first().map(|pause| pause.at);
        let names = ["failovers", "pause -> promotion"];
        let names = if first_pause.is_some() { &names[..] } else { &names[..1] };
        let values = self.measure(TradeoffRun::Pauses, seed, names)?;
        let delay = values.get(1).copied().flatten();
        Ok(TradeoffSample {
            seed: seed.0,
            detection_us: crash[0],
            replaced: crash[1].is_some(),
            false_failovers: values[0].map_or(0, |count| count as u32),
            first_failover_us: first_pause.zip(delay).map(|(at, delay)| at.as_micros() + delay),
        })
    }

    /// Executes one run and returns the values of the named sweep measures.
    fn measure(
        &self,
        run: TradeoffRun,
        seed: Seed,
        names: &[&str],
    ) -> Result<Vec<Option<u64>>, TradeoffError> {
        let failed = |reason: String| TradeoffError::RunFailed { seed: seed.0, reason };
        let plan = sim_scenario::load("tradeoff", self.scenario(run, seed).as_bytes(), &[])
            .map_err(|rejected| failed(rejected.render()))?;
        let measures: Result<Vec<Measure>, _> =
            names.iter().map(|name| Measure::parse(name, &plan)).collect();
        let measures = measures.map_err(|error| failed(error.message))?;

        let sweep = Sweep { plan: &plan, measures: &measures, seeds: Seeds::up_to(seed) };
        let result = sweep.run_one(seed);
        match result.ending {
            // The crash run times out if the master is not replaced, which is a valid result.
            Ending::Done | Ending::InVain => Ok(result.values),
            other => Err(failed(
                result.failure.map_or(other.word().to_owned(), |failure| failure.message),
            )),
        }
    }
}
