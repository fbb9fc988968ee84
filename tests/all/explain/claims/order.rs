//! The order, the sides, the slots and the repairs in an opening, held against the times of the
//! steps, the logs and the listings.

use std::collections::BTreeSet;

use rayon::prelude::*;
use sim_core::{RngPurpose, Seed};

use super::evidence::{Evidence, KEY_SLOTS, LogLine, logs, records};
use super::{Case, PARTIAL_COVERAGE, Phase, matches, on_one_line, phases, ports, seeds};
use crate::support::fault_steps::RandomFaults;
use crate::support::size::{extended, scaled};

/// The microseconds that the rounding of a printed time and a save of nodes.conf can account for.
const TOLERANCE: u64 = 30_000;

/// Each repair, with the phrases that name it.
const REPAIRS: [(&str, &str); 3] =
    [("heal", "healed|restored"), ("resume", "resumed"), ("start", "restarted|came back")];

/// Returns a case with one or two faults. All but the last one are repaired.
fn case(seed: u64) -> Case {
    let mut random = Seed(seed).small_stream(RngPurpose::TestCase, 0, 0);
    let masters = 3 + random.below(3);
    let replicas_each = random.below(4).min(1);
    let nodes = masters * (1 + replicas_each);

    let mut steps = Vec::new();
    let rounds = 1 + random.below(2);
    for round in 1..=rounds {
        let one = 7000 + random.below(masters);
        let other = 7000 + (one - 7000 + 1 + random.below(masters - 1)) % masters;
        let (fault, repair) = match random.below(8) {
            0 => (format!("pause {one}"), format!("resume {one}")),
            1 => (format!("kill {one}"), format!("start {one}")),
            2 => (format!("kill {one} {other}"), format!("start {one} {other}")),
            _ => {
                // Each side starts with one node, so that none is empty.
                let count = 2 + random.below(2);
                let mut sides = vec![String::new(); count as usize];
                for node in 0..nodes {
                    let side = if node < count { node } else { random.below(count) };
                    sides[side as usize] += &format!(" {}", 7000 + node);
                }
                (format!("partition{}", sides.join(" |")), "heal".to_owned())
            }
        };
        steps.extend([fault, format!("wait {}ms", [400, 2_500, 5_000][random.below(3) as usize])]);
        if round < rounds {
            steps.extend([repair, "wait 12s".to_owned()]);
        } else if random.below(4) > 0 {
            steps.push(repair);
        }
    }

    let kind = if random.below(2) == 0 { PARTIAL_COVERAGE } else { "repairs" };
    Case { seed, kind, faults: RandomFaults { masters, replicas_each, timeout_ms: 1_000, steps } }
}

struct Run {
    case: Case,
    /// The first paragraph. Its times count from the first step, which is at time zero.
    headline: String,
    /// The text above the grid.
    screen: String,
    /// The faults and the repairs, with their times.
    steps: Vec<(u64, String)>,
    phases: Vec<Phase>,
    logs: Vec<LogLine>,
    evidence: Evidence,
}

/// Returns the time that a sentence states, in microseconds.
fn stated_time(sentence: &str) -> Option<u64> {
    let found = matches(r" (?:at|after) (\d+)\.(\d\d) s", sentence).pop()?;
    Some(found.concat().parse::<u64>().unwrap() * 10_000)
}

/// Returns the time of a query for the state before a step.
fn before(at: u64) -> u64 {
    at.saturating_sub(60_000).max(1)
}

impl Run {
    fn of(case: Case) -> Run {
        let project = case.project(&[], &[case.last_wait()]);
        let output = project.sim("timeline a.toml").stdout;
        let (screen, _) = output.split_once("\nSeconds since").unwrap();
        assert!(screen.lines().count() <= 20, "{screen}");

        let mut steps = Vec::new();
        for record in records(&project, "").iter().filter(|record| record["type"] == "step") {
            let text = record["text"].as_str().unwrap();
            if !text.starts_with("wait") {
                steps.push((record["at_us"].as_u64().unwrap(), text.to_owned()));
            }
        }
        let times = Vec::from_iter(steps.iter().map(|&(at, _)| before(at)));
        Run {
            headline: on_one_line(screen.split("\n\n").next().unwrap()),
            screen: on_one_line(screen),
            steps,
            phases: phases(&project, "").unwrap(),
            logs: logs(&project),
            evidence: Evidence::collect(&case, &case.last_wait(), &times),
            case,
        }
    }

    fn sentences(&self) -> impl Iterator<Item = &str> {
        self.headline.split(". ")
    }

    fn is_abridged(&self) -> bool {
        self.headline.contains("Not shown here")
    }

    fn false_claims(&self) -> Vec<String> {
        [self.order(), self.repairs(), self.sides(), self.slots()].concat()
    }

    /// A failover states no time, so it needs a promotion that follows the previous sentence.
    fn order(&self) -> Vec<String> {
        let mut now = 0;
        for sentence in self.sentences() {
            let mut times = Vec::from_iter(stated_time(sentence).map(Some));
            for found in matches(r"^([\d, and]+) replaced ", sentence) {
                times.extend(ports(found[0]).into_iter().map(|winner| {
                    let mut lines = self.logs.iter().filter(|line| line.at + TOLERANCE >= now);
                    let won = lines.find(|line| line.node == winner && line.text.contains("won"));
                    won.map(|line| line.at)
                }));
            }
            if times.iter().any(|time| time.is_none_or(|time| time + TOLERANCE < now)) {
                return vec![format!("`{sentence}` is out of order")];
            }
            now = times.into_iter().flatten().fold(now, u64::max);
        }
        Vec::new()
    }

    fn repairs(&self) -> Vec<String> {
        let mut errors = Vec::new();
        for (at, step) in self.steps.iter().filter(|_| !self.is_abridged()) {
            let Some((_, words)) = REPAIRS.iter().find(|(verb, _)| step.starts_with(verb)) else {
                continue;
            };
            let is_in_outage = self.phases.iter().any(|phase| phase.from < *at && *at <= phase.to);
            let is_named = self.sentences().any(|sentence| {
                !matches(words, sentence).is_empty()
                    && stated_time(sentence).is_some_and(|time| time.abs_diff(*at) <= TOLERANCE)
            });
            if is_in_outage && !is_named {
                errors.push(format!("`{step}` at {at} is missing"));
            }
        }
        errors
    }

    fn sides(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let mut has_majority_side = false;
        for (at, step) in self.steps.iter().filter(|(_, step)| step.starts_with("partition")) {
            let listings = &self.evidence.listings[&before(*at)];
            let mut sides = BTreeSet::new();
            for nodes in step.split('|').map(ports) {
                let masters = nodes.iter().filter(|&&node| listings.has_slots(node)).count();
                sides.insert((masters, nodes.len(), if nodes.len() > 4 { vec![] } else { nodes }));
            }
            let has_majority =
                sides.iter().any(|(masters, ..)| 2 * masters > self.case.faults.masters as usize);
            has_majority_side |= has_majority;

            let mut sentences = self.sentences().skip_while(|sentence| {
                let is_split = sentence.contains("was split") || sentence.contains("was cut off");
                !is_split || stated_time(sentence).unwrap_or(0).abs_diff(*at) > TOLERANCE
            });
            let is_right = match sentences.next().map(|one| (one, one.split_once(" into "))) {
                None => self.is_abridged(),
                Some((sentence, None)) => {
                    let is_alone = sides.iter().any(|(.., nodes)| *nodes == ports(sentence));
                    is_alone && sides.len() == 2 && has_majority
                }
                Some((_, Some((_, text)))) => {
                    let is_denied = sentences.next().is_some_and(|next| next.contains("No side"));
                    named_sides(text) == sides && is_denied != has_majority
                }
            };
            if !is_right {
                errors.push(format!("the sides at {at} are {sides:?}"));
            }
        }
        if self.screen.contains("majority side") && !has_majority_side {
            errors.push("no side has a majority".to_owned());
        }
        errors
    }

    fn slots(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let shards = self.evidence.listings[&before(0)].slot_ranges();
        let mut affected = BTreeSet::new();
        let mut down_at_end = Vec::new();
        for sentence in self.sentences().filter(|sentence| !sentence.contains("throughout")) {
            let Some(found) =
                matches(r"(?i)(service returned|no slots were|slots [-\d, and]+ were)", sentence)
                    .pop()
            else {
                continue;
            };
            let mut ranges = Vec::from_iter(
                matches(r"(\d+)-(\d+)", found[0])
                    .iter()
                    .map(|ends| ends[0].parse::<u16>().unwrap()..=ends[1].parse().unwrap()),
            );
            if ranges.is_empty() {
                ranges.push(0..=16_383);
            }
            let is_named = |slot: &u16| ranges.iter().any(|range| range.contains(slot));
            affected.extend(ranges.iter().cloned().flatten());
            if shards.iter().any(|(first, last)| is_named(first) != is_named(last)) {
                errors.push(format!("`{sentence}` divides one of {shards:?}"));
            }

            // Only some clients are affected if a scope precedes the slots.
            if sentence.contains("when the run ended") {
                let is_for_all = sentence.starts_with(found[0]);
                down_at_end.extend(ranges.into_iter().map(|range| (range, is_for_all)));
            }
        }

        for (slot, nodes) in KEY_SLOTS.iter().zip(&self.evidence.writable) {
            let is_wrong = match down_at_end.iter().find(|(range, _)| range.contains(slot)) {
                Some(&(_, is_for_all)) => is_for_all && !nodes.is_empty(),
                None => nodes.is_empty() && !down_at_end.is_empty(),
            };
            if is_wrong {
                errors.push(format!("slot {slot} is writable on {nodes:?}"));
            }
        }

        for found in matches(r"(\d+)% of the slots", &self.headline) {
            let share = ((16_384 - affected.len()) as f64 / 163.84).round();
            let claimed: f64 = found[0].parse().unwrap();
            if claimed > share || claimed < share && !self.is_abridged() {
                errors.push(format!("the other slots are {share}%"));
            }
        }
        errors
    }
}

/// Returns the number of masters and of nodes on each side, and the nodes if they are listed.
fn named_sides(text: &str) -> BTreeSet<(usize, usize, Vec<u16>)> {
    let sides = matches(r"(?:(\d+) nodes|([\d, and]+)) \((\d+) masters?\)", text);
    let parse = |side: &Vec<&str>| {
        let nodes = ports(side[1]);
        (side[2].parse().unwrap(), side[0].parse().unwrap_or(nodes.len()), nodes)
    };
    sides.iter().map(parse).collect()
}

fn check_all(seeds: std::ops::Range<u64>) {
    let check = |seed| {
        let run = Run::of(case(seed));
        let errors = run.false_claims();
        let steps = &run.case.faults.steps;
        (!errors.is_empty()).then(|| format!("{seed}: {steps:?}\n{}\n{errors:?}\n", run.headline))
    };
    let errors: Vec<String> = seeds.into_par_iter().filter_map(check).collect();
    assert!(errors.is_empty(), "{} openings are false:\n{}", errors.len(), errors.join("\n"));
}

#[test]
fn a_few_runs_are_told_in_order() {
    check_all(0..scaled(1, 3));
}

#[test]
#[ignore = "slow"]
fn any_partition_and_repair_is_told_in_order() {
    check_all(seeds(extended(10, 1_000)));
}

#[test]
#[ignore = "slow"]
fn a_slot_that_only_its_former_master_refuses_is_not_down_for_all() {
    let run = Run::of(case(1_438));
    assert_eq!(run.false_claims(), [""; 0], "{}", run.headline);
    assert!(run.headline.contains("For clients that stayed with their nodes"), "{}", run.headline);
}

#[test]
#[ignore = "slow"]
fn false_claims_about_order_sides_slots_and_repairs_are_found() {
    let split = ["partition 7000 7004 | 7001 7005 | 7002 7003", "wait 4s", "heal"];
    let quorum = ["kill 7000 7001", "wait 4s", "start 7000", "wait 9s"];
    let shard = ["kill 7002 7005", "wait 4s"];
    let election = "7004 replaced 7001 by election. ";
    for (steps, truth, lie) in [
        (&split[..], "The partition healed after 4.00 s. ", ""),
        (&split, "7000 and 7004 (1 master)", "7000 and 7004 (2 masters)"),
        (&split, "7001 and 7005 (", "7001 and 7003 ("),
        (&split, "No side had a majority of the masters. ", ""),
        (&quorum, "7000 was restarted", &format!("{election}7000 was restarted")),
        (&shard, "Slots 10923-16383 were", "No slots were"),
        (&shard, "67%", "33%"),
    ] {
        let steps = steps.iter().map(|&step| step.to_owned()).collect();
        let faults = RandomFaults { masters: 3, replicas_each: 1, timeout_ms: 1_000, steps };
        let mut run = Run::of(Case { seed: 0, kind: PARTIAL_COVERAGE, faults });
        assert_eq!(run.false_claims(), [""; 0], "{}", run.headline);

        run.headline = run.headline.replace(truth, lie);
        assert!(!run.false_claims().is_empty(), "{}", run.headline);
    }
}
