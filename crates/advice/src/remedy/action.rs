//! The things that an operator can be advised to do.

use std::net::SocketAddr;

use crate::remedy::shell::CliArgument;
use crate::remedy::{AssumedValue, CommandFormatter};
use sim_analysis::trial::{key_in, running_nodes};
use sim_core::{NodeId, Slot, SlotSet, Span};
use sim_engine::{NodeNo, World};
use sim_node::{Bus, Flags};
use sim_runner::WorldView;
use sim_runner::interpreter::ClusterView;
use sim_scenario::argv;
use sim_scenario::plan::Plan;
use sim_scenario::step::{InputLine, ProcessAction, RedisCli, Step};
use sim_store::keys::SlotShare;

/// The suffixes of the keys that a trial has in an open slot.
pub(crate) const OPEN_SLOT_KEYS: [&str; 3] = ["", "b", "c"];

/// One step of a remedy. Nodes are identified by their current address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Failover(SocketAddr, FailoverOption),
    /// Waits until a node reports the role `master`. It has no command.
    AwaitPromotion(SocketAddr),
    Meet {
        from: SocketAddr,
        to: SocketAddr,
    },
    Replicate {
        node: SocketAddr,
        master: NodeId,
    },
    /// Sends CLUSTER FORGET to every node that `via` knows.
    ForgetEverywhere {
        via: SocketAddr,
        id: NodeId,
    },
    AddSlots(SocketAddr, Box<SlotSet>),
    BumpEpoch(SocketAddr),
    /// Marks a slot as importing on `node`.
    Import {
        node: SocketAddr,
        slot: Slot,
        from: NodeId,
    },
    /// Marks a slot as migrating on `node`.
    Migrate {
        node: SocketAddr,
        slot: Slot,
        to: NodeId,
    },
    /// Clears the migration marks of a slot.
    SetSlotStable(SocketAddr, Slot),
    /// Corrects the owner of a slot in the table of a node.
    SetOwner(SocketAddr, Slot, NodeId),
    /// Moves all keys of an open slot with MIGRATE.
    MoveKeys {
        from: SocketAddr,
        to: SocketAddr,
        slot: Slot,
    },
    ConfigSet {
        on: Vec<SocketAddr>,
        name: &'static str,
        value: String,
    },
    /// Closes open slots with `redis-cli --cluster fix`.
    Fix {
        via: SocketAddr,
        skips_failed_masters: bool,
    },
    /// Like `Fix`, but also confirms that unowned slots go to the masters that have their keys.
    FixUnownedSlots {
        via: SocketAddr,
        skips_failed_masters: bool,
    },
    /// Rebalances slots, including onto empty masters.
    Rebalance(SocketAddr),
    /// Adds an empty server, as a replica if `master` is given.
    AddNode {
        node: SocketAddr,
        via: SocketAddr,
        master: Option<NodeId>,
    },
    /// Starts stopped servers from their files. It has no command.
    Start(Vec<SocketAddr>),
    /// Continues paused servers. It has no command.
    Resume(Vec<SocketAddr>),
    /// Waits for this many seconds.
    Sleep(u64),
}

/// The option of CLUSTER FAILOVER.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailoverOption {
    /// No option: the replica catches up with its master first.
    Planned,
    /// Does not need the master, but needs a quorum.
    Force,
    /// Needs neither the master nor a quorum.
    Takeover,
}

/// A call of redis-cli.
enum CliCall {
    Node(SocketAddr, Vec<CliArgument>),
    /// `--cluster SUBCOMMAND`, with its addresses and its options.
    ClusterManager(&'static str, Vec<SocketAddr>, Vec<CliArgument>),
}

impl CliCall {
    fn on_each(nodes: &[SocketAddr], words: &[CliArgument]) -> Vec<CliCall> {
        nodes.iter().map(|node| CliCall::Node(*node, words.to_vec())).collect()
    }

    fn command(
        &self,
        formatter: &CommandFormatter,
        is_interactive: bool,
    ) -> Result<String, AssumedValue> {
        match self {
            CliCall::Node(address, words) => {
                Ok(formatter.command(*address, &formatter.format_arguments(words)?))
            }
            CliCall::ClusterManager(name, addresses, options) => Ok(formatter
                .cluster_manager_command(
                    name,
                    addresses,
                    &formatter.format_arguments(options)?,
                    is_interactive,
                )),
        }
    }

    fn into_addresses(self) -> Vec<SocketAddr> {
        match self {
            CliCall::Node(address, _) => vec![address],
            CliCall::ClusterManager(_, addresses, _) => addresses,
        }
    }
}

fn text_arguments(words: Vec<String>) -> Vec<CliArgument> {
    words.into_iter().map(CliArgument::Text).collect()
}

fn with_id(words: Vec<String>, id: NodeId) -> Vec<CliArgument> {
    with_last_argument(words, CliArgument::Id(id))
}

fn with_last_argument(words: Vec<String>, last: CliArgument) -> Vec<CliArgument> {
    let mut arguments = text_arguments(words);
    arguments.push(last);
    arguments
}

/// Returns the words for the simulated cluster, in which assumed values are valid.
fn simulated_arguments(arguments: Vec<CliArgument>) -> Vec<String> {
    let mut words = Vec::new();
    for argument in arguments {
        match argument {
            CliArgument::Text(text) => words.push(text),
            CliArgument::Id(id) => words.push(id.to_string()),
            CliArgument::Peer(address) => words.extend(argv![address.ip(), address.port()]),
        }
    }
    words
}

impl Action {
    /// Returns the steps that simulate the action.
    #[must_use]
    pub(crate) fn steps(&self, plan: &Plan) -> Vec<Step> {
        // An unknown address yields an invalid node, which makes the script fail validation.
        let node = |address: &SocketAddr| plan.roster.at(*address).unwrap_or(NodeNo(u32::MAX));
        match self {
            Action::Start(nodes) => {
                vec![Step::Process(ProcessAction::Start, nodes.iter().map(node).collect())]
            }
            Action::Resume(nodes) => {
                vec![Step::Process(ProcessAction::Resume, nodes.iter().map(node).collect())]
            }
            Action::MoveKeys { from, to, slot } => {
                let mut words = argv!["migrate", to.ip(), to.port(), "", 0, 5_000, "keys"];
                words.extend(OPEN_SLOT_KEYS.map(|suffix| key_in(*slot) + suffix));
                if plan.restart_time() > Span::ZERO {
                    words.push(SlotShare::key_name(*slot));
                }
                vec![RedisCli::for_address(*from, words).into()]
            }
            Action::Sleep(seconds) => vec![Step::wait(Span::secs(*seconds))],
            Action::AwaitPromotion(replica) => {
                vec![Step::wait_for_info(node(replica), "role", "master", Span::secs(60))]
            }
            Action::AddSlots(master, slots) => {
                let slots = slots.iter().map(|slot| slot.to_string());
                let words = argv!["cluster", "addslots"].into_iter().chain(slots).collect();
                vec![RedisCli::for_address(*master, words).into()]
            }
            _ => self.calls().into_iter().map(|call| self.step(call)).collect(),
        }
    }

    fn step(&self, call: CliCall) -> Step {
        let mut cli = match call {
            CliCall::Node(address, words) => {
                RedisCli::for_address(address, simulated_arguments(words))
            }
            CliCall::ClusterManager(name, addresses, options) => {
                let addresses = addresses.iter().map(SocketAddr::to_string).collect();
                RedisCli::cluster_manager(
                    [argv![name], addresses, simulated_arguments(options)].concat(),
                )
            }
        };
        if matches!(self, Action::FixUnownedSlots { .. }) {
            // redis-cli asks once about the slots without keys, and once about those with keys.
            cli.stdin = vec![InputLine::new("yes".to_owned(), 0..0); 2];
        }
        cli.into()
    }

    /// Returns the shell commands that perform the action.
    ///
    /// # Errors
    /// Fails if a command needs a node ID that the input does not show.
    pub(crate) fn commands(
        &self,
        formatter: &CommandFormatter,
    ) -> Result<Vec<String>, AssumedValue> {
        match self {
            Action::MoveKeys { from, to, slot } => Ok(vec![formatter.move_keys(*from, *to, *slot)]),
            Action::Sleep(seconds) => Ok(vec![format!("sleep {seconds}")]),
            Action::AddSlots(master, slots) => {
                // Ranges are appended without quotes, so that the shell expands their braces.
                let mut command = formatter.command(*master, &argv!["cluster", "addslots"]);
                for (first, last) in slots.runs() {
                    if first == last {
                        command += &format!(" {first}");
                    } else {
                        command += &format!(" {{{first}..{last}}}");
                    }
                }
                Ok(vec![command])
            }
            _ => {
                let is_interactive = matches!(self, Action::FixUnownedSlots { .. });
                self.calls().iter().map(|call| call.command(formatter, is_interactive)).collect()
            }
        }
    }

    /// Returns the calls of redis-cli that are both simulated and printed.
    fn calls(&self) -> Vec<CliCall> {
        match *self {
            Action::Failover(node, option) => {
                let words = match option {
                    FailoverOption::Planned => argv!["cluster", "failover"],
                    FailoverOption::Force => argv!["cluster", "failover", "force"],
                    FailoverOption::Takeover => argv!["cluster", "failover", "takeover"],
                };
                vec![CliCall::Node(node, text_arguments(words))]
            }
            Action::Meet { from, to } => {
                let words = with_last_argument(argv!["cluster", "meet"], CliArgument::Peer(to));
                vec![CliCall::Node(from, words)]
            }
            Action::Replicate { node, master } => {
                vec![CliCall::Node(node, with_id(argv!["cluster", "replicate"], master))]
            }
            Action::BumpEpoch(node) => {
                vec![CliCall::Node(node, text_arguments(argv!["cluster", "bumpepoch"]))]
            }
            Action::Import { node, slot, from } => {
                let words = with_id(argv!["cluster", "setslot", slot, "importing"], from);
                vec![CliCall::Node(node, words)]
            }
            Action::Migrate { node, slot, to } => {
                let words = with_id(argv!["cluster", "setslot", slot, "migrating"], to);
                vec![CliCall::Node(node, words)]
            }
            Action::SetSlotStable(node, slot) => {
                vec![CliCall::Node(
                    node,
                    text_arguments(argv!["cluster", "setslot", slot, "stable"]),
                )]
            }
            Action::SetOwner(node, slot, owner) => {
                vec![CliCall::Node(node, with_id(argv!["cluster", "setslot", slot, "node"], owner))]
            }
            Action::ConfigSet { ref on, name, ref value } => {
                CliCall::on_each(on, &text_arguments(argv!["config", "set", name, value]))
            }

            // These use `redis-cli --cluster`.
            Action::ForgetEverywhere { via, id } => {
                vec![CliCall::ClusterManager(
                    "call",
                    vec![via],
                    with_id(argv!["cluster", "forget"], id),
                )]
            }
            Action::Fix { via, skips_failed_masters }
            | Action::FixUnownedSlots { via, skips_failed_masters } => {
                let options = if skips_failed_masters {
                    text_arguments(argv!["--cluster-fix-with-unreachable-masters"])
                } else {
                    Vec::new()
                };
                vec![CliCall::ClusterManager("fix", vec![via], options)]
            }
            Action::Rebalance(via) => {
                let options = text_arguments(argv!["--cluster-use-empty-masters"]);
                vec![CliCall::ClusterManager("rebalance", vec![via], options)]
            }
            Action::AddNode { node, via, master } => {
                let options = match master {
                    Some(id) => with_id(argv!["--cluster-slave", "--cluster-master-id"], id),
                    None => Vec::new(),
                };
                vec![CliCall::ClusterManager("add-node", vec![node, via], options)]
            }

            // `steps` and `commands` handle these themselves.
            Action::AddSlots(..)
            | Action::AwaitPromotion(_)
            | Action::Start(_)
            | Action::Resume(_)
            | Action::MoveKeys { .. }
            | Action::Sleep(_) => Vec::new(),
        }
    }

    /// Returns the nodes that the action addresses.
    #[must_use]
    pub(crate) fn nodes(&self) -> Vec<SocketAddr> {
        match self {
            Action::Start(nodes) | Action::Resume(nodes) => nodes.clone(),
            Action::AddSlots(node, _) | Action::AwaitPromotion(node) => vec![*node],
            Action::Meet { from, to } | Action::MoveKeys { from, to, .. } => vec![*from, *to],
            _ => self.calls().into_iter().flat_map(CliCall::into_addresses).collect(),
        }
    }

    /// Returns true if the action has had its intended effect. redis-cli prints an error reply
    /// without failing the run, so a completed run does not show this.
    #[must_use]
    pub(crate) fn has_taken_effect(&self, world: &World) -> bool {
        let view = WorldView(world);
        match self {
            Action::Failover(address, _)
            | Action::AwaitPromotion(address)
            | Action::AddSlots(address, _) => {
                let Some(node) = running_at(world, *address) else { return false };
                view.myself(node).is_some_and(|entry| entry.slot_count > 0)
            }
            Action::Meet { from, to } => is_connected(world, *from, *to),
            Action::AddNode { node, via, master: None } => is_connected(world, *via, *node),
            Action::Replicate { node, master }
            | Action::AddNode { node, master: Some(master), .. } => {
                let Some(node) = running_at(world, *node) else { return false };
                view.myself(node).is_some_and(|entry| entry.master == Some(*master))
            }
            Action::ForgetEverywhere { via, id } => {
                running_at(world, *via).is_some_and(|node| view.find(node, *id).is_none())
            }
            Action::Fix { .. } | Action::FixUnownedSlots { .. } => running_masters(world)
                .all(|bus| bus.slots.migrating.is_empty() && bus.slots.importing.is_empty()),
            Action::BumpEpoch(address) => {
                let Some(owner) = running_at(world, *address) else { return false };
                running_nodes(world).all(|node| view.slot_ranges(node) == view.slot_ranges(owner))
            }
            Action::Rebalance(_) => {
                running_masters(world).all(|bus| bus.table.peer(bus.myself).slot_count > 0)
            }
            Action::Start(nodes) | Action::Resume(nodes) => {
                nodes.iter().all(|node| running_at(world, *node).is_some())
            }
            Action::ConfigSet { on, name, value } => {
                on.iter().all(|node| setting(world, *node, name).as_ref() == Some(value))
            }
            // These only prepare a later action, which is judged instead.
            Action::Import { .. }
            | Action::Migrate { .. }
            | Action::SetSlotStable(..)
            | Action::SetOwner(..)
            | Action::MoveKeys { .. }
            | Action::Sleep(_) => true,
        }
    }
}

/// Returns true if every replica of a running master has a link. A trial only sets `masterauth` to
/// reproduce a link that was broken for an unknown reason, so such replicas are exempt.
pub(crate) fn is_replication_working(world: &World) -> bool {
    let view = WorldView(world);
    let running = Vec::from_iter(running_nodes(world).filter_map(|node| view.id(node)));
    running_nodes(world).all(|node| {
        let master = view.myself(node).and_then(|entry| entry.master);
        let password = setting(world, world.address(node), "masterauth").unwrap_or_default();
        let needs_link = master.is_some_and(|id| running.contains(&id)) && password.is_empty();
        !needs_link || view.has_master_link(node)
    })
}

fn running_at(world: &World, address: SocketAddr) -> Option<NodeNo> {
    running_nodes(world).find(|node| world.address(*node) == address)
}

fn running_masters(world: &World) -> impl Iterator<Item = &Bus> {
    running_nodes(world)
        .filter_map(|node| world.node(node)?.cluster())
        .filter(|bus| bus.is_master())
}

fn setting(world: &World, address: SocketAddr, name: &str) -> Option<String> {
    let node = running_at(world, address)?;
    world.node(node)?.config.get(name)
}

/// Returns true if the node at `from` has a link to the node at `to`, and does not flag it as PFAIL.
fn is_connected(world: &World, from: SocketAddr, to: SocketAddr) -> bool {
    let view = WorldView(world);
    let Some(peer) = running_at(world, to).and_then(|node| view.myself(node)) else { return false };
    let Some(node) = running_at(world, from) else { return false };
    view.find(node, peer.id)
        .is_some_and(|entry| entry.is_connected && !entry.flags.any(Flags::PFAIL))
}
