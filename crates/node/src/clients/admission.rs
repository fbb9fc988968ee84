//! Enforces `maxclients` for new client and replica connections (§1.2), and `timeout` for idle
//! clients.
//!
//! Each known peer counts as two connections towards the limit, even if its bus links are down. Bus
//! links themselves are never rejected.

use crate::Node;
use crate::clients::command;
use crate::clients::output::ReplyKind;
use crate::effect::{Ctx, Effect, LinkEnd, LinkId};
use crate::wire::replication::ReplMessage;
use sim_core::resp3::Reply;
use sim_core::text::Level;

/// The error sent to a client that exceeds `maxclients` in cluster mode.
const MAXCLIENTS_CLUSTER_ERROR: &str = "ERR max number of clients + cluster connections reached";
/// The `maxclients` error in standalone mode.
const MAXCLIENTS_ERROR: &str = "ERR max number of clients reached";

impl Node {
    /// Returns the number of client connections, including replicas and the link to the master.
    fn client_connections(&self) -> usize {
        let replication = &self.replication;
        let replicas = replication.replicas.iter().filter(|replica| !replica.is_client).count();
        let master = usize::from(replication.upstream.is_connected());
        self.clients.len() + replication.pending_replicas.len() + replicas + master
    }

    /// Returns the number of client connections, excluding replicas.
    pub(crate) fn connected_clients(&self) -> usize {
        self.client_connections() - self.replication.replicas.len()
    }

    /// Returns the number of bus links that count towards `maxclients`.
    pub(crate) fn cluster_connections(&self) -> usize {
        2 * self.bus.table.len().saturating_sub(1)
    }

    /// Returns true if `maxclients` allows another connection. Also updates the connection
    /// statistics.
    fn admit_connection(&mut self) -> bool {
        let taken = self.client_connections() + self.cluster_connections();
        if taken >= self.config.maxclients as usize {
            self.server.stats.refused_connections += 1;
            return false;
        }
        self.server.stats.connections += 1;
        true
    }

    fn maxclients_error(&self) -> &'static str {
        if self.in_cluster_mode() { MAXCLIENTS_CLUSTER_ERROR } else { MAXCLIENTS_ERROR }
    }

    pub(crate) fn client_accepted(&mut self, ctx: &mut Ctx<'_>, client: LinkId) {
        if self.is_log_enabled(ctx, Level::Verbose) {
            let address = command::client_address(self, client);
            self.log(ctx, Level::Verbose, format_args!("Accepted {address}"));
        }
        if self.admit_connection() {
            self.clients.get_or_insert(client, ctx.now.secs());
        } else {
            self.clients.send(
                ctx,
                client,
                Reply::Error(self.maxclients_error().to_owned()),
                ReplyKind::Final,
            );
            ctx.out.effects.push(Effect::CloseClient(client));
        }
    }

    /// Closes the clients that have been idle for longer than `timeout`, except for those that are
    /// waiting for the server to send something.
    pub(crate) fn close_idle_clients(&mut self, ctx: &mut Ctx<'_>) {
        let now = ctx.now.secs();
        let idle = self.clients.iter().filter(|(link, client)| {
            now - client.last_seen > self.config.idle_timeout
                && client.block.is_none()
                && !client.is_subscribed()
                && !client.monitors
                && self.replication.replica(*link).is_none()
        });
        for link in idle.map(|(link, _)| link).collect::<Vec<_>>() {
            self.log(ctx, Level::Verbose, format_args!("Closing idle client"));
            self.clients.remove(link);
            ctx.out.effects.push(Effect::CloseClient(link));
        }
    }

    /// Accepts or rejects an incoming replication connection.
    pub(crate) fn replica_accepted(&mut self, ctx: &mut Ctx<'_>, end: LinkEnd) {
        let text = format_args!("Accepted {}:{}", end.remote_ip, command::ephemeral_port(end.id));
        self.log(ctx, Level::Verbose, text);
        if self.admit_connection() {
            let registration = self.clients.register(ctx.now.secs());
            self.replication.add_pending_replica(end, registration);
        } else {
            ctx.out
                .effects
                .push(Effect::ReplSend(end.id, ReplMessage::Error(self.maxclients_error())));
            ctx.out.effects.push(Effect::ReplClose(end.id));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MAXCLIENTS_CLUSTER_ERROR;
    use crate::effect::{Input, LinkId};
    use crate::lab::{CLIENT, Lab};
    use sim_core::Reply;
    use sim_core::text::Level;

    const OTHER: LinkId = LinkId(1_000_011);

    fn accept(lab: &mut Lab, client: LinkId) -> Vec<Option<Reply>> {
        lab.replies.clear();
        lab.input(0, Input::ClientAccepted(client));
        lab.replies.drain(..).map(|(.., reply)| reply).collect()
    }

    #[test]
    fn client_over_maxclients_is_rejected_1_2() {
        let mut lab = Lab::alone(1);
        assert_eq!(lab.ask(0, "CONFIG SET maxclients 2"), Reply::ok());
        assert_eq!(accept(&mut lab, OTHER), []);
        let refused = [Some(Reply::Error(MAXCLIENTS_CLUSTER_ERROR.to_owned())), None];
        assert_eq!(accept(&mut lab, LinkId(1_000_021)), refused);
        lab.input(0, Input::ClientClosed(OTHER));
        assert_eq!(accept(&mut lab, LinkId(1_000_031)), []);
        let info = lab.ask(0, "INFO");
        for line in ["maxclients:2", "rejected_connections:1", "total_connections_received:3"] {
            assert!(info.text().unwrap().contains(&format!("\r\n{line}\r\n")), "{line}");
        }
    }

    #[test]
    fn bus_links_count_but_are_never_rejected() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.ask(0, "CONFIG SET maxclients 5");
        assert_eq!(lab.node(0).cluster_connections(), 4);
        assert_eq!(
            accept(&mut lab, OTHER).len(),
            2,
            "four bus links and one client reach the limit"
        );
        lab.ask(0, "CONFIG SET maxclients 1");
        lab.kill(1);
        lab.boot(1);
        lab.run(3_000);
        assert!(lab.line(1, 0).contains(" connected"));
        assert_eq!(lab.ask_as(0, CLIENT, vec![b"PING".to_vec()]), Reply::Status("PONG".into()));
    }

    #[test]
    fn connections_are_logged_at_verbose_level() {
        let mut lab = Lab::alone(1);
        lab.record_debug_lines();
        lab.ask(0, "CONFIG SET loglevel debug");
        lab.node(0).keys.insert_string(b"{b}1", b"v");
        lab.clear_records();
        accept(&mut lab, OTHER);
        lab.input(0, Input::ClientClosed(OTHER));
        lab.run(5_000);
        let logged = |level| {
            let own = lab.lines.iter().filter(|line| line.level == level);
            own.map(|line| line.text.clone()).collect::<Vec<_>>()
        };
        let [accepted, closed, keys] = &logged(Level::Verbose)[..] else {
            panic!("{:?}", lab.lines)
        };
        assert!(accepted.starts_with("Accepted 127.0.0.1:"), "{accepted}");
        assert_eq!(closed, "Client closed connection");
        assert_eq!(keys, "DB 0: 1 keys (0 volatile) in 4 slots HT.");
        let clients = "1 clients connected (0 replicas), 2624069 bytes in use".to_owned();
        assert!(logged(Level::Debug).contains(&clients));
    }

    #[test]
    fn a_replica_counts_and_may_be_refused() {
        let mut lab = Lab::formed(1, 1, 15_000);
        lab.run_until(10_000, |lab| lab.node(1).replication.upstream.is_connected());
        lab.ask(1, "PING");
        assert_eq!(lab.node(0).client_connections(), 1);
        assert_eq!((lab.node(0).connected_clients(), lab.node(1).connected_clients()), (0, 2));
        lab.ask(0, "CONFIG SET maxclients 3");
        lab.node(0).replication.replicas.clear();
        lab.act(1, |node, ctx| node.drop_master(ctx));
        assert!(
            lab.logged(
                1,
                &format!("Error reply to PING from master: '-{MAXCLIENTS_CLUSTER_ERROR}'")
            )
        );
        assert!(!lab.node(1).replication.upstream.is_connected());
        lab.ask(0, "CONFIG SET maxclients 10");
        lab.run_until(10_000, |lab| lab.node(1).replication.upstream.is_connected());
    }
}
