//! Translates between the addresses in a scenario and the loopback addresses of the real servers.

use std::net::{IpAddr, SocketAddr};

use crate::process::ports::BUS_OFFSET;
use sim_core::Reply;
use sim_engine::NodeNo;
use sim_runner::report::masking::split_token;
use sim_scenario::step::{RedisCli, Renaming};
use sim_scenario::{DEFAULT_IP, NodeDirectory};

/// The port that redis-cli uses without `-p`.
const DEFAULT_PORT: u16 = 6379;

/// Maps each node's scenario address to its real address.
#[derive(Debug, Clone)]
pub(crate) struct AddressMap {
    pub(crate) scenario: NodeDirectory,
    pub(crate) real: NodeDirectory,
}

impl AddressMap {
    /// Assigns each node one of `ports` on the loopback interface.
    pub(crate) fn new(scenario: &NodeDirectory, ports: &[u16]) -> AddressMap {
        let mut real = NodeDirectory::default();
        for &port in ports {
            // This cannot fail, because the ports are distinct.
            let _ = real.add(SocketAddr::new(DEFAULT_IP, port));
        }
        AddressMap { scenario: scenario.clone(), real }
    }

    pub(crate) fn port(&self, node: NodeNo) -> u16 {
        self.real.address(node).port()
    }

    /// Translates a node's address in the scenario to its real address.
    pub(crate) fn to_real(&self, address: SocketAddr) -> Option<SocketAddr> {
        Some(self.real.address(self.scenario.at(address)?))
    }

    fn renaming<'r>(&'r self, moved: &'r dyn Fn(NodeNo) -> Option<NodeNo>) -> Renaming<'r> {
        Renaming { before: &self.scenario, after: &self.real, moved }
    }

    /// Rewrites a redis-cli invocation to use the real addresses.
    pub(crate) fn redis_cli_to_real(&self, cli: &RedisCli) -> RedisCli {
        // Make the default port explicit, so that it is translated too.
        let mut cli = cli.clone();
        let names_port = cli.words.iter().any(|word| word == "-p") || cli.is_cluster_manager();
        if !names_port && self.scenario.addresses().any(|node| node.port() == DEFAULT_PORT) {
            cli.words.splice(0..0, ["-p".to_owned(), DEFAULT_PORT.to_string()]);
        }

        let mut translated = self.renaming(&Some).redis_cli(&cli).unwrap_or(cli);
        let command_start = translated.words.len() - translated.command().len();
        self.translate_special_cases(&mut translated.words[command_start..]);
        for typed in &mut translated.stdin {
            typed.text = self.input_line_to_real(&typed.text);
        }
        translated
    }

    /// Rewrites a line of an interactive session, which may begin with a repeat count.
    fn input_line_to_real(&self, line: &str) -> String {
        let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let has_repeat_count = words.len() > 1 && words[0].parse::<i32>().is_ok();
        let command = words.split_off(usize::from(has_repeat_count));
        words.extend(self.command_to_real(&command));
        words.join(" ")
    }

    /// Rewrites the addresses in a command that is sent directly, without redis-cli.
    pub(crate) fn command_to_real(&self, words: &[String]) -> Vec<String> {
        let mut words = self.renaming(&Some).words(words);
        self.translate_special_cases(&mut words);
        words
    }

    /// Translates the addresses that [`Renaming`] does not handle: the targets of `connect` and
    /// `FAILOVER TO`, and the bus port of `CLUSTER MEET`.
    fn translate_special_cases(&self, words: &mut [String]) {
        let [name, arguments @ ..] = words else { return };

        if name.eq_ignore_ascii_case("connect") {
            self.translate_host_and_port(arguments);
        } else if name.eq_ignore_ascii_case("failover")
            && let Some(index) = arguments.iter().position(|word| word.eq_ignore_ascii_case("to"))
        {
            self.translate_host_and_port(&mut arguments[index + 1..]);
        } else if name.eq_ignore_ascii_case("cluster")
            && let [subcommand, _host, port, bus_port] = arguments
            && subcommand.eq_ignore_ascii_case("meet")
        {
            self.translate_bus_port(port, bus_port);
        }
    }

    /// Translates the first two words, if they are the host and the port of a node.
    fn translate_host_and_port(&self, words: &mut [String]) {
        let [host, port, ..] = words else { return };
        let name = if host == "localhost" { DEFAULT_IP.to_string() } else { host.clone() };
        if let Ok(node) = self.scenario.find(&format!("{name}:{port}")) {
            *host = DEFAULT_IP.to_string();
            *port = self.port(node).to_string();
        }
    }

    /// Translates a bus port, if it belongs to the node whose real client port is `real_port`.
    fn translate_bus_port(&self, real_port: &str, bus_port: &mut String) {
        let Ok(real_port) = real_port.parse::<u16>() else { return };
        let Some(real_bus_port) = real_port.checked_add(BUS_OFFSET) else { return };
        let Some((_, scenario_bus_port)) = self.scenario_address(real_bus_port) else { return };
        if *bus_port == scenario_bus_port.to_string() {
            *bus_port = real_bus_port.to_string();
        }
    }

    /// Rewrites a nodes.conf from the scenario to use the real addresses.
    pub(crate) fn nodes_conf(&self, text: &str) -> String {
        let mut translated = text.to_owned();
        for node in self.scenario.all() {
            let original = address_column(self.scenario.address(node));
            let real = address_column(self.real.address(node));
            translated = translated.replace(&original, &real);
        }
        translated
    }

    /// Replaces the real addresses in server or redis-cli output with the scenario's addresses.
    pub(crate) fn text(&self, text: &str) -> String {
        let mut output = String::with_capacity(text.len());
        let mut remaining = text;
        while let Some((before, word, after)) =
            split_token(remaining, |c| c.is_ascii_alphanumeric())
        {
            output.push_str(before);
            match word.parse().ok().and_then(|port| self.scenario_address(port)) {
                Some((ip, port)) => push_scenario_port(&mut output, ip, port),
                None => output.push_str(word),
            }
            remaining = after;
        }
        output + remaining
    }

    /// Replaces the real addresses in a reply with the scenario's addresses.
    pub(crate) fn reply_to_scenario(&self, reply: Reply) -> Reply {
        match reply {
            Reply::Error(error) => Reply::Error(self.text(&error)),
            Reply::Bulk(bytes) => match String::from_utf8(bytes) {
                Ok(plain) => Reply::Bulk(self.text(&plain).into_bytes()),
                Err(error) => Reply::Bulk(error.into_bytes()),
            },
            Reply::Int(number) => {
                Reply::Int(self.text(&number.to_string()).parse().unwrap_or(number))
            }
            Reply::Array(parts) => {
                Reply::Array(parts.into_iter().map(|part| self.reply_to_scenario(part)).collect())
            }
            other => other,
        }
    }

    /// Returns the scenario address for a real client port or bus port.
    pub(crate) fn scenario_address(&self, port: u16) -> Option<(IpAddr, u16)> {
        if let Some(address) = self.scenario_client_address(port) {
            return Some((address.ip(), address.port()));
        }
        let address = self.scenario_client_address(port.checked_sub(BUS_OFFSET)?)?;
        Some((address.ip(), address.port().saturating_add(BUS_OFFSET)))
    }

    fn scenario_client_address(&self, real_port: u16) -> Option<SocketAddr> {
        let node = self.real.at(SocketAddr::new(DEFAULT_IP, real_port))?;
        Some(self.scenario.address(node))
    }
}

/// Formats an address as in nodes.conf, with the space that precedes it.
fn address_column(address: SocketAddr) -> String {
    format!(" {address}@{}", address.port().saturating_add(BUS_OFFSET))
}

/// Appends a translated port. If the loopback IP precedes it, that is replaced with `ip`.
fn push_scenario_port(output: &mut String, ip: IpAddr, port: u16) {
    let loopback = format!("{DEFAULT_IP}:");
    if ip != DEFAULT_IP && output.ends_with(&loopback) {
        output.truncate(output.len() - loopback.len());
        output.push_str(&format!("{ip}:"));
    }
    output.push_str(&port.to_string());
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_scenario::step::CliRunMode;

    #[test]
    fn addresses_are_translated_in_both_directions() {
        let mut scenario = NodeDirectory::default();
        for address in ["127.0.0.1:7000", "10.0.0.1:6379", "10.0.0.2:6379"] {
            scenario.add(address.parse().unwrap()).unwrap();
        }
        let book = AddressMap::new(&scenario, &[12_000, 12_001, 12_002]);
        for (real, there) in [
            ("MOVED 5 127.0.0.1:12000", "MOVED 5 127.0.0.1:7000"),
            ("a 127.0.0.1:12001@22001 slave", "a 10.0.0.1:6379@16379 slave"),
            ("127.0.0.1:12002> ", "10.0.0.2:6379> "),
            ("12000a 112000 12000.", "12000a 112000 7000."),
        ] {
            assert_eq!(book.text(real), there);
        }
        let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
        for (input, expected) in [
            ("-h 10.0.0.2 -p 6379 get 6379", "-h 127.0.0.1 -p 12002 get 6379"),
            ("--cluster check 10.0.0.1:6379", "--cluster check 127.0.0.1:12001"),
            ("-p 7000 cluster meet 10.0.0.1 6379", "-p 12000 cluster meet 127.0.0.1 12001"),
            ("-h 10.0.0.2 ping", "-p 12002 -h 127.0.0.1 ping"),
            ("-p 7000 failover to 10.0.0.1 6379", "-p 12000 failover to 127.0.0.1 12001"),
            (
                "-p 7000 cluster meet 10.0.0.1 6379 16379",
                "-p 12000 cluster meet 127.0.0.1 12001 22001",
            ),
        ] {
            let cli = book.redis_cli_to_real(&RedisCli::new(words(input), CliRunMode::Foreground));
            assert_eq!(cli.words, words(expected));
        }
    }
}
