//! Parses more steps for a run that is already in progress.

use crate::diagnostic::Diagnostic;
use crate::file::{ScriptStep, ScriptTable};
use crate::located::Located;
use crate::plan::{Plan, PlannedStep, ValueReader, header, newer_commands, script, validate};
use crate::step::Step;
use crate::warning::WarningKind;
use sim_core::Time;

/// The latest time that any run can reach.
pub const TIME_MAX: Time = Time(header::LIMIT_MAX.0);

/// Parses and validates `lines`, taking the plan's steps as already executed. The lines are added
/// to the plan's source, but not to its steps.
///
/// # Errors
/// Fails if a line is invalid.
pub fn parse(plan: &mut Plan, lines: &[&str]) -> Result<Vec<PlannedStep>, Vec<Diagnostic>> {
    let mut table = ScriptTable::default();
    for &line in lines {
        let line = plan.stand_ins.put_in_step(line, &plan.roster);
        let span = plan.source.add_line("step", &line);
        table.steps.push(Located { span, value: ScriptStep::Line(line) });
    }

    let mut reader = ValueReader::new(&plan.source);
    let script =
        script::read(&Located::new(table), &plan.steps, &plan.roster, &plan.header, &mut reader);
    let ValueReader { errors, warnings, .. } = reader;
    if !errors.is_empty() {
        return Err(errors);
    }

    // Append the new steps temporarily, because validation works on a whole plan.
    let executed_count = plan.steps.len();
    plan.steps.extend(script.steps);
    let mut errors = validate::check_continuation(plan, executed_count, header::LIMIT_MAX);
    errors.extend(newer_commands::check_support(plan).errors);
    let steps = plan.steps.split_off(executed_count);
    if !errors.is_empty() {
        return Err(errors);
    }
    plan.parse_warnings.extend(WarningKind::Misparsed.warnings(warnings));
    Ok(steps)
}

/// Returns the latest end of a step that is reached at `now`, counting only the times that it
/// states.
#[must_use]
pub fn latest_explicit_end(planned: &PlannedStep, now: Time) -> Time {
    let begin = now.max(planned.at.unwrap_or(now));
    let length = match planned.step {
        Step::WaitUntil(_, within)
        | Step::WaitReply(_, within)
        | Step::WaitMessage(_, within)
        | Step::WaitForCli(within) => within,
        _ => planned.duration,
    };
    validate::latest_end(&planned.step, begin).max(begin) + length.unwrap_or_default()
}
