//! Reports the windows of a script, in which one fault breaks a promise.

use std::cmp::Reverse;

use crate::campaign::exposure::{
    ExampleCase, ExposureReason, ExposureResults, ExposureWindow, ScriptFault,
};
use crate::report::abbreviated_list;
use crate::report::exhaustive::join_with_or;
use crate::report::harm::format_rounded;
use crate::report::layout::{COLUMNS, wrap, wrap_with_indents};
use crate::report::survival::table::{RowResult, align_rows, has_table};
use crate::report::survival::{ScriptReport, numbered_step};
use sim_analysis::trace::format::capitalize;
use sim_core::{SharedSort, Span};
use sim_scenario::units::plural;

/// The most windows that the default report describes.
const WINDOWS_MAX: usize = 3;

impl<'a> ScriptReport<'a> {
    pub(super) fn exposure(&self) -> Option<&'a ExposureResults> {
        self.report.stats.exposure.as_ref()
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
                tables
                    .push((promise.as_str(), align_rows(Vec::from_iter(self.script_row(promise)))));
            }
        }
        tables
    }

    /// Returns a paragraph for each of the longest few windows, which also covers its repetitions.
    pub(super) fn brief_windows(&self) -> Vec<Vec<String>> {
        let windows = self.exposure().map_or(&[][..], |exposure| &exposure.windows);
        let mut shown = Vec::from_iter(0..windows.len());
        shown.retain(|&index| windows[index].duplicate_of.is_none());
        let has_more = shown.len() > WINDOWS_MAX;
        shown.shared_sort_by_key(|&index| Reverse(windows[index].duration_us.unwrap_or(u64::MAX)));
        shown.truncate(WINDOWS_MAX);
        shown.shared_sort();

        let mut paragraphs = Vec::new();
        for index in shown {
            let repeats = windows.iter().filter(|other| other.duplicate_of == Some(index));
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

    fn paragraph(&self, window: &ExposureWindow, repeats: &[&ExposureWindow]) -> Vec<String> {
        let text = self.window_text(window) + &describe_duplicates(window, repeats);

        let mut lines = numbered_step(window.first_line, &window.step);
        lines.extend(wrap_with_indents(&text, "  ", "  "));
        lines.extend(self.report.context.replay.lines(&window.example.id.to_string(), COLUMNS));
        lines
    }

    /// Describes the first period in which a fault causes an outage that no promise covers.
    pub(super) fn outage_during_script(&self) -> Vec<String> {
        let outages = self.exposure().map_or(&[][..], |exposure| &exposure.outages);
        let [first, others @ ..] = outages else { return Vec::new() };
        let mut lines = wrap(
            "However, not all slots are served again after some faults during the script. To count \
             that as exposure, add `expect slots are served`:",
        );
        lines.extend(self.paragraph(first, &Vec::from_iter(others)));
        lines
    }

    pub(super) fn hang_during_script(&self) -> Vec<String> {
        let Some(hang) = self.exposure().and_then(|exposure| exposure.first_hang.as_ref()) else {
            return Vec::new();
        };
        let ExampleCase { domain, fault, line, .. } = hang;
        let fault = fault_participle(*fault);
        let mut lines =
            wrap(&format!("If {domain} is {fault} at line {line}, redis-cli can keep waiting."));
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

    fn row_result(&self, exposure: &ExposureResults, windows: &[&ExposureWindow]) -> RowResult {
        if let [window] = windows {
            return RowResult::new("exposed", self.describe_range_and_seeds(window));
        }
        if let Some(first) = windows.first() {
            let last_line = windows.iter().map(|window| window.last_line).max().unwrap_or_default();
            let lines = line_range(first.first_line, last_line);
            return RowResult::new(
                "exposed",
                format!("{} in {lines}", plural(windows.len(), "window")),
            );
        }

        let cases = plural(exposure.case_count, "fault");
        if exposure.timed_out {
            return RowResult::new("unknown", format!("{} after {cases}", exposure.stop_reason()));
        }
        if let Some(line) = exposure.failed_line {
            return RowResult::new("unknown", format!("line {line} fails with these clients"));
        }
        if let Some(line) = exposure.uninjectable_lines.first() {
            return RowResult::new("unknown", format!("no fault could interrupt line {line}"));
        }
        if exposure.aborted_cases > 0 {
            return RowResult::new(
                "unknown",
                format!("not checked for {} of {cases}", exposure.aborted_cases),
            );
        }
        if exposure.case_count == 0 {
            return RowResult::new("unknown", "no fault was left to inject");
        }
        let others = if exposure.omits_fatal_losses {
            ", without those that fail in other rows"
        } else {
            ""
        };
        RowResult::new(
            "ok",
            format!("{cases} at {}{others}", plural(exposure.point_count, "point")),
        )
    }

    fn describe_range_and_seeds(&self, window: &ExposureWindow) -> String {
        let extent = describe_range(window);
        match (self.fault_free_runs(), window.seed_count, window.example.id.seed) {
            (Some(written), Some(seeds), _) => {
                format!("{extent}, with {seeds} of {} seeds", written.seed_count)
            }
            (Some(_), None, Some(seed)) => format!("{extent}, found with seed {seed}"),
            _ => extent,
        }
    }

    /// States when a window is open, why, and whose loss is fatal in it.
    pub(super) fn window_text(&self, window: &ExposureWindow) -> String {
        let mut text = capitalize(&self.describe_range_and_seeds(window));
        let reason = window.reason.as_ref();
        if let Some(issue) =
            reason.and_then(|reason| describe_redundancy_gap(reason, &window.example.domain))
        {
            let when = if window.has_single_reason { "" } else { "for part of that time, " };
            text += &format!(": {when}{issue}");
        }
        text += &format!(". {}", describe_fatal_faults(window));
        if let Some(ExposureReason::Replay(sentences)) = reason {
            text += &format!(" {sentences}");
        }
        text
    }
}

/// Returns a sentence on the windows that repeat `window`, with a leading space, or nothing.
fn describe_duplicates(window: &ExposureWindow, repeats: &[&ExposureWindow]) -> String {
    if repeats.is_empty() {
        return String::new();
    }
    let mut places = Vec::new();
    for other in repeats {
        let mut place = abbreviated_list(&other.domains);
        if other.first_line != window.first_line {
            place += &format!(" (line {})", other.first_line);
        }
        places.push(place);
    }
    format!(" Likewise for {}.", abbreviated_list(&places))
}

fn describe_range(window: &ExposureWindow) -> String {
    let Some(micros) = window.duration_us else {
        let end = if window.timed_out { "until the search ended" } else { "on" };
        return format!("from line {} {end}", window.first_line);
    };
    let lines = line_range(window.first_line, window.last_line);
    let length = Span::millis(micros.div_ceil(1_000));
    format!("{lines}, for about {}", format_rounded(length))
}

fn line_range(first: usize, last: usize) -> String {
    if last <= first { format!("line {first}") } else { format!("lines {first} to {last}") }
}

/// Returns a clause on the weakness of the layout. `domain` is the one that the example loses.
fn describe_redundancy_gap(reason: &ExposureReason, domain: &str) -> Option<String> {
    Some(match reason {
        ExposureReason::NoReplica { master, migrated_replica: Some((replica, other)), .. } => {
            format!("{master} has no synced replica, because {replica} has migrated to {other}")
        }
        ExposureReason::NoReplica {
            master, misplaced_replica: Some((replica, between)), ..
        } => {
            format!("{master} has no synced replica, because {replica} still replicates {between}")
        }
        ExposureReason::NoReplica { master, synced_replica: Some(replica), .. } => {
            format!("until {replica} has synced, {master} has no synced replica")
        }
        ExposureReason::NoReplica { master, .. } => format!("{master} has no synced replica"),
        ExposureReason::NoOtherReplica { master } => {
            format!("{master} has no synced replica outside {domain}")
        }
        ExposureReason::LastReplica { replica } => {
            format!("the master of {replica} is down, and has no replica besides {domain}")
        }
        ExposureReason::NoMajority { masters, down: 0, lost, is_node } => {
            let verb = if *is_node { "is" } else { "has" };
            format!("{domain} {verb} {lost} of the {masters} masters, and the rest are no majority")
        }
        ExposureReason::NoMajority { masters, down, .. } => {
            let verb = if *down == 1 { "is" } else { "are" };
            format!(
                "{down} of the {masters} masters {verb} down, so no majority is left without {domain}"
            )
        }
        ExposureReason::MovingSlots => "a slot migration is starting or running".to_owned(),
        ExposureReason::Replay(_) => return None,
    })
}

/// States whose loss is fatal in a window, and the harm in its replay.
fn describe_fatal_faults(window: &ExposureWindow) -> String {
    let ExampleCase { domain, fault, failed_promise, is_down, lost_writes, .. } = &window.example;
    let harm = match (is_down, lost_writes) {
        (true, _) => "the outage never ends".to_owned(),
        (false, 0) => format!("`{}` fails", failed_promise.as_deref().unwrap_or_default()),
        (false, 1) => "1 write is lost".to_owned(),
        (false, _) => format!("{lost_writes} writes are lost"),
    };
    let domains = if window.domains.len() > 3 {
        abbreviated_list(&window.domains)
    } else {
        join_with_or(&window.domains)
    };
    let faults = join_with_or(window.faults.iter().map(|&fault| fault_noun(fault)));
    let mut cause = format!("{domain} is {} and ", fault_participle(*fault));
    if window.domains.len() == 1 && window.faults.len() == 1 {
        cause.clear();
    }
    format!("A {faults} of {domains} can be fatal: in the replay, {cause}{harm}.")
}

fn fault_noun(fault: ScriptFault) -> &'static str {
    match fault {
        ScriptFault::Kill => "kill",
        ScriptFault::Restart => "restart",
        ScriptFault::CutOff => "cut-off",
    }
}

fn fault_participle(fault: ScriptFault) -> &'static str {
    match fault {
        ScriptFault::Kill => "killed",
        ScriptFault::Restart => "restarted",
        ScriptFault::CutOff => "cut off",
    }
}
