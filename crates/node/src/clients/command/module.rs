//! The MODULE command. The built-in modules are listed, but none can be loaded or unloaded.

use crate::clients::command::{CommandCall, CommandError};
use crate::clients::info::{BUILTIN_MODULE, BuiltinModule};
use sim_core::Release;
use sim_core::resp3::Reply;
use sim_store::commands::CommandResult;
use sim_store::commands::error::keyword;

pub(super) fn module(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match (keyword(call.arg(1)).as_str(), call.args.len()) {
        ("list", 2) => Ok(list(call.release())),
        (name @ ("help" | "load" | "unload"), _) => {
            Err(CommandError::not_modelled(&format!("module {name}")))
        }
        _ => Err(call.unknown_subcommand()),
    }
}

/// Describes the built-in modules, for MODULE LIST and HELLO.
pub(super) fn list(release: Release) -> Reply {
    let Some(BuiltinModule { name, path, .. }) = BUILTIN_MODULE.get(release) else {
        return Reply::Array(Vec::new());
    };
    let module = Reply::map([
        ("name", Reply::bulk(name)),
        ("ver", Reply::Int(1)),
        ("path", Reply::bulk(path)),
        ("args", Reply::Array(Vec::new())),
    ]);
    Reply::Array(vec![module])
}
