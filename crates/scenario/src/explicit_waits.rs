//! Writes a script as resolved steps, for tools that go on to edit it.
//!
//! An automatic wait depends on the steps around it, and a line in a shell or a session on those
//! before it. Adding, removing or splitting a line could otherwise change the meaning of others.

use crate::file::{ScenarioFile, ScriptStep};
use crate::located::Located;
use crate::plan::auto_wait::{WAIT, has_wait};
use crate::plan::{LineContext, Plan, PlannedStep, split_sequences};
use crate::source::ByteSpan;
use crate::step::{Command, Step};

/// Returns an equivalent scenario without `auto-wait`, in which no line depends on another. `plan`
/// must have been loaded from a [serialisation](ScenarioFile::to_toml) of the same script.
#[must_use]
pub fn with_explicit_waits(file: &ScenarioFile, plan: &Plan) -> ScenarioFile {
    let mut written = file.clone();
    if !plan.has_dependent_lines() {
        return written;
    }
    // The plan's spans refer to the serialisation, and those of `file` to the user's text.
    let (serialised, ..) = crate::read("", plan.source.file().text.as_bytes(), &[])
        .expect("the plan was loaded from this text");

    let script = &mut written.script.value;
    script.auto_wait = None;

    let originals = std::mem::take(&mut script.steps);
    let mut remaining = plan.steps.as_slice();
    for (original, entry) in originals.iter().zip(&serialised.script.value.steps) {
        let is_own = |step: &PlannedStep| step.is_auto_wait() || step.span.start < entry.span.end;
        let (own, later) =
            remaining.split_at(remaining.iter().take_while(|step| is_own(step)).count());
        remaining = later;

        // A loop stays a loop unless its lines are dependent, or its rounds have waits, which can differ.
        let (body, wait) = own.split_at(own.len() - usize::from(ends_with_auto_wait(own)));
        let is_loop = body.first().is_some_and(|step| step.round.is_some());
        let mut entries =
            if is_loop && !body.iter().any(|step| has_wait(step) || is_dependent(step)) {
                split_sequences(std::slice::from_ref(entry), &plan.source, &plan.roster)
            } else {
                body.iter().flat_map(PlannedStep::unrolled_lines).map(entry_of).collect()
            };
        entries.extend(wait.iter().flat_map(PlannedStep::unrolled_lines).map(entry_of));

        set_spans(&mut entries, &original.span);
        script.steps.extend(entries);
    }
    written
}

impl Plan {
    /// Returns true if [`with_explicit_waits`] would change the script.
    #[doc(hidden)]
    #[must_use]
    pub fn has_dependent_lines(&self) -> bool {
        self.auto_wait || self.steps.iter().any(is_dependent)
    }
}

fn is_dependent(planned: &PlannedStep) -> bool {
    matches!(planned.context, LineContext::HasImplicitParts | LineContext::OpensShell)
}

impl PlannedStep {
    /// Returns lines that have the same effect outside a loop, and without `auto-wait`.
    #[doc(hidden)]
    #[must_use]
    pub fn unrolled_lines(&self) -> Vec<String> {
        let mut lines = self.lines();
        if let Step::Command(Command::RedisCli(cli)) = &self.step {
            for (index, typed) in cli.stdin.iter().enumerate().rev() {
                if typed.follows_auto_wait {
                    lines.insert(index + 1, WAIT.to_owned());
                }
            }
        }
        if let Some(round) = self.round {
            for line in &mut lines {
                *line = line.replace("{round}", &round.to_string());
            }
        }
        lines
    }
}

fn ends_with_auto_wait(steps: &[PlannedStep]) -> bool {
    steps.last().is_some_and(PlannedStep::is_auto_wait)
}

fn entry_of(line: String) -> Located<ScriptStep> {
    Located::new(ScriptStep::Line(line))
}

fn set_spans(entries: &mut [Located<ScriptStep>], span: &ByteSpan) {
    for entry in entries {
        entry.span = span.clone();
        if let ScriptStep::Repeat(block) = &mut entry.value {
            set_spans(&mut block.steps, span);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(steps: &str, expected: &str) {
        let parse = |key: &str, steps: &str| {
            let text = format!(
                "cluster = {{ masters = 3, formed = true }}\nscript = {{ {key} steps = [{steps}] }}"
            );
            crate::parse("a.toml", text.as_bytes(), &[]).unwrap()
        };
        let file = parse("auto-wait = true,", steps);
        let plan = crate::load("a.toml", file.to_toml().unwrap().as_bytes(), &[]).unwrap();
        let expected = parse("", &expected.replace('*', &format!("'{WAIT}'")));
        assert_eq!(with_explicit_waits(&file, &plan).script, expected.script);
    }

    #[test]
    fn a_sequence_is_split_without_new_waits() {
        check(
            "'kill 7000, restart', 'at +90s ping'",
            "'kill 7000', 'restart 7000', 'at +90s ping'",
        );
        check("'kill 7000, restart', 'ping'", "'kill 7000', 'restart 7000', *, 'ping'");
    }

    #[test]
    fn only_a_loop_with_waits_is_unrolled() {
        check("'repeat 2 times: pause 7000, resume'", "'repeat 2 times: pause 7000, resume', *");
        check(
            "{ repeat = 2, steps = ['set a {round}', 'restart 7000'] }, 'wait 1s'",
            "'set a 1', 'restart 7000', *, 'set a 2', 'restart 7000', 'wait 1s'",
        );
    }

    #[test]
    fn input_stays_with_its_command() {
        let session = "'redis-cli -p 7000'";
        check(
            &format!("{session}, '> bgsave', '> ping', '> save', 'expect output contains OK'"),
            &format!(
                "{session}, '> bgsave', *, '> ping', '> save', 'expect output contains OK', *"
            ),
        );
    }
}
