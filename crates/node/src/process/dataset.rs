//! Describes a node's dataset to observers, which use it to decide whether a write has survived.

use crate::Node;
use crate::process::BootStage;
use sim_store::keys::{ReplicationId, ReplicationPosition};

/// The origin of a node's data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DatasetState {
    /// The current replication ID.
    pub id: ReplicationId,
    /// The previous replication ID, and the last offset that the node has of it.
    pub replid2: Option<ReplicationPosition>,
    pub is_master: bool,
    /// False until the process has loaded its data at startup.
    pub is_serving: bool,
    /// True if the disk would hold all of the data after the process has exited.
    pub is_persisted: bool,
    /// The replication ID and, if recorded, the offset of the file that has yet to be loaded.
    pub on_disk: Option<(Option<ReplicationId>, Option<u64>)>,
}

impl Node {
    #[must_use]
    pub fn dataset_state(&self) -> DatasetState {
        let history = &self.replication.history;
        let storage = &self.server.storage;
        // The history stores the first offset that no longer belongs to the previous ID.
        let replid2 = history
            .replid2
            .map(|(id, limit)| ReplicationPosition { id, offset: limit.saturating_sub(1) });

        let is_persisted = if self.config_file().appendonly {
            self.is_aof_open() && !storage.has_postponed_writes()
        } else {
            storage.dirty == 0 || storage.save_at_exit
        };

        DatasetState {
            id: history.id,
            replid2,
            is_master: self.replication.master.is_none(),
            is_serving: self.process.stage == BootStage::Running,
            is_persisted,
            on_disk: self.process.disk.keys.as_ref().map(|keys| match keys.position {
                Some(position) => (Some(position.id), Some(position.offset)),
                None => (keys.snapshot_replid, None),
            }),
        }
    }
}
