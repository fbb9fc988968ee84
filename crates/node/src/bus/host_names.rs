//! Announced node names: the hostname for clients (since Redis 7.0), the human-readable name for
//! logs (since Redis 7.2) and the availability zone (since Valkey 9.1). The replica priority (since
//! Valkey 9.2) is announced in the same way.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use crate::bus::nodes_conf::NodesConfError;
use crate::bus::{Bus, Todo};
use crate::config::Config;
use crate::effect::{Ctx, KnownDifference};
use crate::table::PeerIx;
use crate::wire::capabilities::Capabilities;
use crate::wire::packet::Packet;
use crate::wire::section::AnnouncedNames;
use sim_core::{Ids, NodeId, NodeIx, Since};

const HAS_HOST_NAMES: Since = Since::redis(7, 0);
/// In Redis 7.0, a new hostname only reaches `nodes.conf` when another change is saved.
const SAVES_CHANGED_NAMES: Since = Since::redis(7, 2);
const ANNOUNCES_ZONES: Since = Since::valkey(9, 1);
const ANNOUNCES_CLIENT_IPS: Since = Since::valkey(8, 0);
const ANNOUNCES_PRIORITY: Since = Since::valkey(9, 2);
/// An extension whose value `nodes.conf` could not hold is ignored.
const CHECKS_EXTENSIONS: Since = Since::valkey(9, 2);
const CHECKS_AUXILIARY_FIELDS: Since = Since::redis(7, 2);

/// The announced names of each node. Nodes without names have no entry.
#[derive(Debug, Clone, Default)]
pub(crate) struct HostNames(BTreeMap<NodeIx, Arc<AnnouncedNames>>);

impl Bus {
    pub(super) fn names_of(&self, ix: PeerIx) -> Option<&Arc<AnnouncedNames>> {
        self.host_names.0.get(&self.table.node(ix))
    }

    pub(crate) fn host_name(&self, ix: PeerIx) -> Option<&str> {
        self.names_of(ix).map(|names| names.host.as_str()).filter(|name| !name.is_empty())
    }

    pub(crate) fn availability_zone(&self, ix: PeerIx) -> Option<&str> {
        let zone = self.names_of(ix).map(|names| names.zone.as_str());
        zone.filter(|zone| !zone.is_empty() && ANNOUNCES_ZONES.is_in(self.rules.version.release()))
    }

    /// Returns a node's `cluster-replica-priority`.
    pub(super) fn replica_priority(&self, ix: PeerIx) -> u32 {
        self.names_of(ix).map_or(0, |names| names.replica_priority)
    }

    pub(super) fn has_names(&self) -> bool {
        !self.host_names.0.is_empty()
    }

    fn set_names(&mut self, ix: PeerIx, names: Option<&Arc<AnnouncedNames>>) {
        if self.names_of(ix) == names {
            return;
        }
        let node = self.table.node(ix);
        match names {
            Some(names) => self.host_names.0.insert(node, Arc::clone(names)),
            None => self.host_names.0.remove(&node),
        };
        if SAVES_CHANGED_NAMES.is_in(self.rules.version.release()) {
            self.todo.add(Todo::SAVE);
        }
    }

    /// Updates this node's names from the configuration.
    pub(super) fn sync_names(&mut self, config: &Config) {
        let (host, human, zone) = configured_names(config);
        let is_same_priority = configured_priority(config) == self.replica_priority(self.myself);
        if !is_same_priority {
            self.todo.add(Todo::TELL_ALL);
        }
        let is_same = match self.names_of(self.myself) {
            Some(names) => {
                names.host == host && names.human_nodename == human && names.zone == zone
            }
            // Avoid `==` here. This code runs on every cron tick, and comparing empty strings takes
            // about 100 ns when `memcmp` uses AVX-512.
            None => host.is_empty() && human.is_empty() && zone.is_empty(),
        };
        if !is_same || !is_same_priority {
            let names = AnnouncedNames::from_config(config).map(Arc::new);
            self.set_names(self.myself, names.as_ref());
        }
    }

    /// Checks the fields that follow each address in a `nodes.conf`, which Valkey may have written.
    ///
    /// # Errors
    /// Fails if this release does not know a field, or rejects its value.
    pub(crate) fn check_auxiliary_fields(&self, text: &str) -> Result<(), NodesConfError> {
        let release = self.rules.version.release();
        if !CHECKS_AUXILIARY_FIELDS.is_in(release) {
            return Ok(());
        }

        let addresses = text.lines().filter_map(|line| line.split(' ').nth(1));
        for field in addresses.flat_map(|address| address.split(',').skip(2)) {
            let is_valid = match field.split_once('=') {
                Some(("availability-zone", _)) => ANNOUNCES_ZONES.is_in(release),
                Some(("replica-priority", _)) => ANNOUNCES_PRIORITY.is_in(release),
                Some(("client-ipv4", ip)) => {
                    ANNOUNCES_CLIENT_IPS.is_in(release) && ip.parse::<Ipv4Addr>().is_ok()
                }
                _ => true,
            };
            if !is_valid {
                return Err(NodesConfError::Corrupted);
            }
        }
        Ok(())
    }

    /// Loads the names of known nodes, if this release supports hostnames.
    pub(crate) fn load_names(&mut self, ids: &mut Ids, names: Vec<(NodeId, Arc<AnnouncedNames>)>) {
        if HAS_HOST_NAMES.is_in(self.rules.version.release()) {
            let names = names.into_iter().map(|(id, names)| (ids.intern(id), names));
            self.host_names.0.extend(names);
        }
    }
}

/// Returns the configured hostname, human-readable name and zone. Each may be empty.
fn configured_names(config: &Config) -> (&str, &str, &str) {
    let given = |name| config.untyped.get(name).map_or("", String::as_str);
    let has_zone = ANNOUNCES_ZONES.is_in(config.version.release());
    let zone = if has_zone { given("availability-zone") } else { "" };
    (given("cluster-announce-hostname"), given("cluster-announce-human-nodename"), zone)
}

fn configured_priority(config: &Config) -> u32 {
    if !ANNOUNCES_PRIORITY.is_in(config.version.release()) {
        return 0;
    }
    config.untyped.get("cluster-replica-priority").and_then(|text| text.parse().ok()).unwrap_or(0)
}

impl AnnouncedNames {
    /// Returns the configured names, or `None` if none is set.
    pub fn from_config(config: &Config) -> Option<AnnouncedNames> {
        AnnouncedNames::if_any_set(configured_names(config), configured_priority(config))
    }

    fn if_any_set(
        (host, human, zone): (&str, &str, &str),
        replica_priority: u32,
    ) -> Option<AnnouncedNames> {
        let is_named = !(host.is_empty() && human.is_empty() && zone.is_empty());
        (is_named || replica_priority != 0).then(|| AnnouncedNames {
            host: host.to_owned(),
            human_nodename: human.to_owned(),
            zone: zone.to_owned(),
            replica_priority,
            secret_as_client_ip: None,
        })
    }

    /// Parses the names that follow each node's address in a `nodes.conf`.
    pub(crate) fn parse_nodes_conf(text: &str) -> Vec<(NodeId, Arc<AnnouncedNames>)> {
        let names = text.lines().filter_map(|line| {
            let (id, rest) = line.split_once(' ')?;
            let mut fields = rest.split(' ').next()?.split(',').skip(1);
            let host = fields.next()?;
            let human = fields.clone().find_map(|field| field.strip_prefix("nodename="));
            let priority = fields.clone().find_map(|field| field.strip_prefix("replica-priority="));
            let priority = priority.and_then(|text| text.parse().ok()).unwrap_or(0);
            let zone = fields.find_map(|field| field.strip_prefix("availability-zone="));
            let names = AnnouncedNames::if_any_set(
                (host, human.unwrap_or_default(), zone.unwrap_or_default()),
                priority,
            )?;
            Some((id.parse().ok()?, Arc::new(names)))
        });
        names.collect()
    }
}

impl Bus {
    /// Stores the names that the sender announced in the packet's extensions. If the packet
    /// contains no names, the stored names are cleared.
    pub(super) fn learn_names(&mut self, ctx: &mut Ctx<'_>, sender: PeerIx, packet: &Packet) {
        let names = packet.gossip.extensions.names.as_ref();
        let release = self.rules.version.release();
        let has_secret = packet.gossip.sender_capabilities.contains(Capabilities::INTERNAL_SECRET)
            && !packet.gossip.extensions.is_empty();
        if has_secret && ANNOUNCES_CLIENT_IPS.is_in(release) && !CHECKS_EXTENSIONS.is_in(release) {
            ctx.out.known_differences.note(KnownDifference::SecretParsedAsClientIp);
            let mut names = names.map(|names| AnnouncedNames::clone(names)).unwrap_or_default();
            names.secret_as_client_ip = Some(self.id_of(ctx.ids, sender).variant(0));
            self.set_names(sender, Some(&Arc::new(names)));
            return;
        }

        if (names.is_none() && !self.has_names()) || !HAS_HOST_NAMES.is_in(release) {
            return;
        }

        // An older release skips the extensions that have the zone and the priority.
        if let Some(names) = names
            && (!names.zone.is_empty() || names.replica_priority != 0)
            && !ANNOUNCES_PRIORITY.is_in(release)
        {
            let zone = if ANNOUNCES_ZONES.is_in(release) { names.zone.as_str() } else { "" };
            let known = AnnouncedNames::if_any_set((&names.host, &names.human_nodename, zone), 0)
                .map(Arc::new);
            self.set_names(sender, known.as_ref());
        } else {
            self.set_names(sender, names);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::{CLIENT, Lab};
    use sim_core::{Reply, Version, args};

    /// Returns a cluster of three masters running `version`. Node 1 announces a hostname and a
    /// human-readable name.
    fn named(version: &str) -> Lab {
        let mut lab = Lab::formed(3, 0, 3_000);
        lab.set_version(Version::named(version).unwrap());
        lab.ask(1, "CONFIG SET cluster-announce-hostname b.example");
        lab.ask(1, "CONFIG SET cluster-announce-human-nodename bert");
        lab.run(4_000);
        lab
    }

    #[test]
    fn hostname_propagates_to_all_listings() {
        let mut lab = named("redis-8.2");
        for node in 0..3 {
            let line = lab.line(node, 1);
            assert!(line.contains(" 10.0.0.2:7000@17000,b.example "), "{line}");
            assert!(!lab.line(node, 2).contains("17000,"), "node 2 has no hostname");
        }
        let unset = args(["CONFIG", "SET", "cluster-announce-hostname", ""]);
        assert_eq!(lab.ask_as(1, CLIENT, unset), Reply::ok());
        lab.run(4_000);
        assert!(!lab.line(0, 1).contains("17000,"), "the hostname should have been removed");
    }

    #[test]
    fn names_are_read_again_from_nodes_conf() {
        for version in ["redis-7.0", "redis-8.2", "valkey-9.1"] {
            let mut lab = named(version);
            lab.act(0, |node, ctx| node.bus.save_config(ctx));
            let names = AnnouncedNames::parse_nodes_conf(lab.saved[0].as_ref().unwrap());
            let names: Vec<&str> = names.iter().map(|(_, names)| names.host.as_str()).collect();
            assert_eq!(names, ["b.example"], "{version}");
        }
    }

    #[test]
    fn clients_are_sent_to_the_preferred_kind_of_endpoint() {
        let mut lab = named("redis-7.0");
        let mut redirect = |kind: &str, key: &str| {
            lab.ask(0, &format!("CONFIG SET cluster-preferred-endpoint-type {kind}"));
            lab.ask(0, &format!("GET {key}")).error().unwrap().to_owned()
        };
        assert_eq!(redirect("ip", "x"), "MOVED 16287 10.0.0.3:7000");
        assert_eq!(redirect("hostname", "x"), "MOVED 16287 ?:7000");
        assert_eq!(redirect("unknown-endpoint", "x"), "MOVED 16287 :7000");
        assert_eq!(redirect("hostname", "c"), "MOVED 7365 b.example:7000");
    }
}
