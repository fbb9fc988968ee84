//! Checks a whole scenario against the [`Allowlist`] before any process starts.
//!
//! The check is a dry run. It translates addresses in the same way as a real run, but uses
//! placeholder ports.

use crate::real::allowlist::Allowlist;
pub use crate::real_runner::allowed::refusal_at;
use crate::real_runner::allowed::{self, Translation};
use crate::verify::addresses::AddressBook;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::Plan;
use sim_scenario::step::RedisCli;
use sim_store::id::Endpoint;

/// The first placeholder port. If a scenario happens to use a placeholder port, it passes this
/// check but is still rejected at run time.
const FIRST_PORT: u16 = 43_211;

/// Returns the parts of a scenario that must not reach real processes.
pub(super) fn not_allowed(plan: &Plan) -> Vec<Diagnostic> {
    let ports: Vec<u16> = (FIRST_PORT..=u16::MAX).take(plan.nodes.len()).collect();
    let addresses = AddressBook::new(&plan.roster, &ports);
    allowed::not_allowed(plan, &Allowlist::loopback(ports), &addresses)
}

impl Translation for AddressBook {
    fn translate_cli(&self, cli: &RedisCli) -> RedisCli {
        self.redis_cli(cli)
    }

    fn translate_command(&self, words: &[String]) -> Vec<String> {
        self.command(words)
    }

    fn translate_nodes_conf(&self, text: &str) -> String {
        self.nodes_conf(text)
    }
}

/// Returns an error for each address outside the scenario's cluster that simulated nodes would
/// gossip to a real server.
#[must_use]
pub fn foreign_addresses(plan: &Plan) -> Vec<Diagnostic> {
    let allowlist = Allowlist::new(plan.nodes.iter().map(|node| node.address));
    let confs = plan.nodes_confs.iter().filter_map(|conf| {
        let verdict = conf.value.lines().try_for_each(|line| allowlist.nodes_conf_line(line));
        Some(refusal_at(verdict.err()?, conf.span.clone()))
    });
    let announced = plan.nodes.iter().filter(|node| !node.real).find_map(|node| {
        let or = |announced: u16, own: u16| if announced == 0 { own } else { announced };
        let (config, port) = (&node.config, node.address.port());
        let endpoint = Endpoint {
            ip: config.announce_ip,
            port: or(config.announce_port, port),
            cport: or(config.announce_bus_port, port.saturating_add(Endpoint::BUS_PORT_OFFSET)),
            pport: 0,
        };
        let refusal = allowlist.endpoint(endpoint).err()?;
        let announces = |name: &str| name.to_ascii_lowercase().starts_with("cluster-announce-");
        let origin = plan.directives.iter().find(|directive| announces(&directive.name.value))?;
        Some(refusal_at(refusal, origin.name.span.clone()))
    });
    announced.into_iter().chain(confs).collect()
}
