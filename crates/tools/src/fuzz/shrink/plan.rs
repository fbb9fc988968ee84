//! A plan whose steps are read, so that they can be changed and written again.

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

/// A step of the script, and what it means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReadStep {
    /// How it stands in the file.
    written: ScriptStep,
    /// What it means. None for repetitions, and for what names something that an earlier step has to find out.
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

    /// Tells the roster where the step moves nodes to: later steps may name them by their new addresses.
    fn introduced(self, roster: &mut Roster) -> ReadStep {
        if let Some(step) = self.step() {
            step.moves().for_each(|(_, to)| roster.add_later(to));
        }
        self
    }

    /// A step that means this. None, if none does.
    pub(super) fn of(entry: Entry, roster: &Roster) -> Option<ReadStep> {
        let line = entry.short_line(roster).ok()?;
        // What stands in braces was read as a text, and is a name again.
        let written = ScriptStep::Line(template::expand(&line, |_| None).text);
        Some(ReadStep { written, entry: Some(entry) })
    }

    /// What it does, if it was read.
    pub(super) fn step(&self) -> Option<&Step> {
        match &self.entry {
            Some(Entry::Step { step, .. }) => Some(step),
            _ => None,
        }
    }
}

/// Reads a line as a script is read, but for the names in its braces.
fn read(text: &str, context: Context<'_>) -> Option<Entry> {
    let source = Source::new("", text);
    let line = step::as_typed(Line::new(text.to_owned(), 0..text.len(), &source)).ok()?;
    step::parse(&line, context).ok()
}

/// A plan, its steps apart from what stands above them.
#[derive(Debug, Clone)]
pub(super) struct ReadPlan {
    /// Everything but the steps.
    pub(super) above: ScenarioFile,
    pub(super) steps: Vec<ReadStep>,
    pub(super) roster: Arc<Roster>,
}

impl ReadPlan {
    /// None, if the file is no plan.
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

    /// The same steps under something else, where `change` says what each of them is. None, if that is no plan.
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

    /// Returns the plan with one step replaced, unless no line can express the new step.
    pub(super) fn with_entry(&self, at: usize, entry: Entry) -> Option<ReadPlan> {
        let mut steps = self.steps.clone();
        steps[at] = ReadStep::of(entry, &self.roster)?;
        Some(self.with_steps(steps))
    }

    /// The same plan with other steps.
    pub(super) fn with_steps(&self, steps: Vec<ReadStep>) -> ReadPlan {
        ReadPlan { above: self.above.clone(), steps, roster: Arc::clone(&self.roster) }
    }
}

/// What stands above a script, read. None, if it is wrong.
fn without_steps(above: &ScenarioFile) -> Option<Plan> {
    let above = ScenarioFile { workload: Vec::new(), lesson: None, ..above.clone() };
    sim_scenario::load_settings(above).ok()
}

#[cfg(test)]
impl ReadStep {
    /// The line that stands for it.
    pub(super) fn text(&self) -> &str {
        match &self.written {
            ScriptStep::Line(line) => line,
            ScriptStep::Repeat(_) => panic!("it is more than a line"),
        }
    }
}
