//! Tests that a cluster which may already be down gets no prediction.

use sim_advice::whatif::WhatifQuestion;

use super::question;
use crate::support::capture::read_for_analysis;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::sample;

/// The view of the last of three masters, followed by its CLUSTER INFO.
const QUORUM_LOST: &str = include_str!("../../data/listings/quorum-lost.txt");
const REQUEST: &str = "redis-cli -h 192.0.2.14 -p 6379 cluster nodes";

/// Returns the listing of node 192.0.2.`author`, with a flag on some of the other nodes.
fn view(author: u8, flags: &[(u8, &str)]) -> String {
    let mut text = format!("$ redis-cli -h 192.0.2.{author} cluster nodes\n");
    for (line, host) in QUORUM_LOST.lines().skip(1).zip(11..=16) {
        let line = line.replace("myself,", "").replace(",fail?", "").replace("disconn", "conn");
        let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
        if host == author {
            words[2].insert_str(0, "myself,");
        }
        if let Some((_, flag)) = flags.iter().find(|(flagged, _)| *flagged == host) {
            words[2] += &format!(",{flag}");
        }
        text += &(words.join(" ") + "\n");
    }
    text
}

fn minority(author: u8) -> String {
    view(author, &[(12, "fail?"), (13, "fail?")])
}

fn may_be_down(text: &str) -> bool {
    read_for_analysis(text).unwrap_or_else(|errors| panic!("{text}{errors:?}")).may_be_down
}

fn whatif(listing: &str, arguments: &str) -> Finished {
    unwrapped(
        Project::with(&[("nodes.txt", listing)]).sim(&format!("whatif nodes.txt {arguments}")),
    )
}

#[test]
fn a_lost_quorum_gets_a_request_instead_of_a_prediction() {
    let faults = ["reboot host 192.0.2.11", "kill each host", "kill 192.0.2.11 --without-each"];
    for fault in sample(2, faults) {
        let finished = whatif(QUORUM_LOST, fault);
        finished
            .assert(0, &["no majority", "`cluster_state:fail`", REQUEST])
            .assert_lacks("assuming");
        assert!(finished.stdout.starts_with("The cluster may already be down"), "{finished:?}");
    }
}

#[test]
fn a_lost_quorum_gets_no_record() {
    for format in ["json", "csv"] {
        let finished = whatif(QUORUM_LOST, &format!("kill 192.0.2.11 --format {format}"));
        assert_eq!(finished.assert(2, &["may already be down", REQUEST]).stdout, "");
    }
}

#[test]
fn the_library_rejects_a_lost_quorum() {
    let plan = |text: &str| {
        let cluster = read_for_analysis(text).unwrap();
        WhatifQuestion { cluster, ..question("kill 192.0.2.11:6379", 1) }.plan()
    };
    assert!(plan(QUORUM_LOST).unwrap_err().render().contains("may already be down"));
    assert!(plan(&view(11, &[(12, "fail?")])).is_ok());
}

#[test]
fn input_without_a_working_view_may_be_down() {
    let two_masters =
        view(11, &[(12, "fail?")]).replace(" 10923-16383", "").replace("-10922", "-16383");
    for text in [
        minority(11),
        minority(14),
        two_masters,
        view(11, &[(12, "fail"), (13, "fail?")]),
        view(11, &[]) + "cluster_state:fail\n",
        view(11, &[(12, "fail?")]) + "cluster_state:fail\n",
        view(11, &[]) + &minority(11),
        minority(11) + &view(12, &[(11, "fail?"), (13, "fail?")]),
        view(11, &[]) + "cluster_state:fail\n" + &view(12, &[]) + "cluster_state:fail\n",
        minority(11) + "Could not connect to Redis at 192.0.2.12:6379: Connection refused\n",
    ] {
        assert!(may_be_down(&text), "{text}");
    }
}

#[test]
fn input_with_a_working_view_is_simulated() {
    let mut own_entries = String::new();
    for author in 11..=16 {
        let listing = view(author, &[]);
        own_entries += listing.lines().find(|line| line.contains("myself")).unwrap();
        own_entries.push('\n');
    }
    for text in [
        view(11, &[(12, "fail?")]),
        view(11, &[(12, "fail?"), (14, "fail?"), (15, "fail"), (16, "fail?")]),
        view(11, &[(12, "fail?")]) + "cluster_state:ok\n",
        QUORUM_LOST.to_owned() + &view(12, &[]),
        minority(11) + &view(11, &[]),
        own_entries,
    ] {
        assert!(!may_be_down(&text), "{text}");
    }
}

#[test]
fn a_confirmed_outage_is_simulated_with_stopped_masters() {
    for text in [minority(11) + &minority(14), view(11, &[(12, "fail")])] {
        let cluster = read_for_analysis(&text).unwrap();
        assert!(!cluster.may_be_down && !cluster.nodes[1].is_up, "{text}");
    }
}
