//! `sim lesson`: runs an interactive lesson in the terminal.

mod demonstration;
mod exercise;
mod instructions;
mod pager;
mod statistics;
mod transcript;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

pub(super) use crate::cli::lesson::transcript::abridge;

use crate::built_in::{BuiltIn, GLOSSARY};
use crate::cli::args::{Color, LessonArgs, version_key};
use crate::cli::error::{CliError, CliResult, ExitStatus};
use crate::cli::input::ScenarioFiles;
use crate::cli::lesson::demonstration::demonstrate;
use crate::cli::lesson::exercise::{LessonExercise, check_attempt};
use crate::cli::lesson::instructions::{to_script_steps, wrap};
use crate::cli::lesson::pager::LessonPager;
use crate::cli::lesson::statistics::print_statistics;
use crate::cli::load::{load_text, name, text};
use crate::cli::new::write_new;
use crate::cli::prompt::{ExercisePrompt, PromptExit, read_line};
use crate::cli::terminal::width;
use crate::cli::watch::interactive_height;
use sim_analysis::lesson::FINAL_WAIT_STEP;
use sim_analysis::report::LessonWriter;
use sim_runner::report::{Width, shell};
use sim_scenario::diagnostic::Rejected;
use sim_scenario::escape::Escaped;
use sim_scenario::plan::{Check, Lesson, Plan, QuizQuestion};
use sim_scenario::{load_from, parse};

struct LoadedLesson {
    /// The lesson number or path as given on the command line.
    argument: String,
    path: PathBuf,
    bytes: Vec<u8>,
    plan: Plan,
    lesson: Lesson,
}

pub(super) fn run(args: &LessonArgs, color: Color, out: &mut dyn io::Write) -> CliResult {
    let mut writer = LessonWriter { out, width: width() };
    let Some(requested) = &args.lesson else { return list(writer.out) };
    if requested == "words" {
        return glossary(&mut writer);
    }
    let open = find(requested, args.version.as_deref())?;
    match (&args.export, &args.solution) {
        (Some(file), _) => export(&open, file, writer.out),
        (None, Some(file)) => check(&open, file, &mut writer),
        (None, None) => {
            let mut pager = LessonPager::new(writer.out, interactive_height());
            let result = present_lesson(&open, args.runs, color, &mut pager);
            pager.flush()?;
            result
        }
    }
}

fn list(out: &mut dyn io::Write) -> CliResult {
    for (shipped, number) in BuiltIn::lessons().zip(1..) {
        writeln!(out, "{number:>2}  {}", shipped.title())?;
    }
    writeln!(out, "\nRun `sim lesson 1` to start, or `sim lesson words` for the glossary.")?;
    Ok(ExitStatus::Success)
}

fn glossary(writer: &mut LessonWriter<'_>) -> CliResult {
    let words: toml::Table = GLOSSARY.parse().unwrap_or_default();
    for (word, meaning) in &words {
        writer.list_item(&format!("{word}: {}", meaning.as_str().unwrap_or_default()))?;
    }
    Ok(ExitStatus::Success)
}

/// Loads a built-in lesson by number, or a lesson file by path. `version` overrides the server
/// version of its nodes.
fn find(requested: &str, version: Option<&str>) -> CliResult<LoadedLesson> {
    let path = lesson_path(requested)?;

    // Read the text only once, because standard input cannot be read a second time.
    let mut bytes = text(&path)?;
    if let Some(version) = version {
        let file = parse(&name(&path), &bytes, &[version_key(version)])
            .map_err(CliError::InvalidScenario)?;
        let toml = file.to_toml().map_err(|error| CliError::usage(error.to_string(), ""))?;
        bytes = toml.into_bytes();
    }

    let plan = load_text(&path, &bytes, &[])?;
    let Some(lesson) = plan.lesson.clone() else {
        let message = format!("`{}` is not a lesson", Escaped(requested));
        let hint = "a lesson is a scenario with a `[lesson]` table (see `sim help lessons`)";
        return Err(CliError::usage(message, hint));
    };
    Ok(LoadedLesson { argument: shell::quote(requested), path, bytes, plan, lesson })
}

/// Resolves a lesson number to `@NAME`. Any other argument is a path.
fn lesson_path(requested: &str) -> CliResult<PathBuf> {
    let count = BuiltIn::lessons().count();
    if let Ok(number) = requested.parse::<usize>() {
        let shipped = number.checked_sub(1).and_then(|index| BuiltIn::lessons().nth(index));
        let Some(shipped) = shipped else {
            let hint = format!("lessons are numbered from 1 to {count}");
            return Err(CliError::Usage { message: format!("no lesson {number}"), hint });
        };
        return Ok(PathBuf::from(format!("@{}", shipped.name())));
    }

    // Treat a bare word as a mistyped lesson number rather than a missing file.
    if !requested.contains(['.', '/', '@', '-']) && !Path::new(requested).exists() {
        let message = format!("no lesson `{}`", Escaped(requested));
        let hint = format!("lessons are numbered from 1 to {count}; run `sim lesson` to list them");
        return Err(CliError::Usage { message, hint });
    }
    Ok(PathBuf::from(requested))
}

/// Returns a function that loads variants of the scenario at `path`, with the files next to it.
fn loader(path: &Path) -> impl Fn(&[u8]) -> Result<Plan, Box<Rejected>> {
    move |text| load_from(&name(path), text, &[], &ScenarioFiles::of(path))
}

/// Presents a lesson from the prediction to the exercises. The status is that of its demonstration.
fn present_lesson(
    open_lesson: &LoadedLesson,
    runs: Option<u32>,
    color: Color,
    pager: &mut LessonPager<'_>,
) -> CliResult {
    let writer = &mut LessonWriter { out: pager, width: width() };
    let LoadedLesson { lesson, plan, .. } = open_lesson;
    writer.heading(&plan.header.title)?;
    writer.paragraph(&lesson.introduction)?;

    writer.heading("Make a prediction")?;
    let prediction = prompt_for_answer(&lesson.prediction_question, writer)?;
    let summary = demonstrate(plan, color, writer)?;

    writer.heading("The answer")?;
    reveal_answer(&lesson.prediction_question, &prediction, writer)?;
    writer.paragraph(&lesson.answer)?;
    print_statistics(open_lesson, runs, writer)?;

    match &lesson.check {
        Some(Check::Question(question)) => {
            writer.heading("Check your understanding")?;
            let answer = prompt_for_answer(question, writer)?;
            reveal_answer(question, &answer, writer)?;
        }
        Some(Check::Goal(goal)) => {
            run_exercise("Your turn", &LessonExercise::goal(open_lesson, goal), pager)?
        }
        None => {}
    }
    if !lesson.further_experiments.is_empty() {
        run_exercise("Try it", &LessonExercise::for_experiments(open_lesson), pager)?;
    }
    Ok(summary.ending.into())
}

/// Prints an exercise and opens the prompt for it.
fn run_exercise(
    heading: &str,
    exercise: &LessonExercise<'_>,
    pager: &mut LessonPager<'_>,
) -> CliResult<()> {
    let width = width();
    let mut writer = LessonWriter { out: pager, width };
    writer.heading(heading)?;
    let prompt = match ExercisePrompt::open(exercise) {
        Ok(prompt) => prompt,
        Err(rejection) => return Ok(writer.paragraph(&format!("The setup failed: {rejection}"))?),
    };

    writeln!(pager, "{}\n", wrap(&exercise.describe_start(), width).join("\n"))?;
    for paragraph in exercise.task() {
        writeln!(pager, "{}", wrap(&paragraph, width).join("\n"))?;
    }
    let exit = prompt.run(&mut LessonWriter { out: pager.unpaged()?, width })?;

    if exercise.goal.is_some() && exit != PromptExit::Solved {
        let lesson = Escaped(&exercise.lesson.argument);
        writeln!(pager, "\nTo work on this goal in a file:")?;
        writeln!(pager, "  sim lesson {lesson} --export mine.toml")?;
        writeln!(pager, "  sim lesson {lesson} --solution mine.toml")?;
    }
    Ok(())
}

/// Prompts until the user gives a valid answer or the input ends, and returns the answer.
fn prompt_for_answer(question: &QuizQuestion, writer: &mut LessonWriter<'_>) -> CliResult<String> {
    /// Ends the question if the input is endless, as that of `yes` is.
    const PROMPTS_MAX: usize = 100;
    let prompt = match question.choices.len() {
        0 => "your answer".to_owned(),
        count => format!("1 to {count}"),
    };
    writer.question(question)?;
    for _ in 0..PROMPTS_MAX {
        let Some(typed) = read_line(&format!("{prompt}: "), writer.out)? else { break };
        if question.is_answered_by(&typed) {
            return Ok(typed);
        }
    }
    Ok(String::new())
}

/// Prints the correct answer with its reason, and whether the user gave it.
fn reveal_answer(
    question: &QuizQuestion,
    answer: &str,
    writer: &mut LessonWriter<'_>,
) -> io::Result<()> {
    let verdict = if question.is_correct(answer) {
        "Correct"
    } else if answer.is_empty() {
        "The answer is"
    } else {
        "Not quite. The answer is"
    };
    writer.paragraph(&format!("{verdict}: {}", question.answer))?;
    if !question.explanation.is_empty() {
        writer.paragraph(&question.explanation)?;
    }
    Ok(())
}

fn export(found: &LoadedLesson, file: &Path, out: &mut dyn io::Write) -> CliResult {
    let exercise = match &found.lesson.check {
        Some(Check::Goal(goal)) => LessonExercise::goal(found, goal),
        _ => LessonExercise::for_experiments(found),
    };
    let scenario = exercise.scenario(&[], FINAL_WAIT_STEP).map_err(CliError::InvalidScenario)?;
    let scenario = format!("{}\n{scenario}", task(found, &exercise, file));
    if let Some(name) = write_new(file, &scenario, out)? {
        writeln!(out, "Created {}. Add your steps before its last `wait`.", Escaped(&name))?;
    }
    Ok(ExitStatus::Success)
}

/// Formats the lesson's task as a header comment for the exported scenario.
fn task(open_lesson: &LoadedLesson, exercise: &LessonExercise<'_>, file: &Path) -> String {
    let path = file.display().to_string();
    let file = shell::quote(if path == "-" { "FILE" } else { &path });

    let mut paragraphs: Vec<String> =
        exercise.task().iter().map(|text| to_script_steps(text)).collect();
    let instructions = "Add steps before the last `wait` (`sim help steps` lists them), then run:";
    paragraphs.push(instructions.to_owned());
    paragraphs.push(format!("  sim run {}", Escaped(&file)));
    if exercise.goal.is_some() {
        let lesson = Escaped(&open_lesson.argument);
        paragraphs.push(format!("  sim lesson {lesson} --solution {}", Escaped(&file)));
    }

    let width = Width::default().minus("# ".len());
    let mut comment = String::new();
    for paragraph in paragraphs.iter().filter(|paragraph| !paragraph.is_empty()) {
        for line in wrap(paragraph, width) {
            comment += &format!("# {line}\n");
        }
    }
    comment
}

fn check(found: &LoadedLesson, file: &Path, writer: &mut LessonWriter<'_>) -> CliResult {
    let Some(Check::Goal(goal)) = &found.lesson.check else {
        let message = format!("lesson {} has no goal to reach", Escaped(&found.argument));
        return Err(CliError::usage(message, "this lesson ends with a question instead"));
    };
    let is_reached = check_attempt(goal, file, &text(file)?, writer)?;
    Ok(if is_reached { ExitStatus::Success } else { ExitStatus::Failure })
}
