//! Describes what a shard is waiting for.

use crate::story::causes::Silence;
use crate::story::narration::{Names, duration, millis, verb};
use crate::story::narrator::was_never_linked;
use crate::story::service_text;
use crate::story::shard::{Tally, Wait};
use sim_engine::network::NodeNo;
use sim_engine::service::{SlotService, UnavailableCause};

const NODE_TIMEOUT: &str = "cluster-node-timeout";

impl Wait {
    /// Returns the name of the phase.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Wait::NextPing { .. } => "next ping",
            Wait::NodeTimeout { .. } | Wait::PendingPing { .. } | Wait::LongerTimeout { .. } => {
                "node timeout"
            }
            Wait::Undetected { .. } | Wait::AddressLost { .. } | Wait::Forgotten { .. } => {
                "undetected"
            }
            Wait::StillReplies { .. } => "no election",
            Wait::OpenSlot { .. } => "open slot",
            Wait::ClockSetBack { .. } => "clock",
            Wait::LeftoverPause { .. } => "write pause",
            Wait::Quorum { .. } => "quorum",
            Wait::ElectionDelay { .. } => "election delay",
            Wait::Votes { .. } => "votes",
            Wait::ElectionRetry { .. } | Wait::SplitVote { .. } => "election retry",
            Wait::Announcement { .. } => "announcement",
            Wait::FailHold { .. } => "FAIL hold",
            Wait::Reconnection { .. } => "next PONG",
            Wait::StartupDelay { .. } => "startup delay",
            Wait::RejoinDelay { .. } => "rejoin delay",
            Wait::NoReplica { .. } => "no replica",
            Wait::ReplicaCutOff { .. } => "no votes",
            Wait::NoMajority { .. } => "no majority",
            Wait::Partition { silence: Silence::CutOff, .. } => "partition",
            Wait::Partition { .. } => "no reply",
            Wait::DataTooOld { .. } => "data too old",
            Wait::FailoverDisabled { .. } => "failover disabled",
            Wait::Unassigned { .. } => "unassigned slots",
            Wait::ConfigSave { .. } => "config save",
            Wait::Obstacle(service) => obstacle_name(service),
            Wait::Unexplained => "unexplained",
        }
    }

    /// Returns the directive that controls the phase at its current value, if there is one.
    #[must_use]
    pub fn setting(&self) -> Option<&'static str> {
        match *self {
            Wait::NextPing { .. }
            | Wait::NodeTimeout { .. }
            | Wait::PendingPing { .. }
            | Wait::LongerTimeout { .. }
            | Wait::Quorum { .. }
            | Wait::FailHold { .. } => Some(NODE_TIMEOUT),
            Wait::ElectionDelay { follows_timeout, .. }
            | Wait::ElectionRetry { follows_timeout, .. }
            | Wait::SplitVote { follows_timeout, .. }
            | Wait::RejoinDelay { follows_timeout, .. } => follows_timeout.then_some(NODE_TIMEOUT),
            Wait::DataTooOld { .. } => Some("cluster-replica-validity-factor"),
            Wait::FailoverDisabled { .. } => Some("cluster-replica-no-failover"),
            Wait::Unassigned { .. } => Some("cluster-require-full-coverage"),
            Wait::Obstacle(service) => service.setting(),
            Wait::ConfigSave { .. }
            | Wait::Undetected { .. }
            | Wait::AddressLost { .. }
            | Wait::Forgotten { .. }
            | Wait::StillReplies { .. }
            | Wait::OpenSlot { .. }
            | Wait::ClockSetBack { .. }
            | Wait::LeftoverPause { .. }
            | Wait::Votes { .. }
            | Wait::Announcement { .. }
            | Wait::Reconnection { .. }
            | Wait::StartupDelay { .. }
            | Wait::NoReplica { .. }
            | Wait::ReplicaCutOff { .. }
            | Wait::NoMajority { .. }
            | Wait::Partition { .. }
            | Wait::Unexplained => None,
        }
    }

    /// Returns true if a lower value of the setting would shorten the phase.
    pub(crate) fn grows_with_setting(&self) -> bool {
        !matches!(self, Wait::Obstacle(_)) && self.setting() == Some(NODE_TIMEOUT)
    }

    /// Describes an [obstacle](Self::is_obstacle) in the past tense. Returns the node that is the
    /// subject, if any, and the rest of the clause.
    pub(in crate::story) fn as_past(&self, names: &Names) -> (Vec<NodeNo>, String) {
        let name = |node| names.of_node(node);
        let clause = match *self {
            Wait::NoReplica { master, .. } => {
                return (vec![master], "had no working replica".into());
            }
            Wait::NoMajority { node, reached } => {
                format!("{} could reach only {}", name(node), reached.against_quorum())
            }
            Wait::ReplicaCutOff { master, replica, .. } => {
                format!("{} could reach too few masters to replace {}", name(replica), name(master))
            }
            Wait::Undetected { master, .. } => {
                format!("no master had timed out on {} yet", name(master))
            }
            Wait::AddressLost { master, .. } => {
                format!("the nodes stopped pinging the old entry of {}", name(master))
            }
            Wait::ClockSetBack { node } => {
                format!("the clock of {} had gone back, which prolonged the timeouts", name(node))
            }
            Wait::DataTooOld { replica, age, .. } if was_never_linked(age) => {
                format!("{} had not synced, and so could not start an election", name(replica))
            }
            Wait::DataTooOld { replica, .. } => {
                format!("the data of {} was too old for an election", name(replica))
            }
            Wait::FailoverDisabled { replica } => {
                format!("{} was configured not to fail over", name(replica))
            }
            Wait::SplitVote { replica, .. } => {
                format!(
                    "{} competed with another replica for votes, and had to retry",
                    name(replica)
                )
            }
            Wait::ElectionRetry { replica, votes: Some(votes), .. } => {
                format!("{} got {}", name(replica), votes.of_votes())
            }
            Wait::Unassigned { node } => {
                format!("{} knew no owner for some slots, and refused clients", name(node))
            }
            _ => self.reason(names),
        };
        (Vec::new(), clause)
    }

    /// Returns the reason as a clause.
    #[must_use]
    pub fn reason(&self, names: &Names) -> String {
        self.reason_about(None, names)
    }

    /// Like [`Self::reason`], for a sentence about `subject`, which the clause may call "it".
    pub(in crate::story) fn reason_about(&self, subject: Option<NodeNo>, names: &Names) -> String {
        let name = |node| names.of_node(node);
        let actor = |node| if Some(node) == subject { "it" } else { name(node) };
        match *self {
            Wait::NodeTimeout { master, timeout, silence } => {
                let rule = format!(
                    "a majority of masters must each wait {} for a reply from {}, counted from \
                     their next attempt to reach it",
                    duration(timeout),
                    name(master)
                );
                match silence {
                    Some(silence @ (Silence::Slow(trip) | Silence::ShortTimeout(trip)))
                        if trip <= timeout =>
                    {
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
            Wait::NextPing { master, voter, is_late } => {
                let bound = if is_late { "gossip can delay it beyond" } else { "up to about" };
                format!(
                    "a timer starts only with a ping, and {} is the last of the quorum to ping {} \
                     ({bound} half of {NODE_TIMEOUT})",
                    name(voter),
                    name(master)
                )
            }
            Wait::PendingPing { master, voter, timeout, silence } => {
                let wait = format!("{} waits {} for a reply", name(voter), duration(timeout));
                match silence {
                    Some(silence) => format!("{wait}, but {}", silence.clause(name(master))),
                    None => wait,
                }
            }
            Wait::LongerTimeout { master, voter, timeout } => format!(
                "the quorum needs {}, whose own node timeout is longer: it waits {} for a reply \
                 from {}, counted from its next attempt",
                name(voter),
                duration(timeout),
                name(master)
            ),
            Wait::Undetected { master, flags, timeout: Some(timeout) } if flags.count == 0 => {
                format!(
                    "no master flags {} as PFAIL, which takes {} from its next ping \
                     ({NODE_TIMEOUT})",
                    name(master),
                    duration(timeout)
                )
            }
            Wait::Undetected { master, flags, timeout: None } if flags.count == 0 => format!(
                "no master flags {} as PFAIL: only masters count, and the quorum is {}",
                name(master),
                flags.quorum()
            ),
            Wait::Undetected { master, flags, .. } => flags.of_flags(name(master)),
            Wait::AddressLost { master, occupant } => {
                let cause = if occupant == master {
                    format!("{} now has a new ID", name(master))
                } else {
                    format!("{} has the address of {}", name(occupant), name(master))
                };
                format!("{cause}, so nodes flag the old entry `noaddr` and stop pinging it")
            }
            Wait::Forgotten { master, by } => format!(
                "{} {} forgotten {}, so no quorum can report it or vote for its replica",
                by.list(names),
                verb(by.count, "has", "have"),
                name(master)
            ),
            Wait::Quorum { master, replica } => format!(
                "{} marks {} as FAIL once gossip has brought the masters' reports together",
                actor(replica),
                name(master)
            ),
            Wait::StillReplies { master, replica, votes: Some(votes) } => format!(
                "{} got {}, then cleared FAIL for {} after a reply",
                actor(replica),
                votes.of_votes(),
                name(master)
            ),
            Wait::StillReplies { master, replica, votes: None } => format!(
                "{} still gets replies from {}, and does not mark it as FAIL",
                actor(replica),
                name(master)
            ),
            Wait::SplitVote { replica, interval, .. } => format!(
                "{} competed with another replica for one epoch, and waits {} to retry. \
                 Valkey 8.1 staggers elections, and retries as soon as a rival wins",
                actor(replica),
                duration(interval)
            ),
            Wait::LeftoverPause { node } => format!(
                "{} has been replaced, but holds the writes that it has received until its pause \
                 expires. Redis 6.2.8 fixes this (rule unpause-after-failover)",
                actor(node)
            ),
            Wait::ElectionDelay { replica, .. } => {
                format!("{} waits for a partly random time before requesting votes", actor(replica))
            }
            Wait::Votes { replica } => format!("{} requests and collects votes", actor(replica)),
            Wait::ElectionRetry { replica, votes: Some(votes), interval, .. } => format!(
                "{} got {} in time, and cannot try again until {} after its request",
                actor(replica),
                votes.of_votes(),
                duration(interval)
            ),
            Wait::ElectionRetry { replica, votes: None, interval, .. } => format!(
                "{} cannot start an election until {} after its last one",
                actor(replica),
                duration(interval)
            ),
            Wait::Announcement { node, winner } => {
                format!("{} has yet to learn of the promotion of {}", actor(node), name(winner))
            }
            Wait::OpenSlot { node, master, slot, has_more } => format!(
                "{} is importing slot {slot}, and therefore still sees the replaced {} as its \
                 owner; to fix this, run `CLUSTER SETSLOT {slot} STABLE` on {}{}",
                actor(node),
                name(master),
                name(node),
                if has_more { ", and likewise for each other slot that it imports" } else { "" }
            ),
            Wait::FailHold { node, master, hold } => format!(
                "{} is reachable, but {} keeps FAIL on a master with slots for two node timeouts, or {}",
                name(master),
                name(node),
                duration(hold)
            ),
            Wait::Reconnection { node } => {
                format!("{} keeps flagging a peer until that peer answers a ping", actor(node))
            }
            Wait::StartupDelay { node, delay } => format!(
                "{} refuses clients for {} after starting as a master",
                actor(node),
                duration(delay)
            ),
            Wait::RejoinDelay { node, delay, .. } => format!(
                "{} refuses clients for {} after leaving a minority",
                actor(node),
                duration(delay)
            ),
            Wait::ClockSetBack { node } => {
                format!("the clock of {} was set back, which prolongs its timers", name(node))
            }
            Wait::NoReplica { master, silent } if silent.count == 0 => {
                format!("{} does not respond, and no replica is up to replace it", name(master))
            }
            Wait::NoReplica { master, silent } => format!(
                "{} does not respond, and neither {} {}",
                name(master),
                verb(silent.count, "does its only replica,", "do its replicas,"),
                silent.list(names)
            ),
            Wait::ReplicaCutOff { replica, reached, .. } if Some(replica) == subject => {
                format!("it reaches only {}", reached.against_quorum())
            }
            Wait::ReplicaCutOff { master, replica, reached } => format!(
                "{} cannot replace {}: it reaches only {}",
                actor(replica),
                name(master),
                reached.against_quorum()
            ),
            Wait::NoMajority { node, reached } => {
                format!("{} reaches only {}", actor(node), reached.against_quorum())
            }
            Wait::Partition { node, master, silence: Silence::CutOff } => {
                format!("{} is cut off from {}", actor(node), name(master))
            }
            Wait::Partition { node, master, silence } => format!(
                "{} has timed out on {}: {}",
                actor(node),
                name(master),
                silence.clause(name(master))
            ),
            Wait::DataTooOld { replica, age, .. } if was_never_linked(age) => {
                format!("{} had not synced since it started or got this master", actor(replica))
            }
            Wait::DataTooOld { replica, age, limit } => {
                let data = if Some(replica) == subject {
                    "its data".to_owned()
                } else {
                    format!("{}'s data", name(replica))
                };
                format!("{data} was {} old, and the limit is {}", millis(age), millis(limit))
            }
            Wait::FailoverDisabled { replica } => {
                format!("{} is configured not to fail over", actor(replica))
            }
            Wait::Obstacle(service) => {
                service_text::reason(&service, service.node.as_slice(), names)
            }
            Wait::Unassigned { node } => format!("{} knows no owner for some slots", actor(node)),
            Wait::ConfigSave { node } => format!("{} is writing nodes.conf", actor(node)),
            Wait::Unexplained => "no recorded decision accounts for this time".to_owned(),
        }
    }
}

impl Silence {
    /// Returns a clause on why the replies of `peer` are missing.
    fn clause(self, peer: &str) -> String {
        match self {
            Silence::Dead => format!("{peer} is down"),
            Silence::Paused => format!("{peer} is paused"),
            Silence::NewId => format!("{peer} has a new ID"),
            Silence::CutOff => format!("{peer} is cut off"),
            Silence::Slow(trip) | Silence::ShortTimeout(trip) => {
                format!("a round trip to {peer} takes up to {}", duration(trip))
            }
            Silence::Lossy(per_mille) => {
                format!("a link to {peer} loses {}% of its packets", f64::from(per_mille) / 10.0)
            }
            Silence::Intercepted => format!("a step drops or holds heartbeats on a link to {peer}"),
            Silence::StaleAddress => format!("{peer} has moved to another address"),
            Silence::SlowDisk => "a slow disk stalls a node".to_owned(),
            Silence::Blocked => "a node is blocked in a command or on the disk".to_owned(),
            Silence::Clock => "a node's clock has been changed".to_owned(),
        }
    }
}

impl Tally {
    /// Returns a phrase such as "2 of 4 masters, and the quorum is 3".
    pub(in crate::story) fn against_quorum(self) -> String {
        format!("{} of {} masters, and the quorum is {}", self.count, self.masters, self.quorum())
    }

    /// Returns a clause on the masters that flag `node`, although no node has marked it as FAIL.
    pub(in crate::story) fn of_flags(self, node: &str) -> String {
        let Tally { count, masters } = self;
        let flag = verb(count, "flags", "flag");
        let flags = format!("{count} of {masters} masters {flag} {node} as PFAIL");
        if self.is_quorum() {
            return format!("{flags}, but no node has collected a quorum of their reports");
        }
        format!("only {flags}, and the quorum is {}", self.quorum())
    }

    fn of_votes(self) -> String {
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
