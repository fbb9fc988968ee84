//! Reads the lines that people paste from a terminal: redis-cli, and the commands of Docker and
//! kubectl.
//!
//! A line is split once, into a [`ShellLine`]. This module knows neither steps nor nodes, so a line
//! has the same reading in every scenario. Only its [`PasteContext`] come from outside.
//!
//! Each of these modules imports only from those before it:
//!
//! | module | reads |
//! |---|---|
//! | `programs` | the names of programs |
//! | `hints` | nothing; it names the replacements for other programs |
//! | `typography` | typographic quotes, dashes and spaces |
//! | `pipeline` | pipes, comments and the unsupported operators |
//! | `prompt` | prompts, `sudo` and paths |
//! | `flags` | the flags of Docker, Compose and kubectl |
//! | `tool` | a container tool, up to its subcommand |
//! | `launcher` | `exec` and `run`, up to their program |
//! | `lifecycle` | `stop`, `start`, `logs` and their relatives |
//! | `invocation` | the arguments of redis-cli and redis-trib |
//! | `line` | a whole line |

pub(crate) mod flags;
pub(crate) mod hints;
mod invocation;
mod launcher;
mod lifecycle;
mod line;
pub(crate) mod pipeline;
pub(crate) mod programs;
pub(crate) mod prompt;
pub(crate) mod tool;
pub(crate) mod typography;

pub(crate) use invocation::PastedInvocation;
pub use invocation::trib_option_hint;
pub(crate) use launcher::Launcher;
pub(crate) use lifecycle::{DEFAULT_GRACE, LifecycleAction, LifecycleCommand};
pub(crate) use line::{PasteContext, ShellCommand, ShellLine};
