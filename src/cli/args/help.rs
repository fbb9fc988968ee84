//! The top-level help, with the commands grouped by purpose. clap itself can only print one flat
//! list.

use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::{Command, CommandFactory as _};

use crate::cli::args::CliArgs;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Write and test scenarios", &["run", "test", "new", "check", "examples"]),
    ("Explain and measure a run", &["timeline", "why", "watch", "page", "graph", "sweep"]),
    ("Find bugs", &["fuzz", "verify"]),
    ("Learn and teach", &["lesson", "challenge", "tradeoff", "playground"]),
    ("Check an existing cluster", &["whatif", "diagnose"]),
    ("Test a client or an application", &["serve"]),
    ("Reference", &["help", "man", "versions", "schema", "completions"]),
];

const HELP_ABOUT: &str = "Print help for a command or topic, such as `sim help steps`";

pub(super) const AFTER_HELP: &str = "\
Examples:
  sim run @node_down               run a built-in scenario
  echo 'kill 7002' | sim run -     run steps on a default cluster
  sim new first.toml               create a scenario
  sim test first.toml --update     save its output as a snapshot
  sim test first.toml              compare its output with the snapshot
  sim timeline @master_dies        show a failover event by event
  sim fuzz --for 1m                search for invariant violations

Exit codes:
  0    success
  1    an assertion failed, a snapshot did not match, a safety invariant was
       violated, a warning was denied, or `diagnose`, `verify` or
       `serve --faults` found a problem
  2    invalid arguments or input, a step that cannot run, or an I/O error
  3    the scenario timed out, or a liveness invariant was violated
  4    a `fuzz` campaign is incomplete or UNDECIDED, or a verdict of
       `serve --faults` is unknown
  101  internal error: a bug in sim
  130  interrupted by SIGINT (143: by SIGTERM)
  `sim fuzz` judges a scenario or a listing by its script and its promises.
  Without one, it fails for a new violation (see `sim help exit-codes`).
  `sim serve -- COMMAND` exits with COMMAND's exit code.";

/// Returns the command-line definition with grouped help.
pub(in crate::cli) fn command() -> Command {
    let command = CliArgs::command();
    let header = *command.get_styles().get_header();
    let literal = *command.get_styles().get_literal();

    // Writing to a string cannot fail.
    let mut template = StyledStr::new();
    let _ = write!(template, "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n");
    for (heading, names) in GROUPS {
        let rows = names.iter().filter_map(|name| Some((name, description(&command, name)?)));
        for (index, (name, about)) in rows.enumerate() {
            if index == 0 {
                let _ = writeln!(template, "\n{header}{heading}:{header:#}");
            }
            let _ = writeln!(template, "  {literal}{name:12}{literal:#} {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");

    command.help_template(template)
}

/// Returns the description of a subcommand, or `None` if this platform lacks the subcommand.
fn description(command: &Command, name: &str) -> Option<String> {
    if name == "help" {
        return Some(HELP_ABOUT.to_owned());
    }
    command.find_subcommand(name)?.get_about().map(ToString::to_string)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        for subcommand in command().get_subcommands() {
            let listed = GROUPS.iter().flat_map(|(_, names)| *names);
            let count = listed.filter(|name| **name == subcommand.get_name()).count();
            assert_eq!(count, 1, "{}", subcommand.get_name());
        }
    }

    /// Collects the short flag and the kind of value of every option, by its long name.
    fn options(command: &Command, found: &mut BTreeMap<String, Vec<(String, String)>>) {
        for option in command.get_arguments() {
            let Some(long) = option.get_long() else { continue };
            let value = option.get_value_names().filter(|_| option.get_action().takes_values());
            let form = format!("{:?} {value:?}", option.get_short());
            found.entry(long.to_owned()).or_default().push((command.get_name().to_owned(), form));
        }
        command.get_subcommands().for_each(|subcommand| options(subcommand, found));
    }

    #[cfg(unix)]
    #[test]
    fn out_is_another_name_for_keep() {
        use clap::Parser as _;

        for line in [
            "sim verify a.toml --server program --out dir",
            "sim verify --random 1 --server program --out dir",
            "sim serve --faults kill --out dir -- program",
        ] {
            let [out, keep] = [line, &line.replace("--out", "--keep")]
                .map(|line| format!("{:?}", CliArgs::try_parse_from(line.split(' ')).unwrap()));
            assert_eq!(out, keep);
        }
    }

    #[test]
    fn every_option_of_fuzz_has_a_heading() {
        let command = command();
        for option in command.find_subcommand("fuzz").unwrap().get_arguments() {
            let has_heading = option.get_help_heading().is_some();
            assert!(has_heading || option.is_positional(), "{}", option.get_id());
        }
    }

    #[test]
    fn an_option_has_the_same_form_in_every_command() {
        let mut found = BTreeMap::new();
        options(&command(), &mut found);
        assert!(found["jobs"].len() >= 5 && found["seeds"].len() >= 2);
        for (name, uses) in found {
            assert!(uses.iter().all(|(_, form)| *form == uses[0].1), "--{name}: {uses:?}");
        }
    }
}
