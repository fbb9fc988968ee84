//! The `del-node` subcommand, which removes a node from the cluster with `CLUSTER FORGET` and then
//! resets it (cli §7).

use super::{ClusterManager, EarlyExit, Host, MemberIx};
use sim_core::args;

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `del-node host:port node_id`.
    pub(super) async fn del_node(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        let address = self.address_argument(&arguments[..1])?;
        let id = &arguments[1];
        self.info(format_args!(">>> Removing node {id} from cluster {address}\n"));
        self.load(address).await?;

        let Some(removed) = self.by_name(id) else {
            return Err(self.fail(format_args!("[ERR] No such node ID {id}\n")));
        };
        if self[removed].slot_count != 0 {
            let address = self[removed].address.clone();
            return Err(self.fail(format_args!(
                "[ERR] Node {address} is not empty! Reshard data away and try again.\n"
            )));
        }

        self.forget_everywhere(removed, id).await?;
        self.reset_removed(removed).await?;
        if self.release.removes_unreachable() {
            self.success(format_args!("[OK] Node {id} removed from the cluster.\n"));
        }
        Ok(())
    }

    /// Sends `CLUSTER FORGET id` to all nodes except `removed`.
    async fn forget_everywhere(&mut self, removed: MemberIx, id: &str) -> Result<(), EarlyExit> {
        self.info(">>> Sending CLUSTER FORGET messages to the cluster...\n");
        for node in self.all_members().filter(|&node| node != removed) {
            if self.is_unreachable(node) {
                let address = self[node].address.clone();
                self.warn(format_args!(
                    ">>> Skipping unreachable node {address}. It may need manual reconfiguration when \
                     it comes back online.\n"
                ));
                continue;
            }

            // A replica cannot forget its own master.
            let master = self[node].master.as_ref();
            if master.is_some_and(|master| master.as_str().eq_ignore_ascii_case(id)) {
                self.reassign_replica(node).await?;
            }
            self.send_checked(node, args(["CLUSTER", "FORGET", id])).await?;
        }
        Ok(())
    }

    async fn reset_removed(&mut self, removed: MemberIx) -> Result<(), EarlyExit> {
        if self.is_unreachable(removed) {
            let address = self[removed].address.clone();
            self.warn(format_args!(
                ">>> WARNING: Could not connect to node {address}, unable to send CLUSTER RESET.\n"
            ));
        } else {
            self.info(">>> Sending CLUSTER RESET SOFT to the deleted node.\n");
            self.send_checked(removed, args(["CLUSTER", "RESET", "SOFT"])).await?;
        }
        Ok(())
    }

    /// Moves a replica to the master with the fewest replicas, which may be the node being deleted
    /// (cli §7).
    async fn reassign_replica(&mut self, replica: MemberIx) -> Result<(), EarlyExit> {
        let master = self.master_with_least_replicas().ok_or(EarlyExit::Failed)?;
        let replica_addr = self[replica].address.clone();
        let master_addr = self[master].address.clone();
        self.info(format_args!(">>> {replica_addr} as replica of {master_addr}\n"));
        let name = self[master].name.to_string();
        self.send_checked(replica, args(["CLUSTER", "REPLICATE", &name])).await.map(drop)
    }
}
