//! Checks a whole scenario against the [`Allowlist`] before any process starts.

use std::collections::BTreeMap;

use crate::real::allowlist::{Allowlist, CliInput, NotAllowed, is_set_by_the_run};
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

/// The largest cluster to run on real servers. Starting more would overload a typical machine.
const NODES_MAX: usize = 100;

/// Rewrites a scenario's addresses to those of its real servers. By default, they are the same.
pub(crate) trait Translation {
    fn translate_cli(&self, cli: &RedisCli) -> RedisCli {
        cli.clone()
    }
    fn translate_command(&self, words: &[String]) -> Vec<String> {
        words.to_vec()
    }
    fn translate_nodes_conf(&self, text: &str) -> String {
        text.to_owned()
    }
}

/// On virtual time, the servers have the scenario's addresses.
#[cfg(target_os = "linux")]
pub(super) struct Untranslated;

#[cfg(target_os = "linux")]
impl Translation for Untranslated {}

/// Returns the parts of a scenario that must not reach real processes.
pub(crate) fn not_allowed(
    plan: &Plan,
    allowlist: &Allowlist,
    addresses: &dyn Translation,
) -> Vec<Diagnostic> {
    let mut run = DryRun { plan, addresses, allowlist, names: BTreeMap::new(), found: Vec::new() };
    run.config();
    run.nodes_confs();
    plan.steps.iter().for_each(|planned| run.step(planned));
    run.found
}

pub(crate) fn too_many_nodes(plan: &Plan) -> Option<Diagnostic> {
    (plan.nodes.len() > NODES_MAX).then(|| {
        let message = format!("too many nodes for real servers: {}", plan.nodes.len());
        Diagnostic::new(message, 0..0, format!("expected at most {NODES_MAX} nodes"))
    })
}

pub(crate) fn refused(what: &str, span: ByteSpan, label: &str) -> Diagnostic {
    Diagnostic::new(format!("`{what}` is not supported on real servers"), span, label)
}

/// Sorts errors, and reports each source span only once, even if the step is repeated or several
/// nodes share the directive.
pub(crate) fn in_file_order(mut found: Vec<Diagnostic>) -> Vec<Diagnostic> {
    found.sort_by_key(|diagnostic| diagnostic.span.start);
    found.dedup_by(|later, first| later.span == first.span && !first.span.is_empty());
    found
}

/// Converts a refusal into a diagnostic at `span`.
#[must_use]
pub fn refusal_at(refusal: NotAllowed, span: ByteSpan) -> Diagnostic {
    Diagnostic::new(refusal.to_string(), span, refusal.reason)
}

struct DryRun<'a> {
    plan: &'a Plan,
    addresses: &'a dyn Translation,
    allowlist: &'a Allowlist,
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
            let text = self.addresses.translate_nodes_conf(&conf.value);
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
        let cli = self.addresses.translate_cli(connected.as_ref().unwrap_or(cli));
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
        let command =
            |n| self.addresses.translate_command(&inquiry.command_at(n).collect::<Vec<_>>());
        let (first, second) = (command(0), command(1));
        let is_unrestricted = first.first() == second.first()
            && first.first().is_some_and(|name| Allowlist::is_unrestricted(name.as_bytes()));
        // Check every repetition, because `{n}` could expand to a port number.
        let times = if is_unrestricted || first == second { 1 } else { inquiry.times };
        (0..times).try_for_each(|n| self.allowlist.command(&command(n)))
    }
}
