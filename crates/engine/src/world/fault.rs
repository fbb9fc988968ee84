//! Everything that can be done to nodes, disks, clocks and the network, as data.
//!
//! A [`Fault`] is owned and says all there is to say, so that it can be made before a run, printed, saved
//! and taken out of a [`Schedule`](crate::world::schedule::Schedule). [`World::apply`] is the one place that
//! brings it about.

use std::net::SocketAddr;

use crate::network::graph::Delay;
use crate::network::{NodeNo, Site};
use crate::world::fingerprint::OutsideTag;
use crate::world::points::Armed;
use crate::world::schedule::Ground;
use crate::world::traps::{MessageFilter, Trap};
use crate::world::{FaultError, Program, World};
use sim_store::rules::Version;
use sim_store::time::Span;

/// Something that is done to nodes or to the network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The process is started.
    Start(NodeNo),
    /// SIGKILL.
    Kill(NodeNo),
    /// SIGSEGV.
    Crash(NodeNo),
    /// SIGTERM.
    Terminate(NodeNo),
    /// SIGSTOP.
    Pause(NodeNo),
    /// SIGCONT.
    Resume(NodeNo),
    /// The machine loses its power.
    PowerOff(NodeNo),
    /// The node is to die at some point.
    Arm(NodeNo, Armed),
    /// It is not to die there any more.
    Disarm(NodeNo),
    /// The clock is so many microseconds ahead of the right time from now on.
    Clock(NodeNo, i64),
    /// The clock is set forward by so many microseconds, or back.
    ClockJump(NodeNo, i64),
    /// The clock gains so many microseconds in a second from now on.
    Drift(NodeNo, i32),
    /// Nodes of different groups cannot reach each other. Those in no group are one more.
    Partition(Vec<Vec<NodeNo>>),
    /// These directions are cut, all at once.
    Cut(Vec<(Site, Site)>),
    /// These directions are mended, all at once.
    Mend(Vec<(Site, Site)>),
    /// Everything that was cut is mended.
    Heal,
    /// One direction becomes slower, or normal again.
    Delay(Site, Site, Delay),
    /// One direction loses so many of a thousand segments.
    Loss(Site, Site, u16),
    /// A trap is set for packets.
    Trap(MessageFilter, Trap),
    /// What is held on the way from one node to another goes on.
    Release(NodeNo, NodeNo),
    /// Syncing takes so long; with zero, as long as usual.
    SlowDisk(NodeNo, Span),
    /// nodes.conf is removed.
    LoseConfig(NodeNo),
    /// Only the beginning of nodes.conf is left.
    TearConfig(NodeNo),
    /// What is on the node's disk is copied.
    Snapshot(NodeNo),
    /// The node's disk holds again what it held when it was copied.
    Restore(NodeNo),
    /// Everything on the node's disk is lost.
    LoseDisk(NodeNo),
    /// The node gets another address.
    Move(NodeNo, SocketAddr),
}

impl Fault {
    /// The nodes that it is about. None, if it is about the whole network.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeNo> {
        let ends = |pairs: &[(Site, Site)]| {
            let sites = pairs.iter().flat_map(|&(from, to)| [from, to]);
            sites.filter_map(Site::node).collect()
        };
        match self {
            Fault::Start(node)
            | Fault::Kill(node)
            | Fault::Crash(node)
            | Fault::Terminate(node)
            | Fault::Pause(node)
            | Fault::Resume(node)
            | Fault::PowerOff(node)
            | Fault::Arm(node, _)
            | Fault::Disarm(node)
            | Fault::Clock(node, _)
            | Fault::ClockJump(node, _)
            | Fault::Drift(node, _)
            | Fault::SlowDisk(node, _)
            | Fault::LoseConfig(node)
            | Fault::TearConfig(node)
            | Fault::Snapshot(node)
            | Fault::Restore(node)
            | Fault::LoseDisk(node)
            | Fault::Move(node, _) => vec![*node],
            Fault::Partition(groups) => groups.concat(),
            Fault::Cut(pairs) | Fault::Mend(pairs) => ends(pairs),
            Fault::Heal => Vec::new(),
            Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => ends(&[(*from, *to)]),
            Fault::Trap((from, to, _), _) | Fault::Release(from, to) => vec![*from, *to],
        }
    }

    /// What ends it, if anything does. `ground` is how the network was before it. A trap that no message has run into yet
    /// stays: [`World::remove_trap`] takes it away.
    #[must_use]
    pub fn undone(&self, ground: &Ground) -> Option<Fault> {
        let was_open = |way: &&(Site, Site)| match (way.0.node(), way.1.node()) {
            (Some(from), Some(to)) => !ground.cut.contains(&(from, to)),
            _ => true,
        };
        Some(match *self {
            Fault::Kill(node)
            | Fault::Crash(node)
            | Fault::Terminate(node)
            | Fault::PowerOff(node)
            | Fault::Arm(node, _) => Fault::Start(node),
            Fault::Pause(node) => Fault::Resume(node),
            Fault::ClockJump(node, by) => Fault::ClockJump(node, by.saturating_neg()),
            Fault::Drift(node, _) => Fault::Drift(node, 0),
            Fault::Partition(ref groups) => {
                let ways = ground.between(groups).into_iter();
                Fault::Mend(ways.map(|(from, to)| (from.into(), to.into())).collect())
            }
            Fault::Cut(ref ways) => Fault::Mend(ways.iter().filter(was_open).copied().collect()),
            Fault::Delay(from, to, _) => Fault::Delay(from, to, Delay::NONE),
            Fault::Loss(from, to, _) => Fault::Loss(from, to, 0),
            Fault::Trap((from, to, _), Trap::Hold) => Fault::Release(from, to),
            Fault::SlowDisk(node, _) => Fault::SlowDisk(node, Span::ZERO),
            Fault::Start(_)
            | Fault::Resume(_)
            | Fault::Disarm(_)
            | Fault::Clock(..)
            | Fault::Mend(_)
            | Fault::Heal
            | Fault::Trap(_, Trap::Lose(_))
            | Fault::Release(..)
            | Fault::LoseConfig(_)
            | Fault::TearConfig(_)
            | Fault::Snapshot(_)
            | Fault::Restore(_)
            | Fault::LoseDisk(_)
            | Fault::Move(..) => return None,
        })
    }

    /// What stands for it in the fingerprint: its kind, and the node that it hits first.
    pub(super) fn in_fingerprint(&self) -> (OutsideTag, u32) {
        let (tag, node) = match *self {
            Fault::Start(node) => (OutsideTag::Start, node),
            Fault::Kill(node) => (OutsideTag::Kill, node),
            Fault::Crash(node) => (OutsideTag::Crash, node),
            Fault::Terminate(node) => (OutsideTag::Terminate, node),
            Fault::Pause(node) => (OutsideTag::Pause, node),
            Fault::Resume(node) => (OutsideTag::Resume, node),
            Fault::PowerOff(node) => (OutsideTag::PowerOff, node),
            Fault::Clock(node, _) | Fault::ClockJump(node, _) => (OutsideTag::Clock, node),
            Fault::Drift(node, _) => (OutsideTag::Drift, node),
            Fault::Cut(_) => return (OutsideTag::Cuts, 1),
            Fault::Mend(_) => return (OutsideTag::Cuts, 0),
            Fault::Partition(_) | Fault::Heal | Fault::Delay(..) | Fault::Loss(..) => {
                return (OutsideTag::Paths, 0);
            }
            Fault::Trap((from, ..), _) => (OutsideTag::Trap, from),
            Fault::Release(from, _) => (OutsideTag::Release, from),
            Fault::Arm(node, _) => (OutsideTag::Arm, node),
            Fault::Disarm(node) => (OutsideTag::Disarm, node),
            Fault::SlowDisk(node, _) => (OutsideTag::SlowDisk, node),
            Fault::LoseConfig(node) => (OutsideTag::LoseConfig, node),
            Fault::TearConfig(node) => (OutsideTag::TearConfig, node),
            Fault::Snapshot(node) => (OutsideTag::Snapshot, node),
            Fault::Restore(node) => (OutsideTag::Restore, node),
            Fault::LoseDisk(node) => (OutsideTag::LoseDisk, node),
            Fault::Move(node, _) => (OutsideTag::Move, node),
        };
        (tag, node.0)
    }
}

impl<P: Program> World<P> {
    /// Puts another program on a node's disk. It is executed when the node is started again.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn upgrade(&mut self, node: NodeNo, version: Version) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.begin_outside(OutsideTag::Upgrade, node.0);
        self.machines[node.index()].setup.config.upgrade(version);
        Ok(())
    }

    /// Brings a fault about.
    ///
    /// # Errors
    /// If it is about a node that does not exist, or is not possible now. Nothing has happened then.
    pub fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        let missing = fault.nodes().into_iter().find(|node| node.index() >= self.node_count());
        if let Some(node) = missing {
            return Err(FaultError::NoSuchNode(node));
        }
        match fault {
            Fault::Start(node) => return self.start(*node),
            Fault::Kill(node) => return self.kill(*node),
            Fault::Crash(node) => return self.crash(*node),
            Fault::Terminate(node) => return self.terminate(*node),
            Fault::Pause(node) => return self.pause(*node),
            Fault::Resume(node) => return self.resume(*node),
            Fault::PowerOff(node) => return self.power_off(*node),
            Fault::Arm(node, armed) => return self.arm(*node, *armed),
            Fault::Disarm(node) => return self.disarm(*node),
            Fault::Clock(node, offset) => return self.set_clock(*node, *offset),
            Fault::ClockJump(node, by) => return self.jump_clock(*node, *by),
            Fault::Drift(node, drift) => return self.drift_clock(*node, *drift),
            Fault::Partition(groups) => self.partition(groups),
            Fault::Cut(pairs) => self.change_cuts(pairs, true),
            Fault::Mend(pairs) => self.change_cuts(pairs, false),
            Fault::Heal => self.heal(),
            Fault::Delay(from, to, delay) => self.set_delay(*from, *to, *delay),
            Fault::Loss(from, to, per_mille) => self.set_loss(*from, *to, *per_mille),
            Fault::Trap(filter, trap) => return self.set_trap(*filter, *trap),
            Fault::Release(from, to) => {
                self.release(*from, *to);
            }
            Fault::SlowDisk(node, takes) => return self.slow_disk(*node, *takes),
            Fault::LoseConfig(node) => return self.lose_config(*node),
            Fault::TearConfig(node) => return self.tear_config(*node),
            Fault::Snapshot(node) => return self.snapshot(*node),
            Fault::Restore(node) => return self.restore(*node),
            Fault::LoseDisk(node) => return self.lose_disk(*node),
            Fault::Move(node, to) => return self.move_node(*node, to.ip(), to.port()),
        }
        Ok(())
    }
}
