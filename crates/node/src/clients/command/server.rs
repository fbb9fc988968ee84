//! Server commands: INFO, COMMAND and the persistence commands (§11.15).

use crate::clients::command::spec::CommandFlags;
use crate::clients::command::{
    CommandCall, CommandError, Spec, catalog, is_shard_channel_command, lookup, unknown,
};
use crate::clients::info;
use crate::persistence::child::StartOutcome;
use sim_core::resp3::Reply;
use sim_core::{Release, Since};
use sim_store::commands::CommandResult;
use sim_store::commands::error::text;

const INFO_TAKES_SEVERAL_SECTIONS: Since = Since::redis(7, 0);
const CANCELS_SAVES: Since = Since::valkey(8, 1);
/// Since Redis 7.0, a transaction schedules a background save instead of forking in its middle.
const EXEC_SCHEDULES_SAVES: Since = Since::redis(7, 0);
const HAS_ARRAYS: Since = Since::redis(8, 8);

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
            Ok(Reply::verbatim(info::format_sections(call.node, call.ctx, &sections)))
        }
        _ => Err(CommandError::SYNTAX),
    }
}

/// Implements `COMMAND [COUNT|INFO name …|GETKEYS command …]`.
pub(super) fn command(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args {
        [_] => Ok(catalog::describe_all(call.release())),
        [_, _] if call.arg_equals(1, "help") => Ok(call.help()),
        [_, _] if call.arg_equals(1, "count") => Ok(catalog::count(call.release())),
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        [_, _, ..] if call.arg_equals(1, "list") => catalog::list(call),
        [_, _, ..] if call.arg_equals(1, "info") => Ok(catalog::info(call)),
        [_, _, ..] if call.arg_equals(1, "docs") => {
            Ok(catalog::docs(call.release(), &call.args[2..]))
        }
        [_, _, command @ ..] if call.arg_equals(1, "getkeysandflags") && !command.is_empty() => {
            catalog::keys_and_flags(call.release(), command)
        }
        [_, _, command @ ..] if call.arg_equals(1, "getkeys") && !command.is_empty() => {
            keys_of(call.release(), command)
        }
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

/// Implements `COMMAND GETKEYS command [argument …]`.
pub(super) fn keys_of(release: Release, command: &[Vec<u8>]) -> CommandResult {
    let spec = lookup::find_in(&command[0], release)
        .filter(|spec| !unknown::has_unknown_subcommand(spec, command, release));
    let Some(spec) = spec else {
        let invalid = CommandError::from_static("ERR Invalid command specified");
        return Err(unknown::not_modelled(command, release).unwrap_or(invalid));
    };
    if !spec.may_have_keys() || is_shard_channel_command(spec) || spec.is_routed_by_cursor() {
        return Err(CommandError::from_static("ERR The command has no key arguments"));
    }
    if unknown::check_arity(spec, command, release).is_err() {
        return Err(CommandError::from_static(
            "ERR Invalid number of arguments specified for command",
        ));
    }

    let mut positions: Vec<usize> = spec.key_positions(command).collect();
    let recorded = catalog::recorded_command(release, spec, command);
    let keys_are_optional = recorded.is_some_and(|info| info.has_flag("no_mandatory_keys"));
    if positions.is_empty() && !keys_are_optional {
        return Err(CommandError::from_static("ERR Invalid arguments specified for command"));
    }

    // Key specs list the destination of ZUNIONSTORE first, whereas Redis 6.2 lists it last.
    if recorded.is_some() {
        positions.sort_unstable();
    }
    Ok(Reply::Array(positions.into_iter().map(|index| Reply::bulk(&command[index])).collect()))
}

pub(super) fn save(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.server.storage.is_saving() {
        return Err(CommandError::from_static("ERR Background save already in progress"));
    }
    call.node.save(call.ctx);
    Ok(Reply::ok())
}

/// Implements `BGSAVE [SCHEDULE]`.
pub(super) fn bgsave(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let schedule = match call.args {
        [_] => false,
        [_, _] if call.arg_equals(1, "schedule") => true,
        [_, _] if call.arg_equals(1, "cancel") && CANCELS_SAVES.is_in(call.release()) => {
            return cancel_bgsave(call);
        }
        _ => return Err(CommandError::SYNTAX),
    };
    if call.node.server.storage.is_saving() {
        return Err(CommandError::from_static("ERR Background save already in progress"));
    }

    let outcome = if call.in_exec && EXEC_SCHEDULES_SAVES.is_in(call.release()) {
        call.node.server.storage.save_scheduled = true;
        StartOutcome::Scheduled
    } else if schedule {
        call.node.save_or_schedule(call.ctx)
    } else {
        call.node.save_in_background(call.ctx)
    };
    let status = match outcome {
        StartOutcome::Started => "Background saving started",
        StartOutcome::Scheduled => "Background saving scheduled",
        StartOutcome::Rejected => {
            return Err(CommandError::from_static(
                "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE \
                 SCHEDULE in order to schedule a BGSAVE whenever possible.",
            ));
        }
    };
    Ok(Reply::Status(status.to_owned()))
}

/// Implements BGSAVE CANCEL, which is only modelled if there is no save to cancel.
fn cancel_bgsave(call: &CommandCall<'_, '_>) -> CommandResult {
    let storage = &call.node.server.storage;
    if storage.is_saving() || storage.save_scheduled {
        return Err(CommandError::not_modelled("bgsave cancel"));
    }
    Err(CommandError::err("Background saving is currently not in progress or scheduled"))
}

pub(super) fn bgrewriteaof(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let status = match call.node.rewrite_append_only_file(call.ctx) {
        StartOutcome::Started => "Background append only file rewriting started",
        StartOutcome::Scheduled => "Background append only file rewriting scheduled",
        StartOutcome::Rejected => {
            return Err(CommandError::from_static(
                "ERR Background append only file rewriting already in progress",
            ));
        }
    };
    Ok(Reply::Status(status.to_owned()))
}

pub(super) fn lastsave(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::Int(call.node.server.storage.last_save))
}
