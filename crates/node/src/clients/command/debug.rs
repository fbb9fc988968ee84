//! The DEBUG subcommands that tests and scenarios need.

use crate::Node;
use crate::clients::command::{
    CommandCall, CommandError, CommandOutcome, ControlResult, client_state,
};
use crate::config::setting::AppendFsync;
use crate::effect::end::CrashCause;
use crate::effect::{Effect, KnownDifference, Notice};
use sim_core::resp3::Reply;
use sim_core::text::{Level, number};
use sim_core::{Since, Span};
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, text};
use sim_store::commands::key;
use sim_store::keys::{ELEMENT_BYTES, digest, rdb};

const HAS_LATER_SUBCOMMANDS: Since = Since::redis(7, 0);
const SHORTENS_DOUBLE: Since = Since::redis(7, 0);
const REPLY_PRECEDES_PUSH: Since = Since::redis(7, 2);

/// DEBUG subcommands that exist in Redis but are not modelled.
const NOT_MODELLED: [&str; 14] = [
    "aof-flush-sleep",
    "config-rewrite-force-all",
    "crash-and-recover",
    "htstats",
    "htstats-key",
    "leak",
    "lua-always-replicate-commands",
    "mallctl",
    "restart",
    "sdslen",
    "set-skip-checksum-validation",
    "stringmatch-test",
    "structsize",
    "ziplist",
];

/// DEBUG subcommands that some later release has, and that are not modelled either.
const LATER_NOT_MODELLED: &str = "asm-failpoint asm-trim-method client-enforce-reply-list \
    client-eviction close-cluster-link-on-packet-drop clusterlink defrag-frag-cache-stats \
    delay-rdb-client-free-seconds dict-resizing disable-cluster-random-ping \
    disable-cluster-reconnection drop-cluster-packet-filter enable-keymeta-runtime-registration \
    force-free-primary-async force-tls-write-error hashtable-can-abort-shrink internal_secret \
    keymeta-aof-dump keysizes-hist-assert listpack mallctl-str mark-internal-client \
    pause-after-fork pause-cron protect-client quicklist quicklist-packed-threshold repl-pause \
    replicate reply-copy-avoidance replybuffer script set-allow-access-expired slotmigration";

/// The error of a server that refuses DEBUG.
pub const DEBUG_REFUSED: &str = "ERR DEBUG command not allowed. If the enable-debug-command option \
    is set to \"local\", you can run it from a local connection, otherwise you need to set this \
    option in the configuration file, and then restart the server.";

/// Returns true if `enable-debug-command` rules DEBUG out. Unlike on a real server, its default
/// does not, because scenarios inject faults with DEBUG.
pub(super) fn is_disabled(node: &Node) -> bool {
    match node.config.untyped.get("enable-debug-command").map(String::as_str) {
        Some("no") => true,
        // Clients have no address. Only those on the same machine can reach a loopback address.
        Some("local") => !node.process.ip.is_loopback(),
        _ => false,
    }
}

/// Implements DEBUG. The subcommands that crash the server are handled here.
pub(super) fn debug(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let subcommand = keyword(call.arg(1));
    let fault = match subcommand.as_str() {
        "segfault" => CrashCause::Segfault(u64::MAX),
        "assert" => CrashCause::Assertion("1 == 2", "debug.c:496"),
        "panic" => {
            let now = call.ctx.now.secs();
            let text = format!("DEBUG PANIC called at Unix time {now}");
            CrashCause::Panic(text.into(), "debug.c:476")
        }
        "protocol" if call.args.len() == 3 && call.arg_equals(2, "attrib") => {
            return Err(CommandError::not_modelled("debug protocol attrib"));
        }
        "protocol" if call.args.len() == 3 => return Ok(protocol(call)),
        _ => return run_subcommand(call, &subcommand).map(CommandOutcome::Reply),
    };
    // The process crashes without sending a reply (Appendix B.3).
    call.node.crash(call.ctx, fault);
    Ok(CommandOutcome::Replies(Vec::new()))
}

/// Implements `DEBUG PROTOCOL type`, which returns a sample reply of the given type.
fn protocol(call: &mut CommandCall<'_, '_>) -> CommandOutcome {
    let uses_resp3 = client_state(call.node, call.client, call.ctx).uses_resp3;
    let reply = match keyword(call.arg(2)).as_str() {
        "string" => Reply::bulk("Hello World"),
        "integer" => Reply::Int(12_345),
        "double" if SHORTENS_DOUBLE.is_in(call.release()) => Reply::Double("3.141".to_owned()),
        "double" => Reply::Double("3.1415926535900001".to_owned()),
        "null" => Reply::Nil,
        "array" => Reply::Array((0..3).map(Reply::Int).collect()),
        "set" => Reply::Set((0..3).map(Reply::Int).collect()),
        "map" => Reply::Map((0..3).flat_map(|n| [Reply::Int(n), Reply::Boolean(n == 1)]).collect()),
        "true" => Reply::Boolean(true),
        "false" => Reply::Boolean(false),
        "verbatim" => Reply::verbatim("This is a verbatim\nstring"),
        "bignum" => Reply::BigNumber("1234567999999999999999999999999999999".to_owned()),
        "push" if uses_resp3 => {
            let push = Reply::Push(vec![Reply::bulk("server-cpu-usage"), Reply::Int(42)]);
            let reply = Reply::bulk("Some real reply following the push reply");
            let replies = if REPLY_PRECEDES_PUSH.is_in(call.release()) {
                vec![reply, push]
            } else {
                vec![push, reply]
            };
            return CommandOutcome::Replies(replies);
        }
        "push" => CommandError::err("RESP2 is not supported by this command").into(),
        _ => CommandError::err(
            "Wrong protocol type name. Please use one of the following: \
             string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false",
        )
        .into(),
    };
    CommandOutcome::Reply(reply)
}

/// Returns true if a real server has this DEBUG subcommand, but the simulator does not.
fn is_not_modelled(call: &CommandCall<'_, '_>, subcommand: &str) -> bool {
    if NOT_MODELLED.contains(&subcommand) {
        return true;
    }
    HAS_LATER_SUBCOMMANDS.is_in(call.release())
        && LATER_NOT_MODELLED.split(' ').any(|name| name == subcommand)
}

/// Executes a DEBUG subcommand that returns exactly one reply.
fn run_subcommand(call: &mut CommandCall<'_, '_>, subcommand: &str) -> CommandResult {
    match (subcommand, call.args.len()) {
        ("help", 2) => Ok(call.help()),
        ("oom", _) => {
            call.node.crash_out_of_memory(call.ctx, u64::MAX);
            Ok(Reply::ok())
        }
        ("sleep", 3) => {
            let span = Span::micros(number::parse_seconds_as_micros(call.arg(2)));
            call.ctx.out.view_notice(|| Notice::DebugSleep(span));
            call.ctx.out.effects.push(Effect::Sleep(span));
            Ok(Reply::ok())
        }
        ("log", 3) => {
            let message = text(call.arg(2));
            call.node.log(call.ctx, Level::Warning, format_args!("DEBUG LOG: {message}"));
            Ok(Reply::ok())
        }
        ("error", 3) => Ok(CommandError::with_code(text(call.arg(2))).into()),
        ("object", 3) => object(call),
        ("digest", 2) => Ok(Reply::Status(digest::of_keys(&call.node.keys).to_string())),
        ("digest-value", _) => {
            let digests = call.args[2..].iter().map(|key| {
                let entry = call.node.keys.get(key);
                Reply::Status(digest::of_entry(entry).to_string())
            });
            Ok(Reply::Array(digests.collect()))
        }
        ("set-active-expire", 3) => {
            // Like `atoi`, treat invalid input as 0.
            let enabled = text(call.arg(2)).trim_start().parse::<i64>().unwrap_or(0) != 0;
            call.node.server.active_expire = enabled;
            Ok(Reply::ok())
        }
        ("populate", 3..=5) => populate(call),
        ("change-repl-id", 2) => {
            let text = format_args!("Changing replication IDs after receiving change-repl-id");
            call.node.log(call.ctx, Level::Notice, text);
            let replication = &mut call.node.replication;
            replication.history.reset_replid(&mut replication.rng);
            Ok(Reply::ok())
        }
        ("reload", _) => reload(call),
        ("loadaof", _) => load_append_only_file(call),
        _ if is_not_modelled(call, subcommand) => {
            Err(CommandError::not_modelled(&format!("debug {subcommand}")))
        }
        _ => Err(call.subcommand_syntax_error()),
    }
}

/// Implements `DEBUG RELOAD [NOSAVE]`, which saves the RDB file and loads it again.
fn reload(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut saves = true;
    for option in &call.args[2..] {
        match keyword(option).as_str() {
            "nosave" => saves = false,
            option @ ("merge" | "noflush") => {
                return Err(CommandError::not_modelled(&format!("debug reload {option}")));
            }
            _ => {
                return Err(CommandError::from_static(
                    "ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.",
                ));
            }
        }
    }

    let CommandCall { node, ctx, .. } = call;
    if node.config.appendonly && node.config.append_fsync != AppendFsync::Always {
        ctx.out.known_differences.note(KnownDifference::ReloadSyncsAof);
    }
    if saves {
        node.save(ctx);
    }
    let is_loaded = node.load_file(ctx);
    if !is_loaded {
        return Err(CommandError::from_static("ERR Error trying to load the RDB dump"));
    }
    node.log(ctx, Level::Warning, format_args!("DB reloaded by DEBUG RELOAD"));
    Ok(Reply::ok())
}

/// Implements DEBUG LOADAOF. The AOF already contains every key, so the dataset does not change.
fn load_append_only_file(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let CommandCall { node, ctx, .. } = call;
    if !node.config.appendonly {
        // A real server would exit here unless an old AOF existed.
        return Err(CommandError::not_modelled("debug loadaof without an append-only file"));
    }
    node.touch_watched_keys();
    node.begin_append_only_file(ctx, node.keys.ballast);
    node.server.storage.dirty = 0;
    node.log(ctx, Level::Warning, format_args!("Append Only File loaded by DEBUG LOADAOF"));
    Ok(Reply::ok())
}

fn object(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let entry = call.node.keys.get(call.arg(2)).ok_or(CommandError::NO_SUCH_KEY)?;
    Ok(Reply::Status(format!(
        "Value at:0x7f0000000000 refcount:{} encoding:{} serializedlength:{} lru:0 \
         lru_seconds_idle:0",
        key::refcount(entry),
        entry.encoding(),
        rdb::encode_value(&entry.value).len() - 1,
    )))
}

/// The logical size of a generated key and its value, excluding the prefix and the padding.
const POPULATED_KEY_BYTES: u64 = 3 * ELEMENT_BYTES + 32;

/// Implements `DEBUG POPULATE count [prefix] [size]`. The keys are not replicated.
fn populate(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let count = call.integer(2)?;
    let size = match call.args.get(4) {
        Some(_) => call.integer(4)?,
        None => 0,
    };
    let (Ok(count), Ok(size)) = (u64::try_from(count), usize::try_from(size)) else {
        return Err(CommandError::NOT_POSITIVE);
    };
    let prefix = call.args.get(3).map_or("key".into(), |prefix| text(prefix));

    let bytes_per_key = (size as u64).saturating_add(POPULATED_KEY_BYTES + prefix.len() as u64);
    call.node.reserve_memory(call.ctx, bytes_per_key.saturating_mul(count))?;

    for number in 0..count {
        let key = format!("{prefix}:{number}");
        if call.db().exists(key.as_bytes()) {
            continue;
        }

        let mut value = format!("value:{number}").into_bytes();
        if size > 0 {
            value.resize(size, 0);
        }
        call.node.keys.insert_string(key.as_bytes(), &value);
        call.node.clients.touch(key.as_bytes());
        if call.ctx.out.key_log.wants_writes {
            call.report_change(key.as_bytes());
        }
    }
    Ok(Reply::ok())
}

#[cfg(test)]
mod tests {
    use crate::effect::{Exit, Input};
    use crate::lab::{CLIENT, Lab};
    use sim_core::text::{Level, Role};
    use sim_core::{Reply, args};

    #[test]
    fn unmodelled_subcommands_are_not_reported_as_unknown_b_4() {
        let mut lab = Lab::alone(1);
        for (words, error) in [
            ("DEBUG RESTART", "ERR 'debug restart' is not modelled here"),
            ("DEBUG RELOAD MERGE", "ERR 'debug reload merge' is not modelled here"),
            (
                "DEBUG RELOAD NOW",
                "ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.",
            ),
            (
                "DEBUG NONSENSE",
                "ERR Unknown subcommand or wrong number of arguments for 'NONSENSE'. Try DEBUG HELP.",
            ),
        ] {
            assert_eq!(lab.ask(0, words), Reply::Error(error.to_owned()), "{words}");
        }
    }

    #[test]
    fn reload_restores_unexpired_saved_keys() {
        let mut lab = Lab::formed(1, 0, 5_000);
        lab.run(3_000);
        assert_eq!(
            lab.ask(0, "DEBUG RELOAD NOSAVE"),
            Reply::Error("ERR Error trying to load the RDB dump".to_owned())
        );
        lab.ask(0, "SET kept v");
        lab.ask(0, "SET dead v PX 1");
        lab.now = lab.now + sim_core::Span::millis(5);
        assert_eq!(lab.ask(0, "DEBUG RELOAD"), Reply::ok());
        assert!(lab.logged(0, "DB reloaded by DEBUG RELOAD"));
        assert_eq!(lab.ask(0, "KEYS *"), Reply::Array(vec![Reply::bulk("kept")]));
        lab.ask(0, "SET later v");
        assert_eq!(lab.ask(0, "DEBUG RELOAD NOSAVE"), Reply::ok());
        assert_eq!(lab.ask(0, "DBSIZE"), Reply::Int(1), "the later key was not saved");
        lab.ask(0, "CONFIG SET appendonly yes");
        lab.ask(0, "SET later v");
        assert_eq!(lab.ask(0, "DEBUG LOADAOF"), Reply::ok());
        assert_eq!(lab.ask(0, "DBSIZE"), Reply::Int(2));
    }

    #[test]
    fn small_integers_are_shared_objects() {
        let mut lab = Lab::alone(1);
        for (value, expected) in [
            ("9999", "refcount:2147483647 encoding:int "),
            ("10000", "refcount:1 encoding:int "),
            ("x", "refcount:1 encoding:embstr "),
        ] {
            lab.node(0).keys.insert_string(b"key", value.as_bytes());
            let reply = lab.ask(0, "DEBUG OBJECT key");
            assert!(reply.text().is_some_and(|text| text.contains(expected)), "{value}: {reply:?}");
        }
    }

    #[test]
    fn change_repl_id_generates_a_new_id_a6() {
        let mut lab = Lab::alone(1);
        let before = lab.node(0).replication.history.id;
        assert_eq!(lab.ask(0, "DEBUG CHANGE-REPL-ID"), Reply::ok());
        assert_ne!(lab.node(0).replication.history.id, before);
    }

    #[test]
    fn segfault_logs_a_bug_report_and_sends_no_reply_b_3() {
        let mut lab = Lab::alone(1);
        lab.ask(0, "PING");
        lab.clear_records();
        lab.replies.clear();
        lab.input(0, Input::Command(CLIENT, args(["DEBUG", "SEGFAULT"]).into()));
        let lines: Vec<(Level, &str)> =
            lab.lines.iter().map(|line| (line.level, line.text.as_str())).collect();
        let title = "=== REDIS BUG REPORT START: Cut & paste starting from here ===";
        assert_eq!((lines[0].1, lab.lines[0].role), (title, Role::Raw));
        assert_eq!(lines[1], (Level::Warning, "Redis 6.2.3 crashed by signal: 11, si_code: 1"));
        assert_eq!(lines[2].1, "Accessing address: 0xffffffffffffffff");
        assert!(lines[3].1.starts_with("Crashed running the instruction at: 0x"));
        assert_eq!(lab.exits, [(0, Exit::Crash)]);
        assert!(lab.replies.is_empty());
    }
}
