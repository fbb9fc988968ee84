//! Follows the advice of `sim diagnose` on real servers that were broken at random.

use sim_runner::runner::Options;
use sim_runner::runner::record::Sink;
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{self, Servers};

use crate::support::operator::{self, Backend};

#[test]
#[ignore = "real servers; set ADVICE_SEEDS=0..50 for more clusters"]
fn advice_recovers_real_clusters_and_announces_every_loss() {
    let servers = super::servers().into_iter().map(|path| Servers::single(&path).unwrap());
    let backend = |servers: Servers| {
        let version = servers.version();
        let run = move |plan: &Plan, sink: &mut dyn Sink| {
            virtual_time::run_coarse(plan, &servers, &Options::default(), sink).unwrap();
        };
        (version, run)
    };
    let backends: Vec<_> = servers.map(backend).collect();
    let backends: Vec<_> = backends.iter().map(|(name, run)| (*name, run as Backend<'_>)).collect();
    operator::check(0..1, &backends);
}

#[test]
#[ignore = "real servers"]
fn no_value_is_lost_to_a_stale_replica_or_a_failed_over_target() {
    let path = super::servers().pop().expect("REAL_SERVERS names a server");
    let servers = Servers::single(&path).unwrap();
    let run = |plan: &Plan, sink: &mut dyn Sink| {
        virtual_time::run_coarse(plan, &servers, &Options::default(), sink).unwrap();
    };
    operator::cases::stale_replica(servers.version(), &run);
    operator::cases::failed_over_target(servers.version(), &run, true);
}
