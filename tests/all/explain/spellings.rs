//! Equivalent spellings of a step have the same causes and timeline.

use sim_analysis::trace::{Timeline, Trace};
use sim_runner::{Options, Silence};

use crate::scenario::sequences::text;

#[test]
fn a_failover_is_attributed_to_its_command() {
    let mut timelines = Vec::new();
    for command in [
        "redis-cli -p 7003 cluster failover",
        "redis-cli -c -p 7003 cluster failover",
        "valkey-cli -h localhost -p 7003 CLUSTER failover",
        "redis-cli -u redis://127.0.0.1:7003 cluster failover",
        "beside 7003: redis-cli -p 7003 cluster failover",
        "failover 7003",
    ] {
        let steps = [
            &format!("after 1s {command}"),
            "after 1s redis-cli -p 7003 ping",
            "after 1s redis-cli -c -p 7001 cluster failover",
            "wait 2s",
        ];
        let plan = sim_scenario::load("a.toml", text("", &steps).as_bytes(), &[]).unwrap();
        let trace = Trace::of(&plan, &Options::default(), &mut Silence);

        let order = trace.events.iter().find(|event| {
            event.command_event.is_some() && event.kind.node().is_some_and(|node| node.0 == 3)
        });
        let cause = format!("{:?}", trace.events[order.unwrap().command_event.unwrap()].kind);
        assert!(cause.contains("7003") && cause.contains("failover"), "{command}: {cause}");
        timelines
            .push(Vec::from_iter(Timeline::of(&trace).rows.iter().map(|line| line.content.kind())));
    }
    timelines.dedup();
    assert_eq!(timelines.len(), 1, "{timelines:?}");
}
