//! A simulated cluster that a Rust program drives.

use sim_runner::warnings::RunPurpose;
use std::cell::{Ref, RefCell};
use std::fmt;
use std::rc::Rc;

use crate::api::arguments::check_fault;
use crate::api::builder::ClusterBuilder;
use crate::api::error::{ClusterError, Error, ErrorKind, Result};
use crate::api::scenario::{check_warnings, error_with_cause};
use crate::api::workload::WorkloadReport;
use sim_core::text::split_args;
use sim_core::{Args, Reply, SLOTS, Seed, Slot, Span, Time, args};
use sim_engine::redis_cli::{CliStatus, Invocation, TextSource};
use sim_engine::{
    Fault, FaultError, NodeNo, Observer, Simulation, Site, View, World, served_ignoring_pauses,
};
use sim_node::Bus;
use sim_runner::interpreter::{NoReply, RedirectPolicy};
use sim_runner::report::StableOutput;
use sim_runner::{Halt, OpenRun};
use sim_scenario::diagnostic::one_line;
use sim_scenario::plan::continuation::TIME_MAX;
use sim_scenario::plan::{Plan, PlannedStep};

/// The virtual time limit for cluster startup, a step and a `redis-cli` invocation.
pub(super) const TIME_LIMIT: Span = Span::secs(600);
/// The virtual time limit for the reply to a command.
const REPLY_LIMIT: Span = Span::secs(60);

/// A simulated cluster. The [crate documentation](crate) has a complete test.
///
/// The nodes listen on 127.0.0.1 and are identified by their ports. The masters come first, then
/// the first replica of each master, and so on. With three masters and one replica each:
///
/// | master | replica | slots | a key in these slots |
/// |---|---|---|---|
/// | 7000 | 7003 | 0-5460 | `bar` |
/// | 7001 | 7004 | 5461-10922 | `c` |
/// | 7002 | 7005 | 10923-16383 | `foo` |
///
/// Virtual time advances only while a method waits or runs a command. A fault takes effect at once,
/// but the other nodes detect it only after the node timeout.
///
/// The common operations have their own methods, and [`step`](Cluster::step) executes any step of a
/// scenario. The two can be mixed.
pub struct Cluster {
    run: OpenRun,
    view: Rc<RefCell<View>>,
    stable_output: Rc<RefCell<StableOutput>>,
}

/// # Starting
impl Cluster {
    /// Returns a builder for a cluster, which defaults to three masters and no replicas. The seed
    /// determines every random choice in the simulation.
    pub fn build(seed: Seed) -> ClusterBuilder {
        ClusterBuilder::new(seed)
    }

    /// Runs the script of a [loaded](crate::load) scenario, and returns the cluster in its final
    /// state. Workloads and scheduled steps continue.
    ///
    /// # Errors
    /// Returns an error if a step fails, or if the scenario has warnings and sets
    /// `test.deny-warnings = true`.
    pub fn from_plan(plan: &Plan) -> Result<Cluster> {
        let mut cluster = Cluster::new(plan.clone())?;
        cluster.run.run_script().map_err(|halt| error_with_cause(plan, halt))?;
        check_warnings(plan, RunPurpose::Inspection, cluster.run.warnings())?;
        Ok(cluster)
    }

    fn new(plan: Plan) -> Result<Cluster> {
        let view = Rc::new(RefCell::new(View::default()));
        let stable_output = Rc::new(RefCell::new(StableOutput::new(&plan)));
        let observers: Vec<Box<dyn Observer>> =
            vec![Box::new(Rc::clone(&view)), Box::new(Rc::clone(&stable_output))];

        let source = plan.source.clone();
        let run = OpenRun::new(plan, observers).map_err(|halt| Error::from_halt(halt, &source))?;
        Ok(Cluster { run, view, stable_output })
    }

    pub(super) fn start_quiescent(plan: Plan) -> Result<Cluster, ClusterError> {
        let nodes = plan.nodes.len();
        let mut cluster =
            Cluster::new(plan).map_err(|error| ClusterError::invalid("nodes", nodes, error))?;

        if cluster.run.plan().initial_cluster.is_some() {
            let is_quiescent = cluster.stage().run_until_quiescent(Time::ZERO + TIME_LIMIT)?;
            // A cluster has started even if a setting makes it refuse writes.
            if !is_quiescent || served_ignoring_pauses(&cluster.view()).len() < SLOTS {
                return Err(ClusterError::TooLate(TIME_LIMIT));
            }
        }
        cluster.run.run_script().map_err(|halt| cluster.scheduled_step_error(halt))?;
        Ok(cluster)
    }
}

/// # Faults
impl Cluster {
    /// Kills a node with SIGKILL. Its disk survives.
    ///
    /// # Errors
    /// Returns an error if the node does not exist or is not running.
    pub fn kill(&mut self, port: u16) -> Result<(), ClusterError> {
        self.apply(Fault::Kill(self.at(port)?))
    }

    /// Starts a node from its disk, stopping it first if it is running, and waits until it accepts
    /// clients.
    ///
    /// # Errors
    /// Returns an error if the node does not exist or fails to start.
    pub fn restart(&mut self, port: u16) -> Result {
        let name = self.run.plan().name(self.at(port)?);
        self.step(&format!("restart {name}")).map(drop)
    }

    /// Cuts the network between two groups of nodes, in both directions, until
    /// [`heal`](Cluster::heal). Clients, and nodes in neither group, still reach every node.
    /// In contrast, the step `partition` also cuts off the nodes that it does not list.
    ///
    /// # Errors
    /// Returns an error if a node does not exist or is in both groups, or if a group is empty.
    pub fn partition(&mut self, one: &[u16], other: &[u16]) -> Result<(), ClusterError> {
        if one.is_empty() || other.is_empty() || one.iter().any(|port| other.contains(port)) {
            let reason = "expected two non-empty groups with no node in common";
            return Err(ClusterError::invalid("partition", format!("{one:?} | {other:?}"), reason));
        }

        let others = self.nodes_at(other)?;
        let mut paths = Vec::new();
        for from in self.nodes_at(one)? {
            for &to in &others {
                paths.push((Site::Node(from), Site::Node(to)));
                paths.push((Site::Node(to), Site::Node(from)));
            }
        }
        self.apply(Fault::Cut(paths))
    }

    /// Partitions a group of nodes from all other nodes, until [`heal`](Cluster::heal). Clients
    /// still reach every node.
    ///
    /// # Errors
    /// Returns an error if a node does not exist, or if either side would be empty.
    pub fn isolate(&mut self, ports: &[u16]) -> Result<(), ClusterError> {
        let group = self.nodes_at(ports)?;
        if group.is_empty() || self.run.plan().roster.all().all(|node| group.contains(&node)) {
            let reason = "expected at least one node on each side";
            return Err(ClusterError::invalid("isolate", format!("{ports:?}"), reason));
        }
        self.apply(Fault::Partition(vec![group]))
    }

    /// Ends all partitions. TCP backs off, so the nodes need some time to reconnect.
    ///
    /// # Errors
    /// This currently never fails.
    pub fn heal(&mut self) -> Result<(), ClusterError> {
        self.apply(Fault::Heal)
    }

    /// Applies a process, machine or network fault. For a fault that ends by itself, use a
    /// [`step`](Cluster::step) such as `pause 7000 for 3s`.
    ///
    /// # Errors
    /// Returns an error if a value is out of range or the fault is not applicable, such as killing a
    /// node that is not running.
    pub fn apply(&mut self, fault: Fault) -> Result<(), ClusterError> {
        check_fault(&fault, self.world())?;
        Ok(self.run.apply(&fault)?)
    }
}

/// # Time
impl Cluster {
    /// Advances virtual time by the given duration.
    ///
    /// # Errors
    /// Returns an error if a scheduled step fails, or if the run would exceed 366 days.
    pub fn run_for(&mut self, time: Span) -> Result<(), ClusterError> {
        let end = self.now() + time;
        if end > TIME_MAX {
            return Err(ClusterError::invalid("time", time, "a run can last at most 366 days"));
        }
        self.run.advance_to(end).map_err(|halt| self.scheduled_step_error(halt))
    }

    /// Runs until a function of the nodes' [views](View) returns true, and returns the elapsed
    /// virtual time.
    ///
    /// # Errors
    /// Returns an error if the condition does not hold within the time limit.
    pub fn run_until(
        &mut self,
        timeout: Span,
        condition: impl Fn(&View) -> bool,
    ) -> Result<Span, ClusterError> {
        let start = self.now();
        match self.run.advance_until(start + timeout, &|_| condition(&self.view.borrow())) {
            Ok(true) => Ok(self.now().since(start)),
            Ok(false) | Err(Halt::TimeLimit) => Err(ClusterError::TooLate(self.now().since(start))),
            Err(halt) => Err(self.scheduled_step_error(halt)),
        }
    }

    /// Runs until a scenario condition holds, and returns the elapsed virtual time.
    ///
    /// | condition | holds when |
    /// |---|---|
    /// | `7003 is master`, `7000 is replica of 7003` | the node reports this role |
    /// | `7001 sees 7000 fail` | 7001 lists 7000 so; also `pfail`, `ok`, `master`, `replica of 7003` |
    /// | `7000 state fail`, `7000 state ok` | this node reports that `cluster_state` |
    /// | `cluster is ok`, `cluster is down` | every running node does, on both sides of a partition |
    /// | `slots are served` | clients can read and write every slot |
    /// | `cluster recovers` | slots are served, and every running node is `ok` |
    /// | `cluster settles` | nothing will change without another fault, even if the cluster is down. The timeout excludes the quiet period that shows this |
    /// | `nodes agree` | all running nodes have the same slot map |
    /// | `7003 master_link_status = up` | an INFO field has this value |
    /// | `via 7001 get foo = bar` | a command has this reply |
    ///
    /// Nodes report `ok` until they detect a fault, so after a fault, wait until `cluster recovers`.
    /// Before a snapshot, wait until `cluster settles`.
    ///
    /// # Errors
    /// Returns an error if the condition is invalid or does not hold within the time limit, which
    /// must not be zero. To check a condition without waiting, use the step `expect CONDITION`.
    pub fn wait_until(&mut self, timeout: Span, condition: &str) -> Result<Span> {
        let start = self.now();
        let timeout = timeout.min(TIME_MAX.since(start));
        let steps = self.parse(&[&format!("wait until {condition} within {timeout}")])?;
        if steps.len() > 1 {
            let message = format!("invalid condition `{condition}`: use `step` for a sequence");
            return Err(Error::new(ErrorKind::InvalidInput, message));
        }
        self.execute(steps)?;
        Ok(self.now().since(start))
    }

    /// Runs until the cluster has converged and has stayed so for twice the node timeout, and
    /// returns the time that it took to converge. The timeout and the returned time both exclude the
    /// period of confirmation. Workloads may keep running.
    ///
    /// A cluster has converged if the running nodes are healthy and agree on the slot map, every
    /// stopped member is marked FAIL and owns no slots, no fault is active, and no message awaits
    /// retransmission.
    ///
    /// Use this method to measure a recovery. Before a snapshot, call
    /// [`wait_until`](Cluster::wait_until) with `cluster settles`, which also works during a partition
    /// or power failure.
    ///
    /// # Errors
    /// Returns an error if the cluster does not converge within the time limit. The cluster's
    /// `Debug` output then lists the unhealthy nodes.
    pub fn converge(&mut self, timeout: Span) -> Result<Span, ClusterError> {
        // The check compares all pairs of nodes, which is too slow to do after every event.
        const POLL_INTERVAL: Span = Span::millis(100);

        let start = self.now();
        let deadline = start + timeout;
        let mut converged_at = None;
        loop {
            let now = self.now();
            if self.run.simulation().is_quiescent_ignoring_workloads() {
                let since = *converged_at.get_or_insert(now);
                if now.since(since) >= self.run.simulation().settling_time() {
                    return Ok(since.since(start));
                }
                self.run_for(POLL_INTERVAL)?;
            } else if now < deadline {
                converged_at = None;
                self.run_for(POLL_INTERVAL.min(deadline.since(now)))?;
            } else {
                return Err(ClusterError::TooLate(timeout));
            }
        }
    }

    /// Returns the virtual time since the nodes were started.
    #[must_use]
    pub fn now(&self) -> Time {
        self.run.simulation().now()
    }

    /// Converts the failure of a scheduled step.
    fn scheduled_step_error(&self, halt: Halt) -> ClusterError {
        ClusterError::Tool(Error::from_halt(halt, &self.run.plan().source).to_string())
    }
}

/// # Commands and steps
impl Cluster {
    /// Sends a Redis command to a node on a new connection, and follows redirections like a cluster
    /// client. An error reply, such as CLUSTERDOWN, is returned as [`Reply::Error`].
    ///
    /// ```
    /// # use redis_cluster_sim::{Cluster, Reply, Seed, Span};
    /// # let mut cluster = Cluster::build(Seed(1)).node_timeout(Span::secs(1)).start()?;
    /// assert_eq!(cluster.command(7000, ["SET", "foo", "1"])?, Reply::ok());
    /// assert_eq!(cluster.command(7001, ["INCR", "foo"])?, Reply::Int(2));
    ///
    /// let reply = cluster.command_on(7000, ["GET", "foo"])?;
    /// assert_eq!(reply.error(), Some("MOVED 12182 127.0.0.1:7002"));
    /// # Ok::<(), redis_cluster_sim::Error>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error if the connection fails, or if no reply arrives within a minute.
    pub fn command(
        &mut self,
        port: u16,
        arguments: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Reply> {
        self.request(port, RedirectPolicy::Follow, args(arguments))
    }

    /// Like [`command`](Cluster::command), but returns MOVED, ASK and TRYAGAIN as error replies.
    ///
    /// # Errors
    /// Returns an error if the connection fails, or if no reply arrives within a minute.
    pub fn command_on(
        &mut self,
        port: u16,
        arguments: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Reply> {
        self.request(port, RedirectPolicy::Return, args(arguments))
    }

    fn request(&mut self, port: u16, policy: RedirectPolicy, mut command: Args) -> Result<Reply> {
        let node = self.at(port)?;
        self.run.plan().stand_ins.put_in_command(&mut command);
        let Some(name) = command.first().map(|name| name.escape_ascii().to_string()) else {
            return Err(Error::new(ErrorKind::InvalidInput, "the command is empty"));
        };

        let deadline = self.now() + REPLY_LIMIT;
        let (kind, problem) = match self.run.request(node, policy, command, deadline) {
            Ok(Ok(reply)) => return Ok(reply),
            Ok(Err(NoReply::Refused)) => (ErrorKind::ConnectionRefused, "a connection was refused"),
            Ok(Err(NoReply::Lost)) => (ErrorKind::ConnectionLost, "the connection was lost"),
            Err(Halt::TimeLimit) => (ErrorKind::TimedOut, "timed out"),
            Err(halt) => return Err(Error::from_halt(halt, &self.run.plan().source)),
        };
        Err(Error::new(kind, format!("no reply to `{name}` via port {port}: {problem}")))
    }

    /// Runs `redis-cli` to completion with the given arguments, such as `-p 7000 cluster nodes`,
    /// and returns its output as if it were piped.
    ///
    /// # Errors
    /// Returns an error if `redis-cli` times out, prompts for input or needs a feature that is not
    /// simulated. Use [`steps`](Cluster::steps) to answer prompts.
    pub fn redis_cli(&mut self, arguments: &str) -> Result<String, ClusterError> {
        let Some(mut words) = split_args(arguments.as_bytes()) else {
            return Err(ClusterError::Tool("unbalanced quotes in its arguments".to_owned()));
        };
        self.run.plan().stand_ins.put_in_cli_arguments(&mut words);
        let args = words.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();

        let Simulation { world, cli, .. } = self.stage();
        let tool = cli.start(world, Invocation { args, ..Invocation::default() });
        let deadline = world.now() + TIME_LIMIT;
        let outcome = self.run.advance_until(deadline, &|simulation| {
            simulation.cli.status(tool) != CliStatus::Running
        });

        // Collect the output and remove the process, even if the run was interrupted.
        let Simulation { world, cli, .. } = self.stage();
        let status = cli.status(tool);
        let chunk = cli.with_output(tool, |chunk| {
            // The record of the terminal also contains the input, which a pipe would not receive.
            let output = chunk.iter().filter(|piece| piece.source != TextSource::EchoedInput);
            output.flat_map(|piece| piece.text.iter().copied()).collect::<Vec<u8>>()
        });
        cli.forget(world, tool);

        outcome.map_err(|halt| self.scheduled_step_error(halt))?;
        match status {
            CliStatus::Exited(_) => Ok(String::from_utf8_lossy(&chunk).into_owned()),
            CliStatus::Unsupported(reason) => Err(ClusterError::Tool(reason.to_string())),
            CliStatus::WaitingForInput { question } => {
                Err(ClusterError::Tool(format!("waiting for input at the prompt `{question}`")))
            }
            CliStatus::Running | CliStatus::Interrupted => Err(ClusterError::TooLate(TIME_LIMIT)),
        }
    }

    /// Executes one line of a scenario's script, and returns the output of its commands and logs.
    /// `sim man steps` lists all steps.
    ///
    /// | step | effect |
    /// |---|---|
    /// | `pause 7000 for 3s` | injects a fault that ends by itself, and returns at once |
    /// | `after 5s kill 7002` | schedules a step |
    /// | `partition 7000 clients \| rest` | also confines clients to one side |
    /// | `cut 7000 -> 7001`, `delay 7000 <-> 7001 50ms` | impairs single paths |
    /// | `stop 7000`, `power-off 7000`, `clock 7000 +30s` | acts on a process or machine |
    /// | `failover 7003`, `upgrade 7003 to 8.2`, `rolling restart` | performs maintenance |
    /// | `let m = master of key foo` | names a node, for later steps such as `kill {m}` |
    /// | `expect cluster is ok for 20s` | checks a [condition](Cluster::wait_until) throughout |
    /// | `expect invariant durability holds` | checks an invariant over the whole run so far |
    /// | `repeat 3 times: kill 7002, wait 5s, restart` | runs a sequence in a loop |
    ///
    /// A step times out 10 minutes after any duration that it states, or after the scenario's
    /// `limit` for a cluster [from a plan](Cluster::from_plan).
    ///
    /// # Errors
    /// Returns an error if the step is invalid, is impossible, fails or times out. A command that
    /// prints an error reply does not fail. The cluster remains usable.
    pub fn step(&mut self, line: &str) -> Result<String> {
        self.steps(&[line])
    }

    /// Validates several [steps](Cluster::step), then executes them and returns their output. A
    /// line that starts with `>` is input for the preceding `redis-cli`, as in
    /// `["redis-cli -p 7000", "> multi", "> incr bar", "> exec"]`.
    ///
    /// # Errors
    /// Returns the error of the first step that fails. If any step is invalid, none is executed.
    pub fn steps(&mut self, lines: &[&str]) -> Result<String> {
        let steps = self.parse(lines)?;
        self.execute(steps)
    }

    fn parse(&mut self, lines: &[&str]) -> Result<Vec<PlannedStep>> {
        let steps = self.run.parse(lines);
        let source = &self.run.plan().source;
        steps.map_err(|errors| Error::from_diagnostics(ErrorKind::InvalidInput, source, errors))
    }

    fn execute(&mut self, steps: Vec<PlannedStep>) -> Result<String> {
        let mut output = String::new();
        for step in steps {
            let printed = self.run.execute(step);
            output += &printed.map_err(|halt| {
                Error::from_halt(halt, &self.run.plan().source)
                    .with_appended_lines(&format!("in {self:#?}"))
            })?;
        }
        Ok(output)
    }
}

/// # Inspection
///
/// These methods take no virtual time and do not affect the run.
impl Cluster {
    /// Returns a node's CLUSTER INFO for a snapshot. It has only the fields that all versions share,
    /// and no message counters:
    ///
    /// ```text
    /// cluster_state:ok
    /// cluster_slots_assigned:16384
    /// cluster_slots_ok:16384
    /// cluster_slots_pfail:0
    /// cluster_slots_fail:0
    /// cluster_known_nodes:6
    /// cluster_size:3
    /// cluster_current_epoch:6
    /// cluster_my_epoch:1
    /// ```
    ///
    /// # Errors
    /// Returns an error if the node does not exist or is not running in cluster mode.
    pub fn cluster_info(&self, port: u16) -> Result<String, ClusterError> {
        Ok(self.stable_output.borrow().rewrite(&self.bus(port)?.info_text()))
    }

    /// Returns a node's CLUSTER NODES for a snapshot, as shown in the [crate documentation](crate).
    ///
    /// The lines are sorted, and ports replace node IDs. Ping times are omitted, as is the link
    /// state of a failing node. For the exact reply, use [`command`](Cluster::command).
    ///
    /// # Errors
    /// Returns an error if the node does not exist or is not running in cluster mode.
    pub fn cluster_nodes(&self, port: u16) -> Result<String, ClusterError> {
        Ok(self.stable_output.borrow().rewrite(&self.bus(port)?.nodes_text(self.world().ids())))
    }

    /// Returns the port of the master that owns a key's slot, according to the node on `port`, or
    /// `None` if that node considers the slot unassigned.
    ///
    /// # Errors
    /// Returns an error if the node does not exist or is not running in cluster mode.
    pub fn master_of(&self, port: u16, key: impl AsRef<[u8]>) -> Result<Option<u16>, ClusterError> {
        let bus = self.bus(port)?;
        let owner = bus.slots.owner(Slot::of_key(key.as_ref()));
        Ok(owner.map(|owner| self.world().ids().endpoint(bus.table.endpoint(owner)).port))
    }

    /// Returns a node's whole log.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub fn log(&self, port: u16) -> Result<String, ClusterError> {
        Ok(self.run.log(self.at(port)?))
    }

    /// Audits the writes of a [`Workload`](crate::Workload) against the current data. The
    /// workload may still be running, but a partition can hide losses until the cluster has converged.
    ///
    /// # Errors
    /// Returns an error if no workload has this name.
    pub fn workload(&self, name: &str) -> Result<WorkloadReport, ClusterError> {
        let planned = &self.run.plan().workloads;
        for (planned, workload) in planned.iter().zip(self.run.simulation().workloads.workloads()) {
            if planned.settings.name == name {
                return Ok(WorkloadReport(workload.summary(self.world())));
            }
        }
        Err(ClusterError::invalid("workload", name, "the cluster has no workload with this name"))
    }

    /// Returns the warnings that `sim run` would print if the script ended here, such as a check
    /// that passed before a fault was detected, or a directive whose effect is not simulated.
    /// A test can end with an assertion that there are none.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let plan = self.run.plan();
        let warnings = [plan.script_warnings(), self.run.warnings()].concat();
        let lines = warnings.iter().map(|warning| one_line(&plan.source, &warning.diagnostic));
        [plan.notes.clone(), lines.collect(), plan.ignored_directives(), plan.retired_rules()]
            .concat()
    }

    /// Returns the nodes' current views of the cluster.
    #[must_use]
    pub fn view(&self) -> Ref<'_, View> {
        self.view.borrow()
    }

    /// Returns the node that listens on `port`, for use in a [`Fault`] or with a [`View`]. If nodes
    /// on several hosts share the port, this is the first one; steps accept full addresses.
    ///
    /// # Errors
    /// Returns an error if no node has that port.
    pub fn at(&self, port: u16) -> Result<NodeNo, ClusterError> {
        let mut nodes = self.run.plan().roster.all();
        let node = nodes.find(|&node| self.world().address(node).port() == port);
        node.ok_or(ClusterError::NoNode(port))
    }

    /// Returns the engine's state. Scheduled steps do not run while it is advanced directly.
    fn stage(&mut self) -> &mut Simulation {
        self.run.simulation_mut()
    }

    fn nodes_at(&self, ports: &[u16]) -> Result<Vec<NodeNo>, ClusterError> {
        ports.iter().map(|&port| self.at(port)).collect()
    }

    fn world(&self) -> &World {
        &self.run.simulation().world
    }

    fn bus(&self, port: u16) -> Result<&Bus, ClusterError> {
        let node = self.world().node(self.at(port)?).ok_or(FaultError::NotRunning)?;
        if !node.in_cluster_mode() {
            let reason = "the node is not running in cluster mode";
            return Err(ClusterError::invalid("port", port, reason));
        }

        // A node that is about to start has not read its nodes.conf yet.
        Ok(node.cluster().ok_or(FaultError::NotRunning)?)
    }
}

/// Returns the simulation behind a cluster, for tests that compare it with the API's results.
#[must_use]
pub fn world_of(cluster: &Cluster) -> &World {
    cluster.world()
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("seed", &self.run.plan().header.seed.0)
            .field("nodes", &self.world().node_count())
            .field("now", &self.now().since(Time::ZERO))
            .field("unhealthy", &self.run.unhealthy_nodes())
            .finish_non_exhaustive()
    }
}
