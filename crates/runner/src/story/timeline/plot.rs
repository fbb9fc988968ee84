//! What a line of the time line tells, before it is put into words.

use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_node::effect::notice::{Coverage, Denial, Order};
use sim_node::wire::packet::Epoch;
use sim_store::slot::SlotSet;
use sim_store::time::Millis;

/// What a line tells. Nodes stand in the order in which they did it.
#[derive(Debug, Clone, PartialEq)]
pub enum Plot {
    /// A command at the terminal changes the cluster.
    Typed(String),
    /// Nodes are told something by another client.
    Told(Vec<NodeNo>, Order),
    /// The network, disks or clocks are interfered with.
    Disturbed(Vec<Fault>),
    /// Processes end or stop, which had these slots.
    Gone(How, Vec<(NodeNo, SlotSet)>),
    /// Processes are there again, or for the first time.
    Back(Return, Vec<NodeNo>),
    /// Nodes suspect others (PFAIL), the first of which has been silent for longer than this.
    Suspects {
        /// Which node suspects which.
        pairs: Vec<(NodeNo, NodeNo)>,
        /// How long others may be silent, where this is the first to find one of them so.
        allowed: Option<Millis>,
    },
    /// Nodes answer again before a majority knew.
    Relieved {
        /// Which node hears which again.
        pairs: Vec<(NodeNo, NodeNo)>,
    },
    /// Masters tell the node that will have a majority first which nodes they suspect.
    Tells {
        /// The node that counts.
        to: NodeNo,
        /// The nodes that tell it.
        by: Vec<NodeNo>,
        /// The nodes that they suspect.
        about: Vec<NodeNo>,
        /// How far it has counted.
        tally: MasterCount,
    },
    /// A node has the majority and marks others as FAIL.
    Decides {
        /// The node that has counted.
        node: NodeNo,
        /// Whose word was the last that it took.
        by: Option<NodeNo>,
        /// The nodes in FAIL now.
        about: Vec<NodeNo>,
        /// What it has counted.
        tally: MasterCount,
        /// It had heard that word before, and has come to suspect them itself since.
        again: bool,
        /// It is a master with slots, and refuses clients from then on.
        refuses: bool,
    },
    /// Others hear of it. Some refuse clients from then on.
    Hears {
        /// The nodes that hear of it.
        nodes: Vec<NodeNo>,
        /// The nodes in FAIL now.
        about: Vec<NodeNo>,
        /// The nodes that refuse clients from then on.
        refusing: Vec<NodeNo>,
    },
    /// Masters refuse clients.
    Refuses(Vec<NodeNo>, Coverage),
    /// Masters serve clients again.
    Serves(Vec<NodeNo>),
    /// The same for the first time.
    Begins(Vec<NodeNo>),
    /// A replica will ask for votes.
    Waits {
        /// The replica.
        node: NodeNo,
        /// How long it waits from now on.
        delay: Millis,
        /// How many other replicas have more data.
        rank: u32,
    },
    /// A replica may not ask for votes.
    TooOld {
        /// The replica.
        node: NodeNo,
        /// How old its data is.
        age: Millis,
        /// How old it may be.
        allowed: Millis,
    },
    /// A replica asks for votes.
    Asks(NodeNo, Epoch),
    /// Masters vote for a replica.
    Votes {
        /// The replica.
        to: NodeNo,
        /// The epoch.
        epoch: Epoch,
        /// The masters.
        from: Vec<NodeNo>,
        /// How many are enough.
        needed: u32,
    },
    /// Masters refuse to, perhaps as they have voted for another one.
    Denies {
        /// The replica.
        to: NodeNo,
        /// The epoch.
        epoch: Epoch,
        /// The masters.
        from: Vec<NodeNo>,
        /// Why.
        why: Denial,
        /// The replica that they have voted for.
        rival: Option<NodeNo>,
    },
    /// Replicas had too few votes in time: the first, so many of so many.
    GivesUp {
        /// The replicas.
        nodes: Vec<NodeNo>,
        /// How many votes the first had.
        votes: u32,
        /// How many it needed.
        needed: u32,
    },
    /// A replica is master of these slots.
    Wins {
        /// The replica.
        node: NodeNo,
        /// What it takes over.
        slots: Box<SlotSet>,
        /// The epoch from which on that is so.
        epoch: Epoch,
        /// Whether others have voted for it.
        elected: bool,
    },
    /// Nodes are replicas of another master now.
    Follows(Vec<NodeNo>, NodeNo),
    /// A replica goes to a master that has none.
    Migrates {
        /// The replica.
        node: NodeNo,
        /// Its master.
        from: NodeNo,
        /// Its new master.
        to: NodeNo,
    },
    /// Nodes take others out of FAIL.
    Clears {
        /// The nodes that do.
        nodes: Vec<NodeNo>,
        /// The nodes that it is about.
        about: Vec<NodeNo>,
    },
    /// A master holds back writes for a replica that is to take its place.
    Yields(NodeNo, NodeNo),
    /// Slots have another master, or none.
    Moves {
        /// Their old master.
        from: Option<NodeNo>,
        /// Their new master.
        to: Option<NodeNo>,
        /// The slots.
        slots: Box<SlotSet>,
    },
    /// Slots are to move with all their keys at once, or do not after all.
    MovesAtOnce {
        /// Their master.
        from: NodeNo,
        /// The master that is to get them.
        to: NodeNo,
        /// How many they are.
        slots: u16,
        /// Whether that begins. Otherwise it has failed.
        begins: bool,
    },
    /// A master has a new epoch.
    Epoch(NodeNo, Epoch),
    /// Nodes come to know others.
    Meets(Vec<(NodeNo, NodeNo)>),
    /// Nodes forget another one, or one forgets others.
    Forgets(Vec<(NodeNo, NodeNo)>),
    /// A node refuses a command, with this error.
    Rejects(NodeNo, String, String),
    /// Nodes delete all their keys.
    Flushes(Vec<NodeNo>),
    /// Nodes look for others at addresses that those do not have any more.
    Astray {
        /// Which looks for which.
        pairs: Vec<(NodeNo, NodeNo)>,
        /// What is there.
        finds: Found,
    },
}

/// What a node finds at the old address of another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Found {
    /// Nothing.
    Nothing,
    /// It has that address now, and dials itself.
    Itself,
    /// This node.
    Other(NodeNo),
}

/// How many masters say something, and how many would be enough.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MasterCount {
    /// So many.
    pub count: u32,
    /// So many are enough.
    pub needed: u32,
    /// The node that counts is among them.
    pub with_itself: bool,
}

/// How a process is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum How {
    /// SIGKILL.
    Killed,
    /// SIGSEGV.
    Crashed,
    /// Its machine has no power.
    PowerLost,
    /// It was told to end.
    ShutDown,
    /// It ended with an error.
    Failed,
    /// SIGSTOP.
    Paused,
}

/// How a process comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Return {
    /// For the first time.
    Started,
    /// It had run before.
    Restarted,
    /// SIGCONT.
    Resumed,
}

impl Plot {
    /// What kind of line it is, in one word.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Plot::Typed(_) => "typed",
            Plot::Told(..) => "told",
            Plot::Disturbed(_) => "disturbed",
            Plot::Gone(..) => "gone",
            Plot::Back(..) => "back",
            Plot::Suspects { .. } => "suspects",
            Plot::Relieved { .. } => "hears-again",
            Plot::Tells { .. } => "reports",
            Plot::Decides { .. } => "marks-failed",
            Plot::Hears { .. } => "hears-of-failure",
            Plot::Refuses(..) => "refuses",
            Plot::Serves(_) | Plot::Begins(_) => "serves",
            Plot::Waits { .. } => "waits",
            Plot::TooOld { .. } => "too-old",
            Plot::Asks(..) => "asks",
            Plot::Votes { .. } => "votes",
            Plot::Denies { .. } => "denies",
            Plot::GivesUp { .. } => "gives-up",
            Plot::Wins { .. } => "takes-over",
            Plot::Follows(..) => "follows",
            Plot::Migrates { .. } => "migrates",
            Plot::Clears { .. } => "clears",
            Plot::Yields(..) => "yields",
            Plot::Moves { .. } => "moves-slots",
            Plot::MovesAtOnce { begins: true, .. } => "begins-to-move-slots",
            Plot::MovesAtOnce { begins: false, .. } => "fails-to-move-slots",
            Plot::Epoch(..) => "epoch",
            Plot::Meets(_) => "meets",
            Plot::Forgets(_) => "forgets",
            Plot::Rejects(..) => "rejects",
            Plot::Flushes(_) => "flushes",
            Plot::Astray { .. } => "looks-at-old-address",
        }
    }
}
