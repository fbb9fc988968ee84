//! Follows the advice of `sim diagnose` on simulated clusters in random and in enumerated states.

use sim_runner::{Options, Sink};
use sim_scenario::plan::Plan;

use crate::support::operator::states::Data::{Current, Empty, Stale};
use crate::support::operator::states::Node::{Down, Up};
use crate::support::operator::states::{Shard, State};
use crate::support::operator::{self, Backend, Meaning, enumeration};
use crate::support::size::{extended, scaled};

const HEALTHY: Shard = Shard { master: Up(Current), replica: Up(Current) };

fn model(plan: &Plan, sink: &mut dyn Sink) {
    sim_runner::run(plan, &Options { without_logs: true, ..Options::default() }, sink);
}

fn versions() -> [(&'static str, Backend<'static>); 5] {
    ["6.2.3", "redis-7.0", "redis-8.10", "valkey-8.1", "valkey-9.1"]
        .map(|version| (version, &model as Backend<'_>))
}

#[test]
#[ignore = "slow; set ADVICE_SEEDS=0..500 for more clusters"]
fn advice_recovers_clusters_and_announces_every_loss() {
    operator::check(0..extended(5, 15), &versions());
}

#[test]
#[ignore = "slow; set ADVICE_SEEDS=0..500 for more clusters"]
fn every_key_ends_in_the_cluster_or_in_an_advised_backup() {
    operator::backups::check(70_000..70_000 + extended(6, 200), &versions());
}

#[test]
#[ignore = "slow"]
fn an_empty_master_or_an_interrupted_move_ends_with_all_keys() {
    operator::backups::assert_traps_are_repaired("redis-8.10", &model);
}

#[test]
#[ignore = "slow"]
fn skipping_a_backup_or_the_protection_of_a_move_loses_keys() {
    operator::backups::assert_safeguards_are_needed("redis-8.10", &model);
}

#[test]
#[ignore = "slow"]
fn no_value_is_lost_to_a_stale_replica_or_a_failed_over_target() {
    operator::cases::stale_replica("redis-8.10", &model);
    operator::cases::failed_over_target("redis-8.10", &model, true);
    operator::cases::failed_over_target("redis-8.10", &model, false);
}

#[test]
#[ignore = "slow"]
fn restart_or_forget_after_a_migration_loses_nothing_silently() {
    for seed in [10_079, 10_195, 20_134] {
        assert_eq!(operator::run_seed(seed, &versions()).silent_losses, 0);
    }
}

#[test]
#[ignore = "slow"]
fn keys_on_the_disk_of_a_forgotten_node_are_recovered() {
    assert!(operator::run_seed(10_255, &versions()).has_recovered);
}

#[test]
#[ignore = "slow; set ADVICE_STRIDE=1 for all states"]
fn enumerated_states_lose_no_key_unannounced() {
    enumeration::check_model(scaled(2_000, extended(1_800, 100)), model);
}

#[test]
#[ignore = "slow"]
fn skipping_the_prevention_of_elections_is_a_silent_loss() {
    let in_sync = Shard { master: Down(Current), replica: Up(Current) };
    let stale = Shard { master: Down(Current), replica: Up(Stale) };
    let state = State { shards: [in_sync, stale, HEALTHY], has_aof: true, shares_host: false };
    enumeration::assert_needed(Meaning::PreventElections, &state, &model);
}

#[test]
#[ignore = "slow"]
fn skipping_the_link_check_is_a_silent_loss() {
    let unsynced = Shard { master: Up(Current), replica: Up(Empty) };
    let state = State { shards: [unsynced, unsynced, HEALTHY], has_aof: false, shares_host: true };
    enumeration::assert_needed(Meaning::CheckLink, &state, &model);
}

#[test]
#[ignore = "slow"]
fn common_incidents_end_with_all_keys_and_working_replicas() {
    for (version, backend) in versions().into_iter().step_by(extended(4, 1)) {
        operator::cases::common_incidents(version, backend);
    }
}

#[test]
#[ignore = "slow"]
fn a_stopped_replica_with_newer_data_is_told_apart_from_its_twin() {
    let [dangerous, twin] = [Stale, Current].map(|data| {
        let shard = Shard { master: Up(data), replica: Down(Current) };
        State { shards: [shard, HEALTHY, HEALTHY], has_aof: true, shares_host: false }
    });
    enumeration::assert_told_apart(Meaning::CheckFiles, &dangerous, &twin, &model);
}

#[test]
#[ignore = "slow"]
fn duplicate_keys_and_lost_identities_are_repaired() {
    for seed in [60_005, 60_018, 60_043, 60_056, 60_068] {
        let result = operator::run_seed(seed, &versions());
        assert!(result.has_recovered && result.silent_losses == 0, "seed {seed}");
    }
}
