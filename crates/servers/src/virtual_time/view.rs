//! Reads the state of real nodes through CLUSTER INFO and CLUSTER NODES.

use std::cell::{OnceCell, RefCell};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use crate::virtual_time::{NodeSnapshot, ObservedService};
use sim_core::{Args, Ids, NodeId, NodeIx, Reply, Slot, Span, Time, args};
use sim_engine::{NodeNo, Paths, ProcessStatus};
use sim_node::config::{Config, Mode};
use sim_node::{Access, Admission, DownReason, PauseReason, UnavailableCause};
use sim_runner::interpreter::{
    ClusterView, KeyValue, ListingReplies, PeerEntry, PingReply, info_field,
};
use sim_scenario::NodeFile;
use sim_scenario::listing::NodeLine;

/// Access to real servers, on the wall clock or on virtual time.
pub(crate) trait NodeSource {
    fn node_count(&self) -> usize;
    fn status(&self, node: NodeNo) -> ProcessStatus;
    /// Returns the last line of output of a node that is down, if it has exited with an error code.
    fn exit_reason(&self, node: NodeNo) -> Option<String>;
    /// Returns a node's address in the scenario.
    fn address(&self, node: NodeNo) -> SocketAddr;
    /// Returns the address in the scenario that a line of CLUSTER NODES refers to.
    fn listed_address(&self, line: &NodeLine) -> Option<SocketAddr> {
        Some(SocketAddr::new(line.ip?, line.port))
    }
    /// Returns the configured `cluster-node-timeout`, or `None` for a standalone server.
    fn node_timeout(&self, node: NodeNo) -> Option<Span>;
    fn paths(&self) -> Paths;
    /// Returns the cluster state of a running or paused node.
    fn snapshot(&self, node: NodeNo) -> Option<Arc<NodeSnapshot>>;
    /// Executes commands on a node, regardless of partitions. Returns `None` if it cannot reply.
    fn call(&self, node: NodeNo, commands: &[Args]) -> Option<Vec<Reply>>;
    fn file(&self, node: NodeNo, file: NodeFile) -> Option<String>;
    /// Returns a running node's treatment of a read and a write.
    fn service(&self, node: NodeNo, snapshot: &NodeSnapshot) -> ObservedService;
    /// Returns the last time at which a node was found to have replied after a `call` had given up.
    fn late_reply_at(&self, _node: NodeNo) -> Option<Time> {
        None
    }
    /// See [`ClusterView::client_pause`].
    fn client_pause(&self, _node: NodeNo) -> Option<(PauseReason, Span)> {
        None
    }

    /// Copies all files of a node into the directory `to`. Only a finished run on virtual time
    /// needs this, since servers on the wall clock can write to any directory.
    fn copy_files(&self, _node: NodeNo, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns the ID in a node's nodes.conf.
    fn saved_id(&self, node: NodeNo) -> Option<NodeId>;

    /// Executes a batch that ends with `count` reads, and returns their replies. This also works on
    /// a node that considers the cluster to be down.
    fn call_with_trailing_reads(
        &self,
        node: NodeNo,
        batch: &[Args],
        count: usize,
    ) -> Option<Vec<Reply>> {
        let mut replies = self.call(node, batch)?;

        if replies.iter().any(|reply| reply.error() == Some("CLUSTERDOWN The cluster is down")) {
            // On virtual time, no other client sees the setting. On the wall clock, a concurrent read
            // may succeed, but no write can.
            let mut retry = vec![args(["CONFIG", "SET", "cluster-allow-reads-when-down", "yes"])];
            retry.extend_from_slice(batch);
            retry.push(args(["CONFIG", "SET", "cluster-allow-reads-when-down", "no"]));
            replies = self.call(node, &retry)?;
            // Drop the reply to the last CONFIG SET.
            replies.pop();
        }

        let first_read = replies.len().checked_sub(count)?;
        Some(replies.split_off(first_read))
    }

    /// Executes a read-only command on a node's own data.
    fn read(&self, node: NodeNo, command: Args) -> Option<Reply> {
        self.call_with_trailing_reads(node, &read_batch(command), 1)?.pop()
    }
}

/// Prefixes a command so that a replica, or a node that is importing the slot, does not redirect it.
pub(crate) fn read_batch(command: Args) -> [Args; 3] {
    [args(["READONLY"]), args(["ASKING"]), command]
}

/// Returns the node timeout of a configuration, or `None` for a standalone server.
pub(crate) fn cluster_node_timeout(config: &Config) -> Option<Span> {
    let millis = u64::try_from(config.node_timeout.0).unwrap_or(0);
    (config.mode == Mode::Cluster).then(|| Span::millis(millis))
}

/// Returns the node's own ID from the text of a nodes.conf.
pub(crate) fn own_id(nodes_conf: &str) -> Option<NodeId> {
    nodes_conf.lines().find(|line| line.contains("myself"))?.split(' ').next()?.parse().ok()
}

/// Returns true if an entry of CLUSTER GETSLOTMIGRATIONS has not reached a final state.
fn is_running_job(job: &Reply) -> bool {
    let Reply::Array(fields) = job else { return false };
    let state = fields.as_chunks().0.iter().find(|[name, _]| name.text() == Some("state"));
    state
        .is_some_and(|[_, value]| !matches!(value.text(), Some("success" | "failed" | "cancelled")))
}

/// A view of real servers that fetches each part lazily and caches it.
pub(crate) struct RealView<'c> {
    source: &'c dyn NodeSource,
    paths: OnceCell<Paths>,
    ids: OnceCell<RefCell<Ids>>,
    snapshots: Vec<OnceCell<Option<Arc<NodeSnapshot>>>>,
}

impl<'c> RealView<'c> {
    pub(crate) fn new(source: &'c dyn NodeSource) -> RealView<'c> {
        let snapshots = vec![OnceCell::new(); source.node_count()];
        RealView { source, paths: OnceCell::new(), ids: OnceCell::new(), snapshots }
    }

    fn snapshot(&self, node: NodeNo) -> Option<&NodeSnapshot> {
        self.snapshots[node.index()].get_or_init(|| self.source.snapshot(node)).as_deref()
    }

    fn has_info(&self, node: NodeNo, field: &str, value: &str) -> bool {
        let replies = self.source.call(node, &[args(["INFO"])]).unwrap_or_default();
        let Some(info) = replies.first().and_then(Reply::text) else { return false };
        info_field(info, field) == Some(value)
    }

    fn lacks_key(&self, node: NodeNo, key: &str) -> bool {
        let slot = Slot::of_key(key.as_bytes()).to_string();
        let command = args(["CLUSTER", "GETKEYSINSLOT", &slot, &i32::MAX.to_string()]);
        let replies = self.source.call(node, &[command]).unwrap_or_default();
        let Some(Reply::Array(keys)) = replies.first() else { return false };
        keys.iter().all(|other| other.text() != Some(key))
    }

    fn lines(&self, node: NodeNo) -> &[NodeLine] {
        self.snapshot(node).map_or(&[], |snapshot| &snapshot.lines)
    }
}

impl ClusterView for RealView<'_> {
    fn status(&self, node: NodeNo) -> ProcessStatus {
        self.source.status(node)
    }

    fn exit_reason(&self, node: NodeNo) -> Option<String> {
        self.source.exit_reason(node).filter(|_| self.status(node) == ProcessStatus::Down)
    }

    fn address(&self, node: NodeNo) -> SocketAddr {
        self.source.address(node)
    }

    fn id(&self, node: NodeNo) -> Option<NodeId> {
        self.myself(node).map(|myself| myself.id).or_else(|| self.source.saved_id(node))
    }

    fn node_timeout(&self, node: NodeNo) -> Option<Span> {
        self.source.node_timeout(node)
    }

    fn setting(&self, node: NodeNo, name: &str) -> Option<String> {
        let replies = self.source.call(node, &[args(["CONFIG", "GET", name])])?;
        let [Reply::Array(pair)] = &replies[..] else { return None };
        pair.get(1)?.text().map(str::to_owned)
    }

    fn key(&self, node: NodeNo, key: &str) -> Option<KeyValue> {
        Some(match self.source.read(node, args(["GET", key]))? {
            Reply::Bulk(value) => KeyValue::String(value),
            reply if reply.error().is_some_and(|error| error.starts_with("WRONGTYPE")) => {
                KeyValue::Other
            }
            Reply::Nil => KeyValue::Missing,
            // A node redirects reads in the slots of others, but still lists its keys in them.
            _ if self.lacks_key(node, key) => KeyValue::Missing,
            reply => KeyValue::Unreadable(reply.error().unwrap_or("unexpected reply").to_owned()),
        })
    }

    fn paths(&self) -> &Paths {
        self.paths.get_or_init(|| self.source.paths())
    }

    fn is_loading(&self, node: NodeNo) -> bool {
        self.has_info(node, "loading", "1")
    }

    fn ping_reply(&self, node: NodeNo, sent_at: Time) -> Option<PingReply> {
        // This query also collects any late replies, so it comes first.
        let is_loading = self.is_loading(node);
        if is_loading || self.status(node) == ProcessStatus::Running {
            return Some(PingReply::of(is_loading));
        }

        // A server that replies late and is busy again is between two steps of a load, or between
        // two MIGRATE commands.
        let has_replied = self.source.late_reply_at(node) > Some(sent_at);
        has_replied.then(|| PingReply::of(!self.is_migrating(node)))
    }

    fn has_master_link(&self, node: NodeNo) -> bool {
        self.has_info(node, "master_link_status", "up")
    }

    fn is_syncing(&self, node: NodeNo) -> bool {
        self.has_info(node, "master_sync_in_progress", "1")
    }

    fn migrates_atomically(&self, node: NodeNo) -> bool {
        let Some(snapshot) = self.snapshot(node) else { return false };
        if let Some(tasks) = info_field(&snapshot.info, "cluster_slot_migration_active_tasks") {
            return tasks != "0";
        }

        // Only Valkey has this command. Other servers would count an error.
        if !self.has_info(node, "server_name", "valkey") {
            return false;
        }
        let replies = self.source.call(node, &[args(["CLUSTER", "GETSLOTMIGRATIONS"])]);
        let Some([Reply::Array(jobs)]) = replies.as_deref() else { return false };
        jobs.iter().any(is_running_job)
    }

    fn admission(&self, node: NodeNo) -> Option<(NodeIx, Admission)> {
        let snapshot = self.snapshot(node)?;
        let mut ids = self.ids.get_or_init(|| RefCell::new(Ids::new())).borrow_mut();
        let name = ids.intern(snapshot.myself()?.id);

        let (access, has_postponed_writes) = match self.source.service(node, snapshot) {
            ObservedService::Probed { access, blocks_writes: has_postponed_writes } => {
                (access, has_postponed_writes)
            }
            ObservedService::Unknown if self.is_loading(node) => {
                (Access::Down(UnavailableCause::Loading), false)
            }
            _ if snapshot.state_ok() => (Access::Served, false),
            _ => (Access::Down(UnavailableCause::ClusterDown(DownReason::Unknown)), false),
        };
        Some((
            name,
            Admission { access, has_postponed_writes, open_slots: snapshot.slot_routes(&mut ids) },
        ))
    }

    fn client_pause(&self, node: NodeNo) -> Option<(PauseReason, Span)> {
        self.source.client_pause(node)
    }

    fn is_migrating(&self, node: NodeNo) -> bool {
        self.snapshot(node).is_some_and(|snapshot| snapshot.nodes.contains("->-"))
    }

    fn state_ok(&self, node: NodeNo) -> Option<bool> {
        self.snapshot(node).map(NodeSnapshot::state_ok)
    }

    fn info(&self, node: NodeNo) -> Option<String> {
        Some(self.snapshot(node)?.info.clone())
    }

    fn listing(&self, node: NodeNo) -> Option<ListingReplies> {
        let commands = [args(["CLUSTER", "INFO"]), args(["CLUSTER", "NODES"])];
        let [info, nodes] = &self.source.call(node, &commands)?[..] else { return None };
        Some(ListingReplies { info: info.text()?.to_owned(), nodes: nodes.text()?.to_owned() })
    }

    fn known_nodes(&self, node: NodeNo) -> Option<usize> {
        Some(self.snapshot(node)?.lines.len())
    }

    fn entry(&self, node: NodeNo, index: usize) -> Option<PeerEntry> {
        let line = self.lines(node).get(index)?;
        let NodeLine { id, flags, master, config_epoch, is_connected, .. } = *line;
        let address = self.source.listed_address(line);
        let slot_count = line.slots.len();
        Some(PeerEntry { id, address, flags, master, config_epoch, is_connected, slot_count })
    }

    fn owner(&self, node: NodeNo, slot: Slot) -> Option<NodeId> {
        Some(self.lines(node).iter().find(|line| line.slots.contains(slot))?.id)
    }

    fn slot_ranges(&self, node: NodeNo) -> Vec<(Slot, Slot, NodeId)> {
        let mut ranges = Vec::new();
        for line in self.lines(node) {
            ranges.extend(line.slots.runs().map(|(first, last)| (first, last, line.id)));
        }
        ranges.sort_unstable();
        ranges
    }

    fn is_unresponsive(&self, node: NodeNo) -> bool {
        self.status(node) != ProcessStatus::Down
            && self.source.node_timeout(node).is_some()
            && self.snapshot(node).is_none()
    }
}
