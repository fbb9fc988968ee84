//! Generates a starter scenario from an existing cluster, with a script that kills one master.

use std::fmt::Write as _;

use serde::Serialize;

use crate::capture::{CapturedSettings, InputFile};
use crate::diagnostic::{Diagnostic, Rejected};
use crate::existing::{ExistingCluster, read_capture, stated_text};
use crate::facts::Provenance;
use crate::file::{ClusterTable, Directive, Directives, ScenarioFile};
use crate::imports::CredentialUse;
use crate::listing::{Link, ListedCluster, ListedNode, ListingUse};
use crate::plan::Plan;
use crate::text;
use crate::units::plural;
use sim_core::majority;
use sim_node::ByteSize;
use sim_node::config::Config;

/// Parses the contents of a file as CLUSTER NODES output.
///
/// # Errors
/// Fails if the listing is invalid or incomplete.
pub fn cluster(name: &str, bytes: &[u8]) -> Result<ListedCluster, Box<Rejected>> {
    read_capture(&[InputFile::new(name, bytes)], &crate::NO_FILES)?
        .cluster_for(ListingUse::Scenario)
}

/// Returns the text of [`text::decode`], for callers that tolerate encoding errors.
#[must_use]
pub fn decode(bytes: &[u8]) -> String {
    text::decode(bytes).0
}

/// A generated scenario, and the plan of its cluster, which has the notes on the capture.
#[derive(Debug)]
pub struct Draft {
    pub text: String,
    pub plan: Plan,
}

/// Generates a scenario that has everything that is known about a cluster, except for its passwords.
///
/// # Errors
/// Fails if the settings are invalid.
pub fn generate(existing: ExistingCluster<'_>) -> Result<Draft, Box<Rejected>> {
    let ExistingCluster { cluster, settings, .. } = existing;
    let plan = existing.load_without_passwords(&settings.stated, &[])?;
    let Some(file) = existing.embed_with(settings.stated.clone(), CredentialUse::Skip) else {
        let error = Diagnostic::new("a file of the settings has changed", 0..0, "try again");
        return crate::reject(plan.source, vec![error]);
    };

    let (title, steps) = match victim(cluster) {
        Some((victim, observer)) => {
            let title = format!("Failover after {} is killed", victim.display_name());
            (title, failover(cluster, victim, observer))
        }
        None => ("Current state of the cluster".to_owned(), inspection_steps(&cluster.nodes)),
    };

    let mut text = heading(cluster, settings, &plan);
    text +=
        &format!("title = \"{title}\"\nseed  = 1 # try other seeds with `sim run FILE --seed 2`\n");
    text += &config_table(&file, &plan);
    text += &data_table(&file, &plan);
    text += &cluster_table(&file, cluster);
    text += &other_tables(&file);
    text += "\n[test] # `sim test` omits node IDs, times and counters\nstable = true\n\
             deny-warnings = true # fail for every kind of warning, also in `sim run`\n";
    text += &keys(&file.test);
    text += &format!(
        "\n[script] # shell commands, faults and assertions\n\
         auto-wait = true # the cluster settles after each fault or operation, unless a wait follows\n\
         steps = '''\n{}\n'''\n",
        steps.join("\n")
    );
    Ok(Draft { text, plan })
}

/// Serialises the keys of a table.
fn keys(table: &impl Serialize) -> String {
    // Only an absent table fails, since the loader has left each directive once.
    toml::to_string(table).unwrap_or_default()
}

fn heading(cluster: &ListedCluster, settings: &CapturedSettings, plan: &Plan) -> String {
    let masters = cluster.slot_owners().count();
    let nodes = plural(cluster.nodes.len(), "node");
    let hosts = plural(cluster.machines().len(), "host");
    let mut text = format!(
        "# Generated from CLUSTER NODES: {masters} masters with slots, {nodes}, {hosts}.\n\
         # Run this scenario with `sim run FILE`.\n"
    );

    if plan.facts.credentials.has_password {
        text += "# The passwords are left out.\n";
    }
    for name in settings.caveats.unrecognised.iter().chain(&plan.unknown_directives) {
        let _ = writeln!(text, "# Not understood: {}", name.replace(char::is_control, " "));
    }
    text
}

/// Writes `[config]`, with the usual value of each directive that can change a verdict and is unknown.
fn config_table(file: &ScenarioFile, plan: &Plan) -> String {
    let mut text =
        "\n[config] # redis.conf directives for all nodes; adjust these to match your cluster\n"
            .to_owned();
    let defaults = Config::for_version(plan.version());
    let default_line = |name: &str| {
        let directive = Directive::new(name, defaults.get(name).unwrap_or_default());
        keys(&Directives(vec![directive])).trim_end().to_owned()
    };
    if file.config.last("cluster-node-timeout").is_none() {
        let _ = writeln!(text, "{}", default_line("cluster-node-timeout"));
    }
    text += &keys(&file.config);

    for (name, fact) in [("save", plan.facts.save_points), ("appendonly", plan.facts.aof)] {
        if fact == Provenance::Unknown {
            let _ = writeln!(text, "{} # unknown; see `config get {name}`", default_line(name));
        }
    }
    if plan.facts.buffer_limit == Provenance::Unknown {
        text +=
            "client-output-buffer-limit = \"replica 256mb 64mb 60\" # unknown; see `config get`\n";
    }
    text
}

/// Writes `[data]`, with the usual value of each figure that can change a verdict and is unknown.
fn data_table(file: &ScenarioFile, plan: &Plan) -> String {
    let mut text = format!("\n[data] # per shard; see `sim help data`\n{}", keys(&file.data));
    if plan.facts.size == Provenance::Unknown {
        text += "size = 0 # unknown; see `used_memory` in INFO\n";
    }

    // The speeds have no effect without data.
    let mut sizes = plan.nodes.iter().map(|node| node.data.ballast);
    let Some(ballast) = sizes.find(|ballast| !ballast.is_empty()) else { return text };
    for (key, fact, speed) in [
        ("save-speed", plan.facts.save_speed, ballast.save_speed),
        ("load-speed", plan.facts.load_speed, ballast.load_speed),
    ] {
        if fact == Provenance::Unknown {
            let speed = ByteSize(speed);
            let _ =
                writeln!(text, "{key} = \"{speed}\" # unknown; real servers reach 50mb to 400mb");
        }
    }
    text
}

fn cluster_table(file: &ScenarioFile, cluster: &ListedCluster) -> String {
    let mut text = "\n[cluster] # each master is followed by its replicas\n".to_owned();
    let table = file.cluster.clone().unwrap_or_default().value;
    if let Some(version) = &table.version {
        let version = toml::Value::from(version.value.as_str());
        let _ = writeln!(text, "version = {version} # see `sim versions` for the choices");
    }
    text += &keys(&ClusterTable { version: None, nodes: None, ..table });

    let _ = write!(text, "nodes = '''\n{cluster}");
    for node in cluster.nodes.iter().filter(|node| node.is_up) {
        if let Some(Link::Down(link)) = Link::of(node, cluster) {
            let (ip, port) = (node.address.ip(), node.address.port());
            let _ = write!(text, "$ redis-cli -h {ip} -p {port} info\n{}", link.info_fields());
        }
    }
    text + "'''\n"
}

/// Writes the `[[node]]` tables, and the environment that a scenario among the files has stated.
fn other_tables(file: &ScenarioFile) -> String {
    let ScenarioFile { network, disk, host, node, .. } = file.clone();
    let text = stated_text(&ScenarioFile { network, disk, host, node, ..ScenarioFile::default() });
    match text.split_once("[script]") {
        Some((tables, _)) if !tables.is_empty() => format!("\n{}\n", tables.trim_end()),
        _ => String::new(),
    }
}

/// Picks a master whose failure the cluster can survive, and another master to observe the failure.
/// Prefers a master with a replica on another host.
fn victim(cluster: &ListedCluster) -> Option<(&ListedNode, &ListedNode)> {
    let nodes = &cluster.nodes;
    let masters: Vec<&ListedNode> = nodes.iter().filter(|node| node.slots().is_some()).collect();
    let running: Vec<&ListedNode> = masters.iter().copied().filter(|node| node.is_up).collect();

    // A failover needs votes from a majority of the masters.
    let survivors = running.len().saturating_sub(1);
    if survivors < majority(masters.len()) {
        return None;
    }

    let victim = running
        .iter()
        .find(|master| has_remote_replica(cluster, master))
        .or_else(|| running.iter().find(|master| eligible_replicas(cluster, master).count() > 0))?;
    let observer = running.iter().find(|master| master.id != victim.id)?;
    Some((victim, observer))
}

fn has_remote_replica(cluster: &ListedCluster, master: &ListedNode) -> bool {
    eligible_replicas(cluster, master).any(|replica| replica.machine() != master.machine())
}

fn eligible_replicas<'n>(
    cluster: &'n ListedCluster,
    master: &ListedNode,
) -> impl Iterator<Item = &'n ListedNode> {
    let id = master.id;
    let replicas = cluster.nodes.iter().filter(move |node| node.master() == Some(id));
    let is_connected = |node| !matches!(Link::of(node, cluster), Some(Link::Down(_)));
    replicas.filter(move |&node| node.is_up && !node.nofailover && is_connected(node))
}

/// Returns the steps that kill `victim` and follow the failover from `observer`.
fn failover(cluster: &ListedCluster, victim: &ListedNode, observer: &ListedNode) -> Vec<String> {
    let victim_name = victim.display_name();
    let observer_name = observer.display_name();
    let address = observer.address;
    let mut steps = vec![
        "wait 5s".to_owned(),
        format!("kill {victim_name}"),
        format!("wait until {observer_name} sees {victim_name} fail within 1m"),
        "wait until cluster recovers within 1m".to_owned(),
        "wait until cluster settles".to_owned(),
        format!("redis-cli -h {} -p {} cluster nodes", address.ip(), address.port()),
    ];

    // The new owner can only be predicted if there is a single candidate.
    let replicas: Vec<_> = eligible_replicas(cluster, victim).collect();
    if let [replica] = replicas[..]
        && let Some(slots) = victim.slots()
        && let Some((first_slot, _)) = slots.runs().next()
    {
        steps.push(format!("expect slot {first_slot} owner {}", replica.display_name()));
    }
    steps
}

fn inspection_steps(nodes: &[ListedNode]) -> Vec<String> {
    let mut steps = vec!["wait 5s".to_owned()];
    if let Some(ListedNode { address, .. }) = nodes.iter().find(|node| node.is_up) {
        steps.push(format!("redis-cli -h {} -p {} cluster nodes", address.ip(), address.port()));
    }
    steps
}
