//! The `add-node` subcommand, which adds a master or, with `--cluster-slave`, a replica (cli §6).

use super::check::NodeList;
use super::join::JOIN_DELAY;
use super::{ClusterManager, ClusterMember, ENTRY_NODE, EarlyExit, Host, MemberIx};
use sim_core::{Reply, Since, args};

const COPIES_FUNCTIONS: Since = Since::redis(7, 0);

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `add-node new_host:new_port existing_host:existing_port`.
    pub(super) async fn add_node(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        let existing = self.address_argument(&arguments[1..])?;
        let new = self.address_argument(&arguments[..1])?;
        self.info(format_args!(">>> Adding node {new} to cluster {existing}\n"));
        self.load(existing).await?;
        self.check_cluster(NodeList::Shown).await?;
        let master = if self.options.slave { Some(self.master_of_new_replica()?) } else { None };

        let node = MemberIx(self.nodes.len());
        self.nodes.push(ClusterMember::new(new.clone()));
        if self.connect(node).await.is_err() {
            return Err(self.fail(format_args!("[ERR] Sorry, can't connect to node {new}\n")));
        }
        self.check_can_join(node).await?;
        if self.release.has(COPIES_FUNCTIONS) && master.is_none() {
            self.copy_functions(node).await?;
        }

        self.info(format_args!(
            ">>> Send CLUSTER MEET to node {new} to make it join the cluster.\n"
        ));
        let [host, port] = self.address_to_meet();
        self.send_checked(node, args(["CLUSTER", "MEET", &host, &port])).await?;
        if let Some(master) = master {
            self.make_replica(node, master).await?;
        }
        self.success("[OK] New node added correctly.\n");
        Ok(())
    }

    /// Returns the node named by `--cluster-master-id`, even if it is not a master. Defaults to the
    /// master with the fewest replicas.
    fn master_of_new_replica(&mut self) -> Result<MemberIx, EarlyExit> {
        if let Some(id) = &self.options.master_id {
            return self.by_name(id).ok_or_else(|| {
                self.fail(format_args!("[ERR] No such {} ID {id}\n", self.terms.master))
            });
        }
        let master = self.master_with_least_replicas().ok_or(EarlyExit::Failed)?;
        let line =
            format!("Automatically selected {} {}\n", self.terms.master, self[master].address);
        self.print(line);
        Ok(master)
    }

    /// Copies the cluster's functions to a new master. Replicas receive them through replication.
    async fn copy_functions(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        self.info(">>> Getting functions from cluster\n");
        let functions = match self.send(ENTRY_NODE, args(["FUNCTION", "DUMP"])).await {
            Some(Reply::Bulk(functions)) => functions,
            other => {
                let error = error_of(other.as_ref());
                let server = self.terms.server;
                self.info(format_args!(
                    ">>> Failed retrieving Functions from the cluster, skip this step as {server} \
                     version do not support function command (error = '{error}')\n"
                ));
                return Ok(());
            }
        };

        self.require_no_functions(node).await?;
        self.restore_functions(node, functions).await
    }

    async fn require_no_functions(&mut self, node: MemberIx) -> Result<(), EarlyExit> {
        let address = self[node].address.clone();
        self.info(format_args!(
            ">>> Send FUNCTION LIST to {address} to verify there is no functions in it\n"
        ));
        match self.send(node, args(["FUNCTION", "LIST"])).await {
            Some(Reply::Array(libraries)) if libraries.is_empty() => Ok(()),
            Some(Reply::Array(_)) => Err(self.fail(
                ">>> New node already contains functions and can not be added to the cluster. Use \
                     FUNCTION FLUSH and try again.\r\n",
            )),
            other => {
                let error = error_of(other.as_ref());
                Err(self.fail(format_args!(">>> Failed on CLUSTER LIST (error = '{error}')\r\n")))
            }
        }
    }

    async fn restore_functions(
        &mut self,
        node: MemberIx,
        functions: Vec<u8>,
    ) -> Result<(), EarlyExit> {
        let address = self[node].address.clone();
        self.info(format_args!(">>> Send FUNCTION RESTORE to {address}\n"));
        let mut restore = args(["FUNCTION", "RESTORE"]);
        restore.push(functions);
        match self.send(node, restore).await {
            Some(reply) if reply.error().is_none() => Ok(()),
            other => {
                let error = error_of(other.as_ref());
                Err(self.fail(format_args!(
                    ">>> Failed loading functions to the new node (error = '{error}')\r\n"
                )))
            }
        }
    }

    async fn make_replica(&mut self, node: MemberIx, master: MemberIx) -> Result<(), EarlyExit> {
        self.host.sleep(JOIN_DELAY).await;
        self.wait_for_join().await;

        let address = self[master].address.clone();
        let name = self[master].name.to_string();
        self.info(format_args!(">>> Configure node as replica of {address}.\n"));
        self.send_checked(node, args(["CLUSTER", "REPLICATE", &name])).await.map(drop)
    }
}

fn error_of(reply: Option<&Reply>) -> &str {
    reply.and_then(Reply::error).unwrap_or("NULL reply")
}
