//! Computes how long a cluster must stay unchanged before no timer can change it any more.

use crate::interpreter::active_faults::FaultSetting;
use crate::interpreter::settling::ViewConsistency;
use crate::interpreter::{ClusterView, ScriptState};
use sim_core::{Millis, Span, Time, Timing};
use sim_engine::{MessageMatch, Site};
use sim_scenario::plan::Plan;

/// The time in which an expired timer is noticed by a cron, and its effect is delivered.
const SLACK: Span = Span::secs(1);
/// The default of `--cluster-timeout`, for which redis-cli lets a MIGRATE wait.
const REDIS_CLI_TIMEOUT: Span = Span::secs(60);
/// The number of messages or fsyncs in a row that can pass without a change, as in the handshake of
/// a replica.
const UNOBSERVED_ROUNDS_MAX: u64 = 16;
/// The quiet period, in node timeouts, when flags can change at random, as under heavy packet loss.
/// It makes a later change unlikely, but cannot rule it out.
const HEAVY_LOSS_TIMEOUTS: u64 = 50;
/// Replaces [`HEAVY_LOSS_TIMEOUTS`] for a loss of up to [`LIGHT_LOSS`], which TCP almost always hides.
const LIGHT_LOSS_TIMEOUTS: u64 = 10;
/// In parts per thousand.
const LIGHT_LOSS: u16 = 100;
const MILLION: u64 = 1_000_000;

/// The longest timers among the nodes.
#[derive(Default)]
struct LongestTimers {
    node_timeout: Span,
    /// The delays that run without any sign in the views: those of a manual failover and of a
    /// replica migration.
    unobservable_delay: Span,
    idle: Span,
    rank_delay: Span,
    blacklist: Span,
    replication: Span,
}

/// The active faults, as far as they slow the protocol down.
#[derive(Default)]
struct FaultImpact {
    /// True if messages between nodes are cut off, delayed, lost or held.
    affects_bus: bool,
    holds_replication: bool,
    /// The highest loss on a path that is not closed, in parts per thousand.
    loss: u16,
    longest_delay: Span,
    longest_fsync: Span,
    /// The time that the slowest clock loses, in microseconds per second.
    slowest_drift: u64,
}

/// Returns the quiet period of a cluster whose nodes agree. A ping that a past fault has left
/// unanswered can still time out (§6.1).
pub(super) fn min_quiet_period(plan: &Plan, view: &dyn ClusterView) -> Span {
    let timeouts = plan.roster.all().filter_map(|node| view.node_timeout(node));
    timeouts.max().unwrap_or_default() + SLACK
}

/// Returns the time at which the cluster has settled, if it stays unchanged from `quiet_since` on.
pub(crate) fn end(
    plan: &Plan,
    script: &ScriptState,
    view: &dyn ClusterView,
    quiet_since: Time,
    has_redis_cli: bool,
) -> Time {
    let timers = LongestTimers::of(plan, view);
    let impact = FaultImpact::of(script, view);
    let consistency = ViewConsistency::of(plan, view);

    let mut start = quiet_since.max(script.faults.delayed_arrival_time());
    let mut period = timers.node_timeout.max(timers.unobservable_delay) + SLACK;
    if !consistency.is_complete() || impact.affects_bus {
        // The timers of a node whose clock was set back only go on once it has caught up.
        start = start.max(script.faults.clock_catch_up_time());
        period = period.max(timers.idle + timers.rank_delay.times(consistency.candidates));
    }
    if consistency.has_partial_membership {
        // Gossip brings a forgotten node back once its ban has expired (§2.9).
        period = period + timers.blacklist;
    }
    if consistency.has_pending_link || impact.holds_replication {
        period = period.max(timers.replication + SLACK);
    }
    if impact.loss > 0 {
        period = period.max(timers.node_timeout.times(LIGHT_LOSS_TIMEOUTS));
    }
    // A link is closed once its ping has waited for half the node timeout (§7.4.2).
    let has_slow_round_trip = impact.longest_delay.times(2) > timers.node_timeout.half();
    let may_time_out = has_slow_round_trip || impact.loss > LIGHT_LOSS;
    if may_time_out || consistency.has_missed_failure || script.faults.drops_heartbeats() {
        period = period.max(timers.node_timeout.times(HEAVY_LOSS_TIMEOUTS));
    }
    if has_redis_cli {
        period = period.max(REDIS_CLI_TIMEOUT + SLACK);
    }

    let longest_step = impact.longest_delay.max(impact.longest_fsync);
    period = period + longest_step.times(UNOBSERVED_ROUNDS_MAX);
    let lost_by_drift = period.as_micros() / (MILLION - impact.slowest_drift);
    start + period + Span::micros(lost_by_drift * impact.slowest_drift)
}

impl LongestTimers {
    fn of(plan: &Plan, view: &dyn ClusterView) -> LongestTimers {
        let mut timers = LongestTimers::default();
        for node in plan.roster.all().filter(|&node| view.is_up(node)) {
            let config = &plan.nodes[node.index()].config;
            // CONFIG SET may have changed the configuration.
            let setting =
                |name: &str, initial: i64| view.numeric_setting(node, name).unwrap_or(initial);
            let initial = config.timing();
            let node_timeout = Millis(setting("cluster-node-timeout", config.node_timeout.0));
            let manual_failover =
                setting("cluster-manual-failover-timeout", initial.manual_failover().0);
            let blacklist_secs = setting("cluster-blacklist-ttl", initial.blacklist().secs());
            let timing = Timing::new(config.version, node_timeout);

            let hidden = Millis(manual_failover).max(timing.replica_migration_delay());
            let replication_secs = setting("repl-timeout", config.repl_timeout)
                + setting("repl-diskless-sync-delay", config.repl_diskless_sync_delay);
            timers = LongestTimers {
                node_timeout: timers.node_timeout.max(node_timeout.span()),
                unobservable_delay: timers.unobservable_delay.max(hidden.span()),
                idle: timers.idle.max(timing.max_idle_interval().span()),
                rank_delay: timers.rank_delay.max(timing.rank_delay().span()),
                blacklist: timers.blacklist.max(Span::secs(blacklist_secs.unsigned_abs())),
                replication: timers.replication.max(Span::secs(replication_secs.unsigned_abs())),
            };
        }
        timers
    }
}

impl FaultImpact {
    fn of(script: &ScriptState, view: &dyn ClusterView) -> FaultImpact {
        let mut found = FaultImpact::default();
        for (from, to, path) in view.paths().impaired() {
            if from == Site::Clients || to == Site::Clients {
                continue;
            }
            found.affects_bus = true;
            if !path.is_closed() {
                found.loss = found.loss.max(path.loss_per_mille);
                found.longest_delay = found.longest_delay.max(path.delay.high);
            }
        }

        for target in script.faults.targets() {
            match script.faults.current(target) {
                FaultSetting::Hold((_, _, MessageMatch::Replication), _) => {
                    found.holds_replication = true
                }
                FaultSetting::Hold(..) => found.affects_bus = true,
                FaultSetting::Disk(_, fsync) => {
                    found.longest_fsync = found.longest_fsync.max(fsync)
                }
                FaultSetting::Drift(_, drift) => {
                    let lost = u64::from(drift.min(0).unsigned_abs()).min(MILLION - 1);
                    found.slowest_drift = found.slowest_drift.max(lost);
                }
                FaultSetting::Cut(..)
                | FaultSetting::Delay(..)
                | FaultSetting::Loss(..)
                | FaultSetting::Pause(..) => {}
            }
        }
        found
    }
}
