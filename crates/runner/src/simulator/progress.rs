//! Inspects redis-cli and the nodes for signs that a waiting step can still end.

use crate::interpreter::{AwaitedCli, CliProgress};
use crate::simulator::Runner;
use sim_core::Time;
use sim_engine::redis_cli::{BlockedOn, CliStatus};
use sim_engine::{NodeNo, ProcessStatus};
use sim_node::clients::command::{migrates_atomically, next_client_timeout};

/// The number of surplus commands after which redis-cli counts as spinning, as it does with `-r -1`
/// or in a redirection loop. At full speed, it would send millions before a timeout.
const SURPLUS_REQUESTS_MAX: u32 = 10_000;

impl Runner<'_> {
    pub(super) fn progress_of_cli(&self, in_background: bool) -> CliProgress {
        let Some(AwaitedCli { id, requests_max }) = self.terminals.awaited(in_background) else {
            return CliProgress::None;
        };
        let processes = &self.simulation.cli;
        if processes.status(id) != CliStatus::Running {
            return CliProgress::None;
        }

        let requests = processes.requests(id);
        if requests.saturating_sub(requests_max) > SURPLUS_REQUESTS_MAX {
            return CliProgress::Spinning;
        }
        if requests > requests_max {
            return CliProgress::None;
        }
        match processes.blocked_on(id) {
            // redis-cli polls forever for nodes that cannot meet.
            Some(BlockedOn::Join) => CliProgress::None,
            Some(BlockedOn::Connection(_) | BlockedOn::Reply(_)) => CliProgress::Requests(requests),
            None => CliProgress::Sleeping,
        }
    }

    /// Returns true if a node is in a state that ends by itself. If the end is known, it must not be
    /// later than `latest`.
    pub(super) fn is_in_timed_state(&self, node: NodeNo, latest: Time) -> bool {
        let world = &self.simulation.world;
        match world.status(node) {
            ProcessStatus::Down | ProcessStatus::Paused => return false,
            ProcessStatus::Starting | ProcessStatus::Crashing => return true,
            ProcessStatus::Running | ProcessStatus::Blocked => {}
        }
        let Some(server) = world.node(node) else { return false };
        if world.is_stalled(node) || server.is_loading() || migrates_atomically(server) {
            return true;
        }

        let timeout = next_client_timeout(server, world.clock(node).millis());
        timeout.is_some_and(|remaining| remaining <= latest.since(world.now()))
    }
}
