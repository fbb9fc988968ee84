//! Builds the nodes of a plan from `[cluster]`, `[[node]]` and `[config]`.

mod addresses;
mod listed;
mod names;
mod pods;
mod ranges;
mod shared_addresses;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::diagnostic::{Diagnostic, Topic};
use crate::directive::bad_directive;
use crate::file::{
    ClusterTable, DataTable, Directive, Directives, NodeTable, NodesConfValue, ScenarioFile,
};
use crate::located::Located;
use crate::node_directory::{DEFAULT_IP, GroupKind, NodeDirectory, is_group_name};
use crate::plan::{
    Header, InitialCluster, NodePlan, ServerChoice, ShardData, ValueReader, data, defects, header,
    span_of, start, value_or, versions,
};
use crate::source::{ByteSpan, Source};
use crate::units;
use sim_core::{Defects, Endpoint, NodeId, SLOTS, Version, Wall};
use sim_engine::{InitialMaster, InitialTopology, NodeNo};
use sim_node::config::{BUS_PROTECTION, Config, Mode, rewrite};

const BUS_OFFSET: u16 = Endpoint::BUS_PORT_OFFSET;
const PORT_MAX: u16 = u16::MAX - BUS_OFFSET;
/// The maximum process ID on 64-bit Linux.
const PID_MAX: u32 = 4_194_304;
/// The maximum cluster size. Every node tracks every other node, so memory use is quadratic.
const NODES_MAX: u64 = 10_000;

/// The directive that selects cluster or standalone mode.
const CLUSTER_ENABLED: &str = "cluster-enabled";

pub(super) struct Nodes {
    pub(super) roster: NodeDirectory,
    pub(super) nodes: Vec<NodePlan>,
    /// The pre-formed cluster and its masters, if there is one.
    pub(super) formed: Option<InitialClusterAndMasters>,
    /// False if nodes may be missing or misconfigured because of an earlier error.
    pub(super) is_complete: bool,
}

type InitialClusterAndMasters = (InitialCluster, Vec<InitialMaster>);

/// Builds the nodes of `[cluster]`, followed by those of the `[[node]]` tables.
pub(super) fn read(file: &ScenarioFile, header: &Header, reader: &mut ValueReader<'_>) -> Nodes {
    let mut builder = Builder::new(file, header, reader);
    builder.check_directives(&file.config);
    let errors_before = builder.reader.errors.len();

    let formed = builder.add_cluster(file);
    for node in &file.node {
        builder.read_node(&node.value, formed.is_some());
    }
    if let Some(cluster) = &file.cluster {
        builder.read_pods(&cluster.value);
    }
    let has_node_errors = builder.reader.errors.len() > errors_before;
    builder.check_shared_addresses(file);
    let Builder { roster: directory, mut nodes, data_overrides, .. } = builder;
    if !has_node_errors {
        let masters = formed.as_ref().map(|(_, masters)| masters.as_slice());
        data::assign(file, &data_overrides, masters, &mut nodes, reader);
    }

    if directory.is_empty() && reader.errors.is_empty() {
        let offset = file.script.span.start;
        let label = "expected `[cluster]` or `[[node]]`";
        let hint = "add `[cluster]` with `masters = 3`, or one `[[node]]` table per node";
        let error = Diagnostic::new("the scenario has no nodes", offset..offset, label);
        reader.report(error.hint(hint));
    }

    let has_invalid_keys = reader.errors.iter().any(|error| error.topic == Topic::Structure);
    let is_complete = !directory.is_empty() && !has_node_errors && !has_invalid_keys;
    Nodes { roster: directory, nodes, formed, is_complete }
}

/// Returns the valid nodes of a file, and ignores any errors.
pub(crate) fn roster(file: &ScenarioFile, source: &Source) -> NodeDirectory {
    let mut reader = ValueReader::new(source);
    let header = header::read(file, &mut reader);
    read(file, &header, &mut reader).roster
}

/// Returns true if `[cluster]` defines no nodes and only sets the version, rules or defects for the
/// `[[node]]` entries.
fn only_sets_defaults(cluster: &ClusterTable) -> bool {
    let ClusterTable { version, rules, defects, .. } = cluster;
    let about_all = ClusterTable {
        version: version.clone(),
        rules: rules.clone(),
        defects: defects.clone(),
        ..ClusterTable::default()
    };
    *cluster == about_all && (version.is_some() || rules.is_some())
}

struct Builder<'a, 's> {
    header: &'a Header,
    version: Version,
    defects: Defects,
    roster: NodeDirectory,
    nodes: Vec<NodePlan>,
    /// The source location of each node's address.
    address_spans: Vec<ByteSpan>,
    ids: BTreeMap<NodeId, ByteSpan>,
    data_overrides: Vec<(NodeNo, Located<DataTable>)>,
    shared_directives: &'a Directives,
    reader: &'a mut ValueReader<'s>,
}

impl<'a, 's> Builder<'a, 's> {
    fn new(file: &'a ScenarioFile, header: &'a Header, reader: &'a mut ValueReader<'s>) -> Self {
        let cluster = file.cluster.as_ref().map(|cluster| &cluster.value);
        let version = cluster.and_then(|cluster| cluster.version.as_ref());
        let rules = cluster.and_then(|cluster| cluster.rules.as_ref());
        let defects = cluster.and_then(|cluster| cluster.defects.as_ref());

        Builder {
            version: versions::read(Version::default(), version, rules, reader),
            defects: defects::read(defects, reader),
            header,
            roster: NodeDirectory::for_source(reader.source),
            nodes: Vec::new(),
            address_spans: Vec::new(),
            ids: BTreeMap::new(),
            data_overrides: Vec::new(),
            shared_directives: &file.config,
            reader,
        }
    }

    /// Adds the nodes of `[cluster]`, and returns their formation if the cluster starts formed.
    fn add_cluster(&mut self, file: &ScenarioFile) -> Option<InitialClusterAndMasters> {
        let Located { value: cluster, span } = file.cluster.as_ref()?;
        match &cluster.nodes {
            Some(listing) => self.add_listing(listing, cluster),
            None if only_sets_defaults(cluster) && !file.node.is_empty() => None,
            None => self.add_even_cluster(cluster, span),
        }
    }

    /// Validates the shared directives, so that each error is reported once rather than per node.
    fn check_directives(&mut self, directives: &Directives) {
        let mut config = Config::for_version(self.version);
        for directive in directives.0.iter().filter(|directive| !directive.is("port")) {
            self.apply_directive(&mut config, directive, 0);
        }
    }

    /// Adds `masters` equal shards, and the empty nodes that `addresses` lists after them. Returns
    /// `None` after an error, or if the cluster does not start formed.
    fn add_even_cluster(
        &mut self,
        cluster: &ClusterTable,
        table_span: &ByteSpan,
    ) -> Option<InitialClusterAndMasters> {
        let masters = self.read_master_count(cluster, table_span)?;
        let replicas = value_or(&cluster.replicas_per_master, 0);
        let first_port = value_or(&cluster.first_port, 7_000);
        let is_formed = value_or(&cluster.formed, false);

        if !(1..=PORT_MAX).contains(&first_port) {
            self.port_out_of_range("first-port", span_of(&cluster.first_port).unwrap_or_default());
            return None;
        }
        self.require_cluster_mode();

        // If there are too many nodes, point at the larger of the two counts.
        let node_count = u64::from(masters) * (1 + u64::from(replicas));
        let count_span = match &cluster.replicas_per_master {
            Some(key) if replicas > masters => &key.span,
            _ => &cluster.masters.span,
        };
        if let Some(error) = size_error(masters, node_count, first_port, is_formed, count_span) {
            self.reader.report(error);
            return None;
        }

        let (addresses, span) = if let Some(key) = &cluster.addresses {
            (self.read_addresses(cluster, key, node_count)?, &key.span)
        } else {
            let ports = (first_port..=PORT_MAX).take(node_count as usize);
            (ports.map(|port| SocketAddr::new(DEFAULT_IP, port)).collect(), &cluster.masters.span)
        };
        for address in addresses {
            let config = self.configure(address.port(), &Directives::default(), self.version);
            self.add(address, config, span.clone());
        }
        if let Some(names) = &cluster.names {
            self.assign_names(names);
        }
        if let Some(zones) = &cluster.zones {
            self.assign_zones(&zones.value, &zones.span, masters.max(1) as usize);
        }

        if !is_formed {
            start::reject_keys(cluster, self.reader);
        }
        // Invalid values are reported even for an unformed cluster.
        let (start, start_spread) = start::read(cluster, self.header, self.reader);
        if !is_formed {
            return None;
        }
        // `size_error` has already rejected counts that do not fit.
        let running = u32::try_from(node_count).ok()?;
        let shards = InitialTopology::evenly_split(masters, replicas).masters;
        Some((InitialCluster { running, current_epoch: None, start, start_spread }, shards))
    }

    /// Returns `masters` of a `[cluster]` without a listing, or `None` after an error. It is 0 if
    /// `addresses` declares only empty nodes.
    fn read_master_count(&mut self, cluster: &ClusterTable, table_span: &ByteSpan) -> Option<u32> {
        let Located { value: masters, span } = cluster.masters.clone();

        // An absent key defaults to 0 and has an empty span.
        let is_missing = masters == 0 && span.is_empty();
        let expects_masters =
            value_or(&cluster.formed, false) || cluster.replicas_per_master.is_some();
        let has_only_empty_nodes = is_missing && cluster.addresses.is_some() && !expects_masters;
        if is_missing && !has_only_empty_nodes {
            // An invalid `masters` has already been reported and removed, so do not report it as
            // missing.
            if self.reader.errors.iter().any(|error| error.topic == Topic::Structure) {
                return None;
            }
            let message = "`[cluster]` needs `masters` or `nodes`";
            let error = Diagnostic::new(message, table_span.clone(), "missing in this table");
            let hint = if cluster.names.is_some() && !expects_masters {
                "add `addresses = \"10.0.0.{1..6}:6379\"` for empty nodes, or `masters = 3` and \
                 `formed = true` for a running cluster"
            } else {
                "`masters` is the number of masters; `nodes` is the CLUSTER NODES output of an \
                 existing cluster"
            };
            self.reader.report(error.hint(hint));
            return None;
        }

        if let Some(zones) = &cluster.zone_hosts {
            let label = "only applies to a cluster defined by `nodes`";
            let error = Diagnostic::new("`zone-hosts` has no effect", zones.span.clone(), label);
            self.reader.report(error.hint("use `zones` to distribute the nodes across zones"));
        }

        if masters == 0 && !has_only_empty_nodes {
            let error = Diagnostic::new("the cluster has no nodes", span, "expected at least 1");
            self.reader.report(error);
            return None;
        }
        Some(masters)
    }

    /// Reports a shared `cluster-enabled no`, which would make the `[cluster]` nodes standalone
    /// servers.
    fn require_cluster_mode(&mut self) {
        let directive =
            self.shared_directives.0.iter().rfind(|directive| directive.is(CLUSTER_ENABLED));
        let Some(directive) = directive else { return };
        if !directive.value.value.eq_ignore_ascii_case("no") {
            return;
        }

        let message = "standalone servers cannot form a cluster";
        let label = "the nodes of `[cluster]` must be in cluster mode";
        let error = Diagnostic::new(message, directive.value.span.clone(), label);
        let hint =
            "for a standalone server, add a `[[node]]` with `config = { cluster-enabled = false }`";
        self.reader.report(error.hint(hint));
    }

    /// Distributes the nodes across zones, placing each master and its replicas in consecutive
    /// zones. Node numbers within a shard are `masters` apart.
    fn assign_zones(&mut self, zones: &[Located<String>], span: &ByteSpan, masters: usize) {
        if zones.is_empty() {
            let error =
                Diagnostic::new("`zones` is empty", span.clone(), "expected at least one zone");
            self.reader.report(error.hint("list the zones, as in `zones = [\"a\", \"b\", \"c\"]`"));
            return;
        }

        for (index, zone) in zones.iter().enumerate() {
            if let Some(first) = zones[..index].iter().find(|other| other.value == zone.value) {
                let message = format!("duplicate zone `{}`", zone.value);
                let error = Diagnostic::new(message, zone.span.clone(), "listed again here");
                self.reader.report(error.with_secondary(first.span.clone(), "first listed here"));
            }
        }

        let mut all_names_valid = true;
        for zone in zones {
            let is_valid = self.check_group_name(GroupKind::Zone, zone);
            if !is_valid {
                all_names_valid = false;
            }
        }
        if !all_names_valid {
            return;
        }

        for (index, node) in self.roster.all().enumerate() {
            let shard = index % masters;
            let position_in_shard = index / masters;
            self.add_to_group(
                GroupKind::Zone,
                &zones[(shard + position_in_shard) % zones.len()],
                node,
            );
        }

        for zone in zones {
            if self.roster.group(GroupKind::Zone, &zone.value).is_empty() {
                let message = format!("no node is in zone `{}`", zone.value);
                let label = "there are fewer nodes than zones";
                self.reader.report(Diagnostic::new(message, zone.span.clone(), label));
            }
        }
    }

    /// Gives a node the data, name, zone and host in its table.
    fn assign_properties(&mut self, table: &NodeTable, node: NodeNo) {
        if let Some(data) = &table.data {
            self.data_overrides.push((node, data.clone()));
        }
        if let Some(name) = &table.name {
            self.assign_name(node, &name.value, &name.span);
        }
        if let Some(zone) = &table.zone {
            self.add_to_group(GroupKind::Zone, zone, node);
        }
        if let Some(host) = &table.host {
            self.add_to_group(GroupKind::Host, host, node);
        }
    }

    fn add_to_group(&mut self, kind: GroupKind, name: &Located<String>, node: NodeNo) {
        if self.check_group_name(kind, name) {
            self.roster.add_to_group(kind, &name.value, node);
        }
    }

    /// Returns true if `name` is a valid zone or host name, and reports an error otherwise.
    fn check_group_name(&mut self, kind: GroupKind, name: &Located<String>) -> bool {
        let is_name = is_group_name(&name.value);
        if !is_name {
            let message = format!("invalid {} name", kind.keyword());
            let span = self.reader.inside_quotes(&name.span);
            let label = "expected letters, digits, `-`, `_` and `.`";
            self.reader.report(Diagnostic::new(message, span, label));
        }
        is_name
    }

    /// Checks the port range. Standalone servers have no bus port, so they can use any nonzero
    /// port.
    fn check_port(&mut self, port: &Located<u16>, mode: Mode) {
        match mode {
            Mode::Cluster if !(1..=PORT_MAX).contains(&port.value) => {
                self.port_out_of_range("port", port.span.clone());
            }
            Mode::Standalone if port.value == 0 => {
                let label = "port 0 cannot be used";
                let error = Diagnostic::new("`port` is out of range", port.span.clone(), label);
                self.reader.report(error);
            }
            _ => {}
        }
    }

    fn port_out_of_range(&mut self, key: &str, span: ByteSpan) {
        let label = format!(
            "must be between 1 and {PORT_MAX}, because the bus port is {BUS_OFFSET} higher"
        );
        self.reader.report(Diagnostic::new(format!("`{key}` is out of range"), span, label));
    }

    /// Applies a `[[node]]` table, which either adds a node or changes a member of `[cluster]`.
    fn read_node(&mut self, node: &NodeTable, is_formed: bool) {
        let port = node.port.value;
        let version =
            versions::read(self.version, node.version.as_ref(), node.rules.as_ref(), self.reader);
        let mut config = self.configure(port, &node.config, version);
        config.defects = config.defects.union(defects::read(node.defects.as_ref(), self.reader));

        self.check_port(&node.port, config.mode);
        if config.mode == Mode::Standalone {
            self.reject_cluster_keys(node);
        }
        let ip = self.reader.parse_or(
            "a unicast IP address",
            node.ip.as_ref(),
            DEFAULT_IP,
            units::address,
        );
        let address = SocketAddr::new(ip, port);

        let Some(Located { value: true, span: member_span }) = &node.member else {
            self.add_from_table(node, address, config, version);
            return;
        };
        if is_formed && config.mode == Mode::Standalone {
            let message = "a standalone server cannot be a member of a formed cluster";
            let label = "this node has `cluster-enabled = false`";
            let error = Diagnostic::new(message, member_span.clone(), label);
            self.reader.report(error.hint("remove `member` and give the server its own port"));
        }
        self.change_member(node, address, config);
    }

    /// Adds the node that a `[[node]]` table defines outside `[cluster]`.
    fn add_from_table(
        &mut self,
        table: &NodeTable,
        address: SocketAddr,
        config: Config,
        version: Version,
    ) {
        let added = self.add(address, config, table.port.span.clone());

        // Validate the other keys even if the address is taken, to report all errors at once.
        let id = table.id.as_ref().and_then(|id| self.id(id));
        let pids = self.pids(table);
        let nodes_conf = table.nodes_conf.as_ref().and_then(|conf| self.nodes_conf(conf, id));
        let clock_offset = self.clock_offset(table.clock_offset.as_ref());
        let server = self.server(table, version);
        let Some(node) = added else { return };

        self.assign_properties(table, node);
        let plan = &mut self.nodes[node.index()];
        plan.id = id;
        plan.pids = pids;
        plan.nodes_conf = nodes_conf;
        plan.clock_offset = clock_offset;
        plan.real = value_or(&table.real, false);
        plan.server = server;
    }

    /// Applies a `[[node]]` with `member = true` to the matching `[cluster]` node.
    fn change_member(&mut self, table: &NodeTable, address: SocketAddr, config: Config) {
        let mut member = self.roster.at(address);
        // The nodes of a listing need not have the default IP address.
        if member.is_none() && table.ip.is_none() {
            member = self.roster.find(&address.port().to_string()).ok();
        }
        let Some(member) = member else {
            let message = format!("`[cluster]` has no node {address}");
            let label = "expected the port of a member, with `ip` if several have that port";
            let correction = if table.ip.is_some() {
                format!("add `addresses = [\"{address}\", …]` to `[cluster]`")
            } else {
                "use a member's port".to_owned()
            };
            let hint = format!("{correction}, or remove `member` to add a node");
            self.reader.report(Diagnostic::new(message, table.port.span.clone(), label).hint(hint));
            return;
        };

        let label = "only allowed for a node that `[[node]]` adds";
        if let Some(real) = table.real.as_ref().filter(|real| real.value) {
            let message = "a `[cluster]` node cannot be a real server";
            self.reader.report(Diagnostic::new(message, real.span.clone(), label));
        }
        for (key, span) in [("id", span_of(&table.id)), ("nodes-conf", span_of(&table.nodes_conf))]
        {
            let Some(span) = span else { continue };
            let message = format!("cannot set `{key}` for a `[cluster]` node");
            self.reader.report(Diagnostic::new(message, span, label));
        }

        let pids = self.pids(table);
        let clock_offset = self.clock_offset(table.clock_offset.as_ref());
        for (kind, name) in [(GroupKind::Zone, &table.zone), (GroupKind::Host, &table.host)] {
            if name.is_some() {
                self.roster.remove_from_group(kind, member);
            }
        }
        self.assign_properties(table, member);
        self.roster.configure(member, &config);
        let server = self.server(table, config.version);

        let plan = &mut self.nodes[member.index()];
        plan.config = config;
        plan.pids = pids;
        plan.clock_offset = clock_offset;
        plan.server = server;
    }

    fn server(&mut self, node: &NodeTable, version: Version) -> Option<Located<ServerChoice>> {
        let Some(Located { value, span }) = node.server.clone() else {
            let span = node.version.as_ref()?.span.clone();
            return Some(Located { value: ServerChoice::Version(version), span });
        };
        if !is_group_name(&value) {
            let label = "expected a label of letters, digits, `-`, `_` and `.`";
            let hint =
                "a scenario cannot name a program's path; pass it with `--server LABEL=PATH`";
            self.reader
                .report(Diagnostic::new("invalid server label", span.clone(), label).hint(hint));
        }
        Some(Located { value: ServerChoice::Label(value), span })
    }

    /// Reports cluster-only keys on a standalone server.
    fn reject_cluster_keys(&mut self, node: &NodeTable) {
        let id = node.id.as_ref().map(|id| &id.span);
        let nodes_conf = node.nodes_conf.as_ref().map(|conf| &conf.span);
        let defects = node.defects.as_ref().map(|defects| &defects.span);
        for (what, span) in
            [("a node ID", id), ("a nodes.conf", nodes_conf), ("injected defects", defects)]
        {
            if let Some(span) = span {
                let message = format!("a standalone server cannot have {what}");
                let label = "this node has `cluster-enabled = false`";
                self.reader.report(Diagnostic::new(message, span.clone(), label));
            }
        }
    }

    /// Parses a clock offset, and checks that the resulting date is in the supported range.
    fn clock_offset(&mut self, text: Option<&Located<String>>) -> i64 {
        let offset = self.reader.parse_or("a duration", text, 0, units::signed_duration);
        let date = self.header.start.0.checked_add_signed(offset).map(Wall);
        if let Some(text) = text
            && !date.is_some_and(units::is_supported_date)
        {
            let span = self.reader.inside_quotes(&text.span);
            let message = "`clock-offset` is out of range";
            let label = "the clock must stay between the years 1970 and 2099";
            self.reader.report(Diagnostic::new(message, span, label));
        }
        offset
    }

    /// Adds a node. Returns `None` if its address is already in use.
    fn add(&mut self, address: SocketAddr, config: Config, span: ByteSpan) -> Option<NodeNo> {
        let added = match self.roster.add(address) {
            Ok(added) => added,
            Err(existing_node) => {
                let message = format!("two nodes have the address {address}");
                let first_use = self.address_spans[existing_node.index()].clone();
                let error = Diagnostic::new(message, span, "used again here");
                self.reader.report(error.with_secondary(first_use, "first used here"));
                return None;
            }
        };

        self.roster.configure(added, &config);
        self.check_bus_port(added, &span);
        self.address_spans.push(span);
        self.nodes.push(NodePlan {
            address,
            config,
            data: ShardData::default(),
            id: None,
            pids: Vec::new(),
            nodes_conf: None,
            clock_offset: 0,
            real: false,
            server: None,
        });
        Some(added)
    }

    /// Reports a conflict between one node's bus port and another node's client port.
    fn check_bus_port(&mut self, node: NodeNo, span: &ByteSpan) {
        let Some(other) = self.bus_port_conflict(node) else { return };

        let port = self.roster.address(node).port().max(self.roster.address(other).port());
        let message = format!("port {port} is used twice");
        let label = format!("the bus port of {} is {port}", port - BUS_OFFSET);
        let first = self.address_spans[other.index()].clone();
        let error = Diagnostic::new(message, span.clone(), label);
        self.reader.report(error.with_secondary(first, "the other node"));
    }

    /// Returns the node that listens on `node`'s bus port, or whose bus port `node` listens on.
    fn bus_port_conflict(&self, node: NodeNo) -> Option<NodeNo> {
        let address = self.roster.address(node);
        if self.roster.is_member(node)
            && let Some(bus_port) = address.port().checked_add(BUS_OFFSET)
            && let Some(other) = self.roster.at(SocketAddr::new(address.ip(), bus_port))
        {
            return Some(other);
        }

        let client_port = address.port().checked_sub(BUS_OFFSET)?;
        let other = self.roster.at(SocketAddr::new(address.ip(), client_port))?;
        self.roster.is_member(other).then_some(other)
    }

    /// Builds a node's configuration from the shared directives and the node's own directives. The
    /// node's own directives take precedence.
    fn configure(&mut self, port: u16, overrides: &Directives, version: Version) -> Config {
        let mut config = Config { port, defects: self.defects, ..Config::for_version(version) };
        // The names and values in the node's redis.conf.
        let mut lines = vec![("port".to_owned(), port.to_string())];

        for directive in self.shared_directives.0.iter().filter(|directive| !directive.is("port")) {
            // Errors in the shared directives have already been reported.
            let value = substitute_port(&directive.value.value, port);
            if config.set(&directive.name.value, &value).is_ok() {
                lines.push((directive.name.value.clone(), value));
            }
        }

        for directive in &overrides.0 {
            let Some(value) = self.apply_directive(&mut config, directive, port) else { continue };
            let name = &directive.name.value;
            match lines.iter_mut().find(|(other, _)| other.eq_ignore_ascii_case(name)) {
                Some((_, old_value)) => *old_value = value,
                None => lines.push((name.clone(), value)),
            }
        }

        // Redis defaults to `cluster-enabled no`, so a cluster node needs this line. It goes
        // directly after `port`.
        let is_explicit = lines.iter().any(|(name, _)| name.eq_ignore_ascii_case(CLUSTER_ENABLED));
        if config.mode == Mode::Cluster && !is_explicit {
            lines.insert(1, (CLUSTER_ENABLED.to_owned(), "yes".to_owned()));
        }

        // A cluster that runs on Redis 8.12 cannot lack this line. An upgrade does not add it.
        let is_stated = lines.iter().any(|(name, _)| name.eq_ignore_ascii_case(BUS_PROTECTION));
        if config.has_unmet_bus_protection() && !is_stated {
            config.untyped.insert(BUS_PROTECTION, "no".to_owned());
            lines.push((BUS_PROTECTION.to_owned(), "no".to_owned()));
        }

        config.lines = lines.iter().flat_map(|(name, value)| rewrite::lines(name, value)).collect();
        config
    }

    fn apply_directive(
        &mut self,
        config: &mut Config,
        directive: &Directive,
        port: u16,
    ) -> Option<String> {
        let Directive { name, value } = directive;
        if directive.is("port") {
            self.reject_port(directive, "set `port = …` in the `[[node]]` table");
            return None;
        }
        let text = substitute_port(&value.value, port);
        match config.set(&name.value, &text) {
            Ok(()) => Some(text),
            Err(error) => {
                self.reader.report(bad_directive(directive, &error, config.version));
                None
            }
        }
    }

    fn id(&mut self, text: &Located<String>) -> Option<NodeId> {
        let span = self.reader.inside_quotes(&text.span);
        let Ok(id) = text.value.parse::<NodeId>() else {
            let label = match text.value.chars().find(|c| !matches!(c, '0'..='9' | 'a'..='f')) {
                Some(other) => format!("unexpected character `{}`", other.escape_debug()),
                None => format!("found {} digits", text.value.len()),
            };
            let error = Diagnostic::new("invalid node ID", span, label);
            self.reader.report(error.hint("a node ID is 40 lowercase hexadecimal digits"));
            return None;
        };
        if let Some(first) = self.ids.insert(id, span.clone()) {
            let error = Diagnostic::new("duplicate node ID", span, "used again here");
            self.reader.report(error.with_secondary(first, "first used here"));
        }
        Some(id)
    }

    fn pids(&mut self, node: &NodeTable) -> Vec<u32> {
        let mut pids: Vec<&Located<u32>> = node.pid.iter().collect();
        if let Some(list) = &node.pids {
            if let Some(pid) = &node.pid {
                let message = "`pid` and `pids` cannot be used together";
                let error = Diagnostic::new(message, list.span.clone(), "use only one of them");
                self.reader.report(error.with_secondary(pid.span.clone(), "`pid` is set here"));
            }
            pids.extend(&list.value);
        }
        for pid in &pids {
            if !(1..=PID_MAX).contains(&pid.value) {
                let label = format!("must be between 1 and {PID_MAX}");
                let message = "process ID out of range";
                self.reader.report(Diagnostic::new(message, pid.span.clone(), label));
            }
        }
        pids.iter().map(|pid| pid.value).collect()
    }

    /// Returns the contents of a node's initial nodes.conf, or `None` if it starts without one.
    /// `nodes-conf = true` generates a file that lists only the node itself.
    fn nodes_conf(&mut self, conf: &Located<NodesConfValue>, id: Option<NodeId>) -> Option<String> {
        match (&conf.value, id) {
            (NodesConfValue::Exists(false), _) => None,
            (NodesConfValue::Exists(true), Some(id)) => Some(format!(
                "{id} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n"
            )),
            (NodesConfValue::Exists(true), None) => {
                let message = "`nodes-conf = true` requires an `id`";
                let error = Diagnostic::new(
                    message,
                    conf.span.clone(),
                    "the file must contain the node's ID",
                );
                self.reader.report(error.hint("add an `id` to this node"));
                None
            }
            (NodesConfValue::Text(text), id) => {
                self.check_myself(text, id, &conf.span);
                Some(text.clone())
            }
        }
    }

    /// Checks that `id` matches the `myself` entry of the node's nodes.conf.
    fn check_myself(&mut self, text: &str, id: Option<NodeId>, span: &ByteSpan) {
        let myself = text.lines().find(|line| line.contains("myself"));
        let saved_id = myself.and_then(|line| line.split(' ').next()?.parse::<NodeId>().ok());
        if let Some(saved_id) = saved_id
            && id.is_some_and(|id| id != saved_id)
        {
            let message = "`id` does not match the node's nodes.conf";
            let label = format!("the `myself` entry has ID {saved_id}");
            self.reader.report(Diagnostic::new(message, span.clone(), label));
        }
    }
}

/// Returns an error if the cluster needs more slots, ports or nodes than are available.
fn size_error(
    masters: u32,
    count: u64,
    first_port: u16,
    is_formed: bool,
    span: &ByteSpan,
) -> Option<Diagnostic> {
    if is_formed && masters > u32::from(SLOTS) {
        let message = format!("{masters} masters cannot share {SLOTS} slots");
        return Some(Diagnostic::new(message, span.clone(), "each master needs at least one slot"));
    }

    let ports = u64::from(PORT_MAX) + 1 - u64::from(first_port);
    if count > ports {
        let message = format!("not enough ports for {count} nodes");
        let label = format!("ports {first_port} to {PORT_MAX} allow at most {ports} nodes");
        return Some(Diagnostic::new(message, span.clone(), label));
    }

    if count > NODES_MAX {
        let label = format!("the maximum is {NODES_MAX}, including replicas");
        return Some(Diagnostic::new(format!("too many nodes: {count}"), span.clone(), label));
    }
    None
}

/// Replaces `{port}` in a directive's value with the node's port.
fn substitute_port(value: &str, port: u16) -> String {
    value.replace("{port}", &port.to_string())
}
