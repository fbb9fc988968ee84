//! Compares sweeps of one scenario across several values of a setting.

use std::io::{self, Write};

#[cfg(feature = "plots")]
use crate::report::sweep::plot;
use crate::report::sweep::{
    SweepLineKind, csv_rows, describe_runs, header_row, json_lines, line, row, units,
    write_csv_header, write_table,
};
use crate::sweep::{Results, Seeds};
use sim_scenario::escape::Escaped;

/// One value of the setting and the sweep results for that value.
pub type SettingSweep = (String, Results);

/// A report that compares sweeps across the values of one setting.
#[derive(Debug, Clone, Copy)]
pub struct SweepComparisonReport<'a> {
    /// The scenario's title, which may be empty.
    pub title: &'a str,
    pub seeds: Seeds,
    /// The name of the varied setting.
    pub key: &'a str,
    /// The sweeps, in the order in which their values were given. All have the same measures.
    pub cases: &'a [SettingSweep],
}

impl SweepComparisonReport<'_> {
    /// Writes one table per measure, with a row for each value of the setting.
    pub fn table(&self, out: &mut dyn Write) -> io::Result<()> {
        let Some((_, first_case)) = self.cases.first() else { return Ok(()) };
        let measures = &first_case.measures;
        if !self.title.is_empty() {
            writeln!(out, "{}", Escaped(self.title))?;
        }
        let units = units(measures);
        writeln!(out, "For each {}: {}, {units}", self.key, describe_runs(self.seeds))?;

        // One table with blank rows keeps the columns of all measures aligned.
        let mut rows = Vec::new();
        for (index, measure) in measures.iter().enumerate() {
            let header = header_row(&measure.name);
            rows.push(vec![String::new(); header.len()]);
            rows.push(header);
            rows.extend(self.cases.iter().map(|(value, results)| row(value, results, index)));
        }
        write_table(&rows, out)?;

        // Without measures, the failure counts are the only result, so they appear even if zero.
        let mut failures = Vec::new();
        for (value, results) in self.cases {
            let failed = results.failures().count();
            if failed > 0 || measures.is_empty() {
                failures.push(format!("{value}: {failed} of {} runs failed", self.seeds.count()));
            }
        }
        if !failures.is_empty() {
            writeln!(out, "\n{}", failures.join("\n"))?;
        }
        Ok(())
    }

    /// Writes CSV, with the setting's value in the first column.
    pub fn csv(&self, out: &mut dyn Write) -> io::Result<()> {
        let Some((_, first)) = self.cases.first() else { return Ok(()) };
        write_csv_header(first, Some(self.key), out)?;
        self.cases.iter().try_for_each(|(value, results)| csv_rows(results, Some(value), out))
    }

    /// Writes JSON Lines, one sweep after another.
    pub fn json(&self, out: &mut dyn Write) -> io::Result<()> {
        for (value, results) in self.cases {
            let vary = Some((self.key, value.as_str()));
            line(out, SweepLineKind::sweep(self.title, self.seeds, results, vary))?;
            json_lines(results, out)?;
        }
        Ok(())
    }

    /// Writes an SVG plot with one curve per value of the setting.
    #[cfg(feature = "plots")]
    pub fn svg(&self, out: &mut dyn Write) -> io::Result<()> {
        let curves = self.cases.iter().map(|(value, results)| (value.clone(), results));
        let title = match self.title {
            "" => self.key.to_owned(),
            title => format!("{title}: {}", self.key),
        };
        plot::svg(&title, &curves.collect::<Vec<_>>(), out)
    }
}
