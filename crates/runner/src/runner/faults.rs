//! Faults: bringing them about, and making sure that each of them does something.
//!
//! A lesson whose fault does not come teaches nothing, so a fault that would change nothing fails at
//! its step, and one that nothing ever met fails when it ends, or when the script does.

use crate::runner::record::Ending;
use crate::runner::{Halt, RunResult, Runner};
use sim_engine::network::graph::{Delay, Path};
use sim_engine::network::{NodeNo, Site};
use sim_engine::world::schedule::{Flap, Ground, Turns, swizzle};
use sim_engine::world::{Fault, World};
use sim_scenario::diagnostic::Diagnostic;
use sim_scenario::source::Bytes;
use sim_scenario::step::Pattern;
use sim_scenario::units;
use sim_store::rng::Purpose;
use sim_store::time::{Time, Wall};

/// Paths, each from one site to another.
type Ways = Vec<(Site, Site)>;

/// A fault of the network that is in force.
pub(super) struct InForce {
    /// Where it stands in the file.
    span: Bytes,
    since: Time,
    paths: Affected,
    /// Whether `heal` ends it.
    is_cut: bool,
}

/// The paths that a fault is about.
enum Affected {
    /// Those between nodes of different groups, by the group of each node.
    Between(Vec<usize>),
    /// These.
    Ways(Ways),
}

impl InForce {
    /// Whether something has met it.
    fn has_hit(&self, world: &World) -> bool {
        world.hits().any(|(from, to, at)| at >= self.since && self.covers(from, to))
    }

    fn covers(&self, from: Site, to: Site) -> bool {
        match (&self.paths, from, to) {
            (Affected::Ways(ways), ..) => ways.contains(&(from, to)),
            (Affected::Between(group_of), Site::Node(from), Site::Node(to)) => {
                group_of[from.index()] != group_of[to.index()]
            }
            (Affected::Between(_), ..) => false,
        }
    }
}

impl Runner<'_> {
    /// Does something to the network or to machines. What one step does is all of one kind.
    pub(super) fn disturb(&mut self, faults: &[Fault]) -> RunResult {
        match faults {
            [fault @ Fault::Partition(groups)] => self.partition(fault, groups),
            [Fault::Heal] => self.heal(),
            [fault @ Fault::Cut(ways)] => self.cut(fault, ways),
            [fault @ Fault::Mend(ways)] => self.mend(fault, ways),
            [Fault::Delay(..) | Fault::Loss(..), ..] => self.impair(faults),
            [Fault::Release(..), ..] => self.release(faults),
            _ => faults.iter().try_for_each(|fault| self.sabotage(fault)),
        }
    }

    fn partition(&mut self, fault: &Fault, groups: &[Vec<NodeNo>]) -> RunResult {
        let ground = Ground::of(&self.stage.world);
        if ground.between(groups).is_empty() {
            return self.no_effect("this cuts nothing", "all these paths are cut already");
        }
        self.apply(fault)?;
        self.put_in_force(Affected::Between(ground.group_of(groups)), true);
        Ok(())
    }

    fn cut(&mut self, fault: &Fault, ways: &Ways) -> RunResult {
        if ways.iter().all(|&(from, to)| self.path(from, to).cut) {
            return self.no_effect("this cuts nothing", "all these paths are cut already");
        }
        self.apply(fault)?;
        self.put_in_force(Affected::Ways(ways.clone()), true);
        Ok(())
    }

    fn heal(&mut self) -> RunResult {
        if !self.stage.world.graph().impaired().any(|(_, _, path)| path.cut) {
            return self.no_effect("this mends nothing", "nothing is cut");
        }
        let (over, still) = self.in_force.drain(..).partition(|fault| fault.is_cut);
        self.in_force = still;
        self.apply(&Fault::Heal)?;
        self.each_has_hit(&over)
    }

    fn mend(&mut self, fault: &Fault, ways: &Ways) -> RunResult {
        if !ways.iter().any(|&(from, to)| self.path(from, to).cut) {
            return self.no_effect("this mends nothing", "none of these paths is cut");
        }
        self.apply(fault)
    }

    /// Changes how well paths carry what is sent.
    fn impair(&mut self, faults: &[Fault]) -> RunResult {
        let changes = |fault: &Fault| match fault {
            Fault::Delay(from, to, delay) => self.path(*from, *to).delay != *delay,
            Fault::Loss(from, to, share) => self.path(*from, *to).loss_per_mille != *share,
            _ => true,
        };
        if !faults.iter().any(changes) {
            return self.no_effect("this changes nothing", "these paths are already like this");
        }
        let mut impaired = Ways::new();
        for fault in faults {
            match fault {
                Fault::Delay(_, _, Delay::NONE) | Fault::Loss(_, _, 0) => {}
                Fault::Delay(from, to, _) | Fault::Loss(from, to, _) => impaired.push((*from, *to)),
                _ => {}
            }
            self.apply(fault)?;
        }
        if !impaired.is_empty() {
            self.put_in_force(Affected::Ways(impaired), false);
        }
        Ok(())
    }

    /// Brings a fault about, or says why that is not possible. All that a script does to nodes and to the network
    /// comes through here, but for patterns and for processes that are ended in order.
    pub(super) fn apply(&mut self, fault: &Fault) -> RunResult {
        match (self.stage.world.apply(fault), fault.nodes().first()) {
            (Err(error), Some(&node)) => self.accept(node, Err(error)),
            // Whatever is about no node is always possible.
            _ => Ok(()),
        }
    }

    pub(super) fn change_clock(&mut self, fault: &Fault) -> RunResult {
        match *fault {
            Fault::ClockJump(node, by) => self.clock_can_show(node, by)?,
            Fault::Drift(node, drift) if drift == self.stage.world.drift(node) => {
                let name = self.plan.name(node);
                let label = format!("the clock of node {name} already runs like this");
                return self.no_effect("this changes nothing", label);
            }
            _ => {}
        }
        self.apply(fault)
    }

    /// A clock has to show a date that a scenario could start at.
    fn clock_can_show(&self, node: NodeNo, by: i64) -> RunResult {
        let shown = self.stage.world.clock(node).0.checked_add_signed(by);
        match shown.is_some_and(|shown| units::can_be_lived_in(Wall(shown))) {
            true => Ok(()),
            false => {
                let label = "what it would show is not between the years 1970 and 2099";
                self.fail(Ending::Impossible, "the clock would be out of range", label)
            }
        }
    }

    /// Lets partitions come and go until that is over. `step` is the number of the step, on which hangs
    /// what is random about it.
    pub(super) fn go_through(&mut self, step: u64, pattern: &Pattern) -> RunResult {
        let end = self.begin_pattern(step, pattern)?;
        self.advance(end)
    }

    /// Schedules partitions that come and go. Gives the time at which that is over.
    pub(super) fn begin_pattern(&mut self, step: u64, pattern: &Pattern) -> RunResult<Time> {
        let ground = Ground::of(&self.stage.world);
        // Where time lies between two turns, as a step has it, it ends.
        let (apart, turns, end) = match pattern {
            Pattern::Flap { groups, every, lasts } => {
                let flap = Flap::new(&ground, groups, *every, *lasts);
                (ground.group_of(groups), flap.ok().map(Turns::from), ground.begin + *lasts)
            }
            Pattern::Swizzle { nodes, every } => {
                let one_by_one: Vec<_> = nodes.iter().map(|&node| vec![node]).collect();
                let schedule = swizzle(&ground, nodes, *every, &mut self.lots);
                let last = schedule.iter().next_back().map_or(ground.begin, |(at, _)| *at);
                (ground.group_of(&one_by_one), Some(schedule.into()), last)
            }
            Pattern::Random(partitions) => {
                let subject = |node: NodeNo| step << 32 | u64::from(node.0);
                let draws = |node| self.seed.small_stream(Purpose::Schedule, subject(node), 0);
                let each_apart = (0..self.plan.nodes.len()).collect();
                let storm = partitions.storm(&ground, draws);
                (each_apart, storm.ok().map(Turns::from), partitions.until)
            }
        };
        let Some(turns) = turns.filter(|turns| turns.due().is_some()) else {
            return match pattern {
                Pattern::Random(_) => Ok(end),
                _ => self.no_effect("this cuts nothing", "all these paths are cut already"),
            };
        };
        self.put_in_force(Affected::Between(apart), false);
        self.stage.follow(turns);
        Ok(end)
    }

    fn path(&self, from: Site, to: Site) -> Path {
        self.stage.world.graph().between(from, to)
    }

    fn put_in_force(&mut self, paths: Affected, is_cut: bool) {
        let (span, since) = (self.span.clone(), self.stage.world.now());
        self.in_force.push(InForce { span, since, paths, is_cut });
    }

    /// A fault changes nothing at all.
    pub(super) fn no_effect<T>(&self, message: &str, label: impl Into<String>) -> RunResult<T> {
        self.fail(Ending::Impossible, message, label)
    }

    /// The script is over: what was broken has broken something by now.
    pub(super) fn every_fault_has_done_something(&mut self) -> RunResult {
        let all = std::mem::take(&mut self.in_force);
        self.each_has_hit(&all)?;
        self.everything_armed_has_come()
    }

    fn each_has_hit(&self, faults: &[InForce]) -> RunResult {
        match faults.iter().find(|fault| !fault.has_hit(&self.stage.world)) {
            Some(idle) if self.plan.strict => {
                self.never_came(&idle.span, "nothing was sent on these paths while it was in force")
            }
            _ => Ok(()),
        }
    }

    /// A fault was brought about, and made no difference.
    pub(super) fn never_came<T>(&self, span: &Bytes, label: &str) -> RunResult<T> {
        let message = "this fault had no effect";
        let mistake = Diagnostic::new(message, span.clone(), label);
        let hint = "leave it out, or let more time pass before it ends";
        Err(Halt::Failed(Ending::Unexpected, mistake.hint(hint)))
    }
}
