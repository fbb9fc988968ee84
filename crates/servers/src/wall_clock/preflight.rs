//! Checks a whole scenario against the [`Allowlist`] before any process starts.
//!
//! The check is a dry run. It translates addresses in the same way as a real run, but uses
//! placeholder ports.

use crate::process::allowlist::Allowlist;
pub use crate::virtual_time::allowlist_check::not_allowed_error;
use crate::virtual_time::allowlist_check::{self, AddressTranslation};
use crate::wall_clock::addresses::AddressMap;
use sim_core::Endpoint;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{NodePlan, Plan};
use sim_scenario::step::RedisCli;

/// The first placeholder port. If a scenario happens to use a placeholder port, it passes this
/// check but is still rejected at run time.
const FIRST_PORT: u16 = 43_211;

/// Returns the parts of a scenario that must not reach real processes.
pub(crate) fn disallowed_input(plan: &Plan) -> Vec<Diagnostic> {
    let ports: Vec<u16> = (FIRST_PORT..=u16::MAX).take(plan.nodes.len()).collect();
    let addresses = AddressMap::new(&plan.roster, &ports);
    allowlist_check::disallowed_input(plan, &Allowlist::loopback(ports), &addresses)
}

impl AddressTranslation for AddressMap {
    fn translate_cli(&self, cli: &RedisCli) -> RedisCli {
        self.redis_cli_to_real(cli)
    }

    fn translate_command(&self, words: &[String]) -> Vec<String> {
        self.command_to_real(words)
    }

    fn translate_nodes_conf(&self, text: &str) -> String {
        self.nodes_conf(text)
    }
}

/// Returns an error for each address outside the scenario's cluster that simulated nodes would
/// gossip to a real server.
#[must_use]
pub fn check_external_addresses(plan: &Plan) -> Vec<Diagnostic> {
    let allowlist = Allowlist::new(plan.nodes.iter().map(|node| node.address));

    let mut errors = Vec::new();
    errors.extend(check_announced_addresses(plan, &allowlist));
    for conf in &plan.nodes_confs {
        let verdict = conf.value.lines().try_for_each(|line| allowlist.check_nodes_conf_line(line));
        if let Err(refusal) = verdict {
            errors.push(not_allowed_error(refusal, conf.span.clone()));
        }
    }
    errors
}

/// Returns an error for the first simulated node that announces an address outside the cluster.
fn check_announced_addresses(plan: &Plan, allowlist: &Allowlist) -> Option<Diagnostic> {
    let mut simulated = plan.nodes.iter().filter(|node| !node.real);
    let refusal =
        simulated.find_map(|node| allowlist.check_endpoint(announced_endpoint(node)).err())?;

    let mut names = plan.directives.iter().map(|directive| &directive.name);
    let origin =
        names.find(|name| name.value.to_ascii_lowercase().starts_with("cluster-announce-"))?;
    Some(not_allowed_error(refusal, origin.span.clone()))
}

fn announced_endpoint(node: &NodePlan) -> Endpoint {
    let port = match node.config.announce_port {
        0 => node.address.port(),
        announced => announced,
    };
    let cport = match node.config.announce_bus_port {
        0 => node.address.port().saturating_add(Endpoint::BUS_PORT_OFFSET),
        announced => announced,
    };
    Endpoint { ip: node.config.announce_ip, port, cport, pport: 0 }
}
