//! Bitnami's charts `redis-cluster` 13.0.5 and `valkey-cluster` 3.0.25, and their images.

use crate::capture::formats::ChartSettings;
use crate::capture::helm::values::{Values, is_empty, scalar};
use crate::step::{Budget, PodAction, PodCount, PodOptions, Probe, ProbeCheck, Readiness};
use sim_core::Span;

/// The lines of the charts' redis.conf that differ from a server's defaults, or are rewritten.
const DEFAULT_CONF: [&str; 5] = [
    "save 900 1 300 10 60 10000",
    "repl-diskless-sync no",
    "replica-lazy-flush no",
    "lazyfree-lazy-user-flush no",
    "appendonly no",
];

/// The script's own timeout applies, which is a second shorter than that of the pod's spec.
const LIVENESS_PROBE: Probe = Probe {
    check: ProbeCheck::Answers,
    period: Span::secs(5),
    timeout: Span::secs(5),
    failures: 5,
    delay: Span::secs(5),
};
/// The port opens before the load, so this probe only helps by its delay. It is disabled by default.
const STARTUP_PROBE: Probe = Probe {
    check: ProbeCheck::Tcp,
    period: Span::secs(10),
    timeout: Span::secs(5),
    failures: 6,
    delay: Span::secs(300),
};

/// Names, access control, monitoring and the creation of the cluster.
const IRRELEVANT: &str = "global common enabled nameOverride fullnameOverride namespaceOverride \
    clusterDomain commonAnnotations commonLabels diagnosticMode.command diagnosticMode.args \
    image.registry image.pullPolicy image.pullSecrets image.debug networkPolicy serviceAccount rbac \
    podSecurityContext containerSecurityContext podSecurityPolicy usePassword password \
    existingSecret existingSecretPasswordKey usePasswordFile usePasswordFiles tls service \
    serviceBindings persistentVolumeClaimRetentionPolicy volumePermissions updateJob metrics \
    sysctlImage cluster.init cluster.replicas cluster.update cluster.externalAccess.service";
const IRRELEVANT_FOR_VOLUMES: &str =
    "subPath storageClass annotations labels accessModes size matchLabels matchExpressions";
/// The pod table shows the placement. Reports state that every pod can be scheduled.
const IRRELEVANT_FOR_PODS: &str = "automountServiceAccountToken hostAliases containerPorts \
    podLabels podAnnotations priorityClassName resources resourcesPreset schedulerName \
    shareProcessNamespace podAffinityPreset podAntiAffinityPreset nodeAffinityPreset affinity \
    nodeSelector tolerations topologySpreadConstraints extraVolumes startupProbe.path \
    readinessProbe.timeoutSeconds readinessProbe.failureThreshold";

/// The environment variables from which the image's start script edits the server's files.
struct Environment {
    has_aof: bool,
    rdb_policy: String,
    disables_rdb: bool,
    has_dynamic_ips: bool,
}

/// Converts the values of the chart for `server`, which is `redis` or `valkey`.
pub(super) fn convert(mut values: Values<'_>, server: &str) -> ChartSettings {
    let (chart, tag) = if server == "valkey" { ("3.0", "8.1.3") } else { ("13.0", "8.2.1") };
    values.assume(&format!("the defaults of Bitnami's {server}-cluster chart {chart}"));
    values.image("image.repository", "image.tag", server, tag);
    values.ignore(IRRELEVANT);
    values.ignore_under("persistence.", IRRELEVANT_FOR_VOLUMES);
    values.ignore_under(&format!("{server}."), IRRELEVANT_FOR_PODS);
    values.require("diagnosticMode.enabled", "false");
    values.result.is_tls = values.at("tls.enabled").as_bool() == Some(true);
    let size = values.parse("cluster.nodes", |text| text.parse().ok());
    values.result.settings_notes.size = size.map(|size| (size, "cluster.nodes"));

    let environment = environment(&mut values, server);
    values.result.pods = Some(pods(&mut values, server, &environment));
    let lines = conf(&mut values, server, &environment);
    values.finish(&lines)
}

/// Reads the environment variables that make the Bitnami image change the server's configuration.
fn environment(values: &mut Values<'_>, server: &str) -> Environment {
    let mut environment = Environment {
        has_aof: values.parse(&format!("{server}.useAOFPersistence"), boolean).unwrap_or(true),
        rdb_policy: String::new(),
        disables_rdb: false,
        has_dynamic_ips: true,
    };

    let path = format!("{server}.extraEnvVars");
    let prefix = format!("{}_", server.to_uppercase());
    for variable in values.list(&path) {
        let name = variable["name"].as_str().unwrap_or("an entry");
        let value = scalar(&variable["value"]);
        let switch = value.as_deref().and_then(boolean);
        match (name.strip_prefix(&prefix), switch, value) {
            (Some("AOF_ENABLED"), Some(is_on), _) => environment.has_aof = is_on,
            (Some("RDB_POLICY_DISABLED"), Some(is_on), _) => environment.disables_rdb = is_on,
            (Some("CLUSTER_DYNAMIC_IPS"), Some(is_on), _) => environment.has_dynamic_ips = is_on,
            (Some("RDB_POLICY"), _, Some(policy)) => environment.rdb_policy = policy,
            // These do not affect the simulation.
            (Some("IO_THREADS" | "IO_THREADS_DO_READS"), ..) => {}
            _ if matches!(name, "TZ" | "BITNAMI_DEBUG") => {}
            _ => values.mark_unrecognised(&format!("{name} in {path}")),
        }
    }
    environment
}

fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "true" | "1" => Some(true),
        "no" | "false" | "0" => Some(false),
        _ => None,
    }
}

/// Returns the lines of the redis.conf that the Bitnami image generates at startup.
fn conf(values: &mut Values<'_>, server: &str, environment: &Environment) -> Vec<String> {
    let base = values.directives(&format!("{server}.defaultConfigOverride"));
    let mut lines = base.unwrap_or_else(|| DEFAULT_CONF.map(str::to_owned).to_vec());
    let extra = values.directives(&format!("{server}.configmap")).unwrap_or_default();

    // The image rewrites every `appendonly` line, even one in a comment, but never adds one.
    let aof = if environment.has_aof { "appendonly yes" } else { "appendonly no" };
    if extra.iter().any(|line| line.starts_with("appendonly ") && line != aof) {
        values.assume(&format!("the image overrides {server}.configmap with {aof}"));
    }
    lines.extend(extra);
    for line in &mut lines {
        if line.trim_start_matches('#').trim_start().starts_with("appendonly ") {
            *line = aof.to_owned();
        }
    }

    // The image also replaces the password with its own, and appends save points.
    lines.retain(|line| !line.starts_with("requirepass "));
    for point in environment.rdb_policy.split_whitespace() {
        lines.push(format!("save {}", point.replace('#', " ")));
    }
    if environment.disables_rdb && environment.rdb_policy.is_empty() {
        lines.push("save \"\"".to_owned());
    }
    lines
}

/// Reads how the chart's pods are replaced. `server` is the prefix of its keys, such as `redis`.
fn pods(values: &mut Values<'_>, server: &str, environment: &Environment) -> PodOptions {
    let key = |name: &str| format!("{server}.{name}");
    let mut pods = PodAction::Delete.defaults();
    pods.keeps_volume = values.flag("persistence.enabled").unwrap_or(true);
    values.require("persistence.path", &format!("/bitnami/{server}/data"));

    // With external access, each node announces the fixed address of its load balancer.
    let is_external = values.flag("cluster.externalAccess.enabled").unwrap_or(false);
    pods.keeps_address = is_external;
    pods.rewrites_addresses = environment.has_dynamic_ips && !is_external;
    values.require("cluster.externalAccess.hostMode", "false");
    values.require(&key("hostNetwork"), "false");

    pods.budget = budget(values);
    pods.is_ordered = values.is_ordered(&key("podManagementPolicy")).unwrap_or(false);
    values.require(&key("updateStrategy.type"), "RollingUpdate");
    values.require(&key("updateStrategy.rollingUpdate.partition"), "0");
    // The Valkey chart lacks this value.
    if server == "redis" {
        pods.grace =
            values.seconds_at_least(&key("terminationGracePeriodSeconds"), 1).unwrap_or(pods.grace);
    }

    read_probes(values, server, is_external, &mut pods);
    pods
}

/// Sets the probes of `pods` from the chart's values.
fn read_probes(values: &mut Values<'_>, server: &str, is_external: bool, pods: &mut PodOptions) {
    let key = |name: &str| format!("{server}.{name}");

    // A custom probe replaces the chart's, and may check anything.
    let is_enabled = values.flag(&key("readinessProbe.enabled")).unwrap_or(true);
    if is_enabled && is_empty(values.at(&key("customReadinessProbe"))) {
        pods.readiness = if is_external { Readiness::Ping } else { Readiness::ClusterOk };
    }
    pods.probe_period =
        values.seconds_at_least(&key("readinessProbe.periodSeconds"), 1).unwrap_or(Span::secs(5));
    pods.probe_delay = values
        .seconds_at_least(&key("readinessProbe.initialDelaySeconds"), 0)
        .unwrap_or(Span::secs(5));
    values.require(&key("readinessProbe.successThreshold"), "1");

    if values.flag(&key("livenessProbe.enabled")).unwrap_or(true)
        && is_empty(values.at(&key("customLivenessProbe")))
    {
        pods.liveness = values.probe(&key("livenessProbe"), LIVENESS_PROBE);
    }
    if values.flag(&key("startupProbe.enabled")).unwrap_or(false)
        && is_empty(values.at(&key("customStartupProbe")))
    {
        pods.startup = values.probe(&key("startupProbe"), STARTUP_PROBE);
    }

    // The timing of a disabled or replaced probe has no effect.
    for (probe, name) in [(pods.liveness, "livenessProbe"), (pods.startup, "startupProbe")] {
        if !probe.exists() {
            values.ignore(&key(name));
        }
    }
}

fn budget(values: &mut Values<'_>) -> Option<Budget> {
    // The deprecated `podDisruptionBudget` replaces `pdb`. It is not understood, because its own
    // selector decides which pods it covers.
    let is_created = values.flag("pdb.create").unwrap_or(true);
    if !is_created || !is_empty(values.at("podDisruptionBudget")) {
        values.ignore("pdb");
        return None;
    }

    // Kubernetes rejects a budget with both limits, so `minAvailable` is then not understood.
    if let Some(count) = budget_limit(values, "pdb.maxUnavailable") {
        return Some(Budget::MaxUnavailable(count));
    }
    if let Some(count) = budget_limit(values, "pdb.minAvailable") {
        return Some(Budget::MinAvailable(count));
    }
    Some(Budget::ONE_AT_A_TIME)
}

fn budget_limit(values: &mut Values<'_>, path: &str) -> Option<PodCount> {
    let count = values.pod_count(path)?;
    // The template treats the number 0 as unset, but not the string "0".
    if values.at(path).as_i64() == Some(0) {
        return None;
    }
    Some(count)
}
