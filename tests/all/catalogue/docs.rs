//! Generates the tables and counts of findings in the manual and the README.

use std::collections::BTreeMap;

use redis_cluster_sim::catalogue::{Finding, Measurement};

use crate::catalogue::{SERVERS, measurements};
use crate::generated_docs::table;

const REDIS: &str = "Redis 8.10.2";
const VALKEY: &str = "Valkey 9.1.2";

/// What upstream knew about a finding. Each finding is in the first class that applies.
#[derive(Clone, Copy, PartialEq)]
enum Class {
    ByDesign,
    Reported,
    Related,
    NoReport,
}

/// A finding with its measurements, in the order of [`SERVERS`].
struct Row {
    finding: &'static Finding,
    results: Vec<Measurement>,
}

impl Row {
    fn all() -> Vec<Row> {
        let all = measurements();
        let row = |finding: &'static Finding| {
            let result = |(server, _)| {
                let found = all.iter().find(|it| it.finding == finding.name && it.server == server);
                found.unwrap_or_else(|| panic!("measure {} on {server}", finding.name)).clone()
            };
            Row { finding, results: SERVERS.map(result).into() }
        };
        Finding::all().iter().map(row).collect()
    }

    fn is_on(&self, server: &str) -> bool {
        self.results.iter().any(|it| it.server == server && !it.reproduced.is_empty())
    }

    fn is_current(&self) -> bool {
        self.is_on(REDIS) || self.is_on(VALKEY)
    }

    fn is_reproduced(&self) -> bool {
        self.results.iter().any(|it| !it.reproduced.is_empty())
    }

    fn class(&self) -> Class {
        match self.finding {
            Finding { by_design: Some(_), .. } => Class::ByDesign,
            Finding { report: Some(_), .. } => Class::Reported,
            Finding { related: Some(_), .. } => Class::Related,
            _ => Class::NoReport,
        }
    }

    fn cells(&self) -> String {
        let Finding { name, harm, report, related, by_design, fixed, merged, .. } = self.finding;
        let scenario = self.finding.scenario();
        let ratio = |result: &Measurement| match result.ratio() {
            None => "not run".to_owned(),
            Some(ratio) if result.reproduced.is_empty() => ratio,
            Some(ratio) => format!("**{ratio}**"),
        };
        let related = related.as_deref().map(|issue| format!("related: {}", link(issue)));
        let merged = merged.as_deref().map(|issue| format!("merged: {}", link(issue)));
        let fixes: Vec<String> = fixed.iter().cloned().chain(merged).collect();
        format!(
            "[{name}](../scenarios/{}.toml): {} | {harm} | {} | {} | {} | {}",
            scenario.name(),
            scenario.title(),
            self.results.iter().map(ratio).collect::<Vec<_>>().join(" | "),
            report.as_deref().map(link).or(related).unwrap_or("none found".to_owned()),
            by_design.as_deref().unwrap_or(""),
            fixes.join(", "),
        )
    }
}

/// Turns `redis#6416` into a link. GitHub redirects to the pull request if the number is one.
fn link(issue: &str) -> String {
    let (repository, number) = issue.split_once('#').expect("expected `REPOSITORY#NUMBER`");
    let owner = if repository == "redis" { "redis" } else { "valkey-io" };
    format!("[{issue}](https://github.com/{owner}/{repository}/issues/{number})")
}

pub fn headline() -> String {
    let rows = Row::all();
    let count = |filter: &dyn Fn(&Row) -> bool| rows.iter().filter(|row| filter(row)).count();
    let current = |class| count(&|row| row.is_current() && row.class() == class);
    format!(
        "Of the {} findings, {} were reproduced on real servers, and {} of those on {REDIS} or {VALKEY}. That last\n\
         group consists of {} behaviours that are by design, {} rediscovered bugs, {} bugs with a related upstream report, and\n\
         {} bugs for which no report was found.\n",
        rows.len(),
        count(&Row::is_reproduced),
        count(&Row::is_current),
        current(Class::ByDesign),
        current(Class::Reported),
        current(Class::Related),
        current(Class::NoReport),
    )
}

pub fn counts() -> String {
    let rows = Row::all();
    let line = |label: &str, filter: &dyn Fn(&Row) -> bool| {
        let group: Vec<Class> = rows.iter().filter(|row| filter(row)).map(Row::class).collect();
        let classes = [Class::Reported, Class::Related, Class::NoReport, Class::ByDesign];
        let counts =
            classes.map(|class| group.iter().filter(|it| **it == class).count().to_string());
        format!("{label} | {} | {}", group.len(), counts.join(" | "))
    };
    let lines = [
        line(&format!("reproduced on {REDIS} or {VALKEY}"), &Row::is_current),
        line("reproduced only on older servers", &|row| row.is_reproduced() && !row.is_current()),
        line("not reproduced", &|row| !row.is_reproduced()),
        line("all", &|_| true),
    ];
    table("findings | total | rediscovered | related report | no report found | by design", lines)
}

pub fn tables() -> String {
    let rows = Row::all();
    let servers = SERVERS.map(|(server, _)| server).join(" | ");
    let header = format!("finding | harm | {servers} | reported | by design | fixed upstream");
    // Whether a finding was reproduced on the newest Redis, the newest Valkey, and any server.
    let groups = [
        ([true, true, true], format!("Reproduced on both {REDIS} and {VALKEY}")),
        ([true, false, true], format!("Reproduced on {REDIS} but not on {VALKEY}")),
        ([false, true, true], format!("Reproduced on {VALKEY} but not on {REDIS}")),
        ([false, false, true], "Reproduced only on older servers".to_owned()),
        ([false, false, false], "Not reproduced".to_owned()),
    ];
    let section = |(status, heading): ([bool; 3], String)| {
        let is_member =
            |row: &&Row| [row.is_on(REDIS), row.is_on(VALKEY), row.is_reproduced()] == status;
        let cells: Vec<String> = rows.iter().filter(is_member).map(Row::cells).collect();
        format!("### {heading} ({})\n\n{}", cells.len(), table(&header, cells))
    };
    groups.map(section).join("\n")
}

pub fn not_run() -> String {
    let mut servers: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
    for result in Row::all().into_iter().flat_map(|row| row.results) {
        let Some(reason) = result.reason else { continue };
        let entry = format!("{} ({})", result.server, result.not_run.len());
        servers.entry((result.finding, reason.replace('|', "\\|"))).or_default().push(entry);
    }
    let rows =
        servers.iter().map(|((name, why), on)| format!("{name} | {} | {why}", on.join(", ")));
    table("finding | server (seeds) | reason", rows)
}
