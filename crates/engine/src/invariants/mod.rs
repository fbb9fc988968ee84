//! What has to be so in every cluster, whatever happens to it.
//!
//! A [`Judge`] watches a run and holds each [`Invariant`] against it. It only observes: a run is the same
//! with and without it. What it finds is a [`Report`]: the first [`Breach`] of each invariant, and how often
//! there was anything to hold it against, as an invariant that was never put to the test says nothing.
//!
//! Each file here keeps the checks of one subject. A `Check` gets every record after the [`View`] has
//! taken it in, and keeps what it needs to know of the past by itself.

mod addresses;
mod catalogue;
mod copies;
mod dealt;
mod electorate;
mod epochs;
mod failover;
mod failure;
mod handled;
mod heirs;
mod isolation;
mod membership;
mod messages;
mod moves;
mod mutual;
mod per_node;
mod recovery;
mod report;
mod rest;
mod rivals;
mod shards;
mod situation;
mod slots;
#[cfg(test)]
mod tale;
mod votes;
mod writes;

pub use catalogue::{Invariant, InvariantKind};
pub use messages::{violation_id, violation_message};
pub use report::{Breach, Report, WritesDone};

use crate::invariants::copies::Copies;
use crate::invariants::dealt::Dealt;
use crate::invariants::electorate::Electorate;
use crate::invariants::handled::{AllHandled, Handled};
use crate::invariants::rest::{CalmChecks, CalmSources};
use crate::invariants::situation::{Situation, Unrest};
use crate::workload::ClientGroups;
use crate::world::observe::{Observer, Record, Wants, What};
use crate::world::{Program, View, World};
use sim_node::effect::Notice;
use sim_node::wire::packet::Epoch;
use sim_store::id::Ids;
use sim_store::time::{Span, Time};

/// Holds one or several invariants of a subject against a run.
pub(crate) trait InvariantCheck {
    /// Something has happened.
    fn record(&mut self, _scene: &Scene<'_>, _report: &mut Report) {}

    /// When it wants to see how things are, if the cluster is left alone until then: when the cluster must have
    /// settled, if it says nothing else.
    fn waits_until(&self, situation: &Situation) -> Option<Time> {
        situation.settles_at()
    }

    /// The cluster was left alone until then.
    fn settled(&self, _rest: &CalmChecks<'_>, _report: &mut Report) {}

    /// Whether something has still to come, though the cluster is left alone.
    fn awaits_something(&self) -> bool {
        false
    }

    /// The run is over, or its state is asked for: what had to be so by now is looked at.
    fn look(&mut self, _aftermath: &Aftermath<'_>, _report: &mut Report) {}
}

/// Something that has happened, and what is known by then.
pub(crate) struct Scene<'a> {
    /// What has happened, and when.
    pub(crate) record: &'a Record<'a>,
    /// The beliefs of all nodes, this one included.
    pub(crate) view: &'a View,
    /// What names stand for.
    pub(crate) ids: &'a Ids,
    /// What has led to it, if a node tells of it.
    pub(crate) handled: Handled,
    /// The epoch of which this one takes the place, if it is about an epoch.
    pub(crate) epoch_before: Epoch,
    /// What is being done to the cluster, this included.
    pub(crate) situation: &'a Situation,
    /// Whether this is something that was done to it.
    pub(crate) interferes: bool,
    /// The masters that own slots, whatever the node believes that the invariant is about.
    pub(crate) electorate: &'a Electorate,
    /// Whose data each node has.
    pub(crate) copies: &'a Copies,
    /// What administrators have done with slots.
    pub(crate) dealt: &'a Dealt,
    /// Whether there are other masters since this.
    pub(crate) masters_changed: bool,
}

/// How things are when that is asked for.
pub(crate) struct Aftermath<'a> {
    /// When that is.
    pub(crate) now: Time,
    /// The nodes as they are.
    pub(crate) world: &'a World,
    /// The clients that keep books.
    pub(crate) crew: &'a ClientGroups,
    /// The beliefs of all nodes.
    pub(crate) view: &'a View,
    /// Whether the cluster was left alone for long enough to have settled.
    pub(crate) has_settled: bool,
    /// The longest `cluster-node-timeout`.
    pub(crate) node_timeout: Span,
}

/// Watches a run and holds all invariants against it.
pub struct Judge {
    view: View,
    handled: AllHandled,
    dealt: Dealt,
    electorate: Electorate,
    copies: Copies,
    situation: Situation,
    checks: Vec<Box<dyn InvariantCheck>>,
    /// By check, when it wants to see how things are.
    waits: Vec<Option<Time>>,
    /// The first of these times.
    next: Option<Time>,
    /// The cluster has settled before its time, as the caller [has seen](Judge::is_content).
    has_settled_early: bool,
    /// When anything was recorded last.
    last_news: Time,
    /// Until when it is known how things are, if that is [later](Judge::foresee) than now.
    known_until: Time,
    report: Report,
}

impl std::fmt::Debug for Judge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Judge").field("report", &self.report).finish_non_exhaustive()
    }
}

impl Judge {
    /// Nothing has happened yet in this world.
    #[must_use]
    pub fn new<P: Program>(world: &World<P>) -> Judge {
        let checks: Vec<Box<dyn InvariantCheck>> = vec![
            Box::new(votes::Votes::default()),
            Box::new(heirs::Heirs::default()),
            Box::new(epochs::Epochs::default()),
            Box::new(slots::Slots::default()),
            Box::new(failure::FailureChecks::default()),
            Box::new(isolation::Isolation::default()),
            Box::new(membership::Membership::default()),
            Box::new(mutual::Mutual::default()),
            Box::new(recovery::Recovery),
            Box::new(shards::Shards::default()),
            Box::new(failover::Detection::InTime),
            Box::new(failover::Detection::AfterTheNews),
            Box::new(failover::Failovers::default()),
            Box::new(moves::OrderChecks::default()),
            Box::new(writes::Writes::default()),
            Box::new(rivals::Rivals::default()),
        ];
        Judge {
            view: View::default(),
            handled: AllHandled::default(),
            dealt: Dealt::default(),
            electorate: Electorate::default(),
            copies: Copies::default(),
            situation: Situation::new(world),
            waits: vec![None; checks.len()],
            next: None,
            has_settled_early: false,
            last_news: world.now(),
            known_until: Time::ZERO,
            checks,
            report: Report::default(),
        }
    }

    /// What was found until now. What had to be so by now is looked at first.
    pub fn report(&mut self, world: &World, crew: &ClientGroups) -> &Report {
        let now = world.now().max(self.known_until);
        self.look_around_until(now, world.ids());
        // What was well then may have been broken since.
        self.situation.look(world);
        if !self.has_settled_early {
            self.wait_anew();
        }
        while let Some(at) = self.next.filter(|&at| at <= now) {
            self.look_around(at, now, world.ids());
        }
        let aftermath = Aftermath {
            now,
            world,
            crew,
            view: &self.view,
            has_settled: self.has_settled_early
                || self.has_settled(now) && self.situation.sides().len() == 1,
            node_timeout: self.situation.node_timeout(),
        };
        for check in &mut self.checks {
            check.look(&aftermath, &mut self.report);
        }
        &self.report
    }

    /// What was found until now, without a look at what had to be so by now. None of it is ever taken back.
    pub fn found(&self) -> &Report {
        &self.report
    }

    /// The first breach, if there is one.
    #[must_use]
    pub fn first_breach(&self) -> Option<Time> {
        self.report.breaches().map(|breach| breach.at).min()
    }

    /// Whether the cluster was left alone for so long that everything had to be well by now, and was looked at.
    #[must_use]
    pub fn has_settled(&self, now: Time) -> bool {
        self.situation.settles_at().is_some_and(|at| at <= now)
            && self.waits.iter().flatten().all(|&at| at <= now)
    }

    /// Whether everything is well by now that has to be so when the cluster has settled. A cluster at rest
    /// stays as it is, so that this need not be waited for.
    pub fn is_content(&mut self, world: &World) -> bool {
        if self.checks.iter().any(|check| check.awaits_something()) {
            return false;
        }
        let now = world.now();
        self.look_around_until(now, world.ids());
        self.electorate.pass(now);
        let mut report = self.report.clone();
        for rest in self.sides(now, world.ids()) {
            let all = self.checks.iter().zip(&self.waits);
            all.filter(|(_, wait)| wait.is_some()).for_each(|(check, _)| {
                check.settled(&rest, &mut report);
            });
        }
        if report.breaches().len() > self.report.breaches().len() {
            return false;
        }
        self.report = report;
        self.waits.fill(None);
        self.next = None;
        self.has_settled_early = true;
        true
    }

    /// When anything has happened last that an observer is told of.
    pub fn last_news(&self) -> Time {
        self.last_news
    }

    /// How much longer than usual nothing may happen before something does, because clocks were set back.
    pub fn longer_pause(&self) -> Span {
        self.situation.set_back()
    }

    /// The cluster stays as it is, as the caller has seen: what would be looked at later is looked at now, as if that
    /// time had come. Says whether there is such a time.
    pub fn foresee(&mut self) -> bool {
        let settled = self.situation.settles_at();
        let is_open = self.checks.iter().any(|check| check.awaits_something());
        let Some(settled) = settled.filter(|_| !is_open) else { return false };
        self.known_until = self.waits.iter().flatten().copied().fold(settled, Time::max);
        true
    }

    /// Something was done to the cluster: the time in which it has to settle begins anew.
    fn wait_anew(&mut self) {
        let situation = &self.situation;
        self.waits = self.checks.iter().map(|check| check.waits_until(situation)).collect();
        self.next = self.waits.iter().flatten().min().copied();
    }

    /// Lets all see how things are whose time comes until then.
    fn look_around_until(&mut self, until: Time, ids: &Ids) {
        while let Some(at) = self.next.filter(|&at| at <= until) {
            self.look_around(at, at, ids);
        }
    }

    /// Lets those see how things are at `now` whose time was `due`.
    fn look_around(&mut self, due: Time, now: Time, ids: &Ids) {
        self.electorate.pass(now);
        let mut report = std::mem::take(&mut self.report);
        for rest in self.sides(now, ids) {
            let all = self.checks.iter().zip(&self.waits);
            all.filter(|(_, wait)| **wait == Some(due)).for_each(|(check, _)| {
                check.settled(&rest, &mut report);
            });
        }
        self.report = report;
        self.waits.iter_mut().filter(|wait| **wait == Some(due)).for_each(|wait| *wait = None);
        self.next = self.waits.iter().flatten().min().copied();
    }

    /// How things are on each side of the network: one, unless it is cut for good.
    fn sides<'a>(
        &'a self,
        now: Time,
        ids: &'a Ids,
    ) -> impl Iterator<Item = CalmChecks<'a>> + use<'a> {
        let Judge { view, situation, dealt, electorate, .. } = self;
        let sides = situation.sides().into_iter();
        sides.map(move |side| {
            CalmChecks::new(now, side, CalmSources { view, ids, situation, dealt, electorate })
        })
    }

    /// Which epoch one that is told of now takes the place of.
    fn epoch_before(&self, what: &What<'_>) -> Epoch {
        match *what {
            What::Notice { node, notice: Notice::ConfigEpoch { of, .. } } => {
                self.view.node(node).config_epoch_of(of)
            }
            What::Notice { node, notice: Notice::CurrentEpoch(_) } => {
                self.view.node(node).current_epoch()
            }
            _ => Epoch(0),
        }
    }
}

impl Observer for Judge {
    fn wants(&self) -> Wants {
        Wants { disk: true, ..View::FULL }
    }

    fn record(&mut self, record: &Record<'_>, ids: &Ids) {
        self.last_news = record.at;
        self.known_until = Time::ZERO;
        // What happens now does not count for what had to be so before.
        self.look_around_until(Time(record.at.0.saturating_sub(1)), ids);
        let epoch_before = self.epoch_before(&record.what);
        self.view.absorb(&record.what);
        let handled = self.handled.of(&record.what);
        self.dealt.absorb(&record.what, handled, &self.view);
        let change = self.situation.absorb(record.at, &record.what, handled);
        let masters_changed =
            self.electorate.absorb(record.at, &record.what, handled, &self.view, &self.situation);
        if change.is_some() {
            self.has_settled_early = false;
            self.wait_anew();
        }
        self.copies.absorb(record.at, &record.what, &self.view);
        let scene = Scene {
            record,
            view: &self.view,
            ids,
            handled,
            epoch_before,
            situation: &self.situation,
            interferes: change == Some(Unrest::FromOutside),
            electorate: &self.electorate,
            copies: &self.copies,
            dealt: &self.dealt,
            masters_changed,
        };
        for check in &mut self.checks {
            check.record(&scene, &mut self.report);
        }
    }
}
