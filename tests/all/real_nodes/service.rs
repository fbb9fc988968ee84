//! Checks the record of service of real servers against clients in the same run.

use sim_engine::{ServiceLog, ServiceRecord};
use sim_fuzz::{FuzzedServer, Profile};
use sim_runner::{Options, Silence};
use sim_servers::virtual_time::{Servers, run_with_clients};

use crate::real_nodes::servers;
use crate::run::service_probes::clients::ProbingClients;
use crate::run::service_probes::compare::Comparison;
use crate::run::service_probes::scenario::ProbedScenario;
use crate::run::service_probes::{scripted, seeds};
use crate::support::size::extended;

fn probe(
    scenario: &ProbedScenario,
    servers: &Servers,
    comparison: &mut Comparison,
) -> ServiceRecord {
    let mut clients = ProbingClients::new(scenario);
    let run = run_with_clients(
        &scenario.plan,
        servers,
        &Options::default(),
        &mut |net| clients.act(net),
        &mut Silence,
    );
    let run = run.unwrap_or_else(|error| panic!("{error}\n{}", scenario.text));

    let mut log = ServiceLog::default();
    run.trace.replay(&scenario.plan, &mut log);
    let record = log.to_record(run.ended);
    comparison.add(scenario, &clients, &record);
    record
}

/// The servers take turns, so each seed runs once.
#[test]
#[ignore = "real servers"]
fn probes_match_the_record_of_random_scenarios() {
    let servers = Vec::from_iter(servers().iter().map(|it| FuzzedServer::probe(it).unwrap()));
    let mut comparison = Comparison::default();
    for seed in seeds(0..=extended(1, 5)) {
        let server = &servers[seed as usize % servers.len()];
        let mut profile = Profile::default();
        server.restrict_profile(&mut profile);
        probe(&ProbedScenario::generate(seed, profile), server.servers(), &mut comparison);
    }
    comparison.finish();
}

#[test]
#[ignore = "real servers"]
fn outages_that_the_cluster_state_hides_have_their_cause() {
    let steps = [
        "after 200ms redis-cli -p 7000 debug sleep 0.4",
        "after 800ms redis-cli -p 7001 client pause 400 write",
        "after 1400ms redis-cli -p 7001 config set maxmemory 1",
        "after 1600ms redis-cli -p 7002 config set min-replicas-to-write 1",
        "after 1800ms redis-cli -p 7000 cluster setslot 0 migrating {7001.id}",
    ];
    let scenario = scripted("replicas-per-master = 0", &steps, 2_500);
    let mut comparison = Comparison::default();
    for server in servers() {
        let record = probe(&scenario, &Servers::single(&server).unwrap(), &mut comparison);
        let outages = record.clients.outages();
        let causes = outages.iter().map(|it| it.service.access.cause().unwrap().name());
        assert_eq!(
            Vec::from_iter(causes),
            ["blocked", "client-pause", "out-of-memory", "no-replicas", "redirect-loop"]
        );
    }
    comparison.finish();
}
