//! Checks a whole scenario against the [`Allowlist`] before any process starts.

use std::collections::BTreeMap;

use crate::process::allowlist::{Allowlist, CliInput, NotAllowed, is_host_specific_directive};
use sim_core::SharedSort;
use sim_engine::NodeNo;
use sim_node::config::rewrite;
use sim_runner::interpreter::resolve;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::plan::{Plan, PlannedStep, defined_name};
use sim_scenario::query::ClientQuery;
use sim_scenario::step::{CliRunMode, Command, RedisCli, Step};
use sim_scenario::template::BoundValue;
use sim_scenario::{ByteSpan, Directive};

/// The largest cluster to run on real servers. Starting more would overload a typical machine.
const NODES_MAX: usize = 100;

/// Rewrites a scenario's addresses to those of its real servers. By default, they are the same.
pub(crate) trait AddressTranslation {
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
impl AddressTranslation for Untranslated {}

/// Returns the parts of a scenario that must not reach real processes.
pub(crate) fn disallowed_input(
    plan: &Plan,
    allowlist: &Allowlist,
    addresses: &dyn AddressTranslation,
) -> Vec<Diagnostic> {
    let mut check = AllowlistCheck {
        plan,
        addresses,
        allowlist,
        names: BTreeMap::new(),
        diagnostics: Vec::new(),
    };
    check.check_configs();
    check.check_nodes_confs();
    for planned in &plan.steps {
        check.check_step(planned);
    }
    check.diagnostics
}

pub(crate) fn too_many_nodes(plan: &Plan) -> Option<Diagnostic> {
    if plan.nodes.len() <= NODES_MAX {
        return None;
    }
    let message = format!("too many nodes for real servers: {}", plan.nodes.len());
    Some(Diagnostic::new(message, 0..0, format!("expected at most {NODES_MAX} nodes")))
}

pub(crate) fn unsupported_error(what: &str, span: ByteSpan, label: &str) -> Diagnostic {
    Diagnostic::new(format!("`{what}` is not supported on real servers"), span, label)
}

/// Sorts errors, and reports each source span only once, even if the step is repeated or several
/// nodes share the directive.
pub(crate) fn in_file_order(mut found: Vec<Diagnostic>) -> Vec<Diagnostic> {
    found.shared_sort_by_key(|diagnostic| diagnostic.span.start);
    found.dedup_by(|later, first| later.span == first.span && !first.span.is_empty());
    found
}

/// Converts a refusal into a diagnostic at `span`.
#[must_use]
pub fn not_allowed_error(refusal: NotAllowed, span: ByteSpan) -> Diagnostic {
    Diagnostic::new(refusal.to_string(), span, refusal.reason)
}

struct AllowlistCheck<'a> {
    plan: &'a Plan,
    addresses: &'a dyn AddressTranslation,
    allowlist: &'a Allowlist,
    /// The names that `let` has bound so far, with example values.
    names: BTreeMap<String, BoundValue>,
    diagnostics: Vec<Diagnostic>,
}

impl AllowlistCheck<'_> {
    fn report(&mut self, verdict: Result<(), NotAllowed>, span: &ByteSpan) {
        if let Err(refusal) = verdict {
            self.diagnostics.push(not_allowed_error(refusal, span.clone()));
        }
    }

    fn check_configs(&mut self) {
        for node in &self.plan.nodes {
            for line in node.config.lines.iter().filter(|line| !is_host_specific_directive(line)) {
                if let Err(refusal) = self.allowlist.check_config_line(line) {
                    let span = self.origin_of(line, node.address.port()).unwrap_or(0..0);
                    self.diagnostics.push(not_allowed_error(refusal, span));
                }
            }
        }
    }

    /// Locates the directive that has produced a line in the redis.conf of the node on `port`.
    fn origin_of(&self, line: &str, port: u16) -> Option<ByteSpan> {
        let port = port.to_string();
        for Directive { name, value } in &self.plan.directives {
            let lines = rewrite::lines(&name.value, &value.value.replace("{port}", &port));
            if lines.iter().any(|produced| produced == line) {
                return Some(name.span.clone());
            }
        }
        None
    }

    fn check_nodes_confs(&mut self) {
        for conf in &self.plan.nodes_confs {
            let text = self.addresses.translate_nodes_conf(&conf.value);
            let verdict =
                text.lines().try_for_each(|line| self.allowlist.check_nodes_conf_line(line));
            self.report(verdict, &conf.span);
        }
    }

    fn check_step(&mut self, planned: &PlannedStep) {
        let resolved =
            if planned.has_runtime_placeholders { self.substitute_examples(planned) } else { None };
        match &resolved.as_ref().unwrap_or(planned).step {
            Step::Command(Command::RedisCli(cli)) if cli.mode == CliRunMode::Interactive => {
                let label = "only a simulated cluster can have an open terminal";
                self.diagnostics.push(unsupported_error(
                    "interactive:",
                    planned.span.clone(),
                    label,
                ));
            }
            Step::Command(Command::RedisCli(cli)) => self.check_redis_cli(cli, &planned.span),
            Step::Send(query)
            | Step::ExpectReply(query)
            | Step::WaitReply(query, _)
            | Step::Subscribe(query) => self.report(self.check_query(query), &planned.span),
            Step::Configure(_, edit) => {
                for line in edit.lines().iter().filter(|line| !is_host_specific_directive(line)) {
                    self.report(self.allowlist.check_config_line(line), &planned.span);
                }
            }
            _ => {}
        }
        self.names.extend(defined_name(&planned.step));
    }

    /// Replaces each `{name}` in a step and its input lines with an example value. The real value
    /// is checked when it is sent.
    fn substitute_examples(&self, planned: &PlannedStep) -> Option<PlannedStep> {
        let example_id = "0".repeat(40).parse().ok();
        let id_and_port = |node| (example_id, self.plan.roster.address(node).port());
        resolve(self.plan, planned, &self.names, &id_and_port).ok()
    }

    /// Reports the arguments and typed lines of a redis-cli step that the allowlist refuses.
    fn check_redis_cli(&mut self, cli: &RedisCli, span: &ByteSpan) {
        let cli = if matches!(cli.mode, CliRunMode::Direct(_)) {
            // A bare Redis command is routed at run time, so check it against an arbitrary node.
            let address = self.plan.roster.address(NodeNo(0));
            self.addresses.translate_cli(&cli.connected_to(address))
        } else {
            self.addresses.translate_cli(cli)
        };

        let input = match self.allowlist.check_cli_arguments(&cli.words) {
            Ok(input) => input,
            Err(refusal) => {
                self.report(Err(refusal), span);
                // Keep checking the input lines, so that all errors are reported at once.
                if cli.is_session() { CliInput::Commands } else { CliInput::Data }
            }
        };

        for typed in &cli.stdin {
            self.report(self.allowlist.check_cli_input(input, &typed.text), &typed.span);
        }
    }

    fn check_query(&self, query: &ClientQuery) -> Result<(), NotAllowed> {
        let first = self.translated_command(query, 0);
        let second = self.translated_command(query, 1);
        let has_fixed_name = first.first() == second.first();
        let is_unrestricted = has_fixed_name
            && first.first().is_some_and(|name| Allowlist::is_unrestricted(name.as_bytes()));
        if is_unrestricted || first == second {
            return self.allowlist.check_command(&first);
        }

        // Check every repetition, because `{n}` could expand to a port number.
        for repetition in 0..query.times {
            self.allowlist.check_command(&self.translated_command(query, repetition))?;
        }
        Ok(())
    }

    fn translated_command(&self, query: &ClientQuery, repetition: u64) -> Vec<String> {
        let words: Vec<String> = query.command_at(repetition).collect();
        self.addresses.translate_command(&words)
    }
}
