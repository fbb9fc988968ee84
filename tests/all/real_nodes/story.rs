//! Tests for `sim timeline` and `sim page` on real servers.

use std::path::Path;
use std::process::Output;

use serde_json::Value;

use crate::common;
use crate::real_nodes::servers;
use crate::support::process::sim_command;

fn sim(command: &str, scenario: &str, server: &Path, more: &[&str]) -> Output {
    let mut sim = sim_command();
    sim.arg(command).arg(common::path(scenario)).arg("--server").arg(server);
    sim.args(more).output().unwrap()
}

#[test]
#[ignore = "real servers"]
fn timeline_and_page_show_a_crash_and_its_failover() {
    let scenario = "scenarios/segfault.toml";
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("page.html");
    for server in servers() {
        let output = sim("timeline", scenario, &server, &["--format", "json"]);
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let rows: Vec<Value> = text.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
        let mut kinds = rows.iter().map(|row| &row["what"]);
        for kind in [
            "gone",
            "exit-status",
            "marks-failed",
            "asks",
            "votes",
            "takes-over",
            "back",
            "follows",
        ] {
            assert!(kinds.any(|it| it == kind), "no `{kind}` in its place:\n{text}");
        }
        assert!(rows[2]["log"].to_string().contains("crashed by signal: 11"), "{text}");

        let [page, again] = [(); 2].map(|()| {
            let output = sim("page", scenario, &server, &["-o", file.to_str().unwrap()]);
            assert!(output.status.success(), "{output:?}");
            std::fs::read_to_string(&file).unwrap()
        });
        assert!(page == again, "two pages of {} differ", server.display());
        for field in ["servers", "fingerprint"] {
            assert!(page.contains(&format!("\"{field}\":{}", rows[0][field])), "{field}");
        }
    }
}

#[test]
#[ignore = "real servers"]
fn page_refuses_versions_of_the_model() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("page.html");
    for option in ["--as=redis-8.10", "--beside=cluster.version=redis-8.10"] {
        let more = ["-o", file.to_str().unwrap(), option];
        let output = sim("page", "scenarios/segfault.toml", &servers()[0], &more);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains("cannot be used with `--server`"), "{error}");
        assert_eq!((output.status.code(), file.exists()), (Some(2), false));
    }
}
