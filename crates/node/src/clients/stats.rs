//! Server statistics, accumulated since startup or the last CONFIG RESETSTAT.

use std::collections::BTreeMap;

use crate::clients::command::{self, Spec};
use crate::clients::traffic::Traffic;
use sim_core::{Millis, Release};

/// The counters reported by INFO.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerCounters {
    /// Accepted client and replica connections.
    pub(crate) connections: u64,
    /// Connections rejected because of `maxclients`.
    pub(crate) refused_connections: u64,
    pub(crate) commands: u64,
    pub(crate) hits: u64,
    pub(crate) misses: u64,
    /// Keys deleted because their TTL expired.
    pub(crate) expired: u64,
    pub(crate) forks: u64,
    /// Full resyncs served.
    pub(crate) sync_full: u64,
    /// Partial resyncs accepted.
    pub(crate) sync_partial: u64,
    /// Partial resync requests denied.
    pub(crate) sync_refused: u64,
    /// Replicas that were disconnected because of `client-output-buffer-limit`.
    pub(crate) output_limit_disconnections: u64,
    /// A moving average of the fraction of sampled keys that had expired, in parts per million.
    pub(crate) expired_stale_ratio: u64,
    pub(crate) traffic: Traffic,
    /// Error counts by error code.
    pub(crate) errors: BTreeMap<String, u64>,
    /// Commands from the master that this replica rejected or failed to execute.
    pub(crate) unexpected_errors: u64,
    /// Per-command statistics, indexed by position in the command table and grown on demand.
    by_command: Vec<CommandStats>,
    /// Per-subcommand statistics, which Redis keeps since 7.0.
    by_subcommand: BTreeMap<&'static str, CommandStats>,
}

/// One command's counters in INFO commandstats.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CommandStats {
    pub(crate) calls: u64,
    /// Calls rejected before execution, including redirects.
    pub(crate) rejected: u64,
    /// Calls that executed and returned an error.
    pub(crate) failed: u64,
}

impl ServerCounters {
    /// Creates zeroed counters that start at `now`.
    #[must_use]
    pub(crate) fn starting_at(now: Millis) -> ServerCounters {
        ServerCounters { traffic: Traffic::starting_at(now), ..ServerCounters::default() }
    }

    /// Updates `expired_stale_perc` with the result of an active expiry cycle.
    pub(crate) fn update_stale_ratio(&mut self, expired: usize, sampled: usize) {
        let present = (expired as u64 * 1_000_000).checked_div(sampled as u64).unwrap_or_default();
        self.expired_stale_ratio = (present * 5 + self.expired_stale_ratio * 95) / 100;
    }

    pub(crate) fn command_stats_mut(&mut self, spec: &Spec) -> &mut CommandStats {
        if spec.index >= self.by_command.len() {
            self.by_command.resize_with(spec.index + 1, CommandStats::default);
        }
        &mut self.by_command[spec.index]
    }

    /// Returns the statistics of the command or subcommand that `args` invokes.
    #[inline]
    pub(crate) fn call_stats_mut(
        &mut self,
        spec: &Spec,
        args: &[Vec<u8>],
        release: Release,
    ) -> &mut CommandStats {
        match spec.full_name(args, release) {
            name if name.len() == spec.name.len() => self.command_stats_mut(spec),
            name => self.by_subcommand.entry(name).or_default(),
        }
    }

    /// Returns the statistics for each command and subcommand that was called or rejected.
    pub(crate) fn all_command_stats(&self) -> impl Iterator<Item = (&'static str, CommandStats)> {
        let commands = command::sorted_commands()
            .filter_map(|spec| Some((spec.name, *self.by_command.get(spec.index)?)));
        let subcommands = self.by_subcommand.iter().map(|(name, stats)| (*name, *stats));
        commands.chain(subcommands).filter(|(_, stats)| *stats != CommandStats::default())
    }

    pub(crate) fn count_call(
        &mut self,
        spec: &Spec,
        args: &[Vec<u8>],
        release: Release,
        failed: bool,
    ) {
        self.commands += 1;
        let stats = self.call_stats_mut(spec, args, release);
        stats.calls += 1;
        stats.failed += u64::from(failed);
    }

    /// Counts an error under its code, which is the first word of the message.
    pub(crate) fn count_error(&mut self, text: &str) {
        let code = text.split(' ').next().unwrap_or_default();
        match self.errors.get_mut(code) {
            Some(count) => *count += 1,
            None => {
                self.errors.insert(code.to_owned(), 1);
            }
        }
    }
}
