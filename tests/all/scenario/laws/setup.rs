//! The settings of a random scenario: everything except its steps.

use super::Random;

/// Three masters, followed by their replicas.
pub const MEMBERS: usize = 6;
pub const NODE_TIMEOUT_MS: u32 = 1_000;
pub const PASSWORD: &str = "sesame";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Addresses {
    /// The default ports on 127.0.0.1.
    Unlisted,
    /// The same, in `addresses`.
    Loopback,
    /// Port 6379 of one IP address per node.
    OwnHosts,
}

/// The TOML form of `steps`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    Lines,
    Array,
    /// A `repeat` table with one round.
    Loop,
}

#[derive(Clone, Copy)]
pub struct Setup {
    pub seed: usize,
    pub version: &'static str,
    pub has_names: bool,
    pub addresses: Addresses,
    pub is_formed: bool,
    /// The number of empty nodes after the members.
    pub spares: usize,
    pub has_auto_wait: bool,
    pub has_password: bool,
    pub layout: Layout,
}

impl Setup {
    pub fn random(random: &mut Random) -> Setup {
        use Addresses::{Loopback, OwnHosts, Unlisted};
        use Layout::{Array, Lines, Loop};

        let addresses = random.pick(&[Unlisted, Unlisted, Loopback, OwnHosts, OwnHosts]);
        Setup {
            seed: random.below(1_000),
            version: random.pick(&["6.2.14", "7.2", "8.10", "valkey-9.1"]),
            has_names: addresses == OwnHosts || !random.one_in(4),
            addresses,
            is_formed: !random.one_in(4),
            spares: usize::from(random.one_in(5)),
            has_auto_wait: !random.one_in(4),
            has_password: random.one_in(6),
            layout: random.pick(&[Lines, Lines, Lines, Lines, Lines, Array, Array, Loop]),
        }
    }

    pub fn lists_addresses(&self) -> bool {
        self.addresses != Addresses::Unlisted
    }

    /// Returns true if redis-cli has the option `-t`.
    pub fn has_timeout_option(&self) -> bool {
        matches!(self.version, "8.10" | "valkey-9.1")
    }

    pub fn name(&self, node: usize) -> String {
        if self.has_names { format!("cache-{node}") } else { self.port(node).to_string() }
    }

    pub fn ip(&self, node: usize) -> String {
        match self.addresses {
            Addresses::OwnHosts => format!("172.18.0.{}", 10 + node),
            _ => "127.0.0.1".to_owned(),
        }
    }

    pub fn port(&self, node: usize) -> usize {
        if self.addresses == Addresses::OwnHosts { 6379 } else { 7000 + node }
    }

    pub fn address(&self, node: usize) -> String {
        format!("{}:{}", self.ip(node), self.port(node))
    }

    /// Returns the text of a scenario. It ends with the steps, so that the text of a shorter script
    /// differs only after its last step.
    pub fn scenario(&self, lines: &[String]) -> String {
        let mut keys = vec![
            format!("seed = {}", self.seed),
            format!("config.cluster-node-timeout = {NODE_TIMEOUT_MS}"),
        ];
        keys.extend(self.node_keys());
        if self.has_password {
            keys.push(format!("config.requirepass = '{PASSWORD}'"));
            keys.push(format!("config.masterauth = '{PASSWORD}'"));
        }
        if lines.iter().any(|line| line.contains("workload shop")) {
            keys.push("workload = [{ name = 'shop', rate = 10 }]".to_owned());
        }
        if lines.iter().any(|line| line == "ask") {
            let question = "predict = { question = 'Ready?', answer = 'yes' }";
            keys.push(format!("lesson = {{ begin = 'Look.', answer = 'So.', {question} }}"));
        }
        if self.has_auto_wait {
            keys.push("script.auto-wait = true".to_owned());
        }
        keys.push(format!("script.steps = {}\n", self.steps(lines)));
        keys.join("\n")
    }

    fn node_keys(&self) -> Vec<String> {
        let mut cluster = vec![format!("version = '{}'", self.version)];
        if self.is_formed {
            cluster.push("masters = 3, replicas-per-master = 1, formed = true".to_owned());
        } else if !self.lists_addresses() {
            cluster.push(format!("nodes = {MEMBERS}"));
        }

        // Without `addresses`, each spare node needs a table of its own.
        let nodes = MEMBERS + self.spares;
        let in_cluster = if self.lists_addresses() { nodes } else { MEMBERS };
        if self.has_names {
            cluster.push(format!("names = 'cache-{{0..{}}}'", in_cluster - 1));
        }
        if self.lists_addresses() {
            let addresses: Vec<String> = (0..nodes).map(|node| self.address(node)).collect();
            cluster.push(format!("addresses = {addresses:?}"));
        }

        let mut keys = vec![format!("cluster = {{ {} }}", cluster.join(", "))];
        let tables: Vec<String> = (in_cluster..nodes).map(|node| self.node_table(node)).collect();
        if !tables.is_empty() {
            keys.push(format!("node = [{}]", tables.join(", ")));
        }
        keys
    }

    fn node_table(&self, node: usize) -> String {
        if self.has_names {
            format!("{{ port = {}, name = '{}' }}", self.port(node), self.name(node))
        } else {
            format!("{{ port = {} }}", self.port(node))
        }
    }

    fn steps(&self, lines: &[String]) -> String {
        let array = serde_json::to_string_pretty(lines).unwrap();
        let text = lines.join("\n");
        match self.layout {
            Layout::Array => array,
            Layout::Loop => format!("[{{ repeat = 1, steps = {array} }}]"),
            Layout::Lines if text.contains("'''") => serde_json::to_string(&text).unwrap(),
            Layout::Lines => format!("'''\n{text}\n'''"),
        }
    }
}
