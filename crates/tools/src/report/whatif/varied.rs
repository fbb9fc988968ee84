//! One fault with several values of a setting: a line for each.

use std::io::{self, Write};

use crate::report::whatif::Tried;
use crate::report::whatif::cases::{DOWN_ALREADY, is_down_already, servers};
use crate::report::whatif::words::{AnswerPage, of_keys, paragraph, rough, slots_of};
use crate::report::words::capital;
use crate::whatif::{Answer, FaultOutcome, Spread};
use sim_runner::report::width::Width;
use sim_runner::story::telling::count;
use sim_store::time::Span;

/// The setting whose price is shown, too.
pub const NODE_TIMEOUT: &str = "config.cluster-node-timeout";

/// The setting that leaves a rule out.
pub const RULES: &str = "cluster.rules";

/// A longer name of a setting would push its values out of sight.
const NAME_MAX: usize = 14;
/// The same of a value. The name of a rule is as long.
const VALUE_MAX: usize = 30;

/// One fault with several values of a setting.
#[derive(Debug)]
pub struct Varied<'a> {
    /// The setting.
    pub key: &'a str,
    /// What came of each value.
    pub tried: &'a [Tried],
    /// For the node timeout: in how many of how many runs a master is replaced that only hangs for 4 s.
    pub hasty: &'a [Option<(usize, usize)>],
}

impl Varied<'_> {
    /// Prints a sentence and a table.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn table(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table_within(Width::default(), out)
    }

    /// The same in lines of this width.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn table_within(&self, width: Width, out: &mut dyn Write) -> io::Result<()> {
        let out = &mut AnswerPage { out, width };
        let Some(first) = self.tried.first().map(|tried| &tried.answer) else { return Ok(()) };
        paragraph(out, &self.headline(first))?;
        let name = match self.key {
            NODE_TIMEOUT => "node timeout",
            key => key.rsplit('.').next().unwrap_or(key),
        };
        let values: Vec<String> = self.tried.iter().map(|tried| self.value(&tried.name)).collect();
        let width = values.iter().map(String::len).max().unwrap_or(0);
        // A long name has a line of its own.
        let (above, name) = if name.len() > NAME_MAX { (name, "") } else { ("", name) };
        let width = width.max(name.len()).min(VALUE_MAX);
        let (pause, is_replaced) = match self.hasty.iter().any(Option::is_some) {
            true => ("   a master that hangs", "   for 4 s is replaced"),
            false => ("", ""),
        };
        let hit = slots_of(&first.plan, &first.worst_off());
        writeln!(out, "\n{above:width$} {hit:>17} {:>16}   writes{pause}", "all others")?;
        writeln!(out, "{name:width$}    median    worst  median    worst     lost{is_replaced}")?;
        for ((tried, value), hasty) in self.tried.iter().zip(values).zip(self.hasty) {
            let Answer { trial, others, .. } = &tried.answer;
            let cells = |spread: Spread<Span>| -> String {
                format!("{:>8}{:>9}", rough(spread.median()), rough(spread.worst()))
            };
            let of_hit = match tried.answer.is_survived() {
                true => cells(trial.outage(&tried.answer.worst_off())),
                false => format!("{:>17}", "until you act"),
            };
            let hasty = match hasty {
                None => String::new(),
                Some((0, _)) => "   never".to_owned(),
                Some((some, all)) if some == all => "   always".to_owned(),
                Some((some, all)) => format!("   in {} % of the runs", some * 100 / all),
            };
            let lost = count(trial.lost().median());
            writeln!(
                out,
                "{value:>width$} {of_hit}{}{lost:>9}{hasty}",
                cells(trial.outage(others))
            )?;
        }
        let servers = match self.key {
            "cluster.version" => String::new(),
            _ => format!(", with {}", servers(self.tried)),
        };
        writeln!(out, "\n{} runs for each value{servers}.", first.trial.runs())
    }

    /// A value as people say it.
    fn value(&self, text: &str) -> String {
        let ms = text.parse::<u64>().ok().filter(|_| self.key == NODE_TIMEOUT);
        ms.map_or(text.to_owned(), |ms| rough(Span::millis(ms)))
    }

    fn headline(&self, first: &Answer) -> String {
        if is_down_already(self.tried) {
            return DOWN_ALREADY.to_owned();
        }
        let outage = |tried: &Tried| {
            let answer = &tried.answer;
            let value = self.value(&tried.name);
            match answer.verdict {
                FaultOutcome::Unnoticed => format!("not at all with {value}"),
                _ if answer.is_survived() => {
                    let spread = answer.trial.outage(&answer.worst_off());
                    format!("for {} with {value}", rough(spread.median()))
                }
                _ => format!("until you act with {value}"),
            }
        };
        let each: Vec<String> = self.tried.iter().map(outage).collect();
        let keys = capital(&of_keys(&first.plan, &first.worst_off()));
        if self.key != RULES {
            return format!("{keys} are not served {}.", each.join(", "));
        }
        // Most rules change nothing.
        let length = |text: &String| text.split(" with ").next().map(str::to_owned);
        let usual = each.first().and_then(length).unwrap_or_default();
        let others: Vec<String> =
            each.iter().filter(|it| length(it) != Some(usual.clone())).cloned().collect();
        match others.is_empty() {
            true => format!("{keys} are not served {usual}, whichever rule is left out."),
            false => format!("{keys} are not served {usual}, but {}.", others.join(", ")),
        }
    }
}
