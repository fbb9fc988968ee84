//! Input that consists only of steps, and input that only looks like it.

use std::fs::File;

use sim_scenario::{load, parse};

use crate::support::project::{Finished, Project, unwrapped};

const LOG: &str = "1:M 27 May 2021 04:44:38.997 * Ready to accept connections\n";
const LISTING: &str = include_str!("../../../examples/nodes.txt");

fn run(text: &str) -> Finished {
    Project::with(&[("a", text)]).sim("run a")
}

#[test]
fn steps_run_on_the_default_cluster() {
    let steps = "set k “don’t”\n\nsegfault 7002, restart\nlet m = any master\n";
    let written = format!(
        "cluster = {{ masters = 3, replicas-per-master = 1, formed = true }}\n\
         test.stable = true\nscript.auto-wait = true\nscript.steps = '''\n{steps}'''"
    );
    let parsed = |text: &str| parse("a", text.as_bytes(), &[]).unwrap();
    assert_eq!(parsed(steps), parsed(&written));

    let project = Project::with(&[("a", "segfault 7002, wait 30s, restart")]);
    let input = File::open(project.path("a")).unwrap();
    Finished::of(project.command("timeline -").stdin(input))
        .assert(0, &["Default cluster: 3 masters with a replica each", "7005 replaced 7002"]);
}

#[test]
fn the_transcript_names_the_overrides() {
    let project = Project::with(&[("a", "cluster info")]);
    let version = project.sim("run a --as valkey-9.1 --seed 2");
    version.assert(0, &["# Default cluster", "Valkey 9.1", "known_nodes:6"]).assert_lacks("except");
    unwrapped(project.sim("run a --set cluster.masters=4"))
        .assert(0, &["except for cluster.masters", "known_nodes:8"]);
    project.sim("run a --set title=Mine").assert(0, &["# Mine"]).assert_lacks("Default");
}

#[test]
fn a_file_of_steps_is_tested_if_it_is_named_or_has_a_snapshot() {
    let project = Project::with(&[("scenarios/a.txt", "cluster nodes\n")]);
    project.sim("test scenarios").assert(2, &["no scenarios"]);
    project.sim("test scenarios/a.txt --update --seeds 0..1").assert(0, &["snapshots/a.snap"]);
    project.sim("test scenarios/a.txt").assert(0, &["1 passed"]);
    project.sim("test scenarios").assert(0, &["1 passed"]);
}

#[test]
fn sweeps_and_the_fuzzer_accept_steps() {
    let project =
        Project::with(&[("a", "kill 7002\n"), ("b", "\nkill 7002\nexpect slots are served\n")]);
    project
        .sim("sweep a --seeds 1 --measure pfail --vary config.cluster-node-timeout=1000,2000")
        .assert(0, &["pfail", "2000"]);
    project.sim("fuzz b --show 0").assert(0, &["replicas-per-master = 1", "(line 2)"]);
}

#[test]
fn a_mistake_in_toml_is_not_taken_for_a_step() {
    let message = |text: &str| {
        let rejected = load("a", text.as_bytes(), &[]).unwrap_err();
        rejected.diagnostics[0].message.clone()
    };
    let toml = [
        "title \"a\"\n[cluster]\nmasters = 3",
        "kill 7000\nscript.steps = ['ping']",
        "# comment\n[script\n",
        "titel = \"a",
        "```toml\n[script]\nsteps = [\n```",
        "cluster:\n  masters: 3",
        "{\n  \"cluster\": {}\n}",
    ];
    for text in toml {
        assert!(message(text).starts_with("invalid TOML"), "{text}: {}", message(text));
    }
    for text in ["segfualt 7002", "PORT=7000", "expect 7000 k = 1\nport=7000", "[a@b c]# frob"] {
        assert!(message(text).starts_with("unknown step"), "{text}: {}", message(text));
    }
}

#[test]
fn a_document_must_be_reduced_to_its_commands() {
    let documents = [
        (format!("# Setup\n\nRun:\n\n```sh\nredis-server\n{LOG}```\n"), "Markdown page"),
        ("```sh\nkill 7000\n```\n".to_owned(), "Markdown page"),
        ("Use:\n```yaml\nnetwork:\n```\n".to_owned(), "Markdown page"),
        (format!("$ redis-server --port 7000\n{LOG}"), "terminal session"),
        (format!("me@box:~$ redis-cli -p 7000 cluster nodes\n{LISTING}"), "terminal session"),
        ("127.0.0.1:7000> ping\nPONG\n".to_owned(), "terminal session"),
        (format!("# redis-server --port 7000\n{LOG}"), "mixes commands"),
    ];
    for (text, kind) in documents {
        let finished = run(&text);
        finished.assert(2, &[kind, "keep only its commands"]).assert_lacks("is a server log");
        assert_eq!(finished.stderr.matches("error:").count(), 1, "{}", finished.stderr);
    }
}

#[test]
fn logs_listings_and_typos_are_not_documents() {
    let crash = format!("{LOG}redis-server *:7000 [cluster](main+0x2e9)[0x4212a9]\n");
    let others = [
        (crash.as_str(), "is a server log"),
        (LISTING, "is a cluster listing"),
        ("$ redis-cli -p 7000 ping\nkill 7009\n", "unknown node"),
        ("$ redis-cli -p 7000 ping\n$ frob\n", "unknown step"),
    ];
    for (text, error) in others {
        run(text).assert(2, &[error]).assert_lacks("keep only");
    }
}

/// Returns the line, message and hint of the only error in `text`.
#[track_caller]
fn only_error(text: &str) -> (usize, String, String) {
    let rejected = load("a", text.as_bytes(), &[]).unwrap_err();
    let [error] = &rejected.diagnostics[..] else { panic!("{text}: {:#?}", rejected.diagnostics) };
    let line = rejected.source.location(error.span.start).line;
    (line, error.message.clone(), error.hint.clone().unwrap_or_default())
}

#[test]
fn a_setting_among_steps_gets_one_error() {
    let settings = [
        ("cluster-node-timeout = 3000", "--set config.cluster-node-timeout=VALUE"),
        ("[config]\nappendonly = true", "--set config.appendonly=VALUE"),
        ("config.appendonly=true", "--set config.appendonly=VALUE"),
        ("seed = 5", "--set seed=VALUE"),
        ("seed=5", "--set seed=VALUE"),
        ("masters = 4", "--set cluster.masters=VALUE"),
        ("cluster = { masters = 4 }", "each setting with `--set`"),
        ("[[node]]\nport = 7010", "each setting with `--set`"),
    ];
    for (setting, fix) in settings {
        for (before, line) in [("", 1), ("kill 7002\n", 2)] {
            let (found, message, hint) =
                only_error(&format!("{before}{setting}\ncluster nodes\nping"));
            assert_eq!((found, message.as_str()), (line, "a setting among steps"), "{setting}");
            assert!(hint.contains(fix) && hint.contains("`[script] steps`"), "{setting}: {hint}");
        }
    }
}

#[test]
fn a_variable_among_steps_gets_one_error() {
    for variable in ["HOST=a", "host=127.0.0.1", "node=7000", "port=7000", "start=$SECONDS"] {
        for (before, line) in [("", 1), ("kill 7002\n", 2)] {
            let (found, _, hint) =
                only_error(&format!("{before}{variable}\ndocker stop 7001\nping"));
            assert_eq!(found, line, "{variable}");
            assert!(hint.starts_with("variables are not supported"), "{variable}: {hint}");
        }
    }
}

#[test]
fn bare_steps_below_script_get_one_error() {
    let settings = "cluster = { masters = 3, formed = true }\n[script]\nauto-wait = true\n";
    let steps = "kill 7002\ncluster nodes\n";
    let (line, _, hint) = only_error(&format!("{settings}{steps}"));
    assert!(line == 4 && hint.contains("`steps = '''`"), "{line}: {hint}");
    load("a", format!("{settings}steps = '''\n{steps}'''").as_bytes(), &[]).unwrap();
}

#[test]
fn a_key_that_is_also_a_verb_is_not_taken_for_a_step() {
    let toml = [
        "[config]\nsave 60 1",
        "seed = 1\nstart 2021-05-27",
        "[[workload]]\nwait 1",
        "seed = 1\ncluster { masters = 3 }",
        "[script]\nsteps = [\nkill 7000,\n]",
        "[script]\nsteps '''\nkill 7000\n'''",
        "[script]\nstpes = '''\nkill 7000\n'''\nstrict",
    ];
    for text in toml {
        let errors = load("a", text.as_bytes(), &[]).unwrap_err().diagnostics;
        assert!(errors.iter().any(|error| error.message.starts_with("invalid TOML")), "{text}");
    }
}

#[test]
fn a_step_with_an_equals_sign_is_not_taken_for_a_setting() {
    for steps in ["echo === first ===\nping", "ping\necho === next ===", "expect get a = (nil)"] {
        assert!(load("a", steps.as_bytes(), &[]).is_ok(), "{steps}");
    }
}

#[test]
fn steps_in_place_of_a_file_name_are_told_to_use_a_pipe() {
    let project = Project::with(&[]);
    let sim = |command: &str, name: &str| Finished::of(project.command(command).arg(name));
    for command in ["run", "check", "timeline", "test", "fuzz", "sweep --seeds 1"] {
        sim(command, "segfault 7002, restart")
            .assert(2, &["`echo 'segfault 7002, restart' | sim run -`"]);
    }
    sim("run", "set a \"it's\"").assert(2, &[r#"echo "set a \"it's\"" |"#]);
    for name in ["restart", "kill master.toml", "my scenario"] {
        sim("run", name).assert(2, &["cannot read"]).assert_lacks("| sim run");
    }
}

#[test]
fn hints_about_settings_work_without_tables() {
    let project = Project::with(&[
        ("pod", "delete pod redis-2"),
        ("ip", "redis-cli --cluster check 10.0.0.9:6379"),
    ]);
    let option = "cluster.names=\"redis-{0..5}\"";
    project.sim("check pod").assert(2, &[&format!("`--set '{option}'`")]).assert_lacks("[cluster]");
    project.sim(&format!("run pod --set {option}")).assert(0, &[]);
    project.sim("check ip").assert(2, &["`addresses = [", "pass `--set 'cluster.KEY=VALUE'`"]);

    project.write(
        "a.toml",
        "cluster.masters = 3\nscript.steps = ['redis-cli --cluster check 10.0.0.9:6379']",
    );
    project.sim("check a.toml").assert(2, &["`addresses = ["]).assert_lacks("--set");
}
