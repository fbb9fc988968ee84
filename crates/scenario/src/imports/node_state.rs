//! Writes the observed state of a cluster's nodes into the keys of a scenario.

use crate::capture::CapturedSettings;
use crate::facts::{Facts, Provenance};
use crate::file::{
    ByteAmount, DataTable, Directive, Directives, NodeTable, PodsValue, ScenarioFile,
};
use crate::listing::{DataFigures, Link, ListedCluster, ListedNode};
use crate::located::Located;
use crate::step::PodAction;
use sim_node::SyncFailure;

/// The longest interval and the most changes of the default save points. If the real ones are not known,
/// only a node that is far beyond both is taken to have none.
const LAXEST_SAVE_POINT: &str = "3600 10000";

/// Adds the facts from INFO, logs and pod tables to `file`, and records their origin. They replace the
/// captured settings, which may be older, but not the `stated` ones.
pub(super) fn write_observations(
    file: &mut ScenarioFile,
    stated: &Directives,
    cluster: &ListedCluster,
    settings: &CapturedSettings,
    facts: &mut Facts,
) {
    if stated.last("appendonly").is_none() && write_aof(file, cluster) {
        facts.aof = Provenance::Observed;
    }
    if stated.last("save").is_none() && write_missing_save_points(file, cluster) {
        facts.save_points = Provenance::Observed;
    }
    write_data(file, cluster, settings.load_speed, facts);
    write_pods(file, cluster);
    if !settings.is_scenario {
        pin_replicas(file, cluster);
    }
}

/// Keeps each replica whose link is down from ever syncing.
pub(crate) fn break_links(file: &mut ScenarioFile, cluster: &ListedCluster) {
    for node in cluster.nodes.iter().filter(|node| node.is_up) {
        if let Some(Link::Down(_)) = Link::of(node, cluster) {
            set_own(file, node, "masterauth", SyncFailure::HELD_DOWN_PASSWORD);
        }
    }
}

pub(crate) fn pin_replicas(file: &mut ScenarioFile, cluster: &ListedCluster) {
    for node in cluster.pinned_replicas() {
        set_own(file, node, "cluster-migration-barrier", &cluster.nodes.len().to_string());
    }
}

/// Sets `appendonly` from INFO. Returns true if that gives every master a value.
fn write_aof(file: &mut ScenarioFile, cluster: &ListedCluster) -> bool {
    let observed = cluster.aof_of_each_node().into_iter();
    let values = observed.map(|has_aof| Some(if has_aof? { "yes" } else { "no" }));
    write_directive(file, cluster, "appendonly", &Vec::from_iter(values))
}

/// Returns true if INFO shows that no master has save points.
fn write_missing_save_points(file: &mut ScenarioFile, cluster: &ListedCluster) -> bool {
    let lacking = cluster.lacks_save_points(|node| {
        let own =
            own_table(file, node).and_then(|index| file.node[index].value.config.last("save"));
        let configured = own.or(file.config.last("save"));
        configured.map_or(LAXEST_SAVE_POINT, |directive| &directive.value.value).to_owned()
    });
    let values = lacking.into_iter().map(|lacks| lacks?.then_some(""));
    write_directive(file, cluster, "save", &Vec::from_iter(values))
}

/// Gives each node its value, if it has one. Returns true if every master has.
fn write_directive(
    file: &mut ScenarioFile,
    cluster: &ListedCluster,
    name: &str,
    values: &[Option<&str>],
) -> bool {
    if let [Some(first), ..] = values
        && values.iter().all(|value| *value == Some(first))
    {
        file.config.0.retain(|directive| !directive.is(name));
        file.config.0.push(Directive::new(name, *first));
        return true;
    }

    let mut covers_masters = true;
    for (node, value) in cluster.nodes.iter().zip(values) {
        match value {
            Some(value) => set_own(file, node, name, value),
            None => covers_masters &= node.slots().is_none(),
        }
    }
    covers_masters
}

/// Adds the figures for which the scenario has no value. A size in its `[data]` applies to every shard.
fn write_data(
    file: &mut ScenarioFile,
    cluster: &ListedCluster,
    load_speed: Option<u64>,
    facts: &mut Facts,
) {
    let data = cluster.data();
    let provenance = |has_key: fn(&DataTable) -> bool, is_observed: bool| {
        Provenance::of(file.states_data(has_key), is_observed)
    };
    facts.size = provenance(|it| it.size.is_some(), data.is_size_known);
    facts.writes = provenance(|it| it.writes.is_some(), data.shared.writes.is_some());
    facts.save_speed = provenance(|it| it.save_speed.is_some(), data.shared.save_speed.is_some());
    facts.load_speed = provenance(|it| it.load_speed.is_some(), load_speed.is_some());
    facts.write_commands =
        provenance(|it| it.write_commands.is_some(), data.write_commands.is_some());

    let stated = file.data.as_ref().map(|table| table.value.clone()).unwrap_or_default();
    for (master, figures) in &data.exceptions {
        let own = DataFigures {
            size: figures.size.filter(|_| stated.size.is_none()),
            writes: figures.writes.filter(|_| stated.writes.is_none()),
            save_speed: figures.save_speed.filter(|_| stated.save_speed.is_none()),
        };
        if own != DataFigures::default() {
            fill(&mut member_table(file, master).data.get_or_insert_default().value, own);
        }
    }

    let mut shared = stated;
    let size = data.is_size_known.then(|| data.shared.size.unwrap_or(0));
    fill(&mut shared, DataFigures { size, ..data.shared });
    shared.load_speed = shared.load_speed.or(amount(load_speed));
    shared.write_commands = shared.write_commands.or(data.write_commands.map(Located::new));
    if shared != DataTable::default() {
        file.data.get_or_insert_default().value = shared;
    }

    const BACKLOG: &str = "repl-backlog-size";
    if let Some(size) = data.backlog_size.filter(|_| file.config.last(BACKLOG).is_none()) {
        file.config
            .0
            .push(Directive::new(BACKLOG, Located::new(ByteAmount::of(size)).text().value));
    }
}

fn fill(table: &mut DataTable, figures: DataFigures) {
    table.size = table.size.take().or(amount(figures.size));
    table.writes = table.writes.take().or(amount(figures.writes));
    table.save_speed = table.save_speed.take().or(amount(figures.save_speed));
}

fn amount(bytes: Option<u64>) -> Option<Located<ByteAmount>> {
    bytes.map(|bytes| Located::new(ByteAmount::of(bytes)))
}

fn write_pods(file: &mut ScenarioFile, cluster: &ListedCluster) {
    let deployment = &cluster.deployment;
    let table = &mut file.cluster.get_or_insert_default().value;
    if table.unready_pods.is_none() && !deployment.unready_pods.is_empty() {
        table.unready_pods = Some(Located::new(deployment.unready_pods.clone()));
    }

    let names_pods = cluster.nodes.iter().any(|node| node.facts.pod.is_some());
    let pods = match deployment.chart {
        Some(chart) => {
            PodsValue::Options(chart.words(&PodAction::Delete.defaults()).trim().to_owned())
        }
        None if deployment.has_pods() != names_pods => PodsValue::Exist(deployment.has_pods()),
        None => return,
    };
    table.pods.get_or_insert(Located::new(pods));
}

/// Gives a directive to one node, unless the scenario has done so.
pub(crate) fn set_own(file: &mut ScenarioFile, node: &ListedNode, name: &str, value: &str) {
    let config = &mut member_table(file, node).config;
    if config.last(name).is_none() {
        config.0.push(Directive::new(name, value));
    }
}

fn own_table(file: &ScenarioFile, node: &ListedNode) -> Option<usize> {
    let ip = node.address.ip().to_string();
    file.node.iter().position(|Located { value: table, .. }| {
        table.port.value == node.address.port()
            && table.member.as_ref().is_some_and(|member| member.value)
            && table.ip.as_ref().is_none_or(|other| other.value == ip)
    })
}

/// Returns the `[[node]]` table of a listed node, which is added if necessary.
pub(crate) fn member_table<'a>(file: &'a mut ScenarioFile, node: &ListedNode) -> &'a mut NodeTable {
    if let Some(index) = own_table(file, node) {
        return &mut file.node[index].value;
    }

    let mut table = NodeTable {
        port: Located::new(node.address.port()),
        ip: Some(Located::new(node.address.ip().to_string())),
        member: Some(Located::new(true)),
        ..NodeTable::default()
    };
    // The table replaces the node's settings, including this flag.
    if node.nofailover {
        table.config.0.push(Directive::new("cluster-replica-no-failover", "yes"));
    }
    &mut file.node.push_mut(Located::new(table)).value
}
