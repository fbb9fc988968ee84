//! Follows the advice in the enumerated [states](super::states), with each input and at each pace.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use sim_runner::Sink;
use sim_scenario::plan::Plan;

use super::cache::{Cache, normalised};
use super::cluster::{Backend, TestCluster};
use super::reader::Habits;
use super::report::{Meaning, Report};
use super::snapshot::Snapshot;
use super::states::State;
use super::{Adviser, LoopResult, ROUNDS, Repair};

const VERSION: &str = "redis-8.10";
/// One state in this many uses no cache, and has its disks read back.
const AUDIT_INTERVAL: usize = 100;

#[derive(Debug, Clone, Copy)]
struct Variant {
    /// Whether the input has every running node's listing and INFO, instead of one bare listing.
    has_info: bool,
    is_slow: bool,
}

const VARIANTS: [Variant; 4] = [
    Variant { has_info: false, is_slow: false },
    Variant { has_info: true, is_slow: true },
    Variant { has_info: true, is_slow: false },
    Variant { has_info: false, is_slow: true },
];

impl Variant {
    fn habits(self) -> Habits {
        let prefers_last_copy = self.has_info == self.is_slow;
        Habits { is_slow: self.is_slow, prefers_last_copy, skips: None }
    }

    fn input(self, state: &Snapshot) -> String {
        if self.has_info {
            return state.servers.iter().map(|server| server.pasted(true)).collect();
        }
        state.servers[0].listing.clone()
    }

    fn follow(self, mut repair: Repair<'_, '_>, adviser: Adviser<'_>) -> LoopResult {
        for _ in 0..ROUNDS {
            if !repair.round(self.input(&repair.now), adviser) {
                break;
            }
        }
        repair.finish()
    }
}

fn setting(name: &str) -> Option<usize> {
    std::env::var_os(name).map(|text| text.to_str().unwrap().parse().expect("a number"))
}

/// Returns every `stride`th state with its number, or only the one in `ADVICE_STATE`.
fn selection(stride: usize) -> Vec<(usize, State)> {
    let states = State::all();
    match setting("ADVICE_STATE") {
        Some(number) => vec![(number, states[number])],
        None => states.into_iter().enumerate().step_by(stride).collect(),
    }
}

fn assert_reached(state: &State, actual: &Snapshot, cluster: &TestCluster<'_>) {
    assert!(state.matches(actual), "missed {state:?}\n{}{}", cluster.log, actual.describe());
}

fn simulate<'b>(state: &State, model: Backend<'b>) -> (TestCluster<'b>, Snapshot) {
    let mut cluster = state.build(VERSION, "10.0.0", model);
    cluster.go_live();
    let before = cluster.observe();
    assert_reached(state, &before, &cluster);
    (cluster, before)
}

fn print_run(number: usize, state: &State, variant: Variant, result: &LoopResult, log: &str) {
    if result.silent_losses + result.announced_losses + result.needless_stops > 0
        || setting("ADVICE_STATE").is_some()
    {
        println!("== state {number}, {variant:?}: {state:?}: {result:?}\n{log}");
    } else if !result.has_recovered {
        println!("not recovered: state {number}, {variant:?}: {state:?}");
    }
}

/// Prints the totals. Panics on any loss, on a needless stop, or if no advice was followed.
fn conclude(results: &[LoopResult]) {
    let count = |test: fn(&LoopResult) -> bool| results.iter().filter(|run| test(run)).count();
    let recovered = count(|run| run.has_recovered);
    let silent = count(|run| run.silent_losses > 0);
    println!(
        "{recovered} of {} runs recovered ({:.1} %; {} of {} with an outage); {} stopped at a check, \
         {} had an announced loss, {silent} a silent one",
        results.len(),
        100.0 * recovered as f64 / results.len() as f64,
        count(|run| run.had_outage && run.has_recovered),
        count(|run| run.had_outage),
        count(|run| run.stops > 0),
        count(|run| run.announced_losses > 0),
    );
    assert_eq!(silent, 0, "values were lost without a warning");
    // Every state has a best copy, so no warning can justify a loss.
    assert_eq!(count(|run| run.announced_losses > 0), 0, "values were lost");
    assert_eq!(count(|run| run.needless_stops > 0), 0, "a harmless cluster was stopped");
    assert!(count(|run| run.steps > 0) > 0, "no advice was followed");
}

#[derive(Default)]
struct Enumeration {
    reports: Cache<Arc<Report>>,
    /// The results of the later rounds, by the state after the first.
    sequels: Cache<LoopResult>,
    audited_reports: AtomicUsize,
    differing_reports: AtomicUsize,
}

impl Enumeration {
    fn cached_report(&self, cluster: &mut TestCluster<'_>, input: &str) -> Arc<Report> {
        let key = normalised(input);
        self.reports.get(&key).unwrap_or_else(|| {
            let report = Report::of(cluster, input);
            self.reports.insert(&key, Arc::clone(&report));
            report
        })
    }

    fn audited_report(&self, cluster: &mut TestCluster<'_>, input: &str) -> Arc<Report> {
        let report = Report::of(cluster, input);
        if let Some(cached) = self.reports.get(&normalised(input)) {
            self.audited_reports.fetch_add(1, Ordering::Relaxed);
            if !cached.instructions().eq(report.instructions()) {
                self.differing_reports.fetch_add(1, Ordering::Relaxed);
                println!("cached report:\n{}fresh report:\n{}", cached.printed, report.printed);
            }
        }
        report
    }

    fn run_cached(&self, variant: Variant, mut repair: Repair<'_, '_>) -> LoopResult {
        let adviser: Adviser<'_> = &|cluster, input| self.cached_report(cluster, input);
        if !repair.round(variant.input(&repair.now), adviser) {
            return repair.finish();
        }

        let mut key = format!("{variant:?} {:?}", repair.required);
        for server in &repair.now.servers {
            key += &format!("{}{:?}", normalised(&server.pasted(true)), server.values);
        }
        key.extend(repair.now.stopped.iter().map(|node| format!("{:?}", node.values)));

        let first = std::mem::take(&mut repair.result);
        let sequel = self.sequels.get(&key).unwrap_or_else(|| variant.follow(repair, adviser));
        // A loss is always repeated, so that its log is complete.
        if sequel.silent_losses == 0 {
            self.sequels.insert(&key, sequel.clone());
        }
        LoopResult {
            has_recovered: sequel.has_recovered,
            steps: first.steps + sequel.steps,
            stops: first.stops + sequel.stops,
            needless_stops: first.needless_stops + sequel.needless_stops,
            warnings: first.warnings + sequel.warnings,
            announced_losses: first.announced_losses + sequel.announced_losses,
            silent_losses: first.silent_losses + sequel.silent_losses,
            ..first
        }
    }

    fn run_state(
        &self,
        position: usize,
        number: usize,
        state: &State,
        model: Backend<'_>,
    ) -> [LoopResult; 4] {
        let (cluster, mut before) = simulate(state, model);
        let is_audited = position.is_multiple_of(AUDIT_INTERVAL);
        if is_audited {
            cluster.clone().read_disks(&mut before);
            assert_reached(state, &before, &cluster);
        }

        VARIANTS.map(|variant| {
            let mut cluster = cluster.clone();
            let repair = Repair::new(&mut cluster, before.clone(), variant.habits());
            let result = if is_audited {
                variant.follow(repair, &|cluster, input| self.audited_report(cluster, input))
            } else {
                self.run_cached(variant, repair)
            };
            print_run(number, state, variant, &result, &cluster.log);
            result
        })
    }
}

/// Runs every Nth state on the model, where N is `ADVICE_STRIDE` or else `default_stride`.
pub fn check_model(default_stride: usize, model: fn(&Plan, &mut dyn Sink)) {
    let mut states = selection(setting("ADVICE_STRIDE").unwrap_or(default_stride));
    let selected = states.len();
    states.retain(|(_, state)| state.has_running_node());
    let running = states.len();
    states.retain(|(_, state)| state.can_last());

    // The adviser uses Rayon's pool, in which a waiting diagnosis would start other states.
    let enumeration = Enumeration::default();
    let next = AtomicUsize::new(0);
    let work = || {
        let mut results = Vec::new();
        loop {
            let position = next.fetch_add(1, Ordering::Relaxed);
            let Some((number, state)) = states.get(position) else { return results };
            results.extend(enumeration.run_state(position, *number, state, &model));
            if position % 500 == 499 {
                println!("progress: {} of {} states", position + 1, states.len());
            }
        }
    };
    let results: Vec<LoopResult> = thread::scope(|scope| {
        let workers = Vec::from_iter((0..rayon::current_num_threads()).map(|_| scope.spawn(work)));
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });

    let by_state = results.chunks(VARIANTS.len());
    println!(
        "{selected} of {} states: {} have no running node, {} cannot last, {} were run, and {} \
         recovered in all four runs; {} were stopped in some run",
        State::all().len(),
        selected - running,
        running - states.len(),
        states.len(),
        by_state.clone().filter(|runs| runs.iter().all(|run| run.has_recovered)).count(),
        by_state.filter(|runs| runs.iter().any(|run| run.stops > 0)).count(),
    );
    println!(
        "cached {} reports and {} sequels; {} of {} audited reports differed",
        enumeration.reports.count(),
        enumeration.sequels.count(),
        enumeration.differing_reports.into_inner(),
        enumeration.audited_reports.into_inner(),
    );
    conclude(&results);
}

/// Runs the first `ADVICE_STATES` states, or else `default_count`, on real servers. The states
/// take turns with the servers, inputs and paces.
#[cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only real servers need it"))]
pub fn check_servers(default_count: usize, servers: &[(&'static str, Backend<'_>)]) {
    let mut states = selection(1);
    states.retain(|(_, state)| state.has_running_node() && state.can_last());
    states.truncate(setting("ADVICE_STATES").unwrap_or(default_count));

    let mut results = Vec::new();
    for (number, state) in states {
        let variant = VARIANTS[number % VARIANTS.len()];
        let (version, backend) = servers[number / VARIANTS.len() % servers.len()];
        let mut cluster = state.build(version, "127.0.0", backend);
        let mut before = cluster.observe();
        cluster.read_disks(&mut before);
        assert_reached(&state, &before, &cluster);

        let result =
            variant.follow(Repair::new(&mut cluster, before, variant.habits()), &Report::of);
        println!("state {number}, {version}: {result:?}");
        print_run(number, &state, variant, &result, &cluster.log);
        results.push(result);
    }
    conclude(&results);
}

/// Asserts that an operator with a bare listing loses keys silently only by skipping `instruction`.
pub fn assert_needed(instruction: Meaning, state: &State, model: Backend<'_>) {
    let (cluster, before) = simulate(state, model);
    let variant = Variant { has_info: false, is_slow: true };
    for skips in [None, Some(instruction)] {
        let mut cluster = cluster.clone();
        let repair =
            Repair::new(&mut cluster, before.clone(), Habits { skips, ..variant.habits() });
        let result = variant.follow(repair, &Report::of);
        assert_eq!(result.silent_losses > 0, skips.is_some(), "{}", cluster.log);
        assert_eq!(result.has_recovered, skips.is_none(), "{}", cluster.log);
    }
}

/// Asserts that only `dangerous` is stopped, with either input, and that skipping `check` loses its
/// keys silently. `twin` is the same cluster without the danger.
pub fn assert_told_apart(check: Meaning, dangerous: &State, twin: &State, model: Backend<'_>) {
    for (state, is_dangerous) in [(dangerous, true), (twin, false)] {
        let (cluster, before) = simulate(state, model);
        for has_info in [false, true] {
            let input = Variant { has_info, is_slow: false }.input(&before);
            let report = Report::of(&mut cluster.clone(), &input);
            for skips in [None, Some(check)] {
                let mut cluster = cluster.clone();
                let habits = Habits { skips, ..Habits::default() };
                let mut repair = Repair::new(&mut cluster, before.clone(), habits);
                repair.round(input.clone(), &|_, _| Arc::clone(&report));
                let result = repair.finish();
                assert_eq!(result.stops > 0, is_dangerous && skips.is_none(), "{}", cluster.log);
                assert_eq!(
                    result.silent_losses > 0,
                    is_dangerous && skips.is_some(),
                    "{}",
                    cluster.log
                );
            }
        }
    }
}
