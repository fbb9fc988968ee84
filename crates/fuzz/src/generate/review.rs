//! Checks the script of a base scenario, and explains how test cases use it.

use crate::base::BaseScenario;
use crate::base::script::{LineRole, ScriptLine, UserScript};
use crate::profile::Profile;
use crate::promise::{is_promise, without_invariant_steps};
use sim_runner::runner::record::Silence;
use sim_runner::runner::{self, Options};
use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::source::Source;

/// The number of steps that a note quotes.
const QUOTED_MAX: usize = 5;

impl BaseScenario {
    /// Returns true if test cases need the scenario's script and it is invalid.
    #[must_use]
    pub fn has_invalid_script(&self, profile: &Profile) -> bool {
        self.script.is_none() && !profile.is_first_generator()
    }

    /// Runs the setup steps and the promises without any fault. `source` is the text from which the
    /// scenario was parsed.
    ///
    /// # Errors
    /// Fails if one of these steps fails, because every test case would then fail too.
    pub fn check(&self, profile: &Profile, source: &Source) -> Result<(), Box<Rejected>> {
        let script = self.script.as_ref().filter(|_| !profile.is_first_generator());
        let Some(script) = script.filter(|_| self.has_script()) else { return Ok(()) };
        let plan = without_invariant_steps(&self.without_faults(profile)?);
        let options = Options { without_logs: true, ..Options::default() };
        let Some(failure) = runner::run(&plan, &options, &mut Silence).summary.failure else {
            return Ok(());
        };
        let failed = plan.steps.iter().find(|step| step.span == failure.span);
        let is_failed = |line: &&ScriptLine| {
            line.step.as_ref().zip(failed).is_some_and(|(step, failed)| step.text == failed.text)
        };
        let Some(line) = script.lines.iter().find(is_failed) else {
            return sim_scenario::reject(plan.source, vec![failure]);
        };
        let (message, hint) = match line.role {
            LineRole::Promise => (
                "this expectation fails even without faults",
                "the fuzzer checks each `expect` at the end of a test case, after all setup steps; \
                 correct or remove it",
            ),
            _ => ("this step fails even without faults", "correct or remove it"),
        };
        let error = Diagnostic::new(message, line.span.clone(), failure.label).hint(hint);
        sim_scenario::reject(source.clone(), vec![error])
    }

    /// Returns notes on the steps that test cases do not run as written. `source` is the text from
    /// which the scenario was parsed.
    #[must_use]
    pub fn notes(&self, profile: &Profile, source: &Source) -> Vec<String> {
        let Some(script) = self.script.as_ref().filter(|_| !profile.is_first_generator()) else {
            let note = "the script is ignored, because the profile has `generator = 1`";
            let has_steps = !self.file.script.value.steps.is_empty();
            return has_steps.then(|| note.to_owned()).into_iter().collect();
        };
        let list = |what: &str, select: &dyn Fn(&ScriptLine) -> bool| {
            quote(script, source, select).map(|steps| format!("{what}: {steps}"))
        };
        let with_role = |what, role| list(what, &|line| line.role == role);
        let is_early_check = |line: &ScriptLine| {
            line.role == LineRole::Setup && line.step.iter().any(|it| is_promise(&it.step))
        };
        let no_permanent_faults =
            "no fault is permanent, because an `expect` step checks the nodes themselves";
        let no_workload = "no default workload is added, because its keys could change a reply \
                           that an `expect` step checks";
        let lacks_workload = self.file.workload.is_empty() && profile.clients > 0;
        let notes = [
            with_role("checked after the faults of each test case", LineRole::Promise),
            list("checked before the faults, with the command that it follows", &is_early_check),
            with_role("not checked, because it needs the script's faults", LineRole::FaultOutcome),
            with_role("replaced by the generated schedule", LineRole::Unused),
            script.needs_all_nodes().then(|| no_permanent_faults.to_owned()),
            (lacks_workload && script.checks_replies()).then(|| no_workload.to_owned()),
        ];
        notes.into_iter().flatten().collect()
    }
}

/// Lists the selected steps with their line numbers, or returns `None` if there are none.
fn quote(
    script: &UserScript,
    source: &Source,
    select: &dyn Fn(&ScriptLine) -> bool,
) -> Option<String> {
    let quoted = |line: &ScriptLine| {
        let number = source.location(line.span.start).line;
        Some(format!("`{}` (line {number})", line.step.as_ref()?.text))
    };
    let mut steps: Vec<_> =
        script.lines.iter().filter(|it| select(it)).filter_map(quoted).collect();
    if steps.len() > QUOTED_MAX {
        let others = steps.split_off(QUOTED_MAX).len();
        steps.push(format!("and {others} more"));
    }
    (!steps.is_empty()).then(|| steps.join(", "))
}
