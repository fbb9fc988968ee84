//! The event format of the page. Variant and field names are part of the JSON, and
//! `web/viewer/format.d.ts` declares them for the viewer.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::page::decisions::PageQuorum;
use crate::page::impairments::ImpairmentKind;
use crate::page::membership::PageMembership;
use crate::page::selection::ShownNodes;
use crate::page::service::PageService;
use sim_engine::{NodeNo, WriteLossCause};

#[derive(Serialize)]
pub(super) struct PageEvent {
    pub(super) at: u64,
    /// True if the event only restores state, such as the view loaded from nodes.conf at startup.
    /// The page applies it without a caption.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) found: bool,
    /// The send time of the message that caused this event, if the message was delayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sent: Option<u64>,
    /// The index of the ID that the event is about, among those that its node has had.
    #[serde(skip_serializing_if = "is_first")]
    pub(super) identity: usize,
    /// The index of the event in the story, unless this one is derived from several.
    #[serde(skip)]
    pub(super) source: Option<usize>,
    #[serde(flatten)]
    pub(super) what: PageEventKind,
}

impl PageEvent {
    /// Creates an event that has a caption, and that no delayed message caused.
    pub(super) fn new(at: u64, what: PageEventKind) -> PageEvent {
        PageEvent { at, found: false, sent: None, identity: 0, source: None, what }
    }

    pub(super) fn without_caption(at: u64, what: PageEventKind) -> PageEvent {
        PageEvent { found: true, ..PageEvent::new(at, what) }
    }
}

fn is_first(index: &usize) -> bool {
    *index == 0
}

/// The recorded reason for a FAIL flag.
#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum FailBasis {
    Quorum,
    Message,
    Inherited,
    /// Another ID replied at the peer's address.
    OtherId,
    Unknown,
}

#[derive(Serialize, Clone, Copy)]
#[serde(rename_all = "kebab-case")]
pub(super) enum RoleCause {
    Claim,
    SubReplica,
    Reassigned,
}

#[derive(Serialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Heartbeat {
    Ping,
    Pong,
}

/// The network paths that a fault blocks or restores.
#[derive(Serialize, Default)]
pub(super) struct PagePaths {
    /// The paths between nodes, as (sender, receiver).
    pub(super) ways: Vec<(u32, u32)>,
    /// The nodes whose path from the clients is affected.
    pub(super) from_clients: Vec<u32>,
    /// The nodes whose path to the clients is affected.
    pub(super) to_clients: Vec<u32>,
}

/// The kind of an event. `node` is the node that acts or observes, and `about` is the peer that the
/// event refers to.
#[derive(Serialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub(super) enum PageEventKind {
    /// A redis-cli command that changes the cluster.
    Typed {
        text: String,
    },
    /// The description of a disk, clock or network fault.
    Fault {
        text: String,
    },
    /// The process exited or was paused.
    Down {
        node: u32,
        how: &'static str,
    },
    /// The process started or resumed.
    Up {
        node: u32,
        how: &'static str,
    },
    /// A network partition. Nodes that are not listed form one additional group.
    Partition {
        groups: Vec<Vec<u32>>,
    },
    Cut(PagePaths),
    Mend(PagePaths),
    Heal,
    /// The delay or the loss of a one-way path changed. `amount` is `None` if the fault ended.
    Impairment {
        from: u32,
        to: u32,
        kind: ImpairmentKind,
        amount: Option<String>,
    },
    /// A hold on the replication link between two nodes started or ended.
    Stall {
        from: u32,
        to: u32,
        begins: bool,
    },
    /// The record of service changed.
    Service(Box<PageService>),
    /// The quorum in the node's view changed.
    Quorum {
        node: u32,
        quorum: PageQuorum,
    },
    /// The node flagged a peer as PFAIL. `silent` is when the unanswered ping was sent, and
    /// `broken` is the blocked direction.
    Suspect {
        node: u32,
        about: u32,
        silent: Option<u64>,
        broken: Option<Heartbeat>,
    },
    /// The node sent a ping whose reply will be noticeably late or never arrive.
    Silent {
        node: u32,
        about: u32,
    },
    /// The peer replied to the outstanding ping.
    Answered {
        node: u32,
        about: u32,
    },
    /// The PFAIL flag was cleared before it became FAIL.
    Relieved {
        node: u32,
        about: u32,
    },
    /// The node marked a peer as FAIL. `by` is the sender of the FAIL message, or `None` if the
    /// node collected enough failure reports itself. `missed` lists the nodes that did not receive
    /// the broadcast in time.
    Fail {
        node: u32,
        about: u32,
        basis: FailBasis,
        by: Option<u32>,
        reporters: Vec<u32>,
        needed: u32,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        missed: Vec<u32>,
    },
    Cleared {
        node: u32,
        about: u32,
    },
    Reported {
        node: u32,
        about: u32,
        by: u32,
    },
    /// A failure report from `by` would have counted towards the quorum, but was not delivered in
    /// time.
    Unheard {
        node: u32,
        about: u32,
        by: u32,
    },
    ReportOver {
        node: u32,
        about: u32,
        by: u32,
    },
    /// The node's cluster state changed between `ok` and `fail`.
    State {
        node: u32,
        ok: bool,
        /// The number of reachable masters and the total number of masters. Only set if the node is
        /// down because it is in a minority partition.
        #[serde(skip_serializing_if = "Option::is_none")]
        reaches: Option<(u32, u32)>,
        /// The reason for the `fail` state, if one was recorded.
        #[serde(skip_serializing_if = "Option::is_none")]
        cause: Option<&'static str>,
    },
    /// A replica scheduled an election to start in `delay` milliseconds.
    Candidate {
        node: u32,
        delay: i64,
        rank: u32,
        /// Whether the failover is manual, if that was recorded.
        manual: Option<bool>,
    },
    /// The replica's data is too old for a failover. Times are in milliseconds, and `age` is `None`
    /// if the replica never synchronised.
    TooOld {
        node: u32,
        age: Option<i64>,
        allowed: i64,
    },
    /// A replica requested votes. `missed` lists the masters that do not receive the request in
    /// time.
    Election {
        node: u32,
        epoch: u64,
        /// The masters with slots in the replica's view.
        voters: Vec<u32>,
        /// The time after which the election expires, in milliseconds.
        timeout: i64,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        missed: Vec<u32>,
    },
    Expired {
        node: u32,
        votes: u32,
        needed: u32,
    },
    /// A master granted its vote. If the vote does not arrive in time, the candidate is listed in
    /// `missed`.
    Vote {
        node: u32,
        to: u32,
        epoch: u64,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        missed: Vec<u32>,
    },
    Denied {
        node: u32,
        to: u32,
        epoch: u64,
        why: String,
    },
    /// The candidate received a vote.
    Voted {
        node: u32,
        by: u32,
        votes: u32,
        needed: u32,
    },
    /// A replica was promoted to master. `voters` is empty if it took over without an election.
    Promoted {
        node: u32,
        over: u32,
        epoch: u64,
        voters: Vec<u32>,
        /// True if a real server logged neither votes nor a takeover.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        unexplained: bool,
    },
    Yields {
        node: u32,
        to: u32,
    },
    Migrated {
        node: u32,
        from: u32,
        to: u32,
    },
    /// An atomic slot migration started or failed, as reported by `node`.
    MovesAtOnce {
        node: u32,
        from: u32,
        to: u32,
        slots: u16,
        begins: bool,
    },
    /// The node has started for the first time, or has another ID. `index` refers to its IDs.
    Identity {
        node: u32,
        index: usize,
    },
    Membership {
        node: u32,
        membership: Box<PageMembership>,
    },
    /// The process began a save, a load or a similar activity, or returned to serving.
    Activity {
        node: u32,
        activity: Option<&'static str>,
    },
    Known {
        node: u32,
        about: u32,
    },
    Forgotten {
        node: u32,
        about: u32,
    },
    Role {
        node: u32,
        about: u32,
        master: Option<u32>,
        /// True for a replica whose master the node does not know yet.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        lacks_master: bool,
        /// The recorded reason for a change of the node's own master.
        #[serde(skip_serializing_if = "Option::is_none")]
        cause: Option<RoleCause>,
    },
    Epoch {
        node: u32,
        about: u32,
        epoch: u64,
    },
    /// Slots changed owner in the node's view. `runs` holds inclusive slot ranges.
    Slots {
        node: u32,
        runs: Vec<(u16, u16)>,
        from: Option<u32>,
        to: Option<u32>,
    },
    /// An event that only has a caption: a stage of a long save, load or resync, or a real server's
    /// log line or abnormal exit.
    Observed {
        node: u32,
        kind: &'static str,
        text: String,
        log: Vec<String>,
    },
    /// The value of a key on this node, or `None` if the key does not exist.
    Key {
        node: u32,
        key: String,
        value: Option<String>,
    },
    /// The new master lacks acknowledged writes, but the replaced master is still alive.
    Missing(PageLoss),
    /// Acknowledged writes were lost.
    Lost {
        #[serde(flatten)]
        loss: PageLoss,
        /// The replaced master, if the writes were `Missing` until it dropped its data.
        dropped_by: Option<u32>,
    },
    /// The workloads can write to all slots again, after an outage that began at `since`.
    Writable {
        since: u64,
    },
}

/// The acknowledged writes that share a cause of loss.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct PageLoss {
    pub(super) node: u32,
    pub(super) writes: u64,
    /// The share of each workload in `writes`, by name.
    pub(super) workloads: BTreeMap<String, u64>,
    /// The cause. `deserted` means that a replaced master accepted the writes and never resynced.
    pub(super) how: &'static str,
    /// The node that had the writes, or the one that replaced `node`.
    pub(super) other: Option<u32>,
    #[serde(skip)]
    pub(super) cause: WriteLossCause,
}

impl PageEventKind {
    /// Returns the node that acts or observes.
    pub(super) fn node(&self) -> Option<NodeNo> {
        match *self {
            Self::Suspect { node, .. }
            | Self::Silent { node, .. }
            | Self::Answered { node, .. }
            | Self::Relieved { node, .. }
            | Self::Fail { node, .. }
            | Self::Cleared { node, .. }
            | Self::Reported { node, .. }
            | Self::Unheard { node, .. }
            | Self::ReportOver { node, .. }
            | Self::Identity { node, .. }
            | Self::Membership { node, .. }
            | Self::Activity { node, .. }
            | Self::Known { node, .. }
            | Self::Forgotten { node, .. }
            | Self::Role { node, .. }
            | Self::Epoch { node, .. }
            | Self::Down { node, .. }
            | Self::Up { node, .. }
            | Self::Quorum { node, .. }
            | Self::State { node, .. }
            | Self::Candidate { node, .. }
            | Self::TooOld { node, .. }
            | Self::Election { node, .. }
            | Self::Expired { node, .. }
            | Self::Vote { node, .. }
            | Self::Denied { node, .. }
            | Self::Voted { node, .. }
            | Self::Promoted { node, .. }
            | Self::Yields { node, .. }
            | Self::Migrated { node, .. }
            | Self::MovesAtOnce { node, .. }
            | Self::Slots { node, .. }
            | Self::Observed { node, .. }
            | Self::Key { node, .. } => Some(NodeNo(node)),
            Self::Missing(ref loss) | Self::Lost { ref loss, .. } => Some(NodeNo(loss.node)),
            Self::Typed { .. }
            | Self::Fault { .. }
            | Self::Partition { .. }
            | Self::Cut(_)
            | Self::Mend(_)
            | Self::Heal
            | Self::Impairment { .. }
            | Self::Stall { .. }
            | Self::Service(_)
            | Self::Writable { .. } => None,
        }
    }

    /// Returns the peer whose entry in the node's table the event concerns.
    pub(super) fn subject(&self) -> Option<NodeNo> {
        match *self {
            Self::Suspect { about, .. }
            | Self::Silent { about, .. }
            | Self::Answered { about, .. }
            | Self::Relieved { about, .. }
            | Self::Fail { about, .. }
            | Self::Cleared { about, .. }
            | Self::Reported { about, .. }
            | Self::Unheard { about, .. }
            | Self::ReportOver { about, .. }
            | Self::Known { about, .. }
            | Self::Forgotten { about, .. }
            | Self::Role { about, .. }
            | Self::Epoch { about, .. } => Some(NodeNo(about)),
            _ => None,
        }
    }

    /// Returns the sender of the message behind the event.
    pub(super) fn sender(&self) -> Option<NodeNo> {
        match *self {
            Self::Fail { by, .. } => by.map(NodeNo),
            Self::Reported { by, .. } | Self::Unheard { by, .. } => Some(NodeNo(by)),
            _ => None,
        }
    }

    pub(super) fn is_same_kind(&self, other: &PageEventKind) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }

    /// Orders simultaneous events. Failure reports precede the events that they cause, which keeps the
    /// reports of one message together. The effects on clients come last.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Self::Fault { .. } | Self::Impairment { .. } | Self::Up { .. } | Self::Down { .. } => 0,
            Self::Reported { .. } => 1,
            Self::Service(_) => 3,
            Self::Missing(_) | Self::Lost { .. } | Self::Writable { .. } => 4,
            _ => 2,
        }
    }

    /// Returns true if the event is relevant to the selected nodes. This includes failure detection
    /// by a hidden node about a visible one, which keeps the failure report counts correct.
    pub(super) fn is_visible(&self, selected: &ShownNodes) -> bool {
        let has = |node: u32| selected.contains(NodeNo(node));
        match *self {
            PageEventKind::Typed { .. }
            | PageEventKind::Fault { .. }
            | PageEventKind::Down { .. }
            | PageEventKind::Up { .. }
            | PageEventKind::Partition { .. }
            | PageEventKind::Cut(_)
            | PageEventKind::Mend(_)
            | PageEventKind::Heal
            | PageEventKind::Stall { .. }
            | PageEventKind::Service(_)
            | PageEventKind::Quorum { .. }
            | PageEventKind::Missing(_)
            | PageEventKind::Writable { .. }
            | PageEventKind::Lost { .. }
            | PageEventKind::State { .. } => true,
            PageEventKind::Impairment { from, to, .. } => has(from) && has(to),
            PageEventKind::Silent { node, about } | PageEventKind::Answered { node, about } => {
                has(node) && has(about)
            }
            PageEventKind::Suspect { about, .. }
            | PageEventKind::Relieved { about, .. }
            | PageEventKind::Fail { about, .. }
            | PageEventKind::Cleared { about, .. } => has(about),
            PageEventKind::Vote { to, .. } | PageEventKind::Denied { to, .. } => has(to),
            PageEventKind::Reported { node, about, .. }
            | PageEventKind::Unheard { node, about, .. }
            | PageEventKind::ReportOver { node, about, .. }
            | PageEventKind::Known { node, about }
            | PageEventKind::Forgotten { node, about }
            | PageEventKind::Role { node, about, .. }
            | PageEventKind::Epoch { node, about, .. } => has(node) && has(about),
            PageEventKind::Candidate { node, .. }
            | PageEventKind::TooOld { node, .. }
            | PageEventKind::Election { node, .. }
            | PageEventKind::Expired { node, .. }
            | PageEventKind::Voted { node, .. }
            | PageEventKind::Promoted { node, .. }
            | PageEventKind::Yields { node, .. }
            | PageEventKind::Migrated { node, .. }
            | PageEventKind::MovesAtOnce { node, .. }
            | PageEventKind::Observed { node, .. }
            | PageEventKind::Key { node, .. }
            | PageEventKind::Identity { node, .. }
            | PageEventKind::Membership { node, .. }
            | PageEventKind::Activity { node, .. }
            | PageEventKind::Slots { node, .. } => has(node),
        }
    }
}
