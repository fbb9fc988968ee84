//! Arguments of `sim verify --random`.

use clap::builder::ArgPredicate;

#[derive(Debug, clap::Args)]
// `--random` replaces the scenario, whose default value is then never read.
#[command(mut_arg("file", |file| {
    let optional = file.required(false).required_unless_present("random");
    optional.default_value_if("random", ArgPredicate::IsPresent, "-")
}))]
pub(in crate::cli) struct RandomArgs {
    /// Generate N scenarios instead of reading one, and report those on which the model and the
    /// server disagree. The scenarios are numbered from `--seed`, which defaults to 1.
    #[arg(
        long = "random",
        id = "random",
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=1_000_000),
        conflicts_with_all = ["file", "cli", "runs", "seeds", "backend", "against"]
    )]
    pub(in crate::cli) count: Option<u32>,

    /// Also generate node timeouts of up to 60 s, up to 30 nodes, zones, passwords, and slot
    /// migrations that overlap other faults.
    #[arg(long, requires = "random", conflicts_with = "file")]
    pub(in crate::cli) wide: bool,

    /// Report the scenarios as they were generated, without shrinking them.
    #[arg(long, requires = "random", conflicts_with = "file")]
    pub(in crate::cli) no_shrink: bool,
}
