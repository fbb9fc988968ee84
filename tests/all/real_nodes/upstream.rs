//! Runs the scenarios in `tests/data/version_rules` on real servers, which confirms that they describe
//! the real behaviour.

use sim_core::Version;
use sim_runner::{Options, Silence};
use sim_scenario::step::Step;
use sim_servers::virtual_time::{self, Servers};

use crate::model::upstream::{Case, cases};
use crate::real_nodes::servers;

/// Returns the versions that the nodes of a case start with or are upgraded to.
fn versions(case: &Case) -> impl Iterator<Item = Version> {
    let upgrades = case.plan.steps.iter().filter_map(|planned| match planned.step {
        Step::Upgrade(_, version) => Some(version),
        _ => None,
    });
    case.plan.nodes.iter().map(|node| node.config.version).chain(upgrades)
}

/// A case needs a program for each of its versions in `REAL_SERVERS`. To save time, only a sample
/// of the cases runs unless `ALL_UPSTREAM_CASES` is set.
#[test]
#[ignore = "real servers"]
fn real_servers_behave_as_the_scenarios_expect() {
    let programs = servers();
    let probe = |path| Version::named(Servers::single(path).unwrap().version()).unwrap();
    let available: Vec<Version> = programs.iter().map(|path| probe(path)).collect();
    let labelled = programs.iter().enumerate().map(|(at, path)| (format!("s{at}"), path.clone()));
    let labelled: Vec<_> = labelled.collect();
    let stride = if std::env::var_os("ALL_UPSTREAM_CASES").is_some() { 1 } else { 6 };
    let (cases, mut count, mut mismatches) = (cases(), 0, Vec::new());
    for (program, &version) in programs.iter().zip(&available) {
        let servers = Servers::new(program, &labelled).unwrap();
        let is_possible = |case: &&Case| {
            // A patch release stands in for its series, unless the file tells them apart.
            let stands_for = |real: Version, wanted: Version| {
                real == wanted
                    || !case.depends_on_patch && Version::named(real.series_name()) == Some(wanted)
            };
            stands_for(version, case.version)
                && versions(case)
                    .all(|wanted| available.iter().any(|&real| stands_for(real, wanted)))
        };
        for case in cases.iter().filter(is_possible).step_by(stride) {
            count += 1;
            match virtual_time::run(&case.plan, &servers, &Options::default(), &mut Silence) {
                Ok(run) => mismatches.extend(case.mismatch(&run.summary)),
                Err(error) => mismatches.push(format!("{}: {error}", case.name)),
            }
        }
    }
    assert!(count > 0, "no scenario matches the servers");
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
