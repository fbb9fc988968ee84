//! Commands that take scenario files: `run`, `test`, `timeline`, `watch`, `why`, `page`, `graph`
//! and `check`.

use std::path::PathBuf;

use clap::ValueEnum;

use crate::cli::args::scenario_path;
use crate::cli::args::{JobsArgs, format_of_file};
use crate::cli::servers::ServerArgs;
use crate::cli::warnings::WarningArgs;

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct RunArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    #[command(flatten)]
    pub(in crate::cli) servers: ServerArgs,

    /// Stop at this time, given as an offset (`+90s`), a UTC time (`05:17:41`) or a date.
    #[arg(long, value_name = "TIME")]
    pub(in crate::cli) until: Option<String>,

    /// Print only warnings and errors.
    #[arg(long, short)]
    pub(in crate::cli) quiet: bool,

    /// Follow the logs of these nodes, for example `7000,7001` or `all`.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub(in crate::cli) log: Vec<String>,

    /// Check all invariants and print violations to stderr (see `sim help invariants`).
    #[arg(long)]
    pub(in crate::cli) check: bool,

    #[command(flatten)]
    pub(in crate::cli) warnings: WarningArgs,

    /// The output format.
    #[arg(long, value_enum, default_value_t = RunFormat::Text)]
    pub(in crate::cli) format: RunFormat,

    /// Print the run's statistics and fingerprint to stderr.
    #[arg(long)]
    pub(in crate::cli) stats: bool,

    /// With `--server`: wait at this virtual time until a debugger attaches to the node, for
    /// example `7001@+12.5s`.
    #[arg(long, value_name = "NODE@TIME", requires = "server")]
    pub(in crate::cli) gdb: Option<String>,

    /// With `--server`: run a second time, and fail if the servers behave differently.
    #[arg(long, requires = "server", conflicts_with = "gdb")]
    pub(in crate::cli) twice: bool,
}

#[derive(Debug, clap::Args)]
#[command(
    after_help = "The snapshot for scenarios/a/b.toml is snapshots/a/b.snap. Scenarios outside scenarios/ use \
    a snapshots/ directory next to the scenario file. See `sim help snapshots` for details."
)]
pub(in crate::cli) struct TestArgs {
    /// The scenario files or directories to test [default: scenarios].
    #[arg(value_name = "PATH", value_parser = scenario_path())]
    pub(in crate::cli) paths: Vec<PathBuf>,

    /// Create missing snapshots and update outdated ones.
    #[arg(long, short, conflicts_with_all = ["server", "set"])]
    pub(in crate::cli) update: bool,

    /// Run only the scenarios whose path contains this text. Can be repeated.
    #[arg(long, short = 'k', value_name = "TEXT")]
    pub(in crate::cli) filter: Vec<String>,

    /// The server version to simulate, for example `valkey-9.1`. A version without a snapshot of
    /// its own uses the shared one, if that is stable.
    #[arg(long = "as", value_name = "VERSION", conflicts_with = "server")]
    pub(in crate::cli) version: Option<String>,

    /// Override a setting in every scenario, for example `network.latency=5ms`. The output is
    /// compared with the usual snapshots, and never stored.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(in crate::cli) set: Vec<String>,

    #[command(flatten)]
    pub(in crate::cli) servers: ServerArgs,

    /// Check each snapshot with this inclusive range of seeds, for example `0..99`. Requires
    /// `stable = true` in `[test]`.
    #[arg(long, value_name = "FIRST..LAST", allow_hyphen_values = true)]
    pub(in crate::cli) seeds: Option<sim_analysis::sweep::Seeds>,

    /// Also run scenarios marked with `ignore` in `[test]`.
    #[arg(long)]
    pub(in crate::cli) include_ignored: bool,

    #[command(flatten)]
    pub(in crate::cli) warnings: WarningArgs,

    /// Write the results to this file as JUnit XML.
    #[arg(long, value_name = "FILE")]
    pub(in crate::cli) junit: Option<PathBuf>,

    #[command(flatten)]
    pub(in crate::cli) jobs: JobsArgs,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct TimelineArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    /// Start at this time, given as a timeline offset (`+2.5s`), a UTC time (`05:17:41`) or a date.
    #[arg(long, value_name = "TIME")]
    pub(in crate::cli) since: Option<String>,

    /// End at this time.
    #[arg(long, value_name = "TIME")]
    pub(in crate::cli) until: Option<String>,

    /// Show every row, instead of merging like rows when there are many.
    #[arg(long)]
    pub(in crate::cli) full: bool,

    /// The output format [default: the extension of `--output`, or text].
    #[arg(long, value_enum)]
    format: Option<TimelineFormat>,

    /// Write to this file instead of standard output.
    #[arg(long, short, value_name = "FILE")]
    pub(in crate::cli) output: Option<PathBuf>,

    #[command(flatten)]
    pub(in crate::cli) servers: ServerArgs,
}

impl TimelineArgs {
    pub(in crate::cli) fn format(&self) -> TimelineFormat {
        self.format.or(format_of_file(self.output.as_deref())).unwrap_or(TimelineFormat::Text)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum TimelineFormat {
    /// A table with a row for each event.
    Text,
    /// JSON Lines.
    Json,
    /// An SVG diagram with a lane for each node.
    Svg,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct WatchArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    /// Print still frames at these comma-separated times instead of an animation. Each time is a
    /// timeline offset (`5s`), a UTC time (`05:17:41`), a date or `end`.
    #[arg(long, value_name = "TIME", value_delimiter = ',')]
    pub(in crate::cli) at: Vec<String>,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct WhyArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    /// The question to answer, such as `why did 7000 fail?`. If omitted, lists suggested questions.
    /// You can also give a `wait until` condition such as `7001 sees 7000 fail`. Prefix the
    /// condition with `not` to ask why it was never true. Use `lost KEY` to explain a lost write,
    /// `7000 refused get` to explain a rejected command, or `broken INVARIANT` to explain a
    /// violation.
    #[arg(value_name = "QUESTION")]
    pub(in crate::cli) question: Option<String>,

    /// Explain why the condition is true at this time [default: when it first became true]. TIME is
    /// a timeline offset (`+2.5s`), a UTC time or a date.
    #[arg(long, value_name = "TIME")]
    pub(in crate::cli) at: Option<String>,

    /// The output format.
    #[arg(long, value_enum, default_value_t = WhyFormat::Text)]
    pub(in crate::cli) format: WhyFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum WhyFormat {
    /// Plain text.
    Text,
    /// A JSON object.
    Json,
    /// A graph in Graphviz DOT format.
    Dot,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct PageArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    /// The HTML file to write. It is self-contained and works offline.
    #[arg(long, short, value_name = "FILE")]
    pub(in crate::cli) output: PathBuf,

    /// Show a second run alongside the first. Pass another scenario file, or an override such as
    /// `seed=2` or `config.cluster-node-timeout=5000`.
    #[arg(long, value_name = "FILE|KEY=VALUE")]
    pub(in crate::cli) beside: Option<String>,

    /// Show only the shards that contain these nodes, for example `7000,7003`. For clusters of more
    /// than 200 nodes, the default is to show only shards with events.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    pub(in crate::cli) nodes: Vec<String>,

    #[command(flatten)]
    pub(in crate::cli) servers: ServerArgs,
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct GraphArgs {
    #[command(flatten)]
    pub(in crate::cli) scenario: ScenarioArgs,

    /// Show the network at this time [default: the end of the run].
    #[arg(long, value_name = "TIME")]
    pub(in crate::cli) at: Option<String>,
}

/// A scenario and the options that override its keys.
#[derive(Debug, Clone, clap::Args)]
pub(in crate::cli) struct ScenarioArgs {
    /// The scenario file, `-` for standard input, or `@NAME` for a built-in scenario (see
    /// `sim examples`).
    #[arg(value_name = "SCENARIO", value_parser = scenario_path())]
    pub(in crate::cli) file: PathBuf,

    /// The random seed.
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub(in crate::cli) seed: Option<u64>,

    /// The server version to simulate, for example `redis-8.10` or `valkey-9.1` (see
    /// `sim versions`).
    #[arg(long = "as", value_name = "VERSION")]
    pub(in crate::cli) version: Option<String>,

    /// Override a scenario setting, for example `network.latency=5ms`.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(in crate::cli) set: Vec<String>,
}

impl ScenarioArgs {
    /// Returns the options that select the same run in another command.
    pub(in crate::cli) fn options(&self) -> Vec<String> {
        let mut options = Vec::new();
        if let Some(seed) = self.seed {
            options.extend(["--seed".to_owned(), seed.to_string()]);
        }
        if let Some(version) = &self.version {
            options.extend(["--as".to_owned(), version.clone()]);
        }
        for setting in &self.set {
            options.extend(["--set".to_owned(), setting.clone()]);
        }
        options
    }

    /// Returns all overrides in the syntax of `--set`.
    pub(in crate::cli) fn overrides(&self) -> Vec<String> {
        let seed = self.seed.map(|seed| format!("seed={seed}"));
        let version = self.version.as_deref().map(version_key);
        self.set.iter().cloned().chain(seed).chain(version).collect()
    }
}

/// Returns `--as` in the syntax of `--set`.
pub(in crate::cli) fn version_key(version: &str) -> String {
    format!("cluster.version=\"{version}\"")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum RunFormat {
    /// A transcript of the terminal session.
    Text,
    /// JSON Lines.
    Json,
}

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Some warnings only arise in a run, so each scenario is also simulated briefly. A failed \
    assertion does not fail the check: use `sim run` or `sim test` for that."
)]
pub(in crate::cli) struct CheckArgs {
    /// The scenario files or directories to check, or `-` for standard input.
    #[arg(required = true, value_name = "PATH", value_parser = scenario_path())]
    pub(in crate::cli) paths: Vec<PathBuf>,

    #[command(flatten)]
    pub(in crate::cli) warnings: WarningArgs,
}
