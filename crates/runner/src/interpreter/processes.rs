//! Steps that start, stop and signal processes.
//!
//! A process takes time to exit and to start, so such a step becomes a job that continues after
//! each event. The job is the same whether or not the script waits for it.

use std::collections::VecDeque;

use crate::halt::Halt;
use crate::halt::RunResult;
use crate::interpreter::{Backend, status_name};
use crate::record::Ending;
use sim_core::{Span, Time};
use sim_engine::{Fault, FaultError, NEVER, NodeNo, ProcessStatus};
use sim_scenario::ByteSpan;
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::durations::human_readable;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::{ProcessAction, Step};

/// The hint for a server that cannot listen on its addresses.
const BIND_HINT: &str = "remove `bind` unless it has this node's address, and give the nodes of one host different ports";

/// The remaining work of a step.
#[derive(Clone)]
pub(super) struct ProcessJob {
    pub(super) step: PlannedStep,
    tasks: VecDeque<(Task, NodeNo)>,
    /// The end of the grace period of the processes whose exit is awaited.
    grace_deadline: Time,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Start,
    /// Stops the process if there is one, and then starts another.
    Restart,
    AwaitExit,
    /// Starts a process, unless another job has done so since the exit.
    StartIfDown,
    /// Waits for the power-off or the move that follows an exit.
    AwaitMachine,
    /// Waits until the process accepts clients, and fails if it exits instead.
    AwaitPorts,
}

impl ProcessJob {
    fn new(step: &PlannedStep, tasks: VecDeque<(Task, NodeNo)>) -> ProcessJob {
        ProcessJob { step: step.clone(), tasks, grace_deadline: NEVER }
    }

    pub(super) fn awaits_exit(&self, node: NodeNo) -> bool {
        self.tasks.contains(&(Task::AwaitExit, node))
    }

    fn exiting_nodes(&self) -> impl Iterator<Item = NodeNo> {
        self.tasks.iter().filter(|&&(task, _)| task == Task::AwaitExit).map(|&(_, node)| node)
    }

    /// Returns the time at which the job sends SIGKILL, or `NEVER`.
    pub(super) fn kill_time(&self) -> Time {
        if self.grace_deadline == NEVER || self.exiting_nodes().next().is_none() {
            return NEVER;
        }
        self.grace_deadline
    }
}

/// Returns the time from SIGTERM to SIGKILL, if the step is Docker's `stop` or `restart`.
fn grace_period(step: &PlannedStep) -> Option<Span> {
    step.container_rules?.grace
}

fn for_each_node(tasks: &[Task], nodes: &[NodeNo]) -> VecDeque<(Task, NodeNo)> {
    tasks.iter().flat_map(|&task| nodes.iter().map(move |&node| (task, node))).collect()
}

impl dyn Backend<'_> + '_ {
    /// Fails a pause or a timed fault before it has affected any node, if one of its nodes is down.
    /// Otherwise, a step that is skipped halfway would leave a fault that nothing ends.
    pub(super) fn check_targets_are_running(&self, step: &PlannedStep) -> RunResult {
        let nodes = match &step.step {
            Step::Process(ProcessAction::Reboot, _) => return Ok(()),
            Step::Process(ProcessAction::Pause, nodes) => nodes,
            Step::Process(_, nodes) if step.duration.is_some() => nodes,
            _ => return Ok(()),
        };
        // The backend checks the first node before it changes anything.
        for &node in nodes.iter().skip(1) {
            if self.status(node) == ProcessStatus::Down {
                return self.script().check_fault_result(
                    self.plan(),
                    Some(node),
                    Err(FaultError::NotRunning),
                );
            }
        }
        Ok(())
    }

    /// Begins a step that acts on processes or machines, except for `pause`.
    pub(super) fn begin_process_step(&mut self, step: &PlannedStep) -> RunResult {
        let stays_down = step.duration.is_some();
        let mut grace_deadline = NEVER;
        let tasks = match &step.step {
            // All nodes are launched before the first wait, so that they start concurrently.
            Step::Process(ProcessAction::Start, nodes) => {
                for_each_node(&[Task::Start, Task::AwaitPorts], nodes)
            }
            Step::Process(ProcessAction::Restart, nodes) => {
                self.cancel_tasks(&[Task::AwaitPorts], nodes);
                if step.container_rules.is_some_and(|rules| rules.is_compose) {
                    return self.restart_concurrently(step, nodes);
                }
                for_each_node(&[Task::Restart, Task::AwaitPorts], nodes)
            }
            Step::Process(ProcessAction::Reboot, nodes) => {
                self.begin_machine_step(&step.step, stays_down)?;
                for &node in nodes {
                    self.supervision().release(node);
                }
                self.cancel_tasks(&[Task::StartIfDown, Task::AwaitPorts], nodes);
                for_each_node(&[Task::AwaitMachine], nodes)
            }
            &Step::RestartAt(node, _) => {
                self.begin_machine_step(&step.step, stays_down)?;
                self.script_mut().pods.add(node);
                self.supervision().release(node);
                self.cancel_tasks(&[Task::StartIfDown, Task::AwaitPorts], &[node]);
                let last_task = if stays_down { Task::AwaitMachine } else { Task::AwaitPorts };
                for_each_node(&[last_task], &[node])
            }
            Step::Process(ProcessAction::Stop, nodes) if grace_period(step).is_some() => {
                for &node in nodes {
                    grace_deadline = self.request_exit(step, node)?;
                }
                self.cancel_tasks(&[Task::AwaitPorts], nodes);
                for_each_node(&[Task::AwaitExit], nodes)
            }
            Step::Process(action, nodes) => {
                self.signal(step, *action, nodes)?;
                self.cancel_tasks(&[Task::AwaitPorts], nodes);

                // A paused process handles SIGTERM only when it is resumed.
                let mut exiting = nodes.clone();
                exiting.retain(|&node| {
                    *action == ProcessAction::Stop && self.status(node) != ProcessStatus::Paused
                });
                for_each_node(&[Task::AwaitExit], &exiting)
            }
            _ => {
                let now = self.now();
                if let Step::Upgrade(nodes, _) = &step.step {
                    for &node in nodes {
                        self.supervision().probers.restart(node, now);
                    }
                }
                return self.upgrade(step);
            }
        };

        self.continue_job(ProcessJob { grace_deadline, ..ProcessJob::new(step, tasks) })?;
        self.schedule_restart(step);
        // A kill can be the exit that another job is waiting for.
        self.poll_processes()
    }

    /// Gives each node a job of its own, so that none waits for the exit of another.
    fn restart_concurrently(&mut self, step: &PlannedStep, nodes: &[NodeNo]) -> RunResult {
        for &node in nodes {
            let tasks = for_each_node(&[Task::Restart, Task::AwaitPorts], &[node]);
            self.continue_job(ProcessJob::new(step, tasks))?;
        }
        self.schedule_restart(step);
        self.poll_processes()
    }

    /// Applies an action that is a single fault, such as a kill.
    fn signal(&mut self, step: &PlannedStep, action: ProcessAction, nodes: &[NodeNo]) -> RunResult {
        for &node in nodes {
            let was_frozen = self.is_frozen(node);
            self.inject(action.fault(node).as_slice())?;
            if action == ProcessAction::Resume {
                continue;
            }
            self.expect_exit(step, node);

            // Docker resumes a container that it has paused, so that the signal is delivered.
            let is_paused = self.status(node) == ProcessStatus::Paused;
            if step.container_rules.is_some() && was_frozen && is_paused {
                self.apply_or_fail(&Fault::Resume(node))?;
            }
        }
        Ok(())
    }

    /// Starts a node on behalf of `step`, as soon as its current process has exited.
    pub(super) fn start_after_exit(&mut self, step: &PlannedStep, node: NodeNo) -> RunResult {
        let tasks = for_each_node(&[Task::AwaitExit, Task::StartIfDown], &[node]);
        self.continue_job(ProcessJob::new(step, tasks))
    }

    /// Executes `redis-server`, which is no error of the script if the server exits again.
    pub(super) fn run_server(&mut self, node: NodeNo) -> RunResult {
        self.advance_until(NEVER, &mut |run| run.status(node) != ProcessStatus::Crashing)?;
        self.start_unless_restarted(node)?;
        self.advance_until(NEVER, &mut |run| run.status(node) != ProcessStatus::Starting).map(drop)
    }

    /// Like `run_server`, but does not wait.
    pub(super) fn start_server(&mut self, step: &PlannedStep, node: NodeNo) -> RunResult {
        if self.status(node) == ProcessStatus::Crashing {
            return self.start_after_exit(step, node);
        }
        self.start_unless_restarted(node)
    }

    /// Waits until the job of a step is complete.
    pub(super) fn wait_for_job(&mut self, step: &PlannedStep) -> RunResult {
        let is_of_step =
            |job: &ProcessJob| job.step.span == step.span && job.step.text == step.text;
        let outcome =
            self.advance_until(NEVER, &mut |run| !run.script().timers.jobs.iter().any(is_of_step));
        let outcome = self.explain_expiry(outcome, |run| {
            let job = run.script().timers.jobs.iter().find(|job| is_of_step(job));
            match job.and_then(|job| job.tasks.front()) {
                Some(&(task, node)) => run.describe_task(task, node),
                None => "a process has not exited or started".to_owned(),
            }
        });

        // A session continues after a failed step, which must not act later.
        self.script_mut().timers.jobs.retain(|job| !is_of_step(job));
        outcome.map(drop)
    }

    fn describe_task(&self, task: Task, node: NodeNo) -> String {
        let name = self.plan().name(node);
        let awaits_start = task == Task::AwaitPorts && !self.is_shutting_down(node);
        let event = if awaits_start { "start" } else { "exit" };
        format!("still waiting for {name} to {event}: it is {}", status_name(self.status(node)))
    }

    /// Continues the steps that wait for a process. Call this after each event.
    pub fn poll_processes(&mut self) -> RunResult {
        self.poll_exits();

        // Every job has to see an exit before one of them starts the node again.
        let mut jobs = std::mem::take(&mut self.script_mut().timers.jobs);
        for job in &mut jobs {
            job.tasks.retain(|&(task, node)| task != Task::AwaitExit || self.must_wait(task, node));
        }
        self.script_mut().timers.jobs = jobs;
        self.start_restart_timers();

        while let Some(index) = self.find_ready_job() {
            let job = self.script_mut().timers.jobs.remove(index);
            self.with_step_context(&job.step.clone(), |run| run.continue_job(job))?;
        }
        Ok(())
    }

    /// Kills the servers that have not exited within the grace period of Docker's `stop` or `restart`.
    pub(super) fn kill_overdue_containers(&mut self) -> RunResult {
        let now = self.now();
        let mut overdue = Vec::new();
        for job in self.script_mut().timers.jobs.iter_mut().filter(|job| job.kill_time() <= now) {
            job.grace_deadline = NEVER;
            let grace = grace_period(&job.step).expect("only a grace period sets a kill time");
            overdue.extend(job.exiting_nodes().map(|node| (node, grace)));
        }
        if overdue.is_empty() {
            return Ok(());
        }

        for (node, grace) in overdue {
            if self.status(node) != ProcessStatus::Down {
                let name = self.plan().name(node);
                let text = format!(
                    "container {name} has exceeded its grace period of {}",
                    human_readable(grace)
                );
                self.kill_after_grace(node, format!("{text}, and is killed"))?;
            }
        }
        self.poll_processes()?;
        self.run_always_checks()
    }

    fn find_ready_job(&self) -> Option<usize> {
        let mut jobs = self.script().timers.jobs.iter();
        jobs.position(|job| {
            job.tasks.front().is_none_or(|&(task, node)| !self.must_wait(task, node))
        })
    }

    fn must_wait(&self, task: Task, node: NodeNo) -> bool {
        match task {
            Task::Start | Task::Restart | Task::StartIfDown => false,
            Task::AwaitExit => self.status(node) != ProcessStatus::Down,
            Task::AwaitMachine => self.is_shutting_down(node),
            Task::AwaitPorts => {
                self.is_shutting_down(node) || self.status(node) == ProcessStatus::Starting
            }
        }
    }

    /// Executes tasks until one has to wait, and then stores the job.
    fn continue_job(&mut self, mut job: ProcessJob) -> RunResult {
        while let Some(&(task, node)) = job.tasks.front() {
            if self.must_wait(task, node) {
                self.script_mut().timers.jobs.push(job);
                break;
            }
            job.tasks.pop_front();

            match (task, self.status(node)) {
                (Task::Start | Task::Restart | Task::StartIfDown, ProcessStatus::Down) => {
                    self.launch(node)?;
                }
                (Task::Restart, _) if self.is_shutting_down(node) => self.start_when_down(node),
                (Task::Restart, _) | (Task::Start, ProcessStatus::Crashing) => {
                    job.grace_deadline = self.request_exit(&job.step, node)?;
                    job.tasks.push_front((Task::StartIfDown, node));
                    job.tasks.push_front((Task::AwaitExit, node));
                }
                (Task::Start, _) => self.start_unless_restarted(node)?,
                (Task::AwaitPorts, ProcessStatus::Down) => {
                    return Err(self.failed_start(node, self.script().span.clone()));
                }
                // After a move or a reboot, the backend starts the node without a call of `launch`.
                (Task::AwaitPorts, _) if self.supervision().is_released(node) => {
                    let now = self.now();
                    self.supervision().record_start(node, now);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the error for a server that has exited before it accepted clients.
    pub(crate) fn failed_start(&self, node: NodeNo, span: ByteSpan) -> Halt {
        let message = format!("node {} did not start", self.plan().name(node));
        let reason = self.startup_error(node);
        let hint = reason.contains("Failed listening").then(|| BIND_HINT.to_owned());
        Halt::Failed(Ending::Impossible, Diagnostic::new(message, span, reason).maybe_hint(hint))
    }

    /// Removes tasks of earlier steps, because the most recent step decides the fate of a process.
    fn cancel_tasks(&mut self, tasks: &[Task], nodes: &[NodeNo]) {
        for job in &mut self.script_mut().timers.jobs {
            job.tasks.retain(|(task, node)| !(tasks.contains(task) && nodes.contains(node)));
        }
    }

    /// Sends SIGTERM on behalf of `step`, and returns the end of the grace period, or `NEVER`.
    fn request_exit(&mut self, step: &PlannedStep, node: NodeNo) -> RunResult<Time> {
        let status = self.status(node);
        let grace = grace_period(step);
        // Docker only resumes the containers that it has paused itself.
        let resumes =
            if grace.is_some() { self.is_frozen(node) } else { status == ProcessStatus::Paused };

        if status != ProcessStatus::Crashing {
            self.apply_or_fail(&Fault::Terminate(node))?;
        }
        self.expect_exit(step, node);
        if resumes {
            self.apply_or_fail(&Fault::Resume(node))?;
        }
        Ok(grace.map_or(NEVER, |grace| self.now() + grace))
    }

    /// Starts a node, unless the kubelet has been quicker. The backend rejects any other running node.
    fn start_unless_restarted(&mut self, node: NodeNo) -> RunResult {
        if self.status(node) != ProcessStatus::Down && self.supervision().take_restart(node) {
            return Ok(());
        }
        self.launch(node)
    }

    fn launch(&mut self, node: NodeNo) -> RunResult {
        self.apply_or_fail(&Fault::Start(node))?;
        let now = self.now();
        self.supervision().record_start(node, now);
        self.script_mut().pods.add(node);
        self.script_mut().timers.cancel_restart(node);
        Ok(())
    }
}
