//! Derives the size, the write rate and the save speed of each shard from INFO.

use crate::file::{
    ByteAmount, DataTable, Directive, NodeTable, SPEED_MAX, SPEED_MIN, ScenarioFile,
};
use crate::listing::{ListedCluster, ListedNode, NodeInfo};
use crate::located::Located;
use sim_node::ByteSize;
use sim_store::keys::Ballast;

/// A smaller `used_memory` is mostly the server's own overhead.
const SIZE_MIN: u64 = 10 << 20;
/// `rdb_last_bgsave_time_sec` counts whole seconds, so a shorter save gives no useful speed.
const SAVE_SECONDS_MIN: u64 = 5;
const BACKLOG_DIRECTIVE: &str = "repl-backlog-size";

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
    exceptions: Vec<(&'a ListedNode, DataFigures)>,
    /// The smallest backlog of any node.
    pub backlog_size: Option<u64>,
    /// Whether INFO shows a size, which may be negligible.
    pub is_size_known: bool,
}

impl ListedCluster {
    /// Returns the figures in the INFO of the nodes. There are none if the data is negligible.
    #[must_use]
    pub fn data(&self) -> ListedData<'_> {
        let masters =
            self.nodes.iter().filter(|node| node.slots().is_some_and(|slots| !slots.is_empty()));
        let shards = Vec::from_iter(masters.map(|master| (master, self.shard_figures(master))));
        let shared = DataFigures {
            size: shards.iter().filter_map(|(_, own)| own.size).max(),
            writes: shards.iter().filter_map(|(_, own)| own.writes).max(),
            save_speed: shards.iter().filter_map(|(_, own)| own.save_speed).min(),
        };
        if shared.size == Some(0) {
            return ListedData { is_size_known: true, ..ListedData::default() };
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
        ListedData { shared, exceptions, backlog_size, is_size_known: shared.size.is_some() }
    }

    /// Takes each figure from the master, or else from a replica that has all of its data.
    fn shard_figures(&self, master: &ListedNode) -> DataFigures {
        let replicas = self.nodes.iter().filter(|node| node.master() == Some(master.id));
        let members = std::iter::once(master).chain(replicas);
        let infos = members
            .filter_map(|node| node.facts.info.as_ref())
            .filter(|info| info.is_loading != Some(true) && info.is_link_up != Some(false));

        let mut figures = DataFigures::default();
        for info in infos {
            figures.size = figures.size.or(size(info));
            figures.writes = figures.writes.or(write_rate(info));
            figures.save_speed = figures.save_speed.or(save_speed(info));
        }
        figures
    }
}

fn size(info: &NodeInfo) -> Option<u64> {
    let bytes = info.used_memory?.min(Ballast::BYTES_MAX);
    Some(if bytes < SIZE_MIN { 0 } else { rounded(bytes) })
}

fn write_rate(info: &NodeInfo) -> Option<u64> {
    Some(rounded(info.stream_rate?.min(SPEED_MAX)))
}

fn save_speed(info: &NodeInfo) -> Option<u64> {
    let seconds = info.last_save_seconds.filter(|&seconds| seconds >= SAVE_SECONDS_MIN)?;
    let bytes = info.used_memory.filter(|&bytes| bytes >= SIZE_MIN)?;
    Some(rounded((bytes / seconds).clamp(SPEED_MIN, SPEED_MAX)))
}

/// Rounds to the largest unit that leaves two digits, so that similar shards get equal figures.
fn rounded(bytes: u64) -> u64 {
    let unit =
        [1_u64 << 30, 1 << 20, 1 << 10].into_iter().find(|&unit| bytes >= 10 * unit).unwrap_or(1);
    (bytes + unit / 2) / unit * unit
}

/// Formats a number of bytes for `[data]` or redis.conf.
fn value_text(bytes: u64) -> String {
    if bytes == 0 || !bytes.is_multiple_of(1_024) {
        bytes.to_string()
    } else {
        ByteSize(bytes).to_string()
    }
}

impl DataFigures {
    /// Returns the figures for which `table` has no value.
    fn missing_from(self, table: &DataTable) -> DataFigures {
        DataFigures {
            size: self.size.filter(|_| table.size.is_none()),
            writes: self.writes.filter(|_| table.writes.is_none()),
            save_speed: self.save_speed.filter(|_| table.save_speed.is_none()),
        }
    }

    /// Adds the figures to a table, unless it has values for them.
    fn fill(self, table: &mut Option<Located<DataTable>>) {
        if self == DataFigures::default() {
            return;
        }
        let DataTable { size, writes, save_speed, .. } = &mut table.get_or_insert_default().value;
        for (value, figure) in
            [(size, self.size), (writes, self.writes), (save_speed, self.save_speed)]
        {
            if value.is_none() {
                *value = figure.map(|bytes| Located::new(ByteAmount::Text(value_text(bytes))));
            }
        }
    }

    /// Returns a line of TOML for each figure. `prefix` precedes the keys.
    fn lines(self, prefix: &str) -> String {
        let mut text = String::new();
        for (key, figure) in
            [("size", self.size), ("writes", self.writes), ("save-speed", self.save_speed)]
        {
            if let Some(bytes) = figure {
                text += &format!("{prefix}{key} = \"{}\"\n", value_text(bytes));
            }
        }
        text
    }
}

impl ListedData<'_> {
    /// Adds the figures to a scenario of the listed cluster. The scenario's own values take
    /// precedence, so a size in its `[data]` applies to every shard.
    pub fn write_to(&self, file: &mut ScenarioFile) {
        let stated = file.data.as_ref().map(|table| table.value.clone()).unwrap_or_default();
        self.shared.fill(&mut file.data);
        for (master, figures) in &self.exceptions {
            let figures = figures.missing_from(&stated);
            if figures != DataFigures::default() {
                figures.fill(&mut member_table(file, master).data);
            }
        }

        if let Some(size) = self.backlog_size
            && !file.config.0.iter().any(|directive| directive.is(BACKLOG_DIRECTIVE))
        {
            file.config.0.push(Directive::new(BACKLOG_DIRECTIVE, value_text(size)));
        }
    }

    /// Returns the figures as TOML that continues a `[config]` table.
    pub(crate) fn toml_after_config(&self) -> String {
        let mut text = String::new();
        if let Some(size) = self.backlog_size {
            text += &format!("{BACKLOG_DIRECTIVE} = \"{}\"\n", value_text(size));
        }
        if self.shared != DataFigures::default() {
            text += "\n[data] # per shard, from INFO; see `sim help data`\n";
            text += &self.shared.lines("");
        }
        for (master, figures) in &self.exceptions {
            let (ip, port) = (master.address.ip(), master.address.port());
            text += &format!("\n[[node]]\nip = \"{ip}\"\nport = {port}\nmember = true\n");
            if master.nofailover {
                text += "config.cluster-replica-no-failover = \"yes\"\n";
            }
            text += &figures.lines("data.");
        }
        text
    }
}

/// Returns the `[[node]]` table of a listed node, which is added if necessary.
fn member_table<'a>(file: &'a mut ScenarioFile, node: &ListedNode) -> &'a mut NodeTable {
    let ip = node.address.ip().to_string();
    let is_own = |Located { value: table, .. }: &Located<NodeTable>| {
        table.port.value == node.address.port()
            && table.ip.as_ref().is_none_or(|other| other.value == ip)
    };
    if let Some(index) = file.node.iter().position(is_own) {
        return &mut file.node[index].value;
    }

    let mut table = NodeTable {
        port: Located::new(node.address.port()),
        ip: Some(Located::new(ip)),
        member: Some(Located::new(true)),
        ..NodeTable::default()
    };
    // The table replaces the node's settings, including this flag.
    if node.nofailover {
        table.config.0.push(Directive::new("cluster-replica-no-failover", "yes"));
    }
    let index = file.node.len();
    file.node.push(Located::new(table));
    &mut file.node[index].value
}
