//! A cluster in a few lines of Rust: build it, break something, and see what happens when.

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

/// The port of the first master. The others follow, then the replicas: the first of each master, the second, …
const FIRST_PORT: u16 = 7_000;
/// A cluster that has not settled after this time never will.
const PATIENCE: Span = Span::secs(600);

/// A cluster of virtual nodes, at 127.0.0.1 on ports from 7000 on.
///
/// ```
/// # use sim_engine::{cluster::Cluster, world::Fault};
/// # use sim_store::{rng::Seed, time::Span};
///
/// let mut cluster = Cluster::build(Seed(1)).masters(3).replicas(1).start()?;
/// let (master, replica) = (cluster.at(7000)?, cluster.at(7003)?);
/// cluster.apply(Fault::Kill(master))?;
/// let took = cluster.run_until(Span::secs(60), |view| view.is_master(replica))?;
/// assert!(took > Span::secs(15), "the node timeout");
/// assert!(cluster.redis_cli("-p 7003 cluster info")?.contains("cluster_state:ok"));
/// # Ok::<(), sim_engine::cluster::ClusterError>(())
/// ```
#[derive(Debug)]
pub struct Cluster {
    stage: Stage,
    view: Rc<RefCell<View>>,
}

/// How a [`Cluster`] is to be.
#[derive(Debug, Clone)]
#[must_use]
pub struct ClusterBuilder {
    seed: Seed,
    masters: u16,
    replicas: u16,
    settings: Vec<(String, String)>,
}

/// Why something could not be done with a [`Cluster`].
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum ClusterError {
    /// A directive of redis.conf is wrong.
    #[error(transparent)]
    Setting(#[from] ConfigError),
    /// No node has this port.
    #[error("no node has port {0}")]
    NoNode(u16),
    /// A fault is not possible now.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// What was waited for did not come.
    #[error("it was not so within {0}")]
    TooLate(Span),
    /// redis-cli has not ended by itself.
    #[error("redis-cli did not end: {0}")]
    Tool(String),
    /// The run was stopped.
    #[error(transparent)]
    Stopped(#[from] BudgetSpent),
}

impl Cluster {
    /// Begins to describe a cluster: three masters without replicas, unless more is said. The seed decides everything
    /// that is left to chance.
    pub fn build(seed: Seed) -> ClusterBuilder {
        ClusterBuilder { seed, masters: 3, replicas: 0, settings: Vec::new() }
    }

    /// The node on a port.
    ///
    /// # Errors
    /// If there is none.
    pub fn at(&self, port: u16) -> Result<NodeNo, ClusterError> {
        let nodes = (0..self.stage.world.node_count() as u32).map(NodeNo);
        let mut nodes = nodes.filter(|&node| self.stage.world.address(node).port() == port);
        nodes.next().ok_or(ClusterError::NoNode(port))
    }

    /// Does something to processes, machines or the network.
    ///
    /// # Errors
    /// If that is not possible now, such as to kill a node that does not run.
    pub fn apply(&mut self, fault: Fault) -> Result<(), ClusterError> {
        Ok(self.stage.world.apply(&fault)?)
    }

    /// Lets time pass.
    ///
    /// # Errors
    /// If the run is stopped.
    pub fn run_for(&mut self, time: Span) -> Result<(), ClusterError> {
        Ok(self.stage.run_until(self.stage.now() + time)?)
    }

    /// Lets time pass until something is so. Says how long that took.
    ///
    /// # Errors
    /// If it was not so within the longest time.
    pub fn run_until(
        &mut self,
        longest: Span,
        is_so: impl Fn(&View) -> bool,
    ) -> Result<Span, ClusterError> {
        let (begun, view) = (self.stage.now(), Rc::clone(&self.view));
        match self.stage.run_until_so(begun + longest, |_| is_so(&view.borrow()))? {
            true => Ok(self.stage.now().since(begun)),
            false => Err(ClusterError::TooLate(longest)),
        }
    }

    /// What `redis-cli` prints with these arguments, such as `-p 7000 cluster nodes`. Time passes until it has ended.
    ///
    /// # Errors
    /// If it does not end by itself, or is used in a way that is not simulated.
    pub fn redis_cli(&mut self, arguments: &str) -> Result<String, ClusterError> {
        let unbalanced = || ClusterError::Tool("unbalanced quotes in its arguments".to_owned());
        let words = split_args(arguments.as_bytes()).ok_or_else(unbalanced)?;
        let words = words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
        let Stage { world, tools, .. } = &mut self.stage;
        let tool = tools.start(world, Invocation { words, ..Invocation::default() });
        let limit = world.now() + PATIENCE;
        self.stage.run_until_so(limit, |stage| stage.tools.status(tool) != Status::Running)?;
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
            Status::Asks { question } => Err(ClusterError::Tool(format!("it asks `{question}`"))),
            Status::Running | Status::Interrupted => Err(ClusterError::TooLate(PATIENCE)),
        }
    }

    /// What the nodes believe of each other now.
    #[must_use]
    pub fn view(&self) -> Ref<'_, View> {
        self.view.borrow()
    }

    /// The time since the processes were started.
    #[must_use]
    pub fn now(&self) -> Time {
        self.stage.now()
    }

    /// The nodes and all that acts on them, for what cannot be done here.
    pub fn stage(&mut self) -> &mut Stage {
        &mut self.stage
    }
}

impl ClusterBuilder {
    /// How many masters there are.
    pub fn masters(self, masters: u16) -> ClusterBuilder {
        ClusterBuilder { masters, ..self }
    }

    /// How many replicas each master has.
    pub fn replicas(self, replicas: u16) -> ClusterBuilder {
        ClusterBuilder { replicas, ..self }
    }

    /// `cluster-node-timeout`; 15 s if nothing is said.
    pub fn node_timeout(self, timeout: Span) -> ClusterBuilder {
        self.set("cluster-node-timeout", &timeout.as_millis().to_string())
    }

    /// A directive of redis.conf, for all nodes.
    pub fn set(mut self, directive: &str, value: &str) -> ClusterBuilder {
        self.settings.push((directive.to_owned(), value.to_owned()));
        self
    }

    /// Starts the nodes and waits until all slots are served and nothing more changes.
    ///
    /// # Errors
    /// If a directive is wrong, or the nodes never serve all slots.
    pub fn start(self) -> Result<Cluster, ClusterError> {
        let mut config = Config { port: FIRST_PORT, ..Config::default() };
        for (directive, value) in &self.settings {
            config.set(directive, value)?;
        }
        let setup = Setup::cluster(self.seed, self.masters, self.replicas, &config);
        let mut stage = Stage::new(setup);
        let view = Rc::new(RefCell::new(View::default()));
        stage.world.observe(Box::new(Rc::clone(&view)));
        match stage.run_until_rest(stage.now() + PATIENCE)? && view.borrow().serves_all_slots() {
            true => Ok(Cluster { stage, view }),
            false => Err(ClusterError::TooLate(PATIENCE)),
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
    fn what_was_waited_for_in_vain_is_an_error() {
        let mut cluster = cluster();
        let (begun, master) = (cluster.now(), cluster.at(7_000).unwrap());
        let never = cluster.run_until(Span::secs(5), |view| view.has_failed(master));
        assert_eq!(never, Err(ClusterError::TooLate(Span::secs(5))));
        assert_eq!(cluster.now(), begun + Span::secs(5));
        assert_eq!(cluster.at(7_006), Err(ClusterError::NoNode(7_006)));
    }

    #[test]
    fn nodes_fail_in_the_order_of_the_protocol() {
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
    fn a_wrong_setting_and_a_tool_that_asks_are_errors() {
        assert!(Cluster::build(Seed(1)).set("cluster-node-timeout", "soon").start().is_err());
        let mut cluster = cluster();
        assert!(cluster.redis_cli("-p 7000 get 'key").is_err());
        assert_eq!(cluster.redis_cli("-p 7000 -c set key value").unwrap(), "OK\n");
        assert!(cluster.redis_cli("--scan").is_err());
    }
}
