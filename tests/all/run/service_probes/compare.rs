//! Compares the results of probes with a record of service.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use sim_core::{Reply, Slot, Time};
use sim_engine::{NodeNo, ServiceHistory, ServiceRecord, SlotService, StaleMasterPeriod};
use sim_node::Access;

use crate::run::service_probes::clients::{ProbingClients, Request, Round};
use crate::run::service_probes::oracle::{Client, Sight, State, sides};
use crate::run::service_probes::scenario::ProbedScenario;

#[derive(Default)]
pub struct Comparison {
    /// The number of probes by their category and its detail, such as a state and its cause.
    pub counts: BTreeMap<(&'static str, &'static str), u64>,
    pub mismatches: Vec<String>,
}

impl Comparison {
    pub fn add(
        &mut self,
        scenario: &ProbedScenario,
        clients: &ProbingClients,
        record: &ServiceRecord,
    ) {
        let rounds = &clients.rounds;
        let slots = Vec::from_iter(scenario.shards.iter().flat_map(|it| [it.0, it.1]));
        let earlier = self.mismatches.len();
        assert!(!record.clients.is_partial(), "{}", scenario.text);

        self.compare_history(rounds, &slots, None, &record.clients);
        self.compare_sides(rounds, record);
        for side in &record.sides {
            self.compare_history(rounds, &slots, Some(&side.nodes), &side.history);
        }
        for period in &record.stale_periods {
            for &(_, slot) in scenario.shards.iter().filter(|it| period.slots.contains(it.1)) {
                self.compare_doomed(clients, period, slot);
            }
        }

        if let found @ [first, ..] = &self.mismatches[earlier..] {
            let seed = scenario.plan.header.seed.0;
            println!("seed {seed}: {} mismatches, first {first}\n{}", found.len(), scenario.text);
        }
    }

    /// Prints the counts, and fails if there was a mismatch.
    pub fn finish(&self) {
        for ((category, detail), count) in &self.counts {
            println!("{count:>10}  {category} {detail}");
        }
        assert!(self.counts.contains_key(&("served", "")));
        assert_eq!(self.mismatches.len(), 0, "probes contradict the record");
    }

    fn count(&mut self, category: &'static str, detail: &'static str) {
        *self.counts.entry((category, detail)).or_default() += 1;
    }

    /// Checks that the record has each probe's result at some time while the probe was under way.
    /// The rounds leave no gap, so this finds both missing and invented outages.
    fn compare_history(
        &mut self,
        rounds: &[Round],
        slots: &[Slot],
        side: Option<&[NodeNo]>,
        history: &ServiceHistory,
    ) {
        let mut clients = vec![BTreeSet::from([Client::NEW]); slots.len()];
        let changes = Vec::from_iter(slots.iter().map(|&slot| changes_of(history, slot)));

        // A side's history begins with a fault, which a round of the same instant may precede.
        let is_covered = |round: &&Round| {
            side.is_none() || history.start() < round.from && round.from < history.end()
        };
        for round in rounds.iter().filter(is_covered) {
            let sight = Sight::new(round, side);
            for ((&slot, clients), changes) in slots.iter().zip(&mut clients).zip(&changes) {
                if round.to > history.end() {
                    self.count("skipped:", "the side ended during the probe");
                    continue;
                }
                *clients = clients.iter().flat_map(|client| client.next(&sight, slot)).collect();
                let states = BTreeSet::from_iter(clients.iter().map(|client| client.state));
                let first = changes.partition_point(|it| it.0 < round.from).saturating_sub(1);
                let recorded = &changes[first..changes.partition_point(|it| it.0 <= round.to)];

                let Some((_, service)) = recorded.iter().find(|it| states.contains(&state(&it.1)))
                else {
                    self.mismatches.push(format!("at {:?}, slot {slot}, side {side:?}\n  probes: {clients:?}\n  record: {recorded:?}{}", round.from, replies(&sight, slot)));
                    continue;
                };
                self.count(
                    service.access.name(),
                    service.access.cause().map_or("", |it| it.name()),
                );
                if side.is_some() {
                    self.count("~ of these,", "on a side");
                }
                if states.len() > 1 {
                    self.count("~ of these,", "with two possible results");
                    clients.retain(|client| recorded.iter().any(|it| state(&it.1) == client.state));
                }
            }
        }
    }

    fn compare_sides(&mut self, rounds: &[Round], record: &ServiceRecord) {
        // A node that never replies may or may not have run, so it is left out.
        let surveys = rounds.iter().flat_map(|round| &round.surveys);
        let nodes: BTreeSet<NodeNo> =
            surveys.filter(|it| !it.1.replies.is_empty()).map(|it| it.0.1).collect();
        for round in rounds {
            for expected in sides(&round.paths, &nodes) {
                let is_recorded = record.sides.iter().any(|side| {
                    (side.history.start()..=side.history.end()).contains(&round.from)
                        && side.nodes.iter().filter(|it| nodes.contains(it)).eq(&expected)
                });
                if !is_recorded {
                    self.mismatches.push(format!("at {:?}: no side {expected:?}", round.from));
                }
            }
        }
    }

    fn compare_doomed(&mut self, clients: &ProbingClients, period: &StaleMasterPeriod, slot: Slot) {
        let mut survivors = clients.final_tokens(slot);
        if survivors.len() > 1 || period.to >= clients.rounds.last().unwrap().from {
            // The old master has not learnt of its successor yet.
            survivors.remove(&period.node);
        }

        for round in clients.rounds.iter().filter(|it| period.from <= it.from && it.to <= period.to)
        {
            for (&(_, node), survey) in &round.surveys {
                if node != period.node || survey.reply(Request::Write(slot)) != Some(&Reply::Int(1))
                {
                    continue;
                }
                if survivors.is_empty() {
                    self.count("skipped:", "a doomed write whose slot cannot be read at the end");
                } else if survivors.values().all(|tokens| tokens.contains(&*survey.token)) {
                    self.mismatches.push(format!(
                        "at {:?}: a write survived on {:?} despite {period:?}",
                        round.from,
                        survivors.keys()
                    ));
                } else {
                    self.count("doomed", "and gone");
                }
            }
        }
    }
}

fn changes_of(history: &ServiceHistory, slot: Slot) -> Vec<(Time, SlotService)> {
    let mut changes =
        vec![(Time::ZERO, history.cursor().seek(Time::ZERO).slots().owner(slot).unwrap())];
    for &(at, run) in history.changes() {
        if (run.first..=run.last).contains(&slot) {
            changes.push((at, run.owner));
        }
    }
    changes
}

fn state(service: &SlotService) -> State {
    match service.access {
        Access::Served => State::Served,
        Access::WritesPostponed(_) => State::Held,
        Access::WritesRefused(_) => State::Refused,
        Access::Down(_) => State::Down,
    }
}

fn replies(sight: &Sight<'_>, slot: Slot) -> String {
    let mut text = String::new();
    for (node, survey) in &sight.surveys {
        let [read, write] = [Request::Read(slot), Request::Write(slot)].map(|request| {
            survey.reply(request).map_or("-", |reply| reply.error().unwrap_or("ok"))
        });
        write!(text, "\n  node {}: {read} / {write}, waiting for {:?}", node.0, survey.waiting)
            .unwrap();
    }
    text
}
