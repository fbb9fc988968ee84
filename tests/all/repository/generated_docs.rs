//! Checks the parts of the manual that are generated from the code and from measurements.
//!
//! A generated block lies between `<!-- generated: NAME -->` and `<!-- end -->` in `docs/` or
//! the README. To rewrite all blocks, run `UPDATE_DOCS=1 cargo test --test all generated_docs::`.

use std::collections::BTreeSet;

use sim_analysis::sweep;
use sim_core::{Defect, Rule, Version};
use sim_engine::{Exemption, Invariant};
use sim_fuzz::FaultKind;

use crate::common;
use crate::fuzz::catalogue;
use crate::model::upgrades;

const START: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

/// Returns the new text of a block, given its current text.
type Generator = fn(&str) -> String;

const GENERATORS: &[(&str, Generator)] = &[
    ("fault-kinds", |_| fault_kinds()),
    ("measures", |_| measures()),
    ("versions", |_| versions()),
    ("upgrade-paths", upgrades::table_of_paths),
    ("version-rules", |_| version_rules()),
    ("experimental-rules", |_| experimental_rules()),
    ("rule-aliases", |_| rule_aliases()),
    ("invariant-aliases", |_| invariant_aliases()),
    ("properties", |_| properties()),
    ("exemptions", |_| exemptions()),
    ("property-parts", property_parts),
    ("safety-invariants", protocol_rules),
    ("defects", defects),
    ("headline-figures", |_| [accuracy_headline(), speed_headline()].concat()),
    ("finding-headline", |_| catalogue::docs::headline()),
    ("finding-counts", |_| catalogue::docs::counts()),
    ("findings", |_| catalogue::docs::tables()),
];

/// Returns true if outdated blocks are to be rewritten.
pub(crate) fn is_updating() -> bool {
    std::env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1")
}

#[test]
fn generated_blocks_are_current() {
    let update = is_updating();
    let mut unused: BTreeSet<&str> = GENERATORS.iter().map(|(name, _)| *name).collect();
    let mut stale = Vec::new();
    let readme = common::path("README.md");
    let readme = (readme.clone(), std::fs::read_to_string(readme).unwrap());
    for (path, page) in common::files_below("docs", "md").into_iter().chain([readme]) {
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
pub(crate) fn table(header: &str, rows: impl IntoIterator<Item = String>) -> String {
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
        .unwrap_or_else(|| panic!("add a row for `{name}` to its table in the manual"));
    format!("`{name}` | {description} | {annotations}")
}

fn fault_kinds() -> String {
    let row =
        |kind: FaultKind| format!("`{kind}` | {} | {}", kind.default_weight(), kind.description());
    table("kind | weight | description", FaultKind::all().map(row))
}

fn measures() -> String {
    let rows = sweep::PREDEFINED.map(|(name, definition)| format!("`{name}` | `{definition}`"));
    table("name | definition", rows)
}

fn versions() -> String {
    let rows = Version::one_per_series().map(|(name, version)| {
        let compared = if version.release().has_verified_model() { "yes" } else { "no" };
        format!("`{name}` | {} | {compared}", version.title())
    });
    table("version | server | compared with a real server", rows)
}

fn version_rules() -> String {
    let released = Rule::ALL.iter().filter(|rule| !rule.versions().is_empty());
    let row = |rule: &Rule| {
        format!("`{}` | {} | {}", rule.display_name(), rule.description(), rule.versions_text())
    };
    table("rule | behaviour | versions", released.map(row))
}

fn experimental_rules() -> String {
    let rules = Rule::ALL.iter().filter(|rule| rule.versions().is_empty() && !rule.is_retired());
    let names: Vec<String> = rules.map(|rule| format!("`{}`", rule.display_name())).collect();
    names.chunks(3).map(|line| line.join(", ")).collect::<Vec<_>>().join(",\n") + ".\n"
}

fn rule_aliases() -> String {
    aliases(Rule::ALL.iter().map(|rule| (rule.display_name(), rule.name())))
}

fn invariant_aliases() -> String {
    aliases(Invariant::ALL.iter().map(|invariant| (invariant.display_name(), invariant.name())))
}

fn aliases(names: impl Iterator<Item = (&'static str, &'static str)>) -> String {
    let renamed = names.filter(|(name, alias)| name != alias);
    table("name | alias", renamed.map(|(name, alias)| format!("`{name}` | `{alias}`")))
}

fn properties() -> String {
    let rows = Invariant::PROPERTIES.map(|it| format!("`{it}` | {}", it.description()));
    table("property | meaning", rows)
}

fn exemptions() -> String {
    let rows = Exemption::ALL.map(|it| format!("`{}` | {}", it.name(), it.description()));
    table("exemption | meaning", rows)
}

fn property_parts(current: &str) -> String {
    let rows = Invariant::PROPERTIES.into_iter().flat_map(|property| {
        let is_part = move |it: &Invariant| it.property() == Some(property) && *it != property;
        Invariant::ALL.into_iter().filter(is_part).map(move |it| {
            annotated_row(current, it.display_name(), &format!("{property}: {}", it.description()))
        })
    });
    table("invariant | meaning | rules", rows)
}

fn protocol_rules(current: &str) -> String {
    let invariants = Invariant::ALL.into_iter().filter(|it| it.property().is_none());
    let row = |it: Invariant| annotated_row(current, it.display_name(), it.description());
    table("invariant | meaning | rules", invariants.map(row))
}

fn defects(current: &str) -> String {
    let row = |defect: &Defect| annotated_row(current, defect.name(), defect.description());
    let header = "defect | behaviour | upstream | violates | cases | steps";
    table(header, Defect::ALL.iter().map(row))
}

/// Returns the README's bullet on accuracy, from the totals of the table of random scenarios.
fn accuracy_headline() -> String {
    let methods = include_str!("../../../docs/internals/methods.md");
    let lines = methods.lines().skip_while(|line| !line.starts_with("| server | first seed |"));
    let rows: Vec<&str> = lines.skip(2).take_while(|line| line.starts_with('|')).collect();
    assert!(!rows.is_empty(), "methods.md has no table of random scenarios");

    let mut scenarios = 0;
    let mut disagreeing = 0;
    let mut undecided = 0;
    for row in &rows {
        let [_server, _first_seed, row_scenarios, disagreeing_seeds, row_undecided] =
            cells::<5>(row);
        scenarios += row_scenarios.parse::<usize>().unwrap();
        undecided += row_undecided.parse::<usize>().unwrap();
        if disagreeing_seeds != "none" {
            disagreeing += disagreeing_seeds.split(',').count();
        }
    }

    let servers = rows.len();
    format!(
        "- Of {scenarios} random scenarios on {servers} real Redis and Valkey releases, \
         [{disagreeing} disagree with the model](docs/accuracy.md) and {undecided} are\n  \
         undecided.\n"
    )
}

/// Returns the README's bullet on speed, from the tables of benchmarks.
fn speed_headline() -> String {
    let [_task, idle, _benchmark] =
        cells::<3>(speed_row("| Idle cluster of 3, 6, 100 or 1,000 masters"));
    let ratios = idle.trim_end_matches(" times real time").replace(" or ", ", ");
    let ratios: Vec<&str> = ratios.split(", ").collect();
    let [_three, six, _hundred, thousand] = ratios[..] else {
        panic!("expected the speeds of four idle clusters: {idle}");
    };

    let [_task, _nodes, time, memory] = cells::<4>(speed_row("| Kill a zone | 1,000 |"));
    format!(
        "- An idle cluster [runs](docs/tables/speed.md) {six} times faster than real time with six \
         masters, and {thousand} times\n  \
         faster with 1,000. Failing over a third of 1,000 nodes takes {time} and {memory}.\n"
    )
}

/// Returns the row of `speed.md` that starts with `prefix`.
fn speed_row(prefix: &str) -> &'static str {
    let speed = include_str!("../../../docs/tables/speed.md");
    let row = speed.lines().find(|line| line.starts_with(prefix));
    row.unwrap_or_else(|| panic!("speed.md has no row that starts with `{prefix}`"))
}

/// Splits a table row into its `N` cells.
fn cells<const N: usize>(row: &str) -> [&str; N] {
    let cells: Vec<&str> = row.trim_matches('|').split('|').map(str::trim).collect();
    cells.try_into().unwrap_or_else(|_| panic!("expected {N} cells: {row}"))
}
