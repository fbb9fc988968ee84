//! The parsed form of a test case, which the shrinking passes edit.

use std::sync::Arc;

use sim_scenario::file::{ScenarioFile, ScriptStep};
use sim_scenario::located::Located;
use sim_scenario::plan::Plan;
use sim_scenario::roster::Roster;
use sim_scenario::source::Source;
use sim_scenario::step::{self, Context, Entry, Step};
use sim_scenario::template;
use sim_scenario::words::Line;
use sim_store::time::Wall;

/// A script step in both source and parsed form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReadStep {
    written: ScriptStep,
    /// `None` for `repeat` blocks and for steps that depend on a value computed at run time.
    pub(super) entry: Option<Entry>,
}

impl ReadStep {
    fn new(written: ScriptStep, roster: &mut Roster, start: Wall) -> ReadStep {
        let entry = match &written {
            ScriptStep::Line(line) => read(line, Context { roster, start }),
            ScriptStep::Repeat(_) => None,
        };
        ReadStep { written, entry }.introduced(roster)
    }

    /// Registers any new node addresses from this step, so that later steps can refer to them.
    fn introduced(self, roster: &mut Roster) -> ReadStep {
        if let Some(step) = self.step() {
            step.moves().for_each(|(_, to)| roster.add_later(to));
        }
        self
    }

    /// Formats `entry` as a step, or returns `None` if no line can express it.
    pub(super) fn of(entry: Entry, roster: &Roster) -> Option<ReadStep> {
        let line = entry.short_line(roster).ok()?;
        // Placeholders were parsed as literal text, so unescape their braces.
        let written = ScriptStep::Line(template::expand(&line, |_| None).text);
        Some(ReadStep { written, entry: Some(entry) })
    }

    pub(super) fn step(&self) -> Option<&Step> {
        match &self.entry {
            Some(Entry::Step { step, .. }) => Some(step),
            _ => None,
        }
    }
}

/// Parses a script line without expanding its placeholders.
fn read(text: &str, context: Context<'_>) -> Option<Entry> {
    let source = Source::new("", text);
    let line = step::as_typed(Line::new(text.to_owned(), 0..text.len(), &source)).ok()?;
    step::parse(&line, context).ok()
}

/// A test case split into its settings and its parsed steps.
#[derive(Debug, Clone)]
pub(super) struct ReadPlan {
    /// The scenario without its steps.
    pub(super) above: ScenarioFile,
    pub(super) steps: Vec<ReadStep>,
    pub(super) roster: Arc<Roster>,
}

impl ReadPlan {
    /// Returns `None` if the scenario's settings are invalid.
    pub(super) fn new(file: &ScenarioFile) -> Option<ReadPlan> {
        let mut above = file.clone();
        let steps = std::mem::take(&mut above.script.value.steps);
        let Plan { mut roster, header, .. } = without_steps(&above)?;
        let read = |step: Located<_>| ReadStep::new(step.value, &mut roster, header.start);
        let steps = steps.into_iter().map(read).collect();
        Some(ReadPlan { above, steps, roster: Arc::new(roster) })
    }

    pub(super) fn file(&self) -> ScenarioFile {
        let mut file = self.above.clone();
        let steps = self.steps.iter().map(|step| Located::new(step.written.clone()));
        file.script.value.steps = steps.collect();
        file
    }

    /// Returns a copy with new settings, mapping each step through `change`. Returns `None` if the
    /// settings are invalid.
    pub(super) fn under(
        &self,
        above: ScenarioFile,
        change: impl Fn(&ReadStep, &Roster) -> Option<ReadStep>,
    ) -> Option<ReadPlan> {
        let mut roster = without_steps(&above)?.roster;
        let change = |step| Some(change(step, &roster)?.introduced(&mut roster));
        let steps = self.steps.iter().filter_map(change).collect();
        Some(ReadPlan { above, steps, roster: Arc::new(roster) })
    }

    /// Returns a copy with one step replaced, or `None` if the new step cannot be written as a
    /// line.
    pub(super) fn with_entry(&self, at: usize, entry: Entry) -> Option<ReadPlan> {
        let mut steps = self.steps.clone();
        steps[at] = ReadStep::of(entry, &self.roster)?;
        Some(self.with_steps(steps))
    }

    pub(super) fn with_steps(&self, steps: Vec<ReadStep>) -> ReadPlan {
        ReadPlan { above: self.above.clone(), steps, roster: Arc::clone(&self.roster) }
    }
}

/// Validates the settings of a scenario, ignoring its workloads and lesson.
fn without_steps(above: &ScenarioFile) -> Option<Plan> {
    let above = ScenarioFile { workload: Vec::new(), lesson: None, ..above.clone() };
    sim_scenario::load_settings(above).ok()
}

#[cfg(test)]
impl ReadStep {
    pub(super) fn text(&self) -> &str {
        match &self.written {
            ScriptStep::Line(line) => line,
            ScriptStep::Repeat(_) => panic!("expected a single line, found a `repeat` block"),
        }
    }
}
