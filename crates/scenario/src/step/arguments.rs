//! Queries about the arguments of a redis-cli step, which use the layout of redis-cli's own parser.

use std::net::SocketAddr;
use std::ops::Range;

use crate::node_directory::DEFAULT_PORT;
use crate::step::RedisCli;
use sim_engine::redis_cli::layout::{Argument, arguments};
use sim_engine::redis_cli::{initial_addresses, resolve};

/// Returns the indices of the values of the last `option`, or `None` if it is absent.
pub(super) fn find_option(words: &[impl AsRef<str>], option: &str) -> Option<Range<usize>> {
    let occurrences = arguments(words).filter_map(|argument| match argument {
        Argument::Option { index, values } if words[index].as_ref() == option => Some(values),
        _ => None,
    });
    occurrences.last()
}

/// Returns the index of the value of the last `option`.
pub(super) fn find_value(words: &[impl AsRef<str>], option: &str) -> Option<usize> {
    find_option(words, option)?.next()
}

/// Returns the index of the Redis command. `--cluster` has none.
pub(super) fn find_command(words: &[impl AsRef<str>]) -> Option<usize> {
    arguments(words).find_map(|argument| match argument {
        Argument::Command(index) => Some(index),
        _ => None,
    })
}

/// Returns the indices of the operands of `--cluster`.
pub(super) fn find_operands(words: &[impl AsRef<str>]) -> Range<usize> {
    let operands = arguments(words).find_map(|argument| match argument {
        Argument::Operands(operands) => Some(operands),
        _ => None,
    });
    operands.unwrap_or_default()
}

/// Returns the subcommand of `--cluster`, which is empty if it is missing.
pub(super) fn cluster_command(words: &[impl AsRef<str>]) -> Option<&str> {
    Some(words[find_option(words, "--cluster")?].first().map_or("", AsRef::as_ref))
}

/// Returns the indices of the Redis command of `--cluster call ADDRESS`.
pub(super) fn find_called_command(words: &[impl AsRef<str>]) -> Range<usize> {
    let mut operands = find_operands(words);
    if cluster_command(words) != Some("call") {
        return 0..0;
    }
    operands.next();
    operands
}

impl RedisCli {
    /// Returns true if redis-cli has this option, as opposed to a command with such an argument.
    #[must_use]
    pub(crate) fn has_option(&self, option: &str) -> bool {
        find_option(&self.words, option).is_some()
    }

    /// Returns the value of an option.
    #[must_use]
    pub fn option_value(&self, option: &str) -> Option<&str> {
        Some(&self.words[find_value(&self.words, option)?])
    }

    /// Returns true for an interactive session, which has neither a command nor `--cluster`.
    #[must_use]
    pub fn is_session(&self) -> bool {
        self.command().is_empty() && !self.is_cluster_manager()
    }

    /// Returns true if redis-cli reads the command's last argument from standard input (`-x`).
    #[must_use]
    pub fn reads_argument(&self) -> bool {
        self.has_option("-x") && !self.command().is_empty()
    }

    /// Returns true if this session could be connected to `port`, either directly or after a
    /// redirection.
    #[must_use]
    pub(crate) fn may_connect_to(&self, port: u16) -> bool {
        let own_port = self.server_address().map_or(self.port(), |address| address.port());
        self.is_session() && (self.follows_redirections() || own_port == port)
    }

    pub(crate) fn follows_redirections(&self) -> bool {
        self.has_option("-c")
    }

    /// Returns true if the arguments may hold a password.
    pub(crate) fn has_credentials(&self) -> bool {
        ["-a", "--pass", "--askpass"].iter().any(|option| self.has_option(option))
            || self.option_value("-u").is_some_and(|uri| uri.contains('@'))
    }

    /// Returns the address that redis-cli connects to, or `None` for `--cluster` or an unknown host.
    #[must_use]
    pub fn server_address(&self) -> Option<SocketAddr> {
        if self.is_cluster_manager() {
            return None;
        }
        let (ip, port) = resolve(initial_addresses(&self.words).first()?).ok()?;
        Some(SocketAddr::new(ip, port))
    }

    /// Returns the port that redis-cli connects to.
    pub(crate) fn port(&self) -> u16 {
        self.option_value("-p").and_then(|port| port.parse().ok()).unwrap_or(DEFAULT_PORT)
    }

    /// Returns the Redis command to send. It is empty for interactive sessions and `--cluster`.
    pub fn command(&self) -> &[String] {
        find_command(&self.words).map_or(&[], |index| &self.words[index..])
    }

    /// Returns the subcommand of `--cluster`, if that option is present.
    #[must_use]
    pub fn cluster_command(&self) -> Option<&str> {
        cluster_command(&self.words)
    }

    /// Returns the command of `--cluster call`. It is empty for any other invocation.
    pub(crate) fn called_command(&self) -> &[String] {
        &self.words[find_called_command(&self.words)]
    }

    /// Returns true if redis-cli has the option `--cluster`.
    #[must_use]
    pub fn is_cluster_manager(&self) -> bool {
        self.has_option("--cluster")
    }
}
