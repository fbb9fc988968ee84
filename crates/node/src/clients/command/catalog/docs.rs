//! COMMAND DOCS. Only the `since` and `group` fields are modelled.
//!
//! Each line of `docs.txt` holds a command name, its group, the Redis release that added it and, if
//! different, the Valkey release.

use crate::clients::command::catalog::recorded_info;
use sim_core::resp3::Reply;
use sim_core::{Release, Since};
use sim_store::commands::error::text;

const USES_LAST_COLUMN: Since = Since::VALKEY;

const TABLE: &str = include_str!("docs.txt");

/// Implements `COMMAND DOCS [name …]`. Unknown names are skipped.
pub(crate) fn docs(release: Release, wanted: &[Vec<u8>]) -> Reply {
    let names = recorded_info::names(release);
    if wanted.is_empty() {
        let commands = names.filter(|name| !name.contains('|'));
        return Reply::Map(commands.flat_map(|name| entry(release, name)).collect());
    }

    let names: Vec<&str> = names.collect();
    let mut entries = Vec::new();
    for argument in wanted {
        let argument = text(argument);
        if let Some(name) = names.iter().find(|name| name.eq_ignore_ascii_case(&argument)) {
            entries.extend(entry(release, name));
        }
    }
    Reply::Map(entries)
}

/// Returns the name and documentation map for one command.
fn entry(release: Release, name: &str) -> [Reply; 2] {
    let mut docs = Vec::new();
    if let Some(line) = find_line(name) {
        let columns: Vec<&str> = line.split(' ').collect();
        let group = columns[1];
        let since = if USES_LAST_COLUMN.is_in(release) { columns.last() } else { columns.get(2) };
        let since = since.copied().unwrap_or_default();
        let summary = "Not described here.";
        docs.extend(["summary", summary, "since", since, "group", group].map(Reply::bulk));
    }

    let mut subcommands = Vec::new();
    for full_name in recorded_info::names(release) {
        if full_name.split_once('|').is_some_and(|(parent, _)| parent == name) {
            subcommands.extend(entry(release, full_name));
        }
    }
    if !subcommands.is_empty() {
        docs.extend([Reply::bulk("subcommands"), Reply::Map(subcommands)]);
    }

    [Reply::bulk(name), Reply::Map(docs)]
}

fn find_line(name: &str) -> Option<&'static str> {
    TABLE.lines().find(|line| {
        line.split_once(' ').is_some_and(|(command, _)| command.eq_ignore_ascii_case(name))
    })
}
