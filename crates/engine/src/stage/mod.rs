//! The world, and everything that acts on it from outside.
//!
//! A [`Stage`] holds the world and its actors: runs of redis-cli, workloads, clients from outside and a schedule of
//! faults. It is the one place that
//! lets time pass for all of them: an event of the world, then whatever they do because of it.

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

/// A time that never comes.
pub const NEVER: Time = Time(u64::MAX);

/// How long a machine goes on when it is shut down and its servers have ended: until then its kernel refuses
/// connections.
const SHUTTING_DOWN: Span = Span::secs(1);

/// A world and its actors.
#[derive(Debug)]
pub struct Stage {
    /// The nodes, the network between them, and time.
    pub world: World,
    /// The runs of redis-cli.
    pub tools: Tools,
    /// The clients that keep books.
    pub crew: ClientGroups,
    /// The clients from outside.
    pub external: ExternalClients,
    schedule: Schedule,
    /// Patterns of faults, in the order in which they began.
    patterns: Vec<Turns>,
    /// The nodes to be started as soon as their process has ended.
    launches: Vec<NodeNo>,
    /// What is done when a node's process has ended, and how long after that.
    endings: Vec<(NodeNo, Vec<(Span, Fault)>)>,
    /// Nodes whose machines are shut down in order: what they have written is on their disks when the power goes.
    shutting_down: Vec<NodeNo>,
    refused: Vec<Refused>,
}

/// A scheduled fault that was not possible when its time came.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refused {
    /// When that was.
    pub at: Time,
    /// The fault.
    pub fault: Fault,
    /// Why it was not possible.
    pub error: FaultError,
}

impl Stage {
    /// A world as it begins, without any actors.
    #[must_use]
    pub fn new(setup: Setup) -> Stage {
        let seed = setup.seed;
        Stage::alone(World::new(setup), seed)
    }

    /// A world without any actors. The seed decides what redis-cli leaves to chance.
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

    /// The virtual time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.world.now()
    }

    /// Whether no actor has to be asked after each event.
    #[must_use]
    pub fn only_the_world_moves(&self) -> bool {
        self.crew.is_empty() && self.only_workloads_act()
    }

    /// Whether no redis-cli is at work, no client from outside is there, and nothing is to be done as soon as some process
    /// has ended.
    fn only_workloads_act(&self) -> bool {
        !self.tools.are_at_work() && self.external.is_empty() && self.nothing_waits_for_an_end()
    }

    /// When something happens next, whatever it is.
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

    /// Brings faults about when their time comes; what is due already, at once.
    pub fn schedule(&mut self, faults: Schedule) {
        self.schedule.extend(faults);
        self.apply_due();
    }

    /// Brings the faults of a pattern about when their time comes.
    pub fn follow(&mut self, pattern: Turns) {
        self.patterns.push(pattern);
        self.apply_due();
    }

    /// Starts a node's process as soon as the one that runs now has ended, or at once if none does.
    pub fn start_when_down(&mut self, node: NodeNo) {
        self.launches.push(node);
        self.launch();
    }

    fn launch(&mut self) {
        let Stage { world, launches, .. } = self;
        // One that cannot start because another node has its address ends at once.
        launches.retain(|&node| {
            let is_down = world.status(node) == ProcessStatus::Down;
            let _ = is_down.then(|| world.start(node));
            !is_down
        });
    }

    /// Shuts a node's machine down in order, as an init system does: when its process has ended, it is switched
    /// off.
    ///
    /// # Errors
    /// If the machine has no power.
    pub fn shut_down(&mut self, node: NodeNo) -> Result<(), FaultError> {
        let is_down = self.world.status(node) == ProcessStatus::Down;
        if is_down && !self.world.has_power(node) {
            return Err(FaultError::NoPower);
        }
        self.shutting_down.push(node);
        self.end(node, vec![(SHUTTING_DOWN, Fault::PowerOff(node))])
    }

    /// Ends a node's process in order, if there is one: with SIGTERM, and SIGCONT if it is paused. As soon as it
    /// has ended, `then` is scheduled, each fault so long after that.
    ///
    /// # Errors
    /// If there is no such node.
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

    /// Whether a node's process is being [ended](Stage::end), or not all is done that follows.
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

    /// Whether nothing is to be done as soon as some process has ended.
    fn nothing_waits_for_an_end(&self) -> bool {
        self.launches.is_empty() && self.endings.is_empty()
    }

    /// The scheduled faults that are still to come, without those of patterns that [`Stage::follow`] was given.
    #[must_use]
    pub fn to_come(&self) -> &Schedule {
        &self.schedule
    }

    /// The scheduled faults that were not possible when their time came.
    #[must_use]
    pub fn refused(&self) -> &[Refused] {
        &self.refused
    }

    /// When the next fault comes.
    fn next_fault(&self) -> Option<Time> {
        self.patterns.iter().filter_map(Turns::due).chain(self.schedule.next()).min()
    }

    /// Takes the next fault out if it is due. Of those of one moment, the pattern that began first is first.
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

    /// Lets the next thing happen, and whatever actors do because of it. Says whether there was anything
    /// until `limit`; if not, it is `limit` now.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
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

    /// When the first of redis-cli and the clients goes on, whatever else happens.
    #[inline]
    fn actors_wake_at(&self) -> Option<Time> {
        self.tools.next_wake().into_iter().chain(self.crew.wakes_at()).min()
    }

    /// Tells all actors what has happened, and lets them act on it.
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

    /// Lets everything happen until `time`, which it is afterwards.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
    pub fn run_until(&mut self, time: Time) -> Result<(), BudgetSpent> {
        while let Some(due) = self.external.next().filter(|due| *due <= time) {
            self.run_before_external(due)?;
            self.external.do_next(&mut self.world);
        }
        self.run_before_external(time)
    }

    /// A client or server from outside does something, after everything else that happens now.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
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

    /// Lets everything happen until `time`, which it is afterwards, or until the runs of redis-cli have got somewhere.
    /// Says whether they have.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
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

    /// The same as many a [`Stage::step`]: events that concern no actor are passed over at once.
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

    /// Lets time pass until clients from outside have experienced so many things that were not taken yet, but not beyond
    /// `limit`.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
    pub fn run_until_heard(&mut self, times: usize, limit: Time) -> Result<(), BudgetSpent> {
        while self.external.heard() < times && self.step_far(limit)? {}
        Ok(())
    }

    fn run_actors(&mut self, time: Time) -> Result<(), BudgetSpent> {
        if self.only_the_world_moves() {
            return self.world.run_until(time);
        }
        // Where only clients act, most events concern none of them: these are passed over at once.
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

    /// Lets time pass until something is so, but not beyond `limit`. Says whether it is.
    ///
    /// # Errors
    /// When the world's budget of events is used up.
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
