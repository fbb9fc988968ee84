//! Finds the parts of a scenario that cannot run on real servers, before any process starts.

use std::net::SocketAddr;

use crate::process::allowlist::Allowlist;
use crate::process::lockstep::unsupported_reason;
use crate::process::ports::BUS_OFFSET;
use crate::virtual_time::Servers;
use crate::virtual_time::allowlist_check::{
    Untranslated, disallowed_input, in_file_order, too_many_nodes, unsupported_error,
};
use sim_engine::Fault;
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{NodePlan, Plan, PlannedStep, ServerChoice};
use sim_scenario::step::Step;

/// Checks that a plan can run on these servers.
///
/// # Errors
/// Returns an error, in file order, for each part that is unsupported or not allowed.
pub fn preflight(plan: &Plan, servers: &Servers) -> Result<(), Vec<Diagnostic>> {
    let mut errors = Vec::new();
    if let Some(error) = too_many_nodes(plan) {
        errors.push(error);
    } else {
        errors.extend(disallowed_input(plan, &Allowlist::new(addresses(plan)), &Untranslated));
        for node in &plan.nodes {
            errors.extend(missing_program(plan, node, servers));
            errors.extend(unsupported_address(plan, node));
            errors.extend(check_announce_directives(plan, node));
        }
    }

    errors.extend(plan.steps.iter().filter_map(|planned| unsupported_step(planned, servers)));

    for key in &plan.model_keys {
        let label = match key.value {
            "real" => "this key is for `sim serve`; with `--server`, all nodes are real",
            "data" => "a real server has only the data that the script writes",
            "recording" => "a recorded session can only be replayed on simulated nodes",
            _ => "this key changes the model; to change a real server, patch its source",
        };
        errors.push(unsupported_error(key.value, key.span.clone(), label));
    }

    if errors.is_empty() { Ok(()) } else { Err(in_file_order(errors)) }
}

/// Returns every address that a node has at some point in the run.
pub(super) fn addresses(plan: &Plan) -> impl Iterator<Item = SocketAddr> {
    let later = plan.steps.iter().flat_map(|planned| planned.step.moves()).map(|(_, to)| to);
    plan.nodes.iter().map(|node| node.address).chain(later)
}

/// Returns an error if a node selects a program that is not on the command line.
fn missing_program(plan: &Plan, node: &NodePlan, servers: &Servers) -> Option<Diagnostic> {
    let choice = node.server.as_ref()?;
    if servers.selected_program(plan, node).is_some() {
        return None;
    }

    Some(match &choice.value {
        ServerChoice::Version(_) => no_matching_program(plan.server_version(node)?, &choice.span),
        ServerChoice::Label(label) => {
            let message = format!("no program has the label `{label}`");
            Diagnostic::new(message, choice.span.clone(), "not on the command line")
                .hint(format!("add `--server {label}=PATH`"))
        }
    })
}

fn unsupported_address(plan: &Plan, node: &NodePlan) -> Option<Diagnostic> {
    if node.address.is_ipv4() {
        return None;
    }
    let message = format!("the address {} is not supported on real servers", node.address);
    let offset = plan.source.file().text.find(&node.address.ip().to_string()).unwrap_or(0);
    Some(Diagnostic::new(message, offset..offset, "expected an IPv4 address"))
}

/// Returns an error for each directive that gives a node another IP or port. The run drops these
/// directives, which is only harmless if they state the node's actual address.
fn check_announce_directives(plan: &Plan, node: &NodePlan) -> Vec<Diagnostic> {
    let port = node.address.port();
    let bus_port = port.saturating_add(BUS_OFFSET);

    let mut errors = Vec::new();
    for line in &node.config.lines {
        let (name, value) = line.split_once(' ').unwrap_or((line, ""));
        let actual = match name.to_ascii_lowercase().as_str() {
            "cluster-announce-ip" => node.address.ip().to_string(),
            "cluster-announce-port" => port.to_string(),
            "cluster-announce-bus-port" | "cluster-port" => bus_port.to_string(),
            _ => continue,
        };

        let value = value.trim_matches('"');
        let is_unset = matches!(value, "" | "0");
        if !is_unset && value != actual {
            let whole_file = 0..0;
            let span = directive_span(plan, name).unwrap_or(whole_file);
            errors.push(unsupported_error(
                name,
                span,
                "a real server uses and announces its own address",
            ));
        }
    }
    errors
}

fn directive_span(plan: &Plan, name: &str) -> Option<ByteSpan> {
    let directive =
        plan.directives.iter().find(|directive| directive.name.value.eq_ignore_ascii_case(name))?;
    Some(directive.name.span.clone())
}

fn no_matching_program(name: &str, span: &ByteSpan) -> Diagnostic {
    let message = format!("no program matches the version `{name}`");
    Diagnostic::new(message, span.clone(), "no `--server` has this version")
        .hint(format!("add `--server {name}=PATH`"))
}

/// Returns an error if a step cannot run on these servers.
fn unsupported_step(planned: &PlannedStep, servers: &Servers) -> Option<Diagnostic> {
    let text = &planned.text;
    let span = planned.span.clone();

    match &planned.step {
        Step::Upgrade(..) => match servers.for_upgrade(planned) {
            Some(_) => None,
            None => Some(no_matching_program(planned.upgrade_version()?, &span)),
        },
        Step::Pods(pods) if pods.options.loading.0 > 0 => Some(unsupported_error(
            "loading",
            span,
            "a real server's loading time depends on its data",
        )),
        Step::Pods(pods) if pods.options.rewrites_addresses || !pods.options.keeps_data => {
            let reason = "a real server's nodes.conf cannot be edited or kept separately";
            Some(unsupported_error(text, span, reason))
        }
        Step::RestartAt(node, to) => {
            let reason = unsupported_reason(&Fault::Move(*node, *to))?;
            Some(unsupported_error(text, span, reason))
        }
        step => {
            let reason = step.faults().iter().find_map(unsupported_reason)?;
            // Quote the whole step, because the verb alone may be supported, as `power-off` is
            // without a crash point.
            Some(unsupported_error(text, span, reason))
        }
    }
}
