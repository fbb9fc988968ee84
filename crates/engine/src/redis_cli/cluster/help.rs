//! The arities of the subcommands, and the `help` subcommand (cli §2.2, cli §17).

use super::{CliRelease, ClusterManager, EarlyExit, Host};
use sim_core::Since;
use sim_node::help;

const HELP_USES_STDOUT: Since = Since::redis(7, 0);
const CREATES_SINGLE_NODE: Since = Since::redis(7, 4).and_valkey(8, 0);

#[derive(Debug, Clone, Copy)]
pub(super) enum Arity {
    Any,
    Exactly(usize),
    AtLeast(usize),
}

impl Arity {
    pub(super) fn allows(self, count: usize) -> bool {
        match self {
            Arity::Any => true,
            Arity::Exactly(number) => count == number,
            Arity::AtLeast(number) => count >= number,
        }
    }
}

/// Returns the arity of a subcommand, or `None` if the name is unknown.
pub(super) fn arity(name: &str, release: CliRelease) -> Option<Arity> {
    match name {
        "create" if release.has(CREATES_SINGLE_NODE) => Some(Arity::AtLeast(1)),
        "create" | "call" => Some(Arity::AtLeast(2)),
        "check" | "info" | "fix" | "reshard" | "rebalance" => Some(Arity::AtLeast(1)),
        "add-node" | "del-node" | "set-timeout" | "backup" => Some(Arity::Exactly(2)),
        "import" => Some(Arity::Exactly(1)),
        "help" => Some(Arity::Any),
        _ => None,
    }
}

impl<H: Host> ClusterManager<'_, H> {
    /// Prints the help text and fails, as redis-cli does. Version 6.2.3 prints it to stderr.
    pub(super) fn help(&mut self) -> Result<(), EarlyExit> {
        let entries = help::lines("--cluster", self.release.0).join("\n  ");
        let text = format!("Cluster Manager Commands:\n  {entries}\n");
        if self.release.has(HELP_USES_STDOUT) {
            self.print(&text);
            return Err(EarlyExit::Failed);
        }
        Err(self.fail_on_stderr(text))
    }
}
