//! Tests of which files a scenario may read and a command may write.

use std::path::PathBuf;
#[cfg(unix)]
use std::{fs, os::unix::fs::symlink};

use crate::common;
#[cfg(unix)]
use crate::support::process::clean_command;
use crate::support::project::Project;
#[cfg(unix)]
use crate::support::size::sample;

const SCRIPT: &str = "script.steps = ['redis-cli -p 7000 config get cluster-node-timeout']";
const SECRET: &str = "hunter2";

fn with_conf(conf: &str) -> String {
    format!("redis-conf = '{conf}'\ncluster = {{ masters = 3, formed = true }}\n{SCRIPT}")
}

#[cfg(unix)]
#[test]
fn an_outside_file_is_named_but_never_quoted() {
    let contents = [
        "my-hunter2-note 12345",
        "hunter2:x:0:0",
        "hunter2 \"unbalanced",
        "cluster-node-timeout hunter2",
        "repl-diskless-load hunter2",
        "include hunter2",
        "include hunter2*",
        "9f876cbd724438705f7a5ee8bfda9c4d7999aaba hunter2:7000@17000 hunter2 - 0 0 1 connected 0-5460",
    ];
    let project = Project::with(&[("note.txt", ""), ("in/include.conf", "include ../note.txt")]);
    symlink(project.path("note.txt"), project.path("in/link.txt")).unwrap();
    let absolute = project.path("note.txt").display().to_string();
    let names = ["../note.txt", &absolute, "link.txt"];
    let listings = names.map(|name| format!("cluster.nodes = '{name}'\n{SCRIPT}"));
    let confs = names.into_iter().chain(["include.conf", "include ../*.txt"]).map(with_conf);
    for scenario in sample(2, confs.chain(listings)) {
        project.write("in/a.toml", &scenario);
        for content in contents {
            project.write("note.txt", content);
            let finished = project.sim("check in/a.toml");
            std::assert_matches!(finished.code, Some(0 | 2), "{finished:?}");
            let notes = finished.stderr.matches(".txt, which is outside the scenario's directory");
            assert_eq!(notes.count(), 1, "{scenario}\n{finished:?}");
            finished.assert_lacks(SECRET);
        }
    }
}

#[cfg(unix)]
#[test]
fn every_command_applies_the_rules_for_outside_files() {
    let listing = fs::read_to_string(common::path("examples/nodes.txt")).unwrap();
    let project = Project::with(&[
        ("note.txt", "# first line\nhunter2:x:0:0"),
        ("in/a.toml", &with_conf("../note.txt")),
        ("in/nodes.txt", &listing),
        ("in/redis.conf", "include ../note.txt"),
    ]);
    let commands = [
        "run in/a.toml",
        "test in",
        "timeline in/a.toml",
        "why in/a.toml",
        "graph in/a.toml",
        "watch in/a.toml --at 1s",
        "page in/a.toml -o a.html --beside seed=2",
        "sweep in/a.toml --seeds 1",
        "lesson in/a.toml",
        "verify in/a.toml --server none",
        "serve in/a.toml",
        "whatif in/nodes.txt in/redis.conf kill each host",
    ];
    for command in sample(3, commands) {
        project.sim(command).assert(2, &["error in line 2 of ../note.txt"]).assert_lacks(SECRET);
        let denied = project.sim(&format!("--deny-outside-files {command}"));
        denied
            .assert(2, &["cannot read ../note.txt", "--deny-outside-files"])
            .assert_lacks("line 2");
    }
}

#[test]
fn an_outside_file_works_unless_it_is_denied() {
    let project = Project::with(&[
        ("shared.conf", "cluster-node-timeout 1234"),
        ("in/a.toml", &with_conf("../shared.conf")),
    ]);
    project.sim("run in/a.toml").assert(0, &["1234", "note: reading ../shared.conf"]);
    project.sim("run in/a.toml --deny-outside-files").assert(2, &["in/a.toml:1:15"]);
    project.write("in/a.toml", &with_conf("include ../*.conf"));
    project.sim("run in/a.toml --deny-outside-files").assert(2, &[]).assert_lacks("shared.conf");
}

#[test]
fn an_inside_file_is_quoted_and_needs_no_note() {
    let project = Project::with(&[("conf.d/a.conf", "cluster-node-timeout hunter2")]);
    for name in ["conf.d/a.conf", "conf.d/../conf.d/a.conf", "/etc/no-such-redis/conf.d/a.conf"] {
        project.write("a.toml", &with_conf(name));
        project
            .sim("check a.toml --deny-outside-files")
            .assert(2, &[SECRET])
            .assert_lacks("outside");
    }
}

#[cfg(unix)]
#[test]
fn reading_included_files_always_terminates() {
    let project =
        Project::with(&[("cycle.conf", &"include cycle.conf\n".repeat(10)), ("12.conf", "")]);
    for depth in 0..12 {
        project
            .write(&format!("{depth}.conf"), &format!("include {}.conf\n", depth + 1).repeat(10));
    }
    fs::create_dir(project.path("loop")).unwrap();
    for link in ["loop/a", "loop/b", "loop/c"] {
        symlink(project.path("loop"), project.path(link)).unwrap();
    }
    assert!(clean_command("mkfifo").arg(project.path("pipe")).status().unwrap().success());
    let pattern = format!("include loop{}", "/*".repeat(30));
    let cases = [
        ("cycle.conf", "recursive `include`"),
        ("0.conf", "at most 1000 files"),
        (&pattern, "at most 1000 files"),
        ("pipe", "not a regular file"),
    ];
    for (conf, error) in cases {
        project.write("a.toml", &with_conf(conf));
        let finished = project.sim("check a.toml");
        assert_eq!(
            finished.assert(2, &[error]).stderr.matches("error: ").count(),
            1,
            "{finished:?}"
        );
    }
}

#[cfg(unix)]
#[test]
fn no_output_option_overwrites_an_input_or_an_unrelated_file() {
    let scenario = "redis-conf = 'redis.conf'\ncluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']";
    // This content matches every kind of `sim` output, so only the input file check can prevent an
    // overwrite.
    let conf = "# <title>sim <testsuite median p90 # the end of the session\n";
    let project =
        Project::with(&[("a.toml", scenario), ("redis.conf", conf), ("letter.txt", "Dear Ann")]);
    let commands = [
        "page a.toml -o FILE",
        "sweep a.toml --seeds 1 --measure packets -o FILE",
        "test a.toml --junit FILE",
        "serve a.toml --port 0 --save FILE -- touch started",
    ];
    let cases = [
        ("a.toml", "is an input"),
        ("redis.conf", "is an input"),
        ("letter.txt", "exists and is not"),
        ("missing/out", "cannot write missing/out"),
    ];
    for command in sample(3, commands) {
        for (file, error) in cases {
            project.sim(&command.replace("FILE", file)).assert(2, &[error]);
        }
    }
    assert!(!project.has("started"));
    let files = ["a.toml", "redis.conf", "letter.txt"].map(|name| project.read(name));
    assert_eq!(files, [scenario, conf, "Dear Ann"]);
}

#[cfg(unix)]
#[test]
fn a_fuzz_report_replaces_only_an_earlier_report() {
    let project = Project::with(&[("letter.txt", "Dear Ann")]);
    project.sim("fuzz --seeds 0 --out hunt");
    project.sim("fuzz report hunt -o letter.txt").assert(2, &["exists and is not"]);
    for _ in 0..2 {
        project.sim("fuzz report hunt").assert(0, &[]);
    }
    assert_eq!(project.read("letter.txt"), "Dear Ann");
}

#[cfg(unix)]
#[test]
fn verify_does_not_overwrite_a_kept_run() {
    let project = Project::with(&[(
        "a.toml",
        "cluster = { masters = 3, formed = true }\nscript.steps = ['wait 1s']",
    )]);
    project.write("kept/run-2/7000/redis.conf", "mine");
    project.sim("verify a.toml --server none --runs 2 --keep kept").assert(2, &["run-2 exists"]);
    assert_eq!(project.read("kept/run-2/7000/redis.conf"), "mine");
}

#[cfg(unix)]
#[test]
fn no_man_page_is_written_if_one_would_overwrite_an_unrelated_file() {
    let project = Project::with(&[]);
    project.write("man/sim-run.1", "Dear Bob");
    project.sim("man --out man").assert(2, &["exists and is not"]);
    assert!(!project.has("man/sim.1"));
    assert_eq!(project.read("man/sim-run.1"), "Dear Bob");
}

#[cfg(unix)]
#[test]
fn a_recording_replaces_an_earlier_one_unless_it_is_being_served() {
    let project = Project::with(&[]);
    for seed in [11, 12] {
        project.sim(&format!("serve --port 0 --seed {seed} --save a.toml -- true")).assert(0, &[]);
        assert!(project.read("a.toml").contains(&format!("seed = {seed}")));
    }
    project.sim("serve a.toml --save a.toml -- true").assert(2, &["is an input"]);
}

/// Ensures that new commands cannot bypass the overwrite checks in `cli::output`.
#[test]
fn only_the_output_modules_and_the_harness_of_real_servers_write_files() {
    let calls =
        ["fs::write(", "File::create", "fs::rename(", "fs::copy(", ".write(true)", ".append(true)"];
    let allowed = [
        "src/cli/output.rs",
        "crates/fuzz/src/driver/atomic_file.rs",
        "crates/fuzz/src/driver/lock.rs",
        "crates/servers/src/process",
    ]
    .map(common::path);
    let is_allowed = |file: &PathBuf| allowed.iter().any(|path| file.starts_with(path));
    for (file, code) in common::sources().iter().filter(|(file, _)| !is_allowed(file)) {
        let code = code.split("#[cfg(test)]\nmod tests {").next().unwrap();
        assert!(!calls.iter().any(|call| code.contains(call)), "{}", file.display());
    }
}

#[test]
fn the_directory_of_the_man_pages_is_created() {
    let project = Project::with(&[]);
    project.sim("man --out share/man").assert(0, &[]);
    assert!(project.files("share/man").keys().any(|name| name.ends_with("/sim.1")));
}
