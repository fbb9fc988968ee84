//! Tests that timeline rows describe cuts and repairs by the groups that they separate.

use sim_analysis::trace::{RowContent, Timeline, Trace};
use sim_runner::{Options, Silence};

use super::questions::plan;

fn fault_rows(steps: &[&str]) -> Vec<String> {
    let plan = plan("", &[steps, &["wait 4s"]].concat());
    let trace = Trace::of(&plan, &Options::default(), &mut Silence);
    let rows = Timeline::of(&trace).rows.into_iter();
    rows.filter(|row| matches!(row.content, RowContent::Fault(_))).map(|row| row.text).collect()
}

#[test]
fn overlapping_partitions_show_the_resulting_sides() {
    assert_eq!(
        fault_rows(&["isolate 7003 for 3s", "wait 1s", "isolate 7000"]),
        [
            "the network is partitioned: 7003 | the others",
            "the network is partitioned: 7000 | 7003 | 7001, 7002, 7004 and 7005",
            "7003 is reconnected to 7001, 7002, 7004 and 7005; still partitioned: 7000 | the others",
        ]
    );
}

#[test]
fn every_kind_of_cut_names_its_sides() {
    for (step, expected) in [
        ("flap 7000 | rest every 1s for 2s", ": 7000 | the others"),
        ("partition 7000 | 7001", ": 7000 | 7001 | 7002, 7003, 7004 and 7005"),
        ("partition 7000 clients | rest", ": 7000 and the clients | the others"),
        ("partition 7000 | rest clients", ": 7000 | the other nodes and the clients"),
        ("cut 7002 <-> 7000 7001 7004", "7002 is cut off from 7000, 7001 and 7004"),
        ("cut 7000 <-> 7001", "7000 and 7001 cannot reach each other"),
        ("cut 7000 7001 -> 7002", "traffic from 7000 and 7001 to 7002 is cut"),
    ] {
        let rows = fault_rows(&[step]);
        assert!(rows[0].ends_with(expected), "{step}: {rows:?}");
    }
}

#[test]
fn partial_heal_names_only_the_paths_that_were_cut() {
    let rows = fault_rows(&["isolate 7000", "wait 2s", "heal 7000 7001 -> 7002"]);
    assert_eq!(rows[1], "traffic from 7000 to 7002 is restored");
}
