//! Checks what `sim fuzz` prints about its findings against `sim run`, and against nothing else.

use std::collections::BTreeSet;

use rayon::prelude::*;
use sim_fuzz::trial::{self, Experiment};
use toml::{Table, Value};

use crate::support::project::Project;

const FIRST_SEED: u64 = 84_000_000;

/// A saved finding: a scenario, and the claims in its header.
struct Claims {
    text: String,
    scenario: Table,
    project: Project,
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

/// Parses `3 of 8`.
fn ratio(text: &str) -> (usize, u64) {
    let words: Vec<&str> = text.split([' ', '.', ',']).collect();
    (words[0].parse().expect(text), words[2].parse().expect(text))
}

/// Parses a duration such as `1m30.5s`, `2.53 s` or `2 min 3 s`.
fn seconds(text: &str) -> f64 {
    let text = text.replace(' ', "");
    let numbers = text.split(char::is_alphabetic).filter(|part| !part.is_empty());
    let units = text.split(|c: char| !c.is_alphabetic()).filter(|part| !part.is_empty());
    let scale = |unit| match unit {
        "us" | "µs" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "m" | "min" => 60.0,
        _ => panic!("{text}"),
    };
    numbers.zip(units).map(|(number, unit)| number.parse::<f64>().unwrap() * scale(unit)).sum()
}

/// Returns each `invariant: message` in the output of `sim run --check`.
fn violations(output: &str) -> BTreeSet<String> {
    let parse = |line: &str| {
        let (invariant, rest) = line.split_once(" is violated at ")?;
        let message = rest.split_once(": ")?.1;
        Some(format!(
            "{invariant}: {}",
            message.rsplit_once(" (7").map_or(message, |(text, _)| text)
        ))
    };
    output.lines().filter_map(parse).collect()
}

impl Claims {
    fn of(text: &str) -> Claims {
        Claims {
            text: text.to_owned(),
            scenario: text.parse().unwrap(),
            project: Project::with(&[]),
        }
    }

    fn lines(&self, prefix: &str) -> impl Iterator<Item = &str> {
        self.text.lines().filter_map(move |line| line.strip_prefix("# ")?.strip_prefix(prefix))
    }

    fn run(&self, scenario: &Table, args: &str) -> String {
        self.project.write("a.toml", &scenario.to_string());
        self.project.sim(format!("run a.toml --check {args}").trim()).stderr
    }

    fn title(&self) -> &str {
        self.scenario["title"].as_str().unwrap()
    }

    fn fails(&self, scenario: &Table, args: &str) -> bool {
        violations(&self.run(scenario, args)).contains(self.title())
    }

    /// Returns the claims that `sim run` contradicts.
    fn false_claims(&self) -> Vec<String> {
        let replay = self.run(&self.scenario, "");
        let mut wrong = Vec::new();

        let others = self.lines("Also violates ").map(|line| line.trim_end_matches('.'));
        let claimed: BTreeSet<String> = others.chain([self.title()]).map(str::to_owned).collect();
        if claimed != violations(&replay) {
            wrong.push(format!("the violations are {:?}", violations(&replay)));
        }
        if !self.has_harm(&replay) {
            wrong.push(format!("the harm differs: {replay}"));
        }
        wrong.extend(self.needless_steps());
        wrong.extend(self.wrong_counts());
        wrong
    }

    fn has_harm(&self, replay: &str) -> bool {
        let lost = between(replay, "acknowledged writes lost: ", ",");
        let outage = between(replay, "some slots were not served for ", "\n");
        let Some(claim) = self.lines("The replay ").next() else {
            return lost.or(outage).is_none();
        };
        if let Some(count) = between(claim, "loses ", " write") {
            return lost == Some(count);
        }
        let Some((claimed, _)) = claim.split_once(" of downtime") else {
            // `sim run` has no figure for the time with two masters.
            return claim.starts_with("has two masters");
        };

        let Some(outage) = outage else { return false };
        let claimed = seconds(claimed.rsplit(' ').next().unwrap());
        let actual = seconds(outage.split(',').next().unwrap());
        // The claim has tenths of a second. `sim run` prints three digits, or minutes and seconds.
        let is_close = if outage.contains(" min") {
            (actual..actual + 1.0).contains(&claimed)
        } else {
            (claimed - actual).abs() <= 0.1 + actual * 0.005
        };
        is_close && claim.starts_with("ends in an outage") == outage.ends_with("still are not")
    }

    fn needless_steps(&self) -> Vec<String> {
        let steps = self.scenario["script"]["steps"].as_array().unwrap();
        let ending = if self.scenario.contains_key("workload") { 3 } else { 2 };

        let mut needless = Vec::new();
        for index in 0..steps.len() - ending {
            let mut shorter = self.scenario.clone();
            let step = shorter["script"]["steps"].as_array_mut().unwrap().remove(index);
            if self.fails(&shorter, "") {
                needless.push(format!("{step} is needless"));
            }
        }
        needless
    }

    fn wrong_counts(&self) -> Vec<String> {
        let counts = self.lines("Fails with ").next().unwrap();
        let mut experiments = vec![(ratio(counts), String::new())];
        if let Some((_, change)) = counts.split_once("; ") {
            let (rules, count) = change.split_once(", ").unwrap();
            let rules: Vec<_> =
                rules.split('`').skip(1).step_by(2).map(|rule| format!("'{rule}'")).collect();
            experiments.push((ratio(count), format!("--set cluster.rules=[{}]", rules.join(","))));
        }
        for count in self.lines("The model fails with ").flat_map(|line| line.split(", ")) {
            let version = count.rsplit(' ').next().unwrap().trim_end_matches('.');
            experiments.push((ratio(count), format!("--as {version}")));
        }

        let first: u64 =
            between(&self.text, "Fresh seeds start at ", ",").unwrap().parse().unwrap();
        let mut wrong = Vec::new();
        for ((claimed, seeds), args) in experiments {
            let fails = |seed: &u64| self.fails(&self.scenario, &format!("--seed {seed} {args}"));
            let actual = (first..first + seeds).filter(fails).count();
            if actual != claimed {
                wrong.push(format!("{actual} of {seeds} fail with `{args}`, not {claimed}"));
            }
        }
        wrong
    }

    /// Returns true if the fuzzer's experiment takes 1 % more maximum latency for a fix.
    fn is_fixed_by_placebo(&self) -> bool {
        let mut slower = self.scenario.clone();
        let network =
            slower.entry("network").or_insert(Value::Table(Table::new())).as_table_mut().unwrap();
        let latency =
            network.get("latency").map_or("200us..1ms", |latency| latency.as_str().unwrap());
        let (low, high) = latency.split_once("..").unwrap_or((latency, latency));
        let latency = format!("{low}..{:.0}us", seconds(high) * 1.01e6);
        network.insert("latency".to_owned(), latency.into());

        let load = |table: &Table| {
            sim_scenario::load("a.toml", table.to_string().as_bytes(), &[]).unwrap()
        };
        let plan = load(&self.scenario);
        let broken = trial::run_case_to_end(&plan).violations;
        let target = broken.iter().find(|signature| signature.to_string() == self.title()).unwrap();
        Experiment::new(plan, target).compare(&load(&slower)).is_improvement()
    }
}

fn findings(args: &str) -> Vec<String> {
    let project = Project::with(&[]);
    project.sim(&format!("fuzz {args} --out hunt"));
    let folders = std::fs::read_dir(project.path("hunt/findings")).into_iter().flatten();
    folders
        .map(|folder| {
            std::fs::read_to_string(folder.unwrap().path().join("scenario.toml")).unwrap()
        })
        .collect()
}

#[test]
#[ignore = "slow"]
#[allow(clippy::disallowed_methods, reason = "only sets the size of the test")]
fn every_claim_is_true_and_no_placebo_is_a_fix() {
    let wanted = std::env::var("FINDINGS").map_or(2, |count| count.parse().unwrap());
    let size = usize::min(wanted, 25);
    let mut campaigns =
        (FIRST_SEED..).step_by(size).zip(["6.2.3", "redis-8.10", "valkey-9.1"].iter().cycle());

    let mut all = Vec::new();
    while all.len() < wanted {
        let (first, version) = campaigns.next().unwrap();
        all.extend(findings(&format!(
            "--seeds {first}..{} --as {version}",
            first + size as u64 - 1
        )));
    }

    let check = |text: &String| {
        let claims = Claims::of(text);
        let mut wrong = claims.false_claims();
        if claims.is_fixed_by_placebo() {
            wrong.push("a placebo fixes it".to_owned());
        }
        (!wrong.is_empty()).then(|| format!("{text}{wrong:#?}\n"))
    };
    let wrong: Vec<String> = all.par_iter().with_max_len(1).filter_map(check).collect();
    println!("{} of {} findings have a false claim", wrong.len(), all.len());
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "slow"]
fn each_kind_of_false_claim_is_noticed() {
    let project =
        Project::with(&[("a.toml", include_str!("../../data/shrink/needless_step.toml"))]);
    let text = project.sim("fuzz shrink a.toml").stdout;
    assert!(!text.contains("kill 7001") && text.contains("Resembles `forced-failover`"), "{text}");
    assert_eq!(Claims::of(&text).false_claims(), [""; 0]);

    for (truth, lie, complaint) in [
        ("replay loses ", "replay loses 1", "the harm differs"),
        ("# Fails with ", "# Fails with 1", "fail with ``"),
        ("model fails with ", "model fails with 1", "fail with `--as"),
        (
            "# Fails",
            "# Also violates availability: a shard is down.\n# Fails",
            "the violations are",
        ),
        ("  \"wait 2s\"", "  \"after 9s pause 7002 for 1ms\", \"wait 2s\"", "is needless"),
    ] {
        let wrong = Claims::of(&text.replace(truth, lie)).false_claims();
        assert!(wrong.concat().contains(complaint), "{lie}: {wrong:?}");
    }
}
