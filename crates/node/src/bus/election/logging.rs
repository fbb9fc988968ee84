//! The rate-limited "Currently unable to failover" log line (§8.3b).

use crate::bus::election::CantFailoverReason;
use crate::bus::{Bus, BusCtx, BusLine, observe};
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use sim_core::{ByRelease, Millis, Since};

/// The number of seconds between repeated lines about data that is too old.
const DATA_AGE_LOG_PERIOD: ByRelease<i64> = ByRelease(
    300,
    &[(Since::redis(7, 2), 10), (Since::valkey(8, 0), 1), (Since::valkey(8, 1), 10)],
);

/// The number of seconds between repeated lines with any other reason.
const LOG_PERIOD: ByRelease<i64> =
    ByRelease(300, &[(Since::redis(7, 2), 10), (Since::valkey(8, 0), 1)]);

/// Redis only logs the line once the master has been marked FAIL for the node timeout plus this
/// delay.
const LOG_DELAY: Millis = Millis(5_000);
const LOGS_WITHOUT_DELAY: Since = Since::valkey(8, 0);

const LOGS_VOTE_COUNT: Since = Since::redis(7, 2);

impl Bus {
    /// Records why the failover cannot proceed and logs the reason, subject to rate limiting
    /// (`clusterLogCantFailover`, §8.3b).
    pub(super) fn log_cant_failover(
        &mut self,
        ctx: &mut BusCtx<'_>,
        master: PeerIx,
        reason: CantFailoverReason,
    ) {
        if self.election.cant_failover_reason != Some(reason) {
            self.election.cant_failover_reason = Some(reason);
            observe::failover_blocked(self, ctx, reason);
        } else if self.was_logged_recently(ctx, reason) {
            return;
        }
        if self.is_too_early_to_log(ctx, master) {
            return;
        }

        self.election.reason_logged_at = ctx.now.secs();
        self.log(ctx, BusLine::NoFailover { why: reason });

        let lacks_votes =
            matches!(reason, CantFailoverReason::Expired | CantFailoverReason::WaitingVotes);
        if lacks_votes && LOGS_VOTE_COUNT.is_in(ctx.config.version.release()) {
            let votes = self.election.vote_count();
            self.log(ctx, BusLine::VotesSoFar { needed: self.quorum(), votes });
        }
    }

    fn was_logged_recently(&self, ctx: &BusCtx<'_>, reason: CantFailoverReason) -> bool {
        let period =
            if reason == CantFailoverReason::DataAge { DATA_AGE_LOG_PERIOD } else { LOG_PERIOD };
        ctx.now.secs() - self.election.reason_logged_at < period.get(ctx.config.version.release())
    }

    fn is_too_early_to_log(&self, ctx: &BusCtx<'_>, master: PeerIx) -> bool {
        if LOGS_WITHOUT_DELAY.is_in(ctx.config.version.release()) {
            return false;
        }
        let failed_for = ctx.now.millis() - self.table.history(master).fail_time;
        self.table.flags(master).any(Flags::FAIL)
            && failed_for < ctx.config.node_timeout + LOG_DELAY
    }
}
