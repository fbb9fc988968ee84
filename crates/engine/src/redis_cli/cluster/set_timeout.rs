//! The `set-timeout` subcommand, which sets `cluster-node-timeout` on every node (cli §14).

use super::{ClusterManager, EarlyExit, Host, MemberIx};
use crate::redis_cli::numbers::atoi;
use sim_core::{Args, Reply, Since, args};

const FIXES_TIMEOUT_TYPO: Since = Since::redis(7, 0);

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `set-timeout host:port milliseconds`.
    pub(super) async fn set_timeout(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        let address = self.address_argument(&arguments[..1])?;
        let timeout = atoi(&arguments[1]);
        if timeout < 100 {
            return Err(self.fail_on_stderr(
                "Setting a node timeout of less than 100 milliseconds is a bad idea.\n",
            ));
        }
        self.load(address).await?;

        self.info(">>> Reconfiguring node timeout in every cluster node...\n");
        let mut done = 0;
        let mut failed = 0;
        for node in self.all_members() {
            let outcome = self.set_and_save(node, timeout).await;
            let address = self[node].address.clone();
            match outcome {
                Ok(()) => {
                    self.warn(format_args!("*** New timeout set for {address}\n"));
                    done += 1;
                }
                Err(error) => {
                    let word =
                        if self.release.has(FIXES_TIMEOUT_TYPO) { "timeout" } else { "timeot" };
                    self.error(format_args!("ERR setting node-{word} for {address}: {error}\n"));
                    failed += 1;
                }
            }
        }
        self.info(format_args!(">>> New node timeout set. {done} OK, {failed} ERR.\n"));
        Ok(())
    }

    async fn set_and_save(&mut self, node: MemberIx, timeout: i32) -> Result<(), String> {
        let set = args(["CONFIG", "SET", "cluster-node-timeout", &timeout.to_string()]);
        self.try_command(node, set).await?;
        self.try_command(node, args(["CONFIG", "REWRITE"])).await
    }

    /// Sends a command and returns its error reply, if any. If the connection is lost, the error
    /// message is empty.
    async fn try_command(&mut self, node: MemberIx, command: Args) -> Result<(), String> {
        match self.send(node, command).await {
            Some(Reply::Error(text)) => Err(text),
            Some(_) => Ok(()),
            None => Err(String::new()),
        }
    }
}
