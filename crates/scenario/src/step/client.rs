//! Steps that use a simulated client instead of redis-cli: `send via 7000 set key Hello` and
//! `listen on 7000 subscribe news`.

use crate::diagnostic::Diagnostic;
use crate::query;
use crate::step::Step;
use crate::words::{Cursor, Word};

/// Parses `send [N times] on NODE… COMMAND` or `send [N times] via NODE COMMAND`.
pub(super) fn send(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    query::parse_command(cursor).map(Step::Send)
}

/// Parses `listen on NODE… COMMAND`.
pub(super) fn listen(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    if !cursor.peek_is("on") {
        cursor.keyword("on")?;
    }
    query::parse_subscription(cursor).map(Step::Subscribe)
}

/// Parses `listeners heard TEXT` after `expect` or `wait until`. Returns `None` for any other
/// condition.
pub(super) fn parse_expected_message(
    cursor: &mut Cursor<'_>,
) -> Result<Option<String>, Diagnostic> {
    if cursor.take_if("listeners").is_none() {
        return Ok(None);
    }
    cursor.keyword("heard")?;
    Ok(Some(cursor.take("a quoted string")?.text.clone()))
}
