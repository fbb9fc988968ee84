//! `sim man` and `sim help PAGE`: the manual, which comes inside the program; and `sim completions`.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::path::Path;

use clap_complete::Shell;
use clap_mangen::Man;

use crate::cli::args::{ManArgs, command};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::markdown::{PageBlock, blocks};
use crate::cli::output::{OutputFile, OutputKind};
use crate::cli::terminal::width;

const SCENARIO: &str = include_str!("../../docs/scenario.md");
const TIMING: &str = include_str!("../../docs/timing.md");
const NAMES: &str = include_str!("../../docs/names.md");

/// What there is to say beyond options: the names of each page, which may be those of commands. Several pages can have
/// a name in common: `scenario` stands for all that describe scenario files.
const PAGES: [(&[&str], &str); 26] = [
    (&["install", "installation"], include_str!("../../docs/install.md")),
    (&["scenario"], SCENARIO),
    (&["timing", "scenario"], TIMING),
    (&["names", "scenario"], NAMES),
    (&["environment", "scenario"], include_str!("../../docs/environment.md")),
    (&["terminal", "scenario"], include_str!("../../docs/terminal.md")),
    (&["testing", "test", "snapshots"], include_str!("../../docs/testing.md")),
    (&["safety"], include_str!("../../docs/safety.md")),
    (&["workloads", "workload"], include_str!("../../docs/workloads.md")),
    (&["listings"], include_str!("../../docs/listings.md")),
    (&["whatif", "what-if"], include_str!("../../docs/what-if.md")),
    (&["diagnose"], include_str!("../../docs/diagnose.md")),
    (&["why", "timeline"], include_str!("../../docs/why.md")),
    (&["watch"], include_str!("../../docs/watch.md")),
    (&["lesson", "lessons"], include_str!("../../docs/lessons.md")),
    (&["challenge", "challenges"], include_str!("../../docs/challenges.md")),
    (&["playground"], include_str!("../../docs/playground.md")),
    (&["sweep"], include_str!("../../docs/sweep.md")),
    (&["verify"], include_str!("../../docs/verify.md")),
    (&["fuzz", "fuzzing"], include_str!("../../docs/fuzzing.md")),
    (&["weaknesses"], include_str!("../../docs/weaknesses.md")),
    (&["page"], include_str!("../../docs/page.md")),
    (&["invariants"], include_str!("../../docs/invariants.md")),
    (&["defects"], include_str!("../../docs/defects.md")),
    (&["versions"], include_str!("../../docs/versions.md")),
    (&["json"], include_str!("../../docs/json.md")),
];

/// The headings above the steps that are faults.
const FAULTS: [&str; 4] =
    ["Processes", "Network and clocks", "Faults at the right moment", "Crash points"];

/// Writes the completions for a shell.
pub(super) fn completions(shell: Shell, out: &mut dyn io::Write) -> CliResult {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut command(), "sim", &mut text);
    out.write_all(&text)?;
    Ok(ExitStatus::Fine)
}

/// `sim help steps` asks for a page of the manual, as `sim man steps` does. What else stands behind `help` are commands.
pub(super) fn with_pages(mut args: Vec<OsString>) -> Vec<OsString> {
    let is_page = |name: &OsString| {
        let name = name.to_str().unwrap_or_default();
        command().find_subcommand(name).is_none() && !page(name).is_empty()
    };
    if args.len() == 3 && args[1] == "help" && is_page(&args[2]) {
        args[1] = "man".into();
    }
    args
}

/// Prints a page of the manual, or writes those of all commands into a folder.
pub(super) fn man(args: &ManArgs, out: &mut dyn io::Write) -> CliResult {
    if let Some(folder) = &args.out {
        return write_all(folder);
    }
    let names: Vec<String> =
        args.page.iter().map(|name| name.to_string_lossy().into_owned()).collect();
    let mut command = command().disable_help_subcommand(true).term_width(width().columns());
    command.build();
    let command =
        names.iter().try_fold(&mut command, |command, name| command.find_subcommand_mut(name));
    let name = names.first().map_or("", String::as_str);
    match (command, args.page.as_slice()) {
        // `man` itself makes pages of it, and packages have them.
        (Some(command), _) if !io::stdout().is_terminal() => {
            Man::new(command.clone()).render(&mut { out })?
        }
        (Some(command), _) => {
            write!(out, "{}", command.render_long_help().ansi())?;
            print(&whole_page(name), out)?;
        }
        (None, [_]) if !page(name).is_empty() => print(&page(name), out)?,
        (None, [folder]) if folder.is_dir() => return write_all(folder),
        _ => {
            let message = format!("the manual has no page `{}`", names.join(" "));
            let pages = PAGES.iter().map(|(names, _)| names[0]).collect::<Vec<_>>().join(", ");
            let hint =
                format!("there is one for each command, and: steps, conditions, faults, {pages}");
            return Err(CliError::Usage(message, hint));
        }
    }
    Ok(ExitStatus::Fine)
}

fn write_all(folder: &Path) -> CliResult {
    const MAN_PAGES: OutputKind =
        OutputKind { name: "a man page of sim", matches: |text| text.contains("\n.TH sim") };
    let mut root = command().disable_help_subcommand(true);
    root.build();
    let (mut pending, mut pages) = (vec![&root], Vec::new());
    while let Some(command) = pending.pop() {
        pending.extend(command.get_subcommands());
        let page = Man::new(command.clone());
        pages.push((OutputFile::at(&folder.join(page.get_filename()), MAN_PAGES)?, page));
    }
    pages.iter().try_for_each(|(file, page)| file.write(|out| page.render(out)))?;
    Ok(ExitStatus::Fine)
}

fn print(page: &[PageBlock], out: &mut dyn io::Write) -> io::Result<()> {
    page.iter().try_for_each(|block| block.print(width(), out))
}

/// The pages with this name, which may be that of a command.
fn whole_page(name: &str) -> Vec<PageBlock> {
    let found = PAGES.iter().filter(|(names, _)| names.contains(&name));
    found.flat_map(|(_, text)| blocks(text)).collect()
}

/// What the manual says under a name that is no command: a page, or what it says of steps. Nothing if it knows no
/// such name.
fn page(name: &str) -> Vec<PageBlock> {
    match name {
        "steps" => steps_section()
            .chain(tables_of(blocks(TIMING).into_iter().chain(blocks(NAMES)), |_, _, _| true))
            .collect(),
        "conditions" => tables(|_, head, _| head.ends_with("condition")),
        "faults" => tables(|title, _, _| FAULTS.contains(&title)),
        _ if PAGES.iter().any(|(names, _)| names.contains(&name)) => whole_page(name),
        _ => tables(|_, _, row| row.split([' ', '`']).any(|word| !word.is_empty() && word == name)),
    }
}

/// The tables that describe steps, as far as their rows are asked for: by the heading above the table, and by what
/// the first column says at the top and in the row.
fn tables(is_asked_for: impl Fn(&str, &str, &str) -> bool) -> Vec<PageBlock> {
    tables_of(steps_section().chain(blocks(TIMING)).chain(blocks(NAMES)), is_asked_for)
}

/// The last section of the page about scenarios. The pages about timing and names continue it.
fn steps_section() -> impl Iterator<Item = PageBlock> {
    let heading = PageBlock::Heading(2, "Steps".to_owned());
    blocks(SCENARIO).into_iter().skip_while(move |block| *block != heading)
}

fn tables_of(
    page: impl Iterator<Item = PageBlock>,
    is_asked_for: impl Fn(&str, &str, &str) -> bool,
) -> Vec<PageBlock> {
    let mut title = String::new();
    let mut found = Vec::new();
    for block in page {
        match block {
            PageBlock::Heading(_, text) => title = text,
            PageBlock::Table(head, mut rows) => {
                rows.retain(|row| is_asked_for(&title, &head[0], &row[0]));
                if !rows.is_empty() {
                    let heading = PageBlock::Heading(3, title.clone());
                    let is_new = !found.contains(&heading);
                    found.extend(is_new.then_some(heading));
                    found.push(PageBlock::Table(head, rows));
                }
            }
            _ => {}
        }
    }
    found
}
