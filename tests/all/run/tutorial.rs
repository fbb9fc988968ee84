//! Checks that the simulator reproduces the terminal session of the tutorial line by line.
//!
//! `tests/data/tutorial` contains the tutorial's terminal blocks verbatim. Values that differ
//! between runs are masked: log timestamps and PIDs, the times in CLUSTER NODES, message counters
//! and the build hash.

use std::sync::LazyLock;

use std::collections::VecDeque;

use crate::common;

/// Corrections for commands that have a typo or a different prompt in the tutorial.
const COMMANDS: [(&str, &str); 3] = [
    ("$ redis-server -c -p 7000", "$ redis-cli -c -p 7000"),
    ("> set key value", "127.0.0.1:7000> set key value"),
    ("fabric@cicd:~/redis-6.2.3/7001$ redis-cli -c -p 7000", "$ redis-cli -c -p 7000"),
];

/// Reads the terminal blocks of the tutorial in order.
fn blocks() -> Vec<String> {
    let directory = common::path("tests/data/tutorial");
    let mut paths: Vec<_> =
        std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert_eq!(paths.len(), 22);
    paths.into_iter().map(|path| std::fs::read_to_string(path).unwrap()).collect()
}

/// Masks the parts of a line that differ between runs.
fn mask(line: &str) -> String {
    let line =
        COMMANDS.iter().find(|(typo, _)| *typo == line).map_or(line, |(_, corrected)| corrected);
    let line = line.trim_end();
    if let Some((_, role, _, rest)) = common::log_line(line) {
        let rest: Vec<&str> = rest.split(", ").filter(|part| !part.starts_with("pid=")).collect();
        return format!("PID:{role} DATE {}", rest.join(", "));
    }
    if let Some((name, _)) = line.split_once(':').filter(|_| line.starts_with("cluster_stats_")) {
        return format!("{name}:COUNT");
    }
    if line.starts_with("Redis server v=") {
        return line.split(" build=").next().unwrap().to_owned();
    }
    let words: Vec<&str> = line.split(' ').collect();
    if words.len() >= 8 && words[0].len() == 40 {
        let time = |word: &str| if word == "0" { "0".to_owned() } else { "TIME".to_owned() };
        let masked = [time(words[4]), time(words[5])];
        return [words[..4].join(" "), masked.join(" "), words[6..].join(" ")].join(" ");
    }
    line.to_owned()
}

fn is_command(line: &str) -> bool {
    line.starts_with("$ ") || line.split_once("> ").is_some_and(|(place, _)| place.contains(':'))
}

/// A line of the tutorial that must appear in the transcript.
struct Expected {
    line: String,
    /// Whether the line must immediately follow the previous one.
    adjacent: bool,
}

fn expected() -> Vec<Expected> {
    let mut expected = Vec::new();
    for block in blocks() {
        let mut adjacent = false;
        for line in block.lines().filter(|line| !line.trim().is_empty()) {
            // The tutorial omits the `$` before shell commands and shows only excerpts of logs.
            let typed_plainly = line.starts_with("mkdir ") || line.starts_with("cd ");
            let line = if typed_plainly { format!("$ {line}") } else { mask(line) };
            let may_come_later = typed_plainly || is_command(&line) || line.starts_with("PID:");
            expected.push(Expected { adjacent: adjacent && !may_come_later, line });
            adjacent = true;
        }
    }
    expected
}

/// Describes the first line of the tutorial that is missing from the transcript.
fn first_difference(transcript: &str) -> Option<String> {
    let mut lines: VecDeque<String> =
        transcript.lines().map(mask).filter(|line| !line.trim().is_empty()).collect();
    for (number, Expected { line, adjacent: at_once }) in (1..).zip(expected()) {
        let at = lines.iter().position(|other| *other == line);
        match at {
            Some(at) if at == 0 || !at_once => drop(lines.drain(..=at)),
            _ => {
                let next = lines.front().map_or("", String::as_str);
                return Some(format!("line {number} should be\n  {line}\nbut next is\n  {next}"));
            }
        }
    }
    None
}

static TRANSCRIPT: LazyLock<String> =
    LazyLock::new(|| common::run(&common::load("scenarios/tutorial.toml", &[])).0);

#[test]
fn transcript_matches_the_tutorial() {
    assert_eq!(expected().len(), 307);
    let text = TRANSCRIPT.as_str();
    if let Some(difference) = first_difference(text) {
        panic!(
            "{difference}\n(the scenario may need a new seed: see the ignored test in this file)\n{text}"
        );
    }
}

/// Searches for a seed that reproduces the tutorial, starting with the current one.
///
/// The order of CLUSTER NODES, the duration of the join and the first node to mark a FAIL all
/// depend on the seed. If a change to the simulator alters its random sequence, run `cargo test
/// --release --test all tutorial:: -- --ignored --nocapture`.
#[test]
#[ignore = "slow"]
fn find_a_seed_that_matches_the_tutorial() {
    let current = common::load("scenarios/tutorial.toml", &[]).header.seed.0;
    let fits = |seed: &u64| {
        let plan = common::load("scenarios/tutorial.toml", &[&format!("seed={seed}")]);
        first_difference(&common::try_run(&plan).0).is_none()
    };
    let found = (current..current + 100_000).find(fits);
    println!("seed = {found:?}");
    assert!(found.is_some());
}

#[test]
#[ignore = "slow"]
fn log_timestamps_match_the_tutorial() {
    let text = TRANSCRIPT.as_str();
    for start in
        ["6653:C 27 May 2021 04:44:38.997 # Redis", "6708:C 27 May 2021 04:47:24.165 # Redis"]
    {
        assert!(text.contains(start), "{start}");
    }
    // Later timestamps match only approximately, because the seconds depend on the cluster's
    // timing.
    for minute in ["6708:M 27 May 2021 05:17:4", "6653:M 27 May 2021 05:22:49"] {
        assert!(text.contains(minute), "{minute}");
    }
}
