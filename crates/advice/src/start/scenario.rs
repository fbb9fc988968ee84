//! Writes a starting state into a scenario file, for tools that store or print their scenarios.

use crate::start::{NodeDirective, StartingState};
use sim_engine::NodeNo;
use sim_scenario::plan::Plan;
use sim_scenario::{Directive, Directives, Located, NodeTable, ScenarioFile};

impl StartingState {
    /// Adds the directives of this state to `file`, from which `plan` was loaded. Broken replication
    /// links are left out.
    pub fn write_directives(&self, file: &mut ScenarioFile, plan: &Plan) {
        let directives = self.directives(plan);
        for NodeDirective { node, name, value } in &directives {
            if plan.nodes[node.index()].config.get(name).as_ref() == Some(value) {
                continue;
            }

            let same =
                directives.iter().filter(|other| other.name == *name && other.value == *value);
            let config = if same.count() == self.nodes.len() {
                &mut file.config
            } else {
                own_config(file, plan, *node)
            };
            config.0.retain(|directive| !directive.is(name));
            config.0.push(Directive::new(*name, value));
        }
    }
}

/// Returns the directives in a member's `[[node]]` table, which is added if necessary.
fn own_config<'a>(file: &'a mut ScenarioFile, plan: &Plan, node: NodeNo) -> &'a mut Directives {
    let address = plan.roster.address(node);
    let ip = address.ip().to_string();
    let is_own = |Located { value: table, .. }: &Located<NodeTable>| match &table.ip {
        Some(other) => other.value == ip && table.port.value == address.port(),
        None => plan.roster.find(&table.port.value.to_string()) == Ok(node),
    };
    if let Some(index) = file.node.iter().position(is_own) {
        return &mut file.node[index].value.config;
    }

    let mut table = NodeTable {
        port: Located::new(address.port()),
        ip: Some(Located::new(ip)),
        member: Some(Located::new(true)),
        ..NodeTable::default()
    };
    // The table replaces the node's settings, including the `nofailover` flag of a listing.
    if plan.nodes[node.index()].config.replica_no_failover {
        table.config.0.push(Directive::new("cluster-replica-no-failover", "yes"));
    }
    let index = file.node.len();
    file.node.push(Located::new(table));
    &mut file.node[index].value.config
}
