//! Describes what a shard is waiting for.

use crate::trace::causes::NoReplyCause;
use crate::trace::format::{DisplayNames, duration, millis, verb};
use crate::trace::formatter::has_never_connected;
use crate::trace::formatter::tasks::OUTPUT_LIMIT;
use crate::trace::shard::{PhaseKind, QuorumCount};
use crate::trace::{SyncSetback, describe_sync_failure, service_text};
use sim_engine::{NodeNo, SlotService};
use sim_node::{SyncFailure, UnavailableCause};

const NODE_TIMEOUT: &str = "cluster-node-timeout";

impl PhaseKind {
    /// Returns the name of the phase.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            PhaseKind::NextPing { .. } => "next ping",
            PhaseKind::NodeTimeout { .. }
            | PhaseKind::PendingPing { .. }
            | PhaseKind::LongerTimeout { .. } => "node timeout",
            PhaseKind::Undetected { .. }
            | PhaseKind::AddressLost { .. }
            | PhaseKind::Forgotten { .. } => "undetected",
            PhaseKind::MasterStillReachable { .. } => "no election",
            PhaseKind::OpenSlot { .. } => "open slot",
            PhaseKind::ClockSetBack { .. } => "clock",
            PhaseKind::LeftoverPause { .. } => "write pause",
            PhaseKind::AwaitingQuorum { .. } => "quorum",
            PhaseKind::ElectionDelay { .. } => "election delay",
            PhaseKind::AwaitingVotes { .. } => "votes",
            PhaseKind::ElectionRetry { .. } | PhaseKind::SplitVote { .. } => "election retry",
            PhaseKind::PromotionPropagation { .. } => "announcement",
            PhaseKind::FailUndoDelay { .. } => "FAIL hold",
            PhaseKind::Reconnection { .. } => "next PONG",
            PhaseKind::StartupDelay { .. } => "startup delay",
            PhaseKind::RejoinDelay { .. } => "rejoin delay",
            PhaseKind::NoReplica { .. } => "no replica",
            PhaseKind::ReplicaCutOff { .. } => "no votes",
            PhaseKind::NoMajority { .. } => "no majority",
            PhaseKind::Partition { cause: NoReplyCause::CutOff, .. } => "partition",
            PhaseKind::Partition { .. } => "no reply",
            PhaseKind::DataTooOld { .. } => "data too old",
            PhaseKind::BusyMaster { task, .. } | PhaseKind::BusyReplica(task) => task.phase_name(),
            PhaseKind::FailoverDisabled { .. } => "failover disabled",
            PhaseKind::Unassigned { .. } => "unassigned slots",
            PhaseKind::ConfigSave { .. } => "config save",
            PhaseKind::Obstacle(service) => obstacle_name(service),
            PhaseKind::Unexplained => "unexplained",
        }
    }

    /// Returns the directive that controls the phase at its current value, if there is one.
    #[must_use]
    pub fn setting(&self) -> Option<&'static str> {
        match *self {
            PhaseKind::NextPing { .. }
            | PhaseKind::NodeTimeout { .. }
            | PhaseKind::PendingPing { .. }
            | PhaseKind::LongerTimeout { .. }
            | PhaseKind::AwaitingQuorum { .. }
            | PhaseKind::FailUndoDelay { .. } => Some(NODE_TIMEOUT),
            PhaseKind::ElectionDelay { scales_with_timeout, .. }
            | PhaseKind::ElectionRetry { scales_with_timeout, .. }
            | PhaseKind::SplitVote { scales_with_timeout, .. }
            | PhaseKind::RejoinDelay { scales_with_timeout, .. } => {
                scales_with_timeout.then_some(NODE_TIMEOUT)
            }
            PhaseKind::DataTooOld { sync_failure: Some(SyncFailure::HeldDown), .. } => None,
            PhaseKind::DataTooOld { sync_failure: Some(failure), .. }
                if failure.is_authentication() =>
            {
                Some("masterauth")
            }
            PhaseKind::DataTooOld { setback: Some(SyncSetback::OutputLimit(_)), .. } => {
                Some(OUTPUT_LIMIT)
            }
            PhaseKind::DataTooOld { .. } => Some("cluster-replica-validity-factor"),
            PhaseKind::FailoverDisabled { .. } => Some("cluster-replica-no-failover"),
            PhaseKind::Unassigned { .. } => Some("cluster-require-full-coverage"),
            PhaseKind::Obstacle(service) => service.setting(),
            PhaseKind::ConfigSave { .. }
            | PhaseKind::BusyMaster { .. }
            | PhaseKind::BusyReplica(_)
            | PhaseKind::Undetected { .. }
            | PhaseKind::AddressLost { .. }
            | PhaseKind::Forgotten { .. }
            | PhaseKind::MasterStillReachable { .. }
            | PhaseKind::OpenSlot { .. }
            | PhaseKind::ClockSetBack { .. }
            | PhaseKind::LeftoverPause { .. }
            | PhaseKind::AwaitingVotes { .. }
            | PhaseKind::PromotionPropagation { .. }
            | PhaseKind::Reconnection { .. }
            | PhaseKind::StartupDelay { .. }
            | PhaseKind::NoReplica { .. }
            | PhaseKind::ReplicaCutOff { .. }
            | PhaseKind::NoMajority { .. }
            | PhaseKind::Partition { .. }
            | PhaseKind::Unexplained => None,
        }
    }

    /// Returns true if a lower value of the setting would shorten the phase.
    pub(crate) fn grows_with_setting(&self) -> bool {
        !matches!(self, PhaseKind::Obstacle(_)) && self.setting() == Some(NODE_TIMEOUT)
    }

    /// Describes an [obstacle](Self::is_obstacle) in the past tense. Returns the node that is the
    /// subject, if any, and the rest of the clause.
    pub(in crate::trace) fn describe_in_past_tense(
        &self,
        names: &DisplayNames,
    ) -> (Vec<NodeNo>, String) {
        let name = |node| names.name(node);
        let clause = match *self {
            PhaseKind::NoReplica { master, .. } => {
                return (vec![master], "had no working replica".into());
            }
            PhaseKind::BusyMaster { task, has_replica: false } => {
                return (vec![task.node], "had no working replica".into());
            }
            PhaseKind::BusyReplica(task) => format!(
                "{} could not start an election while it was {}",
                name(task.node),
                task.phase_name()
            ),
            PhaseKind::NoMajority { node, reachable } => {
                format!("{} could reach only {}", name(node), reachable.compare_with_quorum())
            }
            PhaseKind::ReplicaCutOff { master, replica, .. } => {
                format!("{} could reach too few masters to replace {}", name(replica), name(master))
            }
            PhaseKind::Undetected { master, .. } => {
                format!("no master had timed out on {} yet", name(master))
            }
            PhaseKind::AddressLost { master, .. } => {
                format!("the nodes stopped pinging the old entry of {}", name(master))
            }
            PhaseKind::ClockSetBack { node } => {
                format!("the clock of {} had gone back, which prolonged the timeouts", name(node))
            }
            PhaseKind::DataTooOld { replica, sync_failure: Some(failure), .. } => format!(
                "{} could not sync, and so could not start an election: {}",
                name(replica),
                describe_sync_failure(failure)
            ),
            PhaseKind::DataTooOld { replica, setback: Some(setback), .. } => format!(
                "{} had not synced, and so could not start an election: {}",
                name(replica),
                setback.describe()
            ),
            PhaseKind::DataTooOld { replica, age, .. } if has_never_connected(age) => {
                format!("{} had not synced, and so could not start an election", name(replica))
            }
            PhaseKind::DataTooOld { replica, .. } => {
                format!("the data of {} was too old for an election", name(replica))
            }
            PhaseKind::FailoverDisabled { replica } => {
                format!("{} was configured not to fail over", name(replica))
            }
            PhaseKind::SplitVote { replica, .. } => {
                format!(
                    "{} competed with another replica for votes, and had to retry",
                    name(replica)
                )
            }
            PhaseKind::ElectionRetry { replica, votes: Some(votes), .. } => {
                format!("{} got {}", name(replica), votes.describe_votes())
            }
            PhaseKind::Unassigned { node } => {
                format!("{} knew no owner for some slots, and refused clients", name(node))
            }
            _ => self.reason(names),
        };
        (Vec::new(), clause)
    }

    /// Returns the reason as a clause.
    #[must_use]
    pub(crate) fn reason(&self, names: &DisplayNames) -> String {
        self.reason_with_subject(None, names)
    }

    /// Like [`Self::reason`], for a sentence about `subject`, which the clause may call "it".
    pub(in crate::trace) fn reason_with_subject(
        &self,
        subject: Option<NodeNo>,
        names: &DisplayNames,
    ) -> String {
        let name = |node| names.name(node);
        let actor = |node| if Some(node) == subject { "it" } else { name(node) };
        match *self {
            PhaseKind::NodeTimeout { master, timeout, cause: silence } => {
                let rule = format!(
                    "a majority of masters must each wait {} for a reply from {}, counted from \
                     their next attempt to reach it",
                    duration(timeout),
                    name(master)
                );
                match silence {
                    Some(
                        silence @ (NoReplyCause::HighLatency(trip)
                        | NoReplyCause::ShortTimeout(trip)),
                    ) if trip <= timeout => {
                        format!(
                            "{}, and a link that is silent for half the timeout is reopened, which \
                         takes another; {rule}",
                            silence.clause(name(master))
                        )
                    }
                    Some(silence) => format!("{}, and {rule}", silence.clause(name(master))),
                    None => rule,
                }
            }
            PhaseKind::NextPing { master, voter, is_late } => {
                let bound = if is_late { "gossip can delay it beyond" } else { "up to about" };
                format!(
                    "a timer starts only with a ping, and {} is the last of the quorum to ping {} \
                     ({bound} half of {NODE_TIMEOUT})",
                    name(voter),
                    name(master)
                )
            }
            PhaseKind::PendingPing { master, voter, timeout, cause: silence } => {
                let wait = format!("{} waits {} for a reply", name(voter), duration(timeout));
                match silence {
                    Some(silence) => format!("{wait}, but {}", silence.clause(name(master))),
                    None => wait,
                }
            }
            PhaseKind::LongerTimeout { master, voter, timeout } => format!(
                "the quorum needs {}, whose own node timeout is longer: it waits {} for a reply \
                 from {}, counted from its next attempt",
                name(voter),
                duration(timeout),
                name(master)
            ),
            PhaseKind::Undetected { master, flags, timeout: Some(timeout) } if flags.count == 0 => {
                format!(
                    "no master flags {} as PFAIL, which takes {} from its next ping \
                     ({NODE_TIMEOUT})",
                    name(master),
                    duration(timeout)
                )
            }
            PhaseKind::Undetected { master, flags, timeout: None } if flags.count == 0 => format!(
                "no master flags {} as PFAIL: only masters count, and the quorum is {}",
                name(master),
                flags.quorum()
            ),
            PhaseKind::Undetected { master, flags, .. } => flags.describe_flags(name(master)),
            PhaseKind::AddressLost { master, occupant } => {
                let cause = if occupant == master {
                    format!("{} now has a new ID", name(master))
                } else {
                    format!("{} has the address of {}", name(occupant), name(master))
                };
                format!("{cause}, so nodes flag the old entry `noaddr` and stop pinging it")
            }
            PhaseKind::Forgotten { master, by } => format!(
                "{} {} forgotten {}, so no quorum can report it or vote for its replica",
                by.list(names),
                verb(by.count, "has", "have"),
                name(master)
            ),
            PhaseKind::AwaitingQuorum { master, replica } => format!(
                "{} marks {} as FAIL once gossip has brought the masters' reports together",
                actor(replica),
                name(master)
            ),
            PhaseKind::MasterStillReachable { master, replica, votes: Some(votes) } => format!(
                "{} got {}, then cleared FAIL for {} after a reply",
                actor(replica),
                votes.describe_votes(),
                name(master)
            ),
            PhaseKind::MasterStillReachable { master, replica, votes: None } => format!(
                "{} still gets replies from {}, and does not mark it as FAIL",
                actor(replica),
                name(master)
            ),
            PhaseKind::SplitVote { replica, interval, .. } => format!(
                "{} competed with another replica for one epoch, and waits {} to retry. \
                 Valkey 8.1 staggers elections, and retries as soon as a rival wins",
                actor(replica),
                duration(interval)
            ),
            PhaseKind::LeftoverPause { node } => format!(
                "{} has been replaced, but holds the writes that it has received until its pause \
                 expires. Redis 6.2.8 fixes this (rule unpause-after-failover)",
                actor(node)
            ),
            PhaseKind::ElectionDelay { replica, .. } => {
                format!("{} waits for a partly random time before requesting votes", actor(replica))
            }
            PhaseKind::AwaitingVotes { replica } => {
                format!("{} requests and collects votes", actor(replica))
            }
            PhaseKind::ElectionRetry { replica, votes: Some(votes), interval, .. } => format!(
                "{} got {} in time, and cannot try again until {} after its request",
                actor(replica),
                votes.describe_votes(),
                duration(interval)
            ),
            PhaseKind::ElectionRetry { replica, votes: None, interval, .. } => format!(
                "{} cannot start an election until {} after its last one",
                actor(replica),
                duration(interval)
            ),
            PhaseKind::PromotionPropagation { node, winner } => {
                format!("{} has yet to learn of the promotion of {}", actor(node), name(winner))
            }
            PhaseKind::OpenSlot { node, master, slot, has_more_slots } => format!(
                "{} is importing slot {slot}, and therefore still sees the replaced {} as its \
                 owner; to fix this, run `CLUSTER SETSLOT {slot} STABLE` on {}{}",
                actor(node),
                name(master),
                name(node),
                if has_more_slots {
                    ", and likewise for each other slot that it imports"
                } else {
                    ""
                }
            ),
            PhaseKind::FailUndoDelay { node, master, delay: hold } => format!(
                "{} is reachable, but {} keeps FAIL on a master with slots for two node timeouts, or {}",
                name(master),
                name(node),
                duration(hold)
            ),
            PhaseKind::Reconnection { node } => {
                format!("{} keeps flagging a peer until that peer answers a ping", actor(node))
            }
            PhaseKind::StartupDelay { node, delay } => format!(
                "{} refuses clients for {} after starting as a master",
                actor(node),
                duration(delay)
            ),
            PhaseKind::RejoinDelay { node, delay, .. } => format!(
                "{} refuses clients for {} after leaving a minority",
                actor(node),
                duration(delay)
            ),
            PhaseKind::ClockSetBack { node } => {
                format!("the clock of {} was set back, which prolongs its timers", name(node))
            }
            PhaseKind::NoReplica { master, unresponsive } if unresponsive.count == 0 => {
                format!("{} does not respond, and no replica is up to replace it", name(master))
            }
            PhaseKind::NoReplica { master, unresponsive } => format!(
                "{} does not respond, and neither {} {}",
                name(master),
                verb(unresponsive.count, "does its only replica,", "do its replicas,"),
                unresponsive.list(names)
            ),
            PhaseKind::ReplicaCutOff { replica, reachable, .. } if Some(replica) == subject => {
                format!("it reaches only {}", reachable.compare_with_quorum())
            }
            PhaseKind::ReplicaCutOff { master, replica, reachable } => format!(
                "{} cannot replace {}: it reaches only {}",
                actor(replica),
                name(master),
                reachable.compare_with_quorum()
            ),
            PhaseKind::NoMajority { node, reachable } => {
                format!("{} reaches only {}", actor(node), reachable.compare_with_quorum())
            }
            PhaseKind::Partition { node, master, cause: NoReplyCause::CutOff } => {
                format!("{} is cut off from {}", actor(node), name(master))
            }
            PhaseKind::Partition { node, master, cause: silence } => format!(
                "{} has timed out on {}: {}",
                actor(node),
                name(master),
                silence.clause(name(master))
            ),
            PhaseKind::DataTooOld { replica, age, sync_failure, setback, .. }
                if has_never_connected(age) =>
            {
                let mut text = format!(
                    "{} had not synced since it started or got this master",
                    actor(replica)
                );
                if let Some(failure) = sync_failure {
                    text += &format!(": {}", describe_sync_failure(failure));
                } else if let Some(setback) = setback {
                    text += &format!(": {}", setback.describe());
                }
                text
            }
            PhaseKind::DataTooOld { replica, age, limit, sync_failure, setback } => {
                let data = if Some(replica) == subject {
                    "its data".to_owned()
                } else {
                    format!("{}'s data", name(replica))
                };
                let mut text =
                    format!("{data} was {} old, and the limit is {}", millis(age), millis(limit));
                if let Some(failure) = sync_failure {
                    text += &format!("; it could not resync: {}", describe_sync_failure(failure));
                } else if let Some(setback) = setback {
                    text += &format!("; {}", setback.describe());
                }
                text
            }
            PhaseKind::BusyMaster { task, has_replica } => {
                let remark = if has_replica { "" } else { ", and no replica is up to replace it" };
                format!("{} {}{remark}", name(task.node), task.present_predicate(true))
            }
            PhaseKind::BusyReplica(task) => format!(
                "{} {}, and cannot start an election meanwhile",
                actor(task.node),
                task.present_predicate(true)
            ),
            PhaseKind::FailoverDisabled { replica } => {
                format!("{} is configured not to fail over", actor(replica))
            }
            PhaseKind::Obstacle(service) => {
                service_text::reason(&service, service.node.as_slice(), names)
            }
            PhaseKind::Unassigned { node } => {
                format!("{} knows no owner for some slots", actor(node))
            }
            PhaseKind::ConfigSave { node } => format!("{} is writing nodes.conf", actor(node)),
            PhaseKind::Unexplained => "no recorded decision accounts for this time".to_owned(),
        }
    }
}

impl NoReplyCause {
    /// Returns a clause on why the replies of `peer` are missing.
    fn clause(self, peer: &str) -> String {
        self.clause_for(peer, 1)
    }

    /// Like [`Self::clause`], if `peer` is a list of `count` nodes.
    pub(in crate::trace) fn clause_for(self, peer: &str, count: usize) -> String {
        let is = verb(count, "is", "are");
        match self {
            NoReplyCause::Dead => format!("{peer} {is} down"),
            NoReplyCause::Paused => format!("{peer} {is} paused"),
            NoReplyCause::Saving => format!("{peer} {is} blocked by a save"),
            NoReplyCause::Flushing => format!("{peer} {is} blocked by a flush"),
            NoReplyCause::Loading => {
                format!("{peer} {is} loading {} data", verb(count, "its", "their"))
            }
            NoReplyCause::NewId => {
                format!("{peer} {}", verb(count, "has a new ID", "have new IDs"))
            }
            NoReplyCause::CutOff => format!("{peer} {is} cut off"),
            NoReplyCause::HighLatency(trip) | NoReplyCause::ShortTimeout(trip) => {
                format!("a round trip to {peer} takes up to {}", duration(trip))
            }
            NoReplyCause::PacketLoss(per_mille) => {
                format!("a link to {peer} loses {}% of its packets", f64::from(per_mille) / 10.0)
            }
            NoReplyCause::Intercepted => {
                format!("a step drops or holds heartbeats on a link to {peer}")
            }
            NoReplyCause::StaleAddress => {
                let moved =
                    verb(count, "has moved to another address", "have moved to other addresses");
                format!("{peer} {moved}")
            }
            NoReplyCause::SlowDisk => "a slow disk stalls a node".to_owned(),
            NoReplyCause::Blocked => "a node is blocked in a command or on the disk".to_owned(),
            NoReplyCause::ClockChanged => "a node's clock has been changed".to_owned(),
        }
    }
}

impl QuorumCount {
    /// Returns a phrase such as "2 of 4 masters, and the quorum is 3".
    pub(in crate::trace) fn compare_with_quorum(self) -> String {
        format!("{} of {} masters, and the quorum is {}", self.count, self.masters, self.quorum())
    }

    /// Returns a clause on the masters that flag `node`, although no node has marked it as FAIL.
    pub(in crate::trace) fn describe_flags(self, node: &str) -> String {
        let QuorumCount { count, masters } = self;
        let flag = verb(count, "flags", "flag");
        let flags = format!("{count} of {masters} masters {flag} {node} as PFAIL");
        if self.is_quorum() {
            return format!("{flags}, but no node has collected a quorum of their reports");
        }
        format!("only {flags}, and the quorum is {}", self.quorum())
    }

    fn describe_votes(self) -> String {
        format!("only {} of the {} votes needed", self.count, self.quorum())
    }
}

fn obstacle_name(service: &SlotService) -> &'static str {
    let Some(cause) = service.access.cause() else { return "unexplained" };
    match cause {
        _ if service.ask_source.is_some() => "slot migration",
        UnavailableCause::Trimming
        | UnavailableCause::RedirectLoop
        | UnavailableCause::StaleAddress => "slot migration",
        UnavailableCause::Pause(_) => "write pause",
        UnavailableCause::NoReplicas => "too few replicas",
        UnavailableCause::OutOfMemory => "out of memory",
        UnavailableCause::ReadOnly | UnavailableCause::MasterDown => "replica with slots",
        UnavailableCause::Loading => "loading",
        UnavailableCause::BusyScript | UnavailableCause::Blocked => "blocked",
        UnavailableCause::Unreachable => "clients cut off",
        UnavailableCause::Unclaimed => "unassigned slots",
        // A stopped master is followed through its failover, so this one has a process again.
        UnavailableCause::Stopped => "starting",
        UnavailableCause::Suspended | UnavailableCause::ClusterDown(_) => "unexplained",
    }
}
