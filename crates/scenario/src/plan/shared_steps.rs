//! Builds the plans of generated scenarios that begin with the same steps, which are parsed only once.

use crate::diagnostic::Diagnostic;
use crate::file::{ScenarioFile, ScriptStep};
use crate::located::Located;
use crate::plan::builder::GENERATED;
use crate::plan::{Plan, PlannedStep, assemble};
use crate::source::Source;

/// Builds a plan that runs the `shared` steps and then the script of `file`. Returns `None` if the
/// plan is invalid. `source` contains the text of the shared steps.
pub(crate) fn build_after(
    shared: &[PlannedStep],
    mut file: ScenarioFile,
    mut source: Source,
    errors: Vec<Diagnostic>,
) -> Option<Plan> {
    add_to_source(&mut file.script.value.steps, &mut source);
    let (plan, errors) = assemble(&file, shared, source, errors);
    errors.is_empty().then_some(plan)
}

fn add_to_source(entries: &mut [Located<ScriptStep>], source: &mut Source) {
    for entry in entries {
        match &mut entry.value {
            ScriptStep::Line(line) => entry.span = source.add_line(GENERATED, line),
            ScriptStep::Repeat(table) => add_to_source(&mut table.steps, source),
        }
    }
}
