//! Tests the listings of a script that has no output or assertion of its own.

use serde_json::Value;

use crate::support::project::Project;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n";
const NOTE: &str = "7002 was back before anyone noticed";

fn transcript(text: &str) -> String {
    Project::with(&[("a.txt", text)]).sim("run a.txt").assert(0, &[]).stdout.clone()
}

/// Returns the output of each `cluster SUBCOMMAND`.
fn replies<'a>(transcript: &'a str, subcommand: &str) -> Vec<&'a str> {
    let command = format!(" cluster {subcommand}\n");
    let rests = transcript.split(&command).skip(1);
    rests.map(|rest| rest.split("\n\n").next().unwrap().trim_end()).collect()
}

/// Returns the first CLUSTER INFO without its counters of messages, which depend on the time.
fn state(transcript: &str) -> Vec<&str> {
    replies(transcript, "info")[0].lines().take_while(|line| !line.contains("_stats_")).collect()
}

/// Returns the flags of each node in a listing, by port.
fn flags(listing: &str) -> Vec<String> {
    let fields = listing.lines().map(|line| Vec::from_iter(line.split(' ')));
    let mut flags = Vec::from_iter(fields.map(|it| format!("{} {}", &it[1][10..14], it[2])));
    flags.sort();
    flags
}

#[test]
fn the_shortest_scenario_is_stored_with_the_cluster() {
    let project = Project::with(&[("a.txt", "segfault 7002, restart\n")]);
    let printed = project.sim("run a.txt").assert(0, &[NOTE]).stdout.clone();
    insta::assert_snapshot!(printed);

    project.sim("test a.txt --update").assert(0, &[]);
    let files = project.files(".");
    let (_, stored) = files.iter().find(|(name, _)| name.ends_with(".snap")).unwrap();
    assert_eq!(state(stored), state(&printed));
    assert_eq!(flags(replies(stored, "nodes")[0]), flags(replies(&printed, "nodes")[0]));

    project.sim("test a.txt").assert(0, &[]);
    project.sim("test a.txt --set cluster.masters=4").assert(1, &["cluster_size:4"]);
}

#[test]
fn two_lines_show_the_failover() {
    let printed = transcript("segfault 7002\nrestart 7002\n");
    let listings = Vec::from_iter(replies(&printed, "nodes").into_iter().map(flags));
    assert_eq!(listings.len(), 2, "{printed}");
    assert_eq!([&listings[0][2], &listings[0][5]], ["7002 master,fail", "7005 master"]);
    assert_eq!([&listings[1][2], &listings[1][5]], ["7002 slave", "7005 master"]);
    assert!(!printed.contains(NOTE));
}

#[test]
fn a_listing_has_what_the_commands_would_print() {
    let listed = transcript("kill 7000\n");
    let typed = transcript("kill 7000\ncluster nodes\ncluster info\n");
    assert!(listed.contains("$ redis-cli -p 7001 cluster info\n"), "{listed}");
    assert_eq!(flags(replies(&listed, "nodes")[0]), flags(replies(&typed, "nodes")[0]));
    assert_eq!(state(&listed), state(&typed));
}

#[test]
fn a_script_with_a_query_a_command_or_an_assertion_gets_no_listing() {
    for step in
        ["on 7000 ping", "set foo 1", "expect 7002 running", "wait until 7002 running", "log 7000"]
    {
        let printed = transcript(&format!("segfault 7002, restart\n{step}\n"));
        assert!(!printed.contains("cluster_state") && !printed.contains(NOTE), "{printed}");
    }
}

#[test]
fn a_followed_log_has_no_listing() {
    let project = Project::with(&[("a.txt", "segfault 7002, restart\n")]);
    project
        .sim("run a.txt --log 7002")
        .assert(0, &["Ready to accept"])
        .assert_lacks("cluster nodes");
}

#[test]
fn listings_do_not_change_the_run() {
    let text =
        format!("{CLUSTER}script.steps = ['kill 7002', 'wait 1s', 'restart 7002', 'wait 5s']");
    let project = Project::with(&[("a.toml", &text)]);
    let printed = project.sim("run a.toml --format json").stdout;
    assert!(printed.contains("If no other step followed") && printed.contains("master,fail"));

    let plan = redis_cluster_sim::load("a.toml", text.as_bytes(), &[]).unwrap();
    let unlisted =
        redis_cluster_sim::run(&plan, &Default::default(), &mut redis_cluster_sim::Silence);
    let end: Value = serde_json::from_str(printed.lines().last().unwrap()).unwrap();
    assert_eq!(end["fingerprint"], format!("{:016x}", unlisted.summary.fingerprint));
}

#[test]
fn a_password_or_a_dead_cluster_is_no_obstacle() {
    let text = format!(
        "{CLUSTER}config = {{ requirepass = 'a', masterauth = 'a' }}\nscript.steps = ['kill 7002']"
    );
    Project::with(&[("a.toml", &text)]).sim("run a.toml").assert(0, &["cluster_state:ok"]);
    assert!(transcript("kill all\n").contains("No running node can list the cluster."));
}
