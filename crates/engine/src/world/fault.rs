//! Fault definitions.
//!
//! A [`Fault`] is self-contained, so it can be generated ahead of a run, printed, saved and stored
//! in a [`Schedule`](crate::world::schedule::Schedule). [`World::apply`] executes it.

#![warn(missing_docs)]

use std::net::SocketAddr;

use crate::network::graph::{Delay, Paths};
use crate::network::{NodeNo, Site};
use crate::world::crash_points::{Armed, DeathKind, Point};
use crate::world::fingerprint::ExternalTag;
use crate::world::interception::{Interception, MessageFilter};
use crate::world::schedule::NetworkBaseline;
use crate::world::{FaultError, Program, World};
use sim_core::{Span, Version};

/// A fault or repair applied to a process, disk, clock or network path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// Starts the node's process.
    Start(NodeNo),
    /// Sends SIGKILL, like the steps `kill` and `crash`.
    Kill(NodeNo),
    /// Sends SIGSEGV, like the step `segfault`. The step `crash` is [`Fault::Kill`], so prefer the
    /// name [`Fault::segfault`].
    Crash(NodeNo),
    /// Sends SIGTERM.
    Terminate(NodeNo),
    /// Sends SIGSTOP.
    Pause(NodeNo),
    /// Sends SIGCONT.
    Resume(NodeNo),
    /// Cuts the power to the node's machine.
    PowerOff(NodeNo),
    /// Arms a crash point. The node dies when it reaches that point. Also named [`Fault::crash_at`].
    Arm(NodeNo, Armed),
    /// Removes the node's crash point.
    Disarm(NodeNo),
    /// Sets the clock's offset from true time, in microseconds.
    Clock(NodeNo, i64),
    /// Moves the clock forwards or backwards by the given number of microseconds.
    ClockJump(NodeNo, i64),
    /// Sets the clock's drift, in microseconds per second.
    Drift(NodeNo, i32),
    /// Partitions the nodes into groups. Unlisted nodes form one extra group.
    Partition(Vec<Vec<NodeNo>>),
    /// Cuts the given one-way paths simultaneously.
    Cut(Vec<(Site, Site)>),
    /// Restores the given one-way paths simultaneously. Also named [`Fault::heal_paths`].
    Mend(Vec<(Site, Site)>),
    /// Restores all cut paths.
    Heal,
    /// Sets the extra latency of a one-way path.
    Delay(Site, Site, Delay),
    /// Sets the packet loss of a one-way path, in parts per thousand.
    Loss(Site, Site, u16),
    /// Intercepts the messages that match a filter. Also named [`Fault::intercept`].
    Trap(MessageFilter, Interception),
    /// Releases the messages held between two nodes.
    Release(NodeNo, NodeNo),
    /// Sets the duration of `fsync`. Zero restores the default.
    SlowDisk(NodeNo, Span),
    /// Deletes the node's nodes.conf.
    LoseConfig(NodeNo),
    /// Truncates the node's nodes.conf.
    TearConfig(NodeNo),
    /// Takes a snapshot of the node's disk.
    Snapshot(NodeNo),
    /// Restores the node's disk from its snapshot.
    Restore(NodeNo),
    /// Erases the node's disk.
    LoseDisk(NodeNo),
    /// Changes the node's address.
    Move(NodeNo, SocketAddr),
}

impl Fault {
    /// Sends SIGSEGV. The server hangs while it writes its crash report, and then exits.
    #[must_use]
    pub const fn segfault(node: NodeNo) -> Fault {
        Fault::Crash(node)
    }

    /// Makes the node die when it next reaches a crash point.
    #[must_use]
    pub const fn crash_at(node: NodeNo, point: Point, termination: DeathKind) -> Fault {
        Fault::Arm(node, Armed { point, blow: termination })
    }

    /// Restores the given one-way paths.
    #[must_use]
    pub const fn heal_paths(paths: Vec<(Site, Site)>) -> Fault {
        Fault::Mend(paths)
    }

    /// Drops or holds the messages that match a filter.
    #[must_use]
    pub const fn intercept(filter: MessageFilter, action: Interception) -> Fault {
        Fault::Trap(filter, action)
    }

    /// Returns the nodes that the fault refers to. The list is empty for `Heal`.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeNo> {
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
            Fault::Cut(pairs) | Fault::Mend(pairs) => nodes_on_paths(pairs),
            Fault::Heal => Vec::new(),
            Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => nodes_on_paths(&[(*from, *to)]),
            Fault::Trap((from, to, _), _) | Fault::Release(from, to) => vec![*from, *to],
        }
    }

    /// Applies a network fault to a graph of paths. Other faults leave the graph unchanged.
    #[doc(hidden)]
    pub fn change_paths(&self, paths: &mut Paths) {
        match *self {
            Fault::Partition(ref groups) => paths.partition(groups),
            Fault::Heal => paths.heal(),
            Fault::Cut(ref pairs) | Fault::Mend(ref pairs) => {
                let is_cut = matches!(self, Fault::Cut(_));
                for &(from, to) in pairs {
                    paths.change(from, to, |path| path.cut = is_cut);
                }
            }
            Fault::Delay(from, to, delay) => paths.change(from, to, |path| path.delay = delay),
            Fault::Loss(from, to, loss) => {
                paths.change(from, to, |path| path.loss_per_mille = loss)
            }
            _ => {}
        }
    }

    /// Returns the inverse of this fault, if there is one. `baseline` is the state of the network
    /// before this fault was applied. The inverse also ends any later fault on the same target, so
    /// use a scenario for faults that overlap.
    ///
    /// Interceptors that have not fired yet stay installed. Use [`World::remove_interception`] to
    /// remove them.
    #[doc(hidden)]
    #[must_use]
    pub fn inverse(&self, baseline: &NetworkBaseline) -> Option<Fault> {
        let inverse = match *self {
            Fault::Kill(node)
            | Fault::Crash(node)
            | Fault::Terminate(node)
            | Fault::PowerOff(node)
            | Fault::Arm(node, _) => Fault::Start(node),
            Fault::Pause(node) => Fault::Resume(node),
            Fault::ClockJump(node, by) => Fault::ClockJump(node, by.saturating_neg()),
            Fault::Drift(node, _) => Fault::Drift(node, 0),
            Fault::Partition(ref groups) => {
                let paths = baseline.paths_between(groups).into_iter();
                Fault::Mend(paths.map(|(from, to)| (from.into(), to.into())).collect())
            }
            Fault::Cut(ref paths) => {
                let newly_cut = paths.iter().filter(|&&(from, to)| !baseline.is_cut(from, to));
                Fault::Mend(newly_cut.copied().collect())
            }
            Fault::Delay(from, to, _) => Fault::Delay(from, to, Delay::NONE),
            Fault::Loss(from, to, _) => Fault::Loss(from, to, 0),
            Fault::Trap((from, to, _), Interception::Hold) => Fault::Release(from, to),
            Fault::SlowDisk(node, _) => Fault::SlowDisk(node, Span::ZERO),

            // These are repairs, or have no inverse.
            Fault::Start(_)
            | Fault::Resume(_)
            | Fault::Disarm(_)
            | Fault::Clock(..)
            | Fault::Mend(_)
            | Fault::Heal
            | Fault::Trap(_, Interception::Lose(_))
            | Fault::Release(..)
            | Fault::LoseConfig(_)
            | Fault::TearConfig(_)
            | Fault::Snapshot(_)
            | Fault::Restore(_)
            | Fault::LoseDisk(_)
            | Fault::Move(..) => return None,
        };
        Some(inverse)
    }

    /// Returns the tag and ID that represent this fault in the run's fingerprint.
    pub(super) fn fingerprint_key(&self) -> (ExternalTag, u32) {
        let (tag, node) = match *self {
            Fault::Start(node) => (ExternalTag::Start, node),
            Fault::Kill(node) => (ExternalTag::Kill, node),
            Fault::Crash(node) => (ExternalTag::Crash, node),
            Fault::Terminate(node) => (ExternalTag::Terminate, node),
            Fault::Pause(node) => (ExternalTag::Pause, node),
            Fault::Resume(node) => (ExternalTag::Resume, node),
            Fault::PowerOff(node) => (ExternalTag::PowerOff, node),
            Fault::Clock(node, _) | Fault::ClockJump(node, _) => (ExternalTag::Clock, node),
            Fault::Drift(node, _) => (ExternalTag::Drift, node),
            Fault::Trap((from, ..), _) => (ExternalTag::Intercept, from),
            Fault::Release(from, _) => (ExternalTag::Release, from),
            Fault::Arm(node, _) => (ExternalTag::ArmCrash, node),
            Fault::Disarm(node) => (ExternalTag::DisarmCrash, node),
            Fault::SlowDisk(node, _) => (ExternalTag::SlowDisk, node),
            Fault::LoseConfig(node) => (ExternalTag::LoseConfig, node),
            Fault::TearConfig(node) => (ExternalTag::TearConfig, node),
            Fault::Snapshot(node) => (ExternalTag::Snapshot, node),
            Fault::Restore(node) => (ExternalTag::Restore, node),
            Fault::LoseDisk(node) => (ExternalTag::LoseDisk, node),
            Fault::Move(node, _) => (ExternalTag::Move, node),

            // Path faults have no single node, so their ID only distinguishes a cut from a repair.
            Fault::Cut(_) => return (ExternalTag::Cuts, 1),
            Fault::Mend(_) => return (ExternalTag::Cuts, 0),
            Fault::Partition(_) | Fault::Heal | Fault::Delay(..) | Fault::Loss(..) => {
                return (ExternalTag::Paths, 0);
            }
        };
        (tag, node.0)
    }
}

fn nodes_on_paths(paths: &[(Site, Site)]) -> Vec<NodeNo> {
    paths.iter().flat_map(|&(from, to)| [from, to]).filter_map(Site::node).collect()
}

impl<P: Program> World<P> {
    /// Installs a different server version on a node. It takes effect at the next start.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub fn upgrade(&mut self, node: NodeNo, version: Version) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.begin_external(ExternalTag::Upgrade, node.0);

        // A preformed node has no file until it first saves one. The new version must find the
        // file of the old one, because it handles missing shard IDs differently.
        let machine = &self.machines[node.index()];
        let adds_shard_ids = version.has_shards() && !machine.setup.config.version.has_shards();
        if adds_shard_ids
            && machine.disk.files().nodes_conf.is_none()
            && let Some(text) = self.nodes_conf(node)
        {
            let disk = &mut self.machines[node.index()].disk;
            disk.write_config(text.into(), None, self.now);
            disk.sync();
        }

        self.machines[node.index()].setup.config.upgrade(version);
        Ok(())
    }

    /// Applies a fault.
    ///
    /// # Errors
    /// Returns an error, leaving the world unchanged, if the fault names an unknown node or is not
    /// applicable in the current state.
    pub fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        for node in fault.nodes() {
            self.check_node(node)?;
        }

        match *fault {
            // Processes.
            Fault::Start(node) => self.start(node),
            Fault::Kill(node) => self.kill(node),
            Fault::Crash(node) => self.crash(node),
            Fault::Terminate(node) => self.terminate(node),
            Fault::Pause(node) => self.pause(node),
            Fault::Resume(node) => self.resume(node),
            Fault::PowerOff(node) => self.power_off(node),
            Fault::Arm(node, armed) => self.arm_crash(node, armed),
            Fault::Disarm(node) => self.disarm_crash(node),

            // Clocks.
            Fault::Clock(node, offset) => self.set_clock(node, offset),
            Fault::ClockJump(node, by) => self.jump_clock(node, by),
            Fault::Drift(node, drift) => self.drift_clock(node, drift),

            // The network.
            Fault::Partition(_)
            | Fault::Cut(_)
            | Fault::Mend(_)
            | Fault::Heal
            | Fault::Delay(..)
            | Fault::Loss(..) => {
                self.apply_network_fault(fault);
                Ok(())
            }
            Fault::Trap(filter, action) => self.intercept(filter, action),
            Fault::Release(from, to) => {
                self.release(from, to);
                Ok(())
            }
            Fault::Move(node, to) => self.move_node(node, to.ip(), to.port()),

            // Disks.
            Fault::SlowDisk(node, latency) => self.slow_disk(node, latency),
            Fault::LoseConfig(node) => self.lose_config(node),
            Fault::TearConfig(node) => self.tear_config(node),
            Fault::Snapshot(node) => self.snapshot(node),
            Fault::Restore(node) => self.restore(node),
            Fault::LoseDisk(node) => self.lose_disk(node),
        }
    }
}
