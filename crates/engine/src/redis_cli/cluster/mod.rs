//! The `redis-cli --cluster` subcommands.
//!
//! Each subcommand starts by loading the cluster into a list of [`ClusterMember`]s (see [`load`]).
//! The order of that list determines the order of nearly all commands and output. Commands are sent
//! one at a time, without pipelining (cli §3.8).

mod add_node;
mod anti_affinity;
mod atomic;
mod backup;
mod call;
mod check;
mod create;
mod del_node;
mod fix_coverage;
mod fix_open;
mod fix_owners;
mod hash_order;
mod help;
mod import;
mod info;
mod join;
mod load;
mod messages;
mod model;
mod move_slot;
mod plan;
mod preflight;
mod prompts;
mod rebalance;
mod reshard;
mod set_timeout;
mod table;

use std::ops::{Index, IndexMut};

pub(super) use join::JOIN_WAIT_MESSAGE;

use super::host::{Address, Host, OutputStream};
use super::numbers::atoi;
use super::options::{CliCredentials, CliOptions, ClusterCommand, ClusterOptions};
use super::release::{CliRelease, CliTerms};
use super::{EarlyExit, ShellEnvironment};
use model::{ClusterMember, NodeName};
use sim_core::{Args, Reply};

/// The error that every subcommand prints for an invalid address (cli §2.1).
const INVALID_ADDRESS_ERROR: &str = "[ERR] Invalid arguments: you need to pass either a valid address (ie. \
    120.0.0.1:7000) or space separated IP and port (ie. 120.0.0.1 7000)\n";

pub(super) async fn run<H: Host>(
    host: &mut H,
    shell: &ShellEnvironment,
    options: &CliOptions,
    command: &ClusterCommand,
) -> Result<(), EarlyExit> {
    let release = CliRelease(host.release());
    let mut manager = ClusterManager {
        host,
        release,
        terms: release.terms(),
        options: &command.options,
        credentials: &options.credentials,
        colours: shell.colours,
        verbose: options.verbose,
        is_fixing: command.name == "fix",
        last_error: None,
        keep_unreachable: release.removes_unreachable() && command.name == "del-node",
        nodes: Vec::new(),
        unreachable_masters: 0,
        errors: 0,
    };

    let arguments = command.arguments.as_slice();
    let Some(arity) = help::arity(&command.name, release) else {
        manager.eprint("Unknown --cluster subcommand\n");
        return Err(EarlyExit::exit(1));
    };
    if !arity.allows(arguments.len()) {
        manager.eprint("[ERR] Wrong number of arguments for specified --cluster sub command\n");
        return Err(EarlyExit::exit(1));
    }

    match command.name.as_str() {
        "create" => manager.create(arguments).await,
        "check" | "fix" => manager.check(arguments).await,
        "info" => manager.info_command(arguments).await,
        "reshard" => manager.reshard(arguments).await,
        "rebalance" => manager.rebalance(arguments).await,
        "add-node" => manager.add_node(arguments).await,
        "del-node" => manager.del_node(arguments).await,
        "call" => manager.call_command(arguments).await,
        "set-timeout" => manager.set_timeout(arguments).await,
        "import" => manager.import(arguments).await,
        "backup" => manager.backup(arguments).await,
        _ => manager.help(),
    }
}

/// The state of a running `--cluster` subcommand.
struct ClusterManager<'a, H> {
    host: &'a mut H,
    release: CliRelease,
    terms: &'static CliTerms,
    options: &'a ClusterOptions,
    credentials: &'a CliCredentials,
    colours: bool,
    verbose: bool,
    /// Whether to repair the problems that the check finds.
    is_fixing: bool,
    /// The error reply to the most recent slot migration command, if any.
    last_error: Option<String>,
    /// Whether unreachable nodes are kept in `nodes`.
    keep_unreachable: bool,
    /// The nodes in load order (cli §3.3).
    nodes: Vec<ClusterMember>,
    /// The number of known masters that could not be loaded (cli §3.3).
    unreachable_masters: u32,
    /// The number of problems found by the cluster check (cli §4).
    errors: u32,
}

/// An index into the node list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct MemberIx(usize);

/// The node given on the command line.
const ENTRY_NODE: MemberIx = MemberIx(0);

impl<H> Index<MemberIx> for ClusterManager<'_, H> {
    type Output = ClusterMember;

    fn index(&self, ix: MemberIx) -> &ClusterMember {
        &self.nodes[ix.0]
    }
}

impl<H> IndexMut<MemberIx> for ClusterManager<'_, H> {
    fn index_mut(&mut self, ix: MemberIx) -> &mut ClusterMember {
        &mut self.nodes[ix.0]
    }
}

impl<H> ClusterManager<'_, H> {
    fn all_members(&self) -> impl DoubleEndedIterator<Item = MemberIx> + use<H> {
        (0..self.nodes.len()).map(MemberIx)
    }

    /// Returns the nodes that are not flagged as replicas, in list order.
    fn masters(&self) -> Vec<MemberIx> {
        self.all_members().filter(|&ix| !self[ix].flags.slave).collect()
    }

    /// Looks up a node by ID, ignoring case (cli §3.4).
    fn by_name(&self, name: &str) -> Option<MemberIx> {
        let name = NodeName::new(name.to_ascii_lowercase());
        self.all_members().find(|&ix| self[ix].name == name)
    }

    /// Returns the first node whose ID starts with the given prefix (cli §3.4).
    fn by_abbreviated_name(&self, prefix: &str) -> Option<MemberIx> {
        let start = prefix.to_ascii_lowercase();
        self.all_members().find(|&ix| self[ix].name.as_str().starts_with(&start))
    }

    /// Returns the master that had the fewest replicas when the cluster was loaded. Ties go to the
    /// first master in the list (cli §3.4).
    fn master_with_least_replicas(&self) -> Option<MemberIx> {
        let masters = self.masters().into_iter().filter(|&node| !self.is_unreachable(node));
        masters.min_by_key(|&node| self[node].replica_count)
    }

    /// Returns true if a node was kept in the list although connecting to it failed.
    fn is_unreachable(&self, node: MemberIx) -> bool {
        self.keep_unreachable && self[node].connection.is_none()
    }

    /// Formats the two ends of a migration as `from host:port to host:port`.
    fn format_route(&self, source: MemberIx, target: MemberIx) -> String {
        format!("from {} to {}", self[source].address, self[target].address)
    }
}

impl<H: Host> ClusterManager<'_, H> {
    /// Sends a command to a node. Returns `None`, without printing anything, if the connection is
    /// lost.
    async fn send(&mut self, node: MemberIx, command: Args) -> Option<Reply> {
        let connection = self[node].connection?;
        self.host.call(connection, command).await.ok()
    }

    /// Sends a command to a node. If the reply is an error, prints the error and fails (cli §3.7).
    async fn send_checked(&mut self, node: MemberIx, command: Args) -> Result<Reply, EarlyExit> {
        let reply = self.send(node, command).await;
        self.check_reply(node, reply)
    }

    /// Fails if the reply is missing or is an error. An error reply is also printed (cli §3.7).
    fn check_reply(&mut self, node: MemberIx, reply: Option<Reply>) -> Result<Reply, EarlyExit> {
        match reply {
            None => Err(EarlyExit::Failed),
            Some(Reply::Error(text)) => {
                self.print_reply_error(node, &text);
                Err(EarlyExit::Failed)
            }
            Some(reply) => Ok(reply),
        }
    }

    fn print_reply_error(&mut self, node: MemberIx, text: &str) {
        let address = self[node].address.clone();
        self.error(format_args!("Node {address} replied with error:\n{text}\n"));
    }

    /// Parses the address arguments, or prints a usage error and fails (cli §2.1).
    fn address_argument(&mut self, arguments: &[String]) -> Result<Address, EarlyExit> {
        parse_address(arguments).ok_or_else(|| self.fail_on_stderr(INVALID_ADDRESS_ERROR))
    }

    fn eprint(&mut self, text: impl AsRef<[u8]>) {
        self.host.print(OutputStream::Stderr, text.as_ref());
    }

    fn print(&mut self, text: impl AsRef<[u8]>) {
        self.host.print(OutputStream::Stdout, text.as_ref());
    }
}

/// Returns the servers that a subcommand first connects to. The list is empty if it exits before
/// connecting.
pub(super) fn initial_addresses(command: &ClusterCommand) -> Vec<Address> {
    let arguments = command.arguments.as_slice();
    let arity = help::arity(&command.name, CliRelease::ANY);
    if !arity.is_some_and(|arity| arity.allows(arguments.len())) {
        return Vec::new();
    }
    match command.name.as_str() {
        "help" => Vec::new(),
        "create" | "add-node" => {
            arguments.iter().filter_map(|argument| split_address(argument)).collect()
        }
        "call" | "del-node" | "set-timeout" | "backup" => {
            parse_address(&arguments[..1]).into_iter().collect()
        }
        _ => parse_address(arguments).into_iter().collect(),
    }
}

/// Parses an address given as `host:port` or as `host port`.
fn parse_address(arguments: &[String]) -> Option<Address> {
    let address = match arguments {
        [single] => split_address(single),
        [host, port, ..] => Some(Address::new(host, atoi(port))),
        [] => None,
    };
    address.filter(|address| address.port != 0)
}

/// Parses `host:port` or `host:port@bus_port`.
fn split_address(text: &str) -> Option<Address> {
    let text = text.rsplit_once('@').map_or(text, |(address, _)| address);
    let (host, port) = text.rsplit_once(':')?;
    Some(Address::new(host, atoi(port)))
}
