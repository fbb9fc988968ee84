//! Tests of snapshots and recordings from other revisions of the model.
//!
//! The snapshots in `tests/data/revisions` must not be regenerated. Revision 1 stored `pause.snap`,
//! revision 2 `stable.snap`, revision 3 `failover.snap`, revision 4 `fix.snap`, revision 6
//! `log-of-pod.snap`, and revision 7 `containers.snap`.

use std::fs;

use crate::common;
use crate::support::project::{Finished, Project};
use sim_scenario::revision::MODEL_REVISION;

const SNAPSHOT: &str = "snapshots/stable.snap";
const CORRECTED: &str = "corrected since, so results can differ; see `sim help upgrading`";

fn stored(name: &str) -> Project {
    let project = Project::with(&[]);
    for file in [format!("{name}.toml"), format!("snapshots/{name}.snap")] {
        let path = common::path("tests/data/revisions").join(&file);
        project.write(&file, &fs::read_to_string(path).unwrap());
    }
    project
}

#[test]
fn the_version_has_the_revision() {
    for flag in ["-V", "--version"] {
        Project::with(&[]).sim(flag).assert(0, &[&format!("(model revision {MODEL_REVISION})")]);
    }
}

#[test]
fn the_changelog_has_the_current_revision() {
    let changelog = fs::read_to_string(common::path("CHANGELOG.md")).unwrap();
    let mention = format!("has model revision {MODEL_REVISION} ");
    assert!(changelog.contains(&mention), "list the corrected results");
}

#[test]
fn a_corrected_result_points_to_the_upgrade_page() {
    stored("pause").sim("test pause.toml").assert(1, &["has no model revision", CORRECTED]);
}

#[test]
#[ignore = "slow"]
fn a_difference_names_the_revision_of_the_snapshot() {
    let scenario = "cluster = { masters = 1, formed = true }\nscript.steps = ['ping']";
    let project = Project::with(&[("stable.toml", &format!("{scenario}\ntest.stable = true"))]);
    let test = |revision: &str, options: &str| {
        let header = format!("source: stable.toml\ninfo:\n  model_revision: {revision}");
        project.write(SNAPSHOT, &format!("---\n{header}\n---\nother\n"));
        project.sim(&format!("test stable.toml {options}"))
    };

    test("2", "").assert(1, &["from model revision 2", CORRECTED]);
    test("2", "--seeds 0..1").assert(1, &[CORRECTED]);
    test(&MODEL_REVISION.to_string(), "").assert(1, &[]).assert_lacks("revision");
    test("999", "").assert(1, &["revision 999", "upgrade sim"]).assert_lacks("corrected");
    test("new", "").assert(2, &["its model revision is not a number"]);
}

#[test]
fn an_earlier_stable_form_passes_and_is_left_alone() {
    let project = stored("stable");
    let before = project.read(SNAPSHOT);
    project.sim("test stable.toml --update").assert(0, &["... ok"]).assert_lacks("revision");
    assert_eq!(project.read(SNAPSHOT), before);

    Finished::of(project.command("test stable.toml").env("INSTA_UPDATE", "force")).assert(0, &[]);
    for noise in ["May 2021", "##"] {
        assert!(before.contains(noise) && !project.read(SNAPSHOT).contains(noise), "{noise}");
    }
}

#[test]
fn an_exact_snapshot_of_revision_3_passes_and_is_left_alone() {
    let project = stored("failover");
    let before = project.read("snapshots/failover.snap");
    assert!(before.contains("model_revision: 3"));
    project.sim("test failover.toml --update").assert(0, &["... ok"]).assert_lacks("revision");
    assert_eq!(project.read("snapshots/failover.snap"), before);
}

#[test]
fn an_exact_snapshot_of_a_pasted_runbook_passes() {
    stored("containers").sim("test containers.toml").assert(0, &["... ok"]);
}

#[test]
fn both_echoes_of_a_scoped_kubectl_command_pass() {
    const FILE: &str = "snapshots/kubectl-scope.snap";

    stored("kubectl-continued").sim("test kubectl-continued.toml").assert(0, &["... ok"]);

    let project = stored("kubectl-scope");
    let snapshot = project.read(FILE);
    assert!(snapshot.contains("$ kubectl   exec") && snapshot.contains("$ kubectl -n cache exec"));
    project.sim("test kubectl-scope.toml").assert(0, &["... ok"]);
    project.sim("run kubectl-scope.toml").assert_lacks("kubectl  ").assert_lacks("-n cache");

    project.write(FILE, &snapshot.replace("-it redis-1", "-it redis-2"));
    project.sim("test kubectl-scope.toml").assert(1, &["-it redis-2"]);
}

#[test]
fn a_snapshot_that_counts_in_the_log_of_a_pod_passes() {
    stored("log-of-pod").sim("test log-of-pod.toml").assert(0, &["... ok"]);
}

#[test]
fn the_log_of_a_pod_is_labelled_only_up_to_revision_6() {
    const FILE: &str = "snapshots/log-of-pod.snap";

    for form in ["stable = true", "stable = false"] {
        let project = stored("log-of-pod");
        let scenario = project.read("log-of-pod.toml").replace("stable = true", form);
        let scenario = scenario.replace("\"kill cache-2\", \"wait 30s\", ", "");
        project.write("log-of-pod.toml", &scenario.replace("-c FAIL", "Ready"));
        project.sim("test log-of-pod.toml --update").assert(0, &[]);

        let current = project.read(FILE);
        let (head, output) = current.split_once("$ cat cache-0/redis.log | grep Ready\n").unwrap();
        assert!(output.ends_with("Ready to accept connections\n"), "{output}");
        let test = |revision: u32, body: &str| {
            let head = head
                .replace(&format!("revision: {MODEL_REVISION}"), &format!("revision: {revision}"));
            project.write(FILE, &format!("{head}{body}"));
            project.sim("test log-of-pod.toml")
        };

        let labelled = format!("$ log cache-0 | grep Ready\n10.1.0.11:6379: {output}");
        test(6, &labelled).assert(0, &["... ok"]);
        test(6, &labelled.replace("accept", "refuse")).assert(1, &["refuse"]);
        test(7, &labelled).assert(1, &["-$ log cache-0"]);
        test(7, &format!("$ cat cache-0/redis.log | grep Ready\n{output}")).assert(0, &["... ok"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_stable_snapshot_with_a_line_for_each_covered_slot_passes_with_any_seed() {
    let project = stored("fix");
    let before = project.read("snapshots/fix.snap");
    project.sim("test fix.toml --update --seeds 0..3").assert(0, &["... ok"]);
    assert_eq!(project.read("snapshots/fix.snap"), before);

    project.write("snapshots/fix.snap", &before.replace("slot 9 with", "slot 8 with"));
    project.sim("test fix.toml").assert(1, &["+>>> Covering slot 9 with"]);
    project.sim("test fix.toml --update").assert(0, &[]);
    assert!(project.read("snapshots/fix.snap").contains("slots 1-5 with 127.0.0.1:7000\n"));
}

#[cfg(unix)]
#[test]
#[ignore = "slow"]
fn a_replay_notes_a_recording_of_another_revision() {
    let project = Project::with(&[]);
    project.sim("serve --port 0 --save a.toml -- true").assert(0, &[]);
    let recorded = project.read("a.toml");
    let (label, scenario) = recorded.split_once('\n').unwrap();
    assert_eq!(label, format!("# Recorded with model revision {MODEL_REVISION}"));
    let replay = project.sim("run a.toml");
    replay.assert(0, &[]).assert_lacks("revision");

    for (label, note) in [("", CORRECTED), ("# Recorded with model revision 999", "upgrade sim")] {
        project.write("a.toml", &format!("{label}\n{scenario}"));
        assert_eq!(project.sim("run a.toml").assert(0, &[note]).stdout, replay.stdout);
    }
}
