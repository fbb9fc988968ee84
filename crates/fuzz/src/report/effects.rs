//! Formats the table printed by `sim fuzz --with-each`.

use std::io;

use crate::campaign::effects::{RuleEffect, RuleEffects};
use sim_runner::report::{Column, table};
use sim_scenario::units::plural;

/// Writes the table, omitting rule changes that had no effect.
///
/// # Errors
/// Fails if writing to `out` fails.
pub fn write(effects: &RuleEffects, out: &mut dyn io::Write) -> io::Result<()> {
    let cases = plural(effects.cases as usize, "test case");
    let violations = plural(effects.violations as usize, "violation");
    writeln!(out, "{cases}, {violations} (each kind counted once per test case)")?;

    let header = ["rule change", "fixed", "new", "versions with this change"];
    let mut rows = vec![header.map(String::from)];
    for RuleEffect { change, removed, introduced } in &effects.effects {
        if removed + introduced == 0 {
            continue;
        }
        let versions = change.versions();
        let versions = if versions.is_empty() { "none".to_owned() } else { versions.join(", ") };
        rows.push([change.display_name(), removed.to_string(), introduced.to_string(), versions]);
    }

    let columns = [Column::left(33), Column::right(5), Column::right(5), Column::left(0)];
    write!(out, "\n{}", table(&columns, &rows))
}
