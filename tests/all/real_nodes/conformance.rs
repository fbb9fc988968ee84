//! The conformance suite on unmodified servers.

use crate::common;
use crate::real_nodes::servers;
use crate::support::process::sim_command;
use crate::support::project::Finished;
use crate::support::size::extended;

fn sim(args: &[&str]) -> Finished {
    Finished::of(sim_command().args(args).current_dir(common::path("")))
}

#[test]
#[ignore = "real servers"]
fn the_suite_passes() {
    const EXPECTED: &str = "scenarios/conformance/elections/one_vote_per_epoch.toml";
    let files = common::files_below("scenarios/conformance", "toml");
    let others = files
        .iter()
        .map(|(path, _)| path.to_str().unwrap())
        .filter(|path| !common::path(EXPECTED).ends_with(path));
    let paths = extended(
        Vec::from_iter(others.step_by(6).chain([EXPECTED])),
        vec!["scenarios/conformance"],
    );

    // The last server is the newest, to which the most scenarios apply.
    for server in servers().iter().rev().step_by(extended(2, 1)) {
        sim(&[&["test", "--server", server.to_str().unwrap()], &paths[..]].concat())
            .assert(0, &["elections/one_vote_per_epoch.toml ... ok", " 0 failed"])
            .assert_lacks("ignored, line");
    }
}

/// `docs/tables/findings.md` lists these bugs.
#[test]
#[ignore = "real servers"]
fn valkey_has_bugs_that_the_model_lacks() {
    let valkey = std::env::var_os("REAL_VALKEY").expect("set REAL_VALKEY to Valkey 9.1");
    let valkey = valkey.into_string().unwrap();
    for (name, code, symptom) in [
        ("waitaof_before_fsync", 3, "get b = 2"),
        ("takeover_during_import", 1, "error: node 7001"),
        ("migration_forgets_database", 1, "get b = zero"),
        ("restarted_replica_forgets_database", 3, "debug digest same"),
    ] {
        let file = format!("tests/data/conformance/valkey_bugs/{name}.toml");
        sim(&["run", "-q", &file]).assert(0, &[]);
        sim(&["run", "-q", &file, "--server", &valkey]).assert(code, &[symptom]);
    }
}
