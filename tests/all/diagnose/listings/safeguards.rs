//! Tests the warnings, checks and values in printed advice.

use sim_advice::diagnosis::{Diagnosis, Staleness};
use sim_advice::report::diagnosis::DiagnosisReport;
use sim_scenario::{Directive, Directives};

use crate::support::capture::capture;
use crate::support::opening;
use crate::support::project::Project;

const STALE: &str = include_str!("../../../data/diagnose/stale-replica.txt");
const OPEN: &str = include_str!("../../../data/diagnose/open-slot-after-failover.txt");
const CHECK: &str = include_str!("../../../data/diagnose/invented-id.txt");
const BUS_PORT: &str = include_str!("../../../data/diagnose/bus-port.txt");
const SECOND_MASTER: &str = "f7efe0b21244a0c92f644b52d3f3fca69caa2c58";

pub(super) fn diagnosis(text: &str) -> Diagnosis {
    let mut diagnosis = Diagnosis::read(&capture(&[text])).unwrap();
    // A short timeout makes the trials cheaper.
    diagnosis.set_directives(Directives(vec![Directive::new("cluster-node-timeout", "2000")]));
    diagnosis
}

pub(super) fn report(diagnosis: &Diagnosis) -> String {
    let report = DiagnosisReport { diagnosis, findings: &diagnosis.findings() };
    let mut json = Vec::new();
    report.json(&mut json).unwrap();
    opening::assert_is_unconditional(&serde_json::from_slice(&json).unwrap());

    let mut out = Vec::new();
    report.text(&mut out).unwrap();
    String::from_utf8(out).unwrap()
}

fn histories(diagnosis: &Diagnosis) -> Vec<&'static str> {
    diagnosis.findings().remove(0).remedy.unwrap().histories
}

/// Asserts that the report has the `expected` phrases in order, and none of the `absent` ones.
pub(super) fn assert_report(diagnosis: &Diagnosis, expected: &[&str], absent: &[&str]) {
    let text = report(diagnosis) + &diagnosis.cluster().notes.join("\n");
    let line = text.replace('\\', "").split_whitespace().collect::<Vec<_>>().join(" ");
    let mut remaining = line.as_str();
    for phrase in expected {
        remaining = remaining.split_once(phrase).unwrap_or_else(|| panic!("{phrase}:\n{text}")).1;
    }
    assert!(absent.iter().all(|phrase| !line.contains(phrase)), "{text}");
}

fn without_info() -> &'static str {
    STALE.rsplit_once("$ redis-cli").unwrap().0
}

#[test]
#[ignore = "slow"]
fn the_master_is_preferred_to_a_replica_that_lost_its_link_earlier() {
    let expected = [
        "Prevent elections",
        "bgsave",
        "Writes that the chosen copy lacks will be LOST",
        "10.6.0.15:6379 lost its link long before the master failed",
        "Start ",
        "failover force",
    ];
    assert_report(&diagnosis(STALE), &expected, &["normally elected"]);
    let tested = histories(&diagnosis(STALE));
    assert!(!tested.contains(&"a current replica") && !tested.contains(&"an empty replica"));
}

#[test]
#[ignore = "slow"]
fn a_history_that_fails_over_by_itself_only_justifies_waiting() {
    let mut stuck = diagnosis(without_info());
    assert_report(&stuck, &["normally elected", "Start ", "failover force"], &[]);
    assert!(!histories(&stuck).contains(&"a current replica"));
    stuck.add_staleness(SECOND_MASTER.parse().unwrap(), Staleness::DataTooOld);
    assert_report(&stuck, &["data is too old", "Start "], &["normally elected"]);

    // Without a limit on the age of its data, any replica is elected.
    let mut unlimited = diagnosis(without_info());
    unlimited
        .set_directives(Directives(vec![Directive::new("cluster-replica-validity-factor", "0")]));
    assert_report(&unlimited, &["normally elected"], &["failover force"]);
}

#[test]
fn a_migration_is_reopened_towards_the_successor_of_its_target() {
    let expected = [
        "outside db0",
        "10.6.0.15 -p 6379 cluster setslot 3300 importing d17fab4a",
        "10.6.0.11 -p 6379 cluster setslot 3300 migrating f161dda0",
        "migrate 10.6.0.15 6379",
        "Stop if keys are left",
        "10.6.0.11 -p 6379 cluster countkeysinslot 3300",
        "10.6.0.13 -p 6379 cluster countkeysinslot 3300",
        "--cluster fix",
    ];
    assert_report(&diagnosis(OPEN), &expected, &[]);
}

#[test]
fn commands_contain_no_generated_id() {
    let request = ["full output of CLUSTER NODES", "-p 6379 cluster nodes"];
    assert_report(&diagnosis(CHECK), &request, &["forget", "addslots", "were simulated"]);
    assert_report(
        &diagnosis(&BUS_PORT.replace(SECOND_MASTER, "f7efe0b2...")),
        &request,
        &["f7efe0b20000"],
    );
}

#[test]
#[ignore = "slow"]
fn commands_come_with_the_bus_port_and_a_reminder_but_no_password() {
    let meet = "cluster meet 10.6.0.11 6379 7379";
    assert_report(&diagnosis(BUS_PORT), &[meet], &["REDISCLI_AUTH", "TLS", "LOST"]);
    let secured = BUS_PORT.replace("redis-cli", "redis-cli --tls -a hunter2");
    assert_report(&diagnosis(&secured), &["REDISCLI_AUTH", "--cacert", meet], &["hunter2"]);
    let exported = format!("export REDISCLI_AUTH=hunter2\n{BUS_PORT}");
    assert_report(&diagnosis(&exported), &["require authentication", meet], &["hunter2"]);
}

#[test]
#[ignore = "slow"]
fn a_log_beside_the_listing_narrows_the_histories() {
    let log = format!(
        "1:S 03 Mar 2026 08:00:00.000 * FAIL message received from \
         d17fab4ac7877f5bf2f1e5a5deda51367978e6bb about {SECOND_MASTER}\n\
         1:S 03 Mar 2026 08:00:21.000 # Currently unable to failover: Disconnected from master for \
         longer than allowed. Please check the 'cluster-replica-validity-factor' configuration option.\n"
    );
    let project = Project::with(&[("nodes.txt", without_info()), ("replica.log", &log)]);
    project
        .sim("diagnose nodes.txt replica.log --format json")
        .assert(1, &["The logs show that a replica's data is too old"])
        .assert_lacks("normally elected");
}

#[test]
#[ignore = "slow"]
fn reconnection_is_tested_with_stale_and_empty_copies() {
    let listing = without_info().replace("myself,", "").replace("master,fail", "master");
    let lines: Vec<&str> = listing.lines().skip(1).collect();
    let mut input = String::new();
    for (own, own_line) in lines.iter().enumerate() {
        input += &format!("$ redis-cli -h 10.7.0.1{} cluster nodes\n", own + 1);
        for line in &lines {
            input += &if line == own_line {
                line.replace("10.6.", "10.7.").replace("@16379 ", "@16379 myself,")
            } else {
                line.replace(" master ", " master,fail? ").replace(" slave ", " slave,fail? ")
            };
            input += "\n";
        }
    }
    let expected = ["master_replid", "no-failover yes", "cluster meet 10.7.0.12", "no-failover no"];
    assert_report(&diagnosis(&input), &expected, &[]);
    let tested = histories(&diagnosis(&input));
    assert!(tested.contains(&"a stale replica") && tested.contains(&"an empty replica"));
}
