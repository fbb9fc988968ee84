//! Redis commands written as steps: `cluster info`, `on 7003 cluster failover`.
//!
//! These steps run redis-cli. The server address is resolved at run time, because nodes can move
//! and the first running node can change.

use std::net::SocketAddr;

use crate::diagnostic::Diagnostic;
use crate::node_directory::DEFAULT_IP;
use crate::pasted::programs::is_redis_command;
use crate::query::QueryTarget;
use crate::step::{CliRunMode, Command, NamedHosts, RedisCli, Step, check_name};
use crate::suggest;
use crate::words::{Cursor, Word, expand};
use sim_core::args;
use sim_node::clients::command;

/// Commands without fixed key positions that can still be sent to any node.
const ROUTED_COMMANDS: [&str; 5] = ["eval", "evalsha", "fcall", "publish", "xread"];

/// Returns true if any node answers this command or redirects it to the right one.
pub(crate) fn is_routed(command: &[impl AsRef<[u8]>]) -> bool {
    let spec = command::spec_of(&args(command.iter().map(|word| word.as_ref().to_vec())));
    spec.is_some_and(|spec| spec.keys.first > 0 || ROUTED_COMMANDS.contains(&spec.name))
}

/// Parses `on NODE… COMMAND…` or `on all COMMAND…`.
pub(super) fn on_node(cursor: &mut Cursor<'_>, on: &Word) -> Result<Step, Diagnostic> {
    let target = match cursor.take_if("all") {
        Some(_) => QueryTarget::Running,
        None => QueryTarget::Nodes(cursor.node_list()?),
    };

    let name = cursor.peek().ok_or_else(|| cursor.missing_word_error("a Redis command"))?;
    if !is_redis_command(&name.text) {
        let message = format!("unknown command `{}`", name.text);
        let error = Diagnostic::new(message, name.span.clone(), "expected a Redis command");
        return Err(error.hint(format!("try `{} 7000 cluster nodes`", on.text)));
    }
    let no_options = [];
    redis_cli(cursor, name, Some(target), &no_options)
}

/// Parses a Redis command with no target node. The command must be one that any node can answer or
/// redirect.
pub(super) fn on_any_node(cursor: &mut Cursor<'_>, name: &Word) -> Result<Step, Diagnostic> {
    let words = args(cursor.remaining().iter().map(|word| &word.text));
    if is_routed(&words) {
        // `-c` follows redirections to the owner of the keys.
        return redis_cli(cursor, name, None, &["-c"]);
    }
    if command::is_query(&words) {
        return redis_cli(cursor, name, None, &[]);
    }

    check_name(&name.text, name.span.clone())?;
    Err(node_required_error(cursor, name))
}

/// Returns the error for a command that cannot be sent to an arbitrary node.
fn node_required_error(cursor: &Cursor<'_>, name: &Word) -> Diagnostic {
    let command = cursor.text_from(name);
    let label = "this command affects only the node that receives it";
    let error = Diagnostic::new(format!("`{command}` needs a node"), name.span.clone(), label);

    if name.text.eq_ignore_ascii_case("cluster")
        && let Some(subcommand) = cursor.remaining().get(1)
        && let Some(near) = suggest::nearest(&subcommand.text, ["info", "nodes"])
    {
        return error.hint(format!("did you mean `cluster {near}`?"));
    }

    let names = cursor.roster().names();
    let example = names.first().map_or("7000", String::as_str);
    error.hint(format!("name the node, as in `on {example} {command}`"))
}

/// Builds the step `redis-cli OPTIONS… COMMAND…` from the rest of the line.
fn redis_cli(
    cursor: &mut Cursor<'_>,
    name: &Word,
    target: Option<QueryTarget>,
    options: &[&str],
) -> Result<Step, Diagnostic> {
    check_name(&name.text, name.span.clone())?;

    let command = expand(cursor.rest_words())?;
    let mut words: Vec<String> = options.iter().map(|&option| option.to_owned()).collect();
    words.extend(command.into_iter().map(|word| word.text));

    // The line keeps the command as written, with its quotes and unexpanded ranges.
    let line = [&["redis-cli"], options, &[cursor.text_from(name)]].concat().join(" ");
    let (node, targets) = match target {
        Some(QueryTarget::Nodes(nodes)) if nodes.len() == 1 => (Some(nodes[0]), None),
        target => (None, target),
    };
    let cli = RedisCli {
        line,
        words,
        stdin: Vec::new(),
        mode: CliRunMode::Direct(node),
        targets,
        filters: Vec::new(),
        hosts: NamedHosts::default(),
        has_tty: true,
        has_stdin: true,
    };
    Ok(Step::Command(Command::RedisCli(cli)))
}

impl RedisCli {
    /// Returns the command and its pipes as they were written, without `redis-cli` and its options.
    pub(crate) fn command_text(&self) -> &str {
        let options = self.words.len() - self.command().len();
        self.line.splitn(options + 2, ' ').last().unwrap_or_default()
    }

    /// Turns a [direct](CliRunMode::Direct) command into an ordinary redis-cli invocation that
    /// connects to `address`.
    #[must_use]
    pub fn connected_to(&self, address: SocketAddr) -> RedisCli {
        let (options, command) = self.words.split_at(self.words.len() - self.command().len());
        let mut words = options.to_vec();
        words.extend(address_options(address));
        let line = format!("redis-cli {} {}", words.join(" "), self.command_text());
        words.extend_from_slice(command);
        RedisCli { line, words, mode: CliRunMode::Foreground, targets: None, ..self.clone() }
    }
}

/// Returns the options with which redis-cli connects to `address`.
#[must_use]
pub fn address_options(address: SocketAddr) -> Vec<String> {
    let mut options = Vec::new();
    if address.ip() != DEFAULT_IP {
        options.extend(["-h".to_owned(), address.ip().to_string()]);
    }
    options.extend(["-p".to_owned(), address.port().to_string()]);
    options
}
