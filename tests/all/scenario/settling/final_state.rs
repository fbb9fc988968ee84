//! Compares what every node prints after `cluster settles` with what it prints ten node timeouts later.

use rayon::iter::{IntoParallelIterator as _, ParallelIterator as _};
use sim_runner::report::snapshot;
use sim_runner::{Ending, Options, Sink, Summary};
use sim_scenario::plan::Plan;

use crate::support::fault_steps::RandomFaults;
use crate::support::size::{extended, scaled};

const VERSIONS: [&str; 3] = ["6.2.3", "redis-8.10", "valkey-9.1"];

/// Runs a plan on some backend, or returns `None` if that refuses it.
pub type Execute<'a> = &'a dyn Fn(&Plan, &mut dyn Sink) -> Option<Summary>;

#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    Final,
    /// The faults contradict each other, or the backend cannot inject one of them.
    Skipped,
    /// Holds the script and what keeps changing.
    NeverSettles(String),
    /// Holds the scenario and the first line that has changed.
    Changed(String),
}

pub fn check(seed: u64, version: &str, execute: Execute<'_>) -> Verdict {
    let faults = RandomFaults::of(seed);
    let listings =
        ["# listings", "on all cluster nodes", "on all cluster info", "# end"].map(String::from);
    let mut steps = vec!["wait until cluster settles within 20m".to_owned()];
    steps.extend(listings.clone());
    steps.push(format!("wait {}ms", 10 * faults.timeout_ms));
    steps.extend(listings);

    let scenario = faults.scenario(seed, version, &steps);
    let Ok(plan) = sim_scenario::load("a.toml", scenario.as_bytes(), &[]) else {
        return Verdict::Skipped;
    };
    let Ok(run) = snapshot::capture(&plan, |sink| execute(&plan, sink).ok_or(())) else {
        return Verdict::Skipped;
    };
    match (run.summary.ending, run.summary.failure) {
        (Ending::Done, _) => {}
        (Ending::TIMED_OUT, Some(failure)) => {
            return Verdict::NeverSettles(format!("{seed}: {:?}: {}", faults.steps, failure.label));
        }
        _ => return Verdict::Skipped,
    }

    let sections =
        run.text.split("# listings").skip(1).map(|rest| rest.split("# end").next().unwrap());
    let [settled, later] = Vec::from_iter(sections).try_into().unwrap();
    if settled == later {
        return Verdict::Final;
    }
    let lines = settled.lines().zip(later.lines()).find(|(one, other)| one != other);
    Verdict::Changed(format!("{scenario}\n{lines:?}"))
}

/// Prints the exceptions, and asserts that no listing has changed and that most runs were compared.
pub fn assert_final(verdicts: &[Verdict]) {
    let count = |is_match: fn(&Verdict) -> bool| verdicts.iter().filter(|it| is_match(it)).count();
    for verdict in verdicts {
        if let Verdict::NeverSettles(text) | Verdict::Changed(text) = verdict {
            println!("{text}");
        }
    }
    let compared = count(|verdict| *verdict == Verdict::Final);
    let unsettled = count(|verdict| matches!(verdict, Verdict::NeverSettles(_)));
    let changed = count(|verdict| matches!(verdict, Verdict::Changed(_)));
    println!(
        "{compared} final, {changed} changed, {unsettled} never settle, of {}",
        verdicts.len()
    );

    assert_eq!(changed, 0);
    assert!(compared * 4 >= verdicts.len() * 3);
}

fn check_on_model(seeds: std::ops::Range<u64>) {
    let execute = |plan: &Plan, sink: &mut dyn Sink| {
        Some(sim_runner::run(plan, &Options::default(), sink).summary)
    };
    let check_seed = |seed: u64| check(seed, VERSIONS[seed as usize % VERSIONS.len()], &execute);
    assert_final(&seeds.into_par_iter().map(check_seed).collect::<Vec<_>>());
}

#[test]
fn a_few_settled_clusters_do_not_change() {
    check_on_model(0..scaled(2, 49));
}

#[test]
#[ignore = "slow"]
fn packets_that_outlast_their_delay_are_awaited() {
    check_on_model(5_168..5_169);
}

/// `FIRST_SEED` selects other scenarios.
#[test]
#[ignore = "slow"]
#[expect(clippy::disallowed_methods, reason = "the variable only selects the sample")]
fn a_settled_cluster_does_not_change_after_any_fault() {
    let first = std::env::var("FIRST_SEED").map_or(100, |seed| seed.parse().unwrap());
    check_on_model(first..first + extended(147, 1_100));
}
