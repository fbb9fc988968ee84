//! The output of `sim whatif`: a short text report (see `docs/operators.md`), or JSON and CSV
//! records (see `docs/cli.md`).

mod advice;
mod assumptions;
mod cases;
mod losses;
mod pods;
mod records;
mod sides;
mod stuck;
mod varied;
mod why;
mod words;

use std::io::{self, Write};

use anstyle::Style;

pub use crate::report::whatif::cases::{Cases, WhatifCaseResult, is_down_already};
pub use crate::report::whatif::records::{csv, json};
pub use crate::report::whatif::varied::{NODE_TIMEOUT, RULES, Varied};
pub use crate::report::whatif::why::down_already;
use crate::report::whatif::words::{
    WrappingWriter, approx_duration, paragraph, share_of_slots, slots_of, with_verb,
};
use crate::whatif::{self, Answer, FaultOutcome, SortedSample, WhatifQuestion};
use sim_engine::network::NodeNo;
use sim_runner::report::table::{Column, table};
use sim_runner::report::width::Width;
use sim_runner::story::narration::capitalize;
use sim_runner::story::narration::count;
use sim_scenario::plan::Plan;
use sim_scenario::units::plural;
use sim_store::time::Span;

/// The minimum number of runs for reporting a 99th percentile.
const RUNS_FOR_P99: usize = 100;
const MARKED: Style = Style::new().invert();
const BOLD: Style = Style::new().bold();

/// Formats the result of a what-if analysis for an operator.
#[derive(Clone, Copy)]
pub struct WhatifReport<'a> {
    pub question: &'a WhatifQuestion<'a>,
    pub answer: &'a Answer,
}

impl WhatifReport<'_> {
    /// Writes the report at the default width.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn text(&self, out: &mut dyn Write) -> io::Result<()> {
        self.text_about("nodes.txt", Width::default(), out)
    }

    /// Writes the report, wrapped to `width`. Suggested `sim` commands use `listing` as the file
    /// name.
    ///
    /// # Errors
    /// Fails if writing to `out` fails.
    pub fn text_about(&self, listing: &str, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let out = &mut WrappingWriter { out, width };
        let marked = format!("does {MARKED}NOT{MARKED:#} recover");
        let answers = [self.answer];
        let verdict = pods::stall_sentence(self.answer) + &self.verdict() + &self.key_loss();
        let verdict = width.paragraph(&assumptions::qualified(verdict, &answers));
        writeln!(out, "{}", verdict.replacen("does NOT recover", &marked, 1))?;
        if matches!(self.answer.verdict, FaultOutcome::Recovers | FaultOutcome::Sometimes(_)) {
            self.write_table(out)?;
            writeln!(out)?;
        }
        self.pod_problems(out)?;
        self.why(out)?;
        self.why_writes_fail(out)?;
        self.why_keys_are_lost(out)?;
        self.reboot(listing, out)?;
        self.advice(out)?;
        self.pod_advice(out)?;
        assumptions::write_not_understood(&answers, out)?;

        let runs = plural(self.answer.trial.runs(), "run");
        let mut assumed = vec![self.answer.plan.version().title()];
        assumed.extend(assumptions::of(self.answer));
        paragraph(
            out,
            &format!("Based on {runs}. Assumptions: {} (see --set).", assumed.join(", ")),
        )
    }

    fn verdict(&self) -> String {
        let Answer { plan, trial, .. } = self.answer;
        let still_down = self.answer.unserved();
        let unserved = unserved(plan, &still_down);
        let server = plan.version().product();
        match &self.answer.verdict {
            FaultOutcome::DownAlready => {
                format!(
                    "{server} is already down: {unserved} before the fault. Fix that first, \
                        then rerun this command."
                )
            }
            FaultOutcome::Unnoticed if self.answer.stalls() => {
                "All slots stay available up to that point.".to_owned()
            }
            FaultOutcome::Unnoticed => format!("No impact on clients: {}.", self.why_unnoticed()),
            FaultOutcome::Stuck(_) => {
                format!(
                    "{server} does NOT recover on its own. {}",
                    self.lasting_outage(&still_down)
                )
            }
            FaultOutcome::Sometimes(some) => {
                let runs = trial.runs();
                format!(
                    "{server} recovers on its own in {some} of {runs} runs. In the other runs, {unserved}."
                )
            }
            FaultOutcome::Recovers => self.recovery(),
        }
    }

    /// Describes the outage of the `stuck` shards, and the other outages of the same runs.
    fn lasting_outage(&self, stuck: &[usize]) -> String {
        let plan = &self.answer.plan;
        let mut text = format!("{} until you intervene.", unserved(plan, stuck));
        let begins = self.answer.stuck_after(stuck);
        if begins > Span::secs(1) {
            text = format!("After {}, {text}", approx_duration(begins));
        }

        if let Some((first, shards)) = self.answer.first_outage(stuck)
            && first + Span::secs(1) < begins
        {
            let when = if first > Span::secs(1) {
                format!("after {}", approx_duration(first))
            } else {
                "at once".to_owned()
            };
            text +=
                &format!(" The first outage starts {when}, for {}.", share_of_slots(plan, &shards));
        }

        let recovering = self.answer.recovering_shards();
        if !recovering.is_empty() {
            let slots = share_of_slots(plan, &recovering);
            let longest = approx_duration(self.answer.trial.outage(&recovering).worst());
            text += &format!(" Another {slots} recover from an outage of up to {longest}.");
        }
        capitalize(&text)
    }

    /// Describes the recovery time, the outage and any lost writes.
    fn recovery(&self) -> String {
        let Answer { plan, trial, hit, others, .. } = self.answer;
        let all: Vec<usize> = hit.iter().chain(others).copied().collect();
        let worst = approx_duration(trial.recovered_after(&all).worst());
        let how = match self.answer.awaited_masters() {
            Some(nodes) => {
                format!("as soon as {} back", with_verb(&display_names(plan, &nodes), "is", "are"))
            }
            None => "on its own".to_owned(),
        };
        let out = self.answer.most_affected();
        let at_once = self.answer.simultaneously_down(&out);
        let (unserved, longest) =
            (unserved(plan, &at_once), approx_duration(trial.outage(&out).worst()));
        let begins = || out.iter().map(|&shard| trial.begins_after(&[shard]).median());
        let is_staggered = begins().max() > begins().min().map(|first| first + Span::secs(3));
        let meanwhile = match self.answer.separate_outages(&out) {
            periods @ 2.. => format!(
                "There are {periods} separate outages of up to {longest}. At worst, {unserved} at once"
            ),
            _ if at_once.len() < out.len() || is_staggered => format!(
                "Shards are unavailable at different times, for up to {longest}. At worst, \
                 {unserved} at once"
            ),
            _ if trial.begins_after(&out).median() > Span::secs(1) => {
                format!("During that time, {unserved} for up to {longest}")
            }
            _ => format!("Until then, {unserved}"),
        };
        let lost = trial.lost();
        let losses = match lost.median() {
            0 => String::new(),
            _ if self.loses_keys() => String::new(),
            some => format!(
                " {} acknowledged writes are lost (worst case {}).",
                count(some),
                count(lost.worst())
            ),
        };
        let server = plan.version().product();
        if trial.outage(&all).worst() == Span::ZERO {
            return format!("{server} keeps serving all slots.{losses}");
        }
        format!("{server} recovers {how}, within {worst} of the fault. {meanwhile}.{losses}")
    }

    /// Explains why the fault has no impact on clients.
    fn why_unnoticed(&self) -> String {
        let Answer { plan, down, away, .. } = self.answer;
        let absent = plan.absent();
        let is_master =
            |node| plan.masters.iter().any(|it| it.node == node && !it.slots.is_empty());
        let fresh = |nodes: &[NodeNo]| -> Vec<NodeNo> {
            nodes.iter().copied().filter(|node| !absent.contains(node)).collect()
        };
        if self.answer.targets_only_down_nodes() {
            return format!(
                "{} already down",
                with_verb(&display_names(plan, &absent), "is", "are")
            );
        }
        let gone = fresh(if down.is_empty() { away } else { down });
        match gone.is_empty() || gone.iter().any(|&node| is_master(node)) {
            true => "all slots stay available".to_owned(),
            false => match display_names(plan, &gone).as_slice() {
                [place] if gone.len() > 1 => {
                    format!("{place} runs only replicas")
                }
                _ => "only replicas are down".to_owned(),
            },
        }
    }

    fn write_table(&self, out: &mut WrappingWriter<'_>) -> io::Result<()> {
        let Answer { plan, trial, hit, others, .. } = self.answer;
        let spans = |spread: &SortedSample<Span>| {
            [50, 99, 100].map(|at| approx_duration(spread.percentile(at)))
        };
        let mut rows: Vec<(String, [String; 3], String)> = Vec::new();
        for shards in self.answer.outage_groups() {
            let outage = trial.outage(&shards);
            if outage.worst() > Span::ZERO {
                let name = format!("{} unavailable", slots_of(plan, &shards));
                let begins = trial.begins_after(&shards).median();
                let note = match self.answer.separate_outages(&shards) {
                    periods @ 2.. => format!("longest of {periods} outages"),
                    _ if begins > Span::secs(1) => {
                        format!("starts after {}", approx_duration(begins))
                    }
                    _ => String::new(),
                };
                rows.push((name, spans(&outage), note));
            }
        }
        for figure in sides::figures(self.answer) {
            // An indented label refers to the row above it.
            if rows.is_empty() && figure.label.starts_with(' ') {
                let name = format!("{} unavailable", slots_of(plan, hit));
                rows.push((name, spans(&trial.outage(hit)), String::new()));
            }
            rows.push((figure.label.to_owned(), spans(&figure.times), String::new()));
        }
        let outage = trial.outage(others);
        if outage.worst() > Span::ZERO {
            let begins = approx_duration(trial.begins_after(others).median());
            let (name, note) = match hit.is_empty() {
                true => ("all slots unavailable", String::new()),
                false => ("other slots (CLUSTERDOWN)", format!("starts after {begins}")),
            };
            rows.push((name.to_owned(), spans(&outage), note));
        }
        if self.loses_keys() {
            let shards = trial.shards_losing_keys();
            let share =
                [50, 99, 100].map(|at| format!("{} %", trial.lost_share(&shards).percentile(at)));
            rows.push((format!("keys of {} lost", slots_of(plan, &shards)), share, String::new()));
        }
        let lost = [50, 99, 100].map(|at| count(trial.lost().percentile(at)));
        let rate = format!("at {} writes/s", count(self.question.rate));
        rows.push(("acknowledged writes lost".to_owned(), lost, rate));
        let mut columns = vec![
            Column::left(0),
            Column::right(6),
            Column::right(6).gap(1),
            Column::right(6).gap(1),
            Column::left(0).gap(3),
        ];
        let mut lines = vec![vec!["", "median", "p99", "worst", ""]];
        for (name, [median, p99, worst], note) in &rows {
            lines.push(vec![name, median, p99, worst, note]);
        }
        if trial.runs() < RUNS_FOR_P99 {
            const P99: usize = 2;
            columns.remove(P99);
            for line in &mut lines {
                line.remove(P99);
            }
        }
        write!(out, "{}", table(&columns, &lines))
    }
}

/// Returns display names for `nodes`. If the list covers every node on a multi-node host, the
/// host's name is used instead.
fn display_names(plan: &Plan, nodes: &[NodeNo]) -> Vec<String> {
    let ip = |node| plan.roster.address(node).ip();
    let machine = |node| plan.roster.machine(node).ok_or_else(|| ip(node));
    let is_whole = |node: NodeNo| {
        let all = || plan.roster.all().filter(|&other| machine(other) == machine(node));
        all().count() > 1 && all().all(|other| nodes.contains(&other))
    };
    let mut places: Vec<String> = Vec::new();
    for &node in nodes {
        let place = match is_whole(node) {
            true => whatif::names::machine(plan, ip(node)),
            false => whatif::names::node(plan, node),
        };
        if !places.contains(&place) {
            places.push(place);
        }
    }
    places
}

/// Describes an outage, for example `1/6 of the slots are unavailable`.
fn unserved(plan: &Plan, shards: &[usize]) -> String {
    format!("{} are unavailable", share_of_slots(plan, shards))
}
