//! The command-line arguments.

mod cluster;
#[cfg(unix)]
mod faults;
mod help;
#[cfg(unix)]
mod random;
mod scenario;
mod seeds;
#[cfg(unix)]
mod serve;
mod tradeoff;
#[cfg(unix)]
mod verify;

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Parser, Subcommand, ValueEnum};

use sim_scenario::revision::MODEL_REVISION;

pub(super) use cluster::{
    CaptureArgs, DiagnoseArgs, DiagnoseFormat, NewArgs, WhatifArgs, WhatifFormat,
};
#[cfg(unix)]
pub(super) use faults::{FaultArgs, FaultFormat};
pub(super) use help::command;
pub(super) use scenario::{
    CheckArgs, GraphArgs, PageArgs, RunArgs, RunFormat, ScenarioArgs, TestArgs, TimelineArgs,
    TimelineFormat, WatchArgs, WhyArgs, WhyFormat, version_key,
};
pub(super) use seeds::{
    ComparisonStage, ExhaustiveArgs, FailLevel, FuzzAction, FuzzArgs, FuzzFormat, MergeArgs,
    ReportArgs, SearchArgs, ShrinkArgs, SurvivalKind, SweepArgs, SweepFormat, single_seed_note,
};
pub(super) use tradeoff::{TradeoffArgs, TradeoffFormat};

#[cfg(unix)]
pub(super) use serve::{ServeArgs, ServeSpeed};
#[cfg(unix)]
pub(super) use verify::{VerifyArgs, VerifyBackend, VerifyFormat, VerifyReference};

static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} (model revision {MODEL_REVISION})", env!("CARGO_PKG_VERSION")));
static LONG_VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{}, a model of Redis 6.2 to 8.12 and Valkey 7.2 to 9.2", *VERSION));

/// A deterministic simulator of Redis Cluster: gossip, failure detection, failover and resharding
/// in virtual time.
#[derive(Debug, Parser)]
#[command(name = "sim", version = VERSION.as_str(), long_version = LONG_VERSION.as_str())]
#[command(after_help = help::AFTER_HELP, max_term_width = 100)]
pub(super) struct CliArgs {
    #[command(subcommand)]
    pub(super) command: CliCommand,

    /// Control when to use colour.
    #[arg(long, global = true, value_enum, default_value_t = Color::Auto, value_name = "WHEN", display_order = 900)]
    pub(super) color: Color,

    /// Prevent a scenario from reading files outside its own directory.
    #[arg(long, global = true, display_order = 900)]
    pub(super) deny_outside_files: bool,
}

// `help::GROUPS` determines where a command appears in `sim --help`. Each description must fit in
// 65 columns.
#[derive(Debug, Subcommand)]
pub(super) enum CliCommand {
    /// Run a scenario and print its transcript.
    Run(RunArgs),
    /// Run scenarios and compare their output with snapshots.
    Test(TestArgs),
    /// Create a new scenario file.
    New(NewArgs),
    /// Check scenario files for errors and warnings.
    Check(CheckArgs),
    /// List the built-in scenarios, or print one.
    Examples(ExamplesArgs),
    /// Show a timeline of the events in a run.
    Timeline(TimelineArgs),
    /// Explain why an event did or did not happen.
    Why(WhyArgs),
    /// Replay a run as an animation in the terminal.
    Watch(WatchArgs),
    /// Export a run as an interactive web page.
    Page(PageArgs),
    /// Print a scenario's network in Graphviz format.
    Graph(GraphArgs),
    /// Run a scenario with many seeds and print timing statistics.
    Sweep(SweepArgs),
    /// Search for fault schedules that lose data or cause an outage.
    Fuzz(Box<FuzzArgs>),
    /// Check simulation results against real servers.
    #[cfg(unix)]
    Verify(VerifyArgs),
    /// Take a short lesson on failure detection and failover.
    Lesson(LessonArgs),
    /// Try to break a cluster in as few steps as possible.
    Challenge(ChallengeArgs),
    /// Compare node timeouts by detection time and false failovers.
    Tradeoff(TradeoffArgs),
    /// Open a guided tour, lessons or your own scenario in a browser.
    Playground(PlaygroundArgs),
    /// Predict how a fault would affect an existing cluster.
    Whatif(WhatifArgs),
    /// Find problems in CLUSTER NODES output and suggest fixes.
    Diagnose(DiagnoseArgs),
    /// Run a simulated cluster that real clients can connect to.
    #[cfg(unix)]
    Serve(ServeArgs),
    /// Print a page of the manual.
    Man(ManArgs),
    /// List or compare the supported Redis and Valkey versions.
    Versions(VersionsArgs),
    /// Print the JSON Schema for scenario files.
    Schema,
    /// Print a shell completion script.
    Completions {
        /// The shell to generate completions for.
        shell: clap_complete::Shell,
    },
}

/// The `--jobs` option, shared by all commands that run simulations in parallel.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct JobsArgs {
    /// The number of parallel runs [default: the number of cores].
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(super) jobs: Option<u16>,
}

#[derive(Debug, clap::Args)]
pub(super) struct LessonArgs {
    /// A lesson number, a scenario file with a `[lesson]` table, or `words` for the glossary. If
    /// omitted, lists the lessons.
    #[arg(value_name = "LESSON")]
    pub(super) lesson: Option<String>,

    /// The server version to simulate, for example `redis-8.10` (see `sim versions`). The questions
    /// and answers assume Redis 6.2.3.
    #[arg(long = "as", value_name = "VERSION", requires = "lesson")]
    pub(super) version: Option<String>,

    /// The number of runs used to compute statistics. Use 0 to skip statistics [default: the stored
    /// results of a built-in lesson, otherwise 1000].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    pub(super) runs: Option<u32>,

    /// Write the starting state of the lesson's goal to a new scenario file. If the lesson has no
    /// goal, write that of "Try it".
    #[arg(long, value_name = "FILE", requires = "lesson")]
    pub(super) export: Option<PathBuf>,

    /// Check whether this scenario meets the lesson's goal.
    #[arg(long, value_name = "FILE", requires = "lesson", conflicts_with = "export")]
    pub(super) solution: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(super) struct ChallengeArgs {
    /// A challenge number or name. If omitted, lists the challenges.
    #[arg(value_name = "CHALLENGE")]
    pub(super) challenge: Option<String>,

    /// The steps of your solution, for example `"after 5s kill 7000"`. If omitted, describes the
    /// challenge, and opens a prompt on a terminal. `-` opens the prompt for piped input too.
    #[arg(value_name = "STEP", conflicts_with_all = ["export", "solution"])]
    pub(super) steps: Vec<String>,

    /// Write the challenge's initial state to a new scenario file, for use with `sim run` and
    /// `sim watch`.
    #[arg(long, value_name = "FILE", requires = "challenge")]
    pub(super) export: Option<PathBuf>,

    /// Check whether this scenario solves the challenge. Only the added steps are counted.
    #[arg(long, value_name = "FILE", requires = "challenge", conflicts_with = "export")]
    pub(super) solution: Option<PathBuf>,
}

#[derive(Debug, clap::Args)]
pub(super) struct PlaygroundArgs {
    /// The scenario to open instead of the tour: a file, `@NAME` or `-`.
    #[arg(value_name = "SCENARIO", value_parser = scenario_path())]
    pub(super) scenario: Option<PathBuf>,

    /// The random seed of the scenario.
    #[arg(long, value_name = "N", allow_negative_numbers = true, requires = "scenario")]
    pub(super) seed: Option<u64>,

    /// The server version to simulate in the scenario, for example `valkey-9.1` (see
    /// `sim versions`).
    #[arg(long = "as", value_name = "VERSION", requires = "scenario")]
    pub(super) version: Option<String>,

    /// Override a setting of the scenario, for example `network.latency=5ms`.
    #[arg(long, value_name = "KEY=VALUE", requires = "scenario")]
    pub(super) set: Vec<String>,

    /// The port on 127.0.0.1 [default: the first free port from 8379].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) port: Option<u16>,

    /// Only print the address. This is the default if the output is not a terminal.
    #[arg(long)]
    pub(super) no_browser: bool,

    /// Write a self-contained HTML file instead of serving. This needs a build with WebAssembly.
    #[arg(long, short, value_name = "FILE", conflicts_with_all = ["scenario", "seed", "version", "set", "port", "no_browser"])]
    pub(super) output: Option<PathBuf>,
}

impl PlaygroundArgs {
    pub(super) fn scenario(&self) -> Option<ScenarioArgs> {
        Some(ScenarioArgs {
            file: self.scenario.clone()?,
            seed: self.seed,
            version: self.version.clone(),
            set: self.set.clone(),
        })
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct ExamplesArgs {
    /// The scenario to print, for example `@node_down`. To run it, use `sim run @node_down`.
    #[arg(value_name = "NAME")]
    pub(super) name: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(super) struct VersionsArgs {
    /// A version to describe, or two versions to compare, for example `redis-8.10 valkey-9.1`.
    #[arg(value_name = "VERSION", num_args = 0..=2)]
    pub(super) version: Vec<String>,

    /// Test the modelled versions, or your own build, for each known bug (see `sim man findings`).
    #[arg(long, conflicts_with = "version")]
    pub(super) weaknesses: bool,

    #[command(flatten)]
    pub(super) probes: WeaknessArgs,
}

/// The options of `sim versions --weaknesses`.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Options for --weaknesses", mut_arg("jobs", |jobs| jobs.requires("weaknesses")))]
pub(super) struct WeaknessArgs {
    /// Test this redis-server or valkey-server on virtual time instead of the models. Repeat the
    /// option to compare builds. Linux only.
    #[arg(long, value_name = "PROGRAM", requires = "weaknesses")]
    pub(super) server: Vec<PathBuf>,

    /// The inclusive range of seeds for each finding.
    #[arg(
        long,
        value_name = "FIRST..LAST",
        default_value = "1..5",
        allow_hyphen_values = true,
        requires = "weaknesses"
    )]
    pub(super) seeds: sim_analysis::sweep::Seeds,

    /// Test only these causes or scenarios, for example `clock-jumps,late_vote_counts`.
    #[arg(long, value_name = "FINDING", value_delimiter = ',', requires = "weaknesses")]
    pub(super) finding: Vec<String>,

    /// Save the outcome of each seed as JSON Lines. Results for other findings, releases and
    /// seeds that are already in the file are kept.
    #[arg(long, value_name = "FILE", requires = "weaknesses")]
    pub(super) save: Option<PathBuf>,

    /// Print the scenario that tests for this finding, instead of running it.
    #[arg(long, value_name = "FINDING", requires = "weaknesses", conflicts_with_all = ["finding", "save", "seeds"])]
    pub(super) probe: Option<String>,

    #[command(flatten)]
    pub(super) jobs: JobsArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct ManArgs {
    /// A command (`whatif`, `fuzz merge`), a topic (`steps`, `conditions`, `faults`, `limits`), a
    /// step name, a glossary term (`quorum`), or words from a heading (`pytest`). The default is
    /// the introduction and the table of contents (`manual`). With a command or no argument, piped
    /// output is in `man` format.
    #[arg(value_name = "PAGE")]
    pub(super) page: Vec<PathBuf>,

    /// Never treat PAGE as an output directory. `sim help TOPIC` sets this.
    #[arg(long, hide = true)]
    pub(super) read_only: bool,

    /// Write man pages for all commands to this directory.
    #[arg(long, value_name = "DIR", conflicts_with = "page")]
    pub(super) out: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Color {
    Auto,
    Always,
    Never,
}

impl Color {
    pub(super) fn choice(self) -> anstream::ColorChoice {
        match self {
            Color::Auto => anstream::ColorChoice::Auto,
            Color::Always => anstream::ColorChoice::Always,
            Color::Never => anstream::ColorChoice::Never,
        }
    }
}

/// Returns the format that the extension of an output file names, if the command has that format.
fn format_of_file<F: ValueEnum>(path: Option<&Path>) -> Option<F> {
    let name = match path?.extension()?.to_str()? {
        "jsonl" | "ndjson" => "json",
        extension => extension,
    };
    let ignore_case = true;
    F::from_str(name, ignore_case).ok()
}

/// Parses the path of a scenario. `sim new NAME` creates NAME.toml, so NAME stands for that file
/// unless it exists itself.
fn scenario_path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(|path| {
        let is_special = path.as_os_str() == "-" || path.to_string_lossy().starts_with('@');
        let mut with_extension = path.clone();
        with_extension.as_mut_os_string().push(".toml");
        if is_special || path.exists() || !with_extension.is_file() { path } else { with_extension }
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use sim_core::Version;

    #[test]
    fn arguments_are_well_formed() {
        super::CliArgs::command().debug_assert();
    }

    #[test]
    fn version_text_names_oldest_and_newest_releases() {
        let range = |is_valkey: bool| {
            let versions = Version::ALL.into_iter().chain(Version::INTERMEDIATE);
            let mut numbers: Vec<_> = versions
                .filter(|(name, _)| name.starts_with("valkey") == is_valkey)
                .map(|(_, version)| version.release().number())
                .collect();
            numbers.sort_unstable();
            let oldest = numbers[0];
            let newest = numbers[numbers.len() - 1];
            format!("{}.{} to {}.{}", oldest.0, oldest.1, newest.0, newest.1)
        };
        let expected = format!("Redis {} and Valkey {}", range(false), range(true));
        assert!(super::LONG_VERSION.ends_with(&expected), "{}", *super::LONG_VERSION);
    }
}
