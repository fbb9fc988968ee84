//! `SHUTDOWN FAILOVER` (Valkey 9.0 and later). The master hands over to a synced replica before it
//! exits.

use crate::Node;
use crate::effect::{Ctx, Effect, Exit};
use crate::persistence::storage::ShutdownSave;
use crate::table::PeerIx;
use sim_store::resp::args;
use sim_store::rules::Since;
use sim_store::time::Millis;

const FAILS_OVER_ON_SIGTERM: Since = Since::valkey(9, 0);

/// A pending shutdown that includes a failover.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FailoverShutdown {
    /// The deadline for the replicas to catch up.
    until: Millis,
    what: ShutdownSave,
}

impl Node {
    /// Returns true if `shutdown-on-sigterm` requests a failover.
    pub(crate) fn hands_over_at_sigterm(&self) -> bool {
        let how = self.config.kept.get("shutdown-on-sigterm").map_or("", String::as_str);
        let is_enabled = how.split_whitespace().any(|word| word.eq_ignore_ascii_case("failover"));
        is_enabled
            && self.in_cluster_mode()
            && FAILS_OVER_ON_SIGTERM.is_in(self.config.version.release())
    }

    /// Starts a failover shutdown, which pauses writes until the replicas have caught up.
    pub(crate) fn hand_over_and_exit(&mut self, ctx: &mut Ctx<'_>, what: ShutdownSave) {
        let seconds = self.config.get("shutdown-timeout").and_then(|text| text.parse().ok());
        let now = ctx.now.millis();
        let until = now + Millis(1_000 * seconds.unwrap_or(10));
        self.server.failover_shutdown = Some(FailoverShutdown { until, what });
        if !self.exit_if_ready(ctx) {
            notice!(self, ctx, "Waiting for replicas before shutting down.");
            self.pause_writes(until);
            self.replication.acks_wanted = true;
        }
    }

    /// Completes a pending failover shutdown if the replicas have caught up or the deadline has
    /// passed. Returns true if the process exits.
    pub(crate) fn exit_if_ready(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let Some(FailoverShutdown { until, what }) = self.server.failover_shutdown else {
            return false;
        };
        let written = self.replication.history.offset;
        let lags = self.replication.online().any(|replica| replica.acknowledged < written);
        if lags && ctx.now.millis() < until {
            return false;
        }
        self.prepare_for_shutdown(ctx, what);
        ctx.out.effects.push(Effect::Exit(Exit::Shutdown));
        true
    }

    /// Sends a failover request to a synced replica, if this master is shutting down with
    /// `SHUTDOWN FAILOVER`.
    pub(crate) fn request_shutdown_failover(&mut self, ctx: &mut Ctx<'_>) {
        if self.server.failover_shutdown.is_none() || !self.bus.is_master() {
            return;
        }
        let Some(successor) = self.best_replica(ctx) else {
            return warning!(
                self,
                ctx,
                "Unable to find a replica to perform an auto failover on shutdown."
            );
        };
        let id = self.bus.id_of(ctx.ids, successor).to_string();
        let words = ["CLUSTER", "FAILOVER", "FORCE", "REPLICAID", &id];
        self.propagate_to_replicas(ctx, args(words));
        notice!(self, ctx, "Perform auto failover to replica {id} on shutdown.");
    }

    /// Returns the first replica that has acknowledged the whole replication stream.
    fn best_replica(&self, ctx: &Ctx<'_>) -> Option<PeerIx> {
        let written = self.replication.history.offset;
        let replicas = self.bus.table.replicas(self.bus.myself);
        let mut in_sync = self.replication.online().filter(|one| one.acknowledged == written);
        in_sync.find_map(|one| {
            let has_address = |&&ix: &&PeerIx| {
                let at = ctx.ids.endpoint(self.bus.table.endpoint(ix));
                at.ip == Some(one.ip) && at.port == one.port
            };
            replicas.iter().find(has_address).copied()
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::effect::Input;
    use crate::lab::{CLIENT, Lab};
    use sim_store::resp::args;
    use sim_store::rules::Version;

    #[test]
    fn a_master_hands_over_before_it_exits() {
        let mut lab = Lab::formed(3, 1, 5_000);
        lab.set_version(Version::named("valkey-9.1").unwrap());
        lab.run(12_000);
        lab.ask(0, "SET {b} v");
        lab.input(0, Input::Command(CLIENT, args(["SHUTDOWN", "FAILOVER"]).into()));
        let taken = lab.run_until(1_000, |lab| lab.node(3).bus.is_master());
        assert!(taken < 500, "{taken} ms");
        assert!(lab.lines.iter().any(|line| line.text.starts_with("Perform auto failover to")));
        let accepted = "Forced failover primary request accepted (primary request from";
        assert!(lab.lines.iter().any(|line| line.text.starts_with(accepted)));
    }
}
