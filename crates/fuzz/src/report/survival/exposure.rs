//! Reports the windows of a script, in which one fault breaks a promise.

use std::cmp::Reverse;

use crate::campaign::exposure::{Example, Exposure, Reason, ScriptFault, Window};
use crate::report::exhaustive::alternatives;
use crate::report::harm::rounded;
use crate::report::layout::{COLUMNS, indented, wrapped};
use crate::report::shortened;
use crate::report::survival::table::{RowResult, aligned, has_table};
use crate::report::survival::{ScriptReport, numbered_step};
use sim_runner::story::narration::capitalize;
use sim_scenario::units::plural;
use sim_store::shared_sort::SharedSort;
use sim_store::time::Span;

/// The most windows that the default report describes.
const WINDOWS_MAX: usize = 3;

impl<'a> ScriptReport<'a> {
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
        Some(("during the script".to_owned(), self.row_result(exposure, &Vec::from_iter(windows))))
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

    /// Returns a paragraph for each of the longest few windows, which also covers its repetitions.
    pub(super) fn brief_windows(&self) -> Vec<Vec<String>> {
        let windows = self.exposure().map_or(&[][..], |exposure| &exposure.windows);
        let mut shown = Vec::from_iter(0..windows.len());
        shown.retain(|&index| windows[index].repeats.is_none());
        let has_more = shown.len() > WINDOWS_MAX;
        shown.shared_sort_by_key(|&index| Reverse(windows[index].duration_us.unwrap_or(u64::MAX)));
        shown.truncate(WINDOWS_MAX);
        shown.shared_sort();

        let mut paragraphs = Vec::new();
        for index in shown {
            let repeats = windows.iter().filter(|other| other.repeats == Some(index));
            paragraphs.push(self.paragraph(&windows[index], &Vec::from_iter(repeats)));
        }
        if has_more {
            paragraphs.push(vec!["For the other windows, add `--full`.".to_owned()]);
        }
        paragraphs
    }

    pub(super) fn all_windows(&self) -> Vec<Vec<String>> {
        let windows = self.exposure().into_iter().flat_map(|exposure| &exposure.windows);
        windows.map(|window| self.paragraph(window, &[])).collect()
    }

    fn paragraph(&self, window: &Window, repeats: &[&Window]) -> Vec<String> {
        let text = self.window_text(window) + &repetitions(window, repeats);

        let mut lines = numbered_step(window.first_line, &window.step);
        lines.extend(indented(&text, "  ", "  "));
        lines.extend(self.report.context.replay.lines(&window.example.id.to_string(), COLUMNS));
        lines
    }

    /// Describes the first period in which a fault causes an outage that no promise covers.
    pub(super) fn outage_during_script(&self) -> Vec<String> {
        let outages = self.exposure().map_or(&[][..], |exposure| &exposure.outages);
        let [first, others @ ..] = outages else { return Vec::new() };
        let mut lines = wrapped(
            "However, not all slots are served again after some faults during the script. To count \
             that as exposure, add `expect slots are served`:",
        );
        lines.extend(self.paragraph(first, &Vec::from_iter(others)));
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
        lines.extend(self.report.context.replay.lines(&hang.id.to_string(), COLUMNS));
        lines
    }

    pub(in crate::report) fn exposure_summary(&self) -> Option<(String, String)> {
        let exposure = self.exposure()?;
        let RowResult { verdict, details } =
            self.row_result(exposure, &Vec::from_iter(&exposure.windows));
        let windows = self.all_windows().into_iter().map(|lines| lines.join("\n") + "\n\n");
        Some((format!("{verdict}: {details}"), windows.collect()))
    }

    fn row_result(&self, exposure: &Exposure, windows: &[&Window]) -> RowResult {
        if let [window] = windows {
            return RowResult::new("exposed", self.extent_and_seeds(window));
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
        if exposure.is_cut_short {
            return RowResult::new("unknown", format!("{} after {cases}", exposure.stop_reason()));
        }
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
        let others = if exposure.omits_fatal_losses {
            ", without those that fail in other rows"
        } else {
            ""
        };
        RowResult::new("ok", format!("{cases} at {}{others}", plural(exposure.points, "point")))
    }

    fn extent_and_seeds(&self, window: &Window) -> String {
        let extent = extent(window);
        match (self.written(), window.seeds, window.example.id.seed) {
            (Some(written), Some(seeds), _) => {
                format!("{extent}, with {seeds} of {} seeds", written.seeds)
            }
            (Some(_), None, Some(seed)) => format!("{extent}, found with seed {seed}"),
            _ => extent,
        }
    }

    /// States when a window is open, why, and whose loss is fatal in it.
    pub(super) fn window_text(&self, window: &Window) -> String {
        let mut text = capitalize(&self.extent_and_seeds(window));
        let reason = window.reason.as_ref();
        if let Some(weakness) = reason.and_then(|reason| weakness(reason, &window.example.domain)) {
            let when = if window.has_one_reason { "" } else { "for part of that time, " };
            text += &format!(": {when}{weakness}");
        }
        text += &format!(". {}", fatal_faults(window));
        if let Some(Reason::Replay(sentences)) = reason {
            text += &format!(" {sentences}");
        }
        text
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

fn extent(window: &Window) -> String {
    let Some(micros) = window.duration_us else {
        let end = if window.is_cut_short { "until the search ended" } else { "on" };
        return format!("from line {} {end}", window.first_line);
    };
    let lines = line_range(window.first_line, window.last_line);
    let length = Span::millis(micros.div_ceil(1_000));
    format!("{lines}, for about {}", rounded(length))
}

fn line_range(first: usize, last: usize) -> String {
    if last <= first { format!("line {first}") } else { format!("lines {first} to {last}") }
}

/// Returns a clause on the weakness of the layout. `domain` is the one that the example loses.
fn weakness(reason: &Reason, domain: &str) -> Option<String> {
    Some(match reason {
        Reason::NoReplica { master, migrated: Some((replica, other)), .. } => {
            format!("{master} has no synced replica, because {replica} has migrated to {other}")
        }
        Reason::NoReplica { master, misplaced: Some((replica, between)), .. } => {
            format!("{master} has no synced replica, because {replica} still replicates {between}")
        }
        Reason::NoReplica { master, synced: Some(replica), .. } => {
            format!("until {replica} has synced, {master} has no synced replica")
        }
        Reason::NoReplica { master, .. } => format!("{master} has no synced replica"),
        Reason::NoOtherReplica { master } => {
            format!("{master} has no synced replica outside {domain}")
        }
        Reason::LastReplica { replica } => {
            format!("the master of {replica} is down, and has no replica besides {domain}")
        }
        Reason::NoMajority { masters, down: 0, lost, is_node } => {
            let verb = if *is_node { "is" } else { "has" };
            format!("{domain} {verb} {lost} of the {masters} masters, and the rest are no majority")
        }
        Reason::NoMajority { masters, down, .. } => {
            let verb = if *down == 1 { "is" } else { "are" };
            format!(
                "{down} of the {masters} masters {verb} down, so no majority is left without {domain}"
            )
        }
        Reason::MovingSlots => "a slot migration is starting or running".to_owned(),
        Reason::Replay(_) => return None,
    })
}

/// States whose loss is fatal in a window, and the harm in its replay.
fn fatal_faults(window: &Window) -> String {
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
    format!("A {faults} of {domains} can be fatal: in the replay, {cause}{harm}.")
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
