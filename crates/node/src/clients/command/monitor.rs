//! MONITOR, which streams every executed command to a client.

use crate::Node;
use crate::clients::command::{
    CommandCall, CommandError, CommandFlags, Spec, catalog, client_address, client_state,
};
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::text::quoted;
use sim_store::commands::CommandResult;

pub(super) fn monitor(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.in_exec {
        return Err(CommandError::err("MONITOR isn't allowed for DENY BLOCKING client"));
    }
    client_state(call.node, call.client, call.ctx).monitors = true;
    if !call.node.clients.monitors.contains(&call.client) {
        call.node.clients.monitors.push(call.client);
    }
    Ok(Reply::ok())
}

/// The origin of a command, as shown by MONITOR.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MonitorSource {
    Client(LinkId),
    Script,
}

/// Sends a command to all MONITOR clients. Admin commands are skipped.
#[inline]
pub(super) fn feed(
    node: &Node,
    source: MonitorSource,
    spec: &Spec,
    args: &[Vec<u8>],
    ctx: &mut Ctx<'_>,
) {
    if !node.clients.monitors.is_empty()
        && !catalog::has_flag(node.config.version.release(), spec, args, CommandFlags::ADMIN)
    {
        feed_all(node, source, spec, args, ctx);
    }
}

/// Sends a command to every MONITOR client, with its time, database and source.
fn feed_all(node: &Node, source: MonitorSource, spec: &Spec, args: &[Vec<u8>], ctx: &mut Ctx<'_>) {
    let micros = ctx.now.0;
    let source = match source {
        MonitorSource::Client(link) => client_address(node, link),
        MonitorSource::Script => "lua".to_owned(),
    };
    let database = node.keys.selected();
    let mut line =
        format!("{}.{:06} [{database} {source}]", micros / 1_000_000, micros % 1_000_000);

    for (index, word) in args.iter().enumerate() {
        line.push(' ');
        if index > 0 && spec.name == "auth" {
            line.push_str("\"(redacted)\"");
            break;
        }
        line.push_str(&quoted(word));
    }

    for &link in &node.clients.monitors {
        node.clients.push(ctx, link, Reply::Status(line.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{CLIENT, Lab};
    use sim_core::Reply;

    #[test]
    fn monitor_shows_commands_and_redacts_auth() {
        let mut lab = Lab::formed(1, 0, 15_000);
        lab.run(3_000);
        let watcher = LinkId(1_000_051);
        assert_eq!(lab.ask_as(0, watcher, vec![b"MONITOR".to_vec()]), Reply::ok());
        let mut seen = Vec::new();
        for words in ["SET a \"b", "MULTI", "GET a", "EXEC", "CONFIG GET port", "AUTH me secret"] {
            lab.ask_as(0, CLIENT, sim_core::args(words.split(' ')));
            seen.extend(lab.replies.iter().filter(|(_, to, _)| *to == watcher).cloned());
        }
        let words = seen.iter().map(|(.., reply)| {
            let text = reply.as_ref().and_then(Reply::text).unwrap();
            text.split_once("] ").unwrap().1.to_owned()
        });
        let expected = [
            r#""SET" "a" "\"b""#,
            r#""MULTI""#,
            r#""GET" "a""#,
            r#""EXEC""#,
            r#""AUTH" "(redacted)""#,
        ];
        assert_eq!(words.collect::<Vec<_>>(), expected);
    }
}
