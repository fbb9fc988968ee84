//! Tests that `sim diagnose` uses all of the evidence, however it is divided into files.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::scaled;

const ONE_LISTING: &str = include_str!("../../../data/diagnose/files/one-listing.txt");
const CALL_INFO: &str = include_str!("../../../data/diagnose/files/call-info.txt");
const QUORUM_LOST: &str = include_str!("../../../data/diagnose/files/quorum-lost.txt");
const DEAD_NODE: &str = include_str!("../../../data/diagnose/files/dead-node.txt");
const LONE_NODE: &str = include_str!("../../../data/diagnose/files/lone-node-info.txt");
const PRIVATE: &str = include_str!("../../../data/diagnose/files/private-myself.txt");

fn diagnose(texts: &[&str]) -> Finished {
    let names = Vec::from_iter((0..texts.len()).map(|index| format!("{index}.txt")));
    let files = Vec::from_iter(names.iter().map(String::as_str).zip(texts.iter().copied()));
    Project::with(&files).sim(&format!("diagnose {}", names.join(" ")))
}

/// Returns sets of evidence, each as the outputs of its commands.
fn collections() -> Vec<Vec<String>> {
    let (first, second) = QUORUM_LOST.split_at(QUORUM_LOST.rfind("\na14729eb").unwrap() + 1);
    let commands = LONE_NODE.split("redis-cli").skip(1).map(|rest| format!("redis-cli{rest}"));
    let owned = |parts: &[&str]| Vec::from_iter(parts.iter().map(|&part| part.to_owned()));
    vec![
        owned(&[first, DEAD_NODE, "", second]),
        owned(&[DEAD_NODE, first, second, ""]),
        owned(&[ONE_LISTING, CALL_INFO]),
        owned(&["", CALL_INFO, ONE_LISTING]),
        commands.collect(),
    ]
}

proptest! {
    #![proptest_config(Config { cases: scaled(2, 24), rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn separate_files_give_the_report_of_their_concatenation(which in 0..5usize, cuts in 1..32u8) {
        let outputs = &collections()[which];
        let mut files = vec![outputs[0].clone()];
        for (index, output) in outputs[1..].iter().enumerate() {
            if (cuts >> index) & 1 == 1 {
                files.push(String::new());
            }
            files.last_mut().unwrap().push_str(output);
        }

        let whole = diagnose(&[&outputs.concat()]);
        let separate = diagnose(&Vec::from_iter(files.iter().map(String::as_str)));
        prop_assert!(matches!(whole.code, Some(0 | 1)), "{whole:?}");
        prop_assert_eq!((separate.code, separate.stdout), (whole.code, whole.stdout));
    }
}

#[test]
fn a_dead_node_does_not_cancel_the_plan() {
    diagnose(&[QUORUM_LOST, DEAD_NODE, ""]).assert(1, &["Prevent automatic restarts", "is empty"]);
    diagnose(&[DEAD_NODE, ""]).assert(2, &["no nodes found"]);
}

#[test]
fn a_healthy_listing_gets_the_commands_for_a_full_check() {
    let commands =
        ["--cluster call 10.0.0.1:6379 cluster nodes", "--cluster call 10.0.0.1:6379 info"];
    diagnose(&[ONE_LISTING]).assert(0, &["Healthy as far as checked"]).assert(0, &commands);
}

#[test]
fn the_info_of_a_node_that_lost_its_id_is_used() {
    unwrapped(diagnose(&[LONE_NODE]))
        .assert(1, &["the lone node 10.0.0.2:6379 (1982 keys)"])
        .assert_lacks("cannot tell which node");
}

#[test]
fn a_private_own_address_among_public_peers_is_a_concern() {
    let project = Project::with(&[
        ("nat.txt", PRIVATE),
        ("public.txt", &PRIVATE.replace("172.16.30.41", "203.0.113.41")),
        ("private.txt", &PRIVATE.replace("203.0.113.", "172.16.30.")),
    ]);
    unwrapped(project.sim("diagnose nat.txt")).assert(1, &["cluster-announce-ip", "another node"]);
    unwrapped(Finished::of(
        project.command("whatif nat.txt --runs 1").arg("kill host 172.16.30.41"),
    ))
    .assert(0, &["counts as a separate host"]);
    for twin in ["public.txt", "private.txt"] {
        project.sim(&format!("diagnose {twin}")).assert(0, &[]).assert_lacks("private address");
    }
}
