//! SLOWLOG and COMMANDLOG. Commands take no virtual time, so only DEBUG SLEEP has a non-zero duration.

use std::collections::VecDeque;

use crate::Node;
use crate::clients::command::{CommandCall, CommandError, CommandFlags, Spec, client_list};
use crate::effect::{Ctx, Effect, LinkId};
use sim_core::resp3::Reply;
use sim_core::text::number;
use sim_core::{Since, Span, Wall};
use sim_store::commands::CommandResult;
use sim_store::commands::error::keyword;

const CHECKS_COUNT: Since = Since::redis(7, 0);

/// The maximum number of arguments stored per entry.
const MAX_ARGS: usize = 32;
/// The maximum number of bytes stored per argument.
const MAX_ARG_BYTES: usize = 128;

/// The slow log, with the newest entry first.
#[derive(Debug, Clone, Default)]
pub(crate) struct Slowlog {
    entries: VecDeque<SlowCommand>,
    /// The ID of the next entry.
    count: i64,
}

#[derive(Debug, Clone)]
struct SlowCommand {
    id: i64,
    /// The time the command finished, in Unix seconds.
    time: i64,
    duration: Span,
    args: Vec<Vec<u8>>,
    client: String,
    name: Vec<u8>,
}

impl SlowCommand {
    fn describe(&self) -> Reply {
        Reply::Array(vec![
            Reply::Int(self.id),
            Reply::Int(self.time),
            Reply::Int(self.duration.as_micros() as i64),
            Reply::Array(self.args.iter().map(Reply::bulk).collect()),
            Reply::bulk(&self.client),
            Reply::bulk(&self.name),
        ])
    }
}

/// Returns the total duration of the sleeps in `effects`.
pub(super) fn total_sleep_time(effects: &[Effect]) -> Span {
    let sleeps = effects.iter().filter_map(|effect| match effect {
        Effect::Sleep(span) => Some(span.as_micros()),
        _ => None,
    });
    Span::micros(sleeps.sum())
}

/// Logs a command if it ran for at least `slowlog-log-slower-than`.
pub(super) fn record(
    node: &mut Node,
    client: LinkId,
    spec: &Spec,
    words: &[Vec<u8>],
    duration: Span,
    ctx: &Ctx<'_>,
) {
    // A negative threshold disables the slow log.
    let Ok(threshold) = u64::try_from(node.config.slowlog_log_slower_than) else { return };
    if duration.as_micros() < threshold || spec.flags.any(CommandFlags::SKIP_SLOWLOG) {
        return;
    }

    let name = node.clients.get(client).and_then(|client| client.name.clone());
    let address = client_list::client_address(node, client);
    let log = &mut node.server.slowlog;
    log.entries.push_front(SlowCommand {
        id: log.count,
        time: Wall(ctx.now.0 + duration.as_micros()).secs(),
        duration,
        args: truncate_args(words),
        client: address,
        name: name.unwrap_or_default(),
    });
    log.count += 1;
    log.entries.truncate(usize::try_from(node.config.slowlog_max_len).unwrap_or(usize::MAX));
}

/// Truncates the argument list and each argument to the slow log limits.
fn truncate_args(words: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let kept = if words.len() > MAX_ARGS { MAX_ARGS - 1 } else { words.len() };
    let mut short: Vec<Vec<u8>> = words[..kept].iter().map(|word| truncate_arg(word)).collect();
    if kept < words.len() {
        short.push(format!("... ({} more arguments)", words.len() - kept).into_bytes());
    }
    short
}

fn truncate_arg(word: &[u8]) -> Vec<u8> {
    let mut short = word[..word.len().min(MAX_ARG_BYTES)].to_vec();
    if word.len() > MAX_ARG_BYTES {
        short.extend(format!("... ({} more bytes)", word.len() - MAX_ARG_BYTES).bytes());
    }
    short
}

/// Implements `SLOWLOG GET [count]|LEN|RESET`.
pub(super) fn slowlog(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let log = &mut call.node.server.slowlog;
    match (keyword(&call.args[1]).as_str(), call.args.len()) {
        ("help", 2) => Ok(call.help()),
        ("len", 2) => Ok(Reply::Int(log.entries.len() as i64)),
        ("reset", 2) => {
            log.entries.clear();
            Ok(Reply::ok())
        }
        ("get", 2) => Ok(get(log, 10)),
        ("get", 3) => get_with_count(call),
        ("get", _) => Err(call.subcommand_syntax_error()),
        _ => Err(call.unknown_subcommand()),
    }
}

/// Implements `COMMANDLOG GET count|LEN|RESET type`. The type `slow` is the slow log.
pub(super) fn commandlog(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let [_, _, .., kind] = call.args else {
        return Err(CommandError::not_modelled("commandlog help"));
    };
    match keyword(kind).as_str() {
        "slow" if call.arg_equals(1, "get") => get_with_count(call),
        "slow" if call.arg_equals(1, "len") => {
            Ok(Reply::Int(call.node.server.slowlog.entries.len() as i64))
        }
        // The remaining subcommand is RESET.
        "slow" => {
            call.node.server.slowlog.entries.clear();
            Ok(Reply::ok())
        }
        kind @ ("large-request" | "large-reply") => {
            Err(CommandError::not_modelled(&format!("commandlog {kind}")))
        }
        _ => Err(CommandError::err(
            "type should be one of the following: slow, large-request, large-reply",
        )),
    }
}

/// Returns as many entries as the third argument requests, or all if it is negative.
fn get_with_count(call: &CommandCall<'_, '_>) -> CommandResult {
    let count = if CHECKS_COUNT.is_in(call.release()) {
        number::parse(call.arg(2))
            .filter(|&count| count >= -1)
            .ok_or(CommandError::from_static("ERR count should be greater than or equal to -1"))?
    } else {
        call.integer(2)?
    };
    Ok(get(&call.node.server.slowlog, usize::try_from(count).unwrap_or(usize::MAX)))
}

fn get(log: &Slowlog, count: usize) -> Reply {
    Reply::Array(log.entries.iter().take(count).map(SlowCommand::describe).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{CLIENT, Lab, START_TIME};
    use sim_core::{Reply, args};

    fn entries(lab: &mut Lab, how: &str) -> Vec<Vec<Reply>> {
        let Reply::Array(entries) = lab.ask(0, &format!("SLOWLOG GET{how}")) else { panic!() };
        let fields = |entry| match entry {
            Reply::Array(fields) => fields,
            other => panic!("{other:?}"),
        };
        entries.into_iter().map(fields).collect()
    }

    #[test]
    fn slow_command_is_logged() {
        let mut lab = Lab::alone(1);
        lab.ask(0, "CLIENT SETNAME me");
        lab.ask(0, "DEBUG SLEEP 0.009999");
        lab.ask(0, "DEBUG SLEEP 1.5");
        lab.ask(0, "PING");
        assert_eq!(lab.ask(0, "SLOWLOG LEN"), Reply::Int(1));
        let entry = entries(&mut lab, "").remove(0);
        let time = Reply::Int(Wall(START_TIME.0 + 1_500_000).secs());
        assert_eq!(entry[..3], [Reply::Int(0), time, Reply::Int(1_500_000)]);
        let words = ["DEBUG", "SLEEP", "1.5"].map(Reply::bulk).to_vec();
        assert_eq!(entry[3], Reply::Array(words));
        assert_eq!(entry[4], Reply::bulk(client_list::client_address(lab.node(0), CLIENT)));
        assert_eq!(entry[5], Reply::bulk("me"));
        assert_eq!(lab.ask(0, "SLOWLOG RESET"), Reply::ok());
        assert_eq!(entries(&mut lab, ""), Vec::<Vec<Reply>>::new());
    }

    #[test]
    fn entries_are_newest_first_and_capped() {
        let mut lab = Lab::alone(1);
        for _ in 0..12 {
            lab.ask(0, "DEBUG SLEEP 1");
        }
        let numbers = |lab: &mut Lab, how| -> Vec<i64> {
            let number = |entry: Vec<Reply>| match entry[0] {
                Reply::Int(number) => number,
                _ => panic!(),
            };
            entries(lab, how).into_iter().map(number).collect()
        };
        assert_eq!(numbers(&mut lab, ""), (2..12).rev().collect::<Vec<i64>>());
        assert_eq!(numbers(&mut lab, " 2"), [11, 10]);
        assert_eq!(numbers(&mut lab, " -1").len(), 12);
        lab.ask(0, "CONFIG SET slowlog-max-len 3");
        lab.ask(0, "DEBUG SLEEP 1");
        assert_eq!(numbers(&mut lab, " -1"), [12, 11, 10]);
        lab.ask(0, "CONFIG SET slowlog-log-slower-than -1");
        lab.ask(0, "DEBUG SLEEP 1");
        assert_eq!(numbers(&mut lab, " 1"), [12]);
    }

    #[test]
    fn transactions_are_logged_per_command_and_args_are_truncated() {
        let mut lab = Lab::alone(1);
        for words in ["MULTI", "DEBUG SLEEP 1", "PING", "DEBUG SLEEP 2", "EXEC"] {
            lab.ask(0, words);
        }
        let duration = |entry: &Vec<Reply>| entry[2].clone();
        let found: Vec<Reply> = entries(&mut lab, "").iter().map(duration).collect();
        assert_eq!(found, [Reply::Int(2_000_000), Reply::Int(1_000_000)]);
        let short = truncate_args(&vec![vec![b'x'; 130]; 33]);
        assert_eq!(short.len(), 32);
        assert_eq!(short[0], format!("{}... (2 more bytes)", "x".repeat(128)).into_bytes());
        assert_eq!(short[31], b"... (2 more arguments)");
        assert_eq!(truncate_args(&args(["x"; 32])), args(["x"; 32]));
    }
}
