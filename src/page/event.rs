//! What has happened, as the page's scripts read it.

use serde::Serialize;

use crate::page::cast::ShownNodes;
use sim_engine::network::NodeNo;

/// One thing that has happened, and when.
#[derive(Serialize)]
pub(super) struct PageEvent {
    pub(super) at: u64,
    /// A node that has just started tells what it has found on its disk.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) found: bool,
    /// When the message was sent with which the node heard it, if that was late.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sent: Option<u64>,
    #[serde(flatten)]
    pub(super) what: PageEventKind,
}

/// What has happened. `node` is the node that does or believes something; `about` is the node that the belief is
/// about.
#[derive(Serialize)]
#[serde(tag = "is", rename_all = "kebab-case")]
pub(super) enum PageEventKind {
    /// A command was typed that changes the cluster.
    Typed {
        text: String,
    },
    /// Something was done to disks, clocks or the network that only words can tell.
    Fault {
        text: String,
    },
    /// The process does not answer any more.
    Down {
        node: u32,
        how: &'static str,
    },
    /// It does again.
    Up {
        node: u32,
        how: &'static str,
    },
    /// Nothing gets from one group to another; a node in none is in one with all others.
    Partition {
        groups: Vec<Vec<u32>>,
    },
    /// Nothing gets from the first to the second.
    Cut {
        ways: Vec<(u32, u32)>,
    },
    Mend {
        ways: Vec<(u32, u32)>,
    },
    Heal,
    /// `silent`: since when a ping has waited for its answer. `broken`: which half of the exchange does not get
    /// through, `ping` or `pong`.
    Suspect {
        node: u32,
        about: u32,
        silent: Option<u64>,
        broken: Option<&'static str>,
    },
    /// A ping has no answer yet, and will have none for a while.
    Silent {
        node: u32,
        about: u32,
    },
    /// The answer came before the node suspected anything.
    Answered {
        node: u32,
        about: u32,
    },
    /// It answers again before the majority knew.
    Relieved {
        node: u32,
        about: u32,
    },
    /// `by`: the sender of the FAIL message. Without it the node itself has counted enough reporters, and tells all
    /// nodes; `missed` do not hear it in time.
    Fail {
        node: u32,
        about: u32,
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
    /// What `by` says would count at the node, but does not get there in time.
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
    /// Whether a node serves clients.
    State {
        node: u32,
        ok: bool,
        /// How many masters it reaches, and of how many, if it stops serving because those are too few.
        #[serde(skip_serializing_if = "Option::is_none")]
        reaches: Option<(u32, u32)>,
    },
    /// It will ask for votes after so many milliseconds.
    Candidate {
        node: u32,
        delay: i64,
        rank: u32,
    },
    /// It may not: its data is so old, in milliseconds. Without an age, it has none.
    TooOld {
        node: u32,
        age: Option<i64>,
        allowed: i64,
    },
    /// `missed`: masters that do not hear of it in time.
    Election {
        node: u32,
        epoch: u64,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        missed: Vec<u32>,
    },
    Expired {
        node: u32,
        votes: u32,
        needed: u32,
    },
    /// `missed`: the replica that it is for, if it does not get there in time.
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
        why: &'static str,
    },
    /// A vote has arrived.
    Voted {
        node: u32,
        by: u32,
        votes: u32,
        needed: u32,
    },
    /// `voters`: none if it has taken over without being elected.
    Promoted {
        node: u32,
        over: u32,
        epoch: u64,
        voters: Vec<u32>,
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
    /// Slots begin to go to another master with all their keys, or that has failed. `node` is the one that tells of it.
    MovesAtOnce {
        node: u32,
        from: u32,
        to: u32,
        slots: u16,
        begins: bool,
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
    },
    Epoch {
        node: u32,
        about: u32,
        epoch: u64,
    },
    /// `runs`: the first and the last of slots in a row.
    Slots {
        node: u32,
        runs: Vec<(u16, u16)>,
        from: Option<u32>,
        to: Option<u32>,
    },
    /// What a node has under a key; no value if it has no such key.
    Key {
        node: u32,
        key: String,
        value: Option<String>,
    },
    /// So many acknowledged writes are lost because of what a node does. `how`: the cause in one word, `deserted` for a
    /// master that keeps them and that no node follows any more. `other`: the node that had them, or that has the place of `node`.
    Lost {
        node: u32,
        writes: u64,
        how: &'static str,
        other: Option<u32>,
    },
}

impl PageEventKind {
    /// Whether a page with these nodes tells it. What others believe of them is told: how many have heard of a
    /// failure is part of its story.
    pub(super) fn is_told(&self, cast: &ShownNodes) -> bool {
        let has = |node: u32| cast.has(NodeNo(node));
        match *self {
            PageEventKind::Typed { .. }
            | PageEventKind::Fault { .. }
            | PageEventKind::Down { .. }
            | PageEventKind::Up { .. }
            | PageEventKind::Partition { .. }
            | PageEventKind::Cut { .. }
            | PageEventKind::Mend { .. }
            | PageEventKind::Heal
            | PageEventKind::Lost { .. }
            | PageEventKind::State { .. } => true,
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
            | PageEventKind::Key { node, .. }
            | PageEventKind::Slots { node, .. } => has(node),
        }
    }
}
