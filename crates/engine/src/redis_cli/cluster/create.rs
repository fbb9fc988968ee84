//! The `create` subcommand, which chooses the masters, assigns slots and replicas to them, and then
//! configures the nodes (cli §5).

use super::join::JOIN_DELAY;
use super::model::slot_number;
use super::{ClusterManager, ClusterMember, EarlyExit, Host, MemberIx, split_address};
use crate::redis_cli::cluster::check::{NodeList, succeeded};
use crate::redis_cli::host::Address;
use crate::redis_cli::release::CliTerms;
use sim_core::{Since, args, split_evenly};

const ALLOWS_FEW_MASTERS: Since = Since::valkey(8, 1);

const MASTERS_MIN: i64 = 3;

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `create host1:port1 ... hostN:portN`.
    pub(super) async fn create(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        for argument in arguments {
            self.add_candidate(argument).await?;
        }
        let replicas_per_master = self.options.replicas;
        let master_count = self.count_masters(replicas_per_master).await?;

        let noun = if self.release.has(ALLOWS_FEW_MASTERS) { "node(s)" } else { "nodes" };
        self.info(format_args!(
            ">>> Performing hash slots allocation on {} {noun}...\n",
            self.nodes.len()
        ));
        let interleaved = self.interleave_by_host();
        let (masters, replica_pool) = interleaved.split_at(master_count.min(interleaved.len()));
        self.assign_slots(masters);
        self.assign_replicas(masters, replica_pool, replicas_per_master);
        self.optimize_anti_affinity();

        self.show_nodes();
        if !self.options.yes && !self.confirm("Can I set the above configuration?").await {
            return Ok(());
        }
        self.apply().await
    }

    /// Connects to a node and checks that it can join a new cluster (cli §5.1).
    async fn add_candidate(&mut self, argument: &str) -> Result<(), EarlyExit> {
        let Some(address) = split_address(argument) else {
            let shown = argument.rsplit_once('@').map_or(argument, |(address, _)| address);
            return Err(self.fail_on_stderr(format!("Invalid address format: {shown}\n")));
        };
        let node = MemberIx(self.nodes.len());
        self.nodes.push(ClusterMember::new(address));
        self.connect(node).await?;
        self.check_can_join(node).await
    }

    /// Returns the number of masters to create. If there would be fewer than three, redis-cli
    /// fails, while valkey-cli 8.1 asks for confirmation (cli §5.2).
    async fn count_masters(&mut self, replicas: i32) -> Result<usize, EarlyExit> {
        let total = self.nodes.len();
        let shard_size = i64::from(replicas) + 1;
        let masters = (total as i64).checked_div(shard_size).unwrap_or(0);
        if masters >= MASTERS_MIN {
            return Ok(masters as usize);
        }

        if self.release.has(ALLOWS_FEW_MASTERS) {
            self.info(format_args!(
                "Requested to create a cluster with {masters} primaries and {replicas} replicas per \
                 primary.\n"
            ));
            let question = "Valkey cluster requires at least 3 primary nodes for automatic failover. \
                Are you sure?";
            let is_confirmed = masters > 0 && (self.options.yes || self.confirm(question).await);
            return if is_confirmed { Ok(masters as usize) } else { Err(EarlyExit::Failed) };
        }

        let required = MASTERS_MIN * shard_size;
        let CliTerms { server, master, .. } = self.terms;
        self.error(format_args!(
            "*** ERROR: Invalid configuration for cluster creation.\n\
             *** {server} Cluster requires at least 3 {master} nodes.\n\
             *** This is not possible with {total} nodes and {replicas} replicas per node."
        ));
        Err(self.fail(format_args!("\n*** At least {required} nodes are required.\n")))
    }

    /// Groups the nodes by host, in order of first appearance.
    pub(super) fn nodes_by_host(&self) -> Vec<Vec<MemberIx>> {
        let mut groups: Vec<Vec<MemberIx>> = Vec::new();
        for node in self.all_members() {
            let host = &self[node].address.host;
            match groups.iter_mut().find(|group| self[group[0]].address.host == *host) {
                Some(group) => group.push(node),
                None => groups.push(vec![node]),
            }
        }
        groups
    }

    /// Orders the nodes by taking one from each host in round-robin fashion (cli §5.3).
    fn interleave_by_host(&self) -> Vec<MemberIx> {
        let groups = self.nodes_by_host();
        let longest = groups.iter().map(Vec::len).max().unwrap_or(0);
        (0..longest)
            .flat_map(|round| groups.iter().filter_map(move |group| group.get(round).copied()))
            .collect()
    }

    /// Assigns a slot range to each master (cli §5.3).
    fn assign_slots(&mut self, masters: &[MemberIx]) {
        for (index, (range, &master)) in split_evenly(masters.len()).zip(masters).enumerate() {
            let first = *range.start();
            let last = *range.end();
            let master_word = self.terms.master_capitalized;
            self.print(format!("{master_word}[{index}] -> Slots {first} - {last}\n"));

            let member = &mut self[master];
            member.slot_count = last - first + 1;
            member.dirty = true;
            for slot in range.filter_map(slot_number) {
                member.slots.insert(slot);
            }
        }
    }

    /// Assigns the requested number of replicas to each master, then distributes any leftover nodes
    /// (cli §5.4).
    fn assign_replicas(&mut self, masters: &[MemberIx], pool: &[MemberIx], replicas: i32) {
        let mut pool = pool.to_vec();
        if !pool.is_empty() {
            pool.rotate_left(1);
        }
        for &master in masters {
            for _ in 0..replicas {
                self.assign_replica(&mut pool, master);
            }
        }
        if pool.is_empty() {
            return;
        }
        self.print("Adding extra replicas...\n");
        for &master in masters {
            self.assign_replica(&mut pool, master);
        }
    }

    /// Assigns one replica from the pool to `master`, preferring a node on a different host.
    fn assign_replica(&mut self, pool: &mut Vec<MemberIx>, master: MemberIx) {
        if pool.is_empty() {
            return;
        }
        let Address { host, .. } = &self[master].address;
        let on_other_host = pool.iter().position(|&node| self[node].address.host != *host);
        let replica = pool.remove(on_other_host.unwrap_or(0));
        let name = self[master].name.clone();
        self[replica].master = Some(name);
        self[replica].dirty = true;
        let line =
            format!("Adding replica {} to {}\n", self[replica].address, self[master].address);
        self.print(line);
    }

    /// Configures the nodes, joins them into a cluster and runs a final cluster check. The result
    /// of the check is ignored (cli §5.6).
    async fn apply(&mut self) -> Result<(), EarlyExit> {
        for node in self.all_members() {
            self.send_planned_config(node).await;
        }
        self.info(">>> Nodes configuration updated\n");

        self.info(">>> Assign a different config epoch to each node\n");
        for (node, epoch) in self.all_members().zip(1_u32..) {
            self.send(node, args(["cluster", "set-config-epoch", &epoch.to_string()])).await;
        }

        self.info(">>> Sending CLUSTER MEET messages to join the cluster\n");
        for node in self.all_members().skip(1) {
            self.meet_first(node).await?;
        }
        self.host.sleep(JOIN_DELAY).await;
        self.wait_for_join().await;

        // The replicas now know their masters, so CLUSTER REPLICATE can succeed.
        for node in self.all_members() {
            self.send_planned_config(node).await;
        }

        self.reload().await?;
        succeeded(self.check_cluster(NodeList::Shown).await).map(drop)
    }

    /// Sends the planned configuration to a node. `CLUSTER REPLICATE` fails if the replica does not
    /// know its master yet, in which case the replica stays dirty. The reply to `CLUSTER ADDSLOTS`
    /// is ignored.
    async fn send_planned_config(&mut self, node: MemberIx) {
        let member = &self[node];
        if !member.dirty {
            return;
        }
        if let Some(master) = &member.master {
            let command = args(["CLUSTER", "REPLICATE", master.as_str()]);
            let reply = self.send(node, command).await;
            self[node].dirty = reply.is_none_or(|reply| reply.error().is_some());
            return;
        }
        let mut command = args(["CLUSTER", "ADDSLOTS"]);
        // Send only `slot_count` slots. The set may be larger if the node already had slots before
        // `create` assigned any.
        let count = usize::try_from(member.slot_count).unwrap_or(0);
        command.extend(member.slots.iter().take(count).map(|slot| slot.to_string().into_bytes()));
        self.send(node, command).await;
        self[node].dirty = false;
    }

    async fn meet_first(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        let [host, port] = self.address_to_meet();
        let command = args(["cluster", "meet", &host, &port]);
        match self.send(node, command).await {
            None => Err(self.fail_on_stderr("Failed to send CLUSTER MEET command.\n")),
            reply => self.check_reply(node, reply).map(drop),
        }
    }
}
