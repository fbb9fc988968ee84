//! The top-level simulation loop.
//!
//! A [`Simulation`] owns the world and the actors that operate on it: redis-cli processes, workloads,
//! external clients and the fault schedule. It advances virtual time for all of them. After each
//! event in the world, the actors get a chance to react.

pub(crate) mod external;
pub(crate) mod machines;
mod quiescence;

#[cfg(test)]
mod tests;

use crate::network::NodeNo;
use crate::redis_cli::processes::CliProcesses;
use crate::simulation::external::{ExternalAction, ExternalClients};
use crate::simulation::machines::MachineActions;
use crate::workload::ClientGroups;
use crate::world::schedule::{FaultPattern, Schedule};
use crate::world::{BudgetSpent, ClientOwner, Fault, FaultError, Setup, World};
use sim_core::{Seed, Span, Time};

/// A time later than any event.
pub const NEVER: Time = Time(u64::MAX);

/// How long a machine stays up after its server exits during a clean shutdown. Connections are
/// refused during this time.
const SHUTDOWN_DELAY: Span = Span::secs(1);

/// A simulated world together with the actors that operate on it.
#[derive(Debug)]
pub struct Simulation {
    /// The nodes, the network and the virtual clock.
    pub world: World,
    pub cli: CliProcesses,
    /// The client groups of the workloads.
    pub workloads: ClientGroups,
    pub external: ExternalClients,
    pub actions: MachineActions,
    /// Whether the cluster can be quiescent while a node runs outside it, as after `del-node`.
    pub ignores_non_members: bool,
    /// The active fault patterns, in start order.
    patterns: Vec<FaultPattern>,
    rejected_faults: Vec<RejectedFault>,
}

/// A scheduled fault that could not be applied when it became due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RejectedFault {
    at: Time,
    fault: Fault,
    error: FaultError,
}

impl Simulation {
    /// Creates a new world with no actors.
    #[must_use]
    pub fn new(setup: Setup) -> Simulation {
        let seed = setup.seed;
        Simulation::from_world(World::new(setup), seed)
    }

    /// Creates a stage from an existing world, with no actors. `seed` is used for redis-cli's
    /// random choices.
    #[must_use]
    pub fn from_world(world: World, seed: Seed) -> Simulation {
        Simulation {
            world,
            cli: CliProcesses::new(seed),
            workloads: ClientGroups::default(),
            external: ExternalClients::default(),
            actions: MachineActions::default(),
            patterns: Vec::new(),
            rejected_faults: Vec::new(),
            ignores_non_members: false,
        }
    }

    /// Copies the world and its scheduled faults, but none of the clients.
    #[must_use]
    pub fn fork(&self) -> Simulation {
        Simulation {
            world: self.world.clone(),
            cli: self.cli.successor(),
            workloads: ClientGroups::default(),
            external: ExternalClients::default(),
            actions: self.actions.clone(),
            patterns: self.patterns.clone(),
            rejected_faults: Vec::new(),
            ignores_non_members: false,
        }
    }

    /// Like [`Simulation::fork`], but also copies the workloads and the redis-cli processes.
    ///
    /// # Panics
    /// Panics if a running redis-cli has no [journal](CliProcesses::keep_journals).
    #[must_use]
    pub fn duplicate(&self) -> Simulation {
        let mut world = self.world.duplicate();
        Simulation {
            workloads: self.workloads.duplicate(&mut world),
            world,
            cli: self.cli.duplicate(),
            external: ExternalClients::default(),
            actions: self.actions.clone(),
            patterns: self.patterns.clone(),
            rejected_faults: self.rejected_faults.clone(),
            ignores_non_members: self.ignores_non_members,
        }
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.world.now()
    }

    /// Returns true if no actor needs to be polled after each event.
    #[must_use]
    fn has_no_actors(&self) -> bool {
        self.workloads.is_empty() && self.has_only_workloads()
    }

    /// Returns true if there are no running tools, external clients or pending exit actions.
    fn has_only_workloads(&self) -> bool {
        !self.cli.any_running() && self.external.is_empty() && self.has_no_exit_actions()
    }

    /// Returns the time of the next event of any kind.
    #[must_use]
    pub fn next_event(&self) -> Option<Time> {
        let next_times = [
            self.world.next_event(),
            self.actors_wake_at(),
            self.next_fault(),
            self.external.next_action_at(),
        ];
        next_times.into_iter().flatten().min()
    }

    /// Runs the events before `end` for as long as they are refused bus connections that change
    /// nothing but the state of their link.
    pub fn run_trivial_refusals(&mut self, end: Time) {
        let others = [self.actors_wake_at(), self.next_fault(), self.external.next_action_at()];
        self.world.run_trivial_refusals(others.into_iter().flatten().fold(end, Time::min));
    }

    /// Adds faults to the schedule and immediately applies any that are already due.
    pub fn schedule(&mut self, faults: Schedule) {
        self.actions.schedule.extend(faults);
        self.apply_due();
    }

    /// Starts a node as soon as its current process exits, or immediately if it is already down.
    pub fn start_when_down(&mut self, node: NodeNo) {
        self.actions.start_when_down(&mut self.world, node);
    }

    /// Returns true if a node is being stopped or still has follow-up faults pending.
    #[must_use]
    pub fn is_stopping(&self, node: NodeNo) -> bool {
        self.actions.is_shutting_down(node)
    }

    fn has_no_exit_actions(&self) -> bool {
        !self.actions.awaits_exits()
    }

    fn next_fault(&self) -> Option<Time> {
        self.patterns.iter().filter_map(FaultPattern::due).chain(self.actions.next_fault()).min()
    }

    /// Removes and returns the next fault that is due. If several are due at the same time,
    /// scheduled faults come first, followed by the faults of each pattern in start order.
    fn take_due(&mut self) -> Option<(Time, Fault)> {
        let due = self.next_fault().filter(|at| *at <= self.world.now())?;
        if let Some(fault) = self.actions.schedule.take_due(due) {
            return Some(fault);
        }

        let pattern = self.patterns.iter_mut().find(|pattern| pattern.due() == Some(due))?;
        let fault = pattern.next();
        self.patterns.retain(|pattern| pattern.due().is_some());
        fault
    }

    fn apply_due(&mut self) {
        while let Some((at, fault)) = self.take_due() {
            if let Err(error) = self.actions.apply(&mut self.world, &fault) {
                self.rejected_faults.push(RejectedFault { at, fault, error });
            }
        }
    }

    /// Runs the next event and the actors' reactions to it. If nothing is due by `limit`, advances
    /// the clock to `limit` and returns false.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn step(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let Some(action_at) = self.external.next_action_at().filter(|&due| due <= limit) else {
            return self.step_before_external(limit);
        };

        // An external action runs after every other event up to and including its time.
        let had_event = self.step_before_external(action_at)?;
        if !had_event {
            self.external.replay_next(&mut self.world);
        }
        Ok(true)
    }

    fn step_before_external(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let Some(fault_at) = self.next_fault().filter(|&due| due <= limit) else {
            return self.step_actors(limit);
        };

        let had_event = self.step_actors(fault_at)?;
        if !had_event {
            self.apply_due();
        }
        Ok(true)
    }

    fn step_actors(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        if self.has_no_actors() {
            return self.world.step_or_advance(limit);
        }

        let wakeup = self.actors_wake_at().filter(|&wakeup| wakeup <= limit);
        let had_event = self.world.step_or_advance(wakeup.unwrap_or(limit))?;
        self.advance_actors();
        Ok(had_event || wakeup.is_some())
    }

    /// Returns the earliest time at which a tool or workload client needs to wake up.
    #[inline]
    fn actors_wake_at(&self) -> Option<Time> {
        self.cli.next_wake().into_iter().chain(self.workloads.wakes_at()).min()
    }

    /// Delivers pending client events to the actors and lets them react.
    fn advance_actors(&mut self) {
        while let Some((owner, notification)) = self.world.take_notification() {
            match owner {
                ClientOwner::Cli(tool) => self.cli.deliver(tool, notification),
                ClientOwner::Workload(client) => self.workloads.deliver(client, notification),
                ClientOwner::External(client) => self.external.deliver(client, notification.event),
            }
        }

        if self.cli.any_running() {
            self.cli.advance(&mut self.world);
        }
        self.workloads.advance(&mut self.world);
        self.actions.handle_exits(&mut self.world);
    }

    /// Runs every event up to `time` and advances the clock to it.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while let Some(due) = self.external.next_action_at().filter(|due| *due <= time) {
            self.run_before_external(due)?;
            self.external.replay_next(&mut self.world);
        }
        self.run_before_external(time)
    }

    /// Applies an action from an external client or server, after all other events at the current
    /// instant.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn apply_external(&mut self, action: ExternalAction) -> Result<(), BudgetSpent> {
        // Between the commands of a pipeline, there is usually nothing to run.
        let is_caught_up = self.workloads.is_empty()
            && !self.cli.any_running()
            && self.has_no_exit_actions()
            && !self.world.has_notifications()
            && self.next_event().is_none_or(|next| next > self.now());
        if !is_caught_up {
            self.run_until(self.now())?;
        }
        self.external.apply_action(&mut self.world, action);
        Ok(())
    }

    fn run_before_external(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while let Some(due) = self.next_fault().filter(|due| *due <= time) {
            self.run_actors(due)?;
            self.apply_due();
        }
        self.run_actors(time)
    }

    /// Runs until `is_done` returns true or the clock reaches `time`. Returns true if `is_done`
    /// ended the run.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_cli_exits(
        &mut self,
        time: Time,
        is_done: impl Fn(&CliProcesses) -> bool,
    ) -> Result<bool, BudgetSpent> {
        while self.step_to_actor_event(time)? {
            if is_done(&self.cli) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Like [`Simulation::step`], but fast-forwards through events that do not involve an actor.
    fn step_to_actor_event(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        // Exit actions must be checked after every event, which rules out fast-forwarding.
        if self.has_no_exit_actions() {
            let deadlines =
                [self.actors_wake_at(), self.next_fault(), self.external.next_action_at()];
            let deadline = deadlines.into_iter().flatten().fold(limit, Time::min);
            let just_before = Time(deadline.0.saturating_sub(1));

            let was_notified = self.world.run_until_notification(just_before)?;
            if was_notified {
                self.advance_actors();
                return Ok(true);
            }
        }
        self.step(limit)
    }

    /// Runs until at least `count` events are queued for external clients, or until `limit`.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_external_events(
        &mut self,
        count: usize,
        limit: Time,
    ) -> Result<(), BudgetSpent> {
        while self.external.event_count() < count {
            let had_event = self.step_to_actor_event(limit)?;
            if !had_event {
                break;
            }
        }
        Ok(())
    }

    /// Runs the world and the actors up to `limit`, without applying faults or external actions.
    fn run_actors(&mut self, limit: Time) -> Result<(), BudgetSpent> {
        if self.has_no_actors() {
            return self.world.run_until(limit);
        }

        // Fast path: most events do not involve a client, so run them without polling the actors.
        if !self.cli.any_running() && self.has_no_exit_actions() {
            loop {
                let next_stop = self.workloads.wakes_at().map_or(limit, |wakeup| wakeup.min(limit));
                let was_notified = self.world.run_until_notification(next_stop)?;
                self.advance_actors();
                if !was_notified && next_stop == limit {
                    break;
                }
            }
        }

        // Slow path: poll the actors after every event, until nothing is due by `limit`.
        while self.step_actors(limit)? {}
        Ok(())
    }

    /// Runs until a condition holds or the clock reaches `limit`. Returns whether the condition
    /// holds.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_condition(
        &mut self,
        limit: Time,
        mut condition: impl FnMut(&Simulation) -> bool,
    ) -> Result<bool, BudgetSpent> {
        loop {
            if condition(self) {
                return Ok(true);
            }
            if !self.step(limit)? {
                return Ok(condition(self));
            }
        }
    }
}
