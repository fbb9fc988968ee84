//! Formats the table printed by `sim fuzz --with-each`.

use std::io;

use crate::effects::{RuleEffect, RuleEffects};
use sim_runner::report::table::{Column, table};
use sim_scenario::units::plural;

/// Writes the table, omitting rule changes that had no effect.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write(effects: &RuleEffects, out: &mut dyn io::Write) -> io::Result<()> {
    let RuleEffects { plans, breaches, effects } = effects;
    let plans = plural(*plans as usize, "test case");
    writeln!(
        out,
        "{plans}, {} (each kind counted once per test case)",
        violation_count(*breaches)
    )?;
    let mut rows =
        vec![["rule change", "fixed", "new", "versions with this change"].map(String::from)];
    let matters = |effect: &&RuleEffect| effect.ended + effect.begun > 0;
    for RuleEffect { change, ended, begun } in effects.iter().filter(matters) {
        let versions = match change.versions()[..] {
            [] => "none".to_owned(),
            ref versions => versions.join(", "),
        };
        rows.push([change.display_name(), ended.to_string(), begun.to_string(), versions]);
    }
    let columns = [Column::left(33), Column::right(5), Column::right(5), Column::left(0)];
    write!(out, "\n{}", table(&columns, &rows))
}

fn violation_count(count: u64) -> String {
    plural(count as usize, "violation")
}
