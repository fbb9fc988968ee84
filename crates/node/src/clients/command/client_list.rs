//! CLIENT LIST, CLIENT INFO and CLIENT KILL, covering client, replica and master connections.

use crate::Node;
use crate::clients::client::Client;
use crate::clients::command::client_filter::{ClientFilter, SHARES_FILTERS, SkipMe};
pub(crate) use crate::clients::command::client_line::{ClientLine, PeerKind};
use crate::clients::command::{CommandCall, CommandError, CommandOutcome, ControlResult};
use crate::effect::{Effect, LinkId};
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;
use sim_store::commands::error::{is_keyword, parse_integer};

/// Returns a plausible source port for a connection. The simulated network has no source ports, so
/// this is derived from the link ID.
pub(crate) fn ephemeral_port(link: LinkId) -> usize {
    /// The start of Linux's default ephemeral port range.
    const FIRST_EPHEMERAL_PORT: usize = 32_768;
    const EPHEMERAL_PORT_COUNT: usize = 28_232;
    FIRST_EPHEMERAL_PORT + link.connection() % EPHEMERAL_PORT_COUNT
}

/// Returns a client's address, using its real port if it has one.
pub(crate) fn client_address(node: &Node, link: LinkId) -> String {
    let known = node.clients.source_ports.get(&link).map(|port| usize::from(*port));
    format!("127.0.0.1:{}", known.unwrap_or_else(|| ephemeral_port(link)))
}

/// Returns all connections, oldest first.
fn lines(node: &Node) -> Vec<ClientLine<'_>> {
    let clients = node.clients.iter().map(|(link, client)| client_entry(node, link, client));
    let mut lines: Vec<ClientLine<'_>> = clients.chain(node.replication_lines()).collect();
    lines.sort_by_key(|line| line.registration.id);
    lines
}

pub(crate) fn own_address(node: &Node) -> String {
    format!("{}:{}", node.process.ip, node.config.port)
}

fn client_entry<'n>(node: &Node, link: LinkId, client: &'n Client) -> ClientLine<'n> {
    let kind = if node.replication.replica(link).is_some() {
        PeerKind::Replica
    } else if client.is_subscribed() {
        PeerKind::Pubsub
    } else {
        PeerKind::Normal
    };
    ClientLine {
        link,
        kind,
        registration: client.registration,
        last_seen: client.last_seen,
        address: client_address(node, link),
        local_address: own_address(node),
        is_blocked: client.block.is_some(),
        queued: client.transaction.as_ref().map(|transaction| transaction.queue.len()),
        client: Some(client),
    }
}

fn format_list(call: &CommandCall<'_, '_>, wanted: impl Fn(&ClientLine<'_>) -> bool) -> String {
    let now = call.ctx.now.secs();
    let release = call.node.config.version.release();
    let wanted = lines(call.node).into_iter().filter(wanted);
    wanted.map(|line| line.describe(now, release)).collect()
}

fn describe_all(call: &CommandCall<'_, '_>, wanted: impl Fn(&ClientLine<'_>) -> bool) -> Reply {
    Reply::verbatim(format_list(call, wanted))
}

/// Returns the CLIENT LIST line of the calling client.
pub(super) fn own_line(call: &CommandCall<'_, '_>) -> String {
    format_list(call, |line| line.link == call.client)
}

pub(super) fn line_of(node: &Node, link: LinkId, now: i64) -> String {
    let client = node.clients.get(link).map(|client| client_entry(node, link, client));
    client.map_or_else(String::new, |line| line.describe(now, node.config.version.release()))
}

/// Implements CLIENT LIST. Redis accepts only one filter, TYPE or ID.
pub(super) fn list(call: &CommandCall<'_, '_>) -> CommandResult {
    let options = &call.args[2..];
    if options.is_empty() {
        return Ok(describe_all(call, |_| true));
    }
    if SHARES_FILTERS.is_in(call.release()) {
        let filter = ClientFilter::parse(call, SkipMe::No)?;
        return Ok(describe_all(call, |line| filter.matches(line, call.client)));
    }

    match options {
        [keyword, kind] if is_keyword(keyword, "type") => {
            let kind = PeerKind::parse(kind, call.release())?;
            Ok(describe_all(call, |line| line.kind == kind))
        }
        [keyword, ids @ ..] if is_keyword(keyword, "id") && !ids.is_empty() => {
            let ids: Vec<i64> = ids
                .iter()
                .map(|id| parse_integer(id).map_err(|_| CommandError::err("Invalid client ID")))
                .collect::<Result<_, _>>()?;
            Ok(describe_all(call, |line| ids.contains(&(line.registration.id as i64))))
        }
        _ => Err(CommandError::SYNTAX),
    }
}

/// Implements both forms of CLIENT KILL: a single address, or a list of filters.
pub(super) fn kill(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let options = &call.args[2..];
    let filter = match options {
        [] => return Err(CommandError::SYNTAX),
        [address] => ClientFilter::for_address(address),
        _ => ClientFilter::parse(call, SkipMe::Yes)?,
    };
    let targets: Vec<KillTarget> = lines(call.node)
        .iter()
        .filter(|line| filter.matches(line, call.client))
        .map(KillTarget::new)
        .collect();

    // The caller's connection stays open until it has received the reply.
    let mut kills_caller = false;
    for target in &targets {
        if target.link == call.client {
            kills_caller = true;
        } else {
            target.close(call);
        }
    }

    let uses_filters = options.len() > 1;
    let reply = if uses_filters {
        Reply::Int(targets.len() as i64)
    } else if targets.is_empty() {
        CommandError::err("No such client").into()
    } else {
        Reply::ok()
    };
    if kills_caller {
        Ok(CommandOutcome::ReplyAndClose(reply))
    } else {
        Ok(CommandOutcome::Reply(reply))
    }
}

/// A connection that CLIENT KILL has selected.
struct KillTarget {
    link: LinkId,
    kind: PeerKind,
    /// False for a replication link.
    is_client: bool,
}

impl KillTarget {
    fn new(line: &ClientLine<'_>) -> KillTarget {
        KillTarget { link: line.link, kind: line.kind, is_client: line.client.is_some() }
    }

    fn close(&self, call: &mut CommandCall<'_, '_>) {
        if self.kind == PeerKind::Master {
            call.node.drop_master(call.ctx);
        } else if self.is_client {
            call.node.clients.remove(self.link);
            call.node.handle_replica_closed(call.ctx, self.link);
            call.ctx.out.effects.push(Effect::CloseClient(self.link));
        } else if call.node.slot_migration.has_link(self.link) {
            call.node.kill_migration_link(call.ctx, self.link);
        } else {
            call.node.drop_replica(call.ctx, self.link);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::lab::{CLIENT, Lab};
    use sim_core::Reply;

    /// Returns a master and a synced replica, each with one client.
    fn replicated() -> Lab {
        let mut lab = Lab::formed(1, 1, 15_000);
        for node in 0..2 {
            assert_eq!(lab.ask(node, "PING"), Reply::Status("PONG".to_owned()));
        }
        lab.run_until(10_000, |lab| lab.node(1).replication.upstream.is_connected());
        lab.run(1_500);
        lab
    }

    fn list(lab: &mut Lab, node: usize, how: &str) -> Vec<String> {
        let reply = lab.ask(node, &format!("CLIENT LIST{how}"));
        reply.text().unwrap().lines().map(str::to_owned).collect()
    }

    fn field<'l>(line: &'l str, name: &str) -> &'l str {
        let found = line.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
        found.unwrap_or_else(|| panic!("{name}: {line}"))
    }

    #[test]
    fn both_ends_of_a_replication_link_are_listed() {
        let mut lab = replicated();
        let (at_master, at_replica) = (list(&mut lab, 0, ""), list(&mut lab, 1, ""));
        assert_eq!((at_master.len(), at_replica.len()), (2, 2));
        let fields = |line: &str| ["flags", "cmd", "user"].map(|name| field(line, name).to_owned());
        let replica = list(&mut lab, 0, " TYPE replica").remove(0);
        assert_eq!(fields(&replica), ["S", "replconf", "default"]);
        let master = list(&mut lab, 1, " TYPE master").remove(0);
        assert_eq!(fields(&master), ["M", "NULL", "(superuser)"]);
        assert_eq!(field(&replica, "addr"), field(&master, "laddr"));
        assert_eq!(field(&replica, "laddr"), "10.0.0.1:7000");
        assert_eq!(field(&master, "addr"), "10.0.0.1:7000");
        for (node, kind) in [(0, "master"), (1, "slave"), (0, "pubsub")] {
            assert!(list(&mut lab, node, &format!(" TYPE {kind}")).is_empty(), "{kind}");
        }
        for node in 0..2 {
            let normal = list(&mut lab, node, " TYPE normal");
            assert_eq!(fields(&normal[0]), ["N", "client", "default"]);
            assert_eq!(normal.len(), 1);
        }
    }

    #[test]
    fn master_link_shows_last_replicated_command() {
        let mut lab = replicated();
        // Wait out the delay before a newly started master serves its slots.
        lab.run(3_000);
        assert_eq!(lab.ask(0, "SET key value"), Reply::ok());
        assert_eq!(field(&list(&mut lab, 1, " TYPE master")[0], "cmd"), "set");
    }

    #[test]
    fn the_protocol_of_a_client_is_listed() {
        let mut lab = Lab::formed(1, 0, 15_000);
        lab.set_version(sim_core::Version::named("redis-7.0").unwrap());
        for protocol in ["3", "2"] {
            lab.ask(0, &format!("HELLO {protocol}"));
            assert_eq!(field(&list(&mut lab, 0, "")[0], "resp"), protocol);
        }
    }

    #[test]
    fn the_first_client_has_the_id_3() {
        let mut lab = Lab::alone(1);
        assert_eq!(lab.ask(0, "CLIENT ID"), Reply::Int(3));
        assert_eq!(list(&mut lab, 0, " ID 3 4").len(), 1);
    }

    #[test]
    fn a_replication_link_is_killed_by_its_address_or_id() {
        let mut lab = replicated();
        for (node, kind) in [(0, "replica"), (1, "master")] {
            let line = list(&mut lab, node, &format!(" TYPE {kind}")).remove(0);
            let kill = format!("CLIENT KILL {}", field(&line, "addr"));
            let before = lab.node(0).server.stats.sync_partial;
            assert_eq!(lab.ask(node, &kill), Reply::ok(), "{kind}");
            assert_eq!(lab.node(0).server.stats.sync_partial, before + 1, "the replica reconnects");
            let line = list(&mut lab, node, &format!(" TYPE {kind}")).remove(0);
            let kill = format!("CLIENT KILL ID {}", field(&line, "id"));
            assert_eq!(lab.ask(node, &kill), Reply::Int(1), "{kind}");
            assert_eq!(lab.node(0).server.stats.sync_partial, before + 2, "the replica reconnects");
        }
        let kill = "CLIENT KILL USER default LADDR 10.0.0.2:7000";
        assert_eq!(lab.ask(1, kill), Reply::Int(0), "the master link has no user");
    }

    #[test]
    fn master_link_keeps_its_id_after_partial_resync() {
        let mut lab = replicated();
        let id = |lab: &mut Lab| {
            let line = list(lab, 1, " TYPE master").remove(0);
            field(&line, "id").to_owned()
        };
        let before = id(&mut lab);
        lab.act(1, |node, ctx| node.drop_master(ctx));
        assert_eq!(id(&mut lab), before);
        let info = lab.ask_as(1, CLIENT, vec![b"CLIENT".to_vec(), b"INFO".to_vec()]);
        assert!(info.text().unwrap().contains(" flags=N "));
    }
}
