//! Commands that start from an existing cluster: `whatif`, `diagnose` and `new`.

use std::path::PathBuf;

use clap::ValueEnum;

use crate::cli::args::JobsArgs;

const WHATIF_HELP: &str = "\
Faults: kill, stop, restart, reboot, power-off, pause, partition, cut, delay, drop

Examples:
  redis-cli -h 10.0.0.1 cluster nodes > nodes.txt
  sim whatif nodes.txt info.txt redis.conf reboot host 10.0.0.5
  sim whatif nodes.txt kill each host
  sim whatif nodes.txt \"power-off host 10.0.0.5 for 90s\"
  sim whatif nodes.txt \"partition host 10.0.0.5 | rest\"
  sim whatif nodes.txt \"kill 10.0.0.5:6379\" \"after 10s kill 10.0.0.6:6379\"

Nothing is sent to your cluster.";

/// The options of every command that reads an existing cluster.
#[derive(Debug, Clone, Default, clap::Args)]
pub(in crate::cli) struct CaptureArgs {
    /// Assign hosts to a zone, for example `a=10.0.0.1,10.0.1.0/24` or `b=worker-2`.
    #[arg(long, value_name = "NAME=HOST,HOST")]
    pub(in crate::cli) zone: Vec<String>,
}

impl CaptureArgs {
    /// Returns the options as they were given.
    pub(in crate::cli) fn words(&self) -> Vec<String> {
        self.zone.iter().flat_map(|zone| ["--zone".to_owned(), zone.clone()]).collect()
    }
}

#[derive(Debug, clap::Args)]
#[command(after_help = WHATIF_HELP, override_usage = "sim whatif [OPTIONS] <FILE>... <FAULT>...")]
pub(in crate::cli) struct WhatifArgs {
    /// The files that describe the cluster, or `-` for standard input: CLUSTER NODES output, and any
    /// INFO, settings, pod tables, logs or scenario (see `sim help listings`).
    #[arg(value_name = "FILE")]
    pub(in crate::cli) file: PathBuf,

    /// The faults to simulate, for example `kill host 10.0.0.5` or `partition zone a | rest`. Use
    /// `each host`, `each zone` or `each master` to apply the fault to each host, zone or master in
    /// turn.
    #[arg(value_name = "FAULT", required = true)]
    pub(in crate::cli) files_and_faults: Vec<String>,

    /// Compare several values of a setting, for example
    /// `config.cluster-node-timeout=1000,5000,15000`.
    #[arg(long, value_name = "KEY=A,B,C")]
    pub(in crate::cli) vary: Option<String>,

    /// Disable each version-specific behaviour in turn to see which ones affect the result.
    #[arg(long, conflicts_with = "vary")]
    pub(in crate::cli) without_each: bool,

    #[command(flatten)]
    pub(in crate::cli) capture: CaptureArgs,

    /// The writes per second at which lost writes are counted [default: the rate that INFO shows, or
    /// 200].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(in crate::cli) rate: Option<u32>,

    /// The number of runs, each with its own seed [default: 100, or 40 per case with `each` or
    /// `--without-each`].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(in crate::cli) runs: Option<u32>,

    #[command(flatten)]
    pub(in crate::cli) jobs: JobsArgs,

    /// The output format.
    #[arg(long, value_enum, default_value_t = WhatifFormat::Text)]
    pub(in crate::cli) format: WhatifFormat,

    /// The server version to simulate, for example `redis-8.10` or `valkey-9.1` (see
    /// `sim versions`).
    #[arg(long = "as", value_name = "VERSION")]
    pub(in crate::cli) version: Option<String>,

    /// Override a scenario setting, for example `config.appendonly=yes` or `network.latency=5ms`.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(in crate::cli) set: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum WhatifFormat {
    /// A short report.
    Text,
    /// CSV, with a row for each case.
    Csv,
    /// JSON Lines, with an object for each case.
    Json,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct DiagnoseArgs {
    /// The files that describe the cluster, or `-` for standard input: CLUSTER NODES output from one
    /// or more nodes, and any INFO, settings, pod tables or scenario (see `sim help listings`). Server
    /// logs are searched for failures and failovers (see `sim help logs`).
    #[arg(required = true, value_name = "FILE")]
    pub(in crate::cli) files: Vec<PathBuf>,

    /// Write a scenario that reproduces the latest incident in the logs.
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) scenario: Option<PathBuf>,

    #[command(flatten)]
    pub(in crate::cli) capture: CaptureArgs,

    /// The server version to test the advice on, for example `valkey-9.1` (see `sim versions`).
    #[arg(long = "as", value_name = "VERSION")]
    pub(in crate::cli) version: Option<String>,

    /// The output format.
    #[arg(long, value_enum, default_value_t = DiagnoseFormat::Text)]
    pub(in crate::cli) format: DiagnoseFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum DiagnoseFormat {
    /// A report with suggested commands.
    Text,
    /// A JSON object.
    Json,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct NewArgs {
    /// The file to create, or `-` for standard output. `.toml` is added if it is missing. Existing
    /// files are never overwritten [default: scenario.toml].
    #[arg(value_name = "FILE")]
    pub(in crate::cli) file: Option<PathBuf>,

    /// Generate the scenario from the files that describe a cluster (see `sim help listings`), or from
    /// `-` for standard input. FILE may also follow these files.
    #[arg(long, value_name = "CAPTURE", num_args = 1..)]
    pub(in crate::cli) from: Vec<PathBuf>,

    #[command(flatten)]
    pub(in crate::cli) capture: CaptureArgs,
}
