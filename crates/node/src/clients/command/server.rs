//! Server commands: INFO, CONFIG, COMMAND and the persistence commands (§11.15).

use std::collections::BTreeSet;

use crate::clients::command::error::{CommandResult, text};
use crate::clients::command::spec::CommandFlags;
use crate::clients::command::{CommandCall, CommandError, Spec, catalog, lookup};
use crate::clients::info;
use crate::clients::stats::ServerCounters;
use crate::config::{self, Config, ConfigError, setting::Mismatch};
use crate::persistence::child::Started;
use sim_store::resp3::Reply;
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::text::log::Level;

const INFO_TAKES_SEVERAL_SECTIONS: Since = Since::redis(7, 0);
const CONFIG_TAKES_SEVERAL_DIRECTIVES: Since = Since::redis(7, 0);
const RESIZE_KEEPS_BACKLOG: Since = Since::redis(7, 0);
const REWORDED_CONFIG_ERRORS: Since = Since::redis(7, 0);
const GETKEYS_ACCEPTS_BARE_COMMAND: Since = Since::redis(7, 2);
const SLOT_STATS_TRACK_MEMORY: Since = Since::redis(8, 4);
const HAS_ARRAYS: Since = Since::redis(8, 8);

/// The minimum backlog size that CONFIG SET allows, in bytes.
const SMALLEST_BACKLOG: u64 = 16 << 10;

pub(super) fn time(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let now = call.ctx.now.0;
    let parts = [now / 1_000_000, now % 1_000_000];
    Ok(Reply::Array(parts.iter().map(|part| Reply::bulk(part.to_string())).collect()))
}

/// Implements `INFO [section]`.
pub(super) fn info(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args {
        [_] => Ok(Reply::verbatim(info::text(call.node, call.ctx, "default"))),
        [_, section] => Ok(Reply::verbatim(info::text(call.node, call.ctx, &text(section)))),
        [_, sections @ ..] if INFO_TAKES_SEVERAL_SECTIONS.is_in(call.release()) => {
            let sections: Vec<_> = sections.iter().map(|section| text(section)).collect();
            let sections: Vec<&str> = sections.iter().map(AsRef::as_ref).collect();
            Ok(Reply::verbatim(info::text_of(call.node, call.ctx, &sections)))
        }
        _ => Err(CommandError::SYNTAX),
    }
}

/// Implements `CONFIG GET|SET|RESETSTAT|REWRITE`.
pub(super) fn config(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let takes_several = CONFIG_TAKES_SEVERAL_DIRECTIVES.is_in(call.release());
    let takes = |count: usize, least: usize| count == least || count > least && takes_several;
    match call.args {
        [_, _] if call.is(1, "help") => Ok(call.help()),
        [_, _, patterns @ ..] if call.is(1, "get") && takes(patterns.len(), 1) => {
            Ok(config_get(call, patterns))
        }
        [_, _, pairs @ ..] if call.is(1, "set") && takes(pairs.len(), 2) => config_set(call, pairs),
        [_, _] if call.is(1, "resetstat") => {
            call.node.server.stats = ServerCounters::since(call.now());
            call.node.clients.slot_traffic.clear();
            Ok(Reply::ok())
        }
        [_, _] if call.is(1, "rewrite") => {
            call.node.config.lines = call.node.config.rewritten();
            call.node.server.config_file = call.node.config.clone();
            let done = format_args!("CONFIG REWRITE executed with success.");
            call.node.log(call.ctx, Level::Warning, done);
            Ok(Reply::ok())
        }
        _ => Err(call.unknown_subcommand()),
    }
}

fn config_get(call: &CommandCall<'_, '_>, patterns: &[Vec<u8>]) -> Reply {
    let mut seen = BTreeSet::new();
    let matches = patterns.iter().flat_map(|pattern| call.node.config.matching(pattern));
    let pairs: Vec<_> = matches.filter(|(name, _)| seen.insert(*name)).collect();
    let both = pairs.iter().any(|(name, _)| *name == "slaveof");
    let pairs = pairs.into_iter().filter(|(name, _)| !(both && *name == "replicaof"));
    let pairs = pairs.flat_map(|(name, value)| {
        // Cluster mode does not use the `replicaof` setting, but CONFIG GET still reports the
        // current master (A.5).
        let master =
            call.node.replication.master.filter(|_| matches!(name, "slaveof" | "replicaof"));
        let value = master.map_or(value, |to| format!("{} {}", to.ip_text(), to.port));
        [Reply::bulk(name), Reply::bulk(value)]
    });
    Reply::Map(pairs.collect())
}

/// Implements CONFIG SET, which applies either all of its settings or none.
fn config_set(call: &mut CommandCall<'_, '_>, words: &[Vec<u8>]) -> CommandResult {
    let (pairs, []) = words.as_chunks::<2>() else { return Err(CommandError::SYNTAX) };
    let (mut changed, mut seen) = (call.node.config.clone(), BTreeSet::new());
    for [name, value] in pairs {
        change_directive(call, &mut changed, &mut seen, &text(name), &text(value))?;
    }
    let (node, ctx) = (&mut *call.node, &mut *call.ctx);
    if changed.repl_backlog_size != node.config.repl_backlog_size {
        // Only CONFIG SET enforces the minimum; the config file may set a smaller size (§1.2).
        changed.repl_backlog_size = changed.repl_backlog_size.max(SMALLEST_BACKLOG);
    }
    let old = std::mem::replace(&mut node.config, changed);
    let size = node.config.repl_backlog_size;
    if size != old.repl_backlog_size {
        match RESIZE_KEEPS_BACKLOG.is_in(old.version.release()) {
            true => node.replication.history.set_backlog_size(size),
            false => node.replication.history.resize(size),
        }
    }
    if seen.contains("requirepass") {
        node.clients.acl.set_password(&node.config.get("requirepass").unwrap_or_default());
    }
    node.raise_open_files(ctx);
    node.count_good_replicas();
    match (old.appendonly, node.config.appendonly) {
        (false, true) => node.start_append_only(ctx),
        (true, false) => node.stop_append_only(ctx),
        _ => {}
    }
    Ok(Reply::ok())
}

/// Validates one setting of CONFIG SET and stores it in `changed`. `seen` holds the directives that
/// the command has already set.
fn change_directive(
    call: &CommandCall<'_, '_>,
    changed: &mut Config,
    seen: &mut BTreeSet<&'static str>,
    name: &str,
    value: &str,
) -> Result<(), CommandError> {
    let release = call.node.config.version.release();
    let later = config::later(name).filter(|later| later.since.is_in(release)).map(|it| it.name);
    let known = config::find(name).filter(|it| !it.fixed).map(|it| it.name);
    let Some(directive) = known.or(later) else {
        return Err(CommandError::err(match REWORDED_CONFIG_ERRORS.is_in(release) {
            true => format!("Unknown option or number of arguments for CONFIG SET - '{name}'"),
            false => format!("Unsupported CONFIG parameter: {name}"),
        }));
    };
    let invalid = |reason: &str| {
        CommandError::err(match REWORDED_CONFIG_ERRORS.is_in(release) {
            true => {
                format!("CONFIG SET failed (possibly related to argument '{name}'){reason}")
            }
            false => format!("Invalid argument '{value}' for CONFIG SET '{name}'{reason}"),
        })
    };
    if !seen.insert(directive) {
        return Err(invalid(" - duplicate parameter"));
    }
    changed.set(directive, value).map_err(|error| match error {
        ConfigError::Value { mismatch: Mismatch::Said(reason), .. } => {
            invalid(&format!(" - {reason}"))
        }
        _ => invalid(""),
    })?;
    if directive == "dir" && changed.get("dir") != call.node.config.get("dir") {
        return Err(CommandError::fixed("ERR Changing directory: No such file or directory"));
    }
    let wants_memory = directive == "cluster-slot-stats-enabled" && value == "yes";
    if wants_memory && SLOT_STATS_TRACK_MEMORY.is_in(release) {
        return Err(invalid(" - memory tracking cannot be enabled at runtime"));
    }
    if changed.port != call.node.config.port {
        return Err(invalid(" - Unable to listen on this port. Check server logs."));
    }
    Ok(())
}

/// Implements `COMMAND [COUNT|INFO name …|GETKEYS command …]`.
pub(super) fn command(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args {
        [_] => Ok(catalog::all(call.release())),
        [_, _] if call.is(1, "help") => Ok(call.help()),
        [_, _] if call.is(1, "count") => Ok(catalog::count(call.release())),
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        [_, _, ..] if call.is(1, "list") => catalog::list(call),
        [_, _, ..] if call.is(1, "info") => Ok(catalog::info(call)),
        [_, _, ..] if call.is(1, "docs") => Ok(catalog::docs(call.release(), &call.args[2..])),
        [_, _, _]
            if call.is(1, "getkeysandflags")
                && !GETKEYS_ACCEPTS_BARE_COMMAND.is_in(call.release()) =>
        {
            Err(CommandError::arity("command|getkeysandflags"))
        }
        [_, _, command @ ..] if call.is(1, "getkeysandflags") && !command.is_empty() => {
            catalog::keys_and_flags(call.release(), command)
        }
        [_, _, command @ ..] if call.is(1, "getkeys") && !command.is_empty() => keys_of(command),
        _ => Err(call.unknown_subcommand()),
    }
}

pub(super) fn describe(spec: &Spec) -> Reply {
    let flags = CommandFlags::NAMES.iter().filter(|(flag, _)| spec.flags.any(*flag));
    let flags = flags.map(|(_, name)| Reply::Status((*name).to_owned()));
    let keys = spec.keys;
    Reply::Array(vec![
        Reply::bulk(spec.name),
        Reply::Int(spec.arity.into()),
        Reply::Set(flags.collect()),
        Reply::Int(keys.first.into()),
        Reply::Int(keys.last.into()),
        Reply::Int(keys.step.into()),
        Reply::Set(categories(spec)),
    ])
}

/// The ACL categories of Redis 6.2, in the order Redis lists them.
const CATEGORIES: [&str; 21] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

/// Returns the ACL categories of `release`.
pub(super) fn categories_of(release: Release) -> impl Iterator<Item = &'static str> {
    let (before, after) = CATEGORIES.split_at(8);
    let has_arrays = HAS_ARRAYS.is_in(release);
    before.iter().copied().chain(has_arrays.then_some("array")).chain(after.iter().copied())
}

/// Returns true if a command is in an ACL category, either explicitly or through its flags.
pub(super) fn is_in_category(spec: &Spec, category: &str) -> bool {
    let implied = match category {
        "read" => spec.flags.any(CommandFlags::READONLY),
        "write" => spec.flags.any(CommandFlags::WRITE),
        "pubsub" => spec.flags.any(CommandFlags::PUBSUB),
        "admin" | "dangerous" => spec.flags.any(CommandFlags::ADMIN),
        "fast" => spec.flags.any(CommandFlags::FAST),
        "slow" => !spec.flags.any(CommandFlags::FAST),
        _ => false,
    };
    implied || spec.categories.contains(&category)
}

fn categories(spec: &Spec) -> Vec<Reply> {
    let own = CATEGORIES.iter().filter(|category| is_in_category(spec, category));
    own.map(|category| Reply::Status(format!("@{category}"))).collect()
}

pub(super) fn keys_of(command: &[Vec<u8>]) -> CommandResult {
    let spec =
        lookup::find(&command[0]).ok_or(CommandError::fixed("ERR Invalid command specified"))?;
    if !spec.may_have_keys() {
        return Err(CommandError::fixed("ERR The command has no key arguments"));
    }
    if !spec.accepts_argc(command.len()) {
        return Err(CommandError::fixed("ERR Invalid number of arguments specified for command"));
    }
    let positions = spec.key_positions(command);
    if positions.len() == 0 {
        return Err(CommandError::fixed("ERR Invalid arguments specified for command"));
    }
    Ok(Reply::Array(positions.map(|at| Reply::bulk(&command[at])).collect()))
}

pub(super) fn save(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.server.storage.is_saving() {
        return Err(CommandError::fixed("ERR Background save already in progress"));
    }
    call.node.save(call.ctx);
    Ok(Reply::ok())
}

/// Implements `BGSAVE [SCHEDULE]`.
pub(super) fn bgsave(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let schedule = match call.args {
        [_] => false,
        [_, word] if word.eq_ignore_ascii_case(b"schedule") => true,
        _ => return Err(CommandError::SYNTAX),
    };
    if call.node.server.storage.is_saving() {
        return Err(CommandError::fixed("ERR Background save already in progress"));
    }
    let status = match call.node.save_in_background(call.ctx, schedule) {
        Started::Now => "Background saving started",
        Started::Later => "Background saving scheduled",
        Started::Not => {
            return Err(CommandError::fixed(
                "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE \
                 SCHEDULE in order to schedule a BGSAVE whenever possible.",
            ));
        }
    };
    Ok(Reply::Status(status.to_owned()))
}

pub(super) fn bgrewriteaof(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let status = match call.node.rewrite_append_only_file(call.ctx) {
        Started::Now => "Background append only file rewriting started",
        Started::Later => "Background append only file rewriting scheduled",
        Started::Not => {
            return Err(CommandError::fixed(
                "ERR Background append only file rewriting already in progress",
            ));
        }
    };
    Ok(Reply::Status(status.to_owned()))
}

pub(super) fn lastsave(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(call.node.server.storage.last_save))
}

#[cfg(test)]
mod tests {
    use crate::lab::Lab;
    use sim_store::resp::Reply;

    fn get(lab: &mut Lab, node: usize, pattern: &str) -> Vec<String> {
        let Reply::Array(pairs) = lab.ask(node, &format!("CONFIG GET {pattern}")) else {
            panic!("expected an array")
        };
        pairs.iter().map(|word| word.text().unwrap().to_owned()).collect()
    }

    #[test]
    fn config_set_enforces_minimum_backlog_1_2() {
        let mut lab = Lab::alone(1);
        lab.ask(0, "CONFIG SET repl-backlog-size 100");
        assert_eq!(get(&mut lab, 0, "repl-backlog-size")[1], "16384");
        lab.ask(0, "CONFIG SET repl-backlog-size 20kb");
        assert_eq!(get(&mut lab, 0, "repl-backlog-size")[1], "20480");
    }

    #[test]
    fn config_get_shows_master_under_both_names_a5() {
        let mut lab = Lab::formed(1, 1, 2_000);
        lab.run(2_000);
        for name in ["replicaof", "slaveof"] {
            assert_eq!(get(&mut lab, 1, name), [name, "10.0.0.1 7000"]);
        }
        let all = get(&mut lab, 1, "*");
        assert!(all.contains(&"slaveof".to_owned()) && !all.contains(&"replicaof".to_owned()));
    }
}
