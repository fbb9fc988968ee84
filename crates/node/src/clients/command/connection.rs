//! Connection commands, such as PING, HELLO, CLIENT and ASKING.

use crate::clients::client::{Block, Client, ReplyMode};
use crate::clients::command::{
    CommandCall, CommandError, CommandOutcome, ControlResult, acl, client_list, client_state,
    module, tracking, transaction, wait,
};
use sim_core::resp3::Reply;
use sim_core::{ByRelease, Since};
use sim_store::commands::CommandResult;
use sim_store::commands::error::{is_keyword, keyword, parse_integer, text};

const UNPAUSE_RESETS_DEADLINE: Since = Since::redis(7, 0).and_redis_6_2(6);
/// Valkey ignores all optional arguments of CLIENT PAUSE and UNBLOCK if there are too many.
const IGNORES_EXTRA_ARGUMENTS: Since = Since::valkey(8, 1);

/// Implements `PING [message]`.
pub(super) fn ping(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let message = match call.args {
        [_] => None,
        [_, message] => Some(message),
        _ => return Err(CommandError::wrong_arity("ping")),
    };
    let client = client_state(call.node, call.client, call.ctx);
    if client.is_subscribed() && !client.uses_resp3 {
        let message = message.map(Vec::as_slice).unwrap_or_default();
        return Ok(Reply::Array(vec![Reply::bulk("pong"), Reply::bulk(message)]));
    }
    Ok(message.map_or_else(|| Reply::Status("PONG".to_owned()), Reply::bulk))
}

/// Implements `ECHO message`.
pub(super) fn echo(call: &mut CommandCall<'_, '_>) -> CommandResult {
    Ok(Reply::bulk(call.arg(1)))
}

/// The HELLO error for an unauthenticated client. Redis 7.2 added `<proto>` to the text.
const HELLO_NOAUTH_ERROR: ByRelease<&str> = ByRelease(
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option \
     can be used to authenticate the client and select the RESP protocol version at the same time",
    &[(
        Since::redis(7, 2),
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> \
     option can be used to authenticate the client and select the RESP protocol version at the same time",
    )],
);

/// Implements `HELLO [2|3 [AUTH user password] [SETNAME name]]`.
pub(super) fn hello(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let uses_resp3 = match call.args.get(1) {
        Some(version) => parse_protocol_version(version)? == 3,
        None => client_state(call.node, call.client, call.ctx).uses_resp3,
    };
    let options = HelloOptions::parse(call.args.get(2..).unwrap_or_default())?;

    if let Some((user, password)) = options.credentials {
        acl::authenticate_client(call, user, password)?;
    }
    let is_authenticated = client_state(call.node, call.client, call.ctx).user.is_some();
    if !is_authenticated && !call.node.clients.acl.allows_anonymous() {
        return Err(CommandError::from_static(HELLO_NOAUTH_ERROR.get(call.release())));
    }

    if let Some(name) = options.name {
        set_name(call, name)?;
    }
    client_state(call.node, call.client, call.ctx).uses_resp3 = uses_resp3;
    Ok(hello_reply(call, uses_resp3))
}

fn parse_protocol_version(argument: &[u8]) -> Result<i64, CommandError> {
    match parse_integer(argument) {
        Ok(version @ (2 | 3)) => Ok(version),
        Ok(_) => Err(CommandError::from_static("NOPROTO unsupported protocol version")),
        Err(_) => {
            Err(CommandError::from_static("ERR Protocol version is not an integer or out of range"))
        }
    }
}

#[derive(Default)]
struct HelloOptions<'a> {
    name: Option<&'a [u8]>,
    /// The user name and the password.
    credentials: Option<(&'a [u8], &'a [u8])>,
}

impl<'a> HelloOptions<'a> {
    /// Parses the arguments after the protocol version.
    fn parse(mut words: &'a [Vec<u8>]) -> Result<HelloOptions<'a>, CommandError> {
        let mut options = HelloOptions::default();
        while let [option, values @ ..] = words {
            match values {
                [name, remaining @ ..] if is_keyword(option, "setname") => {
                    check_name(name)?;
                    options.name = Some(name);
                    words = remaining;
                }
                [user, password, remaining @ ..] if is_keyword(option, "auth") => {
                    options.credentials = Some((user, password));
                    words = remaining;
                }
                _ => {
                    return Err(CommandError::err(format_args!(
                        "Syntax error in HELLO option '{}'",
                        text(option)
                    )));
                }
            }
        }
        Ok(options)
    }
}

/// Describes the server and the connection.
fn hello_reply(call: &mut CommandCall<'_, '_>, uses_resp3: bool) -> Reply {
    let role = if call.node.replication.master.is_some() { "replica" } else { "master" };
    let id = client_state(call.node, call.client, call.ctx).registration.id;
    let version = call.node.config.version;
    let fields = [
        ("server", Reply::bulk(version.product().to_lowercase())),
        ("version", Reply::bulk(version.to_string())),
        ("proto", Reply::Int(if uses_resp3 { 3 } else { 2 })),
        ("id", Reply::Int(id as i64)),
        ("mode", Reply::bulk(call.node.config.mode.as_str())),
        ("role", Reply::bulk(role)),
        ("modules", module::list(call.release())),
    ];
    let zone = call.node.config.untyped.get("availability-zone").filter(|zone| !zone.is_empty());
    let zone = zone.map(|zone| ("availability_zone", Reply::bulk(zone)));
    Reply::map(fields.into_iter().chain(zone))
}

pub(super) fn reset(call: &mut CommandCall<'_, '_>) -> ControlResult {
    transaction::discard(call.node, call.client);
    call.node.clients.stop_tracking_and_monitoring(call.client);
    if let Some(client) = call.node.clients.get(call.client).cloned() {
        call.node.clients.subscriptions.remove_client(call.client, &client);
    }

    let user = call.node.clients.initial_user();
    let client = client_state(call.node, call.client, call.ctx);
    *client = Client {
        user,
        registration: client.registration,
        last_seen: client.last_seen,
        library_name: client.library_name.take(),
        library_version: client.library_version.take(),
        ..Client::default()
    };
    Ok(CommandOutcome::Reply(Reply::Status("RESET".to_owned())))
}

/// Implements `ASKING` (§11.11).
pub(super) fn asking(call: &mut CommandCall<'_, '_>) -> CommandResult {
    client_state(call.node, call.client, call.ctx).asking = true;
    Ok(Reply::ok())
}

/// Implements `READONLY` (§11.7).
pub(super) fn readonly(call: &mut CommandCall<'_, '_>) -> CommandResult {
    client_state(call.node, call.client, call.ctx).readonly = true;
    Ok(Reply::ok())
}

/// Implements `READWRITE` (§11.11).
pub(super) fn readwrite(call: &mut CommandCall<'_, '_>) -> CommandResult {
    client_state(call.node, call.client, call.ctx).readonly = false;
    Ok(Reply::ok())
}

pub(super) fn client(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let subcommand = keyword(call.arg(1));
    match (subcommand.as_str(), call.args.len()) {
        ("reply", 3) => reply(call),
        ("kill", _) => client_list::kill(call),
        _ => run_client_subcommand(call, &subcommand).map(CommandOutcome::Reply),
    }
}

/// Executes a CLIENT subcommand that sends exactly one reply.
fn run_client_subcommand(call: &mut CommandCall<'_, '_>, subcommand: &str) -> CommandResult {
    let argc = call.args.len();
    match (subcommand, argc) {
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        ("help", 2) => Ok(call.help()),
        ("id", 2) => {
            Ok(Reply::Int(client_state(call.node, call.client, call.ctx).registration.id as i64))
        }
        ("getname", 2) => {
            let name = &client_state(call.node, call.client, call.ctx).name;
            Ok(name.as_ref().map_or(Reply::Nil, Reply::bulk))
        }
        ("setname", 3) => set_name(call, call.arg(2)),
        ("setinfo", 4) => set_info(call),
        ("no-evict", 3) => {
            let on = parse_on_off(call)?;
            client_state(call.node, call.client, call.ctx).no_evict = on;
            Ok(Reply::ok())
        }
        ("no-touch", 3) => {
            let on = parse_on_off(call)?;
            client_state(call.node, call.client, call.ctx).no_touch = on;
            Ok(Reply::ok())
        }
        ("capa", 3..) => Ok(capabilities(call)),
        ("info", 2) => Ok(Reply::verbatim(client_list::own_line(call))),
        ("list", _) => client_list::list(call),
        ("pause" | "unblock", 5..) if !IGNORES_EXTRA_ARGUMENTS.is_in(call.release()) => {
            Err(call.subcommand_syntax_error())
        }
        ("pause", 3..) => wait::pause(call),
        ("unpause", 2) if UNPAUSE_RESETS_DEADLINE.is_in(call.release()) => {
            call.node.clients.end_pause();
            Ok(Reply::ok())
        }
        ("unpause", 2) => {
            call.node.clients.pause = None;
            Ok(Reply::ok())
        }
        ("unblock", 3..) => unblock(call),
        ("getredir", 2) => Ok(tracking::getredir(call)),
        ("tracking", 3..) => tracking::tracking(call),
        ("caching", 3..) => tracking::caching(call),
        ("trackinginfo", 2) => Ok(tracking::info(call)),
        _ => Err(call.unknown_subcommand()),
    }
}

fn check_name(name: &[u8]) -> Result<(), CommandError> {
    if !name.iter().all(u8::is_ascii_graphic) {
        return Err(CommandError::from_static(
            "ERR Client names cannot contain spaces, newlines or special characters.",
        ));
    }
    Ok(())
}

fn set_name(call: &mut CommandCall<'_, '_>, name: &[u8]) -> CommandResult {
    check_name(name)?;
    let client = client_state(call.node, call.client, call.ctx);
    client.name = if name.is_empty() { None } else { Some(name.to_vec()) };
    Ok(Reply::ok())
}

/// Implements `CLIENT SETINFO LIB-NAME|LIB-VER value`.
fn set_info(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let option = text(call.arg(2));
    let value = call.arg(3);
    let is_name = call.arg_equals(2, "lib-name");
    if !is_name && !call.arg_equals(2, "lib-ver") {
        return Err(CommandError::err(format_args!("Unrecognized option '{option}'")));
    }
    if !value.iter().all(u8::is_ascii_graphic) {
        return Err(CommandError::err(format_args!(
            "{option} cannot contain spaces, newlines or special characters."
        )));
    }
    let client = client_state(call.node, call.client, call.ctx);
    let field = if is_name { &mut client.library_name } else { &mut client.library_version };
    *field = Some(value.to_vec());
    Ok(Reply::ok())
}

fn parse_on_off(call: &CommandCall<'_, '_>) -> Result<bool, CommandError> {
    match keyword(call.arg(2)).as_str() {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => Err(CommandError::SYNTAX),
    }
}

/// Implements CLIENT CAPA. Unknown capabilities are ignored.
fn capabilities(call: &mut CommandCall<'_, '_>) -> Reply {
    if (2..call.args.len()).any(|at| call.arg_equals(at, "redirect")) {
        client_state(call.node, call.client, call.ctx).follows_redirects = true;
    }
    Reply::ok()
}

/// Implements `CLIENT REPLY ON|OFF|SKIP`.
fn reply(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let mode = keyword(call.arg(2));
    let client = client_state(call.node, call.client, call.ctx);
    match mode.as_str() {
        "on" => {
            client.replies = ReplyMode::On;
            return Ok(CommandOutcome::Reply(Reply::ok()));
        }
        "off" => client.replies = ReplyMode::Off,
        "skip" if client.replies == ReplyMode::Off => {}
        "skip" => client.replies = ReplyMode::SkipNext,
        _ => return Err(CommandError::SYNTAX),
    }
    Ok(CommandOutcome::Replies(Vec::new()))
}

/// Implements `CLIENT UNBLOCK id [TIMEOUT|ERROR]`.
fn unblock(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let with_error = match &call.args[3..] {
        [reason] if is_keyword(reason, "timeout") => false,
        [reason] if is_keyword(reason, "error") => true,
        [_] => {
            return Err(CommandError::from_static(
                "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR",
            ));
        }
        _ => false,
    };
    let id = call.integer(2)?;

    let target = call.node.clients.iter().find(|(_, client)| client.registration.id as i64 == id);
    let Some((link, client)) = target else { return Ok(Reply::Int(0)) };
    if matches!(client.block, None | Some(Block::Paused(_) | Block::Shutdown)) {
        return Ok(Reply::Int(0));
    }

    // Without ERROR, the command ends as if it had timed out.
    let reply = match &client.block {
        _ if with_error => Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK".to_owned()),
        Some(Block::List(_) | Block::SortedSet(_) | Block::Stream(_)) => Reply::NilArray,
        Some(Block::WaitAof(awaited, is_local)) => call.node.aof_wait_reply(awaited, *is_local),
        Some(Block::SetSlot(..)) => CommandError::NO_REPLICAS.into(),
        _ => Reply::Int(0),
    };
    wait::end_wait(call.node, link, reply, call.ctx);
    Ok(Reply::Int(1))
}
