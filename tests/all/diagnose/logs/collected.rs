//! Turns the log records of a run into the files that an operator would have, and grades the
//! diagnosis of those files.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::diagnose::logs::incidents::{Dice, Member, Staged};
use crate::support::project::Project;

pub struct Collected {
    pub project: Project,
    pub files: Vec<String>,
    /// The name of each member's log.
    pub names: Vec<String>,
    pub has_masters_log: bool,
    pub is_promoted: bool,
}

/// Writes the logs in `records`, the JSON output of `sim run --log all`, with random clock errors
/// and formats. With `has_gaps`, logs may be missing or lack their earlier lines.
fn collect(seed: u64, staged: &Staged, records: &str, has_gaps: bool) -> Collected {
    let dice = &mut Dice(!seed);
    let records: Vec<Value> = records.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    assert_eq!(records.last().unwrap()["ending"], "done", "incident {seed}");
    let count = staged.members.len() as u64;
    let missing: Vec<u64> = (0..dice.pick(&[0, 0, 0, 0, 1, 1, 2]))
        .map(|_| dice.below(count))
        .filter(|_| has_gaps)
        .collect();
    let (is_excerpt, is_skewed, has_zones) = (dice.percent(40), dice.percent(50), dice.percent(30));
    let (style, rotation) = (dice.below(9), dice.below(count));
    let names: Vec<String> =
        (0..count).map(|it| format!("cache-{}", (it + rotation) % count)).collect();
    let is_container = matches!(style, 1..=5);
    // An excerpt starts after the cluster has formed.
    let start =
        records.iter().position(|it| it["type"] == "step").filter(|_| is_excerpt && has_gaps);
    let mut files: BTreeMap<String, String> = BTreeMap::new();
    for (index, member) in (0..).zip(&staged.members).filter(|(it, _)| !missing.contains(it)) {
        let skew = if is_skewed { dice.below(40_000) as i64 - 20_000 } else { 0 };
        let zone = if has_zones { dice.pick(&[0, 60, -300, 330]) * 60_000 } else { 0 };
        let name = &names[index as usize];
        let file =
            if matches!(style, 2 | 3 | 8) { "all.log".into() } else { format!("{name}.log") };
        let text = files.entry(file).or_default();
        *text += &if style == 8 { format!("==> {name} <==\n") } else { String::new() };
        for record in records[start.unwrap_or(0)..].iter().filter(|it| is_from(it, member)) {
            let field = |name: &str| record[name].as_str().unwrap();
            let at = field("node_clock").parse::<Timestamp>().unwrap();
            let local = at + SignedDuration::from_millis(skew + zone);
            let time = local.strftime("%d %b %Y %H:%M:%S%.3f").to_string();
            let (role, message) = (field("role"), field("text"));
            let pid = if is_container { json!(1) } else { record["pid"].clone() };
            let word = match role {
                "M" => "primary",
                "S" => "replica",
                _ => "RDB/AOF",
            };
            let line = match (role, style) {
                ("-", _) => match message.split_once(":signal-handler") {
                    Some((_, rest)) if is_container => format!("1:signal-handler{rest}"),
                    _ => message.to_owned(),
                },
                (_, 5) => json!({ "pid": pid, "role": word, "timestamp": local.to_string(), "message": message }).to_string(),
                (_, 7) => format!("pid={pid} role={word} timestamp=\"{time}\" level=notice message=\"{message}\""),
                _ => format!("{pid}:{role} {time} {} {message}", field("level")),
            };
            *text += &match style {
                1 => format!("{at} stdout F {line}\n"),
                2 => format!("[pod/{name}/redis] {at} {line}\n"),
                3 => format!("\x1b[36m{name}  |\x1b[0m {line}\r\n"),
                4 => format!("{}\n", json!({ "log": line + "\n", "stream": "stdout" })),
                6 => format!("{} {name} redis-server[{pid}]: {line}\n", at.strftime("%b %d %T")),
                _ => line + "\n",
            };
        }
    }
    let project = Project::with(&[]);
    for (name, text) in &files {
        project.write(name, text);
    }
    let wins = ["Failover election won", "Taking over the"];
    let is_win = |it: &Value| {
        wins.iter().any(|win| it["text"].as_str().is_some_and(|it| it.starts_with(win)))
    };
    Collected {
        project,
        files: files.into_keys().collect(),
        names,
        has_masters_log: !missing.contains(&0),
        is_promoted: records.iter().any(|it| {
            is_win(it)
                && staged.heirs.iter().any(|successor| is_from(it, &staged.members[*successor]))
        }),
    }
}

fn is_from(record: &Value, member: &Member) -> bool {
    let node = record["node"].as_str().filter(|_| record["type"] == "log");
    node.is_some_and(|node| member.address == node || member.address.ends_with(&format!(":{node}")))
}

/// The counts of right and undecided answers. Wrong answers are listed.
#[derive(Debug, Default)]
pub struct Grades {
    pub total: usize,
    pub with_masters_log: usize,
    pub right_causes: usize,
    /// Stalls and partitions that were reported as "stalled or cut off".
    pub stalled_or_cut_off: usize,
    pub right_with_masters_log: usize,
    pub right_outcomes: usize,
    pub wrong: Vec<String>,
}

impl Grades {
    /// Returns the number of causes that were named, or narrowed to "stalled or cut off".
    pub fn useful_causes(&self) -> usize {
        self.right_causes + self.stalled_or_cut_off
    }

    pub fn add(&mut self, seed: u64, staged: &Staged, records: &str, has_gaps: bool) {
        let collected = collect(seed, staged, records, has_gaps);
        let files = collected.files.join(" ");
        let finished = collected.project.sim(&format!("diagnose --format json {files}"));
        let report: Value = serde_json::from_str(&finished.stdout)
            .unwrap_or_else(|_| panic!("incident {seed}: {finished:?}"));
        let outcome = if collected.is_promoted { "promoted" } else { staged.obstacle };
        let (mut is_cause_right, mut is_outcome_right) = (false, false);
        let mut is_narrowed = false;
        for incident in report["incidents"].as_array().unwrap() {
            let word = |name: &str| incident[name].as_str().unwrap();
            let node = &incident["node"];
            let members = staged.members.iter().zip(&collected.names).enumerate();
            let named: Vec<usize> = members
                .filter(|(_, (member, name))| {
                    let has_log = node["log"].as_str().is_some_and(|log| log.starts_with(*name));
                    has_log || node["id"] == member.id || node["address"] == member.address
                })
                .map(|(index, _)| index)
                .collect();
            let is_vague = ["unknown", "not-flagged", "no-election"].contains(&word("outcome"));
            let is_right = match named[..] {
                [] | [0] if word("cause") != "unknown" || !is_vague => {
                    is_cause_right |= word("cause") == staged.cause;
                    is_outcome_right |= word("outcome") == outcome;
                    [staged.cause, "unknown"].contains(&word("cause"))
                        && (is_vague || word("outcome") == outcome)
                }
                [] | [0] => true,
                [other] if staged.also_killed.contains(&other) => {
                    ["crashed", "unknown"].contains(&word("cause"))
                }
                // A partition also cuts off the last replica.
                [other] if staged.fault == "partition" && other == staged.members.len() - 1 => {
                    ["cut-off", "unknown"].contains(&word("cause"))
                }
                [_] => word("cause") == "unknown",
                _ => false,
            };
            let possible = incident["possible_causes"].as_array().filter(|_| named == [0]);
            let is_excluded = possible.is_some_and(|it| !it.contains(&json!(staged.cause)));
            is_narrowed |= possible.is_some_and(|it| *it == ["stalled", "cut-off"]);
            if !is_right || is_excluded {
                self.wrong.push(format!(
                    "{seed}: {} and {outcome}, but: {}",
                    staged.fault,
                    word("text")
                ));
            }
        }
        if !is_cause_right || !is_outcome_right {
            let (fault, has_log) = (staged.fault, collected.has_masters_log);
            println!(
                "{seed}: {fault} {is_cause_right}, {outcome} {is_outcome_right}, gaps {has_gaps}, master's log {has_log}"
            );
        }
        self.total += 1;
        self.stalled_or_cut_off += usize::from(is_narrowed && !is_cause_right);
        self.with_masters_log += usize::from(collected.has_masters_log);
        self.right_causes += usize::from(is_cause_right);
        self.right_with_masters_log += usize::from(is_cause_right && collected.has_masters_log);
        self.right_outcomes += usize::from(is_outcome_right);
        if let Some(directory) = std::env::var_os("LOG_FILES").filter(|_| has_gaps) {
            let directory = std::path::Path::new(&directory).join(seed.to_string());
            std::fs::create_dir_all(&directory).unwrap();
            for file in &collected.files {
                std::fs::copy(collected.project.path(file), directory.join(file)).unwrap();
            }
        }
    }
}
