//! The arguments of `sim tradeoff`.

use clap::ValueEnum;

use crate::cli::args::JobsArgs;
use crate::tradeoff::{DEFAULT_RUNS, FIRST_SEED, RUNS_MAX, TradeoffRun};
use sim_core::Span;
use sim_scenario::units;

const EXAMPLES: &str = "\
Examples:
  sim tradeoff --jitter 500ms --pause 0s     a slow network, and no pauses
  sim tradeoff --runs 300 --format csv       data for a slide
  sim tradeoff --timeouts 2s --seed 4 --print-scenario pauses | sim watch -

See `sim man tradeoff` for the definitions of both measures.";

#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(in crate::cli) struct TradeoffArgs {
    /// The node timeouts to compare, each from 100ms to 30s [default:
    /// 500ms,1s,2s,3s,4s,5s,7s,10s,15s].
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = duration, allow_hyphen_values = true)]
    pub(in crate::cli) timeouts: Vec<Span>,

    /// The maximum extra latency of a message, up to 2s.
    #[arg(long, value_name = "TIME", default_value = "100ms", value_parser = duration, allow_hyphen_values = true)]
    pub(in crate::cli) jitter: Span,

    /// The maximum length of a pause, up to 15s. Each master pauses once a minute. Use 0s for no
    /// pauses.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration, allow_hyphen_values = true)]
    pub(in crate::cli) pause: Span,

    /// The number of runs for each timeout and measure, up to 10000.
    #[arg(long, value_name = "N", default_value_t = DEFAULT_RUNS, value_parser = clap::value_parser!(u32).range(1..=i64::from(RUNS_MAX)))]
    pub(in crate::cli) runs: u32,

    /// The seed of the first run.
    #[arg(long, value_name = "N", default_value_t = FIRST_SEED, allow_negative_numbers = true)]
    pub(in crate::cli) seed: u32,

    /// The server version to simulate, for example `redis-8.10` or `valkey-9.1` (see
    /// `sim versions`).
    #[arg(long = "as", value_name = "VERSION")]
    pub(in crate::cli) version: Option<String>,

    /// The output format.
    #[arg(long, value_enum, default_value_t = TradeoffFormat::Text)]
    pub(in crate::cli) format: TradeoffFormat,

    /// Print the scenario of one run instead of measuring. Select the run with `--seed` and a single
    /// timeout.
    #[arg(long, value_enum, value_name = "RUN", conflicts_with_all = ["runs", "format"])]
    pub(in crate::cli) print_scenario: Option<TradeoffRun>,

    #[command(flatten)]
    pub(in crate::cli) jobs: JobsArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum TradeoffFormat {
    /// A table and a plot.
    Text,
    /// CSV, with a row for each timeout. Times are in microseconds.
    Csv,
    /// JSON Lines, with an object for each timeout and each seed.
    Json,
}

pub(super) fn duration(text: &str) -> Result<Span, String> {
    units::duration(text).map_err(|error| match error.hint {
        Some(hint) => format!("{}; {hint}", error.problem),
        None => error.problem,
    })
}
