//! OT-CONTAINER-KIT's `redis-cluster` chart, with its operator and its image.

use crate::capture::formats::ChartSettings;
use crate::capture::helm::values::{Values, is_empty};
use crate::step::{Budget, PodAction, PodCount, PodOptions, Probe, ProbeCheck, Readiness};
use sim_core::Span;

/// The directives that the image's start script sets in cluster mode, and for persistence.
const CLUSTER_CONF: [&str; 2] = ["cluster-node-timeout 5000", "cluster-require-full-coverage no"];
const PERSISTENCE_CONF: [&str; 2] = ["save 900 1 300 10 60 10000", "appendonly yes"];

/// Names, access control and monitoring.
const IRRELEVANT: &str = "global enabled labels annotations externalService serviceMonitor \
    redisExporter priorityClassName podSecurityContext TLS serviceAccountName \
    storageSpec.volumeClaimTemplate storageSpec.nodeConfVolumeClaimTemplate \
    storageSpec.keepAfterDelete initContainer.imagePullPolicy initContainer.resources";
/// The listing and the pod table show the size and the placement.
const IRRELEVANT_FOR_CLUSTER: &str = "name clusterSize clusterVersion imagePullPolicy \
    imagePullSecrets redisSecret resources recreateStatefulSetOnUpdateInvalid \
    persistentVolumeClaimRetentionPolicy enableMasterSlaveAntiAffinity";
const IRRELEVANT_FOR_ROLES: &str = "replicas serviceType affinity tolerations nodeSelector \
    securityContext topologySpreadConstraints readinessProbe.timeoutSeconds \
    readinessProbe.failureThreshold";

/// The options that the StatefulSets of the leaders and the followers have separately.
#[derive(PartialEq)]
struct RoleOptions {
    budget: Option<Budget>,
    probe_period: Option<Span>,
    probe_delay: Option<Span>,
}

/// Converts the values of OT-CONTAINER-KIT's Redis Cluster chart to simulation settings.
pub(super) fn convert(mut values: Values<'_>) -> ChartSettings {
    values.assume("the defaults of OT-CONTAINER-KIT's chart and image and of its operator 0.28");
    values.assume("the operator neither generates redis.conf nor repairs the cluster");
    values.result.settings_notes.has_operator = true;
    values.image("redisCluster.image", "redisCluster.tag", "redis", "7.0.15");
    values.ignore(IRRELEVANT);
    values.ignore_under("redisCluster.", IRRELEVANT_FOR_CLUSTER);
    values.require("redisCluster.serviceType", "ClusterIP");
    values.require("redisCluster.maxMemoryPercentOfLimit", "0");
    values.require("initContainer.enabled", "false");

    let has_storage = !values.at("storageSpec").is_null();
    let is_persistent =
        values.flag("redisCluster.persistenceEnabled").unwrap_or(true) && has_storage;
    let keeps_nodes_conf = values.flag("storageSpec.nodeConfVolume").unwrap_or(has_storage);
    if is_persistent && !keeps_nodes_conf {
        values.mark_unrecognised("a data volume without storageSpec.nodeConfVolume");
    }

    let pods = pods(&mut values);
    // `keeps_data` is only cleared for a volume that holds nodes.conf but no dataset.
    let keeps_data = is_persistent || !keeps_nodes_conf;
    values.result.pods = Some(PodOptions { keeps_volume: keeps_nodes_conf, keeps_data, ..pods });
    let lines = conf(&mut values, is_persistent);
    values.finish(&lines)
}

/// Returns the redis.conf lines that are equivalent to the chart's configuration.
fn conf(values: &mut Values<'_>, is_persistent: bool) -> Vec<String> {
    let mut lines = CLUSTER_CONF.map(str::to_owned).to_vec();
    if is_persistent {
        lines.extend(PERSISTENCE_CONF.map(str::to_owned));
    }
    if values.flag("externalConfig.enabled") == Some(true) {
        lines.extend(values.directives("externalConfig.data").unwrap_or_default());
    } else {
        values.ignore("externalConfig.data");
    }

    // The operator applies these with CONFIG SET whenever the cluster is healthy.
    let dynamic = values.list("redisCluster.dynamicConfig");
    if !dynamic.is_empty() {
        values.assume("dynamicConfig also applies while a server restarts");
    }
    for entry in dynamic {
        let Some((name, value)) = entry.as_str().and_then(dynamic_setting) else {
            values.mark_unrecognised("an entry in redisCluster.dynamicConfig");
            continue;
        };
        // CONFIG SET replaces the save points, whereas a file adds to them.
        if name.eq_ignore_ascii_case("save") {
            lines.push("save \"\"".to_owned());
        }
        lines.push(format!("{name} {value}"));
    }
    lines
}

/// Splits an entry of `dynamicConfig` into a name and a value, if it is a single setting.
fn dynamic_setting(entry: &str) -> Option<(&str, &str)> {
    let (name, value) = entry.split_once(' ')?;
    if entry.contains('\n') || name.eq_ignore_ascii_case("include") {
        return None;
    }
    Some((name, value))
}

/// Reads how the operator's pods are replaced. Leaders and followers share one set of options.
fn pods(values: &mut Values<'_>) -> PodOptions {
    let mut pods = PodAction::Delete.defaults();
    pods.readiness = Readiness::Ping;
    pods.is_ordered = values.is_ordered("podManagementPolicy").unwrap_or(true);
    pods.min_ready = values.seconds_at_least("redisCluster.minReadySeconds", 0).unwrap_or_default();

    // The operator's hook has waited for the handover since v0.27.0.
    pods.fails_over = true;

    let liveness = liveness_probe(values, "redisCluster.leader.livenessProbe");
    if liveness == liveness_probe(values, "redisCluster.follower.livenessProbe") {
        pods.liveness = liveness;
    } else {
        values.mark_unrecognised("livenessProbe values that differ between leader and follower");
    }

    let leader = role(values, "redisCluster.leader");
    let follower = role(values, "redisCluster.follower");
    if leader != follower {
        values.mark_unrecognised(
            "pdb or readinessProbe values that differ between leader and follower",
        );
        return pods;
    }
    pods.budget = leader.budget;
    pods.probe_period = leader.probe_period.unwrap_or(pods.probe_period);
    pods.probe_delay = leader.probe_delay.unwrap_or_default();
    pods
}

/// Reads a liveness probe. Unless it has a handler of its own, the operator adds one that has required
/// PONG since v0.23.0. The operator has no startup probe.
fn liveness_probe(values: &mut Values<'_>, path: &str) -> Probe {
    let has = |handler: &str| !is_empty(&values.at(path)[handler]);
    if ["exec", "httpGet", "grpc"].into_iter().any(has) {
        values.ignore(path);
        values.mark_unrecognised(path);
        return Probe::NONE;
    }

    let check = if has("tcpSocket") { ProbeCheck::Tcp } else { ProbeCheck::Pong };
    values.ignore(&format!("{path}.tcpSocket"));
    values.probe(path, Probe { check, ..Probe::NONE })
}

fn role(values: &mut Values<'_>, path: &str) -> RoleOptions {
    let key = |name: &str| format!("{path}.{name}");
    values.ignore_under(&key(""), IRRELEVANT_FOR_ROLES);
    values.require(&key("readinessProbe.successThreshold"), "1");

    // Both limits default to 1, and the operator prefers `maxUnavailable` unless it is deleted.
    let max = values.pod_count(&key("pdb.maxUnavailable")).unwrap_or(PodCount::Pods(1));
    let min = values.pod_count(&key("pdb.minAvailable")).unwrap_or(PodCount::Pods(1));
    let has_max = !values.at(&key("pdb.maxUnavailable")).is_null();
    let budget = if has_max { Budget::MaxUnavailable(max) } else { Budget::MinAvailable(min) };
    let is_enabled = values.flag(&key("pdb.enabled")).unwrap_or(false);

    RoleOptions {
        budget: is_enabled.then_some(budget),
        probe_period: values.seconds_at_least(&key("readinessProbe.periodSeconds"), 1),
        probe_delay: values.seconds_at_least(&key("readinessProbe.initialDelaySeconds"), 0),
    }
}
