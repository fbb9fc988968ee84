//! Combines the settings of a capture for the nodes of its cluster.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::capture::config_get::{conf_line, support};
use crate::capture::formats::{ChartSettings, ParsedSettings, SettingsNotes};
use crate::capture::{Capture, NamedText};
use crate::file::ScenarioFile;
use crate::listing::tls::ServerPorts;
use crate::listing::{ListedCluster, ListedNode, Origin, queried_node};
use crate::units::plural;
use sim_core::{SharedSort, Version};
use sim_node::config::Support;
use sim_store::keys::Ballast;

/// Directives that describe one node rather than the cluster.
pub(crate) const PER_NODE_DIRECTIVES: [&str; 5] = [
    "availability-zone",
    "port",
    "cluster-enabled",
    "cluster-replica-no-failover",
    "cluster-slave-no-failover",
];
/// Directives that a replica does not show for the masters, since persistence is often left to replicas.
const PERSISTENCE_DIRECTIVES: [&str; 2] = ["save", "appendonly"];

/// Everything that a capture shows beyond the nodes of its cluster.
#[derive(Debug, Clone, Default)]
pub struct CapturedSettings {
    /// The keys of a scenario among the files. They take precedence over everything else.
    pub stated: ScenarioFile,
    /// Whether that scenario has the nodes, so that its defaults count as stated too.
    pub is_scenario: bool,
    /// The directives for all nodes, in rising precedence.
    pub(crate) shared: Vec<ConfText>,
    /// The directives in which a node differs from the others.
    pub(crate) exceptions: Vec<(SocketAddr, NamedText)>,
    pub version: Option<DetectedVersion>,
    /// The bytes per second at which a server has loaded its data.
    pub(crate) load_speed: Option<u64>,
    /// Notes about the parts of the input that were used.
    pub notes: Vec<String>,
    pub caveats: SettingsNotes,
}

/// Settings in the syntax of redis.conf.
#[derive(Debug, Clone)]
pub(crate) struct ConfText {
    pub(crate) text: NamedText,
    /// Whether an absent directive has its default, rather than an unknown value.
    pub(crate) is_complete: bool,
    /// Whether the text is a redis.conf, as opposed to a conversion.
    pub(crate) is_original: bool,
}

#[derive(Debug, Clone)]
pub struct DetectedVersion {
    pub name: &'static str,
    /// The note that explains the choice.
    pub note: Option<String>,
}

/// The reply to CONFIG GET of a node, which is `None` if the input does not identify it.
struct NodeReply<'a> {
    node: Option<&'a ListedNode>,
    file: &'a str,
    pairs: &'a [(String, String)],
}

impl Capture {
    /// Returns the settings of `cluster`, which was read from this capture.
    #[must_use]
    pub fn settings(&self, cluster: &ListedCluster) -> CapturedSettings {
        let mut settings = CapturedSettings {
            load_speed: self
                .loads
                .speed()
                .map(|speed| speed.clamp(Ballast::SPEED_MIN, Ballast::SPEED_MAX)),
            ..CapturedSettings::default()
        };
        if let Some(stated) = &self.stated {
            settings.stated = stated.file.clone();
            settings.is_scenario = stated.has_nodes;
        }

        // Helm values only predict the redis.conf, which in turn may predate a CONFIG SET.
        self.add_chart(&mut settings);
        self.add_redis_confs(&mut settings);
        add_replies(&self.replies(cluster), &mut settings);

        settings.version = self.version(cluster, &settings.shared);
        if settings.version.is_none() && !settings.is_scenario {
            settings.version = Some(DetectedVersion { name: Version::newest(), note: None });
        }
        settings
    }

    /// Returns the Helm values, each with the name of its file.
    pub(super) fn charts(&self) -> impl Iterator<Item = (&str, &ChartSettings)> {
        let mut charts = Vec::new();
        for section in &self.settings {
            if let ParsedSettings::Helm(chart) = &section.parsed {
                charts.push((section.file.as_str(), &**chart));
            }
        }
        charts.shared_sort_by_key(|&(file, _)| file);
        charts.into_iter()
    }

    /// Returns true if any of the settings show that the ports of `cluster` require TLS.
    pub(super) fn settings_require_tls(&self, cluster: &ListedCluster) -> bool {
        let listed = Vec::from_iter(cluster.nodes.iter().map(|node| node.address.port()));
        self.settings.iter().any(|section| match &section.parsed {
            ParsedSettings::Helm(chart) => chart.is_tls,
            ParsedSettings::RedisConf(text) => {
                let lines = text.lines().filter_map(|it| it.trim().split_once(char::is_whitespace));
                ServerPorts::of_directives(lines).require_tls(&listed)
            }
            ParsedSettings::ConfigGet(replies) => replies.iter().any(|reply| {
                let pairs = reply.pairs.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                ServerPorts::of_directives(pairs).require_tls(&listed)
            }),
        })
    }

    fn add_chart(&self, settings: &mut CapturedSettings) {
        let mut charts = self.charts();
        let Some((file, chart)) = charts.next() else { return };
        settings.notes.extend_from_slice(&chart.notes);
        settings.caveats = chart.settings_notes.clone();
        let text = converted(file, chart.conf.clone());
        settings.shared.push(ConfText { text, is_complete: true, is_original: false });

        for (file, _) in charts.filter(|(_, other)| *other != chart) {
            settings.caveats.unrecognised.insert(format!("the further Helm values in {file}"));
        }
    }

    fn add_redis_confs(&self, settings: &mut CapturedSettings) {
        let mut confs = Vec::new();
        for section in &self.settings {
            if let ParsedSettings::RedisConf(text) = &section.parsed {
                let text = NamedText { name: section.file.clone(), text: text.clone() };
                confs.push(ConfText { text, is_complete: !section.is_excerpt, is_original: true });
            }
        }
        confs.shared_sort_by_key(|conf| conf.text.text.trim_start().to_owned());
        settings.shared.extend(confs);
    }

    /// Returns the replies in falling precedence: those of masters, of unknown nodes, and of replicas.
    fn replies<'a>(&'a self, cluster: &'a ListedCluster) -> Vec<NodeReply<'a>> {
        let mut all = Vec::new();
        for section in &self.settings {
            let ParsedSettings::ConfigGet(replies) = &section.parsed else { continue };
            for reply in replies {
                let port = reply.pairs.iter().find(|(name, _)| name == "port");
                let port = port.and_then(|(_, port)| port.parse().ok());
                let command = reply.prefix.as_deref().unwrap_or(&section.command);
                let node = queried_node(command, port, &cluster.nodes).map(|it| &cluster.nodes[it]);
                all.push(NodeReply { node, file: &section.file, pairs: &reply.pairs });
            }
        }

        all.shared_sort_by_key(|reply| {
            let is_replica = reply.node.is_some_and(|node| node.master().is_some());
            (is_replica, reply.node.is_none(), reply.node.map(|node| node.id), reply.pairs)
        });
        all
    }

    /// Detects the version from INFO or a log, or else from the settings.
    fn version(&self, cluster: &ListedCluster, confs: &[ConfText]) -> Option<DetectedVersion> {
        let of_masters = cluster.slot_owners().filter_map(|node| node.facts.info.as_ref()?.origin);
        let mut origins = self.origins.clone();
        origins.shared_sort_by_key(|(file, origin)| {
            (!matches!(origin, Origin::Release(_)), file.clone())
        });
        if let Some(origin) = of_masters.min_by_key(Origin::to_string)
            && origins.first().is_none_or(|(_, first)| *first != origin)
        {
            origins.insert(0, ("a master's INFO".to_owned(), origin));
        }

        origins.extend(self.charts().filter_map(|(file, it)| Some((file.to_owned(), it.origin?))));
        for section in &self.settings {
            let ParsedSettings::ConfigGet(replies) = &section.parsed else { continue };
            let names = Vec::from_iter(replies[0].pairs.iter().map(|(name, _)| name.as_str()));
            origins.extend(Origin::of_conf(&names.join("\n")).map(|it| (section.file.clone(), it)));
        }
        for ConfText { text, .. } in confs.iter().filter(|conf| conf.is_original) {
            origins.extend(Origin::of_conf(&text.text).map(|origin| (text.name.clone(), origin)));
        }

        if let Some((file, origin)) = origins.first() {
            let name = origin.version();
            let note = format!(
                "{file} comes from {origin}, so the nodes are simulated as `{name}` (see --as)"
            );
            return Some(DetectedVersion { name, note: Some(note) });
        }
        let origin = self.charts().next()?.1.default_origin?;
        let note = format!("assuming the chart's default image, which has {origin} (see --as)");
        Some(DetectedVersion { name: origin.version(), note: Some(note) })
    }
}

fn converted(file: &str, text: String) -> NamedText {
    NamedText { name: format!("{file} (as redis.conf)"), text }
}

/// Adds the directives that can affect a cluster. The first reply that has a directive gives it to all
/// nodes that do not show another value.
fn add_replies(replies: &[NodeReply<'_>], settings: &mut CapturedSettings) {
    let Some(first) = replies.first() else { return };
    let mut shared: BTreeMap<&str, &str> = BTreeMap::new();
    for NodeReply { node, file, pairs } in replies {
        let is_replica = node.is_some_and(|node| node.master().is_some());
        let mut own = String::new();
        for (name, value) in *pairs {
            let is_shared = !(is_replica && PERSISTENCE_DIRECTIVES.contains(&name.as_str()));
            if is_shared {
                shared.entry(name).or_insert(value);
            }
            if shared.get(name.as_str()) == Some(&value.as_str()) || !is_simulated(name) {
                continue;
            }
            if node.is_some() {
                own += &conf_line(name, value);
            } else {
                settings.caveats.unrecognised.insert(format!("a second value of {name}"));
            }
        }
        if let Some(node) = node.filter(|_| !own.is_empty()) {
            settings.exceptions.push((node.address, converted(file, own)));
        }
    }

    // The server has already validated all names, so an unknown one is not a typo.
    let mut conf = String::new();
    for (&name, &value) in shared.iter().filter(|(name, _)| !PER_NODE_DIRECTIVES.contains(name)) {
        match support(name) {
            Some(Support::Modelled) => conf += &conf_line(name, value),
            // These are kept so that reports can state which behaviour is not simulated.
            Some(Support::Ignored(_)) if !value.is_empty() => conf += &conf_line(name, value),
            None if !name.starts_with("tls-") => {
                settings.caveats.unrecognised.insert(name.to_owned());
            }
            _ => {}
        }
    }
    let text = converted(first.file, conf);
    settings.shared.push(ConfText { text, is_complete: false, is_original: false });

    let mut note = format!("read {} from CONFIG GET output", plural(shared.len(), "setting"));
    let ignored = shared.keys().filter(|name| !is_simulated(name)).count();
    if ignored > 0 {
        note += &format!(", and ignored {ignored} as not modelled or specific to one node");
    }
    settings.notes.push(note);
}

fn is_simulated(name: &str) -> bool {
    // The model has the replicas' limit, although it lacks those of other clients.
    let is_modelled =
        support(name) == Some(Support::Modelled) || name == "client-output-buffer-limit";
    is_modelled && !PER_NODE_DIRECTIVES.contains(&name)
}
