//! Sweeps of the same scenario with different settings, side by side.

use std::io::{self, Write};

#[cfg(feature = "plots")]
use crate::report::sweep::picture;
use crate::report::sweep::{SweepLineKind, csv_rows, head, json_lines, line, row, runs_of, units};
use crate::sweep::{Results, Seeds};
use sim_scenario::visible::Visible;

/// A value of the setting, and what the sweep with it has come to.
pub type VariedCase = (String, Results);

/// Sweeps that differ in one setting.
#[derive(Debug, Clone, Copy)]
pub struct VariedReport<'a> {
    /// What the scenario shows; may be empty.
    pub title: &'a str,
    /// The seeds of each sweep.
    pub seeds: Seeds,
    /// The setting.
    pub key: &'a str,
    /// The sweeps, in the order in which their values were given. All have measured the same.
    pub cases: &'a [VariedCase],
}

impl VariedReport<'_> {
    /// Prints a table for each measure, with a row for each value.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn table(&self, out: &mut dyn Write) -> io::Result<()> {
        let Some((_, first)) = self.cases.first() else { return Ok(()) };
        if !self.title.is_empty() {
            writeln!(out, "{}", Visible(self.title))?;
        }
        let units = units(&first.measures);
        writeln!(out, "For each {}: {}, {units}", self.key, runs_of(self.seeds))?;
        let names = first.measures.iter().map(|measure| measure.name.as_str());
        let values = self.cases.iter().map(|(value, _)| value.as_str());
        let width = names.chain(values).map(|text| text.chars().count()).max().unwrap_or(0);
        for (at, measure) in first.measures.iter().enumerate() {
            writeln!(out)?;
            head(out, &measure.name, width)?;
            for (value, results) in self.cases {
                row(out, value, width, results, at)?;
            }
        }
        let failed = |results: &Results| results.failures().count();
        let failed = self.cases.iter().map(|(value, results)| (value, failed(results)));
        // Without a measure, this is what there is to compare.
        let is_all = first.measures.is_empty();
        let failed: Vec<_> = failed.filter(|(_, failed)| is_all || *failed > 0).collect();
        if !failed.is_empty() {
            writeln!(out)?;
        }
        failed.iter().try_for_each(|(value, failed)| {
            writeln!(out, "{value}: {failed} of {} runs failed", self.seeds.count())
        })
    }

    /// Prints comma-separated values: the value of the setting stands in front.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn csv(&self, out: &mut dyn Write) -> io::Result<()> {
        let Some((_, first)) = self.cases.first() else { return Ok(()) };
        write!(out, "{},row,seed,ending", self.key)?;
        first.measures.iter().try_for_each(|measure| write!(out, ",{}", measure.name))?;
        writeln!(out)?;
        let rows = |(value, results): &VariedCase| csv_rows(results, &format!("{value},"), out);
        self.cases.iter().try_for_each(rows)
    }

    /// Prints an object for each line, those of each sweep behind each other.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        for (value, results) in self.cases {
            let vary = Some((self.key, value.as_str()));
            line(out, SweepLineKind::sweep(self.title, self.seeds, results, vary))?;
            json_lines(results, out)?;
        }
        Ok(())
    }

    /// Prints a picture (SVG) with a curve for each value.
    ///
    /// # Errors
    /// If it cannot be written.
    #[cfg(feature = "plots")]
    pub fn svg(&self, out: &mut dyn Write) -> io::Result<()> {
        let curves = self.cases.iter().map(|(value, results)| (value.clone(), results));
        let title = match self.title {
            "" => self.key.to_owned(),
            title => format!("{title}: {}", self.key),
        };
        picture::svg(&title, &curves.collect::<Vec<_>>(), out)
    }
}
