//! `sim versions`: lists the modelled versions and the rules in which they differ.

use std::io;

use crate::cli::args::VersionsArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::print_notes;
use crate::cli::terminal::width;
use crate::cli::weaknesses;
use sim_core::{Rule, Version};
use sim_runner::report::{Column, table};
use sim_scenario::plan::Plan;
use sim_scenario::step::Step;

pub(super) fn run(args: &VersionsArgs, out: &mut dyn io::Write) -> CliResult {
    if args.weaknesses {
        return weaknesses::run(&args.probes, out);
    }

    let requested = args.version.iter().map(|text| named(text)).collect::<Result<Vec<_>, _>>()?;
    match requested[..] {
        [] => write_overview(out)?,
        [(name, version)] => {
            writeln!(out, "{name} is {}. Rules added since Redis 6.2.3:", version.title())?;
            write_rules(out, |rule| version.has(rule))?;
        }
        [(first_name, first), (second_name, second), ..] => {
            write_difference(out, first_name, first, second)?;
            write_difference(out, second_name, second, first)?;
        }
    }
    Ok(ExitStatus::Success)
}

fn write_overview(out: &mut dyn io::Write) -> io::Result<()> {
    let mut rows = Vec::new();
    for (name, version) in Version::one_per_series() {
        let evidence = if version.release().has_verified_model() {
            "compared with a real server"
        } else {
            "not compared: inferred from its neighbours"
        };
        rows.push([name.to_owned(), version.title(), evidence.to_owned()]);
    }
    write!(out, "{}", table(&[Column::left(0); 3], &rows))?;

    writeln!(out, "\nA patch release of Redis 6.2, 7.2 or 7.4, such as 7.2.5, selects its fixes.")?;
    writeln!(out, "\nRules added since Redis 6.2.3:")?;
    write_rules(out, |rule| !rule.is_retired())
}

/// Prints the rules that `version` has and `other` lacks.
fn write_difference(
    out: &mut dyn io::Write,
    name: &str,
    version: Version,
    other: Version,
) -> io::Result<()> {
    writeln!(out, "Only {name}:")?;
    write_rules(out, |rule| version.has(rule) && !other.has(rule))?;
    writeln!(out)
}

/// Removes all assertions except invariant checks. The other assertions may not hold on a different
/// version, where the same weakness can produce different epochs, roles or counts.
pub(super) fn keep_only_invariant_checks(plan: &mut Plan) {
    plan.steps.retain(|planned| {
        !matches!(
            planned.step,
            Step::Expect(_)
                | Step::ExpectAlways(_)
                | Step::ExpectReply(_)
                | Step::ExpectMessage(_)
                | Step::ExpectWorkload(..)
        )
    });
}

/// Resolves a version from the command line, and prints a note if it is not a canonical name.
pub(super) fn named(text: &str) -> CliResult<(&'static str, Version)> {
    let resolved = Version::resolve(text)
        .map_err(|error| CliError::Usage { message: error.to_string(), hint: error.hint() })?;
    print_notes(resolved.note.as_slice());
    Ok((resolved.name, resolved.version))
}

/// Prints the selected rules and their descriptions, wrapped to the terminal width.
fn write_rules(out: &mut dyn io::Write, is_wanted: impl Fn(Rule) -> bool) -> io::Result<()> {
    let wanted: Vec<Rule> = Rule::ALL.iter().copied().filter(|rule| is_wanted(*rule)).collect();
    if wanted.is_empty() {
        return writeln!(out, "  none");
    }
    for rule in wanted {
        writeln!(out, "  {} ({})", rule.display_name(), rule.versions_text())?;
        write!(out, "{}", width().wrap_hanging("      ", rule.description()))?;
        if rule.name() != rule.display_name() {
            writeln!(out, "      alias: {}", rule.name())?;
        }
    }
    Ok(())
}
