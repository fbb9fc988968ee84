//! Continues a simulation in place, which is much faster than a replay of its script.

use sim_core::{Seed, Span};
use sim_engine::redis_cli::{CliStatus, Invocation};
use sim_engine::{Fault, NodeNo, Simulation, World};
use sim_runner::WorldView;
use sim_runner::interpreter::{ClusterView, KeyValue};
use sim_scenario::plan::Plan;
use sim_scenario::units::duration;

pub struct LiveRun {
    stage: Simulation,
    nodes: Vec<NodeNo>,
    /// The number of steps that have been executed.
    pub position: usize,
}

impl Clone for LiveRun {
    fn clone(&self) -> Self {
        let simulation = Simulation::from_world(self.stage.world.clone(), Seed(1));
        LiveRun { stage: simulation, nodes: self.nodes.clone(), position: self.position }
    }
}

/// Expands `{FIRST..LAST}` as a shell does.
fn expand(word: String) -> Vec<String> {
    let range = word.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')?.split_once(".."));
    let Some((first, last)) = range else { return vec![word] };
    (first.parse::<u16>().unwrap()..=last.parse().unwrap()).map(|slot| slot.to_string()).collect()
}

impl LiveRun {
    pub fn new(plan: &Plan, world: World, position: usize) -> Self {
        let simulation = Simulation::from_world(world, Seed(1));
        LiveRun { stage: simulation, nodes: plan.roster.all().collect(), position }
    }

    /// Executes a step and returns its output, or `None` if it needs the scenario interpreter.
    pub fn execute(&mut self, step: &str) -> Option<String> {
        match step.split_once(' ')? {
            ("note", _) => {}
            ("wait", time) => self.wait(duration(time).ok()?),
            ("sleep", seconds) => self.wait(Span::secs(seconds.parse().ok()?)),
            ("start", port) => {
                let node = self.node(port.parse().ok()?);
                self.stage.world.apply(&Fault::Start(node)).ok()?;
                self.wait(Span::millis(20));
            }
            ("redis-cli", arguments) => return self.redis_cli(arguments),
            _ => return None,
        }
        Some(String::new())
    }

    fn wait(&mut self, time: Span) {
        self.stage.run_until(self.stage.now() + time).unwrap();
    }

    fn redis_cli(&mut self, arguments: &str) -> Option<String> {
        let args = shlex::split(arguments)?.into_iter().flat_map(expand).collect();
        let mut invocation = Invocation { args, ..Invocation::default() };
        invocation.shell.stdout_is_terminal = true;

        let simulation = &mut self.stage;
        let tool = simulation.cli.start(&mut simulation.world, invocation);
        let deadline = simulation.now() + Span::secs(600);
        simulation
            .run_until_condition(deadline, |simulation| {
                simulation.cli.status(tool) != CliStatus::Running
            })
            .unwrap();
        let CliStatus::Exited(_) = simulation.cli.status(tool) else { return None };

        let output = simulation.cli.with_output(tool, |pieces| {
            pieces.iter().map(|piece| String::from_utf8_lossy(&piece.text)).collect::<String>()
        });
        simulation.cli.forget(&mut simulation.world, tool);
        Some(output)
    }

    fn node(&self, port: u16) -> NodeNo {
        *self.nodes.iter().find(|node| self.stage.world.address(**node).port() == port).unwrap()
    }

    /// Returns the CLUSTER NODES of a running node.
    pub fn listing(&self, port: u16) -> Option<String> {
        let world = &self.stage.world;
        Some(world.node(self.node(port))?.cluster()?.nodes_text(world.ids()))
    }

    pub fn nodes_conf(&self, port: u16) -> String {
        self.stage.world.nodes_conf(self.node(port)).unwrap_or_default()
    }

    pub fn value(&self, port: u16, key: &str) -> u8 {
        match WorldView(&self.stage.world).key(self.node(port), key) {
            Some(KeyValue::String(digits)) => digits[0] - b'0',
            _ => 0,
        }
    }
}
