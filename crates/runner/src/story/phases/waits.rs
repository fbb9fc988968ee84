//! Finds what unserved slots are waiting for at one time.
//!
//! A wait that the protocol bounds becomes unexplained when it exceeds its bound.

use crate::story::phases::Wait;
use crate::story::phases::ledger::{Ledger, Series};
use crate::story::{Act, StoryEvent};
use sim_engine::network::NodeNo;
use sim_engine::service::{DownReason, Obstacle, OutagePeriod, PauseReason};
use sim_engine::stage::NEVER;
use sim_node::effect::Notice;
use sim_node::effect::notice::{NodeRole, PromotionBasis};
use sim_store::id::NodeIx;
use sim_store::rules::{Rule, Timing, majority};
use sim_store::slot::SLOTS;
use sim_store::time::{Millis, Span, Time};

/// The time that a node may need to act on a deadline: a few cron runs and a save of nodes.conf.
const CRON_SLACK: Span = Span::millis(300);

pub(super) struct Finding {
    pub(super) wait: Wait,
    /// The time at which the wait ends even without any event.
    pub(super) until: Time,
    /// The failed master that the wait concerns.
    pub(super) master: Option<NodeIx>,
}

impl From<Wait> for Finding {
    fn from(wait: Wait) -> Finding {
        Finding { wait, until: NEVER, master: None }
    }
}

impl Ledger<'_> {
    /// Explains the state of slots in an outage that lasts until `end`.
    pub(super) fn find_wait(&self, period: &OutagePeriod, end: Time) -> Finding {
        let service = &period.service;
        let (Some(node), Some(obstacle)) = (service.node, service.access.obstacle()) else {
            return Wait::Obstacle(*service).into();
        };
        match (obstacle, self.view.node(node).id()) {
            (
                Obstacle::Stopped | Obstacle::Frozen | Obstacle::Blocked | Obstacle::Unreachable,
                Some(id),
            ) if service.asked_by.is_none() && self.is_lost(node, id) => {
                Finding { master: Some(id), ..self.replacement(node, id, end) }
            }
            (Obstacle::Pause(PauseReason::Failover), _)
                if service.served_by.is_some() && !self.has_rule(node, Rule::FailoverPauseEnds) =>
            {
                Wait::LeftoverPause { node }.into()
            }
            (Obstacle::ClusterDown(_), _) if self.view.node(node).state_ok() => {
                Wait::ConfigSave { node }.into()
            }
            (Obstacle::ClusterDown(DownReason::Coverage), _) => self.coverage(node, end),
            (Obstacle::ClusterDown(DownReason::Minority), _) => self.minority(node, end),
            (Obstacle::ClusterDown(DownReason::Delay), _) => self.delay(node, period.from),
            (Obstacle::ClusterDown(DownReason::Unknown), _) => Wait::Unexplained.into(),
            _ => Wait::Obstacle(*service).into(),
        }
    }

    fn has_rule(&self, node: NodeNo, rule: Rule) -> bool {
        self.view.node(node).settings().version.has(rule)
    }

    /// Returns true if a master is down, or cut off from a majority that can replace it.
    fn is_lost(&self, master: NodeNo, id: NodeIx) -> bool {
        if self.responsive(id).is_none() {
            return true;
        }
        let voters = self.view.node(master).voters();
        let running = voters.iter().filter_map(|&voter| {
            self.responsive(voter).or(self.successor(voter).map(|(winner, _)| winner))
        });
        running.filter(|&voter| !self.reaches(voter, id)).count() >= majority(voters.len())
    }

    /// Explains why no other node serves the slots of a lost master.
    fn replacement(&self, master: NodeNo, id: NodeIx, end: Time) -> Finding {
        match self.successor(id) {
            Some((node, promoted)) if self.view.node(node).is_responsive() => {
                self.bounded(Wait::ConfigSave { node }, promoted + CRON_SLACK)
            }
            _ => self.failover(master, id, end),
        }
    }

    fn bounded(&self, wait: Wait, until: Time) -> Finding {
        if self.now < until { Finding { until, ..wait.into() } } else { Wait::Unexplained.into() }
    }

    /// Bounds a wait for heartbeats. Since `since` or the last fault, a few node timeouts are enough
    /// to replace a stuck link, flag a peer and gossip about it.
    fn awaiting_heartbeats(&self, wait: Wait, node: NodeNo, since: Time) -> Finding {
        let disturbed = self.last(Series::Disturbances).map_or(Time::ZERO, |event| event.at);
        self.bounded(
            wait,
            since.max(disturbed)
                + self.view.node(node).node_timeout().times(3).span()
                + Span::secs(1),
        )
    }

    /// Returns true if a slightly lower node timeout would shorten one of a node's timers.
    fn follows_timeout(&self, node: NodeNo, timer: fn(Timing) -> Millis) -> bool {
        let settings = self.view.node(node).settings();
        let lower = Timing::new(settings.version, Millis(settings.node_timeout.0 * 9 / 10));
        timer(lower) < timer(settings.timing)
    }

    /// Explains why a node that could serve clients does not do so yet.
    fn delay(&self, node: NodeNo, since: Time) -> Finding {
        let timing = self.view.node(node).timing();
        let delay = timing.writable_delay().span();
        if let Some(started) = self.last(Series::Starts(node))
            && self.now < started.at + delay + CRON_SLACK
        {
            return self
                .bounded(Wait::StartupDelay { node, delay }, started.at + delay + CRON_SLACK);
        }

        // A clock that is set back prolongs either delay.
        if self.happened_since(Series::ClockSteps(node), since) {
            return Wait::Unexplained.into();
        }

        let delay = timing.rejoin_delay().span();
        let follows_timeout = self.follows_timeout(node, Timing::rejoin_delay);
        self.bounded(Wait::RejoinDelay { node, delay, follows_timeout }, since + delay + CRON_SLACK)
    }

    /// Explains why a node flags a majority of the masters.
    fn minority(&self, node: NodeNo, end: Time) -> Finding {
        let view = self.view.node(node);
        let masters = view.voters();
        let needed = majority(masters.len());

        // A shard counts if the node can reach its master or that master's successor.
        let (mut failed, others): (Vec<NodeIx>, Vec<NodeIx>) = masters
            .into_iter()
            .filter(|&id| self.reaches(node, id) || self.reaches_successor(node, id))
            .partition(|&id| view.marks_failed(id));
        if failed.len() + others.len() < needed {
            return Wait::NoMajority { node }.into();
        }
        if others.len() >= needed {
            return self.awaiting_heartbeats(Wait::Reconnection { node }, node, Time::ZERO);
        }

        // Follow the master whose recovery completes the majority.
        failed.sort_unstable_by_key(|&id| (self.recovery_time(node, id), id));
        self.failed_master(node, failed[needed - others.len() - 1], end)
    }

    /// Explains why a node lacks full coverage, by following the master that recovers last.
    fn coverage(&self, node: NodeNo, end: Time) -> Finding {
        let view = self.view.node(node);
        let runs = view.slots().runs();

        // FAIL flags for a whole zone arrive one by one, so include those that are still to come.
        let has_failed = |&id: &NodeIx| {
            view.marks_failed(id)
                || !self.reaches(node, id)
                    && self.next(Series::Failures(node, id)).is_some_and(|event| event.at < end)
        };
        if let Some(id) = runs
            .iter()
            .map(|run| run.owner)
            .filter(has_failed)
            .max_by_key(|&id| self.recovery_time(node, id))
        {
            return self.failed_master(node, id, end);
        }

        let assigned: usize = runs.iter().map(|run| run.first.up_to(run.last).len()).sum();
        if assigned < usize::from(SLOTS) {
            Wait::Unassigned { node }.into()
        } else {
            Wait::Unexplained.into()
        }
    }

    fn recovery_time(&self, node: NodeNo, master: NodeIx) -> Time {
        self.next(Series::Recoveries(node, master)).map_or(NEVER, |event| event.at)
    }

    /// Returns the node that has taken over a master's slots, and the time of its promotion.
    fn successor(&self, master: NodeIx) -> Option<(NodeNo, Time)> {
        let promotion = self.last(Series::Replacements(master))?;
        let winner = promotion.act.node()?;
        // The master may have been promoted again since.
        let own = self.last(Series::Promotions(self.story.node(master)?));
        own.is_none_or(|own| own.at < promotion.at).then_some((winner, promotion.at))
    }

    fn reaches_successor(&self, node: NodeNo, master: NodeIx) -> bool {
        let id = self.successor(master).and_then(|(winner, _)| self.view.node(winner).id());
        id.is_some_and(|id| self.reaches(node, id))
    }

    fn failed_master(&self, node: NodeNo, id: NodeIx, end: Time) -> Finding {
        Finding { master: Some(id), ..self.fail_flag(node, id, end) }
    }

    /// Explains why `node` still lists a slot owner that it has marked as FAIL.
    fn fail_flag(&self, node: NodeNo, id: NodeIx, end: Time) -> Finding {
        let Some(master) = self.story.node(id) else { return Wait::Unexplained.into() };
        if let Some((winner, promoted)) = self.successor(id) {
            if self.view.node(winner).is_responsive() && !self.reaches_successor(node, id) {
                return Wait::Partition { node, master: winner }.into();
            }
            return self.awaiting_heartbeats(Wait::Announcement { node, winner }, node, promoted);
        }

        let recovers = self.recovery_time(node, id).min(end);
        let is_being_replaced = self.next_winner(id, recovers).is_some_and(|winner| {
            let view = self.view.node(winner);
            view.is_responsive() && view.marks_failed(id)
        });
        if is_being_replaced || self.is_lost(master, id) {
            return self.failover(master, id, recovers);
        }
        if !self.reaches(node, id) {
            return Wait::Partition { node, master }.into();
        }

        let Some(marked) = self.last(Series::Failures(node, id)) else {
            return Wait::Unexplained.into();
        };
        if self.happened_since(Series::ClockSteps(node), marked.at) {
            return Wait::Unexplained.into();
        }
        let hold = self.view.node(node).timing().fail_undo().span();
        if self.now < marked.at + hold {
            return self.bounded(Wait::FailHold { node, master, hold }, marked.at + hold);
        }
        self.awaiting_heartbeats(Wait::Reconnection { node }, node, marked.at + hold)
    }

    fn next_winner(&self, master: NodeIx, end: Time) -> Option<NodeNo> {
        self.next(Series::Replacements(master)).filter(|promotion| promotion.at <= end)?.act.node()
    }

    fn has_majority(&self, node: NodeNo) -> bool {
        let masters = self.view.node(node).voters();
        masters
            .iter()
            .filter(|&&id| self.reaches(node, id) || self.reaches_successor(node, id))
            .count()
            >= majority(masters.len())
    }

    /// Returns the replica that is best placed to replace a master.
    fn candidate(&self, master: NodeIx, end: Time) -> Option<NodeNo> {
        let winner = self.next_winner(master, end);
        let replicas = self.view.nodes().filter(|(_, view)| {
            view.is_responsive() && view.role() == NodeRole::Replica(Some(master))
        });
        let best = replicas.max_by_key(|&(node, view)| {
            let is_allowed =
                !view.settings().replica_no_failover && !self.has_old_data(node, master);
            (is_allowed, self.has_majority(node), Some(node) == winner)
        });
        best.map(|(node, _)| node)
    }

    /// Returns true if a replica has found its data too old since marking its master as FAIL, or
    /// will do so before it starts an election.
    fn has_old_data(&self, replica: NodeNo, master: NodeIx) -> bool {
        let Some(marked) = self.last(Series::Failures(replica, master)) else { return false };
        let last = self.last(Series::Elections(replica)).filter(|event| event.at >= marked.at);
        let is_due = |event: &&StoryEvent| event.at <= marked.at + CRON_SLACK;
        let decision = last.or(self.next(Series::Elections(replica)).filter(is_due));
        self.view.node(replica).marks_failed(master)
            && matches!(notice_of(decision), Some(Notice::DataTooOld { .. }))
    }

    /// Explains why a failed master has not been replaced yet.
    fn failover(&self, master: NodeNo, id: NodeIx, end: Time) -> Finding {
        let Some(replica) = self.candidate(id, end) else {
            return Wait::NoReplica { master }.into();
        };
        // A forced failover needs no FAIL flag.
        if let Some(Notice::Promoted { by: PromotionBasis::Votes { .. }, .. }) =
            notice_of(self.next(Series::Elections(replica)))
        {
            return Wait::Votes { replica }.into();
        }

        let view = self.view.node(replica);
        if view.settings().replica_no_failover {
            return Wait::FailoverDisabled { replica }.into();
        }
        if self.has_old_data(replica, id) {
            return Wait::DataTooOld { replica }.into();
        }
        if !self.has_majority(replica) {
            let mut voters = view.voters().into_iter().filter_map(|voter| self.responsive(voter));
            let other_side =
                voters.find(|&voter| view.id().is_some_and(|id| !self.reaches(voter, id)));
            if other_side.is_some_and(|voter| self.has_majority(voter)) {
                return Wait::ReplicaCutOff { master, replica }.into();
            }
            return Wait::NoMajority { node: replica }.into();
        }
        if view.marks_failed(id) {
            return self.election(replica, id);
        }

        self.detection(master, id, replica, end)
    }

    /// Explains why a replica has not marked its master as FAIL yet.
    fn detection(&self, master: NodeNo, id: NodeIx, replica: NodeNo, end: Time) -> Finding {
        let is_marked =
            self.view.nodes().any(|(_, view)| view.is_responsive() && view.marks_failed(id));
        let returns = self.next(Series::Returns(master)).map_or(end, |event| event.at.min(end));
        let will_be_marked =
            self.next(Series::Detections(id)).is_some_and(|event| event.at <= returns);

        // Only the flags of masters with slots count towards the quorum.
        let voters = self.view.node(replica).voters();
        let needed = majority(voters.len());
        let running =
            voters.iter().filter(|&&voter| voter != id).filter_map(|&voter| self.responsive(voter));
        let views = Vec::from_iter(running.map(|voter| self.view.node(voter)));

        let wait = if !is_marked && !will_be_marked {
            Wait::Undetected { master }
        } else if is_marked || views.iter().filter(|view| view.suspects(id)).count() >= needed {
            Wait::Quorum { master, replica }
        } else {
            // A node that is starting has not reported its settings yet.
            let mut timeouts = Vec::from_iter(views.iter().map(|view| view.node_timeout()));
            timeouts.retain(|&timeout| timeout > Millis(0));
            timeouts.sort_unstable();
            let decisive = timeouts.get(needed - 1).copied();
            let timeout = decisive.unwrap_or(self.view.node(replica).node_timeout());
            Wait::NodeTimeout { master, timeout: timeout.span() }
        };
        self.awaiting_heartbeats(wait, replica, Time::ZERO)
    }

    /// Explains why a replica that has marked its master as FAIL has not been promoted yet.
    fn election(&self, replica: NodeNo, master: NodeIx) -> Finding {
        let follows_timeout = self.follows_timeout(replica, Timing::election_delay);
        let delay = Wait::ElectionDelay { replica, follows_timeout };
        let last = self.last(Series::Elections(replica));
        let next = self.next(Series::Elections(replica));

        // The retry interval counts from the time at which the last election was due.
        let due = match (last, notice_of(last)) {
            (Some(event), Some(Notice::Candidate { delay: remaining, .. })) => {
                let due = event.at + remaining.max(Millis(0)).span();
                if matches!(notice_of(next), Some(Notice::Election { .. })) || self.now < due {
                    return self.bounded(delay, due + CRON_SLACK);
                }
                Some(due)
            }
            (Some(event), Some(Notice::Election { .. } | Notice::Promoted { .. })) => {
                Some(event.at)
            }
            _ => None,
        };

        let interval = self.view.node(replica).timing().election_retry().span();
        if let Some(due) = due
            && self.now < due + interval + CRON_SLACK
        {
            // Valkey abandons an election as soon as another replica has won its epoch.
            let retries_early = matches!(notice_of(next), Some(Notice::Candidate { .. }))
                && next.is_some_and(|next| next.at + CRON_SLACK < due + interval);
            if !retries_early {
                let follows_timeout = self.follows_timeout(replica, Timing::election_retry);
                let had_rival = matches!(
                    notice_of(last),
                    Some(Notice::Election { epoch, .. }) if self.count(Series::Ballots(epoch.0)) > 1
                );
                let wait = if had_rival && !self.has_rule(replica, Rule::ElectionsRestart) {
                    Wait::SplitVote { replica, interval, follows_timeout }
                } else {
                    Wait::ElectionRetry { replica, interval, follows_timeout }
                };
                return self.bounded(wait, due + interval + CRON_SLACK);
            }
            if matches!(notice_of(last), Some(Notice::Election { .. })) {
                return Wait::Votes { replica }.into();
            }
        }

        // The next cron run schedules the election.
        let marked =
            self.last(Series::Failures(replica, master)).map_or(Time::ZERO, |event| event.at);
        self.bounded(delay, marked + CRON_SLACK)
    }
}

fn notice_of(event: Option<&StoryEvent>) -> Option<Notice> {
    match event?.act {
        Act::Notice(_, notice) => Some(notice),
        _ => None,
    }
}
