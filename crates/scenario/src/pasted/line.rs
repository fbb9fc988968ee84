//! Reads a whole shell line into a typed command.

use crate::diagnostic::Diagnostic;
use crate::pasted::invocation::PastedInvocation;
use crate::pasted::launcher::Launcher;
use crate::pasted::lifecycle::LifecycleCommand;
use crate::pasted::pipeline::{CommentSyntax, Pipeline, Pipes};
use crate::pasted::programs::{is_container_tool, is_print_only, is_redis_cli, is_shell, is_trib};
use crate::pasted::prompt::without_sudo;
use crate::pasted::tool::{ToolCommand, without_kubectl_scope};
use crate::words::{Line, Word, offset_in, raw_words};

/// The programs that pipe their argument `yes` into `redis-cli --cluster` to confirm its prompt. Plain
/// `yes` prints `y`, which redis-cli does not accept.
const ECHO_PROGRAMS: [&str; 2] = ["echo", "yes"];

/// The facts outside a line on which its reading depends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PasteContext<'a> {
    /// The launcher of the shell in which the line is typed.
    pub(crate) shell: Option<&'a Launcher>,
    pub(crate) is_runbook: bool,
}

impl PasteContext<'_> {
    /// Returns true if a command follows the rules of a terminal throughout. In the other commands of
    /// a scenario, `#fff` is an argument, and a session's input needs its `> `.
    pub(crate) fn is_pasted(self, is_in_container: bool) -> bool {
        self.is_runbook || is_in_container || self.shell.is_some()
    }
}

#[derive(Debug, Clone)]
pub(crate) enum ShellCommand {
    RedisCli(PastedInvocation),
    /// Opens a shell in a container.
    Shell(Launcher),
    /// Prints a file in a container.
    Cat {
        launcher: Launcher,
        path: Word,
        pipes: Pipes,
    },
    Lifecycle(LifecycleCommand),
    /// A command that cannot change a cluster, with its name.
    Unsimulated(String),
}

/// A command, and the text that stands for it in transcripts and in saved scripts.
#[derive(Debug, Clone)]
pub(crate) struct ShellLine {
    pub(crate) command: ShellCommand,
    pub(crate) display_text: String,
}

impl From<PastedInvocation> for ShellLine {
    fn from(invocation: PastedInvocation) -> ShellLine {
        let display_text = invocation.command_text() + &invocation.pipes.raw_text;
        ShellLine { command: ShellCommand::RedisCli(invocation), display_text }
    }
}

impl ShellLine {
    /// Reads the command that starts at offset `start` of a line. Returns `None` if its program is
    /// neither redis-cli nor a container tool, nor runs in the open shell.
    pub(crate) fn read(
        line: &Line,
        start: usize,
        paste_context: PasteContext<'_>,
    ) -> Result<Option<ShellLine>, Diagnostic> {
        let confirmed = after_confirmation(&line.text[start..]);
        let text = confirmed.unwrap_or(&line.text[start..]);
        let mut words = text.split_whitespace();
        let program = words.next().unwrap_or_default();
        let is_tool = is_container_tool(program);
        let is_client = is_redis_cli(program)
            || is_trib(program)
            || (program == "ruby" && words.next().is_some_and(is_trib));
        let is_cat_in_shell = program == "cat" && paste_context.shell.is_some();
        if !is_tool && !is_client && !is_cat_in_shell {
            return Ok(None);
        }

        let comments = if paste_context.is_pasted(is_tool) {
            CommentSyntax::AnyHashPrefix
        } else {
            CommentSyntax::LoneHash
        };
        let mut command = line.part(offset_in(&line.text, text)..line.text.len());
        if confirmed.is_some() {
            command = without_kubectl_scope(command);
        }
        let Pipeline { command, pipes } = Pipeline::split(&command, comments)?;
        let words = command.command_words()?;
        let mut shell_line = match ToolCommand::read(&words)? {
            Some(tool) => read_tool(&tool, &command, pipes)?,
            None => read_program(&words, &command, paste_context.shell.cloned(), pipes, true)?,
        };

        if let ShellCommand::RedisCli(invocation) = &mut shell_line.command {
            invocation.has_piped_yes |= confirmed.is_some();
            invocation.span = command.trimmed_part(0..command.text.len()).full_span();
        }
        Ok(Some(shell_line))
    }
}

/// Returns the `--cluster` command after `echo yes |`.
fn after_confirmation(text: &str) -> Option<&str> {
    let (producer, command) = text.split_once('|')?;
    let (program, answer) = producer.trim().split_once(char::is_whitespace)?;
    let is_confirmation =
        ECHO_PROGRAMS.contains(&program) && matches!(answer.trim(), "yes" | "\"yes\"" | "'yes'");
    let may_prompt = command.contains("--cluster ") || command.contains("redis-trib");
    (is_confirmation && may_prompt).then(|| without_directory(without_sudo(command.trim_start())))
}

/// Skips the directory of a container tool.
fn without_directory(text: &str) -> &str {
    let path = text.split_whitespace().next().unwrap_or(text);
    let name = path.rsplit('/').next().unwrap_or(path);
    if is_container_tool(name) { &text[offset_in(text, name)..] } else { text }
}

fn read_tool(tool: &ToolCommand<'_>, line: &Line, pipes: Pipes) -> Result<ShellLine, Diagnostic> {
    if let Some((launcher, program)) = Launcher::read(tool, line)? {
        if let [shell, option, script] = program
            && is_shell(&shell.text)
            && option.text == "-c"
        {
            return read_script(&line.script_in(script)?, &launcher, pipes);
        }
        return read_program(program, line, Some(launcher), pipes, false);
    }

    if tool.has_no_effect() {
        let name = format!("{} {}", tool.program.text, tool.subcommand.text);
        let display_text = format!("{}{}", line.text.trim_end(), pipes.raw_text);
        return Ok(ShellLine { command: ShellCommand::Unsimulated(name), display_text });
    }
    let lifecycle = LifecycleCommand::read(tool, line, pipes)?;
    Ok(ShellLine {
        display_text: lifecycle.display_text(),
        command: ShellCommand::Lifecycle(lifecycle),
    })
}

/// Reads the script of `sh -c`, whose output goes through `outer_pipes`.
fn read_script(
    script: &Line,
    launcher: &Launcher,
    outer_pipes: Pipes,
) -> Result<ShellLine, Diagnostic> {
    let confirmed = after_confirmation(&script.text);
    let text = confirmed.unwrap_or(script.text.trim_start());
    let script = script.part(offset_in(&script.text, text)..script.text.len());
    let Pipeline { command, pipes } = Pipeline::split(&script, CommentSyntax::AnyHashPrefix)?;
    let words = command.command_words()?;
    if words.is_empty() {
        return Err(Diagnostic::new(
            "the script is empty",
            script.full_span(),
            "expected `redis-cli`",
        ));
    }

    let launcher = launcher.for_script(confirmed.is_some());
    let pipes = pipes.followed_by(outer_pipes);
    let mut shell_line = read_program(&words, &command, Some(launcher), pipes, false)?;
    if let ShellCommand::RedisCli(invocation) = &mut shell_line.command {
        invocation.has_piped_yes = confirmed.is_some();
    }
    Ok(shell_line)
}

/// Reads a program and its arguments, which are the last words of `line`. A transcript shows a
/// client that `starts_line` as `redis-cli`, and any other as it was written.
fn read_program(
    words: &[Word],
    line: &Line,
    launcher: Option<Launcher>,
    pipes: Pipes,
    starts_line: bool,
) -> Result<ShellLine, Diagnostic> {
    let has_interpreter =
        matches!(words, [ruby, script, ..] if ruby.text == "ruby" && is_trib(&script.text));
    let words = &words[usize::from(has_interpreter)..];
    let program = &words[0];

    let launcher = match launcher {
        Some(launcher) if !is_redis_cli(&program.text) && !is_trib(&program.text) => {
            return read_other_program(words, line, launcher, pipes);
        }
        Some(Launcher { detach: Some(span), .. }) => {
            let error = Diagnostic::new("a detached command is not supported", span, "remove `-d`");
            return Err(error.hint("start the step with `in background:` instead"));
        }
        launcher => launcher,
    };

    let mut invocation =
        PastedInvocation { pipes, ..PastedInvocation::read(words, line, launcher) };
    if is_trib(&program.text) {
        invocation.translate_trib();
    } else if !starts_line && let Some(spelling) = raw_words(line, words).next() {
        spelling.trim_start().clone_into(&mut invocation.program);
    }
    Ok(invocation.into())
}

/// Reads a program other than redis-cli that runs in a container.
fn read_other_program(
    words: &[Word],
    line: &Line,
    launcher: Launcher,
    pipes: Pipes,
) -> Result<ShellLine, Diagnostic> {
    let program = &words[0];
    let display_text =
        format!("{}{}{}", launcher.raw_text, line.text[program.at..].trim_end(), pipes.raw_text);
    let command = match &words[1..] {
        _ if launcher.container.is_none() => {
            return Err(launcher.unsupported_program_error(program));
        }
        [] if is_shell(&program.text) => ShellCommand::Shell(launcher),
        _ if is_print_only(&program.text) => ShellCommand::Unsimulated(program.text.clone()),
        _ if program.text != "cat" => return Err(launcher.unsupported_program_error(program)),
        [] => return Err(program.missing_after("a file such as `nodes.conf`")),
        [path] => ShellCommand::Cat { launcher, path: path.clone(), pipes },
        [_, surplus, ..] => return Err(surplus.unexpected()),
    };
    Ok(ShellLine { command, display_text })
}
