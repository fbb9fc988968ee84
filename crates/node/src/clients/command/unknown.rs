//! Errors for commands and subcommands that do not exist in a release or are not modelled.

use crate::clients::command::lookup::{find_entry, find_newer, is_unmodelled_newer, spec_of};
use crate::clients::command::{Spec, catalog};
use sim_core::{Release, Since};
use sim_store::commands::CommandError;
use sim_store::commands::error::text;

/// Since Redis 7.0, subcommands have their own names, arities and errors.
pub(super) const SUBCOMMANDS_ARE_COMMANDS: Since = Since::redis(7, 0);
const QUOTES_WITH_APOSTROPHES: Since = Since::redis(7, 0);
const GETKEYS_ACCEPTS_BARE_COMMAND: Since = Since::redis(7, 2);
const OMITS_EMPTY_ARGUMENTS: Since = Since::redis(8, 2);

/// Returns the error for an unknown command.
pub(super) fn command(args: &[Vec<u8>], release: Release) -> CommandError {
    if let Some(error) = not_modelled(args, release) {
        return error;
    }

    let name = text(&args[0]);
    let arguments = quote_arguments(&args[1..], release);
    let message = if !QUOTES_WITH_APOSTROPHES.is_in(release) {
        format!("unknown command `{name}`, with args beginning with: {arguments}")
    } else if args.len() == 1 && OMITS_EMPTY_ARGUMENTS.is_in(release) {
        format!("unknown command '{name}'")
    } else {
        format!("unknown command '{name}', with args beginning with: {arguments}")
    };
    CommandError::err(message)
}

/// Checks a command from a master against the command table of `release`. The error includes the
/// command if it exists, but has the wrong number of arguments.
pub(crate) fn check_replicated(
    args: &[Vec<u8>],
    release: Release,
) -> Result<(), (Option<&'static Spec>, CommandError)> {
    // `row` also finds TRIMSLOTS, which is modelled only as a replicated command.
    let Some(spec) = find_entry(&args[0]).filter(|spec| spec.since.is_in(release)) else {
        return Err((None, command(args, release)));
    };
    if has_unknown_subcommand(spec, args, release) {
        return Err((None, subcommand(args, release)));
    }
    check_arity(spec, args, release).map_err(|error| (Some(spec), error))
}

/// Quotes the first arguments of an unknown command.
fn quote_arguments(arguments: &[Vec<u8>], release: Release) -> String {
    const MAX_BYTES: usize = 128;

    let mut quoted = String::new();
    for argument in arguments {
        if quoted.len() >= MAX_BYTES {
            break;
        }
        let len = argument.len().min(MAX_BYTES - quoted.len());
        let argument = text(&argument[..len]);
        if QUOTES_WITH_APOSTROPHES.is_in(release) {
            quoted += &format!("'{argument}' ");
        } else {
            quoted += &format!("`{argument}`, ");
        }
    }
    quoted
}

/// Returns true if the lookup of a subcommand fails. Redis 6.2 only notices this on execution.
#[inline]
pub(super) fn has_unknown_subcommand(spec: &Spec, args: &[Vec<u8>], release: Release) -> bool {
    !spec.subcommands.is_empty()
        && args.len() > 1
        && SUBCOMMANDS_ARE_COMMANDS.is_in(release)
        && spec.subcommand(args, release).is_none()
}

/// Checks the number of arguments against the arity of the command or subcommand.
#[inline]
pub(super) fn check_arity(
    spec: &Spec,
    args: &[Vec<u8>],
    release: Release,
) -> Result<(), CommandError> {
    let fits_command = spec.accepts_argc(args.len()) || spec.takes_options(release, args.len());
    if fits_command
        && (spec.subcommands.is_empty() || matches_subcommand_arity(spec, args, release))
    {
        return Ok(());
    }
    Err(CommandError::wrong_arity(spec.full_name(args, release)))
}

/// Returns true unless the recorded arity of a subcommand rules out this many arguments.
fn matches_subcommand_arity(spec: &Spec, args: &[Vec<u8>], release: Release) -> bool {
    let Some(recorded) = catalog::recorded_command(release, spec, args) else { return true };
    recorded.accepts_argc(args.len()) || has_relaxed_arity(spec, args, release)
}

/// Redis 7.2 shares the recording of 7.0, but has lowered the arity of COMMAND GETKEYS.
fn has_relaxed_arity(spec: &Spec, args: &[Vec<u8>], release: Release) -> bool {
    GETKEYS_ACCEPTS_BARE_COMMAND.is_in(release)
        && args.len() == 3
        && spec.full_name(args, release).starts_with("command|getkeys")
}

/// Returns the error for an unknown subcommand, or one with the wrong number of arguments (§9.0.1).
pub(super) fn subcommand(args: &[Vec<u8>], release: Release) -> CommandError {
    if let Some(known) = not_modelled(args, release) {
        return known;
    }
    if !SUBCOMMANDS_ARE_COMMANDS.is_in(release) {
        return CommandError::unknown_subcommand(args);
    }
    match spec_of(args).and_then(|spec| spec.subcommand(args, release)) {
        Some(name) => CommandError::wrong_arity(name),
        None => CommandError::err(format_args!(
            "unknown subcommand '{}'. Try {} HELP.",
            text(&args[1]),
            text(&args[0]).to_uppercase()
        )),
    }
}

/// Returns the error for a variadic subcommand with invalid arguments.
pub(super) fn syntax_error(args: &[Vec<u8>], release: Release) -> CommandError {
    if !SUBCOMMANDS_ARE_COMMANDS.is_in(release) {
        return CommandError::unknown_subcommand(args);
    }
    CommandError::err(format_args!(
        "unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.",
        text(&args[1]),
        text(&args[0]).to_uppercase()
    ))
}

/// Returns the error for a command that exists in `release` but is not modelled.
pub(super) fn not_modelled(args: &[Vec<u8>], release: Release) -> Option<CommandError> {
    let (since, name) = find_newer(args)?;
    if !is_unmodelled_newer(args) || !since.is_in(release) {
        return None;
    }
    Some(CommandError::not_modelled(&name.replace('|', " ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<Vec<u8>> {
        text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
    }

    const OLD: Release = Release::Redis(6, 2, 3);
    const REDIS_7: Release = Release::Redis(7, 0, 15);
    const REDIS_8: Release = Release::Redis(8, 10, 2);
    const VALKEY: Release = Release::Valkey(9, 1, 2);

    #[test]
    fn unknown_command_error_depends_on_release() {
        let error_for = |text, release| command(&words(text), release).as_str().to_owned();
        let begins = "ERR unknown command";
        assert_eq!(
            error_for("frob a", OLD),
            format!("{begins} `frob`, with args beginning with: `a`, ")
        );
        for release in [REDIS_7, REDIS_8, VALKEY] {
            assert_eq!(
                error_for("frob a b", release),
                format!("{begins} 'frob', with args beginning with: 'a' 'b' ")
            );
        }
        assert_eq!(
            error_for("frob", REDIS_7),
            format!("{begins} 'frob', with args beginning with: ")
        );
        assert_eq!(error_for("frob", REDIS_8), format!("{begins} 'frob'"));
        assert_eq!(error_for("VCARD k", REDIS_8), "ERR 'vcard' is not modelled here");
        assert!(error_for("WAITAOF 1 0 0", OLD).starts_with("ERR unknown command `WAITAOF`"));
    }

    #[test]
    fn unknown_subcommand_error_depends_on_release_9_0_1() {
        let error_for = |text, release| subcommand(&words(text), release).as_str().to_owned();
        assert_eq!(
            error_for("cluster shards", OLD),
            "ERR Unknown subcommand or wrong number of arguments for 'shards'. Try CLUSTER HELP."
        );
        assert_eq!(error_for("module loadex", REDIS_8), "ERR 'module loadex' is not modelled here");
        assert_eq!(
            error_for("cluster shards 1", REDIS_7),
            "ERR wrong number of arguments for 'cluster|shards' command"
        );
        assert_eq!(
            error_for("cluster frob", VALKEY),
            "ERR unknown subcommand 'frob'. Try CLUSTER HELP."
        );
        assert_eq!(
            error_for("Cluster AddSlots", REDIS_8),
            "ERR wrong number of arguments for 'cluster|addslots' command"
        );
    }
}
