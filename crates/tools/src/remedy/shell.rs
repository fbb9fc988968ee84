//! Formats redis-cli commands for the place where a cluster runs.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use sim_runner::report::shell;
use sim_scenario::argv;
use sim_scenario::listing::{Deployment, ListedCluster, ListedNode, is_synthetic};

/// The port that redis-cli uses without `-p`.
const DEFAULT_PORT: u16 = 6_379;

/// How an operator reaches a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeAccess {
    /// An IP address, a hostname, or a placeholder such as `NEW-HOST`.
    pub host: String,
    pub port: u16,
    pub pod: Option<String>,
}

/// Translates simulated addresses into commands that an operator can paste.
#[derive(Debug, Clone)]
pub struct Shell {
    endpoints: BTreeMap<SocketAddr, NodeAccess>,
    deployment: Deployment,
}

impl Shell {
    #[must_use]
    pub fn of(cluster: &ListedCluster) -> Shell {
        let endpoint = |node: &ListedNode| {
            let (port, pod) = (node.address.port(), node.facts.pod.clone());
            (node.address, NodeAccess { host: node.host(), port, pod })
        };
        let endpoints = cluster.nodes.iter().map(endpoint).collect();
        Shell { endpoints, deployment: cluster.deployment.clone() }
    }

    /// Sets how the node at a simulated address is reached.
    pub fn alias(&mut self, address: SocketAddr, endpoint: NodeAccess) {
        self.endpoints.insert(address, endpoint);
    }

    /// Returns the command line that sends `words` to a node.
    #[must_use]
    pub fn command(&self, node: SocketAddr, words: &[String]) -> String {
        let NodeAccess { host, port, pod } = self.endpoint(node);
        let target = match (&pod, port) {
            (Some(_), DEFAULT_PORT) => Vec::new(),
            (Some(_), _) => argv!["-p", port],
            (None, _) => argv!["-h", host, "-p", port],
        };
        self.line(pod.as_deref(), false, [&target, words].concat())
    }

    /// Returns the command line for `redis-cli --cluster NAME`.
    pub(super) fn manager(
        &self,
        name: &str,
        nodes: &[SocketAddr],
        options: &[String],
        is_interactive: bool,
    ) -> String {
        let endpoints: Vec<NodeAccess> = nodes.iter().map(|node| self.endpoint(*node)).collect();
        let addresses = endpoints.iter().map(|it| format!("{}:{}", it.host, it.port)).collect();
        let pod = endpoints.last().and_then(|it| it.pod.as_deref());
        self.line(
            pod,
            is_interactive,
            [argv!["--cluster", name], addresses, options.to_vec()].concat(),
        )
    }

    /// Returns the arguments of CLUSTER MEET, which does not accept a hostname.
    pub(super) fn meeting_point(&self, node: SocketAddr) -> (String, u16) {
        let NodeAccess { host, port, .. } = self.endpoint(node);
        (if is_synthetic(node.ip()) { format!("IP-OF-{host}") } else { host }, port)
    }

    fn endpoint(&self, node: SocketAddr) -> NodeAccess {
        let plain = || NodeAccess { host: node.ip().to_string(), port: node.port(), pod: None };
        self.endpoints.get(&node).cloned().unwrap_or_else(plain)
    }

    fn line(&self, pod: Option<&str>, is_interactive: bool, arguments: Vec<String>) -> String {
        let mut words = Vec::new();
        if let Some(pod) = pod {
            let kubernetes = self.deployment.kubernetes.clone().unwrap_or_default();
            words.extend(argv!["kubectl", "exec"]);
            words.extend(is_interactive.then(|| "-it".to_owned()));
            words.extend(kubernetes.namespace.iter().flat_map(|name| argv!["-n", name]));
            words.push(pod.to_owned());
            words.extend(kubernetes.container.iter().flat_map(|name| argv!["-c", name]));
            words.push("--".to_owned());
        }
        words.push("redis-cli".to_owned());
        words.extend(self.deployment.is_tls.then(|| "--tls".to_owned()));
        words.extend(arguments);
        words.iter_mut().for_each(|word| word.retain(|c| !c.is_control()));
        shell::join(words)
    }
}
