//! Endless scripts. The process has no time for anything else, tells other clients so after a while, and can be told to
//! end the script.

use super::ScriptOrder;
use crate::Node;
use crate::clients::client::Block;
use crate::clients::command::error::CommandResult;
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, Spec, wait};
use crate::effect::{Effect, LinkId};
use sim_store::resp::Args;
use sim_store::resp3::Reply;
use sim_store::rules::{ByRelease, Since};
use sim_store::text::log::Level;
use sim_store::time::{Millis, Span};

const SLOW_SCRIPT_WORDS: ByRelease<(&str, &str, &str)> =
    ByRelease(("Lua slow", "SHA1", ""), &[(Since::redis(7, 0), ("Slow", "name", "."))]);
const LUA_IS_A_MODULE: Since = Since::valkey(9, 0);

/// A script that goes on for ever.
#[derive(Debug, Clone)]
pub(crate) struct BusyScript {
    /// The client that waits for it.
    client: LinkId,
    /// Its command.
    command: Args,
    /// The name of the function, if it is one.
    function: Option<String>,
    since: Millis,
    has_written: bool,
    /// What its client is told when it is killed.
    farewell: Reply,
}

/// Lets a client wait for a script that does not end by itself.
#[cfg_attr(not(feature = "scripts"), allow(dead_code))]
pub(super) fn begin(
    call: &mut CommandCall<'_, '_>,
    order: &ScriptOrder,
    has_written: bool,
    farewell: Reply,
) -> CommandOutcome {
    /// As long as any run.
    const FOR_EVER: Span = Span::secs(10 * 365 * 86_400);
    let limit = patience(call.node);
    let takes = if limit > 0 { Span::millis(limit as u64) } else { FOR_EVER };
    call.ctx.out.effects.push(Effect::Sleep(takes));
    let (lua, name, end) = SLOW_SCRIPT_WORDS.get(call.release());
    let text = format_args!(
        "{lua} script detected: still in execution after {limit} milliseconds. You can try killing the \
         script using the {} command. Script {name} is: {}{end}",
        if order.is_function { "FUNCTION KILL" } else { "SCRIPT KILL" },
        order.digest
    );
    call.node.log(call.ctx, Level::Warning, text);
    call.node.clients.scripts.busy = Some(Box::new(BusyScript {
        client: call.client,
        command: call.args.to_vec(),
        function: order.is_function.then(|| order.digest.clone()),
        since: call.now(),
        has_written,
        farewell,
    }));
    CommandOutcome::Blocked(Block::Script)
}

/// After how many milliseconds others are told.
fn patience(node: &Node) -> i64 {
    const USUAL: i64 = 5_000;
    let limit = |name| node.config.get(name)?.parse().ok();
    // Since Redis 7.0 both names mean the same.
    let limits = ["busy-reply-threshold", "lua-time-limit"].into_iter().filter_map(limit);
    limits.into_iter().find(|limit| *limit != USUAL).unwrap_or(USUAL)
}

/// Why a command is not carried out while a script goes on, if that is so.
pub(in super::super) fn refusal(
    node: &Node,
    spec: &Spec,
    args: &[Vec<u8>],
) -> Option<CommandError> {
    let busy = node.clients.scripts.busy.as_ref()?;
    let says =
        |word: &str| args.get(1).is_some_and(|second| second.eq_ignore_ascii_case(word.as_bytes()));
    let is_allowed = match spec.name {
        "auth" | "discard" | "hello" | "multi" | "quit" | "replconf" | "reset" | "unwatch"
        | "watch" => true,
        "shutdown" => says("nosave"),
        "script" => busy.function.is_none() && says("kill"),
        "function" => busy.function.is_some() && (says("kill") || says("stats")),
        _ => false,
    };
    let server = node.config.version.product();
    let kind = if busy.function.is_some() { "FUNCTION" } else { "SCRIPT" };
    let text = format_args!(
        "BUSY {server} is busy running a script. You can only call {kind} KILL or SHUTDOWN NOSAVE."
    );
    (!is_allowed).then(|| CommandError::coded(text))
}

/// `SCRIPT KILL` and `FUNCTION KILL`
pub(in super::super) fn kill(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let Some(busy) = call.node.clients.scripts.busy.take() else {
        return Err(CommandError::fixed("NOTBUSY No scripts in execution right now."));
    };
    if busy.has_written {
        call.node.clients.scripts.busy = Some(busy);
        return Err(CommandError::fixed(
            "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either \
             wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.",
        ));
    }
    let kind = if busy.function.is_some() { "FUNCTION" } else { "SCRIPT" };
    let (level, text) = match LUA_IS_A_MODULE.is_in(call.release()) {
        true => (Level::Notice, format!("<module> Script killed by user with {kind} KILL.")),
        false => (Level::Warning, "Lua script killed by user with SCRIPT KILL.".to_owned()),
    };
    call.node.log(call.ctx, level, format_args!("{text}"));
    let is_waiting = call.node.clients.get(busy.client).is_some_and(|its| its.block.is_some());
    if is_waiting {
        wait::end_wait(call.node, busy.client, busy.farewell, call.ctx);
    }
    Ok(Reply::ok())
}

/// What FUNCTION STATS tells of the function that is carried out.
pub(in super::super) fn running(call: &CommandCall<'_, '_>) -> Reply {
    let Some(busy) = &call.node.clients.scripts.busy else { return Reply::Nil };
    let lasts = (call.now() - busy.since).0;
    Reply::map([
        ("name", Reply::bulk(busy.function.as_deref().unwrap_or_default())),
        ("command", Reply::Array(busy.command.iter().map(Reply::bulk).collect())),
        ("duration_ms", Reply::Int(lasts)),
    ])
}
