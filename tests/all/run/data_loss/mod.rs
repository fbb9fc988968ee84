//! The record of data, its reports, and the convergence of replicas.

pub mod closed_loop;

use sim_engine::{Invariant, NodeNo, Report};
use sim_node::DropCause;
use sim_runner::{Ending, Options, Silence};

use crate::common::three_masters;
use crate::support::project::{Finished, Project, unwrapped};
use crate::support::size::sample;

const NO_FILES: &str = "save = ''";
const AOF: &str = "appendonly = true\nappendfsync = 'no'";
/// Writes to slot 15495, which belongs to 7002 and its replica 7005.
pub const WRITE: &str = "send 5 times via 7002 set {a}{n} v; wait 10ms";
const WIPE: &str = "kill 7002; start 7002; wait 3s";
pub const STEAL_SLOT: &str =
    "send on 7000 cluster setslot 15495 node {7000.id}; send on 7000 cluster bumpepoch; wait 2s";
/// Leaves the only copy on 7005, which claims the slot but is no longer part of the cluster.
pub const DETACH: &str =
    "send on 7005 save; kill 7002 7005; lose nodes.conf 7005; start 7002 7005; wait 3s";

fn scenario(config: &str, cluster: &str, steps: &str) -> String {
    let steps: Vec<&str> = steps.split("; ").collect();
    format!("{}{cluster}\n[script]\nstrict = false\nsteps = {steps:?}", three_masters(2000, config))
}

#[track_caller]
fn check(config: &str, cluster: &str, steps: &str) -> Report {
    let plan =
        sim_scenario::load("test", scenario(config, cluster, steps).as_bytes(), &[]).unwrap();
    let finished = sim_runner::run(&plan, &Options::default().check_invariants(), &mut Silence);
    assert_eq!(finished.summary.ending, Ending::Done, "{:?}", finished.summary.failure);
    finished.report.unwrap()
}

/// Returns the numbers of lost and stranded keys.
#[track_caller]
fn totals(config: &str, steps: &str) -> (usize, usize) {
    let data = check(config, "", steps).data;
    (data.lost().len(), data.stranded.len())
}

#[test]
fn a_loss_names_the_event_that_dropped_the_last_copy() {
    let newer = "version = 'valkey-9.1'";
    for (config, cluster, steps, node, cause) in [
        (NO_FILES, "", "kill 7002; kill 7005", 5, DropCause::Exit),
        (NO_FILES, "", WIPE, 5, DropCause::FullResync),
        (NO_FILES, "", "kill 7002; send on 7005 cluster reset", 5, DropCause::Reset),
        (NO_FILES, "", &format!("kill 7005; {STEAL_SLOT}"), 2, DropCause::SlotLost),
        (NO_FILES, newer, STEAL_SLOT, 5, DropCause::MasterDropped),
        (NO_FILES, "", "kill 7005; on 7002 debug reload nosave", 2, DropCause::Reload),
        (
            NO_FILES,
            "",
            "kill 7002; upgrade 7002 to 8.2; start 7002; wait 8s",
            5,
            DropCause::FailedResync,
        ),
        (AOF, "", "power-off 7005; power-off 7002", 2, DropCause::PowerLoss),
        (AOF, "", "kill 7002 7005; lose disk 7005; lose disk 7002", 2, DropCause::DiskLost),
        (AOF, "", "kill 7002 7005; lose disk 7005; restore 7002", 2, DropCause::DiskRestored),
    ] {
        let data = check(config, cluster, &format!("snapshot 7002; {WRITE}; {steps}")).data;
        let [loss] = &data.losses[..] else { panic!("{steps}: {data:?}") };
        let event = loss.event.unwrap();
        assert_eq!((loss.keys.len(), event.node, event.cause), (5, NodeNo(node), cause), "{steps}");
    }
}

#[test]
fn a_deleted_key_on_a_stale_copy_is_no_loss() {
    for (deletion, remaining) in [
        ("del {a}0", 5),
        ("lpop {a}list", 5),
        ("rename {a}0 {a}1", 5),
        ("pexpire {a}0 10; wait 300ms", 5),
        ("del {a}0; set {a}0 again", 6),
        ("send on 7002 flushall", 0),
    ] {
        let steps = format!("rpush {{a}}list x; {WRITE}; pause 7005; {deletion}; kill 7002 7005");
        assert_eq!(totals(NO_FILES, &steps), (remaining, 0), "{deletion}");
    }
}

#[test]
fn flushing_a_stale_copy_does_not_excuse_a_later_loss() {
    let steps =
        "isolate 7002; failover 7005 takeover; wait 100ms; send on 7002 flushall; kill 7005";
    assert_eq!(totals(NO_FILES, &format!("{WRITE}; {steps}")), (5, 0));
}

#[test]
fn a_migrated_key_is_neither_lost_nor_stranded() {
    let steps = format!(
        "{WRITE}; send on 7000 cluster setslot 15495 importing {{7002.id}}; \
         send on 7002 cluster setslot 15495 migrating {{7000.id}}; \
         send on 7002 migrate 127.0.0.1 7000 {{a}}0 0 1000; wait 10ms"
    );
    assert_eq!(totals(NO_FILES, &steps), (0, 0));
    assert_eq!(totals(NO_FILES, &format!("{steps}; kill 7000 7003")), (1, 0));
    assert_eq!(
        totals(NO_FILES, &format!("{steps}; send on 7002 cluster setslot 15495 stable")),
        (0, 1)
    );
}

#[test]
fn a_copy_that_turns_up_withdraws_the_loss_but_a_new_write_does_not() {
    let in_flight = format!("delay 7002 -> 7005 500ms; {WRITE}; kill 7002");
    assert_eq!(totals(NO_FILES, &in_flight), (5, 0));
    assert_eq!(totals(NO_FILES, &format!("{in_flight}; wait 6s")), (0, 0));

    let backup =
        "snapshot 7002; kill 7002 7005; lose disk 7002; lose disk 7005; restore 7002; start 7002";
    assert_eq!(totals(AOF, &format!("{WRITE}; {backup}")), (0, 0));
    assert_eq!(totals(NO_FILES, &format!("{WRITE}; {WIPE}; {WRITE}")), (5, 0));
}

#[test]
fn keys_that_clients_cannot_reach_are_stranded() {
    assert_eq!(totals(AOF, &format!("{WRITE}; kill 7002 7005")), (0, 5));
    // Redis 6.2 leaves the keys of a lost slot on the replica.
    assert_eq!(totals(NO_FILES, &format!("{WRITE}; {STEAL_SLOT}")), (0, 5));
}

#[test]
fn keys_on_a_node_that_has_left_the_cluster_are_stranded() {
    assert_eq!(totals(NO_FILES, &format!("{WRITE}; {DETACH}")), (0, 5));
    assert_eq!(totals(NO_FILES, &format!("{WRITE}; {DETACH}; kill 7002")), (0, 5));
    assert_eq!(totals(NO_FILES, &format!("{WRITE}; {DETACH}; {WRITE}; del {{a}}0")), (0, 0));
}

#[test]
fn why_locates_each_stranded_key() {
    let stopped = scenario(AOF, "", &format!("set b 1; {WRITE}; kill 7000 7003 7002 7005"));
    let stolen = scenario(NO_FILES, "", &format!("{WRITE}; {STEAL_SLOT}"));
    let project = Project::with(&[("stopped.toml", &stopped), ("stolen.toml", &stolen)]);
    project.sim("why stopped.toml").assert(0, &["ends with 6 keys stranded", "lost b"]);
    for (file, question, place) in [
        ("stopped.toml", "lost", "only on 7000 and 7003,"),
        ("stopped.toml", "lost {a}1", "only on 7002 and 7005,"),
        ("stolen.toml", "lost {a}1", "only on 7005,"),
    ] {
        Finished::of(project.command("why").args([file, question])).assert(0, &["stranded", place]);
    }
}

#[test]
#[ignore = "slow"]
fn reports_date_a_loss_on_the_same_clock() {
    let steps = format!("after 1s kill 7005; after 1500ms kill 7002; {WRITE}; wait 2s");
    let project = Project::with(&[("a.toml", &scenario(NO_FILES, "", &steps))]);
    project
        .sim("run a.toml --check")
        .assert(0, &["at 00:00:01.500 UTC (1.5s into the run), 5 keys"]);
    project.sim("timeline a.toml").assert(0, &["Seconds since 00:00:01.000 UTC", "  0.500  "]);
    project.sim("why a.toml lost").assert(0, &["0.500  5 keys"]);
}

#[test]
#[ignore = "slow"]
fn every_report_shows_a_wipe() {
    let project =
        Project::with(&[("a.toml", &scenario(NO_FILES, "", &format!("{WRITE}; {WIPE}")))]);
    let event = "5 keys in slot 15495 are lost: 7005 has the last copy, and loads an empty dataset \
                 in a full resync from 7002";
    project
        .sim("run a.toml --check")
        .assert(0, &["5 keys were lost", "are lost: 7005", "has the last copy"]);
    unwrapped(project.sim("timeline a.toml")).assert(0, &["5 keys were lost."]);
    project.sim("why a.toml").assert(0, &["7005 drops the last copy of 5 keys"]);
    project.sim("why a.toml lost").assert(0, &["5 keys in slot 15495 are lost"]);
    project
        .sim("timeline a.toml --format json")
        .assert(0, &["\"lost_keys\":5", "full-resync", event]);
    project
        .sim("sweep a.toml --seeds 1..1 --measure lost-keys,stranded-keys --format csv")
        .assert(0, &[",5,0"]);
}

fn violations(report: &Report) -> Vec<&str> {
    report.violations().map(|violation| violation.id()).collect()
}

#[test]
fn a_replica_behind_a_cut_has_not_received_the_writes_of_a_stolen_slot() {
    let workload = "[[workload]]\nname = 'w'\nprefix = '{a}'\nrate = 20\nkeys = 2";
    for version in sample(1, ["6.2.3", "valkey-9.1"]) {
        let cluster = format!("version = '{version}'\n{workload}");
        let steps = format!("start workload w; wait 500ms; {STEAL_SLOT}");
        assert!(!check("", &cluster, &steps).is_clean());

        let report = check("", &cluster, &format!("cut 7002 -> 7005; {steps}"));
        assert!(report.harm().lost_writes > 0);
        assert!(report.is_clean(), "{:?}", violations(&report));
    }
}

#[test]
fn a_replica_that_cannot_sync_has_not_converged() {
    let upgrade = format!("{WRITE}; upgrade 7002 to redis-8.10; restart 7002");
    let config = format!("{AOF}\nrepl-timeout = 12");
    assert!(
        check(&config, "", &format!("{upgrade}; wait 25s")).is_undecided(Invariant::Convergence)
    );
    assert_eq!(
        violations(&check(&config, "", &format!("{upgrade}; wait 45s"))),
        ["replica-link-down"]
    );
}

#[test]
fn a_replica_that_misses_its_masters_move_has_not_converged() {
    let config = "cluster-replica-no-failover = true";
    let steps =
        "kill 7000; wait 5s; cut 7000 <-> 7003; restart 7000 at 10.0.0.9; wait 8s; heal; wait 25s";
    let fixed = "version = 'valkey-9.1'";
    let broken = format!("{fixed}\nrules = ['-moved-masters-are-followed']");
    assert!(check(config, fixed, steps).is_clean());
    assert_eq!(violations(&check(config, &broken, steps)), ["replica-uses-wrong-address"]);
}

#[test]
fn a_replica_with_other_data_has_not_converged() {
    let report = check(
        "replica-read-only = false",
        "",
        &format!("{WRITE}; send on 7005 flushall; wait 25s"),
    );
    assert_eq!(violations(&report), ["replica-data-differs"]);
}

#[test]
fn a_run_does_not_end_early_while_a_replica_differs() {
    let plan = crate::common::load("tests/data/finding_triggers/lost_slot_comes_back.toml", &[]);
    assert_eq!(violations(&sim_fuzz::trial::run_case(&plan).report), ["replica-data-differs"]);
}
