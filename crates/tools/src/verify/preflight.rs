//! Checks a whole scenario against the [`Allowlist`] before any process starts.
//!
//! The check is a dry run. It translates addresses in the same way as a real run, but uses
//! placeholder ports.

use std::collections::BTreeMap;

use crate::real::allowlist::{Allowlist, CliInput, NotAllowed, is_set_by_the_run};
use crate::verify::addresses::AddressBook;
use sim_engine::network::NodeNo;
use sim_node::config::rewrite;
use sim_runner::runner::interpreter::resolve;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::file::Directive;
use sim_scenario::inquiry::ClientQuery;
use sim_scenario::plan::{Plan, PlannedStep, defined_name};
use sim_scenario::source::ByteSpan;
use sim_scenario::step::{CliRunMode, Command, RedisCli, Step};
use sim_scenario::template::BoundValue;
use sim_store::id::Endpoint;

/// The first placeholder port. If a scenario happens to use a placeholder port, it passes this
/// check but is still rejected at run time.
const FIRST_PORT: u16 = 43_211;

/// Returns the parts of a scenario that must not reach real processes.
pub(super) fn not_allowed(plan: &Plan) -> Vec<Diagnostic> {
    let ports: Vec<u16> = (FIRST_PORT..=u16::MAX).take(plan.nodes.len()).collect();
    let mut run = DryRun {
        plan,
        addresses: AddressBook::new(&plan.roster, &ports),
        allowlist: Allowlist::loopback(ports),
        names: BTreeMap::new(),
        found: Vec::new(),
    };
    run.config();
    run.nodes_confs();
    plan.steps.iter().for_each(|planned| run.step(planned));
    run.found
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

/// Converts a refusal into a diagnostic at `span`.
#[must_use]
pub fn refusal_at(refusal: NotAllowed, span: ByteSpan) -> Diagnostic {
    Diagnostic::new(refusal.to_string(), span, refusal.reason)
}

struct DryRun<'a> {
    plan: &'a Plan,
    addresses: AddressBook,
    allowlist: Allowlist,
    /// The names that `let` has bound so far, with example values.
    names: BTreeMap<String, BoundValue>,
    found: Vec<Diagnostic>,
}

impl DryRun<'_> {
    fn report(&mut self, verdict: Result<(), NotAllowed>, span: &ByteSpan) {
        self.found.extend(verdict.err().map(|refusal| refusal_at(refusal, span.clone())));
    }

    fn config(&mut self) {
        for node in &self.plan.nodes {
            for line in node.config.lines.iter().filter(|line| !is_set_by_the_run(line)) {
                let Err(refusal) = self.allowlist.config_line(line) else { continue };
                let port = node.address.port().to_string();
                let is_origin = |Directive { name, value }: &&Directive| {
                    rewrite::lines(&name.value, &value.value.replace("{port}", &port))
                        .contains(line)
                };
                let origin = self.plan.directives.iter().find(is_origin);
                self.report(Err(refusal), &origin.map_or(0..0, |it| it.name.span.clone()));
            }
        }
    }

    fn nodes_confs(&mut self) {
        for conf in &self.plan.nodes_confs {
            let text = self.addresses.nodes_conf(&conf.value);
            let verdict = text.lines().try_for_each(|line| self.allowlist.nodes_conf_line(line));
            self.report(verdict, &conf.span);
        }
    }

    fn step(&mut self, planned: &PlannedStep) {
        let resolved = planned.has_names.then(|| self.with_examples(planned)).flatten();
        match &resolved.as_ref().unwrap_or(planned).step {
            Step::Command(Command::RedisCli(cli)) => self.redis_cli(cli, &planned.span),
            Step::Send(inquiry)
            | Step::ExpectReply(inquiry)
            | Step::WaitReply(inquiry, _)
            | Step::Listen(inquiry) => self.report(self.inquiry(inquiry), &planned.span),
            _ => {}
        }
        self.names.extend(defined_name(&planned.step));
    }

    /// Replaces each `{name}` in a step and its input lines with an example value. The real value
    /// is checked when it is sent.
    fn with_examples(&self, planned: &PlannedStep) -> Option<PlannedStep> {
        let example = |node| ("0".repeat(40).parse().ok(), self.plan.roster.address(node).port());
        resolve(self.plan, planned, &self.names, &example).ok()
    }

    fn redis_cli(&mut self, cli: &RedisCli, span: &ByteSpan) {
        // A bare Redis command is routed to a node at run time, so check it against an arbitrary
        // node.
        let is_direct = matches!(cli.manner, CliRunMode::Direct(_));
        let connected = is_direct.then(|| cli.connected_to(self.plan.roster.address(NodeNo(0))));
        let cli = self.addresses.redis_cli(connected.as_ref().unwrap_or(cli));
        let input = self.allowlist.cli_arguments(&cli.words).unwrap_or_else(|refusal| {
            self.report(Err(refusal), span);
            // Keep checking the input lines, so that all errors are reported at once.
            if cli.is_session() { CliInput::Commands } else { CliInput::Data }
        });
        for typed in &cli.typed {
            self.report(self.allowlist.cli_input(input, &typed.text), &typed.span);
        }
    }

    fn inquiry(&self, inquiry: &ClientQuery) -> Result<(), NotAllowed> {
        let command = |n| self.addresses.command(&inquiry.command_at(n).collect::<Vec<_>>());
        let (first, second) = (command(0), command(1));
        let is_unrestricted = first.first() == second.first()
            && first.first().is_some_and(|name| Allowlist::is_unrestricted(name.as_bytes()));
        // Check every repetition, because `{n}` could expand to a port number.
        let times = if is_unrestricted || first == second { 1 } else { inquiry.times };
        (0..times).try_for_each(|n| self.allowlist.command(&command(n)))
    }
}
