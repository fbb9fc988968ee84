//! Adds the signs that do not name a node by its ID to the episodes: refused connections, and the
//! outages in a master's own log.

use crate::incident::episode::{
    DETECTION_MAX, ENTRIES_PER_KIND_MAX, EntryRef, Episode, EpisodeFinder, LoggedLinkLoss,
};
use crate::incident::identity::NodeKey;
use crate::incident::log::NodeLog;
use crate::incident::reader::LogEntry;
use sim_analysis::server_log::fact::LogFact;
use sim_core::SharedSort;
use sim_runner::log_line::LogRole;

/// The lines that different nodes log for one exit are less than this many milliseconds apart.
const EXIT_TOLERANCE_MS: i64 = 1_000;
/// The time by which a node's loss of the majority may differ from the reaction of its peers.
const MINORITY_LAG: i64 = 10_000;

/// A period in which, according to its own log, a node was down or in a minority.
#[derive(Clone, Copy)]
struct LoggedOutage<'l> {
    start: EntryRef<'l>,
    /// False if `start` is merely the last line before the outage.
    is_start_logged: bool,
    end: i64,
}

impl LoggedOutage<'_> {
    fn is_minority(&self) -> bool {
        self.start.entry.fact == LogFact::StateFail
    }

    /// Returns true if `other` is the outage of another node at about the same time.
    fn coincides_with(&self, other: &LoggedOutage<'_>) -> bool {
        self.start.log != other.start.log
            && (self.start.entry.at - other.start.entry.at).abs() < DETECTION_MAX
    }

    fn overlaps(&self, episode: &Episode<'_>, logs: &[NodeLog]) -> bool {
        let tolerance = logs[self.start.log].clock_tolerance();
        let lag = if self.is_minority() { MINORITY_LAG } else { 0 };
        self.start.entry.at <= episode.at + tolerance + lag
            && self.end >= episode.start_time() - tolerance
    }

    /// Returns true if the time and the kind of this outage fit the episode.
    fn may_explain(&self, episode: &Episode<'_>, logs: &[NodeLog]) -> bool {
        use LogFact::{Crash, Shutdown, Signal, StateFail};

        // A node that is cut off gets flagged as FAIL, and does not refuse connections.
        if self.is_minority() && (episode.link_loss.is_some() || !episode.is_flagged()) {
            return false;
        }

        let has_exact_start =
            matches!(self.start.entry.fact, StateFail | Signal | Shutdown | Crash);
        if has_exact_start && self.start.entry.at < episode.start_time() - DETECTION_MAX {
            return false;
        }
        self.overlaps(episode, logs) && episode.may_be_master(logs)
    }
}

/// Returns the latest exits of masters in each log.
fn master_exits(logs: &[NodeLog]) -> Vec<LoggedOutage<'_>> {
    let mut exits = Vec::new();
    for (index, log) in logs.iter().enumerate() {
        let mut ends = log.process_ends();
        ends.retain(|end| end.was_master && !end.was_starting && !end.is_inconclusive());
        // The mere end of a log is not an exit.
        ends.retain(|end| end.reason.is_some() || !end.restart.is_empty());

        for end in ends.iter().rev().take(ENTRIES_PER_KIND_MAX) {
            exits.push(LoggedOutage {
                start: EntryRef { log: index, entry: end.onset() },
                is_start_logged: end.reason.is_some(),
                end: end.restarted_at(),
            });
        }
    }
    exits
}

/// Returns the latest losses of the majority in each log, in order of time.
fn majority_losses(logs: &[NodeLog]) -> Vec<LoggedOutage<'_>> {
    let mut outages = Vec::new();
    for (index, log) in logs.iter().enumerate() {
        for (entry, end) in log.minority_periods().into_iter().rev().take(ENTRIES_PER_KIND_MAX) {
            let start = EntryRef { log: index, entry };
            outages.push(LoggedOutage { start, is_start_logged: true, end });
        }
    }
    outages.shared_sort_by_key(|outage| outage.start.entry.at);
    outages
}

/// Returns the refused reconnection that follows `lost`, unless the replica closed the link itself.
fn refusal_after<'l>(log: &'l NodeLog, lost: &LogEntry) -> Option<&'l LogEntry> {
    let nearby = log.entries_between(lost.at - 20, lost.at + 2_500);
    let mut simultaneous = nearby.iter().filter(|entry| entry.at <= lost.at + 20);
    if simultaneous
        .any(|entry| matches!(entry.fact, LogFact::BecameReplica(_) | LogFact::MasterTimeout))
    {
        return None;
    }
    nearby.iter().find(|entry| {
        entry.fact == LogFact::SyncConnectionRefused && entry.position > lost.position
    })
}

impl Episode<'_> {
    /// Returns true if the episode began between `lost_at` and `deadline`, and has no other exit.
    fn may_follow_link_loss(&self, lost_at: i64, deadline: i64) -> bool {
        let is_in_period = self.at > lost_at - EXIT_TOLERANCE_MS && self.at <= deadline;
        is_in_period
            && self
                .link_loss
                .is_none_or(|link| (link.lost.entry.at - lost_at).abs() < EXIT_TOLERANCE_MS)
    }

    /// Returns true if the failed node has no log yet, and `log` is not that of one of its peers.
    fn may_own_log(&self, log: usize) -> bool {
        self.node.log.is_none() && !self.is_peer_log(log)
    }
}

impl<'l> EpisodeFinder<'l> {
    /// Adds the replication links that broke because the master's process exited.
    pub(super) fn add_link_losses(&mut self) {
        let losses = self.matching_entries(|entry| {
            entry.fact == LogFact::MasterLost && entry.role == LogRole::Replica
        });
        for lost in losses {
            let log = &self.logs[lost.log];
            let Some(refusal) = refusal_after(log, lost.entry) else { continue };
            let refused = EntryRef { log: lost.log, entry: refusal };

            let master = self.identities.complete(NodeKey::of_address(log.master_at(refusal.at)));
            let index = match self.episode_of_link_loss(lost, &master) {
                Some(index) => index,
                None => self.begin_episode(master.clone(), lost.entry.at),
            };
            self.identify(index, &master);

            let episode = &mut self.episodes[index];
            episode.link_loss.get_or_insert(LoggedLinkLoss { lost, refused });
            episode.add_replica(lost.log);
        }
        self.add_replicas_by_address();
    }

    /// Returns the episode in which a replica lost its link to `master`.
    fn episode_of_link_loss(&self, lost: EntryRef<'_>, master: &NodeKey) -> Option<usize> {
        const LATE_FLAG_GRACE_MS: i64 = 30_000;

        // The episode must begin while the link is down.
        let lost_at = lost.entry.at;
        let detection_deadline = lost_at + DETECTION_MAX;
        let later = self.logs[lost.log].entries_between(lost_at, detection_deadline);
        let resync = later.iter().find(|entry| entry.fact == LogFact::Synced);
        let down_until = resync.map_or(detection_deadline, |entry| entry.at);

        for (index, episode) in self.episodes.iter().enumerate() {
            // The old ID of a master that came back with a new one is flagged after the resync.
            let grace = if episode.is_flagged() { LATE_FLAG_GRACE_MS } else { 0 };
            let latest_start = detection_deadline.min(down_until + grace);
            if !episode.may_follow_link_loss(lost_at, latest_start) {
                continue;
            }
            if episode.node.is_same_node(master) || episode.replicas.contains(&lost.log) {
                return Some(index);
            }
        }

        // No episode is known to be about this master, so accept the only one that may be.
        self.sole_episode(|episode| {
            episode.is_flagged()
                && episode.may_follow_link_loss(lost_at, down_until)
                && !episode.node.is_comparable_to(master)
                && episode.may_be_master(self.logs)
        })
    }

    /// Adds the logs of the nodes that were replicating from a failed node's address.
    fn add_replicas_by_address(&mut self) {
        for episode in self.episodes.iter_mut().filter(|episode| episode.node.address.is_some()) {
            for (index, log) in self.logs.iter().enumerate() {
                if log.master_at(episode.at - 1) == episode.node.address.as_deref() {
                    episode.add_replica(index);
                }
            }
        }
    }

    /// Adds the exits, demotions and losses of the majority that nodes log about themselves.
    pub(super) fn add_own_outages(&mut self) {
        let demotions = self.matching_entries(LogEntry::is_demotion);
        let minorities = majority_losses(self.logs);

        // First find out which logs belong to the failed nodes.
        for &demotion in &demotions {
            self.match_demotion(demotion);
        }
        self.add_exits();
        self.match_minorities(&minorities);

        // Then add the lines, which start new episodes if they fit none.
        for demotion in demotions {
            self.add_demotion(demotion, &minorities);
        }
        for minority in minorities {
            self.add_minority(minority.start);
        }
    }

    fn add_exits(&mut self) {
        let exits = master_exits(self.logs);
        for exit in &exits {
            // An exit whose log already belongs to an episode does not compete with this one.
            let mut rivals = exits.iter().filter(|other| other.coincides_with(exit));
            let is_alone = rivals.all(|rival| {
                self.episodes.iter().any(|episode| episode.node.log == Some(rival.start.log))
            });

            let is_matched = self.try_attach_outage(exit, is_alone);
            if !is_matched {
                let at = if exit.is_start_logged { exit.start.entry.at } else { exit.end };
                self.begin_episode(NodeKey::of_log(exit.start.log), at);
            }
        }
    }

    fn match_minorities(&mut self, minorities: &[LoggedOutage<'l>]) {
        let of_masters =
            minorities.iter().filter(|outage| outage.start.entry.role == LogRole::Master);
        for outage in of_masters.clone() {
            let is_alone = !of_masters.clone().any(|other| other.coincides_with(outage));
            self.try_attach_outage(outage, is_alone);
        }
    }

    /// Records an old master's demotion as proof that its successor was promoted.
    fn add_demotion(&mut self, demotion: EntryRef<'l>, minorities: &[LoggedOutage<'l>]) {
        let LogFact::BecameReplica(successor) = demotion.entry.fact else { return };
        let mut promotions = self.episodes.iter().filter_map(|episode| episode.promotion);
        let is_recorded = promotions.any(|proof| std::ptr::eq(proof.entry, demotion.entry));
        if is_recorded {
            return;
        }

        let index = match self.episode_of_demotion(demotion) {
            Some(index) => index,
            None => {
                // If the demotion ended a time in the minority, the episode began with that.
                let minority = minorities.iter().find(|outage| {
                    outage.start.log == demotion.log && outage.end == demotion.entry.at
                });
                let start = minority.map_or(demotion, |outage| outage.start);
                self.begin_episode(NodeKey::of_log(demotion.log), start.entry.at)
            }
        };

        let episode = &mut self.episodes[index];
        if episode.promotion.is_none() {
            episode.promotion = Some(demotion);
            episode.successor = self.identities.complete(NodeKey::of_id(successor));
        }
    }

    /// Returns the latest episode of a demoted master, if the demotion can be its result.
    fn episode_of_demotion(&self, demotion: EntryRef<'_>) -> Option<usize> {
        let at = demotion.entry.at;
        let (index, episode) = self
            .episodes
            .iter()
            .enumerate()
            .filter(|(_, episode)| episode.node.log == Some(demotion.log) && episode.at <= at + 500)
            .max_by_key(|(_, episode)| episode.at)?;

        let ended_without_failover =
            episode.promotion.is_none() && at >= episode.cleared_at().saturating_add(5_000);
        if ended_without_failover {
            return None;
        }

        let is_recent = at - episode.at < 10_000;
        let has_just_started =
            self.logs[demotion.log].has_entry_between(&LogFact::Ready, at - 5_000, at);
        if episode.is_flagged() || is_recent || has_just_started { Some(index) } else { None }
    }

    fn add_minority(&mut self, sign: EntryRef<'l>) {
        let at = sign.entry.at;
        let lead = MINORITY_LAG + self.logs[sign.log].clock_tolerance();
        let nearby = self.latest_episode(|episode| {
            episode.start_time() - lead <= at && at <= episode.at + DETECTION_MAX
        });
        let index = match nearby {
            Some(index) => index,
            None => self.begin_episode(NodeKey::default(), at),
        };
        self.episodes[index].minority.push(sign);
    }

    /// Identifies the log of an old master by the line in which it follows its successor.
    fn match_demotion(&mut self, demotion: EntryRef<'l>) {
        let LogFact::BecameReplica(id) = demotion.entry.fact else { return };
        let old_master = self.identities.complete(NodeKey::of_log(demotion.log));
        let successor = self.identities.complete(NodeKey::of_id(id));

        let deadline = demotion.entry.at + self.logs[demotion.log].clock_tolerance();
        let may_be_about_old_master = |episode: &Episode<'_>| {
            episode.at <= deadline
                && episode.may_own_log(demotion.log)
                && episode.node.may_be_same_node(&old_master)
        };

        // Prefer an episode with the same successor. Otherwise, accept the only failover whose
        // winner may be that node.
        let mut found = self.latest_episode(|episode| {
            may_be_about_old_master(episode) && episode.successor.is_same_node(&successor)
        });
        if found.is_none() {
            found = self.sole_episode(|episode| {
                may_be_about_old_master(episode)
                    && episode.promotion.is_some()
                    && episode.successor.may_be_same_node(&successor)
            });
        }

        if let Some(index) = found {
            self.identify(index, &old_master);
        }
    }

    /// Finds the episode for an outage that a node's own log shows, and returns true on success.
    ///
    /// If `is_alone`, no other log has a similar outage. The timing is then enough to record this
    /// log as that of an episode's unidentified node.
    fn try_attach_outage(&mut self, outage: &LoggedOutage<'l>, is_alone: bool) -> bool {
        let log = outage.start.log;
        let mut episodes_of_node =
            self.episodes.iter().filter(|episode| episode.node.log == Some(log));
        if episodes_of_node.any(|episode| outage.overlaps(episode, self.logs)) {
            return true;
        }
        if !is_alone {
            return false;
        }

        let node = self.identities.complete(NodeKey::of_log(log));
        let found = self.sole_episode(|episode| {
            episode.may_own_log(log)
                && !episode.node.is_comparable_to(&node)
                && outage.may_explain(episode, self.logs)
        });
        let Some(index) = found else { return false };

        self.identify(index, &node);
        self.episodes[index].is_matched_by_time = true;
        true
    }
}
