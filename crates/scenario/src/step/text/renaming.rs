//! Other names for nodes, where they stand in what is typed at a terminal.
//!
//! A word names a node by its place in the command: slots, keys and times can be the same numbers.

use std::net::SocketAddr;

use crate::roster::{HOME, Roster};
use crate::step::text::terminal::pipes;
use crate::step::typed::client_options;
use crate::step::{Manner, RedisCli};
use crate::template::{self, Meaning, TemplatePiece};
use sim_engine::network::NodeNo;

/// Commands behind which the host and the port of a node stand.
const WITH_ADDRESS: [&[&str]; 4] =
    [&["cluster", "meet"], &["migrate"], &["replicaof"], &["slaveof"]];

/// What nodes are called in another cluster that takes the place of theirs.
#[derive(Clone, Copy)]
pub struct Renaming<'a> {
    /// The nodes that there were.
    pub before: &'a Roster,
    /// The nodes that there are now.
    pub now: &'a Roster,
    /// Which of these a node has become. None, if it is gone.
    pub moved: &'a dyn Fn(NodeNo) -> Option<NodeNo>,
}

impl Renaming<'_> {
    /// Which node a node has become. None, if it is gone.
    pub fn node(&self, node: NodeNo) -> Option<NodeNo> {
        (self.moved)(node)
    }

    /// An address, which is another one now if it is that of a node. None, if the node is gone.
    pub fn address(&self, address: SocketAddr) -> Option<SocketAddr> {
        match self.before.at(address) {
            Some(node) => self.node(node).map(|node| self.now.address(node)),
            None => Some(address),
        }
    }

    /// The same run of redis-cli. None, if it names a node that is gone.
    pub fn redis_cli(&self, cli: &RedisCli) -> Option<RedisCli> {
        let manner = match cli.manner {
            Manner::Beside(node) => Manner::Beside(self.node(node)?),
            Manner::Direct(Some(node)) => Manner::Direct(Some(self.node(node)?)),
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

    /// The same line, typed into redis-cli.
    pub fn typed(&self, text: &str) -> Option<String> {
        let mut words: Vec<String> = text.split(' ').map(str::to_owned).collect();
        self.command(&mut words)?;
        self.braces(&words.join(" "))
    }

    /// The words of a command that another client sends. They stay as they are if they name a node that is gone.
    pub fn words(&self, words: &[String]) -> Vec<String> {
        let mut renamed = words.to_vec();
        self.command(&mut renamed).map_or_else(|| words.to_vec(), |()| renamed)
    }

    /// The words behind `redis-cli`.
    fn command_line(&self, words: &[String]) -> Option<Vec<String>> {
        let texts: Vec<&str> = words.iter().map(String::as_str).collect();
        let mut renamed = words.to_vec();
        let options = client_options(&texts);
        let command = match texts.iter().position(|&word| word == "--cluster") {
            // Whatever the cluster manager is told, an address is that of a node.
            Some(at) => {
                let is_call = texts.get(at + 1) == Some(&"call");
                let end = if is_call { texts.len().min(at + 3) } else { texts.len() };
                for word in renamed.iter_mut().take(end).skip(at + 2) {
                    if let Some((host, port)) = word.rsplit_once(':') {
                        let (host, port) = self.place(host, port)?;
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
                    let (name, port) = self.place(host.map_or("", |at| texts[at]), texts[at])?;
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

    /// The words of a command that redis-cli sends.
    fn command(&self, words: &mut [String]) -> Option<()> {
        let is_one = |name: &&&[&str]| {
            words.len() >= name.len() + 2
                && name.iter().zip(words.iter()).all(|(name, word)| word.eq_ignore_ascii_case(name))
        };
        if let Some(at) = WITH_ADDRESS.iter().find(is_one).map(|name| name.len()) {
            let (host, port) = self.place(&words[at], &words[at + 1])?;
            (words[at], words[at + 1]) = (host, port);
        }
        Some(())
    }

    /// A host and the port behind it. A node that keeps its address but for the port keeps the name of its host.
    fn place(&self, host: &str, port: &str) -> Option<(String, String)> {
        let home = HOME.to_string();
        let known = if matches!(host, "" | "localhost") { &home } else { host };
        let Ok(node) = self.before.find(&format!("{known}:{port}")) else {
            return Some((host.to_owned(), port.to_owned()));
        };
        let (then, now) = (self.before.address(node), self.now.address(self.node(node)?));
        let host = if then.ip() == now.ip() { host.to_owned() } else { now.ip().to_string() };
        Some((host, now.port().to_string()))
    }

    /// A text in which `{7001.id}` and `{7001.port}` stand for what only the run knows.
    fn braces(&self, text: &str) -> Option<String> {
        let mut renamed = text.to_owned();
        for piece in template::pieces(text).into_iter().rev() {
            let TemplatePiece::Pair(at, inner) = piece else { continue };
            let meaning = template::meaning(inner, self.before, |_| None);
            if let Some(Meaning::Id(node) | Meaning::Port(node)) = meaning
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

    /// Six nodes at home, of which 7001 is gone, and one that has a name.
    fn renamed(line: &str) -> Option<String> {
        let of = |ports: std::ops::Range<u16>| {
            let mut roster = Roster::default();
            for port in ports {
                roster.add(SocketAddr::new(HOME, port)).unwrap();
            }
            let named = roster.add("10.0.0.1:6379".parse().unwrap()).unwrap();
            roster.also_call(named, "cache-7001:6379", true);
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
        let cli = renaming.redis_cli(&RedisCli::new(words, Manner::Whole))?;
        cli.line.strip_prefix("redis-cli ").map(str::to_owned)
    }

    #[test]
    fn a_word_names_a_node_by_its_place() {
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
    fn a_host_can_have_any_name() {
        for line in [
            "-h cache-7001 -p 6379 ping",
            "--cluster check cache-7001:6379",
            "-p 7000 cluster forget {cache-7001:6379.id}",
        ] {
            assert_eq!(renamed(line).as_deref(), Some(line));
        }
    }

    #[test]
    fn what_names_a_node_that_is_gone_has_lost_its_meaning() {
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
