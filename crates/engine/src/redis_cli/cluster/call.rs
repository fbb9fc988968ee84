//! The `call` subcommand, which sends the same command to every node (cli §13).

use super::{ClusterManager, EarlyExit, Host};
use crate::redis_cli::format;
use sim_core::args;

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `call host:port command arg arg .. arg`.
    pub(super) async fn call_command(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        self.load_argument(&arguments[..1]).await?;
        let words = &arguments[1..];
        self.info(">>> Calling");
        self.print(format!(" {}\n", words.join(" ")));
        for node in self.all_members() {
            let is_replica = self[node].master.is_some();
            if (self.options.only_masters && is_replica)
                || (self.options.only_replicas && !is_replica)
            {
                continue;
            }
            let reply = self.send(node, args(words)).await;
            let text = reply.map_or_else(|| b"Failed!".to_vec(), |reply| format::raw(&reply));
            let address = self[node].address.to_string();
            self.print([address.as_bytes(), b": ", &text, b"\n"].concat());
        }
        Ok(())
    }
}
