//! `sim lesson`: asks, shows and explains.

use std::io::{self, IsTerminal as _};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;

use crate::cli::args::{LessonArgs, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::load::{load_text, name, text};
use crate::cli::new::write_new;
use crate::cli::progress::Progress;
use crate::cli::terminal::width;
use crate::shipped::{GLOSSARY, Shipped};
use sim_runner::lesson::{GoalResult, NoFigure, ground, judge, measured};
use sim_runner::report::lesson::{LearnerView, Sheet};
use sim_runner::report::transcript::Transcript;
use sim_runner::report::width::Width;
use sim_runner::runner::{self, Options};
use sim_runner::sweep::{Seeds, Sweep};
use sim_scenario::parse;
use sim_scenario::plan::Plan;
use sim_scenario::plan::lesson::{Check, Goal, Lesson, QuizQuestion};
use sim_scenario::visible::Visible;
use sim_store::rng::Seed;

/// A lesson that was found.
struct OpenLesson {
    /// How it was asked for.
    asked: String,
    path: PathBuf,
    bytes: Vec<u8>,
    plan: Plan,
    lesson: Lesson,
}

pub(super) fn run(args: &LessonArgs, out: &mut dyn io::Write) -> CliResult {
    let mut sheet = Sheet { out, width: width() };
    let Some(asked) = &args.lesson else { return list(sheet.out) };
    if asked == "words" {
        return words(&mut sheet);
    }
    let found = find(asked, args.version.as_deref())?;
    match (&args.export, &args.solution) {
        (Some(file), _) => write_ground(&found, file, sheet.out),
        (None, Some(file)) => check(&found, file, &mut sheet),
        (None, None) => teach(&found, args.runs, &mut sheet),
    }
}

fn list(out: &mut dyn io::Write) -> CliResult {
    for (shipped, number) in Shipped::lessons().zip(1..) {
        writeln!(out, "{number:>2}  {}", shipped.title())?;
    }
    writeln!(out, "\n`sim lesson 1` begins; `sim lesson words` says what the words mean.")?;
    Ok(ExitStatus::Fine)
}

fn words(sheet: &mut Sheet<'_>) -> CliResult {
    let words: toml::Table = GLOSSARY.parse().unwrap_or_default();
    for (word, meaning) in &words {
        sheet.point(&format!("{word}: {}", meaning.as_str().unwrap_or_default()))?;
    }
    Ok(ExitStatus::Fine)
}

/// One that comes along, by its number, or a file. Its nodes are of this version, if one is given.
fn find(asked: &str, version: Option<&str>) -> CliResult<OpenLesson> {
    let count = Shipped::lessons().count();
    let path = match asked.parse::<usize>() {
        Ok(number) => {
            let shipped = number.checked_sub(1).and_then(|number| Shipped::lessons().nth(number));
            let name = shipped.map(|shipped| format!("@{}", shipped.name()));
            PathBuf::from(name.ok_or_else(|| {
                let message = format!("there is no lesson {number}");
                CliError::Usage(message, format!("they are numbered from 1 to {count}"))
            })?)
        }
        // A word alone is no file that could be meant.
        Err(_) if !asked.contains(['.', '/', '@', '-']) && !Path::new(asked).exists() => {
            let message = format!("there is no lesson `{}`", Visible(asked));
            let hint = format!("they are numbered from 1 to {count}: `sim lesson` lists them");
            return Err(CliError::Usage(message, hint));
        }
        Err(_) => PathBuf::from(asked),
    };
    // Read once: standard input cannot be read again.
    let mut bytes = text(&path)?;
    if let Some(version) = version {
        let file = parse(&name(&path), &bytes, &[version_key(version)]);
        let file = file.map_err(CliError::Rejected)?.to_toml();
        bytes = file.map_err(|error| CliError::Usage(error.to_string(), String::new()))?.into();
    }
    let plan = load_text(&path, &bytes, &[])?;
    let lesson = plan.lesson.clone().ok_or_else(|| {
        let message = format!("`{}` is no lesson", Visible(asked));
        CliError::usage(message, "a lesson is a scenario with a `[lesson]` (`sim help lessons`)")
    })?;
    Ok(OpenLesson { asked: asked.to_owned(), path, bytes, plan, lesson })
}

fn teach(found: &OpenLesson, runs: u32, sheet: &mut Sheet<'_>) -> CliResult {
    let OpenLesson { lesson, plan, .. } = found;
    sheet.heading(&plan.header.title)?;
    sheet.paragraph(&lesson.begin)?;
    sheet.heading("What do you think?")?;
    ask(&lesson.predict, sheet)?;
    sheet.heading("This is what happens")?;
    let transcript = Transcript::new(&mut *sheet.out).within(sheet.width);
    let mut shown = LearnerView { sink: transcript, plan };
    let summary = runner::run(plan, &Options::default(), &mut shown).summary;
    shown.sink.finish()?;
    sheet.heading("Why")?;
    sheet.paragraph(&lesson.answer)?;
    figures(found, runs, sheet)?;
    if !lesson.more.is_empty() {
        sheet.heading("Try it")?;
        sheet.paragraph(&lesson.more)?;
        let again = Visible(&found.asked);
        writeln!(
            sheet.out,
            "\n  sim lesson {again} --export mine.toml   # then write steps into it\n  sim run mine.toml"
        )?;
    }
    match &lesson.check {
        Some(Check::Question(question)) => {
            sheet.heading("And now?")?;
            ask(question, sheet)?;
        }
        Some(Check::Goal(Goal { text, .. })) => {
            sheet.heading("Your turn")?;
            sheet.paragraph(text)?;
            writeln!(sheet.out, "\n  sim lesson {} --solution mine.toml", Visible(&found.asked))?;
        }
        None => {}
    }
    Ok(summary.ending.into())
}

/// Asks until there is an answer, and says whether it is right. Where the input ends, the right answer is said.
fn ask(asked: &QuizQuestion, sheet: &mut Sheet<'_>) -> CliResult<()> {
    let prompt = match asked.choices.len() {
        0 => "your answer".to_owned(),
        count => format!("1 to {count}"),
    };
    sheet.question(asked)?;
    let answer = loop {
        write!(sheet.out, "{prompt}: ")?;
        sheet.out.flush()?;
        let mut typed = String::new();
        let is_over = io::stdin().read_line(&mut typed)? == 0;
        let typed = typed.trim();
        // A terminal shows what is typed, and the end of its line.
        if is_over || !io::stdin().is_terminal() {
            writeln!(sheet.out, "{}", Visible(typed))?;
        }
        if is_over || asked.is_answered_by(typed) {
            break typed.to_owned();
        }
    };
    match asked.is_right(&answer) {
        true => writeln!(sheet.out, "Right.")?,
        false => sheet.paragraph(&format!("It is: {}", asked.answer))?,
    }
    Ok(())
}

/// What comes out of many runs. Each sentence is written as soon as it is known.
fn figures(found: &OpenLesson, runs: u32, sheet: &mut Sheet<'_>) -> CliResult<()> {
    let OpenLesson { lesson, bytes, path, .. } = found;
    let Some(last) = runs.checked_sub(1).filter(|_| !lesson.figures.is_empty()) else {
        return Ok(());
    };
    sheet.heading(&format!("In {runs} runs, each with other luck"))?;
    sheet.out.flush()?;
    let threads = available_parallelism().unwrap_or(NonZeroUsize::MIN);
    for figure in &lesson.figures {
        let measured = measured(figure, &name(path), bytes).map_err(|error| match error {
            NoFigure::Rejected(rejected) => CliError::Rejected(rejected),
            NoFigure::Measure(error) => CliError::Usage(error.message, error.hint),
        })?;
        let seeds = Seeds::up_to(Seed(last.into()));
        let sweep = Sweep { plan: &measured.plan, measures: &measured.measures, seeds };
        let progress = Progress::start(move |done| format!("{done} of {runs} runs"));
        let results = sweep
            .run(threads, &|| progress.one_more())
            .map_err(|error| CliError::Usage(error.to_string(), String::new()))?;
        drop(progress);
        let values: Vec<_> = results.runs.iter().map(|run| measured.value(run)).collect();
        sheet.point(&measured.sentence(&values))?;
        sheet.out.flush()?;
    }
    Ok(())
}

fn write_ground(found: &OpenLesson, file: &Path, out: &mut dyn io::Write) -> CliResult {
    let ground = ground(&name(&found.path), &found.bytes).map_err(CliError::Rejected)?;
    let ground = format!("{}\n{ground}", task(found, file));
    if let Some(name) = write_new(file, &ground, out)? {
        writeln!(out, "{} is there. Write steps in front of its last `wait`.", Visible(&name))?;
    }
    Ok(ExitStatus::Fine)
}

/// What there is to do with the cluster in a file, as remarks at its head.
fn task(found: &OpenLesson, file: &Path) -> String {
    let (asked, file) = (Visible(&found.asked), file.display().to_string());
    let file = if file == "-" { "FILE" } else { &file };
    let text = match &found.lesson.check {
        Some(Check::Goal(goal)) => &goal.text,
        _ => &found.lesson.more,
    };
    let mut lines = vec![text.split_whitespace().collect::<Vec<_>>().join(" ")];
    if let Some(Check::Goal(Goal { without, .. })) = &found.lesson.check
        && !without.is_empty()
    {
        lines.push(format!("Do it without these steps: {}.", without.join(", ")));
    }
    lines.push(
        "Write steps in front of the last `wait`; `sim help steps` lists them. Then:".to_owned(),
    );
    lines.push(format!("  sim run {}", Visible(file)));
    if let Some(Check::Goal(_)) = &found.lesson.check {
        lines.push(format!("  sim lesson {asked} --solution {}", Visible(file)));
    }
    let width = Width::default().behind(2);
    let lines = lines.iter().filter(|line| !line.is_empty()).flat_map(|line| width.lines(line));
    lines.map(|line| format!("# {line}\n")).collect()
}

fn check(found: &OpenLesson, file: &Path, sheet: &mut Sheet<'_>) -> CliResult {
    let Some(Check::Goal(goal)) = &found.lesson.check else {
        let message = format!("lesson {} has no goal to reach", Visible(&found.asked));
        return Err(CliError::usage(message, "it ends with a question"));
    };
    match judge(goal, &name(file), &text(file)?).map_err(CliError::Rejected)? {
        GoalResult::Reached => {
            writeln!(sheet.out, "Done: that is it.")?;
            return Ok(ExitStatus::Fine);
        }
        GoalResult::NotYet(why) => sheet.paragraph(&format!("Not yet: {why}"))?,
        GoalResult::NotThisWay(step) => sheet.paragraph(&format!("Not with this step: {step}"))?,
    }
    Ok(ExitStatus::Unexpected)
}
