//! Old scenario parsing functions, kept for backward compatibility.

use sim_scenario::diagnostic::{Diagnostic, Rejected};
use sim_scenario::listing::ListedCluster;
use sim_scenario::plan::{ExtraStep, Plan, ScriptBuilder};
use sim_scenario::source::ByteSpan;
use sim_scenario::units::InvalidValue;
use sim_scenario::{Files, load_with_cluster};

/// Like `words::bad_value`, but does not quote the value.
pub fn bad_unit(what: &str, span: ByteSpan, error: InvalidValue) -> Diagnostic {
    Diagnostic::new(format!("expected {what}"), span, error.problem).maybe_hint(error.hint)
}

/// Loads a scenario and appends steps to it. Superseded by [`ScriptBuilder`].
pub fn compose(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    cluster: &ListedCluster,
    lines: &[ExtraStep<'_>],
    files: Files<'_>,
) -> Result<Plan, Box<Rejected>> {
    let mut script =
        ScriptBuilder::new(load_with_cluster(name, bytes, overrides, cluster, &files)?);
    script.parse(lines);
    script.finish()
}
