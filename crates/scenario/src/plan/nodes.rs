//! Builds the nodes of a plan from `[cluster]`, `[[node]]` and `[config]`.

mod listed;

pub(crate) use listed::listing_diagnostics as listing_mistakes;
pub(super) use listed::span_in;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::diagnostic::{Diagnostic, Topic};
use crate::file::{ClusterTable, Directive, Directives, NodeTable, NodesConf, ScenarioFile};
use crate::located::Located;
use crate::plan::directive::bad_directive;
use crate::plan::{
    Formation, Header, NodePlan, ServerChoice, ValueReader, defects, start, versions,
};
use crate::roster::{DEFAULT_IP, GroupKind, Roster};
use crate::source::ByteSpan;
use crate::units;
use sim_engine::network::NodeNo;
use sim_engine::world::{self, FormedMaster};
use sim_node::config::{Config, Mode, rewrite};
use sim_store::id::{Endpoint, NodeId};
use sim_store::rules::{Defects, Version};
use sim_store::slot::SLOTS;
use sim_store::time::Wall;

const BUS_OFFSET: u16 = Endpoint::BUS_PORT_OFFSET;
const PORT_MAX: u16 = u16::MAX - BUS_OFFSET;
/// The maximum process ID on 64-bit Linux.
const PID_MAX: u32 = 4_194_304;
/// The maximum cluster size. Every node tracks every other node, so memory use is quadratic.
const NODES_MAX: u64 = 10_000;

/// The directive that selects cluster or standalone mode.
const CLUSTER_ENABLED: &str = "cluster-enabled";

pub(super) struct Nodes {
    pub(super) roster: Roster,
    pub(super) nodes: Vec<NodePlan>,
    /// The pre-formed cluster and its masters, if there is one.
    pub(super) formed: Option<Formed>,
    /// False if nodes may be missing or misconfigured because of an earlier error.
    pub(super) is_complete: bool,
}

type Formed = (Formation, Vec<FormedMaster>);

pub(super) fn read(file: &ScenarioFile, header: &Header, reader: &mut ValueReader<'_>) -> Nodes {
    let shared = file.cluster.as_ref().map(|cluster| &cluster.value);
    let (version, rules) = (
        shared.and_then(|cluster| cluster.version.as_ref()),
        shared.and_then(|cluster| cluster.rules.as_ref()),
    );
    let mut builder = Builder {
        version: versions::read(Version::default(), version, rules, reader),
        defects: defects::read(shared.and_then(|cluster| cluster.defects.as_ref()), reader),
        header,
        roster: Roster::default(),
        nodes: Vec::new(),
        places: Vec::new(),
        ids: BTreeMap::new(),
        shared: &file.config,
        reader,
    };
    builder.check_directives(&file.config);
    let before = builder.reader.errors.len();
    let formed = file.cluster.as_ref().and_then(|cluster| match &cluster.value.nodes {
        Some(listing) => builder.listed(listing, &cluster.value),
        None if only_sets_defaults(&cluster.value) && !file.node.is_empty() => None,
        None => builder.cluster(&cluster.value, &cluster.span),
    });
    for node in &file.node {
        builder.node(&node.value, formed.is_some());
    }
    if builder.roster.is_empty() && builder.reader.errors.is_empty() {
        let end = file.script.span.start;
        let error = Diagnostic::new(
            "the scenario has no nodes",
            end..end,
            "expected `[cluster]` or `[[node]]`",
        );
        builder.reader.report(
            error.hint("add `[cluster]` with `masters = 3`, or one `[[node]]` table per node"),
        );
    }
    let (earlier, own) = builder.reader.errors.split_at(before);
    let is_complete = !builder.roster.is_empty()
        && own.is_empty()
        && earlier.iter().all(|error| error.topic != Topic::Structure);
    Nodes { roster: builder.roster, nodes: builder.nodes, formed, is_complete }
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
    roster: Roster,
    nodes: Vec<NodePlan>,
    /// The source location of each node's address.
    places: Vec<ByteSpan>,
    ids: BTreeMap<NodeId, ByteSpan>,
    shared: &'a Directives,
    reader: &'a mut ValueReader<'s>,
}

impl Builder<'_, '_> {
    /// Validates the shared directives, so that each error is reported once rather than per node.
    fn check_directives(&mut self, directives: &Directives) {
        let mut config = Config::of(self.version);
        for directive in &directives.0 {
            self.set(&mut config, directive, 0);
        }
    }

    fn cluster(&mut self, cluster: &ClusterTable, table: &ByteSpan) -> Option<Formed> {
        let masters = cluster.masters.value;
        let replicas = cluster.replicas_per_master.as_ref().map_or(0, |replicas| replicas.value);
        let first = cluster.first_port.as_ref().map_or(7_000, |port| port.value);
        let formed = cluster.formed.as_ref().is_some_and(|formed| formed.value);
        let span = cluster.masters.span.clone();
        if masters == 0 && span.is_empty() {
            // An invalid `masters` has already been reported and removed, so do not report it as
            // missing.
            if self.reader.errors.iter().any(|error| error.topic == Topic::Structure) {
                return None;
            }
            let message = "`[cluster]` needs `masters` or `nodes`";
            let error = Diagnostic::new(message, table.clone(), "missing in this table");
            let hint = "`masters` is the number of masters; `nodes` is the CLUSTER NODES output of an existing cluster";
            self.reader.report(error.hint(hint));
            return None;
        }
        if let Some(zones) = &cluster.zone_hosts {
            let message = "`zone-hosts` has no effect";
            let error = Diagnostic::new(
                message,
                zones.span.clone(),
                "only applies to a cluster defined by `nodes`",
            );
            self.reader.report(error.hint("use `zones` to distribute the nodes across zones"));
        }
        if masters == 0 {
            let error = Diagnostic::new("the cluster has no nodes", span, "expected at least 1");
            self.reader.report(error);
            return None;
        }
        if !(1..=PORT_MAX).contains(&first) {
            let span = cluster.first_port.as_ref().map_or(0..0, |port| port.span.clone());
            self.port_out_of_range("first-port", span);
            return None;
        }
        self.must_be_in_cluster_mode();
        let count = u64::from(masters) * (1 + u64::from(replicas));
        // If there are too many nodes, point at the larger of the two counts.
        let greater = cluster.replicas_per_master.as_ref().filter(|given| given.value > masters);
        let greater = greater.map_or(&span, |given| &given.span);
        if let Some(error) = too_many(masters, count, first, formed, greater) {
            self.reader.report(error);
            return None;
        }
        for port in (first..=PORT_MAX).take(count as usize) {
            let config = self.configure(port, &Directives::default(), self.version);
            self.add(SocketAddr::new(DEFAULT_IP, port), config, span.clone());
        }
        if let Some(zones) = &cluster.zones {
            self.assign_zones(&zones.value, &zones.span, masters as usize);
        }
        let (start, spread) = start::of(cluster, formed, self.header, self.reader);
        // `too_many` has already rejected counts that do not fit.
        let running = u32::try_from(count).ok().filter(|_| formed)?;
        let masters = world::Formation::even(masters, replicas).masters;
        Some((Formation { running, current_epoch: None, start, spread }, masters))
    }

    /// Reports a shared `cluster-enabled no`, which would make the `[cluster]` nodes standalone
    /// servers.
    fn must_be_in_cluster_mode(&mut self) {
        let directive = self.shared.0.iter().rfind(|directive| directive.is(CLUSTER_ENABLED));
        let Some(directive) =
            directive.filter(|directive| directive.value.value.eq_ignore_ascii_case("no"))
        else {
            return;
        };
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
        for (at, zone) in zones.iter().enumerate() {
            if let Some(first) = zones[..at].iter().find(|other| other.value == zone.value) {
                let message = format!("duplicate zone `{}`", zone.value);
                let error = Diagnostic::new(message, zone.span.clone(), "listed again here");
                self.reader.report(error.see(first.span.clone(), "first listed here"));
            }
        }
        let wrong =
            zones.iter().filter(|zone| !self.check_group_name(GroupKind::Zone, zone)).count();
        if wrong > 0 {
            return;
        }
        for (at, node) in self.roster.all().enumerate() {
            let zone = &zones[(at % masters + at / masters) % zones.len()];
            self.join(GroupKind::Zone, zone, node);
        }
        for zone in zones {
            if self.roster.group(GroupKind::Zone, &zone.value).is_empty() {
                let message = format!("no node is in zone `{}`", zone.value);
                let label = "there are fewer nodes than zones";
                self.reader.report(Diagnostic::new(message, zone.span.clone(), label));
            }
        }
    }

    /// Adds a node to the zone and host named in its table.
    fn join_groups(&mut self, table: &NodeTable, node: NodeNo) {
        for (kind, name) in [(GroupKind::Zone, &table.zone), (GroupKind::Host, &table.host)] {
            name.iter().for_each(|name| self.join(kind, name, node));
        }
    }

    fn join(&mut self, kind: GroupKind, name: &Located<String>, node: NodeNo) {
        if self.check_group_name(kind, name) {
            self.roster.join(kind, &name.value, node);
        }
    }

    /// Returns true if `name` is a valid zone or host name, and reports an error otherwise.
    fn check_group_name(&mut self, kind: GroupKind, name: &Located<String>) -> bool {
        let is_name = is_group_name(&name.value);
        if !is_name {
            let message = format!("invalid {} name", kind.word());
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

    fn node(&mut self, node: &NodeTable, is_formed: bool) {
        let port = node.port.value;
        let version =
            versions::read(self.version, node.version.as_ref(), node.rules.as_ref(), self.reader);
        let mut config = self.configure(port, &node.config, version);
        config.defects = config.defects.and(defects::read(node.defects.as_ref(), self.reader));
        self.check_port(&node.port, config.mode);
        if config.mode == Mode::Standalone {
            self.reject_cluster_keys(node);
        }
        let ip =
            self.reader.unit("a unicast IP address", node.ip.as_ref(), DEFAULT_IP, units::address);
        let address = SocketAddr::new(ip, port);
        if let Some(member) = node.member.as_ref().filter(|member| member.value) {
            if is_formed && config.mode == Mode::Standalone {
                let message = "a standalone server cannot be a member of a formed cluster";
                let label = "this node has `cluster-enabled = false`";
                let error = Diagnostic::new(message, member.span.clone(), label);
                self.reader.report(error.hint("remove `member` and give the server its own port"));
            }
            return self.change_member(node, address, config);
        }
        let added = self.add(address, config, node.port.span.clone());
        let id = node.id.as_ref().and_then(|id| self.id(id));
        let pids = self.pids(node);
        let nodes_conf = node.nodes_conf.as_ref().and_then(|conf| self.nodes_conf(conf, id));
        let offset = self.clock_offset(node.clock_offset.as_ref());
        let server = self.server(node, version);
        if let Some(last) = self.roster.all().last().filter(|_| added) {
            self.join_groups(node, last);
        }
        if let Some(plan) = self.nodes.last_mut().filter(|_| added) {
            let real = node.real.as_ref().is_some_and(|real| real.value);
            let (address, config) = (plan.address, plan.config.clone());
            *plan = NodePlan {
                address,
                config,
                id,
                pids,
                nodes_conf,
                clock_offset: offset,
                real,
                server,
            };
        }
    }

    /// Applies a `[[node]]` with `member = true` to the matching `[cluster]` node.
    fn change_member(&mut self, node: &NodeTable, address: SocketAddr, config: Config) {
        let Some(member) = self.roster.at(address) else {
            let message = format!("`[cluster]` has no node {address}");
            let label = "`member = true` requires a node that `[cluster]` defines";
            self.reader.report(Diagnostic::new(message, node.port.span.clone(), label));
            return;
        };
        if let Some(real) = node.real.as_ref().filter(|real| real.value) {
            let message = "a `[cluster]` node cannot be a real server";
            let label = "not allowed with `member = true`";
            self.reader.report(Diagnostic::new(message, real.span.clone(), label));
        }
        let id = node.id.as_ref().map(|id| ("id", &id.span));
        let nodes_conf = node.nodes_conf.as_ref().map(|conf| ("nodes-conf", &conf.span));
        for (key, span) in id.into_iter().chain(nodes_conf) {
            let message = format!("cannot set `{key}` for a `[cluster]` node");
            let label = "not allowed with `member = true`";
            self.reader.report(Diagnostic::new(message, span.clone(), label));
        }
        let (pids, offset) = (self.pids(node), self.clock_offset(node.clock_offset.as_ref()));
        self.join_groups(node, member);
        self.roster.configure(member, &config);
        let server = self.server(node, config.version);
        let plan = &mut self.nodes[member.index()];
        *plan = NodePlan { config, pids, clock_offset: offset, server, ..plan.clone() };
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
        let offset = self.reader.unit("a duration", text, 0, units::signed_duration);
        let shown = self.header.start.0.checked_add_signed(offset);
        if let Some(text) = text.filter(|_| !shown.map(Wall).is_some_and(units::is_supported_date))
        {
            let span = self.reader.inside_quotes(&text.span);
            let message = "`clock-offset` is out of range";
            let label = "the clock must stay between the years 1970 and 2099";
            self.reader.report(Diagnostic::new(message, span, label));
        }
        offset
    }

    /// Adds a node. Returns false if its address is already in use.
    fn add(&mut self, address: SocketAddr, config: Config, span: ByteSpan) -> bool {
        let added = match self.roster.add(address) {
            Ok(added) => added,
            Err(taken) => {
                let message = format!("two nodes have the address {address}");
                let first = self.places[taken.index()].clone();
                let error = Diagnostic::new(message, span, "used again here");
                self.reader.report(error.see(first, "first used here"));
                return false;
            }
        };
        self.roster.configure(added, &config);
        self.check_bus_port(added, &span);
        self.places.push(span);
        self.nodes.push(NodePlan {
            address,
            config,
            id: None,
            pids: Vec::new(),
            nodes_conf: None,
            clock_offset: 0,
            real: false,
            server: None,
        });
        true
    }

    /// Reports a conflict between one node's bus port and another node's client port.
    fn check_bus_port(&mut self, node: NodeNo, span: &ByteSpan) {
        let address = self.roster.address(node);
        let at = |port: Option<u16>| self.roster.at(SocketAddr::new(address.ip(), port?));
        let above = at(address.port().checked_add(BUS_OFFSET));
        let above = above.filter(|_| self.roster.is_member(node));
        let below = at(address.port().checked_sub(BUS_OFFSET));
        let below = below.filter(|&below| self.roster.is_member(below));
        let Some(other) = above.or(below) else { return };
        let port = address.port().max(self.roster.address(other).port());
        let message = format!("port {port} is used twice");
        let label = format!("the bus port of {} is {port}", port - BUS_OFFSET);
        let first = self.places[other.index()].clone();
        let error = Diagnostic::new(message, span.clone(), label);
        self.reader.report(error.see(first, "the other node"));
    }

    /// Builds a node's configuration from the shared directives and the node's own directives. The
    /// node's own directives take precedence.
    fn configure(&mut self, port: u16, own: &Directives, version: Version) -> Config {
        let mut config = Config { port, defects: self.defects, ..Config::of(version) };
        let mut lines = vec![("port".to_owned(), port.to_string())];
        for directive in &self.shared.0 {
            // Errors in the shared directives have already been reported.
            let value = for_port(&directive.value.value, port);
            if config.set(&directive.name.value, &value).is_ok() {
                lines.push((directive.name.value.clone(), value));
            }
        }
        for directive in &own.0 {
            if let Some(value) = self.set(&mut config, directive, port) {
                let name = &directive.name.value;
                match lines.iter_mut().find(|(other, _)| other.eq_ignore_ascii_case(name)) {
                    Some(line) => line.1 = value,
                    None => lines.push((name.clone(), value)),
                }
            }
        }
        let is_explicit =
            lines.iter().any(|(name, _)| name.eq_ignore_ascii_case("cluster-enabled"));
        if config.mode == Mode::Cluster && !is_explicit {
            // Redis defaults to `no`, so a cluster node's redis.conf must contain this line.
            lines.insert(1, ("cluster-enabled".to_owned(), "yes".to_owned()));
        }
        config.lines = lines.iter().flat_map(|(name, value)| rewrite::lines(name, value)).collect();
        config
    }

    fn set(&mut self, config: &mut Config, directive: &Directive, port: u16) -> Option<String> {
        let Directive { name, value } = directive;
        if directive.is("port") {
            let message = "`port` cannot be set as a directive";
            let diagnostic = Diagnostic::new(message, name.span.clone(), "not allowed here");
            self.reader.report(diagnostic.hint("set `port = …` in the `[[node]]` table"));
            return None;
        }
        let text = for_port(&value.value, port);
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
            let digit = |c: &char| matches!(c, '0'..='9' | 'a'..='f');
            let label = match text.value.chars().find(|c| !digit(c)) {
                Some(other) => format!("unexpected character `{}`", other.escape_debug()),
                None => format!("found {} digits", text.value.len()),
            };
            let error = Diagnostic::new("invalid node ID", span, label);
            self.reader.report(error.hint("a node ID is 40 lowercase hexadecimal digits"));
            return None;
        };
        if let Some(first) = self.ids.insert(id, span.clone()) {
            let error = Diagnostic::new("duplicate node ID", span, "used again here");
            self.reader.report(error.see(first, "first used here"));
        }
        Some(id)
    }

    fn pids(&mut self, node: &NodeTable) -> Vec<u32> {
        let mut pids: Vec<&Located<u32>> = node.pid.iter().collect();
        if let Some(list) = &node.pids {
            if let Some(pid) = &node.pid {
                let message = "`pid` and `pids` cannot be used together";
                let error = Diagnostic::new(message, list.span.clone(), "use only one of them");
                self.reader.report(error.see(pid.span.clone(), "`pid` is set here"));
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

    fn nodes_conf(&mut self, conf: &Located<NodesConf>, id: Option<NodeId>) -> Option<String> {
        match (&conf.value, id) {
            (NodesConf::Exists(false), _) => None,
            (NodesConf::Exists(true), Some(id)) => Some(format!(
                "{id} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n"
            )),
            (NodesConf::Exists(true), None) => {
                let message = "`nodes-conf = true` requires an `id`";
                let error = Diagnostic::new(
                    message,
                    conf.span.clone(),
                    "the file must contain the node's ID",
                );
                self.reader.report(error.hint("add an `id` to this node"));
                None
            }
            (NodesConf::Text(text), id) => {
                self.check_myself(text, id, &conf.span);
                Some(text.clone())
            }
        }
    }

    /// Checks that `id` matches the `myself` entry of the node's nodes.conf.
    fn check_myself(&mut self, text: &str, id: Option<NodeId>, span: &ByteSpan) {
        let myself = text.lines().find(|line| line.contains("myself"));
        let own = myself.and_then(|line| line.split(' ').next()?.parse::<NodeId>().ok());
        if let (Some(id), Some(own)) = (id, own)
            && id != own
        {
            let message = "`id` does not match the node's nodes.conf";
            let label = format!("the `myself` entry has ID {own}");
            self.reader.report(Diagnostic::new(message, span.clone(), label));
        }
    }
}

/// Returns an error if the cluster needs more slots, ports or nodes than are available.
fn too_many(
    masters: u32,
    count: u64,
    first: u16,
    formed: bool,
    span: &ByteSpan,
) -> Option<Diagnostic> {
    let available = u64::from(PORT_MAX) + 1 - u64::from(first);
    let (message, label) = if formed && masters > u32::from(SLOTS) {
        let message = format!("{masters} masters cannot share {SLOTS} slots");
        (message, "each master needs at least one slot".to_owned())
    } else if count > available {
        let message = format!("not enough ports for {count} nodes");
        (message, format!("ports {first} to {PORT_MAX} allow at most {available} nodes"))
    } else if count > NODES_MAX {
        (
            format!("too many nodes: {count}"),
            format!("the maximum is {NODES_MAX}, including replicas"),
        )
    } else {
        return None;
    };
    Some(Diagnostic::new(message, span.clone(), label))
}

/// Returns true if `name` is valid for a zone, a host or a server label.
#[must_use]
pub fn is_group_name(name: &str) -> bool {
    let is_word = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty() && name.chars().all(is_word)
}

/// Replaces `{port}` in a directive's value with the node's port.
fn for_port(value: &str, port: u16) -> String {
    value.replace("{port}", &port.to_string())
}
