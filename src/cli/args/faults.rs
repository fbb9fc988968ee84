//! Arguments of `sim serve --faults`.

use std::path::PathBuf;

use clap::ValueEnum;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

use crate::cli::args::tradeoff::duration;
use sim_analysis::traffic::FaultName;
use sim_core::Span;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Verdict options")]
pub(in crate::cli) struct FaultArgs {
    /// Run COMMAND once for each of these faults and once without a fault, each time on its own
    /// cluster, and report how it coped.
    #[arg(
        long,
        value_parser = fault_name(),
        value_name = "LIST",
        value_delimiter = ',',
        requires = "command",
        conflicts_with_all = ["control", "speed", "real", "save", "tls_ca"]
    )]
    pub(in crate::cli) faults: Vec<FaultName>,

    /// How long COMMAND may take to start its traffic, and to exit after the cluster has recovered.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = timeout, requires = "faults")]
    pub(in crate::cli) timeout: Span,

    /// The number of parallel runs [default: all].
    #[arg(long, short, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024), requires = "faults")]
    pub(in crate::cli) jobs: Option<u16>,

    /// Keep the output and the session of each run in this directory [default: a temporary one,
    /// unless all runs pass].
    #[arg(long, visible_alias = "out", value_name = "DIR", requires = "faults")]
    pub(in crate::cli) keep: Option<PathBuf>,

    /// The output format.
    #[arg(long, value_enum, default_value_t = FaultFormat::Text, requires = "faults")]
    pub(in crate::cli) format: FaultFormat,

    /// Makes this process the child that runs one fault.
    #[arg(long, value_parser = fault_name(), hide = true, requires_all = ["faults", "run_directory"])]
    pub(in crate::cli) run_fault: Option<FaultName>,

    /// The directory in which the child leaves its results.
    #[arg(long, hide = true, requires = "run_fault")]
    pub(in crate::cli) run_directory: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(in crate::cli) enum FaultFormat {
    /// A table.
    Text,
    /// JSON Lines, with an object for each fault.
    Json,
    /// JUnit XML, with a test case for each fault.
    Junit,
}

fn fault_name() -> impl TypedValueParser<Value = FaultName> {
    let values =
        FaultName::VALUES.map(|fault| PossibleValue::new(fault.name()).help(fault.description()));
    PossibleValuesParser::new(values).try_map(|name| FaultName::named(&name).ok_or("unknown fault"))
}

fn timeout(text: &str) -> Result<Span, String> {
    let timeout = duration(text)?;
    if timeout < Span::secs(1) {
        return Err("expected at least 1s".to_owned());
    }
    Ok(timeout)
}
