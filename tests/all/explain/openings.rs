//! The first screen of `sim timeline` for shipped scenarios, procedures and lost writes.

use std::path::Path;

use rayon::prelude::*;

use crate::support::procedures;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::sample;

const CLUSTER: &str = "cluster = { masters = 3, replicas-per-master = 1, formed = true }\n\
                       config.cluster-node-timeout = 3000";
const LINES_MAX: usize = 20;

fn project(settings: &str, steps: &[&str]) -> Project {
    Project::with(&[("a.toml", &format!("{settings}\nscript.steps = {steps:?}"))])
}

/// Returns the text above the grid.
fn opening(project: &Project, file: &str) -> String {
    let output = project.sim(&format!("timeline {file}")).stdout;
    let (opening, _) = output.split_once("\nSeconds since").unwrap();
    assert!(opening.lines().count() <= LINES_MAX, "{opening}");
    assert!(!opening.contains("unexplained"), "{opening}");
    opening.to_owned()
}

#[track_caller]
fn assert_opening(steps: &[&str], present: &[&str], absent: &[&str]) {
    let text =
        Vec::from_iter(opening(&project(CLUSTER, steps), "a.toml").split_whitespace()).join(" ");
    assert!(present.iter().all(|phrase| text.contains(phrase)), "{text}");
    assert!(!absent.iter().any(|phrase| text.contains(phrase)), "{text}");
}

#[test]
#[ignore = "slow"]
fn each_shipped_scenario() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let files = directory.read_dir().unwrap().map(|entry| entry.unwrap().file_name());
    let mut names = Vec::from_iter(
        files.filter_map(|name| Some(name.to_str()?.strip_suffix(".toml")?.to_owned())),
    );
    // This scenario lasts for a day.
    names.retain(|name| name != "antirez_partitions");
    names.sort_unstable();

    let project = Project::with(&[]);
    let describe =
        |name: &String| format!("## {name}\n{}\n", opening(&project, &format!("@{name}")));
    insta::assert_snapshot!(names.par_iter().map(describe).collect::<String>());
}

#[test]
#[ignore = "slow"]
fn each_procedure() {
    let mut text = String::new();
    for version in ["6.2.3", "redis-8.10"] {
        for procedure in procedures::all(version) {
            let project = Project::with(&[("a.toml", &procedure.scenario(version, 15_000, &[]))]);
            text +=
                &format!("## {}, on {version}\n{}\n", procedure.name, opening(&project, "a.toml"));
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
#[ignore = "slow"]
fn a_write_that_is_rolled_back_is_named_and_has_a_row() {
    let steps = |write| {
        [
            "set stock 10",
            "wait 1s",
            "isolate 7000",
            write,
            "wait 15s",
            "heal",
            "wait until cluster settles",
        ]
    };
    let lossy = project(CLUSTER, &steps("on 7000 set stock 9"));
    let headline = "The acknowledged `SET stock 9` was lost: 7000 accepted it, and then gave way to \
                    7003's higher config epoch (7 against 1).";
    unwrapped(lossy.sim("timeline a.toml"))
        .assert(0, &[headline])
        .assert_lacks("No keys were lost");
    lossy.sim("timeline a.toml --format json").assert(0, &["\"loses-writes\""]);

    assert_opening(&steps("on 7000 get stock"), &["No keys were lost."], &["acknowledged"]);
}

#[test]
fn a_restore_loses_the_writes_since_its_snapshot() {
    let settings = format!("{CLUSTER}\nconfig.appendonly = true");
    let recovery = ["kill 7000", "restore 7000", "start 7000", "wait 5s"];
    let late =
        project(&settings, &[&["set b 1", "snapshot 7000", "set b 2"], &recovery[..]].concat());
    unwrapped(late.sim("timeline a.toml"))
        .assert(0, &["`SET b 2` was lost"])
        .assert_lacks("SET b 1");
}

#[test]
fn a_write_is_neither_lost_nor_kept_without_evidence() {
    let reshard = |from: u16, to: u16| {
        format!(
            "redis-cli --cluster reshard 127.0.0.1:7002 --cluster-from {{{from}.id}} \
             --cluster-to {{{to}.id}} --cluster-slots 1 --cluster-yes"
        )
    };
    // The key is elsewhere while its shard loses all data.
    let [away, back] = [reshard(7000, 7001), reshard(7001, 7000)];
    let steps = ["set {06S}k v", &away, "kill 7000", "start 7000", "wait 8s", &back, "wait 1s"];
    assert_opening(&steps, &["No acknowledged write was lost."], &[]);

    let steps = [
        "set b 1",
        "wait 1s",
        "isolate 7000",
        "on 7000 flushall",
        "wait 9s",
        "heal",
        "wait 9s",
        "restart 7004",
    ];
    assert_opening(&steps, &["No keys were lost."], &["acknowledged"]);
}

#[test]
#[ignore = "slow"]
fn every_key_of_a_lost_write_is_known_and_escaped() {
    let steps =
        ["isolate 7000", "on 7000 mset {b}1 \"x\\x1b[0m\" b y", "wait 9s", "heal", "wait 9s"];
    let project = project(CLUSTER, &steps);
    assert!(!opening(&project, "a.toml").contains('\x1b'));
    project.sim("timeline a.toml").assert(0, &["[0m"]);
    Finished::of(project.command("why a.toml").arg("lost b"))
        .assert(0, &["The write MSET b, acknowledged by 7000, is lost"]);
}

#[test]
fn a_removal_that_a_node_has_missed_is_incomplete() {
    let remove = "redis-cli --cluster del-node 127.0.0.1:7001 {7005.id}";
    let missed = ["kill 7004", remove, "start 7004", "wait 1s"];
    assert_opening(&missed, &["7005 was removed, except from the table of 7004"], &[]);
    assert_opening(&missed[1..2], &["7005 was removed."], &[]);
}

#[test]
#[ignore = "slow"]
fn a_takeover_is_named_with_its_split_brain() {
    let takeovers = ["failover 7003 takeover", "failover 7004 takeover", "failover 7005 takeover"];
    assert_opening(
        &[&["partition 7000 7001 7002 | rest", "wait 20s"], &takeovers[..], &["wait 10s"]].concat(),
        &[
            "by CLUSTER FAILOVER TAKEOVER",
            "two masters at once served all slots",
            "has config epoch",
        ],
        &["too late", "node timeout"],
    );
    assert_opening(
        &["kill 7000 7001", "wait 10s", "failover 7003 takeover", "wait 30s"],
        &["7003 replaced 7000 by CLUSTER FAILOVER TAKEOVER. 7004 replaced 7001 by election."],
        &["Split brain"],
    );
}

#[test]
fn a_client_follows_a_takeover_into_the_minority() {
    let split = ["partition 7000 7002 7004 | rest", "failover 7003 takeover", "wait 20s"];
    let project = project(CLUSTER, &split);
    let text = unwrapped(project.sim("timeline a.toml")).stdout.to_lowercase();
    assert!(text.contains("service returned"), "{text}");
    assert!(!text.contains("no working replica"), "{text}");

    let picture = project.sim("watch a.toml --at 19s").stdout;
    let headline = picture.lines().nth(1);
    assert_eq!(headline, Some("All slots are served by two masters at once."), "{picture}");
}

#[test]
#[ignore = "slow"]
fn unfinished_work_is_named() {
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7002 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 10 --cluster-yes";
    assert_opening(
        &[&format!("abort after 40: {reshard}"), "wait 1s"],
        &[
            "`--cluster reshard` was interrupted after moving 4 of 10 slots from 7000 to 7001, with slot 4 open.",
            "Slot 4 is still open.",
        ],
        &[],
    );
    assert_opening(&[reshard, "wait 1s"], &["7001 received 10 slots from 7000."], &["open"]);
    assert_opening(
        &["cut 7000 <-> 7003", "failover 7003", "wait 6s"],
        &["The manual failover on 7003 timed out."],
        &[],
    );
    assert_opening(
        &["cut 7000 <-> 7003", "failover 7003", "wait 6s", "failover 7003 force", "wait 1s"],
        &["on 7003 timed out. 7003 replaced 7000 by CLUSTER FAILOVER FORCE"],
        &[],
    );
}

#[test]
fn an_outage_that_continues_is_always_explained() {
    let kills = [7000, 7001, 7002].map(|port| format!("kill {port}, wait until cluster settles"));
    let steps = [&kills[0], &kills[1], &kills[2], "kill 7003, wait until cluster is down"];
    assert_opening(&steps, &["7003 does not respond", "when the run ended"], &[]);
}

#[test]
fn a_long_series_is_counted_and_a_short_fault_names_the_timeout() {
    assert_opening(
        &["flap 7003 | rest every 1s for 6s", "wait 7s"],
        &["7003 was cut off 3 times between 0.00 s and 5.00 s"],
        &["Not shown"],
    );
    assert_opening(
        &["repeat 15 times: pause 7005, wait 1s, resume, wait 1s, restart 7003"],
        &["Not shown here: 29 steps, all like those before."],
        &[],
    );
    assert_opening(&["restart 7003", "wait 1s"].repeat(3), &["7003 was restarted 3 times."], &[]);
    assert_opening(
        &["restart 7005", "restart 7003"],
        &["7005 and 7003 were restarted in turn"],
        &[],
    );
    assert_opening(&["pause 7000 for 1s", "wait 5s"], &["(cluster-node-timeout)"], &["twice"]);
}

/// Returns a scenario with three masters and `auto-wait`.
fn waiting(replicas: u32, config: &str, steps: &[&str]) -> Project {
    let settings = format!(
        "cluster = {{ masters = 3, replicas-per-master = {replicas}, formed = true }}\n\
         config = {{ cluster-node-timeout = 5000{config} }}\nscript.auto-wait = true"
    );
    project(&settings, steps)
}

#[test]
fn a_repair_precedes_its_effect_and_why_names_it() {
    let project = waiting(1, "", &["kill 7000 7001", "expect cluster is down", "start 7000"]);
    let account = "7000 and 7001 were killed. 7004 could reach only 1 of 3 masters, and the quorum \
                   is 2. 7000 was restarted after 28.10 s. 7004 replaced 7001 by election. Service \
                   returned after 36.52 s.";
    unwrapped(project.sim("timeline a.toml")).assert(0, &[account]);

    let reason = |project: &Project| {
        unwrapped(Finished::of(project.command("why a.toml").arg("why did the cluster recover?")))
    };
    reason(&project).assert(0, &[account]);
    reason(&waiting(0, "", &["kill 7000"])).assert(2, &["no outage ended"]);
}

#[test]
fn only_a_side_with_a_majority_is_called_so() {
    let split = ["partition 7000 7004 | 7001 7005 | 7002 7003", "wait 20s", "heal", "wait 15s"];
    let healed = "No side had a majority of the masters. The partition healed at 20.00 s.";
    assert_opening(&split, &[healed], &[]);
    unwrapped(project(CLUSTER, &split).sim("timeline a.toml"))
        .assert(0, &["clients that leave a cut-off or slow master"])
        .assert_lacks("majority side");

    assert_opening(
        &["isolate 7000", "wait 9s"],
        &["On the majority side, service returned"],
        &["No side"],
    );
}

#[test]
fn a_plain_failover_takes_one_line_at_the_defaults() {
    let settings = "cluster = { masters = 3, replicas-per-master = 1, formed = true }";
    let text = opening(&project(settings, &["kill 7000", "wait 25s"]), "a.toml");
    let (headline, _) = text.split_once("\n\n").unwrap();
    assert_eq!(headline.lines().count(), 1, "{headline}");
}

#[test]
fn the_obstacle_to_a_failover_is_named_where_it_arose() {
    let disable = "on 7003 config set cluster-replica-no-failover yes";
    let steps = [disable, "kill 7000", "wait 6s", "failover 7003 force", "wait 2s"];
    let account = "7003 was configured not to fail over. 7003 replaced 7000 by CLUSTER FAILOVER";
    assert_opening(&steps, &[account], &[]);
    assert_opening(&steps[1..3], &["7000 was killed. 7003 replaced 7000"], &["configured"]);

    let restarts = ["stop 7000 7003", "wait 1s", "start 7000 7003", "wait 3s"];
    assert_opening(&restarts, &["restarted. 7000 had no working replica"], &[]);

    let stall = |wait| ["pause 7000", wait, "resume 7000", "wait 1s"];
    assert_opening(&stall("wait 2s"), &["s. No master had timed out on 7000 yet."], &[]);
    assert_opening(&stall("wait 6s"), &[], &["timed out"]);
}

#[test]
fn a_step_at_the_instant_of_a_recovery_follows_it() {
    let steps = ["kill 7000", "wait until cluster recovers", "start 7000", "wait 1s"];
    let text = unwrapped(project(CLUSTER, &steps).sim("timeline a.toml")).stdout;
    assert!(
        text.find("Service returned").unwrap() < text.find("7000 was restarted").unwrap(),
        "{text}"
    );
}

#[test]
fn a_partial_heal_is_not_told_as_a_new_cut() {
    let split = "partition 7000 | 7001 7003 7004 | 7002 7005";
    let steps = [split, "wait 1s", "heal 7001 7003 7004 <-> 7002 7005", "wait 1s"];
    assert_opening(&steps, &["The sides were now 7000 (1 master) | 5 nodes"], &["was cut off"]);
}

#[test]
fn a_refused_failover_and_a_demotion_are_told_when_they_happen() {
    let steps = ["on 7001 cluster failover", "pause 7000", "wait 7s", "resume 7000", "wait 1s"];
    let refusal = "on 7001 was refused, as on any master. 7000 was paused";
    assert_opening(&steps, &[refusal, "s. 7000 stepped down"], &[]);
    assert_opening(&["failover 7003", "wait 1s"], &[], &["refused,", "stepped down"]);

    let reshard = "redis-cli --cluster reshard 127.0.0.1:7002 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 1 --cluster-yes";
    assert_opening(&[&[reshard], &steps[1..]].concat(), &["7000 stepped down"], &[]);
}

#[test]
fn a_loss_follows_the_fault_that_caused_it() {
    let (empty, brief) = ("kill 7000, start 7000, wait 4s", "pause 7001 for 1s, wait 2s");
    let lost = "7003 had the last copy, but loaded the empty dataset of 7000 in a full resync. \
                Slots 0-5460 were served again";
    assert_opening(&["set b 1", empty, brief], &[lost], &[]);
    assert_opening(&["set b 1", empty, "set b 2", empty], &["acknowledged writes"], &[lost]);
}

#[test]
fn a_pipe_does_not_hide_or_invent_the_failure_of_a_command() {
    let reshard = "redis-cli --cluster reshard 127.0.0.1:7002 --cluster-from {7000.id} \
                   --cluster-to {7001.id} --cluster-slots 200 --cluster-yes";
    let (tail, grep) = (format!("{reshard} | tail -1"), format!("{reshard} | grep ERR"));
    assert_opening(&["after 100ms kill 7002", &tail], &["reshard` ended after moving"], &[]);
    assert_opening(&[&grep], &["7001 received 200 slots from 7000."], &["failed"]);
}

#[test]
fn a_run_that_ends_at_a_promotion_says_so() {
    let unheard = "7003 had only just been promoted, and 7001, 7002, 7004 and 7005 had not yet heard of that.";
    assert_opening(&["kill 7000", "wait until 7003 is master"], &[unheard], &[]);
    assert_opening(&["kill 7000", "wait until 7003 is master", "wait 1s"], &[], &["heard"]);
}

#[test]
fn slots_that_a_new_master_serves_are_told_apart_from_unserved_ones() {
    let failover = ["redis-cli -p 7003 cluster failover", "wait 3s"];
    let paused = "For clients that stayed with their nodes, the write pause on slots 0-5460";
    assert_opening(&failover, &[paused], &["not served"]);
    assert_opening(
        &[&["cut 7001 <-> 7003"], &failover[..]].concat(),
        &[paused, ". Slots 5461-10922 were still not served"],
        &[],
    );
}

#[test]
fn a_partial_outage_names_its_slots_and_its_masters() {
    let partial = waiting(0, ", cluster-require-full-coverage = false", &["kill 7002"]);
    unwrapped(partial.sim("timeline a.toml")).assert(
        0,
        &["Slots 10923-16383 were still not served", "67% of the slots were served throughout."],
    );
    let steps = ["kill 7001 7002", "start 7001"];
    unwrapped(waiting(0, ", cluster-require-full-coverage = false", &steps).sim("timeline a.toml"))
        .assert(0, &["were served again", "Slots 10923-16383 were still not served"]);
    let pauses = ["kill 7000 7003", "pause 7001 for 1s", "wait 3s", "pause 7002 for 1s", "wait 3s"];
    let settings = format!("{CLUSTER}\nconfig.cluster-require-full-coverage = false");
    unwrapped(project(&settings, &pauses).sim("timeline a.toml"))
        .assert(0, &["Slots 5461-10922 were served again", "Slots 10923-16383 were served again"]);
    let steps = ["on 7000 cluster delslots 100", "wait 2s"];
    assert_opening(&steps, &["s, 7000 refused all keys"], &["7001"]);
    assert_opening(&["kill 7000", "wait 9s"], &["7001 and 7002 refused all keys"], &["throughout"]);
}

#[test]
fn a_longer_timeout_that_decides_is_named() {
    let steps = ["on 7002 config set cluster-node-timeout 15000", "kill 7000", "wait 30s"];
    assert_opening(&steps, &["the quorum needs 7002, whose own node timeout is longer"], &[]);
    assert_opening(&steps[1..], &["waits 3 s for a reply"], &["longer"]);
}

#[test]
fn the_reply_of_a_counter_shows_that_it_survived() {
    let steps = ["incr bar", "wait 3s", "power-off 7000", "start 7000"];
    unwrapped(waiting(0, ", appendonly = true", &steps).sim("timeline a.toml"))
        .assert(0, &["No keys were lost."])
        .assert_lacks("unknown");
    unwrapped(waiting(0, "", &steps).sim("timeline a.toml")).assert(0, &["`INCR bar` was lost"]);
}

#[test]
#[ignore = "slow"]
fn a_quorum_violation_does_not_list_its_victim_as_a_reporter() {
    let project = Project::with(&[]);
    let cuts = ["cut 7000 <-> 7004", "cut 7000 <-> 7005"];
    let output = unwrapped(Finished::of(project.command("challenge 5").args(cuts))).stdout;
    assert!(output.contains("7004 marks 7000 as FAIL, although every master"), "{output}");
}

#[test]
fn a_created_cluster_starts_with_its_replicas() {
    let addresses = Vec::from_iter((7000..7006).map(|port| format!("127.0.0.1:{port}"))).join(" ");
    let create =
        format!("redis-cli --cluster create {addresses} --cluster-replicas 1 --cluster-yes");
    let steps = ["start all", &create, "wait until cluster settles", "kill 7000", "wait 8s"];
    let project = project("cluster.nodes = 6\nconfig.cluster-node-timeout = 3000", &steps);
    unwrapped(project.sim("timeline a.toml")).assert(0, &["M r M r M r served 0.000 dead"]);
}

#[test]
fn why_explains_flags_epochs_delays_and_demotions() {
    let steps =
        ["kill 7000", "wait until cluster settles", "start 7000", "wait until cluster settles"];
    let failover = project(CLUSTER, &steps);
    let calm = project(CLUSTER, &["wait 1s"]);
    for (question, answer) in sample(
        2,
        [
            ("why is 7000 pfail?", "got no reply from 7000 within the node timeout of 3 s"),
            ("why did the epoch change?", "because it won the election of epoch 7"),
            ("why did the failover take so long?", "of that went to the phase `node timeout`"),
            ("why did the failover take 22 seconds?", "of that went to the phase `node timeout`"),
            ("why did the failover take about 5s", "of that went to the phase `node timeout`"),
            (
                "why did 7000 not become master again?",
                "7003 owns the slots with a higher config epoch (7 against 1)",
            ),
        ],
    ) {
        let ask = |project: &Project| {
            unwrapped(Finished::of(project.command("why a.toml").arg(question)))
        };
        ask(&failover).assert(0, &[answer]);
        ask(&calm).assert(2, &[]).assert_lacks(answer);
    }
}

#[test]
fn a_master_that_restarts_before_the_election_comes_back_as_a_master() {
    let steps = ["set b 1", "kill 7000", "wait until 7000 is fail", "restart 7000", "wait 10s"];
    assert_opening(&steps, &["7000 was restarted", "resync"], &["came back as a replica"]);

    let late = ["set b 1", "kill 7000", "wait until 7003 is master", "restart 7000", "wait 10s"];
    assert_opening(&late, &["No keys were lost."], &["resync"]);
}

#[test]
fn staggered_outages_give_the_longest_of_any_slot() {
    let staggered = ["restart 7000", "wait 1s", "restart 7001", "wait 1s", "restart 7002"];
    assert_opening(
        &[&staggered[..], &["wait 10s"]].concat(),
        &["No slot was unavailable for more"],
        &[],
    );
    assert_opening(&["restart 7000", "wait 10s"], &[], &["No slot was unavailable for more"]);
}

#[test]
fn a_near_miss_states_the_quorum_once() {
    let settings = "cluster = { masters = 3, replicas-per-master = 1, formed = true }";
    let project = project(settings, &["isolate 7000", "wait 20s", "heal", "wait 20s"]);
    let text = Vec::from_iter(opening(&project, "a.toml").split_whitespace()).join(" ");
    assert_eq!(text.matches("the quorum is 2").count(), 1, "{text}");
    assert!(text.contains("7000 was flagged as PFAIL"), "{text}");
}

#[test]
fn a_flap_is_one_fact() {
    let steps = ["flap 7000 | rest every 500ms for 6s", "wait 10s"];
    assert_opening(&steps, &["6 times"], &["more events", "healed after"]);
}

#[test]
fn a_value_that_a_later_step_has_read_has_no_unknown_fate() {
    let settings = format!("{CLUSTER}\nconfig.appendonly = true");
    let steps = ["hset b f 1", "wait 2s", "power-off 7000", "start 7000", "wait 5s"];
    let unread = opening(&project(&settings, &steps), "a.toml");
    assert!(unread.contains("unknown"), "{unread}");

    let read = opening(&project(&settings, &[&steps[..], &["hget b f"]].concat()), "a.toml");
    assert!(!read.contains("unknown"), "{read}");

    // The read proves nothing about a later power loss.
    let again = [&steps[..], &["hget b f"], &steps[2..]].concat();
    let again = opening(&project(&settings, &again), "a.toml");
    assert!(again.contains("unknown"), "{again}");
}

#[test]
fn a_slow_failover_is_not_blamed_on_a_phase_after_the_promotion() {
    let settings = "cluster = { masters = 3, replicas-per-master = 1, formed = true, version = 'valkey-9.1' }\n\
                    config.min-replicas-to-write = 1";
    let project = project(settings, &["pause 7000", "wait 60s"]);
    unwrapped(Finished::of(
        project.command("why a.toml").arg("why did the failover take so long?"),
    ))
    .assert(0, &["15.00 s of that went to the phase `node timeout`"]);
}
