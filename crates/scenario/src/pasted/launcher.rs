//! Reads `docker exec`, `docker run` and their relatives, up to the program that they launch.

use std::ops::Range;

use crate::diagnostic::Diagnostic;
use crate::pasted::flags::{self, Flag};
use crate::pasted::programs::ContainerTool;
use crate::pasted::tool::ToolCommand;
use crate::source::ByteSpan;
use crate::words::{Line, Word};

/// The part of a command that runs a program in a container.
#[derive(Debug, Clone)]
pub(crate) struct Launcher {
    pub(crate) tool: ContainerTool,
    /// `None` for `docker run`, which creates a container of its own.
    pub(crate) container: Option<Word>,
    pub(crate) has_tty: bool,
    pub(crate) has_stdin: bool,
    /// The value of `REDISCLI_AUTH`.
    pub(crate) password: Option<String>,
    /// Whether `REDISCLI_CLUSTER_YES` is set.
    pub(crate) auto_confirms: bool,
    /// The location of `--detach`.
    pub(super) detach: Option<ByteSpan>,
    /// The location of `exec` or `run`.
    pub(super) span: ByteSpan,
    /// The text before the program, with the space that precedes it.
    pub(super) raw_text: String,
    subcommand_end: usize,
    container_range: Range<usize>,
}

impl Launcher {
    /// Returns the launcher and the words of its program, of which there is at least one. `command`
    /// must be the whole of `line`. Returns `None` if it launches nothing.
    pub(super) fn read<'a>(
        command: &ToolCommand<'a>,
        line: &Line,
    ) -> Result<Option<(Launcher, &'a [Word])>, Diagnostic> {
        let ToolCommand { tool, subcommand, mut rest, .. } = *command;
        let accepted = match (tool, subcommand.text.as_str()) {
            (ContainerTool::Docker, "run") if !rest.iter().any(may_be_client) => {
                return Err(unsupported_run_error(&subcommand.span));
            }
            (ContainerTool::Docker, "run") => flags::RUN,
            (ContainerTool::Docker, "exec") => flags::DOCKER_EXEC,
            (ContainerTool::Compose, "exec") => flags::COMPOSE_EXEC,
            (ContainerTool::Kubectl, "exec") => flags::KUBECTL_EXEC,
            _ => return Ok(None),
        };

        let mut flags = accepted.read(&mut rest)?;
        let target =
            rest.split_off_first().ok_or_else(|| command.incomplete_error("a container"))?;
        let target_end = rest.first().map_or(line.text.len(), |next| next.at);
        if tool == ContainerTool::Kubectl {
            flags.extend(accepted.read(&mut rest)?);
            if rest.first().is_some_and(|word| word.text == "--") {
                rest = &rest[1..];
            }
        }
        let program = rest.first().ok_or_else(|| command.incomplete_error("`redis-cli`"))?;

        let pod = target.text.strip_prefix("pod/").or(target.text.strip_prefix("pods/"));
        let container = Word { text: pod.unwrap_or(&target.text).to_owned(), ..target.clone() };
        let has_stdin = tool == ContainerTool::Compose
            || find_enabled_flag(&flags, &["-i", "--interactive", "--stdin"]).is_some();
        let launcher = Launcher {
            tool,
            container: (subcommand.text == "exec").then_some(container),
            has_tty: allocates_tty(tool, &flags, has_stdin),
            has_stdin,
            password: variable(&flags, &["REDISCLI_AUTH", "VALKEYCLI_AUTH"]).map(str::to_owned),
            auto_confirms: variable(&flags, &["REDISCLI_CLUSTER_YES"]) == Some("1"),
            detach: find_enabled_flag(&flags, &["-d", "--detach"])
                .map(|flag| flag.word.span.clone()),
            span: subcommand.span.clone(),
            raw_text: line.text[..program.at].to_owned(),
            subcommand_end: subcommand.at + subcommand.text.len(),
            container_range: target.at..target_end,
        };
        Ok(Some((launcher, rest)))
    }

    /// Returns the same launcher for another container.
    pub(crate) fn for_container(&self, name: &str) -> Launcher {
        let mut launcher = self.clone();
        let start = self.container_range.start;
        launcher.raw_text.replace_range(self.container_range.clone(), &format!("{name} "));
        launcher.container_range = start..start + name.len() + 1;
        if let Some(container) = &mut launcher.container {
            name.clone_into(&mut container.text);
        }
        launcher
    }

    /// Returns the launcher of the command in `sh -c`. If the script pipes input to that command, it
    /// needs `-i` to get the input without the shell.
    pub(super) fn for_script(&self, has_input: bool) -> Launcher {
        const STDIN: &str = " -i";
        let mut launcher = self.clone();
        launcher.raw_text = format!("{} ", self.raw_text.trim_end());
        if has_input && !self.has_stdin {
            launcher.has_stdin = true;
            launcher.raw_text.insert_str(self.subcommand_end, STDIN);
        }
        launcher
    }

    /// Returns the error for a program that is not simulated.
    pub(super) fn unsupported_program_error(&self, program: &Word) -> Diagnostic {
        if self.container.is_none() {
            return unsupported_run_error(&self.span);
        }
        let message = format!("`{}` cannot run in a container", program.text);
        let exec = self.raw_text.trim_end();
        Diagnostic::new(message, program.span.clone(), "expected `redis-cli`")
            .hint(format!("remove this line, or write each command as `{exec} redis-cli …`"))
    }
}

fn may_be_client(word: &Word) -> bool {
    ["redis-cli", "valkey-cli", "redis-trib"].iter().any(|client| word.text.contains(client))
}

fn unsupported_run_error(run: &ByteSpan) -> Diagnostic {
    let message = "`run` can only run redis-cli";
    Diagnostic::new(message, run.clone(), "expected `IMAGE redis-cli …`").hint(
        "remove this line, and declare a server as a node, with `names` and `addresses` in \
         `[cluster]`; `docker start NAME` starts it",
    )
}

fn allocates_tty(tool: ContainerTool, flags: &[Flag<'_>], has_stdin: bool) -> bool {
    let is_requested = find_enabled_flag(flags, &["-t", "--tty"]).is_some();
    match tool {
        ContainerTool::Docker => is_requested,
        ContainerTool::Compose => {
            find_enabled_flag(flags, &["-T", "--no-tty", "--no-TTY"]).is_none()
        }
        // kubectl ignores `-t` without `-i`.
        ContainerTool::Kubectl => is_requested && has_stdin,
    }
}

fn find_enabled_flag<'f, 'a>(flags: &'f [Flag<'a>], names: &[&str]) -> Option<&'f Flag<'a>> {
    flags.iter().find(|flag| names.contains(&flag.name) && flag.value != "false")
}

/// Returns the last value that `--env` gives to one of these variables.
fn variable<'a>(flags: &[Flag<'a>], names: &[&str]) -> Option<&'a str> {
    let assignments = flags.iter().filter(|flag| matches!(flag.name, "-e" | "--env"));
    let mut variables = assignments.filter_map(|flag| flag.value.split_once('='));
    variables.rfind(|(name, _)| names.contains(name)).map(|(_, value)| value)
}
