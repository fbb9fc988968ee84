//! The verdicts of assertions on real servers.

use sim_runner::{Options, Silence, Sink, Summary};
use sim_scenario::plan::Plan;
use sim_servers::virtual_time::{self, Servers};

use crate::real_nodes::servers;
use crate::scenario::assertions::{served, table, timing};
use crate::scenario::auto_wait;
use crate::scenario::settling::{self, final_state};
use crate::support::procedures;
use crate::support::size::extended;
use crate::textbook;

fn run(servers: &Servers, plan: &Plan) -> Summary {
    virtual_time::run(plan, servers, &Options::default(), &mut Silence).unwrap().summary
}

/// The table needs 700 runs, so only a sample is checked unless `WHOLE_TABLE` is set.
#[test]
#[ignore = "real servers"]
fn a_server_gives_the_verdicts_of_the_manual() {
    let server = Servers::single(&servers()[0]).unwrap();
    let stride = if std::env::var_os("WHOLE_TABLE").is_some() { 1 } else { extended(59, 4) };
    table::check(stride, &["expect"], &|plan| run(&server, plan));
}

#[test]
#[ignore = "real servers"]
fn every_outage_is_noticed() {
    for path in servers().into_iter().step_by(extended(2, 1)) {
        let server = Servers::single(&path).unwrap();
        timing::check(extended(3, 1), &|plan| run(&server, plan));
    }
}

#[test]
#[ignore = "real servers"]
fn ordinary_faults_match_the_specification() {
    for program in servers().into_iter().step_by(extended(2, 1)) {
        let server = Servers::single(&program).unwrap();
        for case in textbook::a_few_cases() {
            textbook::check_assertions(&case, &|plan| run(&server, plan));
        }
    }
}

#[test]
#[ignore = "real servers"]
fn refused_and_held_writes_are_not_healthy() {
    for program in servers().into_iter().step_by(extended(2, 1)) {
        let server = Servers::single(&program).unwrap();
        served::check_cases(&|plan| run(&server, plan));
    }
}

#[test]
#[ignore = "real servers"]
fn the_wait_for_a_settled_cluster_covers_all_that_a_fault_begins() {
    let server = Servers::single(servers().last().unwrap()).unwrap();
    settling::check_cases(extended(4, 1), &|plan| run(&server, plan));
}

#[test]
#[ignore = "real servers"]
fn a_settled_cluster_does_not_change() {
    let programs = servers();
    let check = |seed: u64| {
        let server = Servers::single(&programs[seed as usize % programs.len()]).unwrap();
        final_state::check(seed, "6.2.3", &|plan, sink| {
            let run = virtual_time::run(plan, &server, &Options::default(), sink);
            run.ok().map(|run| run.summary)
        })
    };

    // The stride spreads a small sample over the list of faults. Real servers refuse some of them.
    let wanted = extended(2, 30);
    let verdicts = (0..49).map(|index| check(index * 13 % 49));
    let verdicts = verdicts.filter(|verdict| *verdict != final_state::Verdict::Skipped);
    let verdicts: Vec<_> = verdicts.take(wanted).collect();
    assert_eq!(verdicts.len(), wanted);
    final_state::assert_final(&verdicts);
}

#[test]
#[ignore = "real servers"]
fn each_procedure_without_waits_stores_its_final_state() {
    let server = Servers::single(servers().last().unwrap()).unwrap();
    let on_server = |plan: &Plan, sink: &mut dyn Sink| {
        virtual_time::run(plan, &server, &Options::default(), sink).unwrap().summary
    };
    // An upgrade needs a second program.
    let procedures = procedures::all(server.version());
    for procedure in procedures
        .iter()
        .filter(|procedure| procedure.name != "rolling upgrade")
        .step_by(extended(9, 1))
    {
        auto_wait::check_procedure(procedure, server.version(), 2_000, &on_server);
    }
}
