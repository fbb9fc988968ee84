//! Commands that run many seeds: `sweep` and `fuzz`.

use std::path::PathBuf;

use clap::{ArgMatches, Subcommand, ValueEnum};

use crate::cli::args::scenario_path;
use crate::cli::args::{CaptureArgs, JobsArgs, format_of_file};
use crate::cli::servers::ServerArgs;
use sim_analysis::domains::DomainKind;
use sim_analysis::sweep::Seeds;
use sim_fuzz::{FailOn, PARTITIONS_MAX, PartitionDuration, PartitionGap, PartitionShape};

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct SweepArgs {
    /// The scenario file, `-` for standard input, or `@NAME` for a built-in scenario (see
    /// `sim examples`).
    #[arg(value_name = "SCENARIO", value_parser = scenario_path())]
    pub(in crate::cli) file: PathBuf,

    /// The inclusive range of seeds, for example `0..999`.
    #[arg(long, value_name = "FIRST..LAST", allow_hyphen_values = true, default_value = "0..99")]
    pub(in crate::cli) seeds: Seeds,

    #[command(flatten)]
    pub(in crate::cli) servers: ServerArgs,

    /// The metrics to report. Durations: pfail, fail-first, fail-last, election, promotion, ok,
    /// rejoin, restart-ok, known, or `FROM -> TO`. Counts: lost-writes, lost-keys, stranded-keys,
    /// failovers, slot-seconds, up, packets, bytes (see `sim man measures`). By default, all
    /// durations that apply to the scenario are reported.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(in crate::cli) measure: Vec<String>,

    #[command(flatten)]
    pub(in crate::cli) jobs: JobsArgs,

    /// The output format [default: the extension of `--output`, or text].
    #[arg(long, value_enum)]
    format: Option<SweepFormat>,

    /// Write to this file instead of standard output.
    #[arg(long, short, value_name = "FILE")]
    pub(in crate::cli) output: Option<PathBuf>,

    /// The server version to simulate, for example `redis-8.10` or `valkey-9.1` (see
    /// `sim versions`).
    #[arg(long = "as", value_name = "VERSION", conflicts_with = "server")]
    pub(in crate::cli) version: Option<String>,

    /// Override a scenario setting, for example `network.latency=5ms`.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(in crate::cli) set: Vec<String>,

    /// Run one sweep for each value of KEY, and compare the results.
    #[arg(long, value_name = "KEY=A,B,C")]
    pub(in crate::cli) vary: Option<String>,

    /// Disable each version-specific behaviour in turn to see which ones affect the result.
    #[arg(long, conflicts_with_all = ["vary", "server"])]
    pub(in crate::cli) without_each: bool,
}

impl SweepArgs {
    pub(in crate::cli) fn format(&self) -> SweepFormat {
        self.format.or(format_of_file(self.output.as_deref())).unwrap_or(SweepFormat::Table)
    }
}

/// Returns a note if `--seeds N` selects one seed, although it can be read as a number of seeds.
pub(in crate::cli) fn single_seed_note(matches: &ArgMatches) -> Option<String> {
    let (_, options) = matches.subcommand()?;
    let seeds = options.try_get_one::<Seeds>("seeds").ok()??;
    let number: u64 = options.get_raw("seeds")?.next()?.to_str()?.parse().ok()?;
    if seeds.count() > 1 || !(2..=Seeds::COUNT_MAX).contains(&number) {
        return None;
    }
    Some(format!(
        "`--seeds {number}` runs only seed {number}; for {number} seeds, write `--seeds 1..{number}`"
    ))
}

// The headings of `sim fuzz --help`.
const TEST_CASES: &str = "Test cases";
const BUDGET: &str = "Budget";
const RESULTS: &str = "Results";
const REAL_SERVERS: &str = "Real servers";

const FUZZ_EXAMPLES: &str = "\
Examples:
  sim fuzz SCENARIO --survive             lose each node, host and zone
  sim fuzz SCENARIO --vary KEY=A,B        which setting is safer
  sim fuzz --as valkey-9.1 --for 1m       all kinds of faults
  sim fuzz SCENARIO --exhaustive 1        every single partition of your cluster
  sim fuzz --on-server PROGRAM --for 1h   your own build instead of the model
  sim fuzz --on-server NEW --baseline OLD --for 2m
                                          failures that only the new build has

See `sim help fuzzing` for details.";

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, after_help = FUZZ_EXAMPLES)]
pub(in crate::cli) struct FuzzArgs {
    #[command(subcommand)]
    pub(in crate::cli) action: Option<FuzzAction>,

    #[command(flatten)]
    pub(in crate::cli) search: SearchArgs,
}

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum FuzzAction {
    /// Merge the results of several campaigns or shards.
    Merge(MergeArgs),
    /// Shrink a scenario that fails an `expect` step, and report whether its cause is known.
    Shrink(ShrinkArgs),
    /// Write an HTML report of a campaign's findings.
    Report(ReportArgs),
}

#[derive(Debug, Clone, clap::Args)]
pub(in crate::cli) struct SearchArgs {
    /// A scenario that provides the cluster, settings and workloads, or the output of CLUSTER NODES.
    /// The fuzzer generates the faults, and also searches for schedules that fail one of the
    /// scenario's `expect` steps.
    #[arg(value_name = "SCENARIO", value_parser = scenario_path())]
    pub(in crate::cli) scenario: Option<PathBuf>,

    /// Further files that describe the cluster, such as INFO or a redis.conf (see `sim help listings`).
    #[arg(value_name = "FILE")]
    pub(in crate::cli) more_files: Vec<PathBuf>,

    #[command(flatten, next_help_heading = TEST_CASES)]
    pub(in crate::cli) capture: CaptureArgs,

    /// Override a setting of the scenario, for example `config.cluster-node-timeout=5000`.
    #[arg(long, value_name = "KEY=VALUE", requires = "scenario", help_heading = TEST_CASES)]
    pub(in crate::cli) set: Vec<String>,

    /// Run the same schedules with each value of KEY, and compare the harm, for example
    /// `config.cluster-node-timeout=15000,2000`.
    #[arg(long, value_name = "KEY=A,B,C", requires = "scenario", help_heading = TEST_CASES)]
    #[arg(conflicts_with_all = ["survive", "exhaustive", "on_server", "with_each", "time", "out", "shard", "full", "fail_on", "junit"])]
    pub(in crate::cli) vary: Option<String>,

    /// The faults to generate: `incidents` (machines and the network), `partitions` (only the network),
    /// `default` (also an operator's commands), or a file (see `sim help fuzz-profiles`) [default:
    /// incidents for a random search of a scenario, and otherwise default].
    #[arg(long, value_name = "PROFILE", help_heading = TEST_CASES)]
    pub(in crate::cli) profile: Option<String>,

    /// Print the test case of a seed, or the shrunk scenario of a finding, and exit. With `--out`,
    /// the campaign is read from that directory.
    #[arg(long, value_name = "SEED|ID", conflicts_with_all = ["seeds", "time", "shard"], help_heading = RESULTS)]
    pub(in crate::cli) show: Option<String>,

    /// Print every finding and the complete coverage, instead of one screen.
    #[arg(long, conflicts_with_all = ["show", "with_each"], help_heading = RESULTS)]
    pub(in crate::cli) full: bool,

    /// The output format.
    #[arg(long, value_enum, default_value_t = FuzzFormat::Text, conflicts_with_all = ["show", "with_each"], help_heading = RESULTS)]
    pub(in crate::cli) format: FuzzFormat,

    /// The results that make the command fail [default: for a scenario, promises, and with `--survive` also
    /// the script's own harm and failed restarts; otherwise, and with a real server or a defect, new].
    #[arg(long, value_enum, value_name = "LEVEL", conflicts_with_all = ["show", "with_each", "baseline"], help_heading = RESULTS)]
    pub(in crate::cli) fail_on: Option<FailLevel>,

    /// Write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["show", "with_each"], help_heading = RESULTS)]
    pub(in crate::cli) junit: Option<PathBuf>,

    /// The server version to simulate, for example `redis-8.10` or `valkey-9.1` (see
    /// `sim versions`).
    #[arg(long = "as", value_name = "VERSION", help_heading = TEST_CASES)]
    pub(in crate::cli) version: Option<String>,

    /// Report only new bugs by simulating servers in which the known protocol bugs are fixed.
    #[arg(long, value_name = "BUGS", value_parser = ["known"], help_heading = TEST_CASES)]
    pub(in crate::cli) without: Option<String>,

    /// Toggle each version-specific behaviour in turn and report how many violations each change
    /// fixes or introduces. Uses the first 200 test cases unless `--seeds` is given.
    #[arg(long, conflicts_with_all = ["time", "out", "shard"], help_heading = TEST_CASES)]
    pub(in crate::cli) with_each: bool,

    /// The inclusive range of seeds, for example `0..9999`.
    #[arg(long, value_name = "FIRST..LAST", allow_hyphen_values = true, help_heading = BUDGET)]
    pub(in crate::cli) seeds: Option<Seeds>,

    /// How long to search and shrink, for example `10m`. If neither `--for` nor `--seeds` is given, the first
    /// 10,000 seeds are tested; for a scenario 300, or 1,000 if it has a promise.
    #[arg(long = "for", value_name = "TIME", help_heading = BUDGET)]
    pub(in crate::cli) time: Option<String>,

    #[command(flatten, next_help_heading = BUDGET)]
    pub(in crate::cli) jobs: JobsArgs,

    /// Save the campaign, its findings and the full report in this directory. If it already contains a campaign,
    /// resume it.
    #[arg(long, value_name = "DIR", help_heading = RESULTS)]
    pub(in crate::cli) out: Option<PathBuf>,

    /// Replay the model's findings on this `redis-server` or `valkey-server`, and record the results
    /// in their scenario files. Can be repeated. To search on a server, use `--on-server`.
    #[cfg(unix)]
    #[arg(long, value_name = "PROGRAM", requires = "out", conflicts_with = "on_server", help_heading = REAL_SERVERS)]
    pub(in crate::cli) server: Vec<PathBuf>,

    /// Search on this `redis-server` or `valkey-server` instead of the model, on virtual time
    /// (Linux only). Findings are also shrunk on it.
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["version", "without", "with_each"], help_heading = REAL_SERVERS)]
    pub(in crate::cli) on_server: Option<PathBuf>,

    /// Split the seeds into shards and run only one, for example `0/4` for the first of four. If
    /// the index is omitted (`/4`), it is read from HQ_TASK_ID, SLURM_ARRAY_TASK_ID or
    /// JOB_COMPLETION_INDEX.
    #[arg(long, value_name = "I/N", help_heading = BUDGET)]
    pub(in crate::cli) shard: Option<String>,

    #[command(flatten, next_help_heading = "Exhaustive search")]
    pub(in crate::cli) schedules: ExhaustiveArgs,

    #[command(flatten, next_help_heading = "Comparison of two builds")]
    pub(in crate::cli) comparison: ComparisonArgs,
}

// clap waives a required option that conflicts with a given one, so the group has the conflicts.
#[derive(Debug, Clone, clap::Args)]
#[group(conflicts_with_all = ["show", "shard", "exhaustive", "version", "without", "with_each"])]
pub(in crate::cli) struct ComparisonArgs {
    /// Report the failures of `--on-server` that this other build, or `model`, does not have. Runs
    /// the conformance suite and then a search, by default of 100 test cases. Cannot be resumed.
    #[arg(long, value_name = "PROGRAM", requires = "on_server")]
    #[cfg_attr(unix, arg(conflicts_with = "server"))]
    pub(in crate::cli) baseline: Option<PathBuf>,

    /// Run only one stage of the comparison.
    #[arg(long, value_enum, value_name = "STAGE", requires = "baseline")]
    pub(in crate::cli) only: Option<ComparisonStage>,

    /// Do not compare replies or outcomes, because the patch is meant to change them.
    #[arg(long, requires = "baseline")]
    pub(in crate::cli) failures_only: bool,

    /// Compare on this scenario file or directory instead of the conformance suite. Can be repeated.
    #[arg(long, value_name = "PATH", requires = "baseline")]
    pub(in crate::cli) suite: Vec<PathBuf>,

    /// Run only the scenarios of the suite whose path contains this text. Can be repeated.
    #[arg(long, short = 'k', value_name = "TEXT", requires = "baseline")]
    pub(in crate::cli) filter: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum ComparisonStage {
    /// The scenarios of the suite.
    Suite,
    /// Generated test cases and random scenarios.
    Search,
    /// The random scenarios, whose replies, final state and failover times are compared.
    Outcomes,
}

/// A value of `--survive`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) enum SurvivalKind {
    Domain(DomainKind),
    Script,
}

impl SurvivalKind {
    pub(in crate::cli) fn as_str(self) -> &'static str {
        match self {
            SurvivalKind::Domain(unit) => unit.singular_name(),
            SurvivalKind::Script => "script",
        }
    }
}

impl std::str::FromStr for SurvivalKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<SurvivalKind, &'static str> {
        if text == SurvivalKind::Script.as_str() {
            return Ok(SurvivalKind::Script);
        }
        let unit = text.parse().map_err(|_| "expected `nodes`, `hosts`, `zones` or `script`")?;
        Ok(SurvivalKind::Domain(unit))
    }
}

#[derive(Debug, Clone, clap::Args)]
pub(in crate::cli) struct ExhaustiveArgs {
    /// Kill, restart and cut off each node, host and zone in turn, instead of random faults.
    /// A procedure is checked as written, and with faults during and after it. `--survive=node,host`
    /// selects the kinds, and `script` makes an exposed script fail the search.
    #[arg(
        long,
        value_name = "KINDS",
        num_args = 0..=1,
        require_equals = true,
        value_delimiter = ',',
        default_missing_value = "node,host,zone",
        requires = "scenario",
        conflicts_with_all = ["seeds", "with_each", "exhaustive", "baseline", "on_server"]
    )]
    pub(in crate::cli) survive: Vec<SurvivalKind>,

    /// Run every schedule of up to K partitions instead of random faults. Without a scenario, the
    /// cluster has three masters with one replica each.
    #[arg(
        long,
        value_name = "K",
        value_parser = clap::value_parser!(u8).range(1..=i64::from(PARTITIONS_MAX)),
        conflicts_with_all = ["seeds", "with_each"]
    )]
    pub(in crate::cli) exhaustive: Option<u8>,

    /// The durations of a partition, in multiples of the node timeout T [default:
    /// 0.5T,1T,1.5T,2T,5T,30T,forever for a single partition, otherwise 1.5T,5T,forever].
    #[arg(long, value_name = "LIST", value_delimiter = ',', requires = "exhaustive")]
    pub(in crate::cli) durations: Vec<PartitionDuration>,

    /// How long the network is healed between two partitions. With `overlap`, the next partition is
    /// added to the current one [default: 0T,overlap].
    #[arg(long, value_name = "LIST", value_delimiter = ',', requires = "exhaustive")]
    pub(in crate::cli) gaps: Vec<PartitionGap>,

    /// The shapes of a partition [default: two-way,one-way,bridged]. With `--survive`, the partial
    /// cuts during which an outage fails the search [default: none].
    #[arg(long, value_name = "LIST", value_delimiter = ',', requires = "exhaustive")]
    pub(in crate::cli) shapes: Vec<PartitionShape>,

    /// Partition the cluster between `nodes`, `hosts` or `zones` [default: nodes].
    #[arg(long, value_name = "UNITS", requires = "exhaustive")]
    pub(in crate::cli) between: Option<DomainKind>,

    /// The number of seeds per schedule [default: 3 for a single fault, otherwise 1; 2 for
    /// `--survive` on more than 12 nodes].
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..),
        requires = "exhaustive"
    )]
    pub(in crate::cli) runs: Option<u32>,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct MergeArgs {
    /// The campaign directories to merge.
    #[arg(value_name = "DIR", required = true)]
    pub(in crate::cli) from: Vec<PathBuf>,

    /// The server on which the campaigns ran. It is needed to shrink their failures.
    #[arg(long, value_name = "PROGRAM")]
    pub(in crate::cli) on_server: Option<PathBuf>,

    /// The directory for the merged campaign.
    #[arg(long, value_name = "DIR")]
    pub(in crate::cli) out: Option<PathBuf>,

    /// Print every finding and the complete coverage, instead of one screen.
    #[arg(long)]
    pub(in crate::cli) full: bool,

    /// The output format.
    #[arg(long, value_enum, default_value_t = FuzzFormat::Text)]
    pub(in crate::cli) format: FuzzFormat,

    /// The results that make the command fail [default: for a scenario, promises, and with `--survive` also
    /// the script's own harm and failed restarts; otherwise, and with a real server or a defect, new].
    #[arg(long, value_enum, value_name = "LEVEL")]
    pub(in crate::cli) fail_on: Option<FailLevel>,

    /// Write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) junit: Option<PathBuf>,

    #[command(flatten)]
    pub(in crate::cli) jobs: JobsArgs,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct ReportArgs {
    /// The campaign directory.
    #[arg(value_name = "DIR")]
    pub(in crate::cli) from: PathBuf,

    /// The HTML file to write [default: report.html in the campaign's directory].
    #[arg(long, short, value_name = "FILE")]
    pub(in crate::cli) output: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct ShrinkArgs {
    /// The scenario file to shrink, or `-` for standard input. The result is printed to standard
    /// output.
    #[arg(value_name = "SCENARIO", value_parser = scenario_path())]
    pub(in crate::cli) file: PathBuf,

    #[command(flatten)]
    pub(in crate::cli) jobs: JobsArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum SweepFormat {
    /// A summary table, in seconds.
    #[value(name = "text")]
    Table,
    /// CSV, with a row for each run. Times are in microseconds.
    Csv,
    /// JSON Lines, with an object for each run. Times are in microseconds.
    Json,
    /// An SVG plot with a curve for each distribution.
    Svg,
}

impl SearchArgs {
    pub(in crate::cli) fn profile_name(&self) -> &str {
        self.profile.as_deref().unwrap_or(self.default_profile_name())
    }

    /// An operator's commands would break a scenario's promises by themselves.
    pub(in crate::cli) fn default_profile_name(&self) -> &'static str {
        let is_random = self.schedules.survive.is_empty() && self.schedules.exhaustive.is_none();
        if self.scenario.is_some() && is_random { "incidents" } else { "default" }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum FuzzFormat {
    /// A report.
    Text,
    /// JSON Lines, with an object for each finding, and a summary.
    Json,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum FailLevel {
    /// Only a failed `expect` step or a server crash. Other violations are not shrunk.
    Promises,
    /// Also a finding that matches no known weakness.
    New,
    /// Also any other violation of an invariant.
    Any,
}

impl From<FailLevel> for FailOn {
    fn from(level: FailLevel) -> FailOn {
        match level {
            FailLevel::Promises => FailOn::Promises,
            FailLevel::New => FailOn::New,
            FailLevel::Any => FailOn::Any,
        }
    }
}
