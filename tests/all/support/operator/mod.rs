//! A closed loop for `sim diagnose`: takes a cluster that a fuzzer schedule has broken, follows the
//! printed advice, and compares the values of all keys after each plan.

pub mod backups;
mod cache;
pub mod cases;
mod cluster;
pub mod enumeration;
mod live;
mod reader;
mod report;
mod schedule;
mod snapshot;
pub mod states;

use std::ops::Range;
use std::sync::Arc;

pub use cluster::Backend;
use cluster::TestCluster;
use reader::{Habits, Operator, Outcome};
pub use report::Meaning;
use report::Report;
use snapshot::{Server, Snapshot, Values};

const ROUNDS: usize = 5;
/// The most diagnoses in a round, if each one asks for more input.
const REQUESTS: usize = 4;

#[derive(Debug, Default, Clone)]
pub struct LoopResult {
    had_outage: bool,
    /// Every key had a copy before the advice.
    is_recoverable: bool,
    /// Clients read every key with its [required](Snapshot::required) value or a newer one.
    pub has_recovered: bool,
    steps: usize,
    warnings: usize,
    /// The number of plans that a check ended.
    stops: usize,
    /// The number of stops although the cluster was [harmless](Snapshot::is_harmless).
    needless_stops: usize,
    /// The last plan stopped because two masters have diverged, which no plan can merge.
    needs_merge: bool,
    announced_losses: usize,
    pub silent_losses: usize,
    /// The number of keys that had a copy, and are now only in the backups that the text asked for.
    only_in_backups: usize,
    /// The number of keys that had a copy, and are now on no node and in no such backup.
    erased: usize,
}

/// Returns the seeds in `ADVICE_SEEDS`, or else `default`.
fn seeds(default: Range<u64>) -> Range<u64> {
    std::env::var_os("ADVICE_SEEDS").map_or(default, |text| {
        let (from, to) = text.to_str().unwrap().split_once("..").expect("a range such as 0..50");
        from.parse().unwrap()..to.parse().unwrap()
    })
}

/// Runs the loop for the seeds in `ADVICE_SEEDS`, or else for `default`. Panics if a step loses a
/// value unannounced, if a harmless cluster is stopped, or if less than 90 % of the recoverable
/// clusters that need no merge recover.
pub fn check(default: Range<u64>, versions: &[(&'static str, Backend<'_>)]) {
    let seeds = seeds(default);
    let results: Vec<LoopResult> = seeds.clone().map(|seed| run_seed(seed, versions)).collect();

    let sum = |value: fn(&LoopResult) -> usize| results.iter().map(value).sum::<usize>();
    let recoverable = sum(|it| it.is_recoverable.into());
    let recovered = sum(|it| (it.is_recoverable && it.has_recovered).into());
    let outages = sum(|it| (it.is_recoverable && it.had_outage).into());
    let silent = sum(|it| it.silent_losses);
    println!(
        "seeds {seeds:?}: {recovered} of {recoverable} recoverable clusters recovered ({} of \
         {outages} with an outage); {} steps, {} plans stopped by a check, {} with an accepted loss, {} announced losses, {silent} silent ones",
        sum(|it| (it.is_recoverable && it.had_outage && it.has_recovered).into()),
        sum(|it| it.steps),
        sum(|it| it.stops),
        sum(|it| it.warnings),
        sum(|it| it.announced_losses),
    );
    assert_eq!(silent, 0, "values were lost without a warning");
    assert_eq!(sum(|it| it.needless_stops), 0, "a harmless cluster was stopped");

    let diverged = sum(|it| (it.is_recoverable && !it.has_recovered && it.needs_merge).into());
    println!("{diverged} clusters were stopped because any repair would erase a master's writes");
    assert!(sum(|it| it.steps) > 0 && recovered * 10 >= (recoverable - diverged) * 9);
}

pub fn run_seed(seed: u64, versions: &[(&'static str, Backend<'_>)]) -> LoopResult {
    let (version, backend) = versions[seed as usize % versions.len()];
    let (mut cluster, before) = schedule::broken_cluster(seed, version, backend);
    let result = repair(&mut cluster, before, seed / versions.len() as u64);
    println!("== seed {seed}, {version}: {result:?}");
    if result.silent_losses + result.needless_stops > 0 || !result.has_recovered {
        println!("{}", cluster.log);
    }
    result
}

/// Follows the advice until there is no more. `style` selects the input that the operator pastes.
fn repair(cluster: &mut TestCluster<'_>, mut now: Snapshot, style: u64) -> LoopResult {
    cluster.read_disks(&mut now);
    let mut repair = Repair::new(cluster, now, Habits::default());
    for round in 0..ROUNDS {
        let servers = &repair.now.servers;
        let is_partial = round == 0 && style % 4 >= 2;
        let input = match style % 4 {
            2 if is_partial => servers[style as usize / 4 % servers.len()].pasted(false),
            3 if is_partial => {
                let Server { host, port, .. } = servers[0];
                let check = format!("redis-cli --cluster check {host}:{port}");
                repair.cluster.run(&[check]).remove(0)
            }
            style => servers.iter().map(|server| server.pasted(style == 1)).collect(),
        };
        if !repair.round(input, &Report::of) && !is_partial {
            break;
        }
    }
    repair.finish()
}

/// Returns the report on an input.
type Adviser<'a> = &'a dyn Fn(&mut TestCluster<'_>, &str) -> Arc<Report>;

/// A repair in progress.
struct Repair<'a, 'b> {
    cluster: &'a mut TestCluster<'b>,
    habits: Habits,
    now: Snapshot,
    required: Values,
    /// The newest values before the advice.
    initial: Values,
    backups: Vec<Values>,
    previous_report: Arc<Report>,
    result: LoopResult,
}

impl<'a, 'b> Repair<'a, 'b> {
    fn new(cluster: &'a mut TestCluster<'b>, now: Snapshot, habits: Habits) -> Self {
        cluster.log += &now.describe();
        let result = LoopResult {
            had_outage: now.has_outage(),
            is_recoverable: !now.newest().contains(&0),
            ..LoopResult::default()
        };
        Repair {
            cluster,
            habits,
            required: now.required(),
            initial: now.newest(),
            now,
            backups: Vec::new(),
            previous_report: Arc::default(),
            result,
        }
    }

    /// Follows the advice on `input`. Returns false if there was nothing new to do.
    fn round(&mut self, mut input: String, adviser: Adviser<'_>) -> bool {
        for _ in 0..REQUESTS {
            let report = adviser(self.cluster, &input);
            if report.printed == self.previous_report.printed {
                return false;
            }
            let entries = input.lines().filter(|line| line.contains(['$', '@']));
            self.cluster.log.extend(entries.map(|line| format!("  | {line}\n")));
            self.cluster.log += &report.printed;

            let outcome = Operator::follow(self.cluster, &self.now, &input, &report, self.habits);
            self.previous_report = report;
            self.backups.extend_from_slice(&outcome.backups);
            self.result.steps += outcome.steps;
            self.result.stops += usize::from(outcome.was_stopped);
            self.result.needless_stops +=
                usize::from(outcome.was_stopped && self.now.is_harmless());
            self.result.needs_merge = outcome.has_saved_writes;
            if outcome.steps > 0 {
                self.judge(&outcome);
                return true;
            }
            if outcome.more_input.is_empty() {
                return false;
            }
            input += &outcome.more_input;
        }
        false
    }

    fn judge(&mut self, outcome: &Outcome) {
        let after = self.cluster.observe();
        let (announced, silent): (Vec<_>, Vec<_>) = after
            .lost_since(&self.now, &self.required)
            .into_iter()
            .partition(|(key, value)| outcome.announces(*key, *value));
        let was_warned =
            outcome.floors.iter().zip(self.now.newest()).any(|(floor, value)| *floor < value);
        self.result.warnings += usize::from(was_warned);
        self.result.announced_losses += usize::from(!announced.is_empty());
        self.result.silent_losses += usize::from(!silent.is_empty());
        self.cluster.log += &format!(
            "=> {} keys lost as announced, {} silently\n{}",
            announced.len(),
            silent.len(),
            after.describe()
        );
        self.now = after;
    }

    fn finish(mut self) -> LoopResult {
        for (key, value) in self.now.newest().into_iter().enumerate() {
            if value > 0 || self.initial[key] == 0 {
                continue;
            }
            if self.backups.iter().any(|backup| backup[key] > 0) {
                self.result.only_in_backups += 1;
            } else {
                self.result.erased += 1;
            }
        }
        LoopResult { has_recovered: self.now.serves(&self.required), ..self.result }
    }
}
