//! COMMAND INFO replies for Redis 7.0 and later, recorded from real servers.
//!
//! Each line of `facts.txt` starts with letters that identify the versions it applies to. They are
//! followed by a command name and the reply fields: arity, flags, key positions, categories, tips
//! and key specs. Lists are enclosed in square brackets. An index-based key spec is written as
//! `(flags;first last step limit)`.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;
use std::sync::LazyLock;

use crate::clients::command::lookup;
use sim_core::resp3::Reply;
use sim_core::{ByRelease, Release, Since};

const LISTS_NO_SUBCOMMANDS_AS_ARRAY: Since = Since::valkey(9, 1);

/// The letter that marks a release's lines in `facts.txt`.
const RELEASE_TAG: ByRelease<char> = ByRelease(
    'a',
    &[
        (Since::redis(8, 0), 'b'),
        (Since::redis(8, 4), 'd'),
        (Since::redis(8, 8), 'c'),
        (Since::redis(8, 12), 'e'),
        (Since::valkey(8, 0), 'v'),
        (Since::valkey(9, 0), 'w'),
        (Since::valkey(9, 2), 'x'),
    ],
);

const TABLE: &str = include_str!("facts.txt");

/// Returns the name and unparsed fields of every command and subcommand in `release`. Several series
/// can share a recording, so the command table decides which of its commands they have.
fn lines(release: Release) -> impl Iterator<Item = (&'static str, &'static str)> {
    let letter = RELEASE_TAG.get(release);
    TABLE.lines().filter_map(move |line| {
        let (versions, rest) = line.split_once(' ')?;
        let (name, fields) = rest.split_once(' ')?;
        (versions.contains(letter) && !is_added_after(release, name)).then_some((name, fields))
    })
}

fn is_added_after(release: Release, name: &str) -> bool {
    let (command, subcommand) = name.split_once('|').unwrap_or((name, ""));
    lookup::find_newer(&[command, subcommand]).is_some_and(|(since, _)| !since.is_in(release))
}

/// Returns the command names in `release`. Subcommands are written as `client|list`.
pub(super) fn names(release: Release) -> impl Iterator<Item = &'static str> {
    lines(release).map(|(name, _)| name)
}

/// Returns the COMMAND INFO entry for `name`, or `None` if the command does not exist in `release`.
pub(super) fn describe(release: Release, name: &str) -> Option<Reply> {
    let (name, fields) = lines(release).find(|(known, _)| known.eq_ignore_ascii_case(name))?;
    Some(description(release, name, fields, &subcommands(release)))
}

/// The recorded properties of a command or subcommand.
#[derive(Debug, Clone, Copy)]
pub(in crate::clients::command) struct RecordedCommand(&'static str);

impl RecordedCommand {
    /// Looks up a command by its full name, such as `client|list`.
    pub(super) fn find(release: Release, name: &str) -> Option<RecordedCommand> {
        static INDEX: LazyLock<BTreeMap<&str, Vec<(&str, &str)>>> = LazyLock::new(|| {
            let mut index = BTreeMap::<_, Vec<_>>::new();
            for (versions, rest) in TABLE.lines().filter_map(|line| line.split_once(' ')) {
                if let Some((name, fields)) = rest.split_once(' ') {
                    index.entry(name).or_default().push((versions, fields));
                }
            }
            index
        });
        let letter = RELEASE_TAG.get(release);
        let (_, fields) =
            INDEX.get(name)?.iter().find(|(versions, _)| versions.contains(letter))?;
        Some(RecordedCommand(fields))
    }

    /// Returns true if the arity allows this many arguments, including the name.
    pub(in crate::clients::command) fn accepts_argc(self, argc: usize) -> bool {
        let arity = self.0.split(' ').next().and_then(|arity| arity.parse::<isize>().ok());
        arity.is_none_or(|arity| {
            argc == arity.unsigned_abs() || arity < 0 && argc > arity.unsigned_abs()
        })
    }

    /// Returns true if the command has a flag such as `stale`.
    pub(in crate::clients::command) fn has_flag(self, flag: &str) -> bool {
        self.list_contains(0, "+", flag)
    }

    /// Returns true if the command is in an ACL category such as `read`.
    pub(in crate::clients::command) fn is_in_category(self, category: &str) -> bool {
        self.list_contains(1, "+@", category)
    }

    /// Returns true if the `nth` list of the line contains `word` after `prefix`.
    fn list_contains(self, nth: usize, prefix: &str, word: &str) -> bool {
        let list = self.0.split(['[', ']']).nth(2 * nth + 1).unwrap_or_default();
        list.split(' ').any(|item| item.strip_prefix(prefix) == Some(word))
    }

    /// Returns the access flags of each key spec.
    pub(super) fn key_flags(self) -> Vec<Vec<Reply>> {
        let Some(Reply::Set(key_specs)) = list(&mut self.0.chars().peekable(), false).pop() else {
            return Vec::new();
        };
        let flags = key_specs.into_iter().filter_map(|key_spec| {
            let Reply::Map(fields) = key_spec else { return None };
            match fields.into_iter().skip_while(|field| *field != Reply::bulk("flags")).nth(1) {
                Some(Reply::Set(flags)) => Some(flags),
                _ => None,
            }
        });
        flags.collect()
    }
}

/// Returns the COMMAND INFO entry of every command, with subcommands nested under their parent.
pub(super) fn describe_all(release: Release) -> Vec<Reply> {
    let subcommands = subcommands(release);
    let commands = lines(release).filter(|(name, _)| !name.contains('|'));
    commands.map(|(name, fields)| description(release, name, fields, &subcommands)).collect()
}

/// The full name and unparsed fields of each subcommand, by the name of its command.
type SubcommandLines = BTreeMap<&'static str, Vec<(&'static str, &'static str)>>;

fn subcommands(release: Release) -> SubcommandLines {
    let mut subcommands = SubcommandLines::new();
    for (name, fields) in lines(release) {
        if let Some((command, _)) = name.split_once('|') {
            subcommands.entry(command).or_default().push((name, fields));
        }
    }
    subcommands
}

fn description(release: Release, name: &str, fields: &str, subcommands: &SubcommandLines) -> Reply {
    let mut elements = vec![Reply::bulk(name)];
    elements.extend(list(&mut fields.chars().peekable(), false));

    let mut nested = Vec::new();
    for (subcommand, fields) in subcommands.get(name).into_iter().flatten() {
        nested.push(description(release, subcommand, fields, subcommands));
    }
    let is_set = nested.is_empty() && !LISTS_NO_SUBCOMMANDS_AS_ARRAY.is_in(release);
    elements.push(if is_set { Reply::Set(nested) } else { Reply::Array(nested) });
    Reply::Array(elements)
}

/// Parses list elements up to the closing bracket. `is_nested` is true inside another list.
fn list(text: &mut Peekable<Chars<'_>>, is_nested: bool) -> Vec<Reply> {
    let mut elements = Vec::new();
    while let Some(character) = text.next() {
        let element = match character {
            ' ' => continue,
            ']' => break,
            '[' => {
                // Top-level lists become sets. Nested lists are key specs and become maps. The
                // exception is a key spec's `flags` list, which is also a set.
                let is_map = is_nested && elements.last() != Some(&Reply::bulk("flags"));
                let items = list(text, true);
                if is_map { Reply::Map(items) } else { Reply::Set(items) }
            }
            '(' => index_key_spec(text),
            '"' => Reply::bulk(read_until(text, '"')),
            first => parse_word(first, text),
        };
        elements.push(element);
    }
    elements
}

/// Parses a `+status`, an integer or an unquoted string whose first character has been consumed.
fn parse_word(first: char, text: &mut Peekable<Chars<'_>>) -> Reply {
    let mut word = String::from(first);
    while let Some(next) = text.next_if(|c| !matches!(c, ' ' | ']' | ';' | ')')) {
        word.push(next);
    }

    if let Some(status) = word.strip_prefix('+') {
        return Reply::Status(status.to_owned());
    }
    match word.parse() {
        Ok(number) => Reply::Int(number),
        Err(_) => Reply::bulk(word),
    }
}

/// Returns the text before `delimiter`, and consumes both.
fn read_until(text: &mut Peekable<Chars<'_>>, delimiter: char) -> String {
    text.take_while(|&character| character != delimiter).collect()
}

/// Parses an index-based key spec such as `(+RO +access;1 0 1 0)`.
fn index_key_spec(text: &mut Peekable<Chars<'_>>) -> Reply {
    let flags = list(&mut read_until(text, ';').chars().peekable(), true);
    let mut numbers = list(&mut read_until(text, ')').chars().peekable(), true);

    let index = Reply::map([("index", numbers.remove(0))]);
    let range = Reply::map(["lastkey", "keystep", "limit"].into_iter().zip(numbers));
    Reply::map([
        ("flags", Reply::Set(flags)),
        ("begin_search", Reply::map([("type", Reply::bulk("index")), ("spec", index)])),
        ("find_keys", Reply::map([("type", Reply::bulk("range")), ("spec", range)])),
    ])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::clients::command::table::COMMANDS;
    use crate::lab::series::names_by_release;
    use sim_core::Version;

    #[test]
    fn the_command_table_agrees_with_the_recordings() {
        let mut differences = Vec::new();
        // There is no recording for Redis 7.2.
        let versions = Version::ALL
            .into_iter()
            .filter(|(name, _)| !["6.2.3", "redis-7.2", "redis-7.4"].contains(name));
        for release in versions.map(|(_, version)| version.release()) {
            let is_recorded = |name: &str| {
                [name.to_owned(), name.to_uppercase()]
                    .iter()
                    .any(|name| RecordedCommand::find(release, name).is_some())
            };
            for spec in &COMMANDS {
                let subcommands = spec.subcommands.iter();
                let subcommands = subcommands
                    .flat_map(|group| group.names.iter().map(|name| (*name, group.since)));
                for (name, since) in subcommands.chain([(spec.name, spec.since)]) {
                    // Redis 7 removed these from COMMAND.
                    let is_removed = ["host:", "post", "stralgo"].contains(&name);
                    if is_recorded(name) != (since.is_in(release) && !is_removed) {
                        differences.push((release, name));
                    }
                }
            }
        }
        assert_eq!(differences, []);
    }

    /// The recording has the replies to `COMMAND LIST`.
    #[test]
    fn intermediate_series_have_the_commands_of_their_real_servers() {
        let recording = include_str!("../../../../tests/data/series/commands.txt");
        for (release, real) in names_by_release(recording) {
            // QUIT is handled before the lookup in the table.
            for name in real.iter().filter(|&&name| name != "quit") {
                let command = name.split('|').next().unwrap();
                assert!(lookup::find_entry(command.as_bytes()).is_some(), "{name}");
                assert!(!is_added_after(release, name), "{release:?}: {name}");
            }

            // Valkey 7.2 shares the recording of Redis 7.0, which lacks the commands of 7.2.
            if RELEASE_TAG.get(release) != 'a' {
                assert_eq!(names(release).collect::<BTreeSet<_>>(), real, "{release:?}");
            }
        }
    }

    #[test]
    fn cluster_info_is_allowed_while_loading_since_redis_8_8_and_valkey_8_0() {
        use Release::{Redis, Valkey};
        let releases = [Redis(8, 6, 2), Redis(8, 8, 0), Valkey(7, 2, 7), Valkey(8, 0, 1)];
        let is_allowed =
            |release| RecordedCommand::find(release, "cluster|info").unwrap().has_flag("loading");
        assert_eq!(releases.map(is_allowed), [false, true, false, true]);
    }

    #[test]
    fn every_recorded_line_parses() {
        for version in [(7, 0), (8, 2), (8, 10)] {
            let release = Release::Redis(version.0, version.1, 0);
            for command in describe_all(release) {
                let Reply::Array(fields) = &command else { panic!("{command:?}") };
                assert_eq!(fields.len(), 10, "{command:?}");
            }
        }
    }
}
