//! `sim versions --weaknesses`: tests the modelled versions or real servers for each finding.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use rayon::prelude::*;

use crate::catalogue::{CatalogueFinding, FindingProbe, Measurement, ReproductionOutcome};
use crate::cli::args::WeaknessArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::progress::note_slow_build_for;
use crate::cli::servers::{program_error, run_error};
use crate::cli::{input, jobs};
use sim_analysis::sweep::Seeds;
use sim_core::{Seed, Version};
use sim_fuzz::RootCause;
use sim_scenario::escape::sanitised;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::Servers;

const NAME_WIDTH: usize = 36;

const MEASUREMENTS: OutputKind = OutputKind {
    name: "a file of measurements",
    matches: |text| text.starts_with(r#"{"finding":"#),
};

/// A column of the table: a modelled version, or a real server.
struct ProbeTarget {
    title: String,
    version: &'static str,
    servers: Option<Servers>,
}

/// Measures how often each selected finding reproduces, on the given servers or on the models.
pub(super) fn run(args: &WeaknessArgs, out: &mut dyn io::Write) -> CliResult {
    let findings = selected(&args.finding)?;
    let real: Vec<ProbeTarget> =
        args.server.iter().map(|path| ProbeTarget::real(path)).collect::<CliResult<_>>()?;
    if let Some(name) = &args.probe {
        let version = real.first().map(|target| target.version);
        write!(out, "{}", FindingProbe::new(finding(name)?, version).text())?;
        return Ok(ExitStatus::Success);
    }

    let targets = if real.is_empty() { ProbeTarget::models() } else { real };
    // Saved measurements are identified by the server's title, so equal titles would collide.
    let distinct_titles: BTreeSet<&String> = targets.iter().map(|target| &target.title).collect();
    if args.save.is_some() && distinct_titles.len() < targets.len() {
        let hint = "save each build to its own file";
        return Err(CliError::usage("two of the servers report the same release", hint));
    }

    let incomplete = measure_all(args, &findings, &targets, out)?;
    write_incomplete(&incomplete, args.seeds.count(), out)?;
    Ok(ExitStatus::Success)
}

/// Prints a row of measurements for each finding. Returns those that have incomplete runs.
fn measure_all(
    args: &WeaknessArgs,
    findings: &[&CatalogueFinding],
    targets: &[ProbeTarget],
    out: &mut dyn io::Write,
) -> CliResult<Vec<Measurement>> {
    let mut save_file = args.save.as_deref().map(open).transpose()?;
    let pool = jobs::pool(&args.jobs)?;
    note_slow_build_for(findings.len() * targets.len() * args.seeds.count());

    write_row(out, "", targets.iter().map(|target| target.title.clone()))?;
    let mut incomplete = Vec::new();
    for finding in findings {
        let measurements = targets.par_iter().map(|target| target.measure(finding, args.seeds));
        let row: Vec<Measurement> = pool.install(|| measurements.collect::<CliResult<_>>())?;

        // Save after each finding, so that an interrupted run keeps its results.
        if let Some((file, saved)) = &mut save_file {
            for measurement in &row {
                measurement.clone().merge_into(saved);
            }
            file.write(|out| Measurement::write_all(saved, out))?;
        }

        write_row(out, &finding.name, row.iter().map(cell))?;
        incomplete.extend(row.into_iter().filter(|measurement| measurement.reason.is_some()));
    }
    Ok(incomplete)
}

fn write_incomplete(
    incomplete: &[Measurement],
    seed_count: usize,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    if incomplete.is_empty() {
        return Ok(());
    }

    writeln!(out, "\nThese runs could not be completed, and are not counted:")?;
    for Measurement { finding, server, not_run, reason, .. } in incomplete {
        let reason = sanitised(reason.as_deref().unwrap_or_default());
        writeln!(out, "  {finding} on {server} ({} of {seed_count}): {reason}", not_run.len())?;
    }
    Ok(())
}

impl ProbeTarget {
    fn models() -> Vec<ProbeTarget> {
        Version::ALL
            .into_iter()
            .map(|(version, _)| ProbeTarget { title: version.to_owned(), version, servers: None })
            .collect()
    }

    fn real(path: &Path) -> CliResult<ProbeTarget> {
        let servers = Servers::single(path).map_err(program_error)?;
        Ok(ProbeTarget {
            title: servers.default_title(),
            version: servers.series(),
            servers: Some(servers),
        })
    }

    fn measure(&self, finding: &CatalogueFinding, seeds: Seeds) -> CliResult<Measurement> {
        let probe = FindingProbe::new(finding, Some(self.version));
        let plan = probe.plan(&[]).map_err(CliError::InvalidScenario)?;

        let outcomes = (seeds.first().0..=seeds.last().0)
            .into_par_iter()
            .map(|seed| self.run(&plan, Seed(seed)))
            .collect::<CliResult<_>>()?;
        let name = finding.name.clone();
        Ok(Measurement::new(name, self.title.clone(), probe.digest(), seeds, outcomes))
    }

    fn run(&self, plan: &Plan, seed: Seed) -> CliResult<ReproductionOutcome> {
        if let Some(servers) = &self.servers {
            return ReproductionOutcome::run_on_servers(plan, servers, seed)
                .map_err(|error| run_error(plan, error));
        }
        Ok(ReproductionOutcome::run_on_model(plan, seed))
    }
}

/// Returns the findings that `--finding` selects. A cause stands for all of its scenarios.
fn selected(names: &[String]) -> CliResult<Vec<&'static CatalogueFinding>> {
    if names.is_empty() {
        return Ok(CatalogueFinding::all().iter().collect());
    }

    let mut findings = Vec::new();
    for name in names {
        let Some(cause) = RootCause::named(name) else {
            findings.push(finding(name)?);
            continue;
        };
        if cause.scenarios.is_empty() {
            let hint = "`sim man findings` lists the causes that have one";
            return Err(CliError::usage(format!("the cause `{name}` has no probe"), hint));
        }
        findings.extend(
            CatalogueFinding::all().iter().filter(|finding| finding.cause().id == cause.id),
        );
    }
    Ok(findings)
}

fn finding(name: &str) -> CliResult<&'static CatalogueFinding> {
    CatalogueFinding::named(name).ok_or_else(|| {
        CliError::usage(
            format!("unknown finding `{name}`"),
            "`sim man findings` lists the findings",
        )
    })
}

/// Checks the file for `--save`, and returns it with the measurements that it already contains.
fn open(path: &Path) -> CliResult<(OutputFile, Vec<Measurement>)> {
    let file = OutputFile::at(path, MEASUREMENTS)?;
    if !file.has_previous() {
        return Ok((file, Vec::new()));
    }
    let earlier = input::read(path)
        .and_then(|bytes| input::decode(&bytes))
        .and_then(|text| Ok(Measurement::parse_all(text.as_bytes())?));
    let hint = "repair or remove the file".to_owned();
    Ok((
        file,
        earlier.map_err(|error| CliError::Read {
            name: path.display().to_string(),
            error,
            hint,
        })?,
    ))
}

fn cell(measurement: &Measurement) -> String {
    match measurement.ratio() {
        None => "not run".to_owned(),
        Some(ratio) if measurement.reproduced.is_empty() => format!("absent {ratio}"),
        Some(ratio) => format!("present {ratio}"),
    }
}

fn write_row(
    out: &mut dyn io::Write,
    name: &str,
    cells: impl Iterator<Item = String>,
) -> io::Result<()> {
    let cells: String = cells.map(|cell| format!(" {cell:<13}")).collect::<Vec<_>>().concat();
    writeln!(out, "{name:NAME_WIDTH$}{}", cells.trim_end())?;
    out.flush()
}
