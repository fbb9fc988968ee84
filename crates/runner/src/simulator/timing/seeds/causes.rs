//! Recognises common causes of seed-dependent output that waiting does not fix.

use std::collections::BTreeSet;

use super::comparison::SeedRuns;
use crate::interpreter::{LAST_SLOT_HINT, SETSLOT_ON_REPLICA};
use sim_engine::redis_cli::initial_addresses;
use sim_scenario::step::{Command, RedisCli, Step};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RandomCause {
    ShuffledReplicas,
    OrderOfMasters,
    ChoiceOfMaster,
    LastSlot,
}

impl RandomCause {
    /// Finds the redis-cli command at which two seeds diverge, by `last_step` at the latest.
    pub(super) fn find(
        runs: SeedRuns<'_>,
        waits: &[usize],
        last_step: usize,
    ) -> Option<RandomCause> {
        // The snapshot may leave out the command, and show only its consequences.
        let mut plan = runs.plan.clone();
        plan.test.only.clear();
        plan.test.omits_epochs = true;
        let whole = SeedRuns { plan: &plan, ..runs };
        let step = whole.first_difference(waits, runs.seeds[1]).min(last_step);
        let Step::Command(Command::RedisCli(cli)) = &plan.steps[step].step else { return None };

        // Only a difference in the decisions counts, not one in the state that redis-cli has found.
        let [one, other] = [0, 1].map(|index| whole.output(waits, runs.seeds[index], step).text);
        let differ_in = |part: &str| {
            let lines = |text| str::lines(text).filter(|line| line.contains(part));
            lines(&one).ne(lines(&other))
        };
        match cli.cluster_command()? {
            "create" if shares_host(cli) && differ_in("replicates ") => {
                Some(RandomCause::ShuffledReplicas)
            }
            "reshard" | "rebalance" if differ_in(SETSLOT_ON_REPLICA) => Some(RandomCause::LastSlot),
            "reshard" | "rebalance" if differ_in("Moving ") && !differ_in(" slots:") => {
                Some(RandomCause::OrderOfMasters)
            }
            "add-node" if differ_in("Automatically selected") && !differ_in("replicates ") => {
                Some(RandomCause::ChoiceOfMaster)
            }
            _ => None,
        }
    }

    /// States the cause and its cure.
    pub(super) fn describe(self) -> String {
        match self {
            RandomCause::ShuffledReplicas => {
                "`--cluster create` shuffles the replicas of nodes that share a host. Start with \
                 `formed = true`, or give each node its own `ip`."
                    .to_owned()
            }
            RandomCause::OrderOfMasters => {
                "redis-cli orders masters with equal numbers of slots at random, which decides who \
                 gets which slots. Write a `--cluster reshard` for each source, with `--cluster-from` \
                 and `--cluster-to`."
                    .to_owned()
            }
            RandomCause::ChoiceOfMaster => {
                "`add-node` picks at random among the masters with the fewest replicas. Name one with \
                 `--cluster-master-id`."
                    .to_owned()
            }
            RandomCause::LastSlot => format!(
                "A master that gives away its last slot becomes a replica, and refuses SETSLOT if \
                 that comes later; {LAST_SLOT_HINT}."
            ),
        }
    }
}

fn shares_host(cli: &RedisCli) -> bool {
    let addresses = initial_addresses(&cli.words);
    BTreeSet::from_iter(addresses.iter().map(|address| &address.host)).len() < addresses.len()
}
