//! Finds the parts of a scenario that cannot run on real servers, before any process starts.

use std::net::SocketAddr;

use crate::real::allowlist::Allowlist;
use crate::real::lockstep::unsupported;
use crate::real::ports::BUS_OFFSET;
use crate::real_runner::Servers;
use crate::real_runner::allowed::{
    Untranslated, in_file_order, not_allowed, refused, too_many_nodes,
};
use sim_engine::invariants::Invariant;
use sim_engine::world::Fault;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::file::Directive;
use sim_scenario::plan::{NodePlan, Plan, PlannedStep, ServerChoice};
use sim_scenario::source::ByteSpan;
use sim_scenario::step::Step;
use sim_store::rules::Version;

/// Checks that a plan can run on these servers.
///
/// # Errors
/// Returns an error, in file order, for each part that is unsupported or not allowed.
pub fn preflight(plan: &Plan, servers: &Servers) -> Result<(), Vec<Diagnostic>> {
    let mut found: Vec<Diagnostic> = too_many_nodes(plan).into_iter().collect();
    if found.is_empty() {
        found = not_allowed(plan, &Allowlist::new(addresses(plan)), &Untranslated);
        found.extend(plan.nodes.iter().flat_map(|node| of_node(plan, node, servers)));
    }
    found.extend(plan.steps.iter().filter_map(|planned| of_step(planned, servers)));
    found.extend(plan.model_keys.iter().map(|key| {
        let label = match key.value {
            "real" => "this key is for `sim serve`; with `--server`, all nodes are real",
            "recording" => "a recorded session can only be replayed on simulated nodes",
            _ => "this key changes the model; to change a real server, patch its source",
        };
        refused(key.value, key.span.clone(), label)
    }));
    if found.is_empty() { Ok(()) } else { Err(in_file_order(found)) }
}

/// Returns every address that a node has at some point in the run.
pub(super) fn addresses(plan: &Plan) -> impl Iterator<Item = SocketAddr> {
    let later = plan.steps.iter().flat_map(|planned| planned.step.moves()).map(|(_, to)| to);
    plan.nodes.iter().map(|node| node.address).chain(later)
}

fn of_node(plan: &Plan, node: &NodePlan, servers: &Servers) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    if let Some(choice) = node.server.as_ref().filter(|it| servers.chosen(&it.value).is_none()) {
        found.push(match &choice.value {
            ServerChoice::Version(version) => no_program_of(*version, &choice.span),
            ServerChoice::Label(label) => {
                let message = format!("no program has the label `{label}`");
                Diagnostic::new(message, choice.span.clone(), "not on the command line")
                    .hint(format!("add `--server {label}=PATH`"))
            }
        });
    }
    if node.address.is_ipv6() {
        let message = format!("the address {} is not supported on real servers", node.address);
        let at = plan.source.file().text.find(&node.address.ip().to_string()).unwrap_or(0);
        found.push(Diagnostic::new(message, at..at, "expected an IPv4 address"));
    }
    // The run drops these directives, which is only harmless if they state the node's own address.
    let (ip, port) = (node.address.ip().to_string(), node.address.port());
    let bus_port = port.saturating_add(BUS_OFFSET).to_string();
    for line in &node.config.lines {
        let (name, value) = line.split_once(' ').unwrap_or((line, ""));
        let own = match name.to_ascii_lowercase().as_str() {
            "cluster-announce-ip" => ip.clone(),
            "cluster-announce-port" => port.to_string(),
            "cluster-announce-bus-port" | "cluster-port" => bus_port.clone(),
            _ => continue,
        };
        if !["", "0", &own].contains(&value.trim_matches('"')) {
            let is_origin = |it: &&Directive| it.name.value.eq_ignore_ascii_case(name);
            let span =
                plan.directives.iter().find(is_origin).map_or(0..0, |it| it.name.span.clone());
            found.push(refused(name, span, "a real server uses and announces its own address"));
        }
    }
    found
}

fn no_program_of(version: Version, span: &ByteSpan) -> Diagnostic {
    let name = version.name();
    let message = format!("no program matches the version `{name}`");
    Diagnostic::new(message, span.clone(), "no `--server` has this version")
        .hint(format!("add `--server {name}=PATH`"))
}

fn of_step(planned: &PlannedStep, servers: &Servers) -> Option<Diagnostic> {
    let refuse = |what: &str, label| Some(refused(what, planned.span.clone(), label));
    match &planned.step {
        Step::ExpectInvariants(which) if which.iter().all(|it| it.property().is_none()) => {
            let refusal =
                refuse(&planned.text, "this needs the internal state of simulated nodes")?;
            let names = Invariant::PROPERTIES.map(Invariant::name).join(", ");
            Some(refusal.hint(format!("real servers can be checked for {names}, and their views")))
        }
        Step::Upgrade(_, version) => {
            servers.of_version(*version).is_none().then(|| no_program_of(*version, &planned.span))
        }
        Step::Pods(pods) if pods.options.loading.0 > 0 => {
            refuse("loading", "a real server's loading time depends on its data")
        }
        Step::Pods(pods) if pods.options.rewrites_addresses || !pods.options.keeps_data => {
            refuse(&planned.text, "a real server's nodes.conf cannot be edited or kept separately")
        }
        Step::RestartAt(node, to) => refuse(&planned.text, unsupported(&Fault::Move(*node, *to))?),
        // The verb alone may be supported, as `power-off` is without a crash point.
        step => refuse(&planned.text, step.faults().iter().find_map(unsupported)?),
    }
}
