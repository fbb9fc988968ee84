//! Parses the shebang line that declares a script's flags in Redis 7 and later, such as
//! `#!lua flags=no-writes`.

use crate::clients::command::CommandError;
use sim_core::{Release, Since};
use sim_store::commands::error::text;
use sim_store::keys::LibraryFunction;

const HAS_SHEBANG: Since = Since::redis(7, 0);
const HAS_PLUGGABLE_ENGINES: Since = Since::valkey(8, 1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ScriptFlags {
    /// True if the script has a shebang. Without a shebang, each command is checked when the script
    /// calls it.
    pub(super) has_shebang: bool,
    pub(crate) no_writes: bool,
    /// The `allow-cross-slot-keys` flag.
    pub(super) allows_cross_slot: bool,
    pub(super) allows_stale: bool,
    pub(super) allows_oom: bool,
    pub(super) no_cluster: bool,
}

/// Returns the flags that a function was registered with.
pub(super) fn function_flags(function: &LibraryFunction) -> ScriptFlags {
    let has = |flag: &str| function.flags.contains(&flag);
    ScriptFlags {
        has_shebang: true,
        no_writes: has("no-writes"),
        allows_cross_slot: has("allow-cross-slot-keys"),
        allows_stale: has("allow-stale"),
        allows_oom: has("allow-oom"),
        no_cluster: has("no-cluster"),
    }
}

/// Parses the shebang line. Returns the default flags if there is none.
pub(super) fn parse_flags(script: &[u8], release: Release) -> Result<ScriptFlags, CommandError> {
    if !HAS_SHEBANG.is_in(release) || !script.starts_with(b"#!") {
        return Ok(ScriptFlags::default());
    }
    let Some(newline) = script.iter().position(|byte| *byte == b'\n') else {
        return Err(CommandError::from_static("ERR Invalid script shebang"));
    };

    let line = text(&script[..newline]);
    let mut words = line.split_ascii_whitespace();
    let engine = words.next().unwrap_or_default();
    if !engine.eq_ignore_ascii_case("#!lua") {
        return Err(unknown_engine(engine, release));
    }

    let mut flags = ScriptFlags { has_shebang: true, ..ScriptFlags::default() };
    for word in words {
        let Some(names) = word.strip_prefix("flags=") else {
            return Err(CommandError::err(format_args!("Unknown lua shebang option: {word}")));
        };
        for name in names.split(',') {
            set_flag(&mut flags, name)?;
        }
    }
    Ok(flags)
}

/// Returns the error for an engine other than Lua. `engine` includes the `#!`.
fn unknown_engine(engine: &str, release: Release) -> CommandError {
    if HAS_PLUGGABLE_ENGINES.is_in(release) {
        CommandError::err(format_args!("Could not find scripting engine '{}'", &engine[2..]))
    } else {
        CommandError::err(format_args!("Unexpected engine in script shebang: {engine}"))
    }
}

fn set_flag(flags: &mut ScriptFlags, name: &str) -> Result<(), CommandError> {
    match name {
        "no-writes" => flags.no_writes = true,
        "allow-cross-slot-keys" => flags.allows_cross_slot = true,
        "allow-stale" => flags.allows_stale = true,
        "no-cluster" => flags.no_cluster = true,
        "allow-oom" => flags.allows_oom = true,
        "" => {}
        _ => {
            let text = format_args!("Unexpected flag in script shebang: {name}");
            return Err(CommandError::err(text));
        }
    }
    Ok(())
}

/// Strips the shebang but keeps its newline, so that line numbers in errors stay correct.
pub(super) fn strip(script: &[u8], release: Release) -> &[u8] {
    if !HAS_SHEBANG.is_in(release) || !script.starts_with(b"#!") {
        return script;
    }
    let end = script.iter().position(|byte| *byte == b'\n').unwrap_or(script.len());
    &script[end..]
}

#[cfg(test)]
mod tests {
    use super::*;

    const REDIS_7: Release = Release::Redis(7, 0, 0);

    #[test]
    fn flags_are_read_since_redis_7() {
        let script = b"#!lua flags=no-writes,allow-oom\nreturn 1";
        let flags = parse_flags(script, REDIS_7).unwrap();
        assert!(flags.has_shebang && flags.no_writes && flags.allows_oom);
        assert!(!flags.allows_stale);
        assert_eq!(parse_flags(script, Release::Redis(6, 2, 3)).unwrap(), ScriptFlags::default());
    }

    #[test]
    fn invalid_shebangs_are_rejected() {
        for (script, error) in [
            ("#!lua", "ERR Invalid script shebang"),
            ("#!js\n", "ERR Unexpected engine in script shebang: #!js"),
            ("#!lua x\n", "ERR Unknown lua shebang option: x"),
            ("#!lua flags=x\n", "ERR Unexpected flag in script shebang: x"),
        ] {
            assert_eq!(parse_flags(script.as_bytes(), REDIS_7).unwrap_err().as_str(), error);
        }
    }
}
