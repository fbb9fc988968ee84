//! Derives the size, the write rate and the save speed of each shard from INFO.

use crate::file::WRITE_COMMANDS_MAX;
use crate::listing::{ListedCluster, ListedNode, NodeInfo};
use sim_store::keys::Ballast;

/// A smaller `used_memory` is mostly the server's own overhead.
const SIZE_MIN: u64 = 10 << 20;
/// `rdb_last_bgsave_time_sec` counts whole seconds, so a shorter save gives no useful speed.
const SAVE_SECONDS_MIN: u64 = 5;
/// The changes since a more recent save give no useful rate.
const UNSAVED_SECONDS_MIN: u64 = 10;

/// The figures of a shard, in bytes or bytes per second. `None` means that INFO does not show one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DataFigures {
    pub size: Option<u64>,
    pub writes: Option<u64>,
    pub save_speed: Option<u64>,
}

/// The data of a listed cluster.
#[derive(Debug, Clone, Default)]
pub struct ListedData<'a> {
    /// The least favourable figures of any shard. They also apply to the shards without INFO.
    pub shared: DataFigures,
    /// The masters whose figures differ from the shared ones, with those figures.
    pub(crate) exceptions: Vec<(&'a ListedNode, DataFigures)>,
    /// The smallest backlog of any node.
    pub backlog_size: Option<u64>,
    /// Whether INFO shows a size, which may be negligible.
    pub is_size_known: bool,
    /// The average number of writes per second and shard.
    pub write_commands: Option<u64>,
}

impl ListedCluster {
    /// Returns the figures in the INFO of the nodes. There are none if the data is negligible.
    #[must_use]
    pub fn data(&self) -> ListedData<'_> {
        let write_commands = self.write_commands();
        let masters = self.slot_owners();
        let shards = Vec::from_iter(masters.map(|master| (master, self.shard_figures(master))));
        let shared = DataFigures {
            size: shards.iter().filter_map(|(_, own)| own.size).max(),
            writes: shards.iter().filter_map(|(_, own)| own.writes).max(),
            save_speed: shards.iter().filter_map(|(_, own)| own.save_speed).min(),
        };
        if shared.size == Some(0) {
            return ListedData { is_size_known: true, write_commands, ..ListedData::default() };
        }

        let mut exceptions = Vec::new();
        for (master, own) in shards {
            let differing = DataFigures {
                size: own.size.filter(|_| own.size != shared.size),
                writes: own.writes.filter(|_| own.writes != shared.writes),
                save_speed: own.save_speed.filter(|_| own.save_speed != shared.save_speed),
            };
            if differing != DataFigures::default() {
                exceptions.push((master, differing));
            }
        }

        let infos = self.nodes.iter().filter_map(|node| node.facts.info.as_ref());
        let backlog_sizes = infos.filter_map(|info| info.backlog_size);
        let backlog_size =
            backlog_sizes.filter(|size| (1..=Ballast::BYTES_MAX).contains(size)).min();
        let is_size_known = shared.size.is_some();
        ListedData { shared, exceptions, backlog_size, is_size_known, write_commands }
    }

    /// Returns the INFO of a master, followed by that of each replica that has all of its data.
    fn shard_infos<'a>(&'a self, master: &'a ListedNode) -> impl Iterator<Item = &'a NodeInfo> {
        let replicas = self.nodes.iter().filter(|node| node.master() == Some(master.id));
        let infos = std::iter::once(master).chain(replicas).filter_map(|it| it.facts.info.as_ref());
        infos.filter(|info| info.is_loading != Some(true) && info.is_link_up != Some(false))
    }

    /// Returns `None` for an idle cluster too, whose loss of no writes would say nothing.
    fn write_commands(&self) -> Option<u64> {
        let rates = self.slot_owners().filter_map(|master| {
            let changes = self.shard_infos(master).find_map(changes_per_second);
            changes.or_else(|| self.shard_infos(master).find_map(replicated_commands))
        });
        let rates = Vec::from_iter(rates.map(|rate| rate.min(WRITE_COMMANDS_MAX)));
        let average = rates.iter().sum::<u64>().checked_div(rates.len() as u64)?;
        (average > 0).then_some(average)
    }

    fn shard_figures(&self, master: &ListedNode) -> DataFigures {
        let mut figures = DataFigures::default();
        for info in self.shard_infos(master) {
            figures.size = figures.size.or(size(info));
            figures.writes = figures.writes.or(write_rate(info));
            figures.save_speed = figures.save_speed.or(save_speed(info));
        }
        figures
    }
}

fn size(info: &NodeInfo) -> Option<u64> {
    let bytes = info.data_memory?.min(Ballast::BYTES_MAX);
    if bytes < SIZE_MIN {
        return Some(0);
    }

    // Rounding must not decide whether the master has room for writes.
    let size = rounded(bytes);
    let limit = info.memory_limit.filter(|_| info.may_evict != Some(true));
    let crosses_limit = limit.is_some_and(|limit| (size >= limit) != (bytes >= limit));
    Some(if crosses_limit { bytes } else { size })
}

fn write_rate(info: &NodeInfo) -> Option<u64> {
    Some(rounded(info.stream_rate?.min(Ballast::SPEED_MAX)))
}

fn changes_per_second(info: &NodeInfo) -> Option<u64> {
    let unsaved = info.unsaved.filter(|unsaved| unsaved.seconds >= UNSAVED_SECONDS_MIN)?;
    Some(unsaved.count / unsaved.seconds)
}

/// A replica executes the writes of its master, and usually little else. A master's rate includes reads.
fn replicated_commands(info: &NodeInfo) -> Option<u64> {
    // Pings and the capture itself account for a few commands.
    const IDLE_RATE_MAX: u64 = 10;
    info.commands_per_second.filter(|&rate| info.is_link_up == Some(true) && rate > IDLE_RATE_MAX)
}

fn save_speed(info: &NodeInfo) -> Option<u64> {
    let seconds = info.last_save_seconds.filter(|&seconds| seconds >= SAVE_SECONDS_MIN)?;
    let bytes = info.data_memory.filter(|&bytes| bytes >= SIZE_MIN)?;
    Some(rounded((bytes / seconds).clamp(Ballast::SPEED_MIN, Ballast::SPEED_MAX)))
}

/// Rounds to the largest unit that leaves two digits, so that similar shards get equal figures.
pub(crate) fn rounded(bytes: u64) -> u64 {
    let unit =
        [1_u64 << 30, 1 << 20, 1 << 10].into_iter().find(|&unit| bytes >= 10 * unit).unwrap_or(1);
    (bytes + unit / 2) / unit * unit
}
