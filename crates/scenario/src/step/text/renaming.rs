//! Renames the nodes in redis-cli arguments and input.
//!
//! Node arguments are identified by position, because a slot, key or time can look like a port.

use std::net::SocketAddr;

use crate::roster::{DEFAULT_IP, Roster};
use crate::step::text::terminal::pipes;
use crate::step::typed::client_options;
use crate::step::{CliRunMode, RedisCli};
use crate::template::{self, PlaceholderValue, TemplatePiece};
use sim_engine::network::NodeNo;

/// Commands whose next two arguments are a node's host and port.
const WITH_ADDRESS: [&[&str]; 4] =
    [&["cluster", "meet"], &["migrate"], &["replicaof"], &["slaveof"]];

/// A mapping from old nodes to new nodes.
#[derive(Clone, Copy)]
pub struct Renaming<'a> {
    /// The original nodes.
    pub before: &'a Roster,
    /// The new nodes.
    pub now: &'a Roster,
    /// Maps an original node to its new number, or to `None` if it was removed.
    pub moved: &'a dyn Fn(NodeNo) -> Option<NodeNo>,
}

impl Renaming<'_> {
    /// Returns the node's new number, or `None` if it was removed.
    pub fn node(&self, node: NodeNo) -> Option<NodeNo> {
        (self.moved)(node)
    }

    /// Maps a node's address to its new address, or to `None` if the node was removed. Other
    /// addresses are unchanged.
    pub fn address(&self, address: SocketAddr) -> Option<SocketAddr> {
        match self.before.at(address) {
            Some(node) => self.node(node).map(|node| self.now.address(node)),
            None => Some(address),
        }
    }

    /// Renames the nodes in a redis-cli step. Returns `None` if it refers to a removed node.
    pub fn redis_cli(&self, cli: &RedisCli) -> Option<RedisCli> {
        let manner = match cli.manner {
            CliRunMode::Beside(node) => CliRunMode::Beside(self.node(node)?),
            CliRunMode::Direct(Some(node)) => CliRunMode::Direct(Some(self.node(node)?)),
            other => other,
        };
        let words = self.command_line(&cli.words)?;
        if words == cli.words {
            return Some(RedisCli { manner, ..cli.clone() });
        }
        let mut renamed = RedisCli::new(words, manner);
        renamed.line.push_str(&template::expand(&pipes(&cli.filters), |_| None).text);
        Some(RedisCli { typed: cli.typed.clone(), filters: cli.filters.clone(), ..renamed })
    }

    /// Renames the nodes in a line of redis-cli input.
    pub fn typed(&self, text: &str) -> Option<String> {
        let mut words: Vec<String> = text.split(' ').map(str::to_owned).collect();
        self.command(&mut words)?;
        self.braces(&words.join(" "))
    }

    /// Renames the nodes in a client command. Returns the command unchanged if it refers to a
    /// removed node.
    pub fn words(&self, words: &[String]) -> Vec<String> {
        let mut renamed = words.to_vec();
        self.command(&mut renamed).map_or_else(|| words.to_vec(), |()| renamed)
    }

    /// Renames the nodes in the arguments of redis-cli.
    fn command_line(&self, words: &[String]) -> Option<Vec<String>> {
        let texts: Vec<&str> = words.iter().map(String::as_str).collect();
        let mut renamed = words.to_vec();
        let options = client_options(&texts);
        let command = match texts.iter().position(|&word| word == "--cluster") {
            // Every `HOST:PORT` argument of `--cluster` is a node address.
            Some(at) => {
                let is_call = texts.get(at + 1) == Some(&"call");
                let end = if is_call { texts.len().min(at + 3) } else { texts.len() };
                for word in renamed.iter_mut().take(end).skip(at + 2) {
                    if let Some((host, port)) = word.rsplit_once(':') {
                        let (host, port) = self.endpoint(host, port)?;
                        *word = format!("{host}:{port}");
                    }
                }
                end
            }
            None => {
                let command = options.command.unwrap_or(texts.len());
                let host = texts[..command].iter().position(|&word| word == "-h");
                let host = host.map(|at| at + 1).filter(|&at| at < texts.len());
                if let Some(at) = options.port {
                    let (name, port) = self.endpoint(host.map_or("", |at| texts[at]), texts[at])?;
                    renamed[at] = port;
                    if let Some(at) = host {
                        renamed[at] = name;
                    }
                }
                command
            }
        };
        self.command(&mut renamed[command..])?;
        renamed.iter().map(|word| self.braces(word)).collect()
    }

    /// Rewrites the address argument of a command such as CLUSTER MEET or MIGRATE.
    fn command(&self, words: &mut [String]) -> Option<()> {
        let is_one = |name: &&&[&str]| {
            words.len() >= name.len() + 2
                && name.iter().zip(words.iter()).all(|(name, word)| word.eq_ignore_ascii_case(name))
        };
        if let Some(at) = WITH_ADDRESS.iter().find(is_one).map(|name| name.len()) {
            let (host, port) = self.endpoint(&words[at], &words[at + 1])?;
            (words[at], words[at + 1]) = (host, port);
        }
        Some(())
    }

    /// Maps a host and port to the node's new address. The hostname is preserved if the IP address
    /// is unchanged.
    fn endpoint(&self, host: &str, port: &str) -> Option<(String, String)> {
        let home = DEFAULT_IP.to_string();
        let known = if matches!(host, "" | "localhost") { &home } else { host };
        let Ok(node) = self.before.find(&format!("{known}:{port}")) else {
            return Some((host.to_owned(), port.to_owned()));
        };
        let (then, now) = (self.before.address(node), self.now.address(self.node(node)?));
        let host = if then.ip() == now.ip() { host.to_owned() } else { now.ip().to_string() };
        Some((host, now.port().to_string()))
    }

    /// Renames the nodes in placeholders such as `{7001.id}` and `{7001.port}`.
    fn braces(&self, text: &str) -> Option<String> {
        let mut renamed = text.to_owned();
        for piece in template::pieces(text).into_iter().rev() {
            let TemplatePiece::Pair(at, inner) = piece else { continue };
            let meaning = template::resolve(inner, self.before, |_| None);
            if let Some(PlaceholderValue::Id(node) | PlaceholderValue::Port(node)) = meaning
                && let Some((name, _)) = inner.rsplit_once('.')
            {
                let now = self.node(node)?;
                if self.now.address(now) != self.before.address(node) {
                    renamed.replace_range(at + 1..at + 1 + name.len(), &self.now.name(now));
                }
            }
        }
        Some(renamed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Removes node 7001 from a test cluster and renames the nodes in `line` to match. The cluster
    /// has six local nodes and one named host.
    fn renamed(line: &str) -> Option<String> {
        let of = |ports: std::ops::Range<u16>| {
            let mut roster = Roster::default();
            for port in ports {
                roster.add(SocketAddr::new(DEFAULT_IP, port)).unwrap();
            }
            let named = roster.add("10.0.0.1:6379".parse().unwrap()).unwrap();
            roster.add_alias(named, "cache-7001:6379", true);
            roster
        };
        let (before, now) = (of(7_000..7_006), of(7_000..7_005));
        let moved = |node: NodeNo| match node.0 {
            0 => Some(node),
            1 => None,
            behind => Some(NodeNo(behind - 1)),
        };
        let words = line.split(' ').map(str::to_owned).collect();
        let renaming = Renaming { before: &before, now: &now, moved: &moved };
        let cli = renaming.redis_cli(&RedisCli::new(words, CliRunMode::Whole))?;
        cli.line.strip_prefix("redis-cli ").map(str::to_owned)
    }

    #[test]
    fn nodes_are_recognised_by_argument_position() {
        for (before, now) in [
            ("-p 7003 cluster replicate {7002.id}", "-p 7002 cluster replicate {7001.id}"),
            ("-p 7003 cluster delslots 7001 7003", "-p 7002 cluster delslots 7001 7003"),
            ("-p 7002 set 7001 127.0.0.1:7001", "-p 7001 set 7001 127.0.0.1:7001"),
            ("-p 7000 cluster meet 127.0.0.1 7005", "-p 7000 cluster meet 127.0.0.1 7004"),
            ("-h localhost -p 7002 -n 7003 get 7002", "-h localhost -p 7001 -n 7003 get 7002"),
            (
                "--cluster call 127.0.0.1:7002 get a:7002",
                "--cluster call 127.0.0.1:7001 get a:7002",
            ),
            (
                "--cluster reshard 127.0.0.1:7002 --cluster-from {7003.id} --cluster-slots 7001",
                "--cluster reshard 127.0.0.1:7001 --cluster-from {7002.id} --cluster-slots 7001",
            ),
            ("-p 7002 get {{7001.id}}:{7001}", "-p 7001 get {{7001.id}}:{7001}"),
        ] {
            assert_eq!(renamed(before).as_deref(), Some(now), "{before}");
        }
    }

    #[test]
    fn hostnames_that_contain_ports_are_unchanged() {
        for line in [
            "-h cache-7001 -p 6379 ping",
            "--cluster check cache-7001:6379",
            "-p 7000 cluster forget {cache-7001:6379.id}",
        ] {
            assert_eq!(renamed(line).as_deref(), Some(line));
        }
    }

    #[test]
    fn reference_to_a_removed_node_yields_none() {
        for line in [
            "-p 7001 ping",
            "-p 7000 cluster forget {7001.id}",
            "-p 7000 cluster meet 127.0.0.1 7001",
            "--cluster fix 127.0.0.1:7001",
        ] {
            assert_eq!(renamed(line), None, "{line}");
        }
    }
}
