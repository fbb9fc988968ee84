//! Old functions for printing lessons, kept for backward compatibility. They have been replaced by
//! methods, and always wrap at 80 columns.

use std::io::{self, Write};

use sim_runner::report::lesson::LessonWriter;
use sim_runner::report::width::Width;
use sim_scenario::plan::lesson::QuizQuestion;

fn sheet(out: &mut dyn Write) -> LessonWriter<'_> {
    LessonWriter { out, width: Width::default() }
}

pub fn heading(out: &mut dyn Write, text: &str) -> io::Result<()> {
    sheet(out).heading(text)
}

pub fn paragraph(out: &mut dyn Write, text: &str) -> io::Result<()> {
    sheet(out).paragraph(text)
}

pub fn point(out: &mut dyn Write, text: &str) -> io::Result<()> {
    sheet(out).point(text)
}

pub fn question(out: &mut dyn Write, question: &QuizQuestion) -> io::Result<()> {
    sheet(out).question(question)
}
