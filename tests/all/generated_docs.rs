//! Checks the parts of the manual that are generated from the code and from scenario headers.
//!
//! A generated block lies between `<!-- generated: NAME -->` and `<!-- end -->` in `docs/*.md`.
//! To rewrite all blocks, run `UPDATE_DOCS=1 cargo test --test all generated_docs::`.

use std::collections::BTreeSet;
use std::path::Path;

use redis_cluster_sim::fuzz::kind::FaultKind;
use redis_cluster_sim::invariants::{Invariant, InvariantKind};
use redis_cluster_sim::node::config::Defect;
use redis_cluster_sim::node::rules::{Rule, Version};
use redis_cluster_sim::{sweep, verify};

use crate::common;

const START: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

/// Returns the new text of a block, given its current text.
type Generator = fn(&str) -> String;

const GENERATORS: &[(&str, Generator)] = &[
    ("fault-kinds", |_| fault_kinds()),
    ("measures", |_| measures()),
    ("versions", |_| versions()),
    ("version-rules", |_| version_rules()),
    ("experimental-rules", |_| experimental_rules()),
    ("safety-invariants", |current| invariants(InvariantKind::Safety, current)),
    ("liveness-invariants", |current| invariants(InvariantKind::Liveness, current)),
    ("defects", defects),
    ("finding-counts", |_| finding_counts()),
    ("findings", |_| finding_tables()),
];

#[test]
fn generated_blocks_are_current() {
    let update = std::env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1");
    let mut unused: BTreeSet<&str> = GENERATORS.iter().map(|(name, _)| *name).collect();
    let mut stale = Vec::new();
    for (path, page) in common::files_below("docs", "md") {
        let (file, page) = (path.display(), page.replace("\r\n", "\n"));
        let mut output = String::new();
        let mut remainder = page.as_str();
        // Only match markers at the start of a line, so that they can be mentioned in prose.
        while let Some((before, block)) = remainder.split_once(&format!("\n{START}")) {
            let parts = block.split_once(" -->\n").and_then(|(name, block)| {
                block.split_once(END).map(|(current, after)| (name, current, after))
            });
            let (name, current, after) = parts
                .filter(|(_, current, _)| !current.contains(START))
                .unwrap_or_else(|| panic!("{file}: a generated block has no `{END}`"));
            let (name, generate) = GENERATORS
                .iter()
                .find(|(known, _)| *known == name)
                .unwrap_or_else(|| panic!("{file}: unknown generated block `{name}`"));
            unused.remove(name);
            let generated = generate(current);
            if generated != current {
                stale.push(format!("{file}: {name}"));
            }
            output.extend([before, "\n", START, name, " -->\n", &generated, END]);
            remainder = after;
        }
        output.push_str(remainder);
        if update && output != page {
            std::fs::write(&path, output).unwrap();
        }
    }
    assert!(unused.is_empty(), "no page uses these generated blocks: {unused:?}");
    assert!(
        update || stale.is_empty(),
        "these blocks are out of date: {stale:#?}\n\
         run `UPDATE_DOCS=1 cargo test --test all generated_docs::`"
    );
}

/// Formats a Markdown table. The header and each row are cells joined by ` | `.
fn table(header: &str, rows: impl IntoIterator<Item = String>) -> String {
    let mut table = format!("| {header} |\n|{}\n", "---|".repeat(header.split(" | ").count()));
    for row in rows {
        table.extend(["| ", &row, " |\n"]);
    }
    table
}

/// Formats a table row from a name and a description, copying the remaining cells from the current
/// table.
///
/// The remaining cells are maintained by hand. Add a row for any new name before regenerating the
/// table.
fn annotated_row(current: &str, name: &str, description: &str) -> String {
    let prefix = format!("| `{name}` | ");
    let (_, annotations) = current
        .lines()
        .find_map(|line| line.strip_prefix(&prefix)?.strip_suffix(" |")?.split_once(" | "))
        .unwrap_or_else(|| panic!("add a row for `{name}` to its table in docs/invariants.md"));
    format!("`{name}` | {description} | {annotations}")
}

fn fault_kinds() -> String {
    let row =
        |kind: FaultKind| format!("`{kind}` | {} | {}", kind.default_weight(), kind.description());
    table("kind | weight | description", FaultKind::all().map(row))
}

fn measures() -> String {
    let rows = sweep::NAMED.map(|(name, definition)| format!("`{name}` | `{definition}`"));
    table("name | definition", rows)
}

fn versions() -> String {
    let rows = Version::ALL.map(|(name, version)| format!("`{name}` | {}", version.title()));
    table("version | server", rows)
}

fn version_rules() -> String {
    let released = Rule::ALL.iter().filter(|rule| !rule.versions().is_empty());
    let row = |rule: &Rule| {
        format!("`{}` | {} | {}", rule.name(), rule.description(), rule.versions_text())
    };
    table("rule | behaviour | versions", released.map(row))
}

fn experimental_rules() -> String {
    let rules = Rule::ALL.iter().filter(|rule| rule.versions().is_empty());
    let names: Vec<String> = rules.map(|rule| format!("`{}`", rule.name())).collect();
    names.chunks(3).map(|line| line.join(", ")).collect::<Vec<_>>().join(",\n") + ".\n"
}

fn invariants(kind: InvariantKind, current: &str) -> String {
    let invariants = Invariant::ALL.into_iter().filter(|invariant| invariant.kind() == kind);
    let row =
        |invariant: Invariant| annotated_row(current, invariant.name(), invariant.description());
    table("invariant | property | rules", invariants.map(row))
}

fn defects(current: &str) -> String {
    let row = |defect: &Defect| annotated_row(current, defect.name(), defect.description());
    let header = "defect | behaviour | upstream | violates | cases | steps";
    table(header, Defect::ALL.iter().map(row))
}

/// The header of a scenario in `scenarios/found` or `scenarios/later`.
///
/// `docs/findings.md` describes the format.
pub(crate) struct Finding {
    pub(crate) name: String,
    /// The path relative to the repository.
    path: String,
    title: String,
    versions: String,
    /// The modelled versions whose actual result contradicts `versions`.
    pub(crate) differs_on: Vec<String>,
    /// The URL of the first upstream report.
    report: Option<String>,
    /// The real servers that reproduced the finding, and the method used.
    reproduction: Option<(String, String)>,
}

impl Finding {
    pub(crate) fn all() -> Vec<Finding> {
        let parse_directory = |directory| {
            let files = common::files_below(directory, "toml").into_iter();
            files.map(move |(file, text)| Finding::parse(directory, &file, &text))
        };
        ["scenarios/found", "scenarios/later"].into_iter().flat_map(parse_directory).collect()
    }

    fn parse(directory: &str, file: &Path, text: &str) -> Finding {
        let name = file.file_stem().unwrap().to_str().unwrap().to_owned();
        let path = format!("{directory}/{name}.toml");
        let optional = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
        let required = |key: &str| optional(key).unwrap_or_else(|| panic!("{path}: no `{key}`"));
        let report = required("# Report: ").split(", ").next().unwrap();
        let reproduction = optional("# Real servers: ").map(|line| {
            let (servers, method) = line.split_once(", ").expect("expected `SERVERS, METHOD`");
            (servers.to_owned(), method.to_owned())
        });
        let differs_on = optional("# Scenario differs on: ").into_iter();
        Finding {
            title: required("title = ").trim_matches('"').to_owned(),
            versions: required("# Versions: ").to_owned(),
            differs_on: differs_on.flat_map(|line| line.split(", ")).map(str::to_owned).collect(),
            report: (report != "none is known").then(|| report.to_owned()),
            reproduction,
            name,
            path,
        }
    }

    /// Returns true if the `Versions` line includes `version`.
    pub(crate) fn affects(&self, version: Version) -> bool {
        let (major, minor, patch) = version.release().number();
        let release = [major, minor, patch];
        // Compares only as many components as the bound has, so that `8.2` matches 8.2.3.
        let compare = |bound: &str| {
            let bound: Vec<u8> = bound.split('.').map(|part| part.parse().unwrap()).collect();
            release[..bound.len()].cmp(&bound)
        };
        self.versions.split(" (").next().unwrap().split(", ").any(|entry| {
            let words: Vec<&str> = entry.split(' ').collect();
            let is_in_range = match words[..] {
                ["Redis" | "Valkey"] => true,
                ["Redis" | "Valkey", only] => compare(only).is_eq(),
                ["Redis" | "Valkey", "since", first] => compare(first).is_ge(),
                ["Redis" | "Valkey", "before", fixed] => compare(fixed).is_lt(),
                ["Redis" | "Valkey", "up", "to", last] => compare(last).is_le(),
                ["Redis" | "Valkey", first, "to", last] => {
                    compare(first).is_ge() && compare(last).is_le()
                }
                _ => panic!("{}: invalid version range `{entry}`", self.path),
            };
            is_in_range && words[0] == version.product()
        })
    }

    fn row(&self) -> String {
        let Finding { name, path, title, versions, .. } = self;
        let servers = self.reproduction.as_ref().map_or("no", |(servers, _)| servers);
        let report = self.report.as_ref().map_or("none".to_owned(), |url| {
            let issue = url.strip_prefix("https://github.com/").expect("a report is a GitHub URL");
            let parts: Vec<&str> = issue.split('/').collect();
            format!("[{}#{}]({url})", parts[1], parts[3])
        });
        format!("[{name}](../{path}) | {title} | {versions} | {servers} | {report}")
    }
}

/// Returns the newest modelled Redis and the newest modelled Valkey.
fn newest() -> [Version; 2] {
    ["redis-", "valkey-"].map(|family| {
        let versions = Version::ALL.into_iter().filter(|(name, _)| name.starts_with(family));
        let versions = versions.map(|(_, version)| version);
        versions.max_by_key(|version| version.release().number()).unwrap()
    })
}

fn finding_counts() -> String {
    let findings = Finding::all();
    let count = |filter: &dyn Fn(&&Finding) -> bool| findings.iter().filter(filter).count();
    let [redis, valkey] = newest();
    format!(
        "There are {} findings, of which {} still affect {} or {}.\n\
         In total, {} have been reproduced on real servers, and {} have no known upstream report.\n",
        findings.len(),
        count(&|finding| finding.affects(redis) || finding.affects(valkey)),
        redis.title(),
        valkey.title(),
        count(&|finding| finding.reproduction.is_some()),
        count(&|finding| finding.report.is_none()),
    )
}

fn finding_tables() -> String {
    let findings = Finding::all();
    let [redis, valkey] = newest().map(Version::title);
    let groups = [
        ([true, true], format!("In both {redis} and {valkey}")),
        ([true, false], format!("In {redis} but not {valkey}")),
        ([false, true], format!("In {valkey} but not {redis}")),
        ([false, false], "Only in older versions".to_owned()),
    ];
    let section = |(status, heading): ([bool; 2], String)| {
        let is_in_group = |finding: &&Finding| newest().map(|it| finding.affects(it)) == status;
        let rows: Vec<String> = findings.iter().filter(is_in_group).map(Finding::row).collect();
        let header = "scenario | problem | affects | reproduced on | report";
        format!("### {heading} ({})\n\n{}", rows.len(), table(header, rows))
    };
    groups.map(section).join("\n")
}

#[test]
fn findings_name_a_working_reproduction_method() {
    let power_losses = include_str!("real_redis/power_losses.rs");
    for Finding { name, path, reproduction, .. } in Finding::all() {
        let method = reproduction.map(|(_, method)| method).unwrap_or_default();
        assert_eq!(
            method == format!("real_redis::power_losses::{name}"),
            power_losses.contains(&format!("fn {name}(")),
            "{path} must name its test in real_redis/power_losses.rs if and only if it has one"
        );
        if method.starts_with("sim verify") {
            let unsupported = verify::impossible(&common::load(&path, &[]));
            assert!(unsupported.is_empty(), "`sim verify` cannot run {path}");
        }
    }
}
