//! The answer: a verdict, numbers, and what to do.

use crate::whatif::faults::{self, Extent};
use crate::whatif::question::Times;
use crate::whatif::{Advice, Bench, FaultOutcome, Trial, WhatifQuestion, advice};
use sim_engine::network::NodeNo;
use sim_scenario::diagnostic::Rejected;
use sim_scenario::plan::Plan;
use sim_store::rules::majority;
use sim_store::time::Span;

/// How much longer a master's slots are out than those of all others, if it is more than chance: clients that were
/// refused try again after up to a second.
const MUCH_LONGER: Span = Span::secs(1);

/// What is known of a question after it was tried.
#[derive(Debug)]
pub struct Answer {
    /// The scenario that was run.
    pub plan: Plan,
    /// What came of it.
    pub trial: Trial,
    /// In one word.
    pub verdict: FaultOutcome,
    /// The masters with slots that were hit themselves, by their place in the plan: they are down at the end, were
    /// replaced, or clients have missed their slots for longer than those of the others.
    pub hit: Vec<usize>,
    /// The others with slots.
    pub others: Vec<usize>,
    /// What to do, each tried out.
    pub advice: Vec<Advice>,
    /// The errors of the mitigations that could not be tested, because their scenario is invalid.
    pub untested: Vec<Rejected>,
    /// The nodes that do not run any more.
    pub down: Vec<NodeNo>,
    /// The nodes that were taken away, if only for a while, or were down before.
    pub away: Vec<NodeNo>,
    /// After what time the fault ends by itself, if it says so.
    pub lasts: Option<Span>,
    /// Whether processes die, and nothing else happens.
    pub only_kills: bool,
    /// For how long the network was cut, if the question does not say how long.
    pub cut: Option<Span>,
}

impl Answer {
    /// Whether the fault is about nodes that are down already, so that it changes nothing.
    #[must_use]
    pub fn is_of_the_dead(&self) -> bool {
        faults::hit_the_dead(&self.plan)
    }

    /// The masters that were hit, those together that clients missed for about as long. A long list says less than
    /// one line.
    #[must_use]
    pub fn alike(&self) -> Vec<Vec<usize>> {
        const GROUPS_MAX: usize = 3;
        let missed = |shard: usize| self.trial.outage(&[shard]).median();
        let mut shards = self.hit.clone();
        shards.sort_by_key(|&shard| missed(shard));
        let mut groups: Vec<Vec<usize>> = Vec::new();
        for shard in shards {
            match groups.last_mut() {
                Some(group) if missed(shard) <= missed(group[0]) + MUCH_LONGER => group.push(shard),
                _ => groups.push(vec![shard]),
            }
        }
        if groups.len() > GROUPS_MAX { vec![self.hit.clone()] } else { groups }
    }
}

impl WhatifQuestion<'_> {
    /// Tries it out.
    ///
    /// # Errors
    /// If the faults or the settings mean nothing.
    pub fn answer(&self, bench: &Bench<'_>) -> Result<Answer, Box<Rejected>> {
        let mut answer = self.answer_in_short(bench)?;
        self.advise(bench, &mut answer);
        Ok(answer)
    }

    /// Tries out what to do, and adds what helps to an answer.
    pub fn advise(&self, bench: &Bench<'_>, answer: &mut Answer) {
        (answer.advice, answer.untested) = advice::of(self, bench, answer);
    }

    /// The same without saying what to do.
    ///
    /// # Errors
    /// If the faults or the settings mean nothing.
    pub fn answer_in_short(&self, bench: &Bench<'_>) -> Result<Answer, Box<Rejected>> {
        let plan = self.plan()?;
        let trial = bench.run_until_clear(&plan, self.runs);
        let (hit, others) = hit(&plan, &trial);
        let lasts = Extent::of(&plan).over;
        let away = faults::taken_away(&plan).into_iter().chain(plan.absent()).collect();
        Ok(Answer {
            verdict: FaultOutcome::of(&plan, &trial),
            hit,
            others,
            advice: Vec::new(),
            untested: Vec::new(),
            down: trial.down().to_vec(),
            away,
            lasts: (lasts > Span::ZERO).then_some(lasts),
            only_kills: faults::only_kills(&plan),
            cut: faults::stays_cut(&plan).then(|| Times::of(&plan).cut),
            plan,
            trial,
        })
    }
}

/// The masters with slots that were hit themselves, and the others. Where a cluster refuses everything, clients miss
/// the slots of all masters for as long. What one is missed for beyond that is its own outage.
fn hit(plan: &Plan, trial: &Trial) -> (Vec<usize>, Vec<usize>) {
    let shards = || (0..plan.masters.len()).filter(|&shard| !plan.masters[shard].slots.is_empty());
    let is_gone = |shard: usize| {
        let replaced = trial.fates(shard).filter(|fate| fate.heir.is_some()).count();
        trial.down().contains(&plan.masters[shard].node) || replaced >= majority(trial.runs())
    };
    // What happens in a few runs only is no part of the picture.
    let missed = |shard: usize| trial.outage(&[shard]).percentile(75);
    let shared = shards().filter(|&shard| !is_gone(shard)).map(missed).min().unwrap_or_default();
    let least = if shared == Span::ZERO { Span::ZERO } else { shared + MUCH_LONGER };
    shards().partition(|&shard| is_gone(shard) || missed(shard) > least)
}
