//! Prints notes about results that are correct but may surprise new users. These usually occur when
//! a script does not wait for the cluster to react.
//!
//! Notes never modify the `World`, so they do not affect the run or its fingerprint.

use crate::runner::RunResult;
use crate::runner::interpreter::{Backend, ClusterView, WatchedCondition, reasons};
use crate::runner::record::RecordEvent;
use crate::runner::simulator::Runner;
use crate::runner::simulator::view::WorldView;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{ProcessAction, RedisCli, Step};
use sim_scenario::units::human;
use sim_store::time::{Span, Time};

/// Recent steps whose effects take time to propagate.
#[derive(Debug, Default)]
pub(crate) struct RecentChanges {
    /// The most recent fault. Cleared when the script starts or resumes a node.
    fault: Option<RecentFault>,
    /// The nodes that `add-node` or CLUSTER MEET has introduced since the last fault.
    added: Vec<NodeNo>,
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
    pub(crate) fn track(&mut self, step: &PlannedStep) {
        use ProcessAction::{Restart, Resume, Start};
        let victim = match &step.step {
            Step::Process(Start | Restart | Resume, _) => {
                // A recovery supersedes the last fault.
                self.recent.fault = None;
                return;
            }
            Step::Process(_, nodes) => nodes.first().copied(),
            // A partition is tracked too, but has no single victim.
            Step::Disturb(faults) if faults.iter().any(is_cut) => None,
            _ => return,
        };
        self.recent.added.clear();

        // A temporary fault (one with `for`) may be intended to end before the cluster detects it.
        if step.lasts.is_some() {
            self.recent.fault = None;
            return;
        }
        self.recent.fault = Some(RecentFault {
            step: step.text.clone(),
            at: self.stage.now(),
            victim,
            is_noted: false,
        });
    }

    /// Describes the last fault if it is undetected because the node timeout has not elapsed.
    pub(crate) fn describe_undetected_fault(&self) -> Option<String> {
        let fault = self.recent.fault.as_ref()?;
        let elapsed = self.stage.now().elapsed_since(fault.at);
        let timeout = self.stage.node_timeout();
        let view = WorldView(&self.stage.world);
        if elapsed >= timeout || reasons::undetected(self.plan, &view).is_none() {
            return None;
        }

        let time_passed = if elapsed == Span::ZERO {
            "no time has passed".to_owned()
        } else {
            format!("only {} have passed", human(elapsed))
        };
        Some(format!(
            "no node has detected `{}` yet: {time_passed}, and cluster-node-timeout is {}",
            fault.step,
            human(timeout)
        ))
    }

    /// Returns a note that describes an undetected fault, and how to wait for its detection.
    fn undetected_fault(&self) -> Option<String> {
        let description = self.describe_undetected_fault()?;
        let victim = self.recent.fault.as_ref()?.victim;
        let until = victim.map(|node| format!("`wait until {} is fail` or ", self.plan.name(node)));
        Some(format!(
            "{description}. To see the failure, add {}`wait {}` after it",
            until.unwrap_or_default(),
            human(self.stage.node_timeout().times(2)),
        ))
    }

    /// Returns a note if a `--cluster` command is about to run before a new node has finished
    /// joining.
    pub(crate) fn unfinished_join(&self, cli: &RedisCli) -> Option<String> {
        if self.recent.added.is_empty() || !cli.is_cluster_manager() {
            return None;
        }

        let &node = self.recent.added.iter().find(|&&node| !self.has_joined(node))?;
        let name = self.plan.name(node);
        Some(format!(
            "{name} had not finished joining when redis-cli started: gossip needs a few seconds to spread a new \
             node. Add `wait until {name} joined` before this step"
        ))
    }

    /// Returns the nodes that a command may have just added, meaning those that it names by port
    /// and that have no slots.
    fn slotless_nodes_in(&self, cli: &RedisCli) -> Vec<NodeNo> {
        let view = WorldView(&self.stage.world);
        let mut nodes = Vec::new();
        for node in self.plan.roster.members() {
            let port = view.address(node).port().to_string();
            let is_named = cli.words.iter().any(|word| word.rsplit(':').next() == Some(&port));
            if is_named && view.myself(node).is_some_and(|myself| myself.slot_count == 0) {
                nodes.push(node);
            }
        }
        nodes
    }

    fn has_joined(&self, node: NodeNo) -> bool {
        let joined = Condition::joined(node, &self.plan.roster);
        WatchedCondition::new(self.plan, &joined).holds(&WorldView(&self.stage.world))
    }

    /// Prints a note if a command is about to show the cluster's health before a recent fault has
    /// been detected.
    pub(crate) fn note_before(&mut self, cli: &RedisCli) -> RunResult {
        let is_first = self.recent.fault.as_ref().is_some_and(|fault| !fault.is_noted);
        if !is_first
            || !self.sink.reads()
            || !is_cluster_command(cli, &["info", "nodes", "slots", "shards"])
        {
            return Ok(());
        }
        let Some(note) = self.undetected_fault() else { return Ok(()) };

        if let Some(fault) = &mut self.recent.fault {
            fault.is_noted = true;
        }
        self.emit_note(&note)
    }

    /// Called after a redis-cli process exits. If the command failed, prints the `join` note, which
    /// says that a node had not finished joining the cluster.
    pub(crate) fn note_after(
        &mut self,
        cli: &RedisCli,
        has_failed: bool,
        join: Option<String>,
    ) -> RunResult {
        if has_failed {
            return join.map_or(Ok(()), |note| self.emit_note(&note));
        }
        if cli.cluster_command() == Some("add-node") || is_cluster_command(cli, &["meet"]) {
            self.recent.added.extend(self.slotless_nodes_in(cli));
        }
        Ok(())
    }

    fn emit_note(&mut self, note: &str) -> RunResult {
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
