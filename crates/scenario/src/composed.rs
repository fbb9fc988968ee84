//! Scenarios that the program puts together: settings, a cluster that there is, and lines from the command line.

use crate::diagnostic::Rejected;
use crate::file::ScriptStep;
use crate::imports::{FileSource, Files};
use crate::listing::ListedCluster;
use crate::located::Located;
use crate::plan::Plan;
use crate::{finish, read};

/// A line of a script that does not stand in the scenario itself.
#[derive(Debug, Clone, Copy)]
pub struct Added<'a> {
    /// What messages call the place where it stands.
    pub place: &'a str,
    /// The line.
    pub text: &'a str,
}

/// Reads a scenario whose cluster is this one, and whose script goes on with these lines.
///
/// # Errors
/// If anything is wrong with it.
pub fn compose(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    cluster: &ListedCluster,
    lines: &[Added<'_>],
    files: Files<'_>,
) -> Result<Plan, Box<Rejected>> {
    compose_from(name, bytes, overrides, cluster, lines, &files)
}

/// Like [`compose`], for a source that distinguishes files outside the scenario's directory.
///
/// # Errors
/// Returns all errors in the scenario and its files.
pub fn compose_from(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    cluster: &ListedCluster,
    lines: &[Added<'_>],
    files: &dyn FileSource,
) -> Result<Plan, Box<Rejected>> {
    let (mut file, mut source, mistakes) = read(name, bytes, overrides)?;
    let listing = cluster.to_string();
    let start = source.add("the listing", listing.clone());
    let table = file.cluster.get_or_insert_default();
    table.value.nodes = Some(Located { span: start..start + listing.len(), value: listing });
    for line in lines {
        // Words are found back in the text of a string only.
        let quoted = toml::Value::String(line.text.to_owned()).to_string();
        let start = source.add(line.place, quoted.clone());
        let step = ScriptStep::Line(line.text.to_owned());
        let step = Located { value: step, span: start..start + quoted.len() };
        file.script.value.steps.push(step);
    }
    finish(file, source, mistakes, files)
}
