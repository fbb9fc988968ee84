//! Steps that only print: `log 7000`, `note …`, `# …`, `ask`.

use crate::diagnostic::Diagnostic;
use crate::step::{Step, process};
use crate::words::{Cursor, Word};

/// `log NODE…`, or `log all`
pub(super) fn log(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Log(process::nodes_or_all(cursor)?))
}

/// `note TEXT`, `# TEXT`
pub(super) fn note(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Note(cursor.rest().to_owned()))
}

/// `ask`
pub(super) fn ask(_: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    Ok(Step::Ask)
}
