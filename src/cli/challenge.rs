//! `sim challenge`: lists and describes the challenges, and judges solutions.

use std::io;
use std::path::Path;

use crate::challenge::{AttemptResult, Challenge, NoChallenge, steps};
use crate::cli::args::ChallengeArgs;
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::{name, text};
use crate::cli::new::write_new;
use crate::cli::terminal::width;
use sim_runner::report::lesson::Sheet;
use sim_runner::story::telling::duration;
use sim_scenario::visible::Visible;

impl From<NoChallenge> for CliError {
    fn from(error: NoChallenge) -> CliError {
        CliError::Usage(error.to_string(), error.hint())
    }
}

pub(super) fn run(args: &ChallengeArgs, out: &mut dyn io::Write) -> CliResult {
    let mut sheet = Sheet { out, width: width() };
    let Some(asked) = &args.challenge else { return list(&mut sheet) };
    let challenge = Challenge::named(asked)?;
    let attempt = match (&args.export, &args.solution) {
        (Some(file), _) => return write_ground(&challenge, file, sheet.out),
        (None, Some(file)) => challenge.judge(&name(file), &text(file)?),
        (None, None) if args.steps.is_empty() => return describe(&challenge, &mut sheet),
        (None, None) => challenge.judge_steps("your steps", &args.steps.join("\n")),
    };
    match attempt.map_err(CliError::Rejected)? {
        AttemptResult::NotYet(why) => {
            sheet.paragraph(&format!("Not yet: {why}."))?;
            Ok(ExitStatus::Unexpected)
        }
        AttemptResult::Done(feat) => {
            sheet.heading(&feat.sentence(challenge.best()))?;
            for (at, text) in &feat.moments {
                sheet.point(&format!("{:.1} s: {text}", at.as_micros() as f64 / 1e6))?;
            }
            sheet.heading("Why")?;
            sheet.paragraph(&challenge.why)?;
            Ok(ExitStatus::Fine)
        }
    }
}

fn list(sheet: &mut Sheet<'_>) -> CliResult {
    for its in Challenge::all()? {
        writeln!(sheet.out, "{:>2}  {:<15} {}", its.number, its.name, its.line())?;
    }
    writeln!(sheet.out, "\nRun `sim challenge 1` to see the first challenge.")?;
    Ok(ExitStatus::Fine)
}

fn describe(its: &Challenge, sheet: &mut Sheet<'_>) -> CliResult {
    sheet.heading(&its.title)?;
    sheet.paragraph(&its.task)?;
    sheet.heading("Allowed steps")?;
    for tool in &its.tools {
        sheet.point(&tool.to_string())?;
    }
    let (time, best) = (duration(its.lasts), steps(its.best()));
    sheet.paragraph(&format!("Time limit: {time}. Best known solution: {best}."))?;
    let example = its.tools.first().map(ToString::to_string).unwrap_or_default();
    let example = example.replacen("NODE", "7000", 1);
    writeln!(sheet.out, "\n  sim challenge {} \"after 5s {example}\"", its.name)?;
    writeln!(
        sheet.out,
        "  sim challenge {} --export mine.toml   # the cluster as a scenario",
        its.name
    )?;
    Ok(ExitStatus::Fine)
}

fn write_ground(its: &Challenge, file: &Path, out: &mut dyn io::Write) -> CliResult {
    if let Some(name) = write_new(file, &its.ground, out)? {
        writeln!(
            out,
            "Created {0}. Add your steps before its last `wait`, then run:\n  sim challenge \
                {1} --solution {0}",
            Visible(&name),
            its.name
        )?;
    }
    Ok(ExitStatus::Fine)
}
