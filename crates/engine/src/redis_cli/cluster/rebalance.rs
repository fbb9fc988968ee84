//! The `rebalance` subcommand, which distributes slots across masters by weight (cli §10).

use super::move_slot::{MoveMode, SlotMove};
use super::plan::PlannedMove;
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use crate::redis_cli::cluster::atomic::TaskProgress;
use crate::redis_cli::cluster::check::{NodeList, succeeded};
use crate::redis_cli::numbers::{atof, to_int};
use crate::redis_cli::release::{FAILS_WITH_SLOT_RANGE, MOVES_SLOT_RANGES};
use sim_core::{SLOTS, SharedSort, Since};

const REJECTS_MISSING_WEIGHT: Since = Since::redis(7, 0);

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `rebalance host:port`.
    pub(super) async fn rebalance(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        self.load_argument(arguments).await?;
        self.set_weights()?;
        let involved = self.involved_masters();
        let total_weight: f32 = involved.iter().fold(0.0, |sum, &node| sum + self[node].weight);

        // Only the error count matters, not the result of the check.
        succeeded(self.check_cluster(NodeList::Hidden).await)?;
        if self.errors > 0 {
            return Err(self.fail("*** Please fix your cluster problems before rebalancing\n"));
        }

        // A node's balance is the number of slots that it has above its weighted share.
        let exceeds_threshold = self.set_balances(&involved, total_weight);
        if !exceeds_threshold {
            let threshold = self.options.threshold;
            self.warn(format_args!(
                "*** No rebalancing needed! All nodes are within the {threshold:.2}% threshold.\n"
            ));
            return Ok(());
        }
        self.level_balances(&involved);

        let mut sorted = involved;
        sorted.shared_sort_by_key(|&node| self[node].balance);
        self.info(format_args!(
            ">>> Rebalancing across {} nodes. Total weight = {total_weight:.2}\n",
            sorted.len()
        ));
        if self.verbose {
            for &node in &sorted {
                let line =
                    format!("{} balance is {} slots\n", self[node].address, self[node].balance);
                self.print(line);
            }
        }
        self.move_surplus(&sorted).await
    }

    fn set_weights(&mut self) -> Result<(), EarlyExit> {
        for word in &self.options.weights {
            let (name, weight) = match word.split_once('=') {
                Some(parts) => parts,
                None if self.release.has(REJECTS_MISSING_WEIGHT) => {
                    return Err(self.fail(format_args!("*** invalid input {word}\n")));
                }
                None => (word.as_str(), ""),
            };
            let Some(node) = self.by_abbreviated_name(name) else {
                let master = self.terms.master;
                return Err(self.fail(format_args!("*** No such {master} node {name}\n")));
            };
            self[node].weight = atof(weight) as f32;
        }
        Ok(())
    }

    /// Returns the masters to rebalance. Masters without slots are only included with
    /// `--cluster-use-empty-masters`.
    fn involved_masters(&mut self) -> Vec<MemberIx> {
        let use_empty = self.options.use_empty_masters;
        let mut involved = Vec::new();
        for node in self.masters() {
            if self[node].master.is_some() {
                continue;
            }
            if use_empty || self[node].slot_count > 0 {
                involved.push(node);
            } else {
                self[node].weight = 0.0;
            }
        }
        involved
    }

    /// Computes each node's slot surplus. Returns true if any node exceeds the threshold.
    fn set_balances(&mut self, involved: &[MemberIx], total_weight: f32) -> bool {
        let threshold = self.options.threshold;
        let mut any_over = false;
        for &node in involved {
            let member = &mut self[node];
            let expected = to_int(f32::from(SLOTS) / total_weight * member.weight);
            // This overflows when the total weight is zero, as it does in redis-cli.
            member.balance = member.slot_count.wrapping_sub(expected);
            let over = if member.slot_count > 0 {
                let share = 100.0 * f64::from(expected) / f64::from(member.slot_count);
                (100.0 - share).abs() as f32 > threshold
            } else {
                expected > 1
            };
            any_over |= threshold > 0.0 && over;
        }
        any_over
    }

    /// Corrects for rounding by giving extra slots to the receiving nodes until the balances sum to
    /// zero.
    fn level_balances(&mut self, involved: &[MemberIx]) {
        let balances = involved.iter().map(|&node| self[node].balance);
        let mut surplus = balances.fold(0_i32, i32::wrapping_add);
        while surplus > 0 {
            for &node in involved {
                if surplus > 0 && self[node].balance <= 0 {
                    self[node].balance = self[node].balance.wrapping_sub(1);
                    surplus -= 1;
                }
            }
        }
    }

    /// Moves slots from the nodes with the largest surplus to the nodes with the largest deficit.
    async fn move_surplus(&mut self, sorted: &[MemberIx]) -> Result<(), EarlyExit> {
        let atomic = !self.options.simulate && self.supports_atomic_migration().await;

        // The nodes are sorted by balance: targets at the front, sources at the back.
        let mut front = 0;
        let mut back = sorted.len().saturating_sub(1);
        while front < back {
            let target = sorted[front];
            let source = sorted[back];
            let deficit = self[target].balance.wrapping_abs();
            let surplus = self[source].balance.wrapping_abs();
            let count = deficit.min(surplus);
            if count > 0 {
                self.move_batch(source, target, count, atomic).await?;
            }

            self[target].balance = self[target].balance.wrapping_add(count);
            self[source].balance = self[source].balance.wrapping_sub(count);
            if self[target].balance == 0 {
                front += 1;
            }
            if self[source].balance == 0 {
                back -= 1;
            }
        }
        Ok(())
    }

    /// Moves `count` slots between two nodes, printing a `#` for each.
    async fn move_batch(
        &mut self,
        source: MemberIx,
        target: MemberIx,
        count: i32,
        atomic: bool,
    ) -> Result<(), EarlyExit> {
        self.print(format!("Moving {count} slots {}\n", self.format_route(source, target)));
        let plan = self.plan(&[source], count);
        if self.release.has(MOVES_SLOT_RANGES) {
            return self.move_ranges(&plan, target, count).await;
        }
        if plan.len() != count as usize {
            return Err(self.fail("*** Assertion failed: Reshard table != number of slots"));
        }

        if atomic {
            let slots = plan.iter().map(|planned| planned.slot);
            self.migrate_atomically(source, target, slots, TaskProgress::Hidden).await?;
        }
        // After an atomic migration, only the bookkeeping and the progress marks are left.
        for PlannedMove { source, slot } in plan {
            let step = SlotMove { source, target, slot, mode: MoveMode::Rebalance };
            if atomic {
                self.record_slot_move(step);
            } else if !self.options.simulate {
                let outcome = self.move_slot(step).await;
                if let Err(EarlyExit::Failed) = outcome {
                    self.print_move_error("*** clusterManagerMoveSlot");
                }
                outcome?;
                self.record_slot_move(step);
            }
            self.print("#");
        }
        self.print("\n");
        Ok(())
    }

    /// Moves a batch like valkey-cli 9.1 and later. The former continues after a failed move.
    async fn move_ranges(
        &mut self,
        plan: &[PlannedMove],
        target: MemberIx,
        count: i32,
    ) -> Result<(), EarlyExit> {
        if self.options.simulate {
            self.print("#".repeat(count as usize) + "\n");
            return Ok(());
        }

        let is_complete = self.apply_table(plan, target, MoveMode::Rebalance).await?;
        if is_complete {
            self.print("\n");
        } else if self.release.has(FAILS_WITH_SLOT_RANGE) {
            return Err(EarlyExit::Failed);
        }
        Ok(())
    }
}
