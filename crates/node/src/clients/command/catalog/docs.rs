//! COMMAND DOCS. Only the `since` and `group` fields are modelled.
//!
//! Each line of `docs.txt` holds a command name, its group, the Redis release that added it and, if
//! different, the Valkey release.

use crate::clients::command::catalog::recorded_info;
use crate::clients::command::error::text;
use sim_store::resp3::Reply;
use sim_store::rules::Since;
use sim_store::rules::version::Release;

const USES_LAST_COLUMN: Since = Since::VALKEY;

const TABLE: &str = include_str!("docs.txt");

/// Implements `COMMAND DOCS [name …]`. Unknown names are skipped.
pub(crate) fn docs(release: Release, wanted: &[Vec<u8>]) -> Reply {
    let names = recorded_info::names(release);
    let described: Vec<&str> = match wanted {
        [] => names.filter(|name| !name.contains('|')).collect(),
        _ => {
            let names: Vec<&str> = names.collect();
            let find = |name: &Vec<u8>| {
                names.iter().copied().find(|own| own.eq_ignore_ascii_case(&text(name)))
            };
            wanted.iter().filter_map(find).collect()
        }
    };
    Reply::Map(described.into_iter().flat_map(|name| entry(release, name)).collect())
}

/// Returns the name and documentation map for one command.
fn entry(release: Release, name: &str) -> [Reply; 2] {
    let is_command = |line: &&str| {
        line.split_once(' ').is_some_and(|(command, _)| command.eq_ignore_ascii_case(name))
    };
    let mut docs = Vec::new();
    if let Some(line) = TABLE.lines().find(is_command) {
        let fields: Vec<&str> = line.split(' ').collect();
        let number = if USES_LAST_COLUMN.is_in(release) { fields.last() } else { fields.get(2) };
        let number = number.copied().unwrap_or_default();
        let summary = "Not described here.";
        docs.extend(["summary", summary, "since", number, "group", fields[1]].map(Reply::bulk));
    }
    let is_own = |sub: &&str| sub.split_once('|').is_some_and(|(command, _)| command == name);
    let own: Vec<Reply> =
        recorded_info::names(release).filter(is_own).flat_map(|sub| entry(release, sub)).collect();
    if !own.is_empty() {
        docs.extend([Reply::bulk("subcommands"), Reply::Map(own)]);
    }
    [Reply::bulk(name), Reply::Map(docs)]
}
