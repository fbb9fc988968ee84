//! Splits the script of a base scenario into setup steps, promises and unused steps.

use std::collections::BTreeMap;

use crate::trial;
use crate::trial::promise::{is_fault, is_promise};
use sim_core::Span;
use sim_engine::Invariant;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{CliRunMode, Command, Operation, ProcessAction, RedisCli, Step, StepKind};
use sim_scenario::{ByteSpan, Located, RepeatTable, ScenarioFile, ScriptStep, ScriptTable};

/// How test cases use a line of the base scenario's script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LineRole {
    /// Runs before the faults.
    Setup,
    /// The wait for a redis-cli that runs in the background during the faults. It follows them.
    BackgroundWait,
    /// An `expect` step. It runs after the quiet period, unless it is an `expect always`.
    Promise,
    /// A command whose output a promise reads. It runs just before that promise.
    Probe,
    /// An `expect` step that holds where it stands, but not at the end of a test case. It needs the
    /// script's own faults, or a later step makes it false.
    ScriptOnly,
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
    /// The line number in the serialised file.
    pub(crate) serialised_line: usize,
    pub(crate) role: LineRole,
    /// `None` for a line of input to redis-cli, which has the role of the preceding line.
    pub(crate) step: Option<PlannedStep>,
    /// Whether a fault precedes the line in the script.
    pub(crate) follows_fault: bool,
}

impl ScriptLine {
    pub(crate) fn step_matches(&self, test: impl Fn(&Step) -> bool) -> bool {
        self.step.as_ref().is_some_and(|planned| test(&planned.step))
    }

    /// Returns true for a promise that must also hold during the faults.
    pub(crate) fn is_always_promise(&self) -> bool {
        self.role == LineRole::Promise
            && self.step_matches(|step| matches!(step, Step::ExpectAlways(_)))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct UserScript {
    pub(crate) entries: Vec<Located<ScriptStep>>,
    pub(crate) lines: Vec<ScriptLine>,
    /// Every step that the script executes, with the index of its line.
    pub(crate) executed_steps: Vec<(usize, PlannedStep)>,
    /// How long the [`LineRole::BackgroundWait`] step waits if there are no faults.
    pub(crate) background_time: Option<Span>,
    /// The setup of a procedure, which is the whole script until the cluster has settled.
    pub(crate) procedure_lines: Option<Vec<String>>,
}

impl UserScript {
    /// Assigns a role to each line of `file`, and also returns the plan of the script as written.
    /// Returns `None` if the script is invalid.
    pub(crate) fn of(file: &ScenarioFile) -> Option<(UserScript, Plan)> {
        // The spans in `file` refer to a text that is not available here, so serialise it again to
        // match its lines to the planned steps.
        let text = trial::text(file);
        let plan = trial::read(&text).ok()?;
        let reparsed = trial::parse(&text)?;
        let steps_by_offset: BTreeMap<usize, &PlannedStep> =
            plan.steps.iter().map(|step| (step.span.start, step)).collect();

        let entries = file.script.value.steps.clone();
        let reparsed_spans = line_spans(&reparsed.script.value.steps);
        let mut executed_steps = Vec::new();
        for step in &plan.steps {
            let later = reparsed_spans.partition_point(|line| line.start <= step.span.start);
            executed_steps.push((later.saturating_sub(1), step.clone()));
        }

        let mut lines = Vec::new();
        for (span, reparsed_span) in line_spans(&entries).into_iter().zip(reparsed_spans) {
            let serialised_line = plan.source.location(reparsed_span.start).line;
            // Find the first planned step that starts within this line.
            let step = steps_by_offset.range(reparsed_span).next().map(|(_, &step)| step.clone());
            lines.push(ScriptLine {
                span,
                serialised_line,
                role: LineRole::Unused,
                step,
                follows_fault: false,
            });
        }

        let mut script = UserScript { entries, lines, executed_steps, ..UserScript::default() };
        script.assign_roles();
        script.overlap_background_cli();
        Some((script, plan))
    }

    fn assign_roles(&mut self) {
        let mut context = RoleContext::default();
        for index in 0..self.lines.len() {
            let (earlier, remaining) = self.lines.split_at_mut(index);
            let line = &mut remaining[0];
            let Some(planned) = &line.step else {
                // This line is input to redis-cli, so it shares the role of its command.
                line.role = earlier.last().map_or(LineRole::Unused, |command| command.role);
                continue;
            };

            line.follows_fault = context.has_fault;
            line.role = context.role_of(planned, earlier);
            context.advance(index, planned, line.role);
        }
    }

    /// Lets the faults overlap a redis-cli in the background, if the setup ends with waiting for it.
    fn overlap_background_cli(&mut self) {
        let find_last = |test: fn(&Step) -> bool| {
            self.lines
                .iter()
                .rposition(|line| line.role == LineRole::Setup && line.step_matches(test))
        };
        let Some(start) = find_last(starts_background_cli) else { return };
        let Some(join) = find_last(|step| matches!(step, Step::WaitForCli(_))) else { return };
        let last_action = find_last(|step| !is_wait(step) && !is_promise(step));
        if last_action != Some(join) || self.lines[start].step_matches(creates_cluster) {
            return;
        }

        // The waits before the tool let the clients write the keys that it moves.
        for line in &mut self.lines[..start] {
            if line.step_matches(|step| matches!(step, Step::Wait(_))) {
                line.role = LineRole::Setup;
            }
        }
        for line in &mut self.lines[start..] {
            if line.step_matches(is_wait) {
                line.role = LineRole::Unused;
            }
        }
        self.lines[join].role = LineRole::BackgroundWait;

        // Only the checks of the tool's output are left.
        for line in self.lines[join..].iter_mut().filter(|line| line.role == LineRole::Setup) {
            line.role = LineRole::Promise;
        }
    }

    /// Returns false for a mere list of promises, which means nothing without generated faults.
    pub(crate) fn has_actions(&self) -> bool {
        self.lines.iter().any(|line| {
            line.step_matches(|step| !step.is_assertion() && !matches!(step, Step::Note(_)))
        })
    }

    pub(crate) fn operations(&self) -> impl Iterator<Item = &PlannedStep> {
        let steps = self.executed_steps.iter().map(|(_, planned)| planned);
        steps.filter(|planned| matches!(planned.step.kind(), StepKind::Operation(_)))
    }

    /// Returns the steps that have `role`.
    pub(crate) fn steps(&self, role: LineRole) -> impl Iterator<Item = &Step> {
        let lines = self.lines.iter().filter(move |line| line.role == role);
        lines.filter_map(|line| Some(&line.step.as_ref()?.step))
    }

    /// Returns true if a promise takes time, as `expect cluster ok for 20s` does.
    pub(crate) fn has_timed_promise(&self) -> bool {
        let promises = self.lines.iter().filter(|line| line.role == LineRole::Promise);
        promises.filter_map(|line| line.step.as_ref()).any(|step| step.duration.is_some())
    }

    pub(crate) fn has_role(&self, role: LineRole) -> bool {
        self.steps(role).next().is_some()
    }

    /// Returns true if a promise concerns the nodes rather than a workload. A node that stays down
    /// or cut off would break such a promise trivially.
    pub(crate) fn needs_all_nodes(&self) -> bool {
        self.steps(LineRole::Promise).any(|step| !step.is_about_workload())
    }

    /// Returns true if a promise checks a reply, which the keys of a workload could change.
    pub(crate) fn checks_replies(&self) -> bool {
        self.has_role(LineRole::Probe)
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

    /// Returns the entries that run before the faults.
    pub(crate) fn setup(&self) -> Vec<Located<ScriptStep>> {
        match &self.procedure_lines {
            Some(lines) => ScriptTable::from_iter(lines.iter().cloned()).steps,
            None => self.entries(|line| line.role == LineRole::Setup),
        }
    }

    /// Returns the script entries of some lines, preserving `repeat` blocks.
    pub(crate) fn entries(
        &self,
        is_wanted: impl Fn(&ScriptLine) -> bool + Copy,
    ) -> Vec<Located<ScriptStep>> {
        select_entries(&self.entries, &mut self.lines.iter(), is_wanted)
    }
}

pub(crate) fn starts_background_cli(step: &Step) -> bool {
    matches!(step, Step::Command(Command::RedisCli(cli)) if cli.mode == CliRunMode::Background)
}

fn creates_cluster(step: &Step) -> bool {
    step.kind() == StepKind::Operation(Operation::Create)
}

/// Returns true for a wait for the cluster, as opposed to one for a step that is still running.
fn is_wait(step: &Step) -> bool {
    step.is_wait() && !matches!(step, Step::WaitForCli(_) | Step::WaitForPods)
}

/// The facts about the earlier lines that decide the role of the next one.
#[derive(Default)]
struct RoleContext {
    has_fault: bool,
    has_setup: bool,
    /// Whether a setup step has started redis-cli in the background, and no step has awaited it.
    has_background_cli: bool,
    /// The index of the latest command, whose output `expect output` reads.
    last_command: usize,
}

impl RoleContext {
    /// Returns the role of the next step. An `expect output` can turn `earlier` lines into probes.
    fn role_of(&self, planned: &PlannedStep, earlier: &mut [ScriptLine]) -> LineRole {
        if is_fault(planned) {
            return LineRole::Unused;
        }

        match &planned.step {
            Step::ExpectInvariants(_) => LineRole::Invariants,
            Step::Expect(condition) if condition.reads_output() => {
                role_of_output_check(&mut earlier[self.last_command..])
            }
            step if is_promise(step) => LineRole::Promise,
            step if self.is_setup(step) => LineRole::Setup,
            _ => LineRole::Unused,
        }
    }

    fn is_setup(&self, step: &Step) -> bool {
        match step {
            // Promises may depend on these steps, wherever they are.
            Step::Let(..) | Step::Subscribe(_) | Step::Command(Command::Password(_)) => true,
            Step::WaitForCli(_) => self.has_background_cli,
            // For all other steps, the setup ends at the first fault.
            _ if self.has_fault => false,
            Step::Command(Command::RedisCli(cli)) if is_always_setup(cli) => true,
            Step::Command(_) => step.kind() != StepKind::Query,
            Step::Send(_) | Step::Process(ProcessAction::Start, _) => true,
            // Waits let the effects of the setup steps propagate.
            _ => is_wait(step) && self.has_setup,
        }
    }

    /// Records the line at `index`, which has been given `role`.
    fn advance(&mut self, index: usize, planned: &PlannedStep, role: LineRole) {
        self.has_fault |= is_fault(planned);
        if matches!(planned.step, Step::Command(_)) {
            self.last_command = index;
        }
        if role != LineRole::Setup {
            return;
        }

        self.has_setup = true;
        match &planned.step {
            step if starts_background_cli(step) => self.has_background_cli = true,
            Step::WaitForCli(_) => self.has_background_cli = false,
            _ => {}
        }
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

/// Returns true for a redis-cli that stored campaigns have in their setup even if it only reads.
fn is_always_setup(cli: &RedisCli) -> bool {
    match cli.cluster_command() {
        Some(name) => !matches!(name, "check" | "info"),
        None => cli.mode == CliRunMode::Background || cli.is_session(),
    }
}

/// Returns the span of each line, with `repeat` blocks flattened.
fn line_spans(entries: &[Located<ScriptStep>]) -> Vec<ByteSpan> {
    let of_entry = |entry: &Located<ScriptStep>| match &entry.value {
        ScriptStep::Line(_) => vec![entry.span.clone()],
        ScriptStep::Repeat(table) => line_spans(&table.steps),
    };
    entries.iter().flat_map(of_entry).collect()
}

/// Returns the entries of the wanted lines. `lines` yields the flattened lines of `entries`.
fn select_entries(
    entries: &[Located<ScriptStep>],
    lines: &mut std::slice::Iter<'_, ScriptLine>,
    is_wanted: impl Fn(&ScriptLine) -> bool + Copy,
) -> Vec<Located<ScriptStep>> {
    let mut selected = Vec::new();
    for entry in entries {
        match &entry.value {
            ScriptStep::Line(written) => {
                let Some(line) = lines.next() else { continue };
                if !is_wanted(line) {
                    continue;
                }

                // Only setup steps keep their `at` prefix. A promise, which is an expectation that
                // must survive the faults, runs after the quiet period instead.
                let text = match &line.step {
                    Some(step) if line.role != LineRole::Setup => step.resolved_text(),
                    _ => written.clone(),
                };
                selected.push(Located::new(ScriptStep::Line(text)));
            }
            ScriptStep::Repeat(table) => {
                let steps = select_entries(&table.steps, lines, is_wanted);
                if !steps.is_empty() {
                    let block = RepeatTable { repeat: table.repeat.clone(), steps };
                    selected.push(Located::new(ScriptStep::Repeat(block)));
                }
            }
        }
    }
    selected
}
