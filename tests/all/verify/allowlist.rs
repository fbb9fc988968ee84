//! Tests that only allow-listed input is passed to real processes. None of these tests needs a real
//! server.
#![cfg(unix)]

use std::fs;
use std::path::{Path, PathBuf};

use redis_cluster_sim::internal::BuiltIn;
use sim_servers::comparison::unsupported_parts;

use crate::common;
use crate::support::process::{sim_command, write_script};
use crate::support::size::sample;

const CLUSTER: &str = "[cluster]\nmasters = 3\nformed = true\n";

/// Returns the line number and a description of each item that the allow list rejects.
#[track_caller]
fn refusals(text: &str) -> Vec<(usize, String)> {
    let plan = sim_scenario::load("a.toml", text.as_bytes(), &[]);
    let plan = plan.unwrap_or_else(|rejected| panic!("{}", rejected.render()));
    let refusals = unsupported_parts(&plan).into_iter().filter_map(|refusal| {
        let subject = refusal.message.strip_suffix(" is not allowed on real servers")?;
        Some((plan.source.location(refusal.span.start).line, subject.to_owned()))
    });
    refusals.collect()
}

/// Builds a scenario from `(line, expected rejection)` pairs and checks what is rejected. An empty
/// string means that the line must be allowed.
#[track_caller]
fn assert_lines(lines: &[(&str, &str)]) {
    let text: String = lines.iter().map(|(line, _)| format!("{line}\n")).collect();
    let refused = (1..).zip(lines).filter(|(_, (_, subject))| !subject.is_empty());
    let expected: Vec<_> =
        refused.map(|(line, (_, subject))| (line, subject.to_string())).collect();
    assert_eq!(refusals(&text), expected);
}

#[test]
fn a_scenario_that_would_overwrite_a_file_is_refused_before_any_process_starts() {
    let folder = tempfile::tempdir().unwrap();
    let [victim, server, file] =
        ["victim.txt", "redis-server", "a.toml"].map(|it| folder.path().join(it));
    fs::write(&victim, "precious").unwrap();
    write_script(&server, "#!/bin/sh\ntouch \"$0.started\"\n");
    let steps = format!(
        "'redis-cli -p 7000 config set dir \"{}\"',\n\
         'redis-cli -p 7000 config set dbfilename victim.txt',\n'redis-cli -p 7000 save',\n",
        folder.path().display()
    );
    fs::write(&file, format!("{CLUSTER}[script]\nsteps = [\n{steps}]\n")).unwrap();
    let mut command = sim_command();
    let output = command.arg("verify").arg(&file).arg("--server").arg(&server).output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{errors}");
    for part in ["the directive `dir` is not allowed", "a.toml:6:", "`dbfilename`", "a.toml:7:"] {
        assert!(errors.contains(part), "{part}: {errors}");
    }
    assert_eq!(fs::read_to_string(victim).unwrap(), "precious");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 3);
}

#[test]
fn every_step_that_sends_a_command_is_checked() {
    const DIR: &str = "the directive `dir`";
    assert_lines(&[
        ("cluster = { masters = 3, formed = true }", ""),
        ("script.steps = [", ""),
        ("'send on 7000 CONFIG SET hz 20 Dir .',", DIR),
        ("'expect on 7000 config set dir . = OK',", DIR),
        ("'wait until on 7000 config set dir . = OK within 1s',", DIR),
        ("'after 1s redis-cli -p 7000 config set dir .',", DIR),
        ("{ repeat = 3, steps = ['send via 7000 eval \"return 1\" 0'] },", "`EVAL`"),
        ("'redis-cli --cluster call 127.0.0.1:7000 config set dir .',", DIR),
        ("'redis-cli --cluster backup 127.0.0.1:7000 .',", "`redis-cli --cluster backup`"),
        ("'redis-cli -s node.sock ping',", "`redis-cli -s`"),
        ("'redis-cli -u redis://127.0.0.1:7000 ping',", "`redis-cli -u`"),
        ("'redis-cli -p 7000 -x config set dir',", DIR),
        ("'> .',", ""),
        ("'redis-cli -p 7000',", ""),
        ("'> multi',", ""),
        ("'> config set dir .',", DIR),
        ("'> 2 debug error MOVED',", "`DEBUG ERROR`"),
        ("'> exec',", ""),
        ("'in background: redis-cli -p 7000 config set dir .',", DIR),
        ("'wait for redis-cli',", ""),
        ("'wait 2s']", ""),
    ]);
}

#[test]
fn addresses_must_be_those_of_the_scenario() {
    const FOREIGN: &str = "the address `127.0.0.1:7003`";
    assert_lines(&[
        ("cluster = { masters = 3, formed = true }", ""),
        ("script.steps = [", ""),
        ("'let a = any master',", ""),
        ("'let epoch = cluster_my_epoch of 7000',", ""),
        ("'send on 7000 cluster meet 127.0.0.1 {a.port}',", ""),
        ("'send on 7000 cluster meet 127.0.0.1 7001 17001',", ""),
        ("'send on 7000 cluster meet 127.0.0.1 {epoch}',", "the address `127.0.0.1:1`"),
        ("'send 3 times on 7000 cluster meet 127.0.0.1 700{n}',", ""),
        ("'send 4 times on 7000 cluster meet 127.0.0.1 700{n}',", FOREIGN),
        ("{ repeat = 3, steps = ['send on 7000 migrate 127.0.0.1 700{round} k 0 1'] },", FOREIGN),
        ("'redis-cli -p 7000 replicaof localhost 7003',", "the address `localhost:7003`"),
        ("'redis-cli -p 7000',", ""),
        ("'> connect 127.0.0.1 7001',", ""),
        ("'> 2 cluster meet 127.0.0.1 {a.port}',", ""),
        ("'> connect 127.0.0.1 7003',", FOREIGN),
        ("'> replicaof 127.0.0.1 7003',", FOREIGN),
        ("'> config set cluster-announce-ip 127.0.0.2']", "this value of `cluster-announce-ip`"),
    ]);
}

#[test]
fn directives_and_nodes_conf_are_checked_wherever_they_are_set() {
    let peer =
        format!("nodes-conf = '{} 127.0.0.1:7003@17003 master - 0 0 1 connected'", "a".repeat(40));
    assert_lines(&[
        ("redis-conf = '''", ""),
        ("syslog-enabled yes", "this value of `syslog-enabled`"),
        ("hz 20'''", ""),
        ("cluster = { masters = 3, formed = true, version = 'redis-8.10' }", ""),
        ("script.steps = ['wait 1s']", ""),
        ("[config]", ""),
        ("dir = '/var/lib/redis/{port}'", ""),
        ("dbfilename = 'dump-{port}.rdb'", ""),
        ("enable-protected-configs = 'yes'", "this value of `enable-protected-configs`"),
        ("masterauth = \"a\\ndir ..\"", "a control character in the directive `masterauth`"),
        ("pidfile = \"a\\ndir ..\"", "a control character in the directive `pidfile`"),
        ("[[node]]", ""),
        ("port = 7100", ""),
        ("config.dbfilename = 'redis.conf'", "this value of `dbfilename`"),
        ("config.appenddirname = '../aof'", "this value of `appenddirname`"),
        (&peer, "the address `127.0.0.1:7003@17003`"),
    ]);
}

fn files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let below = |path: PathBuf| if path.is_dir() { files(&path, extension) } else { vec![path] };
    paths
        .flat_map(below)
        .filter(|path| path.extension().is_some_and(|it| it == extension))
        .collect()
}

#[test]
fn the_allow_list_refuses_no_shipped_scenario() {
    let shipped =
        BuiltIn::all().chain(BuiltIn::lessons()).map(|it| (it.name(), it.text().to_vec()));
    let compared = files(&common::path("tests/data/verify"), "toml").into_iter();
    let compared = compared.map(|path| (path.display().to_string(), fs::read(path).unwrap()));
    let mut refused = Vec::new();
    for (name, text) in sample(15, shipped.chain(compared)) {
        let found = unsupported_parts(&sim_scenario::load(&name, &text, &[]).unwrap());
        // A scenario that uses a simulator-only fault never reaches a real server.
        if !found.is_empty() && found.iter().all(|it| it.message.contains("not allowed")) {
            refused.push((name, found));
        }
    }
    assert_eq!(refused, []);
}

#[test]
fn only_the_checked_types_talk_to_real_processes() {
    let inside = common::path("crates/servers/src/process");
    for (path, code) in common::sources().iter().filter(|(path, _)| !path.starts_with(&inside)) {
        if !path.starts_with(common::path("crates/servers"))
            && !code.contains("sim_servers::process")
        {
            continue;
        }
        for unchecked in ["RespClient", "TerminalProgram", " Server::new", "settings_mut"] {
            assert!(!code.contains(unchecked), "{}: use `process::checked`", path.display());
        }
    }
}
