//! Commands that came after Redis 6.2, as COMMAND DOCS of later servers tells, and the errors about commands that a
//! server does not have.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use smallvec::SmallVec;

use crate::clients::command::error::{CommandError, text};
use crate::clients::command::{recent, subcommand};
use sim_store::rules::Since;
use sim_store::rules::version::Release;

/// Commands that are not modelled: the first releases that have them, and their names. `acl|dryrun` is a
/// subcommand.
#[rustfmt::skip]
pub(super) const LATER: &[(Since, &[&str])] = &[
    (Since::redis(7, 0), &[
        "acl|dryrun", "latency|histogram", "module|loadex",
    ]),
    (Since::redis(7, 2), &["waitaof"]),
    (Since::redis(8, 0), &[
        "vadd", "vcard", "vdim", "vemb", "vgetattr", "vinfo", "vlinks", "vrandmember", "vrem", "vsetattr", "vsim",
    ]),
    (Since::redis(8, 2), &["vismember", "xackdel", "xdelex"]),
    (Since::redis(8, 4), &["delex", "digest", "trimslots", "vrange"]),
    (Since::redis(8, 4).and_valkey(9, 1), &["msetex"]),
    (Since::redis(8, 6), &["hotkeys", "xcfgset", "xidmprecord"]),
    (Since::redis(8, 8), &[
        "arcount", "ardel", "ardelrange", "arget", "argetrange", "argrep", "arinfo", "arinsert", "arlastitems",
        "arlen", "armget", "armset", "arnext", "arop", "arring", "arscan", "arseek", "arset", "increx", "xnack",
    ]),
    (Since::redis(8, 10), &["backup", "blmovem", "himport", "lmovem", "sdiffcard", "sunioncard"]),
    (Since::valkey(8, 0), &["script|show"]),
    (Since::valkey(8, 1), &["client|import-source", "commandlog"]),
    (Since::valkey(9, 0), &["delifeq"]),
    (Since::valkey(9, 1), &["clusterscan"]),
];

/// All names of commands and subcommands that came after Redis 6.2: which place they have among them, and their first
/// releases.
static NAMES: LazyLock<BTreeMap<&str, (usize, Since)>> = LazyLock::new(|| {
    let modelled = recent::COMMANDS.iter().map(|spec| (spec.since, spec.name));
    let tables = subcommand::RECENT.iter().chain(LATER);
    let others = tables.flat_map(|(since, names)| names.iter().map(|name| (*since, *name)));
    let mut all = BTreeMap::new();
    for (place, (since, name)) in modelled.chain(others).enumerate() {
        all.entry(name).or_insert((place, since));
    }
    all
});

/// The first releases that have the command that these words are, if Redis 6.2 has not: and what it is called.
#[must_use]
pub fn later<W: AsRef<[u8]>>(words: &[W]) -> Option<(Since, &'static str)> {
    let known = |name: &[u8]| NAMES.get_key_value(std::str::from_utf8(name).ok()?);
    let mut name: SmallVec<[u8; 64]> = SmallVec::from_slice(words.first()?.as_ref());
    name.make_ascii_lowercase();
    let command = known(&name);
    let subcommand = words.get(1).and_then(|word| {
        name.push(b'|');
        name.extend(word.as_ref().iter().map(u8::to_ascii_lowercase));
        known(&name)
    });
    let first = command.into_iter().chain(subcommand).min_by_key(|(_, (place, _))| *place);
    first.map(|(name, (_, since))| (*since, *name))
}

/// Whether these words are a command that came after Redis 6.2 and that no virtual node has.
#[must_use]
pub fn is_later_and_not_modelled<W: AsRef<[u8]>>(words: &[W]) -> bool {
    search(LATER, words).is_some()
}

fn search<W: AsRef<[u8]>>(
    table: &[(Since, &[&'static str])],
    words: &[W],
) -> Option<(Since, &'static str)> {
    let names = table.iter().flat_map(|(since, names)| names.iter().map(|name| (*since, *name)));
    names.into_iter().find(|(_, name)| is_it(name, words))
}

/// Whether words begin with the command or subcommand of this name.
fn is_it<W: AsRef<[u8]>>(name: &str, words: &[W]) -> bool {
    let word = |at: usize| words.get(at).map(AsRef::as_ref).unwrap_or_default();
    subcommand::is_name(name, word(0), word(1)) || word(0).eq_ignore_ascii_case(name.as_bytes())
}

/// What a server answers to a command that it does not have, or that virtual nodes do not.
pub(super) fn unknown(args: &[Vec<u8>], release: Release) -> CommandError {
    /// How much of the arguments is shown.
    const SHOWN: usize = 128;
    if let Some(known) = not_modelled(args, release) {
        return known;
    }
    let is_old = release.is_before_7();
    let mut shown = String::new();
    for arg in &args[1..] {
        if shown.len() >= SHOWN {
            break;
        }
        let rest = SHOWN - shown.len();
        let arg = text(&arg[..arg.len().min(rest)]);
        shown.push_str(&if is_old { format!("`{arg}`, ") } else { format!("'{arg}' ") });
    }
    let name = text(&args[0]);
    match release {
        _ if is_old => CommandError::err(format_args!(
            "unknown command `{name}`, with args beginning with: {shown}"
        )),
        Release::Redis(8, 2.., _) if args.len() == 1 => {
            CommandError::err(format_args!("unknown command '{name}'"))
        }
        _ => CommandError::err(format_args!(
            "unknown command '{name}', with args beginning with: {shown}"
        )),
    }
}

/// What a server answers to a subcommand that it does not have, or not with so many arguments (§9.0.1).
pub(super) fn unknown_subcommand(args: &[Vec<u8>], release: Release) -> CommandError {
    if let Some(known) = not_modelled(args, release) {
        return known;
    }
    if release.is_before_7() {
        return CommandError::subcommand(args);
    }
    match subcommand::find(args, release) {
        Some(name) => CommandError::arity(name),
        None => CommandError::err(format_args!(
            "unknown subcommand '{}'. Try {} HELP.",
            text(&args[1]),
            text(&args[0]).to_uppercase()
        )),
    }
}

/// What a server answers to a subcommand that takes any number of arguments, but not these.
pub(super) fn wrong_words(args: &[Vec<u8>], release: Release) -> CommandError {
    if release.is_before_7() {
        return CommandError::subcommand(args);
    }
    CommandError::err(format_args!(
        "unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.",
        text(&args[1]),
        text(&args[0]).to_uppercase()
    ))
}

/// The error about a command that a release has, and virtual nodes do not.
fn not_modelled(args: &[Vec<u8>], release: Release) -> Option<CommandError> {
    let (since, name) = search(LATER, args)?;
    since.is_in(release).then(|| {
        CommandError::err(format_args!("'{}' is not modelled here", name.replace('|', " ")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clients::command::table;

    fn words(text: &str) -> Vec<Vec<u8>> {
        text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
    }

    const OLD: Release = Release::Redis(6, 2, 3);
    const REDIS_7: Release = Release::Redis(7, 0, 15);
    const REDIS_8: Release = Release::Redis(8, 10, 2);
    const VALKEY: Release = Release::Valkey(9, 1, 2);

    #[test]
    fn no_command_of_redis_6_2_is_later() {
        for (_, names) in LATER {
            for name in *names {
                assert!(table::find(name.as_bytes()).is_none(), "{name}");
                assert_eq!(name.to_lowercase(), *name);
            }
        }
    }

    #[test]
    fn an_unknown_command_is_refused_in_the_words_of_the_release() {
        let said = |text, release| unknown(&words(text), release).as_str().to_owned();
        let begins = "ERR unknown command";
        assert_eq!(
            said("frob a", OLD),
            format!("{begins} `frob`, with args beginning with: `a`, ")
        );
        for release in [REDIS_7, REDIS_8, VALKEY] {
            assert_eq!(
                said("frob a b", release),
                format!("{begins} 'frob', with args beginning with: 'a' 'b' ")
            );
        }
        assert_eq!(said("frob", REDIS_7), format!("{begins} 'frob', with args beginning with: "));
        assert_eq!(said("frob", REDIS_8), format!("{begins} 'frob'"));
        assert_eq!(said("WAITAOF 1 0 0", REDIS_8), "ERR 'waitaof' is not modelled here");
        assert!(said("WAITAOF 1 0 0", OLD).starts_with("ERR unknown command `WAITAOF`"));
    }

    #[test]
    fn an_unknown_subcommand_is_refused_in_the_words_of_the_release_9_0_1() {
        let said = |text, release| unknown_subcommand(&words(text), release).as_str().to_owned();
        assert_eq!(
            said("cluster shards", OLD),
            "ERR Unknown subcommand or wrong number of arguments for 'shards'. Try CLUSTER HELP."
        );
        assert_eq!(said("acl dryrun", REDIS_8), "ERR 'acl dryrun' is not modelled here");
        assert_eq!(
            said("cluster shards 1", REDIS_7),
            "ERR wrong number of arguments for 'cluster|shards' command"
        );
        assert_eq!(
            said("cluster frob", VALKEY),
            "ERR unknown subcommand 'frob'. Try CLUSTER HELP."
        );
        assert_eq!(
            said("Cluster AddSlots", REDIS_8),
            "ERR wrong number of arguments for 'cluster|addslots' command"
        );
    }
}
