//! Follows the advice of `sim diagnose` on real servers in random and in enumerated states.

use sim_runner::{Options, Sink};
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{self, Servers};

use crate::support::operator::{self, Backend};
use crate::support::size::extended;

fn with_backends(test: impl FnOnce(&[(&'static str, Backend<'_>)])) {
    let servers = super::servers().into_iter().map(|path| Servers::single(&path).unwrap());
    let backend = |servers: Servers| {
        let version = servers.version();
        let run = move |plan: &Plan, sink: &mut dyn Sink| {
            virtual_time::run_with_coarse_polling(plan, &servers, &Options::default(), sink)
                .unwrap();
        };
        (version, run)
    };
    let backends: Vec<_> = servers.map(backend).collect();
    let backends: Vec<_> = backends.iter().map(|(name, run)| (*name, run as Backend<'_>)).collect();
    test(&backends);
}

#[test]
#[ignore = "real servers; set ADVICE_SEEDS=0..50 for more clusters"]
fn advice_recovers_real_clusters_and_announces_every_loss() {
    with_backends(|backends| operator::check(0..1, backends));
}

#[test]
#[ignore = "real servers; set ADVICE_STATES=30 for more states"]
fn enumerated_states_lose_no_key_unannounced() {
    with_backends(|backends| operator::enumeration::check_servers(2, backends));
}

#[test]
#[ignore = "real servers"]
fn no_value_is_lost_to_a_stale_replica_or_a_failed_over_target() {
    let path = super::servers().pop().expect("REAL_SERVERS names a server");
    let servers = Servers::single(&path).unwrap();
    let run = |plan: &Plan, sink: &mut dyn Sink| {
        virtual_time::run_with_coarse_polling(plan, &servers, &Options::default(), sink).unwrap();
    };
    operator::cases::stale_replica(servers.version(), &run);
    operator::cases::failed_over_target(servers.version(), &run, true);
}

#[test]
#[ignore = "real servers"]
fn an_empty_master_or_an_interrupted_move_ends_with_all_keys() {
    with_backends(|backends| {
        let &(version, backend) = backends.last().expect("REAL_SERVERS names a server");
        operator::backups::assert_traps_are_repaired(version, backend);
    });
}

#[test]
#[ignore = "real servers"]
fn common_incidents_end_with_all_keys_and_working_replicas() {
    with_backends(|backends| {
        for &(version, backend) in backends.iter().step_by(extended(2, 1)) {
            operator::cases::common_incidents(version, backend);
        }
    });
}
