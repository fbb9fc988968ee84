//! The names of the programs that a pasted line can run.

use sim_core::args;
use sim_node::clients::command;

/// A program that manages containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ContainerTool {
    Docker,
    Compose,
    Kubectl,
}

const TOOLS: [(&str, ContainerTool); 5] = [
    ("docker", ContainerTool::Docker),
    ("podman", ContainerTool::Docker),
    ("docker-compose", ContainerTool::Compose),
    ("podman-compose", ContainerTool::Compose),
    ("kubectl", ContainerTool::Kubectl),
];

/// The steps that are also programs, apart from the container tools. A path to anything else may be
/// a user's script, such as `./stop`.
const STEPS: [&str; 9] = [
    "redis-cli",
    "redis-server",
    "valkey-cli",
    "valkey-server",
    "cat",
    "vi",
    "mkdir",
    "kill",
    "sleep",
];

/// Programs that only print, whatever their arguments. They are echoed, but not simulated.
const PRINT_ONLY_PROGRAMS: [&str; 9] =
    ["ps", "pgrep", "ls", "ll", "pwd", "netstat", "ss", "lsof", "echo"];

/// Commands that only affect the terminal, if they have no arguments.
pub(crate) const TERMINAL_COMMANDS: [&str; 3] = ["exit", "quit", "clear"];

pub(super) fn tool_named(word: &str) -> Option<ContainerTool> {
    TOOLS.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)).map(|(_, tool)| *tool)
}

/// Returns true if `word` is a program that manages containers.
#[must_use]
pub fn is_container_tool(word: &str) -> bool {
    tool_named(word).is_some()
}

pub(super) fn is_program(name: &str) -> bool {
    STEPS.contains(&name) || is_container_tool(name)
}

/// Returns the program in a path such as `./src/redis-cli`, or else the word itself.
pub(crate) fn program_name(word: &str) -> &str {
    let file = word.rsplit(['/', '\\']).next().unwrap_or(word);
    let name = file.strip_suffix(".exe").unwrap_or(file);
    if is_program(name) { name } else { word }
}

pub(crate) fn is_redis_cli(word: &str) -> bool {
    matches!(program_name(word), "redis-cli" | "valkey-cli")
}

pub(super) fn is_trib(word: &str) -> bool {
    matches!(word.rsplit('/').next(), Some("redis-trib" | "redis-trib.rb"))
}

pub(crate) fn is_shell(word: &str) -> bool {
    matches!(word.rsplit('/').next(), Some("sh" | "bash" | "ash"))
}

pub(crate) fn is_print_only(word: &str) -> bool {
    PRINT_ONLY_PROGRAMS.contains(&word)
}

/// Returns true for a shell command that cannot change a cluster, such as `ps` or `exit`.
pub(crate) fn has_no_cluster_effect(word: &str) -> bool {
    is_print_only(word) || TERMINAL_COMMANDS.contains(&word)
}

/// Returns true for the commands that end a redis-cli session.
pub(crate) fn is_quit(input: &str) -> bool {
    input.eq_ignore_ascii_case("quit") || input.eq_ignore_ascii_case("exit")
}

/// Returns true if `word` is a command in any supported Redis version, ignoring case.
pub(crate) fn is_redis_command(word: &str) -> bool {
    command::spec_of(&args([word])).is_some() || command::find_newer(&[word]).is_some()
}
