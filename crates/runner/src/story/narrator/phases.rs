//! Describes the phases of an outage.

use crate::story::narration::{Names, duration};
use crate::story::phases::Wait;
use crate::story::service_text;
use sim_engine::service::{Obstacle, SlotService};

const NODE_TIMEOUT: &str = "cluster-node-timeout";

impl Wait {
    /// Returns the name of the phase.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Wait::NodeTimeout { .. } => "node timeout",
            Wait::Undetected { .. } => "undetected",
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
            Wait::NoReplica { .. } | Wait::ReplicaCutOff { .. } => "no replica",
            Wait::NoMajority { .. } => "no majority",
            Wait::Partition { .. } => "partition",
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
            Wait::NodeTimeout { .. } | Wait::Quorum { .. } | Wait::FailHold { .. } => {
                Some(NODE_TIMEOUT)
            }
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

    /// Returns the reason as a clause.
    #[must_use]
    pub fn reason(&self, names: &Names) -> String {
        let name = |node| names.of_node(node);
        match *self {
            Wait::NodeTimeout { master, timeout } => format!(
                "a majority of masters must each wait {} for a reply from {}, counted from their \
                 next attempt to reach it",
                duration(timeout),
                name(master)
            ),
            Wait::Undetected { master } => {
                format!("{} does not respond, but no node has marked it as FAIL", name(master))
            }
            Wait::Quorum { master, replica } => format!(
                "{} marks {} as FAIL once gossip has brought the masters' reports together",
                name(replica),
                name(master)
            ),
            Wait::SplitVote { replica, interval, .. } => format!(
                "{} competed with another replica for one epoch, and waits {} to retry. \
                 Valkey 8.1 staggers elections, and retries as soon as a rival wins",
                name(replica),
                duration(interval)
            ),
            Wait::LeftoverPause { node } => format!(
                "{} has been replaced, but holds the writes that it has received until its pause \
                 expires. Redis 6.2.8 fixes this (rule unpause-after-failover)",
                name(node)
            ),
            Wait::ElectionDelay { replica, .. } => {
                format!("{} waits for a partly random time before requesting votes", name(replica))
            }
            Wait::Votes { replica } => format!("{} requests and collects votes", name(replica)),
            Wait::ElectionRetry { replica, interval, .. } => format!(
                "{} cannot start an election until {} after its last one",
                name(replica),
                duration(interval)
            ),
            Wait::Announcement { node, winner } => {
                format!("{} has yet to learn of the promotion of {}", name(node), name(winner))
            }
            Wait::FailHold { node, master, hold } => format!(
                "{} is reachable, but {} keeps FAIL on a master with slots for two node timeouts, or {}",
                name(master),
                name(node),
                duration(hold)
            ),
            Wait::Reconnection { node } => {
                format!("{} keeps flagging a peer until that peer answers a ping", name(node))
            }
            Wait::StartupDelay { node, delay } => format!(
                "{} refuses clients for {} after starting as a master",
                name(node),
                duration(delay)
            ),
            Wait::RejoinDelay { node, delay, .. } => format!(
                "{} refuses clients for {} after leaving a minority",
                name(node),
                duration(delay)
            ),
            Wait::NoReplica { master } => {
                format!("{} does not respond, and no replica is up to replace it", name(master))
            }
            Wait::ReplicaCutOff { master, replica } => format!(
                "{} cannot replace {}, because it is cut off from the majority",
                name(replica),
                name(master)
            ),
            Wait::NoMajority { node } => {
                format!("too many masters are down or cut off from {}", name(node))
            }
            Wait::Partition { node, master } => {
                format!("{} is cut off from {}", name(node), name(master))
            }
            Wait::DataTooOld { replica } => {
                format!("{} finds its data too old to start an election", name(replica))
            }
            Wait::FailoverDisabled { replica } => {
                format!("{} is configured not to fail over", name(replica))
            }
            Wait::Obstacle(service) => {
                service_text::reason(&service, service.node.as_slice(), names)
            }
            Wait::Unassigned { node } => format!("{} knows no owner for some slots", name(node)),
            Wait::ConfigSave { node } => format!("{} is writing nodes.conf", name(node)),
            Wait::Unexplained => "no recorded decision accounts for this time".to_owned(),
        }
    }
}

fn obstacle_name(service: &SlotService) -> &'static str {
    let Some(obstacle) = service.access.obstacle() else { return "unexplained" };
    match obstacle {
        _ if service.asked_by.is_some() => "slot migration",
        Obstacle::Trimming | Obstacle::RedirectLoop | Obstacle::StaleAddress => "slot migration",
        Obstacle::Pause(_) => "write pause",
        Obstacle::NoReplicas => "too few replicas",
        Obstacle::OutOfMemory => "out of memory",
        Obstacle::ReadOnly | Obstacle::MasterDown => "replica with slots",
        Obstacle::Loading => "loading",
        Obstacle::BusyScript | Obstacle::Blocked => "blocked",
        Obstacle::Unreachable => "clients cut off",
        Obstacle::Unclaimed => "unassigned slots",
        // A stopped master is followed through its failover, so this one has a process again.
        Obstacle::Stopped => "starting",
        Obstacle::Frozen | Obstacle::ClusterDown(_) => "unexplained",
    }
}
