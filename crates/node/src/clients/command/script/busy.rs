//! Handling of scripts that never finish. Such a script blocks the event loop. Once the time limit
//! has passed, other clients get BUSY errors and can kill the script.

use super::ScriptRequest;
use crate::Node;
use crate::clients::client::Block;
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, Spec, wait};
use crate::effect::{Effect, LinkId};
use crate::persistence::storage::LUA_IS_A_MODULE;
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_core::{Args, ByRelease, Millis, Since, Span};
use sim_store::commands::CommandResult;

const SLOW_SCRIPT_TEXT: ByRelease<(&str, &str, &str)> =
    ByRelease(("Lua slow", "SHA1", ""), &[(Since::redis(7, 0), ("Slow", "name", "."))]);

/// A script that exhausted its work budget and is treated as an infinite loop.
#[derive(Debug, Clone)]
pub(crate) struct BusyScript {
    /// The client that started the script.
    client: LinkId,
    command: Args,
    /// The function name, if the script was started by FCALL.
    function: Option<String>,
    since: Millis,
    has_written: bool,
    /// The reply that the client gets if the script is killed.
    kill_reply: Reply,
}

/// Marks a script as busy and blocks its client.
#[cfg_attr(not(feature = "scripts"), allow(dead_code))]
pub(super) fn begin(
    call: &mut CommandCall<'_, '_>,
    request: &ScriptRequest,
    has_written: bool,
    kill_reply: Reply,
) -> CommandOutcome {
    /// Ten years, which is longer than any simulation.
    const UNBOUNDED_DURATION: Span = Span::secs(10 * 365 * 86_400);

    // The server is unresponsive until the time limit has passed.
    let limit_ms = busy_threshold(call.node);
    let stall = if limit_ms > 0 { Span::millis(limit_ms as u64) } else { UNBOUNDED_DURATION };
    call.ctx.out.effects.push(Effect::Sleep(stall));
    log_slow_script(call, request, limit_ms);

    call.node.clients.scripts.busy = Some(Box::new(BusyScript {
        client: call.client,
        command: call.args.to_vec(),
        function: request.is_function.then(|| request.digest.clone()),
        since: call.now(),
        has_written,
        kill_reply,
    }));
    CommandOutcome::blocked(Block::Script)
}

fn log_slow_script(call: &mut CommandCall<'_, '_>, request: &ScriptRequest, limit: i64) {
    let (prefix, label, trailing_dot) = SLOW_SCRIPT_TEXT.get(call.release());
    let kill = if request.is_function { "FUNCTION KILL" } else { "SCRIPT KILL" };
    let digest = &request.digest;
    let text = format_args!(
        "{prefix} script detected: still in execution after {limit} milliseconds. You can try \
         killing the script using the {kill} command. Script {label} is: {digest}{trailing_dot}"
    );
    call.node.log(call.ctx, Level::Warning, text);
}

/// Returns the time in milliseconds after which other clients get BUSY errors.
fn busy_threshold(node: &Node) -> i64 {
    // `busy-reply-threshold` is a newer name for this directive.
    node.config.get("lua-time-limit").and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// Returns the BUSY error if a script is running and this command is not allowed in the meantime.
pub(in super::super) fn busy_error(
    node: &Node,
    spec: &Spec,
    args: &[Vec<u8>],
) -> Option<CommandError> {
    let busy = node.clients.scripts.busy.as_ref()?;
    let has_subcommand = |word: &str| {
        args.get(1).is_some_and(|argument| argument.eq_ignore_ascii_case(word.as_bytes()))
    };
    let is_allowed = match spec.name {
        "auth" | "discard" | "hello" | "multi" | "quit" | "replconf" | "reset" | "unwatch"
        | "watch" => true,
        "shutdown" => args.iter().any(|word| word.eq_ignore_ascii_case(b"nosave")),
        "script" => busy.function.is_none() && has_subcommand("kill"),
        "function" => {
            busy.function.is_some() && (has_subcommand("kill") || has_subcommand("stats"))
        }
        _ => false,
    };
    if is_allowed {
        return None;
    }

    let server = node.config.version.product();
    let kind = if busy.function.is_some() { "FUNCTION" } else { "SCRIPT" };
    let text = format_args!(
        "BUSY {server} is busy running a script. You can only call {kind} KILL or SHUTDOWN NOSAVE."
    );
    Some(CommandError::with_code(text))
}

/// Implements SCRIPT KILL and FUNCTION KILL.
pub(in super::super) fn kill(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let Some(busy) = call.node.clients.scripts.busy.take() else {
        return Err(CommandError::from_static("NOTBUSY No scripts in execution right now."));
    };
    if busy.has_written {
        call.node.clients.scripts.busy = Some(busy);
        return Err(CommandError::from_static(
            "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either \
             wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.",
        ));
    }

    let kind = if busy.function.is_some() { "FUNCTION" } else { "SCRIPT" };
    if LUA_IS_A_MODULE.is_in(call.release()) {
        let text = format_args!("<module> Script killed by user with {kind} KILL.");
        call.node.log(call.ctx, Level::Notice, text);
    } else {
        let text = format_args!("Lua script killed by user with SCRIPT KILL.");
        call.node.log(call.ctx, Level::Warning, text);
    }

    let is_waiting =
        call.node.clients.get(busy.client).is_some_and(|client| client.block.is_some());
    if is_waiting {
        wait::end_wait(call.node, busy.client, busy.kill_reply, call.ctx);
    }
    Ok(Reply::ok())
}

/// Returns the `running_script` field of FUNCTION STATS.
pub(in super::super) fn running_script(call: &CommandCall<'_, '_>) -> Reply {
    let Some(busy) = &call.node.clients.scripts.busy else { return Reply::Nil };
    let duration = (call.now() - busy.since).0;
    Reply::map([
        ("name", Reply::bulk(busy.function.as_deref().unwrap_or_default())),
        ("command", Reply::Array(busy.command.iter().map(Reply::bulk).collect())),
        ("duration_ms", Reply::Int(duration)),
    ])
}
