//! Builds the nodes of a plan from the listing in `[cluster] nodes`.

use std::collections::BTreeMap;

use crate::diagnostic::Diagnostic;
use crate::file::{ClusterTable, Directive, Directives, ZoneHosts};
use crate::listing::{self, ListedNode, listing_diagnostics, span_in};
use crate::located::Located;
use crate::node_directory::GroupKind;
use crate::plan::nodes::{Builder, InitialClusterAndMasters};
use crate::plan::{InitialCluster, start};
use crate::source::ByteSpan;
use sim_core::NodeId;
use sim_engine::{InitialMaster, NodeNo};
use sim_node::Epoch;
use sim_node::config::Mode;

impl Builder<'_, '_> {
    /// Adds the nodes of a listing. Running nodes are numbered before those that are down.
    ///
    /// Returns the cluster's initial state and its masters, or `None` after reporting an error.
    pub(super) fn add_listing(
        &mut self,
        text: &Located<String>,
        cluster: &ClusterTable,
    ) -> Option<InitialClusterAndMasters> {
        self.reject_conflicting_keys(cluster);
        self.require_cluster_mode();
        let listing = match listing::read(&text.value) {
            Ok(listing) => listing,
            Err(errors) => {
                self.reader.errors.extend(listing_diagnostics(text, errors));
                return None;
            }
        };

        let (up, down): (Vec<&ListedNode>, Vec<&ListedNode>) =
            listing.nodes.iter().partition(|node| node.is_up);
        if up.is_empty() {
            let message = "all nodes of this cluster are down";
            let error =
                Diagnostic::new(message, text.span.clone(), "expected at least one running node");
            self.reader.report(error);
            return None;
        }

        let mut numbers = BTreeMap::new();
        for node in up.iter().chain(&down) {
            let number = self.add_listed_node(node, span_in(text, &node.span))?;
            numbers.insert(node.id, number);
        }
        self.add_short_names(&listing.nodes, &numbers);
        self.roster.has_pods = listing.deployment.has_pods();

        // `zone-hosts` takes precedence over the zones in the listing.
        let in_zone_hosts = match &cluster.zone_hosts {
            Some(zones) => self.apply_zone_hosts(&zones.value, &listing.nodes, &numbers),
            None => BTreeMap::new(),
        };
        for node in &listing.nodes {
            let number = numbers[&node.id];
            if let Some(zone) = &node.facts.zone
                && !in_zone_hosts.contains_key(&number)
            {
                self.roster.add_to_group(GroupKind::Zone, zone, number);
            }
        }

        let (start, start_spread) = start::read(cluster, self.header, self.reader);
        let running = u32::try_from(up.len()).ok()?;
        let current_epoch = listing.current_epoch.map(Epoch);
        let formation = InitialCluster { running, current_epoch, start, start_spread };
        Some((formation, masters(&listing.nodes, &numbers)))
    }

    /// Reports `[cluster]` keys that conflict with `nodes`.
    fn reject_conflicting_keys(&mut self, cluster: &ClusterTable) {
        // `masters` has an empty span if the file does not set it.
        let masters = Some(&cluster.masters.span).filter(|span| !span.is_empty());
        let keys = [
            ("masters", masters),
            ("replicas-per-master", cluster.replicas_per_master.as_ref().map(|key| &key.span)),
            ("first-port", cluster.first_port.as_ref().map(|key| &key.span)),
            ("formed", cluster.formed.as_ref().map(|key| &key.span)),
            ("names", cluster.names.as_ref().map(|key| &key.span)),
            ("addresses", cluster.addresses.as_ref().map(|key| &key.span)),
            ("zones", cluster.zones.as_ref().map(|key| &key.span)),
        ];
        for (key, span) in keys {
            let Some(span) = span else { continue };
            let message = format!("`{key}` has no effect");
            let label = "the cluster is already defined by `nodes`";
            let mut error = Diagnostic::new(message, span.clone(), label);
            if key == "zones" {
                error = error.hint("use `zone-hosts` to assign hosts to zones");
            } else if key == "names" {
                error = error.hint(
                    "add `kubectl get pods -o wide` to the listing, or set `name` in a `[[node]]` \
                     with `member = true`",
                );
            }
            self.reader.report(error);
        }
    }

    /// Adds a node of a listing. Returns `None` if its address is already in use.
    fn add_listed_node(&mut self, node: &ListedNode, span: ByteSpan) -> Option<NodeNo> {
        let ip = node.address.ip();
        let port = node.address.port();
        self.check_port(&Located { value: port, span: span.clone() }, Mode::Cluster);

        let mut overrides = Vec::new();
        if node.nofailover {
            overrides.push(Directive::new("cluster-replica-no-failover", "yes"));
        }
        let config = self.configure(port, &Directives(overrides), self.version);
        let number = self.add(node.address, config, span)?;
        self.nodes[number.index()].id = Some(node.id);

        // Register the names by which steps can refer to the node.
        self.roster.add_to_group(GroupKind::Host, &ip.to_string(), number);
        if let Some(name) = &node.host_name {
            self.roster.add_to_group(GroupKind::Host, name, number);
            let replaces_address = listing::is_synthetic(ip);
            self.roster.add_alias(number, &format!("{name}:{port}"), replaces_address);
        }
        if let Some(pod) = &node.facts.pod {
            self.roster.set_pod(number, pod);
        }
        if let Some(worker) = &node.facts.worker {
            self.roster.set_machine(number, worker);
        }
        Some(number)
    }

    /// Makes the first label of each hostname an alias, unless it is ambiguous.
    fn add_short_names(&mut self, nodes: &[ListedNode], numbers: &BTreeMap<NodeId, NodeNo>) {
        let mut labels: BTreeMap<&str, Vec<NodeNo>> = BTreeMap::new();
        for node in nodes {
            if let Some(label) = node.host_name.as_ref().and_then(|name| name.split('.').next()) {
                labels.entry(label).or_default().push(numbers[&node.id]);
            }
        }
        for (label, nodes) in labels {
            // Without a digit, the label could be a keyword such as `rest` or `master`.
            let is_name = label.contains(char::is_alphabetic) && label.contains(char::is_numeric);
            if is_name && nodes.len() == 1 && self.roster.find(label).is_err() {
                self.roster.add_alias(nodes[0], label, false);
            }
        }
    }

    /// Assigns nodes to zones according to `zone-hosts`. Returns those nodes, each with the span of
    /// the entry that assigned it. Stops at the first node that is assigned twice.
    fn apply_zone_hosts(
        &mut self,
        zones: &ZoneHosts,
        nodes: &[ListedNode],
        numbers: &BTreeMap<NodeId, NodeNo>,
    ) -> BTreeMap<NodeNo, ByteSpan> {
        let mut assigned = BTreeMap::new();
        for (zone, hosts) in zones {
            let zone = Located { value: zone.clone(), span: hosts.span.clone() };
            for host in &hosts.value {
                let on_host: Vec<_> = nodes.iter().filter(|node| node.is_on(&host.value)).collect();
                if on_host.is_empty() {
                    self.report_unknown_host(host);
                }

                for node in on_host {
                    let number = numbers[&node.id];
                    let previous = assigned.insert(number, host.span.clone());
                    if let Some(first) = previous {
                        let message = format!("node {} is in two zones", self.roster.name(number));
                        let error =
                            Diagnostic::new(message, host.span.clone(), "assigned again here");
                        self.reader.report(error.with_secondary(first, "first assigned here"));
                        return assigned;
                    }
                    self.add_to_group(GroupKind::Zone, &zone, number);
                }
            }
        }
        assigned
    }

    fn report_unknown_host(&mut self, host: &Located<String>) {
        let message = format!("no node is on host `{}`", host.value);
        let span = self.reader.inside_quotes(&host.span);
        let hint = "use an address or worker from the listing, or a range such as `10.0.1.*` or `10.0.1.0/24`";
        self.reader.report(Diagnostic::new(message, span, "not in the listing").hint(hint));
    }
}

fn masters(nodes: &[ListedNode], numbers: &BTreeMap<NodeId, NodeNo>) -> Vec<InitialMaster> {
    let mut masters = Vec::new();
    for master in nodes {
        let listing::ListedRole::Master(slots) = &master.role else { continue };
        let replicas = nodes.iter().filter(|node| node.master() == Some(master.id));
        masters.push(InitialMaster {
            node: numbers[&master.id],
            config_epoch: Epoch(master.config_epoch),
            slots: slots.as_ref().clone(),
            replicas: replicas.map(|replica| numbers[&replica.id]).collect(),
        });
    }
    masters
}
