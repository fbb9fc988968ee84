//! Splits the script of a base scenario into setup steps, promises and unused steps.

use std::collections::BTreeMap;

use crate::promise::{is_fault, is_promise};
use crate::trial;
use sim_engine::invariants::Invariant;
use sim_scenario::file::{RepeatTable, ScenarioFile, ScriptStep};
use sim_scenario::inquiry::{ClientQuery, QueryTarget};
use sim_scenario::located::Located;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::source::ByteSpan;
use sim_scenario::step::{CliRunMode, Command, ProcessAction, Step};

/// How test cases use a line of the base scenario's script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineRole {
    /// Runs before the faults.
    Setup,
    /// An `expect` step that runs after the quiet period.
    Promise,
    /// A command whose output a promise reads. It runs just before that promise.
    Probe,
    /// An `expect` step that holds only after the script's own faults.
    FaultOutcome,
    /// An `expect invariants` step. Test cases always check all invariants.
    Invariants,
    /// Replaced by the generated schedule.
    Unused,
}

/// A line of the script, with `repeat` blocks flattened.
#[derive(Debug, Clone)]
pub(crate) struct ScriptLine {
    /// The location in the user's file.
    pub(crate) span: ByteSpan,
    pub(crate) role: LineRole,
    /// `None` for a line of input to redis-cli, which has the role of the preceding line.
    pub(crate) step: Option<PlannedStep>,
    /// Whether a fault precedes the line in the script.
    pub(crate) follows_fault: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct UserScript {
    entries: Vec<Located<ScriptStep>>,
    pub(crate) lines: Vec<ScriptLine>,
}

impl UserScript {
    /// Assigns a role to each line of `file`, and also returns the plan of the script as written.
    /// Returns `None` if the script is invalid.
    pub(crate) fn of(file: &ScenarioFile) -> Option<(UserScript, Plan)> {
        // The spans in `file` refer to a text that is not available here, so serialise it again to
        // match its lines to the planned steps.
        let text = trial::text(file);
        let (plan, parsed) = (trial::read(&text).ok()?, trial::parse(&text)?);
        let steps: BTreeMap<usize, &PlannedStep> =
            plan.steps.iter().map(|step| (step.span.start, step)).collect();
        let entries = file.script.value.steps.clone();
        let line = |(span, reparsed): (ByteSpan, ByteSpan)| {
            let step = steps.range(reparsed).next().map(|(_, &step)| step.clone());
            ScriptLine { span, role: LineRole::Unused, step, follows_fault: false }
        };
        let spans = spans(&entries).into_iter().zip(spans(&parsed.script.value.steps));
        let mut script = UserScript { lines: spans.map(line).collect(), entries };
        script.assign_roles();
        Some((script, plan))
    }

    fn assign_roles(&mut self) {
        let (mut has_fault, mut has_setup, mut has_background) = (false, false, false);
        // The first of the lines that produced the output that `expect output` reads.
        let mut output_from = 0;
        for at in 0..self.lines.len() {
            let (earlier, rest) = self.lines.split_at_mut(at);
            let line = &mut rest[0];
            let Some(planned) = &line.step else {
                line.role = earlier.last().map_or(LineRole::Unused, |command| command.role);
                continue;
            };
            line.follows_fault = has_fault;
            has_fault |= is_fault(planned);
            line.role = match &planned.step {
                _ if is_fault(planned) => LineRole::Unused,
                Step::ExpectInvariants(_) => LineRole::Invariants,
                Step::Expect(condition) if condition.reads_output() => {
                    role_of_output_check(&mut earlier[output_from..])
                }
                step if is_promise(step) => LineRole::Promise,
                // Promises may depend on these steps, wherever they are.
                Step::Let(..) | Step::Listen(_) | Step::Command(Command::Password(_)) => {
                    LineRole::Setup
                }
                Step::WaitForTool(_) if std::mem::take(&mut has_background) => LineRole::Setup,
                _ if has_fault => LineRole::Unused,
                Step::Command(command) if is_read_only(command) => LineRole::Unused,
                Step::Command(_) | Step::Send(_) | Step::Process(ProcessAction::Start, _) => {
                    LineRole::Setup
                }
                // These waits let the effects of the setup steps propagate.
                Step::Wait(_) | Step::WaitUntil(..) | Step::WaitReply(..) | Step::WaitHeard(..)
                    if has_setup =>
                {
                    LineRole::Setup
                }
                _ => LineRole::Unused,
            };
            has_setup |= line.role == LineRole::Setup;
            if let Step::Command(command) = &planned.step {
                output_from = at;
                has_background |= line.role == LineRole::Setup
                    && matches!(command, Command::RedisCli(cli) if cli.manner == CliRunMode::Background);
            }
        }
    }

    /// Returns the steps that have `role`.
    pub(crate) fn steps(&self, role: LineRole) -> impl Iterator<Item = &Step> {
        let lines = self.lines.iter().filter(move |line| line.role == role);
        lines.filter_map(|line| Some(&line.step.as_ref()?.step))
    }

    /// Returns true if a promise takes time, as `expect cluster ok for 20s` does.
    pub(crate) fn has_lasting_promise(&self) -> bool {
        let promises = self.lines.iter().filter(|line| line.role == LineRole::Promise);
        promises.filter_map(|line| line.step.as_ref()).any(|step| step.lasts.is_some())
    }

    pub(crate) fn has(&self, role: LineRole) -> bool {
        self.steps(role).next().is_some()
    }

    /// Returns true if a promise concerns the nodes rather than a workload. A node that stays down
    /// or cut off would break such a promise trivially.
    pub(crate) fn needs_all_nodes(&self) -> bool {
        self.steps(LineRole::Promise).any(|step| !step.is_about_workload())
    }

    /// Returns true if a promise checks a reply, which the keys of a workload could change.
    pub(crate) fn checks_replies(&self) -> bool {
        self.has(LineRole::Probe)
            || self.steps(LineRole::Promise).any(|step| matches!(step, Step::ExpectReply(_)))
    }

    /// Returns the invariants that the script's `expect invariant` steps name.
    pub(crate) fn invariants(&self) -> impl Iterator<Item = Invariant> {
        let named = |step: &Step| match step {
            Step::ExpectInvariants(which) => which.clone(),
            _ => Vec::new(),
        };
        self.steps(LineRole::Invariants).flat_map(named)
    }

    /// Returns the script entries that have one of `roles`, preserving `repeat` blocks.
    pub(crate) fn entries(&self, roles: &[LineRole]) -> Vec<Located<ScriptStep>> {
        select(&self.entries, &mut self.lines.iter(), roles)
    }
}

/// Returns the role of an `expect output` step. `sources` starts with the command that produced the
/// output. The check stays with a setup command, because repeating the command after the faults
/// would rewrite the data that other promises read.
fn role_of_output_check(sources: &mut [ScriptLine]) -> LineRole {
    if sources.first().is_some_and(|command| command.role == LineRole::Setup) {
        return LineRole::Setup;
    }
    for line in sources {
        let step = line.step.as_ref().map(|planned| &planned.step);
        if matches!(step, None | Some(Step::Command(_) | Step::Log(_))) {
            line.role = LineRole::Probe;
        }
    }
    LineRole::Promise
}

fn is_read_only(command: &Command) -> bool {
    let Command::RedisCli(cli) = command else { return !matches!(command, Command::Server(_)) };
    match (cli.cluster_command(), cli.command()) {
        (Some(name), _) => matches!(name, "check" | "info"),
        _ if cli.manner == CliRunMode::Background => false,
        (None, []) => false,
        (None, words) => ClientQuery::new(QueryTarget::Running, words.to_vec()).is_read_only(),
    }
}

/// Returns the span of each line, with `repeat` blocks flattened.
fn spans(entries: &[Located<ScriptStep>]) -> Vec<ByteSpan> {
    let of_entry = |entry: &Located<ScriptStep>| match &entry.value {
        ScriptStep::Line(_) => vec![entry.span.clone()],
        ScriptStep::Repeat(table) => spans(&table.steps),
    };
    entries.iter().flat_map(of_entry).collect()
}

fn select(
    entries: &[Located<ScriptStep>],
    lines: &mut std::slice::Iter<'_, ScriptLine>,
    roles: &[LineRole],
) -> Vec<Located<ScriptStep>> {
    let selected = |entry: &Located<ScriptStep>| match &entry.value {
        ScriptStep::Line(text) => {
            let line = lines.next().filter(|line| roles.contains(&line.role))?;
            // A promise runs after the quiet period, so its `at` prefix no longer applies.
            let moved = line.step.as_ref().filter(|_| line.role != LineRole::Setup);
            Some(ScriptStep::Line(moved.map_or(text, |step| &step.text).clone()))
        }
        ScriptStep::Repeat(table) => {
            let (repeat, steps) = (table.repeat.clone(), select(&table.steps, lines, roles));
            (!steps.is_empty()).then_some(ScriptStep::Repeat(RepeatTable { repeat, steps }))
        }
    };
    entries.iter().filter_map(selected).map(Located::new).collect()
}
