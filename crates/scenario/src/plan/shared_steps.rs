//! Loads generated scenarios that begin with the same steps, which are parsed only once.

use crate::file::{ScenarioFile, ScriptStep};
use crate::imports::{CredentialUse, Imports};
use crate::located::Located;
use crate::plan::builder::GENERATED;
use crate::plan::{Plan, assemble};
use crate::source::Source;

impl Plan {
    /// Returns the plan of `file` with the first `count` steps of this plan before its own, or `None`
    /// if that is invalid. Both must have the same nodes, and `file` must not need automatic waits.
    #[doc(hidden)]
    #[must_use]
    pub fn with_other_ending(&self, count: usize, mut file: ScenarioFile) -> Option<Plan> {
        let mut source = self.source.clone();
        add_to_source(&mut file.script.value.steps, &mut source);

        let mut errors = Vec::new();
        let mut imports = Imports::new(&crate::NO_FILES, CredentialUse::Apply);
        imports.resolve(&mut file, &mut source, &mut errors);
        let (plan, errors) = assemble(&file, &self.steps[..count], source, errors);
        errors.is_empty().then_some(plan)
    }
}

fn add_to_source(entries: &mut [Located<ScriptStep>], source: &mut Source) {
    for entry in entries {
        match &mut entry.value {
            ScriptStep::Line(line) => entry.span = source.add_line(GENERATED, line),
            ScriptStep::Repeat(table) => add_to_source(&mut table.steps, source),
        }
    }
}
