//! Builds the cluster from which `sim whatif`, `sim diagnose` and `sim fuzz` start.
//!
//! A listing gives the topology, and a `StartingState` adds the evidence from INFO and the
//! settings. Each fact is either observed or unknown. An unknown link is simulated as up, and an
//! unknown AOF follows the settings.
//!
//! *Architecture invariant:* the state is set up with directives and steps only, so a scenario file
//! can express it.

mod credentials;
mod link;
mod scenario;

pub use credentials::{CredentialError, Credentials};
pub(crate) use link::{Disconnection, Link, LinkAge};

use std::cmp::Reverse;
use std::net::SocketAddr;

use crate::trial;
use sim_core::{Seed, SharedSort, Span};
use sim_engine::{Fault, NodeNo};
use sim_node::config::Config;
use sim_scenario::argv;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::ListedCluster;
use sim_scenario::plan::{Plan, ScriptBuilder};
use sim_scenario::step::{RedisCli, Step};

/// A `masterauth` that the simulated masters reject. It keeps a replication link down without
/// affecting the cluster bus.
const REJECTED_PASSWORD: &str = "link-is-down";
/// The greatest simulated age of a link, which is far beyond any useful validity of a replica.
const AGE_MAX_SECS: u64 = 30 * 24 * 3_600;

/// The evidence about the running nodes of a cluster.
#[derive(Debug, Clone)]
pub struct StartingState {
    pub(crate) nodes: Vec<StartingNode>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct StartingNode {
    pub(crate) address: SocketAddr,
    /// `None` unless the node replicates a running master.
    pub(crate) link: Option<Link>,
    /// `None` if the settings decide.
    pub(crate) has_aof: Option<bool>,
}

/// A directive that one node has in addition to the shared settings.
struct NodeDirective {
    node: NodeNo,
    name: &'static str,
    value: String,
}

impl StartingState {
    /// Collects the evidence that scenario overrides do not replace.
    #[must_use]
    pub fn with_overrides(
        cluster: &ListedCluster,
        error: Option<CredentialError>,
        overrides: &[String],
    ) -> StartingState {
        let mut state = StartingState::of(cluster, error);
        state.apply_overrides(overrides);
        state
    }

    /// Collects the evidence. A credential error applies to the links that INFO does not show.
    pub(crate) fn of(cluster: &ListedCluster, error: Option<CredentialError>) -> StartingState {
        let mut nodes = Vec::new();
        for node in cluster.nodes.iter().filter(|node| node.is_up) {
            let mut link = Link::of(node, cluster);
            if link == Some(Link::Unknown) && error.is_some() {
                link = Some(Link::Down(Disconnection::NEVER_SYNCED));
            }
            let has_aof = node.facts.info.as_ref().and_then(|info| info.is_aof_enabled);
            nodes.push(StartingNode { address: node.address, link, has_aof });
        }
        StartingState { nodes }
    }

    /// Drops the observations that scenario overrides such as `config.appendonly=no` replace.
    pub(crate) fn apply_overrides(&mut self, overrides: &[String]) {
        for text in overrides.iter().filter(|text| text.to_lowercase().contains("appendonly")) {
            let port = port_of_override(text);
            for node in &mut self.nodes {
                if port.is_none_or(|port| port == node.address.port()) {
                    node.has_aof = None;
                }
            }
        }
    }

    pub(crate) fn link(&self, address: SocketAddr) -> Option<Link> {
        self.nodes.iter().find(|node| node.address == address)?.link
    }

    pub(crate) fn disconnection(&self, address: SocketAddr) -> Option<Disconnection> {
        self.link(address)?.disconnection()
    }

    /// Returns the replicas whose link is down although their master is running.
    pub(crate) fn disconnected(&self) -> impl Iterator<Item = (SocketAddr, Disconnection)> {
        self.nodes.iter().filter_map(|node| Some((node.address, node.link?.disconnection()?)))
    }

    /// Returns the addresses of the replicas whose link is down although their master is running.
    #[must_use]
    pub fn disconnected_replicas(&self) -> Vec<SocketAddr> {
        self.disconnected().map(|(address, _)| address).collect()
    }

    /// Returns true if some slots are not served at the end of a trial's warm-up on `plan`.
    ///
    /// # Errors
    /// Fails if `plan` cannot run a trial.
    pub fn is_unavailable(&self, plan: Plan) -> Result<bool, Box<Rejected>> {
        let mut script = self.begin_trial(plan);
        trial::mark_fault(&mut script);
        trial::finish(&mut script, Span::secs(1));
        let (run, _) = trial::run(&script.finish()?, Seed(1));
        Ok(!run.started_healthy)
    }

    /// Returns the directives for the state of the nodes of `plan`, apart from their links.
    fn directives(&self, plan: &Plan) -> Vec<NodeDirective> {
        let mut directives = Vec::new();
        for listed in &self.nodes {
            if let Some(has_aof) = listed.has_aof
                && let Some(node) = plan.roster.at(listed.address)
            {
                let value = if has_aof { "yes" } else { "no" }.to_owned();
                directives.push(NodeDirective { node, name: "appendonly", value });
            }
        }
        for node in pinned_replicas(plan) {
            let value = plan.nodes.len().to_string();
            directives.push(NodeDirective { node, name: "cluster-migration-barrier", value });
        }
        directives
    }

    /// Begins a trial on `plan`, and brings its nodes into this state.
    pub(crate) fn begin_trial(&self, mut plan: Plan) -> ScriptBuilder {
        for NodeDirective { node, name, value } in self.directives(&plan) {
            configure(&mut plan.nodes[node.index()].config, name, &value);
        }
        for (address, _) in self.disconnected().filter(|(_, link)| link.starts_unsynced()) {
            let Some(node) = plan.roster.at(address) else { continue };
            configure(&mut plan.nodes[node.index()].config, "masterauth", REJECTED_PASSWORD);
        }

        // An empty replica loses its link before the trial writes its keys.
        let mut script = ScriptBuilder::new(plan);
        let mut stale = Vec::new();
        for (address, link) in self.disconnected() {
            if !link.is_empty {
                stale.push((address, link));
            } else if !link.starts_unsynced() {
                disconnect(&mut script, address, link.age);
            }
        }
        trial::begin(&mut script);

        // The replica that is furthest behind goes first, so that elections rank it last.
        stale.shared_sort_by_key(|(_, link)| (link.offset, Reverse(link.age)));
        for (address, link) in &stale {
            disconnect(&mut script, *address, link.age);
            script.push(Step::wait(Span::millis(100)));
        }
        if !stale.is_empty() {
            // The masters accept writes that these replicas miss.
            script.push(Step::wait(Span::secs(1)));
        }
        script
    }
}

/// Returns the replicas that must not migrate to a master without a replica. None has done so in the
/// real cluster, but one would during the warm-up.
fn pinned_replicas(plan: &Plan) -> Vec<NodeNo> {
    if plan.masters.iter().all(|master| master.slots.is_empty() || !master.replicas.is_empty()) {
        return Vec::new();
    }
    let donors = plan.masters.iter().filter(|master| master.replicas.len() > 1);
    donors.flat_map(|master| master.replicas.iter().copied()).collect()
}

/// Sets a directive both in memory and in redis.conf.
fn configure(config: &mut Config, name: &str, value: &str) {
    config.set(name, value).expect("every version has these directives");
    config.edit(name, value);
}

/// Returns the port in an override such as `node.7000.config.appendonly=no`.
fn port_of_override(text: &str) -> Option<u16> {
    text.trim().strip_prefix("node.")?.split(['.', '=']).next()?.parse().ok()
}

/// Breaks a replica's link, so that it stays down even after a restart.
fn disconnect(script: &mut ScriptBuilder, replica: SocketAddr, age: LinkAge) {
    let Some(node) = script.plan.roster.at(replica) else { return };
    script.push(RedisCli::for_address(
        replica,
        argv!["config", "set", "masterauth", REJECTED_PASSWORD],
    ));
    script.push(RedisCli::for_address(replica, argv!["config", "rewrite"]));
    script.push(RedisCli::for_address(replica, argv!["client", "kill", "type", "master"]));

    // A replica measures the age of its data on its own clock (§8.2.2), so a jump has the same
    // effect on elections as simulating the whole time.
    let seconds = match age {
        LinkAge::Seconds(seconds) => seconds.min(AGE_MAX_SECS),
        LinkAge::Unknown | LinkAge::NeverUp => AGE_MAX_SECS,
    };
    if seconds > 0 {
        script.push(Fault::ClockJump(node, Span::secs(seconds).as_micros() as i64));
    }
}
