//! The parsed form of a test case, which the shrinking passes edit.

use std::ops::Range;
use std::sync::Arc;

use crate::trial;
use crate::trial::change::seeds_starting_with;
use crate::trial::promise::is_promise;
use crate::trial::signature::Signature;
use sim_core::{Span, Wall};
use sim_scenario::plan::Plan;
use sim_scenario::step::{self, Context, Entry, Step};
use sim_scenario::words::Line;
use sim_scenario::{Located, NodeDirectory, ScenarioFile, ScriptStep, Source, template};

/// The number of extra seeds to try before giving up on a test case.
const EXTRA_SEEDS: u64 = 6;

/// A script step in both source and parsed form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ParsedStep {
    source: ScriptStep,
    /// The parsed step. This is `None` for `repeat` blocks and for steps that depend on a value
    /// computed at run time.
    pub(super) entry: Option<Entry>,
}

impl ParsedStep {
    fn new(source: ScriptStep, directory: &mut NodeDirectory, start: Wall) -> ParsedStep {
        let entry = match &source {
            ScriptStep::Line(line) => read(line, Context { roster: directory, start }),
            ScriptStep::Repeat(_) => None,
        };
        let step = ParsedStep { source, entry };
        step.register_addresses(directory);
        step
    }

    /// Registers any new node addresses from this step, so that later steps can refer to them.
    fn register_addresses(&self, directory: &mut NodeDirectory) {
        let Some(step) = self.step() else { return };
        for (_, address) in step.moves() {
            directory.add_future_address(address);
        }
    }

    /// Returns true for an `expect` step that does not check `target`.
    fn is_unrelated_check(&self, target: &Signature) -> bool {
        match self.step() {
            Some(Step::ExpectInvariants(_)) => target.promise().is_some(),
            Some(step) => is_promise(step) && target.promise() != Some(self.text()),
            None => false,
        }
    }

    /// Formats `entry` as a step, or returns `None` if it cannot be written as a script line.
    pub(super) fn of(entry: Entry, directory: &NodeDirectory) -> Option<ParsedStep> {
        let line = entry.short_line(directory).ok()?;
        // Placeholders were parsed as literal text, so unescape their braces.
        let source = ScriptStep::Line(template::expand(&line, |_| None).text);
        Some(ParsedStep { source, entry: Some(entry) })
    }

    /// Formats a step that has neither a delay nor a duration.
    pub(super) fn immediate(step: Step, directory: &NodeDirectory) -> Option<ParsedStep> {
        ParsedStep::of(
            Entry::Step { at: None, after: None, duration: None, start_offset: 0, step },
            directory,
        )
    }

    pub(super) fn delay(&self) -> Option<Span> {
        match self.entry {
            Some(Entry::Step { after, .. }) => after,
            _ => None,
        }
    }

    /// Returns the length of a wait, unless it is random.
    pub(super) fn fixed_wait(&self) -> Option<Span> {
        self.step()?.fixed_wait()
    }

    /// Returns the line as it was written, or an empty string for a `repeat` block.
    pub(super) fn text(&self) -> &str {
        match &self.source {
            ScriptStep::Line(line) => line,
            ScriptStep::Repeat(_) => "",
        }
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
    let line = Line::new(text.to_owned(), 0..text.len(), &source);
    let line = step::normalise_with_names(line, context.roster).ok()?;
    step::parse(&line, context).ok()
}

/// A test case split into its settings and its parsed steps.
#[derive(Debug, Clone)]
pub(super) struct ParsedCase {
    /// The scenario without its steps.
    pub(super) settings: ScenarioFile,
    pub(super) steps: Vec<ParsedStep>,
    /// The number of steps at the start that no pass may change.
    pub(super) fixed_steps: usize,
    /// The number of steps in the ending, if the case was generated with a known one.
    pub(super) ending_len: Option<usize>,
    pub(super) roster: Arc<NodeDirectory>,
}

impl ParsedCase {
    /// Parses a scenario. Returns `None` if its settings are invalid.
    pub(super) fn new(file: &ScenarioFile) -> Option<ParsedCase> {
        let mut settings = file.clone();
        let script = std::mem::take(&mut settings.script.value.steps);
        let Plan { roster: mut directory, header, .. } = trial::load_nodes(&settings)?;

        let mut steps = Vec::with_capacity(script.len());
        for written in script {
            steps.push(ParsedStep::new(written.value, &mut directory, header.start));
        }
        let roster = Arc::new(directory);
        Some(ParsedCase { settings, steps, fixed_steps: 0, ending_len: None, roster })
    }

    pub(super) fn file(&self) -> ScenarioFile {
        let mut file = self.settings.clone();
        let steps = self.steps.iter().map(|step| Located::new(step.source.clone()));
        file.script.value.steps = steps.collect();
        file
    }

    /// Returns `None` if the test case is invalid.
    pub(super) fn plan(&self) -> Option<Plan> {
        trial::load(&self.file()).ok()
    }

    /// Yields the test case with its own seed, and then with a few others.
    pub(super) fn seed_variants(&self) -> impl Iterator<Item = ParsedCase> {
        let own = self.settings.seed.as_ref().map_or(1, |seed| seed.value);
        seeds_starting_with(own, EXTRA_SEEDS).map(|seed| {
            let mut case = self.clone();
            case.settings.seed = Some(Located::new(seed));
            case
        })
    }

    /// Returns a copy without the `expect` steps that do not check `target`.
    pub(super) fn without_other_checks(&self, target: &Signature) -> ParsedCase {
        let kept = self.steps.iter().filter(|step| !step.is_unrelated_check(target));
        self.with_steps(kept.cloned().collect())
    }

    pub(super) fn without_steps(&self, range: Range<usize>) -> ParsedCase {
        self.with_steps([&self.steps[..range.start], &self.steps[range.end..]].concat())
    }

    /// Returns a copy in which `change` has edited the entries from the fixed ones to index `end`.
    pub(super) fn map_entries(&self, end: usize, mut change: impl FnMut(&mut Entry)) -> ParsedCase {
        let mut case = self.clone();
        for step in &mut case.steps[self.fixed_steps..end] {
            let Some(mut entry) = step.entry.clone() else { continue };
            change(&mut entry);
            if step.entry.as_ref() != Some(&entry)
                && let Some(changed) = ParsedStep::of(entry, &self.roster)
            {
                *step = changed;
            }
        }
        case
    }

    /// Returns a copy with new settings, mapping each step through `change`. Returns `None` if the
    /// settings are invalid.
    pub(super) fn with_settings(
        &self,
        settings: ScenarioFile,
        change: impl Fn(&ParsedStep, &NodeDirectory) -> Option<ParsedStep>,
    ) -> Option<ParsedCase> {
        let mut directory = trial::load_nodes(&settings)?.roster;
        let mut steps = Vec::new();
        for step in &self.steps {
            if let Some(changed) = change(step, &directory) {
                changed.register_addresses(&mut directory);
                steps.push(changed);
            }
        }
        Some(ParsedCase { settings, steps, roster: Arc::new(directory), ..*self })
    }

    /// Returns a copy with one step replaced, or `None` if the new step cannot be written as a
    /// line.
    pub(super) fn with_entry(&self, index: usize, entry: Entry) -> Option<ParsedCase> {
        let mut steps = self.steps.clone();
        steps[index] = ParsedStep::of(entry, &self.roster)?;
        Some(self.with_steps(steps))
    }

    pub(super) fn with_steps(&self, steps: Vec<ParsedStep>) -> ParsedCase {
        let roster = Arc::clone(&self.roster);
        ParsedCase { settings: self.settings.clone(), steps, roster, ..*self }
    }
}
