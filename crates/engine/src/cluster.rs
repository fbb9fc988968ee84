//! A high-level API for building a simulated cluster, injecting faults and waiting for conditions.

#![warn(missing_docs)]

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
///
/// ```
/// # use sim_engine::{cluster::Cluster, world::Fault};
/// # use sim_store::{rng::Seed, time::Span};
///
/// let mut cluster = Cluster::build(Seed(1)).masters(3).replicas(1).start()?;
/// let (master, replica) = (cluster.at(7000)?, cluster.at(7003)?);
/// cluster.apply(Fault::Kill(master))?;
/// let took = cluster.run_until(Span::secs(60), |view| view.is_master(replica))?;
/// assert!(took > Span::secs(15), "failover should wait for the node timeout");
/// assert!(cluster.redis_cli("-p 7003 cluster info")?.contains("cluster_state:ok"));
/// # Ok::<(), sim_engine::cluster::ClusterError>(())
/// ```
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
    /// A redis.conf directive is invalid.
    #[error(transparent)]
    Setting(#[from] ConfigError),
    /// No node listens on this port.
    #[error("no node listens on port {0}")]
    NoNode(u16),
    /// The fault cannot be applied in the current state.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// The condition did not become true within the time limit.
    #[error("timed out after {0}")]
    TooLate(Span),
    /// `redis-cli` could not run to completion.
    #[error("redis-cli did not finish: {0}")]
    Tool(String),
    /// The simulation exhausted its budget.
    #[error(transparent)]
    Stopped(#[from] BudgetSpent),
}

impl Cluster {
    /// Returns a builder for a cluster, which defaults to three masters and no replicas. The seed
    /// determines every random choice in the simulation.
    pub fn build(seed: Seed) -> ClusterBuilder {
        ClusterBuilder { seed, masters: 3, replicas: 0, settings: Vec::new() }
    }

    /// Returns the node that listens on `port`.
    ///
    /// # Errors
    /// Returns an error if no node has that port.
    pub fn at(&self, port: u16) -> Result<NodeNo, ClusterError> {
        let nodes = (0..self.stage.world.node_count() as u32).map(NodeNo);
        let mut nodes = nodes.filter(|&node| self.stage.world.address(node).port() == port);
        nodes.next().ok_or(ClusterError::NoNode(port))
    }

    /// Applies a process, machine or network fault.
    ///
    /// # Errors
    /// Returns an error if the fault is not applicable, such as killing a node that is not running.
    pub fn apply(&mut self, fault: Fault) -> Result<(), ClusterError> {
        Ok(self.stage.world.apply(&fault)?)
    }

    /// Advances virtual time by the given duration.
    ///
    /// # Errors
    /// Returns an error if the simulation exhausts its budget.
    pub fn run_for(&mut self, time: Span) -> Result<(), ClusterError> {
        Ok(self.stage.run_until(self.stage.now() + time)?)
    }

    /// Runs until a condition holds and returns the elapsed virtual time.
    ///
    /// # Errors
    /// Returns an error if the condition does not hold within the time limit.
    pub fn run_until(
        &mut self,
        timeout: Span,
        condition: impl Fn(&View) -> bool,
    ) -> Result<Span, ClusterError> {
        let (start, view) = (self.stage.now(), Rc::clone(&self.view));
        match self.stage.run_until_condition(start + timeout, |_| condition(&view.borrow()))? {
            true => Ok(self.stage.now().since(start)),
            false => Err(ClusterError::TooLate(timeout)),
        }
    }

    /// Runs `redis-cli` to completion with the given arguments, such as `-p 7000 cluster nodes`,
    /// and returns its output.
    ///
    /// # Errors
    /// Returns an error if `redis-cli` times out, prompts for input or needs a feature that is not
    /// simulated.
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
            let seen = printed.iter().filter(|it| it.source != TextSource::Typed);
            seen.flat_map(|it| it.text.iter().copied()).collect::<Vec<u8>>()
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

    /// Returns the nodes' current views of the cluster.
    #[must_use]
    pub fn view(&self) -> Ref<'_, View> {
        self.view.borrow()
    }

    /// Returns the virtual time since the nodes were started.
    #[must_use]
    pub fn now(&self) -> Time {
        self.stage.now()
    }

    /// Returns the underlying [`Stage`], for operations that this API does not cover.
    pub fn stage(&mut self) -> &mut Stage {
        &mut self.stage
    }
}

impl ClusterBuilder {
    /// Sets the number of masters.
    pub fn masters(self, masters: u16) -> ClusterBuilder {
        ClusterBuilder { masters, ..self }
    }

    /// Sets the number of replicas per master.
    pub fn replicas(self, replicas: u16) -> ClusterBuilder {
        ClusterBuilder { replicas, ..self }
    }

    /// Sets `cluster-node-timeout`. The default is 15 seconds.
    pub fn node_timeout(self, timeout: Span) -> ClusterBuilder {
        self.set("cluster-node-timeout", &timeout.as_millis().to_string())
    }

    /// Sets a redis.conf directive on every node.
    pub fn set(mut self, directive: &str, value: &str) -> ClusterBuilder {
        self.settings.push((directive.to_owned(), value.to_owned()));
        self
    }

    /// Starts the nodes and waits until the cluster is quiescent and serves all slots.
    ///
    /// # Errors
    /// Returns an error if a directive is invalid or the cluster never serves all slots.
    pub fn start(self) -> Result<Cluster, ClusterError> {
        let mut config = Config { port: FIRST_PORT, ..Config::default() };
        for (directive, value) in &self.settings {
            config.set(directive, value)?;
        }
        let setup = Setup::cluster(self.seed, self.masters, self.replicas, &config);
        let mut stage = Stage::new(setup);
        let view = Rc::new(RefCell::new(View::default()));
        stage.world.observe(Box::new(Rc::clone(&view)));
        match stage.run_until_quiescent(stage.now() + TIME_LIMIT)?
            && view.borrow().serves_all_slots()
        {
            true => Ok(Cluster { stage, view }),
            false => Err(ClusterError::TooLate(TIME_LIMIT)),
        }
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
