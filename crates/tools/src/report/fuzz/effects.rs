//! Formats the table printed by `sim fuzz --with-each`.

use std::io;

use crate::fuzz::effects::{RuleEffect, RuleEffects};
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
    writeln!(out, "\n{:<34}{:>6}{:>7}  versions with this change", "rule change", "fixed", "new")?;
    let matters = |effect: &&RuleEffect| effect.ended + effect.begun > 0;
    for RuleEffect { change, ended, begun } in effects.iter().filter(matters) {
        let versions = match change.versions()[..] {
            [] => "none".to_owned(),
            ref versions => versions.join(", "),
        };
        writeln!(out, "{:<34}{ended:>6}{begun:>7}  {versions}", change.to_string())?;
    }
    Ok(())
}

fn violation_count(count: u64) -> String {
    plural(count as usize, "violation")
}
