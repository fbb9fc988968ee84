//! Stubs for builds without the `scripts` feature.

use super::ScriptRequest;
use crate::clients::command::{CommandCall, CommandError, ControlResult};
use sim_store::keys::LibraryFunction;

/// Accepts every script, because this build has no Lua parser.
pub(super) fn check(_: &[u8]) -> Result<(), String> {
    Ok(())
}

/// Accepts every name, since the library will fail to load anyway.
pub(super) fn is_valid_name(_: &str) -> bool {
    true
}

pub(super) fn functions_of(
    call: &mut CommandCall<'_, '_>,
    request: &ScriptRequest,
) -> Result<Vec<LibraryFunction>, CommandError> {
    run(call, request).map(|_| Vec::new())
}

pub(super) fn run(_: &mut CommandCall<'_, '_>, request: &ScriptRequest) -> ControlResult {
    let ScriptRequest { digest, is_function, keys, text, flags } = request;
    let _ = (digest, is_function, keys, text, flags);
    Err(CommandError::err("this build does not support scripts"))
}
