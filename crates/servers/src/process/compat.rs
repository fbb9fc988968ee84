//! Aliases for methods that were renamed after a release. Nothing in the workspace calls them.

use crate::process::RealError;
use crate::process::client::RespClient;
use crate::process::group::ProcessGroup;
use crate::process::program::ServerProgram;
use crate::process::server::Server;
use crate::process::terminal::TerminalProgram;
use sim_store::renamed_methods;
use sim_store::resp::Reply;
use std::io;
use std::path::Path;

impl ProcessGroup {
    renamed_methods! { fn folder(self: &Self) -> &Path = directory; }
}

impl RespClient {
    renamed_methods! { fn hear(self: &mut Self) -> io::Result<Reply> = read_reply; }
}

impl Server {
    renamed_methods! { fn last_words(self: &Self) -> Vec<String> = last_output; }
}

impl ServerProgram {
    renamed_methods! { fn ask(path: &Path) -> Result<ServerProgram, RealError> = detect; }
}

impl TerminalProgram {
    renamed_methods! { fn shown(self: &Self) -> String = screen_text; }
}
