//! Turns the settings of a cluster into a plan. The scenario loader validates them.

use crate::api::cluster::{Cluster, TIME_LIMIT};
use crate::api::error::ClusterError;
use crate::api::workload::Workload;
use sim_core::{Seed, Span};
use sim_engine::StartState;
use sim_node::config::rewrite;
use sim_scenario::Directive;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;

/// The scenario that the builder's settings override. The loader requires at least one step.
const DEFAULTS: &str = "start = 2020-09-13T12:26:40Z
cluster = { masters = 3, formed = true }
script.steps = ['note started']";

/// A builder for a [`Cluster`], created by [`Cluster::build`].
///
/// ```
/// use redis_cluster_sim::{Cluster, Seed, Span};
///
/// let cluster = Cluster::build(Seed(1))
///     .version("valkey-9.1")
///     .node_timeout(Span::secs(1))
///     .latency(Span::millis(1), Span::millis(5))
///     .set("cluster-require-full-coverage", "no")
///     .option("disk.sync-takes", "5ms")
///     .start()?;
/// assert!(cluster.cluster_info(7000)?.contains("cluster_state:ok"));
/// # Ok::<(), redis_cluster_sim::Error>(())
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct ClusterBuilder {
    seed: Seed,
    overrides: Vec<BuilderOverride>,
    directives: Vec<(String, String)>,
    workloads: Vec<Workload>,
}

/// The value of a scenario key, and the method that set it.
#[derive(Debug, Clone)]
struct BuilderOverride {
    method: &'static str,
    key: String,
    value: String,
}

impl ClusterBuilder {
    pub(super) fn new(seed: Seed) -> ClusterBuilder {
        ClusterBuilder {
            seed,
            overrides: Vec::new(),
            directives: Vec::new(),
            workloads: Vec::new(),
        }
    }

    /// Sets the number of masters. The default is 3.
    pub fn masters(self, masters: u16) -> ClusterBuilder {
        self.with_override("masters", "cluster.masters", masters)
    }

    /// Sets the number of replicas per master. The default is 0.
    pub fn replicas(self, replicas: u16) -> ClusterBuilder {
        self.with_override("replicas", "cluster.replicas-per-master", replicas)
    }

    /// Sets the server version, such as `7.0`, `redis-8.2` or `valkey-9.1`. The default is `6.2.3`,
    /// and `sim versions` lists the others. Any other release uses the nearest model, with a
    /// [warning](Cluster::warnings), but an implausible one such as `valkey-99.0` is an error.
    pub fn version(self, version: &str) -> ClusterBuilder {
        self.with_override("version", "cluster.version", toml::Value::from(version))
    }

    /// Sets `cluster-node-timeout`. The default is 15 seconds.
    pub fn node_timeout(self, timeout: Span) -> ClusterBuilder {
        self.set("cluster-node-timeout", &timeout.as_millis().to_string())
    }

    /// Sets the range of the network's one-way latency. The default is 200 µs to 1 ms.
    pub fn latency(self, min: Span, max: Span) -> ClusterBuilder {
        self.with_override("latency", "network.latency", format!("{min}..{max}"))
    }

    /// Sets a redis.conf directive on every node. It takes precedence over any
    /// [`option`](ClusterBuilder::option). `{port}` in the value stands for the node's port.
    pub fn set(mut self, directive: &str, value: &str) -> ClusterBuilder {
        if directive.eq_ignore_ascii_case("port") {
            return self.with_override("port", "cluster.first-port", value);
        }
        self.directives.push((directive.to_owned(), value.to_owned()));
        self
    }

    /// Adds simulated clients, which start writing once the cluster has started.
    pub fn workload(mut self, workload: Workload) -> ClusterBuilder {
        self.workloads.push(workload);
        self
    }

    /// Sets a scenario key, like `sim run --set KEY=VALUE`. The value is TOML or a bare string.
    /// `sim man scenario` lists the keys.
    ///
    /// | key | value | effect |
    /// |---|---|---|
    /// | `disk.sync-takes` | `5ms` | slows down fsync |
    /// | `cluster.zones` | `['a', 'b', 'c']` | allows steps such as `kill zone a` |
    /// | `node` | `[{ port = 7006 }]` | adds a stopped node that is not a member |
    /// | `cluster.formed` | `false` | leaves all nodes stopped and empty; excludes workloads |
    /// | `limit` | `2h` | sets the timeout of a [step](Cluster::step) |
    pub fn option(self, key: &str, value: &str) -> ClusterBuilder {
        self.with_override("option", key, value)
    }

    /// Starts the nodes and waits until they agree and serve all slots. With the option
    /// `cluster.formed = false`, it starts nothing and returns at once.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid or the cluster never serves all slots.
    pub fn start(self) -> Result<Cluster, ClusterError> {
        Cluster::start_quiescent(self.plan()?)
    }

    fn with_override(
        mut self,
        method: &'static str,
        key: &str,
        value: impl ToString,
    ) -> ClusterBuilder {
        let value = value.to_string();
        self.overrides.push(BuilderOverride { method, key: key.to_owned(), value });
        self
    }

    fn has_option(&self, key: &str) -> bool {
        self.overrides.iter().any(|given| given.key == key)
    }

    /// Loads the default scenario with the builder's workloads and options.
    fn load_scenario(&self) -> Result<Plan, ClusterError> {
        // The loader rejects a workload that the script never starts, so all are declared as started.
        let mut text = format!("limit = '{TIME_LIMIT}'\n{DEFAULTS}\n");
        let mut overrides = Vec::new();
        for workload in &self.workloads {
            let name = toml::Value::from(workload.name.as_str());
            text += &format!("[[workload]]\nname = {name}\nstarted = true\n");
            for (key, value) in &workload.options {
                let key = format!("workload.{name}.{key}");
                overrides.push(BuilderOverride { method: "workload", key, value: value.clone() });
            }
        }
        overrides.extend_from_slice(&self.overrides);

        let pairs: Vec<String> = overrides.iter().map(BuilderOverride::pair).collect();
        sim_scenario::load("the cluster", text.as_bytes(), &pairs)
            .map_err(|rejected| invalid_setting(&rejected, &overrides))
    }

    /// Loads the scenario, and applies the settings that bypass the loader.
    fn plan(&self) -> Result<Plan, ClusterError> {
        let mut plan = self.load_scenario()?;

        // TOML cannot represent every 64-bit seed.
        if !self.has_option("seed") {
            plan.header.seed = self.seed;
        }
        if let Some(formation) = &mut plan.initial_cluster
            && !self.has_option("cluster.start")
        {
            formation.start = StartState::Cold;
        }
        for (planned, workload) in plan.workloads.iter_mut().zip(&self.workloads) {
            planned.started = workload.is_started;
        }

        for node in &mut plan.nodes {
            for (directive, value) in &self.directives {
                let value = value.replace("{port}", &node.config.port.to_string());
                node.config.set(directive, &value)?;
                // Keep the text of the node's config file in step with its settings.
                node.config.lines.extend(rewrite::lines(directive, &value));
            }
        }
        plan.directives
            .extend(self.directives.iter().map(|(name, value)| Directive::new(name, value)));
        Ok(plan)
    }
}

impl BuilderOverride {
    fn pair(&self) -> String {
        format!("{}={}", self.key, self.value)
    }
}

/// Attributes the loader's first error to the method that caused it.
fn invalid_setting(rejected: &Rejected, overrides: &[BuilderOverride]) -> ClusterError {
    let error = rejected.diagnostics.first().expect("a scenario is only rejected for an error");
    let origin = &rejected.source.piece(error.span.start).name;
    match overrides.iter().find(|given| origin.ends_with(&given.pair())) {
        Some(given) if matches!(given.method, "option" | "workload") => {
            ClusterError::invalid(given.method, given.pair(), error)
        }
        Some(given) => ClusterError::invalid(given.method, given.value.trim_matches('"'), error),
        None => ClusterError::invalid("cluster", rejected.source.text(&error.span), error),
    }
}
