//! Discovery of the cluster from a single entry node (cli §3.1-cli §3.3).

use super::model::{ClusterMember, NodesLine, nodes_lines};
use super::{ClusterManager, ENTRY_NODE, EarlyExit, Host, MemberIx, split_address};
use crate::redis_cli::host::Address;
use sim_core::{Reply, args};

impl<H: Host> ClusterManager<'_, H> {
    /// Loads the cluster from the address given on the command line.
    pub(super) async fn load_argument(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        let address = self.address_argument(arguments)?;
        self.load(address).await
    }

    /// Builds the node list from the entry node's `CLUSTER NODES` output.
    pub(super) async fn load(&mut self, entry: Address) -> Result<(), EarlyExit> {
        self.nodes = vec![ClusterMember::new(entry)];
        self.connect(ENTRY_NODE).await?;
        self.load_from_entry_node().await
    }

    /// Reloads the cluster, reusing the connection to the first node (cli §5.6 step 9).
    pub(super) async fn reload(&mut self) -> Result<(), EarlyExit> {
        for connection in self.nodes.iter().skip(1).filter_map(|node| node.connection) {
            self.host.close(connection);
        }
        self.nodes.truncate(1);
        self.load_from_entry_node().await
    }

    async fn load_from_entry_node(&mut self) -> Result<(), EarlyExit> {
        self.require_cluster_mode(ENTRY_NODE).await?;
        let reply = self.send_checked(ENTRY_NODE, args(["CLUSTER", "NODES"])).await?;
        for friend in self.read_entry_listing(text_of(&reply))? {
            self.load_friend(friend).await;
        }
        self.count_replicas();
        Ok(())
    }

    /// Connects to a node and authenticates (cli §3.1).
    pub(super) async fn connect(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        let address = self[node].address.clone();
        let connection = match self.host.connect(&address).await {
            Ok(connection) => connection,
            Err(error) => {
                return Err(self.fail_on_stderr(format!(
                    "Could not connect to {} at {address}: {error}\n",
                    self.terms.server
                )));
            }
        };
        self[node].connection = Some(connection);
        if let Some(command) = self.credentials.auth_command() {
            self.send_checked(node, command).await?;
        }
        Ok(())
    }

    /// Parses the entry node's `CLUSTER NODES` output and returns its peers, which redis-cli calls
    /// "friends".
    fn read_entry_listing(&mut self, text: &str) -> Result<Vec<ClusterMember>, EarlyExit> {
        let mut friends = Vec::new();
        for line in nodes_lines(text) {
            if line.is_myself() {
                self.apply_own_line(ENTRY_NODE, &line);
                continue;
            }
            let Some(address) = split_address(line.address) else {
                return Err(self.fail_on_stderr("Error: invalid CLUSTER NODES reply\n"));
            };
            let mut friend = ClusterMember::new(address);
            if self.keep_unreachable {
                friend.apply_peer_view(&line);
            }
            friend.apply_identity(&line);
            friends.push(friend);
        }
        Ok(friends)
    }

    fn apply_own_line(&mut self, node: MemberIx, line: &NodesLine<'_>) {
        self[node].apply_slots(line);
        self[node].apply_identity(line);
    }

    /// Connects to a peer and loads the state that it reports for itself. Unusable peers are
    /// dropped from the list (cli §3.3).
    async fn load_friend(&mut self, friend: ClusterMember) {
        let node = MemberIx(self.nodes.len());
        self.nodes.push(friend);
        let loaded = self.query_friend(node).await;
        if loaded.is_ok() {
            return;
        }

        if !self[node].flags.slave {
            self.unreachable_masters += 1;
        }
        if self.keep_unreachable {
            return;
        }
        if let Some(connection) = self[node].connection {
            self.host.close(connection);
        }
        self.nodes.pop();
    }

    async fn query_friend(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        let Address { host, port } = &self[node].address;
        if host.is_empty() || *port == 0 {
            return Err(EarlyExit::Failed);
        }
        self.connect(node).await?;
        let reply = self.send(node, args(["CLUSTER", "NODES"])).await;
        let Some(reply) = reply.filter(|reply| reply.error().is_none()) else {
            let address = self[node].address.clone();
            return Err(self.fail(format_args!("[ERR] Unable to load info for node {address}\n")));
        };
        self.read_own_line(node, text_of(&reply));
        let flags = self[node].flags;
        if flags.noaddr || flags.disconnected || flags.fail {
            Err(EarlyExit::Failed)
        } else {
            Ok(())
        }
    }

    /// Updates a node from the `myself` line of its `CLUSTER NODES` output. The other lines are
    /// ignored.
    pub(super) fn read_own_line(&mut self, node: MemberIx, text: &str) {
        if let Some(line) = nodes_lines(text).find(NodesLine::is_myself) {
            self.apply_own_line(node, &line);
        }
    }

    fn count_replicas(&mut self) {
        for node in self.all_members() {
            let Some(master) = self[node].master.clone() else { continue };
            match self.by_name(master.as_str()) {
                Some(master) => self[master].replica_count += 1,
                None => {
                    let address = self[node].address.clone();
                    self.warn(format_args!(
                        "*** WARNING: {address} claims to be {} of unknown node ID {master}.\n",
                        self.terms.replica
                    ));
                }
            }
        }
    }
}

/// Returns the text of a reply, or an empty string if it is not a string reply.
pub(super) fn text_of(reply: &Reply) -> &str {
    reply.text().unwrap_or_default()
}
