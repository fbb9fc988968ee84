//! Hints about settings for input that has only steps, and so cannot have tables.

use crate::source::Source;

/// The end of a hint about a setting.
pub(crate) const AS_TOML: &str =
    "or write the file as TOML, with the steps in `[script] steps` (see `sim help scenario`)";

/// Returns the way to follow a hint about a table, if the input has only steps and so refuses tables.
pub(crate) fn table_hint(source: &Source, hint: &str) -> Option<String> {
    if !source.is_steps_only() {
        return None;
    }
    let table = ["cluster", "config"].into_iter().find(|it| hint.contains(&format!("`[{it}]`")));
    if let Some(table) = table {
        return Some(format!(
            "a file of steps has no `[{table}]`: pass `--set '{table}.KEY=VALUE'` to `sim run`, \
             {AS_TOML}"
        ));
    }
    let has_other_table = ["`[[node]]`", "`[[workload]]`"].iter().any(|table| hint.contains(table));
    has_other_table.then(|| format!("a file of steps has no tables: change the step, {AS_TOML}"))
}
