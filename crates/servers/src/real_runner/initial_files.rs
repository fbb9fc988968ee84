//! The redis.conf and nodes.conf with which real servers start.

use crate::real::allowlist::is_set_by_the_run;
use sim_engine::world::{Setup, World};
use sim_scenario::plan::{NodePlan, Plan};

/// The initial files of one node.
#[derive(Debug)]
pub(crate) struct InitialFiles {
    /// The redis.conf to write to disk. It omits the directives that are set for each run.
    pub(crate) config: String,
    pub(crate) nodes_conf: Option<String>,
    /// The redis.conf as written in the scenario.
    scenario_config: String,
    /// True if nodes.conf is either absent or just a stub that sets the node's ID.
    pub(crate) has_id_only: bool,
}

impl InitialFiles {
    /// Generates the files of all nodes. A simulated cluster with the given setup provides the
    /// nodes.conf of a pre-formed cluster.
    pub(crate) fn of(plan: &Plan, setup: Setup) -> Vec<InitialFiles> {
        let world: World = World::new(setup);
        let of_node = |(node, NodePlan { config, id, .. }): (_, &NodePlan)| {
            let lines = || config.lines.iter();
            let terminated = |line| format!("{line}\n");
            let nodes_conf = world.nodes_conf(node);
            let stub = |id| {
                format!(
                    "{id} :0@0 myself,master - 0 0 0 connected\nvars currentEpoch 0 lastVoteEpoch 0\n"
                )
            };
            InitialFiles {
                config: lines().filter(|line| !is_set_by_the_run(line)).map(terminated).collect(),
                scenario_config: lines().map(terminated).collect(),
                has_id_only: nodes_conf.is_none(),
                nodes_conf: nodes_conf.or_else(|| id.map(stub)),
            }
        };
        plan.roster.all().zip(&plan.nodes).map(of_node).collect()
    }

    /// Returns the scenario's version of redis.conf, unless CONFIG REWRITE has changed the file.
    pub(crate) fn unchanged_config(&self, on_disk: &str) -> Option<String> {
        (on_disk == self.config).then(|| self.scenario_config.clone())
    }
}
