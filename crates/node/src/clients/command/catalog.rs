//! COMMAND introspection: COUNT, LIST, INFO, DOCS and GETKEYSANDFLAGS.

mod docs;
mod recorded_info;

pub(super) use docs::docs;

use std::sync::LazyLock;

use crate::clients::command::error::{CommandResult, text};
use crate::clients::command::server::{describe, keys_of};
use crate::clients::command::{CommandCall, CommandError, CommandFlags, Spec, lookup};
use sim_store::resp3::Reply;
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::text::glob;

/// From Redis 7.0 on, replies come from recordings of real servers. Redis 6.2 replies are built
/// from the command table.
const IS_RECORDED: Since = Since::redis(7, 0);

/// Returns true if a command has a flag in `release`. Later releases have changed some flags, and
/// give each subcommand its own. This scans the recordings, so it is not for the common path.
pub(super) fn has_flag(
    release: Release,
    spec: &Spec,
    args: &[Vec<u8>],
    flag: CommandFlags,
) -> bool {
    let recorded = || {
        let (_, flag) = CommandFlags::NAMES.iter().find(|(known, _)| *known == flag)?;
        recorded_info::has_flag(release, spec.subcommand(args, release).unwrap_or(spec.name), flag)
    };
    IS_RECORDED.is_in(release).then(recorded).flatten().unwrap_or(spec.flags.any(flag))
}

pub(super) fn count(release: Release) -> Reply {
    Reply::Int(match IS_RECORDED.is_in(release) {
        true => recorded_info::names(release).filter(|name| !name.contains('|')).count() as i64,
        false => lookup::baseline().count() as i64,
    })
}

/// Describes every command, for COMMAND and for COMMAND INFO without arguments.
pub(super) fn all(release: Release) -> Reply {
    /// This reply is cached because every interactive redis-cli session requests it, and a sweep
    /// repeats those sessions in every run.
    static BEFORE_7: LazyLock<Vec<Reply>> =
        LazyLock::new(|| lookup::baseline().map(describe).collect());
    Reply::Array(match IS_RECORDED.is_in(release) {
        true => recorded_info::describe_all(release),
        false => BEFORE_7.clone(),
    })
}

/// Implements `COMMAND INFO [name …]`.
pub(super) fn info(call: &CommandCall<'_, '_>) -> Reply {
    let release = call.release();
    let known = |name: &Vec<u8>| match IS_RECORDED.is_in(release) {
        true => recorded_info::describe(release, &text(name)),
        false => lookup::find_in(name, release).map(describe),
    };
    match &call.args[2..] {
        [] if IS_RECORDED.is_in(release) => all(release),
        names => Reply::Array(names.iter().map(|name| known(name).unwrap_or(Reply::Nil)).collect()),
    }
}

/// Implements `COMMAND LIST [FILTERBY MODULE|ACLCAT|PATTERN value]`.
pub(super) fn list(call: &CommandCall<'_, '_>) -> CommandResult {
    let names = || recorded_info::names(call.release());
    let wanted: Vec<&str> = match call.args {
        [_, _] => names().collect(),
        [_, _, keyword, _, value] if keyword.eq_ignore_ascii_case(b"filterby") => {
            if call.is(3, "pattern") {
                let matches_pattern =
                    |name: &&str| glob::matches_ignoring_case(value, name.as_bytes());
                names().filter(matches_pattern).collect()
            } else if call.is(3, "aclcat") {
                names().filter(|name| has_category(call.release(), name, value)).collect()
            } else if call.is(3, "module") {
                Vec::new()
            } else {
                return Err(CommandError::SYNTAX);
            }
        }
        _ => return Err(CommandError::SYNTAX),
    };
    Ok(Reply::Array(wanted.into_iter().map(Reply::bulk).collect()))
}

/// Returns true if the command belongs to an ACL category.
fn has_category(release: Release, name: &str, category: &[u8]) -> bool {
    let wanted = Reply::Status(format!("@{}", text(category).to_lowercase()));
    let Some(Reply::Array(fields)) = recorded_info::describe(release, name) else { return false };
    matches!(&fields[6], Reply::Set(categories) if categories.contains(&wanted))
}

/// Implements `COMMAND GETKEYSANDFLAGS`, which lists each key with its access flags.
pub(super) fn keys_and_flags(release: Release, command: &[Vec<u8>]) -> CommandResult {
    let Reply::Array(keys) = keys_of(command)? else { return Err(CommandError::SYNTAX) };
    let flags = flags_of(release, command);
    // The last key spec applies to all remaining keys.
    let flags =
        |at: usize| flags.get(at).or(flags.last()).cloned().unwrap_or(Reply::Set(Vec::new()));
    let keys = keys.into_iter().enumerate();
    Ok(Reply::Array(keys.map(|(at, key)| Reply::Array(vec![key, flags(at)])).collect()))
}

/// Returns the access flags from each of a command's key specs.
fn flags_of(release: Release, command: &[Vec<u8>]) -> Vec<Reply> {
    let Some(Reply::Array(fields)) = recorded_info::describe(release, &text(&command[0])) else {
        return Vec::new();
    };
    // The flags of SET depend on whether it has the GET option.
    if command[0].eq_ignore_ascii_case(b"set") {
        let reads = command[2..].iter().any(|word| word.eq_ignore_ascii_case(b"get"));
        let flags = if reads { &["RW", "access", "update"][..] } else { &["OW", "update"] };
        let flags = flags.iter().map(|flag| Reply::Status((*flag).to_owned()));
        return vec![Reply::Set(flags.collect())];
    }
    let Some(Reply::Set(key_specs)) = fields.get(8) else { return Vec::new() };
    let flags = key_specs.iter().filter_map(|key_spec| match key_spec {
        Reply::Map(fields) => {
            let at = fields.iter().position(|field| *field == Reply::bulk("flags"))?;
            fields.get(at + 1).cloned()
        }
        _ => None,
    });
    flags.collect()
}
