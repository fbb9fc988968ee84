//! `sim run --twice` and `--gdb`.

use std::fs;
use std::path::Path;

use crate::real_nodes::servers;
use crate::support::process::clean_command;
use crate::support::project::Project;

/// Returns a project with a passing and a failing scenario, and a wrapper script for the server.
fn project(server: &Path, prelude: &str) -> Project {
    let cluster = "cluster = { masters = 3, formed = true }";
    let server = fs::canonicalize(server).unwrap();
    let project = Project::with(&[
        ("pass.toml", &format!("{cluster}\nscript.steps = ['wait 1s']")),
        ("fail.toml", &format!("{cluster}\nscript.steps = ['expect 7000 sees 7001 replica']")),
        ("text", &format!("#!/bin/sh\n{prelude}\nexec '{}' \"$@\"\n", server.display())),
    ]);
    // If this process wrote the script, a fork in another test could keep it open (ETXTBSY).
    let mut install = clean_command("install");
    assert!(
        install.args(["text", "server"].map(|it| project.path(it))).status().unwrap().success()
    );
    project
}

#[test]
#[ignore = "real servers"]
fn nondeterminism_is_reported_on_request_and_after_a_failure() {
    let (server, differs) = (&servers()[0], "the server is not deterministic");
    let clean = project(server, "");
    clean.sim("run pass.toml --server ./server --twice").assert(0, &["a second run was identical"]);
    clean.sim("run fail.toml --server ./server").assert(1, &[]).assert_lacks(differs);
    // The script's process ID is a real one.
    let noisy = project(server, "echo $$ >> redis.log");
    noisy.sim("run pass.toml --server ./server --twice").assert(2, &[differs, "node 700"]);
    noisy.sim("run fail.toml --server ./server").assert(1, &[differs]);
}

#[test]
#[ignore = "real servers"]
fn gdb_option_is_checked() {
    let project = project(&servers()[0], "");
    for (value, code, message) in [
        ("7000", 2, "expected NODE@TIME"),
        ("7009@+1s", 2, "no such node"),
        ("7000@soon", 2, "invalid time"),
        ("7000@+1h", 0, "`--gdb` had no effect"),
    ] {
        project
            .sim(&format!("run pass.toml --server ./server --gdb {value}"))
            .assert(code, &[message]);
    }
}
