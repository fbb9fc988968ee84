//! The part of the report that lists explained messages and the lines that were not understood.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::incident::{
    ExplainedLines, LineCounts, LogAnalysis, LogLevel, LogSeverity, StackTrace, TopicEndCondition,
};
use crate::report::incident::{short_ids, words};
use sim_runner::report::Width;
use sim_scenario::units::plural;

const EXPLAINED_QUOTES: usize = 4;
const FUNCTIONS_SHOWN: usize = 5;
const UNKNOWN_QUOTES: usize = 20;

/// Writes the messages outside of incidents: problems, stack traces, unknown lines and remarks.
pub(super) fn text(analysis: &LogAnalysis, out: &mut dyn Write) -> io::Result<()> {
    let (remarks, problems): (Vec<_>, Vec<_>) =
        analysis.explained.iter().partition(|lines| lines.topic.weight == LogSeverity::Info);
    let title = if analysis.incidents.is_empty() { "The logs show" } else { "The logs also show" };
    section(title, &problems, out)?;
    for trace in &analysis.stack_traces {
        writeln!(out, "{}", Width::default().wrap_hanging("- ", &trace_text(trace)))?;
    }

    let unknown = &analysis.unrecognised;
    if unknown.count() > 0 {
        writeln!(
            out,
            "Not understood, and possibly a problem ({}):\n",
            count(unknown.count(), "line")
        )?;
        quotes(unknown, UNKNOWN_QUOTES, out)?;
    }
    for remark in remarks {
        let Some(example) = remark.lines.groups().first().copied() else { continue };
        let text = format!("{} See {}:{}.", remark.topic.meaning, example.file, example.line);
        write!(out, "{}", Width::default().wrap_paragraph(&text))?;
    }
    Ok(())
}

fn section(title: &str, topics: &[&ExplainedLines], out: &mut dyn Write) -> io::Result<()> {
    if !topics.is_empty() {
        writeln!(out, "{title}:\n")?;
    }
    for explained in topics {
        write!(out, "{}", Width::default().wrap_hanging("- ", &describe_topic(explained)))?;
        let limit = if explained.topic.name == "bug-report" { 1 } else { EXPLAINED_QUOTES };
        quotes(&explained.lines, limit, out)?;
    }
    Ok(())
}

fn quotes(lines: &LineCounts, limit: usize, out: &mut dyn Write) -> io::Result<()> {
    let mut left = lines.count();
    for group in lines.groups().into_iter().take(limit) {
        write!(out, "   {}:{}", group.file, group.line)?;
        if group.count > 1 {
            write!(out, " ({} such lines)", group.count)?;
        }
        write!(out, "\n{}", Width::default().wrap_hanging("     ", &short_ids(&group.text)))?;
        left -= group.count;
    }
    if left > 0 {
        writeln!(out, "   and {}", count(left, "more line"))?;
    }
    writeln!(out)
}

pub(super) fn count(number: u64, noun: &str) -> String {
    plural(usize::try_from(number).unwrap_or(usize::MAX), noun)
}

fn describe_topic(explained: &ExplainedLines) -> String {
    let topic = explained.topic;
    let mut sentences = vec![topic.meaning.as_str()];
    sentences.extend(&explained.details);
    let loaded = explained.after_interrupted_save.map(words::data_after_interrupted_save);
    if let Some(loaded) = &loaded {
        sentences.extend([loaded, words::LONGER_GRACE_PERIOD]);
    }
    match topic.ends_with.filter(|_| explained.has_ended) {
        Some(TopicEndCondition::Sync) => sentences.push("A later resync succeeded."),
        Some(TopicEndCondition::StateOk) => sentences.push("The state later changed to `ok`."),
        None => sentences.extend(topic.if_ongoing.as_deref()),
    }
    sentences.join(" ")
}

fn trace_text(trace: &StackTrace) -> String {
    let StackTrace { file, line, functions } = trace;
    let innermost = functions[..functions.len().min(FUNCTIONS_SHOWN)].join(", ");
    let summary =
        format!("The stack trace at {file}:{line} names, from the inside out: {innermost}.");
    let mut sentences = vec![summary.as_str()];
    sentences.extend(trace.details());
    sentences.join(" ")
}

pub(super) fn trace_json(trace: &StackTrace) -> Value {
    json!({ "file": trace.file, "line": trace.line, "functions": trace.functions, "text": trace_text(trace) })
}

pub(super) fn explained_json(explained: &ExplainedLines) -> Value {
    let mut object = counts_json(&explained.lines);
    object["kind"] = json!(explained.topic.name);
    object["problem"] = json!(explained.topic.weight != LogSeverity::Info);
    object["text"] = json!(describe_topic(explained));
    object
}

pub(super) fn counts_json(lines: &LineCounts) -> Value {
    let groups = lines.groups().into_iter().map(|it| {
        let level = match it.level {
            LogLevel::Warning => Some("warning"),
            LogLevel::Notice => Some("notice"),
            LogLevel::Verbose => Some("verbose"),
            LogLevel::Unspecified => None,
        };
        json!({ "file": it.file, "line": it.line, "level": level, "text": it.text, "count": it.count })
    });
    json!({ "count": lines.count(), "groups": groups.collect::<Vec<_>>() })
}
