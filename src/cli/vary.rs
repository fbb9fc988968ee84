//! `--vary` and `--without-each`, which repeat a command with different settings or version rules.

use crate::cli::error::{CliError, CliResult};
use sim_core::{Rule, Version};

/// Splits `KEY=A,B,C` into the key and its values.
pub(super) fn parse_vary(vary: &str) -> CliResult<(&str, Vec<&str>)> {
    let (key, values) = vary.split_once('=').unwrap_or((vary, ""));
    let values: Vec<&str> = values.split(',').map(str::trim).collect();
    if key.trim().is_empty() || values.contains(&"") {
        let message = format!("`--vary {vary}` needs a key and its values");
        let hint = "for example `--vary config.cluster-node-timeout=1000,5000,15000`";
        return Err(CliError::usage(message, hint));
    }
    Ok((key.trim(), values))
}

/// Returns one override per rule of `version`, labelled `-RULE`. Each disables that rule and
/// preserves the scenario's other rule changes.
pub(super) fn without_each_rule(
    version: Version,
    name: fn(Rule) -> &'static str,
) -> CliResult<Vec<(String, String)>> {
    // An override replaces the whole list, so each one must repeat the scenario's own changes.
    let mut existing_changes = String::new();
    for (rule, is_enabled) in version.overrides() {
        let sign = if is_enabled { '+' } else { '-' };
        existing_changes += &format!("\"{sign}{}\",", rule.name());
    }

    let mut cases = Vec::new();
    for &rule in Rule::ALL.iter() {
        let is_added_by_scenario = version.overrides().any(|change| change == (rule, true));
        if version.has(rule) && !is_added_by_scenario {
            let label = format!("-{}", name(rule));
            let setting = format!("cluster.rules=[{existing_changes}\"-{}\"]", rule.name());
            cases.push((label, setting));
        }
    }

    if cases.is_empty() {
        let message = format!("{} has no version rules to disable", version.display_title());
        return Err(CliError::usage(message, "select a later version with `--as`"));
    }
    Ok(cases)
}
