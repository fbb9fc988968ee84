//! Determines from a pasted command line which node produced the output that follows it.

use crate::listing::host::{self, ListedHost};
use crate::listing::lines::TextLine;
use crate::listing::{Kubernetes, ListedNode, entry, noise};

/// The node that a command was sent to, as far as the text shows it.
#[derive(Debug, Clone, Default)]
pub(super) struct CommandTarget {
    pub(super) pod: Option<String>,
    pub(super) host: Option<ListedHost>,
    pub(super) port: Option<u16>,
    /// Whether `kubectl exec` opened a shell, so that the next command also runs in the pod.
    is_in_shell: bool,
}

/// The kubectl options that take a value as the next word.
const VALUE_OPTIONS: [&str; 8] =
    ["-n", "--namespace", "-c", "--container", "--context", "--kubeconfig", "-o", "-l"];

impl CommandTarget {
    /// Reads a prompt, command or heading, and records which pod, host and port the output after it
    /// comes from.
    pub(super) fn read_line(&mut self, line: TextLine<'_>) {
        let words: Vec<&str> = line.text.split_whitespace().collect();

        // A new command replaces the previous target.
        if let Some((_, pod)) = kubectl(line.text) {
            // `kubectl exec POD -- bash` opens a shell, so the next redis-cli runs in that pod.
            let is_in_shell = words.last().is_some_and(|last| last.ends_with("sh"));
            *self = CommandTarget { pod, is_in_shell, ..CommandTarget::default() };
        } else if line.text.contains("-cli ") {
            let pod = if self.is_in_shell { self.pod.take() } else { None };
            *self = CommandTarget { pod, ..CommandTarget::default() };
        }

        // An address in the prompt takes precedence over the command's options.
        let (prompt_host, port) = match prompt_address(&words) {
            Some((host, port)) => (ListedHost::read(host).ok().flatten(), Some(port)),
            None => (None, option(&words, &["-p"])),
        };
        let host = prompt_host.or_else(|| noise::queried_host(line));

        // The pod only identifies the node if the client connects to the local server.
        if !connects_locally(host.as_ref(), &words) {
            self.pod = None;
        }
        if host.is_some() {
            self.host = host;
        }
        if let Some(port) = port.and_then(|port| port.parse().ok()) {
            self.port = Some(port);
        }
    }

    /// Returns the index of the node that this is, if only one matches. `own_port` is the port that
    /// the reply shows.
    pub(super) fn find(&self, nodes: &[ListedNode], own_port: Option<u16>) -> Option<usize> {
        let port = self.port.or(own_port);
        let has_port = |node: &ListedNode| port.is_none_or(|port| port == node.address.port());
        let host = self.host.as_ref().map(|host| match host {
            ListedHost::Ip(ip) => ip.to_string(),
            ListedHost::Name(name) => name.clone(),
        });
        let is_on_host = |node: &ListedNode| host.as_ref().is_some_and(|host| node.is_on(host));

        find_unique(nodes, |node| self.pod.is_some() && node.facts.pod == self.pod)
            .or_else(|| find_unique(nodes, |node| is_on_host(node) && has_port(node)))
            .or_else(|| find_unique(nodes, has_port))
    }
}

/// Returns the index of the node to which a command line was sent. `own_port` is the port that its
/// reply shows.
pub(crate) fn queried_node(
    command: &str,
    own_port: Option<u16>,
    nodes: &[ListedNode],
) -> Option<usize> {
    let mut target = CommandTarget::default();
    target.read_line(TextLine { text: command, at: 0 });
    target.find(nodes, own_port)
}

/// Returns the index of the matching node, if there is exactly one.
pub(super) fn find_unique(
    nodes: &[ListedNode],
    matches: impl Fn(&ListedNode) -> bool,
) -> Option<usize> {
    let index = nodes.iter().position(&matches)?;
    let is_unique = !nodes[index + 1..].iter().any(matches);
    is_unique.then_some(index)
}

/// Returns the host and port in a redis-cli prompt, or in the prefix that `--cluster call` prints.
fn prompt_address<'t>(words: &[&'t str]) -> Option<(&'t str, &'t str)> {
    let address = words.first()?.strip_suffix(['>', ':'])?;
    if !entry::is_endpoint(address) {
        return None;
    }
    address.rsplit_once(':')
}

fn connects_locally(host: Option<&ListedHost>, words: &[&str]) -> bool {
    match host {
        Some(ListedHost::Ip(ip)) => ip.is_loopback(),
        Some(ListedHost::Name(name)) => name == "localhost",
        None => !words.iter().any(|word| matches!(*word, "-h" | "-u" | "--cluster")),
    }
}

/// Returns true if a command pipes its output through a program that may drop lines.
pub(super) fn is_filtered(line: &str) -> bool {
    let mut programs = line.split('|').skip(1).filter_map(|stage| stage.split_whitespace().next());
    programs
        .any(|name| name.ends_with("grep") || matches!(name, "rg" | "head" | "tail" | "findstr"))
}

/// Returns the namespace and container of a `kubectl get` or `kubectl exec` command, and the pod of
/// the latter. Returns `None` for any other line.
pub(super) fn kubectl(line: &str) -> Option<(Kubernetes, Option<String>)> {
    let mut words = line.split_whitespace().take_while(|word| *word != "--");
    // Skip past the program: kubectl, its usual alias `k`, or OpenShift's `oc`.
    let _program = words.find(|word| word.ends_with("kubectl") || matches!(*word, "k" | "oc"))?;
    // Old versions of kubectl do not require `--` before the command.
    let arguments: Vec<&str> = words.take_while(|word| !word.ends_with("-cli")).collect();

    let namespace = option(&arguments, &["-n", "--namespace"]).and_then(host::name);
    let operands = operands(&arguments);
    match *operands.first()? {
        "get" => Some((Kubernetes { namespace, container: None }, None)),
        "exec" => {
            let container = option(&arguments, &["-c", "--container"]).and_then(host::name);
            let pod = operands
                .get(1)
                .map(|pod| pod.trim_start_matches("pod/").trim_start_matches("pods/"))
                .and_then(host::name);
            Some((Kubernetes { namespace, container }, pod))
        }
        _ => None,
    }
}

/// Returns the arguments of kubectl that are neither options nor their values.
fn operands<'t>(arguments: &[&'t str]) -> Vec<&'t str> {
    let mut operands = Vec::new();
    let mut previous = "";
    for &argument in arguments {
        if !argument.starts_with('-') && !VALUE_OPTIONS.contains(&previous) {
            operands.push(argument);
        }
        previous = argument;
    }
    operands
}

/// Returns the value of an option that is written as `-n value` or `-n=value`.
fn option<'t>(words: &[&'t str], names: &[&str]) -> Option<&'t str> {
    for (index, word) in words.iter().enumerate() {
        match word.split_once('=') {
            Some((name, value)) if names.contains(&name) => return Some(value),
            None if names.contains(word) => return words.get(index + 1).copied(),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubectl_options_end_at_the_command() {
        let (options, pod) = kubectl("$ kubectl -n prod exec pod/db-0 redis-cli -c info").unwrap();
        assert_eq!(options, Kubernetes { namespace: Some("prod".to_owned()), container: None });
        assert_eq!(pod.as_deref(), Some("db-0"));
        assert_eq!(kubectl("kubectl delete pod db-0"), None);
    }

    #[test]
    fn a_pod_is_only_the_target_of_local_connections() {
        for (text, pod) in [("redis-cli info", Some("db-0")), ("redis-cli -h db-1 info", None)] {
            let mut target = CommandTarget::default();
            target.read_line(TextLine { text: "kubectl exec -it db-0 -- bash", at: 0 });
            target.read_line(TextLine { text, at: 0 });
            assert_eq!(target.pod.as_deref(), pod, "{text}");
        }
    }
}
