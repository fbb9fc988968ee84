//! Brings the replication links of a trial into the state that INFO shows.
//!
//! The loader has given the nodes all other facts. An unknown link is simulated as up.
//!
//! *Architecture invariant:* the state is set up with directives and steps only, so a scenario file
//! can express it.

use std::cmp::Reverse;
use std::net::SocketAddr;

use sim_analysis::trial;
use sim_core::{Seed, SharedSort, Span};
use sim_engine::Fault;
use sim_node::SyncFailure;
use sim_scenario::argv;
use sim_scenario::capture::CredentialError;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::listing::{Disconnection, Link, LinkAge, ListedCluster};
use sim_scenario::plan::{Plan, ScriptBuilder};
use sim_scenario::step::{RedisCli, Step};

/// The greatest simulated age of a link, which is far beyond any useful validity of a replica.
const AGE_MAX_SECS: u64 = 30 * 24 * 3_600;

/// The evidence about the running nodes of a cluster.
#[derive(Debug, Clone)]
pub(crate) struct StartingState {
    pub(crate) nodes: Vec<StartingNode>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct StartingNode {
    pub(crate) address: SocketAddr,
    /// `None` unless the node replicates a running master.
    pub(crate) link: Option<Link>,
}

/// Returns true if some slots of `cluster` are not served at the end of a trial's warm-up on `plan`.
///
/// # Errors
/// Fails if `plan` cannot run a trial.
pub fn is_down_at_start(cluster: &ListedCluster, plan: Plan) -> Result<bool, Box<Rejected>> {
    let mut script = StartingState::of(cluster, None).begin_trial(plan);
    trial::mark_fault(&mut script);
    script.push(Step::wait(Span::secs(1)));
    let (run, _) = trial::run(&script.finish()?, Seed(1));
    Ok(!run.started_healthy)
}

impl StartingState {
    /// Collects the evidence. A credential error applies to the links that INFO does not show.
    pub(crate) fn of(cluster: &ListedCluster, error: Option<CredentialError>) -> StartingState {
        let mut nodes = Vec::new();
        for node in cluster.nodes.iter().filter(|node| node.is_up) {
            let mut link = Link::of(node, cluster);
            if link == Some(Link::Unknown) && error.is_some() {
                link = Some(Link::Down(Disconnection::NEVER_SYNCED));
            }
            nodes.push(StartingNode { address: node.address, link });
        }
        StartingState { nodes }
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

    /// Begins a trial on `plan`, and brings its nodes into this state.
    pub(crate) fn begin_trial(&self, mut plan: Plan) -> ScriptBuilder {
        for (address, _) in self.disconnected().filter(|(_, link)| link.starts_unsynced()) {
            let Some(node) = plan.roster.at(address) else { continue };
            let config = &mut plan.nodes[node.index()].config;
            config
                .set("masterauth", SyncFailure::HELD_DOWN_PASSWORD)
                .expect("every version has this directive");
            config.edit("masterauth", SyncFailure::HELD_DOWN_PASSWORD);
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

/// Breaks a replica's link, so that it stays down even after a restart.
fn disconnect(script: &mut ScriptBuilder, replica: SocketAddr, age: LinkAge) {
    let Some(node) = script.plan.roster.at(replica) else { return };
    script.push(RedisCli::for_address(
        replica,
        argv!["config", "set", "masterauth", SyncFailure::HELD_DOWN_PASSWORD],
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
