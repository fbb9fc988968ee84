//! In place of the interpreter, in a build that has none.

use super::ScriptOrder;
use crate::clients::command::{CommandCall, CommandError, ControlResult};
use sim_store::keys::library::LibraryFunction;

/// Nothing can be read here: no script is refused for a mistake.
pub(super) fn check(_: &[u8]) -> Result<(), String> {
    Ok(())
}

/// No library is refused for its name either: it cannot be loaded.
pub(super) fn is_name(_: &str) -> bool {
    true
}

pub(super) fn functions_of(
    call: &mut CommandCall<'_, '_>,
    order: &ScriptOrder,
) -> Result<Vec<LibraryFunction>, CommandError> {
    run(call, order).map(|_| Vec::new())
}

pub(super) fn run(_: &mut CommandCall<'_, '_>, order: &ScriptOrder) -> ControlResult {
    let ScriptOrder { digest, is_function, keys, text, flags } = order;
    let _ = (digest, is_function, keys, text, flags);
    Err(CommandError::err("this build has no scripts"))
}
