//! What is done to processes and to the network.

use crate::real::RealError;
use crate::verify::script::{Outcome, RealRun, TimerAction};
use crate::verify::sightings::Deed;
use sim_engine::network::NodeNo;
use sim_engine::world::Fault;
use sim_engine::world::schedule::{Flap, Turns, swizzle};
use sim_runner::runner::record::Ending;
use sim_scenario::step::{Pattern, ProcessAction};
use sim_store::rng::Purpose;

impl RealRun<'_, '_> {
    pub(super) fn process(&mut self, action: ProcessAction, nodes: &[NodeNo]) -> Outcome {
        match action {
            ProcessAction::Start | ProcessAction::Restart => {
                for &node in nodes {
                    if action == ProcessAction::Restart && self.cluster.server(node).is_running() {
                        self.apply(&Fault::Terminate(node))?;
                        if self.cluster.server(node).is_paused() {
                            self.apply(&Fault::Resume(node))?;
                        }
                    }
                    self.must_end(node)?;
                    self.apply(&Fault::Start(node))?;
                }
                nodes.iter().try_for_each(|&node| self.must_start(node))
            }
            _ => {
                let faults: Vec<Fault> =
                    nodes.iter().filter_map(|&node| action.fault(node)).collect();
                faults.iter().try_for_each(|fault| self.apply(fault))?;
                let ends = action == ProcessAction::Stop;
                nodes.iter().filter(|_| ends).try_for_each(|&node| self.must_end(node))
            }
        }
    }

    pub(super) fn must_end(&mut self, node: NodeNo) -> Outcome {
        if !self.cluster.server(node).is_paused() {
            self.cluster.server(node).wait_until_ended()?;
        }
        self.cluster.close_ports_of_the_dead();
        Ok(())
    }

    pub(super) fn must_start(&mut self, node: NodeNo) -> Outcome {
        match self.cluster.wait_until_ready(node) {
            Err(RealError::Died { last }) => {
                let message = format!("node {} did not start", self.plan.name(node));
                self.fail(Ending::Impossible, message, last.last().cloned().unwrap_or_default())
            }
            other => Ok(other?),
        }
    }

    pub(super) fn apply(&mut self, fault: &Fault) -> Outcome {
        let running = |run: &mut Self, node| run.cluster.server(node).is_running();
        let name = |run: &Self, node| run.plan.name(node);
        match *fault {
            Fault::Start(node) if running(self, node) => {
                let message = format!("node {} runs already", name(self, node));
                return self.fail(Ending::Impossible, message, "it cannot be started");
            }
            Fault::Kill(node)
            | Fault::Crash(node)
            | Fault::Terminate(node)
            | Fault::Pause(node)
                if !running(self, node) =>
            {
                let message = format!("node {} does not run", name(self, node));
                return self.fail(Ending::Impossible, message, "there is no process");
            }
            _ => {}
        }
        self.watch.add(match *fault {
            Fault::Start(node) => Deed::Started(node),
            Fault::Crash(node) => Deed::Crashed(node),
            _ => Deed::Fault(fault.clone()),
        });
        Ok(self.cluster.apply(fault)?)
    }

    /// Ends a fault that lasts for some time. What a step has ended before is well.
    pub(super) fn undo(&mut self, fault: &Fault) -> Outcome {
        match *fault {
            Fault::Start(node) => {
                if self.cluster.server(node).is_running() {
                    // It is still ending.
                    self.must_end(node)?;
                }
                self.apply(fault)?;
                self.must_start(node)
            }
            Fault::Resume(node) if !self.cluster.server(node).is_paused() => Ok(()),
            _ => self.apply(fault),
        }
    }

    pub(super) fn go_through(&mut self, number: u64, pattern: &Pattern) -> Outcome {
        let ground =
            sim_engine::world::schedule::Ground { begin: self.now(), ..self.cluster.ground() };
        let (turns, end) = match pattern {
            Pattern::Flap { groups, every, lasts } => {
                let flap = Flap::new(&ground, groups, *every, *lasts);
                (flap.ok().map(Turns::from), ground.begin + *lasts)
            }
            Pattern::Swizzle { nodes, every } => {
                let schedule = swizzle(&ground, nodes, *every, &mut self.lots);
                let last = schedule.iter().next_back().map_or(ground.begin, |(at, _)| *at);
                (Some(schedule.into()), last)
            }
            Pattern::Random(partitions) => {
                let subject = |node: NodeNo| number << 32 | u64::from(node.0);
                let draws = |node| self.seed.small_stream(Purpose::Schedule, subject(node), 0);
                (partitions.storm(&ground, draws).ok().map(Turns::from), partitions.until)
            }
        };
        if let Some(turns) = turns
            && let Some(due) = turns.due()
        {
            self.timers.push((due, TimerAction::Pattern(Box::new(turns))));
        }
        self.pass_until(end)
    }
}
