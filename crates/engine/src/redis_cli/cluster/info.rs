//! The `info` subcommand, whose summary is also printed by `check` and `fix` (cli §11).

use super::check::NodeList;
use super::{ClusterManager, EarlyExit, Host};
use sim_core::{Reply, SLOTS, args};

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `info host:port`.
    pub(super) async fn info_command(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        self.load_argument(arguments).await?;
        self.show_summary().await;
        Ok(())
    }

    /// Runs `check host:port` or `fix host:port`.
    pub(super) async fn check(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        self.load_argument(arguments).await?;
        self.show_summary().await;
        self.check_cluster(NodeList::Shown).await
    }

    /// Prints the key, slot and replica counts of each master. Stops at the first `DBSIZE` that
    /// fails.
    async fn show_summary(&mut self) {
        let mut masters = 0;
        let mut keys = 0_i64;
        for node in self.masters() {
            let reply = self.send(node, args(["DBSIZE"])).await;
            let Some(Reply::Int(count)) = reply else {
                let error = reply.as_ref().and_then(Reply::error).unwrap_or_default().to_owned();
                return self.print_reply_error(node, &error);
            };

            let member = &self[node];
            let replicas = self.nodes.iter().filter(|replica| {
                replica.flags.slave && replica.master.as_ref() == Some(&member.name)
            });
            let line = format!(
                "{} ({}...) -> {count} keys | {} slots | {} {}.\n",
                member.address,
                member.name.short(),
                member.slot_count,
                replicas.count(),
                self.terms.replicas
            );
            self.print(line);
            masters += 1;
            keys += count;
        }

        self.success(format_args!("[OK] {keys} keys in {masters} {}.\n", self.terms.masters));
        let per_slot = keys as f32 / f32::from(SLOTS);
        self.print(format!("{per_slot:.2} keys per slot on average.\n"));
    }
}
