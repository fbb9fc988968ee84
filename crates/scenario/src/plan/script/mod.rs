//! Parses the script: expands `repeat` blocks, and reads each line as a step or as input.

mod input;
mod session;
mod terminal;

use std::collections::{BTreeMap, BTreeSet};

use crate::diagnostic::Diagnostic;
use crate::file::{RepeatTable, ScriptStep, ScriptTable};
use crate::located::Located;
use crate::node_directory::{NewPods, NodeDirectory};
use crate::pasted::typography::with_plain_spaces;
use crate::plan::header::START;
use crate::plan::placeholders::{self, PlaceholderScope};
use crate::plan::{Header, LineContext, PlannedStep, StepOrigin, ValueReader};
use crate::source::{ByteSpan, Source};
use crate::step::{
    self, AmbiguousComparison, AmbiguousWrite, Context, Entry, LetValue, LineSplitter, Sequence,
    Statement, Step, WrittenStep,
};
use crate::step::{NodeCount, phrases};
use crate::template::{self, BoundValue, PlaceholderValue};
use crate::units::plural;
use crate::words::{Line, RangeBudget, numbers_in};
use session::{InputMark, InputReceiver};
use sim_engine::{Fault, NodeNo};
use terminal::{LineMeaning, TerminalState};

/// The maximum number of steps after expanding `repeat` blocks. A larger count is probably a typo.
const STEPS_MAX: u64 = 100_000;

/// Whether a step is inside a `repeat` block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Nesting {
    TopLevel,
    InRepeat,
}

/// The steps that could be parsed.
pub(super) struct ParsedScript {
    pub(super) steps: Vec<PlannedStep>,
    /// The indices of the steps that directly follow an invalid line. Lines that could not have
    /// changed the cluster are ignored.
    pub(super) gaps: Vec<usize>,
    pub(super) new_pods: NewPods,
}

impl ParsedScript {
    pub(super) fn prepend(&mut self, earlier: &[PlannedStep]) {
        self.steps.splice(0..0, earlier.iter().cloned());
        for gap in &mut self.gaps {
            *gap += earlier.len();
        }
    }
}

/// Parses a script that continues after the `earlier` steps. The script can use any names that
/// those steps define.
pub(super) fn read(
    script: &Located<ScriptTable>,
    earlier: &[PlannedStep],
    directory: &NodeDirectory,
    header: &Header,
    reader: &mut ValueReader<'_>,
) -> ParsedScript {
    // Scan the whole script first for the addresses and names that it introduces.
    let source = reader.source;
    let mut directory = directory.clone();
    for (_, address) in earlier.iter().flat_map(|planned| planned.step.moves()) {
        directory.add_future_address(address);
    }
    let single_steps = split_sequences(&script.value.steps, source, &directory);
    let start = header.start;
    let relocations = relocations(&single_steps, source, Context { roster: &directory, start });
    for (_, address) in relocations.iter().flat_map(Step::moves) {
        directory.add_future_address(address);
    }
    let all_steps = earlier.iter().map(|planned| &planned.step).chain(&relocations);
    directory.set_new_pods(header.pod_network, all_steps.flat_map(readdressed_pods).copied());
    let all_lines = lines(&single_steps);
    let all_names = placeholders::defined_names(all_lines.iter().copied());

    let mut step_reader = StepReader {
        source,
        earlier,
        earlier_lines: Vec::new(),
        all_lines,
        writes: None,
        context: Context { roster: &directory, start },
        names: earlier.iter().filter_map(|step| defined_name(&step.step)).collect(),
        all_names,
        invalid_offsets: Vec::new(),
        terminal: TerminalState::new(&directory),
        noted_session: None,
        range_budget: RangeBudget::default(),
        reader,
    };
    let steps = step_reader.read(&script.value.steps, Nesting::TopLevel);
    // Record where invalid lines were dropped, so that validation avoids follow-on errors.
    let gaps = first_steps_after(step_reader.invalid_offsets, &steps);

    // Do not report an empty script if its entries were dropped because of errors. Also allow an
    // empty generated script (one without a span), since its steps are added later.
    if script.value.steps.is_empty() && !script.span.is_empty() && reader.errors.is_empty() {
        let label = "expected at least one step";
        let error = Diagnostic::new("the script has no steps", script.span.clone(), label);
        reader.report(error.hint("add steps, such as `steps = [\"start all\", \"wait 5s\"]`"));
    }
    ParsedScript { steps, gaps, new_pods: directory.new_pods }
}

/// Returns the index of the first step after each source offset, or the number of steps. The indices
/// are sorted.
fn first_steps_after(mut offsets: Vec<usize>, steps: &[PlannedStep]) -> Vec<usize> {
    offsets.sort_unstable();
    let mut indices = Vec::new();
    let mut index = 0;
    for offset in offsets {
        index += steps[index..].iter().take_while(|step| step.span.start <= offset).count();
        indices.push(index);
    }
    indices
}

struct StepReader<'a, 's> {
    source: &'a Source,
    context: Context<'a>,
    /// The names defined by `let` so far, each with a sample value.
    names: BTreeMap<String, BoundValue>,
    /// The names defined anywhere in the script.
    all_names: BTreeSet<String>,
    /// The steps before this script.
    earlier: &'a [PlannedStep],
    /// The lines that have been read, but not yet searched for writes.
    earlier_lines: Vec<String>,
    all_lines: Vec<&'a str>,
    /// Collected at the first ambiguous condition, because most scripts have none.
    writes: Option<AmbiguousWrites>,
    /// The file offsets of invalid lines that might have changed the cluster.
    invalid_offsets: Vec<usize>,
    terminal: TerminalState<'a>,
    /// The last session about which a later command has got a note.
    noted_session: Option<ByteSpan>,
    range_budget: RangeBudget,
    reader: &'a mut ValueReader<'s>,
}

struct AmbiguousWrites {
    earlier: Vec<AmbiguousWrite>,
    all: Vec<AmbiguousWrite>,
}

impl StepReader<'_, '_> {
    /// Parses a list of entries and unrolls its loops.
    fn read(&mut self, entries: &[Located<ScriptStep>], nesting: Nesting) -> Vec<PlannedStep> {
        let mut steps: Vec<PlannedStep> = Vec::new();
        // Input lines that follow an invalid step are skipped, to avoid follow-on errors.
        let mut last_is_valid = true;
        let mut splitter = LineSplitter::new(self.context);
        for entry in entries {
            let text = match &entry.value {
                ScriptStep::Line(text) => text,
                ScriptStep::Repeat(table) => {
                    let unrolled = self.repeat(table, &entry.span, steps.len());
                    steps.extend(unrolled);
                    splitter.forget_target();
                    last_is_valid = true;
                    continue;
                }
            };

            // One line can hold several steps, optionally in a loop.
            let first_step = steps.len();
            let line = Line::new(text.clone(), entry.span.clone(), self.source);
            match splitter.split(line) {
                Ok(Sequence { rounds: None, steps: lines }) => {
                    for line in lines {
                        last_is_valid = self.read_line(line, nesting, last_is_valid, &mut steps);
                    }
                }
                Ok(Sequence { rounds: Some(rounds), steps: lines }) => {
                    let mut block = Vec::new();
                    for line in lines {
                        last_is_valid =
                            self.read_line(line, Nesting::InRepeat, last_is_valid, &mut block);
                    }
                    steps.extend(self.unroll(block, &rounds, steps.len()));
                }
                Err(error) => {
                    last_is_valid = false;
                    self.invalid_offsets.push(entry.span.start);
                    self.reader.report(error);
                }
            }
            for step in steps.iter_mut().skip(first_step + 1) {
                step.origin = StepOrigin::SameLine;
            }
        }
        steps
    }

    /// Parses a line, which is either a step or input for redis-cli, and adds it to `steps`.
    ///
    /// Returns the new value of `last_is_valid`: whether the most recent step could be parsed.
    fn read_line(
        &mut self,
        line: Line,
        nesting: Nesting,
        last_is_valid: bool,
        steps: &mut Vec<PlannedStep>,
    ) -> bool {
        let span = line.span.clone();
        let text = line.text.clone();
        let (written, meaning) = match self.interpret(line, steps) {
            Ok(lines) => lines,
            Err(error) => {
                self.reject(&text, &span, error);
                return false;
            }
        };

        match meaning {
            // Skip the input of an invalid step, to avoid follow-on errors.
            LineMeaning::Input(_, InputMark::Arrow | InputMark::None) if !last_is_valid => false,
            LineMeaning::Step(..) if !last_is_valid && written.text.trim() == "yes" => false,
            LineMeaning::Input(input, mark) => {
                if let Err(error) = self.add_input(&written, &input, &mark, nesting, steps) {
                    self.reject(&input.text, &span, error);
                }
                true
            }
            LineMeaning::Step(statement, context) => {
                match self.add_step(&statement, &written, context, nesting, steps) {
                    // Input after a comment still belongs to the step before that comment.
                    Ok(()) => last_is_valid || !step::is_comment(&statement.line),
                    Err(error) => {
                        self.reject(&statement.line.text, &span, error);
                        false
                    }
                }
            }
        }
    }

    /// Returns a line in its author's wording, and its meaning in the terminal.
    fn interpret(
        &mut self,
        mut line: Line,
        steps: &[PlannedStep],
    ) -> Result<(Line, LineMeaning), Diagnostic> {
        self.range_budget.spend(numbers_in(&line.text), line.full_span())?;

        if !line.text.is_ascii() {
            let plain = with_plain_spaces(&line);
            let is_input = step::input_text(&plain.text).is_some()
                || step::redis_prompt(&plain.text).is_some();
            let is_data = InputReceiver::adjacent(steps).is_some_and(|it| it.cli.reads_argument());
            if is_input && !is_data {
                line = plain;
            }
        }

        let directory = self.context.roster;
        let (mut written, prompt) = step::clean_prompted_line(line)?;
        if let Some(partition) = phrases::rewrite_as_partition(&written, directory)
            && self.lists_every_node(&partition)
        {
            written = partition;
        }
        let canonical = step::with_canonical_phrases(written.clone(), directory);
        Ok((written, self.terminal.read(canonical, prompt.as_ref(), steps)?))
    }

    /// Adds a step, with the warnings and notes about it.
    fn add_step(
        &mut self,
        statement: &Statement,
        written: &Line,
        context: LineContext,
        nesting: Nesting,
        steps: &mut Vec<PlannedStep>,
    ) -> Result<(), Diagnostic> {
        let (planned, entry) = self.plan_step(statement, written, context, nesting)?;

        let warnings = self.ambiguity_warnings(written, &statement.line, &entry, false, nesting);
        self.reader.warnings.extend(warnings);
        self.note_commented_command(written, nesting);
        self.note_command_outside_session(&planned, steps);
        if statement.invocation().is_some_and(|invocation| invocation.is_translated) {
            self.reader
                .note(Some("running `redis-cli --cluster` in place of redis-trib".to_owned()));
        }

        self.names.extend(defined_name(&planned.step));
        self.terminal.record_step(statement, &planned, written);
        steps.push(planned);
        Ok(())
    }

    /// Resolves a statement, and returns its step in both forms.
    fn plan_step(
        &mut self,
        statement: &Statement,
        written: &Line,
        context: LineContext,
        nesting: Nesting,
    ) -> Result<(PlannedStep, Entry), Diagnostic> {
        let line = &statement.line;
        let located = if statement.command().is_some() { written } else { line };
        if let Some(error) = self.placeholder_error(located, nesting) {
            return Err(error);
        }

        // Placeholders are resolved at run time, so parse the line with sample values.
        let mut expanded = template::expand(&line.text, |name| self.sample_value(name, nesting));
        expanded.text = NodeCount::with_samples(expanded.text, line, self.context.roster)?;
        let has_runtime_placeholders = expanded.text != line.text;
        let parsed = if has_runtime_placeholders {
            let example = Line::example(expanded, line.span.clone(), self.source);
            Statement::of(example, self.context.roster, None).and_then(|it| self.parse(&it))
        } else {
            self.parse(statement)
        };
        self.earlier_lines.push(line.text.clone());

        let (mut entry, failure_domains) = parsed?;
        if has_runtime_placeholders {
            statement.add_piped_input(&mut entry);
        }
        let Entry::Step { at, after, duration, start_offset, step } = entry.clone() else {
            unreachable!("the terminal has told input from steps");
        };
        // The `at` prefix has no placeholders, so `start_offset` is the same offset before and after
        // expansion.
        let text = line.text[start_offset..].trim_end().to_owned();
        let container_rules =
            statement.container_rules.filter(|_| matches!(step, Step::Process(..)));
        let planned = PlannedStep::new(text, line.full_span(), duration, step);
        Ok((
            PlannedStep {
                at,
                after,
                has_runtime_placeholders,
                container_rules,
                failure_domains,
                context,
                ..planned
            },
            entry,
        ))
    }

    fn lists_every_node(&self, partition: &Line) -> bool {
        let Ok(Entry::Step { step, .. }) = step::parse(partition, self.context) else {
            return false;
        };
        let faults = step.faults();
        let [Fault::Partition(groups)] = faults.as_slice() else { return false };
        groups.iter().map(Vec::len).sum::<usize>() == self.context.roster.len()
    }

    /// Returns the warnings about a valid line that may not mean what its author intended.
    fn ambiguity_warnings(
        &self,
        written: &Line,
        canonical: &Line,
        entry: &Entry,
        is_data: bool,
        nesting: Nesting,
    ) -> Vec<Diagnostic> {
        let mut warnings = Vec::new();
        warnings.extend(self.scope(nesting).literal_counter(written, entry));

        // The input of `redis-cli -x` cannot be quoted.
        if is_data {
            return warnings;
        }

        let expand =
            |text: &str| template::expand(text, |name| self.sample_value(name, nesting)).text;
        let step = WrittenStep { written, canonical, context: self.context, expand: &expand };
        warnings.extend(step.warning(entry));
        warnings.extend(phrases::phrase_warning(written, &canonical.text, self.context.roster));
        warnings
    }

    /// Adds a note if a comment is a command with root's prompt.
    fn note_commented_command(&mut self, written: &Line, nesting: Nesting) {
        let expand =
            |text: &str| template::expand(text, |name| self.sample_value(name, nesting)).text;
        let step =
            WrittenStep { written, canonical: written, context: self.context, expand: &expand };
        let Some(command) = step.command_in_comment() else { return };
        let text = format!(
            "`{command}` does not run, because `#` starts a comment. If that is root's prompt, \
             remove it; to keep the comment, write `note` instead"
        );
        self.note_at(&written.span, &text);
    }

    /// Parses a statement, and records any remarks about its meaning.
    fn parse(&mut self, statement: &Statement) -> Result<(Entry, Vec<Vec<NodeNo>>), Diagnostic> {
        let context = self.context;
        if let Some(comparison) = AmbiguousComparison::find(&statement.line) {
            let writes = self.collect_writes();
            if let Some((entry, warning)) =
                comparison.resolve(&writes.earlier, &writes.all, context)
            {
                self.reader.warnings.push(warning);
                return Ok((entry, Vec::new()));
            }
        }

        let (entry, remarks) = statement.parse(context)?;
        self.reader.note(remarks.note);
        self.reader.warnings.extend(remarks.warnings);
        Ok((entry, remarks.failure_domains))
    }

    /// Returns the script's writes, after searching the lines that were read since the last call.
    fn collect_writes(&mut self) -> &AmbiguousWrites {
        let writes = self.writes.get_or_insert_with(|| {
            let earlier = self.earlier.iter().flat_map(PlannedStep::lines);
            AmbiguousWrites {
                earlier: earlier.flat_map(|line| AmbiguousWrite::find_all(&line)).collect(),
                all: self
                    .all_lines
                    .iter()
                    .flat_map(|line| AmbiguousWrite::find_all(line))
                    .collect(),
            }
        });
        for line in self.earlier_lines.drain(..) {
            writes.earlier.extend(AmbiguousWrite::find_all(&line));
        }
        writes
    }

    /// Reports an invalid line, and suppresses the follow-on errors that skipping the line would
    /// cause.
    fn reject(&mut self, text: &str, span: &ByteSpan, error: Diagnostic) {
        self.reader.report(error);
        let mut words = step::words_from_verb(text);
        match (words.next(), words.next()) {
            (Some("let"), Some(name)) => {
                let is_number = text.contains("epoch") || text.contains("cluster_");
                let example =
                    if is_number { BoundValue::Number(1) } else { BoundValue::Node(NodeNo(0)) };
                self.names.insert(name.to_owned(), example);
            }
            (Some("wait"), Some("for")) => self.invalid_offsets.push(span.start),
            (Some("expect" | "wait" | "log" | "note"), _) => {}
            _ => self.invalid_offsets.push(span.start),
        }
    }

    /// Expands a `repeat` block.
    fn repeat(&mut self, table: &RepeatTable, span: &ByteSpan, before: usize) -> Vec<PlannedStep> {
        let block = self.read(&table.steps, Nesting::InRepeat);
        if table.repeat.value == 0 || table.steps.is_empty() {
            let error = Diagnostic::new(
                "empty `repeat` block",
                span.clone(),
                "expected at least one step and one repetition",
            );
            self.invalid_offsets.push(span.start);
            self.reader.report(
                error.hint("a valid block looks like `{ repeat = 3, steps = [\"wait 1s\"] }`"),
            );
            return Vec::new();
        }
        self.unroll(block, &table.repeat, before)
    }

    /// Returns the steps of all rounds of a loop that follows `steps_before` other steps.
    ///
    /// If the script would become too long, reports an error and returns a single round.
    fn unroll(
        &mut self,
        block: Vec<PlannedStep>,
        count: &Located<u64>,
        steps_before: usize,
    ) -> Vec<PlannedStep> {
        if block.is_empty() {
            return block;
        }

        let rounds = count.value;
        let total = (block.len() as u64).saturating_mul(rounds).saturating_add(steps_before as u64);
        if total > STEPS_MAX {
            let label = format!("{}, {rounds} times", plural(block.len(), "step"));
            let message = format!("the script has more than {STEPS_MAX} steps");
            self.reader.report(Diagnostic::new(message, count.span.clone(), label));
            return block;
        }

        // The first round was accounted for when it was read.
        let numbers: u64 = block.iter().map(|step| numbers_in(&step.text)).sum();
        let repeated = numbers.saturating_mul(rounds.saturating_sub(1));
        if let Err(error) = self.range_budget.spend(repeated, count.span.clone()) {
            self.reader.report(error);
            return block;
        }

        let mut steps = Vec::new();
        for round in 1..=rounds {
            for step in &block {
                // A step in nested loops keeps the round of the innermost one.
                steps.push(PlannedStep { round: step.round.or(Some(round)), ..step.clone() });
            }
        }
        steps
    }

    /// Returns an error if the line contains an unknown placeholder.
    fn placeholder_error(&self, line: &Line, nesting: Nesting) -> Option<Diagnostic> {
        let scope = self.scope(nesting);
        let is_note = step::words_from_verb(&line.text).next() == Some("note");
        if is_note { scope.check_note(line) } else { scope.check_step(line) }
    }

    fn scope(&self, nesting: Nesting) -> PlaceholderScope<'_> {
        PlaceholderScope {
            roster: self.context.roster,
            names: &self.names,
            all_names: &self.all_names,
            in_repeat: nesting == Nesting::InRepeat,
        }
    }

    /// Returns a sample value for a placeholder, so that the step can be validated before the real
    /// value is known.
    fn sample_value(&self, placeholder: &str, nesting: Nesting) -> Option<String> {
        let directory = self.context.roster;
        match template::resolve(placeholder, directory, |name| self.names.get(name).copied())? {
            PlaceholderValue::Name(_) | PlaceholderValue::Port(_) if directory.is_empty() => None,
            PlaceholderValue::Name(node) => Some(directory.name(node)),
            PlaceholderValue::Port(node) => Some(directory.address(node).port().to_string()),
            PlaceholderValue::Number(number) => Some(number.to_string()),
            PlaceholderValue::Id(_) => Some("0".repeat(40)),
            PlaceholderValue::SavedId(id) => Some(id.to_string()),
            PlaceholderValue::Round => (nesting == Nesting::InRepeat).then(|| "1".to_owned()),
        }
    }
}

/// Returns the entries with one step on each line. An invalid sequence is kept as it is, and is
/// reported when the script is read.
pub(crate) fn split_sequences(
    entries: &[Located<ScriptStep>],
    source: &Source,
    directory: &NodeDirectory,
) -> Vec<Located<ScriptStep>> {
    // The date of the start only affects the times of steps, which are not kept.
    let mut splitter = LineSplitter::new(Context { roster: directory, start: START });
    let mut split = Vec::new();
    for entry in entries {
        let (rounds, steps) = match &entry.value {
            ScriptStep::Repeat(table) => {
                splitter.forget_target();
                (Some(table.repeat.clone()), split_sequences(&table.steps, source, directory))
            }
            ScriptStep::Line(text) => {
                let line = Line::new(text.clone(), entry.span.clone(), source);
                match splitter.split(line) {
                    Ok(Sequence { rounds, steps }) => {
                        (rounds, steps.into_iter().map(line_entry).collect())
                    }
                    Err(_) => (None, vec![entry.clone()]),
                }
            }
        };

        if let Some(repeat) = rounds {
            let block = ScriptStep::Repeat(RepeatTable { repeat, steps });
            split.push(Located { value: block, span: entry.span.clone() });
        } else {
            split.extend(steps);
        }
    }
    split
}

fn line_entry(line: Line) -> Located<ScriptStep> {
    Located { value: ScriptStep::Line(line.text), span: line.span }
}

/// Returns the name defined by a `let` step, together with a sample value.
pub fn defined_name(step: &Step) -> Option<(String, BoundValue)> {
    let Step::Let(name, what) = step else { return None };
    let example = match what {
        LetValue::Node(_) => BoundValue::Node(NodeNo(0)),
        LetValue::Number(..) => BoundValue::Number(1),
        LetValue::Id(id) => BoundValue::Id(*id),
    };
    Some((name.clone(), example))
}

/// Returns the steps that may give a node a new address. Loops are not expanded.
fn relocations(
    entries: &[Located<ScriptStep>],
    source: &Source,
    context: Context<'_>,
) -> Vec<Step> {
    const VERBS: [&str; 4] = ["move", "restart", "delete", "drain"];

    let mut steps = Vec::new();
    for entry in entries {
        match &entry.value {
            ScriptStep::Repeat(table) => steps.extend(relocations(&table.steps, source, context)),
            ScriptStep::Line(text) if VERBS.iter().any(|verb| text.contains(verb)) => {
                let line = Line::new(text.clone(), entry.span.clone(), source);
                let parsed = step::normalise_with_names(line, context.roster)
                    .and_then(|line| step::parse(&line, context));
                if let Ok(Entry::Step { step, .. }) = parsed {
                    steps.push(step);
                }
            }
            ScriptStep::Line(_) => {}
        }
    }
    steps
}

/// Returns the nodes whose pods a step replaces at a new address.
fn readdressed_pods(step: &Step) -> &[NodeNo] {
    match step {
        Step::Pods(pods) if !pods.options.keeps_address => &pods.nodes,
        _ => &[],
    }
}

/// Returns all lines of a script, including those in `repeat` blocks, without expanding the blocks.
fn lines(entries: &[Located<ScriptStep>]) -> Vec<&str> {
    let lines = entries.iter().flat_map(|entry| match &entry.value {
        ScriptStep::Line(text) => vec![text.as_str()],
        ScriptStep::Repeat(table) => lines(&table.steps),
    });
    lines.collect()
}
