//! Prints notes about results that are correct but may surprise new users. These usually occur when
//! a script does not wait for the cluster to react.
//!
//! Notes never modify the `World`, so they do not affect the run or its fingerprint.

use std::net::SocketAddr;

use crate::halt::RunResult;
use crate::interpreter::{Backend, ClusterView, WatchedCondition, reasons};
use crate::record::RecordEvent;
use crate::simulator::Runner;
use crate::simulator::view::WorldView;
use sim_core::{Span, Time};
use sim_engine::{Fault, NodeNo};
use sim_scenario::DEFAULT_IP;
use sim_scenario::condition::Condition;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::{PlannedStep, auto_wait};
use sim_scenario::step::{ProcessAction, RedisCli, Step};

/// Recent steps whose effects take time to propagate.
#[derive(Debug, Default)]
pub(crate) struct RecentChanges {
    /// The most recent fault. Cleared when the script starts or resumes a node.
    fault: Option<RecentFault>,
    /// The nodes that `add-node` or CLUSTER MEET has introduced since the last fault.
    added: Vec<NewNode>,
}

#[derive(Debug, Clone, Copy)]
struct NewNode {
    node: NodeNo,
    /// The member of the cluster that the node has met.
    contact: NodeNo,
}

#[derive(Debug)]
struct RecentFault {
    step: String,
    at: Time,
    /// A node targeted by the fault, or `None` for a partition.
    victim: Option<NodeNo>,
    is_noted: bool,
}

impl Runner<'_> {
    /// Remembers a step that has just been executed, if it is a fault that takes time to detect.
    pub(crate) fn track_recent_fault(&mut self, step: &PlannedStep) {
        use ProcessAction::{Restart, Resume, Start};
        let victim = match &step.step {
            Step::Process(Start | Restart | Resume, _) => {
                // A recovery supersedes the last fault.
                self.recent_changes.fault = None;
                return;
            }
            Step::Process(_, nodes) => nodes.first().copied(),
            // A partition is tracked too, but has no single victim.
            Step::Faults(faults) if faults.iter().any(is_cut) => None,
            _ => return,
        };
        self.recent_changes.added.clear();

        // A temporary fault (one with `for`) may be intended to end before the cluster detects it.
        if step.duration.is_some() {
            self.recent_changes.fault = None;
            return;
        }
        self.recent_changes.fault = Some(RecentFault {
            step: step.text.clone(),
            at: self.simulation.now(),
            victim,
            is_noted: false,
        });
    }

    /// Describes the last fault if it is undetected because the node timeout has not elapsed.
    pub(crate) fn describe_undetected_fault(&self) -> Option<String> {
        let fault = self.recent_changes.fault.as_ref()?;
        let elapsed = self.simulation.now().elapsed_since(fault.at);
        let timeout = self.simulation.node_timeout();
        let view = WorldView(&self.simulation.world);
        if elapsed >= timeout || reasons::describe_undetected_fault(self.plan, &view).is_none() {
            return None;
        }

        let time_passed = if elapsed == Span::ZERO {
            "no time has passed".to_owned()
        } else {
            format!("only {} have passed", human_readable(elapsed))
        };
        Some(format!(
            "no node has detected `{}` yet: {time_passed}, and cluster-node-timeout is {}",
            fault.step,
            human_readable(timeout)
        ))
    }

    /// Returns a note that describes an undetected fault, and how to wait for its detection.
    fn undetected_fault_note(&self) -> Option<String> {
        let description = self.describe_undetected_fault()?;
        let victim = self.recent_changes.fault.as_ref()?.victim;
        let until = victim.map(|node| format!("`wait until {} is fail` or ", self.plan.name(node)));
        Some(format!(
            "{description}. To see the failure, add {}`wait {}` after it",
            until.unwrap_or_default(),
            human_readable(self.simulation.node_timeout().times(2)),
        ))
    }

    /// Returns a note if a `--cluster` command is about to run before a new node has finished
    /// joining.
    pub(crate) fn unfinished_join_note(&self, cli: &RedisCli) -> Option<String> {
        if self.recent_changes.added.is_empty() || !cli.is_cluster_manager() {
            return None;
        }

        let &new = self.recent_changes.added.iter().find(|&&new| self.is_joining(new))?;
        let name = self.plan.name(new.node);
        // `joined` never holds while the cluster is down, or a node belongs to another one.
        let (_, unrelated) = self.join_conditions(new);
        let wait = if unrelated.iter().all(|part| self.holds(part)) {
            format!("wait until {name} joined")
        } else {
            auto_wait::WAIT.to_owned()
        };
        Some(format!(
            "{name} had not finished joining when redis-cli started: gossip needs a few seconds to spread a new \
             node. Add `{wait}` before this step"
        ))
    }

    /// Returns the node without slots that `add-node` or CLUSTER MEET has just introduced.
    fn node_added_by(&self, cli: &RedisCli) -> Option<NewNode> {
        let view = WorldView(&self.simulation.world);
        let node_at = |host: &str, port: &str| {
            let ip = if host == "localhost" { DEFAULT_IP } else { host.parse().ok()? };
            let address = SocketAddr::new(ip, port.parse().ok()?);
            self.plan.roster.members().find(|&node| view.address(node) == address)
        };

        let mut pair;
        if cli.cluster_command() == Some("add-node") {
            let addresses = cli.words.iter().filter_map(|word| word.rsplit_once(':'));
            let mut nodes = addresses.filter_map(|(host, port)| node_at(host, port));
            pair = [nodes.next()?, nodes.next()?];
        } else if is_cluster_command(cli, &["meet"]) && !self.script.output.contains("ERR") {
            let [_, _, host, port, ..] = cli.command() else { return None };
            let server = cli.server_address()?;
            let server = self.plan.roster.members().find(|&node| view.address(node) == server)?;
            // Either side can send MEET. The new node is the one that knows fewer others.
            pair = [node_at(host, port)?, server];
            pair.sort_by_key(|&node| view.known_nodes(node));
        } else {
            return None;
        }

        let [node, contact] = pair;
        (view.myself(node)?.slot_count == 0).then_some(NewNode { node, contact })
    }

    fn is_joining(&self, new: NewNode) -> bool {
        let view = WorldView(&self.simulation.world);
        let (in_own_cluster, _) = self.join_conditions(new);
        view.is_up(new.node) && view.is_up(new.contact) && !self.holds(&in_own_cluster)
    }

    /// Splits the condition `joined` into the part that gossip will satisfy, and the rest.
    fn join_conditions(&self, NewNode { node, contact }: NewNode) -> (Condition, Vec<Condition>) {
        let view = WorldView(&self.simulation.world);
        let Condition::EachRunning(parts) = Condition::joined(node, &self.plan.roster) else {
            unreachable!("`joined` has a part for each node");
        };
        let running = parts.into_iter().filter(|&(peer, _)| view.is_up(peer));
        let (in_own_cluster, unrelated): (_, Vec<_>) = running.partition(|&(peer, _)| {
            if peer == node {
                // This part requires `cluster_state:ok`.
                return view.state_ok(contact) == Some(true);
            }
            let is_known = view.id(peer).is_some_and(|id| view.find(contact, id).is_some());
            peer == contact || is_known
        });
        (
            Condition::EachRunning(in_own_cluster),
            unrelated.into_iter().map(|(_, part)| part).collect(),
        )
    }

    fn holds(&self, condition: &Condition) -> bool {
        WatchedCondition::new(self.plan, condition).holds(&WorldView(&self.simulation.world))
    }

    /// Prints a note if a command is about to show the cluster's health before a recent fault has
    /// been detected.
    pub(crate) fn note_before_command(&mut self, cli: &RedisCli) -> RunResult {
        // A node that has joined must not count as new again if this command removes it.
        let mut added = std::mem::take(&mut self.recent_changes.added);
        added.retain(|&new| self.is_joining(new));
        self.recent_changes.added = added;

        let is_first = self.recent_changes.fault.as_ref().is_some_and(|fault| !fault.is_noted);
        if !is_first
            || !self.sink.reads()
            || !is_cluster_command(cli, &["info", "nodes", "slots", "shards"])
        {
            return Ok(());
        }
        let Some(note) = self.undetected_fault_note() else { return Ok(()) };

        if let Some(fault) = &mut self.recent_changes.fault {
            fault.is_noted = true;
        }
        self.emit_note(&note)
    }

    /// Called after a redis-cli process exits. If the command failed, prints the `join` note, which
    /// says that a node had not finished joining the cluster.
    pub(crate) fn note_after_command(
        &mut self,
        cli: &RedisCli,
        has_failed: bool,
        join: Option<String>,
    ) -> RunResult {
        if has_failed {
            return join.map_or(Ok(()), |note| self.emit_note(&note));
        }
        if cli.cluster_command() == Some("del-node")
            || is_cluster_command(cli, &["forget", "reset"])
        {
            self.recent_changes.added.clear();
        }
        self.recent_changes.added.extend(self.node_added_by(cli));
        Ok(())
    }

    pub(super) fn emit_note(&mut self, note: &str) -> RunResult {
        self.emit(RecordEvent::Note(format!("note: {note}.")))
    }
}

fn is_cut(fault: &Fault) -> bool {
    matches!(fault, Fault::Partition(_) | Fault::Cut(_))
}

fn is_cluster_command(cli: &RedisCli, subcommands: &[&str]) -> bool {
    let [name, subcommand, ..] = cli.command() else { return false };
    name.eq_ignore_ascii_case("cluster")
        && subcommands.iter().any(|wanted| subcommand.eq_ignore_ascii_case(wanted))
}
