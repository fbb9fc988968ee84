//! Arguments of `sim verify`.

use std::path::PathBuf;

use clap::ValueEnum;

use crate::cli::args::ScenarioArgs;
use sim_analysis::sweep::Seeds;

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct VerifyArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    /// The `redis-server` or `valkey-server` executable to run.
    #[arg(long, value_name = "PROGRAM")]
    pub(in crate::cli) server: PathBuf,

    /// How to run the real servers [default: virtual, or wall-clock if the platform, the server or
    /// the scenario requires it].
    #[arg(long, value_enum)]
    pub(in crate::cli) backend: Option<VerifyBackend>,

    /// The reference with which the real runs are compared.
    #[arg(long, value_enum, value_name = "REFERENCE", default_value_t = VerifyReference::Model)]
    pub(in crate::cli) against: VerifyReference,

    /// The `redis-cli` or `valkey-cli` executable. Implies `--backend wall-clock` [default: the one
    /// in the server's directory].
    #[arg(long, value_name = "PROGRAM")]
    pub(in crate::cli) cli: Option<PathBuf>,

    /// The number of runs on real servers. At least 8 runs are needed to compare timings [default:
    /// 20 on virtual time, 1 on the wall clock, 8 with `--against virtual`].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub(in crate::cli) runs: Option<u16>,

    /// The number of parallel runs on real servers. On the wall clock, high values can skew the
    /// timings [default: the number of cores on virtual time, 1 on the wall clock].
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(in crate::cli) jobs: Option<u16>,

    /// The inclusive range of seeds to simulate (50 to 100,000 seeds).
    #[arg(long, value_name = "FIRST..LAST", default_value = "1..200", value_parser = seeds)]
    pub(in crate::cli) seeds: Seeds,

    /// Keep the servers' configuration, logs and data in this directory, which must be empty. With
    /// `--random`, it gets a scenario file for each disagreement or crash instead.
    #[arg(long, visible_alias = "out", value_name = "DIR")]
    pub(in crate::cli) keep: Option<PathBuf>,

    /// The output format.
    #[arg(long, value_enum, default_value_t = VerifyFormat::Text)]
    pub(in crate::cli) format: VerifyFormat,

    #[command(flatten)]
    pub(in crate::cli) random: super::random::RandomArgs,
}

fn seeds(text: &str) -> Result<Seeds, String> {
    let seeds = text.parse::<Seeds>().map_err(|error| error.to_string())?;
    if !(50..=100_000).contains(&seeds.count()) {
        return Err("expected 50 to 100,000 seeds, for example `1..200`".to_owned());
    }
    Ok(seeds)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum VerifyBackend {
    /// On virtual time, with the simulated network and the simulated redis-cli (Linux only).
    Virtual,
    /// In real time, with loopback sockets and the real redis-cli.
    WallClock,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum VerifyReference {
    /// The simulated nodes.
    Model,
    /// The same server on virtual time, to check that backend. Implies `--backend wall-clock`.
    Virtual,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum VerifyFormat {
    /// A table.
    Text,
    /// A JSON object.
    Json,
}

#[cfg(test)]
mod tests {
    use super::seeds;

    #[test]
    fn the_range_of_seeds_is_limited() {
        assert_eq!(seeds("100..149"), Ok("100..149".parse().unwrap()));
        for text in ["60", "100..148", "1..100001", "many"] {
            assert!(seeds(text).is_err(), "{text}");
        }
    }
}
