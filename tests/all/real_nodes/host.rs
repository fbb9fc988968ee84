//! Sanitizers, stack traces and the limits of the machine, as the commands report them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::real_nodes::servers;
use crate::support::process::clean_command;
use crate::support::project::{Finished, Project};

const FAILOVER: &str = "seed = 2
cluster = { masters = 3, replicas-per-master = 1, formed = true }
config.cluster-node-timeout = 1000
script.steps = ['kill 7002', 'wait until 7005 is master']";

const SEGFAULT: &str = r#"cluster = { masters = 1, formed = true }
script.steps = ['segfault 7000', 'wait 1s', 'log 7000', "expect output contains 'aeMain'"]"#;

fn project(scenario: &str, server: &Path) -> Project {
    let project = Project::with(&[("a.toml", scenario)]);
    symlink(fs::canonicalize(server).unwrap(), project.path("server")).unwrap();
    project
}

/// Runs `sim ARGS --server ./server` after a shell command.
fn sim_after(project: &Project, prelude: &str, args: &str) -> Finished {
    let script = format!("{prelude}\nexec \"$0\" {args} --server ./server");
    let mut shell = clean_command("sh");
    shell.args(["-ec", &script, env!("CARGO_BIN_EXE_sim")]).current_dir(project.path(""));
    Finished::of(&mut shell)
}

/// Returns a project whose server is the driver's mock, with a function of `instrumented.c`.
fn with_mock(behaviour: &str, flags: &[&str]) -> Project {
    let scenario = "limit = '5s'\ncluster.masters = 1\nscript.steps = ['start 7000']";
    let project = Project::with(&[("a.toml", scenario)]);
    let mut gcc = clean_command("gcc");
    gcc.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/crates/servers/tests/lockstep"));
    gcc.args(["mock.c", "instrumented.c", "-g", "-pthread", "-rdynamic"]).args(flags);
    gcc.arg(format!("-Wl,--defsym=behaviour={behaviour}")).arg("-o").arg(project.path("server"));
    Finished::of(&mut gcc).assert(0, &[]);
    project
}

#[test]
#[ignore = "needs GCC's sanitizers"]
fn an_address_sanitizer_report_is_a_repeatable_finding_with_its_stacks() {
    let site = "reported `AddressSanitizer: heap-use-after-free in use_after_free`";
    for flags in [&["-fsanitize=address"][..], &["-fsanitize=address", "-static-libasan"]] {
        let project = with_mock("use_after_free", flags);
        sim_after(&project, "", "run a.toml --twice")
            .assert(1, &[site, "instrumented.c:14", "freed by thread", "second run was identical"]);

        let options = "export ASAN_OPTIONS=log_path=elsewhere:strip_path_prefix=instrumen";
        sim_after(&project, options, "run a.toml").assert(1, &[site, " ted.c:14"]);
    }
}

#[test]
#[ignore = "needs GCC's sanitizers"]
fn undefined_behaviour_is_a_finding_even_if_the_server_continues() {
    let site = "reported `UndefinedBehaviorSanitizer: signed-integer-overflow in overflow`";
    for recovery in ["-fsanitize-recover=all", "-fno-sanitize-recover=all"] {
        let project = with_mock("overflow", &["-fsanitize=undefined", recovery]);
        sim_after(&project, "", "run a.toml").assert(1, &[site, " in main "]);
    }
}

#[test]
#[ignore = "real servers"]
fn a_crash_report_has_a_repeatable_stack_trace() {
    for server in servers() {
        sim_after(&project(SEGFAULT, &server), "", "run a.toml --twice").assert(0, &[]);
    }
}

#[test]
#[ignore = "real servers"]
fn resource_limits_do_not_change_a_run() {
    // A crash report also reveals addresses.
    for scenario in [FAILOVER, SEGFAULT] {
        let project = project(scenario, &servers()[0]);
        let expected = sim_after(&project, "", "run a.toml --log 7000").stdout;
        for limits in ["ulimit -n 1024; ulimit -s 4096", "ulimit -Sn 20; ulimit -s $(ulimit -Hs)"] {
            let limited = sim_after(&project, limits, "run a.toml --log 7000");
            assert_eq!(limited.assert(0, &[]).stdout, expected, "{limits}");
        }
    }
}

#[test]
#[ignore = "real servers"]
fn a_problem_of_the_machine_is_named_without_blaming_a_seed_or_the_server() {
    let project = project(FAILOVER, &servers()[0]);
    for (prelude, cause) in [
        ("ulimit -n 30", "too many open files"),
        ("ulimit -f 10", "`ulimit -f`"),
        ("export TMPDIR=\"$PWD/missing\"", "in the temporary directory"),
    ] {
        sim_after(&project, prelude, "sweep a.toml --seeds 1..2")
            .assert(2, &[cause])
            .assert_lacks("--seed")
            .assert_lacks("must be a redis-server");
    }
}

#[test]
#[ignore = "real servers"]
fn a_denied_personality_call_is_named_if_it_matters() {
    let project = project(SEGFAULT, &servers()[0]);
    project.write("b.toml", FAILOVER);
    project.write("deny.c", "int personality(unsigned long flags) { return -1; }");
    let deny = "cc -shared -o deny.so deny.c; export LD_PRELOAD=./deny.so";

    sim_after(&project, deny, "run b.toml --twice").assert(0, &[]);
    sim_after(&project, deny, "run a.toml --twice")
        .assert(2, &["address randomisation", "`personality`"])
        .assert_lacks("not deterministic");
}
