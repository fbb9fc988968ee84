//! The top-level simulation loop.
//!
//! A [`Stage`] owns the world and the actors that operate on it: redis-cli processes, workloads,
//! external clients and the fault schedule. It advances virtual time for all of them, running each
//! world event and then the actors' reactions to it.

pub mod external;
mod rest;

#[cfg(test)]
mod tests;

use crate::admin::tools::Tools;
use crate::network::NodeNo;
use crate::stage::external::{ExternalAct, ExternalClients};
use crate::workload::ClientGroups;
use crate::world::schedule::{Schedule, Turns};
use crate::world::{BudgetSpent, ClientOwner, Fault, FaultError, ProcessStatus, Setup, World};
use sim_store::rng::Seed;
use sim_store::time::{Span, Time};

/// A time later than any event.
pub const NEVER: Time = Time(u64::MAX);

/// How long a machine stays up after its server exits during a clean shutdown. It refuses
/// connections in that window.
const SHUTTING_DOWN: Span = Span::secs(1);

/// A simulated world together with the actors that operate on it.
#[derive(Debug)]
pub struct Stage {
    /// The nodes, the network and the virtual clock.
    pub world: World,
    pub tools: Tools,
    pub crew: ClientGroups,
    pub external: ExternalClients,
    schedule: Schedule,
    /// The active fault patterns, in start order.
    patterns: Vec<Turns>,
    /// The nodes to start as soon as their current process exits.
    launches: Vec<NodeNo>,
    /// The faults to schedule when a node's process exits, each with its delay.
    endings: Vec<(NodeNo, Vec<(Span, Fault)>)>,
    /// The nodes being shut down cleanly, whose writes are flushed to disk before power-off.
    shutting_down: Vec<NodeNo>,
    refused: Vec<Refused>,
}

/// A scheduled fault that could not be applied when it became due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    pub at: Time,
    pub fault: Fault,
    pub error: FaultError,
}

impl Stage {
    /// Creates a new world with no actors.
    #[must_use]
    pub fn new(setup: Setup) -> Stage {
        let seed = setup.seed;
        Stage::alone(World::new(setup), seed)
    }

    /// Wraps an existing world, with no actors. The seed drives redis-cli's random choices.
    #[must_use]
    pub fn alone(world: World, seed: Seed) -> Stage {
        Stage {
            world,
            tools: Tools::new(seed),
            crew: ClientGroups::default(),
            external: ExternalClients::default(),
            schedule: Schedule::new(),
            patterns: Vec::new(),
            launches: Vec::new(),
            endings: Vec::new(),
            shutting_down: Vec::new(),
            refused: Vec::new(),
        }
    }

    #[must_use]
    pub fn now(&self) -> Time {
        self.world.now()
    }

    /// Returns true if no actor needs to be polled after each event.
    #[must_use]
    pub fn only_the_world_moves(&self) -> bool {
        self.crew.is_empty() && self.only_workloads_act()
    }

    /// Returns true if there are no running tools, external clients or actions waiting for a
    /// process to exit.
    fn only_workloads_act(&self) -> bool {
        !self.tools.are_at_work() && self.external.is_empty() && self.nothing_waits_for_an_end()
    }

    /// Returns the time of the next event of any kind.
    #[must_use]
    pub fn next_event(&self) -> Option<Time> {
        let nexts = [
            self.world.next_event(),
            self.actors_wake_at(),
            self.next_fault(),
            self.external.next(),
        ];
        nexts.into_iter().flatten().min()
    }

    /// Adds faults to the schedule and immediately applies any that are already due.
    pub fn schedule(&mut self, faults: Schedule) {
        self.schedule.extend(faults);
        self.apply_due();
    }

    /// Adds a fault pattern and immediately applies any of its faults that are already due.
    pub fn follow(&mut self, pattern: Turns) {
        self.patterns.push(pattern);
        self.apply_due();
    }

    /// Starts a node as soon as its current process exits, or immediately if it is already down.
    pub fn start_when_down(&mut self, node: NodeNo) {
        self.launches.push(node);
        self.launch();
    }

    fn launch(&mut self) {
        let Stage { world, launches, .. } = self;
        // The start fails if another node has taken the address, in which case the node stays down.
        launches.retain(|&node| {
            let is_down = world.status(node) == ProcessStatus::Down;
            let _ = is_down.then(|| world.start(node));
            !is_down
        });
    }

    /// Shuts a machine down cleanly, like an init system: stops the process and then powers off.
    ///
    /// # Errors
    /// Returns an error if the machine is already powered off.
    pub fn shut_down(&mut self, node: NodeNo) -> Result<(), FaultError> {
        let is_down = self.world.status(node) == ProcessStatus::Down;
        if is_down && !self.world.has_power(node) {
            return Err(FaultError::NoPower);
        }
        self.shutting_down.push(node);
        self.end(node, vec![(SHUTTING_DOWN, Fault::PowerOff(node))])
    }

    /// Stops a node's process with SIGTERM, followed by SIGCONT if it is paused. The faults in
    /// `then` are scheduled relative to the time it exits.
    ///
    /// # Errors
    /// Returns an error if the node does not exist.
    pub fn end(&mut self, node: NodeNo, then: Vec<(Span, Fault)>) -> Result<(), FaultError> {
        match self.world.status(node) {
            ProcessStatus::Down | ProcessStatus::Crashing => {}
            status => {
                self.world.terminate(node)?;
                if status == ProcessStatus::Paused {
                    self.world.resume(node)?;
                }
            }
        }
        self.endings.push((node, then));
        self.follow_endings();
        Ok(())
    }

    /// Returns true if a node is being [stopped](Stage::end) or its follow-up faults are still
    /// pending.
    #[must_use]
    pub fn is_ending(&self, node: NodeNo) -> bool {
        let follows = |fault: &Fault| match *fault {
            Fault::Move(its, _) | Fault::Start(its) => its == node,
            _ => false,
        };
        self.shutting_down.contains(&node)
            || self.endings.iter().any(|(its, _)| *its == node)
            || self.schedule.iter().any(|(_, fault)| follows(fault))
    }

    fn follow_endings(&mut self) {
        let Stage { world, endings, schedule, .. } = self;
        endings.retain_mut(|(node, then)| {
            let runs = world.status(*node) != ProcessStatus::Down;
            if !runs {
                schedule.extend(then.drain(..).map(|(after, fault)| (world.now() + after, fault)));
            }
            runs
        });
    }

    fn nothing_waits_for_an_end(&self) -> bool {
        self.launches.is_empty() && self.endings.is_empty()
    }

    /// Returns the pending faults, excluding those generated by patterns.
    #[must_use]
    pub fn to_come(&self) -> &Schedule {
        &self.schedule
    }

    /// Returns the scheduled faults that could not be applied.
    #[must_use]
    pub fn refused(&self) -> &[Refused] {
        &self.refused
    }

    fn next_fault(&self) -> Option<Time> {
        self.patterns.iter().filter_map(Turns::due).chain(self.schedule.next()).min()
    }

    /// Removes and returns the next due fault. Ties go to the schedule, then to the oldest pattern.
    fn take_due(&mut self) -> Option<(Time, Fault)> {
        let due = self.next_fault().filter(|at| *at <= self.world.now())?;
        if let Some(fault) = self.schedule.take_due(due) {
            return Some(fault);
        }
        let fault = self.patterns.iter_mut().find(|pattern| pattern.due() == Some(due))?.next();
        self.patterns.retain(|pattern| pattern.due().is_some());
        fault
    }

    fn apply(&mut self, fault: &Fault) -> Result<(), FaultError> {
        let ends_in_order = |&node: &NodeNo| *fault == Fault::PowerOff(node);
        match self.shutting_down.iter().position(ends_in_order) {
            Some(place) => self.world.switch_off(self.shutting_down.swap_remove(place)),
            None => self.world.apply(fault),
        }
    }

    fn apply_due(&mut self) {
        while let Some((at, fault)) = self.take_due() {
            if let Err(error) = self.apply(&fault) {
                self.refused.push(Refused { at, fault, error });
            }
        }
    }

    /// Runs the next event and the actors' reactions to it. If nothing is due by `limit`, advances
    /// the clock to `limit` and returns false.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn step(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        match self.external.next() {
            Some(due) if due <= limit => {
                if !self.step_before_external(due)? {
                    self.external.do_next(&mut self.world);
                }
                Ok(true)
            }
            _ => self.step_before_external(limit),
        }
    }

    fn step_before_external(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        match self.next_fault() {
            Some(due) if due <= limit => {
                if !self.step_actors(due)? {
                    self.apply_due();
                }
                Ok(true)
            }
            _ => self.step_actors(limit),
        }
    }

    fn step_actors(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        if self.only_the_world_moves() {
            return self.world.step_or_pass(limit);
        }
        let wakes = self.actors_wake_at().filter(|wakes| *wakes <= limit);
        let happened = self.world.step_or_pass(wakes.unwrap_or(limit))?;
        self.let_actors_go_on();
        Ok(happened || wakes.is_some())
    }

    /// Returns the earliest timer of any tool or workload client.
    #[inline]
    fn actors_wake_at(&self) -> Option<Time> {
        self.tools.next_wake().into_iter().chain(self.crew.wakes_at()).min()
    }

    /// Delivers pending client events to the actors and lets them react.
    fn let_actors_go_on(&mut self) {
        while let Some((owner, news)) = self.world.client_news() {
            match owner {
                ClientOwner::Tool(tool) => self.tools.hear(tool, news),
                ClientOwner::Workload(client) => self.crew.hear(client, news),
                ClientOwner::External(client) => self.external.hear(client, news.event),
            }
        }
        self.tools.advance(&mut self.world);
        self.crew.advance(&mut self.world);
        if !self.nothing_waits_for_an_end() {
            self.launch();
            self.follow_endings();
        }
    }

    /// Runs every event up to `time` and advances the clock to it.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while let Some(due) = self.external.next().filter(|due| *due <= time) {
            self.run_before_external(due)?;
            self.external.do_next(&mut self.world);
        }
        self.run_before_external(time)
    }

    /// Applies an action from an external client or server, after all other events at the current
    /// instant.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn act_from_outside(&mut self, act: ExternalAct) -> Result<(), BudgetSpent> {
        self.run_until(self.now())?;
        self.external.act(&mut self.world, act);
        Ok(())
    }

    fn run_before_external(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while let Some(due) = self.next_fault().filter(|due| *due <= time) {
            self.run_actors(due)?;
            self.apply_due();
        }
        self.run_actors(time)
    }

    /// Runs until the predicate on the tools holds or the clock reaches `time`. Returns true in the
    /// first case.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_tools(
        &mut self,
        time: Time,
        are_there: impl Fn(&Tools) -> bool,
    ) -> Result<bool, BudgetSpent> {
        while self.step_far(time)? {
            if are_there(&self.tools) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Like [`Stage::step`], but first runs any events that no actor needs to see.
    fn step_far(&mut self, limit: Time) -> Result<bool, BudgetSpent> {
        let next = [self.actors_wake_at(), self.next_fault(), self.external.next()];
        let next = next.into_iter().flatten().min();
        let before = Time(next.unwrap_or(limit).min(limit).0.saturating_sub(1));
        if self.nothing_waits_for_an_end() && self.world.run_until_news(before)? {
            self.let_actors_go_on();
            return Ok(true);
        }
        self.step(limit)
    }

    /// Runs until at least `times` events are queued for external clients, or until `limit`.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_heard(&mut self, times: usize, limit: Time) -> Result<(), BudgetSpent> {
        while self.external.heard() < times && self.step_far(limit)? {}
        Ok(())
    }

    fn run_actors(&mut self, time: Time) -> Result<(), BudgetSpent> {
        if self.only_the_world_moves() {
            return self.world.run_until(time);
        }
        // Fast path: most events do not involve a client, so run them without polling the actors.
        let mut goes_on = !self.tools.are_at_work() && self.nothing_waits_for_an_end();
        while goes_on {
            let wakes = self.crew.wakes_at().map_or(time, |wakes| wakes.min(time));
            let heard = self.world.run_until_news(wakes)?;
            self.let_actors_go_on();
            goes_on = heard || wakes < time;
        }
        while self.step_actors(time)? {}
        Ok(())
    }

    /// Runs until a condition holds or the clock reaches `limit`. Returns whether the condition
    /// holds.
    ///
    /// # Errors
    /// Returns an error if the event budget is exhausted.
    pub fn run_until_so(
        &mut self,
        limit: Time,
        mut is_so: impl FnMut(&Stage) -> bool,
    ) -> Result<bool, BudgetSpent> {
        loop {
            if is_so(self) {
                return Ok(true);
            }
            if !self.step(limit)? {
                return Ok(is_so(self));
            }
        }
    }
}
