//! Lookups in the command table.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::clients::command::spec::{CommandFlags, CommandHandler, Spec, V6_2};
use crate::clients::command::table::COMMANDS;
use sim_core::{Release, Since};

const LONGEST_NAME: usize = 24;

/// An index of commands by first letter and name length. Each bucket is a linked list, terminated
/// by an out-of-range index.
struct NameIndex {
    first: [[u16; LONGEST_NAME + 1]; 26],
    next: [u16; COMMANDS.len()],
}

static INDEX: NameIndex = {
    let mut index =
        NameIndex { first: [[u16::MAX; LONGEST_NAME + 1]; 26], next: [0; COMMANDS.len()] };
    let mut at = COMMANDS.len();
    while at > 0 {
        at -= 1;
        let name = COMMANDS[at].name.as_bytes();
        let first = &mut index.first[(name[0] - b'a') as usize][name.len()];
        index.next[at] = *first;
        *first = at as u16;
    }
    index
};

/// Looks up a name in the command table, ignoring case. Also finds `NameOnly` entries.
#[inline]
pub(super) const fn find_entry(name: &[u8]) -> Option<&'static Spec> {
    let [first @ (b'a'..=b'z' | b'A'..=b'Z'), ..] = name else { return None };
    if name.len() > LONGEST_NAME {
        return None;
    }

    let mut at = INDEX.first[(first.to_ascii_lowercase() - b'a') as usize][name.len()] as usize;
    while at < COMMANDS.len() {
        if is_name_of(&COMMANDS[at], name) {
            return Some(&COMMANDS[at]);
        }
        at = INDEX.next[at] as usize;
    }
    None
}

/// Compares a command with a name from its bucket, which has the same length and first letter.
#[inline]
const fn is_name_of(spec: &Spec, name: &[u8]) -> bool {
    let mut index = name.len() - 1;
    while index > 0 && spec.name.as_bytes()[index] == name[index].to_ascii_lowercase() {
        index -= 1;
    }
    index == 0
}

/// Looks up a command by name, ignoring case and regardless of release. `NameOnly` entries are
/// skipped.
pub(crate) fn find(name: &[u8]) -> Option<&'static Spec> {
    find_entry(name).filter(|spec| !matches!(spec.handler, CommandHandler::NameOnly))
}

/// Looks up a command by name. Returns `None` if the command does not exist in `release`.
pub(super) fn find_in(name: &[u8], release: Release) -> Option<&'static Spec> {
    find(name).filter(|spec| spec.since.is_in(release))
}

/// Returns the command that `args` invokes.
pub fn spec_of<W: AsRef<[u8]>>(args: &[W]) -> Option<&'static Spec> {
    find(args.first()?.as_ref())
}

/// Returns the command for a name that is known to be in the table.
pub(crate) const fn expect_command(name: &str) -> &'static Spec {
    find_entry(name.as_bytes()).expect("the name is in the command table")
}

/// Returns the commands in the order in which they are listed. Redis 6.2 commands come before newer
/// commands, and both groups are sorted by name.
pub(crate) fn sorted_commands() -> impl Iterator<Item = &'static Spec> {
    static SORTED: LazyLock<Vec<&Spec>> = LazyLock::new(|| {
        let specs =
            COMMANDS.iter().filter(|spec| !matches!(spec.handler, CommandHandler::NameOnly));
        let by_name: BTreeMap<_, _> =
            specs.map(|spec| ((spec.since != V6_2, spec.name), spec)).collect();
        by_name.into_values().collect()
    });
    SORTED.iter().copied()
}

/// Returns the Redis 6.2 commands, sorted by name.
pub(crate) fn baseline_commands() -> impl Iterator<Item = &'static Spec> {
    sorted_commands().take_while(|spec| spec.since == V6_2)
}

/// Returns the names of the Redis 6.2 commands in alphabetical order.
pub fn names() -> impl Iterator<Item = &'static str> {
    baseline_commands().map(|spec| spec.name)
}

/// Returns true if `name` is a Redis 6.2 command that clients can run on a virtual node.
#[must_use]
pub fn is_modelled(name: &str) -> bool {
    // Simulated replicas use dedicated links, and modules can only be listed.
    let partly_modelled = ["module", "psync", "sync"];
    find(name.as_bytes()).is_some_and(|spec| {
        spec.since == V6_2
            && !matches!(spec.handler, CommandHandler::NotModelled)
            && !partly_modelled.contains(&spec.name)
    })
}

/// Looks up a command or subcommand that was added after Redis 6.2. Returns its first release and
/// its name.
#[must_use]
pub fn find_newer<W: AsRef<[u8]>>(words: &[W]) -> Option<(Since, &'static str)> {
    let spec = find_entry(words.first()?.as_ref())?;
    if spec.since != V6_2 {
        return Some((spec.since, spec.name));
    }
    let (group, name) = spec.find_subcommand(words.get(1)?.as_ref())?;
    (group.since != V6_2).then_some((group.since, name))
}

/// Returns true if the command or subcommand in `words` was added after Redis 6.2 and is not modelled.
#[must_use]
pub fn is_unmodelled_newer<W: AsRef<[u8]>>(words: &[W]) -> bool {
    let Some(spec) = words.first().and_then(|name| find_entry(name.as_ref())) else { return false };
    let subcommand = words.get(1).and_then(|word| spec.find_subcommand(word.as_ref()));
    matches!(spec.handler, CommandHandler::NameOnly)
        || subcommand.is_some_and(|(group, _)| !group.is_modelled)
}

/// Returns true if a command exists, and accepts this number of arguments.
#[must_use]
pub fn has_valid_arity(args: &[Vec<u8>]) -> bool {
    spec_of(args).is_some_and(|spec| spec.accepts_argc(args.len()))
}

/// Returns true if a command has no side effects beyond its own connection.
#[must_use]
pub fn is_query<W: AsRef<[u8]>>(args: &[W]) -> bool {
    let Some(spec) = spec_of(args) else { return true };
    if spec.flags.any(CommandFlags::READONLY | CommandFlags::QUERY) {
        return true;
    }
    let Some(subcommand) = args.get(1) else { return false };
    spec.queries.iter().any(|query| subcommand.as_ref().eq_ignore_ascii_case(query.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    #[test]
    fn commands_are_sorted_and_numbered() {
        assert!(names().is_sorted_by(|a, b| a < b));
        assert_eq!(names().count(), 224);
        assert!(COMMANDS.iter().enumerate().all(|(number, spec)| spec.index == number));
    }

    #[test]
    fn later_commands_are_listed_after_those_of_redis_6_2() {
        let later: Vec<&Spec> = sorted_commands().skip(names().count()).collect();
        assert!(later.is_sorted_by(|a, b| a.name < b.name));
        assert!(!later.is_empty() && later.iter().all(|spec| spec.since != V6_2));
    }

    #[test]
    fn a_command_is_found_in_any_case() {
        assert_eq!(find(b"GeT").map(|spec| spec.name), Some("get"));
        for unknown in ["gett", "", "zz", "0", "{", "~~~", "vadd"] {
            assert!(find(unknown.as_bytes()).is_none(), "{unknown}");
        }
        assert!(find(&[b'x'; 100]).is_none());
    }

    #[test]
    fn names_are_unique_and_lowercase() {
        for spec in &COMMANDS {
            assert_eq!(find_entry(spec.name.as_bytes()).map(|found| found.index), Some(spec.index));
            for group in spec.subcommands {
                for name in group.names {
                    let word = name.strip_prefix(&format!("{}|", spec.name)).expect(name);
                    let (found, _) = spec.find_subcommand(word.as_bytes()).expect(name);
                    assert!(std::ptr::eq(found, group) && name.to_lowercase() == *name, "{name}");
                }
            }
        }
    }

    #[test]
    fn a_subcommand_is_known_from_its_first_release_on() {
        let find = |text: &str, release| {
            let words = args(text.split(' '));
            spec_of(&words)?.subcommand(&words, release)
        };
        let (old, new) = (Release::Redis(7, 0, 15), Release::Valkey(9, 1, 2));
        assert_eq!(find("Cluster MYID", old), Some("cluster|myid"));
        assert_eq!(find("cluster myshardid", old), None);
        assert_eq!(find("cluster myshardid", new), Some("cluster|myshardid"));
        assert_eq!(find("cluster migrateslots", new), Some("cluster|migrateslots"));
        assert_eq!((find("get key", new), find("cluster", new)), (None, None));
    }

    #[test]
    fn subcommand_count_matches_command_list() {
        let count = |release| -> usize {
            let groups = COMMANDS.iter().flat_map(|spec| spec.subcommands);
            groups.filter(|group| group.since.is_in(release)).map(|group| group.names.len()).sum()
        };
        assert_eq!(count(Release::Redis(7, 0, 15)), 126);
        assert_eq!(count(Release::Valkey(8, 1, 8)), 137);
    }

    #[test]
    fn only_reads_are_queries() {
        let is_query_text = |words: &str| is_query(&args(words.split(' ')));
        for question in
            ["GET a", "info replication", "Cluster NODES", "config get port", "nonsense"]
        {
            assert!(is_query_text(question), "{question}");
        }
        for command in ["set a 1", "config set port 1", "cluster forget x", "publish a b", "client"]
        {
            assert!(!is_query_text(command), "{command}");
        }
    }

    #[test]
    fn no_query_writes() {
        for spec in COMMANDS
            .iter()
            .filter(|spec| spec.flags.any(CommandFlags::QUERY) || !spec.queries.is_empty())
        {
            assert!(
                !spec.flags.any(CommandFlags::WRITE | CommandFlags::MAY_REPLICATE),
                "{}",
                spec.name
            );
        }
    }
}
