//! COMMAND introspection: COUNT, LIST, INFO, DOCS and GETKEYSANDFLAGS.

mod docs;
mod recorded_info;

pub(super) use docs::docs;
pub(super) use recorded_info::RecordedCommand;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::clients::command::server::{self, describe, keys_of};
use crate::clients::command::{CommandCall, CommandError, CommandFlags, Spec, lookup};
use sim_core::resp3::Reply;
use sim_core::text::glob;
use sim_core::{Release, Since};
use sim_store::commands::CommandResult;
use sim_store::commands::error::{is_keyword, text};

/// From Redis 7.0 on, replies come from recordings of real servers. Redis 6.2 replies are built
/// from the command table.
const IS_RECORDED: Since = Since::redis(7, 0);

/// Returns the recorded properties of a command, or of the subcommand in `args`. Later releases
/// have changed some flags and categories, and give each subcommand its own.
pub(super) fn recorded_command(
    release: Release,
    spec: &Spec,
    args: &[Vec<u8>],
) -> Option<RecordedCommand> {
    if !IS_RECORDED.is_in(release) {
        return None;
    }
    RecordedCommand::find(release, spec.full_name(args, release))
}

/// Returns true if a command has a flag in `release`. This is too slow for the common path.
pub(super) fn has_flag(
    release: Release,
    spec: &Spec,
    args: &[Vec<u8>],
    flag: CommandFlags,
) -> bool {
    let name = CommandFlags::NAMES.iter().find(|(known, _)| *known == flag);
    match (recorded_command(release, spec, args), name) {
        (Some(recorded), Some((_, name))) => recorded.has_flag(name),
        _ => spec.flags.any(flag),
    }
}

/// Returns true if a command is in an ACL category in `release`.
pub(super) fn is_in_category(
    release: Release,
    spec: &Spec,
    args: &[Vec<u8>],
    category: &str,
) -> bool {
    match recorded_command(release, spec, args) {
        Some(recorded) => recorded.is_in_category(category),
        None => server::is_in_category(spec, category),
    }
}

/// Returns the names of the commands and subcommands in an ACL category.
pub(super) fn commands_in_category(release: Release, category: &str) -> Vec<&'static str> {
    if !IS_RECORDED.is_in(release) {
        let specs =
            lookup::baseline_commands().filter(|spec| server::is_in_category(spec, category));
        return specs.map(|spec| spec.name).collect();
    }
    let is_member = |name: &&str| {
        RecordedCommand::find(release, name).is_some_and(|command| command.is_in_category(category))
    };
    recorded_info::names(release).filter(is_member).collect()
}

pub(super) fn count(release: Release) -> Reply {
    let count = if IS_RECORDED.is_in(release) {
        recorded_info::names(release).filter(|name| !name.contains('|')).count()
    } else {
        lookup::baseline_commands().count()
    };
    Reply::Int(count as i64)
}

/// Describes every command, for COMMAND and for COMMAND INFO without arguments.
pub(super) fn describe_all(release: Release) -> Reply {
    /// This reply is cached because every interactive redis-cli session requests it, and a sweep
    /// repeats those sessions in every run.
    static REDIS_6_REPLY: LazyLock<Vec<Reply>> =
        LazyLock::new(|| lookup::baseline_commands().map(describe).collect());

    if IS_RECORDED.is_in(release) {
        return Reply::Array(recorded_info::describe_all(release));
    }
    Reply::Array(REDIS_6_REPLY.clone())
}

/// Implements `COMMAND INFO [name …]`.
pub(super) fn info(call: &CommandCall<'_, '_>) -> Reply {
    let release = call.release();
    let names = &call.args[2..];
    if names.is_empty() && IS_RECORDED.is_in(release) {
        return describe_all(release);
    }

    let entries = names.iter().map(|name| describe_by_name(release, name).unwrap_or(Reply::Nil));
    Reply::Array(entries.collect())
}

fn describe_by_name(release: Release, name: &[u8]) -> Option<Reply> {
    if IS_RECORDED.is_in(release) {
        recorded_info::describe(release, &text(name))
    } else {
        lookup::find_in(name, release).map(describe)
    }
}

/// Implements `COMMAND LIST [FILTERBY MODULE|ACLCAT|PATTERN value]`.
pub(super) fn list(call: &CommandCall<'_, '_>) -> CommandResult {
    let names = match &call.args[2..] {
        [] => recorded_info::names(call.release()).collect(),
        [option, filter, value] if is_keyword(option, "filterby") => {
            filtered_names(call.release(), filter, value)?
        }
        _ => return Err(CommandError::SYNTAX),
    };
    Ok(Reply::Array(names.into_iter().map(Reply::bulk).collect()))
}

/// Returns the command names that `FILTERBY filter value` selects.
fn filtered_names(
    release: Release,
    filter: &[u8],
    value: &[u8],
) -> Result<Vec<&'static str>, CommandError> {
    if is_keyword(filter, "pattern") {
        let names = recorded_info::names(release);
        Ok(names.filter(|name| glob::matches_ignoring_case(value, name.as_bytes())).collect())
    } else if is_keyword(filter, "aclcat") {
        Ok(commands_in_category(release, &text(value).to_lowercase()))
    } else if is_keyword(filter, "module") {
        Ok(Vec::new())
    } else {
        Err(CommandError::SYNTAX)
    }
}

/// Implements `COMMAND GETKEYSANDFLAGS`, which lists each key with its access flags.
pub(super) fn keys_and_flags(release: Release, command: &[Vec<u8>]) -> CommandResult {
    keys_of(release, command)?;
    let spec = lookup::spec_of(command).ok_or(CommandError::SYNTAX)?;
    let keys = key_flags(release, spec, command).into_iter();
    let keys = keys.map(|(key, flags)| Reply::Array(vec![Reply::bulk(key), Reply::Set(flags)]));
    Ok(Reply::Array(keys.collect()))
}

/// Returns a command's keys in argument order, each with its access flags, such as `access` and
/// `update`. Redis 6.2 has no such flags.
pub(super) fn key_flags<'a>(
    release: Release,
    spec: &Spec,
    args: &'a [Vec<u8>],
) -> Vec<(&'a [u8], Vec<Reply>)> {
    let flags_by_key_spec = match option_dependent_key_flags(spec, args) {
        Some(flags) => vec![flags.iter().map(|flag| Reply::Status((*flag).to_owned())).collect()],
        None => recorded_command(release, spec, args)
            .map(RecordedCommand::key_flags)
            .unwrap_or_default(),
    };

    let positions: BTreeSet<usize> = spec.key_positions(args).collect();
    let mut keys = Vec::new();
    for position in positions {
        let Some(key) = args.get(position) else { continue };
        // The last key spec applies to all keys but the first.
        let flags =
            if keys.is_empty() { flags_by_key_spec.first() } else { flags_by_key_spec.last() };
        keys.push((key.as_slice(), flags.cloned().unwrap_or_default()));
    }
    keys
}

/// Returns the access flags of a command whose options decide whether it reads or writes its key.
fn option_dependent_key_flags(spec: &Spec, args: &[Vec<u8>]) -> Option<&'static [&'static str]> {
    let has = |from: usize, word: &str| args.iter().skip(from).any(|arg| is_keyword(arg, word));
    match spec.name {
        "set" if has(3, "get") => Some(&["RW", "access", "update"]),
        "set" => Some(&["OW", "update"]),
        "bitfield" if has(2, "set") || has(2, "incrby") => Some(&["RW", "access", "update"]),
        "bitfield" => Some(&["RO", "access"]),
        _ => None,
    }
}
