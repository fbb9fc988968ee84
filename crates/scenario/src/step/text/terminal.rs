//! Writes terminal commands, such as redis-cli and `cat`.

use crate::filters::Filter;
use crate::node_directory::NodeDirectory;
use crate::query::QueryTarget;
use crate::step::text::{format_input, name, names_or_all, word};
use crate::step::{CliRunMode, Command, NamedHosts, RedisCli};
use crate::units::is_digits;

impl RedisCli {
    /// Creates a redis-cli invocation with these arguments, without input or pipes.
    #[must_use]
    pub fn new(words: Vec<String>, mode: CliRunMode) -> RedisCli {
        let quoted = words.iter().map(|word| word::quote_word(word));
        let line: Vec<String> = std::iter::once("redis-cli".to_owned()).chain(quoted).collect();
        let line = line.join(" ");
        RedisCli {
            line,
            words,
            stdin: Vec::new(),
            mode,
            targets: None,
            filters: Vec::new(),
            hosts: NamedHosts::default(),
            has_tty: true,
            has_stdin: true,
        }
    }
}

pub(super) fn command(command: &Command, directory: &NodeDirectory) -> String {
    match command {
        Command::RedisCli(cli) => redis_cli(cli, directory),
        Command::Version => "redis-server -v".to_owned(),
        Command::Server(node) => {
            let config = format!("{}/redis.conf", name(*node, directory));
            format!("redis-server {}", path(&config))
        }
        Command::Cat(document) => {
            format!("cat {}{}", path(&document.path), pipes(&document.filters))
        }
        Command::PipedLogs(nodes, filters) => {
            format!("log {}{}", names_or_all(nodes, directory), pipes(filters))
        }
        Command::Password(password) => format!("export REDISCLI_AUTH={}", word::word(password)),
        Command::NoOp => "cd".to_owned(),
        Command::Input(input) => format_input(input.text()),
    }
}

/// Formats a path as one word. Glob characters must be quoted, even when they are part of an
/// address such as `[::1]:6379/redis.conf`.
fn path(path: &str) -> String {
    if path.contains(['*', '?', '[']) { word::quoted(path) } else { word::word(path) }
}

/// Formats a redis-cli step from its original command line, including any pipes.
fn redis_cli(cli: &RedisCli, directory: &NodeDirectory) -> String {
    let text = if let CliRunMode::Direct(_) = cli.mode { cli.command_text() } else { &cli.line };
    // Leave ranges unescaped, so that the parser expands them again.
    let line = word::escape_braces(text, |_, inner| is_expanded_range(inner, cli));

    match cli.mode {
        CliRunMode::Foreground => line,
        CliRunMode::Direct(None) => match &cli.targets {
            None => line,
            Some(QueryTarget::Nodes(nodes)) => {
                let names: Vec<String> = nodes.iter().map(|&node| name(node, directory)).collect();
                format!("on {} {line}", names.join(" "))
            }
            Some(_) => format!("on all {line}"),
        },
        CliRunMode::Direct(Some(node)) => format!("on {} {line}", name(node, directory)),
        CliRunMode::Aborted(requests) => format!("abort after {requests}: {line}"),
        CliRunMode::Background => format!("in background: {line}"),
        CliRunMode::Interactive => format!("interactive: {line}"),
        CliRunMode::SameSideAsNode(node) => format!("beside {}: {line}", name(node, directory)),
    }
}

/// Returns true if the text inside a pair of braces is a range such as `0..99` that was expanded.
fn is_expanded_range(inner: &str, cli: &RedisCli) -> bool {
    if !inner.contains("..") || !inner.split("..").all(is_digits) {
        return false;
    }

    // If an argument still contains the range, it was meant literally.
    let range = format!("{{{inner}}}");
    !cli.words.iter().any(|word| word.contains(&range))
}

/// Formats the pipeline after a command.
pub(super) fn pipes(filters: &[Filter]) -> String {
    let mut text = String::new();
    for filter in filters {
        let words: Vec<String> =
            filter.words().iter().map(|word| word::shell_quote(word)).collect();
        text.push_str(" | ");
        text.push_str(&words.join(" "));
    }
    text
}
