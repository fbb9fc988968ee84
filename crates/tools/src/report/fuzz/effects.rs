//! What each rule would do to all that plans break, as a table.

use std::io;

use crate::fuzz::effects::{RuleEffect, RuleEffects};
use sim_scenario::units::several;

/// Writes it, without the rules that change nothing.
///
/// # Errors
/// If it cannot be written.
pub fn write(effects: &RuleEffects, out: &mut dyn io::Write) -> io::Result<()> {
    let RuleEffects { plans, breaches, effects } = effects;
    let plans = several(*plans as usize, "plan");
    writeln!(
        out,
        "{plans}, {} (an invariant and a way, once for each plan)",
        breaches_text(*breaches)
    )?;
    writeln!(
        out,
        "\n{:<34}{:>6}{:>7}  versions that have it so",
        "with this change", "end", "begin"
    )?;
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

fn breaches_text(count: u64) -> String {
    if count == 1 { "1 breach".to_owned() } else { format!("{count} breaches") }
}
