//! The released `sim_engine::cluster`, which is frozen. New code uses `redis_cluster_sim::Cluster`.
//! That type needs the runner, so this crate cannot re-export it.

use std::cell::{Ref, RefCell};
use std::rc::Rc;

use crate::admin::tools::{Invocation, Status, TextSource};
use crate::codec::split_args;
use crate::network::NodeNo;
use crate::stage::Stage;
use crate::world::{BudgetSpent, Fault, FaultError, Setup, View};
use sim_node::config::{Config, ConfigError};
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// The port of the first master. Ports are assigned consecutively: first to the masters, then to
/// the first replica of each master, then to the second replica of each master, and so on.
const FIRST_PORT: u16 = 7_000;
/// The virtual time limit for cluster startup and for a `redis-cli` invocation.
const TIME_LIMIT: Span = Span::secs(600);

/// A simulated cluster whose nodes listen on 127.0.0.1, starting at port 7000.
#[derive(Debug)]
pub struct Cluster {
    stage: Stage,
    view: Rc<RefCell<View>>,
}

/// A builder for a [`Cluster`].
#[derive(Debug, Clone)]
#[must_use]
pub struct ClusterBuilder {
    seed: Seed,
    masters: u16,
    replicas: u16,
    settings: Vec<(String, String)>,
}

/// An error from a [`Cluster`] operation.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ClusterError {
    #[error(transparent)]
    Setting(#[from] ConfigError),
    #[error("no node listens on port {0}")]
    NoNode(u16),
    #[error(transparent)]
    Fault(#[from] FaultError),
    #[error("timed out after {0}")]
    TooLate(Span),
    #[error("redis-cli did not finish: {0}")]
    Tool(String),
    #[error(transparent)]
    Stopped(#[from] BudgetSpent),
}

impl Cluster {
    pub fn build(seed: Seed) -> ClusterBuilder {
        ClusterBuilder { seed, masters: 3, replicas: 0, settings: Vec::new() }
    }

    pub fn at(&self, port: u16) -> Result<NodeNo, ClusterError> {
        let nodes = (0..self.stage.world.node_count() as u32).map(NodeNo);
        let mut nodes = nodes.filter(|&node| self.stage.world.address(node).port() == port);
        nodes.next().ok_or(ClusterError::NoNode(port))
    }

    pub fn apply(&mut self, fault: Fault) -> Result<(), ClusterError> {
        Ok(self.stage.world.apply(&fault)?)
    }

    pub fn run_for(&mut self, time: Span) -> Result<(), ClusterError> {
        Ok(self.stage.run_until(self.stage.now() + time)?)
    }

    pub fn run_until(
        &mut self,
        timeout: Span,
        condition: impl Fn(&View) -> bool,
    ) -> Result<Span, ClusterError> {
        let (start, view) = (self.stage.now(), Rc::clone(&self.view));
        if !self.stage.run_until_condition(start + timeout, |_| condition(&view.borrow()))? {
            return Err(ClusterError::TooLate(timeout));
        }
        Ok(self.stage.now().since(start))
    }

    pub fn redis_cli(&mut self, arguments: &str) -> Result<String, ClusterError> {
        let unbalanced = || ClusterError::Tool("unbalanced quotes in its arguments".to_owned());
        let words = split_args(arguments.as_bytes()).ok_or_else(unbalanced)?;
        let words = words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();

        let Stage { world, tools, .. } = &mut self.stage;
        let tool = tools.start(world, Invocation { words, ..Invocation::default() });
        let limit = world.now() + TIME_LIMIT;
        self.stage
            .run_until_condition(limit, |stage| stage.tools.status(tool) != Status::Running)?;

        let Stage { world, tools, .. } = &mut self.stage;
        let status = tools.status(tool);
        let printed = tools.printed(tool, |printed| {
            let seen = printed.iter().filter(|piece| piece.source != TextSource::Typed);
            seen.flat_map(|piece| piece.text.iter().copied()).collect::<Vec<u8>>()
        });
        tools.forget(world, tool);
        match status {
            Status::Ended(_) => Ok(String::from_utf8_lossy(&printed).into_owned()),
            Status::Stuck(why) => Err(ClusterError::Tool(why.to_string())),
            Status::Asks { question } => {
                Err(ClusterError::Tool(format!("waiting for input at the prompt `{question}`")))
            }
            Status::Running | Status::Interrupted => Err(ClusterError::TooLate(TIME_LIMIT)),
        }
    }

    #[must_use]
    pub fn view(&self) -> Ref<'_, View> {
        self.view.borrow()
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.stage.now()
    }

    pub fn stage(&mut self) -> &mut Stage {
        &mut self.stage
    }
}

impl ClusterBuilder {
    pub fn masters(self, masters: u16) -> ClusterBuilder {
        ClusterBuilder { masters, ..self }
    }

    pub fn replicas(self, replicas: u16) -> ClusterBuilder {
        ClusterBuilder { replicas, ..self }
    }

    pub fn node_timeout(self, timeout: Span) -> ClusterBuilder {
        self.set("cluster-node-timeout", &timeout.as_millis().to_string())
    }

    pub fn set(mut self, directive: &str, value: &str) -> ClusterBuilder {
        self.settings.push((directive.to_owned(), value.to_owned()));
        self
    }

    pub fn start(self) -> Result<Cluster, ClusterError> {
        let mut config = Config { port: FIRST_PORT, ..Config::default() };
        for (directive, value) in &self.settings {
            config.set(directive, value)?;
        }
        let setup = Setup::cluster(self.seed, self.masters, self.replicas, &config);
        let mut stage = Stage::new(setup);
        let view = Rc::new(RefCell::new(View::default()));
        stage.world.observe(Box::new(Rc::clone(&view)));

        let is_quiescent = stage.run_until_quiescent(stage.now() + TIME_LIMIT)?;
        if !is_quiescent || !view.borrow().serves_all_slots() {
            return Err(ClusterError::TooLate(TIME_LIMIT));
        }
        Ok(Cluster { stage, view })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster() -> Cluster {
        Cluster::build(Seed(7)).replicas(1).node_timeout(Span::secs(2)).start().unwrap()
    }

    #[test]
    fn unmet_condition_times_out() {
        let mut cluster = cluster();
        let (begun, master) = (cluster.now(), cluster.at(7_000).unwrap());
        let never = cluster.run_until(Span::secs(5), |view| view.has_failed(master));
        assert_eq!(never, Err(ClusterError::TooLate(Span::secs(5))));
        assert_eq!(cluster.now(), begun + Span::secs(5));
        assert_eq!(cluster.at(7_006), Err(ClusterError::NoNode(7_006)));
    }

    #[test]
    fn killed_master_goes_through_pfail_fail_and_failover() {
        let mut cluster = cluster();
        let (master, replica) = (cluster.at(7_000).unwrap(), cluster.at(7_003).unwrap());
        cluster.apply(Fault::Kill(master)).unwrap();
        assert!(cluster.apply(Fault::Kill(master)).is_err());
        let minute = Span::secs(60);
        let suspected = cluster.run_until(minute, |view| view.is_suspected(master)).unwrap();
        assert!(suspected > Span::secs(1) && !cluster.view().has_failed(master));
        assert!(!cluster.view().serves_all_slots());
        cluster.run_until(minute, |view| view.has_failed(master)).unwrap();
        assert!(!cluster.view().is_master(replica));
        cluster.run_until(minute, View::serves_all_slots).unwrap();
        assert!(cluster.view().is_master(replica));
    }

    #[test]
    fn invalid_settings_and_cli_arguments_are_errors() {
        assert!(Cluster::build(Seed(1)).set("cluster-node-timeout", "soon").start().is_err());
        let mut cluster = cluster();
        assert!(cluster.redis_cli("-p 7000 get 'key").is_err());
        assert_eq!(cluster.redis_cli("-p 7000 -c set key value").unwrap(), "OK\n");
        assert!(cluster.redis_cli("--scan").is_err());
    }
}
