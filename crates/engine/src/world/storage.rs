//! Disk faults and snapshots.

use crate::network::NodeNo;
use crate::world::data::DropCause;
use crate::world::disk::{DurationModel, VirtualDisk};
use crate::world::fingerprint::ExternalTag;
use crate::world::machine::BusyState;
use crate::world::observe::Fault;
use crate::world::{FaultError, Program, World};
use sim_core::{NodeId, RngPurpose, SmallRngStream, Span};
use sim_node::config::ConfigError;
use sim_node::config_file::ConfigEdit;
use sim_node::{Termination, WriteLoad};
use sim_store::keys::{Ballast, Keyspace};

/// The state of a slow disk fault.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SlowDisk {
    /// The duration of each `fsync`.
    pub(super) sync_latency: Span,
    /// Whether any process or background thread has blocked on the slow disk.
    has_blocked: bool,
}

/// A point-in-time copy of a node's disk.
#[derive(Debug, Clone)]
pub(crate) struct Snapshot {
    disk: Box<VirtualDisk>,
    /// The node ID to use if there is no nodes.conf.
    id: Option<NodeId>,
    /// The value of `appendonly` in the config file, which is not part of the snapshot.
    selects_aof: bool,
}

impl Snapshot {
    pub(super) fn keys(&self) -> impl Iterator<Item = &Keyspace> {
        self.disk.files().keys.iter().chain(&self.disk.files().unused_file_keys)
    }
}

impl<P: Program> World<P> {
    /// Sets how long each `fsync` takes on a node. Only that of `appendfsync everysec` does not
    /// block the process. Zero restores the default.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub(crate) fn slow_disk(&mut self, node: NodeNo, latency: Span) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.begin_fault(&Fault::SlowDisk(node, latency));

        if latency == Span::ZERO {
            self.slow_disks.remove(&node);
        } else {
            self.slow_disks.insert(node, SlowDisk { sync_latency: latency, has_blocked: false });
        }
        if let Some(running) = &mut self.machines[node.index()].running {
            running.program.set_slow_fsync(latency);
        }
        Ok(())
    }

    /// Sets a node's write rate, and the size of the data that it has in memory and on disk.
    pub fn set_data(&mut self, node: NodeNo, ballast: Ballast, writes: WriteLoad) {
        let Some(machine) = self.machines.get_mut(node.index()) else { return };
        machine.setup.host.writes = writes.clone();
        match &mut machine.running {
            Some(running) => running.program.set_data(ballast, writes),
            None => machine.disk.set_ballast(ballast),
        }
    }

    /// Returns the distribution of `fsync` durations on a node.
    #[must_use]
    pub fn sync_latency(&self, node: NodeNo) -> DurationModel {
        let slow = self.slow_disks.get(&node);
        slow.map_or(self.disk_config.sync_latency, |disk| DurationModel::Fixed(disk.sync_latency))
    }

    /// Returns whether a process has blocked on a node's slow disk, or `None` if the disk is not
    /// slow.
    #[must_use]
    pub fn slow_disk_has_blocked(&self, node: NodeNo) -> Option<bool> {
        self.slow_disks.get(&node).map(|disk| disk.has_blocked)
    }

    /// Starts an `fsync`. Returns the process's `BusyState` state and the duration of the sync.
    pub(super) fn begin_sync(&mut self, node: NodeNo) -> (BusyState, Span) {
        match self.slow_disks.get_mut(&node) {
            Some(disk) => {
                disk.has_blocked = true;
                (BusyState::Sleeping, disk.sync_latency)
            }
            None => (BusyState::Working, self.disk_config.sync_latency.sample(self.disk_rng(node))),
        }
    }

    /// Starts a write of nodes.conf. Returns the process's `BusyState` state and the duration of the
    /// write.
    pub(super) fn begin_write(&self, node: NodeNo) -> (BusyState, Span) {
        (BusyState::Working, self.disk_config.write_latency.sample(self.disk_rng(node)))
    }

    fn disk_rng(&self, node: NodeNo) -> SmallRngStream {
        self.seed.small_stream(RngPurpose::Disk, u64::from(node.0), self.now.0)
    }

    /// Deletes a node's nodes.conf. A running process does not notice, and recreates the file on
    /// its next save.
    ///
    /// # Errors
    /// Returns an error if the file does not exist.
    pub fn lose_config(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let machine = &mut self.machines[node.index()];
        let had_config = machine.disk.lose_config();
        if !had_config {
            return Err(FaultError::NoConfig);
        }

        // The node ID is only stored in nodes.conf, so it is lost too.
        machine.setup.id = None;
        self.begin_fault(&Fault::LoseConfig(node));
        Ok(())
    }

    /// Truncates a node's nodes.conf in the middle of a line.
    ///
    /// # Errors
    /// Returns an error if the file does not exist.
    pub(crate) fn tear_config(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let full_text = self.nodes_conf(node);
        let disk = &mut self.machines[node.index()].disk;
        // In a preformed cluster, nodes.conf does not exist on disk until the first save. Write it
        // out now so that there is something to truncate.
        if let Some(full_text) = full_text {
            disk.write_config(full_text.into(), None, self.now);
        }

        let was_torn = disk.tear_config();
        if !was_torn {
            return Err(FaultError::NoConfig);
        }
        self.begin_fault(&Fault::TearConfig(node));
        Ok(())
    }

    /// Takes a snapshot of a node's disk, including unsynced writes.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub(crate) fn snapshot(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        self.begin_fault(&Fault::Snapshot(node));
        let machine = &self.machines[node.index()];
        let mut disk = machine.disk.clone();
        let mut config = &machine.setup.config;
        if let Some(running) = &machine.running {
            let program = &running.program;
            disk.write_keys(program.keys_on_disk(), program.unselected_keys(Termination::Killed));
            config = program.config_file().unwrap_or(config);
        }
        disk.sync();
        self.snapshots
            .insert(node, Snapshot { disk, id: machine.setup.id, selects_aof: config.appendonly });
        self.recount_memory_if_significant();
        Ok(())
    }

    /// Restores a node's disk from its latest snapshot.
    ///
    /// # Errors
    /// Returns an error if the node is running, has no snapshot, or its disk has not changed.
    pub(crate) fn restore(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let snapshot = self.snapshots.get(&node).ok_or(FaultError::NoSnapshot)?;
        let machine = &self.machines[node.index()];
        if machine.running.is_some() {
            return Err(FaultError::MUST_BE_STOPPED);
        }
        let mut restored = snapshot.disk.clone();
        if snapshot.selects_aof != machine.setup.config.appendonly {
            restored.switch_data_file();
        }
        if machine.disk.has_same_contents(&restored) {
            return Err(FaultError::NothingChanged);
        }

        // Find the keys that have no other copy before the disk is overwritten.
        let at_risk = self.keys_only_on(node);
        let machine = &mut self.machines[node.index()];
        machine.disk = restored;
        machine.setup.id = snapshot.id;

        self.begin_fault(&Fault::Restore(node));
        self.record_replaced_copy(node, at_risk, DropCause::DiskRestored);
        self.recount_memory_if_significant();
        Ok(())
    }

    /// Edits a node's redis.conf. The change takes effect at the next start.
    ///
    /// # Errors
    /// Fails if no version accepts the directive with this value.
    pub fn edit_config(&mut self, node: NodeNo, edit: &ConfigEdit) -> Result<(), ConfigError> {
        self.begin_external(ExternalTag::EditConfig, node.0);

        // A process owns the file until it ends, because CONFIG REWRITE can overwrite the edit.
        if let Some(running) = &mut self.machines[node.index()].running {
            return running.program.edit_config_file(edit);
        }

        let config = &mut self.machines[node.index()].setup.config;
        let selected_aof = config.appendonly;
        config.edit_file(edit)?;
        if config.appendonly != selected_aof {
            let at_risk = self.keys_only_on(node);
            self.machines[node.index()].disk.switch_data_file();
            self.activity.touch_all();
            self.record_replaced_copy(node, at_risk, DropCause::ConfigEdited);
        }
        Ok(())
    }

    /// Erases a stopped node's nodes.conf and data.
    ///
    /// # Errors
    /// Returns an error if the node is running or its disk is already empty.
    pub(crate) fn lose_disk(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.check_node(node)?;
        let at_risk = self.keys_only_on(node);
        let machine = &mut self.machines[node.index()];
        if machine.running.is_some() {
            return Err(FaultError::ReadsNothing);
        }

        let had_files = machine.disk.wipe();
        if !had_files {
            return Err(FaultError::NoFiles);
        }
        machine.setup.id = None;

        self.begin_fault(&Fault::LoseDisk(node));
        self.record_replaced_copy(node, at_risk, DropCause::DiskLost);
        self.recount_memory_if_significant();
        Ok(())
    }

    /// Replaces the nodes.conf of a stopped node, as a start script does.
    ///
    /// # Errors
    /// Returns an error if the node is running.
    pub fn write_nodes_conf(&mut self, node: NodeNo, text: String) -> Result<(), FaultError> {
        self.check_node(node)?;
        let machine = &mut self.machines[node.index()];
        if machine.running.is_some() {
            return Err(FaultError::ReadsNothing);
        }
        machine.disk.write_config(text.into(), None, self.now);
        machine.disk.sync();
        Ok(())
    }

    pub(super) fn check_node(&self, node: NodeNo) -> Result<(), FaultError> {
        match self.machines.get(node.index()) {
            Some(_) => Ok(()),
            None => Err(FaultError::NoSuchNode(node)),
        }
    }
}
