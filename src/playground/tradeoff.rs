//! The requests of the timeout experiment.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::playground::PageErrors;
use crate::playground::error::PageError;
use crate::playground::integer::JsInteger;
use crate::tradeoff::{
    DEFAULT_RUNS, DEFAULT_TIMEOUTS, FIRST_SEED, RUNS_MAX, TradeoffCase, TradeoffError,
    TradeoffPoint, TradeoffRun, TradeoffSample,
};
use sim_core::{Seed, Span};
use sim_scenario::durations::human_readable;

/// The disturbances that the page has selected.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Disturbances {
    jitter_us: JsInteger,
    pause_us: JsInteger,
}

/// Returns the timeouts and the number of runs that the page should measure, and the command that
/// gives the same numbers.
pub(super) fn outline(Disturbances { jitter_us, pause_us }: Disturbances) -> Value {
    let (jitter, pause) = (human_readable(Span(jitter_us.0)), human_readable(Span(pause_us.0)));
    json!({
        "timeouts_us": DEFAULT_TIMEOUTS.map(Span::as_micros),
        "runs": DEFAULT_RUNS,
        "command": format!("sim tradeoff --jitter {jitter} --pause {pause}"),
    })
}

/// Extends `samples` to `runs` seeds. Returns the samples, their summary and, if there was a false
/// failover, a scenario that shows it.
pub(super) fn point(
    Disturbances { jitter_us, pause_us }: Disturbances,
    timeout: Span,
    runs: u64,
    mut samples: Vec<TradeoffSample>,
) -> Result<Value, PageErrors> {
    let failed = |error: TradeoffError| vec![PageError::plain(error.to_string())];
    if !(1..=u64::from(RUNS_MAX)).contains(&runs) {
        let message = format!("invalid number of runs: expected 1 to {RUNS_MAX}");
        return Err(vec![PageError::plain(message)]);
    }
    let case = TradeoffCase::new(timeout, Span(jitter_us.0), Span(pause_us.0), None);
    let case = case.map_err(failed)?;
    for index in samples.len() as u64..runs {
        samples.push(case.sample(Seed(u64::from(FIRST_SEED) + index)).map_err(failed)?);
    }
    let point = TradeoffPoint::of(&case, &samples);
    let example = point.example_seed.map(|seed| case.scenario(TradeoffRun::Pauses, Seed(seed)));
    Ok(json!({ "point": point, "samples": samples, "example": example }))
}
