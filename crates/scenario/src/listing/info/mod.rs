//! Parses INFO output, and determines which node it came from.

mod health;

use std::collections::BTreeMap;

use crate::listing::command::{CommandTarget, find_unique};
use crate::listing::concatenation::Concatenation;
use crate::listing::lines::{TextLine, lines};
use crate::listing::noise::{self, NoiseLine};
use crate::listing::{
    ListedCluster, ListedNode, NodeInfo, NodeListing, Origin, ReplicaInfo, UnsavedChanges, host,
};
use sim_core::NodeId;

/// The fields of one INFO reply.
#[derive(Debug, Clone, Default)]
pub(super) struct InfoReply {
    /// The offset of the first field or section in its text.
    start: usize,
    target: CommandTarget,
    fields: BTreeMap<String, String>,
    has_keyspace: bool,
}

/// The fields that make a reply worth adding to its node. CLUSTER INFO has none of them.
const KEY_FIELDS: [&str; 7] =
    ["redis_version", "role", "loading", "db0", "aof_enabled", "master_link_status", "used_memory"];

/// Returns each INFO reply, with the author of the listing that accompanies it, if that is clear.
pub(super) fn with_likely_sources(
    input: &Concatenation,
    views: &[NodeListing],
) -> Vec<(InfoReply, Option<NodeId>)> {
    let mut all = Vec::new();
    for file in input.files() {
        let own = replies(&input.text[file.clone()]).into_iter();
        all.extend(own.map(|reply| InfoReply { start: file.start + reply.start, ..reply }));
    }

    let start = |view: &NodeListing| view.entries[0].span.start;
    let listings = Vec::from_iter(views.iter().map(start));
    let infos = Vec::from_iter(all.iter().filter(|it| it.describes_node()).map(|it| it.start));
    let is_paired = are_interleaved(&listings, &infos) || are_interleaved(&infos, &listings);

    let mut assigned = Vec::new();
    for reply in all {
        let file = input.file_at(reply.start);
        let mut in_file = views.iter().filter(|view| input.file_at(start(view)) == file);
        let view = match (views, in_file.next(), in_file.next()) {
            ([only], ..) | (_, Some(only), None) => Some(only),
            _ if is_paired => infos.binary_search(&reply.start).ok().map(|index| &views[index]),
            _ => None,
        };
        assigned.push((reply, view.and_then(NodeListing::queried_node)));
    }
    assigned
}

/// Returns true if each of the offsets in `first` is directly followed by one of `second`.
fn are_interleaved(first: &[usize], second: &[usize]) -> bool {
    let pairs = first.iter().zip(second);
    first.len() == second.len() && pairs.flat_map(|(one, other)| [one, other]).is_sorted()
}

/// Returns the INFO replies in a text.
fn replies(text: &str) -> Vec<InfoReply> {
    // Most inputs are plain listings, whose lines need not be classified.
    let may_have_info = text.contains('_')
        || text.contains("# Keyspace")
        || KEY_FIELDS.iter().any(|name| text.contains(name));
    if !may_have_info {
        return Vec::new();
    }

    let mut replies = Vec::new();
    let mut reply = InfoReply::default();
    for line in lines(text) {
        let text = line.text.trim();
        if reply.is_empty() {
            reply.start = line.at;
        }
        if let Some((name, value)) = text.split_once(':')
            && noise::is_field_name(name)
        {
            if reply.ends_before_field(name) {
                replies.push(std::mem::take(&mut reply));
                reply.start = line.at;
            }
            reply.fields.insert(name.to_owned(), value.to_owned());
        } else if introduces_reply(line) {
            if !reply.is_empty() {
                replies.push(std::mem::take(&mut reply));
            }
            reply.target.read_line(line);
        } else if text.contains("connected") && reply.fields.is_empty() {
            // `connected` is the link state in CLUSTER NODES. The last command printed a listing,
            // so its target does not apply to later INFO output.
            reply.target = CommandTarget::default();
        }
        if text.ends_with("# Keyspace") {
            reply.has_keyspace = true;
        }
    }

    if !reply.is_empty() {
        replies.push(reply);
    }
    replies
}

/// Returns true for a command, prompt or heading, other than the section headings of INFO itself.
fn introduces_reply(line: TextLine<'_>) -> bool {
    let text = line.text.trim();
    // `--cluster call` puts the node's address before the first heading.
    if text.contains(": # ") {
        return true;
    }
    let is_section_heading = text.starts_with("# ") && !text.contains("-cli ");
    !is_section_heading && noise::classify(line) == NoiseLine::Boundary
}

/// Stores an INFO reply in the listing of a node outside the cluster, if that node has sent it.
/// Returns the node's ID.
pub(super) fn assign_to_isolated_node(
    cluster: &ListedCluster,
    views: &mut [NodeListing],
    reply: &InfoReply,
    listing_node: Option<NodeId>,
) -> Option<NodeId> {
    let is_member = |id| cluster.nodes.iter().any(|node| node.id == id);
    let view = views.iter_mut().find(|view| {
        let [entry] = &view.entries[..] else { return false };
        let is_target = match (&reply.target.pod, &reply.target.host) {
            (Some(pod), _) => view.queried_pod.as_ref() == Some(pod),
            (None, Some(host)) => view.queried_host.as_ref().or(entry.host.as_ref()) == Some(host),
            (None, None) => listing_node == Some(entry.id),
        };
        // A node without peers cannot be a replica.
        let may_be_isolated = reply.describes_node() && reply.is_master() != Some(false);
        is_target && may_be_isolated && reply.has_port(entry.port) && !is_member(entry.id)
    })?;
    reply.update(view.isolated_node_info.get_or_insert_default());
    view.queried_node()
}

/// Stores an INFO reply in the node that sent it, and returns that node's ID if it is known.
///
/// If the reply does not identify its node, it is attributed to `listing_node`.
pub(super) fn assign(
    cluster: &mut ListedCluster,
    reply: &InfoReply,
    listing_node: Option<NodeId>,
) -> Option<NodeId> {
    let identified = reply.identify(&cluster.nodes);
    if !reply.describes_node() {
        // There is nothing to add to the node.
        return identified.map(|index| cluster.nodes[index].id);
    }

    let Some(index) = identified.or_else(|| reply.assume_node(&cluster.nodes, listing_node?))
    else {
        let note = "cannot tell which node some INFO output is from, so only its version and errors are used; \
                    include the command, such as `redis-cli -h HOST -p PORT info`";
        cluster.notes.push(note.to_owned());
        return None;
    };
    let node = &mut cluster.nodes[index];

    // The assumption does not matter if the output only states the version.
    let state_fields = [
        "role",
        "loading",
        "availability_zone",
        "aof_enabled",
        "master_link_status",
        "used_memory",
    ];
    let has_state = reply.has_keyspace || reply.has_any(&state_fields);
    if identified.is_none() && has_state {
        let name = node.display_name();
        let note = format!("assuming that the INFO output is from {name}, like the listing");
        cluster.notes.push(note);
    }

    reply.update(node.facts.info.get_or_insert_default());
    if node.facts.zone.is_none() {
        node.facts.zone = reply.get("availability_zone").and_then(host::name);
    }
    Some(node.id)
}

impl InfoReply {
    fn get(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str)
    }

    /// Returns true if the reply has at least one of these fields.
    fn has_any(&self, names: &[&str]) -> bool {
        names.iter().any(|name| self.fields.contains_key(*name))
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    fn is_empty(&self) -> bool {
        self.fields.is_empty() && !self.has_keyspace
    }

    fn describes_node(&self) -> bool {
        self.has_keyspace || self.has_any(&KEY_FIELDS)
    }

    fn is_master(&self) -> Option<bool> {
        self.get("role").map(|role| role == "master")
    }

    /// Returns true if a field with this name must belong to the next reply.
    fn ends_before_field(&self, name: &str) -> bool {
        let is_repeated = name != "module" && self.fields.contains_key(name);
        // A master's reply has no `master_host`, so an excerpt from another node has begun.
        let is_other_role = name == "master_host" && self.is_master() == Some(true);
        is_repeated || is_other_role
    }

    /// Overwrites the fields of `info` that this reply has.
    fn update(&self, info: &mut NodeInfo) {
        let is_link_up = self.get("master_link_status").map(|status| status == "up");
        let link_down_seconds = self.number("master_link_down_since_seconds");
        let was_link_never_up = self.get("master_link_down_since_seconds").map(|age| age == "-1");
        let promotion_offset =
            self.number("second_repl_offset").and_then(|next| next.checked_sub(1));
        let origin = self.origin("valkey_version").or_else(|| self.origin("redis_version"));

        *info = NodeInfo {
            is_master: self.is_master().or(info.is_master),
            is_link_up: is_link_up.or(info.is_link_up),
            link_down_seconds: link_down_seconds.or(info.link_down_seconds),
            was_link_never_up: was_link_never_up.unwrap_or(info.was_link_never_up),
            replicas: self.replicas().or(info.replicas.take()),
            is_aof_enabled: self
                .number("aof_enabled")
                .map(|flag| flag != 0)
                .or(info.is_aof_enabled),
            is_loading: self.number("loading").map(|flag| flag != 0).or(info.is_loading),
            keys: self.keyspace_total("keys").or(info.keys),
            expiring_keys: self.keyspace_total("expires").or(info.expiring_keys),
            offset: self.number("master_repl_offset").or(info.offset),
            replication_id: self
                .get("master_replid")
                .map(str::to_owned)
                .or(info.replication_id.take()),
            master_address: self.master_address().or(info.master_address),
            has_other_databases: self.has_other_databases().or(info.has_other_databases),
            used_memory: self.counted_memory().or(info.used_memory),
            data_memory: self.data_memory().or(info.data_memory),
            unsaved: self.unsaved_changes().or(info.unsaved),
            commands_per_second: self
                .number("instantaneous_ops_per_sec")
                .or(info.commands_per_second),
            memory_limit: self.number("maxmemory").or(info.memory_limit),
            may_evict: self
                .get("maxmemory_policy")
                .map(|policy| policy != "noeviction")
                .or(info.may_evict),
            uptime_seconds: self.number("uptime_in_seconds").or(info.uptime_seconds),
            stream_rate: self.stream_rate().or(info.stream_rate),
            last_save_seconds: self.last_save_seconds().or(info.last_save_seconds),
            backlog_size: self.number("repl_backlog_size").or(info.backlog_size),
            promotion_offset: promotion_offset.or(info.promotion_offset),
            origin: origin.or(info.origin),
        };
    }

    fn replicas(&self) -> Option<Vec<ReplicaInfo>> {
        let mut replicas = Vec::new();
        for number in 0..self.number("connected_slaves")? {
            let line = self.get(&format!("slave{number}"))?;
            let is_online = subfield(line, "state")? == "online";
            replicas.push(ReplicaInfo {
                host: subfield(line, "ip")?.to_owned(),
                port: subfield(line, "port")?.parse().ok()?,
                is_online,
                is_lagging: is_online && health::is_lagging(line),
            });
        }
        Some(replicas)
    }

    fn origin(&self, version_field: &str) -> Option<Origin> {
        Origin::of(&format!("{version_field}:{}", self.get(version_field)?))
    }

    /// Returns the sum of a counter over all databases. An empty Keyspace section means zero.
    fn keyspace_total(&self, counter: &str) -> Option<u64> {
        let total = self
            .fields
            .iter()
            .filter(|(name, _)| name.starts_with("db"))
            .filter_map(|(_, value)| subfield(value, counter)?.parse().ok())
            .reduce(u64::saturating_add);
        if self.has_keyspace { total.or(Some(0)) } else { total }
    }

    fn has_other_databases(&self) -> Option<bool> {
        let mut numbers =
            self.fields.keys().filter_map(|name| name.strip_prefix("db")?.parse().ok());
        self.has_keyspace.then(|| numbers.any(|number: u32| number > 0))
    }

    fn counted_memory(&self) -> Option<u64> {
        let exempt = self.number("mem_not_counted_for_evict").unwrap_or(0);
        Some(self.number("used_memory")?.saturating_sub(exempt))
    }

    /// Returns the memory without the backlog and the buffers. `used_memory_dataset` is no substitute,
    /// because it omits the key tables.
    fn data_memory(&self) -> Option<u64> {
        let number = |name| self.number(name).unwrap_or(0);
        let backlog =
            self.number("mem_replication_backlog").or(self.number("repl_backlog_histlen"));
        // Since Redis 7.0, the replicas share their buffer with the backlog.
        let replication = self
            .number("mem_total_replication_buffers")
            .unwrap_or_else(|| backlog.unwrap_or(0).saturating_add(number("mem_clients_slaves")));
        let buffers = ["mem_clients_normal", "mem_cluster_links", "mem_aof_buffer"].map(number);

        let used = self.number("used_memory")?.saturating_sub(replication);
        Some(buffers.into_iter().fold(used, u64::saturating_sub))
    }

    /// Returns the changes since the last save, unless a child process or an error may delay the next.
    fn unsaved_changes(&self) -> Option<UnsavedChanges> {
        let activities = ["loading", "rdb_bgsave_in_progress", "aof_rewrite_in_progress"];
        let is_busy = activities.iter().any(|name| self.get(name) == Some("1"));
        if is_busy || self.get("rdb_last_bgsave_status") == Some("err") {
            return None;
        }

        let now = self.number("server_time_usec")? / 1_000_000;
        Some(UnsavedChanges {
            count: self.number("rdb_changes_since_last_save")?,
            seconds: now.checked_sub(self.number("rdb_last_save_time")?)?,
        })
    }

    /// Returns the rate of the replication stream, unless a full resync adds to the traffic.
    fn stream_rate(&self) -> Option<u64> {
        if self.get("master_link_status") == Some("up") {
            // Before Redis 7.0, there is only the total, which includes the requests of clients.
            let stream = self.bytes_per_second("instantaneous_input_repl_kbps");
            return stream.or_else(|| self.bytes_per_second("instantaneous_input_kbps"));
        }

        let replicas = self.replicas()?;
        if replicas.is_empty() || !replicas.iter().all(|replica| replica.is_online) {
            return None;
        }
        Some(self.bytes_per_second("instantaneous_output_repl_kbps")? / replicas.len() as u64)
    }

    /// Parses a field in KiB per second, which has two decimals.
    fn bytes_per_second(&self, name: &str) -> Option<u64> {
        crate::units::bytes(&format!("{}kb", self.get(name)?)).ok()
    }

    fn last_save_seconds(&self) -> Option<u64> {
        let has_failed = self.get("rdb_last_bgsave_status") == Some("err");
        self.number("rdb_last_bgsave_time_sec").filter(|_| !has_failed)
    }

    /// Returns the index of the node that sent this reply, if the input identifies it.
    fn identify(&self, nodes: &[ListedNode]) -> Option<usize> {
        self.target
            .find(nodes, self.own_port())
            .or_else(|| self.identify_by_replica(nodes))
            .or_else(|| self.identify_by_master(nodes))
    }

    fn identify_by_replica(&self, nodes: &[ListedNode]) -> Option<usize> {
        let replica = self.get("slave0")?;
        let master =
            node_at(nodes, subfield(replica, "ip")?, subfield(replica, "port")?)?.master()?;
        find_unique(nodes, |node| node.id == master)
    }

    fn identify_by_master(&self, nodes: &[ListedNode]) -> Option<usize> {
        let master = node_at(nodes, self.get("master_host")?, self.get("master_port")?)?;
        find_unique(nodes, |node| node.master() == Some(master.id))
    }

    fn own_port(&self) -> Option<u16> {
        self.get("tcp_port")?.parse().ok()
    }

    /// Returns true if the reply came from `port`, or from an unknown one.
    fn has_port(&self, port: u16) -> bool {
        self.target.port.or(self.own_port()).is_none_or(|own| own == port)
    }

    /// Returns the index of the `queried` node, unless the command has a target or roles differ.
    fn assume_node(&self, nodes: &[ListedNode], queried: NodeId) -> Option<usize> {
        if self.target.pod.is_some() || self.target.host.is_some() {
            return None;
        }
        let index = nodes.iter().position(|node| node.id == queried)?;
        let is_listed_as_master = nodes[index].master().is_none();
        let roles_agree = self.is_master().is_none_or(|is_master| is_master == is_listed_as_master);
        roles_agree.then_some(index)
    }
}

fn node_at<'n>(nodes: &'n [ListedNode], host: &str, port: &str) -> Option<&'n ListedNode> {
    let port: u16 = port.parse().ok()?;
    let index = find_unique(nodes, |node| node.is_on(host) && node.address.port() == port)?;
    Some(&nodes[index])
}

/// Returns one part of a value such as `keys=3,expires=0`.
fn subfield<'t>(value: &'t str, name: &str) -> Option<&'t str> {
    value.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}
