//! A row of the command table: name, arity, flags, key positions and subcommands.

use std::iter::StepBy;
use std::ops::Range;

use crate::clients::command::ControlResult;
use crate::clients::command::call::CommandCall;
use crate::clients::command::unknown::SUBCOMMANDS_ARE_COMMANDS;
use sim_core::{Release, Since};
use sim_store::commands::CommandResult;
use sim_store::commands::blocking::BlockingResult;
use sim_store::commands::error::keyword;
use sim_store::commands::{Db, stream};

/// The oldest modelled release.
pub(super) const V6_2: Since = Since::redis(6, 2);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CommandFlags(pub(crate) u32);

/// Defines each flag twice: as a [`CommandFlags`] constant, and as a plain integer that the command
/// table can combine with `|` in constant expressions.
macro_rules! flags {
    ($($(#[$doc:meta])* $flag:ident = $bit:literal $(as $name:literal)?,)+) => {
        pub(super) mod bits {
            $(pub(crate) const $flag: u32 = 1 << $bit;)+
        }

        impl CommandFlags {
            $($(#[$doc])* pub(crate) const $flag: CommandFlags = CommandFlags(bits::$flag);)+
            /// The flags reported by COMMAND, in the order Redis lists them.
            pub(crate) const NAMES: &[(CommandFlags, &str)] = &[$($((CommandFlags::$flag, $name),)?)+];
        }
    };
}

flags! {
    WRITE = 0 as "write",
    READONLY = 1 as "readonly",
    DENYOOM = 2 as "denyoom",
    ADMIN = 3 as "admin",
    PUBSUB = 4 as "pubsub",
    NOSCRIPT = 5 as "noscript",
    RANDOM = 6 as "random",
    SORT_FOR_SCRIPT = 7 as "sort_for_script",
    LOADING = 8 as "loading",
    STALE = 9 as "stale",
    SKIP_MONITOR = 10 as "skip_monitor",
    SKIP_SLOWLOG = 11 as "skip_slowlog",
    ASKING = 12 as "asking",
    FAST = 13 as "fast",
    NO_AUTH = 14 as "no_auth",
    MAY_REPLICATE = 15 as "may_replicate",
    MOVABLEKEYS = 16 as "movablekeys",
    /// The command takes no keys and has no side effects beyond its own connection.
    QUERY = 17,
    /// CLIENT LIST includes the subcommand in its `cmd` field.
    LISTS_SUBCOMMAND = 18,
}

impl CommandFlags {
    /// Returns true if any of `flags` is set.
    pub(crate) const fn any(self, flags: CommandFlags) -> bool {
        self.0 & flags.0 != 0
    }
}

impl std::ops::BitOr for CommandFlags {
    type Output = CommandFlags;
    fn bitor(self, other: CommandFlags) -> CommandFlags {
        CommandFlags(self.0 | other.0)
    }
}

/// The first key index, the last key index and the step, as reported by COMMAND. A negative `last`
/// counts from the end. All three fields are zero if the command has no keys at fixed positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyPositions {
    pub first: u8,
    pub(crate) last: i8,
    pub(crate) step: u8,
}

/// How to find the keys that [`KeyPositions`] does not cover.
#[derive(Debug, Clone, Copy)]
pub(super) enum KeySearch {
    Fixed,
    /// The keys follow the `numkeys` argument at this index.
    NumKeys(usize),
    /// Keys are laid out as `numkeys key value [key value …]`.
    NumKeysPairs,
    /// Keys are laid out as `destination numkeys key [key …]`.
    DestinationAndNumKeys,
    /// An optional destination key follows one of these keywords. The search starts at the given
    /// index.
    Destination(usize, &'static [&'static str]),
    MemoryUsage,
    Migrate,
    Stralgo,
    Streams,
}

/// A command handler.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CommandHandler {
    /// A data type command, which only has access to the database.
    Data(fn(&mut Db<'_>) -> CommandResult),
    /// A data-type command that may block on keys.
    Blocking(fn(&mut Db<'_>) -> BlockingResult),
    /// A command that needs node state and replies immediately.
    Immediate(fn(&mut CommandCall<'_, '_>) -> CommandResult),
    /// A command that may reply later, several times or not at all.
    Control(fn(&mut CommandCall<'_, '_>) -> ControlResult),
    /// Like `Immediate`, but only available in cluster mode.
    ClusterOnly(fn(&mut CommandCall<'_, '_>) -> CommandResult),
    /// The command is not modelled, but its arity and ACL permissions are still checked as in
    /// Redis.
    NotModelled,
    /// The command is not modelled. The table only records its name and the release that introduced
    /// it.
    NameOnly,
}

/// A group of subcommands that were added in the same release. Redis 7 treats each subcommand as a
/// separate command with a name like `client|id`.
#[derive(Debug)]
pub(super) struct Subcommands {
    pub(super) since: Since,
    pub(super) is_modelled: bool,
    pub(super) names: &'static [&'static str],
}

pub(super) const fn modelled(since: Since, names: &'static [&'static str]) -> Subcommands {
    Subcommands { since, is_modelled: true, names }
}

pub(super) const fn not_modelled(since: Since, names: &'static [&'static str]) -> Subcommands {
    Subcommands { since, is_modelled: false, names }
}

#[derive(Debug)]
/// A command table entry.
pub struct Spec {
    /// The command's index in the table.
    pub(crate) index: usize,
    pub name: &'static str,
    pub(crate) since: Since,
    /// The number of arguments, including the command name. A negative value `-n` means at least
    /// `n` arguments.
    pub(crate) arity: i8,
    /// The first release in which the command accepts extra optional arguments.
    options_since: Option<Since>,
    pub(crate) flags: CommandFlags,
    pub keys: KeyPositions,
    key_search: KeySearch,
    /// The ACL categories that are not implied by the flags.
    pub(crate) categories: &'static [&'static str],
    pub(crate) handler: CommandHandler,
    pub(super) subcommands: &'static [Subcommands],
    /// The subcommands that count as [queries](CommandFlags::QUERY).
    pub(super) queries: &'static [&'static str],
}

pub(super) const fn command(
    name: &'static str,
    since: Since,
    arity: i8,
    flags: u32,
    [first, last, step]: [i8; 3],
    categories: &'static [&'static str],
    handler: CommandHandler,
) -> Spec {
    Spec {
        index: 0,
        name,
        since,
        arity,
        options_since: None,
        flags: CommandFlags(flags),
        keys: KeyPositions { first: first as u8, last, step: step as u8 },
        key_search: KeySearch::Fixed,
        categories,
        handler,
        subcommands: &[],
        queries: &[],
    }
}

pub(super) const fn name_only(name: &'static str, since: Since) -> Spec {
    command(name, since, -1, 0, [0, 0, 0], &[], CommandHandler::NameOnly)
}

/// An iterator over the argument indices of a command's keys.
#[derive(Debug, Clone)]
pub(crate) struct Positions {
    keys: StepBy<Range<usize>>,
    /// The index of a destination key that is not in `keys`.
    target: Option<usize>,
}

impl Iterator for Positions {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        self.keys.next().or_else(|| self.target.take())
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let count = self.keys.len() + usize::from(self.target.is_some());
        (count, Some(count))
    }
}

impl ExactSizeIterator for Positions {}

fn positions_by_step(step: u8, range: Range<usize>) -> Positions {
    Positions { keys: range.step_by(usize::from(step)), target: None }
}

const NO_KEYS: Range<usize> = 0..0;

impl Spec {
    pub(super) const fn with_options(self, since: Since) -> Spec {
        Spec { options_since: Some(since), ..self }
    }

    pub(super) const fn with_keys(self, key_search: KeySearch) -> Spec {
        Spec { key_search, ..self }
    }

    pub(super) const fn with_subcommands(self, subcommands: &'static [Subcommands]) -> Spec {
        Spec { subcommands, ..self }
    }

    pub(super) const fn with_queries(self, queries: &'static [&'static str]) -> Spec {
        Spec { queries, ..self }
    }

    /// Returns true if the arity allows this many arguments, including the name.
    pub(crate) fn accepts_argc(&self, argc: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { argc >= arity } else { argc == arity }
    }

    /// Returns true if `argc` exceeds the arity and `release` treats the extra arguments as
    /// options.
    pub(crate) fn takes_options(&self, release: Release, argc: usize) -> bool {
        self.options_since.is_some_and(|since| since.is_in(release))
            && argc > usize::from(self.arity.unsigned_abs())
    }

    /// Returns the full name of the subcommand in `args`, if the subcommand exists in `release`.
    pub(super) fn subcommand(&self, args: &[Vec<u8>], release: Release) -> Option<&'static str> {
        let (group, name) = self.find_subcommand(args.get(1)?)?;
        group.since.is_in(release).then_some(name)
    }

    /// Returns the name that errors and statistics use. Since Redis 7.0, it includes the
    /// subcommand.
    #[inline]
    pub(crate) fn full_name(&self, args: &[Vec<u8>], release: Release) -> &'static str {
        if self.subcommands.is_empty() || !SUBCOMMANDS_ARE_COMMANDS.is_in(release) {
            return self.name;
        }
        self.subcommand(args, release).unwrap_or(self.name)
    }

    /// Looks up a subcommand by name, ignoring case and regardless of release.
    pub(super) fn find_subcommand(
        &self,
        word: &[u8],
    ) -> Option<(&'static Subcommands, &'static str)> {
        let prefix_len = self.name.len() + "|".len();
        for group in self.subcommands {
            for &full_name in group.names {
                if full_name.as_bytes()[prefix_len..].eq_ignore_ascii_case(word) {
                    return Some((group, full_name));
                }
            }
        }
        None
    }

    pub(crate) fn may_have_keys(&self) -> bool {
        self.keys.first != 0 || self.flags.any(CommandFlags::MOVABLEKEYS)
    }

    /// Returns true if the argument that routes the command is a cursor instead of a key.
    pub(crate) fn is_routed_by_cursor(&self) -> bool {
        self.name == "clusterscan"
    }

    /// Returns the indices of the keys in `args`, accepting the options of every release.
    #[inline]
    pub(crate) fn key_positions(&self, args: &[Vec<u8>]) -> Positions {
        self.key_positions_in(args, Release::Redis(u8::MAX, 0, 0))
    }

    /// Returns the indices of the keys that `release` finds in `args`.
    #[inline]
    pub(crate) fn key_positions_in(&self, args: &[Vec<u8>], release: Release) -> Positions {
        let has_fixed_keys = self.keys.first != 0;
        if !has_fixed_keys {
            let step = if matches!(self.key_search, KeySearch::NumKeysPairs) { 2 } else { 1 };
            return positions_by_step(step, self.movable_keys(args, release));
        }

        // A negative position counts from the end of the arguments.
        let last_key = match usize::try_from(self.keys.last) {
            Ok(last_key) => last_key,
            Err(_) => args.len().saturating_sub(usize::from(self.keys.last.unsigned_abs())),
        };
        if last_key >= args.len() {
            // Too few arguments. The handler reports the error.
            return positions_by_step(1, NO_KEYS);
        }

        let fixed_keys =
            positions_by_step(self.keys.step, usize::from(self.keys.first)..last_key + 1);
        match self.key_search {
            KeySearch::DestinationAndNumKeys => {
                // The arguments are `destination numkeys key [key …]`.
                Positions { target: Some(1), ..positions_by_step(1, numkeys_positions(args, 2)) }
            }
            KeySearch::Destination(first, keywords) => {
                Positions { target: after_keyword(args, first, keywords), ..fixed_keys }
            }
            _ => fixed_keys,
        }
    }

    /// Finds the keys of a command whose keys are not at fixed positions.
    fn movable_keys(&self, args: &[Vec<u8>], release: Release) -> Range<usize> {
        match self.key_search {
            KeySearch::NumKeys(at) => numkeys_positions(args, at),
            KeySearch::NumKeysPairs => {
                let end = 1 + 2 * numkeys_positions(args, 1).len();
                if (2..=args.len()).contains(&end) { 2..end } else { NO_KEYS }
            }
            KeySearch::Migrate => migrate_keys(args),
            KeySearch::Streams => stream::read_keys(args, release).unwrap_or(NO_KEYS),
            KeySearch::MemoryUsage if args.len() > 2 && args[1].eq_ignore_ascii_case(b"usage") => {
                2..3
            }
            KeySearch::Stralgo => after_keyword(args, 2, &["keys"])
                .filter(|at| at + 1 < args.len())
                .map_or(NO_KEYS, |at| at..at + 2),
            _ => NO_KEYS,
        }
    }
}

/// Returns the keys that follow the `numkeys` argument at `index`.
fn numkeys_positions(args: &[Vec<u8>], index: usize) -> Range<usize> {
    // Redis uses `atoi` here, so it also finds keys for a count that the command will reject.
    let Some(count) = args.get(index).and_then(|word| leading_number(word)) else { return NO_KEYS };
    let first = index + 1;
    if count > args.len() - first {
        return NO_KEYS;
    }
    first..first + count
}

/// Parses the digits at the start of a word, after any whitespace and `+`. Returns `None` on
/// overflow.
fn leading_number(word: &[u8]) -> Option<usize> {
    let word = word.trim_ascii_start();
    let word = word.strip_prefix(b"+").unwrap_or(word);
    let mut number: usize = 0;
    for digit in word.iter().take_while(|byte| byte.is_ascii_digit()) {
        number = number.checked_mul(10)?.checked_add(usize::from(digit - b'0'))?;
    }
    Some(number)
}

/// Finds the last argument that matches one of `keywords` and returns the index after it.
fn after_keyword(args: &[Vec<u8>], first: usize, keywords: &[&str]) -> Option<usize> {
    for index in (first..args.len().saturating_sub(1)).rev() {
        if keywords.iter().any(|word| args[index].eq_ignore_ascii_case(word.as_bytes())) {
            return Some(index + 1);
        }
    }
    None
}

/// Finds the keys of MIGRATE, which are either the `key` argument or the list after KEYS.
fn migrate_keys(args: &[Vec<u8>]) -> Range<usize> {
    const KEY: usize = 3;
    const FIRST_OPTION: usize = 6;

    let mut index = FIRST_OPTION;
    while let Some(option) = args.get(index) {
        match keyword(option).as_str() {
            "keys" if args[KEY].is_empty() => return index + 1..args.len(),
            "auth" => index += 2,
            "auth2" => index += 3,
            _ => index += 1,
        }
    }
    KEY..KEY + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::args;

    #[test]
    fn key_counts_are_parsed_leniently() {
        let keys = |count| numkeys_positions(&args(["EVAL", "script", count, "a", "b"]), 2);
        assert_eq!(keys("2"), 3..5);
        assert_eq!(keys(" +1x"), 3..4);
        for count in ["3", "-1", "18446744073709551615", "99999999999999999999"] {
            assert!(keys(count).is_empty(), "{count}");
        }
    }

    #[test]
    fn a_password_is_not_mistaken_for_the_keys_option() {
        let command = args(["MIGRATE", "host", "1", "", "0", "5", "AUTH", "keys", "KEYS", "a"]);
        assert_eq!(migrate_keys(&command), 9..10);
    }
}
