//! Terminal command steps: `redis-cli …`, `redis-server 7000/redis.conf` and `cat …`.

use std::num::NonZeroU32;

use crate::diagnostic::Diagnostic;
use crate::files::NodeFile;
use crate::filters::Filter;
use crate::node_directory::NodeDirectory;
use crate::pasted::hints::hint_for;
use crate::pasted::pipeline::Pipes;
use crate::pasted::programs::is_quit;
use crate::query::QueryTarget;
use crate::source::ByteSpan;
use crate::step::{NamedHosts, Step};
use crate::suggest;
use crate::words::{Cursor, Word, node};
use sim_core::NodeIx;
use sim_core::text::split_args;
use sim_engine::NodeNo;
use sim_node::AdminCommand;

/// A command that runs in the simulated terminal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    RedisCli(RedisCli),
    /// Prints the version, as in `redis-server -v`.
    Version,
    /// Starts a node, as in `redis-server NODE/redis.conf`.
    Server(NodeNo),
    /// Prints a node's file, as in `cat NODE/FILE`.
    Cat(CatFile),
    /// A command that has no effect on the simulation, such as `cd` or `mkdir`.
    NoOp,
    /// Sets the password for later commands, as in `export REDISCLI_AUTH=secret`. An empty password
    /// turns authentication off.
    Password(String),
    /// Filters the logs of several nodes, as in `log all | grep FAIL`.
    PipedLogs(Vec<NodeNo>, Vec<Filter>),
    /// Types into the [interactive](CliRunMode::Interactive) redis-cli, as in `after 5s > yes`.
    Input(TerminalInput),
}

/// Input for the interactive redis-cli.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TerminalInput {
    Line(InputLine),
    /// Ctrl-C.
    Interrupt,
}

impl TerminalInput {
    const INTERRUPT: &str = "^C";

    #[must_use]
    pub fn new(text: &str, span: ByteSpan) -> TerminalInput {
        if text == Self::INTERRUPT {
            return TerminalInput::Interrupt;
        }
        TerminalInput::Line(InputLine::new(text.to_owned(), span))
    }

    /// Returns the input as a terminal echoes it.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            TerminalInput::Line(line) => &line.text,
            TerminalInput::Interrupt => Self::INTERRUPT,
        }
    }
}

/// An invocation of redis-cli.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisCli {
    /// The command line as written, including any pipes.
    pub line: String,
    /// The arguments, without the program name, and with addresses in place of node names.
    pub words: Vec<String>,
    /// The lines of standard input.
    pub stdin: Vec<InputLine>,
    pub mode: CliRunMode,
    /// The nodes on which a [direct](CliRunMode::Direct) command runs in turn, if it has several.
    pub targets: Option<QueryTarget>,
    /// The programs that the output is piped through. If empty, the output goes to the terminal.
    pub filters: Vec<Filter>,
    pub hosts: NamedHosts,
    /// False in a container without a pseudo-terminal, as after `docker exec` without `-t`.
    pub(crate) has_tty: bool,
    /// False if the container has no standard input, as after `docker exec` without `-i`.
    pub(crate) has_stdin: bool,
}

/// The execution mode of a redis-cli step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CliRunMode {
    /// Runs to completion.
    Foreground,
    /// Kills redis-cli after it has sent this many requests.
    Aborted(NonZeroU32),
    /// Runs in the background. The script continues once all input has been typed.
    Background,
    /// Starts from a timer, and reads each [`Command::Input`] until another such redis-cli starts.
    Interactive,
    /// Runs alongside the given node, so that redis-cli is always on the same side of a partition.
    SameSideAsNode(NodeNo),
    /// Runs a plain Redis command and waits for it to finish. redis-cli
    /// [connects](RedisCli::connected_to) to the given node, or to the first running node if none
    /// is given.
    Direct(Option<NodeNo>),
}

impl RedisCli {
    /// Returns the command line for the transcript, with `&` if it runs in the background.
    #[must_use]
    pub fn display_text(&self) -> String {
        match self.mode {
            CliRunMode::Background => format!("{} &", self.line),
            _ => self.line.clone(),
        }
    }

    /// Returns true if standard output is a terminal. Otherwise, redis-cli prints raw replies.
    #[must_use]
    pub fn prints_to_terminal(&self) -> bool {
        self.has_tty && self.filters.is_empty()
    }

    /// Returns the node on whose side of a partition redis-cli runs, if any.
    #[must_use]
    pub fn same_side_node(&self) -> Option<NodeNo> {
        match self.mode {
            CliRunMode::SameSideAsNode(node) => Some(node),
            _ => self.hosts.container,
        }
    }

    /// Returns the CLUSTER command to send, if it changes the cluster. Node IDs are not resolved,
    /// and a placeholder counts as one.
    #[must_use]
    pub fn admin_command(&self) -> Option<AdminCommand> {
        let to_argument = |word: &String| {
            let is_placeholder = word.starts_with('{');
            if is_placeholder { vec![b'0'; 40] } else { word.clone().into_bytes() }
        };
        let args: Vec<_> = self.command().iter().map(to_argument).collect();
        AdminCommand::parse(&args, |_| Some(NodeIx(0)))
    }
}

/// A line of input for redis-cli.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InputLine {
    pub text: String,
    pub span: ByteSpan,
    /// Whether the cluster settles before this line of a session is typed. `auto-wait` sets this,
    /// and so does a `wait until cluster settles` on the line before.
    pub follows_auto_wait: bool,
    /// The node in the prompt that was pasted with this line, as in `127.0.0.1:7004> ping`.
    pub prompt_node: Option<NodeNo>,
    /// Whether redis-cli may exit without reading this line. That is so for `yes`, because the
    /// simulated cluster need not be in the state that made redis-cli prompt the script's author.
    pub is_optional: bool,
}

impl InputLine {
    #[must_use]
    pub fn new(text: String, span: ByteSpan) -> InputLine {
        let is_optional = text.trim() == "yes";
        InputLine { text, span, follows_auto_wait: false, prompt_node: None, is_optional }
    }

    /// Returns true if the line ends a session.
    pub(crate) fn is_quit(&self) -> bool {
        is_quit(self.text.trim())
    }

    /// Splits the line into a command's arguments. There are none if its quotes are unbalanced.
    #[must_use]
    pub fn words(&self) -> Vec<String> {
        let words = split_args(self.text.as_bytes()).unwrap_or_default();
        words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect()
    }
}

/// The file to print in a `cat` step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CatFile {
    pub node: NodeNo,
    pub file: NodeFile,
    /// The path as written in the step.
    pub path: String,
    /// The programs that the contents are piped through.
    pub filters: Vec<Filter>,
}

/// Attaches pipes to a step other than a redis-cli command line.
pub(super) fn attach_filters(step: &mut Step, pipes: &Pipes) -> Result<(), Diagnostic> {
    if pipes.filters.is_empty() {
        return Ok(());
    }

    let filters = pipes.filters.clone();
    match step {
        Step::Command(Command::RedisCli(cli)) => {
            cli.line.push_str(pipes.display_text());
            cli.filters = filters;
        }
        Step::Command(Command::Cat(file)) => file.filters = filters,
        Step::Command(Command::NoOp) => {}
        Step::Log(nodes) => {
            *step = Step::Command(Command::PipedLogs(std::mem::take(nodes), filters));
        }
        _ => return Err(cannot_pipe_error(pipes, "only redis-cli, `cat` and `log` can be piped")),
    }
    Ok(())
}

pub(super) fn cannot_pipe_error(pipes: &Pipes, reason: &str) -> Diagnostic {
    Diagnostic::new("the output of this step cannot be piped", pipes.span.clone(), reason)
        .hint("remove the pipe and the programs after it")
}

/// Parses `redis-server -v` or `redis-server NODE/redis.conf`.
pub(super) fn redis_server(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let word = cursor.take("`-v` or a config file such as `7000/redis.conf`")?;
    if word.text == "-v" || word.text == "--version" {
        return Ok(Step::Command(Command::Version));
    }
    if matches!(word.text.as_str(), "-c" | "-p") {
        let message = format!("`{}` is an option of redis-cli, not of redis-server", word.text);
        let error = Diagnostic::new(message, word.span.clone(), "expected a config file");
        return Err(error.hint("write `redis-cli` in place of `redis-server`"));
    }
    if let Some(option) =
        std::iter::once(word).chain(cursor.peek()).find(|word| word.text.starts_with("--"))
    {
        let message = format!("unsupported option `{}`", option.text);
        return Err(Diagnostic::new(message, option.span.clone(), "expected only a config file")
            .hint("put the options in `[config]`, and name the node, as in `start 7000`"));
    }
    match path(word, cursor.roster())? {
        (node, NodeFile::Config) => Ok(Step::Command(Command::Server(node))),
        _ => {
            let message = format!("`{}` is not a config file", word.text);
            Err(Diagnostic::new(message, word.span.clone(), "expected `NODE/redis.conf`"))
        }
    }
}

/// Parses `cat NODE/FILE`.
pub(super) fn show_file(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let word = cursor.take("a file such as `7000/nodes.conf`")?;
    if word.text.starts_with('-') {
        let message = format!("unsupported option `{}`", word.text);
        let error = Diagnostic::new(message, word.span.clone(), "`cat` only accepts a file name");
        return Err(error.hint("remove this option"));
    }
    let (node, file) = path(word, cursor.roster())?;
    let document = CatFile { node, file, path: word.text.clone(), filters: Vec::new() };
    Ok(Step::Command(Command::Cat(document)))
}

/// Parses the operand of `cat` in the container of `node`, whose files can be in any directory.
pub(super) fn show_own_file(
    word: &Word,
    node: NodeNo,
    directory: &NodeDirectory,
) -> Result<Step, Diagnostic> {
    let name = word.text.rsplit('/').next().unwrap_or_default();
    let own = Word { text: format!("{}/{name}", directory.name(node)), ..word.clone() };
    let (node, file) = path(word, directory).or_else(|_| in_node_directory(&own, directory))?;
    let path = format!("{}/{name}", directory.name(node));
    Ok(Step::Command(Command::Cat(CatFile { node, file, path, filters: Vec::new() })))
}

/// Parses `export REDISCLI_AUTH=PASSWORD`.
pub(super) fn export(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let word = cursor.take("`REDISCLI_AUTH=PASSWORD`")?;
    let Some(password) = word.text.strip_prefix("REDISCLI_AUTH=") else {
        let label = "expected `REDISCLI_AUTH=PASSWORD`";
        let error = Diagnostic::new("this variable cannot be exported", word.span.clone(), label);
        return Err(error.maybe_hint(hint_for(&word.text).map(str::to_owned)));
    };
    Ok(Step::Command(Command::Password(password.to_owned())))
}

/// Parses `mkdir …` or `cd …`, which have no effect.
pub(super) fn no_op(cursor: &mut Cursor<'_>, _: &Word) -> Result<Step, Diagnostic> {
    let words = cursor.rest_words();
    for (previous, word) in words.iter().zip(words.iter().skip(1)) {
        let starts_command = previous.text == "&&" || previous.text.ends_with(';');
        if starts_command && !matches!(word.text.as_str(), "mkdir" | "cd") {
            let message = format!("`{}` cannot follow another command", word.text);
            let error =
                Diagnostic::new(message, word.span.clone(), "this command would be ignored");
            return Err(error.hint("write each command as a separate step"));
        }
    }
    Ok(Step::Command(Command::NoOp))
}

/// Resolves a path to a node and one of its files.
fn path(word: &Word, directory: &NodeDirectory) -> Result<(NodeNo, NodeFile), Diagnostic> {
    if !word.quoted && word.text.contains(['*', '?', '[']) {
        let message = format!("unsupported shell syntax: `{}`", word.text);
        let label = "globs are not supported";
        return Err(Diagnostic::new(message, word.span.clone(), label)
            .hint("write a step for each file, for example `cat 7000/nodes.conf`"));
    }
    if let Some(found) = directory.files().at(&word.text) {
        return Ok(found);
    }
    in_node_directory(word, directory)
        .or_else(|error| find_file_by_port(&word.text, directory).ok_or(error))
}

/// Resolves a path that contains a node's port, such as `conf/redis-7001.conf` or `node7001/redis.log`.
fn find_file_by_port(path: &str, directory: &NodeDirectory) -> Option<(NodeNo, NodeFile)> {
    let mut numbers = path.rsplit(|c: char| !c.is_ascii_digit());
    let (port, node) = numbers.find_map(|port| Some((port, directory.find(port).ok()?)))?;
    // The address may be wrong even though its port exists.
    if path.contains(':') {
        return None;
    }

    let name = path.rsplit('/').next()?;
    if let Some(file) = directory.files().of(node, name) {
        return Some((node, file));
    }
    let file = match name.replace(port, "").replace(['-', '_'], "").as_str() {
        "redis.conf" | "valkey.conf" | ".conf" => NodeFile::Config,
        "redis.log" | "valkey.log" | ".log" => NodeFile::Log,
        _ => return None,
    };
    Some((node, file))
}

/// Resolves a path that ends with `NODE/FILE`.
fn in_node_directory(
    word: &Word,
    roster: &NodeDirectory,
) -> Result<(NodeNo, NodeFile), Diagnostic> {
    let Some((directory, name)) = word.text.trim_start_matches("./").rsplit_once('/') else {
        let message = format!("unknown file `{}`", word.text);
        return Err(Diagnostic::new(message, word.span.clone(), "expected `NODE/FILE`")
            .hint("include the node's port, as in `7000/redis.conf`"));
    };
    let directory = directory.rsplit('/').next().unwrap_or(directory);
    let node = node(&Word { text: directory.to_owned(), ..word.clone() }, roster)?;

    let Some(file) = roster.files().of(node, name) else {
        let message = format!("unknown file `{name}`");
        return Err(Diagnostic::new(message, word.span.clone(), "not in the node's directory")
            .maybe_hint(suggest::hint(name, roster.files().names(node))));
    };
    Ok((node, file))
}
