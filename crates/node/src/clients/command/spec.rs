//! What is known of a command before it is carried out: its name, how many arguments it takes, what it
//! may do, and where its keys are.

use std::iter::StepBy;
use std::ops::Range;

use crate::clients::command::CommandOutcome;
use crate::clients::command::call::CommandCall;
use crate::clients::command::error::CommandResult;
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::text::number;

/// Properties of a command, as COMMAND shows them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Traits(pub(crate) u32);

impl Traits {
    pub(crate) const WRITE: Traits = Traits(1);
    pub(crate) const READONLY: Traits = Traits(1 << 1);
    pub(crate) const DENYOOM: Traits = Traits(1 << 2);
    pub(crate) const ADMIN: Traits = Traits(1 << 3);
    pub(crate) const PUBSUB: Traits = Traits(1 << 4);
    pub(crate) const NOSCRIPT: Traits = Traits(1 << 5);
    pub(crate) const RANDOM: Traits = Traits(1 << 6);
    pub(crate) const SORT_FOR_SCRIPT: Traits = Traits(1 << 7);
    pub(crate) const LOADING: Traits = Traits(1 << 8);
    pub(crate) const STALE: Traits = Traits(1 << 9);
    pub(crate) const SKIP_MONITOR: Traits = Traits(1 << 10);
    pub(crate) const SKIP_SLOWLOG: Traits = Traits(1 << 11);
    pub(crate) const ASKING: Traits = Traits(1 << 12);
    pub(crate) const FAST: Traits = Traits(1 << 13);
    pub(crate) const NO_AUTH: Traits = Traits(1 << 14);
    pub(crate) const MAY_REPLICATE: Traits = Traits(1 << 15);
    pub(crate) const MOVABLEKEYS: Traits = Traits(1 << 16);

    /// Names in the order in which COMMAND shows them.
    pub(crate) const NAMES: [(Traits, &'static str); 17] = [
        (Traits::WRITE, "write"),
        (Traits::READONLY, "readonly"),
        (Traits::DENYOOM, "denyoom"),
        (Traits::ADMIN, "admin"),
        (Traits::PUBSUB, "pubsub"),
        (Traits::NOSCRIPT, "noscript"),
        (Traits::RANDOM, "random"),
        (Traits::SORT_FOR_SCRIPT, "sort_for_script"),
        (Traits::LOADING, "loading"),
        (Traits::STALE, "stale"),
        (Traits::SKIP_MONITOR, "skip_monitor"),
        (Traits::SKIP_SLOWLOG, "skip_slowlog"),
        (Traits::ASKING, "asking"),
        (Traits::FAST, "fast"),
        (Traits::NO_AUTH, "no_auth"),
        (Traits::MAY_REPLICATE, "may_replicate"),
        (Traits::MOVABLEKEYS, "movablekeys"),
    ];

    /// Whether any of `traits` is there.
    pub(crate) const fn any(self, traits: Traits) -> bool {
        self.0 & traits.0 != 0
    }
}

impl std::ops::BitOr for Traits {
    type Output = Traits;
    fn bitor(self, other: Traits) -> Traits {
        Traits(self.0 | other.0)
    }
}

/// Where a command's keys are: the index of the first, of the last (from the end, if negative), and
/// from one to the next. All zero: it has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyPositions {
    pub first: u8,
    pub(crate) last: i8,
    pub(crate) step: u8,
}

/// How a command is carried out.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Action {
    /// It answers at once.
    Answer(fn(&mut CommandCall<'_, '_>) -> CommandResult),
    /// It may also not answer, answer later, or several times.
    Control(fn(&mut CommandCall<'_, '_>) -> CommandOutcome),
    /// It answers at once, in cluster mode only.
    InCluster(fn(&mut CommandCall<'_, '_>) -> CommandResult),
    /// Redis has it, a virtual node does not.
    NotModelled,
}

/// A command.
#[derive(Debug)]
pub struct Spec {
    /// Its place in the table of commands.
    pub(crate) number: usize,
    pub name: &'static str,
    /// How many words it has; at least as many, if negative.
    pub(crate) arity: i8,
    pub(crate) traits: Traits,
    pub keys: KeyPositions,
    /// Its ACL categories, other than those that follow from its traits.
    pub(crate) categories: &'static [&'static str],
    pub(crate) action: Action,
    /// The first releases that have it.
    pub(crate) since: Since,
}

/// The indices of a command's keys among its words.
#[derive(Debug, Clone)]
pub(crate) struct Positions {
    row: StepBy<Range<usize>>,
    /// The key that takes the result, where that is not in a row with the others.
    target: Option<usize>,
}

impl Iterator for Positions {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        self.row.next().or_else(|| self.target.take())
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let count = self.row.len() + usize::from(self.target.is_some());
        (count, Some(count))
    }
}

impl ExactSizeIterator for Positions {}

fn every(step: u8, words: Range<usize>) -> Positions {
    Positions { row: words.step_by(usize::from(step)), target: None }
}

const NONE: Range<usize> = 0..0;

impl Spec {
    /// Whether it takes this many words, its name included.
    pub(crate) fn takes(&self, words: usize) -> bool {
        let arity = usize::from(self.arity.unsigned_abs());
        if self.arity < 0 { words >= arity } else { words == arity }
    }

    /// Whether it takes this many words since it has further options, which it has in this release.
    pub(crate) fn takes_since(&self, release: Release, words: usize) -> bool {
        let has_options = match self.name {
            "zrank" | "zrevrank" => !release.is_before_7_2(),
            "xsetid" | "expire" | "pexpire" | "expireat" | "pexpireat" => !release.is_before_7(),
            _ => false,
        };
        has_options && words > usize::from(self.arity.unsigned_abs())
    }

    /// Whether it can have keys at all.
    pub(crate) fn may_have_keys(&self) -> bool {
        self.keys.first != 0 || self.traits.any(Traits::MOVABLEKEYS)
    }

    /// The indices of its keys among its words.
    #[inline]
    pub(crate) fn key_positions(&self, args: &[Vec<u8>]) -> Positions {
        if self.keys.first == 0 {
            return every(1, self.keys_behind_a_keyword(args));
        }
        let last = match usize::try_from(self.keys.last) {
            Ok(last) => last,
            Err(_) => args.len().saturating_sub(usize::from(self.keys.last.unsigned_abs())),
        };
        if last >= args.len() {
            // The command checks its arguments itself.
            return every(1, NONE);
        }
        let row = every(self.keys.step, usize::from(self.keys.first)..last + 1);
        if self.traits.any(Traits::MOVABLEKEYS) { self.keys_of_store(args, row) } else { row }
    }

    /// The keys of a command whose first key is at a fixed place, and which may have others. `row` is the first one.
    fn keys_of_store(&self, args: &[Vec<u8>], row: Positions) -> Positions {
        match self.name {
            "zunionstore" | "zinterstore" | "zdiffstore" => {
                Positions { target: Some(1), ..every(1, counted_keys(args, 2)) }
            }
            "sort" => Positions { target: behind(args, 2, &["store"]), ..row },
            "georadius" | "georadiusbymember" => {
                Positions { target: behind(args, 5, &["store", "storedist"]), ..row }
            }
            _ => row,
        }
    }

    /// Where the keys of a command are that does not name them at fixed places.
    fn keys_behind_a_keyword(&self, args: &[Vec<u8>]) -> Range<usize> {
        match self.name {
            "migrate" => migrate_keys(args),
            "xread" | "xreadgroup" => xread_keys(args),
            "lmpop" | "sintercard" | "zdiff" | "zinter" | "zintercard" | "zmpop" | "zunion" => {
                counted_keys(args, 1)
            }
            "memory" if args.len() > 2 && args[1].eq_ignore_ascii_case(b"usage") => 2..3,
            "blmpop" | "bzmpop" | "eval" | "evalsha" | "eval_ro" | "evalsha_ro" | "fcall"
            | "fcall_ro" => counted_keys(args, 2),
            "stralgo" => behind(args, 2, &["keys"])
                .filter(|at| at + 1 < args.len())
                .map_or(NONE, |at| at..at + 2),
            _ => NONE,
        }
    }
}

/// Some commands say first how many keys they name: with the word at `at`.
fn counted_keys(args: &[Vec<u8>], at: usize) -> Range<usize> {
    let count = args.get(at).and_then(|count| number::parse(count));
    let end = count.and_then(|count| usize::try_from(count).ok()?.checked_add(at + 1));
    end.filter(|&end| end <= args.len()).map_or(NONE, |end| at + 1..end)
}

/// The place behind the last of these keywords, if there is a word.
fn behind(args: &[Vec<u8>], first: usize, keywords: &[&str]) -> Option<usize> {
    let is_keyword =
        |at: &usize| keywords.iter().any(|word| args[*at].eq_ignore_ascii_case(word.as_bytes()));
    (first..args.len().saturating_sub(1)).rev().find(is_keyword).map(|at| at + 1)
}

/// XREAD names its keys behind STREAMS, and as many ids behind them.
fn xread_keys(args: &[Vec<u8>]) -> Range<usize> {
    let is = |at: usize, word: &str| args[at].eq_ignore_ascii_case(word.as_bytes());
    let mut at = 1;
    while at < args.len() {
        at += match () {
            () if is(at, "block") || is(at, "count") => 2,
            () if is(at, "group") => 3,
            () if is(at, "noack") => 1,
            () => break,
        };
    }
    if at >= args.len() || !is(at, "streams") || !(args.len() - at - 1).is_multiple_of(2) {
        return NONE;
    }
    at + 1..at + 1 + (args.len() - at - 1) / 2
}

/// MIGRATE names one key, or several behind KEYS.
fn migrate_keys(args: &[Vec<u8>]) -> Range<usize> {
    let keyword = (6..args.len()).find(|&at| args[at].eq_ignore_ascii_case(b"keys"));
    match keyword {
        Some(keyword) if args[3].is_empty() => keyword + 1..args.len(),
        _ => 3..4,
    }
}
