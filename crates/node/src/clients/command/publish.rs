//! Pub/sub commands, such as PUBLISH and SUBSCRIBE (§4.7).

use crate::clients::command::{CommandCall, CommandOutcome, ControlResult, Spec, client_state};
use crate::clients::pubsub::{self, Subscribers};
use sim_core::resp3::Reply;
use sim_core::text::glob;
use sim_store::commands::CommandResult;
use sim_store::commands::error::keyword;

/// Returns true if a RESP2 client may run this command in subscriber mode.
pub(super) fn is_allowed_in_subscriber_mode(spec: &Spec) -> bool {
    matches!(
        spec.name,
        "ping"
            | "subscribe"
            | "unsubscribe"
            | "psubscribe"
            | "punsubscribe"
            | "ssubscribe"
            | "sunsubscribe"
            | "reset"
    )
}

/// Builds a subscribe or unsubscribe confirmation with the client's current subscription count.
fn confirmation(call: &mut CommandCall<'_, '_>, kind: &str, name: Option<&[u8]>) -> Reply {
    confirmation_reply(kind, name, client_state(call.node, call.client, call.ctx).subscriptions())
}

pub(super) fn confirmation_reply(kind: &str, name: Option<&[u8]>, count: usize) -> Reply {
    let name = name.map_or(Reply::Nil, Reply::bulk);
    Reply::Push(vec![Reply::bulk(kind), name, Reply::Int(count as i64)])
}

/// Implements `SUBSCRIBE channel [channel …]`.
pub(super) fn subscribe(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let mut replies = Vec::new();
    for channel in &call.args[1..] {
        if client_state(call.node, call.client, call.ctx).channels.insert(channel.clone()) {
            let channels = &mut call.node.clients.subscriptions.channels;
            pubsub::add(channels, channel, call.client);
        }
        replies.push(confirmation(call, "subscribe", Some(channel)));
    }
    Ok(CommandOutcome::Replies(replies))
}

/// Implements `PSUBSCRIBE pattern [pattern …]`.
pub(super) fn psubscribe(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let mut replies = Vec::new();
    for pattern in &call.args[1..] {
        let patterns = &mut client_state(call.node, call.client, call.ctx).patterns;
        if !patterns.contains(pattern) {
            patterns.push(pattern.clone());
            let patterns = &mut call.node.clients.subscriptions.patterns;
            pubsub::add(patterns, pattern, call.client);
        }
        replies.push(confirmation(call, "psubscribe", Some(pattern)));
    }
    Ok(CommandOutcome::Replies(replies))
}

/// Implements `UNSUBSCRIBE [channel …]`.
pub(super) fn unsubscribe(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let channels: Vec<Vec<u8>> = match &call.args[1..] {
        [] => client_state(call.node, call.client, call.ctx).channels.iter().cloned().collect(),
        channels => channels.to_vec(),
    };
    let mut replies = Vec::new();
    for channel in &channels {
        client_state(call.node, call.client, call.ctx).channels.remove(channel);
        pubsub::remove(&mut call.node.clients.subscriptions.channels, channel, call.client);
        replies.push(confirmation(call, "unsubscribe", Some(channel)));
    }
    if replies.is_empty() {
        replies.push(confirmation(call, "unsubscribe", None));
    }
    Ok(CommandOutcome::Replies(replies))
}

/// Implements `PUNSUBSCRIBE [pattern …]`.
pub(super) fn punsubscribe(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let patterns = match &call.args[1..] {
        [] => client_state(call.node, call.client, call.ctx).patterns.clone(),
        patterns => patterns.to_vec(),
    };
    let mut replies = Vec::new();
    for pattern in &patterns {
        client_state(call.node, call.client, call.ctx).patterns.retain(|other| other != pattern);
        pubsub::remove(&mut call.node.clients.subscriptions.patterns, pattern, call.client);
        replies.push(confirmation(call, "punsubscribe", Some(pattern)));
    }
    if replies.is_empty() {
        replies.push(confirmation(call, "punsubscribe", None));
    }
    Ok(CommandOutcome::Replies(replies))
}

/// Implements PUBLISH. The message is broadcast on the cluster bus or, in standalone mode, sent to
/// the replicas. The reply only counts local subscribers (§4.7).
pub(super) fn publish(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let channel = call.arg(1);
    let message = call.arg(2);
    let receivers = call.node.deliver(call.ctx, channel, message);
    if call.node.in_cluster_mode() {
        call.node.with_bus(call.ctx, |bus, ctx| bus.broadcast_publish(ctx, channel, message));
    } else {
        call.node.propagate_to_replicas(call.ctx, call.args.to_vec());
    }
    Ok(Reply::Int(receivers as i64))
}

/// Implements PUBSUB CHANNELS, NUMSUB, NUMPAT and, since Redis 7.0, SHARDCHANNELS and SHARDNUMSUB.
pub(super) fn pubsub(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.is_from_later_release() {
        return Err(call.unknown_subcommand());
    }

    let subscriptions = &call.node.clients.subscriptions;
    let arguments = &call.args[2..];
    match (keyword(call.arg(1)).as_str(), arguments.len()) {
        ("help", 0) => Ok(call.help()),
        ("channels", 0 | 1) => Ok(matching_channels(&subscriptions.channels, arguments)),
        ("shardchannels", 0 | 1) => Ok(matching_channels(&subscriptions.shard_channels, arguments)),
        ("channels" | "shardchannels", _) => Err(call.subcommand_syntax_error()),
        ("numsub", _) => Ok(subscriber_counts(&subscriptions.channels, arguments)),
        ("shardnumsub", _) => Ok(subscriber_counts(&subscriptions.shard_channels, arguments)),
        ("numpat", 0) => Ok(Reply::Int(subscriptions.patterns.len() as i64)),
        _ => Err(call.unknown_subcommand()),
    }
}

fn matching_channels(channels: &Subscribers, pattern: &[Vec<u8>]) -> Reply {
    let pattern = pattern.first().map_or(b"*".as_slice(), Vec::as_slice);
    let matching = channels.keys().filter(|channel| glob::matches(pattern, channel));
    Reply::Array(matching.map(Reply::bulk).collect())
}

/// Returns each channel name followed by its subscriber count.
fn subscriber_counts(channels: &Subscribers, names: &[Vec<u8>]) -> Reply {
    let counts = names.iter().flat_map(|name| {
        let count = channels.get(name).map_or(0, Vec::len);
        [Reply::bulk(name), Reply::Int(count as i64)]
    });
    Reply::Array(counts.collect())
}
