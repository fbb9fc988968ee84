//! `sim man`, `sim help TOPIC` and `sim completions`.
//!
//! The pages in `docs/` are embedded in the program. A topic is a whole page, a section of a page,
//! or a selection of rows from the tables of steps. Any other word is looked up in the scenario
//! keys, the directives, the glossary and the headings, and then in the text.

mod directives;
mod keys;
mod passages;

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal as _};
use std::path::Path;

use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use crate::cli::args::{ManArgs, command};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::markdown::{PageBlock, blocks};
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::terminal::width;
use sim_runner::report::{Column, table};

struct Page {
    /// The path below `docs/`, without the extension.
    path: &'static str,
    markdown: &'static str,
}

impl Page {
    /// Returns the page's topic name, which is its file name.
    fn name(&self) -> &'static str {
        self.path.rsplit_once('/').map_or(self.path, |(_, name)| name)
    }

    fn title(&self) -> &'static str {
        self.markdown.lines().next().unwrap_or_default().trim_start_matches("# ")
    }

    fn has_worked_example(&self) -> bool {
        self.path.starts_with("guides/") || self.markdown.contains("\n## Example: ")
    }
}

/// The heading of a section or page that matches a query.
struct HeadingMatch {
    page: &'static str,
    heading: String,
}

/// Embeds `docs/PATH.md` for each path.
macro_rules! pages {
    ($($path:literal),* $(,)?) => {
        &[$(Page { path: $path, markdown: include_str!(concat!("../../../docs/", $path, ".md")) }),*]
    };
}

/// The titles and pages of the parts of the manual, in the order of `docs/README.md`.
const PARTS: [(&str, &[Page]); 11] = [
    (
        "Start here",
        pages![
            "install",
            "protocol",
            "guides/first-test",
            "scenario",
            "steps",
            "snapshots",
            "guides/fuzz-cluster",
            "limits"
        ],
    ),
    (
        "Write scenarios",
        pages![
            "conditions",
            "runbooks",
            "workloads",
            "data",
            "guides/resharding",
            "guides/large-cluster",
            "tables/environment",
            "rust-library"
        ],
    ),
    (
        "Explain and measure a run",
        pages![
            "guides/explain-failover",
            "timelines",
            "sweeps",
            "downtime",
            "tables/phases",
            "tables/displays"
        ],
    ),
    ("Operate an existing cluster", pages!["predictions", "diagnosis", "kubernetes", "listings"]),
    ("Test an application", pages!["applications", "served-clusters"]),
    (
        "Search for failures",
        pages![
            "fuzzing",
            "guides/check-procedure",
            "invariants",
            "tables/fuzz-profiles",
            "tables/defects"
        ],
    ),
    (
        "Test real servers",
        pages!["servers", "server-fuzzing", "model-check", "server-bugs", "tables/findings"],
    ),
    ("Teach", pages!["guides/teach-class", "teaching", "tables/lesson-format"]),
    (
        "Choose a version and judge the model",
        pages![
            "versions",
            "tables/version-rules",
            "tables/redis-commands",
            "accuracy",
            "tables/speed",
            "glossary"
        ],
    ),
    ("Run in CI and upgrade", pages!["exit-codes", "tables/json", "safety", "upgrading"]),
    (
        "Internals",
        pages![
            "internals/architecture",
            "internals/extending",
            "internals/rules",
            "internals/virtual-time",
            "internals/fuzzer",
            "internals/advice",
            "internals/pasted-commands",
            "internals/records",
            "internals/methods"
        ],
    ),
];

/// The topic `changelog`. It is not in [`PARTS`], so that a search finds only the current manual.
const CHANGELOG: &str = include_str!("../../../CHANGELOG.md");

/// Maps additional topic names to a page and a section heading. A heading of `None` selects the
/// whole page.
///
/// If a topic has several entries, all of them are shown.
const TOPICS: &[(&[&str], &str, Option<&str>)] = &[
    (&["installation", "start"], "install", None),
    (&["heartbeat", "heartbeats"], "protocol", Some("Gossip")),
    (&["failover-questions"], "protocol", Some("Common questions about failover")),
    (&["scenario"], "steps", None),
    (&["scenario", "steps"], "conditions", None),
    (&["scenario", "steps"], "runbooks", None),
    (&["whatif", "what-if", "operators", "predict-fault"], "predictions", None),
    (&["diagnose", "operators", "diagnose-cluster"], "diagnosis", None),
    (&["logs"], "diagnosis", Some("Server logs")),
    (&["problems"], "diagnosis", Some("Problems that `sim diagnose` reports")),
    (&["operators"], "listings", None),
    (&["serve", "test-application"], "applications", None),
    (&["serve", "clients"], "served-clusters", None),
    (&["workload", "clients"], "workloads", None),
    (
        &["verdicts", "client-faults"],
        "applications",
        Some("Faults and verdicts for an application"),
    ),
    (&["timeline"], "timelines", Some("Show the timeline")),
    (&["why"], "timelines", Some("Ask why")),
    (&["watch"], "timelines", Some("Watch in the terminal")),
    (&["page"], "timelines", Some("Share a web page")),
    (&["watch", "page"], "displays", None),
    (&["analysis"], "timelines", None),
    (&["sweep", "analysis", "measures"], "sweeps", None),
    (&["fuzz"], "fuzz-cluster", None),
    (&["fuzz"], "fuzzing", None),
    (&["fuzz", "fuzzing", "test-patch"], "server-fuzzing", None),
    (&["fuzz", "fuzzing"], "fuzz-profiles", None),
    (&["invariant-checks"], "invariants", Some("Invariant checks and deadlines")),
    (&["weaknesses"], "server-bugs", None),
    (&["weaknesses"], "findings", None),
    (&["lockstep", "real-servers"], "servers", None),
    (&["verify", "comparison", "verify-model"], "model-check", None),
    (&["lesson", "lessons"], "teaching", Some("Lessons")),
    (&["lesson", "lessons"], "lesson-format", None),
    (&["challenge", "challenges"], "teaching", Some("Challenges")),
    (&["challenges"], "extending", Some("Write a challenge")),
    (&["tradeoff", "experiment"], "teaching", Some("The timeout experiment")),
    (&["playground", "sandbox"], "teaching", Some("Playground")),
    (&["test", "testing"], "snapshots", None),
    (&["warnings"], "snapshots", Some("Scenario warnings")),
    (&["scenario"], "environment", None),
    (&["drain-worker"], "kubernetes", None),
    (&["pod-options"], "kubernetes", Some("Pod options")),
    (&["environment", "safety"], "scenario", Some("Memory budget")),
    (&["placement"], "scenario", Some("Placement of masters and replicas")),
    (&["placement"], "kubernetes", Some("Check the placement")),
    (&["timing"], "steps", Some("Timed faults")),
    (&["names"], "scenario", Some("Names")),
    (&["names"], "steps", Some("Variables and loops")),
    (&["paste", "docker"], "runbooks", Some("Paste a runbook")),
    (&["terminal"], "runbooks", Some("The terminal")),
    (&["fidelity"], "limits", None),
    (&["validation"], "accuracy", None),
    (&["validation"], "speed", None),
    (&["corrections"], "changelog", None),
    (&["outcomes"], "downtime", None),
    (&["cli", "json"], "exit-codes", None),
    (&["cli"], "json", None),
    (&["cli"], "safety", None),
    (&["lua-fixes"], "safety", Some("Lua security fixes")),
];

/// The pages whose tables list the steps and conditions.
const STEP_PAGES: [&str; 3] = ["steps", "conditions", "runbooks"];

/// The headings of the tables that `sim man faults` shows.
const FAULT_HEADINGS: [&str; 4] =
    ["Processes", "Network and clocks", "Timed faults", "Crash points"];

/// The topics whose tables define the names of phases and verdicts.
const NAME_TABLES: [&str; 3] = ["client-faults", "phases", "problems"];

/// Writes the completion script for a shell.
pub(super) fn completions(shell: Shell, out: &mut dyn io::Write) -> CliResult {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut command(), "sim", &mut text);
    out.write_all(&text)?;
    Ok(ExitStatus::Success)
}

/// Rewrites `sim help TOPIC` to `sim man TOPIC`, unless the words name a command.
pub(super) fn rewrite_help_topic(mut args: Vec<OsString>) -> Vec<OsString> {
    let [_, subcommand, words @ ..] = args.as_slice() else { return args };
    if subcommand != "help" || words.first().is_some_and(|word| word == "help") {
        return args;
    }

    // `sim` has a few options that may stand anywhere. Other words with a dash are searched for.
    let mut root = command();
    root.build();
    let mut options = Vec::new();
    let mut query = Vec::new();
    let mut words = words.iter().cloned();
    while let Some(word) = words.next() {
        let Some(option) = global_option(&root, &word) else {
            query.push(word);
            continue;
        };
        let has_separate_value =
            option.get_action().takes_values() && !word.as_encoded_bytes().contains(&b'=');
        options.push(word);
        if has_separate_value {
            options.extend(words.next());
        }
    }
    query.retain(|word| word != "--");
    if matches!(query.as_slice(), [word] if word == "--help" || word == "-h") {
        args.truncate(2);
        return args;
    }

    if query.iter().try_fold(&root, |parent, word| parent.find_subcommand(word)).is_some() {
        return args;
    }
    args.truncate(1);
    args.extend(["man".into(), "--read-only".into()]);
    args.extend(options);
    args.push("--".into());
    args.extend(query);
    args
}

/// Returns the option of every command that `word` names, as in `--color` or `--color=never`.
fn global_option<'c>(root: &'c clap::Command, word: &OsStr) -> Option<&'c clap::Arg> {
    let name = word.to_str()?.strip_prefix("--")?.split('=').next()?;
    root.get_arguments().find(|option| option.is_global_set() && option.get_long() == Some(name))
}

/// Prints a topic of the manual, or writes the man pages of all commands to a directory.
pub(super) fn man(args: &ManArgs, out: &mut dyn io::Write) -> CliResult {
    if let Some(directory) = &args.out {
        return write_man_pages(directory);
    }

    let names: Vec<String> =
        args.page.iter().map(|name| name.to_string_lossy().into_owned()).collect();
    let mut root = command().disable_help_subcommand(true).term_width(width().columns());
    root.build();
    let command = names.iter().try_fold(&mut root, |parent, name| parent.find_subcommand_mut(name));

    // In order of precedence, the arguments name a subcommand, a topic, an output directory or
    // words to search for.
    let name = names.first().map_or("", String::as_str);
    match (command, args.page.as_slice()) {
        (_, []) if io::stdout().is_terminal() => print(&front_page(), out)?,
        // Piped output is roff, for `man -l -` and for packaging.
        (Some(command), _) if !io::stdout().is_terminal() => write_roff(command, out)?,
        (Some(command), _) => {
            write!(out, "{}", command.render_long_help().ansi())?;
            print(&listed_text(name), out)?;
        }
        (None, [_]) if !topic(name).is_empty() => {
            print(&[topic(name), look_up(name)].concat(), out)?;
        }
        (None, [directory]) if !args.read_only && directory.is_dir() => {
            return write_man_pages(directory);
        }
        _ => print(&search(&names.join(" "))?, out)?,
    }
    Ok(ExitStatus::Success)
}

/// Returns the entries that `query` names, its definitions, and the sections about it. If there is
/// no such definition or section, returns the passages that match it best.
fn search(query: &str) -> Result<Vec<PageBlock>, CliError> {
    // CLUSTER NODES shows PFAIL as `fail?`.
    let is_flag = passages::keywords(query).eq_ignore_ascii_case("fail?");
    let query = if is_flag { "pfail" } else { query };

    let named = look_up(query);
    let mut found = definitions(query);
    found.extend(matching_sections(query));
    if found.is_empty() {
        found = passages::search(query, &named);
    }

    let text = [named, found].concat();
    if text.is_empty() {
        return Err(unknown_page(query));
    }
    Ok(text)
}

/// Describes the scenario keys, the directive and the rows of [`NAME_TABLES`] that have this name.
fn look_up(name: &str) -> Vec<PageBlock> {
    let mut text = [keys::describe(name), directives::describe(name)].concat();
    let is_wanted = |term: &str| passages::words(term) == passages::words(name);
    for topic in NAME_TABLES {
        let mut blocks = listed_text(topic).into_iter();
        let Some(PageBlock::Heading(_, title)) = blocks.next() else { continue };
        for block in blocks {
            let PageBlock::Table(header, mut rows) = block else { continue };
            rows.retain(|row| row[0].split(", ").any(is_wanted));
            if !rows.is_empty() {
                let source = format!("{title} (`sim man {topic}`)");
                text.extend([PageBlock::Heading(2, source), PageBlock::Table(header, rows)]);
            }
        }
    }
    text
}

/// Returns the rows of the glossary whose term contains `query`, under a heading.
fn definitions(query: &str) -> Vec<PageBlock> {
    let mut text = Vec::new();
    for block in page("glossary") {
        let PageBlock::Table(header, mut rows) = block else { continue };
        rows.retain(|row| contains_words(&row[0], query));
        if !rows.is_empty() {
            text.push(PageBlock::Table(header, rows));
        }
    }

    if !text.is_empty() {
        text.insert(0, PageBlock::Heading(2, "Glossary".to_owned()));
    }
    text
}

/// Returns the sections whose headings contain `query`, or only their headings if there are many.
fn matching_sections(query: &str) -> Vec<PageBlock> {
    const SECTIONS_MAX: usize = 3;

    let matches = matching_headings(query);
    if matches.len() > SECTIONS_MAX {
        return list_headings(&matches);
    }

    let mut text = Vec::new();
    for found in matches {
        // A subsection may already be there as a part of an earlier match.
        let section = section(found.page, &found.heading);
        if !text.windows(section.len()).any(|shown| shown == section) {
            text.extend(section);
            text.push(PageBlock::Paragraph(format!("(From `sim man {}`.)", found.page)));
        }
    }
    text
}

/// Returns the headings that contain `query`, in the manual's order.
fn matching_headings(query: &str) -> Vec<HeadingMatch> {
    let mut matches = Vec::new();
    for page in all_pages() {
        for block in blocks(page.markdown) {
            let PageBlock::Heading(_, heading) = block else { continue };
            if contains_words(&heading, query) {
                matches.push(HeadingMatch { page: page.name(), heading });
            }
        }
    }
    matches
}

/// Returns true if `query` has at least one word, and `text` contains its words consecutively.
fn contains_words(text: &str, query: &str) -> bool {
    let query = passages::words(query);
    if query.is_empty() {
        return false;
    }
    passages::words(text).windows(query.len()).any(|terms| terms == query)
}

fn list_headings(matches: &[HeadingMatch]) -> Vec<PageBlock> {
    if matches.is_empty() {
        return Vec::new();
    }

    let mut list = vec![PageBlock::Heading(2, "Matching sections".to_owned())];
    for HeadingMatch { page, heading } in matches {
        let text = format!("{heading}: `sim man {page}`");
        list.push(PageBlock::Item { marker: "- ".to_owned(), text });
    }
    list
}

fn unknown_page(name: &str) -> CliError {
    let pages: Vec<&str> = all_pages().map(Page::name).collect();
    let hint = format!(
        "try other words, or use a command, a step, `conditions`, `faults` or one of these pages: {}",
        pages.join(", ")
    );
    CliError::Usage { message: format!("the manual has no page or passage about `{name}`"), hint }
}

fn write_man_pages(directory: &Path) -> CliResult {
    const MAN_PAGES: OutputKind =
        OutputKind { name: "a sim man page", matches: |text| text.contains("\n.TH sim") };
    let mut root = command().disable_help_subcommand(true);
    root.build();
    std::fs::create_dir_all(directory)
        .map_err(|error| CliError::Create { name: directory.display().to_string(), error })?;

    // Check every path first, so that a refused one leaves no partial set of pages.
    let mut pending = vec![&root];
    let mut pages = Vec::new();
    while let Some(command) = pending.pop() {
        pending.extend(command.get_subcommands());
        let page = Man::new(command.clone());
        pages.push((OutputFile::at(&directory.join(page.get_filename()), MAN_PAGES)?, command));
    }

    for (file, command) in pages {
        file.write(|out| write_roff(command, out))?;
    }
    Ok(ExitStatus::Success)
}

/// Writes the man page of a command. The page of `sim` itself includes the manual's front page.
fn write_roff(command: &clap::Command, out: &mut dyn io::Write) -> io::Result<()> {
    Man::new(command.clone()).render(out)?;
    if command.get_name() != "sim" {
        return Ok(());
    }

    let mut text = Vec::new();
    print(&front_page(), &mut text)?;
    let text = anstream::adapter::strip_str(&String::from_utf8_lossy(&text)).to_string();
    let mut page = Roff::new();
    page.control("SH", ["MANUAL"]).control("nf", []).text([roman(text)]).control("fi", []);
    page.to_writer(out)
}

/// Returns the first page of the manual, followed by the table of contents.
fn front_page() -> Vec<PageBlock> {
    let mut front = page("install");
    front.extend(blocks(
        "# Contents\n\nRead a page with `sim man PAGE`. The name of a command, a step or a scenario \
         key also works, as do `faults`, `guides` and `changelog`. Other words, or a question, \
         search the text.\n\nA new user needs the pages under \"Start here\", in that order. The \
         rest is reference, grouped by task.",
    ));
    for (title, pages) in PARTS {
        front.extend(contents(title, pages));
    }
    front
}

/// Lists the names and titles of some pages under a heading.
fn contents<'p>(title: &str, pages: impl IntoIterator<Item = &'p Page>) -> Vec<PageBlock> {
    let rows: Vec<_> = pages.into_iter().map(|page| [page.name(), page.title()]).collect();
    let listing = table(&[Column::left(0); 2], &rows);
    vec![PageBlock::Heading(2, title.to_owned()), PageBlock::Code(listing)]
}

fn all_pages() -> impl Iterator<Item = &'static Page> {
    PARTS.into_iter().flat_map(|(_, pages)| pages)
}

fn print(page: &[PageBlock], out: &mut dyn io::Write) -> io::Result<()> {
    page.iter().try_for_each(|block| block.print(width(), out))
}

/// Returns the page with this name, or an empty list if there is no such page.
fn page(name: &str) -> Vec<PageBlock> {
    if name == "changelog" {
        return blocks(CHANGELOG);
    }
    all_pages().filter(|page| page.name() == name).flat_map(|page| blocks(page.markdown)).collect()
}

/// Returns a section of a page, including its heading and subsections.
fn section(name: &str, heading: &str) -> Vec<PageBlock> {
    let mut blocks = page(name)
        .into_iter()
        .skip_while(|block| !matches!(block, PageBlock::Heading(_, text) if text == heading));
    let Some(first @ PageBlock::Heading(level, _)) = blocks.next() else { return Vec::new() };
    let body =
        blocks.take_while(|block| !matches!(block, PageBlock::Heading(next, _) if *next <= level));
    std::iter::once(first).chain(body).collect()
}

/// Returns the page or the sections that [`PARTS`] and [`TOPICS`] list under a name.
fn listed_text(name: &str) -> Vec<PageBlock> {
    let entries = TOPICS.iter().filter(|(names, ..)| names.contains(&name));
    let sections = entries.flat_map(|&(_, name, heading)| match heading {
        Some(heading) => section(name, heading),
        None => page(name),
    });
    page(name).into_iter().chain(sections).collect()
}

/// Returns the text of a topic that is not a command, or an empty list if the topic is unknown.
fn topic(name: &str) -> Vec<PageBlock> {
    match name {
        "manual" => front_page(),
        "guides" => contents("Guides", all_pages().filter(|page| page.has_worked_example())),
        "faults" => step_tables(|heading, _| FAULT_HEADINGS.contains(&heading)),
        // `start` is both a topic and a step.
        "start" => [listed_text(name), steps_with_word(name)].concat(),
        _ => match listed_text(name) {
            text if text.is_empty() => steps_with_word(name),
            text => text,
        },
    }
}

/// Returns the table rows of the steps and conditions that contain `word`. If there are any, the
/// glossary's definitions precede them, and the headings with that word follow.
fn steps_with_word(word: &str) -> Vec<PageBlock> {
    if word.is_empty() {
        return Vec::new();
    }
    let steps = step_tables(|_, cell| cell.split([' ', '`']).any(|part| part == word));
    if steps.is_empty() {
        return Vec::new();
    }
    [definitions(word), steps, list_headings(&matching_headings(word))].concat()
}

/// Returns the rows of the tables of steps for which `keep` returns true, with their headings.
///
/// `keep` receives the nearest heading and the row's first cell.
fn step_tables(keep: impl Fn(&str, &str) -> bool) -> Vec<PageBlock> {
    const HEADING_LEVEL: usize = 3;

    let mut title = String::new();
    let mut kept = Vec::new();
    for block in STEP_PAGES.into_iter().flat_map(page) {
        match block {
            PageBlock::Heading(_, text) => title = text,
            PageBlock::Table(header, mut rows) => {
                rows.retain(|row| keep(&title, &row[0]));
                if rows.is_empty() {
                    continue;
                }

                let heading = PageBlock::Heading(HEADING_LEVEL, title.clone());
                if !kept.contains(&heading) {
                    kept.push(heading);
                }
                kept.push(PageBlock::Table(header, rows));
            }
            _ => {}
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(blocks: &[PageBlock]) -> String {
        let mut text = Vec::new();
        print(blocks, &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }

    #[test]
    fn every_topic_refers_to_an_existing_section() {
        for &(names, name, heading) in TOPICS {
            let blocks = heading.map_or_else(|| page(name), |heading| section(name, heading));
            assert!(blocks.len() > 1, "{names:?}");
        }
        for heading in FAULT_HEADINGS {
            assert!(!section("steps", heading).is_empty(), "{heading}");
        }
    }

    #[test]
    fn the_parts_match_the_index() {
        let mut index = include_str!("../../../docs/README.md");
        for (title, pages) in PARTS {
            let links = pages.iter().map(|page| format!("]({}.md)", page.path));
            for text in std::iter::once(format!("## {title}")).chain(links) {
                (_, index) = index.split_once(&text).expect(&text);
            }
        }
    }

    #[test]
    fn a_section_includes_subsections_but_not_the_next_section() {
        let serve = render(&listed_text("serve"));
        assert!(serve.contains("The control port") && serve.contains("SIM reset"), "{serve}");
        assert!(!serve.contains("lost-by-failover"), "{serve}");
    }

    /// Integration tests cannot check this, because the guide is only appended on a terminal.
    #[test]
    fn commands_have_a_guide() {
        let names = "test timeline why watch page sweep fuzz verify lesson challenge playground \
                     tradeoff whatif diagnose serve versions";
        for name in names.split(' ') {
            assert!(command().find_subcommand(name).is_some(), "{name}");
            assert!(!listed_text(name).is_empty(), "{name}");
        }
    }
}
