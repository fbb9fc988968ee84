//! Runs that end before their time, because nothing could come out otherwise any more.

use crate::runner::simulator::Runner;
use sim_engine::invariants::Judge;
use sim_scenario::condition::Condition;
use sim_scenario::plan::PlannedStep;
use sim_scenario::step::Step;
use sim_store::time::{Span, Time};

/// Long enough for clients to ask around until a node tells them where the slots are now.
const UNTIL_CLIENTS_NOTICE: Span = Span::secs(8);

/// Whether a run may end before its time.
#[derive(Debug, Default)]
pub(crate) struct EarlyEnd {
    /// The result of [`quiet_from`] for the script.
    pub(crate) quiet_from: usize,
    /// What is left of the script comes out the same whenever it is done.
    pub(crate) is_allowed: bool,
    /// Since when the cluster is at rest, as far as is known.
    since: Option<Time>,
    /// It stays so: no more time need pass.
    is_over: bool,
}

/// The place of the first step from which on the script only lets time pass, and expects what stays so in a
/// cluster at rest.
pub(crate) fn quiet_from(steps: &[PlannedStep]) -> usize {
    let is_quiet = |step: &PlannedStep| {
        step.after.is_none()
            && step.lasts.is_none()
            && match &step.step {
                Step::Wait(_)
                | Step::Note(_)
                | Step::Ask
                | Step::Log(_)
                | Step::ExpectInvariants(_) => true,
                Step::Expect(condition) => stays_so(condition),
                _ => false,
            }
    };
    steps.iter().rposition(|step| !is_quiet(step)).map_or(0, |last| last + 1)
}

fn stays_so(condition: &Condition) -> bool {
    match condition {
        Condition::Not(inner) => stays_so(inner),
        Condition::Every(each) | Condition::Each(each) => {
            each.iter().all(|(_, inner)| stays_so(inner))
        }
        Condition::All(parts) => parts.iter().all(stays_so),
        Condition::Cluster(_)
        | Condition::RangeOwner(..)
        | Condition::NodesAgree
        | Condition::SlotOwner(..)
        | Condition::Running(..)
        | Condition::State(..) => true,
        _ => false,
    }
}

impl Runner<'_> {
    fn nothing_is_pending(&self) -> bool {
        self.script.timers.is_empty() && self.terminals.detached.is_empty()
    }

    /// Whether no more time need pass.
    pub(crate) fn is_over_before_its_time(&mut self) -> bool {
        if !self.rest.is_allowed || self.rest.is_over {
            return self.rest.is_over;
        }
        if self.options.ends_despite_clients {
            return self.has_rested_beside_clients();
        }
        if !self.nothing_is_pending() || !self.stage.is_left_alone() {
            self.rest.since = None;
            self.rest.is_over = self.script.timers.is_empty()
                && self.judge.as_ref().is_some_and(|it| self.stays_as_it_is(&mut it.borrow_mut()));
            return self.rest.is_over;
        }
        let now = self.stage.now();
        if self.judge.as_ref().is_some_and(|judge| judge.borrow().has_settled(now)) {
            // Everything has had its time, and what has not come by now would not count any more.
            self.rest.is_over = true;
            return true;
        }
        let is_at_rest = self.stage.is_at_rest();
        self.rest.since = if is_at_rest { self.rest.since.or(Some(now)) } else { None };
        let rests_for = self.rest.since.map(|since| now.since(since));
        self.rest.is_over = match &self.judge {
            None => rests_for.is_some_and(|span| span >= self.stage.settling_time()),
            // By then each node has pinged each other one (§7.4.3), and all news is old.
            Some(_) if rests_for.is_some_and(|span| span < self.stage.node_timeout()) => false,
            Some(judge) => {
                is_at_rest && judge.borrow_mut().is_content(&self.stage.world)
                    || self.stays_as_it_is(&mut judge.borrow_mut())
            }
        };
        self.rest.is_over
    }

    /// Whether the cluster has come to a standstill, well or not, so that the judge knows already what it will find.
    fn stays_as_it_is(&self, judge: &mut Judge) -> bool {
        let longest_pause = self.stage.longest_pause() + judge.longer_pause();
        self.stage.now().since(judge.last_news()) >= longest_pause
            && self.stage.may_stay_as_it_is()
            && judge.foresee()
    }

    fn has_rested_beside_clients(&mut self) -> bool {
        if !self.nothing_is_pending() || !self.stage.rests_but_for_clients() {
            self.rest.since = None;
            return false;
        }
        let now = self.stage.now();
        let since = *self.rest.since.get_or_insert(now);
        self.rest.is_over = now.since(since) >= UNTIL_CLIENTS_NOTICE;
        self.rest.is_over
    }
}
