//! Renames the nodes in redis-cli arguments and input.
//!
//! Node arguments are identified by position, because a slot, key or time can look like a port.

use std::net::SocketAddr;
use std::ops::Range;

use crate::node_directory::{DEFAULT_IP, NodeDirectory};
use crate::query::QueryTarget;
use crate::step::arguments::{
    cluster_command, find_called_command, find_command, find_operands, find_value,
};
use crate::step::text::terminal::pipes;
use crate::step::{CliRunMode, RedisCli};
use crate::template::{self, PlaceholderValue, TemplatePiece};
use sim_engine::NodeNo;

/// Commands whose next two arguments are a node's host and port.
const ADDRESS_COMMANDS: [&[&str]; 4] =
    [&["cluster", "meet"], &["migrate"], &["replicaof"], &["slaveof"]];

/// A mapping from old nodes to new nodes.
#[derive(Clone, Copy)]
pub struct Renaming<'a> {
    /// The original nodes.
    pub before: &'a NodeDirectory,
    /// The new nodes.
    pub after: &'a NodeDirectory,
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
            Some(node) => self.node(node).map(|node| self.after.address(node)),
            None => Some(address),
        }
    }

    /// Renames the nodes in a redis-cli step. Returns `None` if it refers to a removed node.
    pub fn redis_cli(&self, cli: &RedisCli) -> Option<RedisCli> {
        let mode = match cli.mode {
            CliRunMode::SameSideAsNode(node) => CliRunMode::SameSideAsNode(self.node(node)?),
            CliRunMode::Direct(Some(node)) => CliRunMode::Direct(Some(self.node(node)?)),
            other => other,
        };
        let mut targets = cli.targets.clone();
        if let Some(QueryTarget::Nodes(nodes)) = &mut targets {
            for node in nodes {
                *node = self.node(*node)?;
            }
        }

        let words = self.command_line(&cli.words)?;
        if words == cli.words {
            let hosts = cli.hosts.renumbered(self.moved)?;
            return Some(RedisCli { mode, targets, hosts, ..cli.clone() });
        }
        let mut renamed = RedisCli::new(words, mode);
        renamed.line.push_str(&template::expand(&pipes(&cli.filters), |_| None).text);
        Some(RedisCli {
            targets,
            stdin: cli.stdin.clone(),
            filters: cli.filters.clone(),
            ..renamed
        })
    }

    /// Renames the nodes in a line of redis-cli input.
    pub fn input_line(&self, text: &str) -> Option<String> {
        let mut words: Vec<String> = text.split(' ').map(str::to_owned).collect();
        self.command(&mut words)?;
        self.placeholders(&words.join(" "))
    }

    /// Renames the nodes in a client command. Returns the command unchanged if it refers to a
    /// removed node.
    pub fn words(&self, words: &[String]) -> Vec<String> {
        let mut renamed = words.to_vec();
        self.command(&mut renamed).map_or_else(|| words.to_vec(), |()| renamed)
    }

    /// Renames the nodes in the arguments of redis-cli.
    fn command_line(&self, words: &[String]) -> Option<Vec<String>> {
        let mut renamed = words.to_vec();
        let command = match cluster_command(words) {
            Some(_) => self.cluster_arguments(&mut renamed)?,
            None => self.host_and_port_options(&mut renamed)?..words.len(),
        };
        self.command(&mut renamed[command])?;
        renamed.iter().map(|word| self.placeholders(word)).collect()
    }

    /// Renames the `HOST:PORT` arguments of `--cluster`. Returns the indices of the Redis command of
    /// `call`.
    fn cluster_arguments(&self, words: &mut [String]) -> Option<Range<usize>> {
        let command = find_called_command(words);
        let mut addresses = Vec::from_iter(find_operands(words));
        addresses.retain(|index| !command.contains(index));
        addresses.extend(find_value(words, "--cluster-from"));

        for index in addresses {
            let word = &mut words[index];
            if let Some((host, port)) = word.rsplit_once(':') {
                let (host, port) = self.endpoint(host, port)?;
                *word = format!("{host}:{port}");
            }
        }
        Some(command)
    }

    /// Renames the values of `-h` and `-p`. Returns the index at which the options end.
    fn host_and_port_options(&self, words: &mut [String]) -> Option<usize> {
        let end = find_command(words).unwrap_or(words.len());
        let Some(port_index) = find_value(words, "-p") else { return Some(end) };
        let host_index = find_value(words, "-h");

        let old_host = host_index.map_or("", |index| &words[index]);
        let (host, port) = self.endpoint(old_host, &words[port_index])?;
        words[port_index] = port;
        if let Some(index) = host_index {
            words[index] = host;
        }
        Some(end)
    }

    /// Rewrites the address argument of a command such as CLUSTER MEET or MIGRATE.
    fn command(&self, words: &mut [String]) -> Option<()> {
        for name in ADDRESS_COMMANDS {
            if let Some((command, [host, port, ..])) = words.split_at_mut_checked(name.len())
                && command.iter().zip(name).all(|(word, name)| word.eq_ignore_ascii_case(name))
            {
                (*host, *port) = self.endpoint(host, port)?;
                break;
            }
        }
        Some(())
    }

    /// Maps a host and port to the node's new address. The hostname is preserved if the IP address
    /// is unchanged.
    fn endpoint(&self, host: &str, port: &str) -> Option<(String, String)> {
        let name = match host {
            "" | "localhost" => format!("{DEFAULT_IP}:{port}"),
            _ => format!("{host}:{port}"),
        };
        let Ok(node) = self.before.find(&name) else {
            return Some((host.to_owned(), port.to_owned()));
        };

        let old = self.before.address(node);
        let new = self.after.address(self.node(node)?);
        let host = if old.ip() == new.ip() { host.to_owned() } else { new.ip().to_string() };
        Some((host, new.port().to_string()))
    }

    /// Renames the nodes in placeholders such as `{7001.id}` and `{7001.port}`.
    fn placeholders(&self, text: &str) -> Option<String> {
        let mut renamed = text.to_owned();
        for piece in template::pieces(text).into_iter().rev() {
            let TemplatePiece::Braced(at, inner) = piece else { continue };
            let meaning = template::resolve(inner, self.before, |_| None);
            if let Some(PlaceholderValue::Id(node) | PlaceholderValue::Port(node)) = meaning
                && let Some((name, _)) = inner.rsplit_once('.')
            {
                let now = self.node(node)?;
                if self.after.address(now) != self.before.address(node) {
                    renamed.replace_range(at + 1..at + 1 + name.len(), &self.after.name(now));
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
            let mut directory = NodeDirectory::default();
            for port in ports {
                directory.add(SocketAddr::new(DEFAULT_IP, port)).unwrap();
            }
            let named = directory.add("10.0.0.1:6379".parse().unwrap()).unwrap();
            directory.add_alias(named, "cache-7001:6379", true);
            directory
        };
        let (before, now) = (of(7_000..7_006), of(7_000..7_005));
        let moved = |node: NodeNo| match node.0 {
            0 => Some(node),
            1 => None,
            behind => Some(NodeNo(behind - 1)),
        };
        let words = line.split(' ').map(str::to_owned).collect();
        let renaming = Renaming { before: &before, after: &now, moved: &moved };
        let cli = renaming.redis_cli(&RedisCli::new(words, CliRunMode::Foreground))?;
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
