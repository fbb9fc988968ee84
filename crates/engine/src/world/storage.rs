//! What can be done to the disks of nodes.

use crate::network::NodeNo;
use crate::world::disk::{Takes, VirtualDisk};
use crate::world::machine::Busy;
use crate::world::observe::Fault;
use crate::world::{FaultError, Program, World};
use sim_store::id::NodeId;
use sim_store::keys::keyspace::Keyspace;
use sim_store::rng::{Purpose, SmallStream};
use sim_store::time::Span;

/// A disk that takes its time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlowDisk {
    /// How long a sync takes.
    takes: Span,
    /// Whether any process has waited for it.
    was_waited_for: bool,
}

/// What was on a node's disk at some time.
#[derive(Debug, Clone)]
pub(crate) struct Snapshot {
    disk: VirtualDisk,
    /// The id that a process takes if there is no nodes.conf.
    id: Option<NodeId>,
}

impl Snapshot {
    pub(super) fn keys(&self) -> Option<&Keyspace> {
        self.disk.files().keys.as_ref()
    }
}

impl<P: Program> World<P> {
    /// Makes each sync of a node's nodes.conf take so long, from now on; its process does nothing else
    /// meanwhile. With zero its disk is again as all disks are.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn slow_disk(&mut self, node: NodeNo, takes: Span) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.interfere(&Fault::SlowDisk(node, takes));
        match takes {
            Span::ZERO => self.slow_disks.remove(&node),
            takes => self.slow_disks.insert(node, SlowDisk { takes, was_waited_for: false }),
        };
        Ok(())
    }

    /// How long each sync of a node takes.
    #[must_use]
    pub fn sync_takes(&self, node: NodeNo) -> Takes {
        let slow = self.slow_disks.get(&node);
        slow.map_or(self.disk_config.sync_takes, |disk| Takes::Exactly(disk.takes))
    }

    /// Whether a process has waited for a slow disk; `None` if the disk is not slow.
    #[must_use]
    pub fn was_waited_for(&self, node: NodeNo) -> Option<bool> {
        self.slow_disks.get(&node).map(|disk| disk.was_waited_for)
    }

    /// What keeps a process busy that syncs a file now, and for how long.
    pub(super) fn begin_sync(&mut self, node: NodeNo) -> (Busy, Span) {
        match self.slow_disks.get_mut(&node) {
            Some(disk) => {
                disk.was_waited_for = true;
                (Busy::Sleeping, disk.takes)
            }
            None => (Busy::Working, self.disk_config.sync_takes.draw(self.disk_draws(node))),
        }
    }

    /// What keeps a process busy that writes nodes.conf now, and for how long.
    pub(super) fn begin_write(&self, node: NodeNo) -> (Busy, Span) {
        (Busy::Working, self.disk_config.write_takes.draw(self.disk_draws(node)))
    }

    fn disk_draws(&self, node: NodeNo) -> SmallStream {
        self.seed.small_stream(Purpose::Disk, u64::from(node.0), self.now.0)
    }

    /// Removes a node's nodes.conf. A process that runs does not notice, and writes another.
    ///
    /// # Errors
    /// If there is none.
    pub fn lose_config(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let machine = &mut self.machines[node.index()];
        if !machine.disk.lose_config() {
            return Err(FaultError::NoConfig);
        }
        // The id stood in that file and nowhere else.
        machine.setup.id = None;
        self.interfere(&Fault::LoseConfig(node));
        Ok(())
    }

    /// Leaves only the beginning of a node's nodes.conf, up to the middle of a line.
    ///
    /// # Errors
    /// If there is none.
    pub fn tear_config(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let whole = self.nodes_conf(node);
        let disk = &mut self.machines[node.index()].disk;
        // A member of a formed cluster has one that no process has written.
        if let Some(whole) = whole {
            disk.write_config(whole.into(), None, self.now);
        }
        if !disk.tear_config() {
            return Err(FaultError::NoConfig);
        }
        self.interfere(&Fault::TearConfig(node));
        Ok(())
    }

    /// Copies what is on a node's disk, with all that a process has written, synced or not.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn snapshot(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.interfere(&Fault::Snapshot(node));
        let machine = &self.machines[node.index()];
        let mut disk = machine.disk.clone();
        if let Some(running) = &machine.running {
            disk.write_keys(running.program.keys_on_disk());
        }
        disk.sync();
        self.snapshots.insert(node, Snapshot { disk, id: machine.setup.id });
        self.review_bulk_change();
        Ok(())
    }

    /// Puts on a node's disk what it held when it was copied the last time.
    ///
    /// # Errors
    /// If the node runs, if there is no snapshot of its disk, or if nothing has changed since.
    pub fn restore(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let Some(Snapshot { disk, id }) = self.snapshots.get(&node) else {
            return Err(FaultError::NoSnapshot);
        };
        let machine = &mut self.machines[node.index()];
        if machine.running.is_some() {
            return Err(FaultError::ReadsNothing);
        }
        if machine.disk.holds_the_same(disk) {
            return Err(FaultError::NothingChanged);
        }
        machine.disk = disk.clone();
        machine.setup.id = *id;
        self.interfere(&Fault::Restore(node));
        self.review_bulk_change();
        Ok(())
    }

    /// Empties the disk of a node that does not run: its nodes.conf and its keys are gone.
    ///
    /// # Errors
    /// If it runs, or nothing is on its disk.
    pub fn lose_disk(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let machine = &mut self.machines[node.index()];
        if machine.running.is_some() {
            return Err(FaultError::ReadsNothing);
        }
        if !machine.disk.lose_everything() {
            return Err(FaultError::NoFiles);
        }
        machine.setup.id = None;
        self.interfere(&Fault::LoseDisk(node));
        self.review_bulk_change();
        Ok(())
    }

    pub(super) fn check_node(&self, node: NodeNo) -> Result<(), FaultError> {
        match self.machines.get(node.index()) {
            Some(_) => Ok(()),
            None => Err(FaultError::NoSuchNode(node)),
        }
    }
}
