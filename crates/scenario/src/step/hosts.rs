//! Resolves the node names among the arguments of redis-cli, and the addresses that are local to a
//! container.
//!
//! The model of redis-cli only knows IP addresses. A name is therefore replaced by the node's initial
//! address when the step is parsed, and by its current address when the step runs.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::{DEFAULT_IP, DEFAULT_PORT, NodeDirectory};
use crate::source::ByteSpan;
use crate::step::RedisCli;
use crate::step::Supervisor;
use crate::step::arguments::cluster_command;
use crate::words::Remarks;
use sim_core::text::split_args;
use sim_engine::NodeNo;
use sim_engine::redis_cli::layout::{Argument, arguments};
use sim_node::clients::command::name_and_key;

/// The nodes that a redis-cli step identifies by name rather than by address.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NamedHosts {
    /// The node in whose container redis-cli runs.
    pub container: Option<NodeNo>,
    /// The supervisor of the nodes, if the command shows that they are containers.
    pub supervisor: Option<Supervisor>,
    /// The nodes whose addresses have replaced names in the arguments.
    pub(crate) servers: Vec<NodeNo>,
    /// The node that `create` or `add-node` passes to CLUSTER MEET, if the step gives its name.
    pub(crate) named_meet_target: Option<NodeNo>,
}

impl NamedHosts {
    /// Returns `None` if `moved` has removed one of the nodes.
    pub(super) fn renumbered(
        &self,
        moved: &dyn Fn(NodeNo) -> Option<NodeNo>,
    ) -> Option<NamedHosts> {
        let mut hosts = self.clone();
        let nodes = hosts.servers.iter_mut().chain(&mut hosts.container);
        for node in nodes.chain(&mut hosts.named_meet_target) {
            *node = moved(*node)?;
        }
        Some(hosts)
    }
}

impl RedisCli {
    /// Returns the invocation with the current addresses of the nodes that it names, which then count
    /// as plain addresses. Returns `None` if it names no node.
    #[must_use]
    pub fn with_current_addresses(
        &self,
        directory: &NodeDirectory,
        current_address: impl Fn(NodeNo) -> SocketAddr,
    ) -> Option<RedisCli> {
        if self.hosts.servers.is_empty() {
            return None;
        }
        let mut cli = self.clone();
        cli.hosts.servers.clear();
        for endpoint in Endpoints::of(&self.words).all() {
            if let Some(node) = endpoint.address(&self.words).and_then(|at| directory.at(at))
                && self.hosts.servers.contains(&node)
            {
                endpoint.set(&mut cli.words, current_address(node));
            }
        }
        Some(cli)
    }

    /// Returns the node for which this session would show the prompt `host:port>`.
    pub(crate) fn prompt_node(
        &self,
        host: &str,
        port: u16,
        directory: &NodeDirectory,
    ) -> Option<NodeNo> {
        node_in_prompt(host, port, self.hosts.container, directory)
    }

    /// Returns true if this session could show the prompt `host:port>`.
    pub(crate) fn may_show_prompt(&self, host: &str, port: u16, directory: &NodeDirectory) -> bool {
        let named = named_node(Some(host), Some(port), self.hosts.container, directory);
        if named.is_none() && self.hosts.servers.is_empty() {
            return self.may_connect_to(port);
        }

        let address = match named {
            Some(node) => listener(node, Some(port), directory).map(|node| directory.address(node)),
            None => ip_of(Some(host)).map(|ip| SocketAddr::new(ip, port)),
        };
        self.is_session() && (self.follows_redirections() || self.server_address() == address)
    }

    /// Returns true if `input`, which was pasted with the prompt of `node`, needs a new session to
    /// reach that node.
    pub(crate) fn is_other_terminal(
        &self,
        node: Option<NodeNo>,
        input: &str,
        directory: &NodeDirectory,
    ) -> bool {
        let last = self.stdin.last();
        let server = self.server_address().and_then(|address| directory.at(address));
        let last_node = last.and_then(|line| line.prompt_node).or(server);
        if node.is_none() || node == last_node || !self.filters.is_empty() {
            return false;
        }

        // After a command with a key, a redirection may have changed the prompt. If the next command
        // also has a key, it is redirected to the right node anyway.
        let may_be_redirected = last.is_some_and(|line| has_key(&line.text));
        !(may_be_redirected && has_key(input))
    }
}

/// Returns the node in the prompt `host:port>` of a redis-cli that runs in `container`.
pub(crate) fn node_in_prompt(
    host: &str,
    port: u16,
    container: Option<NodeNo>,
    directory: &NodeDirectory,
) -> Option<NodeNo> {
    match named_node(Some(host), Some(port), container, directory) {
        Some(node) => listener(node, Some(port), directory),
        None => directory.at(SocketAddr::new(ip_of(Some(host))?, port)),
    }
}

/// Returns true if a line of a session has a key, and so can be redirected.
pub(crate) fn has_key(input: &str) -> bool {
    let arguments = split_args(input.as_bytes()).unwrap_or_default();
    name_and_key(&arguments).is_some_and(|(_, key)| key.is_some())
}

/// Replaces the names in `words` with addresses. Any new options are inserted at the front. `span`
/// is the command line.
pub(super) fn resolve(
    words: &mut Vec<String>,
    container: Option<NodeNo>,
    span: &ByteSpan,
    directory: &NodeDirectory,
    remarks: &mut Remarks,
) -> Result<NamedHosts, Diagnostic> {
    let written = words.clone();
    let endpoints = Endpoints::of(&written);
    let mut hosts = NamedHosts { container, ..NamedHosts::default() };

    for endpoint in endpoints.all() {
        let host = endpoint.host(&written);
        // redis-cli reports an invalid port itself.
        let Ok(port) = endpoint.port(&written).map(str::parse).transpose() else { continue };
        let Some(named) = named_node(host, port, container, directory) else { continue };

        let name = directory.name(named);
        let own_port = directory.address(named).port();
        let Some(node) = listener(named, port, directory) else {
            return Err(wrong_port_error(&name, port.unwrap_or(own_port), own_port, span));
        };
        if node != named {
            remarks.add_note(Some(format!(
                "port {} at the address of {name} belongs to {}; the port of {name} is {own_port}",
                directory.address(node).port(),
                directory.name(node),
            )));
        }

        if container.is_none() && ip_of(host).is_some() {
            let address = directory.address(node);
            remarks.add_note(Some(format!(
                "assuming that port {own_port} on localhost is {address}, the only node with that port"
            )));
        }

        endpoint.set(words, directory.address(node));
        hosts.servers.push(node);
    }

    if let Some(entry) = endpoints.meet_address(&written) {
        let host = entry.host(&written);
        let port = entry.port(&written).and_then(|port| port.parse().ok());
        if let Some(named) = named_node(host, port, container, directory) {
            if ip_of(host).is_none() {
                hosts.named_meet_target = Some(named);
            } else {
                check_loopback_meet(words, directory.address(named), span)?;
            }
        }
    }
    Ok(hosts)
}

/// Returns true if the arguments lead to a server wherever redis-cli runs.
pub(super) fn has_own_address(words: &[String], directory: &NodeDirectory) -> bool {
    Endpoints::of(words).all().all(|endpoint| {
        let is_remote = ip_of(endpoint.host(words)) != Some(DEFAULT_IP);
        let is_node = endpoint.address(words).is_some_and(|address| {
            directory.at(address).or(directory.forwarded_node(address.port())).is_some()
        });
        is_remote || (is_node && endpoint.port.is_some())
    })
}

/// Returns the node that `host` names. In a container, the loopback address is its own node.
fn named_node(
    host: Option<&str>,
    port: Option<u16>,
    container: Option<NodeNo>,
    directory: &NodeDirectory,
) -> Option<NodeNo> {
    match ip_of(host) {
        Some(DEFAULT_IP) => {
            container.or_else(|| directory.forwarded_node(port.unwrap_or(DEFAULT_PORT)))
        }
        Some(_) => None,
        None => directory.find_host(host?, port.unwrap_or(DEFAULT_PORT)),
    }
}

/// Returns the node that listens on `port` at the IP address of `named`.
fn listener(named: NodeNo, port: Option<u16>, directory: &NodeDirectory) -> Option<NodeNo> {
    let Some(port) = port else { return Some(named) };
    let node = directory.at(SocketAddr::new(directory.address(named).ip(), port));
    // Containers usually all have the default port, but the nodes of `[cluster]` cannot.
    if node.is_none() && port == DEFAULT_PORT { Some(named) } else { node }
}

/// Returns the IP address that redis-cli uses for a host, or `None` if the host is a name.
fn ip_of(host: Option<&str>) -> Option<IpAddr> {
    match host {
        None | Some("localhost") => Some(DEFAULT_IP),
        Some(host) => host.parse().ok(),
    }
}

fn wrong_port_error(name: &str, port: u16, own_port: u16, span: &ByteSpan) -> Diagnostic {
    let message = format!("{name} does not listen on port {port}");
    Diagnostic::new(message, span.clone(), format!("its port is {own_port}"))
        .hint("use that port, or set `addresses` or `first-port` in `[cluster]`")
        .with_topic(Topic::UnknownNode)
}

/// Rejects a loopback address that nodes on other hosts would be told to meet.
fn check_loopback_meet(
    words: &[String],
    container: SocketAddr,
    span: &ByteSpan,
) -> Result<(), Diagnostic> {
    let endpoints = Endpoints::of(words);
    let mut addresses = endpoints.operands.iter().filter_map(|operand| operand.address(words));
    if addresses.all(|address| address.ip() == container.ip()) {
        return Ok(());
    }
    let message = "the other nodes cannot meet a loopback address";
    Err(Diagnostic::new(message, span.clone(), "redis-cli passes it on to CLUSTER MEET")
        .hint(format!("write the container's address, {}", container.ip())))
}

/// A range of bytes in one argument.
#[derive(Clone)]
struct ArgRange {
    word: usize,
    range: Range<usize>,
}

impl ArgRange {
    fn whole(words: &[String], word: usize) -> Option<ArgRange> {
        Some(ArgRange { word, range: 0..words.get(word)?.len() })
    }

    fn text<'w>(&self, words: &'w [String]) -> &'w str {
        &words[self.word][self.range.clone()]
    }

    fn replace(&self, words: &mut [String], text: &str) {
        words[self.word].replace_range(self.range.clone(), text);
    }
}

/// The places of a server's host and port in the arguments. A missing one has its default.
#[derive(Clone, Default)]
struct EndpointArgs {
    host: Option<ArgRange>,
    port: Option<ArgRange>,
}

impl EndpointArgs {
    /// Splits `HOST[:PORT]`.
    fn split(words: &[String], ArgRange { word, range }: ArgRange) -> EndpointArgs {
        let Some(colon) = words[word][range.clone()].rfind(':') else {
            return EndpointArgs { host: Some(ArgRange { word, range }), port: None };
        };
        let colon = range.start + colon;
        EndpointArgs {
            host: Some(ArgRange { word, range: range.start..colon }),
            port: Some(ArgRange { word, range: colon + 1..range.end }),
        }
    }

    /// Splits an argument of the form `HOST:PORT`.
    fn in_operand(words: &[String], word: usize) -> Option<EndpointArgs> {
        let range = ArgRange::whole(words, word).filter(|range| range.text(words).contains(':'))?;
        Some(EndpointArgs::split(words, range))
    }

    /// Finds the address in `redis://[USER:PASSWORD@]HOST[:PORT][/DB]`.
    fn in_uri(words: &[String], word: usize) -> Option<EndpointArgs> {
        let uri = words.get(word)?;
        let authority = uri.find("://")? + "://".len();
        let start = uri[authority..].find('@').map_or(authority, |at| authority + at + 1);
        let end = uri[start..].find('/').map_or(uri.len(), |slash| start + slash);
        Some(EndpointArgs::split(words, ArgRange { word, range: start..end }))
    }

    fn host<'w>(&self, words: &'w [String]) -> Option<&'w str> {
        Some(self.host.as_ref()?.text(words))
    }

    fn port<'w>(&self, words: &'w [String]) -> Option<&'w str> {
        Some(self.port.as_ref()?.text(words))
    }

    fn address(&self, words: &[String]) -> Option<SocketAddr> {
        let port = self.port(words).map_or(Ok(DEFAULT_PORT), str::parse).ok()?;
        Some(SocketAddr::new(ip_of(self.host(words))?, port))
    }

    fn set(&self, words: &mut Vec<String>, address: SocketAddr) {
        let is_same_ip = ip_of(self.host(words)) == Some(address.ip());
        let mut options = Vec::new();

        // The port comes first, because it can follow the host in the same word.
        let port = address.port().to_string();
        match &self.port {
            Some(range) => range.replace(words, &port),
            None => options.extend(["-p".to_owned(), port]),
        }
        let ip = address.ip().to_string();
        match &self.host {
            _ if is_same_ip => {}
            Some(range) => range.replace(words, &ip),
            None => options.extend(["-h".to_owned(), ip]),
        }
        words.splice(0..0, options);
    }
}

/// The servers in the arguments of redis-cli.
struct Endpoints {
    /// The addresses after `--cluster`.
    operands: Vec<EndpointArgs>,
    /// The server of `-h`, `-p` and `-u`. `--cluster` has no default one.
    options: Option<EndpointArgs>,
}

impl Endpoints {
    fn of(words: &[String]) -> Endpoints {
        let subcommand = cluster_command(words);
        let mut options = EndpointArgs::default();
        let mut operands = Vec::new();
        let mut source = None;

        for argument in arguments(words) {
            match argument {
                Argument::Option { index, values } if !values.is_empty() => {
                    let value = ArgRange::whole(words, values.start);
                    match words[index].as_str() {
                        "-h" => options.host = value,
                        "-p" => options.port = value,
                        "-u" => {
                            let uri = EndpointArgs::in_uri(words, values.start).unwrap_or_default();
                            options =
                                EndpointArgs { host: uri.host, port: uri.port.or(options.port) };
                        }
                        "--cluster-from" => source = EndpointArgs::in_operand(words, values.start),
                        _ => {}
                    }
                }
                Argument::Operands(indices) => operands = addresses_in(words, indices),
                Argument::Option { .. } | Argument::Command(_) => {}
            }
        }
        operands.extend(source);

        let has_server = subcommand.is_none() || options.port.is_some();
        Endpoints { operands, options: has_server.then_some(options) }
    }

    /// Returns the options last, because setting them can insert words.
    fn all(&self) -> impl Iterator<Item = &EndpointArgs> {
        self.operands.iter().chain(&self.options)
    }

    /// Returns the address that the other nodes are told to meet.
    fn meet_address(&self, words: &[String]) -> Option<&EndpointArgs> {
        match cluster_command(words)? {
            "create" => self.operands.first(),
            "add-node" => self.operands.get(1),
            _ => None,
        }
    }
}

/// Returns the addresses among the operands of `--cluster`: each `HOST:PORT`, or a leading `HOST PORT`.
fn addresses_in(words: &[String], operands: Range<usize>) -> Vec<EndpointArgs> {
    if let [host, port, ..] = &words[operands.clone()]
        && !host.contains(':')
        && port.parse::<u16>().is_ok()
    {
        let [host, port] = [0, 1].map(|offset| ArgRange::whole(words, operands.start + offset));
        return vec![EndpointArgs { host, port }];
    }

    // The other operands of `call` are a Redis command.
    let count = if cluster_command(words) == Some("call") { 1 } else { operands.len() };
    operands.take(count).filter_map(|index| EndpointArgs::in_operand(words, index)).collect()
}
