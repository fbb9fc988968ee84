//! `sim fuzz --survive` fails for exactly the faults that the specification predicts.

use rayon::prelude::*;
use serde_json::Value;

use crate::fuzz::single_faults::summary;
use crate::support::project::{Project, unwrapped};
use crate::support::size::extended;
use crate::textbook::oracle::{self, Domain, Layout, Outcome};
use crate::textbook::{VERSIONS, random_layout, scenario};

const RATES: [u32; 5] = [1, 5, 16, 20, 100];

#[derive(Clone, Copy)]
struct Search<'a> {
    layout: &'a Layout,
    version: &'a str,
    timeout_ms: u64,
    rate: u32,
    is_persistent: bool,
}

fn is_sound(layout: &Layout) -> bool {
    layout.domains().iter().all(|lost| layout.predict(lost) == Outcome::Recovers)
}

impl Search<'_> {
    fn scenario(self) -> String {
        let Search { layout, version, timeout_ms, rate, is_persistent } = self;
        // The limit allows for detection and two election retries.
        let limit = 10 * timeout_ms + 8_000;
        let promise = format!("expect workload app longest-outage-ms < {limit}");
        format!(
            "{}config.cluster-node-timeout = {timeout_ms}\nconfig.appendonly = {is_persistent}\n\
             workload = [{{ name = 'app', rate = {rate}, keys = 200, started = true }}]\n",
            scenario(layout, version, &[&promise])
        )
    }

    /// Returns the results on which the search disagrees with the oracle.
    fn disagreements(self) -> Vec<String> {
        let text = self.scenario();
        let summary = summary_of(&text);

        let mut wrong = Vec::new();
        for lost in self.layout.domains() {
            let result = record_of(&lost, &summary);
            let recovers = self.layout.predict(&lost) == Outcome::Recovers;
            if result["failed_promises"][0].is_null() != recovers {
                wrong.push(format!("the loss: {result}"));
            }

            let restart = &result["restart"];
            let loses_writes = self.layout.restart_loses_data(&lost, self.is_persistent);
            if (restart["lost_writes"] != 0) != loses_writes
                || restart["failed_promises"][0].is_string()
            {
                wrong.push(format!("the restart: {result}"));
            }
        }

        for cut in summary["partial_cuts"].as_array().unwrap() {
            let recovers = self.layout.serves_despite_cut(&ports(&cut["from"]), &ports(&cut["to"]));
            if cut["awaits_heal"] == recovers {
                wrong.push(format!("the cut: {cut}"));
            }
        }

        if (summary["verdict"] == "passed") != is_sound(self.layout) {
            wrong.push(format!("the verdict: {}", summary["verdict"]));
        }
        wrong.iter().map(|result| format!("{result} in\n{text}")).collect()
    }

    /// Like [`Search::disagreements`], but for writes that all replicas have confirmed. Only the loss
    /// of all copies, or a master that restarts empty, can take them.
    fn data_disagreements(self) -> Vec<String> {
        let replicas = self.layout.nodes.len() / self.layout.shards - 1;
        let text = self.scenario().replace("started", &format!("wait = {replicas}, started"));
        let (before, limit) = text.split_once("longest-outage-ms").unwrap();
        let text = format!("{before}lost = 0{}", &limit[limit.find('"').unwrap()..]);
        let summary = summary_of(&text);

        let mut wrong = Vec::new();
        for lost in self.layout.domains() {
            let result = record_of(&lost, &summary);
            let loses_shard = self.layout.predict(&lost) == Outcome::LosesShard;
            let restart_loses = self.layout.restart_loses_data(&lost, self.is_persistent);
            if result["failed_promises"][0].is_string() != loses_shard
                || result["restart"]["failed_promises"][0].is_string() != restart_loses
            {
                wrong.push(format!("{result} in\n{text}"));
            }
        }

        let cuts = summary["partial_cuts"].as_array().unwrap().iter();
        let failing = cuts.filter(|cut| cut["failed_promises"][0].is_string());
        wrong.extend(failing.map(|cut| format!("{cut} in\n{text}")));
        wrong
    }
}

fn summary_of(scenario: &str) -> Value {
    summary(&Project::with(&[("a.toml", scenario)]), extended("-j 1 --runs 1", "-j 1"))
}

fn record_of<'a>(domain: &Domain, summary: &'a Value) -> &'a Value {
    let (kind, name) = domain.name.split_once(' ').unwrap_or(("node", &domain.name));
    let mut results = summary["domains"].as_array().unwrap().iter();
    results
        .find(|result| result["kind"] == kind && result["name"].as_str().unwrap().ends_with(name))
        .unwrap()
}

fn ports(names: &Value) -> Vec<u16> {
    let names = names.as_array().unwrap().iter().map(|name| name.as_str().unwrap());
    names.map(|name| name.rsplit(':').next().unwrap().parse::<u16>().unwrap()).collect()
}

/// Returns a search at Redis's defaults for each of the ordinary clusters.
fn ordinary(table: &[Layout]) -> impl Iterator<Item = Search<'_>> {
    table.iter().zip(VERSIONS.into_iter().cycle()).take(extended(8, 9)).map(|(layout, version)| {
        Search { layout, version, timeout_ms: 15_000, rate: 5, is_persistent: false }
    })
}

#[test]
#[ignore = "slow"]
fn the_ordinary_clusters_match_the_specification() {
    for search in ordinary(&oracle::table()) {
        let search = Search { timeout_ms: extended(2_000, search.timeout_ms), ..search };
        assert_eq!(search.disagreements().join("\n"), "");
    }
}

#[test]
#[ignore = "slow"]
fn the_headline_names_a_domain_that_the_cluster_needs() {
    for search in ordinary(&oracle::table()) {
        let project = Project::with(&[("a.toml", &search.scenario())]);
        let screen = unwrapped(project.sim("fuzz a.toml --survive --runs 1")).stdout;
        let (headline, _) = screen.split_once(" expect").unwrap();
        if is_sound(search.layout) {
            assert!(
                headline
                    .starts_with("LOSES WRITES if a master restarts at once, but no promise is"),
                "{screen}"
            );
            continue;
        }

        assert!(
            headline.starts_with("FAILED: the cluster does not survive the loss of"),
            "{screen}"
        );
        let domains = search.layout.domains();
        let named = domains.iter().find(|domain| headline.ends_with(&domain.name)).expect(headline);
        assert_ne!(search.layout.predict(named), Outcome::Recovers, "{screen}");
    }
}

/// `min-replicas-max-lag` is longer than five of these node timeouts.
#[test]
#[ignore = "slow"]
fn a_master_that_is_cut_from_its_replicas_refuses_writes() {
    let layout = &Layout { min_replicas_to_write: 1, ..Layout::new(3, 2) };
    assert!(!layout.serves_despite_cut(&[7000], &[7002, 7003, 7004, 7005, 7006, 7007, 7008]));
    let search =
        Search { layout, version: VERSIONS[0], timeout_ms: 1_000, rate: 5, is_persistent: true };
    assert_eq!(search.disagreements().join("\n"), "");
}

/// Returns as many sound placements as unsound ones.
fn random_placements() -> Vec<Layout> {
    let mut layouts = Vec::new();
    for wants_sound in [true, false] {
        let all = (5_000..).map(random_layout).filter(|layout| is_sound(layout) == wants_sound);
        layouts.extend(all.take(extended(1, 100)));
    }
    layouts
}

#[test]
#[ignore = "slow"]
fn random_placements_keep_the_data_that_the_specification_predicts() {
    let layouts = random_placements();
    let searches = layouts.par_iter().enumerate().step_by(extended(1, 5)).map(|(index, layout)| {
        let version = VERSIONS[index % 3];
        Search { layout, version, timeout_ms: 2_000, rate: 5, is_persistent: index % 2 == 0 }
    });
    let wrong: Vec<_> = searches.flat_map(Search::data_disagreements).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "slow"]
fn random_placements_match_the_specification() {
    let layouts = random_placements();

    // Each placement runs with and without persistence, and a sound one at more rates.
    let mut searches = Vec::new();
    for (index, layout) in layouts.iter().enumerate() {
        let runs = if is_sound(layout) { extended(3, RATES.len()) } else { 2 };
        for run in 0..runs {
            searches.push(Search {
                layout,
                version: VERSIONS[index % 3],
                timeout_ms: if index % 5 == 4 { 15_000 } else { 2_000 },
                rate: RATES[(index + run) % RATES.len()],
                is_persistent: run % 2 == 1,
            });
        }
    }
    let wrong: Vec<_> = searches.into_par_iter().flat_map(Search::disagreements).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
