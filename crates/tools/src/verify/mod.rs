//! Runs a scenario on real servers and in the simulator, and compares the results.
//!
//! [`Verification`] executes a [`Plan`] a few times on real processes and with many seeds in the
//! simulator. It compares command output, the final cluster state, logs and timings.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Real servers use wall-clock time.
#![allow(clippy::result_large_err)] // A `Halt` is returned once per run.

mod addresses;
mod backend;
mod cluster;
mod comparison;
pub mod evidence;
mod poller;
mod preflight;
pub mod significance;
mod sockets;
mod symptoms;
mod terminal;
mod unsupported;
mod view;
mod workload;

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use rayon::ThreadPoolBuilder;
use rayon::iter::Either;
use rayon::prelude::*;

pub use crate::verify::comparison::{Comparison, CompletionRow, LineDifference, TextRow, TimeRow};
pub use crate::verify::preflight::{foreign_addresses, refusal_at};
pub use crate::verify::symptoms::RealReproduction;
pub use crate::verify::unsupported::impossible;

use crate::real::RealError;
use crate::real::program::ServerProgram;
use crate::verify::backend::RealRun;
use crate::verify::cluster::RealCluster;
use crate::verify::evidence::{Collector, Evidence, FinalState, log_text};
use crate::verify::poller::RecordedEvent;
use crate::verify::significance::SEEDS_MIN;
use crate::verify::symptoms::Symptoms;
use crate::verify::view::RealView;
use sim_engine::invariants::Invariant;
use sim_engine::network::NodeNo;
use sim_engine::world::stats::Stats;
use sim_runner::runner::{self, LiveLogs, Options, WorldView};
use sim_runner::sweep::{self, Event, Instruments, Measure, Quantity, WriteCounts};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_store::rng::{Purpose, Seed};
use sim_store::time::{Span, Time, Wall};

/// The parameters for comparing real and simulated runs of a scenario.
#[derive(Debug)]
pub struct Verification<'a> {
    pub plan: &'a Plan,
    pub program: &'a ServerProgram,
    /// The path of the real redis-cli.
    pub client: &'a Path,
    /// The number of runs on real servers.
    pub runs: usize,
    /// The maximum number of concurrent real runs.
    pub at_once: usize,
    /// The number of simulated runs.
    pub seeds: u64,
    /// A directory in which to keep the servers' files, with one subdirectory per run.
    pub keep: Option<&'a Path>,
}

/// Returns the directory under `keep` for the real run with this index.
#[must_use]
pub fn run_directory(keep: &Path, index: usize) -> PathBuf {
    keep.join(format!("run-{}", index + 1))
}

/// The observations and the duration of a real run.
type RealOutcome = Result<(Evidence, Duration), RealError>;

impl Verification<'_> {
    /// Executes all runs and compares them. `done` is called after each real run.
    pub fn compare(&self, done: &(dyn Fn() + Sync)) -> Result<Comparison, RealError> {
        self.compare_from(Seed(1), done)
    }

    /// Like [`compare`](Self::compare), with the simulated seeds starting at `first`.
    ///
    /// # Errors
    /// Fails if the real servers cannot be started or controlled.
    pub fn compare_from(
        &self,
        first: Seed,
        done: &(dyn Fn() + Sync),
    ) -> Result<Comparison, RealError> {
        // There is no way to observe when a real server processes CLUSTER MEET.
        let is_observable = |measure: &Measure| match measure.quantity {
            Quantity::Time(course) => {
                course.from != Event::Deed(sweep::event::MeasuredAction::Meet)
            }
            Quantity::Count(_) => false,
        };
        let measures: Vec<Measure> =
            Measure::all_of(self.plan).into_iter().filter(is_observable).collect();
        let (real, took) = self.real_runs(&measures, done)?;
        let (_, simulated) = self.simulated_runs(first, &measures, None);
        Ok(Comparison::of(&measures, &real, &simulated, took))
    }

    /// Estimates how many real runs violate an invariant, by comparing them with simulated runs
    /// that violate it.
    pub fn sightings(&self, of: Invariant) -> Result<RealReproduction, RealError> {
        let (violating, passing) = self.simulated_runs(Seed(1), &[], Some(of));
        if violating.len() < SEEDS_MIN {
            return Ok(RealReproduction::TooRare(violating.len()));
        }
        let Some(signs) = Symptoms::of(&violating, &passing) else {
            return Ok(RealReproduction::NoSign);
        };
        let (real, _) = self.real_runs(&[], &|| ())?;
        let seen = real.iter().filter(|run| signs.matches(run)).count();
        Ok(match signs.are_distinctive {
            true => RealReproduction::Seen(seen, real.len()),
            false => RealReproduction::EndedAlike(seen, real.len()),
        })
    }

    /// Returns the simulated runs that violate `invariant`, and those that do not.
    fn simulated_runs(
        &self,
        first: Seed,
        measures: &[Measure],
        invariant: Option<Invariant>,
    ) -> (Vec<Evidence>, Vec<Evidence>) {
        let seeds = (0..self.seeds).into_par_iter().map(|offset| first.0 + offset);
        seeds.partition_map(|seed| {
            let (evidence, violates) = simulated(self.plan, measures, Seed(seed), invariant);
            if violates { Either::Left(evidence) } else { Either::Right(evidence) }
        })
    }

    fn real_runs(
        &self,
        measures: &[Measure],
        done: &(dyn Fn() + Sync),
    ) -> Result<(Vec<Evidence>, Duration), RealError> {
        let pool = ThreadPoolBuilder::new().num_threads(self.at_once.min(self.runs).max(1)).build();
        let pool = pool.map_err(io::Error::other).map_err(RealError::refused("start threads"))?;
        // Stop at the first error, since the remaining runs would most likely fail too.
        let numbers = (0..self.runs).into_par_iter().with_max_len(1);
        let runs = numbers.map(|number| self.real_run(measures, number)).inspect(|_| done());
        let runs: Result<Vec<_>, RealError> = pool.install(|| runs.collect());
        let (evidence, took): (Vec<Evidence>, Vec<Duration>) = runs?.into_iter().unzip();
        Ok((evidence, took.into_iter().max().unwrap_or_default()))
    }

    fn real_run(&self, measures: &[Measure], number: usize) -> RealOutcome {
        let plan = self.plan;
        let keep = self.keep.map(|keep| run_directory(keep, number));
        let mut cluster = RealCluster::new(self, keep.as_deref())?;
        cluster.settle()?;
        let nodes: Vec<NodeNo> = plan.roster.all().collect();
        // Exclude the startup messages from the comparison.
        let logged: Vec<usize> = nodes.iter().map(|&node| cluster.log(node).len()).collect();
        let mut collector = Collector::default();
        let seed = Seed(plan.header.seed.0.wrapping_add(number as u64));
        let mut run = RealRun::new(cluster, seed, &mut collector);
        let started = cluster::wall();
        let (ending, failure) = run.run()?;
        let failure = failure.map(|diagnostic| describe_failure(plan, &diagnostic));
        let took = run.started.elapsed();
        let RealRun { cluster, watch, .. } = run;
        // Capture the final state first, because the servers are still running.
        let end = FinalState::of(plan, &RealView::new(&cluster));
        let ended = cluster::wall();
        for &node in &nodes {
            let mut lines = cluster.log(node).split_off(logged[node.index()]);
            lines.retain(|line| logged_at(line).is_none_or(|at| at <= ended));
            for line in &lines {
                if let (Some(epoch), Some(at)) = (election(line), logged_at(line)) {
                    let at = Time(at.0.saturating_sub(started.0));
                    watch.add_at(at, RecordedEvent::Election(node, epoch));
                }
            }
            let texts = lines.iter().filter_map(|line| log_text(line)).map(str::to_owned).collect();
            collector.put_log(node.index(), texts);
        }
        drop(cluster);
        let mut instruments = Instruments::new(measures);
        watch.replay(&mut instruments);
        let times = instruments.read(measures, &WriteCounts::default(), &Stats::default());
        let outages = std::mem::take(&mut collector.outages);
        let lines_by_topic = collector.into_lines(&end);
        Ok((Evidence { ending, failure, said: lines_by_topic, times, outages }, took))
    }
}

/// Simulates a scenario with one seed. Also returns whether the run violates the given invariant.
fn simulated(
    plan: &Plan,
    measures: &[Measure],
    seed: Seed,
    invariant: Option<Invariant>,
) -> (Evidence, bool) {
    // Randomise the start time. Gossip timestamps have a resolution of one second, and a real run
    // starts at an arbitrary point within a second.
    let mut plan = plan.clone();
    let offset = seed.stream(Purpose::Script, u64::MAX, 0).span(Span::ZERO, Span::secs(1));
    plan.header.start = plan.header.start + offset;
    let plan = &plan;
    let instruments = Rc::new(RefCell::new(Instruments::new(measures)));
    let options = Options {
        seed: Some(seed),
        live_logs: LiveLogs::All,
        judged: invariant.is_some(),
        ..Options::default()
    };
    let mut collector = Collector::default();
    let observer = Box::new(Rc::clone(&instruments));
    let finished = runner::run_watched(plan, &options, &mut collector, Some(observer));
    let mut found = finished.report.iter().flat_map(|report| report.violations());
    let is_violated = found.any(|violation| Some(violation.invariant) == invariant);
    let summary = &finished.summary;
    collector.discard_logs_until(plan.header.start + Span(finished.began.0));
    let times = instruments.borrow_mut().read(measures, &WriteCounts::default(), &summary.stats);
    let evidence = Evidence {
        outages: std::mem::take(&mut collector.outages),
        ending: summary.ending,
        failure: summary.failure.as_ref().map(|mistake| describe_failure(plan, mistake)),
        said: collector.into_lines(&FinalState::of(plan, &WorldView(&finished.world))),
        times,
    };
    (evidence, is_violated)
}

/// Formats a failure, prefixed with the step that caused it.
fn describe_failure(plan: &Plan, diagnostic: &Diagnostic) -> String {
    let step = plan.steps.iter().find(|step| step.span == diagnostic.span);
    let step = step.map_or(String::new(), |step| format!("`{}`: ", step.text));
    format!("{step}{}: {}", diagnostic.message, diagnostic.label)
}

/// Parses the timestamp of a log line.
fn logged_at(line: &str) -> Option<Wall> {
    let date: Vec<&str> = line.split(' ').skip(1).take(4).collect();
    let date = jiff::civil::DateTime::strptime("%d %b %Y %H:%M:%S%.f", date.join(" ")).ok()?;
    let micros = jiff::tz::TimeZone::UTC.to_timestamp(date).ok()?.as_microsecond();
    u64::try_from(micros).ok().map(Wall)
}

/// Returns the epoch if the log line announces the start of a failover election.
fn election(line: &str) -> Option<u64> {
    let rest = line.split("Starting a failover election for epoch ").nth(1)?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
