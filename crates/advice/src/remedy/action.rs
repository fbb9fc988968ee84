//! The things that an operator can be advised to do.

use std::net::SocketAddr;

use crate::remedy::shell::CliArgument;
use crate::remedy::{Assumed, Shell};
use sim_engine::network::NodeNo;
use sim_engine::world::World;
use sim_node::bus::Bus;
use sim_node::wire::flags::Flags;
use sim_runner::runner::WorldView;
use sim_runner::runner::interpreter::ClusterView;
use sim_scenario::argv;
use sim_scenario::plan::Plan;
use sim_scenario::step::{ProcessAction, RedisCli, Step, TypedLine};
use sim_store::id::NodeId;
use sim_store::slot::{Slot, SlotSet};
use sim_store::time::Span;

/// One step of a remedy. Nodes are identified by their current address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Failover(SocketAddr, FailoverMode),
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
    /// Sends CLUSTER FORGET to each of these nodes.
    Forget {
        on: Vec<SocketAddr>,
        id: NodeId,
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
    Cover {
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
    /// Waits for this many seconds.
    Sleep(u64),
}

/// The option of CLUSTER FAILOVER.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailoverMode {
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
    Manager(&'static str, Vec<SocketAddr>, Vec<CliArgument>),
}

fn plain(words: Vec<String>) -> Vec<CliArgument> {
    words.into_iter().map(CliArgument::Text).collect()
}

fn ending_with(words: Vec<String>, last: CliArgument) -> Vec<CliArgument> {
    let mut arguments = plain(words);
    arguments.push(last);
    arguments
}

/// Returns the words for the simulated cluster, in which assumed values are valid.
fn simulated(arguments: Vec<CliArgument>) -> Vec<String> {
    let words = |argument| match argument {
        CliArgument::Text(text) => vec![text],
        CliArgument::Id(id) => argv![id],
        CliArgument::Peer(address) => argv![address.ip(), address.port()],
    };
    arguments.into_iter().flat_map(words).collect()
}

impl Action {
    /// Returns the steps that simulate the action.
    #[must_use]
    pub fn steps(&self, plan: &Plan) -> Vec<Step> {
        // An unknown address yields an invalid node, which makes the script fail validation.
        let node = |address: &SocketAddr| plan.roster.at(*address).unwrap_or(NodeNo(u32::MAX));
        match self {
            Action::Start(nodes) => {
                vec![Step::Process(ProcessAction::Start, nodes.iter().map(node).collect())]
            }
            Action::Sleep(seconds) => vec![Step::wait(Span::secs(*seconds))],
            Action::AwaitPromotion(replica) => {
                vec![Step::wait_for_info(node(replica), "role", "master", Span::secs(60))]
            }
            Action::AddSlots(master, slots) => {
                let slots = slots.iter().map(|slot| slot.to_string());
                let words = argv!["cluster", "addslots"].into_iter().chain(slots).collect();
                vec![RedisCli::to(*master, words).into()]
            }
            _ => self.calls().into_iter().map(|call| self.step(call)).collect(),
        }
    }

    fn step(&self, call: CliCall) -> Step {
        let mut cli = match call {
            CliCall::Node(address, words) => RedisCli::to(address, simulated(words)),
            CliCall::Manager(name, addresses, options) => {
                let addresses = addresses.iter().map(SocketAddr::to_string).collect();
                RedisCli::cluster_manager([argv![name], addresses, simulated(options)].concat())
            }
        };
        if matches!(self, Action::Cover { .. }) {
            // redis-cli asks once about the slots without keys, and once about those with keys.
            cli.typed = vec![TypedLine { text: "yes".to_owned(), span: 0..0 }; 2];
        }
        cli.into()
    }

    /// Returns the shell commands that perform the action.
    ///
    /// # Errors
    /// Fails if a command needs a node ID that the input does not show.
    pub fn commands(&self, shell: &Shell) -> Result<Vec<String>, Assumed> {
        match self {
            Action::Sleep(seconds) => Ok(vec![format!("sleep {seconds}")]),
            Action::AddSlots(master, slots) => {
                let ranges = slots.runs().map(|(first, last)| match first == last {
                    true => format!(" {first}"),
                    false => format!(" {{{first}..{last}}}"),
                });
                let command = shell.command(*master, &argv!["cluster", "addslots"]);
                Ok(vec![command + &ranges.collect::<String>()])
            }
            _ => {
                let is_interactive = matches!(self, Action::Cover { .. });
                let command = |call| match call {
                    CliCall::Node(address, words) => {
                        Ok(shell.command(address, &shell.words(&words)?))
                    }
                    CliCall::Manager(name, addresses, options) => {
                        Ok(shell.manager(name, &addresses, &shell.words(&options)?, is_interactive))
                    }
                };
                self.calls().into_iter().map(command).collect()
            }
        }
    }

    fn calls(&self) -> Vec<CliCall> {
        let each = |on: &[SocketAddr], words: Vec<CliArgument>| {
            on.iter().map(|node| CliCall::Node(*node, words.clone())).collect()
        };
        let manager =
            |name, via: &SocketAddr, options| vec![CliCall::Manager(name, vec![*via], options)];
        let with_id = |words, id: &NodeId| ending_with(words, CliArgument::Id(*id));
        match self {
            Action::Failover(node, mode) => {
                let words = match mode {
                    FailoverMode::Planned => argv!["cluster", "failover"],
                    FailoverMode::Force => argv!["cluster", "failover", "force"],
                    FailoverMode::Takeover => argv!["cluster", "failover", "takeover"],
                };
                each(&[*node], plain(words))
            }
            Action::Meet { from, to } => {
                each(&[*from], ending_with(argv!["cluster", "meet"], CliArgument::Peer(*to)))
            }
            Action::Replicate { node, master } => {
                each(&[*node], with_id(argv!["cluster", "replicate"], master))
            }
            Action::Forget { on, id } => each(on, with_id(argv!["cluster", "forget"], id)),
            Action::ForgetEverywhere { via, id } => {
                manager("call", via, with_id(argv!["cluster", "forget"], id))
            }
            Action::BumpEpoch(node) => each(&[*node], plain(argv!["cluster", "bumpepoch"])),
            Action::Import { node, slot, from } => {
                each(&[*node], with_id(argv!["cluster", "setslot", slot, "importing"], from))
            }
            Action::Migrate { node, slot, to } => {
                each(&[*node], with_id(argv!["cluster", "setslot", slot, "migrating"], to))
            }
            Action::ConfigSet { on, name, value } => {
                each(on, plain(argv!["config", "set", name, value]))
            }
            Action::Fix { via, skips_failed_masters }
            | Action::Cover { via, skips_failed_masters } => {
                let option = plain(argv!["--cluster-fix-with-unreachable-masters"]);
                manager("fix", via, if *skips_failed_masters { option } else { Vec::new() })
            }
            Action::Rebalance(via) => {
                manager("rebalance", via, plain(argv!["--cluster-use-empty-masters"]))
            }
            Action::AddNode { node, via, master } => {
                let options =
                    master.map(|id| with_id(argv!["--cluster-slave", "--cluster-master-id"], &id));
                vec![CliCall::Manager("add-node", vec![*node, *via], options.unwrap_or_default())]
            }
            Action::AddSlots(..)
            | Action::AwaitPromotion(_)
            | Action::Start(_)
            | Action::Sleep(_) => Vec::new(),
        }
    }

    /// Returns the nodes that the action addresses.
    #[must_use]
    pub fn nodes(&self) -> Vec<SocketAddr> {
        match self {
            Action::Start(nodes) => nodes.clone(),
            Action::AddSlots(node, _) | Action::AwaitPromotion(node) => vec![*node],
            Action::Meet { from, to } => vec![*from, *to],
            _ => {
                let nodes = |call| match call {
                    CliCall::Node(address, _) => vec![address],
                    CliCall::Manager(_, addresses, _) => addresses,
                };
                self.calls().into_iter().flat_map(nodes).collect()
            }
        }
    }

    /// Returns true if the action has had its intended effect. redis-cli prints an error reply
    /// without failing the run, so a completed run does not show this.
    #[must_use]
    pub fn has_worked(&self, world: &World) -> bool {
        let view = WorldView(world);
        let all = || (0..).map(NodeNo).take(world.node_count());
        let running = || all().filter(|node| world.node(*node).is_some());
        let at = |address: &SocketAddr| running().find(|node| world.address(*node) == *address);
        let myself = |address: &SocketAddr| view.myself(at(address)?);
        let masters = || running().filter_map(|node| world.node(node)?.cluster());
        match self {
            Action::Failover(node, _)
            | Action::AwaitPromotion(node)
            | Action::AddSlots(node, _) => myself(node).is_some_and(|it| it.slot_count > 0),
            Action::Meet { from, to } | Action::AddNode { node: to, via: from, master: None } => {
                let entry = myself(to).and_then(|to| view.find(at(from)?, to.id));
                entry.is_some_and(|it| it.is_connected && !it.flags.any(Flags::PFAIL))
            }
            Action::Replicate { node, master }
            | Action::AddNode { node, master: Some(master), .. } => {
                myself(node).is_some_and(|it| it.master == Some(*master))
            }
            Action::Forget { on, id } => {
                on.iter().filter_map(at).all(|node| view.find(node, *id).is_none())
            }
            Action::ForgetEverywhere { via, id } => {
                at(via).is_some_and(|node| view.find(node, *id).is_none())
            }
            Action::Fix { .. } | Action::Cover { .. } => {
                let is_closed =
                    |bus: &Bus| bus.slots.migrating.is_empty() && bus.slots.importing.is_empty();
                masters().filter(|bus| bus.is_master()).all(is_closed)
            }
            Action::BumpEpoch(node) => at(node).is_some_and(|owner| {
                running().all(|node| view.slot_ranges(node) == view.slot_ranges(owner))
            }),
            Action::Rebalance(_) => masters()
                .filter(|bus| bus.is_master())
                .all(|bus| bus.table.peer(bus.myself).slot_count > 0),
            Action::Start(nodes) => nodes.iter().all(|node| at(node).is_some()),
            Action::ConfigSet { on, name, value } => on.iter().all(|node| {
                let process = at(node).and_then(|node| world.node(node));
                process.and_then(|it| it.config.get(name)).as_ref() == Some(value)
            }),
            // The `Fix` that follows a mark clears it again.
            Action::Import { .. } | Action::Migrate { .. } | Action::Sleep(_) => true,
        }
    }
}
