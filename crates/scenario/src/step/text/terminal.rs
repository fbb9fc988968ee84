//! What is typed at a terminal.

use crate::roster::Roster;
use crate::shell::Filter;
use crate::step::text::{name, word};
use crate::step::{Command, Manner, RedisCli};

impl RedisCli {
    /// A run that gets exactly these words, with nothing typed into it and no program behind it.
    #[must_use]
    pub fn new(words: Vec<String>, manner: Manner) -> RedisCli {
        let quoted = words.iter().map(|word| word::quote(word));
        let line: Vec<String> = std::iter::once("redis-cli".to_owned()).chain(quoted).collect();
        let line = line.join(" ");
        RedisCli { line, words, typed: Vec::new(), manner, filters: Vec::new() }
    }
}

pub(super) fn command(command: &Command, roster: &Roster) -> String {
    match command {
        Command::RedisCli(cli) => redis_cli(cli, roster),
        Command::Version => "redis-server -v".to_owned(),
        Command::Server(node) => {
            let config = format!("{}/redis.conf", name(*node, roster));
            format!("redis-server {}", path(&config))
        }
        Command::Show(document) => {
            format!("cat {}{}", path(&document.path), pipes(&document.filters))
        }
        Command::Nothing => "cd".to_owned(),
    }
}

/// A path as one word. Without quotes a shell would look for files of such names, also where it is only the
/// address of a node: `[::1]:6379/redis.conf`.
fn path(path: &str) -> String {
    if path.contains(['*', '?', '[']) { word::quoted(path) } else { word::word(path) }
}

/// The line of redis-cli is what was typed, its pipes included.
fn redis_cli(cli: &RedisCli, roster: &Roster) -> String {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    // A range of numbers stands for words of its own, unless it was a word itself.
    let is_range = |inner: &str| {
        let pair = format!("{{{inner}}}");
        inner.contains("..")
            && inner.split("..").all(is_number)
            && !cli.words.iter().any(|word| word.contains(&pair))
    };
    let text = if let Manner::Direct(_) = cli.manner { cli.command_text() } else { &cli.line };
    let line = word::with_braces(text, |_, inner| is_range(inner));
    match cli.manner {
        Manner::Whole | Manner::Direct(None) => line,
        Manner::Direct(Some(node)) => format!("on {} {line}", name(node, roster)),
        Manner::Aborted(requests) => format!("abort after {requests}: {line}"),
        Manner::Background => format!("in background: {line}"),
        Manner::Beside(node) => format!("beside {}: {line}", name(node, roster)),
    }
}

/// The programs behind a command, each with its pipe.
pub(super) fn pipes(filters: &[Filter]) -> String {
    let filter = |filter: &Filter| {
        let words: Vec<String> =
            filter.words().iter().map(|word| word::for_a_shell(word)).collect();
        format!(" | {}", words.join(" "))
    };
    filters.iter().map(filter).collect()
}
