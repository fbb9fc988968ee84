//! Tests of the shells and redis-cli sessions that stay open while a script goes on.

use sim_runner::LiveSession;
use sim_scenario::plan::PlannedStep;

use super::names::{NAMED, UNNAMED, arguments, assert_refused, plan, printed, text};
use crate::common;
use crate::support::project::Project;

const IN_REDIS_4: &str = "docker exec -it redis-4 redis-cli";

fn lines(nodes: &str, steps: &[&str]) -> Vec<String> {
    plan(nodes, steps).steps.iter().flat_map(PlannedStep::lines).collect()
}

fn notes(nodes: &str, steps: &[&str]) -> String {
    plan(nodes, steps).notes.concat()
}

#[test]
fn a_session_keeps_its_node_across_any_step() {
    for between in [
        "sleep 5",
        "wait until cluster settles",
        "expect output contains PONG",
        "$ echo next",
        "docker ps",
        "docker stop redis-5",
        "on redis-1 ping",
        "get foo",
    ] {
        for prompt in ["", "127.0.0.1:6379> "] {
            let [ping, role] = ["ping", "role"].map(|command| format!("{prompt}{command}"));
            let transcript = printed(NAMED, &[IN_REDIS_4, &ping, between, &role]);
            assert!(transcript.contains("7003> role\n1) \"slave\""), "{transcript}");
        }
    }
}

#[test]
fn a_command_is_a_step_once_the_session_is_left() {
    for (leaving, has_note) in [
        ("exit", false),
        ("redis-cli -p 7001 ping", true),
        ("docker stop redis-4", true),
        ("kill redis-4", true),
        ("shutdown", true),
    ] {
        let steps = [IN_REDIS_4, "ping", leaving, "sleep 1", "role"];
        assert_eq!(arguments(NAMED, &steps), "role", "{leaving}");
        assert_eq!(notes(NAMED, &steps).contains("first running node"), has_note, "{leaving}");
    }
}

#[test]
fn a_prompt_keeps_the_options_of_its_session() {
    let opener = "redis-cli -c -a secret -h 127.0.0.1 -p 7000";
    for between in ["# a comment", "sleep 1", "redis-cli -p 7001 ping", "redis-cli -p 7001"] {
        let steps = [opener, "127.0.0.1:7000> ping", between, "127.0.0.1:7000> set foo bar"];
        assert_eq!(arguments(UNNAMED, &steps), "-c -a secret -p 7000", "{between}");
    }
    let after_exit = [opener, "127.0.0.1:7000> exit", "127.0.0.1:7000> ping"];
    assert_eq!(arguments(UNNAMED, &after_exit), "-p 7000");
}

#[test]
fn a_prompt_continues_a_session_that_was_opened_with_a_uri() {
    let steps = ["redis-cli -u redis://127.0.0.1:7002 -a secret", "127.0.0.1:7002> role"];
    assert_eq!(plan(UNNAMED, &steps).steps.len(), 1);
}

#[test]
fn a_live_session_remembers_that_a_node_was_stopped() {
    let load = |text: &str| sim_scenario::load("a.toml", text.as_bytes(), &[]);
    for stop in ["stop 7003", "redis-cli -p 7003 shutdown"] {
        let scenario = text(UNNAMED, &[stop, "redis-server 7003/redis.conf"]);
        let file = sim_scenario::parse("a.toml", scenario.as_bytes(), &[]).unwrap();
        let mut session = LiveSession::begin(&file, &load).unwrap();
        for step in [stop, "redis-server 7003/redis.conf", "redis-cli -p 7000 ping"] {
            session.step(step).unwrap();
        }
    }
}

#[test]
fn a_command_with_a_key_needs_the_session_only_for_its_state() {
    let last =
        |opener: &str, first| lines(NAMED, &[opener, first, "sleep 1", "get a"]).split_off(3);
    assert_eq!(last(IN_REDIS_4, "ping"), ["$ get a"]);
    assert_eq!(last(IN_REDIS_4, "readonly"), [IN_REDIS_4, "> readonly", "> get a"]);
    assert_eq!(last(IN_REDIS_4, "auth x"), [IN_REDIS_4, "> auth x", "> get a"]);
    let with_password = format!("{IN_REDIS_4} -a x");
    assert_eq!(last(&with_password, "ping"), [&with_password, "> get a"]);
}

#[test]
fn state_that_a_copy_lacks_gets_a_note() {
    let redirected = format!("{IN_REDIS_4} -c");
    for (steps, note) in [
        ([IN_REDIS_4, "multi", "sleep 1", "set a 1"], "ends its MULTI"),
        ([&redirected, "get a", "sleep 1", "role"], "may have redirected"),
    ] {
        assert!(notes(NAMED, &steps).contains(note), "{steps:?}");
        assert_eq!(notes(NAMED, &[steps[0], "ping", steps[2], steps[3]]), "");
    }

    let transaction = ["127.0.0.1:7000> multi", "# next", "127.0.0.1:7000> ping"];
    assert!(printed(UNNAMED, &transaction).contains("QUEUED"));
}

#[test]
fn a_piped_command_runs_on_the_node_of_the_session() {
    let steps = [IN_REDIS_4, "role | head -1", "sleep 1", "role"];
    let transcript = printed(NAMED, &steps);
    assert!(transcript.contains("role | head -1\nslave\n"), "{transcript}");
    assert!(transcript.contains("7003> role"), "{transcript}");
}

#[test]
fn a_prompt_selects_the_shell_of_its_container() {
    let shell = "docker exec -it redis-1 bash # the first node's shell";
    for (prompt, container) in [("root@redis-4:/data#", "redis-4"), ("ops@admin:~$", "redis-1")] {
        let last = lines(NAMED, &[shell, &format!("{prompt} redis-cli role")]).pop().unwrap();
        assert_eq!(last, format!("docker exec -it {container} redis-cli role"));
    }
}

#[test]
fn a_script_of_sh_is_read_like_a_line() {
    for (line, sent) in [
        ("docker exec redis-1 sh -c 'redis-cli ping' | grep PONG # it's up", "ping"),
        (r#"docker exec redis-1 bash -c "redis-cli set a \"b c\" # why""#, "set a b c"),
        (r#"docker exec redis-1 redis-cli keys "user\*""#, r"keys user\*"),
    ] {
        assert_eq!(arguments(NAMED, &[line]), format!("-p 7000 {sent}"));
    }
    assert_refused(NAMED, &["docker exec redis-1 sh -c ''"], "empty");
}

#[test]
fn a_comment_hides_no_step_and_holds_none() {
    let scenario = format!("{NAMED}script.steps = '''\nset a 1 # in C:\\\nkill redis-3\n'''");
    let loaded = sim_scenario::load("a.toml", scenario.as_bytes(), &[]).unwrap();
    assert_eq!(loaded.steps.len(), 2);

    for line in ["docker stop redis-1 # first, then restart", "docker stop redis-1 #it's down"] {
        assert_eq!(lines(NAMED, &[line]), ["docker stop redis-1"]);
    }
    assert!(notes(NAMED, &["# docker stop redis-1"]).contains("does not run"));
    assert_eq!(notes(NAMED, &["# docker stop is next"]), "");
    assert_refused(NAMED, &["- kill 7002"], "remove the list marker");
}

#[test]
fn options_are_found_wherever_redis_cli_finds_them() {
    let waits = |line: &str| {
        let nodes = format!("script.auto-wait = true\n{UNNAMED}");
        plan(&nodes, &[line]).steps.len() - 1
    };
    assert_eq!(waits("redis-cli --show-pushes no -p 7003 cluster failover"), 1);
    assert_eq!(waits("redis-cli -p 7000 set --cluster create"), 0);

    let protected = format!("config.requirepass = 'x'\nconfig.masterauth = 'x'\n{NAMED}");
    let warnings = |line: &str| plan(&protected, &[line]).warnings().len();
    assert_eq!(warnings("docker exec -e REDISCLI_AUTH=x redis-1 redis-cli ping"), 0);
    assert_eq!(warnings("docker exec -u redis redis-1 redis-cli ping"), 1);
}

#[test]
fn kubectl_takes_its_global_flags_anywhere() {
    let step = |line: &str| plan(NAMED, &[line]).steps.remove(0).step;
    for line in
        ["kubectl --as admin -n a delete pod redis-1", "kubectl delete -na pod redis-1 --as=b"]
    {
        assert_eq!(step(line), step("delete pod redis-1"), "{line}");
    }
}

#[test]
fn redis_trib_repeats_its_weights() {
    let line = "redis-trib.rb rebalance --weight a=2 --simulate --weight b=3 127.0.0.1:7000";
    let expected = "--cluster rebalance --cluster-weight a=2 b=3 --cluster-simulate 127.0.0.1:7000";
    assert_eq!(arguments(UNNAMED, &[line]), expected);
}

#[test]
fn a_piped_yes_answers_fix_if_it_asks() {
    let fix = "echo yes | redis-cli --cluster fix 127.0.0.1:7000 --cluster-yes";
    assert!(!printed(UNNAMED, &[fix]).contains("accept): yes"));
    assert!(printed(UNNAMED, &["on all cluster delslots 0", fix]).contains("accept): yes"));
}

#[test]
fn a_meet_with_a_node_that_never_starts_gets_a_note() {
    let nodes = format!("{UNNAMED}\nnode = [{{ port = 7006 }}]");
    let meet = "on 7000 cluster meet 127.0.0.1 7006";
    assert!(notes(&nodes, &[meet]).contains("add `start 7006`"));
    assert_eq!(notes(&nodes, &[meet, "start 7006"]), "");
}

#[test]
fn the_fuzzer_gets_resolved_steps() {
    let steps = ["docker exec -it redis-4 bash", "redis-cli cluster failover", "exit"];
    let shown = Project::with(&[("a.toml", &text(NAMED, &steps))]).sim("fuzz a.toml --show 0");
    shown.assert(0, &["docker exec -it redis-4 redis-cli cluster failover"]);
}

#[test]
fn a_saved_session_has_resolved_steps() {
    let load = |text: &str| sim_scenario::load("a.toml", text.as_bytes(), &[]);
    let scenario = text(NAMED, &["docker exec -it redis-4 bash"]);
    let file = sim_scenario::parse("a.toml", scenario.as_bytes(), &[]).unwrap();
    let mut session = LiveSession::begin(&file, &load).unwrap();
    for step in [
        "$ docker exec redis-1 sh -c 'redis-cli ping'",
        "echo yes | redis-trib.rb fix 127.0.0.1:7000",
        "docker exec -it redis-5 sh",
        "redis-cli -p 7001 echo outside",
        "docker compose stop -t 3 redis-6",
    ] {
        session.step(step).unwrap();
    }

    let saved = session.bare_scenario();
    assert!(saved.contains("docker compose stop -t 3 redis-6"), "{saved}");
    let (transcript, _) = common::run(&load(&saved).unwrap());
    for expected in ["ping\nPONG", "slots covered", "$ redis-cli -p 7001 echo outside"] {
        assert!(transcript.contains(expected), "{transcript}");
    }
}
