//! Reports the windows of a script, in which one fault breaks a promise.

use crate::campaign::exposure::{Example, Exposure, Reason, ScriptFault, Window};
use crate::report::exhaustive::alternatives;
use crate::report::harm::rounded;
use crate::report::layout::{COLUMNS, indented, wrapped};
use crate::report::shortened;
use crate::report::survival::SurvivalReport;
use crate::report::survival::table::{RowResult, aligned, has_table};
use sim_runner::story::narration::capitalize;
use sim_scenario::units::plural;
use sim_store::time::Span;

/// The most windows that the default report describes.
const WINDOWS_MAX: usize = 3;

impl<'a> SurvivalReport<'a> {
    pub(super) fn exposure(&self) -> Option<&'a Exposure> {
        self.report.tally.exposure.as_ref()
    }

    /// Returns the row for a promise, if the faults during the script have checked it.
    pub(super) fn script_row(&self, promise: &str) -> Option<(String, RowResult)> {
        let exposure = self.exposure()?;
        if exposure.promises.iter().all(|checked| checked != promise) {
            return None;
        }
        let windows = exposure.windows.iter().filter(|window| window.promises.contains(promise));
        Some(("during the script".to_owned(), row_result(exposure, &Vec::from_iter(windows))))
    }

    /// Returns a table for each promise that is checked only in the row "during the script".
    pub(super) fn tables_of_added_promises(&self) -> Vec<(&'a str, Vec<String>)> {
        let mut tables = Vec::new();
        for promise in self.exposure().iter().flat_map(|exposure| &exposure.promises) {
            let mut own = self.report.verdict.promises.iter();
            if !own.any(|result| has_table(result) && result.step() == promise) {
                tables.push((promise.as_str(), aligned(Vec::from_iter(self.script_row(promise)))));
            }
        }
        tables
    }

    /// Returns a paragraph for each of the first few windows, which also covers its repetitions.
    pub(super) fn brief_windows(&self) -> Vec<Vec<String>> {
        let windows = self.exposure().map_or(&[][..], |exposure| &exposure.windows);
        let mut paragraphs = Vec::new();
        for (index, window) in windows.iter().enumerate() {
            if window.repeats.is_none() {
                let repeats = windows.iter().filter(|other| other.repeats == Some(index));
                paragraphs.push(self.paragraph(window, &Vec::from_iter(repeats)));
            }
        }
        if paragraphs.len() > WINDOWS_MAX {
            paragraphs.truncate(WINDOWS_MAX);
            paragraphs.push(vec!["For the other windows, add `--full`.".to_owned()]);
        }
        paragraphs
    }

    pub(super) fn all_windows(&self) -> Vec<Vec<String>> {
        let windows = self.exposure().into_iter().flat_map(|exposure| &exposure.windows);
        windows.map(|window| self.paragraph(window, &[])).collect()
    }

    fn paragraph(&self, window: &Window, repeats: &[&Window]) -> Vec<String> {
        let text = window_text(window) + &repetitions(window, repeats);

        let number = format!("  {}  ", window.first_line);
        let mut lines = indented(&window.step, &number, &" ".repeat(number.len() + 2));
        lines.extend(indented(&text, "  ", "  "));
        lines.extend(self.report.context.replay.lines(&window.example.id(), COLUMNS));
        lines
    }

    pub(super) fn hang_during_script(&self) -> Vec<String> {
        let Some(hang) = self.exposure().and_then(|exposure| exposure.hang.as_ref()) else {
            return Vec::new();
        };
        let Example { domain, fault, line, .. } = hang;
        let fault = participle(*fault);
        let mut lines =
            wrapped(&format!("If {domain} is {fault} at line {line}, redis-cli can keep waiting."));
        lines.extend(self.report.context.replay.lines(&hang.id(), COLUMNS));
        lines
    }

    pub(in crate::report) fn exposure_summary(&self) -> Option<(String, String)> {
        let exposure = self.exposure()?;
        let RowResult { verdict, details } =
            row_result(exposure, &Vec::from_iter(&exposure.windows));
        let windows = self.all_windows().into_iter().map(|lines| lines.join("\n") + "\n\n");
        Some((format!("{verdict}: {details}"), windows.collect()))
    }
}

/// Returns a sentence on the windows that repeat `window`, with a leading space, or nothing.
fn repetitions(window: &Window, repeats: &[&Window]) -> String {
    if repeats.is_empty() {
        return String::new();
    }
    let mut places = Vec::new();
    for other in repeats {
        let mut place = shortened(&other.domains);
        if other.first_line != window.first_line {
            place += &format!(" (line {})", other.first_line);
        }
        places.push(place);
    }
    format!(" Likewise for {}.", shortened(&places))
}

fn row_result(exposure: &Exposure, windows: &[&Window]) -> RowResult {
    if let [window] = windows {
        return RowResult::new("exposed", extent(window));
    }
    if let Some(first) = windows.first() {
        let last_line = windows.iter().map(|window| window.last_line).max().unwrap_or_default();
        let lines = line_range(first.first_line, last_line);
        return RowResult::new(
            "exposed",
            format!("{} in {lines}", plural(windows.len(), "window")),
        );
    }

    let cases = plural(exposure.cases, "fault");
    if let Some(line) = exposure.failed_line {
        return RowResult::new("unknown", format!("line {line} fails with these clients"));
    }
    if let Some(line) = exposure.closed_lines.first() {
        return RowResult::new("unknown", format!("no fault could interrupt line {line}"));
    }
    if exposure.aborted > 0 {
        return RowResult::new(
            "unknown",
            format!("not checked for {} of {cases}", exposure.aborted),
        );
    }
    if exposure.cases == 0 {
        return RowResult::new("unknown", "no fault was left to inject");
    }
    let others =
        if exposure.omits_fatal_losses { ", without those that fail in steady state" } else { "" };
    RowResult::new("ok", format!("{cases} at {}{others}", plural(exposure.points, "point")))
}

fn extent(window: &Window) -> String {
    let Some(micros) = window.duration_us else {
        return format!("from line {} on", window.first_line);
    };
    let lines = line_range(window.first_line, window.last_line);
    let length = Span::millis(micros.div_ceil(1_000));
    format!("{lines}, for about {}", rounded(length))
}

fn line_range(first: usize, last: usize) -> String {
    if last <= first { format!("line {first}") } else { format!("lines {first} to {last}") }
}

/// States when a window is open, why, and whose loss is fatal in it.
pub(super) fn window_text(window: &Window) -> String {
    let state = match &window.reason {
        Some(Reason::NoReplica { master, synced: Some(replica) }) => {
            format!(": until {replica} has synced, {master} has no synced replica")
        }
        Some(Reason::NoReplica { master, synced: None }) => {
            format!(": {master} has no synced replica")
        }
        Some(Reason::NoMajority) => ": the masters have no vote to spare".to_owned(),
        Some(Reason::MovingSlots) => ": a slot migration is starting or running".to_owned(),
        None => String::new(),
    };

    let Example { domain, fault, broken, is_down, lost_writes, .. } = &window.example;
    let harm = match (is_down, lost_writes) {
        (true, _) => "the outage never ends".to_owned(),
        (false, 0) => format!("`{}` fails", broken.as_deref().unwrap_or_default()),
        (false, 1) => "1 write is lost".to_owned(),
        (false, _) => format!("{lost_writes} writes are lost"),
    };
    let domains = if window.domains.len() > 3 {
        shortened(&window.domains)
    } else {
        alternatives(&window.domains)
    };
    let faults = alternatives(window.faults.iter().map(|&fault| noun(fault)));
    let mut cause = format!("{domain} is {} and ", participle(*fault));
    if window.domains.len() == 1 && window.faults.len() == 1 {
        cause.clear();
    }
    let extent = capitalize(&extent(window));
    format!("{extent}{state}. A {faults} of {domains} can be fatal: in the replay, {cause}{harm}.")
}

fn noun(fault: ScriptFault) -> &'static str {
    match fault {
        ScriptFault::Kill => "kill",
        ScriptFault::Restart => "restart",
        ScriptFault::CutOff => "cut-off",
    }
}

fn participle(fault: ScriptFault) -> &'static str {
    match fault {
        ScriptFault::Kill => "killed",
        ScriptFault::Restart => "restarted",
        ScriptFault::CutOff => "cut off",
    }
}
